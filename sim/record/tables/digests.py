"""The canonical order of tables, and the digests of tables, replicates and runs.

A table's digest covers its name, its columns, and its rows in canonical order: rows with the same
key are merged, and then sorted by every column. The digest therefore does not depend on part files,
on slices, or on the order in which rows were added. Wall-clock columns are left out. Each column is
hashed separately, so that a table can be hashed piece by piece.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterable, Mapping
from functools import cache, lru_cache
from itertools import groupby
from typing import NamedTuple

import numpy as np
import polars as pl

from sim.protocol.types import digest
from sim.record.tables.definitions import DERIVED, TABLES, Column, TableDefinition, table_of

SMALL_ROWS = 4096
"""Up to this many rows, calling Polars takes longer than the work that it does on them."""
_KEY_BITS = 63
_KEY = "(key)"
REDUCE = {"sum": np.add, "min": np.minimum, "max": np.maximum}


def canonical(table: TableDefinition, rows: pl.LazyFrame | pl.DataFrame) -> pl.DataFrame:
    """Return the rows in canonical form."""
    frame = rows.select(table.names).collect() if isinstance(rows, pl.LazyFrame) else rows
    by = [c for c in table.columns if not c.wall and (c.merge == "key" or not table.additive)]
    if frame.height <= SMALL_ROWS:
        return _merged_by_columns(table, frame).sort([c.name for c in by])[list(table.names)]
    labels = [c.name for c in by if c.dtype == "label"]
    frame = frame.with_columns(_rank_strings(frame.get_column(name)) for name in labels)
    key = _sort_key(frame, by)
    if key is None:
        frame = _merged_by_columns(table, frame).sort([c.name for c in by])
    else:
        frame = frame.with_columns(key.alias(_KEY)).sort(_KEY)
        frame = _merged_in_order(table, frame).drop(_KEY) if table.additive else frame.drop(_KEY)
    return frame.select(table.names).cast(dict.fromkeys(labels, pl.String))


def _rank_strings(words: pl.Series) -> pl.Series:
    """Encode strings by their rank among those that occur. Python and UTF-8 sort them alike."""
    return words.cast(pl.Enum(sorted(words.unique().to_list())))


def _sort_key(frame: pl.DataFrame, columns: list[Column]) -> pl.Expr | None:
    """Return one integer that orders like `columns`, or None where that takes too many bits."""
    if any(column.dtype == "id" for column in columns):
        return None
    lows, highs = (
        frame.select(getattr(pl.col(c.name).to_physical(), side)() for c in columns).row(0)
        for side in ("min", "max")
    )
    widths = [(high - low).bit_length() for low, high in zip(lows, highs, strict=True)]
    if sum(widths) > _KEY_BITS:
        return None
    key: pl.Expr | None = None
    for column, low, width in zip(columns, lows, widths, strict=True):
        if width:
            codes = pl.col(column.name).to_physical()
            wide = codes if column.dtype in ("int", "uint") else codes.cast(pl.Int64)
            part = (wide - low).cast(pl.Int64)
            key = part if key is None else key * (1 << width) + part
    return pl.lit(0, pl.Int64) if key is None else key


def _merged_by_columns(table: TableDefinition, frame: pl.DataFrame) -> pl.DataFrame:
    if not table.additive:
        return frame
    return frame.group_by(table.keys).agg(
        getattr(pl.col(c.name), c.merge)() for c in table.columns if c.merge != "key"
    )


def _merged_in_order(table: TableDefinition, frame: pl.DataFrame) -> pl.DataFrame:
    """Merge adjacent rows with the same key. `frame` must be sorted by that key."""
    key = frame.get_column(_KEY).to_numpy()
    first = np.flatnonzero(np.concatenate(([True], key[1:] != key[:-1])))
    if first.size == frame.height:
        return frame
    return frame[first].with_columns(
        pl.Series(c.name, REDUCE[c.merge].reduceat(frame.get_column(c.name).to_numpy(), first))
        for c in table.columns
        if c.merge != "key"
    )


class TableDigest(NamedTuple):
    """The number of rows in canonical form, and their digest as 64 hex digits."""

    rows: int
    digest: str


class TableHash:
    """Computes the digest of one table from its canonical pieces, in order."""

    def __init__(self, table: TableDefinition) -> None:
        self._table = table
        self._columns = [c for c in table.columns if not c.wall]
        self._hashes = {c.name: hashlib.sha256() for c in self._columns}
        self._runs: dict[str, tuple[str, int]] = {}
        self._rows = 0

    def update(self, piece: pl.DataFrame) -> None:
        """Add rows; pieces must continue the canonical order."""
        self._rows += piece.height
        for column in self._columns:
            values = piece.get_column(column.name)
            if column.dtype == "label":
                self._update_runs(column.name, values)
            else:
                self._hashes[column.name].update(_bytes(column, values))

    def _update_runs(self, name: str, words: pl.Series) -> None:
        """Hash strings by run length, since sorted tables have long runs.

        The last run stays open.
        """
        values, lengths = _runs(words)
        text, length = self._runs.get(name, ("", 0))
        if values[:1] == [text]:
            lengths[0] += length
        else:
            values = [text, *values]
            lengths = [length, *lengths]
        self._runs[name] = (values.pop(), lengths.pop())
        self._hashes[name].update(b"".join(map(_run_bytes, values, lengths)))

    def result(self) -> TableDigest:
        """Return the number of rows and the digest. Call this once, after the last piece."""
        for name, (text, length) in self._runs.items():
            self._hashes[name].update(_run_bytes(text, length))
        content = tuple(
            (c.name, c.dtype, c.first_values, self._hashes[c.name].digest()) for c in self._columns
        )
        return TableDigest(self._rows, digest("table", self._table.name, self._rows, content).hex())


def _runs(words: pl.Series) -> tuple[list[str], list[int]]:
    """Return the word and the length of each run of equal words."""
    if len(words) <= SMALL_ROWS:
        found = [(text, len(list(run))) for text, run in groupby(words.to_list())]
        return [text for text, _ in found], [length for _, length in found]
    runs = words.rle().struct.unnest()
    return runs["value"].to_list(), runs["len"].to_list()


@lru_cache(maxsize=1 << 14)
def _run_bytes(word: str, length: int) -> bytes:
    text = word.encode()
    return b"" if length == 0 else struct.pack("<qq", length, len(text)) + text


def _bytes(column: Column, values: pl.Series) -> bytes | memoryview:
    if column.dtype == "id":
        return "".join(values.to_list()).encode()  # 64 digits each
    words = "<u8" if column.dtype == "uint" else "<i8"
    codes = values.to_physical() if column.dtype == "enum" else values
    return np.ascontiguousarray(codes.to_numpy(), words).data


def digest_rows(table: TableDefinition, rows: pl.LazyFrame) -> TableDigest:
    """Digest rows in any order."""
    return digest_sorted(table, canonical(table, rows))


def digest_sorted(table: TableDefinition, frame: pl.DataFrame) -> TableDigest:
    """Digest rows that are in canonical form."""
    hasher = TableHash(table)
    hasher.update(frame)
    return hasher.result()


@cache
def digest_of_nothing(name: str) -> TableDigest:
    """Return the digest of a table without rows."""
    return TableHash(table_of(name)).result()


def replicate_digest(tables: Mapping[str, str]) -> str:
    """Return a replicate's digest from the digests of its tables, given by name."""
    left_out = {name for name in tables if name in TABLES and TABLES[name].supplementary}
    if "demand" not in tables:
        left_out -= {*DERIVED}  # Releases that recorded these tables had them in this digest.
    names = sorted(tables.keys() - left_out)
    return digest("replicate", tuple((name, tables[name]) for name in names)).hex()


def run_digest(replicates: Iterable[tuple[int, int, str]]) -> str:
    """Return a run's digest from the (point, replicate, digest) of its replicates."""
    return digest("run", tuple(sorted(replicates))).hex()
