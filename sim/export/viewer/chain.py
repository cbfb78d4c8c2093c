"""The blocks, views, certificates and commits of a replicate, reduced to what a page can hold.

A long run keeps single views and blocks around its notable moments, and merges the others.
"""

from __future__ import annotations

import re
from typing import Any

import numpy as np
import polars as pl

from sim.analysis.formatting import plural
from sim.export.viewer.source import ReplicateWindow, columns, is_near
from sim.protocol.pacemaker import leader, shared_seed, vrf_output
from sim.protocol.types import EpochParameters, WeightTable

MOST_VIEWS = 4_000
"""The number of single views, and of blocks and certificates, that a page holds."""
MERGED = 600
"""The number of periods into which the other views are merged."""
OUTCOMES = ("committed", "timed out", "never ended", "undone", "not committed")
UNCOMMITTED = -1
"""The branch of a block that no honest validator committed. The surviving chain is branch 0."""
_BRANCHES = 4
"""Later branches share the number of the last one."""
_KEY = ("epoch", "view")
_SHARED_SEED_SINCE = (0, 6)
"""In earlier versions, the VRF was that of the last proposer, and leaders were drawn by the weights
of their own epoch."""


def blocks_of(source: ReplicateWindow) -> pl.DataFrame:
    """Return every block with its `branch`, in the order proposed. Ids are reduced to hashes."""
    kept = ("height", "proposer", "status", "proposed_ns", "committed_ns", "transactions")
    size = pl.col("size_bytes") + pl.col("payload_bytes")
    rows = source.table("blocks").select(pl.col("block", "parent").hash(), *_KEY, *kept, size=size)
    blocks = rows.sort("proposed_ns", "height", "proposer", "block").collect()
    undone = blocks.filter(pl.col("committed_ns") >= 0, status="orphaned").sort("height")
    branches: dict[int, int] = {}
    continued = set[int]()
    count = 0
    for block, parent in undone.select("block", "parent").iter_rows():
        is_new = parent not in branches or parent in continued
        count += is_new
        branches[block] = min(count, _BRANCHES) if is_new else branches[parent]
        continued.add(parent)
    numbered = pl.DataFrame(
        [list(branches), list(branches.values())],
        {"block": pl.UInt64, "branch": pl.Int64},
        orient="col",
    )
    other = pl.when(status="committed").then(0).otherwise(UNCOMMITTED)
    joined = blocks.join(numbered, on="block", how="left", maintain_order="left")
    return joined.with_columns(pl.col("branch").fill_null(other))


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
    rows = _inside(source, rows, "proposed_ns")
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
    rows = _inside(source, rows.sort("time_ns", "kind", "weight"), "time_ns")
    stands_for_period = pl.struct("kind", _period(source, "time_ns")).is_first_distinct()
    rows = rows.filter(is_near("time_ns", moments_ns, MOST_VIEWS) | stands_for_period)
    # Other protocols than the main one have a single epoch, and count heights in this column.
    totals = source.epochs.select("epoch", "total_weight")
    rows = rows.join(totals, on="epoch", how="left", maintain_order="left")
    total = pl.col("total_weight").fill_null(pl.lit(totals["total_weight"].first(), pl.Int64))
    share = (pl.col("weight") / total * 100).round(2)
    return columns(rows.select("time_ns", timeout=pl.col("kind") == "timeout", share=share))


