"""Measure the utilisations, percentiles, regions and periods that expectations name."""

from __future__ import annotations

from collections.abc import Mapping

from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.token_buckets import BUCKETS
from sim.engine.stations.servers import LEADER
from sim.protocol.units import SECOND_NS
from sim.record.metrics.asked import asked_metric, measured_after
from sim.record.metrics.summary import Metrics
from sim.record.metrics.unfinished import commit_waits
from sim.scenario.sections.checks import (
    UTILISATIONS,
    MetricCheck,
    ShareCheck,
    first_second,
    summary_name,
)
from sim.settings.labels import ids_with_labels

_NO_SERVERS = (*BUCKETS, "shared core")
"""Classes of the account that `utilisation` leaves out: it covers a machine's own hardware."""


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
    tables, deadline_ns = account.tables, account.scenario.deadline_ns
    return measured_after(check.metric, check.region, tables, first, account.ended_ns, deadline_ns)
