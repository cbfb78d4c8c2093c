"""Carry messages between validators: uplink, network, downlink and signature verification.

This module models all the time between an effect and the event that it causes at a peer. It looks
only at a message's size and signatures. A message waits on its uplink as a `Departure`. When its
last bit has left, each copy becomes one object that is scheduled for the arrival of that bit, and
again for the end of its verification. `sim.engine.links` says how messages share a link. Those
from one validator to another keep their order, unless a link rule delays one of them.

Among more than `FEW` validators, the copies of a broadcast travel as one `Volley`, and a ballot
that changes nothing but a count waits in a pile (see `ballots`) instead of the event queue. Both
keep each copy's time and turn, so the order of all events is the same as without them. Copies that
reach one receiver in the same nanosecond exchange their turns at random (see `ties`).

A receiver first applies the limits of `sim.protocol.limits`. It reads no further than the length of
a message that is too large, so only that much is transmitted. Relays of a tree or of gossip then
forward a message before they verify it. `coding` decides what happens to the chunks of a block, and
`overlay` which way a message takes through a graph of peers.

A core is a validator's protocol state machine. A copy is one message on its way to one receiver.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import numpy as np

from sim.compiled.arrays import IS_PACKED
from sim.engine.events.event_queue import QueuedEvent
from sim.engine.events.loop import Loop
from sim.engine.links.downlinks import AFTER_ARRIVALS
from sim.engine.links.transfers import BURST_BYTES, Errand, is_long
from sim.engine.links.under_way import UnderWay
from sim.engine.transport.ballots import Pile, Subjects, pile_for
from sim.engine.transport.coding import Coding
from sim.engine.transport.connections import Connections
from sim.engine.transport.draws import FEW, LOSS_BITS, LOSS_MASK, SenderDraws
from sim.engine.transport.fair_queues import FairQueues
from sim.engine.transport.message_trace import MessageTrace
from sim.engine.transport.node import Node
from sim.engine.transport.overlay import NO_ROUTE, Flooding, Overlay, is_under_way
from sim.engine.transport.pacing import Pacing
from sim.engine.transport.passages import Departure, Reception
from sim.engine.transport.tampering import Tampering
from sim.engine.transport.ties import drawn_order
from sim.engine.transport.traffic import ConsensusTraffic, Flow
from sim.engine.transport.transmission import BAD_CODING, BroadcastRelay, Transmission
from sim.engine.transport.verification_cost import NO_LOAD, Load, load_of
from sim.engine.transport.volleys import Volley, Whereabouts
from sim.monitor.peers import PeerBounds
from sim.protocol.limits import OVER_SHARE, TOO_LARGE, Limits
from sim.protocol.messages import (
    FRAME_BYTES,
    Message,
    Proposal,
    TimeoutCertificateMessage,
    is_statement,
    wire_size_bytes,
)
from sim.protocol.packets import Packet
from sim.protocol.peer_defences import SHUT_OUT, ShutOuts
from sim.protocol.units import PPM
from sim.protocol.words import Again, BlockWord
from sim.scenario.sections.dissemination import Coded, Dissemination, Mesh, Star, Tree
from sim.world.chance import Chance
from sim.world.crypto.costs import CostModel
from sim.world.network.dissemination import gossip_peers, star_order, tree
from sim.world.network.links import LinkRules, added_ns
from sim.world.network.mesh import UNREACHED, PeerGraph
from sim.world.network.stations import serialisation_ns
from sim.world.network.tables import NetworkTables
from sim.world.recent import RecentOfEach

_PACKET_BYTES: Final = 1460
_NO_HOP: Final = -1
_SEQUENCE_MASK: Final = (1 << 32) - 1
"""The bits of a broadcast's number that hold its sender's sequence number."""
_VERIFIED_KEPT: Final = 256
"""Certificates that a node remembers as verified; an older one is verified again."""


_MESH: Final = -3
"""The connection on which a broadcast waits until it enters a mesh of peers."""

ARRIVING: Final = 0
VERIFIED: Final = 1


class QueuedCopy(QueuedEvent):
    """One copy of a message on its way to one receiver, between the regions of `pair`.

    It is scheduled once per stage: `ARRIVING` when its last bit reaches the downlink, and
    `VERIFIED` when the receiver's CPU is done.
    """

    __slots__ = (
        "hop",
        "life",
        "pair",
        "receiver",
        "reception",
        "span_ns",
        "stage",
        "transmission",
        "transport",
    )

    def __init__(
        self, transport: Transport, receiver: Node, pair: int, sent: Transmission, stage: int
    ) -> None:
        self.transport = transport
        self.receiver = receiver
        self.life = receiver.life
        self.pair = pair
        self.transmission = sent
        self.stage = stage
        self.hop = sent.sender
        """The validator from which it comes, which may be a relay."""
        self.span_ns = 0
        """The time from its first bit to its last."""
        self.reception: Reception | None = None
        """Its part on the downlink, if it has been announced there."""

    def run(self) -> None:
        if self.stage == VERIFIED:
            self.transport.hand_over(self)
        else:
            self.transport.arrive(self.transport.first_of_ties(self))


def _turn_of(event: QueuedEvent) -> int:
    return event.turn


def repair_ns(loss_ppb: int, size_bytes: int, delay_ns: int, bits: int) -> int:
    """Return the delay of retransmitting lost packets, since the transport is reliable.

    With probability min(1, packets x loss), a message takes one more round trip, as with fast
    retransmission in TCP and QUIC.
    """
    loss = loss_ppb * -(-size_bytes // _PACKET_BYTES)
    return 2 * delay_ns if (bits & LOSS_MASK) * 1_000_000_000 < loss << LOSS_BITS else 0


def _random_mesh(how: Dissemination, count: int, chance: Chance) -> PeerGraph | None:
    if not isinstance(how, Mesh) or how.fanout is None:
        return None
    return PeerGraph(count, how.fanout, (how.poll_ns, how.flush_ns), chance.key("validators/mesh"))


class MessageReceiver:
    """Takes the messages that have arrived at a validator and been verified."""

    def deliver(self, node: Node, sent: Transmission) -> None:
        """Hand the message `sent` to the state machine of validator `node`."""
        raise NotImplementedError

    def count(self, node: Node, ballots: list[Any]) -> None:
        """Hand validator `node` ballots that stay below its next threshold."""
        raise NotImplementedError

    def miscoded(self, node: Node, sent: Transmission, known_ns: int) -> None:
        """Tell validator `node` at `known_ns` that the chunks of `sent` are inconsistent."""
        raise NotImplementedError

    def is_trusted(self, sender: int, message: Message) -> bool:
        """Return whether the signatures of a message count as valid without a check."""
        raise NotImplementedError

    def suspect(self, node: Node, peer: int, reason: str) -> None:
        """Record that a defence of validator `node` has acted against a peer."""
        raise NotImplementedError


class Transport:
    """The links and CPUs of all validators. Messages that arrive are passed to `receiver`.

    `aggregate_ns` is the cost per signer of verifying a certificate that is one aggregate
    signature. `bounds` is the monitor that checks the effect of `limits`.
    The builder sets `coding` if the scenario has coded blocks, and `overlay` for a graph of peers.
    """

    priorities: list[int] | None = None
    """If it is set, a broadcast goes first to the validators with the highest of these numbers."""
    tie_key: int | None = None
    """Seeds the order of simultaneous arrivals. With None, they keep the order of sending."""
    tampering: Tampering | None = None
    """What the rules of attackers do to batches and relayed messages; None if there are none."""
    _ties_drawn_ns: int = -1

    def __init__(
        self,
        *,
        env: Loop,
        nodes: list[Node],
        tables: NetworkTables,
        costs: CostModel,
        links: LinkRules,
        dissemination: Dissemination,
        chance: Chance,
        traffic: ConsensusTraffic,
        receiver: MessageReceiver,
        limits: Limits,
        bounds: PeerBounds,
        aggregate_ns: int | None = None,
    ) -> None:
        self.queue = env.queue
        self.nodes = nodes
        self.tables = tables
        self.costs = costs
        self._verify_ns: int = costs.verify_ns
        self._aggregate_ns = aggregate_ns
        self.links = links
        self._dissemination = dissemination
        self.overlay: Overlay | None = None
        self._mesh = _random_mesh(dissemination, len(nodes), chance)
        self._members = list(range(len(nodes)))
        self.traffic = traffic
        self.multiplied_bytes = 0
        """Bytes of copies that pass no uplink: duplicates, and those that a mesh of peers makes."""
        self.sliced_bytes = 0
        """Bytes that uplinks have sent of copies whose last slice has not left."""
        self._own = Flow("own", 1)
        """Counts a node's messages to itself. These counts are never recorded."""
        self._statements: dict[type, tuple[int, Flow, int]] = {}
        """The cost, flow and loss threshold of each kind of message with one signature."""
        self._latest: list[Transmission | None] = [None] * len(nodes)
        self._receiver = receiver
        self._order_key = chance.key("validators/broadcast-order")
        self._regions = np.array([node.region for node in nodes], dtype=np.int64)
        self._draws = [SenderDraws(i, self._regions, tables, costs, chance) for i in self._members]
        self._loss = tables.loss_ppb.tolist()
        self._worst_loss = int(tables.loss_ppb.max())
        self._ruled = not links.idle
        self._by_chance = self._ruled or self._worst_loss > 0 or bool(tables.spread_ns.any())
        """Whether the fate of a copy depends on any random draw."""
        self.connections = Connections(len(nodes))
        self.under_way = UnderWay(self.queue, links)
        self.whereabouts = Whereabouts(nodes)
        self._volley: Volley | None = None
        """The volley that takes the copies that are leaving now."""
        self._subjects = Subjects(len(nodes))
        self._spare: QueuedCopy | None = None
        """A copy that has gone into a pile, and whose object can serve the next one."""
        self._verified = RecentOfEach(len(nodes), _VERIFIED_KEPT)
        """Certificates that each node has verified."""
        self.trace: MessageTrace | None = None
        """Records single messages; None if nothing does."""
        self.cross_tunnel: Callable[[int, int, int, int], int] | None = None
        """`TunnelTraffic.cross`, or None if the scenario has no tunnels."""
        self._limits = limits
        self._bounds = bounds
        bounds.watch(limits, [node.validator for node in nodes])
        cpus = [node.cpu.workers for node in nodes]
        self._received = Pacing(self.queue, limits, cpus, self._resume_received)
        self._replies = Pacing(self.queue, limits, [1] * len(nodes), self._resume_reply)
        self._fair = [FairQueues(self, node, limits) for node in nodes if limits.stakeless_ppm]
        self._members_first = limits.members_first
        self._shut_outs = [ShutOuts(limits.shut_out_ns) for _ in nodes if limits.shut_out_ns]
        self.coding: Coding | None = None

    # -- leaving ------------------------------------------------------------------------------

    def _pair(self, source: Node, target: Node) -> int:
        """Return the index under which `traffic` counts the two validators' regions."""
        return source.region * self.traffic.regions + target.region

    def sign(self, node: Node) -> int:
        """Return when a signature that `node` starts now is done; at once with a key service."""
        node.sequence = number = node.sequence + 1
        if node.keys_elsewhere:
            return self.queue.now_ns
        return node.cpu.serve(self.queue.now_ns, self._draws[node.id].signing_ns(number))

    def _transmission(self, sender: int, message: Message, size_bytes: int) -> Transmission:
        fixed = self._statements.get(type(message))
        if fixed is not None and is_statement(message):
            return Transmission(sender, message, size_bytes, _ONE, fixed[0], fixed[1], fixed[2])
        refusal = self._limits.refusal(message, size_bytes)
        if not is_statement(message):
            self._bounds.handles(sender, self.queue.now_ns, "sends", message, size_bytes)
        if refusal == TOO_LARGE:
            size_bytes = FRAME_BYTES
        load = load_of(message, self._aggregate_ns is not None) if refusal is None else NO_LOAD
        costs = self.costs
        work = load.loose * costs.verify_ns + costs.decode_ns(size_bytes)
        flow = self.traffic.flow(message)
        risk = self.risk(size_bytes)
        if refusal is None and is_statement(message):
            self._statements[type(message)] = (work, flow, risk)
        sent = Transmission(sender, message, size_bytes, load, work, flow, risk)
        sent.refusal = refusal
        if isinstance(message, Packet):
            sent.connection = message.value.connection * len(self.nodes)
        return sent

    def risk(self, size_bytes: int) -> int:
        """Return the `Transmission.risk` of a message of this size."""
        risk_ppb = self._worst_loss * -(-size_bytes // _PACKET_BYTES)
        return -(-(risk_ppb << LOSS_BITS) // 1_000_000_000)

    def loop_back(self, node: Node, message: Message, ready_ns: int) -> None:
        """Hand `node` its own message once it is signed: nothing is sent, nothing verified."""
        sent = Transmission(node.id, message, 0, NO_LOAD, 0, self._own)
        self.queue.schedule(ready_ns, QueuedCopy(self, node, 0, sent, VERIFIED))

    def send(self, source: Node, to: int, message: Message, size_bytes: int, ready_ns: int) -> None:
        """Send one copy to one node, leaving no earlier than `ready_ns`.

        Peers can ask for anything larger than a vote, so that counts towards their share of the
        uplink. An attacker does not limit itself while it attacks.
        """
        if is_statement(message):
            self._send_copy(
                source, to, self._transmission(source.id, message, size_bytes), ready_ns
            )
            return
        may_shorten = not self._attacks(source)
        if may_shorten and isinstance(message, Again) and size_bytes > self._limits.of(Again):
            message = self._limits.shortened(message)
            size_bytes = wire_size_bytes(message, self._limits.sizes)
        sent = self._latest[source.id] = self._transmission(source.id, message, size_bytes)
        self.reply(source, to, sent, ready_ns)

    def repeat(self, source: Node, to: int, message: Message) -> bool:
        """Send a message like `send` if it repeats the sender's last one, or else return False.

        A flood and the replies to it repeat themselves, and so are measured and verified once.
        """
        sent = self._latest[source.id]
        if sent is None or not sent.carries(message):
            return False
        self.reply(source, to, sent, self.queue.now_ns)
        return True

    def _attacks(self, node: Node) -> bool:
        return node.attacked is not None and node.attacked.is_attacking(self.queue.now_ns)

    def reply(self, source: Node, to: int, sent: Transmission, ready_ns: int) -> None:
        """Send one copy within the share of the uplink that its receiver may use."""
        reply = (source, source.life, to, sent, ready_ns)
        if self._attacks(source):
            self._send_copy(source, to, sent, ready_ns)
        elif self._replies.ready_ns(source.id, to) <= self.queue.now_ns:
            self._resume_reply(reply)
        elif not self._replies.hold(source.id, to, sent.size_bytes, reply):
            self.withhold(source, to, sent, OVER_SHARE)

    def withhold(self, source: Node, to: int, sent: Transmission, reason: str) -> None:
        """Count a reply or a forwarded copy that is never sent."""
        pair = self._pair(source, self.nodes[to])
        sent.flow.offer(pair, 0)
        self.traffic.lost(reason, sent.flow, pair, 0)
        if reason == OVER_SHARE and self._fair:
            self._receiver.suspect(source, to if sent.relay is None else sent.sender, reason)

    def _resume_reply(self, reply: tuple[Node, int, int, Transmission, int]) -> None:
        source, life, to, sent, ready_ns = reply
        if life == source.life and source.up:
            self._charge_uplink(source, to, sent.size_bytes)
            if self._fair:
                self._fair[source.id].uplink.take(to, sent, to, ready_ns)
            else:
                self._send_copy(source, to, sent, max(ready_ns, self.queue.now_ns))

    def _charge_uplink(self, node: Node, peer: int, size_bytes: int) -> None:
        now = self.queue.now_ns
        work = serialisation_ns(size_bytes, node.uplink.bits_per_s)
        self._replies.charge(node.id, peer, now, work)
        if self.nodes[peer].attacked is not None:
            self._bounds.works(node.id, peer, now, "uplink", 1, work)

    def _send_copy(self, source: Node, to: int, sent: Transmission, ready_ns: int) -> None:
        if self.overlay is not None:
            hop = self._next_hop(self.overlay, source, sent, to)
            sent = sent.copy()  # Copies for other receivers take other ways.
            sent.way = to
            to = hop
        if to != _NO_HOP:
            source.sequence += 1
            source.uplink.submit(self.departure(source, sent, to), ready_ns)

    def _next_hop(self, overlay: Overlay, node: Node, sent: Transmission, to: int) -> int:
        """Return the next validator on the way to `to`. If it is _NO_HOP, the message is lost."""
        hop = overlay.next_hop(node, to)
        if hop is None:
            self.withhold(node, to, sent, NO_ROUTE)
        return _NO_HOP if hop is None else hop

    def departure(self, source: Node, sent: Transmission, to: int) -> Departure:
        """Return one copy for the uplink. A long one is no faster than its receiver's downlink."""
        departure = Departure(self, source, sent, [to])
        if is_long(sent.size_bytes, source.uplink, self.nodes[to].downlink):
            departure.far_lane = self.nodes[to].downlink
        return departure

    def _drawn(self, departure: Departure, place: int) -> tuple[int, int]:
        """Return the random bits and the delay of one of the copies of a departure."""
        if departure.bits is not None and departure.delays_ns is not None:
            return departure.bits[place], departure.delays_ns[place]
        source = departure.source
        to = departure.targets[place]
        here = source.region
        there = self.nodes[to].region
        number = departure.sequence
        if self._by_chance:
            bits, delay = self._draws[source.id].copy(to, here, there, number, self._ruled)
        else:
            bits = 0
            delay = self.tables.delay_at_ns(here, there, 0)
        if self.overlay is not None:
            delay = self.overlay.delay_ns(source.id, to, delay, number)
        return bits, delay

    def broadcast(self, source: Node, message: Message, size_bytes: int, ready_ns: int) -> None:
        """Send to every other node, as the scenario's dissemination says."""
        source.sequence += 1
        number = source.id << 32 | source.sequence
        how = self._dissemination
        sent = self._transmission(source.id, message, size_bytes)
        if self.coding is not None and isinstance(message, _SPREAD) and sent.refusal is None:
            self.coding.spread(source, sent, number, ready_ns)
            return
        if self.overlay is not None:
            self.overlay.flood(source, sent, ready_ns)
            return
        if isinstance(how, (Star, Mesh, Coded)) or not isinstance(message, _SPREAD):
            self._send_to_all(source, sent, number, ready_ns)
            return
        if isinstance(how, Tree):
            children = tree(self._members, source.id, how.fanout, self._order_key, number)
            sent.relay = BroadcastRelay(number, children, how.fanout)
            targets = children[source.id]
        else:
            sent.relay = BroadcastRelay(number, None, how.fanout)
            source.relayed.add(number)
            targets = gossip_peers(self._members, source.id, how.fanout, self._order_key, number)
        self.fan_out(source, sent, targets, ready_ns)

    def _send_to_all(self, source: Node, sent: Transmission, number: int, ready_ns: int) -> None:
        """Send a copy to every other node without relays."""
        many = len(self._members) > FEW
        if many and self.trace is None:
            honest = source.attacked is None and sent.refusal is None
            if honest and self._receiver.is_trusted(source.id, sent.message):
                self._subjects.enrol(sent)
        draws = self._draws[source.id]
        if self._mesh is not None:
            flood = Errand(0, _MESH, self._flood, (source, sent, number))
            source.uplink.submit(flood, ready_ns)
        elif self._members_first or self.priorities is not None:
            self._send_by_priority(source, sent, number, ready_ns)
        elif many and IS_PACKED:
            self.fan_out(source, sent, draws.order(source.sequence), ready_ns)
        elif many or is_statement(sent.message):
            targets, bits, delays = draws.star(source.sequence)
            source.sequence += 1
            self._submit_drawn(source, sent, targets, ready_ns, bits, delays)
        else:
            self.fan_out(source, sent, self._others(source, number), ready_ns)

    def _others(self, source: Node, number: int) -> list[int]:
        """Return all other validators, in the random order of a broadcast."""
        others = star_order(self._members, self._order_key, number)
        others.remove(source.id)
        return others

    def _send_by_priority(
        self, source: Node, sent: Transmission, number: int, ready_ns: int
    ) -> None:
        """Broadcast in the order of `priorities`, or to members before candidates."""
        order = self._others(source, number)
        if self.priorities is not None:
            order.sort(key=self.priorities.__getitem__, reverse=True)
        if not self._members_first:
            self.fan_out(source, sent, order, ready_ns)
            return
        uplink = self._fair[source.id].uplink
        members, candidates = uplink.ranks().receivers(order)
        self.fan_out(source, sent, members, ready_ns)
        for to in candidates:
            uplink.take(to, sent, to, ready_ns)

    def _flood(self, broadcast: tuple[Node, Transmission, int], has_left: bool) -> None:
        """Broadcast over the peer graph: each validator gets the first copy that would reach it."""
        (source, sent, number) = broadcast
        mesh = self._mesh
        if mesh is None or not has_left:
            return
        size = sent.size_bytes
        limit = source.uplink.flow_bits_per_s
        copy_ns = np.array([node.uplink.service_ns(size) for node in self.nodes], np.int64)
        flow_ns = serialisation_ns(size, limit)
        hops = mesh.hops_ns(self.tables, self._regions, number, copy_ns, flow_ns)
        now = self.queue.now_ns
        ruled = mesh.ruled_ns(self.links, self._regions, number, now) if self._ruled else None
        if ruled is not None:
            hops += ruled
        relaying = [node.up and bool(node.relays_to([source.id], now)) for node in self.nodes]
        relaying[source.id] = source.up
        delays = mesh.arrivals_ns(source.id, hops, relaying)
        departure = Departure(self, source, sent, self._members)
        departure.started_ns = now - mesh.sending_ns(source.id, copy_ns, flow_ns)
        self._begin_volley(departure)
        for to, delay in enumerate(delays):
            if to != source.id and delay < UNREACHED:
                self.multiplied_bytes += size
                bits = self._draws[source.id].bits(to, number & _SEQUENCE_MASK)
                self._launch(departure, to, delay, bits, direct=False)
            elif to != source.id and ruled is not None:
                self.multiplied_bytes += size
                copy = self._new_copy(departure, sent, self.nodes[to])
                sent.flow.offer(copy.pair, size)
                self.lose(copy, "link_rule")
        self._end_volley()

    def fan_out(self, source: Node, sent: Transmission, targets: list[int], ready_ns: int) -> None:
        """Send one copy to each of `targets`. A sender that serves them in turn takes this order.

        In a graph of peers, they are the next hops of a message that is under way. The copies of
        any other message, such as a chunk, are routed to them.
        """
        if self.overlay is not None and not is_under_way(sent, source):
            for to in targets:
                self._send_copy(source, to, sent, ready_ns)
            return
        source.sequence += 1
        self._submit_copies(source, sent, targets, ready_ns)

    def _submit_copies(
        self, source: Node, sent: Transmission, targets: list[int], ready_ns: int
    ) -> None:
        if sent.size_bytes > BURST_BYTES and self._has_long_copy(source, sent, targets):
            source.uplink.submit_all([self.departure(source, sent, to) for to in targets], ready_ns)
        elif targets:
            source.uplink.submit(Departure(self, source, sent, targets), ready_ns)

    def _has_long_copy(self, source: Node, sent: Transmission, targets: list[int]) -> bool:
        size = sent.size_bytes
        return any(is_long(size, source.uplink, self.nodes[to].downlink) for to in targets)

    def _submit_drawn(
        self,
        source: Node,
        sent: Transmission,
        targets: list[int],
        ready_ns: int,
        bits: list[int],
        delays: list[int],
    ) -> None:
        """Do what `_submit_copies` does, with the draws that it would make."""
        if sent.size_bytes > BURST_BYTES or not targets:
            self._submit_copies(source, sent, targets, ready_ns)
            return
        departure = Departure(self, source, sent, targets)
        departure.bits = bits
        departure.delays_ns = delays
        source.uplink.submit(departure, ready_ns)

    def send_first_bit(self, departure: Departure) -> None:
        """Announce a long message, which begins to leave now, to its receiver's downlink."""
        source = departure.source
        target = self.nodes[departure.targets[0]]
        now = self.queue.now_ns
        bits, delay = self._drawn(departure, 0)
        departure.bits = [bits]
        departure.delays_ns = [delay]
        verdict = self.links.judge(source.id, target.id, now, bits) if self._ruled else None
        departure.reception = reception = Reception(self, target, departure.sent, source.id)
        if verdict is not None and verdict.dropped:
            reception.abandon("link_rule")
            return
        sender = source.id + departure.sent.connection
        arrives_ns = self.connections.first_bit_ns(sender, target.id, now + delay)
        arrives_ns += added_ns(verdict)
        reception.follow(departure, source.uplink)
        reception.delay_ns = arrives_ns - now
        self.under_way.add(reception, source.id, target.id, target.downlink)
        self.queue.at(arrives_ns, self._announce, reception, AFTER_ARRIVALS)

    def launch(self, departure: Departure) -> None:
        """Put copies on the network, whose last bit leaves the uplink now."""
        self.sliced_bytes -= departure.sent.size_bytes - departure.size_bytes
        if len(departure.targets) == 1:
            bits, delay = self._drawn(departure, 0)
            self._launch(departure, departure.targets[0], delay, bits)
            return
        self._begin_volley(departure)
        for place, to in enumerate(departure.targets):
            bits, delay = self._drawn(departure, place)
            self._launch(departure, to, delay, bits)
        self._end_volley()

    def _begin_volley(self, departure: Departure) -> None:
        if len(departure.targets) >= FEW and self.trace is None:
            span_ns = self.queue.now_ns - departure.started_ns
            self._volley = Volley(self, departure.source, departure.sent, span_ns)

    def _end_volley(self) -> None:
        if self._volley is not None:
            self._volley.launch()
            self._volley = None

    def _launch(
        self, departure: Departure, to: int, delay: int, bits: int, direct: bool = True
    ) -> None:
        """Schedule the arrival of the last bit of one copy.

        A copy that is not `direct` has passed the link rules hop by hop already.
        """
        source = departure.source
        sent = departure.sent
        target = self.nodes[to]
        now = self.queue.now_ns
        size = sent.size_bytes
        pair = self._pair(source, target)
        sent.flow.offer(pair, size)
        if self.overlay is not None and self.overlay.edge_use.bits_per_s:
            edge = (source.id, to)
            use = self.overlay.edge_use
            use.count(edge, "consensus", departure.size_bytes, departure.started_ns, now)
        if sent.risk and bits & LOSS_MASK < sent.risk:
            delay += self.retransmission(source.region, target.region, size, delay, bits)
        if self.cross_tunnel is not None:
            delay += self.cross_tunnel(source.region, target.region, size, now)
        verdict = self.links.judge(source.id, to, now, bits) if self._ruled and direct else None
        if verdict is not None and verdict.dropped:
            self.lose(self._new_copy(departure, sent, target), "link_rule")
            if departure.reception is not None:
                self.under_way.cut(departure.reception, target.downlink, "link_rule")
            return
        arrives = now + delay
        if direct:
            ruled_ns = 0 if verdict is None else verdict.extra_ns
            sender = source.id + sent.connection
            arrives = self.connections.last_bit_ns(sender, to, arrives, ruled_ns)
        if verdict is not None:
            if verdict.corrupted:
                sent = sent.corrupted()
            for later_ns in verdict.copies_ns:
                sent.subject = None  # A pile holds at most one ballot of each signer.
                sent.flow.offer(pair, size)
                self.multiplied_bytes += size
                self.queue.schedule(arrives + later_ns, self._new_copy(departure, sent, target))
        volley = self._volley
        if volley is None or not sent.verified or not volley.add(to, arrives):
            copy = self._new_copy(departure, sent, target)
            if departure.reception is not None:
                copy.reception = departure.reception
                copy.reception.delay_ns = max(copy.reception.delay_ns, arrives - now)
            self.queue.schedule(arrives, copy)

    def _new_copy(self, departure: Departure, sent: Transmission, target: Node) -> QueuedCopy:
        source = departure.source
        now = self.queue.now_ns
        copy = QueuedCopy(self, target, self._pair(source, target), sent, ARRIVING)
        copy.hop = source.id
        copy.span_ns = now - departure.started_ns
        if self.trace is not None:
            self.trace.sent(copy, source, departure.queued_ns, now)
        return copy

    def strand(self, departure: Departure, reason: str) -> None:
        """Count copies whose last bit will never leave their sender."""
        for to in departure.targets:
            if self.trace is not None:
                copy = self._new_copy(departure, departure.sent, self.nodes[to])
                self.trace.ended(copy, self.queue.now_ns, "dropped", reason)
            self.withhold(departure.source, to, departure.sent, reason)

    def finish_trace(self, now_ns: int) -> None:
        """Record the messages that are still on an uplink or in flight when the run ends."""
        if self.trace is None:
            return
        for node in self.nodes:
            for transfer in node.uplink.transfers():
                if isinstance(transfer, Departure):
                    for to in transfer.targets:
                        self._new_copy(transfer, transfer.sent, self.nodes[to])
        self.trace.finish(now_ns)

    def relocate(self, node: Node, region: int) -> None:
        """Move a validator that does not run now to another region."""
        node.region = region
        self._regions[node.id] = region
        self.whereabouts = Whereabouts(self.nodes)
        for draws in self._draws:
            draws.moved()
        for source in self.nodes:
            for transfer in source.uplink.transfers():
                if isinstance(transfer, Departure) and transfer.reception is not None:
                    transfer.bits = None  # The last bit of a long message draws its delay anew.

    def lose(self, event: QueuedCopy, reason: str) -> None:
        """Count a copy that will not reach its receiver's state machine."""
        sent = event.transmission
        if sent.flow is self._own:
            return
        if self.trace is not None:
            self.trace.ended(event, self.queue.now_ns, "dropped", reason)
        self.traffic.lost(reason, sent.flow, event.pair, sent.size_bytes)
        if reason == OVER_SHARE and self._fair:
            self._receiver.suspect(event.receiver, sent.sender, reason)

    def retransmission(self, source: int, target: int, size: int, delay: int, bits: int) -> int:
        """Return the delay of repairing packets lost between two regions."""
        return repair_ns(self._loss[source][target], size, delay, bits)

    # -- arriving -----------------------------------------------------------------------------

    def copy(
        self, to: int, life: int, pair: int, sent: Transmission, stage: int = ARRIVING
    ) -> QueuedCopy:
        """Return a copy that was sent earlier, when its receiver was in the given `life`."""
        event = self._spare
        self._spare = None
        if event is None:
            event = QueuedCopy(self, self.nodes[to], pair, sent, stage)
        else:
            event.receiver = self.nodes[to]
            event.pair = pair
            event.transmission = sent
            event.stage = stage
            event.reception = None
        event.life = life
        return event

    def rebuilt(self, node: Node, whole: Transmission, sent_ns: int) -> QueuedCopy:
        """Return the copy of a message that `node` makes from its chunks. It has no bytes."""
        source = self.nodes[whole.sender]
        pair = self._pair(source, node)
        whole.flow.offer(pair, 0)
        event = QueuedCopy(self, node, pair, whole, VERIFIED)
        if self.trace is not None:
            self.trace.sent(event, source, sent_ns, sent_ns)
        return event

    def first_of_ties(self, due: QueuedCopy) -> QueuedCopy:
        """Return the copy that takes the turn of `due`, which is due to arrive now.

        The first arrival of an instant draws the order of all, and puts the others back.
        """
        queue = self.queue
        now = queue.now_ns
        if now == self._ties_drawn_ns or not queue.has_simultaneous() or self.tie_key is None:
            return due
        self._ties_drawn_ns = now
        others = self._take_arrivals()
        turns = sorted([copy.turn for copy in others])
        copies = [due, *sorted(others, key=_turn_of)]
        ends = [(copy.hop, copy.receiver.id) for copy in copies]
        order = drawn_order(ends, self.tie_key, now)
        for place, turn in enumerate(turns):
            queue.insert(now, turn, copies[order[place + 1]])
        return copies[order[0]]

    def _take_arrivals(self) -> list[QueuedCopy]:
        """Take the copies that arrive now out of the event queue and out of their volleys."""
        queue = self.queue
        copies: list[QueuedCopy] = []
        for event in queue.take_simultaneous():
            if isinstance(event, Volley):
                copies += event.take_due()
            elif isinstance(event, QueuedCopy) and event.stage == ARRIVING:
                copies.append(event)
            else:
                queue.insert(queue.now_ns, event.turn, event)
        return copies

    def _announce(self, reception: Reception) -> None:
        """Begin to receive a long message, whose first bit is here now."""
        node = reception.node
        if reception.has_entered or reception.loss is not None:
            return
        if reception.life != node.life or not node.up:
            reception.abandon("receiver_down")
        elif self.is_shut_out(node, reception.sent):
            reception.abandon(SHUT_OUT)
        elif not self._fair:
            node.downlink.announce(reception)
        else:
            self._fair[node.id].downlink.take(reception)

    def arrive(self, event: QueuedCopy) -> None:
        """Take the last bit of a message, which is admitted once it has passed the downlink."""
        node = event.receiver
        reception = event.reception
        life = event.life if reception is None else reception.life
        if life != node.life or not node.up:
            self.lose(event, "receiver_down")
            return
        sent = event.transmission
        if self._shut_outs and self.is_shut_out(node, sent):
            self.lose(event, SHUT_OUT)
            return
        first_bit_ns = self.queue.now_ns - event.span_ns
        if reception is None:
            if node.downlink.passes(sent.size_bytes, first_bit_ns):
                self.admit(event)
                return
            reception = Reception(self, node, sent, event.hop)
        reception.copy = event
        if self._fair and not reception.has_entered and reception.loss is None:
            node.downlink.use_idle_time(reception, first_bit_ns)
            reception.is_awaited = True
            self._fair[node.id].downlink.take(reception)
        else:
            node.downlink.complete(reception, first_bit_ns)

    def is_shut_out(self, node: Node, sent: Transmission) -> bool:
        """Return whether a message comes over a connection that `node` has closed."""
        if not self._shut_outs or sent.relay is not None:
            return False
        return self._shut_outs[node.id].holds(sent.sender, self.queue.now_ns)

    def blame(self, node: Node, sent: Transmission) -> None:
        """Shut out the sender of a forged or malformed message, if validators do that.

        Relays forward a broadcast unverified, so its receiver cannot tell whom to blame.
        """
        is_direct = bool(self._shut_outs) and sent.relay is None
        if is_direct and self._shut_outs[node.id].blame(sent.sender, self.queue.now_ns):
            self._receiver.suspect(node, sent.sender, SHUT_OUT)

    def admit(self, event: QueuedCopy) -> None:
        """Receive a message that has arrived, once its origin is within its share of the CPU."""
        node = event.receiver
        sent = event.transmission
        shares = self._received
        sender = sent.sender
        now = self.queue.now_ns
        if sent.relay is not None and node.relayed.has(sent.relay.message):
            self.lose(event, "duplicate")
            return
        if self.overlay is not None and not self._is_wanted(self.overlay, event):
            return
        if self._shut_outs and self.is_shut_out(node, sent):
            self.lose(event, SHUT_OUT)
            return
        if shares.ready_ns(node.id, sender) > now:
            if not shares.hold(node.id, sender, sent.size_bytes, event):
                self.lose(event, OVER_SHARE)
            return
        fresh = self._fresh_ns(node, sent) if sent.certificates else 0
        if sent.part is not None and self.coding is not None:
            further = self.coding.further_ns(node, sent.part)
            if further is None:
                self.lose(event, "duplicate")
                return
            fresh = further
        work = sent.work_ns + fresh
        slowdown = node.cpu.slowdown_ppm
        if slowdown != PPM:
            work = work * slowdown // PPM
        shares.charge(node.id, sender, now, work)
        if sent.subject is None and self.nodes[sender].attacked is not None:
            self._bounds.works(node.id, sender, now, "cpu", node.cpu.workers, work)
            if sent.refusal is None and sent.part is None:
                self._bounds.handles(node.id, now, "verifies", sent.message, sent.size_bytes)
        if sent.relay is not None and sent.refusal is None:
            self._relay(node, sent, sent.relay)
        if self.overlay is not None and sent.refusal is None and sent.verified:
            self.overlay.spread(node, sent)
        if self._fair:
            self._fair[node.id].cpu.submit(sender, sent, sent.work_ns + fresh, event)
        else:
            self.check(event, fresh)

    def _is_wanted(self, overlay: Overlay, event: QueuedCopy) -> bool:
        """Return whether a hop brings its receiver a new message. If not, drop it or pass it on."""
        node = event.receiver
        sent = event.transmission
        if isinstance(sent.way, Flooding):
            if node.id not in sent.way.reached:
                return True
            self.lose(event, "duplicate")
        elif not is_under_way(sent, node):
            return True
        else:
            self._count_delivery(event)
            if (hop := self._next_hop(overlay, node, sent, sent.way)) != _NO_HOP:
                self.forward(node, sent, node.relays_to([hop], self.queue.now_ns))
        return False

    def _count_delivery(self, event: QueuedCopy) -> None:
        sent = event.transmission
        sent.flow.deliver(event.pair, sent.size_bytes)
        if self.trace is not None:
            outcome = "delivered" if sent.verified else "corrupted"
            self.trace.ended(event, self.queue.now_ns, outcome)

    def check(self, event: QueuedCopy, more_ns: int, is_split: bool = False) -> None:
        """Refuse or verify a message, in `more_ns` more CPU time than its `work_ns`.

        With `is_split`, all workers share that time.
        """
        node = event.receiver
        sent = event.transmission
        if sent.refusal is None:
            self.receive(event, more_ns, is_split)
        else:
            serve = node.cpu.serve_split if is_split else node.cpu.serve
            done_ns = serve(self.queue.now_ns, sent.work_ns + more_ns)
            self.lose(event, sent.refusal)
            self.blame(node, sent)
            if sent.refusal == BAD_CODING:
                self._receiver.miscoded(node, sent, done_ns)

    def _resume_received(self, event: QueuedCopy) -> None:
        if event.life == event.receiver.life and event.receiver.up:
            self.admit(event)
        else:
            self.lose(event, "receiver_down")

    def _fresh_ns(self, node: Node, sent: Transmission) -> int:
        """Return the CPU time to verify the certificates of a message that are new to `node`."""
        work = 0
        for key, signatures in sent.certificates:
            if self._verified.has(node.id, key):
                continue
            if self._aggregate_ns is None:
                work += signatures * self._verify_ns
            else:
                work += self._verify_ns + signatures * self._aggregate_ns
        return work

    def receive(self, event: QueuedCopy, fresh_ns: int = 0, is_split: bool = False) -> None:
        """Decode and verify a message. `fresh_ns` is the cost of its new certificates."""
        node = event.receiver
        sent = event.transmission
        queue = self.queue
        cpu = node.cpu
        work = sent.work_ns + fresh_ns
        if is_split or (fresh_ns and self._aggregate_ns is None and sent.part is None):
            done = cpu.serve_split(queue.now_ns, work)
        else:
            done = cpu.serve(queue.now_ns, work)
        if self.connections.is_strict:
            done = self.connections.verified_ns(sent.sender + sent.connection, node.id, done)
        if sent.subject is not None and done > queue.now_ns and event.life == node.life:
            pile = node.pile
            if pile is None or pile.subject is not sent.subject or not pile.forms & sent.form:
                pile = node.pile = pile_for(node.piles, sent, node.validator, node.life)
            if pile is not None:
                turn = queue.take_turn()
                if pile.add(sent.sender, event.pair, done, turn):
                    self._spare = event
                else:
                    event.stage = VERIFIED
                    queue.insert(done, turn, event)
                return
        event.stage = VERIFIED
        queue.schedule(done, event)

    def count_ballots(self, node: Node) -> None:
        """Hand a validator the ballots in its piles that it has verified by now."""
        for pile in node.piles:
            ballots = pile.take_verified(self.queue)
            if ballots:
                self._receiver.count(node, ballots)

    def review_ballots(self, node: Node) -> None:
        """Make an event of the first ballot in each pile of a validator that may make it act."""
        node.piles = [pile for pile in node.piles if pile.size()]
        node.pile = None
        for pile in node.piles:
            ballot = pile.review(node.validator)
            if ballot[0] >= 0:
                self._schedule_ballot(node, pile, ballot)

    def _schedule_ballot(self, node: Node, pile: Pile, ballot: tuple[int, int, int, int]) -> None:
        (signer, pair, done_ns, turn) = ballot
        subject = pile.subject
        message = subject.ballots[signer]
        sent = Transmission(signer, message, subject.size_bytes, _ONE, 0, subject.flow)
        self.queue.insert(done_ns, turn, self.copy(node.id, pile.life, pair, sent, VERIFIED))

    def settle(self) -> None:
        """Bring all validators and the counts of traffic up to date, before anybody reads them."""
        for node in self.nodes:
            if node.piles:
                self.count_ballots(node)
                self.review_ballots(node)

    def _relay(self, node: Node, sent: Transmission, relay: BroadcastRelay) -> None:
        """Forward a new broadcast along its tree or by gossip."""
        node.relayed.add(relay.message)
        if relay.children is not None:
            targets = relay.children.get(node.id, [])
        else:
            targets = gossip_peers(
                self._members, node.id, relay.fanout, self._order_key, relay.message
            )
        self.forward(node, sent, node.relays_to(targets, self.queue.now_ns))

    def forward(self, node: Node, sent: Transmission, targets: list[int]) -> None:
        """Pass on another validator's message, within that origin's share of the uplink."""
        now = self.queue.now_ns
        if self.tampering is not None:
            targets = self.tampering.relayed_now(node, sent, targets)
        if targets and self._replies.ready_ns(node.id, sent.sender) <= now:
            self._charge_uplink(node, sent.sender, len(targets) * sent.size_bytes)
            if not self._fair:
                self.fan_out(node, sent, targets, now)
                return
            for to in targets:
                self._fair[node.id].uplink.take(sent.sender, sent, to, now)

    def hand_over(self, event: QueuedCopy) -> None:
        """Hand a message to its receiver's state machine, now that it is verified."""
        node = event.receiver
        sent = event.transmission
        if event.life != node.life or not node.up:
            self.lose(event, "receiver_down")
            return
        if sent.certificates and sent.verified:
            self.remember(node, sent.certificates)
        self._count_delivery(event)
        if sent.part is None:
            self._receiver.deliver(node, sent)
        elif self.coding is not None and sent.verified:
            self.coding.take(node, sent, sent.part)

    def remember(self, node: Node, certificates: tuple[tuple[bytes, int], ...]) -> None:
        """Note certificates that `node` has verified or made: it will not verify them again."""
        for certificate in certificates:
            self._verified.add(node.id, certificate[0])

    def forget(self, node: Node) -> None:
        """Forget what a node that has just crashed has verified, and close its connections."""
        self._verified.clear(node.id)
        self.connections.close(node.id)
        self.under_way.crashed(node.id)
        self.whereabouts = Whereabouts(self.nodes)
        self.count_ballots(node)
        for pile in node.piles:
            for ballot in pile.abandon():
                self._schedule_ballot(node, pile, ballot)
        node.piles = []
        node.pile = None


_ONE = Load(1)
_SPREAD = (Proposal, TimeoutCertificateMessage, BlockWord)
"""The kinds that spread by tree, gossip or chunks. Small messages always go directly."""
