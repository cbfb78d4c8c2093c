"""The `worst` command, which searches for the cheapest attack and prints it."""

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
from sim.search.worst.request import SEEDS, SMALL, TRIALS

app = typer.Typer()
Grants = Annotated[
    list[str] | None,
    typer.Option(
        metavar="POWER",
        help="An extra attacker capability: `partition` to split the network, `seats` to hold "
        "seats from genesis, `corruption` to silence one honest leader at a time, `dht` for Sybil "
        "identities in the DHT, or `outage` to take down the region with the most stake. "
        "`corruption=2s` sets how long a takeover takes, `dht=20` caps the number of identities, "
        "and `outage=REGION` names the region. May be repeated.",
    ),
]


@app.command(epilog="Example: creto-sim worst million_agents --goal fork --grant partition")
@with_exit_code
@with_trust_option
def worst(
    scenario: options.ScenarioFile,
    goal: Annotated[
        str,
        typer.Option("--goal", metavar="GOAL", help="halt, fork, censor, slow, isolate or deny."),
    ] = "halt",
    stake: Annotated[
        str | None,
        typer.Option(
            metavar="SHARE", help="Find the worst damage possible with this stake, such as '10 %'."
        ),
    ] = None,
    grant: Grants = None,
    quick: Annotated[
        bool, typer.Option("--quick", help="Only replay the known attacks, and print one table.")
    ] = False,
    set_: options.Overrides = None,
    budget: options.Budget = "15 min",
    trials: Annotated[int, typer.Option(help="Minimum distinct attacks to try.")] = TRIALS,
    rules: Annotated[
        int | None,
        typer.Option(
            help="Maximum number of message-rule attacks to try, for halt, slow and deny. "
            "Default: same as --trials. `--trials 0` tries only these.",
        ),
    ] = None,
    seed: Annotated[int, typer.Option(help="Seed of the search, not of the runs.")] = 1,
    seeds: Annotated[
        int, typer.Option(help="Number of seeds under which an attack must succeed.")
    ] = SEEDS,
    small: Annotated[int, typer.Option(help="Size of the scaled-down network.")] = SMALL,
    out: options.Out = Path("results"),
    workers: options.WorkerCount = None,
    scheduler: options.Scheduler = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Find the minimum stake needed to halt, fork, censor, slow down, isolate or deny service.

    The textbook attacks come first, followed by the scenario's own and those of the published
    findings. Other attacks and combinations are tried on a scaled-down network. The cheapest is
    confirmed at full size and saved as a scenario for `creto-sim run`. For any protocol or external
    program, the search also tries rules that drop, delay, duplicate or replay messages.

    Repeat the command to continue an interrupted search. Exits with 1 if an attack reached the
    goal, 0 if none did, and 3 if none did but the search is unfinished or had errors.
    """
    pool = options.workers_of(workers, scheduler)
    return answer(
        sim.worst, load(scenario, set_), goal, stake=stake, grant=grant or (), budget=budget,
        trials=trials, rules=rules, seed=seed, seeds=seeds, small=small, out=out, workers=pool,
        quick=quick, names=[scenario], csv=csv, json=json,
    )  # fmt: skip
