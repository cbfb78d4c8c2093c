"""The interface through which the engine and live validators use a source of transactions.

Only the builder knows which source a scenario has. Each source overrides what concerns it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple, TypeAlias

from sim.engine.payload.execution import Execution
from sim.engine.stations.stage import Stage
from sim.engine.transport.node import Node
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.transport import Transport
from sim.protocol.events import Event
from sim.protocol.types import Block, BlockId, PayloadRef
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


class Submissions(NamedTuple):
    """Transactions that were submitted at even intervals, from the first time to the last."""

    first_ns: int
    last_ns: int
    transactions: int

    @property
    def sum_ns(self) -> int:
        """The sum of their times."""
        return (self.first_ns + self.last_ns) * self.transactions // 2


class Payload:
    """A source of transaction batches. This base class is the source that has none."""

    # -- validators ---------------------------------------------------------------------------

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return references to batches that `validator` holds and that its history lacks.

        Those that it has been given before may be left out.
        """
        return ()

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return the earliest time at which `validator` can hold all of `refs`, or NEVER.

        A time after `now_ns` is only a lower bound, so the caller must ask again at that time.
        Batches whose copies were lost are requested from other validators.
        """
        return now_ns

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        """Return when `new_refs` may offer a validator its own batch with transaction `first`.

        A time after `now_ns` is only a lower bound, so the caller must ask again at that time.
        An earlier one means that the batch is ready, or that the source cannot tell.
        """
        return now_ns

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        """Return when a validator holds a batch that its history lacks and that it could propose.

        Only the transactions of each gateway from `next_tx` on count. A time after `now_ns` is only
        a lower bound, so the caller must ask again at that time, unless it is NEVER.
        """
        return int(NEVER)

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Take back references that overflowed the validator's mempool, to offer them again."""

    def commit(self, block: Block, now_ns: int) -> None:
        """Mark the transactions of `block` as final. Each counts once, in whichever history."""

    def on_vote(self, voter: int, block: BlockId, now_ns: int) -> None:
        """Note that a validator sends its vote for a block."""

    # -- the course of a run ------------------------------------------------------------------

    def connect(self, transport: Transport) -> None:
        """Send the transactions, or their certificates, over a simulated network."""

    def apply_faults(self, paths: NetworkPaths, is_up: Callable[[int, int], bool]) -> None:
        """Make link rules and crashes delay or block transactions on their way to a leader.

        `is_up` says whether a validator runs at a time. Simulated runs call `connect` instead.
        """

    def start(self, handle: Callable[[Node, Event], None]) -> None:
        """Begin once the validators have started. `handle` passes an event to one of them."""

    def on_crash(self, node: Node) -> None:
        """Drop the transactions that a validator is sending or receiving when it crashes."""

    def on_restart(self, node: Node) -> None:
        """Hand a restarted validator the transactions that have waited for it."""

    def close_second(self, now_ns: int) -> None:
        """Write the rows of the second that ends at `now_ns`."""

    def finish(self, step_s: int, now_ns: int) -> None:
        """Write the tables `waiting` and `fine_latency`. `step_s` is `record.step` in seconds."""

    def submissions(self, ref: PayloadRef) -> list[Submissions]:
        """Return when the transactions of an uncommitted reference were submitted."""
        return []

    def uncommitted(self) -> list[tuple[int, Submissions]]:
        """Return the transactions that wait for a commit, in parts with their gateways."""
        return []

    # -- machines -----------------------------------------------------------------------------

    @property
    def execution(self) -> Execution[Any] | None:
        """The validators' workers for execution, or None if a commit is the answer."""
        return None

    @property
    def cpus(self) -> list[Stage]:
        """Each validator's workers that receive and check clients' transactions, if modelled."""
        return []

    def received_bytes(self, now_ns: int) -> list[int]:
        """Return the bytes that each validator has got from clients; empty without clients."""
        return []

    def link_backlogs(self, now_ns: int) -> list[tuple[int, int]]:
        """Return the clients' bytes that wait for each validator's link, and their longest wait."""
        return []

    def pace(self, behind_bytes: list[int], capacity_bytes: list[int], now_ns: int) -> None:
        """Limit what each congested downlink receives from clients in the next time step."""
