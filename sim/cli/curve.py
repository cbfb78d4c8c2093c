"""The commands `curve` and `fit`: latency against throughput, and costs from measured points."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

import typer
from rich.console import Console

from sim.cli.exit_codes import FAILED, MET, UsageError, with_exit_code
from sim.cli.options import (
    ATTEMPTS,
    Out,
    Overrides,
    ScenarioFile,
    Scheduler,
    Seed,
    WorkerCount,
    workers_of,
)
from sim.cli.scenarios import load
from sim.cli.terminal import console, print_hanging
from sim.study.progress import live_line

if TYPE_CHECKING:
    from sim.api.curves import Curves, Fit
    from sim.search.curve.runs import CurveProgress

app = typer.Typer()


def _repeated(name: str, metavar: str, text: str) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(
        name, metavar=metavar, help=f"{text} May be repeated."
    )
    return option


_Where = Annotated[
    list[str] | None,
    _repeated("--where", "COLUMN=VALUE", "Use only these rows: --where validators=10,50."),
]
_Table = Annotated[
    list[str] | None,
    _repeated(
        "--table",
        "KEY=VALUE",
        "How to read the table, if it leaves a doubt: --table columns.latency=p50_ms, or a key "
        "such as sheet, decimal or encoding.",
    ),
]
_Vary = Annotated[
    list[str] | None,
    _repeated("--vary", "KEY=A,B", "One curve for each value: --vary validators.count=4,10."),
]
_Costs = Annotated[
    list[str] | None,
    _repeated(
        "--cost",
        "NAME",
        "A cost to fit: receive, verify, hash_per_kib, store_per_kib, execute, delay or message. "
        "Default: verify and delay.",
    ),
]
_Sizes = Annotated[
    list[int] | None,
    _repeated(
        "--size", "COUNT", "Fit to the points of so many validators. Default: the scenario's."
    ),
]


@app.command(epilog="Example: creto-sim curve published/two_chain --set clients.costs={}")
@with_exit_code
def curve(
    scenarios: Annotated[
        list[str],
        typer.Argument(metavar="SCENARIO...", help="Scenario files or names; one curve for each."),
    ],
    vary: _Vary = None,
    beside: Annotated[
        str | None, typer.Option(metavar="FILE", help="A table of measured points to add.")
    ] = None,
    where: _Where = None,
    table: _Table = None,
    points: Annotated[int, typer.Option(help="Loads of each curve.")] = 8,
    statistic: Annotated[
        Literal["mean", "p50", "p99"] | None,
        typer.Option(help="The latency to draw. Default: that of the table, or else the mean."),
    ] = None,
    set_: Overrides = None,
    seed: Seed = None,
    replicates: Annotated[
        int | None, typer.Option(min=1, help="Runs of each point. Default: the scenario's, or 3.")
    ] = None,
    out: Out = Path("results"),
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
) -> int:
    """Draw latency against committed throughput, from idle to past saturation.

    The command chooses the loads itself, and marks the knee: the point with the most throughput per
    latency. It writes the figure as PDF, SVG and PNG at the width of a paper's column, and its
    numbers as CSV. Finished runs are kept, so repeat the command to continue after an interruption.
    It exits with 1 if a run violated an invariant.
    """
    from sim.api import curves

    screen, pool = console(), workers_of(workers, scheduler, None, ATTEMPTS)
    if table and beside is None:
        raise UsageError("--table says how to read the file of --beside, and there is none")
    loaded = [load(each, set_, seed) for each in scenarios]
    with _simulating(screen) as progress:
        found = curves.curve(
            *loaded, beside=beside and _table_file(beside, table), where=_conditions(where),
            vary=_axes(vary), points=points, statistic=statistic, replicates=replicates, out=out,
            workers=pool, progress=progress,
        )  # fmt: skip
    _show(screen, found)
    return FAILED if found.is_violated else MET


@app.command(
    epilog="Example: creto-sim fit published/two_chain published/points.csv "
    "--where system=two_chain"
)
@with_exit_code
def fit(
    scenario: ScenarioFile,
    points: Annotated[
        str, typer.Argument(metavar="POINTS", help="A table of measured loads and latencies.")
    ],
    cost: _Costs = None,
    size: _Sizes = None,
    crashed: Annotated[
        Literal["first", "last"],
        typer.Option(help="Which validators of a round over the regions are the crashed ones."),
    ] = "last",
    where: _Where = None,
    table: _Table = None,
    set_: Overrides = None,
    seed: Seed = None,
    replicates: Annotated[
        int | None,
        typer.Option(min=1, help="Runs of each point. Default: the scenario's; 3 with crashes."),
    ] = None,
    out: Out = Path("results"),
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
) -> None:
    """Fit at most three costs of a transaction to measured points, and test them on the others.

    The fit sees the points of one network size without crashes, and predicts the knee and the
    latencies below it for all others. It writes the scenario with the fitted costs, the errors as
    CSV, and a figure. A value that is more than 25 % off is marked as a miss, which does not change
    the exit code.
    """
    from sim.api import curves

    screen, pool = console(), workers_of(workers, scheduler, None, ATTEMPTS)
    loaded = load(scenario, set_, seed)
    costs = [name.strip() for each in cost or () for name in each.split(",")]
    with _simulating(screen) as progress:
        found = curves.fit(
            loaded, _table_file(points, table), costs=costs or curves.USUAL_COSTS, size=size or (),
            crashed=crashed, where=_conditions(where), replicates=replicates, out=out, workers=pool,
            progress=progress,
        )  # fmt: skip
    _show(screen, found)


def _pairs(option: str, texts: Sequence[str] | None) -> dict[str, str]:
    found = {}
    for text in texts or ():
        key, _, value = (part.strip() for part in text.partition("="))
        if not key or not value:
            raise UsageError(f"{option} {text}: write it as NAME=VALUE")
        if key in found:
            raise UsageError(f"{option} names `{key}` twice; separate its values with commas")
        found[key] = value
    return found


def _axes(vary: Sequence[str] | None) -> dict[str, list[Any]]:
    from sim.settings.document import read_value
    from sim.settings.errors import ScenarioError

    found = {}
    for key, text in _pairs("--vary", vary).items():
        errors: list[ScenarioError] = []
        values = read_value(f"[{text}]", 1, 0, errors)
        if values is None or errors:
            raise UsageError(f"--vary {key}={text}: {errors[0].message}")
        found[key] = values.plain()
    return found


def _conditions(where: Sequence[str] | None) -> dict[str, object]:
    pairs = _pairs("--where", where)
    return {key: list(dict.fromkeys([text, *text.split(",")])) for key, text in pairs.items()}


def _table_file(path: str, settings: Sequence[str] | None) -> dict[str, Any]:
    keys: dict[str, Any] = {"file": path}
    for key, value in _pairs("--table", settings).items():
        if key.startswith("columns."):
            keys.setdefault("columns", {})[key.removeprefix("columns.")] = value
        else:
            keys[key] = value
    return keys


@contextmanager
def _simulating(screen: Console) -> Iterator[CurveProgress]:
    """Display the progress of the runs, and turn their errors into those of a command."""
    from sim.search.curve.runs import CurveProgress
    from sim.search.errors import Unworkable
    from sim.settings.table_files import TableErrors
    from sim.study.workers import ExecutorLost

    progress = CurveProgress(lambda line: screen.out(line, style="dim"))
    try:
        with live_line(screen, progress.line):
            yield progress
    except Unworkable as error:
        raise UsageError(str(error)) from None
    except TableErrors as errors:
        # The advice is written for scenario files, where the keys of a table are YAML.
        keys, option = r"`columns: \{(\w+): (.*?)\}`", r"`--table columns.\1=\2`"
        found = [replace(e, message=re.sub(keys, option, e.message)) for e in errors.errors]
        raise TableErrors(found) from None
    except ExecutorLost as error:
        raise UsageError(f"{error}; repeat the command to continue") from None


def _show(screen: Console, found: Curves | Fit) -> None:
    heads, *rows = found.table().text() or [""]
    screen.out(f"\n{heads}", style="bold")
    screen.out("\n".join([*rows, ""]))
    summary = found.summary()
    width = max(len(label) for label, _ in summary) + 2
    for label, text in summary:
        print_hanging(screen, label.ljust(width), text)
    for note in found.notes:
        print_hanging(screen, "note: ", note, "yellow")
    screen.out(f"wrote {', '.join(sorted(file.name for file in found.path.iterdir()))} in")
    screen.out(found.path)
