"""Completes the section `validators` from its file or from graphs: number, regions and stakes."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, replace
from decimal import Decimal
from functools import cache, partial
from typing import Any

from sim.inputs.cache import table_findings
from sim.inputs.errors import MAX_ERRORS, TableErrors
from sim.inputs.source import TableFile
from sim.scenario.files.roster import Roster, RosterEntry, RosterPlacement
from sim.scenario.files.roster_extracts import read_roster
from sim.scenario.files.stake_units import whole_units
from sim.scenario.geography import region_named
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.validators import (
    GOVERNMENT_REGIONS,
    GraphPlacement,
    GraphStake,
    ListedStake,
    Validators,
)
from sim.settings.errors import Finding, Key
from sim.settings.fields import to_plain
from sim.settings.labels import label_named
from sim.settings.reading import MISSING
from sim.settings.spellings import hint
from sim.world.network.graphs import STAKE_UNITS, GraphFile, Underlay, read_graph
from sim.world.network.latencies import place_name
from sim.world.network.regions import known_regions, point_name

_SECTION = ("validators",)
_FILE_KEYS = tuple(item.name for item in fields(TableFile))


def complete_validators(plain: Mapping[str, Any], valid: dict[str, Any]) -> list[Finding]:
    """Put the validators of `validators.file` into the `valid` sections; return what is wrong.

    `plain` has the values as they were written. A section `validators` with errors is removed from
    `valid`, so that no rule looks at it.
    """
    validators: Validators | None = valid.get("validators")
    stated = plain["validators"] if "validators" in plain else to_plain(validators)
    if not isinstance(stated, Mapping):
        return []
    findings = list(_key_findings(stated))
    if validators is not None and validators.file is not None:
        source = table_of_validators(validators)
        errors = list(table_findings(_SECTION, read_roster, source))
        findings += errors or _stake_findings(read_roster(source), stated)
        if errors or "network" not in valid:
            del valid["validators"]
        else:
            valid["validators"], unknown = _place_validators(
                validators, read_roster(source), valid["network"]
            )
            findings += unknown
            findings += _label_findings(read_roster(source), validators.keep_labels or ())
    elif validators is not None:
        with suppress(TableErrors):  # A rule reports them.
            valid["validators"] = _from_graphs(validators, valid, stated)
    if findings:
        valid.pop("validators", None)
    return findings


def table_of_validators(validators: Validators) -> TableFile:
    """Return the keys of the section `validators` that say how its file is read."""
    return TableFile(**{key: getattr(validators, key) for key in _FILE_KEYS})


def _from_graphs(
    validators: Validators, valid: Mapping[str, Any], stated: Collection[str]
) -> Validators:
    """Return the section with the places and stakes of graphs, where it has none of its own."""
    delays = valid["network"].delays if "network" in valid else None
    if isinstance(delays, Underlay) and validators.placement == GOVERNMENT_REGIONS:
        nodes = read_graph(delays).nodes
        hosts = [name for name, own in nodes.items() if "host_bits_per_s" in own] or list(nodes)
        used = min(validators.count, len(hosts))
        places = tuple(hosts[rank * len(hosts) // used] for rank in range(used))
        validators = replace(validators, placement=GraphPlacement(places))
    source = getattr(valid["consensus"].dissemination, "graph", None) if "consensus" in valid else 0
    if isinstance(source, GraphFile) and "stake" not in stated:
        stakes = [own.get("stake", 0) for own in read_graph(source).nodes.values()]
        if any(stakes) and len(stakes) == len(validators.regions()):
            given = [Decimal(stake) / STAKE_UNITS for stake in stakes[: validators.count]]
            amounts = tuple(whole_units(given)[0])
            validators = replace(validators, stake=GraphStake(kind="listed", amounts=amounts))
    return validators


def _key_findings(stated: Collection[str]) -> Iterator[Finding]:
    """Yield the keys that contradict `file`, or that have no meaning without it."""
    if "file" not in stated:
        if "count" not in stated:
            yield _SECTION, f"`count` {MISSING}"
        for key in (*_FILE_KEYS, "unplaced", "keep_labels"):
            if key in stated:
                yield (*_SECTION, Key(key)), "has no effect without `file`"
        return
    if "count" in stated:
        yield (*_SECTION, Key("count")), "cannot be combined with `file`, which sets the count"
    if "placement" in stated:
        advice = "use `unplaced` for validators that have no location in the file"
        yield (*_SECTION, Key("placement")), f"`file` already sets the locations; {advice}"


def _stake_findings(roster: Roster, stated: Collection[str]) -> Iterator[Finding]:
    if roster.stake_column is not None and "stake" in stated:
        column = roster.stake_column
        yield (*_SECTION, Key("stake")), f"the stakes come from column `{column}` of `file`"
    elif roster.stake_column is None and "stake" not in stated and not roster.has_equal_votes:
        yield (
            (*_SECTION, "file"),
            "found no stake column; select one with `columns: {stake: HEADER}`, or add "
            f"`stake: {{kind: equal}}`; other columns: {', '.join(roster.labels) or 'none'}",
        )


def _label_findings(roster: Roster, kept: Sequence[str]) -> Iterator[Finding]:
    known = f"labels in the file: {', '.join(roster.labels) or 'none'}"
    for index, name in enumerate(kept):
        if label_named(name, roster.labels) is None:
            near = hint(name, list(roster.labels), known)
            yield (*_SECTION, "keep_labels", index), f"unknown label `{name}`; {near}"


def _place_validators(
    validators: Validators, roster: Roster, network: NetworkSettings
) -> tuple[Validators, list[Finding]]:
    """Return the section with the file's validators, and the errors of places that are unknown."""
    named = cache(partial(region_named, network))
    homes = list[str | None]()
    unknown = dict[str, RosterEntry]()
    for entry in roster.entries:
        homes.append(_home(entry, named))
        if homes[-1] is None and (text := entry.city or entry.region):
            unknown.setdefault(text, entry)
    advice = "give it a `latitude` and a `longitude`, in the file or under `network.regions`"
    findings: list[Finding] = [
        ((*_SECTION, "file"), f"{validators.file}, {entry.line}: unknown place `{text}`; {advice}")
        for text, entry in list(unknown.items())[:MAX_ERRORS]
    ]
    if len(unknown) > MAX_ERRORS:
        findings.append(((*_SECTION, "file"), f"and {len(unknown) - MAX_ERRORS:,} more locations"))
    unplaced = tuple(index for index, home in enumerate(homes) if home is None)
    others = _spare_homes(validators, list(filter(None, homes)), len(unplaced))
    regions = [home or next(others) for home in homes]
    stake = validators.stake
    if roster.stake_column is not None:
        stake = ListedStake(kind="listed", amounts=tuple(e.stake or 0 for e in roster.entries))
    placement = RosterPlacement.of(roster, regions, unplaced)
    return replace(validators, count=len(regions), placement=placement, stake=stake), findings


def _home(entry: RosterEntry, named: Callable[[str], str | None]) -> str | None:
    """Return the region of a validator: a known one by its name, or else its coordinates."""
    region = named(entry.region) if entry.region else None
    if region is not None:
        return region
    if entry.point is not None:
        return point_name(*entry.point, entry.city or entry.region or "")
    region = named(entry.city) if entry.city else None
    cloud = known_regions().get(region or "")
    if cloud is None or entry.city is None or place_name(entry.city) == region:
        return region
    # A validator in Frankfurt is where a cloud region is, but does not fail with its provider.
    return point_name(cloud.latitude_udeg, cloud.longitude_udeg, entry.city)


def _spare_homes(validators: Validators, homes: list[str], count: int) -> Iterator[str]:
    """Return regions for `count` validators without a place.

    They take turns, because files are often sorted by stake and the first region must not get all
    the large ones.
    """
    if validators.unplaced is None and homes:
        return (homes[rank * len(homes) // count] for rank in range(count))
    regions = validators.unplaced or GOVERNMENT_REGIONS.regions
    return (regions[rank % len(regions)] for rank in range(count))
