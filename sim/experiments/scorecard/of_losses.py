"""The figures of a lost region: the time to recover, and the age of the data that is lost."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

import numpy as np
import polars as pl

from sim.analysis.stats.intervals import Interval, quantile_interval
from sim.experiments import recovery
from sim.experiments.agent_recovery import AgentExposure
from sim.experiments.recovery import Survivals
from sim.experiments.recovery_card import notes_on
from sim.experiments.scorecard.verdicts import Figure
from sim.scenario.model import Scenario
from sim.study.survival.outcomes import (
    CARRIED,
    GOES_ON,
    MAY_HALT,
    UNCONFIRMED,
    LossSurvival,
)
from sim.world.network.links import FOREVER_NS

SCOPE = "region"
LOSSES = 2_000
"""The number of losses that are drawn for each region. A share of 95 % is then known within 1 %."""
_P95 = 0.95
_ALIKE = 1.01
"""Regions whose agents differ by less than this factor, as by rounding, are equally crowded."""


def loss_figures(scenario: Scenario, survivals: Survivals) -> Iterator[Figure]:
    """Draw losses of the regions, whose effects `survivals` has, and yield the RTO and the RPO."""
    if scenario.sweep is not None:
        doubt = "regions are not lost at each point of a sweep, so judge one point at a time"
        yield Figure(key="recovery_time", part="RTO", value=None, doubt=doubt)
        yield Figure(key="recovery_point", part="RPO", value=None, doubt=doubt)
        return
    drawn = _drawn_by_region(scenario, survivals)
    note = f"the worst region in {LOSSES:,} losses of each, {scenario.name}"
    yield replace(_recovery_time(scenario, survivals, drawn), note=note)
    yield replace(_recovery_point(scenario, drawn), note=note)


def _drawn_by_region(scenario: Scenario, survivals: Survivals) -> list[pl.DataFrame]:
    """Return the losses of each region. Pooled, many harmless regions would hide a fatal one."""
    drawn = recovery.recoveries(scenario, LOSSES * len(survivals), survivals)
    return drawn.partition_by("place")


def _recovery_time(scenario: Scenario, survivals: Survivals, drawn: list[pl.DataFrame]) -> Figure:
    """Return the RTO. Its value takes every open outcome for bad, and its range for either."""
    lucky = {place: _at_best(found) for place, found in survivals.items()}
    times_ns = _worst(map(_service_times_ns, drawn))
    lucky_ns = times_ns
    if lucky != survivals:
        lucky_ns = _worst(map(_service_times_ns, _drawn_by_region(scenario, lucky)))
    notes = "; ".join(map(str.strip, notes_on(survivals, SCOPE)))
    has_halts = any(found.chain != GOES_ON for found in survivals.values())
    return Figure(
        key="recovery_time",
        part="RTO",
        value=recovery.quantile(times_ns, _P95),
        statistic="p95",
        bounds=(_interval(lucky_ns).lower, _interval(times_ns).upper),
        doubt=_doubt(scenario, survivals, notes),
        cause=notes,
        reservation=notes if has_halts else "",
    )


def _doubt(scenario: Scenario, survivals: Survivals, notes: str) -> str:
    """Return why the runs do not show that the service is back after every loss."""
    if not any(found.is_confirmed for found in survivals.values()):
        return f"the outcome of a loss is {UNCONFIRMED}"
    if any(found.load not in ("", CARRIED) for found in survivals.values()):
        return notes
    if scenario.agents is None:
        return ""
    exposure = AgentExposure(scenario)
    moving = {place: exposure.cut_off(place.validators).total() for place in survivals}
    followed = [moving[place] for place, found in survivals.items() if found.agents_cut_off]
    crowded = max(moving, key=moving.__getitem__)
    if moving[crowded] > _ALIKE * max(followed, default=0):
        return f"no run followed the agents of {crowded.name}, which has the most"
    return ""


def _at_best(found: LossSurvival) -> LossSurvival:
    """Return a loss in which whatever the runs left open turns out well."""
    if found.chain == MAY_HALT:
        found = replace(found, down=GOES_ON, cut_off="")
    return found.if_served_again()


def _recovery_point(scenario: Scenario, drawn: list[pl.DataFrame]) -> Figure:
    ages_ns = _worst(map(recovery.lost_ages_ns, drawn))
    age_ns = recovery.quantile(ages_ns, _P95)
    figure = Figure(key="recovery_point", part="RPO", value=None, statistic="p95")
    if scenario.protocol.kind != "creto":
        return replace(figure, doubt="only the main protocol can have standbys")
    if age_ns == FOREVER_NS:
        remedy = "see `clouds.recovery.standby` and `clouds.recovery.sites`"
        return replace(figure, failure=f"a lost region's records have no copy; {remedy}")
    known = _interval(ages_ns)
    is_backup = scenario.clouds is not None and scenario.clouds.recovery.standby == "backup"
    setting = "clouds.backups.every" if is_backup else "clouds.recovery.lag"
    cause = f"this follows from `{setting}`, and assumes a copy in another region"
    bounds = known.lower, known.upper
    return replace(figure, value=age_ns, bounds=bounds, cause=cause, reservation=cause)


def _service_times_ns(drawn: pl.DataFrame) -> list[int]:
    """Return for each drawn loss when both the chain and the agents have recovered."""
    return [recovery.service_ns(row) for row in drawn.iter_rows(named=True)]


def _worst(times_by_region: Iterable[list[int]]) -> list[int]:
    """Return the times of the region with the highest 95th percentile."""
    return max(times_by_region, key=lambda times_ns: recovery.quantile(times_ns, _P95))


def _interval(times_ns: list[int]) -> Interval:
    return quantile_interval(np.array(times_ns), _P95)
