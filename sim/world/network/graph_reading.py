"""Convert the tables of a graph file into nodes and directed links."""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import NamedTuple

from sim.readers.graph.files import GraphTables, read_tables
from sim.readers.table.files import CellTable
from sim.settings.quantities import plural
from sim.world.network.graph_content import Attributes, GraphContent, Links
from sim.world.network.graph_distances import derive_delays
from sim.world.network.graph_marks import directions, leave_out_inactive
from sim.world.network.graph_names import named_nodes
from sim.world.network.graph_settings import GraphFile, Underlay
from sim.world.network.graph_values import GraphValues, Values, roles_of


class _Edge(NamedTuple):
    row: int
    source: str
    target: str
    is_directed: bool | None
    """None if the edge leads back as well, unless another edge does."""
    own: Attributes


def parse_graph(source: GraphFile) -> GraphContent:
    """Return the nodes and the links in a file. Raises TableErrors."""
    tables = read_tables(source, *roles_of(source), source.snapshot)
    leave_out_inactive(tables)
    remarks = list(tables.properties.remarks)
    ids, names, order, ends = named_nodes(tables, source, remarks)
    are_one_way = directions(tables, source)
    values = GraphValues(tables, source)
    derived = derive_delays(tables, source, values.of_edges["delay_ns"], ends, names)
    edges = []
    for row, pair in enumerate(ends):
        if pair and derived.dropped.isdisjoint(pair):
            own = _attributes(values.of_edges, row)
            if row in derived.delays_ns:
                own |= {"delay_ns": derived.delays_ns[row], "is_derived": True}
            edges.append(_Edge(row, names[pair[0]], names[pair[1]], are_one_way[row], own))
    remarks += derived.remarks
    links = _links(tables, edges, remarks)
    tables.check()
    if not links:
        tables.edges.fail("no edge is left between nodes with coordinates")
    kept = [row for row in order if row not in derived.dropped]
    is_direct = isinstance(source, Underlay) and _has_direct_paths(tables, source)
    if is_direct:
        remarks.append("messages use the direct edge between two nodes, even if a detour is faster")
    return GraphContent(
        {names[row]: _attributes(values.of_nodes, row) for row in kept},
        {ids[row]: names[row] for row in kept},
        links,
        is_direct,
        (*remarks, *_summarise("nodes", tables.nodes), *_summarise("edges", tables.edges)),
        tables.nodes is None and tables.edges.is_whole(),
    )


def _has_direct_paths(tables: GraphTables, source: Underlay) -> bool:
    return source.paths == "direct" if source.paths else tables.properties.has_direct_paths


def _summarise(what: str, table: CellTable | None) -> list[str]:
    """Return one line on the rows and columns read from a table, or none without a table."""
    if table is None:
        return []
    rows, columns = table.account(*table.unused())
    return [f"{what} of {rows}; {columns.removeprefix(f'columns of {table.source.short_name}: ')}"]


def _attributes(values: Mapping[str, Values], row: int) -> Attributes:
    return {name: value for name, each in values.items() if (value := each[row]) is not None}


def _links(tables: GraphTables, edges: list[_Edge], remarks: list[str]) -> Links:
    """Return the link in each direction. Of parallel edges, the fastest counts."""
    links: Links = {}
    parallel = 0
    for row, source, target, is_directed, own in edges:
        pair = source, target
        parallel += pair in links
        if (
            is_directed is None
            and tables.properties.is_directed is None
            and links.get(pair, own) != own
        ):
            tables.edges.complain(
                row,
                tables.ends[0],
                f"an earlier edge from `{source}` to `{target}` differs; if they are parallel "
                "links, add `directed: false` or `directed: true` to use the fastest",
            )
        for each in (pair, (target, source)) if is_directed is False else (pair,):
            links[each] = min(links[each], own, key=_edge_cost) if each in links else own
    open_pairs = [(edge.source, edge.target) for edge in edges if edge.is_directed is None]
    mirrored = {(b, a): links[a, b] for a, b in open_pairs if (b, a) not in links}
    unequal = {(a, b) for a, b in open_pairs if links.get((b, a), links[a, b]) != links[a, b]}
    links |= mirrored
    if parallel:
        remarks.append(f"only the fastest of parallel edges is used ({parallel:,} ignored)")
    if unequal:
        text = f"{plural(len(unequal), 'edge')} differ from their reverse, so each applies in one"
        remarks.append(f"{text} direction; `directed: false` makes them parallel links")
    if mirrored and (tables.properties.is_directed or len(mirrored) < len(set(open_pairs))):
        text = f"a reverse edge is added for {plural(len(mirrored), 'edge')}"
        remarks.append(f"{text}; `directed: true` prevents that")
    if one_way := sum((b, a) not in links for a, b in links):
        text = f"the reverse edge is missing for {plural(one_way, 'edge')}"
        remarks.append(f"{text}; `directed: false` adds it")
    return links


def _edge_cost(own: Attributes) -> tuple[float, ...]:
    """Return a key that sorts parallel edges by delay, then by bandwidth, then by loss."""
    return own.get("delay_ns", inf), -own.get("bits_per_s", inf), own.get("loss_ppb", -1)
