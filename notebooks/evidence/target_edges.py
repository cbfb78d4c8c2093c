"""The values of our assumptions at which Phase 7 no longer serves a million agents.

Each walk begins at the value that arithmetic predicts, and moves in steps of 10 % until one value
holds under all its seeds and the next does not. `targets` judges each run.
"""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from functools import partial
from typing import Any, NamedTuple

import polars as pl

import sim
from notebooks.evidence.measurement import IMAGES, Measurement, save_picture
from notebooks.evidence.targets import DOCUMENTED, RATE, SEEDS, SHORT, fingerprint, side_by_side
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_runs import run_figures
from sim.experiments.scorecard.verdicts import judge_all
from sim.plots.style import DESIGN_COLOURS, INK, PALETTE, new_figure, style

SIZE = "agents.workload.transactions.size"
OWN_RATE = 0.011
OWN_KIB = 5
_PRIVATE_LINK = {"clouds.tunnels.bandwidth": "1000 Gbit/s"}
"""Without it, every walk would end at Azure's VPN gateways instead of the machines."""
_STEP = 1.1
_MOST_STEPS = 12
_LINK_BOUND_KIB_PER_S = 1.0
"""What an agent may send, if its gateway has 6,000 and makes 149 copies over 7.5 Gbit/s."""
_EXECUTION_BOUND_PER_S = 0.044
"""The rate at which 900,000 online agents fill four cores, at 100 us per transaction."""
_MAP_KIB = (10, 20, 50)
_TICKS_KIB = (OWN_KIB, *_MAP_KIB, 100)
_HOUR_S = 3_600
_COLOUR = DESIGN_COLOURS["as documented"]


class Walk(NamedTuple):
    """One assumption, written as `form` under `key`, on top of some other `settings`."""

    name: str
    key: str
    form: str
    predicted: float
    harder: float
    """The factor by which one step makes the load harder to carry."""
    seeds: tuple[int, ...] = SEEDS
    settings: Mapping[str, Any] = {}
    kib: int = OWN_KIB


WALKS = (
    Walk("rate", RATE, "{:.4f} /s", _EXECUTION_BOUND_PER_S, _STEP),
    Walk("size", SIZE, "{:.0f} KiB", _LINK_BOUND_KIB_PER_S / OWN_RATE, _STEP),
    Walk("bandwidth", "network.bandwidth", "{:.1f} Gbit/s", 2.2, 1 / _STEP),
    Walk("workers", "validators.workers.agents", "{:.0f}", 2, 1 / 2),
    Walk("tunnels", "clouds.tunnels.bandwidth", "{:.1f} Gbit/s", 2.8, 1 / _STEP),
    *(
        Walk(
            "map",
            RATE,
            "{:.4f} /s",
            min(_LINK_BOUND_KIB_PER_S / kib, _EXECUTION_BOUND_PER_S),
            _STEP,
            SEEDS[:1],
            {SIZE: f"{kib} KiB"},
            kib,
        )
        for kib in _MAP_KIB
    ),
)


def _trial(walk: Walk, text: str, seed: int) -> dict[str, Any]:
    """Judge a value in a short run or, if that is unclear, in one of the design's own length."""
    found = _judged(walk, text, seed, SHORT)
    return _judged(walk, text, seed, {}) if found["verdict"] == "open" else found


def _judged(walk: Walk, text: str, seed: int, length: Mapping[str, str]) -> dict[str, Any]:
    settings = {**length, **_PRIVATE_LINK, **walk.settings, walk.key: text}
    changes = [f"{key}={value}" for key, value in settings.items()]
    with tempfile.TemporaryDirectory() as out:
        result = sim.run(
            sim.load_scenario(DOCUMENTED, [*changes, f"seed={seed}"]), out, progress=False
        )
        served = judge_all(run_figures(sim.open_run(result.path)), limits_of())[0]
    print(f"{walk.name} {text}, seed {seed}: {served.verdict}, {served.reason}", flush=True)
    place = {"walk": walk.name, "kib": walk.kib, "text": text, "value": float(text.split()[0])}
    return place | {"seed": seed, "verdict": served.verdict}


def _run_walk(walk: Walk) -> list[dict[str, Any]]:
    """Return all trials of a walk. `edge` marks the last value that holds, and the next one."""
    trials: dict[int, list[dict[str, Any]]] = {}

    def holds(step: int, seeds: tuple[int, ...]) -> bool:
        text = walk.form.format(walk.predicted * walk.harder**step)
        made = trials.setdefault(step, [])
        for seed in seeds[len(made) :]:
            if all(each["verdict"] == "met" for each in made):
                made.append(_trial(walk, text, seed))
        return all(each["verdict"] == "met" for each in made)

    harder = (step for step in range(_MOST_STEPS) if not holds(step, walk.seeds[:1]))
    easier = range(next(harder, -_MOST_STEPS) - 1, -_MOST_STEPS, -1)
    held = next((step for step in easier if holds(step, walk.seeds)), None)
    if held is None:
        raise SystemExit(f"The walk {walk.name} finds no edge within {_MOST_STEPS} steps.")
    marks = {held: "holds", held + 1: "beyond"}
    return [row | {"edge": marks.get(step)} for step, rows in trials.items() for row in rows]


def map_points(trials: pl.DataFrame) -> pl.DataFrame:
    """Return the transactions per agent and hour, and their size, at each tried point."""
    is_size = pl.col("walk") == "size"
    points = trials.filter(pl.col("walk").is_in(["rate", "size", "map"])).with_columns(
        per_hour=pl.when(is_size).then(OWN_RATE).otherwise("value") * _HOUR_S,
        kib=pl.when(is_size).then("value").otherwise("kib"),
    )
    holds = (pl.col("verdict") == "met").all()
    return points.group_by("per_hour", "kib").agg(pl.first("edge"), holds=holds).sort("kib")


@style()
def draw_map(trials: pl.DataFrame) -> None:
    points = map_points(trials)
    edge = points.filter(edge="holds")
    figure, (axes,) = new_figure("", size=(6.0, 3.6))
    axes.fill_betweenx(edge["kib"], 1, edge["per_hour"], color=_COLOUR, alpha=0.15, linewidth=0)
    for holds, marker, colour, label in (
        (True, "o", _COLOUR, "sustained"),
        (False, "X", PALETTE["failure"], "not sustained, or inconclusive"),
    ):
        some = points.filter(holds=holds)
        axes.plot(some["per_hour"], some["kib"], marker, color=colour, label=label)
    axes.plot(OWN_RATE * _HOUR_S, OWN_KIB, "*", color=INK, markersize=11, label="our assumption")
    axes.set(
        xscale="log",
        yscale="log",
        xlim=(10, 300),
        title="Sustainable workloads for a million agents",
    )
    axes.set(xlabel="transactions per online agent per hour", ylabel="transaction size (KiB)")
    axes.set_xticks([10, 20, 50, 100, 200], ["10", "20", "50", "100", "200"])
    axes.set_yticks(_TICKS_KIB, [str(each) for each in _TICKS_KIB])
    axes.minorticks_off()
    axes.legend(loc="upper right", frameon=True, framealpha=1)
    save_picture(figure, IMAGES / "million-agents-map.png", dpi=130)


def _rows() -> pl.DataFrame:
    rows = [row for walk in side_by_side(_run_walk, WALKS) for row in walk]
    trials = pl.DataFrame(rows, infer_schema_length=None)
    draw_map(trials)
    return trials


_FINGERPRINT = partial(fingerprint, shows_cost=False)
MEASUREMENTS = (Measurement("target_edges", _rows, _FINGERPRINT, "about 25 CPU-minutes"),)
