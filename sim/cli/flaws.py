"""The command `flaws`, which scores `explore` on known flaws of consensus protocols."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from sim.cli.data_files import write_data
from sim.cli.exit_codes import FAILED, MET, UsageError, with_exit_code
from sim.cli.options import Out
from sim.cli.terminal import console
from sim.study.progress import live_line, with_elapsed

if TYPE_CHECKING:
    from sim.search.explore.flaws import FlawSearch

app = typer.Typer()


@app.command(epilog="Example: creto-sim flaws zyzzyva fab --seeds 1")
@with_exit_code
def flaws(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[FLAW]...", help="Flaws that creto-sim list flaws shows. Default: all."
        ),
    ] = None,
    minutes: Annotated[
        float, typer.Option(min=0.01, help="Wall-clock limit of each search, in minutes.")
    ] = 2,
    seeds: Annotated[int, typer.Option(min=1, help="Number of searches of each flaw.")] = 5,
    mended: Annotated[
        bool, typer.Option("--mended", help="Search the mended twins, where nothing may be found.")
    ] = False,
    workers: Annotated[
        int | None,
        typer.Option(
            min=0, help="Worker processes; 0 runs everything here. Default: one per core."
        ),
    ] = None,
    out: Out = Path("results"),
) -> int:
    """Measure how many known flaws of consensus protocols explore finds, and how quickly.

    Each search ends at its first finding. A flaw counts as found under four fifths of the seeds.
    The exit code is 1 if a flaw is missed, or if a mended twin raises an alarm. Each search is one
    row of the Parquet file that is written.
    """
    from sim.search.explore.flaws import flaws as score_of
    from sim.search.explore.flaws import known_flaws

    try:
        chosen = [flaw.name for flaw in known_flaws(names or ())]
    except ValueError as error:
        raise UsageError(str(error)) from None
    screen, done, began_s = console(), list["FlawSearch"](), time.monotonic()

    def line() -> str:
        name = chosen[min(len(done) // seeds, len(chosen) - 1)]
        text = f"{len(done)}/{len(chosen) * seeds} searches, now {name}"
        return with_elapsed(text, time.monotonic() - began_s)

    def ended(search: FlawSearch) -> None:
        done.append(search)
        result = f"{search.finding or 'nothing'} after {search.wall_s:.1f} s"
        print_line(f"{search.flaw.name}, seed {search.seed}: {result}")

    with live_line(screen, line) as print_line:
        score = score_of(
            chosen, minutes=minutes, seeds=seeds, mended=mended, workers=workers, progress=ended
        )
    screen.out(score.card().text())
    file = out / "flaws" / ("mended.parquet" if mended else "flawed.parquet")
    write_data(screen, score.frame(), file, None)
    return MET if score.passed else FAILED
