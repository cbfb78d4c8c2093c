"""Simulate the curves of several scenarios, and present them as a table, a figure and files."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from math import isinf, nan
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.diagnosis.limits import unlimited_link
from sim.analysis.formatting import amount, join, number_text, spread
from sim.analysis.frames import csv_text
from sim.analysis.stats.intervals import Interval
from sim.answers.answer import FAILED, MET, Answer
from sim.answers.edits import write_editable
from sim.answers.errors import Unworkable
from sim.answers.work import Work
from sim.plots.curve import Line, Mark, plot_curves
from sim.plots.style import COLOURS
from sim.scenario.demand import execution_text
from sim.scenario.model import Scenario
from sim.search.capacity.bottleneck import UpgradeTest, confirming_test, tests_text
from sim.search.curve.knee import CurvePoint, is_knee_coarse, knee_of, saturation_flags
from sim.search.curve.measured import MeasuredCurve
from sim.search.curve.runs import CurveRuns, Trace
from sim.search.curve.samples import STATISTICS, WARM_UP_PARTS, Statistic, significant
from sim.settings.fields import to_plain
from sim.settings.spellings import folded

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

REPLICATES = 3
"""The replicates of each point, unless the scenario or the caller asks for another number."""
_COLUMNS = {
    "curve": pl.String,
    "source": pl.String,
    "offered_per_s": pl.Float64,
    **{f"committed{end}_per_s": pl.Float64 for end in ("", "_low", "_high")},
    "statistic": pl.String,
    **{f"latency{end}_ms": pl.Float64 for end in ("", "_low", "_high", "_mean", "_p50", "_p99")},
    "knee": pl.Boolean,
    "saturated": pl.Boolean,
    "busiest": pl.String,
    "utilisation_percent": pl.Float64,
    "replicates": pl.Int64,
    "judgement": pl.String,
}


def milliseconds(value: float) -> str:
    """Format a latency that is given in milliseconds: `352 ms`, `2.1 s`."""
    return amount(value * 1e6, "ns", 3)


def _plot_mark(point: CurvePoint) -> Mark | None:
    """Return a point's throughput and latency with their intervals, or None without a latency."""
    if (latency := point.latency_ms()) is None:
        return None
    rate = point.throughput
    rates, latencies = ((max(each.lower, 0), each.upper) for each in (rate, latency))
    is_bound = bool(point.overload) or isinf(latency.upper)
    return Mark(rate.estimate, latency.estimate, rates, latencies, is_bound)


def simulated_line(label: str, points: Sequence[CurvePoint], look: int) -> Line:
    """Return the line of a figure for simulated points."""
    knee = knee_of(points)
    return Line(
        label,
        [mark for each in points if (mark := _plot_mark(each))],
        _plot_mark(knee) if knee else None,
        look,
    )


def measured_line(label: str, series: MeasuredCurve, look: int) -> Line:
    """Return the markers of a figure for measured points."""
    marks = {
        each: Mark(each.committed, each.latency_ms, (nan, nan), (each.lowest_ms, each.highest_ms))
        for each in series.points
    }
    knee = series.knee
    return Line(label, list(marks.values()), marks[knee] if knee else None, look, is_measured=True)


def cautions(label: str, scenario: Scenario, points: Sequence[CurvePoint]) -> Iterator[str]:
    """Yield what a reader of a simulated curve should know, in sentences."""
    if broken := sorted({name for p in points for each in p.samples for name in each.violated}):
        yield f"{label}: a run violated {', '.join(broken)}, so do not rely on this curve."
    latencies = [found.estimate for each in points if (found := each.latency_ms("mean"))]
    if not latencies:
        yield f"{label}: nothing was committed at any load; use `creto-sim run` to see why."
    elif (needed_s := min(latencies) * WARM_UP_PARTS / 1000) * 1e9 > scenario.duration_ns:
        advice = f"set `duration` to at least {number_text(1.5 * needed_s + 1, 1)} s"
        yield f"{label}: the warm-up is shorter than the latency; {advice}."
    if overloaded := next((each for each in points if each.overload), None):
        yield (
            f"{label}: at {significant(overloaded.offered)}/s, {overloaded.overload}. Such points "
            "count as saturated, and their throughput is capped at the machine's capacity."
        )
    is_program = scenario.protocol.kind == "program"
    if scenario.clients is not None and (is_program or scenario.clients.costs is None):
        advice = "Add `clients.costs`"
        if is_program:
            advice = "An external program's compute time is not simulated"
        yield f"{label}: transactions cost no CPU time, so the knee is too high. {advice}."
    else:
        yield f"{label}: the curve assumes that {execution_text(scenario)}."


