"""Spare a large network's loss runs the minutes in which leader reputation notices lost leaders.

Each lost leader fails once before it is suspended. No machine changes that, so a run that would be
over before the last of them has had its turn starts with all of them suspended.
"""

from __future__ import annotations

from dataclasses import replace

from sim.faults.places import PLACES, in_place
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import usual_view_s
from sim.scenario.sections.sweep import Zip
from sim.search.plan.records import Survive

LONGEST_WAIT_S = 60
"""If noticing the lost leaders takes longer than this, runs do not wait for it."""


def noticing_s(scenario: Scenario, survive: Survive, place: str) -> float:
    """Return about how long it takes until each lost leader has had a turn; 0 without reputation.

    With k of n leaders left to notice, the next one comes after n / k views.
    """
    if not scenario.uses_backup_leaders:
        return 0
    lost = len(in_place(PLACES[f"{survive}s"](place), scenario.validators.regions()))
    views = sum(scenario.validators.count / left for left in range(1, lost + 1))
    return views * usual_view_s(scenario) + lost * scenario.consensus.timer_base_ns / 1e9


def with_lost_suspended(losses: Scenario, survive: Survive) -> Scenario:
    """Return a sweep of `with_losses` in which each place starts suspended, if waiting is long."""
    assert isinstance(losses.sweep, Zip)
    (axis,) = losses.sweep.zip
    lost = [str(place) for place in axis[1]]
    reputation = losses.consensus.leader_reputation
    if not reputation or max(noticing_s(losses, survive, at) for at in lost) <= LONGEST_WAIT_S:
        return losses
    reputation = replace(reputation, suspended=PLACES[f"{survive}s"](lost[0]))
    return replace(
        losses,
        consensus=replace(losses.consensus, leader_reputation=reputation),
        sweep=Zip(zip=(axis, (f"consensus.leader_reputation.suspended.{survive}", axis[1]))),
    )
