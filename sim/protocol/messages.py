"""The messages between validators, their sizes on the wire, and the signatures that they contain.

Messages are plain values. The driver signs, verifies and transmits them.

The driver is the code that connects a validator to the network. An epoch proof shows that the last
block of an epoch was committed. Attendance is the ledger's record of who voted.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple, TypeAlias

from sim.protocol.multi_signature import members
from sim.protocol.packets import Packet, PacketContent
from sim.protocol.state_sync.messages import (
    Chunk,
    ChunkRequest,
    SnapshotOffer,
    SnapshotRequest,
    StateSyncMessage,
)
from sim.protocol.types import (
    QC,
    TC,
    Block,
    BlockId,
    CertificateRef,
    EpochProof,
    Evidence,
    Header,
    Operation,
    Outline,
    PayloadRef,
    Timeout,
    ValidatorId,
    Vote,
)
from sim.protocol.words import DEEPEST, Again, Certificate, Missing, Word, aggregable_groups, parts


class Proposal(NamedTuple):
    """A leader's block. If its `justify` has view 0, the last epoch's proof is sent separately."""

    block: Block


class VoteMessage(NamedTuple):
    """A vote, sent to the next leader."""

    vote: Vote


class TimeoutMessage(NamedTuple):
    """A timeout. It names the highest QC, which a peer can fetch with a CertificateRequest."""

    timeout: Timeout


class TimeoutCertificateMessage(NamedTuple):
    tc: TC


class CertificateRequest(NamedTuple):
    ref: CertificateRef


class CertificateResponse(NamedTuple):
    certificate: QC


class EpochProofMessage(NamedTuple):
    """The proof that an epoch closed, for the next leader, new members and lagging validators."""

    proof: EpochProof


class LateVotes(NamedTuple):
    """Votes that arrived after their certificate, sent on so that later leaders credit them."""

    votes: tuple[Vote, ...]


class EvidenceMessage(NamedTuple):
    evidence: Evidence


class OperationMessage(NamedTuple):
    operation: Operation


class BlocksRequest(NamedTuple):
    """A request for `wanted` and its ancestors above `above_height`, in the requester's `epoch`.

    An empty `wanted` asks for the peer's highest certified block. A peer in a later epoch answers
    with the remaining blocks of `epoch`, and attaches the epoch proof to the last of them.
    """

    wanted: BlockId
    above_height: int
    epoch: int


class BlocksResponse(NamedTuple):
    """Blocks of one epoch, ascending. `certificate` certifies the last one, if the peer has it.

    `proof` closes the epoch of the blocks. The receiver also verifies the certificates inside the
    blocks: hash links do not cover signatures, and it will serve these blocks to other peers.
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
"""The messages of the main protocol. Other protocols share its two messages for fetching blocks."""

Message: TypeAlias = CoreMessage | StateSyncMessage | Word | Missing | Again

FIELD_BYTES = 8
"""Size of a number, count or index on the wire."""
ID_BYTES = 32
"""Size of a SHA-256 digest."""
FRAME_BYTES = 16
"""Size of a message's kind, length and sender, assuming a compact binary encoding."""

Statement: TypeAlias = tuple[ValidatorId, bytes, bytes]
"""A signature to verify: (signer, signed bytes, signature)."""

_FIELDS: dict[type, int] = {Vote: 3, Timeout: 4, Header: 3}
"""Number of integer fields in each signed statement, besides a block id and a signature."""
_LARGEST = 1 << 40
"""Cap on the size of a batch or a nested message in bytes, because an attacker can claim any."""
_NOBODY: Statement = (-1, b"", b"")
"""A statement that never verifies. It stands for a certificate that does not match its bitmap."""


_UNSIGNED = (
    BlocksRequest,
    CertificateRequest,
    Missing,
    SnapshotRequest,
    SnapshotOffer,
    ChunkRequest,
    Packet,
)
"""The messages in which the driver verifies nothing. A program checks its own signatures."""


class Sizes(NamedTuple):
    """The settings on which the sizes of messages depend."""

    signature: int
    aggregated: bool = False
    """Whether the signatures of a certificate, or of equal messages, are aggregated into one."""
    inline: bool = False
    """Whether blocks contain their transactions instead of references to them."""

    def of_signers(self, signers: int) -> int:
        """Return the size in bytes of a certificate's signatures."""
        return self.signature * (min(signers, 1) if self.aggregated else signers)


