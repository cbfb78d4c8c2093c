"""A bound within the error of a percentile is neither met nor missed, in `capacity` and `plan`."""

import pytest

import sim
from sim.analysis.results import results_of
from sim.search.capacity.search import CapacityRequest
from sim.search.plan import records
from sim.search.plan.evidence import PointEvidence
from sim.world.agents.state import counts as agent_counts
from tests.engine.judging.networks import ONE_LOOK, four_regions, poisson
from tests.support.shortcuts import measure_capacity

SECOND = 10**9
MEDIAN = "commit_latency_p50"
LOAD = {"agents.count": 100, "agents.workload": {"transactions": poisson(1)}} | ONE_LOOK


@pytest.fixture(autouse=True)
def histograms_only(monkeypatch):
    monkeypatch.setattr(agent_counts, "MOST_EXACT", 0)


def bounded(at_most_ns):
    return four_regions(LOAD | {"expect": [{"metric": MEDIAN, "at_most": f"{at_most_ns} ns"}]})


def own_trial(scenario, out):
    request = CapacityRequest(of="load", replicates=1, duration_ns=10 * SECOND, reach=1)
    return measure_capacity(scenario, request, out, workers=0)


@pytest.mark.slow
def test_a_capacity_search_does_not_say_that_such_a_load_fails(tmp_path):
    median = own_trial(bounded(60 * SECOND), tmp_path).trials[0].runs[0].commit_latency_p50_ns
    found = own_trial(bounded(median.least), tmp_path)
    assert (found.exit_code, found.trials[0].verdict) == (3, "not tested")
    assert "At 1x, the result is inconclusive: " in " ".join(found.answer())
    assert found.answer()[0] == "The capacity is unknown, because no trial passed conclusively."
    assert dict(found.facts()).keys().isdisjoint({"fails by", "ruled out"})
    missed = own_trial(bounded(median.least - 1), tmp_path)
    assert (missed.exit_code, missed.has_failed) == (1, True)


@pytest.mark.integration
def test_a_plan_does_not_say_that_such_a_deployment_fails(tmp_path):
    def evidence(at_most_ns):
        scenario = bounded(at_most_ns)
        run = sim.open_run(sim.run(scenario, tmp_path, progress=False).path)
        stored = results_of(run).by_place[0, 0]
        found = PointEvidence(scenario, scenario, records.TestedLoad(stage="full run"))
        found.add(run, stored)
        return found.tested(""), stored.result.metrics[f"{MEDIAN}_ns"]

    held, median = evidence(60 * SECOND)
    assert not held.missed
    assert evidence(median.least)[0].outcome == "is inconclusive"
    assert evidence(median.least - 1)[0].outcome == "fails"
