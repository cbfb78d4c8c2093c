"""What had not ended when a run did: its part in latencies, stalled chains, overloads."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
import polars as pl
import pytest

from sim.analysis.stats.censored import survival
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import ReplicateResult, read_result, write_result
from sim.record.metrics.histogram import LatencyHistogram, bucket_edges, bucket_of
from sim.record.metrics.in_time import Waits
from sim.record.metrics.outcomes import OUTCOMES, Outcomes, RequestCounts, Tables
from sim.record.metrics.unfinished import backlog, block_times, longest_gap_ns, stalled_since_ns
from sim.record.tables.definitions import table_of
from sim.settings.quantities import AtLeast, range_of
from tests.engine.worlds import ran

S = SECOND_NS
EVENTS = ("offered", "delivered", "stored", "released")


def tables_of(**rows: list[dict[str, Any]]) -> Tables:
    """Return tables with these rows; columns that a row leaves out are null."""
    return lambda name: pl.LazyFrame(rows.get(name, []), schema=table_of(name).schema)


def chain(end_ns: int, *commits_ns: int) -> Tables:
    blocks = [{"status": "committed", "committed_ns": time_ns} for time_ns in commits_ns]
    return tables_of(ending=[{"time_ns": end_ns}], blocks=blocks)


def traffic(end_s: int, **by_second: list[int]) -> Tables:
    """Return tables of messages. A keyword is an outcome of `traffic`, or a reason to drop."""
    rows = [
        {"second": s, "lane": "agents", "kind": "message", "messages": n}
        | (
            {"outcome": word, "reason": ""}
            if word in EVENTS
            else {"outcome": "dropped", "reason": word}
        )
        for word, counts in by_second.items()
        for s, n in enumerate(counts)
    ]
    return tables_of(ending=[{"time_ns": end_s * S}], traffic=rows)


def messages(end_s: int, **by_second: list[int]) -> RequestCounts:
    return Outcomes(traffic(end_s, **by_second)).of("message")


def test_without_ages_the_quantile_is_that_of_what_ended() -> None:
    random = np.random.default_rng(1)
    for _ in range(50):
        counts = {int(b): int(n) for b, n in random.integers(1, 99, (20, 2))}
        for ppm in (1, 250_000, 500_000, 990_000):
            values = np.repeat(list(counts), list(counts.values()))
            wanted = np.quantile(values, ppm / 1e6, method="inverted_cdf")
            assert LatencyHistogram.of_values(counts).quantile_ns(ppm, {}) == wanted
    assert LatencyHistogram.of_values({}).quantile_ns(500_000, {}) is None


@pytest.mark.slow
def test_quantiles_are_those_of_the_product_limit_estimate() -> None:
    random = np.random.default_rng(2)
    for _ in range(50):
        counts = {int(b): int(n) for b, n in random.integers(100, 400, (30, 2))}
        ages = {int(a): int(n) for a, n in random.integers(100, 20_000, (9, 2))}
        ends = [bucket_edges(bucket)[1] for bucket in counts]
        known = survival(ends, list(ages), list(counts.values()), list(ages.values()))
        for q in (0.3, 0.5, 0.8):
            ended = LatencyHistogram.of_values(dict(zip(ends, counts.values(), strict=True)))
            found, wanted = ended.quantile_ns(int(q * 1e6), ages), known.quantile(q).estimate
            as_of_now = [*ends, *(age for age, count in ages.items() for _ in range(count))]
            least = np.quantile(as_of_now, q, method="inverted_cdf")
            assert found == (least if wanted == np.inf else wanted)
            assert isinstance(found, AtLeast) == (wanted == np.inf)


def test_what_never_ends_makes_a_latency_worse() -> None:
    ended = LatencyHistogram.of_buckets({bucket_of(150): 300})
    fast = ended.quantile_ns(990_000, {10: 3})
    slow = ended.quantile_ns(990_000, {57 * S: 5, 40 * S: 5})
    assert range_of(fast or 0) == bucket_edges(bucket_of(150))
    assert (slow, type(slow)) == (57 * S, AtLeast)


def test_a_bound_stays_one_when_it_is_stored(tmp_path: Path) -> None:
    metrics = {"commit_latency_p99_ns": AtLeast(57), "forks": 2, "level_max": None}
    write_result(tmp_path, ReplicateResult(0, 0, "complete", "met", 1, {}, metrics), (), "x")
    stored = read_result(tmp_path)
    assert stored is not None
    assert stored.result.metrics == metrics
    assert isinstance(stored.result.metrics["commit_latency_p99_ns"], AtLeast)


def test_the_longest_gap_has_open_ends() -> None:
    assert longest_gap_ns(chain(60 * S, 41 * S, 42 * S, 59 * S)) == 41 * S
    assert longest_gap_ns(chain(60 * S, 1 * S, 2 * S, 3 * S)) == 57 * S
    assert longest_gap_ns(chain(60 * S)) == 60 * S
    assert longest_gap_ns(tables_of()) is None


def test_a_chain_has_stalled_only_where_nothing_comes_any_more() -> None:
    steady = [k * S // 10 for k in range(1, 31)]
    assert stalled_since_ns(chain(60 * S, *steady)) == 3 * S
    assert stalled_since_ns(chain(3 * S + S // 2, *steady)) is None
    assert stalled_since_ns(chain(60 * S)) == 0
    # Every tenth leader is down, and its view takes 2 s: another such wait is nothing new.
    slow = [k * S // 10 + 2 * S * (k // 10) for k in range(1, 90)]
    assert stalled_since_ns(chain(slow[-1] + 2 * S, *slow)) is None
    assert stalled_since_ns(chain(slow[-1] + 9 * S, *slow)) == slow[-1]


@pytest.mark.parametrize(("second_fault", "expected"), [(1, 8 * S), (0, None)])
def test_only_a_pause_under_the_same_faults_explains_a_final_wait(second_fault, expected) -> None:
    commits_ns = [k * S // 10 for k in (*range(1, 11), *range(50, 81))]
    blocks = [{"status": "committed", "committed_ns": time_ns} for time_ns in commits_ns]
    faults = [
        {"source": "fault", "index": index, "event": "begin", "time_ns": time_ns}
        for index, time_ns in ((0, S), (second_fault, 8 * S))
    ]
    tables = tables_of(ending=[{"time_ns": 10 * S}], blocks=blocks, faults=faults)
    assert stalled_since_ns(tables) == expected


def test_orphans_take_until_the_block_in_their_place() -> None:
    def block(height: int, status: str, proposed_ns: int, had_ns: int) -> dict[str, Any]:
        times = {"proposed_ns": proposed_ns, "quorum_committed_ns": had_ns}
        return {"height": height, "status": status, **times}

    blocks = [
        block(1, "committed", 1 * S, 2 * S),
        block(2, "orphaned", 2 * S, -1),
        block(2, "committed", 6 * S, 7 * S),
        block(2, "orphaned", 7 * S, -1),
        block(2, "orphaned", 8 * S, -1),
        block(3, "tail", 7 * S, -1),
        block(3, "pending", 7 * S, -1),
    ]
    ended, ages = block_times(tables_of(ending=[{"time_ns": 40 * S}], blocks=blocks))
    assert ended == {1 * S: 2, 5 * S: 1}
    assert ages == {33 * S: 1}


@pytest.mark.integration
def test_a_block_that_was_lost_with_its_proposer_does_not_wait(tmp_path: Path) -> None:
    lost = {"kind": "crash", "at": "0 s", "nodes": {"ids": [2, 5]}}
    sections = {"duration": "3 s", "validators": {"count": 7}, "faults": [lost]}
    sections |= {"consensus": {"epoch_blocks": None}, "quorum": None}
    run = ran(tmp_path, protocol={"kind": "mysticeti"}, **sections)
    assert {row["proposer"] for row in run.rows("blocks", status="pending")} >= {2, 5}
    assert 0 < run.metric("block_latency_p99_ns") < 2 * S


def test_unanswered_requests_are_the_newest_admitted_ones_and_those_that_failed() -> None:
    run = messages(5, offered=[10] * 5, delivered=[9, 9, 9, 0, 0], link_loss=[0, 2])
    assert run.unanswered_ages_ns() == {0: 10, 1 * S: 10, 2 * S: 1, 3 * S: 2}
    # Of each second's ten only four are admitted, so the eight that wait are of two seconds.
    limited = messages(3, offered=[10] * 3, delivered=[4], rate_limited=[6] * 3)
    assert limited.unanswered_ages_ns() == {0: 4, 1 * S: 4}


def test_a_message_that_leaves_its_store_is_counted_once() -> None:
    flow = {"offered": [20], "stored": [12], "released": [0, 5], "delivered": [4, 3, 2]}
    flow |= {"expired": [0, 0, 3], "rate_limited": [1], "link_loss": [0, 2]}
    counts = [messages(3, **flow).count(outcome) for outcome in OUTCOMES]
    assert dict(zip(OUTCOMES, counts, strict=True)) == {
        "served": 9,
        "waiting": 1,
        "held": 4,
        "refused": 1,
        "expired": 3,
        "failed": 2,
    }
    assert backlog(traffic(3, **flow), "message") == ({0: 20}, [3, 3, 1])


def test_a_failed_request_is_late_and_a_refused_one_has_no_latency() -> None:
    served = {bucket_of(S // 10): 95}
    fast = bucket_edges(bucket_of(S // 10))[1]
    # They fail in the last second, at an age that alone would say nothing.
    failed = Waits(messages(1, offered=[100], delivered=[95], crash=[5]), served).latency_ns(
        990_000
    )
    refused = messages(1, offered=[100], delivered=[95], rate_limited=[5])
    assert (failed, type(failed)) == (fast, AtLeast)
    assert range_of(Waits(refused, served).latency_ns(990_000) or 0)[1] == fast
    assert refused.share_ppm("refused") == 50_000


@pytest.mark.parametrize(
    ("delivered", "since_s"),
    [
        ([100] * 20, None),
        ([80] + [100] * 19, None),
        ([100] * 5 + [60] * 15, 7),
        ([100] * 5 + [0] * 10 + [200] * 5, None),
        ([50] * 20, 2),
        ([0, 0] + [100] * 6 + [60] * 12, 8),
    ],
)
def test_an_overload_is_a_backlog_that_grows_to_the_end(
    delivered: list[int], since_s: int | None
) -> None:
    run = messages(20, offered=[100] * 20, delivered=delivered)
    since_ns = None if since_s is None else since_s * S
    assert run.overloaded_since_ns == since_ns


def test_a_backlog_that_swings_back_is_no_overload() -> None:
    """The backlog is that of a run whose cores are asked for 98 % of what they can do."""
    backlog = [0, 49, 74, 76, 83, 93, 93, 79, 127, 108, 82, 131, 100, 148, 113, 160]
    delivered = [49 + before - after for before, after in pairwise(backlog)]
    run = messages(15, offered=[49] * 15, delivered=delivered)
    assert run.backlog == backlog[1:]
    assert run.behind_since_ns is None


def test_a_rising_load_that_is_served_is_no_overload() -> None:
    """Every message takes 2 s, so the backlog grows with the load, and its age does not."""
    offered = [100 * (second + 1) for second in range(12)]
    run = messages(12, offered=offered, delivered=[0, 0, *offered[:-2]])
    assert run.backlog[-1] == 2_300
    assert run.backlog_ages_s[2:] == [2.0] * 10
    assert run.behind_since_ns is None
