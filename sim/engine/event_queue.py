"""The event queue: what is due when, in SimPy's order.

Events of one instant run by priority, then in the order in which they were scheduled. Most events
are `QueuedEvent`s, which lack what only SimPy's processes need: a value, success, callbacks. They
share one heap with SimPy's own events. Must not know: SimPy.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final

NORMAL: Final = 1
"""Default priority; the value of SimPy's constant."""
_SMALL: Final = 256
_BUCKET: Final = -(1 << 16)
"""Rounds a time down to the start of its bucket, of 66 us."""
_NEVER: Final = 1 << 61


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
    """The present in nanoseconds, and a heap of (time, priority, sequence, event).

    While many events wait, later ones lie unsorted in buckets of time: the heap stays in the cache.
    """

    __slots__ = ("_bucket_ns", "_buckets", "_sequence", "_starts", "heap", "now_ns")

    def __init__(self) -> None:
        self.now_ns = 0
        self.heap: list[tuple[Any, ...]] = []
        self._sequence = 0
        self._buckets: dict[int, list[tuple[Any, ...]]] = {}
        self._starts: list[int] = []
        self._bucket_ns = _NEVER
        """When the earliest bucket starts."""

    def schedule(self, when_ns: int, event: Any, priority: int = NORMAL) -> None:
        """Add an event, ours or SimPy's, not before now."""
        self._sequence = number = self._sequence + 1
        entry: tuple[Any, ...] = (when_ns, priority, number, event)
        if len(self.heap) < _SMALL or (start_ns := when_ns & _BUCKET) <= self.now_ns:
            heappush(self.heap, entry)
        elif (bucket := self._buckets.get(start_ns)) is not None:
            bucket.append(entry)
        else:
            self._buckets[start_ns] = [entry]
            heappush(self._starts, start_ns)
            self._bucket_ns = self._starts[0]

    def _open_bucket(self) -> None:
        for entry in self._buckets.pop(heappop(self._starts)):
            heappush(self.heap, entry)
        self._bucket_ns = self._starts[0] if self._starts else _NEVER

    def at(
        self, when_ns: int, act: Callable[[Any], None], value: Any = None, priority: int = NORMAL
    ) -> None:
        """Call `act(value)` at `when_ns`, not before now.

        Calls of one instant run by priority, then in the order in which they were scheduled.
        """
        self.schedule(when_ns, QueuedCall(act, value), priority)

    def run_until_simpy_event(self) -> None:
        """Run all events before SimPy's next one; time moves with them."""
        heap = self.heap
        while heap or self._starts:
            if self._starts and (not heap or heap[0][0] >= self._bucket_ns):
                self._open_bucket()
            entry = heappop(heap)
            event = entry[3]
            if not isinstance(event, QueuedEvent):
                heappush(heap, entry)
                return
            self.now_ns = entry[0]
            event.run()
