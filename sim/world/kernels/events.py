"""Lists of pending events, and the sorting of due events into service order.

A stage is one kind of event, such as the arrival at a downlink. Each stage of a model has one
unordered list of pending events. An event names a time, a station (a queue with servers) and a slot
(a row of some table). When an interval (t0, t1] is simulated, its events are packed into 64-bit
keys and sorted per station. Events are sorted when they are due, not bucketed when they are
created, because a fifth of them outlive their interval and any one station may receive them all.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.world.chance import I64
from sim.world.kernels.shared import (
    NEAR,
    choose,
    cold,
    inlined,
    noinline,
    peek,
    prefetch,
    prefetch_near,
    records,
    sparse_zeros,
)

SLOT = (1 << 32) - 1
"""The mask that extracts the slot from a key."""

# A key is (time - t0) << 36 | note << 32 | slot. An interval is shorter than 2**27 ns.
NOTE_SHIFT = 32
TIME_SHIFT = 36

NOTES = (1 << (TIME_SHIFT - NOTE_SHIFT)) - 1
DUE = np.dtype(
    {
        "names": ["time_ns", "slot", "note", "station", "what"],
        "formats": [np.int64, np.int32, np.uint16, np.uint16, np.int64],
        "offsets": [0, 8, 12, 14, 8],
        "itemsize": 16,
    }
)
"""The record type of one pending event. `note` is a small value from 0 to `NOTES` that the stage
interprets. `what` overlays `slot`, `note` and `station` as one 64-bit integer, whose low 36 bits
equal those of the key."""
KEY_END = (1 << 36) - 1

_TURNS = 4
"""The number of rounds of odd-even exchange sort. Four rounds sort four adjacent keys, and few
buckets of the preceding counting sort hold more than that."""
_AT_ONCE = 4
"""The number of events whose buckets are read before any is counted, which is 10 % faster than one
at a time. The padding of the last group is placed behind all keys."""
AHEAD = 64
"""The prefetch distance for rows, in loop iterations."""
FAR = 256
"""The prefetch distance for rows of a later station, which are needed only when its turn comes."""


class Pending(NamedTuple):
    """Pending events by stage: `due[stage, i]` for i below `size[stage]`, unordered."""

    due: Any
    size: I64


class Order(NamedTuple):
    """The events that are due in an interval, grouped by station and sorted into service order."""

    keys: I64
    """The keys, with `FAR` spare entries so that prefetching can read past the end."""
    first: I64
    """The index of each station's first key, followed by the total number of keys."""
    places: NDArray[np.int32]
    """Scratch space for the counters of the counting sort."""
    cells: NDArray[np.int32]
    loose: I64
    """Scratch space: `cells` holds each event's sort bucket, and `loose` its key."""


def empty_pending(count: int, capacity: int) -> Pending:
    """Return empty event lists for `count` stages."""
    due = records(sparse_zeros((count, capacity), DUE))
    return Pending(due, np.zeros(count, dtype=np.int64))


def grow_pending(pending: Pending, capacity: int) -> Pending:
    """Return `pending` with room for at least `capacity` events per stage."""
    if pending.due.shape[1] >= capacity:
        return pending
    due = records(sparse_zeros((len(pending.size), capacity), DUE))
    for stage, size in enumerate(pending.size.tolist()):
        due[stage, :size] = pending.due[stage, :size]
    return Pending(due, pending.size)


def orders(stations: int, capacity: int, count: int) -> list[Order]:
    """Allocate `count` instances of `Order` for `capacity` events each, sharing scratch space."""
    places = sparse_zeros(capacity + stations + 2, np.int32)
    cells, loose = (sparse_zeros(capacity + _AT_ONCE, kind) for kind in (np.int32, np.int64))
    firsts = np.zeros((count, stations + 1), dtype=np.int64)
    keys = (sparse_zeros(capacity + FAR, np.int64) for _ in firsts)
    return [Order(*each, places, cells, loose) for each in zip(keys, firsts, strict=True)]


@inlined
def prefetch_ahead(row: Any, keys: Any, i: int, count: int) -> None:
    """In a loop over `keys`, prefetch the row of the key `AHEAD` iterations later, or the last."""
    prefetch(row, keys[min(i + AHEAD, count - 1)] & SLOT)


