"""How many agents a run has served, and by what factor their load could grow."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial

import polars as pl

from sim.analysis.cost.headroom import beyond_limits, first_limit
from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.formatting import in_words, percent
from sim.analysis.results import results_of
from sim.analysis.story.reservations import reservation_of
from sim.engine.judging.asked_metrics import value_of
from sim.engine.judging.load.judge import judge_study
from sim.engine.judging.steady_state import IN_TIME, why_unsettled
from sim.experiments.scorecard.verdicts import Figure
from sim.monitor.verdict import OF_LOAD, worst_outcome
from sim.protocol.units import PPM
from sim.record.folder.runs import NotRecorded, Run
from sim.record.metrics.availability import LEFT_BEHIND
from sim.record.metrics.outcomes import Outcomes, RequestCounts
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import MetricCheck, ShareCheck
from sim.settings.quantities import SHARE, share_at_best
from sim.world.agents.kinds import GROUPS


@dataclass(frozen=True)
class JudgedReplicate:
    """One replicate of the run that a scorecard judges."""

    limits: RunLimits
    metrics: Mapping[str, int | None]

    @cached_property
    def _honest_outcomes(self) -> Outcomes:
        """The outcomes of honest requests, or of all if they were not recorded separately."""
        tables = self.limits.account.tables
        with suppress(NotRecorded):
            return Outcomes(tables, honest=True)
        return Outcomes(tables)

    def requests(self, group: str) -> RequestCounts:
        """Return the honest requests of one of the `GROUPS`."""
        return self._honest_outcomes.of(*GROUPS[group])

    def why_unsettled(self, check: MetricCheck) -> str:
        """Return why a longer run may miss a check that this one meets, or an empty string."""
        account = self.limits.account
        measure = partial(value_of, account, self.metrics)
        return why_unsettled(account.scenario, account.ended_ns, check, measure)

    def served(self) -> tuple[float, str]:
        """Return the share of the worst-served group of requests, and the name of that group.

        `served_in_time` excuses the requests of agents that are not registered, which count here.
        """
        shares = [(1.0, "requests")]
        for group in GROUPS:
            requests = self.requests(group)
            refused = sum(requests.dropped.get("not_registered", ()))
            in_time_ppm = self.metrics.get(f"{group}_served_in_time_ppm")
            in_time = 1.0 if in_time_ppm is None else share_at_best(in_time_ppm) / PPM
            shares.append((in_time * (1 - refused / max(1, requests.count("offered"))), group))
        return min(shares, key=lambda pair: pair[0])

    def online(self) -> float | None:
        """Return the mean number of agents that were connected, or None if it is not recorded."""
        with suppress(NotRecorded):
            steps = self.limits.account.tables("demand").group_by("source_region")
            return float(steps.agg(pl.mean("online")).collect()["online"].sum()) or None
        return None


def replicates_of(run: Run, scenario: Scenario) -> list[JudgedReplicate]:
    """Return the replicates of all points of a complete run."""
    points = scenario.points()
    results = (stored.result for stored in results_of(run).by_place.values())
    return [
        JudgedReplicate(RunLimits.of(run, points[each.point].scenario, each), each.metrics)
        for each in results
    ]


def agents_served(
    figure: Figure,
    run: Run,
    scenario: Scenario,
    replicates: list[JudgedReplicate],
    stated: Scenario | None,
) -> Figure:
    """Add to the figure of a run's agents how many were served, and with what headroom.

    `stated` is the scenario whose load the run holds at its peak, if it does.
    """
    share, group = min(each.served() for each in replicates)
    online = min(filter(None, (each.online() for each in replicates)), default=None)
    present = "" if online is None else f"{online:,.0f} agents were online on average"
    counted = replace(figure, value=round((figure.agents or 0) * share))
    counted = replace(counted, note=", ".join(filter(None, (figure.note, present))))
    needed_ppm = _needed_ppm(scenario)
    failure, doubt = _trouble(run, scenario)
    if not failure and share * PPM < needed_ppm:
        failure = f"only {percent(share)} of the {group} meet their deadline"
        failure += f"; {doubt}" if doubt else ""
    for each in replicates:
        account = each.limits.account
        if not failure and (beyond := beyond_limits(account, stated or account.scenario)):
            failure = f"the deployment exceeds a limit: {beyond[0]}"
        doubt = doubt or _why_unsettled(account.scenario, account.ended_ns, share, needed_ppm)
    if failure or doubt:
        return replace(counted, failure=failure, doubt=doubt)
    headroom, why = min(filter(None, (_headroom(e, stated) for e in replicates)), default=(0, ""))
    reservation = "; ".join(filter(None, (present, why)))
    return replace(counted, headroom=headroom or None, reservation=reservation)


def _needed_ppm(scenario: Scenario) -> int:
    """Return the share of requests that must be served: 99 %, unless the scenario expects less."""
    shares = (*IN_TIME, *(f"{group}_served_in_time" for group in GROUPS))
    checks = (each for each in scenario.expect if isinstance(each, ShareCheck))
    stated = [each.at_least_ppm for each in checks if each.metric in shares and each.at_least_ppm]
    return min([int(PPM * (1 - LEFT_BEHIND)), *stated])


def _why_unsettled(scenario: Scenario, ended_ns: int, share: float, needed_ppm: int) -> str:
    """Return why full offline queues or lapsed leases may lower the served share too far."""
    checks = (ShareCheck(metric=e, at_least_ppm=needed_ppm) for e in (IN_TIME[0], "commit_share"))
    reasons = (why_unsettled(scenario, ended_ns, e, lambda _: round(share * PPM)) for e in checks)
    return next(filter(None, reasons), "")


def _trouble(run: Run, scenario: Scenario) -> tuple[str, str]:
    """Return (why a run fails its load or expectations, why it is inconclusive), each maybe ""."""
    load = judge_study(run, scenario)
    if load.state == "overloaded":
        why = in_words(str(load))
        if load.resource is not None and load.resource.resource not in why:
            why += f"; the bottleneck is the {load.resource.resource}"
        return f"the network cannot sustain the load ({why})", ""
    stored = results_of(run).by_place.values()
    lines = [line for each in stored for line in each.lines if line[0] not in OF_LOAD]
    verdict = worst_outcome(line[1] for line in lines) if run.state == "complete" else run.verdict
    if verdict != "met":
        unmet = (f": “{what}” ({found})" for what, outcome, found in lines if outcome != "met")
        reason = f"the run's verdict is `{verdict}`{in_words(next(unmet, ''))}"
        return (reason, "") if verdict in ("missed", "violated") else ("", reason)
    if poor := reservation_of(run):
        return f"the run meets its expectations, {poor}", ""
    return "", in_words(str(load)) if load.state == "unclear" else ""


def _headroom(replicate: JudgedReplicate, stated: Scenario | None) -> tuple[float, str] | None:
    """Return the factor on the load at which the first limit binds, and that limit in words."""
    if (first := replicate.limits.first_to_fill) is None:
        return None
    factor, load = first
    used = SHARE.approximate(load.sustained_ppm, 2)
    why = f"the bottleneck is the {load.resource}, at {used} utilisation"
    account = replicate.limits.account
    if bought := first_limit(account, stated or account.scenario, factor):
        factor, why = bought[0], f"at a higher load, {bought[1]}"
    return factor, f"{why}. The headroom is an extrapolation; measure it with `creto-sim capacity`"
