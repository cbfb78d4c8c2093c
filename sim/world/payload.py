"""The interface through which a validator's driver obtains agents' transactions.

Implementations need no event loop, because the driver passes the time with each call.
"""

from __future__ import annotations

from typing import Protocol, TypeAlias

from sim.protocol.types import Block, PayloadRef
from sim.world.agents.kinds import NEVER

FinalTx: TypeAlias = tuple[int, ...] | None
"""By gateway, the first transaction that the asking validator's own history has not committed.

It is None if the validator does not say. The source then goes by the commits that it knows.
"""

_SHORTEST_LOOK_NS = 1_000_000
_LONGEST_LOOK_NS = 50_000_000
_LOOKS_PER_AGE = 64


def next_look_ns(since_ns: int, now_ns: int) -> int:
    """Return when to poll again for a batch that has been delayed since `since_ns`.

    The interval is a sixty-fourth of that delay, clamped to between 1 ms and 50 ms.
    """
    pause_ns = (now_ns - since_ns) // _LOOKS_PER_AGE
    return now_ns + min(max(_SHORTEST_LOOK_NS, pause_ns), _LONGEST_LOOK_NS)


class Payload(Protocol):
    """A source of transaction batches: the agent model, a script, or `NoPayload`."""

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return references to batches that `validator` holds and that its history lacks.

        Those that it has been given before may be left out.
        """

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return the earliest time at which `validator` can hold all of `refs`, or NEVER.

        A time after `now_ns` is only a lower bound, so the caller must ask again at that time.
        Batches whose copies were lost are requested from other validators.
        """

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        """Return when `new_refs` may offer a validator its own batch with transaction `first`.

        A time after `now_ns` is only a lower bound, so the caller must ask again at that time.
        An earlier one means that the batch is ready, or that the source cannot tell.
        """

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        """Return when a validator holds a batch that its history lacks and that it could propose.

        Only the transactions of each gateway from `next_tx` on count. A time after `now_ns` is only
        a lower bound, so the caller must ask again at that time, unless it is NEVER.
        """

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Take back references that overflowed the validator's mempool, to offer them again."""

    def commit(self, block: Block, now_ns: int) -> None:
        """Mark the transactions of `block` as final. Each counts once, in whichever history."""


class NoPayload:
    """The payload source of a scenario without transactions."""

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        return ()

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        return now_ns

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        return now_ns

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        return int(NEVER)

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        return

    def commit(self, block: Block, now_ns: int) -> None:
        return
