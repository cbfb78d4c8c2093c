"""Measure the service that honest agents got, second by second."""

from __future__ import annotations

import numpy as np
import polars as pl

from sim.record.metrics.latencies import timeliness_by_second
from sim.record.metrics.outcomes import Outcomes, Tables, honest_tables
from sim.world.agents.kinds import GROUPS
from sim.world.chance import I64


def service_per_second(tables: Tables, deadline_ns: int) -> pl.DataFrame:
    """Return the honest requests of each whole second of a run without `record.step`.

    The columns are `second`, `offered`, `served` (within the deadline), `retried`, `lost` (failed,
    or refused at a limit), and `waiting` at the end of the second.
    """
    kinds = (kind for group in GROUPS.values() for kind in group)
    requests = Outcomes(tables, honest=True).of(*kinds)
    seconds = len(requests.backlog)
    honest = honest_tables(tables)
    served = timeliness_by_second(honest, deadline_ns)
    retries = honest("traffic").filter(lane="agents", outcome="retried").collect()
    return pl.DataFrame(
        {
            "second": np.arange(seconds),
            "offered": requests.offered[:seconds],
            "served": _by_second(served, "in_time", seconds),
            "retried": _by_second(retries, "messages", seconds),
            "lost": (requests.entered["failed"] + requests.over_a_limit)[:seconds],
            "waiting": requests.backlog,
        }
    )


def _by_second(rows: pl.DataFrame, column: str, seconds: int) -> I64:
    sums = np.bincount(rows["second"].to_numpy(), rows[column].to_numpy(), minlength=seconds)
    return sums[:seconds].round().astype(np.int64)
