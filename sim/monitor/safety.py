"""Safety monitors, which detect conflicting commits, certificates, parameters and ledger states.

Each class checks one invariant. It remembers the last `KEEP` heights, views or epochs, except that
final blocks are remembered for the entire run.
"""

from __future__ import annotations

from array import array
from collections.abc import Mapping
from typing import NamedTuple

from sim.monitor.base import KEEP, NOBODY, Monitor, MonitorContext, first, plain, remember
from sim.protocol.chain import Chain
from sim.protocol.effects import (
    Certified,
    Committed,
    EpochChanged,
    Forked,
    Reconciled,
    SnapshotInstalled,
)
from sim.protocol.types import Block, BlockId

_ID_BYTES = 32


class _Final(NamedTuple):
    """A final block, with the first validator that held it as final and the time of that."""

    block: BlockId
    node: int
    time_ns: int


class _FinalBlocks:
    """The first block that became final at each height, at any honest validator.

    No height is ever forgotten, because a validator that lost its state can be fed an alternative
    history of any age. Each height takes 48 bytes.
    """

    def __init__(self) -> None:
        self._blocks = bytearray()
        self._nodes = array("q")
        self._times = array("q")

    def at(self, height: int) -> _Final | None:
        """Return the first final block at a height, or None if there is none yet."""
        if height >= len(self._nodes) or self._nodes[height] == NOBODY:
            return None
        block = bytes(self._blocks[_ID_BYTES * height : _ID_BYTES * (height + 1)])
        return _Final(block, self._nodes[height], self._times[height])

    def add(self, height: int, final: _Final) -> None:
        """Store the first final block at a height."""
        missing = height + 1 - len(self._nodes)
        if missing == 1:
            self._blocks += final.block
            self._nodes.append(final.node)
            self._times.append(final.time_ns)
            return
        if missing > 0:
            self._blocks.extend(bytes(_ID_BYTES * missing))
            self._nodes.extend([NOBODY] * missing)
            self._times.extend([0] * missing)
        self._blocks[_ID_BYTES * height : _ID_BYTES * (height + 1)] = final.block
        self._nodes[height] = final.node
        self._times[height] = final.time_ns

    def height_of(self, block: BlockId) -> int | None:
        """Return the height of a stored block, or None. This takes linear time."""
        place = self._blocks.rfind(block)
        return place // _ID_BYTES if place >= 0 and place % _ID_BYTES == 0 else None


def _as_commit(seen: SnapshotInstalled) -> Committed:
    """Return the commit for which a snapshot stands. No monitor compares its view."""
    return Committed(seen.block, seen.epoch, 0, seen.height, seen.state)


