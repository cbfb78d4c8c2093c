"""Leader reputation: a member that has not voted lately gives its turn as leader to one that has.

As in DiemBFT v4 and Carousel (Cohen et al., arXiv:2110.00960), the committed chain says who is
active. Active members keep their own turns, so validators whose final blocks differ still agree on
most leaders. Safety never depends on who leads.
"""

from __future__ import annotations

from typing import Final, NamedTuple, TypeAlias

from sim.protocol.pacemaker import VIEWS_BEHIND, drawn_by_weight
from sim.protocol.types import Block, EpochParameters, ValidatorId, digest

LAG_VIEWS: Final = 4
"""A block affects the leaders from this many views after its own. It is normally final after two,
and votes are sent to the leader of the next view, so all validators know it in time."""
STALE_VIEWS: Final = 16
"""After this many views without a commit, the scheduled leaders take over until the next one.
Validators whose final blocks differ might otherwise never agree on enough leaders to commit."""
_DRAWS: Final = 64
"""Number of draws of a substitute. If none is active, the scheduled leader keeps its turn."""


class Voters(NamedTuple):
    """The validators whose votes a block holds, as a bitmap, and the first view they count for."""

    from_view: int
    bitmap: int


Presence: TypeAlias = tuple[Voters, ...]
"""The voters of the latest blocks, oldest first. It is empty without leader reputation."""


def initial(validators: int, window: int) -> Presence:
    """Return the presence at genesis, when every validator counts as active."""
    return (Voters(0, (1 << validators) - 1),) * window


def after(presence: Presence, block: Block, validators: int, window: int) -> Presence:
    """Return the presence after `block`. An epoch's first block holds no votes, and is left out."""
    if not presence or block.justify.signers <= 0:
        return presence
    bitmap = block.justify.signers & (1 << validators) - 1
    for vote in block.attendance:
        # A leader could keep a dead validator active by repeating one of its old votes.
        recent = vote.epoch == block.epoch and vote.view >= block.view - VIEWS_BEHIND
        if recent and 0 <= vote.voter < validators:
            bitmap |= 1 << vote.voter
    # The leaders of the last few views must remain known, because votes for them may arrive late.
    kept = window + LAG_VIEWS + VIEWS_BEHIND
    return (*presence, Voters(block.view + LAG_VIEWS, bitmap))[-kept:]


def in_next_epoch(presence: Presence, window: int) -> Presence:
    """Return the presence at the start of an epoch, in which views are numbered anew."""
    return tuple([Voters(0, each.bitmap) for each in presence[-window:]])


def elected(
    scheduled: ValidatorId, view: int, epoch: EpochParameters, presence: Presence, window: int
) -> ValidatorId:
    """Return `scheduled` if one of the last `window` blocks has its vote, or else a substitute."""
    latest = [each for each in presence if each.from_view <= view][-window:]
    if not latest or view >= latest[-1].from_view + STALE_VIEWS:
        return scheduled
    active = 0
    for each in latest:
        active |= each.bitmap
    return active_or_substitute(scheduled, view, epoch, active)


def active_or_substitute(
    scheduled: ValidatorId, view: int, epoch: EpochParameters, active: int
) -> ValidatorId:
    """Return `scheduled` if the bitmap `active` has it, or else one that it has, by weight."""
    if active >> scheduled & 1:
        return scheduled
    for attempt in range(_DRAWS):
        who = drawn_by_weight(epoch, digest("substitute", epoch.beacon, view, attempt))
        if active >> who & 1:
            return who
    return scheduled
