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
from sim.world.agents.draws import jittered
from sim.world.agents.kernels.lanes import book_ahead
from sim.world.agents.kernels.payload import (
    COLUMNS,
    COUNT,
    FIRST,
    GATEWAY,
    SIZE,
    at_rate,
    checking_ns,
    copy_all,
    hand_over,
    keep,
    lose_open,
    release_places,
    revoke,
)
from sim.world.agents.kernels.transit import wire_ns
from sim.world.agents.kinds import GRID_NS, NEVER, PPB, PPM
from sim.world.agents.parameters import Dissemination
from sim.world.agents.state import DOWN, UP, JobBlock, Links, PlaneState, empty_block
from sim.world.chance import I64, mix
from sim.world.kernels.compiler import by_address

_FIRST_ROWS = 1 << 16
"""Rows that are reserved: those that nobody uses take no memory."""
_FEW_ROWS = 1024
"""Up to here nothing is forgotten: it would not pay."""
_FIRST_PLACES = 256
"""Few enough to stay in the processor's cache."""
_COLUMNS = ("batch", "handed", "committed", "before", "place")
_PLACED = ("held", "depart", "sender")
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
class Lanes(NamedTuple):
    """The dissemination lane's stations at each node, reserved in the order of closes."""

    up_free_ns: I64
    down_free_ns: I64
    verify_free_ns: I64
    uplink_ppm: I64
    downlink_ppm: I64
    service_ppm: I64
    drawn: I64
    order: I64
    block: JobBlock
    """Room for the order of a batch's receivers, and for its copies."""
    uplink_bps: int
    downlink_bps: int
    verify_ns: int
    workers: int
    fanout: int


@by_address
class Book(NamedTuple):
    """The columns of the closed batches: up to `place` a row a batch, up to `sender` a place."""

    batch: I64
    handed: NDArray[np.bool_]
    committed: I64
    before: I64
    """Number of the same gateway's batch before, -1: none."""
    place: NDArray[np.int32]
    """Where the next three tell of a row, -1 since all validators have held it for a while."""
    held: I64
    """When each validator holds the batch."""
    depart: I64
    """When each validator's copy leaves its sender."""
    sender: NDArray[np.int32]
    newest: I64
    """By gateway: the number of its newest batch, or -1."""
    ends: I64
    """By gateway: the number after the last transaction of its closed batches."""
    nevers: I64
    """NEVER for each validator."""


