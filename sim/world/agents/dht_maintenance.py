"""The lookups that keep a DHT healthy, and the load that they put on links and hosts.

A node refreshes its routing table when it joins and once per `refresh`, with one lookup for its own
id and one for a random id in each bucket. A record that is copied or renewed needs one lookup too.
All of them are iterative, in either style, because a node has to hear from its new contacts.

A million nodes make far too many such lookups to run. They are counted exactly, and a sample of
each second's is run and scaled up. The load is spread evenly over the following second. Both agent
models use this class, and pass it their own implementation of lookups.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.world.agents.kinds import GRID_NS
from sim.world.chance import I64, mix
from sim.world.routing import nodes
from sim.world.routing.nodes import DhtArrays
from sim.world.routing.parameters import QUORUM, SAMPLED_PER_S, WRITE

_STEPS = SECOND_NS // GRID_NS
_REFRESHED_BITS = 16
"""Buckets with a longer prefix get no lookup of their own, as in go-libp2p-kbucket."""

Route: TypeAlias = Callable[[DhtArrays, Any], Any]
"""Returns a `nodes.LOOKUP` record for each `nodes.REQUEST` record."""


class StepLoad(NamedTuple):
    """What maintenance did in one time step."""

    between: I64
    """Messages and bytes, by [source site, destination site, 2]."""
    link_bytes: I64
    """The bytes sent and received, by [host, 2]."""
    served: I64
    """The requests that each host's directory servers have served."""
    busy_ns: I64


