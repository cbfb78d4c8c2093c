"""Track the batches that an idle `Rules` validator waits for: its own, or any gateway's.

The driver says when the batch is ready. If it cannot foresee that, the validator polls.
"""

from __future__ import annotations

from operator import ge
from typing import Final

from sim.protocol.effects import Effect, RequestPayload
from sim.protocol.words import FARTHEST

AWAITED_BATCH = 2
"""The id of the request that the driver answers when the validator's own batch is ready."""
AWAITED_ANY_BATCH = 3
"""The same for a batch of any gateway."""
LANE_POLL = "(lane)"
"""The timer between two polls."""
_SHORTEST_PAUSE_NS: Final = 5_000_000
_LONGEST_PAUSE_NS: Final = 80_000_000
_PAUSES_PER_STALL: Final = 64
"""The poll interval is the time since the last commit over this, as scanning a backlog is slow."""


class IdleLane:
    """Which transactions a validator is waiting for, if any."""

    def __init__(self) -> None:
        self._first = FARTHEST
        """The first of its own transactions that is known to be missing."""
        self._next_tx: tuple[int, ...] = ()
        """The same for each gateway, or nothing if the rules do not wait for any."""
        self._asked_ns = -1
        self._committed = 0
        self._committed_ns = 0
        """The number of final blocks at the last poll, and when a poll first saw that number."""

    def lacks(self, first: int) -> bool:
        """Return whether the batches from this transaction on are being waited for."""
        return first >= self._first

    def wait_for(self, first: int, now_ns: int, out: list[Effect]) -> None:
        """Ask the driver to report the batch that begins with transaction `first`."""
        if not self.lacks(first):
            self._first = first
            self._asked_ns = now_ns
            out.append(RequestPayload((), AWAITED_BATCH, first))

    def lacks_any(self, next_tx: tuple[int, ...]) -> bool:
        """Return whether the batches of all gateways from `next_tx` on are being waited for."""
        return bool(self._next_tx) and all(map(ge, next_tx, self._next_tx))

    def wait_for_any(self, next_tx: tuple[int, ...], now_ns: int, out: list[Effect]) -> None:
        """Ask the driver to report a batch from `next_tx` on, or one that is already awaited."""
        self._next_tx = tuple(map(min, next_tx, self._next_tx or next_tx))
        self._asked_ns = now_ns
        out.append(RequestPayload((), AWAITED_ANY_BATCH, None, self._next_tx))

    def on_batch(self, first: int) -> None:
        """Stop waiting for an own batch, now that the one from transaction `first` is here."""
        if self.lacks(first):
            self._first = FARTHEST

    def forget(self) -> None:
        """Stop waiting for any batch, so that the next query asks the driver again."""
        self._first = FARTHEST
        self._next_tx = ()

    def must_poll(self, answered_ns: int) -> bool:
        """Return whether the driver has answered at once, since it cannot foresee the batch."""
        return answered_ns == self._asked_ns

    def pause_ns(self, committed: int, now_ns: int) -> int:
        """Return the delay of the next poll, which grows while `committed` stays the same."""
        if committed != self._committed:
            self._committed = committed
            self._committed_ns = now_ns
        pause_ns = (now_ns - self._committed_ns) // _PAUSES_PER_STALL
        return min(max(_SHORTEST_PAUSE_NS, pause_ns), _LONGEST_PAUSE_NS)
