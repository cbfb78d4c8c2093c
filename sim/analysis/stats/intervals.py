"""Confidence intervals of means, differences, proportions and quantiles over replicates.

All of them assume independent values. Replicates are independent; values within one run are not,
and need the module `steady`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from math import inf, isfinite, sqrt
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray

from sim.monitor.binomial import interval_ppm
from sim.protocol.units import PPM
from sim.settings.quantities import range_of

F64 = NDArray[np.float64]


_LOPSIDED = 1.1
"""An interval is lopsided if its farther end is more than this many half widths away."""


@dataclass(frozen=True, slots=True)
class Interval:
    """An `estimate` from `n` values, with a confidence interval from `lower` to `upper`.

    A bound is NaN if there are too few values to estimate the variance, and infinite if the
    interval is unbounded on that side.
    """

    estimate: float
    lower: float
    upper: float
    confidence: float
    n: int

    @property
    def width(self) -> float:
        return self.upper - self.lower

    @property
    def half_width(self) -> float:
        return self.width / 2

    @property
    def reach(self) -> float:
        """The distance from the estimate to the farther of the finite ends; NaN without one."""
        distances = [abs(end - self.estimate) for end in (self.lower, self.upper) if isfinite(end)]
        return max(distances, default=float("nan"))

    @property
    def is_lopsided(self) -> bool:
        """Whether both ends are finite, and the estimate lies clearly off their middle."""
        return self.reach > _LOPSIDED * self.half_width

    @property
    def relative_width(self) -> float:
        """The width divided by the absolute estimate; infinite for a nonzero width around 0."""
        if self.width == 0:
            return 0.0
        return self.width / abs(self.estimate) if self.estimate else float("inf")

    def covers(self, value: float) -> bool:
        return self.lower <= value <= self.upper


class Bounded(NamedTuple):
    """A measured `value`, with the least and the most that the true one can be."""

    value: float
    least: float
    most: float

    @classmethod
    def of(cls, value: float) -> Bounded:
        """Return a number with its range, which is wide for an estimate or a lower bound."""
        least, most = range_of(value)
        return cls(float(value), float(least), float(most))

    def minus(self, other: Bounded) -> Bounded:
        """Return the difference to another value, whose error may have either sign."""
        return Bounded(self.value - other.value, self.least - other.most, self.most - other.least)


def checked(confidence: float) -> float:
    """Return a confidence level. Raises ValueError unless it is strictly between 0 and 1."""
    if not 0 < confidence < 1:
        raise ValueError(f"confidence must be between 0 and 1, got {confidence}")
    return confidence


def t_quantile(probability: float, degrees: float) -> float:
    """Return a quantile of Student's t. The `degrees` of freedom may be fractional."""
    from scipy.special import stdtrit

    return float(stdtrit(degrees, probability))


def _finite_vector(values: ArrayLike) -> F64:
    """Convert to a float array, raising ValueError unless it is 1-D, non-empty and finite."""
    flat = np.asarray(values, dtype=np.float64)
    if flat.ndim != 1 or flat.size == 0 or not np.isfinite(flat).all():
        raise ValueError("values must be a non-empty 1-D array of finite numbers")
    return flat


def mean_interval(values: ArrayLike, confidence: float = 0.95) -> Interval:
    """Return the mean of independent values with its Student's t interval.

    The interval is exact for normally distributed values, and a good approximation for a few dozen
    mildly skewed ones. Its bounds are NaN for a single value. Source: "Student", "The probable
    error of a mean", Biometrika 6 (1908).

    Metrics stored by runs may be estimates or lower bounds, in which case the interval widens to
    cover their ranges.
    """
    return bounded_interval(_as_bounds(values), confidence)


def _as_bounds(values: ArrayLike) -> list[Bounded]:
    """Validate the values, and return each with its lower and upper bound."""
    flat = _finite_vector(values)
    given: Any = values if isinstance(values, list | tuple) else flat.tolist()
    return [Bounded.of(value) for value in given]


