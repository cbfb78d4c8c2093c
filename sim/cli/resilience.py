"""The command `resilience`, which says what a chain depends on."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from typing import Annotated

import typer

from sim.cli.answers import print_answer, screen_for
from sim.cli.data_files import write_data
from sim.cli.exit_codes import UsageError, command_line, with_exit_code
from sim.cli.options import (
    Csv,
    Json,
    Out,
    Overrides,
    Replicates,
    ScenarioFile,
    Scheduler,
    Seed,
    WorkerCount,
    workers_of,
)
from sim.cli.scenarios import load, print_found
from sim.study.progress import study_progress

app = typer.Typer()
_TABLES = (".csv", ".tsv", ".xlsx", ".parquet")


@app.command(epilog="Example: creto-sim resilience networks/hosted --by hoster")
@with_exit_code
def resilience(
    scenario: ScenarioFile,
    by: Annotated[
        list[str] | None,
        typer.Option(
            metavar="LABEL",
            help="Group the validators by this label of their file, or by area, region, provider "
            "or validator; may be repeated. Default: all that divide them into groups.",
        ),
    ] = None,
    largest: Annotated[
        int, typer.Option(min=1, max=100, help="Groups of each kind to show and to lose.")
    ] = 3,
    simulate: Annotated[
        bool, typer.Option(help="Simulate the losses, or only compute the shares of weight.")
    ] = True,
    set_: Overrides = None,
    seed: Seed = None,
    replicates: Replicates = None,
    workers: WorkerCount = None,
    out: Out = Path("results"),
    scheduler: Scheduler = None,
    csv: Csv = False,
    json: Json = False,
) -> None:
    """Find the fewest hosters, clients, regions or providers whose loss halts the chain.

    The table gives the share of voting weight of the largest of each kind, and the simulated
    throughput and latency without it. Each loss lasts for a whole run, and the scenario's own
    faults and attacks are left out. The data is written as Parquet, and the figure as SVG and PNG.
    """
    from sim.api.resilience import resilience as find
    from sim.settings.errors import ScenarioErrors

    if Path(scenario.removesuffix(".gz")).suffix.lower() in _TABLES:
        first = command_line("new", "mine.yaml", "--validators", scenario)
        raise UsageError(f"{scenario}: is a table, not a scenario; write one with: {first}")
    screen, loaded = screen_for(csv, json), load(scenario, set_, seed, replicates)
    print_found(screen, scenario)
    with study_progress(screen) if simulate else nullcontext() as status:
        try:
            found = find(
                loaded,
                by=by or (),
                largest=largest,
                simulate=simulate,
                out=out,
                workers=workers_of(workers, scheduler),
                progress=status,
            )
        except ScenarioErrors:
            raise
        except ValueError as error:
            raise UsageError(str(error)) from None
    print_answer(found, csv, json)
    folder = found.path or out / loaded.name
    write_data(screen, found.frame(), folder / "resilience.parquet", found.plot)
