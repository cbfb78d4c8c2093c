"""The limits on the size of every message and block, and on what one peer may cost a validator.

A driver applies them before it verifies a signature or calls the validator. Each size limit is the
size of the largest message that an honest validator can build, so it follows from the number of
validators, the size of a signature and the limits on a block's content.
"""

from __future__ import annotations

from typing import Any, Final

from sim.protocol.messages import (
    FIELD_BYTES,
    FRAME_BYTES,
    ID_BYTES,
    BlocksRequest,
    BlocksResponse,
    CertificateRequest,
    CertificateResponse,
    EpochProofMessage,
    EvidenceMessage,
    LateVotes,
    Message,
    OperationMessage,
    Proposal,
    Sizes,
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
    blocks_in,
    part_size_bytes,
    wire_size_bytes,
)
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.packets import Packet
from sim.protocol.state_sync.messages import (
    LARGEST_CHUNK_BYTES,
    LEDGER_CHUNKS,
    OFFERED_CHECKPOINTS,
    OFFERED_EPOCHS,
    Checkpoint,
    Chunk,
    ChunkRequest,
    SnapshotOffer,
    SnapshotRequest,
)
from sim.protocol.types import (
    QC,
    TC,
    Block,
    EpochProof,
    Evidence,
    Operation,
    Outline,
    Timeout,
    ValidatorId,
    Vote,
    canonical,
)
from sim.protocol.units import PPM
from sim.protocol.words import Again, Missing, Phase, Word, is_too_deep, parts

PROOF_BLOCKS: Final = 64
"""Maximum number of blocks on the path of an epoch proof."""
MISSING_SLOTS: Final = 4_096
"""Maximum number of entries in a request for lost messages."""
PEER_SHARE_PPM: Final = 500_000
"""The default share of a validator's CPU time, and of its uplink, that one peer may use."""
WAITING_MESSAGES: Final = 16
"""Maximum number of messages from one peer, and of replies to it, that wait for its share."""

TOO_LARGE: Final = "too_large"
"""The reason for a message that exceeds the limit of its kind. Its length alone shows that."""
OVER_SHARE: Final = "over_share"
"""The reason for dropping a message because too many already wait for their peer's share."""

_CERTIFICATES_PER_MESSAGE = 4
_BALLOTS_PER_VALIDATOR = 2
_VALUE_BYTES = 1 << 20
"""The room in a signed message of a `Rules` protocol for values of its own."""
_MESSAGES_PER_REPLY = 8
"""The limit of a reply with lost messages, as a multiple of the limit of one signed message."""
_PARENTS_PER_VALIDATOR = 16
_ENCODED_REF_BYTES = 64
_ENCODED_ITEM_BYTES = 96
"""Upper bounds on the canonical encoding of a payload reference, and of a block's other items."""


def _largest_offer_bytes(sizes: Sizes) -> int:
    """Return the greatest size on the wire of a valid `SnapshotOffer`."""
    checkpoint = part_size_bytes(Checkpoint(0, 0, b"", ()), sizes) + LEDGER_CHUNKS * ID_BYTES
    empty = part_size_bytes(SnapshotOffer(0, 0, (), ()), sizes)
    return empty + OFFERED_EPOCHS * ID_BYTES + OFFERED_CHECKPOINTS * checkpoint


def _payload_bytes(parameters: ConsensusParameters, transaction_bytes: int) -> int:
    """Return the most bytes of transactions that a block may contain."""
    full_bytes = parameters.max_block_transactions * transaction_bytes
    return min(full_bytes, parameters.max_block_size_bytes or full_bytes)


