"""Reads the sheets of an xlsx workbook with openpyxl, and the units that their formats show."""

from __future__ import annotations

import io
import re
import warnings
from datetime import timedelta
from functools import lru_cache
from itertools import product
from typing import Any, TypeAlias

from sim.readers.table.grid import SCALED, UNCALCULATED, check_size
from sim.readers.table.spreadsheets.sheets import ERROR, Sheet, duration_text, number_text

_Place: TypeAlias = tuple[int, int]
"""The row and column of a cell, from 1."""
_Area: TypeAlias = tuple[int, int, int, int]
"""The top row, left column, bottom row and right column of a range of cells."""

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
        book = load_workbook(io.BytesIO(content), read_only=True, keep_links=False)
        sheets: dict[str, Sheet | None] = dict.fromkeys(book.sheetnames)
        for tab in book.worksheets:
            if tab.title == wanted if wanted else tab.sheet_state == "visible":
                sheets[tab.title] = _sheet(tab, is_stale=is_stale)
    return sheets


def _sheet(tab: Any, *, is_stale: bool) -> Sheet:
    """Return the cells of a read-only worksheet."""
    cells, formulas, merged = _parse(tab)
    for top, left, bottom, right in merged:
        # Only the first cell of a merged range is shown, but the others may keep their old values.
        for place in _within(cells, (top, left, bottom, right)):
            if place != (top, left):
                del cells[place]
    texts = {place: _text(cell) for place, cell in cells.items()}
    for top, left, bottom, right in formulas:
        check_size(cells=(bottom - top + 1) * (right - left + 1))
        for place in product(range(top, bottom + 1), range(left, right + 1)):
            result = cells.get(place)
            value = result.value if result else None
            # openpyxl stores no result, XlsxWriter 0, and Excel an empty text for `=""`.
            is_open = value is None and (is_stale or not result or result.data_type != "str")
            if is_open or (is_stale and value == 0):
                texts[place] = UNCALCULATED
    sheet = Sheet(merged=merged)
    for (row, column), text in sorted(texts.items()):
        if text:
            sheet.rows.setdefault(row, {})[column] = text
    check_size(max(sheet.rows, default=1) - 1, max(map(max, sheet.rows.values()), default=0))
    return sheet


def _within(cells: dict[_Place, Any], area: _Area) -> list[_Place]:
    """Return the places of the stored cells in an area, which may span the whole sheet."""
    rows = range(area[0], area[2] + 1)
    columns = range(area[1], area[3] + 1)
    if len(rows) * len(columns) < len(cells):
        return [place for place in product(rows, columns) if place in cells]
    return [(row, column) for row, column in cells if row in rows and column in columns]


def _parse(tab: Any) -> tuple[dict[_Place, Any], list[_Area], list[_Area]]:
    """Return a worksheet's stored cells, the areas that formulas fill, and the merged areas.

    openpyxl's public readers give either the formulas or their results, and would need two passes.
    """
    from openpyxl.cell.read_only import ReadOnlyCell
    from openpyxl.worksheet._reader import FORMULA_TAG, WorkSheetParser

    formulas: list[_Area] = []

    class ResultParser(WorkSheetParser):
        def parse_cell(self, element: Any) -> dict[str, Any]:
            cell: dict[str, Any] = super().parse_cell(element)
            if (formula := element.find(FORMULA_TAG)) is not None:
                # Only the first cell of an array formula holds the formula.
                is_array = formula.get("t") == "array"
                own = cell["row"], cell["column"], cell["row"], cell["column"]
                formulas.append(_area(formula.get("ref")) if is_array else own)
            return cell

    book = tab.parent
    dates = book.epoch, book._date_formats, book._timedelta_formats
    with tab._get_source() as source:
        parser = ResultParser(source, tab._shared_strings, True, *dates)
        found = (cell for _, row in parser.parse() for cell in row)
        cells = {(cell["row"], cell["column"]): ReadOnlyCell(tab, **cell) for cell in found}
    merged = parser.merged_cells.mergeCell if parser.merged_cells else ()
    return cells, formulas, [_area(each.ref) for each in merged]


def _area(reference: str) -> _Area:
    """Return the area that a reference such as `B2:C5` names."""
    from openpyxl.worksheet.cell_range import CellRange

    named: Any = CellRange(reference)
    return named.min_row, named.min_col, named.max_row, named.max_col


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
