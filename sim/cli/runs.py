"""Runs and studies: run a scenario, resume, show, compare and verify what it left."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, get_args

import typer
from rich.box import ROUNDED
from rich.console import Console, Group
from rich.measure import Measurement
from rich.panel import Panel
from rich.table import Column, Table
from rich.text import Text

from sim.cli import options
from sim.cli.exit_codes import (
    FAILED,
    INCONCLUSIVE,
    INTERNAL,
    MET,
    USAGE,
    UsageError,
    command_line,
    invocation,
    print_error,
    with_exit_code,
)
from sim.cli.progress import run_progress, study_progress
from sim.cli.scenarios import find, load, print_found, size_of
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
    from sim.engine.run import RunOutcome
    from sim.record.runs import ReplicateResult, Run
    from sim.scenario.model import Scenario
    from sim.study.compare import Comparison, Difference
    from sim.study.overview import PointRow, Results
    from sim.study.swept import Study

app = typer.Typer()

ROWS = 40
"""Points that a table shows; the datasets have all."""
ENDINGS = {"died": "died", "interrupted": "was interrupted", "failed": "did not finish"}
"""By the state of a run that is not complete: the end of a sentence that begins with "the run"."""
TROUBLE_STYLES = {"forked": "red", "halted": "red", "stalled": "yellow", "overloaded": "yellow"}
HASH_SEED = "4211"
"""PYTHONHASHSEED of a run that verifies another: fixed, and unlike the usual random or zero one."""


@app.command(epilog="Example: creto-sim run million_agents --set duration='30 s' --seed 7")
@with_exit_code
def run(
    scenario: options.ScenarioFile,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: options.Replicates = None,
    detail: Annotated[
        str | None,
        typer.Option(metavar="LEVEL", help="Tables to keep: rounds, blocks or messages."),
    ] = None,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    time_limit: options.TimeLimit = None,
    attempts: options.Attempts = 3,
    ignore_memory: Annotated[
        bool,
        typer.Option(
            "--ignore-memory", help="Run even if the estimate is far above this machine's memory."
        ),
    ] = False,
    quiet: options.Quiet = False,
) -> int:
    """Run a scenario and print its verdict.

    The first and the last line printed are the path of the run. Ctrl-C stops within two simulated
    seconds and leaves a run that is marked as interrupted; a second Ctrl-C stops at once.

    Sweeps and replicates run on all cores; datasets and digests are the same on any number of
    workers. `creto-sim resume` finishes a run that ended early.
    """
    from sim.engine.run import Detail
    from sim.engine.run import run as simulate
    from sim.record.runs import open_run
    from sim.study.sweep import WorkerPool, run_study

    asked = options.workers_of(workers, scheduler, time_limit, attempts)
    loaded = load(scenario, set_, seed, replicates)
    if not ignore_memory:
        _refuse_too_large(loaded)
    if detail not in (None, *get_args(Detail)):
        raise UsageError(f"--detail {detail}: one of {', '.join(get_args(Detail))}")
    recorded: dict[str, Any] = {"detail": detail, "command": invocation()}
    screen = console()

    def introduce(path: Path) -> None:
        screen.out(path)
        print_found(screen, scenario)
        print_banner(screen, loaded)

    if loaded.sweep is not None or loaded.replicates > 1 or asked != WorkerPool():
        return _supervise(
            lambda **display: run_study(loaded, out, workers=asked, **recorded, **display),
            quiet,
            introduce,
        )
    if quiet:
        outcome = simulate(loaded, out, **recorded)
        print(outcome.path)
        return outcome.exit_code
    with run_progress(screen) as status:
        outcome = simulate(
            loaded, out, progress=status, phase=status.phase, started=introduce, **recorded
        )
    if outcome.results:
        _print_headlines(screen, open_run(outcome.path), loaded, outcome.results[0])
    print_verdict(screen, outcome)
    _print_end(screen, outcome, loaded)
    return outcome.exit_code


def _refuse_too_large(scenario: Scenario) -> None:
    """Raise UsageError for a run whose estimated memory is far above this machine's."""
    from sim.scenario.estimate import memory_excess

    if (excess := memory_excess(scenario)) is not None:
        raise UsageError(f"{excess}; --ignore-memory runs it anyway")


