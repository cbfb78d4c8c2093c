"""Bracket the amount at which a condition stops holding, by doubling and then by bisection."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from math import isqrt

from sim.protocol.units import PPM
from sim.search.capacity.resources import Unworkable


@dataclass(frozen=True, slots=True)
class Bracket:
    """The bounds on a limit: the hardest amount that `held` and the easiest that `failed`.

    An end is None if the search did not find it, and `why` then gives the reason.
    """

    held: int | None
    failed: int | None
    why: str = ""


def find_edge(
    start: int,
    holds: Callable[[int], bool],
    *,
    harder_is_more: bool,
    precision_ppm: int = 100_000,
    reach: int = 64,
) -> Bracket:
    """Return a bracket around the limit, with ends within `precision_ppm` of each other.

    The search doubles or halves the amount from `start`, by a factor of at most `reach`. Amounts
    are positive integers. `holds` may raise Unworkable for an amount that cannot be tried, which
    ends the search without deciding that amount.
    """
    # A step is "harder" or "easier", so the same loop searches upwards and downwards.
    held: int | None = None
    failed, why = None, ""
    at = start
    while max(at, start) <= reach * min(at, start):
        try:
            fine = holds(at)
        except Unworkable as error:
            why = str(error)
            break
        if fine:
            held = at
        else:
            failed = at
        if held is not None and failed is not None:
            break
        harder = fine
        at = at * 2 if harder == harder_is_more else at // 2
        if at < 1:
            why = "there is no amount between 1 and 0"
            break
    else:
        side = "held" if failed is None else "failed"
        why = f"every trial {side}, up to a factor of {reach} from the start"
    if held is None or failed is None:
        return Bracket(held, failed, why)
    return _halve(held, failed, holds, precision_ppm)


def _halve(held: int, failed: int, holds: Callable[[int], bool], precision_ppm: int) -> Bracket:
    while True:
        low, high = min(held, failed), max(held, failed)
        middle = isqrt(low * high)
        near = high * PPM <= low * (PPM + precision_ppm)
        if near or middle == high or high - low < 2:
            return Bracket(held, failed)
        middle = max(middle, low + 1)
        try:
            fine = holds(middle)
        except Unworkable as error:
            return Bracket(held, failed, str(error))
        if fine:
            held = middle
        else:
            failed = middle
