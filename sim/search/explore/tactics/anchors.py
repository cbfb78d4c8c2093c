"""Shape a DAG so that validators differ on an anchor: some commit it, skip it or cannot decide.

A commit rule counts the blocks that vote for an anchor, then those that have seen these votes, and
asks whether a later anchor reaches any of them. It errs where such a count is at a threshold.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from sim.protocol.words import Certificate, phases_of
from sim.search.explore.rounds.history import PROPOSAL, History, Slot
from sim.search.explore.rounds.schedule import HASTY, Step
from sim.search.explore.rounds.script_rules import delay, drop
from sim.search.explore.tactics.tactics import RETRANSMISSION, AdversaryPowers, Tactic

_ROUNDS_FOLLOWED = 4


class Anchors(Tactic):
    """Chooses the parents of each block, so that the support for anchors stays at a threshold.

    It follows an anchor through some rounds. In each, a few validators get all the blocks that
    carry the anchor's support, and the others as few of them as a quorum allows. The next blocks of
    those few then carry the support. Timers expire at once, so nobody waits for a late block.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        rules = powers.rules
        self._spare = rules.weight(self.everyone) - rules.quorum
        """The weight of the blocks of a round that a validator can do without."""
        certified = [each for each in phases_of(type(rules)) if each.holds is Certificate]
        self._phases = [each.__name__ for each in certified]
        self._rate = rng.choice((0.3, 0.5, 0.8))
        self._lateness = rng.choice((1, 1, 1, 2, 4))
        self._carriers: list[tuple[int, list[int]]] = []
        """For each anchor that is followed, its round and the proposers that carry its support."""
        self._begun = False

    def steps(self) -> Iterator[Step]:
        number = self.history.round
        if not self._begun:
            self._begun = True
            yield drop(number, RETRANSMISSION, None, None)
            yield Step(number + 1, HASTY)
        for said in self.history.opened:
            if said.role == PROPOSAL:
                phase = (*self._phases, said.slot.phase)[0]
                view = said.slot.view
                rounds = self.rng.randint(1, self._lateness)
                for by, missing in self._left_out(view).items():
                    yield delay(number, Slot(phase, view, 0), [by], sorted(missing), rounds)

    def _left_out(self, view: int) -> dict[int, list[int]]:
        """Return for each proposer the validators that go on without its block of a round."""
        rng = self.rng
        rules = self.powers.rules
        # If the leader of a round is revealed only later, any block may become an anchor.
        leaders = getattr(rules, "leaders_of", lambda _: ())(view) or [rng.choice(self.everyone)]
        followed = [each for each in self._carriers if view < each[0] + _ROUNDS_FOLLOWED]
        followed += [(view, [leader]) for leader in leaders if self.chance(self._rate)]
        rng.shuffle(followed)
        self._carriers = [(first, self._next_carriers(carriers)) for first, carriers in followed]
        found: dict[int, list[int]] = {}
        for me in self.everyone:
            wanted = {me}
            missed = list[int]()
            for (_, carriers), (_, hearing) in zip(followed, self._carriers, strict=True):
                if me in hearing:
                    wanted.update(carriers)
                    continue
                for by in rng.sample(carriers, len(carriers)):
                    if by not in {*wanted, *missed} and rules.weight([*missed, by]) <= self._spare:
                        missed.append(by)
            for by in missed:
                found.setdefault(by, []).append(me)
        return found

    def _next_carriers(self, carriers: list[int]) -> list[int]:
        """Draw one validator, or about f or a quorum of them. Mostly the `carriers` come first."""
        rng = self.rng
        size = self.history.size
        faults = self.powers.tolerated
        order = rng.sample(self.everyone, size)
        if len(carriers) == 1 or self.chance(0.5):
            order.sort(key=lambda me: me not in carriers)
        quorum = size - faults
        return order[: rng.choice((1, faults, faults + 1, quorum - 1, quorum, quorum, quorum))]
