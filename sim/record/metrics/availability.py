"""Measure how many agents were not served, or had no gateway at all, and for how long.

Service is measured from the outcomes of requests, which `service.py` reads. The table
`availability` counts the agents without a gateway. A run without those outcomes is measured by
its tables `service` and `service_waits`. `sim/docs/model/agents.md` defines the metrics.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import dataclass
from fractions import Fraction
from functools import partial

import polars as pl

from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.in_time import share_between
from sim.record.metrics.measures import Measure, SharedFigure, SharedMetricData
from sim.record.metrics.outcomes import Tables, ended_ns, few, known_rows
from sim.record.metrics.service import Prospects, RegionService, recorded_service
from sim.settings.quantities import AtLeast, Between, estimated, range_of

LEFT_BEHIND = Fraction(1, 100)
"""A wait counts only if more than this share of the agents at an outage's peak share it. Agents
that were offline return one by one long afterwards, and each needs a moment to fail over."""
_MINUTE_NS = 60 * SECOND_NS


@dataclass(frozen=True, slots=True)
class Availability:
    """The service that the agents of one region, or of all regions, got from their gateways."""

    share_ppm: int = PPM
    """The share of the online agents that had service, averaged over the time of the run. It is a
    range, like `minutes_lost`, if the fate of the requests that wait at the end is unknown."""
    minutes_lost: int = 0
    """The time for which agents were cut off, summed over the agents and rounded up."""
    cut_off: int = 0
    """The most agents that were cut off at the same time."""
    stranded: int = 0
    """The agents that were cut off when the run ended."""
    recovery_ns: int = 0
    """The longest wait for service. It is an `AtLeast` if one may go on after the run has ended,
    and an `Approximate` if service may have come back while the agents were offline."""
    open_since_ns: int | None = None
    """When the outage began that lasted until the run ended, or None."""
    lost_ns: int = 0
    """`minutes_lost` before it is rounded."""


def overall(tables: Tables, table: str = "service") -> Availability:
    """Return the availability of all agents together, by `service` or by `availability`."""
    if table == "service" and (regions := recorded_service(tables)):
        return _of_requests(regions.values())
    rows = _rows(tables, table).group_by("time_ns").agg(pl.col("online", "cut_off").sum())
    return _availability(rows, _waits(tables, table), tables)


def by_region(
    tables: Tables, table: str = "service", prospects: Prospects | None = None
) -> dict[str, Availability]:
    """Return the availability of each region that had an outage, the lowest first."""
    if table == "service" and (regions := recorded_service(tables, prospects)):
        found = [(name, _of_requests([service])) for name, service in regions.items()]
    else:
        found = _counted_by_region(tables, table)
    found.sort(key=lambda each: (each[1].share_ppm, each[0]))
    return {name: each for name, each in found if each.cut_off}


def _of_requests(regions: Collection[RegionService]) -> Availability:
    """Return the joint availability of some regions. Its numbers of agents are estimates."""
    lost_ns = sum(each.lost_ns for each in regions)
    most_lost_ns = lost_ns + sum(each.doubtful_ns for each in regions)
    if not most_lost_ns:
        return Availability()
    online_ns = sum(float(each.online_ns.sum()) for each in regions)
    least_ppm, most_ppm = (_served_ppm(ns, online_ns) for ns in (most_lost_ns, lost_ns))
    fewest_minutes, most_minutes = (_whole_minutes(ns) for ns in (lost_ns, most_lost_ns))
    observed = [outage for each in regions for outage in each.observed_outages]
    open_since_ns = min((outage.begin_ns for outage in observed if outage.is_open), default=None)
    return Availability(
        share_ppm=share_between(least_ppm, most_ppm),
        minutes_lost=(
            most_minutes
            if fewest_minutes == most_minutes
            else Between(fewest_minutes, most_minutes)
        ),
        cut_off=math.ceil(sum(each.unserved_agents.max() for each in regions)),
        stranded=round(sum(each.unserved_agents[-1] for each in regions)),
        recovery_ns=_longest_outage_ns(regions),
        open_since_ns=open_since_ns,
        lost_ns=round(lost_ns),
    )


def _longest_outage_ns(regions: Collection[RegionService]) -> int:
    """Return the length of the longest outage, with the range that the requests leave it."""
    outages = [outage for each in regions for outage in each.outages]
    observed = [outage for each in regions for outage in each.observed_outages]
    least_ns = max((outage.end_ns - outage.begin_ns for outage in observed), default=0)
    most_ns = max((outage.end_ns - outage.begin_ns for outage in outages), default=0)
    if any(outage.is_open for outage in outages) or any(each.possible_outage for each in regions):
        return AtLeast(least_ns)
    return estimated(most_ns, least_ns, most_ns)


def _served_ppm(lost_ns: float, online_ns: float) -> int:
    """Return the share of the online time that was served, below 100 % after any loss."""
    return min(PPM - 1, round(PPM * (1 - lost_ns / online_ns))) if lost_ns else PPM


def _whole_minutes(time_ns: float) -> int:
    return math.ceil(time_ns / _MINUTE_NS)


def _counted_by_region(tables: Tables, table: str) -> list[tuple[str, Availability]]:
    """Return (region, availability) for each region in `service` or `availability`."""
    regions = _rows(tables, table).partition_by("source_region", as_dict=True)
    waits = _waits(tables, table)
    found = []
    for (name,), rows in regions.items():
        own_waits = None if waits is None else waits.filter(source_region=name)
        found.append((str(name), _availability(rows, own_waits, tables)))
    return found


def _rows(tables: Tables, table: str) -> pl.DataFrame:
    """Return `service` under the column names of `availability`, or else `availability`."""
    if table == "service" and len(rows := few(known_rows(tables, "service"))):
        return rows.rename({"unserved": "cut_off"})
    return few(tables("availability"))


def _waits(tables: Tables, table: str) -> pl.DataFrame | None:
    """Return the `service_waits` rows if `table` is `service` and there are any, else None."""
    if table == "service" and len(waits := few(known_rows(tables, "service_waits"))):
        return waits
    return None


def _longest_wait_ns(waits: pl.DataFrame, left_behind: int, end_ns: int) -> int:
    """Return the longest wait that more than `left_behind` agents had reached at the same time."""
    starts_ns = waits["since_ns"].unique().sort().to_list()
    groups = {since_ns: group for group, since_ns in enumerate(starts_ns)}
    changes = waits.sort("time_ns").select("time_ns", "since_ns", "change").rows()
    ends = [*(time_ns for time_ns, *_ in changes[1:]), end_ns]
    counts = [0] * len(starts_ns)
    # The groups before `first` have waited longest, and their `older` agents are left behind.
    first = older = waiting = longest_ns = 0
    for (from_ns, since_ns, change), until_ns in zip(changes, ends, strict=True):
        counts[groups[since_ns]] += change
        waiting += change
        if groups[since_ns] < first:
            older += change
        if until_ns == from_ns or waiting <= left_behind:
            continue
        while older > left_behind:
            first -= 1
            older -= counts[first]
        while older + counts[first] <= left_behind:
            older += counts[first]
            first += 1
        longest_ns = max(longest_ns, until_ns - starts_ns[first])
    return AtLeast(longest_ns) if waiting > left_behind else longest_ns


def _availability(rows: pl.DataFrame, waits: pl.DataFrame | None, tables: Tables) -> Availability:
    """Summarise counts that each hold until the next row, or until the end of the run.

    Without `waits`, the length of the longest outage stands in for the longest wait.
    """
    steps = rows.sort("time_ns").select("time_ns", "online", "cut_off").rows()
    peak = max((cut_off for *_, cut_off in steps), default=0)
    if not peak:
        return Availability()
    end_ns = ended_ns(tables) or steps[-1][0] + 1
    ends = [*(time_ns for time_ns, *_ in steps[1:]), end_ns]
    lost_ns = down_ns = longest_ns = 0
    since_ns = None
    for (from_ns, online, cut_off), until_ns in zip(steps, ends, strict=True):
        lost_ns += cut_off * (until_ns - from_ns)
        down_ns += cut_off * (until_ns - from_ns) // max(1, online)
        if cut_off <= peak * LEFT_BEHIND:
            since_ns = None
        else:
            since_ns = from_ns if since_ns is None else since_ns
            longest_ns = max(longest_ns, until_ns - since_ns)
    if waits is None:
        recovery_ns = longest_ns if since_ns is None else AtLeast(longest_ns)
    else:
        recovery_ns = _longest_wait_ns(waits, int(peak * LEFT_BEHIND), end_ns)
    return Availability(
        share_ppm=(end_ns - down_ns) * PPM // end_ns,
        minutes_lost=-(-lost_ns // _MINUTE_NS),
        cut_off=peak,
        stranded=steps[-1][2],
        recovery_ns=recovery_ns,
        open_since_ns=since_ns,
        lost_ns=lost_ns,
    )


def _of_gateways(field: str, tables: Tables) -> int:
    value: int = getattr(overall(tables, "availability"), field)
    return value


def _of_service(field: str, shared: SharedMetricData) -> int | None:
    """Return a field of all agents' `Availability`, or None if no request can be judged."""
    regions = shared.service
    if regions == {}:
        return None
    found = overall(shared.tables) if regions is None else _of_requests(regions.values())
    value: int = getattr(found, field)
    return value


