"""Events to come, by stage, and the order in which stations serve those of a slice.

Must not know: agents, kinds of messages, what the stages are.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.world.chance import I64
from sim.world.kernels.shared import (
    NEAR,
    apart,
    choose,
    inlined,
    peek,
    prefetch,
    prefetch_near,
    records,
    seldom,
    sparse_zeros,
)

SLOT = (1 << 32) - 1
"""The part of a key that is a slot."""
NOTE_SHIFT, TIME_SHIFT = 32, 36
"""A key is (time - start of the slice) << 36 | note << 32 | slot; slices are below 2**27 ns."""
NOTES = (1 << (TIME_SHIFT - NOTE_SHIFT)) - 1
DUE = np.dtype(
    {
        "names": ["time_ns", "slot", "note", "station", "what"],
        "formats": [np.int64, np.int32, np.uint16, np.uint16, np.int64],
        "offsets": [0, 8, 12, 14, 8],
        "itemsize": 16,
    }
)
"""What happens when to which slot at which station. `note`: 0 to `NOTES`. `what`: the other three
in one word, whose low end is that of a key."""
KEY_END = (1 << 36) - 1

_TURNS = 4
"""So many exchanges put as many neighbours in order: few cells have more."""
_AT_ONCE = 4
"""Events whose cells are all read before any is counted: a tenth faster than one by one. What
fills up the last four goes behind all keys."""
AHEAD = 64
"""How many turns of a loop ahead memory is asked for a row."""
FAR = 256
"""The same where it comes from another station's keys, and may have to wait for that station."""


class Pending(NamedTuple):
    """Events to come, by stage: `due[stage, i]` for i below `size[stage]`, in no order."""

    due: Any
    size: I64


class Order(NamedTuple):
    """What is due in a slice, station by station, in order of service."""

    keys: I64
    """With room for `FAR` more than there can be."""
    first: I64
    """By station: its first key; one more than stations."""
    places: NDArray[np.int32]
    """Room to count in."""
    cells: NDArray[np.int32]
    loose: I64
    """Room for the cell and the key of each event."""


def empty_pending(count: int, capacity: int) -> Pending:
    """Return lists without events for `count` stages."""
    due = records(sparse_zeros((count, capacity), DUE))
    return Pending(due, np.zeros(count, dtype=np.int64))


def widened(pending: Pending, capacity: int) -> Pending:
    """Return the events with room for `capacity` a stage."""
    if pending.due.shape[1] >= capacity:
        return pending
    due = records(sparse_zeros((len(pending.size), capacity), DUE))
    for stage, size in enumerate(pending.size.tolist()):
        due[stage, :size] = pending.due[stage, :size]
    return Pending(due, pending.size)


def orders(stations: int, capacity: int, count: int) -> list[Order]:
    """Return room to order `capacity` events of each of `count` stages, by at most `stations`."""
    places = sparse_zeros(capacity + stations + 2, np.int32)
    cells, loose = (sparse_zeros(capacity + _AT_ONCE, kind) for kind in (np.int32, np.int64))
    firsts = np.zeros((count, stations + 1), dtype=np.int64)
    keys = (sparse_zeros(capacity + FAR, np.int64) for _ in firsts)
    return [Order(*each, places, cells, loose) for each in zip(keys, firsts, strict=True)]


@inlined
def ask_ahead(row: Any, keys: Any, i: int, count: int) -> None:
    """In a loop over `keys`, prefetch the row that is `AHEAD` turns away, or the last."""
    prefetch(row, keys[min(i + AHEAD, count - 1)] & SLOT)


@inlined
def ask_near(row: Any, keys: Any, i: int) -> None:
    """The same `NEAR` turns away, for rows that were asked for before. Lists of keys have room to
    spare behind their ends."""
    prefetch_near(row, peek(keys, i + NEAR) & SLOT)


@inlined
def ask_far(row: Any, order: Any, place: int) -> None:
    """In a loop that has come to a place of an order, prefetch the row of a later station."""
    prefetch(row, peek(order.keys, place + FAR) & SLOT)


@inlined
def due_at(order: Any, station: int) -> Any:
    """Return where a station's keys lie in an order."""
    return slice(order.first[station], order.first[station + 1])


@inlined
def copy_due(order: Any, station: int, keys: Any) -> int:
    """Begin `keys` with those of a station in an order; return how many."""
    first = order.first[station]
    for i in range(first, order.first[station + 1]):
        keys[i - first] = order.keys[i]
    return int(order.first[station + 1] - first)


@inlined
def write_event(event: Any, time_ns: Any, slot: Any, station: Any, note: Any) -> None:
    """Fill in a row of `DUE`: a loop that alone adds to a stage keeps the stage's size itself."""
    event.time_ns = time_ns
    event.what = np.int64(station) << 48 | np.int64(note) << 32 | np.int64(slot)


