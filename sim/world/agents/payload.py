"""The book of transaction batches: who holds which since when, what was handed out, committed.

Owns: one row a closed batch. Must not know: how transactions came into it, blocks.
"""

from __future__ import annotations

from functools import partial
from itertools import count as counting
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.types import PayloadRef, new_tuple
from sim.world.agents.copies import BatchNetwork
from sim.world.agents.kernels.payload import (
    COLUMNS,
    COUNT,
    FIRST,
    GATEWAY,
    SIZE,
    enter_all,
    hand_over,
    keep,
    lose_open,
    release_places,
)
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.agents.parameters import Dissemination
from sim.world.agents.state import I32, PlaneState
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address

_FIRST_ROWS = 1 << 16
"""Rows that are reserved: those that nobody uses take no memory."""
_FEW_ROWS = 1024
"""Up to here nothing is forgotten: it would not pay."""
_COLUMNS = ("batch", "handed", "committed", "before", "place")
_as_ref = partial(new_tuple, PayloadRef)


@by_address
class OpenBatches(NamedTuple):
    """Each node's open batch, and what closes it."""

    opened_ns: I64
    items: I64
    size: I64
    head: I64
    numbers: I64
    """The next transaction number of each gateway."""
    most: int
    most_bytes: int
    age_ns: int
    header_bytes: int


@by_address
class Book(NamedTuple):
    """The columns of the closed batches: up to `place` they have one row per batch."""

    batch: I64
    handed: NDArray[np.bool_]
    committed: I64
    before: I64
    """Number of the same gateway's batch before, -1: none."""
    place: I32
    """The batch's place in the `BatchNetwork`; -1 once all validators have held it for a while."""
    newest: I64
    """By gateway: the number of its newest batch, or -1."""
    ends: I64
    """By gateway: the number after the last transaction of its closed batches."""


