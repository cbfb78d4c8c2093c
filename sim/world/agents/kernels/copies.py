"""Copies of transaction batches on their way to every validator.

A copy passes three single-server FIFO queues: its sender's uplink, its receiver's downlink and its
receiver's signature check. Relay trees and pulls feed a downlink back into an uplink, so the copies
of a slice are simulated event by event, in the order of time. Only arrivals are events: when a job
arrives, the jobs ahead of it determine its end, so it is served at once if it ends in the slice.
Must not know: how batches are filled, blocks, mempools.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import kinds, state
from sim.world.agents.kernels.lanes import book_ahead
from sim.world.agents.kernels.replicas import blocked
from sim.world.agents.kernels.ways import link_delay, over_links
from sim.world.agents.kinds import GRID_NS, NEVER, PPM, UNDER_WAY
from sim.world.kernels.shared import (
    BLOCK,
    apart,
    compiled,
    inlined,
    line_dtype,
    mix64,
    passed,
    scaled64,
    seldom,
)

QUEUES = 3
UPLINK, DOWNLINK, CPU = range(QUEUES)
"""The queues of a validator. The first two are also the directions of `state.Use`."""
assert (UPLINK, DOWNLINK) == (state.UP, state.DOWN)

ARRIVES, RECEIVED, CLOSES, REQUESTED = range(4)
"""Events of a copy: it reaches its receiver's downlink; it is through that downlink; its batch
closes (the gateway's own copy only); the request for it reaches the validator that holds it."""

NONE = -1
"""The end of a linked list."""

COPY_ROW = line_dtype(
    ("time_ns", np.int64),
    ("place", np.int32),
    ("following", np.int32),
    ("child", np.int32),
    ("pull", np.int32),
    ("receiver", np.uint16),
    ("sender", np.uint16),
    ("event", np.uint8),
    ("is_last", np.uint8),
    itemsize=32,
)
"""One batch on its way to one validator. `time_ns`: of its next event, or of its arrival at the
queue that it is in. `place`: the batch's row of `Network.batches`. `following`: the next copy in
its queue or list. `child`: the first of the copies that its receiver is to pass on. `pull`: 0, or
for a pulled copy 1 + the grid cell in which its request was sent. `is_last`: no other copy of its
batch leaves the gateway after it."""

BATCH_ROW = np.dtype(
    [
        ("ident", np.int64),
        ("size_bytes", np.int64),
        ("under_way", np.int64),
        ("own", np.int64),
        ("work_ns", np.int64, (QUEUES,)),
    ]
)
"""What the copies of a batch share: how many are under way, which is the gateway's `own`, and their
service time at each queue."""

QUEUE_ROW = line_dtype(
    *((name, np.int64) for name in ("served", "busy_ns", "waited_ns", "dropped")),
    *((name, np.int64) for name in ("free_ns", "factor_ppm", "sent_bytes")),
    ("head", np.int32),
    ("tail", np.int32),
)
"""One queue. The copy at its `head` is in service until `free_ns`, a time after the slices that are
solved. `sent_bytes`: all that an uplink has sent since the start."""
QUEUE_SUMS = range(4)
"""The words of `QUEUE_ROW` that are sums of the running second."""

LISTS_ROW = np.dtype(
    [
        (name, np.int64)
        for name in ("free", "later", "wanted", "t0", "t1", "shift", "bucket", "heaped")
    ]
)
"""`free`: how many rows of copies are unused. `later`: the first of the copies whose event comes
after the slice. `wanted`: the first of those to request at the next grid boundary. The rest is the
calendar of the slice (t0, t1]: buckets of 2**`shift` ns, of which `bucket` is in the heap."""


# -- the calendar ---------------------------------------------------------------------------------
# Source: R. Brown, "Calendar queues", Communications of the ACM 31(10), 1988. The running bucket is
# a binary heap, so that a burst of simultaneous events costs n log n.


@inlined
def schedule(net: Any, copy: int, time_ns: int, event: int) -> None:
    """Enter the next event of a copy into the calendar."""
    lists, row = net.lists[0], net.copies[copy]
    row.time_ns, row.event = time_ns, event
    if time_ns > lists.t1:
        row.following, lists.later = lists.later, copy
        return
    bucket = (time_ns - lists.t0) >> lists.shift
    if bucket == lists.bucket:
        push(net, copy)
    else:
        row.following, net.buckets[bucket] = net.buckets[bucket], copy


@inlined
def precedes(net: Any, a: int, b: int) -> bool:
    """Return whether the event of copy `a` comes before that of `b`: by time, batch, receiver."""
    one, other = net.copies[a], net.copies[b]
    if one.time_ns != other.time_ns:
        return bool(one.time_ns < other.time_ns)
    if one.place != other.place:
        return bool(net.batches[one.place].ident < net.batches[other.place].ident)
    return bool(one.receiver < other.receiver)


@passed
def push(net: Any, copy: int) -> None:
    """Add a copy to the heap of the running bucket."""
    heap, i = net.heap, net.lists[0].heaped
    net.lists[0].heaped = i + 1
    while i > 0 and precedes(net, copy, heap[(i - 1) >> 1]):
        heap[i], i = heap[(i - 1) >> 1], (i - 1) >> 1
    heap[i] = copy


@inlined
def pop(net: Any) -> int:
    """Remove the earliest copy from the heap of the running bucket, and return it."""
    heap, size = net.heap, net.lists[0].heaped - 1
    net.lists[0].heaped = size
    first, last, i = heap[0], heap[size], 0
    while 2 * i + 1 < size:
        child = 2 * i + 1
        if child + 1 < size and precedes(net, heap[child + 1], heap[child]):
            child += 1
        if not precedes(net, heap[child], last):
            break
        heap[i], i = heap[child], child
    heap[i] = last
    return int(first)


@passed
def open_calendar(net: Any, t0: int, t1: int) -> int:
    """Begin the slice (t0, t1] with about a bucket per copy; return how many buckets it has."""
    lists = net.lists[0]
    in_use = len(net.copies) - lists.free
    lists.t0, lists.t1, lists.shift, lists.bucket = t0, t1, 0, NONE
    while (t1 - t0) >> lists.shift >= min(in_use + 1, len(net.buckets)):
        lists.shift += 1
    copy, lists.later = lists.later, NONE
    while copy != NONE:
        row = net.copies[copy]
        following = row.following
        schedule(net, copy, row.time_ns, row.event)
        copy = following
    return int(((t1 - t0) >> lists.shift) + 1)


# -- the life of a copy ---------------------------------------------------------------------------


@inlined
def new_copy(net: Any, place: int, receiver: int) -> int:
    """Take an unused row for a copy; the caller has made room."""
    net.lists[0].free -= 1
    copy = net.unused[net.lists[0].free]
    row = net.copies[copy]
    row.place, row.receiver, row.following, row.child = place, receiver, NONE, NONE
    row.pull = row.is_last = 0
    net.held[place, receiver] = UNDER_WAY
    net.batches[place].under_way += 1
    return int(copy)


@inlined
def finish(net: Any, copy: int, held_ns: int) -> None:
    """End a copy: its receiver holds the batch from `held_ns` on, or NEVER."""
    row = net.copies[copy]
    net.held[row.place, row.receiver] = held_ns
    net.batches[row.place].under_way -= 1
    net.unused[net.lists[0].free] = copy
    net.lists[0].free += 1


@seldom
def lose(net: Any, copy: int) -> None:
    """Lose a copy, and all the copies that would have been relayed from it."""
    net.copies[copy].following = NONE
    while copy != NONE:
        left, child = net.copies[copy].following, net.copies[copy].child
        while child != NONE:
            sibling = net.copies[child].following
            net.copies[child].following, left = left, child
            child = sibling
        finish(net, copy, NEVER)
        copy = left


@inlined
def count(plane: Any, net: Any, copy: int, column: int) -> None:
    """Count a copy in a column of the traffic sums."""
    row, region = net.copies[copy], plane.links.region
    pulled = 1 if row.pull else 0
    sums = net.traffic[column, pulled, region[row.sender], region[row.receiver]]
    sums.messages += 1
    sums.size_bytes += net.batches[row.place].size_bytes


@seldom
def drop(plane: Any, net: Any, copy: int, reason: int) -> None:
    """Lose a copy that was sent and is not yet through its receiver's downlink."""
    count(plane, net, copy, state.DROPPED_COLUMN + reason)
    lose(net, copy)


@inlined
def draw_number(net: Any, copy: int) -> int:
    """Return what keys the draws of a copy beside its batch: each pull has draws of its own."""
    row = net.copies[copy]
    return int(np.int64(row.pull) * net.held.shape[1] + row.receiver)


# -- queues ---------------------------------------------------------------------------------------


@inlined
def start(plane: Any, net: Any, queue: int, node: int, copy: int) -> None:
    """Start to serve a copy as soon as its queue's server is free."""
    server, row = net.queues[queue, node], net.copies[copy]
    batch, start_ns = net.batches[row.place], max(server.free_ns, row.time_ns)
    service_ns = batch.work_ns[queue]
    if server.factor_ppm != PPM:
        service_ns = max(1, service_ns * server.factor_ppm // PPM)
    server.free_ns = start_ns + service_ns
    server.served += 1
    server.busy_ns += service_ns
    server.waited_ns += start_ns - row.time_ns
    if queue != CPU and plane.constants[0].metered:
        bits, cell = batch.size_bytes * 8, (start_ns - 1) // GRID_NS
        book_ahead(plane.use.bits, queue, node, start_ns, server.free_ns, bits, cell)


@inlined
def passes(plane: Any, net: Any, queue: int, node: int, copy: int) -> bool:
    """Let a copy arrive at a queue. Return True if it is through, at `free_ns`, within the slice;
    otherwise it stays in the queue."""
    server = net.queues[queue, node]
    if server.head == NONE:
        start(plane, net, queue, node, copy)
        if server.free_ns <= net.lists[0].t1:
            return True
        server.head = copy
    else:
        net.copies[server.tail].following = copy
    server.tail, net.copies[copy].following = copy, NONE
    return False


@apart
def send(plane: Any, net: Any, node: int, copy: int, now_ns: int) -> None:
    """Hand a list of copies to an uplink, one behind the other."""
    block, server, sent = net.block, net.queues[UPLINK, node], 0
    while copy != NONE:
        following, net.copies[copy].time_ns = net.copies[copy].following, now_ns
        if passes(plane, net, UPLINK, node, copy):
            block.slot[sent], block.time_ns[sent] = copy, server.free_ns
            sent += 1
        if sent == BLOCK or (sent > 0 and following == NONE):
            put_on_wire(plane, net, node, sent)
            sent = 0
        copy = following


@apart
def put_on_wire(plane: Any, net: Any, node: int, sent: int) -> None:
    """Draw loss and delay of the block's first `sent` copies, which have left a node's uplink."""
    block, draws = net.block, plane.draw[0]
    for j in range(sent):
        copy = block.slot[j]
        batch = net.batches[net.copies[copy].place]
        block.ident[j], block.attempt[j] = batch.ident, draw_number(net, copy)
        block.to[j] = net.copies[copy].receiver
        net.queues[UPLINK, node].sent_bytes += batch.size_bytes
        count(plane, net, copy, state.OFFERED_COLUMN)
        if net.copies[copy].is_last:
            # A gateway takes up its own batch only now. If it proposed batches that still wait in
            # its uplink, no voter would have them, and its backlog would stall the whole chain.
            schedule(net, batch.own, block.time_ns[j], RECEIVED)
    arriving = over_links(plane.links, block, node, sent, draws.copy_loss, draws.copy_delay)
    for j in range(arriving):
        schedule(net, block.slot[j], block.time_ns[j] + block.delay[j], ARRIVES)
    for j in range(arriving, sent):
        reason = kinds.LINK_BLOCKED if block.delay[j] == state.BLOCKED else kinds.LINK_LOSS
        drop(plane, net, block.slot[j], reason)


@inlined
def receive(plane: Any, net: Any, copy: int, end_ns: int) -> None:
    """Count a copy whose last byte is through its receiver's downlink at `end_ns`."""
    count(plane, net, copy, state.DELIVERED_COLUMN)
    schedule(net, copy, end_ns, RECEIVED)


@apart
def resume(plane: Any, net: Any, queue: int, node: int) -> None:
    """Serve the copies that earlier slices left in a queue, as far as they end in this slice."""
    server, block, sent = net.queues[queue, node], net.block, 0
    while server.head != NONE and server.free_ns <= net.lists[0].t1:
        copy, end_ns = server.head, server.free_ns
        server.head = net.copies[copy].following
        if server.head != NONE:
            start(plane, net, queue, node, server.head)
        if queue == CPU:
            finish(net, copy, end_ns)
        elif queue == DOWNLINK:
            receive(plane, net, copy, end_ns)
        else:
            block.slot[sent], block.time_ns[sent] = copy, end_ns
            sent += 1
            if sent == BLOCK:
                put_on_wire(plane, net, node, sent)
                sent = 0
    if sent > 0:
        put_on_wire(plane, net, node, sent)


@inlined
def handle(plane: Any, net: Any, copy: int) -> None:
    """Carry out the event of a copy."""
    row = net.copies[copy]
    node = row.receiver
    if row.event == RECEIVED:
        # A relay passes a batch on before it checks the signatures.
        if row.child != NONE:
            send(plane, net, node, row.child, row.time_ns)
            row.child = NONE
        if passes(plane, net, CPU, node, copy):
            finish(net, copy, net.queues[CPU, node].free_ns)
    elif row.event == ARRIVES:
        if plane.down[node]:
            net.queues[DOWNLINK, node].dropped += 1
            drop(plane, net, copy, kinds.GATEWAY_DOWN)
        elif passes(plane, net, DOWNLINK, node, copy):
            receive(plane, net, copy, net.queues[DOWNLINK, node].free_ns)
    elif row.event == CLOSES:
        child, row.child = row.child, NONE
        send(plane, net, node, child, row.time_ns)
    elif plane.down[row.sender]:
        net.queues[UPLINK, row.sender].dropped += 1
        lose(net, copy)
    else:
        row.following = NONE
        send(plane, net, row.sender, copy, row.time_ns)


# -- new batches and pulls ------------------------------------------------------------------------


@apart
def shuffle(key: Any, ident: int, root: int, order: Any, drawn: Any) -> None:
    """Fill `order` with the validators, `root` first, the others as a batch's draws order them.

    Source: R. A. Fisher and F. Yates' shuffle in place: R. Durstenfeld, Algorithm 235,
    Communications of the ACM 7(7), 1964.
    """
    for place in range(len(order)):
        drawn[place] = 1 + scaled64(mix64(key, ident, place), place)
    for place in range(len(order)):
        order[place] = place - (place <= root)
    order[0] = root
    for last in range(len(order) - 1, 1, -1):
        other = drawn[last]
        order[last], order[other] = order[other], order[last]


@apart
def launch(plane: Any, net: Any, place: int, gateway: int, closed_ns: int) -> None:
    """Create a copy of a closed batch for each validator, linked as the batch's relay tree."""
    order, made = net.order, net.drawn
    shuffle(plane.draw[0].copy_order, net.batches[place].ident, gateway, order, net.drawn)
    for i in range(len(order)):
        made[i] = new_copy(net, place, order[i])
    net.copies[made[0]].sender = gateway
    for parent, first in enumerate(range(1, len(order), net.fanout)):
        net.copies[made[parent]].child = made[first]
        for i in range(first, min(first + net.fanout, len(order))):
            net.copies[made[i]].sender = order[parent]
            if i > first:
                net.copies[made[i - 1]].following = made[i]
    last = min(net.fanout, len(order) - 1)
    net.batches[place].own, net.copies[made[last]].is_last = made[0], last > 0
    schedule(net, made[0], closed_ns, CLOSES if last > 0 else RECEIVED)


@compiled
def want(net: Any, places: Any, validator: int) -> None:
    """Note that a validator will pull those batches of which no copy is on its way to it."""
    lists = net.lists[0]
    for place in places:
        if net.held[place, validator] == NEVER:
            copy = new_copy(net, place, validator)
            net.copies[copy].following, lists.wanted = lists.wanted, copy


@passed
def nearest_holders(plane: Any, net: Any, place: int, node: int, now_ns: int) -> int:
    """Fill `net.order` with the validators that hold a batch, are up, can be reached both ways from
    `node`, and have the shortest round trip of those. Return how many they are."""
    links, best_ns, found = plane.links, NEVER, 0
    for other in range(len(net.order)):
        if net.held[place, other] > now_ns or plane.down[other]:
            continue
        here, there = links.region[node], links.region[other]
        trip_ns = links.median_ns[here, there] + links.median_ns[there, here]
        if trip_ns > best_ns or blocked(links, node, other) or blocked(links, other, node):
            continue
        if trip_ns < best_ns:
            best_ns, found = trip_ns, 0
        net.order[found] = other
        found += 1
    return found


@seldom
def request_wanted(plane: Any, net: Any, now_ns: int) -> None:
    """Send the requests for all wanted copies, at a grid boundary."""
    draws, lists = plane.draw[0], net.lists[0]
    copy, lists.wanted = lists.wanted, NONE
    while copy != NONE:
        row = net.copies[copy]
        following, node, ident = row.following, row.receiver, net.batches[row.place].ident
        holders = 0 if plane.down[node] else nearest_holders(plane, net, row.place, node, now_ns)
        if holders == 0:
            lose(net, copy)
        else:
            row.pull = 1 + now_ns // GRID_NS
            number = draw_number(net, copy)
            row.sender = net.order[scaled64(mix64(draws.pull_holder, ident, number), holders)]
            bits = mix64(draws.pull_delay, ident, number)
            schedule(net, copy, now_ns + link_delay(plane.links, node, row.sender, bits), REQUESTED)
        copy = following


@compiled
def solve(
    plane: Any, net: Any, places: Any, gateways: Any, closed_ns: Any, t0: int, t1: int
) -> None:
    """Move all copies through the slice (t0, t1], in which the batches at `places` close."""
    lists = net.lists[0]
    # Until the calendar is open, every event goes to the list `later`.
    lists.t1 = -1
    if t0 % GRID_NS == 0:
        request_wanted(plane, net, t0)
    for i in range(len(places)):
        launch(plane, net, places[i], gateways[i], closed_ns[i])
    buckets = open_calendar(net, t0, t1)
    for queue in range(QUEUES):
        for node in range(len(net.order)):
            if net.queues[queue, node].head != NONE:
                resume(plane, net, queue, node)
    for bucket in range(buckets):
        copy, net.buckets[bucket], lists.bucket = net.buckets[bucket], NONE, bucket
        while copy != NONE:
            push(net, copy)
            copy = net.copies[copy].following
        while lists.heaped > 0:
            handle(plane, net, pop(net))


@compiled
def crash(plane: Any, net: Any, node: int, now_ns: int) -> None:
    """Lose the copies in the queues of a validator that goes down.

    Its own closed batches are durable: it holds them, even those that it had not sent or checked.
    """
    for queue in range(QUEUES):
        server = net.queues[queue, node]
        while server.head != NONE:
            copy = server.head
            row = net.copies[copy]
            server.head = row.following
            server.dropped += 1
            if queue == UPLINK and row.is_last:
                finish(net, net.batches[row.place].own, now_ns)
            if queue == DOWNLINK:
                drop(plane, net, copy, kinds.CRASH)
            elif queue == CPU and row.sender == node:
                finish(net, copy, now_ns)
            else:
                lose(net, copy)
        server.free_ns = now_ns
