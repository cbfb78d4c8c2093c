"""From an agent through its gateway: offered, sent, admitted, served, and routed.

Must not know: how questions are answered, batches.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import kinds, state
from sim.world.agents.kernels.outcomes import count_flows, count_message, drop, flow_of, think
from sim.world.agents.kernels.requests import (
    addressee,
    completions,
    dated_ns,
    gateway_of,
    leased_at,
    lose,
    lose_refused,
    new_message,
    online_at,
    write_ends,
    write_message,
)
from sim.world.agents.kernels.resolve import ask_all, consider_move, enter_asker, limited
from sim.world.agents.kernels.stations import serve, weigh
from sim.world.agents.kernels.ways import draw, enter, over_last_miles
from sim.world.agents.kinds import GRID_NS, MESSAGE
from sim.world.agents.population import LEASED, ONLINE, UNSURE
from sim.world.kernels.events import (
    NOTE_SHIFT,
    SLOT,
    TIME_SHIFT,
    ask_for_next,
    ask_near,
    copy_due,
    due_at,
    order_keys,
    schedule,
    take_by_station,
    take_due,
)
from sim.world.kernels.shared import BLOCK, apart, choose, inlined, prefetch
from sim.world.kernels.slots import give_back, list_free, take_listed

NOT_ENTITLED = 1
"""The note of an arrival whose sender's lease, as it showed it when it sent, has run out."""


@apart
def offer_pass(plane: Any, cell: Any, t0: int, t1: int) -> None:
    """Offer the cell's arrivals of this slice, by those who are online."""
    block, draws, first = plane.block, plane.draw[0], t0 // GRID_NS << kinds.ID_INDEX_BITS
    contacts = plane.contacts
    for low in range(0, len(cell.time_ns), BLOCK):
        count = min(BLOCK, len(cell.time_ns) - low)
        list_free(plane.messages, count, block.slot)
        for j in range(count):
            block.ident[j], block.attempt[j] = first + low + j, 0
        draw(block, count, draws.access_loss, draws.access_delay)
        for j in range(count):
            kind, source, target = cell.kind[low + j], cell.source[low + j], cell.target[low + j]
            block.sender[j] = contacts[source]
            block.other[j] = contacts[addressee(kind, source, target)]
            block.to[j] = contacts[source].access
        over_last_miles(plane, count)
        made = offer_block(plane, cell, low, count, t0, t1)
        take_listed(plane.messages, block.slot[max(made - 1, 0)], made)
        count_flows(plane.counts, state.OFFERED_COLUMN, block, made)


@apart
def offer_block(plane: Any, cell: Any, low: int, count: int, t0: int, t1: int) -> int:
    """Make and send the messages of a block of arrivals; return how many."""
    block, last, made = plane.block, len(cell.time_ns) - 1, 0
    for j in range(count):
        i, sender, other = low + j, block.sender[j], block.other[j]
        prefetch(plane.contacts, cell.source[min(i + BLOCK, last)])
        prefetch(plane.contacts, cell.target[min(i + BLOCK, last)])
        t, kind, source, size = cell.time_ns[i], cell.kind[i], cell.source[i], cell.size_bytes[i]
        if t0 < t <= t1 and online_at(plane, source, t):
            slot, known = block.slot[made], known_of(other if kind == MESSAGE else sender)
            message = plane.messages.row[slot]
            block.flow[made] = flow_of(plane.counts, kind, sender.region, other.region)
            block.size_bytes[made] = size
            write_message(message, block.ident[j], kind, source, cell.target[i], size, t)
            write_ends(message, sender, other, known)
            dispatch(plane, slot, t, sender, 0, block.delay[j])
            made += 1
    return made


@inlined
def known_of(agent: Any) -> int:
    """Return what a message carries of its receiver."""
    known = choose(agent.marks & ONLINE != 0, min(agent.access, state.UNKNOWN), state.AWAY)
    return int(choose(agent.marks & (UNSURE | LEASED) == LEASED, known, state.UNKNOWN))


