"""View changes: send, count and join timeouts, and process timeout certificates.

Three rules bring honest validators back into one view:

- A view is entered only with a certificate of the view before it. A timeout is thus a true claim to
  hold that certificate, which a validator that lags can fetch.
- A timeout or a TC counts only once this validator holds the QC that it names, and that QC's block.
  A false claim thus delays nothing but its own message, and a TC never demands what no honest
  leader has.
- A validator that leaves a view through a TC has sent its own timeout for that view. Every other
  one can then form the TC itself, and none depends on a peer to pass it on.

The rules do not make validators enter a view together after a QC. If a leader shows its QC to only
some of them, the others may follow a whole timer later.

Sources: Gelashvili et al., "Jolteon and Ditto", arXiv:2106.10362; DiemBFT v4.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol.accountability import stale_timeouts
from sim.protocol.duties.pools import accuse
from sim.protocol.effects import Broadcast, Effect, Rejected, Send, TimeoutCertified
from sim.protocol.gate import Refused, VerifiedTC
from sim.protocol.messages import TimeoutMessage
from sim.protocol.multi_signature import AcceptedTimeout, RejectedVote
from sim.protocol.sync import ANYTHING
from sim.protocol.types import TC, CertificateRef, Timeout, ValidatorId

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

BLOCKS_COMPARED: Final = 4
"""Number of recent certified blocks against which a TC is checked for stale timeouts."""


class Timeouts:
    """The last TC of an epoch, and the timeouts that wait for the QC which they name."""

    def __init__(self) -> None:
        self.last_tc: VerifiedTC | None = None
        self.deferred: dict[ValidatorId, Timeout] = {}
        """The latest timeout of each signer that cannot be counted yet."""

    def time_out(self, validator: Validator, out: list[Effect]) -> None:
        """Broadcast a timeout for the current view. It is repeated whenever the timer expires."""
        validator.voting.drop_waiting_votes(validator, out)
        message = _sign_timeout(validator, validator.view, out)
        out += (Send(validator.me, message), Broadcast(message))
        validator.set_view_timer(out)

    def on_timeout(
        self, validator: Validator, sender: ValidatorId, message: TimeoutMessage, out: list[Effect]
    ) -> None:
        """Count or reject a timeout, or defer it until the higher QC that it names is fetched."""
        timeout = message.timeout
        chain = validator.chain
        if timeout.epoch != validator.epoch:
            validator.epochs.on_other_epoch(validator, sender, message, timeout.epoch, out)
            return
        if not timeout.high_qc_view and timeout.high_qc_block != chain.epoch.root:
            # The sender's epoch has another root. That root yields other leaders, so the sender's
            # proposals are rejected early, and only its timeouts reveal the fork.
            validator.epochs.send_last_proof(validator, sender, out)
        weights = chain.epoch.weights.weights
        if not 0 <= timeout.signer < len(weights) or not weights[timeout.signer]:
            # The signer is not a member. Its timeout has no weight, and must not take a place among
            # the deferred ones or cause a request.
            out.append(Rejected(sender, "timeout", "stranger"))
            return
        if validator.has_secret_leaders:
            validator.election.on_timeout(validator, timeout.view, timeout.signer)
        if timeout.view < validator.view:
            # The view has ended here, and the signer gets no answer. If it is stuck, it asks for
            # the certificate when it sees a proposal or a timeout of a later view, which may take a
            # whole timer.
            out.append(Rejected(sender, "timeout", "late"))
        elif timeout.high_qc_view <= chain.high_qc.view:
            # This validator holds a QC at least as high as the named one, and its block. The
            # timeout thus cannot make a TC demand more than this validator could propose on.
            self._count(validator, sender, timeout, out)
        elif sender == timeout.signer:
            # The named QC or its block is missing. A peer speaks only for itself, so a replay by
            # another one changes neither the timeout that waits nor the requests to its signer.
            known = self.deferred.get(sender)
            if known is None or known.view <= timeout.view:
                # Each signer has one place, which bounds the memory. A timeout that was delayed on
                # its way does not displace one of a later view.
                self.deferred[sender] = timeout
                validator.sync.on_claim(validator, sender, _high_qc_ref(timeout), out)

    def count_deferred(self, validator: Validator, out: list[Effect]) -> None:
        """Count the timeouts whose QC has arrived."""
        held = validator.chain.high_qc.view
        ready = [each for each in self.deferred.values() if each.high_qc_view <= held]
        for timeout in ready:
            del self.deferred[timeout.signer]
        for timeout in ready:
            self._count(validator, timeout.signer, timeout, out)

    def _count(
        self, validator: Validator, sender: ValidatorId, timeout: Timeout, out: list[Effect]
    ) -> None:
        """Count a timeout, and form a TC or join in if enough weight has timed out."""
        pacemaker = validator.pacemaker
        result = pacemaker.add(timeout)
        if type(result) is RejectedVote:
            out.append(Rejected(sender, "timeout", result.reason))
        elif type(result) is AcceptedTimeout and result.certificate is not None:
            # This timeout completes a quorum. Its view may be later than the current one, and the
            # TC then lets this validator skip the views between.
            tc = result.certificate
            out.append(TimeoutCertified(tc, pacemaker.weight(tc.view)))
            self.receive_tc(validator, sender, tc, out)
        elif timeout.view == validator.view:
            # There is no TC yet, but the view may be lost already. The timeouts of a later view are
            # only collected, and `Validator.enter` looks at them when that view begins.
            self.maybe_join(validator, out)
        if sender != timeout.signer:
            # Another peer has passed the timeout on. It counts, but only the signer claims to hold
            # what it names, so nothing is requested.
            return
        if timeout.view > validator.view:
            # The signer has passed this view through a TC whose timeouts did not arrive here.
            ending = CertificateRef(timeout.epoch, timeout.view - 1, ANYTHING)
            validator.sync.on_claim(validator, sender, ending, out)
        elif timeout.high_qc_block in validator.chain.pending:
            # The signer holds a certified block that is missing here, perhaps of another branch.
            validator.sync.on_claim(validator, sender, _high_qc_ref(timeout), out)

    def maybe_join(self, validator: Validator, out: list[Effect]) -> None:
        """Time out at once if so much weight has done so that the rest cannot certify a block."""
        view = validator.view
        if validator.pacemaker.should_join(view) and _owes_timeout(validator, view):
            self.time_out(validator, out)

    def receive_tc(
        self, validator: Validator, sender: ValidatorId, tc: TC, out: list[Effect]
    ) -> None:
        """Check a TC of this epoch and act on it, or else ask its sender for the QC that it names.

        Such a TC is not kept. An honest sender claims it again with its next timeout.
        """
        verdict = validator.chain.gate.timeout_certificate(tc)
        if isinstance(verdict, Refused):
            validator.refuse(sender, verdict, out)
        elif tc.view >= validator.view and tc.high_qc_view > validator.chain.high_qc.view:
            # The TC would end the view, but names a higher QC than ours. Without that QC and its
            # block, this validator could not justify a proposal in the next view.
            best = max(tc.timeouts, key=lambda timeout: timeout.high_qc_view)
            validator.sync.on_claim(validator, sender, _high_qc_ref(best), out)
        else:
            self.process_tc(validator, verdict, out)

    def process_tc(self, validator: Validator, tc: VerifiedTC, out: list[Effect]) -> None:
        """Enter the view after `tc`, unless this validator is past it or lacks the QC it names."""
        if tc.view < validator.view or tc.high_qc_view > validator.chain.high_qc.view:
            return
        self.last_tc = tc
        if validator.has_secret_leaders:
            validator.election.on_tc(tc)
            if validator.is_member:
                validator.election.on_timeout(validator, tc.view, validator.me)
        if _owes_timeout(validator, tc.view):
            # Faulty validators may have shown this TC to only some. Without our timeout, the others
            # would lack a quorum, and stay behind while the next view fails.
            out.append(Broadcast(_sign_timeout(validator, tc.view, out)))
        # Every validator that has the TC can derive this evidence, so it is not broadcast.
        for evidence in stale_timeouts(tc, validator.chain.latest(BLOCKS_COMPARED)):
            accuse(validator, evidence, out, gossip=False)
        validator.enter(tc.view + 1, "timeout", out)

    def room_for(self, validator: Validator, timeout: Timeout) -> tuple[int, tuple[int, ...]]:
        """Return the weight below which such timeouts can be batched, and the signers' weights."""
        chain = validator.chain
        view = timeout.view
        epoch = chain.epoch
        if chain.halted or timeout.epoch != validator.epoch or view > validator.view:
            # There is no room, so the driver must hand over each timeout alone. One of another
            # epoch or a later view may cause a reply or a request, whatever its weight.
            return 0, ()
        if not timeout.high_qc_view and timeout.high_qc_block != epoch.root:
            # The signer's epoch has another root, so even one such timeout may cause a reply.
            return 0, ()
        if view < validator.view:
            # Late timeouts are only rejected, however many they are.
            return epoch.weights.total + 1, epoch.weights.weights
        if timeout.high_qc_view > chain.high_qc.view or timeout.high_qc_block in chain.pending:
            # The named QC or its block is missing, so each such timeout is a claim to be noted.
            return 0, ()
        threshold = epoch.quorum
        if _owes_timeout(validator, view):
            # This validator has yet to time out, and may join in before a TC can form.
            threshold = min(threshold, epoch.join + 1)
        return threshold - validator.pacemaker.weight(view), epoch.weights.weights


def _owes_timeout(validator: Validator, view: int) -> bool:
    """Return whether this validator votes, and has not timed out in `view` or a later one."""
    last = validator.safety.last_timeout
    return validator.is_member and (last is None or last.view < view)


def _sign_timeout(validator: Validator, view: int, out: list[Effect]) -> TimeoutMessage:
    """Return this validator's timeout for `view`, after the write that must precede it."""
    message = TimeoutMessage(validator.safety.timeout(view, validator.chain.high_qc))
    validator.persist(out)
    return message


def _high_qc_ref(timeout: Timeout) -> CertificateRef:
    return CertificateRef(timeout.epoch, timeout.high_qc_view, timeout.high_qc_block)
