"""Draw a search for the cheapest attack: the damage over what the attacker has."""

from __future__ import annotations

from collections.abc import Sequence
from textwrap import fill
from typing import TYPE_CHECKING, NamedTuple

import polars as pl

from sim.analysis.formatting import number_text
from sim.plots.style import FAINT, INK, SERIES, literal, new_figure, style
from sim.search.worst.slowdowns.finding import Slowdown

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure


class CostAxis(NamedTuple):
    """What the horizontal axis shows, and the column that tells the networks apart."""

    column: str
    label: str
    unit: str
    network: str


BY_STAKE = CostAxis("stake_percent", "attacker's share of total stake (%)", " %", "validators")
BY_NODES = CostAxis("identities", "attacker's DHT identities", "", "agents")
BY_SPAMMERS = CostAxis("spammers", "attacker's agents", "", "validators")
_TICKS = (0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 30, 50, 100, 200, 500, 1_000, 10_000, 100_000)


@style()
def draw(
    tried: pl.DataFrame,
    curve: pl.DataFrame,
    title: str,
    caption: str,
    price: float | None,
    cost: CostAxis,
    *,
    ax: Axes | None = None,
) -> Figure:
    """Draw all attacks that were tried as dots, and the best one on each network."""
    from matplotlib.ticker import MaxNLocator

    columns = (cost.column, "damage_percent")
    count = len(tried)
    # Attacks that cost nothing of this kind have no place on a logarithmic axis.
    tried, curve = (
        f if f.is_empty() else f.filter(pl.col(cost.column) > 0) for f in (tried, curve)
    )
    if count > len(tried):
        caption += f"; {count - len(tried):,} with zero cost not shown"
    figure, (axis,) = new_figure(caption, 1, size=(7.6, 3.8), ax=ax)
    if not tried.is_empty():
        axis.plot(*(tried[name] for name in columns), ".", color=FAINT, label="other attacks")
    parts = [] if curve.is_empty() else curve.partition_by(cost.network)
    for part, colour, line in zip(parts, SERIES, ("o-", "D"), strict=False):
        label = f"best attack, {part[cost.network][0]:,} {cost.network}"
        axis.plot(*(part[name] for name in columns), line, ms=5, color=colour, label=label)
    if price:
        label = f"goal reached with {number_text(price, 3)}{cost.unit}"
        axis.axvline(price, color=INK, linestyle="--", lw=1, label=label)
    axis.set(xscale="log", ylim=(0, 105), title=title)
    axis.set(xlabel=cost.label, ylabel="damage (%)")
    low, high = axis.get_xlim()
    if high < 1.01 * low:
        # All attacks cost the same, which would leave the axis without any width.
        low, high = axis.set_xlim(low / 2.5, high * 2.5)
    ticks = [tick for tick in _TICKS if low <= tick <= high]
    if len(ticks) < 3:
        ticks = [tick for tick in MaxNLocator(6).tick_values(low, high) if low <= tick <= high]
    axis.set_xticks(ticks, [f"{tick:g}" for tick in ticks])
    axis.minorticks_off()
    if axis.lines:
        axis.legend(loc="upper left", bbox_to_anchor=(1.01, 1))
    return figure


@style()
def draw_rules(found: Sequence[Slowdown], caption: str, *, ax: Axes | None = None) -> Figure:
    """Draw how much longer honest users wait under each attack, and if its validators crash."""
    figure, (axis,) = new_figure(caption, 1, size=(7.6, 1.6 + 0.42 * len(found)), ax=ax)
    places = range(len(found))
    axis.set(xlabel="mean latency for honest users (relative to a fault-free run)")
    axis.set_title("Message-rule attacks" if found else "No harmful message-rule attack was found")
    axis.set_yticks(places, [literal(fill(f"{e.deeds} ({e.stake_text})", 52)) for e in found])
    axis.axvline(1, color=INK, lw=0.8)
    if found:
        axis.barh(places, [each.slowdown for each in found], 0.6, color=SERIES[0], label="attack")
        crashes = [each.crash_slowdown for each in found]
        axis.plot(crashes, places, "D", ms=5, color=SERIES[1], label="attackers crash instead")
        axis.invert_yaxis()
        axis.legend(loc="upper left", bbox_to_anchor=(1.01, 1))
    return figure