@apart
def send(plane: Any, slot: int, t: int) -> None:
    """Start an attempt of one message."""
    message = plane.messages.row[slot]
    sender = plane.contacts[message.source]
    enter(plane.block, 0, message, sender.access)
    draw(plane.block, 1, plane.draw[0].access_loss, plane.draw[0].access_delay)
    over_last_miles(plane, 1)
    dispatch(plane, slot, t, sender, message.attempt, plane.block.delay[0])


@inlined
def dispatch(plane: Any, slot: int, t: int, sender: Any, attempt: int, delay: int) -> None:
    """Put a message on the access link to the gateway of this attempt."""
    message = plane.messages.row[slot]
    gateway, note = sender.secondary if attempt & 1 else sender.home, 0
    if (sender.marks & LEASED) == 0 or t + delay > plane.horizon_ns[0]:
        run_out = t + delay >= plane.people[message.source].lease_until_ns
        note = NOT_ENTITLED if run_out and message.kind != kinds.REGISTRATION else 0
    message.sent_ns = t
    if delay < 0:
        lose(plane, slot, t, kinds.ACCESS_LOSS)
    else:
        schedule(plane.pending, state.ADMISSION, t + delay, slot, gateway, note)


@apart
def again_pass(plane: Any, t0: int, t1: int) -> None:
    """Offer what returns and closed loops send in this slice; send retries."""
    keys = plane.keys
    count = take_due(plane.pending, state.RETURNS, t0, t1, keys)
    for i in range(count):
        slot, t = keys[i] & SLOT, t0 + (keys[i] >> TIME_SHIFT)
        if online_at(plane, plane.messages.row[slot].source, t):
            count_message(plane, plane.messages.row[slot], state.OFFERED_COLUMN)
            send(plane, slot, t)
        else:
            give_back(plane.messages, slot)
    count = take_due(plane.thinkers, 0, t0, t1, keys)
    for i in range(count):
        agent, t = keys[i] & SLOT, t0 + (keys[i] >> TIME_SHIFT)
        if online_at(plane, agent, t):
            ident = kinds.LOOP_ID_BIT | (agent << 24) | (int(plane.people[agent].sequence) - 1)
            size = plane.constants[0].loop_bytes
            slot = new_message(plane, ident, kinds.TRANSACTION, agent, -1, size, t)
            count_message(plane, plane.messages.row[slot], state.OFFERED_COLUMN)
            send(plane, slot, t)
        else:
            think(plane, agent, t)
    count = take_due(plane.pending, state.RETRIES, t0, t1, keys)
    for i in range(count):
        slot, t = keys[i] & SLOT, t0 + (keys[i] >> TIME_SHIFT)
        if online_at(plane, plane.messages.row[slot].source, t):
            send(plane, slot, t)
        else:
            drop(plane, slot, t, kinds.SENDER_OFFLINE)


@apart
def gateway_pass(plane: Any, t0: int, t1: int) -> None:
    """Admit what arrives at gateways, serve it, and send on what its services end.

    Gateway by gateway: what one does before resolution touches nothing of another, but for limits.
    """
    pending, row, keys = plane.pending, plane.messages.row, plane.keys
    constants, nodes = plane.constants[0], len(plane.down)
    take_by_station(pending, state.ADMISSION, row, t0, t1, nodes, plane.order)
    take_by_station(pending, state.INGRESSED, row, t0, t1, nodes, plane.carried)
    for node in range(nodes):
        ask_for_next(row, plane.order, node)
        n = copy_due(plane.carried, node, keys)
        jobs = plane.order.keys[due_at(plane.order, node)]
        jobs = jobs[: admit(plane, node, jobs, t0)]
        weigh(row, jobs, constants.ingress_work_ns, constants.ingress_per_kib_ns)
        ends = completions(plane, keys, state.INGRESSED, node, t0, t1)
        n = serve(plane.ingress.state[node], plane.ingress.free_ns[node], row, jobs, 0, ends, n)
        lose_refused(plane, kinds.INGRESS_FULL)
        order_keys(keys, 0, n, row)
        for low in range(0, n, BLOCK):
            ask_all(plane, node, route(plane, node, keys[low : min(low + BLOCK, n)], t0), t0)
    if constants.limits:
        limit_pass(plane, t0, t1)


