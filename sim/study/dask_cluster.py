"""The workers of a Dask cluster as slots, which come and go as workers join and leave.

A new worker gets tasks only after it has shown the same code, data files and library versions as
this process, because the manifest of a study states those for all of its results. Each task is
pinned to one worker, so Dask never moves it to an unchecked one or runs two in one process.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any

from sim.extras import missing_library
from sim.record.machine import versions
from sim.study.slots import IS_LEAVING, ExecutorLost, WorkerSlot

log = logging.getLogger("creto-sim")

_REFRESH_EVERY_S = 0.5
_SAVE_S = 60.0
"""How long a worker that shuts down waits for its task to save a checkpoint."""
_REMEDY = "install the same versions of creto-sim and its libraries on the worker, and restart it"

_one_task = threading.Lock()
"""Held by the task that runs in this process: simulations share process-wide state."""
_busy_worker: Any = None


class WorkerChanged(Exception):
    """A worker was restarted at the same address, with other software, after it was checked."""


class DaskSlot(WorkerSlot):
    """One worker of a Dask cluster."""

    def __init__(self, client: Any, address: str) -> None:
        self._executor = client.get_executor(pure=False, workers=[address])
        self._future: Future[Any] | None = None
        self.needs_check = False

    def submit(self, work: Callable[[Any], Any], task: Any) -> Future[Any]:
        future: Future[Any] = self._executor.submit(_run_task, versions(), work, task)
        self._future = future
        return future

    def broken_by(self, error: BaseException) -> bool:
        # Compare names, because Dask is an optional dependency.
        lost = ("KilledWorker", "CancelledError", "FutureCancelledError", "WorkerChanged")
        return type(error).__name__ in lost

    def rebuild(self) -> None:
        """Close the slot, and take no more tasks until its worker has been checked again."""
        # The cluster replaces its own workers. Whichever has this address now is checked again.
        self.close()
        self.needs_check = True
        self.accepts_tasks = False

    def close(self) -> None:
        if self._future is not None:
            self._future.cancel()


class DaskSlots(Sequence[WorkerSlot]):
    """The accepted workers of a cluster, as of the last `refresh`."""

    def __init__(self, client: Any) -> None:
        self._client = client
        self._slots: dict[str, DaskSlot] = {}
        self._checks: dict[str, Future[str | None]] = {}
        self.refused: dict[str, str] = {}
        """By address, a sentence that names each refused worker and what differs on it."""
        self._has_accepted = False
        self._demand: Any = None
        self._refreshed_s = float("-inf")

    def __len__(self) -> int:
        return len(self._slots)

    def __getitem__(self, index: Any) -> Any:
        return list(self._slots.values())[index]

    def __iter__(self) -> Iterator[WorkerSlot]:
        return iter(list(self._slots.values()))

    def refresh(self, *, wait: bool = False) -> None:
        """Follow the scheduler's list of workers; with `wait`, wait for the checks of new ones.

        The task of a worker that has left is cancelled. Raises ExecutorLost if the scheduler is
        gone, or if every worker so far was refused.
        """
        if time.monotonic() - self._refreshed_s < _REFRESH_EVERY_S:
            return
        self._refreshed_s = time.monotonic()
        if self._client.status not in ("running", "connecting"):
            raise ExecutorLost(f"lost the Dask cluster: the client is {self._client.status}")
        if (present := self._workers()) is None:
            return
        for address, slot in list(self._slots.items()):
            if address not in present or slot.needs_check:
                self._slots.pop(address).close()
        self.refused = {at: why for at, why in self.refused.items() if at in present}
        self._checks = {at: check for at, check in self._checks.items() if at in present}
        for address in sorted(present.keys() - {*self._slots, *self.refused, *self._checks}):
            self._checks[address] = check = Future[str | None]()
            arguments = self._client, address, check
            threading.Thread(target=_check, args=arguments, name="check", daemon=True).start()
        self._admit(present, wait)
        for address, slot in self._slots.items():
            slot.accepts_tasks = present[address].get("status", "running") == "running"
        if present:
            self._demand = None
        elif self._demand is None:
            # An adaptive cluster starts its first worker only when a task is waiting.
            self._demand = self._client.submit(int, pure=False)

    def _workers(self) -> Mapping[str, Any] | None:
        """Return all workers by address, or None while the scheduler cannot be reached.

        In some versions, `scheduler_info` may return the client's own poll, which leaves out
        workers. Their tasks would then be cancelled.
        """
        if (scheduler := self._client.scheduler) is None:
            return None
        try:
            workers: Mapping[str, Any] = self._client.sync(scheduler.identity)["workers"]
        except OSError:
            return None
        return workers

    def _admit(self, present: Mapping[str, Any], wait: bool) -> None:
        """Accept or refuse the workers whose checks have ended."""
        refusals = []
        for address, check in list(self._checks.items()):
            if not (wait or check.done()):
                continue
            del self._checks[address]
            if check.exception() is not None:
                continue  # The worker did not answer. It is asked again if it stays.
            if (difference := check.result()) is None:
                self._slots[address] = DaskSlot(self._client, address)
                self._has_accepted = True
                continue
            name = present[address].get("name", address)
            who = address if name == address else f"{name!r} at {address}"
            self.refused[address] = f"rejected Dask worker {who}: {difference}"
            refusals.append(self.refused[address])
        if self.refused and not self._has_accepted and not self._checks:
            first, *others = self.refused.values()
            more = f" (and {len(others)} more)" if others else ""
            raise ExecutorLost(f"{first}{more}; {_REMEDY}")
        for refusal in refusals:
            log.warning("%s; %s", refusal, _REMEDY)


def _check(client: Any, address: str, answer: Future[str | None]) -> None:
    """Set `answer` to what differs on a worker, or prepare the worker and set it to None."""
    try:
        # Every release has `versions`, so a worker with an older one can answer too.
        theirs = client.run(versions, workers=[address])[address]
        if (difference := _difference(theirs)) is None:
            client.run(_save_before_closing, workers=[address])
        answer.set_result(difference)
    except (OSError, KeyError) as error:
        answer.set_exception(error)
    except Exception as error:
        answer.set_result(f"it cannot load creto-sim ({type(error).__name__}: {error})")


def _difference(theirs: Mapping[str, str]) -> str | None:
    """Return how a worker's versions differ from those of this process, or None if they do not."""
    phrases = [
        "different creto-sim source or data files"
        if name == "source"
        else f"{name} {theirs.get(name, 'none')} instead of {ours}"
        for name, ours in versions().items()
        if theirs.get(name) != ours
    ]
    return f"it has {', '.join(phrases)}" if phrases else None


