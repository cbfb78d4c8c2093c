"""Compute how likely lost leaders are to pause the chain for longer than the expectations allow.

A run of a minute rarely shows such a pause, but an outage of an hour does. The calculation is for
the main protocol with leaders drawn by weight. A commit needs two certified blocks in a row.

As documented, a block is certified only if the next leader is up too. With leader reputation, its
proposer hands out the certificate after a wait, and a lost leader fails in only few of its turns.

`tests/search/plan/test_pauses.py` compares both calculations with runs.
"""

from __future__ import annotations

from collections import defaultdict
from math import ceil, prod
from typing import NamedTuple

from sim.protocol.duties.backup import WAITS_PER_TIMER
from sim.protocol.leader_reputation import TURNS_PER_BLOCK
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import DurationCheck, LivenessCheck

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
    """Return how many of its turns a failed leader of the main protocol loses, if it loses any."""
    reputation = scenario.consensus.leader_reputation
    if reputation is None or scenario.protocol.kind != "creto":
        return None
    return TURNS_PER_BLOCK * reputation.blocks


def _timer_s(scenario: Scenario, timeouts: int) -> float:
    """Return the view timer after this many timeouts in a row, without the block interval."""
    consensus = scenario.consensus
    grown_ns = consensus.timer_base_ns * (consensus.timer_backoff_ppm / PPM) ** timeouts
    return min(grown_ns, consensus.longest_timer_ns) / 1e9


def _waited_s(scenario: Scenario, timer_s: float, view: float) -> float:
    """Return the length of a view that ends by a timer and a further message."""
    interval_s = scenario.consensus.min_block_interval_ns / 1e9
    return interval_s + timer_s + max(0, view - interval_s) / 2


def _timeout_s(scenario: Scenario, timeouts: int, view: float) -> float:
    """Return the length of a view that times out after this many others in a row."""
    return _waited_s(scenario, _timer_s(scenario, timeouts), view)


def _backup_s(scenario: Scenario, timeouts: int, view: float) -> float:
    """Return how long voters wait for the next leader, before they ask the block's proposer."""
    return _waited_s(scenario, _timer_s(scenario, timeouts) / WAITS_PER_TIMER, view)


class _Streak(NamedTuple):
    """The leaders in a row that were up, and the views in a row that have timed out."""

    up: int
    timeouts: int


def _next_leader(
    scenario: Scenario, view: float, streak: _Streak, *, is_up: bool
) -> tuple[_Streak | None, float]:
    """Return the streak after one more leader or None after a commit, and the seconds it adds."""
    has_reputation = scenario.consensus.leader_reputation is not None
    timeout_s = _timeout_s(scenario, streak.timeouts, view)
    backup_s = _backup_s(scenario, streak.timeouts, view)
    if is_up and streak.up == 0:
        return _Streak(1, streak.timeouts), 0.0
    if is_up and streak.up == 1:
        return _Streak(2, 0), view
    if is_up:
        interval_s = scenario.consensus.min_block_interval_ns / 1e9
        return None, max(0, view - interval_s)
    if streak.up == 0:
        return _Streak(0, streak.timeouts + 1), timeout_s
    if not has_reputation:
        # The view whose votes the lost leader should have collected times out before its own.
        own_s = _timeout_s(scenario, streak.timeouts + 1, view)
        return _Streak(0, streak.timeouts + 2), timeout_s + own_s
    if streak.up == 1:
        # Only a commit ends the timer's backoff.
        return _Streak(0, streak.timeouts + 1), backup_s + timeout_s
    return None, backup_s


def overrun_probability(scenario: Scenario, share: float, view: float) -> float:
    """Return the probability that the pause which one lost leader starts exceeds the bound.

    `share` is the part of the turns that lost leaders get, and `view` the seconds of a calm view.
    """
    if (bound := bound_ns(scenario)) is None:
        return 0.0
    step_s = bound / 1e9 / _STEPS
    # The pause begins with the view before the lost leader's. With reputation it may begin as much
    # as the voters' wait later, since that view's proposer commits a block when it is first asked.
    first, first_s = _next_leader(scenario, view, _Streak(up=1, timeouts=0), is_up=False)
    # A state holds the streak, which is None once a block is committed, and the steps so far.
    states: dict[tuple[_Streak | None, int], float] = {(first, ceil(first_s / step_s)): 1.0}
    too_long = 0.0
    while states:
        after = defaultdict[tuple[_Streak | None, int], float](float)
        for (streak, steps), probability in states.items():
            if steps > _STEPS:
                too_long += probability
            elif streak is not None and probability > _NEGLIGIBLE:
                for is_up, odds in ((True, 1 - share), (False, share)):
                    later, added_s = _next_leader(scenario, view, streak, is_up=is_up)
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
    # `probability` is the probability that a view and the `timeouts` views before it all time out.
    mean_view_s = up**2 * view
    before = 1.0
    probability = 1 - up**2
    for timeouts in range(_MOST_TIMEOUTS):
        before, probability = probability, share * probability + up * share * before
        mean_view_s += (before - probability) * _timeout_s(scenario, timeouts, view)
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
