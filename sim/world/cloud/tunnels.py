"""The tunnels between cloud providers, as queues of bytes that are updated once per time step.

Consensus and the agent model are simulated separately within a step, so no queue can serve their
messages in one order. A tunnel is therefore a fluid queue: the bytes that entered during a step are
added to its backlog, and what its bandwidth carries in that step is subtracted. Everything that
enters in the next step waits for as long as that backlog takes to send.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from sim.world.cloud.settings import Tunnels
from sim.world.network.stations import serialisation_ns
from sim.world.network.tcp import SEGMENT_BYTES

STATION_PREFIX = "tunnel to "
"""A tunnel's class in the table `stations` is this text, followed by the name of its far end."""
LANE = "all"
"""A tunnel's lane in the table `stations`: all traffic classes share it."""


@dataclass(slots=True)
class Tunnel:
    """One direction of a tunnel, and its load since the last call of `take_load`."""

    source: str
    target: str
    bits_per_s: int
    pairs: list[tuple[int, int]] = field(default_factory=list)
    """The pairs of regions, by index, whose traffic it carries."""
    backlog_ns: int = 0
    packets: int = 0
    busy_ns: int = 0
    waited_ns: int = 0

    def carry(self, size_bytes: int, span_ns: int) -> None:
        """Advance the backlog and counters by a step of `span_ns` in which `size_bytes` entered."""
        packets = -(-size_bytes // SEGMENT_BYTES)
        self.packets += packets
        self.waited_ns += packets * self.backlog_ns
        work_ns = self.backlog_ns + serialisation_ns(size_bytes, self.bits_per_s)
        self.busy_ns += min(work_ns, span_ns)
        self.backlog_ns = max(0, work_ns - span_ns)

    def take_load(self) -> tuple[int, int, int]:
        """Return the packets that entered, the busy time and the packets' waits, and reset them."""
        load = self.packets, self.busy_ns, self.waited_ns
        self.packets = self.busy_ns = self.waited_ns = 0
        return load


def end_of(tunnels: Tunnels, site: str) -> str:
    """Return the region or provider at which the tunnels of a region, or of a zone in it, end."""
    return site.partition("/" if tunnels.between == "regions" else ":")[0]


def tunnels_between(tunnels: Tunnels, regions: Sequence[str]) -> list[Tunnel]:
    """Return both directions of all tunnels that connect regions of different providers."""
    found: dict[tuple[str, str], Tunnel] = {}
    for here, source in enumerate(regions):
        for there, target in enumerate(regions):
            if source.partition(":")[0] != target.partition(":")[0]:
                ends = end_of(tunnels, source), end_of(tunnels, target)
                tunnel = found.setdefault(ends, Tunnel(*ends, tunnels.bandwidth_bits_per_s))
                tunnel.pairs.append((here, there))
    return list(found.values())
