"""The keys with which a scenario names a table and settles what its file leaves in doubt."""

from __future__ import annotations

from pathlib import PurePath
from typing import Annotated, Literal

from sim.settings.fields import Flag, OneOf, Text, decimal, settings
from sim.settings.input_files import InputPath
from sim.settings.labels import Labels
from sim.text import ENCODINGS


@settings
class TableFile:
    """A table in a file. These keys are needed only if the file is ambiguous."""

    file: Annotated[str, Text(300, what="the path of a table")]
    """Path of a CSV, TSV, JSON, Parquet or xlsx file, which may be gzipped. It is relative to the
    scenario file. In Python, it may be a data frame."""
    columns: dict[str, Annotated[str, Text(200)]] | None = None
    """The column header for each role, or `none` if no column has that role. Default: columns are
    recognised by their usual names."""
    units: dict[str, Annotated[str, Text(60, what="a unit")]] | None = None
    """The unit of a column, by its role or header, such as `{memory: GiB}`, or the meaning of a
    word in the file, such as `{EUR: 1.08 USD}`. Default: taken from the cells and headers."""
    where: Labels | None = None
    """Keeps the rows that have one of the given values in each named column. A value may also be
    `not VALUE` or a comparison such as `"> 0"`. `empty` matches an empty cell, and `line` refers
    to a row's line number. Default: all rows."""
    totals: Literal["drop", "keep"] | None = None
    """How to handle a row that could be either a total or data. Default: it is rejected."""
    partial: Annotated[bool, Flag()] | None = None
    """Whether to accept a file that is evidently only part of a longer list. Default: no."""
    sheet: Annotated[str, Text(200)] | None = None
    """The sheet of a workbook, or the key of a JSON object, that holds the table. `a.b` is the key
    `b` inside `a`, and `a + b` joins two lists. Default: the only one with data."""
    decimal: Literal["point", "comma"] | None = None
    """The decimal mark, for a file whose numbers all look like `1,234`. Default: inferred from the
    numbers."""
    encoding: Annotated[str, OneOf(tuple(ENCODINGS), "encoding")] | None = None
    """The code page of a file that is not Unicode text. Default: none."""

    @property
    def short_name(self) -> str:
        """The name of the file without its folder."""
        return PurePath(self.file).name

    @property
    def is_stored(self) -> bool:
        """Whether the file is a result's copy, which a stricter release must still read."""
        return isinstance(self.file, InputPath) and self.file.is_stored


@settings
class DatedFile(TableFile):
    """A table with time stamps, of which a run replays a window."""

    start: Annotated[str, Text(60, what="a time")] | None = None
    """Timestamp in the table at which the run starts, such as `2024-11-21 09:15`. Default: the
    first timestamp."""
    speed_micro: Annotated[int, decimal("0.001", "1000000")] | None = None
    """Seconds of table time per simulated second. Default: 1."""
    time_zone: Annotated[str, Text(60, what="a time zone")] | None = None
    """Time zone of timestamps that have none, such as `Europe/Berlin` or `UTC+1`. Default: the zone
    in the header, or else UTC."""
    dates: Literal["day_first", "month_first"] | None = None
    """How to read a date like `01/02/2024`. Default: inferred from the table's other dates."""

    def simulated_ns(self, elapsed_ns: int) -> int:
        """Return the simulated time for a time in the table that is counted from `start`."""
        return elapsed_ns * 10**6 // (self.speed_micro or 10**6)
