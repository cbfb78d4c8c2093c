"""The commands that read stored runs, and how results are printed."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.measure import Measurement
from rich.table import Column, Table
from rich.text import Text

from sim.cli import options
from sim.cli.exit_codes import (
    INCONCLUSIVE,
    MET,
    command_line,
    with_exit_code,
)
from sim.cli.scenarios import find
from sim.cli.terminal import (
    COLOURS,
    amount,
    console,
    figures,
    interval,
    join,
    percent,
    plural,
    print_data,
    print_hanging,
    rounded,
    table,
)

if TYPE_CHECKING:
    from sim.analysis.compare import Comparison, Difference
    from sim.analysis.results import PointRow, Results
    from sim.analysis.sweep_axes import Study
    from sim.engine.run import RunOutcome
    from sim.record.runs import ReplicateResult, Run
    from sim.scenario.model import Scenario

app = typer.Typer()
ROWS = 40
"""Points that a table shows; the datasets have all."""
ENDINGS = {
    "died": "died",
    "interrupted": "was interrupted",
    "failed": "did not finish",
    "paused": "is paused",
}
"""By the state of a run that is not complete: the end of a sentence that begins with "the run"."""
TROUBLE_STYLES = {"forked": "red", "halted": "red", "stalled": "yellow", "overloaded": "yellow"}


def _print_headlines(
    screen: Console, run: Run, scenario: Scenario, result: ReplicateResult
) -> None:
    """Print what went wrong in a replicate, then its throughput, outcomes and latency."""
    from sim.analysis.headlines import headlines

    _print_labelled(screen, headlines(run, scenario, result))


def _print_study_troubles(screen: Console, run: Run, scenario: Scenario | None) -> None:
    """Print in how many runs of a study the chain forked, halted, stalled or was overloaded."""
    from sim.analysis.headlines import study_headlines

    if scenario is not None:
        _print_labelled(screen, study_headlines(run, scenario))


def _print_labelled(screen: Console, lines: Sequence[tuple[str, str]]) -> None:
    for label, text in lines:
        print_hanging(screen, f"{label:<14}", text, TROUBLE_STYLES.get(label))


def print_verdict(screen: Console, outcome: RunOutcome) -> None:
    """Print the verdict, its lines, and the time and memory that the run took."""
    from sim.monitor.verdict import tally

    verdict = outcome.verdict
    shown = list(verdict.lines)
    if verdict.points and len(shown) > ROWS:
        shown = [line for line in shown if line.outcome == verdict.outcome][:ROWS]
    if screen.is_terminal:
        texts = (Column(head, ratio=1, overflow="fold") for head in ("expected", "found"))
        lines = table(Column("", no_wrap=True), *texts)
        for line in shown:
            mark = Text(line.outcome, style=COLOURS.get(line.outcome, ""))
            lines.add_row(mark, line.expectation, line.found)
        screen.print(lines)
    else:
        for line in shown:
            screen.out(str(line))
    if left := len(verdict.lines) - len(shown):
        screen.out(f"{plural(left, 'more line')} in summary.json", style="dim")
    if verdict.points:
        screen.out(f"points: {tally([each.outcome for each in verdict.points])}; the worst decides")
    ending = "" if outcome.state == "complete" else f" (the run {ENDINGS[outcome.state]})"
    screen.out(f"verdict: {verdict.outcome}{ending}", style=f"bold {COLOURS[verdict.outcome]}")
    peak_bytes = max((result.peak_memory_bytes for result in outcome.results), default=0)
    taken = join(
        f"{outcome.wall_ns / 1e9:.1f} s wall clock",
        f"{outcome.cpu_ns / 1e9:.1f} s of CPU",
        f"{peak_bytes / 2**20:,.0f} MiB at most" if peak_bytes else "",
        f"run digest {outcome.digest[:16]}" if any(r.tables for r in outcome.results) else "",
        by=", ",
    )
    screen.out(taken, style="dim")


def supervision_line(supervision: Mapping[str, int]) -> str:
    """Return how many workers a study had, how busy they were, and what went wrong with them.

    A worker is busy while it runs a unit.
    """
    died, overdue = supervision["workers_died"], supervision["units_overdue"]
    return join(
        plural(supervision["workers"], "worker"),
        f"busy {supervision['occupancy_ppm'] / 10_000:.1f} % of the time",
        f"{plural(supervision['units_run'], 'run')} here",
        f"{supervision['units_kept']:,} kept" if supervision["units_kept"] else "",
        f"{plural(died, 'worker')} lost" if died else "",
        f"{overdue} over time" if overdue else "",
        by=", ",
    )


@app.command(epilog="Example: creto-sim show seven_nodes --set quorum.initial_level=1")
@with_exit_code
def show(
    scenario: Annotated[
        str,
        typer.Argument(
            metavar="SCENARIO|RUN", help="A scenario, or the directory of a run or study."
        ),
    ],
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: options.Replicates = None,
    metric: options.MetricNames = None,
    confidence: options.Confidence = 0.95,
) -> None:
    """Print a scenario with all defaults, or the results of a run.

    Parents and overrides of the scenario are resolved. Results are printed point by point: means
    over the replicates, with intervals.
    """
    if Path(scenario).is_dir():
        _show_run(Path(scenario), metric or (), confidence)
        return
    from sim.scenario.load import load_scenario

    text = load_scenario(find(scenario), set_ or (), seed, replicates).to_yaml()
    if sys.stdout.isatty():
        from rich.syntax import Syntax

        console().print(Syntax(text, "yaml", background_color="default"))
    else:
        print_data(text)


def _show_run(path: Path, metrics: Sequence[str], confidence: float) -> None:
    from sim.analysis.sweep_axes import Study, is_sobol
    from sim.record.runs import open_run
    from sim.settings.errors import ScenarioErrors

    run = open_run(path)
    screen = console()
    screen.out(f"{run.path}: {run.state}, {run.verdict}")
    if "error" in run.manifest:
        screen.out(run.manifest["error"])
    if saved := len(list(run.path.glob("checkpoints/*/world"))):
        screen.out(f"{plural(saved, 'checkpoint')} to go on from")
    if not _is_single(run):
        _print_study_troubles(screen, run, _stored_scenario(run))
    if len(run.settings) == 1:
        _print_stored_headlines(screen, run)
    _print_points(screen, run, metrics, confidence)
    if len(run.settings) == 1:
        _print_directory(screen, run)
    try:
        study = Study(run, metrics, confidence)
    except (ScenarioErrors, OSError):  # of another version: its points are all that can be read
        return
    if is_sobol(study):
        _print_indices(screen, study, confidence)


def _stored_scenario(run: Run) -> Scenario | None:
    """Return the scenario of a run; None if it is of a version that this one cannot read."""
    from sim.scenario.load import load_scenario
    from sim.settings.errors import ScenarioErrors

    try:
        return load_scenario(run.path / "scenario.yaml")
    except (ScenarioErrors, OSError):
        return None


def _print_stored_headlines(screen: Console, run: Run) -> None:
    """Print the headlines of a run's first replicate, if it is whole and can be read."""
    from sim.analysis.results import results_of

    stored = results_of(run).by_place.get((0, 0))
    if stored is not None and (scenario := _stored_scenario(run)) is not None:
        if not _is_single(run):
            screen.out("replicate 0:", style="dim")
        _print_headlines(screen, run, scenario, stored.result)


