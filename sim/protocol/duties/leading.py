"""Lead a view: collect the votes of the view before it, and propose a block."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from sim.protocol.duties.claims import weight_of
from sim.protocol.duties.election import UNKNOWN, successor
from sim.protocol.duties.pools import accuse
from sim.protocol.effects import (
    Broadcast,
    Certified,
    Effect,
    Rejected,
    RequestPayload,
    Send,
    SetTimer,
)
from sim.protocol.events import PayloadReady
from sim.protocol.evidence import double_vote, tc_rule
from sim.protocol.messages import CertificateResponse, LateVotes, Proposal, VoteMessage
from sim.protocol.multi_signature import (
    Accepted,
    Conflict,
    RejectedVote,
    VoteCollector,
    bitmap_weight,
)
from sim.protocol.pacemaker import VIEWS_AHEAD, VIEWS_BEHIND
from sim.protocol.proposing import assemble
from sim.protocol.types import QC, TC, BlockId, ValidatorId, Vote

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

_TIMEOUTS_BEFORE_LEAN_BLOCKS: Final = 2
"""After this many timeouts without a commit, a block leaves out late votes and stake operations.
Attackers with many seats can supply so many of them that no block arrives in time."""


class Leading:
    """The votes that a validator has collected in one epoch, and its proposal under way."""

    def __init__(self) -> None:
        self.collectors: dict[int, VoteCollector] = {}
        self._own: dict[int, BlockId] = {}
        """Under leader reputation, the recent blocks of this validator, whose votes it keeps."""
        self._in_reserve: dict[BlockId, QC] = {}
        """The QCs of those blocks that nobody has needed yet; see `backup`."""
        self._requesters: dict[BlockId, dict[ValidatorId, None]] = {}
        """For each of those blocks, the voters that have asked for its QC before there was one."""
        self.request_id: int | None = None
        """The outstanding request for the transactions of a proposal."""

    def on_vote(
        self, validator: Validator, sender: ValidatorId, message: VoteMessage, out: list[Effect]
    ) -> None:
        """Count or reject a vote, act on a QC that it completes, and accuse any offender."""
        vote = message.vote
        if vote.epoch != validator.epoch:
            validator.epochs.on_other_epoch(validator, sender, message, vote.epoch, out)
            return
        collector = self.collectors.get(vote.view)
        if collector is None:
            # This is the view's first vote. Open a collector only for a nearby view whose votes are
            # meant for this validator, so that Byzantine voters cannot exhaust its memory.
            reason = None
            if not validator.view - VIEWS_BEHIND <= vote.view <= validator.view + VIEWS_AHEAD:
                reason = "wrong_view"
            elif not _may_collect(validator, vote) and vote.view not in self._own:
                reason = "not_the_collector"
            if reason is not None:
                out.append(Rejected(sender, "vote", reason))
                return
            collector = VoteCollector(validator.chain.epoch, vote.view)
            self.collectors[vote.view] = collector
        result = collector.add(vote, True)
        if type(result) is Accepted:
            qc = result.certificate
            if qc is not None and vote.view in self._own and not _may_collect(validator, vote):
                self._reserve_qc(validator, qc, out)
            elif qc is not None:
                # This vote completes the quorum. Processing the QC normally moves this validator
                # into the next view, whose proposal then shows the QC to the others.
                _announce_qc(validator, sender, qc, out)
        elif type(result) is Conflict:
            # Votes are not broadcast, so the other validators have not seen this offence.
            accuse(validator, double_vote(result.first, result.second), out, gossip=True)
        elif type(result) is RejectedVote and result.reason != "late":
            # The vote is a duplicate, or its voter is not a member. A vote that merely arrives
            # after the QC is normal, and is not reported.
            out.append(Rejected(sender, "vote", result.reason))
            if result.reason == "stranger":
                # It has nothing to lose, and its small vote must not cause a large broadcast.
                return
        invalid = validator.voting.invalid_blocks
        if invalid and vote.block in invalid:
            # The vote is for a block that the voting rule forbids.
            evidence = tc_rule(vote, invalid[vote.block])
            if evidence is not None:
                accuse(validator, evidence, out, gossip=True)

    def _reserve_qc(self, validator: Validator, qc: QC, out: list[Effect]) -> None:
        """Hold the QC of this validator's block in reserve, or send it if voters have asked."""
        requesters = self._requesters.pop(qc.block, {})
        if not requesters:
            self._in_reserve[qc.block] = qc
            return
        message = CertificateResponse(qc)
        out.extend([Send(peer, message) for peer in requesters if peer != validator.me])
        if validator.chain.certificate(qc.block) is None:
            _announce_qc(validator, validator.me, qc, out)

    def release(
        self, validator: Validator, requester: ValidatorId, block: BlockId, out: list[Effect]
    ) -> None:
        """Process the reserved QC that a voter requests, or queue the voter until the QC forms."""
        qc = self._in_reserve.pop(block, None)
        if validator.chain.certificate(block) is not None:
            return
        if qc is not None:
            _announce_qc(validator, validator.me, qc, out)
        elif block in self._requesters and weight_of(validator, requester):
            self._requesters[block][requester] = None

    def forward_late_votes(self, validator: Validator, view: int, out: list[Effect]) -> None:
        """Forward votes that missed their certificate to the next leaders; drop old collectors.

        Forwarding waits for two views, so that the votes from distant regions have arrived too.
        With secret leaders, it also waits for this validator's vote, which names the only one.
        """
        is_known = not validator.has_secret_leaders or validator.collector(view) != UNKNOWN
        newest = view - 2 if is_known else view - VIEWS_BEHIND - 1
        for old in [each for each in self.collectors if each <= newest]:
            collector = self.collectors[old]
            late = collector.late
            if old in self._own:
                late = _uncredited_votes(validator, collector.votes_for(self._own[old]))
                block = self._own.pop(old)
                self._in_reserve.pop(block, None)
                self._requesters.pop(block, None)
            if late:
                # These votes missed the QC, and earn attendance only if a block includes them. They
                # go to the leaders of several views, since one may fail or omit them.
                message = LateVotes(tuple(late))
                coming = range(view + 1, view + 1 + validator.parameters.late_vote_leaders)
                leaders = dict.fromkeys(map(validator.known_leader, coming))
                out.extend([Send(to, message) for to in leaders if to != UNKNOWN])
            collector.late.clear()
            if old < view - VIEWS_BEHIND:
                # `on_vote` opens no collector for so old a view, so its later votes are rejected.
                del self.collectors[old]

    def maybe_propose(self, validator: Validator, out: list[Effect]) -> None:
        """Start a proposal if this validator leads the view, can justify it, and is not early."""
        wait_ns = _wait_for_turn_ns(validator) if validator.is_member else None
        if wait_ns is None or justification(validator) is False:
            return
        voting = validator.voting
        if voting.latest == validator.chain.high_qc.block:
            # Keep the minimum interval after the parent block.
            interval_ns = validator.parameters.min_block_interval_ns
            wait_ns = max(wait_ns, voting.latest_ns + interval_ns - validator.now_ns)
        if wait_ns > 0:
            # It is too early. The timer calls this method again, unless the view has ended.
            out.append(SetTimer((validator.epoch, validator.view, "propose"), wait_ns))
        elif self.request_id is None:
            # Ask for the latest transactions. The answer calls `on_payload`.
            self.request_id = validator.next_request_id()
            final_tx = validator.final_state().next_tx
            out.append(RequestPayload((), self.request_id, None, None, final_tx))

    def on_payload(self, validator: Validator, event: PayloadReady, out: list[Effect]) -> None:
        """Fill a block with the transactions that have arrived, and propose it."""
        self.request_id = None
        validator.pool.add_refs(event.refs, validator.final_state().next_tx, out)
        # Check again, because the view may have changed while the payload was requested.
        tc = justification(validator)
        if _wait_for_turn_ns(validator) != 0 or isinstance(tc, bool):
            return
        me, view = validator.me, validator.view
        block = assemble(
            validator.chain, validator.pool, validator.parameters, me=me, view=view, tc=tc
        )
        is_stalled = validator.pacemaker.consecutive >= _TIMEOUTS_BEFORE_LEAN_BLOCKS
        if validator.guards_turns and is_stalled:
            block = replace(block, operations=(), attendance=())
        validator.safety.propose(validator.view)
        if validator.guards_turns:
            self._own[block.view] = block.id
            self._requesters[block.id] = {}
            self.collectors.setdefault(block.view, VoteCollector(validator.chain.epoch, block.view))
        message = Proposal(block)
        # The write precedes the proposal. Otherwise a restart could lead to a second proposal in
        # this view, which is an offence.
        validator.persist(out)
        out += (Send(validator.me, message), Broadcast(message))


