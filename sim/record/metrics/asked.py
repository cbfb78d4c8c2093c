"""The metrics that are measured only if an expectation names them.

These are the means of latencies, their percentiles other than p50 and p99, the utilisations, and
the metrics of one region. `sim.engine.judging.asked_metrics` measures them when a replicate has
ended. `on_demand` also gives the means, percentiles and periods of any run.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import polars as pl

from sim.protocol.units import PPM
from sim.record.metrics.catalogue import METRICS, RunMetric
from sim.record.metrics.derived import DERIVED, RATES, mean_latency_ns
from sim.record.metrics.measures import Measure, SharedFigure, SharedMetricData, latency_measure
from sim.record.metrics.outcomes import Outcomes, Tables
from sim.record.metrics.periods import later_rows, split_period
from sim.scenario.sections.checks import (
    DEADLINE_NS,
    MEANS,
    UTILISATIONS,
    dimension_of,
    is_regional,
    measured_name,
    percentile_of,
    split_name,
    traits_of,
)
from sim.world.agents.kinds import GROUPS

_LISTED = {metric.name: metric for metric in (*METRICS, *DERIVED)}
_SERVED_SHARES = ("commit_share", "delivery_share")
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
    """Return the metric that a run stores under `name`, with or without a unit, or None.

    Rates, latencies and the shares of requests may name a period, as in `throughput_after_5s`.
    """
    whole, first = split_period(name)
    if first and (stem := whole.removesuffix("_per_s")) + "_per_s" in RATES:
        return _of_period(_LISTED[f"{stem}_per_s"], f"{stem}_after_{first}s_per_s", first)
    for stem in (name.rpartition("_")[0], name):
        metric, region, first = split_name(stem)
        if dimension_of(metric) and (not region or is_regional(metric)):
            found = asked_metric(metric, region or None)
            if first:
                traits = traits_of(metric)
                if not (traits.is_service and traits.is_statistic and found.measure):
                    return None
                found = _of_period(found, measured_name(metric, region or None, first), first)
            unit = name.removeprefix(stem)
            shown = {"ns": "_s", "ppm": "_percent"}.get(found.unit, "")
            if unit in ("", shown) or found.name == name:
                return found
    return None


def _of_period(whole: RunMetric, name: str, first: int) -> RunMetric:
    title, meaning = (f"{text} after {first} s" for text in (whole.title, whole.meaning))
    return replace(whole, name=name, title=title, meaning=meaning, measure=None)


def measured(
    metric: str, region: str | None, tables: Tables, deadline_ns: int, halted_ns: int | None = None
) -> int | None:
    """Measure a metric that an expectation may name. `halted_ns` is `halted_since_ns`."""
    measure = asked_metric(metric, region or None, deadline_ns).measure
    if isinstance(measure, SharedFigure):
        return measure.derive(SharedMetricData(tables, halted_ns, deadline_ns))
    return measure(tables) if measure else None


def measured_after(
    metric: str,
    region: str | None,
    tables: Tables,
    first: int,
    ended_ns: int,
    deadline_ns: int,
    halted_ns: int | None = None,
) -> int | None:
    """Measure a metric of the service from the second `first` on."""
    traits = traits_of(metric)
    later = tables if traits.is_final else partial(later_rows, tables, first, ended_ns)
    if metric in _SERVED_SHARES:
        served = partial(_served_ppm, traits.subject)
        return in_region(served, region, later) if region else served(later)
    return measured(metric, region, later, deadline_ns, halted_ns)


def _served_ppm(group: str, tables: Tables) -> int | None:
    """Return the served share of the requests with an outcome. A period cuts off the others."""
    requests = Outcomes(tables).of(*GROUPS[group])
    decided = requests.count("offered") - requests.count("waiting")
    return min(PPM, requests.count("served") * PPM // decided) if decided > 0 else None


def in_region(measure: Measure, region: str, tables: Tables) -> int | None:
    """Apply a measure to the rows whose sender is in one region."""

    def rows_of(name: str) -> pl.LazyFrame:
        table = tables(name)
        if "source_region" in table.collect_schema():
            return table.filter(source_region=region)
        # `flows` sums over all regions. Where it is empty, measures read `traffic`.
        return table.head(0) if name == "flows" else table

    return measure(rows_of)
