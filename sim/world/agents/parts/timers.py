"""The agents' request timeouts and session changes, which are checked between intervals."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents.kernels import attempts
from sim.world.agents.kernels.offline_store import promote_sessions
from sim.world.agents.kernels.payload import CLOSED, COLUMNS, COUNT, GATEWAY, HEAD
from sim.world.agents.kernels.requests import list_unsure, mark_agents
from sim.world.agents.kinds import GRID_NS, NEVER, TRANSACTION
from sim.world.agents.outages import Outages
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.payload import PayloadBook
from sim.world.agents.room import GrowingState
from sim.world.agents.state.codes import EXPIRING, LATER
from sim.world.agents.state.model import AgentModelState
from sim.world.kernels.events import empty_pending
from sim.world.kernels.precompile import KernelCall
from sim.world.network.jitter import FIXED_POINT_BITS

_HORIZON_S = 16
"""Seconds between two scans for sessions and leases that change soon. A scan reads every agent."""
_NO_BATCHES = np.zeros((0, len(COLUMNS)), dtype=np.int64)


@dataclass(eq=False)
class RequestTimers:
    """Times out the requests that wait too long for a response or a commit, and retries them."""

    parameters: AgentParameters
    arrays: GrowingState
    payload: PayloadBook
    outages: Outages

    def __post_init__(self) -> None:
        self._timeout_ns = 0
        """No agent's timer runs out before this time."""
        self._uncommitted = _NO_BATCHES
        """The batches whose transactions are submitted again in the time step that begins."""

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that timeouts make."""
        yield attempts.list_uncommitted, state, state.keys, state.keys, state.keys
        for kernel in (attempts.list_timeouts, attempts.retry_expired, attempts.drop_abandoned):
            yield kernel, state, 0

    def earliest_commit_timeout_ns(self, now_ns: int) -> int:
        """Return a time before which no agent can have waited too long for a commit."""
        p = self.parameters
        has_transactions = any(traffic.kind == TRANSACTION for traffic in p.traffic)
        if p.retries.commit_timeout_ns is None or not has_transactions:
            return NEVER
        batches = self.payload.waiting()
        return int(batches[:, CLOSED].min(initial=now_ns)) + p.retries.commit_timeout_ns

    def clear_commit_waits(self) -> None:
        """Record that no gateway has a batch whose commit is overdue."""
        self.outages.commit_waits_ns[:] = 0

    def check_commit_waits(self, now_ns: int) -> None:
        """At a step boundary, find how long the gateways' batches have waited for their commits."""
        self.clear_commit_waits()
        timeout_ns = self.parameters.retries.commit_timeout_ns
        if timeout_ns is None or not self.payload.awaiting:
            return
        batches = self.payload.waiting()
        ages_ns = now_ns - batches[:, CLOSED]
        np.maximum.at(self.outages.commit_waits_ns, batches[:, GATEWAY], ages_ns)
        self._uncommitted = batches[(timeout_ns <= ages_ns) & (ages_ns < timeout_ns + GRID_NS)]

    def retry_timed_out(self, boundary_ns: int) -> None:
        """Retry the requests whose timers have run out in the time step that has just ended."""
        retries = self.parameters.retries
        if len(self._uncommitted):
            heads, counts, closed_ns = self._uncommitted.T[[HEAD, COUNT, CLOSED]].copy()
            due_ns = closed_ns + (retries.commit_timeout_ns or 0) + GRID_NS
            self._uncommitted = _NO_BATCHES
            self.arrays.make_room(int(counts.sum()), 0)
            attempts.list_uncommitted(self.arrays.state, heads, counts, due_ns)
        if boundary_ns >= self._timeout_ns:
            self._timeout_ns = attempts.list_timeouts(self.arrays.state, boundary_ns)
        if expired := int(self.arrays.state.pending.size[EXPIRING]):
            self.arrays.make_room_to_share(expired)
            attempts.retry_expired(self.arrays.state, boundary_ns)
        if retries.deadline_propagation:
            attempts.drop_abandoned(self.arrays.state, boundary_ns + 1)


@dataclass(eq=False)
class SessionTimers:
    """Lists upcoming session changes, and caches each agent's state as flags until a horizon."""

    arrays: GrowingState
    replication_lag_ns: int
    horizon_ns: int = 0
    """When all agents must be scanned again."""

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that scans make."""
        yield mark_agents, state.population, state.contacts, state.registry.records, 0, 0
        yield list_unsure, state.contacts, state.keys
        yield promote_sessions, state, 0

    def prepare(self, t0: int) -> None:
        """Renew the agents' cached state flags if needed; list this second's session changes."""
        if t0 >= self.horizon_ns:
            self._scan_agents(t0)
        elif t0 % SECOND_NS:
            return
        promote_sessions(self.arrays.state, (t0 // SECOND_NS + 1) * SECOND_NS)

    def _scan_agents(self, t0: int) -> None:
        """Cache the agents' state as flags up to a new horizon; list session changes before it."""
        state = self.arrays.state
        end_ns = (t0 // SECOND_NS + _HORIZON_S) * SECOND_NS
        links = state.links
        jitter_ns = int(links.spread_ns.max()) * int(links.shape.max()) >> FIXED_POINT_BITS
        copied_ns = t0 - self.replication_lag_ns
        copied_ns -= int(links.median_ns.max()) + jitter_ns
        unsure = mark_agents(
            state.population, state.contacts, state.registry.records, copied_ns, end_ns
        )
        near = np.empty(unsure, dtype=np.int64)
        list_unsure(state.contacts, near)
        sessions = empty_pending(2, len(near))
        sessions.due["slot"][LATER] = near
        sessions.due["time_ns"][LATER] = state.population["session"][near] >> 1
        sessions.size[LATER] = len(near)
        state.horizon_ns[0] = end_ns
        state.marked_ns[0] = t0
        self.arrays.state = state._replace(sessions=sessions)
        self.horizon_ns = end_ns
