"""Decide which of the peers' claims about epochs and snapshots to trust.

A block's id does not cover the state after it, so a certificate does not authenticate that state.
A digest is therefore trusted once members of the last verified epoch with enough weight have
offered it, as in PBFT's state transfer (Castro and Liskov, OSDI 1999, section 4.3).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeAlias, TypeVar

from sim.protocol.state_sync.messages import Checkpoint, SnapshotOffer
from sim.protocol.types import EpochParameters, ValidatorId

T = TypeVar("T")
Offers: TypeAlias = dict[ValidatorId, SnapshotOffer]


def vouching_weight(epoch: EpochParameters) -> int:
    """Return the weight that must make the same claim before it is trusted.

    This is the overlap of two quorums, 2Q - W. Attackers with that weight can fork the chain
    anyway. It always exceeds the faulty weight W - Q that the protocol tolerates, and within that
    tolerance, enough of the quorum that committed a block can vouch for it. A validator that has
    lost its state counts as faulty.
    """
    total = epoch.weights.total
    return max(2 * epoch.quorum - total, total - epoch.quorum + 1)


def trusted_claims(claims: Iterable[tuple[ValidatorId, T]], epoch: EpochParameters) -> list[T]:
    """Return the claims that enough weight has made. A repeated claim of a peer counts once."""
    weights = epoch.weights.weights
    needed = vouching_weight(epoch)
    support: dict[T, int] = {}
    for peer, claim in dict.fromkeys(claims):
        support[claim] = support.get(claim, 0) + weights[peer]
    return [claim for claim, weight in support.items() if weight >= needed]


def is_behind(offers: Offers, height: int, epoch: EpochParameters) -> bool:
    """Return whether enough peers say that they have pruned the block after `height`."""
    pruned = ((peer, True) for peer, offer in offers.items() if offer.lowest_height > height + 1)
    return bool(trusted_claims(pruned, epoch))


def listed_epoch(offer: SnapshotOffer, number: int) -> bytes | None:
    """Return the digest that an offer lists for an epoch's parameters, if any."""
    place = number - offer.first_epoch
    return offer.epochs[place] if 0 <= place < len(offer.epochs) else None


def epoch_digest(offers: Offers, number: int, epoch: EpochParameters) -> bytes | None:
    """Return the trusted digest of the parameters of epoch `number`, if there is one."""
    claims = ((peer, listed_epoch(offer, number)) for peer, offer in offers.items())
    return next(filter(None, trusted_claims(claims, epoch)), None)


def next_epoch(offers: Offers, epoch: EpochParameters) -> int | None:
    """Return the first epoch after `epoch` whose digest is trusted, if any.

    That is the directly following one, unless the peers have pruned its proof too.
    """
    following = epoch.epoch + 1
    numbers = sorted({max(following, offer.first_epoch) for offer in offers.values()})
    return next((number for number in numbers if epoch_digest(offers, number, epoch)), None)


def checkpoints(offers: Offers, epoch: EpochParameters) -> list[Checkpoint]:
    """Return the trusted checkpoints of an epoch."""
    claims = ((peer, each) for peer, offer in offers.items() for each in offer.checkpoints)
    trusted = trusted_claims(claims, epoch)
    return [each for each in trusted if each.epoch == epoch.epoch and each.chunks]
