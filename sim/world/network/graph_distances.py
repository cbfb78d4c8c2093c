"""Derive the latencies of a graph's edges from their lengths or their endpoints' coordinates."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from math import atan2, cos, degrees, fsum, hypot, radians, sin
from typing import NamedTuple, TypeAlias

import numpy as np

from sim.inputs.errors import some
from sim.inputs.units import Notation
from sim.readers.graph.files import GraphTables
from sim.readers.table.files import CellTable, choose
from sim.readers.table.rows import flow_text
from sim.settings.quantities import plural
from sim.world.network.graph_names import Ends
from sim.world.network.graph_settings import GraphFile, Underlay
from sim.world.network.graph_values import LONGEST_DELAY_NS, Values
from sim.world.network.latency_reading import coordinates
from sim.world.network.regions import FIBRE_KM_PER_MS, great_circle_km

Point: TypeAlias = tuple[int, int]
"""A latitude and a longitude in microdegrees."""

_KM_PER_UNIT = {
    **dict.fromkeys(("km", "kilometres", "kilometers"), 1.0),
    **dict.fromkeys(("m", "metres", "meters"), 0.001),
    **dict.fromkeys(("mi", "mile", "miles"), 1.609344),
}


class DerivedDelays(NamedTuple):
    """The delays of the edges that had none, by their rows, and the nodes that are left out."""

    delays_ns: dict[int, int]
    dropped: frozenset[int] = frozenset()
    remarks: tuple[str, ...] = ()


def derive_delays(
    tables: GraphTables, source: GraphFile, delays_ns: Values, ends: Ends, names: Sequence[str]
) -> DerivedDelays:
    """Derive missing edge delays from lengths or coordinates, and record errors for the rest."""
    edges = tables.edges
    missing = [row for row, each in enumerate(delays_ns) if each is None and ends[row]]
    way: str | None = source.derive
    if way is None and isinstance(source, Underlay) and missing:
        # A latency that could not be read is not missing as well.
        tables.check()
        possible = _possible_derivations(tables)
        if possible and len(missing) == len(edges):
            way = possible[0]
        else:
            _complain_of_missing(tables, missing, possible)
            return DerivedDelays({})
    if source.unlocated and way != "coordinates":
        edges.complain_of_file("`unlocated` has no effect without `derive: coordinates`")
    if source.detour_micro and way is None:
        edges.complain_of_file("`detour` has no effect, because no latency is derived")
    if way is None:
        return DerivedDelays({})
    found = DerivedDelays({})
    if way == "length":
        km = _lengths_km(edges, missing)
    else:
        km, found = _distances_km(tables, source, missing, ends, names)
    detour = (source.detour_micro or 10**6) / 10**6
    derived = {row: round(each * detour / FIBRE_KM_PER_MS * 1e6) for row, each in km.items()}
    if max(derived.values(), default=0) > LONGEST_DELAY_NS:
        edges.complain_of_file("an edge's derived latency exceeds 5 min")
    basis = "their lengths" if way == "length" else "the distances between their ends"
    text = f"the latencies of {plural(len(derived), 'edge')} are derived from {basis}, at "
    text += f"{FIBRE_KM_PER_MS:.0f} km/ms"
    text += f" with a detour factor of {detour:g}" if detour > 1 else ", which is a lower bound"
    return DerivedDelays(derived, found.dropped, (text, *found.remarks))


def _possible_derivations(tables: GraphTables) -> list[str]:
    """Return the values of `derive` for which the file has attributes, best first."""
    nodes = tables.nodes
    has_points = nodes is not None and nodes.find_all("latitude") and nodes.find_all("longitude")
    ways = ["coordinates"] if has_points else []
    for column in tables.edges.find_all("length")[:1]:
        has_unit = _km_per_unit(tables.edges.heading(column)) or tables.edges.stated_unit("length")
        has_unit = has_unit or any(it and it[-1].isalpha() for it in tables.edges.texts(column))
        ways.insert(0 if has_unit else len(ways), "length")
    return ways


def _complain_of_missing(tables: GraphTables, missing: list[int], possible: list[str]) -> None:
    """Record errors for the edges (rows `missing`) with no latency, suggesting a derivation."""
    edges = tables.edges
    if len(missing) == len(edges):
        others = ", ".join(edges.others()[:12]) or "none"
        edges.complain_of_file(
            "the edges of the underlying network have no `latency` or `length`, and its nodes have "
            f"no `latitude` and `longitude`; if the latency has another name, {choose('delay')}; "
            f"other attributes of edges: {others}"
        )
        return
    advice = f"; add one, or `derive: {possible[0]}`" if possible else ""
    for row in missing:
        edges.complain(row, tables.ends[0], f"this edge of the network has no `latency`{advice}")


def _km_per_unit(unit: Notation) -> float | None:
    """Return the kilometres in one length unit, or None if it is not a length unit."""
    return next(
        (_KM_PER_UNIT[it] for it in (*unit.nouns, unit.unclear) if it in _KM_PER_UNIT), None
    )


def _lengths_km(edges: CellTable, rows: list[int]) -> dict[int, float]:
    """Parse the lengths of some edges, by row, and record errors for invalid ones."""
    column = edges.need("length")
    usual = _km_per_unit(edges.heading(column))
    cells = edges.written(column, _km_per_unit)
    km = {}
    is_bad = np.zeros(len(edges), np.bool_)
    for row in rows:
        if (cell := cells[row]) is None:
            is_bad[row] = True
            continue
        number, unit = cell
        is_own = unit.nouns or unit.has_unit or unit.unclear
        scale = _km_per_unit(unit) if is_own else usual
        if scale is None and not is_own:
            advice = f"add `units: {{{flow_text(column)}: km}}`, or `m` or `miles`"
            edges.fail(f"`{column}` has no length unit; {advice}")
        is_bad[row] = scale is None or not 0 <= number < 10**15
        km[row] = 0 if is_bad[row] else float(number) * (scale or 0)
    edges.complain_all(column, is_bad, "is not a length")
    if km:
        ends = dict.fromkeys(f"{end(km.values()):,.5g} km" for end in (min, max))
        edges.describe(column, " to ".join(ends))
    return km


def _distances_km(
    tables: GraphTables, source: GraphFile, rows: list[int], ends: Ends, names: Sequence[str]
) -> tuple[dict[int, float], DerivedDelays]:
    """Return the great-circle lengths of edges, and how nodes without coordinates were handled."""
    nodes = tables.nodes
    if nodes is None:
        tables.edges.fail("an edge list has no node coordinates; remove `derive`")
    points = coordinates(nodes, "; layout positions cannot be used for latencies")
    nodes.check()
    pairs = {row: pair for row in rows if (pair := ends[row])}
    needed = sorted({node for pair in pairs.values() for node in pair})
    unlocated = [node for node in needed if points[node] is None]
    listed = f"{plural(len(unlocated), 'node')} ({some([names[node] for node in unlocated])})"
    if unlocated and source.unlocated is None:
        nodes.fail(
            f"latencies are derived from coordinates, which are missing for {listed}; add "
            "`unlocated: neighbours` to place each midway between its neighbours, or `unlocated: "
            "drop` to leave them out"
        )
    remarks = []
    if unlocated and source.unlocated == "neighbours":
        _put_among_neighbours(points, list(filter(None, ends)))
        remarks.append(f"placed midway between their neighbours: {listed}")
    dropped = [node for node in unlocated if points[node] is None]
    if dropped:
        listed = f"{plural(len(dropped), 'node')} ({some([names[node] for node in dropped])})"
        remarks.append(f"left out for lack of coordinates: {listed}")
    km = {
        row: float(great_circle_km(*a, *b))
        for row, (first, second) in pairs.items()
        if (a := points[first]) and (b := points[second])
    }
    return km, DerivedDelays({}, frozenset(dropped), tuple(remarks))


def _put_among_neighbours(points: list[Point | None], pairs: list[tuple[int, int]]) -> None:
    """Locate the nodes that are one edge away from located ones, then those beyond, and so on."""
    neighbours = defaultdict[int, set[int]](set)
    for a, b in pairs:
        neighbours[a].add(b)
        neighbours[b].add(a)
    latest = [node for node, point in enumerate(points) if point]
    while latest:
        latest = sorted({it for node in latest for it in neighbours[node] if points[it] is None})
        around = [[points[it] for it in sorted(neighbours[node])] for node in latest]
        for node, known in zip(latest, around, strict=True):
            points[node] = _centroid(list(filter(None, known)))


def _centroid(points: list[Point]) -> Point:
    """Return the point on the globe above the mean of some points."""
    angles = [(radians(north / 1e6), radians(east / 1e6)) for north, east in points]
    x = fsum(cos(north) * cos(east) for north, east in angles)
    y = fsum(cos(north) * sin(east) for north, east in angles)
    z = fsum(sin(north) for north, _ in angles)
    return round(degrees(atan2(z, hypot(x, y))) * 1e6), round(degrees(atan2(y, x)) * 1e6)
