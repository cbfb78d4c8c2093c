"""Reads the sheets of an xlsx workbook (ECMA-376 part 1, section 18).

Its parts may have any names, and are found through their relationships (part 2).
"""

from __future__ import annotations

import io
import posixpath
import re
from collections.abc import Callable, Iterator
from datetime import datetime
from functools import lru_cache, partial
from itertools import product
from typing import NamedTuple
from xml.etree.ElementTree import Element, iterparse

from sim.readers.table.grid import MAX_COLUMNS, UNCALCULATED, check_size, refuse
from sim.readers.table.spreadsheets.number_formats import EPOCH, format_cell, format_of, section_for
from sim.readers.table.spreadsheets.sheets import Package, Sheet, Tab, attributes, name_of

_BUILT_IN = {
    **dict.fromkeys((5, 6, 7, 8), "$0"),
    **dict.fromkeys((9, 10), "0%"),
    **dict.fromkeys((14, 15, 16, 17, 22, *range(27, 32), 36, *range(50, 59)), "d"),
    **dict.fromkeys((18, 19, 20, 21, 32, 33, 45, 46, 47), "h"),
}
"""What matters of the formats that a workbook names only by their number."""


class _Relationship(NamedTuple):
    id: str
    kind: str
    path: str


def main_part(package: Package) -> str | None:
    """Return the path of the document in a package of Office, or None if it has none."""
    named = [each.path for each in _relationships(package, "") if each.kind == "officeDocument"]
    usual = ["xl/workbook.xml", "xl/workbook.bin"]
    return next((path for path in named + usual if path in package), None)


def tabs(package: Package, path: str) -> Iterator[Tab]:
    """Yield the sheets of the workbook at `path`. Raises TextError for any other document."""
    if path.lower().endswith(".bin"):
        refuse("cannot read an xlsb workbook; save it as xlsx or CSV")
    book = package.optional(path)
    if name_of(book) != "workbook":
        refuse(f"cannot read an Office {name_of(book)}; provide xlsx or CSV")
    related = list(_relationships(package, path))
    by_id = {each.id: each.path for each in related}
    by_kind = {each.kind: each.path for each in related}
    strings = list(map(_string, package.optional(by_kind.get("sharedStrings", ""))))
    codes = _format_codes(package.optional(by_kind.get("styles", "")))
    is_1904 = any(each.get("date1904") in ("1", "true") for each in book)
    text_of = partial(_cell, strings, codes, datetime(1904, 1, 1) if is_1904 else EPOCH)
    # A program that cannot calculate asks the next one that opens the workbook to do so.
    is_stale = any(each.get("fullCalcOnLoad") in ("1", "true") for each in book)
    for sheet in book.iterfind("{*}sheets/*"):
        # A module of macros is listed as a sheet, but has no part.
        if link := attributes(sheet).get("id"):
            is_visible = sheet.get("state", "visible") == "visible"
            read = partial(_sheet, package, by_id[link], text_of, is_stale=is_stale)
            yield Tab(sheet.attrib["name"], is_visible, read)


def _relationships(package: Package, source: str) -> Iterator[_Relationship]:
    """Yield the parts that a part refers to, or with no `source`, those of the whole package."""
    folder, name = posixpath.split(source)
    for link in package.optional(posixpath.join(folder, "_rels", f"{name}.rels")):
        target = link.get("Target", "").replace("\\", "/")
        path = posixpath.normpath(posixpath.join("/", folder, target))
        if path not in package and target in package:
            path = target  # Some programs leave out the slash of an absolute path.
        kind = link.get("Type", "").rpartition("/")[2]
        yield _Relationship(link.get("Id", ""), kind, path.lstrip("/"))


def _format_codes(styles: Element) -> dict[int, str]:
    """Return the format code of each style of cells, by its index."""
    own = styles.iterfind("{*}numFmts/*")
    codes = _BUILT_IN | {int(each.attrib["numFmtId"]): each.get("formatCode", "") for each in own}
    numbers = (int(each.get("numFmtId") or 0) for each in styles.iterfind("{*}cellXfs/*"))
    return {index: codes.get(number, "") for index, number in enumerate(numbers)}


