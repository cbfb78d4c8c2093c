"""The commands `show` and `compare`, and the printing of results."""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from string import ascii_uppercase
from typing import TYPE_CHECKING, Annotated, NamedTuple

import typer
from rich.console import Console

import sim
from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import join, plural
from sim.cli import options
from sim.cli.answers import print_answer, print_card, print_frame, print_table, screen_for
from sim.cli.consent import NoCode, Trust, with_consent
from sim.cli.exit_codes import UsageError, print_error, with_exit_code
from sim.cli.result_lines import print_labelled, print_lines, print_rates
from sim.cli.scenarios import find
from sim.cli.screenful import print_parts
from sim.cli.stored_runs import latest_run, names_only_runs, run_folder
from sim.cli.terminal import COLOURS, console, print_data, print_hanging
from sim.escapes import command_line
from sim.scenario.loading.run_folders import LATEST

if TYPE_CHECKING:
    from sim.monitor.verdict import VerdictLine
    from sim.scenario.model import Scenario

app = typer.Typer()
ROWS = 40
"""The most points that a printed table shows."""
_POINT_COLUMNS = 4
"""The columns that describe a point, before those of the metrics."""
_FEW_LINES = 3
_Causes = Annotated[
    bool,
    typer.Option(
        "--causes",
        help="Test each suspected cause by repeating the run without it, with no time limit, and "
        "store the findings with the run.",
    ),
]
_All = Annotated[
    bool,
    typer.Option("--all", help="Print the full result, even if it exceeds one screen."),
]


class Spent(NamedTuple):
    """The wall-clock time and the CPU time of some work."""

    wall_ns: int = 0
    cpu_ns: int = 0


def print_summary(
    screen: Console,
    run: sim.Result,
    scenario: Scenario | None,
    *,
    no_causes: bool = False,
    resume_hint: str = "",
) -> None:
    """Print the summary of a run or study that has just ended, and its verdict as the last line.

    `resume_hint` replaces the suggested commands if the run is unfinished.
    """
    from sim.analysis.results import is_single
    from sim.analysis.story.overview import left_out, point_table
    from sim.record.machine import cpu_time_ns

    wall_ns, cpu_ns = time.monotonic_ns(), cpu_time_ns()
    then = _print_status(screen, run, scenario, no_causes=no_causes)
    spent = Spent(time.monotonic_ns() - wall_ns, cpu_time_ns() - cpu_ns)
    if not is_single(run):
        _print_means(screen, point_table(run, (), 0.95, ROWS), is_sweep=len(run.settings) > 1)
        for line in left_out(run):
            screen.out(line)
        screen.out(supervision_line(run.summary["supervision"]), style="dim")
    if "error" in run.manifest:
        screen.out(f"not finished: {run.manifest['error']}")
    print_verdict(screen, run, spent, then if run.state == "complete" else [resume_hint])


def _print_status(
    screen: Console, run: sim.Result, scenario: Scenario | None, *, no_causes: bool
) -> list[str]:
    """Print what happened in the run, and return the lines that suggest the next commands."""
    from sim.analysis.results import is_single, shown_replicate
    from sim.analysis.story import summary
    from sim.analysis.story.headlines import Headlines
    from sim.record.folder.runs import ReadOnce

    has_tables = any(result.tables for result in run.results)
    if scenario is None or not has_tables or (stored := shown_replicate(run)) is None:
        return []

    def announce() -> None:
        screen.out("repeating the run to test the causes; --no-causes skips this", style="dim")

    of_point = scenario.points()[stored.result.point].scenario
    held = ReadOnce(run.path, run.manifest)
    lines = Headlines(held, of_point, stored.result, announce, False if no_causes else None)
    status = summary.status_lines(lines)
    if not is_single(run):
        status = summary.study_lines(run, scenario, stored) + status
    screen.out("")
    print_labelled(screen, status, summary.failures(lines.diagnosis))
    if is_single(run):
        screen.out("")
        print_rates(screen, summary.rates_table(lines))
    for note in summary.notes(lines):
        print_hanging(screen, "Note: ", note)
    diagnosis = lines.diagnosis
    is_untested = any(each.suspects for each in (*diagnosis.incidents, *diagnosis.shortfalls))
    path = _short_path(run.path)
    show = command_line("show", path, *["--causes"] * is_untested)
    return [f"Next: {show}", f"      {command_line('view', path)}"]


def _print_means(screen: Console, points: TextTable, *, is_sweep: bool) -> None:
    """Print the means of a study: a row for each point of a sweep, or else for each metric."""
    if is_sweep or not points.rows:
        return print_table(screen, points, _POINT_COLUMNS)
    rows = list(zip(points.heads, points.rows[0], strict=True))[_POINT_COLUMNS:]
    return print_table(screen, TextTable(("metric", "mean"), rows, 1, points.notes), 1)


