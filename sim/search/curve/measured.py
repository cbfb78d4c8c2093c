"""Read a table of measured points, and group its rows into curves."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import isnan
from pathlib import Path
from typing import Any

import numpy as np

from sim.analysis.formatting import join, percent
from sim.analysis.stats.intervals import F64
from sim.answers.errors import Unworkable
from sim.inputs.extracts import ExtractForm, extract_account, kept_file
from sim.inputs.source import TableFile
from sim.inputs.units import header_unit, notation, title_notation
from sim.readers.table.files import CellTable, Roles, read_table
from sim.readers.table.rows import flow_text
from sim.readers.table.settings import check_one_setting, statistic_in
from sim.scenario.loading.library import shipped
from sim.search.curve.knee import knee_of
from sim.search.curve.samples import MOST_PER_S, Statistic
from sim.settings.fields import to_plain
from sim.settings.input_files import frame_input
from sim.settings.quantities import DURATION, RATE
from sim.settings.reading import read_fields

ROLES: Roles = {
    "offered": ("offered", "offered load", "input rate", "load", "rate"),
    "committed": ("committed", "throughput", "goodput", "end-to-end tps", "tps"),
    "latency": ("latency", "mean latency", "end-to-end latency", "median latency", "p50", "p99"),
    "lowest": ("latency_min", "min latency", "latency low"),
    "highest": ("latency_max", "max latency", "latency high"),
    "statistic": ("statistic", "percentile", "quantile"),
    "validators": ("validators", "nodes", "replicas", "committee size", "n"),
    "crashed": ("crashed", "dead", "faults", "faulty"),
    "system": ("system", "protocol", "series", "name", "label"),
    "paper": ("paper", "testbed", "experiment"),
}
_DEFAULTS = {
    "offered": "the offered rate is assumed to equal the committed rate",
    "committed": "the committed rate is assumed to equal the offered rate",
    "validators": "all rows are assumed to have the same network size",
}
_SAME_SHARE = 0.005
"""The relative difference up to which the committed share of a load is that of the running
validators."""
_DATA_RATE = re.compile(r"(?i)(?<![a-z])(?:[kmg]i?)?(?:b|bits?|bytes?|blocks?)(?:ps|/s| per s)")
_STATISTICS: dict[str, Statistic] = {"mean": "mean", "p50": "p50", "p99": "p99"}


@dataclass(frozen=True, slots=True)
class Measurement:
    """One measured point. Rates are per second, and the range is that of several runs."""

    offered: float
    committed: float
    latency_ms: float
    lowest_ms: float
    highest_ms: float

    @property
    def power(self) -> float:
        """The committed transactions per second, divided by their latency."""
        return self.committed / self.latency_ms


@dataclass(frozen=True, slots=True)
class MeasuredCurve:
    """The measured points of one system at one size, in order of load."""

    system: str
    validators: int | None
    crashed: int
    statistic: Statistic
    points: tuple[Measurement, ...]
    notes: tuple[str, ...] = ()
    """What was assumed in reading the points, in sentences."""
    account: tuple[str, ...] = field(default=(), repr=False, compare=False)
    """The rows and columns of the whole table that were read, in sentences."""

    @property
    def network(self) -> str:
        """The number of validators and of crashed ones, in words."""
        size = f"{self.validators} validators" if self.validators else ""
        return join(size, f"{self.crashed} crashed" if self.crashed else "", by=", ")

    @property
    def knee(self) -> Measurement | None:
        """The point with the most throughput per latency, or None if the points end before it."""
        return knee_of(self.points)

    @property
    def below_knee(self) -> tuple[Measurement, ...]:
        """The points with less load than the knee, which are all if there is no knee."""
        knee = self.knee
        return tuple(each for each in self.points if knee is None or each.offered < knee.offered)


_EXTRACT = ExtractForm("measurements", list[MeasuredCurve])


def read_points(source: Any, where: Mapping[str, object] | None = None) -> list[MeasuredCurve]:
    """Return the curves in a table. Raises TableErrors with everything that is wrong with it.

    `source` is a path, a data frame, or a dict with the keys of a table file. `where` keeps the
    rows whose cell in each named column has a value, or one of a list of values.
    """
    return _read_curves(_filtered_table(source, where))[0]


def kept_points(source: Any, where: Mapping[str, object] | None) -> dict[str, Any]:
    """Return the keys of a table, with its file as a search keeps it: without unused data."""
    curves, is_whole = _read_curves(file := _filtered_table(source, where))
    bare = [replace(each, account=()) for each in curves]
    keys: dict[str, Any] = to_plain(table_file(source))
    return keys | {"file": kept_file([_EXTRACT.reading(file, lambda _: bare, is_whole=is_whole)])}


def _filtered_table(source: Any, where: Mapping[str, object] | None) -> TableFile:
    """Return the source as a table file, with `where` added to its row filters."""
    file = table_file(source)
    lists = {
        key: each if isinstance(each, list | tuple) else [each]
        for key, each in (where or {}).items()
    }
    wanted = tuple((key, tuple(map(str, values))) for key, values in lists.items())
    return replace(file, where=(*(file.where or ()), *wanted))


def _read_curves(file: TableFile) -> tuple[list[MeasuredCurve], bool]:
    """Return the curves in a table, and whether it holds nothing else."""
    if (stored := _EXTRACT.stored(file)) is not None:
        return [replace(each, account=extract_account(file)) for each in stored], False
    table = read_table(file, ROLES)
    rates = {role: table.find(role) for role in ("offered", "committed")}
    if not any(rates.values()):
        table.need("committed")
    offered, committed = (_rates(table, column) for column in rates.values())
    if (committed > 3 * offered).all() and not table.stated_unit(rates["committed"] or ""):
        table.fail(
            "the committed rate far exceeds the offered rate; specify both units, as in "
            "`units: {offered: per s, committed: per 60 s}`"
        )
    column = table.need("latency")
    latency = table.amounts(column, DURATION, default=table.title) / 1e6
    unit = table.stated_unit(column) or header_unit(column, DURATION) or table.title
    ends = [
        table.amounts(found, DURATION, default=unit) / 1e6
        if (found := table.find(role))
        else latency
        for role in ("lowest", "highest")
    ]
    table.complain_all(column, latency <= 0, "must be positive")
    keys = _series_keys(table, column)
    loads = [_value_or(*rates) for rates in zip(offered, committed, strict=True)]
    check_one_setting(table, list(zip(keys, loads, strict=True)), "curve", keys)
    table.check()
    groups: dict[tuple[str, int | None, int, Statistic], list[Measurement]] = {}
    is_point = [not isnan(latency[row]) and load > 0 for row, load in enumerate(loads)]
    for row in np.flatnonzero(is_point).tolist():
        values = (_value_or(each[row], latency[row]) for each in (latency, *ends))
        point = Measurement(loads[row], _value_or(committed[row], offered[row]), *values)
        groups.setdefault(keys[row], []).append(point)
    if not groups:
        table.fail("no row has both a latency and a load")
    table.leave_out(np.flatnonzero(np.logical_not(is_point)), "without a latency or a load")
    read = _unread(table), table.account(*table.unused())
    curves = (MeasuredCurve(*key, _means(each), *read) for key, each in groups.items())
    return list(map(_of_running, curves)), table.is_whole()


def _unread(table: CellTable) -> tuple[str, ...]:
    """Return a note for each default that a column of numbers may have been meant to replace."""
    unread = [each for each in table.others() if each not in table.filtered]
    names = ", ".join(f"`{each}`" for each in unread if not table.words(each))
    return tuple(
        f"The table has no `{role}` column, so {default}. Unused columns: {names}. "
        f"Select one with `--table columns.{role}=HEADER`."
        for role, default in _DEFAULTS.items()
        if names and not table.find(role)
    )


def _of_running(series: MeasuredCurve) -> MeasuredCurve:
    """Return a curve without the load of crashed validators' clients, if its rows count them."""
    if not (series.validators and series.crashed):
        return series
    running = 1 - series.crashed / series.validators
    served = [each.committed / each.offered for each in series.below_knee or series.points]
    if any(abs(each / running - 1) > _SAME_SHARE for each in served):
        return series
    note = (
        f"{series.network}: {percent(running)} of each load was committed, so the rest is assumed "
        "to have been sent to the crashed validators."
    )
    points = tuple(replace(each, offered=each.offered * running) for each in series.points)
    return replace(series, points=points, notes=(*series.notes, note))


