"""Gateways' caches with single flight, questions to the registry's hosts, answers.

Owns: cache entries and queries. Must not know: batches, egress, what messages are for.

The seam between gateways and the registry. Messages come in through `ask`, each located at its
gateway, in order of time at each gateway but not between gateways; they leave through
stage `RESOLVED`, under their gateway, at the time they know, with `note` 1 or 0 for found or not,
or through `LOST`. Queries pass the stages `ASKING` (on the way to a shard's station) and
`SHARDED` (services that end after the slice). A directory of another shape, a DHT say, replaces
what lies between `ask` and `shard_pass`.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents import kinds, state
from sim.world.agents.kernels.replicas import (
    confirming,
    coordinator,
    missed_copies,
    read,
    row_of,
    wait_for_quorum,
)
from sim.world.agents.kernels.requests import (
    bucket64,
    count_latency,
    draw_ways,
    gateway_of,
    leased_at,
    link_delay,
    lose,
    verdict,
)
from sim.world.agents.kernels.stations import Completions, arrive, refused, start_waiting
from sim.world.agents.kinds import GRID_NS, MESSAGE, NEVER
from sim.world.agents.state import DELAY, KEY, LOSS, PLACE
from sim.world.agents.tables import FAILED_QUORUM, LIMITED, READ, WRITE
from sim.world.kernels.shared import (
    BLOCK,
    SLOT,
    SOON,
    TIME_SHIFT,
    ask_ahead,
    ask_for_free,
    give_back,
    inlined,
    mix64,
    mix_spread,
    passed,
    prefetch,
    scaled64,
    schedule,
    slot_soon,
    spread64,
    take_by_station,
    take_due,
    take_free,
)
from sim.world.registry.kernels.reads import admit_registration


@inlined
def foresee(plane: Any, message: Any, gateway: int, place: int) -> None:
    """Prefetch what a message will need when it leaves ingress: one message at a time, amid other
    work, for memory serves about a dozen requests at once. `place`: how many came before it."""
    constants = plane.constants[0]
    if message.kind == MESSAGE and gateway_of(message) == gateway:
        prefetch(plane.contacts, message.target)
        return
    if plane.registry.deserted[0]:
        prefetch(plane.contacts, message.source)
        prefetch(plane.contacts, max(message.target, 0))
    key = max(message.target, 0) + (
        constants.agents if message.kind == kinds.LOOKUP_CAPABILITY else 0
    )
    if constants.cache_slots > 0 and plane.cache_first[gateway] >= 0:
        bits = mix64(plane.draw[0].cache, key, 0)
        prefetch(plane.cache, plane.cache_first[gateway] + scaled64(bits, constants.cache_slots))
    ask_for_free(plane.queries, place)


@inlined
def foresee_again(plane: Any, gateway: int, j: int) -> None:
    """Ask once more for what the j-th message of the block of `draw_questions` will need."""
    place = scaled64(plane.drawn[PLACE, j], plane.constants[0].cache_slots)
    prefetch(plane.cache, max(plane.cache_first[gateway], 0) + place)
    ask_for_free(plane.queries, SOON)


@passed
def draw_questions(plane: Any, keys: Any, low: int, high: int, gateway: int) -> None:
    """Make the draws of what `keys` [low, high), a block, may ask at a gateway, many at a time."""
    constants, draw, drawn = plane.constants[0], plane.draw[0], plane.drawn
    count = high - low
    for j in range(count):
        message = plane.messages.row[keys[low + j] & SLOT]
        writes = message.kind == kinds.REGISTRATION or message.kind == kinds.RENEWAL
        key = message.source if writes else max(message.target, 0)
        drawn[KEY, j] = spread64(
            key + (constants.agents if message.kind == kinds.LOOKUP_CAPABILITY else 0)
        )
    zero = spread64(0)
    for j in range(count):
        drawn[PLACE, j] = mix_spread(draw.cache, drawn[KEY, j], zero)
        drawn[KEY, j] = mix_spread(draw.shard, drawn[KEY, j], zero)
    draw_ways(plane, plane.messages.row, keys, low, count, draw.query_loss, draw.query_delay)


@inlined
def ask(plane: Any, slot: int, gateway: int, t: int, j: int) -> None:
    """Answer a message at `gateway` from the cache, add it to a question under way, or ask anew.

    `j`: its place among the block of `draw_questions`.
    """
    message, constants = plane.messages.row[slot], plane.constants[0]
    cached = message.kind != kinds.REGISTRATION and message.kind != kinds.RENEWAL
    key = message.target if cached else message.source
    if message.kind == kinds.LOOKUP_CAPABILITY:
        key += constants.agents
    entry = -1
    tally = plane.counts.tally
    tally[1] += 1
    if cached and constants.cache_slots > 0:
        entry = plane.cache_first[gateway] + scaled64(plane.drawn[PLACE, j], constants.cache_slots)
        known = plane.cache[entry]
        # Who was told that its receiver has moved does not trust the cache.
        if known.key == key and message.reason != kinds.MOVED:
            unanswered = known.state == state.PENDING
            fresh = t < known.asked_ns + constants.cache_ttl_ns
            if fresh and (not unanswered or t < known.known_ns):
                tally[2] += 1
                if unanswered:
                    wait_for(plane, message, known.query, slot, t)
                else:
                    if constants.re_home:
                        message.home, message.secondary = known.home, known.secondary
                    due = max(t, known.known_ns)
                    schedule(plane.pending, state.RESOLVED, due, slot, gateway, known.state)
                return
            tally[3] += 1
    query = new_query(plane, message, gateway, t, key, entry, slot)
    message.arrival_ns = t
    message.following = -1
    if entry >= 0:
        known = plane.cache[entry]
        known.key = key
        known.asked_ns = t
        known.known_ns = NEVER
        known.state = state.PENDING
        known.query = query
    shard = scaled64(plane.drawn[KEY, j], len(plane.registry.hosts))
    send_query(
        plane,
        query,
        message.kind,
        gateway,
        message.attempt,
        t,
        shard,
        plane.drawn[LOSS, j],
        plane.drawn[DELAY, j],
    )


@inlined
def send_query(
    plane: Any,
    query: int,
    kind: int,
    gateway: int,
    attempt: int,
    t: int,
    shard: int,
    loss: Any,
    delay: Any,
) -> None:
    """Send a question to its coordinator at `t`, or let the DHT find it.

    `loss`, `delay`: the draws of its way.
    """
    question, constants, links = plane.queries.row[query], plane.constants[0], plane.links
    if constants.dht:
        schedule(plane.pending, state.ROUTING, t, query, gateway, 0)
        return
    host = coordinator(plane, shard, gateway, attempt)
    question.station = host
    question.work_ns = constants.query_work_ns
    here, there = links.region[gateway], links.region[host]
    asked = plane.counts.asked[kind, here, there]
    asked[0] += 1
    if host == gateway:
        asked[1] += 1
        schedule(plane.pending, state.ASKING, t, query, host, 0)
        return
    if verdict(links, gateway, host, loss) != 0:
        fail(plane, query, t)
    else:
        schedule(
            plane.pending, state.ASKING, t + link_delay(links, gateway, host, delay), query, host, 0
        )


@passed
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
    query = new_query(plane, message, gateway, t, message.source, -1, -1)
    plane.queries.row[query].kind = kinds.RE_HOME
    ident = message.ident | kinds.RE_HOME_ID_BIT
    plane.queries.row[query].ident = ident
    loss = mix64(plane.draw[0].query_loss, ident, message.attempt)
    delay = mix64(plane.draw[0].query_delay, ident, message.attempt)
    send_query(
        plane,
        query,
        kinds.RE_HOME,
        gateway,
        message.attempt,
        t,
        row_of(plane, message.source),
        loss,
        delay,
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
def new_query(
    plane: Any, leader: Any, gateway: int, t: int, key: int, entry: int, waiter: int
) -> int:
    """Take a free query for a message, its leader; `waiter`: who waits for it, or -1."""
    query = take_free(plane.queries)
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
    return query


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
    """Return whether the query's cache entry is still its own and open."""
    question = plane.queries.row[query]
    if question.entry < 0:
        return False
    known = plane.cache[question.entry]
    mine = known.query == query and known.key == question.key
    return mine and known.state == state.PENDING and known.asked_ns == question.asked_ns


