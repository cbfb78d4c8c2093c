"""The event queue: what is due when, in SimPy's order.

Events of one instant run by priority, then in the order in which they were scheduled. Most events
are `QueuedEvent`s, which lack what only SimPy's processes need: a value, success, callbacks. They
share one heap with SimPy's own events. Must not know: SimPy.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final

NORMAL: Final = 1
"""Default priority; the value of SimPy's constant."""
_RANKS: Final = 5
"""Priorities from -1 to 3. Odd, so that keys of round times spread over a hash table."""
_CROWDED: Final = 1024
"""Keys in the heap from which on later events wait outside it: more would not fit a CPU's cache."""
_PAGE_BITS: Final = 20
"""Low bits of a key that the events of one page may differ in: 0.2 ms."""
_EVENTS_A_TURN: Final = 32
"""Events between two calls of `give_way`."""
_push: Final[Any] = heappush
_pop: Final[Any] = heappop
_LINE: Final[Any] = deque
"""Compiled code looks up a name at each use, unless it is final."""


class QueuedEvent:
    """Something that runs once for each time it is scheduled."""

    __slots__ = ()

    def run(self) -> None:
        """Do what is due now."""
        raise NotImplementedError


class QueuedCall(QueuedEvent):
    """Calls `act(value)`."""

    __slots__ = ("_act", "_value")

    def __init__(self, act: Callable[[Any], None], value: Any) -> None:
        self._act = act
        self._value = value

    def run(self) -> None:
        self._act(self._value)


class EventQueue:
    """The present in nanoseconds, and the events to come.

    The heap holds bare integers, time and priority in one: they compare several times as fast as
    tuples. Events of one key wait in a line. Where there are many, later ones wait unsorted in the
    pages of a calendar, which keeps the heap small.
    """

    __slots__ = (
        "_first",
        "_give_way",
        "_keys",
        "_numbers",
        "_opened",
        "_pages",
        "for_simpy",
        "now_ns",
    )

    def __init__(self, give_way: Callable[[], object]) -> None:
        self._give_way = give_way
        self.now_ns = 0
        self.for_simpy: list[Any] = []
        """SimPy's event once it is the next of all, in the form of SimPy's own heap."""
        self._keys: list[Any] = []
        self._first: dict[Any, Any] = {}
        """By key: its event, or the line of them."""
        self._pages: dict[int, list[Any]] = {}
        """By number: keys and events in turn, in the order in which they were scheduled."""
        self._numbers: list[int] = []
        """Of the pages, as a heap."""
        self._opened = 0
        """The page that was moved into the heap last."""

    def schedule(self, when_ns: int, event: Any, priority: int = NORMAL) -> None:
        """Add an event, ours or SimPy's, not before now. It must not be waiting already."""
        # Times `_RANKS`: compiled, a product beyond 32 bits would go through Python's integers.
        rank = (when_ns << 2) + when_ns + priority + 1
        if (self._numbers or len(self._keys) > _CROWDED) and self._put_off(rank, event):
            return
        self._enter(rank, event)

    def _put_off(self, rank: int, event: Any) -> bool:
        """Add an event to its page, if that is there or called for; return whether it was."""
        number = rank >> _PAGE_BITS
        page = self._pages.get(number)
        if page is None:
            if len(self._keys) <= _CROWDED or number <= self._opened:
                return False
            page = self._pages[number] = []
            _push(self._numbers, number)
        page.append(rank)
        page.append(event)
        return True

    def _open_page(self) -> None:
        self._opened = _pop(self._numbers)
        page = self._pages.pop(self._opened)
        for place in range(0, len(page), 2):
            self._enter(page[place], page[place + 1])

    def _enter(self, key: Any, event: Any) -> None:
        first = self._first.setdefault(key, event)
        if first is event:
            _push(self._keys, key)
        elif type(first) is _LINE:
            first.append(event)
        else:
            self._first[key] = deque((first, event))

    def at(
        self, when_ns: int, act: Callable[[Any], None], value: Any = None, priority: int = NORMAL
    ) -> None:
        """Call `act(value)` at `when_ns`, not before now.

        Calls of one instant run by priority, then in the order in which they were scheduled.
        """
        self.schedule(when_ns, QueuedCall(act, value), priority)

    def run_until_simpy_event(self) -> None:
        """Run all events before SimPy's next one; time moves with them."""
        keys, first, take = self._keys, self._first, self._first.pop
        numbers = self._numbers
        count = 0
        while keys or numbers:
            count += 1
            if not count % _EVENTS_A_TURN:
                self._give_way()
            if numbers and (not keys or numbers[0] <= int(keys[0]) >> _PAGE_BITS):
                self._open_page()
            key = keys[0]
            event = take(key)
            if type(event) is _LINE:
                line, event = event, event.popleft()
                if line:
                    first[key] = line
                else:
                    _pop(keys)
            else:
                _pop(keys)
            rank: int = key
            self.now_ns = rank // _RANKS
            if not isinstance(event, QueuedEvent):
                self.for_simpy.append((self.now_ns, NORMAL, 0, event))
                return
            event.run()
