"""Reach a replicate's verdict: its expectations, its checks, and further runs for the open ones."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from math import ceil

from sim.engine.judging.checks import (
    LAST_LOOK,
    NamedCheck,
    chain_check,
    limits_check,
    load_check,
    service_checks,
    with_waivers,
)
from sim.engine.judging.coming_halt import ComingHalt
from sim.engine.judging.peaks import unreached
from sim.engine.judging.samples import support, tolerance_ppm
from sim.engine.judging.window import RunWindow
from sim.monitor.base import Violation
from sim.monitor.progress import Liveness
from sim.monitor.verdict import (
    FAILED,
    NOT_TESTED,
    PASSING,
    Coverage,
    Explanation,
    Verdict,
    VerdictLine,
    judge,
    worst_outcome,
)
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import Terms
from sim.scenario import demand
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import Check, MetricCheck, Safety
from sim.scenario.sections.recording import Record
from sim.scenario.sections.service import CHAIN, LOAD, SERVICE, SERVICES
from sim.settings.quantities import DURATION
from sim.world.agents.settings import Bursts

LONGEST_FACTOR = 10
"""A run that only lacks requests is continued to at most this many times its duration."""
LONGEST_NS = 20 * 60 * SECOND_NS
"""No run is continued beyond this time."""
_AT_PEAK = f"{LOAD} at the peak"


@dataclass(frozen=True, slots=True)
class RunFacts:
    """All that a verdict needs of a replicate that has ended, without its simulated world."""

    window: RunWindow
    violations: Sequence[Violation]
    levels: Sequence[int]
    coverage: Coverage
    explanation: Explanation
    coming_halt: ComingHalt | None


Simulate = Callable[[Scenario], RunFacts]


def decide(facts: RunFacts, simulate: Simulate | None) -> Verdict:
    """Return the verdict of a replicate. `simulate` repeats it with another duration or load."""
    scenario = facts.window.scenario
    is_complete = facts.coverage.end_ns >= scenario.duration_ns
    stated = partial(
        judge,
        _with_safety(scenario.expect),
        violations=facts.violations,
        metrics=facts.window.metrics,
        levels=facts.levels,
        complete=is_complete,
        coverage=facts.coverage,
        explanation=facts.explanation,
    )
    if not is_complete:
        return stated()
    may_go_on = scenario.further_runs is not False and not facts.coverage.shortened
    runs = _FurtherRuns(simulate if may_go_on and stated().outcome not in FAILED else None)
    own = _Looks(facts, scenario, runs)
    checks = own.checks()
    peaks = list[_Looks]()
    for held in () if runs.has_failed else own.unreached_peaks():
        if not runs.may_run:
            found = "the run ended before the load reached its peak"
            name = f"{SERVICE} at the peak" if scenario.waives(LOAD) else _AT_PEAK
            checks += [] if peaks else [NamedCheck(name, NOT_TESTED, found)]
            break
        peaks.append(looks := _Looks(runs.run(held.scenario), scenario, runs))
        there = [e._replace(found=f"{e.found}; the peak is {held.when}") for e in looks.checks()]
        unmet = [
            e._replace(name=f"{e.name} at the peak") for e in there if e.outcome not in PASSING
        ]
        checks += unmet or [e._replace(name=_AT_PEAK) for e in there if e.name == LOAD]

    def confirm(check: MetricCheck, line: VerdictLine) -> VerdictLine:
        for looks in (own, *peaks):
            if not tolerance_ppm(check) or line.outcome not in ("met", NOT_TESTED):
                break
            later = looks.confirm(check, line, "" if looks is own else " at the peak")
            line = later if looks is own or later.outcome != "met" else line
        return line

    verdict = stated(confirm=confirm, built_in=[each.line for each in checks])
    lines = (*verdict.lines, *runs.violations)
    outcome = worst_outcome(each.outcome for each in lines)
    is_acceptable = all(each.check or each.outcome in PASSING for each in lines)
    terms = Terms(
        _conceded(scenario, checks),
        _needed(checks) if is_acceptable else {},
        runs.simulated_ns,
        runs.cpu_ns,
    )
    return replace(verdict, outcome=outcome, lines=lines, terms=terms)


def _with_safety(expect: Sequence[Check]) -> Sequence[Check]:
    """Return the expectations, followed by `safety: held` unless one of them is about safety."""
    is_stated = any(isinstance(each, Safety) for each in expect)
    return expect if is_stated else (*expect, Safety(safety="held"))


def _conceded(scenario: Scenario, checks: Sequence[NamedCheck]) -> dict[str, int | None]:
    """Return a scenario's waivers, and its levels for the checks that a run has made."""
    names = [each.name for each in checks]
    found = {k: ppm for k, ppm in scenario.concessions.items() if ppm is None or k in names}
    return {"safety": None} | found if Safety(safety="violated") in scenario.expect else found


def _needed(checks: Sequence[NamedCheck]) -> dict[str, int | None]:
    """Return the levels and the waivers that would accept the checks that do not pass.

    A miss leaves other checks open, which a further run decides once the miss is accepted.
    """
    worst = worst_outcome(each.outcome for each in checks)
    failed = (
        e
        for e in checks
        if e.outcome == worst != "met"
        or (e.outcome == NOT_TESTED and e.accepting_ppm and not e.lacks_requests)
    )
    lowest_last = sorted(failed, key=lambda each: -(each.accepting_ppm or 0))
    levels = {each.line.check: each.accepting_ppm for each in lowest_last}
    has_requests = any(each.name in SERVICES for each in checks)
    if has_requests and worst == "missed" and levels.keys() & {CHAIN, LOAD}:
        # After a halt or under an overload the service keeps getting worse, so no level would hold.
        return dict.fromkeys([*(name for name in levels if name not in SERVICES), LOAD, SERVICE])
    return levels


