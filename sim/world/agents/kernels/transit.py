"""Batches between gateways: collected, closed, carried over uplink, wire and downlink.

Owns: the table of batches, and next hops. Where gateways relay, a message for another region enters
it at one gateway (leg 0), is unpacked by that one's workers, and goes on in a batch inside the
region (leg 1): in lanes and stages of its own, so that nothing flows back.
Must not know: how messages came here, what egress does.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import kinds, state
from sim.world.agents.kernels.lanes import book_through
from sim.world.agents.kernels.requests import draw_ways, gateway_of, link_delay, lose, verdict
from sim.world.agents.kernels.stations import Completions, arrive, refused, start_waiting
from sim.world.agents.kinds import NEVER, PPM
from sim.world.agents.state import DELAY, LOSS
from sim.world.kernels.shared import (
    AHEAD_TOO,
    BLOCK,
    SLOT,
    TIME_SHIFT,
    ask_ahead,
    give_back,
    inlined,
    mix64,
    order_keys,
    passed,
    prefetch,
    scaled64,
    schedule,
    slot_soon,
    take_by_station,
    take_due,
    take_free,
)

NS_BITS = 8_000_000_000
"""Nanoseconds in a second times bits in a byte."""


@inlined
def wire_bytes(message: Any, kind_rows: Any) -> int:
    """Bytes of a message inside a batch: signatures do not compress."""
    kind = kind_rows[message.kind]
    body = (message.size_bytes - kind.signature_bytes) * kind.ratio_ppm
    return (body + PPM - 1) // PPM + kind.signature_bytes


@passed
def entry_of(plane: Any, gateway: int, host: int, attempt: int) -> int:
    """Return where a message from `gateway` enters the region of its receiver's gateway, `host`.

    One gateway of that region for each gateway outside, drawn by key; the attempt-th after it on
    retries; and then the next that is not known to be down.
    """
    region = plane.links.region
    if region[gateway] == region[host]:
        return host
    registry = plane.registry
    near, own = registry.near[region[host]], registry.own[region[host]]
    first = scaled64(mix64(plane.draw[0].entry, gateway, region[host]), own) + attempt
    for turn in range(own):
        entry = near[(first + turn) % own]
        if not registry.known_down[entry]:
            return int(entry)
    return int(near[first % own])


@inlined
def ask_for_batch(plane: Any, gateway: int, slot: int) -> None:
    """Prefetch the batch that a message will soon join, or the row of a new one."""
    message = plane.messages.row[slot]
    batch = plane.pairs[0, gateway, gateway_of(message)]
    if batch < 0:
        batch = plane.batches.free[max(plane.batches.left[0] - AHEAD_TOO, 0)]
    prefetch(plane.batches.row, batch)


@inlined
def ask_for_members(plane: Any, batch: int) -> None:
    """Prefetch the messages that a batch's row names."""
    batch_row = plane.batches.row[batch]
    for k in range(min(batch_row.count, state.MEMBERS)):
        prefetch(plane.messages.row, batch_row.members[k])


@inlined
def join_batch(plane: Any, slot: int, gateway: int, t: int, n: int) -> int:
    """Add a message at `gateway` to the open batch for its next hop; see `put_in_batch`."""
    message = plane.messages.row[slot]
    host = gateway_of(message)
    if plane.constants[0].relays:
        host = entry_of(plane, gateway, host, message.attempt)
    return put_in_batch(plane, 0, slot, gateway, host, t, n)


@inlined
def put_in_batch(plane: Any, leg: int, slot: int, gateway: int, host: int, t: int, n: int) -> int:
    """Add a message to the open batch from `gateway` to `host`, opening or closing as due.

    A batch that opens becomes the last of the first `n` of `opened`; returns how many there are.
    One whose age is up stays there: `send_off` closes it.
    """
    message, constants = plane.messages.row[slot], plane.constants[0]
    batch = plane.pairs[leg, gateway, host]
    if batch < 0 or plane.batches.row[batch].opened_ns + constants.batch_age_ns < t:
        batch = take_free(plane.batches)
        plane.pairs[leg, gateway, host] = batch
        batch_row = plane.batches.row[batch]
        batch_row.ident = message.ident
        batch_row.attempt = message.attempt
        batch_row.opened_ns = t
        batch_row.arrival_ns = NEVER
        batch_row.gateway = gateway
        batch_row.host = host
        batch_row.leg = leg
        plane.opened[n] = batch
        n += 1
        # Not read back from the row: a processor waits for what was just written in other widths.
        count, size, others = np.int64(0), constants.batch_header_bytes, np.int64(-1)
    else:
        batch_row = plane.batches.row[batch]
        count, size = np.int64(batch_row.count), np.int64(batch_row.size_bytes)
        others = np.int64(batch_row.others)
    if count < state.MEMBERS:
        batch_row.members[count] = slot
    else:
        message.following = others
        others = np.int64(slot)
    count += 1
    size += wire_bytes(message, plane.kinds)
    batch_row.count = count
    batch_row.size_bytes = size
    batch_row.others = others
    if count >= constants.batch_count or size >= constants.batch_bytes:
        batch_row.arrival_ns = t
        plane.pairs[leg, gateway, host] = -1
    return n


