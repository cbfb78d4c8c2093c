"""Measure how long a validator takes to rejoin, for the table `rejoins`.

Only those count that need a snapshot, or that cannot sign until they have executed missed blocks.
The time starts at the validator's restart. If it did not restart, as after a partition, it starts
when a peer first says that the blocks are pruned. It ends with the first vote for a new block: one
above the height that the network had committed when the snapshot was installed. A validator without
voting weight never votes, so its first commit of such a block counts instead.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from sim.engine.events.row_stream import RowStream
from sim.protocol.effects import FellBehind, SnapshotInstalled
from sim.protocol.messages import Message, VoteMessage
from sim.protocol.types import Block, BlockId
from sim.protocol.words import Word


@dataclass(slots=True)
class _Absence:
    """A validator that has restarted or fallen behind, and has not taken part since."""

    started_ns: int
    front: int
    """The height of the network's last final block when it restarted or installed a snapshot."""
    from_height: int = -1
    """The height at which it fell behind, or -1 while it may still catch up with blocks."""
    installed_ns: int = -1
    height: int = -1
    snapshots: int = 0
    proofs: int = 0
    size_bytes: int = 0
    is_executing: bool = False


class Rejoins:
    """Follows absent validators.

    `block_of` returns a recent block or None, and `front` the height of the highest final block.
    """

    def __init__(
        self, rows: RowStream, block_of: Callable[[BlockId], Block | None], front: Callable[[], int]
    ) -> None:
        self._rows = rows
        self._block_of = block_of
        self._front = front
        self.absent: dict[int, _Absence] = {}
        """The validators to follow. Callers report no votes or commits of the others."""

    def on_restart(self, node: int, now_ns: int) -> None:
        """Start the clock, unless the validator crashed while it was rejoining."""
        if node not in self.absent or self.absent[node].from_height < 0:
            self.absent[node] = _Absence(now_ns, self._front())

    def on_fell_behind(self, node: int, now_ns: int, seen: FellBehind) -> None:
        """Start following a lagging validator, and note the height from which it must catch up."""
        absence = self.absent.setdefault(node, _Absence(now_ns - seen.since_ns, self._front()))
        if absence.from_height < 0:
            absence.from_height = seen.height

    def on_executing(self, node: int, height: int) -> None:
        """Prolong an absence until the validator has executed the blocks above a height."""
        if (absence := self.absent.get(node)) is not None:
            absence.is_executing = True
            if absence.from_height < 0:
                absence.from_height = height

    def on_executed(self, node: int) -> None:
        if node in self.absent:
            self.absent[node].is_executing = False

    def on_snapshot_installed(self, node: int, now_ns: int, seen: SnapshotInstalled) -> None:
        """Add an installed snapshot to the validator's absence, if one is being followed."""
        absence = self.absent.get(node)
        if absence is not None:
            absence.installed_ns = now_ns
            absence.height = seen.height
            absence.front = self._front()
            absence.snapshots += 1
            absence.proofs += seen.proofs
            absence.size_bytes += seen.size_bytes

    def on_signed(self, node: int, now_ns: int, message: Message) -> None:
        """End an absence at a vote for a new block. With `Rules`, a block votes for its parents."""
        absence = self.absent[node]
        if absence.from_height >= 0 > absence.installed_ns:
            # Some protocols sign for a block without holding it. That is not yet a return.
            return
        value: object = None
        if isinstance(message, VoteMessage):
            value = message.vote.block
        elif isinstance(message, Word):
            value = message.value
        for block in value.parents if isinstance(value, Block) else (value,):
            if isinstance(block, bytes) and node in self.absent:
                self._rejoin_if_new(node, now_ns, block)

    def on_commit(self, node: int, now_ns: int, block: BlockId, *, has_weight: bool) -> None:
        """Note a commit. It also ends an absence if blocks have made a snapshot unnecessary."""
        absence = self.absent[node]
        if not absence.is_executing and (not has_weight or absence.installed_ns < 0):
            self._rejoin_if_new(node, now_ns, block)

    def _rejoin_if_new(self, node: int, now_ns: int, block_id: BlockId) -> None:
        """End a validator's absence if the block that it voted for or committed is a new one."""
        block = self._block_of(block_id)
        if block is not None and block.height > self.absent[node].front:
            self._write_rejoin_row(node, self.absent.pop(node), now_ns, "rejoined")

    def finish(self, now_ns: int) -> None:
        """Write the rows of the validators that are still behind when the run ends."""
        for node, absence in self.absent.items():
            self._write_rejoin_row(node, absence, now_ns, "behind")
        self.absent.clear()

    def _write_rejoin_row(self, node: int, absence: _Absence, now_ns: int, outcome: str) -> None:
        """Write an absence to the table `rejoins`, unless its starting height is unknown."""
        if absence.from_height >= 0:
            self._rows.append_row(
                "rejoins",
                node=node,
                outcome=outcome,
                started_ns=absence.started_ns,
                installed_ns=absence.installed_ns,
                ended_ns=now_ns,
                from_height=absence.from_height,
                height=absence.height,
                snapshots=absence.snapshots,
                proofs=absence.proofs,
                size_bytes=absence.size_bytes,
            )
