"""Worker slots: places that run one task at a time, in this process or in one of their own.

Each process slot is a pool with a single worker. A worker that dies therefore takes no other
worker with it, and it is known which task it was running.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import BrokenExecutor, Future, ProcessPoolExecutor
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from typing import Any, TypeAlias

from sim.engine.lifecycle.stopping import ending_signals

IS_LEAVING: ContextVar[Callable[[], bool]] = ContextVar("IS_LEAVING", default=lambda: False)
"""Tells a running task whether its worker is shutting down, so that it can save its work."""
_FAILED_STARTS = 3
"""How many workers of one slot may die in a row while they start."""


class ExecutorLost(Exception):
    """No worker is left that could run a task."""


class WorkerSlot:
    """A place where one task runs at a time. The defaults suit a worker that cannot die."""

    accepts_tasks = True
    """False while the worker is short of memory or shutting down."""

    def submit(self, work: Callable[[Any], Any], task: Any) -> Future[Any]:
        """Start a task; the slot is free again when the future is done."""
        raise NotImplementedError

    def ready(self) -> bool:
        """Return True if a task submitted now starts now: a new worker first has to start."""
        return True

    def broken_by(self, error: BaseException) -> bool:
        """Return True if an error means that the worker died, not that the task failed."""
        return False

    def rebuild(self) -> None:
        """End the running task and get ready for another. Raises ExecutorLost if that fails."""

    def close(self) -> None:
        """End the running task and the worker."""


class InProcessSlot(WorkerSlot):
    """This process: a task has ended when `submit` returns. Nothing can be stopped or rebuilt."""

    def submit(self, work: Callable[[Any], Any], task: Any) -> Future[Any]:
        """Run the task synchronously, and return a future that holds its result or exception."""
        future: Future[Any] = Future()
        try:
            future.set_result(work(task))
        except Exception as error:
            future.set_exception(error)
        return future


def _begin() -> None:
    """Prepare a worker process, which ends when its parent does.

    Ctrl-C, a hangup and a batch system's SIGTERM reach all processes of a job. The worker leaves
    them to its parent, which asks it to save its work. There is already one worker per core, so
    Polars, which is not imported yet, is limited to one thread.
    """
    os.environ.setdefault("POLARS_MAX_THREADS", "1")
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for number in ending_signals():
        signal.signal(number, lambda *_: None)  # Child processes would inherit SIG_IGN.
    if sys.platform != "win32":
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGHUP])
    parent = multiprocessing.parent_process()
    assert parent is not None

    def follow() -> None:
        # A worker that waits for its next task holds both ends of the queue, so it would never
        # notice there that the parent has died.
        parent.join()
        os._exit(1)

    threading.Thread(target=follow, name="parent", daemon=True).start()


def _warm_up_and_get_pid(warm: Callable[[], None] | None) -> int:
    if warm is not None:
        warm()
    return os.getpid()


@contextmanager
def _safe_import_path() -> Iterator[None]:
    """Keep the working folder out of the import path of new interpreters while they start."""
    is_set = "PYTHONSAFEPATH" in os.environ
    os.environ.setdefault("PYTHONSAFEPATH", "1")
    try:
        yield
    finally:
        if not is_set:
            os.environ.pop("PYTHONSAFEPATH", None)


@contextmanager
def _hangups_blocked() -> Iterator[None]:
    """Start processes with SIGHUP blocked, which would kill Python's resource tracker."""
    if sys.platform == "win32":
        yield
        return
    before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


class ProcessSlot(WorkerSlot):
    """A process of this machine, started afresh (spawn) so that it inherits no state.

    `warm` is called in a new worker before its first task, typically to import modules.
    """

    def __init__(self, warm: Callable[[], None] | None = None) -> None:
        self._warm = warm
        self._failed_starts = 0
        self._start_process()

    def _start_process(self) -> None:
        """Spawn the worker process, and begin its warm-up without waiting for it."""
        context = multiprocessing.get_context("spawn")
        with _safe_import_path(), _hangups_blocked():
            self._pool = ProcessPoolExecutor(max_workers=1, mp_context=context, initializer=_begin)
            self._pid = self._pool.submit(_warm_up_and_get_pid, self._warm)

    def pid(self) -> int:
        """Return the worker's process id; waits until it has started."""
        return self._pid.result()

    def ready(self) -> bool:
        return self._pid.done()

    def submit(self, work: Callable[[Any], Any], task: Any) -> Future[Any]:
        return self._pool.submit(work, task)

    def broken_by(self, error: BaseException) -> bool:
        return isinstance(error, BrokenExecutor)

    def rebuild(self) -> None:
        """Replace the worker process, or raise ExecutorLost after repeated start-up failures."""
        began = self._pid.done() and self._pid.exception() is None
        self._failed_starts = 0 if began else self._failed_starts + 1
        self.close()
        if self._failed_starts >= _FAILED_STARTS:
            raise ExecutorLost(
                f"{_FAILED_STARTS} workers died during start-up. Workers import the main script, "
                'so it must start its study under `if __name__ == "__main__":`'
            )
        self._start_process()

    def close(self) -> None:
        """Kill the worker process, and cancel its pending tasks."""
        with suppress(BrokenExecutor):
            # A busy worker would end only with its task. Kill it through its process object,
            # because its id may belong to another process by now.
            pid = self.pid()
            for child in multiprocessing.active_children():
                if child.pid == pid:
                    child.kill()
        self._pool.shutdown(wait=True, cancel_futures=True)


Slots: TypeAlias = AbstractContextManager[Sequence[WorkerSlot]]
"""A context that opens slots and always closes them."""


@contextmanager
def local_slots(
    count: int, warm: Callable[[], None] | None = None
) -> Iterator[Sequence[WorkerSlot]]:
    """Open `count` process slots; for 0, use this process itself.

    A worker of a `multiprocessing.Pool` may not start processes, so it also uses itself.
    """
    if multiprocessing.current_process().daemon:
        count = 0
    slots: list[WorkerSlot] = [ProcessSlot(warm) for _ in range(count)]
    if not slots:
        _warm_up_and_get_pid(warm)
        slots.append(InProcessSlot())
    try:
        yield slots
    finally:
        for slot in slots:
            slot.close()
