"""The commands `run` and `resume`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple, get_args

import typer
from rich.box import ROUNDED
from rich.console import Console, Group
from rich.panel import Panel
from rich.text import Text

import sim
from sim.cli import options
from sim.cli.answers import answer, print_answer, screen_for
from sim.cli.consent import NoCode, Trust, resume_command, with_consent
from sim.cli.exit_codes import USAGE, UsageError, invocation, print_error, with_exit_code
from sim.cli.results import print_summary
from sim.cli.scenarios import load, print_found, size_of
from sim.escapes import printable
from sim.study.progress import run_progress, study_progress

if TYPE_CHECKING:
    from sim.scenario.model import Scenario

app = typer.Typer()

_IgnoreMemory = Annotated[
    bool,
    typer.Option(
        "--ignore-memory", help="Run even if the memory estimate far exceeds available RAM."
    ),
]
_NoCauses = Annotated[
    bool,
    typer.Option("--no-causes", help="Skip the extra runs that diagnose a stall or failure."),
]


@app.command(epilog="Example: creto-sim run million_agents --set duration='30 s' --seed 7")
@with_exit_code
def run(
    scenario: options.ScenarioFile,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: options.Replicates = None,
    detail: Annotated[
        str | None,
        typer.Option(metavar="LEVEL", help="Detail to record: rounds, blocks or messages."),
    ] = None,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    time_limit: options.TimeLimit = None,
    attempts: options.Attempts = options.ATTEMPTS,
    ignore_memory: _IgnoreMemory = False,
    no_causes: _NoCauses = False,
    quiet: options.Quiet = False,
    trust: Trust = False,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Run a scenario and print its summary and verdict. Use `creto-sim show` for the details.

    The first line of the output is the run's path, and the last is the verdict. Ctrl-C, SIGTERM or
    SIGHUP saves a checkpoint within two simulated seconds and marks the run as interrupted, so that
    `creto-sim resume` can finish it. A second Ctrl-C stops immediately.

    Sweeps and replicates run on all cores. Datasets and digests do not depend on the number of
    workers.
    """
    from sim.engine.run import Detail
    from sim.scenario.loading.received import admit
    from sim.study.runner import WorkerPool

    asked = options.workers_of(workers, scheduler, time_limit, attempts)
    loaded = load(scenario, set_, seed, replicates)
    with_consent(lambda: admit(loaded), trust)
    if not ignore_memory:
        _refuse_too_large(loaded)
    if detail not in (None, *get_args(Detail)):
        raise UsageError(f"--detail {detail}: expected one of {', '.join(get_args(Detail))}")
    recorded: dict[str, Any] = {"detail": detail, "command": invocation()}
    output = _Output(screen := screen_for(csv, json), quiet, csv, json, no_causes)

    def introduce(path: Path) -> None:
        screen.out(path)
        print_found(screen, scenario)
        print_banner(screen, loaded)
        if advice := asked.compile_advice(loaded):
            screen.out(advice, style="yellow")

    if loaded.sweep is not None or loaded.replicates > 1 or asked != WorkerPool():
        return _supervise(
            lambda **display: sim.run_study(loaded, out, workers=asked, **recorded, **display),
            output,
            introduce,
            options.worker_arguments(workers, scheduler, time_limit, attempts),
        )
    if quiet:
        result, code = _until_stopped(lambda: sim.run(loaded, out, progress=False, **recorded))
        output.end(result, loaded)
        return code
    with run_progress(screen, sparse=True) as status:
        recorded |= {"progress": status, "phase": status.phase, "started": introduce}
        result, code = _until_stopped(lambda: sim.run(loaded, out, **recorded))
    output.end(result, loaded)
    return code


class _Output(NamedTuple):
    """Where the lines for people go, and what the options ask to print."""

    screen: Console
    quiet: bool
    csv: bool
    json: bool
    no_causes: bool

    def end(
        self, result: sim.Result, scenario: Scenario | None, arguments: Sequence[str] = ()
    ) -> None:
        """Print a run's summary, or only its folder if `quiet`, and its data if asked for.

        With `no_causes`, note that in the run, so that later commands do not repeat it either.
        """
        from sim.record.folder.writer import decline_causes

        hint = _resume_hint(result.path, arguments)
        if not self.quiet:
            print_summary(self.screen, result, scenario, no_causes=self.no_causes, resume_hint=hint)
        else:
            if result.state != "complete":
                print_error(f"{result.state}; {hint}")
            self.screen.out(result.path)
        if self.no_causes:
            decline_causes(result.path)
        if self.csv or self.json:
            print_answer(result, self.csv, self.json)


