"""Leader reputation for protocols written as `Rules`: who stands in for a leader that has failed.

Both schedules follow from the final blocks alone. `sim/docs/model/baselines.md` compares
them with those of Sui and Aptos.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from sim.protocol.leader_reputation import STALE_VIEWS, active_or_substitute
from sim.protocol.types import Block, ValidatorId

if TYPE_CHECKING:
    from sim.protocol.hosting.electorate import Electorate
    from sim.protocol.hosting.replica import Replica
    from sim.protocol.hosting.rounds import RoundStore

SUSPENDED_TURNS: Final = 100
"""About how many of its own turns a leader of a chain loses by failing in one. Aptos likewise gives
an inactive validator a hundredth of the weight of an active one."""


class ChainSchedule:
    """Suspends the scheduled leaders of the turns that have left no block in the final chain.

    Validators whose final blocks differ may disagree on a leader, which costs a view and never
    safety. `turn` is `Rules.turn`.
    """

    def __init__(self, replica: Replica, turn: Callable[[int, int], int]) -> None:
        self._blocks = replica.blocks
        self._electorate = replica.electorate
        self._turn = turn
        self._final = replica.electorate.genesis
        self._until: dict[ValidatorId, int] = {}
        """The turn at which each suspension ends, in the order in which they began."""

    def leader(self, turn: int) -> ValidatorId:
        """Return the scheduled leader of a turn, or its substitute."""
        if self._blocks.tip.block is not self._final:
            self._apply_new_final_blocks()
        scheduled = self._electorate.leader(turn)
        final = self._final
        is_stale = turn > self._turn(final.view, final.epoch) + STALE_VIEWS
        if is_stale or self._until.get(scheduled, 0) <= turn:
            return scheduled
        active = ~sum([1 << who for who, until in self._until.items() if until > turn])
        return active_or_substitute(scheduled, turn, self._electorate.pinned, active)

    def _apply_new_final_blocks(self) -> None:
        path = [self._blocks.tip.block]
        while path[-1].height > self._final.height + 1:
            path.append(self._blocks.parent(path[-1]))
        for block in reversed(path):
            if block.height > self._final.height:
                self._suspend_failed_leaders(block)
                self._final = block

    def _suspend_failed_leaders(self, block: Block) -> None:
        """Suspend the leaders that have failed between the last final block and its child."""
        parent = self._final
        turn = self._turn(block.view, block.epoch)
        if block.parent == parent.id:
            # If a block has a height of its own, views start again with each block.
            views = range(1 if block.epoch else parent.view + 1, block.view)[-STALE_VIEWS:]
            for failed in [self._turn(view, block.epoch) for view in views]:
                if failed != turn and (block.epoch or failed != self._turn(parent.view, 0)):
                    self._suspend(self._electorate.leader(failed), turn)
        # A validator that has skipped blocks with a snapshot learns from who has proposed since.
        self._until.pop(block.proposer, None)
        scheduled = self._electorate.leader(turn)
        if scheduled != block.proposer and self._until.get(scheduled, 0) <= turn:
            self._suspend(scheduled, turn)

    def _suspend(self, who: ValidatorId, turn: int) -> None:
        """Suspend a validator. End the oldest suspensions unless the others are still a quorum."""
        electorate = self._electorate
        spare = electorate.total - electorate.quorum
        if electorate.weights[who] <= spare:
            self._until.pop(who, None)
            self._until[who] = turn + SUSPENDED_TURNS * electorate.total // electorate.weights[who]
            while electorate.weight(self._until) > spare:
                del self._until[next(iter(self._until))]


class DagSchedule:
    """Replaces the leaders that have no final block in the `rounds` before the last committed one.

    Safety needs all validators to agree on the next leader to commit, so they must apply the commit
    rule anew after each commit that changes `active`. A snapshot holds all blocks that count here.
    """

    def __init__(self, dag: RoundStore, electorate: Electorate, rounds: int) -> None:
        self._dag = dag
        self._electorate = electorate
        self._rounds = min(rounds, dag.depth - 1)
        self._final = electorate.genesis
        self._active = (1 << electorate.size) - 1

    def active(self) -> int:
        """Return a bitmap of the validators that may lead. They are always a quorum."""
        dag = self._dag
        final = self._dag.tip.block
        if final is not self._final and final.view > self._rounds:
            self._final = final
            self._active = 0
            for view in range(final.view - self._rounds, final.view):
                for block in filter(dag.is_final, dag.round(view).blocks):
                    self._active |= 1 << block.proposer
        return self._active

    def leader(self, turn: int) -> ValidatorId:
        """Return the scheduled leader of a turn, or its substitute."""
        scheduled = self._electorate.leader(turn)
        return active_or_substitute(scheduled, turn, self._electorate.pinned, self.active())
