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
    row_of,
    wait_for_quorum,
)
from sim.world.agents.kernels.requests import completions, leased_at, lose
from sim.world.agents.kernels.stations import serve
from sim.world.agents.kernels.ways import draw, enter, link_delay, lost_on_link, over_links
from sim.world.agents.kinds import GRID_NS, MESSAGE, NEVER
from sim.world.agents.tables import FAILED_QUORUM, LIMITED, READ, WRITE
from sim.world.kernels.events import (
    SLOT,
    TIME_SHIFT,
    ask_for_next,
    ask_near,
    copy_due,
    due_at,
    schedule,
    take_by_station,
    take_due,
)
from sim.world.kernels.shared import (
    BLOCK,
    NEAR,
    apart,
    inlined,
    mix64,
    passed,
    prefetch,
    prefetch_near,
    scaled64,
    seldom,
)
from sim.world.kernels.slots import give_back, list_free, take_free, take_listed
from sim.world.registry.kernels.reads import admit_registration


@inlined
def enter_asker(plane: Any, j: int, key: int) -> None:
    """Make the message of a key the j-th of the block that `ask_all` takes."""
    block, message = plane.block, plane.messages.row[key & SLOT]
    asks = np.int64(message.target)
    if message.kind > kinds.LOOKUP_ID:
        asks = asks + plane.constants[0].agents if is_cached(message.kind) else message.source
    block.key[j], block.asks[j] = key, asks
    block.ident[j], block.attempt[j] = message.ident, message.attempt


@inlined
def is_cached(kind: int) -> bool:
    """Return whether a question only reads, so that its answer may be kept."""
    return kind <= kinds.LOOKUP_CAPABILITY


@apart
def ask_all(plane: Any, gateway: int, count: int, t0: int) -> None:
    """Answer the block's messages from the cache, add them to questions under way, or ask anew."""
    block, constants, draws = plane.block, plane.constants[0], plane.draw[0]
    first, slots = plane.cache_first[gateway], constants.cache_slots
    shards, cache_key, shard_key = len(plane.registry.hosts), draws.cache, draws.shard
    for j in range(count):
        asks = block.asks[j]
        block.entry[j] = first + scaled64(mix64(cache_key, asks, 0), slots)
        block.to[j] = scaled64(mix64(shard_key, asks, 0), shards)
    for j in range(count):
        prefetch(plane.cache, block.entry[j])
    list_free(plane.queries, count, block.slot)
    if not constants.dht:
        for j in range(count):
            block.to[j] = coordinator(plane, block.to[j], gateway, block.attempt[j])
        draw(block, count, draws.query_loss, draws.query_delay)
        over_links(plane.links, block, gateway, count)
    asked = ask_block(plane, gateway, count, t0)
    take_listed(plane.queries, block.slot[max(asked - 1, 0)], asked)
    for j in range(asked):
        count_question(plane, block.slot[j])


@apart
def ask_block(plane: Any, gateway: int, count: int, t0: int) -> int:
    """Do so where entries, hosts and ways are drawn; return how many questions that makes."""
    block, caches, asked = plane.block, plane.constants[0].cache_slots > 0, 0
    for j in range(count):
        prefetch_near(plane.cache, block.entry[min(j + NEAR, count - 1)])
        slot, t, key = block.key[j] & SLOT, t0 + (block.key[j] >> TIME_SHIFT), block.asks[j]
        message, entry = plane.messages.row[slot], block.entry[j]
        cached = caches and is_cached(message.kind)
        if cached and plane.cache[entry].key == key and joins(plane, slot, gateway, t, entry):
            continue
        query = block.slot[asked]
        asked += 1
        write_query(plane, query, message, gateway, t, key, entry if cached else -1, slot)
        if cached:
            known = plane.cache[entry]
            known.key = key
            known.asked_ns = t
            known.known_ns = NEVER
            known.state = state.PENDING
            known.query = query
        send_query(plane, query, gateway, t, block.to[j], block.delay[j])
    return asked


@seldom
def joins(plane: Any, slot: int, gateway: int, t: int, entry: int) -> bool:
    """Answer a message from the entry of its key, or let it wait there; False if it has to ask."""
    message, known, constants = plane.messages.row[slot], plane.cache[entry], plane.constants[0]
    # Who was told that its receiver has moved does not trust the cache.
    if message.reason == kinds.MOVED or t >= known.asked_ns + constants.cache_ttl_ns:
        return False
    if known.state == state.PENDING:
        if t >= known.known_ns:
            return False
        wait_for(plane, message, known.query, slot, t)
        return True
    if constants.re_home:
        tell(message, known)
    schedule(plane.pending, state.RESOLVED, max(t, known.known_ns), slot, gateway, known.state)
    return True


