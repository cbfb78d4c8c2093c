"""Encode and decode the main protocol's messages, and refuse malformed input with a reason.

A decoded message is well-formed, so its signatures can be listed and the validator can examine it,
but it need not be valid. Block ids are recomputed rather than read. Numbers are unsigned and
big-endian, and every value of variable length is preceded by its length. No value has two
encodings, so equal messages are equal bytes.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from io import BytesIO
from typing import Any, NamedTuple

from sim.protocol.effects import PersistentState
from sim.protocol.evidence import KINDS as OFFENCES
from sim.protocol.messages import (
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
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.state_sync.messages import (
    LARGEST_CHUNK_BYTES,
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
    CertificateRef,
    EpochProof,
    Evidence,
    Header,
    Operation,
    Outline,
    PayloadRef,
    Timeout,
    Vote,
)
from sim.world.crypto.suites import SIGNATURE_BYTES

OPERATIONS = ("register", "top_up", "unbond", "unjail")
"""The kinds of sim.protocol.types.Operation, in the order of their codes."""
MAX_ITEMS = 65_536
"""The longest list in a message. `sim.protocol.limits` has the tighter limits of a network."""
MAX_BITMAP_BYTES = 128
"""Enough for 1,024 validators."""
MAX_BODY_BYTES = 1 << 27
"""The longest string of bytes, such as the body of a block's outline."""
_ID_BYTES = 32


class Malformed(ValueError):
    """Input that is not a message, or a message that cannot be encoded.

    `reason` is one of truncated, trailing, unknown_kind, out_of_range, too_long, too_many,
    too_deep, not_canonical, signature_count, id_length, empty_path and mixed_views. Sockets add
    too_large, part_too_large, empty, wrong_greeting, forged_greeting and crowded.
    """

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class ByteReader(BytesIO):
    """Bytes that are read once, from front to back."""

    def take(self, count: int) -> bytes:
        """Return the next `count` bytes. Raises Malformed if there are fewer."""
        taken = self.read(count)
        if len(taken) < count:
            raise Malformed("truncated")
        return taken

    def number(self, width_bytes: int) -> int:
        return int.from_bytes(self.take(width_bytes), "big")


class Codec(NamedTuple):
    """How one kind of value is written and read; `depth` counts the signed messages around it."""

    write: Callable[[Any, bytearray, int], None]
    read: Callable[[ByteReader, int], Any]


def _write_number(value: int, out: bytearray, depth: int) -> None:
    """Append an unsigned 64-bit big-endian integer, or raise Malformed if it is out of range."""
    try:
        out += value.to_bytes(8, "big")
    except OverflowError:
        raise Malformed("out_of_range") from None


def _write_id(value: bytes, out: bytearray, depth: int) -> None:
    """Append a fixed-length id, or raise Malformed if its length is wrong."""
    if len(value) != _ID_BYTES:
        raise Malformed("id_length")
    out += value


def at_most(limit: int, width_bytes: int) -> Codec:
    """Return a codec for up to `limit` bytes, preceded by their length."""

    def write(value: bytes, out: bytearray, depth: int) -> None:
        if len(value) > limit:
            raise Malformed("too_long")
        out += len(value).to_bytes(width_bytes, "big") + value

    def read(source: ByteReader, depth: int) -> bytes:
        length = source.number(width_bytes)
        if length > limit:
            raise Malformed("too_long")
        return source.take(length)

    return Codec(write, read)


def one_of(names: tuple[Any, ...]) -> Codec:
    """Return a codec that writes one of `names` as its index."""

    def write(value: Any, out: bytearray, depth: int) -> None:
        if value not in names:
            raise Malformed("unknown_kind")
        out.append(names.index(value))

    def read(source: ByteReader, depth: int) -> Any:
        place = source.number(1)
        if place >= len(names):
            raise Malformed("unknown_kind")
        return names[place]

    return Codec(write, read)


def optional(shape: Codec, nothing: Any = None) -> Codec:
    """Return a codec that writes `nothing` as 0, and any other value as 1 and its encoding."""

    def write(value: Any, out: bytearray, depth: int) -> None:
        out.append(value != nothing)
        if value != nothing:
            shape.write(value, out, depth)

    def read(source: ByteReader, depth: int) -> Any:
        flag = source.number(1)
        if flag > 1:
            raise Malformed("not_canonical")
        return shape.read(source, depth) if flag else nothing

    return Codec(write, read)


