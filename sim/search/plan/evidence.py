"""Read from the runs of one point whether a deployment holds, and what a loss costs it once."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial
from itertools import zip_longest

from sim.analysis.formatting import in_words
from sim.engine.judging.aftermath import Aftermath, UnmetCheck, after_loss
from sim.engine.judging.asked_metrics import measured_from
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.service_levels import bounds_damage, key_of, missed_levels
from sim.engine.judging.window import RunWindow
from sim.monitor.verdict import FAILED, NOT_TESTED, PASSING, lines_of
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import Run, StoredResult
from sim.scenario.model import Scenario
from sim.scenario.names import place_text
from sim.scenario.sections.checks import Check, DurationCheck, MetricCheck, first_second, traits_of
from sim.scenario.sections.service import CHAIN, LIMITS, LOAD
from sim.search.plan import short_runs
from sim.search.plan.loads import (
    MachineWork,
    busiest,
    gateway_share,
    limits_of,
    provider_limits,
    scaled_up,
    work_of,
)
from sim.search.plan.obstacles import setting_of
from sim.search.plan.records import FULL, Limit, TestedLoad
from sim.search.plan.variants import agents_of, measured_seconds

SHOWN = (
    *("commit_latency_p99_ns", "longest_commit_gap_ns", "level_max"),
    *("agent_recovery_time_ns", "agents_failed_over"),
)
"""The metrics that are kept as evidence. For all of them, more is worse."""
_COMMIT_LATENCY = DurationCheck(metric="commit_latency_p99")


@dataclass(slots=True)
class PointEvidence:
    """Gathers the replicates of a `scenario` that stands for `whole`, which may be larger."""

    scenario: Scenario
    whole: Scenario
    blank: TestedLoad
    works: list[list[list[MachineWork]]] = field(default_factory=list)
    """The work of each replicate in each measured period."""
    steady: frozenset[str] = frozenset()
    _limits: list[Limit] = field(default_factory=list)
    _unmet: list[UnmetCheck] = field(default_factory=list)
    """The lines of the runs' own verdicts that fail the deployment."""
    _aftermaths: list[Aftermath] = field(default_factory=list)
    _damage: dict[str, Check] = field(default_factory=dict)
    _missed_meanwhile: list[str] = field(default_factory=list)
    """The service levels that a run misses if the disturbance counts too."""
    _metrics: dict[str, int] = field(default_factory=dict)

    @property
    def scale(self) -> float:
        """The factor by which the population was thinned."""
        return agents_of(self.whole).count / agents_of(self.scenario).count

    def add(self, run: Run, stored: StoredResult) -> None:
        """Accumulate one replicate's metrics, load judgement and resource utilisation."""
        scenario = self.scenario
        result = stored.result
        tables = partial(run.table, point=result.point, replicate=result.replicate)
        unthinned = replace(self.whole, record=scenario.record, faults=scenario.faults)
        whole = scaled_up(tables, self.scale, scenario)
        account = MachineAccount(unthinned, whole, scenario.duration_ns)
        self._keep_worst({name: result.metrics.get(name) for name in SHOWN if self._is_shown(name)})
        if self.blank.lost:
            starts = [self._add_loss(account, stored)]
        else:
            starts = measured_seconds(scenario)
            self._add_lines(account, stored)
        if self.blank.stage == "rehearsal" and not self.blank.lost and not self.works:
            self.steady = short_runs.steady_resources(account, starts[0])
        self.works.append([work_of(account, start) for start in starts])
        for start in starts:
            self._limits += [*limits_of(account, start), *provider_limits(account, start)]
        machines = account.machines(starts[0]).values()
        self._keep_worst({"connections": max(use.connections for use in machines)})

    def _is_shown(self, name: str) -> bool:
        """Return False only for commit latency after an outage, measured past the disturbance."""
        return not self.blank.lost or name != "commit_latency_p99_ns"

    def _add_lines(self, account: MachineAccount, stored: StoredResult) -> None:
        """Take the lines of a run's verdict that do not pass.

        A thinned run has too few requests to show a service level, so only the full run must.
        The plan applies the limits itself, at the stated load and not at the peak.
        """
        is_thinned = self.blank.stage != "full run"
        for check, line in zip_longest(self.scenario.expect, lines_of(stored)):
            if line.outcome in PASSING or line.check == LIMITS:
                continue
            if line.outcome in FAILED or not is_thinned:
                counts = line.check and RunWindow(account, {}).services.get(line.check)
                self._unmet.append(UnmetCheck(line, counts.setting if counts else "", check))

    def _add_loss(self, account: MachineAccount, stored: StoredResult) -> int:
        """Judge an outage's damage and the later service; return the second when that begins."""
        loss_ns = self.scenario.faults[0].at_ns
        after = after_loss(account, loss_ns, self.whole.expect)
        self._aftermaths.append(after)
        always = [check for check in self.whole.expect if not first_second(check)]
        levels = missed_levels(account, loss_ns // SECOND_NS, always)
        missed = (UnmetCheck(line) for _, line in levels if line.outcome == "missed")
        self._missed_meanwhile += [in_words(str(each)) for each in missed]
        for check, line in zip_longest(self.scenario.expect, lines_of(stored)):
            # The load and the service count only after the disturbance.
            if line.outcome not in FAILED or line.check not in ("", CHAIN):
                continue
            if check is not None and bounds_damage(check):
                self._damage[in_words(str(UnmetCheck(line)))] = check
            else:
                self._unmet.append(UnmetCheck(line))
        self._keep_worst(
            {
                "commit_latency_p99_ns": measured_from(account, after.first, _COMMIT_LATENCY),
                "disturbance_ns": after.first * SECOND_NS - loss_ns,
                "requests_lost": after.lost_requests,
                "retried_afterwards_ppm": round(after.retried_share * PPM),
                "failed_afterwards_ppm": round(after.failed_share * PPM),
            }
        )
        return after.first

    def _keep_worst(self, values: dict[str, int | None]) -> None:
        """Raise each recorded metric to the given value if that is higher, ignoring None."""
        for name, value in values.items():
            if value is not None:
                self._metrics[name] = max(int(value), self._metrics.get(name, 0))

    @property
    def may_improve(self) -> bool:
        """Whether the deployment fails only for reasons that a longer run may clear up."""
        if self._unmet:
            return False
        if any(not after.has_settled and after.may_improve for after in self._aftermaths):
            return True
        if any(limit.used > FULL for limit in self._limits):
            return False
        failing = [after for after in self._aftermaths if after.unmet]
        return bool(failing) and all(after.may_improve for after in failing)

    def tested(self, folder: str) -> TestedLoad:
        """Return the evidence of all replicates."""
        top = busiest(self._limits)
        full = [limit for limit in top if limit.used > FULL]
        unmet = [*self._unmet, *(each for after in self._aftermaths for each in after.unmet)]
        # The plan's own limits name a full resource better.
        findings = [each for each in unmet if not (full and each.line.check == LOAD)]
        missed = [*map(overload_text, full), *(in_words(str(each)) for each in findings)]
        settings = [setting_of(limit, self.whole) for limit in full]
        settings += [key_of(e.stated, self.whole) if e.stated else e.setting for e in findings]
        return replace(
            self.blank,
            runs=len(self.works),
            missed=tuple(dict.fromkeys(missed)),
            limits=top,
            metrics=self._metrics,
            gateway_share=max(gateway_share(work) for periods in self.works for work in periods),
            folder=folder,
            setting=next(filter(None, settings), ""),
            spares_chain=bool(findings) and all(map(_spares_chain, findings)),
            is_undecided=not full and {each.line.outcome for each in findings} == {NOT_TESTED},
            damage=(*self._damage, *self._missed_meanwhile[:1]),
            pauses_too_long=any(map(_is_about_the_chain, self._damage.values())),
        )


def _spares_chain(unmet: UnmetCheck) -> bool:
    """Return whether a line is about requests that never wait for the chain."""
    subject = unmet.line.check.partition(".")[2]
    if isinstance(unmet.stated, MetricCheck):
        subject = traits_of(unmet.stated.metric).subject
    return subject in ("messages", "lookups", "registrations", "directory", "held", "registered")


def _is_about_the_chain(check: Check) -> bool:
    return not isinstance(check, MetricCheck) or traits_of(check.metric).subject == "blocks"


def overload_text(limit: Limit) -> str:
    """Describe a resource that has no room left."""
    return f"{limit.resource} in {place_text(limit.region)}: {limit.used * 100:.0f} % utilisation"
