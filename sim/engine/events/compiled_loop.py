"""The event loop of compiled runs: a SimPy environment around the compiled queue.

SimPy's own events (timeouts, processes, resources) and the engine's lighter events share that queue
and one order. SimPy processes only the former: the workflows of compliance, and users' own
processes. The queue runs messages, timers and faults itself, so that they stay in machine code.
"""

from __future__ import annotations

from heapq import heappop, heappush
from math import ceil, inf

import simpy
from simpy.core import EmptySchedule
from simpy.events import NORMAL, URGENT, Event, EventPriority

from sim.engine.events.compiled_queue import CompiledQueue, NativeEvent, SimPyEvent

_FIRST = -1
"""An event between two nanoseconds waits in the queue at the later one, with this priority."""


def _give_way() -> None:
    """Do nothing, in interpreted code.

    On entering an interpreted function, Python hands the GIL to a thread that waits for it.
    Compiled code never does, so the event queue calls this to let the agents' thread run.
    """


class CompiledLoop(simpy.Environment):
    """A SimPy environment in which one unit of time is a nanosecond.

    `now` is an integer, except during a SimPy event whose delay was not a whole number.
    """

    def __init__(self) -> None:
        self.queue = CompiledQueue(_give_way)
        self.at = self.queue.at
        self._fraction: float = 0
        """The exact time during an event between two nanoseconds, otherwise 0."""
        self._between: list[tuple[float, int, int, Event]] = []
        """A heap of such events. The queue holds a `SimPyEvent(None)` in place of each."""
        self._scheduled_between = 0
        super().__init__(initial_time=0)
        self._queue = self.queue.for_simpy

    @property
    def now(self) -> int:
        """The current simulated time in nanoseconds."""
        return self._fraction or self.queue.now_ns  # type: ignore[return-value]

    @property
    def _now(self) -> int:
        return self.now

    @_now.setter
    def _now(self, now_ns: int) -> None:
        """Ignore SimPy's updates of the time, which the queue has made already."""

    def schedule(self, event: Event, priority: EventPriority = NORMAL, delay: float = 0) -> None:
        """Schedule one of SimPy's events after `delay` nanoseconds."""
        when = self.now + delay
        if when == inf:
            return
        if when == int(when):
            self.queue.schedule(int(when), SimPyEvent(event), priority)
            return
        self._scheduled_between += 1
        heappush(self._between, (when, priority, self._scheduled_between, event))
        self.queue.schedule(ceil(when), SimPyEvent(None), _FIRST)

    def peek(self) -> float:
        """Return the time of the next event of either kind, or infinity if there is none."""
        if self._queue:
            return self.now
        next_ns = self.queue.next_ns()
        if next_ns is None:
            return inf
        return min(self._between[0][0], next_ns) if self._between else next_ns

    def step(self) -> None:
        """Process the next event of either kind. Raises EmptySchedule if there is none."""
        if not self._queue:
            self._take_next()
        if isinstance(self._queue[0][-1], Event):
            super().step()
        else:
            self._queue.pop()[-1].run()

    def run_before(self, when_ns: int) -> None:
        """Process all events before `when_ns`. It equals `run(until=when_ns)`, but is faster."""
        if when_ns <= self.queue.now_ns:
            raise ValueError(f"{when_ns} ns is not after the present, {self.queue.now_ns} ns")
        end = Event(self)
        end._ok = True
        end._value = None
        self.queue.schedule(when_ns, SimPyEvent(end), URGENT)
        while not end.processed:
            if "step" in vars(self):  # A tracer has wrapped it, and wants to see every event.
                self._take_next()
            else:
                self._fraction = 0
                self.queue.run_until_simpy_event()
                self._make_next(self._queue.pop()[-1])
            self.step()

    def _take_next(self) -> None:
        """Move the queue's next event to where SimPy's `step` takes it from."""
        if self.queue.next_ns() is None:
            raise EmptySchedule
        self._fraction = 0
        queued = self.queue.pop()
        self._make_next(queued.event if isinstance(queued, SimPyEvent) else queued)

    def _make_next(self, event: Event | NativeEvent | None) -> None:
        """Put an event into SimPy's own heap. None stands for the next one in `_between`."""
        if event is None:
            self._fraction, _, _, event = heappop(self._between)
        self._queue.append((self.now, NORMAL, 0, event))  # type: ignore[arg-type]
