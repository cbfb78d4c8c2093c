"""A validator that acts in rounds, for `explore` and for runs that repeat its counterexamples.

In each round, it handles all messages that have arrived, in a fixed order, and then the timers that
are due. As in the driver, a timer replaces the previous one of the same name.

A lie is a Byzantine action.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, TypeAlias

from sim.attacks import lies
from sim.attacks.base import Corrupted
from sim.engine.validators.script import ScriptRunner
from sim.engine.validators.scripted_batches import ScriptedBatches
from sim.protocol.effects import (
    Broadcast,
    Certified,
    Persist,
    RequestBlocks,
    RequestPayload,
    Send,
    SetTimer,
)
from sim.protocol.events import (
    BlocksReceived,
    Event,
    MessageReceived,
    OperationSubmitted,
    PayloadReady,
    Restarted,
    Started,
    TimerFired,
)
from sim.protocol.hosting.gate import Contents
from sim.protocol.hosting.replica import REPAIR
from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    Message,
    OperationMessage,
    TimeoutMessage,
)
from sim.protocol.types import new_tuple
from sim.protocol.validator import Validator
from sim.protocol.words import Again, BlockWord, Certificate, Word, parts
from sim.scenario.sections.lockstep import Lockstep
from sim.world.crypto.signing import Signatures

Envelope: TypeAlias = tuple[int, Message]
"""A message with its sender."""
RoundAction: TypeAlias = tuple[str, Any]
"""A fault of one validator, with its victim, the peers of a twin, or None."""
_TICK = (0, 0, "(round)")
_MARKS: Final = Signatures(None, 0)


def with_signature(me: int, message: Message) -> Message:
    """Return a message as it arrives, with a placeholder for its sender's signature."""
    return _MARKS.sign(me, message) if _MARKS.needs_signature(me, message) else message


