"""Record when a chain without empty blocks has nothing to commit, in the table `idle`.

A chain is idle while a quorum of validators runs and holds no uncommitted transaction. The source
of the transactions says who holds one. The protocol is not asked, so a stuck one cannot pass for
idle.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sim.engine.events.loop import LAST
from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import Payload
from sim.engine.recording.chain_rows import ChainRows
from sim.monitor.monitors import Monitors
from sim.protocol.types import Block
from sim.world.agents.kinds import NEVER


class IdlePeriods:
    """Checks for idleness after each commit and fault, and when a transaction may arrive."""

    def __init__(
        self,
        resolved: ResolvedNetwork,
        payload: Payload,
        chain_rows: ChainRows,
        monitors: Monitors,
        rows: RowStream,
    ) -> None:
        self._env = resolved.env
        self._nodes = resolved.nodes
        self._chained = resolved.chained
        self._payload = payload
        self._chain_rows = chain_rows
        self._monitors = monitors
        self._rows = rows
        self._next_tx = [0] * len(self._nodes)
        """For each gateway, its first transaction that no honest validator has committed."""
        self._since_ns: int | None = None
        """When the present idle period began, or None while a commit is due."""
        self._checks = 0
        """The number of the latest scheduled check, which cancels all earlier ones."""
        chain_rows.first_honest_commits.append(self._on_commit)
        rows.on_row["faults"].append(self._recheck_after_fault)
        self._schedule_check(0)

    def _on_commit(self, block: Block, now_ns: int) -> None:
        """Advance the committed transaction indices, end any idle period, and schedule a check."""
        for ref in block.payload:
            self._next_tx[ref.gateway] = max(self._next_tx[ref.gateway], ref.last + 1)
        self.end_period(now_ns)
        self._schedule_check(now_ns)

    def _recheck_after_fault(self, row: Mapping[str, Any]) -> None:
        self._schedule_check(self._env.now)

    def _schedule_check(self, when_ns: int) -> None:
        self._checks += 1
        self._env.at(when_ns, self._check_idle, self._checks, LAST)

    def _check_idle(self, number: int) -> None:
        """Begin or end an idle period, unless a later check has replaced check `number`."""
        if number != self._checks:
            return
        now_ns = self._env.now
        until_ns = self._idle_until_ns(now_ns)
        if until_ns <= now_ns:
            self.end_period(now_ns)
            return
        if self._since_ns is None:
            self._since_ns = now_ns
            self._report_idle_state(now_ns, is_idle=True)
        if until_ns < NEVER:
            self._schedule_check(until_ns)

    def _idle_until_ns(self, now_ns: int) -> int:
        """Return a time before which the chain stays idle, or the present if it is not idle."""
        epoch = self._chain_rows.epochs()[-1]
        next_tx = tuple(self._next_tx)
        arrivals = [
            (self._payload.next_batch_ns(node.id, next_tx, now_ns), weight)
            for node, weight in zip(self._nodes, epoch.weights.weights, strict=False)
            if node.is_running and weight
        ]
        running = sum(weight for _, weight in arrivals)
        if running < epoch.quorum:
            return now_ns
        # In a DAG each validator proposes its own transactions, so one that holds any suffices.
        spare = running - epoch.quorum if self._chained else 0
        for arrival_ns, weight in sorted(arrivals):
            spare -= weight
            if spare < 0:
                return max(now_ns, arrival_ns)
        return int(NEVER)

    def end_period(self, now_ns: int) -> None:
        """End the idle period and write its row, if the chain is idle."""
        if self._since_ns is None:
            return
        if now_ns > self._since_ns:
            self._rows.append_row("idle", from_ns=self._since_ns, to_ns=now_ns)
        self._since_ns = None
        self._report_idle_state(now_ns, is_idle=False)

    def _report_idle_state(self, now_ns: int, *, is_idle: bool) -> None:
        self._chain_rows.set_idle(now_ns, is_idle)
        self._monitors.set_idle(now_ns, is_idle)
