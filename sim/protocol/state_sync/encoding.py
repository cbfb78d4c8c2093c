"""Convert the protocol's state to bytes and back, whichever fields that state has.

A value is an integer, a flag, bytes, text, None, a tuple of values, or a class listed in `tags`.
Equal values have equal bytes, so all validators compute the same digests for a snapshot. Fields of
a dataclass that its constructor or its comparison ignores are caches, and are left out.
"""

from __future__ import annotations

from dataclasses import fields, is_dataclass
from io import BytesIO
from typing import Any

from sim.protocol.state_sync.tags import CLASSES, TAGS
from sim.protocol.types import canonical

_TUPLE = ""
_FLAG = "?"


def encode(value: object) -> bytes:
    """Return the bytes of a value. Raises TypeError if it contains another type."""
    return canonical(_to_tagged(value))


def decode(data: bytes) -> Any:
    """Return the value that `encode` turned into `data`. Raises ValueError for other bytes."""
    try:
        return _from_tagged(_read(BytesIO(data))[0])
    except (LookupError, TypeError, AttributeError, RecursionError) as error:
        raise ValueError("the bytes are not an encoded state") from error


def _field_names(kind: Any) -> list[str]:
    """Return the names of the encoded fields of a dataclass or named tuple, in order."""
    if is_dataclass(kind):
        return [each.name for each in fields(kind) if each.init and each.compare]
    return list(kind._fields)


def _to_tagged(value: Any) -> Any:
    """Replace each container by a tuple that starts with the tag of its type."""
    kind = type(value)
    if kind is tuple:
        return (_TUPLE, *map(_to_tagged, value))
    if kind is bool:
        return (_FLAG, int(value))
    if kind in TAGS:
        return (TAGS[kind], *[_to_tagged(getattr(value, each)) for each in _field_names(kind)])
    if isinstance(value, tuple):
        raise TypeError(f"{kind.__name__} has no tag in sim.protocol.state_sync.tags")
    return value


def _from_tagged(value: Any) -> Any:
    """Rebuild a value from nested tuples whose first item names their type."""
    if type(value) is not tuple:
        return value
    name = value[0]
    items = [_from_tagged(item) for item in value[1:]]
    if name == _TUPLE:
        return tuple(items)
    if name == _FLAG:
        return bool(items[0])
    kind = CLASSES[name]
    return kind(**dict(zip(_field_names(kind), items, strict=True)))


def _read(source: BytesIO) -> Any:
    """Read one value in the format of `canonical`: a tag, a length and the content."""
    tag = source.read(1)
    if tag == b"n":
        return None
    size = int.from_bytes(source.read(4), "big")
    if tag == b"t":
        return tuple([_read(source) for _ in range(size)])
    body = source.read(size)
    if len(body) < size or tag not in (b"i", b"b", b"s"):
        raise ValueError("the bytes are not an encoded state")
    if tag == b"i":
        return int.from_bytes(body, "big", signed=True)
    return body if tag == b"b" else body.decode()
