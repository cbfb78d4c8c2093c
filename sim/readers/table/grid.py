"""The rows of text cells that every format of table is split into, and the limits on their size."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NoReturn, TypeAlias

from sim.text import TextError, TextProblem

MAX_ROWS = 1_000_000
MAX_COLUMNS = 2_048
MAX_CELLS = 5_000_000

Row: TypeAlias = Sequence[str]
Locator: TypeAlias = Callable[[int], tuple[int, int]]
"""Returns the line and the column at which the row with a number begins."""

UNCALCULATED = "a formula without a stored value"
SCALED = "a number that its format scales"
UNKNOWN_CELLS = {
    UNCALCULATED: (
        "this formula has no calculated value; recalculate and save the workbook in a spreadsheet "
        "program, or replace the formula with its value"
    ),
    SCALED: (
        "this cell's format shows it in thousands or millions, so the header may describe either "
        "number; change the format to General"
    ),
}
"""The texts that stand for values which a file leaves open, and the error if one is needed."""


@dataclass(slots=True)
class Grid:
    """The rows of a file that are not empty, each with its line, counted from 1.

    In JSON and Parquet the first row is known to be the header, and there are no lines: the rows
    after the header are counted from 1.
    """

    has_lines: bool = True
    separator: str = ""
    is_workbook: bool = False
    rows: list[Row] = field(default_factory=list)
    lines: list[int] = field(default_factory=list)
    widest: int = 0
    around: dict[str, str] = field(default_factory=dict)
    """The single values of a JSON file outside its lists, under keys such as `result.total`."""
    other_lists: dict[str, int] = field(default_factory=dict)
    """The lengths of the further lists of objects in a JSON file, under such keys."""
    missing_page: str | None = None
    """What shows that a page is missing before a JSON file's response, or among several."""
    changes: Sequence[str] = ()
    """How a file of a known format says that its rows change later, in phrases."""
    format: str = ""
    """The key of the known format that a JSON file has, if the reader recognised one."""
    is_gathered: bool = False
    """Whether `sheet` has taken the rows from several lists, or from inside a list."""
    remarks: list[str] = field(default_factory=list)
    """What a person should know about the way in which the file was read."""
    title: str | None = None
    """If this is set, the header has been found: it is the first row, and all others are data."""
    locate: Locator | None = None
    """Where rows are not lines, this may find them in the file."""

    @classmethod
    def counted(cls, rows: Iterable[Row]) -> Grid:
        """Return the grid of a header and its rows."""
        grid = cls(has_lines=False)
        for number, row in enumerate(rows):
            grid.add(number, row)
        return grid

    def add(self, line: int, row: Row) -> None:
        """Append a row unless it is empty. Raises TextError beyond the limits."""
        if any(map(str.strip, row)):
            self.rows.append(row)
            self.lines.append(line)
            self.widest = max(self.widest, len(row))
            check_size(len(self.rows) - 1, self.widest)


def refuse(message: str, line: int = 0, column: int = 0) -> NoReturn:
    """Raise TextError. Without a line, the error concerns the whole file."""
    raise TextError(TextProblem(line, column, message))


def check_size(rows: int = 0, columns: int = 0, cells: int = 0) -> None:
    """Raise TextError if a table is beyond the limits."""
    if rows > MAX_ROWS:
        refuse(f"more than {MAX_ROWS:,} rows")
    if columns > MAX_COLUMNS:
        refuse(f"more than {MAX_COLUMNS:,} columns")
    if max(rows * columns, cells) > MAX_CELLS:
        refuse(f"more than {MAX_CELLS:,} cells")
