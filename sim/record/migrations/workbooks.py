"""Rewrite a workbook that an earlier release stored, so that its cells mean what they did.

A cell with an error was empty. A number that its format scales was read as shown if the format or
a heading above it gave it a unit or a multiple, and otherwise as stored.
"""

from __future__ import annotations

import io
import re
import warnings
from collections.abc import Iterable, Iterator, Sequence
from itertools import repeat
from typing import Any
from xml.etree.ElementTree import Element, fromstring, tostring
from zipfile import ZipFile, ZipInfo

from sim.readers.table.spreadsheets.xlsx import SCALING
from sim.readers.table.units import title_notation

_HEADING_ROWS = 40
_MOST_COLUMNS = 1024
_OFFICE = "{urn:oasis:names:tc:opendocument:xmlns:office:1.0}"
_STYLE = "{urn:oasis:names:tc:opendocument:xmlns:style:1.0}"
_TABLE = "{urn:oasis:names:tc:opendocument:xmlns:table:1.0}"
_DEFAULT_STYLE = f"{_TABLE}default-cell-style-name"
_FACTOR = "{urn:oasis:names:tc:opendocument:xmlns:datastyle:1.0}display-factor"


def current_workbook(content: bytes) -> bytes:
    """Return an xlsx or ods workbook without errors and scaled numbers."""
    archive = ZipFile(io.BytesIO(content))
    return _current_ods(archive) if "content.xml" in archive.namelist() else _current_xlsx(content)


def _has_unit_above(headings: Iterable[Sequence[Any]], column: int) -> bool:
    """Return whether a title, or a header at a column's index, has a unit or a multiple."""
    for row in headings:
        filled = {at: value for at, value in enumerate(row) if value not in (None, "")}
        if filled and all(isinstance(value, str) for value in filled.values()):
            stated = title_notation(
                filled.popitem()[1] if len(filled) == 1 else filled.get(column, "")
            )
            if stated.multiple != 1 or stated.of:
                return True
    return False


def _current_xlsx(content: bytes) -> bytes:
    """Return a workbook as it is, or rewritten with the results of its formulas."""
    from openpyxl import load_workbook

    with warnings.catch_warnings(action="ignore"):  # They concern what saving loses.
        book = load_workbook(io.BytesIO(content), data_only=True)
    is_changed = False
    for tab in book.worksheets:
        top = list(tab.iter_rows(max_row=_HEADING_ROWS, values_only=True))
        # `iter_rows` would create every cell up to the farthest, which may have only a format.
        for cell in list(tab._cells.values()):
            code = next(filter(SCALING.search, cell.number_format.split(";")), "")
            if cell.data_type == "e":
                cell.value = None
            elif code and isinstance(cell.value, int | float):
                commas = SCALING.findall(code)[0]
                has_sign = re.search(r'["\\]\s*[^\s"\\)]', SCALING.split(code)[-1])
                if has_sign or _has_unit_above(top[: cell.row - 1], cell.column - 1):
                    cell.value /= 1000 ** len(commas)
                cell.number_format = SCALING.sub("", code)
            else:
                continue
            is_changed = True
    if not is_changed:
        return content
    book.calculation.fullCalcOnLoad = False
    book.save(written := io.BytesIO())
    return written.getvalue()


def _current_ods(archive: ZipFile) -> bytes:
    """Return a workbook that holds only the rewritten `content.xml` of an archive."""
    root = fromstring(archive.read("content.xml"))
    shared = [fromstring(archive.read(it)) for it in archive.namelist() if it == "styles.xml"]
    factors = _factors([*shared, root])
    for table in root.iter(f"{_TABLE}table"):
        columns = _repeated(table.iter(f"{_TABLE}table-column"))
        defaults = {at: it.get(_DEFAULT_STYLE) for at, it in enumerate(columns)}
        headings: list[list[Any]] = []
        for row in table.iter(f"{_TABLE}table-row"):
            cells = list(_repeated(row))
            for cell in dict.fromkeys(cells):
                column = cells.index(cell)
                style = cell.get(f"{_TABLE}style-name") or row.get(_DEFAULT_STYLE)
                factor = factors.get(style or defaults.get(column))
                if any(key.endswith("}value-type") and it == "error" for key, it in cell.items()):
                    cell[:] = []
                    cell.attrib = {key: it for key, it in cell.items() if "}number-" in key}
                elif factor and (stored := cell.get(f"{_OFFICE}value")):
                    has_sign = "".join(cell.itertext()).strip()[-1:].isalpha()
                    if has_sign or _has_unit_above(headings, column):
                        cell.set(f"{_OFFICE}value", str(float(stored) / factor))
            if len(headings) < _HEADING_ROWS:
                headings.append(
                    [0 if it.get(f"{_OFFICE}value") else "".join(it.itertext()) for it in cells]
                )
    with ZipFile(written := io.BytesIO(), "w") as rewritten:
        rewritten.writestr(ZipInfo("content.xml"), tostring(root))
    return written.getvalue()


def _repeated(elements: Iterable[Element]) -> Iterator[Element]:
    """Yield each cell or column of ods once for every column that it stands for."""
    for each in elements:
        count = int(each.get(f"{_TABLE}number-columns-repeated", 1))
        yield from repeat(each, min(count, _MOST_COLUMNS))


def _factors(roots: list[Element]) -> dict[str | None, float]:
    """Remove the factors by which the styles of ods divide numbers, and return them by style."""
    styles = [each for root in roots for each in root.iter() if f"{_STYLE}name" in each.attrib]
    factors: dict[str | None, float] = {}
    for style in styles:
        name = style.get(f"{_STYLE}name")
        used = [it.get(f"{_STYLE}apply-style-name") for it in style.iter(f"{_STYLE}map")]
        used += [style.get(f"{_STYLE}data-style-name") or style.get(f"{_STYLE}parent-style-name")]
        own = [float(it.attrib.pop(_FACTOR)) for it in style if _FACTOR in it.attrib]
        if found := own or [factors[it] for it in used if it in factors]:
            factors[name] = found[0]
    return factors
