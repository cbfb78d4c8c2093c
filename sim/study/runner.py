"""Run a study on many workers into one run directory, and resume one that ended early.

A study is every point and replicate of a scenario. Its directory and its digests are those of any
run: they depend neither on the number nor on the kind of workers. `sim.study.schedule` decides
which replicates there are, and `sim.study.units` holds what a worker does with one.
"""

from __future__ import annotations

import linecache
import logging
import shutil
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from math import inf
from pathlib import Path

from sim.engine.lifecycle.checkpoints import folder_of, remove_checkpoint, stamp_of
from sim.engine.lifecycle.garbage import frozen_heap
from sim.engine.lifecycle.stopping import honour_signal
from sim.engine.run import Detail, RunOutcome, StopRequest, graceful_stop, identity, new_directory
from sim.monitor.verdict import by_point
from sim.record.folder.own_files import changes
from sim.record.folder.runs import (
    Run,
    RunError,
    StoredResult,
    check_resumable,
    open_run,
)
from sim.record.folder.stored_scenario import scenario_to_simulate
from sim.record.folder.writer import RunWriter
from sim.record.forked_process import refuse_broken_fork
from sim.record.machine import cpu_time_ns
from sim.scenario.kernel_choice import lacks_kernels, takes_sources
from sim.scenario.libraries import require_libraries
from sim.scenario.loading.load import scenario_of
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import compile_advice
from sim.study.schedule import StudyProgress as StudyProgress
from sim.study.schedule import Sweep
from sim.study.slots import Slots
from sim.study.units import Session, StudyTask, simulate_unit
from sim.study.units import warm_up as warm_up
from sim.study.workers import (
    MemoryBudget,
    Supervisor,
    TaskSource,
    WorkerSlot,
    available_memory_bytes,
    cores,
    dask_slots,
    local_slots,
)

log = logging.getLogger("creto-sim")

_GRACE_S = 5.0
"""The least time that a replicate gets beyond its time limit to save its checkpoint."""
_SAVING_S = 10.0
"""The time after its deadline that a study gets to save its checkpoints."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerPool:
    """The workers of a study.

    `count` is the number of processes on this machine: None for as many as cores and memory allow,
    0 for this process alone. `scheduler` is the address of a Dask scheduler to use instead.
    `time_limit_s` is the wall-clock time after which a replicate saves a checkpoint and is paused.
    `attempts` is how many workers may die on a replicate, without a new checkpoint, until it fails.
    """

    count: int | None = None
    scheduler: str | None = None
    time_limit_s: float | None = None
    attempts: int = 3

    def compile_advice(self, *scenarios: Scenario, times: int = 1) -> str | None:
        """Return the advice to compile, unless the workers are a cluster's, which may have."""
        return None if self.scheduler else compile_advice(*scenarios, times=times)


def run_study(
    scenario: Scenario | str | Path,
    out: str | Path = "results",
    *,
    workers: WorkerPool | int = WorkerPool(),
    progress: Callable[[StudyProgress], None] | None = None,
    started: Callable[[Path], None] | None = None,
    detail: Detail | None = None,
    command: Sequence[str] = (),
    deadline_s: float = inf,
) -> RunOutcome:
    """Run every point and replicate of a scenario, or of its file, on `workers`.

    `workers` may be a number of processes. Writes one directory below `out`, as `sim.run` does,
    with the same digests. If the scenario has `until`, points get more replicates as needed.

    A replicate that fails leaves the study `failed`, and one that reaches the time limit leaves it
    `paused`; the other replicates still run. Ctrl-C, SIGTERM and SIGHUP save the running replicates
    and leave it `interrupted`, and the last two then raise SystemExit. In these states the verdict
    is inconclusive at best. `resume_study` finishes such a study, and one whose process died.

    At `deadline_s`, a value of `time.time`, the running replicates pause and no others start.

    Raises ExecutorLost if there is no scheduler or no usable worker, and OSError for the disk.
    """
    scenario = scenario_of(scenario)
    pool = pool_of(workers)
    if detail is not None:
        scenario = replace(scenario, record=scenario.record.at(detail))
    refuse_broken_fork()
    with _slots(pool, scenario) as slots, graceful_stop() as stop:
        writer = new_directory(scenario, Path(out), command)
        outcome = _run(scenario, writer, slots, pool, stop, progress, started, deadline_s)
    honour_signal(stop, outcome)
    return outcome


