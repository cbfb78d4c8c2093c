"""The end of transactions, counted apart: the plane may be seconds ahead of who commits them.

A transaction's row does not change while it waits, so the validators' thread reads it and keeps
sums of its own. The plane's thread only frees the rows, whenever it comes to it.
Must not know: who holds which batch, how messages are solved.
"""

from __future__ import annotations

from collections import deque
from typing import Any, NamedTuple

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents.kernels.outcomes import free_messages
from sim.world.agents.kernels.payload import COUNT, commit_batches
from sim.world.agents.kinds import KINDS, TRANSACTION
from sim.world.agents.room import with_samples
from sim.world.agents.state import (
    DELIVERED_COLUMN,
    JobBlock,
    PlaneState,
    TrafficCounts,
    empty_block,
    empty_counts,
)
from sim.world.agents.tables import Counters
from sim.world.agents.traffic_rows import Rows, message_rows
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address
from sim.world.kernels.events import Pending


@by_address
class Desk(NamedTuple):
    """What ending a message needs of `PlaneState`, with counts and a block of its own."""

    counts: TrafficCounts
    block: JobBlock
    constants: Any
    draw: Any
    people: Any
    think_table: I64
    thinkers: Pending


class Commits:
    """Rows and totals of committed transactions, and the slots that are still to be freed."""

    def __init__(self, state: PlaneState) -> None:
        counts = empty_counts(0, state.counts.lookups.shape[1], DELIVERED_COLUMN + 1)
        shared = (getattr(state, name) for name in Desk._fields[2:])
        self._desk = Desk(counts, empty_block(), *shared)
        self._totals = np.zeros((len(KINDS), DELIVERED_COLUMN + 1), dtype=np.int64)
        self._closed: list[Rows] = []
        self._ended: deque[I64] = deque()
        self._rows = 0
        self.freed = 0
        """Of the `_rows` that were committed."""
        self.second = 0
        """The first that is not closed."""

    def count(self, state: PlaneState, batches: I64, now_ns: int) -> None:
        """End the transactions of batches; commits come in order of time."""
        self.close((now_ns - 1) // SECOND_NS)
        slots = np.empty(int(batches[:, COUNT].sum()), dtype=np.int64)
        most = self._desk.counts.sampled.item() + len(slots)
        if (counts := with_samples(self._desk.counts, most)) is not self._desk.counts:
            self._desk = self._desk._replace(counts=counts)
        commit_batches(self._desk, state.messages.row, batches, slots, now_ns)
        self._rows += len(slots)
        self._ended.append(slots)

    def free(self, state: PlaneState) -> None:
        """Free the rows of committed transactions, and add them to `freed` (plane's thread)."""
        while self._ended:
            slots = self._ended.popleft()
            free_messages(state, slots)
            self.freed += len(slots)

    def close(self, before: int) -> None:
        """Turn the sums into rows if their second is before this one."""
        if self.second < before:
            self._closed.append(message_rows(self._desk.counts, self.second, self._totals))
            self.second = before

    def take(self) -> list[Rows]:
        """Hand out the rows of closed seconds and forget them."""
        taken, self._closed = self._closed, []
        return taken

    def added_to(self, plane: Counters, freed: int) -> Counters:
        """Return the plane's counters, taken when `freed` rows were, with all commits up to now."""
        delivered, in_flight = list(plane.delivered), list(plane.in_flight)
        running = self._desk.counts.traffic["messages"][DELIVERED_COLUMN].sum()
        delivered[TRANSACTION] += int(self._totals[TRANSACTION, DELIVERED_COLUMN] + running)
        in_flight[TRANSACTION] -= self._rows - freed
        return plane._replace(delivered=tuple(delivered), in_flight=tuple(in_flight))
