"""Turn a graph file into a table of nodes and a table of edges, which the table reader reads.

The content decides the format.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace

from sim.inputs.errors import TableErrors
from sim.inputs.source import TableFile
from sim.readers.graph.documents import HAS_NODES, parse_document
from sim.readers.graph.edge_lines import EdgeLines, split_lines
from sim.readers.graph.edge_lists import END_ROLES, edge_grid
from sim.readers.graph.gml import GML_START, has_direct_paths, parse_gml
from sim.readers.graph.markup import parse_markup
from sim.readers.graph.records import MAX_GRAPH_BYTES, GraphRecords, check_limits, grid_of_records
from sim.readers.graph.sndlib import SNDLIB_START, parse_sndlib
from sim.readers.table.errors import text_errors
from sim.readers.table.files import CellTable, Roles, content_of
from sim.readers.table.formats import decompressed, grid_of, text_of
from sim.readers.table.grid import Grid, refuse
from sim.readers.table.headers import name_counter
from sim.readers.table.rows import is_summary
from sim.settings.errors import ScenarioError
from sim.settings.spellings import folded

_NOT_READ = {
    r"(?im)^ *(?:strict +)?(?:di)?graph\b[^\n{\[,;]{0,80}\s?\{(?! *['}])": "Graphviz DOT",
    r"(?im)^\*(?:vertices|network)\b": "Pajek",
    r"^%%MatrixMarket": "Matrix Market",
    r"(?m)^p (?:edge|sp|max|col|tw) \d+ \d+": "DIMACS",
    r"^Topology: \(": "BRITE",
    r"^nodedef>": "GDF",
    r"^LEDA\.GRAPH": "LEDA",
    r"(?m)^-?\d+ @\S+\s.{0,40}\s->\s": "Rocketfuel `.cch`",
    r"(?m)^NODES \d+\nlabel ": "REPETITA",
}
"""How the formats begin that would otherwise pass for an edge list."""
_TABLE_START = re.compile(r'\s*(?:\[\s*[\[{]|\{\s*")')
_BINARY_TABLES = (b"PK\x03\x04", b"PAR1", b"\xd0\xcf\x11\xe0")


@dataclass(frozen=True, slots=True)
class GraphTables:
    """The tables of a graph. An edge list has no table of nodes."""

    nodes: CellTable | None
    edges: CellTable
    ends: tuple[str, str]
    """The columns of `edges` that hold the ids of the source and the target."""
    properties: GraphRecords
    """What the file says about the graph as a whole."""

    def check(self) -> None:
        """Raise TableErrors with the errors of both tables, if there are any."""
        errors: list[ScenarioError] = []
        for table in (self.nodes, self.edges):
            try:
                if table is not None:
                    table.check()
            except TableErrors as found:
                errors += found.errors
        if errors:
            raise TableErrors(errors)


def read_tables(
    source: TableFile, node_roles: Roles, edge_roles: Roles, snapshot: str | None
) -> GraphTables:
    """Return the tables of a graph file, at the time `snapshot` if given. Raises TableErrors."""
    edge_roles = {**END_ROLES, **edge_roles}
    content = content_of(source, [*edge_roles, *node_roles])
    with text_errors(source):
        found = _parse_graph(decompressed(content, MAX_GRAPH_BYTES), source, edge_roles, snapshot)
        if snapshot is not None and (isinstance(found, EdgeLines) or not found.is_dynamic):
            refuse("`snapshot` applies only to dynamic GEXF graphs; remove it")
        if isinstance(found, EdgeLines):
            return _of_edge_list(found, source, node_roles, edge_roles)
        return _of_records(found, source, node_roles, edge_roles)


def _parse_graph(
    content: bytes, source: TableFile, roles: Roles, snapshot: str | None
) -> GraphRecords | EdgeLines:
    """Return the nodes and edges of a graph format, or the lines of an edge list."""
    known = name_counter(source, roles)
    text = None if content.startswith(_BINARY_TABLES) else _text(content, source)
    if text is None or (_TABLE_START.match(text) and not HAS_NODES.search(text)):
        table = content if text is None else text.encode()
        return EdgeLines("", grid_of(table, "", known=known, sheet=source.sheet), [], {})
    if source.sheet is not None:
        refuse("this file has no sheets; remove `sheet`")
    if re.match(r"\s*<", text) and re.search(r"<[?!/]|/>|<graph", text):
        return parse_markup(text, snapshot)
    for begin, kind in _NOT_READ.items():
        if re.search(begin, text[:2000]):
            refuse(f"the {kind} format is not supported; save the graph as GraphML or an edge list")
    if "[" in text and (opening := GML_START.search(text)):
        return parse_gml(text, opening)
    if "LINKS" in text and SNDLIB_START.search(text):
        return parse_sndlib(text)
    if "nodes" in text and HAS_NODES.search(re.sub(r"(?m)^[#%].*", "", text)):
        return parse_document(text)
    if "graph:" in text and re.search(r"(?m)^network:", text):
        advice = ", and add `paths: direct`" if has_direct_paths(text) else ""
        refuse(f"this Shadow configuration has no inline graph; use the graph's own file{advice}")
    return split_lines(text, known)


def _text(content: bytes, source: TableFile) -> str:
    """Return the text of a graph, which XML may declare to be in a Western code page."""
    is_latin = re.match(rb"(?i)<\?xml[^>]*encoding=.(?:iso-8859-1|windows-1252)\W", content)
    return text_of(content, source.encoding or ("Windows-1252" if is_latin else None))


def _of_records(
    records: GraphRecords, source: TableFile, node_roles: Roles, edge_roles: Roles
) -> GraphTables:
    if not records.edges or not records.nodes:
        refuse(f"there are no {'nodes' if records.edges else 'edges'}")
    check_limits(len(records.nodes), len(records.edges))
    if source.totals is not None:
        refuse("only an edge list can have totals; remove `totals`")
    node_grid = grid_of_records(records.nodes, ("id",), records.text)
    edge_cells = grid_of_records(records.edges, ("source", "target"), records.text)
    units = source.units or {}
    node_units = {key: it for key, it in units.items() if _has(node_grid, node_roles, key)}
    edge_units = {
        key: it
        for key, it in units.items()
        if key not in node_units or _has(edge_cells, edge_roles, key)
    }
    of_nodes = replace(_keys_for(source, node_roles, {}), units=node_units, where=None)
    of_edges = _keys_for(source, edge_roles, {"from": "source", "to": "target"})
    nodes = CellTable(of_nodes, node_roles, node_grid)
    edges = CellTable(replace(of_edges, units=edge_units), edge_roles, edge_cells)
    return GraphTables(nodes, edges, (edges.need("from"), edges.need("to")), records)


def _has(grid: Grid, roles: Roles, word: str) -> bool:
    """Return whether a key of `units` is a role of a table, a header, or the unit of a cell."""
    is_name = folded(word) in map(folded, (*roles, *grid.rows[0]))
    unit = re.compile(rf"[0-9] ?{re.escape(word)}\b", re.IGNORECASE)
    return is_name or any(unit.search(cell) for row in grid.rows for cell in row)


def _keys_for(source: TableFile, roles: Roles, usual: Mapping[str, str]) -> TableFile:
    """Return the keys for one table, with the `usual` columns of the roles that they leave open."""
    stated = {role: it for role, it in (source.columns or {}).items() if role in (*roles, "unit")}
    taken = set(map(folded, stated.values()))
    columns = {role: it for role, it in usual.items() if folded(it) not in taken} | stated
    keys = {item.name: getattr(source, item.name) for item in fields(TableFile)}
    return replace(TableFile(**keys), columns=columns)


def _of_edge_list(
    lines: EdgeLines, source: TableFile, node_roles: Roles, edge_roles: Roles
) -> GraphTables:
    for role in source.columns or ():
        if role in node_roles:
            refuse(f"`columns` refers to `{role}`, but an edge list has no node attributes")
    grid, usual = edge_grid(lines, source, edge_roles)
    edges = CellTable(_keys_for(source, edge_roles, usual), edge_roles, grid)
    ends = edges.need("from"), edges.need("to")
    if source.totals != "keep":
        _leave_out_totals(edges, ends)
    return GraphTables(None, edges, ends, GraphRecords())


def _leave_out_totals(edges: CellTable, ends: tuple[str, str]) -> None:
    """Leave out rows such as `Total`. With two ends, such a row is an edge by default."""
    totals = []
    for row, pair in enumerate(zip(*map(edges.texts, ends), strict=True)):
        may_be_total = not all(pair) or edges.source.totals == "drop"
        if may_be_total and any(is_summary(name or "") for name in pair):
            totals.append(row)
    edges.leave_out(totals, "of totals")