class Limits:
    """The size limits of one network of `identities` validators, in bytes on the wire.

    `transaction_bytes` counts only if blocks contain their transactions. `phases` are the message
    classes of a protocol written as `Rules`, and `chained` says that its blocks have one parent.
    `share_ppm` and `burst_ns` are the terms of `PeerShares`. `stakeless_ppm` and `shut_out_ns` are
    those of `PeerRanks` and `ShutOuts`, or 0 if that defence is off. `members_first` says
    whether broadcasts follow those ranks.
    """

    def __init__(
        self,
        parameters: ConsensusParameters,
        identities: int,
        sizes: Sizes,
        *,
        transaction_bytes: int = 0,
        phases: tuple[Phase, ...] = (),
        chained: bool = True,
        share_ppm: int = PEER_SHARE_PPM,
        stakeless_ppm: int = 0,
        members_first: bool = False,
        shut_out_ns: int = 0,
    ) -> None:
        self.stakeless_ppm = stakeless_ppm
        self.members_first = members_first
        self.shut_out_ns = shut_out_ns
        self.sizes = sizes
        self.share_ppm = share_ppm
        self.burst_ns = parameters.timer_base_ns
        self._parameters = parameters
        self._identities = identities
        self._last_fitting: Block | None = None
        self._others = 0 if chained else _PARENTS_PER_VALIDATOR * identities
        nothing = bytes(ID_BYTES)
        vote = Vote(0, 0, nothing, 0)
        timeout = Timeout(0, 0, 0, nothing, 0)
        qc = QC(0, 0, nothing, (1 << identities) - 1)
        tc = TC(0, 0, (timeout,) * identities)
        operation = Operation("", 0, 0, 0)
        items = (
            parameters.max_block_operations
            + parameters.max_block_attendance
            + parameters.max_block_evidence
        )
        self._body = parameters.max_block_refs * _ENCODED_REF_BYTES + items * _ENCODED_ITEM_BYTES
        outline = Outline(0, 0, 0, 0, nothing, qc, tc, b"")
        self.certificate = self._size(qc)
        self.evidence = self._size(Evidence("", 0, 0, 0, (vote,), outline, timeout)) + self._body
        self.block = self._size(Block(0, 0, 0, 0, nothing, QC(0, 0, nothing, 0)))
        self.block += self._others * ID_BYTES
        if sizes.inline:
            self.block += _payload_bytes(parameters, transaction_bytes)
        else:
            self.block += parameters.max_block_refs * 4 * FIELD_BYTES
        if not phases:
            self.block += self.certificate + self._size(tc)
            self.block += parameters.max_block_operations * self._size(operation)
            self.block += parameters.max_block_attendance * self._size(vote)
            self.block += parameters.max_block_evidence * self.evidence
        path = FIELD_BYTES + PROOF_BLOCKS * self._size(Block(0, 0, 0, 0, nothing, qc, tc))
        self.proof = 1 if phases else self.block + path + self.certificate
        self.word = self._max_signed_bytes(phases, chained, self._size(vote))
        contents = self._sync_limits()
        if phases:
            contents[Missing] = (1 + MISSING_SLOTS) * (3 * FIELD_BYTES + (identities + 7) // 8)
            contents[Again] = _MESSAGES_PER_REPLY * self.word
        else:
            contents[Proposal] = self.block
            contents[VoteMessage] = self._size(vote)
            contents[TimeoutMessage] = self._size(timeout)
            contents[TimeoutCertificateMessage] = self._size(tc)
            contents[CertificateRequest] = 2 * FIELD_BYTES + ID_BYTES
            contents[CertificateResponse] = self.certificate
            contents[EpochProofMessage] = self.proof
            contents[LateVotes] = FIELD_BYTES + identities * self._size(vote)
            contents[EvidenceMessage] = self.evidence
            contents[OperationMessage] = self._size(operation)
        self.by_kind = {kind: FRAME_BYTES + size for kind, size in contents.items()}
        """The limit of each kind of message other than a `Word`."""

    def _size(self, part: Any) -> int:
        return part_size_bytes(part, self.sizes)

    def _sync_limits(self) -> dict[type, int]:
        """Return the limits of the messages of block sync and state sync, without their frame."""
        closing = self.proof + self.certificate
        return {
            BlocksRequest: 2 * FIELD_BYTES + ID_BYTES,
            BlocksResponse: FIELD_BYTES + self._parameters.sync_blocks * self.block + closing,
            SnapshotRequest: 2 * FIELD_BYTES,
            SnapshotOffer: _largest_offer_bytes(self.sizes),
            ChunkRequest: 3 * FIELD_BYTES,
            Chunk: 5 * FIELD_BYTES + LARGEST_CHUNK_BYTES + self.block + closing,
        }

    def _max_signed_bytes(self, phases: tuple[Phase, ...], chained: bool, ballot_bytes: int) -> int:
        """Return the limit of a signed message of a `Rules` protocol, or 0 for the main one."""
        if not phases:
            return 0
        # A block of a DAG may come with a certificate for each of its parents.
        certificates = _CERTIFICATES_PER_MESSAGE + (0 if chained else self._identities)
        attached = certificates * self.certificate
        attached += _BALLOTS_PER_VALIDATOR * self._identities * ballot_bytes
        declared = [int(each.max_bytes) for each in phases]
        return max([self.block + attached + _VALUE_BYTES, *declared])

    def of(self, kind: type) -> int:
        """Return the limit of a kind of message. It is 0 for a kind of another protocol."""
        if self.word and issubclass(kind, Word):
            return FRAME_BYTES + self.word
        return self.by_kind.get(kind, 0)

    def refusal(self, message: Message, size_bytes: int) -> str | None:
        """Return why a message of the given size is refused, or None if it is within the limits.

        The reason is too_large, part_too_large or too_deep. The parts have limits of their own,
        because a validator may keep one and pass it on in a message of another kind.
        """
        if size_bytes > self.of(type(message)):
            return TOO_LARGE
        if isinstance(message, Packet):
            return None
        fits = True
        if isinstance(message, Proposal):
            fits = self._block_fits(message.block)
        elif isinstance(message, EvidenceMessage):
            fits = self._evidence_fits(message.evidence) and _have_64_bits(message.evidence.key())
        elif isinstance(message, OperationMessage):
            fits = _have_64_bits(message.operation[:4])
        elif isinstance(message, EpochProofMessage):
            fits = self._proof_fits(message.proof)
        elif isinstance(message, BlocksResponse):
            fits = self._response_fits(message)
        elif isinstance(message, Chunk):
            data_bytes = len(message.data) + max(0, message.filler_bytes)
            fits = data_bytes <= LARGEST_CHUNK_BYTES and self._response_fits(blocks_in(message))
        elif isinstance(message, (Word, Again)):
            messages = message.proof if isinstance(message, Again) else (message,)
            for signed in messages:
                if isinstance(signed, Word) and is_too_deep(signed):
                    return "too_deep"
            blocks = [part for part in parts(message) if isinstance(part, Block)]
            fits = all(self._block_fits(block) for block in blocks) and (
                size_bytes <= self.word or all(self._size(each) <= self.word for each in messages)
            )
        return None if fits else "part_too_large"

    def _block_fits(self, block: Block) -> bool:
        """Return whether a block and each of its parts are within their limits."""
        parameters = self._parameters
        return (
            len(block.payload) <= parameters.max_block_refs
            and len(block.operations) <= parameters.max_block_operations
            and len(block.attendance) <= parameters.max_block_attendance
            and len(block.evidence) <= parameters.max_block_evidence
            and len(block.others) <= self._others
            and self._body_fits(block)
            and self._size(block.justify) <= self.certificate
            and (block.tc is None or len(block.tc.timeouts) <= self._identities)
            and all(self._evidence_fits(each) for each in block.evidence)
            and (not (self.word or self.sizes.inline) or self._size(block) <= self.block)
        )

    def _body_fits(self, block: Block) -> bool:
        """Return whether a block's encoded body is small enough to be quoted in evidence."""
        if self.word or block is self._last_fitting:  # All validators check the same block in turn.
            return True
        if fits := len(canonical(*block.body())) <= self._body:
            self._last_fitting = block
        return fits

    def _response_fits(self, response: BlocksResponse) -> bool:
        """Return whether a response's blocks, certificate and proof are within the size limits."""
        return (
            len(response.blocks) <= self._parameters.sync_blocks
            and all(self._block_fits(block) for block in response.blocks)
            and self._size(response.certificate) <= self.certificate
            and (response.proof is None or self._proof_fits(response.proof))
        )

    def _evidence_fits(self, evidence: Evidence) -> bool:
        statements = len(evidence.votes) + len(evidence.headers)
        return statements <= 2 and self._size(evidence) <= self.evidence

    def _proof_fits(self, proof: EpochProof) -> bool:
        """Return whether an epoch proof, its QC and its blocks are within the size limits."""
        return (
            len(proof.path) <= PROOF_BLOCKS
            and self._size(proof) <= self.proof
            and self._size(proof.qc) <= self.certificate
            and all(self._block_fits(block) for block in (proof.root, *proof.path))
        )

    def shares(self) -> PeerShares:
        """Return a new per-peer rate limiter for a resource with one worker."""
        return PeerShares(self._identities, self.share_ppm, self.burst_ns)

    def shortened(self, reply: Again) -> Again:
        """Return a retransmission truncated to its size limit.

        The smallest parts go first, so that an attacker's large messages displace no others. The
        requester asks for the rest when its timer next expires.
        """
        room = self.of(Again) - wire_size_bytes(Again(()), self.sizes)
        kept = []
        for size, place in sorted([(self._size(part), i) for i, part in enumerate(reply.proof)]):
            room -= size
            if room >= 0:
                kept.append(place)
        return Again(tuple([reply.proof[place] for place in sorted(kept)]))


def _have_64_bits(fields: tuple[object, ...]) -> bool:
    """Return whether the numbers among some fields have at most the 64 bits that the wire gives.

    Honest leaders put evidence and operations into their blocks, which longer ones would overfill.
    """
    return all(each.bit_length() <= 64 for each in fields if isinstance(each, int))


class PeerShares:
    """Limits each peer to a share of one resource of a validator, such as its CPU or uplink.

    This is a leaky bucket per peer. Work of duration d puts the peer d / share in debt, time repays
    the debt, and no further work starts while the debt exceeds `burst_ns`. In any period t a peer
    therefore gets at most share x (t + burst), plus one message. `share_ppm` exceeds 10**6 if the
    peer may use several workers.
    """

    __slots__ = ("_burst_ns", "_share_ppm", "ready_ns")

    def __init__(self, peers: int, share_ppm: int, burst_ns: int) -> None:
        self._share_ppm = share_ppm
        self._burst_ns = burst_ns
        self.ready_ns = [-burst_ns] * peers
        """For each peer, the time from which further work for it may start."""

    def charge(self, peer: ValidatorId, now_ns: int, work_ns: int) -> None:
        """Record that work for a peer starts now."""
        ready = self.ready_ns[peer]
        idle = now_ns - self._burst_ns
        debt = (work_ns * PPM + self._share_ppm - 1) // self._share_ppm
        self.ready_ns[peer] = (ready if ready > idle else idle) + debt
