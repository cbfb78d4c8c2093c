"""The search tries large and slow networks, crashes besides liars, and attacks on anchors."""

from itertools import count
from pathlib import Path

import pytest

import sim
from sim.protocol.rules import FaultModel
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import HASTY, SLOW, STABLE, Step, faulty_of, liars_of
from sim.search.explore.rounds.shapes import NetworkShape, share_of, sizes_of
from sim.search.explore.workers import ExploreRequest, Worker, WorkerCoverage
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.settings.fields import to_plain
from tests.search.explore.test_portfolio import drawn

WIDE = Path(__file__).with_name("wide_protocols.py")
EVERYONE = (0, 1, 2, 3)


def network(kind, size=4, **options):
    return SmallNetwork(parts_of(kind)["protocol"], size, 3, **options)


def searched(kind, shape, schedules):
    protocol, shares = parts_of(kind)["protocol"], ((shape, 1),)
    request = ExploreRequest(protocol, (shape.size,), 1, False, ("timed",), shares=shares)
    worker, played = Worker(request, 0), count()
    worker.sample(lambda: next(played) >= schedules)
    return request, worker.covered


@pytest.mark.parametrize(
    ("model", "sizes"),
    [
        (FaultModel(3), (4, 5, 6, 7, 10, 13)),
        (FaultModel(2), (4, 5, 6, 7, 13)),
        (FaultModel(5, crash_percent=20), (6, 7, 8, 11)),
    ],
)
def test_networks_that_tolerate_two_faults_get_a_fifth_of_the_time(model, sizes):
    shares = {size: share_of(size, sizes, model) for size in sizes}
    of_many = sum(share for size, share in shares.items() if model.tolerated(size) > 1)
    assert sizes_of(model) == sizes
    assert of_many > sum(shares.values()) / 5


@pytest.mark.integration
@pytest.mark.parametrize(
    ("name", "shape", "broke"),
    [
        ("TwoWitnesses", NetworkShape(7), "conflict"),
        ("NoRoomForCrashes", NetworkShape(6), "standstill"),
        pytest.param(
            "FixedTimers", NetworkShape(4, (), True), "standstill", marks=pytest.mark.slow
        ),
        pytest.param("PassesOverUndecided", NetworkShape(4), "conflict", marks=pytest.mark.slow),
    ],
)
def test_a_flaw_of_the_wider_space_is_found_and_the_engine_repeats_it(name, shape, broke, tmp_path):
    schedules = 500 if name == "PassesOverUndecided" else 400
    request, covered = searched(f"{WIDE}:{name}", shape, schedules)
    assert (covered.finding.broke, covered.finding.shape) == (broke, shape)
    assert WorkerCoverage.of(covered.plain()) == covered
    Counterexample(request.network(shape), covered.finding.schedule).save(tmp_path / "found.yaml")
    assert probe(to_plain(sim.load_scenario(tmp_path / "found.yaml"))).breaches


@pytest.mark.integration
def test_crashes_stay_within_the_declaration_and_raise_no_alarm():
    small, most = network(f"{WIDE}:WithCrashes", 6), 0
    for schedule, broke in drawn(small, 14):
        assert not broke
        assert len(liars_of(schedule)) <= 1
        most = max(most, len({*liars_of(schedule), *faulty_of(schedule)}))
    assert most == 2


@pytest.mark.slow
def test_random_schedules_crash_validators_besides_the_faulty_one():
    protocol = parts_of(f"{WIDE}:NoRoomForCrashes")["protocol"]
    worker = Worker(ExploreRequest(protocol, (6,), 1, False, ("random",), faults=2, views=1), 0)
    worker.sample(lambda: False, 500)
    assert [step.kind for step in worker.covered.finding.schedule] == ["down", "down"]


@pytest.mark.integration
def test_slow_messages_take_their_rounds_and_only_timers_that_grow_outlast_them():
    slow = (Step(2, STABLE), Step(2, SLOW, EVERYONE, (EVERYONE, 1)))
    simplex = network("simplex", has_long_timers=True)
    # The second block is proposed in round 3 or 4, and is final three messages later.
    assert (simplex.play(slow[:1]), simplex.play(slow)) == (("", 7), ("", 11))
    slower = (slow[0], Step(2, SLOW, EVERYONE, (EVERYONE, 4)))
    kinds = ("tendermint", f"{WIDE}:FixedTimers")
    outcomes = [network(kind, has_long_timers=True).play(slower)[0] for kind in kinds]
    assert outcomes == ["", "standstill"]


def test_hasty_timers_leave_no_time_to_wait_for_a_crashed_leader():
    small = network("mysticeti")

    def round_reached(*steps):
        execution = small.execution((Step(1, "down", (0,)), *steps, Step(30, STABLE)))
        while execution.number <= 12:
            execution.play_round()
        return execution.nodes[1].core.view

    assert round_reached(Step(1, HASTY)) == 12 > 8 > round_reached()


@pytest.mark.integration
def test_the_verdict_names_the_settings_that_it_did_not_use():
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": "1 s"}
    plain = {"protocol": {"kind": "simplex"}, "validators": {"count": 9}, "faults": [crash]}
    scenario = sim.load_scenario(plain | {"consensus": {"timer_base": "2 s"}})
    found = sim.explore(scenario, budget="10 ms", strategies=["random"], workers=1, progress=False)
    assert "were ignored: consensus.timer_base, faults." in str(found)
    assert NetworkShape(9) in dict(found.request.shares)


def test_a_poll_is_not_taken_for_the_view_timer():
    polling = network(f"{WIDE}:Polling")
    assert polling.round_ns == network("simplex").round_ns
    assert not polling.outcome(polling.execution((Step(1, "down", (0,)), Step(2, STABLE))))