@inlined
def prefetch_next(row: Any, keys: Any, i: int) -> None:
    """Prefetch into the L1 cache the row of the key `NEAR` iterations later.

    Use it for rows that were already prefetched into L2. Key arrays have spare room at the end.
    """
    prefetch_near(row, peek(keys, i + NEAR) & SLOT)


@inlined
def prefetch_far(row: Any, order: Any, place: int) -> None:
    """Prefetch the row of the key `FAR` positions after `place`, usually a later station's."""
    prefetch(row, peek(order.keys, place + FAR) & SLOT)


@inlined
def due_at(order: Any, station: int) -> Any:
    """Return the slice of `order.keys` with the events that are due at one queue (station)."""
    return slice(order.first[station], order.first[station + 1])


@inlined
def copy_due(order: Any, station: int, keys: Any) -> int:
    """Copy a station's keys from `order` to the start of `keys`, and return their number."""
    first = order.first[station]
    for i in range(first, order.first[station + 1]):
        keys[i - first] = order.keys[i]
    return int(order.first[station + 1] - first)


@inlined
def write_event(event: Any, time_ns: Any, slot: Any, station: Any, note: Any) -> None:
    """Write the fields of a pending event into the record `event`, whose type is `DUE`.

    Unlike `schedule`, this does not increase the length of the list that holds the record.
    """
    event.time_ns = time_ns
    event.what = np.int64(station) << 48 | np.int64(note) << 32 | np.int64(slot)


@inlined
def schedule(pending: Any, stage: Any, time_ns: Any, slot: Any, station: Any, note: Any) -> None:
    """Append an event to a stage's list, which must have room for it."""
    n = pending.size[stage]
    write_event(pending.due[stage, n], time_ns, slot, station, note)
    pending.size[stage] = n + 1


@noinline
def take_due(pending: Any, stage: int, t0: int, t1: int, keys: Any) -> int:
    """Move the stage's events in (t0, t1] to `keys`, unordered, and return their number."""
    due = 0
    kept = 0
    row = pending.due[stage]
    for i in range(pending.size[stage]):
        entry = row[i]
        t = entry.time_ns
        if t <= t1:
            keys[due] = ((t - t0) << TIME_SHIFT) | (entry.what & KEY_END)
            due += 1
        else:
            copy_entry(row, i, kept)
            kept += 1
    pending.size[stage] = kept
    return due


@inlined
def copy_entry(row: Any, source: int, target: int) -> None:
    """Copy an event from one index of a stage's list to another."""
    row[target].time_ns = row[source].time_ns
    row[target].what = row[source].what


@inlined
def precedes(row: Any, a: Any, b: Any) -> Any:
    """Return whether key `a` is served before key `b`.

    Keys are ordered by time, then by the `ident` and `attempt` of their rows. If `row` is None,
    they are ordered by time and slot.
    """
    if row is None:
        return a < b
    if a >> TIME_SHIFT != b >> TIME_SHIFT:
        return a < b
    one = row[a & SLOT]
    other = row[b & SLOT]
    if one.ident != other.ident:
        return one.ident < other.ident
    return one.attempt < other.attempt


@noinline
def order_keys(keys: Any, low: int, high: int, row: Any) -> None:
    """Sort `keys[low:high]` into service order, in place.

    This is an insertion sort for short or nearly sorted input. It falls back on heapsort after too
    many moves.
    """
    moves = 16 * (high - low)
    wrong = 0
    for i in range(low + 1, high):
        wrong += keys[i] <= keys[i - 1] | KEY_END
    if wrong == 0:
        return
    for i in range(low + 1, high):
        if keys[i] >> TIME_SHIFT <= keys[i - 1] >> TIME_SHIFT:
            moves -= sink(keys, low, i, row)
            if moves < 0:
                heap_order(keys, low, high, row)
                return


@noinline
def sink(keys: Any, low: int, i: int, row: Any) -> int:
    """Insert `keys[i]` into the sorted range `keys[low:i]`, and return the number of steps."""
    key = keys[i]
    j = i - 1
    while j >= low and precedes(row, key, keys[j]):
        keys[j + 1] = keys[j]
        j -= 1
    keys[j + 1] = key
    return i - j


