"""One path of a recursive lookup: each node forwards to the closest contact that acknowledges.

A silent contact (dead, unreachable or dropping) costs a timeout at the node that tried it, which
then tries the next closest. A poisoner acknowledges and forwards to the colluder closest to the
key, which answers instead of the owner. If the poisoner is one of several holders of the record,
the asker then begins again without it.

A hop has two steps, `choose_contact` and `forward`. Between them the path's state is kept in its
lane of `B.path`, so that other paths can advance while the chosen node's row is fetched.

A path is one of the disjoint routes that a lookup tries. A lane is a row of `B.path`. A ring is the
set of DHT nodes of one zone, one region or the world (its kind).
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import cold, inlined, leading_zeros, noinline
from sim.world.routing.kernels.byzantine import colluders
from sim.world.routing.kernels.contacts import node_at
from sim.world.routing.kernels.tables import (
    bucket_contacts,
    digit_of,
    holds,
    is_prefix_unique,
    nearest,
    seen_from,
    table_of,
)
from sim.world.routing.kernels.wire import (
    NO_PATH,
    answers,
    behaviour_of,
    count_query,
    first_number,
    is_late,
    mark,
    message_ns,
    on_other_path,
    reaches,
    unmark,
)
from sim.world.routing.parameters import FOUND, HONEST, NOT_FOUND, POISON, POISONED, TIMED_OUT

NOBODY = -1
"""What `try_contacts` returns if no contact answers."""
LATE = -2
"""What `try_contacts` returns if the deadline has passed."""
_ZERO = np.uint64(0)
_TAKEN = np.uint64(0xFFFFFFFFFFFFFFFF)


@inlined
def begin_path(
    B: Any, p: Any, source: int, key: Any, goal: int, t_ns: int, ident: int, attempt: int, path: int
) -> None:
    """Initialise the cleared record `p` as a path from `source` to the ring of kind `goal`."""
    p.source = source
    p.key = key
    p.goal = goal
    p.t_ns = t_ns
    p.ident = ident
    p.path = path
    p.number = first_number(attempt, path)
    p.first = -1
    p.shunned = 0
    start_at_source(B, p)


@inlined
def start_at_source(B: Any, p: Any) -> None:
    """Put a path's query at its source, in the innermost ring."""
    p.owner = p.source
    p.ring = B.constants[0].inner
    p.outcome = NOT_FOUND
    p.depth = 0
    p.level = 0
    p.step = 0


@inlined
def avoids(B: Any, p: Any, node: int) -> bool:
    """Return whether a node belongs to another path, or has withheld the record from this one."""
    return bool(
        (B.constants[0].disjoint_paths > 1 or p.shunned > 0) and on_other_path(B, node, p.path)
    )


@noinline
def choose_contact(B: Any, lane: int) -> bool:
    """Choose the closest contact in the current node's next bucket that is closer to the key.

    If a ring has no such bucket left, the next outer ring is searched. Returns False after the last
    ring, and the path then ends at the current node.
    """
    p = B.path[lane]
    b = B.constants[0].b
    x = p.owner
    key = p.key
    level = p.level
    step = p.step
    own = B.node[x].ident
    if own == key:
        p.ring = p.goal
        return False
    table = table_of(B, x, p.t_ns)
    while True:
        differing = (own ^ key) << np.uint64(level * b)
        if differing != _ZERO:
            level += leading_zeros(differing) // b
            mine = digit_of(own, level, b)
            wanted = digit_of(key, level, b)
            while step < mine ^ wanted:
                digit = wanted ^ step
                step += 1
                count, ring = bucket_contacts(B, x, level, digit, p.ring, table)
                if count > 0:
                    facing = seen_from(own, key, level, b, digit)
                    p.chosen = nearest(B, B.rings[ring], count, facing, (level + 1) * b)
                    p.level = level
                    p.step = step
                    p.contacts = count
                    for i in range(count):
                        B.bucket[lane, i] = B.found[i]
                    return True
            level = level + 1
            step = 0
            if not is_prefix_unique(B.node[x], level * b, p.ring):
                continue
        if p.ring == p.goal:
            return False
        p.ring -= 1
        level = 0


