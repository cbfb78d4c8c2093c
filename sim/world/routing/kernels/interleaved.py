"""Advance many recursive lookups together, hop by hop, to hide memory latency.

In a DHT of a million nodes, a single lookup spends most of its time waiting for memory, because
each read depends on the one before. Here each step is taken for all paths before the next, and
prefetches what the next step reads. Paths only read the tables, so their order does not affect the
results.

A path is one of the disjoint routes that a lookup tries. A lane is the row of `B.path` that holds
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
def run_paths(B: Any, count: int) -> None:
    """Run the lookup paths in the first `count` rows of `B.path` to their ends."""
    large = B.constants[0].nodes > CACHED_NODES
    if large:
        prefetch_around_keys(B, count)
    for lane in range(count):
        B.active[lane] = lane
    active: Any = count
    while active > 0:
        chosen: Any = 0
        for i in range(active):
            lane = B.active[chosen] = B.active[i]
            chosen += np.int64(choose_contact(B, lane))
        for i in range(chosen if large else 0):
            prefetch(B.node, node_at(B, B.path[B.active[i]].chosen))
        active = 0
        for i in range(chosen):
            lane = B.active[active] = B.active[i]
            B.running[0].aimed = B.path[lane].aimed
            active += np.int64(forward(B, lane))
    for lane in range(count):
        B.running[0].aimed = B.path[lane].aimed
        end_path(B, lane)


@inlined
def prefetch_around_keys(B: Any, count: int) -> None:
    """Prefetch the data that the last hops in each of the source's rings will read.

    That is the key's cell of the prefix index, and the ids and states to which the cell points.
    """
    inner = B.constants[0].inner
    for lane in range(count):
        p = B.path[lane]
        for kind in range(last_ring(B, p), inner + 1):
            prefetch(B.cells, cell_of(B, p, kind))
    for lane in range(count):
        p = B.path[lane]
        for kind in range(last_ring(B, p), inner + 1):
            position = np.int64(B.cells[cell_of(B, p, kind)])
            prefetch(B.ids, position)
            prefetch(B.ids, position + _NEIGHBOURS)
            prefetch(B.states, position)


@inlined
def last_ring(B: Any, p: Any) -> Any:
    """Return the kind of ring in which a path is expected to end."""
    return REGION if regional_slot(B, p.home_region, B.node[p.source].region) >= 0 else WORLD


@inlined
def cell_of(B: Any, p: Any, kind: int) -> Any:
    """Return the prefix-index cell of a path's key, in its source's ring of the given kind."""
    ring = B.rings[ring_number(B.node[p.source], kind, B.constants[0].regions)]
    return ring.cells + np.int64(p.key >> np.uint64(64 - ring.bits))
