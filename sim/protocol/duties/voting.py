"""Check a proposal, wait for its parent and its transactions, and vote for it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol.duties.claims import weight_of
from sim.protocol.duties.pools import accuse
from sim.protocol.effects import Dropped, Effect, NoVote, Rejected, RequestPayload, Send
from sim.protocol.events import PayloadReady
from sim.protocol.evidence import double_proposal, vote_rule
from sim.protocol.gate import Refused, VerifiedBlock, justification, tc_of
from sim.protocol.messages import Proposal, VoteMessage
from sim.protocol.pacemaker import VIEWS_AHEAD, VIEWS_BEHIND
from sim.protocol.proposing import refusal
from sim.protocol.types import Block, BlockId, ValidatorId

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

AWAITED_PAYLOADS: Final = 8
"""Maximum number of votes that wait for their transactions. A view has at most four blocks."""
BROKEN_BLOCKS: Final = 16
"""Number of proposals that break the voting rule which are kept, to convict their voters."""
ORPHANS: Final = 16
"""Maximum number of proposals that are kept while their parent is fetched."""


class Voting:
    """The proposals of one epoch that a validator has seen, and those that wait for something."""

    def __init__(self) -> None:
        self.proposals: dict[int, Block] = {}
        """The first proposal of each nearby view."""
        self.orphans: dict[BlockId, Proposal] = {}
        """The proposal that waits for each missing parent."""
        self._unchecked: dict[ValidatorId, Proposal] = {}
        """Each member's last proposal that waits for its parent to name the secret leader."""
        self.invalid_blocks: dict[BlockId, Block] = {}
        self.latest = b""
        """The last block that was stored, from which the block interval counts."""
        self.latest_ns = 0
        """The time at which that block was stored."""
        self._awaiting: dict[int, VerifiedBlock] = {}

    def on_proposal(
        self, validator: Validator, sender: ValidatorId, message: Proposal, out: list[Effect]
    ) -> None:
        """Validate a proposal, process its QC and TC, then store and vote, or await its parent."""
        block = message.block
        tree = validator.chain.tree
        if block.epoch != validator.epoch:
            validator.epochs.on_other_epoch(validator, sender, message, block.epoch, out)
            return
        if block.id in tree:
            return
        if validator.has_reputation and _may_change_the_leader(validator, block):
            validator.certificates.receive(validator, sender, block.justify, out)
            if block.epoch != validator.epoch or validator.halted:
                return
        is_unchecked = validator.has_secret_leaders and block.parent not in tree
        # Ignore a block that fails the checks that need no certificate.
        if not is_unchecked and not self._check(validator, sender, block, out):
            return
        verified = validator.chain.gate.block(block)
        if isinstance(verified, Refused):
            validator.refuse(sender, verified, out)
            return
        # The block's QC may move this validator into the block's view. It may also close the epoch
        # or reveal a conflict, and then the proposal is obsolete.
        if not validator.certificates.process(validator, sender, justification(verified), out):
            return
        tc = tc_of(verified)
        if tc is not None:
            # The block follows a failed view. Its TC lets a validator that has missed the timeouts
            # enter the block's view, without which it could not vote for the block.
            validator.timeouts.process_tc(validator, tc, out)
        if is_unchecked or block.parent not in tree:
            # The sender claims the parent through its QC. Only the leader's own copy is kept, since
            # a block's id does not cover all that another peer can spoil.
            if sender == block.proposer:
                self._await_parent(validator, message, out)
            return
        reason = _insert_block(validator, verified, out)
        if reason is not None:
            # The block is invalid, or its leader has sent too many for this view. It gets no vote,
            # but its certificates are valid and have been processed all the same.
            out.append(Rejected(sender, "proposal", reason))
            return
        self.latest = block.id
        self.latest_ns = validator.now_ns
        self._maybe_vote(validator, verified, out)
        self.on_stored(validator, sender, verified, out)

    def _check(
        self, validator: Validator, sender: ValidatorId, block: Block, out: list[Effect]
    ) -> bool:
        """Check a block's proposer and the voting rule, and convict a leader that equivocates."""
        view = block.view
        reason = _leader_refusal(validator, block)
        if reason is None and validator.view - VIEWS_BEHIND <= view <= validator.view + VIEWS_AHEAD:
            # Remember the first proposal of each nearby view. The window bounds the memory that a
            # Byzantine leader can use up with proposals for distant views.
            first = self.proposals.setdefault(view, block)
            if first is not block and first.id != block.id and first.proposer == block.proposer:
                # One proposer has signed two blocks for this view. The second is still processed,
                # since it may be the one that a quorum certifies.
                accuse(validator, double_proposal(first, block), out, gossip=True)
        if reason is None:
            reason = vote_rule(block)
            if reason is not None:
                # Keep the invalid block, because any vote for it is evidence against the voter.
                self.invalid_blocks[block.id] = block
                if len(self.invalid_blocks) > BROKEN_BLOCKS:
                    del self.invalid_blocks[next(iter(self.invalid_blocks))]
        if reason is not None:
            out.append(Rejected(sender, "proposal", reason))
        return reason is None

    def _await_parent(self, validator: Validator, proposal: Proposal, out: list[Effect]) -> None:
        """Ask for a proposal's parent, and keep the proposal until that arrives."""
        block = proposal.block
        is_secret = validator.has_secret_leaders
        if is_secret and (not weight_of(validator, block.proposer) or vote_rule(block)):
            return
        validator.sync.ask_now(validator, block.proposer, out)
        if validator.guards_turns:
            validator.sync.ask_a_signer(validator, block.justify, out)
        if is_secret:
            # Any member may be the leader, so none may take another's place.
            self._unchecked[block.proposer] = proposal
        else:
            self._keep_orphan(proposal, out)

    def _keep_orphan(self, proposal: Proposal, out: list[Effect]) -> None:
        """Keep a proposal until its parent arrives.

        Its certificates prove that its view has begun, so a proposal of a lower view may give way.
        """
        orphans = self.orphans
        known = orphans.get(proposal.block.parent)
        if known is not None and known.block.view >= proposal.block.view:
            # Each missing parent has one place. A proposal of the same or a later view holds it,
            # and must not give way to one whose view has ended.
            return
        orphans[proposal.block.parent] = proposal
        if len(orphans) > ORPHANS:
            del orphans[min(orphans, key=lambda parent: orphans[parent].block.view)]
            out.append(Dropped("orphans", 1, "full"))

    def missing_ancestor(self, block_id: BlockId) -> BlockId:
        """Return a missing block, or else the ancestor for which it waits here as an orphan."""
        waiting = [*self.orphans.values(), *self._unchecked.values()]
        parents = {each.block.id: each.block.parent for each in waiting}
        while block_id in parents:
            block_id = parents[block_id]
        return block_id

    def on_stored(
        self, validator: Validator, sender: ValidatorId, block: VerifiedBlock, out: list[Effect]
    ) -> None:
        """Process the certificate and the proposal that were waiting for `block`."""
        if not validator.guards_turns:
            # A fetched block starts the interval too. Under leader reputation, its proposer could
            # use that to run down the next leader's time, and so get it blamed.
            self.latest = block.id
            self.latest_ns = validator.now_ns
        first = self.proposals.get(block.view, block)
        signed = first.signature and block.signature
        if signed and first.id != block.id and first.proposer == block.proposer:
            # The leader sent this validator another block than the one that was certified. Fetched
            # blocks carry their proposer's signature so that this can be proven.
            accuse(validator, double_proposal(first, block), out, gossip=True)
        if validator.chain.pending:
            validator.certificates.on_block(validator, sender, block.id, out)
        if self.orphans or self._unchecked:
            for orphan in self._take_children(block.id):
                # A proposal was waiting for this block as its parent, and now passes all checks
                # anew. It is dropped instead if the block's QC has just closed the epoch.
                if orphan.block.epoch == validator.epoch:
                    validator.receive(orphan.block.proposer, orphan, out)

    def _take_children(self, parent: BlockId) -> list[Proposal]:
        """Remove and return the proposals that wait for `parent`."""
        if parent in self.orphans:
            return [self.orphans.pop(parent)]
        ready = [who for who, each in self._unchecked.items() if each.block.parent == parent]
        return [self._unchecked.pop(who) for who in ready]

    def forget_old_views(self, view: int) -> None:
        oldest = view - VIEWS_BEHIND
        self.proposals = {each: block for each, block in self.proposals.items() if each >= oldest}

    def _maybe_vote(self, validator: Validator, block: VerifiedBlock, out: list[Effect]) -> None:
        """Vote for a block of the current view if that is safe, once its payload has arrived."""
        if not validator.is_member:
            return
        reason = "not_the_view" if block.view != validator.view else validator.safety.refusal(block)
        if reason is not None:
            # The block is not of the current view, or the safety rules forbid a vote. It stays in
            # the tree, since the other validators may certify it without this vote.
            out.append(NoVote(block.epoch, block.view, block.id, reason))
        elif block.payload:
            # Vote only once the driver says that the transactions are available. A certificate then
            # proves that honest validators hold them.
            request_id = validator.next_request_id()
            self._awaiting[request_id] = block
            if len(self._awaiting) > AWAITED_PAYLOADS:
                del self._awaiting[next(iter(self._awaiting))]
                out.append(Dropped("payload_requests", 1, "full"))
            out.append(RequestPayload(block.payload, request_id))
        else:
            _send_vote(validator, block, out)

    def attend(self, validator: Validator, block: VerifiedBlock, out: list[Effect]) -> None:
        """Vote for a block of the current view that has arrived with its QC, to earn attendance.

        Attackers could otherwise make a member look absent, by passing it each certified block
        before the leader's own copy has reached it.
        """
        if validator.is_member and _may_vote_now(validator, block):
            _send_vote(validator, block, out)

    def on_payload(self, validator: Validator, event: PayloadReady, out: list[Effect]) -> None:
        """Vote for the block whose transactions have arrived, unless its view has ended since."""
        block = self._awaiting.pop(event.request_id, None)
        if block is not None and _may_vote_now(validator, block):
            _send_vote(validator, block, out)

    def drop_waiting_votes(self, validator: Validator, out: list[Effect]) -> None:
        """Drop the votes that still wait for their payload, since a timeout forbids them."""
        view = validator.view
        waiting = [block for block in self._awaiting.values() if block.view == view]
        out.extend([NoVote(validator.epoch, view, each.id, "payload_missing") for each in waiting])
        self._awaiting.clear()


