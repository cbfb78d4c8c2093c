"""Steps that every stage of the agent plane takes: offer, lose, finish, think, send.

Owns: what happens to one message at one time. Must not know: the order of stages, batches.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import kinds, state
from sim.world.agents.kinds import GRID_NS, MESSAGE, PPB, PPM
from sim.world.agents.population import LEASED, ONLINE, UNSURE, WRITTEN
from sim.world.agents.state import ATTEMPT, DELAY, IDENT, LOSS
from sim.world.agents.tables import BUCKETS
from sim.world.kernels.shared import (
    SLOT,
    below64,
    compiled,
    give_back,
    inlined,
    interpolate64,
    jittered64,
    mix64,
    mix_spread,
    passed,
    prefetch,
    scaled64,
    schedule,
    spread64,
    take_free,
)
from sim.world.latency_buckets import SUB_BITS, bucket_of


@inlined
def online_at(plane: Any, agent: int, t: int) -> bool:
    """Return whether an agent is online at `t`. It toggles at most once a slice, and first."""
    marks = plane.contacts[agent].marks
    if marks & UNSURE:
        session = plane.people[agent].session
        return (session & 1 == 1) != (session >> 1 <= t)
    return (marks & ONLINE) != 0


@inlined
def leased_at(plane: Any, agent: int, t: int) -> bool:
    """Return whether an agent's lease lasts beyond `t`, which is within the slice."""
    return (plane.contacts[agent].marks & LEASED) != 0 or t < plane.people[agent].lease_until_ns


@inlined
def gateway_of(message: Any) -> int:
    """Return the gateway at which this attempt looks for a message's receiver."""
    return message.secondary if message.attempt & 1 else message.home


@inlined
def count_message(plane: Any, message: Any, column: int) -> None:
    """Count a message in the running second."""
    sums = plane.counts.traffic[column, message.kind, message.source_region, message.target_region]
    sums[0] += 1
    sums[1] += message.size_bytes


@inlined
def lose(plane: Any, slot: int, t: int, reason: int) -> None:
    """End an attempt; `settle_pass` retries or drops the message."""
    plane.messages.row[slot].reason = reason
    schedule(plane.pending, state.LOST, t, slot, 0, 0)


_bucket_of = inlined(bucket_of)


@inlined
def bucket64(value: int) -> int:
    """Return the bucket of a latency; those beyond the last octave share the last bucket."""
    return min(_bucket_of(value), BUCKETS - 1)


@inlined
def count_latency(
    counts: Any, table: int, histogram: Any, kind: int, source: int, target: int, bucket: int
) -> None:
    """Queue one latency. Its histogram cell is prefetched now and counted later, in batches."""
    regions = counts.traffic.shape[2]
    way = np.int64(source) * regions + np.int64(target)
    pair = np.int64(kind) * regions * regions + way
    # Octave by octave: of few octaves is there anything, and what is met lies on few pages.
    octave = np.int64(kind) * (BUCKETS >> SUB_BITS) + (bucket >> SUB_BITS)
    place = ((octave * regions * regions + way) << SUB_BITS) + (bucket & ((1 << SUB_BITS) - 1))
    prefetch(histogram, place)
    counts.octaves[table, pair] |= 1 << (bucket >> SUB_BITS)
    n = counts.uncounted[table]
    counts.deferred[table, n] = place
    counts.uncounted[table] = n + 1
    if n + 1 == counts.deferred.shape[1]:
        count_deferred(counts.deferred[table], n + 1, histogram)
        counts.uncounted[table] = 0


@passed
def count_deferred(places: Any, count: int, counts: Any) -> None:
    """Count the first `count` latencies that `count_latency` has queued."""
    for i in range(count):
        counts[places[i]] += 1


