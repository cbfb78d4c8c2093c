"""Compute the metrics that a replicate has not stored, from its tables in memory or on disk."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any

import polars as pl

from sim.protocol.units import SECOND_NS
from sim.record.folder.errors import NotRecorded
from sim.record.metrics.asked import find_metric, measured, measured_after
from sim.record.metrics.derived import HOPS, RATES, mean_ns, open_like
from sim.record.metrics.outcomes import Outcomes, Tables, few
from sim.record.metrics.periods import split_period
from sim.record.metrics.rates import rate_per_s
from sim.scenario.sections.checks import (
    MEANS,
    PER_DECISION,
    metric_value,
    percentile_of,
    split_name,
)
from sim.world.agents.kinds import GROUPS


class ReplicateMetrics(dict[str, Any]):
    """The stored metrics of a replicate. Looking up any other metric derives it, once."""

    def __init__(
        self, stored: Mapping[str, int | None], tables: Tables, ended_ns: int, deadline_ns: int
    ) -> None:
        super().__init__(stored)
        self._derive = partial(derived_value, stored, tables, ended_ns, deadline_ns)
        self._derived: dict[str, float | None] = {}

    def __missing__(self, name: str) -> float | None:
        if name not in self._derived:
            self._derived[name] = self._derive(name)
        return self._derived[name]

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and self.get(name, self) is not self

    def get(self, name: str, default: Any = None) -> Any:
        with suppress(KeyError, NotRecorded):
            return self[name]
        return default


def derived_value(
    stored: Mapping[str, int | None], tables: Tables, ended_ns: int, deadline_ns: int, name: str
) -> float | None:
    """Return a metric by its full name, or None if there was nothing to measure.

    Raises KeyError if it does not follow from the `stored` metrics, and NotRecorded if it needs a
    table that the run lacks.
    """
    whole, first = split_period(name)
    if first and getattr(find_metric(name), "name", "") != name:
        raise KeyError(name)
    basis = stored[whole if whole in stored else _basis(whole)]
    if basis is None or (first and first * SECOND_NS >= ended_ns):
        return None
    if whole in PER_DECISION:
        return metric_value(stored, whole)
    if whole in RATES:
        _, counted, offered = RATES[whole]
        if not stored.get(offered, 1):
            return None
        if first:
            return _count_from(tables, counted, first) / (ended_ns / SECOND_NS - first)
        return rate_per_s(tables, stored, counted, ended_ns)
    if whole == HOPS:
        sums = tables("lookups").filter(outcome="found").select(pl.sum("depth", "lookups"))
        hops, lookups = sums.collect().row(0)
        return hops / lookups if lookups else None
    metric, region, _ = split_name(whole.rpartition("_")[0])
    halted_ns = stored.get("halted_since_ns")
    if first:
        return measured_after(metric, region, tables, first, ended_ns, deadline_ns, halted_ns)
    if metric in MEANS:
        return open_like(basis, mean_ns(MEANS[metric], tables))
    return measured(metric, region, tables, deadline_ns, halted_ns)


def _basis(name: str) -> str:
    """Return the stored metric that has a value if the tables give one for the metric `name`."""
    stem = name.removesuffix("_ns")
    if stem != name and stem in MEANS:
        return f"{MEANS[stem]}_p99_ns"
    if stem != name and (percentile := percentile_of(stem)):
        return f"{percentile[0]}_p99_ns"
    if name in RATES:
        return RATES[name][1]
    return "lookups" if name == HOPS else PER_DECISION.get(name, name)


def _count_from(tables: Tables, counted: str, first: int) -> int:
    """Return the part of a count such as `messages_served` from the second `first` on."""
    group = counted.rpartition("_")[0]
    if group in GROUPS:
        return int(Outcomes(tables).of(*GROUPS[group]).entered["served"][first:].sum())
    is_later = pl.col("committed_ns") >= first * SECOND_NS
    return int(few(tables("blocks").filter(is_later, status="committed").select(pl.len())).item())
