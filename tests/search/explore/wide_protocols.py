"""Protocols whose flaws show only in large or slow networks, or with crashes besides liars."""

from sim.protocol.baselines.mysticeti import Mysticeti
from sim.protocol.baselines.simplex import Simplex
from sim.protocol.baselines.tendermint import Tendermint
from sim.protocol.rules import Block, Word


class FixedTimers(Tendermint):
    """Claims that its timers grow, but waits for the same time in every round."""

    def __init__(self, replica):
        super().__init__(replica)
        self.patience = lambda failures=0: replica.clock.patience()


class Decided(Word):
    """The block of this view is final at the sender."""


class TwoWitnesses(Simplex):
    """Commits a block that two peers report as final, although f of them may lie."""

    def upon(self):
        if self.final.view:
            self.say(Decided, self.final.view, self.final.id)
        for view in range(self.final.view + 1, self.view + 1):
            for block_id, weight in sorted(self.said(Decided, view).weights.items()):
                if weight >= 2 and self.block(block_id):
                    self.commit(block_id)
        super().upon()


class Polling(Simplex):
    """Is correct, but also has a timer of 5 ms, and leaders that wait for 50 ms."""

    def __init__(self, replica):
        super().__init__(replica)
        at_once = self.propose

        def after_a_wait(phase, view, *more, **named):
            if view == 1 or self.timer("wait", 50_000_000, view):
                at_once(phase, view, *more, **named)

        self.propose = after_a_wait

    def upon(self):
        self.timer("poll", 5_000_000, self.view)
        super().upon()


class WithCrashes(Simplex):
    """Needs n >= 3f + 2c + 1 validators."""

    crash_percent, crash_resilience = 17, 2


class NoRoomForCrashes(WithCrashes):
    """Waits for all but f validators, although c more may have crashed."""

    def quorum_of(self, phase):
        return self.weight(range(self.n)) - self.f


class PassesOverUndecided(Mysticeti):
    """Judges a slot by the first later one to commit, even if an undecided one comes before it."""

    def decide(self, changed):
        (first, place), decisions = self.slot, []
        for view in range(self.dag.top - 1, first - 1, -1):
            leaders = self.leaders_of(view)
            for at in reversed(range(place if view == first else 0, len(leaders))):
                decision = self.decide_directly(view, leaders[at])
                later = [d for v, _, d in decisions if v > view + 2 and isinstance(d, Block)]
                if decision is None and later:
                    decision = self.decide_indirectly(view, leaders[at], later[-1])
                decisions.append((view, at, decision))
        for view, at, decision in reversed(decisions):
            if decision is None:
                return
            self.commit(decision.id if decision else None)
            self.slot = (view, at + 1) if at + 1 < len(self.leaders_of(view)) else (view + 1, 0)


class StaleQuorum(Tendermint):
    """Keeps the quorum of the first validator set for ever."""

    reconfigurable = True

    def __init__(self, replica):
        super().__init__(replica)
        self.first_quorum = self.quorum

    def quorum_of(self, phase):
        return self.first_quorum

    def upon(self):
        self.quorum = self.first_quorum
        super().upon()


class WithoutHeights(Simplex):
    reconfigurable = True
