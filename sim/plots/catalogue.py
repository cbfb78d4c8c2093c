"""The list of all plots of runs and studies, each with the frame of its data.

`Result.plot`, `sim.plots` and the saving of figures all take their plots from here.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import polars as pl

import sim.plots.run as of_run
import sim.plots.study as of_study
from sim.analysis import series, study_frames
from sim.analysis.events import event_spans
from sim.analysis.frames import csv_text
from sim.analysis.replicate import RunData
from sim.analysis.results import is_single, metric_of, plain_name, shown_replicate
from sim.analysis.story.overview import default_metrics
from sim.analysis.sweep_axes import Study, is_sobol
from sim.plots.attacks import block_frame, block_tree
from sim.plots.over_time import events
from sim.plots.registry import registry
from sim.plots.style import save_figure
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run, RunError
from sim.record.metrics.catalogue import METRICS
from sim.record.metrics.derived import DERIVED
from sim.settings.spellings import hint

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure


class PlotKind(NamedTuple):
    """The function that draws a plot, the one that returns its data, and what the plot needs."""

    draw: Callable[..., Figure | None]
    frame: Callable[..., pl.DataFrame]
    needs: str


_REGIONS = f"agent messages in 2 to {of_run.MOST_REGIONS} regions"
REPORT_PLOTS = {
    "throughput": PlotKind(of_run.throughput, series.throughput, "agents or clients"),
    "consensus": PlotKind(of_run.consensus, series.block_latencies, "a committed block"),
    "events": PlotKind(events, event_spans, "a fault, an attack, a fork or an alert"),
    "latency": PlotKind(of_run.latency, series.latency_distribution, "a block or a request"),
    "region_medians": PlotKind(
        of_run.region_medians, partial(series.pair_quantiles, percent=50), _REGIONS
    ),
    "region_tails": PlotKind(
        of_run.region_tails, partial(series.pair_quantiles, percent=99), _REGIONS
    ),
    "stations": PlotKind(of_run.stations, series.resource_loads, "the `stations` table"),
    "agent_registry": PlotKind(registry, series.registry_load, "registry requests"),
    "traffic": PlotKind(of_run.traffic, series.bit_rates, "the `traffic` table"),
    "weights": PlotKind(of_run.weights, series.voting_weights, "the `validators` table"),
}
"""The standard plots of one replicate, in the order of a report."""
RUN_PLOTS = REPORT_PLOTS | {
    "block_tree": PlotKind(block_tree, partial(block_frame, most=400), "a block")
}
"""All plots of one replicate. Their functions take a `RunData`."""
METRIC_PLOTS = {
    "curves": PlotKind(of_study.curves, study_frames.means, "a grid or zip sweep with data"),
    "heat_map": PlotKind(of_study.heat_map, study_frames.means, "a grid of two or more settings"),
    "differences": PlotKind(of_study.differences, study_frames.differences, "points that differ"),
    "sensitivity": PlotKind(of_study.sensitivity, study_frames.indices, "a Sobol sweep"),
    "replicates": PlotKind(of_study.replicates, study_frames.values, "a value of the metric"),
}
"""The plots of one metric over a study. Their functions take a `Study` and a `RunMetric`."""
VERDICTS = PlotKind(of_study.met, study_frames.verdicts, "a sweep of two or more points")
"""The plot of a study's verdicts. Its functions take a `Study`."""


class Plot(NamedTuple):
    """One plot of one run or study. `subject` holds the arguments of the functions in `kind`."""

    name: str
    kind: PlotKind
    subject: tuple[object, ...]

    def figure(self, ax: Axes | None = None) -> Figure:
        """Draw the plot. Raises RunError if the run has nothing to draw."""
        figure = self.kind.draw(*self.subject, ax=ax)
        if figure is None:
            raise NotRecorded(f"nothing to draw: the {self.name!r} plot needs {self.kind.needs}")
        return figure

    def frame(self) -> pl.DataFrame:
        """Return the data that the plot shows."""
        return self.kind.frame(*self.subject)


