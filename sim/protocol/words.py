"""The messages of protocols written as `Rules`: signed messages, certificates and requests.

A word is a signed message, a phase is its class (such as Prepare), and a ballot is a vote. This
module defines the bytes that are signed, and `parts`, from which a message's size, cost and
signatures follow. It is never compiled, because authors subclass `Word`.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from types import UnionType
from typing import Any, ClassVar, NamedTuple, TypeAlias

from sim.protocol.types import Block, ValidatorId, digest
from sim.protocol.unchecked import Unchecked

NIL = b""
"""The value of a ballot for no block. `Rules.high` ignores certificates of this value."""
YES = b"yes"
"""The value of a signed message that conveys only its phase and view."""
FARTHEST = 1 << 60
"""The exclusive upper limit of views and heights, so that they fit into result tables."""
DEEPEST = 8
"""The number of levels to which signed messages and tuples may be nested in a signed message."""
_SHARED_PARTS = 64
"""The most parts of an aggregable value. It bounds the work of comparing an attacker's values."""


class _WordFields(NamedTuple):
    view: int
    height: int
    value: Any
    by: ValidatorId
    proof: tuple[Any, ...] = ()
    """Attached certificates and signed messages, which this message's signature does not cover."""
    signature: bytes = b""


class Word(_WordFields):
    """A signed message. Each subclass is a phase, whose name is the message kind in tables."""

    __slots__ = ()
    holds: ClassVar[Any] = bytes
    """The value's type: bytes, int, None, Certificate, a phase, or tuples and unions of them."""
    durable: ClassVar[Unchecked[bool]] = True
    """Whether a validator still knows after a restart that it has sent this message."""
    counts_as: ClassVar[Phase | None] = None
    """For a proposal, the ballot phase in which its signature also counts as a vote for it."""
    max_bytes: ClassVar[Unchecked[int]] = 0
    """Raises the protocol's limit on the size of a signed message to this many bytes."""

    def signed_bytes(self) -> bytes:
        """Return the bytes that the signature covers: phase, view, height and value."""
        value = _content(self.value)
        content = value if type(self.value) in (bytes, Block) else digest(value)
        return _bytes_to_sign(self.counts_as or type(self), self.view, self.height, content)

    def signed(self, signature: bytes) -> Word:
        """Return a copy of this message with the given signature."""
        return tuple.__new__(type(self), (*self[:5], signature))


class Ballot(Word):
    """A vote. Its value is bytes, usually the id of a block.

    The rules are applied once a quorum has voted, or after every ballot if they use `f` or `n`.
    `Rules.thresholds_of` can state other weights.
    """

    exclusive: ClassVar[bool] = True
    """Whether only one block per view and height can be certified. `explore` warns of a second."""


class BlockWord(Word):
    """A signed message with a block. `Rules.propose` sends it, and `Rules.proposal` reads it."""

    holds = Block
    fresh: ClassVar[Unchecked[bool]] = True
    """Whether the block must be the sender's own and of this view. If not, it may be older."""


Phase: TypeAlias = type[Word]


class Certificate(NamedTuple):
    """The signatures of a quorum on one value. The genesis certificate has no signers."""

    phase: Phase
    view: int
    height: int
    value: bytes
    signers: int = 0
    signatures: tuple[bytes, ...] = ()
    """The signatures, in ascending signer order."""

    def signed_bytes(self) -> bytes:
        return _bytes_to_sign(self.phase, self.view, self.height, self.value)


class Missing(NamedTuple):
    """A stalled validator's request for the signed messages that it has not received."""

    view: int
    height: int
    """The height of the requester's last final block, whose view is `view`."""
    heard: tuple[tuple[Phase, int, int, int, int], ...]
    """What it has received, as (phase, view, height, bitmap of senders, number of certificates)."""
    of_others: bool
    """Whether the receiver should send all signed messages that it holds, or only its own."""


class Again(NamedTuple):
    """The reply to `Missing`: signed messages, with certificates replacing the votes they cover."""

    proof: tuple[Any, ...]


