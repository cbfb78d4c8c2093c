"""Run a validator on a machine whose clock, disk and keys faults can impair.

The machine sits between a validator's state machine and its caller, which is the driver or an
attack. It determines the time that the validator sees, and whether and when its signed messages
leave. Messages that an adversary creates itself bypass it, because the adversary holds the keys.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from sim.attacks.base import Delayed
from sim.engine.transport.node import Chained, StateMachine
from sim.faults.machine import FaultyDisk, LocalClock
from sim.monitor.base import kind_of
from sim.protocol.chain import Chain
from sim.protocol.effects import Broadcast, Dropped, NoVote, Persist, Rejected, Send, SetTimer
from sim.protocol.events import BlocksReceived, Event, MessageReceived, Restarted
from sim.protocol.messages import EpochProofMessage, Message, Proposal, VoteMessage
from sim.protocol.state_sync.messages import Chunk
from sim.protocol.types import Block
from sim.protocol.words import Again, Word, parts
from sim.world.crypto.key_service import KeyService

if TYPE_CHECKING:
    from sim.engine.clouds.services import KeyServiceUse


class ImpairedValidator:
    """Wraps a validator's state machine with its clock, disk and keys.

    `must_sign(me, message)` returns True if a message still needs a signature of `me`.
    """

    def __init__(
        self,
        validator: StateMachine,
        me: int,
        disk: FaultyDisk,
        must_sign: Callable[[int, Message], bool],
    ) -> None:
        self.core = validator
        """The protocol state machine that runs on this machine. A failover replaces it."""
        self._me = me
        self._must_sign = must_sign
        self.clock = LocalClock()
        self.disk = disk
        self.unsigned = 0
        """Number of faults that prevent signing."""
        self.account: KeyServiceUse | None = None
        """The key service that holds its keys, or None if it holds them itself."""
        self.services: list[KeyService] = []
        """Key services that must all grant a signature."""
        self.signed = self.signing_ns = 0
        """Number of signatures that services granted, and their total time."""
        self._unwritten: Persist | None = None
        self._last_ns = 0
        """The time at which the last signed message leaves. Later ones never overtake it."""

    @property
    def chain(self) -> Chain:
        return cast("Chained", self.core).chain

    def handle(self, event: Event, now_ns: int) -> list[Any]:
        """Pass `event` to the validator at its local time, and return the delayed effects."""
        if isinstance(event, Restarted):
            # State that was not written to disk is lost in the crash.
            self._unwritten = None
            self._last_ns = now_ns
            self.disk.crash(now_ns)
        elif self.disk.full:
            lost = _disk_full_rejection(event)
            if lost is not None:
                return [lost]
        effects: list[Any] = self.core.handle(event, self.clock.local_ns(now_ns))
        if not self.clock.true:
            effects = [self._to_true_time(effect, now_ns) for effect in effects]
        if self._is_unimpaired(now_ns):
            return effects
        return self._delay_signed(effects, now_ns)

    def _to_true_time(self, effect: Any, now_ns: int) -> Any:
        """Convert a timer's delay from the validator's local clock to true time."""
        if type(effect) is not SetTimer:
            return effect
        due_ns = self.clock.true_ns(self.clock.local_ns(now_ns) + effect.delay_ns)
        return SetTimer(effect.timer_id, max(0, due_ns - now_ns))

    def _is_unimpaired(self, now_ns: int) -> bool:
        """Return True if no fault or key service delays or blocks the validator's messages."""
        if self.unsigned or self.services or self._unwritten is not None:
            return False
        return self.disk.sound and self.disk.durable_ns(now_ns) == now_ns >= self._last_ns

    def _delay_signed(self, effects: list[Any], now_ns: int) -> list[Any]:
        """Delay signed messages until the state is persisted and the signature is granted.

        A message that cannot leave is replaced by an observation that says why.
        """
        out: list[Any] = []
        if self._unwritten is not None:
            self._persist(self._unwritten, now_ns, out)
        signed: tuple[Any, int | None] = (None, None)
        for effect in effects:
            if type(effect) is Persist:
                self._persist(effect, now_ns, out)
            elif isinstance(effect, Send | Broadcast) and self._must_sign(self._me, effect.message):
                if self._unwritten is not None or self.unsigned:
                    why = "not_signed" if self._unwritten is None else "not_persisted"
                    refusal = _send_failure(effect.message, why)
                    # Under leader reputation, one vote goes to two validators.
                    if type(refusal) is not NoVote or out[-1:] != [refusal]:
                        out.append(refusal)
                    continue
                if signed[0] is not effect.message:
                    signed = (effect.message, self._stored_and_signed_ns(effect.message, now_ns))
                if signed[1] is None:
                    out.append(_send_failure(effect.message, "not_persisted"))
                else:
                    out.append(_with_delay(effect, signed[1] - now_ns))
            else:
                out.append(effect)
        return out

    def _stored_and_signed_ns(self, message: Message, now_ns: int) -> int | None:
        """Return when a new signed message can be sent, or None if it cannot be written down.

        A protocol of `Rules` has no `Persist` effects. It writes each message before sending it.
        """
        if isinstance(message, Word) and self.disk.write(now_ns) is None:
            return None
        return self._leaves_ns(now_ns)

    def _leaves_ns(self, now_ns: int) -> int:
        """Return the time at which a message that is created now can be sent.

        It waits for the disk and for its signature, which proceed in parallel.
        """
        granted = [service.sign(now_ns) for service in self.services]
        if granted:
            took_ns = max(granted) - now_ns
            self.signed += 1
            self.signing_ns += took_ns
            if self.account is not None:
                self.account.count_signature(took_ns)
        self._last_ns = max([self.disk.durable_ns(now_ns), self._last_ns, *granted])
        return self._last_ns

    def _persist(self, effect: Persist, now_ns: int, out: list[Any]) -> None:
        """Append a write to `out` with the disk's delay, or keep it back if the disk fails."""
        done_ns = self.disk.write(now_ns)
        self._unwritten = effect if done_ns is None else None
        if done_ns is not None:
            out.append(_with_delay(effect, done_ns - now_ns))


def _with_delay(effect: Any, delay_ns: int) -> Any:
    return Delayed(effect, delay_ns) if delay_ns else effect


def _disk_full_rejection(event: Event) -> Rejected | None:
    """Return the `Rejected` record with which a validator whose disk is full refuses an event.

    Return None if the event carries no blocks, and so needs no disk space.
    """
    if isinstance(event, BlocksReceived):
        return Rejected(event.sender, "blocks", "disk_full")
    if not isinstance(event, MessageReceived):
        return None
    kind = type(event.message)
    if kind is EpochProofMessage:
        return Rejected(event.sender, "epochproof", "disk_full")
    if kind in (Chunk, Proposal) or _carries_block(event.message):
        return Rejected(event.sender, kind.__name__.lower(), "disk_full")
    return None


def _carries_block(message: Message) -> bool:
    """Return whether a message of a protocol of `Rules` has a block anywhere in it."""
    return isinstance(message, Word | Again) and any(type(part) is Block for part in parts(message))


def _send_failure(message: Message, reason: str) -> Any:
    """Return the observation that a validator could not send a signed message."""
    if type(message) is VoteMessage:
        vote = message.vote
        return NoVote(vote.epoch, vote.view, vote.block, reason)
    return Dropped(kind_of(type(message)), 1, reason)
