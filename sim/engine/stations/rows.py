"""Record the load on validators' links and CPUs in the table `stations`.

A station is a queue with its servers, such as a CPU with its workers. A lane is the share of a
station for one class of traffic: consensus, agents or clients' batches.
"""

from __future__ import annotations

from sim.engine.events.row_stream import RowStream
from sim.engine.links.lanes import Lane
from sim.engine.stations.stage import Stage
from sim.engine.transport.node import Node
from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of
from sim.world.network.stations import Cpu


class StationSums:
    """A validator's link or CPU, and the part of its load counters that is already recorded."""

    __slots__ = ("busy_ns", "lane", "name", "node", "served", "servers", "station", "wait_ns")

    def __init__(
        self, name: str, lane: str, node: int, station: Lane | Cpu | Stage, servers: int
    ) -> None:
        self.name = name
        self.lane = lane
        self.node = node
        self.station = station
        self.servers = servers
        self.served = self.busy_ns = self.wait_ns = 0


def done_ns(station: Lane | Cpu | Stage, servers: int, now_ns: int) -> int:
    """Return the busy time of a station up to now, without the work that is still queued."""
    if isinstance(station, Lane):
        return station.busy_until(now_ns)
    return station.busy_ns - servers * station.backlog_ns(now_ns)


class StationRows:
    """Records the jobs served, busy time and waiting time of each link and CPU, per second.

    Work counts in the second in which it is done, so queued work belongs to later seconds.
    """

    def __init__(self, rows: RowStream, sums: list[StationSums]) -> None:
        self._rows = rows
        self._sums = sums
        self._closed_ns = 0

    def close_second(self, now_ns: int) -> None:
        """Write the second that ends with `now_ns`; idle links and CPUs have no row."""
        second = (now_ns - 1) // SECOND_NS
        span_ns = now_ns - self._closed_ns
        self._closed_ns = now_ns
        rows: list[tuple[object, ...]] = []
        for sums in self._sums:
            station = sums.station
            done = done_ns(station, sums.servers, now_ns) - sums.busy_ns
            served = station.served - sums.served
            if served or (done > 0 and span_ns):
                done = min(max(0, done), sums.servers * span_ns)
                waited = station.wait_ns - sums.wait_ns
                rows.append((second, sums.name, sums.lane, sums.node, served, done, waited, -1, 0))
                sums.served = station.served
                sums.wait_ns = station.wait_ns
                sums.busy_ns += done
        self._rows.append_rows("stations", table_of("stations").names, rows)


def stations_of(nodes: list[Node]) -> list[StationSums]:
    """Return the links and the consensus CPU of every validator."""
    return [
        sums
        for node in nodes
        for sums in (
            StationSums("uplink", "consensus", node.id, node.uplink, 1),
            StationSums("downlink", "consensus", node.id, node.downlink, 1),
            StationSums("cpu", "consensus", node.id, node.cpu, node.cpu.workers),
            # Only batches of clients use this lane: the agent model has its own.
            StationSums("uplink", "batches", node.id, node.links[0].agents, 1),
            StationSums("downlink", "batches", node.id, node.links[1].agents, 1),
        )
    ]
