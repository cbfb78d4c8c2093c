"""Reads the time stamps of a table, and maps them to simulated time."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta, tzinfo
from decimal import Decimal
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

from sim.settings.fields import Text, decimal, settings
from sim.settings.quantities import DURATION
from sim.settings.table_files import CellTable, TableErrors, TableFile
from sim.settings.table_numbers import header_unit

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_DAY_AND_MONTH = re.compile(r"([0-9]{1,2})([./-])([0-9]{1,2})\2([0-9]{4})(?![0-9])")
_YEAR_FIRST = re.compile(r"([0-9]{4})([./-])([0-9]{1,2})\2([0-9]{1,2})")
_WITH_MONTH = re.compile(
    r"(?:([0-9]{1,2})\.?[ -])?([A-Za-z]{3})[a-z]*\.?[ -](?:([0-9]{1,2}),? )?([0-9]{4})"
)
_MONTHS = "jan feb mar apr may jun jul aug sep oct nov dec".split()  # noqa: SIM905
_CLOCK = re.compile(r"[T, ]+([0-9]{1,2})(:[0-9:.,]+) ?([AaPp][Mm])? ?(?:UTC|GMT)?(Z|[-+][0-9:]+)?")
_NUMBER = re.compile(r"[-+]?[0-9][0-9.,' ]*(?:[eE][-+]?[0-9]+)?")
_FIRST_UNIX_TIME = 10**8
"""Smaller numbers (before 1973) are not taken for Unix times."""
_LAST_NS = 2**62


@settings
class DatedFile(TableFile):
    """A table with time stamps, of which a run replays a window."""

    start: Annotated[str, Text(60, what="a time")] | None = None
    """The time in the table at which the run starts, such as `2024-11-21 09:15`. Default: the first
    time in the table."""
    speed_micro: Annotated[int, decimal("0.001", "1000000")] | None = None
    """Seconds of the table that pass in one simulated second. Default: 1."""
    time_zone: Annotated[str, Text(60, what="a time zone")] | None = None
    """Time zone of the times that name none, such as `Europe/Berlin`. Default: UTC."""
    dates: Literal["day_first", "month_first"] | None = None
    """How to read a date like `01/02/2024`. Default: as the other dates of the table show."""

    def simulated_ns(self, elapsed_ns: int) -> int:
        """Return the simulated time for a time in the table that is counted from `start`."""
        return elapsed_ns * 10**6 // (self.speed_micro or 10**6)


class TimeReader:
    """Reads the times in some columns of a table as nanoseconds, and notes the bad ones.

    Times count from 1970, unless the table has plain numbers with a unit, such as `time (s)`.
    """

    def __init__(self, table: CellTable, source: DatedFile, columns: Sequence[str]) -> None:
        self._table = table
        self._zone = _zone(table, source.time_zone)
        self._is_calendar = True
        self._is_day_first = source.dates and source.dates == "day_first"
        texts = (text for column in columns for text in table.texts(column) if text)
        dates = [] if source.dates else list(filter(None, map(_DAY_AND_MONTH.match, texts)))
        if any(date[2] == "." or int(date[1]) > 12 for date in dates):
            self._is_day_first = True
        elif any(int(date[3]) > 12 for date in dates):
            self._is_day_first = False

    def times_ns(self, column: str, blank: Sequence[str] = ()) -> list[int | None]:
        """Return the times of a column, or None where a cell is empty, bad or in `blank`."""
        cells, found = self._table.texts(column), list[int | None]()
        texts = [text if text and text.lower() not in blank else None for text in cells]
        if texts == cells and all(map(_is_number, filter(None, texts))):
            return self._counted(column)
        for row, text in enumerate(texts):
            try:
                found.append(self._moment_ns(text) if text else None)
            except TableErrors:
                raise
            except ValueError as error:
                self._table.complain(row, column, str(error))
                found.append(None)
        return found

    def stated_ns(self, key: str, text: str | None, default_ns: int) -> int:
        """Return the time that a key of the scenario states. Raises TableErrors."""
        try:
            if text is None:
                return default_ns
            return self._moment_ns(text) if self._is_calendar else DURATION.parse(text)
        except TableErrors:
            raise
        except ValueError as error:
            self._table.fail(f"`{key}`: {error}")

    def text(self, time_ns: int) -> str:
        """Return a time as a scenario can state it."""
        if not self._is_calendar:
            return DURATION.format(time_ns)
        moment = (_EPOCH + timedelta(microseconds=time_ns // 1000)).astimezone(self._zone)
        return f"{moment:%Y-%m-%d %H:%M:%S}"

    def _counted(self, column: str) -> list[int | None]:
        """Return a column of numbers: Unix times in any unit, or times in the header's unit."""
        numbers, unit = self._table.decimals(column), header_unit(column, DURATION)
        first = min((number for number in numbers if number is not None), default=None)
        if first is None:
            return [None] * len(numbers)
        scale = int(DURATION.units[unit]) if unit else _unix_scale(first)
        self._is_calendar = first * scale >= _FIRST_UNIX_TIME * 10**9
        if not unit and not self._is_calendar:
            self._table.fail(
                f"the times in `{column}`, such as {first}, could be seconds or a spreadsheet's "
                f"serial dates; format them as dates, or name their unit, as in `{column} (s)`"
            )
        found = [None if number is None else int(number * scale) for number in numbers]
        for row, time_ns in enumerate(found):
            if time_ns is not None and not 0 <= time_ns < _LAST_NS:
                self._table.complain(row, column, f"`{numbers[row]}` is out of range")
                found[row] = None
        return found

    def _moment_ns(self, text: str) -> int:
        """Return the time that a text names. Raises ValueError with the cause."""
        if re.fullmatch(r"[0-9]{9,19}(?:\.[0-9]+)?", text):
            return int(Decimal(text) * _unix_scale(Decimal(text)))
        moment = _iso(text) or _iso(self._rewritten(text))
        if moment is None or not 1970 < moment.year < 2116:
            raise ValueError(f"`{text:.60}` is not a time like `2024-11-21 09:15:00`")
        moment = moment if moment.tzinfo else moment.replace(tzinfo=self._zone)
        return (moment - _EPOCH) // timedelta(microseconds=1) * 1000

    def _rewritten(self, text: str) -> str:
        """Return a time in the form of ISO 8601, or an empty text."""
        if date := _YEAR_FIRST.match(text):
            year, month, day = date[1], date[3], date[4]
        elif date := _DAY_AND_MONTH.match(text):
            if self._is_day_first is None and int(date[1]) != int(date[3]):
                self._table.fail(
                    f"`{date[0]}` can be read in two ways; add `dates: day_first` or "
                    "`dates: month_first`"
                )
            year, month, day = date.group(4, 3, 1) if self._is_day_first else date.group(4, 1, 3)
        elif (date := _WITH_MONTH.match(text)) and date[2].lower() in _MONTHS:
            year, month, day = date[4], str(_MONTHS.index(date[2].lower()) + 1), date[1] or date[3]
        else:
            return ""
        clock = _CLOCK.fullmatch(text[date.end() :] or " 0:00")
        if clock is None or day is None:
            return ""
        hour = int(clock[1]) % 12 + 12 * (clock[3].lower() == "pm") if clock[3] else int(clock[1])
        zone = clock[4] or ("Z" if text.endswith(("UTC", "GMT")) else "")
        return f"{year}-{month:0>2}-{day:0>2}T{hour:02}{clock[2]}{zone}"


def _is_number(text: str) -> bool:
    is_date = _DAY_AND_MONTH.match(text) or _YEAR_FIRST.match(text)
    return not is_date and _NUMBER.fullmatch(text) is not None


def _iso(text: str) -> datetime | None:
    with suppress(ValueError):
        return datetime.fromisoformat(text)
    return None


def _unix_scale(number: Decimal) -> int:
    """Return the nanoseconds in the unit of a Unix time, which its size gives away."""
    return next((10**power for power in (9, 6, 3) if number * 10**power < 10**19), 1)


def _zone(table: CellTable, name: str | None) -> tzinfo:
    try:
        return UTC if name in (None, "UTC") else ZoneInfo(str(name))
    except (KeyError, ValueError, OSError):
        table.fail(f"`time_zone`: `{name}` is not known; write it like `Europe/Berlin`")
