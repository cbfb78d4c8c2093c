"""Atomic writes of text, JSON, frames and tables.

A file is written under a temporary name, synced and renamed, so it is complete or not there. Tables
are sorted piece by piece, in bounded memory.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Literal, NamedTuple

import polars as pl

from sim.record.digests import TableDigest, TableHash, canonical
from sim.record.tables import Column, Table

PIECE_ROWS = 1 << 18
"""Most rows that are sorted at once: about 25 MB for the widest table."""


def sync_folder(folder: Path) -> None:
    """Make renames in a folder durable; Windows has no means to, and goes without."""
    if sys.platform == "win32":
        return
    handle = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


@contextmanager
def whole_file(path: Path) -> Iterator[Path]:
    """Yield a temporary file to write; it takes the place of `path` if that succeeds."""
    temporary = path.with_name(f".{path.name}.tmp")
    try:
        yield temporary
        with temporary.open("rb+") as handle:
            os.fsync(handle.fileno())
        os.replace(temporary, path)
        sync_folder(path.parent)
    except Exception:  # Polars reports a full disk as its own kind of error
        temporary.unlink(missing_ok=True)
        raise


def write_text(path: Path, text: str) -> None:
    """Write a text file whole or not at all; replaces what was there."""
    with whole_file(path) as temporary:
        temporary.write_text(text, encoding="utf-8", newline="\n")


def write_json(path: Path, value: Any) -> None:
    """Write JSON with sorted keys, whole or not at all."""
    write_text(path, json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False) + "\n")


def write_frame(path: Path, frame: pl.DataFrame, codec: Literal["zstd", "lz4"] = "zstd") -> None:
    """Write a Parquet file whole or not at all. lz4 is quicker, for files that do not stay."""
    with whole_file(path) as temporary:
        frame.write_parquet(temporary, compression=codec, statistics=True)


def _lead(table: Table) -> Column:
    """Return the column by which a table is sorted first."""
    return next(column for column in table.columns if not column.wall)


class TablePart(NamedTuple):
    """Some rows in a file or in memory, with the range of their first column; 0 to 0 for words."""

    low: int
    high: int
    height: int
    source: Path | pl.DataFrame

    @classmethod
    def of(cls, table: Table, frame: pl.DataFrame, path: Path | None = None) -> TablePart:
        lead: Any = frame.get_column(_lead(table).name)
        low, high = (lead.min(), lead.max()) if lead.dtype.is_integer() else (0, 0)
        return cls(low, high, frame.height, path or frame)

    def rows(self) -> pl.LazyFrame:
        source = self.source
        return pl.scan_parquet(source, glob=False) if isinstance(source, Path) else source.lazy()


def _stretches(table: Table, parts: Sequence[TablePart], most: int) -> Iterator[pl.LazyFrame]:
    """Yield all rows in ascending ranges of the first column, each from the parts that meet it.

    Rows come roughly in order of time, so a part is read about twice, however many there are.
    """
    lead, met, height = _lead(table), list[TablePart](), 0
    after = pl.lit(value=True)
    for part in sorted(parts, key=lambda part: part.low):
        if met and height + part.height > most and part.low > met[-1].low:
            before = pl.col(lead.name) < pl.lit(part.low, lead.storage)
            yield pl.concat([each.rows() for each in met]).filter(after, before)
            met, height, after = [each for each in met if each.high >= part.low], 0, ~before
        met.append(part)
        height += part.height
    yield pl.concat([each.rows() for each in met]).filter(after)


def canonical_pieces(
    table: Table, rows: pl.LazyFrame, piece_rows: int = PIECE_ROWS
) -> Iterator[pl.DataFrame]:
    """Yield the canonical table in order, at most about `piece_rows` source rows at once.

    The range of the first column is halved until a piece fits; rows that share its value stay
    together, however many they are.
    """
    lead = _lead(table)
    if lead.dtype not in ("int", "uint"):
        yield canonical(table, rows)
        return
    name = pl.col(lead.name)
    low, high, total = rows.select(low=name.min(), high=name.max(), total=pl.len()).collect().row(0)
    pending = [(low, high, total)] if total else []
    while pending:
        low, high, total = pending.pop()
        inside = rows.filter(name.is_between(pl.lit(low, lead.storage), pl.lit(high, lead.storage)))
        if total <= piece_rows or low == high:
            if total:
                yield canonical(table, inside)
            continue
        middle = low + (high - low) // 2
        below = inside.filter(name <= pl.lit(middle, lead.storage)).select(pl.len())
        count = int(below.collect().item())
        pending.append((middle + 1, high, total - count))
        pending.append((low, middle, count))


def write_table(
    path: Path, table: Table, parts: Sequence[TablePart], piece_rows: int = PIECE_ROWS
) -> TableDigest:
    """Write rows in canonical order and return their digest.

    `path` becomes one Parquet file, or a folder of them where the table took several pieces;
    either way it appears at once, whole. Nothing is written for a table without rows.
    """
    hasher = TableHash(table)
    staging = path.with_name(f".{path.name}.staging")
    shutil.rmtree(staging, ignore_errors=True)
    staging.mkdir()
    try:
        stretches = _stretches(table, parts, piece_rows)
        pieces = (each for rows in stretches for each in canonical_pieces(table, rows, piece_rows))
        for number, piece in enumerate(pieces):
            if piece.is_empty():
                continue
            hasher.update(piece)
            write_frame(staging / f"{number:06d}.parquet", piece)
        written = sorted(staging.iterdir())
        if len(written) == 1:
            os.replace(written[0], path)
        elif written:
            os.replace(staging, path)
        if written:
            sync_folder(path.parent)
    finally:
        shutil.rmtree(staging, ignore_errors=True)
    return hasher.result()
