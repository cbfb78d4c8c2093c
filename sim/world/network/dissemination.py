"""Broadcast patterns (star, tree and gossip), as pure functions of a key and a message number.

A sender may serve its peers in turn, so with a fixed order the same receivers would always make the
quorum. Every order here is therefore a keyed permutation that changes with the message. A call
takes about 16 us with 150 members, and twice that for a set of members not seen before.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

import numpy as np

from sim.world.chance import I64, U64, begin_array, mix, proceed_array


def star_order(receivers: Sequence[int], key: int, message: int) -> list[int]:
    """Return the receivers, which must be distinct, in the order in which the sender serves them.

    The order depends on (key, message), but not on the order of `receivers`.
    """
    ids, begun = _partial_hashes(key, tuple(receivers))
    ranks = proceed_array(begun, message)
    order: list[int] = ids[ranks.argsort(kind="stable")].tolist()
    return order


@lru_cache(maxsize=1024)
def _partial_hashes(key: int, receivers: tuple[int, ...]) -> tuple[I64, U64]:
    """Return the sorted receivers, and the part of their hashes that all messages share."""
    ids = np.sort(np.asarray(receivers, np.int64))
    return ids, begin_array(key, ids)


def tree(
    members: Sequence[int], root: int, fanout: int, key: int, message: int
) -> dict[int, list[int]]:
    """Return each member's children in a tree of `fanout` rooted at the sender. Leaves are omitted.

    The other members fill the levels in star order. Each is reached exactly once, in at most
    ceil(log_fanout(n)) hops, and the cost of relaying falls on different members for each message.
    """
    _check_fanout(fanout)
    order = [root, *star_order([m for m in members if m != root], key, message)]
    return {
        order[place]: order[fanout * place + 1 : fanout * place + fanout + 1]
        for place in range(len(order))
        if fanout * place + 1 < len(order)
    }


def gossip_peers(
    members: Sequence[int], node: int, fanout: int, key: int, message: int
) -> list[int]:
    """Return the `fanout` distinct peers to which `node` pushes a message on first receiving it.

    Peers are chosen uniformly, and independently of other nodes' choices. Push gossip does not
    guarantee full coverage: the expected share of members missed is the root of r = exp(-fanout (1
    - r)), and reaching all n with high probability needs a fanout above ln n (Kermarrec, Massoulie,
    Ganesh, IEEE TPDS 14(3), 2003). A validator that missed a block pulls it.
    """
    _check_fanout(fanout)
    others = [member for member in members if member != node]
    return star_order(others, mix(key, node), message)[:fanout]


def _check_fanout(fanout: int) -> None:
    if fanout < 1:
        raise ValueError(f"fanout {fanout}: need at least 1")
