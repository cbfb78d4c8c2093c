"""Move the copies of transaction batches to every validator.

A copy is one batch on its way to one validator. A validator that lacks a batch can pull it, that
is, request a copy from a validator that holds it. A copy that is resent is computed like a pull
from the batch's gateway. An interval is the span of simulated time that one call of `solve` covers.

A copy passes three single-server FIFO queues: its sender's uplink, its receiver's downlink and its
receiver's signature check. The copies that a validator sends at once share its uplink and leave it
together. A copy flows through both links at once, so the downlink may serve it from its first bit
on, although it is told of it only at the last.

Only arrivals are events. The copies ahead in a queue determine when a
new one finishes, so it is completed immediately if that time is within the interval.

If gateways send to every validator, an interval is simulated stage by stage. In a relay tree, and
with one relay per region, downlinks feed uplinks. Events are then taken one at a time from a heap,
which is several times slower.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.kernels.copy_relays import (
    NONE,
    NOT_AWAITED,
    OVERDUE,
    append,
    avoid_failed_relays,
    choose_relays,
    choose_zone_relays,
)
from sim.world.agents.kernels.downlinks import wire_ns
from sim.world.agents.kernels.lanes import book_ahead
from sim.world.agents.kernels.payload import CLOSED, COUNT, FIRST, GATEWAY, SIZE
from sim.world.agents.kernels.replicas import is_blocked
from sim.world.agents.kernels.ways import COPIES, link_delay, over_links, paced_ns
from sim.world.agents.kinds import GRID_NS, NEVER, UNDER_WAY
from sim.world.agents.state import codes
from sim.world.agents.tables import PULLED, RESENT
from sim.world.kernels import events
from sim.world.kernels.events import SLOT, prefetch_next, take_by_station, take_due
from sim.world.kernels.shared import (
    BLOCK,
    cold,
    compiled,
    inlined,
    line_dtype,
    mix64,
    noinline,
    scaled64,
    subroutine,
)

QUEUES = 3
UPLINK, DOWNLINK, CPU = range(QUEUES)
"""The queues of a validator. The first two are also the directions of `LinkUseArrays`."""
assert (UPLINK, DOWNLINK) == (codes.UP, codes.DOWN)

STAGES = 3
SENDS, ARRIVES, RECEIVED = range(STAGES)
"""The events of a copy.

