"""The section of a report that compares the points of a study."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.analysis.formatting import mean_text, open_side, quantity, quantity_spread
from sim.analysis.paired import Difference
from sim.analysis.results import PointRow, Settings, point_labels
from sim.analysis.story.drift import drift_warning
from sim.analysis.sweep_axes import Study, against_first, is_sobol
from sim.plots import study as study_figures
from sim.plots.style import svg
from sim.record.folder.errors import DamagedRun
from sim.record.folder.runs import Run, RunError

if TYPE_CHECKING:
    from matplotlib.figure import Figure

POINTS = 40
"""The most points that the page lists."""


def study_section(run: Run, *, with_figures: bool = True) -> dict[str, Any] | None:
    """Return the values of the study section; None for a single replicate of one point."""
    study = Study(run)
    if len(study.rows) < 2 and study.rows[0].replicates + study.rows[0].missing < 2:
        return None
    failures = [
        (f"point {point}, replicate {number}", why)
        for (point, number), why in sorted(study.results.damaged.items())
    ]
    if "error" in run.manifest:
        failures.append(("the study", str(run.manifest["error"])))
    drawn: list[Figure] = []
    silent = ""
    if with_figures and is_sobol(study):
        drawn, silent = _indices(study)
    elif with_figures:
        drawn = _draw_figures(study)
    labels = point_labels(run)
    return {
        "metrics": [metric.title for metric in study.metrics],
        "points": [_point_row(study, row, labels[row.settings]) for row in study.rows[:POINTS]],
        "more": max(0, len(study.rows) - POINTS),
        "pairs": [] if is_sobol(study) else _pairs(study, labels),
        "first": labels[study.rows[0].settings],
        "figures": [svg(figure) for figure in drawn],
        "failures": failures,
        "silent": silent,
        "drift": drift_warning(run, study.results, [metric.name for metric in study.metrics]),
    }


def _draw_figures(study: Study) -> list[Figure]:
    """Draw every plot that applies to each of the study's metrics, and one of its verdicts."""
    ways = (study_figures.curves, study_figures.heat_map, study_figures.differences)
    drawn = [draw(study, metric) for metric in study.metrics for draw in ways]
    return [figure for figure in (*drawn, study_figures.met(study)) if figure is not None]


def _indices(study: Study) -> tuple[list[Figure], str]:
    """Return the figures of a Sobol sweep, and which metrics have no indices, and why."""
    drawn = []
    silent = []
    for metric in study.metrics:
        try:
            drawn.append(study_figures.sensitivity(study, metric))
        except DamagedRun:
            raise
        except RunError as error:
            silent.append(f"{metric.title}: {error}")
    return drawn, "; ".join(silent)


def _point_row(study: Study, row: PointRow, label: str) -> dict[str, Any]:
    """Return the template values for a sweep point's row: its verdict counts and metric means."""
    verdicts = ", ".join(f"{count} {word}" for word, count in sorted(row.verdicts.items()))
    return {
        "number": row.point,
        "point": label,
        "verdicts": verdicts or "none complete",
        "bad": any(word in row.verdicts for word in ("violated", "missed")),
        "runs": row.runs_text,
        "values": [_mean_cell(study, row, metric.name) for metric in study.metrics],
    }


def _mean_cell(study: Study, row: PointRow, name: str) -> str:
    """Format a metric's mean at one sweep point, or its mark or "-" if it was not measured."""
    mark = study.results.mark(row.point, name)
    mean = row.means[name]
    return (mark or "-") if mean is None else mean_text(name, mean, mark)


def _pairs(study: Study, labels: dict[Settings, str]) -> list[dict[str, Any]]:
    """Return a row for each point, with its paired differences from the first point."""
    rows: dict[int, dict[str, Any]] = {}
    for place, metric in enumerate(study.metrics):
        for found in against_first(study, metric):
            empty = {
                "point": labels[found.settings],
                "values": [("-", False)] * len(study.metrics),
            }
            row = rows.setdefault(found.point, empty)
            row["values"][place] = (_change_cell(found), found.clear)
    return [rows[point] for point in sorted(rows)][: POINTS - 1]


def _change_cell(found: Difference) -> str:
    """Format a paired difference with its sign and confidence interval."""
    if found.possible or found.difference.is_lopsided:
        return found.change_text()
    name = found.metric.name
    value = found.difference
    estimate = quantity(name, abs(value.estimate))
    sign = "-" if value.estimate < 0 else "+" if value.estimate > 0 else ""
    return f"{open_side(value)}{sign}{estimate}{quantity_spread(name, value)}"
