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


def epoch_claim(epoch: int) -> CertificateRef:
    """Return the claim of a peer that says that it has reached `epoch`."""
    return CertificateRef(epoch, 0, ANYTHING)


FAR_AHEAD: Final = epoch_claim(1 << 62)
"""The claim that is assumed of a peer whose position is unknown."""


def is_open(validator: Validator, claim: Claim) -> bool:
    """Return whether the validator lacks what a claim names, and may still get it from its peer.

    A request is taken to be lost after half a `timer_base`. An honest peer will repeat its claim.
    """
    ref, asked_ns = claim
    timeout_ns = validator.parameters.timer_base_ns // 2
    if asked_ns is not None and validator.now_ns - asked_ns >= timeout_ns:
        return False
    if ref.epoch != validator.epoch:
        # Views of different epochs cannot be compared. A peer in a later epoch has something that
        # we lack, and a peer in an earlier one has nothing that we need.
        return ref.epoch > validator.epoch
    if ref.block == ANYTHING:
        # The peer claims only that a view has ended. That is of use until we have left that view.
        return ref.view >= validator.view
    # The peer names a QC. Even one that is not higher than ours is of use if we hold the QC without
    # its block, since the peer claims the block too.
    return ref.view > validator.chain.high_qc.view or ref.block in validator.chain.pending


def needs_no_block(validator: Validator, ref: CertificateRef) -> bool:
    """Return whether catching up to `ref` takes only a certificate, and no block download."""
    tree = validator.chain.tree
    return ref.epoch == validator.epoch and (ref.block == ANYTHING or ref.block in tree)


def is_near(validator: Validator, ref: CertificateRef) -> bool:
    """Return whether fetching what a peer claims to hold takes at most a few blocks."""
    if ref.epoch == validator.epoch:
        # A view adds at most one block to a branch, so a few views mean a few blocks. Any number of
        # views is near if the answer is a certificate alone.
        return ref.view < validator.view + NEAR or needs_no_block(validator, ref)
    # The claim is of another epoch. The answer holds the rest of our epoch, so it is small only if
    # that is almost over. A peer beyond the next epoch is at least a whole epoch ahead.
    last_height = validator.chain.epoch.root_height + validator.ledger.parameters.epoch_blocks
    return ref.epoch == validator.epoch + 1 and last_height <= final_height(validator) + NEAR


def final_height(validator: Validator) -> int:
    """Return the height above which a validator first asks for blocks."""
    return max(validator.chain.epoch.root_height, validator.chain.tree.final.height)


def weight_of(validator: Validator, peer: ValidatorId) -> int:
    """Return a peer's voting weight in the validator's epoch."""
    weights = validator.chain.epoch.weights.weights
    return weights[peer] if 0 <= peer < len(weights) else 0
