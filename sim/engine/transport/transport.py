"""Carry messages between validators: uplink, network, downlink and signature verification.

The transport models all the time between an effect and the event that it causes at a peer. It looks
only at a message's size and signatures. This module holds what its parts share, and a message
passes these in order:

1. `broadcasts` chooses the receivers of a broadcast.
2. `outbound` signs the message, and queues it on the uplink as a `Departure`. `connections` takes
   out the copies for peers that are down or cut off.
3. `wire` makes a `QueuedCopy` for each receiver when the last bit has left, and delays or drops it
   as `paths` says.
4. `inbound` takes the copy through the downlink and the CPU to the validator.

`sim.engine.links` says how messages share a link. Those from one validator to another keep their
order, unless a link rule delays one of them.

Among more than `FEW` validators, the copies of a broadcast travel as one `CopiesInFlight`. A ballot
that changes nothing but a count waits in a buffer (see `ballots`) instead of the event queue. Both
keep each copy's time and turn, so the order of all events is the same as without them. Copies that
reach one receiver in the same nanosecond exchange their turns at random (see `ties`).

A core is a validator's protocol state machine. A copy is one message on its way to one receiver.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.engine.events.loop import Loop
from sim.engine.links.under_way import UnderWay
from sim.engine.transport.broadcasts import Broadcasts
from sim.engine.transport.bulk_counting import BulkCounting
from sim.engine.transport.coding import Coding
from sim.engine.transport.connections.connections import Connections
from sim.engine.transport.connections.order import MessageOrder
from sim.engine.transport.connections.repeats import Repeats
from sim.engine.transport.copies import Departure, QueuedCopy
from sim.engine.transport.draws import SenderDraws
from sim.engine.transport.fair_queues import FairQueues
from sim.engine.transport.in_flight import NodeSnapshot
from sim.engine.transport.inbound import Inbound
from sim.engine.transport.message_trace import MessageTrace
from sim.engine.transport.node import Node
from sim.engine.transport.outbound import Outbound
from sim.engine.transport.overlay import Floods
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.ties import Ties
from sim.engine.transport.traffic import ConsensusTraffic, Flow
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.wire import Wire
from sim.monitor.peers import PeerBounds
from sim.protocol.limits import OVER_SHARE, Limits
from sim.protocol.messages import (
    Message,
)
from sim.scenario.sections.connections import ConnectionSettings
from sim.scenario.sections.dissemination import Dissemination
from sim.world.chance import Chance
from sim.world.crypto.costs import CostModel
from sim.world.network.tables import NetworkTables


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

    def __init__(
        self,
        *,
        env: Loop,
        nodes: list[Node],
        tables: NetworkTables,
        costs: CostModel,
        paths: NetworkPaths,
        dissemination: Dissemination,
        chance: Chance,
        traffic: ConsensusTraffic,
        receiver: MessageReceiver,
        limits: Limits,
        bounds: PeerBounds,
        aggregate_ns: int | None = None,
        connections: ConnectionSettings | None = None,
    ) -> None:
        self.queue = env.queue
        self.nodes = nodes
        self.tables = tables
        self.costs = costs
        self.aggregate_ns = aggregate_ns
        self.paths = paths
        self.traffic = traffic
        self.receiver = receiver
        self.limits = limits
        self.bounds = bounds
        bounds.watch(limits, [node.validator for node in nodes])
        self.floods: Floods | None = None
        """Floods broadcasts over the graph of peers, or over a random mesh."""
        self.coding: Coding | None = None
        self.trace: MessageTrace | None = None
        """Records single messages; None if nothing does."""
        self.multiplied_bytes = 0
        """Bytes of copies that pass no uplink: duplicates, and those of a computed flood."""
        self.sliced_bytes = 0
        """Bytes that uplinks have sent of copies whose last bit has not left."""
        self.own_flow = Flow("own", 1)
        """Counts a node's messages to itself. These counts are never recorded."""
        self.regions = np.array([node.region for node in nodes], dtype=np.int64)
        self.snapshot = NodeSnapshot(nodes)
        self.draws = [SenderDraws(node.id, self.regions, tables, costs, chance) for node in nodes]
        self.order = MessageOrder(len(nodes))
        self.under_way = UnderWay(self.queue)
        self.fair_queues = [
            FairQueues(self, node, limits) for node in nodes if limits.stakeless_ppm
        ]
        self.broadcasts: Broadcasts = Broadcasts(self, dissemination, chance)
        self.outbound: Outbound = Outbound(self)
        self.wire: Wire = Wire(self)
        self.ties: Ties = Ties(self)
        self.inbound: Inbound = Inbound(self)
        self.bulk: BulkCounting = BulkCounting(self)
        self.connections: Connections = Connections(self, connections or ConnectionSettings())
        self.repeats: Repeats = Repeats(self)
        paths.watch(self.queue)

    def pair_of(self, source: Node, target: Node) -> int:
        """Return the index under which `traffic` counts the two validators' regions."""
        return source.region * self.traffic.regions + target.region

    def withhold(self, source: Node, to: int, sent: Transmission, reason: str) -> None:
        """Count a reply or a forwarded copy that is never sent."""
        pair = self.pair_of(source, self.nodes[to])
        sent.flow.offer(pair, 0)
        self.traffic.lost(reason, sent.flow, pair, 0)
        if reason == OVER_SHARE and self.fair_queues:
            self.receiver.suspect(source, to if sent.relay is None else sent.sender, reason)

    def relocate(self, node: Node, region: int) -> None:
        """Move a validator that does not run now to another region."""
        node.region = region
        self.regions[node.id] = region
        self.snapshot = NodeSnapshot(self.nodes)
        for draws in self.draws:
            draws.moved()
        for source in self.nodes:
            for transfer in source.uplink.transfers():
                if isinstance(transfer, Departure) and transfer.reception is not None:
                    transfer.bits = None  # The last bit of a long message draws its delay anew.

    def lose(self, event: QueuedCopy, reason: str) -> None:
        """Count a copy that will not reach its receiver's state machine."""
        sent = event.transmission
        if sent.flow is self.own_flow:
            return
        if self.trace is not None:
            self.trace.ended(event, self.queue.now_ns, "dropped", reason)
        self.traffic.lost(reason, sent.flow, event.pair, sent.size_bytes)
        if reason == OVER_SHARE and self.fair_queues:
            self.receiver.suspect(event.receiver, sent.sender, reason)

    def forget(self, node: Node) -> None:
        """Forget what a node that has just crashed has verified, and close its connections."""
        self.inbound.forget(node)
        self.order.close(node.id)
        self.connections.crashed(node)
        self.under_way.crashed(node.id)
        self.snapshot = NodeSnapshot(self.nodes)
        self.bulk.stopped(node)

    def freeze(self, node: Node) -> None:
        """Pause a running validator. Whatever reaches it waits until it continues."""
        self.bulk.stopped(node)
        node.is_frozen = True
        # A new snapshot makes a graph of peers review its routes.
        self.snapshot = NodeSnapshot(self.nodes)
