"""The safety rules, which decide when a validator may sign a vote, a timeout or a proposal.

Every such message passes through `SafetyRules`, which also produces the record that must be on disk
before the message is sent.

Source: Gelashvili et al., "Jolteon and Ditto", arXiv:2106.10362, figure 2; DiemBFT v4, section 3.
"""

from __future__ import annotations

from sim.protocol.effects import PersistentState
from sim.protocol.evidence import vote_rule
from sim.protocol.gate import VerifiedBlock, VerifiedQC, VerifiedTC
from sim.protocol.types import PayloadRef, Timeout, ValidatorId, Vote


class SafetyRules:
    """Permits at most one vote, one timeout and one proposal in each view of an epoch."""

    __slots__ = (
        "_epoch",
        "_me",
        "_restored_qc",
        "last_proposed_view",
        "last_timeout",
        "last_voted_view",
        "voted_payload",
    )

    def __init__(self, me: ValidatorId, epoch: int) -> None:
        self._me = me
        self.open(epoch)

    def open(self, epoch: int) -> None:
        """Reset for a new epoch, in which views start at 1 again."""
        self._epoch = epoch
        self.last_voted_view = 0
        self.last_proposed_view = 0
        self.last_timeout: Timeout | None = None
        self.voted_payload: tuple[PayloadRef, ...] = ()
        self._restored_qc: VerifiedQC | None = None

    def restore(self, state: PersistentState) -> None:
        """Restore the persisted state. State from another epoch does not constrain this one."""
        self.open(self._epoch)
        if state.epoch == self._epoch:
            self.last_voted_view = state.last_voted_view
            self.last_proposed_view = state.last_proposed_view
            self.last_timeout = state.last_timeout
            self.voted_payload = state.voted_payload
            self._restored_qc = state.high_qc

    def state(self, high_qc: VerifiedQC, high_tc: VerifiedTC | None) -> PersistentState:
        """Return the record that must be durable before any message signed so far is sent."""
        return PersistentState(
            self._epoch,
            self.last_voted_view,
            self.last_proposed_view,
            self._highest(high_qc),
            high_tc,
            self.last_timeout,
            self.voted_payload,
        )

    def _highest(self, high_qc: VerifiedQC) -> VerifiedQC:
        """Return the higher of `high_qc` and the QC restored from disk.

        After a restart, the restored QC may be higher because its block is missing. Reporting the
        lower one would hide a certificate that this validator has voted on, which is an offence.
        """
        restored = self._restored_qc
        if restored is None:
            return high_qc
        if restored.view > high_qc.view:
            return restored
        self._restored_qc = None
        return high_qc

    def refusal(self, block: VerifiedBlock) -> str | None:
        """Return why `block` gets no vote: voted_or_timed_out, or a reason of `vote_rule`."""
        if block.view <= self.last_voted_view:
            # A second vote could certify two blocks in one view. A vote after a timeout could
            # commit a block that the timeout did not report to the next leader.
            return "voted_or_timed_out"
        return vote_rule(block)

    def vote(self, block: VerifiedBlock) -> Vote:
        """Cast this view's vote for `block`. Raises ValueError if `refusal` gives a reason."""
        reason = self.refusal(block)
        if reason is not None:
            raise ValueError(f"no vote in view {block.view}: {reason}")
        self.last_voted_view = block.view
        self.voted_payload = block.payload
        return Vote(block.epoch, block.view, block.id, self._me, b"")

    def timeout(self, view: int, high_qc: VerifiedQC) -> Timeout:
        """Return the timeout of `view`, and stop voting up to that view. A repeat is identical."""
        if self.last_timeout is None or self.last_timeout.view < view:
            known = self._highest(high_qc)
            self.last_timeout = Timeout(self._epoch, view, known.view, known.block, self._me)
        self.last_voted_view = max(self.last_voted_view, view)
        return self.last_timeout

    def may_propose(self, view: int) -> bool:
        return view > self.last_proposed_view

    def propose(self, view: int) -> None:
        """Record that this validator has proposed in `view`, so that it never does so again."""
        self.last_proposed_view = max(self.last_proposed_view, view)
