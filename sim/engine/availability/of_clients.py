"""Clients as the validators' source of certified batches."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

import numpy as np

from sim.engine.availability.fetching import KEPT_NS
from sim.engine.availability.quorum_store import QuorumStore
from sim.engine.availability.stated import certificate_costs
from sim.engine.clients.batches import BatchedPayload
from sim.engine.clients.copies import ClientBatch
from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import FinalTx
from sim.engine.transport.transport import Transport
from sim.protocol.types import Block, EpochParameters, PayloadRef
from sim.scenario.sections.protocols import Clients
from sim.world.chance import I64


class CertifiedClientPayload(BatchedPayload):
    """A `Payload` for the validators, and the `BatchStore` of its own certificates."""

    def __init__(
        self,
        clients: Clients,
        resolved: ResolvedNetwork,
        rows: RowStream,
        epoch_of: Callable[[int], EpochParameters | None],
    ) -> None:
        assert clients.batches is not None, "only batches have certificates"
        super().__init__(clients, clients.batches, resolved, rows, epoch_of)
        self._resolved = resolved
        self._added = certificate_costs(resolved.scenario, resolved.costs)
        self._new: list[PayloadRef] = []
        self._kept: dict[PayloadRef, ClientBatch] = {}
        """The batches that are uncommitted, or that validators may still fetch."""
        self._commits: deque[tuple[int, tuple[PayloadRef, ...]]] = deque()
        """The time and the batches of each commit whose batches are still kept."""
        self._quorum_store: QuorumStore

    def connect(self, transport: Transport) -> None:
        super().connect(transport)
        given = self._take_closed, self._resolved, transport, self._epoch_of
        self._quorum_store = QuorumStore(self, *given)

    def _cut_batch(self, gateway: int, end: int, now_ns: int) -> ClientBatch:
        """Close a batch, charge its gateway's CPU for a check, and queue it for certification."""
        batch = super()._cut_batch(gateway, end, now_ns)
        batch.size_bytes += self._added.per_copy_bytes
        self._check(gateway, 0, now_ns)  # It has checked the transactions when it accepted them.
        self._kept[batch.ref] = batch
        self._new.append(batch.ref)
        return batch

    def _check_ns(self, transactions: int) -> int:
        return super()._check_ns(transactions) + self._added.per_copy_ns

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return the batches whose certificates a validator has.

        Of a batch that only another history has committed, it has the certificate with the batch.
        """
        elsewhere = [
            batch.ref
            for gateway, first in enumerate(final_tx or ())
            for batch in self._closed_from(gateway, first)
            if batch.ref.first < self._next_tx[gateway] and batch.held_ns[validator] <= now_ns
        ]
        return (*elsewhere, *self._quorum_store.new_refs(validator, now_ns))

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        return self._quorum_store.ready_ns(validator, refs, now_ns)

    def commit(self, block: Block, now_ns: int) -> None:
        """Commit the block's batches, and forget those committed at least `KEPT_NS` ago."""
        self._quorum_store.commit(block, now_ns)
        super().commit(block, now_ns)
        self._commits.append((now_ns, block.payload))
        while self._commits[0][0] + KEPT_NS <= now_ns:
            for ref in self._commits.popleft()[1]:
                self._kept.pop(ref, None)

    def _take_closed(self, now_ns: int) -> list[PayloadRef]:
        """Return the batches that have closed since the previous call."""
        new = self._new
        self._new = []
        return new

    def held_ns(self, refs: Sequence[PayloadRef]) -> I64:
        return np.array([self._kept[ref].held_ns for ref in refs], np.int64)

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        for ref, asker, signer in zip(refs, validators.tolist(), signers.tolist(), strict=True):
            self._copies.request_batch(self._kept[ref], asker, signer)

    def batch_backlog_ns(self, validator: int) -> int:
        """Return the longer of the backlogs of the validator's batch downlink and batch CPU."""
        now = self._env.now
        downlink = self._nodes[validator].links[1].agents
        return max(downlink.backlog_ns(now), self.cpus[validator].backlog_ns(now))
