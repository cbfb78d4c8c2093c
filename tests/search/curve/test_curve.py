"""Curves of latency against throughput: measured tables and the choice of loads."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.judging.utilisation import ClassLoad
from sim.scenario.model import Scenario
from sim.search.curve import runs
from sim.search.curve.knee import CurvePoint, is_knee_coarse, knee_of, next_loads, saturation_flags
from sim.search.curve.measured import read_points
from sim.search.curve.samples import Sample
from sim.search.curve.variants import scenarios_by_label

NET: dict[str, Any] = {
    "name": "net",
    "duration": "3 s",
    "network": {"delays": {"kind": "constant", "delay": "40 ms"}, "connections": None},
    "signatures": {"kind": "ed25519"},
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "protocol": {"kind": "simplex"},
    "clients": {"rate": "1000 /s", "spacing": "even"},
}
QUIET: dict[str, Any] = {"workers": 0, "progress": False}


def queue(load: float, capacity: float, idle_ms: float = 100, served: float = 1) -> Sample:
    """Return what a run of 20 s measures if one queue has this capacity."""
    latency = idle_ms + 12_000 * max(0, served * load / capacity - 1)
    latencies = dict.fromkeys(("mean", "p50", "p99"), latency)
    committed = min(served * load, capacity)
    return Sample(load, committed, latencies, "CPU", committed / capacity, [])


def traced(model: Callable[[float], Sample], start: float, wanted: int) -> list[CurvePoint]:
    points, loads = list[CurvePoint](), [start]
    while loads:
        points += [CurvePoint(load, (model(load),)) for load in loads]
        points.sort(key=lambda point: point.load)
        loads = next_loads(points, wanted)
    return points


@pytest.mark.parametrize("start", [1, 1_000, 49_000, 60_000, 5_000_000])
@pytest.mark.parametrize("served", [1, 0.7])
def test_the_loads_go_from_idle_to_past_saturation(start: float, served: float) -> None:
    points = traced(lambda load: queue(load, 50_000, served=served), start, 8)
    knee = knee_of(points)
    assert knee is not None
    assert knee.committed == pytest.approx(50_000, rel=0.07)
    assert points[0].committed < 0.15 * 50_000
    assert saturation_flags(points)[-1]
    assert 5 <= len(points) <= 8


def test_noise_in_the_latency_does_not_hide_the_knee() -> None:
    def point(load: float) -> CurvePoint:
        return CurvePoint(load, (queue(load, 240_000, 360 if load == 150_000 else 390),))

    points, loads = list[CurvePoint](), [100_000.0, 150_000, 155_000, 254_000, 440_000]
    while loads:
        points = sorted([*points, *map(point, loads)], key=lambda each: each.load)
        loads = next_loads(points, runs.MOST_POINTS)
    knee = knee_of(points)
    assert knee is not None
    assert knee.committed == pytest.approx(240_000, rel=0.12)


def test_a_collapse_is_bracketed() -> None:
    def model(load: float) -> Sample:
        latencies = {"mean": 100.0} if load < 30_000 else {}
        return Sample(load, load * bool(latencies), latencies, "CPU", 0.001, [])

    knee = knee_of(traced(model, 1_000, 10))
    assert knee is not None
    assert 25_000 < knee.committed < 30_000


def test_a_throughput_that_falls_in_an_overload_does_not_hide_the_knee() -> None:
    def model(load: float) -> Sample:
        if load <= 12_000:
            return queue(load, 12_000)
        full = ClassLoad("cpu", "agents", 10**6, 10**6, 10**6, 0, "here")
        return replace(queue(load, 8_000), suspects=(full,))

    knee = knee_of(traced(model, 4_000, 8))
    assert knee is not None
    assert knee.committed == pytest.approx(12_000, rel=0.12)


@pytest.mark.parametrize("capacity", [1e-9, 1e12])
def test_the_search_ends_without_a_knee(capacity: float) -> None:
    def model(load: float) -> Sample:
        return queue(load, capacity) if capacity > 1 else Sample(load, 0, {}, "", 0, [])

    points = traced(model, 1_000, 6)
    assert knee_of(points) is None
    assert len(points) <= 6


def test_the_knees_of_published_curves() -> None:
    curves = read_points("published/points.csv", {"system": "tusk", "crashed": 0})
    knees = {each.validators: each.knee and each.knee.committed for each in curves}
    assert knees == {4: 52_346, 10: 108_762, 50: 172_019}
    (flat,) = read_points("published/points.csv", {"system": "Mysticeti", "validators": 49})
    assert (flat.knee, flat.statistic, len(flat.below_knee)) == (None, "p50", 3)


def test_an_ordinary_table_reads_like_a_clean_one(tmp_path: Path) -> None:
    clean = pl.DataFrame({"throughput": [1000, 2500], "median latency (ms)": [250, 1500]})
    text = "My runs\n\nTPS;Median Latency [s]\n2500;1,25\n1000;0,25\n\n2500;1,75\n"
    (tmp_path / "runs.csv").write_bytes(text.encode("utf-16"))
    (ours,), (theirs,) = read_points(clean), read_points(tmp_path / "runs.csv")
    assert ours.statistic == theirs.statistic == "p50"
    assert [p.latency_ms for p in theirs.points] == [p.latency_ms for p in ours.points]
    assert (theirs.points[1].lowest_ms, theirs.points[1].highest_ms) == (1250, 1750)


def test_a_bad_table_gets_all_its_errors(tmp_path: Path) -> None:
    text = "nodes,dead,tps,latency_ms,statistic\n4,0,fast,10,mean\n4,4,-1,0,mean\n2.5,0,5,7,max\n"
    (tmp_path / "runs.csv").write_text(text)
    with pytest.raises(sim.ScenarioErrors) as raised:
        read_points(tmp_path / "runs.csv")
    places = [(each.line, each.column) for each in raised.value.errors]
    assert places == [(2, 3), (3, 2), (3, 3), (3, 4), (4, 1), (4, 5)]


@pytest.fixture
def formula(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the simulation by arithmetic."""

    def simulate(scenario: Scenario, replicate: int) -> Sample:
        assert scenario.clients is not None
        costs, load = scenario.clients.costs, (scenario.clients.rate_nhz or 0) / 1e9
        assert costs is not None
        verify_ns = costs.verify_ns or 0
        cpu_ns = costs.receive_ns / scenario.validators.count + verify_ns
        capacity = min(4e9 / max(cpu_ns, 1), 1e9 / max(costs.execute_ns, 1))
        return queue(load, capacity)

    monkeypatch.setattr(runs, "simulate", simulate)


