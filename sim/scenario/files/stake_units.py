"""Turn the stakes of a file or a graph into whole stake units."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Context, Decimal

EXACT = Context(prec=100)
MAX_TOTAL_STAKE = 10**18
"""The most stake units of all validators together, so that their sum fits the 64-bit tables."""
_MOST_DECIMALS = 9
"""Digits beyond this are the noise of floating point, as in 106.67999999999999."""


def whole_units(amounts: Sequence[Decimal]) -> tuple[list[int], int]:
    """Scale amounts by a power of ten to whole numbers, and return them with that exponent.

    The exponent is the smallest that keeps nine decimals, or lower if the sum would then exceed
    `MAX_TOTAL_STAKE`. An amount above 0 stays above 0.
    """
    largest = max(amounts)
    total = sum(amounts, Decimal(0))
    exponent = _MOST_DECIMALS + max(0, -largest.adjusted() - 1) if largest else 0
    while total.scaleb(exponent) > MAX_TOTAL_STAKE:
        exponent -= 1
    units = [max(round(each.scaleb(exponent, EXACT)), int(each > 0)) for each in amounts]
    while exponent > 0 and not any(each % 10 for each in units):
        units = [each // 10 for each in units]
        exponent = exponent - 1
    return units, exponent
