"""The `capacity` command, which searches for a scenario's capacity and prints a summary."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

import sim
from sim.cli import options
from sim.cli.answers import answer
from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import with_exit_code
from sim.cli.scenarios import load

app = typer.Typer()


@app.command(epilog="Example: creto-sim capacity million_agents --of load --duration '20 s'")
@with_exit_code
@with_trust_option
def capacity(
    scenario: options.ScenarioFile,
    of: Annotated[
        str,
        typer.Option(
            metavar="RESOURCE",
            help="What to vary. For load or agents, finds the maximum that the network sustains; "
            "for validators or bandwidth, the minimum that it needs.",
        ),
    ] = "load",
    set_: options.Overrides = None,
    seed: options.Seed = None,
    duration: Annotated[
        str | None,
        typer.Option(
            metavar="TIME",
            help="Simulated time per trial, such as '20 s', up to the scenario's duration. Counts "
            "under `expect` are scaled down to match, and faults, attacks and operations "
            "scheduled too late are skipped.",
        ),
    ] = None,
    replicates: Annotated[int, typer.Option(min=1, help="Runs per trial.")] = 1,
    precision: Annotated[
        float, typer.Option(min=0.1, max=100.0, help="Precision of the capacity, in per cent.")
    ] = 10.0,
    recover_from: options.RecoverFrom = None,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    time_limit: options.TimeLimit = None,
    attempts: options.Attempts = options.ATTEMPTS,
    budget: options.Budget = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Find the highest load that a scenario sustains, and the bottleneck.

    Capacity is the load at which the scenario stops meeting its expectations or a backlog starts to
    grow. An initial run predicts it, and trials above and below confirm it. Expectations on traffic
    counts scale with the load.

    A resource is confirmed as the bottleneck only if doubling it changes the capacity. Up to three
    resources are tested, busiest first.

    With --recover-from, the search also finds the highest load at which the network recovers, which
    retries can make much lower.

    For the utilisations extrapolated to 10 and 100 million agents, open the search's `report`, or
    run `creto-sim show DIR --table extrapolated --csv`.

    Repeat the command to continue an interrupted search. Exits with 0 if the original scenario is
    within capacity and, with --recover-from, also recovers.
    """
    pool = options.workers_of(workers, scheduler, time_limit, attempts)
    if duration is not None:
        options.duration_ns("--duration", duration)
    return answer(
        sim.capacity, load(scenario, set_, seed), of, duration=duration, replicates=replicates,
        precision=precision, out=out, workers=pool, budget=budget, names=[scenario], csv=csv,
        json=json, recover_from=recover_from,
    )  # fmt: skip
