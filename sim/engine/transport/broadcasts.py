"""Choose the receivers and relays of a broadcast, as the scenario's dissemination says.

`coding` takes over if blocks are cut into chunks, and `overlay` if peers are fixed. In a random
mesh, the arrivals of a short message are computed instead, since votes would need too many events.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from sim.compiled.arrays import IS_PACKED
from sim.engine.events.event_queue import EventQueue
from sim.engine.links.transfers import BURST_BYTES, CallbackTransfer
from sim.engine.transport.ballots import BallotGroups
from sim.engine.transport.coding import Coding
from sim.engine.transport.copies import Departure
from sim.engine.transport.draws import FEW, SenderDraws
from sim.engine.transport.inbound import Forwarder
from sim.engine.transport.node import MessageReceiver, Node
from sim.engine.transport.outbound import NO_HOP, Outbound
from sim.engine.transport.overlay import Flooding, FloodPeers
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.transmission import BroadcastRelay, Transmission
from sim.engine.transport.wire import Wire
from sim.protocol.effects import Broadcast
from sim.protocol.messages import Message, Proposal, TimeoutCertificateMessage, is_statement
from sim.protocol.words import BlockWord
from sim.scenario.sections.dissemination import Coded, Dissemination, Mesh, Star, Tree
from sim.world.agents.kinds import NEVER
from sim.world.chance import I64, Chance
from sim.world.network.dissemination import gossip_peers, star_order, tree
from sim.world.network.mesh import UNREACHED, PeerGraph, RuledEdges
from sim.world.network.stations import serialisation_ns

_SEQUENCE_MASK: Final = (1 << 32) - 1
"""The bits of a broadcast's number that hold its sender's sequence number."""
_MESH: Final = -3
"""The connection on which a broadcast waits until it enters a mesh of peers."""
_SPREAD = (Proposal, TimeoutCertificateMessage, BlockWord)
"""The kinds that spread by tree, gossip or chunks. Small messages always go directly."""


def _random_mesh(how: Dissemination, count: int, streams: Chance) -> PeerGraph | None:
    """Return the peer graph of a mesh with a `fanout`, or None for any other dissemination."""
    if not isinstance(how, Mesh) or how.fanout is None:
        return None
    return PeerGraph(count, how.fanout, (how.poll_ns, how.flush_ns), streams.key("validators/mesh"))


class Broadcasts(Forwarder):
    """Sends a message to all other validators: directly, or by a tree, gossip or a mesh."""

    def __init__(
        self,
        queue: EventQueue,
        paths: NetworkPaths,
        outbound: Outbound,
        wire: Wire,
        draws: list[SenderDraws],
        receiver: MessageReceiver,
        dissemination: Dissemination,
        streams: Chance,
        coding: Coding | None,
        priorities: list[int] | None,
    ) -> None:
        self._queue = queue
        self._paths = paths
        self._outbound = outbound
        self._wire = wire
        self._draws = draws
        self._receiver = receiver
        self._dissemination = dissemination
        self._nodes = paths.nodes
        self.coding = coding
        self.priorities = priorities
        """If it is set, a broadcast goes first to the validators with the highest priority."""
        self._mesh = _random_mesh(dissemination, len(self._nodes), streams)
        self._mesh_peers = [] if self._mesh is None else self._mesh.peers()
        if self._mesh is not None:
            key = streams.key("validators/relays")
            paths.floods = FloodPeers(dissemination, self._mesh_peers, key)
        self._mesh_revision = (-1, -1)
        """The revision of the paths whose windows the mesh has."""
        self._members = list(range(len(self._nodes)))
        self._order_key = streams.key("validators/broadcast-order")
        self._ballot_groups = BallotGroups(len(self._nodes))

    def is_relayed(self, message: Message) -> bool:
        """Return whether a broadcast of this message may travel through other validators."""
        how = self._dissemination
        if isinstance(how, Mesh) or self._paths.overlay is not None:
            return True
        return not isinstance(how, Star) and isinstance(message, _SPREAD)

    def is_coded(self, message: Message) -> bool:
        """Return whether a broadcast travels as erasure-coded chunks."""
        return isinstance(self._dissemination, Coded) and isinstance(message, _SPREAD)

    def broadcast(
        self, source: Node, effect: Broadcast, message: Message, size_bytes: int, ready_ns: int
    ) -> None:
        """Send `message`, which is that of `effect` with its signature, to every other node."""
        source.sequence += 1
        number = source.id << 32 | source.sequence
        how = self._dissemination
        sent = self._outbound.transmission_of(source.id, message, size_bytes)
        if effect.hop_delays_ns:
            held = effect.hop_delays_ns
            sent.hop_delays_ns = {to: NEVER if ns is None else ns for to, ns in held}
        if self.coding is not None and self.is_coded(message) and sent.refusal is None:
            self.coding.spread(source, sent, number, ready_ns)
            return
        if self._paths.floods is not None and not self._is_computed(sent):
            sent.way = Flooding(source.id, {source.id})
            peers = self._paths.floods.shuffled_peers(source, source.id)
            self._outbound.send_first_hops(source, sent, peers, ready_ns)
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
        self._outbound.send_first_hops(source, sent, targets, ready_ns)

    def _is_computed(self, sent: Transmission) -> bool:
        """Return whether a broadcast floods a random mesh, and nothing needs its single hops.

        A long message shares its links over time, and attackers' rules have a state that each hop
        changes.
        """
        if self._mesh is None or sent.size_bytes > BURST_BYTES:
            return False
        tampering = self._paths.tampering
        return tampering is None or not tampering.is_acting()

    def _send_to_all(self, source: Node, sent: Transmission, number: int, ready_ns: int) -> None:
        """Send a copy to every other node without relays."""
        many = len(self._members) > FEW
        if many and not self._wire.is_traced:
            honest = source.attacked is None and sent.refusal is None
            if honest and self._receiver.is_trusted(source.id, sent.message):
                self._ballot_groups.enrol(sent)
        draws = self._draws[source.id]
        if self._mesh is not None:
            flood = CallbackTransfer(0, _MESH, self._flood, (source, sent, number))
            source.uplink.submit(flood, ready_ns)
        elif sent.hop_delays_ns is not None:
            self._outbound.send_first_hops(source, sent, self._others(source, number), ready_ns)
        elif self._outbound.members_first or self.priorities is not None:
            self._send_by_priority(source, sent, number, ready_ns)
        elif many and IS_PACKED:
            self._outbound.fan_out(source, sent, draws.order(source.sequence), ready_ns)
        elif many or is_statement(sent.message):
            targets, bits, delays = draws.sample_broadcast(source.sequence)
            source.sequence += 1
            self._outbound.submit_drawn(source, sent, targets, ready_ns, bits, delays)
        else:
            self._outbound.fan_out(source, sent, self._others(source, number), ready_ns)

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
        if not self._outbound.members_first:
            self._outbound.fan_out(source, sent, order, ready_ns)
            return
        uplink = self._outbound.fair_uplinks[source.id]
        members, candidates = uplink.ranks().receivers(order)
        self._outbound.fan_out(source, sent, members, ready_ns)
        for to in candidates:
            uplink.take(to, sent, to, ready_ns)

    def _flood(self, broadcast: tuple[Node, Transmission, int], has_left: bool) -> None:
        """Broadcast over the peer graph: each validator gets the first copy that would reach it."""
        (source, sent, number) = broadcast
        mesh = self._mesh
        if mesh is None or not has_left:
            return
        size = sent.size_bytes
        now = self._queue.now_ns
        paths = self._paths
        draws = self._draws[source.id]
        ruled = None
        if paths.has_rules:
            ruled = mesh.apply_rules(paths.active_rules(now), paths, draws.regions, number, now)
        sending_ns = self._sending_ns(mesh, source, size, ruled)
        hops = mesh.hops_ns(self._paths.tables, draws.regions, number, sending_ns)
        if ruled is not None:
            hops += ruled.added_ns
        if sent.hop_delays_ns is not None:
            mesh.hold_back(hops, source.id, sent.hop_delays_ns)
        self._update_windows(mesh)
        relaying = [node.up and bool(node.relays_to([source.id], now)) for node in self._nodes]
        relaying[source.id] = source.up
        departure = Departure(self._outbound.connections, source, sent, self._members)
        departure.started_ns = now - int(sending_ns[source.id])
        departure.delays_ns = arrivals_ns = mesh.arrivals_ns(source.id, hops, relaying, size, now)
        departure.bits = [draws.bits(to, number & _SEQUENCE_MASK) for to in self._members]
        if (windows := self._outbound.connections.windows) is not None:
            relays = [i for i in self._members if relaying[i] and arrivals_ns[i] < UNREACHED]
            windows.on_computed_flood(relays, self._mesh_peers)
        stalled: list[tuple[int, int]] = []
        if ruled is not None and self._outbound.connections.outages is not None:
            stalled = [edge for edge in mesh.blocked_edges(ruled) if relaying[edge[0]]]
        self._wire.launch_flood(departure, unreached_are_lost=ruled is not None and not stalled)
        if stalled:
            self._queue_on_stalled(sent, stalled, arrivals_ns)

    def _update_windows(self, mesh: PeerGraph) -> None:
        """Give a mesh the current round trips and TCP windows, if the paths have changed."""
        windows = self._outbound.connections.windows
        revision = self._paths.revision(self._queue.now_ns)
        if windows is not None and revision != self._mesh_revision:
            self._mesh_revision = revision
            senders = [windows.of_sender(node) for node in self._members]
            mesh.set_windows([s.trips_ns for s in senders], [s.most_bytes for s in senders])

    def _queue_on_stalled(
        self, sent: Transmission, edges: list[tuple[int, int]], arrivals_ns: list[int]
    ) -> None:
        """Hand a computed flood to stalled connections, from which it later spreads hop by hop."""
        reached = {node for node in self._members if arrivals_ns[node] < UNREACHED}
        held_ns = sent.hop_delays_ns or {}
        for relay, to in edges:
            delay_ns = held_ns.get(to, 0) if relay == sent.sender else arrivals_ns[relay]
            if relay in reached and to != sent.sender and delay_ns < NEVER:
                onward = sent.copy()
                onward.way = Flooding(relay, reached)
                when_ns = self._queue.now_ns + delay_ns
                self._outbound.fan_out_later(self._nodes[relay], onward, to, when_ns)

    def _sending_ns(
        self, mesh: PeerGraph, source: Node, size_bytes: int, ruled: RuledEdges | None
    ) -> I64:
        """Return how long each validator transmits a message to the peers that it can reach."""
        copy_ns = np.array([node.uplink.service_ns(size_bytes) for node in self._nodes], np.int64)
        peers = mesh.open_peers([node.up for node in self._nodes], ruled)
        flow_ns = serialisation_ns(size_bytes, source.uplink.flow_bits_per_s)
        return np.asarray(np.maximum(copy_ns * peers, flow_ns), np.int64)

    def route(self, node: Node, sent: Transmission) -> None:
        if (hop := self._outbound.next_hop(node, sent, sent.way)) != NO_HOP:
            self._outbound.forward(node, sent, [hop])

    def relay(self, node: Node, sent: Transmission) -> None:
        """Forward a received broadcast to the node's children, or flood it on to its peers."""
        if sent.relay is not None:
            self._relay_to_children(node, sent, sent.relay)
        floods = self._paths.floods
        if floods is not None and sent.verified and isinstance(way := sent.way, Flooding):
            way.reached.add(node.id)
            onward = sent.copy()
            onward.way = Flooding(node.id, way.reached)
            self._outbound.forward(node, onward, floods.shuffled_peers(node, way.peer))

    def _relay_to_children(self, node: Node, sent: Transmission, relay: BroadcastRelay) -> None:
        """Forward a new broadcast along its tree or by gossip."""
        node.relayed.add(relay.message)
        if relay.children is not None:
            targets = relay.children.get(node.id, [])
        else:
            targets = gossip_peers(
                self._members, node.id, relay.fanout, self._order_key, relay.message
            )
        self._outbound.forward(node, sent, targets)
