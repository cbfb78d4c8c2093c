"""The clockless search finds forks and stalls that `run` repeats, and warns of rival votes."""

from itertools import count
from pathlib import Path
from random import Random

import pytest

import sim
from sim.scenario.loading.load import load_scenario
from sim.search.explore.clockless import search as clockless
from sim.search.explore.clockless.replay import WalkReplay
from sim.search.explore.clockless.states import TIMER, Transitions, outline_of
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.counterexample.judging import shrink_schedule
from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.portfolio import explore
from sim.search.explore.rounds.schedule import fault_count
from sim.search.explore.workers import CLOCKLESS, ExploreRequest, Worker, WorkerCoverage
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.settings.fields import to_plain
from tests.search.explore.test_portfolio import FLAWS
from tests.search.explore.test_wide_space import network

HERE = Path(__file__).parent
CHONKY = HERE / "chonky.py"


def walked(kind, size, schedules):
    request = ExploreRequest(parts_of(kind)["protocol"], (size,), 1, False, (CLOCKLESS,))
    worker = Worker(request, 0)
    worker.sample(lambda: False, schedules)
    return request, worker.covered


def searching(kind):
    request = ExploreRequest(parts_of(kind)["protocol"], (4,), 1, False, (CLOCKLESS,))
    return clockless.ClocklessSearch(request.network(4), Random(1), RuleCoverage(None))


def walks(search, number, monkeypatch):
    """Return the first walks of a search, as they have ended."""
    made = []
    kind = search._kind
    begin = kind.__init__
    monkeypatch.setattr(kind, "__init__", lambda *given: (begin(*given), made.append(given[0]))[0])
    for _ in range(number):
        assert not search.play().broke
    return made


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["pbft", "simplex", "bullshark", "mysticeti"])
def test_the_written_schedule_makes_honest_validators_sign_and_commit_the_same(kind, monkeypatch):
    search = searching(kind)
    commits = 0
    for walk in walks(search, 30, monkeypatch):
        small = search.network.arranged(walk.cast.leaders, 16 * len(walk.trail))
        replay = WalkReplay(small, walk.liar, walk.manners, walk.trail)
        execution = small.execution(replay.schedule(()))
        while execution.number <= replay.round:
            assert not execution.play_round()
        for me, state in walk.states.items():
            assert execution.nodes[me].chain == state.node.chain
            assert list(execution.nodes[me].core.mine) == list(state.node.core.mine)
        commits += len(walk.chain)
    assert commits


@pytest.mark.parametrize("kind", ["tendermint", "bullshark"])
def test_a_copy_goes_on_like_its_original_and_leaves_that_alone(kind):
    small = network(kind)
    transitions = Transitions(RuleCoverage(None))
    original = small.execution(())
    while not original.chain:
        original.play_round()
    copied = small.execution(())
    copied.nodes = {me: transitions.copy(node) for me, node in original.nodes.items()}
    copied.number = original.number
    copied.post = original.post
    copied.chain = original.chain
    before = len(original.chain)
    for execution in (copied, original):
        assert {len(node.chain) for node in original.nodes.values()} <= {0, before}
        for _ in range(12):
            assert not execution.play_round()
    assert len(copied.chain) > before
    assert [each.core.mine for each in copied.nodes.values()] == [
        each.core.mine for each in original.nodes.values()
    ]


def test_an_attempt_leaves_the_state_as_it_was():
    transitions = Transitions(RuleCoverage(None))
    state = transitions.start(network("simplex").node(0), [])
    after = transitions.attempt(state, TIMER)
    assert [type(each.word).__name__ for each in after.posted] == ["Skip"]
    assert outline_of(state.node) == state.outline != after.outline


def test_the_archive_is_bounded(monkeypatch):
    monkeypatch.setattr(clockless, "_MOST_STAGES", 3)
    monkeypatch.setattr(clockless, "_POSITIONS_PER_STAGE", 2)
    search = searching("simplex")
    for _ in range(15):
        search.play()
    shelves = [list(archive._shelves.values()) for _, archive in search._groups]
    assert max(map(len, shelves)) == 3
    assert max(len(shelf.positions) for each in shelves for shelf in each) == 2


def test_nobody_lies_in_a_protocol_that_tolerates_only_crashes(monkeypatch):
    made = walks(searching(f"{FLAWS}/raft_term.py:Mended"), 6, monkeypatch)
    assert {walk.liar for walk in made} == {None}


@pytest.mark.integration
def test_a_stall_after_a_walk_is_found():
    request, covered = walked(f"{FLAWS}/dbft2_lock.py:Flawed", 4, 200)
    finding = covered.finding
    assert (finding.broke, finding.leaders) == ("standstill", ())
    assert request.network_of(finding).play(finding.schedule)[0] == "standstill"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "size"),
    [
        (f"{CHONKY}:FlawedDuplicates", 6),
        (f"{HERE / 'moonshot.py'}:VotesAfterTimeout", 4),
        ("tests.search.explore.wrong_dags:SkipsOnOneBlame", 4),
    ],
    ids=["repeated_signers", "vote_after_timeout", "dag"],
)
def test_a_walk_becomes_a_fork_that_the_engine_repeats(kind, size, tmp_path):
    request, covered = walked(kind, size, 2_000)
    finding = WorkerCoverage.of(covered.plain()).finding
    assert (finding.broke, finding.shape) == ("conflict", covered.finding.shape)
    small = request.network_of(finding)
    told = Counterexample(small, shrink_schedule(small, finding.schedule, finding.broke))
    assert fault_count(told.schedule) < fault_count(finding.schedule)
    told.save(file := tmp_path / "fork.yaml")
    assert "agreement" in probe(to_plain(load_scenario(file))).monitors
    told_again = str(sim.run(file, tmp_path, progress=False))
    assert "cause unknown" not in told_again


@pytest.mark.integration
def test_a_protocol_that_counts_each_signer_once_withstands_the_search():
    _, covered = walked(f"{CHONKY}:Mended", 6, 30)
    assert (covered.finding, covered.schedules.total()) == (None, 30)
    assert not covered.rival_certificates


@pytest.mark.integration
@pytest.mark.parametrize(("name", "warns"), [("WithReceipts", True), ("WithSharedReceipts", False)])
def test_two_certificates_are_a_warning_unless_they_are_declared(name, warns, monkeypatch):
    turns = count()
    monkeypatch.setattr(
        "sim.search.explore.portfolio._PortfolioSearch._is_over", lambda *_: next(turns) >= 30
    )
    kind = f"{HERE}/harmless_rivals.py:{name}"
    found = explore(kind, nodes=4, strategies=[CLOCKLESS], workers=0, progress=False)
    assert (found.finding, found.exit_code) == ("", 0)
    assert list(found.values()["rival_certificates"]) == ["Receipt"] * warns
    assert ("`exclusive = False` in class Receipt" in str(found)) == warns
    assert ("conflicting certificates" in found.headline()) == warns


def test_the_verdict_says_that_the_main_protocol_is_not_walked():
    found = explore("creto", nodes=4, strategies=[CLOCKLESS], workers=0, progress=False)
    assert found.exit_code == 3
    assert "no chosen strategy applies" in found.headline()
    assert "requires a `Rules` protocol" in str(found)
