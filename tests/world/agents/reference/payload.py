"""The reference model's transaction batches: collected, disseminated, pulled and committed.

A gateway collects transactions in an open batch until that closes. The batch then spreads along a
tree whose root is the gateway. Each batch is one object, and each copy of it is one SimPy process.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

import simpy

from sim.protocol.types import PayloadRef
from sim.world.agents import draws
from sim.world.agents.kernels.copies import pull_attempt
from sim.world.agents.kinds import CRASH, GRID_NS, NEVER, UNDER_WAY
from sim.world.agents.parameters import per_node
from sim.world.agents.tables import DELIVERED, DROPPED, OFFERED, PULLED, RESENT, SENT
from sim.world.chance import I64, mix
from tests.world.agents.reference.parts import (
    Lost,
    Message,
    OrderedStage,
    QueuedJob,
    Steps,
    at_priority,
)

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference


@dataclass(eq=False, slots=True)
class TransactionBatch:
    """A range of one gateway's transactions, and the time from which each validator holds it."""

    gateway: int
    size_bytes: int
    """Its size on a link, which includes `added_bytes` once it is closed."""
    added_bytes: int = 0
    members: list[tuple[Message, simpy.Event]] = field(default_factory=list)
    first: int = -1
    closed_ns: int = NEVER
    before: TransactionBatch | None = None
    relay_of: dict[int, int] = field(default_factory=dict)
    """The relay that is answerable for each validator's copy."""
    awaited: dict[int, tuple[int, int]] = field(default_factory=dict)
    """For each missing acknowledgement, when it is due and how many relays have failed before."""
    held_ns: list[int] = field(default_factory=list)
    handed: list[bool] = field(default_factory=list)
    committed_ns: int = NEVER

    @property
    def ref(self) -> PayloadRef:
        last = self.first + len(self.members) - 1
        return PayloadRef(self.gateway, self.first, last, self.size_bytes - self.added_bytes)

    @property
    def uid(self) -> int:
        return self.gateway << 40 | self.first

    def settle(self, node: int, held_ns: int) -> None:
        """Note that a copy has arrived, or with NEVER that it is lost. The first arrival counts."""
        if self.held_ns[node] >= UNDER_WAY:
            self.held_ns[node] = held_ns


class CopyTree(NamedTuple):
    """The copies of a batch that its gateway starts at one time."""

    batch: TransactionBatch
    children: dict[int, list[int]]
    """The validators to which each validator passes the batch on, in order."""
    failures: dict[int, int]
    """For each validator, the number of relays that have failed it. Empty in the first round."""
    started_ns: int


class Pull(NamedTuple):
    """A copy that is requested at the next step boundary."""

    batch: TransactionBatch
    node: int
    from_anywhere: bool = False
    """Whether any holder may be asked, and not only one of the nearest."""
    sender: int | None = None
    """The only validator that may be asked, if there is one."""
    kind: int = PULLED


