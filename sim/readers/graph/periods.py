"""Reduce a dynamic graph, whose parts exist only at some times, to the graph at one time.

The attributes that give the times are those of GEXF 1.1 to 1.3.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime
from math import inf, nextafter
from xml.etree.ElementTree import Element

from sim.readers.table.grid import refuse

TIME_KEYS = {"start", "startopen", "end", "endopen", "timestamp", "timestamps", "intervals"}
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-")


def keep_snapshot(root: Element, snapshot: str | None) -> list[str]:
    """Remove the elements that do not exist at a time, and return a remark if the graph is dynamic.

    Raises TextError if such a graph has no `snapshot`, or one of the wrong kind.
    """
    if all(TIME_KEYS.isdisjoint(each.attrib) for each in root.iter()):
        return []
    parts = [each for each in root.iter() if each.tag in ("node", "edge", "attvalue")]
    periods = {each: found for each in parts if (found := _periods(each))}
    if not periods:
        return []
    if snapshot is None:
        refuse("the graph changes over time; choose a time with `snapshot: TIME`")
    # The year `2024` must not pass for a number of seconds.
    is_dated = any(_DATE.search(it.get(key, "")) for it in root.iter() for key in TIME_KEYS)
    if is_dated != bool(_DATE.match(snapshot)):
        kind = "dates, such as '2024-11-21'" if is_dated else "numeric times"
        refuse(f"this graph uses {kind}; write `snapshot` in the same way")
    time = _time(snapshot)
    absent = {each for each, of in periods.items() if not any(a <= time <= b for a, b in of)}
    gone = {each.get("id") for each in absent if each.tag == "node"}
    edges = list(root.iter("edge"))
    absent.update(edge for edge in edges if gone & {edge.get("source"), edge.get("target")})
    for parent in list(root.iter()):
        parent[:] = [each for each in parent if each not in absent]
        if parent.tag == "attvalues":
            # Where two periods meet, the later value counts.
            parent[:] = sorted(parent, key=lambda value: periods.get(value, []))
    if not (kept := sum(edge not in absent for edge in edges)):
        refuse(f"the graph has no edges at time {snapshot}; change `snapshot`")
    return [f"using the graph at time {snapshot}, when it has {kept:,} of its {len(edges):,} edges"]


def _periods(element: Element) -> list[tuple[float, float]]:
    """Return the first and last time of each period in which an element exists, if it has any."""
    periods: list[tuple[float, float]] = []
    for each in (element, *element.iterfind("spells/*"), *element.iterfind("slices/*")):
        stamps = f"{each.get('timestamp', '')},{each.get('timestamps', '')}"
        periods += [(_time(it), _time(it)) for it in re.findall(r"[^<>\[\],;]+", stamps)]
        intervals = re.findall(r"[\[(]([^,\[(]+),([^\])]+)", each.get("intervals", ""))
        periods += [(_time(start), _time(end)) for start, end in intervals]
        if (bounds := (_bound(each, "start", -inf), _bound(each, "end", inf))) != (-inf, inf):
            periods.append(bounds)
    return periods


def _bound(element: Element, key: str, unbounded: float) -> float:
    """Return the first or last time that the attribute `start` or `end` includes."""
    if excluded := element.get(f"{key}open"):
        return nextafter(_time(excluded), -unbounded)
    return _time(element.attrib[key]) if element.get(key) else unbounded


def _time(text: str) -> float:
    """Return a number as it is, and a date as seconds since 1970."""
    try:
        if not _DATE.search(text):
            return float(text)
        moment = datetime.fromisoformat(text.strip())
    except ValueError:
        refuse(f"the time `{text:.60}` is neither a number nor a date such as 2024-11-21")
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
