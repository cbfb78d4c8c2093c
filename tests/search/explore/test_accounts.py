"""A counterexample draws its blocks, says what a restart forgot, and is as small as can be."""

from itertools import count
from pathlib import Path

import pytest

from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.counterexample.judging import shrink_schedule
from sim.search.explore.portfolio import explore
from sim.search.explore.rounds.history import Slot
from sim.search.explore.rounds.schedule import BYZANTINE, HASTY, STABLE, Step, liars_of
from sim.search.explore.rounds.script_rules import delay, drop, replace, send
from sim.search.explore.rounds.shapes import NetworkShape
from sim.search.explore.workers import ExploreRequest, FoundViolation, Worker, in_simplest_network
from sim.search.protocols import parts_of
from tests.search.explore.test_portfolio import FLAWS
from tests.search.explore.test_wide_space import WIDE, network


def false_witnesses(small, liars):
    """Return a schedule in which the first leader and further liars mislead one validator."""
    leader, *others = (small.rules.leader(turn) for turn in range(1, small.size + 1))
    bad, victim = (leader, *others[-liars:-1]), others[-1]
    twin = f"twin of view 1 height 0 by {leader}"
    lies = (
        replace(1, Slot("Proposal", 1, 0), leader, [victim], twin),
        send(2, Slot("Decided", 1, 0), bad, [victim], twin),
    )
    return (*(Step(1, BYZANTINE, (me,)) for me in bad), *lies, Step(9, STABLE)), victim


def test_the_tree_shows_who_has_committed_each_branch():
    small = network(f"{WIDE}:TwoWitnesses", 7)
    schedule, victim = false_witnesses(small, 2)
    tree, certificates = Counterexample(small, schedule).drawings
    branches = {row[0][0]: row for row in tree.rows if row[0][0] in "├└"}
    false, true = sorted(branches.values(), key=lambda row: row[3] != str(victim))
    assert (tree.rows[0][0], true[1], false[1], false[3]) == ("genesis", "1", "1", str(victim))
    name = true[0][-2:]
    vote, finalize, *_ = (row for row in certificates.rows if f"{name} in" in row[0])
    assert (vote[0], vote[1].count(",") + 1) == (f"Vote for {name} in view 1", 5)
    assert finalize[0] == f"Finalize for {name} in view 1"


@pytest.mark.integration
def test_shortening_leaves_out_a_liar_that_is_not_needed():
    small = network(f"{WIDE}:TwoWitnesses", 10)
    schedule, _ = false_witnesses(small, 3)
    assert len(liars_of(shrink_schedule(small, schedule, "conflict"))) == 2


@pytest.mark.integration
def test_a_violation_is_found_again_among_fewer_validators():
    protocol = parts_of(f"{FLAWS}/dbft1_fork.py:Flawed")["protocol"]
    request = ExploreRequest(protocol, (4, 5), 1, False, ("timed",))
    found = in_simplest_network(request, FoundViolation("conflict", (), "timed", 5), lambda: False)
    assert (found.shape, found.first_network) == (NetworkShape(4), "5 validators")
    assert request.network(4).play(found.schedule)[0] == "conflict"


@pytest.mark.slow
def test_two_false_witnesses_are_shown_among_seven_validators():
    """Two liars need 3 * 2 + 1 validators."""
    protocol, played = parts_of(f"{WIDE}:TwoWitnesses")["protocol"], count()
    request = ExploreRequest(protocol, (4, 5, 6, 7, 10, 13), 1, False, ("timed",))
    first = FoundViolation("conflict", (), "timed", 13)
    found = in_simplest_network(request, first, lambda: next(played) >= 150)
    assert (found.shape, found.first_network) == (NetworkShape(7), "13 validators")
    assert request.network(7).play(found.schedule)[0] == "conflict"


@pytest.mark.integration
def test_a_restart_says_what_it_forgot():
    kind = f"{Path(__file__).with_name('protocols.py')}:Forgetful"
    schedule = drop(1, Slot("Precommit", 1, 1), None, None), Step(4, "restart", (2,))
    told = Counterexample(network(kind), (*schedule, Step(6, STABLE)))
    lock = "Prevote certificate for B1 in view 1 of height 1"
    assert (4, False, f"2: forgets `locked`, which was {lock} and is now None") in told.lines


def test_the_genesis_block_keeps_its_name_when_it_is_proposed_again():
    small = network("tendermint")
    liar = small.rules.leader(2)
    lie = replace(1, Slot("Proposal", 1, 1), liar, None, "genesis")
    told = str(Counterexample(small, (Step(1, BYZANTINE, (liar,)), lie, Step(5, STABLE))))
    assert f"{liar}: Proposal of genesis in view 1" in told
    assert " on genesis in view 2" in told


@pytest.mark.replay
def test_a_dag_is_drawn_as_two_validators_held_it_when_they_decided():
    late = [(3, 3, 2, [1], 2), (4, 4, 2, [0], 2), (4, 4, 3, [1, 2], 2), (5, 5, 3, [0], 2)]
    late += [(7, 6, 0, [1], 2), (8, 7, 0, [1, 3], 1)]
    steps = [delay(at, Slot("Vertex", view, 0), [by], to, n) for at, view, by, to, n in late]
    steps += [Step(3, HASTY), drop(9, Slot("Vertex", 8, 0), [3], [2]), Step(12, STABLE)]
    small = network(f"{WIDE}:PassesOverUndecided", seed=2)
    told = Counterexample(small, tuple(sorted(steps, key=lambda step: step.round)))
    one, other = ("\n".join(each.text()) for each in told.drawings)
    assert one.startswith("Validator 0 commits B3.2")
    assert other.startswith("Validator 2 skips B3.2")
    assert "decide_indirectly(3, 2, B6.1) = B3.2" in one
    assert "B6.0 open: decide_directly(6, 0) = None" in one
    assert "decide_indirectly(3, 2, B6.0) = nil" in other
    # The block of view 4 by validator 1 does not vote for B3.2, which reached it late.
    assert next(row for row in told.drawings[0].rows if row[0] == "4")[2] == "0 1 3"
    assert "Vertex of B" not in str(told)


@pytest.mark.integration
def test_the_effort_has_the_time_of_shortening_and_names_no_network_twice(monkeypatch):
    small = network(f"{WIDE}:TwoWitnesses", 7)
    schedule, _ = false_witnesses(small, 2)
    finding = FoundViolation("conflict", schedule, "timed", 7, first_network="7 validators")
    monkeypatch.setattr(Worker, "sample", lambda own, *_: setattr(own.covered, "finding", finding))
    monkeypatch.setattr("time.process_time", count(step=0.01).__next__)
    found = explore(
        f"{WIDE}:TwoWitnesses", nodes=7, strategies=["timed"], workers=0, progress=False
    )
    assert found.shortening_cpu_s > 0
    assert f"Shrinking took another {found.shortening_cpu_s:.1f} s of CPU" in found.effort()
    assert "The counterexample shown uses" not in found.effort()


def test_a_stall_says_how_long_the_timer_was_and_sees_no_cycle_in_stuck_views():
    small = network("simplex")
    down = [Step(20, "down", (me,)) for me in (0, 1)]
    stall, *_, timing = Counterexample(small, (*down, Step(21, STABLE))).conclusion()
    assert "cycle" not in stall
    assert "one round (100 ms), and the initial timeout was 3 rounds" in timing


def test_a_certified_dag_that_never_votes_is_refused():
    with pytest.raises(ValueError, match="sets `certified_by` but never votes"):
        network("tests.search.explore.wrong_dags:NeverVotes")
