"""`sim.mutants`: measure the search on a protocol's mutants, which are flaws that nobody chose."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from traceback import walk_stack
from typing import TYPE_CHECKING, Any, NamedTuple

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import percent, plural
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.answers.errors import Unworkable
from sim.answers.journal import JobJournal
from sim.answers.work import SearchProgress, Work, Workers, digest_of
from sim.plots.simple import bars
from sim.protocol.rules import OWN_MARK, AuthorError
from sim.record.machine import versions
from sim.scenario.sections.protocols import rules_of
from sim.search.explore.portfolio import searched_alone
from sim.search.explore.rounds.watched import ERROR
from sim.search.explore.scoring.mutator import Mutator, own_kind
from sim.search.protocols import ProtocolLike, parts_of, scenario_of, short_name
from sim.settings.errors import ScenarioErrors
from sim.settings.user_code.own import OwnKind, Sources
from sim.settings.values import plain_arguments

if TYPE_CHECKING:
    from types import FrameType

    from matplotlib.figure import Figure

CAUGHT = "caught"
SURVIVED = "survived"
OBVIOUS = "fails without faults"
RAISES = "raises an exception"
_HANGS_AFTER_S = 5
"""The CPU time after which one call of a mutant's rules is taken to be an endless loop."""
_LONGEST_OVERRUN_S = 600
"""The CPU time that a search may take beyond its budget. Confirming one stall can take minutes."""


class _MutantJob(NamedTuple):
    protocol: Mapping[str, Any]
    seed: int
    cpu_s: float


@dataclass(frozen=True, slots=True)
class MutantSearch:
    """The search of one mutant: its outcome, the kind of violation if any, and what it took."""

    outcome: str
    finding: str = ""
    schedules: int = 0
    cpu_s: float = 0.0
    strategy: str = ""
    """The strategy that found the violation."""

    def holds_for(self, cpu_s: float) -> bool:
        """Return whether a search with this budget would have the same outcome."""
        if self.outcome == SURVIVED:
            return self.cpu_s >= cpu_s
        return self.outcome != CAUGHT or self.cpu_s <= cpu_s


