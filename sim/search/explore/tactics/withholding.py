"""A Byzantine validator that keeps one of its batches to itself, and tries to get it decided."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import get_args

from sim.protocol.words import Word
from sim.search.explore.rounds.history import History
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import name_of, replace
from sim.search.explore.tactics.tactics import AdversaryPowers, Tactic


class Omissions(Tactic):
    """Follows the protocol, but leaves items out of the lists in its messages.

    Validators that do not notice the gap may then vouch for a batch that they have never seen.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._rate = rng.choice((0, 0.5, 1))

    def steps(self) -> Iterator[Step]:
        for said in self.history.fresh:
            word = said.message
            is_list = isinstance(word, Word) and Ellipsis in get_args(word.holds)
            if is_list and said.by in self.powers.liars and word.value and self.flip(self._rate):
                first = self.rng.choice(
                    (1, len(word.value) - 1, self.rng.randrange(len(word.value)))
                )
                kept = name_of(self.history, word.value[first:])
                yield replace(said.round, said.slot, said.by, None, kept)