@inlined
def finish(plane: Any, slot: int, t: int, outcome: int) -> None:
    """End a message: DELIVERED or dropped for a reason. Its row is free after this."""
    message, counts = plane.messages.row[slot], plane.counts
    if outcome == kinds.DELIVERED:
        count_message(plane, message, state.DELIVERED_COLUMN)
        took = bucket64(t - message.created_ns)
        count_latency(
            counts,
            0,
            counts.latency,
            message.kind,
            message.source_region,
            message.target_region,
            took,
        )
    else:
        count_message(plane, message, state.DROPPED_COLUMN + outcome)
    ppm = plane.constants[0].sample_ppm
    if ppm > 0 and scaled64(mix64(plane.draw[0].sample, message.ident, 0), PPM) < ppm:
        sample = counts.samples[counts.tally[0]]
        counts.tally[0] += 1
        sample[0] = message.ident
        sample[1] = message.kind
        sample[2] = message.source
        sample[3] = message.target
        sample[4] = message.source_region
        sample[5] = message.target_region
        sample[6] = message.created_ns
        sample[7] = t
        sample[8] = outcome
        sample[9] = message.attempt + 1
        sample[10] = message.size_bytes
    if message.ident & kinds.LOOP_ID_BIT:
        think(plane, message.source, t)
    give_back(plane.messages, slot)


@passed
def think(plane: Any, agent: int, t: int) -> None:
    """Schedule the next transaction of a closed-loop agent that begins to think at `t`."""
    row = plane.people[agent]
    number = int(row.sequence)
    row.sequence = number + 1
    wait = interpolate64(plane.think_table, mix64(plane.draw[0].think, agent, number)) * 1000
    schedule(plane.thinkers, 0, t + max(GRID_NS, wait), agent, 0, 0)


@inlined
def new_message(
    plane: Any, ident: int, kind: int, source: int, target: int, size: int, t: int
) -> int:
    """Take a free row for a message created at `t`."""
    contacts, slot = plane.contacts, take_free(plane.messages)
    message = plane.messages.row[slot]
    message.ident = ident
    message.created_ns = t
    message.source = source
    message.target = target
    message.size_bytes = size
    message.attempt = 0
    message.reason = 0
    message.kind = kind
    message.source_region = contacts[source].region
    message.target_region = message.source_region
    if kind == MESSAGE or kind == kinds.LOOKUP_ID:
        receiver = contacts[target]
        message.target_region = receiver.region
        message.home = receiver.home
        message.secondary = receiver.secondary
    return slot


@inlined
def send(plane: Any, slot: int, t: int) -> None:
    """Start an attempt: over the access link to the gateway of this attempt."""
    message = plane.messages.row[slot]
    send_at(plane, slot, t, mix64(plane.draw[0].access_delay, message.ident, message.attempt))


@inlined
def send_at(plane: Any, slot: int, t: int, drawn: Any) -> None:
    """Do as `send` does, with the draw of the delay made before."""
    message = plane.messages.row[slot]
    agent = plane.contacts[message.source]
    gateway = agent.secondary if message.attempt & 1 else agent.home
    message.sent_ns = t
    access = plane.access[agent.access]
    if access.loss_ppb > 0:
        bits = mix64(plane.draw[0].access_loss, message.ident, message.attempt)
        if below64(bits, access.loss_ppb):
            lose(plane, slot, t, kinds.ACCESS_LOSS)
            return
    delay = jittered64(access.median_ns, access.spread_ns, plane.links.access_shape, drawn)
    if (agent.marks & LEASED) != 0 and t + delay <= plane.horizon_ns[0]:
        message.entitled = 1
    else:
        message.entitled = t + delay < plane.people[message.source].lease_until_ns
    schedule(plane.pending, state.ADMISSION, t + delay, slot, gateway, 0)


@inlined
def lost_on_link(links: Any, source: int, target: int, key: Any, ident: int, attempt: int) -> int:
    """Make the draw of (key, ident, attempt) and give the `verdict` of a link by it."""
    return verdict(links, source, target, mix64(key, ident, attempt))


@inlined
def verdict(links: Any, source: int, target: int, bits: Any) -> int:
    """Return what a link does to a transmission, by its draw: 0 passes, 1 lost, 2 blocked."""
    if links.special[source, target]:
        loss = links.loss_ppb[source, target]
    else:
        loss = links.region_loss_ppb[links.region[source], links.region[target]]
    if loss > PPB:
        return 2
    return 1 if below64(bits, loss) else 0


