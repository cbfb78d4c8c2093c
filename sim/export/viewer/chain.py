"""The blocks, views, certificates and commits of a replicate, reduced to what a page can hold.

A long run keeps single views and blocks around its notable moments, and merges the others.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import polars as pl

from sim.analysis.diagnosis import Incident
from sim.analysis.diagnosis.account_text import failure_text
from sim.analysis.diagnosis.recorded import MOST_BRANCHES
from sim.analysis.diagnosis.views import KEY, PLACE, blocks_in_views, leaders_of
from sim.analysis.formatting import plural
from sim.export.viewer.source import ReplicateWindow, columns, is_near
from sim.scenario.names import Names

MOST_VIEWS = 4_000
"""The number of single views, and of blocks and certificates, that a page holds."""
MOST_PROGRESS = 60_000
"""The number of single validators' commits, and of their entries into views, that a page holds."""
MERGED = 600
"""The number of periods into which the other views are merged."""
OUTCOMES = (
    *("committed", "timed out", "never ended", "on a conflicting branch"),
    *("committed after a stall", "not committed"),
)
UNCOMMITTED = -1
"""The branch of a block that no honest validator committed. The surviving chain is branch 0."""


def blocks_of(source: ReplicateWindow) -> pl.DataFrame:
    """Return every block with its `branch`, in the order proposed. Ids are reduced to hashes."""
    other = pl.when(status="committed").then(0).otherwise(UNCOMMITTED)
    rows = source.table("blocks").join(source.rivals.lazy(), on="block", how="left")
    ids = pl.col("block", "parent").hash()
    rows = rows.select(ids, "height", "proposed_ns", pl.col("branch").fill_null(other))
    return rows.sort("proposed_ns", "height", "block").collect()


def block_tree(
    source: ReplicateWindow, blocks: pl.DataFrame, moments_ns: list[int]
) -> dict[str, list[Any]]:
    """Return the blocks to draw, each with the time and the branch of its parent."""
    parents = blocks.select(parent="block", parent_ns="proposed_ns", parent_branch="branch")
    rows = blocks.join(parents, on="parent", how="left", maintain_order="left")
    # The genesis block has no row. It begins the surviving chain, at time 0.
    on_genesis = pl.col("height") == pl.col("height").min()
    rows = rows.with_columns(
        pl.when(on_genesis).then(0).otherwise(name).alias(name)
        for name in ("parent_ns", "parent_branch")
    )
    rows = _rows_in_window(source, rows, "proposed_ns")
    near = is_near("proposed_ns", moments_ns, MOST_VIEWS)
    stands_for_period = pl.struct("branch", _period(source, "proposed_ns")).is_first_distinct()
    rows = rows.with_columns(near=near).filter(pl.col("near") | stands_for_period)
    # Where blocks are left out, a committed block is joined to the previous one that is drawn
    # on its branch. The first one is joined to the place of its parent.
    skips = ~pl.col("parent").is_in(rows["block"].implode()) & (pl.col("branch") != UNCOMMITTED)
    earlier = {"parent_ns": "proposed_ns", "parent_branch": "branch"}
    rows = rows.with_columns(
        pl.coalesce(pl.when(skips).then(pl.col(own).shift().over("branch")), name).alias(name)
        for name, own in earlier.items()
    )
    return columns(rows.select("proposed_ns", "height", "branch", *earlier))


def certificates(source: ReplicateWindow, moments_ns: list[int]) -> dict[str, list[Any]]:
    """Return the time, the kind and the signers' share of the weight of certificates, in %."""
    rows = source.table("certificates").select("time_ns", "kind", "epoch", "weight").collect()
    rows = _rows_in_window(source, rows.sort("time_ns", "kind", "weight"), "time_ns")
    stands_for_period = pl.struct("kind", _period(source, "time_ns")).is_first_distinct()
    rows = rows.filter(is_near("time_ns", moments_ns, MOST_VIEWS) | stands_for_period)
    # Other protocols than the main one have a single epoch, and count heights in this column.
    totals = source.epochs.select("epoch", "total_weight")
    rows = rows.join(totals, on="epoch", how="left", maintain_order="left")
    total = pl.col("total_weight").fill_null(pl.lit(totals["total_weight"].first(), pl.Int64))
    share = (pl.col("weight") / total * 100).round(2)
    return columns(rows.select("time_ns", timeout=pl.col("kind") == "timeout", share=share))


