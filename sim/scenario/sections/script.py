"""The rules of a scripted attack, which decide the fate of messages by phase, view and link.

A script is the key `lockstep.script`. `sim/docs/guide/find-bugs.md` is the guide, and
`sim.engine.validators.script` carries it out.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import lru_cache
from typing import Annotated, Any, Literal, TypeAlias

from sim.protocol.words import DEEPEST
from sim.settings.fields import Count, Marker, settings
from sim.settings.quantities import QuantityError

FALSIFYING = ("replace", "send")
"""The actions that only a Byzantine validator can take."""
MAIN_PHASES = ("Proposal", "Vote", "Timeout")
"""The messages of the main protocol that a rule can name."""
REQUESTS = ("BlocksRequest", "BlocksResponse", "Missing", "Again")
"""The messages without a view that a rule can name, by which validators catch up."""
NEVER = 1 << 60
_VIEW = (
    r"(?:view (?P<view>\d{1,9})|(?P<back>this|the previous) view)"
    r"(?: (?:at )?height (?P<height>\d{1,9}))?(?: by (?P<by>\d{1,9}))?"
)
_UNNAMED_VIEW = re.sub(r"\?P<\w+>", "?:", _VIEW)
_KNOWN_BLOCK = rf"(?:genesis|block \d{{1,9}}|block of {_UNNAMED_VIEW})"
TERMS = {
    "constant": re.compile(r"same|none|nil|twin|genesis|new block on genesis"),
    "block": re.compile(rf"(?P<what>block of|twin of|new block on) {_VIEW}"),
    "numbered block": re.compile(
        rf"new block (?P<new>\d{{1,9}}) on (?P<parents>{_KNOWN_BLOCK}(?: and {_KNOWN_BLOCK})*)"
        r"|block (?P<known>\d{1,9})"
    ),
    "certificate": re.compile(
        rf"(?P<phase>\w+) certificate of {_VIEW}(?: for (?P<subject>nil|{_KNOWN_BLOCK}))?"
    ),
    "message": re.compile(rf"(?P<phase>\w+) of {_VIEW}"),
}
"""The forms of text by which a false message names its contents."""
_EXAMPLES = (
    "a whole number, a list, `same`, `none`, `nil`, `genesis`, `twin`, `block of view 1`, `twin of "
    "view 1`, `new block on view 1`, `Vote certificate of view 1` or `Vote of view 1 by 0`"
)
_NUMBER = Count(0, 10**9)


@lru_cache(maxsize=4096)
def term(text: str) -> tuple[str, re.Match[str]] | None:
    """Return which of `TERMS` a text is, with its parts, or None if it is none of them."""
    matches = ((form, pattern.fullmatch(text)) for form, pattern in TERMS.items())
    return next(((form, match) for form, match in matches if match), None)


@dataclass(frozen=True, slots=True)
class Numbers:
    """Some views, heights or rounds: those listed, or else every `every`-th one of a range."""

    listed: tuple[int, ...] = ()
    lowest: int = 0
    highest: int | None = None
    every: int = 1

    def __contains__(self, number: int) -> bool:
        if self.listed:
            return number in self.listed
        inside = self.lowest <= number and (self.highest is None or number <= self.highest)
        return inside and (number - self.lowest) % self.every == 0

    def after(self, number: int) -> int:
        """Return the first of these numbers above `number`, or `NEVER`."""
        start = max(self.lowest, number + 1)
        later = self.listed or (start + (self.lowest - start) % self.every,)
        return min((each for each in later if each > number and each in self), default=NEVER)


@dataclass(frozen=True, slots=True)
class SomeNumbers(Marker):
    """`3`, `[3, 5]` or `{from: 3, to: 9, every: 2}`, kept as `Numbers`."""

    def parse(self, value: object) -> Numbers:
        """Parse a number, a list, or a `{from, to, every}` range. Raises QuantityError."""
        if isinstance(value, int | list) and value != []:
            return Numbers(tuple(map(_NUMBER.parse, value if isinstance(value, list) else [value])))
        if not isinstance(value, dict) or not value or set(value) - {"from", "to", "every"}:
            raise QuantityError("expected a number, a list, or `{from: 2, to: 9, every: 4}`")
        given = {key: _NUMBER.parse(number) for key, number in value.items()}
        found = Numbers((), given.get("from", 0), given.get("to"), given.get("every", 1))
        if not found.every or found.lowest not in found:
            raise QuantityError("`every` must be at least 1, and `to` at least `from`")
        return found

    def plain(self, value: Numbers) -> object:
        if value.listed:
            return list(value.listed) if len(value.listed) > 1 else value.listed[0]
        highest = {} if value.highest is None else {"to": value.highest}
        return {
            "from": value.lowest,
            **highest,
            **({"every": value.every} if value.every > 1 else {}),
        }

    def json_schema(self) -> dict[str, Any]:
        number = _NUMBER.json_schema()
        keys = dict.fromkeys(("from", "to", "every"), number)
        span = {"type": "object", "properties": keys, "additionalProperties": False}
        return {"oneOf": [number, {"type": "array", "items": number, "minItems": 1}, span]}


@dataclass(frozen=True, slots=True)
class PhaseNames(Marker):
    """The name of a phase or a list of such names, kept as a tuple."""

    def parse(self, value: object) -> tuple[str, ...]:
        """Parse one phase name or a non-empty list of them. Raises QuantityError."""
        names = value if isinstance(value, list) else [value]
        if not names or not all(isinstance(name, str) for name in names):
            raise QuantityError("expected the name of a phase, such as `Vote`, or a list of them")
        return tuple(map(str, names))

    def plain(self, value: tuple[str, ...]) -> object:
        return list(value) if len(value) > 1 else value[0]

    def json_schema(self) -> dict[str, Any]:
        return {"type": ["string", "array"], "items": {"type": "string"}}


@dataclass(frozen=True, slots=True)
class ScriptedContents(Marker):
    """The contents of a false message: a number, one of `TERMS`, or nested lists of these."""

    def parse(self, value: object, depth: int = 0) -> Any:
        """Parse a script term, an integer, or nested lists of them. Raises QuantityError."""
        if isinstance(value, list) and depth < DEEPEST:
            return tuple(self.parse(item, depth + 1) for item in value)
        if isinstance(value, str) and term(value):
            return str(value)
        if type(value) is int:
            return _NUMBER.parse(value)
        raise QuantityError(f"expected {_EXAMPLES}")

    def plain(self, value: Any) -> object:
        return [self.plain(item) for item in value] if isinstance(value, tuple) else value

    def json_schema(self) -> dict[str, Any]:
        return {"type": ["string", "integer", "array"]}


Validators: TypeAlias = tuple[Annotated[int, Count(0, 10**6)], ...]


@settings
class ScriptRule:
    """An action applied to matching messages. For each message and receiver, the first matching
    rule applies."""

    phase: Annotated[tuple[str, ...], PhaseNames()] | None = None
    """The class of the message, or a list of classes. Default: all messages, including block and
    retransmission requests."""
    view: Annotated[Numbers, SomeNumbers()] | None = None
    """The view of the message: a number, a list, or `{from, to, every}`. Default: any."""
    height: Annotated[Numbers, SomeNumbers()] | None = None
    """The height of the message, in protocols whose messages have one. Default: any."""
    round: Annotated[Numbers, SomeNumbers()] | None = None
    """The round in which the message is sent. Default: any before `honest_from`."""
    source: Validators | None = None
    """The senders. Default: all."""
    target: Validators | None = None
    """The receivers. Default: all."""
    does: Literal["deliver", "drop", "delay", "replace", "send"]
    """`deliver` exempts the message from later rules. With `replace`, a Byzantine sender changes
    its message. With `send`, it signs an extra one as soon as it is in that view or round."""
    rounds: Annotated[int, Count(1, 10**6)] | None = None
    """Number of rounds by which the message is delayed. Required for `delay`. Default: none."""
    value: Annotated[Any, ScriptedContents()] | None = None
    """The value of the false message, such as `twin`, `nil` or `[0, block of view 1, none]`.
    Default: unchanged, or no value for `send`."""
    proof: Annotated[Any, ScriptedContents()] | None = None
    """The certificates and signed messages to attach, such as `[Vote certificate of view 1]`.
    Default: unchanged, or none for `send`."""
