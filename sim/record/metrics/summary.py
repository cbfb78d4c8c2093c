"""Measure all metrics of a replicate, with as few queries as possible.

`catalogue` lists the metrics, and `measures` has the ways to measure one.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, NamedTuple, TypeAlias, TypeVar, cast

import polars as pl

from sim.record.folder.runs import with_open_waits
from sim.record.metrics import availability, unfinished
from sim.record.metrics.catalogue import METRICS
from sim.record.metrics.measures import (
    Measure,
    SharedFigure,
    SharedMetricData,
    TableFigure,
    row_count,
)
from sim.record.metrics.outcomes import Tables, few, summed
from sim.record.tables.closed import ClosedTables
from sim.scenario.sections.checks import DEADLINE_NS

T = TypeVar("T")
Metrics: TypeAlias = dict[str, int | None]


class ChainState(NamedTuple):
    """Whether a chain can still commit when its run ends; `sim.engine.judging.halts` finds out."""

    signing_ppm: int
    """The largest share of the voting weight that can still sign together."""
    quorum_ppm: int
    halted_since_ns: int | None
    """The time of the last commit if the chain can never commit again, and otherwise None."""


def metrics_of(
    tables: Tables,
    *,
    lost_messages: int | None = None,
    routing_ppm: tuple[int, int] | None = None,
    messages_expiring: int | None = None,
    signature_checks: int | None = None,
    gst_ns: int | None = None,
    standing: ChainState | None = None,
    deadline_ns: int = DEADLINE_NS,
    shared: SharedMetricData | None = None,
) -> Metrics:
    """Return every metric of one replicate.

    The keyword arguments are values that only the engine knows. `lost_messages` and
    `messages_expiring` are None without agents, and then so are the metrics of availability.
    `routing_ppm` holds the shares of underfilled DHT
    buckets and of stale contacts, or is None if nothing was routed. Without `standing`, a chain can
    be reported as stalled but never as halted. `deadline_ns` is that of `served_in_time`.
    A caller that has read the `shared` data already passes it, to save reading it again.
    """
    found: Metrics = dict.fromkeys(metric.name for metric in METRICS)
    found["lost_messages"] = lost_messages
    found["messages_expiring"] = messages_expiring
    found["signature_checks"] = signature_checks
    if gst_ns is not None:
        found["first_commit_after_gst_ns"] = unfinished.first_commit_after_ns(tables, gst_ns)
    if standing is not None:
        found["signing_weight_ppm"], found["quorum_weight_ppm"], found["halted_since_ns"] = standing
    found["routing_short_ppm"], found["routing_stale_ppm"] = routing_ppm or (None, None)
    needed = dict.fromkeys(metric.needs for metric in METRICS if metric.needs)
    closed = tables if isinstance(tables, ClosedTables) else None
    there = {name: closed.has_rows(name) if closed else row_count(name)(tables) for name in needed}
    figures: dict[str, dict[str, pl.Expr]] = {}
    derived: dict[str, SharedFigure] = {}
    others: dict[str, Measure] = {}
    for metric in METRICS:
        if metric.measure is None or not there.get(metric.needs, True):
            continue
        if isinstance(metric.measure, TableFigure):
            figures.setdefault(metric.measure.table, {})[metric.name] = metric.measure.expression
        elif isinstance(metric.measure, SharedFigure):
            derived[metric.name] = metric.measure
        else:
            others[metric.name] = metric.measure

    def of_table(table: str) -> Metrics:
        measure = partial(_table_figures, table, figures[table])
        return _evaluate(tables, (table, *figures[table]), measure)

    def of_measure(name: str) -> int | None:
        return _evaluate(tables, name, others[name])

    # Most queries are too small for Polars to parallelise, so two run at a time. Threads do not
    # help if all tables are in memory.
    with ThreadPoolExecutor(2, "metrics") as threads:
        each = map if closed and not closed.files else threads.map
        read = partial(SharedMetricData, tables, found["halted_since_ns"])
        begun = [shared] if shared else each(read, [deadline_ns])
        measured = each(of_measure, others)
        for row in each(of_table, figures):
            found |= row
        found |= zip(others, measured, strict=True)
        (data,) = begun
    found |= {name: figure.derive(data) for name, figure in derived.items()}
    if messages_expiring is None:
        found |= dict.fromkeys(availability.MEASURES)
    return with_open_waits(found)


def _table_figures(table: str, expressions: dict[str, pl.Expr], tables: Tables) -> Metrics:
    """Return several aggregates of one table, computed in one query."""
    row = summed(tables, tables(table).select(**expressions)).row(0, named=True)
    return {name: None if value is None else int(value) for name, value in row.items()}


_WITHOUT_ROWS: dict[Hashable, tuple[set[str], Any]] = {}
"""A cache of the tables that each measure reads, and its value, when all of them are empty."""


def _evaluate(tables: Tables, key: Hashable, measure: Callable[[Tables], T]) -> T:
    """Return `measure(tables)`. A process evaluates a measure of empty tables only once.

    Most tables of most runs are empty. `key` identifies the measure, whose value must depend only
    on the tables.
    """
    if not isinstance(tables, ClosedTables):
        return measure(tables)
    if key in _WITHOUT_ROWS and not any(map(tables.has_rows, _WITHOUT_ROWS[key][0])):
        return cast("T", _WITHOUT_ROWS[key][1])
    noting = ClosedTables(tables.frames, tables.files)
    value = measure(noting)
    if not any(map(tables.has_rows, noting.asked)):
        _WITHOUT_ROWS[key] = noting.asked, value
    return value


def epoch_levels(tables: Tables) -> tuple[int, ...]:
    """Return the quorum level of each epoch, in order."""
    return tuple(few(tables("epochs").sort("epoch").select("level")).to_series())
