"""Run the agent model ahead of the validators in a second thread.

The thread and its caller wait for each other several times per simulated second. Instead of idling,
the one that waits draws the arrivals of later time steps, which depend on neither.

The first half of a time step covers the stages up to the closing of transaction batches, which is
all that the validators wait for.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from threading import Lock
from typing import Any, TypeAlias, TypeVar

from sim.world.agents.kinds import GRID_NS
from sim.world.agents.workload import Arrivals
from sim.world.chance import I64

T = TypeVar("T")
Halves: TypeAlias = tuple[Callable[[int, int], I64 | None], Callable[[int, int], None]]
"""The two functions that simulate a time step: the part that the caller waits for, and the rest.
The first returns None if it declines the step, which the caller must then simulate itself."""

_STEPS_KEPT = 12
"""The largest number of time steps that are drawn in advance: a little more than one second."""


class WorkAhead:
    """Arrivals drawn in advance and time steps being simulated, which the caller has yet to use."""

    def __init__(self, draw: Callable[[int], Arrivals]) -> None:
        self._draw = draw
        self._drawn: dict[int, Arrivals] = {}
        self._taken = self._next = 0
        """The first time step not yet handed out, and the first not yet drawn."""
        self._drawing = Lock()
        self._thread = ThreadPoolExecutor(1, "agents")
        self._submitted: deque[Future[I64 | None]] = deque()
        self._solving: deque[Future[None]] = deque()
        self._idling: Future[None] | None = None
        self._round = 0
        """Incremented to tell the thread to stop drawing."""

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self._draw,)

    def arrivals(self, number: int) -> Arrivals:
        """Return the arrivals of a time step. Steps must be requested in order."""
        if number not in self._drawn:
            with self._drawing:
                if number not in self._drawn:
                    self._drawn[number] = self._draw(number)
                    self._next = number + 1
        self._taken = number + 1
        return self._drawn.pop(number)

    def discard_arrivals(self) -> None:
        """Stop drawing and discard what was drawn in advance, because the workload will change."""
        self._round += 1
        if self._idling is not None:
            self._idling.result()
        self._drawn.clear()
        self._next = self._taken

    def solve(self, halves: Halves, from_ns: int, to_ns: int) -> None:
        """Start simulating the time steps between two times in the thread."""
        self._round += 1
        for t0 in range(from_ns, to_ns, GRID_NS):
            self._submitted.append(Future())
            self._solving.append(self._thread.submit(_run_step, halves, t0, self._submitted[-1]))
        self._idling = self._thread.submit(self._draw_while_idle, self._round)

    def take_batches(self) -> I64:
        """Wait for the first half of the next time step, and return the batches that it closed."""
        self.wait_for_next()
        closed = self._submitted.popleft().result()
        assert closed is not None, "the thread has declined this time step"
        return closed

    def has_declined(self) -> bool:
        """Return whether the thread has declined the next time step, and so all later ones."""
        self.wait_for_next()
        if self._submitted[0].result() is not None:
            return False
        self.join()
        self._submitted.clear()
        return True

    def wait_for_next(self) -> None:
        """Wait for the first half of the next time step, and raise any error up to that point."""
        self._draw_until_done(self._submitted[0])
        while self._solving and self._solving[0].done():
            self._solving.popleft().result()

    def join(self) -> None:
        """Wait until all submitted time steps have been simulated."""
        while self._solving:
            self._draw_until_done(self._solving.popleft())

    def _draw_until_done(self, work: Future[T]) -> T:
        """Draw the workload of later steps while waiting for `work`; return its result."""
        while not work.done() and self._draw_next():
            pass
        return work.result()

    def _draw_while_idle(self, number: int) -> None:
        """Draw the workload of later steps until the round with this `number` ends."""
        while self._round == number and self._draw_next():
            pass

    def _draw_next(self) -> bool:
        """Draw the arrivals of one more time step. Return False if no more are needed."""
        with self._drawing:
            if not self._taken or len(self._drawn) >= _STEPS_KEPT:
                return False
            try:
                self._drawn[self._next] = self._draw(self._next)
            except ValueError:  # Too many arrivals: an error only if the run reaches this step.
                return False
            self._next += 1
            return True


def _run_step(halves: Halves, t0: int, submitted: Future[I64 | None]) -> None:
    """Run the first half of the step at `t0`, report it in `submitted`, then run the second."""
    first, second = halves
    try:
        submitted.set_result(first(t0, t0 + GRID_NS))
    except BaseException as error:
        submitted.set_exception(error)
    else:
        if submitted.result() is not None:
            second(t0, t0 + GRID_NS)