class Maintenance:
    """Prices a DHT's maintenance. Its requests use the time that queries leave to a host's servers.

    What exceeds that time forms a backlog, behind which every message of the DHT waits. A host
    abandons the requests that would wait for longer than `rpc_timeout`.
    """

    def __init__(
        self, dht: DhtArrays, host_site: Sequence[int], servers: Sequence[int], service_ns: int
    ) -> None:
        self._host = np.array(dht.node["host"])
        self._phase_ns = np.array(dht.node["phase_ns"])
        self._site = np.array(host_site)
        self._region = np.zeros(len(dht.median_ns), np.int64)
        """The region of each site that has nodes."""
        self._region[dht.node["site"]] = dht.region
        self._servers = np.array(servers)
        self._service_ns = service_ns
        self._between = np.zeros((*dht.median_ns.shape, 2), np.int64)
        self._by_host = np.zeros((len(host_site), 3), np.int64)
        """The current second's bytes sent, bytes received and requests to serve."""
        self._backlog = np.zeros(len(host_site), np.int64)
        self._seen_ns = np.zeros(len(host_site), np.int64)
        """The busy time of this second's earlier steps."""

    def asking_hosts(self, dht: DhtArrays) -> tuple[I64, I64]:
        """Return the hosts that have a node which is up, and their regions."""
        hosts = np.flatnonzero(self._count_per_host(dht.node["up"] == 1))
        return hosts, self._region[self._site[hosts]]

    def answers_in_time(self, dht: DhtArrays) -> NDArray[np.bool_]:
        """Return for each pair of hosts whether a typical request gets its response in time."""
        one_way_ns = dht.median_ns[np.ix_(self._site, self._site)] + dht.extra_ns + dht.wait_ns
        is_prompt = one_way_ns + one_way_ns.T <= dht.constants["rpc_timeout_ns"][0]
        return np.asarray(is_prompt & (dht.cut | dht.cut.T == 0))

    def plan(self, dht: DhtArrays, now_ns: int, route: Route) -> None:
        """Price the maintenance that became due in the second that ends now."""
        c = dht.constants[0]
        is_up = dht.node["up"] == 1
        since_ns = np.array(dht.node["since_ns"])
        is_online = is_up | (since_ns == nodes.UNDIALABLE_NS)
        whole, rest_ns = divmod(SECOND_NS, int(c["refresh_ns"]))
        is_due = (now_ns + self._phase_ns) % c["refresh_ns"] < rest_ns
        refreshing = np.concatenate(
            [np.flatnonzero(is_online) for _ in range(whole)]
            + [np.flatnonzero(is_online & is_due)]
            + [np.flatnonzero(is_up & (since_ns > now_ns - SECOND_NS))]
        )
        each = lookups_per_refresh(int(is_online[: c["nodes"]].sum()), int(c["b"]))
        lookups = self._count_per_host(refreshing) * each + dht.publishing
        dht.publishing[:] = 0
        self._between[:] = self._by_host[:] = 0
        live = np.flatnonzero(is_up[: c["nodes"]])
        if lookups.any() and len(live):
            requests = _sample(dht, refreshing, each, live, int(lookups.sum()), now_ns)
            self._spread(dht, route(_for_finding_nodes(dht), requests), lookups, live)

    def _count_per_host(self, chosen: NDArray[Any]) -> I64:
        return np.bincount(self._host[chosen], minlength=len(self._site))

    def _spread(self, dht: DhtArrays, found: Any, lookups: I64, live: I64) -> None:
        """Scale the sample `found` to the `lookups` of each host, which go to the `live` nodes."""
        requests, messages, size_bytes, crossings = (
            int(found[name].sum()) * int(lookups.sum()) // len(found)
            for name in ("rpcs", "messages", "bytes", "crossings")
        )
        rpc_bytes = int(dht.constants["rpc_bytes"][0])
        response_bytes = max(0, size_bytes - requests * rpc_bytes)
        serving = self._count_per_host(live)
        asked_by, served_by = (
            np.bincount(self._site, each, len(self._region)) for each in (lookups, serving)
        )
        weights = np.zeros(self._between.shape[:2])
        is_far = self._region[:, None] != self._region
        for is_there, share in ((is_far, crossings), (~is_far, messages - crossings)):
            there = is_there * served_by
            weights += share * asked_by[:, None] * there / np.maximum(1, there.sum(1))[:, None]
        asked = _apportion(requests, weights)
        answered = _apportion(messages - requests, asked)
        self._between[..., 0] = asked + answered.T
        self._between[..., 1] = asked * rpc_bytes + _apportion(response_bytes, answered).T
        per_node = answered.sum(0) / np.maximum(1, served_by)
        sent = _apportion(int(asked.sum()), lookups)
        served = _apportion(int(answered.sum()), serving * per_node[self._site])
        self._by_host[:, 0] = sent * rpc_bytes + _apportion(response_bytes, served)
        self._by_host[:, 1] = served * rpc_bytes + _apportion(response_bytes, sent)
        self._by_host[:, 2] = served

    def end_step(
        self, dht: DhtArrays, now_ns: int, busy_ns: I64, is_down: NDArray[np.bool_]
    ) -> StepLoad:
        """Return the load of the time step that ends now, and set the hosts' `wait_ns`.

        `busy_ns` is the time for which each host's servers have worked in this second so far.
        """
        step = (now_ns - 1) // GRID_NS % _STEPS
        between, by_host = (
            each * (step + 1) // _STEPS - each * step // _STEPS
            for each in (self._between, self._by_host)
        )
        by_host[is_down] = self._backlog[is_down] = 0
        idle_ns = np.maximum(0, self._servers * GRID_NS - (busy_ns - self._seen_ns))
        waiting = self._backlog + by_host[:, 2]
        served = np.minimum(waiting, -(-idle_ns // self._service_ns))
        work_ns = served * self._service_ns
        self._seen_ns = (busy_ns + work_ns) * (step < _STEPS - 1)
        if self._backlog.any() or (waiting > served).any() or dht.constants["slowed"][0]:
            most = -(-self._servers * dht.constants["rpc_timeout_ns"][0] // self._service_ns)
            self._backlog = np.minimum(waiting - served, most)
            dht.wait_ns[:] = self._backlog * self._service_ns // self._servers
            dht.constants["slowed"] = 1
        return StepLoad(between, by_host[:, :2], served, work_ns)


def lookups_per_refresh(servers: int, b: int) -> int:
    """Return the lookups of one refresh: one for the node's own id, and one for each bucket."""
    bits = min(max(0, servers - 1).bit_length(), _REFRESHED_BITS)
    return 1 + -(-bits // b) * ((1 << b) - 1)


def _sample(dht: DhtArrays, refreshing: I64, each: int, live: I64, total: int, now_ns: int) -> Any:
    """Return the REQUEST records of a sample of `total` lookups, or of all if they are few.

    The first are `each` per node of `refreshing`. The rest are for records, from any live node.
    """
    b = int(dht.constants["b"][0])
    rows = []
    for number in range(min(total, SAMPLED_PER_S)):
        pick, key, ident = (
            mix(int(dht.draw[nodes.REFRESH_DRAW]), now_ns, 3 * number + i) for i in range(3)
        )
        turn, bucket = divmod(pick % total if total > SAMPLED_PER_S else number, each)
        source = int(refreshing[turn] if turn < len(refreshing) else live[pick % len(live)])
        if turn < len(refreshing):
            level, digit = divmod(bucket - 1, (1 << b) - 1)
            within = ((digit + 1) << 64 | key) >> (level + 1) * b if bucket else 0
            key = int(dht.node["ident"][source]) ^ within
        rows.append((key, source, -1, now_ns, ident >> 1, 0, -1, WRITE | QUORUM))
    return np.array(rows, dtype=nodes.REQUEST)


def _for_finding_nodes(dht: DhtArrays) -> DhtArrays:
    """Return the DHT with iterative lookups on one path, without a deadline."""
    constants = dht.constants.copy()
    constants["iterative"] = constants["disjoint_paths"] = 1
    constants["deadline_ns"] = 0
    return nodes.for_another_thread(dht)._replace(constants=constants)


def _apportion(total: int, weights: NDArray[Any]) -> I64:
    """Divide an integer in proportion to `weights`, so that the parts add up to it."""
    cumulative = np.cumsum(weights)
    if not cumulative[-1]:
        return np.zeros(weights.shape, np.int64)
    ends: I64 = (total * (cumulative / cumulative[-1])).astype(np.int64)
    return np.diff(ends, prepend=0).reshape(weights.shape)
