"""Attackers that use leader reputation to lead nearly every view.

A leader chooses which 67 % of the votes its block holds, and a validator that is missing from five
blocks in a row is skipped as a leader. Once the attackers have proposed five blocks in a row, they
can keep leaving out the coming honest leaders. All their messages are valid.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from leader_forecast import Forecast

from sim.attacks.base import Edited, ValidatorAttack, own_vote, with_blocks
from sim.protocol.accountability import vote_of
from sim.protocol.effects import Broadcast, Send
from sim.protocol.events import Event, MessageReceived
from sim.protocol.messages import CertificateResponse, LateVotes, VoteMessage
from sim.protocol.multi_signature import members
from sim.protocol.types import QC, Block, BlockId, Vote
from sim.protocol.validator import Validator

URGENT_VIEWS = 9
"""The rivals for this many views are left out before the shunned validators, and others after."""
COMMIT_LAG_VIEWS = 2
"""A block is this many views ahead of the last committed one, unless a view has failed."""


class Request(NamedTuple):
    """A certificate that the attackers need for `block`, to build on it in `for_view`."""

    view: int
    block: BlockId
    for_view: int
    can_wait: bool
    """Whether they may wait for the voters that they prefer, or must use the votes at hand."""


class CaptureReputation(ValidatorAttack):
    """Propose empty blocks whose certificates lack the votes of the coming honest leaders."""

    shunned: int = 0
    """The validators with ids below this number are also left out, whenever the quorum allows."""

    def prepare(self) -> None:
        self.votes: dict[tuple[int, BlockId], dict[int, Vote]] = {}
        self.chosen_voters: dict[Request, set[int]] = {}
        self.certified: set[BlockId] = set()

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        if not isinstance(event, MessageReceived):
            return None
        if isinstance(event.message, LateVotes):
            # A late vote in a block would make its voter active again.
            return []
        if isinstance(event.message, VoteMessage):
            return self.collect(me, event.message.vote)
        return None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        edited = with_blocks(effects, me, self.emptied)
        return [effect for effect in edited if not self.is_withheld_vote(me, effect)]

    def collect(self, me: int, vote: Vote) -> list[Edited]:
        """Keep a vote, and hand out the certificate once all the chosen voters have voted."""
        core = self.coalition.cores[me]
        self.votes_for(vote.view, vote.block)[vote.voter] = vote
        block = core.chain.tree.get(vote.block)
        if block is None or vote.epoch != core.epoch or vote.block in self.certified:
            return []
        is_tail = core.ledger.state(block.id).is_tail
        if not self.coalition.owns(block.proposer) and not is_tail:
            # An honest block would make its voters active, so it is left to time out. A tail block
            # only closes the epoch, and does no such harm.
            return []
        request = Request(vote.view, vote.block, for_view=vote.view + 1, can_wait=True)
        qc = self.certificate(core, request)
        if qc is None:
            return []
        self.certified.add(vote.block)
        effects: list[Edited] = [Send(me, CertificateResponse(qc))]
        follows_failed_view = block.view - core.chain.tree.final.view > COMMIT_LAG_VIEWS
        if follows_failed_view or is_tail:
            # A certificate that commits several blocks may change the leader, so all need it.
            effects.append(Broadcast(CertificateResponse(qc)))
        return effects

    def emptied(self, block: Block) -> Block:
        """Return an attacker's block with nothing in it but a certificate of chosen voters."""
        qc = block.justify
        if block.tc is not None and qc.view:
            # After a timeout, the parent's certificate may be an honest leader's. It is rebuilt.
            votes = self.votes_for(qc.view, qc.block)
            votes.update({who: vote_of(qc, who) for who in members(qc.signers)})
            request = Request(qc.view, qc.block, for_view=block.view, can_wait=False)
            rebuilt = self.certificate(self.coalition.cores[block.proposer], request)
            assert rebuilt is not None
            qc = rebuilt
        return replace(block, justify=qc, payload=(), operations=(), attendance=(), signature=b"")

    def is_withheld_vote(self, me: int, effect: Edited) -> bool:
        """Return whether an effect is a vote for the honest leader just before an attacker.

        That leader must then find a quorum of honest votes. The attackers add their own votes to
        its certificate, and so have more weight to leave out.
        """
        vote = own_vote(effect, me)
        if vote is None or not isinstance(effect, Send) or self.coalition.owns(effect.to):
            return False
        collecting_view = vote.view + 1
        return self.coalition.owns(self.coalition.cores[me].leader(collecting_view + 1))

    def certificate(self, core: Validator, request: Request) -> QC | None:
        """Return a certificate of the chosen voters, or None while their votes are missing."""
        epoch = core.chain.epoch
        votes = self.votes_for(request.view, request.block)
        for who in self.coalition.members:
            if who not in votes and epoch.weights.weights[who]:
                votes[who] = self.signed(Vote(epoch.epoch, request.view, request.block, who))
        if weight_of(core, votes) < epoch.quorum:
            return None
        if request not in self.chosen_voters:
            self.chosen_voters[request] = self.choose_voters(core, request)
        signers = sorted(self.chosen_voters[request] & votes.keys())
        if weight_of(core, signers) < epoch.quorum:
            return None
        bitmap = sum(1 << who for who in signers)
        signatures = tuple(votes[who].signature for who in signers)
        return QC(epoch.epoch, request.view, request.block, bitmap, signatures)

    def choose_voters(self, core: Validator, request: Request) -> set[int]:
        """Return the possible voters, less each unwanted group that the quorum can do without."""
        epoch = core.chain.epoch
        if request.can_wait:
            voters = {who for who, weight in enumerate(epoch.weights.weights) if weight}
        else:
            voters = set(self.votes_for(request.view, request.block))
        for group in self.unwanted_groups(core, request):
            honest = {who for who in group if not self.coalition.owns(who)}
            if weight_of(core, voters - honest) >= epoch.quorum:
                voters -= honest
        return voters

    def unwanted_groups(self, core: Validator, request: Request) -> list[list[int]]:
        """Return the groups of validators that the next block should not hold, by urgency."""
        if core.ledger.state(request.block).epoch != core.chain.epoch.epoch:
            # The epoch's last block is already proposed, and only tail blocks follow.
            return []
        rivals = Forecast(self.coalition, core, request.block, request.for_view).rivals()
        shunned = [[who] for who in range(self.shunned)]
        return [*rivals[:URGENT_VIEWS], *shunned, *rivals[URGENT_VIEWS:]]

    def votes_for(self, view: int, block: BlockId) -> dict[int, Vote]:
        """Return the votes for a block that have reached any attacker, by voter."""
        return self.votes.setdefault((view, block), {})

    def signed(self, vote: Vote) -> Vote:
        message = self.coalition.sign(vote.voter, VoteMessage(vote))
        assert isinstance(message, VoteMessage)
        return message.vote


def weight_of(core: Validator, validators: Iterable[int]) -> int:
    """Return the voting weight of some validators in the current epoch."""
    weights = core.chain.epoch.weights.weights
    return sum(weights[who] for who in validators)
