"""The random draws for one validator's messages: signing times, delays and the order of copies.

Each draw is a keyed hash of the validator, the receiver and the validator's sequence number.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from sim.compiled.arrays import append, i64, vec
from sim.world.chance import MASK, Chance, as_i64, begin_array, mix_array, mix_i64, proceed
from sim.world.crypto.costs import CostModel, attempt_thresholds
from sim.world.network.tables import QUANTILE_MASK, QUANTILE_SHIFT, NetworkTables

_AHEAD: Final = 256
"""How many sequence numbers `sample_broadcast` draws for at once among `FEW` validators."""
_COPIES_AHEAD: Final = 3_000
"""Among more validators, it draws this many copies, to spread NumPy's cost per call."""
FEW: Final = 24
"""Up to this many validators, each copy of a broadcast is an event of its own."""
LOSS_BITS: Final = 30
LOSS_MASK: Final = (1 << LOSS_BITS) - 1
"""The bits of a copy's draw that decide whether it loses a packet."""
_TOP_SHIFT: Final = 36
_TOP_MASK: Final = (1 << 64 - _TOP_SHIFT) - 1


class SenderDraws:
    """The draws of one validator. `regions` holds the current region of every validator."""

    def __init__(
        self, me: int, regions: Any, tables: NetworkTables, costs: CostModel, streams: Chance
    ) -> None:
        self._me = me
        self.regions = regions
        self._tables = tables
        self._costs = costs
        self._keys = [
            streams.key(f"validators/{name}") for name in ("sign", "delay", "broadcast-order")
        ]
        self._sign_key: i64 = as_i64(self._keys[0])
        self._delay_key: i64 = as_i64(self._keys[1])
        self._order_key: i64 = as_i64(self._keys[2])
        self._ahead = _AHEAD if len(regions) <= FEW else max(1, _COPIES_AHEAD // len(regions))
        self._fixed_ns = costs.sign_fixed_ns
        self._attempt_ns = costs.sign_attempt_ns
        self._pairs: Any = begin_array(self._keys[1], me << 32 | np.arange(len(regions))).data
        self._star_from = -_AHEAD
        self._stars: Any = None

    def signing_ns(self, number: int) -> int:
        """Return how long a signature takes."""
        bits = mix_i64(self._sign_key, self._me, number)
        top = int(bits >> _TOP_SHIFT & _TOP_MASK)
        passed = 0
        while _TOPS[passed] < top:
            passed += 1
        if _TOPS[passed] == top:
            return self._costs.sign_ns(int(bits) & MASK)
        return self._fixed_ns + self._attempt_ns * (passed + 1)

    def bits(self, to: int, number: int) -> int:
        """Return the 64 random bits that decide the delay and loss of a message to one receiver."""
        return proceed(self._pairs[to], number)

    def sample_copy(
        self, to: int, here: int, there: int, number: int, whole: bool
    ) -> tuple[int, int]:
        """Return a message's random bits (only `LOSS_BITS` unless `whole`) and its delay."""
        me: i64 = self._me
        bits = mix_i64(self._delay_key, me << 32 | to, number)
        delay_ns = self._tables.delay_at_ns(here, there, bits >> QUANTILE_SHIFT & QUANTILE_MASK)
        return int(bits) & MASK if whole else int(bits & LOSS_MASK), delay_ns

    def order(self, number: int) -> list[int]:
        """Return the receivers of broadcast `number` in order, by a loop for compiled code."""
        me: i64 = self._me
        count: i64 = len(self.regions)
        ranks = vec[i64](capacity=count)
        message = me << 32 | number
        for to in range(count):
            ranks = append(ranks, mix_i64(self._order_key, to, message))
        ranks[me] = -1  # As an unsigned number, this puts the sender last.
        boxed: Any = ranks
        order: list[int] = np.frombuffer(boxed, np.uint64).argsort().tolist()
        order.pop()
        return order

    def sample_broadcast(self, number: int) -> list[list[int]]:
        """Return the receivers of broadcast `number` in order, with random bits and delays."""
        if number >= self._star_from + self._ahead:
            me = self._me
            regions = self.regions
            numbers: Any = number + np.arange(self._ahead)[:, None]
            others: Any = np.delete(np.arange(len(regions)), me)
            ranks = mix_array(self._keys[2], others, me << 32 | numbers)
            order = others[ranks.argsort()]
            bits = mix_array(self._keys[1], me << 32 | order, numbers + 1)
            delays = self._tables.delay_array(regions[me], regions[order], bits)
            self._stars = np.stack([order, bits, delays], 1, dtype=np.uint64, casting="unsafe")
            self._star_from = number
        drawn: list[list[int]] = self._stars[number - self._star_from].tolist()
        return drawn

    def discard_ahead(self) -> None:
        """Forget delays that were drawn ahead: a validator has changed its region."""
        self._star_from = -_AHEAD


_TOPS: Final = [threshold >> _TOP_SHIFT for threshold in attempt_thresholds()]
"""The highest bits of the thresholds between signing attempts, which nearly always decide."""