class RoundNode:
    """A validator that runs in rounds, with its clock, timers, disk and Byzantine actions."""

    def __init__(self, validator: Any, size: int, round_ns: int) -> None:
        self.core = validator
        self.size = size
        self.round_ns = round_ns
        self.ahead_ns = -round_ns
        """Its clock minus the true time. Its clock reads 0 in round 1."""
        self.timers: dict[str, Any] = {}
        """The due time and id of each timer, by name."""
        self.disk: Any = None
        self.lies: tuple[tuple[str, int | None], ...] = ()
        self.oldest_first = False
        """Whether it handles the messages with the oldest certificates first in each round."""
        self.is_hasty = False
        """Whether its timers expire at the end of each round in which it receives a message."""
        self.bundles = False
        """Whether it takes in the votes and reports of a round at once, which saves work."""
        self.twin: RoundNode | None = None
        """A second copy of a Byzantine validator, which has the same identity and key."""
        self.peers: tuple[int, ...] = ()
        """The validators that exchange messages with the twin, and not with this copy."""
        self.is_scripted = False
        """Whether it has stopped running the protocol, and only listens on behalf of a script."""
        self.batches: ScriptedBatches | None = None
        self._is_twin = False

    def play(
        self, number: int, envelopes: list[Envelope], actions: Sequence[RoundAction] = ()
    ) -> list[Any]:
        """Run one round. Return the messages sent, including to itself, and the observations."""
        out: list[Any] = []
        second: list[Any] = []
        if not self.is_scripted and ("scripted", None) in actions:
            self.is_scripted = True
            self.timers = {}
            self.core.heard.eager = True  # It keeps the votes beyond a quorum too.
            out.append(Corrupted())
        if self.is_scripted:
            self._listen(envelopes, out)
            return out
        if number == 1:
            self._dispatch(Started(), number, out)
        for does, victim in actions:
            if does == "restart":
                self.timers = {}
                envelopes = []
                self._dispatch(Restarted(self.disk), number, out)
            elif does == "early":
                dues = [due for name, (due, _) in self.timers.items() if name != REPAIR]
                self.ahead_ns = max(self.ahead_ns, min(dues, default=0) - number * self.round_ns)
                self._fire_due_timers(number, out)
            elif does == "oldest_first":
                self.oldest_first = True
            elif does == "hasty":
                self.is_hasty = True
            elif does == "bundles":
                self.bundles = True
            elif does == "twin":
                self.peers = victim
                if self.twin is None:
                    self.twin = self._new_twin(number, second)
                    out.append(Corrupted())
            else:
                self.lies += ((does, victim),)
                out.append(Corrupted())
        if self.twin is None:
            self._handle_round(number, envelopes, out)
            return out
        peers = self.peers
        self._handle_round(number, [each for each in envelopes if each[0] not in peers], out)
        self.twin._handle_round(number, [each for each in envelopes if each[0] in peers], second)
        rest = [i for i in range(self.size) if i not in peers and i != self.core.me]
        sent = [each for each in second if type(each) in (Send, Broadcast, Certificate, Certified)]
        return _restrict_to(out, rest) + _restrict_to(sent, peers)

    def _listen(self, envelopes: list[Envelope], out: list[Any]) -> None:
        """Store what arrives without applying the rules, and answer requests for blocks."""
        validator = self.core
        for sender, message in self._in_order(envelopes):
            if isinstance(message, BlocksRequest):
                most = validator.parameters.sync_blocks
                reply = validator.blocks.reply(message.wanted, message.above_height, most)
                out += [] if reply is None else [Send(sender, reply)]
            elif isinstance(message, (Word, Again)):
                contents = Contents(message, validator.heard)
                for certificate, slot, alone in contents.certificates:
                    validator.heard.adopt(certificate, slot, alone)
                for part, _, _ in contents.proposals:
                    validator.heard.add(part, [])
                    validator.blocks.add((part.value,), 0)
                for part in contents.words:
                    validator.heard.add(part, [])

    def restore_honesty(self) -> None:
        """End all Byzantine actions, early timeouts and message bundling."""
        self.lies = ()
        self.twin = None
        self.is_hasty = False
        self.bundles = False

    def _new_twin(self, number: int, out: list[Any]) -> RoundNode:
        """Start a second copy of this validator from genesis, with the same clock."""
        own = self.core
        is_main = isinstance(own, Validator)
        copy = Validator(own.me, own.parameters, own.ledger) if is_main else own.twin()
        twin = RoundNode(copy, self.size, self.round_ns)
        twin.ahead_ns = self.ahead_ns
        twin.batches = self.batches
        twin._is_twin = True
        twin._dispatch(Started(), number, out)
        return twin

    def _handle_round(self, number: int, envelopes: list[Envelope], out: list[Any]) -> None:
        """Deliver a round's messages, fire its due timers, and add the effects to `out`."""
        ordered = self._in_order(envelopes)
        for sender, message in _bundle_votes(ordered) if self.bundles else ordered:
            self._dispatch(arrival_event(sender, message), number, out)
            if self.lies and ("two_faced", sender) in self.lies:
                out += [Send(sender, each) for each in lies.echo(self.core.me, message)]
        if self.is_hasty and envelopes:
            for name in [each for each in self.timers if each != REPAIR]:
                self.timers[name] = (0, self.timers[name][1])
        self._fire_due_timers(number, out)

    def next_round(self) -> int:
        """Return the round in which the validator's next timer fires."""
        due_ns: int = min(self.timers.values(), default=(1 << 62,))[0]
        number = -((self.ahead_ns - due_ns) // self.round_ns)
        return number if self.twin is None else min(number, self.twin.next_round())

    def _in_order(self, envelopes: list[Envelope]) -> list[Envelope]:
        """Order messages by sender, cyclically from this validator, and then by content."""
        if len(envelopes) < 2:
            return envelopes
        me = self.core.me
        size = self.size
        keys: list[Any] = [((by - me) % size, type(each).__name__) for by, each in envelopes]
        if len(set(keys)) < len(keys):
            pairs = zip(keys, envelopes, strict=True)
            keys = [(key, repr(envelope) if keys.count(key) > 1 else "") for key, envelope in pairs]
        ordered = [envelopes[at] for at in sorted(range(len(keys)), key=keys.__getitem__)]
        return sorted(ordered, key=_newest_certificate) if self.oldest_first else ordered

    def _fire_due_timers(self, number: int, out: list[Any]) -> None:
        """Fire the timers that are due by round `number` on the local clock, earliest first."""
        now_ns = number * self.round_ns + self.ahead_ns
        while self.timers and (first := min(self.timers.values()))[0] <= now_ns:
            del self.timers[first[1][2]]
            self._dispatch(TimerFired(first[1]), number, out)

    def _dispatch(self, event: Event, number: int, out: list[Any]) -> None:
        """Pass an event to the validator, followed at once by the messages that it sends itself."""
        me: int = self.core.me
        waiting = [event]
        now_ns = number * self.round_ns + self.ahead_ns
        while waiting:
            for effect in self.core.handle(waiting.pop(0), now_ns):
                kind = type(effect)
                if self._is_twin and kind in (Send, Broadcast):
                    # Without transactions, both copies would build the very same blocks.
                    effect = effect._replace(message=lies.of_twin(me, effect.message))
                if kind is SetTimer:
                    self.timers[effect.timer_id[2]] = (now_ns + effect.delay_ns, effect.timer_id)
                elif kind is RequestPayload:
                    waiting[:0] = self._payload(effect, number)
                elif kind is RequestBlocks:
                    out += self._apply_lies(Send(effect.peer, BlocksRequest(*effect[1:])))
                elif kind is Send and effect.to == me:
                    waiting.append(arrival_event(me, with_signature(me, effect.message)))
                    out.append(effect)
                elif self.lies and kind in (Send, Broadcast):
                    out += self._apply_lies(effect)
                else:
                    self.disk = effect.state if kind is Persist else self.disk
                    out.append(effect)

    def _payload(self, request: RequestPayload, number: int) -> list[Event]:
        """Return the answer to a request for batches, or nothing if one of them is missing."""
        refs = request.refs
        true_ns = number * self.round_ns
        if self.batches is not None:
            if self.batches.ready_ns(self.core.me, refs, true_ns) > true_ns:
                return []
            refs = refs or self.batches.new_refs(self.core.me, true_ns)
        return [PayloadReady(refs, request.request_id)]

    def _apply_lies(self, effect: Send | Broadcast) -> list[Send]:
        """Apply the Byzantine actions to a message, and return the resulting sends."""
        found = []
        for to in [effect.to] if isinstance(effect, Send) else range(self.size):
            messages = [effect.message] if to != self.core.me else []
            for lie, victim in self.lies:
                if victim in (None, to):
                    messages = [
                        new for old in messages for new in lies.apply_lie(lie, self.core, old)
                    ]
            found += [Send(to, message) for message in messages]
        return found


def _bundle_votes(envelopes: list[Envelope]) -> list[Envelope]:
    """Merge a round's messages that carry no block or proof into one, which comes last."""
    single: list[Envelope] = []
    bare: list[Envelope] = []
    for envelope in envelopes:
        message = envelope[1]
        is_bare = isinstance(message, Word) and not (
            message.proof or isinstance(message, BlockWord)
        )
        (bare if is_bare else single).append(envelope)
    if len(bare) < 2:
        return single + bare
    return [*single, (bare[0][0], Again(tuple([message for _, message in bare])))]


def _restrict_to(effects: list[Any], receivers: Sequence[int]) -> list[Any]:
    """Return the effects of one copy of a validator, whose messages reach only `receivers`."""
    found: list[Any] = []
    for effect in effects:
        if type(effect) is Broadcast:
            found += [Send(to, effect.message) for to in receivers]
        elif type(effect) is not Send or effect.to in receivers:
            found.append(effect)
    return found


def _newest_certificate(envelope: Envelope) -> tuple[int, int]:
    """Return the highest height and view among the certificates that a message carries."""
    message = envelope[1]
    if isinstance(message, TimeoutMessage):
        return message.timeout.epoch, message.timeout.high_qc_view
    carried = parts(message) if isinstance(message, Word) else []
    return max([(c.height, c.view) for c in carried if type(c) is Certificate], default=(0, 0))


def arrival_event(sender: int, message: Message) -> Event:
    """Return the event for a message with valid signatures."""
    if type(message) is BlocksResponse:
        return BlocksReceived(sender, message)
    return new_tuple(MessageReceived, (sender, message, True))


class LockstepValidator:
    """Wraps a validator in a run, so that it acts in rounds at first and then event by event."""

    def __init__(self, validator: Any, size: int, lockstep: Lockstep) -> None:
        self._node = RoundNode(validator, size, lockstep.round_ns)
        if lockstep.batches:
            self._node.batches = ScriptedBatches(lockstep.batches, lockstep.round_ns)
        self._lockstep = lockstep
        self.script_runner = ScriptRunner(
            lockstep.script or (), lockstep.byzantine or (), size, lockstep.honest_from
        )
        self._envelopes: list[Envelope] = []
        self._restarted = self._free = False
        self.received: Callable[[int, int, Message], None] | None = None
        """Called with the receiver, the time and the message for each message of a round."""

    @property
    def core(self) -> Any:
        return self._node.core

    @property
    def chain(self) -> Any:
        return self._node.core.chain

    def handle(self, event: Event, now_ns: int) -> list[Any]:
        """Buffer messages and play a round per tick; after the last, pass events through."""
        node = self._node
        if self._free:
            return [] if node.is_scripted else list(node.core.handle(event, now_ns + node.ahead_ns))
        number, past_ns = divmod(now_ns, node.round_ns)
        tick = SetTimer(_TICK, node.round_ns - past_ns)
        if isinstance(event, (MessageReceived, BlocksReceived)):
            if event.verified and event.sender != node.core.me:
                self._envelopes.append((event.sender, event[1]))
            return []
        if isinstance(event, OperationSubmitted):
            self._envelopes.append((node.core.me, own := OperationMessage(event.operation)))
            return [Broadcast(own)]
        if not isinstance(event, TimerFired):
            if isinstance(event, Restarted):
                self._restarted = True
                node.disk = event.persisted
            return [tick]
        mine = [d for d in self._lockstep.deeds if (d.round, d.node) == (number, node.core.me)]
        actions: list[RoundAction] = [("restart", None)] * self._restarted
        self._free = number > self._lockstep.rounds
        if self._free or number >= (self._lockstep.honest_from or number + 1):
            node.restore_honesty()
        epoch = getattr(node.core, "epoch", 0)
        out = node.play(
            number, self._envelopes, actions + [(d.does, d.peers or d.victim) for d in mine]
        )
        out = self.script_runner.apply(number, node.core, out)
        # Monitors see a round's effects only after all its messages, so they could not tell which
        # messages came after the end of an epoch.
        if self.received and not self._restarted and epoch == getattr(node.core, "epoch", 0):
            for _, message in self._envelopes:
                self.received(node.core.me, now_ns, message)
        self._envelopes = []
        self._restarted = False
        if not self._free:
            return [*out, tick]
        local_ns = now_ns + node.ahead_ns
        out += self.script_runner.release()
        return out + [SetTimer(name, max(0, due - local_ns)) for due, name in node.timers.values()]
