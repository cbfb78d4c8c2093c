"""Draw by what margin each target is met or missed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from sim.plots.style import COLOURS, INK, PALETTE, literal, new_figure, style

if TYPE_CHECKING:
    from matplotlib.figure import Figure

_MET = COLOURS[0]
_MISSED = PALETTE["failure"]
_ROOM_FOR_LABELS = 0.3
"""The axis reaches beyond the longest bars by this share of their span."""


class MarginBar(NamedTuple):
    """A target's name, the factor by which it is met, and the words at the end of its bar."""

    name: str
    margin: float
    label: str
    is_met: bool


@style()
def margins(bars: Sequence[MarginBar]) -> Figure:
    """Draw the bars of met targets to the right of the factor 1, and the others to its left."""
    figure, (axes,) = new_figure("", size=(6.2, 1.0 + 0.28 * len(bars)))
    for place, bar in enumerate(bars):
        axes.barh(place, bar.margin - 1, left=1, height=0.6, color=_MET if bar.is_met else _MISSED)
        axes.annotate(
            literal(bar.label),
            (bar.margin, place),
            xytext=(4 if bar.is_met else -4, 0),
            textcoords="offset points",
            ha="left" if bar.is_met else "right",
            va="center",
        )
    ends = [0.5, 2, *(bar.margin for bar in bars)]
    room = (max(ends) / min(ends)) ** _ROOM_FOR_LABELS
    axes.axvline(1, color=INK, linewidth=0.8)
    axes.set(xscale="log", xlim=(min(ends) / room, max(ends) * room))
    axes.xaxis.set_major_formatter("{x:g}")
    axes.xaxis.set_minor_formatter("")
    axes.set(xlabel="headroom factor (below 1: target missed)")
    axes.set_yticks(range(len(bars)), [literal(bar.name) for bar in bars])
    axes.set_ylim(len(bars) - 0.4, -0.6)
    axes.grid(visible=False, axis="y")
    return figure
