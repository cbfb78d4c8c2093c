"""Draw the plots of a study: metrics against the swept settings, verdicts and Sobol indices.

Each function takes optionally the caller's axes, and returns None if there is nothing to draw.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import pairwise
from math import inf, isfinite, isinf, isnan
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from sim.analysis.formatting import capitalise, metric_label, multiple, plural, thousands
from sim.analysis.stats.intervals import Interval
from sim.analysis.stats.sensitivity import Sensitivity, sobol_of
from sim.analysis.story.caveats import GRAVE
from sim.analysis.study_frames import shares_met
from sim.analysis.sweep_axes import Axis, Study, against_first, path_name
from sim.plots.style import (
    COLOURS,
    FAINT,
    INK,
    MARKERS,
    SERIES,
    draw_curve,
    draw_heat_map,
    drawn_ends,
    legend_beside,
    literal,
    make_room,
    new_figure,
    style,
    wrap_label,
)
from sim.record.metrics.catalogue import RunMetric
from sim.settings.quantities import AtLeast

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

MOST_LINES = 6
"""The most curves that can be told apart in one plot."""
MOST_BARS = 16
"""The most rows with which a plot can be read."""
_LEFT = 4
_RIGHT = 5
_UP = 6
"""Matplotlib's carets, which are the heads of arrows."""
_OPEN: dict[str, Any] = {"linestyle": ":", "linewidth": 1, "ms": 5, "clip_on": False}
"""The look of an arrow from a bound to the edge of the plot: the value lies anywhere along it."""
_BY_OPEN_ENDS = ("o", "|", "none")
"""The marker of an estimate whose interval is unbounded on no side, on one, or on both."""
_CROSS: dict[str, Any] = {"marker": "x", "color": INK, "ms": 9, "zorder": 4, "clip_on": False}
"""The mark of a point at which safety was violated, or the chain halted or stalled."""
_CROSS_SIGN = "\N{MULTIPLICATION SIGN}"
_MOST_CAVEAT_LINES = 3
_DODGE = 0.012
"""The horizontal distance between neighbouring curves, as a share of the x axis."""
_DODGE_OF_NAMES = 0.1
"""The horizontal distance between neighbouring series, as a share of that between two names on the
x axis. Six series stay near their name."""


@style()
def curves(
    study: Study,
    metric: RunMetric,
    ax: Axes | None = None,
    x: str | None = None,
    series: str | None = None,
    point: int = 0,
) -> Figure | None:
    """Draw a metric's means with their intervals against one setting, in series of another.

    `Study.arranged` chooses the two. Further settings keep their values at `point`, which the title
    says. Lines join only numbers, and a lower bound is an arrow.
    """
    if not study.axes or all(row.means[metric.name] is None for row in study.rows):
        return None
    order = study.arranged(x, series)
    along = study.axes[order[0]]
    across = study.axes[order[1]] if len(order) > 1 else None
    is_numeric = along.numbers is not None
    places = along.numbers or tuple(float(i) for i in range(len(along.texts)))
    scale, unit = _scale(study, metric)
    shown = [0] if across is None else across.ranks[:MOST_LINES]
    cells = {
        (rank, step): _point_at(study, point, order, step, rank)
        for rank in shown
        for step in range(len(places))
    }
    counts = [study.count(each, metric) for each in cells.values()]
    figure, (axes,) = new_figure(study.caption_for(counts), ax=ax)
    dodge = _dodge(along) if len(shown) > 1 else 0
    bounds = []
    for look, rank in enumerate(shown):
        label = None if across is None else wrap_label(across.texts[rank])
        points = []
        shift = dodge * (look - (len(shown) - 1) / 2)
        for step, place in enumerate(places):
            mean, is_bound = _mean(study, cells[rank, step], metric)
            if mean is None:
                continue
            at = place + shift
            if study.caveats[cells[rank, step]]:
                axes.plot(at, mean.estimate / scale, **_CROSS)
            points.append((at, replace(mean, upper=inf) if is_bound else mean))
            if is_bound:
                bounds.append((at, mean.estimate / scale, mean.upper / scale, SERIES[look]))
        draw_curve(axes, points, SERIES[look], label, scale, MARKERS[look], joined=is_numeric)
    for at, least, most, colour in bounds:
        for end in filter(isfinite, (least, most)):
            axes.plot(at, end, "_", color=colour, ms=6, clip_on=False, zorder=3)
    _label_x_axis(axes, along, places)
    if dodge and is_numeric:
        axes.set_xlabel(f"{axes.get_xlabel()}; curves offset for legibility")
    low, high = axes.get_ylim()
    # No metric is negative, although the interval of a mean may reach below 0.
    low = 0 if low < 0.5 * high else low
    top = high + (0.1 if bounds else 0.05) * (high - low)
    axes.set(ylim=(low, top), ylabel=_axis_label(metric, unit))
    for at, least, most, colour in bounds:
        span = [least, min(most, top)]
        axes.plot([at, at], span, marker=_UP, markevery=[1], color=colour, **_OPEN)
    if bounds:
        axes.plot([], [], marker=_UP, color=COLOURS[6], ls="none", label="lower bound")
    notes = _fixed_settings(study, order, point) + _caveat_notes(study, cells.values())
    if across is not None and len(across.texts) > MOST_LINES:
        notes.append(f"first {MOST_LINES} of {len(across.texts)} curves")
    axes.set_title(_with_notes(_title(metric), notes))
    if across is not None or bounds:
        legend_beside(axes, None if across is None else across.name)
    return _finish_figure(figure, ax)