def bounded_interval(values: Sequence[Bounded], confidence: float = 0.95) -> Interval:
    """Return the mean of independent values, with an interval that allows for their ranges.

    The errors within the ranges may all have the same sign, so more values do not average them out.
    The interval therefore reaches from that of the least values to that of the largest ones.
    """
    estimates, leasts, mosts = np.array(values, dtype=np.float64).T
    found = _t_interval(estimates, confidence)
    if found.n == 1:
        return found
    lower = _t_interval(leasts, confidence).lower if np.isfinite(leasts).all() else -inf
    upper = _t_interval(mosts, confidence).upper if np.isfinite(mosts).all() else inf
    return replace(found, lower=min(lower, found.lower), upper=max(upper, found.upper))


def _t_interval(flat: F64, confidence: float) -> Interval:
    """Return the Student's t interval of the mean, with NaN ends for a single value."""
    checked(confidence)
    mean = float(flat.mean())
    if flat.size == 1:
        return Interval(mean, float("nan"), float("nan"), confidence, 1)
    if flat.min() == flat.max():
        return Interval(mean, mean, mean, confidence, flat.size)
    reach = t_quantile((1 + confidence) / 2, flat.size - 1)
    half = reach * float(flat.std(ddof=1)) / sqrt(flat.size)
    return Interval(mean, mean - half, mean + half, confidence, flat.size)


def paired_interval(left: ArrayLike, right: ArrayLike, confidence: float = 0.95) -> Interval:
    """Return the mean of the pairwise differences `right` - `left`, with its t interval.

    If each pair uses common random numbers, their shared noise cancels. Raises ValueError if the
    lengths differ. Source: Law, "Simulation Modeling and Analysis", 5th ed., section 10.2.1.
    """
    ours = _as_bounds(left)
    theirs = _as_bounds(right)
    if len(ours) != len(theirs):
        raise ValueError(f"paired samples differ in length: {len(ours)} and {len(theirs)}")
    return bounded_interval([b.minus(a) for a, b in zip(ours, theirs, strict=True)], confidence)


def proportion_interval(successes: int, trials: int, confidence: float = 0.95) -> Interval:
    """Return the proportion of `successes` in `trials`, with its exact Clopper-Pearson interval.

    The bounds are rounded outwards to multiples of 1e-6. Raises ValueError for impossible counts.
    """
    lower, upper = interval_ppm(successes, trials, round(checked(confidence) * PPM))
    return Interval(successes / trials, lower / PPM, upper / PPM, confidence, trials)


def quantile_ranks(n: int, q: float, confidence: float = 0.95) -> tuple[int, int]:
    """Return the ranks (from 1) of the two order statistics that bracket the q-quantile.

    Rank 0 stands for minus infinity and n + 1 for infinity: too few values for that side. Each
    side fails with probability at most (1 - confidence) / 2, whatever the distribution: the number
    of values below the quantile is binomial (n, q). Source: David and Nagaraja, "Order
    Statistics", 3rd ed., section 7.1.
    """
    from scipy.special import bdtr

    if n < 1 or not 0 < q < 1:
        raise ValueError(f"expected n >= 1 and 0 < q < 1, got n = {n}, q = {q}")
    side = (1 - checked(confidence)) / 2
    # P(B <= k) for k = 0..n-1. Lower rank l fails when B < l, i.e. B <= l - 1; upper rank u when
    # B >= u.
    below = bdtr(np.arange(n, dtype=np.float64), n, q)
    lower = int(np.searchsorted(below, side, side="right"))
    upper = int(np.searchsorted(below, 1 - side, side="left")) + 1
    return lower, upper


def quantile_interval(values: ArrayLike, q: float, confidence: float = 0.95) -> Interval:
    """Return the sample `q`-quantile of independent values, with a distribution-free interval.

    The quantile is the smallest value at or below which a share `q` of the values lie. The bounds
    are order statistics, or infinite if the sample is too small.
    """
    flat = np.sort(_finite_vector(values))
    lower, upper = quantile_ranks(flat.size, q, confidence)
    rank = min(flat.size, max(1, int(np.ceil(q * flat.size - 1e-9))))
    return Interval(
        float(flat[rank - 1]),
        float(flat[lower - 1]) if lower >= 1 else float("-inf"),
        float(flat[upper - 1]) if upper <= flat.size else float("inf"),
        confidence,
        flat.size,
    )


def measured(values: Sequence[float | None]) -> tuple[list[float], int]:
    """Return the values that were measured, and the number of those that are None."""
    there = [value for value in values if value is not None]
    return there, len(values) - len(there)
