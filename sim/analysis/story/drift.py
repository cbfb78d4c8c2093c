"""Find latencies that drift within the runs of a study, a bias that its intervals do not show.

Each sampled run is cut into slices of time. A latency drifts at a point if the medians of its
slices have a significant trend, and those of the runs' two halves clearly differ. Only the time
before a run's first fault or attack counts.

A short run may lie wholly within TCP slow start, and then has no trend. It shows by its cold
blocks: those that exceed all earlier ones of their leader by more than the initial window.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from random import Random

import numpy as np
import polars as pl

from sim.analysis.formatting import percent, time_text
from sim.analysis.results import Results, is_single, metric_of, point_scenarios
from sim.analysis.stats.intervals import t_quantile
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import ReplicateResult, Run, RunError
from sim.record.metrics.histogram import buckets_of, quantile_ns
from sim.record.metrics.measures import TIMED
from sim.record.metrics.outcomes import few
from sim.record.metrics.periods import split_period
from sim.world.network.tcp import SEGMENT_BYTES

_POINTS, _RUNS = 16, 32
"""The most points and runs that are read."""
_SLICES = 10
_CLEARLY = 1.1
"""The ratio between the medians of the two halves from which a drift matters."""
_MANY_COLD = 0.1
"""The share of the blocks in slow start from which a period counts as warm-up."""
_FALSE_ALARMS = 0.005
"""The significance level of all trend tests of a study together (Bonferroni)."""
_LATENCY_OF = {kind: name for name, kinds in TIMED.items() for kind in kinds}


def drift_warning(run: Run, results: Results, metrics: Sequence[str]) -> str:
    """Return a warning if latencies still drift in the period that the metrics cover, or ""."""
    first = min((split_period(name)[1] for name in metrics), default=0)
    points = sorted({point for point, _ in results.by_place}) if not is_single(run) else []
    sample = sorted(Random(0).sample(points, min(_POINTS, len(points))))
    found = []
    with suppress(RunError):  # The stored means can be read without the tables.
        for point in sample:
            chosen = list(results.of_point(point).values())[: _RUNS // len(sample)]
            rows = pl.concat(_latencies(run, each, first) for each in chosen)
            found += [(*each, point) for each in _findings(rows, _FALSE_ALARMS / len(sample))]
    if not found:
        return ""
    _, text, name, point = max(found)
    where = f" at point {point}" if len(run.settings) > 1 else ""
    return (
        f"the runs{where} have not settled: {text}. To leave out a warm-up, ask for a metric such "
        f"as {name}, and lengthen `duration` if this warning remains"
    )


def _findings(rows: pl.DataFrame, significance: float) -> Iterator[tuple[float, str, str]]:
    """Yield each sign of a warm-up: its ratio of latencies, its text, and a metric without it."""
    by_latency = rows.partition_by("latency", as_dict=True)
    for (latency,), of in by_latency.items():
        name = f"{latency}_p50_after_{of.select(pl.max('middle')).item()}s"
        for early_ns, late_ns, middle in _drift(of, significance / len(by_latency)):
            text = (
                f"the {metric_of(f'{latency}_p50').title} drifts from {time_text(early_ns, 2)} "
                f"before second {middle} to {time_text(late_ns, 2)} after it"
            )
            yield max(early_ns, late_ns) / min(early_ns, late_ns), text, name
        cold_ns, warm_ns = (_median_ns(of.filter(is_cold=each)) for each in (True, False))
        share = of.select(pl.mean("is_cold")).item()
        if share > _MANY_COLD and 0 < _CLEARLY * warm_ns < cold_ns:
            text = (
                f"TCP windows are still growing, so {percent(round(share, 2))} of the blocks take "
                f"{time_text(cold_ns, 2)} instead of {time_text(warm_ns, 2)}"
            )
            yield cold_ns / warm_ns, text, name


def _latencies(run: Run, result: ReplicateResult, first: int) -> pl.DataFrame:
    """Return the histogram of each latency and second, from `first` until the first fault."""
    tables = partial(run.table, point=result.point, replicate=result.replicate)
    scenario = point_scenarios(run)[result.point]
    ends_ns = [rule.start_ns for rule in scenario.network.rules]
    ends_ns += few(tables("faults").select("time_ns"))["time_ns"].to_list()
    # The network is asynchronous until GST, and an overload has no steady state to wait for.
    is_overloaded = result.metrics.get("overloaded_since_ns") is not None
    if is_overloaded or (scenario.gst_ns or 0) > first * SECOND_NS:
        ends_ns.append(0)
    step_s = scenario.record.step_s
    end = min([result.simulated_ns, *ends_ns]) // SECOND_NS // step_s * step_s
    latency = pl.col("kind").cast(pl.String).replace_strict(_LATENCY_OF, default=None)
    sums = tables("latency").group_by("second", "bucket", latency=latency).agg(pl.sum("count"))
    taken_ns = pl.col("quorum_committed_ns") - pl.col("proposed_ns")
    committed = tables("blocks").filter(taken_ns > 0, pl.col("proposer") >= 0, status="committed")
    second = pl.col("proposed_ns") // SECOND_NS // step_s * step_s
    slow_start = scenario.network.connections and scenario.network.connections.slow_start
    initial_bytes = slow_start.initial_window * SEGMENT_BYTES if slow_start else np.inf
    size = pl.col("size_bytes")
    is_cold = size > size.cum_max().shift(fill_value=0).over("proposer") + initial_bytes
    blocks = few(
        committed.sort("proposed_ns").select(second=second, bucket=taken_ns, is_cold=is_cold)
    )
    blocks = blocks.with_columns(
        bucket=buckets_of(blocks["bucket"].to_numpy()), latency=pl.lit("block_latency"), count=1
    )
    requests = sums.drop_nulls().with_columns(is_cold=False).collect()
    rows = pl.concat([requests, blocks], how="diagonal_relaxed")
    rows = rows.filter(pl.col("second").is_between(first, end, closed="left"))
    return rows.with_columns(
        replicate=result.replicate,
        slice=(pl.col("second") - first) * _SLICES // max(1, end - first),
        middle=(first + end) // 2 // step_s * step_s,
    )


def _drift(rows: pl.DataFrame, significance: float) -> Iterator[tuple[int, int, int]]:
    """Yield the medians of the two halves and the second between them, if a latency drifts."""
    middle: int = rows.select(pl.max("middle")).item()
    is_early = pl.col("second") < middle
    early_ns, late_ns = _median_ns(rows.filter(is_early)), _median_ns(rows.filter(~is_early))
    if not 0 < _CLEARLY * min(early_ns, late_ns) < max(early_ns, late_ns):
        return
    slices = [(*key, _median_ns(of)) for key, of in rows.group_by("replicate", "slice")]
    medians = pl.DataFrame(slices, ["replicate", "slice", "ns"], orient="row")
    # Each replicate has a level of its own, which the regression leaves out.
    x, y = (c - c.mean().over("replicate") for c in (pl.col("slice"), pl.col("ns").log1p()))
    correlation = medians.select(pl.corr(x, y)).item() * np.sign(late_ns - early_ns)
    freedom = medians.height - medians["replicate"].n_unique() - 1
    if freedom > 0:
        t = t_quantile(1 - significance / 2, freedom)
        if correlation > t / np.sqrt(freedom + t * t):
            yield early_ns, late_ns, middle


def _median_ns(rows: pl.DataFrame) -> int:
    counts = rows.group_by("bucket").agg(pl.sum("count"))
    return int(quantile_ns(dict(counts.rows()), PPM // 2) or 0)