def _point_at(study: Study, point: int, order: Sequence[int], *ranks: int) -> int:
    """Return the point that has some ranks on the first axes of `order`, and else is as `point`."""
    place = study.ranks(point)
    for at, rank in zip(order, ranks, strict=False):
        place[at] = rank
    return study.point(place)


def _caveat_notes(study: Study, points: Iterable[int]) -> list[str]:
    """Say what went wrong at the points that a figure marks with a cross, or lacks a value for."""
    marked = [point for point in points if study.caveats[point]]
    names = study.point_names()[1] if marked else []
    notes = [f"{_CROSS_SIGN} at {names[point]}: {study.caveats[point]}" for point in marked]
    if sum(wrap_label(f"({note})").count("\n") + 1 for note in notes) <= _MOST_CAVEAT_LINES:
        return notes
    kinds = [kind for kind in GRAVE if any(kind in study.caveats[point] for point in marked)]
    return [f"{_CROSS_SIGN} at {plural(len(marked), 'point')}: {' or '.join(kinds)}"]


def _mean(study: Study, point: int, metric: RunMetric) -> tuple[Interval | None, bool]:
    """Return a point's mean, and whether it is a lower bound."""
    mean = study.rows[point].means[metric.name]
    return mean, study.results.is_lower_bound(point, metric.name)


def _fixed_settings(study: Study, order: Sequence[int], point: int) -> list[str]:
    """Name the values at `point` of the settings for which a figure has no room."""
    ranks = study.ranks(point)
    return [f"{study.axes[at].name} {study.axes[at].texts[ranks[at]]}" for at in order[2:]]


def _with_notes(title: str, notes: Sequence[str]) -> str:
    return "\n".join([title, *(wrap_label(f"({note})") for note in notes)])


def _finish_figure(figure: Figure, ax: Axes | None) -> Figure:
    """Return a figure with room for its texts. The size of the caller's own figure stays."""
    if ax is None:
        make_room(figure)
    return figure


def _dodge(along: Axis) -> float:
    """Return the horizontal distance between neighbouring series, so that none hides another."""
    if along.numbers is None:
        return _DODGE_OF_NAMES
    if _needs_log_axis(along.numbers):
        return 0
    return (max(along.numbers) - min(along.numbers)) * _DODGE


def _needs_log_axis(places: Sequence[float]) -> bool:
    return min(places) > 0 and max(places) / min(places) >= 100


