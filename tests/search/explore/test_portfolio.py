"""The search with all strategies finds known flaws, keeps to fault models, and explains itself."""

from itertools import count
from pathlib import Path
from random import Random

import pytest
from typer.testing import CliRunner

from sim.cli.main import app
from sim.engine.build import build
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import validate
from sim.search.draws import Rng
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.counterexample.judging import shrink_schedule
from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.guided import TimedSearch
from sim.search.explore.portfolio import explore
from sim.search.explore.random_faults import random_schedule
from sim.search.explore.rounds.history import Slot
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import (
    BYZANTINE,
    CUTS,
    ONGOING,
    RULE,
    STABLE,
    Step,
    fault_count,
)
from sim.search.explore.rounds.script_rules import drop, send
from sim.search.explore.rounds.watched import CONFLICT, ERROR, LIVELOCK, STANDSTILL
from sim.search.explore.tactics.ongoing_attack import Behaviour
from sim.search.explore.workers import ExploreRequest, Worker
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.settings.fields import to_plain
from sim.world.chance import Chance
from tests.support.commits import Commits
from tests.support.paths import ROOT

FLAWS = ROOT / "scenarios/flaws"
OWN = Path(__file__).with_name("protocols.py")
DRAWN = ("random", "timed", "guided")


def network(kind, size=4):
    return SmallNetwork(parts_of(str(kind))["protocol"], size, 3)


def drawn(small, number):
    """Yield schedules of the event-timed and the guided strategy, each with its violation."""
    search = TimedSearch(small, Random(1), RuleCoverage(None))
    for turn in range(number):
        execution, broke = search.run_guided() if turn % 2 else search.afresh()
        yield tuple(sorted(execution.schedule, key=lambda step: step.round)), broke


def covered(kind, schedules, number=0):
    """Play a number of schedules, which unlike a time limit gives the same on every machine."""
    worker = Worker(ExploreRequest(parts_of(str(kind))["protocol"], (4,), 1, False, DRAWN), number)
    played = count()
    worker.sample(lambda: next(played) >= schedules)
    return worker.covered