def _may_vote_now(validator: Validator, block: VerifiedBlock) -> bool:
    return block.view == validator.view and validator.safety.refusal(block) is None


def _leader_refusal(validator: Validator, block: Block) -> str | None:
    """Return why a block's proposer may not propose in its view, or None. View 0 has no leader."""
    if block.view >= 1 and validator.has_secret_leaders:
        return validator.election.refusal(validator, block)
    is_leader = block.view >= 1 and block.proposer == validator.leader(block.view)
    return None if is_leader else "not_the_leader"


def _may_change_the_leader(validator: Validator, block: Block) -> bool:
    """Return whether a block's proposer may lead after all, once its QC has committed more."""
    is_news = block.justify.view > validator.chain.high_qc.view and not validator.has_secret_leaders
    return is_news and block.view > 0 and block.proposer != validator.leader(block.view)


def _insert_block(validator: Validator, block: VerifiedBlock, out: list[Effect]) -> str | None:
    """Store a proposed block if its content is valid, or else return the reason."""
    chain = validator.chain
    # A block whose QC is here already is exempt from the limit on blocks in one view. Otherwise a
    # leader that equivocates could shut out the very block that was certified.
    certified = block.id in chain.pending
    # Check for room first, so that a flood of blocks in one view never reaches the ledger.
    return (
        chain.tree.check_insert(block, certified=certified)
        or refusal(block, chain, validator.parameters)
        or chain.insert(block, out, certified=certified)
    )


def _send_vote(validator: Validator, block: VerifiedBlock, out: list[Effect]) -> None:
    """Vote for a block, persist the safety state, and send the vote to the next leader."""
    vote = validator.safety.vote(block)
    # The write precedes the vote. Otherwise a restart could lead to a second vote in this view,
    # which is an offence.
    validator.persist(out)
    message = VoteMessage(vote)
    if validator.has_secret_leaders:
        collector = validator.election.on_voted(validator, block)
    else:
        collector = validator.leader(block.view + 1)
    out.append(Send(collector, message))
    if validator.guards_turns:
        if block.proposer != collector:
            out.append(Send(block.proposer, message))
        validator.backup.on_voted(validator, block, out)
    if validator.has_secret_leaders:
        validator.leading.forward_late_votes(validator, block.view, out)
