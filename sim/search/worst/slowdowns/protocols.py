"""`sim.worst_slowdowns`: search rules on several protocols alike, and return one row per cell."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from math import inf
from pathlib import Path
from typing import Any

import polars as pl

from sim.answers.errors import Problem
from sim.answers.valid import valid_scenario
from sim.answers.work import SearchProgress, Work, Workers
from sim.paths import user_path
from sim.protocol.units import PPM
from sim.scenario.sections.protocols import Protocol
from sim.search.protocols import ProtocolLike, parts_of, short_name
from sim.search.worst.request import SEEDS
from sim.search.worst.slowdowns.bench import WaitRuns
from sim.search.worst.slowdowns.networks import (
    BY_STAKE_ALONE,
    PROBING,
    LoadedNetwork,
    tolerated_ppm,
)
from sim.search.worst.slowdowns.search import RuleSearch
from sim.settings.fields import kinds_of
from sim.settings.user_code.own import is_own
from sim.settings.values import plain_arguments

SHIPPED = tuple(kind for kind in kinds_of(Protocol) if kind != "program" and not is_own(kind))
RULES = 100
VALIDATORS = 7
_TWO_FROM = 7
"""From so many validators on, two attackers share the most stake that is tolerated."""
_WITHOUT_TCP = {"loss": "0 %", "connections": None}
"""Protocols are compared by their rules, which slow start would blur by the size of a proposal."""
_NETWORK: dict[str, Any] = {
    "network": {"delays": {"kind": "constant", "delay": "50 ms"}, **_WITHOUT_TCP},
    "signatures": {"kind": "ed25519"},
    "clients": {"rate": "100 /s", **PROBING},
}
_MAIN = {"weights": BY_STAKE_ALONE, "quorum": {"adaptive": False}, "ledger": {"min_stake": 1}}
"""The main protocol is compared with the weights and the quorum that the others have."""
_KINDS = 2
"""The attacks that are confirmed in each cell, of which the worst is shown."""
_SCHEMA = {
    "protocol": pl.String,
    "attackers": pl.String,
    "validators": pl.Int64,
    "stake_percent": pl.Float64,
    "slowdown": pl.Float64,
    "crash_slowdown": pl.Float64,
    "calm_wait_s": pl.Float64,
    "run_s": pl.Float64,
    "how": pl.String,
    "tried": pl.Int64,
    "cpu_s": pl.Float64,
    "errors": pl.String,
    "scenario": pl.String,
}


@plain_arguments
def worst_slowdowns(
    protocols: ProtocolLike | Sequence[ProtocolLike] = SHIPPED,
    *,
    rules: int = RULES,
    validators: int = VALIDATORS,
    seed: int = 1,
    seeds: int = SEEDS,
    out: str | os.PathLike[str] = "results/slowdowns",
    workers: Workers = None,
    progress: SearchProgress = None,
) -> pl.DataFrame:
    """Return each protocol's worst slowdown under rule-based attacks, for three attacker sizes.

    Validators are 50 ms apart, with a 1 s view timer. The attacker is one validator with 1 % of the
    stake, one with 10 %, or one or two with the maximum that the protocol tolerates.
    `sim.plots.slowdowns` plots the result. Runs are stored, so repeating the call resumes after an
    interruption.

    Args:
        protocols: Kinds such as "pbft", custom classes, strings such as "FILE.py:Class", or
            scenarios (only their protocol is used). The default is all built-in protocols.
        rules: The maximum number of rule-based attacks to try per protocol and attacker size.
        validators: The number of validators. Run time is quadratic in it.
        seed: The seed for the search.
        seeds: The number of additional seeds under which an attack must cause harm.
        out: The folder for the runs and for each row's scenario.
        workers: The number of worker processes, or a `WorkerPool`.
        progress: Whether to print a line for each finding, or a callback that receives each line.

    Returns:
        One row per protocol and attacker size. `slowdown` is honest users' mean wait as a multiple
        of `calm_wait_s`, in runs lasting `run_s`, or null if none of the `tried` attacks was
        confirmed. `crash_slowdown` is the same ratio when the attackers merely crash. `scenario` is
        the text of a scenario that reproduces the attack.

    Raises:
        ValueError: An argument is invalid, or a protocol commits nothing on this network.
    """
    is_one = isinstance(protocols, str) or not isinstance(protocols, Sequence)
    given: Sequence[Any] = [protocols] if is_one else protocols  # type: ignore[assignment]
    stated = [parts_of(each)["protocol"] for each in given]
    least = (
        ("rules", rules, 1),
        ("seeds", seeds, 1),
        ("seed", seed, 0),
        ("validators", validators, 4),
    )
    problems: list[Problem] = [(name, f"must be at least {n}") for name, v, n in least if v < n]
    folder = user_path(out)
    rows = []
    with Work(workers, progress, None, problems) as work:
        folder.mkdir(parents=True, exist_ok=True)
        for name, protocol in zip(_names(stated), stated, strict=True):
            networks = _networks(name, protocol, validators)
            for number, (label, network) in enumerate(networks.items(), 1):
                runs = WaitRuns(work, folder, network.baseline)
                asked = {"trials": rules, "seed": seed, "seeds": seeds, "kinds": _KINDS}
                search = RuleSearch(runs, "slow", lambda _: None, **asked)
                row = _cell(search, network, rules, folder / f"{name}-{number}.yaml")
                rows.append({"protocol": name, "attackers": label, **row})
                work.say(f"{name}, {label}: {row['how']}")
    return pl.DataFrame(rows, schema=_SCHEMA)


def _names(protocols: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return a name for each row. Protocols of one kind are numbered."""
    names = [short_name(each) for each in protocols]
    repeats = [names[:place].count(name) for place, name in enumerate(names)]
    return [f"{name}_{n + 1}" if n else name for name, n in zip(names, repeats, strict=True)]


