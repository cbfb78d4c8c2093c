"""A probe runs a replicate in memory, to the digest, metrics and verdict of `sim.run`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.analysis.results import results_of
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.engine.run import run
from sim.record.folder.runs import open_run
from sim.record.metrics import on_demand
from sim.record.metrics.derived import DERIVED
from sim.record.tables.recorder import NullRecorder
from tests.engine.worlds import AGENTS, BUSY, MS, SECOND, scenario
from tests.support.simple import simple

WINDOW = {"from": "500 ms", "to": "1 s", "detail": "messages"}
CASES: dict[str, dict[str, Any]] = {
    "busy": BUSY,
    "steps and a window": {"agents": AGENTS, "record": {"step": "2 s", "window": WINDOW}},
    "violated": {"expect": [{"liveness": {"commit_within": "10 ms"}}], "duration": "1 s"},
}


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_a_probe_has_the_results_of_a_run_and_writes_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    asked = scenario(tmp_path, **CASES[case])
    monkeypatch.chdir(tmp_path)
    probe = Probe(asked).run()
    found = probe.digest, probe.verdict, probe.metrics, probe.table_digests
    assert [path.name for path in tmp_path.iterdir()] == ["case.yaml"]
    outcome = run(asked, tmp_path)
    (result,) = outcome.results
    assert found == (outcome.digest, outcome.verdict, result.metrics, result.tables)
    assert bool(probe.violations) == (case == "violated")
    blocks = open_run(outcome.path).table("blocks").drop("point", "replicate")
    assert probe.tables("blocks").collect().equals(blocks.collect())


@pytest.mark.integration
def test_a_later_replicate_in_two_stretches_is_that_of_a_run(tmp_path: Path) -> None:
    asked = scenario(tmp_path, duration="2 s", replicates=2, agents=AGENTS)
    first, second = run(asked, tmp_path).results
    probe = Probe(asked, 1).run(to_ns=1100 * MS).run()
    assert probe.table_digests == second.tables != first.tables


@pytest.mark.integration
def test_a_probe_stops_at_the_first_look_at_which_its_condition_holds(tmp_path: Path) -> None:
    probe = Probe(scenario(tmp_path, agents=AGENTS))
    seen = []

    def has_25_blocks(world: Replicate) -> bool:
        seen.append(world.chain_rows.height)
        return seen[-1] >= 25

    probe.run(has_25_blocks, every_ns=10 * MS)
    assert probe.world.now_ns == len(seen) * 10 * MS
    assert seen[-2] < 25 <= seen[-1] == probe.metrics["blocks_committed"]
    assert probe.verdict.outcome == "inconclusive"


def test_what_a_probe_cannot_do_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="cannot run a sweep"):
        Probe(scenario(tmp_path, sweep={"grid": {"validators.count": [4, 7]}}))
    probe = Probe(scenario(tmp_path), rows=NullRecorder())
    with pytest.raises(RuntimeError, match="has not run"):
        probe.end()
    assert probe.run(to_ns=SECOND).violations == ()
    with pytest.raises(RuntimeError, match="has no tables"):
        _ = probe.verdict
    with pytest.raises(RuntimeError, match="cannot continue"):
        probe.run()


@pytest.mark.integration
def test_derived_metrics_are_those_of_a_run_and_computed_only_on_request(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    network = {
        "duration": "3 s",
        "protocol": {"kind": "simplex"},
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "signatures": {"kind": "ed25519"},
        "clients": {"rate": "200 /s"},
        "network": {"loss": "0 %", "delays": {"kind": "constant", "delay": "50 ms"}},
    }
    asked = sim.load_scenario(simple(network))
    derived: list[str] = []
    derive = on_demand.derived_value
    monkeypatch.setattr(on_demand, "derived_value", lambda *a: derived.append(a[-1]) or derive(*a))
    metrics = Probe(asked).run().metrics
    assert dict(metrics)["blocks_committed"] == metrics.get("blocks_committed")
    # Simplex proposes every two delays, and commits three delays later.
    assert metrics["block_rate_per_s"] == pytest.approx(10, rel=0.02)
    assert "block_rate_per_s" in metrics
    assert derived == ["block_rate_per_s"]
    assert metrics["block_latency_mean_ns"] == pytest.approx(150 * MS, rel=0.02)
    assert metrics["throughput_per_s"] == pytest.approx(200, rel=0.03)
    assert "throughput" not in metrics
    names = [*(each.name for each in DERIVED), "commit_latency_p90_ns", "throughput_after_1s_per_s"]
    stored = results_of(open_run(run(asked, tmp_path).path), names).of_point(0)[0].metrics
    assert [metrics[name] for name in names] == [stored[name] for name in names]
