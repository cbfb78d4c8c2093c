"""Follow the load at its peak through one loss, and have the service afterwards judged."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from sim.analysis.formatting import in_words
from sim.engine.build import Replicate
from sim.engine.judging.aftermath import LONG_S, UnmetCheck, after_loss, retry_horizon_ns
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.monitor.verdict import NOT_TESTED
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.availability import LEFT_BEHIND, overall
from sim.scenario.demand import busiest_times
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import Check
from sim.study.survival.budget import Budget
from sim.study.survival.losses import Loss
from sim.study.survival.outcomes import CARRIED, FALLS_BEHIND, GOES_ON, UNSETTLED, LossSurvival

_LOSS_NS = SECOND_NS
LEAST_TIMERS = 30
"""A run with a loss lasts at least this many view timers, so that one pause does not fill it."""
_SHORTEST_NS = 10 * SECOND_NS
_LONGEST_NS = 60 * SECOND_NS
_AFTER_RETRIES_NS = 4 * SECOND_NS
"""With the agents' retries, this leaves enough time after a failover to judge the service."""
_AGAIN = 4
"""A run that cannot tell is repeated for this many times as long, and for at least `_AGAIN_NS`."""
_AGAIN_NS = (LONG_S + 45) * SECOND_NS
"""This leaves a long period after a failover and the expiry of the agents' caches."""
_AGENTS_NS = 300 * SECOND_NS
"""Agents are followed for this long after they have noticed the loss."""
_STATE_TEXTS = {"missed": FALLS_BEHIND, NOT_TESTED: UNSETTLED}


class _LossRun(NamedTuple):
    """What one run with a loss has shown."""

    agents: _Agents
    unmet: tuple[UnmetCheck, ...]
    """The checks that do not pass after the disturbance."""
    recovery_ns: int
    """The agents' longest outage."""
    unserved_share: float
    """The share of the worst region's requests that were not served after the disturbance."""
    is_unserved_throughout: bool = False


