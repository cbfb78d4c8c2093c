"""Record the ages of the requests that still wait at the end of a run.

Counts per second cannot tell the newest requests from old ones that are stuck at one gateway.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np

from sim.engine.events.row_stream import RowStream
from sim.engine.payload.base import Submissions
from sim.record.metrics.histogram import BUCKETS, bucket_edges, buckets_of
from sim.record.tables.definitions import table_of
from sim.world.agents.kinds import KINDS, TRANSACTION
from sim.world.chance import I64

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_ORIGINS = ("workload", "attack")


def record_waiting_clients(
    rows: RowStream, parts: list[tuple[int, Submissions]], regions: Sequence[str], now_ns: int
) -> None:
    """Write the clients' unanswered transactions. `regions` has the region of each validator."""
    if parts:
        names = list(dict.fromkeys(regions))
        # A part counts as old as its newest transaction, so that no age is overstated.
        found = [(TRANSACTION, names.index(regions[g]), 0, now_ns - p.last_ns) for g, p in parts]
        _write_ages(rows, np.array(found), np.array([p.transactions for _, p in parts]), names)


def record_waiting_agents(rows: RowStream, agent_model: AgentModel, regions: Sequence[str]) -> None:
    """Write the agents' waiting requests. `regions` are the names of the network's regions."""
    found = agent_model.waiting()
    _write_ages(rows, found, np.ones(len(found), np.int64), regions)
    setbacks = agent_model.last_setbacks()
    if len(setbacks["count"]):
        rows.append("setbacks", setbacks)


def _write_ages(rows: RowStream, found: I64, counts: I64, regions: Sequence[str]) -> None:
    """Write the `waiting` table: request counts by kind, region, flood flag and age bucket."""
    buckets = buckets_of(found[:, 3].clip(min=0))
    shape = (len(KINDS), len(regions), len(_ORIGINS), BUCKETS)
    places = np.ravel_multi_index((*found[:, :3].T, buckets), shape)
    keys, inverse = np.unique(places, return_inverse=True)
    sums = zip(*np.unravel_index(keys, shape), np.bincount(inverse, counts), strict=True)
    values = [
        (KINDS[k], regions[r], _ORIGINS[f], bucket_edges(int(b))[0], int(n))
        for k, r, f, b, n in sums
    ]
    rows.append_rows("waiting", table_of("waiting").names, values)
