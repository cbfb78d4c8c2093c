"""Results of a run or a study, point by point: means with intervals, and missing replicates.

Owns: reading the results of replicates back, whole or not, and the table over them. Must not know:
terminals, nor how replicates were run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from sim.analysis.stats.intervals import Interval, mean_interval, measured
from sim.record.histogram import AtLeast
from sim.record.runs import ReplicateResult, Run, RunError, StoredResult, read_result
from sim.record.summary import METRICS, RunMetric
from sim.scenario.checks import MetricCheck, summary_name
from sim.scenario.model import Scenario
from sim.scenario.rules.rulebook import hint

Settings = tuple[tuple[str, str], ...]

HEADLINES = ("blocks_committed", "block_latency_p50_ns", "commit_latency_p50_ns")
"""Metrics that are shown where nobody asked for others."""


@dataclass(frozen=True)
class Results:
    """Results of the replicates that are whole; `damaged`: the others that have a folder, why."""

    by_place: Mapping[tuple[int, int], StoredResult]
    damaged: Mapping[tuple[int, int], str]

    @cached_property
    def _by_point(self) -> dict[int, dict[int, ReplicateResult]]:
        found: dict[int, dict[int, ReplicateResult]] = {}
        for point, number in sorted(self.by_place):
            found.setdefault(point, {})[number] = self.by_place[point, number].result
        return found

    def of_point(self, point: int) -> Mapping[int, ReplicateResult]:
        """Return the whole replicates of a point by number, in order."""
        return self._by_point.get(point, {})

    def by_number(self, point: int, metric: str) -> dict[int, float | None]:
        """Return a metric of a point's whole replicates by number; None: nothing to measure."""
        return {
            number: None if (value := result.metrics.get(metric)) is None else float(value)
            for number, result in self.of_point(point).items()
        }

    def mark(self, point: int, metric: str) -> str:
        """Return what stands before a mean that may be larger, or in place of a missing one."""
        found = [result.metrics for result in self.of_point(point).values()]
        if any(metric not in figures for figures in found):
            return "not recorded"
        return "> " * any(isinstance(figures[metric], AtLeast) for figures in found)

    def values(self, point: int, metric: str) -> list[float | None]:
        """Return a metric of a point's whole replicates, in order; None: nothing to measure."""
        return list(self.by_number(point, metric).values())


@dataclass(frozen=True, slots=True)
class PointRow:
    """One point. `verdicts`: how many replicates came to each; `missing`: replicates not whole.

    `means`: by metric; None where no replicate had anything to measure. `unmeasured`: replicates
    that had nothing, by metric; they are in no mean, so a mean speaks of the others only.
    """

    point: int
    settings: Settings
    replicates: int
    missing: int
    verdicts: Mapping[str, int]
    means: Mapping[str, Interval | None]
    unmeasured: Mapping[str, int]


def plain_name(metric: RunMetric) -> str:
    """Return a metric's name without its unit, as `expect` has it."""
    return metric.name.removesuffix("_ns").removesuffix("_ppm")


def metric_of(name: str) -> RunMetric:
    """Return a metric by its name, with or without its unit; RunError with the closest name."""
    for metric in METRICS:
        if name in (metric.name, plain_name(metric)):
            return metric
    known = (metric.name for metric in METRICS)
    raise RunError(f"no metric {name!r}; {hint(name, known, 'results/README.md lists all')}")


def metrics_asked(scenario: Scenario) -> list[str]:
    """Return the metrics that a scenario names, `until` before `expect`; else the headlines."""
    named = [] if scenario.until is None else [scenario.until.summary_name]
    named += [summary_name(check) for check in scenario.expect if isinstance(check, MetricCheck)]
    return list(dict.fromkeys(named)) or list(HEADLINES)


def results_of(run: Run) -> Results:
    """Read the results of a run's replicates; what is damaged or cut short is set apart."""
    by_place, damaged = {}, {}
    for place in run.replicates():
        try:
            stored = read_result(run.folder(*place))
        except RunError as error:
            damaged[place] = str(error)
            continue
        if stored is None:
            damaged[place] = "it never ended"
        elif stored.result.state != "complete":
            damaged[place] = f"it is {stored.result.state}"
        else:
            by_place[place] = stored
    return Results(by_place, damaged)


def overview(
    run: Run, metrics: Sequence[str] = HEADLINES, confidence: float = 0.95
) -> list[PointRow]:
    """Return a row for each point that the manifest names, in order, also of a run that died.

    Replicates of a point are independent, so means have t intervals; under `until` the number of
    replicates depended on them, which `sim.study.runner` keeps from mattering.
    """
    names = [metric_of(name).name for name in metrics]
    results = results_of(run)
    wanted = int(run.manifest["replicates"])
    rows = []
    for point, settings in enumerate(run.settings):
        whole = results.of_point(point)
        verdicts = dict(Counter(result.verdict for result in whole.values()))
        means: dict[str, Interval | None] = {}
        unmeasured = {}
        for name in names:
            there, unmeasured[name] = measured(results.values(point, name))
            means[name] = mean_interval(there, confidence) if there else None
        most = max([wanted, *(number + 1 for number in whole)])
        rows.append(
            PointRow(point, settings, len(whole), most - len(whole), verdicts, means, unmeasured)
        )
    return rows
