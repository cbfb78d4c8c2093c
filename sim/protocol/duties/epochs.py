"""Epoch changes, and the handling of peers that are in an earlier or a later epoch.

An epoch proof shows that the last block of an epoch was committed. That block is the root of the
next epoch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.protocol.duties.certificates import convict_conflict
from sim.protocol.duties.claims import epoch_claim, weight_of
from sim.protocol.duties.election import successor
from sim.protocol.effects import Broadcast, Dropped, Effect, Rejected, Send
from sim.protocol.gate import Refused, closing_certificate
from sim.protocol.messages import (
    CertificateResponse,
    EpochProofMessage,
    Message,
    Proposal,
    TimeoutMessage,
)
from sim.protocol.pacemaker import leader, members
from sim.protocol.state_sync.of_chain import ChainSource
from sim.protocol.sync import message_name
from sim.protocol.types import EpochParameters, EpochProof, ValidatorId

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

EARLY_MESSAGES: Final = 8
"""Number of next-epoch messages buffered per sender until this epoch's proof arrives."""


class Epochs:
    """The messages that wait for the next epoch, and the proofs that peers were last sent."""

    def __init__(self) -> None:
        self.early: dict[ValidatorId, list[Message]] = {}
        self._last_replies: dict[ValidatorId, tuple[int, int]] = {}
        """For each peer, the epoch of the last proof that it was sent, and the time."""

    def change(
        self, validator: Validator, old: EpochParameters, out: list[Effect], *, formed: bool
    ) -> None:
        """Enter the epoch that the chain has just started.

        The validator that formed the closing QC broadcasts it. Members hold the blocks and derive
        the epoch proof from that QC, at half the bytes. New members may lack the blocks, so they
        get the complete proof, as does the first leader.
        """
        chain = validator.chain
        proof = chain.proofs[old.epoch]
        if formed:
            message = EpochProofMessage(proof)
            if validator.has_secret_leaders:
                first = successor(validator, chain.epoch.root, 0)
            else:
                first = validator.elected(leader(chain.epoch, 1, validator.parameters.leader), 1)
            if first != validator.me:
                out.append(Send(first, message))
            out.append(Broadcast(CertificateResponse(closing_certificate(proof))))
            weights = old.weights.weights
            newcomers = [each for each in members(chain.epoch) if not weights[each]]
            out.extend([Send(to, message) for to in newcomers if to not in (validator.me, first)])
        validator.enter_epoch(out)

    def on_entered(self, validator: Validator, out: list[Effect]) -> None:
        """Process the messages of the new epoch that arrived before its proof."""
        self._last_replies.clear()
        early = self.early
        self.early = {}
        for sender, messages in early.items():
            for held in messages:
                validator.receive(sender, held, out)

    def on_other_epoch(
        self,
        validator: Validator,
        sender: ValidatorId,
        message: Message,
        epoch: int,
        out: list[Effect],
    ) -> None:
        """Handle a message of another epoch: help a lagging sender, or catch up with it."""
        if epoch < validator.epoch:
            # The sender is behind. A late vote is normal at the end of an epoch, but a proposal or
            # a timeout shows that the sender has missed the proof. It cannot be left to ask: if it
            # has lost its seat meanwhile, no broadcast may ever reach it.
            out.append(Rejected(sender, message_name(message), "wrong_epoch"))
            if isinstance(message, (Proposal, TimeoutMessage)):
                self._help_lagging_peer(validator, sender, epoch, out)
            return
        is_next = epoch == validator.epoch + 1
        has_room = len(self.early.get(sender, ())) < EARLY_MESSAGES
        is_kept = is_next and has_room and _may_have_a_seat(validator, sender)
        if is_kept:
            # The message cannot be checked until its epoch's weights are known. Dropping it could
            # cost the new epoch a proposal or a vote, and thereby its first view.
            self.early.setdefault(sender, []).append(message)
        else:
            # The epoch is too far ahead, or the sender has no place here. Keeping every such
            # message would let any peer exhaust this validator's memory.
            out.append(Dropped("early", 1, "full" if is_next else "far_epoch"))
        # If the message is kept, it has probably only overtaken the larger proof.
        validator.sync.on_claim(validator, sender, epoch_claim(epoch), out, at_once=not is_kept)

    def _help_lagging_peer(
        self, validator: Validator, peer: ValidatorId, epoch: int, out: list[Effect]
    ) -> None:
        """Send a peer the proof that its epoch has ended, or else offer a snapshot."""
        if not self._may_reply(validator, peer, epoch):
            return
        proof = validator.chain.proofs.get(epoch)
        if proof is not None:
            out.append(Send(peer, EpochProofMessage(proof)))
        else:
            # The proof has been pruned, or a snapshot has skipped its epoch.
            validator.state_sync.offer_if_pruned(ChainSource(validator.chain), peer, epoch, 0, out)

    def send_last_proof(self, validator: Validator, peer: ValidatorId, out: list[Effect]) -> None:
        """Send our proof of the last epoch's end to a peer that ended it with another block.

        If the epoch's quorum needs both sides, neither side forms a certificate, and so nothing
        else would make the peer fetch the other branch.
        """
        proof = validator.chain.proofs.get(validator.epoch - 1)
        if proof is not None and self._may_reply(validator, peer, validator.epoch - 1):
            out.append(Send(peer, EpochProofMessage(proof)))

    def _may_reply(self, validator: Validator, peer: ValidatorId, epoch: int) -> bool:
        """Limit replies: send a peer the same proof at most once per half `timer_base`.

        Without the limit, a peer could trigger large proofs by repeating a small message.
        """
        known, since_ns = self._last_replies.get(peer, (None, 0))
        if known == epoch and validator.now_ns - since_ns < validator.parameters.timer_base_ns // 2:
            return False
        self._last_replies[peer] = (epoch, validator.now_ns)
        return True

    def on_proof(
        self, validator: Validator, sender: ValidatorId, proof: EpochProof, out: list[Effect]
    ) -> None:
        """Process an epoch proof, which may close the current epoch or contradict a past one."""
        chain = validator.chain
        closed = proof.root.epoch
        if closed > validator.epoch:
            # The weights of a later epoch are unknown here, so its proof cannot be checked yet.
            validator.sync.on_claim(validator, sender, epoch_claim(closed + 1), out)
            return
        old = chain.epoch
        is_current = closed == validator.epoch
        verdict = chain.gate.proof(proof) if is_current else chain.verify_conflict(proof)
        if verdict is None:
            # The proof agrees with ours, or is too old to check. In that case its sender, who is
            # behind, can still check ours.
            ours = chain.proofs.get(closed)
            if ours is None or ours.root.id == proof.root.id:
                return
            if self._may_reply(validator, sender, closed):
                out.append(Send(sender, EpochProofMessage(ours)))
            return
        if isinstance(verdict, Refused):
            validator.refuse(sender, verdict, out)
            return
        if is_current:
            reason = chain.close(verdict, out)
        else:
            # A quorum closed a past epoch with another block. Safety has been violated.
            reason = None
            chain.halt_on_conflict(verdict, out)
        if chain.conflict is not None:
            # The proof commits a block that conflicts with a final one. The certificates of the two
            # branches show who broke the rules.
            convict_conflict(validator, out)
        if reason == "unknown_root":
            # The proof is valid, but the blocks that lead to its root are missing.
            validator.sync.on_claim(validator, sender, epoch_claim(closed + 1), out)
        elif reason is not None:
            # The proof commits a block that is not the epoch's last. Other committed blocks have
            # such proofs too, so accepting it would let a peer end the epoch early.
            out.append(Rejected(sender, "epochproof", reason))
        elif chain.epoch is not old:
            # The proof has closed the epoch. Only the validator that formed the closing QC
            # broadcasts it, or else every validator would send it to every other.
            self.change(validator, old, out, formed=False)


def _may_have_a_seat(validator: Validator, peer: ValidatorId) -> bool:
    """Return whether a peer is a member or owns the minimum stake, which limits Sybils."""
    stake = validator.final_state().books.stake
    if not 0 <= peer < len(stake.bonded):
        return False
    owned = stake.bonded[peer] + stake.free[peer]
    return weight_of(validator, peer) > 0 or owned >= validator.ledger.parameters.stake.min_stake
