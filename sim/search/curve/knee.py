"""The points of a curve, its knee, and the choice of the loads to simulate next.

The knee is the point with the highest ratio of throughput to latency, which Kleinrock calls power
("On flow control in computer networks", 1978). Measured and simulated curves use the same rule.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import sqrt
from statistics import fmean
from typing import Protocol, TypeVar

from sim.analysis.stats.intervals import Interval, bounded_interval, mean_interval
from sim.search.curve.samples import MOST_PER_S, LoadState, Sample, Statistic

_IDLE = 0.05
"""The load of the first point of a curve, as a share of the highest throughput."""
_NEAR_KNEE = 0.96
"""The share of the highest throughput at which the knee is looked for first."""
_SHAPE = (0.5, 0.8)
"""The shares of the highest throughput at which a curve gets points for its shape."""
_OVERLOAD = 1.25
_LEAST_PER_S = 1.0
_COARSE = 1.25
"""A knee is rough if a point in a gap could have this many times its power."""
_FINEST = 1.03
"""Loads that are closer than this factor are not told apart."""


class LoadPoint(Protocol):
    """A measured or simulated point of a curve."""

    @property
    def power(self) -> float:
        """The committed transactions per second, divided by their latency."""


AnyPoint = TypeVar("AnyPoint", bound=LoadPoint)


def knee_of(points: Sequence[AnyPoint]) -> AnyPoint | None:
    """Return the knee among points in order of load, or None if they end before it."""
    best = max(points, key=lambda point: point.power, default=None)
    return None if best is None or best is points[-1] or not best.power else best


@dataclass(frozen=True, slots=True)
class CurvePoint:
    """The replicates of a scenario at one load, which is in transactions per second."""

    load: float
    samples: tuple[Sample, ...]
    statistic: Statistic = "mean"

    @property
    def offered(self) -> float:
        """The transactions that were submitted per second."""
        return fmean(each.offered for each in self.samples)

    @property
    def throughput(self) -> Interval:
        """The committed transactions per second, with their 95 % confidence interval."""
        return mean_interval([each.committed for each in self.samples])

    @property
    def committed(self) -> float:
        """The mean number of committed transactions per second."""
        return fmean(each.committed for each in self.samples)

    @property
    def served(self) -> float:
        """The share of the load that was committed, from 0 to 1."""
        return min(1.0, self.committed / max(self.offered, 1e-9))

    def latency_ms(self, statistic: str = "") -> Interval | None:
        """Return the latency over the replicates that committed anything, or None if none did."""
        name = statistic or self.statistic
        values = [each.bounded_ms(name) for each in self.samples if each.latency_ms]
        return bounded_interval(values) if values else None

    @property
    def power(self) -> float:
        """The committed transactions per second, divided by their latency; 0 if that is unknown."""
        if self.overload or (latency := self.latency_ms()) is None:
            return 0.0
        return self.committed / max(latency.estimate, 1e-6)

    @property
    def overload(self) -> str:
        """Which machine was overloaded, if one was. The latency is then a lower bound."""
        return next((each.overload for each in self.samples if each.overload), "")

    @property
    def is_full(self) -> bool:
        """Whether a resource whose work grows with the load was never idle, in every replicate."""
        return all(any(load.is_full for load in each.suspects) for each in self.samples)

    @property
    def judgement(self) -> LoadState:
        """The worst load state of the replicates: "carried", "unclear" or "overloaded"."""
        states: tuple[LoadState, ...] = ("carried", "unclear", "overloaded")
        return max((each.judgement for each in self.samples), key=states.index)

    @property
    def busiest(self) -> Sample:
        """The replicate in which a resource came nearest to saturation."""
        return max(self.samples, key=lambda each: each.utilisation)


def saturation_flags(points: Sequence[CurvePoint]) -> list[bool]:
    """Return for each point, in order of load, whether more load could not be served.

    The checks say so where a resource is used up. Where none is, a load that they do not
    find carried may lack a validator instead, so the throughput must have levelled off.
    """
    found = []
    for point, has_levelled in zip(points, _plateau_flags(points), strict=True):
        may_be_full = point.judgement != "carried" or point.samples[0].is_closed_loop
        is_used_up = all(each.is_saturated for each in point.samples)
        found.append(is_used_up or (may_be_full and has_levelled))
    return found


def _plateau_flags(points: Sequence[CurvePoint]) -> list[bool]:
    """Return for each point whether its throughput no longer follows the load.

    The clients of a crashed validator are unserved at any load, so the share of the load that a
    point commits is compared with the share at the lower loads. A closed loop offers no more than
    commits, so there a full resource decides.
    """
    found = []
    best = 0.0
    least_ms = float("inf")
    for point in points:
        share = point.served
        latency = point.latency_ms()
        is_slow = latency is None or latency.estimate > 1.2 * least_ms
        is_held_back = point.samples[0].is_closed_loop and point.is_full
        is_short = share < (0.9 if is_slow else 0.8) * best
        found.append(bool(point.overload) or is_held_back or is_short)
        best = max(best, share)
        least_ms = min(least_ms, latency.estimate) if latency else least_ms
    return found


def next_loads(points: Sequence[CurvePoint], wanted: int) -> list[float]:
    """Return the loads to simulate after some points, or nothing if the curve is complete.

    The search first finds saturation, even if that takes more than `wanted` points. It spends the
    remaining points on the shape of the curve and then on the knee.
    """
    loads = [point.load for point in points]
    peak = max(point.committed for point in points)

    def fresh(candidates: Sequence[float], factor: float) -> list[float]:
        rounded = [float(f"{max(_LEAST_PER_S, min(each, MOST_PER_S)):.3g}") for each in candidates]
        new = [a for a in rounded if all(max(a / b, b / a) > factor for b in loads)]
        return list(dict.fromkeys(new))

    if not peak:
        return fresh([loads[0] / 100], 2)
    behind = _plateau_flags(points)
    # The load per committed transaction is above 1 if some clients are never served.
    served = max(point.served for point in points)
    full = peak / served
    lacks_idle = behind[0] or (served < 0.9 and loads[0] > _SHAPE[0] * peak)
    if lacks_idle and (lower := fresh([_IDLE * peak], 1.5)):
        return lower
    if behind[0]:
        return []  # A machine is overloaded however few transactions there are.
    if not any(behind):
        limit = loads[-1] / max(points[-1].busiest.utilisation, 0.01)
        if limit > 5 * loads[-1] and knee_of(points):
            # The knee is already behind, at a limit that no utilisation shows.
            limit = _OVERLOAD * loads[-1]
        if higher := fresh([_OVERLOAD * max(limit, loads[-1])], _FINEST):
            return higher
    elif loads[at := behind.index(True)] > 2 * loads[at - 1] > full / _OVERLOAD * 2:
        # Throughput has collapsed somewhere between these two loads.
        return fresh([sqrt(loads[at] * loads[at - 1])], _FINEST)
    needed = fresh([_NEAR_KNEE * full], _FINEST) if any(behind) and _is_vague(points) else []
    if needed:
        return needed
    idle = [] if loads[0] < 3 * _IDLE * full else fresh([_IDLE * full], 1.5)
    more = idle + fresh([share * full for share in _SHAPE], 1.15)
    return (more or fresh(_promising(points, _FINEST**2), _FINEST)[:1])[
        : max(0, wanted - len(points))
    ]


def is_knee_coarse(points: Sequence[CurvePoint]) -> bool:
    """Return whether a gap between the points may hide a clearly better knee."""
    return bool(_promising(points, _COARSE))


def _is_vague(points: Sequence[CurvePoint]) -> bool:
    """Return whether no point before the plateau reaches 93 % of the highest throughput."""
    peak = max(point.committed for point in points)
    kept = (
        point for point, behind in zip(points, _plateau_flags(points), strict=True) if not behind
    )
    return all(point.committed < 0.93 * peak for point in kept)


def _promising(points: Sequence[CurvePoint], finest: float) -> list[float]:
    """Return the middles of the gaps that may hide a better knee by more than a factor, best first.

    At best, a gap holds the throughput of its upper end at the latency of its lower end. Gaps are
    measured in throughput, since it does not matter where in an overload a point lies.
    """
    if (knee := knee_of(points)) is None:
        return []
    gaps = []
    for low, high in pairwise(points):
        gain = high.committed / max(low.committed, 1e-9)
        if low is knee and _has_collapsed(low, high, finest):
            gain = high.load / low.load
        if min(gain, promise := gain * low.power / knee.power) > finest:
            gaps.append((promise, low.load * (1 + gain) / 2))
    return [load for _, load in sorted(gaps, reverse=True)]


def _has_collapsed(low: CurvePoint, high: CurvePoint, finest: float) -> bool:
    """Return whether the throughput may peak between two points, and fall again.

    It does if it ends lower, or if a resource fills at far less throughput than it had room for.
    """
    gain = high.committed / max(low.committed, 1e-9)
    is_wasteful = high.is_full and _COARSE * gain * low.busiest.utilisation < 1
    return gain < 1 / finest or is_wasteful
