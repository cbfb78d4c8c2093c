"""Record the demand on the bandwidth-limited edges of a peer graph.

Consensus and clients' batches are each limited to an edge's bandwidth, and the agents' traffic is
not limited by it. Together they can therefore ask for more than it has.
`sim.engine.judging.machine_use` then reports an overload.
"""

from __future__ import annotations

from collections import Counter

from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of
from sim.record.tables.recorder import Sink
from sim.world.network.graphs import LinkGraph

Edge = tuple[int, int]


class EdgeUse:
    """The transmission time demanded of each directed edge, by second and lane."""

    def __init__(self, graph: LinkGraph) -> None:
        self.bits_per_s: dict[Edge, int] = {
            (a, b): own["bits_per_s"] for a, b, own in graph.edges.data() if "bits_per_s" in own
        }
        self._busy_ns: Counter[tuple[int, int, int, str]] = Counter()

    def count(self, edge: Edge, lane: str, size_bytes: int, from_ns: int, to_ns: int) -> None:
        """Count bytes that have crossed an edge at an even rate during a period."""
        if edge not in self.bits_per_s:
            return
        busy_ns = 8 * size_bytes * SECOND_NS // self.bits_per_s[edge]
        span_ns = to_ns - from_ns
        while from_ns < to_ns:
            second = from_ns // SECOND_NS
            until_ns = min(to_ns, (second + 1) * SECOND_NS)
            self._busy_ns[second, *edge, lane] += busy_ns * (until_ns - from_ns) // span_ns
            from_ns = until_ns

    def write(self, rows: Sink) -> None:
        """Write what has been counted since the last call to the table `edges`."""
        for key, busy_ns in (+self._busy_ns).items():
            values = (*key, busy_ns)
            rows.append_row("edges", **dict(zip(table_of("edges").names, values, strict=True)))
        self._busy_ns.clear()
