"""Machine types with their bandwidth, cores, memory and disk, and the keys that name them.

The built-in table is `data/machines.csv`. A scenario can add types from a table of its own.
"""

from __future__ import annotations

import csv
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Annotated, Any, TypeAlias

from sim.settings.fields import Flag, Marker, Text, duration, settings, size
from sim.settings.quantities import BANDWIDTH, SIZE, QuantityError
from sim.settings.table_files import CellTable, TableFile, read_table, remembered

GIB = 2**30
THREADS_PER_CORE = 2
"""Virtual CPUs per physical core, assumed for a table that does not state cores."""
EVERYWHERE = ""
"""The place of a machine type that a scenario names for all its validators."""
_BUILT_IN = Path(__file__).with_name("data") / "machines.csv"
_NAME = Text(100, what="a machine type, such as aws:m6i.4xlarge")
_ROLES = {
    "name": ("name", "type", "machine", "machine_type", "instance_type", "api_name", "size"),
    "provider": ("provider", "cloud"),
    "vcpus": ("vcpus", "vcpu", "cpus", "cpu", "threads"),
    "cores": ("cores", "physical_cores", "cpu_cores"),
    "memory": ("memory", "memory_gib", "memory_gb", "ram", "instance_memory"),
    "bandwidth": ("bandwidth", "sustained_bandwidth", "baseline_bandwidth", "network"),
    "disk": ("disk", "local_disk", "instance_storage"),
    "source": ("source",),
    "date": ("date",),
}


@dataclass(frozen=True, slots=True)
class Machine:
    """A machine type. Its `name` starts with its provider, unless a user's table names none."""

    name: str
    vcpus: int
    cores: int
    """Physical cores."""
    memory_bytes: int | None
    bandwidth_bits_per_s: int | None
    """The bandwidth that it sustains in each direction, or None if its table does not say."""
    disk_bytes: int = 0
    """The size of its local disks, or 0 if it only has network volumes."""
    source: str = ""
    date: str = ""

    @property
    def provider(self) -> str:
        """The provider, such as `aws`, or an empty text for a type that fits any region."""
        return self.name.rpartition(":")[0]

    @property
    def type(self) -> str:
        """The provider's own name of the type."""
        return self.name.rpartition(":")[2]

    @property
    def description(self) -> str:
        """The cores, memory and bandwidth in words."""
        parts = [f"{self.cores} physical core{'s' if self.cores != 1 else ''}"]
        if self.memory_bytes is not None:
            parts.append(f"{self.memory_bytes / GIB:,.4g} GiB")
        if self.bandwidth_bits_per_s is not None:
            parts.append(f"{self.bandwidth_bits_per_s / 1e9:g} Gbit/s")
        return ", ".join(parts)


MachineChoice: TypeAlias = tuple[tuple[str, str], ...]
"""Pairs of a place (a region, a provider or `EVERYWHERE`) and the name of a machine type."""


@dataclass(frozen=True, slots=True)
class ByPlace(Marker):
    """One machine type, or a map from regions and providers to machine types."""

    def parse(self, value: object) -> MachineChoice:
        if not isinstance(value, dict) or not value:
            if not isinstance(value, str):
                raise QuantityError(
                    "expected a machine type, such as aws:m6i.4xlarge, or a map from regions and "
                    "providers to types"
                )
            return ((EVERYWHERE, _NAME.parse(value)),)
        pairs, bad = [], []
        for place, name in value.items():
            try:
                pairs.append((str(place), _NAME.parse(name)))
            except QuantityError as error:
                bad.append((place, str(error)))
        if bad:
            raise QuantityError("bad machine types", tuple(bad))
        return tuple(pairs)

    def plain(self, value: MachineChoice) -> object:
        return value[0][1] if value[0][0] == EVERYWHERE else dict(value)

    def json_schema(self) -> dict[str, Any]:
        name = _NAME.json_schema()
        by_place = {"type": "object", "minProperties": 1, "additionalProperties": name}
        return {"oneOf": [name, by_place]}


@settings
class MachineTable(TableFile):
    """A table of machine types, which add to the built-in ones or replace those of the same name.

    It needs the columns `name`, and `cores` or `vcpus`. It may have `provider`, `memory`,
    `bandwidth`, `disk`, `source` and `date`.
    """


