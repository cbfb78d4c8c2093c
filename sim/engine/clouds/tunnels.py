"""Load the tunnels between providers with all traffic of a run, and delay it by their backlogs.

The queueing rule is in `sim.world.cloud.tunnels`. This module applies it every 100 simulated ms,
before any other event at that time, and records the tunnels in the table `stations`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING

import numpy as np
from simpy.events import URGENT

from sim.engine.resolved import ResolvedScenario
from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of
from sim.record.tables.recorder import Sink
from sim.world.agents.changes import TunnelWaits
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.tables import NOT_MEASURED
from sim.world.cloud.settings import Tunnels
from sim.world.cloud.tunnels import LANE, STATION_PREFIX, end_of, tunnels_between

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


class TunnelTraffic:
    """The tunnels of one replicate. `agent_model` is None if it has no agents."""

    def __init__(
        self,
        tunnels: Tunnels,
        resolved: ResolvedScenario,
        agent_model: AgentModel | None,
        rows: Sink,
    ) -> None:
        self._env = resolved.env
        self._agent_model = agent_model
        self._rows = rows
        regions = resolved.tables.regions
        self._tunnels = tunnels_between(tunnels, regions)
        self._first: dict[str, int] = {}
        """The first validator at each end of a tunnel, under which its rows are recorded."""
        for node, site in enumerate(resolved.regions):
            self._first.setdefault(end_of(tunnels, site), node)
        self._waits_ns = [[0] * len(regions) for _ in regions]
        self._entering: defaultdict[int, Counter[tuple[int, int]]] = defaultdict(Counter)
        """The bytes that leave validators' uplinks, by time step and pair of regions."""
        self._agents_bytes = np.zeros((len(regions), len(regions)), np.int64)
        self._carried_ns = 0
        """The time up to which the tunnels have been simulated."""
        self._env.at(GRID_NS, self._update_backlogs, GRID_NS, URGENT)

    def cross(self, source: int, target: int, size_bytes: int, left_ns: int) -> int:
        """Count a message that leaves its uplink at `left_ns`, and return its wait for a tunnel.

        `source` and `target` are indices of regions. The wait is 0 within one provider.
        """
        self._entering[left_ns // GRID_NS][source, target] += size_bytes
        return self._waits_ns[source][target]

    def waits_ns(self) -> list[list[int]]:
        """Return how long a message between each pair of regions waits for a tunnel now."""
        return self._waits_ns

    def bits_per_s(self, source: int, target: int) -> int | None:
        """Return the bandwidth of the tunnel between two regions, or None if they need none."""
        pair = (source, target)
        return next((each.bits_per_s for each in self._tunnels if pair in each.pairs), None)

    def _update_backlogs(self, now_ns: int) -> None:
        self._carry(now_ns)
        waits_ns = [[0] * len(row) for row in self._waits_ns]
        for tunnel in self._tunnels:
            for source, target in tunnel.pairs:
                waits_ns[source][target] = tunnel.backlog_ns
        if self._agent_model is not None and waits_ns != self._waits_ns:
            self._agent_model.apply(TunnelWaits(tuple(map(tuple, waits_ns))))
        self._waits_ns = waits_ns
        self._env.at(now_ns + GRID_NS, self._update_backlogs, now_ns + GRID_NS, URGENT)

    def _carry(self, now_ns: int) -> None:
        """Pass the bytes of the time step that ends now through the tunnels."""
        entered = np.zeros_like(self._agents_bytes)
        if self._agent_model is not None:
            self._agent_model.advance(now_ns)
            sent = self._agent_model.bytes_between_regions()
            entered = sent - self._agents_bytes
            self._agents_bytes = sent
        for pair, size_bytes in self._entering.pop(self._carried_ns // GRID_NS, Counter()).items():
            entered[pair] += size_bytes
        sizes = entered.tolist()
        for tunnel in self._tunnels:
            size_bytes = sum(sizes[source][target] for source, target in tunnel.pairs)
            tunnel.carry(size_bytes, now_ns - self._carried_ns)
        self._carried_ns = now_ns

    def close_second(self, now_ns: int) -> None:
        """Write the second that ends with `now_ns`; idle tunnels have no row."""
        if now_ns > self._carried_ns:
            self._carry(now_ns)
        second = (now_ns - 1) // SECOND_NS
        rows = []
        for tunnel in self._tunnels:
            if any(load := tunnel.take_load()):
                station = (STATION_PREFIX + tunnel.target, LANE, self._first[tunnel.source])
                rows.append((second, *station, *load, NOT_MEASURED, 0))
        self._rows.append_rows("stations", table_of("stations").names, rows)
