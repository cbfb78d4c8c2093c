"""Attacks that run two copies of a validator, each serving one side of a split network.

Both copies are real protocol state machines (cores) and share an identity, a key, a machine and a
network link. This module routes messages between them and the other validators. With two correct
copies and a schedule of partitions, equivocation, double voting and loss of state arise without any
attack logic.

Source: Bano, Sonnino, Chursin, Perelman, Malkhi, "Twins: BFT systems made robust",
arXiv:2004.10617.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Literal

from sim.attacks.base import EVERYTHING, Alarm, Edited, TwinCommitted, ValidatorAttack
from sim.attacks.same_kind import SameKind
from sim.protocol import events, messages
from sim.protocol.effects import (
    Broadcast,
    Certified,
    Committed,
    EpochChanged,
    Persist,
    PersistentState,
    RequestBlocks,
    RequestPayload,
    Send,
    SetTimer,
)
from sim.protocol.events import Event
from sim.protocol.messages import Message
from sim.protocol.words import Certificate, Word
from sim.settings.errors import Finding
from sim.settings.fields import Flag, duration
from sim.settings.selection import End
from sim.world.network.dissemination import star_order
from sim.world.network.links import LinkRule, NodeGroup

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

SECOND_COPY_OFFSET = 1 << 32
"""Offset added to the ids of the second copy's payload requests, to route the answers back."""
_SENT_KEPT = 512

Sides = tuple[tuple[int, ...], tuple[int, ...]]
"""The validators on the first copy's side, and those on the second copy's side."""

Select = Callable[[End], tuple[int, ...]]
"""A function that returns the validators that a setting selects."""

Armed = tuple[tuple[int, int, str], int]
"""A timer's id and the time at which it is due."""


def halves(others: Sequence[int], key: int, turn: int) -> Sides:
    """Split `others` into two random halves that depend on `key` and `turn`."""
    order = star_order(others, key, turn)
    middle = (len(order) + 1) // 2
    return tuple(sorted(order[:middle])), tuple(sorted(order[middle:]))


