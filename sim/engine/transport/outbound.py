"""The sending side of the transport: sign a message, and queue its copies on the uplink.

Whatever a peer can cause a validator to send counts towards that peer's share of the uplink.
"""

from __future__ import annotations

from typing import Final

from sim.engine.events.event_queue import EventQueue
from sim.engine.links.transfers import BURST_BYTES, Transfer, is_long
from sim.engine.transport.accounts import MessageAccounts
from sim.engine.transport.connections.connections import Connections
from sim.engine.transport.connections.fair_uplink import FairUplink
from sim.engine.transport.copies import Departure
from sim.engine.transport.draws import LOSS_BITS, SenderDraws
from sim.engine.transport.node import Node
from sim.engine.transport.overlay import NO_ROUTE, is_under_way
from sim.engine.transport.pacing import Pacing
from sim.engine.transport.paths import NetworkPaths, packets_of
from sim.engine.transport.traffic import Flow
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.verification_cost import NO_LOAD, ONE_SIGNATURE, load_of
from sim.monitor.peers import PeerBounds
from sim.protocol.limits import OVER_SHARE, TOO_LARGE, Limits
from sim.protocol.messages import FRAME_BYTES, Message, is_statement, wire_size_bytes
from sim.protocol.packets import Packet
from sim.protocol.words import Again
from sim.world.agents.kinds import NEVER
from sim.world.crypto.costs import CostModel
from sim.world.network.stations import serialisation_ns

NO_HOP: Final = -1


