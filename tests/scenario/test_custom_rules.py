"""Custom weight, quorum and fork rules, and quorum levels: results, errors and analyses."""

from __future__ import annotations

import subprocess
import sys
from math import ceil, sqrt
from pathlib import Path

import polars as pl
import pytest

import sim
from sim.engine.probe import Probe
from sim.protocol.rules import AuthorError
from sim.scenario.notes.warnings import warnings_of
from sim.search.plan.tolerance import fault_tolerance
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.prices.attacks import GOALS
from tests.support import custom_rules
from tests.support.paths import python_path

STAKES = [1_000_000, 4_000_000, 9_000_000, 16_000_000]
NET = {
    "duration": "1 s",
    "signatures": {"kind": "ed25519"},
    "network": {"delays": {"kind": "constant", "delay": "20 ms"}, "loss": "0 %"},
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "consensus": {"leader": "round_robin", "timer_base": "200 ms", "epoch_blocks": 6},
}
UNEQUAL = {"validators.stake": {"kind": "listed", "amounts": STAKES}, "weights.cap": "100 %"}
FIVE_LEVELS = ["68 %", "70 %", "72 %", "74 %", "90 %"]
QUIET = {"workers": 0, "progress": False}


def rule(name, **settings):
    return {"kind": f"{custom_rules.__file__}:{name}", "settings": settings}


def net(changes):
    return sim.load_scenario(NET).set(changes)


def run(scenario, out):
    return sim.run(scenario, out, progress=False)


def quorum_percents(result):
    shares = 100 * pl.col("quorum") / pl.col("total_weight")
    return result.frame("epochs").sort("epoch").select(shares.round(4)).to_series().to_list()


def reconciled(changes):
    """Twins with 4 of 10 votes fork the chain, and the sides meet again."""
    fork = {"validators.count": 10, "duration": "3 s", "consensus.epoch_blocks": 1000}
    fork |= {"consensus.on_safety_violation": "reconcile", "consensus.timer_backoff": 1}
    fork |= {"consensus.min_block_interval": "50 ms", "consensus.timer_base": "120 ms"}
    twins = {"nodes": {"ids": [0, 1, 2, 3]}, "start": "0 s", "end": "2 s"}
    return net(fork | changes).with_attack("twins", **twins)


@pytest.mark.integration
def test_square_roots_of_1_4_9_and_16_weigh_1_2_3_and_4(tmp_path):
    result = run(net(UNEQUAL | {"weights.rule": rule("SquareRoot")}), tmp_path)
    weights = result.frame("validators").group_by("epoch").agg(pl.col("weight").sort())
    assert weights.height > 1
    assert {*map(tuple, weights["weight"])} == {(10**8, 2 * 10**8, 3 * 10**8, 4 * 10**8)}
    assert result.frame()["quorum_weight_percent"].item() == 70
    assert result.verify().exit_code == 0


@pytest.mark.integration
def test_the_built_in_policy_moves_between_the_stated_levels(tmp_path):
    # One of eight is down: it misses 12.5 % of the votes, which calls for level 1.
    scenario = net({"validators.count": 8, "quorum.levels": ["70 %", "80 %", "90 %"]})
    scenario = scenario.set({"duration": "3 s", "quorum.timeouts_per_block": [100, 100]})
    result = run(scenario.with_fault("crash", nodes={"ids": [7]}, at="0 s"), tmp_path)
    assert quorum_percents(result)[:2] == [70, 80]


@pytest.mark.integration
def test_a_halt_at_a_custom_level_is_proved_and_explained(tmp_path):
    scenario = net({"quorum": {"levels": FIVE_LEVELS, "rule": rule("Climbing")}, "duration": "3 s"})
    result = run(scenario.with_fault("crash", nodes={"ids": [3]}, at="2 s"), tmp_path)
    assert quorum_percents(result)[:5] == [68, 70, 72, 74, 90]
    assert result.results[0].metrics["halted_since_ns"] is not None
    assert "the quorum is 90 %" in " ".join(str(result).split())


@pytest.mark.integration
def test_copies_of_the_weight_and_quorum_rules_give_the_same_tables(tmp_path):
    stakes = {"kind": "listed", "amounts": [(rank + 3) * 10**6 for rank in range(8)]}
    scenario = net({"validators.count": 8, "validators.stake": stakes, "duration": "4 s"})
    scenario = scenario.with_fault("crash", nodes={"ids": [1]}, at="0 s", until="1 s")
    copies = {"weights.rule": rule("CopiedWeights"), "quorum.rule": rule("CopiedQuorum")}
    built_in, copied = (run(each, tmp_path) for each in (scenario, scenario.set(copies)))
    assert built_in.results[0].metrics["level_downs"] > 0
    assert copied.results[0].tables == built_in.results[0].tables


