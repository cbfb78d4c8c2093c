"""Record when the transactions were offered that still wait at the end of a run.

Counts per second cannot tell the newest requests from old ones that are stuck at one gateway.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from sim.engine.row_stream import RowStream
from sim.engine.validators.clients import ClientPayload
from sim.engine.validators.payload import PlanePayload
from sim.protocol.units import SECOND_NS
from sim.record.tables import table_of
from sim.world.payload import Payload

_STEP_NS = SECOND_NS // 10


def record_waiting(rows: RowStream, payload: Payload, regions: Sequence[str], now_ns: int) -> None:
    """Write the uncommitted transactions that are at least a second old."""
    if not isinstance(payload, ClientPayload | PlanePayload):
        return
    counts = Counter[tuple[str, int]]()
    for gateway, offered_ns, count in payload.uncommitted():
        if (age_ns := (now_ns - offered_ns) // _STEP_NS * _STEP_NS) >= SECOND_NS:
            counts[regions[gateway], age_ns] += count
    rows.append_rows("waiting", table_of("waiting").names, [(*k, n) for k, n in counts.items()])
