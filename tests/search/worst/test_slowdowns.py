"""The search for attacks made of rules, the attacks that run before it, and the picture."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import polars as pl
import pytest

import sim
from sim.answers.work import Work
from sim.attacks.rule_settings import MessageRule, PeersByWeight
from sim.engine.probe import Probe
from sim.search.worst.ladder import STAKES_PPM
from sim.search.worst.networks import full_network
from sim.search.worst.slowdowns.bench import SlowdownBench, WaitRuns
from sim.search.worst.slowdowns.networks import attacked_networks, small_copy
from sim.search.worst.slowdowns.search import RuleSearch
from sim.search.worst.slowdowns.words import rules_text
from sim.search.worst.strategy import Strategy
from sim.search.worst.strategy import TestedAttack as Tried
from sim.search.worst.trial import AttackOutcome
from tests.adversaries.liveness_plants import told_only_by_neighbours
from tests.search.worst import published
from tests.search.worst.test_worst import QUICK, TEXTBOOK, WEST, search, shows
from tests.support.simple import simple_scenario

LATE_BATCHES = Path(__file__).with_name("planted") / "late_batches.yaml"
STRANDED_HALF = LATE_BATCHES.with_name("stranded_half.yaml")
PBFT = {
    **published.NETWORKS["pbft"],
    "name": "pbft",
    "consensus": {"timer_base": "600 ms", "leader": "weighted"},
}


def by_rules(scenario: Any, out: Path, goal: str = "slow", **more: Any) -> sim.Worst:
    return search(scenario, out, goal, **{"trials": 0, "seeds": 1, "budget": "2 h", **more})


@pytest.fixture(scope="module")
def slow_primary(tmp_path_factory: pytest.TempPathFactory) -> sim.Worst:
    return by_rules(PBFT, tmp_path_factory.mktemp("pbft"), rules=20)


@pytest.mark.integration
def test_a_slow_primary_is_found_and_repeats_under_other_seeds(slow_primary: sim.Worst) -> None:
    worst = slow_primary.slowdowns[0]
    assert published.is_slow_in_time(worst)
    assert worst.slowdown > 1.25 * worst.crash_slowdown
    assert (slow_primary.stake, slow_primary.exit_code, slow_primary.errors) == (0.25, 1, ())
    assert not published.false_alarms(slow_primary)
    assert shows("slow", slow_primary.scenario_file)
    calm = published.rerun(worst, **{"adversaries.0.rules": [{"action": "pass"}]})
    assert calm.verdict.outcome == "missed"


@pytest.mark.integration
def test_the_scenario_of_the_answer_expects_half_of_the_calm_blocks(slow_primary):
    file = slow_primary.scenario_file
    calm = Probe(sim.load_scenario(file, {"adversaries.0.rules": [{"action": "pass"}]})).run()
    (check,) = sim.load_scenario(file).expect
    assert check.metric == "blocks_committed"
    assert check.at_most == calm.metrics["blocks_committed"] // 2


@pytest.mark.integration
def test_the_answer_is_printed_stored_and_drawn(slow_primary: sim.Worst) -> None:
    lines = dict(slow_primary.card().lines)
    assert "(the primary) and makes it delay `proposal` messages" in lines["how"]
    assert "the search tried 20 attacks" in lines["rules"]
    assert "a light load was added" in lines["rules"]
    stored = sim.open(slow_primary.path)
    assert stored.frame("rules").equals(slow_primary.frame("rules"))
    assert "mean latency for honest users" in slow_primary.plot().axes[0].get_xlabel()
    out = slow_primary.path.parent.parent
    assert repr(by_rules(PBFT, out, rules=20, budget="0 s")) == repr(slow_primary)


@pytest.mark.slow
def test_nothing_found_states_the_budget(tmp_path: Path) -> None:
    scenario = {**PBFT, "protocol": {"kind": "tendermint"}}
    found = by_rules(scenario, tmp_path, stake="0.01 %", rules=4)
    assert (found.slowdowns, found.exit_code) == ((), 0)
    assert "Found no way to halve the block rate. The search tried 4 " in found.answer()
    assert "1 validator with 0.01 % of the stake" in dict(found.scope)["rules"]
    assert "smallest validator's stake was reduced" in dict(found.scope)["rules"]


BATCHED = {
    **PBFT,
    "protocol": {"kind": "hotstuff"},
    "consensus": {"timer_base": "300 ms"},
    "clients": {"rate": "40 /s", "batches": {"size": "1 KiB"}},
    "request_deadline": "700 ms",
}


@pytest.mark.slow
def test_rules_deny_the_service_of_clients(tmp_path: Path) -> None:
    found = by_rules(BATCHED, tmp_path, "deny", rules=4)
    assert found.stake == 0.25
    row = sim.run(found.scenario_file, tmp_path, progress=False).frame().row(0, named=True)
    assert row["transactions_served_in_time_percent"] < 50
    (check,) = sim.load_scenario(found.scenario_file).expect
    assert (check.metric, check.at_most_ppm) == ("transactions_served_in_time", 500_000)
    assert shows("deny", found.scenario_file)


@pytest.mark.slow
def test_requests_that_a_short_run_leaves_waiting_are_not_denied(tmp_path: Path) -> None:
    """Every transaction takes about 1 s, and so meets its deadline of 2 s."""
    late = {"action": "delay", "amount": "800 ms", "message": "acknowledgement"}
    attack = {"kind": "message_rules", "nodes": {"ids": [2, 3]}, "start": "10 ms", "rules": [late]}
    asked = {
        "duration": "1500 ms",
        "request_deadline": "2 s",
        "validators": {"count": 4, "placement": [WEST]},
        "signatures": {"kind": "ed25519"},
        "consensus": {"timer_base": "200 ms", "min_block_interval": "50 ms"},
        "clients": {"rate": "100 /s", "batches": {"size": "1 kB", "certificates": {}}},
        "adversaries": [attack],
    }
    found = by_rules(asked, tmp_path, "deny", rules=1)
    (own,) = (each for each in found.slowdowns if each.attackers == 2)
    assert own.served == 1
    assert not own.reached
    assert found.answer().count("50 % of the stake") <= 1


@pytest.mark.slow
def test_a_halt_by_rules_is_followed_until_it_counts_as_lasting(tmp_path: Path) -> None:
    found = by_rules(BATCHED, tmp_path, "halt", stake="50 %", rules=8)
    assert found.stake == 0.5
    # Twenty times `timer_max`.
    halting = next(each for each in found.slowdowns if each.reached)
    assert halting.plain["expect"][1]["at_least"] == "24 s"
    assert shows("halt", found.scenario_file)


@pytest.mark.slow
def test_a_success_is_tried_again_with_fewer_attackers(tmp_path: Path) -> None:
    """Leaders take turns, so the smallest validator leads as often as any other."""
    stake = {"kind": "listed", "amounts": [30, 30, 20, 15, 5]}
    scenario = {
        "protocol": {"kind": "simplex"},
        "network": {"delays": {"kind": "constant", "delay": "15 ms"}},
        "signatures": {"kind": "ed25519"},
        "validators": {"count": 5, "placement": [WEST], "stake": stake},
        "consensus": {"timer_base": "300 ms", "leader": "reshuffled"},
    }
    found = by_rules(scenario, tmp_path, rules=4)
    assert "For 2 validators with 20 %" in dict(found.scope)["rules"]
    assert (found.stake, found.slowdowns[0].attackers) == (0.05, 1)


SILENT_LEADER = (MessageRule(action="drop", message="proposal"),)


def seldom_leading(stake: int, seed: int) -> Any:
    """Return a network in which one validator with a percentage of the stake attacks."""
    amounts = [3 * stake, *[100 - stake] * 3]
    validators = {**published.FOUR, "stake": {"kind": "listed", "amounts": amounts}}
    scenario = {**PBFT, "protocol": {"kind": "hotstuff"}, "validators": validators, "seed": seed}
    return attacked_networks(sim.load_scenario(scenario), stake * 10_000)[0]


@pytest.mark.integration
def test_a_run_does_not_end_as_harmless_before_the_attacker_has_led(tmp_path: Path) -> None:
    network = seldom_leading(3, seed=1)
    duration_ns = 6 * 10**9
    with Work(0, False, None, []) as work:
        runs = WaitRuns(work, tmp_path, network.baseline)
        for seed in range(100):  # Until the attacker first leads in the middle of a run
            bench = SlowdownBench(network, duration_ns, [seed], runs, is_quick=True)
            first_ns = min(bench.baseline[seed].led_ns, default=0)
            if 0.4 < first_ns / duration_ns < 0.8:
                break
        idle = (MessageRule(action="drop", message="timeouts"),)
        harmful, harmless = bench.under_one([SILENT_LEADER, idle], seed, 0.05)
    assert harmful.mean_ns > 1.1 * bench.baseline[seed].mean_ns
    assert first_ns < harmless.ended_ns < duration_ns


@pytest.mark.integration
def test_harm_that_needs_a_lucky_turn_as_leader_is_not_confirmed(tmp_path: Path) -> None:
    network = seldom_leading(3, seed=1)
    duration_ns = 6 * 10**9
    with Work(0, False, None, []) as work:
        runs = WaitRuns(work, tmp_path, network.baseline)
        search = RuleSearch(runs, "slow", print, trials=1, seed=1, seeds=1)
        benches = (
            SlowdownBench(network, duration_ns, [seed], runs, is_quick=False) for seed in range(100)
        )
        lucky = next(each for each in benches if each.slowdown(SILENT_LEADER) > 1.2)
        assert not search._confirm(SILENT_LEADER, lucky, "stay silent")
        longer = search.confirming(network, search._lengthened_ns(network, 2 * duration_ns))
        assert search._confirm(SILENT_LEADER, longer, "stay silent")


@pytest.mark.integration
def test_the_small_copy_keeps_the_weight_of_the_attackers() -> None:
    few, most = attacked_networks(sim.load_scenario(LATE_BATCHES), None)
    assert (few.attackers, few.stake_ppm // 100) == (3, 53)
    assert 320_000 < most.weight_ppm < 330_000
    for full, sizes in ((few, (10, 3)), (most, (7, 2))):
        small = small_copy(full)
        assert (small.count, small.attackers) == sizes
        assert small.weight_ppm == pytest.approx(full.weight_ppm, rel=1e-3)
        assert (small.baseline.agents.count, small.baseline.agents.pull_after_ns) == (
            100 * small.count,
            10**8,
        )


def test_rules_are_described_in_plain_words() -> None:
    third = PeersByWeight(weight_ppm=300_000, distinct=True)
    late = MessageRule(action="delay", message="batch", amount_ns=10**9, target=third)
    deaf = MessageRule(action="drop", message="vote", source=third, phase="stall")
    assert rules_text((late, replace(deaf, source=PeersByWeight(weight_ppm=10**6)))) == (
        "delay batches to a different 30 % of the weight each by 1 s, and ignore `vote` messages "
        "from all peers once the chain stalls"
    )


def hub(folder: Path) -> dict[str, Any]:
    """Return a network in which all paths lead through validator 0, one of 14."""
    file = folder / "hub.csv"
    file.write_text("source,target\n" + "".join(f"0,{leaf}\n" for leaf in range(1, 14)))
    consensus = {**QUICK, "dissemination": {"kind": "mesh", "graph": {"file": str(file)}}}
    return {**TEXTBOOK, "validators": {"count": 14, "placement": [WEST]}, "consensus": consensus}


@pytest.mark.slow
def test_the_answer_is_no_worse_than_a_patient_attack_of_the_scenario(tmp_path: Path) -> None:
    patient = {"kind": "silent", "nodes": {"ids": [0]}, "when": {"heights": {"from": 40}}}
    scenario = {**hub(tmp_path), "adversaries": [patient], "duration": "3 s"}
    found = by_rules(scenario, tmp_path, "halt", rules=1)
    assert found.stake == pytest.approx(1 / 14, rel=1e-4)
    assert found.best.outcomes[0].height > 3 * QUICK["epoch_blocks"]
    assert "scenario's own attack" in dict(found.card().lines)["how"]
    assert shows("halt", found.scenario_file)


@pytest.mark.slow
def test_an_attack_gets_no_credit_for_what_the_faults_of_its_scenario_do(tmp_path: Path) -> None:
    crash = {"kind": "crash", "nodes": {"ids": [1, 2, 3]}, "at": "200 ms"}
    idle = {"kind": "lazy_vote", "nodes": {"ids": [0]}, "amount": "1 ms"}
    scenario = {**TEXTBOOK, "adversaries": [idle], "faults": [crash], "duration": "1 s"}
    found = by_rules(scenario, tmp_path, "halt", rules=1)
    assert (found.stake, found.errors) == (None, ())


@pytest.mark.slow
def test_the_graph_of_peers_is_cut_if_seats_are_granted(tmp_path: Path) -> None:
    found = by_rules(hub(tmp_path), tmp_path, "halt", rules=1, grant="seats")
    assert found.best.adversaries == [{"kind": "silent", "nodes": {"ids": [0]}}]
    assert shows("halt", found.scenario_file)


def test_one_unlucky_stake_does_not_end_a_bisection() -> None:
    network = full_network(sim.load_scenario(TEXTBOOK))

    class Lucky(Strategy):
        def __init__(self) -> None:
            self.small = self.full = network

        def test(self, network: Any, plan: Any, stake_ppm: int, **_: Any) -> Tried:
            rung = STAKES_PPM.index(stake_ppm)
            reached = rung >= 100 and not 194 <= rung < 200
            return Tried(plan, network, stake_ppm, (AttackOutcome(reached=reached),))

    strategy = Lucky()
    first = strategy.test(network, {}, STAKES_PPM[200])
    assert strategy._cheapest(first, 6, 1).stake_ppm == STAKES_PPM[100]


@pytest.mark.slow
def test_a_protocol_of_ones_own_is_a_row_of_the_picture(tmp_path: Path) -> None:
    frame = sim.worst_slowdowns(
        "own/minimmit.yaml", rules=8, validators=6, seeds=1, out=tmp_path, workers=0
    )
    assert frame["protocol"].to_list() == ["minimmit"] * 3
    assert frame["stake_percent"].to_list() == pytest.approx([1, 10, 19.9])
    worst = frame.filter(pl.col("slowdown").is_not_null()).row(-1, named=True)
    assert worst["slowdown"] > 1.1
    assert Probe(sim.load_scenario(tmp_path / "minimmit-3.yaml")).run().verdict.outcome == "met"
    assert len(sim.plots.slowdowns(frame).axes) == 3
    with pytest.raises(ValueError, match="unknown protocol"):
        sim.worst_slowdowns("pbtf", out=tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("network", ["pbft", "hotstuff"])
def test_published_attacks_are_found(network: str, tmp_path: Path) -> None:
    found = published.searched(network, 1, tmp_path)
    wanted = [each for each in published.FOUND if each.network == network]
    assert [each.name for each in wanted if not any(map(each.is_shown_by, found.slowdowns))] == []
    assert not published.false_alarms(found)


@pytest.mark.slow
@pytest.mark.replay
@pytest.mark.interpreted
def test_a_halt_is_found_where_validators_can_be_kept_a_view_behind(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    told_only_by_neighbours(monkeypatch)
    scenario = simple_scenario(STRANDED_HALF, "seed=20")
    found = by_rules(
        scenario, tmp_path, "halt", stake="6 %", rules=40, seed=2, seeds=2, grant="seats"
    )
    (halting,) = (each for each in found.slowdowns if each.reached)
    assert any(rule.get("once") for rule in halting.rules)
    assert halting.slowdown > halting.crash_slowdown
    assert published.rerun(halting).verdict.outcome == "met"
