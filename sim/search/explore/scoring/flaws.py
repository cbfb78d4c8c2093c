"""Score `explore` on the benchmark of known flaws in `scenarios/flaws`.

The search gets only a protocol's class. It never sees the scripted attack that shows the flaw.
"""

from __future__ import annotations

import csv
import os
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from itertools import product
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.answers.answer import FAILED, MET, Answer
from sim.answers.errors import Unworkable
from sim.answers.progress_file import ProgressFile, budget_of
from sim.answers.work import RESUMED, SearchProgress, Work, Workers, digest_of
from sim.paths import user_path
from sim.plots.simple import bars
from sim.record.folder.store import write_frame
from sim.scenario.loading.library import shipped
from sim.search.explore.portfolio import explore
from sim.search.explore.programs.result import ProgramExplored
from sim.settings.spellings import hint
from sim.settings.user_code.own import OwnKind
from sim.settings.values import plain_arguments

if TYPE_CHECKING:
    from matplotlib.figure import Figure


@dataclass(frozen=True, slots=True)
class Flaw:
    """One flaw of the benchmark. `held_out` says that the search was built without knowing it."""

    name: str
    effect: str
    origin: str
    held_out: bool

    @property
    def script(self) -> Path:
        """The scenario whose scripted attack shows the flaw."""
        return shipped() / "flaws" / f"{self.name}.yaml"

    def kind(self, *, mended: bool = False) -> str:
        """Return the protocol with the flaw, or its mended twin, as `file.py:Class`."""
        return f"{self.script.with_suffix('.py')}:{'Mended' if mended else 'Flawed'}"


