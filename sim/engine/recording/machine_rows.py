"""Record what crosses each validator's link, and how busy the validator that leads is.

The agent model adds its own bytes to the table `machines`. `sim.engine.judging.machine_use` reads
both tables.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any

from sim.engine.events.row_stream import RowStream
from sim.engine.stations.rows import done_ns
from sim.engine.transport.node import Node
from sim.protocol.types import Block
from sim.protocol.units import PPM, SECOND_NS
from sim.record.tables.definitions import table_of

_COLUMNS = (
    *("second", "node", "link_bytes", "sent_bytes", "received_bytes"),
    *("to_users_bytes", "from_users_bytes", "agents"),
)


class MachineRows:
    """Writes the capacity of each link per second, and its bytes of consensus and transactions.

    `submitted` returns the bytes of clients that have reached each validator up to a time, if any.
    `shares_ppm` are the largest shares of a link that consensus and transaction batches can get.
    """

    def __init__(
        self,
        rows: RowStream,
        nodes: list[Node],
        submitted: Callable[[int], list[int]],
        shares_ppm: tuple[int, int],
    ) -> None:
        self._rows = rows
        self._nodes = nodes
        self._submitted = submitted
        self._shares_ppm = shares_ppm
        self._recorded = [[[0, 0], [0, 0]] for _ in nodes]
        """What has been recorded for each validator, direction and lane."""
        self._copied = [[0, 0] for _ in nodes]
        """The bytes of the agents' transaction batches, for each validator and direction."""
        self._capacity_bytes = [0] * len(nodes)
        self._submitted_bytes = [0] * len(nodes)
        self._closed_ns = self._flooded_bytes = 0
        self.leaders = LeaderRows(rows, nodes)

    def add_copies(self, links: Mapping[str, Any]) -> None:
        """Add the bytes of the agents' transaction batches to each validator's link totals."""
        columns = (links[name].tolist() for name in ("node", "sent_bytes", "received_bytes"))
        for node, sent, received in zip(*columns, strict=True):
            self._copied[node][0] += sent
            self._copied[node][1] += received

    def close_second(self, now_ns: int, flooded_bytes: int = 0) -> None:
        """Write the second that ends with `now_ns`.

        `flooded_bytes` is what the computed floods of a random mesh have carried so far. They have
        no single hops, so the validators that are up get equal shares of it.
        """
        second = (now_ns - 1) // SECOND_NS
        span_ns = now_ns - self._closed_ns
        self.leaders.close_second(now_ns)
        if not span_ns:
            return
        capacities = [node.links[0].capacity_bytes(now_ns) for node in self._nodes]
        submitted = self._submitted(now_ns) or self._submitted_bytes
        relays = [node.up for node in self._nodes]
        relayed = (flooded_bytes - self._flooded_bytes) // max(1, sum(relays))
        rows = []
        self._flooded_bytes = flooded_bytes
        for node in range(len(self._nodes)):
            capacity = capacities[node] - self._capacity_bytes[node]
            sent = self._take_bytes(node, 0, capacity, now_ns)
            received = self._take_bytes(node, 1, capacity, now_ns)
            sent += relayed if relays[node] else 0
            from_clients = submitted[node] - self._submitted_bytes[node]
            rows.append((second, node, capacity, sent, received, 0, from_clients, 0))
        self._rows.append_rows("machines", _COLUMNS, rows)
        self._capacity_bytes = capacities
        self._submitted_bytes = submitted
        self._closed_ns = now_ns

    def _take_bytes(self, node: int, way: int, capacity: int, now_ns: int) -> int:
        """Return the bytes that have passed one direction of a link since the last call.

        Some are counted only with their last bit. What exceeds a lane is kept for the next second.
        """
        link = self._nodes[node].links[way]
        batches = link.agents.passed_bytes(now_ns) + self._copied[node][way]
        recorded = self._recorded[node][way]
        totals = [link.consensus.passed_bytes(now_ns), batches]
        if totals == recorded:
            return 0
        before = sum(recorded)
        for lane, total in enumerate(totals):
            most = -(-capacity * self._shares_ppm[lane] // PPM)
            recorded[lane] += min(max(0, total - recorded[lane]), most)
        return sum(recorded) - before


class LeaderRows:
    """Writes the work that validators do as leaders of a chain.

    A leader uses its uplink from its proposal until the next one. It uses its downlink and its CPU
    from the previous proposal until its own, because it collects the votes then.
    """

    def __init__(self, rows: RowStream, nodes: list[Node]) -> None:
        self._rows = rows
        self._nodes = nodes
        self._busy_ns: Counter[tuple[int, str, int]] = Counter()
        """The work that has no row yet, by second, class of station and validator."""
        self._leader: Node | None = None
        self._proposed_ns = self._uplink_ns = 0
        # The work that each validator had done at the time of the last proposal.
        self._cpus_ns = [0] * len(nodes)
        self._downlinks_ns = [0] * len(nodes)

    def on_proposed(self, block: Block, now_ns: int) -> None:
        """End the turn of the last leader, and begin that of the block's proposer."""
        if not 0 <= (node := block.proposer) < len(self._nodes):
            return
        self._count_leader_uplink_time(now_ns)
        cpus = [done_ns(each.cpu, each.cpu.workers, now_ns) for each in self._nodes]
        downlinks = [each.downlink.busy_until(now_ns) for each in self._nodes]
        self._spread("cpu", node, cpus[node] - self._cpus_ns[node], now_ns)
        self._spread("downlink", node, downlinks[node] - self._downlinks_ns[node], now_ns)
        self._leader = self._nodes[node]
        self._cpus_ns = cpus
        self._downlinks_ns = downlinks
        self._proposed_ns = now_ns
        self._uplink_ns = self._leader.uplink.busy_until(now_ns)

    def _count_leader_uplink_time(self, now_ns: int) -> None:
        """Add the leader's uplink busy time since the previous call to the current second."""
        if self._leader is not None:
            busy_ns = self._leader.uplink.busy_until(now_ns)
            key = (now_ns - 1) // SECOND_NS, "uplink", self._leader.id
            self._busy_ns[key] += busy_ns - self._uplink_ns
            self._uplink_ns = busy_ns

    def _spread(self, station: str, node: int, busy_ns: int, now_ns: int) -> None:
        """Divide some work evenly among the seconds since the previous proposal."""
        from_ns = self._proposed_ns
        while from_ns < now_ns:
            second = from_ns // SECOND_NS
            to_ns = min(now_ns, (second + 1) * SECOND_NS)
            part_ns = busy_ns * (to_ns - from_ns) // (now_ns - self._proposed_ns)
            self._busy_ns[second, station, node] += part_ns
            from_ns = to_ns

    def close_second(self, now_ns: int) -> None:
        """Write the work that is known by `now_ns`."""
        self._count_leader_uplink_time(now_ns)
        rows = [(*key, busy_ns) for key, busy_ns in self._busy_ns.items() if busy_ns > 0]
        self._rows.append_rows("leaders", table_of("leaders").names, rows)
        self._busy_ns.clear()
