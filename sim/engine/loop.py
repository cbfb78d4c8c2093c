"""The SimPy loop with integer nanoseconds, and the one way to put a call into it."""

from __future__ import annotations

import simpy
from simpy.events import NORMAL, URGENT, Event, EventPriority

from sim.engine.event_queue import EventQueue, SimPyEvent

LAST = EventPriority(2)
"""Priority of what comes after everything else of an instant."""


def _give_way() -> None:
    """Return nothing and change nothing.

    On entering an interpreted function Python hands its lock to a thread that waits for it.
    Compiled code never does, so the event queue calls this to let the agents' thread run.
    """


class Loop(simpy.Environment):
    """SimPy's environment; `now` is an integer number of nanoseconds.

    SimPy's events and ours share one heap, in one order.
    """

    def __init__(self) -> None:
        self.queue = EventQueue(_give_way)
        self.at = self.queue.at
        super().__init__(initial_time=0)
        self._queue = self.queue.for_simpy

    @property
    def now(self) -> int:
        return self.queue.now_ns

    @property
    def _now(self) -> int:
        return self.queue.now_ns

    @_now.setter
    def _now(self, now_ns: int) -> None:
        self.queue.now_ns = now_ns

    def schedule(self, event: Event, priority: EventPriority = NORMAL, delay: float = 0) -> None:
        """Schedule an event of SimPy's; `delay` is an integer number of nanoseconds."""
        self.queue.schedule(self.queue.now_ns + int(delay), SimPyEvent(event), priority)

    def run_before(self, when_ns: int) -> None:
        """Run all events before `when_ns`, as `run(until=...)` does, without its exception."""
        if when_ns <= self.queue.now_ns:
            raise ValueError(f"{when_ns} ns is not after the present, {self.queue.now_ns} ns")
        end = Event(self)
        end._ok, end._value = True, None
        self.queue.schedule(when_ns, SimPyEvent(end), URGENT)
        while not end.processed:
            self.step()

    def step(self) -> None:
        """Process the next event of SimPy's, and every event of ours before it."""
        self.queue.run_until_simpy_event()
        super().step()
