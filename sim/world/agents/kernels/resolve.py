"""Resolve locations through each gateway's cache, and send cache misses to the registry.

Concurrent requests for the same key share one query (single flight).

Messages enter through `ask_all`, in time order at each gateway but not across gateways. They leave
through the stage `RESOLVED` when the answer is known, with `note` 1 for found and 0 for not found,
or through `LOST`. Queries pass the stages `ASKING` (in transit to a host) and `SHARDED` (in service
beyond the interval). A DHT replaces the part between `ask_all` and `answers.shard_pass`.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import kinds
from sim.world.agents.kernels.outcomes import flow_of
from sim.world.agents.kernels.replicas import coordinator
from sim.world.agents.kernels.requests import fails_over, leased_at, lose
from sim.world.agents.kernels.ways import count_unqueued, over_links, schedule_all
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.agents.population import UNKNOWN
from sim.world.agents.state import codes
from sim.world.agents.tables import LIMITED
from sim.world.kernels.events import SLOT, TIME_SHIFT, prefetch_next, schedule, take_due
from sim.world.kernels.shared import (
    NEAR,
    cold,
    inlined,
    mix64,
    noinline,
    padded,
    prefetch,
    prefetch_near,
    scaled64,
    subroutine,
)
from sim.world.kernels.slots import free_slot, list_free, take_free, take_listed
from sim.world.registry.kernels.reads import (
    ABOVE_RESERVE,
    AGENT_SLACK,
    AGENT_STEP,
    WITH_RESERVE,
    admit_registration,
)


@inlined
def enter_asker(model: Any, j: int, key: int) -> None:
    """Store the message of event `key` as entry `j` of the chunk, for `ask_all`."""
    block = model.block
    message = model.messages.row[key & SLOT]
    asks = np.int64(message.target)
    if message.kind > kinds.LOOKUP_ID:
        asks = asks + model.constants[0].agents if is_cached(message.kind) else message.source
    block.key[j] = key
    block.asks[j] = asks


@inlined
def is_cached(kind: int) -> bool:
    """Return whether this kind of query only reads, so that its answer may be cached."""
    return kind <= kinds.LOOKUP_CAPABILITY


@noinline
def ask_all(model: Any, gateway: int, count: int, t0: int) -> None:
    """Resolve the chunk's messages from the cache, a pending query or a new query."""
    block = model.block
    cache_key = model.draw[0].cache
    first = model.cache_first[gateway]
    slots = model.constants[0].cache_slots
    for j in range(padded(count)):
        block.entry[j] = first + scaled64(mix64(cache_key, block.asks[j], 0), slots)
    for j in range(count):
        prefetch(model.cache, block.entry[j])
    list_free(model.queries, count, block.slot)
    asked = ask_block(model, gateway, count, t0)
    take_listed(model.queries, block.slot[max(asked - 1, 0)], asked)
    send_queries(model, gateway, asked)


@noinline
def ask_block(model: Any, gateway: int, count: int, t0: int) -> int:
    """Check the chunk's cache entries and refill it with the new queries; return their number."""
    block = model.block
    caches = model.constants[0].cache_slots > 0
    asked = 0
    for j in range(count):
        prefetch_near(model.cache, block.entry[j + NEAR])
        prefetch_near(model.queries.row, block.slot[j + NEAR])
        prefetch_next(model.messages.row, block.key, j)
        slot = block.key[j] & SLOT
        t = t0 + (block.key[j] >> TIME_SHIFT)
        key = block.asks[j]
        message = model.messages.row[slot]
        entry = block.entry[j]
        query = block.slot[asked]
        if caches and is_cached(message.kind):
            known = model.cache[entry]
            if known.key == key and try_cache(model, slot, gateway, t, entry):
                continue
            known.home = message.home
            known.secondary = message.secondary
            known.key = key
            known.query = query
            known.state = codes.PENDING
            known.asked_ns = t
            known.known_ns = NEVER
        else:
            entry = -1
        raise_query(
            model, asked, message.ident, message.kind, message, gateway, t, key, entry, slot
        )
        asked += 1
    return asked


