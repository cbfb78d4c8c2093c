"""Attackers abstain, enlarge honest proposals, and flood the voters that the quorum then needs.

With 30 % of the stake abstaining, a quorum needs nearly every honest vote, so the slowest honest
validators set the pace. Every signature is valid, and no attacker can be convicted.
"""

from sim.attacks.base import Alarm, Edited, ValidatorAttack, message_of
from sim.protocol.effects import Send
from sim.protocol.events import Event, MessageReceived
from sim.protocol.messages import LateVotes, TimeoutMessage, VoteMessage
from sim.protocol.types import Timeout, Vote
from sim.protocol.validator import Validator

MS = 1_000_000
TICK_MS = 400
"""Each identity acts this often. Their ticks are staggered."""


class Squeeze(ValidatorAttack):
    """Abstain, enlarge honest proposals, and flood the voters that the quorum then needs."""

    def prepare(self) -> None:
        self.floods: dict[int, LateVotes] = {}
        self.timed_out: dict[int, tuple[int, int]] = {}
        self.fed: set[tuple[int, bytes]] = set()

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        return [Alarm("tick", (1 + me * 37 % TICK_MS) * MS)]

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Let only the first identity follow the chain, without counting votes."""
        is_vote = isinstance(event, MessageReceived) and isinstance(event.message, VoteMessage)
        return [] if is_vote or me != self.coalition.members[0] else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return [each for each in effects if message_of(each) is None]

    def on_alarm(self, me: int, token: str, now_ns: int) -> list[Edited]:
        core = self.coalition.cores[self.coalition.members[0]]
        effects: list[Edited] = [Alarm("tick", TICK_MS * MS)]
        for view in (core.view + 1, core.view + 2):
            if not self.coalition.owns(core.leader(view)):
                effects += self.enlarge(me, core, view)
        if me not in self.floods:
            old_vote = self.vote_of(me, 0, 0, bytes(32))
            self.floods[me] = LateVotes((old_vote,) * self.coalition.identities)
        return effects + [Send(who, self.floods[me]) for who in self.victims(core)]

    def enlarge(self, me: int, core: Validator, view: int) -> list[Edited]:
        """Send a view's leader a timeout and late votes, which its proposal has to carry."""
        leader, high = core.leader(view), core.chain.high_qc
        effects: list[Edited] = []
        if self.timed_out.get(me, (0, 0)) < (core.epoch, view):
            self.timed_out[me] = (core.epoch, view)
            timeout = Timeout(core.epoch, view - 1, high.view, high.block, me)
            effects.append(Send(leader, self.coalition.sign(me, TimeoutMessage(timeout))))
        state = core.ledger.state(high.block)
        for old in state.tally.recent if state.epoch == core.epoch else ():
            if not old.voters >> me & 1 and (view, old.block) not in self.fed:
                self.fed.add((view, old.block))
                attackers = self.coalition.members
                votes = (self.vote_of(who, core.epoch, old.view, old.block) for who in attackers)
                effects.append(Send(leader, LateVotes(tuple(votes))))
        return effects

    def victims(self, core: Validator) -> list[int]:
        """Return the largest honest stakes, without which the others are not a quorum."""
        epoch = core.chain.epoch
        weights = epoch.weights.weights
        honest = sorted(self.coalition.others(), key=weights.__getitem__)
        left, chosen = sum(weights[who] for who in honest), []
        while left >= epoch.quorum:
            chosen.append(honest.pop())
            left -= weights[chosen[-1]]
        return chosen

    def vote_of(self, who: int, epoch: int, view: int, block: bytes) -> Vote:
        message = self.coalition.sign(who, VoteMessage(Vote(epoch, view, block, who)))
        assert isinstance(message, VoteMessage)
        return message.vote