@dataclass(kw_only=True)
class DoubledValidators(ValidatorAttack):
    """Base of attacks that run two copies of each attacker, one for each side of the network.

    First copies talk to first copies and second copies to second copies. The two copies of one
    validator never talk to each other. A message between attackers is attributed to a copy by
    looking it up among those that second copies sent. Two equal messages may thus be swapped, which
    is harmless. A batch of agents' transactions that one copy has taken is offered to the other
    only once it is committed. A validator that a rollout may still turn into an attacker receives
    the messages of both copies.

    This holds across all entries of one kind in a coalition. An attacker that runs no second copy,
    because its entry has another kind or another time, is on one side like an honest validator.
    """

    decides = EVERYTHING
    # What is recorded of second copies. Their certificates and commits are as real as any other.
    observed: ClassVar[tuple[type[Any], ...]] = (Certified, Certificate, Committed)
    starts_at_genesis: ClassVar[bool] = False

    def prepare(self) -> None:
        self._second: dict[int, Validator] = {}
        self._disk: dict[int, PersistentState | None] = {}
        self._timers: dict[int, dict[str, Armed]] = {}
        self._same_kind = self.coalition.same_kind
        self._sent: dict[tuple[int, int], deque[object]]
        self._sent = self._same_kind.memory.setdefault("sent_by_second_copies", {})

    def sides_at(self, now_ns: int) -> Sides:
        """Return which validators without a second copy are on each side at this time."""
        raise NotImplementedError

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        """Start the attacker's second copy from genesis or as a clone, or restart it from disk."""
        self._timers[me] = {}
        if me not in self._second:
            if self.starts_at_genesis or not now_ns:
                self._second[me] = self.coalition.copy(me)
                return self._run_second_copy(me, events.Started(), now_ns)
            self._second[me], self._disk[me] = self.coalition.clone(me)
        return self._run_second_copy(me, events.Restarted(self._disk.get(me)), now_ns)

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Route an event to the attacker's first copy (return None), its second, or neither."""
        if isinstance(event, events.MessageReceived | events.BlocksReceived):
            message = event.response if isinstance(event, events.BlocksReceived) else event.message
            number = self._receiver(me, event.sender, message, now_ns)
            if number == 0:
                return None
            return self._run_second_copy(me, event, now_ns) if number == 1 else []
        if isinstance(event, events.PayloadReady) and event.request_id >= SECOND_COPY_OFFSET:
            own = event._replace(request_id=event.request_id - SECOND_COPY_OFFSET)
            return self._run_second_copy(me, own, now_ns)
        return None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return self._route(me, effects, 0, now_ns)

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        """Fire a timer of the attacker's second copy, unless it has been cancelled or reset."""
        timer_id, due_ns = token
        if self._timers[me].get(timer_id[2]) != (timer_id, due_ns):
            return []
        del self._timers[me][timer_id[2]]
        return self._run_second_copy(me, events.TimerFired(timer_id), now_ns)

    def _receiver(self, me: int, sender: int, message: Message, now_ns: int) -> int | None:
        """Return which copy of `me` receives a message: 0, 1, or None if neither does."""
        if sender in self._same_kind.scheduled_at(now_ns):
            sent = self._sent.get((sender, me))
            content = _content(message)
            if sent is not None and content in sent:
                sent.remove(content)
                return 1
            return 0
        sides = self.sides_at(now_ns)
        return next((number for number in (0, 1) if sender in sides[number]), None)

    def _run_second_copy(self, me: int, event: Event, now_ns: int) -> list[Edited]:
        effects = list[Edited](self._second[me].handle(event, now_ns))
        return self._route(me, effects, 1, now_ns)

    def _route(self, me: int, effects: list[Edited], number: int, now_ns: int) -> list[Edited]:
        """Return the effects of an attacker's copy, sending only to its side and to attackers."""
        doubled = self._same_kind.scheduled_at(now_ns)
        friends = [member for member in doubled if member != me]
        audience = (*friends, *self.sides_at(now_ns)[number])
        second_copies = doubled if number == 1 else ()
        out: list[Edited] = []
        for effect in effects:
            if isinstance(effect, Broadcast):
                for to in self.coalition.shuffled(audience, now_ns):
                    self._tag_copy(me, to, _content(effect.message), second_copies)
                    out.append(Send(to, effect.message))
            elif isinstance(effect, Send):
                if effect.to == me or effect.to in audience:
                    self._tag_copy(me, effect.to, _content(effect.message), second_copies)
                    out.append(effect)
            elif isinstance(effect, RequestBlocks):
                # The driver turns this effect into a BlocksRequest with the same fields.
                if effect.peer in audience:
                    self._tag_copy(me, effect.peer, ("request", *effect[1:]), second_copies)
                    out.append(effect)
            elif number == 0:
                out.append(effect)
            else:
                out += self._isolate_second(me, effect, now_ns)
        return out

    def _tag_copy(self, me: int, to: int, content: object, second_copies: Container[int]) -> None:
        """Note that a message is for a second copy, if its receiver is one of `second_copies`."""
        if to in second_copies:
            self._sent.setdefault((me, to), deque(maxlen=_SENT_KEPT)).append(content)

    def _isolate_second(self, me: int, effect: Edited, now_ns: int) -> list[Edited]:
        """Translate a second copy's effect, keeping its timers, disk and requests separate."""
        if isinstance(effect, SetTimer):
            armed = (effect.timer_id, now_ns + effect.delay_ns)
            self._timers[me][effect.timer_id[2]] = armed
            return [Alarm(armed, effect.delay_ns)]
        if isinstance(effect, RequestPayload):
            return [effect._replace(request_id=effect.request_id + SECOND_COPY_OFFSET)]
        if isinstance(effect, Persist):
            self._disk[me] = effect.state
        if not isinstance(effect, self.observed):
            return []
        return [TwinCommitted(effect) if isinstance(effect, Committed) else effect]


