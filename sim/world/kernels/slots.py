"""Tables whose rows are taken and given back, lowest slot first.

Rows that are taken one after the other then lie one after the other, where memory is five times as
fast as at random. No result may depend on which slot a row has.
Must not know: what rows hold.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.world.chance import I64, U64
from sim.world.kernels.events import SLOT
from sim.world.kernels.shared import aligned_rows, apart, inlined, prefetch, trailing_zeros

CURSOR, USED, REACH = range(3)
"""Of `Table.marks`: the word where the search for a free slot begins, how many rows are taken, and
how many words ever had one: nothing has touched the memory of the rows beyond."""
WORD = 64
_ONE, _FULL = np.uint64(1), np.uint64((1 << WORD) - 1)


class Table(NamedTuple):
    """Rows in use and free."""

    row: Any
    taken: U64
    """A bit a row."""
    marks: I64

    def __reduce__(self) -> tuple[Any, ...]:
        """Leave out the rows that were never used."""
        return _resized, (_reached(self), len(self.row) - 1)


def empty_table(dtype: np.dtype[Any], capacity: int, touched: int = 0) -> Table:
    """Return a table none of whose rows was ever used.

    The first `touched` are written to, so that their memory is found now: what building a world
    gave back is still at hand, and later a page costs up to twenty times as much.
    """
    words = capacity // WORD + 1
    row = aligned_rows(dtype, words * WORD)
    row[:touched] = np.zeros((), dtype=dtype)
    return Table(row, np.zeros(words, dtype=np.uint64), np.array([0, 0, 1], dtype=np.int64))


def in_use(table: Table) -> NDArray[np.bool_]:
    """Return for each row up to the last that was ever taken, and a few more, whether it is."""
    words = table.taken[: table.marks[REACH]].astype("<u8", copy=False)
    return np.unpackbits(words.view(np.uint8), bitorder="little").view(np.bool_)


def grown(table: Table, wanted: int) -> Table:
    """Return the table with more than `wanted` rows; old rows keep their slots."""
    if wanted < len(table.row):
        return table
    return _resized(_reached(table), max(len(table.row) * 2, wanted))


def _reached(table: Table) -> tuple[Any, U64, I64]:
    words = table.marks.item(REACH)
    return table.row[: words * WORD], table.taken[:words], table.marks


def _resized(reached: tuple[Any, U64, I64], capacity: int) -> Table:
    row, taken, marks = reached
    table = empty_table(row.dtype, capacity)
    table.row[: len(row)], table.taken[: len(taken)] = row, taken
    return table._replace(marks=marks)


@inlined
def rewind(table: Any) -> None:
    """Take the lowest free slots next: else the rows in use wander through the whole table."""
    table.marks[CURSOR] = 0


@apart
def take_free(table: Any) -> int:
    """Take a free slot; the caller has made room."""
    word = table.marks[CURSOR]
    while table.taken[word] == _FULL:
        word = word + 1 if word + 1 < len(table.taken) else 0
    table.marks[CURSOR] = word
    slot = word * WORD + trailing_zeros(~table.taken[word])
    take_listed(table, slot, 1)
    return int(slot)


@apart
def list_free(table: Any, count: int, slots: Any) -> None:
    """Begin `slots` with the next `count` free ones, and up to `WORD` more; prefetch their rows.

    The caller has made room, and neither takes nor gives back any before `take_listed`.
    """
    word, n = table.marks[CURSOR], 0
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
    """Take the first `count` slots of `list_free`, of which `last` is the last; none if 0."""
    if count > 0:
        word = last >> 6
        table.taken[table.marks[CURSOR] : word] = _FULL
        table.taken[word] |= _FULL >> np.uint64(WORD - 1 - (last & (WORD - 1)))
        table.marks[CURSOR], table.marks[REACH] = word, max(table.marks[REACH], word + 1)
        table.marks[USED] += count


@inlined
def give_back(table: Any, slot: int) -> None:
    """Free a slot. Its row stays as it is until it is taken again."""
    table.taken[slot >> 6] ^= _ONE << np.uint64(slot & (WORD - 1))
    table.marks[USED] -= 1


@inlined
def give_back_all(table: Any, keys: Any) -> None:
    """Do so for some slots, or the slots of some keys."""
    for i in range(len(keys)):
        table.taken[(keys[i] & SLOT) >> 6] ^= _ONE << np.uint64(keys[i] & (WORD - 1))
    table.marks[USED] -= len(keys)
