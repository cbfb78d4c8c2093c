"""The canonical order of tables, and the digests of tables, replicates and runs.

A table's digest covers its name, its columns, and its rows in canonical order: rows with the same
key are merged, and then sorted by every column. The digest therefore does not depend on part files,
on slices, or on the order in which rows were added. Wall-clock columns are left out. Each column is
hashed separately, so that a table can be hashed piece by piece.
"""

from __future__ import annotations

import hashlib
import struct
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cache, lru_cache
from itertools import groupby
from operator import add, call, itemgetter
from typing import Any, NamedTuple

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.protocol.types import digest
from sim.record.tables.definitions import TABLES, Column, TableDefinition, table_of

SMALL_ROWS = 4096
"""Up to this many rows, calling Polars takes longer than the work that it does on them."""
REDUCE = {"sum": np.add, "min": np.minimum, "max": np.maximum}
_MERGE: dict[str, Any] = {"sum": add, "min": min, "max": max, "key": min}


def canonical(table: TableDefinition, rows: pl.LazyFrame | pl.DataFrame) -> pl.DataFrame:
    """Return the rows in canonical form.

    NumPy finds the order, because a query costs Polars more than sorting a thousand rows.
    """
    frame = rows.select(table.names).collect() if isinstance(rows, pl.LazyFrame) else rows
    if tuple(frame.columns) != table.names:
        frame = frame.select(table.names)
    if frame.height < 2:
        return frame
    keys = [_ordinals(frame.get_column(name)) for name in table.keys]
    if frame.height > SMALL_ROWS:
        keys = _packed(keys)
    order = keys[0].argsort() if len(keys) == 1 else np.lexsort(keys[::-1])
    if not table.additive:
        return frame[order]
    in_order = np.array([key[order] for key in keys])
    first = np.flatnonzero(np.append(True, (in_order[:, 1:] != in_order[:, :-1]).any(axis=0)))
    merged = frame[order[first]]
    for place, column in enumerate(table.columns):
        if column.merge != "key" and first.size < frame.height:
            values = REDUCE[column.merge].reduceat(frame.to_series(place).to_numpy()[order], first)
            merged.replace_column(place, pl.Series(column.name, values))
    return merged


def canonical_rows(table: TableDefinition, rows: Iterable[Sequence[Any]]) -> list[Sequence[Any]]:
    """Return what `canonical` does, for a few rows that are not in a frame yet."""
    keys = [place for place, c in enumerate(table.columns) if c.name in table.keys]
    key_of = itemgetter(*keys)
    if table.additive:
        merges = [_MERGE[column.merge] for column in table.columns]
        merged: dict[Any, Sequence[Any]] = {}
        for row in rows:
            earlier = merged.get(key := key_of(row))
            merged[key] = row if earlier is None else list(map(call, merges, earlier, row))
        rows = merged.values()
    enums = [(place, c.values.index) for place, c in enumerate(table.columns) if c.values]

    def with_codes(row: Sequence[Any]) -> Any:
        values = list(row)
        for place, code_of in enums:
            values[place] = code_of(values[place])
        return key_of(values)

    return sorted(rows, key=with_codes if enums else key_of)


def _ordinals(values: pl.Series) -> NDArray[np.uint64]:
    """Return integers that sort as the values do. Python and UTF-8 sort strings alike."""
    if values.dtype == pl.String and len(values) <= SMALL_ROWS:
        words = values.to_list()
        ranks = {word: rank for rank, word in enumerate(sorted(set(words)))}
        return np.fromiter(map(ranks.__getitem__, words), np.uint64, len(words))
    if values.dtype == pl.String:
        values = values.cast(pl.Enum(values.unique().sort()))
    numbers = _integers(values)
    return numbers.astype(np.uint64) ^ np.uint64((numbers.dtype.kind == "i") << 63)


def _integers(values: pl.Series) -> NDArray[np.integer]:
    """Return a column of integers, or the codes of an enum."""
    return (values if values.dtype.is_integer() else values.to_physical()).to_numpy()


def _packed(keys: list[NDArray[np.uint64]]) -> list[NDArray[np.uint64]]:
    """Return as few keys as possible that sort like `keys`, the most significant first."""
    packed: list[NDArray[np.uint64]] = []
    free_bits = -1
    for key in keys:
        offsets = key - key.min()
        bits = int(offsets.max()).bit_length()
        if bits > free_bits:
            packed.append(offsets)
            free_bits = 64 - bits
        elif bits:
            packed[-1] = packed[-1] << np.uint64(bits) | offsets
            free_bits -= bits
    return packed


class TableDigest(NamedTuple):
    """The number of rows in canonical form, and their digest as 64 hex digits."""

    rows: int
    digest: str


class TableHash:
    """Computes the digest of one table from its canonical pieces, in order."""

    def __init__(self, table: TableDefinition) -> None:
        self._table = table
        self._columns = [c for c in table.columns if not c.wall]
        self._hashes = defaultdict[str, Any](hashlib.sha256)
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
                self._hashes[column.name].update(_encode_column(column, values))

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
        self._hashes[name].update(b"".join(map(_encode_repeated_word, values, lengths)))

    def result(self) -> TableDigest:
        """Return the number of rows and the digest. Call this once, after the last piece."""
        for name, (text, length) in self._runs.items():
            self._hashes[name].update(_encode_repeated_word(text, length))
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
def _encode_repeated_word(word: str, length: int) -> bytes:
    text = word.encode()
    return b"" if length == 0 else struct.pack("<qq", length, len(text)) + text


def _encode_column(column: Column, values: pl.Series) -> bytes | memoryview:
    """Return the bytes to hash for a column: hex ids, or 64-bit little-endian integers."""
    if column.dtype == "id":
        return "".join(values.to_list()).encode()  # 64 digits each
    words = "<u8" if column.dtype == "uint" else "<i8"
    return np.ascontiguousarray(_integers(values), words).data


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


def replicate_digest(tables: Mapping[str, str], also: Collection[str] = ()) -> str:
    """Return a replicate's digest from the digests of its tables, given by name.

    Supplementary tables are left out, unless `also` names them.
    """
    left_out = {name for name in tables if name in TABLES and TABLES[name].supplementary}
    names = sorted(tables.keys() - left_out.difference(also))
    return digest("replicate", tuple((name, tables[name]) for name in names)).hex()


def run_digest(replicates: Iterable[tuple[int, int, str]]) -> str:
    """Return a run's digest from the (point, replicate, digest) of its replicates."""
    return digest("run", tuple(sorted(replicates))).hex()
