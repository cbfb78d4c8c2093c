"""Supervise tasks on workers, whatever the tasks do and wherever the workers are.

When a worker dies, its task is given out again, a bounded number of times. A task that exceeds its
time limit is ended. Results arrive in the order in which tasks end. The workers themselves come
from `sim.study.slots` (this machine) or `sim.study.dask_cluster`.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from concurrent.futures import FIRST_COMPLETED, CancelledError, Future, wait
from dataclasses import dataclass, field
from typing import Any, Generic, Protocol, TypeVar

from sim.cgroups import cores as cores
from sim.study.dask_cluster import DaskSlots
from sim.study.dask_cluster import dask_slots as dask_slots
from sim.study.memory_budget import MemoryBudget as MemoryBudget
from sim.study.memory_budget import available_memory_bytes as available_memory_bytes
from sim.study.slots import ExecutorLost as ExecutorLost
from sim.study.slots import InProcessSlot as InProcessSlot
from sim.study.slots import WorkerSlot as WorkerSlot
from sim.study.slots import local_slots as local_slots

T = TypeVar("T", bound=Hashable)
R = TypeVar("R")
Gathered = TypeVar("Gathered", contravariant=True)

_HOPELESS = 4
"""Supervision gives up when this many times `attempts` workers per slot have died in a row."""
LOOK_EVERY_S = 0.2
"""Wall-clock time between two checks of time limits and stop requests, and progress reports."""


class TaskError(Exception):
    """Says in one sentence why a task has no result. Unlike some errors, it can be pickled."""


class TaskSource(Protocol[T, Gathered]):
    """Provides tasks and receives their results, both in the supervising thread."""

    def next(self) -> T | None:
        """Return the next task; None if there is none until another result arrives."""
        ...

    def on_result(self, task: T, result: Gathered) -> None:
        """Take a result, which may lead to further tasks."""
        ...

    def on_failure(self, task: T, reason: str) -> None:
        """Record that a task has no result, and why."""
        ...


@dataclass(slots=True, eq=False)
class _Running(Generic[T]):
    task: T
    slot: WorkerSlot
    future: Future[Any]
    since: float


@dataclass(eq=False, kw_only=True)
class Supervisor(Generic[T, R]):
    """Run the tasks of a source through `work` on `slots`, and count the outcomes.

    Tasks must be hashable and distinct. The slots are left open.
    """

    source: TaskSource[T, R]
    slots: Sequence[WorkerSlot]
    work: Callable[[T], R]
    time_limit_s: float | None = None
    """The wall-clock time that a task may take; None for no limit."""
    grace_s: float = 0.0
    """Extra time for a task to end by itself before its worker is killed."""
    attempts: int = 3
    """How many workers may die on a task, without a new checkpoint, before the task fails."""
    width: Callable[[], int] | None = None
    """How many tasks may run at once, which may fall when they turn out to need more memory; None
    for all slots."""
    stop: Callable[[], bool] = lambda: False
    look: Callable[[Supervisor[T, R]], None] = lambda _: None
    """Called several times per second."""
    saves: Callable[[T], bool] = lambda _: False
    """Whether a running task will save its work once `stop()` is true, and so is waited for."""
    checkpoint: Callable[[T], Hashable] = lambda _: None
    """Identifies the state from which a task would resume."""

    tasks: int = field(default=0, init=False)
    """Tasks that have a result."""
    broken: int = field(default=0, init=False)
    """Workers that died."""
    overdue: int = field(default=0, init=False)
    """Tasks that took longer than their time."""
    busy_s: float = field(default=0.0, init=False)
    """Time during which slots had a task, summed over slots."""
    open_s: float = field(default=0.0, init=False)
    """Time during which slots existed, summed over slots."""
    most_slots: int = field(default=0, init=False)
    """The largest number of slots at one time; the slots of a cluster come and go."""
    wall_s: float = field(default=0.0, init=False)

    def __post_init__(self) -> None:
        self._running: list[_Running[T]] = []
        self._again: list[T] = []
        self._deaths = Counter[tuple[T, Hashable]]()
        self._in_a_row = 0

    @property
    def in_hand(self) -> list[tuple[T, float]]:
        """The running tasks, each with the wall-clock seconds since it was given out."""
        now = time.monotonic()
        return [(each.task, now - each.since) for each in self._running]

    @property
    def occupancy(self) -> float:
        """Share of the slots' time during which they had a task, 0 to 1."""
        return min(1.0, self.busy_s / self.open_s) if self.open_s else 0.0

    def run(self) -> None:
        """Return when every task has ended, or when `stop()` is true and tasks have saved.

        Raises ExecutorLost, and any OSError of a task: if the disk is full or a folder is gone,
        the next task would fail too.
        """
        started = time.monotonic()
        try:
            while self.step():
                self._count_slot_time(started)
        finally:
            self._count_slot_time(started)
            self.busy_s += sum(seconds for _, seconds in self.in_hand)

    def _count_slot_time(self, started: float) -> None:
        """Update the elapsed wall time, and add the slot-seconds available since the last call."""
        wall_s = time.monotonic() - started
        self.open_s += (wall_s - self.wall_s) * len(self.slots)
        self.wall_s = wall_s

    def step(self) -> bool:
        """Give out tasks and wait briefly for results; return False when nothing is left to do."""
        if isinstance(self.slots, DaskSlots):
            self.slots.refresh()
        self.most_slots = max(self.most_slots, len(self.slots))
        if not self.stop():
            self.give_out()
        elif not any(self.saves(each.task) for each in self._running):
            return False
        self.look(self)
        if not self._running:
            # Tasks are left over only while a cluster has no worker to take them.
            if not self._again and (task := self.source.next()) is not None:
                self._again.append(task)
            if self._again:
                time.sleep(LOOK_EVERY_S)
            return bool(self._again)
        futures = [each.future for each in self._running]
        wait(futures, timeout=LOOK_EVERY_S, return_when=FIRST_COMPLETED)
        for each in [each for each in self._running if each.future.done()]:
            self._collect_result(each)
        self._end_overdue_tasks()
        return True

    def give_out(self) -> None:
        """Start tasks on the free slots."""
        width = len(self.slots) if self.width is None else max(1, self.width())
        busy = {each.slot for each in self._running}
        free = [slot for slot in self.slots if slot not in busy and slot.accepts_tasks]
        while free and len(self._running) < width and not self.stop():
            task = self._again.pop(0) if self._again else self.source.next()
            if task is None:
                return
            slot = free.pop(0)
            since = time.monotonic()
            try:
                future = slot.submit(self.work, task)
            except Exception as error:
                # A worker that died while idle shows only now; the task is not to blame.
                self._again.insert(0, task)
                if not slot.broken_by(error):
                    raise
                self._restart_dead_worker(slot)
                free.append(slot)
                continue
            self._running.append(_Running(task, slot, future, since))

    def _mark_not_running(self, each: _Running[T]) -> None:
        self._running.remove(each)
        self.busy_s += time.monotonic() - each.since

    def _collect_result(self, ended: _Running[T]) -> None:
        """Report a task's result or error, or retry it if its worker died; re-raise I/O errors."""
        self._mark_not_running(ended)
        task = ended.task
        slot = ended.slot
        future = ended.future
        # A cancelled task lost its worker, or the cluster.
        error = CancelledError("cancelled") if future.cancelled() else future.exception()
        if error is not None and slot.broken_by(error):
            if not self.stop():  # The signal that stops us may have ended this worker too.
                self._retry(task)
                self._restart_dead_worker(slot)
            return
        if isinstance(error, OSError) and not isinstance(error, TimeoutError):
            raise error
        if error is None:
            self.tasks += 1
            self._in_a_row = 0
            self.source.on_result(task, future.result())
        else:
            name = "" if isinstance(error, TaskError) else f"{type(error).__name__}: "
            self.source.on_failure(task, f"{name}{error}")

    def _retry(self, task: T) -> None:
        """Retry a task whose worker died, unless workers keep dying at the same point of it."""
        place = task, self.checkpoint(task)
        self._deaths[place] += 1
        if place[1] is not None and self._deaths[place] == 1:
            self._in_a_row = 0  # The task has advanced, as when it outlives several batch jobs.
        if self._deaths[place] < self.attempts:
            self._again.append(task)
        else:
            self.source.on_failure(task, f"its worker died {self._deaths[place]} times")

    def _restart_dead_worker(self, slot: WorkerSlot) -> None:
        """Restart a slot's worker, or raise ExecutorLost if too many have died in a row."""
        self.broken += 1
        self._in_a_row += 1
        if self._in_a_row > _HOPELESS * self.attempts * self.most_slots:
            raise ExecutorLost(f"{self._in_a_row} workers died in a row without returning a result")
        slot.rebuild()

    def _end_overdue_tasks(self) -> None:
        """Fail each task that is past its time limit and grace period, and restart its worker."""
        if self.time_limit_s is None:
            return
        now = time.monotonic()
        for each in list(self._running):
            if not each.slot.ready():
                each.since = now
            elif now - each.since > self.time_limit_s + self.grace_s:
                self._mark_not_running(each)
                self.overdue += 1
                each.slot.rebuild()
                reason = f"it exceeded its time limit of {self.time_limit_s:g} s"
                self.source.on_failure(each.task, reason)
