"""A worker's task in the search of a program: a series of runs that share the program's process.

A program may be wrong in declaring that it can be reset. A finding therefore counts only if a new
process repeats it, and now and then a new process checks every reply of a shared one.
"""

from __future__ import annotations

import time
from collections import Counter
from typing import NamedTuple

from sim.engine.programs.wire import KeptProcesses, NotRepeatable
from sim.record.machine import cpu_time_ns
from sim.search.draws import Settings
from sim.search.explore.programs.nemesis import Depth, Nemesis
from sim.search.explore.programs.trials import TWIN_ERROR, ProgramFinding, ProgramUnderTest

RUNS_PER_PROCESS = 20
"""A longer series would save little more, and would delay the answer to Ctrl-C."""
_CHECKED_EVERY = 3 * RUNS_PER_PROCESS
"""One run in so many is given to two processes, to notice a program that is not repeatable."""
_LEAK = (
    'the program declares "reset": true, but behaves differently from a new process after a `reset`'
    " event; clear all its variables and files on reset, or remove the declaration"
)


class Series(NamedTuple):
    """Some runs of a search. None but the first begins after the wall-clock time `deadline_s`."""

    tested: ProgramUnderTest
    seed: int
    numbers: range
    deadline_s: float


class SeriesRun(NamedTuple):
    """What one run has tried, and its finding or else why it is not repeatable."""

    counts: Counter[str]
    plain: Settings
    finding: ProgramFinding | None
    why_not_repeatable: str | None
    has_storm: bool
    """Whether it was given up without a finding, because its messages multiplied."""
    depth: Depth

    @property
    def trouble(self) -> str | None:
        """The text of its finding or of its difference between two processes."""
        return self.why_not_repeatable if self.finding is None else self.finding.text

    @property
    def ends_search(self) -> bool:
        """Whether it has a finding other than the failure of a twin, or is not repeatable."""
        if self.finding is None:
            return self.why_not_repeatable is not None
        return self.finding.monitor != TWIN_ERROR


def run_series(series: Series) -> list[SeriesRun]:
    """Return the results of a series in order, up to the first that ends the search."""
    began_ns = cpu_time_ns()
    results: list[SeriesRun] = []
    with KeptProcesses() as kept:
        for number in series.numbers:
            results.append(_run_and_confirm(series, number, kept))
            if results[-1].ends_search or time.time() >= series.deadline_s:
                break
    # The CPU time of a process is known only once it has ended.
    results[-1].counts.update(cpu_ns=cpu_time_ns() - began_ns)
    return results


def _run_and_confirm(series: Series, number: int, kept: KeptProcesses) -> SeriesRun:
    """Make a run, and repeat it in new processes if it goes wrong in one that was reset."""
    resets = kept.resets
    # The last run of a series is the one in which most state can have been left.
    is_checked = number % _CHECKED_EVERY == RUNS_PER_PROCESS - 1
    ran = _run(series, number, kept, twice=is_checked)
    if ran.trouble is None or kept.resets == resets:
        return ran
    again = _run(series, number, None, twice=True)
    if again.trouble is not None:
        return again
    return again._replace(why_not_repeatable=f"{_LEAK}\n{ran.trouble}")


def _run(series: Series, number: int, kept: KeptProcesses | None, *, twice: bool) -> SeriesRun:
    nemesis = Nemesis(series.tested, series.seed, number)
    finding = None
    why_not_repeatable = None
    try:
        finding = nemesis.run(kept, twice=twice)
    except NotRepeatable as error:
        why_not_repeatable = str(error)
    counts = Counter({f"after {label}": count for label, count in nemesis.labels.items()})
    counts.update(each["kind"] for each in (*nemesis.faults, *nemesis.plain.get("adversaries", ())))
    counts.update(["runs", f"among {nemesis.size}", f"by {nemesis.tactic.name}"])
    has_storm = nemesis.has_storm and finding is None
    return SeriesRun(counts, nemesis.plain, finding, why_not_repeatable, has_storm, nemesis.depth)