- SENDS: its batch closes (for the gateway's own copy), a pull request reaches a holder, or the
  gateway sends an overdue copy again.
- ARRIVES: it reaches its receiver's downlink.
- RECEIVED: it has passed that downlink.
"""

FROM_NEAREST, FROM_ANY, FROM_SIGNER, FROM_GATEWAY = range(4)
"""Whom a pull asks: one of the nearest holders, any holder, or the validator that is already its
`sender`. That is a signer of the batch's certificate, or the gateway, which resends a lost copy."""

_GATEWAY_SHIFT = 40
"""A batch's id is its gateway, shifted by this many bits, plus its first transaction's number."""

COPY_ROW = line_dtype(
    ("time_ns", np.int64),
    ("ident", np.int64),
    ("span_ns", np.int64),
    ("attempt", np.int32),
    ("place", np.int32),
    ("following", np.int32),
    ("child", np.int32),
    ("receiver", np.uint16),
    ("sender", np.uint16),
    ("together", np.uint16),
    ("stage", np.uint8),
    ("is_last", np.uint8),
    ("failures", np.uint8),
    ("asks", np.uint8),
    itemsize=56,
)
"""One batch in transit to one validator.

- `time_ns`, `stage`: its next event, or its arrival at the queue that it is in.
- `ident` (the batch's) and `attempt` determine its random loss and delay, and the order of
  simultaneous arrivals. `attempt` is the receiver or, for a pulled or resent copy, the result of
  `pull_attempt`.
- `span_ns`: how long it took on the uplink, from its first bit to its last.
- `together`: on an uplink, the number of copies from this one on that leave together. It is 0 for
  all of them but the first.
- `place`: the batch's row of `CopyQueues.batches`.
- `following`: the next copy in its queue or list.
- `child`: the first of the copies that its receiver must forward.
- `is_last`: whether it is the last copy of its batch to leave the gateway.
- `failures`: the number of relays that have failed to bring the batch to its receiver in time.
- `asks`: for a pull, `FROM_NEAREST` or one of its alternatives.
"""

BATCH_ROW = np.dtype(
    [
        ("ident", np.int64),
        ("size_bytes", np.int64),
        ("transactions", np.int64),
        ("under_way", np.int64),
        ("own", np.int64),
        ("due_step", np.int64),
        ("work_ns", np.int64, (QUEUES,)),
    ]
)
"""The data that all copies of a batch share: how many are in transit, which one stays at the
gateway (`own`), the earliest `due_step` of its `AWAITED_ROW`s, and their service time at each queue
if all validators are equally fast."""

AWAITED_ROW = np.dtype(
    [("due_step", np.int32), ("relay", np.int16), ("failures", np.uint8)], align=True
)
"""A gateway's wait for one validator to acknowledge one batch: the step boundary at which it ends
(or NOT_AWAITED), the validator's relay (or NONE), and the `failures` of the relay's copy."""

QUEUE_ROW = line_dtype(
    *((name, np.int64) for name in ("served", "busy_ns", "waited_ns", "dropped")),
    *((name, np.int64) for name in ("free_ns", "factor_ppm", "carried_bytes")),
    ("head", np.int32),
    ("tail", np.int32),
)
"""One queue. The copy at its `head` is in service until `free_ns`, which is later than the time
simulated so far. `carried_bytes` is the total that has passed a link since the start."""
QUEUE_SUMS = range(4)
"""The indices of the 64-bit fields of `QUEUE_ROW` that hold the sums of the current second."""

CURSOR_ROW = np.dtype([(name, np.int64) for name in ("free", "wanted", "t1", "heaped", "heap_ns")])
"""`free` is the number of unused copy rows. `wanted` heads the list of copies to request at the
next step boundary. `t1` is the end of the interval. Events up to `heap_ns` go to the heap, which
holds `heaped` of them."""

_PULL_CELLS = 1 << 14
"""The period in time steps of a pull's random numbers, so that `attempt` fits 32 bits."""


def pull_attempt(validator: int, validators: int, now_ns: int) -> int:
    """Return the number that selects the random draws for a validator's pull of a missing batch.

    It is stored as the copy's `attempt`. It depends on the time step, so a pull that is repeated in
    a later step draws its holder, delay and loss anew.
    """
    return (1 + now_ns // GRID_NS % _PULL_CELLS) * validators + validator


_pull_attempt = inlined(pull_attempt)


# -- events ---------------------------------------------------------------------------------------


@inlined
def schedule(net: Any, copy: int, time_ns: int, stage: int, node: int) -> None:
    """Schedule the next event of a copy, which happens at `node`."""
    row = net.copies[copy]
    row.time_ns = time_ns
    row.stage = stage
    if time_ns <= net.cursor[0].heap_ns:
        push(net, copy)
    else:
        events.schedule(net.pending, stage, time_ns, copy, node, 0)


@inlined
def precedes(net: Any, a: int, b: int) -> bool:
    """Return whether the event of copy `a` comes before that of copy `b`."""
    one = net.copies[a]
    other = net.copies[b]
    if one.time_ns != other.time_ns:
        return bool(one.time_ns < other.time_ns)
    if one.ident != other.ident:
        return bool(one.ident < other.ident)
    return bool(one.attempt < other.attempt)


@noinline
def push(net: Any, copy: int) -> None:
    """Add a copy to the binary heap of events."""
    heap = net.heap
    i = net.cursor[0].heaped
    net.cursor[0].heaped = i + 1
    while i > 0 and precedes(net, copy, heap[(i - 1) >> 1]):
        heap[i] = heap[(i - 1) >> 1]
        i = (i - 1) >> 1
    heap[i] = copy


@noinline
def pop(net: Any) -> int:
    """Remove the copy with the earliest event from the heap, and return it."""
    heap = net.heap
    size = net.cursor[0].heaped - 1
    net.cursor[0].heaped = size
    first = heap[0]
    last = heap[size]
    i = 0
    while 2 * i + 1 < size:
        child = 2 * i + 1
        if child + 1 < size and precedes(net, heap[child + 1], heap[child]):
            child += 1
        if not precedes(net, heap[child], last):
            break
        heap[i] = heap[child]
        i = child
    heap[i] = last
    return int(first)


# -- the life of a copy ---------------------------------------------------------------------------


@inlined
def new_copy(net: Any, place: int, receiver: int) -> int:
    """Allocate a row for a copy. The table must have a free one."""
    net.cursor[0].free -= 1
    copy = net.unused[net.cursor[0].free]
    row = net.copies[copy]
    row.place = place
    row.receiver = receiver
    row.following = NONE
    row.child = NONE
    row.ident = net.batches[place].ident
    row.attempt = receiver
    row.is_last = 0
    row.failures = 0
    row.asks = FROM_NEAREST
    net.held[place, receiver] = UNDER_WAY
    net.batches[place].under_way += 1
    return int(copy)


@inlined
def finish(net: Any, copy: int, held_ns: int) -> None:
    """Free a copy, and record that its receiver holds the batch from `held_ns` on (or NEVER).

    If an overdue copy was pulled, there are several, and the first to arrive counts.
    """
    row = net.copies[copy]
    known_ns = net.held[row.place, row.receiver]
    if known_ns == UNDER_WAY or held_ns < known_ns:
        net.held[row.place, row.receiver] = held_ns
    net.batches[row.place].under_way -= 1
    net.unused[net.cursor[0].free] = copy
    net.cursor[0].free += 1


@cold
def lose(net: Any, copy: int) -> None:
    """Mark a copy as lost, and also all the copies that would have been relayed from it."""
    net.copies[copy].following = NONE
    while copy != NONE:
        left = net.copies[copy].following
        child = net.copies[copy].child
        while child != NONE:
            sibling = net.copies[child].following
            net.copies[child].following = left
            left = child
            child = sibling
        finish(net, copy, NEVER)
        copy = left


@inlined
def round_trip_ns(links: Any, node: int, other: int) -> int:
    """Return the median round trip between the regions of two validators."""
    here = links.region[node]
    there = links.region[other]
    return int(links.median_ns[here, there] + links.median_ns[there, here])


@cold
def lose_children(net: Any, copy: int) -> None:
    """Mark the copies as lost that the receiver of `copy` should have forwarded."""
    child = net.copies[copy].child
    net.copies[copy].child = NONE
    while child != NONE:
        following = net.copies[child].following
        lose(net, child)
        child = following


@inlined
def count(model: Any, net: Any, copy: int, column: int) -> None:
    """Count a copy in a column of the traffic sums."""
    row = net.copies[copy]
    region = model.links.region
    is_resent = row.failures > 0 or row.asks == FROM_GATEWAY
    kind = RESENT if is_resent else PULLED * int(row.attempt != row.receiver)
    sums = net.traffic[column, kind, region[row.sender], region[row.receiver]]
    sums.messages += 1
    sums.size_bytes += net.batches[row.place].size_bytes


@cold
def drop(model: Any, net: Any, copy: int, reason: int) -> None:
    """Count a sent copy as dropped before it passed its receiver's downlink, and mark it lost."""
    count(model, net, copy, codes.DROPPED_COLUMN + reason)
    lose(net, copy)


# -- queues ---------------------------------------------------------------------------------------


@noinline
def work_ns(net: Any, batch: Any, queue: int, node: int) -> int:
    """Return the service time of a batch in one queue of a validator that is not throttled."""
    rate = net.rates[queue, node]
    if queue != CPU:
        return int(wire_ns(rate, batch.size_bytes))
    # All workers share one batch, and are held until its last signature is checked.
    checks_ns = (batch.transactions + rate - 1) // rate * net.verify_ns
    return int(max(1, checks_ns + (net.added_ns + rate - 1) // rate))


@inlined
def start(model: Any, net: Any, queue: int, node: int, copy: int) -> None:
    """Start to serve a copy as soon as its queue's server is free."""
    server = net.queues[queue, node]
    row = net.copies[copy]
    count = np.int64(row.together) if queue == UPLINK else 1
    if count == 0:
        row.span_ns = net.spans_ns[node]
        return
    batch = net.batches[row.place]
    each_ns = batch.work_ns[queue] if net.is_even else work_ns(net, batch, queue, node)
    if server.factor_ppm != PPM:
        each_ns = max(1, each_ns * server.factor_ppm // PPM)
    service_ns = count * each_ns
    turn_ns = max(server.free_ns, row.time_ns)
    start_ns = max(server.free_ns, row.time_ns - row.span_ns) if queue == DOWNLINK else turn_ns
    server.free_ns = start_ns + service_ns
    server.served += count
    server.busy_ns += service_ns
    server.waited_ns += count * (turn_ns - row.time_ns + service_ns - each_ns)
    if queue == UPLINK:
        row.span_ns = net.spans_ns[node] = service_ns
    if queue != CPU and model.constants[0].metered:
        bits = count * batch.size_bytes * 8
        step = (turn_ns - 1) // GRID_NS
        book_ahead(net.used_bits, queue, node, turn_ns, turn_ns + service_ns, bits, step)


@inlined
def enqueue(model: Any, net: Any, queue: int, node: int, copy: int) -> bool:
    """Add a copy to a queue, and return whether it finishes within the interval.

    If so, it finishes at the queue's `free_ns`, but not before it has arrived. Otherwise it
    stays in the queue.
    """
    server = net.queues[queue, node]
    if server.head == NONE:
        start(model, net, queue, node, copy)
        if server.free_ns <= net.cursor[0].t1:
            return True
        server.head = copy
    else:
        net.copies[server.tail].following = copy
    server.tail = copy
    net.copies[copy].following = NONE
    return False


@inlined
def length_of(net: Any, copy: int) -> int:
    """Return the number of copies in a linked list."""
    length = 0
    while copy != NONE:
        length += 1
        copy = net.copies[copy].following
    return length


@noinline
def send(model: Any, net: Any, node: int, copy: int, now_ns: int) -> None:
    """Add a linked list of copies to a node's uplink, in order."""
    block = net.block
    server = net.queues[UPLINK, node]
    sent = 0
    together = 1 if net.is_in_turn else length_of(net, copy)
    while copy != NONE:
        following = net.copies[copy].following
        net.copies[copy].time_ns = now_ns
        net.copies[copy].together = together
        together = 1 if net.is_in_turn else 0
        if enqueue(model, net, UPLINK, node, copy):
            block.slot[sent] = copy
            block.time_ns[sent] = server.free_ns
            sent += 1
        if sent == BLOCK or (sent > 0 and following == NONE):
            put_on_wire(model, net, node, sent)
            sent = 0
        copy = following


@noinline
def await_children(links: Any, net: Any, copy: int) -> None:
    """Make the receiver of `copy`, which is just leaving, answerable for its children's copies.

    If the gateway sends it, the wait for their acknowledgements begins. A gateway measures its own
    connections, so the wait includes their delays, and the time that the relay needs to send.
    """
    row = net.copies[copy]
    batch = net.batches[row.place]
    gateway = row.ident >> _GATEWAY_SHIFT
    relay = np.int64(row.receiver)
    due_ns = row.time_ns + round_trip_ns(links, gateway, relay) + net.relay_timeout_ns
    due_ns += net.waits_ns[links.region[gateway], links.region[relay]]
    due_ns += length_of(net, row.child) * work_ns(net, batch, UPLINK, relay)
    child = row.child
    while child != NONE:
        node = net.copies[child].receiver
        awaited = net.awaited[row.place, node]
        awaited.relay = relay
        if row.sender == gateway:
            step = (due_ns + links.extra_ns[gateway, node]) // GRID_NS + 1
            awaited.due_step = min(step, NOT_AWAITED - 1)
            awaited.failures = row.failures
            batch.due_step = min(batch.due_step, awaited.due_step)
        child = net.copies[child].following


@noinline
def put_on_wire(model: Any, net: Any, node: int, sent: int) -> None:
    """Draw loss and delay for the first `sent` copies in `net.block`, as they leave an uplink."""
    block = net.block
    draws = model.draw[0]
    for j in range(sent):
        copy = block.slot[j]
        row = net.copies[copy]
        batch = net.batches[row.place]
        block.ident[j] = row.ident
        block.attempt[j] = row.attempt
        block.to[j] = row.receiver
        net.queues[UPLINK, node].carried_bytes += batch.size_bytes
        count(model, net, copy, codes.OFFERED_COLUMN)
        row.time_ns = block.time_ns[j]
        if len(model.links.flow_bps) > 0:
            span = (row.time_ns - row.span_ns, row.time_ns)
            ends = (np.int64(node), np.int64(row.receiver))
            row.time_ns = paced_ns(model.links, COPIES, ends, batch.size_bytes, span)
            row.span_ns = row.time_ns - span[0]
        if row.child != NONE and net.relay_attempts > 0:
            await_children(model.links, net, copy)
        if row.is_last:
            # A gateway checks its own batch only now. If it proposed batches that still wait in its
            # uplink, no voter would have them, and its backlog would stall the whole chain.
            schedule(net, batch.own, block.time_ns[j], RECEIVED, node)
    arriving = over_links(model.links, block, node, sent, draws.copy_loss, draws.copy_delay)
    region = model.links.region
    for j in range(arriving):
        arrives_ns = net.copies[block.slot[j]].time_ns + block.delay[j]
        arrives_ns += net.waits_ns[region[node], region[block.to[j]]]
        schedule(net, block.slot[j], arrives_ns, ARRIVES, block.to[j])
    for j in range(arriving, sent):
        reason = kinds.LINK_BLOCKED if block.delay[j] == codes.BLOCKED else kinds.LINK_LOSS
        drop(model, net, block.slot[j], reason)


@inlined
def receive(model: Any, net: Any, copy: int, end_ns: int) -> None:
    """Count a copy whose last byte passes its receiver's downlink at `end_ns`."""
    row = net.copies[copy]
    net.queues[DOWNLINK, row.receiver].carried_bytes += net.batches[row.place].size_bytes
    count(model, net, copy, codes.DELIVERED_COLUMN)
    schedule(net, copy, end_ns, RECEIVED, row.receiver)


@noinline
def resume(model: Any, net: Any, queue: int, node: int) -> None:
    """Serve the copies left in a queue by earlier intervals, as far as they finish in this one."""
    server = net.queues[queue, node]
    block = net.block
    sent = 0
    while server.head != NONE and server.free_ns <= net.cursor[0].t1:
        copy = server.head
        end_ns = server.free_ns
        server.head = net.copies[copy].following
        if server.head != NONE:
            start(model, net, queue, node, server.head)
        if queue == CPU:
            finish(net, copy, end_ns)
        elif queue == DOWNLINK:
            receive(model, net, copy, end_ns)
        else:
            block.slot[sent] = copy
            block.time_ns[sent] = end_ns
            sent += 1
            if sent == BLOCK:
                put_on_wire(model, net, node, sent)
                sent = 0
    if sent > 0:
        put_on_wire(model, net, node, sent)


@noinline
def on_send(model: Any, net: Any, copy: int) -> None:
    """Send the copies of a batch that has just closed, or one that is pulled or resent."""
    row = net.copies[copy]
    if row.child != NONE and row.failures == 0:
        if net.relay_attempts > 0:
            choose_relays(net, model.links.region, copy)
        if len(net.zone) > 0:
            choose_zone_relays(net, copy)
        child = row.child
        row.child = NONE
        send(model, net, row.sender, child, row.time_ns)
    elif model.down[row.sender]:
        net.queues[UPLINK, row.sender].dropped += 1
        lose(net, copy)
    else:
        row.following = NONE
        send(model, net, row.sender, copy, row.time_ns)


@inlined
def on_arrival(model: Any, net: Any, copy: int) -> None:
    """Add a copy to its receiver's downlink, or drop it if the receiver is down."""
    node = net.copies[copy].receiver
    if model.down[node]:
        net.queues[DOWNLINK, node].dropped += 1
        drop(model, net, copy, kinds.GATEWAY_DOWN)
    elif enqueue(model, net, DOWNLINK, node, copy):
        end_ns = max(net.queues[DOWNLINK, node].free_ns, net.copies[copy].time_ns)
        receive(model, net, copy, end_ns)


@inlined
def on_received(model: Any, net: Any, copy: int) -> None:
    """Forward a received batch to the receiver's children, and queue its signature check."""
    row = net.copies[copy]
    if row.child != NONE and net.withholds[row.receiver]:
        lose_children(net, copy)
    elif row.child != NONE:
        if len(net.zone) > 0:
            choose_zone_relays(net, copy)
        child = row.child
        row.child = NONE
        send(model, net, row.receiver, child, row.time_ns)
    if enqueue(model, net, CPU, row.receiver, copy):
        finish(net, copy, net.queues[CPU, row.receiver].free_ns)


@noinline
def run_by_stage(model: Any, net: Any, t0: int, t1: int) -> None:
    """Process the interval's events stage by stage, and at each node in time order."""
    keys = net.due.keys
    nodes = len(net.order)
    for i in range(take_by_station(net.pending, SENDS, net.copies, t0, t1, nodes, net.due)):
        on_send(model, net, keys[i] & SLOT)
    for i in range(take_by_station(net.pending, ARRIVES, net.copies, t0, t1, nodes, net.due)):
        prefetch_next(net.copies, keys, i)
        on_arrival(model, net, keys[i] & SLOT)
    for i in range(take_by_station(net.pending, RECEIVED, net.copies, t0, t1, nodes, net.due)):
        prefetch_next(net.copies, keys, i)
        on_received(model, net, keys[i] & SLOT)


@noinline
def run_by_time(model: Any, net: Any, t0: int, t1: int) -> None:
    """Process all events of the interval in time order."""
    for stage in range(STAGES):
        for i in range(take_due(net.pending, stage, t0, t1, net.due.keys)):
            push(net, net.due.keys[i] & SLOT)
    net.cursor[0].heap_ns = t1
    while net.cursor[0].heaped > 0:
        copy = pop(net)
        if net.copies[copy].stage == SENDS:
            on_send(model, net, copy)
        elif net.copies[copy].stage == ARRIVES:
            on_arrival(model, net, copy)
        else:
            on_received(model, net, copy)


# -- new batches and pulls ------------------------------------------------------------------------


@noinline
def shuffle(key: Any, ident: int, root: int, order: Any, drawn: Any) -> None:
    """Fill `order` with its indices: `root` first, and the others shuffled by the batch's id.

    This is the in-place Fisher-Yates shuffle of R. Durstenfeld, Algorithm 235, Communications of
    the ACM 7(7), 1964.
    """
    for place in range(len(order)):
        drawn[place] = 1 + scaled64(mix64(key, ident, place), place)
    for place in range(len(order)):
        order[place] = place - (place <= root)
    order[0] = root
    for last in range(len(order) - 1, 1, -1):
        other = drawn[last]
        order[last], order[other] = order[other], order[last]


@noinline
def shuffle_receivers(model: Any, net: Any, ident: int) -> None:
    """Write the receivers of a batch to `net.order` in its shuffled order, the gateway first."""
    order = net.order[: len(net.receivers)]
    root = 0
    while net.receivers[root] != ident >> _GATEWAY_SHIFT:
        root += 1
    shuffle(model.draw[0].copy_order, ident, root, order, net.drawn)
    for i in range(len(order)):
        order[i] = net.receivers[order[i]]


@noinline
def launch(model: Any, net: Any, place: int, closed: Any) -> None:
    """Create a copy of a closed batch for each validator, linked as the batch's relay tree."""
    batch = net.batches[place]
    gateway = closed[GATEWAY]
    order = net.order[: len(net.receivers)]
    made = net.drawn
    batch.ident = gateway << _GATEWAY_SHIFT | closed[FIRST]
    batch.size_bytes = closed[SIZE] + net.added_bytes
    batch.transactions = closed[COUNT]
    for queue in range(QUEUES):
        batch.work_ns[queue] = work_ns(net, batch, queue, gateway)
    batch.due_step = NOT_AWAITED
    for node in range(net.awaited.shape[1]):
        net.awaited[place, node].due_step = NOT_AWAITED
        net.awaited[place, node].relay = NONE
    shuffle_receivers(model, net, batch.ident)
    for node in range(len(net.order)):
        net.held[place, node] = closed[CLOSED]  # Those that get no copy do not wait for one.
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
    batch.own = made[0]
    net.copies[made[last]].is_last = last > 0
    schedule(net, made[0], closed[CLOSED], SENDS if last > 0 else RECEIVED, gateway)


@compiled
def add_pulls(net: Any, places: Any, validator: int, overdue: int) -> None:
    """Register a validator's pulls for the batches that it lacks; see `AgentModel.pull`."""
    cursor = net.cursor[0]
    for place in places:
        if net.held[place, validator] >= (UNDER_WAY if overdue else NEVER):
            copy = new_copy(net, place, validator)
            net.copies[copy].following = cursor.wanted
            cursor.wanted = copy
            net.copies[copy].asks = FROM_ANY if overdue > 1 else FROM_NEAREST


@compiled
def add_pulls_from(net: Any, places: Any, receivers: Any, senders: Any, asks: int) -> None:
    """Register pulls that each name their sender, unless the receiver holds the batch."""
    cursor = net.cursor[0]
    for i in range(len(places)):
        if net.held[places[i], receivers[i]] >= UNDER_WAY:
            copy = new_copy(net, places[i], receivers[i])
            net.copies[copy].following = cursor.wanted
            cursor.wanted = copy
            net.copies[copy].sender = senders[i]
            net.copies[copy].asks = asks


@subroutine
def nearest_holders(model: Any, net: Any, pull: Any, now_ns: int) -> int:
    """Write the nearest usable holders of a pulled batch to `net.order`, and return their number.

    A usable holder is up and can be reached in both directions. A validator that withholds batches
    is usable only for its own. The nearest are those with the shortest median round trip. A pull
    that names its sender can use no other.
    """
    links = model.links
    best_ns = NEVER
    found = 0
    place = pull.place
    node = pull.receiver
    gateway = net.batches[place].ident >> _GATEWAY_SHIFT
    is_named = pull.asks >= FROM_SIGNER
    for other in net.receivers:
        if is_named and other != pull.sender:
            continue
        if net.held[place, other] > now_ns or model.down[other]:
            continue
        if net.withholds[other] and other != gateway:
            continue
        trip_ns = 0 if pull.asks == FROM_ANY else round_trip_ns(links, node, other)
        if trip_ns > best_ns or is_blocked(links, node, other) or is_blocked(links, other, node):
            continue
        if trip_ns < best_ns:
            best_ns = trip_ns
            found = 0
        net.order[found] = other
        found += 1
    return found


@cold
def send_pulls(model: Any, net: Any, now_ns: int) -> None:
    """Send all registered pull requests. This is called at a step boundary."""
    draws = model.draw[0]
    cursor = net.cursor[0]
    copy = cursor.wanted
    cursor.wanted = NONE
    while copy != NONE:
        row = net.copies[copy]
        following = row.following
        node = row.receiver
        ident = row.ident
        holders = 0 if model.down[node] else nearest_holders(model, net, row, now_ns)
        if holders == 0:
            lose(net, copy)
        else:
            attempt = row.attempt = _pull_attempt(int(node), len(net.order), now_ns)
            holder = net.order[scaled64(mix64(draws.pull_holder, ident, attempt), holders)]
            row.sender = holder
            bits = mix64(draws.pull_delay, ident, attempt)
            schedule(net, copy, now_ns + link_delay(model.links, node, holder, bits), SENDS, holder)
        copy = following


# -- relays that fail -----------------------------------------------------------------------------


@inlined
def is_backlogged(net: Any, node: int, now_ns: int) -> bool:
    """Return whether a copy has spent a time step in a validator's downlink or at its workers."""
    for queue in range(DOWNLINK, QUEUES):
        head = net.queues[queue, node].head
        if head != NONE and now_ns - net.copies[head].time_ns >= GRID_NS:
            return True
    return False


@noinline
def mark_overdue(model: Any, net: Any, place: int, now_ns: int) -> bool:
    """End the waits for a batch that are due, and return whether any of them is now OVERDUE."""
    batch = net.batches[place]
    links = model.links
    gateway = batch.ident >> _GATEWAY_SHIFT
    found = False
    batch.due_step = NOT_AWAITED
    for node in net.receivers:
        awaited = net.awaited[place, node]
        is_cut = is_blocked(links, gateway, node) or is_blocked(links, node, gateway)
        if awaited.due_step == NOT_AWAITED or net.held[place, node] <= now_ns:
            awaited.due_step = NOT_AWAITED
        elif awaited.due_step > now_ns // GRID_NS or is_backlogged(net, node, now_ns):
            # A backlog is not the relay's fault, and further copies would only prolong it.
            batch.due_step = min(batch.due_step, awaited.due_step)
        elif is_cut or model.down[gateway] or model.down[node]:
            # The copy counts as lost, so that it is resent once the connection works again.
            awaited.due_step = NOT_AWAITED
            net.held[place, node] = NEVER
        else:
            awaited.due_step = OVERDUE
            found = True
    return found


@cold
def resend_overdue(model: Any, net: Any, place: int, now_ns: int) -> None:
    """Send a batch to the OVERDUE validators, through one of them in each region.

    A validator for which all attempts have failed gets the batch from the gateway itself.
    """
    ident = net.batches[place].ident
    gateway = ident >> _GATEWAY_SHIFT
    relay = net.relay_of
    tail = net.tail_of
    for there in range(len(relay)):
        relay[there] = tail[there] = NONE
    shuffle_receivers(model, net, ident)
    for avoided in range(2):
        for node in net.order[: len(net.receivers)]:
            awaited = net.awaited[place, node]
            if awaited.due_step != OVERDUE or (net.avoid_ns[gateway, node] > now_ns) != avoided:
                continue
            awaited.due_step = NOT_AWAITED
            awaited.relay = NONE
            copy = new_copy(net, place, node)
            row = net.copies[copy]
            row.attempt = _pull_attempt(int(node), len(net.order), now_ns)
            row.failures = awaited.failures + 1
            there = model.links.region[node]
            may_relay = row.failures < net.relay_attempts
            if may_relay and relay[there] != NONE:
                tail[there] = append(net, relay[there], tail[there], copy)
                continue
            if may_relay:
                relay[there] = copy
            row.sender = gateway
            schedule(net, copy, now_ns + 1, SENDS, gateway)


@compiled
def replace_relays(model: Any, net: Any, places: Any, now_ns: int) -> None:
    """At a step boundary, resend batches to the validators that have not acknowledged in time."""
    for place in places:
        if mark_overdue(model, net, place, now_ns):
            avoid_failed_relays(net, place, net.batches[place].ident >> _GATEWAY_SHIFT, now_ns)
            resend_overdue(model, net, place, now_ns)


# -- the interval ---------------------------------------------------------------------------------


@compiled
def solve(model: Any, net: Any, closed: Any, places: Any, t0: int, t1: int) -> None:
    """Simulate all copies during the interval (t0, t1].

    `closed` lists the batches that gateways close in the interval, and `places` gives the row of
    `net.batches` that each of them gets.
    """
    net.cursor[0].t1 = t1
    if t0 % GRID_NS == 0:
        send_pulls(model, net, t0)
    for i in range(len(places)):
        launch(model, net, places[i], closed[i])
    for queue in range(QUEUES):
        for node in range(len(net.order)):
            if net.queues[queue, node].head != NONE:
                resume(model, net, queue, node)
    if net.fanout < len(net.order) - 1 or net.relay_attempts > 0:
        run_by_time(model, net, t0, t1)
    else:
        run_by_stage(model, net, t0, t1)


@compiled
def crash(model: Any, net: Any, node: int, now_ns: int) -> None:
    """Drop the copies in the queues of a validator that crashes.

    Its own closed batches are durable, so it holds them even if it had not sent or checked them.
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
                drop(model, net, copy, kinds.CRASH)
            elif queue == CPU and row.sender == node:
                finish(net, copy, now_ns)
            else:
                lose(net, copy)
        server.free_ns = now_ns
