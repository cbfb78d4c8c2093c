"""Find the Parquet files of a stored table, and check them against its recorded row count.

A small file is decoded whole, and of a large one only the footer is read. Digests are compared only
where row counts do not tell the replicates apart. `creto-sim verify` checks all contents.
"""

from __future__ import annotations

import os
import re
from collections.abc import Container, Sequence
from functools import lru_cache
from pathlib import Path

import polars as pl

from sim.record.folder.errors import DamagedRun
from sim.record.tables.definitions import TableDefinition
from sim.record.tables.digests import digest_sorted

_DECODED_BYTES = 1 << 20
_ADVICE = (
    "Copy the run again, or rerun it. Other tables are still readable, as are other replicates "
    "(select one with point= and replicate=). `creto-sim verify` lists the damaged tables"
)


def short_name(path: Path) -> str:
    """Return the path of a run's file, from the name of the run's folder on."""
    levels = next((n for n, each in enumerate(path.parents) if _is_run(each)), 1)
    return "/".join(path.parts[-levels - 2 :])


def _is_run(folder: Path) -> bool:
    return os.path.isfile(folder / "manifest.json")


def scan_table(path: Path, columns: Sequence[str], rows: int | None) -> pl.LazyFrame:
    """Return the table in a Parquet file, or in a folder of numbered part files, lazily.

    Files with other names, such as the copies that macOS and sync tools leave, are ignored. Raises
    DamagedRun if a file is missing or damaged, or if the table does not have `rows` rows.
    """
    files = _part_files(path) if path.is_dir() else [path]
    found = sum(_row_count(file, columns) for file in files)
    if rows is not None and found != rows:
        cause = "it has been replaced"
        if path.is_dir() and found < rows:
            cause = f"{_part_name(path, len(files))} is missing, or a part file has been replaced"
        elif path.is_dir():
            cause = f"{files[-1].name} is a duplicate, or a part file has been replaced"
        raise DamagedRun(
            f"{short_name(path)}: has {found:,} rows, but the run recorded {rows:,}; {cause}. "
            + _ADVICE
        )
    return pl.concat([pl.scan_parquet(file, glob=False) for file in files])


def check_not_swapped(
    path: Path, table: TableDefinition, rows: pl.LazyFrame, others: Container[str]
) -> None:
    """Raise DamagedRun if a table has one of the digests of other replicates."""
    if digest_sorted(table, rows.collect()).digest in others:
        raise DamagedRun(f"{short_name(path)}: this file belongs to another replicate. {_ADVICE}")


def _part_name(folder: Path, number: int) -> str:
    return f"{folder.stem}.{number:06d}.parquet"


def _part_files(folder: Path) -> list[Path]:
    """Return the part files in order. A name is a number, which the table's name may precede."""
    pattern = rf"(?:{re.escape(folder.stem)}\.)?([0-9]{{6}})\.parquet"
    matches = (re.fullmatch(pattern, name) for name in sorted(os.listdir(folder)))
    numbered = {int(each[1]): folder / each[0] for each in matches if each}
    return [numbered.get(n, folder / _part_name(folder, n)) for n in range(len(numbered) or 1)]


def _row_count(file: Path, columns: Sequence[str]) -> int:
    """Return a Parquet file's row count. Raises DamagedRun if it is bad or lacks `columns`."""
    try:
        status = file.stat()
        rows, names = _footer(os.path.abspath(file), status.st_size, status.st_ctime_ns)
    except FileNotFoundError:
        raise DamagedRun(f"{short_name(file)}: this file is missing. {_ADVICE}") from None
    except pl.exceptions.PolarsError:
        raise DamagedRun(f"{short_name(file)}: not a complete Parquet file. {_ADVICE}") from None
    if not names.issuperset(columns):
        raise DamagedRun(f"{short_name(file)}: this file contains a different table. {_ADVICE}")
    return rows


@lru_cache(maxsize=4096)
def _footer(file: str, size: int, _changed_ns: int) -> tuple[int, frozenset[str]]:
    """Return a file's row count and column names. They are cached until the file changes."""
    scan = pl.scan_parquet(file, glob=False)
    if size <= _DECODED_BYTES:
        frame = scan.collect(engine="in-memory")
        return frame.height, frozenset(frame.columns)
    return scan.select(pl.len()).collect().item(), frozenset(scan.collect_schema())
