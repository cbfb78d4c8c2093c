"""What validators send to one another, its size on the wire and the signatures in it.

Values only: the driver signs and moves them. Must not know keys or links.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple, TypeAlias

from sim.protocol.multi_signature import members
from sim.protocol.types import (
    QC,
    TC,
    Block,
    BlockId,
    CertificateRef,
    EpochProof,
    Evidence,
    Operation,
    Timeout,
    ValidatorId,
    Vote,
)
from sim.protocol.words import Again, Certificate, Missing, Word, parts


class Proposal(NamedTuple):
    """A leader's block. Its `justify` of view 0 stands for an epoch proof, sent apart."""

    block: Block


class VoteMessage(NamedTuple):
    """A vote on its way to the next leader."""

    vote: Vote


class TimeoutMessage(NamedTuple):
    """A timeout. It names the high QC; a peer that lacks it pulls it with CertificateRequest."""

    timeout: Timeout


class TimeoutCertificateMessage(NamedTuple):
    tc: TC


class CertificateRequest(NamedTuple):
    ref: CertificateRef


class CertificateResponse(NamedTuple):
    certificate: QC


class EpochProofMessage(NamedTuple):
    """Sent by the collector whose certificate closed the epoch, and to whoever is behind."""

    proof: EpochProof


class LateVotes(NamedTuple):
    """Votes that came after their certificate, forwarded to coming leaders for attendance."""

    votes: tuple[Vote, ...]


class EvidenceMessage(NamedTuple):
    evidence: Evidence


class OperationMessage(NamedTuple):
    operation: Operation


class BlocksRequest(NamedTuple):
    """A request for `wanted` and its ancestors above `above_height`, in the asker's `epoch`.

    `wanted` empty: whatever the peer follows. A peer in a later epoch answers with `epoch`'s
    remaining blocks and, with the last of them, the proof that closed it.
    """

    wanted: BlockId
    above_height: int
    epoch: int


class BlocksResponse(NamedTuple):
    """Blocks of one epoch, ascending; `certificate` certifies the last where the peer has it.

    `proof` closes the epoch of the blocks. The certificates inside the blocks are checked as well:
    hashes tie the blocks to the last one but do not cover signatures, and who takes a block up
    serves it to others.
    """

    blocks: tuple[Block, ...]
    proof: EpochProof | None = None
    certificate: QC | None = None


CoreMessage: TypeAlias = (
    Proposal
    | VoteMessage
    | TimeoutMessage
    | TimeoutCertificateMessage
    | CertificateRequest
    | CertificateResponse
    | EpochProofMessage
    | LateVotes
    | EvidenceMessage
    | OperationMessage
    | BlocksRequest
    | BlocksResponse
)
"""What validators of the main protocol send; all protocols fetch blocks alike."""

Message: TypeAlias = CoreMessage | Word | Missing | Again

FIELD_BYTES = 8
"""A number, count or index on the wire."""
ID_BYTES = 32
"""SHA-256."""
FRAME_BYTES = 16
"""Kind, length and sender of a message (assumption: a compact binary encoding)."""

Statement: TypeAlias = tuple[ValidatorId, bytes, bytes]
"""(signer, signed bytes, signature)."""

_FIELDS: dict[type, int] = {Vote: 3, Timeout: 4}
"""Numbers in a statement about a block or a digest, its signature apart."""
_LARGEST_BATCH = 1 << 34
"""Bytes; a member may claim any size for a batch that it has made up."""
_NOBODY: Statement = (-1, b"", b"")
"""A statement that cannot hold: what is not as its bitmap says does not verify."""


class Sizes(NamedTuple):
    """What the sizes of messages depend on."""

    signature: int
    aggregated: bool = False
    """Whether the signatures of a certificate add up to one."""
    inline: bool = False
    """Whether blocks hold their transactions, and not references to them."""

    def of_signers(self, signers: int) -> int:
        """Return the bytes of the signatures in a certificate."""
        return self.signature * (min(signers, 1) if self.aggregated else signers)


