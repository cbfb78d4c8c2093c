"""Clients whose transactions travel ahead of the blocks, in batches that their validator sends.

Transaction i goes to validator i mod n. It waits at its client while that validator is down or has
filled its share of the mempool. A leader proposes the batches that it holds, and a voter waits for
those that it lacks. `copies` and `flooding` carry the batches between the validators.
"""

from __future__ import annotations

from collections.abc import Callable
from operator import itemgetter

from sim.engine.clients.copies import BatchCopies, ClientBatch
from sim.engine.clients.flooding import FloodedCopies
from sim.engine.clients.queues import QueuedPayload
from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import FinalTx, next_look_ns
from sim.engine.transport.node import Node
from sim.engine.transport.transport import Transport
from sim.inputs.load import NS_NHZ
from sim.protocol.types import Block, EpochParameters, PayloadRef
from sim.scenario.sections.protocols import ClientBatches, Clients
from sim.world.agents.kinds import NEVER
from sim.world.chance import mix
from sim.world.network.tcp import SEGMENT_BYTES

_RETRY_NS = 50_000_000
"""The longest pause before a gateway tries again to close a full batch that is held up."""


class BatchedPayload(QueuedPayload):
    """The batches of all validators, from their close to their commit."""

    def __init__(
        self,
        clients: Clients,
        batches: ClientBatches,
        resolved: ResolvedNetwork,
        rows: RowStream,
        epoch_of: Callable[[int], EpochParameters | None],
    ) -> None:
        super().__init__(clients, resolved, rows)
        self._batches = batches
        self._epoch_of = epoch_of
        self._epoch = resolved.first
        """The epoch of the last committed block, whose weights count the acknowledgements."""
        fitting = max(1, batches.size_bytes // clients.size_bytes)
        self._most = min(fitting, self._per_block)
        self._age_ns = batches.age_ns or NEVER
        self._closed_ns = [0] * len(self._nodes)
        self._next_close_ns = [0] * len(self._nodes)
        self._copies: BatchCopies

    def connect(self, transport: Transport) -> None:
        """Send the batches over a simulated network, and schedule each validator's first one."""
        key = self._key
        kind = BatchCopies if transport.paths.overlay is None else FloodedCopies
        self._copies = kind(transport, self._batches.tcp, key, self._check)
        for node in self._nodes:
            # The first batch closes early, so that the gateways do not all send at the same time.
            early_ns = 1 + mix(key, node.id, len(self._nodes)) % self._batch_interval_ns(0)
            self._schedule_close(min(early_ns, self._due_ns(node.id, 0)), node)

    def _schedule_close(self, when_ns: int, node: Node) -> None:
        self._next_close_ns[node.id] = when_ns
        self._env.at(when_ns, self._close_batches, node)

    def on_crash(self, node: Node) -> None:
        self._copies.on_crash(node)

    def _close_batches(self, node: Node) -> None:
        """Batch and send the transactions that a validator has received since its last batch."""
        now = self._env.now
        me = node.id
        intake = self._intake(me, now)
        period_ns = self._batch_interval_ns(now)
        end = intake.accepted
        if end < intake.queued and now - self._closed_ns[me] < self._age_ns:
            # The CPU is behind the clients, so a batch takes longer than one period to fill.
            end -= (end - self._closed[me]) % self._most
        while node.is_running and self._closed[me] < end and len(self._open[me]) < self._room:
            batch = self._cut_batch(me, min(end, self._closed[me] + self._most), now)
            # On average half of the last segment is still to be filled.
            pause_ns = max(period_ns, self._wait_ns(now, 1))
            batch.filled_ns += pause_ns * -(-SEGMENT_BYTES // (2 * batch.ref.size_bytes))
            batch.acks_ns = {me: now} if self._batches.acknowledged else None
            self._copies.broadcast(batch)
            self._closed_ns[me] = now
        self._schedule_close(self._due_ns(me, now), node)

    def _due_ns(self, gateway: int, now_ns: int) -> int:
        """Return when a gateway's next batch is full, or has reached its age."""
        submitted = self._submitted_to(gateway, now_ns)
        waiting = submitted - self._intakes[gateway].refused - self._closed[gateway]
        if waiting >= self._most:
            # The batch is full, but the gateway is down, busy or out of room.
            return now_ns + min(self._batch_interval_ns(now_ns), _RETRY_NS)
        last = submitted + self._most - waiting - 1
        full_ns = self._submitted_by_ns(last * len(self._nodes) + gateway + 1)
        return min(full_ns, now_ns + self._age_ns)

    def _wait_ns(self, now_ns: int, transactions: int) -> int:
        """Return the expected time until each validator has received `transactions` more."""
        count = len(self._nodes)
        profile = self._arrivals.profile
        if self._clients.rate_nhz:
            return transactions * -(-count * NS_NHZ // self._clients.rate_nhz)
        more = transactions * count * NS_NHZ
        return profile.time_ns(profile.integral(now_ns) + more) - now_ns + 1

    def _batch_interval_ns(self, now_ns: int) -> int:
        return min(self._wait_ns(now_ns, self._most), self._age_ns)

    def _await_batch(self, batch: ClientBatch, validator: int) -> int:
        return self._copies.await_batch(batch, validator)

    def commit(self, block: Block, now_ns: int) -> None:
        """Commit the block's batches, follow its epoch, and discard their acknowledgements."""
        self._epoch = self._epoch_of(block.epoch) or self._epoch
        for batch in self._open_batches(block.payload):
            batch.acks_ns = None
        super().commit(block, now_ns)

    def _acked_ns(self, batch: ClientBatch, now_ns: int) -> int:
        """Return the earliest time at which a gateway has the acknowledgements that it awaits.

        That is NEVER if those that are sent, and the copies that are under way, are too few.
        """
        if batch.acks_ns is None:
            return now_ns
        weights = self._epoch.weights.weights
        members = zip(weights, self._nodes, strict=True)
        running = sum([weight for weight, node in members if node.is_running])
        missing = min(2 * sum(weights) // 3 + 1, running)
        coming = self._copies.expected_acks_ns(batch)
        for by, at_ns in sorted((coming | batch.acks_ns).items(), key=itemgetter(1)):
            if (missing := missing - weights[by]) <= 0:
                return at_ns
        return NEVER

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return when a validator holds batches. It stores its own once they are acknowledged.

        It does not wait for acknowledgements that cannot come, since it could fetch the batch.
        """
        own = self._open_batches(ref for ref in refs if ref.gateway == validator)
        acked = [self._acked_ns(batch, now_ns) for batch in own]
        held_ns = super().ready_ns(validator, refs, now_ns)
        return max([held_ns, *(at_ns for at_ns in acked if at_ns < NEVER)])

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        """Return when to look again for the validator's own batch that starts at `first`."""
        if first >= self._closed[validator]:
            return self._next_close_ns[validator]
        batch = self._open[validator].get(first)
        acked_ns = now_ns if batch is None else self._acked_ns(batch, now_ns)
        return acked_ns if acked_ns < NEVER else now_ns

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        gateways = self._gateways_of(validator)
        return min(self._usable_ns(validator, each, next_tx[each], now_ns) for each in gateways)

    def _usable_ns(self, validator: int, gateway: int, first: int, now_ns: int) -> int:
        """Return the earliest time at which a validator can propose the batch at `first`."""
        batch = self._open[gateway].get(first)
        if first < self._next_tx[gateway]:
            batch = next(self._closed_from(gateway, first))
        if batch is None:
            return max(self._next_close_ns[gateway], now_ns + 1)
        if gateway == validator:
            usable_ns = self._acked_ns(batch, now_ns)
        else:
            usable_ns = batch.held_ns[validator]
        return usable_ns if usable_ns < NEVER else next_look_ns(batch.held_ns[gateway], now_ns)

    def _acked_refs(self, gateway: int, now_ns: int, final_tx: FinalTx) -> list[PayloadRef]:
        """Return a gateway's batches up to the first whose acknowledgements it still awaits."""
        refs = []
        for batch in self._missing_batches(gateway, final_tx):
            if self._acked_ns(batch, now_ns) > now_ns:
                break
            batch.acks_ns = None
            refs.append(batch.ref)
        return refs

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return the validator's acknowledged batches, and those it holds of other gateways."""
        refs = self._acked_refs(validator, now_ns, final_tx)
        for gateway in self._gateways_of(validator):
            if gateway != validator:
                batches = self._missing_batches(gateway, final_tx)
                refs += [each.ref for each in batches if each.held_ns[validator] <= now_ns]
        return tuple(refs)