def _bytes_to_sign(phase: Phase, view: int, height: int, value: bytes) -> bytes:
    return f"word {phase.__name__} {view} {height} ".encode() + value


def _content(value: Any) -> Any:
    """Return a value without signatures, in a form that has a canonical encoding."""
    if isinstance(value, Block):
        return value.id
    if isinstance(value, Word):
        return ("word", value.by, value.signed_bytes())
    if isinstance(value, Certificate):
        return ("certificate", value.signed_bytes())
    return tuple(map(_content, value)) if isinstance(value, tuple) else value


def parts(message: Any) -> list[Any]:
    """Return a message, then the signed messages, certificates, blocks and values inside it.

    An object that occurs repeatedly is opened only once.
    """
    found = [message]
    opened = set[int]()
    for part in found:
        if isinstance(part, tuple) and type(part) is not Certificate and id(part) not in opened:
            opened.add(id(part))
            found += (part.value, *part.proof) if isinstance(part, Word) else part
    return found


def aggregable_groups(items: tuple[Any, ...]) -> list[list[Word]]:
    """Return the groups of two or more signed messages among `items` that differ only in signer.

    A scheme that aggregates sends and verifies such a group as one statement with one signature.
    """
    groups: dict[tuple[Any, ...], dict[ValidatorId, Word]] = {}
    for item in items:
        if isinstance(item, Word) and item.by >= 0 and (value := _flatten(item.value)):
            statement = (type(item), item.view, item.height, value)
            groups.setdefault(statement, {}).setdefault(item.by, item)
    return [list(group.values()) for group in groups.values() if len(group) > 1]


def _flatten(value: Any) -> tuple[Any, ...]:
    """Return what a signature covers of a value, or nothing if it is large or has signed parts."""
    found: list[Any] = []
    waiting = [value]
    for part in waiting:
        if type(part) is tuple and len(waiting) + len(part) <= _SHARED_PARTS:
            found.append((len(part),))
            waiting += part
        elif type(part) is Certificate:
            found.append((part.phase, part.view, part.height, part.value))
        elif part is None or isinstance(part, (int, bytes)):
            found.append(part)
        else:
            return ()
    return tuple(found)


def is_too_deep(message: Word) -> bool:
    """Return whether signed messages and tuples are nested in more than `DEEPEST` levels."""
    level: Iterable[Any] = (message,)
    for _ in range(DEEPEST):
        level = {
            id(part): part
            for each in level
            for part in ((each.value, *each.proof) if isinstance(each, Word) else each)
            if isinstance(part, tuple) and type(part) is not Certificate
        }.values()
        if not level:
            return False
    return True


def fits(value: Any, holds: Any) -> bool:
    """Return whether a value has the type that a class of messages declares in `holds`."""
    if type(value) is holds or (value is None and holds is None):
        return True
    # `typing.get_origin` and `get_args` would take most of the time of this function.
    if type(holds) is UnionType:
        return any(fits(value, kind) for kind in holds.__args__)
    if type(value) is not tuple or getattr(holds, "__origin__", None) is not tuple:
        return False
    kinds = holds.__args__
    if kinds[-1] is Ellipsis:
        kinds = kinds[:1] * len(value)
    return len(kinds) == len(value) and all(map(fits, value, kinds))


def without_proofs(value: Any) -> Any:
    """Return a value with the attached proofs removed from the signed messages in it."""
    if isinstance(value, Word):
        return value._replace(proof=())
    return tuple(map(without_proofs, value)) if type(value) is tuple else value


def phases_of(protocol: type) -> tuple[Phase, ...]:
    """Return the message classes (phases) in the modules of a protocol and its base classes."""
    names = [vars(sys.modules[each.__module__]) for each in protocol.__mro__]
    classes = [each for known in names for each in known.values() if isinstance(each, type)]
    return tuple({c: None for c in classes if issubclass(c, Word) and c.__module__ != __name__})