class Outbound:
    """Signs and rate-limits the validators' messages, and hands their copies to `connections`."""

    def __init__(
        self,
        queue: EventQueue,
        paths: NetworkPaths,
        accounts: MessageAccounts,
        connections: Connections,
        draws: list[SenderDraws],
        limits: Limits,
        bounds: PeerBounds,
        costs: CostModel,
        aggregates: bool,
    ) -> None:
        self._queue = queue
        self._paths = paths
        self._accounts = accounts
        self._draws = draws
        self._limits = limits
        self._bounds = bounds
        self._aggregates = aggregates
        self._nodes = paths.nodes
        self.costs = costs
        self.connections = connections
        self.members_first = limits.members_first
        fair_nodes = self._nodes if limits.stakeless_ppm else []
        self.fair_uplinks = [FairUplink(node, limits, connections, accounts) for node in fair_nodes]
        self._statements: dict[type, tuple[int, Flow, int]] = {}
        """The cost, flow and loss threshold of each kind of message with one signature."""
        self._latest: list[Transmission | None] = [None] * len(self._nodes)
        self._worst_loss = int(self._paths.tables.loss_ppb.max())
        uplinks = [1] * len(self._nodes)
        self._replies = Pacing(self._queue, self._limits, uplinks, self._resume_reply)

    def sign(self, node: Node) -> int:
        """Return when a signature that `node` starts now is done; at once with a key service."""
        node.sequence = number = node.sequence + 1
        if node.keys_elsewhere:
            return self._queue.now_ns
        return node.cpu.serve(self._queue.now_ns, self._draws[node.id].signing_ns(number))

    def transmission_of(self, sender: int, message: Message, size_bytes: int) -> Transmission:
        """Return what all copies of a message share: its size, its costs and any refusal."""
        fixed = self._statements.get(type(message))
        if fixed is not None and is_statement(message):
            return Transmission(
                sender, message, size_bytes, ONE_SIGNATURE, fixed[0], fixed[1], fixed[2]
            )
        refusal = self._limits.refusal(message, size_bytes)
        if not is_statement(message):
            self._bounds.handles(sender, self._queue.now_ns, "sends", message, size_bytes)
        if refusal == TOO_LARGE:
            size_bytes = FRAME_BYTES
        load = load_of(message, self._aggregates) if refusal is None else NO_LOAD
        work = load.loose * self.costs.verify_ns + self.costs.decode_ns(size_bytes)
        flow = self._accounts.traffic.flow(message)
        risk = self.loss_threshold(size_bytes)
        if refusal is None and is_statement(message):
            self._statements[type(message)] = (work, flow, risk)
        sent = Transmission(sender, message, size_bytes, load, work, flow, risk)
        sent.refusal = refusal
        sent.made_ns = self._queue.now_ns
        if isinstance(message, Packet):
            sent.connection = message.value.connection * len(self._nodes)
        return sent

    def loss_threshold(self, size_bytes: int) -> int:
        """Return the random value below which a message of this size may lose a packet."""
        risk_ppb = self._worst_loss * packets_of(size_bytes)
        return -(-(risk_ppb << LOSS_BITS) // 1_000_000_000)

    def send(self, source: Node, to: int, message: Message, size_bytes: int, ready_ns: int) -> None:
        """Send one copy to one node, leaving no earlier than `ready_ns`.

        Peers can ask for anything larger than a vote, so that counts towards their share of the
        uplink. An attacker does not limit itself while it attacks.
        """
        if is_statement(message):
            self._send_copy(
                source, to, self.transmission_of(source.id, message, size_bytes), ready_ns
            )
            return
        may_shorten = not self._is_attacking(source)
        if may_shorten and isinstance(message, Again) and size_bytes > self._limits.of(Again):
            message = self._limits.shortened(message)
            size_bytes = wire_size_bytes(message, self._limits.sizes)
        sent = self._latest[source.id] = self.transmission_of(source.id, message, size_bytes)
        self.reply(source, to, sent, ready_ns)

    def repeat(self, source: Node, to: int, message: Message) -> bool:
        """Send a message like `send` if it repeats the sender's last one, or else return False.

        A flood and the replies to it repeat themselves, and so are measured and verified once.
        """
        sent = self._latest[source.id]
        if sent is None or not sent.carries(message):
            return False
        self.reply(source, to, sent, self._queue.now_ns)
        return True

    def _is_attacking(self, node: Node) -> bool:
        return node.attacked is not None and node.attacked.is_attacking(self._queue.now_ns)

    def reply(self, source: Node, to: int, sent: Transmission, ready_ns: int) -> None:
        """Send one copy within the share of the uplink that its receiver may use."""
        reply = (source, source.life, to, sent, ready_ns)
        if self._is_attacking(source):
            self._send_copy(source, to, sent, ready_ns)
        elif self._replies.ready_ns(source.id, to) <= self._queue.now_ns:
            self._resume_reply(reply)
        elif not self._replies.hold(source.id, to, sent.size_bytes, reply):
            self._accounts.count_unsent(source, to, sent, OVER_SHARE)

    def _resume_reply(self, reply: tuple[Node, int, int, Transmission, int]) -> None:
        """Send a reply that pacing has held back, unless its sender has crashed meanwhile."""
        source, life, to, sent, ready_ns = reply
        if source.is_frozen:
            source.postpone(self._resume_reply, reply)
        elif life == source.life and source.up:
            self._charge_uplink(source, to, sent.size_bytes)
            if self.fair_uplinks:
                self.fair_uplinks[source.id].take(to, sent, to, ready_ns)
            else:
                self._send_copy(source, to, sent, max(ready_ns, self._queue.now_ns))

    def _charge_uplink(self, node: Node, peer: int, size_bytes: int) -> None:
        """Count the uplink time of a reply against the share of the peer that asked for it."""
        now = self._queue.now_ns
        work = serialisation_ns(size_bytes, node.uplink.bits_per_s)
        self._replies.charge(node.id, peer, now, work)
        if self._nodes[peer].attacked is not None:
            self._bounds.works(node.id, peer, now, "uplink", 1, work)

    def _send_copy(self, source: Node, to: int, sent: Transmission, ready_ns: int) -> None:
        """Queue one copy for `to`, or on a peer graph for the next hop, if there is one."""
        if self._paths.overlay is not None:
            hop = self.next_hop(source, sent, to)
            sent = sent.copy()  # Copies for other receivers take other ways.
            sent.way = to
            to = hop
        if to != NO_HOP:
            source.sequence += 1
            self.connections.submit(self.connections.new_departure(source, sent, to), ready_ns)

    def next_hop(self, node: Node, sent: Transmission, to: int) -> int:
        """Return the next validator on the way to `to`. If it is NO_HOP, the message is lost."""
        overlay = self._paths.overlay
        assert overlay is not None, "only a peer graph has routes"
        hop = overlay.next_hop(node, to)
        if hop is None:
            self._accounts.count_unsent(node, to, sent, NO_ROUTE)
        return NO_HOP if hop is None else hop

    def fan_out(self, source: Node, sent: Transmission, targets: list[int], ready_ns: int) -> None:
        """Send one copy to each of `targets`. A sender that serves them in turn takes this order.

        In a peer graph, they are the next hops of a message that is under way. The copies of
        any other message, such as a chunk, are routed to them.
        """
        if self._paths.overlay is not None and not is_under_way(sent, source):
            for to in targets:
                self._send_copy(source, to, sent, ready_ns)
            return
        source.sequence += 1
        self._submit_copies(source, sent, targets, ready_ns)

    def send_first_hops(
        self, source: Node, sent: Transmission, targets: list[int], ready_ns: int
    ) -> None:
        """Send a broadcast to its first hops, with the delays that its origin imposes on some."""
        delays_ns = sent.hop_delays_ns
        if delays_ns is None:
            self.fan_out(source, sent, targets, ready_ns)
            return
        self.fan_out(source, sent, [to for to in targets if to not in delays_ns], ready_ns)
        for to in targets:
            if delays_ns.get(to, NEVER) < NEVER:
                self.fan_out_later(source, sent, to, ready_ns + delays_ns[to])

    def fan_out_later(self, source: Node, sent: Transmission, to: int, when_ns: int) -> None:
        """Send one copy at a later time, unless its sender has crashed by then."""
        self._queue.at(when_ns, self._send_held, (source, source.life, sent, to))

    def _send_held(self, held: tuple[Node, int, Transmission, int]) -> None:
        """Send a copy that an attack has delayed, unless its sender has crashed meanwhile."""
        (source, life, sent, to) = held
        if source.is_frozen:
            source.postpone(self._send_held, held)
        elif source.up and source.life == life:
            self.fan_out(source, sent, [to], self._queue.now_ns)

    def _submit_copies(
        self, source: Node, sent: Transmission, targets: list[int], ready_ns: int
    ) -> None:
        """Queue the copies for `targets` on the uplink, as separate transfers if they take long."""
        connections = self.connections
        if sent.size_bytes > BURST_BYTES and self._has_long_copy(source, sent, targets):
            copies = [connections.new_departure(source, sent, to) for to in targets]
            open_copies: list[Transfer] = [c for c in copies if connections.keep_open_copies(c)]
            source.uplink.submit_all(open_copies, ready_ns)
        elif targets:
            connections.submit(Departure(connections, source, sent, targets), ready_ns)

    def _has_long_copy(self, source: Node, sent: Transmission, targets: list[int]) -> bool:
        size = sent.size_bytes
        return any(is_long(size, source.uplink, self._nodes[to].downlink, to) for to in targets)

    def submit_drawn(
        self,
        source: Node,
        sent: Transmission,
        targets: list[int],
        ready_ns: int,
        bits: list[int],
        delays: list[int],
    ) -> None:
        """Queue copies on the uplink whose random `bits` and `delays` are already sampled."""
        if sent.size_bytes > BURST_BYTES or not targets:
            self._submit_copies(source, sent, targets, ready_ns)
            return
        departure = Departure(self.connections, source, sent, targets)
        departure.bits = bits
        departure.delays_ns = delays
        self.connections.submit(departure, ready_ns)

    def forward(self, node: Node, sent: Transmission, targets: list[int]) -> None:
        """Pass on another validator's message, within that origin's share of the uplink."""
        now = self._queue.now_ns
        targets = self._paths.filter_relay_targets(node, sent, node.relays_to(targets, now))
        if targets and self._replies.ready_ns(node.id, sent.sender) <= now:
            self._charge_uplink(node, sent.sender, len(targets) * sent.size_bytes)
            if not self.fair_uplinks:
                self.fan_out(node, sent, targets, now)
                return
            for to in targets:
                self.fair_uplinks[node.id].take(sent.sender, sent, to, now)
