"""Draw what attacks do: the block tree and the attackers' weight."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
import polars as pl

from sim.analysis.events import disturbances
from sim.analysis.replicate import RunData
from sim.plots.style import COLOURS, FAINT, INK, PALETTE, literal, new_figure, style
from sim.protocol.units import PPM
from sim.record.folder.runs import Run

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_NS = 1e9
_FATES = {
    "committed": (PALETTE["block"], "o", "committed"),
    "committed, one history": (PALETTE["block"], "^", "committed, first branch"),
    "committed, conflicting history": (PALETTE["failure"], "v", "committed, conflicting branch"),
    "pending": (COLOURS[6], ".", "pending"),
    "tail": (COLOURS[5], ".", "tail block"),
    "orphaned": (COLOURS[6], "x", "orphaned"),
}
"""The colour, the marker and the label for each fate of a block."""


def _fates(rows: pl.DataFrame) -> dict[int, str]:
    """Return the status of each block, or its history once two blocks share a height."""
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
def block_tree(
    data: RunData | Run,
    most: int = 400,
    *,
    ax: Axes | None = None,
    point: int = 0,
    replicate: int = 0,
) -> Figure | None:
    """Plot the block tree by time and height, with faults and attacks shaded.

    Args:
        data: The result of a run or a study.
        most: The maximum number of blocks to draw, from the start of the run.
        ax: The axes to draw on.
        point: The point of a sweep.
        replicate: The replicate of that point.

    Returns:
        The figure, or None if the run has no blocks.
    """
    data = _replicate_data(data, point, replicate)
    if not data.has("blocks"):
        return None
    rows = block_frame(data, most)
    places = {block: (at, height) for block, at, height in rows["block", "time_s", "height"].rows()}
    figure, (axis,) = new_figure(data.caption, size=(8.0, 3.6), ax=ax)
    for block, parent in rows.select("block", "parent").iter_rows():
        if parent in places:
            x, y = zip(places[parent], places[block], strict=True)
            axis.plot(x, y, color=FAINT, linewidth=0.6, alpha=0.6, zorder=1)
    for fate, (colour, marker, label) in _FATES.items():
        if (part := rows.filter(fate=fate)).height:
            look: dict[str, Any] = {"s": 20, "color": colour, "marker": marker}
            axis.scatter(part["time_s"], part["height"], label=f"{label} ({part.height})", **look)
    axis.set_xlim(axis.get_xlim())
    for each in disturbances(data):
        for number, (at, until) in enumerate(each.spans):
            label = "" if number else f"{literal(each.label)}: {at / _NS:g} s to {until / _NS:g} s"
            shade = PALETTE[each.nature]
            axis.axvspan(at / _NS, until / _NS, color=shade, alpha=0.12, lw=0, label=label)
    title = f"Block tree (first {most:,} blocks)" if rows.height == most else "Block tree"
    axis.set(xlabel="proposal time (s)", ylabel="height", title=title)
    axis.locator_params(axis="y", integer=True)
    axis.legend(loc="upper left", bbox_to_anchor=(1.01, 1))
    return figure


def block_frame(data: RunData, most: int) -> pl.DataFrame:
    """Return the data of `block_tree`: each block with its parent, time, height and fate."""
    rows = data.table("blocks").sort("proposed_ns", "block").head(most).collect()
    fates = _fates(rows)
    fate = pl.Series([str(fates[block]) for block in rows["block"]], dtype=pl.String)
    time_s = pl.col("proposed_ns") / _NS
    return rows.select("block", "parent", "height", time_s=time_s, fate=fate)


def _replicate_data(data: RunData | Run, point: int = 0, replicate: int = 0) -> RunData:
    return data if isinstance(data, RunData) else RunData.of(data, point, replicate)


def attackers(data: RunData) -> list[int]:
    """Return the validators that took part in an attack during a run."""
    rows = data.table("faults").filter(pl.col("node") >= 0, source="adversary").collect()
    return rows["node"].unique().sort().to_list()


def owned_share(data: RunData | Run) -> pl.DataFrame:
    """Return the attackers' share of the voting weight in each epoch, in parts per million.

    The columns are `epoch`, `share_ppm` and `seated`, the number of attackers with voting rights.
    Identities that register during the run cannot vote in its first epoch. If the run recorded its
    epochs, `limit_ppm` is the epoch's liveness threshold: the chain halts if a larger share of the
    weight stops voting.
    """
    data = _replicate_data(data)
    weight = pl.col("weight")
    theirs = weight.filter(pl.col("validator").is_in(attackers(data)))
    share_ppm = theirs.sum() * PPM // weight.sum()
    seated = (theirs > 0).sum().cast(pl.Int64)
    rows = data.table("validators").group_by("epoch").agg(share_ppm=share_ppm, seated=seated)
    spare = (pl.col("total_weight") - pl.col("quorum")) * PPM // pl.col("total_weight")
    rows = rows.join(data.table("epochs").select("epoch", limit_ppm=spare), on="epoch")
    return rows.select(pl.exclude("seated"), "seated").sort("epoch").collect()


@style()
def attackers_weight(
    runs: Mapping[str, RunData | Run], limit_ppm: int | None = None, *, ax: Axes | None = None
) -> Figure:
    """Plot the attackers' share of the weight by epoch, against the share that halts the chain.

    Args:
        runs: The runs, keyed by title. Each gets a panel.
        limit_ppm: The threshold to draw for a run that did not record its epochs. Otherwise the
            threshold follows each epoch's quorum.
        ax: The axes to draw on, for a single run.
    """
    replicates = {name: _replicate_data(data) for name, data in runs.items()}
    caption = "; ".join(dict.fromkeys(data.caption for data in replicates.values()))
    size = (max(5.5, 2.4 * len(runs)), 3.3)
    figure, panels = new_figure(caption, 1, len(runs), size, sharey=True, ax=ax)
    entries: dict[str, Any] = {}
    for axis, (name, data) in zip(panels, replicates.items(), strict=True):
        rows = owned_share(data)
        x = rows["epoch"].to_numpy()
        share = rows["share_ppm"].to_numpy() / 1e4
        axis.plot(x, share, "o-", ms=3, color=PALETTE["attack"], label="attackers' weight")
        look: dict[str, Any] = {"color": INK, "ls": "--", "lw": 1}
        if "limit_ppm" in rows.columns:
            label = "liveness threshold (100 % minus the quorum)"
            edges = np.append(x, x[-1] + 1) - 0.5
            axis.stairs(rows["limit_ppm"] / 1e4, edges, baseline=None, label=label, **look)
        elif limit_ppm is not None:
            label = f"liveness threshold at a quorum of {100 - limit_ppm / 1e4:g} %"
            axis.axhline(limit_ppm / 1e4, label=label, **look)
        if _entry(data)["metrics"].get("halted_since_ns") is not None:
            axis.plot(x[-1], share[-1], "X", ms=9, color=PALETTE["failure"], label="chain halted")
        axis.set(xlabel="epoch", title=literal(name))
        axis.locator_params(axis="x", integer=True)
        entries |= {
            label: each for each, label in zip(*axis.get_legend_handles_labels(), strict=True)
        }
    panels[0].set(ylabel="voting weight (%)", ylim=(0, panels[0].get_ylim()[1] * 1.1))
    if ax is None:
        columns = min(3, len(runs))
        figure.legend(
            list(entries.values()), list(entries), loc="outside upper center", ncols=columns
        )
    else:
        ax.legend()
    return figure


def _entry(data: RunData) -> Mapping[str, Any]:
    """Return the verdict and the metrics of a replicate, from its run's summary."""
    entries: list[Mapping[str, Any]] = data.run.summary["replicates"]
    return next(e for e in entries if (e["point"], e["replicate"]) == (data.point, data.replicate))