class PayloadReference:
    """All transaction batches of a run."""

    def __init__(self, model: Reference, priorities: tuple[int, int]) -> None:
        self.model = model
        self.p = model.p.dissemination
        self.env = model.env
        adding, self.timing = priorities
        self.nodes = len(model.p.node_region)
        self.receivers = self.p.receivers(self.nodes)
        self.open: dict[int, TransactionBatch] = {}
        self.batcher = OrderedStage(self.env, adding, self._add_to_batch)
        self.wanted: list[Pull] = []
        self.batches: list[TransactionBatch] = []
        self.by_first: dict[tuple[int, int], TransactionBatch] = {}
        self.newest: dict[int, TransactionBatch] = {}
        self.next_number = [0] * self.nodes
        self.uplink_bps = per_node(self.p.uplink_bps, self.nodes)
        self.downlink_bps = per_node(self.p.downlink_bps, self.nodes)
        self.workers = per_node(self.p.workers, self.nodes)
        self.withholding: tuple[int, ...] = ()
        """The validators that pass on no batch of another gateway."""
        self.avoid_ns: list[dict[int, int]] = [{} for _ in range(self.nodes)]
        """For each gateway, the time until which it avoids each relay that has failed."""
        self._attacks: set[int] = set()

    # -- collecting ---------------------------------------------------------------------------

    def _add_to_batch(self, m: Message, gateway: int, event: simpy.Event) -> None:
        """Batch a transaction. `event` succeeds when the batch closes, or fails in a crash."""
        limits = self.p.batch
        batch = self.open.get(gateway)
        if batch is None:
            batch = self.open[gateway] = TransactionBatch(gateway, self.p.header_bytes)
            timer = at_priority(self.env, self.timing, limits.age_ns)
            timer.callbacks.append(lambda _, b=batch: self._close_batch(b))
        batch.members.append((m, event))
        batch.size_bytes += self.model.wire_bytes(m)
        if len(batch.members) >= limits.count or batch.size_bytes >= limits.size_bytes:
            self._close_batch(batch)

    def _close_batch(self, batch: TransactionBatch) -> None:
        gateway = batch.gateway
        if self.open.get(gateway) is not batch:
            return
        del self.open[gateway]
        batch.first = self.next_number[gateway]
        batch.closed_ns = self.env.now
        batch.added_bytes = self.p.added_bytes
        batch.size_bytes += batch.added_bytes
        self.next_number[gateway] += len(batch.members)
        for m, event in batch.members:
            m.is_acknowledged = True
            m.request.mark_answered(self.env.now)
            event.succeed()
        batch.before = self.newest.get(gateway)
        self.newest[gateway] = batch
        self.by_first[gateway, batch.first] = batch
        # Batches that close at one instant are handed to validators gateway by gateway.
        insort(self.batches, batch, key=lambda each: (each.closed_ns, each.gateway))
        batch.held_ns = [UNDER_WAY] * self.nodes
        for stranger in self.p.strangers:
            batch.held_ns[stranger] = self.env.now
        batch.handed = [False] * self.nodes
        self.env.process(self._publish(CopyTree(batch, self._tree(batch), {}, self.env.now)))

    def crash(self, node: int) -> None:
        """Drop a node's open batch, and forget its failed relays and the batches it was given."""
        self.avoid_ns[node].clear()
        batch = self.open.pop(node, None)
        for known in self.batches:
            known.handed[node] = False
        for _, event in batch.members if batch else ():
            event.fail(Lost(CRASH))

    def switch_attack(self, place: int, on: bool) -> None:
        """Start or stop the attack with the index `place`."""
        self._attacks = self._attacks | {place} if on else self._attacks - {place}
        self.withholding = self.model.p.withholding(self._attacks)

    # -- dissemination ------------------------------------------------------------------------

    def _order(self, batch: TransactionBatch) -> list[int]:
        """Return the validators in the batch's shuffled order, its gateway first."""
        others = [v for v in self.receivers if v != batch.gateway]
        for last in range(len(others), 1, -1):
            place = draws.scaled(mix(self.model.keys["copy_order"], batch.uid, last), last)
            others[last - 1], others[place] = others[place], others[last - 1]
        return [batch.gateway, *others]

    def _tree(self, batch: TransactionBatch) -> dict[int, list[int]]:
        """Return the validators to which each validator passes a batch on, in order."""
        order = self._order(batch)
        fanout = self.p.fanout or self.nodes
        if self.p.relays is None:
            return {
                node: order[rank * fanout + 1 : (rank + 1) * fanout + 1]
                for rank, node in enumerate(order)
            }
        region = self.model.p.node_region
        avoid_ns = self.avoid_ns[batch.gateway]
        near = [node for node in order[1:] if region[node] == region[batch.gateway]]
        far = [node for node in order[1:] if node not in near]
        if self.p.zones:
            near.sort(key=lambda node: avoid_ns.get(node, 0) > self.env.now)
        members: dict[int, list[int]] = {}
        for node in sorted(far, key=lambda node: avoid_ns.get(node, 0) > self.env.now):
            members.setdefault(region[node], []).append(node)
        tree = {relay: others for relay, *others in members.values()}
        return {node: [] for node in order} | tree | {batch.gateway: [*tree, *near]}

    def _publish(self, first: CopyTree) -> Steps:
        """Disseminate a closed batch of transactions to the validators.

        The batch's own gateway verifies its signatures only after the last copy has left its
        uplink.
        """
        batch = first.batch
        try:
            if left := self._send_to_children(first, batch.gateway):
                yield left[-1]
            yield self._verify(batch, batch.gateway)
        except Lost:
            self.model.ledgers.note("kept_through_a_crash")
        batch.settle(batch.gateway, self.env.now)

    def _send_to_children(self, tree: CopyTree, sender: int) -> list[simpy.Event]:
        """Hand the copies for a validator's children to its uplink; return when each has left."""
        if self.p.zones:
            self._choose_zone_relays(tree, sender)
        children = tree.children[sender]
        if self.p.is_in_turn:
            events = [self._send(tree.batch, sender, rank) for rank in range(len(children))]
        else:
            events = [self._send(tree.batch, sender, 0, len(children))] if children else []
            events *= len(children)
        for child, left in zip(children, events, strict=True):
            self.env.process(self._deliver(tree, sender, child, left))
        return events

    def _choose_zone_relays(self, tree: CopyTree, sender: int) -> None:
        """Leave the sender's children in each other zone to the first of them."""
        zones = self.p.zones
        relays = dict[int, int]()
        direct = []
        for child in tree.children[sender]:
            if zones[child] == zones[sender] or relays.setdefault(zones[child], child) == child:
                direct.append(child)
            else:
                tree.children[relays[zones[child]]].append(child)
        tree.children[sender] = direct

    def _deliver(self, tree: CopyTree, sender: int, node: int, left: simpy.Event) -> Steps:
        """Carry a copy to `node`, which relays it before it verifies it."""
        number = pull_attempt(node, self.nodes, tree.started_ns) if tree.failures else node
        try:
            sent = yield left
            late_ns = self._pacing_ns(sent, sender, node)
            if self.p.relays is not None:
                self._await_children(tree, sender, node, self.env.now + late_ns)
            kind = RESENT if tree.failures else SENT
            yield from self._cross(sent, (kind, sender, node), number, late_ns)
        except Lost:
            self._lose(tree, node)
            return
        if node in self.withholding and tree.children[node]:
            self.model.ledgers.note("withheld")
            self._lose_children(tree, node)
        else:
            self._send_to_children(tree, node)
        yield from self._verify_and_store(tree.batch, node)

    def _lose(self, tree: CopyTree, node: int) -> None:
        """Mark the copy for `node` as lost, and all copies that would have been relayed from it."""
        tree.batch.settle(node, NEVER)
        self._lose_children(tree, node)

    def _lose_children(self, tree: CopyTree, node: int) -> None:
        for child in tree.children[node]:
            self.model.ledgers.note("relay_lost")
            self._lose(tree, child)

    def _round_trip_ns(self, node: int, other: int) -> int:
        links = self.model.links
        here = links.region[node]
        there = links.region[other]
        return int(links.median[here][there] + links.median[there][here])

    def _uplink_ns(self, batch: TransactionBatch, sender: int) -> int:
        return -(-batch.size_bytes * 8 * 10**9 // self.uplink_bps[sender])

    def _send(
        self, batch: TransactionBatch, sender: int, rank: int, copies: int = 1
    ) -> simpy.Event:
        """Queue copies that leave an uplink together. Simultaneous calls go in `rank` order."""
        return self.model.stations.copy_uplink[sender].serve(
            QueuedJob(batch.uid, rank, self._uplink_ns(batch, sender), batch, copies=copies)
        )

    def _pacing_ns(self, sent: QueuedJob, sender: int, receiver: int) -> int:
        """Return how much longer the flow needs for a copy that has just left its uplink."""
        span = (self.env.now - sent.service_ns, self.env.now)
        return self.model.flows.late_ns(("copy", sender, receiver), sent.owner.size_bytes, span)

    def _cross(
        self, sent: QueuedJob, flow: tuple[int, int, int], number: int, late_ns: int
    ) -> Steps:
        """Carry a sent copy over the network and a downlink. Raises Lost.

        `flow` has the kind under which it is counted, its sender and its receiver. `number` is the
        key of its random draws, and `late_ns` is its `_pacing_ns`.
        """
        batch: TransactionBatch = sent.owner
        _, sender, receiver = flow

        def count(outcome: int, reason: int = 0) -> None:
            self.model.ledgers.count_copy(self.env.now, flow, batch.size_bytes, outcome, reason)

        down_ns = -(-batch.size_bytes * 8 * 10**9 // self.downlink_bps[receiver])
        count(OFFERED)
        try:
            crossing_ns = self.model.crossing_ns(sender, receiver, batch.uid, number, "copy")
            links = self.model.links
            crossing_ns += links.copy_waits_ns[links.region[sender]][links.region[receiver]]
            yield self.env.timeout(late_ns + crossing_ns)
            yield self.model.stations.copy_downlink[receiver].serve(
                QueuedJob(batch.uid, 0, down_ns, batch, lead_ns=sent.service_ns + late_ns)
            )
        except Lost as loss:
            self.model.ledgers.note("copy_lost")
            count(DROPPED, loss.reason)
            raise
        count(DELIVERED)

    def _verify(self, batch: TransactionBatch, node: int) -> simpy.Event:
        """Have a validator's workers verify a batch, sharing its signatures among them."""
        work_ns = -(-len(batch.members) // self.workers[node]) * self.p.verify_ns
        work_ns += -(-self.p.added_ns // self.workers[node])
        return self.model.stations.copy_cpu[node].serve(QueuedJob(batch.uid, 0, work_ns, batch))

    def _verify_and_store(self, batch: TransactionBatch, node: int) -> Steps:
        """Verify the signatures of a received batch, after which the validator holds it."""
        try:
            yield self._verify(batch, node)
        except Lost:
            batch.settle(node, NEVER)
        else:
            batch.settle(node, self.env.now)

    # -- relays that fail ---------------------------------------------------------------------

    def _await_children(self, tree: CopyTree, sender: int, relay: int, left_ns: int) -> None:
        """Make a relay answerable for its children. If the gateway sends, it begins to wait."""
        assert self.p.relays is not None
        batch = tree.batch
        links = self.model.links
        children = tree.children[relay]
        batch.relay_of |= dict.fromkeys(children, relay)
        if sender != batch.gateway:
            return
        due_ns = left_ns + self._round_trip_ns(sender, relay) + self.p.relays.timeout_ns
        due_ns += links.copy_waits_ns[links.region[sender]][links.region[relay]]
        due_ns += len(children) * self._uplink_ns(batch, relay)
        for child in children:
            child_due_ns = due_ns + links.extra_ns(sender, child)
            batch.awaited[child] = (child_due_ns, tree.failures.get(relay, 0))

    def replace_relays(self) -> None:
        """Resend batches to the validators that have not acknowledged them, at a step boundary."""
        for batch in sorted(filter(lambda b: b.awaited, self.batches), key=lambda b: b.uid):
            if failures := self._take_overdue(batch):
                self._avoid_failed_relays(batch, list(failures))
                self._resend_overdue(batch, failures)

    def _take_overdue(self, batch: TransactionBatch) -> dict[int, int]:
        """End the waits that are due; return the failures so far of those who need the batch."""
        overdue = {}
        for node, (due_ns, failures) in list(batch.awaited.items()):
            if batch.held_ns[node] > self.env.now:
                if due_ns >= self.env.now:
                    continue
                if self._is_backlogged(node):
                    self.model.ledgers.note("backlog_at_timeout")
                    continue
                if self._are_connected(node, batch.gateway):
                    overdue[node] = failures + 1
                else:
                    self.model.ledgers.note("unreachable_at_timeout")
                    batch.held_ns[node] = NEVER
            del batch.awaited[node]
        return overdue

    def _is_backlogged(self, node: int) -> bool:
        stations = self.model.stations
        jobs = (*stations.copy_downlink[node].serving, *stations.copy_cpu[node].serving)
        return any(self.env.now - job.arrived_ns >= GRID_NS for job in jobs)

    def _avoid_failed_relays(self, batch: TransactionBatch, overdue: list[int]) -> None:
        assert self.p.relays is not None
        missed = [batch.relay_of.pop(node) for node in overdue]
        served = [by for node, by in batch.relay_of.items() if batch.held_ns[node] <= self.env.now]
        for relay in missed:
            if missed.count(relay) > served.count(relay):
                self.avoid_ns[batch.gateway][relay] = self.env.now + self.p.relays.avoid_for_ns

    def _resend_overdue(self, batch: TransactionBatch, failures: dict[int, int]) -> None:
        """Send through a new relay in each region, or directly once all attempts have failed."""
        assert self.p.relays is not None
        avoid_ns = self.avoid_ns[batch.gateway]
        nodes = [node for node in self._order(batch) if node in failures]
        tree = CopyTree(batch, {node: [] for node in nodes}, failures, self.env.now)
        relays = dict[int, int]()
        for node in sorted(nodes, key=lambda node: avoid_ns.get(node, 0) > self.env.now):
            batch.held_ns[node] = UNDER_WAY
            relay = node
            if failures[node] < self.p.relays.attempts:
                self.model.ledgers.note("relay_replaced")
                relay = relays.setdefault(self.model.p.node_region[node], node)
            else:
                self.model.ledgers.note("relays_given_up")
            if relay == node:
                self.env.process(self._send_again(tree, node))
            else:
                tree.children[relay].append(node)

    def _send_again(self, tree: CopyTree, node: int) -> Steps:
        gateway = tree.batch.gateway
        yield self.env.timeout(1)
        left = self._send(tree.batch, gateway, pull_attempt(node, self.nodes, tree.started_ns))
        yield from self._deliver(tree, gateway, node, left)

    # -- pulls --------------------------------------------------------------------------------

    def pull(self, validator: int, refs: tuple[PayloadRef, ...], overdue: int) -> None:
        for batch in map(self._find_batch, refs):
            if batch.held_ns[validator] >= (UNDER_WAY if overdue else NEVER):
                self._queue_pull(Pull(batch, validator, from_anywhere=overdue > 1))

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        for ref, node, signer in zip(refs, validators.tolist(), signers.tolist(), strict=True):
            batch = self._find_batch(ref)
            if batch.held_ns[node] >= UNDER_WAY:
                self._queue_pull(Pull(batch, node, sender=signer))

    def resend(self, closed_by_ns: int) -> None:
        for batch in self.batches:
            if batch.committed_ns != NEVER or batch.closed_ns > closed_by_ns:
                continue
            for node, held_ns in enumerate(batch.held_ns):
                if held_ns == NEVER and self._are_connected(node, batch.gateway):
                    self._queue_pull(Pull(batch, node, sender=batch.gateway, kind=RESENT))

    def _queue_pull(self, pull: Pull) -> None:
        pull.batch.held_ns[pull.node] = UNDER_WAY
        self.wanted.append(pull)

    def _are_connected(self, node: int, other: int) -> bool:
        """Return whether two validators are up, and can reach each other in both directions."""
        links = self.model.links
        is_cut = links.blocked(node, other) or links.blocked(other, node)
        return not (is_cut or self.model.down[node] or self.model.down[other])

    def request_wanted(self) -> None:
        """Send the requests for all missing copies, at the boundary between two time steps."""
        wanted = self.wanted
        self.wanted = []
        for pull in wanted:
            if holders := self._holders(pull):
                self.env.process(self._pull_from_holder(pull, holders))
            else:
                pull.batch.settle(pull.node, NEVER)

    def _holders(self, pull: Pull) -> list[int]:
        """Return the validators that can serve a pull, and among which it draws one."""
        trips = {}
        for other, held_ns in enumerate(pull.batch.held_ns):
            refuses = other in self.withholding and other != pull.batch.gateway
            refuses |= other not in self.receivers
            if held_ns > self.env.now or refuses or pull.sender not in (None, other):
                continue
            if self._are_connected(pull.node, other):
                trips[other] = 0 if pull.from_anywhere else self._round_trip_ns(pull.node, other)
        return [other for other, trip_ns in trips.items() if trip_ns == min(trips.values())]

    def _pull_from_holder(self, pull: Pull, holders: list[int]) -> Steps:
        batch = pull.batch
        node = pull.node
        keys = self.model.keys
        number = pull_attempt(node, self.nodes, self.env.now)
        holder = holders[draws.scaled(mix(keys["pull_holder"], batch.uid, number), len(holders))]
        bits = mix(keys["pull_delay"], batch.uid, number)
        yield self.env.timeout(self.model.links.delay_ns(node, holder, bits))
        try:
            sent = yield self._send(batch, holder, number)
            late_ns = self._pacing_ns(sent, holder, node)
            yield from self._cross(sent, (pull.kind, holder, node), number, late_ns)
        except Lost:
            batch.settle(node, NEVER)
        else:
            self.model.ledgers.note("pulled" if pull.kind == PULLED else "resent")
            yield from self._verify_and_store(batch, node)

    # -- queries of validators ----------------------------------------------------------------

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        refs = []
        for batch in self.batches:
            if batch.handed[validator] or batch.committed_ns != NEVER:
                continue
            before = batch.before
            whole = before is None or before.handed[validator] or before.committed_ns != NEVER
            if whole and batch.held_ns[validator] <= now_ns:
                batch.handed[validator] = True
                refs.append(batch.ref)
        return tuple(refs)

    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> list[int]:
        batches = [self._find_batch(ref) for ref in refs]
        return [max((b.held_ns[v] for b in batches), default=0) for v in range(self.nodes)]

    def commit(self, ref: PayloadRef, now_ns: int) -> list[Message]:
        batch = self._find_batch(ref)
        if batch.committed_ns != NEVER:
            raise ValueError(f"{ref} was committed before, at {batch.committed_ns} ns")
        batch.committed_ns = now_ns
        return [m for m, _ in reversed(batch.members)]

    def _find_batch(self, ref: PayloadRef) -> TransactionBatch:
        batch = self.by_first.get((ref.gateway, ref.first))
        if batch is None or batch.ref != ref:
            raise ValueError(f"{ref} is no batch of this run")
        return batch
