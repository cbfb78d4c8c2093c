"""Attackers that try to choose the leaders of the next epoch by changing their own stakes.

A leader is drawn as a point on a line, on which each validator has a stretch as long as its stake.
The proposer of an epoch's last block knows the next seed, and so all the coming points. If the
stake operations in that block counted for the draw, it could slide the attackers' stretches under
them. With `consensus.leader_seed: vrf` they do not, and this attack checks that.
"""

from dataclasses import replace

import numpy as np
from stake_search import Floats, best_stakes

from sim.attacks.base import Edited, ValidatorAttack, message_of, with_blocks
from sim.protocol.events import Event, MessageReceived
from sim.protocol.messages import Proposal, VoteMessage
from sim.protocol.pacemaker import shared_seed
from sim.protocol.types import Block, Operation, digest

PLANNED_VIEWS = 64
"""The number of views of the next epoch whose leaders the attackers try to choose."""
DRAW_BYTES = 16
"""The bytes of a hash that `pacemaker.drawn_by_weight` turns into a point."""


class MoveTheWeights(ValidatorAttack):
    """Unbond stake in an epoch's last block, and then be mute leaders for the next epoch."""

    def prepare(self) -> None:
        self.attacked_epoch: int | None = None

    def is_mute(self, me: int) -> bool:
        return self.coalition.cores[me].epoch == self.attacked_epoch

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        is_vote = isinstance(event, MessageReceived) and isinstance(event.message, VoteMessage)
        return [] if is_vote and self.is_mute(me) else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        if self.is_mute(me):
            return [effect for effect in effects if not isinstance(message_of(effect), Proposal)]
        return with_blocks(effects, me, self.with_unbonding)

    def with_unbonding(self, block: Block) -> Block:
        """Return the block with the attackers' stake operations, if it is their opportunity."""
        if self.attacked_epoch is not None:
            return block
        ledger = self.coalition.cores[block.proposer].ledger
        state = ledger.state(block.parent)
        blocks_left = ledger.parameters.epoch_blocks - state.blocks
        if state.epoch != block.epoch or blocks_left != 1:
            return block

        next_epoch = block.epoch + 1
        seed = shared_seed(ledger.genesis_block.id, block.epoch)
        bonded = state.books.stake.bonded
        plan = best_stakes(
            points=leader_points(seed, next_epoch),
            bonded=np.array(bonded),
            attackers=list(self.coalition.members),
            min_stake=ledger.parameters.stake.min_stake,
        )

        self.attacked_epoch = next_epoch
        operations = []
        for who in self.coalition.members:
            amount = bonded[who] - int(plan.stakes[who])
            if amount:
                unbond = Operation("unbond", who, amount, state.nonces[who])
                operations.append(self.coalition.sign_operation(unbond))
        return replace(block, operations=tuple(operations), signature=b"")


def leader_points(seed: bytes, epoch: int) -> Floats:
    """Return the points between 0 and 1 at which the first leaders of an epoch are drawn."""
    points = []
    for view in range(1, PLANNED_VIEWS + 1):
        draw = digest("leader", seed, epoch, view)
        points.append(int.from_bytes(draw[:DRAW_BYTES]) / 256**DRAW_BYTES)
    return np.array(points)
