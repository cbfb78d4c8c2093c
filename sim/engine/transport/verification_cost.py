"""Count the signatures in a message that its receiver must verify.

A certificate counts once per node: a node that has verified or collected it does not verify it
again.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from sim.protocol.messages import (
    BlocksResponse,
    CertificateResponse,
    EpochProofMessage,
    EvidenceMessage,
    LateVotes,
    Message,
    OperationMessage,
    Proposal,
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
    blocks_in,
)
from sim.protocol.packets import Packet
from sim.protocol.state_sync.messages import Chunk
from sim.protocol.types import QC, TC, Block, EpochProof, Evidence, digest
from sim.protocol.words import Again, Certificate, Word, aggregable_groups, parts


class Load(NamedTuple):
    """The signatures to verify: `loose` single ones, and `certificates` as (key, count)."""

    loose: int
    certificates: tuple[tuple[bytes, int], ...] = ()


NO_LOAD = Load(0)
ONE_SIGNATURE = Load(1)
_ONE_STATEMENT = (VoteMessage, OperationMessage, TimeoutMessage)
_TCS: dict[int, tuple[TC, tuple[tuple[bytes, int], ...]]] = {}
"""A cache by object. Lagging validators all get the same TC, and its id hashes n timeouts."""
_TCS_KEPT = 512


def load_of(message: Message, aggregated: bool = False) -> Load:
    """Count the signatures that a receiver of `message` must verify; see `signed_statements`.

    If the scheme is `aggregated`, equal signed messages in one list count as a certificate.
    """
    if isinstance(message, _ONE_STATEMENT):
        return ONE_SIGNATURE
    if isinstance(message, Proposal):
        return _proposal_load(message)
    if isinstance(message, TimeoutCertificateMessage):
        return Load(0, _tc_signatures(message.tc))
    if isinstance(message, CertificateResponse):
        return Load(0, _qc_signatures(message.certificate))
    if isinstance(message, EpochProofMessage):
        return _proof_load(message.proof)
    if isinstance(message, LateVotes):
        return Load(len(message.votes))
    if isinstance(message, EvidenceMessage):
        return Load(_evidence_signatures(message.evidence))
    if isinstance(message, BlocksResponse):
        blocks = _blocks_load(message.blocks)
        proof = _proof_load(message.proof)
        certificates = (
            blocks.certificates + _qc_signatures(message.certificate) + proof.certificates
        )
        return Load(blocks.loose + proof.loose, certificates)
    if isinstance(message, Chunk):
        return load_of(blocks_in(message))
    if isinstance(message, Packet):
        others: int = message.value.signatures - 1
        return Load(1, ((message.signed_bytes(), others),)) if others > 0 else Load(1 + others)
    if isinstance(message, (Word, Again)):
        return _signed_load(message, aggregated)
    return NO_LOAD


def _signed_load(message: Word | Again, aggregated: bool) -> Load:
    """Return the signatures to verify in a `Rules` message, including all that it carries."""
    held = parts(message)
    loose = sum([isinstance(part, Word) for part in held])
    # A validator that holds a certificate for a value needs no other, whoever signed it.
    known = {c.signed_bytes(): c.signers.bit_count() for c in held if type(c) is Certificate}
    if aggregated:
        for group in _aggregates(message, held):
            # It need not be a quorum, so it does not stand for an aggregate of other signers.
            signers = tuple(sorted([signed.by for signed in group]))
            known[digest((group[0].signed_bytes(), signers))] = len(group)
            loose -= len(group)
    return Load(loose, tuple(known.items()))


def _aggregates(message: Word | Again, held: list[Any]) -> list[list[Word]]:
    """Return the groups of signed messages that share a signature, among the parts `held`."""
    groups: list[list[Word]] = []
    for part in {id(part): part for part in held}.values():
        is_retransmitted = isinstance(message, Again) and part is message.proof
        if isinstance(part, Word):
            groups += aggregable_groups(part.proof)
        elif type(part) is tuple and not is_retransmitted:
            groups += aggregable_groups(part)
    return groups


def _proposal_load(message: Proposal) -> Load:
    """Count a proposal's individual signatures, and those in its QC and TC."""
    block = message.block
    loose = 1 + len(block.operations) + len(block.attendance)
    loose += sum(_evidence_signatures(e) for e in block.evidence)
    return Load(loose, _qc_signatures(block.justify) + _tc_signatures(block.tc))


def _evidence_signatures(evidence: Evidence) -> int:
    return len(evidence.votes) + len(evidence.headers) + (evidence.timeout is not None)


def _qc_signatures(qc: QC | None) -> tuple[tuple[bytes, int], ...]:
    """Return the id and the number of signatures of a QC, or nothing if it has none."""
    if qc is None or qc.signers == 0:
        return ()
    return ((qc.id(), qc.signers.bit_count()),)


def _tc_signatures(tc: TC | None) -> tuple[tuple[bytes, int], ...]:
    """Return the id and the number of signatures of a TC, or nothing without one."""
    if tc is None:
        return ()
    known = _TCS.get(id(tc))
    if known is None or known[0] is not tc:
        if len(_TCS) >= _TCS_KEPT:
            _TCS.clear()
        known = _TCS[id(tc)] = (tc, ((tc.id(), len(tc.timeouts)),))
    return known[1]


def _blocks_load(blocks: tuple[Block, ...]) -> Load:
    """Count the signatures in blocks that a quorum has signed: proposers and certificates."""
    certificates: list[tuple[bytes, int]] = []
    for block in blocks:
        certificates += _qc_signatures(block.justify) + _tc_signatures(block.tc)
    return Load(sum(1 for block in blocks if block.signature), tuple(certificates))


def _proof_load(proof: EpochProof | None) -> Load:
    """Count the signatures in an epoch proof's blocks and QC."""
    if proof is None:
        return NO_LOAD
    blocks = _blocks_load((proof.root, *proof.path))
    return Load(blocks.loose, blocks.certificates + _qc_signatures(proof.qc))
