"""Run a fuzzing campaign: random scenarios on supervised workers, whose failures are shrunk.

Scenario k of a seed is the same on every worker, so the seed alone determines which scenarios fail.
A campaign with a time limit finds the same failures, as far as it gets. The number of workers can
only affect which of one monitor's failures is shrunk.

A scenario is above the protocol's limits if it has so much Byzantine weight that safety is not
expected, and below them otherwise. To shrink a failure is to find a smaller scenario that still
fails.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from itertools import count, repeat
from pathlib import Path
from typing import Any, TypeAlias

from sim.engine.run import graceful, rare_collections
from sim.monitor.binomial import interval_ppm, upper_bound_ppm
from sim.record.machine import cpu_time_ns
from sim.scenario.loading.load import load_scenario
from sim.scenario.loading.own import seen_from
from sim.scenario.model import Scenario
from sim.search.fuzz.around import draw_around
from sim.search.fuzz.generate import draw
from sim.search.fuzz.probe import REJOIN, BrokenInvariant, probe
from sim.search.fuzz.shrink import shrink, without_defaults
from sim.search.text import scenario_text
from sim.settings.fields import to_plain
from sim.study.runner import warm_up
from sim.study.workers import (
    HereSlot,
    Limits,
    ProcessSlot,
    Supervisor,
    WorkerSlot,
    cores,
    supervise,
)

BATCH = 10
"""The number of scenarios in a worker's task, which is about a second of work."""
COME_ABOUT = ("accountability", "liveness", REJOIN)
"""The monitors that require something to happen eventually, which needs a healed network."""
BATCH_TIME_S = 600.0
"""The wall-clock time after which a worker counts as hung. It is far longer than a batch takes."""
MOST_FAILURES = 5
"""A campaign stops once this many different monitors have failed, since shrinking is costly."""


@dataclass(frozen=True, slots=True, eq=False)
class FuzzTask:
    """A worker's task: run scenarios `first` to `first + count - 1` of a seed."""

    seed: int
    first: int
    count: int
    parts: Mapping[str, Any] | None = None


@dataclass(frozen=True, slots=True)
class Failure:
    """A scenario that broke an invariant; `monitor` is the first monitor that failed.

    A failure is also a worker's task, namely to shrink `plain`. After that, `probes` is not 0.
    """

    number: int
    monitor: str
    breaches: tuple[BrokenInvariant, ...]
    plain: Mapping[str, Any]
    lines: int = 0
    probes: int = 0
    path: Path | None = None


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


@dataclass(frozen=True, slots=True)
class FuzzProgress:
    """The progress of a campaign. `runs` is its budget, or None if only time limits it."""

    tally: FuzzCounts
    runs: int | None
    shrinking: bool
    elapsed_s: float
    workers: int


@dataclass(frozen=True, slots=True)
class Search:
    """The result of a campaign. `errors` says which tasks gave no result, and why."""

    seed: int
    tally: FuzzCounts
    failures: tuple[Failure, ...]
    errors: tuple[str, ...]
    interrupted: bool
    wall_s: float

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


Task: TypeAlias = FuzzTask | Failure
Result: TypeAlias = tuple[FuzzCounts, list[Failure]] | Failure
"""The counts and failures of a batch, or a failure that has been shrunk."""


@dataclass(slots=True)
class _Source:
    """Hands the fuzzer's tasks to worker processes; see `sim.study.workers.Source`."""

    seed: int
    first: int
    runs: int | None
    until_s: float | None
    most: int
    parts: Mapping[str, Any] | None
    tally: FuzzCounts = field(default_factory=FuzzCounts)
    found: dict[str, Failure] = field(default_factory=dict)
    small: dict[str, Failure] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    given: int = 0

    def next(self) -> Task | None:
        for monitor, failure in self.found.items():
            if monitor not in self.small:
                self.small[monitor] = failure
                return failure
        late = self.until_s is not None and time.monotonic() >= self.until_s
        enough = self.runs is not None and self.given >= self.runs
        if late or enough or len(self.found) >= self.most or "error" in self.found:
            return None
        size = BATCH if self.runs is None else min(BATCH, self.runs - self.given)
        batch = FuzzTask(self.seed, self.first + self.given, size, self.parts)
        self.given += size
        return batch

    def done(self, task: Task, result: Result) -> None:
        if isinstance(result, Failure):
            self.small[result.monitor] = result
            return
        tally, failures = result
        self.tally.add(tally)
        for failure in failures:
            monitor = failure.monitor
            first = self.found.setdefault(monitor, failure)
            if failure.number < first.number and monitor not in self.small:
                self.found[monitor] = failure

    def failed(self, task: Task, reason: str) -> None:
        what = (
            f"shrinking {task.monitor}"
            if isinstance(task, Failure)
            else f"batch from scenario {task.first}"
        )
        self.errors.append(f"{what}: {reason}")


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
        return reduced(task)
    began = cpu_time_ns()
    tally, failures = FuzzCounts(), list[Failure]()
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


