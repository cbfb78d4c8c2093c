"""Reads a date with an optional time of day, in any usual spelling, with dateutil."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import date, datetime, time
from functools import lru_cache

DAY_AND_MONTH = re.compile(r"([0-9]{1,2})([./-])([0-9]{1,2})\2([0-9]{4})(?![0-9])")
"""A date whose spelling does not show which number is the day."""
_DATE = re.compile(
    r"[0-9]{4}([./-])[0-9]{1,2}\1[0-9]|[0-9]{1,2}([./-])[0-9]{1,2}\2[0-9]{4}"
    r"|(?:[0-9]{1,2}\.?[ -])?[A-Za-z]{3,}\.?[ -](?:[0-9]{1,2},? )?[0-9]{4}"
)
_CLOCK = re.compile(r"[T, ]+(?=[0-9]{1,2}:[0-9]{2})")
_TIME_OF_DAY = re.compile(r"([0-9]{1,2})(:[0-9:.,]+) ?([AaPp][Mm])? ?(Z|[-+][0-9:]+)?")
_COMPACT = re.compile(r"((?:199[0-9]|20[0-9]{2})[0-9]{4})((?:[0-9]{2}){0,3}|[0-9]{9})")


def is_date(text: str) -> bool:
    """Return whether a text begins with a date."""
    return _DATE.match(text) is not None


def expanded(text: str) -> str:
    """Return a time such as `202503030800` in the form of ISO 8601, or else an empty text."""
    with suppress(ValueError):
        if found := _COMPACT.fullmatch(text):
            return str(datetime.fromisoformat(f"{found[1]}T{found[2][:6]:0<6}.{found[2][6:]:0<3}"))
    return ""


def moment_of(text: str, *, is_day_first: bool) -> datetime | None:
    """Return the time that a text names, or None if it lacks a day, a month or a full year.

    `is_day_first` applies to dates of the form `DAY_AND_MONTH`.
    """
    with suppress(ValueError):
        return datetime.fromisoformat(text)
    day, *clock = _CLOCK.split(text, maxsplit=1)
    with suppress(ValueError, OverflowError):
        return datetime.combine(_day(day, is_day_first), _time_of_day(*clock))
    return None


@lru_cache(maxsize=1 << 12)
def _day(text: str, is_day_first: bool) -> date:
    """Return a date. Raises ValueError where dateutil would complete it or swap its parts."""
    from dateutil.parser import parse

    if numbers := DAY_AND_MONTH.fullmatch(text):
        day, month = numbers.group(1, 3) if is_day_first else numbers.group(3, 1)
        return date(int(numbers[4]), int(month), int(day))
    first, second = (parse(text, default=datetime(n, n, n), ignoretz=True) for n in (1, 3))
    if first != second or str(first.year) not in text or first.time() != time():
        raise ValueError(text)
    return first.date()


def _time_of_day(text: str = "0:00") -> time:
    """Return a time such as `8:05 PM`. Raises ValueError. dateutil is too slow for each row."""
    found = _TIME_OF_DAY.fullmatch(text)
    if found is None:
        raise ValueError(text)
    hour = int(found[1]) % 12 + 12 * (found[3].lower() == "pm") if found[3] else int(found[1])
    return time.fromisoformat(f"{hour:02}{found[2]}{found[4] or ''}")
