"""Find the colluders that malicious nodes name, and the keys that they target."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import noinline, subroutine
from sim.world.routing.kernels.contacts import lower_bound
from sim.world.routing.kernels.tables import insert, span


@noinline
def colluders(dht: Any, key: Any, want: int) -> int:
    """Write the `want` live malicious nodes that are closest to `key` into `liars`, sorted."""
    bits = 64
    while True:
        # Take the nodes that share `bits` bits with the key. Here a position equals its node.
        first, end = span(dht, dht.rings[0], key, bits)
        low = lower_bound(dht.bad, 0, len(dht.bad), first)
        high = lower_bound(dht.bad, low, len(dht.bad), end)
        if high - low >= want or bits == 0:
            count = 0
            for i in range(low, high):
                node = np.int64(dht.bad[i])
                if dht.node[node].up == 1:
                    count = insert(dht.liars, 0, count, want, dht.node[node].ident ^ key, node)
            if count == want or bits == 0:
                return count
        bits -= 1


@subroutine
def is_aimed(dht: Any, key: Any) -> bool:
    """Return whether attackers target a key."""
    place = lower_bound(dht.aims, 0, len(dht.aims), key)
    return place < len(dht.aims) and dht.aims[place] == key