def resume_study(
    path: str | Path,
    *,
    workers: WorkerPool | int = WorkerPool(),
    progress: Callable[[StudyProgress], None] | None = None,
    started: Callable[[Path], None] | None = None,
    deadline_s: float = inf,
) -> RunOutcome:
    """Finish a run or study that is paused, died, failed or was interrupted.

    A complete replicate is kept if its `result.json` belongs to this scenario, point and replicate,
    and its tables have the digests stated there. The others resume from their checkpoints, or run
    again.

    Raises RunError if there is nothing to resume or if other versions made the run, and otherwise
    behaves as `run_study`.
    """
    refuse_broken_fork()
    pool = pool_of(workers)
    run = open_run(path)
    if changed := "; ".join(changes(run.path, run.manifest)):
        raise RunError(f"{changed}: restore the file, or run the scenario again")
    check_resumable(run)
    scenario = scenario_to_simulate(run, checkpoints=True)
    with _slots(pool, scenario) as slots:
        writer = RunWriter.resume(run)
        with graceful_stop() as stop:
            outcome = _run(scenario, writer, slots, pool, stop, progress, started, deadline_s, run)
    honour_signal(stop, outcome)
    return outcome


def pool_of(workers: WorkerPool | int | None) -> WorkerPool:
    """Return the workers to use. By default a script that they would run again gets none."""
    if workers is not None:
        return workers if isinstance(workers, WorkerPool) else WorkerPool(count=workers)
    main = sys.modules["__main__"]
    file = getattr(main, "__file__", None) or ""
    source = "".join(linecache.getlines(file))
    # Worker processes do not import the `__main__.py` of a package.
    if source and "__name__" not in source and Path(file).stem != "__main__":
        log.warning(
            'using one core; to use all, put the code in %s under `if __name__ == "__main__":`',
            Path(file).name,
        )
        return WorkerPool(count=0)
    return WorkerPool()


class OpenStudy:
    """The directory of a study while its replicates run. `sweep` gives out their tasks."""

    def __init__(
        self,
        scenario: Scenario,
        writer: RunWriter,
        time_limit_s: float | None,
        deadline_s: float = inf,
    ) -> None:
        self.writer = writer
        self.session = Session(writer.path.resolve())
        scenarios = [point.scenario for point in scenario.points()]
        self._budget = MemoryBudget(scenarios, available_memory_bytes())
        self.sweep = Sweep(scenario, writer, self.session, self._budget, time_limit_s, deadline_s)
        self._wall_start_ns = time.monotonic_ns()
        self._cpu_start_ns = cpu_time_ns()

    def width(self) -> int:
        """Return how many replicates may run on this machine at once."""
        sweep = self.sweep
        is_first = len(sweep.results) == sweep.kept
        if is_first and lacks_kernels(sweep.scenario) and not takes_sources(sweep.scenario):
            return 1  # The first worker compiles on all cores; the others could only wait.
        return self._budget.units()

    def abandon(self, error: BaseException) -> None:
        """Close the directory after an error, with the replicates that have ended."""
        for result, _ in self.sweep.outcomes():
            self.writer.add(result)
        state = "interrupted" if isinstance(error, KeyboardInterrupt) else "failed"
        self.writer.finish(state, error=error)

    def finish(self, **more: object) -> RunOutcome:
        """Close the directory after the replicates end or stop, and add `more` to its summary."""
        sweep = self.sweep
        outcomes = list(sweep.outcomes())
        for result, _ in outcomes:
            self.writer.add(result)
        wanted = sweep.replicates_needed()
        verdict = by_point(((result.point, each) for result, each in outcomes), len(wanted), wanted)
        state, error = sweep.ending()
        summary = {"title": sweep.scenario.title, **verdict.summary, **more}
        digest = self.writer.finish(state, verdict=verdict.outcome, summary=summary, error=error)
        return RunOutcome(
            self.writer.path,
            state,
            verdict,
            digest,
            tuple(result for result, _ in outcomes),
            time.monotonic_ns() - self._wall_start_ns,
            cpu_time_ns() - self._cpu_start_ns,
        )


