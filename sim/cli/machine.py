"""The commands that measure this machine and compile the validators for it."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

import sim
from sim.cli.answers import answer
from sim.cli.exit_codes import FAILED, MET, UsageError, print_error, with_exit_code
from sim.cli.options import Csv, Json
from sim.cli.terminal import console

app = typer.Typer()


@app.command("compile", epilog="Example: creto-sim compile")
@with_exit_code
def compile_(
    wheel: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            file_okay=False,
            help="Build a wheel that also holds the agents' compiled kernels into this folder "
            "instead. Needs a clone of the repository, and takes several minutes.",
        ),
    ] = None,
) -> int:
    """Compile the validators to native code, which makes them several times as fast.

    A plain installation does this already. Use the command in an editable one, or if the C compiler
    was missing at the time. It takes about a minute and needs the `compile` extra. Results are
    unchanged. After a source file changes, the validators are interpreted until you recompile.
    """
    from sim.compiled import build, cache, toolchain
    from sim.compiled.wheel import build_wheel

    screen = console()
    try:
        if wheel is not None:
            screen.out(build_wheel(wheel, screen.out))
            return MET
        where = build.build(screen.out)
    except toolchain.MissingTool as error:
        raise UsageError(str(error)) from None
    except toolchain.BuildError as error:
        print_error(f"creto-sim: {error}")
        return FAILED
    screen.out(f"saved in {where}")
    screen.out(f"runs use this code until a source file changes, unless {cache.SWITCH} is 0")
    return MET


@app.command(epilog="Example: creto-sim calibrate mine.json")
@with_exit_code
def calibrate(
    file: Annotated[
        Path,
        typer.Argument(metavar="FILE", help="File to write the cost table to.", dir_okay=False),
    ] = Path("costs.json"),
    samples: Annotated[int, typer.Option(min=20, help="Signatures to time for each suite.")] = 200,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Benchmark signatures on this machine and write a cost table for scenarios."""
    return answer(sim.calibrate, file, samples, csv=csv, json=json)
