"""A closed loop has no growing backlog, and an open load above a full lane does not hold."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.search.capacity.search import Capacity, CapacityRequest
from tests.engine.worlds import scenario
from tests.support.shortcuts import measure_capacity

CLOSED: dict[str, Any] = {
    "duration": "10 s",
    "validators": {"count": 4, "placement": ["aws:eu-north-1"]},
    "consensus": {"timer_base": "1 s", "min_block_interval": "250 ms"},
    "agents": {
        "count": 2_400,
        "placement": ["aws:eu-north-1"],
        "ingress": {"servers": 1, "service": "10 ms"},
        # The arithmetic has no retries, and the waits here exceed the default timeout of 2 s.
        "retries": {"timeout": "60 s"},
        "workload": {"transactions": {"arrivals": {"kind": "closed_loop", "think": "3 s"}}},
    },
    "expect": [{"metric": "commit_latency_p99", "at_most": "4 s"}],
}
"""Four gateways serve 400 requests per second, so N agents wait N / 400 - 3 seconds on average."""


def tried_as_it_is(asked: Any, folder: Path) -> Capacity:
    request = CapacityRequest(of="load", replicates=1, duration_ns=asked.duration_ns, reach=1)
    return measure_capacity(asked, request, folder, workers=0)


@pytest.mark.slow
def test_the_capacity_of_a_closed_loop_is_where_its_latency_ends(tmp_path: Path) -> None:
    """The 99th percentile is 0.42 s above the mean, and so reaches 4 s at 2,630 agents."""
    found = sim.capacity(
        sim.load_scenario(CLOSED), "agents", out=tmp_path, workers=0, progress=False
    )
    assert 2_400 <= found.bracket.held < 2_700 < found.bracket.failed
    assert not any("backlog" in words for trial in found.trials for words in trial.missed)
    assert found.trial(found.bracket.held).runs[0].closed_loop_per_s == pytest.approx(400, rel=0.03)
    assert "The closed loop then commits" in found.answer()[0]
    assert sim.open_capacity(found.path).answer() == found.answer()


@pytest.mark.integration
def test_a_closed_loop_is_judged_after_it_has_settled(tmp_path: Path) -> None:
    """With 20 s to think, 1,100 agents at 40 per second wait 7.5 s, but not in the first 10 s."""
    think = {"agents.workload.transactions.arrivals.think": "20 s"}
    slow = {"agents.count": 1_100, "agents.ingress.service": "100 ms"}
    bound = {"expect": [{"metric": "commit_latency_p99", "at_most": "6 s"}], "waive": ["service"]}
    trial = tried_as_it_is(sim.load_scenario(CLOSED, think | slow | bound), tmp_path).trials[0]
    assert trial.missed[0].startswith("commit_latency_p99 at most 6 s")
    assert "continued to" in trial.missed[0]


@pytest.mark.slow
def test_open_messages_beside_a_closed_loop_still_pile_up(tmp_path: Path) -> None:
    messages = {"arrivals": {"kind": "poisson", "rate": "0.5 /s"}}
    changes = {"agents.count": 100, "agents.workload.messages": messages}
    changes |= {"agents.egress": {"servers": 1, "service": "200 ms"}}
    trial = tried_as_it_is(sim.load_scenario(CLOSED, changes), tmp_path).trials[0]
    assert (trial.verdict, trial.reason) == ("missed", "service.messages")


@pytest.mark.integration
def test_a_load_just_above_a_full_lane_does_not_hold(tmp_path: Path) -> None:
    """Each validator sends its quarter to three peers, so 4 Mbit/s carry 667 per second."""
    network = {"bandwidth": "10 Mbit/s", "consensus_share": "60 %"}
    clients = {"rate": "668 /s", "size": "1000 B", "batches": {"size": "500 kB", "age": "100 ms"}}
    asked = scenario(tmp_path, duration="8 s", network=network, clients=clients, waive=[])
    trial = tried_as_it_is(asked, tmp_path).trials[0]
    assert trial.missed[0].startswith("load: ")
    assert trial.loads[0].lane == "batches"
