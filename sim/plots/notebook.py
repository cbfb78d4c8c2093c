"""The look of the figures and tables that a notebook makes in its own cells."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Literal

import polars as pl

from sim.extras import missing_library
from sim.plots.style import COLOURS, DESIGN_COLOURS, HOUSE_STYLE, PALETTE

if TYPE_CHECKING:
    from matplotlib.axes import Axes

NAMED_COLOURS = PALETTE | DESIGN_COLOURS


def use_notebook_style() -> None:
    """Apply the shipped notebooks' style to all subsequent Matplotlib figures and Polars tables.

    Colours `C0` to `C6` become a colour-blind-safe palette. The report's colours get the names
    `fault`, `attack`, `stall`, `failure`, `block`, `message` and `transaction`, and the designs'
    colours `as documented`, `as coded` and `recommended`. Figure text is rendered literally, so a
    dollar sign in a validator's name does not start a formula.
    """
    try:
        import matplotlib.pyplot as plt
        from matplotlib.colors import get_named_colors_mapping
    except ModuleNotFoundError as error:
        raise missing_library("drawing a figure", "matplotlib") from error

    get_named_colors_mapping().update(NAMED_COLOURS)
    plt.style.use(HOUSE_STYLE)
    plt.rc("figure", figsize=(7.5, 3.0), dpi=115)
    plt.rc("figure.constrained_layout", use=True)
    plt.rc("axes", prop_cycle=f"cycler(color={list(COLOURS)})")
    plt.rc("text", parse_math=False)
    # Dark text on a transparent figure would vanish in JupyterLab's dark theme.
    plt.rc("savefig", transparent=False)
    pl.Config.set_tbl_rows(30)
    pl.Config.set_tbl_hide_column_data_types()
    pl.Config.set_tbl_hide_dataframe_shape()
    pl.Config.set_fmt_str_lengths(100)
    pl.Config.set_fmt_float("full")
    pl.Config.set_thousands_separator(",")


def log_axis(axes: Axes, which: Literal["x", "y"], ticks: Iterable[float] | None = None) -> None:
    """Make an axis logarithmic, with plain numbers such as 0.1 and 1,000 as its labels.

    Args:
        axes: The Matplotlib axes.
        which: `"x"` or `"y"`.
        ticks: The values to label. The default is the powers of ten.
    """
    axes.set(**{f"{which}scale": "log"})
    axis = axes.xaxis if which == "x" else axes.yaxis
    if ticks is not None:
        axis.set_ticks(list(ticks))
    axis.set_major_formatter("{x:,.10g}")
    axis.minorticks_off()


def shade(
    axes: Axes, periods: Iterable[tuple[float, float]], colour: str, label: str | None = None
) -> None:
    """Shade periods on the x axis, with one legend entry for all of them.

    Args:
        axes: The Matplotlib axes.
        periods: The start and end of each period.
        colour: A Matplotlib colour, or a name that `use_notebook_style` defines.
        label: The legend entry. By default there is none.
    """
    for number, (start, end) in enumerate(periods):
        axes.axvspan(start, end, color=colour, alpha=0.15, lw=0, label=None if number else label)
