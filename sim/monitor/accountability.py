"""The monitor of accountability, which also decides whether a fork has put it to the test."""

from __future__ import annotations

from sim.monitor.base import NOBODY, Monitor, MonitorContext, remember
from sim.protocol.effects import Accused, Committed, Forked
from sim.protocol.types import BlockId

_PERIODS_TO_CONVICT = 4
"""The number of view timeouts in which each side must have heard the other. To find and fetch a
branch takes several round trips, and a request that was lost is repeated after a timeout."""


class Accountability(Monitor):
    """No honest validator is ever convicted, and a conflict convicts enough Byzantine weight.

    Two conflicting commits in an epoch need certificates that overlap in 2Q - W, where Q is the
    quorum weight and W the total. At least that weight must be convicted by the end of the run.

    The evidence lies in both branches, so this is due only once the sides have met: an honest
    validator has reported the conflict, or honest validators of both sides have heard each other
    for long enough to find it. Until then, `untested` says why nobody had to be convicted.
    """

    name = "accountability"
    every_commit = True

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._convicted = 0
        self._is_reported = False
        self._heights = [0] * context.validators
        self._rival_blocks: dict[BlockId, None] = {}
        """The recent blocks of the branch that was committed second."""
        self._rivals = 0
        """Bitmap of the validators whose latest commit is on that branch."""
        self._periods: tuple[set[int], set[int]] = (set(), set())
        """For each side, the periods of one view timeout in which it has heard the other."""
        self.untested = ""

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Track each validator's height, and whether it commits on the conflicting branch."""
        self._heights[node] = seen.height
        parting = self._context.parting
        if parting is None:
            return
        block = self._context.block(seen.block)
        parts = seen.height == parting[0] and seen.block != parting[1]
        if parts or (block is not None and block.parent in self._rival_blocks):
            remember(self._rival_blocks, seen.block, None)
            self._rivals |= 1 << node
        elif block is not None:
            self._rivals &= ~(1 << node)

    def _on_forked(self, node: int, now_ns: int, seen: Forked) -> None:
        self._is_reported |= seen.kind == "finality"

    def on_heard(self, node: int, sender: int, now_ns: int) -> None:
        """Observe that a message of one honest validator has reached another after a conflict."""
        parting = self._context.parting
        side = self._rivals >> node & 1
        if parting is None or side == self._rivals >> sender & 1:
            return
        periods = self._periods[side]
        have_chosen = min(self._heights[node], self._heights[sender]) >= parting[0]
        if have_chosen and len(periods) < _PERIODS_TO_CONVICT:
            periods.add(now_ns // self._context.view_timeout_ns)

    def _on_accused(self, node: int, now_ns: int, seen: Accused) -> None:
        """Note the offender as convicted, and report a violation if it is honest."""
        evidence = seen.evidence
        offender = evidence.offender
        if self._context.accountable >> offender & 1 and not self._convicted >> offender & 1:
            self._fire(
                node,
                now_ns,
                now_ns,
                offender=offender,
                offence=evidence.kind,
                epoch=evidence.epoch,
                view=evidence.view,
                why="an honest validator is convicted",
            )
        self._convicted |= 1 << offender

    def finish(self, now_ns: int) -> None:
        """Report a conflict with too little convicted weight, or mark the check as untested."""
        since_ns = self._context.conflict_ns
        if since_ns is None:
            return
        periods = min(len(each) for each in self._periods)
        for epoch, parameters in self._context.conflicts.items():
            if parameters is None:
                continue
            weights = parameters.weights.weights
            found = sum(w for i, w in enumerate(weights) if self._convicted >> i & 1)
            needed = 2 * parameters.quorum - parameters.weights.total
            if found >= needed:
                continue
            if not self._is_reported and periods < _PERIODS_TO_CONVICT:
                met = "have met only briefly" if periods else "never met"
                self.untested = f"accountability was not tested, since the sides of the fork {met}"
            else:
                self._fire(
                    NOBODY,
                    now_ns,
                    since_ns,
                    epoch=epoch,
                    convicted_weight=found,
                    needed_weight=needed,
                    why="conflicting commits without enough evidence",
                )