@pytest.mark.integration
@pytest.mark.fixed_leaders
def test_the_fork_rule_decides_who_gives_up_their_blocks(tmp_path):
    rules = [None, rule("CopiedFork"), rule("Heaviest"), rule("Lightest")]
    study = sim.sweep(reconciled({}), {"consensus.fork_choice": rules}, out=tmp_path, **QUIET)
    assert study.results[1].tables == study.results[0].tables
    forks = study.frame("forks").filter(pl.col("depth") > 0)
    heaviest, lightest = ({*forks.filter(point=point)["node"]} for point in (2, 3))
    assert set() != heaviest != lightest != set()


@pytest.mark.integration
def test_an_unsafe_quorum_runs_and_the_monitors_report_the_fork(tmp_path):
    scenario = net({"quorum": {"levels": ["50 %"]}, "expect": [{"safety": "held"}]})
    assert any("need not overlap" in each for each in warnings_of(scenario))
    halves = [{"ids": [0, 1]}, {"ids": [2, 3]}]
    split = scenario.set({"duration": "6 s", "consensus.leader": "weighted"})
    result = run(split.with_fault("partition", groups=halves, at="0 s", until="5 s"), tmp_path)
    assert {"agreement", "quorum_overlap"} <= {*result.frame("violations")["monitor"]}


def broken(folder, base, method, body):
    file = folder / "mine.py"
    head = f"import sim\n\nclass Mine(sim.{base}):\n    calls = 0\n"
    file.write_text(f"{head}    def {method}(self, given):\n        {body}\n")
    return {"kind": f"{file}:Mine"}


@pytest.mark.parametrize(
    ("body", "words"),
    [
        ("return [-each.stake for each in given]", r"mine.py:5:1: `weigh` returned -1000000 for"),
        ("return [float('nan')] * 4", r"mine.py:5:1: `weigh` returned nan"),
        ("return ['1'] * 4", r"mine.py:5:1: `weigh` returned '1'"),
        ("return [0.0] * 4", r"mine.py:5:1: `weigh` returned 0 for every member"),
        ("return [1]", r"mine.py:5:1: `weigh` must return a list with one number for each"),
        ("pass", r"mine.py:5:1: `weigh` must return a list"),
        ("return 1 / 0", r"mine.py:6:16: ZeroDivisionError"),
        ("self.calls += 1; return [self.calls] * 4", "mine.py:5:1: `weigh` returned different"),
    ],
)
def test_a_broken_weight_rule_is_refused_at_its_line(tmp_path, body, words):
    with pytest.raises(sim.ScenarioErrors, match=words):
        net({"weights.rule": broken(tmp_path, "WeightRule", "weigh", body)})


@pytest.mark.parametrize("body", ["return 3", "return 0.7", "return -1", "return given.typo"])
def test_a_broken_quorum_rule_stops_the_run_at_its_line(tmp_path, body):
    scenario = net({"quorum.rule": broken(tmp_path, "QuorumRule", "next_level", body)})
    with pytest.raises(AuthorError, match=r"mine.py:(5:1: .* from 0 to 2|6:16: AttributeError)"):
        Probe(scenario).run()


@pytest.mark.integration
@pytest.mark.fixed_leaders
def test_a_broken_fork_rule_stops_the_run_at_its_line(tmp_path):
    mine = broken(tmp_path, "ForkRule", "score", "return given")
    with pytest.raises(AuthorError, match=r"mine.py:5:1: `score` returned"):
        Probe(reconciled({"consensus.fork_choice": mine})).run()


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"weights.rule": rule("Heaviest")}, "is not a subclass of"),
        ({"weights.rule": rule("Power", exponent="half")}, "expected a number"),
        ({"weights": {"rule": rule("Power"), "stake": "100 %"}}, "no effect when `rule`"),
        ({"quorum": {"rule": rule("Falling"), "liveness_guard": True}}, "no effect when `rule`"),
        ({"consensus.fork_choice": rule("Heaviest")}, "without `on_safety_violation: reconcile`"),
        ({"quorum.levels": ["80 %", "70 %"]}, "above the one before it"),
        ({"quorum.levels": []}, "expected 1 to 10 shares"),
        ({"quorum.levels": FIVE_LEVELS}, "one value per level above 0"),
        ({"quorum": {"levels": ["70 %"], "initial_level": 1}}, "exceeds the highest"),
        ({"quorum.missed": ["0 %", "10 %"]}, "must be above 0"),
    ],
)
def test_settings_that_cannot_work_are_refused(changes, words):
    with pytest.raises(sim.ScenarioErrors, match=words):
        net(changes)


def test_checks_of_a_scenario_ask_the_weight_rule():
    twins = {"adversaries": [{"kind": "twins", "nodes": {"ids": [2]}}]}
    held = UNEQUAL | twins | {"expect": [{"safety": "held"}]}
    assert net(held | {"weights.rule": rule("SquareRoot")})  # It has 30 %.
    with pytest.raises(
        sim.ScenarioErrors, match=r"hold (48|47\.9999) %"
    ):  # 1 of 1 + 1/2 + 1/3 + 1/4
        net(held | {"weights.rule": rule("Power", exponent=-0.5), "adversaries.0.nodes.ids": [0]})
    capped = net(UNEQUAL | {"weights": {"rule": rule("SquareRoot")}})
    assert any("alters the rule's weights" in each for each in warnings_of(capped))


