"""Tables whose rows are allocated and freed, lowest slot (row index) first.

Rows that are allocated in sequence are then adjacent in memory, where access is five times as fast
as at random. No result may depend on which slot a row has.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.world.chance import I64, U64
from sim.world.kernels.events import SLOT
from sim.world.kernels.shared import aligned_rows, inlined, noinline, prefetch, trailing_zeros

CURSOR, USED, REACH = range(3)
"""Indices of `Table.marks`: the bitmap word at which the search for a free slot starts, the number
of rows in use, and the number of bitmap words ever used. Rows beyond those are untouched memory."""
WORD = 64
_ONE = np.uint64(1)
_FULL = np.uint64((1 << WORD) - 1)


class Table(NamedTuple):
    """Rows, with a bitmap of those that are in use."""

    row: Any
    taken: U64
    """One bit per row, set while the row is in use."""
    marks: I64

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the table without the rows that were never used."""
        return _rebuild_table, (_used_prefix(self), len(self.row) - 1)


def empty_table(dtype: np.dtype[Any], capacity: int, touched: int = 0) -> Table:
    """Return a table in which all rows are free.

    The first `touched` rows are written to, so that their pages are mapped now. Memory freed during
    setup is still cheap to get, whereas a later page fault can cost twenty times as much on a
    virtual machine.
    """
    words = capacity // WORD + 1
    row = aligned_rows(dtype, words * WORD)
    row[:touched] = np.zeros((), dtype=dtype)
    return Table(row, np.zeros(words, dtype=np.uint64), np.array([0, 0, 1], dtype=np.int64))


def in_use(table: Table) -> NDArray[np.bool_]:
    """Return a mask of the rows in use. It ends shortly after the last row that was ever used."""
    words = table.taken[: table.marks[REACH]].astype("<u8", copy=False)
    return np.unpackbits(words.view(np.uint8), bitorder="little").view(np.bool_)


def grow_table(table: Table, wanted: int) -> Table:
    """Return the table with more than `wanted` rows; old rows keep their slots."""
    if wanted < len(table.row):
        return table
    return _rebuild_table(_used_prefix(table), max(len(table.row) * 2, wanted))


def _used_prefix(table: Table) -> tuple[Any, U64, I64]:
    """Return the rows, bitmap and marks of a table, up to the last row that was ever used."""
    words = table.marks.item(REACH)
    return table.row[: words * WORD], table.taken[:words], table.marks


def _rebuild_table(reached: tuple[Any, U64, I64], capacity: int) -> Table:
    """Return a table of `capacity` rows that starts with the result of `_used_prefix`."""
    row, taken, marks = reached
    table = empty_table(row.dtype, capacity)
    table.row[: len(row)] = row
    table.taken[: len(taken)] = taken
    return table._replace(marks=marks)


@inlined
def rewind(table: Any) -> None:
    """Restart the search for free slots at 0, so that the rows in use stay close together."""
    table.marks[CURSOR] = 0


@noinline
def take_free(table: Any) -> int:
    """Allocate a slot and return it. The table must have a free one."""
    word = table.marks[CURSOR]
    while table.taken[word] == _FULL:
        word = word + 1 if word + 1 < len(table.taken) else 0
    table.marks[CURSOR] = word
    slot = word * WORD + trailing_zeros(~table.taken[word])
    take_listed(table, slot, 1)
    return int(slot)


@noinline
def list_free(table: Any, count: int, slots: Any) -> None:
    """Write the next `count` free slots, and up to `WORD` more, to `slots`; prefetch their rows.

    The table must have enough free slots. The caller must not allocate or free any slot before it
    calls `take_listed`.
    """
    word = table.marks[CURSOR]
    n = 0
    while n < count:
        if word == len(table.taken):
            word = n = table.marks[CURSOR] = 0
        free = ~table.taken[word]
        while free:
            slots[n] = slot = word * WORD + trailing_zeros(free)
            prefetch(table.row, slot)
            free &= free - _ONE
            n += 1
        word += 1


@inlined
def take_listed(table: Any, last: int, count: int) -> None:
    """Allocate the first `count` slots that `list_free` listed; `last` is the last of them."""
    if count > 0:
        word = last >> 6
        table.taken[table.marks[CURSOR] : word] = _FULL
        table.taken[word] |= _FULL >> np.uint64(WORD - 1 - (last & (WORD - 1)))
        table.marks[CURSOR] = word
        table.marks[REACH] = max(table.marks[REACH], word + 1)
        table.marks[USED] += count


@inlined
def free_slot(table: Any, slot: int) -> None:
    """Free a slot. Its row keeps its contents until the slot is allocated again."""
    table.taken[slot >> 6] ^= _ONE << np.uint64(slot & (WORD - 1))
    table.marks[USED] -= 1


@inlined
def free_slots(table: Any, keys: Any) -> None:
    """Free several slots, given as slot numbers or as event keys."""
    for i in range(len(keys)):
        table.taken[(keys[i] & SLOT) >> 6] ^= _ONE << np.uint64(keys[i] & (WORD - 1))
    table.marks[USED] -= len(keys)
