"""The command `replay`: repeat a time window of a run, and show it message by message."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

import sim
from sim.cli.answers import answer
from sim.cli.consent import NoCode, Trust, with_consent
from sim.cli.exit_codes import invocation, with_exit_code
from sim.cli.options import Csv, Json, RunFolder

app = typer.Typer()

From = Annotated[
    str | None,
    typer.Option(
        "--from",
        metavar="TIME",
        help="Start of the time window, such as '12.5 s'. Default: the window of the first "
        "violation.",
    ),
]
Validators = Annotated[
    str | None,
    typer.Option(metavar="IDS", help="Validators to show, such as 0,3,10-14. Default: all."),
]


@app.command(epilog="Example: creto-sim replay results/smoke/latest --from '1 s' --to '1.5 s'")
@with_exit_code
def replay(
    run: RunFolder,
    from_: From = None,
    to: Annotated[
        str | None, typer.Option(metavar="TIME", help="End of the time window, inclusive.")
    ] = None,
    detail: Annotated[
        str, typer.Option(metavar="LEVEL", help="Detail to record: blocks or messages.")
    ] = "messages",
    point: Annotated[int | None, typer.Option(min=0, help="Sweep point.")] = None,
    replicate: Annotated[int | None, typer.Option(min=0, help="Replicate number.")] = None,
    validators: Validators = None,
    rows: Annotated[int, typer.Option(min=0, help="Number of messages to print.")] = 30,
    png: Annotated[bool, typer.Option("--png", help="Also save the diagram as PNG.")] = False,
    out: Annotated[
        Path | None,
        typer.Option(
            "--out", "-o", metavar="DIR", help="Folder for the replay. Default: next to the run."
        ),
    ] = None,
    trust: Trust = False,
    no_code: NoCode = False,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Replay a time window of a run exactly, message by message.

    Simulates from the start with the recorded scenario and seed, and writes a new run directory.
    Prints each event with every validator's state, lists the messages and draws a space-time
    diagram. Exits with 1 if the tables common to both runs differ.
    """
    asked: dict[str, Any] = {"detail": detail, "point": point, "replicate": replicate, "out": out}
    asked |= {"validators": validators, "rows": rows, "png": png, "command": invocation()}
    work = partial(answer, sim.replay, run, from_, to, csv=csv, json=json, **asked)
    return with_consent(work, trust, no_code)
