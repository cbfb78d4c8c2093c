"""Clients whose transactions queue at their validator, cost CPU time and may be refused.

Transaction i goes to validator i mod n, its gateway. The gateway accepts it and puts it into a
batch. Every other validator checks the batch before it votes for a block that contains it. After
the commit all validators execute the block, and then the client has its answer.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import pairwise
from typing import Any

from sim.engine.clients.clients import BLOCKS_AHEAD, ClientPayload
from sim.engine.clients.copies import ClientBatch
from sim.engine.clients.work import Intake, TransactionCosts
from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import FinalTx, Submissions, next_look_ns
from sim.engine.payload.execution import Execution
from sim.engine.stations.rows import StationRows, StationSums
from sim.engine.stations.servers import Servers
from sim.engine.stations.stage import Stage
from sim.protocol.types import Block, PayloadRef
from sim.scenario.sections.protocols import Clients
from sim.world.agents.kinds import NEVER
from sim.world.crypto import schemes

Parts = list[tuple[int, int, list[Submissions]]]
"""Transactions, as (gateway, count, times of submission)."""
_BATCHES_PER_BLOCK = 16
"""A full block has at least this many batches, so that whole batches fill it well."""


class QueuedPayload(ClientPayload):
    """The transactions of all validators, from their submission to their execution."""

    def __init__(self, clients: Clients, resolved: ResolvedNetwork, rows: RowStream) -> None:
        scenario = resolved.scenario
        nodes = resolved.nodes
        given = clients, scenario.consensus, resolved.regions, rows, resolved.streams
        super().__init__(*given, chained=resolved.chained)
        # Validators take turns by the transaction, so `_next_tx` counts transactions.
        self._largest = 1
        self._env = resolved.env
        self._nodes = nodes
        _, crypto, _ = schemes.sizes_and_costs(scenario.signatures, resolved.costs)
        self._costs = costs = TransactionCosts.of(clients, crypto)
        hardware = Servers(scenario).hardware
        own_ns = sum(costs)
        self._cpus = cpus = [Stage(node, hardware[node.id].agent_workers) for node in nodes]
        self._intakes = [Intake(cpu, own_ns, clients.mempool) for cpu in cpus]
        delay_ns = clients.costs.delay_ns if clients.costs else 0
        self._execution = Execution(resolved, self._on_answered, delay_ns)
        sums = [StationSums("cpu", "agents", cpu.node.id, cpu, cpu.workers) for cpu in cpus]
        self._stations = StationRows(rows, sums + self._execution.station_sums())
        self._room = max(1, self._limits.mempool_refs // len(nodes))
        """The most batches of one validator that may be uncommitted."""
        self._closed = [0] * len(nodes)
        """By validator: the transactions that are in batches."""
        self._refused = [0] * len(nodes)
        """By validator: the refusals that have rows."""
        self._open: list[dict[int, ClientBatch]] = [{} for _ in nodes]
        """Batches that no history has committed, by validator and first transaction."""
        self._spreading: list[dict[int, ClientBatch]] = [{} for _ in nodes]
        """Committed batches that some validator may still lack, in the form of `_open`."""

    @property
    def execution(self) -> Execution[Any] | None:
        return self._execution

    @property
    def cpus(self) -> list[Stage]:
        return self._cpus

    def _intake(self, validator: int, now_ns: int) -> Intake:
        """Return a validator's intake, advanced to the present."""
        intake = self._intakes[validator]
        submitted = self._submitted_to(validator, now_ns)
        intake.update(now_ns, self._received_count(validator, submitted, now_ns))
        return intake

    def _submitted_to(self, gateway: int, now_ns: int) -> int:
        count = len(self._nodes)
        return (self._total_submitted(now_ns) + count - 1 - gateway) // count

    def _global_index(self, gateway: int, number: int) -> int:
        return number * len(self._nodes) + gateway

    def _cut_batch(self, gateway: int, end: int, now_ns: int) -> ClientBatch:
        """Close a gateway's next batch, which ends before its transaction `end`."""
        first = self._closed[gateway]
        self._closed[gateway] = end
        self._cuts[gateway].append(end)
        ref = self._make_ref(gateway, first, end)
        batch = self._open[gateway][first] = ClientBatch(ref, len(self._nodes), now_ns)
        return batch

    def _missing_batches(self, gateway: int, final_tx: FinalTx) -> Iterable[ClientBatch]:
        """Return a gateway's earliest batches that a history lacks, as many as a mempool takes."""
        if final_tx is None:
            return self._open[gateway].values()
        return self._closed_from(gateway, final_tx[gateway])

    def _closed_from(self, gateway: int, number: int) -> Iterator[ClientBatch]:
        """Yield a gateway's batches from transaction `number` on, up to its mempool share."""
        cuts = self._cuts[gateway]
        at = bisect_right(cuts, number)
        for first, end in pairwise((cuts[at - 1] if at else 0, *cuts[at : at + self._room])):
            batch = self._open[gateway].get(first) or self._spreading[gateway].get(first)
            if batch is None:
                # It was forgotten when all validators held it.
                batch = ClientBatch(self._make_ref(gateway, first, end), len(self._nodes), 0)
                batch.held_ns = [0] * len(self._nodes)
            yield batch

    def _retire(self, ref: PayloadRef, now_ns: int) -> None:
        """Mark a batch as committed, and forget the oldest ones that all validators hold."""
        spreading = self._spreading[ref.gateway]
        spreading[ref.first] = self._open[ref.gateway].pop(ref.first)
        while spreading:
            oldest = next(iter(spreading.values()))
            if max(oldest.held_ns) > now_ns:
                break
            del spreading[oldest.ref.first]

    def _check(self, validator: int, transactions: int, now_ns: int) -> int:
        """Have a validator check other gateways' transactions, and return when it is done."""
        work_ns = self._check_ns(transactions)
        if not work_ns or not self._nodes[validator].up:
            return now_ns
        return self._intake(validator, now_ns).cpu.serve(now_ns, work_ns)

    def _check_ns(self, transactions: int) -> int:
        """Return the time that one core takes to check a batch."""
        return transactions * self._costs.check_ns

    def _open_batch(self, ref: PayloadRef) -> ClientBatch | None:
        known = 0 <= ref.gateway < len(self._open) and self._open[ref.gateway].get(ref.first)
        return known if known and known.ref == ref else None

    def _open_batches(self, refs: Iterable[PayloadRef]) -> list[ClientBatch]:
        return [batch for batch in map(self._open_batch, refs) if batch]

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return when the validator holds all `refs` or should ask again; NEVER if unknown."""
        ready = now_ns
        for ref in refs:
            if batch := self._open_batch(ref):
                if (held_ns := batch.held_ns[validator]) >= NEVER:
                    held_ns = self._await_batch(batch, validator)
                if held_ns > ready:
                    ready = held_ns
            elif not self._first_commits.has_passed(ref):
                return NEVER
        return ready

    def _await_batch(self, batch: ClientBatch, validator: int) -> int:
        """Return the earliest time at which a validator may hold a batch that it lacks."""
        return NEVER

    def _admitted_counts(self) -> list[int]:
        offers = zip(self._offered, self._intakes, strict=True)
        return [offered - intake.refused for offered, intake in offers]

    def _admitted_ns(self, gateway: int, number: int) -> int:
        return self._sent_ns(gateway, number + self._intakes[gateway].refused_before(number))

    def submissions(self, ref: PayloadRef) -> list[Submissions]:
        found = []
        for sent, count in self._intakes[ref.gateway].submitted_ranges(ref.first, ref.last + 1):
            first = self._global_index(ref.gateway, sent)
            found += self._arrivals.submissions(first, count, len(self._nodes))
        return found

    def commit(self, block: Block, now_ns: int) -> None:
        """Execute a block's transactions, except those that a rival block has committed."""
        parts: Parts = []
        for ref in filter(self._open_batch, block.payload):
            gateway = ref.gateway
            self._retire(ref, now_ns)
            self._next_tx[gateway] = ref.last + 1
            parts.append((gateway, ref.tx_count, self.submissions(ref)))
            self._intakes[gateway].forget(ref.last + 1)
        if parts:
            self._execution.run(block.id, parts, sum([count for _, count, _ in parts]), now_ns)

    def unanswered(self) -> list[tuple[int, Submissions]]:
        """Return the transactions that wait for a commit, for execution or for their answer."""
        found = self.uncommitted()
        for parts in self._execution.unanswered:
            for gateway, _, submissions in parts:
                found += [(gateway, each) for each in submissions]
        return found

    def _on_answered(self, parts: Parts) -> None:
        """Record the latency of transactions, which leave their mempools now."""
        now_ns = self._env.now
        last = -1
        for gateway, count, submissions in parts:
            if gateway != last:
                intake = self._intake(gateway, now_ns)
                last = gateway
            intake.finished += count
            self._record_latencies(gateway, submissions, now_ns)

    def close_second(self, now_ns: int) -> None:
        """Write the transactions and the CPU time of the second that ends at `now_ns`."""
        for validator, region in enumerate(self._regions):
            refused = self._intake(validator, now_ns).refused
            self._outcomes[region, "dropped"] += refused - self._refused[validator]
            self._refused[validator] = refused
        super().close_second(now_ns)
        if self._clients.costs or self._check_ns(0):
            self._stations.close_second(now_ns)


