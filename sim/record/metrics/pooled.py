"""Measure a percentile of the requests or blocks of several replicates together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from sim.record.metrics.histogram import LatencyHistogram
from sim.record.metrics.measures import (
    TIMED,
    SharedFigure,
    SharedMetricData,
    completed_latencies,
    failed_queries,
    latency_measure,
)
from sim.scenario.sections.checks import HONEST
from sim.settings.quantities import AtLeast, range_of


def pooled_ns(latency: str, ppm: int, replicates: Iterable[SharedMetricData]) -> int | None:
    """Return a quantile of a latency such as `commit_latency`; None without any request.

    Unfinished and failed requests count as they do in one replicate. If the quantile of any
    replicate is a lower bound, so is the pooled one.
    """
    name = latency.removeprefix(HONEST)
    measure = latency_measure(name, ppm)
    ended = LatencyHistogram.of_values({})
    own: list[int] = []
    requests = []
    ages_ns, failed = Counter[int](), 0
    for each in replicates:
        data = each if name == latency else each.honest
        value = measure.derive(data) if isinstance(measure, SharedFigure) else measure(data.tables)
        own += [] if value is None else [value]
        ended = ended.merged(completed_latencies(name, data.tables))
        if name in TIMED:
            requests.append(data.outcomes.of(*TIMED[name]))
        elif name == "block_latency":
            ages_ns.update(data.blocks[1])
        else:
            failed += failed_queries(data.tables)
    if not own:
        return None
    ages_ns[ended.longest_ns + 1] += failed
    is_bound = any(isinstance(value, AtLeast) for value in own)
    for counts in requests:
        ages_of = counts.least_ages_ns if is_bound else counts.unanswered_ages_ns
        ages_ns.update(ages_of(ended.longest_ns))
    if not is_bound:
        return ended.quantile_ns(ppm, +ages_ns)
    # The quantile of a mixture is no lower than that of each of its parts.
    lowest_ns = min(int(range_of(value)[0]) for value in own)
    return AtLeast(max(lowest_ns, ended.if_all_ended(ppm, ages_ns)))
