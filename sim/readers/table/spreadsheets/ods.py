"""Reads the sheets of an ods workbook (OpenDocument part 3, sections 9 and 16)."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import islice, repeat
from xml.etree.ElementTree import Element

from sim.readers.table.grid import MAX_COLUMNS, UNCALCULATED, check_size, refuse
from sim.readers.table.spreadsheets.number_formats import (
    EPOCH,
    NumberFormat,
    Section,
    format_cell,
    section_for,
)
from sim.readers.table.spreadsheets.sheets import Package, Sheet, Tab, attributes, name_of

CONTENT = "content.xml"
_CODES = {
    **dict.fromkeys(("number", "scientific-number", "fraction"), "0"),
    **{name: name[0] for name in ("year", "month", "day", "hours", "minutes", "seconds")},
}
"""The code that xlsx has for each part of a style of numbers."""
_DURATION = re.compile(r"P(?:([0-9]+)D)?T?(?:([0-9]+)H)?(?:([0-9]+)M)?(?:([0-9.]+)S)?")
_PER_DAY = (1, 24, 1_440, 86_400)


class _Styles:
    """The shared styles of a workbook, and those that its content adds."""

    def __init__(self, shared: Element, content: Element) -> None:
        self._styles: dict[tuple[str, str], Element] = {}
        """By family and name. Styles of numbers have no family."""
        for style in (*shared.iterfind("*/*"), *content.iterfind("{*}automatic-styles/*")):
            has = attributes(style)
            self._styles[has.get("family", ""), has.get("name", "")] = style
        self._formats: dict[str, NumberFormat] = {}

    def is_visible(self, table: Element) -> bool:
        """Return whether a sheet is shown."""
        style = self._styles.get(("table", attributes(table).get("style-name", "")), ())
        return not any(attributes(each).get("display") == "false" for each in style)

    def format_of(self, name: str) -> NumberFormat:
        """Return the format of numbers in the cells of a style."""
        if name not in self._formats:
            self._formats[name] = tuple(self._sections(self._data_style(name)))
        return self._formats[name]

    def _data_style(self, name: str) -> str:
        """Return the style of numbers that a style of cells has or inherits."""
        seen = set()
        while name not in seen and ("table-cell", name) in self._styles:
            seen.add(name)
            has = attributes(self._styles["table-cell", name])
            if "data-style-name" in has:
                return has["data-style-name"]
            name = has.get("parent-style-name", "")
        return ""

    def _sections(self, name: str) -> Iterator[Section]:
        """Yield the styles that a style of numbers applies under conditions, and then itself."""
        if (style := self._styles.get(("", name))) is None:
            return
        for rule in map(attributes, style.iterfind("{*}map")):
            if (applied := self._styles.get(("", rule["apply-style-name"]))) is not None:
                yield _section(applied, rule["condition"])
        yield _section(style, "")


def _section(style: Element, condition: str) -> Section:
    parts = []
    divisor = 1.0
    for part in style:
        kind = name_of(part)
        text = part.text or ""
        if kind in _CODES:
            parts.append(("code", _CODES[kind]))
            divisor *= float(attributes(part).get("display-factor", 1))
        elif kind == "text" and "%" in text and name_of(style) == "percentage-style":
            parts += [("code", "%"), ("text", text.replace("%", ""))]
        elif kind in ("text", "currency-symbol"):
            parts.append(("text", text))
    section = Section.of(parts, divisor, condition)
    # Blanks before the number only align it.
    return replace(section, before=section.before.strip())


def tabs(package: Package) -> Iterator[Tab]:
    """Yield the sheets of a workbook. Raises TextError if it is encrypted."""
    if package.optional("META-INF/manifest.xml").find(".//{*}encryption-data") is not None:
        refuse("cannot read a password-protected workbook; save it without a password")
    content = package.optional(CONTENT)
    styles = _Styles(package.optional("styles.xml"), content)
    for table in content.iterfind("{*}body/*/{*}table"):
        name = attributes(table)["name"]
        yield Tab(name, styles.is_visible(table), partial(_sheet, table, styles))


def _column_styles(table: Element) -> Iterator[str]:
    """Yield the style of each column's cells, for those that have none of their own."""
    for has in map(attributes, table.iterfind(".//{*}table-column")):
        count = int(has.get("number-columns-repeated", 1))
        yield from repeat(has.get("default-cell-style-name", ""), count)


