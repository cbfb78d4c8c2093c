"""One path of an iterative lookup: the asker keeps a shortlist and queries alpha nodes at a time.

The asker queries the closest unqueried node among the k closest that it knows, and sends a new
request as soon as fewer than alpha are in flight. The lookup ends when the k closest nodes that
have not timed out have all answered (Maymounkov and Mazieres, "Kademlia", IPTPS 2002, section 2.3).
The owner returns the record when it is first queried. The lookup still runs to its end, which adds
requests but no latency.

A path is one of the disjoint routes that a lookup tries. A ring is the set of DHT nodes of one
zone, one region or the world (its kind).
"""

from __future__ import annotations

from typing import Any

from sim.world.kernels.shared import inlined, noinline
from sim.world.routing.kernels.byzantine import colluders
from sim.world.routing.kernels.tables import closer_alive, holds, list_nearest
from sim.world.routing.kernels.wire import (
    answers,
    behaviour_of,
    count_answer,
    count_query,
    first_number,
    is_marked,
    mark,
    message_ns,
    on_other_path,
)
from sim.world.routing.nodes import SHORTLIST_FACTOR
from sim.world.routing.parameters import FOUND, HONEST, NOT_FOUND, POISON, POISONED, TIMED_OUT

UNASKED, ASKED, ANSWERED, SILENT = range(4)


@inlined
def add_to_shortlist(B: Any, heard: int, place: int, distance: Any, node: int, depth: int) -> Any:
    """Insert a node into the shortlist, which is sorted by distance, unless it is already there.

    The search starts at index `place`, since nodes are inserted in order of distance. Returns the
    shortlist's new length and the node's index.
    """
    rows = B.heard
    while place < heard and rows[place].distance < distance:
        place += 1
    limit = SHORTLIST_FACTOR * B.constants[0].k
    if place >= limit or (place < heard and rows[place].distance == distance):
        return heard, place
    heard = min(heard + 1, limit)
    for j in range(heard - 1, place, -1):
        rows[j] = rows[j - 1]
    row = rows[place]
    row.distance = distance
    row.node = node
    row.status = UNASKED
    row.depth = depth
    row.arrive_ns = 0
    return heard, place


@inlined
def next_unasked(B: Any, heard: int) -> int:
    """Return the index of the closest unqueried node among the k closest not timed out, or -1."""
    closest = 0
    for i in range(heard):
        status = B.heard[i].status
        if status == UNASKED:
            return i
        if status != SILENT:
            closest += 1
            if closest == B.constants[0].k:
                return -1
    return -1


@inlined
def send_request(
    B: Any, source: int, place: int, now_ns: int, wave: int, ident: int, number: int
) -> Any:
    """Send a request. Return when it is answered or times out, and whether it is answered."""
    p = B.path[0]
    row = B.heard[place]
    row.status = ASKED
    number += 2 * p.rpcs
    count_query(B, p, source, row.node)
    p.rounds = max(p.rounds, wave)
    if not answers(B, source, row.node):
        return now_ns + B.constants[0].rpc_timeout_ns, 0
    row.arrive_ns = now_ns + message_ns(B, source, row.node, ident, number)
    return row.arrive_ns + message_ns(B, row.node, source, ident, number + 1), 1


@inlined
def earliest(B: Any, flying: int) -> int:
    """Return the request in flight that ends first. Ties go to the one sent first."""
    best = 0
    for i in range(1, flying):
        a, b = B.flights[i], B.flights[best]
        if a.finish_ns < b.finish_ns or (a.finish_ns == b.finish_ns and a.number < b.number):
            best = i
    return best


@inlined
def settle(B: Any, heard: int, distance: Any, status: int) -> None:
    """Record how a request ended, unless closer nodes have pushed its node off the shortlist."""
    for i in range(heard):
        if B.heard[i].distance == distance:
            B.heard[i].status = status
            return


@inlined
def on_response(
    B: Any, heard: int, source: int, y: int, key: Any, outer: int, t_ns: int, path: int, depth: int
) -> int:
    """Add the contacts in y's response to the shortlist, and return the shortlist's length."""
    c = B.constants[0]
    lies = c.malicious != 0 and behaviour_of(B, y) == POISON
    if lies:
        count = colluders(B, key, c.k)
    else:
        count = list_nearest(B, y, key, outer, t_ns, c.k)
    count_answer(B, source, y, count)
    place = 0
    for i in range(count):
        row = B.liars[i] if lies else B.known[i]
        node = row.node
        if node == source or (c.disjoint_paths > 1 and on_other_path(B, node, path)):
            continue
        heard, place = add_to_shortlist(B, heard, place, row.distance, node, depth)
    return heard


