"""The gate validates certificates, blocks and proofs from peers before any state or rule sees them.

Only this module creates the `Verified...` types. The chain, the block tree, the voting rules and
the forensics accept no others, so the type checker rejects any attempt to bypass validation. The
gate checks signers, weight, epoch, view and hash links. The driver has already verified the
signatures.

The driver is the code that connects a validator to the network. An epoch proof shows that a block
(the proof's root) was committed as the last block of its epoch.
"""

from __future__ import annotations

from typing import NamedTuple, NewType, TypeAlias

from sim.protocol.multi_signature import check_certificate, check_tc
from sim.protocol.types import QC, TC, Block, BlockId, EpochParameters, EpochProof

VerifiedQC = NewType("VerifiedQC", QC)
"""A QC that a quorum of its epoch has signed."""
VerifiedTC = NewType("VerifiedTC", TC)
"""A TC with timeouts of its view from a quorum of its epoch."""
VerifiedBlock = NewType("VerifiedBlock", Block)
"""A block whose QC and TC are valid. The ledger checks its content separately."""
VerifiedProof = NewType("VerifiedProof", EpochProof)
"""An epoch proof that commits its root, and all of whose certificates are valid."""

_CERTIFICATES_KEPT = 8192
_TCS_KEPT = 16


class Refused(NamedTuple):
    """The kind of object that failed validation, and the reason.

    - certificate: wrong_epoch, not_the_root, stranger, below_quorum or signature_count.
    - tc: wrong_epoch, wrong_view, order, stranger or below_quorum.
    - proposal: wrong_epoch.
    - epochproof: empty_path, broken_path, not_consecutive, or the reason of a certificate in it.

    A stranger is a signer that is not a member of the epoch.
    """

    what: str
    reason: str


_Certificates: TypeAlias = dict[BlockId, tuple[QC, VerifiedQC | Refused]]
_TCs: TypeAlias = dict[int, tuple[TC, VerifiedTC | Refused]]


class Gate:
    """Validates certificates, blocks and proofs for one epoch. Validators share its cache."""

    __slots__ = ("_certificates", "_tcs", "epoch")

    def __init__(self, epoch: EpochParameters) -> None:
        self.epoch = epoch
        self._certificates: _Certificates = epoch.memo.setdefault("certificates", {})
        self._tcs: _TCs = epoch.memo.setdefault("tcs", {})

    def certificate(self, qc: QC) -> VerifiedQC | Refused:
        """Return the QC as verified, or the reason why it is invalid in this epoch."""
        known = self._certificates.get(qc.block)
        # Reuse a result only for the very same object: a forgery may name the same block.
        if known is not None and known[0] is qc:
            return known[1]
        reason = check_certificate(qc, self.epoch)
        verdict = VerifiedQC(qc) if reason is None else Refused("certificate", reason)
        if len(self._certificates) >= _CERTIFICATES_KEPT:
            self._certificates.clear()
        self._certificates[qc.block] = (qc, verdict)
        return verdict

    def timeout_certificate(self, tc: TC) -> VerifiedTC | Refused:
        """Return the TC as verified, or the reason why it is invalid in this epoch."""
        known = self._tcs.get(tc.view)
        if known is not None and known[0] is tc:
            return known[1]
        reason = check_tc(tc, self.epoch)
        verdict = VerifiedTC(tc) if reason is None else Refused("tc", reason)
        self._tcs[tc.view] = (tc, verdict)
        if len(self._tcs) > _TCS_KEPT:
            del self._tcs[next(iter(self._tcs))]
        return verdict

    def block(self, block: Block) -> VerifiedBlock | Refused:
        """Return the block as verified, or the reason why its epoch, QC or TC is invalid."""
        if block.epoch != self.epoch.epoch:
            return Refused("proposal", "wrong_epoch")
        justify = self.certificate(block.justify)
        if isinstance(justify, Refused):
            return justify
        if block.tc is not None:
            tc = self.timeout_certificate(block.tc)
            if isinstance(tc, Refused):
                return tc
        return VerifiedBlock(block)

    def proof(self, proof: EpochProof) -> VerifiedProof | Refused:
        """Return an epoch proof as verified, or why it does not show that its `root` is final.

        The ledger checks separately whether the root is the last block of the epoch.
        """
        root, path, qc = proof
        if any(block.epoch != self.epoch.epoch for block in (root, *path)):
            return Refused("epochproof", "wrong_epoch")
        reason = _broken_path(root, path, qc)
        if reason is not None:
            return Refused("epochproof", reason)
        for block in (root, *path):
            verified = self.block(block)
            if isinstance(verified, Refused):
                return Refused("epochproof", verified.reason)
        certificate = self.certificate(qc)
        if isinstance(certificate, Refused):
            return Refused("epochproof", certificate.reason)
        return VerifiedProof(proof)


def _broken_path(root: Block, path: tuple[Block, ...], qc: QC) -> str | None:
    """Return why `path` and `qc` do not prove that `root` is committed, or None if they do.

    They do if `path` links `root` to two certified blocks of consecutive views.
    """
    if not path:
        return "empty_path"
    before = root
    last = root
    for block in path:
        if block.parent != last.id or block.height != last.height + 1 or block.view <= last.view:
            return "broken_path"
        before = last
        last = block
    if (last.justify.view, last.justify.block) != (before.view, before.id):
        return "broken_path"
    if (qc.view, qc.block) != (last.view, last.id):
        return "broken_path"
    return None if last.view == before.view + 1 else "not_consecutive"


# Values that are verified because they are derived from verified values or from local state


def justification(block: VerifiedBlock) -> VerifiedQC:
    """Return the QC that a block carries for its parent."""
    return VerifiedQC(block.justify)


def tc_of(block: VerifiedBlock) -> VerifiedTC | None:
    """Return the timeout certificate that a block carries, if any."""
    return None if block.tc is None else VerifiedTC(block.tc)


def proven_blocks(proof: VerifiedProof) -> tuple[VerifiedBlock, ...]:
    """Return the last block of a closed epoch, then the blocks that commit it, from its proof."""
    return tuple(VerifiedBlock(block) for block in (proof.root, *proof.path))


def closing_certificate(proof: VerifiedProof) -> VerifiedQC:
    """Return the certificate in an epoch proof that made the epoch's last block final."""
    return VerifiedQC(proof.qc)


def derived_proof(
    root: VerifiedBlock, path: tuple[VerifiedBlock, ...], qc: VerifiedQC
) -> VerifiedProof:
    """Build the proof of an epoch from this validator's own verified blocks and certificate."""
    return VerifiedProof(EpochProof(root, path, qc))


def genesis(block: Block) -> VerifiedBlock:
    """Return the genesis block as verified. It needs no certificate."""
    return VerifiedBlock(block)


def root_certificate(epoch: EpochParameters) -> VerifiedQC:
    """Return the unsigned QC of view 0 that starts an epoch, in place of the last one's proof."""
    return VerifiedQC(QC(epoch.epoch, 0, epoch.root, 0))
