"""A leader that does not wait for slow validators misses a hidden lock, view after view."""

from pathlib import Path

import pytest

from sim.search.explore.counterexample.judging import is_real
from sim.search.explore.rounds.schedule import BYZANTINE, ONGOING, SLOW, STABLE, Step
from sim.search.explore.rounds.shapes import NetworkShape
from sim.search.explore.tactics.ongoing_attack import Behaviour
from sim.search.probe import probe
from tests.search.explore.test_wide_space import EVERYONE, network, searched

TWO_PHASES = Path(__file__).with_name("two_phases.py")
SLOW_LINKS = NetworkShape(4, has_long_timers=True)


def hidden_lock(small):
    """Return the attack of the second leader on the first, who is slow."""
    victim, liar = small.rules.leader(1), small.rules.leader(2)
    acts = {"Proposal": "afterwards", "Vote": "silent", "NewView": "blank", "Timeout": "silent"}
    behaviours = tuple(Behaviour(phase, act, -1 - victim, 1) for phase, act in acts.items())
    return (
        Step(1, BYZANTINE, (liar,)),
        Step(2, STABLE),
        Step(2, ONGOING, (liar,), behaviours),
        Step(2, SLOW, (victim,), (EVERYONE, 1)),
    )


@pytest.mark.integration
def test_the_attack_needs_both_a_hasty_leader_and_a_slow_validator():
    flawed = network(f"{TWO_PHASES}:Flawed", has_long_timers=True)
    schedule = hidden_lock(flawed)
    assert flawed.play(schedule)[0] == "livelock"
    assert is_real(flawed, schedule, "livelock")
    assert not flawed.play(schedule[:-1])[0]
    assert not network(f"{TWO_PHASES}:Mended", has_long_timers=True).play(schedule)[0]


def test_only_a_pipeline_of_two_proposals_fits_into_a_rotation_of_four():
    two, three = network(f"{TWO_PHASES}:Flawed"), network("hotstuff")
    assert (two.commits_with(1), two.commits_with(2)) == (False, True)
    assert not three.commits_with(2)


@pytest.mark.slow
def test_the_search_finds_the_livelock_and_the_engine_repeats_it():
    request, covered = searched(f"{TWO_PHASES}:Flawed", SLOW_LINKS, 500)
    assert covered.finding.broke == "livelock"
    scenario = request.network(SLOW_LINKS).scenario(covered.finding.schedule)
    assert probe(scenario).monitors == ("liveness",)
    assert searched(f"{TWO_PHASES}:Mended", SLOW_LINKS, 150)[1].finding is None
