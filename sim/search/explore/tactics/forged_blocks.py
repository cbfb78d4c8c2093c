"""Proposals that a Byzantine validator makes where the protocol's own code would make none."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from sim.search.explore.rounds.history import PROPOSAL, History, SentMessage
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import block_name, place_name, replace, send
from sim.search.explore.tactics.falsehoods import Falsehoods
from sim.search.explore.tactics.tactics import AdversaryPowers, Tactic


class PrivateChain(Falsehoods):
    """Answers each honest proposal with a block of its own chain, and builds on that when it leads.

    Nobody has voted for that chain, so only validators that do not check the parent accept it.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._agrees = True
        self._on_tip = ""

    def steps(self) -> Iterator[Step]:
        me = self.powers.liars[0]
        for sent in self.history.opened:
            if sent.role == PROPOSAL and sent.by != me:
                value = self._on_tip or block_name(self.history, sent.value.parent, "new block on")
                yield send(sent.round, sent.slot, me, None, value)
                self._on_tip = f"new block on {place_name(sent.slot, me)}"
        yield from super().steps()

    def _lie(self, sent: SentMessage) -> Iterator[Step]:
        if sent.role == PROPOSAL and sent.by == self.powers.liars[0] and self._on_tip:
            yield replace(sent.round, sent.slot, sent.by, None, self._on_tip)
            yield from self._keep_votes_back(sent, None)


class SecondProposal(Tactic):
    """Restarts validators that have voted for a Byzantine leader, and then sends them a rival."""

    def steps(self) -> Iterator[Step]:
        for sent in self.history.fresh:
            if sent.role == PROPOSAL and sent.by in self.powers.liars:
                victims = self.some(self.honest)
                number = sent.round + self.rng.choice((2, 2, 3))
                twin = block_name(self.history, sent.value.id).replace("block of", "twin of")
                yield from (Step(number, "restart", (me,)) for me in victims)
                yield send(number, sent.slot, sent.by, victims, twin)
