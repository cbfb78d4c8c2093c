"""Attacks that present blocks and certificates which no quorum has signed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal, TypeAlias

from sim.attacks.base import Edited, ValidatorAttack, own_vote, with_blocks
from sim.protocol.effects import Broadcast, Send
from sim.protocol.events import Event, MessageReceived
from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.types import QC, TC, Block, Timeout, Vote

if TYPE_CHECKING:
    from sim.protocol.chain import Chain

_BLOCKS = 3
"""Length of a forged chain: one block, and two above it that would commit it."""
_Certify: TypeAlias = Callable[[Block], QC]
"""A function that returns a fake certificate for a block."""


@dataclass(kw_only=True)
class InventedHistory(ValidatorAttack):
    """Attackers answer block requests with a forged chain that only they have certified.

    The chain extends a block that the requester holds. Its certificates carry the attackers' real
    votes but lack a quorum, so an honest requester rejects it (`below_quorum`). The requester asks
    another peer the next time it learns of a missing block. The attack costs a lagging validator
    one request's worth of time. Attackers that held a quorum would control the chain anyway.
    """

    kind: Literal["invented_history"]

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        return _forge_response(self, me, event, self._forge_qc)

    def _forge_qc(self, block: Block) -> QC:
        """Return a certificate of all attackers' votes, valid in everything but its weight."""
        signers = 0
        signatures = []
        for member in self.coalition.members:
            vote = Vote(block.epoch, block.view, block.id, member)
            signed = self.coalition.sign(member, VoteMessage(vote))
            assert isinstance(signed, VoteMessage)
            signers |= 1 << member
            signatures.append(signed.vote.signature)
        return QC(block.epoch, block.view, block.id, signers, tuple(signatures))


@dataclass(kw_only=True)
class ForgeCertificate(ValidatorAttack):
    """Attackers use certificates without a quorum to try to replace a final block.

    As leaders, they propose a block that conflicts with the last final block, justified alternately
    with a quorum certificate that has no signers and with a timeout certificate that holds only
    their own timeout. They answer block requests with a chain whose certificates have no signers.
    With each vote, an attacker also broadcasts a timeout certificate that only it has signed, to
    end the view.

    No signature is forged, so only the rule that a certificate needs a quorum stops the attack
    (`below_quorum`). The attack costs the views that attackers lead, and no attacker is convicted.
    """

    kind: Literal["forge_certificate"]
    decides = ("proposals",)

    def prepare(self) -> None:
        self._proposed = 0

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        return _forge_response(self, me, event, _unsigned_qc)

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Forge the attacker's proposals, and broadcast a forged TC for each view it votes in."""
        out = with_blocks(effects, me, lambda block: self._forge_block(me, block))
        chain = self.coalition.cores[me].chain
        # Under leader reputation, the same vote is sent to two validators.
        for vote in dict.fromkeys(own_vote(effect, me) for effect in effects):
            if vote is not None and chain.epoch.epoch == vote.epoch:
                ended = self._forge_tc(me, vote.view, chain.high_qc)
                out.append(Broadcast(TimeoutCertificateMessage(ended)))
        return out

    def _forge_block(self, me: int, block: Block) -> Block:
        """Return a rival of the final block, or `block` if this epoch has no final block yet."""
        chain = self.coalition.cores[me].chain
        final = chain.tree.final
        if final.epoch != block.epoch or final.height <= chain.epoch.root_height:
            return block
        self._proposed += 1
        justify = QC(block.epoch, block.view - 1, final.parent, 0)
        tc = None
        if self._proposed % 2 == 0:
            justify = final.justify
            tc = self._forge_tc(me, block.view - 1, justify)
        return Block(block.epoch, block.view, final.height, me, final.parent, justify, tc)

    def _forge_tc(self, me: int, view: int, high: QC) -> TC:
        """Return a timeout certificate of a view that only attacker `me` has signed."""
        timeout = Timeout(high.epoch, view, high.view, high.block, me)
        signed = self.coalition.sign(me, TimeoutMessage(timeout))
        assert isinstance(signed, TimeoutMessage)
        return TC(high.epoch, view, (signed.timeout,))


def _unsigned_qc(block: Block) -> QC:
    return QC(block.epoch, block.view, block.id, 0)


def _forge_response(
    attack: ValidatorAttack, me: int, event: Event, certify: _Certify
) -> list[Edited] | None:
    """Answer an honest validator's request for blocks of this epoch with a forged chain."""
    if not isinstance(event, MessageReceived) or attack.coalition.owns(event.sender):
        return None
    request = event.message
    chain = attack.coalition.cores[me].chain
    if not isinstance(request, BlocksRequest) or request.epoch != chain.epoch.epoch:
        return None
    answer = _forge_chain(me, chain, request.above_height, certify)
    return None if answer is None else [Send(event.sender, answer)]


def _forge_chain(me: int, chain: Chain, height: int, certify: _Certify) -> BlocksResponse | None:
    """Return a forged chain on the final block at `height`, or None if that block is missing."""
    tree = chain.tree
    epoch = chain.epoch
    ground = tree.path(tree.final.id, height - 1, 1)
    if not ground or height < epoch.root_height:
        return None
    parent: Block = ground[0]
    justify = QC(epoch.epoch, 0, epoch.root, 0)
    if parent.id != epoch.root:
        known = tree.certificate(parent.id)
        if known is None:
            return None
        justify = known
    blocks: list[Block] = []
    for _ in range(_BLOCKS):
        view = justify.view + 1
        above = parent.height + 1
        parent = Block(epoch.epoch, view, above, me, parent.id, justify)
        justify = certify(parent)
        blocks.append(parent)
    return BlocksResponse(tuple(blocks), None, justify)
