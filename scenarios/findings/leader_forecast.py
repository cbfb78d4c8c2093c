"""The forecast of `captured_reputation.py`: which honest validators stand in the attackers' way.

Leader reputation skips a validator whose vote is in none of the last few blocks, and draws
substitutes until one is active. Attackers that proposed all of those blocks therefore win a view by
leaving out the honest validators that are drawn for it before the first attacker. The forecast uses
only the public schedule and the attackers' own VRF.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from sim.attacks.base import Coalition
from sim.protocol.leader_reputation import LAG_VIEWS
from sim.protocol.pacemaker import drawn_by_weight, leader, vrf_output
from sim.protocol.types import BlockId, EpochParameters, digest
from sim.protocol.validator import Validator

WINDOW_BLOCKS = 5
"""The number of blocks in which the design's leader reputation looks for a validator's vote."""
SUBSTITUTE_DRAWS = 64
"""The number of substitutes that leader reputation draws at most."""
FORECAST_VIEWS = 20
"""How far the attackers look ahead, which is more than the blocks of an epoch."""
NEXT_EPOCH_VIEWS = 13
"""The first views of the next epoch, for which the attackers prepare if they know its seed."""


class Proposed(NamedTuple):
    """A past or expected block that holds votes."""

    view: int
    is_ours: bool


class Turn(NamedTuple):
    """A view and its leader."""

    view: int
    leader: int


class Draws(NamedTuple):
    """The leader of a view if its `rivals`, who are drawn earlier, count as inactive."""

    leader: int
    rivals: list[int]


class Forecast:
    """The expected rest of an epoch, if a block is proposed on `parent` in `view`."""

    def __init__(self, coalition: Coalition, core: Validator, parent: BlockId, view: int) -> None:
        self.coalition = coalition
        self.core = core
        self.epoch = core.chain.epoch
        self.parent = parent
        self.first_view = view
        self.blocks = self.recent_blocks()
        self.won_views: list[int] = []
        self.last_turn = self.play_epoch()

    def rivals(self) -> list[list[int]]:
        """Return the rivals for each view that the attackers can win, the earliest view first."""
        groups = [self.draws(self.epoch, view).rivals for view in self.won_views]
        last = self.last_turn
        if last is not None and self.coalition.owns(last.leader):
            # An attacker will propose the epoch's last block, so its VRF gives the next seed.
            genesis = self.core.ledger.genesis_block.id
            seed = vrf_output(genesis, last.leader, self.epoch.epoch, last.view)
            following = replace(self.epoch, epoch=self.epoch.epoch + 1, beacon=seed, memo={})
            views = range(1, NEXT_EPOCH_VIEWS + 1)
            groups += [self.draws(following, view).rivals for view in views]
        return groups

    def recent_blocks(self) -> list[Proposed]:
        """Return the blocks up to the parent that can still affect who leads, oldest first."""
        tree = self.core.chain.tree
        parent = tree.get(self.parent)
        assert parent is not None
        count = WINDOW_BLOCKS + LAG_VIEWS
        blocks = []
        for block in tree.path(self.parent, max(0, parent.height - count), count):
            if not block.justify.view:
                # An epoch's first block holds no votes.
                continue
            # The blocks of an earlier epoch count from the start of this one.
            view = block.view if block.epoch == self.epoch.epoch else -LAG_VIEWS
            blocks.append(Proposed(view, self.coalition.owns(block.proposer)))
        return blocks

    def play_epoch(self) -> Turn | None:
        """Fill in `blocks` and `won_views`, and return the turn that ends the epoch, if any."""
        ledger = self.core.ledger
        owns = self.coalition.owns
        blocks_left = ledger.parameters.epoch_blocks - ledger.state(self.parent).blocks
        # An attacker leads the first view. Which one matters only if that view ends the epoch.
        who = self.coalition.members[0] if blocks_left > 1 else self.core.leader(self.first_view)
        for view in range(self.first_view, self.first_view + FORECAST_VIEWS):
            following = self.expected_leader(view + 1)
            # An honest block is lost if an attacker collects its votes.
            if owns(who) or not owns(following):
                self.blocks.append(Proposed(view, owns(who)))
                blocks_left -= 1
            if blocks_left == 0:
                return Turn(view, who)
            if self.can_win(view + 1):
                self.won_views.append(view + 1)
            who = following
        return None

    def expected_leader(self, view: int) -> int:
        if self.is_decided(view):
            return self.core.leader(view)
        if self.can_win(view):
            return self.draws(self.epoch, view).leader
        return leader(self.epoch, view, "weighted")

    def is_decided(self, view: int) -> bool:
        """Return whether a view comes too soon for the new block to affect its leader."""
        return view < self.first_view + LAG_VIEWS

    def can_win(self, view: int) -> bool:
        """Return whether the attackers propose all the blocks that say who is active in a view."""
        if self.is_decided(view):
            return False
        counted = [block for block in self.blocks if block.view + LAG_VIEWS <= view]
        return all(block.is_ours for block in counted[-WINDOW_BLOCKS:])

    def draws(self, epoch: EpochParameters, view: int) -> Draws:
        """Return the first attacker that is drawn for a view, or else the scheduled leader."""
        rivals: list[int] = []
        for who in candidates(epoch, view):
            if self.coalition.owns(who):
                return Draws(who, rivals)
            rivals.append(who)
        return Draws(leader(epoch, view, "weighted"), rivals=[])


def candidates(epoch: EpochParameters, view: int) -> Iterator[int]:
    """Yield the scheduled leader of a view, and then its substitutes in their order."""
    yield leader(epoch, view, "weighted")
    for attempt in range(SUBSTITUTE_DRAWS):
        yield drawn_by_weight(epoch, digest("substitute", epoch.beacon, view, attempt))
