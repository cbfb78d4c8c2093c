"""Find the smallest sets of a scenario's entries that bring about an effect.

The search only asks whether the effect shows when some entries are kept and all others are left
out. It knows neither the entries nor the effect, and does not run anything itself.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import product
from typing import Literal, TypeAlias

from sim.analysis.diagnosis.causes import Cause

Entries: TypeAlias = frozenset[Cause]
OTHER_SEEDS = 3
"""With how many other draws of leaders and delays a result is checked."""
_MOST_SETS = 4
_NOTHING: Entries = frozenset()
_SECTIONS = ("faults", "adversaries", "network.rules", "operations")


@dataclass(frozen=True, slots=True)
class Finding:
    """What repeating a run has shown about one effect.

    Attributes:
        state: `found`; `inherent` if the effect needs no entry; `unrepeatable` if it did not come
            back even with all entries; or `unfinished` if the runs were used up before any answer.
        sets: Each set suffices for the effect, and no member can be spared.
        settings: The settings or resources whose change removes the effect.
        bystanders: The entries that mattered only with the original leaders and delays.
        doubt: `luck` if other seeds did not confirm the sets, `one seed` if these were not tried
            although luck could decide, or `more` if there may be further sets.
        runs: The number of repetitions.
        seeds: The number of other seeds that were tried.
        fixed_until_ns: Up to this time, the repetitions kept every entry.
        needs_the_rest: Whether the one set only matters beside the other entries, as when a crash
            prevents the punishment that an attack was expected to bring about.
        was_requested: Whether the search had the budget of a test on request.
    """

    state: Literal["found", "inherent", "unrepeatable", "unfinished"]
    sets: tuple[tuple[Cause, ...], ...] = ()
    settings: tuple[Cause, ...] = ()
    bystanders: tuple[Cause, ...] = ()
    doubt: Literal["", "luck", "one seed", "more"] = ""
    runs: int = 0
    seeds: int = 0
    fixed_until_ns: int = 0
    needs_the_rest: bool = False
    was_requested: bool = False

    @property
    def entries(self) -> tuple[Cause, ...]:
        """The members of all sets, in the order of the scenario."""
        return in_order({cause for each in self.sets for cause in each})


class OutOfRuns(Exception):
    """A search has asked for more repetitions than it may have."""


def in_order(entries: Iterable[Cause]) -> tuple[Cause, ...]:
    """Return entries in the order of the scenario."""
    return tuple(sorted(entries, key=lambda each: (_SECTIONS.index(each.section), each.index)))


class RemovalSearch:
    """The search among `suspects`, which are ordered from the most likely one.

    `shows(kept, luck)` repeats the run. The search makes at most `most_runs` repetitions, and tries
    other seeds only if that keeps it within `most_with_seeds`. The order of the suspects affects
    the number of repetitions, and not what counts as a cause.

    With `with_every_seed`, entries suffice only if the effect shows with all other seeds too. That
    tells a lost quorum from a few failed leaders in a row, which look alike in a single run.
    """

    def __init__(
        self,
        suspects: Sequence[Cause],
        shows: Callable[[Entries, int], bool],
        *,
        most_runs: int,
        most_with_seeds: int,
        with_every_seed: bool = False,
    ) -> None:
        self._lucks = range(OTHER_SEEDS + 1 if with_every_seed else 1)
        self._suspects = list(suspects)
        self._all = frozenset(suspects)
        self._repeat = shows
        self._most_runs = most_runs
        self._most_with_seeds = min(most_runs, most_with_seeds)
        self._known: dict[tuple[Entries, int], bool] = {}

    def find(self, *, checks_original: bool = False, is_certain: bool = False) -> Finding:
        """Return the minimal sets of entries that cause the effect, found by reruns.

        With `checks_original`, the effect must first come back with all entries. `is_certain` says
        that luck cannot make a single entry bring about this effect.
        """
        try:
            if checks_original and not self._shows_effect(self._all):
                return Finding("unrepeatable", runs=len(self._known))
            if self._always_shows(_NOTHING):
                return Finding("inherent", runs=len(self._known))
            first = self._smallest(self._suspects)
        except OutOfRuns:
            return Finding("unfinished", runs=len(self._known))
        if first is None:
            return Finding("unrepeatable", runs=len(self._known))
        sets = [first]
        is_complete = False
        with suppress(OutOfRuns):
            is_complete = self._add_others(sets)
        if len(self._lucks) > 1:
            return Finding(
                "found",
                sets=_sort_sets(sets),
                doubt="" if is_complete else "more",
                runs=len(self._known),
                seeds=OTHER_SEEDS,
            )
        has_pairs = any(len(each) > 1 for each in sets)
        wanted = OTHER_SEEDS * sum(len(each) + 1 for each in sets) if has_pairs else OTHER_SEEDS
        fits = len(self._known) + wanted <= self._most_with_seeds
        if is_complete and fits and (has_pairs or not is_certain):
            with suppress(OutOfRuns):
                return self._confirm_sets(sets)
        doubt: Literal["", "one seed", "more"] = "one seed" if has_pairs else ""
        return Finding(
            "found",
            sets=_sort_sets(sets),
            doubt=doubt if is_complete else "more",
            runs=len(self._known),
        )

    def find_spoilers(self) -> Finding:
        """Return the entries that matter for an effect which also shows without any entry.

        Such an entry spoils what the others would achieve. With every seed, the effect must show in
        the whole scenario and be gone without the entry. Otherwise the effect is inherent.
        """
        lucks = range(OTHER_SEEDS + 1)
        spoilers = []
        with suppress(OutOfRuns):
            for entry in self._suspects:
                is_gone = not any(self._shows_effect(self._all - {entry}, luck) for luck in lucks)
                if is_gone and self._count_seeds_showing(self._all) == OTHER_SEEDS:
                    spoilers.append(entry)
        if not spoilers:
            return Finding("inherent", runs=len(self._known))
        return Finding(
            "found",
            sets=(in_order(spoilers),),
            runs=len(self._known),
            seeds=OTHER_SEEDS,
            needs_the_rest=True,
        )

    def _always_shows(self, kept: Entries) -> bool:
        return all(self._shows_effect(kept, luck) for luck in self._lucks)

    def _shows_effect(self, kept: Iterable[Cause], luck: int = 0) -> bool:
        """Return whether the effect recurs with only `kept` (cached), or raise OutOfRuns."""
        question = frozenset(kept), luck
        if question not in self._known:
            if len(self._known) >= self._most_runs:
                raise OutOfRuns
            self._known[question] = self._repeat(*question)
        return self._known[question]

    def _smallest(self, pool: list[Cause]) -> Entries | None:
        """Return a set within `pool` that suffices and has nothing to spare; None if none does.

        The shortest start of the pool that suffices ends with a needed entry. The search keeps that
        entry, and goes on among those before it.
        """
        needed = _NOTHING
        while not self._always_shows(needed):
            length = self._shortest_start(needed, pool)
            if length is None:
                return None
            needed |= {pool[length - 1]}
            pool = pool[: length - 1]
        return needed

    def _shortest_start(self, needed: Entries, pool: list[Cause]) -> int | None:
        """Return how many of the first entries suffice beside `needed`, by doubling and halving."""
        too_few = 0
        enough = 1
        while not self._always_shows(needed.union(pool[:enough])):
            if enough >= len(pool):
                return None
            too_few = enough
            enough = min(2 * enough, len(pool))
        while enough - too_few > 1:
            middle = (too_few + enough) // 2
            if self._always_shows(needed.union(pool[:middle])):
                enough = middle
            else:
                too_few = middle
        return enough

    def _add_others(self, sets: list[Entries]) -> bool:
        """Add sets until every way of breaking all of them removes the effect.

        Return False if there are too many sets to get there, or two that were costly to find.
        """
        while len(sets) <= _MOST_SETS:
            removals = dict.fromkeys(map(frozenset, product(*map(in_order, sets))))
            least = (each for each in removals if not any(other < each for other in removals))
            futile = next((each for each in least if self._always_shows(self._all - each)), None)
            if futile is None:
                return True
            if len(sets) > 1 and len(self._known) > self._most_with_seeds:
                return False
            further = self._smallest([each for each in self._suspects if each not in futile])
            assert further is not None, "the whole pool has just shown the effect"
            sets.append(further)
        return False

    def _count_seeds_showing(self, kept: Entries) -> int:
        return sum(self._shows_effect(kept, luck) for luck in range(1, OTHER_SEEDS + 1))

    def _confirm_sets(self, sets: list[Entries]) -> Finding:
        """Check the sets with other seeds, and drop members that only perturbed the randomness."""
        kept = {self._without_bystanders(each) for each in sets}
        smallest = [each for each in kept if not any(other < each for other in kept)]
        is_sure = all(map(self._is_confirmed, smallest))
        named = _NOTHING.union(*smallest)
        return Finding(
            "found" if named else "inherent",
            sets=_sort_sets(smallest) if named else (),
            bystanders=in_order(_NOTHING.union(*sets) - named),
            doubt="" if is_sure else "luck",
            runs=len(self._known),
            seeds=OTHER_SEEDS,
        )

    def _without_bystanders(self, entries: Entries) -> Entries:
        """Drop each member without which the effect shows about as often with other seeds."""
        for member in reversed(self._suspects):
            without = self._count_seeds_showing(entries - {member}) if member in entries else 0
            if without and without + 1 >= self._count_seeds_showing(entries):
                entries -= {member}
        return entries

    def _is_confirmed(self, entries: Entries) -> bool:
        """Return whether each member was needed with every seed, and several also sufficed."""
        if not entries or any(self._count_seeds_showing(entries - {member}) for member in entries):
            return False
        return len(entries) == 1 or self._count_seeds_showing(entries) == OTHER_SEEDS


def _sort_sets(sets: Iterable[Entries]) -> tuple[tuple[Cause, ...], ...]:
    """Sort the sets, and the entries in each, by scenario section and index."""

    def places(entries: tuple[Cause, ...]) -> list[tuple[int, int]]:
        return [(_SECTIONS.index(each.section), each.index) for each in entries]

    return tuple(sorted(map(in_order, sets), key=places))
