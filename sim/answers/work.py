"""How every search runs: its workers, its time budget, its progress display and its folder."""

from __future__ import annotations

import hashlib
import os
import shutil
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import Any, Self, TypeAlias, TypeVar

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import number_text
from sim.analysis.results import stored_results
from sim.answers import stored
from sim.answers.ahead import AHEAD, StudiesAhead, move_study
from sim.answers.answer import INCONCLUSIVE, Answer, summary_of
from sim.answers.budget import TimeBudget
from sim.answers.errors import OutOfTime, Problem, SearchInterrupted, Unworkable
from sim.answers.request import write_request
from sim.cgroups import cores
from sim.compiled.finder import core
from sim.engine.run import Progress
from sim.paths import relative_paths, user_path
from sim.record.folder.naming import folder_name, point_latest
from sim.record.folder.own_files import copies_in
from sim.record.folder.runs import Run, RunError, open_run
from sim.record.folder.store import write_frame, write_json
from sim.record.folder.stored_scenario import code_of
from sim.record.machine import versions
from sim.scenario.libraries import require_libraries
from sim.scenario.loading.inputs import input_files
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import cpu_text, total_cpu_s
from sim.settings.quantities import QuantityError, Share
from sim.study.display import display_status
from sim.study.progress import RunStatus, SearchStatus
from sim.study.runner import StudyProgress, WorkerPool, pool_of, resume_study, run_study
from sim.study.side_by_side import StudyQueue
from sim.study.units import warm_up
from sim.study.workers import (
    MemoryBudget,
    WorkerSlot,
    available_memory_bytes,
    dask_slots,
    local_slots,
)

RESUMED: ContextVar[Path | None] = ContextVar("RESUMED", default=None)
"""The folder of the search that is being resumed, which may have been moved or renamed."""
_LONG_S = 10.0
"""A search that is expected to take less CPU time says nothing about that. By default it starts no
workers for studies ahead either, since each takes about two seconds to start."""
_SO_FAR = "so_far.parquet"
_Found = TypeVar("_Found", bound=Answer)


@dataclass(frozen=True, slots=True)
class Callbacks:
    """What a search calls with its folder, status, findings, a study's progress, and advice."""

    started: Callable[[Path], None] = field(default=lambda _: None)
    trying: Callable[[str], None] = field(default=lambda _: None)
    tried: Callable[[Any], object] = field(default=lambda _: None)
    progress: Callable[[StudyProgress], None] | None = None
    advised: Callable[[str], object] = field(default=lambda _: None)


Workers: TypeAlias = WorkerPool | int | None
SearchProgress: TypeAlias = Callbacks | Callable[[str], object] | bool | None


def digest_of(*values: object) -> str:
    """Return a digest of some values, for the name of a folder, a file or a job.

    A scenario stands for its settings and the content of its files.
    """
    parts = [
        (each.digest, [content for _, content in input_files(each).values()])
        if isinstance(each, Scenario)
        else each
        for each in values
    ]
    return hashlib.sha256(repr(parts).encode(errors="replace")).hexdigest()[:24]


def folder_for(out: str | os.PathLike[str], scenario: Scenario, stem: str, *asked: object) -> Path:
    """Return the folder of a search. The same scenario and request always give the same one."""
    return user_path(out, folder_name(scenario.name), f"{stem}-{digest_of(scenario, *asked)[:8]}")