def _uncapped_notes(traces: Sequence[Trace]) -> list[str]:
    """Return a note on the most traffic between clouds at any knee, if nothing limits it."""
    knees = ((knee, each.scenario) for each in traces if (knee := knee_of(each.points)))
    rates = ((one.between_clouds_bits_per_s, made) for knee, made in knees for one in knee.samples)
    rate, scenario = max(rates, key=lambda each: each[0], default=(0, traces[0].scenario))
    where = " at the knee" if len(traces) == 1 else " at the most demanding knee"
    return [unlimited_link(scenario, rate, where)] if rate else []


@dataclass(frozen=True, repr=False)
class Curves(Answer):
    """Curves of latency against committed throughput, as returned by `sim.curve`."""

    kind = "curve"
    points: dict[str, tuple[CurvePoint, ...]]
    """The points of each curve in order of load, by its label."""
    statistic: Statistic
    """The statistic of the latency that is drawn, and that decides the knee."""
    path: Path
    """The folder with `curve.csv`, `curve.pdf`, `curve.svg` and `curve.png`."""
    notes: tuple[str, ...] = ()
    """Reasons for caution, in sentences."""
    beside: dict[MeasuredCurve, int] = field(default_factory=dict)
    """The measured curves, each with the number of its colour."""
    reliefs: dict[str, tuple[UpgradeTest, ...]] = field(default_factory=dict)
    """The resources that were doubled at the highest load of each curve, in that order."""

    @property
    def bottlenecks(self) -> dict[str, str | None]:
        """Each curve's bottleneck, confirmed by doubling the resource; None if unconfirmed."""
        found = {label: confirming_test(self.reliefs.get(label, ())) for label in self.points}
        return {
            label: " and ".join((test.resource, *test.others)) if test else None
            for label, test in found.items()
        }

    @property
    def knees(self) -> dict[str, float | None]:
        """The committed transactions per second at each knee; None if a curve ends before it."""
        found = {label: knee_of(points) for label, points in self.points.items()}
        return {label: None if knee is None else knee.committed for label, knee in found.items()}

    @property
    def is_violated(self) -> bool:
        """Whether any run violated an invariant."""
        return any(s.violated for each in self.points.values() for p in each for s in p.samples)

    @property
    def exit_code(self) -> int:
        """1 if a run violated an invariant, otherwise 0."""
        return FAILED if self.is_violated else MET

    def values(self) -> dict[str, Any]:
        """Return the `knees`, the `statistic` used to find them, and the `bottlenecks`."""
        return {"knees": self.knees, "statistic": self.statistic, "bottlenecks": self.bottlenecks}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `curve` frame, with one row per simulated or measured point.

        `low` and `high` are the 95 % confidence interval of a simulated point, or the range across
        runs of a measured one. `judgement` is `carried`, `overloaded` or `unclear`.
        """
        rows: list[tuple[object, ...]] = []
        for label, points in self.points.items():
            for point, behind in zip(points, saturation_flags(points), strict=True):
                mark = _plot_mark(point) or Mark(0, nan, (nan, nan), (nan, nan))
                all_ms = [(found := point.latency_ms(s)) and found.estimate for s in STATISTICS]
                rates = (point.offered, mark.per_s, *mark.per_s_range)
                times = (self.statistic, mark.ms, *mark.ms_range, *all_ms)
                used = (point.busiest.busiest, 100 * point.busiest.utilisation, len(point.samples))
                flags = (point is knee_of(points), behind)
                rows.append((label, "simulated", *rates, *times, *flags, *used, point.judgement))
        for series in self.beside:
            for each in series.points:
                head = (_name(series), "measured", each.offered, each.committed, None, None)
                times = (series.statistic, each.latency_ms, each.lowest_ms, each.highest_ms)
                rows.append((*head, *times, *[None] * 3, each is series.knee, *[None] * 5))
        frame = pl.DataFrame(rows, _COLUMNS, orient="row").fill_nan(None)
        return {"curve": frame.with_columns(pl.col(pl.Float64).round(3))}

    def plot(self, ax: Axes | None = None) -> Figure:
        """Plot the curves in a column-width figure, or into the Matplotlib axes `ax`."""
        lines = [simulated_line(*each, look) for look, each in enumerate(self.points.items())]
        for series, look in self.beside.items():
            # Points in the colour of their curve share one entry of the legend.
            label = "" if look < len(self.points) else join(_name(series), "measured", by=", ")
            lines.append(measured_line(label, series, look))
        return plot_curves(lines, STATISTICS[self.statistic], ax)

    def summary(self) -> list[tuple[str, str]]:
        """Return each curve's label with a sentence about its knee."""
        found = [
            (label, _knee_text(points, self.reliefs.get(label, ())))
            for label, points in self.points.items()
        ]
        for series in self.beside:
            text = "The measurements do not reach the knee."
            if knee := series.knee:
                text = _knee_sentence(knee.committed, knee.latency_ms)
            found.append((join(_name(series), "measured", by=", "), text))
        return found

    def table(self) -> TextTable:
        """Return the simulated points as formatted cells."""
        rows = []
        for label, points in self.points.items():
            for point, behind in zip(points, saturation_flags(points), strict=True):
                knee = "knee" if point is knee_of(points) else ""
                state = join(knee, "saturated" if behind else "", by=", ")
                latency = point.latency_ms()
                took = "-" if latency is None else _with_spread(latency)
                rates = significant(point.offered), _with_spread(point.throughput)
                use = f"{100 * point.busiest.utilisation:.0f} %"
                rows.append((label if point is points[0] else "", state, *rates, took, use))
        latencies = f"{STATISTICS[self.statistic]} latency, ms"
        heads = ("curve", "", "offered/s", "committed/s", latencies, "highest utilisation")
        return TextTable(heads, rows, labels=2)

    def card(self) -> Card:
        """Return the summary card."""
        return Card(
            title="Latency vs. throughput",
            warnings=[("note", note) for note in self.notes],
            lines=self.summary(),
            table=self.table(),
            footer=str(self.path),
        )


