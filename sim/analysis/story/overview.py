"""What `show` prints and what a result's card displays: labelled lines and tables of text."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress

from sim.analysis.card import Card, TextTable, title_of
from sim.analysis.directory import directory_lines
from sim.analysis.formatting import (
    RANGE_NOTE,
    SAME,
    join,
    mean_text,
    percent,
    plural,
    plus_minus,
    time_text,
)
from sim.analysis.results import (
    HEADLINES,
    POOLED,
    PointRow,
    is_single,
    metric_of,
    metrics_asked,
    named_settings,
    overview,
    readable_scenario,
    results_of,
    settings_text,
)
from sim.analysis.stats.sensitivity import sobol_of
from sim.analysis.story.answer import answer
from sim.analysis.story.drift import drift_warning
from sim.analysis.story.expectations import line_text, verdict_lines
from sim.analysis.story.headlines import headlines
from sim.analysis.story.terms import concessions
from sim.analysis.story.troubles import TROUBLES, study_troubles
from sim.analysis.sweep_axes import MOST_METRICS
from sim.monitor.verdict import tally
from sim.protocol.units import PPM
from sim.record.folder.errors import DamagedRun, NotRecorded
from sim.record.folder.runs import Run, RunError
from sim.record.metrics.catalogue import RunMetric
from sim.scenario.names import Names
from sim.scenario.notes.warnings import warnings_of
from sim.scenario.sections.sweep import Sobol

ENDINGS = {
    "died": "died",
    "interrupted": "was interrupted",
    "failed": "did not finish",
    "paused": "is paused",
}
"""For each state of an incomplete run: the end of a sentence that begins with "the run"."""
_CARD_POINTS = 12
_CARD_EVIDENCE = 6


def first_headlines(run: Run) -> list[tuple[str, str]]:
    """Return the headlines of a run's first replicate, or none if it has no result."""
    stored = run.stored_result(0, 0)
    scenario = readable_scenario(run)
    if stored is not None and scenario is not None:
        return headlines(run, scenario.points()[0].scenario, stored.result)
    return []


def first_directory_lines(run: Run) -> list[str]:
    """Return the state of the agent directory in a run's first replicate, if it has one."""
    stored = results_of(run).by_place.get((0, 0))
    scenario = readable_scenario(run)
    if stored is None or not stored.result.metrics.get("lookups"):
        return []
    if scenario is None:
        return directory_lines(run, stored.result, 1)
    return directory_lines(run, stored.result, scenario.record.step_s, Names(scenario))


def checkpoint_count(run: Run) -> int:
    """Return the number of replicates that have a checkpoint."""
    return len(list(run.path.glob("checkpoints/*/world")))


def asked_metrics(run: Run) -> Sequence[str]:
    """Return the first metrics that a run's scenario names, or else a few general ones."""
    scenario = readable_scenario(run)
    return HEADLINES if scenario is None else metrics_asked(scenario)[:MOST_METRICS]


def default_metrics(run: Run) -> Sequence[str]:
    """Return `asked_metrics`, followed by general ones if there is room."""
    return list(dict.fromkeys([*asked_metrics(run), *HEADLINES]))[:MOST_METRICS]


def point_table(
    run: Run,
    metrics: Sequence[str],
    confidence: float,
    most: int,
    defaults: Callable[[Run], Sequence[str]] = asked_metrics,
) -> TextTable:
    """Return a row for each of the first `most` points: settings, verdicts, runs and means.

    Without `metrics` it has those of `defaults(run)` of which any point has a value.
    """
    chosen, rows = measured_means(run, metrics, confidence, defaults)
    names = [metric.name for metric in chosen]
    results = results_of(run, names)
    settings = named_settings(run)
    notes = mean_notes(run, chosen, rows[:most], confidence)
    if len(rows) > most:
        notes.append(f"{plural(len(rows) - most, 'more point')}: see frame(), or show --csv")
    cells = [
        [
            f"{row.point}",
            settings_text(settings[row.point]),
            tally([word for word, count in row.verdicts.items() for _ in range(count)]) or "none",
            row.runs_text,
            *(_mean_cell(row, name, results.mark(row.point, name)) for name in names),
        ]
        for row in rows[:most]
    ]
    heads = ("point", "settings", "verdicts", "runs", *(metric.title for metric in chosen))
    is_empty = is_single(run) and not results.by_place
    return TextTable(heads, (), 3) if is_empty else TextTable(heads, cells, 3, notes)


def measured_means(
    run: Run, metrics: Sequence[str], confidence: float, defaults: Callable[[Run], Sequence[str]]
) -> tuple[list[RunMetric], list[PointRow]]:
    """Return the metrics of a table, and their means. Default ones need a value at some point."""
    chosen = [metric_of(name) for name in metrics or defaults(run)]
    rows = overview(run, [metric.name for metric in chosen], confidence)
    if not metrics:
        chosen = [each for each in chosen if any(row.means[each.name] for row in rows)]
    return chosen, rows


