"""Run a fuzzing campaign: random scenarios on supervised workers, whose failures are shrunk.

Scenario k of a seed is the same on every worker, so the seed alone determines which scenarios fail.
A campaign with a time limit finds the same failures, as far as it gets. The number of workers can
only affect which of one monitor's failures is shrunk.

A scenario is beyond the fault model (`over`) if it has so much Byzantine weight that safety is not
expected, and within it (`below`) otherwise. To shrink a failure is to find a smaller scenario that
still fails.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Mapping
from dataclasses import asdict, astuple, dataclass, field, replace
from itertools import count, repeat
from math import ceil, inf
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Any, TypeAlias

import polars as pl

from sim.analysis.card import Card
from sim.analysis.formatting import join, plural
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.answers.budget import TimeBudget
from sim.answers.errors import Problem, Unworkable
from sim.answers.progress_file import INTERRUPTED, ProgressFile, budget_of
from sim.answers.work import RESUMED, SearchProgress, Work, Workers, digest_of
from sim.engine.run import graceful_stop, rare_collections
from sim.monitor.binomial import interval_ppm, upper_bound_ppm
from sim.paths import user_path
from sim.plots.simple import bars
from sim.record.machine import cpu_time_ns
from sim.search.fuzz.around import draw_around
from sim.search.fuzz.generate import draw
from sim.search.fuzz.shrink import Failure, save, shrink_failure
from sim.search.probe import BrokenInvariant, probe
from sim.search.protocols import ProtocolLike, parts_of, scenario_of, short_name
from sim.settings.values import plain_arguments
from sim.study.progress import Pace, time_left
from sim.study.runner import warm_up
from sim.study.workers import Supervisor

if TYPE_CHECKING:
    from matplotlib.figure import Figure

BATCH = 10
"""The number of scenarios in a worker's task. Under a budget it is one, since a task runs to its
end, and only then counts against the budget."""
BATCH_TIME_S = 600.0
"""The wall-clock time after which a worker counts as hung. It is far longer than a batch takes."""
MOST_FAILURES = 5
"""A campaign stops once this many different monitors have failed, since shrinking is costly."""
_WITHIN = "within the fault model"
_BEYOND = "beyond the fault model"
_FAILURES = {"scenario": int, "monitor": str, "text": str, "lines": int, "runs": int, "file": str}


@dataclass(frozen=True, slots=True, eq=False)
class FuzzTask:
    """A worker's task: run scenarios `first` to `first + count - 1` of a seed."""

    seed: int
    first: int
    count: int
    parts: Mapping[str, Any] | None = None


@dataclass(slots=True)
class FuzzCounts:
    """The counts of a campaign's runs.

    `over` counts the runs with so much Byzantine weight that safety is not expected, and
    `conflicts` those of them in which honest validators disagreed.
    """

    runs: int = 0
    over: int = 0
    conflicts: int = 0
    failed: int = 0
    failed_below: int = 0
    cpu_ns: int = 0

    def add(self, other: FuzzCounts) -> None:
        """Add the counts of `other` to these."""
        for name in self.__slots__:
            setattr(self, name, getattr(self, name) + getattr(other, name))

    @property
    def below(self) -> int:
        """The number of scenarios within the fault tolerance, in which all invariants must hold."""
        return self.runs - self.over

    @property
    def runs_per_cpu_minute(self) -> float:
        """Scenarios per minute of CPU time."""
        return self.runs * 60e9 / self.cpu_ns if self.cpu_ns else 0.0


