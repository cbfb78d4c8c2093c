"""The time to recover from a lost machine, zone or region, and the data that a region loses."""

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
from sim.scenario.demand import closed_loop_kinds
from sim.scenario.model import Scenario
from sim.scenario.standby import standby_streams
from sim.study.survival.losses import MACHINE
from sim.study.survival.outcomes import (
    CARRIED,
    GOES_ON,
    MAY_HALT,
    UNCONFIRMED,
    LossSurvival,
)
from sim.world.network.links import FOREVER_NS

SCOPES = (MACHINE, "zone", "region")
"""The losses over which the RTO is taken. The RPO is that of a region."""
LOSSES = 2_000
"""The number of losses that are drawn for each place. A share of 95 % is then known within 1 %."""
_P95 = 0.95
_ALIKE = 1.01
"""Regions whose agents differ by less than this factor, as by rounding, are equally crowded."""


def loss_figures(scenario: Scenario, survivals: Survivals) -> Iterator[Figure]:
    """Draw losses of the places whose effects `survivals` has, and yield the RTO and the RPO.

    If the places are of several scopes, the RTO of each scope follows as a further reading.
    """
    if scenario.sweep is not None:
        doubt = "outages are not simulated for a sweep; check one point at a time"
        yield Figure(key="recovery_time", part="RTO", value=None, doubt=doubt)
        yield Figure(key="recovery_point", part="RPO", value=None, doubt=doubt)
        return
    scopes = {s: {p: each for p, each in survivals.items() if p.scope == s} for s in SCOPES}
    drawn = {scope: _drawn_by_place(scenario, some) for scope, some in scopes.items() if some}
    times = [_recovery_time(scenario, scope, scopes[scope], drawn[scope]) for scope in drawn]
    yield _slowest(times)
    yield from times if times[1:] else ()
    yield replace(_rpo_figure(scenario, drawn["region"]), note=_sample_note(scenario, "region"))


def _sample_note(scenario: Scenario, scope: str) -> str:
    return f"worst-case {scope}, {LOSSES:,} sampled outages each, {scenario.name}"


def _slowest(times: list[Figure]) -> Figure:
    """Return the RTO over all scopes. Any of them can miss the target, or leave it open."""
    lower, upper = zip(*(each.bounds or (0, 0) for each in times), strict=True)
    surely_slowest = times[lower.index(max(lower))]
    slowest = max(times, key=lambda each: each.value or 0)
    return replace(
        slowest,
        part="RTO",
        is_main=True,
        bounds=(max(lower), max(upper)),
        doubt=next((each.doubt for each in reversed(times) if each.doubt), ""),
        cause="; ".join(dict.fromkeys((surely_slowest.cause, slowest.cause))),
        reservation=next((each.reservation for each in reversed(times) if each.reservation), ""),
        finding=next((each.finding for each in times if each.finding), ""),
    )


def _drawn_by_place(scenario: Scenario, survivals: Survivals) -> list[pl.DataFrame]:
    """Return the losses of each place. Pooled, many harmless places would hide a fatal one."""
    drawn = recovery.recoveries(scenario, LOSSES * len(survivals), survivals)
    return drawn.partition_by("place")


