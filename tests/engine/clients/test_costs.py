"""The CPU time and the mempool of clients' transactions, against hand arithmetic."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim.analysis.diagnosis.limits import RunLimits
from sim.engine.probe import Probe
from sim.search.capacity.resources import upgrade_of
from tests.engine.judging.networks import unmet
from tests.engine.worlds import MS, SECOND, Ran, on_disk, ran, scenario
from tests.support.paths import ROOT
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

WAVES = f"{ROOT / 'scenarios/own/waves.py'}:Waves"
FREE = {"receive": "0 s", "verify": "0 s", "hash_per_kib": "0 s", "store_per_kib": "0 s"}
BATCHES = {"size": "50 kB", "age": "20 ms"}


def world(
    rate: int, costs: dict[str, Any] | None, kind: str = "creto", **clients: Any
) -> dict[str, Any]:
    """Return four validators 20 ms apart, each with two workers for transactions."""
    own = {} if kind == "creto" else {"protocol": {"kind": kind}, "quorum": None}
    stated = {} if costs is None else {"costs": FREE | costs}
    return own | {
        "duration": "4 s",
        "network": {"bandwidth": "10 Gbit/s", "delays": {"kind": "constant", "delay": "20 ms"}},
        "validators": {"workers": {"agents": 2}},
        "signatures": {"kind": "ed25519"},
        "consensus": {"timer_base": "2 s", "epoch_blocks": 1000 if kind == "creto" else None},
        "clients": {"rate": f"{rate} /s", **stated, **clients},
    }


def served_per_s(run: Ran) -> float:
    rows = run.frame("traffic").filter(pl.col("second") >= 1, lane="agents", outcome="delivered")
    return rows["messages"].sum() / 3


def busy_share(run: Ran, station: str, workers: int) -> list[float]:
    rows = run.frame("stations").filter(pl.col("class") == station, second=2, lane="agents")
    return [busy_ns / workers / SECOND for busy_ns in rows["busy_ns"]]


@pytest.mark.parametrize("kind", ["creto", "pbft", WAVES], ids=["creto", "pbft", "dag"])
def test_the_knee_is_the_workers_divided_by_the_costs(tmp_path: Path, kind: str) -> None:
    # 200 us / 4 validators + 30 us + (10 us + 30 us) x 512 B / 1 KiB = 100 us, on two workers.
    costs = {"receive": "200 us", "verify": "30 us"}
    costs |= {"hash_per_kib": "10 us", "store_per_kib": "30 us"}
    run = ran(tmp_path, **world(30_000, costs, kind, batches=BATCHES), waive=[])
    assert served_per_s(run) == pytest.approx(20_000, rel=0.05)
    assert busy_share(run, "cpu", 2) == pytest.approx([1] * 4, abs=0.01)
    assert unmet(run.judgement) == {"load": "missed", "service.transactions": "not tested"}


@pytest.mark.parametrize(
    "kind", slow_after(1, ["creto", "hotstuff", WAVES]), ids=["creto", "hotstuff", "dag"]
)
def test_transactions_inside_blocks_cost_the_same(tmp_path: Path, kind: str) -> None:
    costs = {"receive": "320 us", "verify": "20 us"}
    half, over = (ran(tmp_path, **world(rate, costs, kind)) for rate in (10_000, 30_000))
    assert served_per_s(half) == pytest.approx(10_000, rel=0.05)
    assert busy_share(half, "cpu", 2) == pytest.approx([0.5] * 4, abs=0.02)
    assert served_per_s(over) == pytest.approx(20_000, rel=0.05)


@pytest.mark.parametrize("more", [{}, {"batches": BATCHES}], ids=["inline", "batches"])
def test_a_vote_waits_for_the_check(tmp_path: Path, more: dict[str, Any]) -> None:
    free, costly = (
        ran(tmp_path, **world(4_000, {"verify": cost}, **more)).metric("commit_latency_p50_ns")
        for cost in ("0 s", "400 us")
    )
    assert free + 2 * MS < costly < 3 * free


def test_free_costs_change_nothing_with_batches(tmp_path: Path) -> None:
    plain, free = (ran(tmp_path, **world(5_000, each, batches=BATCHES)) for each in (None, {}))
    assert plain.digest == free.digest


def test_the_default_costs_follow_the_signature_scheme(tmp_path: Path) -> None:
    sections = world(10_000, None, batches=BATCHES)
    sections["clients"]["costs"] = {}
    each_us = 1.4 / 4 + 70 + (0.684 + 6.2) / 2
    shares = busy_share(ran(tmp_path, **sections), "cpu", 2)
    assert shares == pytest.approx([10_000 * each_us / 2e6] * 4, rel=0.02)


def test_a_slow_validator_pays_more(tmp_path: Path) -> None:
    slow = [{"kind": "slow_node", "at": "0 s", "nodes": {"ids": [0]}, "factor": 3}]
    run = ran(tmp_path, **world(4_000, {"verify": "100 us"}, batches=BATCHES), faults=slow)
    assert busy_share(run, "cpu", 2) == pytest.approx([0.6, 0.2, 0.2, 0.2], abs=0.02)


def test_a_crashed_validator_does_no_work_and_catches_up(tmp_path: Path) -> None:
    crash = [{"kind": "crash", "at": "900 ms", "until": "2 s", "nodes": {"ids": [0]}}]
    sections = world(4_000, {"verify": "50 us", "execute": "10 us"}, batches=BATCHES)
    sections["consensus"]["timer_base"] = "300 ms"
    run = ran(tmp_path, **sections, faults=crash)
    assert not run.rows("stations", second=1, station=0, lane="agents")
    assert run.metric("transactions_served") > 0.9 * 16_000


def test_execution_limits_the_answers_and_is_the_bottleneck(tmp_path: Path) -> None:
    sections = world(15_000, {"execute": "200 us", "execution_workers": 2})
    run, asked = on_disk(tmp_path, **sections), scenario(tmp_path, **sections)
    assert served_per_s(run) == pytest.approx(10_000, rel=0.05)
    assert run.metric("transactions_committed") > 0.9 * 60_000
    load = RunLimits.of(run.run, asked, run.outcome.results[0]).busiest
    assert load is not None
    assert load.resource == "CPU for executing transactions"
    assert load.sustained_ppm > 900_000
    more = upgrade_of(asked, load.station, load.lane)
    assert more is not None
    assert (more.setting, more.after) == ("clients.costs.execution_workers", "4")


def test_the_delay_is_added_to_every_latency(tmp_path: Path) -> None:
    near, far = (
        ran(tmp_path, **world(1_000, {"delay": delay})).metric("commit_latency_p50_ns")
        for delay in ("0 s", "100 ms")
    )
    assert far - near == pytest.approx(100 * MS, abs=15 * MS)


@pytest.mark.parametrize("more", [{}, {"batches": BATCHES}], ids=["inline", "batches"])
def test_a_full_mempool_refuses_and_bounds_the_latency(
    tmp_path: Path, more: dict[str, Any]
) -> None:
    run = ran(tmp_path, **world(30_000, {"execute": "100 us"}, mempool=1_500, **more))
    assert served_per_s(run) == pytest.approx(10_000, rel=0.07)
    outcomes = [run.metric(f"transactions_{name}") for name in ("served", "refused", "waiting")]
    assert sum(outcomes) == 120_000
    assert outcomes[2] <= 4 * 1_500
    # Little's law: 6,000 transactions in the mempools, divided by 10,000 per second.
    assert run.metric("commit_latency_p50_ns") == pytest.approx(600 * MS, rel=0.15)


def test_the_simulator_does_no_work_per_transaction(tmp_path: Path) -> None:
    batches = []
    for rate, cost in ((1_000, "1 ms"), (100_000, "10 us")):
        probe = Probe(scenario(tmp_path, **world(rate, {"verify": cost}, size="1 B"))).run()
        batches.append(probe.tables("blocks").collect()["batches"].sum())
    assert batches[1] == pytest.approx(batches[0], rel=0.1)
