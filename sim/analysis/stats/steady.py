"""Estimate a steady-state mean from one long run: drop the warm-up, then use batch means.

Values within a run are correlated, so a plain t interval over them would be far too narrow.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import isqrt, sqrt

import numpy as np
from numpy.typing import ArrayLike

from sim.analysis.stats.intervals import Interval, checked, t_quantile

BATCH = 5
"""The number of values per batch: the 5 of MSER-5."""
LEAST_VALUES = 100
"""The least number of values that both methods need: 20 batches of five."""


class NoSteadyState(Exception):
    """A series that is too short, or that had not settled when it ended."""


@dataclass(frozen=True, slots=True)
class Steady:
    """The steady part of a series: it begins at the index `start`, and has this `mean`."""

    start: int
    mean: Interval


def mser5(values: ArrayLike) -> int:
    """Return how many values at the start of a series are warm-up, as a multiple of five.

    MSER-5 chooses the truncation after which the batch means of five have the least standard error;
    ties go to the shortest. Raises NoSteadyState for fewer than 100 values, or if the best
    truncation removes half of the series or more, because then all of it may be warm-up. Source:
    White, Cobb, Spratt, "A comparison of five steady-state truncation heuristics for simulation",
    WSC 2000; for the limit of one half: Hoad, Robinson, Davies, "Automating warm-up length
    estimation", J. Oper. Res. Soc. 61 (2010).
    """
    series = np.asarray(values, dtype=np.float64)
    if series.ndim != 1 or series.size < LEAST_VALUES:
        raise NoSteadyState(f"truncation needs at least {LEAST_VALUES} values, got {series.size}")
    batches = series[: series.size // BATCH * BATCH].reshape(-1, BATCH).mean(axis=1)
    # From the back: count, sum and sum of squares of all batches from d on. Shifted by the mean,
    # so that the squares lose no precision.
    shifted = (batches - batches.mean())[::-1]
    count = np.arange(1, batches.size + 1)
    total = np.cumsum(shifted)
    squares = np.cumsum(shifted * shifted)
    error = ((squares - total * total / count) / (count * count))[::-1]
    # The last few batches agree by chance alone, so they are no candidates (Hoad et al.: five).
    best = int(np.argmin(np.maximum(error[:-5], 0.0)))
    if best >= batches.size // 2:
        raise NoSteadyState(
            f"no steady state: the warm-up covers {best * BATCH} of {series.size} values; simulate "
            "for longer"
        )
    return best * BATCH


def overlapping_batch_means(
    values: ArrayLike, confidence: float = 0.95, batch: int | None = None
) -> Interval:
    """Return the mean of a steady series, with an interval that allows for its correlation.

    `batch` is the number of values per batch, by default the square root of n. It must be long
    compared with the correlation, or the interval is too narrow. The variance comes from all n -
    batch + 1 overlapping batches, with 3/2 (n / batch - 1) degrees of freedom. Raises NoSteadyState
    for fewer than 100 values. Source: Meketon and Schmeiser, "Overlapping batch means: something
    for nothing?", WSC 1984.
    """
    series = np.asarray(values, dtype=np.float64)
    checked(confidence)
    n = series.size
    if series.ndim != 1 or n < LEAST_VALUES:
        raise NoSteadyState(f"batch means need at least {LEAST_VALUES} values, got {n}")
    size = isqrt(n) if batch is None else batch
    if not 1 <= size <= n // 2:
        raise ValueError(f"batch must be between 1 and {n // 2} for {n} values, got {size}")
    mean = float(series.mean())
    sums = np.concatenate(([0.0], np.cumsum(series - mean)))
    means = (sums[size:] - sums[:-size]) / size
    variance = size * float((means * means).sum()) / ((n - size + 1) * (n - size))
    reach = t_quantile((1 + confidence) / 2, 1.5 * (n / size - 1))
    half = reach * sqrt(variance)
    return Interval(mean, mean - half, mean + half, confidence, n)


def steady_mean(values: ArrayLike, confidence: float = 0.95) -> Steady:
    """Discard a series' warm-up (MSER-5) and return the steady-state mean with its interval.

    The interval uses overlapping batch means. Raises NoSteadyState if there are fewer than 100
    values or the series has not reached a steady state.
    """
    series = np.asarray(values, dtype=np.float64)
    start = mser5(series)
    return Steady(start, overlapping_batch_means(series[start:], confidence))
