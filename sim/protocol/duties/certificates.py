"""Act on a quorum certificate: commit, change the view or the epoch, and convict double voters."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol import accountability
from sim.protocol.duties.pools import accuse
from sim.protocol.effects import Effect
from sim.protocol.gate import Refused, VerifiedQC
from sim.protocol.multi_signature import members
from sim.protocol.types import QC, BlockId, ValidatorId

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

CERTIFICATES_COMPARED: Final = 64
"""Minimum number of views whose QC is kept, to convict the signers of a conflicting one."""


class Certificates:
    """The recent QCs of one epoch."""

    def __init__(self) -> None:
        self._by_view: dict[int, VerifiedQC] = {}
        self._formed: BlockId | None = None
        """The block of the last QC that this validator collected itself."""

    def receive(
        self,
        validator: Validator,
        sender: ValidatorId,
        qc: QC,
        out: list[Effect],
        *,
        formed: bool = False,
    ) -> None:
        """Check a QC, and process it if it is valid."""
        verdict = validator.chain.gate.certificate(qc)
        if isinstance(verdict, Refused):
            validator.refuse(sender, verdict, out)
        else:
            self.process(validator, sender, verdict, out, formed=formed)

    def on_block(
        self, validator: Validator, sender: ValidatorId, block: BlockId, out: list[Effect]
    ) -> None:
        """Process the QC that was waiting for a block, if there is one."""
        waiting = validator.chain.pending.get(block)
        if waiting is not None:
            self.process(validator, sender, waiting, out, formed=block == self._formed)

    def process(
        self,
        validator: Validator,
        sender: ValidatorId,
        qc: VerifiedQC,
        out: list[Effect],
        *,
        formed: bool = False,
    ) -> bool:
        """Process a QC. Return False if the message that carried it is now obsolete.

        `formed` says that this validator collected the QC, so that no other validator has it yet.
        That remains true if the block arrives after its votes. If it were forgotten, a QC that
        closes the epoch would not be broadcast, and all validators would wait for their timers.
        """
        chain = validator.chain
        view = qc.view
        is_higher = view > chain.high_qc.view and qc.epoch == validator.epoch
        if view and not is_higher and chain.tree.certificate(qc.block) is not None:
            # The block is already certified here, so the QC adds nothing.
            return qc.epoch == validator.epoch
        old = chain.epoch
        if formed:
            self._formed = qc.block
        if view:
            # A QC of view 0 has no signers to convict. Any other is compared before it is adopted,
            # because the comparison does not need its block, which may never arrive.
            self._detect_double_votes(validator, qc, out)
        if chain.adopt(qc, out) == "unknown_block":
            # A quorum certified a block that this validator missed. Its sender claims to hold it,
            # and so does each voter whose vote this validator has collected.
            for peer in (sender, *members(qc.signers)) if formed else (sender,):
                validator.sync.on_claim(validator, peer, qc.ref, out)
        if chain.conflict is not None:
            # The QC commits a block that conflicts with a final one, so safety has been violated.
            # The certificates of the two branches show who broke the rules.
            convict_conflict(validator, out)
        if chain.epoch is not old:
            # The QC committed the epoch's last block. The rest of the message belongs to the old
            # epoch.
            validator.epochs.change(validator, old, out, formed=formed)
            return False
        if chain.returned:
            # The commit has abandoned certified blocks of another branch. A gateway's batches
            # commit without gaps, so any of theirs that are uncommitted would hold up all later
            # ones.
            validator.requeue_payload(out)
        validator.on_new_qc(out)
        return not chain.halted

    def _detect_double_votes(self, validator: Validator, qc: VerifiedQC, out: list[Effect]) -> None:
        """Keep a QC, and convict the double voters if its view has one for another block."""
        first = self._by_view.setdefault(qc.view, qc)
        if first.block != qc.block:
            # Two quorums voted for different blocks in one view. Each validator that is in both has
            # voted twice, and the two QCs hold its signatures.
            for evidence in accountability.double_votes(first, qc):
                accuse(validator, evidence, out, gossip=False)
        if len(self._by_view) > 2 * CERTIFICATES_COMPARED:
            # Old views are dropped to bound the memory, and many at once, so that sorting is rare.
            newest = sorted(self._by_view)[-CERTIFICATES_COMPARED:]
            self._by_view = {view: self._by_view[view] for view in newest}


def convict_conflict(validator: Validator, out: list[Effect]) -> None:
    """Convict the validators that made two conflicting commits possible."""
    ours, theirs = validator.chain.conflict or ((), ())
    validator.chain.conflict = None
    for evidence in accountability.convict(ours, theirs):
        accuse(validator, evidence, out, gossip=False)
