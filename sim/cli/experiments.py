"""The command `recovery`, which estimates the recovery time and the data loss of an outage."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

import sim
from sim.cli.answers import answer
from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import with_exit_code
from sim.cli.options import (
    Budget,
    Csv,
    Json,
    Out,
    Overrides,
    Scheduler,
    Seed,
    WorkerCount,
    count_option,
    scenario_argument,
    workers_of,
)
from sim.cli.scenarios import load

app = typer.Typer()


def _options(
    out: Path, workers: int | None, scheduler: str | None, budget: str | None, csv: bool, json: bool
) -> dict[str, Any]:
    """Return the options that the experiments share, as arguments of `answer`."""
    pool = workers_of(workers, scheduler)
    return {"out": out, "workers": pool, "budget": budget, "csv": csv, "json": json}


@app.command(epilog="Example: creto-sim recovery clouds/dr_two_regions_warm --draws 10000")
@with_exit_code
@with_trust_option
def recovery(
    scenarios: Annotated[list[str], scenario_argument("Topologies to compare.", "SCENARIO...")],
    draws: Annotated[int, count_option("Outages to sample per failure scope.", 1)] = 2_000,
    runs: Annotated[
        int,
        typer.Option(min=0, help="Check the estimate against this many simulated region outages."),
    ] = 0,
    out: Out = Path("results/recovery"),
    set_: Overrides = None,
    seed: Seed = None,
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    budget: Budget = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Estimate how quickly a network recovers from a zone, region or provider outage.

    Simulations show whether the chain keeps committing when the location is down or partitioned,
    and how long its agents take to fail over. A model of the recovery stages then gives the
    recovery time (RTO) and the data loss window (RPO), which are compared with targets of 30 and 15
    minutes. Recovery is complete when the chain commits, 99 % of the disconnected agents have a
    gateway, and 99 % of each region's requests meet their deadline again. Given several scenarios,
    the command recommends one.
    """
    loaded = [load(name, set_, seed) for name in scenarios]
    shared = _options(out, workers, scheduler, budget, csv, json)
    return answer(sim.recovery, *loaded, names=scenarios, draws=draws, runs=runs, **shared)
