"""Compute how likely lost leaders are to pause the chain for longer than the expectations allow.

A run of a minute rarely shows such a pause, but an outage of an hour does. The calculation sums the
paths of `LeaderWalk`, so it is for the main protocol with leaders drawn by weight. With leader
reputation, a lost leader fails in only few of its turns.

`tests/search/plan/test_pauses.py` compares both calculations with runs.
"""

from __future__ import annotations

from collections import defaultdict
from math import ceil, prod

from sim.protocol.leader_reputation import TURNS_PER_BLOCK
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import DurationCheck, LivenessCheck
from sim.study.survival.pauses import LeaderWalk, Streak

TOLERATED_PER_HOUR = 0.01
"""A plan accepts this many pauses above the bound per hour of an outage (assumption)."""
_STEPS = 500
"""Time is counted in this many steps of the bound."""
_NEGLIGIBLE = 1e-12
_MOST_TIMEOUTS = 50


def bound_ns(scenario: Scenario) -> int | None:
    """Return the longest pause that the scenario allows, or None if it cannot be computed for."""
    if scenario.protocol.kind != "creto" or scenario.consensus.leader != "weighted":
        return None
    bounds = []
    for check in scenario.expect:
        if isinstance(check, LivenessCheck):
            bounds.append(check.liveness.commit_within_ns)
        elif isinstance(check, DurationCheck) and check.metric == "longest_commit_gap":
            bounds += [check.at_most_ns] if check.at_most_ns else []
    return min(bounds, default=None)


def suspended_turns(scenario: Scenario) -> int | None:
    """Return how many of its turns a failed leader loses, if it loses any."""
    reputation = scenario.consensus.leader_reputation
    if reputation is None or not scenario.protocol.has_backup_leaders:
        return None
    return TURNS_PER_BLOCK * reputation.blocks


def overrun_probability(scenario: Scenario, share: float, view: float) -> float:
    """Return the probability that the pause which one lost leader starts exceeds the bound.

    `share` is the part of the turns that lost leaders get, and `view` the seconds of a calm view.
    """
    if (bound := bound_ns(scenario)) is None:
        return 0.0
    step_s = bound / 1e9 / _STEPS
    walk = LeaderWalk(scenario, view)
    # The pause begins with the view before the lost leader's. With reputation it may begin as much
    # as the voters' wait later, since that view's proposer commits a block when it is first asked.
    first, first_s = walk.step(Streak(up=1, timeouts=0), is_up=False)
    # A state holds the streak, which is None once a block is committed, and the steps so far.
    states: dict[tuple[Streak | None, int], float] = {(first, ceil(first_s / step_s)): 1.0}
    too_long = 0.0
    while states:
        after = defaultdict[tuple[Streak | None, int], float](float)
        for (streak, steps), probability in states.items():
            if steps > _STEPS:
                too_long += probability
            elif streak is not None and probability > _NEGLIGIBLE:
                for is_up, odds in ((True, 1 - share), (False, share)):
                    later, added_s = walk.step(streak, is_up=is_up)
                    after[later, steps + ceil(added_s / step_s)] += probability * odds
        states = after
    return too_long


def per_hour(scenario: Scenario, share: float, view: float) -> float:
    """Return how often per hour of an outage the bound is exceeded.

    With leader reputation, the lost leaders are tried again at about the same time as each other.
    Each such time is therefore like a new loss.
    """
    if (turns := suspended_turns(scenario)) is not None:
        period_s = (turns + 1) * scenario.validators.count * view
        long_pauses = sum(
            comes * is_long for comes, is_long in _first_pauses(scenario, share, view)
        )
        return 3600 / period_s * long_pauses
    up = 1 - share
    walk = LeaderWalk(scenario, view)
    # `probability` is the probability that a view and the `timeouts` views before it all time out.
    mean_view_s = up**2 * view
    before = 1.0
    probability = 1 - up**2
    for timeouts in range(_MOST_TIMEOUTS):
        before, probability = probability, share * probability + up * share * before
        mean_view_s += (before - probability) * walk.timeout_s(timeouts)
    return 3600 / mean_view_s * up**3 * share * overrun_probability(scenario, share, view)


def per_loss(scenario: Scenario, share: float, view: float) -> float:
    """Return about how likely the bound is exceeded before all lost leaders are suspended."""
    return 1 - prod(1 - comes * is_long for comes, is_long in _first_pauses(scenario, share, view))


def _first_pauses(scenario: Scenario, share: float, view: float) -> list[tuple[float, float]]:
    """Return the pauses until all lost leaders are suspended.

    Each has its chance to come, and its chance to be too long then. The lost validators are taken
    to have the mean weight.
    """
    lost = max(1, round(share * scenario.validators.count))
    left = float(lost)
    found = []
    while left > 0:
        unnoticed = max(1, left)
        # Those that are left also stand in for the suspended, and are not blamed if they fail then.
        leading = 1 - share + share * unnoticed / lost
        failing = share * unnoticed / lost / leading
        further_failures = 1 / (1 - failing) ** 2 - 1
        suspended = leading * (1 + further_failures * (unnoticed - 1) / unnoticed)
        found.append((min(1, left / suspended), overrun_probability(scenario, failing, view)))
        left -= suspended
    return found
