"""One path of a recursive lookup: each node forwards to the closest contact that acknowledges.

The path ends at the first replica. A contact that is silent (dead, unreachable or dropping) or
late costs one timeout, and the query then avoids it. A poisoner acknowledges and forwards to the
colluder closest to the key, which answers instead of a replica. If the poisoner is one of several
replicas, the asker then begins again without it.

A hop has two steps, `choose_contact` and `forward`. Between them the path's state is kept in its
lane of `dht.path`, so that other paths can advance while the chosen node's row is fetched.

A path is one of the disjoint routes that a lookup tries. A lane is a row of `dht.path`. A ring is
the set of DHT nodes of one zone, one region or the world (its kind).
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import cold, inlined, leading_zeros, noinline
from sim.world.routing.kernels.byzantine import colluders
from sim.world.routing.kernels.contacts import node_at
from sim.world.routing.kernels.records import is_replica
from sim.world.routing.kernels.tables import (
    bucket_contacts,
    digit_of,
    is_prefix_unique,
    list_nearest,
    nearest,
    ring_number,
    seen_from,
    table_of,
)
from sim.world.routing.kernels.wire import (
    answers,
    behaviour_of,
    count_query,
    first_number,
    is_late,
    mark,
    message_ns,
    note_silence,
    on_other_path,
    reaches,
    unmark,
)
from sim.world.routing.nodes import MAX_AVOIDED
from sim.world.routing.parameters import FOUND, NOT_FOUND, POISON, POISONED, TIMED_OUT, WORLD

NOBODY = -1
"""What `try_contacts` returns if no contact answers."""
LATE = -2
"""What `try_contacts` returns if the deadline has passed."""
_ZERO = np.uint64(0)
_TAKEN = np.uint64(0xFFFFFFFFFFFFFFFF)


@inlined
def begin_path(dht: Any, p: Any, request: Any, path: int) -> None:
    """Initialise the cleared PATH `p` as one of the paths of a REQUEST."""
    p.source = request.source
    p.key = request.key
    p.home_region = request.home_region
    p.record = request.record
    p.purpose = request.purpose
    p.t_ns = request.t_ns
    p.ident = request.ident
    p.path = path
    p.number = first_number(request.attempt, path)
    p.first = -1
    p.avoided = 0
    start_at_source(dht, p)


@inlined
def start_at_source(dht: Any, p: Any) -> None:
    """Put a path's query at its source, in the innermost ring."""
    p.owner = p.source
    p.ring = p.inner = dht.constants[0].inner
    p.outcome = FOUND if is_replica(dht, p, p.source) else NOT_FOUND
    p.depth = 0
    p.level = 0
    p.step = 0


@inlined
def avoids(dht: Any, lane: int, node: int) -> bool:
    """Return whether a node belongs to another path, or has already failed this one."""
    p = dht.path[lane]
    for i in range(p.avoided):
        if dht.avoided[lane, i] == node:
            return True
    return bool(dht.constants[0].disjoint_paths > 1 and on_other_path(dht, node, p.path))


@inlined
def avoid(dht: Any, lane: int, node: int) -> None:
    """Note that a node has failed a path, so that no path of the lookup tries it again."""
    p = dht.path[lane]
    if dht.constants[0].disjoint_paths > 1:
        mark(dht, node, p.path)
    if p.avoided < MAX_AVOIDED:
        dht.avoided[lane, p.avoided] = node
        p.avoided += 1


@noinline
def choose_contact(dht: Any, lane: int) -> bool:
    """Choose the closest contact in the current node's next bucket that is closer to the key.

    If a ring has no such bucket left, the next outer ring is searched. Returns False at a replica
    and after the last ring, and the path then ends at the current node.
    """
    p = dht.path[lane]
    if p.outcome == FOUND:
        return False
    c = dht.constants[0]
    b = c.b
    x = p.owner
    if x >= c.nodes or dht.node[x].up == 0:
        return bool(choose_entry(dht, lane))
    key = p.key
    level = p.level
    step = p.step
    own = dht.node[x].ident
    if own == key:
        p.ring = WORLD
        return False
    table = table_of(dht, x, p.t_ns)
    while True:
        differing = (own ^ key) << np.uint64(level * b)
        if differing != _ZERO:
            level += leading_zeros(differing) // b
            mine = digit_of(own, level, b)
            wanted = digit_of(key, level, b)
            while step < mine ^ wanted:
                digit = wanted ^ step
                step += 1
                count, kind = bucket_contacts(dht, x, level, digit, p.inner, p.ring, table)
                p.inner = kind if count > 0 else c.inner
                if count > 0:
                    ring = dht.rings[ring_number(dht.node[x], kind, c.regions)]
                    facing = seen_from(own, key, level, b, digit)
                    p.chosen = nearest(dht, ring, count, facing, (level + 1) * b)
                    p.level = level
                    p.step = step
                    p.contacts = count
                    for i in range(count):
                        dht.bucket[lane, i] = dht.found[i]
                    return True
            level = level + 1
            step = 0
            if not is_prefix_unique(dht.node[x], level * b, p.ring):
                continue
        if p.ring == WORLD:
            return False
        p.ring -= 1
        level = 0


