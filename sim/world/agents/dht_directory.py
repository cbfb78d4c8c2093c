"""Route the agent model's directory queries through the DHT.

This module decides when the DHT learns which nodes are up, and which thread runs each lookup.
"""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from typing import Any

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.world.agents.dht_nodes import DhtNodes
from sim.world.agents.kernels.dht import list_requests, maintain_records, send_queries
from sim.world.agents.parameters import DENY
from sim.world.agents.state.codes import ROUTING
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.state.rows import I32
from sim.world.agents.tables import MAINTENANCE, RECEIVED_BYTES, SENT_BYTES
from sim.world.kernels.compiler import compile_if_slow, is_interpreted
from sim.world.kernels.precompile import KernelCall
from sim.world.kernels.shared import records
from sim.world.routing import nodes
from sim.world.routing.kernels.lookups import route_all, route_in_turn, routing_kernel
from sim.world.routing.kernels.records import note_joins, place_records

_NEAR_NS = 4 * SECOND_NS
"""The time between two scans of all agents for sessions that are about to start or end."""
_CHUNK = 1024
"""The number of lookups that a thread takes at a time, about one millisecond of work."""


class Router:
    """Runs the lookups of an interval, on two threads if lookups are expensive.

    A lookup only reads the tables and writes its own result, so results do not depend on which
    thread runs it. The second thread works only while `route` runs.
    """

    def __init__(self) -> None:
        self._requests = records(np.zeros(0, dtype=nodes.REQUEST))
        self._results = records(np.zeros(0, dtype=nodes.LOOKUP))
        self._thread = ThreadPoolExecutor(1, "lookups")
        self._shared: nodes.DhtArrays | None = None
        self._views: list[nodes.DhtArrays] = []
        """Each thread's view of the caller's DHT, `_shared`."""

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), ()

    def route(
        self, state: AgentModelState, dht_arrays: nodes.DhtArrays, askers: I32, failures: list[Any]
    ) -> Any:
        """Return a LOOKUP record for each query of the interval. The next call overwrites them.

        The silent contacts that the lookups meet are appended to `failures`.
        """
        count = int(state.pending.size[ROUTING])
        if count > len(self._requests):
            self._requests = records(np.zeros(2 * count, dtype=nodes.REQUEST))
            self._results = records(np.zeros(2 * count, dtype=nodes.LOOKUP))
            self._shared = None
        if self._shared is not dht_arrays:
            self._shared = dht_arrays
            room = len(self._requests)
            self._views = [nodes.for_another_thread(dht_arrays, room) for _ in range(2)]
        used = self._views[: self._run(state, askers, count)]
        for view in used:
            dht_arrays.tally[:] += view.tally
            view.tally[:] = 0
            if met := view.running["failures"][0]:
                failures.append(np.array(view.failures[:met], dtype=nodes.FAILURE))
                view.running["failures"] = 0
        return self._results[:count]

    def _run(self, state: AgentModelState, askers: I32, count: int) -> int:
        """Run `count` lookups, and return the number of threads that they were shared among."""
        first, second = self._views
        costly = len(first.node) > nodes.CACHED_NODES or first.constants["iterative"][0]
        done = 0
        # The interpreted lookups of one time step can take minutes, so each may be the last.
        while done < count and is_interpreted():
            with compile_if_slow():
                self._run_chunks(state, first, askers, iter([slice(done, done + 1)]))
            done += 1
        if done or count <= _CHUNK or not costly:
            self._run_chunks(state, first, askers, iter([slice(done, count)]))
            return 1
        chunks = iter([slice(i, min(i + _CHUNK, count)) for i in range(0, count, _CHUNK)])
        helping = self._thread.submit(self._run_chunks, state, second, askers, chunks)
        self._run_chunks(state, first, askers, chunks)
        if not helping.cancel():
            helping.result()
        return 2

    def _run_chunks(
        self,
        state: AgentModelState,
        dht_arrays: nodes.DhtArrays,
        askers: I32,
        chunks: Iterator[slice],
    ) -> None:
        """Run chunks of lookups until none is left; both threads take from the same iterator."""
        for chunk in chunks:
            list_requests(state, dht_arrays, askers, chunk.start, self._requests[chunk])
            route_all(dht_arrays, self._requests[chunk], self._results[chunk])


def _route(dht_arrays: nodes.DhtArrays, requests: Any) -> Any:
    """Run the lookups that `Maintenance` has sampled."""
    found = records(np.zeros(len(requests), dtype=nodes.LOOKUP))
    with compile_if_slow():
        route_all(dht_arrays, records(requests), found)
    return found


