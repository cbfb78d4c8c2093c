"""Record what operators can observe of other validators: votes, failed views and bad signatures.

Nothing here knows who attacks. Votes are read from committed blocks, leaders from the public
schedule, and the sender of a bad signature from the authenticated connection that carried it.
"""

from __future__ import annotations

from typing import Any

from sim.engine.events.row_stream import RowStream
from sim.engine.transport.node import Node, state_machine_of
from sim.monitor.base import NOBODY
from sim.protocol.types import TC, Block
from sim.record.tables.definitions import table_of


class ConductRows:
    """Writes the tables `votes`, `failed_views` and `invalid_signatures` of the main protocol."""

    def __init__(self, rows: RowStream, nodes: list[Node]) -> None:
        self._rows = rows
        self._nodes = nodes
        self._keeps_votes = rows.keeps("votes")
        self._invalid: dict[tuple[int, int], int] = {}
        """The messages with an invalid signature in this second, by receiver and sender."""

    def record_votes(self, block: Block, now_ns: int) -> None:
        """Write the votes that a block has put on the chain."""
        if not self._keeps_votes:
            return
        qc = block.justify
        signers = [voter for voter in range(len(self._nodes)) if qc.signers >> voter & 1]
        votes = [(now_ns, qc.epoch, qc.view, voter, 0) for voter in signers]
        votes += [(now_ns, vote.epoch, vote.view, vote.voter, 1) for vote in block.attendance]
        self._rows.append_rows("votes", table_of("votes").names, votes)

    def record_failed_view(self, node: int, now_ns: int, tc: TC) -> None:
        """Record the leader and next leader of a timed-out view, as known to validator `node`."""
        validator: Any = state_machine_of(self._nodes[node])
        knows_leaders = validator.epoch == tc.epoch
        self._rows.append_row(
            "failed_views",
            time_ns=now_ns,
            epoch=tc.epoch,
            view=tc.view,
            leader=validator.leader(tc.view) if knows_leaders else NOBODY,
            next_leader=validator.leader(tc.view + 1) if knows_leaders else NOBODY,
        )

    def count_invalid_signature(self, node: int, sender: int) -> None:
        """Count a message that `node` has rejected for its signature."""
        self._invalid[node, sender] = self._invalid.get((node, sender), 0) + 1

    def close_second(self, second: int) -> None:
        """Write the counts of a second that has ended."""
        counts = [(second, node, sender, n) for (node, sender), n in self._invalid.items()]
        self._rows.append_rows("invalid_signatures", table_of("invalid_signatures").names, counts)
        self._invalid.clear()
