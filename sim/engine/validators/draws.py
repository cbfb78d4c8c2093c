"""What chance decides about one validator's messages: signing times, delays, order of copies.

Each draw is a keyed hash of the validator, the receiver and the validator's running number. Draws
for the next numbers are made together, which changes none of them.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from sim.world.chance import (
    Chance,
    begin,
    begin_array,
    mix_array,
    proceed,
    proceed_array,
    proceed_from,
)
from sim.world.crypto.costs import CostModel, attempt_thresholds
from sim.world.network.tables import NetworkTables

_AHEAD: Final = 256
"""Running numbers that are drawn for at once."""
FEW: Final = 24
"""Below so many copies an array costs more than they do: votes to all are then drawn ahead."""


class SenderDraws:
    """The draws of one validator. `regions`: of all validators, as they are at the time."""

    def __init__(
        self, me: int, regions: Any, tables: NetworkTables, costs: CostModel, chance: Chance
    ) -> None:
        self._me, self._regions, self._tables, self._costs = me, regions, tables, costs
        self._keys = [
            chance.key(f"validators/{name}") for name in ("sign", "delay", "broadcast-order")
        ]
        self._begun = begin_array(self._keys[1], me << 32 | np.arange(len(regions)))
        self._pairs: Any = self._begun.data
        self._signing_from = self._star_from = -_AHEAD
        self._signing_ns: Any = None
        self._stars: Any = None

    def signing_ns(self, number: int) -> int:
        """Return how long a signature takes."""
        if number >= self._signing_from + _AHEAD:
            bits = proceed_from(begin(self._keys[0], self._me), number, _AHEAD)
            attempts = _THRESHOLDS.searchsorted(bits, side="right") + 1
            taken = self._costs.sign_fixed_ns + self._costs.sign_attempt_ns * attempts
            self._signing_from, self._signing_ns = number, taken.data
        taken_ns: int = self._signing_ns[number - self._signing_from]
        return taken_ns

    def bits(self, to: int, number: int) -> int:
        """Return the 64 bits that decide delay and loss of one copy."""
        return proceed(self._pairs[to], number)

    def copies(self, targets: list[int], number: int) -> tuple[list[int], list[int]]:
        """Return the bits and the delays of one copy to each target."""
        regions, tables = self._regions, self._tables
        if len(targets) < FEW:
            bits, here = [self.bits(to, number) for to in targets], int(regions[self._me])
            pairs = zip(targets, bits, strict=True)
            return bits, [tables.delay_ns(here, int(regions[to]), each) for to, each in pairs]
        chosen = np.array(targets, dtype=np.int64)
        drawn = proceed_array(self._begun[chosen], number)
        return drawn.tolist(), tables.delay_array(
            regions[self._me], regions[chosen], drawn
        ).tolist()

    def star(self, number: int) -> list[list[int]]:
        """Return all others in the `star_order` of `number`, and their `copies` of the next one."""
        if number >= self._star_from + _AHEAD:
            me, regions = self._me, self._regions
            numbers: Any = number + np.arange(_AHEAD)[:, None]
            others: Any = np.delete(np.arange(len(regions)), me)
            ranks = mix_array(self._keys[2], others, me << 32 | numbers)
            order = others[np.argsort(ranks, kind="stable")]
            bits = mix_array(self._keys[1], me << 32 | order, numbers + 1)
            delays = self._tables.delay_array(regions[me], regions[order], bits)
            self._stars = np.stack([order, bits, delays], 1, dtype=np.uint64, casting="unsafe")
            self._star_from = number
        drawn: list[list[int]] = self._stars[number - self._star_from].tolist()
        return drawn

    def moved(self) -> None:
        """Forget delays that were drawn ahead: a validator has changed its region."""
        self._star_from = -_AHEAD


_THRESHOLDS: Final = np.array(attempt_thresholds(), np.uint64)