def wire_size_bytes(message: Message, sizes: Sizes | int) -> int:
    """Return the size of a message on the wire. An integer `sizes` is the size of a signature."""
    if isinstance(message, Missing):
        bitmaps = sum([(entry[3].bit_length() + 7) // 8 for entry in message.heard])
        return FRAME_BYTES + 3 * FIELD_BYTES * (1 + len(message.heard)) + bitmaps
    return FRAME_BYTES + part_size_bytes(message, Sizes(sizes) if isinstance(sizes, int) else sizes)


def kind_of(shown: type) -> str:
    """Return the name of a message or observation type in tables: its class in snake case."""
    name = shown.__name__.removesuffix("Message")
    return "".join("_" + c.lower() if c.isupper() else c for c in name).lstrip("_")


def is_statement(message: Message) -> bool:
    """Return whether a message has one signature and a small fixed size, as a vote has."""
    if type(message) is VoteMessage:
        return True
    if isinstance(message, Word):
        value = message.value
        return type(value) is bytes and len(value) <= ID_BYTES and not message.proof
    return type(message) is TimeoutMessage


def blocks_in(chunk: Chunk) -> BlocksResponse:
    """Return the signed parts of a chunk, which are checked like those of a sync response."""
    blocks = () if chunk.block is None else (chunk.block,)
    return BlocksResponse(blocks, chunk.proof, chunk.certificate)


def proposed_block(message: Message | None) -> Block | None:
    """Return the block of a proposal in any protocol, or None for another message."""
    if isinstance(message, (Proposal, Word)):
        block = message.block if isinstance(message, Proposal) else message.value
        return block if isinstance(block, Block) else None
    return None


def part_size_bytes(value: Any, sizes: Sizes) -> int:
    """Return the size on the wire of a part of a message, such as a block or a certificate."""
    kind = type(value)
    sig = sizes.signature
    if value is None:
        return 1
    fields = _FIELDS.get(kind)
    if fields is not None:
        return fields * FIELD_BYTES + ID_BYTES + sig
    if isinstance(value, (QC, Certificate)):
        bitmap = (value.signers.bit_length() + 7) // 8
        return 2 * FIELD_BYTES + ID_BYTES + bitmap + sizes.of_signers(value.signers.bit_count())
    if isinstance(value, Packet):
        content: PacketContent = value.value
        own = min(1, content.signatures)
        return content.size_bytes + own * sig + sizes.of_signers(content.signatures - own)
    if isinstance(value, (Word, Again)):
        return _nested_size(value, sizes, {}, 0)
    if isinstance(value, TC):
        # A TC has one epoch and view, and a signer, a QC reference and a signature per timeout.
        count = len(value.timeouts)
        return 3 * FIELD_BYTES + count * (2 * FIELD_BYTES + ID_BYTES) + sizes.of_signers(count)
    if isinstance(value, Block):
        return _block_size(value, sizes)
    if kind is Operation:
        return 4 * FIELD_BYTES + sig
    if kind is Evidence:
        outline = 0 if value.voted is None else outline_size_bytes(value.voted)
        statements = part_size_bytes((value.votes, value.headers, value.timeout), sizes)
        return 4 * FIELD_BYTES + outline + statements
    if kind is Chunk:
        data = len(value.data) + min(max(0, value.filler_bytes), _LARGEST)
        return 4 * FIELD_BYTES + data + part_size_bytes(value[3:], sizes)
    if kind is CertificateRef or kind is BlocksRequest:
        return 2 * FIELD_BYTES + ID_BYTES
    if isinstance(value, (int, bytes)):
        return FIELD_BYTES if isinstance(value, int) else max(ID_BYTES, len(value))
    if isinstance(value, tuple):
        return sum([part_size_bytes(item, sizes) for item in value]) + FIELD_BYTES * (kind is tuple)
    raise TypeError(f"no wire size for {kind.__name__}")


def _aggregate(items: tuple[Any, ...], sizes: Sizes) -> tuple[tuple[Any, ...], int]:
    """Return the items left after signature aggregation, and the size of the signer bitmaps.

    With aggregation, one of several equal messages travels, with a bitmap of all their signers.
    """
    if not sizes.aggregated:
        return items, 0
    bitmap_bytes = 0
    sent: list[Any] = []
    merged: set[int] = set()
    for group in aggregable_groups(items):
        bitmap_bytes += max([signed.by for signed in group]) // 8 + 1
        for signed in group[1:]:
            merged.add(id(signed))
            sent += signed.proof
    for item in items:
        if id(item) in merged:
            merged.remove(id(item))  # A repetition of the same message is not merged.
        else:
            sent.append(item)
    return tuple(sent), bitmap_bytes


def _nested_size(value: Any, sizes: Sizes, known: dict[int, int], depth: int) -> int:
    """Return the size of a part of a `Rules` message, in time linear in its distinct objects.

    An attacker can repeat one object at every level, and so describe gigabytes with a few objects.
    Levels far below the limit on nesting are not counted, since the message is refused anyway.
    """
    if isinstance(value, Word):
        # The size of a block already includes its proposer's signature.
        size = 3 * FIELD_BYTES + (0 if isinstance(value.value, Block) else sizes.signature)
        attached, bitmap_bytes = _aggregate(value.proof, sizes)
        size += bitmap_bytes
        inner = (value.value, *attached)
    elif type(value) is tuple:
        inner, bitmap_bytes = _aggregate(value, sizes)
        size = FIELD_BYTES + bitmap_bytes
    elif type(value) is Again:
        # Its receiver needs each signature by itself, to add it to those that it has.
        size = FIELD_BYTES
        inner = value.proof
    elif type(value) is PayloadRef and sizes.inline:
        return min(max(0, value.size_bytes), _LARGEST)
    elif type(value) is int:
        return max(FIELD_BYTES, (value.bit_length() + 7) // 8)
    else:
        return part_size_bytes(value, sizes)
    if depth > 2 * DEEPEST:
        return size
    for part in inner:
        found = known.get(id(part))
        if found is None:
            found = known[id(part)] = _nested_size(part, sizes, known, depth + 1)
        size += found
    return min(size, _LARGEST)


def outline_size_bytes(outline: Outline) -> int:
    """Return the size on the wire of a block's outline, which holds no signatures."""
    unsigned = Sizes(0)
    certificates = sum([part_size_bytes(each, unsigned) for each in (outline.justify, outline.tc)])
    return 5 * FIELD_BYTES + ID_BYTES + certificates + len(outline.body)


def _block_size(block: Block, sizes: Sizes) -> int:
    """Return a block's bytes on the wire, with its transactions only if they are inline."""
    header = 5 * FIELD_BYTES + ID_BYTES * (1 + len(block.others)) + sizes.signature
    payload = len(block.payload) * 4 * FIELD_BYTES
    if sizes.inline:
        payload = sum([min(max(0, ref.size_bytes), _LARGEST) for ref in block.payload])
    content = (block.justify, block.tc, block.operations, block.attendance, block.evidence)
    return header + payload + sum(part_size_bytes(part, sizes) for part in content)


def signed_statements(message: Message) -> tuple[Statement, ...]:
    """Return every signature that a receiver must verify, including those in certificates.

    For certified blocks in sync responses and proofs, these are the certificates inside, which the
    receiver passes on, and the proposers' signatures if present, with which it can convict an
    equivocator. For evidence, they are the signatures that convict.
    """
    if isinstance(message, BlocksResponse):
        return _block_statements(message.blocks) + _of(message.certificate) + _of(message.proof)
    if isinstance(message, Chunk):
        return signed_statements(blocks_in(message))
    if isinstance(message, _UNSIGNED):
        return ()
    if isinstance(message, (Word, Again)):
        signed = [part for part in parts(message) if isinstance(part, (Word, Certificate))]
        return tuple(statement for part in signed for statement in _of(part))
    return tuple(statement for part in message for statement in _of(part))


def _of(value: Any) -> tuple[Statement, ...]:
    """Return the (signer, signed bytes, signature) of each signature in a part of a message."""
    if value is None or isinstance(value, (int, bytes)):
        return ()
    if isinstance(value, Vote):
        return ((value.voter, value.signed_bytes(), value.signature),)
    if isinstance(value, Timeout):
        return ((value.signer, value.signed_bytes(), value.signature),)
    if isinstance(value, Header):
        return ((value.proposer, value.signed_bytes(), value.signature),)
    if isinstance(value, Operation):
        return ((value.validator, value.signed_bytes(), value.signature),)
    if isinstance(value, Word):
        return ((value.by, value.signed_bytes(), value.signature),)
    if isinstance(value, (QC, Certificate)):
        vote = Vote(value.epoch, value.view, value.block, 0) if isinstance(value, QC) else value
        content = vote.signed_bytes()
        signers = members(value.signers)
        if len(signers) != len(value.signatures):
            return (_NOBODY,)
        pairs = zip(signers, value.signatures, strict=True)
        return tuple((signer, content, signature) for signer, signature in pairs)
    if isinstance(value, EpochProof):
        return _block_statements((value.root, *value.path)) + _of(value.qc)
    if isinstance(value, Block):
        inner = (value.justify, value.tc, value.operations, value.attendance, value.evidence)
        return (_proposer_statement(value), *(s for part in inner for s in _of(part)))
    if isinstance(value, Evidence):
        return _of(value.votes) + _of(value.headers) + _of(value.timeout)
    if isinstance(value, TC):
        return _of(value.timeouts)
    return tuple(statement for item in value for statement in _of(item))


def _block_statements(blocks: tuple[Block, ...]) -> tuple[Statement, ...]:
    """Return the signatures to verify in blocks that a quorum has already certified."""
    found: list[Statement] = []
    for block in blocks:
        if block.signature:
            found.append(_proposer_statement(block))
        found += _of(block.justify) + _of(block.tc)
    return tuple(found)


def _proposer_statement(block: Block) -> Statement:
    return (block.proposer, block.signed_bytes(), block.signature)


def with_signatures(message: Message, me: ValidatorId, sign: Callable[[bytes], bytes]) -> Message:
    """Return the message signed, if it is an unsigned statement of `me`, or else unchanged."""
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
