"""The base class of attacks by validators, with their common settings and their coalition.

An attack is one class. Its dataclass fields are the keys of a scenario, and its methods change what
the attackers do. The validators of all attacks are the members of one coalition, which "owns" them,
unless the scenario names several coalitions. An attack holds only the keys of its coalition and
cannot forge signatures: the driver signs only the members' statements, and no other statement
verifies unless its signer really made it.

A core is a validator's protocol state machine. It answers each event with effects, such as sending
a message or setting a timer, and the driver carries them out on the simulated network.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple, TypeAlias

from sim.attacks.same_kind import EntryPeriod, SameKind
from sim.attacks.sybils import Attackers
from sim.attacks.triggers import When
from sim.protocol.effects import Broadcast, Committed, Effect, PersistentState, Send
from sim.protocol.events import Event
from sim.protocol.messages import Message, Proposal, TimeoutMessage, VoteMessage
from sim.protocol.types import Block, Operation, PayloadRef, Vote
from sim.protocol.words import Word
from sim.settings.distributions import Instant
from sim.settings.errors import Finding
from sim.settings.fields import STRICT
from sim.settings.selection import ROLLOUT_NAME, End
from sim.settings.user_code.exact_types import with_exact_types
from sim.settings.user_code.own import ClassName, ClassSettings
from sim.world.network.dissemination import star_order

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

EVERYTHING = ("everything",)
Withheld: TypeAlias = Literal["everything", "votes"] | None


class Delayed(NamedTuple):
    """An effect that the validator carries out only after `delay_ns`."""

    effect: Edited
    delay_ns: int


class Alarm(NamedTuple):
    """A request to call `on_alarm` with `token` after `delay_ns`. A crash cancels it.

    If the attack has a trigger that does not hold at that time, the call waits until it does.
    """

    token: Any
    delay_ns: int


class Postponed(NamedTuple):
    """The token of an `Alarm` that hands `event` to the validator, even if the attack has ended."""

    event: Event


class Corrupted(NamedTuple):
    """An effect that marks the validator that emits it as no longer honest."""


class TwinCommitted(NamedTuple):
    """An attacker's second copy has committed a block, so its weight counts for that block."""

    commit: Committed


Edited: TypeAlias = Effect | Delayed | Alarm | Corrupted | TwinCommitted


