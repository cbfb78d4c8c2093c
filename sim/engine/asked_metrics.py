"""Measure the utilisations, percentiles and regional metrics that expectations name."""

from __future__ import annotations

from collections.abc import Container

import polars as pl

from sim.engine.genesis import validator_regions
from sim.engine.validators.servers import Servers
from sim.protocol.units import PPM, SECOND_NS
from sim.record.asked import asked_metric
from sim.record.outcomes import Tables
from sim.record.summary import Metrics
from sim.scenario.checks import UTILISATIONS, MetricCheck, ShareCheck, summary_name
from sim.scenario.model import Scenario
from sim.settings.labels import labelled

WARM_UP_SHARE = 0.2
"""Share of a run that is left out: caches fill, queues settle (Law, "Simulation Modeling and
Analysis", 5th ed., section 9.5.1, replication and deletion)."""


def asked_metrics(
    scenario: Scenario, ended_ns: int, tables: Tables, known: Container[str]
) -> Metrics:
    """Return the values that the expectations need and that are not among the `known` metrics."""
    found: Metrics = {}
    for check in scenario.expect:
        if isinstance(check, MetricCheck) and (name := summary_name(check)) not in known:
            measure = asked_metric(check.metric, check.region, scenario.deadline_ns).measure
            if measure is not None:
                found[name] = measure(tables)
            elif check.metric in UTILISATIONS:
                found[name] = _utilisation_ppm(scenario, ended_ns, tables, check)
    return found


def warm_up(scenario: Scenario, ended_ns: int) -> tuple[int, int]:
    """Return the first second after the warm-up, and the seconds that a row of a table covers."""
    seconds = -(-ended_ns // SECOND_NS)
    step_s = max(1, min(scenario.record.step_s, seconds))
    return int(seconds * WARM_UP_SHARE) // step_s * step_s, step_s


def _utilisation_ppm(
    scenario: Scenario, ended_ns: int, tables: Tables, check: MetricCheck
) -> int | None:
    """Return the highest sustained utilisation among the stations that a check names."""
    first, _ = warm_up(scenario, ended_ns)
    after_ns = ended_ns - first * SECOND_NS
    if not after_ns:
        return None
    classes, regions = UTILISATIONS[check.metric][1], validator_regions(scenario)
    nodes = {node for node, region in enumerate(regions) if check.region in (None, region)}
    if isinstance(check, ShareCheck) and check.label:
        nodes = set(labelled(check.label, scenario.validators.labels))
    servers = Servers(scenario)
    settled = tables("stations").filter(pl.col("second") >= first)
    sums = settled.group_by("class", "lane", "station").agg(pl.col("busy_ns").sum()).collect()
    shares = (
        busy_ns * PPM // (servers.at(station, lane, node) * after_ns)
        for station, lane, node, busy_ns in sums.iter_rows()
        if (not classes or station in classes) and node in nodes
    )
    return min(PPM, max(shares, default=0))