@noinline
def choose_entry(dht: Any, lane: int) -> bool:
    """Choose the first hop from a source that is no live server, like `choose_contact`.

    No path can end at such a source, so it tries the k contacts closest to the key in each ring,
    even those that are farther from the key than itself.
    """
    p = dht.path[lane]
    while True:
        if p.step == 0:
            p.step = 1
            p.inner = p.ring
            p.contacts = list_nearest(dht, p.owner, p.key, p.ring, p.t_ns, dht.constants[0].k)
            for i in range(p.contacts):
                dht.bucket[lane, i] = dht.known[i].node
            if p.contacts > 0:
                p.chosen = dht.known[0].node
                return True
        if p.ring == WORLD:
            return False
        p.ring -= 1
        p.step = 0


@inlined
def acknowledges(dht: Any, p: Any, node: int) -> bool:
    """Return whether a node acknowledges the path's next hop within `rpc_timeout`."""
    number = p.number + p.rpcs
    there_ns = message_ns(dht, p.owner, node, p.ident, number)
    back_ns = message_ns(dht, node, p.owner, p.ident, number)
    return bool(
        there_ns + back_ns <= dht.constants[0].rpc_timeout_ns and answers(dht, p.owner, node)
    )


@inlined
def forward(dht: Any, lane: int) -> bool:
    """Forward the query to the chosen contact or, if that is silent, to another in its bucket.

    Returns whether the path continues. If the whole bucket is silent, it continues at the same
    node, with that bucket's contacts in the next outer ring or else with the next bucket.
    """
    p = dht.path[lane]
    c = dht.constants[0]
    node = node_at(dht, p.chosen)
    if avoids(dht, lane, node) or not acknowledges(dht, p, node):
        node = try_contacts(dht, lane)
    if node == NOBODY:
        has_backup = p.inner > p.ring
        p.step -= np.int64(has_backup)
        p.inner = p.inner - 1 if has_backup else c.inner
        return True
    if node != LATE:
        move(dht, p, node)
    if is_late(dht, p):
        p.outcome = TIMED_OUT
        return False
    if c.disjoint_paths > 1:
        mark(dht, node, p.path)
        if p.first < 0:
            p.first = node
    p.owner = node
    p.level = 0
    p.step = 0
    p.inner = c.inner
    if c.malicious != 0 and behaviour_of(dht, node) == POISON:
        deceive(dht, p)
    elif is_replica(dht, p, node):
        p.outcome = FOUND
    return bool(p.outcome == NOT_FOUND)


@inlined
def move(dht: Any, p: Any, node: int) -> None:
    """Count the message and the delay of a successful hop from the current node to `node`."""
    p.delay_ns += message_ns(dht, p.owner, node, p.ident, p.number + p.rpcs)
    count_query(dht, p, p.owner, node)
    p.depth += 1


@noinline
def try_contacts(dht: Any, lane: int) -> Any:
    """Try the contacts of the chosen bucket, closest first; return the first that answers."""
    p = dht.path[lane]
    c = dht.constants[0]
    for i in range(p.contacts):
        dht.distance[i] = dht.ids[dht.bucket[lane, i]] ^ p.key
    for _ in range(p.contacts):
        best = 0
        for i in range(1, p.contacts):
            if dht.distance[i] < dht.distance[best]:
                best = i
        dht.distance[best] = _TAKEN
        node = node_at(dht, dht.bucket[lane, best])
        if avoids(dht, lane, node):
            continue
        if acknowledges(dht, p, node):
            return node
        count_query(dht, p, p.owner, node)
        avoid(dht, lane, node)
        p.timeouts += 1
        p.delay_ns += c.rpc_timeout_ns
        if not answers(dht, p.owner, node):
            note_silence(dht, p, p.owner, node, p.delay_ns)
        if is_late(dht, p):
            return LATE
    return NOBODY


@cold
def deceive(dht: Any, p: Any) -> None:
    """Forward from a poisoner to the live colluder that is closest to the key."""
    p.outcome = POISONED
    if colluders(dht, p.key, 1) == 1:
        liar = dht.liars[0].node
        if liar != p.owner and reaches(dht, p.owner, liar):
            move(dht, p, liar)


@inlined
def end_path(dht: Any, lane: int) -> None:
    """Complete the result of a path that cannot be forwarded any further."""
    p = dht.path[lane]
    if p.outcome == POISONED:
        ask_other_replicas(dht, lane)
    p.rounds = min(1, p.rpcs)
    p.back_ns = p.delay_ns
    # Other paths may end at the same replica, unless it was this path's first hop.
    if dht.constants[0].disjoint_paths > 1 and p.outcome == FOUND and p.owner != p.first:
        unmark(dht, p.owner)


@cold
def ask_other_replicas(dht: Any, lane: int) -> None:
    """Repeat a path that a replica has poisoned without that replica, while others may be left."""
    p = dht.path[lane]
    for _ in range(dht.constants[0].holders + dht.constants[0].regional - 1):
        if p.outcome != POISONED or not is_replica(dht, p, p.owner):
            break
        avoid(dht, lane, p.owner)
        # Records are signed, so the asker recognises the false response once it arrives.
        move(dht, p, p.source)
        start_at_source(dht, p)
        while choose_contact(dht, lane) and forward(dht, lane):
            pass
    if p.outcome == NOT_FOUND:
        p.outcome = POISONED


@inlined
def run_path(dht: Any) -> None:
    """Run the path that has begun in `dht.path[0]` to its end."""
    while choose_contact(dht, 0) and forward(dht, 0):
        pass
    end_path(dht, 0)
