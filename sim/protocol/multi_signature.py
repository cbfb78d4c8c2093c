"""Collection of votes and timeouts into certificates, and validation of certificates.

The driver verifies each signature and reports the result. ML-DSA (FIPS 204) signatures cannot be
aggregated, so a certificate is a bitmap of signers with the signatures that it took to reach the
quorum.
"""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

from sim.protocol.types import QC, TC, EpochParameters, Timeout, Vote, WeightTable


class Accepted(NamedTuple):
    """The vote was counted. `certificate` is set only for the vote that reaches the quorum."""

    certificate: QC | None


class AcceptedTimeout(NamedTuple):
    """The timeout was counted. `certificate` is set only for the one that reaches the quorum."""

    certificate: TC | None


class RejectedVote(NamedTuple):
    """The vote or timeout was not counted.

    The reason is wrong_epoch, wrong_view, invalid_signature, stranger (not a member), duplicate or
    late.
    """

    reason: str


class Conflict(NamedTuple):
    """Two votes of one voter for different blocks in one view. Only the first counts."""

    first: Vote
    second: Vote


_COUNTED = Accepted(None)
_COUNTED_TIMEOUT = AcceptedTimeout(None)
_WRONG_EPOCH = RejectedVote("wrong_epoch")
_WRONG_VIEW = RejectedVote("wrong_view")
_INVALID = RejectedVote("invalid_signature")
_STRANGER = RejectedVote("stranger")
_DUPLICATE = RejectedVote("duplicate")
_LATE = RejectedVote("late")


