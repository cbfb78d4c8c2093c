"""The command `curve`, which plots latency against throughput."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Annotated, Any, Literal

import typer

import sim
from sim.cli import options
from sim.cli.answers import answer
from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.scenarios import load
from sim.cli.table_keys import TableKeys, advice_as_options, alternatives, pairs, table_keys

app = typer.Typer()


def _list_option(name: str, metavar: str, text: str) -> typer.models.OptionInfo:
    """Return a Typer option whose help says that it may be repeated."""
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
    _list_option("--label", "TEXT", "Curve label. Give one per curve, in order."),
]


@app.command(epilog="Example: creto-sim curve published/two_chain --set clients.costs={}")
@with_exit_code
@with_trust_option
def curve(
    scenarios: Annotated[
        list[str],
        options.scenario_argument("Scenario files or names; one curve for each.", "SCENARIO..."),
    ],
    vary: _Vary = None,
    label: _Labels = None,
    beside: Annotated[
        str | None, typer.Option(metavar="FILE", help="A table of measured points to overlay.")
    ] = None,
    where: _Where = None,
    table: TableKeys = None,
    points: Annotated[int, typer.Option(help="Number of load levels per curve.")] = 8,
    statistic: Annotated[
        Literal["mean", "p50", "p99"] | None,
        typer.Option(help="Latency statistic to plot. Default: the table's, otherwise the mean."),
    ] = None,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: Annotated[
        int | None, typer.Option(min=1, help="Runs per point. Default: the scenario's, or 3.")
    ] = None,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    budget: options.Budget = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Plot latency against committed throughput, from idle to past saturation.

    Chooses the loads automatically and marks the knee, the point with the highest ratio of
    throughput to latency. Writes a column-width figure as PDF, SVG and PNG, and its data as CSV.
    Repeat the command to continue after an interruption; finished runs are reused. Exits with 1 if
    a run violated an invariant.
    """
    pool = options.workers_of(workers, scheduler)
    if table and beside is None:
        raise UsageError("--table requires --beside")
    return _run_and_print(
        sim.curve, *(load(each, set_, seed) for each in scenarios), vary=_parse_vary(vary),
        beside=beside and table_keys(beside, table), where=_parse_where(where), points=points,
        statistic=statistic, replicates=replicates, out=out, workers=pool, budget=budget, csv=csv,
        json=json, labels=label or (),
    )  # fmt: skip


def _parse_vary(vary: Sequence[str] | None) -> dict[str, list[Any]]:
    """Parse `--vary KEY=A,B` options into a map from key to values, or raise UsageError."""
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


def _parse_where(where: Sequence[str] | None) -> dict[str, object]:
    return {key: alternatives(text) for key, text in pairs("--where", where).items()}


def _run_and_print(function: Callable[..., sim.Answer], *given: Any, **named: Any) -> int:
    with advice_as_options():
        return answer(function, *given, **named)
