"""Play plans of held messages, and vary those that have come close to a fork or to a rare state.

A violation counts only if an ordinary execution of the written schedule shows it too.
"""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import NamedTuple

from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.held.attempt import HeldAttempt
from sim.search.explore.held.plan import HoldPlan, Planner
from sim.search.explore.near_misses.search import NearMiss
from sim.search.explore.rounds.network import SmallNetwork

_VARIED = 0.5
"""The share of the plans that are variations of earlier ones."""
_PLANS_KEPT = 20
_MOST_PLAYED = 100_000
"""The number of plans that are remembered, so that none is played twice."""
_DRAWS = 10
"""After so many draws of known plans, one of them is played again."""
_TENSION = 4
"""How much more often a plan is varied for each step that it has made towards a fork."""


class _Outcome(NamedTuple):
    """What tells the end of one plan from those of others."""

    is_hidden: bool
    is_opposed: bool
    has_rival: bool
    phases: frozenset[type]
    """The phases in which honest validators have signed."""


class HeldSearch:
    """Plays schedules on one network, and keeps a few plans for each outcome."""

    def __init__(self, network: SmallNetwork, rng: Random, coverage: RuleCoverage) -> None:
        self.network = network
        self._rng = rng
        self._coverage = coverage
        self._planner = Planner(network, rng)
        self._plans: dict[_Outcome, list[HoldPlan]] = {}
        self._varied = Counter[_Outcome]()
        self._played: set[HoldPlan] = set()

    def play(self) -> NearMiss:
        """Play the next schedule."""
        plan = self._new_plan()
        attempt = HeldAttempt(self.network, self._planner.leader_of, plan)
        self._coverage.watch([node.core for node in attempt.nodes])
        broke = attempt.play()
        self._remember(plan, attempt)
        schedule = attempt.schedule()
        work = attempt.work
        if broke:
            repeated = self.network.execution(schedule)
            broke = self.network.outcome(repeated)
            work += repeated.work
        return NearMiss(schedule, broke, work, [])

    def _new_plan(self) -> HoldPlan:
        if len(self._played) >= _MOST_PLAYED:
            self._played.clear()
        for _ in range(_DRAWS):
            plan = self._draw()
            if plan not in self._played:
                break
        self._played.add(plan)
        return plan

    def _draw(self) -> HoldPlan:
        rng = self._rng
        if not self._plans or rng.random() > _VARIED:
            return self._planner.draw()
        outcomes = list(self._plans)
        weights = [
            _TENSION ** (each.is_hidden + each.is_opposed) / (1 + self._varied[each]) ** 0.5
            for each in outcomes
        ]
        (outcome,) = rng.choices(outcomes, weights)
        self._varied[outcome] += 1
        return self._planner.vary(rng.choice(self._plans[outcome]))

    def _remember(self, plan: HoldPlan, attempt: HeldAttempt) -> None:
        signed = attempt.signed
        phases = frozenset(s.phase for s, by in signed.messages.items() if {*by} - {*signed.liars})
        outcome = _Outcome(attempt.is_hidden, attempt.is_opposed, plan.rival is not None, phases)
        plans = self._plans.setdefault(outcome, [])
        plans.append(plan)
        del plans[:-_PLANS_KEPT]
