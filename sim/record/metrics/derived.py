"""The metrics that are computed when a stored run is read: rates, ratios, means and percentiles.

They need no setting in the scenario, so every stored run has them.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache, partial
from pathlib import Path
from typing import TypeVar

import polars as pl

from sim.record.folder.runs import NotRecorded, ReplicateResult, Run, open_run
from sim.record.metrics.catalogue import METRICS, RunMetric
from sim.record.metrics.measures import (
    SharedFigure,
    SharedMetricData,
    completed_latencies,
    latency_measure,
)
from sim.record.metrics.outcomes import Tables
from sim.record.metrics.rates import rate_per_s
from sim.scenario.sections.checks import MEANS, PER_DECISION, metric_value, percentile_of
from sim.settings.quantities import AtLeast, range_of

_Number = TypeVar("_Number", bound=float)
_RATES = {
    "throughput_per_s": ("transactions per second", "transactions_served", "transactions_offered"),
    "message_rate_per_s": ("messages per second", "messages_served", "messages_offered"),
    "block_rate_per_s": ("blocks per second", "blocks_committed", ""),
}
"""For each rate: its title, the metric that it counts, and the one that shows a load."""
_HOPS = "lookup_hops"
FRACTIONAL = (
    *(
        RunMetric(name, "count", f"`{counted}` per simulated second of service", None, title=title)
        for name, (title, counted, _) in _RATES.items()
    ),
    *(
        RunMetric(
            name,
            "count",
            f"`{total}` divided by `blocks_committed`; it includes the work on the blocks that "
            "are undecided at the end, so it is too high in a short run",
            None,
            title=name.replace("_", " "),
        )
        for name, total in PER_DECISION.items()
    ),
    RunMetric(
        _HOPS,
        "count",
        "mean length of the DHT referral chain, over the queries that found their host",
        None,
        title="hops per lookup",
    ),
)
_MEANS = {
    median.name.replace("_p50_", "_mean_"): replace(
        median,
        name=median.name.replace("_p50_", "_mean_"),
        title=median.title.replace("median", "mean", 1),
        meaning=(
            f"mean of the latencies used for `{median.name}`, excluding unfinished requests or "
            "blocks; it is a lower bound if the 99th percentile is a lower bound"
        ),
        measure=None,
    )
    for median in METRICS
    if median.name.endswith("_latency_p50_ns")
}
DERIVED = (*FRACTIONAL, *_MEANS.values())
USUAL = (*FRACTIONAL, _MEANS["commit_latency_mean_ns"])
"""The derived metrics that a frame has by default. Each other mean would cost more queries."""


def derived_values(
    run: Run, result: ReplicateResult, names: tuple[str, ...]
) -> Mapping[str, float | None]:
    """Return those of some metrics that a replicate has not stored, but whose data it has."""
    stored = result.metrics
    found: dict[str, float | None] = {}
    for name in names:
        if name in stored:
            continue
        if name in _RATES:
            _, counted, offered = _RATES[name]
            if stored.get(counted) is not None and stored.get(offered, 1):
                tables = partial(run.table, point=result.point, replicate=result.replicate)
                found[name] = rate_per_s(tables, stored, counted, result.simulated_ns)
            elif counted in stored:
                found[name] = None
        elif PER_DECISION.get(name) in stored:
            found[name] = metric_value(stored, name)
        elif (basis := _basis(name)) in stored:
            place = run.path, result.point, result.replicate, result.digest
            try:
                halted_ns = stored.get("halted_since_ns")
                value = _from_tables(*place, name, halted_ns) if stored[basis] else None
            except NotRecorded:
                continue  # The run lacks a table, so the metric shows as not recorded.
            found[name] = _open_like(stored[basis], value) if name in _MEANS else value
    return found


def mean_latency_ns(metric: str, tables: Tables) -> int | None:
    """Measure one of the `MEANS`, for an expectation that names it."""
    latency = MEANS[metric]
    return _open_like(latency_measure(latency, 990_000)(tables), _mean_ns(latency, tables))


def _mean_ns(latency: str, tables: Tables) -> int | None:
    latencies = completed_latencies(latency, tables)
    return latencies.mean_ns() if latencies.total else None


def _open_like(p99_ns: int | None, mean: _Number | None) -> _Number | AtLeast | None:
    """Return a mean, as a lower bound if the 99th percentile of its latency is one."""
    return AtLeast(int(range_of(mean)[0])) if mean and isinstance(p99_ns, AtLeast) else mean


def _basis(name: str) -> str:
    """Return the stored metric that has a value if the tables give one for the metric `name`."""
    if name in _MEANS:
        return name.replace("_mean_", "_p99_")
    if percentile := percentile_of(name.removesuffix("_ns")):
        return f"{percentile[0]}_p99_ns"
    return "lookups" if name == _HOPS else ""


@lru_cache(maxsize=65_536)
def _from_tables(
    path: Path, point: int, replicate: int, _digest: str, name: str, halted_since_ns: int | None
) -> float | None:
    """Compute a mean or a percentile from a replicate's stored tables. The value is cached."""
    tables: Tables = partial(open_run(path).table, point=point, replicate=replicate)
    if name == _HOPS:
        sums = tables("lookups").filter(outcome="found").select(pl.sum("depth", "lookups"))
        hops, lookups = sums.collect().row(0)
        return hops / lookups if lookups else None
    if percentile := percentile_of(name.removesuffix("_ns")):
        measure = latency_measure(*percentile)
        if isinstance(measure, SharedFigure):
            return measure.derive(SharedMetricData(tables, halted_since_ns))
        return measure(tables)
    return _mean_ns(name.removesuffix("_mean_ns"), tables)