@dataclass(frozen=True, slots=True, repr=False)
class MutationScore(Answer):
    """The searches of a protocol's mutants. Its `frame` has one row for each mutant."""

    name: str
    original: MutantSearch
    rows: tuple[dict[str, Any], ...]
    budget_s: float
    path: Path | None = None
    kind = "mutants"

    @property
    def counts(self) -> Counter[str]:
        """The number of mutants by outcome."""
        return Counter(row["outcome"] for row in self.rows)

    @property
    def score(self) -> float | None:
        """The share that was caught, of the mutants that work without faults; None without any."""
        counted = self.counts[CAUGHT] + self.counts[SURVIVED]
        return self.counts[CAUGHT] / counted if counted else None

    @property
    def exit_code(self) -> int:
        """1 if the protocol itself has a violation, 3 if there is no score, and else 0."""
        if self.original.outcome != SURVIVED:
            return FAILED
        return INCONCLUSIVE if self.score is None else MET

    def values(self) -> dict[str, Any]:
        """Return the `score`, and how many mutants were `caught` and `survived`."""
        return {"score": self.score, CAUGHT: self.counts[CAUGHT], SURVIVED: self.counts[SURVIVED]}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the frame `mutants`."""
        return {"mutants": pl.DataFrame(self.rows)}

    def plot(self) -> Figure:
        """Draw the number of mutants by outcome."""
        return bars(self.card().title, "mutants", dict(self.counts.most_common()))

    def card(self) -> Card:
        """Return the score, and a row for each survivor."""
        title = f"mutants of {self.name}, each searched for {self.budget_s:g} s of CPU time"
        counts = self.counts
        if self.original.outcome != SURVIVED:
            text = f"The protocol itself has a violation ({self.original.finding}), so its mutants"
            return Card(title=title, answer=f"{text} were not tested. Run `explore` to see it.")
        caught = counts[CAUGHT]
        counted = counts[CAUGHT] + counts[SURVIVED]
        answer = "Every mutant fails even without faults, so there is no score."
        if self.score is not None:
            share = percent(round(self.score, 2))
            answer = (
                f"The search caught {caught} of the {plural(counted, 'mutant')} that work without "
                f"faults ({share}), and no bug in the original protocol."
            )
        left_out = [f"{each}: {counts[each]}" for each in (OBVIOUS, RAISES) if counts[each]]
        survivors = [
            [str(row["number"]), f"{row['file']}:{row['line']}", row["change"]]
            for row in self.rows
            if row["outcome"] == SURVIVED
        ]
        notes = [
            "Review each survivor: it is either harmless or a bug that this search misses. "
            "For a longer search, use its files in `survivors/NUMBER`."
        ]
        return Card(
            title=title,
            answer=answer,
            lines=[("not counted", "; ".join(left_out))] if left_out else [],
            table=TextTable(
                ("survivor", "location", "change"), survivors, 3, notes if survivors else []
            ),
        )


@plain_arguments
def mutants(
    protocol: ProtocolLike,
    *,
    budget: str | None = None,
    seed: int = 1,
    workers: Workers = None,
    out: str | os.PathLike[str] = "results/explore",
    progress: SearchProgress = True,
) -> MutationScore:
    """Mutation-test a protocol: inject one bug at a time and count how many `explore` catches.

    The mutations are off-by-one thresholds, dropped conditions, swapped comparisons and state lost
    on restart. The score shows how far to trust "no counterexample" for this protocol.

    Args:
        protocol: A rule-based protocol, in any form that `sim.explore` accepts.
        budget: The CPU time per mutant. The default is "30 s".
        seed: The seed for each search.
        workers: The number of mutants to search at a time, or a `WorkerPool`. Default: all cores.
        out: The parent folder for the results. Repeating the call reuses finished searches.
        progress: False to hide progress, or a callback that receives one line per mutant.

    Raises:
        ValueError: An argument is invalid, or the protocol is not rule-based.
    """
    problems = [("seed", "must not be negative")] if seed < 0 else []
    work = Work(workers, progress, budget or "30 s", problems, counts_cpu=True)
    work.deadline_s = float("inf")  # The budget limits each search, and not all together.
    scenario = scenario_of(protocol)
    if scenario.protocol.kind in ("creto", "program"):
        raise Unworkable(f"mutants require a `Rules` protocol, not `{scenario.protocol.kind}`")
    values = dict(parts_of(protocol)["protocol"])
    name = short_name(values)
    kind = values.pop("kind")
    rules = rules_of(scenario.protocol)[0]
    mutator = Mutator(rules, kind.sources if isinstance(kind, OwnKind) else ())
    settings = values.get("settings", values)

    def job(sources: Sources) -> _MutantJob:
        part = {"kind": own_kind(sources, rules.__name__), "settings": settings}
        return _MutantJob(part, seed, work.budget_s)

    with work:
        place = Path(out, f"{name}-mutants-{digest_of(scenario, seed)[:8]}")
        folder = work.begin("mutants", place, scenario, seed=seed)
        journal = JobJournal(work, folder / "searches.jsonl", _search, MutantSearch)
        journal.results = {k: r for k, r in journal.results.items() if r.holds_for(work.budget_s)}
        [original] = _results(journal, {"original protocol": job(mutator.sources())})
        made = dict(enumerate(mutator.mutants(), 1)) if original.outcome == SURVIVED else {}
        jobs = {f"{n}. {m.file}:{m.line}: {m.change}": job(m.sources) for n, m in made.items()}
        rows = []
        for (number, mutant), found in zip(made.items(), _results(journal, jobs), strict=True):
            facts = {name: value for name, value in mutant._asdict().items() if name != "sources"}
            rows.append({"number": number, **facts, **asdict(found)})
            for file, content in mutant.sources if found.outcome == SURVIVED else ():
                (path := folder / "survivors" / str(number) / file).parent.mkdir(0o777, True, True)
                path.write_bytes(content)
        return work.finish(MutationScore(name, original, tuple(rows), work.budget_s, folder))


def _results(
    journal: JobJournal[_MutantJob, MutantSearch], jobs: dict[str, _MutantJob]
) -> list[MutantSearch]:
    """Return the results of some searches, and report each by its label when it has ended."""
    keys = {
        label: digest_of(job.protocol, job.protocol["kind"].sources, versions())
        for label, job in jobs.items()
    }
    waiting = dict(keys)

    def report() -> None:
        for label in [label for label, key in waiting.items() if key in journal.results]:
            journal.work.say(f"{label}: {journal.results[waiting.pop(label)].outcome}")
        journal.work.status(f"{len(keys) - len(waiting)}/{len(keys)} searches")

    journal.ask({keys[label]: job for label, job in jobs.items()})
    journal.finish(report)
    return [journal.results[key] for key in keys.values()]


def _search(job: _MutantJob, overrun_s: float = _LONGEST_OVERRUN_S) -> MutantSearch:
    began_s = time.process_time()
    try:
        with _cpu_limit(job.cpu_s + overrun_s), _unloading():
            covered = searched_alone(parts_of(job.protocol)["protocol"], job.seed, job.cpu_s)
    except (AuthorError, ScenarioErrors, Unworkable, TimeoutError):
        took_s = time.process_time() - began_s
        if took_s > job.cpu_s + overrun_s:
            # The search ran out of time, which must count against it, and not against the mutant.
            return MutantSearch(SURVIVED, cpu_s=took_s)
        return MutantSearch(RAISES, ERROR)
    found = covered.finding
    if found and found.broke == ERROR and time.process_time() - began_s > job.cpu_s + overrun_s:
        found = None  # The end of the time has interrupted the rules, which is no error of theirs.
    outcome = SURVIVED
    if found is not None:
        if found.broke == ERROR:
            outcome = RAISES
        else:
            outcome = CAUGHT if found.schedule else OBVIOUS
    took = covered.schedules.total(), time.process_time() - began_s
    if found is None:
        return MutantSearch(outcome, "", *took)
    return MutantSearch(outcome, found.broke, *took, found.strategy)


@contextmanager
def _unloading() -> Iterator[None]:
    """Unload a mutant's files after its search.

    Each new network checks the state of all loaded files. After 200 mutants, that would take
    seconds from the budget of each later one.
    """
    before = {*sys.modules}
    try:
        yield
    finally:
        for name in sys.modules.keys() - before:
            if getattr(sys.modules[name], "__dict__", {}).get("__source__"):
                del sys.modules[name]


@contextmanager
def _cpu_limit(seconds: float) -> Iterator[None]:
    """Raise TimeoutError if the rules hang or the CPU time ends, where the system allows it."""
    end_s = time.process_time() + seconds
    running: list[FrameType] = []

    def expire(_: int, top: FrameType | None) -> None:
        call = [frame for frame, _ in walk_stack(top) if frame.f_globals.get(OWN_MARK)][-1:]
        if (call and call == running) or time.process_time() > end_s:
            raise TimeoutError("the rules do not return")
        running[:] = call

    before = None
    with suppress(AttributeError, ValueError):
        before = signal.signal(signal.SIGPROF, expire)
        signal.setitimer(signal.ITIMER_PROF, _HANGS_AFTER_S, _HANGS_AFTER_S)
    try:
        yield
    finally:
        if before is not None:
            signal.setitimer(signal.ITIMER_PROF, 0)
            signal.signal(signal.SIGPROF, before)
