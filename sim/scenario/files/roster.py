"""The validators that a file lists, one by one. `validator_file.py` reads such files."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from sim.settings.fields import Placement
from sim.settings.labels import LabelColumns


@dataclass(frozen=True, slots=True)
class RosterEntry:
    """One validator of a file. None stands for a value that the file does not give."""

    row: int
    """Its rank among the rows of data in the file, from 1."""
    line: str
    """How a message refers to its row, such as `line 7`."""
    stake: int | None
    """Its stake, in stake units."""
    region: str | None
    city: str | None
    point: tuple[int, int] | None
    """Its latitude and longitude, in microdegrees."""
    bandwidth_bits_per_s: int | None
    cores: int | None
    machine: str | None


@dataclass(frozen=True, slots=True)
class Roster:
    """The validators of a file in the order of its rows, which is the order of their identities."""

    entries: tuple[RosterEntry, ...]
    labels: LabelColumns = field(hash=False)
    stake_column: str | None
    stake_exponent: int
    """A stake of 1 in the file is 10 ** `stake_exponent` stake units."""
    account: tuple[str, ...] = field(compare=False)
    """What was read and left out, in sentences."""
    doubts: tuple[str, ...] = field(default=(), compare=False)
    """Warnings that the file could also be read in another way."""
    has_equal_votes: bool = False
    """Whether the file is from a chain in which each validator has one vote."""
    used_labels: tuple[str, ...] = field(default=(), compare=False)
    """The labels whose columns have a role, or have decided which rows count."""
    is_whole: bool = field(default=False, compare=False)
    """Whether the file holds nothing but these validators and their labels."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RosterPlacement(Placement):
    """The placement of a file's validators, which keep their order whatever their regions."""

    roster: Roster
    homes: tuple[str, ...]
    """The region of each validator."""
    unplaced: tuple[int, ...]
    """The validators to which the file gives no place, so that their region is an assumption."""

    @classmethod
    def of(cls, roster: Roster, homes: list[str], unplaced: tuple[int, ...]) -> RosterPlacement:
        """Return the placement in which validator i of `roster` runs in `homes[i]`."""
        counts = Counter(homes)
        regions = tuple(counts)
        amounts = tuple(counts.values())
        return cls(regions, amounts, roster=roster, homes=tuple(homes), unplaced=unplaced)

    def each(self, total: int) -> list[str]:
        """Return the region of each validator of the file."""
        return list(self.homes)