class Agreement(Monitor):
    """No two honest validators ever hold different final blocks at the same height.

    The monitor compares every commit. It also compares a validator's final chain when it restarts,
    because a restored backup may hold blocks that no commit reported, and when the run ends. A
    finality fork that a validator reports counts too: it has seen proofs of two conflicting final
    blocks, even if all other validators hold only one. After the first conflict, only conflicting
    commits add to the count.
    """

    name = "agreement"
    of_baselines = True

    def __init__(self, context: MonitorContext | None = None) -> None:
        super().__init__(context)
        self._final = _FinalBlocks()
        self._chains: Mapping[int, Chain] = {}

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Remember the first block committed at each height, and report any that differs."""
        known = self._final.at(seen.height)
        if known is None:
            self._final.add(seen.height, _Final(seen.block, node, now_ns))
        elif known.block != seen.block:
            self._conflict(node, now_ns, seen.block, seen.epoch, seen.height, known)

    def _on_snapshot_installed(self, node: int, now_ns: int, seen: SnapshotInstalled) -> None:
        self._on_committed(node, now_ns, _as_commit(seen))

    def _on_forked(self, node: int, now_ns: int, seen: Forked) -> None:
        """Record and report a finality fork that a validator saw, if no conflict is known yet."""
        if seen.kind != "finality" or self._context.conflict_ns is not None:
            return
        ours, theirs = seen.branches
        height = self._final.height_of(ours)
        known = None if height is None else self._final.at(height)
        since_ns = now_ns if known is None else known.time_ns
        self._context.conflict_ns = since_ns
        self._fire(
            node,
            now_ns,
            since_ns,
            block=theirs,
            other_block=ours,
            other_height=height,
            other_time_ns=since_ns,
            why="a finality fork is reported",
        )

    def on_held(self, node: int, now_ns: int, chain: Chain) -> None:
        """Compare a validator's final chain from its tip down to the first block that matches.

        A block's id covers its parent, so all blocks below a matching one match too.
        """
        if self._context.conflict_ns is not None:
            return
        tree = chain.tree
        block: Block | None = tree.final
        parted: tuple[Block, _Final] | None = None
        while block is not None:
            known = self._final.at(block.height)
            if known is None:
                self._final.add(block.height, _Final(block.id, node, now_ns))
            elif known.block == block.id:
                break
            else:
                parted = block, known
            block = tree.get(block.parent)
        if parted is not None:
            block, known = parted
            self._conflict(node, now_ns, block.id, block.epoch, block.height, known)

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        self._chains = chains

    def finish(self, now_ns: int) -> None:
        for node, chain in self._chains.items():
            self.on_held(node, now_ns, chain)

    def _conflict(
        self, node: int, now_ns: int, block: BlockId, epoch: int, height: int, known: _Final
    ) -> None:
        """Report a commit that conflicts with the `known` one, and record the fork point."""
        context = self._context
        if epoch not in context.conflicts and len(context.conflicts) < KEEP:
            context.conflicts[epoch] = context.epoch(epoch)
        if context.conflict_ns is None:
            context.conflict_ns = known.time_ns
            context.parting = (height, known.block)
        self._fire(
            node,
            now_ns,
            known.time_ns,
            height=height,
            block=block,
            other_block=known.block,
            other_validator=known.node,
            other_time_ns=known.time_ns,
        )


class CertificateUniqueness(Monitor):
    """At most one block is certified in each view of an epoch, whichever validator collects."""

    name = "certificate_uniqueness"
    of_baselines = True
    honest_only = False

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return not context.synchronous

    def _on_certified(self, node: int, now_ns: int, seen: Certified) -> None:
        """Report a QC for another block than the first one certified in its view."""
        qc = seen.qc
        block, signers, since_ns = first(
            self._shown, (qc.epoch, qc.view), (qc.block, qc.signers, now_ns)
        )
        if block != qc.block:
            self._fire(
                node,
                now_ns,
                since_ns,
                epoch=qc.epoch,
                view=qc.view,
                block=qc.block,
                other_block=block,
                signed_both=(qc.signers & signers).bit_count(),
            )


class BatchAvailability(Monitor):
    """No honest validator commits a block with a batch that a script withholds from all of them."""

    name = "batch_availability"
    of_baselines = True

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return bool(context.withheld)

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Report each withheld batch in the committed block."""
        block = self._context.block(seen.block)
        for ref in () if block is None else block.payload:
            if ref in self._context.withheld:
                facts = {"gateway": ref.gateway, "transaction": ref.first}
                self._fire(node, now_ns, now_ns, height=seen.height, block=seen.block, **facts)


class CommitMonotonicity(Monitor):
    """Each honest validator commits consecutive heights, and each block extends the previous one.

    The first commit after the start, a restart or a reconciliation may be at any height. After a
    snapshot, which must lie above the last commit, it extends the snapshot's block.
    """

    name = "commit_monotonicity"
    of_baselines = True
    every_commit = True

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._last: list[Committed | None] = [None] * context.validators
        self._times = [0] * context.validators
        self._parents: dict[BlockId, BlockId | None] = {}

    def on_restart(self, node: int) -> None:
        self._last[node] = None

    def _on_reconciled(self, node: int, now_ns: int, seen: Reconciled) -> None:
        self._last[node] = None

    def _on_snapshot_installed(self, node: int, now_ns: int, seen: SnapshotInstalled) -> None:
        """Continue from the snapshot's height, and report it unless it is above the last commit."""
        last = self._last[node]
        self._last[node] = _as_commit(seen)
        if last is not None and seen.height <= last.height:
            since_ns = self._times[node]
            self._fire(node, now_ns, since_ns, height=seen.height, height_before=last.height)

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Report a commit that is not at the next height or does not extend the previous block."""
        last = self._last[node]
        self._last[node] = seen
        since_ns = self._times[node]
        self._times[node] = now_ns
        if last is None:
            return
        if seen.height != last.height + 1:
            self._fire(node, now_ns, since_ns, height=seen.height, height_before=last.height)
            return
        parent = self._parents.get(seen.block)
        if parent is None and seen.block not in self._parents:
            block = self._context.block(seen.block)
            parent = None if block is None else block.parent
            remember(self._parents, seen.block, parent)
        if parent is not None and parent != last.block and self._context.chained:
            self._fire(
                node, now_ns, since_ns, height=seen.height, parent=parent, block_before=last.block
            )


class LedgerEquality(Monitor):
    """All honest validators derive the same ledger state from the same block."""

    name = "ledger_equality"

    def _on_snapshot_installed(self, node: int, now_ns: int, seen: SnapshotInstalled) -> None:
        self._on_committed(node, now_ns, _as_commit(seen))

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Report a ledger state that differs from the first one derived from this block."""
        state, other, since_ns = first(self._shown, seen.block, (seen.state, node, now_ns))
        if state != seen.state:
            self._fire(
                node,
                now_ns,
                since_ns,
                height=seen.height,
                block=seen.block,
                state=seen.state,
                other_state=state,
                other_validator=other,
            )


