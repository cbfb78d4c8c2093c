"""Derive the tables `service` and `service_waits` from the outcomes of requests.

They restate the estimates behind `agent_availability` as numbers of agents over time. A run writes
them when it ends. For a stored run that has the outcomes but not these tables, readers derive them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.record.metrics.measures import SharedMetricData
from sim.record.metrics.outcomes import few
from sim.record.metrics.service import RegionService
from sim.record.migrations.scenarios import stored_deadline_ns
from sim.record.tables.definitions import table_of
from sim.record.tables.digests import canonical
from sim.world.chance import I64

if TYPE_CHECKING:
    from sim.record.folder.runs import Run


class _Counts(NamedTuple):
    """The agents of one region, at each of the times that all regions share."""

    online: I64
    unserved: I64
    since_ns: I64
    """When the outage began. Failures outside an outage count from the first of their series."""


def service_tables(shared: SharedMetricData) -> dict[str, pl.DataFrame]:
    """Return both tables of a replicate by name, in canonical form."""
    demand = few(shared.tables("demand")).sort("time_ns")
    cut_off = few(shared.tables("availability")).sort("time_ns")
    time_ns = np.union1d(demand["time_ns"].to_numpy(), cut_off["time_ns"].to_numpy())
    regions = {
        region: _region_counts(
            time_ns,
            demand.filter(source_region=region),
            cut_off.filter(source_region=region),
            (shared.service or {}).get(region),
        )
        for region in sorted(
            {*demand["source_region"].unique(), *cut_off["source_region"].unique()}
        )
    }
    steps = _changing_steps(list(regions.values())) if regions else []
    rows = {
        "service": [
            (int(time_ns[step]), region, int(counts.online[step]), int(counts.unserved[step]))
            for region, counts in regions.items()
            for step in steps
        ],
        "service_waits": [
            row for region, counts in regions.items() for row in _waits(time_ns, region, counts)
        ],
    }
    return {
        name: canonical(table_of(name), pl.DataFrame(own, table_of(name).schema, orient="row"))
        for name, own in rows.items()
    }


def stored_service_table(run: Run, name: str, point: int, replicate: int) -> pl.DataFrame:
    """Derive one of the tables for a replicate that was stored without them."""
    stored = run.stored_result(point, replicate)
    shared = SharedMetricData(
        partial(run.table, point=point, replicate=replicate),
        None if stored is None else stored.result.metrics.get("halted_since_ns"),
        stored_deadline_ns(run.path, dict(run.settings[point])),
    )
    return service_tables(shared)[name]


def _held(
    time_ns: I64, from_ns: I64 | pl.Series, values: NDArray[np.float64] | I64 | pl.Series
) -> NDArray[np.float64]:
    """Sample at `time_ns` a step function that takes `values` at `from_ns`, and starts at 0."""
    places = np.asarray(from_ns).searchsorted(time_ns, side="right")
    return np.concatenate(([0.0], np.asarray(values)))[places]


def _region_counts(
    time_ns: I64, demand: pl.DataFrame, cut_off: pl.DataFrame, service: RegionService | None
) -> _Counts:
    """Estimate the unserved agents. Until a request can be judged, they are those cut off."""
    # The sender of a request was online in its step, even if nobody is when the step ends.
    at_least_senders = np.maximum(demand["online"].to_numpy(), demand["requests"].to_numpy() > 0)
    online = _held(time_ns, cut_off["time_ns"], cut_off["online"])
    if demand.height:
        known = _held(time_ns.clip(min=demand["time_ns"][0]), demand["time_ns"], at_least_senders)
        online = np.where((time_ns < demand["time_ns"][0]) & (online > 0), online, known)
    unserved = _held(time_ns, cut_off["time_ns"], cut_off["cut_off"])
    if service is not None:
        estimate = online * _held(time_ns, service.time_ns, service.unserved_share)
        # A single failure must not be rounded away.
        estimate = np.maximum(estimate.round(), estimate > 0)
        unserved = np.where(time_ns >= service.time_ns[0], estimate, unserved)
    begins = np.diff(unserved > 0, prepend=False)
    since_ns = np.maximum.accumulate(np.where(begins, time_ns, 0))
    for outage in service.outages if service else ():
        first, after = time_ns.searchsorted([outage.begin_ns, outage.end_ns])
        since_ns[first:after] = since_ns[first]
    counts = np.stack((np.maximum(online, unserved), unserved)).astype(np.int64)
    return _Counts(counts[0], counts[1], since_ns)


def _changing_steps(regions: list[_Counts]) -> list[int]:
    """Return the steps at which any count changes while some agent is unserved, or just was.

    All regions get a row at each of them, so that a sum by time covers all agents.
    """
    unserved = np.stack([each.unserved for each in regions])
    online = np.stack([each.online for each in regions]) * unserved.any(axis=0)
    changes = np.diff(np.vstack((online, unserved)), prepend=0).any(axis=0)
    return list(np.flatnonzero(changes).tolist())


def _waits(time_ns: I64, region: str, counts: _Counts) -> Iterator[tuple[int, str, int, int]]:
    """Yield the rows of `service_waits` of one region."""
    since_ns = counts.since_ns * (counts.unserved > 0)
    changes = np.diff(np.stack((counts.unserved, since_ns)), prepend=0).any(axis=0)
    before = Counter[int]()
    for step in np.flatnonzero(changes):
        waiting = Counter({int(since_ns[step]): int(counts.unserved[step])})
        for group_ns in sorted({*before, *waiting}):
            if change := waiting[group_ns] - before[group_ns]:
                yield int(time_ns[step]), region, group_ns, change
        before = waiting
