"""Reads the sheets of an xlsx workbook with calamine, and the units that their formats show.

calamine gives 0.6 for both `60 %` and `0.6 ms`, and 0 for a formula that was never calculated, so
number formats and formulas are looked up in the workbook's parts (ECMA-376 part 1, section 18).
"""

from __future__ import annotations

import io
import posixpath
import re
from datetime import timedelta
from functools import lru_cache
from itertools import islice, product
from typing import Any, TypeAlias
from xml.etree.ElementTree import Element, fromstring, iterparse
from zipfile import ZipFile

from python_calamine import CalamineSheet, CalamineWorkbook, CellError

from sim.readers.table.grid import SCALED, UNCALCULATED, check_size
from sim.readers.table.spreadsheets.sheets import ERROR, Sheet, duration_text, number_text

_Place: TypeAlias = tuple[int, int]
"""The row and column of a cell, from 1."""

_SHARED_PARTS = ("styles", "sharedStrings")
_BUILT_IN = {"9": "0%", "10": "0%", **dict.fromkeys(("5", "6", "7", "8", "42", "44"), "$0")}
"""The predefined number formats that show a unit, by their ids."""
SCALING = re.compile(r"(?<=[0#?.]),++(?![0#?])")
"""The commas in a format that each divide a number by 1,000."""
_LITERAL = re.compile(r'"([^"]*)"|\\(.)|\[\$([^\]-]*)[^\]]*\]|([$ ]|[^ -~])|[_*].|\[[^\]]*\]')
"""Text, a currency, padding, a colour or a condition in a format (ECMA-376 part 1, 18.8.31)."""


def xlsx_sheets(content: bytes, wanted: str | None) -> dict[str, Sheet | None]:
    """Return each sheet by its name, with None unless it is `wanted` or else visible."""
    archive = ZipFile(file := io.BytesIO(content), "a")
    main = next(name for kind, name in _related(archive, "").values() if kind == "officeDocument")
    root = fromstring(_part(archive, main))
    related = _related(archive, main)
    # calamine finds these two parts only under their usual names.
    usual = {it: posixpath.join(posixpath.dirname(main), f"{it}.xml") for it in _SHARED_PARTS}
    for kind, name in related.values():
        if kind in usual and not _part(archive, usual[kind]):
            archive.writestr(usual[kind], _part(archive, name))
    archive.close()
    archive = ZipFile(file)
    codes = _format_codes(fromstring(_part(archive, usual["styles"]) or "<none/>"))
    # A program that cannot calculate asks the next one to do so.
    is_stale = any(it.get("fullCalcOnLoad") in ("1", "true") for it in root.iterfind("{*}calcPr"))
    book = CalamineWorkbook.from_filelike(io.BytesIO(file.getvalue()))
    sheets: dict[str, Sheet | None] = {}
    for tab in root.iterfind("{*}sheets/{*}sheet"):
        title = tab.attrib["name"]
        kind, name = related[next(it for key, it in tab.items() if key.endswith("}id"))]
        is_read = title == wanted if wanted else tab.get("state", "visible") == "visible"
        sheets[title] = None
        if is_read and kind == "worksheet":
            formats, uncalculated = _scan(_part(archive, name), codes, is_stale=is_stale)
            values = book.get_sheet_by_name(title, load_merged_cells=True)
            sheets[title] = _sheet(values, formats, uncalculated)
    return sheets


def _part(archive: ZipFile, name: str) -> bytes:
    """Return a part of a workbook, or nothing if it is absent. Names are case-insensitive."""
    names = (it for it in archive.namelist() if it.replace("\\", "/").lower() == name.lower())
    return next(map(archive.read, names), b"")


def _related(archive: ZipFile, part: str) -> dict[str, tuple[str, str]]:
    """Return the kind and the name of each part that another refers to, by the reference's id."""
    folder, name = posixpath.split(part)
    return {
        each.attrib["Id"]: (
            posixpath.basename(each.attrib["Type"]),
            posixpath.normpath(posixpath.join(folder, each.attrib["Target"])).lstrip("/"),
        )
        for each in fromstring(_part(archive, posixpath.join(folder, "_rels", f"{name}.rels")))
    }


