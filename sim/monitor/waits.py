"""The monitor of the two bounds that `sim/docs/model/liveness.md` argues for the main protocol."""

from __future__ import annotations

from collections import deque
from typing import Final

from sim.monitor.base import NOBODY, Monitor, MonitorContext, remember
from sim.protocol.duties.claims import NEAR
from sim.protocol.effects import Committed, ViewChanged
from sim.protocol.pacemaker import ConsensusParameters, leader, members
from sim.protocol.types import Block, BlockId, EpochParameters

TIMERS_PER_VIEW: Final = 3
"""A view ends within this many of the longest view timers."""
LEADERS_PER_COMMIT: Final = 3
"""This many consecutive honest leaders commit a block, with or without leader reputation."""


class BoundedWaits(Monitor):
    """Once the network is stable, every view ends in time, and three honest leaders commit a block.

    Together these bound every pause of the chain by the draw of its leaders. No honest member is
    left behind either: within the time of a view, it is near what an honest leader had committed.
    Epochs in which the faulty validators have enough weight to prevent a quorum are not judged.

    The current view is the highest one that an honest validator has entered.
    """

    name = "bounded_waits"
    every_commit = True

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._parameters = context.consensus or ConsensusParameters()
        longest_ns = self._parameters.timer_max_ns + self._parameters.min_block_interval_ns
        self._bound_ns = TIMERS_PER_VIEW * longest_ns
        self._stable_ns = context.stable_ns or 0
        self._epoch = 0
        self._view = 0
        self._entered_ns = 0
        self._height = 0
        self._finals: dict[int, BlockId] = {}
        """The latest final blocks by height."""
        if context.ledger is not None:
            self._finals[0] = context.ledger.genesis_block.id
        self._heights = [0] * context.validators
        """The height of each honest validator's last final block."""
        self._due: deque[tuple[int, int]] = deque()
        """The time of each recent honest proposal, and the height that its leader had committed."""
        self._is_honest_turn: dict[int, bool] = {}
        """For the views since the last commit, whether all agree on one honest leader."""

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return context.stable_ns is not None and not context.baseline

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Track the validator's height, and restart the wait for a commit at a new greatest one."""
        self._heights[node] = seen.height
        if seen.height > self._height:
            self._height = seen.height
            remember(self._finals, seen.height, seen.block)
            self._is_honest_turn.clear()
            self._since_ns = now_ns

    def _on_view_changed(self, node: int, now_ns: int, seen: ViewChanged) -> None:
        """On the first entry into a view, check the bounds on view length, commit time and lag."""
        if (seen.epoch, seen.view) <= (self._epoch, self._view):
            return
        self._check_length(node, now_ns)
        if seen.epoch > self._epoch:
            self._is_honest_turn.clear()
        self._epoch = seen.epoch
        self._view = seen.view
        self._entered_ns = now_ns
        epoch = self._judged_epoch()
        if epoch is None or now_ns < self._stable_ns:
            return
        self._check_commit(node, now_ns)
        self._check_lag(epoch, now_ns)
        # An epoch's first view is left out, since a faulty validator may have closed the last one
        # for only some. The next view is judged now, because its leader collects this one's votes.
        for view in range(max(2, seen.view), seen.view + 2):
            if view not in self._is_honest_turn:
                self._is_honest_turn[view] = self._has_honest_leader(epoch, view)

    def on_proposed(self, block: Block, now_ns: int) -> None:
        """Note the proposer's height, which the other validators must reach in time."""
        height = self._heights[block.proposer]
        if now_ns >= self._stable_ns and not (self._due and self._due[-1][1] >= height):
            self._due.append((now_ns, height))

    def finish(self, now_ns: int) -> None:
        self._check_length(NOBODY, now_ns)

    def _check_length(self, node: int, now_ns: int) -> None:
        """Report a violation if the current view has lasted longer than the bound."""
        bound_ns = self._bound_ns
        since_ns = max(self._entered_ns, self._stable_ns)
        if now_ns - since_ns > bound_ns and self._judged_epoch() is not None:
            self._fire(
                node,
                now_ns,
                since_ns,
                why="a view did not end in time",
                epoch=self._epoch,
                view=self._view,
                waited_ns=now_ns - since_ns,
                bound_ns=bound_ns,
            )

    def _check_commit(self, node: int, now_ns: int) -> None:
        """Check that the views which have just ended were not all led honestly without a commit."""
        first = self._view - LEADERS_PER_COMMIT
        if all(self._is_honest_turn.get(view, False) for view in range(first, self._view)):
            self._fire(
                node,
                now_ns,
                self._since_ns,
                why="three honest leaders in a row committed no block",
                epoch=self._epoch,
                first_view=first,
            )

    def _check_lag(self, epoch: EpochParameters, now_ns: int) -> None:
        """Fire if an honest member has not come near a committed height within the bound."""
        while self._due and now_ns - self._due[0][0] > self._bound_ns:
            since_ns, height = self._due.popleft()
            lowest, who = min([(self._heights[each], each) for each in self._honest_members(epoch)])
            if lowest + NEAR < height:
                why = "an honest member was left behind"
                self._fire(who, now_ns, since_ns, why=why, height=lowest, leader_height=height)

    def _judged_epoch(self) -> EpochParameters | None:
        """Return the current epoch, or None if its honest validators are not a quorum."""
        epoch = self._context.agreed_epoch(self._epoch)
        if epoch is None:
            return None
        weights = epoch.weights.weights
        honest = sum([weights[who] for who in self._honest_members(epoch)])
        return epoch if honest >= epoch.quorum else None

    def _honest_members(self, epoch: EpochParameters) -> list[int]:
        return [who for who in members(epoch) if self._context.accountable >> who & 1]

    def _has_honest_leader(self, epoch: EpochParameters, view: int) -> bool:
        """Return whether all honest members take the same honest validator for a view's leader.

        With leader reputation, that depends on the last final block of each. Secret leaders are
        not known in advance, so only `chain_quality` judges their turns.
        """
        honest = self._honest_members(epoch)
        scheduled = leader(epoch, view, self._parameters.leader)
        ledger = self._context.ledger
        if ledger is not None and ledger.parameters.secret_leaders:
            return False
        if ledger is None or not ledger.parameters.leader_window:
            return scheduled in honest
        lowest = max(epoch.root_height, min([self._heights[who] for who in honest]))
        elected = []
        for height in range(lowest, self._height + 1):
            final = self._finals.get(height)
            if final is None or not ledger.knows(final):
                return False
            elected.append(ledger.elected(scheduled, view, epoch, final))
        return len(set(elected)) == 1 and elected[0] in honest
