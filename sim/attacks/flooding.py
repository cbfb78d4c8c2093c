"""Flooding attacks: costly messages, premature timeouts, and thousands of proposals in one view."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal, cast

from sim.attacks.base import Alarm, Edited, ValidatorAttack, own_vote
from sim.protocol.effects import Broadcast, Send
from sim.protocol.messages import (
    BlocksRequest,
    LateVotes,
    Message,
    Proposal,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.sync import serve_blocks
from sim.protocol.types import Operation, Timeout, Vote, digest
from sim.settings.fields import Count, duration
from sim.settings.selection import End
from sim.world.crypto.signer import FORGED

_MESSAGE = "message"
_LEADERS = 3
_IDLE_NONCE = 1 << 33
"""A nonce that no validator reaches. An operation with it changes only the block's id."""


@dataclass(kw_only=True)
class InvalidSignatureFlood(ValidatorAttack):
    """Attackers flood their victims with forged votes, which the victims must verify.

    Each victim in turn receives `signatures` forged votes, in as few messages as the size limit
    allows. A receiver verifies a message before it rejects it (reason `invalid_signature`), so the
    flood takes CPU time and downlink bandwidth away from consensus. One worker verifies a few
    thousand ML-DSA-87 signatures per second. Each attacker gets at most `consensus.peer_share` of a
    victim's CPU time, and its other messages are dropped (reason `over_share`). Several attackers
    together can make views time out until the flood ends. Forged votes never count, and although
    the sender is known, it has signed nothing that could convict it.
    """

    kind: Literal["invalid_signature_flood"]
    every_ns: Annotated[int, duration("10 us", "1 h")]
    """Interval between each attacker's bursts."""
    signatures: Annotated[int, Count(1, 10_000)] = 1
    """Number of forged signatures in each burst."""
    victims: End
    """The validators to flood, one after another."""

    def prepare(self) -> None:
        self._victims = self.coalition.select(self.victims)
        self._sent = 0

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        return [Alarm(_MESSAGE, self.every_ns)]

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        """Send forged votes to the next honest victim in turn, and rearm the timer."""
        victims = [victim for victim in self._victims if not self.coalition.owns(victim)]
        self._sent += 1
        again = Alarm(_MESSAGE, self.every_ns)
        if not victims:
            return [again]
        victim = victims[self._sent % len(victims)]
        return [*(Send(victim, message) for message in self._forge_votes(me)), again]

    def _forge_votes(self, me: int) -> list[Message]:
        """Return forged votes for an unknown block, attributed to each validator in turn."""
        validator = self.coalition.cores[me]
        block = digest("flood", self.coalition.key, self._sent)
        first = self._sent * self.signatures
        voters = ((first + i) % self.coalition.identities for i in range(self.signatures))
        votes = tuple(Vote(validator.epoch, validator.view, block, who, FORGED) for who in voters)
        if len(votes) == 1:
            return [VoteMessage(votes[0])]
        most = self.coalition.identities
        return [LateVotes(votes[at : at + most]) for at in range(0, len(votes), most)]


@dataclass(kw_only=True)
class PeerFlood(ValidatorAttack):
    """Attackers flood upcoming leaders, or chosen victims, with expensive messages.

    The leader schedule is public, so a few identities can keep every leader busy during its turn.
    They need bandwidth but no stake, and sign nothing that could convict them. Without
    `consensus.fair_queueing`, views time out until the flood ends. `consensus.shut_out` stops only
    the forged votes. The attackers' own votes wait behind the flood on their uplinks.
    """

    kind: Literal["peer_flood"]
    what: Literal["forged_votes", "valid_votes", "requests", "blocks"]
    """The type of flood. A message with one vote per validator, forged or all the attacker's own,
    consumes the victim's CPU time. Requests for the epoch's blocks consume its uplink, and
    unsolicited copies of those blocks its downlink."""
    every_ns: Annotated[int, duration("10 us", "1 h")]
    """Interval between each attacker's bursts of one message per victim."""
    victims: End | None = None
    """The validators to flood. Default: the leaders of this view and the next two."""

    def prepare(self) -> None:
        self._votes: dict[int, LateVotes] = {}

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        return [Alarm(_MESSAGE, self.every_ns)]

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        """Send a flood message to each victim, by default the next leaders; rearm the timer."""
        validator = self.coalition.cores[me]
        message = self._flood_message(me)
        leaders = {validator.leader(validator.view + ahead) for ahead in range(_LEADERS)}
        victims = sorted(leaders) if self.victims is None else self.coalition.select(self.victims)
        sends = [Send(to, message) for to in victims if not self.coalition.owns(to)]
        return [*sends, Alarm(_MESSAGE, self.every_ns)]

    def _flood_message(self, me: int) -> Message:
        """Return the message that `what` selects: a sync request, a sync response or late votes."""
        if self.what in ("requests", "blocks"):
            validator = self.coalition.cores[me]
            request = BlocksRequest(b"", validator.chain.epoch.root_height, validator.epoch)
            if self.what == "requests":
                return request
            return serve_blocks(validator.chain, request, validator.parameters.sync_blocks)
        if me not in self._votes:
            vote = Vote(0, 0, digest("flood"), me, FORGED)
            if self.what == "valid_votes":
                signed = self.coalition.sign(me, VoteMessage(vote._replace(signature=b"")))
                vote = cast("VoteMessage", signed).vote
            self._votes[me] = LateVotes((vote,) * self.coalition.identities)
        return self._votes[me]


