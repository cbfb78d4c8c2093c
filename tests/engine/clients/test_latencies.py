"""Each transaction of the clients has its own latency, whatever carries it and at any rate."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import numpy as np
import polars as pl
import pytest

from sim.engine.clients import latencies
from sim.engine.clients.submissions import EvenArrivals
from sim.engine.clients.work import Intake
from sim.engine.stations.stage import Stage
from sim.inputs.load import NS_NHZ, LoadProfile
from sim.settings.quantities import AtLeast, range_of
from sim.world.latency_buckets import bucket_of, fine_bucket_of
from tests.engine.clients.test_network import world
from tests.engine.worlds import MS, SECOND, Ran, crash, ran
from tests.engine.worlds import world as built

FREE = dict.fromkeys(("verify", "receive", "hash_per_kib", "store_per_kib"), "0 s")
LAN = {"delays": {"kind": "constant", "delay": "250 us"}, "bandwidth": "100 Gbit/s"}


def _run(folder: Path, rate: int, clients: dict[str, Any], **more: Any) -> Ran:
    load = {"rate": f"{rate} /s", "size": "64 B", **clients}
    limits = {"max_block_transactions": 1_000_000, "min_block_interval": "0 s"}
    return ran(folder, **world(clients=load, consensus=limits, **{"duration": "500 ms", **more}))


def _blocks(run: Ran) -> pl.DataFrame:
    return run.frame("blocks").filter(pl.col("quorum_committed_ns") >= 0).sort("height")


def _true_ns(run: Ran, rate: int) -> Any:
    """Return all latencies, given that each block takes all that was submitted before it."""
    blocks = _blocks(run)
    ends_ns = np.repeat(blocks["quorum_committed_ns"].to_numpy(), blocks["transactions"].to_numpy())
    return np.sort(ends_ns - np.arange(1, len(ends_ns) + 1) * SECOND // rate)


def _recorded_ns(run: Ran) -> Any:
    rows = run.frame("fine_latency").sort("least_ns")
    assert (rows["least_ns"] == rows["most_ns"]).all()
    return np.repeat(rows["least_ns"].to_numpy(), rows["count"].to_numpy())


@pytest.mark.integration
@pytest.mark.parametrize("clients", [{}, {"costs": FREE}])
def test_every_latency_is_that_of_the_blocks(tmp_path: Path, clients: dict[str, Any]) -> None:
    run = _run(tmp_path, 9_001, clients)
    assert np.abs(_recorded_ns(run) - _true_ns(run, 9_001)).max() <= 1


@pytest.mark.integration
def test_a_delay_of_the_answer_adds_to_every_percentile(tmp_path: Path) -> None:
    plain = _run(tmp_path, 2_000, {})
    delayed = _run(tmp_path, 2_000, {"costs": FREE | {"delay": "1 ms"}})
    assert _recorded_ns(delayed) - _recorded_ns(plain) == pytest.approx(MS, abs=20_000)


@pytest.mark.integration
def test_a_leader_takes_the_transactions_of_an_unfilled_batch(tmp_path: Path) -> None:
    run = _run(tmp_path, 20_000, {}, network=LAN, duration="100 ms")
    blocks = _blocks(run)
    taken = blocks["transactions"].cum_sum()
    # Between a leader's choice and its proposal lie only the hash and the signature.
    behind = blocks["proposed_ns"] * 20_000 // SECOND - taken
    assert blocks.height > 20
    assert 0 <= behind.min() <= behind.max() <= 1


def test_a_million_per_second_have_ranges_that_hold_the_truth(tmp_path: Path) -> None:
    run = _run(tmp_path, 1_000_003, {"costs": FREE}, network={"bandwidth": "100 Gbit/s"})
    true_ns = _true_ns(run, 1_000_003)
    rows = run.frame("fine_latency").sort("least_ns")
    within = true_ns.searchsorted(rows["most_ns"].to_numpy(), side="right")
    assert np.abs(within - rows["count"].cum_sum().to_numpy()).max() <= 1
    least_ns, most_ns = range_of(run.metric("commit_latency_p99_ns"))
    assert least_ns <= np.quantile(true_ns, 0.99) <= most_ns < 1.002 * least_ns


def test_buckets_count_the_same_latencies_as_single_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    served = [(0, 5, 5, 3), (1, 0, 999, 1_000), (0, 700, 90_001, 7), (1, MS, 3 * MS + 1, 4_321)]
    regions = ["east", "west"]
    singly, bucketed = latencies.ClientLatencies(regions), latencies.ClientLatencies(regions)
    coarse = singly.add(0, served)
    ((_, rows),) = singly.exact
    pairs = zip(rows.gateway.tolist(), rows.latency_ns.tolist(), strict=True)
    assert coarse == Counter((regions[gateway], bucket_of(ns)) for gateway, ns in pairs)
    monkeypatch.setattr(latencies, "MOST_EXACT", 6_000)
    assert bucketed.add(0, served) == bucketed.add(1, served) == coarse
    assert not bucketed.exact
    assert bucketed.by_bucket == Counter(map(fine_bucket_of, 2 * rows.latency_ns.tolist()))


def test_submissions_follow_the_steps_of_a_table() -> None:
    profile = LoadProfile((0, SECOND, 2 * SECOND, 3 * SECOND), (10 * 10**9, 0, 40 * 10**9))
    parts = EvenArrivals(profile).submissions(1, 30, 4)
    times_ns = np.concatenate([np.linspace(*each) for each in parts])
    assert times_ns.tolist() == [profile.time_ns((2 + 4 * i) * NS_NHZ) for i in range(30)]


def test_refused_transactions_leave_gaps_in_a_batch(tmp_path: Path) -> None:
    node = built(tmp_path, **world()).driver.nodes[0]
    intake = Intake(Stage(node, 1), 0, 3)
    intake.update(1, 5)
    intake.finished = 2
    intake.update(2, 9)
    assert intake.submitted_ranges(1, 5) == [(1, 2), (5, 2)]


def test_a_chain_that_never_commits_has_the_ages_as_its_bounds(tmp_path: Path) -> None:
    run = _run(tmp_path, 1_000, {}, duration="2 s", faults=[crash([0, 1], "0 s", None)])
    for name, age_ns in (("p50", SECOND), ("p99", 1_980 * MS)):
        found = run.metric(f"commit_latency_{name}_ns")
        assert isinstance(found, AtLeast)
        assert 0.95 * age_ns < found <= age_ns