class PayloadBook:
    """All closed batches that somebody may still ask for."""

    def __init__(self, parameters: Dissemination, nodes: int, metered: bool = False) -> None:
        def zeros() -> I64:
            return np.zeros(nodes, dtype=np.int64)

        batch = parameters.batch
        limits = (batch.count, batch.size_bytes, batch.age_ns, parameters.header_bytes)
        self.open = OpenBatches(zeros(), zeros(), zeros(), zeros(), zeros(), *limits)
        self._lanes = Lanes(
            *(zeros(), zeros(), zeros(), zeros() + PPM, zeros() + PPM, zeros() + PPM),
            drawn=zeros(),
            order=zeros(),
            block=empty_block(),
            uplink_bps=parameters.uplink_bps,
            downlink_bps=parameters.downlink_bps,
            verify_ns=parameters.verify_ns,
            workers=parameters.workers,
            fanout=parameters.fanout,
        )
        self._pull_up_ns, self._pull_down_ns = zeros(), zeros()
        self._nodes = nodes
        self._metered = metered
        """Whether the bits of pulls are booked; those of copies are by the same word."""
        self._retain_ns = parameters.retain_ns
        self._size = 0
        self._base = 0
        self._book = Book(
            batch=np.zeros((_FIRST_ROWS, len(COLUMNS)), dtype=np.int64),
            handed=np.zeros((_FIRST_ROWS, nodes), dtype=np.bool_),
            committed=np.zeros(_FIRST_ROWS, dtype=np.int64),
            before=np.zeros(_FIRST_ROWS, dtype=np.int64),
            place=np.zeros(_FIRST_ROWS, dtype=np.int32),
            held=np.zeros((_FIRST_PLACES, nodes), dtype=np.int64),
            depart=np.zeros((_FIRST_PLACES, nodes), dtype=np.int64),
            sender=np.zeros((_FIRST_PLACES, nodes), dtype=np.int32),
            newest=zeros() - 1,
            ends=zeros(),
            nevers=zeros() + NEVER,
        )
        self._free = np.arange(_FIRST_PLACES, dtype=np.int32)
        """Places that tell of no row."""
        self.closed = np.zeros((2, _FEW_ROWS, len(COLUMNS)), dtype=np.int64)
        """Room for the batches that close in a slice."""
        self._long_since = np.zeros(nodes, dtype=np.int64)
        self._numbers: dict[PayloadRef, int] = {}
        self._refs: dict[int, PayloadRef] = {}
        """Both ways between references and numbers, of batches that wait for their commit."""
        self._index: dict[tuple[int, ...], int] = {}
        """Rows by reference, made only once somebody asks for a committed batch: few ever do."""
        self.version = 0
        """Rises whenever a time at which somebody holds a batch has changed after its close."""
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

    def collect(self, state: PlaneState, closed: I64, t1: int) -> None:
        """Send out the batches (rows of `closed`) that closed in a slice to `t1`."""
        count = len(closed)
        if not count:
            return
        self._make_room(count, t1)
        free, self._free = self._free[:count], self._free[count:]
        copy_all(state, self._lanes, self._book, closed, free, self._base, self._size)
        columns = closed.T[: COUNT + 1].tolist()
        refs = list(map(_as_ref, zip(*columns[: SIZE + 1], strict=True)))
        numbers = list(range(self._base + self._size, self._base + self._size + count))
        self._numbers.update(zip(refs, numbers, strict=True))
        self._refs.update(zip(numbers, refs, strict=True))
        self.awaiting += sum(columns[COUNT])
        self._size += count

    def _make_room(self, count: int, now_ns: int) -> None:
        if self._size + count > len(self._book.batch):
            self._widen(_COLUMNS, self._size, (self._size + count) * 2)
        if len(self._free) >= count:
            return
        self._release(now_ns - GRID_NS)
        places = len(self._book.held)
        if len(self._free) < max(count, places // 2):
            self._widen(_PLACED, places, places * 2 + count)
            fresh = np.arange(places, len(self._book.held), dtype=np.int32)
            self._free = np.concatenate((self._free, fresh))

    def _widen(self, names: tuple[str, ...], used: int, rows: int) -> None:
        for name in names:
            old: NDArray[Any] = getattr(self._book, name)
            fresh = np.zeros((rows, *old.shape[1:]), dtype=old.dtype)
            fresh[:used] = old[:used]
            self._book = self._book._replace(**{name: fresh})

    def _release(self, before_ns: int) -> None:
        """Free the places of batches that all validators hold since `before_ns`, earlier than which
        nobody asks any more: no crash takes them back, and the times say nothing new."""
        freed = np.empty(len(self._book.held) - len(self._free), dtype=np.int32)
        count = release_places(self._book, self._size, before_ns, freed)
        self._free = np.concatenate((self._free, freed[:count]))

    def _times(self, row: int) -> I64:
        """Return when each validator holds a batch, NEVER where it does not come; 0: long since."""
        place = int(self._book.place[row])
        return self._long_since if place < 0 else self._book.held[place]

    # -- faults -------------------------------------------------------------------------------

    def throttle(self, node: int, service_ppm: int, links_ppm: int) -> None:
        self._lanes.service_ppm[node] = service_ppm
        self._lanes.uplink_ppm[node] = self._lanes.downlink_ppm[node] = links_ppm

    def set_rates(self, uplink_ppm: I64, downlink_ppm: I64) -> None:
        """Set by node how long transmissions take from now on, in ppm of their time."""
        self._lanes.uplink_ppm[:] = uplink_ppm
        self._lanes.downlink_ppm[:] = downlink_ppm

    def crash(self, state: PlaneState, node: int, now_ns: int) -> None:
        """Lose a gateway's open batch, and the copies that had not left or were not held.

        Its validator has lost what it was handed: that is handed to it again.
        """
        self.version += 1
        self._book.handed[: self._size, node] = False
        self._done[node] = self._base
        lose_open(state, self.open, node, now_ns)
        for row in np.flatnonzero(self._book.place[: self._size] >= 0).tolist():
            place = self._book.place[row]
            held, root = self._book.held[place], int(self._book.batch[row, GATEWAY])
            if held.max() > now_ns:
                revoke(root, node, now_ns, held, self._book.depart[place], self._book.sender[place])
        for lane in (self._lanes.up_free_ns, self._lanes.down_free_ns, self._lanes.verify_free_ns):
            lane[node] = 0

    # -- validators ask -----------------------------------------------------------------------

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        """Return what the validator holds by `now_ns` and was not handed, gateways' ranges in
        order and without gaps; batches committed meanwhile are left out."""
        start = max(0, self._done[validator] - self._base)
        end = self._size
        if start == end:
            return ()
        rows = np.empty(end - start, dtype=np.int64)
        count, left = hand_over(self._book, validator, self._base, start, now_ns, rows)
        self._done[validator] = self._base + int(left)
        return tuple(map(self._refs.__getitem__, (rows[:count] + self._base).tolist()))

    def held_ns(self, validator: int, refs: tuple[PayloadRef, ...]) -> int | None:
        """Return when the validator holds all of `refs`; None if one never comes by itself."""
        latest = 0
        for ref in refs:
            row = self._row(ref)
            latest = max(latest, NEVER if row is None else int(self._times(row)[validator]))
        return None if latest == NEVER else latest

    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Return for each validator when it holds all of `refs`; NEVER where one does not come."""
        rows = self._rows(refs)
        if len(rows) < len(refs):
            return self._book.nevers
        places = self._book.place[rows]
        places = places[places >= 0]
        return np.asarray(self._book.held[places].max(axis=0, initial=0), np.int64)

    def pull(self, state: PlaneState, validator: int, ref: PayloadRef, now_ns: int) -> int | None:
        """Fetch a batch from the nearest validator that holds it; return when it is held.

        None while no validator that is up, reachable both ways and holds it exists.
        """
        row = self._row(ref)
        if row is not None and self._times(row)[validator] != NEVER:
            return int(self._times(row)[validator])
        links = state.links
        # A batch that left memory was held by all that were up: any of them can serve it.
        able = np.ones(self._nodes, np.bool_) if row is None else self._times(row) <= now_ns
        able &= state.down == 0
        able &= (links.loss_ppb[validator] <= PPB) & (links.loss_ppb[:, validator] <= PPB)
        able[validator] = False
        if not able.any():
            return None
        me, them = links.region[validator], links.region
        round_trip = links.median_ns[me, them] + links.median_ns[them, me]
        holder = int(np.argmin(np.where(able, round_trip, NEVER)))
        key, lanes, size, n = (
            int(state.draw["copy_delay"][0]),
            self._lanes,
            ref.size_bytes,
            self._nodes,
        )
        uid = ref.gateway << 40 | ref.first
        at = now_ns + _delay_ns(links, validator, holder, mix(key, uid, n + validator))
        begin = max(at, int(self._pull_up_ns[holder]))
        at = begin + at_rate(wire_ns(lanes.uplink_bps, size), int(lanes.uplink_ppm[holder]))
        self._pull_up_ns[holder] = at
        booked, cell = state.use.bits, now_ns // GRID_NS
        if self._metered:
            book_ahead(booked, UP, holder, begin, at, size * 8, cell)
        at += _delay_ns(links, holder, validator, mix(key, uid, 2 * n + validator))
        begin = max(at, int(self._pull_down_ns[validator]))
        at = begin + at_rate(wire_ns(lanes.downlink_bps, size), int(lanes.downlink_ppm[validator]))
        self._pull_down_ns[validator] = at
        if self._metered:
            book_ahead(booked, DOWN, validator, begin, at, size * 8, cell)
        checking = checking_ns(lanes.verify_ns, lanes.workers, ref.tx_count)
        held = at + at_rate(checking, int(lanes.service_ppm[validator]))
        self.version += 1
        if row is not None:
            place = self._book.place[row]
            self._book.held[place, validator] = held
            self._book.depart[place, validator] = 0
            self._book.sender[place, validator] = -1
        return held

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

        One that never commits (its gateway is gone for good) stays and holds up no other.
        """
        stays = self._book.committed[: self._size] >= before_ns
        kept = int(np.count_nonzero(stays))
        if 2 * kept > self._size:
            return
        base = self._base + self._size - kept
        ranks = np.cumsum(stays)
        left = self._book.place[: self._size][~stays]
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
        return int(used + sum(getattr(self._book, name).nbytes for name in _PLACED))


def _delay_ns(links: Links, a: int, b: int, bits: int) -> int:
    """Draw the delay of a transmission, as `kernels.link_delay` does."""
    r, s = links.region[a], links.region[b]
    median_ns, spread_ns = int(links.median_ns[r, s]), int(links.spread_ns[r, s])
    drawn = jittered(median_ns, spread_ns, links.shape.tolist(), bits)
    return drawn + (int(links.extra_ns[a, b]) if links.special[a, b] else 0)
