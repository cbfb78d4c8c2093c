"""Figures that compare runs: block trees, what identities are worth, what attacks do and cost."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

import numpy as np
import polars as pl

from sim.analysis.events import disturbances
from sim.analysis.replicate import RunData
from sim.plots.over_time import EVENT_COLOURS
from sim.plots.style import COLOURS, FAINT, new_figure, style
from sim.record.unfinished import commits_ns

if TYPE_CHECKING:
    from matplotlib.figure import Figure

_NS = 1e9
_FATES = {
    "committed": (0, "o"),
    "committed, one history": (2, "^"),
    "committed, conflicting history": (1, "v"),
    "pending": (6, "."),
    "tail": (5, "."),
    "orphaned": (6, "x"),
}
"""Colour and marker of a block's fate."""


def _fates(rows: pl.DataFrame) -> dict[int, str]:
    """Return the fate of each block; from the first height with two commits on, its history."""
    fates: dict[int, str] = dict(rows.select("block", "status").rows())
    final = rows.filter(pl.col("committed_ns") >= 0).sort("height", "committed_ns")
    twice = final.filter(pl.col("height").is_duplicated())
    if not twice.is_empty():
        tip, height = twice.select("parent", "height").row(0)
        for block, parent in final.filter(pl.col("height") >= height)["block", "parent"].rows():
            fates[block] = f"committed, {'one' if parent == tip else 'conflicting'} history"
            tip = block if parent == tip else tip
    return fates


@style()
def block_tree(data: RunData, most: int = 120) -> Figure | None:
    """Draw the first `most` blocks by time and height, each joined to its parent.

    Faults and attacks are shaded. None where the run has no blocks.
    """
    if not data.has("blocks"):
        return None
    rows = data.table("blocks").sort("proposed_ns", "block").head(most).collect()
    places = {
        block: (at / _NS, height)
        for block, at, height in rows.select("block", "proposed_ns", "height").iter_rows()
    }
    figure, (axis,) = new_figure(data.caption, size=(7.0, 3.6))
    for block, parent in rows.select("block", "parent").iter_rows():
        if parent in places:
            x, y = zip(places[parent], places[block], strict=True)
            axis.plot(x, y, color=FAINT, linewidth=0.7, zorder=1)
    fates = _fates(rows)
    for fate, (colour, marker) in _FATES.items():
        chosen = [place for block, place in places.items() if fates[block] == fate]
        if chosen:
            x, y = zip(*chosen, strict=True)
            label = f"{fate} ({len(chosen)})"
            axis.scatter(x, y, s=18, color=COLOURS[colour], marker=marker, label=label, zorder=2)
    axis.set_xlim(axis.get_xlim())
    for each in disturbances(data):
        for number, (at, until) in enumerate(each.spans):
            label = "" if number else f"{each.name}: {at / _NS:g} s to {until / _NS:g} s"
            shade = EVENT_COLOURS[each.nature]
            axis.axvspan(at / _NS, until / _NS, color=shade, alpha=0.12, lw=0, label=label)
    axis.set(xlabel="proposed (s, simulated)", ylabel="height", title="Blocks and their parents")
    axis.locator_params(axis="y", integer=True)
    axis.legend(loc="lower right", fontsize=6.5)
    return figure


