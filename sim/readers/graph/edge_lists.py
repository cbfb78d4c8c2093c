"""Find out whether an edge list has a header, and which of its columns are the ends."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import permutations

from sim.inputs.source import TableFile
from sim.readers.graph.edge_lines import BLANK, EdgeLines, cells_of
from sim.readers.graph.lookalikes import check_not_lookalike
from sim.readers.graph.records import check_limits
from sim.readers.table import numbers
from sim.readers.table.formats import FIRST_ROWS
from sim.readers.table.grid import Grid, Row, check_size, refuse
from sim.readers.table.headers import Roles, clean, column_names, header_row, name_counter, title_of
from sim.settings.spellings import folded

_NOUNS = ("node", "node id", "id", "name", "peer", "vertex", "router", "host", "region", "city")


def _end_names(*words: str) -> tuple[str, ...]:
    orders = (
        f"{a} {b}" for word in words for noun in _NOUNS for a, b in ((word, noun), (noun, word))
    )
    return (*words, *orders)


END_ROLES = {
    "from": _end_names("source", "from", "src", "origin"),
    "to": _end_names("target", "to", "dst", "dest", "destination"),
}
_ENDINGS = (("1", "2"), ("a", "b"), ("u", "v"), ("i", "j"))
"""How the names of two ends may differ, as in `node1` and `node2`. Nodes have such names too."""
BY_POSITION = ("from", "to", "delay", "bandwidth")


def edge_grid(lines: EdgeLines, source: TableFile, roles: Roles) -> tuple[Grid, dict[str, str]]:
    """Return an edge list below one header, and the roles that columns have by their position."""
    rows = lines.grid.rows
    if not rows:
        refuse("there are no edges")
    check_limits(edges=len(rows) - FIRST_ROWS)
    names = _ColumnNames(source, roles)
    comments = list(filter(None, lines.comments))
    top = names.header_among(rows) if lines.grid.has_lines else 0
    first = 0
    if top is not None:
        header, first = column_names(rows, top)
        if all(clean(a) != b for a, b in zip(rows[top][:2], header, strict=False)):
            # An edge from `s` to `d` is not a row of seconds and days.
            header, first = list(map(clean, rows[top])), top + 1
        comments.append(title_of(rows[:top]))
    else:
        header = names.take_header_comment(comments, lines.grid)
    usual = names.unusual_ends(header)
    ends = names.end_places(header, usual) if header or source.columns else [0, 1]
    if len(ends) == 2 and not source.where:
        # Totals and repeated headers are no nodes, so the exact count comes when they are gone.
        cells = {row[at] for row in rows[first:] for at in ends if at < len(row)}
        check_limits(len(set(map(str.strip, cells))) - FIRST_ROWS)
    if not header:
        if {"from", "to"}.isdisjoint(source.columns or ()):
            check_not_lookalike(lines.text, lines.grid, source)
        header = _numbered_header(lines.grid, source)
        usual = dict(zip(BY_POSITION, header, strict=False))
        lines.grid.remarks.append("there is no header, so the first row is read as an edge")
    grid = _below(header, lines, first)
    grid.title = ", ".join(filter(None, comments))
    return grid, usual


def _numbered_header(grid: Grid, source: TableFile) -> list[str]:
    """Return `column 1` and so on for the filled columns. Refuse more than have a usual meaning."""
    width = max(2, *(at + 1 for row in grid.rows for at, cell in enumerate(row) if cell.strip()))
    if width > len(BY_POSITION) and not source.columns:
        refuse(
            "too many values: expected two endpoints, a latency and a bandwidth; add a header, "
            "or select the columns, as in `columns: {delay: column 5}`"
        )
    return [f"column {at + 1}" for at in range(width)]


def _below(header: list[str], lines: EdgeLines, first: int) -> Grid:
    """Return the rows from `first` on, with a further column for each key of the dictionaries."""
    old = lines.grid
    keys = list(dict.fromkeys(key for each in lines.dictionaries.values() for key in each))
    check_size(len(old.rows), len(header) + len(keys))
    # Programs write blanks and tabs, and always a decimal point without marks between thousands.
    separator = "" if old.separator in (BLANK, "\t") else old.separator
    grid = Grid(old.has_lines, separator, old.is_workbook, around=old.around, remarks=old.remarks)
    grid.add(0, [*header, *keys])
    padding = [""] * len(header)
    # Files that were joined repeat their header.
    repeated = old.rows[first - 1] if first else None
    for line, row in zip(old.lines[first:], old.rows[first:], strict=True):
        own = lines.dictionaries.get(line, {})
        if row != repeated:
            cells = (*row, *padding)[: len(header)]
            grid.add(line, [*cells, *(own.get(key, "") for key in keys), *row[len(header) :]])
    check_limits(edges=len(grid.rows) - 1)
    return grid


class _ColumnNames:
    """Tells a header from an edge, which may also consist of nothing but words."""

    def __init__(self, source: TableFile, roles: Roles) -> None:
        stated = source.columns or {}
        names = {role: [*usual, stated.get(role, usual[0])] for role, usual in roles.items()}
        plain = TableFile(file=source.file)
        self._known = name_counter(source, roles)
        self._ends = [name_counter(plain, {role: names.pop(role)}) for role in END_ROLES]
        self._values = name_counter(plain, names)

    def has_ends(self, cells: Row) -> bool:
        """Return whether a row has the usual or the stated names of both ends."""
        return all(count(cells) for count in self._ends)

    def end_places(self, header: Row, usual: dict[str, str]) -> list[int]:
        """Return the positions of the columns that may be the ends."""
        return [
            at
            for at, name in enumerate(header)
            if name in usual.values() or any(count([name]) for count in self._ends)
        ]

    def unusual_ends(self, header: Row) -> dict[str, str]:
        """Return the columns of the ends, if they have no usual names but leave no doubt."""
        if self.has_ends(header):
            return {}
        free = [name for name in header if name and not self._values([name])]
        # One end with a usual name says which way round they are.
        is_reversed = self._ends[1](free[:1]) or self._ends[0](free[1:2])
        ends = dict(zip(END_ROLES, free[::-1] if is_reversed else free, strict=False))
        return _paired_ends(header) or (ends if len(free) == 2 else {})

    def header_among(self, rows: Sequence[Row]) -> int | None:
        """Return the index of the header, or None if all rows are edges."""
        for at in (header_row(rows, self._known), 0):
            cells = list(map(clean, rows[at]))
            nodes = {cell.strip() for row in rows if row != rows[at] for cell in row[:2]}
            # Nodes may be called `source` or `node1`, but only a header can name a latency.
            is_named = self.has_ends(cells) and (at == 0 or nodes.isdisjoint(cells[:2]))
            is_named |= self._values(cells[2:]) > 0
            if pair := _paired_ends(cells):
                stem = folded(pair["from"])[:-1]
                words = filter(numbers.is_word, nodes)
                is_alone = bool(nodes) and not any(folded(it).startswith(stem) for it in words)
                is_named |= self._values(cells) > 0 or (is_alone and bool(stem or not cells[2:]))
            if is_named and not any(map(numbers.is_number, cells)):
                return at
        return None

    def take_header_comment(self, comments: list[str], grid: Grid) -> list[str]:
        """Remove a header from the comments, where NumPy writes it, and return its names."""
        width = max(map(len, grid.rows[:FIRST_ROWS]))
        for comment in reversed(comments[-FIRST_ROWS:]):
            for separator in (grid.separator, "\t", ",", ";", BLANK):
                cells = cells_of(re.sub(r"^\w+: +|[<>]", "", comment), separator)
                fits = len(cells) == width or self._known(cells) == len(cells) > width
                is_telling = self._values(cells) or len(cells) == 2
                if fits and is_telling and (self.has_ends(cells) or _paired_ends(cells)):
                    comments.remove(comment)
                    return cells
        return []


def _paired_ends(header: Row) -> dict[str, str]:
    """Return the columns of the ends if they have names such as `node1` and `node2`."""
    names = {name: folded(name) for name in header[:64]}
    for (source, a), (target, b) in permutations(names.items(), 2):
        if a[:-1] == b[:-1] and (a[-1:], b[-1:]) in _ENDINGS:
            return {"from": source, "to": target}
    return {}
