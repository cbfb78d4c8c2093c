"""Turns a table of incidents into faults: reads its times, its effects and its targets."""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from typing import Any, NamedTuple

from sim.faults.base import Injection
from sim.faults.kinds import Crash, Partition, ProviderOutage, RegionOutage, SlowNode, ZoneOutage
from sim.inputs.cache import remembered
from sim.inputs.errors import TableErrors, error_at
from sim.inputs.extracts import ExtractForm, Reading, extract_account
from sim.scenario.files.incident_rows import IncidentRows, IncidentTable
from sim.scenario.files.incident_targets import IncidentSetting as IncidentSetting
from sim.scenario.files.incident_targets import IncidentTargets, TargetMatch
from sim.settings.selection import Ids, IdsEnd

_OUTAGES: dict[str, Any] = {"region": RegionOutage, "zone": ZoneOutage, "provider": ProviderOutage}


class IncidentList(NamedTuple):
    """The incidents of a table that end after the start of the run, as injections.

    `start` is the time in the table at which the run starts. `earlier` counts the incidents before
    it, `unmatched` those that affect no validator, and `instant` those of no length.
    """

    injections: tuple[Injection, ...]
    start: str
    earlier: int
    unmatched: int
    instant: int
    unused_columns: tuple[str, ...]
    account: tuple[str, ...]
    used: frozenset[int]
    """The positions of the injections among all incidents of the table."""
    labels: tuple[str, ...]
    """The labels of validators by which they select."""


_EXTRACT = ExtractForm("incidents", IncidentRows, ("start", "time_zone", "dates", "events"))


def injections_of(setting: IncidentSetting, index: int, duration_ns: int) -> list[Injection]:
    """Return the incidents that begin within a run, for the fault at `index` of the scenario."""
    found = read_incidents(setting).injections
    return [replace(each, index=index) for each in found if each.at_ns < duration_ns]


@remembered
def read_incidents(setting: IncidentSetting) -> IncidentList:
    """Return the incidents of a table in the order of their starts. Raises TableErrors."""
    source = setting.source
    table = _read_rows(setting)
    rows = table.rows
    targets = IncidentTargets(setting, rows.columns)
    found = {}
    labels = [column for column, role in rows.columns.items() if not role]
    earlier = 0
    for index, (begin_ns, end_ns, effect, factor_micro, cells) in enumerate(rows.incidents):
        if problem := targets.problem(cells):  # Only an extract, which has no lines, gets here.
            raise TableErrors([error_at(source, 0, 0, "column `{}`: {}".format(*problem))])
        match = targets.match(cells)
        at_ns = source.simulated_ns(max(begin_ns, 0))
        until_ns = None if end_ns is None else max(source.simulated_ns(end_ns), at_ns + 1)
        if match.nodes and end_ns is not None and end_ns <= 0:
            earlier += 1
        elif match.nodes:
            found[index] = _injection(match, effect, factor_micro, at_ns, until_ns)
            labels += match.labels
    ordered = sorted(found.values(), key=lambda e: (e.at_ns, e.nodes, e.kind, e.until_ns or 0))
    counts = earlier, len(rows.incidents) - len(found) - earlier, table.instant
    used = frozenset(found), tuple(dict.fromkeys(labels))
    return IncidentList(
        tuple(ordered), rows.start, *counts, table.unused_columns, table.account, *used
    )


def incidents_reading(setting: IncidentSetting) -> Reading:
    """Return what a result keeps of a table: no incident that is over or affects no validator."""
    table = _read_rows(setting)
    rows = table.rows
    used = read_incidents(setting).used

    def with_only(kept: Set[int]) -> IncidentRows:
        return rows._replace(incidents=[rows.incidents[index] for index in sorted(kept)])

    is_whole = table.is_whole and len(used) == len(rows.incidents)
    return _EXTRACT.reading(setting.source, with_only, is_whole=is_whole, items=used)


@remembered
def _read_rows(setting: IncidentSetting) -> IncidentTable:
    source = setting.source
    if (stored := _EXTRACT.stored(source)) is not None:
        return IncidentTable(stored, extract_account(source))
    from sim.scenario.files.incident_reading import parse_incidents

    return parse_incidents(setting)


def _injection(
    match: TargetMatch, effect: str, factor_micro: int, at_ns: int, until_ns: int | None
) -> Injection:
    """Return an incident as the fault that a scenario would state for it."""
    nodes = tuple(sorted(match.nodes))
    when: dict[str, Any] = {"at_ns": at_ns, "until_ns": until_ns}
    if effect == "slow":
        slow = SlowNode(kind="slow_node", nodes=Ids(ids=nodes), factor_micro=factor_micro, **when)
        return Injection(slow, 0, nodes, **when)
    if match.scope:
        keys = {"kind": f"{match.scope}_outage", f"{match.scope}s": (match.name,)}
        outage = _OUTAGES[match.scope](cut_off=effect == "cut_off", **keys, **when)
        return Injection(outage, 0, nodes, match.name, **when)
    if effect == "cut_off":
        cut = Partition(kind="partition", groups=(IdsEnd(ids=nodes),), **when)
        return Injection(cut, 0, nodes, groups=(nodes,), **when)
    return Injection(Crash(kind="crash", nodes=Ids(ids=nodes), **when), 0, nodes, **when)
