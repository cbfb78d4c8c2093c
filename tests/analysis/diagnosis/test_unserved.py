"""Transactions that pile up are late, and absent validators are not taken for an overload."""

from __future__ import annotations

from pathlib import Path

import pytest

import sim
from sim.analysis.story.answer import answer
from sim.analysis.story.troubles import troubles_of
from sim.settings.quantities import AtLeast, Between
from sim.world.agents.kinds import GROUPS

pytestmark = pytest.mark.integration

CUT = {"kind": "partition", "groups": [{"ids": [0, 1, 2]}, {"ids": [3]}], "at": "0 s"}
CUT |= {"until": "8 s"}
CRASH = {"kind": "crash", "nodes": {"ids": [3]}, "at": "0 s"}
DECOY = {"kind": "slow_node", "nodes": {"ids": [1]}, "factor": 1.5, "at": "0 s"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "deadline", "cause"),
    [(CUT, "5 s", "cut off"), (CRASH, "1 s", "down")],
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
    assert share == pytest.approx(750_000, abs=5_000)
    assert not isinstance(share, AtLeast)
    ((label, text),) = troubles_of(run.diagnosis())
    assert label == "unserved"
    reason = f"validator 3 is {cause} due to the fault “{fault['kind']}”"
    assert text.endswith(f"transactions pending; cause: {reason} (`faults.0`)")
    assert answer(run)[-1] == f"Transactions are stuck because {reason} (faults.0)."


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
    assert run.verdict == "missed"
    assert "CPU for checking transactions" in dict(troubles_of(run.diagnosis()))["overloaded"]


@pytest.mark.parametrize("users", ["clients", "agents"])
def test_one_lost_gateway_of_seven_is_seen_beside_pauses(users: str, tmp_path: Path) -> None:
    """Its backlog is no larger than that of a pause, so only the recorded ages show it."""
    flow = {"transactions": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
    agents = {"count": 70, "workload": flow, "failover": None}
    load = {"clients": {"rate": "700 /s"}, "agents": agents}[users]
    cut = {"kind": "partition", "groups": [{"ids": [3]}], "at": "0 s", "until": "12 s"}
    scenario = {
        "duration": "12 s",
        "validators": {"count": 7, "placement": ["aws:us-east-1"]},
        "quorum": {"adaptive": False},
        "consensus": {"timer_base": "1 s", "min_block_interval": "100 ms", "leader": "reshuffled"},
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
    missed = [line.expectation for line in run.verdict.lines if line.outcome == "missed"]
    assert missed[2:] == ["service.transactions"]


def _with_rates(rates: list[int], folder: Path, **settings) -> sim.Result:
    """Run four validators that can check 2,000 transactions per second, at a rate per second."""
    table = folder / "rates.csv"
    table.write_text("time (s),value\n" + "".join(f"{s},{r}\n" for s, r in enumerate(rates)))
    arrivals = {"kind": "table", "file": str(table), "unit": "/s"}
    scenario = {
        "duration": f"{len(rates)} s",
        "protocol": {"kind": "pbft"},
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"min_block_interval": "100 ms"},
        "clients": {"arrivals": arrivals, "costs": {"verify": "2 ms"}},
        "expect": [{"metric": "served_in_time", "at_least": "99 %"}],
    }
    scenario["further_runs"] = False
    return sim.run(sim.load_scenario(scenario | settings), folder, progress=False)


@pytest.mark.parametrize(
    ("deadline", "kind", "verdict"), [("4 s", Between, "not tested"), ("3 s", Between, "missed")]
)
def test_a_backlog_that_is_still_draining_is_not_called_served(deadline, kind, verdict, tmp_path):
    """A spike of 12,000 arrives 4 s before the end. Of all 19,500, 9,000 still wait then."""
    run = _with_rates([500] * 6 + [12_000] + [1_500] * 3, tmp_path, request_deadline=deadline)
    stored = sim.open_run(run.path).diagnosis().result.metrics
    assert stored["transactions_waiting"] == pytest.approx(9_000, rel=0.05)
    assert type(stored["served_in_time_ppm"]) is kind
    assert stored["served_in_time_ppm"] == pytest.approx(10_500 / 19_500 * 1e6, rel=0.1)
    assert isinstance(stored["commit_latency_p99_ns"], AtLeast)
    assert run.verdict == verdict


def test_a_rising_load_within_the_capacity_is_served(tmp_path: Path) -> None:
    slow = {"min_block_interval": "1 s", "timer_base": "5 s"}
    run = _with_rates(list(range(100, 1_001, 100)), tmp_path, consensus=slow)
    assert run.results[0].metrics["served_in_time_ppm"] == 1_000_000
    assert run.verdict == "met"
    assert not list(troubles_of(run.diagnosis()))


@pytest.mark.fixed_leaders
def test_a_backlog_that_swings_with_distant_leaders_is_no_trouble(tmp_path: Path) -> None:
    """Its age falls from 2.2 s to 0.7 s, and then rises to 2.4 s in the second half of the run."""
    regions = ["aws:us-east-1", "aws:us-west-2", "aws:eu-central-1"]
    scenario = {"duration": "10 s", "validators": {"count": 7, "placement": regions}}
    run = sim.run(scenario | {"clients": {"rate": "3000 /s"}}, tmp_path, progress=False)
    assert run.verdict == "met"
    assert not list(troubles_of(run.diagnosis()))


def test_requests_that_wait_for_their_next_attempt_are_late(tmp_path: Path) -> None:
    """The access links lose some requests, and no retry comes before the end."""
    flow = {"arrivals": {"kind": "poisson", "rate": "2 /s"}}
    agents = {"count": 100, "workload": {"transactions": flow, "messages": flow}}
    access = {"share": "100 %", "delay": "10 ms", "spread": "20 ms", "loss": "4 %"}
    agents |= {"access": [access], "retries": {"timeout": "15 s"}}
    scenario = {
        "duration": "10 s",
        "request_deadline": "1 s",
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"min_block_interval": "100 ms"},
        "agents": agents,
    }
    run = sim.run(sim.load_scenario(scenario), tmp_path, progress=False)
    metrics, waiting = run.results[0].metrics, run.table("waiting").collect()
    assert metrics["transactions_served_in_time_ppm"] == pytest.approx(960_000, abs=15_000)
    for group, latency in (("transactions", "commit"), ("messages", "delivery")):
        (kind,) = GROUPS[group]
        assert waiting.filter(kind=kind)["count"].sum() == metrics[f"{group}_waiting"]
        assert metrics[f"{latency}_latency_p99_ns"] > 5_000_000_000
