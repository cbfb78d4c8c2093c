"""The style that all figures share: colours, captions, curves with intervals, and files.

Matplotlib is an extra and is imported when the first figure is made. Figures are drawn without
pyplot, so they change no global state.
"""

from __future__ import annotations

import io
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from importlib.util import find_spec
from math import ceil, inf, isfinite, isnan, nan
from pathlib import Path
from textwrap import fill
from typing import TYPE_CHECKING, Any

import numpy as np

from sim.analysis.stats.intervals import F64, Interval
from sim.extras import missing_library

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure


_LONGEST_NAME = 24
COLOURS = ("#2F86C8", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#8A8A8A")
"""The colour-blind safe palette of Okabe and Ito (2008). Black and yellow are left out because they
vanish on dark and light paper, and the blue is lighter for dark paper."""
PALETTE = {
    "fault": COLOURS[1],
    "attack": COLOURS[3],
    "stall": "#8A5A00",
    "failure": "#B3261E",
    "block": COLOURS[2],
    "message": COLOURS[0],
    "transaction": "#8A6FD1",
}
"""Colours with a fixed meaning, which the report's and the viewer's style sheets repeat. A failure
is a fork, a halt, a missed target or a request that was not served."""
SERIES = (COLOURS[0], COLOURS[2], COLOURS[4], "#8A6FD1", COLOURS[5], "#A3A83B", COLOURS[6])
"""Colours for arbitrary series. None of them stands for a fault, attack, stall or failure."""
DESIGN_COLOURS = {"as documented": "#1B4F8F", "as coded": COLOURS[5], "recommended": COLOURS[2]}
"""The colour of each version of the design, in every figure. They are cool colours, because the
warm ones stand for faults, attacks, stalls and failures."""
MARKERS = ("o", "s", "^", "D", "v", "P", "X")
"""One marker for each colour, which tells curves apart in grey print."""
INK = "#010203"
"""Stands for the colour of text; `svg` turns it into the page's."""
FAINT = "#0a0b0c"
"""Stands for the colour of grids and frames; `svg` turns it into the page's."""
_CAPTION_INCHES = 0.1
"""Room for the caption below the axes."""
_LEGEND_POINTS = 14
"""Room for one row of a legend below a title."""
_DPI = 160
_LABEL_CHARACTERS = 36
"""The length of a line in the label of a row or a curve."""
_LEAST_AXES_INCHES = (2.4, 1.2)
"""The width and the height below which labels may not squeeze the axes."""
_MARGIN_INCHES = 0.1
"""The layout's padding on both sides together."""
_COLOUR_BAR_INCHES = 0.65
_HATCH_GREY = "#BBBBBB"
HATCHED: dict[str, Any] = {"facecolor": "none", "hatch": "////", "linewidth": 0.5}
"""The look of a cell or a bar that shows a lower bound."""
_WITHOUT_DATE = {".svg": {"Date": None}, ".pdf": {"CreationDate": None}}
HOUSE_STYLE = Path(__file__).with_name("house.mplstyle")


@contextmanager
def style() -> Iterator[None]:
    """Apply the shared style, as a context or as the decorator `@style()`.

    Raises ModuleNotFoundError, which says what to install, if Matplotlib is missing.
    """
    try:
        import matplotlib as mpl
    except ModuleNotFoundError as error:
        raise missing_library("drawing a figure", "matplotlib") from error
    from sim.plots.figure import missing_glyphs_allowed

    house = mpl.rc_params_from_file(HOUSE_STYLE, use_default_template=False)
    with mpl.rc_context(house), missing_glyphs_allowed():
        yield


def design_colour(name: str, otherwise: str) -> str:
    """Return the colour of the design that a label such as "Phase 7 as coded" ends with."""
    known = (colour for each, colour in DESIGN_COLOURS.items() if name.lower().endswith(each))
    return next(known, otherwise)


def can_draw() -> bool:
    """Return whether Matplotlib is installed."""
    return find_spec("matplotlib") is not None


def literal(text: str) -> str:
    """Escape a user's text for Matplotlib, so that a figure shows it as it is.

    Matplotlib reads dollar signs as a formula, and omits legend labels that start with `_`.
    """
    return " " * text.startswith("_") + text.replace("$", r"\$")


def shorten_name(name: str) -> str:
    """Cut a name that would crowd out its figure, such as the address of a validator."""
    return name if len(name) <= _LONGEST_NAME else f"{name[: _LONGEST_NAME - 3]}..."


def wrap_label(text: str) -> str:
    """Return a user's text as a `literal` label, in several lines if it is long."""
    return literal(fill(text, _LABEL_CHARACTERS, break_on_hyphens=False))


def make_room(figure: Figure) -> None:
    """Enlarge a figure of one plot until its title, labels and legend fit.

    The layout only shrinks the axes, and lets texts that are longer than those run off the page.
    """
    axes, *colour_bars = figure.axes
    inner = axes.get_window_extent()
    outer = axes.get_tightbbox(for_layout_only=True)
    assert outer is not None
    # Matplotlib has no public accessor for a title on the left.
    title = axes._left_title.get_window_extent()  # type: ignore[attr-defined]
    texts_width = max(title.width, axes.xaxis.label.get_window_extent().width)
    texts_height = axes.yaxis.label.get_window_extent().height
    if (legend := axes.get_legend()) is not None:
        texts_height = max(texts_height, legend.get_window_extent().height)
    least_width, least_height = _LEAST_AXES_INCHES
    width = max(least_width, texts_width / figure.dpi) + (outer.width - inner.width) / figure.dpi
    height = max(least_height, texts_height / figure.dpi)
    height += (outer.height - inner.height) / figure.dpi
    width += _MARGIN_INCHES + _COLOUR_BAR_INCHES * len(colour_bars)
    height += _MARGIN_INCHES + _CAPTION_INCHES
    # Tenths of an inch keep the size the same where fonts are measured slightly differently.
    needed = [ceil(10 * inches) / 10 for inches in (width, height)]
    figure.set_size_inches(*np.maximum(figure.get_size_inches(), needed))


def new_figure(
    caption: str,
    rows: int = 1,
    columns: int = 1,
    size: tuple[float, float] = (4.7, 2.9),
    ax: Axes | None = None,
    heights: Sequence[float] | None = None,
    **shared: Any,
) -> tuple[Figure, list[Axes]]:
    """Return a figure with its caption at the bottom, and its axes row by row.

    `size` is in inches, and `heights` are the relative heights of the rows. `shared` takes `sharex`
    and `sharey` as Matplotlib's `subplots` does.

    With `ax`, the panels divide the place of those axes in the caller's figure, `ax` becomes the
    first panel, and there is no caption.
    """
    from matplotlib.layout_engine import ConstrainedLayoutEngine

    from sim.plots.figure import NotebookFigure

    if ax is not None:
        return ax.figure.figure, _panels(ax, rows, columns, heights, shared)
    below = _CAPTION_INCHES / size[1]
    layout = ConstrainedLayoutEngine(rect=(0, below, 1, 1 - below))
    figure = NotebookFigure(figsize=size, dpi=_DPI, layout=layout)
    figure.text(0.995, 0.005, literal(caption), fontsize=5.5, ha="right", va="bottom", alpha=0.7)
    grid = figure.subplots(rows, columns, squeeze=False, height_ratios=heights, **shared)
    return figure, list(grid.flat)


def _panels(
    ax: Axes, rows: int, columns: int, heights: Sequence[float] | None, shared: dict[str, Any]
) -> list[Axes]:
    """Divide the place of `ax` into a grid of axes, of which `ax` is the first."""
    if rows * columns == 1:
        return [ax]
    place = ax.get_subplotspec()
    if place is None:
        raise ValueError(f"this plot has {rows * columns} panels, so `ax` must be a subplot")
    grid = place.subgridspec(rows, columns, height_ratios=heights)
    ax.set_subplotspec(grid[0])
    linked = {name: ax for name, is_shared in shared.items() if is_shared}
    panels = [ax, *(ax.figure.add_subplot(grid[i], **linked) for i in range(1, rows * columns))]
    for panel in panels[:-columns] if "sharex" in linked else ():
        panel.tick_params(labelbottom=False)
    for panel in panels[1:]:
        _look_like(panel, ax)
    return panels


def _look_like(panel: Axes, model: Axes) -> None:
    """Give new axes the frame, grid and font sizes of the caller's axes."""
    for side, spine in model.spines.items():
        panel.spines[side].set(visible=spine.get_visible(), edgecolor=spine.get_edgecolor())
    for ours, theirs in ((panel.xaxis, model.xaxis), (panel.yaxis, model.yaxis)):
        tick = theirs.get_major_ticks()[0]
        ours.label.set_fontsize(theirs.label.get_fontsize())
        ours.set_tick_params(labelsize=tick.label1.get_fontsize())
        ours.grid(tick.gridline.get_visible())


def legend_beside(axes: Axes, title: str | None = None) -> None:
    """Put the legend to the right of the axes, where it covers no data."""
    sizes: dict[str, Any] = {"fontsize": 6.5, "title_fontsize": 6.5, "borderaxespad": 0.3}
    axes.legend(loc="upper left", bbox_to_anchor=(1, 1), title=title and literal(title), **sizes)


def legend_above(axes: Axes, title: str = "") -> None:
    """Put the legend in one row between the title and the axes, where it covers no data."""
    spacing: dict[str, Any] = {"borderpad": 0.1, "borderaxespad": 0.2, "columnspacing": 1.2}
    columns = len(axes.get_legend_handles_labels()[0])
    axes.legend(loc="lower left", bbox_to_anchor=(0, 1), ncols=columns, fontsize=6.5, **spacing)
    axes.set_title(title, pad=_LEGEND_POINTS)


def draw_curve(
    axes: Axes,
    points: Sequence[tuple[float, Interval]],
    colour: str,
    label: str | None = None,
    scale: float = 1.0,
    marker: str = "o",
    *,
    joined: bool = True,
) -> None:
    """Draw estimates divided by `scale` against x, with error bars where they have intervals.

    An estimate without an upper end is only a lower bound, so the curve has a gap there.
    """
    points = sorted(points, key=lambda point: point[0])
    estimates = [nan if found.upper == inf else found.estimate / scale for _, found in points]
    look: dict[str, Any] = {"ms": 3} if joined else {"ms": 4, "linestyle": "none"}
    axes.plot([x for x, _ in points], estimates, marker=marker, color=colour, label=label, **look)
    known = [(x, *drawn_ends(found)) for x, found in points if not isnan(found.lower)]
    lower, upper = ([row[end] / scale for row in known] for end in (1, 2))
    axes.vlines([row[0] for row in known], lower, upper, color=colour, alpha=0.5, linewidth=1.2)


def drawn_ends(found: Interval) -> tuple[float, float]:
    """Return the ends of an error bar, which stops at the estimate on an unbounded side."""
    lower, upper = (end if isfinite(end) else found.estimate for end in (found.lower, found.upper))
    return lower, upper


def draw_heat_map(
    figure: Figure,
    axes: Axes,
    grid: F64,
    form: str,
    origin: Any = "upper",
    bounds: Collection[tuple[int, ...]] = (),
) -> None:
    """Draw a grid of values with a colour bar. `form` is the format of the number in each cell.

    The cells at `bounds` hold lower bounds. They are hatched, and have no colour on the scale.
    """
    from matplotlib.patches import Rectangle

    known = grid.copy()
    for row, column in bounds:
        known[row, column] = nan
        axes.add_patch(Rectangle((column - 0.5, row - 0.5), 1, 1, ec=_HATCH_GREY, **HATCHED))
    image = axes.imshow(known, cmap="cividis", aspect="auto", origin=origin)
    has_values = not np.isnan(known).all()
    middle = (np.nanmax(known) + np.nanmin(known)) / 2 if has_values else nan
    for (row, column), value in np.ndenumerate(grid):
        text = "-" if isnan(value) else format(value, form)
        colour = "white" if known[row, column] < middle else "black"
        cell = axes.text(column, row, text, ha="center", va="center", fontsize=5.5, color=colour)
        cell.set_in_layout(False)
        if (row, column) in bounds:
            cell.set(text=f"> {text}", bbox={"facecolor": "white", "linewidth": 0, "pad": 1.5})
    axes.grid(visible=False)
    if has_values:
        figure.colorbar(image, ax=axes, shrink=0.8, pad=0.02)


def save_figure(
    figure: Figure, folder: Path, name: str, *, png: bool = True, pdf: bool = False
) -> list[Path]:
    """Write a figure on white paper as SVG, and as PNG and PDF if asked; return the files.

    The files hold no date, so equal figures give equal bytes.
    """
    kinds = {"svg": True, "png": png, "pdf": pdf}
    files = [folder / f"{name}.{kind}" for kind, is_wanted in kinds.items() if is_wanted]
    with style():
        for file in files:
            metadata = _WITHOUT_DATE.get(file.suffix)
            figure.savefig(file, dpi=_DPI, facecolor="white", transparent=False, metadata=metadata)
    return files


def svg(figure: Figure) -> str:
    """Return a figure as an SVG element that takes the colours of the page around it.

    Equal figures give equal text. The layout solver differs between calls in the last bits of a
    position, from which the ids in the SVG are made, so positions are rounded.
    """
    with style():
        from matplotlib.backends.backend_svg import FigureCanvasSVG

        # Widths of text depend on the backend, so the layout is computed with the SVG one.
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
