"""Collect messages into batches, and carry them over uplink, wire and downlink between gateways.

With entry gateways, a message for another region first goes to one gateway of that region (leg 0).
That gateway's workers unpack it and forward it in a new batch (leg 1). Leg 1 has its own bandwidth
and stages, so that no stage feeds an earlier one.
"""

from __future__ import annotations

import math
from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.kernels.blame import is_answered_falsely
from sim.world.agents.kernels.downlinks import NS_BITS, receive, wire_ns
from sim.world.agents.kernels.lanes import book_through
from sim.world.agents.kernels.requests import (
    completions,
    gateway_of,
    is_passed_over,
    lose,
    lose_refused,
)
from sim.world.agents.kernels.stations import serve, set_service_times
from sim.world.agents.kernels.ways import enter, over_links, paced_ns, schedule_all
from sim.world.agents.kinds import MESSAGE
from sim.world.agents.state import codes
from sim.world.agents.tables import RECEIVED_BYTES, SENT_BYTES
from sim.world.kernels.events import (
    AHEAD,
    KEY_END,
    NOTE_SHIFT,
    NOTES,
    SLOT,
    TIME_SHIFT,
    copy_due,
    due_at,
    order_keys,
    prefetch_far,
    prefetch_next,
    schedule,
    take_by_station,
    take_due,
)
from sim.world.kernels.shared import (
    BLOCK,
    NEAR,
    choose,
    cold,
    inlined,
    mix64,
    noinline,
    padded,
    peek,
    prefetch,
    prefetch_near,
    scaled64,
)
from sim.world.kernels.slots import free_slot, free_slots, list_free, take_listed


@inlined
def wire_bytes(size: int, signature_bytes: int, ratio_ppm: int) -> int:
    """Return a message's size inside a batch, where all but its signature is compressed.

    Floating-point division is used because it vectorises. It is exact here, since it never rounds a
    fractional quotient below 2**32 to a whole number.
    """
    return math.ceil((size - signature_bytes) * ratio_ppm / PPM) + signature_bytes


@noinline
def entry_of(model: Any, gateway: int, host: int, attempt: int) -> int:
    """Return the gateway at which a message from `gateway` enters the region of `host`.

    Each sending gateway has one keyed choice in each region. Each retry moves on by one gateway,
    and gateways that are known to be down are skipped.
    """
    region = model.links.region
    if region[gateway] == region[host]:
        return host
    registry = model.registry
    near = registry.near[region[host]]
    own = registry.own[region[host]]
    first = scaled64(mix64(model.draw[0].entry, gateway, region[host]), own) + attempt
    for turn in range(own):
        entry = near[(first + turn) % own]
        if not registry.known_down[entry]:
            return int(entry)
    return int(near[first % own])


@noinline
def locate_pass(model: Any, t0: int, t1: int) -> None:
    """Forward resolved requests: to their own gateway's egress, or in a batch over the uplink."""
    nodes = len(model.down)
    first = 0
    take_by_station(model.pending, codes.RESOLVED, model.messages.row, t0, t1, nodes, model.order)
    size = resume(model, 0, t0, t1)
    for node in range(nodes):
        old = take_open(model, node, first, size)
        first += old
        list_free(
            model.batches, model.order.first[node + 1] - model.order.first[node], model.opened[old:]
        )
        flush_batches(model, 0, node, old, locate(model, node, old, t0), t0, t1)


@cold
def pass_over_secondary(model: Any, message: Any) -> None:
    """Address a retry to its receiver's home for the rest of its way, if the secondary is dead."""
    if is_passed_over(model, message.secondary):
        message.secondary = message.home


@noinline
def locate(model: Any, node: int, n: int, t0: int) -> int:
    """Put one gateway's resolved messages into batches; see `put_in_batches` for `n`."""
    block = model.block
    row = model.messages.row
    order = model.order
    for low in range(order.first[node], order.first[node + 1], BLOCK):
        keys = order.keys[low : min(low + BLOCK, order.first[node + 1])]
        count = 0
        for i in range(len(keys)):
            prefetch_far(row, order, low + i)
            prefetch_next(row, keys, i)
            key = keys[i]
            message = row[key & SLOT]
            if message.kind == MESSAGE and message.attempt > 0:
                pass_over_secondary(model, message)
            host = gateway_of(message)
            if message.kind == MESSAGE and key & (NOTES << NOTE_SHIFT) and host != node:
                block.key[count] = key
                block.to[count] = host
                block.size_bytes[count] = message.size_bytes
                count += 1
            else:
                finish_locally(model, node, key, t0)
        if model.constants[0].relays:
            for j in range(count):
                block.to[j] = entry_of(model, node, block.to[j], row[block.key[j] & SLOT].attempt)
        n = put_in_batches(model, count, t0, n)
    return n