@app.command(epilog="Example: creto-sim resume results/million_agents/latest")
@with_exit_code
def resume(
    run: options.RunFolder,
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    time_limit: options.TimeLimit = None,
    attempts: options.Attempts = 3,
    quiet: options.Quiet = False,
) -> int:
    """Finish a run or a study that ended early.

    Complete replicates are kept if their tables still have the recorded digests; the others go
    on from their checkpoints. These can run code: resume only runs that you trust.
    """
    from sim.study.sweep import resume_study

    asked = options.workers_of(workers, scheduler, time_limit, attempts)
    return _supervise(
        lambda **display: resume_study(run, workers=asked, **display), quiet, console().out
    )


def _supervise(
    study: Callable[..., RunOutcome], quiet: bool, introduce: Callable[[Path], None]
) -> int:
    """Run `study(progress=, started=)`, print its results, return its exit code."""
    from sim.record.runs import open_run
    from sim.study.workers import ExecutorLost

    screen = console()
    folders: list[Path] = []

    def started(path: Path) -> None:
        folders.append(path)
        if not quiet:
            introduce(path)

    try:
        if quiet:
            outcome = study(started=started)
            print(outcome.path)
            return outcome.exit_code
        with study_progress(screen) as status:
            outcome = study(progress=status, started=started)
    except ExecutorLost as error:
        remedy = f"; {command_line('resume', folders[0])} goes on" if folders else ""
        raise UsageError(f"{error}{remedy}") from None
    run = open_run(outcome.path)
    texts = (text for result in outcome.results for text in result.evidence)
    if own := next((text for text in texts if "AuthorError: " in text), None):
        # Its author has to mend the file: nothing is to be resumed.
        print_error(own.partition("AuthorError: ")[2])
        screen.out(outcome.path)
        return USAGE
    scenario = _stored_scenario(run)
    if _is_single(run):
        _print_stored_headlines(screen, run)
    else:
        _print_study_troubles(screen, run, scenario)
    print_verdict(screen, outcome)
    if not _is_single(run):
        screen.out(supervision_line(run.summary["supervision"]), style="dim")
        _print_points(screen, run, (), 0.95)
    if "error" in run.manifest:
        screen.out(f"not finished: {run.manifest['error']}")
    _print_end(screen, outcome, scenario)
    return outcome.exit_code


def _is_single(run: Run) -> bool:
    """Return whether a run has one replicate of one point: nothing to compare, or to average."""
    return len(run.settings) == 1 and run.manifest["replicates"] == 1 and len(run.replicates()) <= 1


def print_banner(screen: Console, scenario: Scenario) -> None:
    """Print what is about to run, in a box; without a terminal, as plain lines."""
    from sim.engine.untested import foreseen
    from sim.scenario.warnings import warnings_of

    warnings = [f"warning: {warning}" for warning in warnings_of(scenario)]
    warnings += [f"warning: {sentence}" for sentence in foreseen(scenario)]
    if not screen.is_terminal:
        for line in (f"{scenario.title}: {size_of(scenario)}", *warnings):
            screen.out(line)
        return
    body = [Text(scenario.question), Text(), Text(size_of(scenario), style="dim")]
    body += [Text(warning, style="yellow") for warning in warnings]
    title = Text(scenario.title, style="bold")
    screen.print(Panel(Group(*body), title=title, title_align="left", box=ROUNDED, padding=(0, 1)))


def _print_headlines(
    screen: Console, run: Run, scenario: Scenario, result: ReplicateResult
) -> None:
    """Print what went wrong in a replicate, then its throughput, outcomes and latency."""
    from sim.study.headlines import headlines

    _print_labelled(screen, headlines(run, scenario, result))


def _print_study_troubles(screen: Console, run: Run, scenario: Scenario | None) -> None:
    """Print in how many runs of a study the chain forked, halted, stalled or was overloaded."""
    from sim.study.headlines import study_headlines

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


def _print_end(screen: Console, outcome: RunOutcome, scenario: Scenario | None) -> None:
    from sim.scenario.estimate import compile_advice

    if scenario is not None and (advice := compile_advice(scenario, outcome.cpu_ns / 1e9)):
        screen.out(advice, style="yellow")
    if outcome.state != "complete":
        screen.out(f"to go on: {command_line('resume', outcome.path)}")
    screen.out(outcome.path)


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
        f"{plural(died, 'worker')} replaced" if died else "",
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
    from sim.record.runs import open_run
    from sim.settings.errors import ScenarioErrors
    from sim.study.swept import Study, is_sobol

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
    from sim.study.overview import results_of

    stored = results_of(run).by_place.get((0, 0))
    if stored is not None and (scenario := _stored_scenario(run)) is not None:
        if not _is_single(run):
            screen.out("replicate 0:", style="dim")
        _print_headlines(screen, run, scenario, stored.result)