def many(shape: Codec) -> Codec:
    """Return a codec for a tuple, preceded by its length."""

    def write(value: tuple[Any, ...], out: bytearray, depth: int) -> None:
        if len(value) > MAX_ITEMS:
            raise Malformed("too_many")
        out += len(value).to_bytes(4, "big")
        for item in value:
            shape.write(item, out, depth)

    def read(source: ByteReader, depth: int) -> tuple[Any, ...]:
        count = source.number(4)
        if count > MAX_ITEMS:
            raise Malformed("too_many")
        return tuple([shape.read(source, depth) for _ in range(count)])

    return Codec(write, read)


def checked(shape: Codec, reason: str, holds: Callable[[Any], object]) -> Codec:
    """Return a codec that raises Malformed(reason) for values for which `holds` is false."""

    def write(value: Any, out: bytearray, depth: int) -> None:
        shape.write(value, out, depth)
        if not holds(value):
            raise Malformed(reason)

    def read(source: ByteReader, depth: int) -> Any:
        value = shape.read(source, depth)
        if not holds(value):
            raise Malformed(reason)
        return value

    return Codec(write, read)


def record(make: Callable[..., Any], **shapes: Codec) -> Codec:
    """Return a codec for the fields that `make` takes, in their order and without their names.

    `shapes` gives the codecs of the fields that are neither numbers nor the `signature`. Raises
    TypeError for a field that `make` does not take.
    """
    taken = tuple(inspect.signature(make).parameters)
    if not shapes.keys() <= set(taken):
        raise TypeError(f"{make.__name__} takes {', '.join(taken)}, not {', '.join(shapes)}")
    shapes = {"signature": SIGNATURE, **shapes}
    fields = [(name, shapes.get(name, NUMBER)) for name in taken]

    def write(value: Any, out: bytearray, depth: int) -> None:
        for name, shape in fields:
            shape.write(getattr(value, name), out, depth)

    return Codec(
        write, lambda source, depth: make(*[shape.read(source, depth) for _, shape in fields])
    )


NUMBER = Codec(_write_number, lambda source, depth: source.number(8))
ID = Codec(_write_id, lambda source, depth: source.take(_ID_BYTES))
SIGNATURE = at_most(SIGNATURE_BYTES, 2)
"""A modelled signature is empty or a short marker."""
_BITMAP_BYTES = at_most(MAX_BITMAP_BYTES, 1)


