"""Turns the rows of a table of load into spans of time with a constant rate, which add up."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from functools import partial
from typing import NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.inputs.errors import some
from sim.inputs.load import LoadFile
from sim.readers.load.rows import (
    ROLES,
    is_cloudwatch,
    label_columns,
    leave_out_aggregates,
    load_values,
    single_requests,
)
from sim.readers.table.files import CellTable, choose
from sim.readers.table.rows import flow_text
from sim.readers.table.times import DAY_NS, TimeReader, lengths_ns, time_column
from sim.readers.table.zones import zone_that_repeats
from sim.settings.quantities import DURATION, plural
from sim.settings.spellings import folded

Whole: TypeAlias = NDArray[np.int64]
Floats: TypeAlias = NDArray[np.float64]
_S = 10**9
_STEPS_PER_RAMP = 200
_MOST_STEPS = 100_000
"""The ramps of a long series have fewer steps each, so that it is read quickly."""


class Spans(NamedTuple):
    """Rates that each hold from one time of the table until another."""

    begins_ns: Whole
    ends_ns: Whole
    rates_nhz: Floats
    is_padded: bool = False
    """Whether they begin or end with rows that have no value."""


def load_spans(table: CellTable, source: LoadFile) -> tuple[Spans, TimeReader, list[str]]:
    """Return the spans of a table, its clock, and remarks for its account. Raises TableErrors."""
    requests = single_requests(table, source)
    time = time_column(table, "time", ROLES["time"])
    # Beside `time`, a column `to` names a recipient.
    is_recipient = "to" in map(folded, table.headers) and folded(time or "") != "from"
    has_end = time and requests is None and (not is_recipient or "end" in (source.columns or ()))
    end = time_column(table, "end", ROLES["end"]) if has_end else None
    reader = partial(TimeReader, table, source, list(filter(None, [time, end])), is_series=True)
    if time and requests is None:
        leave_out_aggregates(table, reader().texts(time))
    clock = reader()
    times_ns = clock.times_ns(time) if time else []
    if requests is not None:
        _check_no_ramp(table, source)
        time = time or table.need("time")
        clock.settle(time, times_ns, [None] * len(table))
        begins_ns = _times_ns(table, time, times_ns, requests)
        step_ns = source.interval_ns or _S
        starts_ns, at = np.unique(
            begins_ns[requests >= 0] // step_ns * step_ns, return_inverse=True
        )
        rates_nhz = np.bincount(at, requests[requests >= 0]) * 1e18 / step_ns
        remark = f"each row is a request, counted in intervals of {DURATION.format(step_ns)}"
        return Spans(starts_ns, starts_ns + step_ns, rates_nhz), clock, [remark]
    lengths = None if end else lengths_ns(table, ROLES["duration"], "time")
    if time is None:
        if lengths is None:
            table.need("time")
        times_ns = np.cumsum([0, *(each or 0 for each in lengths or ())])[:-1].tolist()
    values, unit = load_values(table, source)
    rows = _LoadRows(table, source, clock, time or table.headers[0], times_ns, values)
    if end or lengths or unit in ("count", "counter"):
        _check_no_ramp(table, source)
    if end:
        ends_ns = _times_ns(table, end, clock.ends_ns(end, times_ns), values)
        spans = rows.with_ends(ends_ns, unit, is_sure=True)
    elif lengths:
        ends_ns = rows.times_ns + _times_ns(table, rows.column, lengths, values)
        spans = rows.with_ends(ends_ns, unit, is_sure=not time)
    else:
        spans = rows.sampled(unit)
    return rows.with_empty_ends(spans), clock, rows.remarks


def _check_no_ramp(table: CellTable, source: LoadFile) -> None:
    """Refuse `interpolation: linear` for a table whose rows describe whole intervals."""
    if source.interpolation == "linear":
        table.fail("`interpolation: linear` needs rates at points in time, without durations")


def _times_ns(table: CellTable, column: str, cells: Sequence[int | None], values: Floats) -> Whole:
    """Return times as an array. Raises TableErrors if a row with a value has none."""
    table.check()
    found = np.array([-1 if each is None else each for each in cells], np.int64)
    table.complain_all(column, (found < 0) & ~np.isnan(values), "has a value but no duration")
    table.check()
    if np.isnan(values).all():
        table.fail("no row has a value")
    return found


class _LoadRows:
    """The rows of a table that have a value, with their times and the series that they form."""

    def __init__(
        self,
        table: CellTable,
        source: LoadFile,
        clock: TimeReader,
        column: str,
        times_ns: list[int | None],
        values: Floats,
    ) -> None:
        self._table = table
        self._source = source
        self._clock = clock
        self.column = column
        self._is_cloudwatch = is_cloudwatch(table)
        named = table.find("series") or ("Id" if self._is_cloudwatch else None)
        self._named = named if named in table.headers else None
        has_none = (source.columns or {}).get("series", "").lower() == "none"
        self._labels = [self._named] if self._named else label_columns(table)
        if has_none and not self._named:
            self._labels = []
        keys = list(zip(*map(table.texts, self._labels), strict=True)) or [()] * len(table)
        if clock.is_calendar:
            clock.settle(column, times_ns, keys)
        self.times_ns = _times_ns(table, column, times_ns, values)
        self._values = values
        numbers: dict[Hashable, int] = {}
        self._series = np.array([numbers.setdefault(key, len(numbers)) for key in keys])
        self._names = [" ".join(filter(None, key)) for key in dict.fromkeys(keys)]
        self._rows = np.flatnonzero(~np.isnan(values))
        self.remarks = [f"{plural(len(table) - len(self._rows), 'row')} without a value"]
        self.remarks *= len(table) > len(self._rows)
        self._leave_out_sum()

    def with_ends(self, ends_ns: Whole, unit: str | None, *, is_sure: bool) -> Spans:
        """Return the spans of rows that say when they end. Between them there is no load."""
        table = self._table
        rows = self._rows[np.argsort(self.times_ns[self._rows], kind="stable")]
        begins_ns = self.times_ns[rows]
        ends_ns = ends_ns[rows]
        is_stated = is_sure or "duration" in (self._source.columns or ())
        if (
            not is_stated
            and len(rows) > 1
            and 2 * np.isin(ends_ns, begins_ns).sum() < len(rows) - 1
        ):
            table.fail(
                "the durations could be row intervals or request latencies; for intervals, "
                f"{choose('duration')}, or else add `columns: {{duration: none}}`"
            )
        # An end such as 08:59:59 before a start at 09:00:00 includes its last second.
        later_ns = np.unique(begins_ns)[1:]
        for tick_ns, round_ns in ((10**6, _S), (_S, 60 * _S), (60 * _S, 300 * _S), (DAY_NS, 1)):
            is_met = len(later_ns) and np.isin(later_ns, ends_ns + tick_ns).all()
            is_round = not ((ends_ns + tick_ns) % round_ns).any()
            if is_met and is_round and self._clock.is_calendar and later_ns[0] != ends_ns[0]:
                ends_ns = ends_ns + tick_ns
                self.remarks.append(f"inclusive end times extended by {DURATION.format(tick_ns)}")
        for row in rows[ends_ns <= begins_ns][:20].tolist():
            table.complain(row, self.column, "the row must end after it starts")
        table.check()
        if unit == "counter" or self._source.repeated == "mean":
            table.fail("for a counter or a mean, add `columns: {end: none, duration: none}`")
        if self._source.repeated is None and not self._named:
            for row in rows[1:][begins_ns[1:] < np.maximum.accumulate(ends_ns)[:-1]][:1].tolist():
                advice = "add `repeated: sum` to sum the rows, or select rows with `where`"
                table.complain(row, self.column, f"this interval overlaps an earlier row; {advice}")
            table.check()
        scale = 1e18 / (ends_ns - begins_ns) if unit == "count" else 1
        return Spans(begins_ns, ends_ns, self._values[rows] * scale)

    def with_empty_ends(self, spans: Spans) -> Spans:
        """Extend spans to the first and last rows, if these have no value and `gaps` fills them.

        Raises TableErrors if the run would replay such rows and no key says what they mean.
        """
        source = self._source
        stamps_ns = self.times_ns[self.times_ns >= 0]
        valued_ns = self.times_ns[self._rows]
        before_ns = int(valued_ns.min() - stamps_ns.min())
        after_ns = int(stamps_ns.max() - valued_ns.max())
        # Earlier releases skipped such rows, and their stored runs keep that meaning.
        if source.is_stored or not (before_ns or after_ns):
            return spans
        first_ns = int(spans.begins_ns.min())
        last_ns = int(spans.ends_ns.max())
        if source.gaps == "zero" or self._is_cloudwatch:
            whole = Spans(
                np.array([first_ns - before_ns]), np.array([last_ns + after_ns]), np.zeros(1)
            )
            return _concat_spans([spans, whole])._replace(is_padded=True)
        if source.gaps == "hold" and after_ns:
            is_last = spans.ends_ns == last_ns
            ends_ns = spans.ends_ns + after_ns * is_last
            spans = spans._replace(ends_ns=ends_ns, is_padded=True)
            self.remarks.append("the last rate is held through the final rows without a value")
            after_ns = 0
        ends = ("first", "start", before_ns, first_ns), ("last", "end", after_ns, last_ns)
        for which, key, empty_ns, time_ns in ends:
            if empty_ns and getattr(source, key) is None:
                hold = "`gaps: hold` to keep the previous rate, " * (which == "last")
                self._table.complain_of_file(
                    f"the {which} row has no value; add `{key}: '{self._clock.text(time_ns)}'` to "
                    f"skip such rows, {hold}or `gaps: zero` if they have no load"
                )
        self._table.check()
        return spans

    def sampled(self, unit: str | None) -> Spans:
        """Return the spans of rows that each hold until the next one of their series."""
        series = [self._merge_rows(rows) for rows in self._groups(unit)]
        steps_ns = np.concatenate([np.diff(stamps_ns) for stamps_ns, _ in series])
        every_ns = np.unique(self.times_ns[self._rows])
        if len(every_ns) < 2 and (unit == "counter" or not self._source.interval_ns):
            self._table.fail("a load needs values for at least two timestamps")
        if len(series) > 1:
            self.remarks.append(f"the sum of {len(series):,} series")
        if unit == "counter":
            if not len(steps_ns):
                self._table.fail("a counter needs values for at least two timestamps")
            return _concat_spans([_of_counter(*each) for each in series])
        if unit == "count" and all(_only_grows(values) for _, values in series):
            if self._source.unit is None and not self._is_cloudwatch:
                advice = "add `unit: counter` for a running total, or `unit: count` otherwise"
                self._table.fail(f"the counts only increase; {advice}")
            self.remarks.append("the counts only increase (a running total needs `unit: counter`)")
        steps_ns = steps_ns if len(steps_ns) else np.diff(every_ns)
        common_ns = self._source.interval_ns or _median(steps_ns)
        # All series of a Prometheus range query share one step.
        grid_ns = int(np.gcd.reduce(np.diff(every_ns)))
        is_grid = self._names[0].startswith("series ") and grid_ns in steps_ns
        found = []
        usuals = set[int]()
        for stamps_ns, values in series:
            own_ns = grid_ns if is_grid else self._usual_ns(stamps_ns, common_ns, len(series))
            usuals.add(usual_ns := self._source.interval_ns or own_ns)
            found.append(self._of_samples(stamps_ns, values, unit, usual_ns, every_ns))
        self.remarks.append(
            f"intervals of {some([DURATION.approximate(e, 3) for e in sorted(usuals)])}"
        )
        self._note_gaps(np.sum([gaps for _, gaps in found], 0).tolist(), unit, len(self._rows))
        return _concat_spans([spans for spans, _ in found])

    def _usual_ns(self, stamps_ns: Whole, common_ns: int, count: int) -> int:
        """Return the interval of a series. One with few rows has that of the others."""
        steps_ns = np.diff(stamps_ns)
        if not len(steps_ns) or (count > 1 and len(steps_ns) < 2):
            return int(min([common_ns, *steps_ns]))
        if not self._is_cloudwatch or self._source.interval_ns:
            return _median(steps_ns)
        period_ns = int(np.gcd.reduce(steps_ns))
        if period_ns > 60 * _S and 2 * (steps_ns == period_ns).sum() <= len(steps_ns):
            self._table.fail("too many gaps to infer the interval; set it, as in `interval: 1 min`")
        return period_ns

    def _of_samples(
        self, stamps_ns: Whole, values: Floats, unit: str | None, usual_ns: int, every_ns: Whole
    ) -> tuple[Spans, tuple[int, int, float]]:
        """Return the spans of a series, its empty and held gaps, and the rows these lack."""
        gaps = self._source.gaps or ("zero" if self._is_cloudwatch else None)
        ends_ns = np.append(stamps_ns[1:], stamps_ns[-1] + usual_ns)
        lengths = ends_ns - stamps_ns
        is_gap = (lengths > 1.5 * usual_ns) & (gaps != "spread")
        inner_ns = stamps_ns + usual_ns, ends_ns - usual_ns // 2
        has_others = np.searchsorted(every_ns, inner_ns[0]) < np.searchsorted(every_ns, inner_ns[1])
        is_empty = is_gap & (has_others if gaps is None else gaps == "zero")
        is_held = is_gap & ~is_empty
        if unit == "count":
            values = values * 1e18 / np.where(is_gap, usual_ns, lengths)
        spans = Spans(stamps_ns, np.where(is_empty, inner_ns[0], ends_ns), values)
        if self._source.interpolation == "linear":
            spans = _ramps(spans, np.where(is_empty, values, np.append(values[1:], values[-1])))
        missing_rows = float((lengths[is_held] / usual_ns - 1).sum())
        return spans, (int(is_empty.sum()), int(is_held.sum()), missing_rows)

    def _note_gaps(self, counts: list[float], unit: str | None, rows: int) -> None:
        empty, held, missing = counts
        if unit == "count" and self._source.gaps is None and 3 * missing > rows:
            self._table.fail(
                "over a quarter of the intervals have no count; add `gaps: zero` if nothing "
                "arrived in them, `gaps: hold` if they were not recorded, or `gaps: spread` if "
                "each count covers the time until the next"
            )
        if empty:
            self.remarks.append(f"{plural(int(empty), 'gap')} without load")
        advice = "filled with the previous rate (`gaps: zero` leaves them empty)"
        if held:
            self.remarks.append(f"{plural(int(held), 'gap')} {advice}")

    def _groups(self, unit: str | None) -> list[Whole]:
        """Return the rows of each series. Labels count where one sum for each time would not do."""
        rows = self._rows[np.argsort(self.times_ns[self._rows], kind="stable")]
        series = self._series[rows]
        counts = np.unique(self.times_ns[rows], return_counts=True)[1]
        turns = np.count_nonzero(np.diff(series))
        take_turns = 3 * turns > 2 * len(rows) and len(rows) >= 3 * len(self._names)
        is_staggered = take_turns and 2 * (counts > 1).sum() <= len(counts)
        is_summed = self._source.repeated == "sum"
        if is_staggered and not (self._named or self._source.repeated):
            self._table.fail(
                f"the series are interleaved; {self._advice()}, or add `columns: {{series: none}}`"
            )
        if not self._named and not (is_summed and (is_staggered or unit == "counter")):
            return [self._rows]
        rows = self._rows[np.argsort(self._series[self._rows], kind="stable")]
        return np.split(rows, np.flatnonzero(np.diff(self._series[rows])) + 1)

    def _merge_rows(self, rows: Whole) -> tuple[Whole, Floats]:
        """Return the times of one series, and one value for each."""
        table = self._table
        repeated = self._source.repeated
        values = self._values[rows]
        stamps_ns, at, counts = np.unique(
            self.times_ns[rows], return_inverse=True, return_counts=True
        )
        if counts.max() > 1:
            is_more = counts > (counts.min() if counts.min() < counts.max() else 1)
            zone = self._clock.is_local and zone_that_repeats(stamps_ns[is_more].tolist())
            first, row = rows[np.flatnonzero(at == np.argmax(is_more))[:2]].tolist()
            if zone:
                advice = f"set the table's time zone, as in `time_zone: {zone}` or `time_zone: UTC`"
                advice = f"daylight saving time may have ended; {advice}"
            elif self._series[first] != self._series[row]:
                advice = self._advice()
            elif len(np.unique(np.stack([at, values]), axis=1)[0]) == len(stamps_ns):
                advice = "add `repeated: mean` to count duplicates once"
            else:
                advice = "add `repeated: sum` for parts of a load, or `repeated: mean` for samples"
            if zone or repeated is None:
                table.complain(row, self.column, f"an earlier row has the same time; {advice}")
                table.check()
        return stamps_ns, np.bincount(at, values) / (counts if repeated == "mean" else 1)

    def _advice(self) -> str:
        column = self._labels[0]
        values = list(dict.fromkeys(filter(None, self._table.texts(column))))
        return (
            f"add `repeated: sum` if {some(values)} are parts of the load, or choose one, as in "
            f"`where: {{{flow_text(column)}: {flow_text(values[0])}}}`"
        )

    def _leave_out_sum(self) -> None:
        """Refuse a series that is the sum of the others at all its times, unless `totals` says."""
        rows = self._rows
        totals = self._source.totals
        at = np.unique(self.times_ns[rows], return_inverse=True)[1]
        values = self._values[rows]
        series = self._series[rows]
        is_off = abs(2 * values - np.bincount(at, values)[at]) > 0.01 * values
        # Two equal series are no total and its part, unless one of them has no label.
        least = np.array([2 if name else 1 for name in self._names])[series]
        is_telling = np.bincount(at, values > 0)[at] > least
        sums = np.flatnonzero(
            (np.bincount(series, is_off) == 0) & (np.bincount(series, is_telling) > 1)
        )
        if not len(sums) or totals == "keep":
            return
        name = self._names[sums[0]] or "the series without a label"
        if totals is None:
            advice = "add `totals: drop` to exclude it, or `totals: keep` to include it"
            self._table.fail(f"`{name:.60}` is the sum of the other series; {advice}")
        self._rows = rows[series != sums[0]]
        self.remarks.append(f"`{name:.60}` is excluded as a total")


def _ramps(spans: Spans, targets_nhz: Floats) -> Spans:
    """Divide spans into steps that lead from their rates to their targets.

    Each step has the mean rate of its part of the ramp, so the number of arrivals is exact.
    """
    steps = max(1, min(_STEPS_PER_RAMP, _MOST_STEPS // len(targets_nhz)))
    offsets_ns = np.outer(spans.ends_ns - spans.begins_ns, np.arange(steps + 1) / steps)
    edges_ns = spans.begins_ns[:, None] + np.rint(offsets_ns).astype(np.int64)
    edges_ns[:, -1] = spans.ends_ns
    rises_nhz = np.outer(targets_nhz - spans.rates_nhz, (np.arange(steps) + 0.5) / steps)
    rates_nhz = spans.rates_nhz[:, None] + rises_nhz
    return Spans(edges_ns[:, :-1].ravel(), edges_ns[:, 1:].ravel(), rates_nhz.ravel())


def _only_grows(values: Floats) -> bool:
    """Return whether counts look like a running total: they rise, apart from rare resets."""
    rises = (np.diff(values) > 0).sum()
    falls = np.diff(values) < 0
    return bool(rises > 1 + 3 * falls.sum() and (2 * values[1:] < values[:-1])[falls].all())


def _of_counter(stamps_ns: Whole, values: Floats) -> Spans:
    """Return the spans of a counter. One that falls was reset, and has counted from 0 since."""
    counts = np.where(np.diff(values) < 0, values[1:], np.diff(values))
    return Spans(stamps_ns[:-1], stamps_ns[1:], counts * 1e18 / np.diff(stamps_ns))


def _median(steps_ns: Whole) -> int:
    return int(np.sort(steps_ns)[(len(steps_ns) - 1) // 2])


def _concat_spans(parts: Sequence[Spans]) -> Spans:
    begins_ns, ends_ns, rates_nhz, _ = zip(*parts, strict=True)
    return Spans(np.concatenate(begins_ns), np.concatenate(ends_ns), np.concatenate(rates_nhz))
