"""Move one second's sums out of their arrays into table rows.

These are kernels rather than NumPy calls, because a thread must wait for the GIL after each of the
many calls that NumPy would need.

A flow is a (kind of traffic, source region, target region). An octave is the group of a flow's
latency buckets for one power of two.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents.kernels.outcomes import OCTAVES, SUBS, count_waiting
from sim.world.agents.population import ONLINE, UNSURE
from sim.world.agents.state.codes import RETURNS
from sim.world.agents.tables import CONNECTED
from sim.world.kernels.shared import choose, compiled, holds_gil, inlined, prefetch, trailing_zeros
from sim.world.kernels.slots import REACH, WORD
from sim.world.latency_buckets import SUB_BITS


@holds_gil
def list_entries(int64s: Any, first: int, telling: int, places: Any) -> int:
    """List the rows that are non-zero in `telling` columns from `first` on; return how many."""
    n = 0
    for place in range(len(int64s)):
        for column in range(first, first + telling):
            if int64s[place, column]:
                places[n] = place
                n += 1
                break
    return n


@holds_gil
def take_entries(int64s: Any, first: int, places: Any, second: int, shape: Any, rows: Any) -> None:
    """Move the sums of the rows `places` to `rows`, as (second, indices in `shape`, sums)."""
    for i in range(len(places)):
        left = place = places[i]
        rows[0, i] = second
        for axis in range(len(shape), 0, -1):
            left, rows[axis, i] = divmod(left, shape[axis - 1])
        for column in range(len(rows) - len(shape) - 1):
            rows[1 + len(shape) + column, i] = int64s[place, first + column]
            int64s[place, first + column] = 0


@compiled
def list_octaves(histogram: Any, places: Any) -> int:
    """List the histogram's used octaves (power-of-two latency ranges); return their number."""
    count_waiting(histogram)
    n = 0
    flows = len(histogram.met) // OCTAVES
    first = len(histogram.met)
    end = 0
    for place in range(len(histogram.met)):
        first = min(first, choose(histogram.met[place] != 0, place, len(histogram.met)))
        end = max(end, choose(histogram.met[place] != 0, place + 1, 0))
    for flow in range(flows):
        for place in range(first - first % flows + flow, end, flows):
            if histogram.met[place]:
                prefetch(histogram.buckets, place << SUB_BITS)
                prefetch(histogram.buckets, (place << SUB_BITS) + SUBS - 1)
                places[n] = place
                n += 1
    return n


@compiled
def take_latencies(histogram: Any, places: Any, second: int, regions: int, rows: Any) -> int:
    """Move the non-empty buckets of the octaves `places` to `rows`, and return their number.

    `rows` has the columns (second, kind, source, target, bucket, count), and room for every bucket.
    """
    n = 0
    flows = len(histogram.met) // OCTAVES
    for place in places:
        histogram.met[place] = 0
        (octave, flow) = divmod(place, flows)
        first = n
        for sub in range(SUBS):
            count = histogram.buckets[(place << SUB_BITS) + sub]
            histogram.buckets[(place << SUB_BITS) + sub] = 0
            rows[4, n] = (octave << SUB_BITS) + sub
            rows[5, n] = count
            n += count > 0
        pair, target = divmod(flow, regions)
        kind, source = divmod(pair, regions)
        for i in range(first, n):
            rows[0, i] = second
            rows[1, i] = kind
            rows[2, i] = source
            rows[3, i] = target
    return n


@compiled
def count_connected(model: Any) -> None:
    """Count the online agents of each gateway. An agent whose home is down uses its secondary."""
    connected = model.counts.machines[:, CONNECTED]
    contacts = model.contacts
    down = model.down
    # Neighbours mostly share their gateway, so a register sums each run of them.
    current = online = 0
    for agent in range(len(contacts)):
        contact = contacts[agent]
        gateway = np.int64(contact.secondary if down[contact.home] else contact.home)
        if gateway != current:
            connected[current] += online
            current = int(gateway)
            online = 0
        if contact.marks & UNSURE:
            online += model.population[agent].session & 1
        else:
            online += int(contact.marks & ONLINE)
    connected[current] += online
    for node in range(len(down)):
        if down[node]:
            connected[node] = 0


@compiled
def list_failed(
    home: Any, secondary: Any, marks: Any, session: Any, failing: Any, retried: Any, agents: Any
) -> int:
    """List the online agents whom their gateways fail in `agents`, and return their number.

    The first four arguments are columns of all agents. An agent whose home is among the `retried`
    gateways relies on its secondary.
    """
    count = 0
    for agent in range(len(home)):
        if failing[home[agent]] and (failing[secondary[agent]] or not retried[home[agent]]):
            agents[count] = agent
            count += int(session[agent] & 1 if marks[agent] & UNSURE else marks[agent] & ONLINE)
    return count


@compiled
def count_running(model: Any, sums: Any, in_flight: Any) -> None:
    """Add the current second's counts to `sums[kind, column]`, and count messages in flight.

    A request is in flight if it has a row, has been offered, and has had no outcome.
    """
    traffic = model.counts.traffic
    messages = model.messages
    pending = model.pending
    ways = traffic.shape[1] // len(sums)
    for column in range(len(traffic)):
        for kind in range(len(sums)):
            total = 0
            for flow in range(kind * ways, (kind + 1) * ways):
                total += traffic[column, flow].messages
            sums[kind, column] += total
    for word in range(messages.marks[REACH]):
        taken = messages.taken[word]
        while taken:
            slot = word * WORD + trailing_zeros(taken)
            in_flight[messages.row[slot].kind] += is_counted(model, slot)
            taken &= taken - np.uint64(1)
    for i in range(pending.size[RETURNS]):
        slot = pending.due[RETURNS, i].slot
        in_flight[messages.row[slot].kind] -= is_counted(model, slot)


@inlined
def is_counted(model: Any, slot: int) -> bool:
    """Return whether a row of the table of messages stands for a request in flight."""
    return len(model.shared) == 0 or not model.shared[slot].is_uncounted
