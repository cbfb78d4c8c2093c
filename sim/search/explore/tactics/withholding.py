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
        for sent in self.history.fresh:
            message = sent.message
            is_list = isinstance(message, Word) and Ellipsis in get_args(message.holds)
            if is_list and sent.by in self.powers.liars and message.value and self.flip(self._rate):
                first = self.rng.choice(
                    (1, len(message.value) - 1, self.rng.randrange(len(message.value)))
                )
                kept = name_of(self.history, message.value[first:])
                yield replace(sent.round, sent.slot, sent.by, None, kept)