def owned_share(data: RunData) -> pl.DataFrame:
    """Return by epoch the share of the weight, in millionths, of all that some adversary owns."""
    faults = data.table("faults").filter(pl.col("source") == "adversary").collect()
    owned = faults["node"].unique().sort().to_list()
    return (
        data.table("validators")
        .group_by("epoch")
        .agg(
            pl.col("weight").filter(pl.col("validator").is_in(owned)).sum().alias("owned"),
            pl.col("weight").sum().alias("whole"),
        )
        .select("epoch", share_ppm=pl.col("owned") * 1_000_000 // pl.col("whole"))
        .sort("epoch")
        .collect()
    )


@style()
def attackers_weight(runs: Mapping[str, RunData], limit_ppm: int) -> Figure:
    """Draw the share of the weight that adversaries own, epoch by epoch, a curve a run."""
    figure, (axis,) = new_figure(next(iter(runs.values())).caption)
    for (name, data), colour in zip(runs.items(), COLOURS, strict=False):
        rows = owned_share(data)
        share = rows["share_ppm"].to_numpy() / 1e4
        axis.plot(rows["epoch"].to_numpy(), share, ".-", color=colour, label=name)
    axis.axhline(limit_ppm / 1e4, color=FAINT, linestyle="--", linewidth=0.9)
    axis.annotate(
        "halts the chain", (axis.get_xlim()[1], limit_ppm / 1e4), (-2, 3),
        textcoords="offset points", ha="right", fontsize=6.5,
    )  # fmt: skip
    axis.set(ylim=(0, max(limit_ppm / 1e4, axis.get_ylim()[1]) * 1.35), xlabel="epoch")
    axis.set(ylabel="weight that adversaries own (%)", title="What identities are worth")
    axis.locator_params(axis="x", integer=True)
    axis.legend(loc="upper right", fontsize=6.5)
    return figure


_EFFECTS = (
    "blocks_committed",
    "longest_commit_gap_ns",
    "timeouts",
    "forks",
    "offenders_accused",
    "offenders_punished",
    "stake_slashed",
    "level_max",
)


def attack_table(runs: Mapping[str, RunData]) -> pl.DataFrame:
    """Return a row a run: its verdict, and what the attack came to in the metrics' own units."""
    rows = []
    for name, data in runs.items():
        entries = data.run.summary["replicates"]
        (entry,) = [
            e for e in entries if (e["point"], e["replicate"]) == (data.point, data.replicate)
        ]
        effects = {metric: entry["metrics"].get(metric) for metric in _EFFECTS}
        rows.append({"attack": name, "verdict": entry["verdict"], **effects})
    return pl.DataFrame(rows, schema_overrides=dict.fromkeys(_EFFECTS, pl.Int64))


def paces(attacked: RunData, calm: RunData) -> dict[str, float]:
    """Return blocks a second and the longest wait for one, while the attacks of a run were on.

    Names that begin with `calm_` are of the same stretch of time in the run without attack.
    """
    spans = [s for each in disturbances(attacked) if each.group == "attacks" for s in each.spans]
    start_ns, end_ns = min(at for at, _ in spans), max(until for _, until in spans)
    found = {}
    for prefix, data in (("", attacked), ("calm_", calm)):
        times = [at for at in commits_ns(data.table) if start_ns <= at < end_ns]
        found[f"{prefix}blocks_per_s"] = len(times) * _NS / (end_ns - start_ns)
        found[f"{prefix}gap_ns"] = int(np.diff([start_ns, *times, end_ns]).max())
    return found


@style()
def attacks(table: pl.DataFrame, seed: int) -> Figure:
    """Draw how each attack of an `attack_table` slows the chain, and how many it cost their stake.

    With the columns of `paces`: while it lasts, beside the run without it. Else of the whole run.
    """
    panels = [("longest_commit_gap_ns", 1e6, "longest time without a commit, whole run (ms)")]
    if "gap_ns" in table.columns:
        panels = [
            ("blocks_per_s", 1, "blocks a second"),
            ("gap_ns", 1e6, "longest time without a commit (ms)"),
        ]
    rows = table.sort(panels[0][0], "attack").fill_null(0)
    size = (8.0, 1.1 + 0.36 * rows.height)
    figure, axes = new_figure(f"seed {seed}, n = 1 each", 1, len(panels), size, sharey=True)
    places = np.arange(rows.height)[::-1]
    runs = (("", 0.19, 1, "under attack"), ("calm_", -0.19, 6, "the same time without attack"))
    for axis, (column, unit, words) in zip(axes, panels, strict=True):
        for prefix, shift, colour, label in runs:
            if prefix + column in rows.columns:
                values = rows[prefix + column].to_numpy() / unit
                bars = axis.barh(places + shift, values, 0.36, color=COLOURS[colour], label=label)
                axis.bar_label(bars, fmt="{:,.1f}" if unit == 1 else "{:,.0f}", padding=2, size=6.5)
        axis.set(xlabel=words, xmargin=0.12)
        axis.grid(visible=False, axis="y")
    named = rows.select("attack", "offenders_punished").rows()
    axes[0].set_yticks(places, [f"{name.replace('_', ' ')}\n{n} punished" for name, n in named])
    axes[0].set_title("What attacks do, and what they cost")
    axes[-1].legend(loc="lower right", fontsize=6.5)
    return figure
