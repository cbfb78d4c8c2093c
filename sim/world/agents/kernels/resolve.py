"""Gateways' caches with single flight, questions to the registry's hosts, answers.

Owns: cache entries and queries. Must not know: batches, egress, what messages are for.

The seam between gateways and the registry. Messages come in through `ask_all`, each located at its
gateway, in order of time at each gateway but not between gateways; they leave through
stage `RESOLVED`, under their gateway, at the time they know, with `note` 1 or 0 for found or not,
or through `LOST`. Queries pass the stages `ASKING` (on the way to a shard's station) and
`SHARDED` (services that end after the slice). A directory of another shape, a DHT say, replaces
what lies between `ask_all` and `shard_pass`.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import kinds, state
from sim.world.agents.kernels.outcomes import count_latencies, flow_of
from sim.world.agents.kernels.replicas import (
    confirming,
    coordinator,
    missed_copies,
    read,
    wait_for_quorum,
)
from sim.world.agents.kernels.requests import completions, leased_at, lose
from sim.world.agents.kernels.stations import serve
from sim.world.agents.kernels.ways import enter, over_links, schedule_all
from sim.world.agents.kinds import GRID_NS, MESSAGE, NEVER
from sim.world.agents.population import UNKNOWN
from sim.world.agents.tables import FAILED_QUORUM, LIMITED, READ, WRITE
from sim.world.kernels.events import (
    SLOT,
    TIME_SHIFT,
    ask_far,
    ask_near,
    copy_due,
    due_at,
    schedule,
    take_by_station,
    take_due,
    write_event,
)
from sim.world.kernels.shared import (
    BLOCK,
    NEAR,
    apart,
    inlined,
    mix64,
    padded,
    passed,
    prefetch,
    prefetch_near,
    scaled64,
    seldom,
)
from sim.world.kernels.slots import give_back, give_back_all, list_free, take_free, take_listed
from sim.world.registry.kernels.reads import admit_registration


@inlined
def enter_asker(plane: Any, j: int, key: int) -> None:
    """Make the message of a key the j-th of the block that `ask_all` takes."""
    block, message = plane.block, plane.messages.row[key & SLOT]
    asks = np.int64(message.target)
    if message.kind > kinds.LOOKUP_ID:
        asks = asks + plane.constants[0].agents if is_cached(message.kind) else message.source
    block.key[j], block.asks[j] = key, asks


@inlined
def is_cached(kind: int) -> bool:
    """Return whether a question only reads, so that its answer may be kept."""
    return kind <= kinds.LOOKUP_CAPABILITY


@apart
def ask_all(plane: Any, gateway: int, count: int, t0: int) -> None:
    """Answer the block's messages from the cache, add them to questions under way, or ask anew."""
    block, cache_key = plane.block, plane.draw[0].cache
    first, slots = plane.cache_first[gateway], plane.constants[0].cache_slots
    for j in range(padded(count)):
        block.entry[j] = first + scaled64(mix64(cache_key, block.asks[j], 0), slots)
    for j in range(count):
        prefetch(plane.cache, block.entry[j])
    list_free(plane.queries, count, block.slot)
    asked = ask_block(plane, gateway, count, t0)
    take_listed(plane.queries, block.slot[max(asked - 1, 0)], asked)
    send_queries(plane, gateway, asked)


@apart
def ask_block(plane: Any, gateway: int, count: int, t0: int) -> int:
    """Do so where their entries are known. The questions make up the block; returns how many."""
    block, caches, asked = plane.block, plane.constants[0].cache_slots > 0, 0
    for j in range(count):
        prefetch_near(plane.cache, block.entry[j + NEAR])
        prefetch_near(plane.queries.row, block.slot[j + NEAR])
        ask_near(plane.messages.row, block.key, j)
        slot, t, key = block.key[j] & SLOT, t0 + (block.key[j] >> TIME_SHIFT), block.asks[j]
        message, entry, query = plane.messages.row[slot], block.entry[j], block.slot[asked]
        if caches and is_cached(message.kind):
            known = plane.cache[entry]
            if known.key == key and joins(plane, slot, gateway, t, entry):
                continue
            known.home, known.secondary = message.home, message.secondary
            known.key, known.query, known.state = key, query, state.PENDING
            known.asked_ns, known.known_ns = t, NEVER
        else:
            entry = -1
        raise_query(
            plane, asked, message.ident, message.kind, message, gateway, t, key, entry, slot
        )
        asked += 1
    return asked


