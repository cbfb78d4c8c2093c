"""Read the attributes that give the status (in service or not) and direction of a graph's edges."""

from __future__ import annotations

import re

from sim.readers.graph.files import GraphTables
from sim.readers.table.files import CellTable
from sim.readers.table.rows import flow_text
from sim.settings.spellings import NO, YES, folded
from sim.world.network.graph_settings import GraphFile, Underlay

_FLAGS = {
    **dict.fromkeys((*YES, "t", "1", "1.0"), True),
    **dict.fromkeys((*NO, "f", "0", "0.0"), False),
}
_IN = "active|enabled|up|online|connected|established|available|alive|live|operational|inservice"
_OUT = (
    "inactive|disabled|down|offline|disconnected|unavailable|dead|failed|broken|outofservice"
    "|removed|deleted|decommissioned|retired"
)
_STATUS = "(?:link|edge|node|oper|operational|admin)?(?:status|state)"
_ONE_WAY = ("oneway", "unidirectional", "simplex")
"""Unlike `directed`, these words cannot mean only that a peer has opened the connection."""
_DIRECTIONS = {
    **dict.fromkeys(("directed", "forward", *_ONE_WAY), True),
    **dict.fromkeys(("undirected", "mutual", "both", "bothways", "twoway", "bidirectional"), False),
}


def leave_out_inactive(tables: GraphTables) -> None:
    """Drop the edges that are out of service, ignoring columns that `where` already filters."""
    edges = tables.edges
    stated = (edges.source.columns or {}).get("status")
    if stated is None:
        columns = _status_columns(edges)
    else:
        columns = list(filter(None, [edges.find("status")]))
    for column in (each for each in columns if each not in edges.filtered):
        states = _states(edges, column)
        if len(set(edges.texts(column))) > 1 and None in states.values():
            unclear = [flow_text(cell) for cell, state in states.items() if state is None]
            out = [flow_text(cell) for cell, state in states.items() if state is False]
            values = ", ".join(f"not {each}" for each in (*unclear[:1], *out))
            edges.complain_of_file(
                f"it is not clear whether an edge with {unclear[0]} in `{column}` is in service; "
                f"choose edges, as in `where: {{{flow_text(column)}: [{values}]}}`, or keep all "
                "with `columns: {status: none}`"
            )
        edges.describe(column, "whether an edge is in service")
        edges.leave_out(_inactive_rows(edges, column), f"that `{column}` marks as out of service")
    if tables.nodes is not None and stated is None:
        _check_nodes_are_active(tables.nodes)
    _check_one_period(edges)


def _status_columns(table: CellTable) -> list[str]:
    """Return the columns that say what is in service. A `state` may also be Texas."""
    found = []
    for column in table.others():
        name = folded(column)
        if re.fullmatch(f"(?:is)?(?:{_IN}|{_OUT})", name):
            # `up` and `down` may also be bandwidths.
            cells = set(filter(None, table.texts(column)))
            is_status = not any(cell[0].isdigit() and cell not in _FLAGS for cell in cells)
        elif name == "state":
            is_status = any(state is not None for state in _states(table, column).values())
        else:
            is_status = re.fullmatch(_STATUS, name) is not None
        if is_status:
            found.append(column)
    return found


def _states(table: CellTable, column: str) -> dict[str, bool | None]:
    """Return whether each value of a column means `in service`, or None if that is not clear."""
    is_negated = re.fullmatch(f"(?:is)?(?:{_OUT})", folded(column)) is not None
    states: dict[str, bool | None] = {}
    for cell in dict.fromkeys(filter(None, table.texts(column))):
        if cell.lower() in _FLAGS:
            states[cell] = _FLAGS[cell.lower()] != is_negated
        elif re.fullmatch(f"{_IN}|ok|current", folded(cell)):
            states[cell] = True
        else:
            states[cell] = False if re.fullmatch(_OUT, folded(cell)) else None
    return states


