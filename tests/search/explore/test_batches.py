"""The search has transactions: all must be ordered, and none that is withheld may be decided."""

import pytest

from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.rounds.schedule import BYZANTINE, STABLE, WITHHOLDS, Step
from sim.search.explore.rounds.shapes import NetworkShape
from sim.search.probe import probe
from tests.search.explore.test_wide_space import network, searched

WRONG = "tests.search.explore.wrong_rivals"
LOADED = NetworkShape(4, has_batches=True)


def withholding(small):
    liar = small.rules.leader(3)
    return Step(1, BYZANTINE, (liar,)), Step(1, WITHHOLDS, (liar,), 0), Step(20, STABLE)


@pytest.mark.parametrize("kind", ["autobahn", "pbft", "mysticeti"])
def test_a_run_without_faults_orders_every_batch(kind):
    small = network(kind, has_batches=True)
    execution = small.execution(())
    assert not small.outcome(execution)
    assert max(len(node.ordered) for node in execution.nodes.values()) == 4 * 5


@pytest.mark.slow
def test_the_first_schedule_shows_a_protocol_that_orders_no_transaction(tmp_path):
    request, covered = searched(f"{WRONG}:IncludesNothing", LOADED, 1)
    assert (covered.finding.broke, covered.finding.schedule) == ("starvation", ())
    told = Counterexample(request.network(LOADED), ())
    assert "the final blocks contained 0 of 20 batches" in str(told)
    assert told.store(tmp_path).outcome == "missed"


@pytest.mark.slow
def test_a_final_block_with_a_withheld_batch_is_a_violation(tmp_path):
    small = network(f"{WRONG}:CommitsUnseen", has_batches=True)
    told = Counterexample(small, withholding(small))
    assert told.broke == "unavailable"
    assert "withholds the batch containing its transaction 0" in str(told)
    assert "batch_availability" in probe(small.scenario(told.schedule)).monitors
    assert told.store(tmp_path).outcome == "violated"


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["autobahn", "bullshark"])
def test_a_sound_protocol_orders_only_the_batches_of_the_others(kind):
    small = network(kind, has_batches=True)
    schedule = withholding(small)
    execution = small.execution(schedule)
    assert not small.outcome(execution)
    gateways = {ref.gateway for node in execution.nodes.values() for ref in node.ordered}
    assert gateways == {0, 1, 2, 3} - {*schedule[0].nodes}
    brief = {"duration": "4 s", "expect": [{"safety": "held"}]}
    ran = probe(small.scenario(schedule) | brief)
    assert (ran.refused, ran.breaches) == ("", ())


@pytest.mark.slow
@pytest.mark.parametrize("bug", ["VouchesUnseen", "OverlooksGaps"])
def test_a_withheld_batch_halts_lanes_that_do_not_check_their_cars(bug):
    _, covered = searched(f"{WRONG}:{bug}", LOADED, 200)
    assert covered.finding.broke in ("standstill", "livelock")
    assert WITHHOLDS in [step.kind for step in covered.finding.schedule]