@seldom
def joins(plane: Any, slot: int, gateway: int, t: int, entry: int) -> bool:
    """Answer a message from the entry of its key, or let it wait there; False if it has to ask.

    Most entries are never looked at again, so an answer that is as its asker expected leaves them
    alone: the question's row tells when it arrives, and is kept until then.
    """
    message, known, constants = plane.messages.row[slot], plane.cache[entry], plane.constants[0]
    # Who was told that its receiver has moved does not trust the cache.
    if message.reason == kinds.MOVED or t >= known.asked_ns + constants.cache_ttl_ns:
        return False
    if known.state == state.PENDING:
        if t >= known.known_ns:
            return False
        question = plane.queries.row[known.query]
        if question.entry == entry and question.live == 1:
            wait_for(plane, message, known.query, slot, t)
            return True
        known.state = state.FOUND
        known.known_ns = question.arrival_ns if question.entry == entry else known.asked_ns
    if constants.re_home:
        tell(message, known)
    schedule(plane.pending, state.RESOLVED, max(t, known.known_ns), slot, gateway, known.state)
    return True


@inlined
def tell(message: Any, answer: Any) -> None:
    """Send a message where an answer says that its receiver is, which may be untrue."""
    if message.home != answer.home or message.secondary != answer.secondary:
        message.home, message.secondary = answer.home, answer.secondary
        message.receiver = UNKNOWN


@apart
def send_queries(plane: Any, gateway: int, count: int) -> None:
    """Send the block's questions to their coordinators, or let the DHT find those."""
    block, draws = plane.block, plane.draw[0]
    if plane.constants[0].dht:
        for j in range(count):
            schedule(plane.pending, state.ROUTING, block.time_ns[j], block.slot[j], gateway, 0)
        return
    shard_key, shards = draws.shard, len(plane.registry.hosts)
    for j in range(padded(count)):
        block.to[j] = scaled64(mix64(shard_key, block.asks[j], 0), shards)
    for j in range(count):
        block.to[j] = coordinator(plane, block.to[j], gateway, block.attempt[j])
    count_questions(plane, gateway, count)
    sent = over_links(plane.links, block, gateway, count, draws.query_loss, draws.query_delay)
    schedule_all(plane.pending, state.ASKING, block, sent, 0)
    for j in range(sent, count):
        fail(plane, block.slot[j], block.time_ns[j])


@inlined
def count_questions(plane: Any, gateway: int, count: int) -> None:
    """Count the block's questions by their coordinators' regions; the DHT counts its own."""
    block, region, asked = plane.block, plane.links.region, plane.counts.asked
    here, own = region[gateway], 0
    for j in range(count):
        block.flow[j] = flow_of(plane.counts, block.kind[j], here, 0)
        own += block.to[j] == gateway
    for j in range(count):
        asked[block.flow[j] + region[block.to[j]]].questions += 1
    for j in range(count if own else 0):
        if block.to[j] == gateway:
            asked[block.flow[j] + here].own += 1


@apart
def move_senders(plane: Any, gateway: int, keys: Any, t0: int) -> None:
    """Move those senders to `gateway`, to which they came, whose homes are known to be down."""
    for key in keys:
        prefetch(plane.contacts, plane.messages.row[key & SLOT].source)
        prefetch(plane.contacts, max(plane.messages.row[key & SLOT].target, 0))
    for key in keys:
        message, t = plane.messages.row[key & SLOT], t0 + (key >> TIME_SHIFT)
        if moves(plane, message.source, gateway, t):
            plane.registry.records[message.source].moving_until_ns = NEVER
            plane.block.slot[0], ident = (
                take_free(plane.queries),
                message.ident | kinds.RE_HOME_ID_BIT,
            )
            raise_query(plane, 0, ident, kinds.RE_HOME, message, gateway, t, message.source, -1, -1)
            send_queries(plane, gateway, 1)