def test_a_knee_between_distant_points_is_rough() -> None:
    def points(*loads: float) -> list[CurvePoint]:
        return [CurvePoint(load, (queue(load, 50_000),)) for load in loads]

    assert is_knee_coarse(points(2_500, 25_000, 62_000))
    assert not is_knee_coarse(points(2_500, 25_000, 48_000, 62_000))


@pytest.mark.integration
@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("curve NET --beside POINTS --where sistem=tusk", "did you mean `system`"),
        ("curve NET --beside POINTS --where system=paxos", "no row has `paxos` in `system`"),
        ("curve NET --beside networks/hosted_validators.csv", "`--table columns.committed=HEADER`"),
        ("curve NET --beside POINTS --table shet=1", "did you mean `sheet`"),
        ("curve NET --beside missing.csv", "missing.csv"),
        ("curve NET --beside POINTS", "at most 7 fit"),
        ("curve NET --points 2", "3 to 40 points"),
        ("curve NET --where system=tusk", "requires `beside`"),
        ("curve NET --vary validators.count", "NAME=VALUE"),
        ("curve NET --vary validators.cuont=4,7", "did you mean `count`"),
        ("curve NET --set duration=1s", "at least 2 s"),
        ("curve NET --set clients=null --set expect=null", "has no transactions"),
    ],
)
def test_mistakes_are_refused_before_any_run(tmp_path: Path, words: str, message: str) -> None:
    words = words.replace("NET", "published/two_chain").replace("POINTS", "published/points.csv")
    result = CliRunner().invoke(app, [*words.split(), "--out", str(tmp_path)])
    assert result.exit_code == 2
    assert message in result.output
    assert not list(tmp_path.rglob("*.jsonl"))


@pytest.mark.integration
def test_a_simulated_curve_has_the_knee_of_its_costs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    costs = {"receive": "800 us", "verify": "0 s", "store_per_kib": "0 s", "execute": "0 s"}
    net = sim.load_scenario(NET, {"clients.costs": costs})
    measured = pl.DataFrame({"name": ["=$a$"] * 2, "tps": [900, 18_000], "latency_ms": [190, 230]})
    asked = {"points": 4, "replicates": 2, "beside": measured, "out": tmp_path, **QUIET}
    found = sim.curve(net, **asked)
    # Four validators, each with four workers that take 0.8 ms per transaction.
    assert found.knees["net"] == pytest.approx(20_000, rel=0.08)
    assert "The bottleneck is the CPU for checking transactions" in repr(found)
    assert "raising validators.workers.agents from 4 to 8 increases" in dict(found.summary())["net"]
    rows = pl.read_csv(found.path / "curve.csv")
    assert rows["source"].to_list() == ["simulated"] * 4 + ["measured"] * 2
    assert rows["curve"][-1] == "'=$a$"
    assert (rows["latency_low_ms"] <= rows["latency_ms"]).all()
    assert re.search(r'<svg[^>]* width="239.76pt"', (found.path / "curve.svg").read_text("utf-8"))
    assert (found.path / "curve.pdf").read_bytes().startswith(b"%PDF")
    monkeypatch.setattr(runs, "simulate", None)
    assert sim.curve(net, **asked).frame().equals(found.frame())


@pytest.mark.integration
def test_two_resources_that_run_out_together_are_both_named(tmp_path: Path) -> None:
    """Checking and executing both allow 20,000 transactions per second."""
    costs = {"receive": "800 us", "verify": "0 s", "store_per_kib": "0 s", "execute": "50 us"}
    net = sim.load_scenario(NET, {"clients.costs": costs})
    found = sim.curve(net, points=3, replicates=1, out=tmp_path, **QUIET)
    checking, executing = found.bottlenecks["net"].split(" and ")
    assert checking.startswith("CPU for checking transactions")
    assert executing.startswith("CPU for executing transactions")
    assert "No bottleneck was confirmed" not in dict(found.summary())["net"]


