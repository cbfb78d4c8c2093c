"""Studies: every point and replicate of a scenario, on many workers, to one run directory.

Owns: which units there are (one replicate of one point each), what a worker does with one, in which
order they go out, when a point has enough replicates, and how a study that ended early is resumed.
The directory is that of any run, and so are its digests: they depend neither on the number nor on
the kind of workers. A unit's folder appears whole, by one rename, with its `result.json` inside;
whatever a dying worker leaves lies in the staging folder. Common random numbers: the chance of a
replicate is that of (seed, replicate), whatever the point. Must not know: terminals.
"""

from __future__ import annotations

import errno
import gc
import json
import os
import shutil
import time
import traceback
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass, replace
from heapq import heappop, heappush
from math import ceil
from pathlib import Path
from typing import NamedTuple

from sim.analysis.stats.intervals import mean_interval, measured
from sim.engine.checkpoints import folder_of
from sim.engine.phases import Phase
from sim.engine.run import (
    Detail,
    Progress,
    ReplicateIndex,
    RunOutcome,
    StopRequest,
    graceful,
    identity,
    new_directory,
    replicate,
    verdict_of,
)
from sim.monitor.verdict import Verdict, VerdictLine, by_point
from sim.protocol.units import PPM
from sim.record.machine import cpu_time_ns
from sim.record.own_files import changes
from sim.record.runs import (
    ReplicateResult,
    Run,
    RunError,
    RunWriter,
    StoredResult,
    open_run,
    read_result,
)
from sim.record.store import sync_folder
from sim.record.stored_scenario import scenario_to_simulate
from sim.scenario.load import scenario_of
from sim.scenario.model import Scenario
from sim.scenario.until import LEAST_PILOT, Until
from sim.study.workers import (
    MemoryBudget,
    Slots,
    Supervisor,
    TaskError,
    WorkerSlot,
    available_memory_bytes,
    cores,
    dask_slots,
    local_slots,
)

STAGING = ".staging"
"""Folder of a study for what is not whole yet."""
_REPORT_EVERY_S = 1.0


class UnitState(NamedTuple):
    """The phase of a running unit, and the simulated time that it has reached."""

    phase: str
    simulated_ns: int


@dataclass(frozen=True, slots=True, eq=False)
class StudyTask:
    """The task of a worker. `study`: the study's directory; `folder`: the unit's; both absolute.

    Two units are equal only where they are one object, which is what supervision counts by.
    """

    scenario: Scenario
    place: ReplicateIndex
    study: Path
    folder: Path
    time_limit_s: float | None = None

    @property
    def name(self) -> str:
        return f"{self.place.point}-{self.place.replicate}"

    @property
    def progress_file(self) -> Path:
        """Where the worker says how far it is."""
        return self.study / STAGING / f"{self.name}.json"


def warm_up() -> None:
    """Exclude what is imported from garbage collection: each unit would search it again.

    This module imports all that units need, so that the first one does not pay for that either. A
    full collection takes 30 to 60 ms with the imports, a third of what four validators take for a
    simulated second.
    """
    gc.collect()
    gc.freeze()


def simulate_unit(unit: StudyTask) -> StoredResult:
    """Simulate, publish the folder, return its result.

    Raises OSError where the disk does not take it, TaskError for all else. A unit that was
    published before (its worker died between that and its answer) is returned as it is.
    """
    target = unit.folder
    if not (unit.study / "manifest.json").is_file():
        raise OSError(
            errno.ENOENT,
            "this worker does not see the study's folder: put --out where all workers do",
            str(unit.study),
        )
    found = read_result(target)
    if found is not None:
        return found
    staging = unit.study / STAGING / f"{unit.name}.{os.getpid()}.{time.monotonic_ns()}"
    try:
        report = _Reporter(unit)
        saved = folder_of(unit.study, unit.place.point, unit.place.replicate)
        replicate(
            unit.scenario, staging, unit.place, report, report.stop, phase=report.phase, saved=saved
        )
        target.parent.mkdir(parents=True, exist_ok=True)
        os.replace(staging, target)
        sync_folder(target.parent)
        found = read_result(target)
        assert found is not None
    except (OSError, TaskError):
        raise
    except RunError as error:
        raise TaskError(str(error)) from None
    except Exception as error:
        raise TaskError(_account(error)) from None
    finally:
        unit.progress_file.unlink(missing_ok=True)
        shutil.rmtree(staging, ignore_errors=True)
    return found