@dataclass(kw_only=True)
class TimeoutSpam(ValidatorAttack):
    """Attackers broadcast a timeout in every view, although they also vote.

    Right after each vote, an attacker broadcasts `repeats` copies of a timeout for the view that is
    `ahead` views later. Honest validators join in once the timeouts weigh more than the total
    weight minus the quorum. Below that weight, the attack costs only bandwidth and CPU time.

    Above that weight, with `ahead: 0`, each view gets a timeout certificate as well as its quorum
    certificate. The votes have already been sent, so the chain keeps its pace. No attacker is
    convicted, because its timeouts report its highest certificate.

    With `ahead` of 1 or more, honest validators leave views before they vote, unless the proposal
    arrives before the timeouts, and the chain nearly stalls. An attacker whose later vote builds on
    a higher certificate than its timeout reported commits the offence `stale_timeout`. Safety is
    never affected.
    """

    kind: Literal["timeout_spam"]
    decides = ("timeouts",)
    repeats: Annotated[int, Count(1, 1_000)] = 1
    """Number of times each timeout is sent."""
    ahead: Annotated[int, Count(0, 64)] = 0
    """How many views ahead of the vote the timeout is. With 1 or more, an attacker can be
    convicted."""

    def prepare(self) -> None:
        self._last_votes: dict[int, Vote] = {}

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        """Follow each new vote with `repeats` broadcasts of a timeout for `ahead` views later."""
        yield effect
        vote = own_vote(effect, me)
        # Under leader reputation, the same vote is sent to two validators.
        if vote is None or not isinstance(effect, Send) or vote == self._last_votes.get(me):
            return
        self._last_votes[me] = vote
        high = self.coalition.cores[me].chain.high_qc
        view = vote.view + self.ahead
        if high.epoch == vote.epoch and high.view < view:
            timeout = Timeout(vote.epoch, view, high.view, high.block, me)
            yield from [Broadcast(TimeoutMessage(timeout))] * self.repeats


@dataclass(kw_only=True)
class FloodBlocks(ValidatorAttack):
    """Byzantine leaders propose thousands of blocks in one view to fill their peers' block trees.

    The blocks differ in a no-op. Each is signed, and is valid wherever a block may hold an
    operation. Honest validators vote for the first block, keep four per leader and view, reject the
    rest (`too_many_twins`), and convict the leader using the first two. Blocks of other leaders are
    never displaced. The remaining cost is the downlink and CPU time needed to receive and verify
    the blocks, up to `consensus.peer_share`. This load can make views time out, and ends when the
    leader is jailed.
    """

    kind: Literal["flood_blocks"]
    decides = ("proposals",)
    signs_twice = True
    blocks: Annotated[int, Count(2, 10_000)] = 2_000
    """Number of different blocks proposed in each view that an attacker leads."""

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        """Follow each proposal with `blocks` - 1 conflicting proposals for the same view."""
        yield effect
        if isinstance(effect, Broadcast) and isinstance(effect.message, Proposal):
            block = effect.message.block
            for twin in range(1, self.blocks):
                idle = Operation("unjail", me, 0, _IDLE_NONCE + twin)
                only = (self.coalition.sign_operation(idle),)
                yield Broadcast(Proposal(replace(block, operations=only, signature=b"")))
