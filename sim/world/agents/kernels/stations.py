"""Stations: FIFO queues with c servers, at which jobs start, wait or are refused.

A job is a table row with the fields `work_ns`, `arrival_ns` and `following`. Jobs that finish
within the interval are returned to the caller immediately, so that their next stage finds their
rows in the CPU cache.

A key packs the time of an event and the row of its job into one integer.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from sim.protocol.units import PPM
from sim.world.chance import I64
from sim.world.kernels.events import KEY_END, SLOT, TIME_SHIFT, order_keys, prefetch_next, schedule
from sim.world.kernels.shared import LANES, choose, inlined, noinline, records, subroutine

_RANKED = 64
"""Up to this many jobs, ranking by pairwise comparison is cheaper than sorting."""

STATION = np.dtype(
    [
        ("servers", np.int64),
        ("waiting", np.int64),
        ("limit", np.int64),
        ("factor_ppm", np.int64),
        ("served", np.int64),
        ("busy_ns", np.int64),
        ("waited_ns", np.int64),
        ("queue_max", np.int64),
        ("dropped", np.int64),
        ("head", np.int32),
        ("tail", np.int32),
        ("first", np.int64),
        ("work_ns", np.int64),
    ],
    align=True,
)
"""The state of one station. Its queue is linked through the jobs' `following`, oldest at `head`.

`first` is the server that becomes free first, and the others follow in ring order. `work_ns` is the
service time that all jobs share, which saves reading their rows, or 0 if each has its own.
"""
SUMS = range(4, 9)
"""The words of `STATION` that are sums, in the order of `tables.STATION`."""


class Stations(NamedTuple):
    """The states of one class of stations, and when each server is free, by [station, server]."""

    state: Any
    free_ns: I64


class Completions(NamedTuple):
    """Where a station reports its results.

    Jobs that finish within the interval go to `keys`, and later ones become events of `stage`.
    Refused jobs become events of the stage `refused`.
    """

    keys: I64
    room: I64
    """Scratch space for `_RANKED` numbers."""
    pending: Any
    stage: int
    refused: int
    station: int
    t0: int
    t1: int


def idle_stations(
    count: int, servers: int | tuple[int, ...], limit: int, work_ns: int = 0
) -> Stations:
    """Return `count` idle stations. `servers` is one number for all, or one for each."""
    state = records(np.zeros(count, dtype=STATION))
    state["servers"] = servers
    state["limit"] = limit
    state["factor_ppm"] = PPM
    state["work_ns"] = work_ns
    state["head"] = state["tail"] = -1
    return Stations(state, np.zeros((count, int(np.max(servers))), dtype=np.int64))


@noinline
def set_service_times(row: Any, jobs: Any, work_ns: int, per_kib_ns: int) -> None:
    """Set the jobs' service times from their sizes. Does nothing if `per_kib_ns` is 0."""
    if per_kib_ns > 0:
        for key in jobs:
            row[key & SLOT].work_ns = work_ns + (per_kib_ns * row[key & SLOT].size_bytes >> 10)


@noinline
def serve(
    station: Any, free_ns: Any, row: Any, jobs: Any, down: int, completions: Any, n: int
) -> int:
    """Simulate a station over one interval. `jobs` holds the keys of the arrivals in time order.

    `completions.keys` already has `n` entries, and the new number is returned. Simultaneous
    arrivals are sorted only if one of them cannot start immediately, because otherwise their order
    has no effect.
    """
    # The rows of `Stations.free_ns` are as long as the station with the most servers needs.
    free = free_ns[: station.servers]
    i = 0
    while i < len(jobs):
        if not down and station.waiting == 0 and station.factor_ppm == PPM:
            started = start_at_once(station, free, row, jobs[i:], completions, n)
            i = i + started
            n = n + started
        last = i
        while last < len(jobs) and jobs[last] >> TIME_SHIFT == jobs[i] >> TIME_SHIFT:
            last += 1
        until = jobs[last] >> TIME_SHIFT if last < len(jobs) else completions.t1 - completions.t0
        if not down and start_in_turns(station, free, row, jobs[i:last], until, completions, n):
            n += last - i
        else:
            order_keys(jobs, i, last, row)
            for key in jobs[i:last]:
                n = arrive(station, free, row, key, down, completions, n)
        i = last
    if station.waiting > 0:
        n = start_waiting(station, free, row, completions.t1, completions, n)
    return n


