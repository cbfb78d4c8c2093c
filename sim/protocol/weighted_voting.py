"""Voting weights from stake, reputation and uptime, capped by exact water-filling.

Every share remains a ratio of integers until the final rounding, so equal inputs give equal
weights.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from sim.protocol.policies import Member, WeightRule
from sim.protocol.types import WEIGHT_UNIT, WeightTable
from sim.protocol.units import PPM

COMBINE = ("additive", "stake_multiplied", "raw_scores")


@dataclass(frozen=True, slots=True, kw_only=True)
class WeightParameters:
    """The rules for voting weights. Values are in ppm, and the three coefficients sum to 100 %.

    The default coefficients are those of the Phase 7 design ("Weighted Voting System"): 40 % stake,
    40 % reputation and 20 % uptime. The default cap is 15 % per validator. `additive` sums a
    validator's shares of the three totals. `stake_multiplied` applies reputation and uptime as
    factors to the stake, so that splitting a stake over several validators gains nothing.
    `raw_scores` divides only the stake by its total, and adds the two scores as they are.

    A validator whose uptime is below `min_uptime_ppm` has no weight. With `one_vote_each`, all who
    have any weight get the same, so that a quorum is a number of nodes. A `rule` replaces the
    formula, but neither the cap nor the limit on uptime.
    """

    stake_ppm: int = 400_000
    reputation_ppm: int = 400_000
    uptime_ppm: int = 200_000
    cap_ppm: int = 150_000
    combine: str = "additive"
    min_uptime_ppm: int = 0
    one_vote_each: bool = False
    rule: WeightRule | None = None

    def __post_init__(self) -> None:
        coefficients = (self.stake_ppm, self.reputation_ppm, self.uptime_ppm)
        if min(coefficients) < 0 or sum(coefficients) != PPM:
            raise ValueError(f"weight coefficients {coefficients} must be >= 0 and add up to {PPM}")
        if not 0 < self.cap_ppm <= PPM:
            raise ValueError(f"cap_ppm {self.cap_ppm} must be within 1..{PPM}")
        if self.combine not in COMBINE:
            raise ValueError(f"combine {self.combine!r} must be one of {COMBINE}")


class Phase7Weights(WeightRule):
    """The built-in formulas. A component that is 0 for all members is left out."""

    def __init__(self, parameters: WeightParameters) -> None:
        self._parameters = parameters

    def weigh(self, members: Sequence[Member]) -> list[int]:
        """Return each member's uncapped voting weight, by the formula that `combine` selects."""
        parameters = self._parameters
        _, *columns = zip(*members, strict=True)
        if parameters.combine == "additive":
            raw = _additive(columns, parameters)
        elif parameters.combine == "raw_scores":
            raw = _raw_scores(columns, parameters)
        else:
            raw = _stake_times_scores(columns, parameters)
        return [min(share, 1) for share in raw] if parameters.one_vote_each else raw


def effective_cap_ppm(positive: int, parameters: WeightParameters) -> int:
    """Return the cap that applies to n positive shares: max(cap, 1/n), rounded up to ppm.

    No distribution can satisfy a cap below 1/n. At 15 %, this affects fewer than seven validators.
    """
    if positive <= 0:
        raise ValueError(f"no cap for {positive} positive shares")
    return max(parameters.cap_ppm, -(-PPM // positive))


def weight_table(
    stakes: Sequence[int],
    reputations: Sequence[int],
    uptimes: Sequence[int],
    parameters: WeightParameters,
) -> WeightTable:
    """Return each validator's weight, floor(10^9 x its capped share), and their total.

    Stakes are in stake units, and reputations and uptimes in ppm. The sequences must have equal
    lengths and no negative values. A validator without stake is not a member: its weight is 0, and
    its reputation and uptime are ignored. Without members, all weights are 0.
    """
    if not len(stakes) == len(reputations) == len(uptimes):
        raise ValueError(f"lengths differ: {len(stakes)}, {len(reputations)}, {len(uptimes)}")
    accounts = enumerate(zip(stakes, reputations, uptimes, strict=True))
    members = tuple(Member(who, *account) for who, account in accounts if account[0] > 0)
    if any(min(member) < 0 for member in members):
        raise ValueError("reputation and uptime must not be negative")
    raw = (parameters.rule or Phase7Weights(parameters)).weigh(members) if members else ()
    weights = [0] * len(stakes)
    for member, share in zip(members, raw, strict=True):
        if member.uptime_ppm >= parameters.min_uptime_ppm:
            weights[member.id] = share
    return capped_table(weights, parameters.cap_ppm)


def capped_table(raw: list[int], cap_ppm: int) -> WeightTable:
    """Return weights in proportion to `raw`, none of them above the cap."""
    weights = _water_fill(raw, cap_ppm)
    return WeightTable(tuple(weights), sum(weights))


def _additive(columns: list[tuple[int, ...]], parameters: WeightParameters) -> list[int]:
    """Return the numerators of c_s s/S + c_r r/R + c_u u/U over the common denominator S R U."""
    coefficients = (parameters.stake_ppm, parameters.reputation_ppm, parameters.uptime_ppm)
    sums = [sum(column) or 1 for column in columns]
    whole = sums[0] * sums[1] * sums[2]
    s, r, u = (c * (whole // total) for c, total in zip(coefficients, sums, strict=True))
    return [s * a + r * b + u * c for a, b, c in zip(*columns, strict=True)]


def _raw_scores(columns: list[tuple[int, ...]], parameters: WeightParameters) -> list[int]:
    """Return the numerators of c_s s/S + c_r r + c_u u over the common denominator S."""
    total = sum(columns[0])
    s = parameters.stake_ppm * PPM
    r = parameters.reputation_ppm * total
    u = parameters.uptime_ppm * total
    return [s * a + r * b + u * c for a, b, c in zip(*columns, strict=True)]


def _stake_times_scores(columns: list[tuple[int, ...]], parameters: WeightParameters) -> list[int]:
    """Return each member's stake, multiplied by a linear function of reputation and uptime."""
    base = parameters.stake_ppm * PPM
    r = parameters.reputation_ppm
    u = parameters.uptime_ppm
    return [a * (base + r * b + u * c) for a, b, c in zip(*columns, strict=True)]


def _water_fill(raw: list[int], cap_ppm: int) -> list[int]:
    """Cap the largest shares at c = max(cap, 1/n) and scale up the rest, until none exceeds c.

    With the k largest shares capped, the next one stays uncapped exactly if raw x (1 - k c) / rest
    <= c. With c = a / b, this test is exact in integers. Equal shares are treated alike: if one
    exceeds the cap, the other still does after the first is capped. Clamping and then renormalising
    would instead lift the clamped shares above the cap again.
    """
    positive = sum(1 for value in raw if value > 0)
    if positive == 0:
        return [0] * len(raw)
    a, b = (cap_ppm, PPM) if cap_ppm * positive >= PPM else (1, positive)
    rest = sum(raw)
    left = b  # b x (1 - k c)
    limit = None  # The smallest raw share that is capped.
    for value in sorted(raw, reverse=True):
        if value * left <= a * rest:
            break
        limit = value
        rest = rest - value
        left = left - a
    capped = WEIGHT_UNIT * a // b
    scale = WEIGHT_UNIT * left
    whole = b * rest
    return [capped if limit is not None and v >= limit else v * scale // whole for v in raw]
