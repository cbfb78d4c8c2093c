"""Complete messages as delivered or dropped, and record their counts, latencies and samples.

An octave is the group of latency buckets for one power of two. A slot is a row of a table, and an
event key packs a time and a slot into one integer.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.kernels.blame import is_wrongly_refused
from sim.world.agents.kernels.requests import answer, fails_over, request_of
from sim.world.agents.kinds import GRID_NS, ID_INDEX_BITS
from sim.world.agents.state import codes
from sim.world.agents.tables import BUCKETS, FINE_BUCKETS, WRONGLY_REFUSED
from sim.world.kernels.events import AHEAD, SLOT, TIME_SHIFT, schedule
from sim.world.kernels.shared import (
    BLOCK,
    cold,
    holds_gil,
    inlined,
    interpolate64,
    mix64,
    noinline,
    padded,
    prefetch,
    scaled64,
    subroutine,
)
from sim.world.kernels.slots import free_slot, free_slots
from sim.world.latency_buckets import SUB_BITS, bucket_of, fine_bucket_of

SUBS = 1 << SUB_BITS
OCTAVES = BUCKETS >> SUB_BITS
_bucket_of = inlined(bucket_of)
_fine_bucket_of = inlined(fine_bucket_of)


@inlined
def bucket64(value: int) -> int:
    """Return the bucket of a latency; those beyond the last octave share the last bucket."""
    return min(_bucket_of(value), BUCKETS - 1)


@inlined
def flow_of(counts: Any, kind: int, source: int, target: int) -> int:
    """Return the flat index of a flow, which is a (kind, source region, target region)."""
    regions = counts.lookups.shape[1]
    return int((np.int64(kind) * regions + np.int64(source)) * regions + np.int64(target))


@subroutine
def count_message(model: Any, message: Any, column: int) -> None:
    """Add a message to one column of the current second's traffic sums."""
    flow = flow_of(model.counts, message.kind, message.source_region, message.target_region)
    sums = model.counts.traffic[column, flow]
    sums.messages += 1
    sums.size_bytes += message.size_bytes
    count_flooded(model, message, column)


@inlined
def is_flooded(model: Any, ident: int) -> bool:
    """Return whether an id is that of a flood's request. Only open-loop ids name a time step."""
    step = ident >> ID_INDEX_BITS
    index = ident & ((1 << ID_INDEX_BITS) - 1)
    return bool(step < len(model.first_flooded) and index >= model.first_flooded[step])


@inlined
def count_flooded(model: Any, message: Any, column: int) -> None:
    """Add a message to one column of the attackers' traffic sums, if it belongs to a flood."""
    if is_flooded(model, message.ident):
        flow = flow_of(model.counts, message.kind, message.source_region, message.target_region)
        sums = model.counts.attack_traffic[column, flow]
        sums.messages += 1
        sums.size_bytes += message.size_bytes


@noinline
def count_flows(traffic: Any, block: Any, count: int) -> None:
    """Add the chunk's first `count` messages to `traffic`, one column of the traffic sums."""
    for j in range(count):
        sums = traffic[block.flow[j]]
        size = block.size_bytes[j]
        sums.messages += 1
        sums.size_bytes += size


@noinline
def count_latencies(histogram: Any, block: Any, count: int) -> None:
    """Buffer the latencies of the first `count` messages in `block` for the histogram."""
    if histogram.waiting[0] + count + AHEAD > len(histogram.places):
        count_waiting(histogram)
    flows = len(histogram.met) // OCTAVES
    places = histogram.places[histogram.waiting[0] :]
    for j in range(padded(count)):
        bucket = bucket64(block.time_ns[j] - block.since_ns[j])
        octave = (bucket >> SUB_BITS) * flows + block.flow[j]
        places[j] = (octave << SUB_BITS) + (bucket & (SUBS - 1))
    histogram.waiting[0] += count
    count_finely(histogram, block, count)


@inlined
def count_finely(histogram: Any, block: Any, count: int) -> None:
    """Count the same latencies in fine buckets, and keep each of them while there is room."""
    fine = histogram.fine
    for j in range(count):
        bucket = min(_fine_bucket_of(block.time_ns[j] - block.since_ns[j]), FINE_BUCKETS - 1)
        fine[block.kind[j] * FINE_BUCKETS + bucket] += 1
    first = histogram.counted[0]
    histogram.counted[0] += count
    for j in range(min(count, len(histogram.single) - first)):
        single = histogram.single[first + j]
        single.latency_ns = block.time_ns[j] - block.since_ns[j]
        single.flow = block.flow[j]