class DhtDirectory(DhtNodes):
    """The DHT's nodes and lookups. A join or departure takes effect at the next step boundary."""

    needs_full_scan = True
    """Whether any agent may have joined or left, not only those whose session was due to change."""
    _near = np.zeros(0, dtype=np.int64)
    _near_until_ns = 0
    _down: NDArray[np.uint8] | None = None
    """Which hosts were down at the last step boundary."""

    @cached_property
    def _router(self) -> Router:
        return Router()

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that lookups make."""
        requests = np.zeros(0, nodes.REQUEST)
        results = np.zeros(0, nodes.LOOKUP)
        yield list_requests, state, self.dht_arrays, self.askers, 0, requests
        yield routing_kernel(self.dht_arrays), self.dht_arrays, requests, results
        yield route_in_turn, self.dht_arrays, requests, results
        yield send_queries, state, self.dht_arrays, results
        yield place_records, self.dht_arrays
        yield note_joins, self.dht_arrays, 0, 0
        yield maintain_records, state, state.keys, self.dht_arrays.cut, False, 0

    def start(self) -> None:
        """Store the records as they are at the start of the run, and price its first second."""
        with compile_if_slow():
            place_records(self.dht_arrays)
        self.maintenance.plan(self.dht_arrays, 0, _route)

    def look_up(self, state: AgentModelState) -> None:
        """Find the host for each query raised in this interval, and send the query there."""
        found = self._router.route(state, self.dht_arrays, self.askers, self.failures)
        send_queries(state, self.dht_arrays, found)

    def end_step(self, state: AgentModelState, boundary_ns: int) -> None:
        """Update the nodes and their tables at a step boundary, and count their maintenance."""
        if boundary_ns % SECOND_NS == 0:
            self._maintain_records(state, boundary_ns)
        self._update_liveness(state, boundary_ns)
        self.drop_silent_contacts(boundary_ns)
        servers = np.asarray(state.shard.state)
        is_down = state.down != 0
        load = self.maintenance.end_step(self.dht_arrays, boundary_ns, servers["busy_ns"], is_down)
        servers["served"] += load.served
        servers["busy_ns"] += load.busy_ns
        state.counts.records[..., MAINTENANCE : MAINTENANCE + 2] += load.between
        state.counts.machines[:, SENT_BYTES : RECEIVED_BYTES + 1] += load.link_bytes
        if boundary_ns % SECOND_NS == 0:
            self.maintenance.plan(self.dht_arrays, boundary_ns, _route)

    def _maintain_records(self, state: AgentModelState, boundary_ns: int) -> None:
        """At the end of a second, send the records that are due, and count the unreachable ones."""
        dht = self.dht_arrays
        note_joins(dht, boundary_ns - SECOND_NS, boundary_ns)
        state.registry.budget_bytes[:] = state.link_bps[:2] // 8
        askers, region = self.maintenance.asking_hosts(dht)
        regions = np.unique(region)
        serves = np.empty((len(regions), len(dht.cut)), np.uint8)
        is_open = self.maintenance.answers_in_time(dht)[askers]
        for row, each in zip(serves, regions, strict=True):
            row[:] = is_open[region == each].any(axis=0) & (state.registry.lies != DENY)
        is_troubled = bool(len(dht.bad) or not serves.all())
        maintain_records(state, regions, serves, is_troubled, boundary_ns)

    def _update_liveness(self, state: AgentModelState, boundary_ns: int) -> None:
        """Update which nodes are up. A node is down while its host is."""
        if self._down is None or (self._down != state.down).any():
            self._down = state.down.copy()
            self.needs_full_scan = True
        if not self.agents:
            if self.needs_full_scan:
                up = (state.down[self._host] == 0).astype(np.uint8)
                self.set_liveness(up, np.arange(len(up)), boundary_ns)
            self.needs_full_scan = False
            return
        session = state.population["session"]
        if self.needs_full_scan or boundary_ns > self._near_until_ns:
            members = np.arange(len(session))
            self._near_until_ns = boundary_ns + _NEAR_NS
            self._near = np.flatnonzero(session >> 1 <= self._near_until_ns)
            self.needs_full_scan = False
        else:
            members = self._near
        up = (session[members] & 1 == 1) & (state.down[self._host[members]] == 0)
        self.set_liveness(up.astype(np.uint8), members, boundary_ns)

    def shares_ppm(self) -> tuple[int, int]:
        """Return the shares of short buckets and of stale contacts that lookups met."""
        state = nodes.declare(self.dht_arrays)
        return state.short_ppm, state.stale_ppm
