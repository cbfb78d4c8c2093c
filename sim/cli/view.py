"""The command `view`."""

from __future__ import annotations

from typing import Annotated

import typer

from sim.cli.exit_codes import with_exit_code
from sim.cli.options import ReportFile, RunFolder, duration_ns
from sim.extras import require

app = typer.Typer()


@app.command(epilog="Example: creto-sim view results/smoke/latest")
@with_exit_code
def view(
    run: RunFolder,
    out: ReportFile = None,
    point: Annotated[
        int | None, typer.Option(min=0, help="Point of a sweep. Default: the worst verdict.")
    ] = None,
    replicate: Annotated[int | None, typer.Option(min=0, help="Replicate of the point.")] = None,
    from_: Annotated[
        str | None,
        typer.Option(
            "--from", metavar="TIME", help="Show only the time from then, such as '12 s'."
        ),
    ] = None,
    to: Annotated[
        str | None, typer.Option(metavar="TIME", help="Show only the time until then.")
    ] = None,
) -> None:
    """Write an interactive page that shows the course of a run, and why it halted or forked.

    The page has one time cursor and one zoom for the voting weight, the views, the block tree and
    the validators. It is one HTML file, and works offline.
    """
    from sim.export.viewer.page import write_viewer
    from sim.record.folder.runs import open_run

    require("the viewer", "plotly")
    from_ns = None if from_ is None else duration_ns("--from", from_)
    to_ns = None if to is None else duration_ns("--to", to)
    stored = open_run(run)
    print(write_viewer(stored, out, point=point, replicate=replicate, from_ns=from_ns, to_ns=to_ns))