def known_flaws(names: Sequence[str] = ()) -> list[Flaw]:
    """Return the flaws with these names, or all. Raises Unworkable for an unknown name."""
    with (shipped() / "flaws" / "flaws.csv").open(encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    known = {
        r["name"]: Flaw(r["name"], r["effect"], r["origin"], r["held_out"] == "yes") for r in rows
    }
    listed = f"choose from {', '.join(known)}"
    if unknown := [name for name in names if name not in known]:
        raise Unworkable(*(f"unknown flaw `{n}`: {hint(n, list(known), listed)}" for n in unknown))
    return [known[name] for name in dict.fromkeys(names or known)]


@dataclass(frozen=True, slots=True)
class FlawSearch:
    """One search of one protocol with one seed. `finding` is empty if it found nothing."""

    flaw: Flaw
    seed: int
    finding: str
    strategy: str
    wall_s: float
    """The wall-clock time until the finding, or the time limit if there was none."""
    cpu_s: float
    """The CPU time of the search on all cores."""
    schedules: int

    def __str__(self) -> str:
        result = f"{self.finding or 'nothing'} after {self.wall_s:.1f} s"
        return f"{self.flaw.name}, seed {self.seed}: {result}"


@dataclass(frozen=True, slots=True, repr=False)
class FlawScore(Answer):
    """The searches of the benchmark. It displays as a table, and `frame` has one row per search."""

    searches: tuple[FlawSearch, ...]
    minutes: float
    seeds: int
    mended: bool
    path: Path | None = None
    kind = "flaws"

    @property
    def exit_code(self) -> int:
        """1 if a flaw was missed or a mended twin raised an alarm, and else 0."""
        return MET if self.passed else FAILED

    @property
    def found(self) -> list[str]:
        """The flaws found under four fifths of the seeds, or the twins with any alarm."""
        return [flaw.name for flaw in self._flaws() if len(self._hits(flaw)) >= self._minimum]

    @property
    def passed(self) -> bool:
        """Whether every flaw was found or, for the mended twins, nothing was."""
        return len(self.found) == (0 if self.mended else len(self._flaws()))

    @property
    def _minimum(self) -> int:
        return 1 if self.mended else -(-4 * self.seeds // 5)

    def _flaws(self) -> list[Flaw]:
        return list(dict.fromkeys(each.flaw for each in self.searches))

    def _hits(self, flaw: Flaw) -> list[FlawSearch]:
        # An exception in the protocol's code is an alarm, but it is not the flaw.
        ignored = ("",) if self.mended else ("", "error")
        return [each for each in self.searches if each.flaw == flaw and each.finding not in ignored]

    def values(self) -> dict[str, Any]:
        """Return the flaws that were `found`, and whether the benchmark was `passed`."""
        return {"found": self.found, "passed": self.passed}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the frame `flawed` or `mended`, which has one row per flaw and seed."""
        rows = pl.DataFrame([asdict(each) for each in self.searches]).unnest("flaw")
        name = "mended" if self.mended else "flawed"
        return {name: rows.with_columns(mended=self.mended, minutes=self.minutes)}

    def plot(self) -> Figure:
        """Draw the number of searches with a finding for each flaw."""
        counts = {flaw.name: len(self._hits(flaw)) for flaw in self._flaws()}
        return bars(self.card().title, f"searches with a finding (out of {self.seeds})", counts)

    def card(self) -> Card:
        """Return the score, with the held-out flaws counted apart, and a row for each flaw."""
        lines = []
        for label, held_out in (("known", False), ("held out", True)):
            if names := [each.name for each in self._flaws() if each.held_out == held_out]:
                found = [name for name in names if name in self.found]
                text = (
                    f"{len(found)} of {len(names)} {'raised an alarm' if self.mended else 'found'}"
                )
                wrong = found if self.mended else [name for name in names if name not in found]
                label_of_wrong = "alarms" if self.mended else "missed"
                lines.append(
                    (label, text + (f"; {label_of_wrong}: {', '.join(wrong)}" if wrong else ""))
                )
        heads = ("flaw", "origin", "finding", "seeds", "median s", "longest s", "median CPU s")
        notes = ["Times cover only the searches with a finding."]
        if spent := [e.cpu_s for e in self.searches if e not in self._hits(e.flaw)]:
            notes.append(f"Every other search used at least {min(spent):.1f} s of CPU time.")
        if not self.mended:
            notes.append(
                f"A flaw counts as found if at least {self._minimum} of {self.seeds} seeds find it."
            )
        return Card(
            title=f"explore on {'the fixed protocols' if self.mended else 'known flaws'}, "
            f"at most {60 * self.minutes:g} s per search",
            lines=lines,
            table=TextTable(heads, [self._row(flaw) for flaw in self._flaws()], 3, notes),
        )

    def _row(self, flaw: Flaw) -> list[str]:
        hits = self._hits(flaw)
        findings = ", ".join(sorted({each.finding for each in hits})) or "none"
        cells = [flaw.name, flaw.origin, findings, f"{len(hits)} of {self.seeds}"]
        if not hits:
            return [*cells, "-", "-", "-"]
        walls = [each.wall_s for each in hits]
        times = (median(walls), max(walls), median(each.cpu_s for each in hits))
        return [*cells, *(f"{seconds:.1f}" for seconds in times)]


@plain_arguments
def flaws(
    names: str | Sequence[str] = (),
    *,
    budget: str | None = None,
    minutes: float = 2,
    seeds: int = 5,
    seed: int = 1,
    mended: bool = False,
    workers: Workers = None,
    out: str | os.PathLike[str] | None = None,
    progress: SearchProgress | Callable[[Any], object] = None,
) -> FlawScore:
    """Run `explore` on known consensus protocol flaws, and count how many it finds.

    Args:
        names: The flaws to search for. The default is all of `scenarios/flaws`.
        budget: The wall-clock limit per search, such as "30 s". Each stops at its first finding.
        minutes: The same limit in minutes, if `budget` is not given.
        seeds: The number of searches per flaw, with consecutive seeds.
        seed: The first seed.
        mended: Whether to search the fixed protocols instead, where any finding is a false alarm.
        workers: The cores per search, as for `sim.explore`.
        out: The parent folder for the results, which go in its `flaws` subfolder. Repeating the
            call reuses finished searches.
        progress: False to hide progress, or a callback that receives each finished search, which
            `str` formats as one line.

    Raises:
        ValueError: A name is unknown, or a number is out of range.
    """
    wrong = {("minutes", "must be positive"): minutes <= 0}
    wrong |= {("seeds", "must be positive"): seeds < 1, ("seed", "must not be negative"): seed < 0}
    work = Work(workers, progress, budget_of(budget, minutes), [p for p in wrong if wrong[p]])
    chosen = known_flaws([names] if isinstance(names, str) else names)
    minutes = work.budget_s / 60
    asked = {"names": [each.name for each in chosen], "minutes": minutes, "mended": mended}
    asked |= {"seeds": seeds, "seed": seed}
    place = RESUMED.get() or (out and user_path(out, "flaws"))
    folder = None
    with work:
        if place:
            code = [OwnKind.read(each.kind(), Path()).sources for each in chosen]
            name = f"{'mended' if mended else 'flawed'}-{digest_of(asked, code)[:8]}"
            folder = work.begin("flaws", Path(place, name), **asked)
        file = ProgressFile(folder)
        done = file.read(lambda kept: _searches_of(kept, minutes)) or []
        jobs = list(product(chosen, range(seed, seed + seeds)))
        for flaw, number in jobs[len(done) :]:
            work.status(f"{len(done)}/{len(jobs)} searches, now {flaw.name}")
            done.append(_search(flaw, number, minutes, workers, mended=mended))
            file.write({"minutes": minutes, "searches": [asdict(each) for each in done]})
            work.callbacks.tried(done[-1] if callable(progress) else str(done[-1]))
        score = FlawScore(tuple(done), minutes, seeds, mended, folder)
        if not place:
            return score
        work.cpu_s = sum(each.cpu_s for each in done)
        for name, frame in score.frames().items():
            write_frame(Path(place, f"{name}.parquet"), frame)
        return work.finish(score)


def _searches_of(progress: Any, minutes: float) -> list[FlawSearch]:
    """Return the searches that have ended, unless they had another time limit."""
    kept = progress["searches"] if progress["minutes"] == minutes else ()
    return [FlawSearch(**each | {"flaw": Flaw(**each["flaw"])}) for each in kept]


def _search(flaw: Flaw, seed: int, minutes: float, workers: Workers, *, mended: bool) -> FlawSearch:
    kind = flaw.kind(mended=mended)
    ran = explore(kind, minutes, seed=seed, workers=workers, progress=False, shorten=False)
    assert not isinstance(ran, ProgramExplored)
    if ran.interrupted:
        raise KeyboardInterrupt  # A search that was cut short must not count as a miss.
    return FlawSearch(flaw, seed, ran.finding, ran.strategy, ran.seconds, ran.cpu_s, ran.schedules)
