"""Score `explore` on the benchmark of known flaws in `scenarios/flaws`.

The search gets only a protocol's class. It never sees the scripted attack that shows the flaw.
"""

from __future__ import annotations

import csv
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from sim.analysis.card import Card, Displayed, TextTable
from sim.scenario.loading.library import shipped
from sim.search.explore.portfolio import explore
from sim.settings.spellings import hint

if TYPE_CHECKING:
    import polars as pl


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
    """Return the flaws with these names, or all. Raises ValueError for an unknown name."""
    with (shipped() / "flaws" / "flaws.csv").open(encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    known = {
        r["name"]: Flaw(r["name"], r["effect"], r["origin"], r["held_out"] == "yes") for r in rows
    }
    listed = f"the flaws are {', '.join(known)}"
    if unknown := [name for name in names if name not in known]:
        raise ValueError(
            "\n".join(f"no flaw `{n}`; {hint(n, list(known), listed)}" for n in unknown)
        )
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


@dataclass(frozen=True, slots=True, repr=False)
class FlawScore(Displayed):
    """The searches of the benchmark. It displays as a table, and `frame` has one row per search."""

    searches: tuple[FlawSearch, ...]
    minutes: float
    seeds: int
    mended: bool

    @property
    def found(self) -> list[str]:
        """The flaws found under four fifths of the seeds, or the twins with any alarm."""
        return [flaw.name for flaw in self._flaws() if len(self._hits(flaw)) >= self._needed]

    @property
    def passed(self) -> bool:
        """Whether every flaw was found or, for the mended twins, nothing was."""
        return len(self.found) == (0 if self.mended else len(self._flaws()))

    @property
    def _needed(self) -> int:
        return 1 if self.mended else -(-4 * self.seeds // 5)

    def _flaws(self) -> list[Flaw]:
        return list(dict.fromkeys(each.flaw for each in self.searches))

    def _hits(self, flaw: Flaw) -> list[FlawSearch]:
        # An exception in the protocol's code is an alarm, but it is not the flaw.
        ignored = ("",) if self.mended else ("", "error")
        return [each for each in self.searches if each.flaw == flaw and each.finding not in ignored]

    def frame(self) -> pl.DataFrame:
        """Return one row per flaw and seed."""
        import polars as pl

        rows = pl.DataFrame([asdict(each) for each in self.searches]).unnest("flaw")
        return rows.with_columns(mended=self.mended, minutes=self.minutes)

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
        notes = ["Times are those of the searches with a finding."]
        if not self.mended:
            notes.append(
                f"A flaw counts as found under {self._needed} of {self.seeds} seeds or more."
            )
        return Card(
            title=f"explore on {'mended twins' if self.mended else 'known flaws'}, "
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


def flaws(
    names: str | Sequence[str] = (),
    *,
    minutes: float = 2,
    seeds: int = 5,
    mended: bool = False,
    workers: int | None = None,
    progress: Callable[[FlawSearch], None] | None = None,
) -> FlawScore:
    """Run `explore` on known flaws of consensus protocols, and count those that it finds.

    Args:
        names: The flaws to search for. By default, all in `scenarios/flaws`.
        minutes: The wall-clock limit of each search. A search ends at its first finding.
        seeds: The number of searches of each flaw, with the seeds 1, 2 and so on.
        mended: Whether to search the mended twins instead, in which any finding is an alarm.
        workers: The number of processes of each search: None for one per core, 0 for this one.
        progress: Called with each search when it has ended.

    Raises:
        ValueError: If a name is unknown, or `minutes` or `seeds` is not positive.
    """
    if minutes <= 0 or seeds < 1:
        raise ValueError(f"minutes is {minutes} and seeds is {seeds}; both must be positive")
    searches = []
    for flaw in known_flaws([names] if isinstance(names, str) else names):
        for seed in range(1, seeds + 1):
            searches.append(_search(flaw, seed, minutes, workers, mended=mended))
            if progress is not None:
                progress(searches[-1])
    return FlawScore(tuple(searches), minutes, seeds, mended)


def _search(
    flaw: Flaw, seed: int, minutes: float, workers: int | None, *, mended: bool
) -> FlawSearch:
    kind = flaw.kind(mended=mended)
    ran = explore(kind, minutes, seed=seed, workers=workers, progress=False, shorten=False)
    if ran.interrupted:
        raise KeyboardInterrupt  # A search that was cut short must not count as a miss.
    return FlawSearch(flaw, seed, ran.finding, ran.strategy, ran.seconds, ran.cpu_s, ran.schedules)