def _value_or(value: float, otherwise: float) -> float:
    return float(otherwise if isnan(value) else value)


def _means(points: Sequence[Measurement]) -> tuple[Measurement, ...]:
    """Return points in order of load, with the means of runs at the same load."""
    by_load: dict[float, list[Measurement]] = {}
    for point in sorted(points, key=lambda each: each.offered):
        by_load.setdefault(point.offered, []).append(point)
    return tuple(
        Measurement(
            load,
            sum(run.committed for run in runs) / len(runs),
            sum(run.latency_ms for run in runs) / len(runs),
            min(min(run.lowest_ms, run.latency_ms) for run in runs),
            max(max(run.highest_ms, run.latency_ms) for run in runs),
        )
        for load, runs in by_load.items()
    )


def table_file(source: Any) -> TableFile:
    """Return the file that a path, a data frame or the keys of a table file stand for."""
    keys = dict(source) if isinstance(source, Mapping) else {"file": source}
    valid, findings = read_fields(TableFile, keys | {"file": "table"} if "file" in keys else keys)
    if findings:
        problems = (f"{'.'.join(map(str, path))}: {why}" for path, why in findings)
        raise Unworkable(f"invalid table options: {'; '.join(problems)}")
    if (file := frame_input(keys["file"])) is not None:
        return replace(TableFile(**valid), file=file)
    path = Path(keys["file"])
    if not path.exists() and (shipped() / path).is_file():
        path = shipped() / path
    return replace(TableFile(**valid), file=os.fspath(path))