@passed
def fail(plane: Any, query: int, t: int) -> None:
    """Note a query's loss at `t`; its gateway notices later."""
    question = plane.queries.row[query]
    notice = max(question.asked_ns + plane.constants[0].lookup_timeout_ns, t + GRID_NS)
    if owns_entry(plane, query):
        plane.cache[question.entry].known_ns = notice
    if question.kind == kinds.RE_HOME:
        plane.registry.records[question.key].moving_until_ns = notice
    schedule(plane.pending, state.FAILING, notice, query, 0, 0)


@passed
def release_query(plane: Any, query: int) -> None:
    """Free a query's row."""
    plane.queries.row[query].live = 0
    give_back(plane.queries, query)


@passed
def shard_pass(plane: Any, t0: int, t1: int) -> None:
    """Serve the queries that reach shards; act on what is served and answer."""
    pending, row, order = plane.pending, plane.queries.row, plane.order
    hosts = len(plane.down)
    count = take_by_station(pending, state.ASKING, row, t0, t1, hosts, order)
    n = take_due(pending, state.SHARDED, t0, t1, plane.keys)
    for host in range(hosts):
        station, free = plane.shard.state[host], plane.shard.free_ns[host]
        completions = Completions(plane.keys, pending, state.SHARDED, host, t0, t1)
        for i in range(order.first[host], order.first[host + 1]):
            ask_ahead(row, order.keys, i, count)
            query, t = order.keys[i] & SLOT, t0 + (order.keys[i] >> TIME_SHIFT)
            foresee_answer(plane, query)
            if plane.registry.deserted[0]:
                prefetch(plane.messages.row, max(row[query].waiters, 0))
            n = arrive(station, free, row, query, t, plane.down[host], completions, n)
            if n < 0:
                n = refused(n)
                fail(plane, query, t)
        act_on(plane, start_waiting(station, free, row, t1, completions, n), t0)
        n = 0
    if plane.registry.hosts.shape[1] > 1:
        n = take_due(pending, state.CONFIRMING, t0, t1, plane.keys)
        for j in range(n):
            query, t = plane.keys[j] & SLOT, t0 + (plane.keys[j] >> TIME_SHIFT)
            question = row[query]
            loss = mix64(plane.draw[0].answer_loss, question.ident, question.attempt)
            delay = mix64(plane.draw[0].answer_delay, question.ident, question.attempt)
            reply(plane, query, t, loss, delay)


