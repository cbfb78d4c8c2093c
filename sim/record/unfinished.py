"""What a run left unfinished: what agents submitted, its ages, and a chain at a standstill.

Owns how that follows from the tables. Tables count by second, so ages and beginnings are known to a
second.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from itertools import accumulate, pairwise
from typing import TypeAlias

import polars as pl

from sim.record.runs import NotRecorded

Tables: TypeAlias = Callable[[str], pl.LazyFrame]
"""Returns a table by name: `lambda name: run.table(name, point=0, replicate=0)`."""

SECOND_NS = 1_000_000_000
_USUAL_GAPS = 10
"""A chain stands still when it waits for this many usual gaps between commits."""
_AWAY = frozenset(("sender_offline", "requester_offline", "store_full", "expired"))
_EXCUSED = _AWAY | {"not_registered", "rate_limited", "unknown_target"}
"""Why a direct message is given up that the network had not to deliver."""
_PARTS = 4
"""Parts of a run's second half through each of which the backlog of an overload grows."""
_GROWS_PPM = 50_000
"""Least share of what the second half submits by which it grows."""


def ended_ns(tables: Tables) -> int | None:
    """Return when the run ended; None where that is not recorded."""
    try:
        found: int | None = tables("ending").select(pl.col("time_ns").max()).collect().item()
    except NotRecorded:
        return None
    return found


def commits_ns(tables: Tables) -> list[int]:
    """Return when the blocks that lasted were committed first, in order."""
    times = tables("blocks").filter(status="committed").select("committed_ns")
    return sorted(times.collect().to_series().to_list())


def longest_gap_ns(tables: Tables) -> int | None:
    """Return the longest time without a commit, the waits at both ends of the run included."""
    end_ns, times = ended_ns(tables), commits_ns(tables)
    whole = times if end_ns is None else [0, *times, end_ns]
    return max((b - a for a, b in pairwise(whole)), default=None)


