"""Transactions that pile up are late, and absent validators are not taken for an overload."""

from __future__ import annotations

from pathlib import Path

import pytest

import sim
from sim.analysis.answer import answer
from sim.analysis.troubles import troubles_of
from sim.settings.quantities import AtLeast

CUT = {"kind": "partition", "groups": [{"ids": [0, 1, 2]}, {"ids": [3]}], "at": "0 s"}
CUT |= {"until": "8 s"}
CRASH = {"kind": "crash", "nodes": {"ids": [3]}, "at": "0 s"}
DECOY = {"kind": "slow_node", "nodes": {"ids": [1]}, "factor": 1.5, "at": "0 s"}


@pytest.mark.parametrize(
    ("fault", "deadline", "cause"),
    [(CUT, "5 s", "cut off (partition"), (CRASH, "1 s", "down (crash")],
)
def test_a_quarter_of_the_clients_is_not_served(fault, deadline, cause, tmp_path: Path) -> None:
    scenario = {
        "duration": "8 s",
        "request_deadline": deadline,
        "protocol": {"kind": "pbft"},
        "network": {"delays": {"kind": "constant", "delay": "20 ms"}},
        "validators": {"count": 4},
        "consensus": {"min_block_interval": "100 ms"},
        "clients": {"rate": "2000 /s", "batches": {"size": "500 kB", "age": "50 ms"}},
        "faults": [fault, DECOY],
    }
    run = sim.run(sim.load_scenario(scenario), tmp_path, progress=False)
    share = run.results[0].metrics["served_in_time_ppm"]
    assert share == pytest.approx(735_000, abs=15_000)  # At most three quarters.
    assert not isinstance(share, AtLeast)
    ((label, text),) = troubles_of(run.diagnosis())
    assert label == "unserved"
    assert text.endswith(f"transactions wait; cause: validator 3 is {cause}, `faults.0`)")
    assert answer(run)[-1] == f"Transactions wait because validator 3 is {cause}, faults.0)."


def test_a_short_run_far_over_its_capacity_is_not_called_healthy(tmp_path: Path) -> None:
    """Four workers check 2,000 of the 8,000 transactions that are offered per second."""
    scenario = {
        "duration": "5 s",
        "protocol": {"kind": "pbft"},
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"min_block_interval": "100 ms"},
        "clients": {"rate": "8000 /s", "costs": {"verify": "2 ms"}},
        "expect": [{"metric": "served_in_time", "at_least": "99 %"}],
    }
    run = sim.run(sim.load_scenario(scenario), tmp_path, progress=False)
    metrics = run.results[0].metrics
    assert metrics["served_in_time_ppm"] == pytest.approx(250_000, rel=0.15)
    assert isinstance(metrics["served_in_time_ppm"], AtLeast)
    assert isinstance(metrics["commit_latency_p50_ns"], AtLeast)
    assert run.verdict == "not tested"
    assert "CPU for checking transactions" in dict(troubles_of(run.diagnosis()))["overloaded"]


@pytest.mark.parametrize("users", ["clients", "agents"])
def test_one_lost_gateway_of_seven_is_seen_beside_pauses(users: str, tmp_path: Path) -> None:
    """Its backlog is no larger than that of a pause, so only the recorded ages show it."""
    flow = {"transactions": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
    load = {"clients": {"rate": "700 /s"}, "agents": {"count": 70, "workload": flow}}[users]
    cut = {"kind": "partition", "groups": [{"ids": [3]}], "at": "0 s", "until": "12 s"}
    scenario = {
        "duration": "12 s",
        "validators": {"count": 7, "placement": ["aws:us-east-1"]},
        "quorum": {"adaptive": False},
        "consensus": {"timer_base": "1 s", "min_block_interval": "100 ms", "leader": "round_robin"},
        users: load,
        "faults": [cut],
        "expect": [
            {"metric": "served_in_time", "at_least": "99 %"},
            {"metric": "commit_latency_p99", "at_most": "5 s"},
        ],
    }
    run = sim.run(sim.load_scenario(scenario), tmp_path, progress=False)
    metrics = run.results[0].metrics
    offered = metrics["transactions_offered"]
    assert metrics["transactions_served"] / offered < metrics["served_in_time_ppm"] / 1e6
    assert metrics["served_in_time_ppm"] / 1e6 == pytest.approx(6 / 7, abs=0.05)
    assert [line.outcome for line in run.verdict.lines] == ["missed", "missed"]
