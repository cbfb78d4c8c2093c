"""The attack on a protocol that relies on a bound on message delays.

No honest message may be lost, so all that the adversary has is timing. Honest validators hear of
each other as late as the bound allows, while the Byzantine ones choose when each hears of a block
or of a certificate.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from sim.search.explore.rounds.history import PROPOSAL, VOTE, History, SentMessage, Slot
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import block_name, delay, drop, replace, send
from sim.search.explore.tactics.tactics import AdversaryPowers, Tactic


class Staggering(Tactic):
    """Shows rival blocks to different validators at different times, and completes certificates.

    The Byzantine validators send nothing else, so they do not give their own equivocation away.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._bound = 1 + (powers.most_delay or 0)
        """The bound on delays, in rounds."""
        self._slows = self._bound > 1 and self.flip(0.8)
        self._tells_voters = self.flip(0.6)
        """Whether each honest voter gets the missing votes at once, or some validator later."""
        self._muted: list[str] = []

    def steps(self) -> Iterator[Step]:
        number = self.history.round
        liars = self.powers.liars
        if self._slows:
            self._slows = False
            yield delay(number, Slot("", -1, 0), self.honest, self.honest, self._bound - 1)
        for sent in self.history.fresh:
            if sent.by not in liars:
                yield from self._complete(sent) if sent.role == VOTE else ()
            elif sent.role == PROPOSAL:
                yield from self._equivocate(sent)
            elif sent.slot.phase not in self._muted:
                self._muted.append(sent.slot.phase)
                yield drop(number, Slot(sent.slot.phase, -1, 0), liars, self.honest)

    def _equivocate(self, sent: SentMessage) -> Iterator[Step]:
        """Send one block to some, its twin to others within two bounds, and the rest nothing."""
        rng = self.rng
        number = self.history.round
        slot = sent.slot
        order = rng.sample(self.honest, len(self.honest))
        cut = rng.randint(1, len(order) - 1)
        end = rng.randint(cut, len(order)) if self.flip(0.2) else rng.randint(cut + 1, len(order))
        first = self._late() if self.flip(0.4) else 0
        if first:
            yield delay(number, slot, [sent.by], sorted(order[:cut]), first)
        if rivals := sorted(order[cut:end]):
            rounds = first + rng.randint(0, 2 * self._bound)
            yield replace(number, slot, sent.by, rivals, "twin", rounds=rounds or None)
        if order[end:]:
            yield drop(number, slot, [sent.by], sorted(order[end:]))

    def _complete(self, vote: SentMessage) -> Iterator[Step]:
        """Add the Byzantine votes to the first honest one for a block."""
        history = self.history
        voters = history.support[vote.slot, vote.value].voters
        if next(me for me in voters if me in self.honest) == vote.by:
            number = history.known_from(vote.value)
            to = vote.by if vote.to is None else vote.to
            if not self._tells_voters:
                number = number + self._late()
                to = self.rng.choice(self.honest)
            name = block_name(history, vote.value)
            yield from (send(number, vote.slot, me, [to], name) for me in self.powers.liars)

    def _late(self) -> int:
        return self.rng.randint(0, 5 * self._bound)
