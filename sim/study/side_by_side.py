"""Run several studies on the same workers, the most urgent first.

A search uses this to begin the studies that it expects to need while it waits for the one that it
needs now. Workers get new replicates only during a call of `StudyQueue`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from sim.engine.lifecycle.stopping import graceful_stop, honour_signal
from sim.engine.run import new_directory
from sim.record.folder.runs import Run, StoredResult, open_run
from sim.record.folder.writer import RunWriter
from sim.scenario.model import Scenario
from sim.study.runner import OpenStudy, WorkerPool, grace_s, intact_replicates, supervisor_of
from sim.study.schedule import StudyProgress
from sim.study.units import StudyTask
from sim.study.workers import WorkerSlot


@dataclass(slots=True, eq=False)
class QueuedStudy:
    """A study that is made below `out`, or else continued from the stored `run`."""

    scenario: Scenario
    out: Path
    run: Run | None = None
    has_ended: bool = False
    """Whether each replicate is complete, has failed or has reached its time limit."""
    opened: OpenStudy | None = None
    in_hand: set[StudyTask] = field(default_factory=set)
    is_stopping: bool = False


class StudyQueue:
    """The studies that are wanted, as a source of tasks; see `sim.study.workers.Source`.

    A study's directory is made when its first replicate gets a worker.
    """

    def __init__(self, slots: Sequence[WorkerSlot], workers: WorkerPool) -> None:
        self._workers = workers
        self._supervisor = supervisor_of(self, slots, workers)
        self._wanted: list[QueuedStudy] = []
        self._open: list[QueuedStudy] = []

    def want(self, studies: Sequence[QueuedStudy]) -> None:
        """Work on these studies, in this order, and drop the running replicates of all others."""
        self._wanted = list(studies)
        for study in [each for each in self._open if each not in studies]:
            for task in study.in_hand:
                task.claim_file.unlink(missing_ok=True)  # Its worker then saves nothing.
            self._ask_to_stop(study)
        self._supervisor.give_out()

    def finish(
        self,
        study: QueuedStudy,
        progress: Callable[[StudyProgress], None],
        is_late: Callable[[], bool],
    ) -> None:
        """Put a study first, and wait until it has ended.

        After a signal, or once it `is_late`, all studies save their work and are closed.
        Raises what `run_study` raises.
        """
        self._wanted = [study, *(each for each in self._wanted if each is not study)]
        with graceful_stop() as stop:
            while not (study.has_ended or stop.requested or is_late()):
                self._supervisor.step()
                if study.opened is not None:
                    study.opened.writer.check_lock()
                    progress(study.opened.sweep.progress(self._supervisor))
            if stop.requested or not study.has_ended:
                self.save()
            else:
                self._supervisor.give_out()
        honour_signal(stop, None)
        if stop.requested:
            raise KeyboardInterrupt

    def save(self) -> None:
        """Let all running replicates save a checkpoint, and close their studies."""
        self._supervisor.stop = lambda: True
        for study in list(self._open):
            self._ask_to_stop(study)
        while self._supervisor.step():
            pass
        self.close()

    def close(self) -> None:
        """End the workers at once, and close the studies with the replicates that have ended."""
        self._supervisor.stop = lambda: True
        for slot in self._supervisor.slots:
            slot.close()
        for study in list(self._open):
            self._finish_study(study)

    def next(self) -> StudyTask | None:
        """Return the most urgent study's next task, or None if none waits or there is no room."""
        for study in self._wanted:
            if study.has_ended or study.is_stopping:
                continue
            opened = study.opened or self._open_study(study)
            if not opened.sweep.has_waiting:
                continue
            if not self._has_room_for(opened):
                return None
            if (task := opened.sweep.next()) is not None:
                study.in_hand.add(task)
                return task
        return None

    def on_result(self, task: StudyTask, result: StoredResult) -> None:
        """Pass a result to its study, and finish the study if it has nothing left to run."""
        study, opened = self._take_back_task(task)
        opened.sweep.on_result(task, result)
        self._close_if_idle(study)

    def on_failure(self, task: StudyTask, reason: str) -> None:
        """Pass a failure to its study unless that is stopping, and finish the study if idle."""
        study, opened = self._take_back_task(task)
        if not study.is_stopping:
            opened.sweep.on_failure(task, reason)
        self._close_if_idle(study)

    def _take_back_task(self, task: StudyTask) -> tuple[QueuedStudy, OpenStudy]:
        """Remove a task from those in flight, and return its study's queue entry and open state."""
        study = next(each for each in self._open if task in each.in_hand)
        study.in_hand.remove(task)
        assert study.opened is not None
        return study, study.opened

    def _has_room_for(self, opened: OpenStudy) -> bool:
        """Return whether one more replicate fits into memory, if all were as large as any."""
        if self._workers.scheduler is not None:
            return True
        busy = [each.opened for each in self._open if each.opened and each.in_hand]
        running = sum(len(each.in_hand) for each in self._open)
        return running < min(each.width() for each in (opened, *busy))

    def _open_study(self, study: QueuedStudy) -> OpenStudy:
        """Create or resume a study's run folder, keeping its intact replicates."""
        before = study.run
        writer = (
            RunWriter.resume(before) if before else new_directory(study.scenario, study.out, ())
        )
        limit_s = self._workers.time_limit_s
        opened = study.opened = OpenStudy(study.scenario, writer, limit_s)
        self._open.append(study)
        self._supervisor.grace_s = max(self._supervisor.grace_s, grace_s(opened.sweep, limit_s))
        opened.session.open()
        if before is not None:
            opened.sweep.keep(intact_replicates(before, study.scenario))
        self._close_if_idle(study)
        return opened

    def _ask_to_stop(self, study: QueuedStudy) -> None:
        """Signal a study's running tasks to stop, and finish the study if there are none."""
        assert study.opened is not None
        study.is_stopping = True
        study.opened.session.ask_to_stop()
        self._close_if_idle(study)

    def _close_if_idle(self, study: QueuedStudy) -> None:
        """Finish a study that has no task in flight and is stopping or has none waiting."""
        assert study.opened is not None
        if not study.in_hand and (study.is_stopping or not study.opened.sweep.has_waiting):
            self._finish_study(study)

    def _finish_study(self, study: QueuedStudy) -> None:
        """Close an open study's session, finalise its run folder, and record whether it ended."""
        opened = study.opened
        assert opened is not None
        self._open.remove(study)
        study.opened = None
        study.is_stopping = False
        study.in_hand.clear()
        opened.session.close()
        outcome = opened.finish()
        study.run = open_run(outcome.path)
        study.has_ended = outcome.state != "interrupted"
