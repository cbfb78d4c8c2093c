"""The reference model's versions of the kernels' arithmetic on random bits and latencies."""

from __future__ import annotations

from sim.world.agents.kinds import PPB
from sim.world.agents.tables import BUCKETS
from sim.world.chance import interpolate
from sim.world.latency_buckets import bucket_of


def below(bits: int, ppb: int) -> bool:
    """Return whether 64 uniform bits trigger an event of probability `ppb` / 10**9."""
    return (bits >> 32) * PPB >> 32 < ppb


def jittered_ns(median_ns: int, spread_ns: int, shape: list[int], bits: int) -> int:
    """Return a one-way delay: the median plus the spread times a jitter quantile, at least 1 ns."""
    return max(1, median_ns + (spread_ns * interpolate(shape, bits) >> 20))


def capped_bucket(value_ns: int) -> int:
    """Return the bucket of a non-negative latency, capped at the last bucket."""
    return min(bucket_of(value_ns), BUCKETS - 1)
