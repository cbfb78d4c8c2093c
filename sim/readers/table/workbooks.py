"""Reads a sheet of an xlsx or ods workbook as a person sees it, but with all digits."""

from __future__ import annotations

import io
from itertools import product
from zipfile import ZipFile

from sim.readers.table.grid import Grid, check_size, refuse
from sim.readers.table.spreadsheets.ods import ods_sheets
from sim.readers.table.spreadsheets.sheets import Number, Sheet
from sim.readers.table.spreadsheets.xlsx import xlsx_sheets
from sim.settings.input_files import MAX_BYTES
from sim.text import TextError


def workbook_grid(content: bytes, wanted: str | None) -> Grid:
    """Return the rows of the sheet `wanted`, or of the only one with data. Raises TextError."""
    try:
        sheets = _sheets(content, wanted)
    except TextError:
        raise
    except Exception:  # A damaged part can cause an error of any type.
        refuse("the workbook or ZIP archive is corrupt or password-protected")
    if wanted is not None and wanted not in sheets:
        refuse(f"there is no sheet `{wanted}`; sheets: {', '.join(sheets)}")
    filled = {name: sheet for name, sheet in sheets.items() if sheet and sheet.rows}
    # A sheet of remarks beside the data has only one column.
    wide = {
        name: it for name, it in filled.items() if max(map(len, it.rows.values())) > 1
    } or filled
    if len(wide) > 1:
        refuse(f"several sheets have data ({', '.join(wide)}); choose one with `sheet`")
    return _grid(*wide.values()) if wide else Grid()


def _sheets(content: bytes, wanted: str | None) -> dict[str, Sheet | None]:
    """Return each sheet of an archive by its name, with None unless `wanted` or else visible."""
    archive = ZipFile(io.BytesIO(content))
    names = archive.namelist()
    # XML takes about four times the bytes of CSV for the same cells.
    if sum(each.file_size for each in archive.infolist()) > 4 * MAX_BYTES:
        refuse(f"larger than {4 * MAX_BYTES >> 20} MiB when decompressed")
    if "content.xml" not in names and any(it.lower().endswith(".rels") for it in names):
        return xlsx_sheets(content, wanted)
    if "content.xml" not in names:
        refuse(f"cannot read a ZIP archive ({', '.join(names[:3])}); provide xlsx or CSV")
    if any(b"display-factor" in archive.read(it) for it in names if it.endswith(".xml")):
        refuse("a number format shows cells in thousands or millions; save the workbook as xlsx")
    return ods_sheets(archive.read("content.xml"), wanted)


def _grid(sheet: Sheet) -> Grid:
    """Return the rows of a sheet. Merged text counts for each of its rows.

    A merged number may be meant for each row or for all together, so it is not read as a number.
    """
    grid = Grid(separator="\t", is_workbook=True)
    rows = dict(sorted(sheet.rows.items()))
    width = max(max(cells) for cells in rows.values())
    header = next((line for line, cells in rows.items() if len(cells) > 1), min(rows))
    merged = [m for m in sheet.merged if m[0] > header and m[1] in rows.get(m[0], ())]
    check_size(cells=sum((m[2] - m[0] + 1) * (m[3] - m[1] + 1) for m in merged))
    for top, left, bottom, right in merged:
        text = rows[top][left]
        is_number = isinstance(text, Number)
        columns = range(left, min(right, width) + 1) if is_number else [left]
        cells = [cell for cell in product(range(top, bottom + 1), columns) if cell[0] in rows]
        for line, column in cells if len(cells) > 1 else ():
            rows[line][column] = f"merged cells of {text}" if is_number else text
    for line, filled in rows.items():
        grid.add(line, [str(filled.get(at + 1, "")) for at in range(width)])
    if any(m[2] > m[0] for m in merged):
        grid.remarks.append("merged cells apply to every row that they span")
    return grid
