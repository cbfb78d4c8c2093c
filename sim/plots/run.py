"""Draw the plots of one replicate from the frames of `sim.analysis.series`.

Each function takes the replicate and optionally the caller's axes. It returns the figure, or None
if the replicate has nothing to draw.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import cycle
from typing import TYPE_CHECKING, Any

import numpy as np
import polars as pl

from sim.analysis import series
from sim.analysis.formatting import compact, thousands
from sim.analysis.replicate import RunData
from sim.analysis.standing import standing_over_run
from sim.analysis.stats.intervals import F64
from sim.plots.over_time import figure_over_time
from sim.plots.style import (
    COLOURS,
    INK,
    PALETTE,
    SERIES,
    draw_heat_map,
    legend_above,
    legend_beside,
    literal,
    new_figure,
    shorten_name,
    style,
)
from sim.protocol.units import SECOND_NS
from sim.scenario.names import Names, place_text, place_texts

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

KIND_COLOURS = {
    **dict.fromkeys(("message", "messages, directory"), PALETTE["message"]),
    **dict.fromkeys(("transaction", "transaction batches"), PALETTE["transaction"]),
    "block": PALETTE["block"],
    "lookup id": SERIES[5],
    "lookup capability": COLOURS[4],
    "registration": COLOURS[5],
    "renewal": COLOURS[6],
}
"""Each kind of request has the same colour in every plot."""
MOST_REGIONS = 24
"""The most rows and columns with which a map of regions can still be read."""
_MOST_DOTS = 2_000
"""Up to this many blocks are drawn one by one."""
_CELL_UNITS = ((10, "s", 1, ".1f"), (1, "s", 1, ".2f"), (0, "ms", 1e-3, ".0f"))
"""From so many seconds on: the unit, its size and a format. A cell has room for three digits."""
_SCOPES = {"validators": "Traffic between validators", "requests": "Agent and client requests"}
_ATTACK = PALETTE["attack"]
_SERVED = {"message": "Messages delivered", "transaction": "Transactions committed"}


@style()
def throughput(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot message and transaction throughput, with attacker traffic shown separately."""
    rows = series.throughput(data)
    if rows.is_empty():
        return None
    kinds = rows.partition_by("kind")
    whose = series.whose_requests(data)
    figure, axes = figure_over_time(data, len(kinds), ax)
    for axis, part in zip(axes, kinds, strict=True):
        kind = part["kind"][0]
        rates = part["per_s"].to_numpy()
        colour = KIND_COLOURS[kind]
        lowest = part["lowest_per_s"].to_numpy()
        axis.stairs(rates, data.edges, baseline=None, color=colour, lw=1.4, label="served")
        if data.step_s > 1:
            axis.stairs(rates, data.edges, baseline=lowest, fill=True, color=colour, alpha=0.25)
        top = rates.max()
        axis.set_title(title := _SERVED[kind] + whose)
        if "attack_per_s" in part:
            top = _draw_demand(axis, data.edges, part)
            legend_above(axis, title)
        axis.set(ylim=(0, 1.1 * top + 1), ylabel="per second")
        axis.yaxis.set_major_formatter(thousands)
    means = f"; {data.step_s:,} s means, shaded down to the worst second"
    data.time_axis(axes[-1], means if data.step_s > 1 else "")
    return figure


def _draw_demand(axis: Axes, edges: F64, rows: pl.DataFrame) -> float:
    """Add what honest users offered and attackers got, and return the highest rate."""
    lines = (("offered_per_s", "offered", INK, ":"), ("attack_per_s", "attackers", _ATTACK, "--"))
    for column, label, colour, dashes in lines:
        if rows[column].sum():
            rates = rows[column].to_numpy()
            axis.stairs(rates, edges, baseline=None, color=colour, lw=1, ls=dashes, label=label)
    return float(rows.select("per_s", "offered_per_s", "attack_per_s").to_numpy().max())