@inlined
def forward(B: Any, lane: int) -> bool:
    """Forward the query to the chosen contact or, if that is silent, to another in its bucket.

    Returns whether the path continues. If the whole bucket is silent, it continues at the same
    node.
    """
    p = B.path[lane]
    c = B.constants[0]
    node = node_at(B, p.chosen)
    if avoids(B, p, node) or not answers(B, p.owner, node):
        node = try_contacts(B, lane)
    if node == NOBODY:
        return True
    if node != LATE:
        move(B, p, node)
    if is_late(B, p):
        p.outcome = TIMED_OUT
        return False
    if c.disjoint_paths > 1:
        mark(B, node, p.path)
        if p.first < 0:
            p.first = node
    p.owner = node
    p.level = 0
    p.step = 0
    if c.malicious != 0 and behaviour_of(B, node) == POISON:
        deceive(B, p)
        return False
    return True


@inlined
def move(B: Any, p: Any, node: int) -> None:
    """Count the message and the delay of a successful hop from the current node to `node`."""
    p.delay_ns += message_ns(B, p.owner, node, p.ident, p.number + p.rpcs)
    count_query(B, p, p.owner, node)
    p.depth += 1


@noinline
def try_contacts(B: Any, lane: int) -> Any:
    """Try the contacts of the chosen bucket, closest first; return the first that answers."""
    p = B.path[lane]
    c = B.constants[0]
    for i in range(p.contacts):
        B.distance[i] = B.ids[B.bucket[lane, i]] ^ p.key
    for _ in range(p.contacts):
        best = 0
        for i in range(1, p.contacts):
            if B.distance[i] < B.distance[best]:
                best = i
        B.distance[best] = _TAKEN
        node = node_at(B, B.bucket[lane, best])
        if avoids(B, p, node):
            continue
        if answers(B, p.owner, node):
            return node
        count_query(B, p, p.owner, node)
        p.timeouts += 1
        p.delay_ns += c.rpc_timeout_ns
        if is_late(B, p):
            return LATE
    return NOBODY


@cold
def deceive(B: Any, p: Any) -> None:
    """Forward from a poisoner to the live colluder that is closest to the key."""
    p.outcome = POISONED
    if colluders(B, p.key, 1) == 1:
        liar = B.liars[0].node
        if liar != p.owner and reaches(B, p.owner, liar):
            move(B, p, liar)


@inlined
def end_path(B: Any, p: Any) -> None:
    """Set a finished path's outcome. It is FOUND if the last node holds the record."""
    c = B.constants[0]
    x = p.owner
    p.rounds = min(1, p.rpcs)
    p.back_ns = p.delay_ns
    if p.outcome == NOT_FOUND:
        # Other paths may end at the same node, unless it was this path's source or first hop.
        if c.disjoint_paths > 1 and x != p.first and x != p.source:
            unmark(B, x)
        if c.malicious != 0 and x != p.source and behaviour_of(B, x) != HONEST:
            p.outcome = POISONED
        elif holds(B, p.ring, x, p.key):
            p.outcome = FOUND


@cold
def ask_other_holders(B: Any, lane: int) -> None:
    """Repeat a path that a holder has poisoned without that holder, while others are left."""
    p = B.path[lane]
    while p.outcome == POISONED and p.shunned + 1 < B.constants[0].holders:
        if not holds(B, p.goal, p.owner, p.key):
            return
        mark(B, p.owner, NO_PATH)
        p.shunned += 1
        # Records are signed, so the asker knows the answer for false once it arrives.
        move(B, p, p.source)
        start_at_source(B, p)
        while choose_contact(B, lane) and forward(B, lane):
            pass
        end_path(B, p)


@inlined
def run_path(
    B: Any, source: int, key: Any, goal: int, t_ns: int, ident: int, attempt: int, path: int
) -> None:
    """Run one path from `source` to the ring of kind `goal`; leave its result in `B.path[0]`."""
    begin_path(B, B.path[0], source, key, goal, t_ns, ident, attempt, path)
    while choose_contact(B, 0) and forward(B, 0):
        pass
    end_path(B, B.path[0])
    if B.path[0].outcome == POISONED:
        ask_other_holders(B, 0)
