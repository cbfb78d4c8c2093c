"""The largest honest message of each kind is within its limit, and one item more is not."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, get_args

import pytest

from sim.protocol.baselines.hotstuff import NewView
from sim.protocol.evidence import double_proposal, outline_of
from sim.protocol.limits import PROOF_BLOCKS, Limits, PeerShares
from sim.protocol.messages import (
    BlocksResponse,
    CertificateResponse,
    CoreMessage,
    EpochProofMessage,
    EvidenceMessage,
    LateVotes,
    OperationMessage,
    Proposal,
    Sizes,
    TimeoutCertificateMessage,
    wire_size_bytes,
)
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.state_sync.messages import (
    LARGEST_CHUNK_BYTES,
    Chunk,
    ChunkRequest,
    StateSyncMessage,
)
from sim.protocol.types import (
    QC,
    TC,
    Block,
    EpochProof,
    Evidence,
    Operation,
    PayloadRef,
    Timeout,
    Vote,
)
from sim.protocol.words import Again, Word

N, ID, FAR = 150, bytes(32), (1 << 64) - 1
SIZES = Sizes(4_627)
LIMITS = Limits(ConsensusParameters(), N, SIZES)
VOTE, TIMEOUT = Vote(FAR, FAR, ID, FAR), Timeout(1, 1, 0, ID, 0)
ALL = QC(1, 1, ID, (1 << N) - 1)
TAIL = Block(1, 2, 2, 0, ID, ALL, TC(1, 1, (TIMEOUT,) * N))
BODY = replace(
    TAIL,
    payload=(PayloadRef(FAR, FAR, FAR, FAR),) * 2_000,
    operations=(Operation("register", FAR, FAR, FAR),) * 64,
    attendance=(VOTE,) * 128,
    evidence=(Evidence("double_proposal", FAR, FAR, FAR),) * 16,
)
CHARGE = Evidence("stale_timeout", 0, 1, 2, (VOTE,), outline_of(BODY), TIMEOUT)
FULL = replace(BODY, evidence=(CHARGE,) * 16)
PROOF = EpochProof(FULL, (TAIL,) * PROOF_BLOCKS, ALL)
CHUNK = Chunk(ChunkRequest(0, 0, 0), ID, LARGEST_CHUNK_BYTES - 32, FULL, ALL, PROOF)
LARGEST = [
    Proposal(FULL),
    TimeoutCertificateMessage(TC(1, 1, (TIMEOUT,) * N)),
    CertificateResponse(ALL),
    EpochProofMessage(PROOF),
    LateVotes((VOTE,) * N),
    EvidenceMessage(CHARGE),
    BlocksResponse((FULL,) * 64, PROOF, ALL),
    CHUNK,
]


def refusal(message: Any, limits: Limits = LIMITS) -> str | None:
    return limits.refusal(message, wire_size_bytes(message, limits.sizes))


def test_every_kind_of_message_has_a_limit() -> None:
    assert set(LIMITS.by_kind) == set(get_args(CoreMessage | StateSyncMessage))


@pytest.mark.integration
@pytest.mark.parametrize("message", LARGEST, ids=lambda message: type(message).__name__)
def test_the_largest_honest_message_nearly_fills_its_limit(message: Any) -> None:
    assert refusal(message) is None
    assert wire_size_bytes(message, SIZES) > 0.93 * LIMITS.of(type(message))
    for sizes in (Sizes(0), Sizes(64), Sizes(96, aggregated=True)):
        assert refusal(message, Limits(ConsensusParameters(), N, sizes)) is None


def test_the_limits_that_the_manual_states() -> None:
    # A frame, an epoch, a view, a block id, a bitmap of 19 bytes, and 150 signatures.
    assert LIMITS.of(CertificateResponse) == 16 + 16 + 32 + 19 + 150 * 4_627
    kilobytes = [LIMITS.of(type(message)) // 1_000 for message in LARGEST]
    assert kilobytes == [4_997, 701, 694, 95_299, 702, 164, 415_861, 104_991]


def test_a_proof_of_a_double_proposal_has_one_size_whatever_the_blocks_hold() -> None:
    for block in (TAIL, FULL):
        message = EvidenceMessage(double_proposal(block, replace(block, height=3)))
        assert wire_size_bytes(message, SIZES) == 16 + 32 + 3 * 8 + 1 + 2 * (24 + 32 + 4_627)


SWOLLEN = {
    "payload": BODY.payload + BODY.payload[:1],
    "operations": BODY.operations + BODY.operations[:1],
    "attendance": (VOTE,) * 129,
    "evidence": BODY.evidence + BODY.evidence[:1],
    "others": (ID,),
    "justify": QC(1, 1, ID, (1 << N + 1) - 1),
    "tc": TC(1, 1, (TIMEOUT,) * (N + 1)),
}


@pytest.mark.parametrize("part", SWOLLEN)
def test_a_block_with_one_item_too_many_is_refused_in_every_message(part: str) -> None:
    block = replace(TAIL, **{part: SWOLLEN[part]})
    for message in (
        Proposal(block),
        BlocksResponse((TAIL, block)),
        BlocksResponse((), EpochProof(TAIL, (block,), ALL)),
        EpochProofMessage(EpochProof(block, (TAIL,), ALL)),
        Chunk(CHUNK.request, ID, block=block),
    ):
        assert refusal(message) == "part_too_large"


def test_other_parts_and_whole_messages_above_their_limit() -> None:
    padded = replace(CHARGE, voted=outline_of(replace(BODY, payload=BODY.payload * 2)))
    assert refusal(EvidenceMessage(padded)) == "too_large"
    assert refusal(LateVotes((VOTE,) * (N + 1))) == "too_large"
    assert refusal(Proposal(replace(TAIL, evidence=(padded,)))) == "part_too_large"
    assert refusal(BlocksResponse((TAIL,) * 65)) == "part_too_large"
    assert refusal(EpochProofMessage(EpochProof(TAIL, (TAIL,) * 65, ALL))) == "part_too_large"
    assert refusal(Chunk(CHUNK.request, ID, LARGEST_CHUNK_BYTES)) == "part_too_large"


@pytest.mark.parametrize(("number", "reason"), [(2**63, None), (2**64, "part_too_large")])
def test_no_number_that_an_honest_block_would_hold_exceeds_its_bytes(number, reason) -> None:
    assert refusal(OperationMessage(Operation("unjail", 0, number, 0))) == reason
    assert refusal(EvidenceMessage(Evidence("double_vote", 0, 1, number, (VOTE, VOTE)))) == reason


def test_transactions_count_where_blocks_contain_them() -> None:
    parameters = ConsensusParameters(max_block_transactions=10)
    limits = Limits(parameters, N, Sizes(0, inline=True), transaction_bytes=10**7)
    for size, reason in ((10**8, None), (11 * 10**7, "too_large")):
        block = replace(TAIL, payload=(PayloadRef(0, 0, 9, size),))
        assert refusal(Proposal(block), limits) == reason


class Bulky(Word):
    max_bytes = 50_000_000


def test_a_protocol_can_raise_its_limit_and_refuses_the_messages_of_another() -> None:
    usual, raised = (Limits(ConsensusParameters(), 4, SIZES, phases=(p,)) for p in (NewView, Bulky))
    word = Bulky(1, 0, bytes(2_000_000), 0)
    assert (refusal(word, usual), refusal(word, raised)) == ("too_large", None)
    assert refusal(Again((word,)), usual) == "part_too_large"
    assert refusal(Proposal(TAIL), usual) == refusal(NewView(1, 0, b"", 0)) == "too_large"


def test_a_long_reply_is_shortened_at_the_cost_of_its_largest_parts() -> None:
    limits = Limits(ConsensusParameters(), 4, SIZES, phases=(NewView,))
    large, small = NewView(1, 0, bytes(1 << 20), 0), NewView(1, 0, b"", 1)
    reply = limits.shortened(Again((large,) * 20 + (small,)))
    assert reply.proof == (large,) * 9 + (small,)
    assert refusal(reply, limits) is None


def test_a_peer_gets_a_burst_and_then_its_share() -> None:
    shares, started = PeerShares(2, 250_000, 1_000), []
    for now in range(2_000):
        while shares.ready_ns[0] <= now:
            shares.charge(0, now, 50)
            started.append(now)
    # A quarter of the burst is five jobs, and a sixth may start. Then one starts per 50 / 25 %.
    assert started == [0] * 6 + list(range(200, 2_000, 200))
    assert shares.ready_ns[1] <= 0
