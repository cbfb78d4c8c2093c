"""Draw the worst slowdowns that were found in several protocols, beside those of a crash."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.formatting import number_text
from sim.plots.style import INK, PALETTE, literal, new_figure, style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_TICKS = (1, 2, 5, 10, 20, 50, 100, 200, 500)
_ROOM = 2.2
"""The axis goes on to this multiple of the largest value, which leaves room for its label."""
_APART = 1.1
"""A label names the crash too if its mark stands this far beyond the bar."""


@style()
def slowdowns(frame: pl.DataFrame, *, ax: Axes | None = None) -> Figure:
    """Plot the result of `sim.worst_slowdowns`, with a row per protocol and a panel per attacker.

    Each bar is honest users' mean wait under the worst attack found, as a multiple of the
    fault-free wait. Diamonds show the same ratio when the attackers merely crash.

    Args:
        frame: One such result, or several joined with `polars.concat`.
        ax: Matplotlib axes to subdivide into panels. By default a new figure is created.
    """
    protocols = frame["protocol"].unique(maintain_order=True).to_list()
    panels = frame.partition_by("attackers", maintain_order=True)
    counts = " or ".join(map(str, frame["validators"].unique().sort()))
    caption = (
        f"{counts} validators, 50 ms apart, 1 s view timeout; up to {max(frame['tried'])} "
        "rule-based attacks per bar; bars are lower bounds, confirmed with fresh seeds"
    )
    size = (8.6, 1.5 + 0.3 * len(protocols))
    figure, axes = new_figure(caption, 1, len(panels), size, ax=ax, sharex=True, sharey=True)
    largest = max(*frame["slowdown"].fill_null(2), *frame["crash_slowdown"])
    ticks = [tick for tick in _TICKS if tick <= _ROOM * largest]
    for axis, cells in zip(axes, panels, strict=True):
        for cell in cells.iter_rows(named=True):
            _draw_slowdown_bar(axis, protocols.index(cell["protocol"]), cell)
        stakes = sorted({number_text(each, 2) for each in cells["stake_percent"]}, key=float)
        label = cells["attackers"][0].replace("the most that is", "maximum")
        span = f"{' to '.join(dict.fromkeys((stakes[0], stakes[-1])))} %"
        stake = f"{span} of the stake"
        axis.set_title(stake if label == span else f"{label}\n{stake}", size=9)
        axis.set(xscale="log", xlim=(0.85, _ROOM * largest), ylim=(len(protocols) - 0.4, -0.6))
        axis.set_xticks(ticks, [f"{tick}" for tick in ticks])
        axis.tick_params(which="minor", bottom=False, labelbottom=False)
        axis.set_yticks(range(len(protocols)), [literal(name) for name in protocols])
        axis.grid(False, axis="y")
    middle = axes[len(axes) // 2]
    middle.set_xlabel("slowdown: honest users' mean latency relative to a fault-free run")
    middle.plot([], [], "s", color=PALETTE["attack"], label="worst attack found")
    middle.plot(
        [], [], "D", ms=5, mec="white", color=PALETTE["fault"], label="crash of the same validators"
    )
    middle.legend(loc="lower center", bbox_to_anchor=(0.5, 1), borderaxespad=3.2, ncols=2)
    return figure


def _draw_slowdown_bar(axis: Axes, place: int, cell: dict[str, Any]) -> None:
    """Draw an attack's slowdown factor as a bar in row `place`, and a crash's as a marker."""
    slowdown = cell["slowdown"]
    crash = cell["crash_slowdown"]
    text = f"none in {cell['tried']} attacks"
    if slowdown is not None:
        axis.barh(place, slowdown - 1, 0.62, left=1, color=PALETTE["attack"])
        text = number_text(slowdown, 2)
        if crash > _APART * slowdown:
            text += f" (crash {number_text(crash, 2)})"
    axis.plot(crash, place, "D", ms=5, mec="white", color=PALETTE["fault"])
    end = (max(slowdown or 1, crash), place)
    axis.annotate(text, end, (5, 0), textcoords="offset points", va="center", size=7, color=INK)
