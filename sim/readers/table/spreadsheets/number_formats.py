"""Writes a stored number as its format shows it, but with all its digits.

A format is a list of sections. Those of xlsx come from a code such as `0.0,,"M"` (ECMA-376 part 1,
section 18.8.31), and those of ods from its styles. This module knows no file.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import lru_cache
from math import ulp
from typing import TypeAlias

EPOCH = datetime(1899, 12, 30)
"""The day from which workbooks usually count."""
_TOKEN = re.compile(
    r'"(?P<quoted>[^"]*)"|\\(?P<escaped>.)|\[\$(?P<currency>[^\]-]*)[^\]]*\]'
    r"|\[(?P<condition>[<>=][^\]]*)\]|[_*].|\[(?![hms]+\])[^\]]*\]|(?P<code>.)"
)
"""A part of a format: three kinds of literal text, a condition, padding, a colour, or a code."""
_SCALING = re.compile(r"(?<=[0#?.]),++(?![0#?])")
"""Commas that no digit follows. Each divides the number by 1,000."""
_CONDITION = re.compile(r"(<=|>=|<>|!=|<|>|=) *(\S+)")
_COMPARISONS = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
    "=": operator.eq,
    "<>": operator.ne,
    "!=": operator.ne,
}
_MULTIPLES = {10**3: "thousand", 10**6: "million", 10**9: "billion", 10**12: "trillion"}
_DAYS_AS_DURATION = 10_000
"""A larger number under the format of a time is a date, of which only the time is shown."""


class Number(str):
    """The text of a cell that holds a number."""

    __slots__ = ()


class ScaledNumber(Number):
    """A number that is shown in thousands or millions, without a letter that says so.

    Its text has the stored value, as in `2 thousand`. `shown` is the text without that word.
    """

    shown: str


@dataclass(frozen=True, slots=True)
class Section:
    """How a format shows the numbers that meet a `condition`, such as `>=1000`."""

    before: str = ""
    codes: str = "0"
    """The placeholders of digits, dates and times, in lower case."""
    after: str = ""
    divisor: float = 1
    condition: str = ""

    @classmethod
    def of(
        cls, parts: Iterable[tuple[str, str]], divisor: float = 1, condition: str = ""
    ) -> Section:
        """Return the section whose parts are each a `code` or a `text`, in the order shown."""
        before = codes = after = ""
        for kind, text in parts:
            if kind == "code":
                codes += text.lower()
            elif codes:
                after += text.strip("°")
            else:
                before += text.strip("°")
        divisor *= 1000 ** len("".join(_SCALING.findall(codes)))
        return cls(before, codes, after.strip(), divisor, condition)

    def applies_to(self, value: float) -> bool:
        """Return whether a number meets the condition, if there is one."""
        test = _CONDITION.search(self.condition)
        return test is None or _COMPARISONS[test[1]](value, float(test[2]))


NumberFormat: TypeAlias = tuple[Section, ...]


@lru_cache(maxsize=256)
def format_of(code: str) -> NumberFormat:
    """Return the sections of a format code of xlsx."""
    sections: list[Section] = []
    parts: list[tuple[str, str]] = []
    condition = ""
    for token in _TOKEN.finditer(re.sub("(?i)general", "0", code) + ";"):
        letter = token["code"]
        if letter == ";":
            # The second of three sections is for negative numbers, unless it says otherwise.
            is_followed = token.end() < len(token.string)
            usual = "<0" if len(sections) == 1 and is_followed else ""
            sections.append(Section.of(parts, condition=condition or usual))
            parts = []
            condition = ""
        elif token["condition"]:
            condition = token["condition"]
        elif letter and letter.isascii() and letter not in "$ ":
            parts.append(("code", letter))
        elif token.lastgroup:
            parts.append(("text", token[token.lastgroup]))
    return tuple(sections)


def section_for(value: float, sections: NumberFormat) -> Section:
    """Return the section that gives a number its unit.

    Negative numbers and zero take that of a positive number, since their own sections only add
    signs or put a dash in the number's place.
    """
    size = abs(value) or ulp(0)
    with_digits = [each for each in sections if re.search("[0#?dmyhs]", each.codes)]
    fitting = [each for each in with_digits if each.applies_to(size)]
    return next(iter(fitting + with_digits), Section())


def format_cell(stored: str, section: Section, epoch: datetime = EPOCH) -> str:
    """Return a number as a date, a time, a percentage, or with its unit."""
    codes = section.codes
    value = float(stored)
    if re.search("[dmyhs]", codes) and 0 <= value < 10**6:
        elapsed = timedelta(milliseconds=round(value * 86_400_000))
        if value >= _DAYS_AS_DURATION or (value >= 1 and "y" in codes) or codes == "d":
            return str(epoch + elapsed).removesuffix(" 00:00:00")
        hours, rest = divmod(elapsed, timedelta(hours=1))
        return f"{hours:02}{str(rest)[1:]}"
    percent = "%" if "%" in codes else ""
    if percent or section.divisor != 1:
        stored = str(value * (100 if percent else 1) / section.divisor)
    text = f"{section.before}{_digits(stored)}{percent} {section.after}".strip()
    if section.divisor == 1 or percent or section.after:
        return Number(text)
    multiple = _MULTIPLES.get(round(section.divisor), section.divisor)
    scaled = ScaledNumber(f"{text} {multiple}")
    scaled.shown = text
    return scaled


def _digits(stored: str) -> str:
    """Return a number without noise. Exactly three decimals could be taken for thousands."""
    text = stored if stored.isdigit() else f"{float(stored):.15g}"
    return text + ("0" if text[-4:-3] == "." else "")
