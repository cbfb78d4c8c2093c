"""The commands `show` and `compare`, and the printing of results."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from string import ascii_uppercase
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console

import sim
from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import join, plural
from sim.cli import options
from sim.cli.answers import print_answer, print_card, print_table, screen_for
from sim.cli.consent import NoCode, ask_for_consent
from sim.cli.exit_codes import UsageError, command_line, print_error, with_exit_code
from sim.cli.scenarios import find
from sim.cli.terminal import COLOURS, console, print_data, print_hanging

if TYPE_CHECKING:
    import polars as pl

    from sim.monitor.verdict import VerdictLine
    from sim.record.folder.runs import Run
    from sim.scenario.model import Scenario

app = typer.Typer()
ROWS = 40
"""The most points that a printed table shows."""
_FEW_LINES = 3
_THE_REST = "for details, run `creto-sim show` on the folder below"
_Causes = Annotated[
    bool,
    typer.Option(
        "--causes",
        help="Test the suspects of a run by repeating it without them, however long that takes, "
        "and store the result with the run.",
    ),
]
TROUBLE_STYLES = {
    "forked": "red",
    "halted": "red",
    "stalled": "yellow",
    "stranded": "red",
    "unserved": "red",
    "overloaded": "yellow",
}


def print_glance(screen: Console, run: sim.Result, scenario: Scenario | None) -> None:
    """Print the answer of a run or study that has just ended, its troubles and its main figures."""
    from sim.analysis.results import is_single, shown_replicate
    from sim.analysis.story.answer import answer, answer_of
    from sim.analysis.story.headlines import Headlines

    if scenario is None or not any(result.tables for result in run.results):
        return
    if is_single(run) and (stored := shown_replicate(run)) is not None:
        lines = Headlines(run, scenario.points()[0].scenario, stored.result)
        _print_answer(screen, answer_of(lines, stored))
        _print_labelled(screen, lines.at_a_glance())
    else:
        _print_answer(screen, answer(run))
        print_study_troubles(screen, run, scenario)


def _print_answer(screen: Console, sentences: Sequence[str]) -> None:
    if sentences:
        print_hanging(screen, "", " ".join(sentences), "bold")


def print_study_troubles(screen: Console, run: Run, scenario: Scenario | None) -> None:
    """Print in how many runs of a study the chain forked, halted, stalled or was overloaded."""
    from sim.analysis.story.troubles import study_troubles

    if scenario is not None:
        _print_labelled(screen, study_troubles(run, scenario))


def _print_labelled(screen: Console, lines: Sequence[tuple[str, str]]) -> None:
    for label, text in lines:
        print_hanging(screen, f"{label:<14}", text, TROUBLE_STYLES.get(label))


def print_verdict(screen: Console, outcome: sim.Result) -> None:
    """Print each expectation that was not met, a count of the others, and the verdict.

    The last line has the time and memory that the run took, and its digest.
    """
    from sim.analysis.story.expectations import with_remarks
    from sim.analysis.story.overview import ENDINGS
    from sim.monitor.verdict import tally

    verdict = outcome.verdict
    is_one = len(outcome.results) == 1
    lines = with_remarks(verdict.lines, outcome.results[0].metrics) if is_one else verdict.lines
    # The few lines of a small study say how many runs met it, which no count replaces.
    is_small_study = len(outcome.results) > 1 and len(lines) <= _FEW_LINES
    always = range(len(lines)) if is_small_study else verdict.remarked
    shown = [line for at, line in enumerate(lines) if at in always or line.outcome != "met"]
    met = len(lines) - len(shown)
    if verdict.points and len(shown) > ROWS:
        shown = [line for line in shown if line.outcome == verdict.outcome][:ROWS]
    _print_lines(screen, shown, wrapped=screen.is_terminal)
    if left := len(lines) - met - len(shown):
        screen.out(f"{plural(left, 'more line')} in summary.json", style="dim")
    if verdict.points:
        screen.out(f"points: {tally([each.outcome for each in verdict.points])}; the worst decides")
    count = f"met: {plural(met, 'other expectation' if shown else 'expectation')}"
    screen.out(join(count if met and not verdict.points else "", _THE_REST, by="; "))
    ending = "" if outcome.state == "complete" else f" (the run {ENDINGS[outcome.state]})"
    screen.out(f"verdict: {verdict.outcome}{ending}", style=f"bold {COLOURS[verdict.outcome]}")
    peak_bytes = max((result.peak_memory_bytes for result in outcome.results), default=0)
    digest = outcome.digest or ""
    taken = join(
        f"{outcome.wall_ns / 1e9:.1f} s wall clock",
        f"{outcome.cpu_ns / 1e9:.1f} s of CPU",
        f"{peak_bytes / 2**20:,.0f} MiB of memory" if peak_bytes else "",
        f"run digest {digest[:16]}" if any(r.tables for r in outcome.results) else "",
        by=", ",
    )
    screen.out(taken, style="dim")


def _print_lines(screen: Console, lines: Sequence[VerdictLine], *, wrapped: bool) -> None:
    """Print lines of a verdict, wrapped to the screen or whole for programs that read them.

    Wrapped lines have the titles of the metrics, and whole lines their names.
    """
    from sim.analysis.story.expectations import line_text

    for line in lines:
        if wrapped:
            print_hanging(screen, f"{line.outcome}: ", line_text(line), COLOURS.get(line.outcome))
        else:
            screen.out(str(line))


def supervision_line(supervision: Mapping[str, int]) -> str:
    """Return how many workers a study had, how busy they were, and what went wrong with them."""
    died = supervision["workers_died"]
    overdue = supervision["units_overdue"]
    return join(
        plural(supervision["workers"], "worker"),
        f"busy {supervision['occupancy_ppm'] / 10_000:.1f} % of the time",
        f"{plural(supervision['units_run'], 'run')} simulated",
        f"{supervision['units_kept']:,} kept from before" if supervision["units_kept"] else "",
        f"{plural(died, 'worker')} lost" if died else "",
        f"{overdue} over the time limit" if overdue else "",
        by=", ",
    )


@app.command(epilog="Example: creto-sim show seven_nodes --set quorum.initial_level=1")
@with_exit_code
def show(
    scenario: Annotated[
        str,
        typer.Argument(metavar="SCENARIO|RUN", help="A scenario, or the folder of a result."),
    ],
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: options.Replicates = None,
    metric: options.MetricNames = None,
    confidence: options.Confidence = 0.95,
    csv: options.Csv = False,
    json: options.RowsJson = False,
    whole: options.Whole = False,
    table_: Annotated[
        str | None,
        typer.Option(
            "--table",
            metavar="NAME",
            help="With --csv or --json: a recorded table, such as blocks, or a frame of a search.",
        ),
    ] = None,
    causes: _Causes = False,
    no_code: NoCode = False,
) -> None:
    """Print the answer in the folder of any result, or a scenario with its defaults.

    A run has its answer, all its figures and every expectation. A study has means over the
    replicates of each point, with confidence intervals. --csv and --json print one row for each
    replicate instead, with its settings and metrics; times are in seconds and shares in per cent. A
    scenario is printed with its `extends` and overrides resolved.
    """
    screen = screen_for(csv, json)
    if table_ is not None and (whole or not (csv or json)):
        raise UsageError("--table needs --csv or --json, without --whole")
    if causes or no_code:
        _test_suspects(Path(scenario), test=causes, no_code=no_code)
    if csv or json or whole or Path(scenario).is_dir() or Path(scenario).name == "latest":
        found = sim.open(scenario)
        # The folder of `resilience` holds an answer, and is also a study.
        is_run = isinstance(found, sim.Result) or Path(scenario, "manifest.json").is_file()
        run = sim.open_run(found.path or scenario) if is_run else None
        if set_ or seed is not None or replicates is not None:
            print_error("creto-sim: --set, --seed and --replicates are ignored for a result")
        if metric and run is None:
            raise UsageError(f"--metric is for runs and studies; this folder is of `{found.kind}`")
        if whole:
            print_answer(found, csv, True)
        elif run is not None and (csv or json) and table_ != "resilience":
            _print_frame(run.frame(table_, metrics=metric or (), empty=True), csv)
        elif csv or json:
            _print_frame(found.frame(table_), csv)
        else:
            if not isinstance(found, sim.Result):
                print_card(screen, found.card())
            if run is not None:
                _show_run(run, metric or (), confidence)
        return
    from sim.scenario.loading.load import load_scenario

    _print_yaml(load_scenario(find(scenario), set_ or (), seed, replicates).to_yaml())


def _print_yaml(text: str) -> None:
    if sys.stdout.isatty():
        from rich.syntax import Syntax

        console().print(Syntax(text, "yaml", background_color="default"))
    else:
        print_data(text)


def _test_suspects(path: Path, *, test: bool, no_code: bool) -> None:
    """Test the suspects of the replicates that `show` describes, if the user allows their code."""
    from sim.analysis.results import shown_replicate
    from sim.record.folder.stored_scenario import check_simulated

    if not (path / "manifest.json").is_file() and path.name != "latest":
        raise UsageError(f"{path}: --causes and --no-code need the folder of a run or a study")
    run = sim.open_run(path)
    ask_for_consent(run.path, no_code)
    if not test or (shown := shown_replicate(run)) is None:
        return
    check_simulated(run)
    places = {(shown.result.point, shown.result.replicate)}
    if len(run.settings) == 1 and (0, 0) in run.replicates():
        places.add((0, 0))
    for place in sorted(places):
        run.diagnosis(*place, test=True, progress=print_error)


def _print_frame(frame: pl.DataFrame, csv: bool) -> None:
    from sim.analysis.frames import csv_text

    print_data(csv_text(frame) if csv else frame.write_json() + "\n")


def _show_run(run: Run, metrics: Sequence[str], confidence: float) -> None:
    from sim.analysis.results import is_single, readable_scenario
    from sim.analysis.story.answer import answer
    from sim.analysis.story.expectations import verdict_lines
    from sim.analysis.story.overview import (
        checkpoint_count,
        first_directory_lines,
        first_headlines,
        left_out,
        sobol_table,
    )

    screen = console()
    screen.out(f"{run.path}: {run.state}, {run.verdict}")
    _print_answer(screen, answer(run))
    if "error" in run.manifest:
        screen.out(run.manifest["error"])
    if saved := checkpoint_count(run):
        screen.out(f"{plural(saved, 'checkpoint')} to resume from")
    if not is_single(run):
        print_study_troubles(screen, run, readable_scenario(run))
    if len(run.settings) == 1 and (lines := first_headlines(run)):
        if not is_single(run):
            screen.out("replicate 0:", style="dim")
        _print_labelled(screen, lines)
    for line in first_directory_lines(run) if len(run.settings) == 1 else ():
        print_hanging(screen, "", line)
    expectations = verdict_lines(run)
    shown = expectations[:ROWS] if len(run.settings) > 1 else expectations
    _print_lines(screen, shown, wrapped=True)
    if left := len(expectations) - len(shown):
        screen.out(f"{plural(left, 'more line')} in summary.json", style="dim")
    # The table of a single run would only repeat the values of its expectations.
    if metrics or not is_single(run) or run.state != "complete" or left_out(run):
        print_points(screen, run, metrics, confidence)
    if (indices := sobol_table(run, metrics, confidence)) is not None:
        print_table(screen, indices, len(indices.heads))


def print_points(screen: Console, run: Run, metrics: Sequence[str], confidence: float) -> None:
    """Print the means of each point, and what is missing from them."""
    from sim.analysis.story.overview import ENDINGS, left_out, point_table

    print_table(screen, point_table(run, metrics, confidence, ROWS), 4)
    for line in left_out(run):
        screen.out(line)
    if ended := ENDINGS.get(run.state):
        screen.out(f"the run {ended}; {command_line('resume', run.path)} runs what is missing")


@app.command(epilog="Example: creto-sim compare results/a/latest results/b/latest")
@with_exit_code
def compare(
    a: Annotated[Path, typer.Argument(metavar="A", help="A run or study.")],
    b: Annotated[Path, typer.Argument(metavar="B", help="Another one.")],
    more: Annotated[
        list[Path] | None,
        typer.Argument(metavar="[C]...", help="Further ones, each compared with A."),
    ] = None,
    metric: options.MetricNames = None,
    confidence: options.Confidence = 0.95,
    csv: options.Csv = False,
    json: options.RowsJson = False,
    whole: options.Whole = False,
) -> int:
    """Compare runs or studies with the same seed by their paired differences, point by point.

    The command warns if different versions of creto-sim made them. The exit code is 3 if they
    have no measured metric in common.
    """
    screen = screen_for(csv, json)
    found = sim.compare(a, [b, *(more or ())], metric or (), confidence)
    card = found.card()
    if csv or whole:
        print_answer(found, csv, whole)
    elif json:
        print_card(screen, Card(title="", warnings=card.warnings))
        _print_frame(found.frame(), csv)
    else:
        # The card of a notebook has only the first differences.
        is_sweep = len(found.runs[1].settings) > 1
        points = found.point_tables().items()
        tables = [replace(each, title=name if is_sweep else "") for name, each in points]
        tables.append(TextTable((), (), notes=list(found.notes())))
        for side, run in zip(ascii_uppercase, found.runs, strict=False):
            screen.out(f"{side}: {run.path} ({run.state})")
        for lines, style in ((card.lines, None), (card.warnings, "yellow")):
            for label, text in lines:
                print_hanging(screen, f"{label}: ", text, style)
        print_card(screen, Card(title="", more_tables=tables))
    return found.exit_code
