"""Read a whole run's latencies from the histograms, at the finest resolution available."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from sim.world.agents.state.counts import Histogram, TrafficCounts
from sim.world.agents.tables import FINE_BUCKETS
from sim.world.chance import I64


class SingleLatencies(NamedTuple):
    """Every latency that the table `histogram` counts. Kinds and regions are codes."""

    histogram: str
    second: I64
    kind: I64
    source_region: I64
    destination_region: I64
    latency_ns: I64


class FineCounts(NamedTuple):
    """The latencies that the table `histogram` counts, by kind (a code) and fine bucket."""

    histogram: str
    kind: I64
    bucket: I64
    counts: I64


def fine_latencies(counts: TrafficCounts) -> Iterator[SingleLatencies | FineCounts]:
    """Yield the latencies of each histogram that has any. All seconds must have been closed."""
    regions = counts.lookups.shape[1]
    # The attackers' latencies are subtracted from those of all requests, so both have one form.
    histograms = (
        ("latency", counts.latency, _has_every_sample(counts.latency)),
        ("attack_latency", counts.attack_latency, _has_every_sample(counts.latency)),
        ("lookup_latency", counts.answers, _has_every_sample(counts.answers)),
    )
    for name, histogram, is_exact in histograms:
        if histogram.counted.item():
            yield (
                _single_latencies(name, histogram, regions)
                if is_exact
                else _fine_counts(name, histogram)
            )


def _has_every_sample(histogram: Histogram) -> bool:
    return bool(histogram.counted.item() <= len(histogram.single))


def _single_latencies(name: str, histogram: Histogram, regions: int) -> SingleLatencies:
    rows = np.asarray(histogram.single[: histogram.counted.item()])
    pair, destination = np.divmod(rows["flow"].astype(np.int64), regions)
    kind, source = np.divmod(pair, regions)
    seconds = rows["second"].astype(np.int64)
    return SingleLatencies(name, seconds, kind, source, destination, rows["latency_ns"].copy())


def _fine_counts(name: str, histogram: Histogram) -> FineCounts:
    places = np.flatnonzero(histogram.fine)
    kind, bucket = np.divmod(places, FINE_BUCKETS)
    return FineCounts(name, kind, bucket, histogram.fine[places])
