"""Machine types with their bandwidth, cores, memory and disk, and the keys that name them.

The built-in table is `data/machines.csv`. A scenario can add types from a table of its own.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from functools import cache
from pathlib import Path
from typing import Annotated, Any, NamedTuple, TypeAlias

from sim.readers.table.extracts import ExtractForm, Reading, extract_account
from sim.readers.table.files import CellTable, TableFile, folded, read_table, remembered
from sim.readers.table.numbers import NO_VALUE, is_word
from sim.settings.fields import Flag, Marker, Text, duration, settings, size
from sim.settings.quantities import BANDWIDTH, SIZE, QuantityError

GIB = 2**30
THREADS_PER_CORE = 2
"""Virtual CPUs per physical core, assumed for a table that does not state cores."""
EVERYWHERE = ""
"""The place of a machine type that a scenario names for all its validators."""
_BUILT_IN = Path(__file__).with_name("data") / "machines.csv"
_NAME = Text(100, what="a machine type, such as aws:m6i.4xlarge")
_PROCESSOR = re.compile(r"(?:(physical|cores?)|(v|vcpus?|vcores?|threads?|virtual|logical)|cpus?)")
_PROVIDERS = {"aws": "amazon(?: web services| ec2)?|(?:aws )?ec2", "az": "(?:microsoft )?azure"}
"""The other ways in which tables name the providers."""
_BURST = re.compile(r"(?i)up to ")
_NO_FIGURE = re.compile(r"(?i)ebs(?:[ -]?only)?|(?:very )?low(?: to moderate)?|moderate|high")
_SEVERAL = re.compile(r"^([0-9]{1,3}) ?[x\u00d7*] ?([0-9]+(?:\.[0-9]+)?)(?![0-9,.])")
_REMARKS = re.compile(r"(?i) ?\([0-9]+ ?[x\u00d7*].*\)| (?:nvme|ssds?|hdds?)\b")
_ROLES = {
    "name": ("name", "type", "machine", "machine_type", "instance_type", "api_name", "size"),
    "provider": ("provider", "cloud"),
    "vcpus": ("vcpus", "vcpu", "cpus", "cpu", "threads"),
    "cores": ("cores", "physical_cores", "cpu_cores"),
    "memory": ("memory", "memory_gib", "memory_gb", "ram", "instance_memory"),
    "bandwidth": (
        "bandwidth",
        "sustained_bandwidth",
        "baseline_bandwidth",
        "network",
        "network_bandwidth",
        "network_performance",
    ),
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
    burst_bits_per_s: int | None = None
    """The most that it can reach, if its table gives only that, as in `Up to 12.5 Gigabit`."""

    @property
    def provider(self) -> str:
        """The provider, such as `aws`, or an empty text for a type that fits any region."""
        return self.name.rpartition(":")[0]

    @property
    def type(self) -> str:
        """The provider's own name of the type."""
        return self.name.rpartition(":")[2]

    @property
    def is_arm(self) -> bool:
        """Whether it has Graviton processors, which AWS marks with a `g` after the generation."""
        return re.match(r"aws:[a-z]+\d+g", self.name) is not None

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
        """Parse one machine type, or a map of types by place, into (place, type) pairs."""
        if not isinstance(value, dict) or not value:
            if not isinstance(value, str):
                raise QuantityError(
                    "expected a machine type, such as aws:m6i.4xlarge, or a map from regions and "
                    "providers to types"
                )
            return ((EVERYWHERE, _NAME.parse(value)),)
        pairs = []
        bad = []
        for place, name in value.items():
            try:
                pairs.append((str(place), _NAME.parse(name)))
            except QuantityError as error:
                bad.append((place, str(error)))
        if bad:
            raise QuantityError("invalid machine types", tuple(bad))
        return tuple(pairs)

    def plain(self, value: MachineChoice) -> object:
        return value[0][1] if value[0][0] == EVERYWHERE else dict(value)

    def json_schema(self) -> dict[str, Any]:
        name = _NAME.json_schema()
        by_place = {"type": "object", "minProperties": 1, "additionalProperties": name}
        return {"oneOf": [name, by_place]}


@settings
class MachineTable(TableFile):
    """A table of instance types that extend the built-in ones or replace those of the same name.

    It needs the columns `name`, and `cores` or `vcpus`. It may have `provider`, `memory`,
    `bandwidth`, `disk`, `source` and `date`.
    """


