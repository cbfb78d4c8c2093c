"""Exports the metrics that a run's alert rules saw each second, as OpenMetrics text.

Runs do not store these samples, so the replicate is simulated again and its digests are compared
with the stored ones. Names, labels and units are those that the exported rules and dashboards
query. The format is OpenMetrics 1.0 (prometheus.io/docs/specs/om/open_metrics_spec).
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from sim.analysis.results import is_single
from sim.engine.build import Replicate
from sim.engine.lifecycle.phases import Phase
from sim.engine.run import Progress, ReplicateIndex, graceful_stop, replicate
from sim.escapes import label_value
from sim.monitor.alerts import GRID_NS, Sample, exported_name, exported_value
from sim.record.folder.runs import Run, RunError
from sim.record.folder.store import write_text
from sim.record.folder.stored_scenario import scenario_to_simulate
from sim.scenario.model import Scenario
from sim.settings.alerting import METRICS, Metric

NO_VALUE = "NaN"
"""The value of a gauge in a second without a sample. Every comparison with it is false."""
_UNITS = {"duration": "seconds", "share": "ratio"}


@dataclass(frozen=True, slots=True)
class MetricSeries:
    """The values, second by second, of one metric with one value of its label."""

    metric: Metric
    series: str
    values: tuple[int | None, ...]


@dataclass(frozen=True, slots=True)
class Figures:
    """The samples that the alert rules saw in one replicate.

    `ends_ns` holds the end of each second. `silent` lists the scenario's metrics that had no
    sample.
    """

    ends_ns: tuple[int, ...]
    series: tuple[MetricSeries, ...]
    silent: tuple[Metric, ...]
    point: int = 0
    replicate: int = 0


def metrics_of(scenario: Scenario) -> tuple[Metric, ...]:
    """Return the metrics of the parts that a scenario has."""
    there = {
        "": True,
        "agents": scenario.agents is not None,
        "compliance": scenario.compliance is not None,
        "clouds": scenario.clouds is not None,
    }
    return tuple(metric for metric in METRICS if there[metric.part])


def figures(
    run: Run,
    *,
    point: int = 0,
    number: int = 0,
    progress: Callable[[Progress], None] | None = None,
    phase: Callable[[Phase], None] | None = None,
) -> Figures:
    """Simulate a replicate of `run` again, and return the samples that its alert rules saw.

    Raises RunError if the run is not complete, has no alert rules, or gives other results here, as
    it may with other versions or on another machine.
    """
    scenario = scenario_to_simulate(run)
    points = scenario.points()
    if run.state != "complete" or run.replay_of is not None:
        raise RunError(
            f"{run.path.name}: metrics can be exported only from a complete run, not from a "
            "partial run or a replay"
        )
    if (point, number) not in run.replicates():
        raise RunError(f"{run.path.name}: no replicate {number} of point {point}")
    one = points[point].scenario
    if not one.alert_rules():
        raise RunError(
            f"{run.path.name}: per-second metrics require alert rules, which this scenario "
            "disables; rerun it with `--set alerts.enabled=true`"
        )
    shown: list[tuple[int, dict[str, dict[str, int]]]] = []

    def keep(now_ns: int, sample: Sample) -> None:
        shown.append((now_ns, {metric: dict(values) for metric, values in sample.items()}))

    def listen(built: Replicate) -> None:
        assert built.alerts is not None
        built.alerts.on_sample = keep

    place = ReplicateIndex(point, len(points), number, scenario.replicates)
    with (
        tempfile.TemporaryDirectory(prefix="creto-sim-metrics-") as folder,
        graceful_stop() as stop,
    ):
        result, _ = replicate(
            one, Path(folder) / "run", place, progress, stop, phase=phase, built=listen
        )
    if result.state != "complete":
        raise KeyboardInterrupt
    kept = {name: d for (p, n, name), d in run.digests().items() if (p, n) == (point, number)}
    other = [name for name in kept if result.tables.get(name) != kept[name]]
    if other:
        raise RunError(
            f"{run.path.name}: repeating the run gave different results "
            f"({', '.join(sorted(other))}), so its metrics cannot be exported here; see creto-sim "
            "verify"
        )
    return replace(_to_series(one, shown), point=point, replicate=number)


def _to_series(
    scenario: Scenario, shown: Sequence[tuple[int, dict[str, dict[str, int]]]]
) -> Figures:
    """Rearrange samples by second into series. A counter is zero until its first sample."""
    series = []
    silent = []
    for metric in metrics_of(scenario):
        labels = dict.fromkeys(_labels(scenario, metric))
        for _, sample in shown:
            labels.update(dict.fromkeys(sample.get(metric.name, ())))
        for label in sorted(labels):
            last: int | None = 0 if metric.counter else None
            values = []
            for _, sample in shown:
                value = sample.get(metric.name, {}).get(label, last)
                last = value if metric.counter else None
                values.append(value)
            series.append(MetricSeries(metric, label, tuple(values)))
        if not labels:
            silent.append(metric)
    return Figures(tuple(now_ns for now_ns, _ in shown), tuple(series), tuple(silent))


def _labels(scenario: Scenario, metric: Metric) -> Iterator[str]:
    """Yield the series of a counter that exist from the start, because rules name them."""
    if not metric.counter:
        return
    if not metric.label:
        yield ""
    for rule in scenario.alert_rules():
        if rule.metric == metric.name:
            yield from rule.series


def exposition(found: Figures, started: datetime) -> str:
    """Return the samples as OpenMetrics text, with time stamps that count from `started`."""
    begin_ns = round(started.timestamp()) * GRID_NS
    stamps = [exported_value("duration", begin_ns + end_ns) for end_ns in found.ends_ns]
    lines: list[str] = []
    last = ""
    for each in found.series:
        metric = each.metric
        if metric.name != last:
            lines += _metadata_lines(metric, "")
            last = metric.name
        name = exported_name(metric.name)
        label = f"{{{metric.label}={label_value(each.series)}}}" if metric.label else ""
        for stamp, value in zip(stamps, each.values, strict=True):
            text = NO_VALUE if value is None else exported_value(metric.dimension, value)
            lines.append(f"{name}{label} {text} {stamp}")
    for metric in found.silent:
        lines += _metadata_lines(metric, " (no samples in this run)")
    return "\n".join([*lines, "# EOF", ""])


def write_exposition(run: Run, found: Figures, file: Path | None = None) -> Path:
    """Write a run's metrics, dated from its start, to `file` or into the run; return the path."""
    started = datetime.strptime(run.manifest["started_utc"], "%Y-%m-%dT%H:%M:%SZ")
    place = "" if is_single(run) else f"-point-{found.point}-replicate-{found.replicate}"
    file = file or run.path / f"metrics{place}.txt"
    file.parent.mkdir(parents=True, exist_ok=True)
    write_text(file, exposition(found, started.replace(tzinfo=UTC)))
    return file


def _metadata_lines(metric: Metric, note: str) -> list[str]:
    """Return a metric's TYPE, UNIT and HELP lines, with `note` appended to the help."""
    name = exported_name(metric.name).removesuffix("_total") if metric.counter else ""
    family = name or exported_name(metric.name)
    kind = "counter" if metric.counter else "gauge"
    lines = [f"# TYPE {family} {kind}"]
    if metric.dimension in _UNITS:
        lines.append(f"# UNIT {family} {_UNITS[metric.dimension]}")
    return [*lines, f"# HELP {family} {metric.meaning}{note}"]
