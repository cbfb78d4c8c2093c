"""Reduce the tables of a scenario to the rows and columns that it uses."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from typing import Any

from sim.faults.kinds import Incidents
from sim.inputs.extracts import Reading, kept_file
from sim.inputs.load import LoadTable
from sim.inputs.source import TableFile
from sim.scenario.files.incidents import IncidentSetting, incidents_reading, read_incidents
from sim.scenario.files.placing import table_of_validators
from sim.scenario.files.roster import RosterPlacement
from sim.scenario.files.roster_extracts import read_roster, roster_reading
from sim.scenario.model import Scenario
from sim.scenario.sections.validators import Validators
from sim.settings.fields import is_settings
from sim.settings.input_files import InputPath, as_input
from sim.settings.labels import label_named
from sim.settings.walk import inside
from sim.world.cloud.machine_types import types_reading
from sim.world.cloud.machines import MachineTable
from sim.world.load_tables import load_reading
from sim.world.network.graph_extracts import graph_reading
from sim.world.network.graph_settings import GraphFile
from sim.world.network.latencies import LatencyTable
from sim.world.network.latency_tables import latency_readings


def used_labels(scenario: Scenario) -> set[str]:
    """Return the labels of `validators.file` that one point of a scenario uses or asks to keep."""
    validators = scenario.validators
    if validators.roster is None:
        return set()
    names = [*validators.roster.used_labels, *(validators.keep_labels or ())]
    for _, value in inside((), scenario):
        if isinstance(value, Incidents):
            names += read_incidents(_setting(scenario, value)).labels
        elif is_settings(type(value)):
            names += (name for name, _ in getattr(value, "label", None) or ())
    return set(filter(None, (label_named(name, validators.labels) for name in names)))


def readings_by_file(points: Iterable[Scenario]) -> dict[str, list[Reading]]:
    """Read every table of some scenarios, and return the readings by path. Raises TableErrors."""
    readings: dict[str, list[Reading]] = {}
    for point in points:
        for reading in _readings(point):
            readings.setdefault(reading.file, []).append(reading)
    return readings


def extracts(points: Sequence[Scenario]) -> dict[str, InputPath]:
    """Return an extract for each table of which some scenarios use only a part, by its path.

    A file that an external program gets stays whole.
    """
    whole = {name for point in points for name in getattr(point.protocol, "files", None) or ()}
    found = {}
    for name, of_file in readings_by_file(points).items():
        if name not in whole and (kept := kept_file(of_file)).content != as_input(name).content:
            found[name] = kept
    return found


def reduced(point: Scenario) -> Scenario:
    """Return one point of a scenario with `extracts` in place of its tables.

    A run simulates this, so that neither its `roster` table nor its checkpoints have other data.
    """
    if not (found := extracts([point])):
        return point
    changed: Scenario = _with_files(point, found)
    validators = changed.validators
    if not isinstance(validators.placement, RosterPlacement):
        return changed
    placement = replace(validators.placement, roster=read_roster(table_of_validators(validators)))
    return replace(changed, validators=replace(validators, placement=placement))


def _with_files(value: Any, files: Mapping[str, InputPath]) -> Any:
    """Return settings with some files replaced. What has none of them is returned as it is."""
    if type(value) is tuple:
        items = tuple(_with_files(item, files) for item in value)
        return value if all(a is b for a, b in zip(items, value, strict=True)) else items
    if not is_settings(type(value)):
        return value
    parts = {item.name: _with_files(getattr(value, item.name), files) for item in fields(value)}
    if isinstance(value, TableFile) and value.file in files:
        parts["file"] = files[value.file]
    changes = {name: part for name, part in parts.items() if part is not getattr(value, name)}
    return replace(value, **changes) if changes else value


def _readings(point: Scenario) -> Iterator[Reading]:
    for _, source in inside((), point):
        match source:
            case Validators() if source.file is not None:
                yield roster_reading(table_of_validators(source), used_labels(point))
            case MachineTable():
                yield types_reading(source)
            case LatencyTable():
                yield from latency_readings(source)
            case GraphFile():
                yield graph_reading(source)
            case LoadTable():
                yield load_reading(source)
            case Incidents():
                yield incidents_reading(_setting(point, source))


def _setting(point: Scenario, source: Incidents) -> IncidentSetting:
    return IncidentSetting(source, point.network, point.validators)