@dataclass(frozen=True, slots=True, repr=False)
class Fuzzed(Answer):
    """The result of a campaign. `errors` says which tasks gave no result, and why."""

    seed: int
    tally: FuzzCounts
    failures: tuple[Failure, ...]
    errors: tuple[str, ...]
    interrupted: bool
    wall_s: float
    path: Path
    shortfall: str = ""
    """What to say if the time ran out before all the scenarios that were asked for had run."""
    asked: int | None = None
    """The number of scenarios that was asked for."""
    kind = "fuzz"

    @property
    def exit_code(self) -> int:
        """1 if an invariant broke, 130 after Ctrl-C, 3 if a worker failed or nothing ran."""
        if self.tally.failed or self.interrupted:
            return FAILED if self.tally.failed else INTERRUPTED
        return INCONCLUSIVE if self.errors or not self.tally.runs else MET

    @property
    def shrinking_cpu_ns(self) -> int:
        """The CPU time in which this call shrank the failures. A budget does not limit it."""
        return sum(each.shrinking_cpu_ns for each in self.failures)

    @property
    def bound_ppm(self) -> int:
        """The 95 % upper bound on the probability that a scenario within fault tolerance fails."""
        tally = self.tally
        return upper_bound_ppm(tally.failed_below, tally.below) if tally.below else 1_000_000

    @property
    def interval_ppm(self) -> tuple[int, int]:
        """The two-sided 95 % interval of the failure probability within fault tolerance."""
        tally = self.tally
        return interval_ppm(tally.failed_below, tally.below) if tally.below else (0, 1_000_000)

    def values(self) -> dict[str, Any]:
        """Return the counts of scenarios, and the bound on the share that fails."""
        return asdict(self.tally) | {"seed": self.seed, "bound_ppm": self.bound_ppm}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `counts` in one row, and one row for each of the `failures`."""
        rows = [
            (f.number, f.monitor, f.text, f.lines, f.probes, str(f.path)) for f in self.failures
        ]
        failures = pl.DataFrame(rows, _FAILURES, orient="row")
        return {"counts": pl.DataFrame([self.values()]), "failures": failures}

    def plot(self) -> Figure:
        """Draw the numbers of scenarios within and beyond the fault model, and of failures."""
        tally = self.tally
        counts = {_WITHIN: tally.below, _BEYOND: tally.over}
        return bars(self.card().title, "scenarios", counts | {"failed": tally.failed})

    def _effort(self) -> str:
        """Say what the scenarios and the shrinking took. Starting a worker belongs to neither."""
        tally = self.tally
        rate = f"{tally.runs_per_cpu_minute:,.0f} per CPU-minute"
        scenarios = f"the scenarios took {tally.cpu_ns / 1e9:,.1f} s of CPU time ({rate})"
        shrinking_s = self.shrinking_cpu_ns / 1e9
        shrinking = f", and shrinking took {shrinking_s:,.1f} s" if shrinking_s else ""
        return f"{self.wall_s:,.1f} s wall clock; {scenarios}{shrinking}"

    def card(self) -> Card:
        """Return the failures, the errors, and the confidence bound on the share of failures."""
        tally = self.tally
        lines = [(f"scenario {each.number}", each.summary()) for each in self.failures]
        if tally.below:
            bounds = self.interval_ppm if tally.failed_below else (self.bound_ppm,)
            shares = " to ".join(dict.fromkeys(f"{ppm / 10_000:.3g} %" for ppm in bounds))
            text = (
                f"{tally.failed_below:,} of {tally.below:,} violated an invariant. The violation "
                f"rate for such scenarios is {'' if tally.failed_below else 'below '}{shares} "
                "(95 % confidence, exact binomial)."
            )
            lines.append((_WITHIN, text))
        if tally.over:
            others = f"{tally.failed - tally.failed_below:,} had another violation"
            text = (
                f"{tally.conflicts:,} of {tally.over:,} had conflicting commits, and {others}. "
                "These scenarios have more Byzantine weight than the protocol tolerates, so "
                "conflicts are expected."
            )
            lines.append((_BEYOND, text))
        lines.append(("effort", self._effort()))
        warnings = [("no result", error) for error in self.errors]
        if self.shortfall or self.interrupted:
            warnings.append(("unfinished", self.shortfall or "The campaign was interrupted."))
        scenarios = plural(tally.runs, "scenario")
        if self.shortfall and self.asked:
            scenarios = f"only {tally.runs:,} of {plural(self.asked, 'scenario')}"
        return Card(
            title=f"fuzz, {scenarios} with seed {self.seed}",
            verdict={MET: "met", FAILED: "violated"}.get(self.exit_code, "inconclusive"),
            warnings=warnings,
            lines=lines,
            footer="\n".join(f"creto-sim run {quote(str(each.path))}" for each in self.failures),
        )


Task: TypeAlias = FuzzTask | Failure
Result: TypeAlias = tuple[FuzzCounts, list[Failure]] | Failure
"""The counts and failures of a batch, or a failure that has been shrunk."""


@dataclass(slots=True)
class _Campaign:
    """Hands out the tasks of a campaign, and stores its progress; see `TaskSource`."""

    seed: int
    first: int
    runs: int | None
    most: int
    parts: Mapping[str, Any] | None
    file: ProgressFile
    say: Callable[[str], None]
    budget: TimeBudget
    begun_s: float = 0.0
    spent_cpu_s: float = 0.0
    """The CPU time of the batches that have ended in this call."""
    tally: FuzzCounts = field(default_factory=FuzzCounts)
    ended_in_order: int = 0
    """The number of scenarios from the first on that have all ended."""
    ended_later: set[int] = field(default_factory=set)
    """The other scenarios that have ended, counted from the first."""
    found: dict[str, Failure] = field(default_factory=dict)
    shrinking: set[str] = field(default_factory=set)
    errors: list[str] = field(default_factory=list)
    given: int = 0

    def restore(self, kept: Any) -> None:
        """Take over stored progress. Shrinking a failure again then repeats none of its runs."""
        found = {}
        for number, monitor, breaches, outcomes in kept["failures"]:
            broken = tuple(BrokenInvariant(*each) for each in breaches)
            plain = draw_around(self.parts, self.seed, number)
            found[monitor] = Failure(number, monitor, broken, plain, tuple(outcomes))
        self.ended_in_order, later = kept["ended_scenarios"]
        self.ended_later = {*later}
        self.tally = FuzzCounts(*kept["counts"])
        self.found = found

    @property
    def has_enough(self) -> bool:
        """Whether the failures so far end the campaign."""
        return len(self.found) >= self.most or "error" in self.found

    @property
    def batch(self) -> int:
        """The largest number of scenarios in a task."""
        return BATCH if self.budget.seconds == inf else 1

    @property
    def left_s(self) -> float:
        """What is left of the budget, by its own clock."""
        spent_s = self.spent_cpu_s if self.budget.is_cpu else time.monotonic() - self.begun_s
        return max(0.0, self.budget.seconds - spent_s)

    def next(self) -> Task | None:
        """Return a new failure to shrink, else the next batch of scenarios, or None if neither."""
        for monitor in self.found.keys() - self.shrinking:
            self.shrinking.add(monitor)
            return self.found[monitor]
        self.given = max(self.given, self.ended_in_order)
        while self.given in self.ended_later:
            self.given += 1
        start = self.given
        ends = [start + self.batch, *(each for each in self.ended_later if each > start)]
        end = min(ends if self.runs is None else [*ends, self.runs])
        if end <= start or self.has_enough or self.left_s <= 0:
            return None
        self.given = end
        return FuzzTask(self.seed, self.first + start, end - start, self.parts)

    def _note_end(self, task: FuzzTask) -> None:
        """Mark a batch's scenarios as finished, and advance the contiguous finished prefix."""
        start = task.first - self.first
        self.ended_later.update(range(start, start + task.count))
        while self.ended_in_order in self.ended_later:
            self.ended_later.remove(self.ended_in_order)
            self.ended_in_order += 1

    def on_result(self, task: Task, result: Result) -> None:
        """Record a shrunk failure or a finished batch, and write the campaign's progress file."""
        if isinstance(result, Failure):
            self.found[result.monitor] = result
        elif isinstance(task, FuzzTask):
            self.tally.add(result[0])
            self.spent_cpu_s += result[0].cpu_ns / 1e9
            self._note_end(task)
            for failure in result[1]:
                if self.found.setdefault(failure.monitor, failure) is failure:
                    self.say(f"scenario {failure.number} fails: {failure.monitor}")
        failures = [
            (each.number, each.monitor, [*map(astuple, each.breaches)], each.outcomes)
            for each in self.found.values()
        ]
        counts = astuple(self.tally)
        ended = self.ended_in_order, sorted(self.ended_later)
        self.file.write({"counts": counts, "ended_scenarios": ended, "failures": failures})

    def on_failure(self, task: Task, reason: str) -> None:
        """Record that a batch or a shrinking task could not be executed."""
        what = (
            f"shrinking {task.monitor}"
            if isinstance(task, Failure)
            else f"batch starting at scenario {task.first}"
        )
        self.errors.append(f"{what}: {reason}")

    def save_failures(self, folder: Path) -> tuple[Failure, ...]:
        """Save each failure as a scenario, and return the failures with their files."""
        failures = []
        for each in sorted(self.found.values(), key=lambda each: (each.number, each.monitor)):
            file = folder / Path(f"{each.monitor}_{self.seed}_{each.number}.yaml").name
            failures.append(replace(each, path=save(each, file, self.seed)))
        return tuple(failures)

    def line(self, supervisor: Supervisor[Task, Result], pace: Pace) -> str:
        """Return the status line: scenarios, rate, time left and failures."""
        tally = self.tally
        now_s = time.monotonic()
        pace.see(now_s, tally.runs)
        rate = pace.rate()
        workers = len(supervisor.slots)
        runs_left_s = pace.left_s(self.runs) if self.runs else None
        left_s = min(
            runs_left_s or inf, self.left_s / (max(1, workers) if self.budget.is_cpu else 1)
        )
        of_all = f"/{self.runs:,}" if self.runs else ""
        return join(
            f"{tally.runs:,}{of_all} scenarios",
            "" if rate is None else f"{rate:.1f}/s",
            time_left(left_s if left_s < inf else None),
            plural(workers, "worker") if workers != 1 else "",
            f"{tally.failed or 'none'} failed",
            "shrinking" if any(isinstance(t, Failure) for t, _ in supervisor.in_hand) else "",
        )

    def run(self, means: Work) -> bool:
        """Run the campaign until it has ended or its budget is spent; return True after Ctrl-C."""
        self.file.read(self.restore)
        earlier = f" (resuming after {self.tally.runs:,})" if self.tally.runs else ""
        self.say(f"running scenarios with seed {self.seed}{earlier}")
        batches = sys.maxsize if self.runs is None else ceil(self.runs / self.batch)
        slots = means.slots(batches, warm=get_ready if self.parts is None else warm_up)
        self.begun_s = time.monotonic()
        pace = Pace()
        with graceful_stop() as stop:
            supervisor = Supervisor(source=self, slots=slots, work=work, time_limit_s=BATCH_TIME_S)
            supervisor.stop = lambda: stop.requested
            supervisor.look = lambda _: means.status(self.line(supervisor, pace))
            supervisor.run()
        means.spent_cpu_s = self.spent_cpu_s
        return stop.requested


