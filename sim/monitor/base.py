"""The base of all monitors: what they are shown, and how they report a broken invariant.

A monitor reports its first violation with a proof, and counts the rest. Must not know: how
observations come about, or what a scenario expects.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any, ClassVar, NamedTuple, TypeAlias, TypeVar, get_args

from sim.protocol.chain import Chain
from sim.protocol.effects import Observation
from sim.protocol.invariant import Invariant
from sim.protocol.ledger import Ledger
from sim.protocol.messages import Message, TimeoutMessage, VoteMessage
from sim.protocol.types import Block, BlockId, EpochParameters
from sim.protocol.words import Word
from sim.settings.quantities import DURATION

K = TypeVar("K")
V = TypeVar("V")

Handler: TypeAlias = Callable[[int, int, Any], None]
"""Called with (node, now_ns, observation)."""

_SHOWN: tuple[type, ...] = (*get_args(Observation), VoteMessage, TimeoutMessage, Word)
"""Types of what validators observe, and of the statements that they sign."""

_ID_DIGITS, _WHOLE_ID = 8, 64
"""Hex digits of an id that are shown, and those that it has."""

NOBODY = -1
"""The node of a violation that concerns no single validator."""

KEEP = 4096
"""Heights, views or blocks that a monitor remembers: its memory does not grow with the run."""


@dataclass(frozen=True, slots=True)
class Violation:
    """The first occurrence of one kind of broken invariant, and how often it broke.

    `proof`: JSON values that show it. The window, both ends included, holds every event of the
    proof: replay it.
    """

    monitor: str
    time_ns: int
    node: int
    proof: Mapping[str, Any]
    window_from_ns: int
    window_to_ns: int
    count: int = 1

    def row(self) -> dict[str, Any]:
        """Return the row for the table `violations`."""
        return {**asdict(self), "proof": json.dumps(self.proof, sort_keys=True)}

    def __str__(self) -> str:
        where = "" if self.node == NOBODY else f", validator {self.node}"
        times = "" if self.count == 1 else f" ({self.count} times)"
        when = DURATION.approximate(self.time_ns)
        return f"{self.monitor} broken at {when}{where}{times}: {_facts(self.proof)}"


def _facts(proof: Mapping[str, Any]) -> str:
    """Write a proof as text, its reason first; ids are cut short."""
    rest = [_fact(key, value) for key, value in sorted(proof.items()) if key != "why"]
    return ", ".join([proof["why"], *rest] if "why" in proof else rest)


def _fact(key: str, value: Any) -> str:
    if key.endswith("_ns") and isinstance(value, int):
        return f"{key.removesuffix('_ns')} {DURATION.approximate(value)}"
    if isinstance(value, Mapping):
        return f"{key} ({_facts(value)})"
    if isinstance(value, str) and len(value) == _WHOLE_ID:
        return f"{key} {value[:_ID_DIGITS]}"
    return f"{key} {value}"


def kind_of(shown: type) -> str:
    """Name a message in tables, or an observation: its class in snake case."""
    name = shown.__name__.removesuffix("Message")
    return "".join("_" + c.lower() if c.isupper() else c for c in name).lstrip("_")


def handlers_of(listener: object) -> dict[type, Handler]:
    """Return the methods that are named for what they take in: `_committed` for `Committed`."""
    found = {kind: getattr(listener, f"_{kind_of(kind)}", None) for kind in _SHOWN}
    return {kind: handler for kind, handler in found.items() if handler is not None}


def remember(known: dict[K, V], key: K, value: V, keep: int | None = None) -> None:
    """Store a value, and forget the oldest one beyond `keep`, by default `KEEP`."""
    known[key] = value
    if len(known) > (KEEP if keep is None else keep):
        del known[next(iter(known))]


def first(known: dict[K, V], key: K, value: V) -> V:
    """Return the value that was stored under a key first: this one if there was none."""
    found = known.get(key)
    if found is None:
        remember(known, key, value)
        return value
    return found


def plain(value: Any) -> Any:
    """Return a value as JSON has it: bytes as hex digits."""
    return value.hex() if isinstance(value, bytes) else value


class OffenceRules(NamedTuple):
    """What the ledger says of offences."""

    evidence_epochs: int
    """Epochs in which an offence can be punished, its own included."""
    max_block_evidence: int
    """Pieces of evidence that a block may hold."""


@dataclass(slots=True, kw_only=True)
class MonitorContext:
    """What monitors know of a run, beside what they are shown."""

    honest: int
    """Bitmap of the validators that no adversary owns."""
    validators: int
    block_of: Callable[[BlockId], Block | None] | None = None
    """Returns a block, or None once it is forgotten. Without it blocks are not judged."""
    epoch_of: Callable[[int], EpochParameters | None] | None = None
    """Returns what an epoch pinned, or None once it is forgotten."""
    commit_within_ns: int | None = None
    """Longest time without a commit; None if the scenario states none."""
    start_ns: int = 0
    """When that bound begins to hold."""
    further_bounds: tuple[tuple[int, int], ...] = ()
    """The same two figures of each further bound that the scenario states."""
    offence_rules: OffenceRules | None = None
    """None if the consequences of offences are not judged."""
    ledger: Ledger | None = None
    """Holds the stakes after each block; None if penalties are not judged."""
    cap_ppm: int = 1_000_000
    """The most voting weight that a validator may have."""
    baseline: bool = False
    """Whether validators run another protocol: without evidence, epochs and our rule of voting."""
    chained: bool = True
    """Whether each block has one parent."""
    invariants: tuple[Invariant, ...] = ()
    """Those that the scenario adds."""
    turncoats: bool = False
    """Whether some of the honest will lie later, and what they send is shown."""
    accountable: int = 0
    """Bitmap of who has to answer for what it signs: nobody owns it, and it kept its memory."""
    conflict_ns: int | None = None
    """When the first of two conflicting commits was made; None while there are none."""
    conflicts: dict[int, EpochParameters | None] = field(default_factory=dict)
    """Epochs with conflicting commits, in order, and what they pinned; the first `KEEP`."""

    def __post_init__(self) -> None:
        self.accountable = self.honest

    @property
    def knows_blocks(self) -> bool:
        """Whether blocks and epochs can be judged by their content."""
        return self.block_of is not None and self.epoch_of is not None

    def block(self, block_id: BlockId) -> Block | None:
        """Return a block, or None if nobody knows it any more."""
        return None if self.block_of is None else self.block_of(block_id)

    def epoch(self, epoch: int) -> EpochParameters | None:
        """Return what an epoch pinned, or None if nobody knows it any more."""
        return None if self.epoch_of is None else self.epoch_of(epoch)

    def agreed_epoch(self, epoch: int) -> EpochParameters | None:
        """Return what an epoch pinned; None after a conflict, which leaves it open."""
        return self.epoch(epoch) if self.conflict_ns is None else None


class Monitor:
    """One invariant.

    A subclass in a module of `monitors.MODULES` runs wherever it `applies`. It overrides what it
    has to see, and calls `_fire` when the invariant breaks. Of observations, and of messages that
    are being signed, it sees those that a method is named for: `_committed` takes in `Committed`.
    """

    name: ClassVar[str]
    honest_only: ClassVar[bool] = True
    """Whether it is shown observations of honest validators only."""
    of_baselines: ClassVar[bool] = False
    """Whether it also judges validators that run a baseline."""
    every_commit: ClassVar[bool] = False
    """Whether it is shown a commit that it saw from another validator, too."""

    def __init__(self, context: MonitorContext | None = None) -> None:
        self._context = context or MonitorContext(honest=0, validators=0)
        self._first: Violation | None = None
        self._count = 0
        self._since_ns = 0
        """When the invariant was last known to hold, for monitors that look now and then."""
        self._shown: dict[Any, Any] = {}
        """What was shown first, by what it is about, for monitors that compare."""

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        """Return True if the monitor can judge this run."""
        return cls.of_baselines or not context.baseline

    def received(self, node: int, now_ns: int, message: Message) -> None:
        """Take in a verified message of an adversary's validator that reaches an honest one."""

    def proposed(self, block: Block, now_ns: int) -> None:
        """Take in a block of an honest proposer, as it is made and as it leaves."""

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Take in the chains of all honest validators, by identity."""

    def restarted(self, node: int) -> None:
        """Take in that a validator came back: its next commit may be at any height."""

    def held(self, node: int, now_ns: int, chain: Chain) -> None:
        """Take in what a validator holds as it comes back, before it hears of anything new."""

    def distrusted(self, node: int) -> None:
        """Take in that a validator need no longer answer for what it signs."""

    def healed(self, now_ns: int) -> None:
        """Take in that a fault or an attack ended."""

    def finish(self, now_ns: int) -> None:
        """Judge what only the end of the run can show."""

    @property
    def violation(self) -> Violation | None:
        """The first occurrence with the count of all, or None while the invariant holds."""
        return None if self._first is None else replace(self._first, count=self._count)

    def _fire(self, node: int, now_ns: int, since_ns: int, **proof: Any) -> None:
        """Report a violation; bytes in its proof are written as hex digits."""
        self._count += 1
        if self._first is None:
            proof = {name: plain(value) for name, value in proof.items()}
            self._first = Violation(self.name, now_ns, node, proof, min(since_ns, now_ns), now_ns)
