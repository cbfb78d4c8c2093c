"""Decide whether a violation is real, and shorten the schedule that shows it."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from sim.scenario.sections.script import FALSIFYING, ScriptRule
from sim.search.explore.counterexample.leaders import needs_rotation
from sim.search.explore.rounds.history import History
from sim.search.explore.rounds.network import LONG_TIMER_ROUNDS, STILL_TIMERS, SmallNetwork
from sim.search.explore.rounds.schedule import (
    CUTS,
    LIFT,
    ONGOING,
    RULE,
    SCRIPTED,
    SLOW,
    STABLE,
    WITHHOLDS,
    Schedule,
    Step,
    liars_of,
)
from sim.search.explore.rounds.watched import BREACH, LIVELOCK, STANDSTILL
from sim.search.probe import probe

JITTERS = (0, 0.05, 0.15, 0.3)
"""A stall is reported only if the engine reproduces it under each of these delays, in rounds."""
_HASTY_TIMERS = {STANDSTILL: 30, LIVELOCK: 70}
"""How many first timers without a commit suffice while a schedule is being shortened."""
_SAFETY_ROUNDS = STILL_TIMERS * LONG_TIMER_ROUNDS
"""The rounds after the heal in which any other violation must then show."""


def breach(network: SmallNetwork, schedule: Schedule) -> str:
    """Rerun a fault schedule with monitors, if enabled; return BREACH if one fails, or ""."""
    if not network.monitors:
        return ""
    run = probe(network.monitored_scenario(schedule))
    assert not run.refused, run.refused
    gc.collect(0)
    return BREACH if run.breaches else ""


def is_real(network: SmallNetwork, schedule: Schedule, broke: str) -> bool:
    """Return False if a stall needs lockstep delivery, or a livelock needs round-robin leaders."""
    if broke == LIVELOCK:
        return not needs_rotation(network, schedule)
    for jitter in JITTERS if broke == STANDSTILL else ():
        run = probe(network.scenario(schedule, jitter))
        assert not run.refused, run.refused
        if not run.breaches:
            return False
    return True


def shrink_schedule(
    network: SmallNetwork, schedule: Schedule, broke: str, stop: Callable[[], bool] = lambda: False
) -> Schedule:
    """Return a schedule with the same violation from which no single step can be left out.

    A livelock becomes a stall if the attacker may as well crash. If `stop` returns True, the
    shortest schedule so far is returned.
    """
    schedule = tuple(sorted(schedule, key=lambda step: step.round))
    crashed = tuple(Step(s.round, "down", s.nodes) if s.kind == ONGOING else s for s in schedule)
    if broke == LIVELOCK and _shows(network, crashed, STANDSTILL):
        schedule = crashed
        broke = STANDSTILL
    found = [schedule]

    def attempt(shorter: Schedule) -> bool:
        if shorter == found[-1] or not _is_allowed(network, shorter) or stop():
            return False
        execution = network.execution(shorter)
        hasty_rounds = network.timer_rounds * _HASTY_TIMERS.get(broke, 0)
        execution.timeout_rounds = hasty_rounds or _SAFETY_ROUNDS
        shows = (network.outcome(execution) or breach(network, shorter)) == broke
        found.extend([shorter] * shows)
        return shows

    # A rule that names its view need not name a round, which leaving out other steps would shift.
    attempt(from_the_start(schedule))
    known = 0
    while known < len(found):
        known = len(found)
        for width in (8, 3, 1):
            for at in reversed(range(0, len(found[-1]), width)):
                kept = [s for s in found[-1][at : at + width] if s.kind == STABLE]
                attempt((*found[-1][:at], *kept, *found[-1][at + width :]))
        while any(map(attempt, _simpler(found[-1]))):
            pass
    # The attempts were hasty, so check the result in full, and go back if it was too short.
    while len(found) > 1:
        for each in (_move_rules(found[-1], _first_rounds(network, found[-1])), found[-1]):
            if _shows(network, each, broke):
                return each
        del found[max(1, len(found) * 2 // 3) :]
    return schedule


def _shows(network: SmallNetwork, schedule: Schedule, broke: str) -> bool:
    shown = network.outcome(network.execution(schedule)) or breach(network, schedule)
    return shown == broke and is_real(network, schedule, broke)


def from_the_start(schedule: Schedule) -> Schedule:
    """Return a schedule in which the rules about certain views apply from the first round on."""
    return _move_rules(schedule, lambda rule: 1)


def _move_rules(schedule: Schedule, round_of: Callable[[ScriptRule], int]) -> Schedule:
    """Return a schedule in which the rules about certain views begin in other rounds."""
    steps = [
        step._replace(round=round_of(step.detail))
        if step.kind == RULE and step.detail.view and not step.detail.round
        else step
        for step in schedule
    ]
    return tuple(sorted(steps, key=lambda step: step.round))


def _first_rounds(network: SmallNetwork, schedule: Schedule) -> Callable[[ScriptRule], int]:
    """Return a function that gives the round of the first message that a rule matches."""
    execution = network.execution(schedule)
    history = execution.history = History(execution.nodes)
    network.outcome(execution)

    def first(rule: ScriptRule) -> int:
        wanted: tuple[Any, ...] = (rule.phase, rule.view, rule.height, rule.source)
        rounds = [
            sent.round
            for slot, senders in history.messages.items()
            for sent in senders.values()
            if all(w is None or x in w for w, x in zip(wanted, (*slot, sent.by), strict=True))
        ]
        return min(rounds, default=1)

    return first


def _simpler(schedule: Schedule) -> Iterator[Schedule]:
    """Yield versions of a schedule that heal earlier, have fewer liars, or attack less."""
    healed = next((step.round for step in schedule if step.kind == STABLE), 0)
    for earlier in dict.fromkeys((2, healed // 2, healed - 8, healed - 3, healed - 1)):
        if 2 <= earlier < healed:
            last = [step._replace(round=earlier) for step in schedule if step.round == healed]
            yield (*(step for step in schedule if step.round < earlier), *last)
    for liar in liars_of(schedule):
        yield tuple(_without(schedule, liar))
    for at, step in enumerate(schedule):
        if step.kind == RULE and step.detail.does == "delay":
            lost = step._replace(detail=replace(step.detail, does="drop", rounds=None))
            yield (*schedule[:at], lost, *schedule[at + 1 :])
        for behaviour in step.detail if step.kind == ONGOING else ():
            fewer = step._replace(detail=tuple(each for each in step.detail if each != behaviour))
            yield (*schedule[:at], fewer, *schedule[at + 1 :])


def _without(schedule: Schedule, liar: int) -> Iterator[Step]:
    """Yield the steps of a schedule in which one of the Byzantine validators is honest."""
    for step in schedule:
        if step.kind in (RULE, LIFT) and liar in (step.detail.source or ()):
            if others := tuple(me for me in step.detail.source if me != liar):
                yield step._replace(detail=replace(step.detail, source=others))
        elif step.nodes[:1] != (liar,) or step.kind in (*CUTS, SLOW, "restart", "early"):
            yield step


def _is_allowed(network: SmallNetwork, schedule: Schedule) -> bool:
    """Return whether each step that needs a Byzantine validator, or a rule to end, has one."""
    liars = set(liars_of(schedule))
    rules = [step.detail for step in schedule if step.kind == RULE]

    def is_step_allowed(step: Step) -> bool:
        if step.kind == RULE:
            rule = step.detail
            most = network.most_delay
            is_timely = most is None or (rule.does == "delay" and rule.rounds <= most)
            is_honest = is_timely and rule.does not in FALSIFYING
            return is_honest or bool(rule.source and liars.issuperset(rule.source))
        if step.kind == LIFT:
            return step.detail in rules
        return step.kind not in (ONGOING, SCRIPTED, WITHHOLDS) or step.nodes[0] in liars

    return all(map(is_step_allowed, schedule))