class LoadTrials:
    """The runs with load of a scenario, whose service levels are the `checks`."""

    def __init__(self, scenario: Scenario, checks: Sequence[Check], budget: Budget) -> None:
        self._peaks = [each.scenario for each in busiest_times(scenario)]
        self._checks = checks
        self._budget = budget
        span_ns = LEAST_TIMERS * scenario.consensus.timer_base_ns
        self._span_ns = min(max(span_ns, _SHORTEST_NS), _LONGEST_NS)

    def follow(self, loss: Loss, found: LossSurvival, *, also_cut_off: bool) -> LossSurvival:
        """Add to what the chain does the agents' recovery and, if it goes on, the load's state."""
        first, *later = self._peaks
        goes_on = found.chain == GOES_ON
        down = self._run_until_decided(first, loss, cut_off=False, is_judged=goes_on)
        found = _with_agents(found, down)
        if not goes_on:
            return found
        unmet = list(down.unmet)
        if_cut_off: tuple[UnmetCheck, ...] = ()
        # A failover that has outlasted its long run would do so again.
        is_wanted = also_cut_off and first.agents is not None and not found.is_extrapolated
        if is_wanted and self._budget.affords(first, 0):
            apart = self._run_until_decided(first, loss, cut_off=True)
            if_cut_off = apart.unmet
            unmet += if_cut_off
            back_ns = apart.agents.back_ns()
            found = replace(found, cut_off_agents=apart.agents.peak, cut_off_agents_back_ns=back_ns)
        for peak in later:
            if unmet:
                break
            if not self._budget.affords(peak, 0):
                why = "not every load peak was tested"
                return replace(found, load=UNSETTLED, load_reason=why)
            unmet += self._run_until_decided(peak, loss, cut_off=False).unmet
        if not unmet:
            return replace(found, load=CARRIED, load_reason="")
        worst = min(unmet, key=lambda each: each.line.outcome != "missed")
        why = in_words(str(worst))
        if any(worst is each for each in if_cut_off):
            why += ", if partitioned rather than down"
        return replace(found, load=_STATE_TEXTS[worst.line.outcome], load_reason=why)

    def _run_until_decided(
        self, scenario: Scenario, loss: Loss, *, cut_off: bool, is_judged: bool = True
    ) -> _LossRun:
        """Run a loss, and again for longer if that may change the judgement or the service."""
        faults = loss.faults(_LOSS_NS, cut_off=cut_off)
        lossy = replace(scenario, faults=faults)
        if not is_judged:
            probe, agents = self._run(lossy, 0)
            probe.world.end_program()
            return _LossRun(agents, (), 0, 0)
        longer_ns = max(_AGAIN * self._span_ns, _AGAIN_NS)
        for span_ns in (self._span_ns, longer_ns):
            probe, agents = self._run(lossy, span_ns)
            end_ns = probe.world.now_ns
            account = MachineAccount(lossy, probe.tables, end_ns)
            after = after_loss(account, _LOSS_NS, self._checks)
            may_be_served = not after.unmet and after.unserved_share > 0
            may_change = after.may_improve or may_be_served
            if not may_change or end_ns >= longer_ns or span_ns == longer_ns:
                break
            self._budget.add_reserve()
            if self._budget.is_spent_by(probe.world):
                break  # A repetition would get no further.
        recovery_ns = overall(probe.tables).recovery_ns if scenario.agents else 0
        return _LossRun(
            agents,
            # Late requests are reported as the unserved share, since their load is carried.
            tuple(each for each in after.unmet if not each.is_late),
            int(recovery_ns),
            after.unserved_share,
            after.is_unserved_throughout,
        )

    def _run(self, scenario: Scenario, span_ns: int) -> tuple[Probe, _Agents]:
        """Run for `span_ns` after the loss, and further until the agents have moved and retried."""
        failover = scenario.agents and scenario.agents.failover
        moving_ns = failover.detection_ns + failover.jitter_ns + _AGENTS_NS if failover else 0
        retrying_ns = 0
        if span_ns and scenario.agents is not None:
            retrying_ns = min(retry_horizon_ns(scenario.agents), _LONGEST_NS) + _AFTER_RETRIES_NS
        least_ns = _LOSS_NS + max(span_ns, retrying_ns, SECOND_NS)
        probe = Probe(replace(scenario, duration_ns=max(least_ns, _LOSS_NS + moving_ns)))
        agents = _Agents()
        probe.world.rows.on_columns["availability"].append(agents.count)

        def may_end(replicate: Replicate) -> bool:
            back_ns = agents.back_ns() if agents.peak else 0
            now_ns = replicate.now_ns
            has_retried = back_ns is not None and now_ns >= _LOSS_NS + back_ns + retrying_ns
            return (now_ns >= least_ns and has_retried) or self._budget.is_spent_by(replicate)

        probe.run(may_end, every_ns=SECOND_NS)
        self._budget.charge(probe.world)
        return probe, agents


def _with_agents(found: LossSurvival, run: _LossRun) -> LossSurvival:
    """Add when the agents had gateways again, and whether they were then served."""
    agents = run.agents
    # A full resource fails requests too, once its queue or its reserve is used up.
    is_overloaded = any(e.line.check and e.line.outcome == "missed" for e in run.unmet)
    stays_unserved = run.unserved_share > 0 or is_overloaded
    return replace(
        found,
        agents_cut_off=agents.peak,
        agents_back_ns=agents.back_ns() or agents.extrapolated_ns(),
        is_extrapolated=agents.back_ns() is None and agents.extrapolated_ns() is not None,
        served_again_ns=None if stays_unserved else run.recovery_ns,
        stays_unserved=stays_unserved,
        is_intermittent=stays_unserved and not (is_overloaded or run.is_unserved_throughout),
        longest_outage_ns=run.recovery_ns,
        unserved_ppm=round(run.unserved_share * PPM),
    )


class _Agents:
    """The number of agents without a gateway, at each time at which it changed."""

    def __init__(self) -> None:
        self._cut_off = Counter[int]()

    def count(self, columns: Mapping[str, Any]) -> None:
        """Add the cut-off agents in rows of the table `availability` to the totals by time."""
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
