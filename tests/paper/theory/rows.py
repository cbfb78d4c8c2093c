"""The frame in which comparisons with theory are returned, and the rule by which they agree."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import polars as pl

SIGMAS = 4.5
"""A value agrees within this many standard errors. One in 150,000 lies further off by chance."""
PART_NAMES = {
    "waits": "waits at CPUs and links",
    "gateways": "waits at gateways",
    "delays (ms)": "delays between regions",
    "delays, cut": "delay with a truncated tail",
    "races": "races between two branches",
    "delays a block": "message delays per block",
    "messages a block": "messages per block",
    "clique (1/mu)": "HotStuff as a queue",
    "registry: refused": "registry: refused requests",
    "registry: quorum": "registry: wait for a quorum",
    "registry: hottest": "registry: fullest shard",
}
"""The values of the column `part`, in plain words."""
COLUMNS = {
    "part": pl.String,
    "case": pl.String,
    "x": pl.Float64,
    "expected": pl.Float64,
    "found": pl.Float64,
    "error": pl.Float64,
    "slack": pl.Float64,
    "n": pl.Int64,
}


class ComparedValue(NamedTuple):
    """A value that was found beside the expected one, both in the unit that `part` names.

    `x` is the varied quantity. `error` is the standard error of `found`, or 0 if nothing is
    random. `slack` is a known difference, which is explained where the row is made. `n` counts the
    draws, jobs or trials.
    """

    part: str
    case: str
    x: float
    expected: float
    found: float
    error: float
    n: int
    slack: float = 0.0


def frame(rows: Iterable[ComparedValue]) -> pl.DataFrame:
    """Return the rows as a frame, in their order."""
    return pl.DataFrame([row._asdict() for row in rows], schema=COLUMNS)


def judged(data: pl.DataFrame) -> pl.DataFrame:
    """Add `off`, the distance in standard errors (0 without error), and `holds`."""
    apart = (pl.col("found") - pl.col("expected")).abs()
    random = pl.col("error") > 0
    return data.with_columns(
        off=pl.when(random)
        .then((pl.col("found") - pl.col("expected")) / pl.col("error"))
        .otherwise(0.0),
        holds=apart <= SIGMAS * pl.col("error") + pl.col("slack"),
    )


def table(*frames: pl.DataFrame) -> pl.DataFrame:
    """Return one row per kind of comparison: its cases, how many agree, and the furthest off.

    `band` is the widest band of agreement, in per cent of the expected value.
    """
    band = (SIGMAS * pl.col("error") + pl.col("slack")) / pl.col("expected").abs() * 100
    return (
        judged(pl.concat(frames))
        .group_by("part", maintain_order=True)
        .agg(
            cases=pl.len(),
            hold=pl.col("holds").sum(),
            furthest=pl.col("off").abs().max().round(2),
            band=band.max().round(2),
        )
    )


def validation_table(data: pl.DataFrame) -> pl.DataFrame:
    """Return `table` with the names that the evidence page and the notebook use.

    A value agrees if it is within 4.5 standard errors of the expected value, plus a stated slack.
    `furthest_standard_errors` is the largest deviation. `tolerance_percent` is the widest tolerance
    band as a share of the expected value, which shows how tight the comparison is.
    """
    names = {"hold": "agree", "furthest": "furthest_standard_errors", "band": "tolerance_percent"}
    return table(data).rename(names).with_columns(pl.col("part").replace(PART_NAMES))
