"""The commands `fuzz` and `shrink`: find a scenario that breaks an invariant, and minimise it."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

import sim
from sim.cli.answers import answer
from sim.cli.exit_codes import MET, with_exit_code
from sim.cli.options import (
    Csv,
    Json,
    Out,
    ScenarioFile,
    Scheduler,
    WallOrCpuBudget,
    WorkerCount,
    count_option,
    workers_of,
)
from sim.cli.scenarios import find, ships
from sim.cli.terminal import print_data

app = typer.Typer()

ProtocolOption = Annotated[
    str | None,
    typer.Option(
        metavar="KIND",
        help="Protocol to test: pbft, simplex, ..., or FILE.py:Class. A scenario file gives its "
        "protocol and its user-defined attacks, faults and monitors. Default: the main protocol.",
    ),
]


@app.command(epilog="Example: creto-sim fuzz --runs 1000 --seed 7")
@with_exit_code
def fuzz(
    runs: Annotated[int | None, count_option("Number of scenarios to run.", 1)] = None,
    budget: WallOrCpuBudget = None,
    seed: Annotated[int, typer.Option(min=0, help="Seed of the random scenarios.")] = 1,
    first: Annotated[int, typer.Option(min=0, help="Number of the first scenario.")] = 0,
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    out: Out = Path("results/fuzz"),
    most_failures: Annotated[
        int, typer.Option(min=1, help="Stop once this many different monitors have failed.")
    ] = 5,
    show: Annotated[
        int | None,
        typer.Option(metavar="K", min=0, help="Print scenario K of the seed and run nothing."),
    ] = None,
    protocol: ProtocolOption = None,
    csv: Csv = False,
    json: Json = False,
    minutes: Annotated[float | None, typer.Option(min=0.01, hidden=True)] = None,
) -> int:
    """Run random scenarios until an invariant breaks, and shrink each failure to a few lines.

    In the first phase of each scenario, any faults and attacks may occur. In the second, all are
    healed and the chain must commit again. Scenario K of a seed is always the same. A failure is
    saved as a scenario file that `creto-sim run` reproduces. The exit code is 1 if an invariant
    broke, and 3 if a worker failed.
    """
    from sim.search.fuzz.around import draw_around
    from sim.search.protocols import parts_of
    from sim.search.text import scenario_text

    if show is not None:
        print_data(scenario_text(draw_around(parts_of(protocol) if protocol else None, seed, show)))
        return MET
    asked: dict[str, Any] = {"runs": runs, "budget": budget, "minutes": minutes, "seed": seed}
    asked |= {"first": first, "most_failures": most_failures}
    pool = workers_of(workers, scheduler)
    return answer(sim.fuzz, protocol, workers=pool, out=out, csv=csv, json=json, **asked)


@app.command(epilog="Example: creto-sim shrink failing.yaml --out smallest.yaml")
@with_exit_code
def shrink(
    scenario: ScenarioFile,
    out: Annotated[
        Path | None,
        typer.Option(
            "--out",
            "-o",
            metavar="FILE",
            help="File to write. Default: beside the scenario, or in the working folder for a "
            "shipped scenario.",
        ),
    ] = None,
    monitor: Annotated[
        str | None,
        typer.Option(help="Monitor that must keep failing. Default: the first that fails."),
    ] = None,
    budget: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="Stop after this time with the smallest one so far."),
    ] = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Minimise a scenario that breaks an invariant, by delta debugging.

    The exit code is 3 if the budget ended first.
    """
    file = find(scenario)
    out = out or (Path() if ships(file) else file.parent) / f"{file.stem}_small.yaml"
    return answer(sim.shrink, file, out, monitor=monitor, budget=budget, csv=csv, json=json)
