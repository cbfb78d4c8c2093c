"""Track closed transaction batches: who holds each, who was given it, and when it was committed.

A place is a row of the dissemination tables, which a batch occupies while a validator lacks it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import count as counting
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.types import PayloadRef, new_tuple
from sim.world.agents.copies import BatchNetwork
from sim.world.agents.kernels.payload import (
    CLOSED,
    COLUMNS,
    COUNT,
    FIRST,
    GATEWAY,
    HEAD,
    SIZE,
    compact_rows,
    enter_all,
    hand_over,
    lose_open,
    release_places,
)
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.agents.parameters import Dissemination
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.state.rows import I32
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address
from sim.world.kernels.precompile import KernelCall

_FIRST_ROWS = 1 << 16
"""The number of rows reserved at first. Unused rows take no memory."""
_FEW_ROWS = 1024
"""Tables of up to this many rows are not pruned, because it would not be worth the time."""
_COLUMNS = ("batch", "handed", "committed", "before", "place")
_OF_TRANSACTION = ("source", "created_ns", "following")
_as_ref = partial(new_tuple, PayloadRef)


@by_address
class OpenBatches(NamedTuple):
    """Each node's open batch, and the limits at which a batch closes."""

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
class ClosedBatches(NamedTuple):
    """The closed batches. The columns up to `place` have one row per batch."""

    batch: I64
    handed: NDArray[np.bool_]
    committed: I64
    before: I64
    """The number of the same gateway's previous batch, or -1."""
    place: I32
    """The batch's row in the `BatchNetwork`, or -1 once all validators have held it for a while."""
    newest: I64
    """The number of each gateway's newest batch, or -1."""
    ends: I64
    """For each gateway, the number that follows the last transaction in its closed batches."""