def halted_since_ns(tables: Tables) -> int | None:
    """Return the last commit of a chain that stands still as the run ends; None if it goes on.

    It has then waited for longer than nearly ever before, and for many usual gaps. One that never
    committed anything stands still since 0.
    """
    end_ns, times = ended_ns(tables), commits_ns(tables)
    if end_ns is None:
        return None
    if not times:
        return 0
    gaps = sorted(b - a for a, b in pairwise([0, *times]))
    usual_ns, long_ns = gaps[len(gaps) // 2], gaps[len(gaps) * 99 // 100]
    open_ns = end_ns - times[-1]
    return times[-1] if open_ns > max(_USUAL_GAPS * usual_ns, long_ns) else None


def owed_ns(tables: Tables, share_ppm: int) -> int:
    """Return the wait that a halted chain has had for more than a share of the run; else 0.

    Long gaps before the last one count with it: a chain may crawl before it stands still.
    """
    end_ns = ended_ns(tables)
    if end_ns is None or not (since_ns := halted_since_ns(tables)):
        return 0
    gaps = sorted(b - a for a, b in pairwise([0, *commits_ns(tables)]))
    long_ns, open_ns = _USUAL_GAPS * gaps[len(gaps) // 2], end_ns - since_ns
    waits = [open_ns, *(gap for gap in reversed(gaps) if gap > long_ns)]
    sums = zip(waits, accumulate(waits), strict=True)
    return next((min(w, open_ns) for w, all_ns in sums if all_ns * 10**6 > end_ns * share_ppm), 0)


def flows(tables: Tables) -> pl.LazyFrame:
    """Return the agents' traffic by second: a run with steps has a table of its own for it."""
    with suppress(NotRecorded):
        if tables("flows").head(1).collect().height:
            return tables("flows")
    return tables("traffic").filter(lane="agents")


def with_flows(tables: Tables) -> Tables:
    """Return the tables with what ages and backlogs follow from in memory: many figures read it."""
    keys = ("second", "kind", "outcome", "reason")
    aged = flows(tables).filter(pl.col("kind").is_in(("transaction", "message")))
    rows = aged.group_by(keys).agg(pl.col("messages").sum()).collect(engine="streaming")
    return lambda name: rows.lazy() if name == "flows" and rows.height else tables(name)


def _by_second(
    tables: Tables, kind: str, *outcomes: str, but: frozenset[str] = frozenset()
) -> dict[int, int]:
    """Return how many of the agents' messages of a kind came to an outcome, by second.

    `but`: reasons for which they do not count.
    """
    rows = (
        flows(tables)
        .filter(pl.col("outcome").is_in(outcomes), kind=kind)
        .filter(~pl.col("reason").is_in(list(but)))
        .group_by("second")
        .agg(pl.col("messages").sum())
    )
    return dict(rows.collect().iter_rows())


def _settled(tables: Tables, kind: str) -> dict[int, int]:
    """Return how many stopped waiting for the network, by second. What expires was stored."""
    return _by_second(tables, kind, "delivered", "dropped", "stored", but=frozenset({"expired"}))


def open_ages_ns(tables: Tables, kind: str) -> dict[int, int]:
    """Return the ages of what was submitted and did not end: age -> how many.

    What was given up never ends: it ages on. The newest are taken to be open, as many as are: a
    gateway's transactions commit in the order in which it took them. Where one gateway lags behind,
    its own are older than that. Direct messages that were refused, or whose receiver was away, are
    left out.
    """
    offered = _by_second(tables, kind, "offered")
    excused = _EXCUSED if kind == "message" else frozenset()
    given_up = _by_second(tables, kind, "dropped", but=excused)
    end_ns = ended_ns(tables) or (max(offered, default=-1) + 1) * SECOND_NS
    ages: Counter[int] = Counter()
    left = max(0, sum(offered.values()) - sum(_settled(tables, kind).values()))
    for second in sorted(offered | given_up, reverse=True):
        left += given_up.get(second, 0)
        taken = min(left, offered.get(second, 0))
        left -= taken
        ages[max(0, end_ns - (second + 1) * SECOND_NS)] += taken
    return {age_ns: count for age_ns, count in ages.items() if count}


def block_times(tables: Tables) -> tuple[dict[int, int], dict[int, int]]:
    """Return how long proposed blocks took (time -> how many), and how old the open ones are.

    Until a quorum had the block; of an orphan, the one that came in its place. The empty blocks
    that close an epoch are not there to be committed.
    """
    end_ns = ended_ns(tables) or 0
    blocks = tables("blocks").filter(pl.col("status") != "tail")
    lasted = blocks.filter(pl.col("quorum_committed_ns") >= 0, status="committed")
    rows = (
        blocks.join(lasted.select("height", had_ns="quorum_committed_ns"), on="height", how="left")
        .select(taken=pl.col("had_ns") - pl.col("proposed_ns"), age=end_ns - pl.col("proposed_ns"))
        .collect()
    )
    # What was proposed after its height was committed came too late to count.
    ended = rows.filter(pl.col("taken") >= 0)["taken"].to_list()
    waiting = rows.filter(pl.col("taken").is_null(), pl.col("age") >= 0)["age"].to_list()
    return Counter(ended), Counter(waiting)


def pending(tables: Tables, kind: str) -> int:
    """Return how many were submitted, and neither ended nor given up when the run did."""
    ended = _by_second(tables, kind, "delivered", "dropped")
    return sum(_by_second(tables, kind, "offered").values()) - sum(ended.values())


def backlog(tables: Tables, kind: str) -> tuple[dict[int, int], list[int]]:
    """Return how many were submitted by second, and how many waited as each whole second ended."""
    offered, ended = _by_second(tables, kind, "offered"), _settled(tables, kind)
    seconds = range((ended_ns(tables) or 0) // SECOND_NS)
    return offered, list(accumulate(offered.get(s, 0) - ended.get(s, 0) for s in seconds))


def overloaded_since_ns(tables: Tables, kind: str) -> int | None:
    """Return since when more is submitted than ends, up to the end of the run; None if never.

    The backlog then grows through the whole second half of the run. It begins with the last second
    before which less waited than is submitted in a second.
    """
    offered, waiting = backlog(tables, kind)
    seconds = len(waiting)
    if seconds < 2 * _PARTS or not offered:
        return None
    half = waiting[seconds // 2 - 1 :]
    marks = [half[(len(half) - 1) * part // _PARTS] for part in range(_PARTS + 1)]
    submitted = sum(offered.get(s, 0) for s in range(seconds // 2, seconds))
    grown = marks[-1] - marks[0]
    if any(b <= a for a, b in pairwise(marks)) or grown * 1_000_000 < submitted * _GROWS_PPM:
        return None
    usual = sum(offered.values()) // seconds
    if waiting[-1] <= usual:
        return None
    return max((s + 1 for s in range(seconds) if waiting[s] <= usual), default=0) * SECOND_NS