@cold
def finish_locally(model: Any, node: int, key: int, t0: int) -> None:
    """Handle a resolved request that needs no batch: a directory answer, or a failed message."""
    slot = key & SLOT
    t = t0 + (key >> TIME_SHIFT)
    is_found = (key >> NOTE_SHIFT) & NOTES != 0
    if is_answered_falsely(model, model.messages.row[slot], is_found, t):
        lose(model, slot, t, kinds.FALSE_ANSWER)
    elif model.messages.row[slot].kind != MESSAGE:
        schedule(model.pending, codes.EGRESS, t, slot, node, 0)
    elif not is_found:
        lose(model, slot, t, kinds.UNKNOWN_TARGET)
    else:
        # The answer is stale: it names this gateway, which knows that the agent has moved.
        lose(model, slot, t, kinds.MOVED)


@noinline
def put_in_batches(model: Any, count: int, t0: int, n: int) -> int:
    """Add the chunk's messages to the current gateway's batches, opening and closing as needed.

    `model.opened` lists `n` batches followed by free slots, and the new number of batches is
    returned. About every second message opens a batch, so that decision is made without a branch.
    """
    block = model.block
    constants = model.constants[0]
    kind = model.kinds[MESSAGE]
    signature_bytes = kind.signature_bytes
    ratio_ppm = kind.ratio_ppm
    age_ns = constants.batch_age_ns
    header_bytes = constants.batch_header_bytes
    for j in range(padded(count)):
        block.size_bytes[j] = wire_bytes(block.size_bytes[j], signature_bytes, ratio_ppm)
        block.time_ns[j] = t0 + (block.key[j] >> TIME_SHIFT)
    for j in range(count):
        t = block.time_ns[j]
        host = block.to[j]
        slot = block.key[j] & SLOT
        prefetch_near(model.batches.row, peek(model.opened, n + NEAR))
        filling = model.filling[host]
        fresh = filling.closes_ns < t
        batch = choose(fresh, model.opened[n], filling.batch)
        place = choose(fresh, 0, filling.count)
        closes_ns = choose(fresh, t + age_ns, filling.closes_ns)
        size = choose(fresh, header_bytes, filling.size_bytes) + block.size_bytes[j]
        filling.closes_ns = closes_ns
        filling.batch = batch
        filling.count = place + 1
        filling.size_bytes = size
        batch_row = model.batches.row[batch]
        n = n + fresh
        batch_row.arrival_ns = closes_ns
        batch_row.host = host
        batch_row.count = place + 1
        batch_row.size_bytes = size
        if place + 1 >= constants.batch_count or size >= constants.batch_bytes:
            filling.closes_ns = 0
            batch_row.arrival_ns = t
        if place < codes.MEMBERS:
            batch_row.members[place] = slot
        else:
            model.messages.row[slot].following = batch_row.others
            batch_row.others = slot
    return n


@noinline
def resume(model: Any, leg: int, t0: int, t1: int) -> int:
    """Send the message batches of one hop (`leg`) that were on an uplink as the interval began.

    The batches that are still open are moved to `order.places`, and their number is returned. They
    are ordered by gateway and then by age, as `flush_batches` left them.
    """
    pending = model.pending
    keys = model.keys
    stage = codes.OPEN + leg * codes.LEG
    for i in range(take_due(pending, codes.UPLINKED + leg * codes.LEG, t0, t1, keys)):
        depart_all(model, leg, model.batches.row[keys[i] & SLOT].gateway, keys[i : i + 1], t0)
    size = pending.size[stage]
    for i in range(size):
        model.order.places[i] = pending.due[stage, i].slot
    pending.size[stage] = 0
    return int(size)


