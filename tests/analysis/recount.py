"""The headline figures of a run, computed anew from its raw tables with nothing but Polars.

None of the product's own functions takes part, so a slip there shows as a difference.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator
from functools import partial
from typing import Any

import numpy as np
import polars as pl

Read = Callable[[str], pl.DataFrame]


def recount(
    read: Read, *, halted: bool = False, stalled: bool = False, bounds: Container[str] = ()
) -> dict[str, int | None]:
    """Return the headline figures of one replicate; `read` returns a table by name.

    `halted`: whether the chain can never commit again, which the tables do not tell.
    `stalled`: whether it had stopped committing at the end of the run, but may resume.
    `bounds`: the figures that are lower bounds, for which every recorded age counts.
    """
    blocks, traffic = read("blocks"), read("traffic")
    ended = read("ending")["time_ns"][0]
    chain = blocks.filter(pl.col("status") == "committed")
    agents = traffic.filter(pl.col("lane") == "agents")
    consensus = traffic.filter(lane="consensus")
    consensus = pl.concat(
        [consensus.filter(outcome="delivered"), consensus.filter(reason="duplicate")]
    )
    committed_again = read("duplicates").filter(kind="transaction")["count"].sum()

    def count(kind: str, outcome: str) -> int:
        rows = agents.filter(pl.col("kind") == kind, pl.col("outcome") == outcome)
        return int(rows["messages"].sum())

    found: dict[str, int | None] = {
        "blocks_committed": chain.height,
        "transactions_committed": chain["transactions"].sum() - committed_again,
        "longest_commit_gap_ns": _gap(chain["committed_ns"], ended),
        "forks": read("forks").filter(pl.col("event") == "forked")["parent"].n_unique(),
        "timeouts": read("rounds")
        .filter(pl.col("reason") == "timeout")
        .select(pl.struct("epoch", "view").n_unique())
        .item(),
        "stake_slashed": read("slashes")
        .filter(pl.col("block").is_in(chain["block"].to_list()))["burned"]
        .sum(),
        "consensus_messages": consensus["messages"].sum(),
        "consensus_bytes": consensus["bytes"].sum(),
        "lookups": read("lookups")["lookups"].sum(),
    }
    for kind, name, share in (
        ("message", "messages", "delivery_share_ppm"),
        ("transaction", "transactions", "commit_share_ppm"),
    ):
        offered, done = count(kind, "offered"), count(kind, "delivered")
        found[f"{name}_offered"] = offered
        found[f"{name}_pending"] = offered - done - count(kind, "dropped")
        part = done if kind == "message" else found["transactions_committed"]
        found[share] = part * 1_000_000 // offered if offered else None
    found["messages_delivered"] = count("message", "delivered")
    return found | _percentiles(read, chain, agents, ended, halted, stalled, bounds)


def _percentiles(
    read: Read,
    chain: pl.DataFrame,
    agents: pl.DataFrame,
    ended: int,
    halted: bool,
    stalled: bool,
    bounds: Container[str],
) -> dict[str, int | None]:
    """A stall may end just after the run, so its lower bounds use only the current ages."""
    times = pl.concat([pl.Series([0]), chain["committed_ns"].sort()])
    gaps, waited = times.diff().drop_nulls().sort(), ended - int(times[-1])
    if halted:
        # A halt begins with the last commit on any branch.
        waited = ended - max([0, *read("blocks")["committed_ns"]])
    latencies = _latencies(read, chain, agents, ended, halted)
    found: dict[str, int | None] = {}
    for name, (ends, open_ones, known) in latencies.items():
        for p, q in (("p50", 0.5), ("p99", 0.99)):
            figure = f"{name}_{p}_ns"
            found[figure] = quantile(ends, open_ones, q)
            if figure in bounds and stalled and name == "commit_latency":
                found[figure] = _if_all_ended(ends, known, q)
            elif figure in bounds and known.height:
                found[figure] = max(found[figure] or 0, _if_all_ended(ends, known, q))
    if not (chain["quorum_committed_ns"] >= 0).any():
        # A block's latency ends when a quorum has committed it, which after a fork may be never.
        found |= {"block_latency_p50_ns": None, "block_latency_p99_ns": None}
    elif halted or stalled:
        # It stands still, and owes a block for so much of the run.
        for name, share in (("block_latency_p50_ns", 0.5), ("block_latency_p99_ns", 0.01)):
            waits = pl.Series([waited, *gaps.filter(gaps > 10 * gaps[len(gaps) // 2]).reverse()])
            for wait in waits.filter(waits.cum_sum() > share * ended).head(1):
                if halted:
                    found[name] = max(found[name] or 0, min(wait, waited))
                else:
                    found[name] = _if_all_ended(*latencies["block_latency"][:2], 1 - share)
    return found


def _gap(committed_ns: pl.Series, ended_ns: int) -> int:
    times = pl.concat([pl.Series([0]), committed_ns.sort(), pl.Series([ended_ns])])
    return int(times.diff().max())  # type: ignore[arg-type]


def _latencies(
    read: Read, chain: pl.DataFrame, agents: pl.DataFrame, ended: int, halted: bool
) -> dict[str, tuple[pl.DataFrame, ...]]:
    """Return by latency what ended, the ages of what had not, and those as recorded (time, n)."""
    none = pl.DataFrame(schema={"time": pl.Int64, "n": pl.Int64})
    fine = read("fine_latency").filter(histogram="latency")
    _check_buckets(fine, read("latency").filter(pl.col("kind") != "block"))
    edges = fine.select("kind", n="count", time="most_ns")
    had = chain.filter(pl.col("quorum_committed_ns") >= 0)
    came = dict(had.select("height", "quorum_committed_ns").iter_rows())
    proposed = [
        (came.get(height), at)
        for height, at, status in read("blocks")
        .select("height", "proposed_ns", "status")
        .iter_rows()
        if status == "committed" or (status != "tail" and came.get(height) != at)
    ]
    done = pl.DataFrame({"taken": [end - at for end, at in proposed if end and end >= at]})
    blocks = done.select(time=pl.col("taken").cast(pl.Int64), n=pl.lit(1, pl.Int64))
    waits = [(ended - at, 1) for end, at in proposed if end is None]
    rows = partial(pl.DataFrame, schema=none.schema, orient="row")
    found = {"block_latency": (blocks, rows(waits), none)}
    for name, kind in (("commit_latency", "transaction"), ("delivery_latency", "message")):
        served = edges.filter(pl.col("kind") == kind).select("time", "n")
        slowest = max(served["time"], default=0)
        recorded = read("waiting").filter(kind=kind).select("age_ns", "count").rows()
        waiting, failed = _open(agents, ended, kind, slowest, recorded)
        ages = waiting + failed
        # Committed transactions that await their answers have no record, and are the oldest.
        unrecorded = _without_newest(waiting, sum(n for _, n in recorded))
        known = [*recorded, *unrecorded, *failed]
        if halted and kind == "transaction":
            ages = [(max(age, slowest), n) for age, n in ages]
        found[name] = (served, rows(ages), rows(known))
    return found


def _without_newest(ages: list[tuple[int, int]], count: int) -> Iterator[tuple[int, int]]:
    for age, n in sorted(ages):
        if n > count:
            yield age, n - count
        count = max(0, count - n)


REFUSED = (
    "not_registered rate_limited ingress_full unknown_target store_full gateway_registrations "
    "all_registrations"
)


def _open(
    agents: pl.DataFrame, ended: int, kind: str, slowest: int, recorded: list[tuple[int, int]]
) -> tuple[list[tuple[int, int]], list[tuple[int, int]]]:
    """Return (age, how many) of the admitted that wait, and that have failed: the newest that fit.

    What has failed is later than the `slowest` that was served. A request that is over a second
    older than the newest ones would be has its `recorded` age.
    """
    rows = agents.filter(pl.col("kind") == kind)

    def by_second(*conditions: pl.Expr) -> dict[int, int]:
        sums = rows.filter(*conditions).group_by("second").agg(pl.col("messages").sum())
        return dict(sums.iter_rows())

    def total(outcome: str) -> int:
        return int(rows.filter(pl.col("outcome") == outcome)["messages"].sum())

    dropped, limit = pl.col("outcome") == "dropped", pl.col("reason").is_in(REFUSED.split())
    refused, expired = by_second(dropped, limit), by_second(pl.col("reason") == "expired")
    failed = by_second(dropped, ~limit, pl.col("reason") != "expired")
    offered = by_second(pl.col("outcome") == "offered")
    room = {second: max(0, n - refused.get(second, 0)) for second, n in offered.items()}
    held = total("stored") - total("released") - sum(expired.values())
    waiting = total("offered") - total("delivered") - total("dropped") - held
    last, newest_s = max(room, default=0), 1
    while newest_s <= last and sum(n for s, n in room.items() if s > last - newest_s) < waiting:
        newest_s += 1
    stuck = [(age, n) for age, n in recorded if age > (newest_s + 1) * 10**9]
    found: tuple[list[tuple[int, int]], list[tuple[int, int]]] = list(stuck), []
    waiting -= sum(n for _, n in stuck)
    lost = [(second, n, slowest, found[1]) for second, n in sorted(failed.items(), reverse=True)]
    for latest, wanted, least, ages in [(last, waiting, 0, found[0]), *lost]:
        for second in sorted(room, reverse=True):
            if second <= latest and wanted and room[second]:
                taken = min(wanted, room[second])
                room[second] -= taken
                wanted -= taken
                ages.append((max(least, ended - (second + 1) * 10**9), taken))
    return found


TWO = pl.lit(2, pl.Int64)


def _check_buckets(fine: pl.DataFrame, histogram: pl.DataFrame) -> None:
    """Check that the finer latencies are those that the histogram counts."""
    buckets = histogram.with_columns(edge=edge(pl.col("bucket")))
    edges = buckets["edge"].unique().sort()
    placed = fine.with_columns(edge=edges.gather(edges.search_sorted(fine["most_ns"])))
    keys: tuple[str, ...] = ("second", "kind", "source_region", "destination_region", "edge")
    if (fine["second"] < 0).any():
        keys = ("kind", "edge")
    ours, theirs = (rows.group_by(keys).agg(pl.sum("count")) for rows in (placed, buckets))
    assert ours.sort(keys).rows() == theirs.sort(keys).rows()


def edge(number: pl.Expr) -> pl.Expr:
    """Return the largest value of a bucket."""
    shift = (number // 32 - 1).clip(0)
    upper = (32 + number % 32 + 1) * TWO**shift - 1
    return pl.when(number < 32).then(number).otherwise(upper).cast(pl.Int64)


def quantile(ends: pl.DataFrame, open_ones: pl.DataFrame, q: float) -> int | None:
    """Return the product-limit quantile: where too few have ended, as if all ended now."""
    total = int(ends["n"].sum()) + int(open_ones["n"].sum())
    if not total:
        return None
    times = ends.group_by("time").agg(pl.col("n").sum()).sort("time")
    ages = open_ones.sort("time")
    cut = np.append(0, ages["n"].cum_sum())[np.searchsorted(ages["time"], times["time"])]
    share = times.select(
        "time",
        longer=(
            1
            - pl.col("n")
            / (total - pl.col("n").cum_sum() + pl.col("n") - pl.Series(cut, dtype=pl.Int64))
        ).cum_prod(),
    )
    reached = share.filter(pl.col("longer") <= 1 - q + 1e-12)
    if reached.height:
        return int(reached["time"][0])
    return _if_all_ended(times, open_ones, q)


def _if_all_ended(ends: pl.DataFrame, open_ones: pl.DataFrame, q: float) -> int:
    both = pl.concat([ends, open_ones], how="vertical_relaxed").sort("time")
    total = int(both["n"].sum())
    return int(both.filter(pl.col("n").cum_sum() * 100 >= round(q * 100) * total)["time"][0])


def quorum_times(read: Read) -> pl.DataFrame:
    """Return (block, when) for each block that validators of quorum weight committed."""
    weights = read("validators").select("epoch", "weight", node="validator")
    first = (
        read("commits").group_by("epoch", "height", "block", "node").agg(pl.col("time_ns").min())
    )
    rows = first.join(weights, on=["epoch", "node"]).join(
        read("epochs").select("epoch", "quorum"), on="epoch"
    )
    held = rows.sort("time_ns").with_columns(sum=pl.col("weight").cum_sum().over("block"))
    return (
        held.filter(pl.col("sum") >= pl.col("quorum"))
        .group_by("block")
        .agg(when=pl.col("time_ns").min())
    )


def table_reader(run: Any, point: int, replicate: int) -> Read:
    """Return how to read the tables of one replicate of an opened run."""
    return lambda name: run.table(name, point=point, replicate=replicate).collect()
