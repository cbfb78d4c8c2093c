"""Draw the comparisons with theory: expected values as lines, simulated ones as points.

Error bars are 95 % intervals, which is 1.96 standard errors.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, TypeAlias

import numpy as np
import polars as pl

from sim.analysis.stats import theory
from sim.experiments.axes import plain_numbers, protocol_look
from sim.experiments.validation.components import SEED, WORKERS
from sim.experiments.validation.rows import PART_NAMES, SIGMAS, judged
from sim.experiments.validation.systems import GROWTH_SEED
from sim.plots.style import FAINT, SERIES, draw_points, new_figure, style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_REACH = 1.96
"""The half-length of an error bar in standard errors: the normal 97.5 % quantile."""
_WIDE = (7.4, 3.0)
_WIDEST = (9.5, 3.0)
_STEPS = 60
"""The number of points at which a theoretical curve is evaluated."""
Law: TypeAlias = Callable[[float], float]


def _caption(text: str, seed: int = SEED) -> str:
    return f"{text}; seed {seed}"


def _draw_rows(axes: Axes, rows: pl.DataFrame, colour: str, label: str | None = None) -> None:
    """Draw the simulated values as points, with error bars if they have any error."""
    bars = _REACH * rows["error"].to_numpy()
    x = rows["x"].to_numpy()
    found = rows["found"].to_numpy()
    draw_points(axes, x, found, bars if bars.any() else None, colour, label)


def _case(axes: Axes, rows: pl.DataFrame, colour: str, label: str, law: Law | None = None) -> None:
    """Draw one series of simulated values as points, and the theory's prediction as a line.

    The line is the function `law` if given, and otherwise joins the rows' `expected` values.
    """
    ordered = rows.sort("x")
    x, y = ordered["x"].to_numpy(), ordered["expected"].to_numpy()
    if law is not None:
        x = np.linspace(x.min(), x.max(), _STEPS)
        y = np.array([law(at) for at in x])
    axes.plot(x, y, color=colour, lw=0.9)
    _draw_rows(axes, ordered, colour, label)


def _draw_cases(axes: Axes, data: pl.DataFrame, laws: Mapping[str, Law] | None = None) -> None:
    """Draw each case in its own colour, with its curve from `laws` if it has one."""
    by_case = data.group_by("case", maintain_order=True)
    for ((case,), rows), colour in zip(by_case, SERIES, strict=False):
        _case(axes, rows, colour, str(case), (laws or {}).get(str(case)))


@style()
def draw_waits(stations: pl.DataFrame, gateways: pl.DataFrame) -> Figure:
    """Draw mean waits against utilisation, at single queues and at a network's gateways."""
    jobs = (int(stations["n"].to_numpy().min()), int(gateways["n"].to_numpy().min()))
    note = f"n = {jobs[0]:,} jobs per point, {jobs[1]:,} or more at gateways"
    caption = _caption(f"lines: theory; points: measured, 95 % intervals; {note}")
    figure, (left, right) = new_figure(caption, 1, 2, _WIDE)
    waits: dict[str, Law] = {f"M/M/{n}": partial(theory.wait_m_m_c, n) for n in WORKERS}
    waits["M/D/1"] = theory.wait_m_d_1
    _draw_cases(left, stations, waits)
    _case(right, gateways, SERIES[len(WORKERS)], "M/D/1", theory.wait_m_d_1)
    left.set(yscale="log", xlabel="utilisation", ylabel="mean wait (service times)")
    plain_numbers(left.yaxis)
    left.set_title("CPUs (M/M/c) and links (M/D/1)")
    left.legend()
    right.set(xlabel="utilisation", ylabel="mean wait (service times)")
    right.set_title("Gateways of a running network (M/D/1)")
    return figure


@style()
def draw_races(data: pl.DataFrame) -> Figure:
    """Draw how often an attacker catches up, by confirmations, in both published models."""
    caption = f"lines: closed forms; n = {data['n'][0]:,} races per point"
    figure, panels = new_figure(_caption(caption), 1, 2, _WIDE)
    for axes, name in zip(panels, ("Nakamoto", "Rosenfeld"), strict=True):
        part = data.filter(pl.col("case").str.starts_with(name))
        _draw_cases(axes, part.with_columns(pl.col("case").str.replace(f"{name}, q =", "share")))
        axes.locator_params(axis="x", integer=True)
        axes.set(yscale="log", xlabel="confirmations", title=f"The attacker catches up ({name})")
        plain_numbers(axes.yaxis)
        axes.legend(title="attacker's mining power")
    panels[0].set_ylabel("probability")
    return figure