def mean_notes(
    run: Run, metrics: Sequence[RunMetric], rows: Sequence[PointRow], confidence: float
) -> list[str]:
    """Return the notes that explain the marks in a table of means."""
    results = results_of(run, [metric.name for metric in metrics])
    cells = [(row, each.name, row.means[each.name]) for row in rows for each in metrics]
    drift = drift_warning(run, results, [metric.name for metric in metrics])
    notes = [f"warning: {drift}"] if drift else []
    are_pooled = [metric.name.startswith(POOLED) for metric in metrics]
    if any(row.replicates > 1 for row in rows) and not (metrics and all(are_pooled)):
        notes.append(f"mean with its {percent(confidence)} confidence interval (Student's t)")
    if any(are_pooled):
        notes.append("pooled: over all replicates together; a range is the histograms' resolution")
    plain = [(row, name, mean) for row, name, mean in cells if mean and not mean.is_lopsided]
    if any(mean and mean.is_lopsided for _, _, mean in cells):
        notes.append(RANGE_NOTE)
    if any(mean.n == 1 and mean.reach > 0 for _, _, mean in plain):
        notes.append("± after a single run: the resolution of the recorded data")
    if any(mean and mean.width == 0 for _, _, mean in cells):
        notes.append(f"{SAME}: every replicate gave this value")
    if any(row.missing for row in rows):
        notes.append("(-n): n replicates are not complete")
    if any(mean and row.unmeasured[name] for row, name, mean in cells):
        notes.append("[n]: only n replicates have a value")
    if any(results.mark(row.point, name) == "> " for row, name, _ in plain):
        notes.append(">: a lower bound, because a run ended during a wait")
    if too_wide := _wider_than_asked(run):
        notes.append(f"at {plural(too_wide, 'point')}, the interval is wider than `until` requires")
    return notes


def _wider_than_asked(run: Run) -> int:
    """Count the points of a complete study that ended without the precision of its `until`."""
    scenario = readable_scenario(run)
    if scenario is None or scenario.until is None or run.state != "complete":
        return 0
    until = scenario.until
    rows = overview(run, [until.summary_name], until.confidence_ppm / PPM)
    means = [mean for row in rows for mean in row.means.values() if mean]
    return sum(mean.relative_width > until.relative_width_ppm / PPM for mean in means)


def _mean_cell(row: PointRow, name: str, mark: str) -> str:
    """Format a metric's mean at one sweep point, with [n] if only n replicates measured it."""
    mean = row.means[name]
    if mean is None:
        return mark or "-"
    count = f" [{mean.n}]" if row.unmeasured[name] else ""
    return mean_text(name, mean, mark) + count


def left_out(run: Run) -> list[str]:
    """Return a sentence for each replicate that is in no mean, with the reason."""
    damaged = sorted(results_of(run).damaged.items())
    return [f"point {p}, replicate {number} is left out: {why}" for (p, number), why in damaged]


def sobol_table(run: Run, metrics: Sequence[str], confidence: float) -> TextTable | None:
    """Return the Sobol indices of each metric, the most important setting first.

    Returns None if the run has no Sobol sweep.
    """
    scenario = readable_scenario(run)
    if scenario is None or not isinstance(scenario.sweep, Sobol):
        return None
    rows = []
    notes = []
    for metric in map(metric_of, metrics or asked_metrics(run)):
        try:
            found = sobol_of(run, metric.name, confidence)
        except DamagedRun:
            raise
        except RunError as error:
            notes.append(f"{metric.title}: {error}")
            continue
        for rank, row in enumerate(sorted(found, key=lambda each: -each.total.estimate)):
            cells = [plus_minus(row.first), plus_minus(row.total)]
            rows.append(["" if rank else metric.title, row.path, *cells])
    notes.append(
        "Sobol indices: the share of the variance due to a setting alone (first-order) and with "
        f"its interactions (total), ± half of the {percent(confidence)} bootstrap interval"
    )
    return TextTable(("metric", "setting", "first-order", "total"), rows, 2, notes)


def result_card(run: Run, verdict: str) -> Card:
    """Return the summary of a run or a study: its answer, warnings, metrics and evidence."""
    scenario = readable_scenario(run)
    warnings = []
    if run.state != "complete":
        advice = "; finish it with sim.resume_study(result.path)" if run.state in ENDINGS else ""
        warnings.append((run.state, f"the run {ENDINGS.get(run.state, 'has not ended')}{advice}"))
    if "error" in run.manifest:
        warnings.append(("error", str(run.manifest["error"])))
    warnings += [("warning", each) for each in (warnings_of(scenario) if scenario else ())]
    lines = []
    if is_single(run):
        lines = first_headlines(run)
        warnings += [line for line in lines if line[0] in TROUBLES]
        lines = [line for line in lines if line[0] not in TROUBLES] + _evidence(run)
        table = None if scenario else point_table(run, (), 0.95, 1)
        size = [time_text(each["simulated_ns"]) + " simulated" for each in _first_row_of_runs(run)]
    else:
        with suppress(NotRecorded):
            warnings += study_troubles(run, scenario) if scenario is not None else []
        table = sobol_table(run, (), 0.95) or point_table(
            run, (), 0.95, _CARD_POINTS, default_metrics
        )
        size = [plural(len(run.settings), "point"), plural(len(results_of(run).by_place), "run")]
    digest = f"digest {run.digest[:8]}" if run.digest else ""
    return Card(
        title=str(run.manifest["scenario"]["name"]) if scenario is None else title_of(scenario),
        verdict=verdict,
        reservation=concessions(run),
        answer=" ".join(answer(run)),
        warnings=warnings,
        lines=lines,
        table=table,
        footer=join(*size, f"seed {run.manifest['seed']}", digest, by=", "),
    )


def _first_row_of_runs(run: Run) -> list[dict[str, int]]:
    """Return the first row of the `runs` table in a list, or [] if it was not recorded."""
    with suppress(NotRecorded):
        return run.table("runs").head(1).collect().to_dicts()
    return []


def _evidence(run: Run) -> list[tuple[str, str]]:
    """Return (outcome, text) for the lines of a run's verdict, the worst first."""
    lines = [(line.outcome, line_text(line)) for line in verdict_lines(run)]
    rest = len(lines) - _CARD_EVIDENCE
    more = [("", f"{plural(rest, 'more line')} in verdict.lines")] if rest > 0 else []
    return [*lines[:_CARD_EVIDENCE], *more]
