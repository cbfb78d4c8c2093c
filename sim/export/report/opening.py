"""The picture and the table of incidents with which the report of a run opens.

The picture is laid out by `opening.html.j2`, so it needs no Matplotlib, and its text keeps its size
on a narrow screen. Positions and widths are percentages of the time axis.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

import numpy as np

from sim.analysis import series
from sim.analysis.diagnosis import Diagnosis
from sim.analysis.diagnosis.incidents import MOST_PAUSES
from sim.analysis.diagnosis.wording import instant_text, offenders_text
from sim.analysis.events import EventLane, disturbances, merge_spans
from sim.analysis.formatting import capitalise, number_text, thousands
from sim.analysis.replicate import RunData
from sim.analysis.stats.intervals import F64
from sim.analysis.story.incidents import narrate_incidents
from sim.protocol.units import SECOND_NS

MOST_ROWS = 10
"""The most rows of faults and attacks with which the picture fits the first screen of a laptop."""
_SAMPLES = 500
"""The number of times at which the blocks are counted, about one for every two pixels."""
_MOST_INTERVALS = 6
"""The most intervals between the ticks of the time axis. More labels would collide on a phone."""
_TICK_STEPS = (
    *(("ms", 10**6, step) for step in (1, 2, 5, 10, 20, 50, 100)),
    *(("s", SECOND_NS, step) for step in (0.2, 0.5, 1, 2, 5, 10, 20, 30, 60)),
    *(("min", 60 * SECOND_NS, step) for step in (2, 5, 10, 20, 30)),
    *(("h", 3_600 * SECOND_NS, step) for step in (1, 2, 4, 6, 12)),
    *(("d", 86_400 * SECOND_NS, step) for step in (1, 2, 5, 10, 30, 100, 1_000)),
)
"""The distances between ticks, from the shortest: a unit, its length, and a number of units."""
_SERVED = {"message": "Messages delivered", "transaction": "Transactions committed"}


class Bar(NamedTuple):
    """A period on the time axis. `text` is shown when the pointer rests on it."""

    left: float
    width: float
    text: str
    kind: str


class TimelineRow(NamedTuple):
    """The periods of one kind of fault or attack, or those of the incidents."""

    label: str
    bars: list[Bar]


class Curve(NamedTuple):
    """A quantity over time. `points` are those of an SVG polyline in a square of 100 by 100."""

    label: str
    scale: str
    kind: str
    points: str


@dataclass(frozen=True, slots=True)
class Picture:
    """The course of a replicate. `ticks` holds the position and the label of each tick."""

    curves: list[Curve]
    incidents: TimelineRow
    rows: list[TimelineRow]
    ticks: list[tuple[float, str]]
    clock: str


class IncidentRow(NamedTuple):
    """A row of the table of incidents."""

    kind: str
    when: str
    what: str
    why: str
    evidence: str


def picture_of(diagnosis: Diagnosis, curves: list[Curve]) -> Picture:
    """Return the course of a replicate: some curves, its incidents, its faults and its attacks."""
    data = diagnosis.recorded.data
    end_ns = data.scenario.duration_ns
    lanes = _fit_lanes(_by_kind(disturbances(data)))
    return Picture(
        curves=curves,
        incidents=_incident_bars(diagnosis),
        rows=[_timeline_row(lane, end_ns) for lane in lanes],
        ticks=_ticks(end_ns),
        clock="Real time" if data.run.is_collected else "Simulated time",
    )


def incident_rows(diagnosis: Diagnosis) -> list[IncidentRow]:
    """Return when each explained incident happened, what it was and why, in the order of time.

    Unserved users and failed expectations follow.
    """
    rows = []
    for each, sentences in narrate_incidents(diagnosis.incidents, diagnosis.shortfalls):
        # Without tested causes, how it happened says more than a list of suspects.
        how = () if each.causes or not each.suspects else each.how
        why = " ".join(how).removesuffix(".") or capitalise(each.reason)
        evidence = " ".join(text for text in sentences if text not in how)
        kind = "stall" if each.kind == "pause" else each.kind
        what = each.what
        if each.kind == "fork":
            what += f"; {offenders_text(each.offenders, diagnosis.recorded.names)}"
        rows.append(IncidentRow(kind, each.when, what, why, evidence))
    return rows


def unlisted_pauses(diagnosis: Diagnosis) -> int:
    """Return the number of pauses that the picture shows and the table leaves out."""
    return len(diagnosis.pauses(0, diagnosis.recorded.end_ns)[MOST_PAUSES:])


def block_curves(data: RunData) -> list[Curve]:
    """Return the number of blocks committed so far, which is flat while the chain stands still."""
    committed = data.table("blocks").filter(status="committed").select("committed_ns").collect()
    commits_ns = committed.to_series().sort().to_numpy()
    times_ns = np.linspace(0, data.scenario.duration_ns, _SAMPLES)
    counts = commits_ns.searchsorted(times_ns, side="right")
    points = _points(times_ns, counts.astype(float))
    return [Curve("Blocks committed", f"{counts[-1]:,} in total", "block", points)]


def request_curves(data: RunData) -> list[Curve]:
    """Return the rates at which honest users' messages and transactions were served."""
    rows = series.throughput(data)
    if rows.is_empty():
        return []
    whose = series.whose_requests(data)
    # Each rate holds from one edge to the next.
    times = np.repeat(data.edges, 2)[1:-1]
    curves = []
    for part in rows.partition_by("kind"):
        kind = part["kind"][0]
        rates = part["per_s"].to_numpy()
        if "offered_per_s" in part.columns and not (rates.any() or part["offered_per_s"].sum()):
            # Only attackers sent these. A flat line would look like an outage.
            continue
        scale = f"peak {number_text(rates.max(), 3)}/s{whose}"
        curves.append(Curve(_SERVED[kind], scale, kind, _points(times, np.repeat(rates, 2))))
    return curves


