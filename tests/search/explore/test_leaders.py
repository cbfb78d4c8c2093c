"""A livelock counts only if it outlasts the honest leaders in a row that the protocol needs."""

from collections import Counter
from pathlib import Path

import pytest

from sim.scenario.loading.load import load_scenario
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.counterexample.judging import is_real
from sim.search.explore.portfolio import explore
from sim.search.explore.result import Explored
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import BYZANTINE, ONGOING, STABLE, Step
from sim.search.explore.rounds.watched import LIVELOCK
from sim.search.explore.tactics.ongoing_attack import Behaviour
from sim.search.explore.workers import ExploreRequest, Worker
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.settings.fields import to_plain
from tests.support.paths import ROOT

FLAWS = ROOT / "scenarios/flaws"
OWN = Path(__file__).with_name("protocols.py")
SPOILS_TWO_VIEWS = (
    Behaviour("Proposal", "twin", 3, 1),
    Behaviour("Vote", "blank", 0, 1),
    Behaviour("NewView", "blank", 0, 1),
)
ONGOING_BY_1 = (Step(1, BYZANTINE, (1,)), Step(2, STABLE), Step(2, ONGOING, (1,), SPOILS_TWO_VIEWS))


def network(kind, **settings):
    return SmallNetwork(parts_of(str(kind))["protocol"] | settings, 4, 3)


def hotstuff_that_declares(folder, leaders):
    (folder / "mine.py").write_text(
        "from sim.protocol.baselines.hotstuff import HotStuff\n"
        f"class Mine(HotStuff):\n    honest_leaders = {leaders!r}\n"
    )
    return f"{folder}/mine.py:Mine"


@pytest.mark.parametrize(
    ("kind", "needed"),
    [
        *((kind, 1) for kind in ("creto", "pbft", "tendermint", "simplex")),
        (f"{FLAWS}/tendermint_valid.py:Flawed", 1),
        *((kind, 8) for kind in ("hotstuff", "streamlet")),
    ],
    ids=lambda each: Path(str(each)).name,
)
def test_only_a_pipelined_commit_rule_is_granted_several_honest_leaders(kind, needed):
    assert network(kind).honest_leaders == needed


@pytest.mark.integration
@pytest.mark.parametrize(("declared", "counts"), [(None, False), (3, True), (4, False)])
def test_hotstuff_needs_more_honest_leaders_than_a_rotation_of_four_has(tmp_path, declared, counts):
    small = network(hotstuff_that_declares(tmp_path, declared))
    assert small.play(ONGOING_BY_1)[0] == LIVELOCK
    assert is_real(small, ONGOING_BY_1, LIVELOCK) == counts


@pytest.mark.slow
def test_the_engine_shows_that_livelock_and_a_reign_of_four_views_ends_it():
    small = network("hotstuff")
    assert probe(small.scenario(ONGOING_BY_1)).monitors == ("liveness",)
    assert not network("hotstuff", reign=4).play(ONGOING_BY_1)[0]


@pytest.mark.replay
@pytest.mark.slow
def test_a_saved_livelock_is_violated_although_one_block_becomes_final(tmp_path):
    behaviours = (SPOILS_TWO_VIEWS[0], Behaviour("Vote", "silent", 0, 1), SPOILS_TWO_VIEWS[2])
    schedule = (Step(1, BYZANTINE, (2,)), Step(2, STABLE), Step(2, ONGOING, (2,), behaviours))
    told = Counterexample(network("hotstuff"), schedule)
    assert told.conclusion()[0].startswith("Only 1 block became final")
    assert not [each for each in told.conclusion() if "has received" in each]
    told.save(file := tmp_path / "livelock.yaml")
    assert probe(to_plain(load_scenario(file))).monitors == ("liveness",)
    assert "test a fix with `creto-sim explore`" in file.read_text()


@pytest.mark.integration
def test_a_livelock_that_needs_no_rotation_counts_in_a_pipelined_protocol():
    small = network(f"{OWN}:Resentful")
    assert (small.honest_leaders, small.play(ONGOING_BY_1)[0]) == (8, LIVELOCK)
    assert is_real(small, ONGOING_BY_1, LIVELOCK)


@pytest.mark.integration
def test_the_verdict_warns_of_a_livelock_that_needs_rotation(monkeypatch):
    request = ExploreRequest({"kind": "hotstuff"}, (4,), 1, False, ("random",))
    monkeypatch.setattr("sim.search.explore.workers.random_schedule", lambda *_: ONGOING_BY_1)
    worker = Worker(request, 0)
    worker.sample(lambda: bool(worker.covered.schedules))
    assert (worker.covered.finding, worker.covered.rotation_livelocks) == (None, Counter({4: 1}))
    told = str(Explored(request, request.network(4).model, (worker.covered,), 0, 1, None, False))
    for words in ("round-robin", "(4 validators)", "8 consecutive honest", "`honest_leaders = 1`"):
        assert words in told


@pytest.mark.parametrize("wrong", [0, 31, True, "five"])
def test_a_wrong_number_of_leaders_is_refused(tmp_path, wrong):
    with pytest.raises(ValueError, match="honest_leaders` must be an integer from 1 to 30"):
        explore(hotstuff_that_declares(tmp_path, wrong), 0.001, workers=0)
