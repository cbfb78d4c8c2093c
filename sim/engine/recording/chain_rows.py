"""Follow the validators' commits, and pass their other observations to one recorder per subject.

An observation that many validators make becomes one row. These modules only record; the monitors
check invariants.
"""

from __future__ import annotations

from collections.abc import Callable

import polars as pl

from sim.engine.events.row_stream import RowStream
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.first_commits import FirstCommits
from sim.engine.recording.blocks import BlockRecord, BlockRows
from sim.engine.recording.certificates import CertificateRows
from sim.engine.recording.conduct import ConductRows
from sim.engine.recording.epochs import EpochRows
from sim.engine.recording.forks import ForkRows
from sim.engine.recording.pauses import PauseRows
from sim.engine.recording.rejections import RejectionRows
from sim.engine.recording.rejoins import Rejoins
from sim.engine.recording.stakes import StakeRows
from sim.engine.recording.surviving_branch import (
    with_final_order,
    with_final_status,
    with_late_commits,
)
from sim.engine.recording.views import ViewRows
from sim.monitor.base import NOBODY, handlers_of
from sim.protocol.effects import Committed, FellBehind, SnapshotInstalled
from sim.protocol.messages import Sizes
from sim.protocol.types import Block, BlockId, EpochParameters
from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of
from sim.world.recent import Recent

_SETTLED_AFTER = 64
"""A block this many heights below the highest commit is written and then forgotten."""
_ONCE_KEPT = 16_384
"""The number of observations that are remembered, so that repeats do not make further rows."""


