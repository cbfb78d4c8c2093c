"""Write the data and figures of an experiment, and print the names of the files."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from rich.console import Console

if TYPE_CHECKING:
    import polars as pl
    from matplotlib.figure import Figure


def write_data(
    screen: Console, data: pl.DataFrame, file: Path, draw: Callable[[], Figure] | None
) -> None:
    """Write data as Parquet, draw its figures if matplotlib is there, print the files' names."""
    from sim.record.store import write_frame

    file.parent.mkdir(parents=True, exist_ok=True)
    write_frame(file, data)
    files = [file]
    if draw is not None:
        try:
            from sim.plots.style import save_figure

            files += save_figure(draw(), file.parent, file.stem)
        except ModuleNotFoundError as error:
            screen.out(f"no picture: {error}")
    for each in files:
        screen.out(f"wrote {each}")
