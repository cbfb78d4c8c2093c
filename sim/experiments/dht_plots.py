"""Figures and summary tables of the DHT studies in `sim.experiments.dht`.

Intervals are 95 % Student's t intervals over the replicates. A single replicate has none.
"""

from __future__ import annotations

from functools import partial
from math import log2
from typing import TYPE_CHECKING

import numpy as np
import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import plus_minus
from sim.analysis.stats.intervals import Interval, mean_interval, paired_interval
from sim.experiments.axes import plain_numbers
from sim.experiments.base import PlainAnswer, short_table
from sim.plots.style import FAINT, INK, SERIES, draw_curve, draw_points, new_figure, style
from sim.world.routing.parameters import (
    BEHAVIOURS,
    DROP,
    HIERARCHICAL,
    ITERATIVE,
    KADEMLIA,
    KINDS,
    POISON,
    RECURSIVE,
    STYLES,
)

if TYPE_CHECKING:
    from matplotlib.figure import Figure

MS = 1e6
WAYS = (RECURSIVE, ITERATIVE)
DRAWN_PATHS = {1: "1 path", 2: "2 paths", 4: "4 paths", 8: "8 paths"}


def means(data: pl.DataFrame, x: str, value: pl.Expr) -> list[tuple[float, Interval]]:
    """Return the mean of `value` over replicates with its interval, for each `x`."""
    by_x = data.select(pl.col(x), value.alias("value")).sort(x).group_by(x, maintain_order=True)
    return [(float(at), mean_interval(rows["value"].to_numpy())) for (at,), rows in by_x]


def mean(data: pl.DataFrame, value: pl.Expr) -> Interval:
    """Return the mean of `value` over the replicates of one point."""
    return mean_interval(data.select(value).to_series().to_numpy())


def per_lookup(column: str) -> pl.Expr:
    """Return an expression that divides a column of totals by the number of lookups."""
    return pl.col(column) / pl.col("lookups")


SUCCESS = per_lookup("found") * 100
DELAY_MS = pl.col("delay_ns") / pl.max_horizontal(pl.col("found"), 1) / MS


def _caption(data: pl.DataFrame) -> str:
    networks = f"n = {data['replicate'].n_unique()} networks per point"
    return f"{networks}{_replicas(data)}{_settings(data)}"


def _replicas(data: pl.DataFrame) -> str:
    return f"; replicas per record: {data['replicas'][0]}" if "replicas" in data.columns else ""


def _settings(data: pl.DataFrame) -> str:
    """Return the settings that replaced a study's defaults, as the end of a caption."""
    return f"; {data['settings'][0]}" if "settings" in data.columns else ""


# -- cost ---------------------------------------------------------------------------------------


def draw_cost(data: pl.DataFrame) -> Figure:
    """Draw the CPU time per lookup and the memory against the number of nodes."""
    figure, (left, right) = new_figure(f"best of five passes{_settings(data)}", 1, 2, (8.6, 3.5))
    for way, colour in zip(WAYS, SERIES, strict=False):
        rows = data.filter(style=way).sort("nodes")
        n = rows["nodes"].to_numpy()
        us = rows["cpu_ns"].to_numpy() / rows["lookups"].to_numpy() / 1e3
        left.plot(n, us, "o-", ms=3, color=colour, label=STYLES[way])
        line = us[0] * np.log2(n) / log2(n[0])
        left.plot(n, line, ":", color=colour, lw=1, label=f"{STYLES[way]}: O(log n)")
    left.set(ylabel="CPU time (µs per lookup)", title="Cost of a lookup")
    rows = data.filter(style=RECURSIVE).sort("nodes")
    for column, label, colour in (
        ("peak_memory_bytes", "process, libraries included", SERIES[2]),
        ("bundle_bytes", "DHT arrays", SERIES[3]),
    ):
        mib = rows[column].to_numpy() / 2**20
        right.plot(rows["nodes"].to_numpy(), mib, "o-", ms=3, color=colour, label=label)
    right.set(ylabel="memory (MiB)", title="Memory")
    for axes in (left, right):
        axes.set(xscale="log", yscale="log", xlabel="nodes")
        plain_numbers(axes.xaxis)
        plain_numbers(axes.yaxis)
        axes.legend(loc="upper center", bbox_to_anchor=(0.5, -0.22), ncols=2)
    return figure


