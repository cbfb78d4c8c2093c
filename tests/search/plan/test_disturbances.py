"""A plan sets the one-off damage of a loss apart, and answers even if no machine will do."""

from __future__ import annotations

import pytest

import sim
from tests.engine.judging.networks import QUIET, REGIONS, four_regions, poisson

ASKED = {"keep_validators": True, "replicates": 1} | QUIET
SMALL = {"duration": "5 s", "agents.count": 400, "agents.directory.replicas": 1}


@pytest.mark.slow
def test_the_seconds_of_a_failover_do_not_count_against_a_service_level(tmp_path):
    expect = [
        {"metric": "served_in_time", "at_least": "99.9 %"},
        {"metric": "agent_recovery_time", "at_most": "1 s"},
    ]
    pace = {"consensus.timer_base": "500 ms", "consensus.min_block_interval": "400 ms"}
    plan = sim.plan(four_regions(SMALL | pace | {"expect": expect}), out=tmp_path, **ASKED)
    assert plan.best.fleet == {"aws:c6i.xlarge": 8}
    assert "agents reconnected after" in dict(plan.wording().facts())["one-off damage"]
    assert "transiently misses an expectation (agent recovery time" in " ".join(plan.answer())
    assert sim.open_plan(plan.path).answer() == plan.answer()


@pytest.mark.slow
def test_one_unlucky_pause_after_a_loss_rejects_no_machine(tmp_path):
    changes = {
        "validators.count": 12,
        "consensus.min_block_interval": "250 ms",
        "agents.placement": dict(zip(REGIONS, ("30 %", "35 %", "15 %", "20 %"), strict=True)),
        "agents.workload": {"transactions": poisson(0.1)},
        "expect": [{"metric": "commit_latency_p99", "at_most": "3 s"}],
    }
    plan = sim.plan(four_regions(SMALL | changes), out=tmp_path, **ASKED)
    assert plan.best.fleet == {"aws:c6i.xlarge": 12}
    assert not plan.demands["expected"].failed
    longest_ns = max(test.metrics["longest_commit_gap_ns"] for test in plan.best.evidence)
    assert longest_ns > 4 * 10**9, "It is longer than the latency may be."
    assert "transiently misses an expectation (" in " ".join(plan.answer())


@pytest.mark.slow
def test_a_bound_that_no_machine_keeps_is_named_with_the_nearest_deployment(tmp_path):
    """Messages between regions take longer than a millisecond."""
    expect = [{"safety": "held"}, {"metric": "delivery_latency_p99", "at_most": "1 ms"}]
    scenario = four_regions(SMALL | {"expect": expect})
    plan = sim.open_plan(sim.plan(scenario, survive="none", out=tmp_path, **ASKED).path)
    found = plan.demands["expected"]
    assert (plan.exit_code, found.obstacle) == (1, "expect.1")
    assert found.nearest.fleet == {"aws:c6i.xlarge": 8}
    assert plan.answer()[-1].startswith("The closest candidate is 8 validators on c6i.xlarge")
