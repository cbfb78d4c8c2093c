"""The command `resilience`, which says what a chain depends on."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

import sim
from sim.cli import options
from sim.cli.answers import answer
from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.scenarios import load
from sim.escapes import command_line

app = typer.Typer()
_TABLES = (".csv", ".tsv", ".xlsx", ".parquet")


@app.command(epilog="Example: creto-sim resilience networks/hosted --by hoster")
@with_exit_code
@with_trust_option
def resilience(
    scenario: options.ScenarioFile,
    by: Annotated[
        list[str] | None,
        typer.Option(
            metavar="LABEL",
            help="Group validators by this label from the validator file, or by area, region, "
            "provider or validator; may be repeated. Default: every label that forms groups, "
            "except bookkeeping such as heights, times and addresses.",
        ),
    ] = None,
    largest: Annotated[
        int, typer.Option(min=1, max=100, help="Groups of each kind to show and take down.")
    ] = 3,
    simulate: Annotated[
        bool, typer.Option(help="Simulate the outages, or only compute the weight shares.")
    ] = True,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    replicates: options.Replicates = None,
    workers: options.WorkerCount = None,
    out: options.Out = Path("results"),
    scheduler: options.Scheduler = None,
    budget: options.Budget = None,
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Find the fewest hosting companies, clients, regions or providers whose loss halts the chain.

    For the largest groups of each kind, the table shows their share of the voting weight, whether
    the chain survives their outage, and the simulated throughput and latency without them. Each
    outage is simulated until the quorum settles, without the scenario's own faults and attacks.
    Writes the data as Parquet and the figure as SVG and PNG.
    """
    if Path(scenario.removesuffix(".gz")).suffix.lower() in _TABLES:
        first = command_line("new", "mine.yaml", "--validators", scenario)
        raise UsageError(f"{scenario} is a table, not a scenario; create one with: {first}")
    loaded = load(scenario, set_, seed, replicates)
    pool = options.workers_of(workers, scheduler)
    asked = {"by": by or (), "largest": largest, "simulate": simulate, "budget": budget, "out": out}
    return answer(
        sim.resilience, loaded, names=[scenario], workers=pool, csv=csv, json=json, **asked
    )