class InlinePayload(QueuedPayload):
    """Transactions that travel inside the blocks.

    A proposer takes all that has been accepted so far: in a chain by the gateways that it can hear,
    and in a DAG by itself. The other validators check the transactions when the block reaches them.
    """

    def __init__(self, clients: Clients, resolved: ResolvedNetwork, rows: RowStream) -> None:
        super().__init__(clients, resolved, rows)
        limits = self._limits
        gateways = len(self._nodes) if resolved.chained else 1
        batches = min(limits.max_block_refs, max(gateways, _BATCHES_PER_BLOCK))
        self._most = max(1, self._per_block // batches)
        self._ahead = BLOCKS_AHEAD * self._per_block
        """The most transactions of one gateway that are in uncommitted batches."""

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Batch the reachable gateways' accepted transactions; return the uncommitted batches."""
        refs: list[PayloadRef] = []
        for gateway, until_ns in self._reachable_gateways(validator, now_ns):
            intake = self._intake(gateway, now_ns)
            if final_tx and intake.accepted == self._closed[gateway] <= final_tx[gateway]:
                continue  # The history has all that this gateway has accepted.
            batches = self._open[gateway]
            end = min(intake.accepted, self._next_tx[gateway] + self._ahead)
            if until_ns < now_ns:
                end = self._first_after(gateway, until_ns, end)
            while self._closed[gateway] < end and len(batches) < self._room:
                self._cut_batch(gateway, min(end, self._closed[gateway] + self._most), until_ns)
            for batch in self._missing_batches(gateway, final_tx):
                if batch.held_ns[gateway] > until_ns:
                    break
                refs.append(batch.ref)
        return tuple(refs)

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        """Return `now_ns` if `first` is queued or the mempool is full, else the next arrival."""
        intake = self._intake(validator, now_ns)
        is_full = intake.queued - intake.finished == self._clients.mempool
        if first < intake.queued or is_full:
            return now_ns
        received = intake.queued + intake.refused
        return self._submitted_by_ns(received * len(self._nodes) + validator + 1)

    def _ready_at_gateway_ns(self, gateway: int, first: int, now_ns: int) -> int:
        """Return when the gateway has verified transaction `first`, or when to check again."""
        intake = self._intake(gateway, now_ns)
        if first >= intake.queued:
            # A full mempool has room again at a time that is not known yet.
            arrival_ns = self.own_batch_ns(gateway, first, now_ns)
            return arrival_ns if arrival_ns > now_ns else next_look_ns(now_ns, now_ns)
        submitted_ns = self._admitted_ns(gateway, first)
        if first < intake.accepted:
            return min(submitted_ns, now_ns)
        checked_ns = submitted_ns + intake.least_wait_ns
        return checked_ns if checked_ns > now_ns else next_look_ns(submitted_ns, now_ns)

    def _first_after(self, gateway: int, until_ns: int, end: int) -> int:
        """Return a gateway's first unbatched transaction submitted after `until_ns`, or `end`."""
        submitted_ns = partial(self._admitted_ns, gateway)
        first = self._closed[gateway]
        return first + bisect_right(range(first, end), until_ns, key=submitted_ns)

    def _verify_new_batches(self, validator: int, batches: list[ClientBatch], now_ns: int) -> None:
        """Have a validator verify the `batches` that it does not hold yet."""
        if new := [batch for batch in batches if batch.held_ns[validator] == NEVER]:
            done_ns = self._check(validator, sum([batch.ref.tx_count for batch in new]), now_ns)
            for batch in new:
                batch.held_ns[validator] = done_ns

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        self._verify_new_batches(validator, self._open_batches(refs), now_ns)
        return super().ready_ns(validator, refs, now_ns)

    def commit(self, block: Block, now_ns: int) -> None:
        """Commit a block. The validators that did not vote for it have to check it too."""
        if batches := self._open_batches(block.payload):
            for validator in range(len(self._nodes)):
                self._verify_new_batches(validator, batches, now_ns)
        super().commit(block, now_ns)