def _short_path(run: Path) -> Path:
    """Return the link `latest` if it leads to this run, and otherwise the run's own path."""
    link = run.with_name(LATEST)
    return link if link.is_symlink() and link.resolve() == run.resolve() else run


def print_verdict(
    screen: Console, outcome: sim.Result, answering: Spent | None = None, then: Sequence[str] = ()
) -> None:
    """Print each unmet line, the names of the met checks, the cost, `then`, and the verdict.

    The cost is the run's time and memory. The times include those of `answering`, which may have
    repeated the run.
    """
    from sim.analysis.story.expectations import with_remarks
    from sim.analysis.story.terms import acceptance, further_runs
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
    print_lines(screen, shown, wrapped=screen.is_terminal)
    if left := len(lines) - met - len(shown):
        screen.out(f"{plural(left, 'more line')} in summary.json", style="dim")
    if verdict.points:
        screen.out(f"points: {tally([each.outcome for each in verdict.points])}")
    if met and not verdict.points:
        print_hanging(screen, "met: ", _met_text([line for line in lines if line not in shown]))
    for text in filter(None, (acceptance(outcome), further_runs(outcome))):
        screen.out(text)
    wall_ns, cpu_ns = answering or Spent()
    peak_bytes = max((result.peak_memory_bytes for result in outcome.results), default=0)
    digest = outcome.digest or ""
    taken = join(
        f"{(outcome.wall_ns + wall_ns) / 1e9:.1f} s wall clock",
        f"{(outcome.cpu_ns + cpu_ns) / 1e9:.1f} s of CPU",
        f"{peak_bytes / 2**20:,.0f} MiB of memory" if peak_bytes else "",
        f"run digest {digest[:16]}" if any(r.tables for r in outcome.results) else "",
        by=", ",
    )
    screen.out(taken, style="dim")
    for line in then:
        screen.out(line)
    screen.out(_verdict_text(outcome), style=f"bold {COLOURS[verdict.outcome]}")


def _met_text(lines: Sequence[VerdictLine]) -> str:
    """Name the checks among some lines, and count the expectations."""
    checks = [e.expectation for e in lines if e.check or e.expectation == "safety held"]
    stated = len(lines) - len(checks)
    return join(*checks, plural(stated, "expectation") if stated else "", by=", ")


def _verdict_text(outcome: sim.Result) -> str:
    """Return the verdict with its label, and with what a reader must not overlook beside it."""
    from sim.analysis.story.overview import ENDINGS
    from sim.analysis.story.terms import concessions

    verdict = outcome.verdict.outcome
    but = concessions(outcome)
    ending = "" if outcome.state == "complete" else f" (the run {ENDINGS[outcome.state]})"
    return join(f"verdict: {verdict}", but, by=", ") + ending


def supervision_line(supervision: Mapping[str, int]) -> str:
    """Return how many workers a study had, how busy they were, and what went wrong with them."""
    died = supervision["workers_died"]
    overdue = supervision["units_overdue"]
    return join(
        plural(supervision["workers"], "worker"),
        f"busy {supervision['occupancy_ppm'] / 10_000:.1f} % of the time",
        f"{plural(supervision['units_run'], 'run')} simulated",
        f"{supervision['units_kept']:,} reused" if supervision["units_kept"] else "",
        f"{plural(died, 'worker')} lost" if died else "",
        f"{overdue} over the time limit" if overdue else "",
        by=", ",
    )


@app.command(epilog="Example: creto-sim show seven_nodes --set quorum.initial_level=1")
@with_exit_code
def show(
    scenario: Annotated[
        str,
        options.scenario_argument("A scenario or a result folder.", "SCENARIO|RUN"),
    ],
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: options.Replicates = None,
    metric: options.MetricNames = None,
    confidence: options.Confidence = 0.95,
    csv: options.Csv = False,
    json: options.RowsJson = False,
    whole: options.Whole = False,
    latex: options.Latex = False,
    markdown: options.Markdown = False,
    table_: Annotated[
        str | None,
        typer.Option(
            "--table",
            metavar="NAME",
            help="With --csv or --json: a recorded table, such as blocks, or a search's frame.",
        ),
    ] = None,
    causes: _Causes = False,
    trust: Trust = False,
    no_code: NoCode = False,
    all_: _All = False,
) -> None:
    """Print a stored result, or a scenario with its defaults filled in.

    For a run, prints the summary, metrics and expectations; for a study, the mean over each point's
    replicates, with confidence intervals. Without --all, the output is trimmed to one screen, but
    warnings and missed expectations always appear. --csv and --json print one row per replicate,
    with times in seconds and shares in per cent. --latex and --markdown print a study's table of
    means. A scenario is printed with its `extends` and overrides resolved.
    """
    _check_one_form(latex, markdown, csv or json or whole)
    screen = screen_for(csv, json)
    if table_ is not None and (whole or not (csv or json)):
        raise UsageError("--table needs --csv or --json, without --whole")
    needs_result = causes or no_code or csv or json or whole or latex or markdown
    if needs_result or names_only_runs(Path(scenario)):
        scenario = str(run_folder(Path(scenario)))
    if causes or no_code:
        with_consent(lambda: _test_suspects(Path(scenario), test=causes), trust, no_code)
    is_folder = Path(scenario).is_dir() or Path(scenario).name == "latest"
    is_result = is_folder or needs_result
    if is_result and (set_ or seed is not None or replicates is not None):
        print_error("creto-sim: --set, --seed and --replicates are ignored for a result")
    if latex or markdown:
        study = sim.open_run(scenario)
        print_data((study.to_latex if latex else study.to_markdown)(metric or (), confidence))
        return
    if is_result:
        form = {"csv": csv, "json": json, "whole": whole, "in_full": all_ or causes}
        _show_folder(screen, scenario, metric or (), confidence, table_, **form)
        return
    from sim.scenario.loading.load import load_scenario

    _print_yaml(load_scenario(find(scenario), set_ or (), seed, replicates).to_yaml())
    if latest := latest_run(Path(scenario)):
        print_error(f"this is the scenario; for its latest run: {command_line('show', latest)}")


