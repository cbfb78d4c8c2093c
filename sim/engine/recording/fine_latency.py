"""Record the table `fine_latency` at the end of a run.

Only then is it known whether the run has few enough latencies to keep each of them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from sim.engine.clients.clients import ClientPayload
from sim.engine.events.row_stream import RowStream
from sim.record.metrics.histogram import edges_of
from sim.world.chance import I64
from sim.world.latency_buckets import FINE_BITS
from sim.world.payload import Payload

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_OF_CLIENTS = {"histogram": "latency", "kind": "transaction"}


def record_client_latencies(rows: RowStream, payload: Payload, step_s: int) -> None:
    """Write the latencies of the clients' transactions. `step_s` is `record.step` in seconds."""
    if not isinstance(payload, ClientPayload):
        return
    kept = payload.fine_latencies
    if kept.exact:
        seconds = np.concatenate([np.full_like(each.counts, second) for second, each in kept.exact])
        columns = zip(*(each for _, each in kept.exact), strict=True)
        gateways, latencies_ns, counts = map(np.concatenate, columns)
        regions = np.array(kept.regions, object)[gateways].tolist()
        places = {"source_region": regions, "destination_region": regions}
        exact = _exact_columns(seconds, latencies_ns, step_s)
        rows.append("fine_latency", {**_OF_CLIENTS, **places, **exact, "count": counts})
    elif kept.by_bucket:
        buckets, totals = np.array(list(kept.by_bucket.items())).T
        rows.append("fine_latency", {**_OF_CLIENTS, **_bucket_columns(buckets), "count": totals})


def record_agent_latencies(rows: RowStream, agent_model: AgentModel, step_s: int) -> None:
    """Write the latencies of the agents' requests and of the directory's answers."""
    from sim.world.agents.service.fine_latencies import FineCounts

    for found in agent_model.fine_latencies():
        columns: dict[str, Any] = {"histogram": found.histogram, "kind": found.kind}
        if isinstance(found, FineCounts):
            columns |= _bucket_columns(found.bucket)
            columns["count"] = found.counts
        else:
            columns |= _exact_columns(found.second, found.latency_ns, step_s)
            columns["source_region"] = found.source_region
            columns["destination_region"] = found.destination_region
            columns["count"] = 1
        rows.append("fine_latency", columns)


def _exact_columns(seconds: I64, latencies_ns: I64, step_s: int) -> dict[str, Any]:
    return {"second": seconds - seconds % step_s, "least_ns": latencies_ns, "most_ns": latencies_ns}


def _bucket_columns(buckets: I64) -> dict[str, Any]:
    """Return the latency bounds of fine buckets, with key columns that denote the whole run."""
    least_ns, most_ns = edges_of(buckets, FINE_BITS)
    whole_run = {"second": -1, "source_region": "", "destination_region": ""}
    return {**whole_run, "least_ns": least_ns, "most_ns": most_ns}
