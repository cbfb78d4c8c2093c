"""Record the table `fine_latency` at the end of a run.

Only then is it known whether the run has few enough latencies to keep each of them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.engine.events.row_stream import RowStream
from sim.record.metrics.histogram import edges_of
from sim.world.chance import I64
from sim.world.latency_buckets import FINE_BITS

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


def record_agent_latencies(rows: RowStream, agent_model: AgentModel, step_s: int) -> None:
    """Write the latencies of the agents' requests and of the directory's answers."""
    from sim.world.agents.service.fine_latencies import FineCounts

    for found in agent_model.fine_latencies():
        columns: dict[str, Any] = {"histogram": found.histogram, "kind": found.kind}
        if isinstance(found, FineCounts):
            columns |= bucket_columns(found.bucket)
            columns["count"] = found.counts
        else:
            columns |= exact_columns(found.second, found.latency_ns, step_s)
            columns["source_region"] = found.source_region
            columns["destination_region"] = found.destination_region
            columns["count"] = 1
        rows.append("fine_latency", columns)


def exact_columns(seconds: I64, latencies_ns: I64, step_s: int) -> dict[str, Any]:
    """Return the columns of exact latencies, each in the recorded step of its second."""
    return {"second": seconds - seconds % step_s, "least_ns": latencies_ns, "most_ns": latencies_ns}


def bucket_columns(buckets: I64) -> dict[str, Any]:
    """Return the latency bounds of fine buckets, with key columns that denote the whole run."""
    least_ns, most_ns = edges_of(buckets, FINE_BITS)
    whole_run = {"second": -1, "source_region": "", "destination_region": ""}
    return {**whole_run, "least_ns": least_ns, "most_ns": most_ns}
