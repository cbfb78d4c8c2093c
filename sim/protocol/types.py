"""The values that all protocol modules share: votes, certificates, blocks and epoch parameters.

This module also defines the canonical byte encoding that validators sign and hash.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field, fields
from typing import Any, Final, NamedTuple, TypeAlias

ValidatorId: TypeAlias = int
"""A validator's index, which is never reused. Bit `i` of a bitmap stands for validator `i`."""

BlockId: TypeAlias = bytes
"""The SHA-256 (32 bytes) of a block's canonical encoding, which excludes signatures."""

WEIGHT_UNIT = 10**9
"""A validator's weight is floor(WEIGHT_UNIT x its share)."""


_NUMBERS: Final[dict[int, bytes]] = {}
_NUMBERS_KEPT = 1 << 16
"""Size of the cache of encoded integers. Ledger states mostly repeat the same few thousand."""


def canonical(*parts: object) -> bytes:
    """Encode nested tuples of int, bytes, str, None unambiguously (tag, length, content)."""
    out: list[bytes] = []
    _encode(parts, out)
    return b"".join(out)


new_tuple: Final = tuple.__new__
"""Builds a named tuple from its class and a tuple of all fields, twice as fast as the class."""


_SHORT: Final = 64
_TUPLE_HEADS: Final = [b"t" + size.to_bytes(4, "big") for size in range(_SHORT)]
_BYTES_HEADS: Final = [b"b" + size.to_bytes(4, "big") for size in range(_SHORT)]


def _encode(values: tuple[Any, ...], out: list[bytes]) -> None:
    """Append the canonical, type-tagged encoding of a tuple to `out`, or raise TypeError."""
    size = len(values)
    out.append(_TUPLE_HEADS[size] if size < _SHORT else b"t" + size.to_bytes(4, "big"))
    for value in values:
        kind = type(value)
        if kind is int:
            number: int = value
            if 0 <= number < len(_SMALL):
                out.append(_SMALL[number])
            else:
                out.append(_NUMBERS.get(value) or _encode_number(number))
        elif kind is bytes:
            size = len(value)
            out.append(_BYTES_HEADS[size] if size < _SHORT else b"b" + size.to_bytes(4, "big"))
            out.append(value)
        elif isinstance(value, tuple):
            _encode(value, out)
        elif value is None:
            out.append(b"n")
        elif kind is str:
            text = value.encode()
            out.append(b"s" + len(text).to_bytes(4, "big") + text)
        elif isinstance(value, int):
            out.append(_encode_number(int(value)))
        else:
            raise TypeError(f"no canonical bytes for {kind.__name__}")


