"""Keep each block from its proposal until its fate is settled, and write the table `blocks`.

A block is kept only until it is final or orphaned, so memory is bounded by the blocks in flight.
"""

from __future__ import annotations

import sys
from collections.abc import Callable

from sim.engine.events.row_stream import RowStream
from sim.engine.recording.conduct import ConductRows
from sim.monitor.base import remember
from sim.protocol.types import Block, BlockId, EpochParameters
from sim.world.recent import Recent

_PASSED_KEPT = 64
"""The number of passed-over blocks that are kept for the monitors, in case a fork commits them."""
_RIVALS_KEPT = 4
"""That number while all honest validators keep up. Rivals may settle before the winner does."""
_IDS_KEPT = 16_384
"""The number of written blocks whose ids are remembered."""


class BlockRecord:
    """What is known of one block while it may still change."""

    def __init__(self, block: Block, size_bytes: int, proposed_ns: int, validators: int) -> None:
        self.block = block
        self.size_bytes = size_bytes
        self.proposed_ns = proposed_ns
        self.height = block.height
        """Its position in the order of commits. In a DAG, this is only known at its commit."""
        self.certified_ns = self.committed_ns = self.quorum_ns = -1
        self.passed_as = ""
        """Its status when the chain had left it far behind, if it was not committed by then."""
        self.holders = [False] * validators
        """Whether each validator has committed it, including Byzantine ones."""
        self.weight = 0
        """The weight of these validators in the block's epoch."""

    def held_by(self, bitmap: int) -> int:
        """Return how many of the validators in `bitmap` have committed the block."""
        return sum([bitmap >> node & 1 for node, holds in enumerate(self.holders) if holds])


