"""The cells of a table as text: its rows, those that are left out, and errors at their places."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, NoReturn, TypeAlias

from sim.inputs.errors import MAX_ERRORS, TableErrors, error_at
from sim.inputs.source import TableFile
from sim.readers.table import numbers
from sim.readers.table.errors import ErrorList
from sim.readers.table.grid import UNKNOWN_CELLS, Grid
from sim.readers.table.headers import (
    UNIX_TIME,
    Roles,
    cell_kind,
    clean,
    column_names,
    header_row,
    is_data,
    name_counter,
    title_of,
)
from sim.readers.table.json_lists import PLUS
from sim.readers.table.pages import page_sign
from sim.readers.table.rows import is_summary
from sim.settings.spellings import folded

if TYPE_CHECKING:
    import numpy as np
    import polars as pl
    from numpy.typing import NDArray

Columns: TypeAlias = "str | Sequence[str]"
"""One header, or several whose cells are read together, one column after the other."""
_INVISIBLE = r"[\u200b\ufeff]|\x1b\[[0-9;]*m"
"""Characters without width, and the colour codes of a terminal."""
_STAKE_WORD = "(?i)stake|power|weight|tokens"
_MARKDOWN = r"^(?:\*{1,3}([^*]+)\*{1,3}|__(.+)__|_([^_]+)_|`([^`]+)`|\[(.+)\]\(\S*\))$"


class _Top(NamedTuple):
    """The title of a table, the names of its columns, and the index of its first row of data."""

    title: str
    header: list[str]
    first: int
    has_header: bool = True


def _top_of(grid: Grid, source: TableFile, roles: Roles) -> _Top:
    rows = grid.rows
    if grid.title is not None:
        return _Top(grid.title, list(map(clean, rows[0])), 1)
    known = name_counter(source, roles)
    top = header_row(rows, known) if grid.has_lines else 0
    below = rows[top + 1 : top + 2]
    is_named = known(rows[top]) and not rows[top][0].startswith("#")
    if below and not is_named and not any(rows[top][1:]) and any(below[0][1:]):
        # A single cell above several columns of data is a title.
        top += is_data(rows, top + 1, is_named=False)
    stated = source.columns or {}
    cells = list(map(clean, rows[top]))
    if not is_data(rows, top, is_named=known(cells) > 0 or bool({*stated.values()} & {*cells})):
        return _Top(title_of(rows[:top]), *column_names(rows, top))
    first = next((at for at in range(top) if any(map(cell_kind, rows[at][1:]))), top)
    header = [""] * grid.widest
    # Beside another column, a leading timestamp can only be the time of a series.
    start = clean(rows[first][0])
    is_time = cell_kind(start) == "time" or UNIX_TIME.fullmatch(start)
    if is_time and {"time", "value"} <= roles.keys() and "column 1" not in stated.values():
        header[0] = "time"
    return _Top(title_of(rows[:first]), header, first, has_header=False)


class InputTable:
    """The cells of a table below its header, and the errors found in them so far."""

    def __init__(self, source: TableFile, roles: Roles, grid: Grid) -> None:
        import polars as pl

        self.source = source
        self.has_lines = grid.has_lines
        self.format = grid.format
        """The key of the known format that the file has, if any."""
        self.is_gathered = grid.is_gathered
        self.other_lists = grid.other_lists
        self.changes = grid.changes
        self._separator = grid.separator
        self._is_text = bool(grid.separator) and not grid.is_workbook
        self._errors = ErrorList(source, has_lines=grid.has_lines, locate=grid.locate)
        title, header, first, has_header = _top_of(grid, source, roles)
        self.has_known_header = not has_header or name_counter(source, roles)(header) > 0
        self.title = title
        """The text of the rows above the header."""
        rows = grid.rows[first:]
        self._lines = grid.lines[first:]
        if not has_header and not grid.has_lines:
            self._lines = [line + 1 for line in self._lines]
        width = len(header)
        self._all_lines = self._lines
        self._left_out = dict[str, list[str]]()
        self.remarks = list(grid.remarks)
        """What the account says of the table as a whole."""
        self.around: Mapping[str, str] = grid.around
        """The values around the rows of a JSON file, by their dotted paths."""
        for row, line in zip(rows, self._lines, strict=True):
            if any(map(str.strip, row[width:])):
                advice = "; quote any cell that contains the separator"
                self._errors.note(
                    line, width + 1, f"this row has more cells than the header ({width}){advice}"
                )
        padding = [""] * width
        flat = pl.Series(
            [cell for row in rows for cell in (*row, *padding)[:width]], dtype=pl.String
        )
        self._cells = flat.str.normalize("NFC").str.replace_all(_INVISIBLE, "")
        self._cells = self._cells.str.replace_all(r"\s+", " ").str.strip_chars()
        # Markdown may nest one mark in another, as in a bold link.
        for _ in range(2 if grid.separator == "|" else 0):
            self._cells = self._cells.str.replace(_MARKDOWN, "$1$2$3$4$5")
            header = [re.sub(_MARKDOWN, r"\1\2\3\4\5", name) for name in header]
        self._has_unknown = self._cells.is_in(list(UNKNOWN_CELLS)).any()
        for at, name in enumerate(header):
            if name in UNKNOWN_CELLS:
                self._errors.note(0, 0, f"the header of column {at + 1}: {UNKNOWN_CELLS[name]}")
        self._width = width
        self._header = header
        self._at: dict[str, list[int]] = {}
        for at, name in enumerate(header):
            if name or (self._cells.gather_every(width, at) != "").any():
                self._at.setdefault(name or f"column {at + 1}", []).append(at)
        self.headers = tuple(self._at)
        """The names of the columns. One without a name is called `column 1`, or so."""
        if not rows:
            self.fail("there are no rows below the header")
        if not has_header:
            self._accept_without_header(roles)
        last = [cell for cell in rows[-1] if cell.strip()]
        footnote = last[0] if len(last) == 1 and width > 1 else ""
        self._captions = f"{self.title}; {footnote}"[-2000:]
        if not source.partial:
            self._check_pages(grid.missing_page)

    def __len__(self) -> int:
        return len(self._lines)

    def leave_out(self, rows: Iterable[int], why: str) -> None:
        """Remove some rows, which renumbers the rest. `why` completes `2 rows ...`."""
        import numpy as np

        is_kept = np.ones(len(self), np.bool_)
        is_kept[list(rows)] = False
        if is_kept.all():
            return
        self._left_out.setdefault(why, []).extend(map(self.line, np.flatnonzero(~is_kept).tolist()))
        self._lines = np.array(self._lines)[is_kept].tolist()
        self._cells = self._cells.filter(np.repeat(is_kept, self._width))
        if not self._lines:
            self.fail(f"no rows remain after excluding the rows {why}")

    def leave_out_summaries(self) -> None:
        """Leave out the rows whose first cell is a word such as `Total`, unless most are."""
        first = self._cells.gather_every(self._width)
        for at in range(1, min(self._width, 4)):
            first = first.zip_with(first != "", self._cells.gather_every(self._width, at))
        labels = list(filter(is_summary, first.filter(first.str.contains(r"^\D+$")).unique()))
        rows = first.is_in(labels).arg_true().to_list()
        if 2 * len(rows) <= len(self) and not re.match(r"(?i)stat|metric|agg", self.headers[0]):
            self.leave_out(rows, "of totals")

    def texts(self, column: str) -> list[str | None]:
        """Return the cells of a column without surrounding blanks, or None where they are empty."""
        return [cell or None for cell in self._series(column).to_list()]

    def rewrite(self, column: str, plain: Callable[[str], str]) -> None:
        """Replace each cell of a column with what a function makes of it."""
        cells = [plain(cell) for cell in self._series(column)]
        self._cells = self._cells.clone().scatter(
            range(self._at[column][0], len(self._cells), self._width), cells
        )

    def missing(self, column: str) -> list[bool]:
        """Return whether each cell of a column has no value, which includes `n/a` and the like."""
        return [cell is None or cell.lower() in numbers.NO_VALUE for cell in self.texts(column)]

    def header(self, name: str) -> str | None:
        """Return the header that has the letters and digits of a name, or None."""
        alike = (each for each in self.headers if folded(each) == folded(name))
        return name if name in self._at else next(alike, None)

    @property
    def joined_lists(self) -> list[str]:
        """The flags that mark the rows of the lists which `sheet` joins."""
        paths = (self.source.sheet or "").split(PLUS)[1:]
        return [*paths, *(path.rpartition(".")[2] for path in paths)]

    def words(self, column: str) -> int:
        """Return how many cells of a column hold something other than a number."""
        cells = self._series(column).to_list()
        return sum(numbers.is_word(cell) and cell not in UNKNOWN_CELLS for cell in cells)

    def has_only_words(self, column: str) -> bool:
        """Return whether no cell of a column holds a number, and some cell holds a word."""
        cells = self._series(column).to_list()
        return not any(map(numbers.is_number, cells)) and any(map(numbers.is_word, cells))

    def line(self, row: int) -> str:
        """Return how a message refers to a row, such as `line 7`."""
        return f"{'line' if self.has_lines else 'row'} {self._lines[row]}"

    def rank(self, row: int) -> int:
        """Return the rank of a row from 1, counting also the rows that were left out."""
        return bisect_right(self._all_lines, self._lines[row])

    def complain(self, row: int, column: str, message: str) -> None:
        """Note an error in a cell. Rows count from 0."""
        at = self._at[column][0]
        cause = UNKNOWN_CELLS.get(self._cells[row * self._width + at], message)
        self._errors.note(self._lines[row], at + 1, f"column `{column}`: {cause}")

    def check_known(self, column: str) -> None:
        """Note an error in each cell of a column whose value the file leaves open."""
        if self._has_unknown:
            cells = self._cells.gather_every(self._width, self._at[column][0])
            for row in cells.is_in(list(UNKNOWN_CELLS)).arg_true().head(MAX_ERRORS):
                self.complain(row, column, "")

    def complain_all(self, columns: Columns, where: NDArray[np.bool_], problem: str) -> None:
        """Note an error in each cell where `where` is true. `problem` follows the cell's text."""
        names = [columns] if isinstance(columns, str) else columns
        found = where.nonzero()[0]
        self._errors.unlisted += len(found[MAX_ERRORS:])
        for at in found[:MAX_ERRORS].tolist():
            column = names[at // len(self)]
            row = at % len(self)
            cell = self._cells[row * self._width + self._at[column][0]]
            self.complain(row, column, f"`{cell:.60}` {problem}" if cell else "the cell is empty")

    def complain_of_file(self, message: str) -> None:
        """Note an error of the whole file."""
        self._errors.note(0, 0, message)

    def check(self) -> None:
        """Raise TableErrors if any error was noted."""
        if self._errors:
            raise TableErrors(self._errors.first())

    def fail(self, message: str) -> NoReturn:
        """Raise TableErrors with an error of the whole file, and those noted so far."""
        raise TableErrors([error_at(self.source, 0, 0, message), *self._errors.first()])

    def _accept_without_header(self, roles: Roles) -> None:
        """Refuse a table without a header, unless it is clear what its columns are."""
        if not any(self._header) and not {*(self.source.columns or {}).values()} & {*self.headers}:
            role = "value" if "value" in roles else next(iter(roles), "ROLE")
            self.fail(
                f"there is no header, as {self.line(0)} looks like data; add one, or assign each "
                f"role to a column, as in `columns: {{{role}: {self.headers[-1]}}}`"
            )
        self.remarks.append(f"there is no header, so {self.line(0)} is read as data")

    def _check_pages(self, missing: str | None) -> None:
        """Refuse a part of a longer response. `missing` is what shows that a page is missing."""
        advice = "merge the pages, or add `partial: true`"
        counts = {path: it for path, it in self.around.items() if not self._is_stake_sum(path, it)}
        if sign := page_sign(counts, len(self), self._captions):
            self.fail(f"this is one page of a longer response: {sign}; {advice}")
        if missing and not self.source.is_stored:
            self.fail(f"a page of the response is missing: {missing}; {advice}")

    def _is_stake_sum(self, path: str, value: str) -> bool:
        """Return whether a key `total` has the sum of the stakes, and so does not count rows."""
        if path.rpartition(".")[2].lower() != "total" or not re.fullmatch("[0-9]{1,7}", value):
            return False
        columns = (at for at, name in enumerate(self._header) if re.search(_STAKE_WORD, name))
        cells = (self._cells.gather_every(self._width, at) for at in columns)
        return any(each.cast(float, strict=False).sum() == int(value) for each in cells)

    def _listing(self) -> str:
        return f"columns: {', '.join(self.headers[:12])}{', ...' if len(self.headers) > 12 else ''}"

    def _series(self, columns: Columns) -> pl.Series:
        import numpy as np

        names = [columns] if isinstance(columns, str) else columns
        for name in names:
            if len(self._at[name]) > 1:
                self.fail(f"{len(self._at[name])} columns are named `{name}`; rename them")
        places = np.array([self._at[name][0] for name in names], np.int64)
        return self._cells.gather(np.add.outer(places, np.arange(len(self)) * self._width).ravel())
