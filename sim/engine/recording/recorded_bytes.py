"""Add up the bytes that reach the table `traffic`, to compare them with what links sent."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from sim.engine.events.row_stream import RowStream
from sim.world.agents.tables import OFFERED

UNQUEUED_KINDS = frozenset(
    {"directory_lookup", "directory_answer", "directory_record", "directory_maintenance"}
    | {"compliance", "recovery"}
)
"""Kinds of messages that the model delays but does not queue on a link, so no link counts them."""


class RecordedBytes:
    """Listens to the rows of `traffic`. `offered` is the bytes that uplinks should have sent."""

    def __init__(self, rows: RowStream) -> None:
        self.offered = 0
        rows.on_columns["traffic"].append(self._add_agent_traffic)
        rows.on_rows["traffic"].append(self._add_consensus_traffic)

    def _add_agent_traffic(self, columns: Mapping[str, Any]) -> None:
        """Add the bytes of batches and gateway messages that queue on uplinks to `offered`."""
        if columns["lane"] == "batches":
            self.offered += int(columns["bytes"][columns["outcome"] == OFFERED].sum())
        elif columns["lane"] == "gateways" and columns["kind"] not in UNQUEUED_KINDS:
            self.offered += int(columns["bytes"].sum())

    def _add_consensus_traffic(self, rows: Sequence[Sequence[Any]]) -> None:
        """Add the bytes of the offered consensus messages that queue on uplinks to `offered`."""
        self.offered += sum(
            row[-1] for row in rows if row[5] == "offered" and row[2] not in UNQUEUED_KINDS
        )
