"""Machine types with their bandwidth, cores, memory and disk, and the keys that name them.

The built-in table is `data/machines.csv`. A scenario can add types from a table of its own.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Annotated, Any, NamedTuple, TypeAlias

from sim.inputs.source import TableFile
from sim.settings.fields import Flag, Marker, Text, duration, settings, size
from sim.settings.quantities import QuantityError

GIB = 2**30
THREADS_PER_CORE = 2
"""Virtual CPUs per physical core, assumed for a table that does not state cores."""
EVERYWHERE = ""
"""The place of a machine type that a scenario names for all its validators."""
_NAME = Text(100, what="a machine type, such as aws:m6i.4xlarge")
_PROVIDERS = {"aws": "amazon(?: web services| ec2)?|(?:aws )?ec2", "az": "(?:microsoft )?azure"}
"""The other ways in which tables name the providers."""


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


def provider_in(name: str) -> str:
    """Return the provider in a name such as `Azure:D4s_v5`, as regions spell it, or ""."""
    stated = name.strip().lower().rpartition(":")[0]
    return next((key for key, it in _PROVIDERS.items() if re.fullmatch(it, stated)), stated)


class OwnTypes(NamedTuple):
    """The machine types of a user's table by name, and how it was read."""

    types: dict[str, Machine]
    account: tuple[str, ...]
    is_whole: bool = False
