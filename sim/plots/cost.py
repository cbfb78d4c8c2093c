"""Draw a monthly bill by item and by region, or two bills side by side."""

from __future__ import annotations

from textwrap import shorten
from typing import TYPE_CHECKING

from sim.analysis.cost.bill import MonthlyCosts, amount_text, priced_usd
from sim.analysis.cost.difference import CostDifference
from sim.analysis.cost.lines import ITEMS
from sim.analysis.formatting import compact
from sim.plots.style import SERIES, literal, new_figure, style
from sim.scenario.names import place_texts

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_MOST_REGIONS = 15
_ROW_INCHES = 0.17
_LONGEST_CHANGE = 100
_MORE_COLOURS = ("#B08968", "#C9B8E8", "#4B3580", "#5F5F5F", "#8FD6BF", "#1B3A57", "#E8D58A")
_COLOUR = dict(zip(ITEMS, (*SERIES, *_MORE_COLOURS), strict=True))


@style()
def bill(found: MonthlyCosts) -> Figure:
    """Draw a bill by item, and by region with the same colours. Assumed prices are hatched."""
    by_item = found.grouped("item")
    regions = found.grouped("region")
    by_region = [(place, regions[region]) for region, place in place_texts(regions).items()]
    if len(by_region) > _MOST_REGIONS:
        rest = by_region[_MOST_REGIONS - 1 :]
        others = (f"{len(rest)} other regions", [line for _, lines in rest for line in lines])
        by_region = [*by_region[: _MOST_REGIONS - 1], others]
    rows = (len(by_item), len(by_region))
    caption = found.scenario.name
    if priced_usd(line for line in found.lines if line.is_assumed):
        caption += ": hatched parts use assumed prices"
    size = (5.2, 1.3 + _ROW_INCHES * sum(rows))
    figure, panels = new_figure(caption, 2, size=size, heights=[count + 0.5 for count in rows])
    for axes, groups in zip(panels, (list(by_item.items()), by_region), strict=True):
        for row, (_, lines) in enumerate(groups):
            left = 0.0
            for item in by_item:
                for hatch in ("", "//////"):
                    own = (x for x in lines if x.item == item and x.is_assumed == bool(hatch))
                    if usd := priced_usd(own):
                        bars = axes.barh(row, usd, 0.72, left, color=_COLOUR[item], hatch=hatch)
                        bars[0].set(edgecolor="#ffffff99", linewidth=0)
                        left += usd
            _annotate_bar(axes, left, row, amount_text(lines))
        _style_bar_axes(axes, [name for name, _ in groups])
    panels[1].set_xlabel("US dollars per month")
    figure.suptitle(literal(f"Monthly cost: {amount_text(found.lines)}"), fontsize=8.5)
    return figure


@style()
def difference(found: CostDifference) -> Figure:
    """Draw the items of two bills as pairs of bars, below the settings that differ."""
    sides = {"A": found.a, "B": found.b}
    grouped = [each.grouped() for each in sides.values()]
    names = [item for item in ITEMS if any(item in each for each in grouped)]
    changes = [shorten(line, _LONGEST_CHANGE) for line in found.changes.splitlines()]
    caption = f"A: {found.a.scenario.name}, B: {found.b.scenario.name}"
    height = 0.9 + _ROW_INCHES * (2 * len(names) + len(changes))
    figure, (axes,) = new_figure(caption, size=(5.2, height))
    axes.set_title(literal("\n".join(changes)), loc="right", fontsize=6.5, fontweight="normal")
    for place, (side, each) in enumerate(sides.items()):
        lines = [grouped[place].get(name, []) for name in names]
        rows = [row + 0.4 * place - 0.2 for row in range(len(names))]
        label = literal(f"{side}: {amount_text(each.lines)}")
        axes.barh(rows, list(map(priced_usd, lines)), 0.38, color=SERIES[place], label=label)
        for row, own in zip(rows, lines, strict=True):
            _annotate_bar(axes, priced_usd(own), row, amount_text(own))
    _style_bar_axes(axes, names)
    axes.set_xlabel("US dollars per month")
    figure.legend(loc="outside upper center", ncols=2, frameon=False)
    return figure


def _annotate_bar(axes: Axes, usd: float, row: float, text: str) -> None:
    axes.annotate(
        literal(text), (usd, row), (3, 0), textcoords="offset points", va="center", fontsize=6.5
    )


def _style_bar_axes(axes: Axes, names: list[str]) -> None:
    axes.set_yticks(range(len(names)), map(literal, names), fontsize=6.5)
    axes.set(ylim=(len(names) - 0.4, -0.6), xlim=(0, 1.14 * axes.get_xlim()[1]))
    axes.xaxis.set_major_formatter(lambda usd, _: compact(round(usd)))
    axes.grid(False, axis="y")