def _name(series: MeasuredCurve) -> str:
    return join(series.system, series.network, by=", ")


def _with_spread(mean: Interval) -> str:
    shown = significant(mean.estimate)
    return shown + spread(mean, float(shown.replace(",", "")))


def _knee_sentence(per_s: float, latency_ms: float) -> str:
    rate = f"{significant(per_s)} transactions per second"
    return f"The knee is at {rate}, with a latency of {milliseconds(latency_ms)}."


def _knee_text(points: Sequence[CurvePoint], tests: Sequence[UpgradeTest]) -> str:
    """Describe a curve's knee, peak throughput and bottleneck, or say why it has no knee."""
    peak = max(points, key=lambda point: point.committed)
    most = f"The highest throughput observed is {significant(peak.committed)} per second."
    if points[0].overload:
        return "A machine is overloaded at every load."
    if (knee := knee_of(points)) is None or (latency := knee.latency_ms()) is None:
        return f"No knee was found. {most}" if peak.committed else "Nothing was committed."
    return join(
        _knee_sentence(knee.committed, latency.estimate),
        most,
        _bottleneck_text(points[-1], tests),
        by=" ",
    )


def _bottleneck_text(highest: CurvePoint, tests: Sequence[UpgradeTest]) -> str:
    """Name the confirmed bottleneck, or say that there is none, and what is busiest."""
    if (found := confirming_test(tests)) is not None:
        names = " together with the ".join((found.resource, *found.others))
        return f"The bottleneck is the {names}: {tests_text(tests)}."
    if not (suspects := highest.samples[0].suspects):
        return ""
    why = tests_text(tests)
    if not highest.samples[0].committed:
        why = "none was tested, because the chain stalls under the highest load"
    return (
        f"No bottleneck was confirmed: {why}. At the highest load, the busiest "
        f"resource is the {suspects[0].description}."
    )