@pytest.mark.integration
@pytest.mark.parametrize(
    "kind",
    ["creto", "pbft", f"{FLAWS}/zyzzyva.py:Mended", "bullshark"],
    ids=lambda kind: Path(kind).name,
)
def test_the_engine_repeats_drawn_schedules_round_for_round(kind):
    small, kinds = network(kind), set()
    for schedule, broke in drawn(small, 6 if kind == "bullshark" else 16):
        assert not broke, schedule
        played, ran, last = {}, Commits(), small.heal_of(schedule) - 1

        def see(number, node, sent, played=played, last=last):
            for block in node.chain if number <= last else ():
                played.setdefault((node.core.me, block), number)

        small.play(schedule, see)
        scenario, findings = validate(small.scenario(schedule))
        assert not findings
        world = build(scenario, 0, ran)
        world.start()
        world.advance(last * small.round_ns)
        world.close(last * small.round_ns)
        engine = {(row[1], row[5]): row[0] // small.round_ns for row in ran.rows}
        assert played.items() <= engine.items(), schedule
        assert all(key in played for key in engine if world.monitors.accountable >> key[0] & 1)
        kinds |= {step.kind for step in schedule}
    assert RULE in kinds


def test_faults_that_coincide_give_a_valid_scenario():
    small, restart = network("simplex"), Step(3, "restart", (1,))
    schedule = (Step(3, "apart", (0,)), Step(3, "deaf", (2,)), restart, restart, Step(9, STABLE))
    scenario, findings = validate(small.scenario(schedule))
    assert (list(findings), len(scenario.network.rules), len(scenario.faults)) == ([], 1, 1)


@pytest.mark.integration
def test_a_fork_in_the_middle_of_an_attack_is_replayed():
    small = network(f"{FLAWS}/dbft1_fork.py:Flawed")
    forks = [schedule for schedule, broke in drawn(small, 30) if broke == CONFLICT]
    assert any(schedule[-1].round > small.healed for schedule in forks)
    assert all(small.play(schedule)[0] == CONFLICT for schedule in forks)


@pytest.mark.integration
def test_twins_fork_a_protocol_whose_quorums_need_not_share_an_honest_validator():
    sound, flawed = (network(f"{FLAWS}/ibft_quorum.py:{name}", 5) for name in ("Mended", "Flawed"))
    leader = flawed.nodes()[0].core.electorate.leader(2)
    sides = (leader, *[me for me in range(5) if me != leader][:2])
    schedule = (Step(1, "twin", sides), Step(1, "split", sides), Step(12, STABLE))
    assert (sound.play(schedule)[0], flawed.play(schedule)[0]) == ("", CONFLICT)
    assert "agreement" in probe(flawed.scenario(schedule)).monitors


@pytest.mark.parametrize(
    ("kind", "broke"),
    [
        (f"{FLAWS}/fast_hotstuff.py:Flawed", CONFLICT),
        (f"{FLAWS}/ibft_lock.py:Flawed", STANDSTILL),  # Most workers find it as a livelock.
        (f"{OWN}:Hasty", CONFLICT),
        (f"{OWN}:Forgetful", CONFLICT),
    ],
    ids=["partitions", "stall", "synchrony", "restart"],
)
@pytest.mark.slow
def test_a_flaw_is_found_shortened_and_repeated(kind, broke, tmp_path):
    findings = (covered(kind, 3_000, worker).finding for worker in range(10))
    finding = next(each for each in findings if each.broke == broke)
    small = network(kind)
    told = Counterexample(small, shrink_schedule(small, finding.schedule, finding.broke))
    assert told.broke == broke
    assert fault_count(told.schedule) < fault_count(finding.schedule)
    assert told.store(tmp_path).outcome == "violated"
    if broke == STANDSTILL:
        assert "locked on B" in str(told)
        *_, last_cause, timing = told.conclusion()
        assert "Prepare of view" in last_cause
        assert "the initial timeout was 3 rounds" in timing


def test_a_counterexample_keeps_each_validators_order_and_names_hidden_certificates():
    small = network(f"{FLAWS}/fast_hotstuff.py:Mended")
    leader = small.nodes()[0].core.electorate.leader
    told = Counterexample(small, (drop(1, Slot("Proposal", 2, 0), None, None), Step(12, STABLE)))
    assert f"{leader(2)}: certificate of Vote for B1 in view 1" in str(told)

    node, told._acts = small.nodes()[0], {99: [("Timeout", [1]), ("Vote", [2])]}
    told._describe(99, node, ["Vote", "Timeout"])
    assert told._acts[99] == [("Timeout", [1]), ("Vote", [2, 0]), ("Timeout", [0])]


@pytest.mark.integration
def test_a_saved_script_keeps_its_leaders_under_another_seed(tmp_path):
    small = network(f"{FLAWS}/dbft1_fork.py:Flawed")
    fork = next(schedule for schedule, broke in drawn(small, 30) if broke == CONFLICT)
    Counterexample(small, fork).save(file := tmp_path / "fork.yaml")
    for seed in (1, 2, 3):
        assert "agreement" in probe(to_plain(load_scenario(file)) | {"seed": seed}).monitors


@pytest.mark.integration
def test_an_attacker_that_goes_on_after_the_heal_makes_a_cycle():
    small = network(f"{FLAWS}/tendermint_valid.py:Flawed")
    acts = {"Proposal": "silent", "Prevote": "last_moment", "Precommit": "silent"}
    behaviours = tuple(Behaviour(phase, act, 0, 1) for phase, act in acts.items())
    first, second, _, liar = map(small.nodes()[0].core.electorate.leader, range(2, 6))
    schedule = (
        Step(1, BYZANTINE, (liar,)),
        drop(1, Slot("Proposal", 1, 1), None, [second]),
        drop(1, Slot("", 1, 1), [liar], None),
        send(7, Slot("Prevote", 1, 1), liar, [first], "block of view 1"),
        Step(8, STABLE),
        Step(8, ONGOING, (liar,), behaviours),
    )
    told = Counterexample(small, schedule)
    assert told.broke == LIVELOCK
    assert "The validators loop" in told.conclusion()[0]
    assert "is locked on B" in str(told)
    assert probe(small.scenario(schedule)).monitors == ("liveness",)
    assert not network(f"{FLAWS}/tendermint_valid.py:Mended").play(schedule)[0]


def schedules_of(small):
    rng = Rng(Chance(1, 0).stream("test"))
    found = [random_schedule(rng, small, 10) for _ in range(30)]
    for schedule, broke in drawn(small, 30):
        assert not broke, schedule
        found.append(schedule)
    return found


@pytest.mark.integration
def test_nobody_lies_in_a_protocol_that_tolerates_only_crashes():
    small = network(f"{FLAWS}/raft_term.py:Mended", 5)
    steps = [step for schedule in schedules_of(small) for step in schedule]
    allowed = {*CUTS, RULE, "lift", STABLE, "down", "restart", "early"}
    assert {"down", "restart", RULE} <= {step.kind for step in steps} <= allowed
    assert {step.detail.does for step in steps if step.kind == RULE} == {"drop", "delay"}


@pytest.mark.slow
def test_honest_messages_stay_within_a_synchrony_bound():
    small = network(f"{OWN}:Synchronous", 5)
    assert (small.round_ns, small.most_delay) == (50_000_000, 1)
    for schedule in schedules_of(small):
        assert not {*CUTS, "restart", "early"} & {step.kind for step in schedule}
        liars = {step.nodes[0] for step in schedule if step.kind == BYZANTINE}
        for rule in [step.detail for step in schedule if step.kind == RULE]:
            assert (rule.does, rule.rounds) == ("delay", 1) or set(rule.source) <= liars
        assert not small.play(schedule)[0]


@pytest.mark.integration
def test_a_worker_plays_the_same_schedules_every_time_and_other_lanes_others():
    first, again, other = (covered("simplex", 12, number).faults for number in (0, 0, 1))
    assert first == again != other


@pytest.mark.integration
def test_an_error_that_a_false_field_causes_is_reported_with_its_line():
    found = explore(f"{OWN}:Credulous", 10, nodes=4, strategies=["timed"], workers=0)
    assert (found.finding, found.faults) == (ERROR, 1)
    assert "IndexError" in str(found)
    assert "upon Claim" in str(found)
    assert "protocols.py:" in str(found)


@pytest.mark.integration
def test_nothing_found_says_what_was_covered_and_which_rules_never_fired(monkeypatch):
    turns = count()
    monkeypatch.setattr(
        "sim.search.explore.portfolio._PortfolioSearch._is_over", lambda *_: next(turns) >= 25
    )
    found = explore(f"{OWN}:WithDeadRule", nodes=4, strategies=DRAWN, workers=0)
    assert (found.finding, found.schedules, found.found_after_s) == ("", 25, None)
    assert [site.partition(": ")[2] for site in found.unfired] == ["self.enter(-1, timeout=True)"]
    for words in ("1 of 8 rules never fired", "3 to 8 faults", "timed by events", "Byzantine"):
        assert words in str(found)
        assert words in found._repr_html_()
    with pytest.raises(ValueError, match="no counterexample"):
        found.save("unused")


@pytest.mark.integration
def test_a_budget_that_the_setup_uses_up_still_buys_a_schedule():
    found = explore("pbft", budget="1 ms CPU", workers=0, progress=False)
    assert (found.schedules > 0, found.exit_code) == (True, 0)


@pytest.mark.integration
def test_a_search_without_a_schedule_is_inconclusive(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sim.search.explore.portfolio._PortfolioSearch._is_over", lambda *_: True)
    told = CliRunner().invoke(app, ["explore", "simplex", "--budget", "1 min", "--workers", "1"])
    assert (told.exit_code, "nothing was tested" in told.output) == (3, True)
    assert told.output.count("skipped: budget exhausted\n") == 6


def test_a_file_without_a_class_is_told_what_it_lacks():
    told = CliRunner().invoke(app, ["explore", "mine.py", "--budget", "1 min"])
    assert (told.exit_code, "mine.py:Class" in told.output) == (2, True)


def test_wrong_arguments_are_all_named():
    with pytest.raises(ValueError, match=r"minutes.*nodes.*strategies"):
        explore("pbft", 0, nodes=3, strategies=["clever"])
    with pytest.raises(ValueError, match="pbft"):
        explore("pbfd")
    with pytest.raises(ValueError, match=r"missing\.py` is not a readable file"):
        explore("missing.py:Mine")
    with pytest.raises(ValueError, match="Worker` is not a subclass"):
        explore(Worker)


@pytest.mark.slow
def test_a_worker_reports_to_the_search(monkeypatch):
    monkeypatch.setattr(Worker, "_play", lambda worker, *turn: network("pbft").execution(()))
    found = explore(f"{FLAWS}/dbft1_fork.py:Flawed", 10, strategies=["timed"], workers=2)
    assert (found.finding, [bool(each.finding) for each in found.lanes]) == (CONFLICT, [0, 1])


@pytest.mark.integration
def test_a_budget_alone_selects_all_strategies_and_a_fault_limit_one(tmp_path):
    def told(*options):
        return CliRunner().invoke(app, ["explore", *options, "--out", str(tmp_path)])

    everything = told("simplex", "--budget", "0.6 s", "--workers", "1")
    assert "guided by new states" in everything.output
    assert everything.exit_code == 0
    one = told("simplex", "--budget", "3 s CPU", "--faults", "1", "--workers", "1")
    assert (one.exit_code, "random" in one.output, "guided" in one.output) == (0, True, False)
    assert "3 to 8 faults" in one.output
    assert told("simplex", "--budget", "soon").exit_code == 2


@pytest.mark.integration
def test_a_repeated_request_keeps_its_counterexample(tmp_path, monkeypatch):
    asked = {"nodes": 4, "strategies": ["timed"], "workers": 0, "out": tmp_path}
    first = explore(f"{OWN}:Credulous", 10, **asked)
    monkeypatch.delattr(Worker, "sample")
    again = explore(f"{OWN}:Credulous", 10, **asked)
    assert (again.counterexample.schedule, again.path) == (
        first.counterexample.schedule,
        first.path,
    )
