"""What attacks by validators have in common: their settings, their moments, and their means.

An attack is one class. Its dataclass fields are the YAML keys of a scenario, its methods change
what its members do. It holds the keys of the identities it owns and no others, so it cannot forge:
the driver signs an owned identity's statements only, and lets nothing else pass as verified.
Must not know: the event loop, tables.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeAlias

from sim.attacks.triggers import When
from sim.protocol.effects import Broadcast, Effect, Send
from sim.protocol.events import Event
from sim.protocol.messages import Message, Proposal, TimeoutMessage, VoteMessage
from sim.protocol.types import Block, Operation, Vote
from sim.protocol.words import Word
from sim.settings.distributions import Instant
from sim.settings.errors import Finding
from sim.settings.fields import STRICT
from sim.settings.own import ClassName, ClassSettings
from sim.settings.selection import End, Owned
from sim.world.network.dissemination import star_order

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

EVERYTHING = ("everything",)
Withheld: TypeAlias = Literal["everything", "votes"] | None


class Delayed(NamedTuple):
    """An effect that its validator holds back for `delay_ns`."""

    effect: Edited
    delay_ns: int


class Alarm(NamedTuple):
    """Request a call of `on_alarm` with `token` after `delay_ns`; a crash cancels it.

    If the attack has a trigger that does not hold then, the call waits until it does.
    """

    token: Any
    delay_ns: int


class Corrupted(NamedTuple):
    """Mark the validator whose effects these are as no longer honest."""


Edited: TypeAlias = Effect | Delayed | Alarm | Corrupted


class Coalition:
    """The validators of one attack: their cores, their keys, and their common draws.

    `cores`: of the members only, ascending. `identities`: how many there are to address.
    `key`: of the attack's draws. `running`: where a version makes members of whoever runs it, those
    who run it now. `copy(me)` makes a second core of a member, at genesis; `sign(me, message)` and
    `sign_operation` fill in a member's own statement, outside of its computer's time. Errors:
    PermissionError for anybody who is no member.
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
        running: Container[int] | None = None,
    ) -> None:
        self.cores = cores
        self._named = tuple(sorted(cores))
        self._running = running
        self.identities = identities
        self.key = key
        self._select = select
        self._copy = copy
        self._sign = sign
        self._sign_operation = sign_operation

    def copy(self, me: int) -> Validator:
        return self._copy(self._member(me))

    def sign(self, me: int, message: Message) -> Message:
        return self._sign(self._member(me), message)

    def sign_operation(self, operation: Operation) -> Operation:
        self._member(operation.validator)
        return self._sign_operation(operation)

    def select(self, end: End | None) -> tuple[int, ...]:
        """Return the validators that a setting names, ascending; none for None."""
        return () if end is None else self._select(end)

    def shuffled(self, receivers: Iterable[int], number: int) -> list[int]:
        """Return the receivers in an order that is drawn for `number`."""
        return star_order(tuple(receivers), self.key, number)

    @property
    def members(self) -> tuple[int, ...]:
        """Who is a member now, ascending."""
        if self._running is None:
            return self._named
        return tuple(member for member in self._named if member in self._running)

    def owns(self, who: int) -> bool:
        """Return whether a validator is a member now."""
        return who in self.cores and (self._running is None or who in self._running)

    def others(self) -> list[int]:
        """Return all who are no members now, ascending."""
        return [i for i in range(self.identities) if not self.owns(i)]

    def _member(self, me: int) -> int:
        if me not in self.cores:
            raise PermissionError(f"validator {me} is none of {self._named}: its key is its own")
        return me


@dataclass(kw_only=True)
class ValidatorAttack:
    """One attack by a coalition of validators. Subclasses override the methods that they need.

    The fields are what a scenario states. The engine copies the attack for each run and calls
    `join`; what the copy remembers are plain attributes, which `prepare` creates. All members share
    it. Methods return effects, which are carried out in order; `me` is the member concerned.
    """

    __pydantic_config__ = STRICT
    nodes: Owned
    """Which validators it owns."""
    start_ns: Instant = 0
    """When it begins; before, its validators are honest."""
    end_ns: Instant | None = None
    """When it ends; left out, with the run."""
    when: When | None = None
    """What else must hold for it to act; left out, it always acts."""
    kind: str
    """Selects the variant."""

    @property
    def decides(self) -> tuple[str, ...]:
        """Aspects of its members that it decides: two attacks on one aspect contradict."""
        return ()

    @property
    def signs_twice(self) -> bool:
        """Whether members sign conflicting statements: they may count on both sides of a fork."""
        return False

    @property
    def corrupts(self) -> bool:
        """Whether its members are honest until one of them is `Corrupted`."""
        return False

    @property
    def has_struck(self) -> bool:
        """Whether it has begun on a member that was up, and waits for nothing of its own."""
        return self.has_begun

    def is_dormant(self, me: int) -> bool:
        """Return whether a member behaves honestly for now, because the attack's own plan says so.

        The table `faults` and the timelines leave such times out.
        """
        return False

    def withholds_for_good(self, me: int) -> Withheld:
        """Return what a member keeps from all others from now on, for as long as the attack acts.

        Only weight that is declared here can make a chain count as halted instead of stalled.
        """
        return None

    def findings(self) -> Iterator[Finding]:
        """Yield what is wrong with its settings: the path inside the attack, and a message."""
        yield from ()

    def join(self, coalition: Coalition) -> None:
        """Take the coalition's means, before anything runs."""
        self.coalition = coalition
        self.has_begun = False
        self.prepare()

    def prepare(self) -> None:
        """Create what the attack remembers during a run."""

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        """Return what a member does when the attack first acts, and again after each restart."""
        return []

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Return None to pass an event on to the member's core.

        A list of effects is carried out instead, as it is, and the core never hears of the event.
        """
        return None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Return what leaves a member instead of the effects of its core."""
        return [edited for effect in effects for edited in self.change(me, effect, now_ns)]

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterable[Edited]:
        """Return what leaves a member instead of one effect of its core."""
        return (effect,)

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        """Return what a member does when one of its alarms is due."""
        return []


@dataclass(kw_only=True)
class OwnAttack(ValidatorAttack):
    """An attack of your own: a subclass of `sim.attacks.base.ValidatorAttack`."""

    kind: ClassName
    """`file.py:Class`, counted from the scenario's folder, or `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class."""


def message_of(effect: Edited) -> Message | None:
    """Return what a Send or Broadcast carries, None for any other effect."""
    return effect.message if isinstance(effect, Send | Broadcast) else None


def own_vote(effect: Edited, me: int) -> Vote | None:
    """Return the vote of `me` that an effect sends, if it does."""
    message = message_of(effect)
    if isinstance(message, VoteMessage) and message.vote.voter == me:
        return message.vote
    return None


def view_of(effect: Edited, core: Validator) -> tuple[int, int]:
    """Return the (epoch, view) that an effect speaks of, else that of its validator."""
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
    """Return `effects` with `change` made to each block that `me` proposes.

    What goes to itself and to the others stays one object, which is signed once.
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
