"""Simple clients as the validators' source of transactions: an even stream, without agents.

Transaction i is submitted when the integral of the rate reaches i + 1. Batches are assigned to the
validators in turn, their gateways. The leader of a chain proposes the full batches of the gateways
that it can hear. Their way to the leader takes no bytes, and only the time that link rules add.
In a graph of peers it needs an open path, and takes the latency of that path too.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from sim.engine.events.row_stream import RowStream
from sim.protocol.types import Block, PayloadRef, new_tuple
from sim.protocol.units import SECOND_NS
from sim.readers.load.tables import NS_NHZ
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.protocols import Clients
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.latency_buckets import bucket_of
from sim.world.payload import next_look_ns
from sim.world.recent import Recent

if TYPE_CHECKING:
    from sim.engine.transport.connections.outages import ConnectionOutages
    from sim.engine.transport.node import Node
    from sim.engine.transport.paths import NetworkPaths
    from sim.engine.transport.transport import Transport

_MADE_KEPT = 512
_WAITING_PARTS = 100
_BATCH_NS = 1_000_000
"""A batch holds the transactions that are submitted in this time, but at least one."""
BLOCKS_AHEAD = 8
"""A leader is offered enough uncommitted batches to fill this many blocks."""


def _is_running(nodes: list[Node], validator: int, now_ns: int) -> bool:
    return nodes[validator].is_running


class _Pace(NamedTuple):
    """How a downlink that is behind takes in transactions during the time step after `from_ns`."""

    from_ns: int
    received: int
    """The transactions that had crossed it by then."""
    behind_bytes: int
    capacity_bytes: int


class ClientPayload:
    """The transactions of clients, and their rows in `traffic` and `latency`."""

    def __init__(
        self,
        clients: Clients,
        limits: Consensus,
        regions: Sequence[str],
        rows: RowStream,
        *,
        chained: bool = True,
    ) -> None:
        self._clients = clients
        self._regions = regions
        self._rows = rows
        self._limits = limits
        self._profile = clients.profile()
        self._chained = chained
        """Whether a block may hold any gateway's batches. In a DAG it holds its proposer's."""
        self._per_block = limits.transactions_per_block(clients.size_bytes)
        self._largest = self._per_block
        """The most transactions in one batch."""
        # Batches have size `_sizes[i]` from a validator's transaction `_firsts[i]` on.
        self._firsts = [0]
        self._sizes = list[int]()

        self._skipped: list[list[range]] = [[] for _ in regions]
        """For each gateway, the transactions that later ones have overtaken, as a DAG allows."""
        self._ended = [0] * len(regions)
        """Committed transactions, by validator."""
        self._offered = [0] * len(regions)
        self._latencies: Counter[tuple[str, int]] = Counter()
        self._outcomes: Counter[tuple[str, str]] = Counter()
        """The transactions of the current second, by region and outcome."""
        self._made = Recent(_MADE_KEPT)
        """The payloads that are known to consist of real batches. All voters ask the same."""
        self._faults: tuple[NetworkPaths, Callable[[int, int], bool], int] | None = None
        """The arguments of `obey`; None if every leader hears every gateway."""
        self._outages: ConnectionOutages | None = None
        self._paces: dict[int, _Pace] = {}
        """The validators whose transactions wait for the downlink."""

    def obey(self, paths: NetworkPaths, is_up: Callable[[int, int], bool], key: int) -> None:
        """Keep from a leader the transactions that link rules or crashes hold back.

        `is_up` says whether a validator runs at a time. `key` seeds the draws of the rules.
        """
        self._faults = paths, is_up, key

    def connect(self, transport: Transport, key: int) -> None:
        """Make the transactions cross a simulated network. `key` seeds their random draws."""
        self.obey(transport.paths, partial(_is_running, transport.nodes), key)
        self._outages = transport.connections.outages

    def crashed(self, node: Node) -> None:
        """Drop the transactions that a validator is sending or receiving when it crashes."""

    def _gateways_of(self, proposer: int) -> Sequence[int]:
        """Return the gateways whose transactions the blocks of a proposer may hold."""
        return range(len(self._regions)) if self._chained else (proposer,)

    def _heard(self, proposer: int, now_ns: int) -> list[tuple[int, int]]:
        """Return the gateways whose transactions reach a proposer, and up to which time they do."""
        gateways = self._gateways_of(proposer)
        if self._faults is None:
            return [(gateway, now_ns) for gateway in gateways]
        (paths, is_up, key) = self._faults
        running = [gateway for gateway in gateways if is_up(gateway, now_ns)]
        if paths.overlay is not None:
            delays_ns = paths.routes_ns(None, running, proposer, key, now_ns)
        elif paths.has_rules or paths.tunnels is not None:
            others = [gateway for gateway in running if gateway != proposer]
            delays_ns = dict.fromkeys(running, 0)
            delays_ns |= {by: paths.held_ns(None, by, proposer, key, now_ns) for by in others}
        else:
            return [(gateway, now_ns) for gateway in running]
        unheard = [gateway for gateway in running if delays_ns.get(gateway, NEVER) >= NEVER]
        self._back_off(paths, unheard, proposer, now_ns)
        return [(by, max(0, now_ns - ns)) for by, ns in delays_ns.items() if ns < NEVER]

    def _back_off(
        self, paths: NetworkPaths, unheard: list[int], proposer: int, now_ns: int
    ) -> None:
        """Begin the outages of the connections on which transactions fail to reach a proposer."""
        if self._outages is None:
            return
        waiting = [
            gateway
            for gateway in unheard
            if self._ready_at_gateway_ns(gateway, self._ended[gateway], now_ns) <= now_ns
        ]
        if paths.overlay is None:
            self._outages.use([(gateway, proposer) for gateway in waiting])
        elif waiting:
            # In a graph of peers, a transaction is passed on over every edge.
            self._outages.use(paths.overlay.graph.edges)

    def _submitted(self, now_ns: int) -> int:
        return self._profile.integral(now_ns) // NS_NHZ

    def _batch_at(self, number: int) -> tuple[int, int]:
        """Return the first transaction and the size of the batch with a validator's `number`-th.

        Each round of batches, one per validator, is sized for the rate at which it begins.
        """
        firsts = self._firsts
        count = len(self._regions)
        while firsts[-1] <= number:
            begun = firsts[-1] * count * NS_NHZ
            rate_nhz, until = self._profile.step_after(begun)
            size = max(1, min(rate_nhz * _BATCH_NS // NS_NHZ, self._largest))
            self._sizes.append(size)
            firsts.append(firsts[-1] - (begun - until) // (size * count * NS_NHZ) * size)
        at = bisect_right(firsts, number) - 1
        return number - (number - firsts[at]) % self._sizes[at], self._sizes[at]

    def _round(self, now_ns: int) -> tuple[int, int, int]:
        """Return `_batch_at` for the round in progress, and how many transactions it has so far."""
        submitted = self._submitted(now_ns)
        count = len(self._regions)
        first, size = self._batch_at(submitted // count)
        return first, size, submitted - first * count

    def _full(self, gateway: int, now_ns: int) -> int:
        """Return how many transactions the full batches of validator `gateway` have so far."""
        first, size, begun = self._round(now_ns)
        return first + size * (begun // size > gateway)

    def _ref(self, gateway: int, number: int) -> PayloadRef:
        first, size = self._batch_at(number)
        size_bytes = size * self._clients.size_bytes
        return new_tuple(PayloadRef, (gateway, first, first + size - 1, size_bytes))

    def _is_made(self, ref: PayloadRef, now_ns: int) -> bool:
        gateway = ref.gateway
        known = 0 <= gateway < len(self._regions) and 0 <= ref.first < self._full(gateway, now_ns)
        return known and ref == self._ref(gateway, ref.first)

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        limits = self._limits
        refs = []
        present = self._round(now_ns)
        for gateway, until_ns in self._heard(validator, now_ns):
            number = self._ended[gateway]
            first, size, begun = present if until_ns == now_ns else self._round(until_ns)
            full = first + size * (begun // size > gateway)
            if gateway in self._paces:
                full = self._batch_at(self._received(gateway, full, now_ns))[0]
            fit = self._per_block // self._batch_at(number)[1]
            ahead = BLOCKS_AHEAD * min(limits.max_block_refs, fit)
            for _ in range(max(1, min(ahead, limits.mempool_refs // len(self._ended)))):
                if number >= full:
                    break
                refs.append(self._ref(gateway, number))
                number = refs[-1].last + 1
        return tuple(refs)

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        if not self._made.has(refs):
            if not all(self._is_made(ref, now_ns) for ref in refs):
                return NEVER
            self._made.add(refs)
        return now_ns

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        full = self._full(validator, now_ns)
        if first < full:
            return now_ns
        size = self._batch_at(full)[1]
        return self._submitted_by_ns(full * len(self._regions) + (validator + 1) * size)

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        heard = dict(self._heard(validator, now_ns))
        soonest_ns = int(NEVER)
        for gateway in self._gateways_of(validator):
            first = max(next_tx[gateway], self._ended[gateway])
            ready_ns = self._ready_at_gateway_ns(gateway, first, now_ns)
            if ready_ns <= now_ns and gateway in heard:
                ready_ns += now_ns - heard[gateway]
            elif ready_ns <= now_ns:
                # The batch is held up, and nothing says for how long.
                ready_ns = next_look_ns(ready_ns, now_ns)
            soonest_ns = min(soonest_ns, ready_ns)
        return soonest_ns

    def _ready_at_gateway_ns(self, gateway: int, first: int, now_ns: int) -> int:
        """Return when a gateway's batch with a transaction was ready, or when it may be."""
        begins, size = self._batch_at(first)
        return self._submitted_by_ns(begins * len(self._regions) + (gateway + 1) * size)

    def _submitted_by_ns(self, count: int) -> int:
        """Return a time, at most 1 ns late, by which so many transactions are submitted in all."""
        return self._profile.time_ns(count * NS_NHZ) + 1

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Ignore batches that a validator returns, as all uncommitted ones are offered again."""

    def submitted_ns(self, ref: PayloadRef) -> int:
        """Return when the transactions of a batch were submitted, on average."""
        size = self._batch_at(ref.first)[1]
        before = ref.first * len(self._regions) + ref.gateway * size
        return self._profile.time_ns((2 * before + size + 1) * NS_NHZ // 2)

    def commit(self, block: Block, now_ns: int) -> None:
        """Record the latency of a block's transactions, from each batch's mean submission time."""
        for ref in block.payload:
            if self._is_made(ref, now_ns) and self._commits_first_time(ref):
                bucket = bucket_of(now_ns - self.submitted_ns(ref))
                self._latencies[self._regions[ref.gateway], bucket] += ref.tx_count

    def _commits_first_time(self, ref: PayloadRef) -> bool:
        """Note that a batch commits, and return False if it has done so before."""
        gateway = ref.gateway
        skipped = self._skipped[gateway]
        if ref.first >= self._ended[gateway]:
            if ref.first > self._ended[gateway]:
                skipped.append(range(self._ended[gateway], ref.first))
            self._ended[gateway] = ref.last + 1
            return True
        for place, gap in enumerate(skipped):
            if ref.first in gap and ref.last in gap:
                rest = range(gap.start, ref.first), range(ref.last + 1, gap.stop)
                skipped[place : place + 1] = filter(None, rest)
                return True
        return False

    def _submitted_to_each(self, now_ns: int) -> list[int]:
        first, size, begun = self._round(now_ns)
        return [first + min(max(begun - size * i, 0), size) for i in range(len(self._regions))]

    def _admitted(self) -> list[int]:
        """Return the transactions of each validator, less refusals, up to the last second."""
        return self._offered

    def uncommitted(self) -> list[tuple[int, int, int]]:
        """Return the transactions that wait, in parts of (gateway, time offered, count)."""
        found = []
        for gateway, (ended, end) in enumerate(zip(self._ended, self._admitted(), strict=True)):
            for waiting in (*self._skipped[gateway], range(ended, end)):
                step = max(1, len(waiting) // _WAITING_PARTS)
                for first in waiting[::step]:
                    count = min(step, waiting.stop - first)
                    middle = PayloadRef(gateway, first + count // 2, first + count // 2, 0)
                    found.append((gateway, self.submitted_ns(middle), count))
        return found

    def _received(self, gateway: int, submitted: int, now_ns: int) -> int:
        """Return how many of a gateway's first `submitted` transactions have crossed its link."""
        if (pace := self._paces.get(gateway)) is None:
            return submitted
        room_bytes = pace.capacity_bytes * (now_ns - pace.from_ns) // GRID_NS - pace.behind_bytes
        return min(submitted, pace.received + max(0, -(-room_bytes // self._clients.size_bytes)))

    def _received_by_each(self, now_ns: int) -> list[int]:
        submitted = enumerate(self._submitted_to_each(now_ns))
        return [self._received(gateway, count, now_ns) for gateway, count in submitted]

    def received_bytes(self, now_ns: int) -> list[int]:
        """Return the bytes that each validator has got from its clients, refused ones included."""
        return [count * self._clients.size_bytes for count in self._received_by_each(now_ns)]

    def link_backlogs(self, now_ns: int) -> list[tuple[int, int]]:
        """Return for each validator the bytes that wait for its link, and their longest wait."""
        found = [(0, 0)] * len(self._regions)
        for gateway, submitted in enumerate(self._submitted_to_each(now_ns)):
            received = self._received(gateway, submitted, now_ns)
            if received < submitted:
                since_ns = ClientPayload.submitted_ns(self, PayloadRef(gateway, received, 0, 0))
                held_bytes = (submitted - received) * self._clients.size_bytes
                found[gateway] = held_bytes, max(0, now_ns - since_ns)
        return found

    def pace(self, behind_bytes: list[int], capacity_bytes: list[int], now_ns: int) -> None:
        """Limit what the downlinks that are behind take in during the next time step."""
        submitted = self._submitted_to_each(now_ns)
        paces = {}
        for gateway, received in enumerate(self._received_by_each(now_ns)):
            if received < submitted[gateway] or behind_bytes[gateway] > capacity_bytes[gateway]:
                link = behind_bytes[gateway], capacity_bytes[gateway]
                paces[gateway] = _Pace(now_ns, received, *link)
        self._paces = paces

    def close_second(self, now_ns: int) -> None:
        """Write what was submitted and committed in the second that ends at `now_ns`."""
        before = self._offered
        self._offered = self._submitted_to_each(now_ns)
        counts = self._outcomes
        self._outcomes = Counter()
        for region, earlier, offered in zip(self._regions, before, self._offered, strict=True):
            counts[region, "offered"] += offered - earlier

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
            reason = "ingress_full" if outcome == "dropped" else ""
            write("traffic", region, lane="agents", outcome=outcome, reason=reason, **sums)
