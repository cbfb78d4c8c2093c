"""A change of `kind` drops the defaults of the old kind, and null leaves a setting out."""

import pytest

import sim
from sim.settings.errors import ScenarioErrors

BASE = {"validators": {"count": 4}, "protocol": {"kind": "hotstuff"}, "clients": {"rate": "5 /s"}}


def points(scenario: sim.Scenario) -> list:
    return [point.scenario for point in scenario.points()]


def test_every_way_to_change_a_kind_gives_the_same_protocol(tmp_path) -> None:
    base = sim.load_scenario(BASE)
    wanted = sim.load_scenario(BASE | {"protocol": {"kind": "simplex"}}).protocol
    swept = base.with_sweep({"protocol.kind": ["hotstuff", "simplex"]})
    assert [each.protocol for each in points(swept)] == [base.protocol, wanted]
    assert points(sim.load_scenario(swept.save(tmp_path / "swept.yaml"))) == points(swept)
    assert base.set({"protocol.kind": "simplex"}).protocol == wanted
    assert sim.load_scenario(base, {"protocol.kind": "simplex"}).protocol == wanted
    saved = base.save(tmp_path / "base.yaml")
    assert sim.load_scenario(saved, ["protocol.kind=simplex"]).protocol == wanted


def test_the_kind_of_an_item_of_a_list_can_be_swept() -> None:
    attack = {"kind": "twins", "nodes": {"count": 1}}
    base = sim.load_scenario(BASE | {"adversaries": [attack]})
    silent = sim.load_scenario(BASE | {"adversaries": [attack | {"kind": "silent"}]})
    assert points(base.with_sweep({"adversaries.0.kind": ["twins", "silent"]})) == [base, silent]


def test_a_value_of_the_user_that_the_new_kind_lacks_is_refused() -> None:
    base = sim.load_scenario(BASE, {"protocol.reign": 2})
    with pytest.raises(ScenarioErrors, match=r"protocol\.reign"):
        base.with_sweep({"protocol.kind": ["simplex"]})


def test_a_stated_value_that_both_kinds_know_is_kept() -> None:
    path = "agents.workload.messages.destinations"
    messages = {"arrivals": {"kind": "poisson", "rate": "1 /s"}, "destinations": {"kind": "zipf"}}
    agents = {"count": 100, "workload": {"messages": messages}}
    base = sim.load_scenario({"validators": {"count": 4}, "agents": agents})
    axes = {f"{path}.kind": ["community"]}
    (point,) = base.with_sweep(axes).plain_points()
    assert point["agents"]["workload"]["messages"]["destinations"]["exponent"] == 1


def test_none_leaves_a_setting_or_a_whole_section_out() -> None:
    base = sim.load_scenario(BASE, {"consensus.max_block_transactions": 7})
    without = base.without("consensus.max_block_transactions")
    assert points(base.with_sweep({"consensus.max_block_transactions": [7, None]})) == [
        base,
        without,
    ]
    assert points(base.with_sweep({"clients": [None]})) == [base.without("clients")]
    axes = {"protocol.kind": ["hotstuff", "pbft"], "protocol.checkpoint_interval": [None, 4]}
    first, second = points(base.with_sweep(axes, design="zip"))
    assert (first, second.protocol.checkpoint_interval) == (base, 4)
