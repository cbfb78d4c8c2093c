"""The agent model as the validators' source of transactions.

The event loop owns the clock, so the agent model is advanced to the current time before each query.
Answers are cached, since all voters of one block ask the same.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import FinalTx, Payload, Submissions
from sim.engine.payload.execution import Execution
from sim.engine.payload.fine_latency import record_agent_latencies
from sim.engine.payload.waiting import record_waiting_agents
from sim.engine.stations.rows import StationRows
from sim.protocol.types import Block, BlockId, PayloadRef
from sim.world.agents.kinds import GRID_NS, NEVER, UNDER_WAY

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_EVEN_TIMEOUTS = 10
"""The number of evenly spaced pulls of overdue batches, before exponential backoff begins."""


class _CommittedBatches:
    """A compact log of one gateway's batches that any branch has committed."""

    def __init__(self, gateway: int) -> None:
        self._gateway = gateway
        self.end = 0
        """The transactions below this number are committed."""
        self._firsts = array("q")
        self._lasts = array("q")
        self._sizes_bytes = array("q")

    def add(self, ref: PayloadRef) -> None:
        """Note the first commit of a batch."""
        if ref.first >= self.end:
            self.end = ref.last + 1
            self._firsts.append(ref.first)
            self._lasts.append(ref.last)
            self._sizes_bytes.append(ref.size_bytes)

    def since(self, number: int, most: int) -> list[PayloadRef]:
        """Return up to `most` references, starting with the one that holds transaction `number`."""
        at = bisect_right(self._lasts, number - 1)
        columns = (each[at : at + most] for each in (self._firsts, self._lasts, self._sizes_bytes))
        return [PayloadRef(self._gateway, *row) for row in zip(*columns, strict=True)]