@cold
def try_cache(model: Any, slot: int, gateway: int, t: int, entry: int) -> bool:
    """Answer a message from its key's cache entry, or let it wait for that entry's query.

    Returns False if the message needs a new query. Most entries are never read again and lie far
    apart in memory, so an expected answer is not written to its entry. Instead the query's row is
    kept until the answer arrives. If a pending entry's query is gone, its answer was the expected
    one.
    """
    message = model.messages.row[slot]
    known = model.cache[entry]
    constants = model.constants[0]
    # A message whose last attempt suggests that the receiver has moved bypasses the cache.
    is_unreachable = message.reason in (kinds.GATEWAY_DOWN, kinds.LINK_BLOCKED)
    suspect = constants.failover != 0 and is_unreachable
    if suspect or message.reason == kinds.MOVED or t >= known.asked_ns + constants.cache_ttl_ns:
        return False
    if known.state == codes.PENDING:
        if t >= known.known_ns:
            return False
        query_row = model.queries.row[known.query]
        if query_row.entry == entry and query_row.live == 1:
            wait_for(model, message, known.query, slot, t)
            return True
        known.state = codes.FOUND
        known.known_ns = query_row.arrival_ns if query_row.entry == entry else known.asked_ns
    if constants.moves:
        apply_answer(message, known)
    schedule(model.pending, codes.RESOLVED, max(t, known.known_ns), slot, gateway, known.state)
    return True


@inlined
def apply_answer(message: Any, answer: Any) -> None:
    """Address a message to the gateways that a directory answer names, which may be outdated."""
    if message.home != answer.home or message.secondary != answer.secondary:
        message.home = answer.home
        message.secondary = answer.secondary
        message.receiver = UNKNOWN


@noinline
def send_queries(model: Any, gateway: int, count: int) -> None:
    """Send the chunk's queries to their coordinators, or pass them to the DHT for routing."""
    block = model.block
    draws = model.draw[0]
    if model.constants[0].dht:
        for j in range(count):
            schedule(model.pending, codes.ROUTING, block.time_ns[j], block.slot[j], gateway, 0)
        return
    shard_key = draws.shard
    shards = len(model.registry.hosts)
    for j in range(padded(count)):
        block.to[j] = scaled64(mix64(shard_key, block.asks[j], 0), shards)
    for j in range(count):
        block.to[j] = coordinator(model, block.to[j], gateway, block.attempt[j])
    for j in range(count if model.registry.troubled[0] else 0):
        # If a failover finds no host for its record, the new gateway keeps the record itself.
        if fails_over(block.ident[j], block.kind[j]) and model.registry.known_down[block.to[j]]:
            block.to[j] = gateway
    count_queries(model, gateway, count)
    sent = over_links(model.links, block, gateway, count, draws.query_loss, draws.query_delay)
    for j in range(count):
        count_unqueued(model, gateway, block.to[j], model.constants[0].query_bytes, j < sent)
    schedule_all(model.pending, codes.ASKING, block, sent, 0)
    for j in range(sent, count):
        fail(model, block.slot[j], block.time_ns[j])


@inlined
def count_queries(model: Any, gateway: int, count: int) -> None:
    """Count the chunk's one-hop queries by the regions of their coordinators."""
    block = model.block
    region = model.links.region
    asked = model.counts.asked
    here = region[gateway]
    own = 0
    for j in range(count):
        block.flow[j] = flow_of(model.counts, block.kind[j], here, 0)
        own += block.to[j] == gateway
    for j in range(count):
        asked[block.flow[j] + region[block.to[j]]].queries += 1
    for j in range(count if own else 0):
        if block.to[j] == gateway:
            asked[block.flow[j] + here].own += 1


@noinline
def move_senders(model: Any, gateway: int, keys: Any, t0: int) -> None:
    """Create a write that makes `gateway` the home of each sender whose own gateway is down."""
    for key in keys:
        prefetch(model.contacts, model.messages.row[key & SLOT].source)
        prefetch(model.contacts, max(model.messages.row[key & SLOT].target, 0))
    for key in keys:
        message = model.messages.row[key & SLOT]
        t = t0 + (key >> TIME_SHIFT)
        if should_move(model, message.source, gateway, t):
            model.registry.records[message.source].moving_until_ns = NEVER
            model.block.slot[0] = take_free(model.queries)
            ident = message.ident | kinds.RE_HOME_ID_BIT
            raise_query(model, 0, ident, kinds.RE_HOME, message, gateway, t, message.source, -1, -1)
            send_queries(model, gateway, 1)


@inlined
def should_move(model: Any, agent: int, gateway: int, t: int) -> bool:
    """Return whether an agent whose request reached `gateway` at `t` makes it its home."""
    contact = model.contacts[agent]
    registry = model.registry
    if not registry.known_down[contact.home] or t < registry.records[agent].moving_until_ns:
        return False
    return bool(
        gateway == contact.secondary and gateway != contact.home and leased_at(model, agent, t)
    )