def _account(error: Exception) -> str:
    """Return the error and its place in one line."""
    frame = traceback.extract_tb(error.__traceback__)[-1]
    where = "/".join(Path(frame.filename).parts[-3:])
    return f"{type(error).__name__}: {error} ({where}:{frame.lineno})"


class _Reporter:
    """Write how far a unit is, once a second, and end it when its time is over."""

    def __init__(self, unit: StudyTask) -> None:
        self.unit = unit
        self.started = time.monotonic()
        self.last = 0.0
        self.has_begun = False
        self.stop = StopRequest()
        self.reached = UnitState("building", 0)

    def phase(self, phase: Phase) -> None:
        """Write a new phase at once: the next report may take long."""
        limit, now_ns = self.unit.time_limit_s, self.reached.simulated_ns
        if phase == "writing" and now_ns < self.unit.scenario.duration_ns:
            reached = now_ns / 1e9
            raise TaskError(f"longer than its time limit, {limit:g} s: at {reached:g} s simulated")
        self.reached = self.reached._replace(phase=phase)
        self._write()

    def __call__(self, progress: Progress) -> None:
        now = time.monotonic()
        limit = self.unit.time_limit_s
        # Not at the first report: under a limit shorter than its building a unit still gets on.
        if limit is not None and now - self.started > limit and self.has_begun:
            self.stop.requested = True
        self.has_begun = True
        self.reached = self.reached._replace(simulated_ns=progress.simulated_ns)
        if now - self.last >= _REPORT_EVERY_S:
            self._write()

    def _write(self) -> None:
        self.last = time.monotonic()
        temporary = self.unit.progress_file.with_suffix(".tmp")
        temporary.write_text(json.dumps(self.reached._asdict()), encoding="utf-8")
        os.replace(temporary, self.unit.progress_file)


def state_of(unit: StudyTask) -> UnitState:
    """Return how far a running unit is; `starting` where it has not said."""
    try:
        state = json.loads(unit.progress_file.read_text(encoding="utf-8"))
        return UnitState(str(state["phase"]), int(state["simulated_ns"]))
    except (OSError, ValueError, KeyError):
        return UnitState("starting", 0)


# -- studies ---------------------------------------------------------------------------------------


_GRACE_S = 5.0
"""Grace beyond a unit's time limit: a worker that ends it by itself reports how far it got."""


@dataclass(frozen=True, slots=True)
class InHand:
    """A unit that runs. `elapsed_s`: wall-clock time since it was given out."""

    point: int
    replicate: int
    simulated_ns: int
    duration_ns: int
    elapsed_s: float
    phase: str = "simulating"
    """`starting` before its worker has said anything; else as `sim.run` tells of phases."""


