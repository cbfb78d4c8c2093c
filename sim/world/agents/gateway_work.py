"""Measure the gateways' link and CPU usage in each time step."""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents import tables
from sim.world.agents.kernels.lanes import book_running
from sim.world.agents.kinds import CORES, GRID_NS
from sim.world.agents.state.codes import CELLS
from sim.world.agents.state.model import AgentModelState
from sim.world.chance import I64

_LARGE_SHARE = 3
"""A gateway's own work is large above 1 / `_LARGE_SHARE` of its link or CPU capacity."""


class GatewayWork(NamedTuple):
    """What the gateways did in one time step."""

    own: I64
    """By [part, node]: the bytes to and from agents, and the time of the gateway's servers."""
    between: I64
    """By [direction, node]: the bytes of message batches and of the directory."""
    is_large: bool
    """Whether `own` took more than a third of some part, in this step or an earlier one."""


class GatewayMeter:
    """Measures the gateways' work per step, once started. One thread measures, another takes."""

    def __init__(self, nodes: int) -> None:
        self._capacity: I64 | None = None
        self._seen = np.zeros((nodes, len(tables.MACHINE_SUMS)), np.int64)
        self._seen_ns = np.zeros(nodes, np.int64)
        """The parts of the running sums that earlier steps have counted."""
        self.is_large = False
        self.steps: deque[GatewayWork] = deque()

    def start(self, capacity: I64) -> None:
        """Begin to measure. `capacity` is what each [part, node] can do in a step; 0: no limit."""
        self._capacity = capacity
        self._large = np.where(capacity > 0, capacity // _LARGE_SHARE, np.iinfo(np.int64).max)
        self._has_cores = bool(capacity[CORES].any())

    def throttle(self, node: int, links_ppm: int) -> None:
        """Note that a node's transmissions take `links_ppm` / 10**6 of their normal time."""
        if self._capacity is not None:
            link_bytes = int(self._capacity[0, node])
            self._large[:CORES, node] = link_bytes * PPM // links_ppm // _LARGE_SHARE

    def _busy_ns(self, state: AgentModelState, now_ns: int | None) -> I64:
        """Return the servers' running sum of time, without any part that lies after `now_ns`."""
        total_ns = np.zeros_like(self._seen_ns)
        classes = (state.ingress, state.egress, state.shard, state.relay) if self._has_cores else ()
        for stations in classes:
            total_ns += np.asarray(stations.state)["busy_ns"]
            if now_ns is not None:
                total_ns -= np.maximum(stations.free_ns - now_ns, 0).sum(axis=1)
        return total_ns

    def before_reset(self, state: AgentModelState) -> None:
        """Adjust the baselines, because closing a second is about to reset the running sums."""
        if self._capacity is not None:
            self._seen -= state.counts.machines
            self._seen_ns -= self._busy_ns(state, None)

    def end_step(self, state: AgentModelState, now_ns: int) -> None:
        """Add the time step that ends now to `steps`."""
        if self._capacity is None:
            return
        sums = (state.counts.machines - self._seen).T
        self._seen = state.counts.machines.copy()
        busy_ns = self._busy_ns(state, now_ns)
        users = sums[tables.TO_USERS_BYTES], sums[tables.FROM_USERS_BYTES]
        own = np.array((*users, busy_ns - self._seen_ns))
        self._seen_ns = busy_ns
        self.is_large |= bool((own > self._large).any())
        between = sums[[tables.SENT_BYTES, tables.RECEIVED_BYTES]]
        self.steps.append(GatewayWork(own, between, self.is_large))


class LinkUse:
    """The bits sent per time step, for a model whose links are metered."""

    def __init__(self) -> None:
        self._open = 0
        """The first time step whose usage has not been returned."""

    def take(self, state: AgentModelState, now_ns: int) -> I64:
        """Return the bits sent in the time step that ends now, as int64[direction, node].

        This must be called at every step boundary. Raises ValueError at any other time, or if a
        step was skipped.
        """
        if now_ns != (self._open + 1) * GRID_NS:
            raise ValueError(f"use of links is due at {(self._open + 1) * GRID_NS}, not {now_ns}")
        book_running(state, -1, now_ns)
        column = state.use.bits[:, :, self._open % CELLS]
        taken = column.copy()
        column[:] = 0
        self._open += 1
        return taken

    def crash(self, state: AgentModelState, node: int, now_ns: int) -> None:
        """Keep what a crashing node has sent, and cancel what was booked for later time steps."""
        step = (now_ns - 1) // GRID_NS
        if step < self._open:
            # The crash came right after a boundary, at which all usage was already returned.
            state.use.bits[:, node, :] = 0
            return
        book_running(state, node, now_ns)
        sent = state.use.bits[:, node, step % CELLS].copy()
        state.use.bits[:, node, :] = 0
        state.use.bits[:, node, step % CELLS] = sent