def _worst_region_ppm(shared: SharedMetricData) -> int | None:
    """Return the lowest availability of any region; None if no request can be judged."""
    if shared.service is None:
        return min((each.share_ppm for each in by_region(shared.tables).values()), default=PPM)
    ranges = [range_of(_of_requests([each]).share_ppm) for each in shared.service.values()]
    if not ranges:
        return None
    least_ppm, most_ppm = (int(min(PPM, *ends)) for ends in zip(*ranges, strict=True))
    return share_between(least_ppm, most_ppm)


MEASURES: dict[str, tuple[str, str, Measure]] = {
    "agent_availability_ppm": (
        "agent availability",
        "share of online agents that were served, averaged over the run; at each moment, this is "
        "the share of newly offered honest requests that were served within `request_deadline`",
        SharedFigure(partial(_of_service, "share_ppm")),
    ),
    "worst_region_availability_ppm": (
        "agent availability in the worst region",
        "`agent_availability` of the region in which it was lowest",
        SharedFigure(_worst_region_ppm),
    ),
    "agent_minutes_lost": (
        "agent-minutes lost, rounded up",
        "minutes for which online agents were not served, summed and rounded up",
        SharedFigure(partial(_of_service, "minutes_lost")),
    ),
    "agents_cut_off": (
        "most agents without a gateway",
        "peak number of online agents whose gateways were down or partitioned",
        partial(_of_gateways, "cut_off"),
    ),
    "agents_stranded": (
        "agents left without a gateway",
        "online agents whose gateways were down or partitioned when the run ended",
        partial(_of_gateways, "stranded"),
    ),
    "agent_recovery_time_ns": (
        "agent recovery time",
        "longest period in which more than 1 % of a region's requests were not served; a lower "
        "bound if the end of that period was not observed",
        SharedFigure(partial(_of_service, "recovery_ns")),
    ),
}
"""The title, the meaning and the measure of each metric of availability."""
