"""The schedule of a study: which replicates run in which order, and what has become of them.

Under `until`, the schedule also decides when a point has enough replicates. The random numbers of
a replicate depend only on the seed and its number, so all points share them.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush
from math import ceil, inf
from statistics import fmean

from sim.analysis.stats.intervals import mean_interval, measured
from sim.engine.lifecycle.own_code import installed_kinds
from sim.engine.run import ReplicateIndex, verdict_of
from sim.monitor.verdict import Verdict
from sim.protocol.units import PPM
from sim.record.folder.runs import ReplicateResult, StoredResult
from sim.record.folder.writer import RunWriter
from sim.scenario.model import Scenario
from sim.scenario.sections.until import LEAST_PILOT, Until
from sim.settings.quantities import range_of
from sim.settings.user_code.own import installed_digest
from sim.study.dask_cluster import DaskSlots
from sim.study.memory_budget import MemoryBudget
from sim.study.units import Session, StudyTask, state_of, without_tables
from sim.study.workers import Supervisor


@dataclass(frozen=True, slots=True)
class RunningReplicate:
    """A running replicate. `elapsed_s` is the wall-clock time since it was given out."""

    point: int
    replicate: int
    simulated_ns: int
    duration_ns: int
    elapsed_s: float
    phase: str = "simulating"
    """`starting` until its worker has reported; then one of the phases of `sim.run`."""


@dataclass(frozen=True, slots=True)
class StudyProgress:
    """The progress of a study.

    `units` is the number of replicates over all points, which may still grow under `until`. `kept`
    counts those that were complete before a resume.
    """

    points: int
    units: int
    done: int
    failed: int
    kept: int
    by_point: Sequence[tuple[int, int]]
    """(ended, wanted) replicates of each point."""
    in_hand: Sequence[RunningReplicate]
    workers: int
    """Workers that are present now. A cluster may have none for a while."""
    broken: int
    """Workers that died or left while they had a replicate."""
    paused: int = 0
    """Replicates that have reached the time limit and saved a checkpoint."""
    refused: int = 0
    """Workers of a cluster that get no work because their software differs."""

    @property
    def ended(self) -> int:
        """Replicates that are complete, failed or paused."""
        return self.done + self.failed + self.paused


class Sweep:
    """The replicates of a study as a source of tasks; see `sim.study.workers.Source`.

    A replicate pauses after `time_limit_s` or at the study's `deadline_s`, whichever comes first.
    """

    def __init__(
        self,
        scenario: Scenario,
        writer: RunWriter,
        session: Session,
        budget: MemoryBudget,
        time_limit_s: float | None = None,
        deadline_s: float = inf,
    ) -> None:
        self.scenario = scenario
        self.points = scenario.points()
        self.results: dict[tuple[int, int], StoredResult] = {}
        """The complete replicates."""
        self.kept = 0
        self._unfinished: dict[tuple[int, int], StoredResult] = {}
        """The replicates that are interrupted, paused or failed."""
        self._paused = self._failed = 0
        self._writer = writer
        self._session = session
        self._budget = budget
        self._time_limit_s = time_limit_s
        self._deadline_s = deadline_s
        kinds = {kind for point in self.points for kind in installed_kinds(point.scenario)}
        self._installed = {kind: installed_digest(kind) for kind in kinds}
        self._counts = [(0, 0)] * len(self.points)
        """(ended, wanted) replicates of each point."""
        self._units = 0
        self._waiting: list[tuple[int, int]] = []  # A heap: the earliest point comes first.
        for point in range(len(self.points)):
            self._want(point, scenario.replicates)

    def _want(self, point: int, replicates: int) -> None:
        """Raise a point's target number of replicates, and queue the additional ones."""
        ended, wanted = self._counts[point]
        for number in range(wanted, replicates):
            heappush(self._waiting, (point, number))
        self._counts[point] = ended, replicates
        self._units += replicates - wanted

    def _count(self, point: int) -> None:
        """Count one more replicate of a point as ended, and decide on more replicates."""
        ended, wanted = self._counts[point]
        self._counts[point] = ended + 1, wanted
        self._settle(point)

    def keep(self, found: dict[tuple[int, int], StoredResult]) -> None:
        """Adopt the results that a resumed study already has."""
        for place, stored in found.items():
            if stored.result.state == "complete":
                self.results[place] = stored
                self._count(place[0])
            else:
                self._unfinished[place] = stored
        self.kept = len(self.results)

    @property
    def has_waiting(self) -> bool:
        """Whether a replicate waits for a worker."""
        return any(place not in self.results for place in self._waiting)

    def next(self) -> StudyTask | None:
        """Dequeue the next replicate without a result as a task, or return None if none waits."""
        while self._waiting:
            point, number = heappop(self._waiting)
            if (point, number) not in self.results:
                place = ReplicateIndex(point, len(self.points), number, self._counts[point][1])
                folder = self._writer.replicate_path(point, number).resolve()
                scenario = self.points[point].scenario
                limit_s = self._time_limit_s
                if self._deadline_s < inf:
                    limit_s = min(max(0.0, self._deadline_s - time.time()), limit_s or inf)
                return StudyTask(scenario, place, self._session, folder, limit_s, self._installed)
        return None

    def on_result(self, task: StudyTask, result: StoredResult) -> None:
        """Record a replicate's result, or queue the replicate again if it was interrupted."""
        place = (task.place.point, task.place.replicate)
        state = result.result.state
        task.claim_file.unlink(missing_ok=True)
        if state == "interrupted":
            if result.result.tables:
                self._unfinished[place] = result
            heappush(self._waiting, place)
            return
        if state == "complete":
            self._unfinished.pop(place, None)
            self.results[place] = result
            self._budget.saw(task.scenario, result.result.peak_memory_bytes)
        else:
            if place in self._unfinished:  # The tables of an earlier interruption are outdated.
                shutil.rmtree(task.folder, ignore_errors=True)
            self._unfinished[place] = result
            self._paused += state == "paused"
            self._failed += state == "failed"
        self._count(place[0])

    def on_failure(self, task: StudyTask, reason: str) -> None:
        self.on_result(task, without_tables(task, "failed", reason))

    def _settle(self, point: int) -> None:
        """Decide on more replicates of a point once all that were wanted are complete.

        A decision without a paused or failed replicate could differ from that of an undisturbed
        study, and the digests with it.
        """
        until = self.scenario.until
        while until is not None:
            ended, wanted = self._counts[point]
            if ended < wanted or any((point, n) not in self.results for n in range(wanted)):
                return
            metrics = (self.results[point, n].result.metrics for n in range(wanted))
            target = next_target([each.get(until.summary_name) for each in metrics], until)
            if target is None:
                return
            self._want(point, target)

    def replicates_needed(self) -> list[int]:
        """Return how many replicates each point needs, given the results so far."""
        return [wanted for _, wanted in self._counts]

    def outcomes(self) -> Iterator[tuple[ReplicateResult, Verdict]]:
        """Yield the result and the verdict of each replicate that has one, in order."""
        for _, stored in sorted((self.results | self._unfinished).items()):
            yield stored.result, verdict_of(stored)

    def ending(self) -> tuple[str, str | None]:
        """Return the state in which the study ends, and why replicates failed or are paused."""
        state = "paused" if self._paused else "complete"
        if self._failed:
            state = "failed"
        reason = None
        if count := self._failed or self._paused:
            point, number = min(p for p, s in self._unfinished.items() if s.result.state == state)
            _, _, why = self._unfinished[point, number].lines[0]
            more = f", and {count - 1} more" if count > 1 else ""
            reason = f"point {point}, replicate {number}: {why}{more}"
        if len(self.results) + self._failed + self._paused < self._units:
            state = "interrupted" if time.time() < self._deadline_s else "paused"
        return state, reason

    def progress(self, supervisor: Supervisor[StudyTask, StoredResult]) -> StudyProgress:
        """Return the progress of the study."""
        in_hand = []
        slots = supervisor.slots
        for unit, seconds in supervisor.in_hand:
            if unit.session != self._session:
                continue  # It belongs to another study on the same workers.
            place = unit.place
            reached = state_of(unit)
            duration_ns = unit.scenario.duration_ns
            in_hand.append(
                RunningReplicate(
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
            failed=self._failed,
            kept=self.kept,
            by_point=tuple(self._counts),
            in_hand=in_hand,
            workers=len(slots),
            broken=supervisor.broken,
            paused=self._paused,
            refused=len(slots.refused) if isinstance(slots, DaskSlots) else 0,
        )


_LEAST_GROWTH = 0.1
"""The least growth of the number of replicates between two checks. Each check could stop on a
variance that is low by luck, so there should be few of them."""


def next_target(values: Sequence[float | None], until: Until) -> int | None:
    """Return how many replicates to have before the next check, or None to stop.

    `values` holds the metric of every replicate so far, in order, with None where there was nothing
    to measure. The interval is that of the mean of the others. The count grows at once by the
    factor (width / wanted width)^2, which is Stein's second stage, and then the rule checks again.
    At 95 % confidence, the final interval covers the true mean 94.2 to 95.2 % of the time for
    normal values, and as little as 92.5 % for lognormal ones with sigma 0.5.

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
        ratio = _excess_width(there, until)
        if ratio <= 1:
            return None
        needed = min(n * ratio * ratio, until.max_replicates)
    elif missing:
        # Run enough to get LEAST_PILOT values, given the share of replicates that yield one.
        needed = n * LEAST_PILOT / len(there)
    least = n + ceil(n * _LEAST_GROWTH)
    return min(until.max_replicates, max(ceil(needed), least))


def _excess_width(values: Sequence[float], until: Until) -> float:
    """Return by what factor more replicates still have to narrow the interval of the mean.

    They do not narrow the part that comes from the ranges of estimates and lower bounds. If that
    alone is too wide, the wanted width is out of reach, and only the scatter is held to it.
    """
    confidence = until.confidence_ppm / PPM
    wanted = until.relative_width_ppm / PPM
    interval = mean_interval(values, confidence)
    ranges = fmean(most - least for least, most in map(range_of, values))
    fixed = ranges / abs(interval.estimate) if interval.estimate else 0.0
    if fixed >= wanted:
        return mean_interval([float(value) for value in values], confidence).relative_width / wanted
    return (interval.relative_width - fixed) / (wanted - fixed)