def _rates(table: CellTable, column: str | None) -> F64:
    """Return a column of rates per second, which is their unit unless another is written."""
    if column is None:
        return np.full(len(table), np.nan)
    if _DATA_RATE.search(column) and not table.stated_unit(column):
        table.fail(f"`{column}` counts bytes, bits or blocks; expected transactions per second")
    above = title_notation(table.title)
    default = table.title if above.periods or above.multiple != 1 else "/s"
    values = table.amounts(column, RATE, default=default) / 1e9
    table.complain_all(column, values < 0, "is negative")
    table.complain_all(column, values > MOST_PER_S, f"is above {MOST_PER_S:,} per second")
    return values


def _count_column(table: CellTable, role: str, least: int) -> list[int | None]:
    """Read a column of integers, with None where missing, and report any below `least`."""
    if (column := table.find(role)) is None:
        return [None] * len(table)
    values = table.floats(column)
    is_bad = (values < least) | (values % 1 > 0)
    table.complain_all(column, is_bad, f"is not a whole number of at least {least}")
    return [None if isnan(value) else int(value) for value in values]


def _series_keys(table: CellTable, latency: str) -> list[tuple[str, int | None, int, Statistic]]:
    """Return the system, the validators, the crashed ones and the statistic of each row."""
    names = [table.texts(each) for role in ("paper", "system") if (each := table.find(role))]
    usual = table.heading(latency).statistic or notation(table.title, is_header=True).statistic
    column = table.find("statistic")
    statistics = table.texts(column) if column else [None] * len(table)
    if usual not in ("", *_STATISTICS) and not all(statistics):
        table.fail(
            f"`{latency}` is the {usual}, but curves use the mean, p50 or p99; select such a "
            "column, as in `columns: {latency: HEADER}`"
        )
    sizes = _count_column(table, "validators", 1)
    crashed = _count_column(table, "crashed", 0)
    keys = []
    good = [s for s in statistics if s and statistic_in(s) in _STATISTICS]
    for row, text in enumerate(statistics):
        statistic = _STATISTICS.get(statistic_in(text) if text else usual or "mean")
        if statistic is None and column:
            advice = f"; add `where: {{{flow_text(column)}: {flow_text(good[0])}}}`" if good else ""
            table.complain(row, column, f"`{text:.60}` is not mean, p50 or p99{advice}")
        size = sizes[row]
        down = crashed[row] or 0
        if size is not None and down >= size > 0:
            table.complain(row, table.need("crashed"), f"{down} crashes leave none of {size}")
        system = join(*dict.fromkeys(each[row] or "" for each in names), by=": ")
        keys.append((system, size, down, statistic or "mean"))
    return keys
