"""Detect a forked process in which Polars would hang.

A fork copies Polars' thread pool without its threads. If the parent process had used Polars, the
first query in the child waits for those threads for ever.
"""

from __future__ import annotations

import io
import os
import threading
from pathlib import Path

import polars as pl

_PROBE_S = 5.0
"""How long to wait for a query that takes a few milliseconds where Polars works."""
_FORKED_WITHOUT_EXEC = 0x40
"""The flag PF_FORKNOEXEC in field 9 of Linux's /proc/PID/stat."""
_IMPORTED_BY = os.getpid()
_works_in: int | None = None
"""The id of the process in which Polars' threads run, once that is known."""


def refuse_broken_fork() -> None:
    """Raise RuntimeError, with the remedy, if this process was forked after Polars was used."""
    global _works_in
    if _works_in is None:
        _works_in = os.getpid() if not _is_forked() or _polars_answers() else os.getppid()
    if _works_in != os.getpid():
        raise RuntimeError(
            "this process was forked from one that had already used Polars, so a run would hang "
            "here. Use sim.run_study to run in parallel, or start your processes with "
            'multiprocessing.get_context("spawn")'
        )


def _is_forked() -> bool:
    """Return whether this process was forked without a subsequent `exec`."""
    try:
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        fields = []
    return os.getpid() != _IMPORTED_BY or bool(fields and int(fields[6]) & _FORKED_WITHOUT_EXEC)


def _polars_answers() -> bool:
    """Return whether a small Polars query finishes within `_PROBE_S` instead of hanging."""

    def query() -> None:
        rows = pl.LazyFrame().select(n=pl.int_range(4)).group_by("n").len().sort("n").collect()
        rows.write_parquet(io.BytesIO())

    thread = threading.Thread(target=query, name="polars-probe", daemon=True)
    thread.start()
    thread.join(_PROBE_S)
    return not thread.is_alive()