@inlined
def moves(plane: Any, agent: int, gateway: int, t: int) -> bool:
    """Return whether an agent that came to a gateway at `t` makes it its home."""
    contact, registry = plane.contacts[agent], plane.registry
    if not registry.known_down[contact.home] or t < registry.records[agent].moving_until_ns:
        return False
    return bool(
        gateway == contact.secondary and gateway != contact.home and leased_at(plane, agent, t)
    )


@passed
def limited(plane: Any, slot: int, gateway: int, t: int) -> bool:
    """Refuse a registration that exceeds a limit; take tokens where it passes."""
    registry = plane.registry
    verdict = admit_registration(
        registry.gateway_due_ns, registry.registry_due_ns, registry.steps, gateway, t
    )
    if verdict == 0:
        return False
    plane.counts.registry[gateway, LIMITED, 0] += 1
    lose(plane, slot, t, kinds.GATEWAY_REGISTRATIONS if verdict == 1 else kinds.ALL_REGISTRATIONS)
    return True


@inlined
def raise_query(
    plane: Any, j: int, ident: int, kind: int, leader: Any, gateway: int, t: int, key: int,
    entry: int, waiter: int,
) -> None:  # fmt: skip
    """Make the j-th of the block a question that a message raises, in the row of its slot.

    `waiter`: who waits for it, or -1.
    """
    block, attempt = plane.block, leader.attempt
    question = plane.queries.row[block.slot[j]]
    block.ident[j] = question.ident = ident
    block.attempt[j] = question.attempt = attempt
    block.kind[j] = question.kind = kind
    block.time_ns[j], block.asks[j] = t, key
    question.gateway = gateway
    question.following = leader.source
    question.asked_ns = t
    question.key = key
    question.entry = entry
    question.waiters = waiter
    question.waiting = waiter >= 0
    question.found = 1
    question.live = 1
    question.stale = 0


@inlined
def wait_for(plane: Any, message: Any, query: int, slot: int, t: int) -> None:
    """Add a message to those that a query will wake."""
    question = plane.queries.row[query]
    message.arrival_ns = t
    message.following = question.waiters
    question.waiters = slot
    question.waiting += 1


@inlined
def owns_entry(plane: Any, query: int) -> bool:
    """Return whether the query's cache entry is still its own: no other has taken it since."""
    entry = plane.queries.row[query].entry
    return bool(entry >= 0 and plane.cache[entry].query == query)


@seldom
def fail(plane: Any, query: int, t: int) -> None:
    """Note a query's loss at `t`; its gateway notices later."""
    question = plane.queries.row[query]
    notice = max(question.asked_ns + plane.constants[0].lookup_timeout_ns, t + GRID_NS)
    if owns_entry(plane, query):
        plane.cache[question.entry].known_ns = notice
    if question.kind == kinds.RE_HOME:
        plane.registry.records[question.key].moving_until_ns = notice
    schedule(plane.pending, state.FAILING, notice, query, 0, 0)


@inlined
def release_query(plane: Any, query: int) -> None:
    """Free a query's row."""
    plane.queries.row[query].live = 0
    give_back(plane.queries, query)


@apart
def shard_pass(plane: Any, t0: int, t1: int) -> None:
    """Serve the queries that reach shards; act on what is served and answer."""
    pending, row, keys = plane.pending, plane.queries.row, plane.keys
    hosts = len(plane.down)
    take_by_station(pending, state.ASKING, row, t0, t1, hosts, plane.order)
    take_by_station(pending, state.SHARDED, row, t0, t1, hosts, plane.carried)
    give_back_all(plane.queries, keys[: take_due(pending, state.ANSWERED, t0, t1, keys)], SLOT)
    for host in range(hosts):
        n = copy_due(plane.carried, host, keys)
        station, free, down = plane.shard.state[host], plane.shard.free_ns[host], plane.down[host]
        ends = completions(plane, keys, state.SHARDED, host, t0, t1)
        n = serve(station, free, row, plane.order.keys[due_at(plane.order, host)], down, ends, n)
        for event in pending.due[state.REFUSED, : pending.size[state.REFUSED]]:
            fail(plane, event.slot, event.time_ns)
        pending.size[state.REFUSED] = 0
        for low in range(0, n, BLOCK):
            answer_all(
                plane, host, keys[low : min(low + BLOCK, n)], plane.order.first[host] + low, t0, t1
            )
    if pending.size[state.CONFIRMING] > 0:
        take_by_station(pending, state.CONFIRMING, row, t0, t1, hosts, plane.order)
        for host in range(hosts):
            confirmed = plane.order.keys[due_at(plane.order, host)]
            for low in range(0, len(confirmed), BLOCK):
                reply_all(plane, host, confirmed[low : low + BLOCK], t0)


