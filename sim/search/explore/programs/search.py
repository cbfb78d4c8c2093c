"""Hand out the runs of a search of a program, and turn its first finding into an answer."""

from __future__ import annotations

import os
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from sim.analysis.formatting import plural
from sim.answers.errors import Unworkable
from sim.answers.progress_file import ProgressFile
from sim.answers.work import RESUMED, Work, digest_of
from sim.engine.lifecycle.stopping import graceful_stop
from sim.engine.programs.wire import NotRepeatable
from sim.record.machine import cpu_time_ns
from sim.scenario.model import Scenario
from sim.search.explore.programs.account import trace_finding
from sim.search.explore.programs.nemesis import Depth
from sim.search.explore.programs.result import STORMS, ProgramExplored
from sim.search.explore.programs.series import RUNS_PER_PROCESS, Series, SeriesRun, run_series
from sim.search.explore.programs.shrinking import MOST_RUNS, shrink_scenario
from sim.search.explore.programs.trials import TWIN_ERROR, ProgramUnderTest, under_test
from sim.study.runner import warm_up
from sim.study.workers import Supervisor

_LEAST_SHRINKING_S = 60


@dataclass(slots=True)
class _Runs:
    """The runs of a search in their order; see `TaskSource`."""

    tested: ProgramUnderTest
    seed: int
    work: Work
    file: ProgressFile
    workers: int = 1
    counts: Counter[str] = field(default_factory=Counter)
    given: int = 0
    findings: dict[int, SeriesRun] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    twin_error: str = ""
    """The first failure of a twin. Its run has no result, but the search goes on."""
    depth: Depth | None = field(default_factory=Depth)
    """None if the search continues one of a version that did not record it."""

    def restore(self, kept: Any) -> None:
        self.counts = Counter(kept["counts"])
        self.given = int(kept["given"])
        if self.counts["runs"]:
            self.depth = Depth(*map(int, kept["depth"])) if kept.get("depth") else None

    def next(self) -> Series | None:
        if self.findings or self.errors or self.work.is_late:
            return None
        first = self.given
        self.given += RUNS_PER_PROCESS if self.tested.can_be_reset else 1
        return Series(self.tested, self.seed, range(first, self.given), self._deadline_s())

    def _deadline_s(self) -> float:
        work = self.work
        if not work.budget.is_cpu:
            return work.deadline_s
        # The CPU time of a program is known only once it has ended. It takes turns with the
        # simulator, so the two together use about one core at most.
        return time.time() + (work.budget_s - work.spent_cpu_s) / self.workers

    def on_result(self, task: Series, result: list[SeriesRun]) -> None:
        for number, ran in zip(task.numbers, result, strict=False):
            self._count(number, ran)
        # After a finding, the same request starts again, to show whether the bug is still there.
        counts, given = ({}, 0) if self.findings else (dict(self.counts), self.given)
        self.file.write({"counts": counts, "given": given, "depth": self.depth})
        self.work.status(f"{plural(self.counts['runs'], 'run')} of the program")

    def _count(self, number: int, ran: SeriesRun) -> None:
        cpu_ns = ran.counts["cpu_ns"]  # It may be that of a whole series.
        self.work.spent_cpu_s += cpu_ns / 1e9
        finding = ran.finding
        if finding is not None and finding.monitor == TWIN_ERROR:
            text = f"ignoring runs in which a twin fails, such as run {number}: {finding.text}"
            self.twin_error = self.twin_error or text
            self.counts.update(cpu_ns=cpu_ns)
        elif ran.ends_search:
            self.counts.update(ran.counts)
            self.findings[number] = ran
        elif ran.has_storm:
            self.counts.update({"cpu_ns": cpu_ns, STORMS: 1})
        else:
            self.counts.update(ran.counts)
            self.depth = None if self.depth is None else self.depth.union(ran.depth)

    def on_failure(self, task: Series, reason: str) -> None:
        self.errors.append(f"runs {task.numbers[0]} onwards: {reason}")


def explore_program(
    scenario: Scenario,
    work: Work,
    asked: Mapping[str, Any],
    out: str | os.PathLike[str] | None,
    *,
    shorten: bool,
) -> ProgramExplored:
    """Search the program of a scenario until something breaks or the budget ends.

    `asked` has the arguments of `sim.explore`. A budget in CPU time counts the program's processes
    too. Raises AuthorError if the program does not work even without faults, or is not repeatable.
    """
    kept = {key: asked[key] for key in ("seed", "nodes")}
    if any(value for key, value in asked.items() if key not in kept):
        raise Unworkable("a program has its own search: use only --budget, --seed and --nodes")
    out = RESUMED.get() or out
    folder = None
    with work:
        if out is not None:
            place = Path(out, f"program-{digest_of(scenario, kept)[:8]}")
            folder = work.begin("explore", place, scenario, **kept, shorten=shorten)
        began_ns = cpu_time_ns()
        tested = under_test(scenario, asked["nodes"])
        preparing_ns = cpu_time_ns() - began_ns
        work.spent_cpu_s += preparing_ns / 1e9
        runs = _Runs(tested, asked["seed"], work, ProgressFile(folder))
        runs.file.read(runs.restore)
        runs.counts.update(cpu_ns=preparing_ns)
        with graceful_stop() as stop:
            slots = work.slots(warm=warm_up)
            runs.workers = max(1, len(slots))
            supervisor = Supervisor(source=runs, slots=slots, work=run_series)
            supervisor.stop = lambda: stop.requested
            supervisor.run()
            errors = tuple(filter(None, [*runs.errors, runs.twin_error]))
            result = ProgramExplored(tested, runs.seed, runs.counts, errors, folder, runs.depth)
            if runs.findings:
                first = runs.findings[min(runs.findings)]
                began_ns = cpu_time_ns()
                result = _add_finding(result, first, work, lambda: stop.requested or not shorten)
                result = replace(result, shrinking_cpu_s=(cpu_time_ns() - began_ns) / 1e9)
        result = replace(result, interrupted=stop.requested)
        work.cpu_s = result.cpu_s + result.shrinking_cpu_s
        if folder is None:
            return result
        files = [result.save(folder)] if result.found else []
        return work.finish(result, *files, figure="", is_complete=result.found is not None)


def _add_finding(
    result: ProgramExplored, ran: SeriesRun, work: Work, stop: Callable[[], bool]
) -> ProgramExplored:
    """Add a finding to a result: shrunk, and then repeated as `creto-sim run` would run it."""
    if ran.finding is None:
        raise NotRepeatable(ran.why_not_repeatable)
    work.say(f"{ran.finding.monitor} violated in run {result.runs:,}; shrinking the scenario")
    until_s = time.monotonic() + max(_LEAST_SHRINKING_S, work.budget_s)

    def is_over(count: int) -> bool:
        work.status(f"shrinking: {count} of at most {MOST_RUNS} runs")
        return stop() or time.monotonic() > until_s

    for plain in (shrink_scenario(result.tested, ran.plain, ran.finding, is_over), ran.plain):
        found, account = trace_finding(plain)
        if found is not None:
            return replace(result, found=found, scenario=plain, account=tuple(account))
    lost = f"a finding did not reproduce; the program may be nondeterministic: {ran.finding.text}"
    return replace(result, errors=(*result.errors, lost))
