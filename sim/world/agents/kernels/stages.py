"""The stages of the agent plane, solved over one slice (t0, t1] each, in their order.

Owns: what follows what. Each pass takes the events that are due at its stage, in service order
where order matters, and schedules those of later stages; the semantics are those of README.md.
Must not know: SimPy, scenarios, how rows are stored.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents import kinds, state
from sim.world.agents.kernels.payload import collect
from sim.world.agents.kernels.replicas import publish_pass
from sim.world.agents.kernels.requests import (
    count_message,
    draw_ways,
    finish,
    gateway_of,
    leased_at,
    lose,
    new_message,
    online_at,
    send,
    send_at,
    think,
)
from sim.world.agents.kernels.resolve import (
    ask,
    consider_move,
    draw_questions,
    fail_pass,
    foresee,
    foresee_again,
    limited,
    shard_pass,
)
from sim.world.agents.kernels.shelf import release, store
from sim.world.agents.kernels.stations import Completions, arrive, refused, start_waiting
from sim.world.agents.kernels.transit import (
    ask_for_batch,
    come_out,
    depart_all,
    entry_pass,
    join_batch,
    keep_open,
    over_downlink,
    relay_pass,
    send_off,
    take_open,
    unpack_all,
)
from sim.world.agents.kinds import GRID_NS, MESSAGE
from sim.world.agents.population import ALWAYS_NS
from sim.world.agents.state import DELAY, LOSS
from sim.world.kernels.shared import (
    AHEAD,
    AHEAD_TOO,
    BLOCK,
    LINE_BYTES,
    NOTE_SHIFT,
    NOTES,
    SLOT,
    SOON,
    TIME_SHIFT,
    ask_ahead,
    ask_for_free,
    below64,
    compiled,
    give_back,
    inlined,
    interpolate64,
    jittered64,
    mix64,
    modulo64,
    order_keys,
    passed,
    prefetch,
    schedule,
    slot_soon,
    take_by_station,
    take_due,
)


@compiled
def submit(plane: Any, cell: Any, open_batches: Any, closed: Any, t0: int, t1: int) -> int:
    """Solve the first stages of the slice (t0, t1]: what agents send, up to their questions to the
    directory and their transactions' batches. Returns how many of those closed, as `collect` does.

    `deliver` is the rest, of which validators need nothing. One call each, because to hand the
    plane to a kernel takes as long as 200 messages.
    """
    offer_pass(plane, cell, t0, t1)
    again_pass(plane, t0, t1)
    gateway_pass(plane, t0, t1)
    return int(collect(plane, open_batches, closed, t1))


@compiled
def deliver(plane: Any, t0: int, t1: int) -> None:
    """Solve the other stages: answers, ways, receivers, sessions, what was lost or published."""
    shard_pass(plane, t0, t1)
    fail_pass(plane, t0, t1)
    locate_pass(plane, t0, t1)
    if plane.constants[0].relays:
        entry_pass(plane, t0, t1)
        relay_pass(plane, t0, t1)
    arrival_pass(plane, t0, t1)
    session_pass(plane, t0, t1)
    settle_pass(plane)
    if t1 % GRID_NS == 0:
        publish_pass(plane, t1)


@passed
def offer_pass(plane: Any, cell: Any, t0: int, t1: int) -> None:
    """Offer the cell's arrivals of this slice, by those who are online."""
    count, drawn, key = len(cell.time_ns), plane.drawn, plane.draw[0].access_delay
    first = t0 // GRID_NS << kinds.ID_INDEX_BITS
    for low in range(0, count, BLOCK):
        high = min(low + BLOCK, count)
        for i in range(low, high):
            drawn[0, i - low] = mix64(key, first + i, 0)
        for i in range(low, high):
            if i + AHEAD < count:
                ask_for_ends(plane, cell, i + AHEAD)
                ask_for_ends(plane, cell, i + SOON)
            t = cell.time_ns[i]
            source = cell.source[i]
            if t0 < t <= t1 and online_at(plane, source, t):
                kind, target, size = cell.kind[i], cell.target[i], cell.size_bytes[i]
                ask_for_free(plane.messages, AHEAD)
                ask_for_free(plane.messages, SOON)
                slot = new_message(plane, first + i, kind, source, target, size, t)
                count_message(plane, plane.messages.row[slot], state.OFFERED_COLUMN)
                send_at(plane, slot, t, drawn[0, i - low])


@inlined
def ask_for_ends(plane: Any, cell: Any, i: int) -> None:
    """Prefetch sender and receiver of an arrival."""
    prefetch(plane.contacts, cell.source[i])
    prefetch(plane.contacts, max(cell.target[i], 0))


@passed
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
            finish(plane, slot, t, kinds.SENDER_OFFLINE)


