"""Arguments and options that several commands share."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from sim.cli.completion import run_names, scenario_names
from sim.cli.exit_codes import USAGE, UsageError, print_error
from sim.cli.stored_runs import run_folder

if TYPE_CHECKING:
    from sim.study.runner import WorkerPool


def _run_folders(context: typer.Context, given: Any) -> Any:
    """Replace each name of a scenario in a parameter's value by the folder of its latest run."""
    if given is None or context.resilient_parsing:  # The second: the shell is completing a word.
        return given
    try:
        if isinstance(given, list | tuple):
            return [run_folder(Path(each)) for each in given]
        return run_folder(Path(given))
    except UsageError as error:
        print_error(f"creto-sim: {error}")
        raise typer.Exit(USAGE) from None


def run_argument(text: str, metavar: str = "RUN") -> Any:
    """Declare an argument that takes the folder of a result, or a scenario for its latest run."""
    return typer.Argument(
        metavar=metavar, help=text, callback=_run_folders, autocompletion=run_names
    )


def run_option(text: str, *names: str) -> Any:
    """Declare an option that takes what `run_argument` does."""
    return typer.Option(
        *names, metavar="RUN", help=text, callback=_run_folders, autocompletion=run_names
    )


def scenario_argument(text: str, metavar: str = "SCENARIO") -> Any:
    """Declare an argument that takes a scenario, whose name the shell completes."""
    return typer.Argument(metavar=metavar, help=text, autocompletion=scenario_names)


def scenario_option(text: str, *names: str) -> Any:
    """Declare an option that takes a scenario, whose name the shell completes."""
    return typer.Option(*names, metavar="SCENARIO", help=text, autocompletion=scenario_names)


def count_option(text: str, least: int) -> Any:
    """Declare an option that takes a count, which may be written as `100k` or `2.5M`."""

    def parse(value: int | str) -> int:
        from sim.settings import spellings
        from sim.settings.quantities import QuantityError

        try:
            count = spellings.count(value)
        except QuantityError as error:
            raise typer.BadParameter(str(error)) from None
        if count < least:
            raise typer.BadParameter(f"{value} is below the minimum, {least}")
        return count

    return typer.Option(metavar="COUNT", help=f"{text} At least {least}.", parser=parse)


ScenarioFile = Annotated[
    str, scenario_argument("A scenario file, or a name from `creto-sim list`.")
]
Overrides = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="KEY=VALUE",
        help="Override a setting: --set validators.count=7. May be repeated.",
    ),
]
Seed = Annotated[int | None, typer.Option(help="Override the seed.")]
Replicates = Annotated[int | None, typer.Option(help="Override the number of replicates.")]
Out = Annotated[
    Path, typer.Option("--out", metavar="DIR", help="Folder for the results.", file_okay=False)
]
WorkerCount = Annotated[
    int | None,
    typer.Option(
        "--workers",
        min=0,
        help="Worker processes; 0 runs everything in this process. Default: as "
        "many as cores and memory allow.",
    ),
]
Scheduler = Annotated[
    str | None,
    typer.Option(
        metavar="ADDRESS",
        help="Run on the Dask cluster with this scheduler address. Needs the `cluster` extra.",
    ),
]
TimeLimit = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        help="Wall-clock limit per replicate, such as '10 min'. A replicate that reaches it saves "
        "a checkpoint and pauses until you run `creto-sim resume`.",
    ),
]
Budget = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        help="Wall-clock budget, such as '10 min'. When it runs out, the search reports what it "
        "has tried; continue it with `creto-sim resume`.",
    ),
]
WallOrCpuBudget = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        help="Time budget: '10 min' of wall-clock time, or '10 min CPU' over all workers. The "
        "search then reports what it has tried; `creto-sim resume` continues it.",
    ),
]
Csv = Annotated[bool, typer.Option("--csv", help="Print the main table as CSV.")]
Json = Annotated[bool, typer.Option("--json", help="Print the full result as JSON.")]
Latex = Annotated[bool, typer.Option("--latex", help="Print the table as LaTeX.")]
Markdown = Annotated[bool, typer.Option("--markdown", help="Print the table as Markdown.")]
RowsJson = Annotated[bool, typer.Option("--json", help="Print the main table as JSON.")]
Whole = Annotated[
    bool, typer.Option("--whole", help="With --json, print the full result, not only its rows.")
]
ATTEMPTS = 3
Attempts = Annotated[
    int,
    typer.Option(
        min=1,
        help="Give up on a replicate after this many worker crashes without a new checkpoint.",
    ),
]
Confidence = Annotated[
    float, typer.Option(min=0.5, max=0.9999, help="Confidence level of the intervals.")
]
MetricNames = Annotated[
    list[str] | None,
    typer.Option(
        "--metric",
        metavar="NAME",
        help="Show the metric with this name or title; may be repeated. NAME_after_20s leaves out "
        "a warm-up, and pooled_NAME pools a percentile over the replicates.",
    ),
]
Quiet = Annotated[bool, typer.Option("--quiet", "-q", help="Print only the path of the run.")]
RunFolder = Annotated[Path, run_argument("A run directory, or a scenario name for its latest run.")]
ResultFolder = Annotated[
    Path, run_argument("Any result folder, or a scenario name for its latest run.")
]
ReportFile = Annotated[
    Path | None,
    typer.Option("--out", "-o", metavar="FILE", help="Output file. Default: in the run directory."),
]


def duration_ns(option: str, text: str) -> int:
    """Return the duration that was given to an option; raise UsageError if it is invalid."""
    from sim.settings.quantities import DURATION, QuantityError

    try:
        return DURATION.parse(text)
    except QuantityError as error:
        raise UsageError(f"{option} {text}: {error}") from None


def workers_of(
    count: int | None,
    scheduler: str | None,
    time_limit: str | None = None,
    attempts: int = ATTEMPTS,
) -> WorkerPool:
    """Return the workers that the options of a study ask for."""
    from sim.study.runner import WorkerPool

    if scheduler is not None and count is not None:
        raise UsageError(
            "--scheduler and --workers cannot be combined: a cluster has its own workers"
        )
    limit_s = None if time_limit is None else duration_ns("--time-limit", time_limit) / 1e9
    if limit_s == 0:
        raise UsageError("--time-limit: the limit must be above zero")
    return WorkerPool(count=count, scheduler=scheduler, time_limit_s=limit_s, attempts=attempts)


def worker_arguments(
    count: int | None, scheduler: str | None, time_limit: str | None, attempts: int
) -> list[str]:
    """Return the worker options that differ from their defaults, as words of a command line."""
    given = {
        "--workers": count,
        "--scheduler": scheduler,
        "--time-limit": time_limit,
        "--attempts": None if attempts == ATTEMPTS else attempts,
    }
    return [str(argument) for pair in given.items() if pair[1] is not None for argument in pair]


RecoverFrom = Annotated[
    str | None,
    typer.Option(
        metavar="EVENT",
        help="A spike or outage to recover from within 60 s: '3x for 5 s', 'outage for 10 s' or "
        "'outage of REGION for 10 s'. Append 'within 2 min' to change the deadline.",
    ),
]
