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
from sim.plots.attacks import attack_table, attackers, owned_share
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import open_run
from sim.record.metrics.unfinished import commits_ns
from sim.scenario.loading.load import scenario_of
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import Safety
from sim.settings.quantities import AtLeast


def measure_attacks(scenarios: Iterable[Scenario | str | Path]) -> pl.DataFrame:
    """Run each scenario with and without its attackers, and return one row per scenario.

    Args:
        scenarios: Scenarios with attacks and no sweep, as objects, paths or shipped names. The
            first replicate of each runs twice, in a temporary folder.

    Returns:
        The metrics of the attacked run, plus these columns. `attackers` and `validators` (counts)
        and `weight_percent` (the attackers' share of voting weight) refer to the first epoch in
        which the attackers are members. `lost_percent` is the share of their stake that was burned.
        `blocks_per_s` and `gap_ns` (the longest commit gap) cover the time from the start of the
        first attack to the end of the last. `served_percent` is the share of the whole run's honest
        requests served within the deadline. The `calm_` columns cover the same period of the
        attack-free run. `attackers` is 0 for an attack by agents. `lower_bounds` lists the columns
        whose true value may be larger.

    Raises:
        ValueError: A scenario has a sweep, or no attack occurs during its run.
    """
    loaded = [scenario_of(each) for each in scenarios]
    for each in loaded:
        if each.sweep is not None or not each.adversaries:
            raise ValueError(f"{each.name}: expected a scenario with `adversaries` and no `sweep`")
    return pl.concat([_compare_with_baseline(each) for each in loaded])


def _compare_with_baseline(scenario: Scenario) -> pl.DataFrame:
    """Run a scenario once with and once without its adversaries, and compare them in one row."""
    once = replace(scenario, replicates=1, until=None)
    both = once, replace(once, adversaries=(), expect=(Safety(safety="held"),))
    with tempfile.TemporaryDirectory() as out:
        attacked, baseline = (RunData(open_run(run(each, out).path), each) for each in both)
        row = attack_table({scenario.name: attacked})
        more = {"seed": once.seed, **_shares(attacked), **_paces(attacked, baseline)}
        bounds = [name for name, value in more.items() if isinstance(value, AtLeast)]
        bounds = [*row["lower_bounds"].drop_nulls(), *bounds]
        return row.drop("lower_bounds").with_columns(
            pl.DataFrame([more]),
            served_percent=_served_percent(attacked),
            calm_served_percent=_served_percent(baseline),
            lower_bounds=pl.lit(" ".join(bounds) or None, pl.String),
        )


def _served_percent(data: RunData) -> pl.Expr:
    share_ppm = data.run.summary["replicates"][0]["metrics"].get("served_in_time_ppm")
    return pl.lit(share_ppm, pl.Float64) / 10_000


def _shares(data: RunData) -> dict[str, float]:
    """Return the attackers' number, their share of the weight, and the share of stake they lost."""
    is_attacker = pl.col("validator").is_in(attackers(data))
    epoch = owned_share(data).sort(-pl.col("seated"), "epoch")["epoch"][0]
    first = data.table("validators").filter(epoch=epoch).collect()
    theirs = first.filter(is_attacker)
    committed = data.table("blocks").filter(status="committed").select("block")
    burned = data.table("slashes").join(committed, on="block", how="semi").filter(is_attacker)
    return {
        "attackers": len(attackers(data)),
        "validators": first.filter(is_attacker | (pl.col("weight") > 0)).height,
        "weight_percent": 100 * int(theirs["weight"].sum()) / max(1, int(first["weight"].sum())),
        "lost_percent": 100
        * int(burned.collect()["burned"].sum())
        / max(1, int(theirs["stake"].sum())),
    }


def _paces(attacked: RunData, baseline: RunData) -> dict[str, float]:
    """Return the rate of blocks and the longest wait for one while the attacks were active."""
    spans = [s for each in disturbances(attacked) if each.group == "attacks" for s in each.spans]
    if not spans:
        raise ValueError(f"{attacked.scenario.name}: no attack took place during the run")
    start_ns, end_ns = min(at for at, _ in spans), max(until for _, until in spans)
    found = {}
    for prefix, data in (("", attacked), ("calm_", baseline)):
        times = [at for at in commits_ns(data.table) if start_ns <= at < end_ns]
        gaps = np.diff([start_ns, *times, end_ns])
        is_open = end_ns >= data.scenario.duration_ns and gaps.argmax() == len(times)
        found[f"{prefix}blocks_per_s"] = len(times) * SECOND_NS / max(1, end_ns - start_ns)
        found[f"{prefix}gap_ns"] = (AtLeast if is_open else int)(gaps.max())
    return found
