"""Simple clients as the validators' source of transactions: one stream, without agents.

`submissions` says when each transaction is submitted. Batches are assigned to the validators in
turn, their gateways. The leader of a chain proposes all transactions of the gateways
that can reach it, including partly filled batches. Sending them to the leader costs no bandwidth,
and only the delay of link rules. In a peer graph it needs an open path, whose latency is added.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from sim.engine.clients.latencies import ClientLatencies, Served
from sim.engine.clients.submissions import EvenArrivals, PoissonArrivals
from sim.engine.events.row_stream import RowStream
from sim.engine.payload.base import FinalTx, Payload, Submissions, next_look_ns
from sim.engine.payload.first_commits import FirstCommits
from sim.engine.payload.waiting import record_waiting_clients
from sim.inputs.load import NS_NHZ
from sim.protocol.types import Block, PayloadRef, new_tuple
from sim.protocol.units import SECOND_NS
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.protocols import Clients
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.chance import Chance
from sim.world.recent import Recent

if TYPE_CHECKING:
    from sim.engine.transport.connections.outages import ConnectionOutages
    from sim.engine.transport.node import Node
    from sim.engine.transport.paths import NetworkPaths
    from sim.engine.transport.transport import Transport

_GENUINE_KEPT = 512
_WAITING_PARTS = 100
_BATCH_NS = 1_000_000
"""A batch holds the transactions that are submitted in this time, but at least one."""
BLOCKS_AHEAD = 8
"""A leader is offered enough uncommitted batches to fill this many blocks."""


def _is_running(nodes: list[Node], validator: int, now_ns: int) -> bool:
    return nodes[validator].is_running


def _gateway_share(gateway: int, first: int, size: int, begun: int) -> int:
    """Return a gateway's transaction count, given the result of `_current_round`."""
    return first + min(max(begun - size * gateway, 0), size)


class _Pace(NamedTuple):
    """The intake limit of a congested downlink for the time step after `from_ns`."""

    from_ns: int
    received: int
    """The transactions that had crossed it by then."""
    behind_bytes: int
    capacity_bytes: int


