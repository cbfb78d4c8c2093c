"""The tables of a run, as `tables.toml` defines them: their columns, units and meanings."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path
from typing import Any

import polars as pl

DETAILS: tuple[str, ...] = ("rounds", "blocks", "messages")
"""The levels of detail, in ascending order. Each includes the tables of those before it."""

DERIVED = ("service", "service_waits")
"""The tables that are computed from the others when a run ends."""
DERIVED_FROM = ("demand", "availability")
"""A run has the `DERIVED` tables if one of these has rows."""

NO_ID = "0" * 64
"""The value of an id column in a row without that id."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column. `merge` says how its values are combined when rows with one key are merged."""

    name: str
    dtype: str
    meaning: str
    values: tuple[str, ...] = ()
    """The whole vocabulary of an `enum`, in the order of its integer codes."""
    first_values: tuple[str, ...] = ()
    """The `values` that the column had originally. Only these enter the header of a digest."""
    vocabulary: str = ""
    """The recorder's vocabulary that turns integer codes of a `label` into words."""
    merge: str = "key"
    wall: bool = False
    """Whether the value is measured on the host machine, and so is left out of digests."""

    @property
    def storage(self) -> Any:
        """The Polars dtype that is stored."""
        return _enum(self.values) if self.dtype == "enum" else _STORAGE[self.dtype]


_STORAGE = {"int": pl.Int64, "uint": pl.UInt64, "id": pl.String, "label": pl.String}
_enum = cache(pl.Enum)


@dataclass(frozen=True)
class TableDefinition:
    """One table: its columns in stored order, and the least level of detail that keeps it."""

    name: str
    meaning: str
    columns: tuple[Column, ...]
    detail: str = "rounds"
    optional: bool = False
    """True for the table of an optional feature. Without rows, it enters no digest."""
    supplementary: bool = False
    """True for a table that has a digest of its own, but does not enter that of its replicate."""
    span: tuple[str, str] = ("time_ns", "time_ns")
    """The columns with a row's start and end. A window keeps the rows that overlap it."""

    @cached_property
    def names(self) -> tuple[str, ...]:
        return tuple(column.name for column in self.columns)

    @cached_property
    def additive(self) -> bool:
        """True if rows of one key are merged, so that slices and part files make no difference."""
        return any(column.merge != "key" for column in self.columns)

    @cached_property
    def keys(self) -> tuple[str, ...]:
        """The columns by which rows are sorted, and merged if the table is additive."""
        return tuple(c.name for c in self.columns if c.merge == "key" and not c.wall)

    @property
    def schema(self) -> dict[str, Any]:
        return {column.name: column.storage for column in self.columns}

    def kept_at(self, detail: str, window_detail: str | None = None) -> bool:
        """Return True if a run keeps the table. A window keeps only rows that have exact times."""
        details = (detail, window_detail if set(self.span) <= set(self.names) else None)
        return any(DETAILS.index(self.detail) <= DETAILS.index(each) for each in details if each)


def _column(name: str, stated: list[str]) -> Column:
    """Return a column from its type and meaning in the dictionary."""
    (kind, _, words) = stated[0].partition(": ")
    meaning = stated[1]
    match kind:
        case "int" | "uint" | "id":
            return Column(name, kind, meaning)
        case "enum":
            values = words.replace("|", "").split()
            first = words.partition("|")[0].split()
            return Column(name, kind, meaning, tuple(values), tuple(first))
        case "label":
            return Column(name, kind, meaning, vocabulary=words)
        case "sum" | "min" | "max":
            return Column(name, "int", meaning, merge=kind)
        case "wall":
            return Column(name, "int", meaning, wall=True)
    raise ValueError(f"tables.toml: column {name!r} has no type {kind!r}")


def _read_definitions() -> dict[str, TableDefinition]:
    """Parse `tables.toml` into the table definitions, by table name."""
    text = Path(__file__).with_name("tables.toml").read_text(encoding="utf-8")
    stated = tomllib.loads(text)
    common = stated.pop("common")
    tables = {}
    for name, table in stated.items():
        columns = table.pop("columns").items()
        whole = tuple(_column(c, common[c] if spec == "common" else spec) for c, spec in columns)
        tables[name] = TableDefinition(name, columns=whole, **table)
    return tables


TABLES = _read_definitions()
"""All tables by name, in the order of the dictionary."""


def tables_kept(detail: str, window_detail: str | None) -> list[str]:
    """Return the names of the tables that a run records at a level of detail, or in its window."""
    return [name for name, table in TABLES.items() if table.kept_at(detail, window_detail)]


def table_of(name: str) -> TableDefinition:
    """Return a table by name. Raises KeyError, which lists the tables, for an unknown name."""
    try:
        return TABLES[name]
    except KeyError:
        raise KeyError(f"unknown table {name!r}; the tables are {sorted(TABLES)}") from None
