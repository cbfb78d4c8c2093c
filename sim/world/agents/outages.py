"""Detect failing gateways at each step boundary, and count the agents that are cut off.

A gateway is *silent* if it is down or too slow to answer. Its agents' retries then reach their
secondary gateways. It is *useless* if it answers, but is cut off from the network, lies, or has
transactions that do not commit. Retries do not help against that. Agents are touched only while
some gateway is silent or useless.

This does not say whether agents are served. Only the outcomes of their requests do; see `service`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Any, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.world.agents.held import HeldMessages
from sim.world.agents.kernels.sums import list_failed
from sim.world.agents.kinds import GRID_NS, NEVER, PPB
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.traffic_rows import Rows
from sim.world.chance import I64
from sim.world.kernels.precompile import KernelCall

Mask: TypeAlias = NDArray[np.bool_]
NOBODY = np.zeros(0, dtype=np.int64)


class Failures(NamedTuple):
    """The gateways that are unresponsive (`silent`), or respond but cannot serve (`useless`)."""

    silent: Mask
    useless: Mask
    retried: Mask
    """The silent gateways whose agents rely on their secondaries."""


class _CutOffRows:
    """The rows of the table `availability`, which counts the agents that are cut off.

    One thread may count while another takes the rows.
    """

    def __init__(self, parameters: AgentParameters) -> None:
        self._starts = np.cumsum((0, *parameters.placement))
        self._regions = np.flatnonzero(parameters.placement)
        self._counts: I64 | None = None
        """The counts of the last rows, or None if there is no outage."""
        self._rows: deque[I64] = deque()

    def count(self, state: AgentModelState, agents: I64, boundary_ns: int) -> None:
        """Add rows for the time step that ends now, if it changes the counts of an outage."""
        if self._counts is None and not len(agents):
            return
        affected = np.diff(agents.searchsorted(self._starts))
        counts = np.stack((state.online, affected))[:, self._regions]
        if self._counts is None or not np.array_equal(counts, self._counts):
            time_ns = np.full(len(self._regions), boundary_ns - GRID_NS)
            self._rows.append(np.vstack((time_ns, self._regions, counts)))
        self._counts = counts if len(agents) else None

    def take(self, before: int) -> list[Rows]:
        """Remove and return the rows of the seconds earlier than `before`."""
        taken = []
        while self._rows and self._rows[0][0, 0] < before * SECOND_NS:
            taken.append({"availability": self._rows.popleft()})
        return taken


class Outages:
    """Tracks which agents have a failing gateway, and records those that are cut off."""

    def __init__(self, parameters: AgentParameters) -> None:
        self._p = parameters
        nodes = len(parameters.node_region)
        self._weights = np.array(parameters.weights, dtype=np.float64)
        self._cut_off = _CutOffRows(parameters)
        self._isolated: Mask = np.zeros(nodes, dtype=np.bool_)
        self._failures = Failures(self._isolated, self._isolated, self._isolated)
        """The gateways that agents want to leave."""
        self.commit_waits_ns = np.zeros(nodes, dtype=np.int64)
        """How long each gateway's oldest batch had waited for its commit when this step began."""
        self._found: dict[tuple[bytes, bytes, int], I64] = {}
        """The results of `_failed_by` at this step boundary. The standards mostly agree."""

    def links_changed(self, state: AgentModelState) -> None:
        """Find the nodes that can exchange messages with no more than half of the weight."""
        passes = state.links.loss_ppb < PPB
        reaches = (passes & passes.T) | np.eye(len(passes), dtype=np.bool_)
        self._isolated = 2 * (reaches @ self._weights) <= self._weights.sum()

    def count(self, state: AgentModelState, held: HeldMessages, boundary_ns: int) -> None:
        """Detect failing gateways, and count the agents cut off in the step that ends now."""
        self._found = {}
        retries = self._p.retries
        down = state.down != 0
        waits_ns = _longest_waits_ns(state, held, boundary_ns)
        lying = state.registry.lies != 0
        cut_off = self._failed_by(state, Failures(down, self._isolated, down))
        self._cut_off.count(state, cut_off, boundary_ns)

        silent = down | (waits_ns > retries.timeout_ns)
        stalled = self.commit_waits_ns >= (retries.commit_timeout_ns or NEVER)
        # Agents bear with a slow home while their retries are served, but they leave a dead one.
        retried = silent & ~down & (retries.limit > 0)
        self._failures = Failures(silent, self._isolated | lying | stalled, retried)
        state.registry.failing[:] = silent | self._failures.useless

    def leaving_agents(self, state: AgentModelState) -> I64:
        """Return the online agents that want to leave their gateways, as last judged."""
        return self._failed_by(state, self._failures)

    def _failed_by(self, state: AgentModelState, failures: Failures) -> I64:
        """Return the online agents whom their gateways fail, in ascending order."""
        failing = failures.silent | failures.useless
        if not failing.any():
            return NOBODY
        retried = failures.retried
        key = (failing.tobytes(), retried.tobytes(), int(state.registry.moved_ns[0]))
        if key not in self._found:
            agents = np.empty(len(state.population), dtype=np.int64)
            self._found[key] = agents[: list_failed(*_columns(state), failing, retried, agents)]
        return self._found[key]

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of the call of a kernel that finding the agents makes."""
        yield list_failed, *_columns(state), self._isolated, self._isolated, NOBODY

    def take(self, before: int) -> list[Rows]:
        """Remove and return the rows of the seconds earlier than `before`."""
        return self._cut_off.take(before)


def _columns(state: AgentModelState) -> tuple[NDArray[Any], ...]:
    """Return the columns of all agents that `list_failed` reads."""
    contacts = np.asarray(state.contacts)
    session = np.asarray(state.population)["session"]
    return contacts["home"], contacts["secondary"], contacts["marks"], session


def _longest_waits_ns(state: AgentModelState, held: HeldMessages, now_ns: int) -> I64:
    """Return each node's longest wait so far at ingress, at egress or at a gate of its machine."""
    waits_ns = held.waits_ns(len(state.down), now_ns)
    for stations in (state.ingress, state.egress):
        queues = np.asarray(stations.state)
        if len(nodes := queues["waiting"].nonzero()[0]):
            since_ns = state.messages.row["arrival_ns"][queues["head"][nodes]]
            waits_ns[nodes] = np.maximum(waits_ns[nodes], now_ns - since_ns)
    return waits_ns