@passed
def keep_open(pending: Any, stage: int, places: Any) -> int:
    """Take a leg's open batches out of their stage, into `places`; return how many.

    They lie there gateway by gateway, oldest first, as `send_off` put them.
    """
    size = pending.size[stage]
    for i in range(size):
        places[i] = pending.due[stage, i].slot
    pending.size[stage] = 0
    return int(size)


@inlined
def take_open(row: Any, opened: Any, places: Any, node: int, first: int, size: int) -> int:
    """Begin `opened` with a gateway's open batches, the next of `keep_open`; return how many."""
    n = 0
    while first + n < size and row[places[first + n]].gateway == node:
        opened[n] = places[first + n]
        n += 1
    return n


@passed
def send_off(plane: Any, leg: int, node: int, n: int, t0: int, t1: int) -> None:
    """Close those of a gateway's first `n` batches in `opened` that are full or of age; take them
    over its uplink and put them on the wire."""
    pending, row, keys = plane.pending, plane.batches.row, plane.opened
    constants = plane.constants[0]
    bps = constants.relay_uplink_bps if leg else constants.uplink_bps
    # A division takes as long as all else here: most rates need none.
    whole = NS_BITS // bps if NS_BITS % bps == 0 else 0
    closed = 0
    for i in range(n):
        batch = keys[i]
        batch_row = row[batch]
        t = min(batch_row.arrival_ns, batch_row.opened_ns + constants.batch_age_ns)
        if t > t1:
            schedule(pending, state.OPEN + leg * state.LEG, t, batch, node, 0)
            continue
        if plane.pairs[leg, node, batch_row.host] == batch:
            plane.pairs[leg, node, batch_row.host] = -1
        if whole:
            batch_row.work_ns = np.int64(batch_row.size_bytes) * whole
        else:
            batch_row.work_ns = (np.int64(batch_row.size_bytes) * NS_BITS + bps - 1) // bps
        keys[closed] = ((t - t0) << TIME_SHIFT) | batch
        closed += 1
    order_keys(keys, 0, closed, row)
    uplink, stage = plane.relay_uplink if leg else plane.uplink, state.UPLINKED + leg * state.LEG
    station, free, down = uplink.state[node], uplink.free_ns[node], plane.down[node]
    completions = Completions(plane.keys, pending, stage, node, t0, t1)
    n = 0
    for i in range(closed):
        batch, t = keys[i] & SLOT, t0 + (keys[i] >> TIME_SHIFT)
        n = arrive(station, free, row, batch, t, down, completions, n)
        if n < 0:
            n = refused(n)
            lose_batch(plane, batch, t, kinds.GATEWAY_DOWN if down else kinds.UPLINK_FULL)
    n = start_waiting(station, free, row, t1, completions, n)
    depart_all(plane, leg, n, t0)


@passed
def depart_all(plane: Any, leg: int, n: int, t0: int) -> None:
    """Put the first `n` of `ends` on the wire."""
    keys, row, metered = plane.keys, plane.batches.row, plane.constants[0].metered
    draw = plane.draw[0]
    loss = draw.relay_loss if leg else draw.transit_loss
    delay = draw.relay_delay if leg else draw.transit_delay
    for low in range(0, n, BLOCK):
        count = min(BLOCK, n - low)
        draw_ways(plane, row, keys, low, count, loss, delay)
        for j in range(count):
            batch, t = keys[low + j] & SLOT, t0 + (keys[low + j] >> TIME_SHIFT)
            if metered:
                book_through(plane.use, state.UP, row[batch].gateway, row[batch], t, t0)
            depart(plane, batch, t, j)


