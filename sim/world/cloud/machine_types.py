"""The known machine types: the built-in ones, and those of a user's table."""

from __future__ import annotations

import csv
from collections.abc import Mapping
from functools import cache
from pathlib import Path

from sim.inputs.cache import remembered
from sim.inputs.extracts import ExtractForm, Reading, extract_account
from sim.world.cloud.machines import GIB, Machine, MachineTable, OwnTypes, provider_in

_BUILT_IN = Path(__file__).with_name("data") / "machines.csv"
_EXTRACT = ExtractForm("machine types", dict[str, Machine])


def machine_types(table: MachineTable | None = None) -> Mapping[str, Machine]:
    """Return the built-in machine types and those of a table, by name. Raises TableErrors."""
    return _built_in_types() if table is None else {**_built_in_types(), **own_types(table)}


def machine_named(name: str, types: Mapping[str, Machine]) -> Machine | None:
    """Return the type of a name in any letter case, with or without its provider, or None.

    Of several that match, the last is returned, so that a user's table wins.
    """
    provider, bare = provider_in(name), name.strip().lower().rpartition(":")[2]
    for machine in reversed(list(types.values())):
        fits = not provider or machine.provider in ("", provider)
        if fits and machine.type.lower() == bare:
            return machine
    return None


@cache
def _built_in_types() -> dict[str, Machine]:
    """Read the shipped table of machine types, by name."""
    with _BUILT_IN.open(encoding="utf-8", newline="") as file:
        return {
            row["name"]: Machine(
                row["name"],
                int(row["vcpus"]),
                int(row["cores"]),
                int(row["memory_gib"]) * GIB,
                int(row["bandwidth_mbit_per_s"]) * 10**6,
                int(row["disk_gb"]) * 10**9,
                row["source"],
                row["date"],
            )
            for row in csv.DictReader(file)
        }


def own_types(source: MachineTable) -> dict[str, Machine]:
    """Return the machine types of a user's table by name. Raises TableErrors."""
    return read_types(source).types


def types_reading(source: MachineTable) -> Reading:
    """Return the record of a table of machine types that is stored with a run's result."""
    found = read_types(source)
    return _EXTRACT.reading(source, lambda _: found.types, is_whole=found.is_whole)


@remembered
def read_types(source: MachineTable) -> OwnTypes:
    """Return the machine types of a user's table. Raises TableErrors."""
    if (stored := _EXTRACT.stored(source)) is not None:
        return OwnTypes(stored, extract_account(source))
    from sim.world.cloud.machine_reading import parse_types

    return parse_types(source)
