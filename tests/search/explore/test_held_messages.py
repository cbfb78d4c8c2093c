"""Held messages and a hidden commit fork flawed protocols, and leave correct ones alone."""

from pathlib import Path
from random import Random

import pytest

from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.held.attempt import HeldAttempt
from sim.search.explore.held.plan import Planner
from sim.search.explore.rounds import network as networks
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import BYZANTINE, ONGOING, STABLE, WITHHOLDS, Step, liars_of
from sim.search.explore.tactics.ongoing_attack import Behaviour
from sim.search.explore.workers import GUIDED, HELD, TIMED, ExploreRequest, Worker
from sim.search.probe import probe
from sim.search.protocols import parts_of
from tests.search.explore.scoring import unseen
from tests.search.explore.scoring.mutator import own_kind
from tests.search.explore.test_portfolio import FLAWS

pytestmark = pytest.mark.integration

MOONSHOT = Path(__file__).with_name("moonshot.py")
MONADBFT = f"{unseen.OWN / 'monadbft.py'}:MonadBft"


def searched(protocol, schedules, strategies=(HELD,)):
    request = ExploreRequest(parts_of(protocol)["protocol"], (4,), 1, False, strategies)
    worker = Worker(request, 0)
    worker.sample(lambda: False, schedules)
    return request, worker.covered.finding


def mutant(change):
    (found,) = (each for each in unseen.broken_mutants().values() if each.change == change)
    return {"kind": own_kind(found.sources, "MonadBft"), "settings": {}}


def attempts(kind, number):
    small = SmallNetwork(parts_of(kind)["protocol"], 4, 6, has_short_rounds=True)
    planner = Planner(small, Random(1))
    for _ in range(number):
        attempt = HeldAttempt(small, planner.leader_of, planner.draw())
        assert not attempt.play()
        yield small, attempt


@pytest.mark.slow
def test_a_vote_after_a_timeout_forks_honest_validators():
    request, finding = searched(f"{MOONSHOT}:VotesAfterTimeout", 300)
    small = request.network(finding.shape)
    assert (finding.broke, liars_of(finding.schedule)) == ("conflict", ())
    assert "agreement" in probe(small.scenario(finding.schedule)).monitors
    request, alarm = searched(f"{MOONSHOT}:Moonshot", 60)
    assert (alarm, request.network(finding.shape).play(finding.schedule)[0]) == (None, "")


@pytest.mark.slow
def test_an_anchor_that_is_tested_against_the_wrong_one_forks_a_dag():
    wrong = {"kind": "tests.search.explore.wrong_dags:ReachedFromTheNewest"}
    request, finding = searched(wrong, 300, (TIMED, GUIDED))
    assert finding.broke == "conflict"
    *dags, certificates = Counterexample(request.network(finding.shape), finding.schedule).drawings
    listed = {row[0] for row in certificates.rows}
    for row in (row for dag in dags for row in dag.rows if row[0]):
        held = [by for by, cell in enumerate(row[1:-1]) if cell.strip("*") != "-"]
        assert {f"Vote for B{row[0]}.{by} in view {row[0]}" for by in held} <= listed
    assert all(len(row[1].split(", ")) >= 3 for row in certificates.rows)
    request, alarm = searched("bullshark", 10, (TIMED, GUIDED))
    assert (alarm, request.network(finding.shape).play(finding.schedule)[0]) == (None, "")


def test_a_justification_that_is_false_in_one_field_is_found():
    _, finding = searched(mutant("`is_nec` is left out"), 300)
    assert (finding.broke, len(liars_of(finding.schedule))) == ("conflict", 1)


@pytest.mark.parametrize("kind", [MONADBFT, "tendermint"], ids=["monadbft", "tendermint"])
def test_the_written_schedule_repeats_what_was_played(kind):
    for small, attempt in attempts(kind, 15):
        execution = small.execution(attempt.schedule())
        while execution.number < execution.healed:
            assert not execution.play_round()
        played = [(node.chain, node.core.mine) for node in attempt.nodes]
        assert [(node.chain, node.core.mine) for node in execution.nodes.values()] == played


def test_nobody_lies_in_a_protocol_that_tolerates_only_crashes():
    schedules = [attempt.schedule() for _, attempt in attempts(f"{FLAWS}/raft_term.py:Mended", 15)]
    actions = {step.detail.does for each in schedules for step in each if step.detail}
    assert (actions, {*map(liars_of, schedules)}) == ({"drop", "delay"}, {()})


def test_a_livelock_counts_after_enough_views_and_its_scenario_repeats_it(monkeypatch):
    monkeypatch.setattr(networks, "ONGOING_VIEWS", 30)
    small = SmallNetwork(parts_of(mutant("`self.f` becomes `self.f - 1`"))["protocol"], 4, 3)
    early = (Behaviour("Timeout", "ahead", 0, 1), Behaviour("Proposal", "silent", 0, 1))
    liar = (small.first_leader,)
    schedule = (Step(1, BYZANTINE, liar), Step(1, STABLE), Step(1, ONGOING, liar, early))
    broke, rounds = small.play(schedule)
    assert (broke, 30 <= rounds < small.timeout_rounds()) == ("livelock", True)
    assert probe(small.scenario(schedule)).monitors == ("liveness",)


def test_monadbft_gives_up_a_tip_whose_batch_nobody_has():
    small = SmallNetwork(parts_of(MONADBFT)["protocol"], 4, 3, has_batches=True)
    liar = (small.rules.leader(3),)
    attack = Step(2, ONGOING, liar, (Behaviour("Report", "ahead", 0, 1),))
    schedule = (Step(1, BYZANTINE, liar), Step(1, WITHHOLDS, liar, 0), Step(2, STABLE), attack)
    assert small.play(schedule)[0] == ""


def test_a_fork_lists_every_certificate_that_a_validator_has_held():
    request, finding = searched(f"{FLAWS}/simplex_finalize.py:Flawed", 300)
    small = request.network_of(finding)
    small.outcome(execution := small.execution(finding.schedule))
    slots = (each for node in execution.nodes.values() for each in node.core.heard.slots.items())
    held = {(slot, value) for slot, tally in slots for value in tally.certificates if slot[1]}
    rows = Counterexample(small, finding.schedule).drawings[-1].rows
    assert len(rows) == len(held)
    assert any(" for B" not in row[0] for row in rows), "a certificate that ends a view"
