"""Rules that give a proposer influence. The search must find each, by the field that is named."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, NamedTuple

from sim.protocol.leader_reputation import STALE_VIEWS, active_or_substitute
from sim.protocol.ledger import Ledger, LedgerState, NextEpoch
from sim.protocol.types import Block, BlockId, EpochParameters, ValidatorId
from tests.protocol.influence.chains import bitmap
from tests.protocol.influence.situations import DOWNTIME, SITUATIONS, Situation

_LAG_VIEWS = 4


class ReputationByVotes(Ledger):
    """A member keeps its turn only if one of the latest blocks holds a vote of it."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._voters: dict[BlockId, tuple[tuple[int, int, int], ...]] = {self.genesis_block.id: ()}
        """For each chain, the epoch, the view and the voters of each of its latest blocks."""

    def apply(self, block: Block) -> LedgerState:
        latest = self._voters[block.parent]
        if block.justify.signers:
            voters = block.justify.signers | bitmap({vote.voter for vote in block.attendance})
            latest = (*latest, (block.epoch, block.view, voters))
        self._voters[block.id] = latest[-self.parameters.leader_window - _LAG_VIEWS :]
        return super().apply(block)

    def elected(
        self, scheduled: ValidatorId, view: int, epoch: EpochParameters, final_id: BlockId
    ) -> ValidatorId:
        newest = (epoch.epoch, view - _LAG_VIEWS)
        counted = [voters for *place, voters in self._voters[final_id] if tuple(place) <= newest]
        if not counted or view > self.state(final_id).view + STALE_VIEWS:
            return scheduled
        active = 0
        for voters in counted[-self.parameters.leader_window :]:
            active |= voters
        return active_or_substitute(scheduled, view, epoch, active)


class DrawByFreshWeights(Ledger):
    """Leaders are drawn by the weights that the last block of the previous epoch has fixed."""

    def _epoch_of(self, state: LedgerState) -> NextEpoch:
        parameters, change = super()._epoch_of(state)
        return NextEpoch(replace(parameters, draw_weights=None), change)


class Flaw(NamedTuple):
    situation: Situation
    field: str
    raises: str


PLANTS = {
    "reputation by votes in blocks": Flaw(
        Situation(ledger_type=ReputationByVotes), "justify", "blocks"
    ),
    "draw by weights newer than the seed": Flaw(
        Situation(ledger_type=DrawByFreshWeights), "operations", "blocks"
    ),
    "seed from the block's id": Flaw(
        Situation(changes=(("seed_by_vrf", False),)), "payload", "blocks"
    ),
    "jail without a bound": Flaw(
        Situation(stake_changes=(*DOWNTIME, ("max_downtime_loss_ppm", None))),
        "attendance",
        "weight",
    ),
    "only the next leader has the QC": Flaw(Situation(has_backup=False), "parent", "blocks"),
}

KNOWN_GAINS = {
    "turns of outbid members": Flaw(SITUATIONS["full seats"], "operations", "blocks"),
}
"""Gains under today's rules, which only a strict search counts; see the README."""
