"""The command `report`."""

from __future__ import annotations

from typing import TYPE_CHECKING

import typer

from sim.cli.exit_codes import with_exit_code
from sim.cli.options import ReportFile, RunFolder

if TYPE_CHECKING:
    pass

app = typer.Typer()


@app.command(epilog="Example: creto-sim report results/smoke/latest")
@with_exit_code
def report(run: RunFolder, out: ReportFile = None) -> None:
    """Write a run as one HTML page: verdict, figures, what is modelled, how to repeat it.

    The page needs no network and no scripts. Needs the extra `report`.
    """
    from sim.export.report.page import write_report
    from sim.record.runs import open_run

    print(write_report(open_run(run), out))
