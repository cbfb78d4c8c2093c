"""Track which nodes host each directory shard, replace failed hosts, and count the data moved."""

from __future__ import annotations

import numpy as np

from sim.world.agents.changes import CopiesLost
from sim.world.agents.kernels.replicas import forget_missed, lose_shards
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.state.registry import base_hosts
from sim.world.agents.tables import MOVED_IN, TAKEN_OVER
from sim.world.chance import I64
from sim.world.registry.placement import hand_over, hosts_array, repair_placement, shards_of


class Hosts:
    """The hosts of all shards; a node that is down for longer than the timeout is replaced."""

    def __init__(self, parameters: AgentParameters) -> None:
        self._p = parameters
        self._base = self._current = base_hosts(parameters)
        self._record_bytes = parameters.directory.record_bytes
        self._down_since_ns = np.zeros(len(parameters.node_region), dtype=np.int64)
        self._troubled = False
        """Whether any node may be down or still be recorded as down."""

    def on_crash(self, state: AgentModelState, node: int, now_ns: int) -> None:
        """Record when a node crashed. Call this before the node is marked as down."""
        self._troubled = True
        if not state.down[node]:
            self._down_since_ns[node] = now_ns

    def update_liveness(self, state: AgentModelState, boundary_ns: int) -> None:
        """At a step boundary, update which nodes are known to be down, and replace those hosts."""
        known = state.registry.known_down
        self._troubled = self._troubled and bool(state.down.any() or known.any())
        if not self._troubled:
            return
        waited = boundary_ns - self._down_since_ns >= self._p.directory.timeout_ns
        found = (state.down != 0) & waited
        if np.array_equal(found, known != 0):
            return
        known[:] = found
        state.registry.deserted[0] = self._p.directory.re_home and found.any()
        state.registry.nearest[:] = -1
        if state.registry.hosts.shape[1] > 1:
            self._replace_failed_hosts(state, boundary_ns)

    def lose_replicas(self, state: AgentModelState, change: CopiesLost, now_ns: int) -> None:
        """Delete some hosts' replicas. Restore those that another host has, and count the bytes."""
        hosts = state.registry.hosts
        struck = np.zeros(len(hosts), dtype=np.uint8)
        nodes = np.zeros(len(self._p.node_region), dtype=np.uint8)
        nodes[list(change.nodes)] = 1
        hit = np.isin(hosts, change.nodes)
        for shard in change.shards:
            struck[shard] = int(hit[shard].any()) + int(hit[shard][hosts[shard] >= 0].all())
        lose_shards(state, struck, nodes, now_ns)
        records = self._records_by_shard(state, now_ns)
        for shard in np.flatnonzero(struck == 1).tolist():
            source = int(hosts[shard][~hit[shard]][0])
            for host in hosts[shard][hit[shard]].tolist():
                self._count_move(state, source, host, int(records[shard]))

    def _count_move(self, state: AgentModelState, source: int, target: int, records: int) -> None:
        """Count the records of a shard that one host sends to another."""
        region = self._p.node_region
        state.counts.registry[target, MOVED_IN] += (records, records * self._record_bytes)
        state.counts.records[region[source], region[target], 0] += records

    def _replace_failed_hosts(self, state: AgentModelState, boundary_ns: int) -> None:
        p = self._p
        before = self._current
        down = np.flatnonzero(state.registry.known_down).tolist()
        after = repair_placement(before, self._base, p.gateways, p.node_region, down=down)
        records = self._records_by_shard(state, boundary_ns).tolist()
        for move in hand_over(before, after, records, self._record_bytes, down=down):
            state.counts.registry[move.target, TAKEN_OVER, 0] += 1
            self._count_move(state, move.source, move.target, move.records)
        changed = np.array([a != b for a, b in zip(before, after, strict=True)], dtype=np.uint8)
        state.registry.hosts[:] = hosts_array(after, p.directory.replicas)
        forget_missed(state, changed)
        self._current = after

    def _records_by_shard(self, state: AgentModelState, now_ns: int) -> I64:
        """Return the number of registered agents in each shard."""
        agents = np.flatnonzero(state.population["lease_until_ns"] > now_ns)
        shards = len(self._current)
        return np.bincount(shards_of(int(state.draw["shard"][0]), agents, shards), minlength=shards)
