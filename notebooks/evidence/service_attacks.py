"""Six cheap attacks on the recommended design's service, at full size."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, NamedTuple

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.targets import LYING_HOSTS, RECOMMENDED, SEEDS, side_by_side
from sim.analysis.formatting import time_text
from sim.engine.probe import Probe
from sim.protocol.units import PPM
from sim.scenario.loading.library import shipped


def _percent(ppm: float) -> str:
    return f"{100 * ppm / PPM:g} %"


_TIME = partial(time_text, digits=2)
_BLOCKS = "blocks_committed"
_FIGURES: dict[str, tuple[str, Callable[[int], str]]] = {
    "transactions_served_in_time_ppm": ("Transactions on time", _percent),
    "commit_latency_p50_ns": ("Median commit latency", _TIME),
    "lookups_served_in_time_ppm": ("Lookups on time", _percent),
    "directory_latency_p99_ns": ("Directory p99", _TIME),
    "agent_recovery_time_ns": ("Time to recover", _TIME),
    "agents_stranded": ("Agents left without a gateway", "{:,}".format),
    "longest_commit_gap_ns": ("Longest stall", _TIME),
    _BLOCKS: ("Blocks committed", str),
    "stake_slashed": ("Stake slashed", "{:,}".format),
}


class ServiceAttack(NamedTuple):
    """An attack, the settings that it shares with its control, and the figures that judge it."""

    attack: Mapping[str, Any]
    settings: Mapping[str, Any]
    figures: tuple[str, ...]


_FINDINGS = shipped() / "findings"
_CALM = {"duration": "20 s"}
_CHAIN = {"duration": "60 s", "agents": None}
_OUTAGE = {"kind": "region_outage", "regions": ["aws:us-gov-east-1"], "at": "10 s"}
_LATE = {"message": "batch", "action": "delay", "amount": "600 s"}
_UNBOND = {"kind": "unbond", "validator": 0, "amount": 1_000_000, "at": "0 s"}
_QUICK_EPOCHS = {"consensus.epoch_blocks": 10, "validators.stake": {"kind": "equal"}}
ATTACKS = {
    "Ten relays with 1.5 % of the stake delay batches by 600 s.": ServiceAttack(
        {"kind": "message_rules", "nodes": {"stake": "1.5 %", "identities": 10}, "rules": [_LATE]},
        _CALM,
        ("transactions_served_in_time_ppm", "commit_latency_p50_ns"),
    ),
    "5,000 agents flood registrations during a region outage.": ServiceAttack(
        {"kind": "registration_flood", "agents": {"random": 5_000}, "rate": "10 /s"},
        {"duration": "40 s", "faults": [_OUTAGE]},
        ("agent_recovery_time_ns", "agents_stranded"),
    ),
    "An attacker silences three validators at a time, and needs 1 s to move.": ServiceAttack(
        {"kind": "adaptive_corruption", "nodes": "all", "budget": 3, "delay": "1 s"},
        _CHAIN,
        ("longest_commit_gap_ns", _BLOCKS),
    ),
    "Five registry hosts deny their records.": ServiceAttack(
        LYING_HOSTS,
        _CALM,
        ("lookups_served_in_time_ppm", "directory_latency_p99_ns"),
    ),
    "Leaders with 10 % of the stake spoil their turns.": ServiceAttack(
        {
            "kind": f"{_FINDINGS / 'spoiled_turns.py'}:SpoilTurns",
            "nodes": {"stake": "10 %", "identities": 75},
        },
        _CHAIN,
        (_BLOCKS,),
    ),
    "An offender with 1,000,000 unbonds nine epochs before the evidence.": ServiceAttack(
        {
            "kind": f"{_FINDINGS / 'late_evidence.py'}:LateEvidence",
            "nodes": {"ids": [0]},
            "start": "20 s",
        },
        _CHAIN | _QUICK_EPOCHS | {"duration": "25 s", "operations": [_UNBOND]},
        ("stake_slashed",),
    ),
}


def _metrics(settings: Mapping[str, Any]) -> dict[str, int | None]:
    scenario = sim.load_scenario(RECOMMENDED, {"expect": [{"safety": "held"}], **settings})
    probe = Probe(scenario).run()
    assert probe.verdict.lines[0].outcome == "met", settings
    found = {name: probe.metrics.get(name) for name in _FIGURES}
    print(settings, found, flush=True)
    return {name: None if value is None else int(value) for name, value in found.items()}


def _settings(attack: ServiceAttack, seed: int) -> dict[str, dict[str, Any]]:
    control = {**attack.settings, "seed": seed}
    return {"attacked": control | {"adversaries": [attack.attack]}, "control": control}


def _rows() -> pl.DataFrame:
    pairs = {(name, seed): _settings(ATTACKS[name], seed) for name in ATTACKS for seed in SEEDS}
    # Attacks with equal settings share their control.
    jobs = {repr(each): each for pair in pairs.values() for each in pair.values()}
    found = dict(zip(jobs, side_by_side(_metrics, jobs.values()), strict=True))
    return pl.DataFrame(
        {"attack": name, "seed": seed, "figure": figure}
        | {role: found[repr(each)][figure] for role, each in pair.items()}
        for (name, seed), pair in pairs.items()
        for figure in ATTACKS[name].figures
    )


def table(rows: pl.DataFrame) -> str:
    """Return the stored rows in Markdown, with the value of each seed."""
    lines = ["| Attack | Measure | With the attack | Without it |", "|---|---|--:|--:|"]
    last = ""
    for (attack, figure), seeds in rows.group_by("attack", "figure", maintain_order=True):
        title, text = _FIGURES[str(figure)]
        values = (" / ".join(map(text, seeds[role])) for role in ("attacked", "control"))
        lines.append(f"| {'' if attack == last else attack} | {title} | {' | '.join(values)} |")
        last = str(attack)
    return "\n".join(lines)


def _fingerprint() -> Fingerprint:
    inputs = [(name, each.settings, each.figures) for name, each in ATTACKS.items()]
    design = fingerprints.of_settings(sim.load_scenario(RECOMMENDED))
    return fingerprints.of(design, inputs, runs=fingerprints.of_designs(RECOMMENDED))


MEASUREMENTS = (Measurement("service_attacks", _rows, _fingerprint, "about 25 CPU-minutes"),)
