"""`explore` and `fuzz` find an unsafe custom quorum rule, and clear safe custom rules."""

from __future__ import annotations

import pytest

import sim
from sim.answers.errors import Unworkable
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.watched import STANDSTILL
from sim.search.fuzz.around import draw_around
from sim.search.protocols import custom_rules, parts_of
from tests.support import custom_rules as rules

QUIET = {"workers": 0, "progress": False}
pytestmark = pytest.mark.integration


def network(changes):
    return sim.load_scenario({"validators": {"count": 4}}).set(changes)


def impatient(floor):
    """Return a network whose quorum falls from 75 % to 50 % or 67 % after a timeout."""
    rule = {"kind": f"{rules.__file__}:Impatient", "settings": {"floor": floor}}
    levels = ["50 %", "67 %", "75 %"]
    return network({"quorum": {"rule": rule, "levels": levels, "initial_level": 2}})


def test_explore_finds_an_unsafe_quorum_rule_and_a_run_repeats_it(tmp_path):
    found = sim.explore(impatient(0), budget="30 s CPU", nodes=4, out=tmp_path, **QUIET)
    assert found.exit_code == 1
    assert "quorum_overlap" in str(found)
    (saved,) = tmp_path.glob("*.yaml")
    assert str(sim.run(saved, tmp_path / "run", progress=False).verdict) == "violated"


def test_explore_clears_a_quorum_rule_that_never_chooses_the_unsafe_level():
    found = sim.explore(impatient(1), budget="1 s CPU", nodes=4, **QUIET)
    assert found.exit_code == 0
    assert "ignored" not in str(found)
    assert "Stakes were equal." in found.coverage()


def test_explore_refuses_a_fork_rule_and_points_to_fuzz(tmp_path):
    with pytest.raises(Unworkable, match=r"cannot test the fork rule.*creto-sim fuzz"):
        sim.explore(network(rules.all_three()), budget="1 s CPU", out=tmp_path, **QUIET)
    assert not list(tmp_path.iterdir())


def test_explore_follows_a_weight_rule_and_a_quorum_rule_together():
    both = network(rules.all_three()).set({"consensus.fork_choice": None})
    found = sim.explore(both, budget="1 s CPU", nodes=7, **QUIET)
    assert found.exit_code == 0
    assert not {"weights", "quorum"} & {*found.request.unused}


def test_explore_reports_the_unequal_stakes_that_it_gives_a_weight_rule():
    rule = {"kind": f"{rules.__file__}:SquareRoot"}
    weighted = network({"weights": {"rule": rule, "cap": "100 %"}})
    found = sim.explore(weighted, budget="0.2 s CPU", nodes=4, **QUIET)
    weights = found.request.network(4).nodes()[0].core.chain.epoch.weights.weights
    assert [round((each / weights[0]) ** 2) for each in weights] == [1, 2, 3, 4]
    assert "Stakes were 1 : 2 : ... : n." in found.coverage()


@pytest.mark.parametrize(("level", "down", "broke"), [("82 %", 1, ""), ("75 %", 0, STANDSTILL)])
def test_a_stall_counts_only_if_the_others_can_reach_the_quorum(level, down, broke):
    custom = custom_rules(network({"quorum": {"levels": [level]}}))
    small = SmallNetwork({"kind": "creto"}, 4, 3, custom=custom)
    execution = small.execution(tuple(Step(1, "down", (me,)) for me in range(down)))
    execution.blocks_due = 10**6  # No chain gets so far, so this execution stalls.
    execution.timeout_rounds = 12
    assert small.finish(execution) == broke


@pytest.mark.slow
def test_fuzz_finds_an_unsafe_quorum_rule(tmp_path):
    found = sim.fuzz(impatient(0), runs=10, most_failures=1, out=tmp_path, **QUIET)
    assert "quorum_overlap" in [each.monitor for each in found.failures]


def test_fuzz_clears_a_quorum_rule_that_never_chooses_the_unsafe_level(tmp_path):
    found = sim.fuzz(impatient(1), runs=4, out=tmp_path, **QUIET)
    assert (found.exit_code, found.tally.runs) == (0, 4)


def test_every_random_scenario_has_all_rules_and_short_epochs():
    parts = parts_of(network(rules.all_three()))
    for number in range(10):
        scenario = sim.load_scenario(draw_around(parts, 1, number))
        assert len(scenario.own_rules()) == 3
        assert scenario.consensus.epoch_blocks < 100