def _recovery_time(
    scenario: Scenario, scope: str, survivals: Survivals, drawn: list[pl.DataFrame]
) -> Figure:
    """Return a scope's RTO. Its value takes every open outcome for bad, and its range either."""
    lucky = {place: _at_best(found) for place, found in survivals.items()}
    times_ns = _worst(map(_service_times_ns, drawn))
    lucky_ns = times_ns
    if lucky != survivals:
        lucky_ns = _worst(map(_service_times_ns, _drawn_by_place(scenario, lucky)))
    notes = "; ".join(map(str.strip, notes_on(survivals, scope)))
    has_halts = any(found.chain != GOES_ON for found in survivals.values())
    agents_wait = any(found.agents_recovery_ns is None for found in survivals.values())
    halts = (found for found in survivals.values() if found.stops and found.is_confirmed)
    worst = max(halts, key=lambda found: found.severity, default=None)
    return Figure(
        key="recovery_time",
        is_assumed=has_halts or agents_wait,
        finding=f"In simulation, the chain {worst.verb} if one {scope} fails." if worst else "",
        part=f"RTO, {scope} lost",
        is_main=False,
        note=_sample_note(scenario, scope),
        value=recovery.quantile(times_ns, _P95),
        statistic="p95",
        bounds=(_p95_interval(lucky_ns).lower, _p95_interval(times_ns).upper),
        doubt=_doubt(scenario, survivals, notes),
        cause=notes,
        reservation=notes if has_halts else "",
    )


def _doubt(scenario: Scenario, survivals: Survivals, notes: str) -> str:
    """Return why the runs do not show that the service is back after every loss."""
    if not any(found.is_confirmed for found in survivals.values()):
        return f"the effect of an outage is {UNCONFIRMED}"
    if any(found.load not in ("", CARRIED) for found in survivals.values()):
        return notes
    if scenario.agents is None:
        return ""
    exposure = AgentExposure(scenario)
    moving = {place: exposure.cut_off(place.validators).total() for place in survivals}
    followed = [moving[place] for place, found in survivals.items() if found.agents_cut_off]
    crowded = max(moving, key=moving.__getitem__)
    if moving[crowded] > _ALIKE * max(followed, default=0):
        return f"failover was not simulated for {crowded.name}, which has the most agents"
    return ""


def _at_best(found: LossSurvival) -> LossSurvival:
    """Return an outage's best-case outcome: a possible halt is avoided, and service recovers."""
    if found.chain == MAY_HALT:
        found = replace(found, down=GOES_ON, cut_off="")
    return found.if_served_again()


def _rpo_figure(scenario: Scenario, drawn: list[pl.DataFrame]) -> Figure:
    """Return the p95 RPO of the sampled incidents, or the reason why it is unknown or unbounded."""
    ages_ns = _worst(map(recovery.lost_ages_ns, drawn))
    age_ns = recovery.quantile(ages_ns, _P95)
    figure = Figure(key="recovery_point", part="RPO", value=None, statistic="p95", is_assumed=True)
    if not scenario.protocol.has_ledger:
        return replace(figure, doubt="only the main protocol supports standbys")
    busiest = next(iter(standby_streams(scenario)), None)
    if busiest is not None and busiest.used > 1:
        if closed_loop_kinds(scenario):
            return replace(figure, doubt=f"{busiest}, but a closed-loop workload may write less")
        return replace(figure, failure=f"replication lag grows without bound: {busiest}")
    if age_ns == FOREVER_NS:
        remedy = "see `clouds.recovery.standby` and `clouds.recovery.sites`"
        return replace(figure, failure=f"a failed region's records have no replica; {remedy}")
    known = _p95_interval(ages_ns)
    is_backup = scenario.clouds is not None and scenario.clouds.recovery.standby == "backup"
    setting = "clouds.backups.every" if is_backup else "clouds.recovery.lag"
    cause = f"based on the assumed `{setting}`; {busiest}"
    bounds = known.lower, known.upper
    return replace(figure, value=age_ns, bounds=bounds, cause=cause, reservation=cause)


def _service_times_ns(drawn: pl.DataFrame) -> list[int]:
    """Return for each drawn loss when both the chain and the agents have recovered."""
    return [recovery.service_ns(row) for row in drawn.iter_rows(named=True)]


def _worst(times_by_place: Iterable[list[int]]) -> list[int]:
    """Return the times of the place with the highest 95th percentile."""
    return max(times_by_place, key=lambda times_ns: recovery.quantile(times_ns, _P95))


def _p95_interval(times_ns: list[int]) -> Interval:
    return quantile_interval(np.array(times_ns), _P95)
