"""The base class of monitors, the context that they share, and the violations that they report.

A monitor checks one invariant. It reports the first violation with a proof and counts the later
ones. It does not know what the scenario expects: `sim.monitor.verdict` makes that comparison.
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
from sim.protocol.messages import kind_of as kind_of
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.types import Block, BlockId, EpochParameters, PayloadRef
from sim.protocol.units import SECOND_NS
from sim.protocol.words import Word
from sim.scenario.names import cited
from sim.settings.quantities import DURATION

K = TypeVar("K")
V = TypeVar("V")

Handler: TypeAlias = Callable[[int, int, Any], None]
"""A function that is called with (node, now_ns, observation)."""

_SHOWN: tuple[type, ...] = (*get_args(Observation), VoteMessage, TimeoutMessage, Word)
"""The types that monitors can receive: validators' observations and their signed messages."""
_HANDLER_NAMES = {kind: f"_on_{kind_of(kind)}" for kind in _SHOWN}

_ID_DIGITS = 8
"""The number of hex digits of an id that are printed."""
_VALIDATOR_KEYS = ("validator", "other_validator", "offender")
"""The facts of a proof that are numbers of validators."""
_WHOLE_ID = 64
"""The number of hex digits of a complete id."""

NOBODY = -1
"""The node of a violation that concerns no single validator."""

KEEP = 4096
"""Number of heights, views or blocks that a monitor remembers, so that its memory is bounded."""


@dataclass(frozen=True, slots=True)
class Violation:
    """The first violation of one invariant, with the total number of its violations.

    `proof` holds the JSON values that demonstrate it. The time window, which includes both ends,
    covers every event of the proof, and is the period to replay.
    """

    monitor: str
    time_ns: int
    node: int
    proof: Mapping[str, Any]
    window_from_ns: int
    window_to_ns: int
    count: int = 1
    worst: Violation | None = None
    """The worst of all its violations, if the monitor can rank them. It is not stored."""
    names: Mapping[int, str] = field(default_factory=dict, compare=False)
    """The user's names of the validators, by number. They are not stored either."""

    def named(self, names: Mapping[int, str]) -> Violation:
        """Return the violation so that its text calls validators by their names."""
        return replace(self, worst=self.worst and self.worst.named(names), names=names)

    def row(self) -> dict[str, Any]:
        """Return the row for the table `violations`."""
        row = asdict(self) | {"proof": json.dumps(self.proof, sort_keys=True)}
        del row["worst"], row["names"]
        return row

    def __str__(self) -> str:
        where = "" if self.node == NOBODY else f", validator {cited(self.node, self.names)}"
        times = "" if self.count == 1 else f" ({self.count} times)"
        when = DURATION.approximate(self.time_ns)
        proof = {
            key: cited(value, self.names)
            if key in _VALIDATOR_KEYS and type(value) is int
            else value
            for key, value in self.proof.items()
        }
        return f"{self.monitor} violated at {when}{where}{times}: {_format_proof(proof)}"


def _format_proof(proof: Mapping[str, Any]) -> str:
    """Format a proof as text, with its reason first and with abbreviated ids."""
    rest = [_format_fact(key, value) for key, value in sorted(proof.items()) if key != "why"]
    return ", ".join([proof["why"], *rest] if "why" in proof else rest)


def _format_fact(key: str, value: Any) -> str:
    """Format one fact of a violation as `key value`, with rounded durations and short ids."""
    if key.endswith("_ns") and isinstance(value, int):
        return f"{key.removesuffix('_ns')} {DURATION.approximate(value)}"
    if isinstance(value, Mapping):
        return f"{key} ({_format_proof(value)})"
    if isinstance(value, str) and len(value) == _WHOLE_ID:
        return f"{key} {value[:_ID_DIGITS]}"
    return f"{key} {value}"


def handlers_of(listener: object) -> dict[type, Handler]:
    """Return a listener's handlers by type. The method `_on_committed` handles `Committed`."""
    found = {kind: getattr(listener, name, None) for kind, name in _HANDLER_NAMES.items()}
    return {kind: handler for kind, handler in found.items() if handler is not None}


def remember(known: dict[K, V], key: K, value: V, keep: int | None = None) -> None:
    """Store a value, and evict the oldest if there are more than `keep` (by default `KEEP`)."""
    known[key] = value
    if len(known) > (KEEP if keep is None else keep):
        del known[next(iter(known))]


def first(known: dict[K, V], key: K, value: V) -> V:
    """Return the first value stored under a key, storing `value` if there is none."""
    found = known.get(key)
    if found is None:
        remember(known, key, value)
        return value
    return found


def plain(value: Any) -> Any:
    """Convert a value for JSON: bytes become hex digits."""
    return value.hex() if isinstance(value, bytes) else value


class OffenceRules(NamedTuple):
    """The ledger's limits on evidence of offences."""

    evidence_epochs: int
    """Number of epochs in which an offence can be punished, including its own."""
    max_block_evidence: int
    """Maximum number of pieces of evidence in a block."""