@passed
def gateway_pass(plane: Any, t0: int, t1: int) -> None:
    """Admit what arrives at gateways, serve it, and send on what its services end.

    Gateway by gateway: what one does before resolution touches nothing of another, but for limits.
    """
    constants, pending, row = plane.constants[0], plane.pending, plane.messages.row
    order, carried = plane.order, plane.carried
    nodes = len(plane.down)
    count = take_by_station(pending, state.ADMISSION, row, t0, t1, nodes, order)
    take_by_station(pending, state.INGRESSED, row, t0, t1, nodes, carried)
    for node in range(nodes):
        n = 0
        for i in range(carried.first[node], carried.first[node + 1]):
            plane.keys[n] = carried.keys[i]
            n += 1
        station, free = plane.ingress.state[node], plane.ingress.free_ns[node]
        down = plane.down[node]
        completions = Completions(plane.keys, pending, state.INGRESSED, node, t0, t1)
        for i in range(order.first[node], order.first[node + 1]):
            ask_ahead(row, order.keys, i, count)
            slot, t = order.keys[i] & SLOT, t0 + (order.keys[i] >> TIME_SHIFT)
            message = row[slot]
            foresee(plane, message, node, i - order.first[node])
            reason = kinds.GATEWAY_DOWN if down else refusal(plane, message, node, t)
            if reason > 0:
                station.dropped += 1
                lose(plane, slot, t, reason)
                continue
            message.work_ns = (
                constants.ingress_work_ns
                + constants.ingress_per_kib_ns * message.size_bytes // 1024
            )
            n = arrive(station, free, row, slot, t, 0, completions, n)
            if n < 0:
                n = refused(n)
                lose(plane, slot, t, kinds.INGRESS_FULL)
        n = start_waiting(station, free, row, t1, completions, n)
        order_keys(plane.keys, 0, n, row)
        for low in range(0, n, BLOCK):
            high = min(low + BLOCK, n)
            draw_questions(plane, plane.keys, low, high, node)
            for j in range(low, high):
                foresee_again(plane, node, min(j + SOON, high - 1) - low)
                t = t0 + (plane.keys[j] >> TIME_SHIFT)
                route(plane, plane.keys[j] & SLOT, node, t, j - low)
    if constants.limits:
        limit_pass(plane, t0, t1)


@passed
def limit_pass(plane: Any, t0: int, t1: int) -> None:
    """Pass on registrations as far as limits allow, in order of time: one is common to all."""
    order = plane.order
    count = take_by_station(plane.pending, state.LIMITING, plane.messages.row, t0, t1, 1, order)
    for i in range(count):
        slot, t = order.keys[i] & SLOT, t0 + (order.keys[i] >> TIME_SHIFT)
        node = plane.messages.row[slot].station
        if not limited(plane, slot, node, t):
            draw_questions(plane, order.keys, i, i + 1, node)
            ask(plane, slot, node, t, 0)


@inlined
def refusal(plane: Any, message: Any, node: int, t: int) -> int:
    """Return why a message is refused at `t`, or 0. Takes a token where it admits."""
    if message.kind != kinds.REGISTRATION and not message.entitled:
        return kinds.NOT_REGISTERED
    constants = plane.constants[0]
    credit = max(plane.credit_ns[node], t)
    if credit - t > constants.admission_slack_ns:
        return kinds.RATE_LIMITED
    plane.credit_ns[node] = credit + constants.admission_step_ns
    return 0


@inlined
def route(plane: Any, slot: int, node: int, t: int, j: int) -> None:
    """Send what leaves ingress where it goes next: a batch of transactions, egress, a lookup.

    `j`: its place among the block of `draw_questions`.
    """
    message, constants = plane.messages.row[slot], plane.constants[0]
    if plane.registry.deserted[0]:
        consider_move(plane, slot, node, t)
    dated = message.attempt > 0 or message.created_ns <= plane.registry.moved_ns[0]
    if dated and constants.re_home and message.kind == MESSAGE:
        receiver = plane.contacts[message.target]
        message.home, message.secondary = receiver.home, receiver.secondary
    if message.kind == kinds.TRANSACTION:
        schedule(plane.pending, state.TRANSACTIONS, t, slot, node, 0)
    elif message.kind == kinds.REGISTRATION and constants.limits:
        message.station = node
        schedule(plane.pending, state.LIMITING, t, slot, 0, 0)
    elif message.kind == MESSAGE and gateway_of(message) == node:
        if leased_at(plane, message.target, t):
            schedule(plane.pending, state.EGRESS, t, slot, node, 0)
        else:
            lose(plane, slot, t, kinds.UNKNOWN_TARGET)
    else:
        ask(plane, slot, node, t, j)