def _sheet(
    package: Package, path: str, text_of: Callable[[Element], str], *, is_stale: bool
) -> Sheet:
    content = package.read(path)
    sheet = Sheet()
    row = 0
    uncalculated_arrays = []
    check_size(content.count(b"</row>") - 1, cells=content.count(b"</v>"))
    for _, element in iterparse(io.BytesIO(content)):
        if element.tag.endswith("}row"):
            row = int(element.get("r", row + 1))
            column = 0
            for cell in element:
                column = _column(cell.get("r", "").rstrip("0123456789")) or column + 1
                formula = cell.find("{*}f")
                if formula is not None and not _has_result(cell, is_stale=is_stale):
                    sheet.put(row, column, UNCALCULATED)
                    if formula.get("t") == "array" and "ref" in formula.attrib:
                        uncalculated_arrays.append(_corners(formula.attrib["ref"]))
                elif text := text_of(cell):
                    sheet.put(row, column, text)
            sheet.hidden += row in sheet.rows and element.get("hidden") in ("1", "true")
            element.clear()
        elif element.tag.endswith("}mergeCell"):
            sheet.merged.append(_corners(element.attrib["ref"]))
    _mark_uncalculated(sheet, uncalculated_arrays)
    return sheet


def _has_result(cell: Element, *, is_stale: bool) -> bool:
    """Return whether a formula was calculated. If not, openpyxl stores nothing and XlsxWriter 0."""
    stored = cell.findtext("{*}v")
    if not stored:
        # Excel stores an empty text as the result of `=""`.
        is_empty_text = stored is not None and cell.get("t") == "str" and not is_stale
        return is_empty_text or cell.find("{*}is") is not None
    return not (is_stale and stored == "0" and cell.get("t", "n") == "n")


def _mark_uncalculated(sheet: Sheet, arrays: list[tuple[int, int, int, int]]) -> None:
    """Mark all cells of some array formulas, of which only the first holds the formula."""
    ranges = [
        (range(top, bottom + 1), range(left, right + 1)) for top, left, bottom, right in arrays
    ]
    check_size(cells=sum(len(rows) * len(columns) for rows, columns in ranges))
    for rows, columns in ranges:
        for row, column in product(rows, columns):
            sheet.put(row, column, UNCALCULATED)


def _corners(reference: str) -> tuple[int, int, int, int]:
    """Return the top, left, bottom and right of a range such as `B2:C9`."""
    ends = re.findall("([A-Z]+)([0-9]+)", reference)
    left, top = ends[0]
    right, bottom = ends[-1]
    return int(top), _column(left), int(bottom), _column(right)


@lru_cache(maxsize=MAX_COLUMNS)
def _column(letters: str) -> int:
    return sum((ord(letter) - 64) * 26**at for at, letter in enumerate(letters[:-5:-1]))


def _string(item: Element) -> str:
    """Return the text of a string, which may consist of runs, without its phonetic hints."""
    text = "".join(t.text or "" for path in ("{*}t", "{*}r/{*}t") for t in item.iterfind(path))
    return re.sub("_x(00[0-9A-F]{2})_", lambda escape: chr(int(escape[1], 16)), text)


def _cell(strings: list[str], codes: dict[int, str], epoch: datetime, cell: Element) -> str:
    parts = {name_of(each): each for each in cell}
    kind = cell.get("t", "n")
    stored = parts["v"].text if "v" in parts else None
    if "is" in parts:
        return _string(parts["is"])
    if not stored or kind == "e":
        return ""
    if kind == "n":
        sections = format_of(codes.get(int(cell.get("s") or 0), ""))
        return format_cell(stored, section_for(float(stored), sections), epoch)
    if kind == "b":
        return "true" if stored == "1" else "false"
    return strings[int(stored)] if kind == "s" else stored