class BlockRows:
    """The blocks that have no row yet. `conduct` is told of each proposal."""

    def __init__(
        self, rows: RowStream, validators: int, conduct: ConductRows | None, *, chained: bool
    ) -> None:
        self._rows = rows
        self._validators = validators
        self._conduct = conduct
        self._chained = chained
        self.first_proposals: list[Callable[[Block, int], None]] = []
        """Called with each block, and the time, when it is first proposed."""
        self.open: dict[BlockId, BlockRecord] = {}
        """The proposed blocks whose fate is not settled."""
        self._unsent: dict[BlockId, BlockRecord] = {}
        """Blocks that have not left their proposers. They get a row only if they are certified."""
        self._passed: dict[BlockId, BlockRecord] = {}
        """Uncommitted blocks that the chain has left far behind, and that have no row yet."""
        self.passed_ids = Recent(_IDS_KEPT)
        self._settled_ids = Recent(_IDS_KEPT)
        self._has_stragglers = False
        """Whether an honest validator lacks the last settled block, and may commit a rival."""
        self.late_commits: dict[BlockId, int] = {}
        """When an honest validator first committed a block that the others had passed over."""
        self.late_certificates: dict[BlockId, int] = {}
        """When a block that had been passed over was first certified."""
        self.height = 0
        """The highest position in the order of commits that an honest validator has reached."""

    def _is_known(self, block: Block) -> bool:
        """Return whether a block was seen before. A leader that lost its disk repeats blocks."""
        return block.id in self.open or self._settled_ids.has(block.id)

    def on_proposed(self, block: Block, now_ns: int, size_bytes: int) -> None:
        """Note a proposal as it leaves its proposer."""
        if not self._is_known(block):
            self.open[block.id] = BlockRecord(block, size_bytes, now_ns, self._validators)
            self._unsent.pop(block.id, None)
            if self._conduct is not None:
                self._conduct.note_proposal(block)
            for listener in self.first_proposals:
                listener(block, now_ns)

    def on_decided(self, block: Block, now_ns: int) -> None:
        """Note a block of an external program, which is not known before its first commit."""
        self.open[block.id] = BlockRecord(block, 0, now_ns, self._validators)

    def on_built(self, block: Block, now_ns: int, size_bytes: int) -> None:
        """Note a proposal that has not left its proposer, which may hold a quorum alone."""
        if not self._is_known(block) and block.id not in self._unsent:
            record = BlockRecord(block, size_bytes, now_ns, self._validators)
            remember(self._unsent, block.id, record)

    def record_of(self, block_id: BlockId) -> BlockRecord | None:
        """Return the record of a block that is certified or committed, even if it was not sent."""
        if block_id in self._unsent:
            self.open[block_id] = self._unsent.pop(block_id)
        return self.open.get(block_id)

    def block_of(self, block_id: BlockId) -> Block | None:
        """Return a proposed block, or None once its row is written and the block forgotten."""
        record = self.open.get(block_id) or self._unsent.get(block_id) or self._passed.get(block_id)
        return None if record is None else record.block

    def height_of(self, block: Block) -> int:
        """Return the height that the tables give a block whose commit is being reported."""
        return self.open[block.id].height

    def proposed_ns(self, block_id: BlockId) -> int:
        """Return when a block was proposed; -1 if it is not known, or no longer."""
        record = self.open.get(block_id)
        return -1 if record is None else record.proposed_ns

    def unwritten(self) -> list[tuple[Block, int, int]]:
        """Return (block, proposal time, first commit time or -1) for blocks without a row yet."""
        return [(each.block, each.proposed_ns, each.committed_ns) for each in self.open.values()]

    def write_settled(self, limit: int, honest: int, epochs: dict[int, EpochParameters]) -> None:
        """Write the rows of the blocks up to a height whose fate is settled, and forget them.

        `honest` is the bitmap of honest validators, and `epochs` are those entered, by number.
        """
        settled = [
            key
            for key, record in self.open.items()
            if record.block.height <= limit
            and (record.quorum_ns >= 0 or (record.committed_ns < 0 and self._chained))
        ]
        for key in settled:
            record = self.open.pop(key)
            self._settled_ids.add(key)
            if record.committed_ns >= 0:
                self._write_block(record, "committed")
                self._has_stragglers = record.held_by(honest) < honest.bit_count()
            else:
                record.passed_as = self._status(record, epochs)
                self._passed[key] = record
                self.passed_ids.add(key)
        if self._passed:
            is_divided = self._has_stragglers or bool(self.late_commits)
            self._write_passed(_PASSED_KEPT if is_divided else _RIVALS_KEPT)

    def _write_passed(self, kept: int) -> None:
        """Write the oldest rows of passed-over blocks, until at most `kept` are left.

        The discarded ends of epochs go first, since no validator waits to commit them.
        """
        while len(self._passed) > kept:
            tails = [key for key, each in self._passed.items() if each.passed_as == "tail"]
            record = self._passed.pop(tails[0] if tails else next(iter(self._passed)))
            self._write_block(record, record.passed_as)

    def finish(self, epochs: dict[int, EpochParameters]) -> None:
        """Write the blocks that are still open at the end."""
        for record in self.open.values():
            self._write_block(record, self._status(record, epochs))
        self.open.clear()
        self._write_passed(0)

    def _status(self, record: BlockRecord, epochs: dict[int, EpochParameters]) -> str:
        """Return what has become of a block so far. A `tail` lies after the end of its epoch."""
        block = record.block
        if record.committed_ns >= 0:
            return "committed"
        following = epochs.get(block.epoch + 1)
        if following is not None and block.height > following.root_height:
            return "tail"
        return "orphaned" if block.height <= self.height and self._chained else "pending"

    def _write_block(self, record: BlockRecord, status: str) -> None:
        """Write a block's row to the table `blocks`, with its final `status`."""
        block = record.block
        self._rows.append_row(
            "blocks",
            height=record.height if self._chained or record.committed_ns >= 0 else self.height + 1,
            block=block.id.hex(),
            parent=block.parent.hex(),
            epoch=block.epoch,
            view=block.view,
            proposer=block.proposer,
            justify_view=block.justify.view,
            status=status,
            proposed_ns=record.proposed_ns,
            certified_ns=record.certified_ns,
            committed_ns=record.committed_ns,
            quorum_committed_ns=record.quorum_ns,
            transactions=clamp(sum(ref.tx_count for ref in block.payload)),
            batches=len(block.payload),
            payload_bytes=clamp(sum(ref.size_bytes for ref in block.payload)),
            size_bytes=record.size_bytes,
            operations=len(block.operations),
            late_votes=len(block.attendance),
            evidence=len(block.evidence),
        )


def clamp(claimed: int) -> int:
    """Return the nearest number that a table holds. An attacker's block may claim any amount."""
    return max(-sys.maxsize, min(claimed, sys.maxsize))