class Coalition:
    """The validators that attack together, with their state machines and keys, as one attack sees
    them.

    - `cores` holds the protocol state machines of the members only, in ascending order.
    - `actors` are the members that carry out this attack. The others carry out other attacks.
    - `same_kind` describes all entries of this attack's kind in the coalition.
    - `identities` is the number of validators that can be addressed.
    - `key` seeds the attack's random numbers.
    - `weights` are the voting weights at genesis, and `timer_ns` is `consensus.timer_base`.
    - `running` is set if a rollout spreads one of the attacks. It holds the members of this moment,
      and so leaves out the validators that do not run the malicious version now.

    `transactions(batch)` returns the agent and the sending time of each transaction in a batch that
    is not yet committed, as any validator that holds the batch can read them.

    `copy(me)` creates a second core for a member, at genesis. `clone(me)` creates one in the
    member's current state, and returns it with the state to pass in its first event, `Restarted`.
    `sign(me, message)` and `sign_operation` sign a member's own statement at no simulated cost. All
    four raise PermissionError for a validator outside the coalition.
    """

    def __init__(
        self,
        cores: Mapping[int, Validator],
        identities: int,
        *,
        key: int,
        select: Callable[[End], tuple[int, ...]],
        copy: Callable[[int], Validator],
        sign: Callable[[int, Message], Message],
        sign_operation: Callable[[Operation], Operation],
        actors: Sequence[int] | None = None,
        same_kind: SameKind | None = None,
        running: Container[int] | None = None,
        transactions: Callable[[PayloadRef], list[tuple[int, int]]] | None = None,
        weights: Sequence[int] = (),
        timer_ns: int = 0,
        is_relayed: Callable[[Message], bool] | None = None,
        is_coded: Callable[[Message], bool] | None = None,
        clone: Callable[[int], tuple[Validator, PersistentState | None]] | None = None,
    ) -> None:
        self._clone = clone
        self._is_relayed = is_relayed
        self._is_coded = is_coded
        self.weights = weights
        self.timer_ns = timer_ns
        self._transactions = transactions
        self.cores = cores
        self._named = tuple(sorted(cores))
        self._actors = self._named if actors is None else tuple(actors)
        self.same_kind = same_kind or SameKind([EntryPeriod(self._actors)], key)
        self._running = running
        self.identities = identities
        self.key = key
        self._select = select
        self._copy = copy
        self._sign = sign
        self._sign_operation = sign_operation

    def transactions(self, batch: PayloadRef) -> list[tuple[int, int]]:
        return [] if self._transactions is None else self._transactions(batch)

    def is_relayed(self, message: Message) -> bool:
        """Return whether peers pass a broadcast on, as in a mesh, a tree or with coded blocks."""
        return self._is_relayed is not None and self._is_relayed(message)

    def is_coded(self, message: Message) -> bool:
        """Return whether a broadcast travels as erasure-coded chunks."""
        return self._is_coded is not None and self._is_coded(message)

    def copy(self, me: int) -> Validator:
        return self._copy(self._owned_member(me))

    def clone(self, me: int) -> tuple[Validator, PersistentState | None]:
        return (self.copy(me), None) if self._clone is None else self._clone(self._owned_member(me))

    def sign(self, me: int, message: Message) -> Message:
        return self._sign(self._owned_member(me), with_exact_types(message))

    def sign_operation(self, operation: Operation) -> Operation:
        self._owned_member(operation.validator)
        return self._sign_operation(with_exact_types(operation))

    def select(self, end: End | None) -> tuple[int, ...]:
        """Return the validators that a setting selects, ascending. None selects no validator."""
        return () if end is None else self._select(end)

    def shuffled(self, receivers: Iterable[int], number: int) -> list[int]:
        """Return the receivers in a random order that depends on `number`."""
        return star_order(tuple(map(int, receivers)), self.key, int(number))

    @property
    def members(self) -> tuple[int, ...]:
        """The validators that the coalition controls now, in ascending order."""
        if self._running is None:
            return self._named
        return tuple(member for member in self._named if member in self._running)

    @property
    def actors(self) -> tuple[int, ...]:
        """The members that carry out this attack, in ascending order."""
        if self._running is None:
            return self._actors
        return tuple(actor for actor in self._actors if actor in self._running)

    def owns(self, who: int) -> bool:
        """Return whether the coalition controls a validator now."""
        return who in self.cores and (self._running is None or who in self._running)

    def others(self) -> list[int]:
        """Return the validators that the coalition does not control now, in ascending order."""
        return [i for i in range(self.identities) if not self.owns(i)]

    def _owned_member(self, me: int) -> int:
        """Return `me` as an int. Raises PermissionError if the attack does not control it."""
        if me not in self.cores:
            raise PermissionError(f"the attack controls only {self._named}, not validator {me}")
        return int(me)


