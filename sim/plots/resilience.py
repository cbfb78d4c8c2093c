"""Draw the result of `resilience`: who holds the voting weight, and what their loss does."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.formatting import number_text
from sim.escapes import printable
from sim.plots.style import COLOURS, FAINT, HATCHED, INK, PALETTE, literal, new_figure, style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_LOST = PALETTE["failure"]
_REST = COLOURS[0]
_ROW_INCHES = 0.19


@style()
def plot_resilience(data: pl.DataFrame, spare_percent: float, caption: str) -> Figure:
    """Draw the frame of a `Resilience`: a bar for each grouping, and a row for each loss.

    `spare_percent` is the share of the voting weight that the chain can lose.
    """
    groupings = data.filter(pl.col("by").is_not_null()).partition_by("by")
    losses = data.filter(pl.col("blocks_per_s").is_not_null())
    heights = [1.6 * _ROW_INCHES * len(groupings) + 0.5, _ROW_INCHES * len(losses) + 0.4]
    heights = heights[: 1 + bool(len(losses))]
    figure, panels = new_figure(
        caption, len(heights), 1, (7.2, sum(heights) + 0.9), heights=heights
    )
    _draw_shares(panels[0], groupings, spare_percent)
    if len(losses):
        place = panels[1].get_subplotspec()
        assert place is not None
        panels[1].remove()
        left, right = (figure.add_subplot(cell) for cell in _split_in_two(place))
        _draw_losses(left, right, losses.to_dicts())
    return figure


def _split_in_two(place: Any) -> list[Any]:
    grid = place.subgridspec(1, 2)
    return [grid[0], grid[1]]


def _draw_shares(axes: Axes, groupings: Sequence[pl.DataFrame], spare_percent: float) -> None:
    """Draw each grouping's voting weight as a stacked bar, with the smallest halting set in red."""
    names = []
    for y, groups in enumerate(groupings):
        shares = groups["weight_percent"]
        halting = groups["among_fewest"]
        colours = [_LOST if is_among else _REST for is_among in halting]
        # An edge would hide the narrow segments.
        edges = [0.6 if share > 0.4 else 0 for share in shares]
        starts = shares.cum_sum() - shares
        axes.barh(y, shares, 0.7, starts, color=colours, edgecolor="white", linewidth=edges)
        for name, start, share in zip(groups["group"], starts, shares, strict=True):
            if share >= 6:
                text = literal(_cut(name, int(share * 0.95)))
                look: dict[str, Any] = {"fontsize": 6, "color": "white", "zorder": 4}
                axes.text(start + share / 2, y, text, ha="center", va="center", **look)
        fewest = halting.sum() or "none"
        names.append(literal(f"{_cut(groups['by'][0], 20)}: {fewest} of {len(groups):,}"))
    axes.axvline(spare_percent, color=INK, lw=0.9, ls="--", zorder=0.9)
    axes.set_yticks(range(len(names)), names)
    axes.grid(visible=False)
    axes.set(xlim=(0, 100), ylim=(len(names) - 0.4, -0.6), xlabel="voting weight (%)")
    axes.set_title(
        f"Fewest failures (red) that halt the chain: over {spare_percent:.3g} % of the weight"
    )


def _draw_losses(left: Axes, right: Axes, rows: Sequence[Mapping[str, Any]]) -> None:
    """Draw the block rate (left) and median latency (right) after each outage, baseline first."""
    loaded = rows[0]["transactions_per_s"] is not None
    what = "a transaction" if loaded else "a block"
    for axes, column in ((left, "blocks_per_s"), (right, "latency_p50_s")):
        for y, row in enumerate(rows):
            value = row[column]
            colour = _REST if y else COLOURS[-1]
            colour = colour if row["chain"] == "goes on" else _LOST
            is_bound = axes is right and row["p50_is_bound"]
            if value:
                look = {"edgecolor": colour, **HATCHED} if is_bound else {"color": colour}
                axes.barh(y, value, 0.65, **look)
            text = number_text(value, 3) if value else row["chain"] if axes is left else ""
            if value and is_bound:
                text = f"> {text}"
            if value and loaded and axes is left:
                text += f" ({number_text(row['transactions_per_s'], 3)} tx/s)"
            if value and axes is left and row["chain"] != "goes on":
                text += f", {row['chain']}"
            place: dict[str, Any] = {"textcoords": "offset points", "va": "center", "fontsize": 6}
            axes.annotate(text, (value or 0, y), (3, 0), color=INK if value else _LOST, **place)
            if y and row["by"] != rows[y - 1]["by"]:
                axes.axhline(y - 0.5, color=FAINT, alpha=0.25, lw=0.6)
        most = max(row[column] or 0 for row in rows) or 1
        axes.set(xlim=(0, most * (1.6 if axes is left else 1.2)), ylim=(len(rows) - 0.5, -0.5))
        axes.grid(visible=False)
    names = [
        f"{_cut(r['by'], 12)}: {_cut(r['group'], 24)}" if r["by"] else "fault-free" for r in rows
    ]
    left.set_yticks(range(len(rows)), list(map(literal, names)), fontsize=6.5)
    right.set_yticks([])
    left.set(title="Throughput after the outage", xlabel="blocks per second")
    right.set(title="Latency after the outage", xlabel=f"median time to commit {what} (s)")


def _cut(text: str, width: int) -> str:
    text = printable(text)
    return text if len(text) <= width else f"{text[: width - 1].rstrip()}…"