def _announce_qc(validator: Validator, sender: ValidatorId, qc: QC, out: list[Effect]) -> None:
    """Report a QC that this validator has formed, and process it."""
    out.append(Certified(qc, bitmap_weight(qc.signers, validator.chain.epoch.weights)))
    validator.certificates.receive(validator, sender, qc, out, formed=True)


def _uncredited_votes(validator: Validator, votes: list[Vote]) -> list[Vote]:
    """Return those votes for a recent block that the highest certified chain does not hold.

    The next leader may have left any of them out, to make their voters look absent.
    """
    high = validator.chain.high_qc
    credited = {each.block: each.voters for each in validator.ledger.state(high.block).recent}
    return [vote for vote in votes if not credited.get(vote.block, -1) >> vote.voter & 1]


def _may_collect(validator: Validator, vote: Vote) -> bool:
    """Return whether this validator leads after a vote's block, or cannot tell without that."""
    if not validator.has_secret_leaders:
        return validator.leads(vote.view + 1)
    if vote.block not in validator.chain.tree:
        return True
    return successor(validator, vote.block, vote.view) == validator.me


def _wait_for_turn_ns(validator: Validator) -> int | None:
    """Return the time until this validator's turn in its view, or None if it has none left."""
    if not validator.safety.may_propose(validator.view):
        return None
    if validator.has_secret_leaders:
        return validator.election.wait_ns(validator)
    return 0 if validator.leads(validator.view) else None


def justification(validator: Validator) -> TC | bool | None:
    """Return the justification that a proposal in this view needs besides the highest QC.

    That is None if the QC is of the previous view and suffices, the previous view's TC if the QC is
    at least as high as any in it, and False if no proposal can be justified yet. The winner of a
    lottery always needs the TC.
    """
    high = validator.chain.high_qc.view
    has_won = validator.has_secret_leaders and validator.election.won_lottery(validator)
    if high == validator.view - 1 and not has_won:
        return None
    tc = validator.timeouts.last_tc
    if tc is not None and tc.view == validator.view - 1 and high >= tc.high_qc_view:
        # The previous view failed. The TC lets the block skip it, but only on a QC as high as any
        # that the TC names. A lower one could abandon a block that is committed elsewhere.
        return tc
    return False