def _print_directory(screen: Console, run: Run) -> None:
    """Print the state of the first replicate's agent directory, if it has one."""
    from sim.analysis.directory import hot_hosts, table_state
    from sim.analysis.results import results_of

    stored = results_of(run).by_place.get((0, 0))
    if stored is None or not stored.result.metrics.get("lookups"):
        return
    state = table_state(stored.result.metrics)
    if state is not None:
        screen.out(state)
    step_s = 1
    if "flows" in stored.result.tables:
        from sim.record.stored_scenario import recorded_scenario

        step_s = recorded_scenario(run).points()[0].scenario.record.step_s
        step_s = min(step_s, -(-stored.result.simulated_ns // 10**9))
    when = "at most" if step_s == 1 else f"in its busiest {step_s:,} s"
    named = ", ".join(
        f"{host.node} ({host.share_ppm / 10_000:.2f} %, {host.peak_per_s:,} a second {when})"
        for host in hot_hosts(run, 0, 0, step_s=step_s)
    )
    print_hanging(screen, "", f"hottest hosts of the registry: {named}")


def _print_points(screen: Console, run: Run, metrics: Sequence[str], confidence: float) -> None:
    """Print the means of each point; without `metrics`, of those that the scenario names."""
    from sim.analysis.results import metric_of, overview, results_of

    chosen = [metric_of(name) for name in metrics or _default_metrics(run)]
    rows = overview(run, [metric.name for metric in chosen], confidence)
    if not metrics:
        chosen = [m for m in chosen if any(row.means[m.name] is not None for row in rows)]
    results = results_of(run)
    if results.by_place or not _is_single(run):
        _print_point_table(screen, rows, [metric.name for metric in chosen], confidence, results)
    for (point, number), why in sorted(results.damaged.items()):
        screen.out(f"point {point}, replicate {number} is left out: {why}")
    if ended := ENDINGS.get(run.state):
        screen.out(f"the run {ended}; {command_line('resume', run.path)} runs what is missing")


def _default_metrics(run: Run) -> Sequence[str]:
    """Return the metrics that the scenario names, or the headlines."""
    from sim.analysis.results import HEADLINES, metrics_asked

    scenario = _stored_scenario(run)
    return HEADLINES if scenario is None else metrics_asked(scenario)[:4]


def settings_cell(settings: Sequence[tuple[str, str]]) -> Text:
    """Return the values that a point sets, each with the last part of its path."""
    named = []
    for path, value in settings:
        parts = path.split(".")
        name = ".".join(parts[-2:] if parts[-1].isdigit() else parts[-1:])
        named.append(f"{name} {value}")
    return Text(", ".join(named) or "-")  # a Text, for lists in brackets are no markup


def _fitting(
    screen: Console, names: Sequence[str], draw: Callable[[Sequence[str]], Table]
) -> Iterator[Table]:
    """Yield tables with a column a name; each as wide as the screen at most, if that can be."""
    wide = screen.options.update(max_width=2 * screen.width)
    begin = 0
    for end in range(1, len(names) + 1):
        more = draw(names[begin : end + 1])
        full = Measurement.get(screen, wide, more).maximum > screen.width
        if end == len(names) or full:
            yield draw(names[begin:end])
            begin = end


def _print_point_table(
    screen: Console,
    rows: Sequence[PointRow],
    names: Sequence[str],
    confidence: float,
    results: Results,
) -> None:
    """Print one row a point: settings, verdicts, replicates, means with intervals."""
    from sim.analysis.results import metric_of, plain_name

    def draw(chosen: Sequence[str]) -> Table:
        heads = figures("runs", *(plain_name(metric_of(name)) for name in chosen))
        settings = Column("settings", overflow="fold", max_width=screen.width // 3)
        points = table(*figures("point"), settings, "verdicts", *heads)
        for row in rows[:ROWS]:
            verdicts = ", ".join(f"{count} {word}" for word, count in sorted(row.verdicts.items()))
            runs = f"{row.replicates}" + (f" (-{row.missing})" if row.missing else "")
            means = [_mean(row, name, results.mark(row.point, name)) for name in chosen]
            points.add_row(
                f"{row.point}", settings_cell(row.settings), verdicts or "none", runs, *means
            )
        return points

    for points in _fitting(screen, names, draw) if names else [draw(names)]:
        screen.print(points)
    notes = [f"mean ± half of the {percent(confidence)} interval (Student's t) over replicates"]
    if any(row.missing for row in rows):
        notes.append("(-n): replicates that are not whole")
    if any(row.unmeasured[name] and row.means[name] for row in rows for name in names):
        notes.append("[n]: replicates with a value, where not all had one; the others are left out")
    if len(rows) > ROWS:
        notes.append(f"{plural(len(rows) - ROWS, 'more point')} in the datasets")
    for note in notes:
        print_hanging(screen, "", note, "dim")


def _mean(row: PointRow, name: str, note: str) -> str:
    from sim.analysis.formatting import quantity

    mean = row.means[name]
    if mean is None:
        return note or "-"
    half = f" ± {quantity(name, mean.half_width)}" if mean.n > 1 else ""
    return (
        note
        + quantity(name, mean.estimate)
        + half
        + (f" [{mean.n}]" if row.unmeasured[name] else "")
    )


def _print_indices(screen: Console, study: Study, confidence: float) -> None:
    """Print the Sobol indices of each metric, the most important setting first."""
    from sim.analysis.stats.sensitivity import sobol_of
    from sim.record.runs import RunError

    indices = table("metric", "setting", *figures("by itself", "in all"))
    for metric in study.metrics:
        try:
            found = sobol_of(study.run, metric.name, confidence)
        except RunError as error:
            screen.out(f"{metric.name}: {error}", style="dim")
            continue
        for rank, row in enumerate(sorted(found, key=lambda each: -each.total.estimate)):
            cells = [f"{i.estimate:.2f} ± {i.half_width:.2f}" for i in (row.first, row.total)]
            indices.add_row("" if rank else metric.name, row.path, *cells)
    screen.print(indices)
    screen.out(
        "share of the metric's variance that a setting explains by itself, and takes part in "
        f"(Sobol), ± half of the {percent(confidence)} bootstrap interval",
        style="dim",
    )


@app.command(epilog="Example: creto-sim compare results/a/latest results/b/latest")
@with_exit_code
def compare(
    a: Annotated[Path, typer.Argument(metavar="A", help="A run or study.")],
    b: Annotated[Path, typer.Argument(metavar="B", help="Another one.")],
    metric: options.MetricNames = None,
    confidence: options.Confidence = 0.95,
) -> int:
    """Compare two runs or studies with the same seed: paired differences, point by point.

    Exits with 3 if they have no complete replicate in common.
    """
    from sim.analysis.compare import compare as compare_runs
    from sim.record.runs import open_run

    runs = open_run(a), open_run(b)
    found = compare_runs(*runs, metric or (), confidence)
    screen = console()
    for side, run in zip("AB", runs, strict=True):
        screen.out(f"{side}: {run.path} ({run.state})")
    points = dict.fromkeys(row.settings for row in found.differences)
    for settings in points:
        if len(points) > 1:
            screen.print(settings_cell(settings))
        _print_differences(screen, [row for row in found.differences if row.settings == settings])
    for note in _comparison_notes(found, confidence):
        print_hanging(screen, "", note, "dim")
    return MET if found.differences or found.equal else INCONCLUSIVE


def _print_differences(screen: Console, rows: Sequence[Difference]) -> None:
    """Print one row for each metric of a point with pairs that differ."""
    from sim.analysis.results import plain_name

    heads = (Column(h, justify="right", no_wrap=True) for h in ("pairs", "A", "B", "relative"))
    pairs, left, right, relative = heads
    differences = table("metric", pairs, left, right, *figures("B - A"), relative)
    for row in rows:
        unit = row.metric.unit
        differences.add_row(
            plain_name(row.metric),
            f"{row.difference.n}" + (f" (-{row.unmeasured})" if row.unmeasured else ""),
            row.marks[0] + amount(row.left_mean, unit),
            row.marks[1] + amount(row.right_mean, unit),
            interval(row.difference, unit),
            ""
            if row.relative is None
            else f"{'+' * (row.relative > 0)}{rounded(row.relative * 100, 2)} %",
            style="bold" if row.clear else "",
        )
    screen.print(differences)


def _comparison_notes(found: Comparison, confidence: float) -> list[str]:
    shown = [row for row in found.differences if row.difference.n > 1]
    notes = [
        f"{plural(found.pairs, 'pair')} of replicates with the same chance; B - A with half of the "
        f"{percent(confidence)} interval (Student's t)"
    ]
    if shown:
        missed = len(shown) * (1 - confidence)
        notes.append(
            f"bold: the interval leaves 0 out; of {plural(len(shown), 'interval')} about "
            f"{missed:.1f} miss by chance"
        )
    if len(shown) < len(found.differences):
        notes.append("a single pair has no interval: run both with more --replicates")
    if found.equal:
        are = "is" if found.equal == 1 else "are"
        notes.append(f"{plural(found.equal, 'metric')} {are} equal in every pair and not shown")
    if found.unpaired:
        are = "is" if found.unpaired == 1 else "are"
        notes.append(
            f"{plural(found.unpaired, 'replicate')} {are} whole on one side only and left out"
        )
    for side, points in (("A", found.left_only), ("B", found.right_only)):
        if points:
            notes.append(f"in {side} only: {plural(len(points), 'point')}")
    if any(row.unmeasured for row in found.differences):
        notes.append("(-n): pairs where one side had nothing to measure; they are left out")
    return [*notes, *found.caveats]


def _is_single(run: Run) -> bool:
    """Return whether a run has one replicate of one point: nothing to compare, or to average."""
    return len(run.settings) == 1 and run.manifest["replicates"] == 1 and len(run.replicates()) <= 1
