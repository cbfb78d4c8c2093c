"""Two quorums that take turns, and share the liars and as few honest validators as possible.

Every proof of safety rests on the honest validators that two quorums have in common. Here they vote
in one quorum, never learn the outcome, and then join validators that have heard nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from sim.search.explore.rounds.history import VOTE, History, SentMessage
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import drop
from sim.search.explore.tactics.tactics import RETRANSMISSION, AdversaryPowers, Tactic

_ROUNDS_OF_VOTES = (1, 2, 2, 2, 3, 3, 4, 5)


class TwoQuorums(Tactic):
    """Cuts off f honest validators, and after a few rounds of votes f others in their place.

    A single liar may get a twin, so that each side has a copy which knows only that side.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._apart: list[int] = []
        self._has_twin = len(powers.liars) == 1 and self.flip(0.6)
        self._is_twin_apart = False
        self._turns = rng.choice((1, 1, 2, 3))
        self._votes = rng.choice(_ROUNDS_OF_VOTES)

    def steps(self) -> Iterator[Step]:
        history = self.history
        if not self._apart:
            proposers = [sent.by for sent in history.proposals.values()][-1:]
            self._apart = self._few([me for me in self.honest if me not in proposers], [])
            yield Step(history.round, "apart", tuple(self._apart))
            yield from self._cut() if self._has_twin else ()
            if history.has_rules and self.flip(0.5):
                yield drop(history.round, RETRANSMISSION, None, None)
        active = [me for me in self.honest if me not in self._apart]
        votes = [sent for sent in history.fresh if sent.role == VOTE and sent.by in active]
        self._votes -= bool(votes)
        if self._turns and not self._votes:
            self._turns = self._turns - 1
            self._votes = self.rng.choice(_ROUNDS_OF_VOTES)
            yield from self._take_turns(active, votes)

    def _take_turns(self, active: list[int], votes: list[SentMessage]) -> Iterator[Step]:
        """Show the votes of this round to a few validators only, and then cut those off."""
        collectors = [sent.to for sent in votes if sent.to is not None and sent.to in active]
        self._apart = self._few(active, collectors[:1])
        if self.flip(0.8):
            for slot in dict.fromkeys(sent.slot for sent in votes):
                yield drop(self.history.round, slot, None, self.but(*self._apart))
        yield from self._cut()

    def _few(self, among: list[int], first: list[int]) -> list[int]:
        drawn = dict.fromkeys([*first, *self.rng.sample(among, len(among))])
        return sorted([*drawn][: max(1, self.powers.tolerated)])

    def _cut(self) -> Iterator[Step]:
        """Separate the two sides from the next round on."""
        number = self.history.round + 1
        liars = self.powers.liars
        if not self._has_twin:
            yield Step(number, "apart", tuple(self._apart))
            return
        self._is_twin_apart = not self._is_twin_apart
        peers = self._apart if self._is_twin_apart else self.but(*liars, *self._apart)
        yield from (Step(number, kind, (*liars, *peers)) for kind in ("twin", "split"))
