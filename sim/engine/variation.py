"""Repeat a replicate without some of its faults and attacks, or with other randomness.

Deleting an entry from a scenario would renumber the others, which changes their random targets and
times. It would also change which validators count as honest. An entry that is left out therefore
keeps its place and never begins, so the run is the same up to the time at which it would have.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any

from sim.faults.base import Injection
from sim.scenario.model import Scenario
from sim.world.chance import Chance
from sim.world.network.links import FOREVER_NS

_NEVER_NS = FOREVER_NS - 1
_REPLICATES_APART = 1 << 20
"""Far more replicates than a study has, so that other luck is never that of another replicate."""


@dataclass(frozen=True, slots=True)
class Variation:
    """How a repetition differs from a replicate. By default it does not.

    `left_out` has the section and the index of entries in `faults`, `adversaries`, `network.rules`
    and `operations`. They are left out from `from_ns` on: what has begun ends then, except for a
    rollout. A `luck` above 0 draws other leaders, delays and requests. It keeps the stakes, and
    the targets and times of all faults and attacks.
    """

    left_out: frozenset[tuple[str, int]] = frozenset()
    from_ns: int = 0
    luck: int = 0

    def keeps(self, section: str, index: int) -> bool:
        """Return whether an entry of the scenario takes place in full."""
        return (section, index) not in self.left_out

    def begins(self, section: str, index: int, at_ns: int) -> bool:
        """Return whether an entry begins, given the time at which it is due."""
        return self.keeps(section, index) or at_ns < self.from_ns

    def chance(self, streams: Chance) -> Chance:
        """Return the random streams for this variation's leaders, delays and requests."""
        return Chance(streams.seed, streams.replicate + self.luck * _REPLICATES_APART)

    def apply_to(self, scenario: Scenario) -> Scenario:
        """Return a scenario without the effects of the attacks, rules and operations left out.

        Faults stay as they are, because their times decide the order in which they are numbered.
        """
        if not self.left_out:
            return scenario
        attacks = self._cut_short("adversaries", scenario.adversaries)
        rules = self._cut_short("network.rules", scenario.network.rules)
        operations = (
            each
            for index, each in enumerate(scenario.operations)
            if self.begins("operations", index, each.at_ns)
        )
        return replace(
            scenario,
            adversaries=attacks,
            network=replace(scenario.network, rules=rules),
            operations=tuple(operations),
        )

    def injections(self, scheduled: Iterable[Injection]) -> Iterator[Injection]:
        """Yield the occurrences of faults that take place, each for as long as it does."""
        for each in scheduled:
            if self.keeps("faults", each.index):
                yield each
            elif each.at_ns < self.from_ns:
                yield replace(each, until_ns=self._end_ns(each.until_ns))

    def _cut_short(self, section: str, entries: tuple[Any, ...]) -> tuple[Any, ...]:
        """Return the entries of a section. Those that are left out end early, or never begin."""
        found = []
        for index, each in enumerate(entries):
            if self.keeps(section, index):
                found.append(each)
            elif each.start_ns < self.from_ns:
                found.append(replace(each, end_ns=self._end_ns(each.end_ns)))
            else:
                found.append(replace(each, start_ns=_NEVER_NS, end_ns=None))
        return tuple(found)

    def _end_ns(self, scheduled_ns: int | None) -> int:
        return self.from_ns if scheduled_ns is None else min(scheduled_ns, self.from_ns)


UNVARIED = Variation()
