"""Run a deployment, without faults or with places lost, and judge whether it holds."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple

import polars as pl

from sim.analysis.formatting import in_words
from sim.analysis.results import results_of
from sim.answers.work import Callbacks, Work
from sim.engine.judging.machine_use import MachineAccount
from sim.monitor.verdict import NOT_TESTED, judge
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import Run, RunError
from sim.record.metrics.asked import asked_metric
from sim.record.metrics.outcomes import GROUPS, Outcomes, Tables
from sim.record.metrics.summary import Metrics
from sim.scenario.demand import closed_loop_kinds
from sim.scenario.model import Point, Scenario
from sim.scenario.sections.checks import Check, MetricCheck
from sim.search.capacity.resources import at_peaks, checked
from sim.search.capacity.trend import growth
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
from sim.search.plan.records import FULL, Limit, Stage, Survive, TestedLoad
from sim.search.plan.variants import (
    agents_of,
    is_of_requests,
    measured_seconds,
    thinned,
    unreachable_share,
    with_losses,
)

UNSERVED = 0.01
"""The largest share of requests that may fail or be refused at a limit in a run's last quarter."""
SHOWN = (
    *("commit_latency_p99_ns", "longest_commit_gap_ns", "level_max"),
    *("agent_recovery_time_ns", "agents_failed_over"),
)
"""The metrics that are kept as evidence. For all of them, more is worse."""
_RUNS = "runs"
PlanCallbacks = Callbacks
"""The earlier name of a form of the argument `progress`."""


class TestedPoint(NamedTuple):
    """The evidence from one point of a study, at all busiest times.

    `works` has the work of the first replicate at each, in each measured period. `run` is that of
    the network's peak.
    """

    evidence: TestedLoad
    works: list[list[MachineWork]]
    run: Run
    scale: float
    """The factor by which the run's population was thinned."""
    steady: frozenset[str] = frozenset()
    """The resources whose work did not fall after the first seconds of a run without a loss."""


def _sized(scenario: Scenario, stage: Stage) -> Scenario:
    """Return a scenario with the population and the records of a stage."""
    record = replace(scenario.record, detail="rounds", window=None, step_ns=None)
    asked = replace(scenario, record=record)
    return asked if stage == "full run" else thinned(asked)


def _study(
    sized: Scenario, stage: Stage, survive: Survive, places: Sequence[str], label: str
) -> Scenario:
    asked = with_losses(sized, survive, places) if places else sized
    name = f"{stage.split()[0]}-{sized.validators.count}{'-loss' if places else ''}"
    return checked(replace(asked, name=name), label)


