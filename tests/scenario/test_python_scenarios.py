"""Scenarios that are built, changed, displayed and saved in Python."""

from __future__ import annotations

import pickle
from dataclasses import FrozenInstanceError
from datetime import timedelta
from pathlib import Path

import numpy as np
import pytest

from sim.api.scenarios import Scenario, load_scenario
from sim.engine.genesis import Census
from sim.engine.run import run
from sim.record.folder.runs import open_run
from sim.scenario.loading import library, load
from sim.settings import selection
from sim.settings.errors import ScenarioErrors
from sim.settings.quantities import SHARE
from sim.world.chance import Chance

SECOND_NS = 10**9


@pytest.fixture
def net() -> Scenario:
    return load_scenario({"duration": "10 s", "validators": {"count": 20}})


def test_a_dict_gives_the_scenario_of_the_same_file(net: Scenario, tmp_path: Path) -> None:
    file = tmp_path / "scenario.yaml"
    file.write_text("duration: 10 s\nvalidators: {count: 20}\n")
    assert load.load_scenario(file) == net == load_scenario(file)
    assert net.digest == load.load_scenario(file).digest
    assert net.validators.placement.counts(20) == (4,) * 5


def test_changes_give_new_values_that_save_and_pickle(net: Scenario, tmp_path: Path) -> None:
    quiet = net.with_attack("silent", nodes={"stake": "20 %"}, start="2 s")
    slow = quiet.with_fault("link_delay", from_={"ids": [1]}, amount="5 ms", at="1 s")
    assert (net.adversaries, quiet.faults) == ((), ())
    assert slow.adversaries[0].start_ns == 2 * SECOND_NS
    assert slow.set({"quorum.liveness_guard": True}, seed=4).quorum.liveness_guard
    assert slow.set({"adversaries.0.start": None}).adversaries[0].start_ns == 0
    for copy in (load_scenario(slow.save(tmp_path / "x.yaml")), pickle.loads(pickle.dumps(slow))):
        assert (type(copy), copy, hash(copy)) == (Scenario, slow, hash(slow))
    with pytest.raises(FrozenInstanceError):
        slow.seed = 2


@pytest.mark.integration
def test_errors_have_the_words_of_files(net: Scenario, errors_of) -> None:
    in_file = errors_of("duration: 10\nvalidators: {count: 3}\nqourum: {}\n")
    with pytest.raises(ScenarioErrors) as caught:
        load_scenario({"duration": 10, "validators": {"count": 3}, "qourum": {}})
    assert sorted(str(caught.value).splitlines()) == sorted(e.split(": ", 1)[1] for e in in_file)
    assert pickle.loads(pickle.dumps(caught.value)).errors == caught.value.errors
    with pytest.raises(ScenarioErrors, match="did you mean `silent`"):
        net.with_attack("silnt", nodes={"count": 1})
    with pytest.raises(ScenarioErrors, match=r"^seed: expected text, a finite number.* not nan$"):
        net.set(seed=float("nan"))
    with pytest.raises(ScenarioErrors, match="more than 50,000 values"):
        net.with_sweep({"validators.count": range(10**12)})


def test_values_of_numpy_and_the_standard_library(net: Scenario) -> None:
    changed = net.set(
        {"consensus.timer_backoff": 1.1 * 3, "validators.count": np.int64(7)},
        duration=timedelta(seconds=3),
    )
    assert changed.consensus.timer_backoff_ppm == 3_300_000
    assert (changed.validators.count, changed.duration_ns) == (7, 3 * SECOND_NS)


def test_a_sweep_from_axes(net: Scenario) -> None:
    quiet = net.with_attack("silent", nodes={"stake": "20 %"})
    axes = {"adversaries.0.nodes.stake": ["10 %", "30 %"], "quorum.initial_level": np.arange(3)}
    study = quiet.with_sweep(axes, replicates=3)
    last = study.points()[-1].scenario
    assert (len(study.points()), study.replicates) == (6, 3)
    assert (last.adversaries[0].nodes.stake_ppm, last.quorum.initial_level) == (300_000, 2)
    assert study.with_sweep({}, replicates=1) == quiet
    with pytest.raises(ScenarioErrors, match="3 exceeds"):
        quiet.with_sweep({"quorum.initial_level": [0, 3]})


@pytest.mark.integration
@pytest.mark.parametrize(("stake", "verdict"), [("15 %", "met"), ("50 %", "missed")])
def test_a_halt_is_noticed_without_expectations(stake: str, verdict: str, tmp_path: Path) -> None:
    validators = {"count": 7, "placement": ["aws:us-east-1"]}
    consensus = {"timer_base": "200 ms", "leader": "round_robin"}
    net = load_scenario({"duration": "2 s", "validators": validators, "consensus": consensus})
    quiet = net.with_attack("silent", nodes={"stake": stake}, start="0.5 s")
    assert open_run(run(quiet, out=tmp_path).path).verdict == verdict


@pytest.mark.integration
def test_without_takes_along_what_needs_the_removed_part() -> None:
    def metrics(scenario: Scenario) -> list[str]:
        return [check.metric for check in scenario.expect[2:]]

    bare = load_scenario("million_agents").without("agents")
    kept = ["blocks_committed", "epochs", "operations_committed"]
    assert metrics(bare) == [*kept, "offenders_punished", "level_ups", "level_downs"]
    assert metrics(bare.without("adversaries", "operations")) == kept[:2]
    assert bare.without("agents") == bare
    assert load_scenario("threats/agent_spam").without("agents").adversaries == ()
    with pytest.raises(ScenarioErrors, match="did you mean `agents`"):
        bare.without("agent")