def wire_size_bytes(message: Message, sizes: Sizes | int) -> int:
    """Size a message: fields, bitmaps, signatures. A number is the size of one signature."""
    if isinstance(message, Missing):
        bitmaps = sum([(entry[3].bit_length() + 7) // 8 for entry in message.heard])
        return FRAME_BYTES + 3 * FIELD_BYTES * (1 + len(message.heard)) + bitmaps
    return FRAME_BYTES + _size(message, Sizes(sizes) if isinstance(sizes, int) else sizes)


def is_statement(message: Message) -> bool:
    """Return whether a message is one signed statement, like all others of its kind in cost."""
    if type(message) is VoteMessage:
        return True
    if isinstance(message, Word):
        value = message.value
        return type(value) is bytes and len(value) <= ID_BYTES and not message.proof
    return type(message) is TimeoutMessage


def proposed_block(message: Message | None) -> Block | None:
    """Return the block of a proposal, of whichever protocol; None for other messages."""
    if isinstance(message, (Proposal, Word)):
        block = message.block if isinstance(message, Proposal) else message.value
        return block if isinstance(block, Block) else None
    return None


def _size(value: Any, sizes: Sizes) -> int:
    kind, sig = type(value), sizes.signature
    if value is None:
        return 1
    fields = _FIELDS.get(kind)
    if fields is not None:
        return fields * FIELD_BYTES + ID_BYTES + sig
    if isinstance(value, (QC, Certificate)):
        bitmap = (value.signers.bit_length() + 7) // 8
        return 2 * FIELD_BYTES + ID_BYTES + bitmap + sizes.of_signers(value.signers.bit_count())
    if isinstance(value, Word):
        # A block's size has its proposer's signature in it.
        own = 3 * FIELD_BYTES + (0 if isinstance(value.value, Block) else sig)
        return own + sum([_size(part, sizes) for part in (value.value, *value.proof)])
    if isinstance(value, TC):
        # Epoch and view once; of each timeout the signer, the high QC's reference, the signature.
        count = len(value.timeouts)
        return 3 * FIELD_BYTES + count * (2 * FIELD_BYTES + ID_BYTES) + sizes.of_signers(count)
    if isinstance(value, Block):
        return _block_size(value, sizes)
    if kind is Operation:
        return 4 * FIELD_BYTES + sig
    if kind is Evidence:
        return 4 * FIELD_BYTES + _size((value.votes, value.blocks, value.timeout), sizes)
    if kind is CertificateRef or kind is BlocksRequest:
        return 2 * FIELD_BYTES + ID_BYTES
    if isinstance(value, (int, bytes)):
        return FIELD_BYTES if isinstance(value, int) else max(ID_BYTES, len(value))
    if isinstance(value, tuple):
        return sum([_size(item, sizes) for item in value]) + FIELD_BYTES * (kind is tuple)
    raise TypeError(f"no wire size for {kind.__name__}")


def _block_size(block: Block, sizes: Sizes) -> int:
    header = 5 * FIELD_BYTES + ID_BYTES * (1 + len(block.others)) + sizes.signature
    payload = len(block.payload) * 4 * FIELD_BYTES
    if sizes.inline:
        payload = sum([min(max(0, ref.size_bytes), _LARGEST_BATCH) for ref in block.payload])
    content = (block.justify, block.tc, block.operations, block.attendance, block.evidence)
    return header + payload + sum(_size(part, sizes) for part in content)


def signed_statements(message: Message) -> tuple[Statement, ...]:
    """Return each signature that a receiver has to check, nested certificates' included.

    Of blocks that a quorum has signed already, in answers and proofs, that is their certificates,
    which are passed on, and the proposers' signatures where they are there, for who finds a twin
    convicts with them. Of evidence it is what convicts, not the certificates inside.
    """
    if isinstance(message, BlocksResponse):
        return _certified(message.blocks) + _of(message.certificate) + _of(message.proof)
    if isinstance(message, (BlocksRequest, CertificateRequest, Missing)):
        return ()
    if isinstance(message, (Word, Again)):
        signed = [part for part in parts(message) if isinstance(part, (Word, Certificate))]
        return tuple(statement for part in signed for statement in _of(part))
    return tuple(statement for part in message for statement in _of(part))


def _of(value: Any) -> tuple[Statement, ...]:
    if value is None or isinstance(value, (int, bytes)):
        return ()
    if isinstance(value, Vote):
        return ((value.voter, value.signed_bytes(), value.signature),)
    if isinstance(value, Timeout):
        return ((value.signer, value.signed_bytes(), value.signature),)
    if isinstance(value, Operation):
        return ((value.validator, value.signed_bytes(), value.signature),)
    if isinstance(value, Word):
        return ((value.by, value.signed_bytes(), value.signature),)
    if isinstance(value, (QC, Certificate)):
        vote = Vote(value.epoch, value.view, value.block, 0) if isinstance(value, QC) else value
        said = vote.signed_bytes()
        signers = members(value.signers)
        if len(signers) != len(value.signatures):
            return (_NOBODY,)
        pairs = zip(signers, value.signatures, strict=True)
        return tuple((signer, said, signature) for signer, signature in pairs)
    if isinstance(value, EpochProof):
        return _certified((value.root, *value.path)) + _of(value.qc)
    if isinstance(value, Block):
        inner = (value.justify, value.tc, value.operations, value.attendance, value.evidence)
        return (_proposer(value), *(s for part in inner for s in _of(part)))
    if isinstance(value, Evidence):
        proposals = tuple(map(_proposer, value.blocks)) if value.kind == "double_proposal" else ()
        return _of(value.votes) + proposals + _of(value.timeout)
    if isinstance(value, TC):
        return _of(value.timeouts)
    return tuple(statement for item in value for statement in _of(item))


def _certified(blocks: tuple[Block, ...]) -> tuple[Statement, ...]:
    """Return what is to be checked in blocks that a quorum has signed."""
    found: list[Statement] = []
    for block in blocks:
        if block.signature:
            found.append(_proposer(block))
        found += _of(block.justify) + _of(block.tc)
    return tuple(found)


def _proposer(block: Block) -> Statement:
    return (block.proposer, block.signed_bytes(), block.signature)


def with_signatures(message: Message, me: ValidatorId, sign: Callable[[bytes], bytes]) -> Message:
    """Fill in what `me` owes: his own statement, where it is not signed yet; else no change."""
    if isinstance(message, Proposal):
        block = message.block
        if block.proposer == me and not block.signature:
            return Proposal(block.signed(sign(block.signed_bytes())))
    elif isinstance(message, TimeoutMessage):
        timeout = message.timeout
        if timeout.signer == me and not timeout.signature:
            return TimeoutMessage(timeout._replace(signature=sign(timeout.signed_bytes())))
    elif isinstance(message, VoteMessage):
        vote = message.vote
        if vote.voter == me and not vote.signature:
            return VoteMessage(vote._replace(signature=sign(vote.signed_bytes())))
    elif isinstance(message, Word):
        if message.by == me and not message.signature:
            return message.signed(sign(message.signed_bytes()))
    elif isinstance(message, OperationMessage):
        operation = message.operation
        if operation.validator == me and not operation.signature:
            return OperationMessage(operation._replace(signature=sign(operation.signed_bytes())))
    return message