@dataclass(frozen=True, slots=True)
class StudyProgress:
    """Where a study stands. `units` may still grow under `until`; `kept`: done before a resume."""

    points: int
    units: int
    done: int
    failed: int
    kept: int
    by_point: Sequence[tuple[int, int]]
    """(ended, wanted) replicates of each point."""
    in_hand: Sequence[InHand]
    workers: int
    broken: int
    """Workers that died, each replaced."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerPool:
    """The workers of a study.

    `count`: processes here, None for as many as there are cores and memory, 0 for this process
    alone. `scheduler`: address of a Dask scheduler instead. `time_limit_s`: wall-clock time of a
    unit, after which it has failed. `attempts`: workers that a unit may cost before it has failed.
    """

    count: int | None = None
    scheduler: str | None = None
    time_limit_s: float | None = None
    attempts: int = 3


class Sweep:
    """The units of a study as a source of tasks; see `sim.study.workers.Source`."""

    def __init__(
        self, scenario: Scenario, writer: RunWriter, time_limit_s: float | None = None
    ) -> None:
        self.scenario = scenario
        self.points = scenario.points()
        self.results: dict[tuple[int, int], StoredResult] = {}
        self.failures: dict[tuple[int, int], str] = {}
        self.kept = 0
        self.budget = MemoryBudget([p.scenario for p in self.points], available_memory_bytes())
        self._writer = writer
        self._time_limit_s = time_limit_s
        self._counts = [(0, 0)] * len(self.points)
        """(ended, wanted) replicates of each point."""
        self._units = 0
        self._waiting: list[tuple[int, int]] = []  # a heap: the earliest point comes first
        for point in range(len(self.points)):
            self._want(point, scenario.replicates)

    def _want(self, point: int, replicates: int) -> None:
        """Raise the number of replicates that a point is to have."""
        ended, wanted = self._counts[point]
        for number in range(wanted, replicates):
            heappush(self._waiting, (point, number))
        self._counts[point] = ended, replicates
        self._units += replicates - wanted

    def _count(self, point: int) -> None:
        """Count one more unit of a point as ended, and decide on more replicates."""
        ended, wanted = self._counts[point]
        self._counts[point] = ended + 1, wanted
        self._settle(point)

    def take(self, found: dict[tuple[int, int], StoredResult]) -> None:
        """Take the results of units that had none."""
        for (point, number), stored in found.items():
            self.results[point, number] = stored
            self._count(point)

    def next(self) -> StudyTask | None:
        while self._waiting:
            point, number = heappop(self._waiting)
            if (point, number) not in self.results:
                place = ReplicateIndex(point, len(self.points), number, self._counts[point][1])
                study = self._writer.path.resolve()
                folder = self._writer.replicate_path(point, number).resolve()
                scenario = self.points[point].scenario
                return StudyTask(scenario, place, study, folder, self._time_limit_s)
        return None

    def done(self, task: StudyTask, result: StoredResult) -> None:
        self.take({(task.place.point, task.place.replicate): result})
        self.budget.saw(task.scenario, result.result.peak_memory_bytes)

    def failed(self, task: StudyTask, reason: str) -> None:
        place = task.place
        self.failures[place.point, place.replicate] = reason
        self._count(place.point)

    def _settle(self, point: int) -> None:
        """Decide on more replicates of a point once all that were wanted have ended."""
        until = self.scenario.until
        while until is not None:
            ended, wanted = self._counts[point]
            if ended < wanted:
                return
            places = [(point, number) for number in range(wanted)]
            if not all(p in self.results or p in self.failures for p in places):
                return
            whole = [self.results[place].result for place in places if place in self.results]
            values = [result.metrics.get(until.summary_name) for result in whole]
            target = next_target(values + [None] * (len(places) - len(whole)), until)
            if target is None:
                return
            self._want(point, target)

    def wanted(self) -> list[int]:
        """Return how many replicates each point needs, given the results so far."""
        return [wanted for _, wanted in self._counts]

    def outcomes(self) -> Iterator[tuple[ReplicateResult, Verdict]]:
        """Yield what each unit that ended came to, in order."""
        for place in sorted([*self.results, *self.failures]):
            stored = self.results.get(place)
            if stored is not None:
                yield stored.result, verdict_of(stored.result.verdict, stored.lines)
                continue
            line = VerdictLine("not finished", "inconclusive", self.failures[place])
            verdict = Verdict("inconclusive", (line,))
            failed = ReplicateResult(
                *place, "failed", verdict.outcome, 0, {}, evidence=verdict.evidence
            )
            yield failed, verdict

    def progress(self, supervisor: Supervisor[StudyTask, StoredResult]) -> StudyProgress:
        """Return the progress of the study."""
        in_hand = []
        for unit, seconds in supervisor.in_hand:
            place, reached = unit.place, state_of(unit)
            duration_ns = unit.scenario.duration_ns
            in_hand.append(
                InHand(
                    place.point,
                    place.replicate,
                    reached.simulated_ns,
                    duration_ns,
                    seconds,
                    reached.phase,
                )
            )
        return StudyProgress(
            points=len(self.points),
            units=self._units,
            done=len(self.results),
            failed=len(self.failures),
            kept=self.kept,
            by_point=tuple(self._counts),
            in_hand=in_hand,
            workers=len(supervisor.slots),
            broken=supervisor.broken,
        )


def run_study(
    scenario: Scenario | str | Path,
    out: str | Path = "results",
    *,
    workers: WorkerPool | int = WorkerPool(),
    progress: Callable[[StudyProgress], None] | None = None,
    started: Callable[[Path], None] | None = None,
    detail: Detail | None = None,
    command: Sequence[str] = (),
) -> RunOutcome:
    """Run every point and replicate of a scenario, or of its file, on `workers`.

    `workers` may be a number of processes. Writes one directory below `out`, as `sim.run` does,
    with the same digests. Where `until` is set, points get more replicates. A unit that fails
    leaves the study `failed`, its verdict inconclusive at best, and everybody else's results whole;
    Ctrl-C gives up the units in hand and leaves it `interrupted`, also inconclusive at best. Both,
    and a study whose process died, can be taken up by `resume_study`.

    Raises ExecutorLost (no scheduler, no workers left) and OSError (the disk).
    """
    scenario, pool = scenario_of(scenario), _pool(workers)
    if detail is not None:
        scenario = replace(scenario, record=scenario.record.at(detail))
    with _slots(pool, scenario) as slots:
        writer = new_directory(scenario, Path(out), command)
        sweep = Sweep(scenario, writer, pool.time_limit_s)
        return _run(sweep, writer, slots, pool, progress, started)


def resume_study(
    path: str | Path,
    *,
    workers: WorkerPool | int = WorkerPool(),
    progress: Callable[[StudyProgress], None] | None = None,
    started: Callable[[Path], None] | None = None,
) -> RunOutcome:
    """Run what a study that died, failed or was interrupted still lacks.

    Kept is every replicate that is whole: its `result.json` is of this scenario, point and
    replicate, and its tables give the digests that are stated there. Others go on from their
    checkpoint, or run again.

    Raises RunError where there is nothing to resume, or where other versions made it; and as
    `run_study`.
    """
    pool = _pool(workers)
    run = open_run(path)
    if changed := "; ".join(changes(run.path, run.manifest)):
        raise RunError(f"{changed}: put it back, or run the scenario anew")
    scenario = scenario_to_simulate(run, checkpoints=True)
    with _slots(pool, scenario) as slots:
        writer = RunWriter.resume(run)
        sweep = Sweep(scenario, writer, pool.time_limit_s)
        return _run(sweep, writer, slots, pool, progress, started, run)


def _pool(workers: WorkerPool | int) -> WorkerPool:
    return workers if isinstance(workers, WorkerPool) else WorkerPool(count=workers)


def _run(
    sweep: Sweep,
    writer: RunWriter,
    slots: Sequence[WorkerSlot],
    workers: WorkerPool,
    progress: Callable[[StudyProgress], None] | None,
    started: Callable[[Path], None] | None,
    before: Run | None = None,
) -> RunOutcome:
    """Supervise the units that are left, then close the directory."""
    wall, cpu = time.monotonic_ns(), cpu_time_ns()
    staging = writer.path / STAGING

    def width() -> int:
        if len(sweep.results) == sweep.kept and _compiles(sweep.scenario):
            return 1  # or every worker would compile the same kernels at once
        return len(slots) if workers.scheduler is not None else sweep.budget.units()

    def look(supervisor: Supervisor[StudyTask, StoredResult]) -> None:
        if progress is not None:
            progress(sweep.progress(supervisor))

    try:
        shutil.rmtree(staging, ignore_errors=True)
        staging.mkdir()
        if before is not None:
            sweep.take(whole_replicates(before, sweep.scenario))
            sweep.kept = len(sweep.results)
        if started is not None:
            started(writer.path)
        with graceful() as stop:
            supervisor = Supervisor(
                source=sweep,
                slots=slots,
                work=simulate_unit,
                time_limit_s=workers.time_limit_s,
                grace_s=_grace_s(sweep, workers.time_limit_s),
                attempts=workers.attempts,
                width=width,
                stop=lambda: stop.requested,
                look=look,
            )
            supervisor.run()
            for slot in slots:
                slot.close()
        if stop.requested:
            # A worker may have ended its unit whole after it was given up.
            sweep.take(whole_replicates(open_run(writer.path), sweep.scenario, sweep.results))
    except BaseException as error:
        for result, _ in sweep.outcomes():
            writer.add(result)
        writer.finish(
            "interrupted" if isinstance(error, KeyboardInterrupt) else "failed", error=error
        )
        raise
    finally:
        shutil.rmtree(staging, ignore_errors=True)
    return _finish(sweep, writer, stop, supervisor, (wall, cpu))


def _grace_s(sweep: Sweep, limit_s: float | None) -> float:
    """Return the grace of a unit: its checkpoint grows with its agents, and with its time."""
    agents = max(p.scenario.agents.count if p.scenario.agents else 0 for p in sweep.points)
    return _GRACE_S + agents / 20_000 + (limit_s or 0) / 10


def _finish(
    sweep: Sweep,
    writer: RunWriter,
    stop: StopRequest,
    supervisor: Supervisor[StudyTask, StoredResult],
    start: tuple[int, int],
) -> RunOutcome:
    """Close the directory of a study whose units have ended, or were given up."""
    outcomes = list(sweep.outcomes())
    for result, _ in outcomes:
        writer.add(result)
    wanted = sweep.wanted()
    verdict = by_point(((result.point, each) for result, each in outcomes), len(wanted), wanted)
    state, error = "complete", None
    if sweep.failures:
        (point, number), reason = min(sweep.failures.items())
        more = f", and {len(sweep.failures) - 1} more" if len(sweep.failures) > 1 else ""
        state, error = "failed", f"point {point}, replicate {number}: {reason}{more}"
    if stop.requested and len(outcomes) < sum(wanted):
        state = "interrupted"
    summary = {
        "title": sweep.scenario.title,
        **verdict.summary,
        "supervision": {
            "workers": len(supervisor.slots),
            "workers_died": supervisor.broken,
            "units_run": supervisor.tasks,
            "units_kept": sweep.kept,
            "units_overdue": supervisor.overdue,
            "occupancy_ppm": round(supervisor.occupancy * 1_000_000),
        },
    }
    digest = writer.finish(state, verdict=verdict.outcome, summary=summary, error=error)
    wall, cpu = start
    return RunOutcome(
        writer.path,
        state,
        verdict,
        digest,
        tuple(result for result, _ in outcomes),
        time.monotonic_ns() - wall,
        cpu_time_ns() - cpu,
    )


def whole_replicates(
    run: Run, scenario: Scenario, known: Container[tuple[int, int]] = ()
) -> dict[tuple[int, int], StoredResult]:
    """Return the replicates of `run` that need not run again; clear the folders of the others.

    Those in `known` are neither checked nor returned.
    """
    points = scenario.points()
    most = scenario.replicates if scenario.until is None else scenario.until.max_replicates
    found = {}
    for point, number in run.replicates():
        if (point, number) in known:
            continue
        folder = run.folder(point, number)
        stored = None
        if point < len(points) and number < most:
            stored = _whole(run, point, number, identity(points[point].scenario, number))
        if stored is None:
            shutil.rmtree(folder)
        else:
            found[point, number] = stored
    return found


def _whole(run: Run, point: int, number: int, expected: str) -> StoredResult | None:
    from sim.record.compare import damaged_tables

    try:
        stored = read_result(run.folder(point, number))
    except RunError:
        return None
    if stored is None or stored.identity != expected or stored.result.state != "complete":
        return None
    return None if damaged_tables(run, point, number, stored.result.tables) else stored


def _compiles(scenario: Scenario) -> bool:
    """Return True if the agents' kernels have still to be compiled on this machine."""
    if scenario.agents is None:
        return False
    from sim.world.kernels.cache import is_compiled

    return not is_compiled("agents.kernels.stages.deliver")