@dataclass(frozen=True, slots=True)
class PlanBench:
    """Runs the tests of one plan in the folder of its `work`.

    A test is not run again if it is stored there, or in another plan of the same scenario.

    A run holds if it meets the expectations, no resource is above `FULL` in its second half or
    under a lasting fault that begins later, no backlog grows, and at most `UNSERVED` of each kind
    of request fails in its last quarter. With a loss, safety, liveness and expected utilisations
    must hold throughout, and loads, latencies and shares of requests are judged in the last third.
    """

    work: Work
    survive: Survive

    def test(
        self, scenario: Scenario, stage: Stage, label: str, places: Sequence[str] = ()
    ) -> list[TestedPoint]:
        """Test a scenario as it is, or once for each of some lost places.

        Every stage but the full run thins the scenario. Raises Unworkable if it is not valid.
        """
        found: list[TestedPoint] = []
        peaks = at_peaks(scenario)
        for number, peak in enumerate(peaks, 1):
            words = f"{label}, busiest time {number} of {len(peaks)}" if peaks[1:] else label
            tests = self._test(peak, stage, words, places)
            found = list(map(_merged, found, tests)) if found else tests
            if any(each.evidence.missed for each in tests):
                break
        return found

    def test_briefly(
        self, scenario: Scenario, stage: Stage, label: str, steady: Collection[str]
    ) -> TestedPoint | None:
        """Return the failed test if a short run shows a lasting overload, or else None.

        `steady` is that of a rehearsal that has held. See `sim.search.plan.short_runs`.
        """
        if not short_runs.may_shorten(scenario):
            return None
        whole = short_runs.shortened(at_peaks(scenario)[0])
        short = _study(_sized(whole, stage), stage, self.survive, (), label)
        words = f"{stage}, {label}"
        run = self.run(short, f"{words}, first {short_runs.SHORT_S} s")
        blank = TestedLoad(stage=stage, stopped_after_s=short_runs.SHORT_S)
        found = self._judged(run, short.points()[0], blank, (), whole)
        if not short_runs.is_clear(run, short, found.evidence, steady):
            return None
        self.work.say(f"{words}: fails within {short_runs.SHORT_S} s: {found.evidence.missed[0]}")
        return found

    def studies(
        self, scenario: Scenario, stage: Stage, places: Sequence[str] = ()
    ) -> Iterator[Scenario]:
        """Yield the studies that `test` runs if they all hold."""
        for peak in at_peaks(scenario):
            yield _study(_sized(peak, stage), stage, self.survive, places, stage)

    def overloaded_studies(
        self, scenario: Scenario, stage: Stage, places: Sequence[str] = ()
    ) -> Iterator[Scenario]:
        """Yield the study that shows an overload: that of `test_briefly`, or else of `test`."""
        first = at_peaks(scenario)[0]
        if short_runs.may_shorten(scenario):
            return self.studies(short_runs.shortened(first), stage)
        return self.studies(first, stage, places)

    def expect(self, studies: Iterable[Scenario]) -> None:
        """Let spare workers begin the studies that will probably be needed next."""
        self.work.expect(studies, _RUNS)

    def _test(
        self, scenario: Scenario, stage: Stage, label: str, places: Sequence[str]
    ) -> list[TestedPoint]:
        sized = _sized(scenario, stage)
        settled = [check for check in sized.expect if places and is_of_requests(check)]
        asked = _study(sized, stage, self.survive, places, label)
        lost = ", ".join(places) if len(places) < 3 else f"each of {len(places)} {self.survive}s"
        words = f"{stage}, {label}" + (f", {lost} lost" if places else "")
        run = self.run(asked, words)
        found = [
            self._judged(run, point, TestedLoad(stage=stage, lost=place), settled, scenario)
            for point, place in zip(asked.points(), places or [""], strict=True)
        ]
        failed = next((each.evidence for each in found if each.evidence.missed), None)
        why = failed and (failed.reason if len(places) > 1 else failed.missed[0])
        self.work.say(f"{words}: {f'fails: {why}' if why else 'holds'}")
        return found

    def run(self, scenario: Scenario, words: str) -> Run:
        """Return the complete study of a scenario. Raises RunError if a replicate cannot finish."""
        self.work.status(words)
        run = self.work.study(scenario, _RUNS)
        if run.state != "complete":
            why = run.manifest.get("error", f"the run is {run.state}")
            raise RunError(f"{words}: {why}; repeat the command to continue the plan")
        return run

    def _judged(
        self, run: Run, point: Point, blank: TestedLoad, settled: Sequence[Check], whole: Scenario
    ) -> TestedPoint:
        """Fill in the evidence of one point of a run that stands for the scenario `whole`.

        The `settled` checks are about the last third of a run with a loss.
        """
        results = results_of(run)
        scenario = point.scenario
        scale = agents_of(whole).count / agents_of(scenario).count
        starts = measured_seconds(scenario, blank.lost)
        first = starts[0]
        unthinned = replace(whole, record=scenario.record)
        limits = list[Limit]()
        missed = list[str]()
        works = []
        steady = list[frozenset[str]]()
        metrics = dict[str, int]()
        for number, result in results.of_point(point.index).items():
            tables = partial(run.table, point=point.index, replicate=number)
            account = MachineAccount(unthinned, scaled_up(tables, scale), scenario.duration_ns)
            works.append([work_of(account, start) for start in starts])
            for start in starts:
                limits += [*limits_of(account, start), *provider_limits(account, start)]
            if blank.stage == "rehearsal" and not blank.lost:
                steady.append(short_runs.steady_resources(account, first))
            lines = list(results.by_place[point.index, number].lines)
            values = result.metrics
            if blank.lost:
                values = {**values, **_measured_from(first, tables, settled)}
                lines += judge(
                    settled, violations=(), metrics=values, levels=(), complete=True
                ).lines
            # With leaders lost, a run often ends in a pause, which leaves bounds that it has
            # kept so far not tested. A chain that has halted misses them.
            passing = ("met", NOT_TESTED) if blank.lost else ("met",)
            missed += [f"{words}: {found}" for words, how, found in lines if how not in passing]
            missed += _unserved(tables, unreachable_share(scenario, blank.lost), scenario)
            kept = {name: values.get(name) for name in SHOWN}
            kept["connections"] = max(use.connections for use in account.machines(first).values())
            for name, value in kept.items():
                if value is not None:
                    metrics[name] = max(int(value), metrics.get(name, 0))
        top = busiest(limits)
        full = [overloaded(limit) for limit in top if limit.used > FULL]
        evidence = replace(
            blank,
            runs=len(works),
            missed=tuple(dict.fromkeys([*full, *map(in_words, missed)])),
            limits=top,
            metrics=metrics,
            gateway_share=max(gateway_share(work) for periods in works for work in periods),
            folder=run.path.relative_to(self.work.path).as_posix(),
        )
        return TestedPoint(evidence, works[0], run, scale, next(iter(steady), frozenset()))


