"""Advance many recursive lookups together, hop by hop, to hide memory latency.

In a DHT of a million nodes, a single lookup spends most of its time waiting for memory, because
each read depends on the one before. Here each step is taken for all paths before the next, and
prefetches what the next step reads. Paths only read the tables, so their order does not affect the
results.

A path is one of the disjoint routes that a lookup tries. A lane is the row of `dht.path` that holds
its state. A ring is the set of DHT nodes of one zone, one region or the world (its kind).
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import inlined, prefetch
from sim.world.routing.kernels.contacts import node_at
from sim.world.routing.kernels.records import regional_slot
from sim.world.routing.kernels.recursive import choose_contact, end_path, forward
from sim.world.routing.kernels.tables import ring_number
from sim.world.routing.nodes import CACHED_NODES
from sim.world.routing.parameters import REGION, WORLD

_NEIGHBOURS = 8
"""Ids are also prefetched this many positions after the start of a key's index cell."""


@inlined
def run_paths(dht: Any, count: int) -> None:
    """Run the lookup paths in the first `count` rows of `dht.path` to their ends."""
    large = dht.constants[0].nodes > CACHED_NODES
    if large:
        prefetch_around_keys(dht, count)
    for lane in range(count):
        dht.active[lane] = lane
    active: Any = count
    while active > 0:
        chosen: Any = 0
        for i in range(active):
            lane = dht.active[chosen] = dht.active[i]
            chosen += np.int64(choose_contact(dht, lane))
        for i in range(chosen if large else 0):
            prefetch(dht.node, node_at(dht, dht.path[dht.active[i]].chosen))
        active = 0
        for i in range(chosen):
            lane = dht.active[active] = dht.active[i]
            dht.running[0].aimed = dht.path[lane].aimed
            active += np.int64(forward(dht, lane))
    for lane in range(count):
        dht.running[0].aimed = dht.path[lane].aimed
        end_path(dht, lane)


@inlined
def prefetch_around_keys(dht: Any, count: int) -> None:
    """Prefetch the data that the last hops in each of the source's rings will read.

    That is the key's cell of the prefix index, and the ids and states to which the cell points.
    """
    inner = dht.constants[0].inner
    for lane in range(count):
        p = dht.path[lane]
        for kind in range(last_ring(dht, p), inner + 1):
            prefetch(dht.cells, cell_of(dht, p, kind))
    for lane in range(count):
        p = dht.path[lane]
        for kind in range(last_ring(dht, p), inner + 1):
            position = np.int64(dht.cells[cell_of(dht, p, kind)])
            prefetch(dht.ids, position)
            prefetch(dht.ids, position + _NEIGHBOURS)
            prefetch(dht.states, position)


@inlined
def last_ring(dht: Any, p: Any) -> Any:
    """Return the kind of ring in which a path is expected to end."""
    return REGION if regional_slot(dht, p.home_region, dht.node[p.source].region) >= 0 else WORLD


@inlined
def cell_of(dht: Any, p: Any, kind: int) -> Any:
    """Return the prefix-index cell of a path's key, in its source's ring of the given kind."""
    ring = dht.rings[ring_number(dht.node[p.source], kind, dht.constants[0].regions)]
    return ring.cells + np.int64(p.key >> np.uint64(64 - ring.bits))
