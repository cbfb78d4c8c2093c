"""Refuse the texts that would pass for edges without a header, but may mean another graph."""

from __future__ import annotations

import re
from collections.abc import Sequence

from sim.inputs.source import TableFile
from sim.readers.table import numbers
from sim.readers.table.grid import Grid, Row, refuse

_IF_EDGES = "if each row is an edge, add `columns: {from: column 1, to: column 2}`"
_LGL = r"(?:# {0}\n(?:{0}(?: [-+.0-9eE]+)?\n)*+)++"
"""In igraph's LGL, `# NODE` stands above the node's neighbours and their weights."""


def check_not_lookalike(text: str, grid: Grid, source: TableFile) -> None:
    """Refuse LGL, a matrix, and a first row that may be a header or the size of the graph."""
    rows = [[cell.strip() for cell in row] for row in grid.rows]
    nodes = {cell for row in rows[1:] for cell in row[:2]}
    line = grid.lines[0]
    if any(re.fullmatch(_LGL.format(it), f"{text.strip()}\n") for it in (r"\d+", r"[^\d\s#]\S*")):
        refuse(f"this looks like the unsupported LGL format; save it as GraphML; {_IF_EDGES}")
    bodies = (rows, rows[1:], [row[1:] for row in rows], [row[1:] for row in rows[1:]])
    if any(map(_is_matrix, bodies)):
        refuse(
            "this is a matrix, but a graph needs one edge per row; for a latency matrix with "
            f"location names, use `network.delays: {{kind: table}}`; {_IF_EDGES}"
        )
    first = list(filter(None, rows[0]))
    if nodes and nodes.isdisjoint(first) and all(map(numbers.is_word, first)):
        advice = "if so, select its ends with `columns: {from: HEADER, to: HEADER}`"
        refuse(f"this row may be a header; {advice}; {_IF_EDGES}", line, 1)
    picks_lines = any(name in ("line", "row") for name, _ in source.where or ())
    if len(rows) > 2 and first == [str(len(nodes)), str(len(rows) - 1)] and not picks_lines:
        advice = f'if so, add `where: {{line: "> {line}"}}`'
        refuse(f"this row may contain node and edge counts; {advice}; {_IF_EDGES}", line, 1)


def _is_matrix(rows: Sequence[Row]) -> bool:
    """Return whether rows are a square of numbers that is symmetric or least on its diagonal."""
    if len(rows) < 3 or any(len(row) != len(rows) for row in rows):
        return False
    if any(numbers.is_word(cell) for row in rows for cell in row):
        return False
    digits = ([re.search(r"\d+(?:[.,]\d+)?", cell) for cell in row] for row in rows)
    values = [[float(it[0].replace(",", ".")) if it else 0 for it in row] for row in digits]
    is_symmetric = values == [list(column) for column in zip(*values, strict=True)]
    return is_symmetric or all(row[at] == min(row) for at, row in enumerate(values))
