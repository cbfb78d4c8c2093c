"""How one message reaches many: star, tree or gossip, as pure functions of (key, message).

Owns: in which order a sender serves its receivers, who relays to whom.
Must not know: bandwidth, delays, faults, what is sent.

The order matters: copies leave an uplink one after another, so whoever comes first always makes
the quorum. Every order here is a keyed permutation that changes with the message, so that no index
is favoured. A call costs about 16 us at 150 members, and as much again for new ones.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

import numpy as np

from sim.world.chance import I64, U64, begin_array, mix, proceed_array


def star_order(receivers: Sequence[int], key: int, message: int) -> list[int]:
    """Return the receivers in the order in which the sender serves them.

    A permutation keyed by (key, message), whatever order `receivers` come in; they must be
    distinct.
    """
    ids, begun = _begun(key, tuple(receivers))
    ranks = proceed_array(begun, message)
    order: list[int] = ids[ranks.argsort(kind="stable")].tolist()
    return order


@lru_cache(maxsize=1024)
def _begun(key: int, receivers: tuple[int, ...]) -> tuple[I64, U64]:
    """Return the receivers ascending, and what their draws have in common for all messages."""
    ids = np.sort(np.asarray(receivers, np.int64))
    return ids, begin_array(key, ids)


def tree(
    members: Sequence[int], root: int, fanout: int, key: int, message: int
) -> dict[int, list[int]]:
    """Return each member's children in a tree of `fanout` rooted at the sender.

    The members other than `root` are laid out in star order, filling one level after another: each
    is reached exactly once, in at most ceil(log_fanout(n)) relays, and inner places (which pay for
    the relaying) fall to other members with each message. Leaves have no entry.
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
    """Return the `fanout` distinct peers to whom `node` pushes a message when it first has it.

    Every other member is as likely as any other, independently of what other nodes choose. Push
    gossip promises no full coverage: with n members the expected share that is missed is the root
    of r = exp(-fanout (1 - r)), and fanout above ln n is needed to reach all with high probability
    (Kermarrec, Massoulie, Ganesh, IEEE TPDS 14(3), 2003). Who missed a block pulls it.
    """
    _check_fanout(fanout)
    others = [member for member in members if member != node]
    return star_order(others, mix(key, node), message)[:fanout]


def _check_fanout(fanout: int) -> None:
    if fanout < 1:
        raise ValueError(f"fanout {fanout}: need at least 1")
