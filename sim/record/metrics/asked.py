"""The metrics that are measured only if an expectation names them.

These are the means of latencies, their percentiles other than p50 and p99, the utilisations, and
the metrics of one region. `sim.engine.judging.asked_metrics` measures them when a replicate has
ended. `derived` also gives the means and percentiles of the whole network for any stored run.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import polars as pl

from sim.record.metrics.catalogue import METRICS, RunMetric
from sim.record.metrics.derived import DERIVED, mean_latency_ns
from sim.record.metrics.measures import Measure, SharedFigure, latency_measure
from sim.record.metrics.outcomes import Tables
from sim.scenario.sections.checks import (
    DEADLINE_NS,
    MEANS,
    UTILISATIONS,
    dimension_of,
    is_regional,
    measured_name,
    percentile_of,
    split_name,
)

_LISTED = {metric.name: metric for metric in (*METRICS, *DERIVED)}
_NAMED_RANKS = {500_000: "median", 1_000_000: "highest"}
_FROM_REQUESTS = {
    "transactions_committed": SharedFigure(lambda s: s.outcomes.of("transaction").count("served")),
    "commit_share": SharedFigure(lambda s: s.outcomes.of("transaction").share_ppm("served")),
}
"""Blocks do not say where their transactions came from, so a region counts its served requests."""


def asked_metric(
    metric: str, region: str | None = None, deadline_ns: int = DEADLINE_NS
) -> RunMetric:
    """Return the metric that an expectation names. A utilisation has no `measure`.

    `deadline_ns` is the deadline of a region's `served_in_time`.
    """
    name = measured_name(metric, region)
    if metric in UTILISATIONS:
        title = f"utilisation of the busiest {UTILISATIONS[metric][0]}"
        whole = RunMetric(name, "ppm", f"sustained {title} of any validator", None, title=title)
    elif found := percentile_of(metric):
        median = _LISTED[f"{found[0]}_p50_ns"]
        meaning = median.meaning.replace("median", f"percentile {found[1] / 1e4:g}", 1)
        title = median.title.replace("median", _rank_title(found[1]), 1)
        whole = replace(
            median, name=name, title=title, meaning=meaning, measure=latency_measure(*found)
        )
    elif metric in MEANS:
        whole = replace(_LISTED[measured_name(metric)], measure=partial(mean_latency_ns, metric))
    else:
        whole = _LISTED[measured_name(metric)]
    if region is None:
        return whole
    measure = _FROM_REQUESTS.get(metric, whole.measure)
    if isinstance(measure, SharedFigure):
        measure = partial(measure, deadline_ns=deadline_ns)
    regional = None if measure is None else partial(in_region, measure, region)
    return replace(
        whole,
        name=name,
        title=f"{whole.title} in {region}",
        meaning=f"{whole.meaning}, in {region}",
        measure=regional,
    )


def _rank_title(ppm: int) -> str:
    """Return the words for a quantile: `median`, `91st percentile`, `99.9th percentile`."""
    if ppm in _NAMED_RANKS:
        return _NAMED_RANKS[ppm]
    rank = f"{ppm / 1e4:g}"
    is_regular = "." in rank or rank in ("11", "12", "13")
    ending = "th" if is_regular else {"1": "st", "2": "nd", "3": "rd"}.get(rank[-1], "th")
    return f"{rank}{ending} percentile"


def metric_named(name: str) -> RunMetric | None:
    """Return a listed or an asked metric by its name, with or without a unit, or None."""
    for unit in ("", "_ns", "_ppm"):
        if name + unit in _LISTED:
            return _LISTED[name + unit]
    return find_metric(name)


def find_metric(name: str) -> RunMetric | None:
    """Return the metric that a run stores under `name`, with or without a unit, or None."""
    for stem in (name.rpartition("_")[0], name):
        metric, region, first = split_name(stem)
        if dimension_of(metric) and (not region or is_regional(metric)):
            found = asked_metric(metric, region or None)
            if first:
                later = measured_name(metric, region or None, first)
                title, meaning = (f"{x} after {first} s" for x in (found.title, found.meaning))
                found = replace(found, name=later, title=title, meaning=meaning, measure=None)
            unit = name.removeprefix(stem)
            shown = {"ns": "_s", "ppm": "_percent"}.get(found.unit, "")
            if unit in ("", shown) or found.name == name:
                return found
    return None


def in_region(measure: Measure, region: str, tables: Tables) -> int | None:
    """Apply a measure to the rows whose sender is in one region."""

    def rows_of(name: str) -> pl.LazyFrame:
        table = tables(name)
        if "source_region" in table.collect_schema():
            return table.filter(source_region=region)
        # `flows` sums over all regions. Where it is empty, measures read `traffic`.
        return table.head(0) if name == "flows" else table

    return measure(rows_of)
