"""The commands `curve` and `fit`: latency against throughput, and costs from measured points."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Annotated, Any, Literal

import typer

import sim
from sim.cli import options
from sim.cli.answers import answer
from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.scenarios import load
from sim.cli.table_keys import TableKeys, advice_as_options, alternatives, pairs, table_keys

app = typer.Typer()


def _list_option(name: str, metavar: str, text: str) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(
        name, metavar=metavar, help=f"{text} May be repeated."
    )
    return option


_Where = Annotated[
    list[str] | None,
    _list_option("--where", "COLUMN=VALUE", "Use only these rows: --where validators=10,50."),
]
_Vary = Annotated[
    list[str] | None,
    _list_option("--vary", "KEY=A,B", "One curve for each value: --vary validators.count=4,10."),
]
_Labels = Annotated[
    list[str] | None,
    _list_option("--label", "TEXT", "The name of a curve: give one for each, in order."),
]
_Costs = Annotated[
    list[str] | None,
    _list_option(
        "--cost",
        "NAME",
        "A cost to fit: receive, verify, hash_per_kib, store_per_kib, execute, delay, message or "
        "window. Default: verify and delay.",
    ),
]
_Sizes = Annotated[
    list[int] | None,
    _list_option(
        "--size", "COUNT", "Fit to the points of so many validators. Default: the scenario's."
    ),
]


@app.command(epilog="Example: creto-sim curve published/two_chain --set clients.costs={}")
@with_exit_code
def curve(
    scenarios: Annotated[
        list[str],
        options.scenario_argument("Scenario files or names; one curve for each.", "SCENARIO..."),
    ],
    vary: _Vary = None,
    label: _Labels = None,
    beside: Annotated[
        str | None, typer.Option(metavar="FILE", help="A table of measured points to add.")
    ] = None,
    where: _Where = None,
    table: TableKeys = None,
    points: Annotated[int, typer.Option(help="Loads of each curve.")] = 8,
    statistic: Annotated[
        Literal["mean", "p50", "p99"] | None,
        typer.Option(help="The latency to draw. Default: that of the table, or else the mean."),
    ] = None,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: Annotated[
        int | None, typer.Option(min=1, help="Runs of each point. Default: the scenario's, or 3.")
    ] = None,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    budget: options.Budget = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Draw latency against committed throughput, from idle to past saturation.

    The command chooses the loads itself, and marks the knee: the point with the most throughput per
    latency. It writes the figure as PDF, SVG and PNG at the width of a paper's column, and its
    numbers as CSV. Finished runs are kept, so repeat the command to continue after an interruption.
    It exits with 1 if a run violated an invariant.
    """
    pool = options.workers_of(workers, scheduler)
    if table and beside is None:
        raise UsageError("--table says how to read the file of --beside, and there is none")
    return _answer(
        sim.curve, *(load(each, set_, seed) for each in scenarios), vary=_axes(vary),
        beside=beside and table_keys(beside, table), where=_conditions(where), points=points,
        statistic=statistic, replicates=replicates, out=out, workers=pool, budget=budget, csv=csv,
        json=json, labels=label or (),
    )  # fmt: skip


@app.command(
    epilog="Example: creto-sim fit published/two_chain published/points.csv "
    "--where system=two_chain"
)
@with_exit_code
def fit(
    scenario: options.ScenarioFile,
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
    table: TableKeys = None,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: Annotated[
        int | None,
        typer.Option(min=1, help="Runs of each point. Default: the scenario's; 3 with crashes."),
    ] = None,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    budget: options.Budget = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Fit at most three costs of a transaction to measured points, and test them on the others.

    The fit sees the points of one network size without crashes, and predicts the knee and the
    latencies below it for all others. It writes the scenario with the fitted costs, the errors as
    CSV, and a figure. A value that is more than 25 % off is marked as a miss, which does not change
    the exit code.
    """
    from sim.api.curves import USUAL_COSTS

    pool = options.workers_of(workers, scheduler)
    costs = [name.strip() for each in cost or () for name in each.split(",")]
    return _answer(
        sim.fit, load(scenario, set_, seed), table_keys(points, table), costs=costs or USUAL_COSTS,
        size=size or (), crashed=crashed, where=_conditions(where), replicates=replicates, out=out,
        workers=pool, budget=budget, csv=csv, json=json,
    )  # fmt: skip


def _axes(vary: Sequence[str] | None) -> dict[str, list[Any]]:
    from sim.settings.document import read_value
    from sim.settings.errors import ScenarioError

    found = {}
    for key, text in pairs("--vary", vary).items():
        errors: list[ScenarioError] = []
        values = read_value(f"[{text}]", 1, 0, errors)
        if values is None or errors:
            raise UsageError(f"--vary {key}={text}: {errors[0].message}")
        found[key] = values.plain()
    return found


def _conditions(where: Sequence[str] | None) -> dict[str, object]:
    return {key: alternatives(text) for key, text in pairs("--where", where).items()}


def _answer(function: Callable[..., sim.Answer], *given: Any, **named: Any) -> int:
    with advice_as_options():
        return answer(function, *given, **named)