@inlined
def schedule(pending: Any, stage: Any, time_ns: Any, slot: Any, station: Any, note: Any) -> None:
    """Append an event to a stage; the caller has made room."""
    n = pending.size[stage]
    write_event(pending.due[stage, n], time_ns, slot, station, note)
    pending.size[stage] = n + 1


@apart
def take_due(pending: Any, stage: int, t0: int, t1: int, keys: Any) -> int:
    """Move what happens in (t0, t1] to `keys`, in no order; return how many."""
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
    """Move an event of a stage."""
    row[target].time_ns = row[source].time_ns
    row[target].what = row[source].what


@inlined
def precedes(row: Any, a: Any, b: Any) -> Any:
    """Return whether key `a` is served before key `b`: by (time, ident, attempt) of their rows.

    Where `row` is None, by time and slot.
    """
    if row is None:
        return a < b
    if a >> TIME_SHIFT != b >> TIME_SHIFT:
        return a < b
    one, other = row[a & SLOT], row[b & SLOT]
    if one.ident != other.ident:
        return one.ident < other.ident
    return one.attempt < other.attempt


@apart
def order_keys(keys: Any, low: int, high: int, row: Any) -> None:
    """Sort keys [low, high) into service order, in place: few, or nearly in order.

    By insertion; where that moves much, by heap.
    """
    moves, wrong = 16 * (high - low), 0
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


@apart
def sink(keys: Any, low: int, i: int, row: Any) -> int:
    """Insert key `i` into those before it, which are in order from `low` on; return the steps."""
    key = keys[i]
    j = i - 1
    while j >= low and precedes(row, key, keys[j]):
        keys[j + 1] = keys[j]
        j -= 1
    keys[j + 1] = key
    return i - j


@seldom
def heap_order(keys: Any, low: int, high: int, row: Any) -> None:
    """Sort keys [low, high) into service order, in place, whatever their order was.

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


@apart
def take_by_station(
    pending: Any, stage: int, row: Any, t0: int, t1: int, stations: int, order: Any
) -> int:
    """Put what is due in (t0, t1] into `order`, station by station; return how much.

    `order` has room for `stations` and for as many events as the stage has.
    """
    count = take_by_cell(pending, stage, t0, t1, stations, order)
    for station in range(stations):
        if order.first[station + 1] - order.first[station] > 1:
            order_nearly(order.keys[due_at(order, station)], row)
    return int(count)


@apart
def take_by_cell(pending: Any, stage: int, t0: int, t1: int, stations: int, order: Any) -> int:
    """Do as `take_by_station`, but order only cells of (station, time), about one a key.

    What is due later has a cell of its own behind the others: a choice between two numbers costs a
    processor less than a branch that it can't foresee.
    """
    due, keys, places, own = pending.due[stage], order.keys, order.places, order.cells
    size, loose = pending.size[stage], order.loose
    each = size // stations + 1
    step, cells = (each << 32) // (t1 - t0), stations * each
    for cell in range(cells + 1):
        places[cell] = 0
    for i in range(size):
        t, what = due[i].time_ns, due[i].what
        station = (what >> 48) & 0xFFFF
        loose[i] = choose(t > t1, i, ((t - t0) << TIME_SHIFT) | (what & KEY_END))
        own[i] = choose(t > t1, cells, station * each + ((min(t, t1) - t0 - 1) * step >> 32))
    padding = cells + 1
    places[padding] = size
    for i in range(size, size + _AT_ONCE):
        own[i] = padding
    for i in range(0, size, _AT_ONCE):
        prefetch(keys, i)
        a, b, c, d = own[i], own[i + 1], own[i + 2], own[i + 3]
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
        a, b, c, d = own[i], own[i + 1], own[i + 2], own[i + 3]
        a, b, c, d = advance(places, a), advance(places, b), advance(places, c), advance(places, d)
        keys[a], keys[b], keys[c], keys[d] = loose[i], loose[i + 1], loose[i + 2], loose[i + 3]
    for kept in range(size - count):
        copy_entry(due, keys[count + kept], kept)
    pending.size[stage] = size - count
    return int(count)


@inlined
def advance(places: Any, cell: int) -> int:
    """Return the next place of a cell, and move it on."""
    place = places[cell]
    places[cell] = place + 1
    return int(place)


@apart
def order_nearly(keys: Any, row: Any) -> None:
    """Do as `order_keys`, where many keys are a few places off.

    First neighbours are exchanged, odd and even ones in turn: no branch, and many at a time.
    """
    for turn in range(_TURNS):
        pairs = keys[turn & 1 :]
        for i in range(len(pairs) >> 1):
            one, other = pairs[2 * i], pairs[2 * i + 1]
            pairs[2 * i], pairs[2 * i + 1] = min(one, other), max(one, other)
    order_keys(keys, 0, len(keys), row)
