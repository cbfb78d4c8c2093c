"""The stages from the last gateway to the receiver: unpacking, egress, and delivery or storage."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import kinds
from sim.world.agents.kernels.offline_store import store
from sim.world.agents.kernels.outcomes import conclude, count_duplicate, deliver_all, end_attempt
from sim.world.agents.kernels.requests import (
    bytes_out,
    completions,
    dated_ns,
    has_detours,
    hold_before_egress,
    hold_before_uplink,
    lose,
    lose_refused,
    online_at,
    request_of,
    size_to_agent,
)
from sim.world.agents.kernels.stations import serve
from sim.world.agents.kernels.transit import over_downlink, unpack_all, unpack_carried_over
from sim.world.agents.kernels.ways import enter, over_last_miles
from sim.world.agents.kinds import MESSAGE
from sim.world.agents.population import AWAY, UNKNOWN
from sim.world.agents.state import codes
from sim.world.agents.tables import TO_USERS_BYTES
from sim.world.kernels.events import (
    NOTE_SHIFT,
    NOTES,
    SLOT,
    TIME_SHIFT,
    copy_due,
    due_at,
    prefetch_far,
    prefetch_next,
    schedule,
    take_by_station,
    take_due,
    write_event,
)
from sim.world.kernels.shared import BLOCK, inlined, noinline, prefetch
from sim.world.kernels.slots import list_free, take_listed


@noinline
def arrival_pass(model: Any, t0: int, t1: int) -> None:
    """Take batches over their last downlink, serve them at egress, and deliver or store them.

    Egress also serves local messages, directory answers and released messages.
    """
    constants = model.constants[0]
    pending = model.pending
    row = model.messages.row
    nodes = len(model.down)
    leg = 1 if constants.relays else 0
    count = take_due(pending, codes.LAST_MILE, t0, t1, model.keys)
    # Rows are prefetched one chunk ahead.
    for low in range(-BLOCK, count, BLOCK):
        for key in model.keys[low + BLOCK : min(low + 2 * BLOCK, count)]:
            prefetch(row, key & SLOT)
        deliver_all(model, model.keys[max(low, 0) : min(low + BLOCK, count)], t0)
    unpack_carried_over(model, leg, t0, t1)
    take_by_station(pending, codes.EGRESS, row, t0, t1, nodes, model.carried)
    wire = codes.WIRE + leg * codes.LEG
    take_by_station(pending, wire, model.batches.row, t0, t1, nodes, model.order)
    unpacked = model.unpacked
    for node in range(nodes):
        first = unpacked.first[node]
        n = over_downlink(model, leg, node, t0, t1)
        unpacked.first[node + 1] = first + unpack_all(model, node, n, unpacked.keys[first:])
    take_by_station(pending, codes.EGRESSED, row, t0, t1, nodes, model.carried)
    for node in range(nodes):
        jobs = unpacked.keys[due_at(unpacked, node)]
        if model.holds[kinds.EGRESS_GATE, node] and not model.down[node]:
            jobs = jobs[: hold_before_egress(model, node, jobs, t0)]
        n = copy_due(model.carried, node, model.keys)
        set_egress_times(model, jobs)
        station = model.egress.state[node]
        free = model.egress.free_ns[node]
        down = model.down[node]
        ends = completions(model, model.keys, codes.EGRESSED, node, t0, t1)
        n = serve(station, free, row, jobs, down, ends, n)
        lose_refused(model, kinds.GATEWAY_DOWN if down else kinds.EGRESS_FULL)
        for low in range(0, n, BLOCK):
            ended = model.keys[low : min(low + BLOCK, n)]
            place = unpacked.first[node] + low
            count = list_deliverable(model, node, ended, place, t0)
            if model.holds[kinds.UPLINK_GATE, node]:
                count = hold_before_uplink(model, node, count, t0)
            send_to_agents(model, node, count, t0, t1)
    store_pass(model, t0, t1)


@noinline
def set_egress_times(model: Any, jobs: Any) -> None:
    """Set the jobs' service times from the sizes that they leave with, if the sizes matter."""
    constants = model.constants[0]
    if constants.egress_per_kib_ns > 0:
        for key in jobs:
            message = model.messages.row[key & SLOT]
            size = size_to_agent(message, constants.answer_bytes)
            message.work_ns = constants.egress_work_ns + (constants.egress_per_kib_ns * size >> 10)


@inlined
def receiver_of(message: Any) -> int:
    """Return the agent that a message, or the answer to a request, is for."""
    return int(message.target if message.kind == MESSAGE else message.source)


