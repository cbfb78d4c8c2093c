"""Certify the agents' batches with the votes for blocks, so that no further message is signed.

Each vote signs its voter's watermarks: for each gateway, the transaction number below which the
voter holds every uncommitted batch. A quorum certificate (QC) thus shows who holds which batch.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, cast

import numpy as np

from sim.engine.availability.fetching import fetches_of
from sim.engine.events.loop import LAST
from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import FinalTx
from sim.engine.payload.first_commits import FirstCommits
from sim.engine.payload.of_agents import AgentPayload
from sim.engine.transport.node import Chained
from sim.engine.transport.transport import Transport
from sim.protocol.types import QC, Block, BlockId, EpochParameters, PayloadRef
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.chance import I64

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_VOTES_KEPT = 64
"""For each validator, the number of its latest votes whose watermarks are kept."""


class UncommittedBatches(NamedTuple):
    """The batches that a watermark can cover, ordered by gateway and then by number."""

    refs: list[PayloadRef]
    gateways: I64
    ends: I64
    """The number that follows each batch's last transaction."""
    covered_ns: I64
    """By [batch, validator]: from when it holds this batch and its gateway's earlier ones."""


class Watermarks:
    """The watermarks in the recent votes of `count` validators."""

    def __init__(self, count: int) -> None:
        self._signed: list[dict[BlockId, I64]] = [{} for _ in range(count)]

    def sign(self, voter: int, block: BlockId, batches: UncommittedBatches, now_ns: int) -> None:
        """Note what a validator holds when it first sends its vote for a block."""
        signed = self._signed[voter]
        if block in signed:
            return
        marks = signed[block] = np.zeros(len(self._signed), np.int64)
        is_covered = batches.covered_ns[:, voter] <= now_ns
        np.maximum.at(marks, batches.gateways[is_covered], batches.ends[is_covered])
        if len(signed) > _VOTES_KEPT:
            del signed[next(iter(signed))]

    def certified_by(
        self, qc: QC, weights: I64, batches: UncommittedBatches
    ) -> dict[PayloadRef, I64]:
        """Return the batches that a QC certifies, each with the weights of those that hold it.

        The holders must have more than a third of the weight, so one of them is honest. No more can
        be required, because the other signers of a QC may be faulty and claim to hold nothing.
        """
        marks = np.zeros((len(self._signed), len(self._signed)), np.int64)
        for voter, signed in enumerate(self._signed):
            if qc.signers >> voter & 1 and qc.block in signed:
                marks[voter] = signed[qc.block]
        holders = (marks[:, batches.gateways] >= batches.ends).T * weights
        rows = np.flatnonzero(holders.sum(axis=1) > int(weights.sum()) // 3).tolist()
        return {batches.refs[row]: holders[row].copy() for row in rows}


class VotedAgentPayload(AgentPayload):
    """A `Payload` whose batches are certified by the QC that a leader builds on."""

    def __init__(
        self,
        agent_model: AgentModel,
        horizon: Callable[[int], int],
        resolved: ResolvedNetwork,
        rows: RowStream,
        epoch_of: Callable[[int], EpochParameters | None],
    ) -> None:
        super().__init__(agent_model, horizon, resolved, rows)
        self._epoch_of = epoch_of
        count = len(resolved.nodes)
        self._watermarks = Watermarks(count)
        self._certified: dict[PayloadRef, I64] = {}
        """The weights of the holders of each uncommitted batch that a leader has certified."""
        self._first_commits = FirstCommits(count)
        self._cached: tuple[int, UncommittedBatches] | None = None
        """The last result of `_uncommitted`, and how far the agent model had run then."""
        self._unexecuted: deque[tuple[BlockId, tuple[PayloadRef, ...], I64]] = deque()
        """The committed blocks that wait for fetches, with their batches and epochs' weights."""
        self._fetches = fetches_of(agent_model, resolved)

    def connect(self, transport: Transport) -> None:
        """Begin to fetch committed batches. The watermarks need no transport of their own."""
        self._env.at(0, self._on_step, 0, LAST)

    def _on_step(self, now_ns: int) -> None:
        """Advance the agent model, send due fetches, retry held blocks, and reschedule."""
        self._agent_model.advance(now_ns, self._horizon(now_ns))
        self._fetches.send_requests(now_ns)
        if self._unexecuted:
            # A second that ends now may be closed already, and can then count no further response.
            self._env.at(now_ns + 1, self._execute_held_blocks, now_ns + 1)
        self._env.at(now_ns + GRID_NS, self._on_step, now_ns + GRID_NS, LAST)

    def _uncommitted(self, now_ns: int) -> UncommittedBatches:
        """Return the oldest uncommitted batches of each gateway. All voters of a step share it."""
        self._advance_agents(now_ns)
        model = self._agent_model
        if self._cached is None or self._cached[0] != model.now_ns:
            queues: dict[int, list[PayloadRef]] = {}
            for ref in model.uncommitted():
                queues.setdefault(ref.gateway, []).append(ref)
            refs = [ref for queue in queues.values() for ref in queue[: self._room]]
            gateways = np.array([ref.gateway for ref in refs], np.int64)
            ends = np.array([ref.last + 1 for ref in refs], np.int64)
            covered_ns = model.held_ns(refs)
            for of_gateway in np.split(covered_ns, np.flatnonzero(np.diff(gateways)) + 1):
                np.maximum.accumulate(of_gateway, axis=0, out=of_gateway)
            self._cached = model.now_ns, UncommittedBatches(refs, gateways, ends, covered_ns)
        return self._cached[1]

    def _epoch_weights(self, epoch: int) -> I64:
        parameters = self._epoch_of(epoch) or self._resolved.first
        return np.array(parameters.weights.weights, np.int64)

    def on_vote(self, voter: int, block: BlockId, now_ns: int) -> None:
        """Note the watermarks of a vote that a validator sends now."""
        self._watermarks.sign(voter, block, self._uncommitted(now_ns), now_ns)

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return the batches that a validator's highest QC certifies.

        An epoch's first block builds on the QC that closed the previous epoch.
        """
        chain = cast("Chained", self._resolved.nodes[validator].validator).chain
        qc: QC = chain.high_qc
        if qc.view == 0 and (proof := chain.proofs.get(qc.epoch - 1)) is not None:
            qc = proof.qc
        batches = self._uncommitted(now_ns)
        certified = self._watermarks.certified_by(qc, self._epoch_weights(qc.epoch), batches)
        self._certified = certified | self._certified
        return (*self.committed_elsewhere(validator, now_ns, final_tx), *certified)

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Ignore batches that a validator returns, as all certified ones are offered again."""

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return `now_ns` if all batches are certified or committed, and otherwise NEVER."""
        unknown = [ref for ref in refs if ref not in self._certified]
        return now_ns if all(map(self._first_commits.has_passed, unknown)) else NEVER

    def commit(self, block: Block, now_ns: int) -> None:
        """Start the fetches for a committed block, and execute it once a quorum has its batches."""
        if not (refs := self.order(block, now_ns)):
            return
        self._cached = None
        weights = self._epoch_weights(block.epoch)
        # Attackers with a quorum can commit a batch that nobody has certified.
        holders = [self._certified.pop(ref, 0 * weights) for ref in refs]
        self._fetches.on_commit(refs, np.array(holders), block.height, now_ns)
        for ref in refs:
            self._first_commits.add(ref)
        self._unexecuted.append((block.id, refs, weights))
        self._execute_held_blocks(now_ns)

    def _execute_held_blocks(self, now_ns: int) -> None:
        """Execute blocks in order, as far as more than two thirds of the weight hold them."""
        while self._unexecuted:
            block_id, refs, weights = self._unexecuted[0]
            has_block = self._agent_model.held_by_all(refs) <= now_ns
            if has_block @ weights <= 2 * int(weights.sum()) // 3:
                return
            self._unexecuted.popleft()
            self.execute(block_id, refs, now_ns)