@inlined
def over_downlink(plane: Any, leg: int, node: int, count: int, t0: int, t1: int) -> int:
    """Take a leg's batches, `count` of all nodes in `order`, over the downlink of `node`.

    Fills `opened` with when which came out, oldest first; returns how many.
    """
    pending, row, order = plane.pending, plane.batches.row, plane.order
    downlink, stage = (
        plane.relay_downlink if leg else plane.downlink,
        state.DOWNLINKED + leg * state.LEG,
    )
    station, free, down = downlink.state[node], downlink.free_ns[node], plane.down[node]
    completions = Completions(plane.opened, pending, stage, node, t0, t1)
    n = 0
    for i in range(order.first[node], order.first[node + 1]):
        ask_ahead(row, order.keys, i, count)
        prefetch(row[slot_soon(order.keys, i, count)].members, state.MEMBERS - 1)
        batch, t = order.keys[i] & SLOT, t0 + (order.keys[i] >> TIME_SHIFT)
        ask_for_members(plane, batch)
        n = arrive(station, free, row, batch, t, down, completions, n)
        if n < 0:
            n = refused(n)
            lose_batch(plane, batch, t, kinds.GATEWAY_DOWN if down else kinds.DOWNLINK_FULL)
    n = start_waiting(station, free, row, t1, completions, n)
    if plane.constants[0].metered:
        for j in range(n):
            t = t0 + (plane.opened[j] >> TIME_SHIFT)
            book_through(plane.use, state.DOWN, node, row[plane.opened[j] & SLOT], t, t0)
    return int(n)


@passed
def come_out(plane: Any, leg: int, t0: int, t1: int) -> None:
    """Unpack the batches whose way over a downlink began before this slice."""
    n = take_due(plane.pending, state.DOWNLINKED + leg * state.LEG, t0, t1, plane.keys)
    for j in range(n):
        batch, t = plane.keys[j] & SLOT, t0 + (plane.keys[j] >> TIME_SHIFT)
        if plane.constants[0].metered:
            batch_row = plane.batches.row[batch]
            book_through(plane.use, state.DOWN, batch_row.host, batch_row, t, t0)
        unpack(plane, batch, t)


@passed
def entry_pass(plane: Any, t0: int, t1: int) -> None:
    """Take batches over the downlinks of the gateways where messages enter a region."""
    nodes = len(plane.down)
    count = take_by_station(
        plane.pending, state.WIRE, plane.batches.row, t0, t1, nodes, plane.order
    )
    come_out(plane, 0, t0, t1)
    for node in range(nodes):
        n = over_downlink(plane, 0, node, count, t0, t1)
        for j in range(n):
            unpack(plane, plane.opened[j] & SLOT, t0 + (plane.opened[j] >> TIME_SHIFT))


@inlined
def unpack_all(plane: Any, node: int, n: int) -> int:
    """Unpack the first `n` batches of `opened`, all at their last gateway.

    Fills `ends` with who arrives there when, `carried` included, in order of service; returns how
    many.
    """
    rows, row, keys, others = plane.messages.row, plane.batches.row, plane.keys, plane.carried.keys
    other, last = plane.carried.first[node], plane.carried.first[node + 1]
    for i in range(last, plane.carried.first[min(node + 2, len(plane.down))]):
        prefetch(rows, others[i] & SLOT)
    arrived = 0
    for j in range(n):
        ask_for_members(plane, slot_soon(plane.opened, j, n))
        batch, at = plane.opened[j] & SLOT, plane.opened[j] >> TIME_SHIFT
        while other < last and others[other] >> TIME_SHIFT < at:
            keys[arrived] = others[other]
            arrived += 1
            other += 1
        first = arrived
        while other < last and others[other] >> TIME_SHIFT == at:
            keys[arrived] = others[other]
            arrived += 1
            other += 1
        batch_row = row[batch]
        for i in range(min(batch_row.count, state.MEMBERS)):
            keys[arrived] = (at << TIME_SHIFT) | batch_row.members[i]
            arrived += 1
        slot = batch_row.others
        while slot >= 0:
            keys[arrived] = (at << TIME_SHIFT) | slot
            arrived += 1
            slot = rows[slot].following
        give_back(plane.batches, batch)
        if arrived - first > 1:
            order_keys(keys, first, arrived, rows)
    while other < last:
        keys[arrived] = others[other]
        arrived += 1
        other += 1
    return int(arrived)


@inlined
def unpack(plane: Any, batch: int, t: int) -> None:
    """Schedule the messages of a batch at the egress of its host, or at its workers for relays."""
    batch_row, relays = plane.batches.row[batch], plane.constants[0].relays
    for i in range(min(batch_row.count, state.MEMBERS)):
        hand_over(plane.messages.row, plane.pending, batch_row, batch_row.members[i], relays, t)
    slot = batch_row.others
    while slot >= 0:
        following = plane.messages.row[slot].following
        hand_over(plane.messages.row, plane.pending, batch_row, slot, relays, t)
        slot = following
    give_back(plane.batches, batch)