def _format_codes(styles: Element) -> dict[str, str]:
    """Return the number format of each cell style, by the style's index."""
    own = {it.get("numFmtId"): it.get("formatCode", "") for it in styles.iterfind("{*}numFmts/*")}
    ids = (it.get("numFmtId", "") for it in styles.iterfind("{*}cellXfs/{*}xf"))
    return {str(at): own.get(id_, _BUILT_IN.get(id_, "")) for at, id_ in enumerate(ids)}


def _scan(
    part: bytes, codes: dict[str, str], *, is_stale: bool
) -> tuple[dict[_Place, str], set[_Place]]:
    """Return the number format of each filled cell, and the cells of formulas without a result.

    This also checks the size of the sheet, since calamine allocates every cell up to the farthest.
    """
    formats = {}
    formulas = set[_Place]()
    results = set[_Place]()
    line = height = width = 0
    for row in (it for _, it in iterparse(io.BytesIO(part)) if it.tag.endswith("}row")):
        place = line, _ = int(row.get("r", line + 1)), 0
        for cell in row.iterfind("{*}c"):
            place = _place(cell.attrib["r"]) if "r" in cell.attrib else (line, place[1] + 1)
            inner = {it.tag.rpartition("}")[2]: it for it in cell}
            value = inner["v"].text if "v" in inner else None
            last = place
            if (formula := inner.get("f")) is not None:
                # Only the first cell of an array formula holds the formula.
                if formula.get("t") == "array":
                    last = _place(formula.attrib["ref"].rpartition(":")[2])
                check_size(last[0] - 1, last[1])
                formulas.update(product(range(place[0], last[0] + 1), range(place[1], last[1] + 1)))
            # openpyxl stores no result, XlsxWriter 0, and Excel an empty text for `=""`.
            if value not in (None, "0") or (not is_stale and (value or cell.get("t") == "str")):
                results.add(place)
            if inner:
                formats[place] = codes.get(cell.get("s", "0"), "")
                height, width = max(height, last[0]), max(width, last[1])
        check_size(height - 1, width)
        row.clear()
    return formats, formulas - results


def _place(reference: str) -> _Place:
    """Return the place that a reference such as `B5` names."""
    letters = reference.rstrip("0123456789")
    column = sum((int(it, 36) - 9) * 26**at for at, it in enumerate(reversed(letters)))
    return int(reference[len(letters) :]), column


def _sheet(values: CalamineSheet, formats: dict[_Place, str], uncalculated: set[_Place]) -> Sheet:
    """Return the cells of a worksheet as text."""
    rows: list[list[Any]] = values.to_python(skip_empty_area=False, preserve_errors=True)
    texts = {
        (line, column): _text(value, formats[line, column])
        for line, row in enumerate(rows, 1)
        for column, value in enumerate(row, 1)
        if value != ""
    } | dict.fromkeys(uncalculated, UNCALCULATED)
    merged = [(a + 1, b + 1, c + 1, d + 1) for (a, b), (c, d) in values.merged_cell_ranges]
    height, width = len(rows), max(map(len, rows), default=0)
    for top, left, bottom, right in merged:
        # Only the first cell of a merged range is shown, but the others may keep their old values.
        area = product(range(top, min(bottom, height) + 1), range(left, min(right, width) + 1))
        for place in islice(area, 1, None):
            texts.pop(place, None)
    sheet = Sheet(merged=merged)
    for (line, column), text in sorted(texts.items()):
        sheet.rows.setdefault(line, {})[column] = text
    return sheet


def _text(value: object, code: str) -> str:
    """Return the value of a cell with the number format `code` as text."""
    if isinstance(value, CellError):
        return ERROR
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, timedelta):
        return duration_text(value)
    if not isinstance(value, int | float):
        return str(value)
    number = int(value) if value % 1 == 0 and abs(value) < 2**63 else value
    signs = _signs(code)
    return number_text(number * signs[0], *signs[1:]) if signs else SCALED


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
