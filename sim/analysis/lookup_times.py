"""Measure the latency of a stored run's lookups, within a region and over all regions."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

import polars as pl

from sim.analysis.results import results_of
from sim.protocol.units import PPM
from sim.record.folder.runs import Run
from sim.record.metrics.latencies import latency_histogram
from sim.record.metrics.measures import lookup_success
from sim.record.metrics.outcomes import Tables
from sim.settings.quantities import highest
from sim.world.agents.kinds import GROUPS

_P99_PPM = 990_000
QUERIES = GROUPS["lookups"]
"""The kinds of the agents' own queries."""
ROUTING = GROUPS["messages"]
"""The kinds of request for which a gateway looks up the receiver."""


@dataclass(frozen=True, slots=True)
class LookupTimes:
    """The latency of a selection of a run's answered lookups.

    `p99_ns` is the 99th percentile of the time from the gateway's query to the arrival of the
    answer. `share_ppm` is the selection's share of all lookups of its kinds, including failed ones.
    `count` is the number of lookups in the selection.
    """

    p99_ns: int
    share_ppm: int
    count: int


def lookup_times(
    run: Run, *, own_region: bool, kinds: tuple[str, ...] = (*ROUTING, *QUERIES)
) -> LookupTimes | None:
    """Return the highest latency and the lowest share and count among a run's complete replicates.

    Only the lookups for some `kinds` of request count. `own_region`: take only those that a host in
    the asking gateway's region answered. Returns None if no replicate has answered such a lookup.
    """
    near = pl.col("source_region") == pl.col("destination_region")
    is_read = pl.col("kind").is_in(kinds)
    found = []
    for point, replicate in results_of(run).by_place:
        tables = partial(run.table, point=point, replicate=replicate)
        conditions = [is_read, near] if own_region else [is_read]
        latencies = latency_histogram(tables, "lookup_latency", *conditions)
        p99_ns = latencies.quantile_ns(_P99_PPM)
        if p99_ns is not None:
            reads = partial(_rows_where, tables, is_read)
            answered = reads("lookup_latency").select(pl.col("count").sum()).collect().item()
            success_ppm = lookup_success(reads)
            success_ppm = PPM if success_ppm is None else success_ppm
            found.append((p99_ns, success_ppm * latencies.total // answered, latencies.total))
    if not found:
        return None
    times_ns, shares_ppm, counts = zip(*found, strict=True)
    return LookupTimes(highest(times_ns), min(shares_ppm), min(counts))


def _rows_where(tables: Tables, condition: pl.Expr, name: str) -> pl.LazyFrame:
    return tables(name).filter(condition)