@inlined
def hand_over(row: Any, pending: Any, batch_row: Any, slot: int, relays: int, t: int) -> None:
    """Schedule one message of a batch. Where nobody relays its row need not be touched."""
    stage = state.EGRESS
    if relays and batch_row.leg == 0:
        message = row[slot]
        stage = state.EGRESS if gateway_of(message) == batch_row.host else state.RELAYING
    schedule(pending, stage, t, slot, batch_row.host, 0)


@inlined
def depart(plane: Any, batch: int, t: int, j: int) -> None:
    """Put a batch on the wire at `t`, as its link then is; `j`: its place in the block of draws."""
    batch_row, constants = plane.batches.row[batch], plane.constants[0]
    if constants.counts_batches:
        here, there = plane.links.region[batch_row.gateway], plane.links.region[batch_row.host]
        plane.counts.batches[batch_row.leg, here, there, 0] += 1
        plane.counts.batches[batch_row.leg, here, there, 1] += batch_row.count
        plane.counts.batches[batch_row.leg, here, there, 2] += batch_row.size_bytes
    passes = verdict(plane.links, batch_row.gateway, batch_row.host, plane.drawn[LOSS, j])
    if passes != 0:
        reason = kinds.LINK_LOSS if passes == 1 else kinds.LINK_BLOCKED
        lose_batch(plane, batch, t, reason)
        return
    before, bps = constants.uplink_bps, constants.downlink_bps
    if batch_row.leg:
        before, bps = constants.relay_uplink_bps, constants.relay_downlink_bps
    # A division takes long: what the uplink took is known.
    if bps != before:
        batch_row.work_ns = (np.int64(batch_row.size_bytes) * NS_BITS + bps - 1) // bps
    due = t + link_delay(plane.links, batch_row.gateway, batch_row.host, plane.drawn[DELAY, j])
    schedule(plane.pending, state.WIRE + batch_row.leg * state.LEG, due, batch, batch_row.host, 0)


@passed
def relay_pass(plane: Any, t0: int, t1: int) -> None:
    """Serve messages where they enter a region, and put them into batches inside it."""
    constants, pending, row = plane.constants[0], plane.pending, plane.messages.row
    order, carried = plane.order, plane.carried
    nodes = len(plane.down)
    count = take_by_station(pending, state.RELAYING, row, t0, t1, nodes, order)
    take_by_station(pending, state.RELAYED, row, t0, t1, nodes, carried)
    depart_all(plane, 1, take_due(pending, state.UPLINKED + state.LEG, t0, t1, plane.keys), t0)
    first, size, places = 0, keep_open(pending, state.OPEN + state.LEG, order.places), order.places
    for node in range(nodes):
        n = 0
        for i in range(carried.first[node], carried.first[node + 1]):
            plane.keys[n] = carried.keys[i]
            n += 1
        station, free = plane.relay.state[node], plane.relay.free_ns[node]
        completions = Completions(plane.keys, pending, state.RELAYED, node, t0, t1)
        for i in range(order.first[node], order.first[node + 1]):
            ask_ahead(row, order.keys, i, count)
            slot, t = order.keys[i] & SLOT, t0 + (order.keys[i] >> TIME_SHIFT)
            message = row[slot]
            message.work_ns = (
                constants.relay_work_ns + constants.relay_per_kib_ns * message.size_bytes // 1024
            )
            n = arrive(station, free, row, slot, t, plane.down[node], completions, n)
            if n < 0:
                n = refused(n)
                lose(plane, slot, t, kinds.GATEWAY_DOWN if plane.down[node] else kinds.RELAY_FULL)
        n = start_waiting(station, free, row, t1, completions, n)
        order_keys(plane.keys, 0, n, row)
        batches = take_open(plane.batches.row, plane.opened, places, node, first, size)
        first += batches
        for j in range(n):
            message = row[plane.keys[j] & SLOT]
            host = gateway_of(message)
            t = t0 + (plane.keys[j] >> TIME_SHIFT)
            batches = put_in_batch(plane, 1, plane.keys[j] & SLOT, node, host, t, batches)
        send_off(plane, 1, node, batches, t0, t1)


@passed
def lose_batch(plane: Any, batch: int, t: int, reason: int) -> None:
    """Lose all messages of a batch."""
    batch_row = plane.batches.row[batch]
    for i in range(min(batch_row.count, state.MEMBERS)):
        lose(plane, batch_row.members[i], t, reason)
    slot = batch_row.others
    while slot >= 0:
        following = plane.messages.row[slot].following
        lose(plane, slot, t, reason)
        slot = following
    give_back(plane.batches, batch)
