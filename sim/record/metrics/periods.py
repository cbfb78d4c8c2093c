"""The part of a replicate from some second on, which names such as `throughput_after_5s` cover.

A period counts the requests that end in it, and the waiting ones that were offered in it.
"""

from __future__ import annotations

import re

import polars as pl

from sim.protocol.units import SECOND_NS
from sim.record.metrics.outcomes import Tables


def split_period(name: str) -> tuple[str, int]:
    """Return a metric's name for the whole run, and the first second of its period."""
    found = re.fullmatch(r"(.+)_after_([1-9]\d*)s(_.+|)", name)
    return (found[1] + found[3], int(found[2])) if found else (name, 0)


def later_rows(tables: Tables, first: int, ended_ns: int, name: str) -> pl.LazyFrame:
    """Return the rows of table `name` from second `first` on; all if it has no time column.

    Earlier blocks stay, because their commits show whether the chain has stalled. They lose their
    proposer, which leaves them out of the block latencies.
    """
    table = tables(name)
    if name == "blocks":
        is_later = pl.col("proposed_ns") >= first * SECOND_NS
        return table.with_columns(proposer=pl.when(is_later).then("proposer").otherwise(-1))
    if name == "waiting":
        return table.filter(pl.col("age_ns") <= ended_ns - first * SECOND_NS)
    return table.filter(pl.col("second") >= first) if "second" in table.collect_schema() else table
