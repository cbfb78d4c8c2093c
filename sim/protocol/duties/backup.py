"""Stop a faulty leader from making the previous or the next leader's view fail.

Leader reputation blames the leader of a skipped view, so no other leader may be able to cause that.
As in MonadBFT (Jalalzai et al., arXiv:2502.20692), a vote goes to the block's proposer as well as
to the next leader, and a QC is passed on to the leader that needs it. A QC of ML-DSA signatures is
too large to be sent twice in every view, so here it is sent only after a wait:

- A voter that sees no progress asks the proposer for its QC. The next leader therefore cannot make
  the chain abandon the block.
- A validator that has entered a view through a QC, but has no proposal, sends that QC to the view's
  leader. The last leader therefore cannot start the others' timers behind that leader's back.
- It also sends the certified block to that leader and a few other members, unless they have signed
  the QC. The last leader may have kept its block from them, and fetching it would use up the view.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol.effects import Effect, Send, SetTimer
from sim.protocol.gate import closing_certificate
from sim.protocol.messages import BlocksResponse, CertificateRequest, CertificateResponse
from sim.protocol.pacemaker import members
from sim.protocol.types import Block, CertificateRef, digest

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

BACKUP_TIMER: Final = "backup"
"""The purpose of the timer after which a validator makes up for a leader's silence."""
WAITS_PER_TIMER: Final = 3
"""The number of waits in one view timer. Each should be longer than a fault-free view."""
SHORT_WAITS_PER_TIMER: Final = 12
"""The wait before a QC is passed on. It only keeps a validator that is catching up from sending
one for every view that it passes."""
_COPIES: Final = 4
"""The expected copies of a certified block sent to a non-signer, if a quorum holds the block."""


class Backup:
    """The fallback by which a validator fetches or forwards a QC when a leader is silent."""

    def __init__(self) -> None:
        self._voted: Block | None = None
        self._informed_view = 0
        self._entered_ns = 0

    def on_entered(self, validator: Validator, out: list[Effect], *, by_qc: bool) -> None:
        """Start a short timer for another leader's proposal, if a QC began the view."""
        self._entered_ns = validator.now_ns
        view = validator.view
        if by_qc and view not in validator.voting.proposals and not validator.leads(view):
            _set_timer(validator, _timer_part_ns(validator, SHORT_WAITS_PER_TIMER), out)

    def on_voted(self, validator: Validator, block: Block, out: list[Effect]) -> None:
        """Start the timer for the next proposal, leaving time in the view to request the QC."""
        self._voted = block
        wait_ns = _timer_part_ns(validator, WAITS_PER_TIMER)
        latest_ns = self._entered_ns + validator.pacemaker.delay_ns() - wait_ns
        usual_ns = validator.parameters.min_block_interval_ns + wait_ns
        _set_timer(validator, max(1, min(usual_ns, latest_ns - validator.now_ns)), out)

    def on_timer(self, validator: Validator, out: list[Effect]) -> None:
        """Ask for the view's QC, or else make sure that its leader knows of the view."""
        block = self._voted
        view = validator.view
        if block is not None and block.view == view:
            _ask_proposer(validator, block, out)
        elif view not in validator.voting.proposals and self._informed_view != view:
            self._informed_view = view
            _inform_leader(validator, out)
            _spread_block(validator, out)


def _ask_proposer(validator: Validator, block: Block, out: list[Effect]) -> None:
    """Request the QC of a block, and do so again until the view times out."""
    if block.proposer == validator.me:
        # The leader has entered its view before the others, who will ask if they need to.
        return
    request = CertificateRequest(CertificateRef(block.epoch, block.view, block.id))
    out.append(Send(block.proposer, request))
    last = validator.safety.last_timeout
    if last is None or last.view < validator.view:
        _set_timer(validator, _timer_part_ns(validator, WAITS_PER_TIMER), out)


def _timer_part_ns(validator: Validator, parts: int) -> int:
    """Return a part of the view's timer, without the minimum interval between blocks."""
    timer_ns = validator.pacemaker.delay_ns() - validator.parameters.min_block_interval_ns
    return timer_ns // parts + 1


def _set_timer(validator: Validator, wait_ns: int, out: list[Effect]) -> None:
    out.append(SetTimer((validator.epoch, validator.view, BACKUP_TIMER), wait_ns))


def _inform_leader(validator: Validator, out: list[Effect]) -> None:
    """Send the view's leader the QC that began the view, and its block if it may lack that."""
    chain = validator.chain
    leader = validator.leader(validator.view)
    proof = chain.proofs.get(validator.epoch - 1)
    if leader == validator.me or chain.high_qc.view != validator.view - 1:
        return
    if not chain.high_qc.view:
        if proof is not None:
            out.append(Send(leader, CertificateResponse(closing_certificate(proof))))
    elif (message := _block_to_share(validator)) and not chain.high_qc.signers >> leader & 1:
        out.append(Send(leader, message))
    else:
        out.append(Send(leader, CertificateResponse(chain.high_qc)))


def _block_to_share(validator: Validator) -> BlocksResponse | None:
    """Return the last view's block with its QC, if this validator holds them."""
    qc = validator.chain.high_qc
    block = validator.chain.tree.get(qc.block)
    if block is None or qc.view != validator.view - 1:
        return None
    return BlocksResponse((block,), certificate=qc)


def _spread_block(validator: Validator, out: list[Effect]) -> None:
    """Send the last view's block and its QC to some of the members that have not signed that QC.

    Each holder takes a part in proportion to its weight. A digest of the local clock stands for its
    private random numbers.
    """
    epoch = validator.chain.epoch
    message = _block_to_share(validator)
    if message is None:
        return
    signers = validator.chain.high_qc.signers
    leader = validator.leader(validator.view)
    share = _COPIES * epoch.weights.weights[validator.me]
    for who in members(epoch):
        if who != leader and not signers >> who & 1:
            draw = int.from_bytes(digest("spread", validator.me, validator.now_ns, who))
            if draw % epoch.quorum < share:
                out.append(Send(who, message))
