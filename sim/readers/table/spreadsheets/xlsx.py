"""Reads the sheets of an xlsx workbook with openpyxl, and the units that their formats show."""

from __future__ import annotations

import io
import re
import warnings
from collections.abc import Callable
from datetime import timedelta
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from sim.readers.table.grid import SCALED, UNCALCULATED, check_size
from sim.readers.table.spreadsheets.sheets import ERROR, Sheet, duration_text, number_text

if TYPE_CHECKING:
    from openpyxl import Workbook

SCALING = re.compile(r"(?<=[0#?.]),++(?![0#?])")
"""The commas in a format that each divide a number by 1,000."""
_LITERAL = re.compile(r'"([^"]*)"|\\(.)|\[\$([^\]-]*)[^\]]*\]|([$ ]|[^ -~])|[_*].|\[[^\]]*\]')
"""Text, a currency, padding, a colour or a condition in a format (ECMA-376 part 1, 18.8.31)."""


def xlsx_sheets(content: bytes, wanted: str | None, *, is_stale: bool) -> dict[str, Sheet | None]:
    """Return each sheet by its name, with None unless it is `wanted` or else visible.

    `is_stale` tells that the program which wrote the workbook has not calculated its formulas.
    """
    from openpyxl import load_workbook

    with warnings.catch_warnings(action="ignore"):  # They concern what saving would lose.
        book = load_workbook(io.BytesIO(content), keep_links=False)
        # openpyxl gives either the formulas or their results.
        results = lru_cache(lambda: load_workbook(io.BytesIO(content), data_only=True))
        sheets: dict[str, Sheet | None] = dict.fromkeys(book.sheetnames)
        for tab in book.worksheets:
            if tab.title == wanted if wanted else tab.sheet_state == "visible":
                sheets[tab.title] = _sheet(tab, results, is_stale=is_stale)
    return sheets


def _sheet(tab: Any, results: Callable[[], Workbook], *, is_stale: bool) -> Sheet:
    """Return the cells of a worksheet. `results()` is its workbook with values for formulas."""
    sheet = Sheet(merged=[(m.min_row, m.min_col, m.max_row, m.max_col) for m in tab.merged_cells])
    # Only the first cell of an array formula holds the formula.
    arrays = [tab[it if ":" in it else f"{it}:{it}"] for it in tab.array_formulae.values()]
    in_arrays = {cell for rows in arrays for row in rows for cell in row}
    for cell in written_cells(tab):
        if cell.data_type == "f" or cell in in_arrays:
            result = results()[tab.title].cell(cell.row, cell.column)
            # openpyxl stores no result, XlsxWriter 0, and Excel an empty text for `=""`.
            is_open = result.value is None and (is_stale or result.data_type != "str")
            text = UNCALCULATED if is_open or (is_stale and result.value == 0) else _text(result)
        else:
            text = _text(cell)
        if text:
            sheet.rows.setdefault(cell.row, {})[cell.column] = text
    check_size(max(sheet.rows, default=1) - 1, max(map(max, sheet.rows.values()), default=0))
    return sheet


def written_cells(tab: Any) -> list[Any]:
    """Return the cells that a worksheet stores, row by row.

    `iter_rows` would create every cell up to the farthest, which may have nothing but a format.
    """
    return [cell for _, cell in sorted(tab._cells.items())]


def _text(cell: Any) -> str:
    """Return the value of a cell as text."""
    value = cell.value
    if value is None or cell.data_type == "e":
        return "" if value is None else ERROR
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, timedelta):
        return duration_text(value)
    if not isinstance(value, int | float):
        return str(value).removesuffix(" 00:00:00") if cell.is_date else str(value)
    signs = _signs(cell.number_format)
    return number_text(value * signs[0], *signs[1:]) if signs else SCALED


@lru_cache(maxsize=256)
def _signs(code: str) -> tuple[float, str, str] | None:
    """Return a format's factor and its texts around a number, or None if it scales unmarked."""
    code = re.sub("(?i)general", "0", code)
    bare = _LITERAL.sub(lambda part: " " * len(part[0]), code)
    # The first section with digits is that of positive numbers.
    digits = re.search(r"([^;0#?]*)[0#?](?:[^;]*[0#?])?([^;]*)", bare)
    if digits is None:
        return 1, "", ""
    parts = (_LITERAL.findall(code[slice(*digits.span(side))]) for side in (1, 2))
    before, after = ("".join(map("".join, each)) for each in parts)
    if commas := SCALING.search(bare):
        is_marked = commas.start() < digits.end() and after.strip(" )")
        return (1000 ** -len(commas[0]), before, after) if is_marked else None
    return (100, before, f"%{after}") if "%" in digits[0] else (1, before, after)