@style()
def consensus(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot each committed block's latency, and the available voting weight against the quorum."""
    blocks = series.block_latencies(data)
    if blocks.is_empty():
        return None
    epochs = series.quorums(data)  # A run that was collected from real validators has none.
    figure, (latencies, *below) = figure_over_time(data, 1 if epochs.is_empty() else 2, ax)
    stages = (
        ("until_committed_s", "until committed by a quorum", KIND_COLOURS["block"]),
        ("until_certified_s", "until certified", COLOURS[6]),
    )
    for column, label, colour in stages:
        proposed, took = blocks.select("proposed_s", pl.col(column) * 1e3).drop_nulls().to_numpy().T
        if not len(took):
            continue
        if blocks.height > _MOST_DOTS:
            _draw_spread(latencies, data.edges, proposed, took, colour, label)
        else:
            latencies.plot(proposed, took, ".", markersize=3, color=colour, label=label)
    if blocks.height > _MOST_DOTS:
        latencies.set_yscale("log")
        low, high = latencies.get_ylim()
        latencies.set_ylim(low / 2, max(10 * low, high))
        legend_above(latencies, "Block latency (median and maximum)")
    else:
        latencies.set_ylim(0, latencies.get_ylim()[1] * 1.05)
        legend_above(latencies, "Block latency")
    latencies.yaxis.set_major_formatter(thousands)
    latencies.set_ylabel("latency (ms)")
    if below:
        _draw_quorum(data, below[0], epochs)
    data.time_axis(below[0] if below else latencies)
    return figure


def _draw_quorum(data: RunData, axis: Axes, epochs: pl.DataFrame) -> None:
    """Draw the weight that can vote together against the quorum, and shade where it falls short."""
    standing = standing_over_run(data)
    edges = np.append(standing.starts_ns / SECOND_NS, data.edges[-1])
    available = 100 * standing.voting
    look: dict[str, Any] = {"baseline": None, "color": COLOURS[0], "lw": 1.4}
    axis.stairs(available, edges, label="available", **look)
    starts, quorum = epochs.select("started_s", "quorum_percent").to_numpy().T
    look |= {"color": INK, "lw": 1, "ls": "--"}
    axis.stairs(quorum, [*starts, data.edges[-1]], label="quorum", **look)
    # Three of four equal weights are exactly a quorum of 75 %, whatever the rounding of their sum.
    if (is_short := standing.voting < standing.quorum - 1e-9).any():
        top = np.where(is_short, 100 * standing.quorum, available)
        look = {"baseline": available, "color": PALETTE["failure"], "alpha": 0.3, "lw": 0}
        axis.stairs(top, edges, fill=True, label="no quorum", **look)
    axis.set(ylim=(max(-2, min(*available, *quorum) - 8), 104), ylabel="share (%)")
    legend_above(axis, "Voting weight")


def _draw_spread(axis: Axes, edges: F64, x: F64, y: F64, colour: str, label: str) -> None:
    """Draw the median of the values between two edges, and a band up to the largest."""
    rows = pl.DataFrame({"step": edges[1:-1].searchsorted(x), "y": y})
    found = rows.group_by("step").agg(median=pl.col("y").median(), most=pl.col("y").max())
    median, most = np.full((2, len(edges) - 1), np.nan)
    median[found["step"]] = found["median"]
    most[found["step"]] = found["most"]
    axis.stairs(most, edges, baseline=median, fill=True, color=colour, alpha=0.25, linewidth=0)
    axis.stairs(median, edges, baseline=None, color=colour, lw=1.2, label=label)


def _colours(names: Iterable[str]) -> list[str]:
    """Return a colour for each name: that of its kind, or else one that no listed kind has."""
    names = list(names)
    taken = [KIND_COLOURS.get(name) for name in names]
    free = cycle([colour for colour in SERIES if colour not in taken] or [INK])
    return [colour or next(free) for colour in taken]


@style()
def latency(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot the latency CDF for blocks and for each kind of request."""
    rows = series.latency_distribution(data)
    if rows.is_empty():
        return None
    rows = rows.with_columns(pl.col("kind").str.replace_all("_", " "), ms=pl.col("latency_s") * 1e3)
    figure, (axis,) = new_figure(data.caption, ax=ax)
    kinds = rows.partition_by("kind")
    names = [part["kind"][0].removesuffix(series.OF_ATTACKERS) for part in kinds]
    for part, name, colour in zip(kinds, names, _colours(names), strict=True):
        is_attack = name != part["kind"][0]
        label = f"attackers'\n{name}" if is_attack else name
        count = int(part["count"].sum())
        label += _block_count(data, count) if name == "block" else f" ({compact(count)})"
        # Inside a row, the latencies are taken to be spread evenly.
        x = np.column_stack((part["least_s"] * 1e3, part["ms"])).ravel()
        y = np.repeat([0, *part["within_percent"]], 2)[1:-1]
        axis.plot(x, y, color=colour, ls="--" if is_attack else "-", label=label)
    # The axis covers each kind from its 0.1th to its 99.99th percentile.
    within = pl.col("within_percent")
    ends = rows.filter(within > 0.1, within.shift(fill_value=0).over("kind") < 99.99)["ms"]
    low, high = max(1e-6, min(ends)), max(1e-6, max(ends))
    # Within one decade the numbers of a logarithmic axis run together.
    axis.set_xscale("log" if high >= 10 * low else "linear")
    axis.set(xlim=(low / 1.2, high * 1.2), ylim=(0, 100.5), title="Latency")
    axis.set(xlabel="latency (ms)", ylabel="cumulative share (%)")
    if axis.get_xscale() == "log" and high < 100 * low:
        ticks = [step * 10.0**power for power in range(-6, 10) for step in (1, 2, 5)]
        axis.set_xticks([tick for tick in ticks if low / 1.2 <= tick <= high * 1.2])
    axis.xaxis.set_major_formatter(thousands)
    axis.tick_params(axis="x", which="minor", labelbottom=False)
    if series.has_open_waits(data):
        axis.set_title("Latency of completed requests\n(slower ones were still pending at the end)")
    legend_beside(axis)
    return figure


def _block_count(data: RunData, timed: int) -> str:
    """Return a legend's count of blocks. An orphan's latency ends with its replacement's commit."""
    committed = series.metrics_of(data).get("blocks_committed")
    if committed is None or timed == committed:
        return f" ({compact(timed)})"
    orphans = ",\nand orphans" if timed > committed else ""
    return f" ({compact(committed)} committed{orphans})"


@style()
def weights(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot the validators' shares of voting weight in the first and last epochs."""
    rows = series.voting_weights(data)
    if rows.is_empty():
        return None
    figure, (axis,) = new_figure(data.caption, ax=ax)
    for part, colour in zip(rows.partition_by("epoch"), (COLOURS[0], COLOURS[4]), strict=False):
        share = part["weight_percent"]
        hostile = part.filter("is_attacker")["weight_percent"].sum()
        label = f"epoch {part['epoch'][0]}: {len(share)} members, largest {share[0]:.3g} %"
        label += f", attackers {hostile:.3g} %" if rows["is_attacker"].any() else ""
        axis.plot(part["rank"], share, ".-", ms=4, lw=1, color=colour, label=label)
    if (attackers := rows.filter("is_attacker")).height:
        places = attackers["rank"], attackers["weight_percent"]
        axis.plot(*places, "o", ms=6, mfc="none", color=_ATTACK, label="attacker")
    axis.axhline(100 / len(share), color=COLOURS[6], lw=0.8, linestyle="--", label="equal weights")
    axis.set(ylim=(0, axis.get_ylim()[1] * 1.5), title="Voting weights")
    axis.set(xlabel="validator, ranked by weight", ylabel="voting weight (%)")
    axis.locator_params(axis="x", integer=True)
    axis.legend(loc="upper right", fontsize=6.5)
    return figure


def _batches_note(data: RunData, is_recorded: bool) -> str:
    """Return a note for a title if the run has transactions but did not record their batches."""
    agents = data.scenario.agents
    has_batches = agents is not None and agents.workload.transactions is not None
    return " (transaction batches not recorded)" if has_batches and not is_recorded else ""


@style()
def stations(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot the utilisation of each kind of resource at its busiest validator."""
    loads = series.resource_loads(data)
    if loads.is_empty():
        return None
    size = (4.7, max(2.2, 1.1 + 0.19 * loads.height))
    figure, (axis,) = new_figure(data.caption, size=size, ax=ax)
    places = np.arange(loads.height)[::-1]
    peak = loads["peak_percent"]
    axis.barh(places, loads["sustained_percent"], 0.66, color=COLOURS[5], label="busiest validator")
    axis.plot(loads["mean_percent"], places, "|", color=INK, ms=7, label="validator mean")
    axis.plot(peak, places, "o", color=INK, ms=2.5, label=f"busiest {data.step_name}")
    axis.set_yticks(places, loads["resource"], fontsize=6.5)
    names = Names(data.scenario)
    for place, load in zip(places, loads.iter_rows(named=True), strict=True):
        region = place_text(load["region"]).split(":")[-1]
        who = shorten_name(names.own(load["validator"])) or f"node {load['validator']}"
        axis.annotate(
            literal(f"{load['sustained_percent']:.1f} %, {who}, {region}"),
            (1, place), (3, 0), xycoords=("axes fraction", "data"), textcoords="offset points",
            va="center", fontsize=6,
        )  # fmt: skip
    axis.set(xlim=(0, min(103, max(peak) * 1.1) or 1), ylim=(-0.6, loads.height - 0.4))
    axis.set_xlabel("utilisation (% of capacity)")
    axis.set_title(f"Resource utilisation{_batches_note(data, 'batches' in loads['lane'])}")
    if ax is None:
        figure.legend(loc="outside upper right", ncols=3, fontsize=6.2)
    else:
        axis.legend(loc="lower right", fontsize=6.2)
    return figure


@style()
def traffic(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot the bit rate between validators and, below it, that of agent and client requests."""
    rows = series.bit_rates(data)
    if rows.is_empty():
        return None
    scopes = [scope for scope in _SCOPES if scope in rows["scope"]]
    size = (4.7, 1.9 + len(scopes))
    figure, axes = new_figure(data.caption, len(scopes), size=size, ax=ax, sharex=True)
    note = _batches_note(data, "transaction batches" in rows["name"])
    for axis, scope in zip(axes, scopes, strict=True):
        _stack_bit_rates(data, axis, rows.filter(scope=scope).partition_by("name"))
        axis.set_title(_SCOPES[scope] + (note if scope == "validators" else ""))
    data.time_axis(axes[-1])
    return figure


def _stack_bit_rates(data: RunData, axis: Axes, kinds: Sequence[pl.DataFrame]) -> None:
    """Stack the bit rates of some kinds of traffic: the largest lowest, the smallest as one."""
    kinds = sorted(kinds, key=lambda part: -part["bit_per_s"].sum())
    bits = np.array([part["bit_per_s"] for part in kinds])
    most = len(SERIES) - 1
    labels = [literal(part["name"][0]) for part in kinds[:most]]
    if len(kinds) > most:
        bits = np.vstack([bits[:most], bits[most:].sum(axis=0)])
        labels.append(f"{len(kinds) - most} more")
    highest = bits.sum(axis=0).max()
    unit, scale = ("Gbit/s", 1e9) if highest >= 1e9 else ("Mbit/s", 1e6)
    stairs = np.column_stack([bits, bits[:, -1]]) / scale
    colours = _colours(labels)
    axis.stackplot(data.edges, stairs, step="post", colors=colours, labels=labels, alpha=0.85)
    axis.set(ylim=(0, highest / scale * 1.75), ylabel=f"sent ({unit})")
    axis.legend(loc="upper center", ncols=3, fontsize=5.8, columnspacing=0.8, handlelength=1.2)


def region_medians(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot the median direct-message latency for each pair of regions."""
    return _draw_region_matrix(data, ax, 50, "Message latency, p50")


def region_tails(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot the 99th-percentile direct-message latency for each pair of regions."""
    return _draw_region_matrix(data, ax, 99, "Message latency, p99")


@style()
def _draw_region_matrix(data: RunData, ax: Axes | None, percent: int, title: str) -> Figure | None:
    """Draw a latency percentile by region pair, or return None for too few or too many regions."""
    rows = series.pair_quantiles(data, percent).rows()
    regions = sorted({region for *pair, _ in rows for region in pair})
    if not 2 <= len(regions) <= MOST_REGIONS:
        return None
    grid = np.full((len(regions), len(regions)), np.nan)
    for source, destination, latency_s in rows:
        grid[regions.index(source), regions.index(destination)] = latency_s
    figure, (axis,) = new_figure(data.caption, size=(4.7, 4.2), ax=ax)
    unit, size, form = next(each[1:] for each in _CELL_UNITS if np.nanmax(grid) >= each[0])
    draw_heat_map(figure, axis, grid / size, form)
    names = [literal(place.split(":")[-1]) for place in place_texts(regions).values()]
    axis.set_xticks(range(len(regions)), names, rotation=90, fontsize=6)
    axis.set_yticks(range(len(regions)), names, fontsize=6)
    lines = [f"{title} ({unit})", series.whose_requests(data).removeprefix(", ")]
    title = ",\n".join(filter(None, lines))
    if left_out := series.unanswered_messages(data):
        title += f"\n(delivered only; {left_out:,} failed or still pending)"
    axis.set(xlabel="receiver's region", ylabel="sender's region", title=title)
    return figure
