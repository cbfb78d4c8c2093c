"""Detectors of attacks on the agents' service. Each returns the validators that it suspects.

A slow, lossy or broken link holds back a validator's votes as well as its batches and records, so
a lapse counts only as far as the validator's votes around that time do not explain it.
"""

from __future__ import annotations

from typing import Final

import polars as pl
from polars import col

from sim.analysis.hunt.logs import MISSING_S, VIEW, Logs, outliers

_TOLERANCE_S: Final = 0.05
"""Far more than a batch needs within a region, and a quarter of the default timeout for a relay."""
_CROSSINGS: Final = 3
"""How often a batch may suffer a link's delay, since TCP sends it in several flights."""
_RACING: Final = 1e-4
"""The share of reads that may overtake a write: four times the most at any host of `phase7`."""
_UNREPLICATED: Final = 0.2
"""The share of reads that may miss a write while some links are down. It is an assumption."""
_IS_CUT_OFF: Final = col("vote_delay_s") >= MISSING_S


def _with_vote_delays(logs: Logs, rows: pl.DataFrame) -> pl.DataFrame:
    """Add the delay of their votes, where it is known, to rows by `second` and `validator`."""
    if logs["validators"].is_empty():  # Only the main protocol logs the arrival of votes.
        return rows.with_columns(vote_delay_s=0.0)
    return rows.join(logs["links"], ["validator", "second"])


def _has_link_failures(logs: Logs) -> pl.Expr:
    """Return whether gateways failed to reach each other in a row's `second`, or next to it."""
    seconds = logs["link_failures"]["second"]
    return col("second").is_in([second + near for second in seconds for near in (-1, 0, 1)])


def _slow_senders(logs: Logs, role: str) -> pl.DataFrame:
    """Return the senders whose batches in `role` are late unusually often, barring partitions."""
    delays = logs["batch_delays"].filter(role=role).rename({"sender": "validator"})
    delays = _with_vote_delays(logs, delays.with_columns(usual_s=pl.median("median_s")))
    delays = delays.filter(~_IS_CUT_OFF)
    if not logs["validators"].is_empty():
        # A partition can cut off most of a relay's region, or the relays that a gateway uses.
        partitioned = logs["links"].filter(_IS_CUT_OFF, _has_link_failures(logs))
        delays = delays.join(partitioned, "second", "anti")
    allowed_s = _TOLERANCE_S + 2 * col("usual_s") + _CROSSINGS * col("vote_delay_s")
    return outliers(delays, col("batches") * (col("median_s") > allowed_s), chances=col("batches"))


def slow_relays(logs: Logs) -> pl.DataFrame:
    """Return who held other regions' batches long before the rest of its own region did."""
    return _slow_senders(logs, "relay")


def slow_gateways(logs: Logs) -> pl.DataFrame:
    """Return whose own batches reached most validators late, or never."""
    return _slow_senders(logs, "gateway")


def censors(logs: Logs) -> pl.DataFrame:
    """Return who left a batch that it had received out of a block with room for it.

    A block has room if, with the batch, it would not be the largest of the run in any respect.
    """
    omitted = logs["omissions"].rename({"transactions": "more", "size_bytes": "more_bytes"})
    room = logs["blocks"].select(
        *VIEW,
        "proposer",
        *(pl.max(name) - col(name) for name in ("batches", "transactions", "payload_bytes")),
    )
    # A twin has several blocks in one view.
    room = room.group_by(*VIEW, "proposer").min()
    fitting = omitted.join(room, [*VIEW, "proposer"]).filter(
        col("batches") > 0,
        col("transactions") >= col("more"),
        col("payload_bytes") >= col("more_bytes"),
    )
    overflows = logs["rejections"].filter(event="dropped", what="mempool").select(proposer="node")
    fitting = fitting.join(overflows, "proposer", "anti")
    return fitting.group_by(validator="proposer").agg(omissions=pl.len())


def lying_hosts(logs: Logs) -> pl.DataFrame:
    """Return whose registry host denied records, or served old versions, far more than others.

    Records are signed and versioned, so operators can count such responses by joining those that
    gateways received with the writes that were acknowledged before.
    """
    events = logs["registry"].group_by("second", validator="node")
    reads = events.agg(**{e: col("count").filter(event=e).sum() for e in ("read", "stale")})
    reads = _with_vote_delays(logs, reads)
    # A write does not reach the replicas to which its host has no link. A broken link shows in
    # missing votes, or in failed connections if it carries only the gateways' traffic.
    is_split = (_IS_CUT_OFF & (col("read") > 0)).any().over("second")
    is_split |= _has_link_failures(logs)
    # Such a replica keeps its old version after the link is back.
    was_split = (col("second") >= col("second").filter(col("is_split")).min()).fill_null(False)
    reads = reads.with_columns(is_split=is_split).with_columns(is_split=was_split)
    reads = reads.filter(~_IS_CUT_OFF)
    # Each period is judged as a whole, since a host serves too few reads in one second.
    periods = ((reads.filter(~col("is_split")), _RACING), (reads.filter("is_split"), _UNREPLICATED))
    return pl.concat(
        outliers(rows, col("stale"), chances=col("read")).filter(
            col("lapses") > share * col("chances")
        )
        for rows, share in periods
    )
