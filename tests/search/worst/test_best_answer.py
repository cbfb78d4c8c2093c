"""The answer of `worst` is no worse than anything that it was given or has confirmed."""

import pytest

import sim
from sim.answers.errors import OutOfTime
from sim.search.worst.strategy import Strategy
from tests.search.worst.test_worst import WEST, search, shows

pytestmark = pytest.mark.integration

ROTATING = {
    "name": "rotating",
    "duration": "2 s",
    "protocol": {"kind": "tendermint"},
    "network": {"delays": {"kind": "constant", "delay": "15 ms"}},
    "validators": {"count": 4, "placement": [WEST]},
    "consensus": {"timer_base": "400 ms", "min_block_interval": "50 ms", "leader": "reshuffled"},
    "clients": {"rate": "40 /s", "batches": {"size": "100 kB", "age": "50 ms"}},
}
PRIMARY = {
    **ROTATING,
    "protocol": {"kind": "pbft"},
    "consensus": {"timer_base": "200 ms", "first_leader": {"ids": [3]}},
}


def late(scenario, message, amount, **more):
    rule = {"action": "delay", "message": message, "amount": amount}
    attack = {"kind": "message_rules", "nodes": {"ids": [3]}, "rules": [rule], **more}
    return {**scenario, "adversaries": [attack]}


def out_of_time(strategy, *_):
    strategy.runs.work.deadline_s = 0
    raise OutOfTime


@pytest.mark.usefixtures("without_known_attacks")
@pytest.mark.parametrize("stopped", [None, "_simplify_plan", "_bisect_stake"])
def test_the_answer_is_the_cheapest_success_at_full_size(stopped, tmp_path, monkeypatch):
    if stopped:
        monkeypatch.setattr(Strategy, stopped, out_of_time)
    found = search(ROTATING, tmp_path, "slow", trials=2, seeds=1)
    assert found.is_complete == (stopped is None)
    successes = [each for each in (*found.curve, *found.tried, *found.history) if each.reached]
    assert found.stake <= min(each.stake for each in successes)
    if not stopped:
        # A leader's turns do not depend on its stake, so the curve succeeds below the bisection.
        assert found.stake == pytest.approx(0.00025, rel=0.01)
    assert shows("slow", found.scenario_file)


@pytest.mark.usefixtures("without_known_attacks")
def test_only_an_own_attack_that_did_not_run_is_said_not_to_have_run(tmp_path):
    scenario = late(ROTATING, "batch", "330 ms")
    stopped = search(scenario, tmp_path, "slow", budget="0 s")
    assert "not run as written" in dict(stopped.scope)["own attack"]
    # Without its clients the scenario has no batches, so the later steps cannot use the attack.
    found = search(scenario, tmp_path, "slow", stake="25 %", trials=1, seeds=1)
    assert "scenario's own attack" in dict(found.scope)["tried first"]
    assert "not run" not in repr(found)


@pytest.mark.slow
@pytest.mark.parametrize("timing", [{}, {"start": "100 ms"}])
def test_the_own_rules_are_listed_with_the_wait_that_a_run_gives(timing, tmp_path):
    scenario = late(PRIMARY, "proposal", "40 ms", **timing)
    found = search(scenario, tmp_path, "slow", stake="25 %", trials=0, rules=1, seeds=1)
    (own,) = (each for each in found.slowdowns if "own rules" in each.deeds)
    assert own.rules == scenario["adversaries"][0]["rules"]
    assert own.is_primary
    duration = scenario["duration"] if timing else own.plain["duration"]
    run = sim.run({**scenario, "duration": duration}, tmp_path, progress=False)
    assert run.frame()["mean_honest_wait_s"][0] == pytest.approx(own.wait_ns / 1e9)
    worst = max(found.slowdowns, key=lambda each: each.slowdown)
    assert f"{worst.slowdown:.2g}x the fault-free" in repr(found)


def test_own_rules_that_are_not_listed_are_explained(tmp_path):
    scenario = late(PRIMARY, "proposal", "40 ms")
    found = search(scenario, tmp_path, "slow", stake="1 %", trials=0, rules=1, seeds=1)
    assert "have more stake than the limit" in dict(found.scope)["rules"]
    assert all(each.stake <= 0.01 for each in found.slowdowns)


@pytest.mark.usefixtures("without_known_attacks")
def test_a_given_stake_is_answered_with_the_own_attack_if_that_does_more_damage(tmp_path):
    scenario = late(PRIMARY, "proposal", "40 ms")
    found = search(scenario, tmp_path, "slow", stake="25 %", trials=1, seeds=1)
    (own,) = (each for each in found.tried if each.how)
    assert found.best.mean("damage") >= own.mean("damage") > 0
