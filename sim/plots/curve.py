"""Draw latency against throughput at the width of one column of a paper."""

from __future__ import annotations

from collections.abc import Sequence
from math import isfinite, isnan
from typing import TYPE_CHECKING, Any, NamedTuple

from sim.analysis.formatting import compact, thousands
from sim.plots.style import MARKERS, SERIES, literal, new_figure, style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

COLUMN_INCHES = 3.33
"""The width of a column in the templates of ACM and USENIX, which also fits that of IEEE."""
_LOGARITHMIC = 6
"""The latency axis is logarithmic if its end is more than this multiple of the lowest latency."""
_LEGEND_CHARACTERS = 60
"""The characters that fit into a row of the legend, where a marker counts as six."""
_BOUND: dict[str, Any] = {"marker": r"$\uparrow$", "ms": 7, "mew": 0.2, "ls": "none"}
"""The look of a latency that is only a lower bound."""


class Mark(NamedTuple):
    """A point with the ends of its bars, which are NaN where there is no bar."""

    per_s: float
    ms: float
    per_s_range: tuple[float, float]
    ms_range: tuple[float, float]
    is_bound: bool = False
    """Whether the latency is only a lower bound."""


class Line(NamedTuple):
    """A curve. Lines with the same `look` share a colour and a marker."""

    label: str
    marks: Sequence[Mark]
    knee: Mark | None
    look: int
    is_measured: bool = False


@style()
def plot_curves(lines: Sequence[Line], statistic: str, ax: Axes | None = None) -> Figure:
    """Draw simulated curves as lines, measured points as hollow markers, and a ring at each knee.

    The axes hold every point. The latency of an overload may be many times that at the knee, and
    its axis is then logarithmic.
    """
    from matplotlib.ticker import LogLocator, NullFormatter

    lines = [line for line in lines if line.marks]
    labels = [line.label for line in lines if line.label]
    columns = max(1, _LEGEND_CHARACTERS // (6 + max(map(len, [*labels, "measured"]))))
    entries = len(labels) + 1 + any(line.is_measured and not line.label for line in lines)
    has_bounds = any(mark.is_bound for line in lines for mark in line.marks)
    entries += has_bounds
    rows = -(-entries // columns)
    figure, (axes,) = new_figure("", size=(COLUMN_INCHES, 2.2 + 0.13 * rows), ax=ax)
    highest = max((mark.ms for line in lines for mark in line.marks), default=1.0)
    top_ms = 1.08 * highest
    unit, scale = ("s", 1000) if top_ms >= 3000 else ("ms", 1)
    for line in lines:
        _draw_curve(axes, line, scale)
    key: dict[str, Any] = {"color": SERIES[-1], "mfc": "none", "ls": "none"}
    if any(line.is_measured and not line.label for line in lines):
        axes.plot([], [], marker="o", ms=3.8, mew=0.8, label="measured", **key)
    if any(line.knee and not line.is_measured for line in lines):
        axes.plot([], [], marker="o", ms=8, mew=0.7, label="knee", **key)
    if has_bounds:
        axes.plot([], [], color=SERIES[-1], label="lower bound", **_BOUND)
    widest = max((mark.per_s for line in lines for mark in line.marks), default=1.0)
    lowest = min((mark.ms for line in lines for mark in line.marks), default=top_ms)
    axes.set(xlim=(0, 1.06 * widest or 1), ylim=(0, top_ms / scale))
    axes.locator_params(nbins=6)
    if top_ms > _LOGARITHMIC * lowest > 0:
        axes.set(ylim=(0.7 * lowest / scale, 1.2 * top_ms / scale), yscale="log")
        axes.yaxis.set_major_locator(LogLocator(subs=(1, 2, 5)))
        axes.yaxis.set_minor_formatter(NullFormatter())
    axes.set_xlabel("Committed transactions per second")
    axes.set_ylabel(f"{statistic.capitalize()} latency ({unit})")
    axes.xaxis.set_major_formatter(lambda x, _: compact(round(x)) if x >= 1000 else thousands(x))
    axes.yaxis.set_major_formatter(thousands)
    look = {"fontsize": 7, "handlelength": 1.6, "columnspacing": 1.0, "labelspacing": 0.25}
    if lines and ax is None:
        figure.legend(
            loc="outside upper center",
            ncols=min(columns, -(-entries // rows)),
            borderpad=0.1,
            **look,
        )
    elif lines:
        axes.legend(**look)
    return figure


def _draw_curve(axes: Axes, line: Line, scale: float) -> None:
    """Draw measured points, or a simulated line with its knee, with latencies in `scale` ms."""
    colour = SERIES[line.look % len(SERIES)]
    marker = MARKERS[line.look % len(MARKERS)]
    x, y = [mark.per_s for mark in line.marks], [mark.ms / scale for mark in line.marks]
    label = literal(line.label) if line.label else None
    if line.is_measured:
        hollow: dict[str, Any] = {"ls": "none", "ms": 3.8, "mfc": "white", "mew": 0.8, "zorder": 3}
        axes.plot(x, y, marker=marker, color=colour, label=label, **hollow)
    else:
        dashes = ("-", "--", ":")[line.look // len(SERIES) % 3]
        values = [at for at, mark in enumerate(line.marks) if not mark.is_bound]
        solid: dict[str, Any] = {"ms": 2.6, "lw": 1.1, "ls": dashes, "markevery": values}
        axes.plot(x, y, marker=marker, color=colour, label=label, **solid)
        for mark in line.marks:
            if mark.is_bound:
                axes.plot(mark.per_s, mark.ms / scale, color=colour, **_BOUND)
        if line.knee:
            ring: dict[str, Any] = {"marker": "o", "ms": 8, "mfc": "none", "mew": 0.7}
            axes.plot([line.knee.per_s], [line.knee.ms / scale], color=colour, **ring)
    for mark in line.marks:
        if isfinite(mark.ms_range[1]):
            low, high = (end / scale for end in mark.ms_range)
            axes.vlines(mark.per_s, low, high, color=colour, alpha=0.5, lw=0.7)
        if not isnan(mark.per_s_range[0]):
            axes.hlines(mark.ms / scale, *mark.per_s_range, color=colour, alpha=0.5, lw=0.7)
