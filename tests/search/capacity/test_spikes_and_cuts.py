"""Limits that the mean of a station does not show: a spike, and a narrow cut of a graph."""

from __future__ import annotations

import networkx as nx
import pytest

import sim
from sim.analysis.diagnosis.limits import RunLimits
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.engine.stations.servers import WHOLE
from tests.support.simple import simple_scenario

REGIONS = [f"aws:eu-{each}" for each in ("north-1", "south-1", "west-3", "west-1")]
PACE = {"timer_base": "500 ms", "min_block_interval": "250 ms"}
QUIET = {"workers": 0, "progress": False}


def bridged(per_second):
    """Return two triangles, whose one bridge carries 125 transactions per second each way."""
    peers = nx.barbell_graph(3, 0)
    peers[2][3]["bandwidth"] = "1 Mbit/s"
    batches = {"size": "500 kB", "age": "100 ms"}
    return simple_scenario(
        {
            "duration": "3 s",
            "signatures": {"kind": "ed25519"},
            "validators": {"count": 6, "placement": REGIONS[:1]},
            "consensus": PACE | {"dissemination": {"kind": "mesh", "graph": peers}},
            "clients": {"rate": f"{per_second} /s", "size": "1000 B", "batches": batches},
            "waive": [],
        }
    )


def spiked():
    """Return gateways whose links are a fifth in use, and just over full during a spike."""
    messages = {
        "arrivals": {"kind": "poisson", "rate": "1 /s"},
        "size": "100 kB",
        "destinations": {"kind": "uniform", "locality": "98 %"},
    }
    patient = {"timeout": "30 s"}  # Retries would turn the spike into a storm.
    return simple_scenario(
        {
            "duration": "15 s",
            "network": {"bandwidth": "200 Mbit/s"},
            "validators": {"count": 4, "placement": REGIONS},
            "consensus": PACE,
            "agents": {"count": 200, "workload": {"messages": messages}, "retries": patient},
            "faults": [{"kind": "overload_burst", "at": "4 s", "until": "6 s", "factor": 5}],
            "expect": [{"metric": "delivery_latency_p99", "at_most": "2 s"}],
            "waive": [],
        }
    )


def limits_of(scenario):
    probe = Probe(scenario)
    probe.run().end()
    return RunLimits(MachineAccount(scenario, probe.tables))


@pytest.mark.integration
def test_a_cut_carries_what_is_submitted_on_one_side():
    limits = limits_of(bridged(100))
    assert limits.busiest.lane == "cut"
    assert limits.busiest.sustained_ppm == pytest.approx(400_000, rel=0.1)
    assert limits.summary.startswith("individual peer links are reported only if overloaded")


@pytest.mark.fixed_leaders
def test_a_full_cut_is_the_limit():
    assert limits_of(bridged(500)).summary.startswith("the bottleneck is the narrowest cut")


@pytest.mark.integration
def test_a_curve_that_stalls_says_why_it_has_tested_no_bottleneck(tmp_path):
    found = sim.curve(bridged(2_000), points=3, replicates=1, out=tmp_path, **QUIET)
    said = " ".join(str(found).split())
    assert "the chain stalls under the highest load" in said
    assert "the busiest resource is the narrowest cut" in said


@pytest.mark.integration
def test_a_spike_that_waits_at_the_downlink_does_not_overload_the_uplink():
    account = limits_of(spiked()).account
    assert max(account.series("uplink", WHOLE, 0)) > 1
    assert ("uplink", 0) not in account.queued
    assert account.overloads == []


@pytest.mark.slow
def test_the_bottleneck_of_a_spike_is_named_at_its_peak(tmp_path):
    found = sim.capacity(spiked(), precision=50, out=tmp_path, **QUIET)
    # At twice the load, the spike leaves 2 s of work.
    assert found.values()["held"] > 1.2
    assert found.values()["failed"] < 3
    facts = dict(found.facts())
    assert facts["bottleneck"].startswith("downlink (all traffic together)")
    assert facts["bottleneck"].endswith("at its peak")
    assert found.bottleneck.peak_ppm > 1_000_000
    assert facts["fails by"].startswith("99th percentile delivery latency")
    assert dict(sim.open_capacity(found.path).facts()) == facts