class Work(ExitStack):
    """The means of one search, as a context. It raises Unworkable for wrong arguments.

    `problems` are those that the caller has found in its other arguments. A budget in CPU time is
    accepted only from a search that `counts_cpu`, and keeps `spent_cpu_s` up to date.
    """

    def __init__(
        self,
        workers: Workers,
        progress: SearchProgress,
        budget: str | None = None,
        problems: Iterable[Problem] = (),
        *,
        counts_cpu: bool = False,
    ) -> None:
        super().__init__()
        found = list(problems)
        self.budget = TimeBudget()
        try:
            self.budget = TimeBudget.parse(budget)
        except QuantityError:
            examples = "'15 min' or '15 min CPU'" if counts_cpu else "'15 min'"
            found.append(("budget", f"{budget}: expected a time with its unit, such as {examples}"))
        if self.budget.is_cpu and not counts_cpu:
            found.append(("budget", f"{budget}: only `explore` and `fuzz` accept CPU time"))
        if isinstance(workers, int) and workers < 0:
            found.append(("workers", "must not be negative"))
        if found:
            raise Unworkable(*found)
        self._workers = workers
        self._progress = progress
        self._budget = budget
        self.deadline_s = inf if self.budget.is_cpu else time.time() + self.budget_s
        """The wall-clock time at which the budget ends, as `time.time` gives it."""
        self.spent_cpu_s = 0.0
        """The CPU time that counts against the budget: that of all workers in this call."""
        self.cpu_s = 0.0
        """The CPU time of the runs that the search has used, also of those that were stored."""
        self.callbacks = Callbacks()
        self._slots: Sequence[WorkerSlot] | None = None
        self._findings: list[str] = []
        self._has_advised = False
        self._foreseen: Sequence[Scenario] = ()
        self._has_estimated = False
        self._best_so_far: dict[str, str] = {}
        self._has_spare_workers = False
        self._most_side_by_side = sys.maxsize
        self._expected: Sequence[Scenario] = ()
        self._ahead: StudiesAhead | None = None

    def __enter__(self) -> Self:
        progress = self._progress
        if isinstance(progress, Callbacks):
            self.callbacks = progress
        elif callable(progress):
            self.callbacks = Callbacks(tried=progress)
        elif progress is not False:
            status = SearchStatus()
            self.enter_context(display_status(status, None))
            self.callbacks = Callbacks(
                trying=status.trying, tried=print, progress=status, advised=print
            )
        return self

    @property
    def budget_s(self) -> float:
        """The seconds of the budget."""
        return self.budget.seconds

    @property
    def is_late(self) -> bool:
        """Whether the budget is spent."""
        if self.budget.is_cpu:
            return self.spent_cpu_s >= self.budget_s
        return time.time() >= self.deadline_s

    @property
    def is_on_cluster(self) -> bool:
        """Whether the workers are those of a Dask cluster."""
        return isinstance(self._workers, WorkerPool) and self._workers.scheduler is not None

    def say(self, line: str) -> None:
        """Report one finding."""
        self._findings.append(line)
        self.callbacks.tried(line)

    def so_far(self, best: str, part: str = "") -> None:
        """Report the best answer so far to a `part` of the question, if it is a new one."""
        if best != self._best_so_far.get(part):
            self._best_so_far[part] = best
            self.callbacks.tried(f"best so far: {best}")
            found = list(self._best_so_far.values())
            self._store(self._stored | {"state": "running", "best_so_far": found})

    def estimate(self, *scenarios: Scenario, times: int = 1) -> None:
        """Say once how long the search will take, if it runs these about so many `times`."""
        if self._has_estimated:
            return
        self._has_estimated = True
        if (cpu_s := total_cpu_s(*scenarios) * times) >= _LONG_S:
            limit = f" (budget: {self._budget})" if self._budget else ""
            self.callbacks.advised(f"the search will take roughly {cpu_text(cpu_s)}{limit}")
        self.advise(*scenarios, times=times)

    def foresee(self, scenarios: Sequence[Scenario], *, cores_per_run: int = 1) -> None:
        """Note the studies that the search will typically ask for, before it asks for the first.

        By default, studies are begun ahead only on the cores that would otherwise be idle.
        """
        self._foreseen = scenarios
        pool = pool_of(self._workers)
        if pool.scheduler is not None:
            self._has_spare_workers = True
        elif pool.count is not None:
            self._has_spare_workers = pool.count > 1
        else:
            self._most_side_by_side = cores() // cores_per_run
            is_long = total_cpu_s(*scenarios) >= _LONG_S
            self._has_spare_workers = self._most_side_by_side > 1 and is_long

    def advise(self, *scenarios: Scenario, times: int = 1) -> None:
        """Recommend compiling, at most once, before some scenarios run about so many `times`."""
        if self._has_advised:
            return
        if advice := pool_of(self._workers).compile_advice(*scenarios, times=times):
            self._has_advised = True
            self.callbacks.advised(advice)

    def status(self, text: str) -> None:
        """Replace the live line, which says what the search is doing."""
        self.callbacks.trying(text)

    def following(self, status: RunStatus) -> Callable[[Progress], None]:
        """Return the callback with which a single run shows its progress in the live line."""

        def report(now: Progress) -> None:
            status(now)
            self.status(status.line())

        return report

    def slots(
        self,
        most: int = sys.maxsize,
        scenarios: Sequence[Scenario] = (),
        warm: Callable[[], None] | None = None,
    ) -> Sequence[WorkerSlot]:
        """Return the workers, which the first call starts: here, in processes or on a cluster.

        At `most` so many processes start, and by default no more than fit the `scenarios` into
        memory. Each calls `warm` before its first task.
        """
        if self._slots is None:
            pool = pool_of(self._workers)
            count = cores() if pool.count is None else pool.count
            if pool.count is None and scenarios:
                count = min(count, MemoryBudget(scenarios, available_memory_bytes()).units())
            self._slots = self.enter_context(
                local_slots(min(count, most), warm)
                if pool.scheduler is None
                else dask_slots(pool.scheduler)
            )
        return self._slots

    def begin(self, kind: str, folder: Path, /, *scenarios: Scenario, **arguments: Any) -> Path:
        """Create the folder of the search, store its request there, and return the folder.

        `sim.resume` calls the function of this `kind` with the scenarios and the named arguments.
        A `Path` or a data frame among them is copied. When resuming, the folder is the given one.
        """
        if not self.is_on_cluster:
            require_libraries(*scenarios)
        self.path = RESUMED.get() or user_path(folder)
        RESUMED.set(None)
        self.path.mkdir(parents=True, exist_ok=True)
        (self.path / _SO_FAR).unlink(missing_ok=True)
        request = write_request(self.path, scenarios, arguments)
        self._stored: dict[str, Any] = {"format": stored.FORMAT, "kind": kind, "request": request}
        self._stored |= {"budget": self._budget, "versions": versions()}
        self._store(self._stored | {"state": "running"})
        self.callbacks.started(self.path)
        return self.path

    def study(self, scenario: Scenario, place: str) -> Run:
        """Return the study of a scenario in the subfolder `place`: stored, resumed or run.

        It is copied if another search of this kind has it. Raises OutOfTime and SearchInterrupted.
        """
        own = self.path / place / folder_name(scenario.name)
        found = stored_study(own, scenario) or self._copy_earlier_study(own, scenario)
        if found is None and self._ahead is None:
            left = stored_study(self.path / AHEAD / own.name, scenario)
            found = left and move_study(left, own)
        if found is not None and found.state == "complete":
            return self._charge_study(found)
        if self.is_late and self._ahead is None:
            raise OutOfTime
        self.estimate(*self._foreseen or [scenario])
        if not self._has_spare_workers:
            return self._finish_study(scenario, found, own.parent)
        ahead = self._ahead or self._begin_ahead(scenario, place)
        progress = self.callbacks.progress or (lambda _: None)
        try:
            found = ahead.take(scenario, own, found, progress, lambda: self.is_late)
        except KeyboardInterrupt:
            raise SearchInterrupted(str(self.path)) from None
        if found is None:
            raise OutOfTime
        return self._charge_study(found)

    def expect(self, scenarios: Iterable[Scenario], place: str) -> None:
        """Name the studies that `study` will probably be asked for next, in that order.

        Spare workers begin them, and drop those that were named before but are not now. Without
        spare workers, `scenarios` is not read. It ends at a scenario that is Unworkable.
        """
        if not self._has_spare_workers:
            return
        self._expected = expected = []
        with suppress(Unworkable):
            for scenario in scenarios:
                expected.append(scenario)  # noqa: PERF402
        if self._ahead is not None:
            self._ahead.expect(self._to_begin(place))

    def _has_begun(self, scenario: Scenario, place: str) -> bool:
        """Return whether a study is in the folder of this search, or in that of another."""
        own = self.path / place / folder_name(scenario.name)
        return (stored_study(own, scenario) or self._elsewhere(own, scenario)) is not None

    def _to_begin(self, place: str) -> list[Scenario]:
        """Return the expected studies that the search does not have yet."""
        if len(self.slots()) < 2 and not self.is_on_cluster:
            return []
        return [each for each in self._expected if not self._has_begun(each, place)]

    def _begin_ahead(self, first: Scenario, place: str) -> StudiesAhead:
        """Start the workers. A search that finds all its studies stored never gets here."""
        most = max(self._most_side_by_side, first.replicates)
        slots = self.slots(most, scenarios=[first], warm=warm_up)
        queue = StudyQueue(slots, pool_of(self._workers))
        self.callback(queue.close)
        self._ahead = StudiesAhead(queue, self.path, stored_study)
        if not self._has_begun(first, place):
            self._ahead.expect([first, *self._to_begin(place)])
        return self._ahead

    def own_study(
        self, scenario: Scenario, out: Path, begin: Callable[[Path], Any], **arguments: Any
    ) -> Run:
        """Return a study like `study`, but one whose folder below `out` is also the search's.

        `begin` gets that folder before the first run. A stored study is not used if it holds the
        answer to other `arguments`.
        """

        def is_free(folder: Path) -> bool:
            search = stored.read_search(folder)
            return search is None or search["request"]["arguments"] == arguments

        if resumed := RESUMED.get():
            begun: Run | None = open_run(resumed)
        elif begun := stored_study(out / folder_name(scenario.name), scenario, is_free):
            point_latest(begun.path)
        if begun is not None:
            begin(begun.path)
        else:
            self.estimate(scenario)
        return self._finish_study(scenario, begun, out, begin)

    def _elsewhere(self, own: Path, scenario: Scenario) -> Run | None:
        """Return the complete study of a scenario from another search of this kind, or None."""
        others = self.path.parent.glob(f"{self._stored['kind']}-*/{own.parent.name}/{own.name}")
        for folder in sorted(others):
            found = stored_study(folder, scenario)
            if found and found.state == "complete" and not (own / found.path.name).exists():
                return found
        return None

    def _copy_earlier_study(self, own: Path, scenario: Scenario) -> Run | None:
        """Copy a stored study of the scenario into `own` and open it, or return None if none."""
        if (found := self._elsewhere(own, scenario)) is None:
            return None
        # A copy that is interrupted must not look like a complete study.
        shutil.rmtree(partial := self.path / "copying", ignore_errors=True)
        shutil.copytree(found.path, partial)
        own.mkdir(parents=True, exist_ok=True)
        point_latest(copy := partial.rename(own / found.path.name))
        return open_run(copy)

    def _finish_study(
        self,
        scenario: Scenario,
        found: Run | None,
        out: Path,
        started: Callable[[Path], Any] | None = None,
    ) -> Run:
        """Start or resume a study and charge its cost, or raise SearchInterrupted if it stops."""
        # By default a single replicate runs in this process, which saves starting another.
        is_single = scenario.replicates == 1 and len(scenario.points()) == 1
        pool = pool_of(0 if is_single and self._workers in (None, WorkerPool()) else self._workers)
        progress, deadline_s = self.callbacks.progress, self.deadline_s
        if found is None:
            outcome = run_study(
                scenario,
                out,
                workers=pool,
                progress=progress,
                started=started,
                deadline_s=deadline_s,
            )
            found = open_run(outcome.path)
        elif found.state != "complete":
            resume_study(found.path, workers=pool, progress=progress, deadline_s=deadline_s)
            found = open_run(found.path)
        if found.state == "interrupted":
            raise SearchInterrupted(str(self.path))
        return self._charge_study(found)

    def _charge_study(self, found: Run) -> Run:
        """Add a study's CPU time to that of the search. Raises OutOfTime if it was cut short."""
        ended_ns = sum(each.result.cpu_ns for each in stored_results(found))
        # A paused run has no result yet, so only the manifest has its time.
        paused_ns = found.manifest.get("cpu_ns", 0) if found.state == "paused" else 0
        self.cpu_s += max(ended_ns, paused_ns) / 1e9
        if found.state != "complete" and self.is_late:
            raise OutOfTime
        return found

    def shortfall(self) -> str:
        """Return the sentences that open the answer of a search that ran out of time."""
        return (
            f"Budget exhausted after {number_text(self.cpu_s, 3)} s of CPU time, so these results "
            "are partial. To continue, repeat the search or use `creto-sim resume`."
        )

    def finish(
        self,
        answer: _Found,
        *files: Path,
        figure: str | None = None,
        pdf: bool = False,
        is_complete: bool = True,
        can_go_on: bool = False,
    ) -> _Found:
        """Store the frames, the figure and the card of an answer, and return it.

        `files` are others that the search has written. The figure is named after the main frame
        unless it is given a name, and is left out if that is empty or Matplotlib is missing.
        A search that samples without end `can_go_on` with a new budget, even if it is complete.
        """
        from sim.plots.style import save_figure

        if self._ahead is not None:
            self._ahead.queue.close()
        if is_complete:
            shutil.rmtree(self.path / AHEAD, ignore_errors=True)
        frames = answer.frames()
        written = [self.path / f"{name}.parquet" for name in frames]
        for file, frame in zip(written, frames.values(), strict=True):
            write_frame(file, frame)
        with suppress(ModuleNotFoundError):
            if name := next(iter(frames), "") if figure is None else figure:
                written += save_figure(answer.plot(), self.path, name, pdf=pdf)
        ending = {
            "state": "complete" if is_complete else "unfinished",
            "can_go_on": can_go_on,
            "path": relative_paths(str(self.path)),
            "cpu_s": round(self.cpu_s, 3),
            "shares": [key for key, value in answer.values().items() if isinstance(value, Share)],
            "files": [file.name for file in (*written, *files)],
            "digests": stored.frame_digests(e for e in written if e.suffix == ".parquet"),
        }
        self._store(self._stored | ending | summary_of(answer, relative_paths))
        return answer

    def _store(self, search: dict[str, Any]) -> None:
        write_json(self.path / stored.NAME, search)

    def give_up(self, title: str) -> stored.StoredAnswer:
        """Store and return what a search has tried that ran out of time before any answer."""
        table = TextTable(["tried so far"], [[line] for line in self._findings])
        lines = [("best so far", best) for best in self._best_so_far.values()]
        warnings = [("unfinished", self.shortfall())]
        card = Card(title=title, warnings=warnings, lines=lines, table=table)
        write_frame(
            file := self.path / _SO_FAR,
            pl.DataFrame(table.rows, {"tried": pl.String}, orient="row"),
        )
        kind = str(self._stored["kind"])
        found = stored.StoredAnswer(self.path, kind, False, card, INCONCLUSIVE, {}, (file,))
        return self.finish(found, figure="", is_complete=False)


def stored_study(
    folder: Path, scenario: Scenario, accepts: Callable[[Path], bool] = lambda _: True
) -> Run | None:
    """Return the study of a scenario that this version of the code has stored there, or None."""
    for path in sorted(folder.glob("*/manifest.json")):
        if path.parent.is_symlink():
            continue
        with suppress(RunError):
            run = open_run(path.parent)
            is_same = run.manifest["scenario"]["digest"] == scenario.digest
            is_same = is_same and run.manifest["versions"] == versions()
            is_same = is_same and _digests(run) == _digests(scenario)
            if run.state != "complete" and run.manifest["platform"]["core"] != core():
                continue  # Compiled validators cannot read the checkpoints of interpreted ones.
            if is_same and run.state != "complete":
                is_same = code_of(run, scenario, checkpoints=True).is_allowed
            if is_same and run.state != "running" and accepts(run.path):
                return run
    return None


def _digests(holder: Run | Scenario) -> set[str]:
    """Return the digests of the input files of a run or a scenario."""
    if isinstance(holder, Run):
        return {each["sha256"] for each in copies_in(holder.manifest).values()}
    return {hashlib.sha256(content).hexdigest() for _, content in input_files(holder).values()}