def _write_bitmap(value: int, out: bytearray, depth: int) -> None:
    """Append a bitmap as a big-endian byte string without leading zeros."""
    if value < 0:
        raise Malformed("out_of_range")
    _BITMAP_BYTES.write(value.to_bytes((value.bit_length() + 7) // 8, "big"), out, depth)


def _read_bitmap(source: ByteReader, depth: int) -> int:
    """Read a bitmap, and raise Malformed if it has a leading zero byte."""
    body = _BITMAP_BYTES.read(source, depth)
    if body[:1] == b"\0":
        raise Malformed("not_canonical")
    return int.from_bytes(body, "big")


_CHUNK_BYTES = at_most(LARGEST_CHUNK_BYTES, 4)


def _write_filler(size_bytes: int, out: bytearray, depth: int) -> None:
    """Write zeros in place of the application's state, of which only the size is modelled."""
    if not 0 <= size_bytes <= LARGEST_CHUNK_BYTES:
        raise Malformed("out_of_range")
    _CHUNK_BYTES.write(bytes(size_bytes), out, depth)


def _read_filler(source: ByteReader, depth: int) -> int:
    """Read padding and return its length; raise Malformed unless all its bytes are zero."""
    filler = _CHUNK_BYTES.read(source, depth)
    if filler.count(0) != len(filler):
        raise Malformed("not_canonical")
    return len(filler)


BITMAP = Codec(_write_bitmap, _read_bitmap)
VOTE = record(Vote, block=ID)
TIMEOUT = record(Timeout, high_qc_block=ID)
OPERATION = record(Operation, kind=one_of(OPERATIONS))
CERTIFICATE = checked(
    record(QC, block=ID, signers=BITMAP, signatures=many(SIGNATURE)),
    "signature_count",
    lambda qc: len(qc.signatures) == qc.signers.bit_count(),
)
TIMEOUT_CERTIFICATE = checked(
    record(TC, timeouts=many(TIMEOUT)),
    "mixed_views",
    lambda tc: all((each.epoch, each.view) == (tc.epoch, tc.view) for each in tc.timeouts),
)
_NO_SIGNATURES = checked(many(SIGNATURE), "signature_count", lambda signatures: not signatures)
_OUTLINE = record(
    Outline,
    parent=ID,
    justify=record(QC, block=ID, signers=BITMAP, signatures=_NO_SIGNATURES),
    tc=optional(
        record(TC, timeouts=many(record(Timeout, high_qc_block=ID, signature=at_most(0, 1))))
    ),
    body=at_most(MAX_BODY_BYTES, 4),
)
EVIDENCE = record(
    Evidence,
    kind=one_of(OFFENCES),
    votes=many(VOTE),
    voted=optional(_OUTLINE),
    timeout=optional(TIMEOUT),
    headers=many(record(Header, block=ID)),
)
BLOCK = record(
    Block,
    parent=ID,
    justify=CERTIFICATE,
    tc=optional(TIMEOUT_CERTIFICATE),
    payload=many(record(PayloadRef)),
    operations=many(OPERATION),
    attendance=many(VOTE),
    evidence=many(EVIDENCE),
    others=many(ID),
)
PROOF = record(
    EpochProof, root=BLOCK, path=checked(many(BLOCK), "empty_path", bool), qc=CERTIFICATE
)
STATE = record(
    PersistentState,
    high_qc=CERTIFICATE,
    high_tc=optional(TIMEOUT_CERTIFICATE),
    last_timeout=optional(TIMEOUT),
    voted_payload=many(record(PayloadRef)),
)

_SHAPES: dict[type, dict[str, Codec]] = {
    Proposal: {"block": BLOCK},
    VoteMessage: {"vote": VOTE},
    TimeoutMessage: {"timeout": TIMEOUT},
    TimeoutCertificateMessage: {"tc": TIMEOUT_CERTIFICATE},
    CertificateRequest: {"ref": record(CertificateRef, block=optional(ID, b""))},
    CertificateResponse: {"certificate": CERTIFICATE},
    EpochProofMessage: {"proof": PROOF},
    LateVotes: {"votes": many(VOTE)},
    EvidenceMessage: {"evidence": EVIDENCE},
    OperationMessage: {"operation": OPERATION},
    BlocksRequest: {"wanted": optional(ID, b"")},
    BlocksResponse: {
        "blocks": many(BLOCK),
        "proof": optional(PROOF),
        "certificate": optional(CERTIFICATE),
    },
    SnapshotRequest: {},
    SnapshotOffer: {
        "epochs": many(ID),
        "checkpoints": many(record(Checkpoint, block=ID, chunks=many(ID))),
    },
    ChunkRequest: {},
    Chunk: {
        "request": record(ChunkRequest),
        "data": _CHUNK_BYTES,
        "filler_bytes": Codec(_write_filler, _read_filler),
        "block": optional(BLOCK),
        "certificate": optional(CERTIFICATE),
        "proof": optional(PROOF),
    },
}
"""A message's position in this map is its type code on the wire."""
_KINDS = tuple(_SHAPES)
_CODES = {kind: code for code, kind in enumerate(_KINDS)}
_MESSAGES = [record(kind, **shapes) for kind, shapes in _SHAPES.items()]


def _write_message(message: Message, out: bytearray, depth: int) -> None:
    """Append a message: one byte for its type, then its fields."""
    code = _CODES[type(message)]
    out.append(code)
    _MESSAGES[code].write(message, out, depth)


def _read_message(source: ByteReader, depth: int) -> Any:
    """Read a type byte and the message after it; raise Malformed for an unknown type."""
    code = source.number(1)
    if code >= len(_MESSAGES):
        raise Malformed("unknown_kind")
    return _MESSAGES[code].read(source, depth)


MESSAGE = Codec(_write_message, _read_message)


def kind_in(start: bytes) -> type:
    """Return the type of the message whose encoding begins with `start`. Raises Malformed."""
    if start[0] >= len(_KINDS):
        raise Malformed("unknown_kind")
    return _KINDS[start[0]]


def encode(value: Any, shape: Codec = MESSAGE) -> bytes:
    """Encode a message or another value. Raises Malformed if the format cannot express it."""
    out = bytearray()
    shape.write(value, out, 0)
    return bytes(out)


def decode(data: bytes, shape: Codec = MESSAGE) -> Any:
    """Decode a value, such that `encode(decode(data)) == data`. Raises Malformed otherwise."""
    source = ByteReader(data)
    value = shape.read(source, 0)
    if source.read(1):
        raise Malformed("trailing")
    return value