@inlined
def start_at_once(station: Any, free: Any, row: Any, jobs: Any, completions: Any, n: int) -> int:
    """Start jobs that need not wait, as a fast path, and return how many were started.

    This stops before the first instant at which a job finds no free server, would finish after the
    interval, or would finish before an earlier job.
    """
    ends = completions.keys[n:]
    first = station.first
    servers = len(free)
    latest = free[(first if first > 0 else servers) - 1]
    fixed = station.work_ns
    busy = 0
    i = 0
    span_ns = completions.t1 - completions.t0
    while i < len(jobs):
        if i == servers and (fixed > 0 or servers == 1):
            i, more = start_in_order(row, jobs, ends, servers, fixed, span_ns)
            for server in range(servers):
                free[server] = completions.t0 + (ends[i - servers + server] >> TIME_SHIFT)
            first = 0
            busy = busy + more
            break
        key = jobs[i]
        t = completions.t0 + (key >> TIME_SHIFT)
        work = work_of(row, key, fixed)
        if free[first] > t or t + work < latest or t + work > completions.t1:
            break
        free[first] = latest = t + work
        first = choose(first + 1 < servers, first + 1, 0)
        busy += work
        ends[i] = key + (work << TIME_SHIFT)
        i += 1
    while 0 < i < len(jobs) and jobs[i - 1] >> TIME_SHIFT == jobs[i] >> TIME_SHIFT:
        i -= 1
        busy -= (ends[i] - jobs[i]) >> TIME_SHIFT
        first = (first if first > 0 else servers) - 1
        free[first] = 0
    station.first = first
    station.served += i
    station.busy_ns += busy
    return i


@inlined
def work_of(row: Any, key: int, fixed: int) -> int:
    """Return a job's service time: `fixed` if that is not 0, and otherwise the job's own."""
    return fixed if fixed > 0 else max(1, int(row[key & SLOT].work_ns))


@noinline
def start_in_order(
    row: Any, jobs: Any, ends: Any, servers: int, fixed: int, span_ns: int
) -> tuple[int, int]:
    """Continue `start_at_once` after every server has had a job, if jobs finish in order.

    Each job then takes the server of the job `servers` places before it. Returns the total number
    of jobs started, and the busy time added.
    """
    i = servers
    while fixed > 0 and i + LANES <= len(jobs):
        waits = 0
        for k in range(i, i + LANES):
            waits += jobs[k] | KEY_END < jobs[k - servers] + (fixed << TIME_SHIFT)
        if waits or (jobs[i + LANES - 1] >> TIME_SHIFT) + fixed > span_ns:
            break
        i += LANES
    for k in range(servers, i):
        ends[k] = jobs[k] + (fixed << TIME_SHIFT)
    busy = (i - servers) * fixed
    while i < len(jobs):
        key = jobs[i]
        if fixed == 0:
            prefetch_next(row, jobs, i)
        work = work_of(row, key, fixed)
        if key | KEY_END < ends[i - servers] or (key >> TIME_SHIFT) + work > span_ns:
            break
        ends[i] = key + (work << TIME_SHIFT)
        i = i + 1
        busy = busy + work
    return i, busy