@noinline
def run_ring(
    B: Any,
    source: int,
    key: Any,
    outer: int,
    t_ns: int,
    ident: int,
    number: int,
    path: int,
    heard: int,
) -> int:
    """Query nodes in the rings up to `outer` until the k closest known ones have answered.

    Returns the shortlist's length, and sets the path's `back_ns` to the time at which this ends.
    """
    p = B.path[0]
    c = B.constants[0]
    now_ns = p.back_ns
    wave = p.rounds + 1
    flying = 0
    while True:
        while flying < c.alpha:
            place = next_unasked(B, heard)
            if place < 0:
                break
            f = B.flights[flying]
            row = B.heard[place]
            f.number = p.rpcs
            f.node = row.node
            f.depth = row.depth
            f.wave = wave
            if c.disjoint_paths > 1:
                mark(B, row.node, path)
            f.finish_ns, f.alive = send_request(B, source, place, now_ns, wave, ident, number)
            flying += 1
        if flying == 0 or (c.deadline_ns > 0 and now_ns > c.deadline_ns):
            break
        first = earliest(B, flying)
        f = B.flights[first]
        now_ns = f.finish_ns
        wave = f.wave + 1
        node = f.node
        depth = f.depth
        alive = f.alive
        flying -= 1
        B.flights[first] = B.flights[flying]
        distance = B.node[node].ident ^ key
        if alive == 1:
            settle(B, heard, distance, ANSWERED)
            heard = on_response(B, heard, source, node, key, outer, t_ns, path, depth + 1)
        else:
            settle(B, heard, distance, SILENT)
            p.timeouts += 1
    p.back_ns = now_ns
    return heard


@noinline
def begin_ring(B: Any, source: int, key: Any, outer: int, t_ns: int, path: int, heard: int) -> int:
    """Add the asker's own contacts to the shortlist, and return its length.

    With d disjoint paths, each takes every d-th contact, so that the paths start differently. Nodes
    that answered for an inner ring are queried again for the outer one.
    """
    c = B.constants[0]
    kept = 0
    for i in range(heard):
        if B.heard[i].status != SILENT:
            B.heard[kept] = B.heard[i]
            B.heard[kept].status = UNASKED
            kept += 1
    heard = kept
    count = list_nearest(B, source, key, outer, t_ns, c.k)
    place = 0
    for i in range(count):
        row = B.known[i]
        if c.disjoint_paths > 1:
            if path == 0 and i % c.disjoint_paths != 0 and not is_marked(B, row.node):
                mark(B, row.node, i % c.disjoint_paths)
            if i % c.disjoint_paths != path or on_other_path(B, row.node, path):
                continue
        heard, place = add_to_shortlist(B, heard, place, row.distance, row.node, 1)
    return heard


@noinline
def run_path(
    B: Any, source: int, key: Any, goal: int, t_ns: int, ident: int, attempt: int, path: int
) -> None:
    """Run one path from `source` to the ring of kind `goal`; leave its result in `B.path[0]`."""
    p = B.path[0]
    c = B.constants[0]
    number = first_number(attempt, path)
    outer = c.inner
    heard = 0
    while True:
        heard = begin_ring(B, source, key, outer, t_ns, path, heard)
        heard = run_ring(B, source, key, outer, t_ns, ident, number, path, heard)
        if outer == goal or (c.deadline_ns > 0 and p.back_ns > c.deadline_ns):
            break
        outer -= 1
    p.ring = outer
    set_outcome(B, source, key, heard)
    cut_short = c.deadline_ns > 0 and p.back_ns > c.deadline_ns
    if cut_short and (p.outcome != FOUND or p.delay_ns > c.deadline_ns or outer != goal):
        p.outcome = TIMED_OUT


@noinline
def set_outcome(B: Any, source: int, key: Any, heard: int) -> None:
    """Set the path's owner, the closest honest node that answered, and its outcome.

    The outcome is FOUND if the owner holds the record. A closer malicious node withholds its
    record, so without an honest holder the lookup is POISONED. The asker itself can be the owner.
    With several paths that requires that no live node is closer, because no single path sees all
    the nodes that answered.
    """
    p = B.path[0]
    c = B.constants[0]
    own = B.node[source].ident ^ key
    counts = c.disjoint_paths == 1 or closer_alive(B, p.ring, source, key, 1) == 0
    lied = False
    p.owner = source
    p.depth = 0
    p.delay_ns = 0
    for i in range(heard):
        row = B.heard[i]
        if row.status != ANSWERED:
            continue
        if counts and row.distance > own:
            break
        if c.malicious != 0 and behaviour_of(B, row.node) != HONEST:
            lied = True
            continue
        p.owner = row.node
        p.depth = row.depth
        p.delay_ns = row.arrive_ns
        break
    p.outcome = POISONED if lied else NOT_FOUND
    if (counts or p.owner != source) and holds(B, p.ring, p.owner, key):
        p.outcome = FOUND
