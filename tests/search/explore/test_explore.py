"""The search finds what is wrong and nothing else, and the engine repeats each of its schedules."""

from copy import copy
from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.build import build
from sim.scenario.model import validate
from sim.search.draws import Rng
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.snapshots import Snapshots
from sim.search.explore.rounds.symmetry import SymmetricSnapshots
from sim.search.explore.rounds.watched import CONFLICT, CONTRADICTION, STANDSTILL
from sim.search.explore.search import Explorer, random_schedule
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
@pytest.mark.parametrize("kind", KINDS)
def test_copies_go_on_as_their_originals_and_apart_from_them(kind):
    small, snapshots, straight, copied = network(kind), Snapshots(), [], []
    schedule = (Step(2, "deaf", (1,)), Step(4, "restart", (2,)))
    small.play(schedule, lambda number, node, sent: straight.append(sent))

    def exchange(number, node, sent):
        copied.append(sent)
        snapshot = snapshots.take(node.core)[1]
        assert snapshots.take(snapshots.copy(snapshot)) == snapshots.take(snapshots.copy(snapshot))
        snapshots.copy(snapshots.take(node)[1]).act(number + 50, [])
        node.core = snapshots.copy(snapshot)

    small.play(schedule, exchange)
    assert copied == straight


@pytest.mark.integration
@pytest.mark.parametrize("kind", slow_after(1, KINDS))
def test_no_single_fault_breaks_a_shipped_protocol(kind):
    found = Explorer(network(kind, views=2)).exhaust(1)
    assert (found.complete, found.broke) == (1, "")
    assert found.healed > 100


@pytest.mark.integration
@pytest.mark.parametrize("schedules", [40, pytest.param(200, marks=pytest.mark.slow)])
@pytest.mark.parametrize("kind", KINDS[1:])
@pytest.mark.interpreted
def test_validators_that_count_as_equal_can_take_each_others_place(kind, schedules):
    """After each round a validator is replaced by the first of any schedule that had its key."""
    small = network(kind)
    rng = Rng(Chance(1, 0).stream(kind))
    first = {}
    taken = []
    snapshots = SymmetricSnapshots(small.nodes()[0])

    def execution(schedule, *, exchange):
        seen = []

        def see(number, node, sent):
            envelopes = sorted((to, snapshots.number(message)) for to, message in sent)
            seen.append((number, node.chain, node.core.view, envelopes))
            if exchange:
                exact, (key, snapshot) = (
                    hash(repr(node.core.heard.missing())),
                    snapshots.take(copy(node)),
                )
                other, snapshot = first.setdefault((number, key), (exact, snapshot))
                taken.append(other != exact)
                vars(node).update(vars(snapshots.copy(snapshot)))

        return small.play(schedule, see), seen

    for _ in range(schedules):
        schedule = random_schedule(rng, small, 3)
        assert execution(schedule, exchange=True) == execution(schedule, exchange=False), schedule
    assert sum(taken) > 20


@pytest.mark.integration
def test_the_search_ends_before_the_memory_does(monkeypatch, tmp_path):
    monkeypatch.setattr("sim.search.explore.workers._memory_is_short", lambda second: True)
    told = CliRunner().invoke(app, ["explore", "--faults", "2", "--out", str(tmp_path)])
    assert (told.exit_code, "out of memory" in told.output) == (3, True)


@pytest.mark.integration
def test_without_a_budget_schedules_are_sampled_before_all_are_tried(monkeypatch, tmp_path):
    monkeypatch.setattr("sim.cli.explore.FIRST_BUDGET", "500 ms CPU")
    monkeypatch.setattr("sim.search.explore.workers._memory_is_short", lambda second: True)
    told = CliRunner().invoke(app, ["explore", "pbft", "--workers", "0", "--out", str(tmp_path)])
    assert (told.exit_code, "out of memory" in told.output) == (3, True)
    answers = [str(sim.open(folder)) for folder in tmp_path.glob("pbft-*")]
    assert sorted("clockless" in each for each in answers) == [False, True]


@pytest.mark.integration
def test_postponed_faults_save_states():
    few, all_ = (Explorer(network("creto", 1), postpone=on).exhaust(1) for on in (True, False))
    assert few.states < all_.states
    assert few.played < 2 * few.states


@pytest.mark.slow
def test_hotstuff_as_in_its_paper_stands_still_with_one_down():
    found = Explorer(network("hotstuff", repeat_votes=False)).exhaust(1)
    assert (found.broke, [step.kind for step in found.schedule]) == (STANDSTILL, ["down"])


@pytest.mark.integration
def test_a_standstill_that_the_engine_does_not_show_is_a_false_alarm(monkeypatch):
    small = network("creto", 1)
    monkeypatch.setattr(small, "go_on", lambda *state, goal: (STANDSTILL, 0))
    found = Explorer(small).exhaust(0)
    assert (found.broke, found.false_alarms) == ("", 1)


@pytest.mark.integration
@pytest.mark.interpreted
def test_a_vote_after_a_timeout_takes_one_fault(monkeypatch):
    PLANTS["vote after timeout"](monkeypatch)
    small = network("creto")
    found = Explorer(small).exhaust(2)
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
    command = ["explore", "mine.py:MyProtocol", "--faults", "1", "--views", "2"]
    told = runner.invoke(app, command)
    assert (told.exit_code, "with up to 1 basic fault" in told.output) == (0, True)
    assert runner.invoke(app, ["explore", "--faults", "5", "--budget", "0.6 s"]).exit_code == 3
    assert runner.invoke(app, [*command[:3], "0", "--paced", "--monitors"]).exit_code == 0
    code.write_text(code.read_text().replace("if safe and", "if"))
    told = runner.invoke(app, command)
    assert told.exit_code == 1
    assert "its blocks skip their parent" in told.output
    assert Path("results/explore/myprotocol_conflict.svg").stat().st_size > 10_000
    assert "turns Byzantine" in Path("results/explore/myprotocol_conflict.svg").read_text()
    again = runner.invoke(app, ["run", "results/explore/myprotocol_conflict.yaml"])
    assert (again.exit_code, "agreement violated" in again.output) == (1, True)


@pytest.mark.integration
@pytest.mark.interpreted
def test_a_lost_timer_shows_only_where_blocks_are_paced(monkeypatch):
    paced = SmallNetwork({"kind": "creto"}, 4, 6, paced=True)
    assert not Explorer(paced).exhaust(0).broke
    PLANTS["stale timer"](monkeypatch)
    assert not Explorer(network("creto", 6)).exhaust(0).broke
    # It is slow at first, and with this seed's leaders it stalls once its timers back off.
    longer = SmallNetwork({"kind": "creto"}, 4, 6, seed=2, paced=True)
    assert Explorer(longer).exhaust(0).broke == STANDSTILL


@pytest.mark.integration
@pytest.mark.parametrize(
    ("plant", "monitor"),
    [("missing equivocation check", "conviction"), ("unbonded go free", "penalty")],
)
@pytest.mark.interpreted
def test_monitors_find_what_ends_in_no_conflict(plant, monitor, monkeypatch, tmp_path):
    small = SmallNetwork({"kind": "creto"}, 4, 2, monitors=True)
    with monkeypatch.context() as patch:
        PLANTS[plant](patch)
        found = Explorer(small).exhaust(1)
        told = Counterexample(small, found.schedule)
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
