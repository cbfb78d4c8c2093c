"""Describe in a run's headlines how many agents lost service, and whether they recovered."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from sim.analysis.formatting import DIGITS, join, number_text, plural, time_text
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import ReplicateResult, Run
from sim.record.metrics.availability import LEFT_BEHIND, Availability, by_region, overall
from sim.record.metrics.measures import SharedMetricData
from sim.record.metrics.outcomes import Tables
from sim.scenario.model import Scenario
from sim.scenario.names import place_texts
from sim.settings.quantities import AtLeast, merged, range_of

_NAMED_REGIONS = 3
_MINUTE_S = 60


def has_stranded(metrics: Mapping[str, int | None]) -> bool:
    """Return whether agents were left without a gateway, apart from a few stragglers."""
    return (metrics.get("agents_stranded") or 0) > (
        metrics.get("agents_cut_off") or 0
    ) * LEFT_BEHIND


def limit_on_failover(scenario: Scenario, metrics: Mapping[str, int | None]) -> str:
    """Return a clause on the limit that refused registrations, if stranded agents need one."""
    can_move = scenario.agents is not None and scenario.agents.failover is not None
    refused = metrics.get("registrations_limited")
    if not (can_move and refused and has_stranded(metrics)):
        return ""
    attempts = plural(refused, "registration")
    return f"the limit `agents.directory.registration_limits` refused {attempts}"


def stranded_text(run: Run, scenario: Scenario, result: ReplicateResult) -> str:
    """Return since when how many agents have no gateway, where they are, and what would help."""
    count = result.metrics.get("agents_stranded") or 0
    since = "at the end"
    where = ""
    with suppress(NotRecorded):
        tables = _replicate_tables(run, result)
        since = f"since {time_text(overall(tables, 'availability').open_since_ns)}"
        regions = by_region(tables, "availability")
        places = place_texts(regions)
        names = [places[region] for region, each in regions.items() if each.stranded]
        where = (
            f" in {', '.join(names) if len(names) <= _NAMED_REGIONS else f'{len(names)} regions'}"
        )
    unfinished = "their failover had not succeeded when the run ended"
    advice = join(unfinished, limit_on_failover(scenario, result.metrics), by=", and ")
    if scenario.agents is not None and scenario.agents.failover is None:
        advice = "set `agents.failover` to let them switch gateways"
    have = "has" if count == 1 else "have"
    return f"{since}: {plural(count, 'agent')}{where} {have} no working gateway ({advice})"


def availability_text(run: Run, scenario: Scenario, result: ReplicateResult) -> str:
    """Return lines on the availability of all agents and of the worst regions.

    The text is empty unless some agents are known to have gone unserved.
    """
    metrics = result.metrics
    if not (minutes := metrics.get("agent_minutes_lost")):
        return ""
    regions: dict[str, Availability] = {}
    with suppress(NotRecorded):
        tables = _replicate_tables(run, result)
        shared = SharedMetricData(tables, metrics.get("halted_since_ns"), scenario.deadline_ns)
        regions = by_region(tables, prospects=shared.prospects)
    recovery_ns = metrics["agent_recovery_time_ns"]
    outage = f"the longest outage in a region lasted {time_text(recovery_ns)}"
    if not recovery_ns:
        outage = "too few requests failed to count as an outage"
    if isinstance(recovery_ns, AtLeast):
        is_open = any(each.open_since_ns is not None for each in regions.values())
        recovered = "had not recovered" if is_open or not regions else "may have been failing"
        outage = f"service {recovered} when the run ended"
    if cut_off := metrics["agents_cut_off"]:
        outage = f"up to {cut_off:,} agents were cut off, and {outage}"
    if moves := metrics["agents_failed_over"]:
        outage += f"; {moves:,} failed over to another gateway"
    if moves := metrics.get("agents_re_homed"):
        outage += f"; {moves:,} switched to their secondary gateway"
    if scenario.agents and scenario.agents.directory.replicas == 1 and metrics["agents_cut_off"]:
        outage += "; each record has only one replica (`agents.directory.replicas`)"
    # The metric is rounded up to whole minutes, so without the tables it is only a bound.
    lost_ns = sum(each.lost_ns for each in regions.values())
    share_ppm = metrics["agent_availability_ppm"] or 0
    lost = f"at most {plural(int(range_of(minutes)[1]), 'agent-minute')}"
    if regions:
        lost = ("at least " if isinstance(share_ppm, AtLeast) else "") + _agent_time(lost_ns)
    lines = [f"{_share_text(share_ppm)} availability, {lost} lost", outage]
    places = place_texts(regions)
    named = [f"{places[region]} {_share_text(each.share_ppm)}" for region, each in regions.items()]
    if named:
        more = len(named) - _NAMED_REGIONS
        lines.append(", ".join(named[:_NAMED_REGIONS]) + (f" and {more} more" if more > 0 else ""))
    return "\n".join(lines)


def _agent_time(lost_ns: int) -> str:
    """Format a time that is summed over agents: `2.8 agent-seconds`, `1,197 agent-minutes`."""
    seconds = lost_ns / SECOND_NS
    value, unit = (seconds, "second") if seconds < _MINUTE_S else (seconds / _MINUTE_S, "minute")
    number = number_text(value, DIGITS)
    return f"{number} agent-{unit}{'' if number == '1' else 's'}"


def _share_text(share_ppm: int) -> str:
    """Format an availability, or the range that it lies in."""
    ends = merged(tuple(map(int, range_of(share_ppm))), is_share=True)
    return " to ".join(dict.fromkeys(map(_percent, ends)))


def _percent(share_ppm: int) -> str:
    """Format an availability with two digits of what is missing, so that it is never 100 %."""
    decimals = max(1, 6 - len(str(PPM - share_ppm)))
    return f"{share_ppm / 10_000:.{min(decimals, 4)}f} %"


def _replicate_tables(run: Run, result: ReplicateResult) -> Tables:
    return partial(run.table, point=result.point, replicate=result.replicate)