def plot_of(
    run: Run,
    name: str,
    point: int = 0,
    replicate: int = 0,
    confidence: float = 0.95,
    kind: str | None = None,
    x: str | None = None,
    series: str | None = None,
) -> Plot:
    """Return a plot by its name: one of `RUN_PLOTS`, `verdicts`, or that of a metric.

    `kind` is one of `METRIC_PLOTS`. It may also follow the metric's name after an underscore; by
    default it suits the sweep. `x` and `series` name swept settings. Raises RunError for any other
    name or kind, and for settings that the plot has no use for.
    """
    plot = _plot_named(run, name, point, replicate, confidence, kind)
    if plot.kind in (METRIC_PLOTS["curves"], METRIC_PLOTS["heat_map"]):
        draw = partial(plot.kind.draw, x=x, series=series, point=point)
        return plot._replace(kind=plot.kind._replace(draw=draw))
    if x is not None or series is not None:
        raise RunError("`x` and `series` apply only to the curves and heat maps of a sweep")
    return plot


def _plot_named(
    run: Run, name: str, point: int, replicate: int, confidence: float, kind: str | None
) -> Plot:
    """Resolve the name of a plot or a metric to a plot of the run, or raise RunError."""
    if kind is not None and (kind not in METRIC_PLOTS or name in (*RUN_PLOTS, "verdicts")):
        raise RunError(
            f"`kind` applies only to metrics and must be one of {', '.join(METRIC_PLOTS)}"
        )
    if name in RUN_PLOTS:
        return Plot(name, RUN_PLOTS[name], (RunData.of(run, point, replicate),))
    if name == "verdicts":
        return Plot(name, VERDICTS, (Study(run, (), confidence),))
    kind = kind or next((each for each in METRIC_PLOTS if name.endswith(f"_{each}")), None)
    try:
        metric = metric_of(name.removesuffix(f"_{kind}"))
    except RunError:
        known = [*RUN_PLOTS, "verdicts"]
        listed = f"use a metric name or one of {', '.join(known)}"
        advice = hint(name, [*known, *map(plain_name, (*METRICS, *DERIVED))], listed)
        raise RunError(f"there is no plot or metric {name!r}; {advice}") from None
    study = Study(run, [metric.name], confidence)
    return Plot(name, METRIC_PLOTS[kind or _suitable(study)[0]], (study, metric))


def _suitable(study: Study) -> tuple[str, ...]:
    """Return the kinds of metric plots that suit a study, the default one first."""
    if is_sobol(study):
        return ("sensitivity",)
    return ("curves", "heat_map", "differences") if study.axes else ("replicates",)


def _candidates(run: Run) -> Iterator[Plot]:
    """Yield the plots of a study, then those of the replicate that its report shows."""
    if not is_single(run):
        study = Study(run, default_metrics(run))
        for metric in study.metrics:
            for rank, kind in enumerate(_suitable(study)):
                name = plain_name(metric) + (f"_{kind}" if rank else "")
                yield Plot(name, METRIC_PLOTS[kind], (study, metric))
        if not is_sobol(study):
            yield Plot("verdicts", VERDICTS, (study,))
    shown = shown_replicate(run)
    for place in [(shown.result.point, shown.result.replicate)] if shown else run.replicates()[:1]:
        data = RunData.of(run, *place)
        yield from (Plot(name, kind, (data,)) for name, kind in RUN_PLOTS.items())


def drawn_plots(run: Run) -> Iterator[tuple[Plot, Figure]]:
    """Yield each plot for which a run or a study has data, with its figure."""
    for plot in _candidates(run):
        with suppress(NotRecorded):
            yield plot, plot.figure()


def save_plots(run: Run, folder: Path) -> list[Path]:
    """Write each plot of a run or a study as SVG, PNG and PDF, with its data as CSV.

    The folder is created if necessary, and files of the same names are replaced. Returns the files.
    """
    folder.mkdir(parents=True, exist_ok=True)
    files = []
    for plot, figure in drawn_plots(run):
        data = folder / f"{plot.name}.csv"
        data.write_text(csv_text(plot.frame()), encoding="utf-8", newline="\n")
        files += [*save_figure(figure, folder, plot.name, pdf=True), data]
    return files
