"""Choose the branch of a forked chain whose blocks the tables call committed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from sim.protocol.types import Block, BlockId


def surviving_branch(
    blocks: Sequence[Block], first_height: int, last_commits: Iterable[BlockId]
) -> set[BlockId]:
    """Return the ids of one branch of `blocks`, which begins at `first_height`.

    At each fork, it follows the side on which more of the `last_commits` lie. Earlier commits do
    not count, since a validator may have undone or forgotten them. A tie goes to the longer side,
    and then to the higher id.
    """
    holders = Counter(last_commits)
    tip_heights = {block.id: block.height for block in blocks}
    children: dict[BlockId, list[BlockId]] = {}
    candidates = []
    for block in sorted(blocks, key=lambda each: each.height, reverse=True):
        if block.parent in tip_heights:
            children.setdefault(block.parent, []).append(block.id)
            holders[block.parent] += holders[block.id]
            tip_heights[block.parent] = max(tip_heights[block.parent], tip_heights[block.id])
        elif block.height == first_height:
            candidates.append(block.id)
    branch = set()
    while candidates:
        chosen = max(candidates, key=lambda each: (holders[each], tip_heights[each], each))
        branch.add(chosen)
        candidates = children.get(chosen, [])
    return branch