def _print_directory(screen: Console, run: Run) -> None:
    """Print the state of the first replicate's agent directory, if it has one."""
    from sim.study.directory import hot_hosts, table_state
    from sim.study.overview import results_of

    stored = results_of(run).by_place.get((0, 0))
    if stored is None or not stored.result.metrics.get("lookups"):
        return
    state = table_state(stored.result.metrics)
    if state is not None:
        screen.out(state)
    step_s = 1
    if "flows" in stored.result.tables:
        from sim.study.replay import recorded_scenario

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
    from sim.study.overview import metric_of, overview, results_of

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
    from sim.study.overview import HEADLINES, metrics_asked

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
    from sim.study.overview import metric_of, plain_name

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
    from sim.study.report import quantity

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
    from sim.record.runs import RunError
    from sim.study.statistics.sensitivity import sobol_of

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
    from sim.record.runs import open_run
    from sim.study.compare import compare as compare_runs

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
    from sim.study.overview import plain_name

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


@app.command(epilog="Example: creto-sim verify results/smoke/latest")
@with_exit_code
def verify(run: options.RunFolder) -> int:
    """Run a finished run again in a fresh process and compare every digest.

    First the files are compared with the manifest; then the scenario runs again under another hash
    seed. Exits with 0 if every table is equal, with 1 and the first row that differs if not,
    and with 3 if a file of your own has changed since.
    """
    from sim.record.compare import check_digests, compare_digests
    from sim.record.machine import changed_versions
    from sim.record.own_files import changes
    from sim.record.runs import open_run

    first = open_run(run)
    if first.replay_of is not None:
        print_error(f"{run}: a replay; it was compared with its run when it was made, verify that")
        return INCONCLUSIVE
    if first.state != "complete":
        print_error(f"{run}: the run {first.standing}; only a complete run can be verified")
        return INCONCLUSIVE
    if edited := "\n".join(changes(first.path, first.manifest)):
        print_error(edited)
        return INCONCLUSIVE
    changed = check_digests(first)
    for difference in changed:
        print(f"file and manifest differ: {difference}")
    if changed:
        return FAILED
    other_versions = changed_versions(first.manifest["versions"])
    for name, (then, now) in other_versions.items():
        print(f"made with other versions: {name} {then[:16]}, here {now[:16]}")
    digests = first.digests()
    rows = sum(digest.rows for digest in digests.values())
    print(f"{len(digests)} tables, {rows:,} rows: files are what the manifest says")
    with tempfile.TemporaryDirectory(prefix="creto-sim-verify-") as folder:
        second = _run_again(first, Path(folder))
        if second is None:
            return INTERNAL
        differences = compare_digests(first, second)
        for difference in differences:
            print(f"runs differ: {difference}")
        if differences:
            if other_versions:
                print("digests are equal for equal versions only: see sim/docs/upgrading.md")
            return INCONCLUSIVE if other_versions else FAILED
    print(f"run again in a fresh process: every digest equal, {first.digest}")
    return MET


def _run_again(run: Run, folder: Path) -> Run | None:
    """Run the scenario of `run` in another process; return None, with its errors, if that fails."""
    from sim.record.runs import open_run

    scenario = run.path / "scenario.yaml"
    ended = subprocess.run(
        [sys.executable, "-m", "sim", "run", str(scenario), "--quiet", "--out", str(folder)],
        # The path has to come back as it is, whatever the terminal of this process can show.
        env={**os.environ, "PYTHONHASHSEED": HASH_SEED, "PYTHONIOENCODING": "utf-8"},
        capture_output=True,
        check=False,
        encoding="utf-8",
        errors="surrogateescape",
    )
    lines = ended.stdout.splitlines()
    if not lines or not Path(lines[-1]).is_dir():
        print_error(f"the second run failed with exit code {ended.returncode}:\n{ended.stderr}")
        return None
    return open_run(lines[-1])
