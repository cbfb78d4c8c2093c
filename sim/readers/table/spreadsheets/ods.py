"""Reads the sheets of an ods workbook (OpenDocument part 3, section 9).

calamine gives 0.6 for both `60 %` and `0.6 ms`, so the cells come from the element tree.
"""

from __future__ import annotations

import re
from datetime import timedelta
from itertools import product
from xml.etree.ElementTree import Element, fromstring

from sim.inputs.units import compound_ns
from sim.readers.table.grid import UNCALCULATED, check_size
from sim.readers.table.spreadsheets.sheets import ERROR, Sheet, duration_text, number_text


def ods_sheets(content: bytes, wanted: str | None) -> dict[str, Sheet | None]:
    """Return each sheet of `content.xml` by its name, with None unless `wanted` or else visible."""
    root = fromstring(content)
    styles = root.iterfind("{*}automatic-styles/*")
    hidden = [
        _keys(s)["name"] for s in styles if any(_keys(p).get("display") == "false" for p in s)
    ]
    sheets = {}
    for table in root.iterfind("{*}body/*/{*}table"):
        has = _keys(table)
        is_read = has["name"] == wanted if wanted else has.get("style-name") not in hidden
        sheets[has["name"]] = _sheet(table) if is_read else None
    return sheets


def _keys(element: Element) -> dict[str, str]:
    """Return the attributes of an element without their namespaces."""
    return {key.rpartition("}")[2]: text for key, text in element.items()}


def _sheet(table: Element) -> Sheet:
    """Return the cells of a table, in which equal neighbours are written once."""
    sheet = Sheet()
    top = 1
    for row in table.iterfind(".//{*}table-row"):
        height = int(_keys(row).get("number-rows-repeated", 1))
        left = 1
        for cell in row:
            has = _keys(cell)
            width = int(has.get("number-columns-repeated", 1))
            if text := _text(cell, has):
                check_size(len(sheet.rows) + height - 1, left + width - 1)
                for line, column in product(range(top, top + height), range(left, left + width)):
                    sheet.rows.setdefault(line, {})[column] = text
                down, across = (
                    int(has.get(f"number-{it}-spanned", 1)) for it in ("rows", "columns")
                )
                sheet.merged += [(top, left, top + down - 1, left + across - 1)] * (
                    down * across > 1
                )
            left += width
        top += height
    return sheet


def _text(cell: Element, has: dict[str, str]) -> str:
    """Return the value of a cell with the attributes `has` as text."""
    shown = " ".join(map(_paragraph, cell.iterfind("{*}p"))).strip()
    # LibreOffice marks an error in a second `value-type`, which has a namespace of its own.
    if any(key.endswith("}value-type") and text == "error" for key, text in cell.items()):
        return ERROR
    # A program that calculates shows the result. Others leave the value out, or write a 0.
    is_text = has.get("value-type") == "string" and cell.find("{*}p") is not None
    if "formula" in has and not (shown or is_text or float(has.get("value") or 0)):
        return UNCALCULATED
    if "date-value" in has:
        return has["date-value"].replace("T", " ").removesuffix(" 00:00:00")
    if elapsed_ns := compound_ns(has.get("time-value", "")):
        return duration_text(timedelta(microseconds=elapsed_ns // 1000))
    if "value" not in has:
        return has.get("boolean-value") or shown or has.get("string-value", "")
    value = int(has["value"]) if has["value"].isdecimal() else float(has["value"])
    if has.get("value-type") == "percentage":
        return number_text(100 * value, "", "%")
    signs = re.fullmatch(r"[-(\u2212]?(\D*?)-?[.,]?\d(?:.*\d)?[.,]?(\D*?)\)?", shown)
    before, after = signs.groups() if signs else ("", "")
    if currency := has.get("currency"):
        return number_text(value, "", " ".join([currency, *re.findall(r"(?:/|per ).*", after)]))
    return number_text(value, before, after)


def _paragraph(element: Element) -> str:
    """Return the text of a paragraph without its comments. Blanks may be elements of their own."""
    if element.tag.endswith(("}s", "}tab", "}line-break", "}annotation")):
        return " "
    return (element.text or "") + "".join(_paragraph(it) + (it.tail or "") for it in element)