def test_a_point_that_fills_a_resource_is_saturated() -> None:
    full = ClassLoad("uplink", "batches", 10**6, 10**6, 10**6, 0, "here")
    samples = queue(500, 1_000), replace(queue(1_030, 1_000), suspects=(full,), is_saturated=True)
    assert saturation_flags([CurvePoint(each.offered, (each,)) for each in samples]) == [
        False,
        True,
    ]


@pytest.mark.integration
def test_the_curve_of_a_closed_loop_ends_where_a_resource_is_full(tmp_path: Path) -> None:
    """Four gateways with one server of 40 ms take 100 transactions per second."""
    workload = {"transactions": {"arrivals": {"kind": "closed_loop", "think": "10 s"}}}
    agents = {"count": 300, "placement": ["aws:us-east-1"], "workload": workload}
    agents["ingress"] = {"servers": 1, "service": "40 ms"}
    changes = {"clients": None, "protocol": {"kind": "creto"}, "agents": agents, "duration": "8 s"}
    net = sim.load_scenario(NET, changes | {"consensus.min_block_interval": "200 ms"})
    found = sim.curve(net, points=4, replicates=1, out=tmp_path, **QUIET)
    assert len(found.points["net"]) <= 8
    assert max(point.committed for point in found.points["net"]) == pytest.approx(100, rel=0.1)
    assert found.bottlenecks["net"].startswith("ingress servers")


@pytest.mark.integration
@pytest.mark.usefixtures("formula")
def test_each_combination_of_values_is_a_curve(tmp_path: Path) -> None:
    costs = {"receive": "1 ms", "execute": "0 s"}
    net = sim.load_scenario(NET, {"clients.costs": costs, "protocol.kind": "pbft"})
    vary: dict[str, Any] = {"protocol.kind": ["pbft", "hotstuff"], "validators.count": [4, 8]}
    knees = sim.curve(net, vary=vary, replicates=1, out=tmp_path, **QUIET).knees
    assert list(knees)[1:3] == ["pbft, 8 validators", "hotstuff, 4 validators"]
    assert list(knees.values()) == pytest.approx([16_000, 32_000] * 2, rel=0.05)


@pytest.mark.slow
def test_workers_give_the_same_curve_for_agents(tmp_path: Path) -> None:
    workload = {"transactions": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}}
    agents = {"count": 20, "workload": workload, "ingress": {"servers": 1, "service": "50 ms"}}
    net = sim.load_scenario(NET, {"clients": None, "agents": agents, "duration": "6 s"})
    here, there = (
        sim.curve(net, points=3, replicates=1, out=tmp_path / str(n), workers=n, progress=False)
        for n in (0, 1)
    )
    assert here.frame().equals(there.frame())
    assert here.frame()["committed_per_s"].max() == pytest.approx(4 * 20, rel=0.15)


WINDOWED = NET | {
    "clients": NET["clients"] | {"batches": {"size": "50 kB", "acknowledged": True, "tcp": {}}},
    "duration": "2 s",
}


@pytest.mark.integration
def test_a_connection_carries_one_window_per_round_trip() -> None:
    """Each of four validators sends 100 kB in 80 ms, in transactions of 512 B."""
    scenario = sim.load_scenario(WINDOWED).set({"duration": "4 s", "clients.rate": "15000 /s"})
    sample = runs.simulate(scenario.set({"clients.batches.tcp.max_window": "100 kB"}), 0)
    assert sample.committed == pytest.approx(4 * 100_000 / 0.08 / 512, rel=0.12)


@pytest.mark.integration
@pytest.mark.usefixtures("formula")
def test_curves_take_the_given_labels(tmp_path: Path) -> None:
    scenario = sim.load_scenario(NET).set({"clients.costs": {"verify": "100 us"}})
    asked = {"vary": {"validators.count": [4, 7]}, "points": 3, "replicates": 1, "out": tmp_path}
    curves = sim.curve(scenario, labels=["small", "$7_x$"], **asked, **QUIET)
    assert list(curves.knees) == ["small", "$7_x$"]
    for wrong in (["one"], ["same", "same"], ["a", " "]):
        with pytest.raises(ValueError, match=r"label for each curve.*`7 validators`"):
            sim.curve(scenario, labels=wrong, **asked, **QUIET)


def test_another_kind_keeps_the_stated_keys_and_not_the_old_defaults() -> None:
    spread = {"dissemination": {"kind": "mesh", "fanout": 3}}
    scenario, key = sim.load_scenario(NET | {"consensus": spread}), "consensus.dissemination.kind"
    gossip = scenarios_by_label([scenario], {key: ["mesh", "gossip"]})["gossip"]
    assert gossip.consensus == scenario.set({key: "gossip"}).consensus
    assert (gossip.consensus.dissemination.kind, gossip.consensus.dissemination.fanout) == (
        "gossip",
        3,
    )
