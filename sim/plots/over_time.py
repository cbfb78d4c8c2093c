"""Draw the timeline of a replicate's events, and shade its faults and attacks in other plots."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from sim.analysis.diagnosis.recorded import stop_of
from sim.analysis.events import EventLane, disturbances, lanes, merge_spans
from sim.analysis.replicate import RunData
from sim.plots.style import COLOURS, PALETTE, literal, new_figure, style
from sim.protocol.units import SECOND_NS

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

EVENT_COLOURS = {
    **PALETTE,
    **dict.fromkeys(("violation", "critical"), PALETTE["failure"]),
    "fork": COLOURS[0],
    "reaction": COLOURS[2],
    "warning": COLOURS[4],
    "info": COLOURS[5],
}
"""The colour for each `nature` of an event."""
MOST_LANES = 28
"""The most rows with which a timeline can be read. The title counts those that are left out."""
_MOST_ROWS = 10
_PANELS_INCHES = 1.9
_HEADING_INCHES = 0.35
"""The height of the title and the legend of each further panel."""
_ROW_INCHES = 0.115
"""The height of a row of labels for faults and attacks."""
_ROW_CHARACTERS = 75
"""About this many characters of such labels fit across a plot."""
_LATE = 0.88
"""After this share of the time axis, a word no longer fits before its end."""
_SHORTEST_BAR = 0.006
"""The least width of a bar as a share of the time axis, so that an instant is visible."""


def figure_over_time(data: RunData, panels: int, ax: Axes | None) -> tuple[Figure, list[Axes]]:
    """Return a figure and its panels, which share the time axis and show faults and attacks.

    The times of faults and attacks are shaded, and a strip above the panels names them.
    """
    found = list(disturbances(data))
    rows = _pack_lanes(found, data.edges[-1])
    if len(rows) > _MOST_ROWS:
        rows = rows[: _MOST_ROWS - 1]
        rest = len(found) - sum(map(len, rows))
        rows.append([(EventLane("", f"and {rest} more: see the events plot", "fault", ()), 0.0)])
    heights = ([_ROW_INCHES * len(rows)] if rows else []) + [_PANELS_INCHES / panels] * panels
    size = (4.7, 1 + sum(heights) + _HEADING_INCHES * (panels - 1))
    figure, axes = new_figure(
        data.caption, len(heights), size=size, ax=ax, heights=heights, sharex=True
    )
    if rows:
        _draw_event_strip(axes.pop(0), rows)
    for nature in ("fault", "attack"):
        look: dict[str, Any] = {"color": EVENT_COLOURS[nature], "alpha": 0.08, "lw": 0, "zorder": 0}
        for at, until in merge_spans(
            s for each in found if each.nature == nature for s in each.spans
        ):
            for axis in axes:
                axis.axvspan(at / SECOND_NS, until / SECOND_NS, **look)
    _mark_halt(data, axes)
    return figure, axes


def _mark_halt(data: RunData, axes: Sequence[Axes]) -> None:
    """Draw a vertical line on every axis at the time when the chain halted, if it did."""
    stored = data.run.stored_result(data.point, data.replicate)
    kind, since_ns = stop_of({} if stored is None else stored.result.metrics)
    if kind == "halt" and since_ns is not None:
        at_s, colour = since_ns / SECOND_NS, PALETTE["failure"]
        for axis in axes:
            axis.axvline(at_s, color=colour, ls="--", lw=1)
        # Nothing commits after the halt, so the label is on that side unless it would not fit.
        side = "left" if at_s < _LATE * data.edges[-1] else "right"
        where = axes[0].get_xaxis_transform()
        axes[0].text(at_s, 0.85, " halted ", color=colour, ha=side, transform=where)


def _draw_event_strip(strip: Axes, rows: Sequence[Sequence[tuple[EventLane, float]]]) -> None:
    """Draw rows of event lanes as bars, each lane paired with its label's position in seconds."""
    strip.set_ylim(len(rows), 0)
    strip.set_axis_off()
    for place, row in enumerate(rows):
        for lane, left_s in row:
            bars = [(at / SECOND_NS, (to - at) / SECOND_NS) for at, to in lane.spans]
            colour = EVENT_COLOURS[lane.nature]
            strip.broken_barh(bars, (place, 0.9), color=colour, alpha=0.3, linewidth=0)
            strip.text(left_s, place + 0.5, literal(f" {lane.label}"), fontsize=6, va="center")


def _pack_lanes(found: Sequence[EventLane], end_s: float) -> list[list[tuple[EventLane, float]]]:
    """Put lanes into as few rows as their bars and labels allow, each with its label's start."""
    rows: list[list[tuple[EventLane, float]]] = []
    ends: list[float] = []
    for lane in found:
        width_s = end_s * (len(lane.label) + 2) / _ROW_CHARACTERS
        left_s = min(lane.first_ns / SECOND_NS, max(0.0, end_s - width_s))
        place = next((row for row, taken in enumerate(ends) if taken <= left_s), len(rows))
        if place == len(rows):
            rows.append([])
            ends.append(0)
        rows[place].append((lane, left_s))
        ends[place] = max(left_s + width_s, lane.spans[-1][1] / SECOND_NS)
    return rows


def _dispensable(lane: EventLane) -> int:
    """Rank a row for omission: alerts give way to their causes, and lesser alerts go first."""
    return 0 if lane.group != "alerts" else 1 if lane.nature == "critical" else 2


@style()
def events(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot faults, attacks, forks, quorum changes, penalties and alerts on one timeline."""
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
        spans = merge_spans((at, max(at + least_ns, to)) for at, to in lane.spans)
        bars = [(at / SECOND_NS, (to - at) / SECOND_NS) for at, to in spans]
        axis.broken_barh(bars, (place - 0.36, 0.72), color=EVENT_COLOURS[lane.nature], linewidth=0)
        if place and lane.group != shown[place - 1].group:
            axis.axhline(place - 0.5, color=COLOURS[6], linewidth=0.6)
    names = [f"{e.label} ({e.nature})" if e.group == "alerts" else e.label for e in shown]
    axis.set_yticks(range(len(shown)), list(map(literal, names)), fontsize=6)
    axis.set(ylim=(len(shown) - 0.4, -0.6))
    data.time_axis(axis)
    axis.grid(visible=False, axis="y")
    axis.set_title(f"Event timeline\n({rest} more not shown)" if rest else "Event timeline")
    return figure