@style()
def heat_map(
    study: Study,
    metric: RunMetric,
    ax: Axes | None = None,
    x: str | None = None,
    series: str | None = None,
    point: int = 0,
) -> Figure | None:
    """Draw the means over a grid of two settings, with `series` as rows; None for other sweeps.

    Further settings keep their values at `point`, which the title says.
    """
    if len(study.axes) < 2:
        return None
    # Just two axes of the same sort keep the order of the sweep, unless the user chooses.
    sorts = {axis.numbers is None for axis in study.axes}
    is_alike = len(study.axes) == 2 and len(sorts) == 1
    order = [1, 0] if is_alike and not (x or series) else study.arranged(x, series)
    along, down = (study.axes[at] for at in order[:2])
    if any(not 2 <= len(axis.texts) <= MOST_BARS for axis in (along, down)):
        return None
    grid = np.full((len(down.texts), len(along.texts)), np.nan)
    cells = {
        (row, column): _point_at(study, point, order, along.ranks[column], down.ranks[row])
        for row, column in np.ndindex(*grid.shape)
    }
    bounds = []
    for (row, column), each in cells.items():
        mean, is_bound = _mean(study, each, metric)
        if mean is not None:
            grid[row, column] = mean.estimate
            bounds += [(row, column)] if is_bound else []
    if np.isnan(grid).all():
        return None
    scale, unit = _scale(study, metric)
    counts = [study.count(each, metric) for each in cells.values()]
    figure, (axes,) = new_figure(study.caption_for(counts), ax=ax)
    digits = ",.0f" if np.nanmax(np.abs(grid)) / scale >= 100 else ".3g"
    draw_heat_map(figure, axes, grid / scale, digits, "lower", bounds)
    for (row, column), each in cells.items():
        if study.caveats[each]:
            axes.plot(column + 0.35, row + 0.3, "X", color=INK, mec="white", ms=8)
    _name_ticks(axes, along)
    axes.set_yticks(range(len(down.texts)), [wrap_label(down.texts[rank]) for rank in down.ranks])
    axes.set(xlabel=literal(along.name), ylabel=literal(down.name))
    notes = _fixed_settings(study, order, point) + (["hatched: lower bounds"] if bounds else [])
    notes += _caveat_notes(study, cells.values())
    axes.set_title(_with_notes(_axis_label(metric, unit, _title(metric)), notes))
    return _finish_figure(figure, ax)


@style()
def met(study: Study, ax: Axes | None = None) -> Figure | None:
    """Draw the share of runs that met their expectations, with exact binomial intervals."""
    shares = shares_met(study)
    if len(shares) < 2:
        return None
    rows = [_Row(point, share, COLOURS[0]) for point, share in shares.items()]
    figure, axes = _points(study, rows, "Verdicts", 0.01, ax)
    axes.set(xlim=(-3, 103), xlabel="runs that met the expectations (%)")
    return _finish_figure(figure, ax)


@style()
def differences(study: Study, metric: RunMetric, ax: Axes | None = None) -> Figure | None:
    """Draw the paired differences between each point and the first one."""
    found = against_first(study, metric)
    if all(each.is_equal for each in found):
        return None
    scale, unit = _scale(study, metric)
    rows = [
        _Row(each.point, each.limits, COLOURS[0] if each.clear else COLOURS[6], any(each.marks))
        for each in found
    ]
    figure, axes = _points(study, rows, _title(metric), scale, ax, with_zero=True)
    first = wrap_label(study.point_names()[1][0])
    first += f"\n({study.caveats[0]})" if study.caveats[0] else ""
    axes.set_xlabel(f"{_axis_label(metric, unit, 'paired difference')} from\n{first}")
    axes.locator_params(axis="x", nbins=5)
    return _finish_figure(figure, ax)


