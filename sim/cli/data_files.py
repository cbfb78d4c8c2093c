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
    """Write a frame as Parquet and its figure beside it, and print the files' names."""
    from sim.record.folder.store import write_frame

    file.parent.mkdir(parents=True, exist_ok=True)
    write_frame(file, data)
    screen.out(f"wrote {file}")
    if draw is not None:
        write_figure(screen, draw, file.parent, file.stem)


def write_figure(screen: Console, draw: Callable[[], Figure], folder: Path, name: str) -> None:
    """Write a figure as SVG and PNG and print the files' names, if Matplotlib is installed."""
    from sim.plots.style import save_figure

    try:
        for file in save_figure(draw(), folder, name):
            screen.out(f"wrote {file}")
    except ModuleNotFoundError as error:
        screen.out(f"no picture: {error}")
