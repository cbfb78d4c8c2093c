"""The clients of an external program, which is handed each batch of transactions once.

Unlike a protocol written as rules, a program may lose, reorder or repeat batches. A batch counts at
its first commit, and one that is never committed waits to the end of the run.
"""

from __future__ import annotations

from collections import defaultdict, deque
from typing import Any

from sim.attacks.twins import SECOND_COPY_OFFSET
from sim.engine.clients.clients import ClientPayload
from sim.engine.clients.submissions import Submissions
from sim.engine.validators.driver import Driver
from sim.protocol.events import PayloadReady
from sim.protocol.types import Block, PayloadRef


class ProgramClients(ClientPayload):
    """Submits each batch to its validator when it is full, or later if the validator is down."""

    def __init__(self, *parts: Any) -> None:
        super().__init__(*parts)
        self._open: dict[PayloadRef, None] = {}
        """The batches that are full and not committed."""
        self._unsent: defaultdict[int, deque[tuple[PayloadRef, int]]] = defaultdict(deque)
        """By validator: the batches that it has not been handed, each with its copy's offset."""
        self._batches = 0

    def start(self, driver: Driver) -> None:
        """Begin to submit batches to the validators of a driver."""
        self._driver = driver
        self._schedule_batch(0, 0)

    def _schedule_batch(self, gateway: int, first: int) -> None:
        """Schedule the batch that starts at transaction `first` for the time when it is full."""
        ref = self._make_ref(gateway, first, self._ref_end(gateway, first))
        due_ns = self._submitted_by_ns(self._global_index(gateway, ref.last) + 1)
        self._driver.env.at(due_ns, self._submit_full_batch, ref)

    def _submit_full_batch(self, ref: PayloadRef) -> None:
        """Hand a full batch to its gateway's program, and schedule the next gateway's batch."""
        count = len(self._regions)
        # The two copies of a twin get every other batch, so that their proposals differ.
        copy = self._batches // count % 2
        self._batches = self._batches + 1
        self._open[ref] = None
        self._unsent[ref.gateway].append((ref, copy * SECOND_COPY_OFFSET))
        self.submit(ref.gateway)
        gateway = (ref.gateway + 1) % count
        self._schedule_batch(gateway, ref.first if gateway else ref.last + 1)

    def submit(self, gateway: int) -> None:
        """Hand a validator the batches that have crossed its link, unless it is down."""
        node = self._driver.nodes[gateway]
        unsent = self._unsent[gateway]
        while node.up and unsent:
            ref, offset = unsent[0]
            if self._received_count(gateway, ref.last + 1, self._driver.env.now) <= ref.last:
                break
            unsent.popleft()
            self._driver.handle(node, PayloadReady((ref,), offset))

    def pace(self, behind_bytes: list[int], capacity_bytes: list[int], now_ns: int) -> None:
        """Also hand over the batches that have crossed a link since they were full."""
        super().pace(behind_bytes, capacity_bytes, now_ns)
        for gateway in range(len(self._regions)):
            self.submit(gateway)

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