def _merged(earlier: TestedPoint, later: TestedPoint) -> TestedPoint:
    """Add the evidence of a further busiest time to that of the earlier ones, which have held."""
    old = earlier.evidence
    new = later.evidence
    evidence = replace(
        new if new.missed else old,
        runs=old.runs + new.runs,
        limits=busiest([*old.limits, *new.limits]),
        metrics=old.metrics | {k: max(v, old.metrics.get(k, 0)) for k, v in new.metrics.items()},
        gateway_share=max(old.gateway_share, new.gateway_share),
    )
    works = earlier.works + later.works
    return earlier._replace(evidence=evidence, works=works, steady=earlier.steady & later.steady)


def _measured_from(first: int, tables: Tables, checks: Sequence[Check]) -> Metrics:
    """Measure the metrics of some checks, and the commit latency, from the second `first` on."""

    def later(name: str) -> pl.LazyFrame:
        table = tables(name)
        if name == "blocks":
            return table.filter(pl.col("proposed_ns") >= first * SECOND_NS)
        return (
            table.filter(pl.col("second") >= first) if "second" in table.collect_schema() else table
        )

    named = [(check.metric, check.region) for check in checks if isinstance(check, MetricCheck)]
    wanted = (asked_metric(*each) for each in dict.fromkeys([*named, ("commit_latency_p99", None)]))
    return {metric.name: metric.measure(later) for metric in wanted if metric.measure}


def overloaded(limit: Limit) -> str:
    """Describe a resource that has no room left."""
    return f"{limit.resource} in {limit.region}: {limit.used * 100:.0f} % in use"


def _unserved(tables: Tables, unreachable: float, scenario: Scenario) -> Iterator[str]:
    """Describe the requests that still fail at the end of a run, or whose backlog grows.

    No deployment can deliver the share of the messages whose receivers are `unreachable`. The
    backlog of a closed loop is bounded by its agents.
    """
    outcomes = Outcomes(tables, honest=True)
    for group, kinds in GROUPS.items():
        requests = outcomes.of(*kinds)
        last = slice(len(requests.offered) * 3 // 4, None)
        unserved = int(requests.entered["failed"][last].sum() + requests.over_a_limit[last].sum())
        offered = int(requests.offered[last].sum())
        allowed = UNSERVED + unreachable * (group == "messages")
        if offered and unserved > max(1, allowed * offered):
            dropped = {reason: int(each[last].sum()) for reason, each in requests.dropped.items()}
            cause = f", most often as `{max(dropped, key=dropped.__getitem__)}`" if dropped else ""
            percent = unserved / offered * 100
            yield f"{percent:.1f} % of the {group} fail at the end of the run{cause}"
        elif set(kinds) <= set(closed_loop_kinds(scenario)):
            continue
        elif offered and (share := growth(requests.count("offered"), requests.backlog, calm=True)):
            yield f"a growing backlog: {share * 100:.1f} % of the {group} stay behind"
