"""The clients of an external program, which is handed each batch of transactions once.

Unlike a protocol written as rules, a program may lose, reorder or repeat batches. A batch counts at
its first commit, and one that is never committed waits to the end of the run.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable

from sim.attacks.twins import SECOND_COPY_OFFSET
from sim.engine.clients.clients import ClientPayload
from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import Submissions
from sim.engine.transport.node import Node
from sim.protocol.events import Event, PayloadReady
from sim.protocol.types import Block, PayloadRef
from sim.scenario.sections.protocols import Clients


class ProgramClients(ClientPayload):
    """Submits each batch to its validator when it is full, or later if the validator is down."""

    def __init__(self, clients: Clients, resolved: ResolvedNetwork, rows: RowStream) -> None:
        limits = resolved.scenario.consensus
        super().__init__(clients, limits, resolved.regions, rows, resolved.streams)
        self._env = resolved.env
        self._nodes = resolved.nodes
        self._open: dict[PayloadRef, None] = {}
        """The batches that are full and not committed."""
        self._unsent: defaultdict[int, deque[tuple[PayloadRef, int]]] = defaultdict(deque)
        """By validator: the batches that it has not been handed, each with its copy's offset."""
        self._batches = 0

    def start(self, handle: Callable[[Node, Event], None]) -> None:
        self._handle = handle
        self._schedule_batch(0, 0)

    def _schedule_batch(self, gateway: int, first: int) -> None:
        """Schedule the batch that starts at transaction `first` for the time when it is full."""
        ref = self._make_ref(gateway, first, self._ref_end(gateway, first))
        due_ns = self._submitted_by_ns(self._global_index(gateway, ref.last) + 1)
        self._env.at(due_ns, self._submit_full_batch, ref)

    def _submit_full_batch(self, ref: PayloadRef) -> None:
        """Hand a full batch to its gateway's program, and schedule the next gateway's batch."""
        count = len(self._regions)
        # The two copies of a twin get every other batch, so that their proposals differ.
        copy = self._batches // count % 2
        self._batches = self._batches + 1
        self._open[ref] = None
        self._unsent[ref.gateway].append((ref, copy * SECOND_COPY_OFFSET))
        self._submit(self._nodes[ref.gateway])
        gateway = (ref.gateway + 1) % count
        self._schedule_batch(gateway, ref.first if gateway else ref.last + 1)

    def on_restart(self, node: Node) -> None:
        self._submit(node)

    def _submit(self, node: Node) -> None:
        """Hand a validator the batches that have crossed its link, unless it is down."""
        unsent = self._unsent[node.id]
        while node.up and unsent:
            ref, offset = unsent[0]
            if self._received_count(node.id, ref.last + 1, self._env.now) <= ref.last:
                break
            unsent.popleft()
            self._handle(node, PayloadReady((ref,), offset))

    def pace(self, behind_bytes: list[int], capacity_bytes: list[int], now_ns: int) -> None:
        """Also hand over the batches that have crossed a link since they were full."""
        super().pace(behind_bytes, capacity_bytes, now_ns)
        for node in self._nodes:
            self._submit(node)

    def commit(self, block: Block, now_ns: int) -> None:
        """Record the latencies of the block's batches, each only at its first commit."""
        for ref in block.payload:
            if ref in self._open:
                del self._open[ref]
                self._record_latencies(ref.gateway, self.submissions(ref), now_ns)

    def uncommitted(self) -> list[tuple[int, Submissions]]:
        """Return (gateway, submissions) for all uncommitted transactions, batched or not."""
        waiting = list(self._open)
        for gateway, offered in enumerate(self._offered):
            first = self._batch_at(offered)[0]
            if offered > first:
                waiting.append(self._make_ref(gateway, first, offered))
        return [(ref.gateway, each) for ref in waiting for each in self.submissions(ref)]
