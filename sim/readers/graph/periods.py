"""Reduce a dynamic graph, whose parts exist only at some times, to the graph at one time.

The attributes that give the times are those of GEXF 1.1 to 1.3.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from math import inf, nextafter
from typing import NamedTuple

from sim.readers.graph.records import GraphRecords, Record, text_at
from sim.readers.table.grid import CHANGING, refuse

TIME_KEYS = frozenset(
    ("start", "startopen", "end", "endopen", "timestamp", "timestamps", "intervals")
)
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-")


class Period(NamedTuple):
    """The first and the last time at which something holds."""

    first: float
    last: float
    is_dated: bool
    """Whether the times were written as dates, and so are seconds since 1970."""


@dataclass(slots=True)
class ElementHistory:
    """When a node or an edge exists, and the values that its attributes have at some times."""

    record: Record
    place: tuple[int, int]
    periods: list[Period] = field(default_factory=list)
    """Without any, it always exists."""
    values: dict[str, list[tuple[Period, str]]] = field(default_factory=dict)


def periods_of(given: Mapping[str, str], place: tuple[int, int]) -> list[Period]:
    """Return the periods that the attributes of an element state. Raises TextError."""
    if TIME_KEYS.isdisjoint(given):
        return []
    is_dated = any(_DATE.search(given.get(key, "")) for key in TIME_KEYS)
    stamps = f"{given.get('timestamp', '')},{given.get('timestamps', '')}"
    times = [_time(text, place) for text in re.findall(r"[^<>\[\],;]+", stamps)]
    periods = [Period(time, time, is_dated) for time in times]
    for start, end in re.findall(r"[\[(]([^,\[(]+),([^\])]+)", given.get("intervals", "")):
        periods.append(Period(_time(start, place), _time(end, place), is_dated))
    first = _bound(given, "start", -inf, place)
    last = _bound(given, "end", inf, place)
    if (first, last) != (-inf, inf):
        periods.append(Period(first, last, is_dated))
    return periods


def _bound(given: Mapping[str, str], key: str, unbounded: float, place: tuple[int, int]) -> float:
    if excluded := given.get(f"{key}open"):
        return nextafter(_time(excluded, place), -unbounded)
    return _time(given[key], place) if given.get(key) else unbounded


def _time(text: str, place: tuple[int, int]) -> float:
    """Return a number as it is, and a date as seconds since 1970."""
    try:
        return float(text)
    except ValueError:
        pass
    try:
        moment = datetime.fromisoformat(text.strip())
    except ValueError:
        refuse(f"the time `{text:.60}` is neither a number nor a date such as 2024-11-21", *place)
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def settle_time(
    graph: GraphRecords,
    nodes: list[ElementHistory],
    edges: list[ElementHistory],
    snapshot: str | None,
) -> None:
    """Keep what exists at the time `snapshot`. Without one, no node or edge may come or go."""
    histories = [*nodes, *edges]
    graph.is_dynamic = any(each.periods or each.values for each in histories)
    if not graph.is_dynamic:
        return
    if snapshot is None:
        _check_one_lifetime(nodes, edges)
        for history in histories:
            _take_constant_values(history)
        return
    time = _snapshot_time(snapshot, histories)
    for history in histories:
        _take_values_at(history, time)
    absent = {each.record.get("id") for each in nodes if not _exists(each, time)}
    graph.nodes = [node for node in graph.nodes if node.get("id") not in absent]
    graph.edges = [
        each.record
        for each in edges
        if _exists(each, time) and absent.isdisjoint(map(each.record.get, ("source", "target")))
    ]
    if not graph.edges:
        refuse(f"the graph has no edges at time {snapshot}; change `snapshot`")
    kept = f"{len(graph.edges):,} of its {len(edges):,} edges"
    graph.remarks.append(f"using the graph at time {snapshot}, when it has {kept}")


def _snapshot_time(snapshot: str, histories: list[ElementHistory]) -> float:
    """Return the time of a snapshot. The year `2024` must not pass for a number of seconds."""
    periods = [period for each in histories for period in each.periods]
    periods += [it for each in histories for timed in each.values.values() for it, _ in timed]
    if any(period.is_dated for period in periods):
        if not _DATE.match(snapshot):
            refuse("this graph uses dates; set `snapshot` to a date such as '2024-11-21'")
    elif not re.fullmatch(r"[-+]?[0-9][-+0-9.eE]*", snapshot) or _DATE.match(snapshot):
        refuse("this graph uses numeric times; set `snapshot` to a number")
    return _time(snapshot, (0, 0))


def _check_one_lifetime(nodes: list[ElementHistory], edges: list[ElementHistory]) -> None:
    limited = [each for each in (*edges, *nodes) if each.periods]
    lifetimes = {frozenset(each.periods) for each in (*limited, *edges)}
    if len(lifetimes) > 1:
        refuse(
            "the graph's nodes and edges change over time; choose a time with `snapshot: TIME`",
            *limited[0].place,
        )


def _take_constant_values(history: ElementHistory) -> None:
    """Mark the values that change, which are an error only if their attribute is used."""
    for name, timed in history.values.items():
        values = {value for _, value in timed}
        # Outside these periods, an attribute has its default or the value without a time.
        values.add(history.record.get(name, timed[0][1]))
        history.record[name] = timed[0][1] if len(values) == 1 else text_at(CHANGING, history.place)


def _take_values_at(history: ElementHistory, time: float) -> None:
    """Set the values that hold at a time. Where two periods meet, the later one counts."""
    for name, timed in history.values.items():
        for period, value in sorted(timed):
            if period.first <= time <= period.last:
                history.record[name] = value


def _exists(history: ElementHistory, time: float) -> bool:
    return not history.periods or any(it.first <= time <= it.last for it in history.periods)
