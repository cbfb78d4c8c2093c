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
_ROUNDS_TO_COMMIT = (1, 1, 2, 3)
"""The rounds from an anchor to the blocks that commit it. One is drawn, since rules differ."""
_ANCHORS_BEFORE = (0, 1, 1, 1, 2)
"""The anchors that are followed before the one whose commit is hidden."""
_AVOIDS_LEADERS = 0.7
"""The probability that the next anchor is kept from reaching the support of an earlier one."""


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
        for sent in self.history.opened:
            if sent.role == PROPOSAL:
                phase = (*self._phases, sent.slot.phase)[0]
                yield from self._shape(Slot(phase, sent.slot.view, 0))

    def _shape(self, slot: Slot) -> Iterator[Step]:
        """Delay the messages with which some blocks of a round join the others' DAGs."""
        rounds = self.rng.randint(1, self._lateness)
        for by, missing in self._omissions(slot.view).items():
            yield delay(self.history.round, slot, [by], sorted(missing), rounds)

    def _leaders_of(self, view: int) -> list[int]:
        return list(getattr(self.powers.rules, "leaders_of", lambda _: ())(view))

    def _anchors_of(self, view: int) -> list[int]:
        """Return the proposers whose blocks of a round may be followed."""
        # If the leader of a round is revealed only later, any block may become an anchor.
        return self._leaders_of(view) or [self.rng.choice(self.everyone)]

    def _omissions(self, view: int) -> dict[int, list[int]]:
        """Return for each proposer the validators that go on without its block of a round."""
        rng = self.rng
        rules = self.powers.rules
        leaders = self._anchors_of(view)
        followed = [each for each in self._carriers if view < each[0] + _ROUNDS_FOLLOWED]
        followed += [(view, [leader]) for leader in leaders if self.flip(self._rate)]
        rng.shuffle(followed)
        self._carriers = [(each[0], self._next_carriers(view, *each)) for each in followed]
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

    def _next_carriers(self, view: int, first: int, carriers: list[int]) -> list[int]:
        """Draw one validator, or about f or a quorum of them. Mostly the `carriers` come first."""
        rng = self.rng
        size = self.history.size
        faults = self.powers.tolerated
        order = rng.sample(self.everyone, size)
        if len(carriers) == 1 or self.flip(0.5):
            order.sort(key=lambda me: me not in carriers)
        quorum = size - faults
        return order[: rng.choice((1, faults, faults + 1, quorum - 1, quorum, quorum, quorum))]


class HiddenCommit(Anchors):
    """Gives some anchors too little support, and the next one enough for a single validator.

    That validator is then no longer heard. It has decided the earlier anchors from the one that it
    has committed, and the others decide all of them from a later one.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._rate = 1
        self._lateness = 1
        self._anchors_before = rng.choice(_ANCHORS_BEFORE)
        self._depth = rng.choice(_ROUNDS_TO_COMMIT)
        self._support = rng.choice((powers.tolerated + 1, history.size - powers.tolerated))
        if self._depth == 1:
            self._support = powers.tolerated + 1  # This suffices in rules that count only votes.
        self._view: int | None = None
        """The round of the anchor whose commit is hidden, once that is known."""
        self._committer: int | None = None

    def _shape(self, slot: Slot) -> Iterator[Step]:
        number = self.history.round
        if self._view is None or slot.view < self._view + self._depth:
            yield from super()._shape(slot)
        elif self._committer is None:
            carriers = [own for first, own in self._carriers if first == self._view]
            self._committer = self.rng.choice((*carriers, self.everyone)[0])
            yield drop(number, slot, [self._committer], None)
        elif slot.view == self._view + self._depth + 1:
            yield Step(number, "unheard", (self._committer,))

    def _anchors_of(self, view: int) -> list[int]:
        if self._view is not None:
            return []
        is_known = any(self._leaders_of(view + later) for later in range(_ROUNDS_FOLLOWED))
        anchors = self._leaders_of(view)[:1] if is_known else super()._anchors_of(view)
        if anchors and not self._anchors_before:
            self._view = view
        self._anchors_before -= bool(anchors)
        return anchors

    def _next_carriers(self, view: int, first: int, carriers: list[int]) -> list[int]:
        """Draw just enough validators for the hidden commit, and too few for an earlier anchor."""
        order = self.rng.sample(self.everyone, self.history.size)
        order.sort(key=lambda me: me not in carriers)
        if first == self._view:
            return order[: self._support]
        if self.flip(_AVOIDS_LEADERS):
            order.sort(key=self._leaders_of(view + 1).__contains__)
        return order[: max(1, self.powers.tolerated)]
