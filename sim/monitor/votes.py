"""The monitor of the votes and timeouts that honest validators sign.

It is an independent second implementation of the voting and locking rules. It uses only signed
messages and blocks, and shares no code with the protocol that it checks.

Source: Gelashvili et al., "Jolteon and Ditto", arXiv:2106.10362, figure 2; DiemBFT v4, section 3.
"""

from __future__ import annotations

from dataclasses import dataclass

from sim.monitor.base import Monitor, MonitorContext, plain, remember
from sim.protocol.messages import TimeoutMessage, VoteMessage
from sim.protocol.types import TC, Block, BlockId, Timeout, Vote

_VOTES_KEPT = 16


@dataclass(slots=True)
class _SigningRecord:
    """What a validator has signed in its current epoch. A view of 0 means nothing yet."""

    epoch: int
    since_ns: int
    """Time of its last vote or timeout."""
    voted_view: int = 0
    voted: BlockId = b""
    """The block of its last vote."""
    timed_out_view: int = 0
    spent_view: int = 0
    """The higher of `voted_view` and `timed_out_view`. It may vote only in later views."""
    lock_view: int = 0
    """The highest view among the certificates in the blocks that it voted for."""
    high_qc_view: int = 0
    """The view of the certificate that its last timeout named."""


_SHOWN_BEFORE = ("epoch", "voted_view", "voted", "timed_out_view", "high_qc_view", "lock_view")
"""The fields of the validator's earlier state that the proof of a violation includes."""


