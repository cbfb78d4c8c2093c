"""What attacks on leaders' turns cost each design in the long run, against the attacker's stake.

The sweep runs on the small copies that `sim.worst` makes. A proposal has a signature of most
validators and goes to all of them, so the bandwidth shrinks with the square of their number. A view
then takes about as long as at full size, and further identities slow it by about as much.
"""

from __future__ import annotations

from concurrent.futures import ProcessPoolExecutor
from itertools import product
from multiprocessing import get_context
from pathlib import Path
from typing import Any, NamedTuple

import polars as pl

from notebooks.evidence import findings, fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import IMAGES, Measurement, save_picture
from sim.api.scenarios import Scenario, load_scenario
from sim.engine.probe import Probe
from sim.plots.style import DESIGN_COLOURS, MARKERS, new_figure, style
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.unfinished import CommitWaits, commits_ns
from sim.scenario.sybils import groups_of
from sim.search.worst.networks import full_network, small_network
from sim.search.worst.prices.arithmetic import Market

DESIGNS = findings.DESIGNS
VALIDATORS = 12
DURATION = "3 min"
STAKES_PERCENT = (2, 5, 10, 20)
SEEDS = (1, 2, 3)
_WORKERS = 2
_CLIENTS = {"rate": "10 /s"}
_SAFETY = [{"safety": "held"}]
_KINDS = {"mute": "mute_leader", "late": "delay_proposals"}
_PANELS = {
    "block_rate": ("Block rate (% of baseline)", 100),
    "in_time": ("Within the deadline (%)", 100),
    "pauses_per_hour": ("Stalls per hour", 1),
}
"""Each figure, with the title of its panel and the factor by which it is drawn."""


class RateRun(NamedTuple):
    """One run, with the names of its design and of its attack, which may be `none`."""

    design: str
    attack: str
    scenario: Scenario


def small_copy(design: str, seed: int) -> Scenario:
    """Return a few validators of a design, with a light load and the pace of all of them."""
    full = full_network(load_scenario(design))
    bits_per_s = full.baseline.network.bandwidth_bits_per_s * VALIDATORS**2 // full.count**2
    run = {"seed": seed, "duration": DURATION, "clients": _CLIENTS, "expect": _SAFETY}
    copy = load_scenario(small_network(full, VALIDATORS).plain | run)
    return copy.set({"network.bandwidth": f"{bits_per_s // 10**6} Mbit/s"})


def _attacks_on(baseline: Scenario) -> list[str]:
    """Where no leader is suspended, a mute one wastes two timers, and a late one less than one."""
    return ["mute"] if baseline.consensus.leader_reputation is None else ["mute", "late"]


def small_runs() -> list[RateRun]:
    runs = []
    for (title, design), seed in product(DESIGNS.items(), SEEDS):
        baseline = small_copy(design, seed)
        runs.append(RateRun(title, "none", baseline))
        for attack, percent in product(_attacks_on(baseline), STAKES_PERCENT):
            identities = Market(baseline).most_identities(percent / 100)
            nodes = {"stake": f"{percent} %", "identities": identities}
            attacked = baseline.set({"adversaries": [{"kind": _KINDS[attack], "nodes": nodes}]})
            runs.append(RateRun(title, attack, attacked))
    return runs


def measure_rates(run: RateRun) -> dict[str, Any]:
    """Carry out a run, and return its rates."""
    scenario = run.scenario
    probe = Probe(scenario).run()
    seconds = scenario.duration_ns / SECOND_NS
    waits = CommitWaits.of(commits_ns(probe.tables), probe.tables("idle"))
    lengths_ns = [end_ns - start_ns for start_ns, end_ns in waits.until(scenario.duration_ns)]
    pauses = sum(length_ns > scenario.deadline_ns for length_ns in lengths_ns)
    in_time_ppm = probe.metrics.get("transactions_served_in_time_ppm")
    attackers = groups_of(scenario.adversaries)
    row = {
        "design": run.design,
        "validators": scenario.validators.count,
        "attack": run.attack,
        "stake": sum(each.stake_ppm for each in attackers) / PPM,
        "identities": sum(each.identities for each in attackers),
        "seed": scenario.seed,
        "seconds": seconds,
        "verdict": probe.verdict.outcome,
        "blocks_per_s": round((probe.metrics["blocks_committed"] or 0) / seconds, 4),
        "in_time": None if in_time_ppm is None else in_time_ppm / PPM,
        "pauses_per_hour": round(pauses * 3_600 / seconds, 1),
    }
    print(*row.values(), flush=True)
    return row


def worst_rates(runs: pl.DataFrame) -> pl.DataFrame:
    """Return each figure's mean and range over the seeds, under the attack that is worse for it."""
    baseline = pl.col("blocks_per_s").filter(pl.col("attack") == "none").mean().over("design")
    rates = runs.with_columns(block_rate=pl.col("blocks_per_s") / baseline)
    figures = rates.unpivot(
        list(_PANELS), index=["design", "stake", "attack"], variable_name="figure"
    )
    value = pl.col("value")
    by_attack = figures.group_by("design", "stake", "figure", "attack").agg(
        mean=value.mean(), least=value.min(), most=value.max()
    )
    is_harm = pl.col("figure") == "pauses_per_hour"
    harm = pl.when(is_harm).then(pl.col("mean")).otherwise(-pl.col("mean"))
    point = ["design", "figure", "stake"]
    return by_attack.sort(harm, "attack").unique(point, keep="last").sort(point)


@style()
def draw(runs: pl.DataFrame, file: Path) -> None:
    """Draw the figures of the small copies, one panel for each."""
    rates = worst_rates(runs)
    caption = f"{runs['validators'][0]} honest validators; mean and range of the seeds"
    figure, panels = new_figure(caption, columns=len(_PANELS), size=(7.5, 2.7))
    for axes, (name, (title, factor)) in zip(panels, _PANELS.items(), strict=True):
        for design, marker in zip(DESIGNS, MARKERS, strict=False):
            colour = DESIGN_COLOURS[design.lower()]
            curve = rates.filter(design=design, figure=name)
            percent = 100 * curve["stake"]
            # A curve at zero would otherwise vanish under the axis.
            look: dict[str, Any] = {"marker": marker, "ms": 3, "clip_on": False, "zorder": 3}
            axes.plot(percent, factor * curve["mean"], c=colour, label=design, **look)
            axes.vlines(percent, factor * curve["least"], factor * curve["most"], colour, alpha=0.5)
        axes.set(xlabel="Attacker's stake (%)", title=title)
        axes.set_ylim(bottom=0)
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside upper center", ncols=3)
    save_picture(figure, file, facecolor="white")


def _rows() -> pl.DataFrame:
    with ProcessPoolExecutor(_WORKERS, get_context("spawn")) as pool:
        rows = pl.DataFrame(list(pool.map(measure_rates, small_runs())), infer_schema_length=None)
    draw(rows, IMAGES / "leader-rates.png")
    return rows


def _fingerprint() -> Fingerprint:
    grid = VALIDATORS, DURATION, STAKES_PERCENT, SEEDS
    scenarios = [small_copy(design, SEEDS[0]) for design in DESIGNS.values()]
    settings = [fingerprints.of_settings(scenario) for scenario in scenarios]
    return fingerprints.of(grid, settings, runs=fingerprints.of_designs(*DESIGNS.values()))


MEASUREMENTS = (
    Measurement("leader_rates", _rows, _fingerprint, "about 5 CPU-minutes, on two workers"),
)