@subroutine
def hits_limit(model: Any, slot: int, gateway: int, t: int) -> bool:
    """Apply the limits to a registration, and return whether it was refused."""
    registry = model.registry
    agent = model.messages.row[slot].source
    due_ns = registry.agent_due_ns
    has_token = (
        len(due_ns) > 0
        and leased_at(model, agent, t)
        and due_ns[agent] - t <= registry.steps[WITH_RESERVE, AGENT_SLACK]
    )
    steps = registry.steps[WITH_RESERVE if has_token else ABOVE_RESERVE]
    verdict = admit_registration(
        registry.gateway_due_ns, registry.registry_due_ns, steps, gateway, t
    )
    if verdict == 0:
        if has_token:
            due_ns[agent] = max(due_ns[agent], t) + steps[AGENT_STEP]
        return False
    model.counts.registry[gateway, LIMITED, 0] += 1
    lose(model, slot, t, kinds.GATEWAY_REGISTRATIONS if verdict == 1 else kinds.ALL_REGISTRATIONS)
    return True


@inlined
def raise_query(
    model: Any, j: int, ident: int, kind: int, leader: Any, gateway: int, t: int, key: int,
    entry: int, waiter: int,
) -> None:  # fmt: skip
    """Create a query for the message `leader` as entry `j` of the chunk, in row `block.slot[j]`.

    `waiter` is the slot of the message that waits for the answer, or -1.
    """
    block = model.block
    attempt = leader.attempt
    query_row = model.queries.row[block.slot[j]]
    block.ident[j] = query_row.ident = ident
    block.attempt[j] = query_row.attempt = attempt
    block.kind[j] = query_row.kind = kind
    block.time_ns[j] = t
    block.asks[j] = key
    query_row.gateway = gateway
    query_row.following = leader.source
    query_row.asked_ns = t
    query_row.key = key
    query_row.entry = entry
    query_row.waiters = waiter
    query_row.waiting = waiter >= 0
    query_row.found = 1
    query_row.live = 1
    query_row.stale = 0


@inlined
def wait_for(model: Any, message: Any, query: int, slot: int, t: int) -> None:
    """Add a message to those that a query will wake."""
    query_row = model.queries.row[query]
    message.arrival_ns = t
    message.following = query_row.waiters
    query_row.waiters = slot
    query_row.waiting += 1


@inlined
def owns_entry(model: Any, query: int) -> bool:
    """Return whether the query's cache entry has not been taken over by another query."""
    entry = model.queries.row[query].entry
    return bool(entry >= 0 and model.cache[entry].query == query)


@cold
def fail(model: Any, query: int, t: int) -> None:
    """Record that a query is lost at `t`, and schedule the time at which its gateway notices."""
    query_row = model.queries.row[query]
    notice = max(query_row.asked_ns + model.constants[0].lookup_timeout_ns, t + GRID_NS)
    if owns_entry(model, query):
        model.cache[query_row.entry].known_ns = notice
    if query_row.kind == kinds.RE_HOME:
        model.registry.records[query_row.key].moving_until_ns = notice
    schedule(model.pending, codes.FAILING, notice, query, 0, 0)


@inlined
def release_query(model: Any, query: int) -> None:
    """Free a query's row."""
    model.queries.row[query].live = 0
    free_slot(model.queries, query)


@subroutine
def fail_pass(model: Any, t0: int, t1: int) -> None:
    """Lose the messages whose lookup is noticed to have failed in (t0, t1]."""
    count = take_due(model.pending, codes.FAILING, t0, t1, model.keys)
    for i in range(count):
        query = model.keys[i] & SLOT
        lose_waiters(model, query, t0 + (model.keys[i] >> TIME_SHIFT), kinds.LOOKUP_FAILED)
        release_query(model, query)


@subroutine
def lose_waiters(model: Any, query: int, t: int, reason: int) -> None:
    """Lose all messages that wait for a query."""
    query_row = model.queries.row[query]
    slot = query_row.waiters
    for _ in range(query_row.waiting):
        following = model.messages.row[slot].following
        lose(model, slot, t, reason)
        slot = following
    query_row.waiters = -1
    query_row.waiting = 0


@subroutine
def crash_resolve(model: Any, node: int, now_ns: int, reason: int) -> None:
    """Lose the messages that wait for answers at a crashed gateway, and empty its cache."""
    for query in range(len(model.queries.row)):
        if model.queries.row[query].live and model.queries.row[query].gateway == node:
            lose_waiters(model, query, now_ns, reason)
    first = model.cache_first[node]
    if first >= 0:
        for entry in range(first, first + model.constants[0].cache_slots):
            model.cache[entry].key = -1
            model.cache[entry].query = -1