@inlined
def reads_records(constants: Any) -> bool:
    """Return whether an answer depends on the agent's record; else every agent is found."""
    return bool(constants.leases or constants.recorded or constants.lies)


@apart
def answer_all(plane: Any, host: int, keys: Any, place: int, t0: int, t1: int) -> None:
    """Act on questions whose services end; reply to those that wait for no quorum."""
    constants, block, row, writes = plane.constants[0], plane.block, plane.queries.row, 0
    looks, quorum = reads_records(constants), constants.quorum_reads
    moved_ns, count, others = plane.registry.moved_ns[0] if constants.re_home else -1, 0, 0
    if looks:
        for key in keys:
            prefetch(plane.contacts, row[key & SLOT].key)
    for j in range(len(keys)):
        ask_far(row, plane.order, place + j)
        ask_near(row, keys, j)
        key = keys[j]
        query, t = key & SLOT, t0 + (key >> TIME_SHIFT)
        question = row[query]
        expected = question.kind == MESSAGE and question.waiting == 1
        if looks or not expected:
            question.station = host
            if quorum or not is_cached(question.kind):
                writes += not is_cached(question.kind)
                if not act(plane, query, t):
                    continue
            elif looks and question.kind != kinds.LOOKUP_CAPABILITY:
                read(plane, query, t, 0)
            if (
                not expected
                or not question.found
                or question.stale
                or question.asked_ns <= moved_ns
            ):
                keys[others] = key
                others += 1
                continue
        enter_answer(block, count, question, query, t)
        count += 1
    plane.counts.registry[host, READ, 0] += len(keys) - writes
    plane.counts.registry[host, WRITE, 0] += writes
    wake_askers(plane, send_answers(plane, host, count), t1)
    if others:
        reply_all(plane, host, keys[:others], t0)


@apart
def act(plane: Any, query: int, t: int) -> bool:
    """Write, or read by quorum, at the coordinator; return whether the answer leaves at once."""
    question, constants = plane.queries.row[query], plane.constants[0]
    writes, wait = not is_cached(question.kind), 0
    if constants.quorum_writes or not writes:
        wait = wait_for_quorum(plane, query)
        if wait < 0:
            plane.counts.registry[question.station, FAILED_QUORUM, 0] += 1
            fail(plane, query, t)
            return False
    if writes:
        question.home = confirming(plane, wait) if constants.quorum_writes else 0
    elif reads_records(constants) and question.kind != kinds.LOOKUP_CAPABILITY:
        read(plane, query, t, wait)
    if wait > 0:
        schedule(plane.pending, state.CONFIRMING, t + wait, query, question.station, 0)
    return wait == 0


@inlined
def enter_answer(block: Any, j: int, question: Any, query: int, t: int) -> None:
    """Make a question whose answer leaves at `t` the j-th of the block; `key`: its slot."""
    enter(block, j, question)
    block.key[j], block.time_ns[j], block.since_ns[j] = query, t, question.asked_ns
    block.to[j], block.slot[j], block.kind[j] = question.gateway, question.waiters, question.kind


@apart
def send_answers(plane: Any, host: int, count: int) -> int:
    """Send the block's answers; those that arrive stay, with the time of that. Returns how many."""
    block, draws, region = plane.block, plane.draw[0], plane.links.region
    sent = over_links(plane.links, block, host, count, draws.answer_loss, draws.answer_delay)
    for j in range(sent, count):
        fail(plane, block.key[j], block.time_ns[j])
    for j in range(sent):
        block.here[j] = region[block.to[j]]
    there = region[host]
    for j in range(padded(sent)):
        block.time_ns[j], block.delay[j] = block.time_ns[j] + block.delay[j], 0
        block.flow[j] = flow_of(plane.counts, block.kind[j], block.here[j], there)
    count_latencies(plane.counts.answers, block, sent)
    return int(sent)