def failure_of(scenario: Scenario, monitor: str | None = None) -> Failure:
    """Run a scenario and return the failure of `monitor`, or of the first monitor that fails.

    Raises ValueError if there is no such failure.
    """
    plain: dict[str, Any] = to_plain(scenario)
    found = probe(plain)
    if not found.breaches:
        raise ValueError("no invariant breaks, so there is nothing to shrink")
    if monitor is not None and monitor not in found.monitors:
        raise ValueError(f"{monitor} holds; the monitors that fail are {', '.join(found.monitors)}")
    return Failure(0, monitor or found.monitors[0], found.breaches, without_defaults(plain))


def reduced(failure: Failure, tried: Callable[[], object] = int) -> Failure:
    """Shrink a scenario while its monitor still fails. `tried` is called before each run."""
    start, monitor = dict(failure.plain), failure.monitor
    if monitor != "liveness" and len(start["expect"]) > 1:
        start["expect"] = [c for c in start["expect"] if "liveness" not in c] or start["expect"]
    healed = monitor in COME_ABOUT
    broke_ns = next((each.time_ns for each in failure.breaches if each.monitor == monitor), 0)

    def fails(plain: dict[str, Any]) -> bool:
        tried()
        return monitor in probe(plain).monitors

    with rare_collections():
        # First end the scenario just after the violation, which shortens all further runs.
        short = start | {"duration": f"{broke_ns // 10**9 + 1} s"}
        start = short if not healed and fails(short) else start
        shrunk = shrink(start, fails, healed=healed)
    return replace(failure, plain=shrunk.plain, lines=shrunk.lines, probes=shrunk.probes)


def search(
    seed: int,
    *,
    runs: int | None = None,
    minutes: float | None = None,
    first: int = 0,
    workers: int | None = None,
    most_failures: int = MOST_FAILURES,
    out: Path | None = None,
    parts: Mapping[str, Any] | None = None,
    warm: Callable[[], None] = get_ready,
    progress: Callable[[FuzzProgress], None] | None = None,
) -> Search:
    """Run scenarios `first`, `first` + 1, ... of `seed` until a budget is spent.

    The budget is `runs` scenarios, `minutes` of wall-clock time, or both. For each monitor, the
    first failure that is seen is shrunk, and saved in `out` as a file that `creto-sim run`
    reproduces. No new scenario starts once `most_failures` monitors have failed. Ctrl-C ends the
    campaign and returns the results so far.

    `workers` is the number of processes: None for one per core, or 0 to run in this process. Each
    worker calls `warm` before its first task. `parts` gives the protocol and the user-defined
    classes of all scenarios; see `draw_around`.

    Raises ValueError without a budget, ExecutorLost if no worker is left, and OSError if `out`
    cannot be written.
    """
    if runs is None and minutes is None:
        raise ValueError("a search needs a budget: runs or minutes")
    with ExitStack() as stack:
        slots: list[WorkerSlot] = []
        if workers == 0:
            warm()
            slots.append(HereSlot())
        else:
            slots += [ProcessSlot(warm) for _ in range(workers or cores())]
        for slot in slots:
            stack.callback(slot.close)
        began = time.monotonic()
        until_s = None if minutes is None else began + 60 * minutes
        source = _Source(seed, first, runs, until_s, most_failures, parts)

        def look(supervisor: Supervisor[Task, Result]) -> None:
            if progress is not None:
                shrinking = any(isinstance(task, Failure) for task, _ in supervisor.in_hand)
                elapsed_s = time.monotonic() - began
                progress(FuzzProgress(source.tally, runs, shrinking, elapsed_s, len(slots)))

        limits = Limits(BATCH_TIME_S)
        with graceful() as stop:
            supervise(source, slots, work, limits=limits, stop=lambda: stop.requested, look=look)
    shrunk = [source.small.get(monitor, found) for monitor, found in source.found.items()]
    failures = sorted(shrunk, key=lambda failure: (failure.number, failure.monitor))
    if out is not None:
        files = [out / f"{each.monitor}_{seed}_{each.number}.yaml" for each in failures]
        pairs = zip(failures, files, strict=True)
        failures = [replace(each, path=save(each, file, seed)) for each, file in pairs]
    return Search(
        seed,
        source.tally,
        tuple(failures),
        tuple(source.errors),
        stop.requested,
        time.monotonic() - began,
    )


def save(failure: Failure, path: Path, seed: int | None = None) -> Path:
    """Write a failure as a scenario file, and check that the file loads."""
    plain = seen_from(path.parent, failure.plain)
    plain.pop("name", None)
    origin = "" if seed is None else f", scenario {failure.number} of seed {seed}"
    plain["title"] = f"Found by fuzz: {failure.monitor}"
    plain["question"] = f"Does {failure.monitor} hold?"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(scenario_text(plain, [f"creto-sim fuzz{origin}"]), encoding="utf-8")
    load_scenario(path)
    return path
