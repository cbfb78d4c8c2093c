"""Record the forks that validators see and resolve, in the tables `forks` and `conflicts`."""

from __future__ import annotations

from sim.engine.events.row_stream import RowStream
from sim.protocol.effects import (
    Forked,
    Reconciled,
)
from sim.protocol.types import BlockId
from sim.record.tables.definitions import NO_ID
from sim.world.recent import Recent


class ForkRows:
    """Writes one row per fork. `recorded` holds the forks that already have one."""

    def __init__(self, rows: RowStream, recorded: Recent) -> None:
        self._rows = rows
        self._recorded = recorded
        self._conflict_seen_ns: dict[int, int] = {}
        """When each validator last saw conflicting commits."""

    def _on_forked(self, node: int, now_ns: int, seen: Forked) -> None:
        """Write a new fork to `forks`, and each sighting of a finality fork to `conflicts`."""
        branches = sorted(seen.branches)
        if seen.kind == "finality" and self._conflict_seen_ns.get(node) != now_ns:
            self._conflict_seen_ns[node] = now_ns
            self._rows.append_row("conflicts", time_ns=now_ns, node=node)
        if self._recorded.add(("fork", seen.kind, seen.parent, tuple(branches))):
            self._write_fork(
                "forked", node, now_ns, branches, kind=seen.kind, parent=seen.parent.hex()
            )

    def _on_reconciled(self, node: int, now_ns: int, seen: Reconciled) -> None:
        """Write a reorganisation to `forks`, with its orphaned blocks and returned transactions."""
        returned = sum(ref.tx_count for ref in seen.returned)
        orphaned = sorted(seen.orphaned)
        self._write_fork("reconciled", node, now_ns, orphaned, depth=seen.depth, returned=returned)

    def _write_fork(
        self, event: str, node: int, now_ns: int, blocks: list[BlockId], **columns: object
    ) -> None:
        """Write a row of `forks` that names the first two of `blocks`."""
        first, second = [*(block.hex() for block in blocks[:2]), NO_ID, NO_ID][:2]
        row = {"kind": "none", "parent": NO_ID, "depth": 0, "returned": 0, **columns}
        row |= {"first": first, "second": second, "branches": len(blocks)}
        self._rows.append_row("forks", time_ns=now_ns, node=node, event=event, **row)
