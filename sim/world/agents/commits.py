"""Count committed transactions separately from the rest of the agent model.

The agent model's thread may be seconds ahead of the validators that commit. A transaction's row
does not change while it waits, so the validators' thread can read it and keep its own sums. The
agent model's thread only frees the rows later.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents.kernels.outcomes import free_committed
from sim.world.agents.kernels.payload import COUNT, commit_batches
from sim.world.agents.kinds import KINDS, TRANSACTION
from sim.world.agents.room import with_samples, with_setbacks
from sim.world.agents.service.setbacks import SetbackJudge
from sim.world.agents.state.codes import DELIVERED_COLUMN
from sim.world.agents.state.counts import TrafficCounts, empty_counts
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.state.rows import I32, JobBlock, empty_block
from sim.world.agents.tables import Counters
from sim.world.agents.traffic_rows import Rows, take_message_rows
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address
from sim.world.kernels.events import Pending
from sim.world.kernels.precompile import KernelCall


@by_address
class CommitState(NamedTuple):
    """The parts of `AgentModelState` that complete a message, with their own sums and scratch."""

    counts: TrafficCounts
    block: JobBlock
    committed: I64
    """By the slot of a shared request, its id plus one if it has been committed."""
    constants: Any
    draw: Any
    population: Any
    think_table: I64
    thinkers: Pending
    first_flooded: I32


class Commits:
    """Table rows and totals of committed transactions, and the slots that remain to be freed."""

    def __init__(self, state: AgentModelState, judge: SetbackJudge) -> None:
        self._judge = judge
        regions = state.counts.lookups.shape[1]
        floods = len(state.first_flooded) > 0
        counts = empty_counts(0, regions, DELIVERED_COLUMN + 1, floods=floods)
        shared = (getattr(state, name) for name in CommitState._fields[3:])
        self._state = CommitState(counts, empty_block(), np.zeros(0, np.int64), *shared)
        self._totals = np.zeros((len(KINDS), DELIVERED_COLUMN + 1), dtype=np.int64)
        self._closed: list[Rows] = []
        self._ended: deque[tuple[I64, int, int]] = deque()
        """The arguments of `free_committed` for the commits whose rows are still in use."""
        self._rows = 0
        self.freed = 0
        """How many of the `_rows` committed transactions have been freed."""
        self.second = 0
        """The first second that has not been closed."""

    @property
    def counts(self) -> TrafficCounts:
        """The sums of the committed transactions."""
        return self._state.counts

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that counting and freeing make."""
        rows = state.messages.row
        yield commit_batches, self._state, rows, state.shared, self._totals, state.keys, 0
        yield free_committed, state, state.keys, 0, 0

    def count(self, state: AgentModelState, batches: I64, now_ns: int) -> None:
        """Count the transactions of `batches` as committed. Calls must come in time order."""
        self.close(state, (now_ns - 1) // SECOND_NS)
        slots = np.empty(int(batches[:, COUNT].sum()), dtype=np.int64)
        counts = self._state.counts
        counts = with_samples(counts, counts.sampled.item() + len(slots))
        counts = with_setbacks(counts, counts.noted.item() + len(slots))
        if counts is not self._state.counts:
            self._state = self._state._replace(counts=counts)
        if state.first_flooded is not self._state.first_flooded:
            self._state = self._state._replace(first_flooded=state.first_flooded)
        if missing := len(state.shared) - len(self._state.committed):
            self._state = self._state._replace(
                committed=np.pad(self._state.committed, (0, missing))
            )
        rows = state.messages.row
        counted = commit_batches(self._state, rows, state.shared, batches, slots, now_ns)
        self._rows += counted
        self._ended.append((slots, counted, now_ns))

    def free(self, state: AgentModelState) -> None:
        """Free the rows of committed transactions. Only the agent model's thread calls this."""
        while self._ended:
            slots, counted, committed_ns = self._ended.popleft()
            free_committed(state, slots, counted, committed_ns)
            self.freed += counted

    def close(self, state: AgentModelState, before: int) -> None:
        """Turn the running sums into rows if they belong to a second earlier than `before`."""
        if self.second < before:
            rows = take_message_rows(self._state.counts, self.second, self._totals)
            rows["setbacks"] = self._judge.take_ended(state, self._state.counts, self.second)
            self._closed.append(rows)
            self.second = before

    def take(self) -> list[Rows]:
        """Remove and return the rows of the closed seconds."""
        taken = self._closed
        self._closed = []
        return taken

    def add_to_counters(self, totals: Counters, freed: int) -> Counters:
        """Add all commits so far to the model's counters, read when `freed` rows had been freed."""
        delivered = list(totals.delivered)
        in_flight = list(totals.in_flight)
        running = self._state.counts.traffic["messages"][DELIVERED_COLUMN].sum()
        delivered[TRANSACTION] += int(self._totals[TRANSACTION, DELIVERED_COLUMN] + running)
        in_flight[TRANSACTION] -= self._rows - freed
        return totals._replace(delivered=tuple(delivered), in_flight=tuple(in_flight))
