"""When a validator may sign: the vote rule, the timeout rule, and what must be on disk first.

Owns the last voted and last proposed views, the last timeout, the payload of the last vote, and the
record of all of it that a restart begins with. Everything that leaves with this validator's
signature passes here. Must not know collectors, timers, the ledger.

Source: Gelashvili et al., "Jolteon and Ditto", arXiv:2106.10362, figure 2; DiemBFT v4, section 3.
"""

from __future__ import annotations

from sim.protocol.effects import PersistentState
from sim.protocol.evidence import vote_rule
from sim.protocol.gate import VerifiedBlock, VerifiedQC, VerifiedTC
from sim.protocol.types import PayloadRef, Timeout, ValidatorId, Vote


class SafetyRules:
    """Sign votes, timeouts and proposals of one epoch, each view at most once."""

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
        """Start over in a new epoch, where views begin at 1 again."""
        self._epoch = epoch
        self.last_voted_view = 0
        self.last_proposed_view = 0
        self.last_timeout: Timeout | None = None
        self.voted_payload: tuple[PayloadRef, ...] = ()
        self._restored_qc: VerifiedQC | None = None

    def restore(self, state: PersistentState) -> None:
        """Take up what was on disk; views of another epoch bind nothing here."""
        self.open(self._epoch)
        if state.epoch == self._epoch:
            self.last_voted_view = state.last_voted_view
            self.last_proposed_view = state.last_proposed_view
            self.last_timeout = state.last_timeout
            self.voted_payload = state.voted_payload
            self._restored_qc = state.high_qc

    def state(self, high_qc: VerifiedQC, high_tc: VerifiedTC | None) -> PersistentState:
        """Return what has to be on disk before anything leaves that was signed up to now."""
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
        """Return the highest certificate known: after a restart the disk's, whose block may lack.

        A lower one would hide a certificate that this validator has voted upon.
        """
        restored = self._restored_qc
        if restored is None:
            return high_qc
        if restored.view > high_qc.view:
            return restored
        self._restored_qc = None
        return high_qc

    def refusal(self, block: VerifiedBlock) -> str | None:
        """Return why `block` gets no vote: voted_or_timed_out, or what the TC rule says."""
        if block.view <= self.last_voted_view:
            return "voted_or_timed_out"
        return vote_rule(block)

    def vote(self, block: VerifiedBlock) -> Vote:
        """Spend this view's vote on `block`. Errors: ValueError when `refusal` gives a reason."""
        reason = self.refusal(block)
        if reason is not None:
            raise ValueError(f"no vote in view {block.view}: {reason}")
        self.last_voted_view = block.view
        self.voted_payload = block.payload
        return Vote(block.epoch, block.view, block.id, self._me, b"")

    def timeout(self, view: int, high_qc: VerifiedQC) -> Timeout:
        """Return the timeout of `view`; nothing at or below it gets a vote any more. Idempotent."""
        if self.last_timeout is None or self.last_timeout.view < view:
            known = self._highest(high_qc)
            self.last_timeout = Timeout(self._epoch, view, known.view, known.block, self._me)
        self.last_voted_view = max(self.last_voted_view, view)
        return self.last_timeout

    def may_propose(self, view: int) -> bool:
        return view > self.last_proposed_view

    def propose(self, view: int) -> None:
        """Spend this view's proposal."""
        self.last_proposed_view = max(self.last_proposed_view, view)
