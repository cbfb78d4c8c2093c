"""Follow the whole load through one loss, until the agents have moved and the backlog is clear."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.protocol.units import SECOND_NS
from sim.record.metrics.availability import LEFT_BEHIND
from sim.record.metrics.outcomes import GROUPS, Outcomes
from sim.scenario.model import Scenario
from sim.study.survival.budget import Budget
from sim.study.survival.losses import Loss
from sim.study.survival.outcomes import CARRIED, FALLS_BEHIND, GOES_ON, UNSETTLED, LossSurvival

_LOSS_NS = SECOND_NS
_TIMERS = 30
"""The backlog is watched for this many view timers, so that one pause does not fill the run."""
_SHORTEST_NS = 10 * SECOND_NS
_LONGEST_NS = 60 * SECOND_NS
_AGAIN = 4
"""A load that falls behind gets a run that is this many times as long, in which to catch up."""
_AGENTS_NS = 300 * SECOND_NS
"""Agents are followed for this long after they have noticed the loss."""
_REFUSED = 0.01
"""The largest share of requests that may be refused at a limit in a run's last quarter."""


def follow_load(
    scenario: Scenario, loss: Loss, budget: Budget, found: LossSurvival
) -> LossSurvival:
    """Add to what the chain does the agents' recovery and, if it goes on, the state of the load."""
    span_ns = min(max(_TIMERS * scenario.consensus.timer_base_ns, _SHORTEST_NS), _LONGEST_NS)
    goes_on = found.chain == GOES_ON
    probe, agents = _run(scenario, loss, budget, span_ns if goes_on else 0)
    found = replace(
        found,
        agents_cut_off=agents.peak,
        agents_back_ns=agents.back_ns() or agents.extrapolated_ns(),
        is_extrapolated=agents.back_ns() is None and agents.extrapolated_ns() is not None,
    )
    if not goes_on:
        probe.world.end_program()
        return found
    load = _load(probe, span_ns)
    if load == FALLS_BEHIND and probe.world.now_ns < _AGAIN * span_ns:
        longer, _ = _run(scenario, loss, budget, _AGAIN * span_ns)
        load = _load(longer, 2 * span_ns)
    return replace(found, load=load)


def _run(scenario: Scenario, loss: Loss, budget: Budget, span_ns: int) -> tuple[Probe, _Agents]:
    """Run for `span_ns` after the loss, and further while agents look for a gateway."""
    failover = scenario.agents and scenario.agents.failover
    moving_ns = failover.detection_ns + failover.jitter_ns + _AGENTS_NS if failover else 0
    duration_ns = _LOSS_NS + max(span_ns, moving_ns, SECOND_NS)
    probe = Probe(replace(scenario, faults=loss.faults(_LOSS_NS), duration_ns=duration_ns))
    agents = _Agents()
    probe.world.rows.on_columns["availability"].append(agents.count)

    def may_end(world: Replicate) -> bool:
        has_watched = world.now_ns >= _LOSS_NS + max(span_ns, SECOND_NS)
        have_moved = not agents.peak or agents.back_ns() is not None
        return (has_watched and have_moved) or budget.is_spent_by(world)

    probe.run(may_end, every_ns=SECOND_NS)
    budget.charge(probe.world)
    return probe, agents


def _load(probe: Probe, least_ns: int) -> str:
    """End a run, and return whether its load is carried. A run under `least_ns` cannot tell."""
    end_ns = probe.world.now_ns
    outcomes = Outcomes(probe.tables, end_ns=end_ns)
    if end_ns < least_ns:
        return UNSETTLED
    for group, kinds in GROUPS.items():
        requests = outcomes.of(*kinds)
        last = slice(len(requests.offered) * 3 // 4, None)
        allowed = max(1, _REFUSED * requests.offered[last].sum())
        # Refused registrations are those of the failover, and show in the agents' time.
        is_refused = group != "registrations" and requests.over_a_limit[last].sum() > allowed
        if is_refused or requests.overloaded_since_ns is not None:
            return FALLS_BEHIND
    return CARRIED


class _Agents:
    """The number of agents without a gateway, at each time at which it changed."""

    def __init__(self) -> None:
        self._cut_off = Counter[int]()

    def count(self, columns: Mapping[str, Any]) -> None:
        """Take rows of the table `availability`."""
        for time_ns, agents in zip(columns["time_ns"], columns["cut_off"], strict=True):
            self._cut_off[int(time_ns)] += int(agents)

    @property
    def peak(self) -> int:
        return max(self._cut_off.values(), default=0)

    def back_ns(self) -> int | None:
        """Return how long it took until 99 % had a gateway again, or None if they have not."""
        few = self.peak * LEFT_BEHIND
        back = (time_ns for time_ns, agents in self._cut_off.items() if agents <= few)
        return min((time_ns - _LOSS_NS for time_ns in back if time_ns > _LOSS_NS), default=None)

    def extrapolated_ns(self) -> int | None:
        """Return when 99 % will have a gateway at the rate of the run's second half, if ever.

        Agents retry in waves, so the rate is taken between two times at which some had just moved.
        """
        lows: list[tuple[int, int]] = []
        fewest = self.peak
        for time_ns, agents in sorted(self._cut_off.items()):
            if agents < fewest:
                lows.append((time_ns, agents))
                fewest = agents
        earlier = [low for low in lows if low[0] <= lows[-1][0] // 2]
        if not earlier:
            return None
        from_ns, before = earlier[-1]
        until_ns, left = lows[-1]
        to_move = left - self.peak * LEFT_BEHIND
        return until_ns - _LOSS_NS + int(to_move * (until_ns - from_ns) / (before - left))