@passed
def draw_ways(plane: Any, row: Any, keys: Any, low: int, count: int, loss: Any, delay: Any) -> None:
    """Draw LOSS and DELAY of the ways that `keys` [low, low + count) go next, a block at most.

    `loss`, `delay`: keys of these draws. Loop by loop, so that nothing waits for a draw, and the
    processor makes several at a time.
    """
    drawn = plane.drawn
    for j in range(count):
        job = row[keys[low + j] & SLOT]
        drawn[IDENT, j] = spread64(job.ident)
        drawn[ATTEMPT, j] = spread64(job.attempt)
    for j in range(count):
        drawn[LOSS, j] = mix_spread(loss, drawn[IDENT, j], drawn[ATTEMPT, j])
        drawn[DELAY, j] = mix_spread(delay, drawn[IDENT, j], drawn[ATTEMPT, j])


@inlined
def link_delay(links: Any, source: int, target: int, bits: Any) -> int:
    """Draw the delay of a transmission that begins now."""
    here, there = links.region[source], links.region[target]
    drawn = jittered64(
        links.median_ns[here, there], links.spread_ns[here, there], links.shape, bits
    )
    return drawn + links.extra_ns[source, target] if links.special[source, target] else drawn


@compiled
def take_latencies(
    latency: Any, delivered: Any, octaves: Any, places: Any, uncounted: int, rows: Any
) -> int:
    """Move counts to columns of `rows`, (.., kind, source, target, bucket, count); return how many.

    `delivered`: messages by (kind, source, target), whose buckets add up to it. `octaves`: those
    that were met, by (kind, source, target), a bit each; they are forgotten. `places`: those of the
    first `uncounted` are still to be counted. `rows` has room for all of them.
    """
    count_deferred(places, uncounted, latency.reshape(latency.size))
    count = 0
    kind_count, octaves_kept, regions, _, subs = latency.shape
    buckets = octaves_kept * subs
    for kind in range(kind_count):
        for source in range(regions):
            for target in range(regions):
                left = delivered[kind, source, target]
                met = octaves[kind, source, target]
                octaves[kind, source, target] = 0
                bucket = 0
                while left > 0 and bucket < buckets:
                    if (met >> (bucket >> SUB_BITS)) & 1 == 0:
                        bucket += 1 << SUB_BITS
                        continue
                    here = latency[kind, bucket >> SUB_BITS, source, target, bucket & (subs - 1)]
                    if here > 0:
                        rows[1, count] = kind
                        rows[2, count] = source
                        rows[3, count] = target
                        rows[4, count] = bucket
                        rows[5, count] = here
                        count += 1
                        left -= here
                        latency[kind, bucket >> SUB_BITS, source, target, bucket & (subs - 1)] = 0
                    bucket += 1
    return count


@compiled
def mark(people: Any, contacts: Any, records: Any, copied_ns: int, end_ns: int) -> int:
    """Set the marks that hold until `end_ns`; return how many agents are unsure.

    `copied_ns`: the copies of what was written before have arrived, if they could leave.
    """
    unsure = 0
    for agent in range(len(people)):
        session = people[agent].session
        marks = ONLINE if session & 1 == 1 else 0
        if session >> 1 <= end_ns:
            marks |= UNSURE
            unsure += 1
        if people[agent].lease_until_ns > end_ns:
            marks |= LEASED
        if contacts[agent].marks & WRITTEN and (
            records[agent].missed or records[agent].written_ns >= copied_ns
        ):
            marks |= WRITTEN
        contacts[agent].marks = marks
    return unsure


@compiled
def list_unsure(contacts: Any, agents: Any) -> None:
    """Fill `agents`, which is as long as there are, with those who are unsure."""
    count = 0
    for agent in range(len(contacts)):
        if contacts[agent].marks & UNSURE:
            agents[count] = agent
            count += 1
