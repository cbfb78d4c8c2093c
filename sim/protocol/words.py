"""What protocols that are written as `Rules` send: words, their certificates, and repairs.

Owns their shapes, the bytes that are signed, and `parts`, from which size, cost and signatures of a
message follow. Never compiled, for authors subclass these.
"""

from __future__ import annotations

import sys
from types import UnionType
from typing import Any, ClassVar, NamedTuple, TypeAlias, get_args, get_origin

from sim.protocol.types import Block, ValidatorId, digest

NIL = b""
"""The value of a ballot for no block. `Rules.high` passes over its certificates."""
YES = b"yes"
"""The value of a word that says nothing but its phase and view."""
FARTHEST = 1 << 60
"""Views and heights lie below this, so that tables can hold them."""


class _WordFields(NamedTuple):
    view: int
    height: int
    value: Any
    by: ValidatorId
    proof: tuple[Any, ...] = ()
    """Certificates and words that come along. They speak for themselves, and are not signed."""
    signature: bytes = b""


class Word(_WordFields):
    """A signed statement. Each subclass is a phase, and its name a kind of message in tables."""

    __slots__ = ()
    holds: ClassVar[Any] = bytes
    """Type of the value: bytes, int, None, Certificate, a phase, and tuples and unions of them."""
    durable: ClassVar[bool] = True
    """Whether a validator remembers after a restart that it has said it."""
    counts_as: ClassVar[Phase | None] = None
    """Of a proposal: the ballot for its block that its signature is as well."""

    def signed_bytes(self) -> bytes:
        value = _content(self.value)
        said = value if type(self.value) in (bytes, Block) else digest(value)
        return _statement(self.counts_as or type(self), self.view, self.height, said)

    def signed(self, signature: bytes) -> Word:
        """Copy the word with a signature."""
        return tuple.__new__(type(self), (*self[:5], signature))


class Ballot(Word):
    """A vote: its value is bytes, mostly the id of a block.

    Rules are applied when a quorum has voted, and after each ballot only if they use `f` or `n`.
    """


class BlockWord(Word):
    """A word that holds a block: `Rules.propose` says it, and `Rules.proposal` reads it."""

    holds = Block
    fresh: ClassVar[bool] = True
    """Whether the block has to be its speaker's own, of the word's view; else it may be older."""


Phase: TypeAlias = type[Word]


class Certificate(NamedTuple):
    """The signatures of a quorum under one value. That of the first block has no signers."""

    phase: Phase
    view: int
    height: int
    value: bytes
    signers: int = 0
    signatures: tuple[bytes, ...] = ()
    """In ascending order of the signers."""

    def signed_bytes(self) -> bytes:
        return _statement(self.phase, self.view, self.height, self.value)


class Missing(NamedTuple):
    """A request of a validator that stands still, for what it has not heard."""

    view: int
    height: int
    """Both of its last final block."""
    heard: tuple[tuple[Phase, int, int, int, int], ...]
    """Phase, view, height, the bitmap of those whom it has heard, the number of certificates."""
    of_others: bool
    """Whether the receiver is asked for all that it has heard, or only for what it has said."""


class Again(NamedTuple):
    """The answer to `Missing`: words, and certificates in place of the ballots in them."""

    proof: tuple[Any, ...]


def _statement(phase: Phase, view: int, height: int, value: bytes) -> bytes:
    return f"word {phase.__name__} {view} {height} ".encode() + value


def _content(value: Any) -> Any:
    """Return a value without signatures, in a form that has canonical bytes."""
    if isinstance(value, Block):
        return value.id
    if isinstance(value, Word):
        return ("word", value.by, value.signed_bytes())
    if isinstance(value, Certificate):
        return ("certificate", value.signed_bytes())
    return tuple(map(_content, value)) if isinstance(value, tuple) else value


def parts(message: Any) -> list[Any]:
    """Return all that a message holds, itself first: words, certificates, blocks, plain values."""
    found = [message]
    for part in found:
        if isinstance(part, Word):
            found += (part.value, *part.proof)
        elif isinstance(part, tuple) and type(part) is not Certificate:
            found += part
    return found


def fits(value: Any, holds: Any) -> bool:
    """Return whether a value has the type that a phase `holds`."""
    if type(value) is holds or (value is None and holds is None):
        return True
    kinds = get_args(holds)
    if get_origin(holds) is UnionType:
        return any(fits(value, kind) for kind in kinds)
    if get_origin(holds) is not tuple or type(value) is not tuple:
        return False
    if kinds[-1] is Ellipsis:
        kinds = kinds[:1] * len(value)
    return len(kinds) == len(value) and all(map(fits, value, kinds))


def without_proofs(value: Any) -> Any:
    """Return a value whose words have left behind what came along with them."""
    if isinstance(value, Word):
        return value._replace(proof=())
    return tuple(map(without_proofs, value)) if type(value) is tuple else value


def phases_of(protocol: type) -> tuple[Phase, ...]:
    """Return the phases that the files of a protocol and of its base classes name."""
    names = [vars(sys.modules[each.__module__]) for each in protocol.__mro__]
    classes = [each for known in names for each in known.values() if isinstance(each, type)]
    return tuple({c: None for c in classes if issubclass(c, Word) and c.__module__ != __name__})