class ClientPayload(Payload):
    """The transactions of clients, and their rows in `traffic` and `latency`."""

    def __init__(
        self,
        clients: Clients,
        limits: Consensus,
        regions: Sequence[str],
        rows: RowStream,
        chance: Chance,
        *,
        chained: bool = True,
    ) -> None:
        self._clients = clients
        self._regions = regions
        self._rows = rows
        self._limits = limits
        profile = clients.profile()
        is_even = clients.spacing == "even"
        self._arrivals = EvenArrivals(profile) if is_even else PoissonArrivals(profile, chance)
        self._submitted = self._submitted_ns = 0
        """The latest total of transactions and its time, cached because every gateway asks."""
        self._chained = chained
        """Whether a block may hold any gateway's batches. In a DAG it holds its proposer's."""
        self._per_block = limits.transactions_per_block(clients.size_bytes)
        self._largest = self._per_block
        """The most transactions in one batch."""
        # Batches have size `_sizes[i]` from a validator's transaction `_firsts[i]` on.
        self._firsts = [0]
        self._sizes = list[int]()

        self._first_commits = FirstCommits(len(regions))
        self._next_tx = self._first_commits.next_tx
        """By gateway: the number after the last transaction that any branch has committed."""
        self._offered = [0] * len(regions)
        self._handed = [0] * len(regions)
        """By gateway: the transactions that leaders have been offered, in final references."""
        self._cuts = [array("q") for _ in regions]
        """By gateway: the ends of the references that do not follow from the size of a batch.

        They outlast their commit, so that every history gets the same references.
        """
        self._latencies: list[Served] = []
        """The transactions served in the current second."""
        self.fine_latencies = ClientLatencies(regions)
        self._outcomes: Counter[tuple[str, str]] = Counter()
        """The transactions of the current second, by region and outcome."""
        self._genuine = Recent(_GENUINE_KEPT)
        """The payloads that are known to consist of real batches. All voters ask the same."""
        self._faults: tuple[NetworkPaths, Callable[[int, int], bool]] | None = None
        """The arguments of `apply_faults`; None if every leader hears every gateway."""
        self._key = chance.key("clients/batches")
        """Seeds the random draws on the way between validators."""
        self._outages: ConnectionOutages | None = None
        self._paces: dict[int, _Pace] = {}
        """The validators whose transactions wait for the downlink."""

    def apply_faults(self, paths: NetworkPaths, is_up: Callable[[int, int], bool]) -> None:
        self._faults = paths, is_up

    def connect(self, transport: Transport) -> None:
        self.apply_faults(transport.paths, partial(_is_running, transport.nodes))
        self._outages = transport.connections.outages

    def _gateways_of(self, proposer: int) -> Sequence[int]:
        """Return the gateways whose transactions the blocks of a proposer may hold."""
        return range(len(self._regions)) if self._chained else (proposer,)

    def _reachable_gateways(self, proposer: int, now_ns: int) -> list[tuple[int, int]]:
        """Return each gateway that reaches a proposer, with the latest send time that arrived."""
        gateways = self._gateways_of(proposer)
        if self._faults is None:
            return [(gateway, now_ns) for gateway in gateways]
        paths, is_up = self._faults
        key = self._key
        running = [gateway for gateway in gateways if is_up(gateway, now_ns)]
        if paths.overlay is not None:
            delays_ns = paths.routes_ns(None, running, proposer, key, now_ns)
        elif paths.has_rules:
            others = [gateway for gateway in running if gateway != proposer]
            delays_ns = dict.fromkeys(running, 0)
            delays_ns |= {
                by: paths.added_delay_ns(None, by, proposer, key, now_ns) for by in others
            }
        else:
            return [(gateway, now_ns) for gateway in running]
        unreachable = [gateway for gateway in running if delays_ns.get(gateway, NEVER) >= NEVER]
        self._back_off(paths, unreachable, proposer, now_ns)
        return [(by, max(0, now_ns - ns)) for by, ns in delays_ns.items() if ns < NEVER]

    def _back_off(
        self, paths: NetworkPaths, unreachable: list[int], proposer: int, now_ns: int
    ) -> None:
        """Begin the outages of the connections on which transactions fail to reach a proposer."""
        if self._outages is None:
            return
        waiting = [
            gateway
            for gateway in unreachable
            if self._ready_at_gateway_ns(gateway, self._next_tx[gateway], now_ns) <= now_ns
        ]
        if paths.overlay is None:
            self._outages.detect_outages([(gateway, proposer) for gateway in waiting])
        elif waiting:
            # In a graph of peers, a transaction is passed on over every edge.
            self._outages.detect_outages(paths.overlay.graph.edges)

    def _total_submitted(self, now_ns: int) -> int:
        """Return the number of transactions that all clients have submitted by `now_ns`."""
        if now_ns != self._submitted_ns:
            self._submitted_ns = now_ns
            self._submitted = self._arrivals.count(now_ns)
        return self._submitted

    def _batch_at(self, number: int) -> tuple[int, int]:
        """Return the start and size of the batch that holds a gateway's transaction `number`.

        Each round of batches, one per validator, is sized for the rate at which it begins.
        """
        firsts = self._firsts
        count = len(self._regions)
        while firsts[-1] <= number:
            begun = firsts[-1] * count
            rate_nhz, until = self._arrivals.rate_after(begun)
            size = max(1, min(rate_nhz * _BATCH_NS // NS_NHZ, self._largest))
            self._sizes.append(size)
            firsts.append(firsts[-1] - (begun - until) // (size * count) * size)
        at = bisect_right(firsts, number) - 1
        return number - (number - firsts[at]) % self._sizes[at], self._sizes[at]

    def _current_round(self, now_ns: int) -> tuple[int, int, int]:
        """Return the start, batch size and transactions so far of the current round of batches."""
        submitted = self._total_submitted(now_ns)
        count = len(self._regions)
        first, size = self._batch_at(submitted // count)
        return first, size, submitted - first * count

    def _submitted_to(self, gateway: int, now_ns: int) -> int:
        """Return how many transactions a gateway has been sent so far."""
        return _gateway_share(gateway, *self._current_round(now_ns))

    def _global_index(self, gateway: int, number: int) -> int:
        """Return the index among all transactions of a gateway's transaction `number`."""
        first, size = self._batch_at(number)
        return first * len(self._regions) + gateway * size + number - first

    def _make_ref(self, gateway: int, first: int, end: int) -> PayloadRef:
        size_bytes = (end - first) * self._clients.size_bytes
        return new_tuple(PayloadRef, (gateway, first, end - 1, size_bytes))

    def _ref_end(self, gateway: int, first: int) -> int:
        """Return the end of the batch that holds `first`, or of the part that a leader took."""
        begins, size = self._batch_at(first)
        cuts = self._cuts[gateway]
        if cuts and first < cuts[-1]:
            return min(begins + size, cuts[bisect_right(cuts, first)])
        return begins + size

    def _required_count(self, gateway: int, first: int) -> int:
        """Return how many transactions a gateway needs for a reference that begins at `first`."""
        return self._ref_end(gateway, first) if first < self._handed[gateway] else first + 1

    def _is_genuine(self, ref: PayloadRef, now_ns: int) -> bool:
        """Return whether a reference names submitted transactions of one batch."""
        gateway, first, last, _ = ref
        if not 0 <= gateway < len(self._regions):
            return False
        if not 0 <= first <= last < self._submitted_to(gateway, now_ns):
            return False
        begins, size = self._batch_at(first)
        return last < begins + size and ref == self._make_ref(gateway, first, last + 1)

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return references to the uncommitted transactions at the gateways that it can reach."""
        refs = []
        present = self._current_round(now_ns)
        next_tx = final_tx or self._next_tx
        for gateway, until_ns in self._reachable_gateways(validator, now_ns):
            then = present if until_ns == now_ns else self._current_round(until_ns)
            arrived = self._received_count(gateway, _gateway_share(gateway, *then), now_ns)
            if arrived > next_tx[gateway]:
                refs += self._offer_refs(gateway, next_tx[gateway], arrived)
        return tuple(refs)

    def _offer_refs(self, gateway: int, number: int, arrived: int) -> list[PayloadRef]:
        """Return references to a gateway's transactions from `number` to before `arrived`.

        All leaders must get the same references, since a mempool refuses those that overlap.
        """
        limits = self._limits
        fit = self._per_block // self._batch_at(number)[1]
        ahead = BLOCKS_AHEAD * min(limits.max_block_refs, fit)
        refs = []
        for _ in range(max(1, min(ahead, limits.mempool_refs // len(self._next_tx)))):
            end = self._ref_end(gateway, number)
            if end > arrived:
                if not self._handed[gateway] <= number < arrived:
                    break
                end = arrived
                self._cuts[gateway].append(end)
            refs.append(self._make_ref(gateway, number, end))
            number = end
        self._handed[gateway] = max(self._handed[gateway], number)
        return refs

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return `now_ns` if all `refs` name real transactions, and NEVER otherwise."""
        if not self._genuine.has(refs):
            if not all(self._is_genuine(ref, now_ns) for ref in refs):
                return NEVER
            self._genuine.add(refs)
        return now_ns

    def own_batch_ns(self, validator: int, first: int, now_ns: int) -> int:
        """Return when the validator's own batch that starts at transaction `first` may be ready."""
        submitted = self._submitted_to(validator, now_ns)
        if self._required_count(validator, first) <= submitted:
            return now_ns
        return self._ready_at_gateway_ns(validator, min(first, submitted), now_ns)

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        """Return the earliest time at which a batch that starts at `next_tx` may be available."""
        reachable = dict(self._reachable_gateways(validator, now_ns))
        soonest_ns = int(NEVER)
        for gateway in self._gateways_of(validator):
            ready_ns = self._ready_at_gateway_ns(gateway, next_tx[gateway], now_ns)
            if ready_ns <= now_ns and gateway in reachable:
                ready_ns += now_ns - reachable[gateway]
            elif ready_ns <= now_ns:
                # The batch is held up, and nothing says for how long.
                ready_ns = next_look_ns(ready_ns, now_ns)
            soonest_ns = min(soonest_ns, ready_ns)
        return soonest_ns

    def _ready_at_gateway_ns(self, gateway: int, first: int, now_ns: int) -> int:
        """Return when the gateway's batch that holds `first` was ready, or may be."""
        last = self._required_count(gateway, first) - 1
        return self._submitted_by_ns(self._global_index(gateway, last) + 1)

    def _submitted_by_ns(self, count: int) -> int:
        """Return when clients have submitted `count` transactions in total, at most 1 ns late."""
        return self._arrivals.time_ns(count) + 1

    def _sent_ns(self, gateway: int, number: int) -> int:
        """Return when a gateway's `number`-th transaction was submitted, counting refused ones."""
        return self._arrivals.time_ns(self._global_index(gateway, number) + 1)

    def _admitted_ns(self, gateway: int, number: int) -> int:
        """Return when a gateway's `number`-th admitted transaction was submitted."""
        return self._sent_ns(gateway, number)

    def submissions(self, ref: PayloadRef) -> list[Submissions]:
        first = self._global_index(ref.gateway, ref.first)
        return self._arrivals.submissions(first, ref.tx_count, 1)

    def submitted_ns(self, ref: PayloadRef) -> int:
        """Return the mean time of the `submissions` of a reference."""
        return sum(each.sum_ns for each in self.submissions(ref)) // ref.tx_count

    def commit(self, block: Block, now_ns: int) -> None:
        """Record the latencies of a block's transactions."""
        for ref in block.payload:
            if self._is_genuine(ref, now_ns) and self._first_commits.add(ref):
                self._record_latencies(ref.gateway, self.submissions(ref), now_ns)

    def _record_latencies(self, gateway: int, submissions: list[Submissions], now_ns: int) -> None:
        """Record the latencies of a gateway's transactions that are answered now."""
        for first_ns, last_ns, count in submissions:
            self._latencies.append((gateway, now_ns - last_ns, now_ns - first_ns, count))

    def _submitted_to_each(self, now_ns: int) -> list[int]:
        present = self._current_round(now_ns)
        return [_gateway_share(gateway, *present) for gateway in range(len(self._regions))]

    def _admitted_counts(self) -> list[int]:
        """Return the transactions of each validator, less refusals, up to the last second."""
        return self._offered

    def uncommitted(self) -> list[tuple[int, Submissions]]:
        """Return the transactions that wait, in parts with their gateways.

        The first and the last time of a part are exact, but those between may be uneven.
        """
        found = []
        for gateway, end in enumerate(self._admitted_counts()):
            newest = range(self._next_tx[gateway], end)
            for waiting in (*self._first_commits.skipped[gateway], newest):
                step = max(1, len(waiting) // _WAITING_PARTS)
                for first in waiting[::step]:
                    count = min(step, waiting.stop - first)
                    first_ns = self._admitted_ns(gateway, first)
                    last_ns = self._admitted_ns(gateway, first + count - 1)
                    found.append((gateway, Submissions(first_ns, last_ns, count)))
        return found

    def unanswered(self) -> list[tuple[int, Submissions]]:
        """Return the transactions whose clients still wait, in the form of `uncommitted`."""
        return self.uncommitted()

    def finish(self, step_s: int, now_ns: int) -> None:
        record_waiting_clients(self._rows, self.unanswered(), self._regions, now_ns)
        self.fine_latencies.write(self._rows, step_s)

    def _received_count(self, gateway: int, submitted: int, now_ns: int) -> int:
        """Return how many of a gateway's first `submitted` transactions have crossed its link."""
        if (pace := self._paces.get(gateway)) is None:
            return submitted
        room_bytes = pace.capacity_bytes * (now_ns - pace.from_ns) // GRID_NS - pace.behind_bytes
        return min(submitted, pace.received + max(0, -(-room_bytes // self._clients.size_bytes)))

    def _received_by_each(self, now_ns: int) -> list[int]:
        submitted = enumerate(self._submitted_to_each(now_ns))
        return [self._received_count(gateway, count, now_ns) for gateway, count in submitted]

    def received_bytes(self, now_ns: int) -> list[int]:
        """Return the bytes that each validator has got from its clients, refused ones included."""
        return [count * self._clients.size_bytes for count in self._received_by_each(now_ns)]

    def link_backlogs(self, now_ns: int) -> list[tuple[int, int]]:
        found = [(0, 0)] * len(self._regions)
        for gateway, submitted in enumerate(self._submitted_to_each(now_ns)):
            received = self._received_count(gateway, submitted, now_ns)
            if received < submitted:
                since_ns = self._sent_ns(gateway, received)
                held_bytes = (submitted - received) * self._clients.size_bytes
                found[gateway] = held_bytes, max(0, now_ns - since_ns)
        return found

    def pace(self, behind_bytes: list[int], capacity_bytes: list[int], now_ns: int) -> None:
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
        second = (now_ns - 1) // SECOND_NS

        def write_row(table: str, region: str, **values: int | str) -> None:
            values |= {"source_region": region, "destination_region": region}
            self._rows.append_row(table, second=second, kind="transaction", **values)

        for (region, bucket), count in self.fine_latencies.add(second, self._latencies).items():
            counts[region, "delivered"] += count
            write_row("latency", region, bucket=bucket, count=count)
        self._latencies.clear()
        for (region, outcome), count in (+counts).items():
            sums = {"messages": count, "bytes": count * self._clients.size_bytes}
            reason = "ingress_full" if outcome == "dropped" else ""
            write_row("traffic", region, lane="agents", outcome=outcome, reason=reason, **sums)
