"""The search tries unequal stakes, and keeps the faulty validators within the fault model."""

from dataclasses import replace
from itertools import combinations, count
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import sim
from sim.protocol.rules import FaultModel, Rules
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.portfolio import _request
from sim.search.explore.rounds.shapes import NetworkShape
from sim.search.explore.rounds.stakes import lopsided_stakes, may_be_faulty
from sim.search.explore.workers import ExploreRequest, Worker, WorkerCoverage
from sim.search.protocols import parts_of

HEADS = f"{Path(__file__).with_name('protocols.py')}:QuorumOfHeads"
ASKED = {"seed": 1, "paced": False, "faults": None, "epoch_blocks": None}
ASKED["strategies"] = ("timed", "guided")


def searched(kind, stakes, schedules):
    shares = ((NetworkShape(4), 3), *((NetworkShape(4, each), 1) for each in stakes))
    request = ExploreRequest(
        parts_of(kind)["protocol"], (4,), 1, False, ("random", "timed", "guided"), shares=shares
    )
    worker, played = Worker(request, 0), count()
    worker.sample(lambda: next(played) >= schedules)
    return request, worker.covered


@given(st.lists(st.integers(1, 20), min_size=4, max_size=9), st.sampled_from([2, 3, 5]))
def test_no_choice_of_faulty_validators_exceeds_the_fault_model(weights, resilience):
    most, fallible = may_be_faulty(weights, FaultModel(resilience))
    assert most <= len(fallible)
    assert most <= len(weights) - 2
    for chosen in combinations(fallible, most):
        assert resilience * sum(weights[me] for me in chosen) < sum(weights)


@pytest.mark.parametrize("resilience", [2, 3, 5])
def test_lopsided_stakes_allow_more_faulty_validators_than_equal_ones(resilience):
    for size in range(max(4, resilience + 1), 14):
        by_heads, model = (size - 1) // resilience, FaultModel(resilience)
        assert may_be_faulty([1] * size, model) == (by_heads, list(range(size)))
        assert may_be_faulty(lopsided_stakes(size, resilience), model)[0] > by_heads


@pytest.mark.integration
def test_a_quorum_of_heads_forks_only_with_unequal_stakes_and_the_engine_agrees(tmp_path):
    assert searched(HEADS, (), 30)[1].finding is None
    request, covered = searched(HEADS, (lopsided_stakes(4, 3),), 300)
    finding = covered.finding
    assert (finding.broke, finding.weights) == ("conflict", (3, 3, 1, 1))
    assert WorkerCoverage.of(covered.plain()) == covered
    found = Counterexample(request.network(finding.shape), finding.schedule)
    assert found.store(tmp_path).outcome == "violated"


@pytest.mark.integration
@pytest.mark.parametrize("stakes", [(3, 3, 1, 1), (10, 1, 1, 1)])
def test_a_correct_protocol_raises_no_alarm(stakes):
    covered = searched("simplex", (lopsided_stakes(4, 3), stakes), 50)[1]
    assert covered.finding is None
    assert covered.weighted[stakes] > 5


@pytest.mark.integration
@pytest.mark.parametrize(
    ("amounts", "tried", "unused"),
    [
        ([2, 1, 2, 1], [(2, 1, 2, 1)], ()),
        ([1] * 4, [], ()),
        ([2] + [1] * 13, [], ("validators.count", "validators.stake")),
        ([6, 1, 1, 1], [(6, 1, 1, 1)], ()),  # A quorum needs 7 of 9.
        ([7, 1, 1, 1], [], ("validators.stake",)),  # A quorum needs 7 of 10.
    ],
)
def test_the_stakes_of_a_small_scenario_are_tried(amounts, tried, unused):
    stake = {"kind": "listed", "amounts": [each * 1_000_000 for each in amounts]}
    scenario = sim.load_scenario(
        {"protocol": {"kind": "simplex"}, "validators": {"count": len(amounts), "stake": stake}}
    )
    found = sim.explore(scenario, budget="10 ms", strategies=["random"], workers=1, progress=False)
    weights = [*dict.fromkeys(shape.weights for shape, _ in found.request.shares if shape.weights)]
    assert (weights, found.request.unused) == ([(3, 3, 1, 1), *tried], unused)
    assert ("were ignored: validators." in str(found)) == bool(unused)


@pytest.mark.slow
def test_a_heavy_validator_is_byzantine_too(tmp_path):
    """33 + 33 and 33 + 26 + 4 + 4 both make 66 of 100, and the first 33 are within f."""
    amounts = [each * 10**6 for each in (33, 33, 26, 4, 4)]
    validators = {"count": 5, "stake": {"kind": "listed", "amounts": amounts}}
    protocol = {"kind": HEADS.replace("QuorumOfHeads", "QuorumOf66")}
    scenario = sim.load_scenario(
        {"duration": "1 s", "protocol": protocol, "validators": validators}
    )
    request = _request(parts_of(scenario)["protocol"], scenario, 5, **ASKED)
    heavy = [(shape, 1) for shape, _ in request.shares if shape.has_heavy_faulty]
    worker = Worker(replace(request, shares=tuple(heavy)), 0)
    worker.sample(lambda: False, 300)
    finding = worker.covered.finding
    assert (finding.broke, finding.shape) == ("conflict", heavy[0][0])
    found = Counterexample(request.network(finding.shape), finding.schedule)
    assert found.store(tmp_path).outcome == "violated"


@pytest.mark.integration
def test_a_leader_that_waits_for_heads_stalls_when_light_validators_crash():
    waits = HEADS.replace("QuorumOfHeads", "WaitsForHeads")
    assert searched(waits, (lopsided_stakes(4, 3),), 200)[1].finding.broke == "standstill"


@pytest.mark.integration
@pytest.mark.parametrize("key", ["commit_wait", "timeout_precommit"])
def test_a_long_pause_is_no_stall(key):
    protocol = {"kind": "tendermint", key: "20 s"}
    worker = Worker(ExploreRequest(protocol, (4,), 1, False, ("timed",)), 0)
    worker.sample(lambda: False, 10)
    assert (worker.covered.finding, worker.covered.false_alarms) == (None, 0)


def test_a_class_cannot_replace_what_the_runtime_provides():
    with pytest.raises(TypeError, match="Mine cannot replace leader, propose"):
        type("Mine", (Rules,), {"propose": print, "leader": print})
    names = ("own_batches", "has_transactions", "wake_on_every_word")
    with pytest.raises(TypeError, match=", ".join(names)):
        type("Mine", (Rules,), dict.fromkeys(names, print))
