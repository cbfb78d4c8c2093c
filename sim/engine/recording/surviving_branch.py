"""Choose the branch of a forked chain whose blocks the tables call committed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

import polars as pl


def with_final_status(blocks: pl.DataFrame, last_commits: Iterable[str]) -> pl.DataFrame:
    """Return all rows of `blocks` after a fork, with the status that the end of the run gives them.

    `last_commits` has the id of the block that each honest validator committed last.
    """
    children: dict[str, list[str]] = {}
    for block, parent in blocks.select("block", "parent").unique(maintain_order=True).iter_rows():
        children.setdefault(parent, []).append(block)
    branch = _surviving_branch(blocks, children, last_commits)
    is_committed = pl.col("committed_ns") >= 0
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
    highest_first = blocks.unique("block").sort("height", descending=True)
    for block, parent in highest_first.select("block", "parent").iter_rows():
        if block in tip_heights:
            holders[parent] += holders[block]
            tip_heights[parent] = max(tip_heights.get(parent, 0), tip_heights[block])
    branch = [committed.sort("height")["parent"][0]]
    while sides := [each for each in children.get(branch[-1], ()) if each in tip_heights]:
        branch.append(max(sides, key=lambda each: (holders[each], tip_heights[each], each)))
    return branch


def _descendants(block: str, children: dict[str, list[str]]) -> list[str]:
    found = []
    unvisited = [block]
    while unvisited:
        below = children.get(unvisited.pop(), [])
        found += below
        unvisited += below
    return found
