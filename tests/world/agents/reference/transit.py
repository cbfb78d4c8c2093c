"""The reference model's batches between gateways, with one SimPy process per closed batch."""

from __future__ import annotations

from typing import TYPE_CHECKING

import simpy

from sim.protocol.units import PPM
from sim.world.agents import draws
from sim.world.agents.kinds import CRASH
from sim.world.agents.parameters import per_node
from sim.world.chance import mix
from tests.world.agents.reference.parts import (
    Lost,
    Message,
    OpenBatch,
    OrderedStage,
    QueuedJob,
    Steps,
    at_priority,
)

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference


class TransitReference:
    """The message batches between gateways, on their first hop or on the relayed second one."""

    def __init__(self, model: Reference, priorities: tuple[int, int], *, second: bool) -> None:
        self.model = model
        self.p = model.p
        self.env = model.env
        self.second = second
        stations = model.stations
        self.uplink = stations.uplink
        self.downlink = stations.downlink
        links = (self.p.uplink, self.p.downlink)
        if second:
            relay = self.p.onward
            self.uplink = stations.relay_uplink
            self.downlink = stations.relay_downlink
            links = (relay.uplink, relay.downlink)
        self.bps = [per_node(link.bits_per_s, len(self.p.node_region)) for link in links]
        self.way = "relay" if second else "transit"
        adding, self.timing = priorities
        self.open: dict[tuple[int, int], OpenBatch] = {}
        self.batcher = OrderedStage(self.env, adding, self._add_to_batch)

    def join_batch(self, m: Message, gateway: int, host: int) -> simpy.Event:
        m.gateway = gateway
        return self.batcher.submit(m, host)

    def _add_to_batch(self, m: Message, host: int, event: simpy.Event) -> None:
        limits = self.p.batch
        pair = (m.gateway, host)
        batch = self.open.get(pair)
        if batch is None:
            batch = self.open[pair] = OpenBatch(m, self.p.batch_header_bytes)
            timer = at_priority(self.env, self.timing, limits.age_ns)
            timer.callbacks.append(lambda _, b=batch, w=pair: self._close_batch(w, b))
        batch.add(event, self.model.wire_bytes(m))
        if len(batch.members) >= limits.count or batch.size_bytes >= limits.size_bytes:
            self._close_batch(pair, batch)

    def _close_batch(self, pair: tuple[int, int], batch: OpenBatch) -> None:
        if self.open.get(pair) is batch:
            del self.open[pair]
            self.env.process(self._transmit_batch(pair, batch))

    def _transmit_batch(self, pair: tuple[int, int], batch: OpenBatch) -> Steps:
        gateway, host = pair
        m = batch.first.ident
        attempt = batch.attempt
        bits = batch.size_bytes * 8 * 10**9
        try:
            up = -(-bits // self.bps[0][gateway])
            yield self.uplink[gateway].serve(QueuedJob(m, attempt, up, batch))
            self.model.ledgers.count_batch(batch, self.env.now, self.second, (gateway, host))
            span = (self.env.now - up, self.env.now)
            late_ns = self.model.flows.late_ns((self.way, gateway, host), batch.size_bytes, span)
            crossing_ns = self.model.crossing_ns(gateway, host, m, attempt, self.way)
            yield self.env.timeout(late_ns + crossing_ns)
            down = -(-bits // self.bps[1][host])
            # The batch has flowed into the downlink for as long as the faster link needs for it.
            links = (self.uplink[gateway], self.downlink[host])
            lead_ns = min(up * links[0].factor_ppm, down * links[1].factor_ppm) // PPM
            yield links[1].serve(QueuedJob(m, attempt, down, batch, lead_ns=lead_ns))
        except Lost as loss:
            for event in batch.members:
                event.fail(Lost(loss.reason))
        else:
            for event in batch.members:
                event.succeed()

    def next_hop(self, gateway: int, host: int, attempt: int) -> int:
        """Return the end of a message's first hop: `host`, or an entry gateway of its region."""
        region = self.p.node_region
        if self.p.relay is None or region[gateway] == region[host]:
            return host
        entries = [g for g in self.p.gateways if region[g] == region[host]]
        key = self.model.keys["entry"]
        first = draws.scaled(mix(key, gateway, region[host]), len(entries)) + attempt
        turn = [entries[(first + i) % len(entries)] for i in range(len(entries))]
        up = [entry for entry in turn if not self.model.registry.known_down[entry]]
        if up and up[0] != turn[0]:
            self.model.ledgers.note("entered_elsewhere")
        return up[0] if up else turn[0]

    def crash(self, node: int) -> None:
        """Drop the open batches of a gateway."""
        for pair in [pair for pair in self.open if pair[0] == node]:
            for event in self.open.pop(pair).members:
                event.fail(Lost(CRASH))