class VoteSafety(Monitor):
    """Honest validators follow the voting rules and respect their locks.

    Each rule has a name, which the proof reports. A vote in view r is not:

    - a second vote in r (`vote_twice`), or below an earlier vote (`vote_below_vote`);
    - at or below a view in which the validator timed out (`vote_after_timeout`);
    - for a block without justification (`vote_against_rule`). A block needs the QC of view r - 1,
      or a TC of view r - 1 with a quorum and a QC at least as high as any in that TC.

    A timeout is not:

    - for a lower view than the previous timeout (`timeout_below_timeout`);
    - naming a lower QC than the previous timeout did (`high_qc_sank`);
    - naming a lower QC than a block that the validator voted for carried (`timeout_below_lock`).

    Neither belongs to an earlier epoch than the validator's last one (`past_epoch`). Views are
    compared within an epoch. The content of a block that is no longer known is not checked.
    """

    name = "vote_safety"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._signed = [
            _SigningRecord(0, 0) if context.honest >> node & 1 else None
            for node in range(context.validators)
        ]
        """The state of each validator, or None if it is not expected to follow the rules."""
        self._latest: list[list[Vote | None]] = [[None] * _VOTES_KEPT for _ in self._signed]
        """Each validator's latest votes, by the remainder of their views."""
        self._judged: dict[BlockId, tuple[str | None, int]] = {}
        """For each block: the rule that forbids voting for it, if any, and the view of its QC."""

    def on_distrusted(self, node: int) -> None:
        self._signed[node] = None

    def _on_vote(self, node: int, now_ns: int, message: VoteMessage) -> None:
        """Check a vote against the voting rules, with a fast path for known safe blocks."""
        signed = self._signed[node]
        if signed is None:
            return
        vote = message.vote
        epoch, view, block, _, _ = vote
        latest = self._latest[node]
        if latest[view % _VOTES_KEPT] is vote:
            # The same vote also goes to the block's proposer, and that copy may leave later.
            return
        latest[view % _VOTES_KEPT] = vote
        known = self._judged.get(block)
        if known is None or known[0] or view <= signed.spent_view or epoch != signed.epoch:
            self._check_vote(node, now_ns, vote)
            return
        # Fast path for nearly all votes: the first in its view, for a block known to be valid.
        signed.voted_view = signed.spent_view = view
        signed.voted = block
        signed.since_ns = now_ns
        if known[1] > signed.lock_view:
            signed.lock_view = known[1]

    def _on_timeout(self, node: int, now_ns: int, message: TimeoutMessage) -> None:
        if self._signed[node] is not None:
            self._check_timeout(node, now_ns, message.timeout)

    def _in_epoch(self, node: int, now_ns: int, statement: Vote | Timeout) -> _SigningRecord | None:
        """Return the record of a validator's signatures in the epoch of a statement.

        A statement of an earlier epoch is reported as a violation, and the result is None.
        """
        signed = self._signed[node]
        assert signed is not None, "who may do as it likes is not judged"
        if statement.epoch > signed.epoch:
            signed = self._signed[node] = _SigningRecord(statement.epoch, now_ns)
        elif statement.epoch < signed.epoch:
            self._accuse(node, now_ns, signed, "past_epoch", statement)
            return None
        return signed

    def _check_vote(self, node: int, now_ns: int, vote: Vote) -> None:
        """Report a vote that breaks a voting rule, and update the voter's view and lock."""
        signed = self._in_epoch(node, now_ns, vote)
        view = vote.view
        if signed is None:
            return
        reason, justified = self._judgement(vote.block)
        if view == signed.voted_view:
            reason = "vote_twice"
        elif view < signed.voted_view:
            reason = "vote_below_vote"
        elif view <= signed.timed_out_view:
            reason = "vote_after_timeout"
        if reason is not None:
            self._accuse(node, now_ns, signed, reason, vote)
        signed.voted_view = max(view, signed.voted_view)
        signed.spent_view = max(view, signed.spent_view)
        signed.voted = vote.block
        signed.lock_view = max(justified, signed.lock_view)
        signed.since_ns = now_ns

    def _check_timeout(self, node: int, now_ns: int, timeout: Timeout) -> None:
        """Report a timeout whose view or high QC regresses, and update the signer's state."""
        signed = self._in_epoch(node, now_ns, timeout)
        reason = None
        if signed is None:
            return
        if timeout.view < signed.timed_out_view:
            reason = "timeout_below_timeout"
        elif timeout.high_qc_view < signed.high_qc_view:
            reason = "high_qc_sank"
        elif timeout.high_qc_view < signed.lock_view and timeout.view >= signed.voted_view:
            reason = "timeout_below_lock"
        if reason is not None:
            self._accuse(node, now_ns, signed, reason, timeout)
        signed.timed_out_view = max(timeout.view, signed.timed_out_view)
        signed.spent_view = max(timeout.view, signed.spent_view)
        signed.high_qc_view = max(timeout.high_qc_view, signed.high_qc_view)
        signed.since_ns = now_ns

    def _judgement(self, block_id: BlockId) -> tuple[str | None, int]:
        """Return the rule that forbids voting for a block, if any, and its QC's view. Cached."""
        known = self._judged.get(block_id)
        if known is not None:
            return known
        block = self._context.block(block_id)
        if block is None:
            return None, 0
        found = ("vote_against_rule" if self._breaks_rule(block) else None, block.justify.view)
        remember(self._judged, block_id, found)
        return found

    def _breaks_rule(self, block: Block) -> bool:
        """Return whether a block lacks the QC or TC that would justify a vote for it."""
        justify = block.justify
        tc = block.tc
        if justify.epoch != block.epoch or justify.block != block.parent:
            return True
        if justify.view == block.view - 1:
            return False
        if tc is None or justify.view >= block.view:
            return True
        if (tc.epoch, tc.view) != (block.epoch, block.view - 1) or self._lacks_quorum(tc):
            return True
        return any(timeout.high_qc_view > justify.view for timeout in tc.timeouts)

    def _lacks_quorum(self, tc: TC) -> bool:
        """Return whether a TC lacks the quorum of its epoch, counting each signer once."""
        parameters = self._context.agreed_epoch(tc.epoch)
        if parameters is None:
            return not tc.timeouts
        weights = parameters.weights.weights
        signers = dict.fromkeys(timeout.signer for timeout in tc.timeouts)
        return sum(weights[who] for who in signers if who < len(weights)) < parameters.quorum

    def _accuse(
        self, node: int, now_ns: int, signed: _SigningRecord, rule: str, statement: Vote | Timeout
    ) -> None:
        """Report a statement that breaks a signing `rule`, with what was `signed` before."""
        self._fire(
            node,
            now_ns,
            signed.since_ns,
            rule=rule,
            statement=type(statement).__name__.lower(),
            epoch=statement.epoch,
            view=statement.view,
            block=statement.block if isinstance(statement, Vote) else statement.high_qc_block,
            high_qc_view=-1 if isinstance(statement, Vote) else statement.high_qc_view,
            before={name: plain(getattr(signed, name)) for name in _SHOWN_BEFORE},
        )
