"""The search finds what is wrong and nothing else, and the engine repeats each of its schedules."""

from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.build import build
from sim.scenario.model import validate
from sim.search.draws import Rng
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.random_faults import random_schedule
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.watched import CONFLICT, CONTRADICTION, STANDSTILL
from sim.search.explore.workers import RANDOM, ExploreRequest, Worker
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.world.chance import Chance
from tests.protocol.schedule_plants import PLANTS
from tests.search.fuzz.plants import forgetful_penalty
from tests.support.commits import Commits
from tests.tiers import slow_after

KINDS = ("creto", "hotstuff", "pbft", "simplex", "streamlet", "tendermint")
WRONG = Path(__file__).with_name("wrong.py")


def network(kind, views=3, **settings):
    return SmallNetwork(parts_of(kind)["protocol"] | settings, 4, views)


def at_random(kind, faults, schedules, views=3, seed=1, *, paced=False, **options):
    """Play some random schedules. Return their network, and what they covered."""
    protocol = parts_of(kind)["protocol"]
    request = ExploreRequest(protocol, (4,), seed, paced, (RANDOM,), faults, views, **options)
    worker = Worker(request, 0)
    worker.sample(lambda: False, schedules)
    return request.network(4), worker.covered


@pytest.mark.integration
@pytest.mark.parametrize("kind", slow_after(1, KINDS))
def test_the_engine_commits_the_same_blocks_in_the_same_rounds(kind):
    small = network(kind)
    rng = Rng(Chance(1, 0).stream(kind))
    compared = 0
    for _ in range(25):
        schedule = random_schedule(rng, small, 4)
        played = {}
        ran = Commits()
        last = small.heal_of(schedule) - 1

        def see(number, node, sent, played=played, last=last):
            for block in node.chain if number <= last else ():
                played.setdefault((node.core.me, block), number)

        small.play(schedule, see)
        world = build(validate(small.scenario(schedule))[0], 0, ran)
        world.start()
        world.advance(last * small.round_ns)
        world.close(last * small.round_ns)
        engine = {(row[1], row[5]): row[0] // small.round_ns for row in ran.rows}
        honest = world.monitors.accountable
        assert played.items() <= engine.items(), schedule
        assert all(key in played for key in engine if honest >> key[0] & 1), schedule
        compared += len(played)
    assert compared > 10


@pytest.mark.integration
@pytest.mark.parametrize("kind", slow_after(1, KINDS))
def test_single_faults_do_not_break_a_shipped_protocol(kind):
    _, covered = at_random(kind, 1, 120, views=2)
    assert (covered.finding, covered.schedules.total()) == (None, 120)


@pytest.mark.integration
def test_without_a_budget_the_command_samples_with_all_strategies(monkeypatch, tmp_path):
    monkeypatch.setattr("sim.cli.explore.FIRST_BUDGET", "500 ms CPU")
    told = CliRunner().invoke(app, ["explore", "pbft", "--workers", "0", "--out", str(tmp_path)])
    assert (told.exit_code, "clockless" in told.output) == (0, True)


def test_the_removed_strategy_is_refused_by_name():
    with pytest.raises(ValueError, match='"exhaustive", which was removed'):
        sim.explore("pbft", strategies=["exhaustive", "timed"])


@pytest.mark.slow
def test_hotstuff_as_in_its_paper_stands_still_with_one_down():
    found = at_random({"kind": "hotstuff", "repeat_votes": False}, 1, 300)[1].finding
    assert (found.broke, [step.kind for step in found.schedule]) == (STANDSTILL, ["down"])


@pytest.mark.integration
def test_a_standstill_that_the_engine_does_not_show_is_a_false_alarm(monkeypatch):
    monkeypatch.setattr(SmallNetwork, "outcome", lambda *_: STANDSTILL)
    _, covered = at_random("creto", 0, 1, views=1)
    assert (covered.finding, covered.false_alarms) == (None, 1)


@pytest.mark.integration
@pytest.mark.interpreted
def test_a_vote_after_a_timeout_takes_one_fault(monkeypatch):
    PLANTS["vote after timeout"](monkeypatch)
    small, covered = at_random("creto", 1, 300)
    found = covered.finding
    assert (found.broke, len(found.schedule)) == (CONTRADICTION, 1)
    assert "vote_safety" in probe(small.scenario(found.schedule)).monitors


@pytest.mark.integration
def test_random_schedules_are_shortened():
    found = sim.explore(f"{WRONG}:SmallQuorum", strategies=["random"], faults=6, workers=0)
    assert found.finding == CONFLICT
    assert 1 <= found.faults <= 3


@pytest.mark.integration
def test_a_careless_start_gets_its_schedule_picture_and_scenario(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    runner, code = CliRunner(), Path("mine.py")
    runner.invoke(app, ["new", "--protocol", "mine.py"])
    command = ["explore", "mine.py:MyProtocol", "--faults", "1", "--views", "2", "--workers", "0"]
    for options in ([], ["--paced", "--monitors"]):
        told = runner.invoke(app, [*command, *options, "--budget", "500 ms CPU"])
        assert (told.exit_code, "no counterexample in" in told.output) == (0, True)
    code.write_text(code.read_text().replace("if safe and", "if"))
    told = runner.invoke(app, command)
    assert told.exit_code == 1
    assert "its blocks extend genesis" in told.output
    assert Path("results/explore/myprotocol_conflict.svg").stat().st_size > 10_000
    assert "turns Byzantine" in Path("results/explore/myprotocol_conflict.svg").read_text()
    again = runner.invoke(app, ["run", "results/explore/myprotocol_conflict.yaml"])
    assert (again.exit_code, "agreement violated" in again.output) == (1, True)


@pytest.mark.integration
@pytest.mark.interpreted
def test_a_lost_timer_shows_only_where_blocks_are_paced(monkeypatch):
    assert not at_random("creto", 0, 1, views=6, paced=True)[1].finding
    PLANTS["stale timer"](monkeypatch)
    assert not at_random("creto", 0, 1, views=6)[1].finding
    # It is slow at first, and with this seed's leaders it stalls once its timers back off.
    assert at_random("creto", 0, 1, views=6, seed=2, paced=True)[1].finding.broke == STANDSTILL


@pytest.mark.integration
@pytest.mark.parametrize(
    ("plant", "monitor"),
    [("missing equivocation check", "conviction"), ("unbonded go free", "penalty")],
)
@pytest.mark.interpreted
def test_monitors_find_what_ends_in_no_conflict(plant, monitor, monkeypatch, tmp_path):
    with monkeypatch.context() as patch:
        PLANTS[plant](patch)
        small, covered = at_random("creto", 1, 500, views=2, monitors=True)
        told = Counterexample(small, covered.finding.schedule)
        assert monitor in [each.monitor for each in told.breaches]
        told.save(tmp_path / "story.yaml")
        assert sim.run(tmp_path / "story.yaml", tmp_path).verdict.outcome == "violated"
    assert sim.run(tmp_path / "story.yaml", tmp_path).verdict.outcome == "met"


def test_monitors_see_the_schedule_that_is_reported():
    small, commits = SmallNetwork({"kind": "creto"}, 4, 3, monitors=True), []
    schedule = (Step(2, "down", (1,)),)
    for plain in (small.scenario(schedule), small.monitored_scenario(schedule)):
        world = build(validate(plain)[0], 0, rows := Commits())
        world.start()
        world.advance(30 * small.round_ns)
        commits.append(sorted((row[0] // small.round_ns, *row[1:5]) for row in rows.rows)[:6])
    assert commits[0] == commits[1] != []


@pytest.mark.parametrize(
    ("plant", "lie"), [("unproved answers", "invent"), ("shared room", "flood")]
)
@pytest.mark.interpreted
def test_lies_of_many_blocks_break_only_a_planted_core(plant, lie, monkeypatch):
    small = network("creto")
    first, liar = map(small.nodes()[0].core.leader, (1, 2))
    schedule = (Step(1, lie, (liar,)), Step(4, "apart", tuple(sorted((first, liar)))))
    assert not small.play(schedule)[0]
    PLANTS[plant](monkeypatch)
    told = Counterexample(small, schedule)
    assert told.broke
    assert len(told.lines) < 100


@pytest.mark.fixed_leaders
@pytest.mark.integration
@pytest.mark.interpreted
def test_faults_strike_at_the_end_of_an_epoch(monkeypatch):
    small = SmallNetwork({"kind": "creto"}, 4, 4, monitors=True, epoch_blocks=3)
    assert not small.play((Step(11, "down", (3,)),))[0], "the quorum stays within reach"
    too_late = small.monitored_scenario((Step(8, "two_faced", (3, 2)),))
    assert not probe(too_late).breaches, "votes of an epoch that has ended convict nobody"
    punished_an_epoch_later = small.monitored_scenario((Step(6, "two_faced", (2, 1)),))
    assert not probe(punished_an_epoch_later).breaches
    forgetful_penalty(monkeypatch)
    assert probe(punished_an_epoch_later).monitors == ("penalty",)


@pytest.mark.parametrize(
    ("protocol", "why"), [("pbft", "only creto"), ("core", "--views must be at least 4")]
)
def test_epochs_that_cannot_end_are_refused(protocol, why):
    views = "3" if protocol == "core" else "4"
    refused = CliRunner().invoke(
        app, ["explore", protocol, "--epoch-blocks", "3", "--views", views]
    )
    assert (refused.exit_code, why in refused.output) == (2, True)