def get_ready() -> None:
    """Warm up a worker: run a scenario with agents to import everything, then freeze the heap.

    Otherwise each garbage collection would traverse the imported modules again, which takes as long
    as a scenario.
    """
    probe(next(each for each in map(draw, repeat(0), count()) if "agents" in each))
    warm_up()


def work(task: Task) -> Result:
    """Carry out a worker's task: run a batch, or shrink a failure."""
    if isinstance(task, Failure):
        return shrink_failure(task)
    began = cpu_time_ns()
    tally = FuzzCounts()
    failures = list[Failure]()
    with rare_collections():
        for number in range(task.first, task.first + task.count):
            plain = draw_around(task.parts, task.seed, number)
            found = probe(plain)
            tally.runs += 1
            tally.over += found.over
            tally.conflicts += found.conflicts and found.over
            if found.breaches:
                tally.failed += 1
                tally.failed_below += not found.over
                monitor = found.breaches[0].monitor
                failures.append(Failure(number, monitor, found.breaches, plain))
    tally.cpu_ns = cpu_time_ns() - began
    return tally, failures


def _too_small(asked: dict[str, Any]) -> list[Problem]:
    """Return the problems of those arguments of `fuzz` that are below their least value."""
    return [
        (name, f"must be at least {least}")
        for name, least in (("runs", 1), ("seed", 0), ("first", 0), ("most_failures", 1))
        if asked[name] is not None and asked[name] < least
    ]


