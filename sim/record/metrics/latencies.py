"""Read a replicate's latencies as finely as it has recorded them.

The table `fine_latency` repeats the latencies of the histogram tables. In large runs it has no
seconds and no regions. It therefore stands in for a selection of a histogram table only if the same
selection of it counts as many latencies.
"""

from __future__ import annotations

import polars as pl

from sim.record.metrics.histogram import LatencyHistogram, edges_of, share_within
from sim.record.metrics.outcomes import Tables, few, known_rows
from sim.record.metrics.unfinished import block_latencies

_RANGE = ("least_ns", "most_ns")


def latency_histogram(tables: Tables, table: str, *conditions: pl.Expr) -> LatencyHistogram:
    """Return the latencies in the rows of a histogram table that meet all conditions."""
    return _histogram(_finest_rows(tables, table, conditions))


def latencies_of_kind(tables: Tables, table: str, kind: str) -> LatencyHistogram:
    """Return the latencies of one kind in a histogram table, which may also be `block`."""
    if kind == "block" and (ended := block_latencies(tables)):
        return LatencyHistogram.of_values(ended)
    return latency_histogram(tables, table, pl.col("kind") == kind)


def refined(
    coarse: LatencyHistogram, tables: Tables, table: str, *conditions: pl.Expr
) -> LatencyHistogram:
    """Return `latency_histogram` to a caller that has summed the same rows as `coarse`."""
    if not coarse.total:
        return coarse
    fine = _histogram(_fine_rows(tables, table, conditions))
    return fine if fine.total == coarse.total else coarse


def timeliness_by_second(tables: Tables, deadline_ns: int, *conditions: pl.Expr) -> pl.DataFrame:
    """Return the rows of `latency` that meet all conditions, with the number `in_time` in each.

    The other columns are `second`, `least_ns`, `most_ns` and `count`. A bucket that holds the
    deadline is divided in proportion.
    """
    rows = _finest_rows(tables, "latency", (*conditions, pl.col("second") >= 0), "second")
    shares = share_within(rows["least_ns"].to_numpy(), rows["most_ns"].to_numpy(), deadline_ns)
    return rows.with_columns(in_time=pl.col("count") * pl.Series(shares))


def _finest_rows(
    tables: Tables, table: str, conditions: tuple[pl.Expr, ...], *keys: str
) -> pl.DataFrame:
    """Return the counts by `keys` and range, in ascending order of the ranges."""
    sums = tables(table).filter(True, *conditions).group_by(*keys, "bucket").agg(pl.sum("count"))
    coarse = sums.collect(engine="streaming").sort("bucket", *keys)
    if coarse.height:
        fine = _fine_rows(tables, table, conditions, *keys)
        if fine["count"].sum() == coarse["count"].sum():
            return fine
    least_ns, most_ns = edges_of(coarse["bucket"].to_numpy())
    return coarse.select(*keys, "count", least_ns=pl.Series(least_ns), most_ns=pl.Series(most_ns))


def _fine_rows(
    tables: Tables, table: str, conditions: tuple[pl.Expr, ...], *keys: str
) -> pl.DataFrame:
    rows = known_rows(tables, "fine_latency").filter(*conditions, histogram=table)
    return few(rows.group_by(*keys, *_RANGE).agg(pl.sum("count")).sort("least_ns", *keys))


def _histogram(rows: pl.DataFrame) -> LatencyHistogram:
    rows = rows.filter(pl.col("count") > 0)
    return LatencyHistogram(*(rows[name].to_numpy() for name in (*_RANGE, "count")))
