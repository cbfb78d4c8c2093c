"""Simple clients as the validators' source of transactions: an even stream, without agents.

Transaction i is submitted at (i + 1) / rate. Batches are assigned to the validators in turn, and
any leader may propose any full batch. The path of a transaction to the leader is not modelled.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import numpy as np

from sim.engine.row_stream import RowStream
from sim.protocol.types import Block, PayloadRef
from sim.protocol.units import SECOND_NS
from sim.scenario.protocols import Clients
from sim.scenario.sections import Consensus
from sim.world.agents.kinds import NEVER
from sim.world.latency_buckets import bucket_of

_NS_NHZ = SECOND_NS**2
_BATCH_NS = 1_000_000
"""A batch holds the transactions that are submitted in this time, but at least one."""
_BLOCKS_AHEAD = 8
"""A leader is offered enough uncommitted batches to fill this many blocks."""


class ClientPayload:
    """The transactions of clients, and their rows in `traffic` and `latency`."""

    queued_bytes = 0
    """Bytes that wait on uplinks, and that are only recorded once they have been sent."""

    def __init__(
        self, clients: Clients, limits: Consensus, regions: Sequence[str], rows: RowStream
    ) -> None:
        self._clients, self._regions, self._rows = clients, regions, rows
        most, count = limits.max_block_transactions, len(regions)
        self._batch = max(1, min(clients.rate_nhz * _BATCH_NS // _NS_NHZ, most))
        ahead = _BLOCKS_AHEAD * min(limits.max_block_refs, most // self._batch)
        self._shown = max(1, min(ahead, limits.mempool_refs // count))
        self._ended = [0] * count
        """Committed batches, by validator."""
        self._offered = np.zeros(count, np.int64)
        self._latencies: Counter[tuple[str, int]] = Counter()

    def _submitted(self, now_ns: int) -> int:
        return now_ns * self._clients.rate_nhz // _NS_NHZ

    def _full(self, gateway: int, now_ns: int) -> int:
        """Return how many full batches the clients of validator `gateway` have submitted so far."""
        return len(range(gateway, self._submitted(now_ns) // self._batch, len(self._regions)))

    def _ref(self, gateway: int, number: int) -> PayloadRef:
        first, size = number * self._batch, self._batch * self._clients.size_bytes
        return PayloadRef(gateway, first, first + self._batch - 1, size)

    def _is_made(self, ref: PayloadRef, now_ns: int) -> bool:
        gateway, number = ref.gateway, ref.first // self._batch
        known = 0 <= gateway < len(self._regions) and 0 <= number < self._full(gateway, now_ns)
        return known and ref == self._ref(gateway, number)

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        return tuple(
            self._ref(gateway, number)
            for gateway, ended in enumerate(self._ended)
            for number in range(ended, min(ended + self._shown, self._full(gateway, now_ns)))
        )

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        return now_ns if all(self._is_made(ref, now_ns) for ref in refs) else NEVER

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Ignore batches that a validator returns, as all uncommitted ones are offered again."""

    def submitted_ns(self, ref: PayloadRef) -> int:
        """Return when the transactions of a batch were submitted, on average."""
        before = ref.first * len(self._regions) + ref.gateway * self._batch
        return (2 * before + self._batch + 1) * _NS_NHZ // (2 * self._clients.rate_nhz)

    def commit(self, block: Block, now_ns: int) -> None:
        """Record the latency of a block's transactions, from each batch's mean submission time."""
        for ref in block.payload:
            number = ref.first // self._batch
            if self._is_made(ref, now_ns) and number >= self._ended[ref.gateway]:
                self._ended[ref.gateway] = number + 1
                bucket = bucket_of(now_ns - self.submitted_ns(ref))
                self._latencies[self._regions[ref.gateway], bucket] += self._batch

    def close_second(self, now_ns: int) -> None:
        """Write what was submitted and committed in the second that ends at `now_ns`."""
        rounds, rest = divmod(self._submitted(now_ns), self._batch * len(self._regions))
        begun = np.clip(rest - self._batch * np.arange(len(self._regions)), 0, self._batch)
        before, self._offered = self._offered, rounds * self._batch + begun
        counts: Counter[tuple[str, str]] = Counter()
        for region, count in zip(self._regions, (self._offered - before).tolist(), strict=True):
            counts[region, "offered"] += count

        def write(table: str, region: str, **values: int | str) -> None:
            values |= {"source_region": region, "destination_region": region}
            second = (now_ns - 1) // SECOND_NS
            self._rows.append_row(table, second=second, kind="transaction", **values)

        for (region, bucket), count in self._latencies.items():
            counts[region, "delivered"] += count
            write("latency", region, bucket=bucket, count=count)
        self._latencies.clear()
        for (region, outcome), count in (+counts).items():
            sums = {"messages": count, "bytes": count * self._clients.size_bytes}
            write("traffic", region, lane="agents", outcome=outcome, reason="", **sums)
