"""Attacks by too much: forged votes, timeouts out of turn, a view full of proposals."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal

from sim.attacks.base import Alarm, Edited, ValidatorAttack, own_vote
from sim.protocol.effects import Broadcast, Send
from sim.protocol.messages import LateVotes, Message, Proposal, TimeoutMessage, VoteMessage
from sim.protocol.types import Operation, Timeout, Vote, digest
from sim.settings.fields import Count, duration
from sim.settings.selection import End
from sim.world.crypto.signer import FORGED

_MESSAGE = "message"
_IDLE_NONCE = 1 << 33
"""No validator makes so many operations: one with this nonce has no effect but on a block's id."""


@dataclass(kw_only=True)
class InvalidSignatureFlood(ValidatorAttack):
    """Send what others must verify in vain.

    The victims get in turn messages of `signatures` forged votes each. Each is verified at the
    receiver before it is refused (reason invalid_signature), so a flood takes the victims'
    processors and downlinks from consensus; ML-DSA-87 verifies a few thousand a second a worker. It
    raises latency until views time out, and stops when the flood stops; it never counts as a vote.
    The sender is known, but nothing that it signed convicts it.
    """

    kind: Literal["invalid_signature_flood"]
    every_ns: Annotated[int, duration("10 us", "1 h")]
    """Time between two messages of one member."""
    signatures: Annotated[int, Count(1, 10_000)] = 1
    """Forged signatures a message."""
    victims: End
    """Who is flooded, in turn."""

    def prepare(self) -> None:
        self._victims = self.coalition.select(self.victims)
        self._sent = 0

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        return [Alarm(_MESSAGE, self.every_ns)]

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        victims = [victim for victim in self._victims if not self.coalition.owns(victim)]
        self._sent += 1
        again = Alarm(_MESSAGE, self.every_ns)
        if not victims:
            return [again]
        return [Send(victims[self._sent % len(victims)], self._forged(me)), again]

    def _forged(self, me: int) -> Message:
        """Return votes that claim to be everybody's in turn, for a block that nobody has seen."""
        core, block = self.coalition.cores[me], digest("flood", self.coalition.key, self._sent)
        first = self._sent * self.signatures
        votes = tuple(
            Vote(core.epoch, core.view, block, (first + i) % self.coalition.identities, FORGED)
            for i in range(self.signatures)
        )
        return VoteMessage(votes[0]) if len(votes) == 1 else LateVotes(votes)


@dataclass(kw_only=True)
class TimeoutSpam(ValidatorAttack):
    """Send timeouts of every view as it starts, and vote all the same.

    Right after an own vote a member broadcasts `repeats` timeouts of the view `ahead` of the voted
    one. Honest validators join once timeouts weigh more than W - Q. Below, the spam costs bandwidth
    and processors only. Above, with `ahead` 0, each view gets a timeout certificate beside its
    quorum certificate, but the votes are out already and the chain keeps its pace; nothing
    convicts, for the timeouts name the highest certificate that the member has. With `ahead` 1 or
    more the others leave views before they vote, unless the proposal outruns the timeouts, and the
    chain all but stands still; a member whose vote is certified above the certificate that it named
    is guilty of stale_timeout. Safety is never touched.
    """

    kind: Literal["timeout_spam"]
    decides = ("timeouts",)
    repeats: Annotated[int, Count(1, 1_000)] = 1
    """How often each timeout is sent."""
    ahead: Annotated[int, Count(0, 64)] = 0
    """How many views above the one voted in; from 1 on a member may be convicted."""

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        yield effect
        vote = own_vote(effect, me)
        if vote is None or not isinstance(effect, Send):
            return
        high, view = self.coalition.cores[me].chain.high_qc, vote.view + self.ahead
        if high.epoch == vote.epoch and high.view < view:
            timeout = Timeout(vote.epoch, view, high.view, high.block, me)
            yield from [Broadcast(TimeoutMessage(timeout))] * self.repeats


@dataclass(kw_only=True)
class FloodBlocks(ValidatorAttack):
    """As leaders, propose thousands of different blocks in one view, to fill the others' trees.

    They differ in an operation without effect; each is signed, and sound wherever it may hold one.
    Honest validators vote for the first, keep four of one leader and view, refuse the others
    (`too_many_twins`), and convict the leader by the first two. What is left is the time that their
    downlinks and processors take to read and verify them all: it can cost views, and ends once the
    leader is jailed. Nobody else's blocks lose their room.
    """

    kind: Literal["flood_blocks"]
    decides = ("proposals",)
    signs_twice = True
    blocks: Annotated[int, Count(2, 10_000)] = 2_000
    """Different blocks in each view that a member leads."""

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        yield effect
        if isinstance(effect, Broadcast) and isinstance(effect.message, Proposal):
            block = effect.message.block
            for twin in range(1, self.blocks):
                idle = Operation("unjail", me, 0, _IDLE_NONCE + twin)
                only = (self.coalition.sign_operation(idle),)
                yield Broadcast(Proposal(replace(block, operations=only, signature=b"")))