class _FurtherRuns:
    """Makes the further runs of one verdict, and counts what they cost."""

    def __init__(self, simulate: Simulate | None) -> None:
        self._simulate = simulate
        self.has_failed = False
        """Whether the verdict is already a failure, which no further run could change."""
        self.simulated_ns = self.cpu_ns = 0
        self.violations: list[VerdictLine] = []

    @property
    def may_run(self) -> bool:
        return self._simulate is not None and not self.has_failed

    def run(self, scenario: Scenario) -> RunFacts:
        """Simulate a scenario in the least detail, and note the invariants that it violates."""
        assert self._simulate is not None
        began_ns = time.process_time_ns()
        record = Record(detail="rounds", step_ns=scenario.record.step_ns)
        facts = self._simulate(replace(scenario, record=record))
        self.cpu_ns += time.process_time_ns() - began_ns
        self.simulated_ns += scenario.duration_ns
        safety = [each for each in _with_safety(scenario.expect) if isinstance(each, Safety)]
        broken = [each for each in facts.violations if each.monitor != Liveness.name]
        lines = judge(
            safety,
            violations=broken,
            metrics={},
            levels=(),
            complete=True,
            explanation=facts.explanation,
        ).lines
        for name, outcome, found in (each for each in lines if each.outcome == "violated"):
            self.violations.append(VerdictLine(f"{name} in a further run", outcome, found))
            self.has_failed = True
        return facts


class _Looks:
    """One scenario at several lengths, each a whole multiple of the first."""

    def __init__(self, first: RunFacts, stated: Scenario, runs: _FurtherRuns) -> None:
        self._stated = stated
        self._runs = runs
        self._scenario = first.window.scenario
        self._facts = {1: first}
        self._longest = max(1, min(LONGEST_FACTOR, LONGEST_NS // self._scenario.duration_ns))
        self._reached = 1
        """The length at which the checks were decided. No expectation has a part in it."""

    def _at(self, factor: int) -> RunFacts:
        if factor not in self._facts:
            duration_ns = factor * self._scenario.duration_ns
            self._facts[factor] = self._runs.run(replace(self._scenario, duration_ns=duration_ns))
        return self._facts[factor]

    def _next(self, factor: int, checks: Sequence[NamedCheck]) -> int | None:
        """Return the length that the open checks ask for, or None if no further run could help."""
        last = min(LAST_LOOK, self._longest)
        lengths = [0.0]
        for check in (each for each in checks if each.outcome == NOT_TESTED):
            wanted = factor * check.wants
            if not check.lacks_requests:
                lengths.append(min(wanted, last))
            elif wanted <= self._longest:
                # The count of a longer run varies too.
                lengths.append(min(max(2 * factor, 1.2 * wanted), self._longest))
        longer = ceil(max(lengths))
        return longer if longer > factor and self._runs.may_run else None

    def _continued(self, factor: int) -> str:
        length = DURATION.format(factor * self._scenario.duration_ns)
        return f" (continued to {length})" if factor > 1 else ""

    def checks(self) -> list[NamedCheck]:
        """Return the checks of the first length at which one is missed or none is open."""
        factor: int | None = 1
        while factor:
            self._reached = factor
            checks = with_waivers(self._stated, self._checks_at(factor))
            self._runs.has_failed |= any(each.outcome in FAILED for each in checks)
            factor = self._next(factor, checks)
        return [each._replace(found=each.found + self._continued(self._reached)) for each in checks]

    def _checks_at(self, factor: int) -> Iterator[NamedCheck]:
        facts = self._at(factor)
        window = facts.window
        is_last = factor >= min(LAST_LOOK, self._longest)
        yield chain_check(window, facts.coming_halt, is_last=is_last)
        yield limits_check(window, self._stated)
        load = load_check(window, is_last=is_last)
        if load.outcome == "met" and any(isinstance(each, Bursts) for each in unreached(window)):
            load = NamedCheck(LOAD, NOT_TESTED, "the load has had no burst yet")
        yield load
        recorded_s = ceil(self._scenario.duration_ns / SECOND_NS)
        yield from service_checks(window, recorded_s, is_last=is_last)

    def unreached_peaks(self) -> list[demand.BusiestTime]:
        """Return the scenario held at each of its busiest times, if no run has come near them."""
        pending = unreached(self._at(self._reached).window)
        is_waived = self._stated.waives(LOAD) and self._stated.waives(SERVICE)
        if is_waived or all(isinstance(each, Bursts) for each in pending):
            return []
        return demand.busiest_times(demand.without_faults(self._scenario))

    def confirm(self, check: MetricCheck, line: VerdictLine, where: str) -> VerdictLine:
        """Return the line of a share or a percentile, after testing it on enough requests."""
        is_unknown = line.outcome == NOT_TESTED and not where
        factor: int | None = self._reached
        while factor:
            window = self._at(factor).window
            found = support(check, window.account, window.metrics, factor if is_unknown else 1)
            where_and_when = where + self._continued(factor)
            self._runs.has_failed |= found.outcome in FAILED
            factor = self._next(factor, [found])
        if found.outcome == "met" and not is_unknown:
            return line
        if is_unknown and not where_and_when:
            return line
        if found.outcome == "met":
            return VerdictLine(line.expectation, "met", found.found + where_and_when)
        outcome = "missed" if found.outcome == "missed" else NOT_TESTED
        return VerdictLine(
            line.expectation, outcome, f"{line.found}, but {found.found}{where_and_when}"
        )
