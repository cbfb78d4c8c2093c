"""A mass departure, set up as it was measured in a real Kademlia."""

from __future__ import annotations

import numpy as np

from sim.world.routing.kernels.records import place_records
from sim.world.routing.nodes import change_states, with_records
from sim.world.routing.parameters import FOUND, ITERATIVE
from tests.world.routing.worlds import SECOND, blank, route_many, world

NODES = 150
RECORDS = 400
REAL = {(3, 0.0): 1.0, (3, 0.5): 0.877, (3, 0.8): 0.522, (20, 0.6): 0.995}
"""The share of lookups that succeeded, by replicas and by the share of the nodes that were stopped.

Each is one network of the Python package `kademlia` 2.2.3 on loopback, with k = 20 and alpha = 3.
The records were put on the nodes closest to their keys, and each was looked up once by a survivor.
"""


def success(replicas: int, departed: float, seed: int, style: int = ITERATIVE) -> float:
    """Return the share of the records that are found right after the departure."""
    rng = np.random.default_rng(seed)
    keys = rng.integers(0, 1 << 64, RECORDS, dtype=np.uint64)
    dht = world(NODES, 1, seed=seed, style=style, holders=replicas, rpc_timeout_ns=SECOND)
    dht = with_records(dht, keys, -1)
    place_records(dht)
    gone, alive = np.split(rng.permutation(NODES), [round(NODES * departed)])
    change_states(dht, gone, np.zeros(len(gone)), SECOND)
    out = blank(RECORDS)
    sources = rng.choice(alive, RECORDS)
    route_many(dht, sources, keys, -1, SECOND, 0, out, stored=np.arange(RECORDS))
    return float(np.mean(out["outcome"] == FOUND))
