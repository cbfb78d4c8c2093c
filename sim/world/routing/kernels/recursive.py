"""One path of a recursive lookup: each node forwards to the closest contact that acknowledges.

Owns: the choice of the next hop, where a path ends, whether that was right.
Must not know: tables, what a message costs.

Silent contacts (dead, cut off, or dropping) cost a timeout at the node that tried them, which then
tries the next closest. A poisoner acknowledges and forwards to the colluder closest to the key,
which answers in the owner's place.

A hop has two steps, `choose_contact` and `forward`. Between them a path lives in its lane of
`B.path`, so that other paths can advance while the chosen node's row is fetched from memory.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import apart, inlined, leading_zeros, seldom
from sim.world.routing.kernels.contacts import node_at
from sim.world.routing.kernels.malice import colluders
from sim.world.routing.kernels.tables import (
    alone,
    bucket_contacts,
    closer_alive,
    digit_of,
    nearest,
    seen_from,
    table_of,
)
from sim.world.routing.kernels.wire import (
    answers,
    count_question,
    first_number,
    late,
    malice_of,
    mark,
    message_ns,
    others,
    reaches,
    unmark,
)
from sim.world.routing.parameters import (
    FOUND,
    HONEST,
    NOT_FOUND,
    POISON,
    POISONED,
    TIMED_OUT,
)

NOBODY, LATE = -1, -2
"""What `try_contacts` returns where no contact answers, or the deadline has passed."""
_ZERO, _TAKEN = np.uint64(0), np.uint64(0xFFFFFFFFFFFFFFFF)


@inlined
def begin_path(
    B: Any, p: Any, source: int, key: Any, goal: int, t_ns: int, ident: int, attempt: int, path: int
) -> None:
    """Make the cleared record p a path from `source` to the ring of kind `goal`."""
    p.source, p.key, p.goal, p.t_ns, p.ident = source, key, goal, t_ns, ident
    p.path, p.number = path, first_number(attempt, path)
    p.owner, p.ring, p.outcome = source, B.constants[0].inner, NOT_FOUND
    p.first, p.level, p.step = -1, 0, 0


@apart
def choose_contact(B: Any, lane: int) -> bool:
    """Choose the closest contact of the owner's next bucket that is closer to the key.

    Where a ring has no such bucket left, the next outer ring is searched. Returns False after the
    last ring: the path then ends at its owner.
    """
    p, b = B.path[lane], B.constants[0].b
    x, key, level, step = p.owner, p.key, p.level, p.step
    own = B.node[x].ident
    if own == key:
        p.ring = p.goal
        return False
    table = table_of(B, x, p.t_ns)
    while True:
        differing = (own ^ key) << np.uint64(level * b)
        if differing != _ZERO:
            level += leading_zeros(differing) // b
            mine, wanted = digit_of(own, level, b), digit_of(key, level, b)
            while step < mine ^ wanted:
                digit = wanted ^ step
                step += 1
                count, ring = bucket_contacts(B, x, level, digit, p.ring, table)
                if count > 0:
                    facing = seen_from(own, key, level, b, digit)
                    p.chosen = nearest(B, B.rings[ring], count, facing, (level + 1) * b)
                    p.level, p.step, p.contacts = level, step, count
                    for i in range(count):
                        B.bucket[lane, i] = B.found[i]
                    return True
            level, step = level + 1, 0
            if not alone(B.node[x], level * b, p.ring):
                continue
        if p.ring == p.goal:
            return False
        p.ring -= 1
        level = 0


@inlined
def forward(B: Any, lane: int) -> bool:
    """Hand the question to the chosen contact or, if it is silent, to another one of its bucket.

    Returns whether the path goes on; it does so at the same owner if the whole bucket is silent.
    """
    p, c = B.path[lane], B.constants[0]
    node = node_at(B, p.chosen)
    if (c.disjoint_paths > 1 and others(B, node, p.path)) or not answers(B, p.owner, node):
        node = try_contacts(B, lane)
    if node == NOBODY:
        return True
    if node != LATE:
        move(B, p, node)
    if late(B, p):
        p.outcome = TIMED_OUT
        return False
    if c.disjoint_paths > 1:
        mark(B, node, p.path)
        if p.first < 0:
            p.first = node
    p.owner, p.level, p.step = node, 0, 0
    if c.malicious != 0 and malice_of(B, node) == POISON:
        deceive(B, p)
        return False
    return True


@inlined
def move(B: Any, p: Any, node: int) -> None:
    """Count the message with which the owner forwards the question to a node that takes it."""
    p.delay_ns += message_ns(B, p.owner, node, p.ident, p.number + p.rpcs)
    count_question(B, p, p.owner, node)
    p.depth += 1


@apart
def try_contacts(B: Any, lane: int) -> Any:
    """Try the contacts of the chosen bucket, closest first; return the first that answers."""
    p, c = B.path[lane], B.constants[0]
    for i in range(p.contacts):
        B.distance[i] = B.ids[B.bucket[lane, i]] ^ p.key
    for _ in range(p.contacts):
        best = 0
        for i in range(1, p.contacts):
            if B.distance[i] < B.distance[best]:
                best = i
        B.distance[best] = _TAKEN
        node = node_at(B, B.bucket[lane, best])
        if c.disjoint_paths > 1 and others(B, node, p.path):
            continue
        if answers(B, p.owner, node):
            return node
        count_question(B, p, p.owner, node)
        p.timeouts += 1
        p.delay_ns += c.rpc_timeout_ns
        if late(B, p):
            return LATE
    return NOBODY


@seldom
def deceive(B: Any, p: Any) -> None:
    """Forward from a poisoner to the live colluder that is closest to the key."""
    p.outcome = POISONED
    if colluders(B, p.key, 1) == 1:
        liar = B.liars[0].node
        if liar != p.owner and reaches(B, p.owner, liar):
            move(B, p, liar)


@inlined
def end_path(B: Any, p: Any) -> None:
    """Judge a path that has ended: its owner is right if no live node of its ring is closer."""
    c, x = B.constants[0], p.owner
    p.rounds = min(1, p.rpcs)
    p.back_ns = p.delay_ns
    if p.outcome == NOT_FOUND:
        # Where a path ends another one may end too, unless it began there.
        if c.disjoint_paths > 1 and x != p.first and x != p.source:
            unmark(B, x)
        if c.malicious != 0 and x != p.source and malice_of(B, x) != HONEST:
            p.outcome = POISONED
        elif closer_alive(B, p.ring, x, p.key, 1) == 0:
            p.outcome = FOUND


@inlined
def run_path(
    B: Any, source: int, key: Any, goal: int, t_ns: int, ident: int, attempt: int, path: int
) -> None:
    """Run one path from `source` to the ring of kind `goal`; leave its result in `B.path[0]`."""
    begin_path(B, B.path[0], source, key, goal, t_ns, ident, attempt, path)
    while choose_contact(B, 0) and forward(B, 0):
        pass
    end_path(B, B.path[0])
