"""The state of every validator over time, and the voting weight that follows from it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from sim.analysis.diagnosis import Diagnosis, Incident
from sim.analysis.diagnosis.course import ActivePeriod, Mask, RunCourse
from sim.analysis.diagnosis.recorded import Recorded
from sim.analysis.diagnosis.situation import strong_components
from sim.analysis.message_trace import liars
from sim.analysis.replicate import RunData
from sim.analysis.stats.intervals import F64
from sim.faults.effects import FaultEffect
from sim.protocol.units import SECOND_NS

STATES = (
    "up",
    "degraded",
    "attacking",
    "cut off",
    "cannot sign",
    "stopped at the fork",
    "frozen",
    "down",
    "no voting weight",
)
"""A validator that is in several states is shown in the last of them."""
UP, IMPAIRED, ATTACKING, CUT_OFF, UNSIGNED, STOPPED, FROZEN, DOWN, NO_WEIGHT = range(len(STATES))
_FEW_CHANGES = 500
"""A plot is about this many points wide, so it can show each of so many changes."""


@dataclass(frozen=True, slots=True)
class Standing:
    """The validators in steps of time. Step i lasts from `starts_ns[i]` to the next start.

    Arrays of two dimensions are indexed by step and validator. All weights are shares of the
    epoch's total weight.

    Attributes:
        signing: The largest weight of validators that are up and can reach one another.
        voting: That weight without the validators that the diagnosis of a stall found silent.
        second: The weight of the second largest such group, or 0 if there is only one.
        attackers: Whether each validator attacks at any time in the run.
    """

    regions: Sequence[str]
    starts_ns: NDArray[np.int64]
    states: NDArray[np.int64]
    weights: F64
    quorum: F64
    signing: F64
    voting: F64
    second: F64
    attackers: Mask


def standing_of(
    course: RunCourse, incidents: Sequence[Incident], starts: NDArray[np.int64]
) -> Standing:
    """Return the validators' states in the steps that begin at `starts`, in nanoseconds."""
    weights, quorum = course.weights(starts)
    states = np.zeros(weights.shape, np.int64)
    for period in sorted(course.periods, key=_validator_state_in):
        first, last = np.searchsorted(starts, (period.from_ns, period.to_ns))
        states[first:last, list(period.nodes)] = _validator_state_in(period)
    for node, *span_ns in course.stops:
        own = states[slice(*np.searchsorted(starts, span_ns)), node]
        # An attacker holds its validator's keys, and may run further copies under them.
        own[(own < STOPPED) & (own != ATTACKING)] = STOPPED
    lying = liars(course.scenario)
    states[:, lying] = np.maximum(states[:, lying], ATTACKING)
    attackers = np.zeros(course.size, np.bool_)
    attackers[
        [*lying, *(n for period in course.periods if period.is_attack for n in period.nodes)]
    ] = True
    silent = np.zeros(weights.shape, np.bool_)
    for each in incidents:
        first, last = np.searchsorted(starts, (each.from_ns, each.to_ns))
        silent[first:last, list(each.silent)] = True
    signing, voting, second = np.zeros((3, len(starts)))
    for step, (row, weight) in enumerate(zip(states, weights, strict=True)):
        is_honest = row < ATTACKING
        sides = _sides(course, int(starts[step]), is_honest, row == ATTACKING)
        sides.sort(key=lambda side: -weight[side].sum())
        votes = sides[0] & ~(silent[step] & (row != UP))
        signing[step] = weight[sides[0]].sum()
        voting[step] = weight[votes].sum()
        second[step] = weight[sides[1]].sum() if len(sides) > 1 else 0.0
        row[is_honest & ~sides[0]] = CUT_OFF
    states[weights == 0] = NO_WEIGHT
    return Standing(
        course.places, starts, states, weights, quorum, signing, voting, second, attackers
    )


def standing_over_run(data: RunData) -> Standing:
    """Return the states at each change, or at each step of a plot if they change more often."""
    stored = data.run.stored_result(data.point, data.replicate)
    if stored is None:
        course, incidents = RunCourse(Recorded(data)), []
    else:
        diagnosis = Diagnosis(data.run, data.scenario, stored.result, test=False)
        course, incidents = diagnosis.course, diagnosis.incidents
    changes = [0, *course.changes_ns(), *course.recorded.epochs["started_ns"]]
    changes += [at_ns for _, at_ns, _ in course.stops]
    changes += [at_ns for each in incidents for at_ns in (each.from_ns, each.to_ns)]
    starts = np.unique(np.array(changes, np.int64))
    starts = starts[starts < data.scenario.duration_ns]
    if len(starts) > max(_FEW_CHANGES, len(data.edges)):
        starts = (data.edges[:-1] * SECOND_NS).astype(np.int64)
    return standing_of(course, incidents, starts)


def _validator_state_in(period: ActivePeriod) -> int:
    """Return the state of a validator during a fault or attack period."""
    if period.is_attack:
        return ATTACKING
    if FaultEffect.DOWN in period.effects:
        return DOWN
    if FaultEffect.FROZEN in period.effects:
        return FROZEN
    return UNSIGNED if period.prevents_signing else IMPAIRED


def _sides(course: RunCourse, now_ns: int, honest: Mask, attacking: Mask) -> list[Mask]:
    """Return the groups of validators that can exchange messages, directly or by relays.

    A link that loses only some messages counts as open. An attacker joins no groups together, but
    belongs to each group that it has a link with. In a graph of peers it may relay like any other.
    """
    is_open = course.open_links(now_ns)
    if is_open.all() or not honest.any():
        return [honest | attacking]
    found = []
    for inside in strong_components(is_open, honest | attacking if course.has_graph else honest):
        side = attacking & is_open[inside].any(axis=0) & is_open[:, inside].any(axis=1)
        side[inside] = True
        found.append(side)
    return found