@noinline
def take_open(model: Any, node: int, first: int, size: int) -> int:
    """Copy a gateway's open batches from the list of `resume` to `opened`; return how many."""
    row = model.batches.row
    places = model.order.places
    n = 0
    while first + n < size and row[places[first + n]].gateway == node:
        prefetch(row, places[min(first + n + 2 * AHEAD, size - 1)])
        batch = model.opened[n] = places[first + n]
        filling = model.filling[row[batch].host]
        filling.closes_ns = row[batch].arrival_ns
        filling.batch = batch
        filling.count = row[batch].count
        filling.size_bytes = row[batch].size_bytes
        n += 1
    return n


@noinline
def flush_batches(model: Any, leg: int, node: int, old: int, n: int, t0: int, t1: int) -> None:
    """Close a gateway's batches that are full or old enough, and send them over its uplink.

    The candidates are the first `n` entries of `opened`, of which the first `old` were opened in
    earlier intervals.
    """
    pending = model.pending
    row = model.batches.row
    keys = model.opened
    bps = model.link_bps[codes.UP + 2 * leg, node]
    # A division costs as much as the rest of the loop, and most rates divide NS_BITS evenly.
    whole = NS_BITS // bps if NS_BITS % bps == 0 else 0
    closed = 0
    take_listed(model.batches, keys[max(n - 1, 0)], n - old)
    for batch in keys[old:n]:
        batch_row = row[batch]
        message = model.messages.row[batch_row.members[0]]
        batch_row.ident = message.ident
        batch_row.attempt = message.attempt
        batch_row.gateway = node
        batch_row.leg = leg
    for batch in keys[:n]:
        batch_row = row[batch]
        t = batch_row.arrival_ns
        model.filling[batch_row.host].closes_ns = 0
        if t > t1:
            schedule(pending, codes.OPEN + leg * codes.LEG, t, batch, node, 0)
        else:
            size = np.int64(batch_row.size_bytes)
            batch_row.work_ns = size * whole if whole else wire_ns(bps, size)
            keys[closed] = ((t - t0) << TIME_SHIFT) | batch
            closed += 1
    order_keys(keys, 0, closed, row)
    uplink = model.relay_uplink if leg else model.uplink
    stage = codes.UPLINKED + leg * codes.LEG
    ends = completions(model, model.keys, stage, node, t0, t1)
    down = model.down[node]
    n = serve(uplink.state[node], uplink.free_ns[node], row, keys[:closed], down, ends, 0)
    lose_refused_batches(model, kinds.GATEWAY_DOWN if down else kinds.UPLINK_FULL)
    depart_all(model, leg, node, model.keys[:n], t0)


@noinline
def depart_all(model: Any, leg: int, node: int, keys: Any, t0: int) -> None:
    """Draw loss and delay for batches that have left a gateway's uplink, and schedule arrivals."""
    row = model.batches.row
    block = model.block
    constants = model.constants[0]
    draws = model.draw[0]
    up_bps = model.link_bps[codes.UP + 2 * leg, node]
    down_bps = model.link_bps[codes.DOWN + 2 * leg]
    counts = model.counts.batches[leg, model.links.region[node]]
    region = model.links.region
    is_paced = len(model.links.flow_bps) > 0
    for key in keys[: len(keys) if constants.metered else 0]:
        book_through(model.use, codes.UP, node, row[key & SLOT], t0 + (key >> TIME_SHIFT), t0)
    for low in range(0, len(keys), BLOCK):
        count = min(BLOCK, len(keys) - low)
        sent_bytes = np.int64(0)
        for j in range(count):
            key = keys[low + j]
            block.slot[j] = key & SLOT
            block.time_ns[j] = t0 + (key >> TIME_SHIFT)
        if is_paced:
            pace(model, leg, node, count)
        for j in range(count):
            batch_row = row[block.slot[j]]
            enter(block, j, batch_row)
            block.to[j] = batch_row.host
            there = region[batch_row.host]
            counts[there, 0] += 1
            counts[there, 1] += batch_row.count
            counts[there, 2] += batch_row.size_bytes
            sent_bytes += batch_row.size_bytes
            bps = down_bps[batch_row.host]
            if bps != up_bps:
                batch_row.work_ns = wire_ns(bps, np.int64(batch_row.size_bytes))
        model.counts.sent_bytes[node] += sent_bytes
        model.counts.machines[node, SENT_BYTES] += sent_bytes
        loss = draws.relay_loss if leg else draws.transit_loss
        jitter = draws.relay_delay if leg else draws.transit_delay
        sent = over_links(model.links, block, node, count, loss, jitter)
        for j in range(sent if is_paced else 0):
            block.delay[j] += row[block.slot[j]].arrival_ns - block.time_ns[j]
        schedule_all(model.pending, codes.WIRE + leg * codes.LEG, block, sent, 0)
        for j in range(sent, count):
            reason = kinds.LINK_BLOCKED if block.delay[j] == codes.BLOCKED else kinds.LINK_LOSS
            lose_batch(model, block.slot[j], block.time_ns[j], reason)


