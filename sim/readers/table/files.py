"""The one reader of the tables that scenarios name: latencies, validators, load, prices, incidents.

`read_table` finds the header below any title rows and returns a `CellTable` of text cells. The
caller asks for columns by role, such as "stake", and for their cells as text, numbers or
quantities. Bad cells are collected, so that `CellTable.check` reports all of them at once, and
`CellTable.account` says what was read. Polars is imported only when a table is read.

A `CellTable` is built in three steps: `cells` holds the text, `columns` finds the roles, and
`amounts` reads the numbers.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from functools import partial
from pathlib import PurePath

from sim.inputs.errors import TableErrors, error_at
from sim.inputs.source import TableFile
from sim.readers.table.amounts import CellTable
from sim.readers.table.errors import text_errors
from sim.readers.table.formats import grid_of
from sim.readers.table.headers import Roles, choose, name_counter
from sim.readers.table.json import Recogniser
from sim.settings.input_files import as_input
from sim.settings.spellings import hint

__all__ = ["CellTable", "Roles", "choose", "content_of", "read_table"]


def read_table(
    source: TableFile,
    roles: Roles,
    *,
    within: Sequence[str] = (),
    recognise: Recogniser | None = None,
    with_totals: bool = False,
) -> CellTable:
    """Return the table in a file. Raises TableErrors.

    `within` lists the keys under which a JSON object may hold the table, at any depth, unless
    `recognise` knows its format. Rows that begin with a word such as `Total` or `Average` are left
    out, unless the caller asks for them.
    """
    split = partial(
        grid_of,
        content_of(source, roles),
        PurePath(source.file.removesuffix(".gz")).stem,
        sheet=source.sheet,
        within=within,
        recognise=recognise,
        encoding=source.encoding,
    )
    with text_errors(source):
        grid = split(known=name_counter(source, roles))
        # A title such as `RTT (ms)` must not pass for the header of a table with one column.
        if grid.widest == 1 and grid.rows[1:] and re.search(r"[,;|] ?[^\W\d]", grid.rows[1][0]):
            grid = split(known=lambda row: 0)
    if not grid.rows:
        raise TableErrors([error_at(source, 0, 0, "the file is empty")])
    table = CellTable(source, roles, grid)
    if not with_totals and source.totals != "keep":
        table.leave_out_summaries()
    return table


def content_of(source: TableFile, roles: Collection[str]) -> bytes:
    """Return the bytes of a file. Raises TableErrors, also if `columns` has an unknown role."""
    path = as_input(source.file)
    unknown = [role for role in source.columns or () if role not in (*roles, "unit")]
    if unknown or path.content is None:
        problems = [f"unknown role `{role}` in `columns`; {hint(role, roles)}" for role in unknown]
        problems += [path.problem or "is a folder, not a file"] if path.content is None else []
        raise TableErrors([error_at(source, 0, 0, problem) for problem in problems])
    return path.content