@plain_arguments
def fuzz(
    protocol: ProtocolLike | None = None,
    *,
    runs: int | None = None,
    budget: str | None = None,
    minutes: float | None = None,
    seed: int = 1,
    first: int = 0,
    most_failures: int = MOST_FAILURES,
    workers: Workers = None,
    out: str | os.PathLike[str] = "results/fuzz",
    progress: SearchProgress = True,
) -> Fuzzed:
    """Run random scenarios to find invariant violations, and shrink each failure to a few lines.

    Each monitor's first failure is shrunk and saved as a scenario that `sim.run` reproduces. Ctrl-C
    returns the result so far, and repeating the call resumes the campaign.

    Args:
        protocol: A protocol, as for `sim.explore`. The default is the main protocol. A scenario
            also supplies its custom attacks, faults and monitors.
        runs: The number of scenarios. Pass this, `budget` or both.
        budget: The time after which no new scenario starts: "10 min" of wall-clock time, or
            "10 min CPU" summed over workers.
        minutes: The same limit in minutes, if `budget` is not given.
        seed: The seed for generating scenarios.
        first: The index of the first scenario.
        most_failures: No new scenario starts once this many distinct monitors have failed.
        workers: The number of worker processes, or a `WorkerPool`. The default is one per core, and
            0 runs everything in this process.
        out: The folder for the failing scenarios and the campaign's own subfolder.
        progress: False to hide progress, or a callback that receives one line per finding.

    Raises:
        ValueError: An argument is invalid, or the protocol cannot be loaded.
    """
    asked: dict[str, Any] = {"runs": runs, "seed": seed, "first": first}
    asked["most_failures"] = most_failures
    wrong = _too_small(asked)
    if (budget := budget_of(budget, minutes)) is None and runs is None:
        wrong.append(("runs", "or a budget is required, such as 1000 runs or '5 min'"))
    means = Work(workers, progress, budget, wrong, counts_cpu=True)
    began_s = time.monotonic()
    parts = None if protocol is None else parts_of(protocol)
    if parts and parts["protocol"]["kind"] == "program":
        raise Unworkable("fuzz does not support external programs: use `explore` with a budget")
    scenarios = [] if protocol is None else [scenario_of(protocol)]
    protocol_name = short_name(parts["protocol"]) if parts else "creto"
    name = f"{protocol_name}-{digest_of(*scenarios, asked)[:8]}"
    asked["minutes"] = None if runs else means.budget_s / 60
    place = user_path(RESUMED.get() or out)
    with means:
        folder = means.begin("fuzz", place / name, *scenarios, **asked)
        campaign = _Campaign(
            seed, first, runs, most_failures, parts, ProgressFile(folder), means.say, means.budget
        )
        is_interrupted = campaign.run(means)
        tally = campaign.tally
        failures = campaign.save_failures(place)
        is_short = tally.runs < (runs or 1) and not campaign.has_enough
        errors = tuple(campaign.errors)
        shortfall = means.shortfall() if is_short and means.is_late else ""
        ending = is_interrupted, time.monotonic() - began_s, folder, shortfall, runs
        found = Fuzzed(seed, tally, failures, errors, *ending)
        means.cpu_s = (tally.cpu_ns + found.shrinking_cpu_ns) / 1e9
        is_complete = not (is_short or is_interrupted or errors)
        can_go_on = runs is None and not campaign.has_enough
        return means.finish(found, is_complete=is_complete, can_go_on=can_go_on)