@cold
def pace(model: Any, leg: int, node: int, count: int) -> None:
    """Set `arrival_ns` of the chunk's batches to the time at which each has passed its flow."""
    block = model.block
    for j in range(count):
        batch_row = model.batches.row[block.slot[j]]
        span = (block.time_ns[j] - batch_row.work_ns, block.time_ns[j])
        ends = (node, np.int64(batch_row.host))
        size = np.int64(batch_row.size_bytes)
        batch_row.arrival_ns = paced_ns(model.links, leg, ends, size, span)


@noinline
def over_downlink(model: Any, leg: int, node: int, t0: int, t1: int) -> int:
    """Pass the batches of messages that `model.order` lists through the downlink of `node`.

    `leg` is 0 for a batch's first hop between gateways, and 1 if an entry gateway forwarded it.

    The event keys of the batches that finish by `t1` are written to `model.opened` in time order.
    Return their number.
    """
    row = model.batches.row
    down = model.down[node]
    stage = codes.DOWNLINKED + leg * codes.LEG
    jobs = model.order.keys[due_at(model.order, node)]
    for key in jobs[:NEAR]:
        prefetch_near(row, key & SLOT)
    ends = completions(model, model.opened, stage, node, t0, t1)
    n = receive(model, leg, node, jobs, ends)
    lose_refused_batches(model, kinds.GATEWAY_DOWN if down else kinds.DOWNLINK_FULL)
    if model.constants[0].metered:
        for j in range(n):
            t = t0 + (model.opened[j] >> TIME_SHIFT)
            book_through(model.use, codes.DOWN, node, row[model.opened[j] & SLOT], t, t0)
    return int(n)


@noinline
def unpack_carried_over(model: Any, leg: int, t0: int, t1: int) -> None:
    """Unpack the batches that were on a downlink when the interval began and finish in it."""
    n = take_due(model.pending, codes.DOWNLINKED + leg * codes.LEG, t0, t1, model.keys)
    for j in range(n):
        batch = model.keys[j] & SLOT
        t = t0 + (model.keys[j] >> TIME_SHIFT)
        if model.constants[0].metered:
            batch_row = model.batches.row[batch]
            book_through(model.use, codes.DOWN, batch_row.host, batch_row, t, t0)
        unpack(model, batch, t)


@noinline
def entry_pass(model: Any, t0: int, t1: int) -> None:
    """Take message batches over the entry gateways' downlinks (the first hop), and unpack them."""
    nodes = len(model.down)
    take_by_station(model.pending, codes.WIRE, model.batches.row, t0, t1, nodes, model.order)
    unpack_carried_over(model, 0, t0, t1)
    for node in range(nodes):
        n = over_downlink(model, 0, node, t0, t1)
        for j in range(n):
            prefetch_far(model.batches.row, model.order, model.order.first[node] + j)
            unpack(model, model.opened[j] & SLOT, t0 + (model.opened[j] >> TIME_SHIFT))


@noinline
def unpack_all(model: Any, node: int, n: int, keys: Any) -> int:
    """Unpack the first `n` batches of `opened`, which have reached their last gateway.

    Their messages are merged by time with the node's other arrivals in `carried`, and written to
    `keys`. Returns the number of keys.
    """
    rows = model.messages.row
    others = model.carried.keys[due_at(model.carried, node)]
    arrived = other = 0
    received_bytes = np.int64(0)
    for j in range(n):
        batch_row = model.batches.row[model.opened[j] & SLOT]
        second_line = choose(batch_row.count > codes.FIRST_MEMBERS, codes.FIRST_MEMBERS, 0)
        prefetch_near(batch_row.members, second_line)
        received_bytes += batch_row.size_bytes
    model.counts.machines[node, RECEIVED_BYTES] += received_bytes
    for j in range(n):
        prefetch_far(model.batches.row, model.order, model.order.first[node] + j)
        key = model.opened[j]
        while other < len(others) and others[other] < key:
            keys[arrived] = others[other]
            arrived += 1
            other += 1
        batch_row = model.batches.row[key & SLOT]
        at = key & ~KEY_END
        count = int(batch_row.count)
        # Always copy as many members as most batches have, to avoid a branch.
        for i in range(codes.FIRST_MEMBERS):
            keys[arrived + i] = at | batch_row.members[i]
        if count > codes.FIRST_MEMBERS:
            list_members(rows, batch_row, keys[arrived:], at)
        arrived += count
    free_slots(model.batches, model.opened[:n])
    for key in others[other:]:
        keys[arrived] = key
        arrived += 1
    return int(arrived)


