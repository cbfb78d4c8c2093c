"""Measure what attacks do to the chain and what they cost the attackers."""

from __future__ import annotations

import tempfile
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import numpy as np
import polars as pl

from sim.analysis.events import disturbances
from sim.analysis.replicate import RunData
from sim.engine.run import run
from sim.plots.attacks import attack_table, attackers
from sim.protocol.units import SECOND_NS
from sim.record.runs import open_run
from sim.record.unfinished import commits_ns
from sim.scenario.checks import Safety
from sim.scenario.load import scenario_of
from sim.scenario.model import Scenario


def measure_attacks(scenarios: Iterable[Scenario | str | Path]) -> pl.DataFrame:
    """Run each scenario with and without its attackers, and return one row per scenario.

    Args:
        scenarios: Scenarios with attacks by validators and without a sweep, as objects, paths or
            shipped names. The first replicate of each is run twice, in a temporary folder.

    Returns:
        The metrics of the attacked run, and these columns: `attackers` and `validators` (counts),
        `weight_percent` (the attackers' share of the voting weight at the start), `lost_percent`
        (the share of their stake that was burned), and `blocks_per_s` and `gap_ns` (the longest
        time without a commit) from the start of the first attack to the end of the last. The
        columns that begin with `calm_` cover the same time in the run without attackers.

    Raises:
        ValueError: A scenario has a sweep, or no validator attacks during its run.
    """
    loaded = [scenario_of(each) for each in scenarios]
    for each in loaded:
        if each.sweep is not None or not each.adversaries:
            raise ValueError(f"{each.name}: give a scenario that has `adversaries` and no `sweep`")
    return pl.concat([_measure(each) for each in loaded])


def _measure(scenario: Scenario) -> pl.DataFrame:
    once = replace(scenario, replicates=1, until=None)
    both = once, replace(once, adversaries=(), expect=(Safety(safety="held"),))
    with tempfile.TemporaryDirectory() as out:
        attacked, calm = (RunData(open_run(run(each, out).path), each) for each in both)
        if not attackers(attacked):
            raise ValueError(f"{scenario.name}: no validator attacked during the run")
        more = pl.DataFrame([{"seed": once.seed, **_shares(attacked), **_paces(attacked, calm)}])
        return attack_table({scenario.name: attacked}).hstack(more)


def _shares(data: RunData) -> dict[str, float]:
    """Return the attackers' number, their share of the weight, and the share of stake they lost."""
    is_attacker = pl.col("validator").is_in(attackers(data))
    first = data.table("validators").filter(pl.col("epoch") == pl.col("epoch").min()).collect()
    theirs = first.filter(is_attacker)
    committed = data.table("blocks").filter(status="committed").select("block")
    burned = data.table("slashes").join(committed, on="block", how="semi").filter(is_attacker)
    return {
        "attackers": len(attackers(data)),
        "validators": data.scenario.validators.count,
        "weight_percent": 100 * int(theirs["weight"].sum()) / max(1, int(first["weight"].sum())),
        "lost_percent": 100
        * int(burned.collect()["burned"].sum())
        / max(1, int(theirs["stake"].sum())),
    }


def _paces(attacked: RunData, calm: RunData) -> dict[str, float]:
    """Return the rate of blocks and the longest wait for one while the attacks were active."""
    spans = [s for each in disturbances(attacked) if each.group == "attacks" for s in each.spans]
    start_ns, end_ns = min(at for at, _ in spans), max(until for _, until in spans)
    found = {}
    for prefix, data in (("", attacked), ("calm_", calm)):
        times = [at for at in commits_ns(data.table) if start_ns <= at < end_ns]
        found[f"{prefix}blocks_per_s"] = len(times) * SECOND_NS / max(1, end_ns - start_ns)
        found[f"{prefix}gap_ns"] = int(np.diff([start_ns, *times, end_ns]).max())
    return found
