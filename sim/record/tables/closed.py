"""The tables of a replicate that has ended, as its metrics and its verdict read them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

import polars as pl

from sim.record.tables.definitions import table_of


@dataclass(frozen=True, slots=True)
class ClosedTables:
    """Returns a table by name when it is called. A table in neither mapping has no rows."""

    frames: Mapping[str, pl.DataFrame]
    """The tables that are in memory, in canonical order."""
    files: Mapping[str, Path]
    """The other tables: each is a Parquet file, or a folder of such files."""
    asked: set[str] = field(default_factory=set, compare=False)
    """The tables that have been read or tested for rows."""

    def __call__(self, name: str) -> pl.LazyFrame:
        self.asked.add(name)
        if name in self.frames:
            return self.frames[name].lazy()
        if name not in self.files:
            return _empty_table(name).lazy()
        path = self.files[name]
        parts = sorted(path.glob("*.parquet")) if path.is_dir() else [path]
        return pl.concat([pl.scan_parquet(part, glob=False) for part in parts])

    def has_rows(self, name: str) -> bool:
        """Return True if a table has at least one row."""
        self.asked.add(name)
        return name in self.frames or name in self.files


@cache
def _empty_table(name: str) -> pl.DataFrame:
    return pl.DataFrame(schema=table_of(name).schema)
