"""The event queue of compiled runs, which orders events as SimPy does (see `simpy_queue`).

Events of one instant run by priority, then in the order in which they were scheduled. Most events
are `NativeEvent`s, which lack what only SimPy's processes need: a value, a success flag and
callbacks. They share one heap with SimPy's own events. This module does not import SimPy.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final

from sim.compiled.arrays import append, i64, vec

NORMAL: Final = 1
"""Default priority; the value of SimPy's constant."""
_RANKS: Final = 5
"""The number of priorities, -1 to 3. It is odd, so that round times spread over a hash table."""
_CROWDED: Final = 1024
"""Heap size above which later events wait in pages; a larger heap would not fit the CPU cache."""
_PAGE_BITS: Final = 20
"""The ranks within one page differ only in this many low bits, which span 0.2 ms."""
_LATEST_NS: Final = 1 << 59
"""Later events are scheduled for this time, 18 years on, so that a rank fits a machine word."""
_NO_RANK: Final = (1 << 62) - 1
_EVENTS_PER_TURN: Final = 32
"""Events between two calls of `give_way`."""


class NativeEvent:
    """Something that runs once for each time it is scheduled.

    While it waits, `rank` encodes its time and priority, and `turn` orders events of equal rank.
    """

    __slots__ = ("rank", "turn")
    rank: int
    turn: int

    def run(self) -> None:
        """Handle the event at its scheduled time."""
        raise NotImplementedError


class NativeCall(NativeEvent):
    """Calls `act(value)`."""

    __slots__ = ("_act", "_value")

    def __init__(self, act: Callable[[Any], None], value: Any) -> None:
        self._act = act
        self._value = value

    def run(self) -> None:
        self._act(self._value)


class SimPyEvent(NativeEvent):
    """Holds the place of one of SimPy's own events."""

    __slots__ = ("event",)

    def __init__(self, event: Any) -> None:
        self.event = event


class PackedHeap:
    """A heap by rank and then by turn. It moves machine words, and does not touch the events.

    Each event has a seat, which is its index in `_events` and `_turns`. `_ranks` and `_seats` are
    the heap, and the free seats follow it in `_seats`.

    `pop` leaves a gap at the root, because most events schedule another one that belongs near it.
    """

    __slots__ = ("_events", "_has_gap", "_ranks", "_seats", "_turns", "size")

    def __init__(self) -> None:
        self.size = 0
        self._has_gap = False
        self._ranks = vec[i64]([_NO_RANK])
        """It has `_NO_RANK` after the last event, so that every event's sibling has a rank."""
        self._seats = vec[i64]()
        self._turns = vec[i64]()
        self._events: list[Any] = []

    def lowest(self) -> int:
        """Return the smallest rank in the heap, which is that of the next event."""
        self._close_gap()
        return self._ranks[0]

    def push(self, event: NativeEvent) -> None:
        place: i64 = 0 if self._has_gap else self.size
        if place == len(self._seats):
            self._ranks = append(self._ranks, _NO_RANK)
            self._turns = append(self._turns, 0)
            self._seats = append(self._seats, place)
            self._events.append(None)
        seat = self._seats[place]
        self._events[int(seat)] = event
        self._turns[seat] = event.turn
        self.size += 1
        if self._has_gap:
            self._sink(event.rank, seat)
        else:
            self._rise(place, event.rank, seat)

    def pop(self) -> NativeEvent:
        """Remove and return the first event."""
        self._close_gap()
        self._has_gap = True
        self.size -= 1
        first = int(self._seats[0])
        event: NativeEvent = self._events[first]
        self._events[first] = None
        return event

    def _close_gap(self) -> None:
        """Fill a gap at the root with the last event, and free the gap's seat."""
        if self._has_gap:
            last: i64 = self.size
            free = self._seats[0]
            rank = self._ranks[last]
            self._ranks[last] = _NO_RANK
            self._sink(rank, self._seats[last])
            self._seats[last] = free

    def _sink(self, rank: i64, seat: i64) -> None:
        """Put an event into the gap at the root, or as far below it as it belongs."""
        ranks = self._ranks
        seats = self._seats
        turns = self._turns
        size: i64 = self.size
        place: i64 = 0
        child: i64 = 1
        while child < size:
            left, right = ranks[child], ranks[child + 1]
            if left == right:
                left, right = turns[seats[child]], turns[seats[child + 1]]
            child += i64(right < left)  # No processor could predict a branch here.
            other = ranks[child]
            if rank < other or (rank == other and turns[seat] < turns[seats[child]]):
                break
            ranks[place] = other
            seats[place] = seats[child]
            place = child
            child = child + child + 1
        ranks[place] = rank
        seats[place] = seat
        self._has_gap = False

    def _rise(self, place: i64, rank: i64, seat: i64) -> None:
        """Put an event into the heap's gap at `place`, or as far above it as it belongs."""
        ranks = self._ranks
        seats = self._seats
        turns = self._turns
        while place:
            above = (place - 1) >> 1
            other = ranks[above]
            if other < rank or (other == rank and turns[seats[above]] < turns[seat]):
                break
            ranks[place] = other
            seats[place] = seats[above]
            place = above
        ranks[place] = rank
        seats[place] = seat