class PayloadBook:
    """All closed batches that somebody may still ask for."""

    def __init__(self, parameters: Dissemination, nodes: int, regions: int) -> None:
        def zeros() -> I64:
            return np.zeros(nodes, dtype=np.int64)

        batch = parameters.batch
        limits = (batch.count, batch.size_bytes, batch.age_ns, parameters.header_bytes)
        self.open = OpenBatches(zeros(), zeros(), zeros(), zeros(), zeros(), *limits)
        self.network = BatchNetwork(parameters, nodes, regions)
        self._nodes = nodes
        self._retain_ns = parameters.retain_ns
        self._size = 0
        self._base = 0
        self._book = Book(
            batch=np.zeros((_FIRST_ROWS, len(COLUMNS)), dtype=np.int64),
            handed=np.zeros((_FIRST_ROWS, nodes), dtype=np.bool_),
            committed=np.zeros(_FIRST_ROWS, dtype=np.int64),
            before=np.zeros(_FIRST_ROWS, dtype=np.int64),
            place=np.zeros(_FIRST_ROWS, dtype=np.int32),
            newest=zeros() - 1,
            ends=zeros(),
        )
        self._free = np.arange(len(self.network.held), dtype=np.int32)
        """Places that tell of no row."""
        self.closed = np.zeros((2, _FEW_ROWS, len(COLUMNS)), dtype=np.int64)
        """Room for the batches that close in a slice."""
        self._numbers: dict[PayloadRef, int] = {}
        self._refs: dict[int, PayloadRef] = {}
        """Both ways between references and numbers, of batches that wait for their commit."""
        self._index: dict[tuple[int, ...], int] = {}
        """Rows by reference, made only once somebody asks for a committed batch: few ever do."""
        self._done = [0] * nodes
        """No batch with a number below this is left to hand to the validator."""
        self.awaiting = 0
        """Transactions in the batches that were collected, and not committed."""

    # -- slices -------------------------------------------------------------------------------

    def fit(self, transactions: int) -> None:
        """Make room in `closed` for what so many transactions may close in a slice."""
        room = transactions + self._nodes
        if self.closed.shape[1] < room:
            self.closed = np.zeros((2, room * 3 // 2, len(COLUMNS)), dtype=np.int64)

    def solve(self, state: PlaneState, closed: I64, t0: int, t1: int) -> None:
        """Enter the batches that closed in the slice (t0, t1], and move all copies through it."""
        count = len(closed)
        self._make_room(count, t1)
        places, self._free = self._free[:count], self._free[count:]
        self.network.solve(state, closed, places, t0, t1)
        if not count:
            return
        enter_all(self._book, closed, places, self._base, self._size)
        columns = closed.T[: COUNT + 1].tolist()
        refs = list(map(_as_ref, zip(*columns[: SIZE + 1], strict=True)))
        numbers = list(range(self._base + self._size, self._base + self._size + count))
        self._numbers.update(zip(refs, numbers, strict=True))
        self._refs.update(zip(numbers, refs, strict=True))
        self.awaiting += sum(columns[COUNT])
        self._size += count

    def _make_room(self, count: int, now_ns: int) -> None:
        if self._size + count > len(self._book.batch):
            self._widen((self._size + count) * 2)
        if len(self._free) >= count:
            return
        self._release(now_ns - GRID_NS)
        places = len(self.network.held)
        if len(self._free) < max(count, places // 2):
            self.network.add_places(places + count)
            fresh = np.arange(places, len(self.network.held), dtype=np.int32)
            self._free = np.concatenate((self._free, fresh))

    def _widen(self, rows: int) -> None:
        for name in _COLUMNS:
            old: NDArray[Any] = getattr(self._book, name)
            fresh = np.zeros((rows, *old.shape[1:]), dtype=old.dtype)
            fresh[: self._size] = old[: self._size]
            self._book = self._book._replace(**{name: fresh})

    def _release(self, before_ns: int) -> None:
        """Free the places of batches that all validators hold since `before_ns`, earlier than which
        nobody asks any more: the times say nothing new."""
        held = self.network.held
        freed = np.empty(len(held) - len(self._free), dtype=np.int32)
        count = release_places(self._book, held, self._size, before_ns, freed)
        self._free = np.concatenate((self._free, freed[:count]))

    def crash(self, state: PlaneState, node: int, now_ns: int) -> None:
        """Lose a gateway's open batch, and the copies in its queues.

        Its validator has lost what it was handed: that is handed to it again.
        """
        self._book.handed[: self._size, node] = False
        self._done[node] = self._base
        lose_open(state, self.open, node, now_ns)
        self.network.crash(state, node, now_ns)

    # -- validators ask -----------------------------------------------------------------------

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        """Return what the validator holds by `now_ns` and was not handed, gateways' ranges in
        order and without gaps; batches committed meanwhile are left out."""
        start = max(0, self._done[validator] - self._base)
        end = self._size
        if start == end:
            return ()
        rows = np.empty(end - start, dtype=np.int64)
        held = self.network.held
        count, left = hand_over(self._book, held, validator, self._base, start, now_ns, rows)
        self._done[validator] = self._base + int(left)
        return tuple(map(self._refs.__getitem__, (rows[:count] + self._base).tolist()))

    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Return for each validator from when it holds all of `refs`.

        NEVER where one must be pulled, else UNDER_WAY where one has not arrived yet. A batch that
        has left memory was committed long ago, and counts as held.
        """
        return np.asarray(self.network.held[self._places(refs)].max(axis=0, initial=0), np.int64)

    def pull(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        """Request, at the next grid boundary, those of `refs` that are not held or on their way."""
        self.network.pull(validator, self._places(refs))

    def _places(self, refs: tuple[PayloadRef, ...]) -> I32:
        places = self._book.place[self._rows(refs)]
        return np.asarray(places[places >= 0])

    def commit(self, refs: tuple[PayloadRef, ...], now_ns: int) -> I64:
        """Mark `refs` as committed and return their batches, whose transactions end with that.

        Raise ValueError on a second commit, changing nothing.
        """
        rows = self._rows(refs)
        if len(set(rows.tolist())) < len(refs) or self._book.committed[rows].min() != NEVER:
            raise ValueError(f"{self._second(refs)} was committed before")
        self._book.committed[rows] = now_ns
        for ref in refs:
            del self._refs[self._numbers.pop(ref)]
        batches = self._book.batch[rows]
        self.awaiting -= int(batches[:, COUNT].sum())
        if self._size > _FEW_ROWS:
            self._forget(now_ns - self._retain_ns)
        return batches

    def _second(self, refs: tuple[PayloadRef, ...]) -> PayloadRef:
        """Return the first reference that was committed before, or stands twice."""
        found = [self._row(ref) for ref in refs]
        for place, (ref, row) in enumerate(zip(refs, found, strict=True)):
            if row is None or self._book.committed[row] != NEVER or row in found[:place]:
                return ref
        raise AssertionError("none of them")

    def _forget(self, before_ns: int) -> None:
        """Drop the batches that were committed before `before_ns`, once they are every second one.

        One that never commits (its gateway is gone for good), or of which a copy is still under
        way, stays and holds up no other.
        """
        stays = self._book.committed[: self._size] >= before_ns
        if 2 * np.count_nonzero(stays) > self._size:
            return
        places = self._book.place[: self._size]
        stays |= (places >= 0) & ~self.network.is_settled(places)
        kept = int(np.count_nonzero(stays))
        if 2 * kept > self._size:
            return
        base = self._base + self._size - kept
        ranks = np.cumsum(stays)
        left = places[~stays]
        self._free = np.concatenate((self._free, left[left >= 0]))

        def renumbered(numbers: I64) -> I64:
            rows = numbers - self._base
            known = np.maximum(rows, 0)
            return np.where((rows >= 0) & stays[known], base + ranks[known] - 1, -1)

        self._book.before[: self._size] = renumbered(self._book.before[: self._size])
        self._book.newest[:] = renumbered(self._book.newest)
        starts = [number - self._base for number in self._done]
        self._done = [base + (int(ranks[row - 1]) if row > 0 else 0) for row in starts]
        for name in _COLUMNS:
            column: NDArray[Any] = getattr(self._book, name)
            keep(column.reshape(len(column), -1), stays)
        waiting = renumbered(np.fromiter(self._refs, np.int64)).tolist()
        self._refs = dict(zip(waiting, self._refs.values(), strict=True))
        self._numbers = dict(zip(self._refs.values(), waiting, strict=True))
        self._index = {}
        self._size = kept
        self._base = base

    def made(self, refs: tuple[PayloadRef, ...]) -> tuple[PayloadRef, ...]:
        """Return those of `refs` that are batches of this run."""
        if all(map(self._numbers.__contains__, refs)):
            return refs
        return tuple(filter(self._is_made, refs))

    def _is_made(self, ref: PayloadRef) -> bool:
        try:
            self._row(ref)
        except ValueError:
            return False
        return True

    def _rows(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Return the rows of those batches that have not left memory; raises as `_row`."""
        try:
            return np.fromiter(map(self._numbers.__getitem__, refs), np.int64) - self._base
        except KeyError:
            return np.array([row for row in map(self._row, refs) if row is not None], np.int64)

    def _row(self, ref: PayloadRef) -> int | None:
        """Return the row of a batch, None if it has left memory; ValueError if it never was."""
        number = self._numbers.get(ref)
        if number is not None:
            return number - self._base
        if (indexed := len(self._index)) < self._size:
            columns = self._book.batch[indexed : self._size, : SIZE + 1].T.tolist()
            self._index.update(zip(zip(*columns, strict=True), counting(indexed), strict=False))
        if ref in self._index:
            return self._index[ref]
        if 0 <= ref.gateway < self._nodes and 0 <= ref.first <= ref.last:
            oldest = next((r[FIRST] for r in self._index if r[GATEWAY] == ref.gateway), None)
            ceiling = int(self._book.ends[ref.gateway]) if oldest is None else oldest
            if ref.last < ceiling:
                return None
        raise ValueError(f"{ref} is no batch of this run")

    def memory_bytes(self) -> int:
        columns = [getattr(self._book, name) for name in _COLUMNS]
        used = sum(column[: self._size].nbytes for column in columns)
        return int(used + self.network.memory_bytes())
