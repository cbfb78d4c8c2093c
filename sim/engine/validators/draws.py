"""What chance decides about one validator's messages: signing times, delays, order of copies.

Each draw is a keyed hash of the validator, the receiver and the validator's running number.
Interpreted, many are made together as arrays, which changes none of them. Machine code makes each
by itself, sooner than it could fetch one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import numpy as np

from sim.compiled.finder import is_native
from sim.world.chance import (
    MASK,
    Chance,
    as_word,
    begin,
    begin_array,
    mix_array,
    mix_word,
    proceed,
    proceed_array,
    proceed_from,
)
from sim.world.crypto.costs import CostModel, attempt_thresholds
from sim.world.network.tables import QUANTILE_MASK, QUANTILE_SHIFT, NetworkTables

if TYPE_CHECKING:
    from mypy_extensions import i64

_AHEAD: Final = 256
"""Running numbers that are drawn for at once."""
FEW: Final = 24
"""Below so many copies an array costs more than they do: votes to all are then drawn ahead."""
LOSS_BITS: Final = 30
LOSS_MASK: Final = (1 << LOSS_BITS) - 1
"""The bits of a copy's draw that decide whether it loses a packet."""
_TOP_SHIFT: Final = 36
_TOP_MASK: Final = (1 << 64 - _TOP_SHIFT) - 1


class SenderDraws:
    """The draws of one validator. `regions`: of all validators, as they are at the time."""

    def __init__(
        self, me: int, regions: Any, tables: NetworkTables, costs: CostModel, chance: Chance
    ) -> None:
        self._me, self._regions, self._tables, self._costs = me, regions, tables, costs
        self._keys = [
            chance.key(f"validators/{name}") for name in ("sign", "delay", "broadcast-order")
        ]
        self._sign_key: i64 = as_word(self._keys[0])
        self._delay_key: i64 = as_word(self._keys[1])
        self._fixed_ns, self._attempt_ns = costs.sign_fixed_ns, costs.sign_attempt_ns
        self._begun = begin_array(self._keys[1], me << 32 | np.arange(len(regions)))
        self._pairs: Any = self._begun.data
        self._signing_from = self._star_from = -_AHEAD
        self._signing_ns: Any = None
        self._stars: Any = None

    def signing_ns(self, number: int) -> int:
        """Return how long a signature takes."""
        if IS_COMPILED:
            word = mix_word(self._sign_key, self._me, number)
            top, passed = int(word >> _TOP_SHIFT & _TOP_MASK), 0
            while _TOPS[passed] < top:
                passed += 1
            if _TOPS[passed] == top:
                return self._costs.sign_ns(int(word) & MASK)
            return self._fixed_ns + self._attempt_ns * (passed + 1)
        if number >= self._signing_from + _AHEAD:
            bits = proceed_from(begin(self._keys[0], self._me), number, _AHEAD)
            attempts = _THRESHOLDS.searchsorted(bits, side="right") + 1
            taken = self._fixed_ns + self._attempt_ns * attempts
            self._signing_from, self._signing_ns = number, taken.data
        taken_ns: int = self._signing_ns[number - self._signing_from]
        return taken_ns

    def bits(self, to: int, number: int) -> int:
        """Return the 64 bits that decide delay and loss of one copy."""
        return proceed(self._pairs[to], number)

    def copy(self, to: int, here: int, there: int, number: int, whole: bool) -> tuple[int, int]:
        """Return the bits, unless `whole` only `LOSS_BITS`, and the delay between two regions."""
        me: i64 = self._me
        word = mix_word(self._delay_key, me << 32 | to, number)
        delay_ns = self._tables.delay_at_ns(here, there, word >> QUANTILE_SHIFT & QUANTILE_MASK)
        return int(word) & MASK if whole else int(word & LOSS_MASK), delay_ns

    def copies(self, targets: list[int], number: int) -> tuple[list[int], list[int]]:
        """Return the bits and the delays of one copy to each target."""
        regions, tables = self._regions, self._tables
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
_TOPS: Final = [threshold >> _TOP_SHIFT for threshold in attempt_thresholds()]
"""Their highest bits, which nearly always decide."""
IS_COMPILED: Final = is_native(SenderDraws)
