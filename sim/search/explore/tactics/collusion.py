"""Byzantine validators that all tell the same victims the same lie.

A rule that believes f witnesses, or a fixed number of them, fails only if every liar agrees.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from sim.protocol.words import YES, phases_of
from sim.search.explore.rounds.history import PROPOSAL, REPORT, History, SentMessage, Slot
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import block_name, drop, replace, send
from sim.search.explore.tactics.tactics import AdversaryPowers, Tactic


class Collusion(Tactic):
    """Signs a block in every phase at once, and gives up views that have hardly begun.

    If the proposer is Byzantine, the block is a rival that only the victims receive.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._victims = [rng.choice(self.honest)] if self.flip(0.6) else self.side(self.honest)
        self._backs_honest = rng.choice((0, 0.3, 1))
        self._hurries = rng.choice((0, 0, 0.5))
        plain = [each.__name__ for each in phases_of(type(powers.rules)) if each.holds is bytes]
        self._phases = plain if self.flip(0.6) else [e for e in plain if self.flip(0.5)]

    def steps(self) -> Iterator[Step]:
        for sent in self.history.opened:
            if sent.role == PROPOSAL:
                yield from self._back(sent)
            elif sent.role == REPORT and sent.value == YES and self.flip(self._hurries):
                later = sent.slot._replace(view=sent.slot.view + self.rng.choice((1, 1, 2, 5)))
                yield send(sent.round, later, self.powers.liars, self._victims, None)

    def _back(self, proposal: SentMessage) -> Iterator[Step]:
        number = proposal.round
        liars = self.powers.liars
        victims = self._victims
        name = block_name(self.history, proposal.value.id)
        is_rival = proposal.by in liars
        if is_rival:
            name = name.replace("block of", "twin of")
            yield replace(number, proposal.slot, proposal.by, victims, name)
        elif not self.flip(self._backs_honest):
            return
        for slot in (self._slot_of(phase, proposal) for phase in self._phases):
            if is_rival:
                yield drop(number, slot, liars, victims)
            # The other liars can name the block once they have received it.
            yield send(number + 1, slot, liars, victims, name)

    def _slot_of(self, phase: str, proposal: SentMessage) -> Slot:
        """Return the slot in which a phase names a proposal, to judge by its messages so far."""
        history = self.history
        (_, view, height) = proposal.slot
        for each in reversed(history.support.values()):
            if each.slot.phase == phase and (known := history.proposals.get(each.block)):
                view = each.slot.view and view + each.slot.view - known.slot.view
                height = each.slot.height and proposal.value.height
                break
        return Slot(phase, max(0, view), height)
