"""Reads the time stamps of a table, and maps them to simulated time."""

from __future__ import annotations

import re
from collections.abc import Hashable, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from itertools import pairwise, takewhile

from sim.inputs.errors import TableErrors
from sim.inputs.source import DatedFile
from sim.inputs.units import BRACKETS, notation
from sim.readers.table.dates import DAY_AND_MONTH, expanded, is_date, moment_of
from sim.readers.table.files import CellTable, choose
from sim.readers.table.rows import flow_text
from sim.readers.table.zones import localise, passes, second_pass, zone_in, zone_named
from sim.settings.quantities import DURATION
from sim.settings.spellings import folded

DAY_NS = 86_400 * 10**9
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_OF_DAY = re.compile(r"[0-9]{1,2}:[0-9]{2}(?![0-9]).*")
_DATE = re.compile(r"[^:]*[0-9]{4}[^:]*")
_WITH_ZONE = re.compile(r"(.*[0-9Mm]) \(?((?![AP]M$)[A-Z][\w/]+(?: ?[-+][0-9:]+)?)\)?")
_ZONE_COLUMN = r"(?:time)?zone(?:name|id)?|tz(?:name|id)?|offset"
_PARTS = ("hour|hr|hh|hourofday", "minute|min|mm", "second|sec|ss")
_SIZES_NS = {
    name + ending: seconds * 10**9
    for name, seconds in (("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1))
    for ending in ("", "s")
}
_NUMBER = re.compile(r"[-+]?[0-9][0-9.,' ]*(?:[eE][-+]?[0-9]+)?")
_FIRST_UNIX_TIME = 10**8
"""Smaller numbers (before 1973) are not taken for Unix times."""
_LAST_NS = 2**62
_ZONE_ADVICE = "set the zone, as in `time_zone: Europe/Berlin` or `time_zone: UTC+1`"


class TimeReader:
    """Reads the times in some columns of a table as nanoseconds, and notes the bad ones.

    Times count from 1970, unless the table has plain numbers with a unit, such as `time (s)`.
    """

    def __init__(
        self,
        table: CellTable,
        source: DatedFile,
        columns: Sequence[str],
        *,
        is_series: bool = False,
    ) -> None:
        """`is_series` tells that `hours` and `minutes` are parts of a time, not of a duration."""
        self._table = table
        self._stated = source.time_zone
        self._parts = [f"(?:{each})s?" if is_series else each for each in _PARTS]
        if self._stated and zone_named(self._stated) is None:
            table.fail(f"unknown `time_zone` `{self._stated}`; use a name such as `Europe/Berlin`")
        self.is_calendar = bool(columns)
        self._sources = {column: self._with_partners(column) for column in columns}
        self._texts = {column: self._join_columns(each) for column, each in self._sources.items()}
        headings = " ".join(name for each in self._sources.values() for name in each)
        self._named = zone_in(headings) or zone_in(table.title)
        self._zone = zone_named(self._stated or self._named) or UTC
        self._unclear: set[str] = set()
        self.zone_column = ""
        self.is_local = False
        """Whether some time was taken for UTC only because nothing names its zone."""
        self._has_zones = False
        self._later_ns: dict[str, dict[int, int]] = {column: {} for column in columns}
        self._is_day_first = source.dates and source.dates == "day_first"
        texts = (text for each in self._texts.values() for text in each if text)
        dates = [] if source.dates else list(filter(None, map(DAY_AND_MONTH.match, texts)))
        if dates and (order := re.search("(?i)(dd)[./-]mm[./-]y|mm[./-]dd[./-]y", headings)):
            self._is_day_first = bool(order[1])
        elif any(date[2] == "." or int(date[1]) > 12 for date in dates):
            self._is_day_first = True
        elif any(int(date[3]) > 12 for date in dates):
            self._is_day_first = False

    def texts(self, column: str) -> list[str | None]:
        """Return the times of a column as they are written, joined with their other parts."""
        return self._texts[column]

    def times_ns(self, column: str, blank: Sequence[str] = ()) -> list[int | None]:
        """Return the times of a column, or None where a cell is empty, bad or in `blank`.

        A time that the clocks show twice gets its first pass, until `settle` is called.
        """
        cells = self._texts[column]
        found = list[int | None]()
        texts = [text if text and text.lower() not in blank else None for text in cells]
        is_compact = not self._table.heading(column).of and all(map(expanded, filter(None, texts)))
        if texts == cells and not is_compact and all(map(_is_number, filter(None, texts))):
            return self._describe_range(column, self._numeric_times(column))
        known: dict[tuple[str, str], list[int]] = {}
        for row, (text, zone) in enumerate(zip(texts, self._zones(column), strict=True)):
            try:
                if text and (text, zone) not in known:
                    known[text, zone] = self._passes_ns(is_compact * expanded(text) or text, zone)
            except TableErrors:
                raise
            except ValueError as error:
                self._table.complain(row, column, str(error))
            each_ns = known.get((text or "", zone), [])
            found.append(each_ns[0] if each_ns else None)
            if len(each_ns) > 1:
                self._later_ns[column][row] = each_ns[1]
        if self.is_local and self._has_zones:
            self._table.complain_of_file(f"only some times have a time zone; {_ZONE_ADVICE}")
        return self._describe_range(column, found)

    def ends_ns(
        self, column: str, begins_ns: Sequence[int | None], blank: Sequence[str] = ()
    ) -> list[int | None]:
        """Return the times at which rows end. An end without its own date may be after midnight."""
        found = self.times_ns(column, blank)
        self.settle(column, found)
        own = self._sources[column]
        (first, *_) = self._sources.values()
        for row, (begin_ns, end_ns) in enumerate(zip(begins_ns, found, strict=True)):
            if own[0] == first[0] and begin_ns and end_ns and begin_ns - end_ns > DAY_NS // 2:
                day = self._moment(end_ns) + timedelta(days=1)
                found[row] = _since_epoch_ns(day)
        return found

    def settle(
        self, column: str, times_ns: list[int | None], series: Sequence[Hashable] | None = None
    ) -> None:
        """Move the rows of a repeated hour's second pass to it, by the order of each series.

        Note an error where the order does not tell, or if the rows are no series.
        """
        later_ns = self._later_ns[column]
        hours = dict[Hashable, list[int]]()
        known = [each for each in times_ns if each is not None]
        for row in sorted(later_ns, reverse=bool(known) and known[0] > known[-1]):
            week = later_ns[row] // (7 * DAY_NS)
            hours.setdefault((series[row] if series else None, week), []).append(row)
        for rows in hours.values():
            firsts_ns = [times_ns[row] or 0 for row in rows]
            at = second_pass(firsts_ns) if series else None
            if at is None:
                local = self._moment(later_ns[rows[0]]).isoformat(" ")
                problem = "this time occurs twice when daylight saving ends; add its UTC offset"
                self._table.complain(rows[0], column, f"{problem}, as in `{local}`")
            # A table that begins in a single pass goes on without a gap, so it is the second.
            is_first = at == len(rows) and min(firsts_ns) == min(known) and len(known) > len(rows)
            for row in rows[0 if is_first else at :]:
                times_ns[row] = later_ns[row]

    def stated_ns(self, key: str, text: str | None, default_ns: int) -> int:
        """Return the time that a key of the scenario states. Raises TableErrors."""
        try:
            if text is None:
                return default_ns
            if not self.is_calendar:
                return DURATION.parse(text)
            return self._passes_ns(expanded(text) or text, "" if self._stated else self._named)[0]
        except TableErrors:
            raise
        except ValueError as error:
            self._table.fail(f"`{key}`: {error}")

    def text(self, time_ns: int) -> str:
        """Return a time as a scenario can state it."""
        if not self.is_calendar:
            return DURATION.format(time_ns)
        return f"{self._moment(time_ns):%Y-%m-%d %H:%M:%S}"

    def _moment(self, time_ns: int) -> datetime:
        return (_EPOCH + timedelta(microseconds=time_ns // 1000)).astimezone(self._zone)

    def _describe_range(self, column: str, times_ns: list[int | None]) -> list[int | None]:
        if known := [each for each in times_ns if each is not None]:
            zone = f" {self._zone}" * self.is_calendar
            self._table.describe(
                column, f"{self.text(min(known))} to {self.text(max(known))}{zone}"
            )
        return times_ns

    def _with_partners(self, column: str) -> list[str]:
        """Return the columns that make up a time: one, or a date and then the time of day."""
        table = self._table
        stem = _stem(column)
        found = [column]
        if self._has_only(column, _OF_DAY):
            dates = [each for each in table.headers if re.search("(?i)dat[eu]|day", each)]
            dates = [each for each in dates if self._has_only(each, _DATE)]
            dates = [each for each in dates if _stem(each) == stem] or dates
            date = table.find("date") if "date" in (table.source.columns or ()) else None
            if date is None and len(dates) != 1:
                table.fail(f"the times in `{column}` need a date column; {choose('date')}")
            found = [date or dates[0], column]
        elif self._has_only(column, _DATE) and not table.heading(column).of:
            alike = [each for each in table.headers if _stem(each) in (stem, "")]
            clocks = [each for each in alike if self._has_only(each, _OF_DAY)]
            found += sorted(clocks, key=lambda each: _stem(each) != stem)[:1] or _find_columns(
                table, self._parts
            )
        for each in (each for each in found if each != column):
            table.describe(each, f"part of `{column}`")
        return found

    def _has_only(self, column: str, form: re.Pattern[str]) -> bool:
        """Return whether the cells with digits are all dates, or all times of day."""
        cells = (cell for cell in self._table.texts(column) if cell and re.search("[0-9]", cell))
        fits = (form.fullmatch(c) and (expanded(c) or not _is_number(c)) for c in cells)
        return bool(next(fits, False)) and all(fits)

    def _join_columns(self, columns: list[str]) -> list[str | None]:
        """Return the text of each time. Without its time of day, a row has none."""
        dates, *rest = map(self._table.texts, columns)
        if not rest:
            return dates
        times: list[str | None] = []
        for date, *parts in zip(dates, *rest, strict=True):
            first = parts[0]
            if not first or not first[0].isdigit():
                times.append(first)
                continue
            day = expanded(date or "")[:10] or date or ""
            clock = ":".join(f"{part or '':0>2}" for part in parts)
            times.append(f"{day} {clock}" if ":" in clock else f"{day} {clock}:00")
        return times

    def _zones(self, column: str) -> list[str]:
        """Return the name of each row's time zone: from a column of zones, or from the header."""
        table = self._table
        named = zone_in(" ".join(self._sources[column])) or self._named
        found = [each for each in table.headers if re.search(f"(?:{_ZONE_COLUMN})$", folded(each))]
        for each in sorted(found, key=lambda each: _stem(column) not in folded(each)):
            cells = table.texts(each)
            # A column `zone` more often holds availability zones.
            is_named = re.search("timezone|^tz|utc|gmt", folded(each))
            if any(cells) and (is_named or all(zone_in(c) == c for c in dict.fromkeys(cells) if c)):
                self.zone_column = each
                table.describe(each, "the time zone")
                return [re.sub("^(?=[0-9])", "+", cell or named) for cell in cells]
        return [named] * len(table)

    def _numeric_times(self, column: str) -> list[int | None]:
        """Return a column of numbers: Unix times in any unit, or times in the header's unit."""
        numbers = self._table.decimals(column)
        unit = replace(self._table.heading(column), multiple=Fraction(1)).scale(DURATION)
        first = min((number for number in numbers if number is not None), default=None)
        if first is None:
            return [None] * len(numbers)
        scale = int(unit) if unit else _unix_scale(first)
        self.is_calendar = first * scale >= _FIRST_UNIX_TIME * 10**9
        if not unit and not self.is_calendar:
            self._table.fail(
                f"the times in `{column}`, such as {first}, have no unit; add "
                f"`units: {{{flow_text(column)}: UNIT}}` with `s`, `ms`, `us` or `ns`, or, if they "
                "are a spreadsheet's serial dates, format them as dates"
            )
        found = [None if number is None else int(number * scale) for number in numbers]
        if _find_columns(self._table, ["months?"]) and not self.is_calendar:
            self._table.fail("combine the date parts into one column, as in `2024-11-21`")
        for each in self._table.others() if folded(column) in _SIZES_NS else ():
            if size_ns := _SIZES_NS.get(folded(each)):
                self._table.describe(each, f"part of `{column}`")
                pairs = zip(found, self._table.decimals(each), strict=True)
                found = [None if a is None or b is None else a + int(b * size_ns) for a, b in pairs]
        for row, time_ns in enumerate(found):
            if time_ns is not None and not 0 <= time_ns < _LAST_NS:
                self._table.complain(row, column, f"`{numbers[row]}` is out of range")
                found[row] = None
        return found

    def _passes_ns(self, text: str, zone: str) -> list[int]:
        """Return the one or two times that a text names. Raises ValueError with the cause."""
        if re.fullmatch(r"[0-9]{9,19}(?:\.[0-9]+)?", text):
            return [int(Decimal(text) * _unix_scale(Decimal(text)))]
        bare = re.sub(r"^[A-Za-z]+,? (?=[0-9]+([./-])[0-9]+\1)", "", text[:100])
        if own := _WITH_ZONE.fullmatch(bare):
            bare, zone = own.groups()
        date = DAY_AND_MONTH.match(bare)
        if date and self._is_day_first is None and int(date[1]) != int(date[3]):
            advice = "add `dates: day_first` or `dates: month_first`"
            self._table.fail(f"`{date[0]}` is ambiguous; {advice}")
        moment = moment_of(bare, is_day_first=bool(self._is_day_first))
        if moment is None or not 1970 < moment.year < 2116:
            raise ValueError(f"`{text:.60}` is not a timestamp such as `2024-11-21 09:15:00`")
        found = []
        if moment.tzinfo:
            found = [moment]
        elif zone:
            found = localise(moment, zone)
        if zone and not found:
            # `time_zone` can stand for one unclear name, or for those that it has itself.
            found = [each for each in passes(moment, self._zone) if each.tzname() == zone]
            self._unclear |= set() if found else {zone}
            if not self._stated or len(self._unclear) > 1:
                self._table.fail(
                    f"the time zone `{zone:.40}` is ambiguous at `{text:.60}`; "
                    + ("write the times with UTC offsets" if self._stated else _ZONE_ADVICE)
                )
        self._has_zones |= bool(found)
        self.is_local |= not (found or self._stated)
        if not (found := found or passes(moment, self._zone)):
            raise ValueError(f"`{text:.60}` does not exist in {self._zone}; check `time_zone`")
        return list(map(_since_epoch_ns, found))


def time_column(table: CellTable, role: str, names: Sequence[str]) -> str | None:
    """Return the column for a role, also if its header ends in a zone, as `start_utc` does."""
    if (found := table.find(role)) or role in (table.source.columns or ()):
        return found
    bare = {folded(e.replace(zone_in(e), "")): e for e in table.others() if zone_in(e)}
    return next((table.take(role, bare[n]) for n in map(folded, names) if n in bare), None)


def _find_columns(table: CellTable, names: Sequence[str]) -> list[str]:
    """Return the column with each of some names, up to the first that has none."""
    found = ([e for e in table.headers if re.fullmatch(name, folded(e))] for name in names)
    return [each[0] for each in takewhile(bool, found)]


def lengths_ns(table: CellTable, names: Sequence[str], role: str) -> list[int | None] | None:
    """Return the durations in the column with one of these names, or None if there is none.

    `role` is that of the table's times.
    Columns such as `hours` and `minutes` are added up if they can only be parts of one duration.
    """
    units = {}
    for each in [] if "duration" in (table.source.columns or ()) else table.others():
        stated = notation(f"({each})", is_header=True) if each.isalpha() else table.heading(each)
        is_plain = not (stated.statistic or stated.per) and set(stated.nouns) <= set(names)
        if is_plain and (unit_ns := stated.scale(DURATION)) and (stated.nouns or each[-1] in "sS"):
            units[each] = int(unit_ns)
    named = table.find("duration") if len(units) < 2 else None
    if named and any(cell and is_date(cell) for cell in table.texts(named)):
        advice = f"{choose(role, named)}, or add `columns: {{duration: none}}`"
        table.fail(f"`{named}` holds dates, not durations; if they are the times, {advice}")
    # A column `period` may hold words such as `morning`.
    if named and (folded(named) != "period" or not table.has_only_words(named)):
        return table.quantities(named, DURATION)
    if not units:
        return None
    columns = sorted(units, key=units.__getitem__, reverse=True)
    parts = {each: table.quantities(each, DURATION, f"{units[each]} ns") for each in columns}
    for large, small in pairwise(columns):
        pairs = zip(parts[large], parts[small], strict=True)
        if any((a or 0) % units[large] or (b or 0) >= units[large] for a, b in pairs):
            table.fail(f"`{large}` or `{small}` could be the duration; {choose('duration', small)}")
    rows = zip(*parts.values(), strict=True)
    return [None if set(row) == {None} else sum(filter(None, row)) for row in rows]


def _stem(header: str) -> str:
    """Return what a header says apart from its zone and words such as `date` and `time`."""
    name = folded(BRACKETS.sub("", header.replace(zone_in(header), "")))
    return re.sub("date|datum|day|timestamp|time|uhrzeit|zeit|clock|hour|^of|at$", "", name)


def _since_epoch_ns(moment: datetime) -> int:
    return (moment - _EPOCH) // timedelta(microseconds=1) * 1000


def _is_number(text: str) -> bool:
    return not is_date(text) and _NUMBER.fullmatch(text) is not None


def _unix_scale(number: Decimal) -> int:
    """Return the nanoseconds in the unit of a Unix time, which its size gives away."""
    return next((10**power for power in (9, 6, 3) if number * 10**power < 10**19), 1)