class AgentPayload(Payload):
    """Supplies validators with references to the agents' transaction batches.

    `horizon(now_ns)` returns the time before which no fault affects the agent model, so that the
    model may run ahead up to it. A voter pulls batches that are still in transit after
    `agents.pull_after`.
    """

    def __init__(
        self,
        agent_model: AgentModel,
        horizon: Callable[[int], int],
        resolved: ResolvedNetwork,
        rows: RowStream,
    ) -> None:
        self._agent_model = agent_model
        self._horizon = horizon
        agents = resolved.scenario.agents
        self._pull_after_ns = None if agents is None else agents.pull_after_ns
        self._waits: dict[tuple[int, tuple[PayloadRef, ...]], tuple[int, int]] = {}
        """When each wait of a voter began, and how often it has timed out."""
        self._returned: dict[int, list[PayloadRef]] = {}
        self._held: dict[int, tuple[tuple[PayloadRef, ...], list[int] | None]] = {}
        """For each list of references, when each validator holds all; None if any is forged."""
        self._solved_ns = 0
        """The time up to which the agent model had run when `_held` was computed."""
        self._committed = [_CommittedBatches(node.id) for node in resolved.nodes]
        self._room = max(1, resolved.scenario.consensus.mempool_refs // len(resolved.nodes))
        """The most batches of one gateway that a mempool takes."""
        self._env = resolved.env
        self._execution = Execution(resolved, self._on_executed)
        self._resolved = resolved
        self._rows = rows
        self._stations = StationRows(rows, self._execution.station_sums())

    @property
    def execution(self) -> Execution[Any] | None:
        return self._execution

    def _advance_agents(self, now_ns: int) -> None:
        if self._agent_model.now_ns < now_ns:
            self._agent_model.advance(now_ns, self._horizon(now_ns))

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return the batches not yet given to the validator, preceded by those to propose again."""
        self._advance_agents(now_ns)
        fresh = self._agent_model.new_refs(validator, now_ns)
        again = self._returned.pop(validator, [])
        if elsewhere := self.committed_elsewhere(validator, now_ns, final_tx):
            again = list(dict.fromkeys(elsewhere + again))
        return (*again, *fresh) if again else fresh

    def committed_elsewhere(
        self, validator: int, now_ns: int, final_tx: FinalTx
    ) -> list[PayloadRef]:
        """Return the batches that a validator holds and that only another history has committed."""
        refs = self._missing_refs(final_tx, self._room)
        if not refs:
            return []
        held_ns = self._agent_model.held_ns(refs)[:, validator].tolist()
        return [ref for ref, since_ns in zip(refs, held_ns, strict=True) if since_ns <= now_ns]

    def _missing_refs(self, final_tx: FinalTx, most: int) -> tuple[PayloadRef, ...]:
        """Return up to `most` committed batches of each gateway that a history lacks."""
        if final_tx is None:
            return ()
        gateways = zip(self._committed, final_tx, strict=True)
        refs = [ref for committed, first in gateways for ref in committed.since(first, most)]
        return self._agent_model.genuine_refs(tuple(refs))

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return when the validator holds all `refs`, or when to ask again; pull missing ones.

        The result is NEVER if the references are not those of known batches.
        """
        self._advance_agents(now_ns)
        known = self._all_held_ns(refs)
        if known is None:
            return NEVER
        held = known[validator]
        if held < UNDER_WAY:
            if self._waits:
                self._waits.pop((validator, refs), None)
            return held
        overdue = self._take_timeout(validator, refs, now_ns)
        if overdue or held == NEVER:
            self._agent_model.pull(validator, refs, overdue)
        # The rest arrives after the time up to which the agent model has run.
        return self._agent_model.now_ns + 1

    def _take_timeout(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Count a due timeout of a voter's wait for batches; return its number, or 0 if none."""
        if self._pull_after_ns is None:
            return 0
        since_ns, timeouts = self._waits.setdefault((validator, refs), (now_ns, 0))
        # A pull leaves no earlier than the time up to which the agent model has run.
        intervals = min(timeouts + 1, _EVEN_TIMEOUTS) << max(0, timeouts + 1 - _EVEN_TIMEOUTS)
        if self._agent_model.now_ns - since_ns < self._pull_after_ns * intervals:
            return 0
        if self._agent_model.batch_backlog_ns(validator) >= GRID_NS:
            # Its own queues are the cause, and further copies would keep them full for ever.
            return 0
        self._waits[validator, refs] = (since_ns, timeouts + 1)
        return timeouts + 1

    def _all_held_ns(self, refs: tuple[PayloadRef, ...]) -> list[int] | None:
        """Return when each validator holds all of `refs`. This is computed once per block.

        Returns None if an attacker forged some of them, since no validator will ever hold those.
        """
        if self._agent_model.now_ns != self._solved_ns:
            self._solved_ns = self._agent_model.now_ns
            self._held.clear()
        found = self._held.get(id(refs))
        if found is None or found[0] is not refs:
            made = len(self._agent_model.genuine_refs(refs)) == len(refs)
            found = (refs, self._agent_model.held_by_all(refs).tolist() if made else None)
            self._held[id(refs)] = found
        return found[1]

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        """Return when the validator holds a batch starting at `next_tx`, or when to ask again."""
        self._advance_agents(now_ns)
        # Later batches arrive after the time up to which the agent model has run.
        unknown_ns = self._agent_model.now_ns + 1
        wanted = list(self._missing_refs(next_tx, 1))
        wanted += [
            ref for ref in self._agent_model.uncommitted() if ref.first == next_tx[ref.gateway]
        ]
        if not wanted:
            return unknown_ns
        return min(unknown_ns, int(self._agent_model.held_ns(wanted)[:, validator].min()))

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        self._returned.setdefault(validator, []).extend(self._agent_model.genuine_refs(refs))

    def commit(self, block: Block, now_ns: int) -> None:
        if refs := self.order(block, now_ns):
            self.execute(block.id, refs, now_ns)

    def order(self, block: Block, now_ns: int) -> tuple[PayloadRef, ...]:
        """Mark a block's batches as committed, and return those that no rival block committed.

        Each branch commits a gateway's ranges in order and without gaps. If two branches were both
        committed, which violates safety, each transaction counts once, at its first commit.
        """
        committed = self._committed
        made = self._agent_model.genuine_refs(block.payload)
        refs = tuple([ref for ref in made if ref.first >= committed[ref.gateway].end])
        if refs:
            for ref in refs:
                committed[ref.gateway].add(ref)
            self._advance_agents(now_ns)
            self._agent_model.order(refs, now_ns)
        return refs

    def execute(self, block_id: BlockId, refs: tuple[PayloadRef, ...], now_ns: int) -> None:
        """Execute the batches that `order` has returned, and then respond to their agents."""
        self._execution.run(block_id, refs, sum([ref.tx_count for ref in refs]), now_ns)

    def _on_executed(self, refs: tuple[PayloadRef, ...]) -> None:
        self._advance_agents(self._env.now)
        self._agent_model.answer(refs, self._env.now)

    def submissions(self, ref: PayloadRef) -> list[Submissions]:
        return [Submissions(at_ns, at_ns, 1) for _, at_ns in self._agent_model.transactions(ref)]

    def uncommitted(self) -> list[tuple[int, Submissions]]:
        refs = self._agent_model.uncommitted()
        return [(ref.gateway, each) for ref in refs for each in self.submissions(ref)]

    def close_second(self, now_ns: int) -> None:
        self._stations.close_second(now_ns)

    def finish(self, step_s: int, now_ns: int) -> None:
        record_waiting_agents(self._rows, self._agent_model, self._resolved.tables.regions)
        record_agent_latencies(self._rows, self._agent_model, step_s)
