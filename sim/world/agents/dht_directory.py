"""Route the agent model's directory queries through the DHT.

This module decides when the DHT learns which nodes are up, and which thread runs each lookup.
"""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from typing import Any

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents.dht_nodes import DhtNodes
from sim.world.agents.kernels.dht import list_requests, maintain_records, send_queries
from sim.world.agents.state.codes import ROUTING
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.state.rows import I32
from sim.world.kernels.compiler import compile_if_slow, is_interpreted
from sim.world.kernels.precompile import KernelCall
from sim.world.kernels.shared import records
from sim.world.routing import nodes
from sim.world.routing.kernels.lookups import route_all, routing_kernel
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
        self._bundles: tuple[nodes.Bundle, nodes.Bundle] | None = None
        """The caller's bundle, and the second thread's view of it."""

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), ()

    def route(self, state: AgentModelState, dht_arrays: nodes.Bundle, askers: I32) -> Any:
        """Return a LOOKUP record for each query of the interval. The next call overwrites them."""
        count = int(state.pending.size[ROUTING])
        if count > len(self._requests):
            self._requests = records(np.zeros(2 * count, dtype=nodes.REQUEST))
            self._results = records(np.zeros(2 * count, dtype=nodes.LOOKUP))
        costly = len(dht_arrays.node) > nodes.CACHED_NODES or dht_arrays.constants["iterative"][0]
        done = 0
        # The interpreted lookups of one time step can take minutes, so each may be the last.
        while done < count and is_interpreted():
            with compile_if_slow():
                self._run_chunks(state, dht_arrays, askers, iter([slice(done, done + 1)]))
            done += 1
        if done or count <= _CHUNK or not costly:
            self._run_chunks(state, dht_arrays, askers, iter([slice(done, count)]))
            return self._results[:count]
        if self._bundles is None or self._bundles[0] is not dht_arrays:
            self._bundles = dht_arrays, nodes.for_another_thread(dht_arrays)
        second = self._bundles[1]
        chunks = iter([slice(i, min(i + _CHUNK, count)) for i in range(0, count, _CHUNK)])
        helping = self._thread.submit(self._run_chunks, state, second, askers, chunks)
        self._run_chunks(state, dht_arrays, askers, chunks)
        if not helping.cancel():
            helping.result()
        dht_arrays.tally[:] += second.tally
        second.tally[:] = 0
        return self._results[:count]

    def _run_chunks(
        self,
        state: AgentModelState,
        dht_arrays: nodes.Bundle,
        askers: I32,
        chunks: Iterator[slice],
    ) -> None:
        """Run chunks of lookups until none is left; both threads take from the same iterator."""
        for chunk in chunks:
            list_requests(state, dht_arrays, askers, chunk.start, self._requests[chunk])
            route_all(dht_arrays, self._requests[chunk], self._results[chunk])


class DhtDirectory(DhtNodes):
    """The DHT's nodes and lookups. A join or departure takes effect at the next step boundary."""

    needs_full_scan = True
    """Whether any agent may have joined or left, not only those whose session was due to change."""
    _near = np.zeros(0, dtype=np.int64)
    _near_until_ns = 0

    @cached_property
    def _router(self) -> Router:
        return Router()

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that lookups make."""
        requests = np.zeros(0, nodes.REQUEST)
        results = np.zeros(0, nodes.LOOKUP)
        yield list_requests, state, self.dht_arrays, self.askers, 0, requests
        yield routing_kernel(self.dht_arrays), self.dht_arrays, requests, results
        yield send_queries, state, self.dht_arrays, results
        yield place_records, self.dht_arrays
        yield note_joins, self.dht_arrays, 0, 0
        yield maintain_records, state, state.down, 0

    def place_records(self) -> None:
        """Store the records as they are at the start of the run."""
        with compile_if_slow():
            place_records(self.dht_arrays)

    def maintain(self, state: AgentModelState, boundary_ns: int) -> None:
        """At the end of a second, hand over and republish the records that are due."""
        note_joins(self.dht_arrays, boundary_ns - SECOND_NS, boundary_ns)
        state.registry.budget_bytes[:] = state.link_bps[:2] // 8
        maintain_records(state, np.zeros(len(self.dht_arrays.rings), np.uint8), boundary_ns)

    def look_up(self, state: AgentModelState) -> None:
        """Find the host for each query raised in this interval, and send the query there."""
        send_queries(
            state, self.dht_arrays, self._router.route(state, self.dht_arrays, self.askers)
        )

    def update_liveness(self, state: AgentModelState, boundary_ns: int) -> None:
        """Update which nodes are up, at a step boundary."""
        if not self.agents:
            self.set_host_liveness(state.down, boundary_ns)
            return
        session = state.population["session"]
        if self.needs_full_scan or boundary_ns > self._near_until_ns:
            members = np.arange(len(session))
            self._near_until_ns = boundary_ns + _NEAR_NS
            self._near = np.flatnonzero(session >> 1 <= self._near_until_ns)
            self.needs_full_scan = False
        else:
            members = self._near
        self.set_liveness((session[members] & 1).astype(np.uint8), members, boundary_ns)

    def shares_ppm(self) -> tuple[int, int]:
        """Return the shares of short buckets and of stale contacts that lookups met."""
        state = nodes.declare(self.dht_arrays)
        return state.short_ppm, state.stale_ppm
