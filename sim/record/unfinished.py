"""What a run left unfinished: blocks that are not committed, a wait for the next, a backlog.

The tables show that commits have stopped, but not whether they can resume: `sim.engine.halts`
decides that.
"""

from __future__ import annotations

from collections import Counter
from itertools import accumulate, pairwise

import polars as pl

from sim.record.outcomes import Outcomes, few
from sim.record.outcomes import Tables as Tables
from sim.record.outcomes import ended_ns as ended_ns
from sim.record.outcomes import flows as flows

_USUAL_GAPS = 10
"""A chain has stalled when it waits for this many usual gaps between commits."""


def commits_ns(tables: Tables) -> list[int]:
    """Return when the blocks that lasted were committed first, in order."""
    times = tables("blocks").filter(status="committed").select("committed_ns")
    return sorted(few(times).to_series().to_list())


def longest_gap_ns(tables: Tables) -> int | None:
    """Return the longest time without a commit, the waits at both ends of the run included."""
    end_ns, times = ended_ns(tables), commits_ns(tables)
    whole = times if end_ns is None else [0, *times, end_ns]
    return max((b - a for a, b in pairwise(whole)), default=None)


def stalled_since_ns(tables: Tables) -> int | None:
    """Return the last commit of a chain whose commits have stopped; None if they go on.

    As the run ends it has waited for longer than nearly ever before, and for many usual gaps. A
    chain that never committed anything has stalled since 0.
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


def owed_ns(tables: Tables, since_ns: int, share_ppm: int) -> int:
    """Return the wait that a stopped chain has had for more than a share of the run; else 0.

    `since_ns`: its last commit. Long gaps before that count too: a chain may crawl before it stops.
    """
    end_ns = ended_ns(tables) or 0
    gaps = sorted(b - a for a, b in pairwise([0, *commits_ns(tables)]))
    long_ns, open_ns = _USUAL_GAPS * gaps[len(gaps) // 2], end_ns - since_ns
    waits = [open_ns, *(gap for gap in reversed(gaps) if gap > long_ns)]
    sums = zip(waits, accumulate(waits), strict=True)
    return next((min(w, open_ns) for w, all_ns in sums if all_ns * 10**6 > end_ns * share_ppm), 0)


def block_times(tables: Tables) -> tuple[dict[int, int], dict[int, int]]:
    """Return how long proposed blocks took (time -> how many), and how old the open ones are.

    Until a quorum had the block; of an orphan, the one that came in its place. The empty blocks
    that close an epoch are not there to be committed.
    """
    end_ns = ended_ns(tables) or 0
    blocks = tables("blocks").filter(pl.col("status") != "tail")
    lasted = blocks.filter(pl.col("quorum_committed_ns") >= 0, status="committed")
    both = blocks.join(
        lasted.select("height", had_ns="quorum_committed_ns"), on="height", how="left"
    )
    times = few(both.select("proposed_ns", pl.col("had_ns").fill_null(-1)))
    proposed_ns, had_ns = (column.to_numpy() for column in times)
    # What was proposed after its height was committed came too late to count.
    ended = (had_ns - proposed_ns)[had_ns >= proposed_ns]
    waiting = end_ns - proposed_ns[(had_ns < 0) & (proposed_ns <= end_ns)]
    return Counter(ended.tolist()), Counter(waiting.tolist())


def backlog(tables: Tables, kind: str) -> tuple[dict[int, int], list[int]]:
    """Return how many requests were offered by second, and how many waited as each one ended."""
    requests = Outcomes(tables).of(kind)
    offered = {second: n for second, n in enumerate(requests.offered.tolist()) if n}
    return offered, requests.backlog
