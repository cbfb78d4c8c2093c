"""The reference model's stations (queues with servers), one of each class at every node.

This module also fixes the order in which the stages run within one instant.
"""

from __future__ import annotations

from itertools import chain

from sim.world.agents import kinds
from sim.world.agents.parameters import AgentParameters, Link, Workers, per_node
from sim.world.agents.tables import RECEIVED_BYTES, SENT_BYTES
from tests.world.agents.reference.lanes import DOWN, UP, MeterReference
from tests.world.agents.reference.parts import Clock, Ledgers, ReferenceStation

# The order within one instant. SimPy's own events have the priorities 0 (urgent) and 1 (normal).
INGRESS, DESK, CACHE, SHARD, BATCH, BATCH_TIMER, UPLINK, DOWNLINK = range(11, 19)
RELAY, REBATCH, REBATCH_TIMER, RELAY_UPLINK, RELAY_DOWNLINK, EGRESS, STORE = range(19, 26)
PAYLOAD, PAYLOAD_TIMER, COPY_DOWNLINK, COPY_UPLINK, COPY_CPU, SETTLE, FAULTS = range(26, 33)


class StationsReference:
    """All stations, by class and node. The relay stations stay idle if there are no relays."""

    def __init__(
        self,
        env: Clock,
        ledgers: Ledgers,
        p: AgentParameters,
        down: list[bool],
        meter: MeterReference | None,
    ) -> None:
        self._p = p
        self._built = (env, ledgers, down)
        self._nodes = range(len(p.node_region))
        make = self._station_per_node
        self.ingress = make("ingress", INGRESS, p.ingress, kinds.INGRESS_FULL)
        self.shard = make("shard", SHARD, p.directory, kinds.LOOKUP_FAILED)
        self.uplink = make("uplink", UPLINK, p.uplink, kinds.UPLINK_FULL)
        self.downlink = make("downlink", DOWNLINK, p.downlink, kinds.DOWNLINK_FULL)
        self.egress = make("egress", EGRESS, p.egress, kinds.EGRESS_FULL)
        self.relay = make("relay", RELAY, p.onward.station, kinds.RELAY_FULL)
        self.relay_uplink = make("relay_uplink", RELAY_UPLINK, p.onward.uplink, kinds.UPLINK_FULL)
        self.relay_downlink = make(
            "relay_downlink", RELAY_DOWNLINK, p.onward.downlink, kinds.DOWNLINK_FULL
        )
        endless = Link(bits_per_s=1, queue=kinds.NEVER)
        self.copy_uplink = make("uplink", COPY_UPLINK, endless, 0)
        self.copy_downlink = make("downlink", COPY_DOWNLINK, endless, 0)
        self.copy_cpu = make("cpu", COPY_CPU, endless, 0)
        for station in (*self.copy_uplink, *self.copy_downlink, *self.copy_cpu):
            station.of_copies = True
        for node, workers in enumerate(per_node(p.dissemination.workers, len(self._nodes))):
            self.copy_cpu[node].workers = workers
        self._ups = (self.uplink, self.relay_uplink, self.copy_uplink)
        self._downs = (self.downlink, self.relay_downlink, self.copy_downlink)
        self._workers = (self.ingress, self.shard, self.egress, self.relay, self.copy_cpu)
        for way, links, column in (
            (UP, self._ups, SENT_BYTES),
            (DOWN, self._downs, RECEIVED_BYTES),
        ):
            for station in chain(*links):
                station.meter = meter
                station.way = way
                station.link_column = column

    def _station_per_node(
        self, name: str, priority: int, what: Workers | Link, full: int
    ) -> list[ReferenceStation]:
        env, ledgers, down = self._built
        return [
            ReferenceStation(
                env,
                ledgers,
                place=kinds.STATION_CLASSES.index(name),
                node=node,
                priority=priority,
                servers=1 if isinstance(what, Link) else self._p.servers_at(name, what)[node],
                limit=what.queue,
                full=full,
                down=down,
            )
            for node in self._nodes
        ]

    def throttle(self, node: int, service_ppm: int, links_ppm: int) -> None:
        """Scale a node's service and transmission times, for jobs that start from now on."""
        for workers in self._workers:
            workers[node].factor_ppm = service_ppm
        for links in (*self._ups, *self._downs):
            links[node].factor_ppm = links[node].reserved_ppm = links_ppm

    def set_rates(self, uplink_ppm: tuple[int, ...], downlink_ppm: tuple[int, ...]) -> None:
        """Scale transmission times by node and direction, for jobs that start from now on."""
        for way, rates in ((self._ups, uplink_ppm), (self._downs, downlink_ppm)):
            for links in way:
                for node, ppm in enumerate(rates):
                    links[node].factor_ppm = ppm

    def crash(self, node: int) -> None:
        """Drop the jobs that are waiting or in service at a node."""
        for stations in (*self._workers, *self._ups, *self._downs):
            stations[node].crash()
