"""Sort a large table into canonical order in bounded memory.

The input is the table's parts, which hold rows in the order of their arrival. The output is its
pieces, which hold consecutive ranges of the sorted table. Rows arrive roughly in order of time, so
the first pieces can be written while the run is still going.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import polars as pl

from sim.record.folder.store import sync_folder, write_frame
from sim.record.tables.definitions import Column, TableDefinition
from sim.record.tables.digests import TableDigest, TableHash, canonical

PIECE_ROWS = 1 << 18
"""The largest number of rows that are sorted at once: about 25 MB for the widest table."""
_BELOW_ALL = -(1 << 64)
_ABOVE_ALL = 1 << 64


def _lead(table: TableDefinition) -> Column:
    """Return the column by which a table is sorted first."""
    return next(column for column in table.columns if not column.wall)


class TablePart(NamedTuple):
    """A batch of unsorted rows, in a file or in memory.

    `low` and `high` are the extremes of the first column, or both 0 if it is text. `height` is the
    number of rows.
    """

    low: int
    high: int
    height: int
    source: Path | pl.DataFrame

    @classmethod
    def of(cls, table: TableDefinition, frame: pl.DataFrame, path: Path | None = None) -> TablePart:
        """Return a part with the range of its first sort column; `path` replaces the frame."""
        lead: Any = frame.get_column(_lead(table).name)
        low, high = (lead.min(), lead.max()) if lead.dtype.is_integer() else (0, 0)
        return cls(low, high, frame.height, path or frame)

    def rows(self) -> pl.LazyFrame:
        source = self.source
        return pl.scan_parquet(source, glob=False) if isinstance(source, Path) else source.lazy()


class SortRange(NamedTuple):
    """A range of the first column, with `end` excluded, and the parts that overlap it."""

    begin: int
    end: int
    parts: list[TablePart]

    def rows(self, table: TableDefinition) -> pl.LazyFrame:
        """Return the parts' rows whose first sort column is in [begin, end), unsorted."""
        lead = _lead(table)
        rows = pl.concat([part.rows() for part in self.parts])
        if self.begin != _BELOW_ALL:
            rows = rows.filter(pl.col(lead.name) >= pl.lit(self.begin, lead.storage))
        if self.end != _ABOVE_ALL:
            rows = rows.filter(pl.col(lead.name) < pl.lit(self.end, lead.storage))
        return rows


def _ranges(parts: Sequence[TablePart], begin: int, most: int) -> Iterator[SortRange]:
    """Yield ascending ranges that cover all rows from `begin` on, with about `most` rows each.

    Each part is read about twice, however many parts there are.
    """
    met = list[TablePart]()
    height = 0
    for part in sorted((each for each in parts if each.high >= begin), key=lambda each: each.low):
        if height and height + part.height > most and part.low > met[-1].low:
            yield SortRange(begin, part.low, met)
            met = [each for each in met if each.high >= part.low]
            height = 0
            begin = part.low
        met.append(part)
        height += part.height if part.low >= begin else 0
    yield SortRange(begin, _ABOVE_ALL, met)


def canonical_pieces(
    table: TableDefinition, rows: pl.LazyFrame, piece_rows: int = PIECE_ROWS
) -> Iterator[pl.DataFrame]:
    """Yield the sorted table in pieces, each made from at most about `piece_rows` input rows.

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


class TableWriter:
    """Sorts batches of rows (parts) into consecutive Parquet files (pieces) of one table.

    The files stay in the folder `staging` until `finish` is called.
    """

    def __init__(self, table: TableDefinition, staging: Path, piece_rows: int = PIECE_ROWS) -> None:
        self._table = table
        self._staging = staging
        self._piece_rows = piece_rows
        self.parts: list[TablePart] = []
        self._in_order = True
        """False once a part has arrived out of order; nothing is then written before the end."""
        self._start_over()

    def _start_over(self) -> None:
        """Reset the hash and the write position, as if no row had been written."""
        self._hash = TableHash(self._table)
        self._pieces = 0
        self._written = _BELOW_ALL
        """All rows whose first column is below this value have been written."""

    def add(self, part: TablePart) -> None:
        """Add a batch of unsorted rows to the table.

        If some of them sort before the end of the output that is already written, delete that
        output. `finish` then sorts and writes the whole table.
        """
        self.parts.append(part)
        if part.low < self._written:
            self._in_order = False
            shutil.rmtree(self._staging)
            self._start_over()

    def take_back(self) -> list[TablePart]:
        """Remove all parts and return them, and delete the output that is already written."""
        parts = self.parts
        self.parts = []
        if self._pieces:
            shutil.rmtree(self._staging)
        self._start_over()
        return parts

    def write_ahead(self) -> None:
        """Write the next range of sorted rows during the run, if no more rows are expected in it.

        That is assumed once the range is full and the two newest parts begin after it.
        """
        if self._in_order:
            due = next(_ranges(self.parts, self._written, self._piece_rows))
            if all(due.end <= part.low for part in self.parts[-2:]):
                self._write_due_rows(due)

    def _write_due_rows(self, due: SortRange) -> None:
        """Sort, hash and stage a range of rows. On an error, discard all staged output."""
        self._staging.mkdir(exist_ok=True)
        try:
            for piece in canonical_pieces(self._table, due.rows(self._table), self._piece_rows):
                self._hash.update(piece)
                # With this name, the glob `**/TABLE.*parquet` finds a table as a file or in pieces.
                name = f"{self._table.name}.{self._pieces:06d}.parquet"
                write_frame(self._staging / name, piece)
                self._pieces += 1
        except BaseException:
            shutil.rmtree(self._staging, ignore_errors=True)
            self._start_over()
            raise
        self._written = due.end

    def finish(self, path: Path) -> TableDigest:
        """Write the remaining rows and return the digest of the table. Call this last.

        `path` becomes one Parquet file, or a folder of them where the table took several pieces;
        either way it appears atomically. Nothing is written for a table without rows.
        """
        parts = self.parts
        self.parts = []
        if parts:
            for due in _ranges(parts, self._written, self._piece_rows):
                self._write_due_rows(due)
            os.replace(self._staging if self._pieces > 1 else next(self._staging.iterdir()), path)
            sync_folder(path.parent)
        return self._hash.result()