def show_cost(data: pl.DataFrame) -> TextTable:
    """Tabulate the CPU time, depth, RPCs and memory of lookups by style and network size."""
    return short_table(
        data.sort("style", "nodes"),
        {
            "nodes": lambda row: f"{row['nodes']:,}",
            "style": lambda row: STYLES[row["style"]],
            "lookups per CPU-s": lambda row: f"{row['lookups'] * 10**9 // row['cpu_ns']:,}",
            "µs": lambda row: f"{row['cpu_ns'] / row['lookups'] / 1e3:.2f}",
            "ns per RPC": lambda row: f"{row['cpu_ns'] / max(1, row['rpcs']):,.0f}",
            "depth": lambda row: f"{row['depth'] / row['lookups']:.3f}",
            "RPCs": lambda row: f"{row['rpcs'] / row['lookups']:.2f}",
            "arrays MiB": lambda row: f"{row['bundle_bytes'] / 2**20:,.0f}",
            "peak MiB": lambda row: f"{row['peak_memory_bytes'] / 2**20:,.0f}",
        },
    )


# -- depth --------------------------------------------------------------------------------------


def draw_depth(data: pl.DataFrame) -> Figure:
    """Draw the mean hops of a lookup against the network's size, with the exact expectation."""
    caption = f"{_caption(data)}; points on the right are offset horizontally for readability"
    figure, (left, right) = new_figure(caption, 1, 2, (8.0, 3.4))
    by_k = data.sort("k", "bits").partition_by("k")
    error = per_lookup("depth") * 1e8 / pl.col("expected_micro") - 100
    for number, (rows, colour) in enumerate(zip(by_k, SERIES, strict=False)):
        exact = rows.unique("bits", maintain_order=True)
        left.plot(exact["bits"], exact["expected_micro"] / 1e6, "-", color=colour, lw=1)
        depths = [mean.estimate for _, mean in means(rows, "bits", per_lookup("depth"))]
        left.plot(exact["bits"], depths, "o", ms=3.5, color=colour, label=f"k = {rows['k'][0]}")
        off = np.array([(i.estimate, i.half_width) for _, i in means(rows, "bits", error)])
        x = exact["bits"].to_numpy() + 0.12 * (number - (len(by_k) - 1) / 2)
        draw_points(right, x, off[:, 0], np.nan_to_num(off[:, 1]), colour)
    left.set(ylabel="mean depth (hops)", ylim=(0, None), title="Measured (dots) and exact (lines)")
    right.axhline(0, color=FAINT, lw=0.8)
    right.set(ylabel="measured minus exact (%)", title="Difference, with 95 % intervals")
    bits = data["bits"].unique().sort().to_list()
    bits = bits[:: 1 + len(bits) // 6]
    for axes in (left, right):
        axes.set_xticks(bits, [f"{1 << each:,}" for each in bits])
        axes.set_xlabel("nodes (every id is in use)")
    figure.legend(loc="outside upper center", ncols=len(by_k), title="contacts per bucket")
    return figure


def show_depth(data: pl.DataFrame) -> TextTable:
    """Tabulate measured against exact lookup depth, for the smallest and the largest network."""
    rows = []
    ends = data.filter(pl.col("bits").is_in([data["bits"].min(), data["bits"].max()]))
    for (bits, k), part in ends.sort("bits", "k").group_by("bits", "k", maintain_order=True):
        exact = part["expected_micro"][0] / 1e6
        found = mean(part, per_lookup("depth"))
        error = f"{(found.estimate / exact - 1) * 100:+.3f} %"
        rows.append((f"{1 << bits:,}", str(k), plus_minus(found, 4), f"{exact:.4f}", error))
    return TextTable(("nodes", "k", "measured", "exact", "difference"), rows, labels=2)


# -- rings --------------------------------------------------------------------------------------

_RING_FIGURES = (
    ("crossings", "region crossings per lookup", per_lookup("crossings")),
    ("delay", "latency to key owner (ms)", DELAY_MS),
    ("depth", "depth (hops)", per_lookup("depth")),
)


def draw_hierarchy(data: pl.DataFrame) -> Figure:
    """Draw lookups' region crossings, delay and hops against the share that stays in a region."""
    figure, panels = new_figure(_caption(data), 1, 3, (9.0, 2.9))
    for axes, (_, label, value) in zip(panels, _RING_FIGURES, strict=True):
        for kind, name in ((KADEMLIA, "flat table"), (HIERARCHICAL, "one ring per region")):
            points = means(data.filter(kind=kind), "own_percent", value)
            draw_curve(axes, points, SERIES[kind], name)
        axes.set(xlabel="same-region lookups (%)", title=label.capitalize())
        axes.set_ylim(bottom=0)
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside upper center", ncols=2)
    return figure


def show_hierarchy(data: pl.DataFrame) -> TextTable:
    """Tabulate flat against hierarchical lookups, by the share that stays in its own region."""
    rows = []
    for (percent,), part in data.sort("own_percent").group_by("own_percent", maintain_order=True):
        share = f"{percent} %"
        for name, _, value in _RING_FIGURES:
            of = part.sort("replicate").select("kind", value.alias("value"))
            flat, rings = (of.filter(kind=kind)["value"].to_numpy() for kind in range(len(KINDS)))
            found = mean_interval(flat), mean_interval(rings), paired_interval(flat, rings)
            rows.append((share, name, *map(plus_minus, found)))
        inside = part.filter(kind=HIERARCHICAL)["own_crossings"].sum()
        rows.append((share, "crossings, own region", "", f"{inside:,}", ""))
    heads = ("own region", "metric", "flat", "rings", "rings minus flat, paired")
    return TextTable(heads, rows, labels=2)


# -- churn and attacks --------------------------------------------------------------------------


def draw_churn(data: pl.DataFrame) -> Figure:
    """Draw success and delay against the refresh interval, by number of disjoint paths."""
    figure, panels = new_figure(_caption(data), 2, 2, (7.4, 5.2))
    ages = data["refresh_min"].unique().sort().to_list()
    for way, found, delay in zip(WAYS, panels[::2], panels[1::2], strict=True):
        for colour, (paths, label) in zip(SERIES, DRAWN_PATHS.items(), strict=False):
            rows = data.filter(style=way, paths=paths)
            draw_curve(found, means(rows, "refresh_min", SUCCESS), colour, label)
            draw_curve(delay, means(rows, "refresh_min", DELAY_MS / 1e3), colour, label)
        found.set(ylabel="success rate (%)", title=f"{STYLES[way].capitalize()} lookups")
        found.set_ylim(top=101)
        delay.set_ylabel("latency to key owner (s)")
        delay.set_ylim(bottom=0)
    for axes in panels:
        axes.set(xscale="log", xlabel="refresh interval (min)")
        axes.set_xticks(ages, [str(age) for age in ages])
        axes.minorticks_off()
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside upper center", ncols=4)
    return figure


def show_churn(data: pl.DataFrame) -> TextTable:
    """Tabulate stale contacts, success rate, delay and timeouts of lookups under churn."""
    rows = []
    keys = ("style", "refresh_min", "paths")
    wanted = data.filter(pl.col("paths").is_in([1, 8])).sort(*keys)
    for (way, refresh, paths), part in wanted.group_by(*keys, maintain_order=True):
        rows.append(
            (
                STYLES[int(str(way))],
                f"{refresh} min",
                str(paths),
                f"{mean(part, pl.col('stale_ppm') / 1e4).estimate:.1f}",
                plus_minus(mean(part, SUCCESS), 1),
                plus_minus(mean(part, DELAY_MS), 0),
                plus_minus(mean(part, per_lookup("timeouts"))),
            )
        )
    heads = ("style", "refresh", "paths", "stale %", "found %", "delay ms", "timeouts")
    return TextTable(heads, rows, labels=2)


def _has_theory(rows: pl.DataFrame) -> bool:
    """Return whether `expected_ppm` is exact for the rows of one style and one attack."""
    row = rows.row(0, named=True)
    return (row["style"], row["malice"], row.get("replicas", 1)) == (RECURSIVE, POISON, 1)


def draw_attack(data: pl.DataFrame) -> Figure:
    """Draw lookups' success and delay against the share of malicious nodes, by disjoint paths."""
    figure, panels = new_figure(_caption(data), 2, 4, (12.0, 5.2))
    columns = [(way, behaviour) for way in WAYS for behaviour in (POISON, DROP)]
    for (way, behaviour), found, delay in zip(columns, panels[:4], panels[4:], strict=True):
        part = data.filter(style=way, malice=behaviour)
        for colour, (paths, label) in zip(SERIES, DRAWN_PATHS.items(), strict=False):
            of = part.filter(paths=paths)
            draw_curve(found, means(of, "malicious_percent", SUCCESS), colour, label)
            seconds = means(of.filter(pl.col("found") > 0), "malicious_percent", DELAY_MS / 1e3)
            draw_curve(delay, seconds, colour, label)
        if _has_theory(part):
            theory = means(part.filter(paths=1), "malicious_percent", pl.col("expected_ppm") / 1e4)
            x, y = [x for x, _ in theory], [i.estimate for _, i in theory]
            found.plot(x, y, "--", color=INK, lw=1, label="1 path, theory")
        found.set(ylim=(0, 102), ylabel="success rate (%)")
        found.set_title(f"{STYLES[way]}, {BEHAVIOURS[behaviour]}")
        delay.set(xlabel="malicious nodes (%)", ylabel="latency of successful lookups (s)")
        delay.set_ylim(bottom=0)
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside upper center", ncols=5)
    return figure


def show_attack(data: pl.DataFrame) -> TextTable:
    """Tabulate the lookup success rate by attack, malicious share and number of paths."""
    rows = []
    keys = ("style", "malice", "malicious_percent")
    wanted = data.filter(pl.col("malicious_percent").is_in([10, 20, 30, 50])).sort(*keys)
    for (way, behaviour, percent), part in wanted.group_by(*keys, maintain_order=True):
        found = [plus_minus(mean(part.filter(paths=paths), SUCCESS), 1) for paths in DRAWN_PATHS]
        theory = ""
        if _has_theory(part):
            expected = mean(part.filter(paths=1), pl.col("expected_ppm") / 1e4)
            theory = f"{expected.estimate:.1f}"
        names = STYLES[int(str(way))], BEHAVIOURS[int(str(behaviour))], f"{percent} %"
        rows.append((*names, *found, theory))
    heads = ("style", "attack", "malicious", *DRAWN_PATHS.values(), "1 path, theory")
    return TextTable(heads, rows, labels=2)


FIGURES = {
    "cost": draw_cost,
    "depth": draw_depth,
    "hierarchy": draw_hierarchy,
    "churn": draw_churn,
    "attack": draw_attack,
}
SHORT_TABLES = {
    "cost": show_cost,
    "depth": show_depth,
    "hierarchy": show_hierarchy,
    "churn": show_churn,
    "attack": show_attack,
}


_TITLES = {
    "cost": "CPU time and memory per simulated lookup",
    "depth": "mean hops per lookup, with k contacts per bucket",
    "hierarchy": "one ring per region, compared with a flat table",
    "churn": "lookups under churn",
    "attack": "lookup success rate (%) with malicious nodes",
}


def dht_answer(study: str, data: pl.DataFrame) -> PlainAnswer:
    """Return the answer for the frame that `measure_dht` returned for a study."""
    card = Card(title=f"DHT: {_TITLES[study]}{_replicas(data)}", table=SHORT_TABLES[study](data))
    values = {"study": study, "replicates": data["replicate"].n_unique()}
    return PlainAnswer("dht", card, {f"dht_{study}": data}, partial(plot_dht, study, data), values)


@style()
def plot_dht(name: str, data: pl.DataFrame) -> Figure:
    """Plot the result of `measure_dht` for the study `name`."""
    if name not in FIGURES:
        raise ValueError(f"unknown study {name!r}; choose one of {', '.join(FIGURES)}")
    return FIGURES[name](data)