@noinline
def count_waiting(histogram: Any) -> None:
    """Add the buffered latencies to the histogram."""
    places = histogram.places
    for j in range(histogram.waiting[0]):
        prefetch(histogram.buckets, places[j + AHEAD])
        place = places[j]
        histogram.buckets[place] += 1
        histogram.met[place >> SUB_BITS] = 1
    histogram.waiting[0] = 0


@noinline
def deliver_all(model: Any, keys: Any, t0: int) -> None:
    """Count messages as delivered at the times in their keys, relative to `t0`; free their rows.

    Only the first attempt of a shared request counts, so those are left to `store_pass`, which
    takes them in the order of time.
    """
    count = 0 if len(model.shared) else len(keys)
    for key in keys[count:]:
        if model.shared[key & SLOT].request:
            t = t0 + (key >> TIME_SHIFT)
            schedule(model.pending, codes.STORING, t, key & SLOT, 0, codes.HAS_ARRIVED)
        else:
            keys[count] = key
            count += 1
    count_delivered(model, model.messages.row, keys[:count], t0)
    free_slots(model.messages, keys[:count])


@holds_gil
def free_committed(model: Any, slots: Any, counted: int, t: int) -> None:
    """Free the transactions committed at `t`. Those after the first `counted` were duplicates."""
    for slot in slots[: counted if len(model.shared) else 0]:
        conclude(model, slot, t)
    free_slots(model.messages, slots[:counted])
    for slot in slots[counted:]:
        end_attempt(model, slot, t, kinds.DELIVERED)


@subroutine
def conclude(model: Any, slot: int, t: int) -> None:
    """Let an attempt decide the outcome of its request, whose other attempts become duplicates."""
    request = request_of(model, slot)
    if request >= 0:
        answer(model, request, t)
        model.shared[request].is_uncounted = 1
        detach(model, slot)
        release_attempt(model, request, t)


@inlined
def detach(model: Any, slot: int) -> None:
    """Detach a message row from its shared request."""
    model.shared[slot].request = 0
    model.shared[slot].is_uncounted = 0


@noinline
def end_attempt(model: Any, slot: int, t: int, reason: int) -> None:
    """Free an attempt that is not retried. With its last attempt, a request is dropped."""
    request = request_of(model, slot)
    if request < 0:
        drop(model, slot, t, reason)
        return
    if reason:
        model.messages.row[request].reason = reason
    detach(model, slot)
    free_slot(model.messages, slot)
    release_attempt(model, request, t)


@noinline
def release_attempt(model: Any, request: int, t: int) -> None:
    """Note that a shared request has one attempt fewer, and end it if none is left."""
    shared = model.shared[request]
    shared.attempts -= 1
    if shared.attempts > 0:
        return
    message = model.messages.row[request]
    if shared.is_uncounted:
        free_slot(model.messages, request)
    elif fails_over(message.ident, message.kind):
        # An agent never gives a search up. It ends one when it needs no other gateway any more.
        drop(model, request, t, kinds.WITHDRAWN)
    else:
        drop(model, request, t, message.reason)
    shared.is_uncounted = 0


@inlined
def count_duplicate(counts: Any, message: Any) -> None:
    """Count an attempt that was completed after another attempt of its request."""
    counts.duplicates[message.kind, message.source_region, 0] += 1


@noinline
def count_delivered(model: Any, row: Any, keys: Any, t0: int) -> None:
    """Count messages as delivered, without modifying or freeing their rows."""
    block = model.block
    for low in range(0, len(keys), BLOCK):
        count = min(BLOCK, len(keys) - low)
        idents = attempts = slowest_ns = 0
        for j in range(count):
            block.time_ns[j] = t0 + (keys[low + j] >> TIME_SHIFT)
        for j in range(count):
            message = row[keys[low + j] & SLOT]
            block.ident[j] = message.ident
            block.since_ns[j] = message.created_ns
            block.here[j] = message.source_region
            block.there[j] = message.target_region
            block.kind[j] = message.kind
            block.size_bytes[j] = message.size_bytes
            attempts |= int(message.attempt)
        for j in range(count):
            slowest_ns = max(slowest_ns, block.time_ns[j] - block.since_ns[j])
        for j in range(padded(count)):
            block.flow[j] = flow_of(model.counts, block.kind[j], block.here[j], block.there[j])
        count_flows(model.counts.traffic[codes.DELIVERED_COLUMN], block, count)
        count_latencies(model.counts.latency, block, count)
        if len(model.first_flooded):
            count_flooded_delivered(model, count)
        sample = model.draw[0].sample
        ppm = model.constants[0].sample_ppm
        least = PPM
        for j in range(count):
            idents |= block.ident[j]
            block.loss[j] = PPM
        has_late = slowest_ns > model.constants[0].deadline_ns
        if has_late or attempts != 0 or idents & kinds.FAILOVER_ID_BIT != 0:
            note_delayed(model, row, keys[low : low + count], t0)
        for j in range(padded(count) if ppm else 0):
            block.loss[j] = scaled64(mix64(sample, block.ident[j], 0), PPM)
            least = min(least, block.loss[j])
        if least < ppm or idents & kinds.LOOP_ID_BIT:
            for j in range(count):
                if block.loss[j] < ppm or block.ident[j] & kinds.LOOP_ID_BIT:
                    key = keys[low + j]
                    on_finished(model, row[key & SLOT], t0 + (key >> TIME_SHIFT), kinds.DELIVERED)