def colour_indices(
    measured: Sequence[MeasuredCurve], curves: Mapping[str, Scenario]
) -> dict[MeasuredCurve, int]:
    """Return a colour index for each measured curve.

    A measured and a simulated curve share a colour if they match only each other. They match if
    they have the same size. If that leaves a choice, the system's name decides.
    """
    if len(measured) > len(COLOURS):
        names = ", ".join(dict.fromkeys(f"`{each.system}`" for each in measured))
        raise Unworkable(
            f"the table has {len(measured)} curves ({names}), but at most {len(COLOURS)} fit: "
            "select rows with `where`, such as `--where validators=10`"
        )
    sizes = [(each.validators.count, bool(each.faults)) for each in curves.values()]
    called = [_names(label, each) for label, each in curves.items()]
    alike = set()
    named = set()
    for series in measured:
        for look, size in enumerate(sizes):
            if size == (series.validators or sizes[0][0], bool(series.crashed)):
                alike.add((series, look))
                if folded(series.system.rpartition(": ")[2]) in called[look]:
                    named.add((series, look))
    pairs = _unique_pairs(alike) | _unique_pairs(named)
    unused = count(len(curves))
    return {each: pairs[each] if each in pairs else next(unused) for each in measured}


def _names(label: str, scenario: Scenario) -> set[str]:
    """Return the names by which a table may call a simulated curve."""
    protocol = to_plain(scenario)["protocol"]["kind"].rpartition(":")[2]
    return {folded(each) for each in (label, *label.split(", "), protocol)} - {""}


def _unique_pairs(pairs: set[tuple[MeasuredCurve, int]]) -> dict[MeasuredCurve, int]:
    """Return the pairs of which neither part is in another pair."""
    uses = Counter(part for pair in pairs for part in pair)
    return {series: look for series, look in pairs if uses[series] == uses[look] == 1}


def make_curves(
    curves: Mapping[str, Scenario],
    beside: dict[MeasuredCurve, int],
    points: int,
    statistic: Statistic,
    replicates: int | None,
    work: Work,
) -> Curves:
    """Simulate each scenario from idle to past saturation, and write the table and the figure."""
    traces = []
    for label, each in curves.items():
        runs_each = replicates or (each.replicates if each.replicates > 1 else REPLICATES)
        traces.append(Trace(label, each, statistic, runs_each, points))
    runs = CurveRuns(work, list(curves.values()))
    runs.complete(traces)
    reliefs = {each.label: runs.test_bottleneck(each) for each in traces}
    notes = [note for each in traces for note in cautions(each.label, each.scenario, each.points)]
    notes += [
        f"{each.label}: the points are too far apart to locate the knee; raise `--points`."
        for each in traces
        if is_knee_coarse(each.points)
    ]
    notes += _uncapped_notes(traces)
    notes += dict.fromkeys(note for each in beside for note in (*each.account, *each.notes))
    notes += [
        f"{_name(each) or 'The table'} reports {STATISTICS[each.statistic]} latency, but the "
        f"curves show {STATISTICS[statistic]} latency."
        for each in beside
        if each.statistic != statistic
    ]
    traced = {each.label: tuple(each.points) for each in traces}
    found = Curves(traced, statistic, work.path, tuple(notes), beside, reliefs)
    write_editable(table := work.path / "curve.csv", csv_text(found.frame()))
    return work.finish(found, table, pdf=True)