@apart
def admit(plane: Any, node: int, jobs: Any, t0: int) -> int:
    """Move the arrivals that a gateway admits to the front, and lose the rest; return how many."""
    constants, credit_ns, down = plane.constants[0], plane.credit_ns[node], plane.down[node]
    step_ns, slack_ns, count = constants.admission_step_ns, constants.admission_slack_ns, 0
    for key in jobs:
        t, barred = t0 + (key >> TIME_SHIFT), (key >> NOTE_SHIFT) & NOT_ENTITLED
        if down or barred or credit_ns - t > slack_ns:
            reason = kinds.NOT_REGISTERED if barred else kinds.RATE_LIMITED
            lose(plane, key & SLOT, t, kinds.GATEWAY_DOWN if down else reason)
        else:
            credit_ns = max(credit_ns, t) + step_ns
            jobs[count] = key
            count += 1
    plane.credit_ns[node] = credit_ns
    plane.ingress.state[node].dropped += len(jobs) - count
    return count


@apart
def route(plane: Any, node: int, keys: Any, t0: int) -> int:
    """Send what leaves ingress where it goes next: a batch of transactions, egress, a lookup.

    Those who have to ask make up the block; returns how many they are.
    """
    constants, deserted, dated = plane.constants[0], plane.registry.deserted[0], dated_ns(plane)
    moved_ns, re_home, count = plane.registry.moved_ns[0], constants.re_home, 0
    if deserted:
        for key in keys:
            prefetch(plane.contacts, plane.messages.row[key & SLOT].source)
            prefetch(plane.contacts, max(plane.messages.row[key & SLOT].target, 0))
    for i, key in enumerate(keys):
        ask_near(plane.messages.row, keys, i)
        slot, t = key & SLOT, t0 + (key >> TIME_SHIFT)
        message = plane.messages.row[slot]
        if deserted:
            consider_move(plane, slot, node, t)
        if message.kind == MESSAGE:
            if re_home and (message.attempt > 0 or message.created_ns <= moved_ns):
                receiver = plane.contacts[message.target]
                message.home, message.secondary = receiver.home, receiver.secondary
            if gateway_of(message) == node:
                known = message.receiver != state.UNKNOWN and message.created_ns > dated
                if known or leased_at(plane, message.target, t):
                    schedule(plane.pending, state.EGRESS, t, slot, node, 0)
                else:
                    lose(plane, slot, t, kinds.UNKNOWN_TARGET)
                continue
        elif message.kind == kinds.TRANSACTION:
            schedule(plane.pending, state.TRANSACTIONS, t, slot, node, 0)
            continue
        elif message.kind == kinds.REGISTRATION and constants.limits:
            message.station = node
            schedule(plane.pending, state.LIMITING, t, slot, 0, 0)
            continue
        enter_asker(plane, count, key)
        count += 1
    return count


@apart
def limit_pass(plane: Any, t0: int, t1: int) -> None:
    """Pass on registrations as far as limits allow, in order of time: one is common to all."""
    order = plane.order
    count = take_by_station(plane.pending, state.LIMITING, plane.messages.row, t0, t1, 1, order)
    for key in order.keys[:count]:
        node = np.int64(plane.messages.row[key & SLOT].station)
        if not limited(plane, key & SLOT, node, t0 + (key >> TIME_SHIFT)):
            enter_asker(plane, 0, key)
            ask_all(plane, node, 1, t0)