def _run_task(expected: Mapping[str, str], work: Callable[[Any], Any], task: Any) -> Any:
    """Run a task on a worker."""
    from distributed import get_worker

    global _busy_worker
    if versions() != expected:
        raise WorkerChanged
    worker = get_worker()
    with _one_task:
        _busy_worker = worker
        token = IS_LEAVING.set(lambda: worker.status.name in ("closing", "closed"))
        try:
            return work(task)
        finally:
            IS_LEAVING.reset(token)
            _busy_worker = None


async def _save_before_closing(dask_worker: Any) -> None:
    """Make a worker wait for its running task when it shuts down, so that the task can save."""
    import asyncio

    from distributed import WorkerPlugin

    class SaveBeforeClosing(WorkerPlugin):  # type: ignore[misc]
        async def teardown(self, worker: Any) -> None:
            end_s = time.monotonic() + _SAVE_S
            while _busy_worker is worker and time.monotonic() < end_s:
                await asyncio.sleep(0.05)

    if "creto-sim" not in dask_worker.plugins:
        await dask_worker.plugin_add(SaveBeforeClosing(), name="creto-sim")


@contextmanager
def dask_slots(address: str, timeout_s: float = 30) -> Iterator[Sequence[WorkerSlot]]:
    """Connect to the Dask scheduler at `address`, and yield its workers, of which it may have none.

    Raises MissingLibrary without Dask, and ExecutorLost if no scheduler answers or all workers are
    refused.
    """
    try:
        from distributed import Client
    except ImportError:
        raise missing_library("a Dask cluster", "distributed") from None
    try:
        client = Client(address, timeout=timeout_s, set_as_default=False)
    except (OSError, ValueError) as error:
        raise ExecutorLost(f"cannot reach a Dask scheduler at {address}: {error}") from None
    with client:
        slots = DaskSlots(client)
        try:
            slots.refresh(wait=True)
            yield slots
        finally:
            for slot in slots:
                slot.close()