def _inactive_rows(table: CellTable, column: str) -> list[int]:
    """Return the rows whose status in `column` means out of service."""
    table.check_known(column)
    states = _states(table, column)
    return [row for row, cell in enumerate(table.texts(column)) if cell and states[cell] is False]


def _check_nodes_are_active(nodes: CellTable) -> None:
    """Note an error for an inactive node, which may be gone or a validator that has crashed."""
    for column in _status_columns(nodes):
        for row in _inactive_rows(nodes, column):
            advice = "remove it, or add `columns: {status: none}` to use all nodes and edges"
            nodes.complain(row, column, f"this node is marked as out of service; {advice}")


def _check_one_period(edges: CellTable) -> None:
    """Note an error if a table of edges from Gephi gives them different periods."""
    for column in edges.others():
        if folded(column) in ("timeset", "interval") and column not in edges.filtered:
            periods = list(dict.fromkeys(edges.texts(column)))
            timed = [each for each in periods if each and each.startswith("<")]
            if timed and len(periods) > 1:
                edges.complain_of_file(
                    f"`{column}` shows that the graph changes over time; select one or more "
                    f"values, as in `where: {{{flow_text(column)}: {flow_text(timed[0])}}}`"
                )


def directions(tables: GraphTables, source: GraphFile) -> list[bool | None]:
    """Return whether each edge leads one way only, or None where that is left open."""
    edges = tables.edges
    if source.directed is not None:
        return [source.directed] * len(edges)
    found = [tables.properties.is_directed] * len(edges)
    is_binding = isinstance(source, Underlay) or tables.properties.has_one_way_peers
    marked: dict[int, bool] = {}
    for role, column in _direction_columns(edges):
        for row, text in enumerate(edges.texts(column)):
            if text is None:
                continue
            is_one_way = _is_one_way(text, role)
            advice = f"correct it, or add `columns: {{{role}: none}}`"
            if is_one_way is None:
                edges.complain(row, column, f"`{text:.60}` is neither `true` nor `false`; {advice}")
            elif marked.setdefault(row, is_one_way) != is_one_way:
                edges.complain(row, column, f"another column contradicts this direction; {advice}")
            found[row] = is_one_way
            is_binding |= role == "bidirectional" or folded(text) in _ONE_WAY
        is_binding |= folded(column) in _ONE_WAY
    # Among peers, an arrow usually says only who has opened the connection.
    return [None] * len(edges) if all(found) and not is_binding else found


def _direction_columns(edges: CellTable) -> list[tuple[str, str]]:
    """Return (role, column) for each column that gives the direction of edges."""
    found = {role: edges.find(role) for role in ("directed", "bidirectional")}
    if found["directed"] is None and "directed" not in (edges.source.columns or {}):
        worded = next((each for each in edges.others() if _has_directions(edges, each)), None)
        found["directed"] = worded and edges.take("directed", worded)
    return [(role, column) for role, column in found.items() if column]


def _has_directions(edges: CellTable, column: str) -> bool:
    """Return whether a column has directions in words. Gephi calls them the `Type` of an edge."""
    if folded(column) not in ("type", "direction", "dir"):
        return False
    cells = dict.fromkeys(edges.texts(column))
    are_known = [folded(cell) in _DIRECTIONS for cell in cells if cell]
    return any(are_known) and (all(are_known) or folded(column) != "type")


def _is_one_way(text: str, role: str) -> bool | None:
    """Return whether a cell in a column of this `role` marks a one-way edge; None if unclear."""
    if text.lower() in _FLAGS:
        return _FLAGS[text.lower()] == (role == "directed")
    return _DIRECTIONS.get(folded(text))


def holds_flags(table: CellTable, column: str) -> bool:
    """Return whether a column has nothing but words such as `true` and `no`."""
    cells = {cell.lower() for cell in table.texts(column) if cell}
    return bool(cells) and cells <= {*YES, *NO}