class ChainRows:
    """The progress of the chain, and the recorders of everything else that validators observe.

    `honest` is the bitmap of honest validators.
    """

    on_height: Callable[[int, int], None] | None = None
    """If set, it is called with the validator and the height of each commit."""

    def __init__(
        self, rows: RowStream, resolved: ResolvedNetwork, honest: int, sizes: Sizes
    ) -> None:
        self.sizes = sizes
        self._rows = rows
        self._regions = resolved.regions
        self._honest = honest
        self._ledger = resolved.ledger
        self._chained = resolved.chained
        nodes = resolved.nodes
        recorded = Recent(_ONCE_KEPT)
        self.pauses = PauseRows(rows, nodes, resolved.scenario.consensus.timer_base_ns)
        self.conduct = conduct = None if resolved.ledger is None else ConductRows(rows, nodes)
        self.blocks = blocks = BlockRows(rows, len(nodes), conduct, chained=resolved.chained)
        self.epoch_rows = epochs = EpochRows(rows, resolved, blocks.block_of, recorded)
        self.certificates = CertificateRows(rows, blocks, epochs, sizes, conduct, recorded)
        self.stakes = StakeRows(rows, recorded)
        self.rejections = RejectionRows(rows, conduct)
        self._views = ViewRows(rows, epochs)
        self.rejoins = Rejoins(rows, blocks.block_of, self._tip_height)
        self._absent = self.rejoins.absent
        self.handlers = handlers_of(self)
        """The handler of each type of observation. It takes (node, now_ns, observation)."""
        forks = ForkRows(rows, recorded)
        for part in (epochs, self.certificates, self.stakes, self.rejections, self._views, forks):
            self.handlers.update(handlers_of(part))
        self.commit_times: list[int] | None = None
        """If set, it receives the time at which each block is first committed."""
        self.first_honest_commits: list[Callable[[Block, int], None]] = []
        """Called with each block, and the time, when an honest validator first commits it."""
        self.first_commits: list[Callable[[Block, int], None]] = []
        """Called with (block, now_ns) once a quorum has committed a block, parents first.

        From then on, the block and its transactions count as committed.
        """
        self._keeps_commits = rows.keeps("commits")
        self._commits: list[tuple[int, int, int, int, int, bytes, bytes]] = []
        """The rows of the current second. Writing them together is cheaper than one by one."""
        self._start_at(resolved.first.root)

    def _start_at(self, root: BlockId) -> None:
        """Set the progress of the chain to that of a run in which nothing has happened."""
        self.tip = root
        """The highest block that an honest validator has committed."""
        self.heights = [0] * len(self._regions)
        """The height of each validator's latest commit."""
        self._last_commits = [root] * len(self._regions)
        """The block that each validator committed last."""
        self._split = False
        """Whether two branches were committed. Which survives is only known at the end."""
        self._commits_since_split: list[dict[int, BlockId]] = [{} for _ in self._regions]
        """In a DAG that has split: the block that each validator last committed at each height."""
        self.last_commit_ns = 0
        """When the latest block was first committed, or 0 before the first commit."""
        self.is_idle = False
        """Whether a chain without empty blocks has nothing to commit."""
        self._idle_until_ns = 0
        """When the latest idle period ended."""
        self.blocks_committed = 0
        self.transactions_committed = 0
        """Both counts include commits that a reconciliation later undoes. A transaction counts
        once, however many blocks hold it."""
        self._counted = FirstCommits(len(self._regions))
        self._closed_ns = 0
        """When the last second was closed. After the run, this is its end."""

    @property
    def height(self) -> int:
        """The height of `tip`. In a DAG, this is its place among the commits."""
        return self.blocks.height

    def epochs(self) -> tuple[EpochParameters, ...]:
        """Return the parameters of the epochs that are still kept, in order."""
        return tuple(self.epoch_rows.entered.values())

    def on_corrupted(self, node: int) -> None:
        """Stop counting the commits of `node`, which an adversary has corrupted."""
        self._honest &= ~(1 << node)

    def on_released(self, node: int) -> None:
        """Count the commits of `node` again, since the adversary has released it."""
        self._honest |= 1 << node

    def set_idle(self, now_ns: int, is_idle: bool) -> None:
        """Note that an idle period begins or ends."""
        self.is_idle = is_idle
        if is_idle:
            self.pauses.on_commit(now_ns)
        else:
            self._idle_until_ns = now_ns
            self.pauses.begin_wait(now_ns)

    def waited_ns(self, now_ns: int) -> int:
        """Return for how long the chain has been waiting for a commit. Idle time does not count."""
        return 0 if self.is_idle else now_ns - max(self.last_commit_ns, self._idle_until_ns)

    def _tip_height(self) -> int:
        """Return the height of `tip` itself. In a DAG, `height` is its place among the commits."""
        block = self.blocks.block_of(self.tip)
        return 0 if block is None else block.height

    @property
    def blocks_per_round(self) -> int:
        """The blocks that a round commits: one in a chain, and one per validator in a DAG."""
        return 1 if self._chained else len(self._regions)

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Record a validator's commit, count it towards the block's quorum, and detect forks."""
        if self._keeps_commits:
            self._commits.append(
                (now_ns, node, seen.epoch, seen.view, seen.height, seen.block, seen.state)
            )
        self.heights[node] = seen.height
        if self.on_height is not None:
            self.on_height(node, seen.height)
        self._last_commits[node] = seen.block
        if self._absent and node in self._absent:
            pinned = self.epoch_rows.epoch_of(seen.epoch)
            has_weight = pinned is None or pinned.weights.weights[node] > 0
            self.rejoins.on_commit(node, now_ns, seen.block, has_weight=has_weight)
        is_honest = self._honest >> node & 1
        record = self.blocks.open.get(seen.block) or self.blocks.record_of(seen.block)
        if record is not None:
            if is_honest and record.committed_ns < 0:
                record.height = seen.height
                self._on_first_commit(record, now_ns)
            elif is_honest and record.height != seen.height:
                # The histories of a DAG may differ only in their order.
                self._split = True
            self._add_holder(record, node, seen.epoch, now_ns)
        elif is_honest and self.blocks.passed_ids.has(seen.block):
            self.blocks.late_commits.setdefault(seen.block, now_ns)
        if self._split and not self._chained:
            self._commits_since_split[node][seen.height] = seen.block

    def on_twin_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Count an attacker towards the quorum of a block that its second copy has committed."""
        if (record := self.blocks.record_of(seen.block)) is not None:
            self._add_holder(record, node, seen.epoch, now_ns)

    def _add_holder(self, record: BlockRecord, node: int, epoch_number: int, now_ns: int) -> None:
        """Note that a validator has committed a block, which may complete its quorum."""
        if record.holders[node]:
            return
        record.holders[node] = True
        if record.quorum_ns >= 0:
            return
        epoch = self.epoch_rows.epoch_of(epoch_number)
        if epoch is None:
            return
        record.weight += epoch.weights.weights[node] if node < len(epoch.weights.weights) else 0
        if record.weight >= epoch.quorum and record.committed_ns >= 0:
            self._on_quorum_commit(record, now_ns)

    def _on_first_commit(self, record: BlockRecord, now_ns: int) -> None:
        """Note a block that an honest validator is the first to commit."""
        block = record.block
        record.committed_ns = self.last_commit_ns = now_ns
        for listener in self.first_honest_commits:
            listener(block, now_ns)
        self.pauses.on_commit(now_ns)
        if self.commit_times is not None:
            self.commit_times.append(now_ns)
        if record.height > self.blocks.height:
            self.blocks.height = record.height
            self.tip = block.id
        else:
            # Validators commit height after height, so another block already has this height.
            self._split = True
        if self._ledger is not None:
            self.stakes.record_changes(block, self._ledger, now_ns)
        if self.conduct is not None and self._ledger is not None:
            self.conduct.record_votes(block, now_ns)
            self.conduct.record_omissions(block, self._ledger.state(block.id))
        self.epoch_rows.on_first_commit(block, now_ns)
        if not self._split:
            settled = block.height - _SETTLED_AFTER
            self.blocks.write_settled(settled, self._honest, self.epoch_rows.entered)

    def _on_quorum_commit(self, record: BlockRecord, now_ns: int) -> None:
        """Count a block as committed by a quorum, and its ancestors too, whatever their weights."""
        parent = self.blocks.open.get(record.block.parent)
        if parent is not None and parent.quorum_ns < 0 <= parent.committed_ns:
            self._on_quorum_commit(parent, now_ns)
        record.quorum_ns = now_ns
        block = record.block
        self.blocks_committed += 1
        for ref in block.payload:
            is_of_a_gateway = 0 <= ref.gateway < len(self._regions)
            if is_of_a_gateway and self._counted.add(ref):
                self.transactions_committed += ref.tx_count
        if block.proposer != NOBODY:
            region = self._regions[block.proposer]
            taken_ns = now_ns - record.proposed_ns
            self._rows.latency("block", region, region, record.committed_ns, taken_ns)
        for listener in self.first_commits:
            listener(block, now_ns)

    def _revise_after_fork(self, blocks: pl.DataFrame) -> pl.DataFrame:
        """Return the final rows of `blocks`. A fork may commit or undo blocks of any depth."""
        if not self._chained:
            honest = [node for node in range(len(self._regions)) if self._honest >> node & 1]
            logs = [(self.heights[node], self._commits_since_split[node]) for node in honest]
            return with_final_order(blocks, logs)
        blocks = with_late_commits(blocks, self.blocks.late_commits, self.blocks.late_certificates)
        commits = enumerate(self._last_commits)
        honest_tips = [block.hex() for node, block in commits if self._honest >> node & 1]
        return with_final_status(blocks, honest_tips)

    def _on_fell_behind(self, node: int, now_ns: int, seen: FellBehind) -> None:
        if self._honest >> node & 1:
            self.rejoins.on_fell_behind(node, now_ns, seen)

    def _on_snapshot_installed(self, node: int, now_ns: int, seen: SnapshotInstalled) -> None:
        self.rejoins.on_snapshot_installed(node, now_ns, seen)

    def close_second(self, now_ns: int) -> None:
        """Write the commits, views and rejections of the second that ends at `now_ns`."""
        self._closed_ns = now_ns
        self.pauses.close_second(now_ns)
        second = (now_ns - 1) // SECOND_NS
        if self.conduct is not None:
            self.conduct.close_second(second)
        self._rows.append_rows("commits", table_of("commits").names, self._commits)
        self._commits.clear()
        self.rejections.close_second(second)
        self._views.close_second()

    def finish(self) -> None:
        """Write the blocks that are still open at the end. Of rival branches, one survives."""
        self.blocks.finish(self.epoch_rows.entered)
        if self._split or self.blocks.late_commits:
            self._rows.revise("blocks", self._revise_after_fork)
        self.pauses.finish(self._closed_ns)
        self.rejoins.finish(self._closed_ns)
        self._views.write_ending(self._closed_ns, self.height)