def views_of(source: ReplicateWindow, blocks: pl.DataFrame, has_stopped: bool) -> pl.DataFrame:
    """Return each view with its period, leader, outcome and block, in the order of time."""
    best = blocks.sort(pl.col("branch") != 0, pl.col("branch") < 0, maintain_order=True)
    proposer = pl.col("proposer")
    proposed = best.group_by(_KEY).agg(
        pl.col("height", "size", "transactions", "status", "branch").first(),
        pl.col("proposed_ns").min(),
        blocks=pl.len(),
        leader=pl.when(proposer.n_unique() == 1, proposer.first() >= 0).then(proposer.first()),
    )
    rounds = source.table("rounds").sort("first_ns", "reason").group_by(_KEY)
    entered = rounds.agg(pl.col("first_ns", "reason").first(), entered=pl.col("validators").sum())
    rows = proposed.join(entered.collect(), on=_KEY, how="full", coalesce=True)
    rows = rows.with_columns(from_ns=pl.min_horizontal("first_ns", "proposed_ns"))
    rows = rows.sort("from_ns", *_KEY)
    # A view timed out if the next one was entered by timeout. PBFT numbers its view changes apart
    # from its blocks, so there the next one is the next in time.
    follows = (pl.col("view").shift(-1) == pl.col("view") + 1).over("epoch").fill_null(False)
    by_timeout = pl.col("reason") == "timeout"
    has_no_predecessor = pl.col("view").shift().over("epoch").is_null()
    timed_out = (follows & by_timeout.shift(-1).over("epoch")).fill_null(False)
    timed_out |= (by_timeout & has_no_predecessor).shift(-1).fill_null(False)
    ended = source.table("certificates").filter(kind="timeout").select(pl.struct(_KEY)).collect()
    timed_out |= pl.struct(_KEY).is_in(ended.to_series().implode())
    is_last = pl.int_range(pl.len()) == pl.len() - 1
    outcome = (
        pl.when(is_last & has_stopped).then(OUTCOMES.index("never ended"))
        .when(timed_out).then(OUTCOMES.index("timed out"))
        .when(pl.col("branch") == 0).then(OUTCOMES.index("committed"))
        .when(pl.col("branch") > 0).then(OUTCOMES.index("undone"))
        .otherwise(OUTCOMES.index("not committed"))
    )  # fmt: skip
    to_ns = pl.col("from_ns").shift(-1).fill_null(source.end_ns)
    rows = rows.with_columns(outcome=outcome, to_ns=to_ns)
    return rows.filter(pl.col("to_ns") >= source.from_ns, pl.col("from_ns") <= source.to_ns)


def view_strip(
    source: ReplicateWindow, views: pl.DataFrame, moments_ns: list[int]
) -> dict[str, list[Any]]:
    """Return the views to draw. A row with a `count` above 1 stands for that many views."""
    if views.height > MOST_VIEWS:
        source.note(
            f"Of {plural(views.height, 'view')}, the {MOST_VIEWS:,} around the first faults, the "
            "stalls and the end are shown singly, and the others are merged. A shorter window "
            "(--from and --to) shows each of its views."
        )
    own = -1 - pl.int_range(pl.len())
    near = is_near("from_ns", moments_ns, MOST_VIEWS)
    group = pl.when(near).then(own).otherwise(_period(source, "from_ns")).rle_id()
    firsts = (*_KEY, "from_ns", "leader", "height", "status", "blocks", "entered")
    rows = views.group_by(group.alias("group"), maintain_order=True).agg(
        pl.col(firsts).first(),
        pl.col("to_ns").last(),
        pl.col("size", "transactions").mean().round().cast(pl.Int64),
        pl.col("outcome").mode().min(),
        count=pl.len(),
        timeouts=(pl.col("outcome") == OUTCOMES.index("timed out")).sum(),
    )
    strip = columns(rows.drop("group"))
    _add_scheduled_leaders(source, strip)
    return strip


def _weights_of(source: ReplicateWindow, epochs: list[int]) -> dict[int, WeightTable]:
    """Return the voting weights of those of some epochs that the run has."""
    accounts = source.table("validators").filter(pl.col("epoch").is_in(epochs)).sort("validator")
    rows = accounts.group_by("epoch").agg("weight").collect().iter_rows()
    return {epoch: WeightTable(tuple(weights), sum(weights)) for epoch, weights in rows}


