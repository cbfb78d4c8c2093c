"""Histograms of latencies, and their quantiles with the error that the buckets leave.

The tables have 32 logarithmic buckets per octave. Each value below 64 ns has its own bucket. Above
that, the upper edge of a bucket exceeds any value in it by less than 1/32 (3.2 %). The formula is
in `sim.world.latency_buckets`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from fractions import Fraction
from functools import cached_property
from math import ceil
from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.settings.quantities import AtLeast, estimated
from sim.world import latency_buckets
from sim.world.chance import I64
from sim.world.latency_buckets import FINE_BITS, MOST_EXACT, SUB_BITS

SUB_BUCKETS = 1 << SUB_BITS
BUCKETS = (63 - SUB_BITS + 1) * SUB_BUCKETS
"""The number of buckets that cover all values from 0 to 2**63 - 1."""
_POWERS_OF_TWO = 1 << np.arange(63)


def bucket_of(value_ns: int) -> int:
    """Return the bucket of a value; raises ValueError below 0."""
    if value_ns < 0:
        raise ValueError(f"a latency cannot be negative, got {value_ns} ns")
    return latency_buckets.bucket_of(value_ns)


def buckets_of(values_ns: I64, bits: int = SUB_BITS) -> I64:
    """Return the bucket of each value in an array. An octave has 2**`bits` buckets."""
    shift = _POWERS_OF_TWO.searchsorted((values_ns >> bits) | 1, side="right") - 1
    return (shift << bits) + (values_ns >> shift)


def edges_of(buckets: Any, bits: int = SUB_BITS) -> tuple[Any, Any]:
    """Return the least and the largest value of a bucket, or of each bucket in an array.

    An octave has 2**`bits` buckets.
    """
    octave = buckets >> bits
    shift = octave - (octave > 0)
    least = (buckets - (shift << bits)) << shift
    return least, least + ((1 << shift) - 1)


def bucket_edges(bucket: int) -> tuple[int, int]:
    """Return the least and the largest value (ns, inclusive) of a bucket."""
    if not 0 <= bucket < BUCKETS:
        raise ValueError(f"the bucket must be 0 to {BUCKETS - 1}, got {bucket}")
    return edges_of(bucket)


@dataclass(frozen=True, eq=False)
class LatencyHistogram:
    """Counts of durations in ascending ranges that do not overlap, with both ends included.

    A duration that is known exactly has a range of its own. No count is 0.
    """

    least_ns: I64
    most_ns: I64
    counts: I64

    @classmethod
    def of_values(cls, counts: Mapping[int, int]) -> LatencyHistogram:
        """Return the histogram of exact durations, given how often each occurs."""
        values_ns, numbers = _ascending(counts)
        return cls(values_ns, values_ns, numbers)

    @classmethod
    def of_buckets(cls, counts: Mapping[int, int]) -> LatencyHistogram:
        """Return the histogram that has these counts in the buckets of the tables."""
        buckets, numbers = _ascending(counts)
        least_ns, most_ns = edges_of(buckets)
        return cls(least_ns, most_ns, numbers)

    def merged(self, other: LatencyHistogram) -> LatencyHistogram:
        """Return the durations of both. Ranges that overlap are joined.

        To bound its size, more than `MOST_EXACT` ranges are first widened to fine buckets.
        """
        least = np.concatenate((self.least_ns, other.least_ns))
        most = np.concatenate((self.most_ns, other.most_ns))
        if len(least) > MOST_EXACT:
            least = edges_of(buckets_of(least, FINE_BITS), FINE_BITS)[0]
            most = edges_of(buckets_of(most, FINE_BITS), FINE_BITS)[1]
        order = least.argsort()
        least, most = least[order], most[order]
        starts = np.flatnonzero(least > np.append(-1, np.maximum.accumulate(most))[:-1])
        counts = np.add.reduceat(np.concatenate((self.counts, other.counts))[order], starts)
        return LatencyHistogram(least[starts], np.maximum.reduceat(most, starts), counts)

    @cached_property
    def _before(self) -> I64:
        """The number of durations before each range, followed by the number of all."""
        return np.concatenate(([0], self.counts.cumsum()))

    @property
    def total(self) -> int:
        return int(self._before[-1])

    @property
    def longest_ns(self) -> int:
        """A time that no duration exceeds; 0 if there is none."""
        return int(self.most_ns.max(initial=0))

    def mean_ns(self) -> int:
        """Return the mean of at least one duration, which is `Approximate` unless it is exact."""
        least, most = (
            round(np.average(ends, weights=self.counts)) for ends in (self.least_ns, self.most_ns)
        )
        return estimated((least + most) // 2, least, most)

    def count_within(self, limit_ns: int) -> int:
        """Return how many durations are at most a limit; `Approximate` if a range holds it."""
        place = int(self.most_ns.searchsorted(limit_ns, side="right"))
        sure = int(self._before[place])
        if place == len(self.counts) or self.least_ns[place] > limit_ns:
            return sure
        count = int(self.counts[place])
        share = share_within(self.least_ns[place], self.most_ns[place], limit_ns)
        return estimated(sure + round(count * share), sure, sure + count)

    def quantile_ns(self, ppm: int, ages_ns: Mapping[int, int] | None = None) -> int | None:
        """Return a quantile, or None without any duration. `ppm` is 500_000 for the median.

        The quantile is the duration of rank ceil(ppm x total). If only its range is known, the
        result is `Approximate`, and assumes that the durations are spread evenly over the range.

        `ages_ns` counts, by age, durations that have not ended (are right-censored). The result is
        then the product-limit estimate (Kaplan and Meier, "Nonparametric estimation from incomplete
        observations", JASA 53, 1958). If too few have ended for that, it is `AtLeast` the quantile
        that would hold if all ended now.
        """
        ages_ns = ages_ns or {}
        if not self.total + sum(ages_ns.values()):
            return None
        # An age may lie inside a range, before or after the durations that end there.
        late, early = (self._rank(ppm, ages_ns, ends) for ends in (self.most_ns, self.least_ns))
        if late is None or early is None:
            return AtLeast(self.if_all_ended(ppm, ages_ns))
        place, other = (int(self._before.searchsorted(rank)) - 1 for rank in (late, early))
        position = (late - self._before[place] - 0.5) / self.counts[place]
        width_ns = self.most_ns[place] - self.least_ns[place]
        return estimated(
            int(self.least_ns[place]) + round(position * width_ns),
            int(self.least_ns[min(place, other)]),
            int(self.most_ns[max(place, other)]),
        )

    def _rank(self, ppm: int, ages_ns: Mapping[int, int], ends_ns: I64) -> int | None:
        """Return which of the ended durations is the quantile, from 1; None if none of them is.

        The durations of each range are taken to end at its entry in `ends_ns`.
        """
        ages = sorted(ages_ns)
        ended_by = self._before[ends_ns.searchsorted(ages, side="right")].tolist()
        leaving = [ages_ns[age_ns] for age_ns in ages]
        at_risk = self.total + sum(leaving)
        wanted = Fraction(PPM - ppm, PPM)
        longer = Fraction(1)
        ended = 0
        for ended_then, censored in zip([*ended_by, self.total], [*leaving, 0], strict=True):
            # Between two ages, each duration that ends lowers the share of longer ones equally.
            if ending := ended_then - ended:
                needed = max(1, ceil(at_risk * (1 - wanted / longer)))
                if needed <= ending:
                    return ended + needed
                longer *= Fraction(at_risk - ending, at_risk)
            at_risk -= ending + censored
            ended = ended_then
        return None

    def if_all_ended(self, ppm: int, ages_ns: Mapping[int, int]) -> int:
        """Return the least that a quantile can be if the unfinished durations end at their ages."""
        ages, waiting = _ascending(ages_ns)
        times_ns = np.concatenate((self.least_ns, ages))
        order = times_ns.argsort(kind="stable")
        ranks = np.concatenate((self.counts, waiting))[order].cumsum()
        rank = -(-int(ranks[-1]) * ppm // PPM)
        return int(times_ns[order[ranks.searchsorted(rank)]])


def share_within(least_ns: Any, most_ns: Any, limit_ns: int) -> Any:
    """Return the share of a range, or of each range in two arrays, that is at most a limit."""
    return np.clip((limit_ns - least_ns + 1) / (most_ns - least_ns + 1), 0, 1)


def quantile_ns(counts: Mapping[int, int], ppm: int) -> int | None:
    """Return `LatencyHistogram.quantile_ns` of the counts in the buckets of the tables."""
    return LatencyHistogram.of_buckets(counts).quantile_ns(ppm)


def _ascending(counts: Mapping[int, int]) -> tuple[I64, I64]:
    """Return the keys whose count is not 0 in ascending order, and their counts."""
    keys = sorted(key for key, count in counts.items() if count)
    return np.array(keys, np.int64), np.array([counts[key] for key in keys], np.int64)