@inlined
def foresee_answer(plane: Any, query: int) -> None:
    """Prefetch what the answer to a question will need."""
    question, constants = plane.queries.row[query], plane.constants[0]
    prefetch(plane.cache, max(question.entry, 0))
    if constants.leases or constants.recorded:
        prefetch(plane.contacts, min(question.key, constants.agents - 1))


@passed
def act_on(plane: Any, n: int, t0: int) -> None:
    """Act on the first `n` of `ends`, whose services end, in that order."""
    keys, drawn, row, draw = plane.keys, plane.drawn, plane.queries.row, plane.draw[0]
    for low in range(0, n, BLOCK):
        count = min(BLOCK, n - low)
        draw_ways(plane, row, keys, low, count, draw.answer_loss, draw.answer_delay)
        for j in range(count):
            foresee_answer(plane, slot_soon(keys, low + j, n))
            key = keys[low + j]
            t = t0 + (key >> TIME_SHIFT)
            act(plane, key & SLOT, t, drawn[LOSS, j], drawn[DELAY, j])


@inlined
def is_write(kind: int) -> bool:
    """Return whether a question changes the registry. No `in`: the compiler makes a loop of it."""
    return kind == kinds.REGISTRATION or kind == kinds.RENEWAL or kind == kinds.RE_HOME


@inlined
def act(plane: Any, query: int, t: int, loss: Any, delay: Any) -> None:
    """Read or write at the coordinator, whose service ends at `t`, and wait for its quorum.

    `loss`, `delay`: the draws of the answer's way.
    """
    question, constants = plane.queries.row[query], plane.constants[0]
    writes = is_write(question.kind)
    plane.counts.registry[question.station, WRITE if writes else READ, 0] += 1
    wait = 0
    if constants.quorum_writes if writes else constants.quorum_reads:
        wait = wait_for_quorum(plane, query)
        if wait < 0:
            plane.counts.registry[question.station, FAILED_QUORUM, 0] += 1
            fail(plane, query, t)
            return
    if writes:
        question.home = confirming(plane, wait) if constants.quorum_writes else 0
    if (
        not writes
        and question.kind != kinds.LOOKUP_CAPABILITY
        and (constants.leases or constants.recorded or constants.lies)
    ):
        read(plane, query, t, wait)
    if wait > 0:
        schedule(plane.pending, state.CONFIRMING, t + wait, query, question.station, 0)
    else:
        reply(plane, query, t, loss, delay)


@inlined
def reply(plane: Any, query: int, t: int, loss: Any, delay: Any) -> None:
    """Send an answer at `t`; a write is acknowledged by it."""
    question, pending = plane.queries.row[query], plane.pending
    writes = is_write(question.kind)
    if writes:
        question.missed = 0
        if plane.constants[0].recorded:
            question.missed = missed_copies(plane, question.key, question.station)
        schedule(pending, state.WRITES, t, query, 0, 0)
    back = t
    if question.station != question.gateway:
        if verdict(plane.links, question.station, question.gateway, loss) != 0:
            fail(plane, query, t)
            return
        back += link_delay(plane.links, question.station, question.gateway, delay)
    region = plane.links.region
    took = bucket64(back - question.asked_ns)
    here, there = region[question.gateway], region[question.station]
    count_latency(plane.counts, 1, plane.counts.answers, question.kind, here, there, took)
    plane.counts.answered[question.kind, here, there] += 1
    if owns_entry(plane, query):
        known = plane.cache[question.entry]
        known.known_ns = back
        known.state = question.found
        known.home, known.secondary = question.home, question.secondary
    wake(plane, question, back)
    if writes:
        question.waiters = -1
        question.waiting = 0
        question.live = state.UNPUBLISHED
    else:
        release_query(plane, query)


@inlined
def wake(plane: Any, query: Any, t: int) -> None:
    """Schedule the messages that wait for an answer at `t`, but none before it asked."""
    slot, moves = query.waiters, plane.constants[0].re_home
    news = moves and (query.stale or query.asked_ns <= plane.registry.moved_ns[0])
    if query.waiting == 1 and not news:
        # Who asked first asked before: its row need not be touched.
        schedule(plane.pending, state.RESOLVED, t, slot, query.gateway, query.found)
        return
    while slot >= 0:
        waiter = plane.messages.row[slot]
        if moves and waiter.kind == MESSAGE:
            waiter.home, waiter.secondary = query.home, query.secondary
        woken_ns = max(t, waiter.arrival_ns)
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
    while slot >= 0:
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