def test_a_rule_without_settings_may_be_named_alone():
    kind = rule("SquareRoot")["kind"]
    assert net({"weights.rule": kind}).digest == net({"weights.rule": {"kind": kind}}).digest


def test_analyses_use_the_stated_levels():
    scenario = net({"validators.count": 100, "quorum.levels": ["70 %", "80 %", "90 %"]})
    assert fault_tolerance(scenario, 100) == (10, 39)
    assert {r.name: r for r in scenario.alert_rules()}["weight_down"].threshold_ppm == 100_000
    assert GOALS["halt"].weight(scenario) == pytest.approx(0.1)
    assert GOALS["fork"].weight(scenario) == pytest.approx(0.4)
    five = net({"quorum": {"levels": FIVE_LEVELS, "rule": rule("Climbing")}})
    raising = GOALS["halt"].attacks_on(five)[1]
    assert "until the quorum is 90 %" in raising.name
    assert raising.moves[1]["when"] == {"level": {"at_least": 4, "at_most": 4}}


def sybil_price(validators):
    """Return the identities and the stake with which square-root weights give over 33 %.

    An identity with the minimum stake, a tenth of an honest one, has 1 / sqrt(10) of its weight.
    """
    identities = validators * sqrt(10) * 0.33 / 0.67
    return identities, identities / (identities + 10 * validators)


def test_the_analytical_price_asks_the_weight_rule():
    sized = {"validators.count": 30, "weights.cap": "100 %"}
    identities, stake = sybil_price(30)
    market = Market(net(sized | {"weights.rule": rule("SquareRoot")}))
    assert market.price(0.33) == pytest.approx(stake, rel=0.01)
    assert market.identities(market.price(0.33)) == ceil(identities)
    assert Market(net(sized | {"weights.rule": rule("Power", exponent=2)})).identities(0.1) == 1
    linear = Market(net(sized | {"weights.rule": rule("Power")}))
    assert linear.price(0.33) == pytest.approx(0.33, rel=1e-3)


@pytest.mark.slow
def test_worst_finds_that_square_roots_reward_sybil_identities(tmp_path):
    design = {"weights.rule": rule("SquareRoot"), "quorum.adaptive": False}
    scenario = net(design | {"validators.count": 8, "weights.cap": "100 %"})
    found = sim.worst(scenario, "halt", trials=1, rules=0, seeds=1, out=tmp_path, **QUIET)
    identities, stake = sybil_price(8)
    assert found.best.stake == pytest.approx(stake, rel=0.1)
    assert found.best.identities == pytest.approx(identities, abs=1)
    assert run(found.scenario_file, tmp_path).verdict == "met"


@pytest.mark.slow
def test_resilience_cannot_tell_what_a_quorum_rule_will_do(tmp_path):
    regions = ["aws:us-east-1", "aws:us-east-2", "aws:us-west-1", "aws:us-west-2"]
    scenario = net({"validators.placement": regions, "quorum.rule": rule("Falling")})
    scenario = scenario.set({"consensus.epoch_blocks": 4, "consensus.late_vote_leaders": 1})
    said = str(sim.resilience(scenario, out=tmp_path, progress=False))
    assert "`quorum.rule` might choose" in " ".join(said.split())


_READ = """
import sys, sim
run = sim.open_run(sys.argv[1])
print(run, run.scenario.card(), run.diagnosis(test=False), run.to_latex(), run.timeline())
run.report(), run.view()
assert not [name for name in sys.modules if name.startswith("own_")], "a rule was executed"
"""


@pytest.mark.slow
def test_reading_a_run_executes_no_rule(tmp_path):
    rules = {"weights.rule": rule("SquareRoot"), "quorum.rule": rule("Falling"), "duration": "2 s"}
    scenario = net(UNEQUAL | rules).with_attack("silent", nodes={"heaviest": "45 %"}, start="0.5 s")
    command = [sys.executable, "-c", _READ, str(run(scenario, tmp_path).path)]
    environment = {"PYTHONPATH": python_path(), "HOME": str(Path(tmp_path))}
    said = subprocess.run(command, capture_output=True, text=True, env=environment, check=False)
    assert said.returncode == 0, said.stderr
    assert "only 60 % of the voting weight" in " ".join(said.stdout.split())


@pytest.mark.slow
def test_workers_run_a_rule_with_each_setting(tmp_path):
    scenario = net(UNEQUAL | {"weights.rule": rule("Power")})
    axes = {"weights.rule.settings.exponent": [0, 0.5, 1]}
    study = sim.sweep(scenario, axes, out=tmp_path, workers=1, progress=False)
    heaviest = study.frame("validators").filter(epoch=1, validator=3).sort("point")["weight"]
    assert heaviest.to_list() == [10**9 // 4, 10**9 * 4 // 10, 10**9 * 16 // 30]
