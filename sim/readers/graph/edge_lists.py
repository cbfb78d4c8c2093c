"""Find out whether an edge list has a header, and which of its columns are the ends."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from itertools import pairwise, permutations

from sim.readers.graph.edge_lines import BLANK, EdgeLines, cells_of
from sim.readers.graph.lookalikes import check_no_counts, check_not_matrix, states_ends
from sim.readers.graph.records import MAX_EDGES, TOO_LARGE
from sim.readers.table import numbers
from sim.readers.table.formats import FIRST_ROWS
from sim.readers.table.grid import Grid, Row, check_size, refuse
from sim.readers.table.headers import (
    Roles,
    clean,
    column_names,
    folded,
    header_row,
    name_counter,
    title_of,
)
from sim.readers.table.source import TableFile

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
_BY_POSITION = ("from", "to", "delay", "bandwidth")


def edge_grid(lines: EdgeLines, source: TableFile, roles: Roles) -> tuple[Grid, dict[str, str]]:
    """Return an edge list below one header, and the roles that columns have by their position."""
    rows = lines.grid.rows
    if not rows:
        refuse("there are no edges")
    finder = _HeaderFinder(rows, source, roles)
    comments = list(lines.comments)
    top = finder.top() if lines.grid.has_lines else 0
    first = 0
    header: list[str] | None = None
    if top is not None:
        header, first = finder.names_at(top)
        comments.append(title_of(rows[:top]))
    elif found := finder.in_comments(comments, lines.grid.separator):
        header = found[1]
        comments.remove(found[0])
    if not states_ends(source) and not finder.names_ends(header or ()):
        check_not_matrix(rows[top or 0 :], has_header=top is not None)
        if header is None:
            check_no_counts(lines.grid, source)
    if header is None:
        header, usual = _without_header(lines.grid, source)
    else:
        header = _number_duplicates(header)
        usual = finder.ends_of(header)
    grid = _below(header, lines, first)
    grid.title = ", ".join(filter(None, comments))
    if top is None and header[0] == "column 1":
        grid.remarks.append("there is no header, so the first row is read as an edge")
    return grid, usual


def _without_header(grid: Grid, source: TableFile) -> tuple[list[str], dict[str, str]]:
    width = 2
    for line, row in zip(grid.lines, grid.rows, strict=True):
        while any(map(str.strip, row[width:])):
            width += 1
        if width > len(_BY_POSITION) and not source.columns:
            refuse(
                "too many values: expected two endpoints, a latency and a bandwidth; add a header, "
                "or select the columns, as in `columns: {delay: column 5}`",
                line,
                len(_BY_POSITION) + 1,
            )
    header = [f"column {at + 1}" for at in range(width)]
    return header, dict(zip(_BY_POSITION, header, strict=False))


def _number_duplicates(header: list[str]) -> list[str]:
    """Number two neighbours that are both called `node`, or so."""
    for at, (name, after) in enumerate(pairwise(header)):
        if name == after and folded(name) in map(folded, _NOUNS):
            return [*header[:at], f"{name} 1", f"{name} 2", *header[at + 2 :]]
    return header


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
    if len(grid.rows) - 1 > MAX_EDGES:
        refuse(TOO_LARGE)
    return grid


class _HeaderFinder:
    """Tells a header from an edge, which may also consist of nothing but words."""

    def __init__(self, rows: Sequence[Row], source: TableFile, roles: Roles) -> None:
        self._rows = rows
        self._known = name_counter(source, roles)
        stated = source.columns or {}

        def counter(*chosen: str) -> Callable[[Row], int]:
            names = {role: [*roles[role], stated.get(role, roles[role][0])] for role in chosen}
            return name_counter(TableFile(file=source.file), names)

        self._ends = [counter(role) for role in END_ROLES]
        self._values = counter(*(role for role in roles if role not in END_ROLES))

    def top(self) -> int | None:
        """Return the index of the header, or None if all rows are edges."""
        likeliest = header_row(self._rows, self._known)
        candidates = (0, likeliest, *range(min(FIRST_ROWS, len(self._rows))))
        top = next((at for at in candidates if self._is_named(at)), None)
        if top is None and self._stands_apart():
            top = 0
        return top

    def _is_named(self, at: int) -> bool:
        """Return whether a row has the names of columns, and no edge stands above it."""
        cells = [clean(cell) for cell in self._rows[at]]
        if any(map(numbers.is_number, cells)) or sum(map(bool, cells)) < 2:
            return False
        has_ends = self.names_ends(cells)
        is_wide_enough = len(cells) >= len(self._rows[min(at + 1, len(self._rows) - 1)])
        has_values = self._values(cells[2:]) or (self._values(cells) and self._has_ends(cells))
        if not (has_ends or (has_values and is_wide_enough)):
            return False
        if at == 0:
            return True
        others = (row for row in self._rows if row != self._rows[at])
        if any(cell.strip() in cells[:2] for row in others for cell in row[:2] if cell.strip()):
            # Nodes may be called `source` or `to`, but only a header can name a latency.
            return bool(has_values)
        nodes = self._nodes_from(at + 1)
        pairs = ([clean(cell) for cell in row[:2]] for row in self._rows[:at])
        return not any(len(pair) == 2 and all(pair) and nodes & set(pair) for pair in pairs)

    def _stands_apart(self) -> bool:
        """Return whether the first row has words that no node has, and that nodes are not like."""
        cells = [clean(cell) for cell in self._rows[0]]
        nodes = self._nodes_from(1)
        if len(cells) < 2 or not nodes or any(map(numbers.is_number, cells)) or nodes & set(cells):
            return False
        if any(map(numbers.is_word, cells[2:])) or all(map(numbers.is_number, nodes)):
            return True
        stem = folded(cells[0])[:-1]
        return _are_a_pair(*cells[:2]) and not any(folded(it).startswith(stem) for it in nodes)

    def _nodes_from(self, first: int) -> set[str]:
        return {cell.strip() for row in self._rows[first:] for cell in row[:2]} - {""}

    def names_at(self, top: int) -> tuple[list[str], int]:
        """Return the names of the columns, and the index of the first edge."""
        plain = [clean(cell) for cell in self._rows[top]]
        header, first = column_names(self._rows, top)
        # An edge from `s` to `d` is not a row of seconds and days.
        is_edge = len(plain) > 1 and all(a != b for a, b in zip(plain[:2], header, strict=False))
        return (plain, top + 1) if is_edge else (header, first)

    def in_comments(self, comments: Sequence[str], separator: str) -> tuple[str, list[str]] | None:
        """Return the comment that is a header, as `numpy.savetxt` writes it, and its names."""
        width = max(len(row) for row in self._rows[:FIRST_ROWS])
        for comment in reversed(comments[-FIRST_ROWS:]):
            text = re.sub(r"^\w+: +|[<>]", "", comment)
            for each in dict.fromkeys((separator, "\t", ",", ";", BLANK)):
                cells = cells_of(text, each)
                fits = len(cells) == width or self._known(cells) == len(cells) > width
                is_telling = self._values(cells) or self._known(cells[2:]) or len(cells) == 2
                if fits and is_telling and self._has_ends(cells):
                    return comment, cells
        return None

    def names_ends(self, cells: Row) -> bool:
        """Return whether a row has the usual or the stated names of both ends."""
        return all(count(cells) for count in self._ends)

    def _has_ends(self, cells: Row) -> bool:
        return self.names_ends(cells) or any(
            _are_a_pair(*pair) for pair in permutations(cells[:64], 2)
        )

    def ends_of(self, header: list[str]) -> dict[str, str]:
        """Return the columns of the ends, if they have no usual names but leave no doubt."""
        if self.names_ends(header):
            return {}
        free = [name for name in header[:64] if name and not self._values([name])]
        pairs = [(a, b) for a in free for b in free if _are_a_pair(a, b)]
        if not pairs and (len(free) == 2 or len(header) == 3 == len(free)):
            # One end with a usual name says which way round they are.
            is_reversed = self._ends[1](free[:1]) or self._ends[0](free[1:2])
            pairs = [(free[1], free[0]) if is_reversed else (free[0], free[1])]
        return dict(zip(END_ROLES, pairs[0], strict=True)) if pairs else {}


def _are_a_pair(first: str, second: str) -> bool:
    a = folded(first)
    b = folded(second)
    return a[:-1] == b[:-1] and (a[-1:], b[-1:]) in _ENDINGS
