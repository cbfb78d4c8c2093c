"""When a difference in stake or voting weight is large enough for a note."""

from __future__ import annotations

from collections.abc import Sequence

from sim.protocol.units import PPM

NOTABLE_PPM = 10_000
"""One percentage point. Thresholds of stake are quoted in whole points, such as 33 % and 67 %."""


def differs(stated_ppm: int, held_ppm: int) -> bool:
    """Return whether two shares are a point apart, or lie on different sides of a third."""
    crosses_a_third = (3 * stated_ppm > PPM) != (3 * held_ppm > PPM)
    return crosses_a_third or abs(stated_ppm - held_ppm) >= NOTABLE_PPM


def is_notable(part: int, whole: int) -> bool:
    """Return whether a part is at least one per cent of the whole."""
    return part > 0 and part * PPM >= NOTABLE_PPM * whole


def is_reweighted(stakes: Sequence[int], weights: Sequence[int]) -> bool:
    """Return whether some group of validators has a notably larger share of weight than of stake.

    The group that gains most is that of all validators which gain.
    """
    staked = sum(stakes)
    weighed = sum(weights)
    pairs = zip(stakes, weights, strict=True)
    gained = sum(max(0, weight * staked - stake * weighed) for stake, weight in pairs)
    return is_notable(gained, staked * weighed)