@apart
def wake_askers(plane: Any, count: int, t1: int) -> None:
    """End the block's questions, for each of which one message waits and hears what it expected.

    Neither its row nor the entry of the cache is touched: see `joins`.
    """
    block, pending, ended = plane.block, plane.pending, 0
    schedule_all(pending, state.RESOLVED, block, count, state.FOUND)
    events, kept = pending.due[state.ANSWERED], pending.size[state.ANSWERED]
    for j in range(count):
        query, t = block.key[j], block.time_ns[j]
        question = plane.queries.row[query]
        question.arrival_ns, question.live, block.aside[ended] = t, 0, query
        write_event(events[kept], t, query, 0, 0)
        ended, kept = ended + (t <= t1), kept + (t > t1)
    pending.size[state.ANSWERED] = kept
    give_back_all(plane.queries, block.aside[:ended], SLOT)


@apart
def reply_all(plane: Any, host: int, keys: Any, t0: int) -> None:
    """Answer up to a block of any questions; a write is acknowledged by its own answer."""
    block, row = plane.block, plane.queries.row
    for j in range(len(keys)):
        query, t = keys[j] & SLOT, t0 + (keys[j] >> TIME_SHIFT)
        prefetch(plane.cache, row[query].entry)
        enter_answer(block, j, row[query], query, t)
        if not is_cached(row[query].kind):
            acknowledge(plane, query, t)
    for j in range(send_answers(plane, host, len(keys))):
        question = row[block.key[j]]
        if owns_entry(plane, block.key[j]):
            known = plane.cache[question.entry]
            known.known_ns, known.state = block.time_ns[j], question.found
            known.home, known.secondary = question.home, question.secondary
        wake(plane, block.key[j], block.time_ns[j])


@seldom
def acknowledge(plane: Any, query: int, t: int) -> None:
    """Note a write for the next grid boundary, with the copies that cannot leave."""
    question = plane.queries.row[query]
    question.missed = 0
    if plane.constants[0].recorded:
        question.missed = missed_copies(plane, question.key, question.station)
    schedule(plane.pending, state.WRITES, t, query, 0, 0)


@inlined
def wake(plane: Any, query: int, t: int) -> None:
    """End a query; those who wait have its answer at `t`, but none before it asked."""
    question = plane.queries.row[query]
    slot = question.waiters
    for left in range(question.waiting, 0, -1):
        waiter = plane.messages.row[slot]
        if plane.constants[0].re_home and waiter.kind == MESSAGE:
            tell(waiter, question)
        woken_ns = max(t, waiter.arrival_ns) if left > 1 else t
        schedule(plane.pending, state.RESOLVED, woken_ns, slot, question.gateway, question.found)
        slot = waiter.following
    if is_cached(question.kind):
        release_query(plane, query)
    else:
        question.waiters, question.waiting, question.live = -1, 0, state.UNPUBLISHED


@passed
def fail_pass(plane: Any, t0: int, t1: int) -> None:
    """Lose the messages whose lookup is noticed to have failed in (t0, t1]."""
    count = take_due(plane.pending, state.FAILING, t0, t1, plane.keys)
    for i in range(count):
        query = plane.keys[i] & SLOT
        lose_waiters(plane, query, t0 + (plane.keys[i] >> TIME_SHIFT), kinds.LOOKUP_FAILED)
        release_query(plane, query)


@passed
def lose_waiters(plane: Any, query: int, t: int, reason: int) -> None:
    """Lose all messages that wait for a query."""
    question = plane.queries.row[query]
    slot = question.waiters
    for _ in range(question.waiting):
        following = plane.messages.row[slot].following
        lose(plane, slot, t, reason)
        slot = following
    question.waiters = -1
    question.waiting = 0


@passed
def crash_resolve(plane: Any, node: int, now_ns: int, reason: int) -> None:
    """Lose what waits for answers at a crashed gateway, and empty its cache."""
    for query in range(len(plane.queries.row)):
        if plane.queries.row[query].live and plane.queries.row[query].gateway == node:
            lose_waiters(plane, query, now_ns, reason)
    first = plane.cache_first[node]
    if first >= 0:
        for entry in range(first, first + plane.constants[0].cache_slots):
            plane.cache[entry].key = -1
            plane.cache[entry].query = -1
