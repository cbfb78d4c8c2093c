"""The commands `run` and `resume`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, get_args

import typer
from rich.box import ROUNDED
from rich.console import Console, Group
from rich.panel import Panel
from rich.text import Text

from sim.cli import options
from sim.cli.consent import NoCode, ask_for_consent
from sim.cli.exit_codes import (
    USAGE,
    UsageError,
    command_line,
    invocation,
    print_error,
    with_exit_code,
)
from sim.cli.results import (
    print_glance,
    print_points,
    print_verdict,
    supervision_line,
)
from sim.cli.scenarios import load, print_found, size_of
from sim.cli.terminal import (
    console,
)
from sim.escapes import printable
from sim.study.progress import run_progress, study_progress

if TYPE_CHECKING:
    from sim.engine.run import RunOutcome
    from sim.scenario.model import Scenario

app = typer.Typer()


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
    attempts: options.Attempts = options.ATTEMPTS,
    ignore_memory: Annotated[
        bool,
        typer.Option(
            "--ignore-memory", help="Run even if the estimate is far above this machine's memory."
        ),
    ] = False,
    quiet: options.Quiet = False,
) -> int:
    """Run a scenario, and print its answer and its verdict. `creto-sim show` prints the rest.

    The first and the last line of the output are the path of the run. Ctrl-C and SIGTERM save a
    checkpoint within two simulated seconds and leave the run marked as interrupted; a second Ctrl-C
    stops at once. `creto-sim resume` finishes a run that ended early.

    Sweeps and replicates run on all cores. Datasets and digests are the same with any number of
    workers.
    """
    from sim.engine.run import Detail
    from sim.engine.run import run as simulate
    from sim.study.runner import WorkerPool, run_study

    asked = options.workers_of(workers, scheduler, time_limit, attempts)
    loaded = load(scenario, set_, seed, replicates)
    if not ignore_memory:
        _refuse_too_large(loaded)
    if detail not in (None, *get_args(Detail)):
        raise UsageError(f"--detail {detail}: expected one of {', '.join(get_args(Detail))}")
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
            options.worker_words(workers, scheduler, time_limit, attempts),
        )
    if quiet:
        outcome, code = _until_stopped(lambda: simulate(loaded, out, **recorded))
        _print_quietly(outcome)
        return code
    with run_progress(screen, sparse=True) as status:
        recorded |= {"progress": status, "phase": status.phase, "started": introduce}
        outcome, code = _until_stopped(lambda: simulate(loaded, out, **recorded))
    print_glance(screen, outcome, loaded)
    print_verdict(screen, outcome)
    _print_end(screen, outcome, loaded)
    return code


def _until_stopped(work: Callable[[], RunOutcome]) -> tuple[RunOutcome, int]:
    """Return the outcome of `work` and the exit code, also if SIGTERM has stopped it."""
    from sim.engine.stopping import TERMINATED, Terminated

    try:
        outcome = work()
    except Terminated as stopped:
        outcome = stopped.outcome
        if outcome.state == "interrupted":
            return outcome, TERMINATED
    return outcome, outcome.exit_code


def _refuse_too_large(scenario: Scenario) -> None:
    """Raise UsageError for a run whose estimated memory is far above this machine's."""
    from sim.scenario.notes.estimate import memory_excess

    if (excess := memory_excess(scenario)) is not None:
        raise UsageError(f"{excess}; --ignore-memory runs it anyway")


@app.command(epilog="Example: creto-sim resume results/million_agents/latest")
@with_exit_code
def resume(
    run: options.RunFolder,
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    time_limit: options.TimeLimit = None,
    attempts: options.Attempts = options.ATTEMPTS,
    quiet: options.Quiet = False,
    no_code: NoCode = False,
) -> int:
    """Finish a run or a study that ended early.

    Complete replicates are kept if their tables still have the recorded digests. The others resume
    from their checkpoints. A checkpoint can execute code, so resume only runs that you trust.
    """
    from sim.record.folder.runs import check_resumable, open_run
    from sim.study.runner import resume_study

    asked = options.workers_of(workers, scheduler, time_limit, attempts)
    opened = open_run(run)
    check_resumable(opened)
    ask_for_consent(opened.path, no_code, checkpoints=True)
    return _supervise(
        lambda **display: resume_study(opened.path, workers=asked, **display),
        quiet,
        console().out,
        options.worker_words(workers, scheduler, time_limit, attempts),
    )