@style()
def draw_growth(data: pl.DataFrame) -> Figure:
    """Draw chain growth against Byzantine replicas: by theory, as published, and simulated."""
    blocks = data.filter(pl.col("x") > 0)["n"].to_numpy()
    caption = f"lines: (1 - b/32)^2 and 1 - b/32; n = {blocks.min():,} blocks or more"
    figure, panels = new_figure(_caption(caption, GROWTH_SEED), 1, 2, _WIDE)
    for axes, attack, colour in zip(panels, ("forking", "silence"), SERIES, strict=False):
        _case(axes, data.filter(part="growth", case=attack), colour, "simulated")
        theirs = data.filter(part="growth, published", case=attack)
        x, y = theirs["x"].to_numpy(), theirs["expected"].to_numpy()
        axes.plot(x, y, "x", ms=6, mew=1.2, color=SERIES[6], label="published")
        axes.set(xlabel="Byzantine replicas of 32", ylim=(0.4, 1.03))
        axes.set_title(f"Chained HotStuff under {attack}")
        axes.legend()
    panels[0].set_ylabel("share of blocks committed")
    return figure


@style()
def draw_steps(data: pl.DataFrame, clique: pl.DataFrame) -> Figure:
    """Draw each protocol's message delays and messages per block, and HotStuff as a queue."""
    caption = "lines: the papers' counts and the clique formula; points: simulated"
    figure, panels = new_figure(_caption(caption), 1, 3, _WIDEST)
    left, middle, right = panels
    shown = (data.filter(part="delays a block"), data.filter(part="messages a block"))
    for axes, rows in zip(
        panels, (*shown, clique.with_columns(case=pl.lit("hotstuff"))), strict=True
    ):
        for part in rows.partition_by("case"):
            look = protocol_look(part["case"][0])
            axes.plot(part["x"], part["expected"], color=look["color"], lw=0.9)
            axes.plot(part["x"], part["found"], ls="", **look)
        axes.set_xticks(rows["x"].unique().sort())
        axes.set_xlabel("validators")
    left.set(ylabel="message delays", ylim=(0, 8), title="Time to finality")
    middle.set(yscale="log", ylabel="messages", title="Messages per block")
    plain_numbers(middle.yaxis)
    right.set(ylabel="time to commit (signature checks)", title="HotStuff as a queue")
    figure.legend(*left.get_legend_handles_labels(), loc="outside upper center", ncols=6)
    return figure


@style()
def draw_shortfalls(data: pl.DataFrame) -> Figure:
    """Draw the estimated and the exact probability that too many validators are late."""
    tilting = data.filter(part="shortfall, tilting")
    splitting = data.filter(part="shortfall, splitting").with_row_index("place")
    draws = int(tilting["n"][0])
    runs = int(splitting["n"][0])
    caption = f"lines: exact; points: estimated; n = {draws:,} samples per point, {runs} runs"
    figure, (left, right) = new_figure(_caption(caption), 1, 2, _WIDE)
    _case(left, tilting, SERIES[0], "tilting")
    left.set(yscale="log", xlabel="probability that a validator is late")
    left.set(ylabel="P(more than 50 of 150 are late)", title="Single step: exponential tilting")
    places = splitting["place"].to_numpy()
    _draw_rows(right, splitting.with_columns(x="place"), SERIES[1])
    right.plot(places, splitting["expected"].to_numpy(), "_", ms=16, color=SERIES[6])
    right.set_xticks(places, splitting["case"].to_list())
    right.set(yscale="log", xlim=(-0.5, len(splitting) - 0.5), title="Over time: splitting")
    right.set(xlabel="validators late at the same time", ylabel="probability within 200 steps")
    return figure


