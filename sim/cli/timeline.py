"""The command `timeline`."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.table import Column

from sim.cli.data_files import write_data
from sim.cli.exit_codes import FAILED, MET, UsageError, invocation, with_exit_code
from sim.cli.options import Out
from sim.cli.scenarios import files_in, find_folder, load
from sim.cli.terminal import WIDE, console, figures, table

if TYPE_CHECKING:
    import polars as pl

    from sim.record.folder.runs import Run

app = typer.Typer()


@app.command(epilog="Example: creto-sim timeline --threats threats")
@with_exit_code
def timeline(
    runs: Annotated[
        list[Path] | None, typer.Argument(metavar="RUN...", help="Run directories.")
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
            metavar="FILE", help="Parquet file for the table. Default: timeline.parquet in --out."
        ),
    ] = None,
) -> int:
    """List when each attack was alerted, proven and punished, and when the network recovered.

    The table has one row for each attacked run. It is printed and written as Parquet. With
    --threats, the exit code is 1 if a scenario does not meet its expectations.
    """
    from sim.analysis.timeline import timeline_frame
    from sim.record.folder.runs import open_run

    if bool(runs) == (threats is not None):
        raise UsageError("name either runs, or a folder of scenarios with --threats")
    screen = console()
    missed: list[str] = []
    if threats is None:
        found = [open_run(path) for path in runs or ()]
    else:
        found = _run_folder(screen, find_folder(threats), out, missed)
    data = timeline_frame(found)
    _print_timeline(screen, data)
    write_data(screen, data, file or out / "timeline.parquet", None)
    for name_missed in missed:
        screen.out(f"expectations not met: {name_missed}")
    return FAILED if missed else MET


def _run_folder(screen: Console, folder: Path, out: Path, missed: list[str]) -> list[Run]:
    """Run every scenario of a folder; add those that miss their expectations to `missed`."""
    from sim.engine.run import run
    from sim.record.folder.runs import open_run

    files = files_in(folder)
    # All files are checked first, so that a mistake in the last one wastes no runs.
    scenarios = [load(str(file)) for file in files]
    found = []
    for file, scenario in zip(files, scenarios, strict=True):
        outcome = run(scenario, out, command=invocation())
        cpu_s = outcome.cpu_ns / 1e9
        screen.out(f"{file.stem}: {outcome.verdict.outcome}, {cpu_s:.1f} s of CPU")
        if outcome.state == "interrupted":
            raise KeyboardInterrupt
        if outcome.exit_code:
            missed.append(file.stem)
        found.append(open_run(outcome.path))
    return found


def _print_timeline(screen: Console, data: pl.DataFrame) -> None:
    times = {
        "attack": "attack_ns",
        "alert": "alerted_ns",
        "proof": "detected_ns",
        "level": "level_ns",
        "punished": "punished_ns",
        "out": "excluded_ns",
        "worst gap": "longest_gap_ns",
        "recovered": "recovered_ns",
    }
    printed = table(Column("scenario", overflow="fold", ratio=1), *figures(*times))
    wide = screen.width >= WIDE
    if wide:
        printed.add_column("first alerts", overflow="fold", ratio=1)
    for row in data.iter_rows(named=True):
        name = row["scenario"].replace("_", " ")
        if data.filter(scenario=row["scenario"])["point"].n_unique() > 1:
            name += f" {row['point']}"
        if row["replicate"]:
            name += f" r{row['replicate']}"
        cells = ["-" if row[each] is None else f"{row[each] / 1e9:.2f}" for each in times.values()]
        printed.add_row(name, *cells, *([row["alert"].replace("_", " ")] if wide else []))
    screen.print(printed)
    for line in (
        "seconds after the attack began (attack: after the start of the run); -: it never happened",
        "alert: first rule that fired; proof: first accusation; out: offenders lost their votes",
        "recovered: end of the last stall, 0 without one",
    ):
        screen.print(line, style="dim")
