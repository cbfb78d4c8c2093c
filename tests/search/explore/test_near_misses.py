"""The search from near misses finds forks that `run` repeats, and warns of rival certificates."""

from itertools import count
from pathlib import Path
from random import Random

import pytest

from sim.scenario.loading.load import load_scenario
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.counterexample.judging import shrink_schedule
from sim.search.explore.near_misses.attempt import NearMissAttempt
from sim.search.explore.near_misses.hindsight import ChainObserver
from sim.search.explore.portfolio import explore
from sim.search.explore.rounds.history import Slot
from sim.search.explore.rounds.schedule import BYZANTINE, STABLE, Step, fault_count
from sim.search.explore.rounds.script_rules import drop, replace, send
from sim.search.explore.workers import NEAR_MISS, ExploreRequest, Worker, WorkerCoverage
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.settings.fields import to_plain
from tests.search.explore.test_wide_space import network

HERE = Path(__file__).parent
CHONKY = HERE / "chonky.py"


def steered(kind, size, schedules):
    request = ExploreRequest(parts_of(kind)["protocol"], (size,), 1, False, (NEAR_MISS,))
    worker = Worker(request, 0)
    worker.sample(lambda: False, schedules)
    return request, worker.covered


def attempts(small, number):
    observer = ChainObserver(small)
    for seed in range(number):
        seeds = {0: Random(seed).getrandbits(40)}
        yield NearMissAttempt(small, observer, lambda v, h: small.rules.leader(v + h), seeds)


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["autobahn", "hotstuff", "bullshark"])
def test_the_written_schedule_makes_honest_validators_sign_and_commit_the_same(kind):
    small = network(kind, has_short_rounds=True)
    commits = 0
    for attempt in attempts(small, 16):
        assert not attempt.play()
        execution = small.execution(attempt.schedule())
        while execution.number <= attempt.round:
            assert not execution.play_round()
        for me, node in attempt.nodes.items():
            assert execution.nodes[me].chain == node.chain
            assert execution.nodes[me].core.mine == node.core.mine
        commits += len(attempt.chain)
    assert commits


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "size"),
    [
        ("tests.search.explore.wrong_rivals:SmallPrepareQuorum", 4),
        (f"{CHONKY}:FlawedDuplicates", 6),
        ("tests.search.explore.wrong_dags:SkipsOnOneBlame", 4),
    ],
    ids=["small_quorum", "repeated_signers", "dag"],
)
def test_a_near_miss_becomes_a_fork_that_the_engine_repeats(kind, size, tmp_path):
    request, covered = steered(kind, size, 2_000)
    finding = WorkerCoverage.of(covered.plain()).finding
    assert (finding.broke, finding.shape) == ("conflict", covered.finding.shape)
    small = request.network(finding.shape)
    told = Counterexample(small, shrink_schedule(small, finding.schedule, finding.broke))
    assert fault_count(told.schedule) < fault_count(finding.schedule)
    told.save(file := tmp_path / "fork.yaml")
    assert "agreement" in probe(to_plain(load_scenario(file))).monitors


@pytest.mark.integration
def test_a_protocol_that_counts_each_signer_once_withstands_the_search():
    _, covered = steered(f"{CHONKY}:Mended", 6, 30)
    assert (covered.finding, covered.schedules.total()) == (None, 30)
    assert not covered.rival_certificates


def repeated_timeouts(small):
    """Return a schedule in which the second leader justifies its view with one timeout."""
    liar = small.rules.leader(2)
    blank = (0, 0, "nil", "Vote certificate of view 0")
    return liar, (
        Step(1, BYZANTINE, (liar,)),
        send(1, Slot("Timeout", 1, 0), liar, None, blank),
        replace(1, Slot("NewView", 2, 0), liar, None, (f"Timeout of view 1 by {liar}",) * 5),
        replace(1, Slot("Proposal", 2, 0), liar, None, "new block on genesis"),
        Step(9, STABLE),
    )


def test_the_account_shows_the_signers_that_a_list_repeats():
    small = network(f"{CHONKY}:FlawedDuplicates", 6)
    liar, schedule = repeated_timeouts(small)
    told = Counterexample(small, schedule)
    signers = ", ".join([str(liar)] * 5)
    quoted = f"Timeout by {signers} in view 1: [0, 0, nil, Vote certificate for genesis in view 0]"
    assert told.broke == "conflict"
    assert (3, False, f"{liar}: NewView in view 2: [{quoted}]") in told.lines
    assert not network(f"{CHONKY}:Mended", 6).play(schedule)[0]


def test_the_account_shows_the_votes_that_honest_timeouts_report():
    small = network("autobahn")
    leader = small.rules.leader(2)
    uninformed = (leader + 1) % 4
    lost = (
        drop(1, Slot("Cut", 1, 1), None, [uninformed]),
        drop(1, Slot("Prepare", 1, 1), None, None),
    )
    told = str(Counterexample(small, (*lost, Step(6, STABLE))))
    assert f"{uninformed}: Timeout in view 1 of height 1: [0, 0, nil]" in told
    assert "Timeout in view 1 of height 1: [0, 1, B1]" in told
    assert "Timeout: The view of the sender's highest confirmed certificate" in told


@pytest.mark.integration
@pytest.mark.parametrize(("name", "warns"), [("WithReceipts", True), ("WithSharedReceipts", False)])
def test_two_certificates_are_a_warning_unless_they_are_declared(name, warns, monkeypatch):
    turns = count()
    monkeypatch.setattr(
        "sim.search.explore.portfolio._PortfolioSearch._is_over", lambda *_: next(turns) >= 30
    )
    kind = f"{HERE}/harmless_rivals.py:{name}"
    found = explore(kind, nodes=4, strategies=[NEAR_MISS], workers=0, progress=False)
    assert (found.finding, found.exit_code) == ("", 0)
    assert list(found.values()["rival_certificates"]) == ["Receipt"] * warns
    assert ("`exclusive = False` in class Receipt" in str(found)) == warns
    assert ("conflicting certificates" in found.headline()) == warns


def test_the_verdict_says_that_the_main_protocol_is_not_steered():
    found = explore("creto", nodes=4, strategies=[NEAR_MISS], workers=0, progress=False)
    assert found.exit_code == 3
    assert "requires a `Rules` protocol" in str(found)