@dataclass(kw_only=True)
class ValidatorAttack:
    """An attack by a coalition of validators. Subclasses override the methods that they need.

    The fields are the keys of the scenario. The engine copies the attack for each run and calls
    `join`. Entries that differ only in `nodes` share one copy. State is kept in plain attributes,
    which `prepare` creates and all of the attack's validators share. In each method, `me` is the
    validator concerned, and the returned effects are carried out in order.
    """

    __pydantic_config__ = STRICT
    nodes: Attackers
    """The validators that the attacker controls, or Sybil identities, such as `{stake: 5 %,
    identities: 90}`."""
    start_ns: Instant = 0
    """Time at which the attack starts. Until then, its validators behave honestly."""
    end_ns: Instant | None = None
    """Time at which the attack ends. Default: the end of the run."""
    when: When | None = None
    """A trigger that must also hold for the attack to be active. Default: active from `start` to
    `end`, but newly registering Sybil identities wait for the second epoch."""
    coalition_name: Annotated[str, ROLLOUT_NAME] | None = None
    """Name of the attackers' coalition. Attackers treat other coalitions as honest validators.
    Default: all attacks without a name form one coalition."""
    kind: str
    """Selects the variant."""

    @property
    def decides(self) -> tuple[str, ...]:
        """The behaviours that the attack controls. Two attacks on one validator may share none."""
        return ()

    @property
    def signs_twice(self) -> bool:
        """Whether attackers sign conflicting statements, and may count on both sides of a fork."""
        return False

    @property
    def corrupts(self) -> bool:
        """Whether each attacker counts as honest until it emits the effect `Corrupted`."""
        return False

    @property
    def miscodes(self) -> bool:
        """Whether the chunks of the attackers' blocks are inconsistent, if blocks are coded."""
        return False

    @property
    def has_struck(self) -> bool:
        """Whether the attack has started in a running attacker and awaits no further condition."""
        return self.__has_begun

    def is_dormant(self, me: int) -> bool:
        """Return whether the attack's own plan makes attacker `me` behave honestly for now.

        The table `faults` and the timelines omit such periods.
        """
        return False

    def withholds_for_good(self, me: int) -> Withheld:
        """Return the messages that attacker `me` withholds from everyone until the attack ends.

        Only weight that is declared here can make a chain count as halted rather than stalled.
        """
        return None

    def relays_to(self, me: int, peers: list[int]) -> list[int]:
        """Return those of `peers` to which attacker `me` passes on the messages of others.

        This concerns trees, gossip, meshes and coded chunks.
        """
        return [] if self.withholds_for_good(me) == "everything" else peers

    def findings(self) -> Iterator[Finding]:
        """Yield each error in the settings, as the path of the key and a message."""
        yield from ()

    def join(self, coalition: Coalition) -> None:
        """Bind the attack to its coalition before the run starts."""
        self.coalition = coalition
        # The two underscores keep this apart from the attributes of users' attacks.
        self.__has_begun = False
        self.prepare()

    def note_begun(self) -> None:
        """Record that the attack has started in a running attacker, which sets `has_struck`."""
        self.__has_begun = True

    def prepare(self) -> None:
        """Create the attributes that hold the attack's state during a run."""

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        """Return an attacker's actions when the attack first acts, and after each restart."""
        return []

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Intercept an event before it reaches the attacker's protocol state machine (core).

        Return None to pass the event on. Return a list of effects to have them carried out unedited
        instead, in which case the core never sees the event.
        """
        return None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Return the effects to carry out in place of those of one step of the honest protocol."""
        return [edited for effect in effects for edited in self.change(me, effect, now_ns)]

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterable[Edited]:
        """Return the effects to carry out in place of one effect of the honest protocol."""
        return (effect,)

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        """Return an attacker's effects when a timer that it set with `Alarm` is due."""
        return []


@dataclass(kw_only=True)
class OwnAttack(ValidatorAttack):
    """A user-defined attack, written as a subclass of `sim.attacks.base.ValidatorAttack`."""

    kind: ClassName
    """The class of the attack: `file.py:Class`, relative to the scenario's folder, or
    `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class."""


def message_of(effect: Edited) -> Message | None:
    """Return the message of a Send or Broadcast, or None for any other effect."""
    return effect.message if isinstance(effect, Send | Broadcast) else None


def own_vote(effect: Edited, me: int) -> Vote | None:
    """Return the vote of validator `me` that an effect sends, or None."""
    message = message_of(effect)
    if isinstance(message, VoteMessage) and message.vote.voter == me:
        return message.vote
    return None


def view_of(effect: Edited, core: Validator) -> tuple[int, int]:
    """Return the (epoch, view) of the message that `effect` sends, or else the current one."""
    message = message_of(effect)
    if isinstance(message, VoteMessage):
        return message.vote.epoch, message.vote.view
    if isinstance(message, Proposal):
        return message.block.epoch, message.block.view
    if isinstance(message, TimeoutMessage):
        return message.timeout.epoch, message.timeout.view
    if isinstance(message, Word):
        return message.height, message.view
    return core.epoch, core.view


def with_blocks(
    effects: Iterable[Edited], me: int, change: Callable[[Block], Block]
) -> list[Edited]:
    """Return `effects` with `change` applied to each block that `me` proposes.

    The copies for the proposer and for the others remain one object, so that it is signed once.
    """
    known: dict[bytes, Proposal] = {}
    out: list[Edited] = []
    for effect in effects:
        if (
            isinstance(effect, Send | Broadcast)
            and isinstance(effect.message, Proposal)
            and effect.message.block.proposer == me
        ):
            block = effect.message.block
            if block.id not in known:
                changed = change(block)
                known[block.id] = effect.message if changed is block else Proposal(changed)
            effect = effect._replace(message=known[block.id])
        out.append(effect)
    return out