def _content(message: Message) -> object:
    """Return a message's content without its signatures, which the driver adds later."""
    if isinstance(message, messages.VoteMessage):
        return ("vote", *message.vote[:4])
    if isinstance(message, messages.TimeoutMessage):
        return ("timeout", *message.timeout[:5])
    if isinstance(message, messages.Proposal):
        return ("proposal", message.block.id)
    if isinstance(message, messages.EvidenceMessage):
        return ("evidence", *message.evidence.key())
    if isinstance(message, messages.BlocksRequest):
        return ("request", *message)
    return (type(message), message.signed_bytes()) if isinstance(message, Word) else message


@dataclass(kw_only=True)
class Twins(DoubledValidators):
    """Each attacker runs as two copies, one on each side of a network partition.

    The other validators are divided into two sides, and each side talks to one copy. Each copy
    follows the protocol, but together they equivocate, double-vote and contradict their own
    timeouts. The attackers' weight counts on both sides. Two conflicting commits require attackers
    with 2q - 1 of the weight, where q is the quorum share, and they are all convicted once the
    partition heals. With less weight, at most one side makes progress and the other catches up
    later. The attackers propose the transactions of both sides, so the split does not censor
    anyone.

    The second copy starts from the validator's current state, as if from a copy of its disk, so it
    contradicts nothing that the validator signed before the attack.

    Entries of the same coalition share one partition. One that specifies no sides uses those of
    another active entry.
    """

    kind: Literal["twins"]
    signs_twice = True
    sides: tuple[End, End] | None = None
    """The validators on each of the two sides. Attackers are on both. Default: two random
    halves."""
    balanced: Annotated[bool, Flag()] | None = None
    """With `true`, the attacker chooses two sides of nearly equal voting weight, which minimises
    the weight that it needs itself. Default: `false`."""
    turn_ns: Annotated[int, duration("10 ms", "1 d")] | None = None
    """Interval at which random sides are resampled. Default: the sides never change."""
    cut: Annotated[bool, Flag()] = True
    """Whether the network is partitioned between the two sides while the attack is active."""

    def findings(self) -> Iterator[Finding]:
        if self.balanced and (self.sides is not None or self.turn_ns is not None):
            yield ("balanced",), "selects the sides automatically: remove `sides` and `turn`"
        if self.sides is not None and self.turn_ns is not None:
            yield ("turn",), "`turn` applies only to random sides: remove `turn` or `sides`"

    @property
    def chooses_sides(self) -> bool:
        """Whether the attack sets `sides`, `balanced` or `turn`."""
        return self.sides is not None or bool(self.balanced) or self.turn_ns is not None

    def prepare(self) -> None:
        super().prepare()
        self._current: tuple[tuple[int, int], Sides] | None = None

    def sides_at(self, now_ns: int) -> Sides:
        coalition = self.coalition
        period = self._turn_at(now_ns), self._same_kind.stage_at(now_ns)
        if self._current is None or self._current[0] != period:
            sides = self._split(self._same_kind, coalition.identities, coalition.select, now_ns)
            self._current = period, sides
        return self._current[1]

    def _turn_at(self, now_ns: int) -> int:
        return now_ns // self.turn_ns if self.turn_ns else 0

    def _split(self, twins: SameKind, identities: int, select: Select, now_ns: int) -> Sides:
        """Return the two sides of the partition at one time: the scenario's, or random halves."""
        if self.sides is None:
            others = [who for who in range(identities) if who not in twins.nodes]
            stated = halves(others, twins.key, self._turn_at(now_ns))
        else:
            stated = select(self.sides[0]), select(self.sides[1])
        doubled = twins.scheduled_at(now_ns)
        first, second = ([who for who in side if who not in doubled] for side in stated)
        for who in twins.nodes:
            # Outside the time of its own entry, an attacker on neither side would link the two.
            if who not in doubled and who not in first and who not in second:
                min(first, second, key=len).append(who)
        return tuple(first), tuple(second)

    def link_rules(
        self, twins: SameKind, identities: int, select: Select, duration_ns: int
    ) -> Iterator[LinkRule]:
        """Yield the link rules that partition the two sides, one for each time that they change.

        `twins` are the coalition's entries of this kind. `select` returns the validators of a side.
        """
        at_ns = self.start_ns
        end_ns = duration_ns + 1 if self.end_ns is None else self.end_ns
        while self.cut and at_ns < end_ns:
            until_ns = min(end_ns, twins.next_change_ns(at_ns) or end_ns)
            if self.turn_ns is not None:
                until_ns = min(until_ns, (self._turn_at(at_ns) + 1) * self.turn_ns)
            first, second = self._split(twins, identities, select, at_ns)
            if first and second:
                yield LinkRule(
                    "drop",
                    NodeGroup(nodes=first),
                    NodeGroup(nodes=second),
                    both_ways=True,
                    start_ns=at_ns,
                    end_ns=until_ns,
                    probability_ppb=10**9,
                    delay_ns=0,
                )
            at_ns = until_ns