@inlined
def tell(message: Any, answer: Any) -> None:
    """Send a message where an answer says that its receiver is, which may be untrue."""
    if message.home != answer.home or message.secondary != answer.secondary:
        message.home, message.secondary = answer.home, answer.secondary
        message.receiver = state.UNKNOWN


@inlined
def send_query(plane: Any, query: int, gateway: int, t: int, host: int, delay: int) -> None:
    """Send a question to its coordinator at `t`, or let the DHT find it."""
    if plane.constants[0].dht:
        schedule(plane.pending, state.ROUTING, t, query, gateway, 0)
        return
    plane.queries.row[query].station = host
    if delay < 0:
        fail(plane, query, t)
    else:
        schedule(plane.pending, state.ASKING, t + delay, query, host, 0)


@inlined
def count_question(plane: Any, query: int) -> None:
    """Count a question that was sent to its coordinator; the DHT counts its own."""
    question, region = plane.queries.row[query], plane.links.region
    if not plane.constants[0].dht:
        host, gateway = question.station, question.gateway
        sums = plane.counts.asked[
            flow_of(plane.counts, question.kind, region[gateway], region[host])
        ]
        sums.questions += 1
        sums.own += host == gateway


@apart
def consider_move(plane: Any, slot: int, gateway: int, t: int) -> None:
    """Move a sender whose home is known to be down to `gateway`, to which it came."""
    message = plane.messages.row[slot]
    agent, record = plane.contacts[message.source], plane.registry.records[message.source]
    if not plane.registry.known_down[agent.home] or t < record.moving_until_ns:
        return
    if gateway != agent.secondary or gateway == agent.home:
        return
    if not leased_at(plane, message.source, t):
        return
    record.moving_until_ns = NEVER
    query = take_free(plane.queries)
    write_query(plane, query, message, gateway, t, message.source, -1, -1)
    plane.queries.row[query].kind = kinds.RE_HOME
    ident = message.ident | kinds.RE_HOME_ID_BIT
    plane.queries.row[query].ident = ident
    host = coordinator(plane, row_of(plane, message.source), gateway, message.attempt)
    draws, delay = plane.draw[0], 0
    if host != gateway:
        bits = mix64(draws.query_delay, ident, message.attempt)
        lost = lost_on_link(plane.links, gateway, host, draws.query_loss, ident, message.attempt)
        delay = state.LOST_ON_LINK if lost else link_delay(plane.links, gateway, host, bits)
    send_query(plane, query, gateway, t, host, delay)
    count_question(plane, query)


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
def write_query(
    plane: Any, query: int, leader: Any, gateway: int, t: int, key: int, entry: int, waiter: int
) -> None:
    """Fill the row of a question that a message raises; `waiter`: who waits for it, or -1."""
    question = plane.queries.row[query]
    question.ident = leader.ident
    question.attempt = leader.attempt
    question.kind = leader.kind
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
    for host in range(hosts):
        ask_for_next(row, plane.order, host)
        n = copy_due(plane.carried, host, keys)
        station, free, down = plane.shard.state[host], plane.shard.free_ns[host], plane.down[host]
        ends = completions(plane, keys, state.SHARDED, host, t0, t1)
        n = serve(station, free, row, plane.order.keys[due_at(plane.order, host)], down, ends, n)
        for event in pending.due[state.REFUSED, : pending.size[state.REFUSED]]:
            fail(plane, event.slot, event.time_ns)
        pending.size[state.REFUSED] = 0
        for low in range(0, n, BLOCK):
            reply_all(plane, host, act_on(plane, host, keys[low : min(low + BLOCK, n)], t0), t0)
    if pending.size[state.CONFIRMING] > 0:
        take_by_station(pending, state.CONFIRMING, row, t0, t1, hosts, plane.order)
        for host in range(hosts):
            confirmed = plane.order.keys[due_at(plane.order, host)]
            for low in range(0, len(confirmed), BLOCK):
                count = min(BLOCK, len(confirmed) - low)
                for j in range(count):
                    enter_answer(plane, j, confirmed[low + j])
                reply_all(plane, host, count, t0)


