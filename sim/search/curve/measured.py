"""Read a table of measured points, and group its rows into curves."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from math import isnan
from pathlib import Path
from typing import Any

import numpy as np

from sim.analysis.formatting import join, percent
from sim.analysis.stats.intervals import F64
from sim.scenario.loading.library import shipped
from sim.search.curve.knee import knee_of
from sim.search.curve.samples import MOST_PER_S, Statistic
from sim.search.errors import Unworkable
from sim.settings.input_files import frame_input
from sim.settings.quantities import DURATION, RATE
from sim.settings.reading import read_fields
from sim.settings.spellings import hint
from sim.settings.table_files import CellTable, Roles, TableFile, folded, read_table
from sim.settings.table_numbers import header_unit

ROLES: Roles = {
    "offered": ("offered", "offered load", "input rate", "load", "rate"),
    "committed": ("committed", "throughput", "goodput", "end-to-end tps", "tps"),
    "latency": ("latency", "mean latency", "end-to-end latency", "median latency", "p50", "p99"),
    "lowest": ("latency_min", "min latency", "latency low"),
    "highest": ("latency_max", "max latency", "latency high"),
    "statistic": ("statistic",),
    "validators": ("validators", "nodes", "replicas", "committee size", "n"),
    "crashed": ("crashed", "dead", "faults", "faulty"),
    "system": ("system", "protocol", "series", "name", "label"),
    "paper": ("paper", "testbed", "experiment"),
}
_DEFAULTS = {
    "offered": "the committed rates are taken as the offered ones",
    "committed": "the offered rates are taken as committed",
    "validators": "all its rows are taken to be of one network size",
}
_SAME_SHARE = 0.005
"""The relative difference up to which the committed share of a load is that of the running
validators."""
_DATA_RATE = re.compile(r"(?i)(?<![a-z])(?:[kmg]i?)?(?:b|bits?|bytes?)(?:ps|/s| per s)")
_STATISTICS: dict[str, Statistic] = {
    "mean": "mean",
    "average": "mean",
    "avg": "mean",
    "p50": "p50",
    "median": "p50",
    "p99": "p99",
}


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


def read_points(source: Any, where: Mapping[str, object] | None = None) -> list[MeasuredCurve]:
    """Return the curves in a table. Raises TableErrors with everything that is wrong with it.

    `source` is a path, a data frame, or a dict with the keys of a table file. `where` keeps the
    rows whose cell in each named column has a value, or one of a list of values.
    """
    table = read_table(table_file(source), ROLES)
    kept = _kept(table, where or {})
    rates = {role: table.find(role) for role in ("offered", "committed")}
    if not any(rates.values()):
        table.need("committed")
    offered, committed = (_rates(table, column) for column in rates.values())
    column = table.need("latency")
    latency = table.amounts(column, DURATION) / 1e6
    unit = header_unit(column, DURATION)
    ends = [
        table.amounts(found, DURATION, header_unit(found, DURATION) or unit) / 1e6
        if (found := table.find(role))
        else latency
        for role in ("lowest", "highest")
    ]
    table.complain_all(column, latency <= 0, "is not above zero")
    keys = _series_keys(table, column)
    table.check()
    groups: dict[tuple[str, int | None, int, Statistic], list[Measurement]] = {}
    for row in kept:
        load, done = _first(offered[row], committed[row]), _first(committed[row], offered[row])
        if not isnan(latency[row]) and load > 0:
            values = (_first(each[row], latency[row]) for each in (latency, *ends))
            groups.setdefault(keys[row], []).append(Measurement(load, done, *values))
    if not groups:
        table.fail("no row has both a latency and a load")
    notes = _unread(table, where or {})
    return [
        _of_running(MeasuredCurve(*key, _merged(points), notes)) for key, points in groups.items()
    ]


def _unread(table: CellTable, where: Mapping[str, object]) -> tuple[str, ...]:
    """Return a note for each default that a column of numbers may have been meant to replace."""
    unread = [each for each in table.others() if folded(each) not in map(folded, where)]
    names = ", ".join(f"`{each}`" for each in unread if not table.words(each))
    return tuple(
        f"The table has no column `{role}`, so {default}. Not read: {names}. "
        f"`--table columns.{role}=HEADER` names the column."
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
        f"{series.network}: {percent(running)} of each load was committed, so the rest is taken to "
        "have gone to the crashed validators."
    )
    points = tuple(replace(each, offered=each.offered * running) for each in series.points)
    return replace(series, points=points, notes=(*series.notes, note))


def _first(value: float, otherwise: float) -> float:
    return float(otherwise if isnan(value) else value)


def _merged(points: Sequence[Measurement]) -> tuple[Measurement, ...]:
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
        raise Unworkable(f"the keys of the table are not valid: {'; '.join(problems)}")
    if (file := frame_input(keys["file"])) is not None:
        return replace(TableFile(**valid), file=file)
    path = Path(keys["file"])
    if not path.exists() and (shipped() / path).is_file():
        path = shipped() / path
    return replace(TableFile(**valid), file=os.fspath(path))


def _kept(table: CellTable, where: Mapping[str, object]) -> list[int]:
    """Return the numbers of the rows that meet all conditions."""
    rows = list(range(len(table)))
    for name, wanted in where.items():
        alike = [each for each in table.headers if folded(each) == folded(name)]
        column = alike[0] if alike else table.find(name) if name in ROLES else None
        if column is None:
            known = f"columns: {', '.join(table.headers)}"
            table.fail(f"there is no column `{name}`; {hint(name, table.headers, known)}")
        values = [str(each) for each in (wanted if isinstance(wanted, list | tuple) else [wanted])]
        cells = [cell or "" for cell in table.texts(column)]
        found = [row for row in rows if folded(cells[row]) in map(folded, values)]
        if not found:
            there = ", ".join(list(dict.fromkeys(f"`{cells[row]}`" for row in rows))[:12])
            table.fail(f"no row has `{'` or `'.join(values)}` in `{column}`; there are {there}")
        rows = found
    return rows


def _rates(table: CellTable, column: str | None) -> F64:
    """Return a column of rates per second, which is their unit unless another is written."""
    if column is None:
        return np.full(len(table), np.nan)
    if _DATA_RATE.search(column):
        table.fail(f"`{column}` is a rate of bytes or bits; give transactions per second")
    values = table.amounts(column, RATE, header_unit(column, RATE) or "/s") / 1e9
    table.complain_all(column, values < 0, "is negative")
    table.complain_all(column, values > MOST_PER_S, f"is above {MOST_PER_S:,} per second")
    return values


def _counts(table: CellTable, role: str, least: int) -> list[int | None]:
    if (column := table.find(role)) is None:
        return [None] * len(table)
    values = table.floats(column)
    is_bad = (values < least) | (values % 1 > 0)
    table.complain_all(column, is_bad, f"is not a whole number of at least {least}")
    return [None if isnan(value) else int(value) for value in values]


def _series_keys(table: CellTable, latency: str) -> list[tuple[str, int | None, int, Statistic]]:
    """Return the system, the validators, the crashed ones and the statistic of each row."""
    names = [table.texts(each) for role in ("paper", "system") if (each := table.find(role))]
    named = [found for word, found in _STATISTICS.items() if word in folded(latency)]
    usual: Statistic = named[0] if named else "mean"
    column = table.find("statistic")
    statistics = table.texts(column) if column else [None] * len(table)
    sizes, crashed = _counts(table, "validators", 1), _counts(table, "crashed", 0)
    keys = []
    for row, text in enumerate(statistics):
        statistic = _STATISTICS.get(text.lower().split()[0]) if text else usual
        if statistic is None:
            table.complain(row, column or "", f"`{text:.60}` is not mean, p50 or p99")
        size, down = sizes[row], crashed[row] or 0
        if size is not None and down >= size > 0:
            table.complain(row, table.need("crashed"), f"{down} of {size} validators leaves none")
        system = join(*dict.fromkeys(each[row] or "" for each in names), by=": ")
        keys.append((system, size, down, statistic or usual))
    return keys
