"""Find the colluders that malicious nodes name, and the keys that they target."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import inner, noinline
from sim.world.routing.kernels.contacts import lower_bound
from sim.world.routing.kernels.tables import insert, span


@noinline
def colluders(B: Any, key: Any, want: int) -> int:
    """Write the `want` live malicious nodes that are closest to `key` into `liars`, sorted."""
    bits = 64
    while True:
        # Take the nodes that share `bits` bits with the key. Here a position equals its node.
        first, end = span(B, B.rings[0], key, bits)
        low = lower_bound(B.bad, 0, len(B.bad), first)
        high = lower_bound(B.bad, low, len(B.bad), end)
        if high - low >= want or bits == 0:
            count = 0
            for i in range(low, high):
                node = np.int64(B.bad[i])
                if B.node[node].up == 1:
                    count = insert(B.liars, 0, count, want, B.node[node].ident ^ key, node)
            if count == want or bits == 0:
                return count
        bits -= 1


@inner
def is_aimed(B: Any, key: Any) -> bool:
    """Return whether attackers target a key."""
    place = lower_bound(B.aims, 0, len(B.aims), key)
    return place < len(B.aims) and B.aims[place] == key