@inlined
def reads_records(constants: Any) -> bool:
    """Return whether an answer depends on the agent's record; else every agent is found."""
    return bool(constants.leases or constants.recorded or constants.lies)


@apart
def act_on(plane: Any, host: int, keys: Any, t0: int) -> int:
    """Act on questions whose services end. Those that are answered at once make up the block;
    returns how many they are."""
    constants, row, count, reads = plane.constants[0], plane.queries.row, 0, len(keys)
    looks, quorum = reads_records(constants), constants.quorum_reads
    if looks:
        for key in keys:
            prefetch(plane.contacts, row[key & SLOT].key)
    for j in range(len(keys)):
        query, t = keys[j] & SLOT, t0 + (keys[j] >> TIME_SHIFT)
        ask_near(row, keys, j)
        kind = row[query].kind
        if quorum or not is_cached(kind):
            reads -= not is_cached(kind)
            if not act(plane, query, t):
                continue
        elif looks and kind != kinds.LOOKUP_CAPABILITY:
            read(plane, query, t, 0)
        enter_answer(plane, count, keys[j])
        count += 1
    plane.counts.registry[host, READ, 0] += reads
    plane.counts.registry[host, WRITE, 0] += len(keys) - reads
    return count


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
def enter_answer(plane: Any, j: int, key: int) -> None:
    """Make the question of a key the j-th of the block that `reply_all` takes."""
    question = plane.queries.row[key & SLOT]
    plane.block.key[j], plane.block.entry[j] = key, question.entry
    enter(plane.block, j, question, question.gateway)


@apart
def reply_all(plane: Any, host: int, count: int, t0: int) -> None:
    """Send the block's answers; a write is acknowledged by its own."""
    block, region, answered = plane.block, plane.links.region, 0
    there = region[host]
    for j in range(count):
        prefetch(plane.cache, block.entry[j])
    draw(block, count, plane.draw[0].answer_loss, plane.draw[0].answer_delay)
    over_links(plane.links, block, host, count)
    for j in range(count):
        prefetch_near(plane.cache, block.entry[min(j + NEAR, count - 1)])
        query, t = block.key[j] & SLOT, t0 + (block.key[j] >> TIME_SHIFT)
        question, back = plane.queries.row[query], t + block.delay[j]
        kind = question.kind
        if not is_cached(kind):
            acknowledge(plane, query, t)
        if back < t:
            fail(plane, query, t)
            continue
        block.flow[answered] = flow_of(plane.counts, kind, region[block.to[j]], there)
        block.took_ns[answered] = back - question.asked_ns
        answered += 1
        if owns_entry(plane, query):
            known = plane.cache[question.entry]
            known.known_ns = back
            known.state = question.found
            known.home, known.secondary = question.home, question.secondary
        wake(plane, question, back)
        if is_cached(kind):
            release_query(plane, query)
        else:
            question.waiters = -1
            question.waiting = 0
            question.live = state.UNPUBLISHED
    count_latencies(plane.counts.answers, block, answered)


@seldom
def acknowledge(plane: Any, query: int, t: int) -> None:
    """Note a write for the next grid boundary, with the copies that cannot leave."""
    question = plane.queries.row[query]
    question.missed = 0
    if plane.constants[0].recorded:
        question.missed = missed_copies(plane, question.key, question.station)
    schedule(plane.pending, state.WRITES, t, query, 0, 0)


@inlined
def wake(plane: Any, query: Any, t: int) -> None:
    """Schedule the messages that wait for an answer at `t`, but none before it asked."""
    moves = plane.constants[0].re_home
    news = moves and (query.stale or query.asked_ns <= plane.registry.moved_ns[0])
    if query.waiting == 1 and not news:
        # Who asked first asked before: its row need not be touched.
        schedule(plane.pending, state.RESOLVED, t, query.waiters, query.gateway, query.found)
    else:
        wake_each(plane, query, t)


@seldom
def wake_each(plane: Any, query: Any, t: int) -> None:
    """Do so for any number of them, and tell them the answer."""
    slot = query.waiters
    for left in range(query.waiting, 0, -1):
        waiter = plane.messages.row[slot]
        if plane.constants[0].re_home and waiter.kind == MESSAGE:
            tell(waiter, query)
        woken_ns = max(t, waiter.arrival_ns) if left > 1 else t
        schedule(plane.pending, state.RESOLVED, woken_ns, slot, query.gateway, query.found)
        slot = waiter.following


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
