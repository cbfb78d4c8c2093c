"""Choose the history of a forked chain or DAG whose blocks the tables call committed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

import polars as pl

from sim.protocol.types import BlockId


def with_late_commits(
    blocks: pl.DataFrame, commits_ns: Mapping[BlockId, int], certificates_ns: Mapping[BlockId, int]
) -> pl.DataFrame:
    """Return the rows of `blocks` with the times of those that were committed after their row."""
    committed = {block.hex(): time_ns for block, time_ns in commits_ns.items()}
    certified = {block.hex(): certificates_ns.get(block, -1) for block in commits_ns}

    def fill(column: str, times_ns: dict[str, int]) -> pl.Expr:
        late_ns = pl.col("block").replace_strict(times_ns, default=-1, return_dtype=pl.Int64)
        return pl.when(pl.col(column) >= 0).then(column).otherwise(late_ns)

    return blocks.with_columns(fill("committed_ns", committed), fill("certified_ns", certified))


def with_final_status(blocks: pl.DataFrame, last_commits: Iterable[str]) -> pl.DataFrame:
    """Return all rows of `blocks` after a fork, with the status that the end of the run gives them.

    `last_commits` has the id of the block that each honest validator committed last.
    """
    is_committed = pl.col("committed_ns") >= 0
    blocks = _one_row_each(blocks)
    children: dict[str, list[str]] = {}
    for block, parent in blocks.select("block", "parent").iter_rows():
        children.setdefault(parent, []).append(block)
    branch = _surviving_branch(blocks, children, last_commits)
    status = (
        pl.when(is_committed & pl.col("block").is_in(branch))
        .then(pl.lit("committed"))
        .when(pl.col("status") == "tail")
        .then(pl.lit("tail"))
        .when(pl.col("block").is_in(_descendants(branch[-1], children)))
        .then(pl.lit("pending"))
        .otherwise(pl.lit("orphaned"))
    )
    return blocks.with_columns(status=status.cast(blocks.schema["status"]))


def with_final_order(
    blocks: pl.DataFrame, ends: Sequence[tuple[int, Mapping[int, BlockId]]]
) -> pl.DataFrame:
    """Return all rows of `blocks` after a fork of a DAG, with their final status and height.

    `ends` has for each honest validator its last height, and by height what it has committed since
    the fork showed. Until then, all validators had committed the same block at each height.
    """
    is_committed = pl.col("committed_ns") >= 0
    blocks = _one_row_each(blocks)
    latest_first = blocks.filter(is_committed).sort("committed_ns", "block", descending=True)
    first_commits: dict[int, str] = dict(latest_first.select("height", "block").iter_rows())
    logs = []
    for last, since_fork in ends:
        log = first_commits | {height: block.hex() for height, block in since_fork.items()}
        logs.append({height: block for height, block in log.items() if height <= last})
    heights = surviving_order(logs)
    height = pl.col("block").replace_strict(heights, default=None, return_dtype=pl.Int64)
    is_undone = is_committed & height.is_null()
    status = pl.when(is_undone).then(pl.lit("orphaned")).otherwise("status")
    return blocks.with_columns(
        height=pl.coalesce(height, "height"), status=status.cast(blocks.schema["status"])
    )


def surviving_order(logs: Sequence[Mapping[int, str]]) -> dict[str, int]:
    """Return the blocks of one history of a forked DAG, each with its height in that history.

    `logs` has the block that each honest validator committed at each height. Histories of a DAG
    may share blocks after they part, so parents cannot tell them apart. The rule at each fork is
    that of a chain: more validators, then the longer side, then the higher id.
    """
    heights: dict[str, int] = {}
    tips = {node: max(log, default=0) for node, log in enumerate(logs)}
    followers = set(tips)
    for height in sorted({height for log in logs for height in log}):
        sides: dict[str, list[int]] = {}
        for node in followers:
            if height in logs[node]:
                sides.setdefault(logs[node][height], []).append(node)
        if not sides:
            continue
        ranks = [(len(nodes), max(tips[n] for n in nodes), block) for block, nodes in sides.items()]
        *_, chosen = max(ranks)
        heights[chosen] = height
        del sides[chosen]
        followers.difference_update(*sides.values())
    return heights


def _one_row_each(blocks: pl.DataFrame) -> pl.DataFrame:
    """Keep the row of the first commit of a block that was proposed again after a lost disk."""
    is_uncommitted = pl.col("committed_ns") < 0
    return blocks.sort(is_uncommitted, "proposed_ns").unique("block", keep="first")


def _surviving_branch(
    blocks: pl.DataFrame, children: dict[str, list[str]], last_commits: Iterable[str]
) -> list[str]:
    """Return the ids of one branch, from the root to a committed block.

    At each fork, it follows the side on which more of the `last_commits` lie. Earlier commits do
    not count, since a validator may have undone or forgotten them. A tie goes to the longer side,
    and then to the higher id.
    """
    holders = Counter(last_commits)
    committed = blocks.filter(pl.col("committed_ns") >= 0)
    tip_heights: dict[str, int] = dict(committed.select("block", "height").iter_rows())
    highest_first = blocks.sort("height", descending=True)
    for block, parent in highest_first.select("block", "parent").iter_rows():
        if block in tip_heights:
            holders[parent] += holders[block]
            tip_heights[parent] = max(tip_heights.get(parent, 0), tip_heights[block])
    branch = [committed.sort("height")["parent"][0]]
    while sides := [each for each in children.get(branch[-1], ()) if each in tip_heights]:
        branch.append(max(sides, key=lambda each: (holders[each], tip_heights[each], each)))
    return branch


def _descendants(block: str, children: dict[str, list[str]]) -> list[str]:
    """Return the ids of all descendants of `block`, excluding itself."""
    found = []
    unvisited = [block]
    while unvisited:
        below = children.get(unvisited.pop(), [])
        found += below
        unvisited += below
    return found
