"""Approximate latency quantiles when some requests had not ended with the run (censored times).

Leaving the unfinished requests out would make a stalled run look fast. The Kaplan-Meier
(product-limit) estimator takes them into account.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import inf
from statistics import NormalDist

import numpy as np
import polars as pl
from numpy.typing import ArrayLike, NDArray

from sim.analysis.stats.intervals import F64, Interval, checked
from sim.record.folder.runs import Run
from sim.record.metrics.latencies import latency_histogram
from sim.record.metrics.outcomes import Outcomes


@dataclass(frozen=True, slots=True)
class Times:
    """Durations that ended and ages of those that had not, each with a count, in one unit."""

    ended: F64
    ended_count: NDArray[np.int64]
    pending: F64
    pending_count: NDArray[np.int64]
    dropped: int = 0
    """How many were dropped for good. No quantile includes them."""

    @property
    def censored(self) -> int:
        """How many had not ended."""
        return int(self.pending_count.sum())

    @property
    def total(self) -> int:
        return int(self.ended_count.sum()) + self.censored


@dataclass(frozen=True, slots=True)
class Survival:
    """The `share` that takes longer than each of `times`, with Greenwood's standard `error`."""

    times: F64
    share: F64
    error: F64
    total: int
    censored: int

    def quantile(self, q: float, confidence: float = 0.95) -> Interval:
        """Return the time within which a share `q` ends; infinite if the run was too short.

        The interval holds the times at which the share that has ended is compatible with `q`, on
        the log-log scale. Source: Brookmeyer and Crowley, "A confidence interval for the median
        survival time", Biometrics 38 (1982); Klein and Moeschberger, "Survival Analysis", 2nd ed.,
        section 4.5.
        """
        if not 0 < q < 1:
            raise ValueError(f"q must be between 0 and 1, got {q}")
        reach = NormalDist().inv_cdf((1 + checked(confidence)) / 2)
        with np.errstate(divide="ignore", invalid="ignore"):
            scale = np.log(-np.log(self.share))
            spread = self.error / (self.share * np.abs(np.log(self.share)))
            apart = (scale - np.log(-np.log(1 - q))) / spread
        # S = 1 has -inf here and S = 0 NaN: before everything, and after it.
        apart = np.where(self.share >= 1, -inf, np.where(self.share <= 0, inf, apart))
        return Interval(
            _first_time_where(self.times, self.share <= 1 - q + 1e-12),
            _first_time_where(self.times, apart >= -reach),
            _first_time_where(self.times, apart > reach),
            confidence,
            self.total,
        )


def _first_time_where(times: F64, true: NDArray[np.bool_]) -> float:
    return float(times[int(np.argmax(true))]) if true.any() else inf


def survival(
    ended: ArrayLike,
    pending: ArrayLike = (),
    ended_count: ArrayLike | None = None,
    pending_count: ArrayLike | None = None,
) -> Survival:
    """Return the Kaplan-Meier estimate of a distribution of right-censored durations.

    It assumes non-informative censoring, which holds for the end of a run but not for a dropped
    request. In a tie, completed durations count first. Source: Kaplan and Meier, "Nonparametric
    estimation from incomplete observations", JASA 53 (1958); Greenwood (1926).

    Args:
        ended: The completed durations.
        pending: The censored durations, that is, the ages of those still pending.
        ended_count: The frequency of each value in `ended`. The default is 1.
        pending_count: The frequency of each value in `pending`. The default is 1.

    Raises:
        ValueError: There are no durations.
    """
    ends = np.asarray(ended, np.float64)
    cut = np.asarray(pending, np.float64)
    ends_n = np.ones(ends.size) if ended_count is None else np.asarray(ended_count, np.float64)
    cut_n = np.ones(cut.size) if pending_count is None else np.asarray(pending_count, np.float64)
    total = float(ends_n.sum() + cut_n.sum())
    censored = float(cut_n.sum())
    if total <= 0:
        raise ValueError("at least one observation is required")
    times, place = np.unique(ends, return_inverse=True)
    events = np.bincount(place, weights=ends_n, minlength=times.size)
    # At risk at t: whatever ended at t or later, and whatever was cut off at t or later.
    order = np.argsort(cut, kind="stable")
    cut_before = np.concatenate(([0.0], np.cumsum(cut_n[order])))
    cut_before = cut_before[np.searchsorted(cut[order], times, side="left")]
    ended_before = np.concatenate(([0.0], np.cumsum(events)))[:-1]
    at_risk = total - cut_before - ended_before
    share: F64 = np.asarray(np.cumprod(1 - events / at_risk), dtype=np.float64)
    with np.errstate(divide="ignore", invalid="ignore"):
        terms = np.where(at_risk > events, events / (at_risk * (at_risk - events)), 0.0)
    error = np.asarray(share * np.sqrt(np.cumsum(terms)), dtype=np.float64)
    return Survival(times, share, error, int(total), int(censored))


def survival_of(times: Times) -> Survival:
    """Return the Kaplan-Meier estimate for `times` from `transaction_times`."""
    return survival(times.ended, times.pending, times.ended_count, times.pending_count)


def transaction_times(run: Run, point: int = 0, replicate: int = 0) -> Times:
    """Return a replicate's commit latencies and the ages of its uncommitted transactions.

    Times are in nanoseconds, and ages have one-second resolution. A bucketed latency is given as
    its bucket's upper bound. Raises RunError if a table is missing or damaged.
    """

    def tables(name: str) -> pl.LazyFrame:
        return run.table(name, point=point, replicate=replicate)

    latency = latency_histogram(tables, "latency", pl.col("kind") == "transaction")
    requests = Outcomes(tables).of("transaction")
    ages = requests.unanswered_ages_ns(latency.longest_ns)
    return Times(
        latency.most_ns.astype(np.float64),
        latency.counts.astype(np.int64),
        np.array(list(ages), dtype=np.float64),
        np.array(list(ages.values()), dtype=np.int64),
        sum(int(counts.sum()) for counts in requests.dropped.values()),
    )