@dataclass(slots=True, kw_only=True)
class MonitorContext:
    """The facts about a run that monitors need in addition to their observations."""

    honest: int
    """Bitmap of the validators that no adversary controls."""
    validators: int
    block_of: Callable[[BlockId], Block | None] | None = None
    """Returns a block, or None if it has been pruned. If unset, block contents are not checked."""
    epoch_of: Callable[[int], EpochParameters | None] | None = None
    """Returns the parameters of an epoch, or None if they have been pruned."""
    commit_within_ns: int | None = None
    """The liveness bound: the longest allowed time without a commit. None if there is no bound."""
    start_ns: int = 0
    """Time from which the liveness bound applies."""
    further_bounds: tuple[tuple[int, int], ...] = ()
    """The pair (commit_within_ns, start_ns) of each further liveness bound of the scenario."""
    stable_ns: int | None = None
    """Time from which the scenario says that the network is stable, or None if it does not."""
    consensus: ConsensusParameters | None = None
    """The timers and the schedule of leaders."""
    offence_rules: OffenceRules | None = None
    """The limits on evidence, or None if the punishment of offences is not checked."""
    ledger: Ledger | None = None
    """The ledger with the stakes after each block, or None if penalties are not checked."""
    view_timeout_ns: int = SECOND_NS
    """The shortest view timeout, after which validators repeat their requests."""
    cap_ppm: int = 1_000_000
    """Maximum share of the voting weight that one validator may have."""
    baseline: bool = False
    """Whether the protocol is written as `Rules`, without evidence, epochs or Jolteon votes."""
    chained: bool = True
    """Whether each block has exactly one parent."""
    synchronous: bool = False
    """Whether safety rests on a delay bound, so quorums need not share an honest validator."""
    invariants: tuple[Invariant, ...] = ()
    """The user-defined invariants of the scenario."""
    withheld: tuple[PayloadRef, ...] = ()
    """The batches that a script lets no honest validator obtain."""
    turncoats: bool = False
    """Whether some honest validators may be corrupted later, so that their messages are watched."""
    accountable: int = 0
    """Bitmap of the honest validators that kept their state, which must never be convicted."""
    conflict_ns: int | None = None
    """Time of the earlier of two conflicting commits, or None while there is no conflict."""
    parting: tuple[int, BlockId] | None = None
    """The height of the first two conflicting commits, and the block of the earlier one."""
    conflicts: dict[int, EpochParameters | None] = field(default_factory=dict)
    """The first `KEEP` epochs with conflicting commits, in order, with their parameters."""

    def __post_init__(self) -> None:
        self.accountable = self.honest

    @property
    def knows_blocks(self) -> bool:
        """Whether the contents of blocks and the parameters of epochs are available."""
        return self.block_of is not None and self.epoch_of is not None

    def block(self, block_id: BlockId) -> Block | None:
        """Return a block, or None if it is no longer known."""
        return None if self.block_of is None else self.block_of(block_id)

    def epoch(self, epoch: int) -> EpochParameters | None:
        """Return the parameters of an epoch, or None if they are no longer known."""
        return None if self.epoch_of is None else self.epoch_of(epoch)

    def agreed_epoch(self, epoch: int) -> EpochParameters | None:
        """Return an epoch's parameters, or None after a conflict, when validators may disagree."""
        return self.epoch(epoch) if self.conflict_ns is None else None


class Monitor:
    """Checks one invariant.

    A subclass in one of `monitors.MODULES` is active in every run to which it `applies`. It
    overrides the hooks that it needs and calls `_fire` when the invariant is violated. It receives
    an observation, or a message that is being signed, in a method named after it: `_on_committed`
    receives `Committed`.
    """

    name: ClassVar[str]
    honest_only: ClassVar[bool] = True
    """Whether the monitor receives the observations of honest validators only."""
    of_baselines: ClassVar[bool] = False
    """Whether the monitor also applies to protocols that are written as `Rules`."""
    every_commit: ClassVar[bool] = False
    """Whether the monitor needs every validator's commit of a block, not only the first."""

    def __init__(self, context: MonitorContext | None = None) -> None:
        self._context = context or MonitorContext(honest=0, validators=0)
        self._first: Violation | None = None
        self._count = 0
        self._worst: Violation | None = None
        self._since_ns = 0
        """Time at which the invariant last held, for monitors that check periodically."""
        self._shown: dict[Any, Any] = {}
        """The first observation for each key, for monitors that compare observations."""

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        """Return whether the monitor can check this run."""
        return cls.of_baselines or not context.baseline

    def on_received(self, node: int, now_ns: int, message: Message) -> None:
        """Observe a verified message from a Byzantine validator that reaches an honest one."""

    def on_proposed(self, block: Block, now_ns: int) -> None:
        """Observe a block of an honest proposer, both when it is built and when it is sent."""

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Observe the chains of all honest validators, by validator id, once per second."""

    def on_restart(self, node: int) -> None:
        """Observe that a validator has restarted. Its next commit may be at any height."""

    def on_held(self, node: int, now_ns: int, chain: Chain) -> None:
        """Observe the chain of a restarted validator before it receives any message."""

    def on_distrusted(self, node: int) -> None:
        """Observe that a validator is no longer expected to sign consistently."""

    def on_healed(self, now_ns: int) -> None:
        """Observe that a fault or an attack has ended."""

    def finish(self, now_ns: int) -> None:
        """Make the checks that are possible only at the end of the run."""

    @property
    def violation(self) -> Violation | None:
        """The first violation with the total count, or None while the invariant holds."""
        if self._first is None:
            return None
        worst = None if self._worst is None else replace(self._worst, count=self._count)
        return replace(self._first, count=self._count, worst=worst)

    def _fire(self, node: int, now_ns: int, since_ns: int, **proof: Any) -> None:
        """Report a violation. Bytes in its proof are converted to hex digits."""
        self._count += 1
        if self._first is None:
            proof = {name: plain(value) for name, value in proof.items()}
            self._first = Violation(self.name, now_ns, node, proof, min(since_ns, now_ns), now_ns)
