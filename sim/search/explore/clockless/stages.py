"""Judge how close a walk on a chain has come to a fork."""

from __future__ import annotations

from itertools import pairwise

from sim.search.explore.clockless.states import TIMER
from sim.search.explore.clockless.walk import Walk, WalkStage


def top_view(walk: Walk) -> int:
    """Return the highest view that an honest validator is in."""
    return int(max(each.node.core.view for each in walk.states.values()))


def rivalry_of(walk: Walk) -> int:
    """Return how far a rival of a final block has come since the view of that block.

    Each certificate counts 2, and votes below a quorum count 1.
    """
    signed = walk.signed
    level = 0
    has_votes = False
    for statement in signed.backers if walk.chain else ():
        if signed.conflict(walk.chain, statement.value):
            line = signed.lines[statement.value]
            lost = next(one for one, other in zip(walk.chain, line, strict=False) if one != other)
            later = statement.view - signed.blocks[lost].view
            is_certified = statement in signed.certified
            level += 2 * (is_certified and later >= 0)
            has_votes = later > 0 and not is_certified
    return min(8, level + has_votes)


def stage_of(walk: Walk, top: int) -> WalkStage:
    """Return the stage of a walk whose highest view is `top`.

    It is tense if certificates have switched between branches, if few validators know of a commit
    or of a certificate, and above all if a rival of a final block gains votes.
    """
    signed = walk.signed
    certified = [each.value for each in signed.certified if each.value in signed.lines]
    switches = min(3, sum(signed.conflict(signed.lines[a], b) for a, b in pairwise(certified)))
    informed = sum(each.node.chain == walk.chain for each in walk.states.values())
    is_hidden = informed <= max(1, walk.network.tolerated)
    rivalry = rivalry_of(walk)
    rivalry -= rivalry == 1 and not is_hidden
    backed = [each.value for each in signed.backers if each.value in signed.lines]
    is_split = not walk.chain and any(
        signed.conflict(signed.lines[a], b) for a, b in pairwise(backed)
    )
    secrets = min(2, _secrets(walk, top))
    depth = min(3, len(certified))
    first = next((min(3, e.view) for e in signed.certified if e.value in signed.lines), 0)
    is_split |= any(signed.conflict(walk.chain, each) for each in backed[:1])
    tension = 2 * (switches + rivalry) + 2 * is_hidden + 1.5 * secrets + is_split + depth / 2
    kind = switches, rivalry, is_hidden, secrets, is_split, depth, top, len(walk.chain)
    # A view that fails at the start gives the liar messages to misuse, and is worth its cost.
    tension += min(2, first) - 1.25 * top - len(walk.chain)
    late = min(2, _late_votes(walk))
    return WalkStage(tension + 1.5 * late, (*kind, first, late))


def _late_votes(walk: Walk) -> int:
    """Return how many validators have voted for a block in a view after timing out in it."""
    places: dict[int, tuple[int, ...]] = {}
    timed_out: dict[int, tuple[int, ...]] = {}
    late = set[int]()
    for me, move, posted, progress in walk.trail:
        place = progress[2:]
        if move is TIMER and posted and places.get(me) == place:
            timed_out[me] = place
        elif timed_out.get(me) == place and any(e.word.value in walk.signed.lines for e in posted):
            late.add(me)
        places[me] = place
    return len(late)


def _secrets(walk: Walk, top: int) -> int:
    """Return how many blocks that are not final have an old certificate that few hold."""
    signed = walk.signed
    tallies = [each.node.core.heard for each in walk.states.values()]
    holders: dict[bytes, int] = {}
    for phase, view, height, block in signed.certified:
        if view < top and block in signed.lines and block not in walk.chain:
            count = sum(block in each.said(phase, view, height).certificates for each in tallies)
            holders[block] = max(count, holders.get(block, 0))
    return sum(count <= walk.network.tolerated for count in holders.values())


def fingerprint_of(walk: Walk) -> int:
    """Return a hash that is equal for positions that differ only in who has done what."""
    backed = [(*each[:3], len(by)) for each, by in walk.signed.backers.items()]
    progress = sorted(each.outline[0] for each in walk.states.values())
    return hash((frozenset(backed), *progress))