def _until_stopped(work: Callable[[], sim.Result]) -> tuple[sim.Result, int]:
    """Return the result of `work` and the exit code, also if a signal has stopped it."""
    from sim.api.results import result_of
    from sim.engine.lifecycle.stopping import Terminated

    try:
        result = work()
    except sim.Interrupted as stopped:
        result = stopped.result
    except Terminated as stopped:
        result = result_of(stopped.outcome)
        if result.state == "interrupted":
            return result, stopped.exit_code
    return result, result.exit_code


def _refuse_too_large(scenario: Scenario) -> None:
    """Raise UsageError for a run whose estimated memory is far above this machine's."""
    from sim.scenario.notes.estimate import memory_excess

    if (excess := memory_excess(scenario)) is not None:
        raise UsageError(f"{excess}; pass --ignore-memory to run it anyway")


@app.command(epilog="Example: creto-sim resume results/million_agents/latest")
@with_exit_code
def resume(
    run: options.ResultFolder,
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    time_limit: options.TimeLimit = None,
    attempts: options.Attempts = options.ATTEMPTS,
    no_causes: _NoCauses = False,
    quiet: options.Quiet = False,
    trust: Trust = False,
    no_code: NoCode = False,
    budget: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="Extra search time. Default: the original budget."),
    ] = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Resume a run, study, search or experiment that ended early.

    Completed replicates are kept if their tables still match the recorded digests, and the others
    resume from their checkpoints. Loading a checkpoint can execute code, so somebody else's needs
    --trust. A search restarts with its original arguments and reuses every finished run.
    """
    from sim.record.folder.runs import check_resumable

    asked = options.workers_of(workers, scheduler, time_limit, attempts)
    output = _Output(screen_for(csv, json), quiet, csv, json, no_causes)
    opened = sim.open(run)
    if not isinstance(opened, sim.Result):
        work = partial(answer, sim.resume, run, budget=budget, workers=asked, csv=csv, json=json)
        return with_consent(work, trust, no_code)
    if budget is not None:
        raise UsageError("--budget applies only to searches; for a run, use --time-limit")
    check_resumable(opened)
    work = partial(
        _supervise,
        lambda **display: sim.resume_study(opened, workers=asked, **display),
        output,
        output.screen.out,
        options.worker_arguments(workers, scheduler, time_limit, attempts),
    )
    return with_consent(work, trust, no_code)


def _supervise(
    study: Callable[..., sim.Result],
    output: _Output,
    introduce: Callable[[Path], None],
    arguments: Sequence[str],
) -> int:
    """Run `study(progress=, started=)`, print its results, and return its exit code.

    `arguments` are the options that a later `resume` should repeat.
    """
    from sim.analysis.results import readable_scenario
    from sim.study.workers import ExecutorLost

    screen = output.screen
    folders = list[Path]()

    def on_start(path: Path) -> None:
        folders.append(path)
        if not output.quiet:
            introduce(path)

    try:
        with nullcontext(False) if output.quiet else study_progress(screen) as status:
            run, code = _until_stopped(lambda: study(progress=status, started=on_start))
    except ExecutorLost as error:
        remedy = f"; {_resume_hint(folders[0], arguments)}" if folders else ""
        raise UsageError(f"{error}{remedy}") from None
    if output.quiet:
        output.end(run, None, arguments)
        return code
    texts = (text for result in run.results for text in result.evidence)
    if own := next((text for text in texts if "AuthorError: " in text), None):
        # The user's own class has failed. Resuming cannot help until the file is fixed.
        print_error(own.partition("AuthorError: ")[2])
        return USAGE
    output.end(run, readable_scenario(run), arguments)
    return code


def print_banner(screen: Console, scenario: Scenario) -> None:
    """Print what is about to run, in a box; without a terminal, as plain lines.

    The box has the scenario's question without the explanations that follow it.
    """
    from sim.engine.judging.untested import untested_warnings
    from sim.scenario.notes.data_notes import data_notes
    from sim.scenario.notes.warnings import warnings_of

    notes = [printable(note) for note in data_notes(scenario)]
    warnings = [f"warning: {warning}" for warning in warnings_of(scenario)]
    warnings += [f"warning: {sentence}" for sentence in untested_warnings(scenario)]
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


def _resume_hint(path: Path, arguments: Sequence[str]) -> str:
    return f"to continue: {resume_command(path, *arguments)}"
