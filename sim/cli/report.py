"""The command `report`."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from sim.analysis.formatting import plural
from sim.cli.exit_codes import print_error, with_exit_code
from sim.cli.options import ReportFile, ResultFolder
from sim.extras import install_command

app = typer.Typer()


@app.command(epilog="Example: creto-sim report smoke --figures figures")
@with_exit_code
def report(
    run: ResultFolder,
    out: ReportFile = None,
    figures: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            file_okay=False,
            help="Also save each figure to this folder as SVG, PNG and PDF, with its data as CSV.",
        ),
    ] = None,
) -> None:
    """Write a single-page HTML report for any run, study, search or experiment.

    A run's report opens with the verdict, a summary of events and a chart of the run over time. It
    works offline and without JavaScript.
    """
    from sim.api import folders
    from sim.plots.style import can_draw

    page = folders.report(run, out)
    if figures is not None:
        print_error(f"{plural(len(folders.save_figures(run, figures)), 'file')} in {figures}")
    elif not can_draw():
        # The command has paths of this machine, which do not belong in a page that is sent on.
        print_error(f"for all figures, install Matplotlib: {install_command('matplotlib')}")
    print(page)