@inlined
def start_in_turns(
    station: Any, free: Any, row: Any, jobs: Any, until: int, completions: Any, n: int
) -> bool:
    """Serve equal jobs that arrive together at an idle station, such as a batch's messages.

    This fast path applies only if the station is idle again by `until`, a time relative to the
    interval. Otherwise it changes nothing and returns False.
    """
    count = len(jobs)
    servers = len(free)
    work = station.work_ns
    if not servers < count <= min(_RANKED, station.limit) or station.factor_ppm != PPM:
        return False
    t = jobs[0] >> TIME_SHIFT
    latest = free[(station.first if station.first > 0 else servers) - 1]
    if work == 0 or station.waiting > 0 or latest > completions.t0 + t:
        return False
    if t + (count + servers - 1) // servers * work > until:
        return False
    # Multiplying by this reciprocal divides by `servers`, exactly for numbers below `_RANKED`.
    inverse = (1 << 16) // servers + 1
    idents = completions.room
    ends = completions.keys[n:]
    ranks = 0
    turns = 0
    for i in range(count):
        idents[i] = row[jobs[i] & SLOT].ident
    for i in range(count):
        rank = 0
        for other in range(count):
            rank += idents[other] < idents[i]
        turn = rank * inverse >> 16
        ends[i] = jobs[i] + ((turn + 1) * work << TIME_SHIFT)
        ranks = ranks + rank
        turns = turns + turn
    if ranks != count * (count - 1) // 2:  # Two attempts of one id.
        return False
    station.served += count
    station.busy_ns += count * work
    station.waited_ns += turns * work
    station.queue_max = max(station.queue_max, count - servers - 1)
    return True


@inlined
def arrive(station: Any, free: Any, row: Any, key: int, down: int, completions: Any, n: int) -> int:
    """Start or queue a job, or refuse it if the queue is full or the node down; return new `n`."""
    slot = key & SLOT
    t = completions.t0 + (key >> TIME_SHIFT)
    if station.waiting > 0 and not down:
        n = start_waiting(station, free, row, t, completions, n)
    job = row[slot]
    waiting = station.waiting
    if not down:
        job.arrival_ns = t
        if waiting == 0 and free[station.first] <= t:
            return int(start_job(station, free, job, slot, t, completions, n))
        station.queue_max = max(station.queue_max, waiting)
    if down or waiting >= station.limit:
        station.dropped += 1
        schedule(completions.pending, completions.refused, t, slot, 0, 0)
        return n
    job.following = -1
    if waiting == 0:
        station.head = slot
    else:
        row[station.tail].following = slot
    station.tail = slot
    station.waiting = waiting + 1
    return n


@inlined
def start_waiting(station: Any, free: Any, row: Any, upto_ns: int, completions: Any, n: int) -> int:
    """Start the waiting jobs whose turn comes by `upto_ns`, and return the new `n`."""
    while station.waiting > 0 and free[station.first] <= upto_ns:
        slot = station.head
        job = row[slot]
        station.head = job.following
        station.waiting -= 1
        start_ns = max(free[station.first], job.arrival_ns)
        n = start_job(station, free, job, slot, start_ns, completions, n)
    return n


@inlined
def start_job(
    station: Any, free: Any, job: Any, slot: int, start_ns: int, completions: Any, n: int
) -> int:
    """Start a job on the server that is free first, and return the new `n`."""
    service = station.work_ns if station.work_ns > 0 else np.int64(job.work_ns)
    if station.factor_ppm != PPM:
        service = service * station.factor_ppm // PPM
    service = max(1, service)
    end = start_ns + service
    occupy(station, free, end)
    station.served += 1
    station.busy_ns += service
    station.waited_ns += start_ns - job.arrival_ns
    if end <= completions.t1:
        completions.keys[n] = ((end - completions.t0) << TIME_SHIFT) | slot
        return n + 1
    schedule(completions.pending, completions.stage, end, slot, completions.station, 0)
    return n


@subroutine
def occupy(station: Any, free: Any, end: int) -> None:
    """Make the first free server busy until `end`, keeping the ring sorted by free time."""
    place = station.first
    station.first = place + 1 if place + 1 < len(free) else 0
    while place != station.first:
        before = (place if place > 0 else len(free)) - 1
        if free[before] <= end:
            break
        free[place] = free[before]
        place = before
    free[place] = end


@subroutine
def empty_station(station: Any, free: Any, row: Any, now_ns: int, pending: Any, gone: int) -> None:
    """Move all jobs that wait at a station to the stage `gone`, and free its servers."""
    slot = station.head
    for _ in range(station.waiting):
        following = row[slot].following
        schedule(pending, gone, now_ns, slot, 0, 0)
        slot = following
    station.dropped += station.waiting
    station.waiting = 0
    free[:] = now_ns
