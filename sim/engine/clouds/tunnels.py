"""Set up the links between clouds, load them with the agents' traffic, and record them.

Validators' messages enter one by one; see `sim.engine.links.tunnels`. The agents' bytes enter at
the end of each time step, and the resulting waits apply to what they send in the next.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

import numpy as np
from simpy.events import URGENT

from sim.engine.links.tunnels import Tunnel, TunnelRoutes
from sim.engine.network import ResolvedNetwork
from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of
from sim.record.tables.recorder import Sink
from sim.scenario.sizing import stated_tunnels
from sim.world.agents.changes import CopyWaits, TunnelWaits
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.agents.tables import NOT_MEASURED
from sim.world.chance import I64
from sim.world.cloud.settings import TUNNEL_BITS_PER_S
from sim.world.cloud.tunnels import LANE, CloudLink

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


class TunnelTraffic:
    """The links between the clouds of one replicate. `agent_model` is None if it has no agents."""

    def __init__(
        self,
        links: list[CloudLink],
        resolved: ResolvedNetwork,
        agent_model: AgentModel | None,
        rows: Sink,
    ) -> None:
        self._env = resolved.env
        self._agent_model = agent_model
        self._rows = rows
        index = {site: place for place, site in enumerate(resolved.tables.regions)}
        regions = len(index)
        is_stated = stated_tunnels(resolved.scenario) is not None
        self.routes = TunnelRoutes(regions, 0 if is_stated else TUNNEL_BITS_PER_S)
        self._stations: list[tuple[Tunnel, str, int]] = []
        self._connections: dict[tuple[int, int], int] = {}
        """How many connections each lane has, for each pair of regions that needs a tunnel."""
        validators = Counter(resolved.regions)
        shares = np.full((regions, regions), NEVER, np.int64)
        for link in links:
            tunnel = Tunnel(link.bits_per_s)
            self._stations.append((tunnel, link.station, resolved.regions.index(link.owner)))
            share = link.bits_per_s * GRID_NS // (8 * SECOND_NS * len(link.pairs))
            for source, target in link.pairs:
                pair = index[source], index[target]
                self.routes.add(*pair, tunnel)
                self._connections[pair] = validators[source] * validators[target]
                shares[pair] = min(shares[pair], share)
        self._closed_ns = 0
        self._carried_ns = 0
        """The time up to which the agents' bytes have entered."""
        if agent_model is not None:
            self._sent_bytes = np.zeros((2, regions, regions), np.int64)
            self._waits_ns = np.zeros_like(self._sent_bytes)
            """Both arrays are indexed by [messages or copies of batches, source, target]."""
            agent_model.meter_tunnels(shares)
            self._env.at(GRID_NS, self._update_waits, agent_model, URGENT)

    def _update_waits(self, agent_model: AgentModel) -> None:
        """Carry the last step's traffic, and tell the agent model of changed waits at tunnels."""
        waits_ns = self._carry(agent_model, self._env.now)
        # Small flows of messages keep within their fair share, so their thread may run ahead.
        waits_ns[0] *= agent_model.may_wait_for_tunnels
        waits_ns[1] = np.maximum(waits_ns[1] - waits_ns[0], 0)
        messages, copies = (tuple(map(tuple, lane)) for lane in waits_ns.tolist())
        changed = (waits_ns != self._waits_ns).any(axis=(1, 2))
        if changed[0]:
            agent_model.apply(TunnelWaits(messages))
        if changed[1]:
            agent_model.apply(CopyWaits(copies))
        self._waits_ns = waits_ns
        self._env.at(self._env.now + GRID_NS, self._update_waits, agent_model, URGENT)

    def _carry(self, agent_model: AgentModel, now_ns: int) -> I64:
        """Queue the agents' new bytes in the tunnels, and return the wait for their next ones."""
        self._carried_ns = now_ns
        agent_model.advance(now_ns)
        sent = agent_model.take_bytes_between()
        entered = (sent - self._sent_bytes).tolist()
        self._sent_bytes = sent
        waits_ns = np.zeros_like(sent)
        for lane, sizes in enumerate(entered):
            for number, ((here, there), connections) in enumerate(self._connections.items()):
                load = ~(2 * number + lane), connections, sizes[here][there], GRID_NS, now_ns
                route = self.routes.between(here, there)
                waits_ns[lane, here, there] = max([tunnel.enter(*load) for tunnel in route])
        return waits_ns

    def close_second(self, now_ns: int) -> None:
        """Write the second that ends with `now_ns`; idle tunnels have no row."""
        if self._agent_model is not None and now_ns > self._carried_ns:
            self._carry(self._agent_model, now_ns)
        second = (now_ns - 1) // SECOND_NS
        span_ns, self._closed_ns = now_ns - self._closed_ns, now_ns
        rows = [
            (second, station, LANE, node, *load, NOT_MEASURED, 0)
            for tunnel, station, node in self._stations
            if any(load := tunnel.take_load(span_ns))
        ]
        if rows:
            self._rows.append_rows("stations", table_of("stations").names, rows)