def _draw_of(
    source: ReplicateWindow, epoch: int, weights: dict[int, WeightTable]
) -> EpochParameters:
    """Return those parameters of an epoch that decide its leaders."""
    roots = dict(source.epochs.select("epoch", "root").iter_rows())
    seed = bytes.fromhex(roots[epoch])
    draw_weights = None
    # The genesis block seeds the first epoch itself.
    if source.data.scenario.consensus.leader_seed == "vrf" and epoch > min(roots):
        genesis = bytes.fromhex(roots[min(roots)])
        version = re.findall(r"\d+", source.data.run.manifest["versions"]["creto-sim"])
        if tuple(map(int, version)) >= _SHARED_SEED_SINCE:
            seed = shared_seed(genesis, epoch - 1)
            draw_weights = weights.get(epoch - 1)
        else:
            root = source.table("blocks").filter(block=roots[epoch]).select("proposer", *_KEY)
            seed = vrf_output(genesis, *root.collect().row(0))
    return EpochParameters(epoch, seed, 0, weights[epoch], 0, 0, 0, seed, draw_weights)


def _add_scheduled_leaders(source: ReplicateWindow, strip: dict[str, list[Any]]) -> None:
    """Fill in the leaders of views without a proposal, from the main protocol's schedule."""
    scenario = source.data.scenario
    if scenario.protocol.kind != "creto":
        return
    places = [place for place, count in enumerate(strip["count"]) if count == 1]
    wanted = {strip["epoch"][place] for place in places if strip["leader"][place] is None}
    weights = _weights_of(source, [*wanted, *(epoch - 1 for epoch in wanted)])
    for epoch in wanted & weights.keys():
        parameters = _draw_of(source, epoch, weights)
        scheduled = {
            place: leader(parameters, strip["view"][place], scenario.consensus.leader)
            for place in places
            if strip["epoch"][place] == epoch
        }
        known = [(who, strip["leader"][place]) for place, who in scheduled.items()]
        others = sum(proposer not in (None, who) for who, proposer in known)
        # Another release, or another branch of a fork, may have had another schedule. Leader
        # reputation replaces a few leaders, which the page says beside a scheduled one.
        if others <= (0 if scenario.consensus.leader_reputation is None else len(known) // 3):
            for place, who in scheduled.items():
                if strip["leader"][place] is None:
                    strip["leader"][place] = who


def commit_bands(
    source: ReplicateWindow, blocks: pl.DataFrame, validators: int, steps: int
) -> list[str]:
    """Return a text per validator, with a character for each of `steps` equal periods.

    It is the branch that the validator last committed to, or a space throughout a pause of more
    than three usual intervals between commits. The list is empty if commits were not recorded.
    """
    if source.data.run.detail == "rounds":
        source.note("Commits of single validators are only recorded with --detail blocks.")
        return []
    width_ns = (source.to_ns - source.from_ns) / steps
    patience_ns = max(width_ns, 3 * source.usual_gap_ns)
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
        .agg(packed=(pl.col("time_ns") * (_BRANCHES + 1) + branch).max())
        .collect(engine="streaming")
    )
    packed = np.full((validators, steps), -1, np.int64)
    packed[last["node"].to_numpy(), last["step"].to_numpy()] = last["packed"].to_numpy()
    times_ns, branches = np.divmod(np.maximum.accumulate(packed, axis=1), _BRANCHES + 1)
    starts_ns = source.from_ns + np.arange(steps) * width_ns
    own_ns = np.where(times_ns >= starts_ns, times_ns, source.to_ns)
    next_ns = np.minimum.accumulate(own_ns[:, ::-1], axis=1)[:, ::-1]
    is_brief = next_ns - times_ns <= patience_ns + width_ns
    is_committing = (times_ns >= 0) & (is_brief | (times_ns >= starts_ns))
    codes = np.where(is_committing, branches + ord("0"), ord(" ")).astype(np.uint8)
    return [row.tobytes().decode() for row in codes]


def _inside(source: ReplicateWindow, rows: pl.DataFrame, column: str) -> pl.DataFrame:
    return rows.filter(pl.col(column).is_between(source.from_ns, source.to_ns))


def _period(source: ReplicateWindow, column: str) -> pl.Expr:
    """Return in which of `MERGED` equal periods of the window a time lies."""
    width_ns = (source.to_ns - source.from_ns) // MERGED + 1
    return ((pl.col(column) - source.from_ns) // width_ns).clip(0).alias("period")