@style()
def replicates(study: Study, metric: RunMetric, ax: Axes | None = None) -> Figure | None:
    """Draw the value of a metric in each replicate, and its mean with the interval, by point."""
    means = {row.point: _mean(study, row.point, metric) for row in study.rows}
    rows = [
        _Row(point, mean, COLOURS[0], is_bound) for point, (mean, is_bound) in means.items() if mean
    ]
    if not rows:
        return None
    scale, unit = _scale(study, metric)

    def draw_values(axes: Axes, point: int, place: float) -> None:
        for value in study.results.values(point, metric.name):
            if value is not None:
                marker = "4" if isinstance(value, AtLeast) else "|"  # "4" points to the right.
                axes.plot(value / scale, place - 0.25, marker, color=COLOURS[6], ms=6)

    figure, axes = _points(study, rows, _title(metric), scale, ax, beside=draw_values)
    axes.set_xlabel(f"{_axis_label(metric, unit)}\ndot: mean, ticks: replicates")
    return _finish_figure(figure, ax)


class _Row(NamedTuple):
    """One row of a figure: the estimate of a point."""

    point: int
    found: Interval
    colour: str
    is_bound: bool = False


def _points(
    study: Study,
    rows: Sequence[_Row],
    title: str,
    scale: float,
    ax: Axes | None,
    *,
    with_zero: bool = False,
    beside: Callable[[Axes, int, float], None] | None = None,
) -> tuple[Figure, Axes]:
    """Draw the first rows, each with an estimate divided by `scale` and with its interval.

    A bound has no dot, and an open end has an arrow. `beside` draws more for a point at its place.
    """
    notes = [f"first {MOST_BARS} of {len(rows)} rows"] if len(rows) > MOST_BARS else []
    rows = rows[:MOST_BARS]
    settings, names = study.point_names()
    names = [
        f"{name} ({why})" if why else name for name, why in zip(names, study.caveats, strict=True)
    ]
    labels = [wrap_label(names[row.point]) for row in rows]
    lines = 1 + max(label.count("\n") for label in labels)
    height = max(2.2, 1.1 + (0.09 + 0.11 * lines) * len(rows))
    figure, (axes,) = new_figure(
        study.caption_for([row.found.n for row in rows]), size=(4.7, height), ax=ax
    )
    places = list(reversed(range(len(rows))))
    for place, (point, found, colour, is_bound) in zip(places, rows, strict=True):
        if not isnan(found.lower):
            ends = [end / scale for end in drawn_ends(found)]
            axes.plot(ends, [place, place], color=colour, linewidth=2, alpha=0.45)
        open_ends = isinf(found.lower) + isinf(found.upper)
        marker = _BY_OPEN_ENDS[max(open_ends, 1 if is_bound else 0)]
        axes.plot(found.estimate / scale, place, marker=marker, color=colour, ms=4)
        if beside is not None:
            beside(axes, point, place)
    if with_zero:
        axes.axvline(0, color=FAINT, linewidth=0.8)
    if any(isinf(row.found.lower) or isinf(row.found.upper) for row in rows):
        _draw_open_ends(axes, rows, places, scale)
        notes.append("arrows: only a bound is known")
    axes.set_yticks(places, labels, fontsize=6.5)
    axes.set_ylabel(wrap_label(settings), fontsize=6.5)
    axes.set(ylim=(-0.7, len(rows) - 0.3), title=_with_notes(title, notes))
    return figure, axes


def _draw_open_ends(axes: Axes, rows: Sequence[_Row], places: Sequence[int], scale: float) -> None:
    """Draw an arrow from each estimate to the edge of every side on which it is unbounded."""
    axes.margins(x=0.12)
    left, right = axes.get_xlim()
    axes.set_xlim(left, right)
    for place, (_, found, colour, _) in zip(places, rows, strict=True):
        for end, edge, head in ((found.lower, left, _LEFT), (found.upper, right, _RIGHT)):
            if isinf(end):
                span = [found.estimate / scale, edge]
                axes.plot(span, [place] * 2, marker=head, markevery=[1], color=colour, **_OPEN)


@style()
def sensitivity(study: Study, metric: RunMetric, ax: Axes | None = None) -> Figure:
    """Draw the first-order and total Sobol indices of each setting, the most important first.

    Raises RunError if the study has no Sobol sweep, or is not complete.
    """
    found = sobol_of(study.run, metric.name, study.confidence)
    caption = study.caption_for([study.count(row.point, metric) for row in study.rows])
    if marked := sum(map(bool, study.caveats)):
        caption += f", with violations, halts or stalls at {plural(marked, 'point')}"
    return draw_indices(found, metric.name, caption, ax)


