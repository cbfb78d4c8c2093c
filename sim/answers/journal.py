"""Run the small jobs of a search on its workers, and keep every result in a file.

A search makes the same choices whenever it gets the same results. It is therefore resumed by
starting it again: the jobs that are in the file take no time.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any, Generic, TypeVar

from sim.answers.errors import OutOfTime
from sim.answers.work import Work
from sim.record.folder.runs import RunError
from sim.record.machine import cpu_time_ns
from sim.study.workers import Supervisor, WorkerSlot

J = TypeVar("J")
R = TypeVar("R")


class _Task(Generic[J]):
    def __init__(self, key: str, job: J) -> None:
        self.key = key
        self.job = job


def _time_task(run: Callable[[J], R], task: _Task[J]) -> tuple[R, float]:
    began_ns = cpu_time_ns()
    return run(task.job), (cpu_time_ns() - began_ns) / 1e9


def _raise_run_failed(job: object, reason: str) -> Any:
    raise RunError(f"the run of {job} failed: {reason}")


class JobJournal(Generic[J, R]):
    """The results of jobs by key: read from a JSON Lines file, or else computed and appended.

    `run` computes the result of a job, a dataclass, on a worker. It may return None if the time has
    run out. `read` makes a result from its fields. `on_error` gives the result of a job that
    failed, which is kept for this search only. `slots` starts the workers when they are needed.
    """

    def __init__(
        self,
        work: Work,
        file: Path,
        run: Callable[[J], R | None],
        read: Callable[..., R],
        *,
        on_error: Callable[[J, str], R] = _raise_run_failed,
        slots: Callable[[], Sequence[WorkerSlot]] | None = None,
    ) -> None:
        self.work = work
        self.deadline_s = work.deadline_s
        """No job starts after the deadline, which a search may bring forward for a step."""
        self.slots = slots or work.slots
        self.file = file
        self._run = run
        self._on_error = on_error
        self.results: dict[str, R] = {}
        self.asked: dict[str, None] = {}
        """The keys of the jobs that this search has asked for, in that order."""
        self._cpu_s: dict[str, float] = {}
        self._waiting: dict[str, J] = {}
        self._then: Callable[[], None] = lambda: None
        self._read = read
        self.read(file)

    def read(self, file: Path) -> None:
        """Add the results in a journal file, if it exists."""
        for line in file.read_bytes().splitlines() if file.exists() else ():
            # A process that was killed may have left half a line.
            with suppress(ValueError, TypeError):
                key, fields, self._cpu_s[key] = json.loads(line)
                self.results[key] = self._read(**fields)

    def ask(self, jobs: Mapping[str, J]) -> None:
        """Queue the jobs whose results are not known yet."""
        for key, job in jobs.items():
            if key not in self.results:
                self._waiting[key] = job
            elif key not in self.asked:
                self.work.cpu_s += self._cpu_s.get(key, 0.0)
            self.asked[key] = None

    def finish(self, then: Callable[[], None] = lambda: None) -> None:
        """Run the queued jobs. Raises OutOfTime if the deadline passes first.

        `then` is called at first and after each result, and may ask for more jobs.
        """
        self._then = then
        self._begun = set[str]()
        then()
        if self._waiting and time.time() < self.deadline_s:
            run = partial(_time_task, self._run)
            slots = self.slots()
            Supervisor(source=self, slots=slots, work=run, stop=lambda: self.work.is_late).run()
        if self._waiting:
            self._waiting.clear()
            raise OutOfTime

    def next(self) -> _Task[J] | None:
        """Claim the next waiting job, or return None if none is left or the deadline has passed."""
        key = next((key for key in self._waiting if key not in self._begun), None)
        if key is None or time.time() >= self.deadline_s:
            return None
        self._begun.add(key)
        return _Task(key, self._waiting[key])

    def on_result(self, task: _Task[J], result: tuple[R | None, float]) -> None:
        """Charge a job's CPU seconds, and append its result to the journal unless it is None."""
        found, cpu_s = result
        self.work.cpu_s += cpu_s
        if found is not None:
            line = json.dumps([task.key, asdict(found), round(cpu_s, 3)])  # type: ignore[call-overload]
            with self.file.open("a", encoding="utf-8") as file:
                file.write(f"\n{line}")
            self._keep_result(task.key, found)

    def on_failure(self, task: _Task[J], reason: str) -> None:
        self._keep_result(task.key, self._on_error(task.job, reason))

    def _keep_result(self, key: str, result: R) -> None:
        """Record a result in memory, dequeue its job, and call the completion callback."""
        self.results[key] = result
        del self._waiting[key]
        self._then()