def _check_one_form(latex: bool, markdown: bool, is_data: bool) -> None:
    if latex + markdown + is_data > 1:
        raise UsageError("--latex and --markdown cannot be combined with another output format")


def _show_folder(
    screen: Console,
    folder: str,
    metrics: Sequence[str],
    confidence: float,
    table: str | None,
    *,
    csv: bool,
    json: bool,
    whole: bool,
    in_full: bool,
) -> None:
    """Print the result in a folder, in the form that the options of `show` ask for."""
    found = sim.open(folder)
    # The folder of `resilience` holds an answer, and is also a study.
    is_run = isinstance(found, sim.Result) or Path(folder, "manifest.json").is_file()
    run = sim.open_run(found.path or folder) if is_run else None
    if metrics and run is None:
        raise UsageError(f"--metric needs a run or a study, not a result of `{found.kind}`")
    if whole:
        print_answer(found, csv, True)
    elif run is not None and (csv or json) and table != "resilience":
        print_frame(run.frame(table, metrics=metrics, empty=True), csv)
    elif csv or json:
        print_frame(found.frame(table), csv)
    else:
        from sim.cli.shown import card_parts, run_parts

        parts = [] if isinstance(found, sim.Result) else [*card_parts(screen, found.card())]
        parts += [] if run is None else run_parts(screen, run, metrics, confidence)
        print_parts(screen, parts, in_full=in_full)


def _print_yaml(text: str) -> None:
    """Print YAML to stdout, with syntax highlighting on a terminal."""
    if sys.stdout.isatty():
        from rich.syntax import Syntax

        console().print(Syntax(text, "yaml", background_color="default"))
    else:
        print_data(text)


def _test_suspects(path: Path, *, test: bool) -> None:
    """Test the suspects of the replicates that `show` describes, if the user allows their code."""
    from sim.analysis.results import shown_replicate
    from sim.record.folder.stored_scenario import allowed_scenario, check_simulated

    if not (path / "manifest.json").is_file() and path.name != "latest":
        raise UsageError(f"{path}: --causes and --no-code need the folder of a run or a study")
    run = sim.open_run(path)
    allowed_scenario(run)
    if not test or (shown := shown_replicate(run)) is None:
        return
    check_simulated(run)
    places = {(shown.result.point, shown.result.replicate)}
    if len(run.settings) == 1 and (0, 0) in run.replicates():
        places.add((0, 0))
    for place in sorted(places):
        run.diagnosis(*place, test=True, progress=print_error)


@app.command(epilog="Example: creto-sim compare results/a/latest results/b/latest")
@with_exit_code
def compare(
    a: Annotated[Path, options.run_argument("A run, a study, or a scenario's latest run.", "A")],
    b: Annotated[Path, options.run_argument("The run or study to compare with A.", "B")],
    more: Annotated[
        list[Path] | None,
        options.run_argument("More runs or studies, each compared with A.", "[C]..."),
    ] = None,
    metric: options.MetricNames = None,
    confidence: options.Confidence = 0.95,
    csv: options.Csv = False,
    json: options.RowsJson = False,
    whole: options.Whole = False,
    latex: options.Latex = False,
    markdown: options.Markdown = False,
) -> int:
    """Compare runs or studies that share a seed, using paired differences at each point.

    Warns if the results come from different versions of creto-sim. Exits with 3 if they have no
    measured metric in common.
    """
    _check_one_form(latex, markdown, csv or json or whole)
    screen = screen_for(csv, json)
    found = sim.compare(a, [b, *(more or ())], metric or (), confidence)
    card = found.card()
    if latex or markdown:
        print_data(found.to_latex() if latex else found.to_markdown())
    elif csv or whole:
        print_answer(found, csv, whole)
    elif json:
        print_card(screen, Card(title="", warnings=card.warnings))
        print_frame(found.frame(), csv)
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
