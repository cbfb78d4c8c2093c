"""Encode the messages of a `Rules` protocol, in a format derived from its message classes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from types import NoneType, UnionType
from typing import Any, get_args, get_origin

from sim.live.codec import (
    BITMAP,
    BLOCK,
    MAX_BODY_BYTES,
    MESSAGE,
    NUMBER,
    SIGNATURE,
    ByteReader,
    Codec,
    Malformed,
    at_most,
    kind_in,
    many,
    one_of,
    record,
)
from sim.protocol.types import Block, PayloadRef
from sim.protocol.words import DEEPEST, Again, Certificate, Missing, Phase, fits

_BYTES = at_most(MAX_BODY_BYTES, 4)


def _adapt(shape: Codec, out: Callable[[Any], Any], back: Callable[[Any], Any]) -> Codec:
    """Return a codec that converts with `out` before `shape` writes, and `back` after it reads."""
    return Codec(
        lambda value, to, depth: shape.write(out(value), to, depth),
        lambda source, depth: back(shape.read(source, depth)),
    )


def _tuple(*shapes: Codec) -> Codec:
    """Return a codec for a tuple of fixed length."""

    def write(value: Any, out: bytearray, depth: int) -> None:
        for shape, item in zip(shapes, value, strict=True):
            shape.write(item, out, depth)

    return Codec(write, lambda source, depth: tuple([s.read(source, depth) for s in shapes]))


def _either(kinds: Sequence[Any], shape_of: Callable[[Any], Codec]) -> Codec:
    """Return a codec for a value of one of `kinds`, preceded by the index of its type.

    The type `object` matches any value.
    """

    def write(value: Any, out: bytearray, depth: int) -> None:
        for place, kind in enumerate(kinds):
            if (
                type(value) is kind
                or kind is object
                or (type(kind) is not type and fits(value, kind))
            ):
                out.append(place)
                return shape_of(kind).write(value, out, depth + 1)
        raise Malformed("unknown_kind")

    def read(source: ByteReader, depth: int) -> Any:
        if (place := source.number(1)) >= len(kinds):
            raise Malformed("unknown_kind")
        if depth > 2 * DEEPEST:
            raise Malformed("too_deep")
        return shape_of(kinds[place]).read(source, depth + 1)

    return Codec(write, read)


_WHOLE = _adapt(
    at_most(255, 1),
    lambda value: value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True),
    lambda body: int.from_bytes(body, "big", signed=True),
)
_NOTHING = Codec(lambda value, out, depth: None, lambda source, depth: None)


def word_kind_in(start: bytes, phases: tuple[Phase, ...]) -> type:
    """Return the type of the message whose encoding begins with `start`. Raises Malformed."""
    kinds = (*phases, Missing, Again)
    return kinds[start[0]] if start[0] < len(kinds) else kind_in(start[1:])


def codec_of(phases: tuple[Phase, ...]) -> Codec:
    """Return the codec for all messages of a protocol. It decodes only well-typed values."""
    phase = one_of(phases)
    flag = one_of((False, True))

    @cache
    def shape_of(holds: Any) -> Codec:
        if holds in known:
            return known[holds]
        if holds in phases:
            return record(holds, value=shape_of(holds.holds), proof=proof)
        kinds = get_args(holds)
        if get_origin(holds) is UnionType:
            return _either(kinds, shape_of)
        if get_origin(holds) is not tuple:
            raise TypeError(f"cannot send a Word with a value of type {holds}")
        return many(shape_of(kinds[0])) if kinds[-1] is Ellipsis else _tuple(*map(shape_of, kinds))

    proof = many(_either((Certificate, *phases), shape_of))
    signed = {"signers": BITMAP, "signatures": many(SIGNATURE)}
    heard = many(_tuple(phase, NUMBER, NUMBER, BITMAP, NUMBER))
    known: dict[Any, Codec] = {
        bytes: _BYTES,
        int: _WHOLE,
        bool: flag,
        None: _NOTHING,
        NoneType: _NOTHING,
        Block: BLOCK,
        PayloadRef: record(PayloadRef),
        Certificate: record(Certificate, phase=phase, value=_BYTES, **signed),
        Missing: record(Missing, heard=heard, of_others=flag),
        Again: record(Again, proof=proof),
        object: MESSAGE,
    }
    return _either((*phases, Missing, Again, object), shape_of)
