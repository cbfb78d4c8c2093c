"""Compare two runs by the digests of their tables, and a run's files with its manifest."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from itertools import count, zip_longest
from typing import Any

import polars as pl

from sim.record.folder.runs import Run, RunError
from sim.record.tables.definitions import table_of
from sim.record.tables.digests import TableDigest, digest_rows

_PIECE = 1 << 18
UNREADABLE = "unreadable"
"""Stands for the digest of a file that can no longer be read as Parquet."""


@dataclass(frozen=True, slots=True)
class TableDifference:
    """A table of one replicate that differs. `row` counts from 0 in canonical order.

    A digest is None if that run has no such table, and `left_row` or `right_row` is None if that
    table has ended. `row` is None if the stored rows are equal, which means that a file changed
    after the run.
    """

    point: int
    replicate: int
    table: str
    left_digest: str | None
    right_digest: str | None
    row: int | None = None
    left_row: Mapping[str, Any] | None = None
    right_row: Mapping[str, Any] | None = None

    def __str__(self) -> str:
        place = f"point {self.point}, replicate {self.replicate}, table {self.table!r}"
        if self.left_digest is None or self.right_digest is None:
            return f"{place}: only in the {'right' if self.left_digest is None else 'left'} run"
        if self.right_digest == UNREADABLE:
            return f"{place}: the file cannot be read"
        if self.row is None:
            return f"{place}: the digests differ, but the stored rows do not"
        return f"{place}, row {self.row}: {_row_text(self.left_row)} != {_row_text(self.right_row)}"


def _row_text(row: Mapping[str, Any] | None) -> str:
    return "no row" if row is None else ", ".join(f"{k}={v}" for k, v in row.items())


def compare_digests(left: Run, right: Run) -> list[TableDifference]:
    """Return the tables that differ, by point, replicate and name; empty for equal runs.

    Runs of different detail differ in the tables that one of them does not keep. A supplementary
    table is compared only if both runs have it, as in the digest of their replicates.
    """
    ours = left.digests()
    theirs = right.digests()
    differences = []
    for place in sorted(ours.keys() | theirs.keys()):
        a, b = ours.get(place), theirs.get(place)
        if a != b and ((a and b) or not table_of(place[-1]).supplementary):
            found = _first_difference(left, right, *place) if a and b else (None, None, None)
            digests = a and a.digest, b and b.digest
            differences.append(TableDifference(*place, *digests, *found))
    return differences


def _rows(run: Run, point: int, replicate: int, name: str) -> Iterator[dict[str, Any]]:
    """Yield rows in stored, hence canonical, order, without wall-clock columns."""
    table = table_of(name)
    names = [column.name for column in table.columns if not column.wall]
    frame = run.table(name, point=point, replicate=replicate).select(names)
    for start in count(0, _PIECE):
        piece = frame.slice(start, _PIECE).collect()
        yield from piece.iter_rows(named=True)
        if piece.height < _PIECE:
            return


def _first_difference(
    left: Run, right: Run, point: int, replicate: int, name: str
) -> tuple[int, Any, Any] | tuple[None, None, None]:
    """Return the index of the first differing row and each run's row, or three Nones."""
    pairs = zip_longest(_rows(left, point, replicate, name), _rows(right, point, replicate, name))
    with suppress(RunError):  # `check_digests` reports a file that is gone
        for number, (a, b) in enumerate(pairs):
            if a != b:
                return number, a, b
    return None, None, None


def damaged_tables(
    run: Run, point: int, replicate: int, stated: Mapping[str, TableDigest]
) -> list[TableDifference]:
    """Return the tables of a replicate whose files are unreadable or have another digest."""
    wrong = []
    for name, digest in stated.items():
        table = table_of(name)
        try:
            rows = run.table(name, point=point, replicate=replicate).select(table.names)
            found = digest_rows(table, rows)
        except (OSError, RunError, pl.exceptions.PolarsError):
            found = TableDigest(0, UNREADABLE)
        if found != digest:
            wrong.append(TableDifference(point, replicate, name, digest.digest, found.digest))
    return wrong


def check_digests(run: Run) -> list[TableDifference]:
    """Return the tables whose files do not have the digest in the manifest."""
    by_place: dict[tuple[int, int], dict[str, TableDigest]] = {}
    for (point, replicate, name), stated in run.digests().items():
        by_place.setdefault((point, replicate), {})[name] = stated
    return [
        difference
        for (point, replicate), tables in by_place.items()
        for difference in damaged_tables(run, point, replicate, tables)
    ]
