"""Compute how likely lost leaders are to pause the chain for longer than the expectations allow.

A run of a minute rarely shows such a pause, but an outage of an hour does. The calculation is for
the main protocol with leaders drawn by weight. A view succeeds if its leader and the next one are
up, and otherwise times out. A commit needs two successful views in a row.

In half an hour with one of seven validators down, it predicts 81 pauses above 6 s, and a run has 85
(`tests/search/plan/test_plan.py`).
"""

from __future__ import annotations

from collections import defaultdict
from math import ceil

LAG_VIEWS = 4
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import view_s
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


def _timeout_s(scenario: Scenario, timeouts: int, view: float) -> float:
    """Return the length of a view that times out after this many others in a row."""
    consensus = scenario.consensus
    grown_ns = consensus.timer_base_ns * (consensus.timer_backoff_ppm / PPM) ** timeouts
    return min(grown_ns, consensus.longest_timer_ns) / 1e9 + view / 2


def chance_too_long(scenario: Scenario, share: float, view: float) -> float:
    """Return the probability that the pause which one lost leader starts exceeds the bound.

    `share` is the lost part of the voting weight, and `view` the seconds of a successful view.
    """
    if (bound := bound_ns(scenario)) is None:
        return 0.0
    step_s = bound / 1e9 / _STEPS

    def timer(timeouts: int) -> int:
        return ceil(_timeout_s(scenario, timeouts, view) / step_s)

    # A state holds the leaders in a row that were up, the timeouts in a row, and the time so far.
    states = {(0, 1, timer(0)): 1.0}
    too_long = 0.0
    while states:
        after = defaultdict[tuple[int, int, int], float](float)
        for (up, timeouts, time), chance in states.items():
            after[0, timeouts + 1, time + timer(timeouts)] += chance * share
            if up == 0:
                after[1, timeouts + 1, time + timer(timeouts)] += chance * (1 - share)
            else:
                after[up + 1, 0, time + round(view / step_s)] += chance * (1 - share)
        too_long += sum(chance for (_, _, time), chance in after.items() if time > _STEPS)
        states = {s: p for s, p in after.items() if s[0] < 3 and s[2] <= _STEPS and p > _NEGLIGIBLE}
    return too_long


def per_hour(scenario: Scenario, share: float, view: float) -> float:
    """Return how often per hour the bound is exceeded while lost leaders keep their turns."""
    up = 1 - share
    # `chance` is the probability that a view and the `timeouts` views before it all time out.
    mean_view_s = up**2 * view
    before = 1.0
    chance = 1 - up**2
    for timeouts in range(_MOST_TIMEOUTS):
        before, chance = chance, share * chance + up * share * before
        mean_view_s += (before - chance) * _timeout_s(scenario, timeouts, view)
    return 3600 / mean_view_s * up**3 * share * chance_too_long(scenario, share, view)


def per_loss(scenario: Scenario, share: float) -> float:
    """Return about how likely a loss is to exceed the bound before leader reputation acts."""
    reputation = scenario.consensus.leader_reputation
    starts = share * (reputation.blocks + LAG_VIEWS) if reputation else 0.0
    return min(1.0, starts * chance_too_long(scenario, share, view_s(scenario)))
