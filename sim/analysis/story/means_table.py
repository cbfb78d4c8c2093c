"""The table of a study for a paper: a column for each setting and metric, with its unit."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import floor, log10

from sim.analysis.card import TextTable, title_of
from sim.analysis.formatting import (
    REACH_DIGITS,
    both_ends,
    brief,
    multiple,
    number_text,
    plus_minus,
    spread,
)
from sim.analysis.results import PointRow, Results, named_settings, readable_scenario, results_of
from sim.analysis.story.caveats import point_caveats
from sim.analysis.story.overview import default_metrics, mean_notes, measured_means
from sim.analysis.sweep_axes import path_names
from sim.record.folder.runs import Run
from sim.record.metrics.catalogue import RunMetric

_DIGITS = 4
"""The significant digits of a mean that has no interval to set them."""


def means_table(run: Run, metrics: Sequence[str], confidence: float) -> TextTable:
    """Return a row for each point. Without `metrics`, it has those of the result's card."""
    chosen, rows = measured_means(run, metrics, confidence, default_metrics)
    results = results_of(run, [metric.name for metric in chosen])
    pairs = zip(named_settings(run), run.settings, strict=True)
    # The name of a zip's point comes before its settings, and the name of a value replaces it.
    points = [dict(named) | dict(stated) | dict(named) for named, stated in pairs]
    columns = [
        [head, *brief([point[path] for point in points])]
        for head, path in zip(path_names(list(points[0])), points[0], strict=True)
    ]
    if any(caveats := point_caveats(run)):
        columns.append(["caveats", *(text or "-" for text in caveats)])
    labels = len(columns)
    columns.append(["runs", *(row.runs_text for row in rows)])
    columns += [_column(metric, rows, results) for metric in chosen]
    head_row, *cells = zip(*columns, strict=True)
    scenario = readable_scenario(run)
    title = str(run.manifest["scenario"]["name"]) if scenario is None else title_of(scenario)
    notes = [*mean_notes(run, chosen, rows, confidence), f"seed {run.manifest['seed']}"]
    notes += ["the means include the runs with caveats"] if any(caveats) else []
    if any(metric.name.endswith("_latency_mean_ns") for metric in chosen):
        notes.append("mean latencies leave out what had not completed when the run ended")
    return TextTable(head_row, cells, labels, notes, title)


def _column(metric: RunMetric, rows: Sequence[PointRow], results: Results) -> list[str]:
    """Return the head and the cells of a metric, in the unit that suits its largest mean."""
    means = [mean for row in rows if (mean := row.means[metric.name])]
    size, unit = multiple(max((mean.estimate for mean in means), default=0), metric.unit)
    cells = [_cell(row, metric.name, size, results.mark(row.point, metric.name)) for row in rows]
    return [f"{metric.title} ({unit})" if unit else metric.title, *cells]


def _cell(row: PointRow, name: str, size: float, mark: str) -> str:
    """Format a metric's mean and interval in units of `size`, with [n] if some runs lack it."""
    mean = row.means[name]
    if mean is None:
        return mark or "-"
    count = f" [{mean.n}]" if row.unmeasured[name] else ""
    if not mean.reach > 0:
        value = number_text(mean.estimate / size, _DIGITS)
        return f"{mark}{value}{spread(mean, mean.estimate)}{count}"
    decimals = max(0, REACH_DIGITS - 1 - floor(log10(mean.reach / size)))
    lower, upper = mean.lower / size, mean.upper / size
    in_unit = replace(mean, estimate=mean.estimate / size, lower=lower, upper=upper)
    if mean.is_lopsided:
        return both_ends(in_unit, "") + count
    return f"{mark}{plus_minus(in_unit, decimals)}{count}"
