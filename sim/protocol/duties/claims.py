"""What peers claim to hold, and how far ahead of a validator each claim is.

A message that names something unknown is a claim of its sender to hold it. An honest validator
holds everything that it names.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from sim.protocol.sync import ANYTHING
from sim.protocol.types import CertificateRef, ValidatorId

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

NEAR: Final = 8
"""A claim is near if it is fewer than this many views ahead, or blocks at the end of an epoch."""


class Claim(NamedTuple):
    """The certificate that a peer has named, and when the peer was asked for it.

    A reference without a block stands for any certificate that ended its view.
    """

    ref: CertificateRef
    asked_ns: int | None = None


def start_of(epoch: int) -> CertificateRef:
    """Return the claim of a peer that says that it has reached `epoch`."""
    return CertificateRef(epoch, 0, ANYTHING)


FAR_AHEAD: Final = start_of(1 << 62)
"""The claim that is assumed of a peer whose position is unknown."""


def is_open(core: Validator, claim: Claim) -> bool:
    """Return whether the validator lacks what a claim names, and may still get it from its peer.

    A request is taken to be lost after half a `timer_base`. An honest peer will repeat its claim.
    """
    ref, asked_ns = claim
    if asked_ns is not None and core.now_ns - asked_ns >= core.parameters.timer_base_ns // 2:
        return False
    if ref.epoch != core.epoch:
        # Views of different epochs cannot be compared. A peer in a later epoch has something that
        # we lack, and a peer in an earlier one has nothing that we need.
        return ref.epoch > core.epoch
    if ref.block == ANYTHING:
        # The peer claims only that a view has ended. That is of use until we have left that view.
        return ref.view >= core.view
    # The peer names a QC. Even one that is not higher than ours is of use if we hold the QC without
    # its block, since the peer claims the block too.
    return ref.view > core.chain.high_qc.view or ref.block in core.chain.pending


def needs_no_block(core: Validator, ref: CertificateRef) -> bool:
    """Return whether a certificate alone settles a claim."""
    return ref.epoch == core.epoch and (ref.block == ANYTHING or ref.block in core.chain.tree)


def is_near(core: Validator, ref: CertificateRef) -> bool:
    """Return whether the answer to a claim holds at most a few blocks."""
    if ref.epoch == core.epoch:
        # A view adds at most one block to a branch, so a few views mean a few blocks. Any number of
        # views is near if the answer is a certificate alone.
        return ref.view < core.view + NEAR or needs_no_block(core, ref)
    # The claim is of another epoch. The answer holds the rest of our epoch, so it is small only if
    # that is almost over. A peer beyond the next epoch is at least a whole epoch ahead.
    last_height = core.chain.epoch.root_height + core.ledger.parameters.epoch_blocks
    return ref.epoch == core.epoch + 1 and last_height <= final_height(core) + NEAR


def final_height(core: Validator) -> int:
    """Return the height above which a validator first asks for blocks."""
    return max(core.chain.epoch.root_height, core.chain.tree.final.height)


def weight_of(core: Validator, peer: ValidatorId) -> int:
    """Return a peer's voting weight in the validator's epoch."""
    weights = core.chain.epoch.weights.weights
    return weights[peer] if 0 <= peer < len(weights) else 0
