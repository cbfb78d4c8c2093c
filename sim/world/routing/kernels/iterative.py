"""One path of an iterative lookup: the asker keeps a shortlist and queries alpha nodes at a time.

The asker queries the closest unqueried node among the k closest that it knows, and sends a new
request as soon as fewer than alpha are in flight. A read ends at the first response from an
honest replica. A write, and a read that meets none, ends when the k closest nodes that have not
timed out have all answered (Maymounkov and Mazieres, "Kademlia", IPTPS 2002, section 2.3).

A path is one of the disjoint routes that a lookup tries. A ring is the set of DHT nodes of one
zone, one region or the world (its kind).
"""

from __future__ import annotations

from typing import Any

from sim.world.kernels.shared import inlined, noinline
from sim.world.routing.kernels.byzantine import colluders
from sim.world.routing.kernels.records import is_replica
from sim.world.routing.kernels.tables import list_nearest
from sim.world.routing.kernels.wire import (
    answers,
    behaviour_of,
    count_answer,
    count_query,
    is_marked,
    mark,
    message_ns,
    note_silence,
    on_other_path,
)
from sim.world.routing.nodes import SHORTLIST_FACTOR
from sim.world.routing.parameters import FOUND, POISON, POISONED, TIMED_OUT, WORLD, WRITE

UNASKED, ASKED, ANSWERED, SILENT = range(4)


@inlined
def add_to_shortlist(dht: Any, heard: int, place: int, distance: Any, node: int, depth: int) -> Any:
    """Insert a node into the shortlist, which is sorted by distance, unless it is already there.

    The search starts at index `place`, since nodes are inserted in order of distance. Returns the
    shortlist's new length and the node's index.
    """
    rows = dht.heard
    while place < heard and rows[place].distance < distance:
        place += 1
    limit = SHORTLIST_FACTOR * dht.constants[0].k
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
    return heard, place


@inlined
def next_unasked(dht: Any, heard: int) -> int:
    """Return the index of the closest unqueried node among the k closest not timed out, or -1."""
    closest = 0
    for i in range(heard):
        status = dht.heard[i].status
        if status == UNASKED:
            return i
        if status != SILENT:
            closest += 1
            if closest == dht.constants[0].k:
                return -1
    return -1


@inlined
def send_request(dht: Any, f: Any, row: Any, now_ns: int, wave: int) -> None:
    """Send a request to the node of a shortlist's row, and describe it in the FLIGHT `f`."""
    p = dht.path[0]
    row.status = ASKED
    if dht.constants[0].disjoint_paths > 1:
        mark(dht, row.node, p.path)
    f.number = p.rpcs
    f.node = row.node
    f.depth = row.depth
    f.wave = wave
    f.alive = False
    f.arrive_ns = -1
    f.finish_ns = now_ns + dht.constants[0].rpc_timeout_ns
    if answers(dht, p.source, row.node):
        number = p.number + 2 * p.rpcs
        f.arrive_ns = now_ns + message_ns(dht, p.source, row.node, p.ident, number)
        back_ns = f.arrive_ns + message_ns(dht, row.node, p.source, p.ident, number + 1)
        f.alive = back_ns <= f.finish_ns
        f.finish_ns = min(f.finish_ns, back_ns)
    count_query(dht, p, p.source, row.node)
    p.rounds = max(p.rounds, wave)


@inlined
def is_searching(p: Any) -> bool:
    """Return whether a path sends further requests."""
    return bool(p.outcome != FOUND or p.purpose & WRITE != 0)


@inlined
def earliest(dht: Any, flying: int) -> int:
    """Return the request in flight that ends first. Ties go to the one sent first."""
    best = 0
    for i in range(1, flying):
        a, b = dht.flights[i], dht.flights[best]
        if a.finish_ns < b.finish_ns or (a.finish_ns == b.finish_ns and a.number < b.number):
            best = i
    return best


@inlined
def settle(dht: Any, heard: int, distance: Any, status: int) -> None:
    """Record how a request ended, unless closer nodes have pushed its node off the shortlist."""
    for i in range(heard):
        if dht.heard[i].distance == distance:
            dht.heard[i].status = status
            return