def _encode_number(value: int) -> bytes:
    """Return an integer's canonical encoding, and cache it while there is room."""
    body = value.to_bytes((value.bit_length() + 8) // 8, "big", signed=True)
    encoded = b"i" + len(body).to_bytes(4, "big") + body
    if len(_NUMBERS) < _NUMBERS_KEPT:
        _NUMBERS[value] = encoded
    return encoded


_SMALL: Final = [_encode_number(number) for number in range(256)]


def digest(*parts: object) -> bytes:
    """Return the SHA-256 (32 bytes) of the canonical encoding of `parts`."""
    return hashlib.sha256(canonical(*parts)).digest()


class PayloadRef(NamedTuple):
    """A batch: the transactions `first` to `last` inclusive that entered at one validator."""

    gateway: int
    first: int
    last: int
    size_bytes: int

    @property
    def tx_count(self) -> int:
        return self.last - self.first + 1


class CertificateRef(NamedTuple):
    """Identifies a certificate without carrying its signatures."""

    epoch: int
    view: int
    block: BlockId


class Vote(NamedTuple):
    """One validator's signed vote. The signature covers (epoch, view, block)."""

    epoch: int
    view: int
    block: BlockId
    voter: ValidatorId
    signature: bytes = b""

    def signed_bytes(self) -> bytes:
        return canonical("vote", self.epoch, self.view, self.block)


class QC(NamedTuple):
    """A quorum certificate: a bitmap of signers, and their signatures in ascending signer order.

    A root certificate has view 0 and no signers. It stands for the epoch proof that made its block
    the root of the epoch, and is valid only for a validator that holds that proof.
    """

    epoch: int
    view: int
    block: BlockId
    signers: int
    signatures: tuple[bytes, ...] = ()

    @property
    def ref(self) -> CertificateRef:
        return CertificateRef(self.epoch, self.view, self.block)

    def id(self) -> bytes:
        """Return a hash of the epoch, view, block and signers. It excludes the signatures."""
        return digest("qc", self.epoch, self.view, self.block, self.signers)


class Timeout(NamedTuple):
    """One validator's signed timeout. The signature covers the epoch, view and highest QC."""

    epoch: int
    view: int
    high_qc_view: int
    high_qc_block: BlockId
    signer: ValidatorId
    signature: bytes = b""

    def signed_bytes(self) -> bytes:
        return canonical("timeout", self.epoch, self.view, self.high_qc_view, self.high_qc_block)


@dataclass(frozen=True, slots=True)
class TC:
    """A timeout certificate. It keeps each signer's own timeout, so that offences stay provable."""

    epoch: int
    view: int
    timeouts: tuple[Timeout, ...]
    """The timeouts, in ascending signer order."""
    high_qc_view: int = field(init=False, compare=False)
    """The highest QC view that any signer reports, or -1 if there are no signers."""

    def __post_init__(self) -> None:
        highest = max((t.high_qc_view for t in self.timeouts), default=-1)
        object.__setattr__(self, "high_qc_view", highest)

    def id(self) -> bytes:
        return digest("tc", self.epoch, self.view, tuple(tuple(t[:5]) for t in self.timeouts))


class Operation(NamedTuple):
    """A stake operation, the only kind of transaction that changes validators' accounts.

    `kind` is register, top_up, unbond or unjail. `amount` is in stake units, and is 0 for unjail.
    `nonce` ensures that each operation is applied only once.
    """

    kind: str
    validator: ValidatorId
    amount: int
    nonce: int
    signature: bytes = b""

    def signed_bytes(self) -> bytes:
        return canonical("operation", self.kind, self.validator, self.amount, self.nonce)


class Header(NamedTuple):
    """A proposer's signed statement that `block` is its proposal for a view. Its size is fixed."""

    epoch: int
    view: int
    block: BlockId
    proposer: ValidatorId
    signature: bytes = b""

    def signed_bytes(self) -> bytes:
        return canonical("block", self.epoch, self.view, self.block)


@dataclass(frozen=True, slots=True)
class Outline:
    """The fields from which a block's id is computed. It holds no signature and no other block.

    A vote names only an id. The outline proves which certificates the block with that id carried.
    """

    epoch: int
    view: int
    height: int
    proposer: ValidatorId
    parent: BlockId
    justify: QC
    tc: TC | None
    body: bytes
    """The canonical encodings of the four items of `Block.body`, one after the other."""
    id: BlockId = field(init=False)

    def __post_init__(self) -> None:
        # None is encoded as one byte, so the last four bytes stand where the body belongs.
        head = canonical("block", (*_head(self), None, None, None, None))[:-4]
        object.__setattr__(self, "id", hashlib.sha256(head + self.body).digest())


@dataclass(frozen=True, slots=True)
class Evidence:
    """Signed statements that convict `offender`. Evidence holds no block, so it cannot nest.

    The content depends on `kind`:

    - double_vote: `votes` are two votes for different blocks in one view.
    - double_proposal: `headers` name two different blocks of one proposer in one view.
    - stale_timeout: `votes[0]` is for the block `voted`, and `timeout` is of that view or a later
      one but names a lower QC than the block carries.
    - tc_rule: `votes[0]` is for the block `voted`, which lacks a required TC or carries a lower QC
      than its TC names.
    """

    kind: str
    offender: ValidatorId
    epoch: int
    view: int
    votes: tuple[Vote, ...] = ()
    voted: Outline | None = None
    timeout: Timeout | None = None
    headers: tuple[Header, ...] = ()

    def key(self) -> tuple[str, int, int, int]:
        """Return (kind, offender, epoch, view), by which each offence is punished only once."""
        return (self.kind, self.offender, self.epoch, self.view)


@dataclass(frozen=True, slots=True)
class Block:
    """A block. Its `id` is computed from its content, so it cannot claim another block's id."""

    epoch: int
    view: int
    height: int
    proposer: ValidatorId
    parent: BlockId
    justify: QC
    tc: TC | None = None
    payload: tuple[PayloadRef, ...] = ()
    operations: tuple[Operation, ...] = ()
    attendance: tuple[Vote, ...] = ()
    """The late votes that this block credits. Their signatures count towards its size."""
    evidence: tuple[Evidence, ...] = ()
    signature: bytes = field(default=b"", compare=False)
    """The proposer's signature over the header. The driver sets it; the id does not cover it."""
    others: tuple[BlockId, ...] = ()
    """Further parents, in protocols whose blocks form a DAG."""
    id: BlockId = field(init=False)
    place: bytes = field(init=False, compare=False, repr=False)
    """Epoch, view and proposer as one key. Different blocks with the same key are called twins."""

    def __post_init__(self) -> None:
        content = (*_head(self), *self.body())
        object.__setattr__(self, "id", digest("block", content, *self.others))
        object.__setattr__(self, "place", canonical(self.epoch, self.view, self.proposer))

    def body(self) -> tuple[Any, ...]:
        """Return the payload, operations, attendance and evidence as far as the id covers them."""
        return (
            self.payload,
            tuple(tuple(op[:4]) for op in self.operations),
            tuple([vote[:4] for vote in self.attendance]),
            tuple(e.key() for e in self.evidence),
        )

    @property
    def parents(self) -> tuple[BlockId, ...]:
        return (self.parent, *self.others)

    def signed_bytes(self) -> bytes:
        return canonical("block", self.epoch, self.view, self.id)

    def signed(self, signature: bytes) -> Block:
        """Return a copy of the block with the proposer's signature."""
        signed = Block.__new__(Block)
        # Copy field by field, because `replace` would needlessly recompute the id.
        for name in _FIELDS:
            object.__setattr__(signed, name, getattr(self, name))
        object.__setattr__(signed, "signature", signature)
        return signed


_FIELDS = tuple(each.name for each in fields(Block))


def _head(block: Block | Outline) -> tuple[Any, ...]:
    """Return the fields that a block's id covers besides its body."""
    tc = None if block.tc is None else block.tc.id()
    place = (block.epoch, block.view, block.height, block.proposer)
    return (*place, block.parent, block.justify.id(), tc)


class WeightTable(NamedTuple):
    """Integer voting weights by validator, 0 for non-members, and their total."""

    weights: tuple[int, ...]
    total: int


@dataclass(frozen=True, slots=True)
class EpochParameters:
    """The parameters fixed ("pinned") for an epoch. They alone validate its certificates."""

    epoch: int
    root: BlockId
    root_height: int
    weights: WeightTable
    level: int
    """The quorum level: an index into `QuorumParameters.levels_ppm`."""
    quorum: int
    """The minimum weight of a certificate: ceil(q W), for quorum share q and total weight W."""
    join: int
    """The weight of timeouts above which other validators join in: W - quorum."""
    beacon: bytes
    """The seed of the leader schedule; see `Ledger.beacon`."""
    draw_weights: WeightTable | None = None
    """The previous epoch's weights, if the leaders are drawn by those."""
    memo: dict[Any, Any] = field(default_factory=dict, compare=False, repr=False)
    """A cache of leaders and validation results. They are pure, so validators can share it."""


class EpochProof(NamedTuple):
    """The proof that a block closed an epoch: a 2-chain of that epoch at or above the block.

    `path` leads from the root's child to the second block of the 2-chain. Its last block is one
    view above its parent, which is the root itself if `path` has one block, and carries the
    parent's certificate. `qc` certifies the last block. A path is needed because timeouts may leave
    only a later 2-chain of tail blocks to commit the root; the blocks between supply the hash
    links.
    """

    root: Block
    path: tuple[Block, ...]
    qc: QC
