"""Measure the utilisations, percentiles, regions and periods that expectations name."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

import polars as pl

from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.token_buckets import BUCKETS
from sim.engine.stations.servers import LEADER
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.asked import asked_metric, in_region
from sim.record.metrics.measures import SharedFigure
from sim.record.metrics.outcomes import Outcomes, Tables
from sim.record.metrics.summary import Metrics
from sim.record.metrics.unfinished import commit_waits
from sim.scenario.sections.checks import (
    UTILISATIONS,
    MetricCheck,
    ShareCheck,
    first_second,
    summary_name,
    traits_of,
)
from sim.settings.labels import ids_with_labels
from sim.world.agents.kinds import GROUPS

_NO_SERVERS = (*BUCKETS, "shared core")
"""Classes of the account that `utilisation` leaves out: it covers a machine's own hardware."""
_SERVED_SHARES = ("commit_share", "delivery_share")


def asked_metrics(account: MachineAccount, known: Metrics) -> Metrics:
    """Return the values that the expectations need and that are not among the `known` metrics."""
    found: Metrics = {}
    for check in account.scenario.expect:
        if isinstance(check, MetricCheck) and (name := summary_name(check)) not in known:
            is_measured = asked_metric(check.metric, check.region).measure is not None
            if is_measured or check.metric in UTILISATIONS:
                found[name] = value_of(account, known, check)
    return found


def value_of(
    account: MachineAccount, known: Mapping[str, int | None], check: MetricCheck
) -> int | None:
    """Return the value of a check's metric over a whole run. It is measured unless `known`."""
    if (name := summary_name(check)) in known:
        return known[name]
    if first_second(check):
        return measured_from(account, 0, check)
    if check.metric in UTILISATIONS:
        return utilisation_ppm(account, check)
    measure = asked_metric(check.metric, check.region, account.scenario.deadline_ns).measure
    return measure(account.tables) if measure else None


def utilisation_ppm(
    account: MachineAccount, check: MetricCheck, first: int | None = None
) -> int | None:
    """Return the highest sustained utilisation among the resources that a check names."""
    if not account.seconds(first)[1]:
        return None
    classes = UTILISATIONS[check.metric][1]
    nodes = {node for node, region in enumerate(account.regions) if check.region in (None, region)}
    if isinstance(check, ShareCheck) and check.label:
        nodes = set(ids_with_labels(check.label, account.scenario.validators.labels))
    shares = (
        use.sustained_ppm
        for use in account.uses(first)
        if use.station in (classes or (use.station,)) and use.station not in _NO_SERVERS
        if use.lane != LEADER and (use.node in nodes or use.station == "disk")
    )
    return max(shares, default=0)


def measured_from(account: MachineAccount, first: int, check: MetricCheck) -> int | None:
    """Return the metric of a check from the second `first` on, or None if there is no value."""
    first = max(first, first_second(check))
    if check.metric in UTILISATIONS:
        return utilisation_ppm(account, check, first)
    if check.metric == "longest_commit_gap":
        first_ns = first * SECOND_NS
        waits = commit_waits(account.tables)
        return max(b - max(a, first_ns) for a, b in waits.until(account.ended_ns))
    traits = traits_of(check.metric)
    tables = account.tables if traits.is_final else partial(_later, account, first)
    if check.metric in _SERVED_SHARES:
        served = partial(_served_ppm, traits.subject)
        return in_region(served, check.region, tables) if check.region else served(tables)
    deadline_ns = account.scenario.deadline_ns
    measure = asked_metric(check.metric, check.region, deadline_ns).measure
    if isinstance(measure, SharedFigure):
        return measure(tables, deadline_ns)
    return measure(tables) if measure else None


def _served_ppm(group: str, tables: Tables) -> int | None:
    """Return the served share of the requests with an outcome. A period cuts off the others."""
    requests = Outcomes(tables).of(*GROUPS[group])
    decided = requests.count("offered") - requests.count("waiting")
    return min(PPM, requests.count("served") * PPM // decided) if decided > 0 else None


def _later(account: MachineAccount, first: int, name: str) -> pl.LazyFrame:
    """Return the rows of table `name` from second `first` on; all if it has no time column."""
    table = account.tables(name)
    if name == "blocks":
        return table.filter(pl.col("proposed_ns") >= first * SECOND_NS)
    if name == "waiting":
        return table.filter(pl.col("age_ns") <= account.ended_ns - first * SECOND_NS)
    return table.filter(pl.col("second") >= first) if "second" in table.collect_schema() else table
