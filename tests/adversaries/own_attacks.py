"""Attacks on the main protocol's requests and pools, written as a user would write them."""

from sim.attacks.base import Alarm, ValidatorAttack, own_vote
from sim.protocol.effects import Broadcast, Send
from sim.protocol.events import MessageReceived
from sim.protocol.messages import (
    BlocksRequest,
    CertificateResponse,
    LateVotes,
    OperationMessage,
    VoteMessage,
)
from sim.protocol.types import QC, Operation, Vote

MS = 1_000_000


class HoldRequest(ValidatorAttack):
    """Claim to be in a far epoch, so that validator 0 asks for blocks, and never answer."""

    def begin(self, me, now_ns):
        return [Alarm(0, 1)]

    def on_alarm(self, me, token, now_ns):
        return [Send(0, CertificateResponse(QC(10**6, 0, bytes(32), 0))), Alarm(0, 5 * MS)]

    def receive(self, me, event, now_ns):
        if isinstance(event, MessageReceived) and isinstance(event.message, BlocksRequest):
            return []
        return None


class InventedLateVotes(ValidatorAttack):
    """Instead of voting, send late votes that name the block with 16 invented views."""

    def change(self, me, effect, now_ns):
        if (own := own_vote(effect, me)) is None:
            yield effect
            return
        for view in range(1_000 + 16 * own.view, 1_016 + 16 * own.view):
            vote = self.coalition.sign(me, VoteMessage(Vote(own.epoch, view, own.block, me))).vote
            yield Broadcast(LateVotes((vote,)))


class CrowdOperations(ValidatorAttack):
    """Always have valid operations in the pools."""

    def prepare(self):
        self.sent = {}

    def begin(self, me, now_ns):
        return [Alarm(0, 1)]

    def on_alarm(self, me, token, now_ns):
        core = self.coalition.cores[me]
        first = self.sent.get(me, 0)
        self.sent[me] = core.ledger.state(core.chain.tree.final.id).books.nonces[me] + 7
        for nonce in range(first, self.sent[me]):
            message = OperationMessage(
                self.coalition.sign_operation(Operation("unbond", me, 1, nonce))
            )
            yield from (Send(me, message), Broadcast(message))
        yield Alarm(0, 10 * MS)
