"""The DHT kernels' entry points: running one lookup or many.

A path is one of the disjoint routes that a lookup tries. A ring is the set of DHT nodes of one
zone, one region or the world (its kind). The owner is the node at which a lookup ends.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import compiled, inlined, prefetch, records
from sim.world.routing.kernels.byzantine import is_aimed
from sim.world.routing.kernels.interleaved import run_paths
from sim.world.routing.kernels.iterative import run_path as run_iterative
from sim.world.routing.kernels.recursive import begin_path
from sim.world.routing.kernels.recursive import run_path as run_recursive
from sim.world.routing.kernels.tables import closest
from sim.world.routing.nodes import (
    LANES,
    LOOKUP,
    LOOKUP_FIELDS,
    REQUEST,
    DhtArrays,
)
from sim.world.routing.parameters import FOUND, POISONED, TIMED_OUT

__all__ = ["closest", "route", "route_all"]


def route(
    dht: Any, source: int, key: Any, home_region: int, t_ns: int, ident: int, attempt: int, out: Any
) -> None:
    """Look up `key` from node `source` at `t_ns`, and fill the LOOKUP record `out`.

    `home_region` is the region of the record's home gateway, or -1 if it has none. `ident` and
    `attempt` key the random delays, so equal values repeat a lookup. The record counts as just
    published. A REQUEST for `route_all` can name a stored `record` and a `purpose` instead.
    """
    request = np.array([(key, source, home_region, t_ns, ident, attempt, -1, 0)], dtype=REQUEST)
    found = records(np.zeros(1, dtype=LOOKUP))
    route_all(dht, records(request), found)
    for name in LOOKUP_FIELDS:
        out[name] = found[name][0]


def route_all(dht: DhtArrays, requests: Any, out: Any) -> None:
    """Fill a LOOKUP record of `out` for each REQUEST record."""
    routing_kernel(dht)(dht, requests, out)


def routing_kernel(dht: DhtArrays) -> Any:
    """Return the kernel that runs many lookups in this DHT."""
    in_turn = dht.constants["iterative"][0] or dht.constants["disjoint_paths"][0] > 1
    return route_in_turn if in_turn else route_interleaved


@compiled
def route_in_turn(dht: Any, requests: Any, out: Any) -> None:
    """Run lookups of any kind, one after another."""
    for i in range(len(requests)):
        dht.running[0].lookups += 1
        dht.running[0].aimed = len(dht.aims) > 0 and is_aimed(dht, requests[i].key)
        clear(out[i])
        for path in range(dht.constants[0].disjoint_paths):
            clear(dht.path[0])
            begin_path(dht, dht.path[0], requests[i], path)
            if dht.constants[0].iterative != 0:
                run_iterative(dht)
            else:
                run_recursive(dht)
            combine(out[i], dht.path[0], path == 0)
        name_host(dht, out[i])


@compiled
def route_interleaved(dht: Any, requests: Any, out: Any) -> None:
    """Run single-path recursive lookups, interleaving `LANES` of them at a time."""
    for first in range(0, len(requests), LANES):
        count = min(LANES, len(requests) - first)
        for lane in range(count):
            r = requests[first + lane]
            prefetch(dht.node, r.source)
            prefetch(dht.replicas, r.record * dht.constants[0].slots)
        for lane in range(count):
            r = requests[first + lane]
            p = dht.path[lane]
            clear(p)
            begin_path(dht, p, r, 0)
            p.aimed = len(dht.aims) > 0 and is_aimed(dht, r.key)
        run_paths(dht, count)
        for lane in range(count):
            clear(out[first + lane])
            combine(out[first + lane], dht.path[lane], True)
            name_host(dht, out[first + lane])


@inlined
def name_host(dht: Any, out: Any) -> None:
    """Set the host of a finished lookup. Owner and host are -1 if it was poisoned or timed out."""
    out.host = -1
    if out.outcome == POISONED or out.outcome == TIMED_OUT:
        out.owner = -1
    if out.owner >= 0:
        out.host = dht.node[out.owner].host


@inlined
def clear(row: Any) -> None:
    """Set the counts of a lookup to zero."""
    row.depth = row.rounds = row.rpcs = row.messages = row.bytes = row.crossings = 0
    row.timeouts = row.delay_ns = row.back_ns = row.ring = 0
    row.owner = row.host = -1
    row.outcome = TIMED_OUT


@inlined
def combine(out: Any, p: Any, first: bool) -> None:
    """Merge the path `p` into the lookup's result `out`.

    Message counts add up. The other fields come from the path that found the key first or, if none
    did, from the one that failed last. An answer, even a wrong one, takes precedence over a
    timeout.
    """
    out.rpcs += p.rpcs
    out.messages += p.messages
    out.bytes += p.bytes
    out.crossings += p.crossings
    out.timeouts += p.timeouts
    out.back_ns = max(out.back_ns, p.back_ns)
    found = p.outcome == FOUND
    was_found = out.outcome == FOUND
    if found and was_found:
        better = p.delay_ns < out.delay_ns
    elif found or was_found:
        better = found
    elif (p.outcome == TIMED_OUT) != (out.outcome == TIMED_OUT):
        better = p.outcome != TIMED_OUT
    else:
        better = p.delay_ns > out.delay_ns
    if first or better:
        out.depth = p.depth
        out.rounds = p.rounds
        out.delay_ns = p.delay_ns
        out.owner = p.owner
        out.outcome = p.outcome
        out.ring = p.ring
