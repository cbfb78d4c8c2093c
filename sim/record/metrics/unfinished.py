"""Measure what a run left unfinished: uncommitted blocks, a stalled chain, a backlog.

The tables show that commits have stopped, but not whether they can resume:
`sim.engine.judging.halts` decides that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from itertools import accumulate, pairwise
from typing import NamedTuple

import polars as pl

from sim.faults.effects import FaultEffect
from sim.record.metrics.fault_effects import RecordedEffects
from sim.record.metrics.outcomes import Outcomes, few, has_rows, known_rows
from sim.record.metrics.outcomes import Tables as Tables
from sim.record.metrics.outcomes import ended_ns as ended_ns
from sim.settings.quantities import AtLeast

_USUAL_GAPS = 10
"""A chain has stalled when it waits for this many usual gaps between commits."""
_OVERDUE_GAPS = 3
"""A commit is overdue after this many usual gaps. Distant leaders alone can cause two."""


def commits_ns(tables: Tables) -> list[int]:
    """Return the time of the first commit of each block in the final chain, in order."""
    times = tables("blocks").filter(status="committed").select("committed_ns")
    return sorted(few(times).to_series().to_list())


class CommitWaits(NamedTuple):
    """The times in which a chain waited for a commit. Idle periods are no such times."""

    ended: list[tuple[int, int]]
    """The start and end of each wait that a commit or an idle period has ended."""
    open_from_ns: int
    """The start of the wait that the end of the run interrupts."""

    @classmethod
    def of(cls, commits_ns: Iterable[int], idle: pl.LazyFrame) -> CommitWaits:
        """Return the waits, given the table `idle`. A DAG commits many blocks at once."""
        periods = dict(few(idle.select("from_ns", "to_ns")).iter_rows())
        times = sorted({0, *commits_ns, *periods, *periods.values()})
        return cls([each for each in pairwise(times) if each[0] not in periods], times[-1])

    def until(self, end_ns: int) -> list[tuple[int, int]]:
        """Return the start and end of every wait in a run that ended at `end_ns`."""
        return [*self.ended, (self.open_from_ns, end_ns)]

    def lengths_ns(self, after_ns: int = 0) -> list[int]:
        """Return the lengths of the waits that ended after a time, the shortest first."""
        return sorted(to_ns - from_ns for from_ns, to_ns in self.ended if to_ns > after_ns)


def commit_waits(tables: Tables) -> CommitWaits:
    """Return the waits for a commit of a replicate."""
    return CommitWaits.of(commits_ns(tables), known_rows(tables, "idle"))


def longest_gap_ns(tables: Tables) -> int | None:
    """Return the longest time without a commit, the waits at both ends of the run included."""
    end_ns = ended_ns(tables)
    times = commits_ns(tables)
    if end_ns is None:
        return max((b - a for a, b in pairwise(times)), default=None)
    waits = CommitWaits.of(times, known_rows(tables, "idle"))
    return longest_of(max(waits.lengths_ns(), default=0), end_ns - waits.open_from_ns)


def first_commit_after_ns(tables: Tables, from_ns: int) -> int | None:
    """Return the wait from a time until a quorum has committed a block; a bound if none has."""
    done_ns = pl.col("quorum_committed_ns")
    later = tables("blocks").filter(done_ns > from_ns, status="committed")
    first_ns: int | None = few(later.select(done_ns.min())).item()
    if first_ns is not None:
        return first_ns - from_ns
    end_ns = ended_ns(tables) or 0
    return AtLeast(end_ns - from_ns) if end_ns > from_ns else None


def longest_of(ended_ns: int | None, open_ns: int | None) -> int | None:
    """Return the longer of an ended wait and an open one, the latter as an `AtLeast` bound."""
    return AtLeast(open_ns) if open_ns is not None and open_ns > (ended_ns or 0) else ended_ns


def longest_wait_ns(
    table: str, taken_ns: pl.Expr, open_since_ns: pl.Expr
) -> Callable[[Tables], int | None]:
    """Return a measure of the longest wait in a table, from the ended waits and the open ones."""

    def measure(tables: Tables) -> int | None:
        both = tables(table).select(ended=taken_ns.max(), since=open_since_ns.min())
        longest_ns, since_ns = few(both).row(0)
        open_ns = None if since_ns is None else (ended_ns(tables) or 0) - since_ns
        return longest_of(longest_ns, open_ns)

    return measure


def stalled_since_ns(tables: Tables) -> int | None:
    """Return the time of the last commit if the chain has stalled, or None if it has not.

    A chain has stalled if its wait at the end of the run exceeds ten times the median of its gaps
    between commits. It must also exceed the 99th percentile of the gaps under the present faults,
    since those may cause pauses again and again. One that never committed has stalled since 0.
    """
    return _waiting_since_ns(tables, _USUAL_GAPS, last_onset_ns(tables) or 0)


def is_overdue(tables: Tables, struck_ns: int) -> bool:
    """Return whether the wait at the end may be the start of a stall by a fault at `struck_ns`."""
    return _waiting_since_ns(tables, _OVERDUE_GAPS, struck_ns) is not None


def _waiting_since_ns(tables: Tables, usual_gaps: int, onset_ns: int) -> int | None:
    """Return the time of the last commit, if the wait since then is unusually long.

    That is longer than `usual_gaps` median gaps, and than 99 % of the gaps after `onset_ns`.
    """
    end_ns = ended_ns(tables)
    if end_ns is None:
        return None
    times = commits_ns(tables)
    last_ns = max(times, default=0)
    waits = CommitWaits.of(times, known_rows(tables, "idle"))
    open_ns = end_ns - waits.open_from_ns
    gaps = waits.lengths_ns()
    if not gaps:
        # There is no gap to compare with, and the chain may have been idle until just now.
        return last_ns if _USUAL_GAPS * open_ns >= end_ns else None
    present = waits.lengths_ns(onset_ns)
    long_ns = present[len(present) * 99 // 100] if present else 0
    return last_ns if open_ns > max(usual_gaps * gaps[len(gaps) // 2], long_ns) else None


def last_onset_ns(tables: Tables, *, with_recurrences: bool = False) -> int | None:
    """Return the latest time at which a fault or an attack began, or None if none did.

    A recurring fault counts from its first occurrence, unless `with_recurrences` is set. An attack
    that a trigger switches on and off always counts from each attacker's first action.
    """
    if not has_rows(tables, "faults"):
        return None
    time_ns = pl.col("time_ns")
    fault_ns = time_ns if with_recurrences else time_ns.min().over("source", "index")
    attack_ns = time_ns.min().over("source", "index", "node")
    began_ns = pl.when(source="fault").then(fault_ns).otherwise(attack_ns)
    beginnings = tables("faults").filter(event="begin")
    latest_ns: int | None = few(beginnings.select(began_ns.max())).item()
    return latest_ns


def owed_ns(tables: Tables, since_ns: int, share_ppm: int) -> int:
    """Return the commit gap that a stalled chain suffered for more than a share of the run, or 0.

    `since_ns` is its last commit. Long gaps before that count too, because a chain may crawl
    before it stops.
    """
    end_ns = ended_ns(tables) or 0
    before = commit_waits(tables)
    gaps = before.lengths_ns() or [0]
    long_ns = _USUAL_GAPS * gaps[len(gaps) // 2]
    open_ns = end_ns - max(since_ns, before.open_from_ns)
    waits = [open_ns, *(gap for gap in reversed(gaps) if gap > long_ns)]
    sums = zip(waits, accumulate(waits), strict=True)
    return next((min(w, open_ns) for w, all_ns in sums if all_ns * 10**6 > end_ns * share_ppm), 0)


def block_latencies(tables: Tables) -> dict[int, int]:
    """Return the latencies of proposed blocks as time -> count, from the table `blocks` alone.

    A latency ends when a quorum has committed the block or, for an orphan, the block that replaced
    it.
    """
    own_commit = pl.col("status") == "committed"
    times = few(_proposed_blocks(tables).select("proposed_ns", "had_ns", own_commit))
    proposed_ns, had_ns, is_committed = (column.to_numpy() for column in times)
    # A rival block counts only if it was proposed before its height was committed.
    has_ended = (had_ns > proposed_ns) | (is_committed & (had_ns == proposed_ns))
    return Counter((had_ns - proposed_ns)[has_ended].tolist())


def block_times(tables: Tables) -> tuple[dict[int, int], dict[int, int]]:
    """Return `block_latencies` and the ages of the open blocks, each as time -> count.

    A block of a DAG is not open if it was lost with its proposer, and later ones were committed.
    """
    end_ns = ended_ns(tables) or 0
    blocks = _proposed_blocks(tables)
    if down := _down_at_the_end(tables):
        latest_ns = pl.col("proposed_ns").filter(status="committed").max().fill_null(-1)
        is_lost = pl.col("proposer").is_in(down) & (pl.col("proposed_ns") < latest_ns)
        blocks = blocks.filter(~(is_lost & (pl.col("status") == "pending")))
    still_open = blocks.filter(pl.col("had_ns") < 0, pl.col("proposed_ns") <= end_ns)
    ages_ns = end_ns - few(still_open.select("proposed_ns"))["proposed_ns"].to_numpy()
    return block_latencies(tables), Counter(ages_ns.tolist())


def _proposed_blocks(tables: Tables) -> pl.LazyFrame:
    """Return the blocks with `had_ns`: when a quorum had committed their height, or else -1.

    The empty blocks that close an epoch are left out: they are not meant to be committed.
    """
    blocks = tables("blocks").filter(pl.col("status") != "tail", pl.col("proposer").ne_missing(-1))
    lasted = blocks.filter(pl.col("quorum_committed_ns") >= 0, status="committed")
    heights = lasted.select("height", had_ns="quorum_committed_ns")
    return blocks.join(heights, on="height", how="left").with_columns(
        pl.col("had_ns").fill_null(-1)
    )


def _down_at_the_end(tables: Tables) -> list[int]:
    """Return the validators that a fault has crashed and not restarted."""
    if not has_rows(tables, "faults"):
        return []
    is_begin = pl.col("event") == "begin"
    by_target = tables("faults").group_by("source", "index", "kind", "target", "node")
    counts = by_target.agg(begun=is_begin.sum(), ended=(~is_begin).sum())
    in_force = few(counts.filter(pl.col("begun") > pl.col("ended"))).rows(named=True)
    if not in_force:
        return []
    effects = RecordedEffects(tables)
    return [row["node"] for row in in_force if FaultEffect.DOWN in effects.of(row)]


def backlog(tables: Tables, kind: str) -> tuple[dict[int, int], list[int]]:
    """Return the requests offered in each second, and those waiting at the end of each second."""
    requests = Outcomes(tables).of(kind)
    offered = {second: n for second, n in enumerate(requests.offered.tolist()) if n}
    return offered, requests.backlog