@style()
def draw_delays(data: pl.DataFrame) -> Figure:
    """Draw the simulated delays of all pairs of regions against the table of regions."""
    caption = f"n = {data['n'][0]:,} samples per pair, {data.height // 2} pairs; line: equality"
    figure, panels = new_figure(_caption(caption), 1, 2, _WIDE)
    for axes, name, colour in zip(panels, ("p50", "p99"), SERIES, strict=False):
        part = data.filter(case=name)
        expected = part["expected"].to_numpy()
        ends = [expected.min() * 0.8, expected.max() * 1.2]
        axes.plot(ends, ends, color=FAINT, lw=0.8)
        _draw_rows(axes, part.filter(part="delays (ms)"), colour, "pair of regions")
        cut = part.filter(part="delays, cut")
        if cut.height:
            _draw_rows(axes, cut, SERIES[3], "deliberately truncated tail")
        axes.set(xscale="log", yscale="log", xlabel=f"{name} in the table (ms, one way)")
        axes.set_title(f"{name} of the latency model")
        plain_numbers(axes.xaxis)
        plain_numbers(axes.yaxis)
        axes.legend()
    panels[0].set_ylabel("simulated (ms)")
    return figure


@style()
def draw_registry(data: pl.DataFrame) -> Figure:
    """Draw the registry's limits, quorums and hottest shard against their closed forms."""
    panels = {
        "registry: refused": {
            "xlabel": "requests per token",
            "ylabel": "share of requests refused",
            "title": "Token bucket, burst 1",
        },
        "registry: quorum": {
            "xlabel": "replicas",
            "ylabel": "wait (mean round trips)",
            "title": "Wait for a quorum",
        },
        "registry: hottest": {
            "xlabel": "records",
            "ylabel": "fullest shard / mean shard",
            "title": "Fullest of 150 shards",
        },
    }
    caption = "lines: Erlang's loss formula, order statistics, balls in bins; 95 % intervals"
    figure, axes = new_figure(_caption(caption), 1, 3, _WIDEST)
    for axis, (part, labels), colour in zip(axes, panels.items(), SERIES, strict=False):
        _case(axis, data.filter(part=part), colour, part)
        axis.set(**labels)
    axes[1].locator_params(axis="x", integer=True)
    hottest = sorted(data.filter(part="registry: hottest")["x"].to_list())
    axes[2].set_xscale("log")
    axes[2].set_xticks(hottest, [f"{int(records):,}" for records in hottest])
    axes[2].xaxis.minorticks_off()
    return figure


@style()
def draw_all(*frames: pl.DataFrame, ax: Axes | None = None) -> Figure:
    """Draw each value's distance from theory in standard errors, as an arrow if off the axis."""
    known = judged(pl.concat(frames)).filter(pl.col("error") > 0)
    parts = known["part"].unique(maintain_order=True).to_list()
    caption = _caption(f"n = {known.height} values; shaded: within {SIGMAS} standard errors")
    figure, (axes,) = new_figure(caption, size=(7.4, 1.2 + 0.26 * len(parts)), ax=ax)
    axes.axvspan(-SIGMAS, SIGMAS, color=SERIES[2], alpha=0.1, linewidth=0)
    edge = SIGMAS + 1.5
    for place, part in enumerate(parts):
        off = known.filter(part=part)["off"].to_numpy()
        spread = np.linspace(-0.25, 0.25, off.size) if off.size > 1 else np.zeros(1)
        axes.plot(off, place + spread, "o", ms=2.5, color=SERIES[0], alpha=0.7)
        for value in off[abs(off) > edge]:
            side = np.sign(value)
            axes.annotate(
                f"{value:+,.0f} standard errors", (side * edge, place), (side * (edge - 1), place),
                arrowprops={"arrowstyle": "-|>", "color": SERIES[1]}, color=SERIES[1],
                ha="left" if side < 0 else "right", va="center",
            )  # fmt: skip
    axes.axvline(0, color=FAINT, lw=0.8)
    axes.set_yticks(range(len(parts)), [PART_NAMES.get(part, part) for part in parts])
    axes.set(xlim=(-edge, edge), ylim=(len(parts) - 0.4, -0.6))
    axes.set(xlabel="result minus theory (standard errors)", title="All statistical comparisons")
    return figure
