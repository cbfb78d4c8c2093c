"""The headline figures of a run, computed anew from its raw tables with nothing but Polars.

None of the product's own functions takes part, so a slip there shows as a difference.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import polars as pl

Read = Callable[[str], pl.DataFrame]


def recount(read: Read) -> dict[str, int | None]:
    """Return the headline figures of one replicate; `read` returns a table by name."""
    blocks, traffic = read("blocks"), read("traffic")
    ended = read("ending")["time_ns"][0]
    chain = blocks.filter(pl.col("status") == "committed")
    agents = traffic.filter(pl.col("lane") == "agents")
    consensus = traffic.filter(pl.col("lane") == "consensus", pl.col("outcome") == "delivered")

    def count(kind: str, outcome: str) -> int:
        rows = agents.filter(pl.col("kind") == kind, pl.col("outcome") == outcome)
        return int(rows["messages"].sum())

    found: dict[str, int | None] = {
        "blocks_committed": chain.height,
        "transactions_committed": chain["transactions"].sum(),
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
    for name, (ends, open_ones) in _latencies(read, chain, agents, ended).items():
        for p, q in (("p50", 0.5), ("p99", 0.99)):
            found[f"{name}_{p}_ns"] = quantile(ends, open_ones, q)
    times = pl.concat([pl.Series([0]), chain["committed_ns"].sort()])
    gaps, waited = times.diff().drop_nulls().sort(), ended - int(times[-1])
    if not len(gaps):
        found |= {"block_latency_p50_ns": None, "block_latency_p99_ns": None}
    elif waited > max(10 * gaps[len(gaps) // 2], gaps[len(gaps) * 99 // 100]):
        # It stands still, and owes a block for so much of the run.
        for name, share in (("block_latency_p50_ns", 0.5), ("block_latency_p99_ns", 0.01)):
            waits = pl.Series([waited, *gaps.filter(gaps > 10 * gaps[len(gaps) // 2]).reverse()])
            for wait in waits.filter(waits.cum_sum() > share * ended).head(1):
                found[name] = max(found[name] or 0, min(wait, waited))
    return found


def _gap(committed_ns: pl.Series, ended_ns: int) -> int:
    times = pl.concat([pl.Series([0]), committed_ns.sort(), pl.Series([ended_ns])])
    return int(times.diff().max())  # type: ignore[arg-type]


def _latencies(
    read: Read, chain: pl.DataFrame, agents: pl.DataFrame, ended: int
) -> dict[str, tuple[pl.DataFrame, pl.DataFrame]]:
    """Return by latency what ended (time, n), and the ages of what had not (time, n)."""
    none = pl.DataFrame(schema={"time": pl.Int64, "n": pl.Int64})
    buckets = read("latency").group_by("kind", "bucket").agg(n=pl.col("count").sum())
    edges = buckets.select("kind", "n", time=edge(pl.col("bucket")))
    had = chain.filter(pl.col("quorum_committed_ns") >= 0)
    came = dict(had.select("height", "quorum_committed_ns").iter_rows())
    proposed = [
        (came.get(height), at)
        for height, at, status in read("blocks")
        .select("height", "proposed_ns", "status")
        .iter_rows()
        if status != "tail"
    ]
    done = pl.DataFrame({"taken": [end - at for end, at in proposed if end and end >= at]})
    blocks = done.select(time=pl.col("taken").cast(pl.Int64), n=pl.lit(1, pl.Int64))
    waits = [(ended - at, 1) for end, at in proposed if end is None]
    return {
        "block_latency": (blocks, pl.DataFrame(waits, schema=none.schema, orient="row")),
        "commit_latency": (
            edges.filter(pl.col("kind") == "transaction").select("time", "n"),
            pl.DataFrame(_open(agents, ended, "transaction"), schema=none.schema, orient="row"),
        ),
        "delivery_latency": (
            edges.filter(pl.col("kind") == "message").select("time", "n"),
            pl.DataFrame(_open(agents, ended, "message"), schema=none.schema, orient="row"),
        ),
    }


REFUSED = (
    "not_registered rate_limited unknown_target store_full expired sender_offline requester_offline"
)


def _open(agents: pl.DataFrame, ended: int, kind: str) -> Iterator[tuple[int, int]]:
    """Yield (age, how many) of what did not end: the newest that fit.

    Of direct messages those that were refused, or met nobody, are no fault of the network.
    """
    rows = agents.filter(pl.col("kind") == kind)
    stored = int(rows.filter(pl.col("outcome") == "stored")["messages"].sum())
    stored -= int(rows.filter(pl.col("reason") == "expired")["messages"].sum())
    refused = pl.col("reason").is_in(REFUSED.split()) & (pl.lit(kind) == "message")
    excused = int(rows.filter(refused, pl.col("outcome") == "dropped")["messages"].sum())
    rows = rows.filter(~(refused & (pl.col("outcome") == "dropped")))
    sums = {
        outcome: dict(
            rows.filter(pl.col("outcome") == outcome)
            .group_by("second")
            .agg(pl.col("messages").sum())
            .iter_rows()
        )
        for outcome in ("offered", "delivered", "dropped")
    }
    room = dict(sums["offered"])
    over = sum(sum(sums[outcome].values()) for outcome in ("delivered", "dropped"))
    open_now = max(0, sum(room.values()) - over - excused - stored)
    lost = sorted(sums["dropped"].items(), reverse=True)
    for latest, wanted in [(max(room, default=0), open_now), *lost]:
        for second in sorted(room, reverse=True):
            if second <= latest and wanted and room[second]:
                taken = min(wanted, room[second])
                room[second] -= taken
                wanted -= taken
                yield max(0, ended - (second + 1) * 10**9), taken


TWO = pl.lit(2, pl.Int64)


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
    cut = [int(open_ones.filter(pl.col("time") < t)["n"].sum()) for t in times["time"]]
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
    both = pl.concat([times, open_ones], how="vertical_relaxed").sort("time")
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