@inlined
def on_response(dht: Any, heard: int, f: Any) -> int:
    """Take the record and the contacts from a response, and return the shortlist's length."""
    c = dht.constants[0]
    p = dht.path[0]
    lies = c.malicious != 0 and behaviour_of(dht, f.node) == POISON
    if p.outcome != FOUND:
        if lies:
            p.outcome = POISONED
        elif not 0 < c.deadline_ns < f.arrive_ns and is_replica(dht, p, f.node):
            p.outcome = FOUND
            p.owner = f.node
            p.depth = f.depth
            p.delay_ns = f.arrive_ns
    if lies:
        count = colluders(dht, p.key, c.k)
    else:
        count = list_nearest(dht, f.node, p.key, p.ring, p.t_ns, c.k)
    count_answer(dht, p.source, f.node, count)
    place = 0
    for i in range(count):
        row = dht.liars[i] if lies else dht.known[i]
        node = row.node
        if node == p.source or (c.disjoint_paths > 1 and on_other_path(dht, node, p.path)):
            continue
        heard, place = add_to_shortlist(dht, heard, place, row.distance, node, f.depth + 1)
    return heard


@noinline
def run_ring(dht: Any, heard: int) -> int:
    """Query nodes in the rings up to the path's own, until it ends or the k closest have answered.

    Returns the shortlist's length, and sets the path's `back_ns` to the time at which this ends.
    Requests that are still in flight then are only counted.
    """
    p = dht.path[0]
    c = dht.constants[0]
    wave = p.rounds + 1
    flying = 0
    while True:
        while flying < c.alpha and is_searching(p):
            place = next_unasked(dht, heard)
            if place < 0:
                break
            send_request(dht, dht.flights[flying], dht.heard[place], p.back_ns, wave)
            flying += 1
        if flying == 0 or 0 < c.deadline_ns < p.back_ns:
            return heard
        first = earliest(dht, flying)
        f = dht.flights[first]
        if is_searching(p):
            p.back_ns = f.finish_ns
        wave = f.wave + 1
        settle(dht, heard, dht.node[f.node].ident ^ p.key, ANSWERED if f.alive else SILENT)
        if f.alive:
            heard = on_response(dht, heard, f)
        else:
            p.timeouts += 1
            if f.arrive_ns < 0:
                note_silence(dht, p, p.source, f.node, f.finish_ns)
            else:
                count_answer(dht, p.source, f.node, c.k)
        flying -= 1
        dht.flights[first] = dht.flights[flying]


@noinline
def begin_ring(
    dht: Any, source: int, key: Any, outer: int, t_ns: int, path: int, heard: int
) -> int:
    """Add the asker's own contacts to the shortlist, and return its length.

    With d disjoint paths, each takes every d-th contact, so that the paths start differently. Nodes
    that answered for an inner ring are queried again for the outer one.
    """
    c = dht.constants[0]
    kept = 0
    for i in range(heard):
        if dht.heard[i].status != SILENT:
            dht.heard[kept] = dht.heard[i]
            dht.heard[kept].status = UNASKED
            kept += 1
    heard = kept
    count = list_nearest(dht, source, key, outer, t_ns, c.k)
    place = 0
    for i in range(count):
        row = dht.known[i]
        if c.disjoint_paths > 1:
            if path == 0 and i % c.disjoint_paths != 0 and not is_marked(dht, row.node):
                mark(dht, row.node, i % c.disjoint_paths)
            if i % c.disjoint_paths != path or on_other_path(dht, row.node, path):
                continue
        heard, place = add_to_shortlist(dht, heard, place, row.distance, row.node, 1)
    return heard


@noinline
def run_path(dht: Any) -> None:
    """Run the path that has begun in `dht.path[0]` to its end, from the innermost ring outwards."""
    p = dht.path[0]
    heard = 0
    while is_searching(p):
        heard = run_ring(dht, begin_ring(dht, p.source, p.key, p.ring, p.t_ns, p.path, heard))
        is_late = 0 < dht.constants[0].deadline_ns < p.back_ns
        if is_late and p.outcome != FOUND:
            p.outcome = TIMED_OUT
        if is_late or p.ring == WORLD or not is_searching(p):
            return
        p.ring -= 1
