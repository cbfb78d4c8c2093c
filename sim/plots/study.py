"""The figures of a study: metrics against what is varied, shares of runs that met, what matters.

Owns: what is drawn of `sim.analysis.sweep_axes`. Every figure states its seed, its
number of replicates and
the kind of its intervals. Must not know: HTML.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from math import isnan
from typing import TYPE_CHECKING

import numpy as np

from sim.analysis.stats.intervals import Interval, proportion_interval
from sim.analysis.stats.sensitivity import Sensitivity, sobol_of
from sim.analysis.sweep_axes import Axis, Study, against_first, path_name
from sim.plots.style import COLOURS, FAINT, draw_curve, draw_heat_map, new_figure, style
from sim.record.summary import RunMetric

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

MOST_LINES = 6
"""Curves of one figure that stay apart."""
MOST_BARS = 16
"""Rows of one figure that can be read."""
_SCALES: dict[str, tuple[tuple[float, str], ...]] = {
    "ns": ((1e9, "s"), (1e6, "ms"), (1e3, "us"), (1, "ns")),
    "bytes": ((1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1, "B")),
    "ppm": ((1e4, "%"),),
}


@style()
def curves(study: Study, metric: RunMetric) -> Figure | None:
    """Draw a metric's means with intervals against the longest axis, a curve a value of the next.

    Of further axes the first value is shown, which the title says. None without an axis.
    """
    if not study.axes or all(row.means[metric.name] is None for row in study.rows):
        return None
    order = sorted(range(len(study.axes)), key=lambda i: -len(study.axes[i].texts))
    along, across = study.axes[order[0]], study.axes[order[1]] if len(order) > 1 else None
    places = along.numbers or tuple(float(i) for i in range(len(along.texts)))
    scale, unit = _scale(study, metric)
    figure, (axes,) = new_figure(study.caption)
    labels = [None] if across is None else [f"{across.name} {text}" for text in across.texts]
    open_ends = []
    for rank, (label, colour) in enumerate(zip(labels[:MOST_LINES], COLOURS, strict=False)):
        ranks = [0] * len(study.axes)
        if across is not None:
            ranks[order[1]] = rank
        points = []
        for step, place in enumerate(places):
            ranks[order[0]] = step
            mean = study.mean(ranks, metric)
            if mean is not None:
                points.append((place, mean))
                if study.results.mark(study.point(ranks), metric.name):
                    open_ends.append((place, mean.estimate / scale))
        draw_curve(axes, points, colour, label, scale)
    if open_ends:
        words = "at least: still waiting when the run ended"
        axes.plot(*zip(*open_ends, strict=True), "^", color=FAINT, mfc="none", ms=8, label=words)
    _label_x_axis(axes, along, places)
    low, high = axes.get_ylim()
    low = 0 if 0 < low < 0.5 * high else low
    fixed = [f"{study.axes[i].name} {study.axes[i].texts[0]}" for i in order[2:]]
    axes.set(ylim=(low, high + 0.12 * (high - low)), ylabel=_label(metric, unit))
    axes.set_title(_title(metric) + (f" ({', '.join(fixed)})" if fixed else ""))
    if across is not None or open_ends:
        axes.legend(loc="best", fontsize=6.5, frameon=bool(open_ends))
    return figure


@style()
def heat_map(study: Study, metric: RunMetric) -> Figure | None:
    """Draw the means over a grid of two settings; None for any other sweep."""
    if len(study.axes) != 2 or any(not 2 <= len(a.texts) <= MOST_BARS for a in study.axes):
        return None
    down, along = study.axes
    grid = np.full((len(down.texts), len(along.texts)), np.nan)
    for place in np.ndindex(*grid.shape):
        mean = study.mean(place, metric)
        if mean is not None:
            grid[place] = mean.estimate
    if np.isnan(grid).all():
        return None
    scale, unit = _scale(study, metric)
    figure, (axes,) = new_figure(study.caption)
    draw_heat_map(figure, axes, grid / scale, ".3g", origin="lower")
    axes.set_xticks(range(len(along.texts)), along.texts, rotation=_slant(along))
    axes.set_yticks(range(len(down.texts)), down.texts)
    axes.set(xlabel=along.name, ylabel=down.name, title=_label(metric, unit))
    return figure


@style()
def met(study: Study) -> Figure | None:
    """Draw the share of runs that met their expectations, with exact binomial intervals."""
    rows = [row for row in study.rows if row.replicates][:MOST_BARS]
    if len(rows) < 2:
        return None
    shares = [
        proportion_interval(row.verdicts.get("met", 0), row.replicates, study.confidence)
        for row in rows
    ]
    figure, axes = _points(
        study, [row.point for row in rows], shares, [COLOURS[0]] * len(rows), 0.01
    )
    left_out = f" (first {len(rows)} of {len(study.rows)} points)"
    title = "Verdicts" + (left_out if len(study.rows) > len(rows) else "")
    axes.set(xlim=(-3, 103), xlabel="runs that met what they expect (%)", title=title)
    return figure


@style()
def differences(study: Study, metric: RunMetric) -> Figure | None:
    """Draw paired differences of all points to the first one; None with a single point."""
    rows = against_first(study, metric)[:MOST_BARS]
    if not rows or not any(row.difference.estimate for row in rows):
        return None
    scale, unit = _scale(study, metric)
    colours = [COLOURS[1] if row.clear else COLOURS[6] for row in rows]
    found = [row.difference for row in rows]
    figure, axes = _points(study, [row.point for row in rows], found, colours, scale)
    axes.axvline(0, color=FAINT, linewidth=0.8)
    axes.set_xlabel(_label(metric, unit, "difference to the first point, paired"))
    axes.set_title(_title(metric))
    axes.locator_params(axis="x", nbins=5)
    return figure


def _points(
    study: Study,
    points: Sequence[int],
    found: Sequence[Interval],
    colours: Sequence[str],
    scale: float,
) -> tuple[Figure, Axes]:
    """Draw a row a point of the study: an estimate over `scale` with its interval."""
    figure, (axes,) = new_figure(study.caption, size=(4.7, max(2.2, 0.9 + 0.2 * len(points))))
    places = np.arange(len(points))[::-1]
    for place, each, colour in zip(places, found, colours, strict=True):
        if not isnan(each.lower):
            ends = [each.lower / scale, each.upper / scale]
            axes.plot(ends, [place, place], color=colour, linewidth=2, alpha=0.45)
        axes.plot(each.estimate / scale, place, "o", color=colour, ms=4)
    words = [study.words(point) for point in points]
    names = [text if len(text) <= 44 else f"{text[:41]}..." for text in words]
    axes.set_yticks(places, names, fontsize=6.5)
    axes.set_ylim(-0.7, len(points) - 0.3)
    return figure, axes


@style()
def sensitivity(study: Study, metric: RunMetric) -> Figure:
    """Draw first and total Sobol indices of every setting, the one that matters most first.

    RunError where the study has no Sobol sweep, or is not whole.
    """
    found = sobol_of(study.run, metric.name, study.confidence)
    return draw_indices(found, _title(metric), study.caption)


@style()
def draw_indices(found: Sequence[Sensitivity], metric: str, caption: str) -> Figure:
    """Draw Sobol indices with their intervals; `metric`: what they explain, for the title."""
    found = sorted(found, key=lambda row: -row.total.estimate)
    figure, (axes,) = new_figure(caption, size=(4.7, max(2.2, 1.1 + 0.35 * len(found))))
    places = np.arange(len(found))[::-1]
    parts = (
        ("total, interactions included", [row.total for row in found], 0.18, COLOURS[0]),
        ("by itself", [row.first for row in found], -0.18, COLOURS[4]),
    )
    for label, indices, shift, colour in parts:
        shares = [index.estimate for index in indices]
        axes.barh(places + shift, shares, 0.32, color=colour, label=label)
        for place, index in zip(places + shift, indices, strict=True):
            axes.plot([index.lower, index.upper], [place] * 2, color=FAINT, linewidth=1.2)
    axes.set_yticks(places, [path_name(row.path) for row in found])
    axes.axvline(0, color=FAINT, linewidth=0.8)
    axes.set_xlim(right=max(1.05, axes.get_xlim()[1]))
    axes.set(xlabel="share of the variance", title=f"What matters for {metric}")
    axes.legend(loc="lower right", fontsize=6.5)
    return figure


def _label_x_axis(axes: Axes, axis: Axis, places: Sequence[float]) -> None:
    """Label the x axis; values that span two decades are drawn on a logarithmic scale."""
    axes.set_xlabel(axis.label)
    if axis.numbers is None:
        slant = _slant(axis)
        side = "right" if slant else "center"
        axes.set_xticks(places, axis.texts, rotation=slant, ha=side, rotation_mode="anchor")
        return
    ordered = sorted(places)
    # Ticks at all values, where that leaves room for their numbers.
    least = (ordered[-1] - ordered[0]) / 11
    if ordered[0] > 0 and ordered[-1] / ordered[0] >= 100:
        axes.set_xscale("log")
    elif len(ordered) <= 8 and all(b - a >= least for a, b in pairwise(ordered)):
        axes.set_xticks(
            ordered, [f"{place:,.0f}" if place >= 1e3 else f"{place:.4g}" for place in ordered]
        )


def _slant(axis: Axis) -> int:
    return 30 if max(len(text) for text in axis.texts) * len(axis.texts) > 40 else 0


def _scale(study: Study, metric: RunMetric) -> tuple[float, str]:
    """Return a unit in which a metric's means read well, and its size."""
    scales = _SCALES.get(metric.unit)
    if scales is None:
        return 1.0, "" if metric.unit in ("count", "level") else metric.unit
    means = [row.means[metric.name] for row in study.rows]
    largest = max((abs(mean.estimate) for mean in means if mean is not None), default=0.0)
    return next((pair for pair in scales if pair[0] <= largest), scales[-1])


def _title(metric: RunMetric) -> str:
    name = metric.name.removesuffix("_ns").removesuffix("_ppm").removesuffix("_bytes")
    return name.replace("_", " ")


def _label(metric: RunMetric, unit: str, name: str | None = None) -> str:
    return f"{name or _title(metric)} ({unit})" if unit else name or _title(metric)