@noinline
def list_deliverable(model: Any, node: int, keys: Any, place: int, t0: int) -> int:
    """Fill the chunk with the messages leaving egress whose receivers are online; return how many.

    Messages whose rows do not say whether the receiver is online are handled last, after the
    receivers' contact rows have been prefetched. `place` is the position for `prefetch_far`.
    """
    block = model.block
    row = model.messages.row
    dated = dated_ns(model)
    count = others = 0
    for i in range(len(keys)):
        prefetch_far(row, model.unpacked, place + i)
        prefetch_next(row, keys, i)
        key = keys[i]
        message = row[key & SLOT]
        known = np.int64(message.receiver)
        there = (known < UNKNOWN) & (message.created_ns > dated)
        enter(block, count, message)
        block.key[count] = key
        block.access[count] = known
        block.aside[others] = key
        count = count + there
        others = others + 1 - there
    for key in block.aside[:others]:
        message = row[key & SLOT]
        if message.receiver != AWAY or message.created_ns <= dated:
            prefetch(model.contacts, receiver_of(message))
    for key in block.aside[:others]:
        message = row[key & SLOT]
        t = t0 + (key >> TIME_SHIFT)
        message.station = node
        if message.receiver == AWAY and message.created_ns > dated:
            schedule(model.pending, codes.STORING, t, key & SLOT, 0, 0)
        else:
            block.key[count] = key
            block.access[count] = access_now(model, key & SLOT, t)
            enter(block, count, message)
            count += block.access[count] >= 0
    return count


@noinline
def send_to_agents(model: Any, node: int, count: int, t0: int, t1: int) -> None:
    """Send the chunk's messages from the gateway `node` over their receivers' access links."""
    block = model.block
    events = model.pending.due[codes.LAST_MILE]
    sent_bytes = bytes_out(model.messages.row, block.key[:count], model.constants[0].answer_bytes)
    model.counts.machines[node, TO_USERS_BYTES] += sent_bytes
    sent = over_last_miles(model, count, model.draw[0].last_loss, model.draw[0].last_delay)
    for key in block.key[sent:count]:
        lose(model, key & SLOT, t0 + (key >> TIME_SHIFT), kinds.ACCESS_LOSS)
    for j in range(sent if has_detours(model) else 0):
        receiver = model.contacts[receiver_of(model.messages.row[block.key[j] & SLOT])]
        block.delay[j] += model.registry.detour_ns[receiver.region, node]
    arrived = 0
    later = model.pending.size[codes.LAST_MILE]
    for j in range(sent):
        key = block.key[j]
        delay = block.delay[j]
        t = t0 + (key >> TIME_SHIFT) + delay
        write_event(events[later], t, key & SLOT, 0, 0)
        block.key[arrived] = (min(t, t1) - t0) << TIME_SHIFT | key & SLOT
        arrived = arrived + (t <= t1)
        later = later + (t > t1)
    model.pending.size[codes.LAST_MILE] = later
    deliver_all(model, block.key[:arrived], t0)


@noinline
def access_now(model: Any, slot: int, t: int) -> int:
    """Return the receiver's access class. If it is absent, store or lose the message; return -1."""
    message = model.messages.row[slot]
    index = receiver_of(message)
    agent = model.contacts[index]
    moves = model.constants[0].moves and message.kind == MESSAGE
    if moves and message.station != agent.home and message.station != agent.secondary:
        lose(model, slot, t, kinds.MOVED)
    elif online_at(model, index, t):
        return int(agent.access)
    elif message.kind == MESSAGE:
        schedule(model.pending, codes.STORING, t, slot, 0, 0)
    else:
        lose(model, slot, t, kinds.REQUESTER_OFFLINE)
    return -1


@noinline
def store_pass(model: Any, t0: int, t1: int) -> None:
    """Store the messages whose receivers were offline, and deliver those of shared requests.

    Both happen in the order of time, so that the first attempt of a request decides its outcome.
    """
    keys = model.order.keys
    row = model.messages.row
    places = model.block.slot
    for event in model.pending.due[codes.STORING, : model.pending.size[codes.STORING]]:
        prefetch(row, event.slot)
    count = take_by_station(model.pending, codes.STORING, row, t0, t1, 1, model.order)
    for low in range(-BLOCK, count, BLOCK):
        for key in keys[low + BLOCK : min(low + 2 * BLOCK, count)]:
            prefetch(model.population, max(row[key & SLOT].target, 0))
        ended = keys[max(low, 0) : min(low + BLOCK, count)]
        list_free(model.offline_store, len(ended), places)
        stored = 0
        for i in range(len(ended)):
            slot = ended[i] & SLOT
            t = t0 + (ended[i] >> TIME_SHIFT)
            request = request_of(model, slot)
            if request >= 0 and model.shared[request].is_uncounted:
                count_duplicate(model.counts, row[slot])
                end_attempt(model, slot, t, kinds.DELIVERED)
            elif (ended[i] >> NOTE_SHIFT) & NOTES == codes.HAS_ARRIVED:
                conclude(model, slot, t)
                deliver_all(model, ended[i : i + 1], t0)
            else:
                stored += store(model, slot, t, places[stored])
        take_listed(model.offline_store, places[max(stored - 1, 0)], stored)