def _points(times: F64, values: F64) -> str:
    """Scale a curve so that 0 is at the bottom of its square and its largest value at the top."""
    across = 100 * times / times[-1]
    down = 100 - 100 * values / (values.max() or 1)
    return " ".join(f"{x:.2f},{y:.1f}" for x, y in zip(across, down, strict=True))


def _incident_bars(diagnosis: Diagnosis) -> TimelineRow:
    """Return all stalls, the final halt, and the fork."""
    end_ns = diagnosis.recorded.end_ns
    periods = [("stall", *pause) for pause in diagnosis.pauses(0, end_ns)]
    grave = [each for each in diagnosis.incidents if each.kind != "pause"]
    periods += [(each.kind, each.from_ns, each.to_ns) for each in reversed(grave)]
    bars = [_timeline_bar(kind, kind, at, to, end_ns) for kind, at, to in periods]
    names = dict.fromkeys(kind for kind, _, _ in reversed(periods))
    return TimelineRow(f"Incidents: {', '.join(names)}", bars)


def _by_kind(lanes: Iterable[EventLane]) -> list[EventLane]:
    """Merge the lanes of each kind. Faults come before attacks, each in the order of time."""
    kinds: dict[tuple[str, str], list[EventLane]] = {}
    for lane in lanes:
        kind = lane.name.rpartition(" ")[0]
        kinds.setdefault((lane.nature, kind), []).append(lane)
    found = [
        _merge_lanes(same, kind if len(same) == 1 else f"{kind} ({len(same)} times)")
        for (_, kind), same in kinds.items()
    ]
    return sorted(found, key=lambda lane: (lane.nature == "attack", lane.first_ns))


def _fit_lanes(lanes: Sequence[EventLane]) -> list[EventLane]:
    """Return at most `MOST_ROWS` lanes, by merging the last kinds of faults and of attacks."""
    faults = [lane for lane in lanes if lane.nature == "fault"]
    attacks = [lane for lane in lanes if lane.nature == "attack"]
    fault_rows = max(MOST_ROWS // 2, MOST_ROWS - len(attacks))
    faults = _merge_excess_lanes(faults, fault_rows)
    return [*faults, *_merge_excess_lanes(attacks, MOST_ROWS - len(faults))]


def _merge_excess_lanes(lanes: list[EventLane], rows: int) -> list[EventLane]:
    """Return at most `rows` lanes, merging those that do not fit into the last."""
    if len(lanes) <= rows:
        return lanes
    rest = lanes[rows - 1 :]
    return [*lanes[: rows - 1], _merge_lanes(rest, f"{len(rest)} other kinds")]


def _merge_lanes(lanes: Sequence[EventLane], name: str) -> EventLane:
    spans = merge_spans(span for lane in lanes for span in lane.spans)
    return replace(lanes[0], title=name, spans=tuple(spans))


def _timeline_row(lane: EventLane, end_ns: int) -> TimelineRow:
    """Convert a lane to a row of bars, merging spans that are too close to tell apart."""
    # Periods that are closer than a pixel or two become one, which bounds the size of the page.
    gap_ns = end_ns // _SAMPLES
    padded = merge_spans((at, to + gap_ns) for at, to in lane.spans)
    bars = [_timeline_bar(lane.label, lane.nature, at, to - gap_ns, end_ns) for at, to in padded]
    return TimelineRow(f"{capitalise(lane.nature)}: {lane.label}", bars)


def _timeline_bar(name: str, kind: str, from_ns: int, to_ns: int, end_ns: int) -> Bar:
    """Return a labelled bar for a time span, positioned in percent of the run's duration."""
    from_ns = min(from_ns, end_ns)
    to_ns = min(to_ns, end_ns)
    when = f"at {instant_text(from_ns)}"
    if to_ns > from_ns:
        when = f"from {instant_text(from_ns)} to {instant_text(to_ns)}"
    left = round(100 * from_ns / end_ns, 2)
    width = round(100 * (to_ns - from_ns) / end_ns, 2)
    return Bar(left, width, f"{name} {when}", kind)


def _ticks(end_ns: int) -> list[tuple[float, str]]:
    """Return round times from 0 to the end, each with its position."""
    fitting = (each for each in _TICK_STEPS if end_ns <= _MOST_INTERVALS * each[1] * each[2])
    unit, unit_ns, step = next(fitting, _TICK_STEPS[-1])
    times_ns = range(0, end_ns + 1, round(step * unit_ns))
    return [(round(100 * at / end_ns, 2), f"{thousands(at / unit_ns)} {unit}") for at in times_ns]