def _networks(name: str, protocol: Mapping[str, Any], size: int) -> dict[str, LoadedNetwork]:
    """Return the network of a protocol under each size of attacker, by the column's label."""
    consensus = {"timer_base": "1 s"}
    if protocol["kind"] not in ("streamlet", "program"):
        consensus["min_block_interval"] = "100 ms"
    if protocol["kind"] == "tendermint":  # All protocols are compared under the same leaders.
        consensus["leader"] = "weighted"
    validators = {"count": size, "placement": ["aws:us-east-1"]}
    plain = {"name": "slowdown", "protocol": protocol, "consensus": consensus, **_NETWORK}
    plain |= _MAIN if protocol["kind"] == "creto" else {}
    scenario = valid_scenario(
        {**plain, "validators": validators}, f"{name} cannot run on this network"
    )
    most_ppm = tolerated_ppm(scenario) // 1_000 * 1_000
    sizes = {"one tiny validator": (1, 10_000), "10 %": (1, 100_000)}
    sizes["the most that is tolerated"] = (2 if size >= _TWO_FROM else 1, most_ppm)
    networks = {}
    for label, (count, ppm) in sizes.items():
        honest = size - count
        amounts = [ppm * honest] * count + [(PPM - ppm) * count] * honest
        stake = {"stake": {"kind": "listed", "amounts": amounts}}
        networks[label] = LoadedNetwork.of(
            {**plain, "validators": validators | stake}, range(count)
        )
    return networks


def _cell(search: RuleSearch, network: LoadedNetwork, trials: int, file: Path) -> dict[str, Any]:
    """Search one network, write the scenario of its worst attack, and return the row."""
    network, duration_ns = search.search_on(network, trials, inf, inf)
    bench = search.confirming(network, duration_ns)
    baseline_ns = [each.mean_ns for each in bench.baseline.values()]
    row: dict[str, Any] = {
        "validators": network.count,
        "stake_percent": 100 * network.stake_ppm / PPM,
        "crash_slowdown": bench.slowdown(None),
        "calm_wait_s": sum(baseline_ns) / len(baseline_ns) / 1e9,
        "run_s": duration_ns / 1e9,
        "how": f"None of the {search.tried} attacks tried was effective.",
        "tried": search.tried,
        "cpu_s": search.runs.cpu_s,
        "errors": "; ".join(search.runs.errors) or None,
    }
    if search.found:
        worst = search.found[0].save_scenario(file)
        row |= {"slowdown": worst.slowdown, "how": worst.sentences()}
        row["scenario"] = (worst.file or file).read_text(encoding="utf-8")
    return row
