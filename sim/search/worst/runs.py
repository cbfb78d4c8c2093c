"""Run the jobs of a search on workers, and keep every outcome in a file.

A search makes the same choices whenever it gets the same outcomes. It is therefore resumed by
starting it again: the runs that are in the file take no time.
"""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from pathlib import Path

from sim.search.worst.trial import AttackOutcome, Job, OutOfTime, run_job
from sim.study.workers import Supervisor, WorkerSlot


def _work(task: _Task) -> AttackOutcome | None:
    return run_job(task.job)


class _Task:
    """A job with the key under which its outcome is stored."""

    def __init__(self, job: Job) -> None:
        self.job = job
        limits = (job.goal, job.blocks, job.victim, job.calm_ns)
        self.key = hashlib.sha256(f"{job.scenario.digest}{limits}".encode()).hexdigest()[:24]


class Runs:
    """The outcomes of jobs: read from `file` if they are there, and else run and appended."""

    def __init__(self, file: Path, slots: Sequence[WorkerSlot], deadline_s: float) -> None:
        self._file, self._slots, self.deadline_s = file, slots, deadline_s
        self._stored: dict[str, AttackOutcome] = {}
        self.used: dict[str, AttackOutcome] = {}
        """The outcomes that this search has asked for."""
        self._waiting: list[_Task] = []
        for line in file.read_bytes().splitlines() if file.exists() else ():
            # A process that was killed may have left half a line.
            with suppress(ValueError, TypeError):
                key, values = json.loads(line)
                self._stored[key] = AttackOutcome(**values)

    @property
    def width(self) -> int:
        """How many jobs can run at once."""
        return len(self._slots)

    @property
    def known(self) -> int:
        """How many outcomes are at hand."""
        return len(self._stored)

    def outcomes(self, jobs: Sequence[Job]) -> list[AttackOutcome]:
        """Return the outcome of each job. Raises OutOfTime if the deadline passes first."""
        tasks = [_Task(replace(job, deadline_s=self.deadline_s)) for job in jobs]
        self._waiting = list({t.key: t for t in tasks if t.key not in self._stored}.values())
        if self._waiting and time.time() < self.deadline_s:
            Supervisor(source=self, slots=self._slots, work=_work).run()
        if any(task.key not in self._stored for task in tasks):
            raise OutOfTime
        self.used |= {task.key: self._stored[task.key] for task in tasks}
        return [self._stored[task.key] for task in tasks]

    def next(self) -> _Task | None:
        return self._waiting.pop(0) if self._waiting else None

    def done(self, task: _Task, result: AttackOutcome | None) -> None:
        if result is not None:
            self._stored[task.key] = result
            with self._file.open("a", encoding="utf-8") as file:
                file.write(f"\n{json.dumps([task.key, asdict(result)])}")

    def failed(self, task: _Task, reason: str) -> None:
        """Keep an error for this search only, so that the next one tries the job again."""
        self._stored[task.key] = AttackOutcome(error=reason)