class VoteCollector:
    """Collects the votes of one view. One vote per member counts, so memory is O(n).

    `late` holds the votes for the certified block that arrived after the certificate. They still
    earn attendance. A vote with an invalid signature leaves no trace, so a forgery cannot use up
    another validator's vote.
    """

    def __init__(self, parameters: EpochParameters, view: int) -> None:
        self._epoch = parameters.epoch
        self._view = view
        self._weights = parameters.weights.weights
        self._quorum = parameters.quorum
        self._first: dict[int, Vote] = {}
        self._tally: dict[bytes, int] = {}
        self.certificate: QC | None = None
        self.late: list[Vote] = []

    def add(self, vote: Vote, verified: bool) -> Accepted | RejectedVote | Conflict:
        """Count `vote` in constant time, or return the reason why it does not count.

        The checks are made in this order: epoch, view, signature, membership, conflict or
        duplicate, and lateness.
        """
        epoch, view, block, voter, _ = vote
        if view != self._view:
            return _WRONG_VIEW if epoch == self._epoch else _WRONG_EPOCH
        if epoch != self._epoch:
            return _WRONG_EPOCH
        if not verified:
            return _INVALID
        weights = self._weights
        if not 0 <= voter < len(weights) or not weights[voter]:
            return _STRANGER
        first = self._first
        known = first.get(voter)
        if known is not None:
            return _DUPLICATE if known.block == block else Conflict(known, vote)
        first[voter] = vote
        if self.certificate is not None:
            if block == self.certificate.block:
                self.late.append(vote)
            return _LATE
        tally = self._tally
        weight = tally[block] = tally.get(block, 0) + weights[voter]
        if weight < self._quorum:
            return _COUNTED
        self.certificate = self._certify(block)
        return Accepted(self.certificate)

    def votes_for(self, block: bytes) -> list[Vote]:
        """Return all votes for `block` so far, late or not."""
        return [vote for vote in self._first.values() if vote.block == block]

    def weight(self, block: bytes) -> int:
        """Return the weight counted for `block`. It stops growing once there is a certificate."""
        return self._tally.get(block, 0)

    def _certify(self, block: bytes) -> QC:
        """Build the certificate from all counted votes for `block`."""
        octets = [0] * (len(self._weights) // 8 + 1)
        signatures = []
        for voter in sorted(self._first):
            vote = self._first[voter]
            if vote.block == block:
                octets[voter >> 3] = octets[voter >> 3] | 1 << (voter & 7)
                signatures.append(vote.signature)
        signers = int.from_bytes(bytes(octets), "little")
        return QC(self._epoch, self._view, block, signers, tuple(signatures))


class TimeoutCollector:
    """Collects the timeouts of one view. Only the first timeout of each signer counts.

    `weight` is the weight of the signers so far. Above `parameters.join`, other validators join in.
    """

    def __init__(self, parameters: EpochParameters, view: int) -> None:
        self._parameters = parameters
        self._view = view
        self._first: dict[int, Timeout] = {}
        self.certificate: TC | None = None
        self.weight = 0

    def add(self, timeout: Timeout, verified: bool) -> AcceptedTimeout | RejectedVote:
        """Count `timeout`, or return why not. The QC that it names must be of an earlier view."""
        if timeout.epoch != self._parameters.epoch:
            return _WRONG_EPOCH
        if timeout.view != self._view or not 0 <= timeout.high_qc_view < timeout.view:
            return _WRONG_VIEW
        if not verified:
            return _INVALID
        weights = self._parameters.weights.weights
        signer = timeout.signer
        if not 0 <= signer < len(weights) or not weights[signer]:
            return _STRANGER
        if signer in self._first:
            return _DUPLICATE
        if self.certificate is not None:
            return _LATE
        self._first[signer] = timeout
        self.weight += weights[signer]
        if self.weight < self._parameters.quorum:
            return _COUNTED_TIMEOUT
        ordered = tuple(self._first[s] for s in sorted(self._first))
        self.certificate = TC(self._parameters.epoch, self._view, ordered)
        return AcceptedTimeout(self.certificate)


_BITS = [[bit for bit in range(8) if octet >> bit & 1] for octet in range(256)]


def members(bitmap: int) -> tuple[int, ...]:
    """Return the validators in `bitmap`, ascending. Raises ValueError if it is negative."""
    if bitmap < 0:
        raise ValueError("a bitmap must not be negative")
    octets = bitmap.to_bytes((bitmap.bit_length() + 7) // 8, "little")
    return tuple([8 * at + bit for at in range(len(octets)) for bit in _BITS[octets[at]]])


@lru_cache(maxsize=4096)
def bitmap_weight(bitmap: int, table: WeightTable) -> int:
    """Return the weight of `bitmap`, or -1 if it is negative or a signer has no weight."""
    if bitmap < 0 or bitmap.bit_length() > len(table.weights):
        return -1
    weights = [table.weights[i] for i in members(bitmap)]
    return sum(weights) if all(weights) else -1


def check_certificate(qc: QC, parameters: EpochParameters) -> str | None:
    """Return why `qc` is not a valid certificate of this epoch, or None if it is.

    The reason is wrong_epoch, not_the_root, stranger, below_quorum or signature_count. A
    certificate of view 0 is valid only for the block from which the epoch starts (its root). The
    driver verifies the signatures.
    """
    if qc.epoch != parameters.epoch:
        return "wrong_epoch"
    if qc.view <= 0:
        is_root = qc == QC(parameters.epoch, 0, parameters.root, 0, ())
        return None if is_root else "not_the_root"
    weight = bitmap_weight(qc.signers, parameters.weights)
    if weight < 0:
        return "stranger"
    if weight < parameters.quorum:
        return "below_quorum"
    return None if len(qc.signatures) == qc.signers.bit_count() else "signature_count"


def check_tc(tc: TC, parameters: EpochParameters) -> str | None:
    """Return why `tc` is not a valid timeout certificate of this epoch, or None if it is.

    The reason is wrong_epoch, wrong_view, order, stranger or below_quorum.
    """
    if tc.epoch != parameters.epoch:
        return "wrong_epoch"
    weights = parameters.weights.weights
    total = 0
    last = -1
    for timeout in tc.timeouts:
        if timeout.epoch != tc.epoch or timeout.view != tc.view:
            return "wrong_view"
        if not 0 <= timeout.high_qc_view < tc.view:
            return "wrong_view"
        if timeout.signer <= last:
            # Signers must be strictly ascending, so that none is counted twice.
            return "order"
        if timeout.signer >= len(weights) or not weights[timeout.signer]:
            return "stranger"
        last = timeout.signer
        total += weights[last]
    return None if total >= parameters.quorum else "below_quorum"
