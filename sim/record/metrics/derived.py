"""The metrics that are derived when they are read: rates, ratios and means.

They need no setting in the scenario, so every run has them. `on_demand` computes them.
"""

from __future__ import annotations

from dataclasses import replace

from sim.record.metrics.catalogue import METRICS, RunMetric
from sim.record.metrics.measures import completed_latencies, latency_measure
from sim.record.metrics.outcomes import Tables
from sim.scenario.sections.checks import MEANS, PER_DECISION
from sim.settings.quantities import AtLeast, range_of

RATES = {
    "throughput_per_s": ("transactions per second", "transactions_served", "transactions_offered"),
    "message_rate_per_s": ("messages per second", "messages_served", "messages_offered"),
    "block_rate_per_s": ("blocks per second", "blocks_committed", ""),
}
"""For each rate: its title, the metric that it counts, and the one that shows a load."""
HOPS = "lookup_hops"
FRACTIONAL = (
    *(
        RunMetric(name, "count", f"`{counted}` per simulated second of service", None, title=title)
        for name, (title, counted, _) in RATES.items()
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
        HOPS,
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


def mean_latency_ns(metric: str, tables: Tables) -> int | None:
    """Measure one of the `MEANS`, for an expectation that names it."""
    latency = MEANS[metric]
    return open_like(latency_measure(latency, 990_000)(tables), mean_ns(latency, tables))


def mean_ns(latency: str, tables: Tables) -> int | None:
    """Return the mean of the waits that have ended."""
    latencies = completed_latencies(latency, tables)
    return latencies.mean_ns() if latencies.total else None


def open_like(p99_ns: int | None, mean: int | None) -> int | None:
    """Return a mean, as a lower bound if the 99th percentile of its latency is one."""
    return AtLeast(int(range_of(mean)[0])) if mean and isinstance(p99_ns, AtLeast) else mean
