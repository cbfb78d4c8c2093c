"""The look of the figures and tables that a notebook makes in its own cells."""

from __future__ import annotations

import polars as pl

from sim.extras import missing_library
from sim.plots.style import COLOURS, DESIGN_COLOURS, HOUSE_STYLE, PALETTE


def use_notebook_style() -> None:
    """Apply the shipped notebooks' style to all subsequent Matplotlib figures and Polars tables.

    Colours `C0` to `C6` become a colour-blind-safe palette. The report's colours get the names
    `fault`, `attack`, `stall`, `failure`, `block`, `message` and `transaction`, and the designs'
    colours the names `as documented`, `as coded` and `recommended`. Figure text is rendered
    literally, so a dollar sign in a validator's name does not start a formula.
    """
    try:
        import matplotlib.pyplot as plt
        from matplotlib.colors import get_named_colors_mapping
    except ModuleNotFoundError as error:
        raise missing_library("drawing a figure", "matplotlib") from error

    get_named_colors_mapping().update(PALETTE | DESIGN_COLOURS)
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
