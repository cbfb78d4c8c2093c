"""Bracket the amount at which a condition stops holding.

With a prediction of that amount, two trials around it suffice. Without one, or if it is wrong, the
search doubles the amount and then bisects.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from math import isqrt, sqrt

from sim.answers.errors import Unworkable
from sim.protocol.units import PPM

_FURTHEST = 8
"""A prediction moves the amount by at most this factor, because large trials are slow."""
_PREDICTIONS = 4
"""After this many predicted steps without a failure, the search doubles the amount instead."""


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
    predict: Callable[[int], float | None] = lambda _: None,
) -> Bracket:
    """Return a bracket around the limit, with ends within `precision_ppm` of each other.

    The search doubles or halves the amount from `start`, by a factor of at most `reach`. Amounts
    are positive integers. `holds` may raise Unworkable for an amount that cannot be tried, and the
    search then keeps to the amounts before that one. `predict(amount)` estimates the largest amount
    that holds from a trial that held, or returns None.
    """
    # A step is "harder" or "easier", so the same loop searches upwards and downwards.
    held: int | None = None
    failed = None
    why = ""
    at = start
    predicted = 0
    limit = None
    while max(at, start) <= reach * min(at, start):
        try:
            fine = holds(at)
        except Unworkable as error:
            return _halve(Bracket(held, failed, str(error)), holds, precision_ppm, untried=at)
        if fine:
            held = at
        else:
            failed = at
        if held is not None and failed is not None:
            break
        limit = predict(at) if fine and harder_is_more and predicted < _PREDICTIONS else None
        if limit is not None:
            at = _towards(at, min(limit, start * reach), precision_ppm)
            predicted = predicted + 1
        else:
            at = at * 2 if fine == harder_is_more else at // 2
        if at < 1:
            why = "the search reached its smallest possible value"
            break
    else:
        side = "passed" if failed is None else "failed"
        why = f"every trial within a factor of {reach} of the starting value {side}"
    if held is None or failed is None:
        return Bracket(held, failed, why)
    # Latency usually exceeds its bound a little before a resource is full.
    is_close = limit is not None and failed * 2 > limit
    first = -(-failed * PPM // (PPM + precision_ppm)) if is_close else None
    return _halve(Bracket(held, failed), holds, precision_ppm, first=first)


def _towards(held: int, limit: float, precision_ppm: int) -> int:
    """Return the next amount: just below the predicted limit, or else one step above `held`."""
    step = 1 + precision_ppm / PPM
    amount = held * (PPM + precision_ppm) // PPM
    if amount < limit:
        amount = max(amount, min(int(limit / sqrt(step)), held * _FURTHEST))
    unit = 10 ** max(0, len(str(amount)) - 3)
    return max(held + 1, amount // unit * unit if amount - unit > held else amount)


def _halve(
    found: Bracket,
    holds: Callable[[int], bool],
    precision_ppm: int,
    *,
    first: int | None = None,
    untried: int | None = None,
) -> Bracket:
    """Bisect a bracket, beginning with the amount `first` if there is one.

    An amount that cannot be tried, `untried`, stands in for the far end until a trial finds one.
    """
    while True:
        near = found.held or found.failed
        far = untried or found.failed
        if near is None or far is None:
            return found
        low, high = min(near, far), max(near, far)
        middle = first or isqrt(low * high)
        first = None
        is_precise = high * PPM <= low * (PPM + precision_ppm)
        if is_precise or middle == high or high - low < 2:
            return found
        middle = max(middle, low + 1)
        try:
            fine = holds(middle)
        except Unworkable as error:
            untried = middle
            found = replace(found, why=str(error))
            continue
        is_far_end = fine != (found.held is not None)
        found = replace(found, held=middle) if fine else replace(found, failed=middle)
        if is_far_end:
            untried = None
            found = replace(found, why="")
