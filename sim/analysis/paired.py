"""The paired difference of one metric, and how exactly the data tells it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from math import ceil, floor, inf
from statistics import fmean

from sim.analysis.formatting import DIGITS, amount, interval, number_text
from sim.analysis.results import Settings
from sim.analysis.stats.intervals import Bounded, Interval, bounded_interval
from sim.protocol.units import PPM
from sim.record.folder.runs import ReplicateResult
from sim.record.metrics.catalogue import RunMetric
from sim.settings.quantities import AtLeast, estimated, merged, shown_values

_NO_CHANGE = Bounded(0, 0, 0)
_RELATIVE_DIGITS = 2


@dataclass(frozen=True, slots=True)
class Difference:
    """The difference B - A (right minus left) of one metric at one point.

    `point` is the point's number in B. `left` and `right` are the means, with the ranges that
    estimates and lower bounds leave them. `unmeasured` counts the pairs that are left out because
    one side or both had nothing to measure.
    """

    point: int
    settings: Settings
    metric: RunMetric
    left: Bounded
    right: Bounded
    difference: Interval
    unmeasured: int
    marks: tuple[str, str] = ("", "")
    """For each side: `> ` if its mean is a lower bound, else nothing."""
    side: str = "B"
    """The letter of the result that is compared with A."""
    is_equal: bool = False
    """Whether both sides are known to be equal in every pair."""

    @property
    def left_mean(self) -> float:
        return self.left.value

    @property
    def right_mean(self) -> float:
        return self.right.value

    @property
    def is_exact(self) -> bool:
        """Whether the data tells the difference of every pair exactly."""
        return self.is_equal or all(mean.least == mean.most for mean in (self.left, self.right))

    @property
    def possible(self) -> tuple[float, float] | None:
        """The least and the most that B - A can be, for a single pair that is not exact."""
        if self.is_exact or self.difference.n > 1:
            return None
        change = self.right.minus(self.left)
        return change.least, change.most

    @property
    def limits(self) -> Interval:
        """The difference with its confidence interval, or with the range of a single pair."""
        lower, upper = self.possible or (self.difference.lower, self.difference.upper)
        return replace(self.difference, lower=lower, upper=upper)

    @property
    def clear(self) -> bool:
        """True if the interval excludes 0."""
        return self.difference.lower > 0 or self.difference.upper < 0

    @property
    def may_be_chance(self) -> bool:
        """Whether there is a confidence interval, and it includes 0."""
        return self.difference.n > 1 and not self.clear

    @property
    def relative(self) -> float | None:
        """The difference divided by the mean of A; None if that is 0."""
        return self.difference.estimate / self.left_mean if self.left_mean else None

    @property
    def shown_shares(self) -> tuple[float, ...]:
        """`relative`, or the ends of its range. It is empty if the sign or the size is open."""
        if self.relative is None:
            return ()
        if self.is_exact:
            return (self.relative,)
        if self.left.least <= 0 or inf in (self.left.most, self.right.most):
            return ()
        least = self.right.least / self.left.most - 1
        most = self.right.most / self.left.least - 1
        if least <= 0 <= most:
            return ()
        share_ppm = Bounded(self.relative * PPM, least * PPM, most * PPM)
        if not _is_wide(share_ppm, _RELATIVE_DIGITS):
            return (self.relative,)
        # This range lacks the scatter, so it would seem to settle the sign.
        return () if self.may_be_chance else (least, most)

    @property
    def shows_range(self) -> bool:
        """Whether a mean, B - A or the relative difference is shown by both of its ends."""
        means = zip(self.marks, (self.left, self.right), strict=True)
        unit = self.metric.unit
        has_wide_mean = any(len(_shown_ends(mean, unit)) > 1 for mark, mean in means if not mark)
        has_both_ends = self.limits.width < inf if self.possible else self.difference.is_lopsided
        return has_wide_mean or has_both_ends or len(self.shown_shares) > 1

    def mean_texts(self) -> list[str]:
        """Format the means of A and B, each as a value, a lower bound or a range."""
        unit = self.metric.unit
        return [
            mark + amount(mean.least, unit) if mark else _mean_text(mean, unit)
            for mark, mean in zip(self.marks, (self.left, self.right), strict=True)
        ]

    def change_text(self) -> str:
        """Format B - A with its confidence interval, or as the range of a single pair."""
        if self.possible:
            return _range_text(*self.possible, self.metric.unit)
        return interval(self.difference, self.metric.unit)

    def relative_text(self) -> str:
        """Format `shown_shares` in per cent."""
        return " to ".join(
            f"{'+' if share > 0 else ''}{number_text(share * 100, _RELATIVE_DIGITS)} %"
            for share in self.shown_shares
        )


def _is_wide(value: Bounded, digits: int) -> bool:
    """Return whether a value with finite ends has to be shown as a range."""
    whole = estimated(round(value.value), round(value.least), round(value.most))
    return len(shown_values(whole, digits)) > 1


def _digits(unit: str) -> int:
    """Return the digits of an estimated mean. A share has one more, to show 99.99 %."""
    return DIGITS + 1 if unit == "ppm" else DIGITS


def _shown_ends(mean: Bounded, unit: str) -> tuple[float, ...]:
    """Return a mean, or the ends of its range if they differ meaningfully."""
    if not _is_wide(mean, _digits(unit)):
        return (mean.value,)
    ends = merged((floor(mean.least), ceil(mean.most)), is_share=unit == "ppm")
    return ends if len(ends) == 1 else (mean.least, mean.most)


def _mean_text(mean: Bounded, unit: str) -> str:
    """Format a mean with its unit, as a range if only its bounds are known."""
    if mean.least == mean.most:
        return amount(mean.value, unit)
    ends = _shown_ends(mean, unit)
    return _range_text(ends[0], ends[1], unit) if ends[1:] else amount(ends[0], unit, _digits(unit))


def _range_text(least: float, most: float, unit: str) -> str:
    """Format a range, which may be open at either end."""
    if least == -inf:
        return "unknown" if most == inf else f"< {amount(most, unit)}"
    if most == inf:
        return f"> {amount(least, unit)}"
    return " to ".join(dict.fromkeys((amount(least, unit), amount(most, unit))))


def difference(
    point: int,
    settings: Settings,
    metric: RunMetric,
    left: Mapping[int, ReplicateResult],
    right: Mapping[int, ReplicateResult],
    confidence: float,
    *,
    is_same_scenario: bool = False,
) -> Difference | None:
    """Compare one metric of two sets of replicates, by number. Returns None if there is no pair."""
    shared = [(left[number], right[number]) for number in left if number in right]
    pairs = []
    changes = []
    for a, b in shared:
        before, after = a.metrics.get(metric.name), b.metrics.get(metric.name)
        if before is None or after is None:
            continue
        pairs.append((before, after))
        change = Bounded.of(after).minus(Bounded.of(before))
        # Two estimates may be equal although the true values differ, except in the very same run.
        is_same_run = before == after and a.tables == b.tables
        # A lower bound also depends on what would happen after the end.
        may_diverge = isinstance(before, AtLeast) and not is_same_scenario
        changes.append(_NO_CHANGE if is_same_run and not may_diverge else change)
    if not pairs:
        return None
    of_left, of_right = zip(*pairs, strict=True)
    return Difference(
        point,
        settings,
        metric,
        left=_mean(of_left),
        right=_mean(of_right),
        difference=bounded_interval(changes, confidence),
        unmeasured=len(shared) - len(pairs),
        marks=(_lower_bound_mark(of_left), _lower_bound_mark(of_right)),
        is_equal=all(change == _NO_CHANGE for change in changes),
    )


def _mean(values: Sequence[int]) -> Bounded:
    estimates, leasts, mosts = zip(*map(Bounded.of, values), strict=True)
    return Bounded(fmean(estimates), fmean(leasts), fmean(mosts))


def _lower_bound_mark(values: Sequence[int]) -> str:
    return "> " if any(isinstance(value, AtLeast) for value in values) else ""
