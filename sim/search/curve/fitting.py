"""Fit costs to some measured curves, predict the others, and present the errors."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from math import inf
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import amount, plural
from sim.analysis.frames import csv_text
from sim.answers.answer import Answer
from sim.answers.edits import write_editable
from sim.answers.errors import Unworkable
from sim.answers.work import Work
from sim.plots.curve import plot_curves
from sim.protocol.units import PPM
from sim.scenario.loading.own import seen_from
from sim.scenario.model import Scenario
from sim.search.curve.costs import CostSolver
from sim.search.curve.curves import (
    REPLICATES,
    cautions,
    measured_line,
    milliseconds,
    simulated_line,
)
from sim.search.curve.knee import CurvePoint, knee_of
from sim.search.curve.measured import MeasuredCurve
from sim.search.curve.ranges import GROWING, LEVEL, Extremes, RivalCosts
from sim.search.curve.runs import CurveRuns
from sim.search.curve.samples import STATISTICS, own_load, significant
from sim.search.curve.testbeds import TOLERANCE, Check, Crashed, Testbed, with_costs
from sim.search.curve.window import WINDOW, fitted_window, limit_window, with_window
from sim.settings.document import yaml_text
from sim.settings.fields import to_plain
from sim.settings.quantities import merged

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_MOST_DELAY = 0.5
"""The share of a measured latency above which a fitted `delay` is a reason for caution."""


@dataclass(frozen=True, repr=False)
class Fit(Answer):
    """Costs fitted to measured points, with their errors, as returned by `sim.fit`."""

    kind = "fit"
    costs_ns: dict[str, int]
    """The fitted costs in nanoseconds, by name."""
    scenario: Scenario
    """The scenario with these costs."""
    checks: tuple[Check, ...]
    """Each measured latency below a knee, and each knee, beside the simulated value."""
    curves: dict[MeasuredCurve, tuple[CurvePoint, ...]]
    """The simulated points for each measured curve."""
    runs: tuple[int, int]
    """The numbers of simulation runs for the fit, and for the predictions."""
    path: Path
    """The folder with `fitted.yaml`, `fit.csv`, `fit.pdf`, `fit.svg` and `fit.png`."""
    notes: tuple[str, ...] = ()
    """Reasons for caution, in sentences."""
    window_bytes: int | None = None
    """The fitted TCP window, if `window` is among the costs."""

    @property
    def unseen(self) -> list[Check]:
        """The checks on held-out values."""
        return [each for each in self.checks if not each.seen]

    @property
    def knee_ranges(self) -> dict[str, tuple[float, float]]:
        """The knee's range per network, where the points cannot distinguish two costs."""
        return {each.network: each.range for each in self.checks if each.range}

    def values(self) -> dict[str, Any]:
        """Return the fitted costs and the `knee_ranges`."""
        window = {"window_bytes": self.window_bytes} if self.window_bytes else {}
        return {"costs_ns": self.costs_ns, **window, "knee_ranges": self.knee_ranges}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `fit` frame, with one row per check.

        `simulated_low` and `simulated_high` give a knee's range, if it has one.
        """
        rows = [
            {
                "network": each.network,
                "quantity": each.quantity,
                "offered_per_s": each.offered,
                "unit": "ms" if each.quantity == "latency" else "/s",
                "measured": each.measured,
                "simulated": each.simulated,
                "error_percent": None if each.error is None else 100 * each.error,
                "seen": each.seen,
                "within": each.within,
                "copied": each.copied,
                "simulated_low": each.range[0] if each.range else None,
                "simulated_high": each.range[1] if each.range else None,
            }
            for each in self.checks
        ]
        ends = dict.fromkeys(("simulated_low", "simulated_high"), pl.Float64)
        frame = pl.DataFrame(rows, schema_overrides=ends, infer_schema_length=None)
        return {"fit": frame.with_columns(pl.col(pl.Float64).round(1))}

    def plot(self, ax: Axes | None = None) -> Figure:
        """Plot the simulated curves and measured points, optionally into the axes `ax`."""
        fitted = {each.network for each in self.checks if each.seen}
        lines = []
        for look, (series, points) in enumerate(self.curves.items()):
            label = series.network.replace(" validators,", ",")
            label += " (fitted)" if series.network in fitted else ""
            line = simulated_line(label, points, look)
            lines.append(line._replace(knee_range=self.knee_ranges.get(series.network)))
            lines.append(measured_line("", series, look))
        return plot_curves(lines, STATISTICS[next(iter(self.curves)).statistic], ax)

    def summary(self) -> list[tuple[str, str]]:
        """Return the costs, the errors of the fit and of a copied curve, and the run counts."""
        costs = [f"{name}: {amount(ns, 'ns')}" for name, ns in self.costs_ns.items()]
        costs += [f"window: {self.window_bytes / 1000:,g} kB"] if self.window_bytes else []
        return [
            ("costs", ", ".join(costs)),
            ("in-sample", _errors_text([each for each in self.checks if each.seen])),
            ("held out", _errors_text(self.unseen)),
            *([("naive", _errors_text(_copies(self.unseen)))] if self.unseen else []),
            *([("ranges", _ranges_text(self.checks))] if self.knee_ranges else []),
            ("runs", f"{self.runs[0]} for the fit and {self.runs[1]} for the predictions"),
        ]

    def table(self) -> TextTable:
        """Return the checks as formatted cells."""
        rows = []
        last = ""
        for each in self.checks:
            for cells in _rows(each):
                rows.append(("" if each.network == last else each.network, *cells))
                last = each.network
        return TextTable(("network", "value", "measured", "simulated", "error", "", ""), rows, 2)

    def card(self) -> Card:
        """Return the summary card."""
        return Card(
            title=f"Costs fitted for {self.scenario.name}",
            warnings=[("note", note) for note in self.notes],
            lines=self.summary(),
            table=self.table(),
            footer=str(self.path),
        )


def _rate(per_s: float) -> str:
    return f"{significant(per_s)}/s"


def _rows(check: Check) -> Iterator[tuple[str, ...]]:
    """Yield the cells of a check. A range has a row above that of the fitted costs."""
    is_knee = check.quantity == "knee"
    what = "knee" if is_knee else f"latency at {significant(check.offered)}/s"
    measured, simulated = (
        "none" if value is None else _rate(value) if is_knee else milliseconds(value)
        for value in (check.measured, check.simulated)
    )
    if check.range:
        ends = [e / PPM for e in merged(tuple(round(e * PPM) for e in check.range))]
        errors = dict.fromkeys(f"{round(100 * (e / check.measured - 1)):+}" for e in ends)
        span = " to ".join(dict.fromkeys(map(significant, ends)))
        yield what, measured, f"{span}/s", f"{' to '.join(errors)} %", "", ""
        what = "knee with these costs"
    error = "" if check.error is None else f"{round(100 * check.error):+} %"
    marks = ("fitted" if check.seen else ""), ("miss" if not check.within else "")
    yield what, measured, simulated, error, *marks


def _ranges_text(checks: Sequence[Check]) -> str:
    """Say how many measured knees lie inside, or within tolerance of, their predicted range."""
    errors = [abs(each.range_error) for each in checks if each.range_error is not None]
    near = sum(error <= TOLERANCE for error in errors)
    return (
        f"{errors.count(0)} of {plural(len(errors), 'measured knee')} inside the range, "
        f"{near} within {100 * TOLERANCE:.0f} % of it"
    )


def _copies(checks: Sequence[Check]) -> list[Check]:
    """Return the checks of a naive baseline, which predicts by copying in-sample measurements."""
    return [each._replace(simulated=each.copied) for each in checks]


def _errors_text(checks: Sequence[Check]) -> str:
    """Say how many values are within tolerance, and give the median and the largest error."""
    if not checks:
        return "none: the table has no other points to validate the fit"
    within = sum(each.within for each in checks)
    text = f"{within} of {plural(len(checks), 'value')} within {100 * TOLERANCE:.0f} %"
    if errors := [100 * abs(each.error) for each in checks if each.error is not None]:
        text += f"; median error {median(errors):.0f} %, largest {max(errors):.0f} %"
    return text


def split_testbeds(
    scenario: Scenario, measured: Sequence[MeasuredCurve], sizes: Sequence[int], crashed: Crashed
) -> tuple[list[Testbed], list[Testbed]]:
    """Return the curves to fit to, and those to predict. Raises Unworkable."""
    if scenario.clients is None or scenario.sweep is not None:
        raise Unworkable(f"{scenario.name}: a fit needs a scenario with `clients` and no `sweep`")
    own_load(scenario)
    if len(systems := dict.fromkeys(each.system for each in measured)) > 1:
        raise Unworkable(
            f"the table has points of {', '.join(f'`{each}`' for each in systems)}; choose one "
            "system with `where`, such as `--where system=NAME`"
        )
    if len({each.statistic for each in measured}) > 1:
        raise Unworkable("the table mixes statistics; choose one, as in `--where statistic=mean`")
    testbeds = [Testbed.of(scenario, each, crashed) for each in measured]
    by_size = {each.scenario.validators.count: each for each in testbeds if not each.series.crashed}
    sizes = sizes or (list(by_size) if len(by_size) == 1 else [scenario.validators.count])
    if lacking := [str(size) for size in sizes if size not in by_size]:
        known = f"use `--size` with {' or '.join(map(str, by_size))}" if by_size else "add some"
        raise Unworkable(
            f"the table has no crash-free points for {' or '.join(lacking)} validators; {known}"
        )
    seen = [by_size[size] for size in dict.fromkeys(sizes)]
    if unseen := [each for each in testbeds if all(each is not one for one in seen)]:
        return seen, unseen
    # Without another curve, every second point below the knee is kept from the fit.
    unseen = [replace(each, rows=each.rows[1::2], knee=None) for each in seen if each.rows[2:]]
    return [replace(e, rows=e.rows[::2]) if e.rows[2:] else e for e in seen], unseen


def _cautions(costs: dict[str, int], checks: Sequence[Check]) -> Iterator[str]:
    """Yield warnings about costs fitted to 0 and about in-sample values that the fit misses."""
    for name in [name for name, value in costs.items() if not value]:
        yield f"The fitted `{name}` is 0, because any higher value makes the fit worse."
    if any(each.seen and not each.within for each in checks):
        yield (
            "The fit misses in-sample values, so these costs cannot explain them. Check the "
            "scenario's latencies, bandwidth and batches against the testbed."
        )


def _weak_evidence(costs: dict[str, int], checks: Sequence[Check]) -> Iterator[str]:
    """Yield the reasons why small errors may say little about the scenario."""
    seen = [e for e in checks if e.seen]
    unseen = [e for e in checks if not e.seen]
    lowest_ms = min((each.measured for each in seen if each.quantity == "latency"), default=inf)
    if (share := costs.get("delay", 0) / 1e6 / lowest_ms) > _MOST_DELAY:
        yield (
            f"The fitted `delay` is {100 * share:.0f} % of the lowest measured latency, so the "
            "scenario explains little of it. Check that its protocol and network match the testbed."
        )
    if unseen and {each.network for each in unseen} <= {each.network for each in seen}:
        yield (
            "The held-out points lie on the same curve as the fitted ones, so they are a weak "
            "test. Measure another validator count, or runs with crashes."
        )
    elif sum(each.within for each in _copies(unseen)) > sum(each.within for each in unseen):
        yield "The naive baseline predicts more held-out values than the simulation does."


def _one_limit(names: Sequence[str], seen: Sequence[Testbed]) -> Iterator[str]:
    """Yield a note if no measurement has shown how the knee changes with the network."""
    growing = [name for name in names if name in GROWING]
    level = [name for name in names if name in LEVEL]
    has_one_knee = sum(each.knee is not None for each in seen) == 1
    if rivals := RivalCosts.among(names, seen):
        yield (
            f"The fitted points cannot distinguish `{rivals.growing}` from `{rivals.level}`, so "
            "the fitted costs are not unique. Another network's knee may lie anywhere between the "
            "predictions of either cost alone. Fit a second size with `--size`."
        )
    elif level and has_one_knee:
        yield (
            f"With `{level[0]}`, the knee is the same for any number of validators, but one size "
            "cannot confirm this. Add `receive` to get a range, or fit two sizes with `--size`."
        )
    elif growing and has_one_knee:
        yield (
            f"With `{growing[0]}`, the knee grows with the number of validators, but one size "
            "cannot show by how much, and it may not grow at all. Fit two sizes with `--size`."
        )


def _capacity_cautions(curves: dict[MeasuredCurve, tuple[CurvePoint, ...]]) -> Iterator[str]:
    """Yield a note where the knees agree, but the simulation carries far more beyond its knee."""
    for series, points in curves.items():
        theirs = series.knee
        ours = knee_of(points)
        if theirs and ours and abs(ours.committed / theirs.committed - 1) <= TOLERANCE:
            measured, simulated = (max(p.committed for p in e) for e in (series.points, points))
            if simulated > (1 + TOLERANCE) * measured:
                yield (
                    f"{series.network}: past the knee the simulation commits {_rate(simulated)}, "
                    f"but the testbed at most {_rate(measured)}. If the testbed sends transactions "
                    "ahead of its blocks, set `clients.batches`."
                )


def make_fit(
    scenario: Scenario,
    seen: list[Testbed],
    unseen: list[Testbed],
    names: Sequence[str],
    replicates: int | None,
    work: Work,
) -> Fit:
    """Fit the named costs, predict the other curves, and write the results. Raises Unworkable."""
    count = replicates or scenario.replicates
    runs = CurveRuns(work, [each.scenario for each in seen + unseen])
    rivals = RivalCosts.among(names, seen)
    window = None
    if WINDOW in names:
        # The fewer the validators, the more each of their connections carries.
        seen = sorted(seen, key=lambda each: each.scenario.validators.count)
        window = fitted_window(seen[0], runs, count)
        seen = [limit_window(each, window) for each in seen]
        scenario = with_window(scenario, window)
    found, traces = CostSolver(names, seen, runs, count, seen[0] if window else None).solve()
    fitting = len(runs.asked)
    # The places of crashed validators among the leaders, and so the latency, vary by seed.
    crashing = replicates or max(count, REPLICATES)
    predicted = [
        limit_window(each, window).trace(found, crashing if each.series.crashed else count)
        for each in unseen
    ]
    runs.complete(predicted)
    traces += predicted
    ranges = {}
    if rivals:
        ranges = Extremes(rivals, found, window, runs, count).ranges(unseen, predicted)
    checks = list[Check]()
    curves = dict[MeasuredCurve, tuple[CurvePoint, ...]]()
    for testbed, trace in zip(seen + unseen, traces, strict=True):
        checks += testbed.checks(trace, seen, ranges.get(testbed.series))
        points = (*curves.get(testbed.series, ()), *trace.points)
        curves[testbed.series] = tuple(sorted(points, key=lambda point: point.load))
    notes = [note for each in traces for note in cautions(each.label, each.scenario, each.points)]
    notes += [note for each in curves for note in (*each.account, *each.notes)]
    notes += [*_cautions(found, checks), *_weak_evidence(found, checks), *_one_limit(names, seen)]
    fit = Fit(
        found,
        with_costs(scenario, found),
        tuple(checks),
        curves,
        (fitting, len(runs.asked) - fitting),
        work.path,
        (*dict.fromkeys(notes), *_capacity_cautions(curves)),
        window,
    )
    file = work.path / "fitted.yaml"
    table = work.path / "fit.csv"
    write_editable(file, yaml_text(seen_from(work.path, to_plain(fit.scenario))))
    write_editable(table, csv_text(fit.frame()))
    return work.finish(fit, table, file, pdf=True)
