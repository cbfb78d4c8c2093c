"""Run the independent jobs of an experiment on workers, within a budget and resumably."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence, Sized
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, NoReturn, TypeVar

from sim.analysis.formatting import plural
from sim.answers.answer import INCONCLUSIVE, Answer
from sim.answers.errors import OutOfTime
from sim.answers.journal import JobJournal
from sim.answers.latest_copy import copy_to_parent
from sim.answers.stored import newest_request
from sim.answers.work import RESUMED, Work, digest_of
from sim.experiments.base import PlainAnswer
from sim.record.folder.runs import RunError
from sim.record.machine import versions
from sim.scenario.model import Scenario

_Data = TypeVar("_Data", bound=Sized)


@dataclass(frozen=True, slots=True)
class _JobResult:
    value: Any


def _run_job(run: Callable[..., Any], job: tuple[Any, ...]) -> _JobResult:
    return _JobResult(run(*job))


def _raise_run_failed(_: object, reason: str) -> NoReturn:
    raise RunError(f"an experiment run failed: {reason}")


class ExperimentWork(Work):
    """The means of one experiment, whose jobs are all known before the first has run."""

    is_complete = True
    _is_copied = False

    def begin_below(
        self, kind: str, out: str | os.PathLike[str], /, *scenarios: Scenario, **arguments: Any
    ) -> None:
        """Begin in this request's own folder below `out`, and copy the answer to `out`."""
        resumed = RESUMED.get()
        self._is_copied = resumed is None or newest_request(resumed.parent) == resumed
        name = f"{kind}-{digest_of(*scenarios, *arguments, *arguments.values())[:8]}"
        self.begin(kind, Path(out, name), *scenarios, **arguments)

    @property
    def out(self) -> Path:
        """The folder that was given to `begin_below`, or the one that is being resumed."""
        return self.path.parent if self._is_copied else self.path

    def _store(self, search: dict[str, Any]) -> None:
        """Store the experiment's record, and also copy it to the parent folder if configured."""
        super()._store(search)
        if self._is_copied:
            copy_to_parent(self.path, search)

    def starmap(self, run: Callable[..., Any], jobs: Sequence[tuple[Any, ...]]) -> list[Any]:
        """Return `run(*job)` for each job, or None if the budget ended first.

        The results must be JSON values. They are kept in the folder, and later requests use them
        while the versions of the program and of its libraries stay the same.
        """
        installed = versions()
        keys = [digest_of(installed, run.__name__, *job) for job in jobs]
        scenarios = [each for job in jobs for each in job if isinstance(each, Scenario)]
        slots = partial(self.slots, len(jobs), scenarios)
        file = self.path / "jobs.jsonl"
        journal = JobJournal(
            self, file, partial(_run_job, run), _JobResult, on_error=_raise_run_failed, slots=slots
        )
        for other in sorted(self.out.glob(f"*/{file.name}")):
            journal.read(other)
        journal.ask(dict(zip(keys, jobs, strict=True)))

        def count() -> int:
            return len(journal.asked.keys() & journal.results.keys())

        def progress() -> str:
            return f"{count():,} of {plural(len(journal.asked), 'run')}"

        if count():
            self.say(f"reusing stored results: {progress()}")
        else:
            self.advise(*scenarios)
        try:
            journal.finish(lambda: self.status(progress()))
        except OutOfTime:
            self.is_complete = False
        if count():
            self.say(f"{progress()} done")
        return [journal.results[key].value if key in journal.results else None for key in keys]

    def conclude(
        self, data: _Data, describe: Callable[[_Data], PlainAnswer], *files: Path
    ) -> Answer:
        """Store and return the answer that `describe` gives for the data of the finished jobs."""
        if not len(data):
            return self.give_up("The experiment has no result yet")
        found = replace(describe(data), path=self.path)
        if not self.is_complete:
            warnings = [("unfinished", self.shortfall()), *found.summary.warnings]
            card = replace(found.summary, warnings=warnings)
            found = replace(found, summary=card, exit_code=found.exit_code or INCONCLUSIVE)
        return self.finish(found, *files, is_complete=self.is_complete)
