"""Draw the stake that attacks need, for one design or several."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.plots.style import PALETTE, design_colour, literal, new_figure, style

if TYPE_CHECKING:
    import polars as pl
    from matplotlib.figure import Figure

_MOST_PERCENT = 50


@style()
def attack_prices(prices: pl.DataFrame) -> Figure:
    """Plot the minimum attack stake, with one panel per goal and one bar per design.

    Args:
        prices: The result of `sim.price_attacks`. To compare several designs, add a `design` column
            that names each row's design.
    """
    rows = prices.to_dicts()
    goals = list(dict.fromkeys(row["goal"] for row in rows))
    designs = list(dict.fromkeys(row.get("design", "") for row in rows))
    caption = "Bars are upper bounds. None: no known attack succeeded with half of the stake."
    size = (max(4.2, 1.5 + 0.95 * len(goals)), 0.95 + 0.21 * len(designs))
    figure, panels = new_figure(caption, 1, len(goals), size, sharex=True, sharey=True)
    for row in rows:
        panel = panels[goals.index(row["goal"])]
        place = designs.index(row.get("design", ""))
        percent = 100 * (row["stake"] or 0)
        colour = design_colour(designs[place], PALETTE["attack"])
        panel.barh(place, percent, height=0.7, color=colour)
        label = f" {percent:.{1 if percent >= 0.1 else 2}f}" if percent else " none"
        panel.text(percent, place, label, va="center", fontsize=6.5)
    for panel, goal in zip(panels, goals, strict=True):
        panel.set_title(goal, fontsize=7.5)
        panel.set(xlim=(0, 1.3 * _MOST_PERCENT), xticks=(0, _MOST_PERCENT / 2, _MOST_PERCENT))
        panel.grid(visible=False)
    panels[0].set_yticks(range(len(designs)), [literal(each) for each in designs])
    panels[0].invert_yaxis()
    panels[len(goals) // 2].set_xlabel("share of total stake (%)")
    return figure
