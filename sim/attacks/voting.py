"""Attacks by votes: validators that vote twice, or late."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated, Any, Literal

from sim.attacks.base import Alarm, Delayed, Edited, ValidatorAttack, message_of, own_vote
from sim.protocol.effects import Broadcast, RequestPayload, Send
from sim.protocol.events import PayloadReady
from sim.protocol.messages import VoteMessage
from sim.protocol.types import BlockId, digest
from sim.protocol.words import Ballot
from sim.settings.fields import Flag, duration

_VIEWS_KEPT = 64


@dataclass(kw_only=True)
class DoubleVote(ValidatorAttack):
    """Vote twice in a view: for the proposal and for a block of the adversary's own.

    The other block is one that a member voted for in that view, else an invented id. The collector
    sees both: two votes by one key in one view are Evidence. With less than 2q-1 of the weight it
    cannot break safety; its stake and reputation are slashed.
    """

    kind: Literal["double_vote"]
    decides = ("votes",)
    signs_twice = True

    def prepare(self) -> None:
        self._seen: dict[tuple[int, int], BlockId] = {}

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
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
class LazyVote(ValidatorAttack):
    """Vote late, and without looking.

    Late votes cost the chain latency where the quorum needs them (members above 1 - q), and the
    members their attendance where it does not. Blind votes certify blocks whose transactions too
    few may hold: with honest holders below a quorum such a block is final, and who lacks the
    payload has to pull it. Neither convicts; neither touches agreement.
    """

    kind: Literal["lazy_vote"]
    decides = ("votes",)
    amount_ns: Annotated[int, duration("0 s", "10 min")]
    """How long each vote is held back."""
    blind: Annotated[bool, Flag()] = False
    """Whether they vote before they hold the payload."""

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        if own_vote(effect, me) is not None or isinstance(message_of(effect), Ballot):
            yield Delayed(effect, self.amount_ns)
        elif self.blind and isinstance(effect, RequestPayload) and effect.refs:
            yield Alarm(PayloadReady(effect.refs, effect.request_id), 0)
        else:
            yield effect

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        assert isinstance(token, PayloadReady)
        return self.edit(me, list(self.coalition.cores[me].handle(token, now_ns)), now_ns)