class PayloadBook:
    """All closed batches that a validator may still ask for."""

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
        self._book = ClosedBatches(
            batch=np.zeros((_FIRST_ROWS, len(COLUMNS)), dtype=np.int64),
            handed=np.zeros((_FIRST_ROWS, nodes), dtype=np.bool_),
            committed=np.zeros(_FIRST_ROWS, dtype=np.int64),
            before=np.zeros(_FIRST_ROWS, dtype=np.int64),
            place=np.zeros(_FIRST_ROWS, dtype=np.int32),
            newest=zeros() - 1,
            ends=zeros(),
        )
        self._free = np.arange(len(self.network.held), dtype=np.int32)
        """The places in the `BatchNetwork` that no batch occupies."""
        self.closed = np.zeros((2, _FEW_ROWS, len(COLUMNS)), dtype=np.int64)
        """A buffer for the batches that close in one interval."""
        self._numbers: dict[PayloadRef, int] = {}
        self._refs: dict[int, PayloadRef] = {}
        """`_numbers` and `_refs` map between references and numbers of uncommitted batches."""
        self._index: dict[tuple[int, ...], int] = {}
        """The row of each reference, built only on the rare request for a committed batch."""
        self._done = [0] * nodes
        """For each validator, the batch number below which nothing remains to be given to it."""
        self._executing: dict[tuple[PayloadRef, ...], I64] = {}
        """The batches of each block that is committed and not yet executed."""
        self.awaiting = 0
        """The number of transactions in closed batches that are not yet executed."""

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that the book and its network may make."""
        book = self._book
        held = self.network.held
        closed = self.closed[0]
        places = self._free
        yield enter_all, book, closed, places, 0, 0
        yield release_places, book, self.network.queues, 0, 0, places
        yield hand_over, book, held, 0, 0, 0, 0, book.before
        yield lose_open, state, self.open, 0, 0
        for name in _COLUMNS:
            yield compact_rows, getattr(book, name)[:1].reshape(1, -1), book.handed[0]
        yield from self.network.kernel_calls(state, closed, places)

    # -- simulation --------------------------------------------------------------------------------

    def fit(self, transactions: int) -> None:
        """Grow `closed` to hold the batches that `transactions` can close in one interval."""
        room = transactions + self._nodes
        if self.closed.shape[1] < room:
            self.closed = np.zeros((2, room * 3 // 2, len(COLUMNS)), dtype=np.int64)

    def solve(self, state: AgentModelState, closed: I64, t0: int, t1: int) -> None:
        """Record the batches that closed in (t0, t1], and advance all copies to `t1`."""
        count = len(closed)
        self._make_room_for_batches(count, t1)
        places = self._free[:count]
        self._free = self._free[count:]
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

    def _make_room_for_batches(self, count: int, now_ns: int) -> None:
        if self._size + count > len(self._book.batch):
            self._grow_batch_table((self._size + count) * 2)
        if len(self._free) >= count:
            return
        self._release(now_ns - GRID_NS)
        places = len(self.network.held)
        if len(self._free) < max(count, places // 2):
            self.network.add_places(places + count)
            fresh = np.arange(places, len(self.network.held), dtype=np.int32)
            self._free = np.concatenate((self._free, fresh))

    def _grow_batch_table(self, rows: int) -> None:
        for name in _COLUMNS:
            old: NDArray[Any] = getattr(self._book, name)
            fresh = np.zeros((rows, *old.shape[1:]), dtype=old.dtype)
            fresh[: self._size] = old[: self._size]
            self._book = self._book._replace(**{name: fresh})

    def _release(self, before_ns: int) -> None:
        """Free the dissemination rows of batches held by every validator since `before_ns`.

        No later call asks about an earlier time, so the exact times are no longer needed.
        """
        queues = self.network.queues
        freed = np.empty(len(queues.held) - len(self._free), dtype=np.int32)
        count = release_places(self._book, queues, self._size, before_ns, freed)
        self._free = np.concatenate((self._free, freed[:count]))

    def crash(self, state: AgentModelState, node: int, now_ns: int) -> None:
        """Drop a crashed gateway's open batch and the copies in its queues.

        The validator also loses its mempool, so its batches will be given to it again.
        """
        self._book.handed[: self._size, node] = False
        self._done[node] = self._base
        lose_open(state, self.open, node, now_ns)
        self.network.crash(state, node, now_ns)

    # -- calls from validators ---------------------------------------------------------------------

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        """Return the uncommitted batches that the validator holds and has not yet been given.

        Each gateway's batches are returned in order and without gaps.
        """
        start = max(0, self._done[validator] - self._base)
        end = self._size
        if start == end:
            return ()
        rows = np.empty(end - start, dtype=np.int64)
        held = self.network.held
        count, left = hand_over(self._book, held, validator, self._base, start, now_ns, rows)
        self._done[validator] = self._base + int(left)
        return tuple(map(self._refs.__getitem__, (rows[:count] + self._base).tolist()))

    def uncommitted(self) -> list[PayloadRef]:
        """Return the closed batches that are not yet committed."""
        return list(self._numbers)

    def waiting(self) -> I64:
        """Return the closed batches that are not yet executed, as rows of the book."""
        first = next(iter(self._refs), self._base + self._size) - self._base
        is_waiting = self._book.committed[first : self._size] == NEVER
        uncommitted = self._book.batch[first : self._size][is_waiting]
        return np.concatenate((*self._executing.values(), uncommitted))

    def transactions(self, state: AgentModelState, ref: PayloadRef) -> list[tuple[int, int]]:
        """Return the agent and the sending time of each transaction of an uncommitted batch."""
        number = self._numbers.get(ref)
        if number is None:
            return []
        slot = self._book.batch[number - self._base, HEAD]
        rows = state.messages.row
        found = []
        for _ in range(ref.tx_count):
            source, created_ns, slot = (rows[key][slot] for key in _OF_TRANSACTION)
            found.append((int(source), int(created_ns)))
        return found

    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Return for each validator the time from which it holds all of `refs`.

        The time is NEVER if a batch must be pulled, and otherwise UNDER_WAY if one is still in
        transit. A batch that was dropped from memory was committed long ago, and counts as held.
        """
        return np.asarray(
            self.network.held[self._network_rows(refs)].max(axis=0, initial=0), np.int64
        )

    def pull(self, validator: int, refs: tuple[PayloadRef, ...], overdue: int) -> None:
        """At the next step boundary, request those of `refs` that a validator lacks."""
        self.network.pull(validator, self._network_rows(refs), overdue)

    def held_ns(self, refs: Sequence[PayloadRef]) -> I64:
        """Return when each validator holds each batch; see `held_by_all` for special times."""
        places = self._each_place(refs)
        held_ns = self.network.held[places]
        held_ns[places < 0] = 0
        return np.asarray(held_ns)

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        """At the next step boundary, have each validator ask one signer for one batch."""
        places = self._each_place(refs)
        is_lacked = places >= 0
        self.network.fetch(places[is_lacked], validators[is_lacked], signers[is_lacked])

    def resend(self, state: AgentModelState, closed_by_ns: int) -> None:
        """Have gateways resend the lost copies of the uncommitted batches closed by a time."""
        rows = np.fromiter(self._refs, np.int64) - self._base
        book = self._book
        rows = rows[(book.batch[rows, CLOSED] <= closed_by_ns) & (book.place[rows] >= 0)]
        if len(rows):
            self.network.resend(state, book.place[rows], book.batch[rows, GATEWAY])

    def _each_place(self, refs: Sequence[PayloadRef]) -> I32:
        """Return the place of each batch, or -1 if it counts as held by every validator."""
        rows = np.array([-1 if row is None else row for row in map(self._row, refs)], np.int64)
        return np.asarray(np.where(rows < 0, -1, self._book.place[rows]), np.int32)

    def _network_rows(self, refs: tuple[PayloadRef, ...]) -> I32:
        """Return the rows in `network` of those batches that still have one."""
        places = self._book.place[self._rows(refs)]
        return np.asarray(places[places >= 0])

    def commit(self, refs: tuple[PayloadRef, ...], now_ns: int) -> None:
        """Mark `refs` as committed, and keep their batches for `take_executed`.

        Raises ValueError, without changing anything, if one of them was already committed.
        """
        rows = self._rows(refs)
        if len(set(rows.tolist())) < len(refs) or self._book.committed[rows].min() != NEVER:
            raise ValueError(f"{self._first_duplicate(refs)} was committed before")
        self._book.committed[rows] = now_ns
        for ref in refs:
            del self._refs[self._numbers.pop(ref)]
        self._executing[refs] = self._book.batch[rows]
        if self._size > _FEW_ROWS:
            self._prune_committed(now_ns - self._retain_ns)

    def take_executed(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Remove and return the batches of one call of `commit`."""
        batches = self._executing.pop(refs)
        self.awaiting -= int(batches[:, COUNT].sum())
        return batches

    def _first_duplicate(self, refs: tuple[PayloadRef, ...]) -> PayloadRef:
        """Return the first reference that was already committed or that occurs twice."""
        found = [self._row(ref) for ref in refs]
        for place, (ref, row) in enumerate(zip(refs, found, strict=True)):
            if row is None or self._book.committed[row] != NEVER or row in found[:place]:
                return ref
        raise AssertionError("none of them")

    def _prune_committed(self, before_ns: int) -> None:
        """Drop batches committed before `before_ns`, once they make up half of the table.

        A batch that is never committed, or of which a copy is still in transit, is kept. It does
        not prevent later batches from being dropped.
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
            compact_rows(column.reshape(len(column), -1), stays)
        waiting = renumbered(np.fromiter(self._refs, np.int64)).tolist()
        self._refs = dict(zip(waiting, self._refs.values(), strict=True))
        self._numbers = dict(zip(self._refs.values(), waiting, strict=True))
        self._index = {}
        self._size = kept
        self._base = base

    def genuine_refs(self, refs: tuple[PayloadRef, ...]) -> tuple[PayloadRef, ...]:
        """Return those of `refs` that name batches which a gateway really closed."""
        if all(map(self._numbers.__contains__, refs)):
            return refs
        return tuple(filter(self._is_real_batch, refs))

    def _is_real_batch(self, ref: PayloadRef) -> bool:
        """Return whether a gateway has really closed this batch."""
        try:
            self._row(ref)
        except ValueError:
            return False
        return True

    def _rows(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Return the rows of the batches still in memory. Raises ValueError as `_row` does."""
        try:
            return np.fromiter(map(self._numbers.__getitem__, refs), np.int64) - self._base
        except KeyError:
            return np.array([row for row in map(self._row, refs) if row is not None], np.int64)

    def _row(self, ref: PayloadRef) -> int | None:
        """Return a batch's row, or None if pruned. Raises ValueError if it never existed."""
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
