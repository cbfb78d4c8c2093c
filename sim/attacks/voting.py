"""Attacks in which validators vote twice or vote late."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Literal

from sim.attacks.base import Alarm, Edited, ValidatorAttack, own_vote
from sim.attacks.message_kinds import BALLOTS
from sim.attacks.message_rules import RuleAttack, Spared
from sim.attacks.rule_settings import MessageRule
from sim.protocol.effects import Broadcast, RequestPayload, Send
from sim.protocol.events import PayloadReady
from sim.protocol.messages import VoteMessage
from sim.protocol.types import BlockId, digest
from sim.protocol.words import Ballot
from sim.settings.fields import Flag, duration

_VIEWS_KEPT = 64


@dataclass(kw_only=True)
class DoubleVote(ValidatorAttack):
    """Attackers vote twice in each view: for the proposed block and for another one.

    The other block is one that a fellow attacker voted for in that view, or else a fabricated id.
    The vote collector receives both votes, which prove the offence, so the attacker is slashed and
    loses reputation. Attackers with less than 2q - 1 of the weight, where q is the quorum share,
    cannot break safety.
    """

    kind: Literal["double_vote"]
    decides = ("votes",)
    signs_twice = True

    def prepare(self) -> None:
        self._seen: dict[tuple[int, int], BlockId] = {}

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        """Follow each of the attacker's votes with a conflicting vote for the same view."""
        yield effect
        if isinstance(effect, Send) and isinstance(ballot := effect.message, Ballot):
            yield Broadcast(ballot._replace(value=digest(self.coalition.key, ballot.view)))
        vote = own_vote(effect, me)
        if vote is None or not isinstance(effect, Send):
            return
        view = vote.epoch, vote.view
        known = self._seen.setdefault(view, vote.block)
        other = known if known != vote.block else digest(self.coalition.key, *view)
        while len(self._seen) > _VIEWS_KEPT:
            del self._seen[next(iter(self._seen))]
        yield Send(effect.to, VoteMessage(vote._replace(block=other, signature=b"")))


@dataclass(kw_only=True)
class LazyVote(RuleAttack):
    """Attackers vote late, and optionally without waiting for the block's transactions.

    If the quorum needs their votes, because they hold more than 1 - q of the weight (q is the
    quorum share), the delay raises block latency. Otherwise it costs the attackers their
    attendance. Blind votes can finalise a block even though less than a quorum holds its
    transactions, and the validators that lack them must then fetch them. No attacker is convicted,
    and agreement is not affected.
    """

    kind: Literal["lazy_vote"]
    decides = ("votes",)
    amount_ns: Annotated[int, duration("0 s", "10 min")]
    """Delay of each vote."""
    blind: Annotated[bool, Flag()] = False
    """Whether attackers vote without waiting for the block's transactions."""

    def spared(self) -> Spared:
        return "nobody"

    def stated_rules(self) -> list[MessageRule]:
        return [MessageRule(action="delay", message=BALLOTS, amount_ns=self.amount_ns)]

    def change(self, me: int, effect: Edited, now_ns: int) -> Sequence[Edited]:
        """Answer requests for batches at once if `blind`, and apply the rules to other effects."""
        if self.blind and isinstance(effect, RequestPayload) and effect.refs:
            return [Alarm(PayloadReady(effect.refs, effect.request_id), 0)]
        return super().change(me, effect, now_ns)

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        assert isinstance(token, PayloadReady)
        return self.edit(me, list(self.coalition.cores[me].handle(token, now_ns)), now_ns)
