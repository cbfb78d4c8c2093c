"""Assemble the pipeline that carries messages between validators.

The transport models the time from a validator's decision to send until its peer handles the
message, based only on the message's size and signatures. A *copy* is one message on its way to one
receiver. It passes these stages, each of which imports only later ones:

1. `broadcasts` chooses the receivers, and `coding` erasure-codes blocks.
2. `outbound` signs the message and applies the sender's rate limits.
3. `connections` queues it on the uplink as a `Departure`, subject to outages and TCP windows.
4. `wire` delays or drops each copy as `paths` says, and schedules its arrival as a `QueuedCopy`.
5. `inbound` takes the copy through the downlink and signature verification to the validator.

A relay passes what it has received back to the first stage, through `Forwarder` and
`ChunkCollector`. `sim.engine.links` divides a link's bandwidth. Messages on one connection keep
their order, unless a link rule delays one of them.

Two optimisations apply among more than `FEW` validators: a broadcast takes one entry in the event
queue (`in_flight`), and votes are counted in bulk (`ballots`). Neither changes the order of events.
"""

from __future__ import annotations

import numpy as np

from sim.engine.events.loop import Loop
from sim.engine.links.under_way import UnderWay
from sim.engine.transport.accounts import MessageAccounts, MessageTrace
from sim.engine.transport.broadcasts import Broadcasts
from sim.engine.transport.bulk_counting import BulkCounting
from sim.engine.transport.coding import Coding
from sim.engine.transport.connections.connections import Connections
from sim.engine.transport.copies import Departure
from sim.engine.transport.draws import SenderDraws
from sim.engine.transport.in_flight import NodeSnapshot
from sim.engine.transport.inbound import Inbound
from sim.engine.transport.node import MessageReceiver, Node
from sim.engine.transport.order import MessageOrder, Ties
from sim.engine.transport.outbound import Outbound
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.traffic import ConsensusTraffic
from sim.engine.transport.wire import Wire
from sim.monitor.peers import PeerBounds
from sim.protocol.limits import Limits
from sim.scenario.model import Scenario
from sim.scenario.sections.connections import PLAIN
from sim.scenario.sections.dissemination import Coded
from sim.world.chance import Chance
from sim.world.crypto import schemes
from sim.world.crypto.costs import CostModel

Stages = tuple[type[Broadcasts], type[Outbound], type[Inbound]]


class Transport:
    """The pipeline's stages, connected to each other. Verified messages go to `receiver`.

    `stakes` has one entry for each node, and `costs` are those of `crypto.costs`. `bounds` is the
    monitor that checks the effect of `limits`.
    """

    def __init__(
        self,
        receiver: MessageReceiver,
        *,
        env: Loop,
        scenario: Scenario,
        stakes: list[int],
        costs: CostModel,
        paths: NetworkPaths,
        streams: Chance,
        traffic: ConsensusTraffic,
        trace: MessageTrace | None,
        limits: Limits,
        bounds: PeerBounds,
        order: MessageOrder,
        has_bulk_traffic: bool,
        stages: Stages = (Broadcasts, Outbound, Inbound),
    ) -> None:
        self.queue = queue = env.queue
        self.nodes = nodes = paths.nodes
        self.tables = paths.tables
        self.paths = paths
        self.traffic = traffic
        self._order = order
        sizes, costs, aggregate_ns = schemes.sizes_and_costs(scenario.signatures, costs)
        if (process := scenario.validators.process) is not None:
            costs = costs.scaled(process.sign_ns, process.verify_ns)
        self._regions = np.array([node.region for node in nodes], dtype=np.int64)
        draws = [SenderDraws(node.id, self._regions, self.tables, costs, streams) for node in nodes]
        self._draws = draws
        self.under_way = UnderWay(queue)
        reports_to = receiver if limits.stakeless_ppm else None
        self.accounts = accounts = MessageAccounts(queue, nodes, traffic, reports_to, trace)

        broadcasts, outbound, inbound = stages
        # Rounds in lockstep have an order of their own, which scripts rely on.
        ties = Ties(queue, streams.key("validators/ties") if scenario.lockstep is None else None)
        splits = scenario.validators.parallel_verification
        shared = queue, paths, accounts
        self.inbound: Inbound = inbound(
            *shared, receiver, order, limits, bounds, costs, aggregate_ns, ties, splits
        )
        self.bulk = BulkCounting(queue, nodes, self.inbound, receiver)
        self.wire = wire = Wire(*shared, self.inbound, order, draws, self.under_way)
        tcp = scenario.network.connections or PLAIN
        self.connections = Connections(*shared, wire, tcp, has_bulk_traffic)
        aggregates = aggregate_ns is not None
        self.outbound: Outbound = outbound(
            *shared, self.connections, draws, limits, bounds, costs, aggregates
        )
        how = scenario.consensus.dissemination
        coding = None
        if isinstance(how, Coded):
            later = self.outbound, self.connections.repeats, self.inbound
            key = streams.key("validators/relays")
            signs = how.signs_slices(scenario.protocol.kind)
            coding = Coding(*shared, *later, how, stakes, sizes, key, signs)
        priorities = stakes if scenario.network.sending == "by_stake" else None
        self.broadcasts: Broadcasts = broadcasts(
            queue, paths, self.outbound, wire, draws, receiver, how, streams, coding, priorities
        )
        self.inbound.forwarder = self.broadcasts
        self.inbound.collector = coding
        bounds.watch(limits, [node.validator for node in nodes])
        paths.announce()

    def relocate(self, node: Node, region: int) -> None:
        """Move a stopped validator to another region."""
        self.paths.relocate(node, region)
        self._regions[node.id] = region
        self._on_node_changed()
        for draws in self._draws:
            draws.discard_ahead()
        for source in self.nodes:
            for transfer in source.uplink.transfers():
                if isinstance(transfer, Departure) and transfer.reception is not None:
                    transfer.bits = None  # The last bit of a long message samples a new delay.

    def on_crash(self, node: Node) -> None:
        """Clear a crashed validator's certificate cache, and close its connections."""
        self.inbound.on_crash(node)
        self._order.close(node.id)
        self.connections.on_crash(node)
        self.under_way.on_crash(node.id)
        self._on_node_changed()
        self.bulk.on_stop(node)

    def freeze(self, node: Node) -> None:
        """Pause a running validator. Incoming messages wait until it resumes."""
        self.bulk.on_stop(node)
        node.is_frozen = True
        self._on_node_changed()

    def _on_node_changed(self) -> None:
        """Refresh the wire's snapshot of the nodes, and invalidate the peer graph's routes."""
        self.wire.snapshot = NodeSnapshot(self.nodes)
        if self.paths.overlay is not None:
            self.paths.overlay.invalidate_routes()
