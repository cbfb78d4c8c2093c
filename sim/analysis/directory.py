"""Summarise the agent directory of a run: its routing tables and its busiest hosts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import polars as pl

from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import ReplicateResult, Run
from sim.scenario.names import Names

HOTTEST = 5
"""The number of hosts that a summary names."""


@dataclass(frozen=True, slots=True)
class HotHost:
    """A host of the registry, with its share of all operations and its highest rate in a step."""

    node: int
    operations: int
    share_ppm: int
    peak_per_s: int


def table_state(metrics: Mapping[str, int | None]) -> str | None:
    """Describe the routing tables of a replicate; return None if nothing was routed.

    They are `stale` if lookups met contacts that were gone, otherwise `under-filled` if lookups met
    buckets with fewer than k contacts although more nodes existed, and otherwise `converged`.
    """
    short = metrics.get("routing_short_ppm")
    stale = metrics.get("routing_stale_ppm")
    if short is None or stale is None:
        return None
    status = "stale" if stale else "under-filled" if short else "converged"
    return (
        f"routing tables {status}: {short / 10_000:.2f} % of buckets were short of contacts, and "
        f"{stale / 10_000:.2f} % of the contacts were gone"
    )


def directory_lines(
    run: Run, result: ReplicateResult, step_s: int, names: Names | None = None
) -> list[str]:
    """Describe a replicate's routing tables and busiest hosts. `step_s` is its recorded step."""
    step_s = min(step_s, -(-result.simulated_ns // SECOND_NS))
    when = "second" if step_s == 1 else f"{step_s:,} s"
    named = ", ".join(
        f"{_host_text(host.node, names)} ({host.share_ppm / 10_000:.1f} %, {host.peak_per_s:,}/s)"
        for host in hot_hosts(run, result.point, result.replicate, step_s=step_s)
    )
    hosts = f"Busiest registry hosts (share of operations, rate in the busiest {when}): {named}"
    return [*filter(None, [table_state(result.metrics)]), hosts]


def _host_text(node: int, names: Names | None) -> str:
    return f"host {names.cited(node) if names else node}"


def hot_hosts(
    run: Run, point: int = 0, replicate: int = 0, count: int = HOTTEST, step_s: int = 1
) -> list[HotHost]:
    """Return the hosts that served most reads and writes, the busiest first."""
    served = (
        run.table("registry", point=point, replicate=replicate)
        .filter(pl.col("event").is_in(["read", "write"]))
        .group_by("node", "second")
        .agg(pl.col("count").sum())
        .group_by("node")
        .agg(pl.col("count").sum().alias("operations"), pl.col("count").max().alias("peak"))
        .sort(["operations", "node"], descending=[True, False])
        .collect()
    )
    whole = int(served["operations"].sum())
    rows = served.head(count).select("node", "operations", "peak").rows()
    return [
        HotHost(n, operations, operations * 10**6 // whole, p // step_s)
        for n, operations, p in rows
    ]