class PinnedParameters(Monitor):
    """All honest validators derive the same parameters for an epoch.

    Different epoch roots are conflicting commits, which `agreement` reports.
    """

    name = "pinned_parameters"

    def _on_epoch_changed(self, node: int, now_ns: int, seen: EpochChanged) -> None:
        """Report epoch parameters that differ from the first seen, unless a fork explains it."""
        known, other, since_ns = first(self._shown, seen.epoch, (seen, node, now_ns))
        if known == seen or (seen.root != known.root and self._context.conflict_ns is not None):
            return
        mine = seen._asdict()
        theirs = known._asdict()
        names = [name for name in mine if mine[name] != theirs[name]]
        self._fire(
            node,
            now_ns,
            since_ns,
            epoch=seen.epoch,
            differs=names,
            values=[plain(mine[name]) for name in names],
            other_values=[plain(theirs[name]) for name in names],
            other_validator=other,
        )


class Validity(Monitor):
    """Every block that an honest validator commits is valid.

    - It is the block that the observation names, and it extends its certified parent.
    - Its certificate has the epoch's quorum, recomputed here from the weight table.
    - Within an epoch, its view is above its parent's.
    - Each gateway's transactions continue the sequence, with no repeat and no gap.

    Each block is checked once, at its first commit. A block more than `KEEP` heights below the
    highest one is skipped, because the monitor no longer knows whether it was checked.
    """

    name = "validity"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._seen: dict[BlockId, None] = {}
        self._next: dict[int, int] = {}
        self._latest: Block | None = None
        self._highest = 0

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return context.knows_blocks and context.chained

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Check a block at its first commit, and report it if it is invalid or unknown."""
        if seen.block in self._seen or seen.height <= self._highest - KEEP:
            return
        is_rival = seen.height <= self._highest
        self._highest = max(self._highest, seen.height)
        remember(self._seen, seen.block, None)
        block = self._context.block(seen.block)
        if block is None and is_rival:
            return  # A block that was passed over is forgotten. `agreement` reports the fork.
        reason = "unknown_block" if block is None else self._fault(seen, block)
        if reason is not None:
            self._fire(node, now_ns, now_ns, height=seen.height, block=seen.block, why=reason)
        if block is not None and self._is_followed(block):
            self._latest = block

    def _is_followed(self, block: Block) -> bool:
        """Return whether a block extends the branch whose transactions are checked."""
        return self._latest is None or block.parent == self._latest.id

    def _fault(self, seen: Committed, block: Block) -> str | None:
        """Return why a committed block is invalid, or None if it is valid."""
        if (block.id, block.epoch, block.view, block.height) != (
            seen.block,
            seen.epoch,
            seen.view,
            seen.height,
        ):
            return "not_the_block_observed"
        main = not self._context.baseline
        if main and block.justify.block != block.parent:
            return "certificate_not_of_its_parent"
        parent = self._context.block(block.parent)
        if parent is not None:
            if block.height != parent.height + 1:
                return "height_not_above_its_parent"
            if main and block.epoch == parent.epoch and block.view <= parent.view:
                return "view_not_above_its_parent"
        fault = self._certificate_fault(block) if main else None
        return fault or self._payload_fault(block)

    def _certificate_fault(self, block: Block) -> str | None:
        """Return why the certificate in a block is invalid, or None if it is valid."""
        qc = block.justify
        if qc.epoch != block.epoch:
            return "certificate_of_another_epoch"
        parameters = self._context.epoch(block.epoch)
        if parameters is None:
            return "epoch_unknown"
        if qc.view == 0:
            return None if qc.block == parameters.root else "root_certificate_of_another_block"
        weights = parameters.weights.weights
        weight = 0
        signers = qc.signers
        validator = 0
        while signers:
            if signers & 1:
                if validator >= len(weights) or weights[validator] == 0:
                    return "signer_without_a_vote"
                weight += weights[validator]
            signers >>= 1
            validator += 1
        return None if weight >= parameters.quorum else "certificate_below_quorum"

    def _payload_fault(self, block: Block) -> str | None:
        """Return how a block repeats or skips transaction numbers, or None. Skip rival branches."""
        if not self._is_followed(block):
            return None
        for ref in block.payload:
            expected = self._next.get(ref.gateway, 0)
            if ref.last < ref.first:
                return f"empty_range_of_gateway_{ref.gateway}"
            if ref.first != expected:
                kind = "repeated" if ref.first < expected else "skipped"
                return f"{kind}_transactions_of_gateway_{ref.gateway}"
            self._next[ref.gateway] = ref.last + 1
        return None
