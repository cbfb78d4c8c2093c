"""Run the points of curves on workers, and keep every sample in a file.

The choice of loads depends only on earlier samples. A command that is repeated therefore continues
where it stopped, and another figure of the same curves takes no simulation.
"""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from sim.analysis.formatting import amount, join, plural
from sim.cgroups import cores
from sim.record.folder.naming import folder_name
from sim.record.folder.runs import RunError
from sim.record.machine import versions
from sim.scenario.loading.inputs import input_files
from sim.scenario.model import Scenario
from sim.search.curve.knee import CurvePoint, next_loads
from sim.search.curve.samples import Sample, Statistic, at_load, significant, simulate
from sim.study.memory_budget import MemoryBudget, available_memory_bytes
from sim.study.progress import with_elapsed
from sim.study.runner import WorkerPool
from sim.study.workers import Supervisor, WorkerSlot, dask_slots, local_slots

MOST_POINTS = 40
"""The search for saturation gives up at this many points."""


def digest_of(*values: object) -> str:
    """Return a short digest of some values, for the name of a file."""
    return hashlib.sha256(repr(values).encode()).hexdigest()[:16]


class CurveProgress:
    """The state of the simulations. `tell` gets one line for each finished point."""

    def __init__(self, tell: Callable[[str], object] = lambda line: None) -> None:
        self.tell = tell
        self.simulated = self.reused = self.pending = 0
        """The numbers of runs that have ended, that were read from the file, and that wait."""
        self._since_s = time.monotonic()

    def line(self) -> str:
        """Return the numbers of runs and the elapsed time."""
        reused = f"{self.reused} reused" if self.reused else ""
        counts = join(f"{plural(self.simulated, 'run')} done", reused, f"{self.pending} under way")
        return with_elapsed(f"simulating  {counts}", time.monotonic() - self._since_s)


@dataclass
class Trace:
    """A curve while it is simulated. `loads` are those to run next."""

    label: str
    scenario: Scenario
    statistic: Statistic
    replicates: int
    loads: Sequence[float]
    wanted: int | None = None
    """The number of points to choose; 0 to find only the knee, and None to choose no load."""
    points: list[CurvePoint] = field(default_factory=list)


@dataclass(frozen=True)
class _Job:
    key: str
    scenario: Scenario = field(compare=False)
    replicate: int
    name: str = field(compare=False)


def _work(job: _Job) -> Sample:
    return simulate(job.scenario, job.replicate)


class Runs:
    """The source of samples: the file if they are in it, and otherwise the workers."""

    def __init__(
        self, file: Path, slots: Callable[[int], Sequence[WorkerSlot]], progress: CurveProgress
    ) -> None:
        self._file, self._slots, self.progress = file, slots, progress
        self._stored: dict[str, Sample] = {}
        self._waiting: list[_Job] = []
        self._asked: list[tuple[Trace, float, list[_Job]]] = []
        self.used: dict[str, None] = {}
        """The runs that have been asked for."""
        for line in file.read_bytes().splitlines() if file.exists() else ():
            # A process that was killed may have left half a line.
            with suppress(ValueError, TypeError):
                key, values = json.loads(line)
                self._stored[key] = Sample(**values)

    def complete(self, traces: Sequence[Trace]) -> None:
        """Simulate curves side by side until none wants another point. Raises RunError."""
        for trace in traces:
            self._ask(trace, trace.loads)
        self._collect()
        if self._waiting:
            slots = self._slots(len(self._waiting))
            Supervisor(source=self, slots=slots, work=_work).run()

    def _ask(self, trace: Trace, loads: Sequence[float]) -> None:
        files = [content for _, content in input_files(trace.scenario).values()]
        for load in dict.fromkeys(loads):
            scenario = at_load(trace.scenario, load)
            key, name = digest_of(scenario.digest, files), f"{trace.label} at {significant(load)}/s"
            jobs = [_Job(f"{key}/{n}", scenario, n, name) for n in range(trace.replicates)]
            self._asked.append((trace, load, jobs))
            for job in jobs:
                if job.key not in self.used:
                    self.used[job.key] = None
                    is_new = job.key not in self._stored
                    self._waiting += [job] if is_new else []
                    self.progress.pending += is_new
                    self.progress.reused += not is_new

    def _collect(self) -> None:
        """Add the points whose replicates have all ended, and ask for the next ones."""
        while ended := [e for e in self._asked if all(job.key in self._stored for job in e[2])]:
            self._asked = [each for each in self._asked if all(each is not e for e in ended)]
            for trace, load, jobs in ended:
                point = CurvePoint(
                    load, tuple(self._stored[job.key] for job in jobs), trace.statistic
                )
                trace.points[:] = sorted([*trace.points, point], key=lambda each: each.load)
                latency = point.latency_ms()
                took = f" in {amount(latency.estimate * 1e6, 'ns', 3)}" if latency else ""
                self.progress.tell(f"{jobs[0].name}: {significant(point.committed)}/s{took}")
            for trace in {id(each[0]): each[0] for each in ended}.values():
                is_open = len(trace.points) < MOST_POINTS and trace.wanted is not None
                if is_open and all(each[0] is not trace for each in self._asked):
                    self._ask(trace, next_loads(trace.points, trace.wanted or 0))

    def next(self) -> _Job | None:
        return self._waiting.pop(0) if self._waiting else None

    def done(self, task: _Job, result: Sample) -> None:
        self._stored[task.key] = result
        with self._file.open("a", encoding="utf-8") as file:
            file.write(f"\n{json.dumps([task.key, asdict(result)])}")
        self.progress.simulated += 1
        self.progress.pending -= 1
        self._collect()

    def failed(self, task: _Job, reason: str) -> None:
        raise RunError(f"the run of {task.name} failed: {reason}")


@contextmanager
def open_runs(
    scenarios: Sequence[Scenario], out: Path, pool: WorkerPool, progress: CurveProgress
) -> Iterator[tuple[Runs, Path]]:
    """Yield the source of samples, and the folder of the first scenario's results.

    The workers start when the first run is needed.
    """
    parent = out / folder_name(scenarios[0].name)
    parent.mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        opened: list[Sequence[WorkerSlot]] = []

        def slots(jobs: int) -> Sequence[WorkerSlot]:
            if not opened and pool.scheduler is not None:
                opened.append(stack.enter_context(dask_slots(pool.scheduler)))
            elif not opened:
                fitting = MemoryBudget(scenarios, available_memory_bytes()).units()
                count = min(cores(), fitting, 3 * jobs) if pool.count is None else pool.count
                opened.append(stack.enter_context(local_slots(count)))
            return opened[0]

        yield Runs(parent / f"curve-runs-{digest_of(versions())}.jsonl", slots, progress), parent
