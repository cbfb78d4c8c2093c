"""Reads a sheet of an xlsx or ods workbook as a person sees it, but with all digits of its numbers.

`spreadsheets` reads the XML directly. Fast libraries hide the formats of numbers, and allocate the
whole rectangle up to the farthest cell.
"""

from __future__ import annotations

import zlib
from xml.etree.ElementTree import ParseError
from zipfile import BadZipFile

from sim.readers.table.grid import Grid, check_size, refuse
from sim.readers.table.spreadsheets import ods, xlsx
from sim.readers.table.spreadsheets.number_formats import Number, ScaledNumber
from sim.readers.table.spreadsheets.sheets import Package, Sheet, Tab
from sim.readers.table.units import title_notation
from sim.settings.quantities import plural
from sim.text import TextError

_DAMAGE = (BadZipFile, zlib.error, EOFError, RuntimeError, ParseError, LookupError, ArithmeticError)
_HEADING_ROWS = 40
"""Titles and headers are looked for in so many rows at the top."""


def workbook_grid(content: bytes, wanted: str | None) -> Grid:
    """Return the rows of the sheet `wanted`, or of the only one with data. Raises TextError."""
    try:
        tabs = _tabs(Package(content))
        names = [tab.name for tab in tabs]
        if wanted is not None and wanted not in names:
            refuse(f"there is no sheet `{wanted}`; sheets: {', '.join(names)}")
        chosen = [tab for tab in tabs if (tab.name == wanted if wanted else tab.is_visible)]
        read = {tab.name: tab.read() for tab in chosen}
    except TextError:
        raise
    except (*_DAMAGE, ValueError):
        refuse("the workbook or ZIP archive is corrupt")
    filled = [name for name, sheet in read.items() if sheet.rows]
    # A sheet of remarks beside the data has only one column.
    filled = [name for name in filled if max(map(len, read[name].rows.values())) > 1] or filled
    if len(filled) > 1:
        refuse(f"several sheets have data ({', '.join(filled)}); choose one with `sheet`")
    return _grid(read[filled[0]]) if filled else Grid()


def _tabs(package: Package) -> list[Tab]:
    if path := xlsx.main_part(package):
        return list(xlsx.tabs(package, path))
    if ods.CONTENT not in package:
        parts = ", ".join(package.names[:3])
        refuse(f"cannot read a ZIP archive ({parts}); provide xlsx or CSV")
    return list(ods.tabs(package))


def _grid(sheet: Sheet) -> Grid:
    """Return the rows of a sheet. Merged text counts for each of its rows.

    A merged number may be meant for each row or for all together, so it is not read as a number.
    """
    grid = Grid(separator="\t", is_workbook=True)
    lines = sorted(sheet.rows)
    columns = {column for cells in sheet.rows.values() for column in cells}
    check_size(len(lines) - 1, max(columns))
    header = next((line for line in lines if len(sheet.rows[line]) > 1), lines[0])
    grid.remarks += _settle_scaled(sheet, lines)
    merged = [m for m in sheet.merged if m[0] > header and m[1] in sheet.rows.get(m[0], ())]
    check_size(cells=sum((abs(m[2] - m[0]) + 1) * (abs(m[3] - m[1]) + 1) for m in merged))
    for top, left, bottom, right in merged:
        text = sheet.rows[top][left]
        wide = columns.intersection(range(left, right + 1)) if isinstance(text, Number) else [left]
        cells = [(r, c) for r in range(top, bottom + 1) if r in sheet.rows for c in wide]
        for row, column in cells if len(cells) > 1 else ():
            sheet.put(row, column, f"merged cells of {text}" if isinstance(text, Number) else text)
    span = range(1, max(columns) + 1)
    for line in lines:
        cells_of_row = sheet.rows.pop(line)
        grid.add(line, [str(cells_of_row.get(at, "")) for at in span])
    if any(m[2] > m[0] for m in merged):
        grid.remarks.append("merged cells apply to every row that they span")
    if sheet.hidden:
        grid.remarks.append(f"{plural(sheet.hidden, 'hidden row')} included")
    return grid


def _settle_scaled(sheet: Sheet, lines: list[int]) -> list[str]:
    """Choose between the shown and the stored value of scaled numbers, and return remarks on that.

    A heading such as `tps (thousands)` or `rtt (ms)` describes the numbers that are shown below it.
    Without one, the format only shortens them, and the stored value counts.
    """
    cells = [
        (line, column, text)
        for line in lines
        for column, text in sheet.rows[line].items()
        if isinstance(text, ScaledNumber)
    ]
    described: dict[int, bool] = {}
    for line, column, text in cells:
        if column not in described:
            above = [sheet.rows[each] for each in lines[:_HEADING_ROWS] if each < line]
            described[column] = any(_gives_scale(row, column) for row in above)
        if described[column]:
            sheet.put(line, column, Number(text.shown))
    remarks = {
        True: "numbers scaled by their cell format are read as displayed, in the header's unit",
        False: "numbers scaled by their cell format are read as stored, as no header has a unit",
    }
    return [remarks[each] for each in dict.fromkeys(described.values())]


def _gives_scale(row: dict[int, str], column: int) -> bool:
    """Return whether a title, or a header in this column, has a multiple or a unit."""
    if any(isinstance(text, Number) for text in row.values()):
        return False
    is_title = len(row) == 1
    stated = title_notation(next(iter(row.values())) if is_title else row.get(column, ""))
    return stated.multiple != 1 or bool(stated.of)
