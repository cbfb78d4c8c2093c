"""The tactics of Byzantine validators take effect, and the engine repeats what they find."""

from random import Random

import pytest

from sim.engine.run import run
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.rounds.history import History, Slot
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import BYZANTINE, STABLE, Step
from sim.search.explore.rounds.script_rules import drop
from sim.search.explore.rounds.watched import CONFLICT
from sim.search.explore.tactics.falsehoods import Falsehoods
from sim.search.explore.tactics.rewrites import FalseReports
from sim.search.explore.tactics.synchrony import Staggering
from sim.search.explore.tactics.tactics import AdversaryPowers
from sim.search.protocols import parts_of
from tests.support.paths import ROOT

FLAWS = ROOT / "scenarios/flaws"


def network(kind, size=4):
    return SmallNetwork(parts_of(f"{FLAWS}/{kind}")["protocol"], size, 3)


def attacked(small, tactic, liars, seed, faults=(), begin=1, heal=40, **rates):
    """Play some faults and one tactic from round `begin` on. Return the execution and violation."""
    schedule = (*(Step(1, BYZANTINE, (me,)) for me in liars), *faults, Step(heal, STABLE))
    execution = small.execution(schedule)
    execution.history = History(execution.nodes)
    powers = AdversaryPowers(small.tolerated, liars, small.timer_rounds, small.most_delay)
    attacker = tactic(Random(seed), execution.history, powers)
    vars(attacker).update(rates)
    execution.adversary = lambda: attacker.steps() if begin <= execution.number < heal - 20 else ()
    return execution, small.outcome(execution)


def first_fork(small, *arguments, **options):
    attempts = (attacked(small, *arguments, seed, **options) for seed in range(60))
    execution = next((execution for execution, broke in attempts if broke == CONFLICT), None)
    return execution and tuple(sorted(execution.schedule, key=lambda step: step.round))


def test_a_liar_votes_for_a_block_only_once_it_can_have_received_it():
    small = network("three_phases.py:ThreePhases")
    liar = (small.first_leader + 1) % 4
    execution, _ = attacked(small, Falsehoods, (liar,), 1, _agrees=True)
    vote = next(s for s in execution.schedule if s.detail and s.detail.does == "send")
    assert (vote.detail.phase, vote.round) == (("Prepare",), 2)


def test_a_report_without_a_value_can_be_given_a_false_one():
    small, lost = (
        network("three_phases.py:ThreePhases"),
        drop(1, Slot("Proposal", -1, 0), None, None),
    )
    executions = [attacked(small, Falsehoods, (0,), n, [lost], _invents=1)[0] for n in range(4)]
    rules = [step.detail for execution in executions for step in execution.schedule if step.detail]
    assert any(r.phase == ("ViewChange",) and "certificate" in str(r.value) for r in rules)


@pytest.mark.integration
@pytest.mark.parametrize("twin", ["Flawed", "Mended"])
def test_a_certificate_of_an_earlier_height_misleads_an_honest_leader(twin):
    small = network(f"concord_invalid.py:{twin}")
    alone = small.rules.leader(3)
    rest = [me for me in range(4) if me != alone]
    faults = (drop(1, Slot("Commit", 1, 2), None, rest), Step(7, "apart", (alone,)))
    assert alone != 0
    assert bool(first_fork(small, FalseReports, (0,), faults=faults, begin=7)) == (twin == "Flawed")


@pytest.mark.fixed_leaders
@pytest.mark.integration
def test_a_late_rival_block_forks_a_synchronous_protocol_within_its_bound(tmp_path):
    small = network("sync_wait.py:Flawed", 5)
    liars = (small.first_leader, small.rotation()[0])
    schedule = first_fork(small, Staggering, liars, heal=50)
    told = Counterexample(small, schedule)
    for words in ("1 round late (value: a conflicting block)", "(value: B2)", "from now on, every"):
        assert words in str(told)
    # The verdict would be "not tested" if an honest message had exceeded the bound.
    told.save(tmp_path / "fork.yaml")
    assert run(tmp_path / "fork.yaml", tmp_path).verdict.outcome == "violated"
    assert not network("sync_wait.py:Mended", 5).play(schedule)[0]
