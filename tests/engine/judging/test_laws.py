"""The laws of the verdict, on random networks around a known capacity."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import sim
from sim.engine.probe import Probe
from sim.monitor.verdict import OUTCOMES, worst_outcome
from sim.search.capacity.search import CapacityRequest
from sim.search.curve.samples import at_load, simulate
from tests.support.shortcuts import measure_capacity

pytestmark = pytest.mark.integration

CAPACITY_PER_S = 200
EXPECTATIONS = st.sampled_from(
    [
        {"safety": "held"},
        {"metric": "blocks_committed", "at_least": 1, "at_most": 1000},
        {"metric": "block_latency_p50", "at_least": "1 ms", "at_most": "5 s"},
        {"metric": "served_in_time", "at_least": "10 %"},
        {"metric": "served_in_time", "at_least": "99.9 %"},
        {"metric": "commit_share", "at_most": "100 %"},
        {"metric": "commit_latency_p99", "at_most": "20 s"},
        {"liveness": {"commit_within": "7 s"}},
    ]
)
few = settings(max_examples=6)


@st.composite
def crashes(draw, count, name, seconds):
    at = draw(st.sampled_from(seconds))
    ids = draw(st.lists(st.integers(0, 3), min_size=count, max_size=count, unique=True))
    times = {"at": f"{at} s", "until": f"{at + draw(st.integers(1, 2))} s"}
    return {"kind": "crash", "name": name, "nodes": {"ids": ids}, **times}


@st.composite
def networks(draw, most_faults=1):
    """Draw four validators at a load that is not within 2 % of what they can execute."""
    percent = draw(st.sampled_from([2, 60, 88, 95, 106, 150]))
    faults = st.integers(1, 2).flatmap(lambda count: crashes(count, "first", (1, 2)))
    return {
        "seed": draw(st.integers(0, 999)),
        "duration": "8 s",
        "request_deadline": draw(st.sampled_from(["2 s", "30 s"])),
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"min_block_interval": "400 ms"},
        "quorum": {"adaptive": False},
        "clients": {"rate": f"{percent * CAPACITY_PER_S // 100} /s", "costs": {"execute": "5 ms"}},
        "faults": draw(st.lists(faults, max_size=most_faults)),
    }


def verdict(values):
    return Probe(sim.load_scenario(values)).run().verdict


def of_checks(values):
    """Return the worst outcome of the checks, without the line on whether a fault took effect."""
    return worst_outcome(line.outcome for line in verdict(values).lines if line.check)


@few
@given(networks(), EXPECTATIONS)
def test_an_expectation_never_improves_a_verdict(network, expectation):
    without, stated = (verdict(network | {"expect": e}).outcome for e in ([], [expectation]))
    assert OUTCOMES.index(stated) >= OUTCOMES.index(without)


@few
@given(networks(), crashes(2, "harm", (5, 6)))
def test_added_harm_never_makes_a_verdict_met(network, harm):
    if of_checks(network) != "met":
        assert of_checks(network | {"faults": [*network["faults"], harm]}) != "met"


@few
@given(networks(), st.integers(1, 7))
def test_a_harmless_fault_changes_no_check(network, at):
    slower = {"kind": "slow_node", "nodes": {"ids": [3]}, "factor": 1.001, "at": f"{at} s"}
    assert of_checks(network | {"faults": [*network["faults"], slower]}) == of_checks(network)


@settings(max_examples=3)
@given(networks(most_faults=0))
def test_all_commands_agree(tmp_path_factory, network):
    folder = tmp_path_factory.mktemp("agreement")
    scenario = sim.load_scenario(network)
    run = sim.run(scenario, folder, progress=False)
    assert run.verdict.lines == verdict(network).lines == sim.open(run.path).verdict.lines
    assert run.exit_code == {"met": 0, "missed": 1, "not tested": 3}[run.verdict]
    per_s = int(network["clients"]["rate"].removesuffix(" /s"))
    assert (run.verdict == "met") <= (per_s < CAPACITY_PER_S)
    request = CapacityRequest(of="load", replicates=1, duration_ns=scenario.duration_ns, reach=1)
    assert measure_capacity(scenario, request, folder, workers=0).trials[0].verdict == run.verdict
    contradiction = "overloaded" if run.verdict == "met" else "carried"
    assert simulate(at_load(scenario, per_s), 0).judgement != contradiction