@settings
class Disk:
    """What each validator keeps on disk, which sizes volumes and bills, and how fast it writes."""

    size_bytes: Annotated[int, size("1 GiB", "10000000 GiB")] | None = None
    """Size of each validator's volume. Default: the machine's local disk if it has one, or else
    what the state and `retention` need plus a quarter, rounded up to a multiple of 100 GiB."""
    retention_ns: Annotated[int, duration("1 s", "3650 d")] | None = None
    """How long a validator keeps committed blocks. Default: the last `consensus.store_blocks`
    blocks, as in the simulation."""
    payload: Annotated[bool, Flag()] = True
    """Whether the transaction batches of a block are kept as long as the block. With `false`, they
    are kept only for the last `consensus.store_blocks` blocks."""
    write_per_second_bytes: Annotated[int, size("1 kB", "1000 GB")] | None = None
    """How much the disk can write per second. Each validator writes all committed blocks with their
    transactions, and more than this overloads it. Default: no limit."""


def machine_types(table: MachineTable | None = None) -> Mapping[str, Machine]:
    """Return the built-in machine types and those of a table, by name. Raises TableErrors."""
    return _built_in() if table is None else {**_built_in(), **own_types(table)}


def machine_named(name: str, types: Mapping[str, Machine]) -> Machine | None:
    """Return the type of a name in any letter case, with or without its provider, or None.

    Of several that match, the last is returned, so that a user's table wins.
    """
    provider, _, bare = name.strip().lower().rpartition(":")
    for machine in reversed(list(types.values())):
        fits = not provider or machine.provider in ("", provider)
        if fits and machine.type.lower() == bare:
            return machine
    return None


@cache
def _built_in() -> dict[str, Machine]:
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


@remembered
def own_types(source: MachineTable) -> dict[str, Machine]:
    """Return the machine types of a user's table by name. Raises TableErrors."""
    table = read_table(source, _ROLES)
    name_column = table.need("name")
    if not table.find("cores"):
        table.need("vcpus")
    vcpus, cores = _counts(table, "vcpus"), _counts(table, "cores")
    memory, disk = _amounts(table, "memory"), _amounts(table, "disk")
    bandwidth = _amounts(table, "bandwidth")
    providers, sources, dates = (_texts(table, role) for role in ("provider", "source", "date"))
    found: dict[str, Machine] = {}
    for row, name in enumerate(table.texts(name_column)):
        if name is None:
            table.complain(row, name_column, "a machine type needs a name")
            continue
        provider, _, bare = name.rpartition(":")
        provider = (provider or providers[row]).lower()
        name = f"{provider}:{bare}" if provider else bare
        threads = vcpus[row] or cores[row]
        if threads is None:
            table.complain(row, name_column, f"`{name}` has no number of cores or virtual CPUs")
        elif name in found:
            table.complain(row, name_column, f"`{name}` is listed twice")
        else:
            physical = cores[row] or max(1, threads // THREADS_PER_CORE)
            figures = (threads, physical, memory[row], bandwidth[row], disk[row] or 0)
            found[name] = Machine(name, *figures, sources[row], dates[row])
    table.check()
    return found


def _texts(table: CellTable, role: str) -> list[str]:
    column = table.find(role)
    return [text or "" for text in table.texts(column)] if column else [""] * len(table)


def _counts(table: CellTable, role: str) -> list[int | None]:
    """Return a column of processors. A share of one processor counts as one."""
    column = table.find(role)
    if column is None:
        return [None] * len(table)
    values = table.decimals(column)
    for row, value in enumerate(values):
        if value is not None and not 0 < value <= 100_000:
            table.complain(row, column, "expected a number of processors from 1 to 100,000")
    return [None if value is None else max(1, int(value)) for value in values]


def _amounts(table: CellTable, role: str) -> list[int | None]:
    """Return a column of sizes or of bandwidths."""
    column = table.find(role)
    if column is None:
        return [None] * len(table)
    values = table.quantities(column, BANDWIDTH if role == "bandwidth" else SIZE)
    for row, value in enumerate(values):
        if role == "bandwidth" and value is not None and not 10**6 <= value <= 10**12:
            table.complain(row, column, "expected a bandwidth from 1 Mbit/s to 1 Tbit/s")
    return values
