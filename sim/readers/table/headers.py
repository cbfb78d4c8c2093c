"""Find the header of a table below its titles, and compare the names of columns."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import Literal, TypeAlias

from sim.inputs.source import TableFile
from sim.inputs.units import BRACKETS, notation
from sim.readers.table import numbers
from sim.readers.table.formats import FIRST_ROWS
from sim.readers.table.grid import Row
from sim.readers.table.json_lists import PLUS
from sim.readers.table.rows import flow_text
from sim.settings.spellings import folded

Roles: TypeAlias = Mapping[str, Sequence[str]]
"""The usual names of the column of each role, best first."""
_TIME = re.compile(
    r"(?:\d{4}[-/.]\d\d?[-/.]\d\d?|\d\d?[-/. ](?:\d\d?|[A-Za-z]{3,9})[-/. ]\d{4}"
    r"|[A-Za-z]{3,9} \d\d?,? \d{4}|\d\d?/\d\d?/\d\d)(?:[ T,].*)?"
    r"|\d\d?:\d\d(?::[\d.]+)?(?: ?[APap][Mm])?"
)
"""A date or a time of day."""
UNIX_TIME = re.compile(r"1\d{9}(?:\d{3})?(?:\.\d+)?")


def choose(role: str, header: str = "HEADER") -> str:
    """Return the advice that gives a role to a column."""
    return f"select the column with `columns: {{{role}: {flow_text(header)}}}`"


def clean(cell: str) -> str:
    """Return the text of a cell with single blanks and without invisible ones."""
    return " ".join(unicodedata.normalize("NFC", cell).replace("\u200b", "").split())


@lru_cache(maxsize=1 << 13)
def spellings_of(header: str) -> tuple[str, ...]:
    """Return a header folded: as it is, without units, without brackets, and without both."""
    if header == "__name__":  # Prometheus stores the name of the metric under this label.
        return 4 * (header,)
    bare = BRACKETS.sub("", header[:200])
    names = header, notation(header, is_header=True).name, bare, notation(bare, is_header=True).name
    return tuple(map(folded, names))


def name_counter(source: TableFile, roles: Roles) -> Callable[[Row], int]:
    """Return a function that counts the different names of expected columns in a row."""
    stated = (source.columns or {}).values()
    parts = [part for each in stated for part in each.split(PLUS)]
    names = {folded(name) for each in (*roles.values(), stated, parts) for name in each}
    return lambda row: len(
        {
            c
            for c in row[:64]
            if c[:1] not in "-0123456789" and not names.isdisjoint(spellings_of(c))
        }
    )


def header_row(rows: Sequence[Row], known: Callable[[Row], int]) -> int:
    """Return the index of the first row with most names of columns, or else with most words."""

    def likelihood(at: int) -> tuple[int, ...]:
        cells = [cell.strip() for cell in rows[at]]
        words = sum(map(numbers.is_word, cells))
        names = known(cells)
        is_comment = cells[0].startswith("# ")
        # A title fills one cell, which is not a header if a row near it has several words.
        near = rows[max(0, at - 3) : at + 4]
        is_title = sum(map(bool, cells)) == 1 and any(
            sum(numbers.is_word(c.strip()) for c in row) > 1 for row in (rows[0], *near)
        )
        several_names = names if names > 1 else 0
        text_cells = 0 if is_comment or is_title else words + names
        return several_names, text_cells, names

    return max(range(min(len(rows), FIRST_ROWS)), key=likelihood)


def cell_kind(cell: str) -> Literal["time", "number", "word"] | None:
    """Return what a cell holds, or None if it has no value."""
    cell = clean(cell)
    if _TIME.fullmatch(cell):
        return "time"
    if numbers.is_number(cell):
        return "number"
    return "word" if numbers.is_word(cell) else None


def is_data(rows: Sequence[Row], top: int, *, is_named: bool) -> bool:
    """Return whether the likeliest header is a row of data, because the rows near it are alike.

    `is_named` says that it has the name of an expected column, which only a date outweighs.
    """
    row = rows[top]
    near = rows[top + 1 : top + 6] or rows[max(0, top - 5) : top]
    own = list(map(cell_kind, row))
    others = [
        {cell_kind(each[at]) for each in near if at < len(each)} - {None} for at in range(len(row))
    ]
    pairs = [(kind, kinds) for kind, kinds in zip(own, others, strict=True) if kind and kinds]
    if any(kind == "time" and kinds == {"time"} for kind, kinds in pairs):
        return True
    # pandas numbers unnamed columns, and the corner of a matrix is often empty.
    is_numbered = len(row) > 1 and list(row) == list(map(str, range(len(row))))
    if is_named or is_numbered or not row[0].strip():
        return False
    return any(kind != "word" for kind, _ in pairs) and all(kind in kinds for kind, kinds in pairs)


def title_of(rows: Sequence[Row]) -> str:
    """Return the text of the rows above a header."""
    return ", ".join(filter(None, (clean(cell) for row in rows for cell in row)))


def column_names(rows: Sequence[Row], top: int) -> tuple[list[str], int]:
    """Return the names of the columns, and the index of the first row of data.

    A row of units below the header becomes part of the names, and a row of dashes is skipped.
    """
    header = [clean(cell) for cell in rows[top]]
    below = [clean(cell) for cell in rows[top + 1]] if top + 1 < len(rows) else ["no row"]
    units = [cell.strip("()[]-: ") for cell in below]
    if not all(not unit or is_unit(unit) for unit in units):
        return header, top + 1
    units += [""] * len(header)
    return [f"{a} ({b})" if b else a for a, b in zip(header, units, strict=False)], top + 2


def is_unit(text: str) -> bool:
    """Return whether a text is a unit or a currency, and nothing else."""
    stated = notation(text)
    is_bare = not stated.nouns or bool(stated.periods and len(stated.nouns) == 1)
    return is_bare and bool(stated.has_unit or stated.currency) and not re.search("[0-9]", text)