def _slots(workers: WorkerPool, scenario: Scenario) -> Slots:
    """Open the slots that `workers` ask for; close them whatever happens."""
    if workers.scheduler is not None:
        return dask_slots(workers.scheduler)
    if workers.count == 0:
        return local_slots(0)
    scenarios = [point.scenario for point in scenario.points()]
    most = scenario.replicates if scenario.until is None else scenario.until.max_replicates
    budget = MemoryBudget(scenarios, available_memory_bytes())
    count = workers.count or min(cores(), budget.most())
    return local_slots(min(count, len(scenarios) * most), warm_up)


# -- sequential stopping ---------------------------------------------------------------------------


_LEAST_GROWTH = 0.1
"""Least growth of n between two looks: each look is a chance to stop on a lucky variance, so there
are few of them."""


def next_target(values: Sequence[float | None], until: Until) -> int | None:
    """Return how many replicates to have before the next look; None to stop here.

    `values`: the metric of every replicate so far, in order; None where it had nothing to measure.
    The interval is that of the mean of those that had. n grows to what the present variance asks
    for, (width / wanted width)^2 times as many, at once (Stein's second stage), and then the rule
    looks again. The interval at the stop covers 0.942 to 0.952 of times at 0.95 for normal values,
    as few as 0.925 for lognormal ones with sigma 0.5: skew costs coverage.

    Source: Stein, "A two-sample test for a linear hypothesis whose power is independent of the
    variance", Ann. Math. Statist. 16 (1945); Law, "Simulation Modeling and Analysis", 5th ed.,
    section 9.4.1.
    """
    n = len(values)
    there, missing = measured(values)
    if n >= until.max_replicates or not there:
        return None
    needed: float = n
    if len(there) >= LEAST_PILOT:
        interval = mean_interval(there, until.confidence_ppm / PPM)
        ratio = interval.relative_width / (until.relative_width_ppm / PPM)
        if ratio <= 1:
            return None
        needed = min(n * ratio * ratio, until.max_replicates)
    elif missing:
        # Enough to have a pilot's worth of values, at the present share of those that have one.
        needed = n * LEAST_PILOT / len(there)
    least = n + ceil(n * _LEAST_GROWTH)
    return min(until.max_replicates, max(ceil(needed), least))