def _sheet(table: Element, styles: _Styles) -> Sheet:
    sheet = Sheet()
    of_columns = dict(enumerate(islice(_column_styles(table), MAX_COLUMNS), 1))
    top = 1
    for row in table.iterfind(".//{*}table-row"):
        of_row = attributes(row)
        height = int(of_row.get("number-rows-repeated", 1))
        left = 1
        for cell in row:
            has = attributes(cell)
            width = int(has.get("number-columns-repeated", 1))
            own_style = has.get("style-name") or of_row.get("default-cell-style-name")
            is_filled = bool(_cell(cell, has, ()))
            for column in range(left, left + width) if is_filled else ():
                check_size(height - 1, cells=height * width)
                text = _cell(cell, has, styles.format_of(own_style or of_columns.get(column, "")))
                for line in range(top, top + height):
                    sheet.put(line, column, text)
            bottom = top + int(has.get("number-rows-spanned", 1)) - 1
            right = left + int(has.get("number-columns-spanned", 1)) - 1
            if (bottom, right) != (top, left):
                sheet.merged.append((top, left, bottom, right))
            left += width
        if top in sheet.rows and of_row.get("visibility", "visible") != "visible":
            sheet.hidden += height
        top += height
    return sheet


def _cell(cell: Element, has: dict[str, str], sections: NumberFormat) -> str:
    # LibreOffice marks an error in a second `value-type`, which has a namespace of its own.
    if any(key.endswith("}value-type") and text == "error" for key, text in cell.items()):
        return ""
    if "formula" in has and not _has_result(cell, has):
        return UNCALCULATED
    if "boolean-value" in has:
        return "true" if has["boolean-value"] in ("true", "1") else "false"
    if "value" in has:
        return _number(has, section_for(float(has["value"]), sections))
    if "date-value" in has:
        moment = has["date-value"].replace("T", " ")
        return moment.removeprefix(f"{EPOCH.date()} ").removesuffix(" 00:00:00")
    if duration := _DURATION.fullmatch(has.get("time-value", "")):
        amounts = zip(duration.groups("0"), _PER_DAY, strict=True)
        days = sum(float(amount) / per_day for amount, per_day in amounts)
        return format_cell(str(days), Section(codes="h"))
    return " ".join(map(_text, cell.iterfind("{*}p"))) or has.get("string-value", "")


def _has_result(cell: Element, has: dict[str, str]) -> bool:
    """Return whether a formula was calculated.

    A program that calculates writes the result as a paragraph too. One that does not leaves the
    value out, or writes a 0 in its place.
    """
    is_shown = cell.find("{*}p") is not None
    if has.get("value-type") in ("float", "percentage", "currency"):
        return bool(has.get("value")) and (is_shown or float(has["value"]) != 0)
    return is_shown or any(key.endswith("value") for key in has)


def _number(has: dict[str, str], section: Section) -> str:
    """Return a number under its format. Its type adds a sign that the format lacks."""
    currency = has.get("currency", "")
    signs = section.before + section.after
    if has.get("value-type") == "percentage" and section == Section():
        section = Section(codes="0%")
    elif currency and (not signs or ("$" in signs and currency != "USD")):
        section = replace(section, after=f"{currency} {section.after}".strip())
    return format_cell(has["value"], section)


def _text(element: Element) -> str:
    """Return the text of a paragraph without its comments. Blanks may be elements of their own."""
    if name_of(element) in ("s", "tab", "line-break"):
        return " "
    if name_of(element) == "annotation":
        return ""
    return (element.text or "") + "".join(_text(each) + (each.tail or "") for each in element)