class CompiledQueue:
    """The current time in nanoseconds, and the scheduled events.

    If there are many events, the later ones wait unsorted in the pages of a calendar, which keeps
    the heap small.

    An event need not be in the queue to keep its place in the order. Its owner can take a turn at
    the moment at which it would schedule the event, and `insert` it later, before it `has_passed`.
    """

    __slots__ = (
        "_give_way",
        "_heap",
        "_numbers",
        "_opened",
        "_pages",
        "_reached_rank",
        "_reached_turn",
        "for_simpy",
        "now_ns",
        "turns",
    )

    def __init__(self, give_way: Callable[[], object]) -> None:
        self._give_way = give_way
        self.now_ns = 0
        self.turns = 0
        """The number of turns taken, which is the last one."""
        self._reached_rank = self._reached_turn = 0
        """The latest place in the order that has run. An urgent event may be behind it."""
        self.for_simpy: list[Any] = []
        """Holds a SimPy event once it is the next event, in the format of SimPy's own heap."""
        self._heap = PackedHeap()
        self._pages: dict[int, list[NativeEvent]] = {}
        """For each page number, its events."""
        self._numbers: list[int] = []
        """The page numbers, as a heap."""
        self._opened = 0
        """The page that was moved into the heap last."""

    def schedule(self, when_ns: int, event: NativeEvent, priority: int = NORMAL) -> None:
        """Add an event that is not waiting already. Raises ValueError if it is in the past."""
        if when_ns < self.now_ns:
            raise self._in_the_past(when_ns)
        if when_ns > _LATEST_NS:
            when_ns = _LATEST_NS
        # Multiply by `_RANKS` with a shift: mypyc computes large products with Python integers.
        event.rank = (when_ns << 2) + when_ns + priority + 1
        event.turn = self.turns = self.turns + 1
        if not ((self._numbers or self._heap.size > _CROWDED) and self._put_off(event)):
            self._heap.push(event)

    def take_turn(self) -> int:
        """Allocate and return the next sequence number (turn), which orders simultaneous events."""
        self.turns += 1
        return self.turns

    def insert(self, when_ns: int, turn: int, event: NativeEvent) -> None:
        """Add an event of normal priority, with a turn that was taken for it earlier."""
        if when_ns < self.now_ns:
            raise self._in_the_past(when_ns)
        event.rank = (when_ns << 2) + when_ns + NORMAL + 1
        event.turn = turn
        if not ((self._numbers or self._heap.size > _CROWDED) and self._put_off(event)):
            self._heap.push(event)

    def _in_the_past(self, when_ns: int) -> ValueError:
        return ValueError(f"an event at {when_ns} ns is before the present, {self.now_ns} ns")

    def has_passed(self, when_ns: int, turn: int) -> bool:
        """Return whether an event of normal priority with this time and turn would have started.

        The turn must have been taken before `when_ns`.
        """
        rank = (when_ns << 2) + when_ns + NORMAL + 1
        reached = self._reached_rank
        return rank < reached or (rank == reached and turn <= self._reached_turn)

    def has_simultaneous(self) -> bool:
        """Return whether the next event has normal priority and the present time.

        Call this only while an event of normal priority runs, whose page is then open.
        """
        heap = self._heap
        now_ns = self.now_ns
        return heap.size > 0 and heap.lowest() == (now_ns << 2) + now_ns + NORMAL + 1

    def take_simultaneous(self) -> list[NativeEvent]:
        """Remove all events that `has_simultaneous` would find. The caller must `insert` them."""
        events: list[NativeEvent] = []
        while self.has_simultaneous():
            events.append(self._heap.pop())
        return events

    def _put_off(self, event: NativeEvent) -> bool:
        """Keep a later event out of the heap, in the unsorted list (page) for its time range.

        Return True if this was done, which requires that the page exists or the heap is full.
        """
        number = event.rank >> _PAGE_BITS
        if number <= self._opened:
            return False
        page = self._pages.get(number)
        if page is None:
            if self._heap.size <= _CROWDED:
                return False
            page = self._pages[number] = []
            heappush(self._numbers, number)
        page.append(event)
        return True

    def at(
        self, when_ns: int, act: Callable[[Any], None], value: Any = None, priority: int = NORMAL
    ) -> None:
        """Call `act(value)` at `when_ns`, not before now.

        Calls of one instant run by priority, then in the order in which they were scheduled.
        """
        self.schedule(when_ns, NativeCall(act, value), priority)

    def next_ns(self) -> int | None:
        """Return the time of the next event, or None if no event is scheduled."""
        heap = self._heap
        numbers = self._numbers
        if numbers and (not heap.size or numbers[0] <= heap.lowest() >> _PAGE_BITS):
            self._open_page()
        return heap.lowest() // _RANKS if heap.size else None

    def pop(self) -> NativeEvent:
        """Remove the next event and move the time to it. `next_ns` must have found one."""
        event = self._heap.pop()
        rank = event.rank
        self.now_ns = rank // _RANKS
        if rank >= self._reached_rank:
            self._reached_rank = rank
            self._reached_turn = event.turn
        return event

    def _open_page(self) -> None:
        """Move the deferred events of the earliest time range (page) into the heap."""
        self._opened = heappop(self._numbers)
        for event in self._pages.pop(self._opened):
            self._heap.push(event)

    def run_until_simpy_event(self) -> None:
        """Run all events before SimPy's next one; time moves with them."""
        heap = self._heap
        numbers = self._numbers
        count = 0
        while heap.size or numbers:
            count += 1
            if not count % _EVENTS_PER_TURN:
                self._give_way()
            if numbers and (not heap.size or numbers[0] <= heap.lowest() >> _PAGE_BITS):
                self._open_page()
            event = heap.pop()
            rank = event.rank
            self.now_ns = rank // _RANKS
            if rank >= self._reached_rank:
                self._reached_rank = rank
                self._reached_turn = event.turn
            if isinstance(event, SimPyEvent):
                self.for_simpy.append((self.now_ns, NORMAL, 0, event.event))
                return
            event.run()
