"""The event queue, which orders events as SimPy does.

Events of one instant run by priority, then in the order in which they were scheduled. Most events
are `QueuedEvent`s, which lack what only SimPy's processes need: a value, a success flag and
callbacks. They share one heap with SimPy's own events. This module does not import SimPy.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final

from sim.compiled.finder import is_native

NORMAL: Final = 1
"""Default priority; the value of SimPy's constant."""
_RANKS: Final = 5
"""The number of priorities, -1 to 3. It is odd, so that round times spread over a hash table."""
_CROWDED: Final = 1024
"""Heap size above which later events wait in pages; a larger heap would not fit the CPU cache."""
_PAGE_BITS: Final = 20
"""The ranks within one page differ only in this many low bits, which span 0.2 ms."""
_EVENTS_PER_TURN: Final = 32
"""Events between two calls of `give_way`."""


class QueuedEvent:
    """Something that runs once for each time it is scheduled.

    While it waits, `rank` encodes its time and priority, and `turn` orders events of equal rank.
    """

    __slots__ = ("rank", "turn")
    rank: int
    turn: int

    def run(self) -> None:
        """Handle the event at its scheduled time."""
        raise NotImplementedError


class QueuedCall(QueuedEvent):
    """Calls `act(value)`."""

    __slots__ = ("_act", "_value")

    def __init__(self, act: Callable[[Any], None], value: Any) -> None:
        self._act = act
        self._value = value

    def run(self) -> None:
        self._act(self._value)


class SimPyEvent(QueuedEvent):
    """Holds the place of one of SimPy's own events."""

    __slots__ = ("event",)

    def __init__(self, event: Any) -> None:
        self.event = event


class EventHeap:
    """The interpreted heap, ordered by rank and then by arrival. `keys` has the lowest rank first.

    It uses `heapq` on bare integers, which compare several times as fast as tuples. Events of equal
    rank wait in a FIFO queue.
    """

    __slots__ = ("_first", "keys")

    def __init__(self) -> None:
        self.keys: list[Any] = []
        self._first: dict[int, Any] = {}
        """For each rank, its only event or the queue of its events."""

    def lowest(self) -> int:
        rank: int = self.keys[0]
        return rank

    def push(self, event: QueuedEvent) -> None:
        first = self._first.setdefault(event.rank, event)
        if first is event:
            heappush(self.keys, event.rank)
        elif type(first) is deque:
            first.append(event)
        else:
            self._first[event.rank] = deque((first, event))

    def pop(self) -> QueuedEvent:
        rank = self.keys[0]
        first = self._first.pop(rank)
        event: QueuedEvent = first.popleft() if type(first) is deque else first
        if first is not event and first:
            self._first[rank] = first
        else:
            heappop(self.keys)
        return event


class CompiledHeap(EventHeap):
    """The heap for compiled code, which compares two fields faster than `heapq` compares integers.

    With 150 validators, using `EventHeap` in compiled code costs 6 % of a run, and using this class
    in interpreted code costs 13 %.
    """

    __slots__ = ("_turns",)

    def __init__(self) -> None:
        super().__init__()
        self._turns = 0

    def lowest(self) -> int:
        first: QueuedEvent = self.keys[0]
        return first.rank

    def push(self, event: QueuedEvent) -> None:
        self._turns = event.turn = self._turns + 1
        self.keys.append(event)
        _rise(self.keys, len(self.keys) - 1, event)

    def pop(self) -> QueuedEvent:
        """Remove and return the first event.

        The gap moves down to a leaf, as in `heapq`, because the last event mostly belongs there.
        """
        events: list[QueuedEvent] = self.keys
        first, last = events[0], events.pop()
        size, place, child = len(events), 0, 1
        while child < size:
            if child + 1 < size and _precedes(events[child + 1], events[child]):
                child += 1
            events[place] = events[child]
            place, child = child, child + child + 1
        if size:
            _rise(events, place, last)
        return first


def _rise(events: list[QueuedEvent], place: int, event: QueuedEvent) -> None:
    """Put an event into a heap's gap at `place`, or as far above it as it belongs."""
    while place and _precedes(event, above := events[(place - 1) >> 1]):
        events[place] = above
        place = (place - 1) >> 1
    events[place] = event


def _precedes(one: QueuedEvent, other: QueuedEvent) -> bool:
    return one.rank < other.rank or (one.rank == other.rank and one.turn < other.turn)


class EventQueue:
    """The current time in nanoseconds, and the scheduled events.

    If there are many events, the later ones wait unsorted in the pages of a calendar, which keeps
    the heap small.
    """

    __slots__ = ("_give_way", "_heap", "_numbers", "_opened", "_pages", "for_simpy", "now_ns")

    def __init__(self, give_way: Callable[[], object]) -> None:
        self._give_way = give_way
        self.now_ns = 0
        self.for_simpy: list[Any] = []
        """Holds a SimPy event once it is the next event, in the format of SimPy's own heap."""
        self._heap = CompiledHeap() if is_native(EventHeap) else EventHeap()
        self._pages: dict[int, list[QueuedEvent]] = {}
        """For each page number, its events in the order in which they were scheduled."""
        self._numbers: list[int] = []
        """The page numbers, as a heap."""
        self._opened = 0
        """The page that was moved into the heap last."""

    def schedule(self, when_ns: int, event: QueuedEvent, priority: int = NORMAL) -> None:
        """Add an event, not before now. It must not be waiting already."""
        # Multiply by `_RANKS` with a shift: mypyc computes large products with Python integers.
        event.rank = (when_ns << 2) + when_ns + priority + 1
        if not ((self._numbers or len(self._heap.keys) > _CROWDED) and self._put_off(event)):
            self._heap.push(event)

    def _put_off(self, event: QueuedEvent) -> bool:
        """Keep a later event out of the heap, in the unsorted list (page) for its time range.

        Return True if this was done, which requires that the page exists or the heap is full.
        """
        number = event.rank >> _PAGE_BITS
        if number <= self._opened:
            return False
        page = self._pages.get(number)
        if page is None:
            if len(self._heap.keys) <= _CROWDED:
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
        self.schedule(when_ns, QueuedCall(act, value), priority)

    def next_ns(self) -> int | None:
        """Return the time of the next event, or None if no event is scheduled."""
        heap, numbers = self._heap, self._numbers
        if numbers and (not heap.keys or numbers[0] <= heap.lowest() >> _PAGE_BITS):
            self._open_page()
        return heap.lowest() // _RANKS if heap.keys else None

    def pop(self) -> QueuedEvent:
        """Remove the next event and move the time to it. `next_ns` must have found one."""
        event = self._heap.pop()
        self.now_ns = event.rank // _RANKS
        return event

    def _open_page(self) -> None:
        """Move the deferred events of the earliest time range (page) into the heap."""
        self._opened = heappop(self._numbers)
        for event in self._pages.pop(self._opened):
            self._heap.push(event)

    def run_until_simpy_event(self) -> None:
        """Run all events before SimPy's next one; time moves with them."""
        heap, numbers, count = self._heap, self._numbers, 0
        while heap.keys or numbers:
            count += 1
            if not count % _EVENTS_PER_TURN:
                self._give_way()
            if numbers and (not heap.keys or numbers[0] <= heap.lowest() >> _PAGE_BITS):
                self._open_page()
            event = heap.pop()
            self.now_ns = event.rank // _RANKS
            if isinstance(event, SimPyEvent):
                self.for_simpy.append((self.now_ns, NORMAL, 0, event.event))
                return
            event.run()