@pytest.mark.parametrize("path", ["agents.directory.shards", "faults.0.until", "clients.rate"])
def test_removing_an_unset_setting_changes_nothing(path):
    scenario = load_scenario("million_agents").with_fault("crash", at="1 s", nodes={"ids": [0]})
    assert scenario.without(path) == scenario


def test_switching_off_a_part_of_an_absent_section_does_not_create_that_section():
    scenario = load_scenario("phase7_under_fire")
    assert scenario.without("clients.costs") == scenario


@pytest.mark.parametrize(
    "path", ["agents.directory.shrds", "faults.1", "faults.0.groups", "network.regions.atlantis"]
)
def test_removing_what_cannot_be_there_is_refused(path):
    scenario = load_scenario("million_agents").with_fault("crash", at="1 s", nodes={"ids": [0]})
    with pytest.raises(ScenarioErrors, match=f"cannot remove `{path}`"):
        scenario.without(path)


def test_without_renumbers_the_axes_of_a_sweep(net: Scenario) -> None:
    for node in (0, 1):
        net = net.with_fault("crash", nodes={"ids": [node]}, at="1 s")
    swept = net.with_sweep({"faults.0.at": ["1 s", "2 s"], "faults.1.at": ["3 s", "4 s"]})
    assert swept.without("faults.0").sweep.axes == (("faults.0.at", ("3 s", "4 s")),)
    assert swept.without("faults").sweep is None
    assert swept.without("sweep.grid.faults.1.at").sweep.axes == swept.sweep.axes[:1]


def test_names_work_anywhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert load_scenario("smoke", ["seed=3"]).seed == 3
    assert load_scenario({"extends": "smoke", "agents": {"count": 9}}).validators.count == 4
    with pytest.raises(FileNotFoundError, match="did you mean smoke"):
        load_scenario("smok")
    with pytest.raises(ScenarioErrors, match=r"^`smok`: no such scenario; did you mean smoke.*$"):
        load_scenario({"extends": "smok"})
    Path("smoke.yaml").write_text("extends: smoke\nagents: {count: 9}\n")
    assert load_scenario("smoke").agents.count == 9


def test_own_classes_survive_changes_and_saving(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    own = load_scenario(library.shipped() / "own" / "minimmit.yaml").set(seed=5)
    assert load_scenario(own.save("mine.yaml")).protocol.kind.sources == own.protocol.kind.sources


def test_agents_live_where_the_validators_are() -> None:
    workload = {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
    validators = {"count": 4, "placement": {"aws:us-east-1": 3, "az:eastus": 1}}
    net = load_scenario({"validators": validators, "agents": {"count": 9, "workload": workload}})
    assert net.agents.placement.regions == ("aws:us-east-1", "az:eastus")


def test_the_display_is_short_and_keeps_text_as_text(net: Scenario) -> None:
    quiet = net.set(title="<b>&").with_attack("silent", nodes={"stake": "20 %"}, start="2 s")
    assert repr(quiet) == (
        "<Scenario scenario: 20 validators in 5 regions, 10 s simulated, seed 1; attacks: silent>"
    )
    card = quiet._repr_html_()
    assert "&lt;b&gt;&amp;" in card
    assert "silent: nodes {stake: 20 %}, start 2 s" in card


@pytest.mark.parametrize("seed", range(5))
def test_shares_are_filled_but_never_exceeded(seed: int) -> None:
    stakes, weights = [50, 20, 10, 10, 5, 5], [1, 1, 1, 1, 2, 4]
    census = Census(["r"] * 6, stakes, weights, Chance(seed, 0))
    for chosen, amounts, limit in (
        (selection.StakeShare(stake_ppm=SHARE.parse("30 %")), stakes, 30),
        (selection.WeightShare(weight_ppm=SHARE.parse("30 %")), weights, 3),
        (selection.CountShare(share_ppm=SHARE.parse("60 %")), [1] * 6, 3),
    ):
        members = census.select(chosen, "test")
        room = limit - sum(amounts[i] for i in members)
        assert 0 <= room < min(amounts[i] for i in range(6) if i not in members)
    by_count = census.select(selection.ByCount(count=2), "test")
    assert by_count == census.select(selection.Random(random=2), "test")


@pytest.mark.parametrize("key", ["stake", "weight", "share"])
def test_a_share_that_chooses_nobody_is_refused(net: Scenario, key: str) -> None:
    with pytest.raises(ScenarioErrors, match=f"nodes.{key}: selects no validators"):
        net.with_attack("silent", nodes={key: "4 %"})


def test_selections_by_weight_leave_out_validators_that_are_no_members() -> None:
    stake = {"kind": "listed", "amounts": [10**6] * 4 + [10**3]}
    net = load_scenario({"validators": {"count": 5, "stake": stake}, "duration": "2 s"})
    # Each of the four members has a quarter of the weight.
    with pytest.raises(ScenarioErrors, match="selects no validators"):
        net.with_attack("silent", nodes={"lightest": "24 %"})
    attacked = net.with_attack("silent", nodes={"lightest": "25 %"})
    with pytest.raises(ScenarioErrors, match="validator 0 is under conflicting attacks"):
        attacked.with_attack("silent", nodes={"ids": [0]})


def test_a_fault_and_an_attack_are_told_apart():
    network = load_scenario({"validators": {"count": 4}})
    with pytest.raises(ScenarioErrors, match="`crash` is a fault: use with_fault"):
        network.with_attack("crash", nodes={"count": 1}, at="1 s")
    with pytest.raises(ScenarioErrors, match="`silent` is an attack: use with_attack"):
        network.with_fault("silent", nodes={"count": 1})
