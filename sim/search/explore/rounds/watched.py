"""A validator that runs in rounds, and whose commits and signed messages are checked."""

from __future__ import annotations

from typing import Any, TypeAlias

from sim.engine.validators.lockstep import Envelope, RoundNode, with_signature
from sim.protocol.effects import Broadcast, Committed, EpochChanged, Forked, Send, SnapshotInstalled
from sim.protocol.messages import TimeoutMessage, VoteMessage
from sim.protocol.types import BlockId, PayloadRef
from sim.protocol.words import Word

CONFLICT = "conflict"
CONTRADICTION = "contradiction"
STANDSTILL = "standstill"
LIVELOCK = "livelock"
ERROR = "error"
UNAVAILABLE = "unavailable"
STARVATION = "starvation"
BREACH = "breach"
"""The kind of a violation that the engine's monitors explain."""
Chain: TypeAlias = tuple[BlockId, ...]
SKIPPED = b""
"""In a chain, a block that the validator has skipped with a snapshot."""


class WatchedNode(RoundNode):
    """A validator, with a record of what it has committed and signed."""

    chain: Chain = ()
    broke = ""
    liar = False
    """Whether it has ever been Byzantine, in which case it is no longer checked."""
    rivals: Chain = ()
    """Its final block, and a conflicting one that it had to commit."""
    ordered: frozenset[PayloadRef] = frozenset()
    """The batches in its final blocks."""
    _spent: tuple[int, ...] = (0, 0)
    """In the main protocol, the epoch and view of its last vote or timeout."""
    _signed: tuple[Word, ...] = ()
    """The messages that it has signed in phases that are not durable."""

    def act(self, number: int, envelopes: list[Envelope], actions: Any = ()) -> list[Envelope]:
        """Run one round on arrived messages and faults; return (receiver, message) pairs."""
        return self.envelopes(self.run_round(number, envelopes, actions))

    def run_round(self, number: int, envelopes: list[Envelope], actions: Any = ()) -> list[Any]:
        """Run one round, record what the validator commits and signs, and return its effects."""
        effects = self.play(number, envelopes, actions)
        if self.lies or self.twin is not None or self.is_scripted:
            self.liar = True
            self.chain = ()
        for effect in () if self.liar else effects:
            kind = type(effect)
            if kind is Send:
                self._promise(effect.message)
            elif kind is Committed:
                self.chain += (effect.block,)
                self._order(effect.block)
            elif kind is SnapshotInstalled:
                self.chain += (SKIPPED,) * (effect.height - 1 - len(self.chain)) + (effect.block,)
            elif kind is Forked and effect.kind == "finality":
                self.broke = CONFLICT
                self.rivals = effect.branches
            elif kind is EpochChanged and 3 * effect.quorum <= 2 * effect.total_weight:
                self.broke = self.broke or BREACH  # Two such quorums may share only liars.
        return effects

    def _order(self, block: BlockId) -> None:
        """Note the batches of a final block, and check that the validator can obtain them."""
        held = None if self.batches is None else self.core.blocks.held.get(block)
        if self.batches is not None and held is not None:
            self.ordered = self.ordered.union(held.block.payload)
            if not self.ordered.isdisjoint(self.batches.withheld):
                self.broke = UNAVAILABLE

    def envelopes(self, effects: list[Any]) -> list[Envelope]:
        """Return the signed messages among some effects, as (receiver, message) pairs."""
        me: int = self.core.me
        sent: list[Envelope] = []
        for effect in effects:
            kind = type(effect)
            if kind is Send and effect.to != me:
                sent.append((effect.to, with_signature(me, effect.message)))
            elif kind is Broadcast:
                message = with_signature(me, effect.message)
                sent += [(to, message) for to in range(self.size) if to != me]
        return sent

    def copy(self, state_machine: Any) -> WatchedNode:
        """Return a copy of this validator that runs `state_machine`."""
        twin = WatchedNode(state_machine, self.size, self.round_ns)
        twin.ahead_ns = self.ahead_ns
        twin.timers = self.timers.copy()
        twin.disk = self.disk
        twin.lies = self.lies
        twin.liar = self.liar
        twin.chain = self.chain
        twin.broke = self.broke
        twin.rivals = self.rivals
        twin._spent = self._spent
        twin._signed = self._signed
        return twin

    def _promise(self, message: Any) -> None:
        """Record a signed message, and check whether it contradicts an earlier one."""
        if type(message) in (VoteMessage, TimeoutMessage):
            if type(message) is VoteMessage and message.vote[:2] <= self._spent:
                self.broke = CONTRADICTION
            self._spent = max(self._spent, message[0][:2])
        elif isinstance(message, Word) and not message.durable:
            before = [w for w in self._signed if type(w) is type(message) and w[:2] == message[:2]]
            if before and before[0].value != message.value:
                self.broke = CONTRADICTION
            self._signed += (message,) if not before else ()
