"""The style that all figures share: colours, captions, curves with intervals, and files.

Matplotlib is an extra and is imported when the first figure is made. Figures are drawn without
pyplot, so they change no global state.
"""

from __future__ import annotations

import io
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from math import isnan
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from sim.analysis.stats.intervals import F64, Interval

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure


COLOURS = ("#2F86C8", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#8A8A8A")
"""Okabe and Ito (2008) without black and yellow, which vanish on dark and light paper; their blue
is lighter here, for dark paper."""
INK = "#010203"
"""Stands for the colour of text; `svg` turns it into the page's."""
FAINT = "#0a0b0c"
"""Stands for the colour of grids and frames; `svg` turns it into the page's."""
_CAPTION_INCHES = 0.1
"""Room for the caption below the axes."""
_STYLE = Path(__file__).with_name("house.mplstyle")


@contextmanager
def style() -> Iterator[None]:
    """Draw in the house style: a context, or `@style()` above a function that draws.

    Raises ModuleNotFoundError, saying what to install, without matplotlib.
    """
    try:
        import matplotlib as mpl
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(
            "figures need matplotlib: pip install 'creto-sim[report]'"
        ) from error
    with mpl.rc_context(mpl.rc_params_from_file(_STYLE, use_default_template=False)):
        yield


def new_figure(
    caption: str,
    rows: int = 1,
    columns: int = 1,
    size: tuple[float, float] = (4.7, 2.9),
    **shared: Any,
) -> tuple[Figure, list[Axes]]:
    """Return a figure with its caption at the bottom, and its axes row by row.

    `size`: in inches; `shared`: `sharex` and `sharey` of matplotlib's `subplots`.
    """
    from matplotlib.figure import Figure
    from matplotlib.layout_engine import ConstrainedLayoutEngine

    below = _CAPTION_INCHES / size[1]
    figure = Figure(figsize=size, layout=ConstrainedLayoutEngine(rect=(0, below, 1, 1 - below)))
    figure.text(0.995, 0.005, caption, fontsize=5.5, ha="right", va="bottom", alpha=0.7)
    return figure, list(figure.subplots(rows, columns, squeeze=False, **shared).flat)


def draw_curve(
    axes: Axes,
    points: Sequence[tuple[float, Interval]],
    colour: str,
    label: str | None = None,
    scale: float = 1.0,
) -> None:
    """Draw estimates over `scale` against x, with a band where they have an interval."""
    points = sorted(points, key=lambda point: point[0])
    estimates = [found.estimate / scale for _, found in points]
    axes.plot([x for x, _ in points], estimates, "o-", ms=2.5, color=colour, label=label)
    known = [(x, found) for x, found in points if not isnan(found.lower)]
    lower, upper = ([getattr(i, end) / scale for _, i in known] for end in ("lower", "upper"))
    axes.fill_between([x for x, _ in known], lower, upper, color=colour, alpha=0.2, linewidth=0)


def draw_points(
    axes: Axes, x: F64, y: F64, bars: Any, colour: str, label: str | None = None
) -> None:
    """Draw points with their intervals; `bars`: as `yerr` of matplotlib."""
    look: dict[str, Any] = {"fmt": "o", "ms": 3.5, "lw": 0.9, "capsize": 1.5}
    axes.errorbar(x, y, yerr=bars, color=colour, label=label, **look)


def draw_heat_map(figure: Figure, axes: Axes, grid: F64, form: str, origin: Any = "upper") -> None:
    """Draw a grid in colours with a bar that explains them; `form`: of each cell's figure."""
    image = axes.imshow(grid, cmap="cividis", aspect="auto", origin=origin)
    middle = (np.nanmax(grid) + np.nanmin(grid)) / 2
    for (row, column), value in np.ndenumerate(grid):
        text = "-" if isnan(value) else format(value, form)
        colour = "black" if isnan(value) or value >= middle else "white"
        cell = axes.text(column, row, text, ha="center", va="center", fontsize=5.5, color=colour)
        cell.set_in_layout(False)
    axes.grid(visible=False)
    figure.colorbar(image, ax=axes, shrink=0.8, pad=0.02)


def save_figure(figure: Figure, folder: Path, name: str, *, png: bool = True) -> list[Path]:
    """Write a figure on white paper as SVG, and as PNG unless not asked for; return the files.

    The SVG has no date: equal figures give equal bytes.
    """
    files = [folder / f"{name}.{kind}" for kind in (("svg", "png") if png else ("svg",))]
    with style():
        for file in files:
            metadata = {"Date": None} if file.suffix == ".svg" else None
            figure.savefig(file, dpi=160, facecolor="white", transparent=False, metadata=metadata)
    return files


def svg(figure: Figure) -> str:
    """Return a figure as an SVG element that takes the colours of the page around it.

    Equal for equal figures: the solver of layouts differs from call to call in the last bits of a
    place, from which ids in the SVG are made, so places are rounded.
    """
    with style():
        from matplotlib.backends.backend_svg import FigureCanvasSVG

        # Laid out as it is written, for widths of text depend on the writer, but not drawn yet.
        FigureCanvasSVG(figure)
        figure.set_dpi(FigureCanvasSVG.fixed_dpi)
        if (engine := figure.get_layout_engine()) is not None:
            engine.execute(figure)
        figure.set_layout_engine(None)
        for axes in figure.axes:
            left, bottom, width, height = (round(v, 6) for v in axes.get_position().bounds)
            axes.set_position((left, bottom, width, height))
        out = io.StringIO()
        figure.savefig(out, format="svg", metadata={"Date": None, "Creator": None})
    text = out.getvalue()
    text = text[text.index("<svg") :]
    return text.replace(INK, "currentColor").replace(FAINT, "var(--faint, #888)")
