"""Schedule the engine's messages, timers and faults as SimPy events, in SimPy's own heap.

SimPy orders events by time, then by priority, and then by an id that counts the calls of
`Environment.schedule`. The engine calls that id the *turn* of an event.

Events are scheduled with `Environment.schedule` and processed by `Environment.step`. Three things
have no public interface in SimPy, so this module uses the environment's heap and counter for them:
taking a turn ahead of its event, knowing the turn of the running event, and reordering the events
of one instant. No other module does.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from typing import Any

from simpy import Environment, Event
from simpy.events import NORMAL, EventPriority


class EngineEvent(Event):
    """A SimPy event whose callback is its own method `run`. It can be scheduled repeatedly.

    Like a `simpy.Timeout`, it has succeeded from the start. The queue gives it its environment and
    its callback, so a subclass does not call `Event.__init__`.
    """

    __slots__ = ("callbacks", "env", "turn")
    _ok = True
    _value: Any = None
    turn: int
    """The turn that it had in the queue, once `take_simultaneous` has removed it."""

    def run(self) -> None:
        """Handle the event at its scheduled time."""
        raise NotImplementedError


class EngineCall(EngineEvent):
    """Calls `act` with the value of the event."""

    __slots__ = ("_act", "_value")

    def __init__(self, act: Callable[[Any], None], value: Any) -> None:
        self._act = act
        self._value = value

    def run(self) -> None:
        self._act(self._value)


class SimPyQueue:
    """The current time in nanoseconds, and the scheduled events of one SimPy environment.

    An event need not be in the heap to keep its place in the order. Its owner can take a turn at
    the moment at which it would schedule the event, and `insert` it later, before it `has_passed`.
    """

    __slots__ = ("_env", "_heap", "_reached", "now_ns")

    def __init__(self, env: Environment) -> None:
        self._env = env
        self._heap: list[Any] = env._queue
        """SimPy's heap, whose entries are (time, priority, turn, event)."""
        self._reached: tuple[Any, ...] = ()
        """The latest entry in the order that has run. An urgent event may be behind it."""
        self.now_ns = 0
        """The time of the environment. An attribute is much faster to read than its property."""

    def schedule(self, when_ns: int, event: EngineEvent, priority: EventPriority = NORMAL) -> None:
        """Add an event that is not waiting already. Raises ValueError if it is in the past."""
        if when_ns < self.now_ns:
            raise self._in_the_past(when_ns)
        event.env = self._env
        event.callbacks = [type(event).run]
        Environment.schedule(self._env, event, priority, when_ns - self.now_ns)

    def at(
        self,
        when_ns: int,
        act: Callable[[Any], None],
        value: Any = None,
        priority: EventPriority = NORMAL,
    ) -> None:
        """Call `act(value)` at `when_ns`, not before now.

        Calls of one instant run by priority, then in the order in which they were scheduled.
        """
        self.schedule(when_ns, EngineCall(act, value), priority)

    def step(self) -> None:
        """Note the place of the next event in the order, and let SimPy process it."""
        if self._heap:
            entry = self._heap[0]
            self.now_ns = entry[0]
            if entry > self._reached:
                self._reached = entry
        Environment.step(self._env)

    def take_turn(self) -> int:
        """Return the turn that an event would get if it were scheduled now, and use it up."""
        return next(self._env._eid)

    @property
    def turns(self) -> int:
        """The number of turns taken."""
        taken = self.take_turn()
        self._env._eid = count(taken)  # A counter can only be read by advancing it.
        return taken

    def insert(self, when_ns: int, turn: int, event: EngineEvent) -> None:
        """Add an event of normal priority, with a turn that was taken for it earlier."""
        if when_ns < self.now_ns:
            raise self._in_the_past(when_ns)
        event.env = self._env
        event.callbacks = [type(event).run]
        heappush(self._heap, (when_ns, NORMAL, turn, event))

    def _in_the_past(self, when_ns: int) -> ValueError:
        return ValueError(f"an event at {when_ns} ns is before the present, {self.now_ns} ns")

    def has_passed(self, when_ns: int, turn: int) -> bool:
        """Return whether an event of normal priority with this time and turn would have started.

        The turn must have been taken before `when_ns`.
        """
        return (when_ns, NORMAL, turn) <= self._reached

    def has_simultaneous(self) -> bool:
        """Return whether the next event has normal priority and the present time."""
        heap = self._heap
        return heap[0][0] == self.now_ns and heap[0][1] == NORMAL if heap else False

    def take_simultaneous(self) -> list[EngineEvent]:
        """Remove the engine's events that `has_simultaneous` would find.

        The caller must `insert` them again. The events of SimPy processes stay in the heap.
        """
        entries = []
        while self.has_simultaneous():
            entries.append(heappop(self._heap))
        taken = []
        for entry in entries:
            _, _, turn, event = entry
            if isinstance(event, EngineEvent):
                event.turn = turn
                taken.append(event)
            else:
                heappush(self._heap, entry)
        return taken
