"""The search of `moved_weights.py` for the stakes that let attackers stop the chain longest.

The search fixes the attackers' total stake, and gives each view a value. Dynamic programming then
divides that total so that the attackers lead the most value. Views that are left to consecutive
honest leaders become more valuable, and the search repeats.
"""

import random
from collections.abc import Iterator
from typing import NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

Floats: TypeAlias = NDArray[np.float64]
Integers: TypeAlias = NDArray[np.int64]
Flags: TypeAlias = NDArray[np.bool_]

UNIT = 25_000
"""Stakes are searched in multiples of this amount, a tenth of the design's minimum stake."""
TOTALS_TRIED = 16
ROUNDS_PER_TOTAL = 8
LEAST_KEPT_PERCENT = 45
MOST_KEPT_PERCENT = 85
"""The attackers keep between these shares of their stake. Keeping all leaves nothing to move."""
DISCOUNT = 0.93
"""The value of a view relative to the one before, since a pause ends at its first commit."""
URGENT_VIEWS = 30
URGENCY = 1.6
"""The factor by which two consecutive honest views among the urgent ones gain value in a round."""


class Plan(NamedTuple):
    """The stakes of all validators, and the pause that the attackers expect from them."""

    stakes: Integers
    pause_views: int


def best_stakes(*, points: Floats, bonded: Integers, attackers: list[int], min_stake: int) -> Plan:
    """Return the plan with the longest pause that the search finds.

    `points` holds the draw of each view's leader, and `bonded` the stake of each validator.
    """
    rng = random.Random(0)
    search = StakeSearch(points, bonded, attackers, min_stake)
    owned_units = int(sum(bonded[attackers] // UNIT))
    least_units = owned_units * LEAST_KEPT_PERCENT // 100
    most_units = owned_units * MOST_KEPT_PERCENT // 100
    best = Plan(bonded, pause_views=0)
    for _ in range(TOTALS_TRIED):
        for plan in search.plans(rng.randrange(least_units, most_units)):
            if plan.pause_views > best.pause_views:
                best = plan
    return best


class StakeSearch:
    """The ways to divide the attackers' stake, for given draws of the leaders."""

    def __init__(
        self, points: Floats, bonded: Integers, attackers: list[int], min_stake: int
    ) -> None:
        self.points = points
        self.attackers = attackers
        self.honest = bonded.copy()
        self.honest[attackers] = 0
        # An attacker keeps nothing, or anything from the minimum stake to all that it has.
        self.allowed_units = {
            who: [0, *range(min_stake // UNIT, bonded[who] // UNIT + 1)] for who in attackers
        }

    def plans(self, total_units: int) -> Iterator[Plan]:
        """Yield one plan for each round, in which the attackers keep `total_units` together."""
        values = DISCOUNT ** np.arange(len(self.points))
        for _ in range(ROUNDS_PER_TOTAL):
            stakes = self.most_valuable_stakes(values, total_units)
            leaders = np.searchsorted(np.cumsum(stakes), self.points * stakes.sum(), "right")
            is_attacked = np.isin(leaders, self.attackers)
            yield Plan(stakes, views_without_commit(is_attacked))
            values[urgent_views(is_attacked)] *= URGENCY

    def most_valuable_stakes(self, values: Floats, total_units: int) -> Integers:
        """Return the stakes with which the views that attackers lead have the highest value."""
        choices = self.best_choices(values, total_units)
        stakes = self.honest.copy()
        units_left = total_units
        for who in reversed(self.attackers):
            units = choices[who][units_left]
            stakes[who] = units * UNIT
            units_left -= units
        return stakes

    def best_choices(self, values: Floats, total_units: int) -> dict[int, Integers]:
        """Return each attacker's best units, by the units that it and those before it keep."""
        order = np.argsort(self.points)
        places = self.points[order] * (self.honest.sum() + total_units * UNIT)
        value_of_lowest = np.append(0, np.cumsum(values[order]))
        honest_before = np.cumsum(self.honest)
        offsets = np.arange(total_units + 1) * UNIT

        # `best[n]` is the most value that the attackers so far can lead with n units together.
        best = np.full(total_units + 1, -np.inf)
        best[0] = 0.0
        choices = {}
        for who in self.attackers:
            # A stretch wins the value below its end, less the value below its start.
            value_below = value_of_lowest[np.searchsorted(places, honest_before[who] + offsets)]
            by_start = best - value_below
            allowed = [units for units in self.allowed_units[who] if units <= total_units]
            candidates = np.full((len(allowed), total_units + 1), -np.inf)
            for row, units in enumerate(allowed):
                starts = total_units + 1 - units
                candidates[row, units:] = by_start[:starts] + value_below[units:]
            best = candidates.max(axis=0)
            choices[who] = np.array(allowed)[candidates.argmax(axis=0)]
        return choices


def honest_pairs(is_attacked: Flags) -> Integers:
    """Return the first view of each pair of consecutive honest leaders."""
    is_honest = ~is_attacked
    return np.flatnonzero(is_honest[:-1] & is_honest[1:])


def urgent_views(is_attacked: Flags) -> Integers:
    """Return the early views that belong to a pair of consecutive honest leaders."""
    firsts = honest_pairs(is_attacked)
    firsts = firsts[firsts < URGENT_VIEWS]
    return np.union1d(firsts, firsts + 1)


def views_without_commit(is_attacked: Flags) -> int:
    """Return the number of views until two honest leaders follow each other, and so commit."""
    firsts = honest_pairs(is_attacked)
    return int(firsts[0]) if len(firsts) else len(is_attacked)
