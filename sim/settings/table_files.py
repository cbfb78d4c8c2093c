"""The one reader of the tables that scenarios name: latencies, validators, load, prices, incidents.

`read_table` finds the header below any title rows and returns a `CellTable` of text cells. The
caller asks for columns by role, such as "stake", and for their cells as text, numbers or
quantities. Bad cells are collected, so that `CellTable.check` reports all of them at once. Polars
is imported only when a table is read.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import fields, is_dataclass
from decimal import Decimal
from functools import cached_property, lru_cache, wraps
from pathlib import PurePath
from typing import TYPE_CHECKING, Annotated, Any, Literal, NoReturn, TypeAlias, TypeVar

from sim.settings import table_numbers as numbers
from sim.settings.errors import Finding, Path, ScenarioError, ScenarioErrors
from sim.settings.fields import OneOf, Text, settings
from sim.settings.input_files import as_input
from sim.settings.quantities import MAX_INTEGER, RATE, Dimension
from sim.settings.spellings import hint
from sim.settings.table_formats import FIRST_ROWS, Grid, Row, grid_of
from sim.text import CODE_PAGES, TextError

if TYPE_CHECKING:
    import numpy as np
    import polars as pl
    from numpy.typing import NDArray

Source = TypeVar("Source")
Result = TypeVar("Result")
Roles: TypeAlias = Mapping[str, Sequence[str]]
"""The usual names of the column of each role, best first."""
Columns: TypeAlias = "str | Sequence[str]"
"""One header, or several whose cells are read together, one column after the other."""

MAX_ERRORS = 20
"""The most bad cells that are listed one by one."""
_REMEMBERED = 8
_NUMBER = re.compile(r"[-+]?[.,]?[0-9][-0-9.,:/ eET+]*(?:[a-zA-Z%/]{1,6})?")
_TOTALS = ("total", "totals", "grandtotal", "sum", "summe", "gesamt")


@settings
class TableFile:
    """A table in a file. These keys are needed only where the file leaves a doubt."""

    file: Annotated[str, Text(300, what="the path of a table")]
    """Path of a CSV, TSV, JSON, Parquet or xlsx file, which may be gzipped. It is relative to the
    working folder or else to the scenario file. In Python, it may be a data frame."""
    columns: dict[str, Annotated[str, Text(200)]] | None = None
    """The header of the column for each role. Default: columns are found by their usual names."""
    sheet: Annotated[str, Text(200)] | None = None
    """The sheet of a workbook, or the key of a JSON object, that holds the table. Default: the only
    one with data."""
    decimal: Literal["point", "comma"] | None = None
    """The decimal mark, for a file whose numbers all look like `1,234`. Default: the mark that the
    numbers show."""
    encoding: Annotated[str, OneOf(tuple(CODE_PAGES), "code page")] | None = None
    """The code page of a file that is not Unicode text. Default: none."""

    @property
    def short_name(self) -> str:
        """The name of the file without its folder."""
        return PurePath(self.file).name


class TableErrors(ScenarioErrors):
    """All errors of a table. The column of an error counts cells, not characters."""


class CellTable:
    """The cells of a table below its header, and the errors found in them so far."""

    def __init__(self, source: TableFile, roles: Roles, grid: Grid) -> None:
        import polars as pl

        self.source, self._roles = source, roles
        self._has_lines, self._separator = grid.has_lines, grid.separator
        self._errors: list[ScenarioError] = []
        self._unlisted = 0
        self._taken: dict[str, str] = {}
        top = _header_row(grid.rows, _counter(source, roles)) if grid.has_lines else 0
        self.title = " ".join(_clean(cell) for row in grid.rows[:top] for cell in row).strip()
        """The text of the rows above the header."""
        header, first = _header(grid.rows, top)
        last = len(grid.rows) - (len(grid.rows) > first + 1 and _is_total(grid.rows[-1]))
        rows, self._lines, width = grid.rows[first:last], grid.lines[first:last], len(header)
        for row, line in zip(rows, self._lines, strict=True):
            if any(map(str.strip, row[width:])):
                advice = "; a cell that contains the separator needs quotes"
                self._note(line, width + 1, f"more cells than the {width} of the header{advice}")
        padding = [""] * width
        flat = pl.Series(
            [cell for row in rows for cell in (*row, *padding)[:width]], dtype=pl.String
        )
        self._cells = flat.str.normalize("NFC").str.replace_all(r"[\u200b\ufeff]", "")
        self._cells = self._cells.str.replace_all(r"\s+", " ").str.strip_chars()
        self._width = width
        self._at: dict[str, list[int]] = {}
        for at, name in enumerate(header):
            if name or (self._cells.gather_every(width, at) != "").any():
                self._at.setdefault(name or f"column {at + 1}", []).append(at)
        self.headers = tuple(self._at)
        """The names of the columns. One without a name is called `column 1`, or so."""
        if not rows:
            self.fail("there are no rows below the header")

    def __len__(self) -> int:
        return len(self._lines)

    def find(self, role: str) -> str | None:
        """Return the header of the column for a role, or None. Raises TableErrors if in doubt."""
        stated = self.source.columns or {}
        if role in stated and stated[role] in self._at:
            self._taken[role] = stated[role]
            return stated[role]
        free = [each for each in self.headers if role in stated or each not in stated.values()]
        for name in map(folded, [stated[role]] if role in stated else self._roles[role]):
            for spelling in (0, 1):
                found = [each for each in free if _spellings(each)[spelling] == name]
                if len(found) > 1:
                    either = " or ".join(f"`{each}`" for each in found)
                    self.fail(f"{either} could be the {role}; {_choose(role, found[0])}")
                if found:
                    self._taken[role] = found[0]
                    return found[0]
        if role in stated:
            near = hint(stated[role], self.headers, self._listed())
            self.fail(f"there is no column `{stated[role]}`, which `columns` names; {near}")
        return None

    def need(self, role: str) -> str:
        """Return the header of the column for a role. Raises TableErrors if there is none."""
        found = self.find(role)
        if found is None:
            names = ", ".join(f"`{name}`" for name in self._roles[role][:4])
            self.fail(f"no column is called {names} or the like; {_choose(role)}; {self._listed()}")
        return found

    def others(self) -> list[str]:
        """Return the headers that `find` and `need` have not given to a role."""
        return [each for each in self.headers if each not in self._taken.values()]

    def texts(self, column: str) -> list[str | None]:
        """Return the cells of a column without surrounding blanks, or None where they are empty."""
        return [cell or None for cell in self._series(column).to_list()]

    def words(self, column: str) -> int:
        """Return how many cells of a column hold something other than a number."""
        return sum(map(_is_word, self._series(column).to_list()))

    def has_only_words(self, column: str) -> bool:
        """Return whether no cell of a column holds a number, and some cell holds a word."""
        cells = self._series(column).to_list()
        return not any(map(_NUMBER.fullmatch, cells)) and any(map(_is_word, cells))

    def decimals(self, column: str) -> list[Decimal | None]:
        """Return the exact numbers of a column, or None where a cell is empty or bad."""
        plain = self._numbers(column, has_units=False)[0]
        return [None if cell is None else Decimal(cell) for cell in plain.to_list()]

    def floats(self, columns: Columns) -> NDArray[np.float64]:
        """Return the numbers of a column, or NaN where a cell is empty or bad."""
        return _floats(self._numbers(columns, has_units=False)[0])

    def amounts(
        self,
        columns: Columns,
        dimension: Dimension,
        unit: str | None = None,
        key: str = "",
        advice: str = "",
    ) -> NDArray[np.float64]:
        """Return the quantities of a column in base units, or NaN where a cell is empty or bad.

        A number has the unit in its cell, or else `unit`, or else the unit in the header. `key` is
        the scenario's key for `unit`, which the error suggests if there is no unit at all,
        unless `advice` says something better.
        """
        import numpy as np

        plain, units = self._numbers(columns, has_units=True)
        values, example = _floats(plain), dimension.example.partition(" ")[2]
        if unit is None and isinstance(columns, str):
            unit = numbers.header_unit(columns, dimension)
        for written in units.filter(plain.is_not_null()).unique(maintain_order=True).to_list():
            named = unit if written is None else numbers.unit_named(written, dimension)
            where = units.eq_missing(written).to_numpy() & ~np.isnan(values)
            values[where] *= np.nan if named is None else float(dimension.units[named])
            if dimension is RATE and isinstance(stated := written or columns, str):
                values[where] *= numbers.multiple(stated)
            if named is None and written is not None:
                self.complain_all(columns, where, f"is not {dimension.phrase}")
            elif named is None:
                what = f"the numbers of `{columns}`" if isinstance(columns, str) else "the numbers"
                in_header = f"name it in the header, as in `{columns} ({example})`"
                usual = f"add `{key}: {example}`, or the unit that they have" if key else in_header
                self._note(0, 0, f"{what} have no unit; {advice or usual}")
        self.complain_all(columns, is_huge := abs(values) >= MAX_INTEGER, "is too large")
        values[is_huge] = np.nan
        return values

    def quantities(
        self, column: str, dimension: Dimension, unit: str | None = None, key: str = ""
    ) -> list[int | None]:
        """Return `amounts` as whole numbers, or None where a cell is empty or bad."""
        values = self.amounts(column, dimension, unit, key).tolist()
        return [round(value) if value == value else None for value in values]

    def line(self, row: int) -> str:
        """Return how a message refers to a row, such as `line 7`."""
        return f"{'line' if self._has_lines else 'row'} {self._lines[row]}"

    def complain(self, row: int, column: str, message: str) -> None:
        """Note an error in a cell. Rows count from 0."""
        self._note(self._lines[row], self._at[column][0] + 1, f"column `{column}`: {message}")

    def complain_all(self, columns: Columns, where: NDArray[np.bool_], problem: str) -> None:
        """Note an error in each cell where `where` is true. `problem` follows the cell's text."""
        names, found = [columns] if isinstance(columns, str) else columns, where.nonzero()[0]
        self._unlisted += len(found[MAX_ERRORS:])
        for at in found[:MAX_ERRORS].tolist():
            column, row = names[at // len(self)], at % len(self)
            cell = self._cells[row * self._width + self._at[column][0]]
            self.complain(row, column, f"`{cell:.60}` {problem}" if cell else "the cell is empty")

    def complain_of_file(self, message: str) -> None:
        """Note an error of the whole file."""
        self._note(0, 0, message)

    def check(self) -> None:
        """Raise TableErrors if any error was noted."""
        if self._errors:
            more = [_error(self.source, 0, 0, f"and {self._unlisted:,} more errors")]
            raise TableErrors(sorted(self._errors) + (more if self._unlisted else []))

    def fail(self, message: str) -> NoReturn:
        """Raise TableErrors with an error of the whole file, and those noted so far."""
        raise TableErrors([_error(self.source, 0, 0, message), *sorted(self._errors)])

    def _note(self, line: int, column: int, message: str) -> None:
        if line and len(self._errors) >= MAX_ERRORS:
            self._unlisted += 1
        elif line and not self._has_lines:
            self._errors.append(_error(self.source, 0, 0, f"row {line}, {message}"))
        else:
            self._errors.append(_error(self.source, line, column, message))

    def _listed(self) -> str:
        return f"columns: {', '.join(self.headers[:12])}{', ...' if len(self.headers) > 12 else ''}"

    def _series(self, columns: Columns) -> pl.Series:
        import numpy as np

        names = [columns] if isinstance(columns, str) else columns
        for name in names:
            if len(self._at[name]) > 1:
                self.fail(f"{len(self._at[name])} columns are called `{name}`; rename them")
        places = np.array([self._at[name][0] for name in names], np.int64)
        return self._cells.gather(np.add.outer(places, np.arange(len(self)) * self._width).ravel())

    def _numbers(self, columns: Columns, *, has_units: bool) -> tuple[pl.Series, pl.Series]:
        """Return the number of each cell as Python writes it, or null, and the unit after it."""
        cells = self._series(columns).str.normalize("NFKC").str.replace("\u2212", "-")
        digits, units = numbers.parts(cells)
        plain = numbers.canonical(digits, self._decimal_mark(columns, digits))
        is_bad = plain.is_null() | plain.cast(float, strict=False).is_infinite()
        is_bad = is_bad if has_units else is_bad | units.is_not_null()
        is_empty = cells.str.to_lowercase().is_in(numbers.NO_VALUE)
        self.complain_all(columns, (is_bad & ~is_empty).to_numpy(), "is not a number")
        return plain.set(is_bad, None), units

    def _decimal_mark(self, columns: Columns, digits: pl.Series) -> str:
        """Return the decimal mark of some numbers: the one they show, or else that of the file."""
        if self.source.decimal:
            return numbers.MARKS[self.source.decimal]
        unclear = digits.str.contains(numbers.EITHER_MARK).fill_null(False)
        shown = numbers.shown_marks(digits)
        if len(shown) == 1:
            return shown[0]
        if shown or not unclear.any():
            # A second point, as in 1.234.567, shows that points stand between thousands.
            return "," if not shown and digits.str.contains(r"\..*\.").any() else "."
        if self._separator in ("", ",") and not digits.str.contains(",").any():
            return "."
        for mark, groups in ((".", ",.*,"), (",", r"\..*\.")):
            if digits.str.contains(groups).any():
                return mark
        if len(self._marks) == 1:
            return self._marks[0]
        first = unclear & unclear.is_first_distinct()
        advice = "add `decimal: point` or `decimal: comma` to say which mark stands before decimals"
        self.complain_all(columns, first.to_numpy(), f"can be read in two ways; {advice}")
        return "."

    @cached_property
    def _marks(self) -> list[str]:
        digits, units = numbers.parts(self._cells)
        return numbers.shown_marks(digits.filter(units.is_null()))


def read_table(source: TableFile, roles: Roles, *, within: Sequence[str] = ()) -> CellTable:
    """Return the table in a file. Raises TableErrors.

    `within` lists the keys under which a JSON object may hold the table, at any depth.
    """
    path = as_input(source.file)
    unknown = [role for role in source.columns or () if role not in roles]
    if unknown or path.content is None:
        problems = [f"`columns` has no role `{role}`; {hint(role, roles)}" for role in unknown]
        problems += [path.problem or "a folder, not a file"] if path.content is None else []
        raise TableErrors([_error(source, 0, 0, problem) for problem in problems])
    try:
        grid = grid_of(
            path.content,
            PurePath(path.removesuffix(".gz")).stem,
            known=_counter(source, roles),
            sheet=source.sheet,
            within=within,
            encoding=source.encoding and CODE_PAGES[source.encoding],
        )
    except TextError as error:
        flaws = [_error(source, flaw.line, flaw.column, flaw.message) for flaw in error.flaws]
        raise TableErrors(flaws) from None
    if not grid.rows:
        raise TableErrors([_error(source, 0, 0, "the file is empty")])
    return CellTable(source, roles, grid)


def remembered(read: Callable[[Source], Result]) -> Callable[[Source], Result]:
    """Cache the last results and errors of a reader, by its settings and the content of its files.

    Rules, estimates and every replicate ask for the same table. They must not change the result.
    """
    known: dict[object, Result | TableErrors] = {}

    @wraps(read)
    def cached(source: Source) -> Result:
        key = (repr(source), *_contents(source))
        if key not in known:
            if len(known) == _REMEMBERED:
                del known[next(iter(known))]
            try:
                known[key] = read(source)
            except TableErrors as errors:
                known[key] = TableErrors(list(errors.errors))
        found = known[key]
        if isinstance(found, TableErrors):
            raise TableErrors(list(found.errors))
        return found

    return cached


def table_findings(path: Path, read: Callable[[Any], object], source: object) -> Iterator[Finding]:
    """Yield the errors of a table, placed at the key `file` of the settings at `path`."""
    try:
        read(source)
    except TableErrors as errors:
        yield from (((*path, "file"), str(error)) for error in errors.errors)


def folded(name: str) -> str:
    """Return the letters and digits of a name in lower case, without accents."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name).casefold()))


def _contents(source: Any) -> Iterator[bytes | None]:
    if isinstance(source, TableFile) and source.file:
        yield as_input(source.file).content
    if is_dataclass(source):
        for item in fields(source):
            yield from _contents(getattr(source, item.name))


def _error(source: TableFile, line: int, column: int, message: str) -> ScenarioError:
    file = str(source.file)
    return ScenarioError(file, line, column, message if line else f"{file}: {message}")


def _choose(role: str, header: str = "HEADER") -> str:
    return f"name its column with `columns: {{{role}: {header}}}`"


def _floats(plain: pl.Series) -> NDArray[np.float64]:
    return plain.cast(float).to_numpy(writable=True)


def _clean(cell: str) -> str:
    return " ".join(unicodedata.normalize("NFC", cell).replace("\u200b", "").split())


@lru_cache(maxsize=1 << 13)
def _spellings(header: str) -> tuple[str, str]:
    """Return a header folded as it is, and folded without its unit."""
    return folded(header), folded(numbers.without_unit(header[:200]))


def _counter(source: TableFile, roles: Roles) -> Callable[[Row], int]:
    """Return a function that counts the different names of expected columns in a row."""
    names = {
        folded(name) for each in (*roles.values(), (source.columns or {}).values()) for name in each
    }
    return lambda row: len(
        {cell for cell in row[:64] if cell[:1] != "-" and not names.isdisjoint(_spellings(cell))}
    )


def _header_row(rows: Sequence[Row], known: Callable[[Row], int]) -> int:
    """Return the index of the first row with most names of columns, or else with most words."""

    def likelihood(at: int) -> tuple[int, int, int]:
        cells = [cell.strip() for cell in rows[at]]
        words = sum(map(_is_word, cells))
        names, is_comment = known(cells), cells[0].startswith("# ")
        return names if names > 1 else 0, 0 if is_comment else words + names, names

    return max(range(min(len(rows), FIRST_ROWS)), key=likelihood)


def _header(rows: Sequence[Row], top: int) -> tuple[list[str], int]:
    """Return the names of the columns, and the index of the first row of data.

    A row of units below the header becomes part of the names, and a row of dashes is skipped.
    """
    header = [_clean(cell) for cell in rows[top]]
    below = [_clean(cell) for cell in rows[top + 1]] if top + 1 < len(rows) else ["no row"]
    units = [cell.strip("()[]-: ") for cell in below]
    if not all(not unit or numbers.is_unit(unit) for unit in units):
        return header, top + 1
    units += [""] * len(header)
    return [f"{a} ({b})" if b else a for a, b in zip(header, units, strict=False)], top + 2


def _is_word(cell: str) -> bool:
    return cell.lower() not in numbers.NO_VALUE and not _NUMBER.fullmatch(cell)


def _is_total(row: Row) -> bool:
    words = [cell for cell in map(str.strip, row) if _is_word(cell)]
    return len(words) == 1 and folded(words[0]) in _TOTALS