def _run(
    scenario: Scenario,
    writer: RunWriter,
    slots: Sequence[WorkerSlot],
    workers: WorkerPool,
    stop: StopRequest,
    progress: Callable[[StudyProgress], None] | None,
    started: Callable[[Path], None] | None,
    deadline_s: float,
    before: Run | None = None,
) -> RunOutcome:
    """Supervise the replicates that are left, then close the directory."""
    study = OpenStudy(scenario, writer, workers.time_limit_s, deadline_s)
    sweep = study.sweep

    def look(supervisor: Supervisor[StudyTask, StoredResult]) -> None:
        writer.check_lock()
        if progress is not None:
            progress(sweep.progress(supervisor))

    supervisor = supervisor_of(sweep, slots, workers)
    supervisor.grace_s = grace_s(sweep, workers.time_limit_s)
    supervisor.width = study.width if workers.scheduler is None else None
    supervisor.stop = lambda: stop.requested or time.time() >= deadline_s
    saves = supervisor.saves
    supervisor.saves = lambda unit: saves(unit) and time.time() < deadline_s + _SAVING_S
    supervisor.look = look
    try:
        try:
            study.session.open()
            stop.forward = study.session.ask_to_stop
            if before is not None:
                sweep.keep(intact_replicates(before, scenario))
            if started is not None:
                started(writer.path)
            with frozen_heap():
                supervisor.run()
        finally:
            for slot in slots:
                slot.close()
            study.session.close()
    except BaseException as error:
        study.abandon(error)
        raise
    supervision = {
        "workers": supervisor.most_slots,
        "workers_died": supervisor.broken,
        "units_run": supervisor.tasks,
        "units_kept": sweep.kept,
        "units_overdue": supervisor.overdue,
        "occupancy_ppm": round(supervisor.occupancy * 1_000_000),
    }
    return study.finish(supervision=supervision)


def supervisor_of(
    source: TaskSource[StudyTask, StoredResult], slots: Sequence[WorkerSlot], workers: WorkerPool
) -> Supervisor[StudyTask, StoredResult]:
    """Return a supervisor for the replicates of one study or of several."""
    return Supervisor(
        source=source,
        slots=slots,
        work=simulate_unit,
        time_limit_s=workers.time_limit_s,
        attempts=workers.attempts,
        saves=lambda unit: unit.claim_file.exists(),
        checkpoint=lambda unit: stamp_of(unit.checkpoint_folder),
    )


def grace_s(sweep: Sweep, limit_s: float | None) -> float:
    """Return the time for saving a checkpoint, which grows with the agents and with run time."""
    agents = max(p.scenario.agents.count if p.scenario.agents else 0 for p in sweep.points)
    return _GRACE_S + agents / 20_000 + (limit_s or 0) / 10


def intact_replicates(run: Run, scenario: Scenario) -> dict[tuple[int, int], StoredResult]:
    """Return the complete and the interrupted replicates of `run`; remove the damaged ones."""
    points = scenario.points()
    most = scenario.replicates if scenario.until is None else scenario.until.max_replicates
    found = {}
    for point, number in run.replicates():
        folder = run.folder(point, number)
        if number >= most:
            continue
        stored = _result_if_intact(run, point, number, identity(points[point].scenario, number))
        if stored is None:
            if folder.exists():
                shutil.rmtree(folder)
            continue
        found[point, number] = stored
        if stored.result.state == "complete":  # A kill may have left its checkpoint behind.
            remove_checkpoint(folder_of(run.path, point, number))
    return found


def _result_if_intact(run: Run, point: int, number: int, expected: str) -> StoredResult | None:
    """Return a stored result, or None if it is missing, damaged or not of identity `expected`."""
    from sim.record.folder.compare import damaged_tables

    try:
        stored = run.stored_result(point, number)
    except RunError:
        return None
    if stored is None or stored.identity != expected:
        return None
    return None if damaged_tables(run, point, number, stored.result.tables) else stored


def _slots(workers: WorkerPool, scenario: Scenario) -> Slots:
    """Return a context that opens the slots that `workers` asks for. Raises MissingLibrary."""
    if workers.scheduler is not None:
        return dask_slots(workers.scheduler)
    require_libraries(scenario)
    if workers.count == 0:
        return local_slots(0)
    scenarios = [point.scenario for point in scenario.points()]
    most = scenario.replicates if scenario.until is None else scenario.until.max_replicates
    budget = MemoryBudget(scenarios, available_memory_bytes())
    count = workers.count or min(cores(), budget.most())
    return local_slots(min(count, len(scenarios) * most), warm_up)
