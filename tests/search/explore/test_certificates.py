"""A counterexample shows every quorum and signer, and draws a late message from its making."""

from pathlib import Path

import pytest

from sim.search.explore.counterexample import diagram
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.rounds.history import Slot
from sim.search.explore.rounds.schedule import BYZANTINE, STABLE, Step
from sim.search.explore.rounds.script_rules import delay, drop
from tests.search.explore.test_wide_space import network

pytestmark = pytest.mark.fixed_leaders

FLAWED = f"{Path(__file__).with_name('timeout_quorums.py')}:VotesAfterItsTimeout"
FORK = (
    drop(1, Slot("Vote", 1, 0), [1, 2, 3], [1, 2, 3]),
    drop(3, Slot("Proposal", 2, 0), [0], [1]),
    delay(3, Slot("Proposal", 2, 0), [0], [2, 3], 47),
    drop(27, Slot("Timeout", 2, 0), [0], [1, 2, 3]),
    Step(28, STABLE),
)


@pytest.fixture(scope="module")
def fork():
    return Counterexample(network(FLAWED, has_short_rounds=True), FORK)


def timeouts(told):
    rows = told._certificates.table(told._name, told.last).rows
    return [row for row in rows if row[0].startswith("Timeout")]


@pytest.mark.integration
def test_a_fork_lists_the_quorums_of_timeouts_that_each_validator_has_held(fork):
    assert fork.broke == "conflict"
    assert timeouts(fork) == [
        ["Timeout in view 1", "1, 2, 3", "0, 1, 2, 3 in round 26"],
        ["Timeout in view 2", "0, 1, 2, 3", "0 in round 51"],
        ["Timeout in view 2", "1, 2, 3", "1, 2, 3 in round 51"],
    ]


@pytest.mark.parametrize(
    ("unheard", "signers", "holders"), [([2, 3], "0, 1", "0, 1"), ([0], "0, 1, 2, 3", "0")]
)
def test_a_quorum_of_timeouts_is_one_of_stake(unheard, signers, holders):
    """The quorum is 5 of 7: the two heavy validators are one, and the three lightest are none."""
    lost = (
        drop(1, Slot("Proposal", 1, 0), None, None),
        drop(1, Slot("Timeout", 1, 0), unheard, None),
    )
    told = Counterexample(network(FLAWED, weights=(3, 2, 1, 1)), (*lost, Step(8, STABLE)))
    told.last = 7
    _, first_signers, first_holders = timeouts(told)[0]
    assert (first_signers, first_holders.partition(" in ")[0]) == (signers, holders)


def test_a_quorum_of_timeouts_is_the_one_that_the_protocol_declares(tmp_path):
    source = Path(FLAWED.rpartition(":")[0]).read_text()
    unanimous = """

class Unanimous(VotesAfterItsTimeout):
    def quorum_of(self, phase):
        return 4 if phase is Timeout else self.quorum
"""
    (tmp_path / "unanimous.py").write_text(source + unanimous)
    lost = (
        drop(1, Slot("Proposal", 1, 0), None, None),
        drop(1, Slot("Timeout", 1, 0), [0], None),
    )
    small = network(f"{tmp_path / 'unanimous.py'}:Unanimous")
    told = Counterexample(small, (*lost, Step(8, STABLE)))
    told.last = 7
    _, signers, holders = timeouts(told)[0]
    assert (signers, holders.partition(" in ")[0]) == ("0, 1, 2, 3", "0")


def test_the_main_protocol_lists_its_timeout_certificates():
    small = network("creto")
    told = Counterexample(small, (Step(1, "down", (small.first_leader,)),))
    others = ", ".join(str(me) for me in range(4) if me != small.first_leader)
    assert timeouts(told)[0][1] == others


def test_a_block_that_a_validator_refuses_to_commit_is_not_final(fork):
    rows = {row[0][-2:]: row[3:] for row in fork.drawings[0].rows}
    assert (rows["B1"], rows["B4"]) == (["0, 1, 2, 3", ""], ["", "0, 1, 2, 3"])


def test_the_rounds_show_a_vote_that_its_byzantine_signer_only_counted():
    schedule = (Step(1, BYZANTINE, (0,)), drop(1, Slot("Vote", 1, 0), [0, 1], None))
    told = Counterexample(network(FLAWED), (*schedule, Step(8, STABLE)))
    assert (2, False, "0: Vote for B1 in view 1, signed but not sent") in told.lines


@pytest.mark.slow
def test_the_diagram_draws_a_delayed_message_from_the_round_of_its_making(fork, monkeypatch):
    scenes = []
    draw = diagram.draw
    monkeypatch.setattr(diagram, "draw", lambda *given: scenes.append(given[0]) or draw(*given))
    fork.plot()
    (shown,) = scenes
    round_ns = fork.network.round_ns
    late = shown.messages.filter(kind="proposal", view=2).select("sent_ns", "ended_ns") // round_ns
    assert late.rows() == [(3, 50), (3, 50)]
    proposed = [each for each in shown.happenings if (each.kind, each.view) == ("proposed", 2)]
    assert [each.time_ns for each in proposed] == [3 * round_ns]
