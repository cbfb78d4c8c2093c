"""The event loop: a SimPy environment whose time is in nanoseconds.

Every message, timer, fault and time step of the agents is a `simpy.Event` in this environment,
beside the processes of compliance and users' own processes. The engine schedules its events at
absolute times, through `Loop.at` and `Loop.queue`.

With compiled validators, `Loop` is a `CompiledLoop` instead, which gives the same results.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

import simpy
from simpy.events import NORMAL, URGENT, Event, EventPriority

from sim.compiled.arrays import IS_PACKED
from sim.engine.events.simpy_queue import SimPyQueue

__all__ = ["LAST", "Loop", "SimPyLoop"]

LAST = EventPriority(2)
"""The priority of events that come after all others of their instant."""


class SimPyLoop(simpy.Environment):
    """A SimPy environment in which one unit of time is a nanosecond.

    `now` is an integer, except in a process that has waited for a fraction of a nanosecond.
    """

    def __init__(self) -> None:
        super().__init__(initial_time=0)
        self.queue = SimPyQueue(self)
        self.at = self.queue.at
        self.step = self.queue.step  # type: ignore[method-assign]

    def schedule(self, event: Event, priority: EventPriority = NORMAL, delay: float = 0) -> None:
        """Schedule an event of a process. A delay such as `1e9` leaves the time an integer."""
        is_whole = delay != inf and delay == int(delay)
        super().schedule(event, priority, int(delay) if is_whole else delay)

    def run_before(self, when_ns: int) -> None:
        """Process all events before `when_ns`. It equals `run(until=when_ns)`, but is faster."""
        if when_ns <= self.now:
            raise ValueError(f"{when_ns} ns is not after the present, {self.now} ns")
        ended: list[None] = []
        self.at(when_ns, ended.append, priority=URGENT)
        while not ended:
            self.step()  # A process may wrap it at any time, as SimPy's recipe for tracing does.


if TYPE_CHECKING or IS_PACKED:
    from sim.engine.events.compiled_loop import CompiledLoop as Loop
else:
    Loop = SimPyLoop
