"""The command `timeline`."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

import sim
from sim.cli.answers import print_answer, screen_for
from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import UsageError, invocation, with_exit_code
from sim.cli.options import Csv, Json, Out, run_argument
from sim.cli.scenarios import files_in, find_folder, load
from sim.cli.terminal import WIDE

if TYPE_CHECKING:
    from sim.api.results import ResultLike

app = typer.Typer()


@app.command(epilog="Example: creto-sim timeline --threats threats")
@with_exit_code
@with_trust_option
def timeline(
    runs: Annotated[
        list[Path] | None,
        run_argument("Run directories, or scenario names for their latest runs.", "RUN..."),
    ] = None,
    threats: Annotated[
        str | None,
        typer.Option(
            metavar="DIR", help="First run each scenario in this folder, such as threats."
        ),
    ] = None,
    out: Out = Path("results"),
    file: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE",
            help="Parquet file for the table. Default: timeline.parquet in --out, with a number "
            "added if that file holds another table.",
        ),
    ] = None,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """List when each attack raised an alert, was proven and penalised, and when service recovered.

    Prints one row per attack and fault, and saves the table as Parquet. An alert counts only if it
    does not also fire in a control run without that attack or fault. With --threats, exits with 1
    if a scenario misses its expectations.
    """
    from sim.api.checks import Timeline

    if bool(runs) == (threats is not None):
        raise UsageError("specify either runs or a folder of scenarios with --threats")
    screen = screen_for(csv, json)
    missed = list[str]()
    files = [] if threats is None else files_in(find_folder(threats))
    results: list[ResultLike] = [*(runs or ())]
    # All files are checked first, so that a mistake in the last one wastes no runs.
    for each, scenario in {each: load(str(each)) for each in files}.items():
        results.append(result := sim.run(scenario, out, progress=False, command=invocation()))
        screen.out(f"{each.stem}: {result.verdict}")
        missed += [each.stem] if result.exit_code else []
    found = Timeline(sim.timeline(*results), missed, has_alerts=screen.width >= WIDE)
    print_answer(
        found, csv, json, [found.save(file or out / "timeline.parquet", replace=file is not None)]
    )
    return found.exit_code
