"""Limits on membership: the number of seats, and how fast voting weight may move to newcomers."""

from __future__ import annotations

from collections.abc import Sequence

from sim.protocol.types import WEIGHT_UNIT, WeightTable
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import capped_table


def seated_stakes(
    stakes: Sequence[int], weights: Sequence[int], seats: int | None
) -> tuple[int, ...]:
    """Return `stakes` with all but the `seats` largest set to 0.

    Among equal stakes, a validator that has voting weight keeps its seat, and then the lower id.
    """
    if seats is None:
        return tuple(stakes)
    order = sorted(range(len(stakes)), key=lambda who: (-stakes[who], not weights[who], who))
    chosen = set(order[:seats])
    return tuple([stake if who in chosen else 0 for who, stake in enumerate(stakes)])


def limit_churn(
    held: Sequence[int], target: WeightTable, limit_ppm: int, cap_ppm: int
) -> WeightTable:
    """Move the weights towards `target`, with a total gain in share of at most `limit_ppm`.

    `held` is the weight that validators carry over from the last epoch. Those that have no weight
    in `target` leave at once, and their share goes to the others in proportion. From there, every
    share moves by the same fraction of its way to `target`. The cap is applied last.
    """
    old = [weight if wanted else 0 for weight, wanted in zip(held, target.weights, strict=True)]
    total = sum(old)
    if not total:
        return target
    # Both sets of shares over the common denominator `whole`.
    whole = total * target.total
    pairs = [(a * target.total, b * total) for a, b in zip(old, target.weights, strict=True)]
    gain = sum([b - a for a, b in pairs if b > a])
    allowed = whole * limit_ppm // PPM
    if gain <= allowed:
        return target
    scale = whole * gain
    moved = [(a * gain + (b - a) * allowed) * WEIGHT_UNIT // scale for a, b in pairs]
    return capped_table(moved, cap_ppm)
