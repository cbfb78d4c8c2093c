"""The `worst` command, which searches for the cheapest attack and prints it."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

import sim
from sim.cli import options
from sim.cli.answers import answer
from sim.cli.exit_codes import with_exit_code
from sim.cli.scenarios import load
from sim.search.worst.request import SEEDS, SMALL, TRIALS

app = typer.Typer()
Grants = Annotated[
    list[str] | None,
    typer.Option(
        metavar="POWER",
        help="A power beyond stake: `partition` to cut the network, `seats` to hold seats from "
        "the start, `corruption` to silence one honest leader at a time, or `dht` for DHT "
        "identities. `corruption=2s` sets the time that a takeover needs, and `dht=20` the "
        "most identities. May be repeated.",
    ),
]


@app.command(epilog="Example: creto-sim worst million_agents --goal fork --grant partition")
@with_exit_code
def worst(
    scenario: options.ScenarioFile,
    goal: Annotated[
        str,
        typer.Option("--goal", metavar="GOAL", help="halt, fork, censor, slow, isolate or deny."),
    ] = "halt",
    stake: Annotated[
        str | None,
        typer.Option(
            metavar="SHARE", help="Find the most damage that this stake can do, such as '10 %'."
        ),
    ] = None,
    grant: Grants = None,
    set_: options.Overrides = None,
    budget: options.Budget = "15 min",
    trials: Annotated[int, typer.Option(help="Least number of different attacks to try.")] = TRIALS,
    rules: Annotated[
        int | None,
        typer.Option(
            help="Most attacks made of rules to try, for halt, slow and deny. Default: as many as "
            "--trials. `--trials 0` tries only these.",
        ),
    ] = None,
    seed: Annotated[int, typer.Option(help="Seed of the search, not of the runs.")] = 1,
    seeds: Annotated[
        int, typer.Option(help="Number of seeds under which an attack must succeed.")
    ] = SEEDS,
    small: Annotated[int, typer.Option(help="Validators of the small network.")] = SMALL,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Find the least stake with which an attacker halts, forks, censors, slows or isolates.

    The known attacks come first, so a short budget gives the textbook answer. The scenario's own
    attacks follow. Other attacks and their combinations are tried on a small copy of the
    validators. The cheapest is confirmed at full size, and written as a scenario that
    `creto-sim run` repeats. Rules that drop, delay, repeat or replay messages are searched for any
    protocol or program.

    Repeat the command to continue a search that was stopped. It exits with 1 if an attack reached
    the goal, with 0 if none was found, and with 3 if it found none but is unfinished or had errors.
    """
    pool = options.workers_of(workers, scheduler)
    return answer(
        sim.worst, load(scenario, set_), goal, stake=stake, grant=grant or (), budget=budget,
        trials=trials, rules=rules, seed=seed, seeds=seeds, small=small, out=out, workers=pool,
        names=[scenario], csv=csv, json=json,
    )  # fmt: skip