@style()
def draw_indices(
    found: Sequence[Sensitivity], metric: str, caption: str = "", ax: Axes | None = None
) -> Figure:
    """Plot Sobol indices with their confidence intervals.

    Args:
        found: The indices, from `sim.stats.sobol_indices` or `sim.stats.sobol_of`.
        metric: The metric's name, for the title.
        caption: A line below the plot, such as the seed.
        ax: Matplotlib axes to draw into. By default a new figure is created.
    """
    found = sorted(found, key=lambda row: -row.total.estimate)
    figure, (axes,) = new_figure(caption, size=(4.7, max(2.2, 1.1 + 0.35 * len(found))), ax=ax)
    places = np.arange(len(found))[::-1]
    parts = (
        ("total effect", [row.total for row in found], 0.18, COLOURS[0]),
        ("first order", [row.first for row in found], -0.18, COLOURS[4]),
    )
    for label, indices, shift, colour in parts:
        shares = [index.estimate for index in indices]
        axes.barh(places + shift, shares, 0.32, color=colour, label=label)
        for place, index in zip(places + shift, indices, strict=True):
            axes.plot([index.lower, index.upper], [place] * 2, color=FAINT, linewidth=1.2)
    axes.set_yticks(places, [literal(path_name(row.path)) for row in found])
    axes.axvline(0, color=FAINT, linewidth=0.8)
    axes.set_xlim(right=max(1.05, axes.get_xlim()[1]))
    axes.set(
        xlabel="Sobol index (share of variance)",
        title=literal(f"Sensitivity of {metric_label(metric)}"),
    )
    legend_beside(axes)
    return _finish_figure(figure, ax)


def _label_x_axis(axes: Axes, axis: Axis, places: Sequence[float]) -> None:
    """Label the x axis; values that span two decades are drawn on a logarithmic scale."""
    lines = [wrap_label(axis.label)] if axis.title else [literal(axis.label)]
    axes.set_xlabel("\n".join([*lines, *(wrap_label(f"with {each}") for each in axis.companions)]))
    if axis.numbers is None:
        _name_ticks(axes, axis)
        axes.set_xlim(-0.5, len(places) - 0.5)
        return
    ordered = sorted(places)
    # Every value gets a tick if that leaves room for the numbers.
    least = (ordered[-1] - ordered[0]) / 11
    if _needs_log_axis(places):
        axes.set_xscale("log")
        axes.xaxis.set_major_formatter(thousands)
    elif len(ordered) <= 8 and all(b - a >= least for a, b in pairwise(ordered)):
        axes.set_xticks(
            ordered, [f"{place:,.0f}" if place >= 1e3 else f"{place:.4g}" for place in ordered]
        )


def _name_ticks(axes: Axes, axis: Axis) -> None:
    """Write the values of an axis below the places 0, 1 and so on; slanted if they are long."""
    slant = 30 if max(len(text) for text in axis.texts) * len(axis.texts) > 40 else 0
    side = "right" if slant else "center"
    labels = [wrap_label(axis.texts[rank]) for rank in axis.ranks]
    axes.set_xticks(range(len(labels)), labels, rotation=slant, ha=side, rotation_mode="anchor")


def _scale(study: Study, metric: RunMetric) -> tuple[float, str]:
    """Return the size and the name of a unit in which a metric's means read well."""
    means = [row.means[metric.name] for row in study.rows]
    size, unit = multiple(max((abs(m.estimate) for m in means if m), default=0), metric.unit)
    return size, unit or ("" if metric.unit in ("count", "level") else metric.unit)


def _title(metric: RunMetric) -> str:
    return capitalise(metric.title)


def _axis_label(metric: RunMetric, unit: str, name: str | None = None) -> str:
    return (name or metric.title) + (f" ({unit})" if unit else "")
