"""The monitor of the share of blocks that `sim/docs/model/liveness.md` promises honest leaders."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from math import log
from typing import Final

from sim.monitor.base import Monitor, MonitorContext
from sim.protocol.effects import Committed, ViewChanged
from sim.protocol.leader_reputation import STALE_VIEWS, Suspensions, suspended_bitmap
from sim.protocol.ledger import Ledger
from sim.protocol.pacemaker import draw_table, leader
from sim.protocol.types import Block, EpochParameters

_FALSE_ALARMS_PER_BLOCK: Final = 1e-9


class ChainQuality(Monitor):
    """Under leader reputation, honest leaders get their share of a stable network's blocks.

    No scheduled turn of an honest leader is skipped, unless that leader is suspended. With secret
    leaders, that holds for the successor of an honest leader. If hash chains or a threshold VRF
    seed a draw by weight, attackers also get no more blocks than chance explains. The test for that
    is Page's CUSUM ("Continuous inspection schemes", 1954).

    Epochs in which the honest validators are no quorum are not judged.
    """

    name = "chain_quality"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._unstable = (0, 0)
        """The last epoch and view that may have begun before the network was stable."""
        self._recent: deque[Suspensions] = deque(maxlen=STALE_VIEWS)
        """The suspensions after the latest blocks. A validator may have gone by any of them."""
        self._evidence = 0.0
        """The log-likelihood ratio for a larger share of the attackers, since it was last 0."""

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        """Return whether the run uses leader reputation and has a time of network stabilisation."""
        ledger = context.ledger
        has_reputation = ledger is not None and ledger.parameters.leader_window > 0
        return has_reputation and context.stable_ns is not None

    def _on_view_changed(self, node: int, now_ns: int, seen: ViewChanged) -> None:
        if now_ns < (self._context.stable_ns or 0):
            self._unstable = max(self._unstable, (seen.epoch, seen.view))

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Report skipped turns of honest leaders, and test the attackers' share of blocks."""
        context = self._context
        ledger = context.ledger
        block = context.block(seen.block)
        epoch = context.agreed_epoch(seen.epoch)
        if ledger is None or block is None or epoch is None or not ledger.knows(block.parent):
            return
        weights = enumerate(epoch.weights.weights)
        if sum([weight for who, weight in weights if self._is_honest(who)]) < epoch.quorum:
            return
        suspensions = ledger.state(block.parent).suspensions
        self._recent.append(suspensions)
        rules = ledger.parameters
        for view, who in self._skipped_turns(block, epoch, ledger):
            if self._is_honest(who) and (block.epoch, view) > self._unstable:
                why = "the chain skipped the turn of an honest leader"
                self._fire(who, now_ns, self._since_ns, why=why, epoch=block.epoch, view=view)
        is_by_chance = (rules.seed_by_vrf or rules.secret_leaders) and rules.leader == "weighted"
        if is_by_chance and (block.epoch, block.view) > self._unstable:
            self._weigh(block, self._attackers_share(epoch, block.view, suspensions), now_ns)

    def _skipped_turns(
        self, block: Block, epoch: EpochParameters, ledger: Ledger
    ) -> Iterator[tuple[int, int]]:
        """Yield each view that a block has skipped and its leader, if nobody could dispute that."""
        views = range(block.justify.view + 1, block.view)
        if ledger.parameters.secret_leaders:
            # A faulty proposer can end its view in both a QC and a TC, which names a second leader.
            parent = self._context.block(block.parent)
            if views and parent is not None and self._is_honest(parent.proposer):
                yield views[0], ledger.successor(parent.id, epoch, views[0])
            return
        for view in views:
            who = leader(epoch, view, ledger.parameters.leader)
            if not any(suspended_bitmap(each, epoch, view) >> who & 1 for each in self._recent):
                yield view, who

    def _is_honest(self, who: int) -> bool:
        return bool(self._context.accountable >> who & 1)

    def _attackers_share(self, epoch: EpochParameters, view: int, known: Suspensions) -> float:
        """Return the attackers' chance to lead a view, if none of them were suspended."""
        away = suspended_bitmap(known, epoch, view)
        faulty = 0
        leading = 0
        for who, weight in enumerate(draw_table(epoch).weights):
            if not self._is_honest(who):
                faulty += weight
            elif epoch.weights.weights[who] and not away >> who & 1:
                leading += weight
        return faulty / max(1, faulty + leading)

    def _weigh(self, block: Block, share: float, now_ns: int) -> None:
        """Add a block to a CUSUM test of whether attackers propose more than their `share`."""
        if not 0 < share < 1:
            return
        larger = min(2 * share, (1 + share) / 2)
        ratio = (1 - larger) / (1 - share) if self._is_honest(block.proposer) else larger / share
        self._evidence = max(0.0, self._evidence + log(ratio))
        if not self._evidence:
            self._since_ns = now_ns
        elif self._evidence > -log(_FALSE_ALARMS_PER_BLOCK):
            why = "attackers proposed more blocks than their weight explains"
            self._fire(block.proposer, now_ns, self._since_ns, why=why, height=block.height)
            self._evidence = 0.0
