"""Carry the batches of clients' transactions over the links between validators.

A copy is one batch on its way to one receiver. It passes the agents' lane of its sender's uplink,
the delay, packet loss, tunnel and link rules of `Transport`, and the same lane of its receiver's
downlink. A gateway retransmits to each peer until that peer holds the batch, and stored batches
outlast a crash. `sim/docs/model/clients.md` describes the model. In a graph of peers,
`flooding` decides who sends to whom.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from sim.attacks.message_kinds import ACKNOWLEDGEMENT, BATCH, PULL, PULLED_BATCH
from sim.engine.events.event_queue import QueuedEvent
from sim.engine.links.access import downlink_of
from sim.engine.links.downlinks import AFTER_ARRIVALS
from sim.engine.links.transfers import BURST_BYTES, Delivery, Transfer, is_long
from sim.engine.transport.node import Node
from sim.engine.transport.traffic import Flow
from sim.engine.transport.transport import Transport
from sim.protocol.types import PayloadRef
from sim.scenario.sections.protocols import Tcp
from sim.world.agents.kinds import NEVER
from sim.world.chance import begin, mix, proceed
from sim.world.network.links import LinkVerdict, added_ns
from sim.world.network.tcp import TIMEOUT_MARGIN_NS, Connection

_POLL_NS: Final = 10_000_000
"""The least time after which a validator looks again for a batch whose arrival is not known."""
_POLLS_PER_AGE: Final = 64
"""The pause between two polls for a queued copy is at least the batch's age divided by this, so a
long wait takes few events."""


class ClientBatch:
    """Consecutive transactions of one gateway, and which validators hold them."""

    def __init__(self, ref: PayloadRef, validators: int, now_ns: int) -> None:
        self.ref = ref
        self.gateway = ref.gateway
        self.transactions = ref.tx_count
        self.size_bytes = ref.size_bytes
        self.held_ns = [NEVER] * validators
        """The time from which each validator holds the batch, and has checked it."""
        self.held_ns[ref.gateway] = now_ns
        self.filled_ns = now_ns
        """The time by which later batches will have filled its last TCP segment."""
        self.due_ns: dict[int, int] = {}
        """When the copy or the pull of each validator takes its next step; NEVER if not known."""
        self.acks_ns: dict[int, int] | None = None
        """When each acknowledgement reaches the gateway; None unless the gateway awaits them."""
        self.key = 0
        """Seeds the random draws of its copies."""


def _oldest_first(queued: tuple[ClientBatch, Flow]) -> tuple[int, int]:
    batch = queued[0]
    return batch.held_ns[batch.gateway], batch.ref.first


class Route:
    """The directed connection between two validators, with the batches that wait for it."""

    def __init__(self, copies: BatchCopies, source: Node, target: Node) -> None:
        self.copies = copies
        self.source = source
        self.target = target
        self.downlink = downlink_of(target.links[1].agents)
        self.backlog: list[tuple[ClientBatch, Flow]] = []
        """The copies that wait until the route reconnects."""
        self.unacked: list[ClientBatch] = []
        """The batches from `target` that `source` has not been able to acknowledge yet."""
        self.connection: Connection | None = None
        self.is_broken = False
        """Whether a copy was lost, and no attempt to reach `target` has succeeded since."""
        self.arrives_ns = 0
        """When the last bit of its latest copy reaches the downlink."""


class BatchDeparture(Transfer):
    """The copies of a batch for some `targets`, until they have left the uplink of `source`."""

    __slots__ = ("batch", "copies", "copy", "flow", "queued_ns", "source", "targets")

    def __init__(
        self, copies: BatchCopies, source: Node, batch: ClientBatch, flow: Flow, targets: list[int]
    ) -> None:
        super().__init__(batch.size_bytes, targets)
        self.is_awaited = True
        self.copies = copies
        self.source = source
        self.batch = batch
        self.flow = flow
        self.targets = targets
        self.queued_ns = source.uplink.queue.now_ns
        self.copy: BatchCopy | None = None
        """For a long batch, its one copy, once the first bit has left."""

    def part(self, connections: list[int]) -> BatchDeparture:
        """Return a departure of the same batch for only these `connections`."""
        part = BatchDeparture(self.copies, self.source, self.batch, self.flow, connections)
        part.queued_ns = self.queued_ns
        return part

    def receivers(self) -> list[int]:
        return self.targets

    def leave_out(self, reasons: dict[int, str]) -> None:
        self.copies.requeue_closed(self, reasons)
        self.targets = self.connections = [to for to in self.targets if to not in reasons]

    def begin(self) -> None:
        self.copies.on_departure_start(self)

    def end(self) -> None:
        self.copies.launch(self)

    def abandon(self, reason: str) -> None:
        self.copies.requeue_after_crash(self)


class BatchCopy(QueuedEvent):
    """A batch on a route. It is scheduled for the arrival of its last bit at the downlink."""

    __slots__ = (
        "batch",
        "bits",
        "delivery",
        "flow",
        "is_intact",
        "left_ns",
        "lives",
        "pair",
        "route",
        "span_ns",
    )

    def __init__(self, route: Route, batch: ClientBatch, flow: Flow, bits: int) -> None:
        self.route = route
        self.batch = batch
        self.flow = flow
        self.bits = bits
        self.lives = route.source.life, route.target.life
        self.is_intact = True
        self.pair = 0
        self.left_ns = 0
        self.span_ns = 0
        """The time from its first bit to its last."""
        self.delivery: Delivery | None = None
        """Its part on the downlink, if it has been announced there."""

    def run(self) -> None:
        self.route.copies.cross_link(self)


class BatchCopies:
    """Disseminates batches. `check` verifies one at its receiver, and returns the finish time."""

    def __init__(
        self, transport: Transport, tcp: Tcp | None, key: int, check: Callable[[int, int, int], int]
    ) -> None:
        self._transport = transport
        self._tcp = tcp
        self._key = key
        self._check = check
        self._queue = transport.queue
        self._nodes = transport.nodes
        self._tables = transport.tables
        self._paths = transport.paths
        self._connections = transport.connections
        self._first, self._resent, self._pulled = map(
            transport.traffic.batch_flow, ("transaction_batch", "resent_batch", "pulled_batch")
        )
        self._routes = [[Route(self, one, to) for to in self._nodes] for one in self._nodes]
        self._crashes_ns: list[list[int]] = [[] for _ in self._nodes]

    def broadcast(self, batch: ClientBatch) -> None:
        """Send a new batch from its gateway to all other validators."""
        me = batch.gateway
        batch.key = begin(mix(self._key, me), batch.ref.first)
        self._send_or_queue(me, self._routes_from(me), batch)

    def _routes_from(self, me: int) -> list[Route]:
        """Return the routes to a validator's peers, in the order in which it serves them."""
        routes = self._routes[me]
        return routes[me + 1 :] + routes[:me]

    def _send_or_queue(self, me: int, routes: list[Route], batch: ClientBatch) -> None:
        """Send a batch on one validator's `routes`, or queue it on those that are broken."""
        source = self._nodes[me]
        targets: list[int] = []
        for route in routes:
            if route.is_broken or not source.up:
                route.backlog.append((batch, self._first))
                self._mark_broken(route)
            else:
                targets.append(route.target.id)
        self._send(source, targets, batch, self._first)

    def _send(self, source: Node, targets: list[int], batch: ClientBatch, flow: Flow) -> None:
        """Queue copies on the sender's uplink, limiting large ones to the receiver's rate."""
        lane = source.links[0].agents
        routes = self._routes[source.id]
        if closed := self._connections.refusals(source.id, targets):
            targets = [to for to in targets if to not in closed]
            for to in closed:
                self._requeue(routes[to], batch, flow)
        for to in targets:
            self._set_due(batch, to, NEVER)
        size = batch.size_bytes
        may_be_long = size > BURST_BYTES
        if may_be_long and any(is_long(size, lane, routes[to].downlink, to) for to in targets):
            departures: list[Transfer] = []
            for to in targets:
                departures.append(BatchDeparture(self, source, batch, flow, [to]))
                departures[-1].far_lane = routes[to].downlink
            lane.submit_all(departures, 0)
        elif targets:
            lane.submit(BatchDeparture(self, source, batch, flow, targets), 0)

    def on_departure_start(self, departure: BatchDeparture) -> None:
        """Cancel a queued copy that is no longer needed, or send the first bit of a large one."""
        if len(departure.targets) != 1:
            return
        to = departure.targets[0]
        has_waited = departure.started_ns > departure.queued_ns
        if has_waited and departure.batch.held_ns[to] < NEVER:
            departure.size_bytes = 0
            departure.targets = []
            departure.batch.due_ns.pop(to, None)
        elif departure.far_lane is not None:
            departure.copy = copy = self._make_copy(departure, to)
            self._send_first_bit(copy, departure)

    def _make_copy(self, departure: BatchDeparture, to: int) -> BatchCopy:
        """Return the batch's copy for validator `to`, with its random bits for delay and loss."""
        batch = departure.batch
        source = departure.source
        is_first = departure.flow is self._first and source.id == batch.gateway
        bits = proceed(batch.key, to) if is_first else mix(batch.key, to, departure.queued_ns)
        return BatchCopy(self._routes[source.id][to], batch, departure.flow, bits)

    def _send_first_bit(self, copy: BatchCopy, departure: BatchDeparture) -> None:
        """Start a copy on its way: apply the link rules, and schedule its first bit's arrival."""
        route = copy.route
        me = route.source.id
        now = self._queue.now_ns
        verdict = self._verdict(copy, now)
        copy.delivery = delivery = Delivery(copy.batch.size_bytes, me, self._store, copy)
        if verdict is not None and verdict.dropped:
            delivery.abandon("link_rule")
            return
        due_ns = max(now + self._delay_ns(route, copy.bits), route.arrives_ns) + added_ns(verdict)
        delivery.follow(departure, route.source.links[0].agents)
        delivery.delay_ns = due_ns - now
        self._transport.under_way.add(delivery, me, route.target.id, route.downlink)
        self._queue.at(due_ns, self._announce_to_downlink, copy, AFTER_ARRIVALS)

    def _verdict(self, copy: BatchCopy, sent_ns: int) -> LinkVerdict | None:
        """Return what link rules and the rules of attackers do to a copy."""
        kind = PULLED_BATCH if copy.flow is self._pulled else BATCH
        route = copy.route
        return self._paths.verdict(kind, route.source.id, route.target.id, sent_ns, copy.bits)

    def _announce_to_downlink(self, copy: BatchCopy) -> None:
        """Announce the copy to its receiver's downlink, or abandon it after a crash there."""
        route = copy.route
        if copy.delivery is None:
            return
        if route.target.up and copy.lives[1] == route.target.life:
            route.downlink.announce(copy.delivery)
        else:
            copy.delivery.abandon("receiver_down")

    def launch(self, departure: BatchDeparture) -> None:
        """Put a departure's copies on the wire, as their last bit leaves the uplink."""
        for to in departure.targets:
            self._launch(departure.copy or self._make_copy(departure, to), departure)

    def _launch(self, copy: BatchCopy, departure: BatchDeparture) -> None:
        """Schedule the arrival of a copy. It does not overtake an earlier one of its route."""
        route = copy.route
        batch = copy.batch
        transport = self._transport
        size = batch.size_bytes
        here = route.source.region
        there = route.target.region
        copy.pair = here * transport.traffic.regions + there
        copy.flow.offer(copy.pair, size)
        left_ns = self._queue.now_ns
        if self._tcp is not None or self._connections.windows is not None:
            left_ns = max(left_ns, self._pass_window(route, batch, departure.started_ns))
        copy.left_ns = left_ns
        copy.span_ns = left_ns - departure.started_ns
        delay_ns = self._delay_ns(route, copy.bits)
        link = route.source.id, route.target.id
        delay_ns = self._paths.wire_ns(link, (here, there), size, delay_ns, copy.bits, left_ns)
        if left_ns + delay_ns > route.arrives_ns:
            route.arrives_ns = left_ns + delay_ns
        if copy.delivery is not None:
            copy.delivery.delay_ns = max(copy.delivery.delay_ns, route.arrives_ns - left_ns)
        self._set_due(batch, route.target.id, route.arrives_ns)
        self._queue.schedule(route.arrives_ns, copy)

    def _pass_window(self, route: Route, batch: ClientBatch, started_ns: int) -> int:
        """Return when the window of a route lets out a batch that has just passed the uplink."""
        now = self._queue.now_ns
        to = route.target.id
        settings = self._connections.settings
        most_bytes: int | None = None
        if (windows := self._connections.windows) is None:
            trip_ns = self._paths.round_trip_ns(route.source.id, to, now)
        else:
            sender = windows.of_sender(route.source.id)
            trip_ns = sender.trips_ns[to]
            most_bytes = sender.most_bytes[to]
        if route.connection is None:
            route.connection = settings.new_connection(most_bytes, self._tcp)
        route.connection.limit(settings.own_window_bytes(most_bytes, self._tcp))
        size = batch.size_bytes
        return route.connection.send(started_ns, size, trip_ns, batch.filled_ns, now - started_ns)

    def requeue_closed(self, departure: BatchDeparture, reasons: dict[int, str]) -> None:
        """Requeue the copies whose connections closed while they were on the uplink."""
        for to, reason in reasons.items():
            route = self._routes[departure.source.id][to]
            flow = departure.flow
            if departure.copy is not None and departure.copy.delivery is not None:
                # A part of it has left, so it will be sent a second time.
                self._transport.under_way.cut(departure.copy.delivery, route.downlink, reason)
                flow = flow if flow is self._pulled else self._resent
            self._requeue(route, departure.batch, flow)

    def requeue_after_crash(self, departure: BatchDeparture) -> None:
        """Requeue the copies that were on a validator's uplink when it crashed."""
        for to in departure.targets:
            route = self._routes[departure.source.id][to]
            self._requeue(route, departure.batch, departure.flow)

    def _delay_ns(self, route: Route, bits: int) -> int:
        """Return a route's propagation delay, sampled with the random `bits`."""
        return self._tables.delay_ns(route.source.region, route.target.region, bits)

    def _usual_ns(self, route: Route) -> int:
        """Return a route's base one-way delay: its edge's latency, or its regions' median."""
        return self._paths.base_delay_ns(route.source.id, route.target.id)

    def _set_due(self, batch: ClientBatch, to: int, due_ns: int) -> None:
        """Record the time of the next event of a batch's copy on its way to validator `to`."""
        batch.due_ns[to] = due_ns

    def cross_link(self, copy: BatchCopy) -> None:
        """Drop, delay or deliver a copy, by the state of its sender and link when it left."""
        source = copy.route.source
        to = copy.route.target.id
        life = copy.lives[0]
        if life != source.life and self._crashes_ns[source.id][life] < copy.left_ns:
            self._lose(copy, "sender_down")
            return
        verdict = self._verdict(copy, copy.left_ns)
        if verdict is None:
            self._on_arrival(copy)
        elif verdict.dropped:
            self._lose(copy, "link_rule")
        else:
            copy.is_intact = not verdict.corrupted
            due_ns = self._queue.now_ns + verdict.extra_ns
            self._set_due(copy.batch, to, due_ns)
            self._queue.at(due_ns, self._on_arrival, copy)

    def _on_arrival(self, copy: BatchCopy) -> None:
        """Pass an arriving copy through its receiver's downlink, and then store it."""
        route = copy.route
        size = copy.batch.size_bytes
        first_bit_ns = self._queue.now_ns - copy.span_ns
        if copy.lives[1] != route.target.life or not route.target.up:
            self._store(copy, False)
        elif copy.delivery is None and route.downlink.passes(size, first_bit_ns):
            self._store(copy, True)
        else:
            self._set_due(copy.batch, route.target.id, NEVER)
            delivery = copy.delivery or Delivery(size, route.source.id, self._store, copy)
            route.downlink.complete(delivery, first_bit_ns)

    def _store(self, copy: BatchCopy, has_passed: bool) -> None:
        """Have the receiver of a copy check the batch and acknowledge it."""
        if has_passed and copy.route.target.is_frozen:
            copy.route.target.postpone(self._store_after_freeze, copy)
            return
        batch = copy.batch
        to = copy.route.target.id
        loss = None if copy.delivery is None else copy.delivery.loss
        copy.delivery = None
        if not (has_passed and copy.is_intact):
            self._lose(copy, loss or ("receiver_down" if copy.is_intact else "link_rule"))
            return
        copy.flow.deliver(copy.pair, batch.size_bytes)
        batch.due_ns.pop(to, None)
        if batch.held_ns[to] == NEVER:
            self._accept(batch, to)

    def _store_after_freeze(self, copy: BatchCopy) -> None:
        self._store(copy, copy.lives[1] == copy.route.target.life)

    def _accept(self, batch: ClientBatch, to: int) -> None:
        """Have a validator check and acknowledge a batch that is new to it."""
        batch.held_ns[to] = self._check(to, batch.transactions, self._queue.now_ns)
        if batch.acks_ns is not None:
            back = self._routes[to][batch.gateway]
            back.unacked.append(batch)
            if len(back.unacked) == 1:
                self._send_acks(back)

    def _send_acks(self, route: Route) -> None:
        """Acknowledge the batches that have arrived over a route, or retry if it is blocked."""
        arrives_ns = self._ack_arrival_ns(route)
        if arrives_ns == NEVER:
            self._schedule_retry(route, self._send_acks)
            return
        for batch in route.unacked:
            if batch.acks_ns is not None:
                batch.acks_ns[route.source.id] = arrives_ns
        route.unacked.clear()

    def _ack_arrival_ns(self, route: Route) -> int:
        """Return when an acknowledgement that is sent now reaches a gateway, or else NEVER."""
        return self._control_arrival_ns(route, ACKNOWLEDGEMENT)

    def expected_acks_ns(self, batch: ClientBatch) -> dict[int, int]:
        """Return the earliest times of the acknowledgements of copies that are under way."""
        now = self._queue.now_ns
        acks_ns: dict[int, int] = {}
        for by, due_ns in batch.due_ns.items():
            held_ns = due_ns if due_ns < NEVER else self._next_poll_ns(batch, by)
            if now <= held_ns < NEVER:
                acks_ns[by] = held_ns + max(1, self._usual_ns(self._routes[by][batch.gateway]))
        return acks_ns

    def _next_poll_ns(self, batch: ClientBatch, validator: int) -> int:
        """Return when a copy that waits in a lane may next have passed it, or else NEVER."""
        now = self._queue.now_ns
        route = self._routes[batch.gateway][validator]
        end_ns = min(route.source.links[0].agents.next_end_ns(), route.downlink.next_end_ns())
        pause_ns = (now - batch.held_ns[batch.gateway]) // _POLLS_PER_AGE
        return min(NEVER, max(end_ns, now + 1 + pause_ns))

    def _control_arrival_ns(self, route: Route, kind: str) -> int:
        """Return when a zero-size control message sent now arrives, or NEVER if it is lost."""
        now = self._queue.now_ns
        taken_ns = self._paths.hop_ns(kind, route.source.id, route.target.id, self._key, now)
        return min(NEVER, now + taken_ns)

    def _schedule_retry(self, route: Route, act: Callable[[Route], None]) -> None:
        self._connections.retry(route.source.id, route.target.id, act, route)

    def _lose(self, copy: BatchCopy, reason: str) -> None:
        """Count a lost copy, and queue it for retransmission unless it was pulled."""
        self._transport.traffic.count_batch_loss(
            reason, copy.flow, copy.pair, copy.batch.size_bytes
        )
        flow = copy.flow if copy.flow is self._pulled else self._resent
        self._requeue(copy.route, copy.batch, flow)

    def _requeue(self, route: Route, batch: ClientBatch, flow: Flow) -> None:
        """Queue an undelivered copy until its route reconnects, unless it was pulled."""
        batch.due_ns.pop(route.target.id, None)
        if flow is not self._pulled:
            route.backlog.append((batch, flow))
            self._mark_broken(route)

    def _mark_broken(self, route: Route) -> None:
        """Mark a route as broken and schedule its reconnection, unless it is already broken."""
        if not route.is_broken:
            route.is_broken = True
            self._schedule_retry(route, self._reconnect)

    def _reconnect(self, route: Route) -> None:
        """Resume sending on a broken route if its receiver can be reached, or try again later."""
        is_closed = self._connections.refusal(route.source.id, route.target.id) is not None
        if is_closed or self._control_arrival_ns(route, BATCH) == NEVER:
            self._schedule_retry(route, self._reconnect)
            return
        route.is_broken = False
        queued = sorted(route.backlog, key=_oldest_first)
        route.backlog = []
        for batch, flow in queued:
            if batch.held_ns[route.target.id] == NEVER:
                self._send(route.source, [route.target.id], batch, flow)

    def await_batch(self, batch: ClientBatch, validator: int) -> int:
        """Return when a validator should look again for a batch that it needs and lacks.

        It pulls the batch from another holder if its gateway cannot deliver it.
        """
        now = self._queue.now_ns
        route = self._routes[batch.gateway][validator]
        if batch.due_ns.get(validator, -1) < now and (route.is_broken or not route.source.up):
            self._pull(batch, route.target)
        due_ns = batch.due_ns.get(validator, NEVER)
        if now <= due_ns < NEVER:
            return max(due_ns, now + 1)
        poll_ns = now + max(_POLL_NS, self._usual_ns(route))
        if validator in batch.due_ns:
            return min(poll_ns, self._next_poll_ns(batch, validator))
        return poll_ns

    def _pull(self, batch: ClientBatch, asker: Node) -> None:
        """Request a batch from the nearest holder that can be reached in both directions."""
        now = self._queue.now_ns
        usual_ns = self._paths.base_delay_ns
        holders = [node for node in self._nodes if batch.held_ns[node.id] <= now]
        holders.sort(key=lambda node: (usual_ns(asker.id, node.id), proceed(batch.key, node.id)))
        for holder in holders:
            back = self._routes[holder.id][asker.id]
            asked_ns = self._control_arrival_ns(self._routes[asker.id][holder.id], PULL)
            if asked_ns < NEVER and self._control_arrival_ns(back, PULLED_BATCH) < NEVER:
                batch.due_ns[asker.id] = asked_ns
                self._queue.at(asked_ns, self._answer_pull, (back, batch))
                return
        batch.due_ns[asker.id] = now + TIMEOUT_MARGIN_NS

    def request_batch(self, batch: ClientBatch, asker: int, holder: int) -> None:
        """Request a batch from one holder, whether or not that one can be reached."""
        asked_ns = self._control_arrival_ns(self._routes[asker][holder], PULL)
        if asked_ns < NEVER:
            self._queue.at(asked_ns, self._answer_pull, (self._routes[holder][asker], batch))

    def _answer_pull(self, request: tuple[Route, ClientBatch]) -> None:
        """Send the requested batch, or cancel the pull if either end is down."""
        route, batch = request
        if route.source.is_running and route.target.up:
            self._send(route.source, [route.target.id], batch, self._pulled)
        else:
            batch.due_ns.pop(route.target.id, None)

    def on_crash(self, node: Node) -> None:
        """Empty the lanes of a validator that crashes now, and close its connections."""
        now = self._queue.now_ns
        me = node.id
        self._crashes_ns[me].append(now)
        node.links[0].agents.clear("sender_down")
        node.links[1].agents.clear("receiver_down")
        for route in (*self._routes[me], *(routes[me] for routes in self._routes)):
            route.connection = None
            route.arrives_ns = 0
