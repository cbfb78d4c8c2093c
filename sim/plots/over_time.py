"""Draw the timeline of a replicate's events, and shade its faults and attacks in other plots."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from sim.analysis.events import EventLane, disturbances, lanes, merged
from sim.analysis.replicate import RunData
from sim.plots.style import COLOURS, literal, new_figure, style
from sim.protocol.units import SECOND_NS

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

EVENT_COLOURS = {
    **dict.fromkeys(("fault", "violation", "critical"), COLOURS[1]),
    "attack": COLOURS[3],
    "fork": COLOURS[0],
    "reaction": COLOURS[2],
    "warning": COLOURS[4],
    "info": COLOURS[5],
}
"""The colour for each `nature` of an event."""
MOST_LANES = 28
"""The most rows with which a timeline can be read. The title counts those that are left out."""
_SHORTEST_BAR = 0.006
"""The least width of a bar as a share of the time axis, so that an instant is visible."""


def shade_disturbances(data: RunData, axes: Sequence[Axes], named: Axes) -> None:
    """Shade when faults and attacks were active, and name them at the top of the axes `named`."""
    lines, end_s = [0.0, 0.0, 0.0], data.edges[-1]
    for each in disturbances(data):
        colour = EVENT_COLOURS[each.nature]
        for at, until in each.spans:
            for axis in axes:
                axis.axvspan(at / SECOND_NS, until / SECOND_NS, color=colour, alpha=0.12, lw=0)
        label = f"{each.nature} {each.label.rpartition(' ')[2]}: {each.label.rpartition(' ')[0]}"
        width = end_s * (len(label) + 2) / 75
        x = min(each.first_ns / SECOND_NS, max(0.0, end_s - width))
        free = next((line for line, taken in enumerate(lines) if taken <= x), None)
        if free is not None:
            lines[free] = x + width
            named.annotate(
                literal(label), (x, 1.0), (2, -8 - 9 * free), xycoords=("data", "axes fraction"),
                textcoords="offset points", fontsize=6.5, color=colour,
            )  # fmt: skip


def _dispensable(lane: EventLane) -> int:
    """Rank a row for omission: alerts give way to their causes, and lesser alerts go first."""
    return 0 if lane.group != "alerts" else 1 if lane.nature == "critical" else 2


@style()
def events(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Draw faults, attacks, forks, level changes, punishments and alerts on one time axis."""
    found = lanes(data)
    if not found:
        return None
    first = sorted(found, key=lambda lane: (_dispensable(lane), lane.first_ns))[:MOST_LANES]
    shown = [lane for lane in found if lane in first]
    rest = len(found) - len(shown)
    size = (4.7, max(1.6, 0.75 + 0.17 * len(shown)))
    figure, (axis,) = new_figure(data.caption, size=size, ax=ax)
    least_ns = round(data.scenario.duration_ns * _SHORTEST_BAR)
    for place, lane in enumerate(shown):
        spans = merged((at, max(at + least_ns, to)) for at, to in lane.spans)
        bars = [(at / SECOND_NS, (to - at) / SECOND_NS) for at, to in spans]
        axis.broken_barh(bars, (place - 0.36, 0.72), color=EVENT_COLOURS[lane.nature], linewidth=0)
        if place and lane.group != shown[place - 1].group:
            axis.axhline(place - 0.5, color=COLOURS[6], linewidth=0.6)
    axis.set_yticks(range(len(shown)), [literal(lane.label) for lane in shown], fontsize=6)
    axis.set(ylim=(len(shown) - 0.4, -0.6))
    data.time_axis(axis)
    axis.grid(visible=False, axis="y")
    groups = ", ".join(dict.fromkeys(lane.group for lane in shown)).capitalize()
    axis.set_title(f"{groups}\n({rest} more not shown)" if rest else f"{groups} over time")
    return figure