@settings
class Disk:
    """What each validator stores, which determines volume size and cost, and its disk's speed."""

    size_bytes: Annotated[int, size("1 GiB", "10000000 GiB")] | None = None
    """Size of each validator's volume. Default: the machine's local disk if it has one, or else
    what the state and `retention` need plus a quarter, rounded up to a multiple of 100 GiB."""
    retention_ns: Annotated[int, duration("1 s", "3650 d")] | None = None
    """How long a validator keeps committed blocks before it prunes them. A longer run prunes too,
    so a validator that was down for longer needs a snapshot. `clouds.history` keeps older blocks
    elsewhere. Default: bills and exports assume 2 d, which Sui recommends for validators."""
    payload: Annotated[bool, Flag()] = True
    """Whether the transaction batches of a block are kept as long as the block. With `false`, they
    are kept only for the last `consensus.store_blocks` blocks."""
    write_per_second_bytes: Annotated[int, size("1 kB", "1000 GB")] | None = None
    """Bytes that the disk can write per second. Each validator writes all committed blocks with
    their transactions, and is overloaded if that exceeds this rate. Default: no limit."""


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


def provider_in(name: str) -> str:
    """Return the provider in a name such as `Azure:D4s_v5`, as regions spell it, or ""."""
    stated = name.strip().lower().rpartition(":")[0]
    return next((key for key, it in _PROVIDERS.items() if re.fullmatch(it, stated)), stated)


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


class OwnTypes(NamedTuple):
    """The machine types of a user's table by name, and how it was read."""

    types: dict[str, Machine]
    account: tuple[str, ...]
    is_whole: bool = False


_EXTRACT = ExtractForm("machine types", dict[str, Machine])


def types_reading(source: MachineTable) -> Reading:
    """Return the record of a table of machine types that is stored with a run's result."""
    found = read_types(source)
    return _EXTRACT.reading(source, lambda _: found.types, is_whole=found.is_whole)


@remembered
def read_types(source: MachineTable) -> OwnTypes:
    """Return the machine types of a user's table. Raises TableErrors."""
    if (stored := _EXTRACT.stored(source)) is not None:
        return OwnTypes(stored, extract_account(source))
    table = read_table(source, _ROLES)
    name_column = type_column(table, "name") or table.need("name")
    counts = processors(table, 100_000)
    if not any(cores for _, cores in counts) and not table.find("cores"):
        table.need("vcpus")
    memory = _amounts(table, "memory")
    disk = _amounts(table, "disk")
    is_burst = list(map(_BURST.match, _texts(table, "bandwidth")))
    bandwidth = _amounts(table, "bandwidth")
    providers, sources, dates = (_texts(table, role) for role in ("provider", "source", "date"))
    table.suspect(
        "bandwidth", "^(?!.*(?:ebs|disk|storage|memory)).*(?:bandwidth|[kmgt](?:bps|bit))"
    )
    table.suspect("memory", r"^(?!.*(?:gpu|bandwidth|per|/)).*(?:mem|\bram\b)")
    found: dict[str, Machine] = {}
    stated = [_texts(table, role) for role in ("vcpus", "cores")]
    for row, name in enumerate(table.texts(name_column)):
        if name is None:
            table.complain(row, name_column, "a machine type needs a name")
            continue
        bare = name.rpartition(":")[2]
        provider = provider_in(name) or provider_in(f"{providers[row]}:{bare}")
        name = f"{provider}:{bare}" if provider else bare
        threads, cores = counts[row]
        if threads is None or cores is None:
            if not any((cells[row] or "").lower() not in NO_VALUE for cells in stated):
                table.complain(row, name_column, f"`{name}` has no core or vCPU count")
            continue
        sustained, burst = (None, bandwidth[row]) if is_burst[row] else (bandwidth[row], None)
        figures = (threads, cores, memory[row], sustained, disk[row] or 0)
        machine = Machine(name, *figures, sources[row], dates[row], burst)
        # A price list repeats a type for each region and operating system.
        if found.setdefault(name, machine) != machine:
            table.complain(row, name_column, f"`{name}` is listed twice; choose rows with `where`")
    table.check()
    return OwnTypes(found, table.account(*table.unused()), table.is_whole())


def type_column(table: CellTable, role: str) -> str | None:
    """Return the column of machine types. Beside `API Name`, a column `Name` has descriptions."""
    exact = [
        each for each in table.headers if folded(each) in ("apiname", "instancetype", "armskuname")
    ]
    is_stated = role in (table.source.columns or {})
    return table.take(role, exact[0]) if exact and not is_stated else table.find(role)