@noinline
def note_delayed(model: Any, row: Any, keys: Any, t0: int) -> None:
    """Note the honest ones among delivered requests that were late, retried or failovers."""
    for key in keys:
        message = row[key & SLOT]
        t = t0 + (key >> TIME_SHIFT)
        is_late = t - message.created_ns > model.constants[0].deadline_ns
        is_usual = message.attempt == 0 and not fails_over(message.ident, message.kind)
        if (is_late or not is_usual) and not is_flooded(model, message.ident):
            note_setback(model.counts, message, t, kinds.DELIVERED, False)


@inlined
def note_setback(counts: Any, message: Any, t: int, reason: int, is_wrong: bool) -> None:
    """Keep a request that has ended at `t` for `service.setbacks`, which judges it."""
    setback = counts.setbacks[counts.noted[0]]
    counts.noted[0] += 1
    setback.ident = message.ident
    setback.created_ns = message.created_ns
    setback.ended_ns = t
    setback.target = message.target
    setback.kind = message.kind
    setback.source_region = message.source_region
    setback.attempt = message.attempt
    setback.reason = reason
    setback.is_wrongly_refused = is_wrong


@noinline
def count_flooded_delivered(model: Any, count: int) -> None:
    """Count the floods' messages among the chunk's delivered ones in the attackers' sums.

    This overwrites the chunk's kinds, flows, sizes and times, and keeps its ids.
    """
    block = model.block
    flooded = 0
    for j in range(count):
        block.kind[flooded] = block.kind[j]
        block.flow[flooded] = block.flow[j]
        block.size_bytes[flooded] = block.size_bytes[j]
        block.time_ns[flooded] = block.time_ns[j]
        block.since_ns[flooded] = block.since_ns[j]
        flooded += is_flooded(model, block.ident[j])
    count_flows(model.counts.attack_traffic[codes.DELIVERED_COLUMN], block, flooded)
    count_latencies(model.counts.attack_latency, block, flooded)


@noinline
def drop(model: Any, slot: int, t: int, reason: int) -> None:
    """Count a message as dropped, and free its row."""
    message = model.messages.row[slot]
    count_message(model, message, codes.DROPPED_COLUMN + reason)
    if not is_flooded(model, message.ident):
        is_wrong = is_wrongly_refused(model, message, t, reason)
        model.counts.blame[message.kind, message.source_region, WRONGLY_REFUSED] += is_wrong
        note_setback(model.counts, message, t, reason, is_wrong)
    on_finished(model, message, t, reason)
    free_slot(model.messages, slot)


@noinline
def on_finished(model: Any, message: Any, t: int, outcome: int) -> None:
    """Record a finished message if it is sampled, and start a closed-loop agent's think time."""
    counts = model.counts
    ppm = model.constants[0].sample_ppm
    if ppm > 0 and scaled64(mix64(model.draw[0].sample, message.ident, 0), PPM) < ppm:
        sample = counts.samples[counts.sampled[0]]
        counts.sampled[0] += 1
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
        start_thinking(model, message.source, t)


@cold
def start_thinking(model: Any, agent: int, t: int) -> None:
    """Schedule the next transaction of a closed-loop agent that begins to think at `t`."""
    row = model.population[agent]
    number = int(row.sequence)
    row.sequence = number + 1
    wait = interpolate64(model.think_table, mix64(model.draw[0].think, agent, number)) * 1000
    schedule(model.thinkers, 0, t + max(GRID_NS, wait), agent, 0, 0)