@noinline
def list_members(rows: Any, batch_row: Any, keys: Any, at: int) -> None:
    """Fill `keys` with the messages of a batch, each at the time of the key `at`."""
    for i in range(min(batch_row.count, codes.MEMBERS)):
        keys[i] = at | batch_row.members[i]
    slot = batch_row.others
    for i in range(codes.MEMBERS, batch_row.count):
        keys[i] = at | slot
        slot = rows[slot].following


@noinline
def unpack(model: Any, batch: int, t: int) -> None:
    """Schedule a batch's messages at its host's egress, or at its relay workers if they go on."""
    batch_row = model.batches.row[batch]
    rows = model.messages.row
    relays = model.constants[0].relays and batch_row.leg == 0
    model.counts.machines[batch_row.host, RECEIVED_BYTES] += batch_row.size_bytes
    list_members(rows, batch_row, model.members, 0)
    for slot in model.members[: batch_row.count]:
        onward = relays and gateway_of(rows[slot]) != batch_row.host
        stage = codes.RELAYING if onward else codes.EGRESS
        schedule(model.pending, stage, t, slot, batch_row.host, 0)
    free_slot(model.batches, batch)


@noinline
def relay_pass(model: Any, t0: int, t1: int) -> None:
    """Serve messages at the entry gateways' workers, and batch them for the second hop."""
    constants = model.constants[0]
    pending = model.pending
    row = model.messages.row
    nodes = len(model.down)
    block = model.block
    keys = model.keys
    first = 0
    take_by_station(pending, codes.RELAYING, row, t0, t1, nodes, model.order)
    take_by_station(pending, codes.RELAYED, row, t0, t1, nodes, model.carried)
    size = resume(model, 1, t0, t1)
    for node in range(nodes):
        jobs = model.order.keys[due_at(model.order, node)]
        down = model.down[node]
        n = copy_due(model.carried, node, keys)
        set_service_times(row, jobs, constants.relay_work_ns, constants.relay_per_kib_ns)
        ends = completions(model, keys, codes.RELAYED, node, t0, t1)
        n = serve(model.relay.state[node], model.relay.free_ns[node], row, jobs, down, ends, n)
        lose_refused(model, kinds.GATEWAY_DOWN if down else kinds.RELAY_FULL)
        order_keys(keys, 0, n, row)
        batches = old = take_open(model, node, first, size)
        first += old
        list_free(model.batches, n, model.opened[old:])
        for low in range(0, n, BLOCK):
            count = min(BLOCK, n - low)
            for j in range(count):
                message = row[keys[low + j] & SLOT]
                block.key[j] = keys[low + j]
                block.to[j] = gateway_of(message)
                block.size_bytes[j] = message.size_bytes
            batches = put_in_batches(model, count, t0, batches)
        flush_batches(model, 1, node, old, batches, t0, t1)


@noinline
def lose_refused_batches(model: Any, reason: int) -> None:
    """Lose the batches that a link has refused."""
    pending = model.pending
    for event in pending.due[codes.REFUSED, : pending.size[codes.REFUSED]]:
        lose_batch(model, event.slot, event.time_ns, reason)
    pending.size[codes.REFUSED] = 0


@cold
def lose_batch(model: Any, batch: int, t: int, reason: int) -> None:
    """Lose all messages of a batch."""
    batch_row = model.batches.row[batch]
    list_members(model.messages.row, batch_row, model.members, 0)
    for slot in model.members[: batch_row.count]:
        lose(model, slot, t, reason)
    free_slot(model.batches, batch)