@dataclass(kw_only=True)
class LongRange(DoubledValidators):
    """Attackers build a conflicting branch from genesis and present it to their victims.

    When the attack starts, a second copy of each attacker begins at genesis, as if using old keys
    whose stake has long been withdrawn. The victims talk only to the second copies, and all other
    validators only to the first. If the attackers hold a quorum of the genesis weight, the second
    copies certify their own history at the normal block rate, with no stake left to slash.

    A validator checks the proofs of its last four epochs. It halts on a conflict within those
    epochs and ignores older conflicts, so unbonding has to take longer than four epochs. A
    validator that starts from genesis, because it is new or lost its state, cannot tell the
    histories apart and follows the one that it receives first. Only a recent checkpoint from a
    trusted source helps, a requirement known as weak subjectivity (V. Buterin, "Proof of Stake: How
    I Learned to Love Weak Subjectivity", 2014).
    """

    kind: Literal["long_range"]
    # Monitors do not see the second copies' certificates: no honest validator is in their epochs.
    observed = ()
    starts_at_genesis = True
    victims: End
    """The validators that are shown the conflicting branch."""

    def prepare(self) -> None:
        super().prepare()
        self._victims = self.coalition.select(self.victims)

    def sides_at(self, now_ns: int) -> Sides:
        """Return the validators without a second copy as (non-victims, victims)."""
        doubled = set(filter(self.coalition.owns, self._same_kind.scheduled_at(now_ns)))
        others = [who for who in range(self.coalition.identities) if who not in doubled]
        rest = tuple(other for other in others if other not in self._victims)
        return rest, tuple(victim for victim in self._victims if victim in others)

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Drop victims' messages, except requests for blocks or certificates; route the rest."""
        if (
            isinstance(event, events.BlocksReceived | events.MessageReceived)
            and event.sender in self._victims
        ):
            is_question = isinstance(event, events.MessageReceived) and isinstance(
                event.message, messages.BlocksRequest | messages.CertificateRequest
            )
            if not is_question:
                # Keep the real history, which a victim may send, away from the second copies.
                return []
        return super().receive(me, event, now_ns)

    def _isolate_second(self, me: int, effect: Edited, now_ns: int) -> list[Edited]:
        """Isolate the second copy's effect, and send the victims its proof of each ended epoch."""
        out = super()._isolate_second(me, effect, now_ns)
        if isinstance(effect, EpochChanged) and effect.epoch > 1:
            # Send the strongest possible claim: a proof that a quorum closed that epoch with
            # another block.
            proof = self._second[me].chain.proofs[effect.epoch - 1]
            out += [
                Send(victim, messages.EpochProofMessage(proof))
                for victim in self.sides_at(now_ns)[1]
            ]
        return out