@cold
def heap_order(keys: Any, low: int, high: int, row: Any) -> None:
    """Sort `keys[low:high]` into service order, in place, by heapsort.

    Source: R. W. Floyd, Algorithm 245, "Treesort 3", Communications of the ACM 7(12), 1964.
    """
    size = high - low
    start = size // 2
    while size > 1:
        if start > 0:
            start -= 1
        else:
            size -= 1
            keys[low], keys[low + size] = keys[low + size], keys[low]
        root = start
        key = keys[low + root]
        while 2 * root + 1 < size:
            child = 2 * root + 1
            if child + 1 < size and precedes(row, keys[low + child], keys[low + child + 1]):
                child += 1
            if not precedes(row, key, keys[low + child]):
                break
            keys[low + root] = keys[low + child]
            root = child
        keys[low + root] = key


@noinline
def take_by_station(
    pending: Any, stage: int, row: Any, t0: int, t1: int, stations: int, order: Any
) -> int:
    """Move the stage's events in (t0, t1] into `order`, sorted per station; return their number.

    `order` must have room for `stations` stations and for all events of the stage.
    """
    count = take_by_cell(pending, stage, t0, t1, stations, order)
    for station in range(stations):
        if order.first[station + 1] - order.first[station] > 1:
            order_nearly(order.keys[due_at(order, station)], row)
    return int(count)


@noinline
def take_by_cell(pending: Any, stage: int, t0: int, t1: int, stations: int, order: Any) -> int:
    """Move due events into `order`, roughly sorted by a counting sort; return their number.

    A bucket (`cell`) is a station and a range of time, and there is about one bucket per event.
    Events that are due later go to one extra bucket at the end, because selecting between two
    numbers is cheaper than an unpredictable branch.
    """
    due = pending.due[stage]
    keys = order.keys
    places = order.places
    own = order.cells
    size = pending.size[stage]
    loose = order.loose
    each = size // stations + 1
    step = (each << 32) // (t1 - t0)
    cells = stations * each
    for cell in range(cells + 1):
        places[cell] = 0
    for i in range(size):
        t = due[i].time_ns
        what = due[i].what
        station = (what >> 48) & 0xFFFF
        loose[i] = choose(t > t1, i, ((t - t0) << TIME_SHIFT) | (what & KEY_END))
        own[i] = choose(t > t1, cells, station * each + ((min(t, t1) - t0 - 1) * step >> 32))
    padding = cells + 1
    places[padding] = size
    for i in range(size, size + _AT_ONCE):
        own[i] = padding
    for i in range(0, size, _AT_ONCE):
        prefetch(keys, i)
        a = own[i]
        b = own[i + 1]
        c = own[i + 2]
        d = own[i + 3]
        _ = advance(places, a), advance(places, b), advance(places, c), advance(places, d)
    count = 0
    for station in range(stations):
        order.first[station] = count
        for cell in range(station * each, (station + 1) * each):
            here = places[cell]
            places[cell] = count
            count += here
    order.first[stations] = count
    places[cells] = count
    for i in range(0, size, _AT_ONCE):
        a = own[i]
        b = own[i + 1]
        c = own[i + 2]
        d = own[i + 3]
        a = advance(places, a)
        b = advance(places, b)
        c = advance(places, c)
        d = advance(places, d)
        keys[a] = loose[i]
        keys[b] = loose[i + 1]
        keys[c] = loose[i + 2]
        keys[d] = loose[i + 3]
    for kept in range(size - count):
        copy_entry(due, keys[count + kept], kept)
    pending.size[stage] = size - count
    return int(count)


@inlined
def advance(places: Any, cell: int) -> int:
    """Return a bucket's counter and increment it."""
    place = places[cell]
    places[cell] = place + 1
    return int(place)


@noinline
def order_nearly(keys: Any, row: Any) -> None:
    """Sort keys into service order when many of them are a few positions out of place.

    A few rounds of odd-even exchange, which are branch-free and vectorise, precede `order_keys`.
    """
    for turn in range(_TURNS):
        pairs = keys[turn & 1 :]
        for i in range(len(pairs) >> 1):
            one = pairs[2 * i]
            other = pairs[2 * i + 1]
            pairs[2 * i] = min(one, other)
            pairs[2 * i + 1] = max(one, other)
    order_keys(keys, 0, len(keys), row)
