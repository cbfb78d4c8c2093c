"""Judge at each step boundary which gateways fail their agents, and count those agents.

A gateway is *silent* if it is down or too slow to answer. Its agents' retries then reach their
secondary gateways. It is *useless* if it answers, but is cut off from the network, lies, or has
transactions that do not commit. Retries do not help against that. Agents are touched only while
some gateway is silent or useless.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.world.agents.held import HeldMessages
from sim.world.agents.kernels.sums import list_failed
from sim.world.agents.kinds import GRID_NS, NEVER, PPB
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.state import AgentModelState
from sim.world.agents.traffic_rows import Rows
from sim.world.chance import I64
from sim.world.kernels.precompile import KernelCall

Mask: TypeAlias = NDArray[np.bool_]
NOBODY = np.zeros(0, dtype=np.int64)


class Failures(NamedTuple):
    """The gateways that fail their agents, by one standard."""

    silent: Mask
    useless: Mask


class _Counts:
    """The rows of one table that counts the agents of each region in an outage.

    One thread may count while another takes the rows.
    """

    def __init__(self, table: str, parameters: AgentParameters) -> None:
        self._table = table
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
        return _take(self._table, self._rows, before)


def _take(table: str, rows: deque[I64], before: int) -> list[Rows]:
    """Remove and return a table's rows of the seconds earlier than `before`."""
    taken = []
    while rows and rows[0][0, 0] < before * SECOND_NS:
        taken.append({table: rows.popleft()})
    return taken


class _Waits:
    """Follows each agent from losing service until its gateways work again, during one outage.

    Going offline does not end a wait. But an offline agent cannot fail over. So with failover it is
    not counted from the time when another agent of its region is served again until it returns.
    Time steps are numbered by the boundaries at which they end.
    """

    def __init__(self, parameters: AgentParameters) -> None:
        self._fails_over = parameters.failover is not None
        self._starts = np.cumsum((0, *parameters.placement))
        self._first_step = np.zeros(parameters.agents, dtype=np.int32)
        """The step in which each agent's wait began, or 0 if it does not wait."""
        self._is_unserved = np.zeros(parameters.agents, dtype=np.bool_)
        self._is_counted = np.zeros(parameters.agents, dtype=np.bool_)
        self._offline = NOBODY
        """The agents that wait and are offline."""
        self._served_step = np.zeros(len(parameters.placement), dtype=np.int64)
        """With failover, the last step in which an agent of each region was served again."""

    def has_offline(self) -> bool:
        """Return whether some agent has gone offline without having been served again."""
        return bool(len(self._offline))

    def follow(self, unserved: I64, is_failed: Callable[[I64], Mask], boundary_ns: int) -> I64:
        """Return the rows of `service_waits` for the time step that ends now.

        `unserved` lists the online agents whom their gateways fail. `is_failed` tells the same of
        any agents, online or not.
        """
        step = boundary_ns // GRID_NS
        is_unserved = np.zeros_like(self._is_unserved)
        is_unserved[unserved] = True
        may_change = is_unserved != self._is_unserved
        may_change[self._offline] = True
        agents = np.flatnonzero(may_change)
        region = self._starts.searchsorted(agents, side="right") - 1
        waits = is_failed(agents)
        if self._fails_over:
            self._served_step[region[self._is_unserved[agents] & ~waits]] = step
        first_step = self._first_step[agents]
        first_step[first_step == 0] = step
        is_offline = waits & ~is_unserved[agents]
        is_counted = waits & ~(is_offline & (first_step < self._served_step[region]))
        change = is_counted.astype(np.int64) - self._is_counted[agents]
        self._first_step[agents] = first_step * waits
        self._is_unserved = is_unserved
        self._is_counted[agents] = is_counted
        self._offline = agents[is_offline]
        return _summed(step, region, first_step.astype(np.int64), change)