def _texts(table: CellTable, role: str) -> list[str]:
    column = table.find(role)
    return [text or "" for text in table.texts(column)] if column else [""] * len(table)


def processors(
    table: CellTable, most: int, *, is_whole: bool = False
) -> list[tuple[int | None, int | None]]:
    """Return the virtual CPUs and the physical cores of each row, from whatever columns it has.

    A share of one processor counts as one, unless `is_whole` refuses it.
    """
    named = {
        folded(it.replace("/", "per")).replace("coresper", "coreper"): it for it in table.headers
    }
    sockets = named.get("sockets")
    of_socket = named.get("corepersocket")
    columns = {role: table.find(role) for role in ("vcpus", "cores")}
    factors = [Decimal(1)] * len(table)
    is_stated = "cores" in (table.source.columns or {})
    is_open = not is_stated and folded(columns["cores"] or "") in ("", "cpus")
    if of_socket and sockets and (is_open or columns["cores"] == of_socket):
        columns["cores"] = table.take("cores", of_socket)
        factors = [each or Decimal(1) for each in table.decimals(table.take("sockets", sockets))]
    elif of_socket and (columns["cores"] == of_socket or (is_open and not columns["vcpus"])):
        advice = "add a `sockets` column, or select the total with `columns: {cores: HEADER}`"
        table.fail(f"`{of_socket}` counts the cores of one socket only; {advice}")
    threads = named.get("threadspercore")
    ratios = table.decimals(table.take("threads", threads)) if threads else [None] * len(table)
    counts: list[dict[str, int]] = [{} for _ in range(len(table))]
    for role, column in ((role, column) for role, column in columns.items() if column):
        is_virtual = role == "vcpus" or (threads and folded(column) == "cpus")
        in_header = table.heading(column).nouns
        for row, cell in enumerate(table.written(column, lambda unit: False)):
            if cell is None:
                continue
            count = cell[0] * (factors[row] if role == "cores" else 1)
            unit = cell[1]
            is_count = all(map(_PROCESSOR.fullmatch, unit.nouns)) and not unit.unclear
            is_count &= all(kind == "time" for kind, _ in unit.of) and (
                not unit.per or column == of_socket
            )
            if not is_count or not 0 < count <= most or (is_whole and count % 1):
                table.complain(row, column, f"expected a whole number from 1 to {most:,}")
                continue
            words = [
                w for w in map(_PROCESSOR.fullmatch, unit.nouns or in_header) if w and w.lastindex
            ]
            is_thread = any(word[2] for word in words) if words else is_virtual
            counts[row]["vcpus" if is_thread else "cores"] = max(1, int(count))
    found: list[tuple[int | None, int | None]] = []
    for each, ratio in zip(counts, ratios, strict=True):
        virtual = each.get("vcpus") or each.get("cores")
        usual = virtual and max(1, virtual // max(1, int(ratio or THREADS_PER_CORE)))
        found.append((virtual, each.get("cores") or usual))
    if known := [cores for _, cores in found if cores]:
        column = columns["cores"] or columns["vcpus"] or ""
        span = " to ".join(dict.fromkeys(f"{end(known):,}" for end in (min, max)))
        table.describe(column, f"{span} physical cores")
    return found


def _amounts(table: CellTable, role: str) -> list[int | None]:
    """Return a column of sizes or of bandwidths."""
    column = table.find(role)
    if column is None:
        return [None] * len(table)
    table.rewrite(column, _plain_amount)
    if any(
        is_word(c or "") and re.match(r"(?i)[a-z]|\d+ ?x", c or "") for c in table.texts(column)
    ):
        advice = f"write one value in each cell, or add `columns: {{{role}: none}}`"
        table.complain_of_file(f"some cells of `{column}` are not a valid {role}; {advice}")
        return [None] * len(table)
    values = table.quantities(column, BANDWIDTH if role == "bandwidth" else SIZE)
    for row, value in enumerate(values):
        if role == "bandwidth" and value is not None and not 10**6 <= value <= 10**12:
            table.complain(row, column, "expected a bandwidth from 1 Mbit/s to 1 Tbit/s")
    return values


def _plain_amount(cell: str) -> str:
    """Return the amount in a catalogue's wording, such as `EBS only` or `2 x 950 GB NVMe SSD`."""
    cell = "" if _NO_FIGURE.fullmatch(cell) else _REMARKS.sub("", _BURST.sub("", cell))
    return _SEVERAL.sub(lambda it: str(int(it[1]) * Decimal(it[2])), cell)
