"""Refuse the texts that would pass for an edge list, but mean another graph."""

from __future__ import annotations

import re
from collections.abc import Sequence

from sim.readers.table import numbers
from sim.readers.table.grid import Grid, Row, refuse
from sim.readers.table.headers import clean
from sim.readers.table.rows import flow_text
from sim.readers.table.source import TableFile

_LGL_LINE = re.compile(r"# ([^\s,;|]+)|([^\s,;|#]+)(?:[ \t]+([-+.0-9eE]+))?")
_LEADING_NUMBER = re.compile(r"[0-9]+(?:\.[0-9]+)?")


def states_ends(source: TableFile) -> bool:
    """Return whether the scenario names a column of ends, and so says that each row is an edge."""
    return not {"from", "to"}.isdisjoint(source.columns or ())


def _if_edges(first: str = "column 1", second: str = "column 2") -> str:
    ends = f"from: {flow_text(first)}, to: {flow_text(second)}"
    return f"if each row is an edge, add `columns: {{{ends}}}`"


def check_not_lgl(text: str) -> None:
    """Refuse LGL, in which `# NODE` stands above the node's neighbours and their weights."""
    if not text.lstrip().startswith("# "):
        return
    headings = []
    neighbours = []
    weights = set()
    for line in filter(None, map(str.strip, text.split("\n"))):
        found = _LGL_LINE.fullmatch(line)
        if found is None:
            return
        if found[1]:
            headings.append(found[1])
        else:
            neighbours.append(found[2])
            weights.add(found[3])
    # A comment such as `# core` above edges between numbers is not the name of a node.
    are_alike = len({name.isdecimal() for name in (*headings, *neighbours)}) == 1
    are_nodes = are_alike or not set(headings).isdisjoint(neighbours)
    # One heading would make a star, which has each neighbour once.
    are_weights = len(weights) == 1 or weights.isdisjoint(neighbours)
    is_star = len(set(neighbours)) == len(neighbours) and are_weights
    is_divided = "\n#" in re.sub(r"\A(?:\s*#.*)+", "", text)
    if neighbours and are_nodes and (is_divided or is_star):
        refuse(
            f"this looks like the unsupported LGL format, where `# {headings[0]:.60}` is a node "
            f"followed by its neighbours; save the graph as GraphML; {_if_edges()}"
        )


def check_not_matrix(rows: Sequence[Row], *, has_header: bool) -> None:
    """Refuse a matrix, with or without the names of its nodes above it and beside it."""
    header = [clean(cell) for cell in rows[0]]
    below = rows[1:]
    has_both_names = len(header) > 3 and header[1:] == [clean(row[0]) for row in below]
    # pandas numbers the columns that have no names.
    is_numbered = header == [str(at) for at in range(len(header))]
    bodies = [below if has_header or (is_numbered and len(below) == len(header)) else rows]
    if all(numbers.is_word(row[0]) for row in bodies[0]):
        bodies.append([row[1:] for row in bodies[0]])
    if has_both_names or any(map(_is_matrix, bodies)):
        advice = _if_edges(*header[:2]) if has_header and all(header[:2]) else _if_edges()
        refuse(
            "this is a matrix, but a graph needs one edge per row; for a latency matrix with "
            f"location names, use `network.delays: {{kind: table}}`; {advice}"
        )


def _is_matrix(rows: Sequence[Row]) -> bool:
    """Return whether rows are a square of numbers with two signs of a matrix. One may be chance."""
    size = len(rows)
    if size < 3 or any(len(row) != size for row in rows):
        return False
    if any(numbers.is_word(cell.strip()) for row in rows for cell in row):
        return False
    values = [[_size_of(cell) for cell in row] for row in rows]
    diagonal = [row[at] for at, row in enumerate(values)]
    is_symmetric = values == [list(column) for column in zip(*values, strict=True)]
    has_even_diagonal = len(set(diagonal)) == 1
    has_least_diagonal = diagonal == [min(row) for row in values]
    has_too_many_ends = len({end for row in values for end in row[:2]}) > size + 1
    return is_symmetric + has_even_diagonal + has_least_diagonal + has_too_many_ends >= 2


def _size_of(cell: str) -> float:
    found = _LEADING_NUMBER.search(cell.replace(",", "."))
    return float(found[0]) if found else 0


def check_no_counts(grid: Grid, source: TableFile) -> None:
    """Refuse a first row that has the numbers of nodes and of edges, unless `where` picks lines."""
    edges = grid.rows[1:]
    nodes = {cell.strip() for row in edges for cell in row[:2]}
    first = [cell.strip() for cell in grid.rows[0] if cell.strip()]
    picks_lines = any(name in ("line", "row") for name, _ in source.where or ())
    if len(edges) > 1 and first == [str(len(nodes)), str(len(edges))] and not picks_lines:
        line = grid.lines[0]
        refuse(
            f'this row may contain node and edge counts; if so, add `where: {{line: "> {line}"}}`; '
            f"{_if_edges()}",
            line,
            1,
        )
