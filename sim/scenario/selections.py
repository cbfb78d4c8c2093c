"""Find the settings of a scenario that select validators, name regions or replay a load."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain
from typing import Any

from sim.faults.kinds import RegionOutage, ZoneOutage
from sim.inputs.load import LoadTable
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.validators import Validators
from sim.settings import selection
from sim.settings.errors import Key, Path
from sim.settings.fields import Placement
from sim.settings.walk import inside

SELECTED = ("nodes", "hosts", "gateways", "first_leader")
"""Keys under which consensus, agents, faults and adversaries select validators."""


def named_regions(
    network: NetworkSettings, validators: Validators, agents: Any, faults: Any, adversaries: Any
) -> Iterator[tuple[Path, str]]:
    """Yield each region that these sections name, with its path."""
    # The places of a file were checked when it was read.
    stated = replace(validators, placement=Placement(())) if validators.file else validators
    places = inside(("validators",), stated)
    for path, setting in chain(places, selecting_settings(network, agents, faults, adversaries)):
        yield from _regions_of(path, setting)


def selecting_settings(
    network: NetworkSettings, agents: Any, faults: Any, adversaries: Any
) -> Iterator[tuple[Path, Any]]:
    """Yield every setting in the sections that can select validators or regions."""
    yield from inside(("network", "rules"), network.rules)
    yield from inside(("agents",), agents)
    yield from inside(("faults",), faults)
    yield from inside(("adversaries",), adversaries)


def _regions_of(path: Path, setting: Any) -> Iterator[tuple[Path, str]]:
    """Yield the regions that a setting itself names, with their paths."""
    match setting:
        case Placement(regions=names, amounts=amounts):
            for index, name in enumerate(names):
                yield (*path, index if amounts is None else Key(name)), name
        case Validators(unplaced=names):
            yield from (((*path, "unplaced", rank), name) for rank, name in enumerate(names or ()))
        case selection.InRegion(region=name) if path[-1] in SELECTED:
            yield (*path, "region"), name
        case selection.InZone(zone=zone):
            yield (*path, "zone"), zone.rpartition("/")[0]
        case selection.RegionEnd(regions=names) | RegionOutage(regions=names):
            yield from (((*path, "regions", index), name) for index, name in enumerate(names))
        case selection.ZoneEnd(zones=zones) | ZoneOutage(zones=zones):
            for index, zone in enumerate(zones):
                yield (*path, "zones", index), zone.rpartition("/")[0]


def load_tables(agents: Any, clients: Any) -> list[tuple[Path, LoadTable]]:
    """Return the load tables of a scenario's agents and clients, with their paths."""
    flows = inside(("agents", "workload"), agents and agents.workload)
    found = (*flows, *inside(("clients",), clients))
    return [(path, source) for path, source in found if isinstance(source, LoadTable)]