def _summed(step: int, region: I64, first_step: I64, change: I64) -> I64:
    """Sum the changes of single agents by their region and the start of their wait."""
    changed = np.flatnonzero(change)
    group = region[changed] * (step + 1) + first_step[changed]
    # Nearly all agents of a region have the same group, so most are not even sorted.
    groups = np.unique(group[np.diff(group, prepend=-1) != 0])
    sums = np.bincount(groups.searchsorted(group), weights=change[changed]).astype(np.int64)
    regions, first_steps = np.divmod(groups, step + 1)
    time_ns = np.full(len(groups), (step - 1) * GRID_NS)
    rows = np.vstack((time_ns, regions, (first_steps - 1) * GRID_NS, sums))
    return np.asarray(rows[:, sums != 0])


class Outages:
    """The agents that their gateways fail, and the rows of the tables about them."""

    def __init__(self, parameters: AgentParameters) -> None:
        self._p = parameters
        nodes = len(parameters.node_region)
        self._weights = np.array(parameters.weights, dtype=np.float64)
        self._availability = _Counts("availability", parameters)
        self._service = _Counts("service", parameters)
        self._waits: _Waits | None = None
        """The waits of the agents that have lost service, or None if nobody waits."""
        self._wait_rows: deque[I64] = deque()
        self._isolated: Mask = np.zeros(nodes, dtype=np.bool_)
        self._unbearable = Failures(self._isolated, self._isolated)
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
        """Judge the gateways, and count the agents for the time step that ends now."""
        self._found = {}
        retries = self._p.retries
        deadline_ns = max(self._p.deadline_ns, GRID_NS)
        down = state.down != 0
        waits_ns = _longest_waits_ns(state, held, boundary_ns)
        lying = state.registry.lies != 0
        cut_off = self._failed_by(state, Failures(down, self._isolated), falls_back=True)
        self._availability.count(state, cut_off, boundary_ns)

        useless = self._isolated | (self.commit_waits_ns >= deadline_ns)
        # In a quorum read, the honest replicas outvote a minority of liars.
        if self._p.directory.reads != "quorum" or 2 * lying.sum() >= len(self._p.gateways):
            useless |= lying
        too_late = Failures(down | (waits_ns > deadline_ns), useless)
        unserved = self._failed_by(state, too_late, falls_back=retries.limit > 0)
        self._service.count(state, unserved, boundary_ns)
        self._follow_waits(state, unserved, too_late, boundary_ns)

        silent = down | (waits_ns > retries.timeout_ns)
        stalled = self.commit_waits_ns >= (retries.commit_timeout_ns or NEVER)
        self._unbearable = Failures(silent, self._isolated | lying | stalled)
        state.registry.failing[:] = silent | self._unbearable.useless

    def _follow_waits(
        self, state: AgentModelState, unserved: I64, failures: Failures, boundary_ns: int
    ) -> None:
        if self._waits is None and not len(unserved):
            return
        self._waits = self._waits or _Waits(self._p)
        is_failed = partial(_is_failed, state, failures, falls_back=self._p.retries.limit > 0)
        rows = self._waits.follow(unserved, is_failed, boundary_ns)
        if rows.size:
            self._wait_rows.append(rows)
        if not len(unserved) and not self._waits.has_offline():
            self._waits = None

    def leaving(self, state: AgentModelState) -> I64:
        """Return the online agents that want to leave their gateways, as last judged."""
        return self._failed_by(state, self._unbearable, falls_back=self._p.retries.limit > 0)

    def _failed_by(self, state: AgentModelState, failures: Failures, *, falls_back: bool) -> I64:
        """Return the online agents whom their gateways fail, in ascending order.

        If an agent `falls_back`, it is served by its secondary gateway while its home is silent.
        """
        failing = failures.silent | failures.useless
        if not failing.any():
            return NOBODY
        retried = failures.silent & falls_back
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
        waits = _take("service_waits", self._wait_rows, before)
        return self._availability.take(before) + self._service.take(before) + waits


def _is_failed(
    state: AgentModelState, failures: Failures, agents: I64, *, falls_back: bool
) -> Mask:
    """Return for some agents whether their gateways fail them, or would if they were online."""
    home, secondary, *_ = _columns(state)
    gateways = home[agents]
    if falls_back:
        gateways = np.where(failures.silent[gateways], secondary[agents], gateways)
    return np.asarray((failures.silent | failures.useless)[gateways])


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