@passed
def locate_pass(plane: Any, t0: int, t1: int) -> None:
    """Move on messages whose question is answered: to the egress of their gateway, or into a batch
    and over the uplink."""
    pending, row, order = plane.pending, plane.messages.row, plane.order
    nodes = len(plane.down)
    count = take_by_station(pending, state.RESOLVED, row, t0, t1, nodes, order)
    depart_all(plane, 0, take_due(pending, state.UPLINKED, t0, t1, plane.keys), t0)
    first, size, places = 0, keep_open(pending, state.OPEN, order.places), order.places
    soon = 0
    for node in range(nodes):
        # Messages ask for their batches some turns ahead: this is for the gateway after the next.
        pairs = plane.pairs[0, min(node + 2, nodes - 1)]
        for host in range(0, nodes, LINE_BYTES // 4):
            prefetch(pairs, host)
        n = take_open(plane.batches.row, plane.opened, places, node, first, size)
        first += n
        for i in range(order.first[node], order.first[node + 1]):
            ask_ahead(row, order.keys, i, count)
            if i + AHEAD_TOO < count:
                while i + AHEAD_TOO >= order.first[soon + 1]:
                    soon += 1
                ask_for_batch(plane, soon, order.keys[i + AHEAD_TOO] & SLOT)
            key = order.keys[i]
            slot, t = key & SLOT, t0 + (key >> TIME_SHIFT)
            message = row[slot]
            if message.kind != MESSAGE:
                schedule(pending, state.EGRESS, t, slot, node, 0)
            elif (key >> NOTE_SHIFT) & NOTES == 0:
                lose(plane, slot, t, kinds.UNKNOWN_TARGET)
            elif gateway_of(message) == node:
                # A stale answer: this very gateway was the agent's, and knows that it moved.
                lose(plane, slot, t, kinds.MOVED)
            else:
                n = join_batch(plane, slot, node, t, n)
        send_off(plane, 0, node, n, t0, t1)


@passed
def arrival_pass(plane: Any, t0: int, t1: int) -> None:
    """Take batches over the downlink of their last gateway; serve messages there, and what else
    comes to its egress; then deliver, store or refuse them."""
    constants, pending, row = plane.constants[0], plane.pending, plane.messages.row
    carried = plane.carried
    nodes, leg = len(plane.down), 1 if constants.relays else 0
    n = take_due(pending, state.LAST_MILE, t0, t1, plane.keys)
    for i in range(n):
        ask_ahead(row, plane.keys, i, n)
        finish(plane, plane.keys[i] & SLOT, t0 + (plane.keys[i] >> TIME_SHIFT), kinds.DELIVERED)
    come_out(plane, leg, t0, t1)
    take_by_station(pending, state.EGRESS, row, t0, t1, nodes, carried)
    count = take_by_station(
        pending, state.WIRE + leg * state.LEG, plane.batches.row, t0, t1, nodes, plane.order
    )
    leave_all(plane, take_due(pending, state.EGRESSED, t0, t1, plane.opened), t0, t1)
    for node in range(nodes):
        many = unpack_all(plane, node, over_downlink(plane, leg, node, count, t0, t1))
        station, free, down = plane.egress.state[node], plane.egress.free_ns[node], plane.down[node]
        completions = Completions(plane.opened, pending, state.EGRESSED, node, t0, t1)
        n = 0
        for i in range(many):
            prefetch(row, slot_soon(plane.keys, i, many))
            slot, t = plane.keys[i] & SLOT, t0 + (plane.keys[i] >> TIME_SHIFT)
            message = row[slot]
            prefetch(plane.contacts, message.target if message.kind == MESSAGE else message.source)
            message.station = node
            message.work_ns = (
                constants.egress_work_ns + constants.egress_per_kib_ns * message.size_bytes // 1024
            )
            n = arrive(station, free, row, slot, t, down, completions, n)
            if n < 0:
                n = refused(n)
                lose(plane, slot, t, kinds.GATEWAY_DOWN if down else kinds.EGRESS_FULL)
        leave_all(plane, start_waiting(station, free, row, t1, completions, n), t0, t1)
    store_pass(plane, t0, t1)


@passed
def leave_all(plane: Any, n: int, t0: int, t1: int) -> None:
    """Send on the first `n` messages of `opened`, whose service at egress has ended."""
    keys, row, draw = plane.opened, plane.messages.row, plane.draw[0]
    for low in range(0, n, BLOCK):
        count = min(BLOCK, n - low)
        draw_ways(plane, row, keys, low, count, draw.last_loss, draw.last_delay)
        for j in range(count):
            prefetch(plane.contacts, max(row[slot_soon(keys, low + j, n)].target, 0))
            leave(plane, keys[low + j] & SLOT, t0 + (keys[low + j] >> TIME_SHIFT), t1, j)


@inlined
def leave(plane: Any, slot: int, t: int, t1: int, j: int) -> None:
    """Take a message that leaves egress at `t` to its receiver, or note that it is offline.

    `j`: its place in the block of draws.
    """
    message = plane.messages.row[slot]
    index = message.target if message.kind == MESSAGE else message.source
    agent = plane.contacts[index]
    moves = plane.constants[0].re_home and message.kind == MESSAGE
    if moves and message.station != agent.home and message.station != agent.secondary:
        lose(plane, slot, t, kinds.MOVED)
    elif online_at(plane, index, t):
        last_mile(plane, slot, t, t1, agent.access, j)
    elif message.kind == MESSAGE:
        schedule(plane.pending, state.STORING, t, slot, 0, 0)
    else:
        lose(plane, slot, t, kinds.REQUESTER_OFFLINE)


@passed
def store_pass(plane: Any, t0: int, t1: int) -> None:
    """Store what met an offline receiver, in the order of its services' ends."""
    order = plane.order
    count = take_by_station(plane.pending, state.STORING, plane.messages.row, t0, t1, 1, order)
    for i in range(count):
        ask_ahead(plane.messages.row, order.keys, i, count)
        prefetch(plane.people, plane.messages.row[slot_soon(order.keys, i, count)].target)
        store(plane, order.keys[i] & SLOT, t0 + (order.keys[i] >> TIME_SHIFT))


@inlined
def last_mile(plane: Any, slot: int, t: int, t1: int, access_class: int, j: int) -> None:
    """Send a message over its receiver's access link at `t`."""
    access = plane.access[access_class]
    if below64(plane.drawn[LOSS, j], access.loss_ppb):
        lose(plane, slot, t, kinds.ACCESS_LOSS)
        return
    bits = plane.drawn[DELAY, j]
    delay = jittered64(access.median_ns, access.spread_ns, plane.links.access_shape, bits)
    if t + delay <= t1:
        finish(plane, slot, t + delay, kinds.DELIVERED)
    else:
        schedule(plane.pending, state.LAST_MILE, t + delay, slot, 0, 0)


@passed
def session_pass(plane: Any, t0: int, t1: int) -> None:
    """Toggle the sessions that end by `t1`; serve those who are back."""
    count = take_due(plane.sessions, 0, t0, t1, plane.keys)
    for i in range(count):
        index, t = plane.keys[i] & SLOT, t0 + (plane.keys[i] >> TIME_SHIFT)
        agent = plane.people[index]
        online = 1 - (agent.session & 1)
        number = int(agent.toggles)
        agent.toggles = number + 1
        if plane.session_tables.shape[1] == 1:
            until = ALWAYS_NS
        else:
            bits = mix64(plane.draw[0].session, index, number)
            until = t + max(GRID_NS, interpolate64(plane.session_tables[online], bits) * 1000)
        agent.session = (until << 1) | online
        if until <= plane.horizon_ns[0]:
            schedule(plane.sessions, 0, until, index, 0, 0)
        if online:
            returned(plane, index, t, number + 1)


@passed
def returned(plane: Any, index: int, t: int, number: int) -> None:
    """Release what is stored for an agent that came back at `t`, and renew its lease."""
    constants = plane.constants[0]
    release(plane, index, t)
    if constants.renew_within_ns > 0:
        bits = mix64(plane.draw[0].return_, index, number)
        due = t + GRID_NS + modulo64(bits, constants.renew_within_ns)
        ident = kinds.RETURN_ID_BIT | (index << 24) | number
        slot = new_message(plane, ident, kinds.RENEWAL, index, -1, constants.renew_bytes, due)
        schedule(plane.pending, state.RETURNS, due, slot, 0, 0)


@passed
def settle_pass(plane: Any) -> None:
    """Retry or drop every attempt that was lost in this slice."""
    constants, pending = plane.constants[0], plane.pending
    for i in range(pending.size[state.LOST]):
        slot, t = pending.due[state.LOST, i].slot, pending.due[state.LOST, i].time_ns
        message = plane.messages.row[slot]
        if plane.final_reason[message.reason] or message.attempt + 1 >= constants.attempts:
            finish(plane, slot, t, message.reason)
            continue
        wait = plane.retry_waits_ns[message.attempt]
        if constants.retry_jitter_ns > 0:
            bits = mix64(plane.draw[0].retry, message.ident, message.attempt)
            wait += modulo64(bits, constants.retry_jitter_ns)
        count_message(plane, message, state.RETRIED_COLUMN + message.reason)
        message.attempt += 1
        schedule(pending, state.RETRIES, max(message.sent_ns + wait, t + GRID_NS), slot, 0, 0)
    pending.size[state.LOST] = 0