def with_outcomes(
    source: ReplicateWindow,
    views: pl.DataFrame,
    stalls: Sequence[tuple[int, int]],
    has_stopped: bool,
) -> pl.DataFrame:
    """Return the views of the diagnosis, branch by branch, each with its outcome and its block."""
    size = pl.col("size_bytes") + pl.col("payload_bytes")
    is_final = pl.col("status") == "committed"
    is_committed = pl.col("committed_ns") >= 0
    blocks = blocks_in_views(source, views).with_columns(size=size)
    best = blocks.sort(~is_final, ~is_committed, "proposed_ns", "height", "proposer", "block")
    facts = best.group_by(PLACE).agg(pl.col("height", "size", "transactions", "status").first())
    rows = views.join(facts.collect(), on=PLACE, how="left").sort("branch", "from_ns", *KEY)
    # The edges of the stalls alternate, so an odd number of them lies before a time in a stall.
    edges_ns = np.sort(np.ravel(stalls))
    middles_ns = ((rows["from_ns"] + rows["to_ns"]) // 2).to_numpy()
    is_stalled = pl.Series(edges_ns.searchsorted(middles_ns) % 2 == 1)
    is_open = (pl.col("to_ns") >= source.end_ns) & pl.col("branch").is_last_distinct()
    is_overdue = pl.col("to_ns") - pl.col("from_ns") > source.scenario.longest_timer_ns
    is_stuck = pl.when(branch=0).then(has_stopped).otherwise(is_overdue)
    outcome = (
        pl.when(is_open & is_stuck).then(OUTCOMES.index("never ended"))
        .when("timed_out").then(OUTCOMES.index("timed out"))
        .when(is_final & is_stalled).then(OUTCOMES.index("committed after a stall"))
        .when(is_final).then(OUTCOMES.index("committed"))
        .when(is_committed).then(OUTCOMES.index("on a conflicting branch"))
        .otherwise(OUTCOMES.index("not committed"))
    )  # fmt: skip
    return rows.with_columns(outcome=outcome)


def view_strip(
    source: ReplicateWindow,
    every_view: pl.DataFrame,
    moments_ns: list[int],
    incidents: Sequence[Incident],
) -> dict[str, list[Any]]:
    """Return the views to draw. A row with a `count` above 1 stands for that many views.

    `why` says why a view of one of the `incidents` failed.
    """
    views = every_view.filter(pl.col("to_ns") >= source.from_ns, pl.col("from_ns") <= source.to_ns)
    if views.height > MOST_VIEWS:
        source.note(
            f"Of {plural(views.height, 'view')}, the {MOST_VIEWS:,} around the first faults, the "
            "stalls and the end are shown individually, and the others are merged. Narrow the "
            "window with --from and --to to see every view."
        )
    own = -1 - pl.int_range(pl.len())
    near = is_near("from_ns", moments_ns, MOST_VIEWS)
    period = pl.when(near).then(own).otherwise(_period(source, "from_ns"))
    group = pl.struct(period.alias("period"), "branch").rle_id()
    firsts = (*PLACE, "from_ns", "committed_ns", "leader", "height", "status", "blocks")
    rows = views.group_by(group.alias("group"), maintain_order=True).agg(
        pl.col(firsts).first(),
        pl.col("to_ns").last(),
        pl.col("size", "transactions").mean().round().cast(pl.Int64),
        pl.col("outcome").mode().min(),
        count=pl.len(),
        timeouts=(pl.col("outcome") == OUTCOMES.index("timed out")).sum(),
    )
    strip = columns(rows.drop("group"))
    singles = {
        place: (strip["epoch"][place], strip["view"][place])
        for place, count in enumerate(strip["count"])
        if count == 1
    }
    leaderless = {place: key for place, key in singles.items() if strip["leader"][place] is None}
    leaders = leaders_of(source, every_view, leaderless.values())
    for place, key in leaderless.items():
        strip["leader"][place] = leaders.get(key)
    accounts = (each.account for each in incidents if each.account is not None)
    failed = {(view.epoch, view.view): view for each in accounts for view in each.views}
    names = Names(source.data.scenario)
    strip["why"] = [None] * rows.height
    for place, key in singles.items():
        if key in failed and strip["branch"][place] == 0:
            strip["why"][place] = failure_text(failed[key], names).replace("`", "")
    return strip


def commit_bands(
    source: ReplicateWindow, blocks: pl.DataFrame, validators: int, steps: int
) -> list[str]:
    """Return a text per validator, with a character for each of `steps` equal periods.

    It is the branch that the validator last committed to, or a space throughout a pause of more
    than three usual intervals between commits. The list is empty if commits were not recorded.
    """
    if source.data.run.detail == "rounds":
        source.note("Per-validator commits are only recorded with --detail blocks.")
        return []
    width_ns = (source.to_ns - source.from_ns) / steps
    pause_ns = max(width_ns, 3 * source.usual_gap_ns)
    step = (
        ((pl.col("time_ns") - source.from_ns) / width_ns).floor().cast(pl.Int64).clip(0, steps - 1)
    )
    rivals = blocks.lazy().filter(pl.col("branch") > 0).select("block", "branch")
    commits = source.table("commits").filter(pl.col("time_ns") <= source.to_ns)
    commits = commits.select("time_ns", "node", pl.col("block").hash())
    branch = pl.col("branch").fill_null(0)
    last = (
        commits.join(rivals, on="block", how="left")
        .group_by("node", step=step)
        # The time and the branch are packed into one number, whose maximum is the last commit.
        .agg(packed=(pl.col("time_ns") * (MOST_BRANCHES + 1) + branch).max())
        .collect(engine="streaming")
    )
    packed = np.full((validators, steps), -1, np.int64)
    packed[last["node"].to_numpy(), last["step"].to_numpy()] = last["packed"].to_numpy()
    times_ns, branches = np.divmod(np.maximum.accumulate(packed, axis=1), MOST_BRANCHES + 1)
    starts_ns = source.from_ns + np.arange(steps) * width_ns
    own_ns = np.where(times_ns >= starts_ns, times_ns, source.to_ns)
    next_ns = np.minimum.accumulate(own_ns[:, ::-1], axis=1)[:, ::-1]
    is_brief = next_ns - times_ns <= pause_ns + width_ns
    is_committing = (times_ns >= 0) & (is_brief | (times_ns >= starts_ns))
    codes = np.where(is_committing, branches + ord("0"), ord(" ")).astype(np.uint8)
    return [row.tobytes().decode() for row in codes]


def progress(source: ReplicateWindow, validators: int) -> dict[str, list[dict[str, list[Any]]]]:
    """Return the `views` that each validator entered and its `commits`, unless they are too many.

    Each list begins with the validator's last row before the window.
    """
    kept = {"views": (*KEY, "reason"), "commits": ("height",)}
    if source.data.run.detail == "rounds":
        return {}
    time_ns = pl.col("time_ns")
    is_inside = time_ns.is_between(source.from_ns, source.to_ns)
    counts = (source.table(name).select(is_inside.sum()) for name in kept)
    if max(count.collect(engine="streaming").item() for count in counts) > MOST_PROGRESS:
        source.note("To follow the views and commits of one validator, narrow the window.")
        return {}
    found = {}
    for name, own in kept.items():
        rows = source.table(name).select("node", "time_ns", *own)
        last = rows.filter(time_ns < source.from_ns).group_by("node").agg(time_ns.max())
        before = rows.join(last, on=("node", "time_ns"), how="semi")
        shown = pl.concat([before, rows.filter(is_inside)]).collect(engine="streaming")
        shown = shown.sort("time_ns", *own)
        found[name] = [columns(shown.filter(node=n).drop("node")) for n in range(validators)]
    return found


def _rows_in_window(source: ReplicateWindow, rows: pl.DataFrame, column: str) -> pl.DataFrame:
    return rows.filter(pl.col(column).is_between(source.from_ns, source.to_ns))


def _period(source: ReplicateWindow, column: str) -> pl.Expr:
    """Return in which of `MERGED` equal periods of the window a time lies."""
    width_ns = (source.to_ns - source.from_ns) // MERGED + 1
    return ((pl.col(column) - source.from_ns) // width_ns).clip(0).alias("period")
