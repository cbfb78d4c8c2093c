"""Count the honest requests and the online agents of each region in each time step."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents.kinds import GRID_NS, KINDS
from sim.world.agents.state.codes import OFFERED_COLUMN
from sim.world.agents.state.model import AgentModelState
from sim.world.chance import I64


class DemandMeter:
    """Makes the rows of `tables.DEMAND` from the running sums of the current second."""

    def __init__(self, online: I64) -> None:
        self._regions = len(online)
        self._online = online.copy()
        """The online agents of each region before the first of `_steps`."""
        self._seen = np.zeros(self._regions, np.int64)
        """The part of the running sums that earlier steps have counted."""
        self._steps: list[tuple[int, I64, I64]] = []
        """The start, the online agents and the requests of each step since the last `take`."""

    def end_step(self, state: AgentModelState, now_ns: int) -> None:
        """Count the time step that ends now, or the part of it that has passed."""
        offered = self._offered_by_region(state.counts.traffic)
        if state.counts.attack_traffic.size:
            offered -= self._offered_by_region(state.counts.attack_traffic)
        start_ns = (now_ns - 1) // GRID_NS * GRID_NS
        self._steps.append((start_ns, state.online.copy(), offered - self._seen))
        self._seen = offered

    def _offered_by_region(self, traffic: Any) -> I64:
        flows = np.asarray(traffic)["messages"][OFFERED_COLUMN]
        return np.asarray(flows.reshape(len(KINDS), self._regions, -1).sum(axis=(0, 2)))

    def take(self) -> I64:
        """Return the rows so far as int64[columns, rows]. Call this when the sums are reset."""
        if not self._steps:
            return np.zeros((4, 0), np.int64)
        starts_ns, online, requests = (np.array([s[i] for s in self._steps]) for i in range(3))
        has_changed = online != np.vstack((self._online, online[:-1]))
        self._online = online[-1]
        self._steps = []
        self._seen = np.zeros_like(self._seen)
        step, region = np.nonzero((requests != 0) | has_changed)
        return np.stack((starts_ns[step], region, online[step, region], requests[step, region]))
