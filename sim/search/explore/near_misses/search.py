"""Play schedules that steer against possible commits, and continue those that come closest.

A violation counts only if an ordinary execution of the written schedule shows it too.
"""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import NamedTuple

from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.near_misses.attempt import (
    HIDDEN,
    LAST_STEP,
    OPEN,
    OPPOSED,
    Feature,
    NearMissAttempt,
    Seeds,
    Turns,
)
from sim.search.explore.near_misses.hindsight import ChainObserver
from sim.search.explore.rounds.forging import turns_of
from sim.search.explore.rounds.history import rival_phases
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Schedule, Step

_CONTINUED = 0.6
"""The share of the schedules that go on from an earlier one."""
_HEALED = 0.2
"""The share of the schedules after which the network heals, and must commit."""
_SPLIT_EVERY = 6
"""One in so many schedules only splits the honest votes, and then heals."""
_STAGES = {OPEN: 1, HIDDEN: 3, OPPOSED: 4}
"""How often a schedule goes on from each stage."""
_STARTS_KEPT = 20


class NearMiss(NamedTuple):
    """A schedule that has been played, with its violation or ""."""

    schedule: Schedule
    broke: str
    work: int
    """The number of rounds that single validators have played."""
    rival_phases: list[str]
    """The phases in which the votes allow certificates for two blocks of one view and height."""


class NearMissSearch:
    """Plays schedules on one network, and keeps the ways to the rarest kinds of states."""

    def __init__(self, network: SmallNetwork, rng: Random, coverage: RuleCoverage) -> None:
        self.network = network
        self._rng = rng
        self._rng_of_splits = Random(repr(rng.getstate()))
        self._played = 0
        self._coverage = coverage
        self._observer = ChainObserver(network)
        self._leader_of = leaders_of(network)
        self._starts: dict[Feature, list[tuple[Seeds, int]]] = {}
        """For each kind of state, some schedules that reach it, and the step at which they do."""
        self._seen = Counter[Feature]()

    def play(self) -> NearMiss:
        """Play the next schedule."""
        network = self.network
        self._played += 1
        splits = network.chained and not self._played % _SPLIT_EVERY
        rng = self._rng_of_splits if splits else self._rng
        seeds = {0: rng.getrandbits(40)} if splits else self._draw_seeds()
        observer = self._observer
        attempt = NearMissAttempt(network, observer, self._leader_of, seeds, splits_votes=splits)
        self._coverage.watch([node.core for node in attempt.nodes.values()])
        broke = attempt.play()
        if not splits:
            self._remember(seeds, attempt)
        schedule = attempt.schedule()
        work = attempt.work
        if not broke and (splits or rng.random() < _HEALED):
            ending = self._crashes(attempt, rng)
            schedule += ending
            healed = attempt.continuation(ending)
            broke = network.outcome(healed)
            work += healed.work
        if broke:
            repeated = network.execution(schedule)
            broke = network.outcome(repeated)
            work += repeated.work
        return NearMiss(schedule, broke, work, rival_phases(attempt.signed.certificates.values()))

    def _draw_seeds(self) -> Seeds:
        rng = self._rng
        if not self._starts or rng.random() > _CONTINUED:
            return {0: rng.getrandbits(40)}
        stages = list(dict.fromkeys(each[0] for each in self._starts))
        (stage,) = rng.choices(stages, [_STAGES[each] for each in stages])
        features = [each for each in self._starts if each[0] == stage]
        (feature,) = rng.choices(features, [1 / self._seen[each] for each in features])
        seeds, step = rng.choice(self._starts[feature])
        step = max(1, step + 1 - rng.choice((0, 0, 1, 2, 3)))
        return {at: seed for at, seed in seeds.items() if at < step} | {step: rng.getrandbits(40)}

    def _remember(self, seeds: Seeds, attempt: NearMissAttempt) -> None:
        for feature, step in attempt.features.items():
            self._seen[feature] += 1
            if step < LAST_STEP - 4:
                starts = self._starts.setdefault(feature, [])
                starts.append((seeds, step))
                del starts[:-_STARTS_KEPT]

    def _crashes(self, attempt: NearMissAttempt, rng: Random) -> Schedule:
        """Crash the liar at the heal, or else as many validators as the protocol tolerates."""
        network = self.network
        faulty = list(attempt.liars) or rng.sample(network.fallible, network.tolerated)
        if not attempt.liars or network.model.crashes_with_equivocation:
            others = [me for me in range(network.size) if me not in faulty]
            faulty += network.may_crash(rng.sample(others, len(others)))
        return tuple(Step(attempt.round + 1, "down", (me,)) for me in faulty)


def leaders_of(network: SmallNetwork) -> Turns:
    """Return who leads each view and height."""
    turn_of = turns_of(network)
    return lambda view, height: int(network.rules.leader(turn_of(view, height)))
