"""Plain figures for answers that need no more: bars, a stored picture, or a sentence."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from sim.plots.style import COLOURS, literal, new_figure, style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_BARS_INCHES = 2.8
"""The width that long names must leave to the bars."""
_LETTER_INCHES = 0.06


def bars(
    title: str,
    axis: str,
    values: Mapping[str, float],
    form: str = "{:,.0f}",
    ax: Axes | None = None,
) -> Figure:
    """Draw one horizontal bar for each value, from the top, with the value written in `form`.

    NaN has a name, but no bar.
    """
    if not values:
        return note("There is no data to plot.", ax)
    with style():
        width = max(5.6, _BARS_INCHES + _LETTER_INCHES * max(map(len, values)))
        figure, (axes,) = new_figure("", size=(width, 1.2 + 0.24 * len(values)), ax=ax)
        drawn = axes.barh(range(len(values)), list(values.values()), color=COLOURS[0])
        axes.bar_label(drawn, [literal(form.format(each)) for each in values.values()], padding=3)
        axes.set_yticks(range(len(values)), map(literal, values))
        axes.set(title=literal(title), xlabel=literal(axis), ylim=(len(values) - 0.4, -0.6))
        # The label of a negative value needs room between its bar and the names.
        axes.margins(x=0.35 if any(each < 0 for each in values.values()) else 0.15)
        axes.grid(visible=False, axis="y")
    return figure


def note(text: str, ax: Axes | None = None) -> Figure:
    """Return a figure that only says why there is nothing to draw."""
    with style():
        figure, (axes,) = new_figure("", size=(4.7, 0.8), ax=ax)
        axes.text(0.5, 0.5, literal(text), ha="center", va="center")
        axes.set_axis_off()
    return figure


def picture(file: Path) -> Figure:
    """Return a figure that shows a PNG file."""
    with style():
        from matplotlib.image import imread

        pixels = imread(file)
        figure, (axes,) = new_figure("", size=(6.0, 6.0 * pixels.shape[0] / pixels.shape[1] + 0.2))
        axes.imshow(pixels)
        axes.set_axis_off()
    return figure