def _supervise(
    study: Callable[..., RunOutcome],
    quiet: bool,
    introduce: Callable[[Path], None],
    words: Sequence[str],
) -> int:
    """Run `study(progress=, started=)`, print its results, and return its exit code.

    `words` are the options that a later `resume` should repeat.
    """
    from sim.analysis.results import is_single, readable_scenario
    from sim.record.folder.runs import open_run
    from sim.study.workers import ExecutorLost

    screen = console()
    folders: list[Path] = []

    def started(path: Path) -> None:
        folders.append(path)
        if not quiet:
            introduce(path)

    try:
        if quiet:
            outcome, code = _until_stopped(lambda: study(started=started))
            _print_quietly(outcome, words)
            return code
        with study_progress(screen) as status:
            outcome, code = _until_stopped(lambda: study(progress=status, started=started))
    except ExecutorLost as error:
        remedy = f"; {_resume_hint(folders[0], words)}" if folders else ""
        raise UsageError(f"{error}{remedy}") from None
    run = open_run(outcome.path)
    texts = (text for result in outcome.results for text in result.evidence)
    if own := next((text for text in texts if "AuthorError: " in text), None):
        # The user's own class has failed. Resuming cannot help until the file is fixed.
        print_error(own.partition("AuthorError: ")[2])
        screen.out(outcome.path)
        return USAGE
    scenario = readable_scenario(run)
    print_glance(screen, outcome, scenario)
    print_verdict(screen, outcome)
    if not is_single(run):
        screen.out(supervision_line(run.summary["supervision"]), style="dim")
        print_points(screen, run, (), 0.95)
    if "error" in run.manifest:
        screen.out(f"not finished: {run.manifest['error']}")
    _print_end(screen, outcome, scenario, words)
    return code


def print_banner(screen: Console, scenario: Scenario) -> None:
    """Print what is about to run, in a box; without a terminal, as plain lines.

    The box has the scenario's question without the explanations that follow it.
    """
    from sim.engine.untested import foreseen
    from sim.scenario.notes.data_notes import data_notes
    from sim.scenario.notes.warnings import warnings_of

    notes = [printable(note) for note in data_notes(scenario)]
    warnings = [f"warning: {warning}" for warning in warnings_of(scenario)]
    warnings += [f"warning: {sentence}" for sentence in foreseen(scenario)]
    if not screen.is_terminal:
        for line in (f"{scenario.title}: {size_of(scenario)}", *notes, *warnings):
            screen.out(line)
        return
    question, mark, _ = scenario.question.partition("? ")
    body = [Text(question + mark.rstrip()), Text(size_of(scenario), style="dim")]
    body += [Text(note, style="dim") for note in notes]
    body += [Text(warning, style="yellow") for warning in warnings]
    title = Text(scenario.title, style="bold")
    screen.print(Panel(Group(*body), title=title, title_align="left", box=ROUNDED, padding=(0, 1)))


def _resume_hint(path: Path, words: Sequence[str]) -> str:
    return f"to continue: {command_line('resume', path, *words)}"


def _print_quietly(outcome: RunOutcome, words: Sequence[str] = ()) -> None:
    if outcome.state != "complete":
        print_error(f"{outcome.state}; {_resume_hint(outcome.path, words)}")
    print(outcome.path)


def _print_end(
    screen: Console, outcome: RunOutcome, scenario: Scenario | None, words: Sequence[str] = ()
) -> None:
    from sim.scenario.notes.estimate import compile_advice

    if scenario is not None and (advice := compile_advice(scenario, outcome.cpu_ns / 1e9)):
        screen.out(advice, style="yellow")
    if outcome.state != "complete":
        screen.out(_resume_hint(outcome.path, words))
    screen.out(outcome.path)
