"""How many agents a run has served, and by what factor their load could grow."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property

import polars as pl

from sim.analysis.cost.headroom import beyond_limits, first_limit
from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.formatting import in_words
from sim.analysis.results import results_of
from sim.engine.judging.requests import HELD
from sim.engine.judging.samples import support
from sim.experiments.scorecard.verdicts import Figure
from sim.monitor.verdict import FAILED, NOT_TESTED, WAIVED, lines_of, worst_outcome
from sim.protocol.units import PPM
from sim.record.folder.runs import NotRecorded, Run
from sim.record.metrics.outcomes import Outcomes, RequestCounts
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import MetricCheck
from sim.scenario.sections.service import CHAIN, LIMITS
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

    def why_unsupported(self, check: MetricCheck) -> str:
        """Return why the run's sample does not support a check that it meets, or else ""."""
        found = support(check, self.limits.account, self.metrics)
        return found.found if found.outcome == NOT_TESTED else ""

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
    share, _ = min(each.served() for each in replicates)
    online = min(filter(None, (each.online() for each in replicates)), default=None)
    present = "" if online is None else f"{online:,.0f} agents were online on average"
    counted = replace(figure, value=round((figure.agents or 0) * share))
    counted = replace(counted, note=", ".join(filter(None, (figure.note, present))))
    failure, doubt = _trouble(run)
    for each in replicates:
        account = each.limits.account
        if not failure and (beyond := beyond_limits(account, stated or account.scenario)):
            failure = f"the deployment exceeds a limit: {beyond[0]}"
    if failure or doubt:
        return replace(counted, failure=failure, doubt=doubt)
    headroom, why = min(filter(None, (_headroom(e, stated) for e in replicates)), default=(0, ""))
    reservation = "; ".join(filter(None, (present, why)))
    return replace(counted, headroom=headroom or None, reservation=reservation)


def _trouble(run: Run) -> tuple[str, str]:
    """Return why a run has failed, and why it is inconclusive. Each may be empty."""
    stored = results_of(run).by_place.values()
    # The limits are judged at the stated load, which a run at its peak does not have.
    lines = [line for each in stored for line in lines_of(each) if line.check != LIMITS]
    verdict = worst_outcome(e.outcome for e in lines) if run.state == "complete" else run.verdict
    if verdict == "met":
        waived = dict.fromkeys(
            line.check
            for line in lines
            if line.outcome == WAIVED and line.check not in (HELD, CHAIN)
        )
        return "", f"the scenario waives {', '.join(waived)}" if waived else ""
    unmet = (f": “{what}” ({found})" for what, outcome, found in lines if outcome == verdict)
    reason = f"the run's verdict is `{verdict}`{in_words(next(unmet, ''))}"
    return (reason, "") if verdict in FAILED else ("", reason)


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
