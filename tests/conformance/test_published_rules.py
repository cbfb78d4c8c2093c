"""The settings of `designs/as_coded` against hand arithmetic, in a ledger and in small runs."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import polars as pl
import pytest

import sim
from sim.engine.protocol_parameters import ledger_parameters
from sim.monitor.verdict import judge
from sim.protocol import reputation_tracker as reputation
from sim.protocol.effects import Reconciled
from sim.protocol.ledger import GenesisAccount
from sim.scenario.model import validate
from sim.search.worst.networks import full_network, small_network
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.prices.attacks import GOALS
from sim.search.worst.trial import Job, run_job
from tests.conformance import answers
from tests.protocol.test_ledger import Chain, accuse
from tests.protocol.test_validator_safety import split_brain
from tests.shared_runs import shared_run

CODED = sim.load_scenario("designs/as_coded")
EPOCH = 14


def chain_of(count: int, changes: dict[str, Any] | None = None) -> Chain:
    rules = ledger_parameters(CODED.set(changes or {}))
    return Chain(rules, (GenesisAccount(1_000_000),) * count)


def epoch_with(chain: Chain, offenders: range) -> int:
    """Commit an epoch that convicts some validators of a double vote, and return the next level."""
    chain.grow(1, evidence=tuple(accuse(who, chain.epoch) for who in offenders))
    return chain.grow(EPOCH - 1).level.level


@pytest.mark.parametrize(
    ("stake", "share"),
    [
        ([149_000_000] + [1_000_000] * 149, (0.2 + 0.6) / (0.4 + 90)),
        ([1, 1, 2], (0.1 + 0.6) / (0.4 + 1.8)),
    ],
)
def test_stake_counts_the_less_the_more_members_there_are(stake: list[int], share: float) -> None:
    given = {"stake": stake, "reputation": [1] * len(stake), "uptime": [1] * len(stake)}
    assert answers.formula(given)[0] == pytest.approx(share, rel=1e-6)


def test_quorums_and_levels_among_150() -> None:
    assert answers.votes_needed({"nodes": 150, "levels": [0, 1, 2]}) == [101, 113, 123]
    cases = {
        **{(detected, 1, 100): at for detected, at in ((7, 0), (8, 1), (22, 1), (23, 2))},
        (0, 0.8, 99): 0,
        (0, 0.79, 99): 1,
        (0, 0.999999, 100): 1,
        (0, 0.6, 499): 1,
        (0, 0.59, 499): 2,
        (0, 1, 500): 1,
        (0, 0.89, 500): 2,
    }
    for (detected, uptime, latency_ms), level in cases.items():
        given = {"detected": detected, "uptime": uptime, "latency_ms": latency_ms}
        assert answers.level({"nodes": 150, "partitions": 0, **given}) == level, given


def test_periods_become_epochs_of_2_31_seconds() -> None:
    rules = answers.rules()
    assert (rules.quorum.window_epochs, rules.quorum.cooldown_epochs) == (130, 260)
    assert rules.stake.unbonding_epochs == 261_819
    terms = rules.reputation
    assert (terms.half_life_epochs, terms.decay_every_epochs) == (100, 11_220)
    idle = [reputation.Activity(0, 0, 0, 0)]
    states = (reputation.ReputationState(epoch, (500_000,), ()) for epoch in (11_219, 11_220))
    moved = [reputation.update(state, idle, terms).scores[0] for state in states]
    assert moved == [500_000, int(500_000 * 0.5**0.01)]


def test_an_offender_pays_and_keeps_its_vote() -> None:
    chain = chain_of(40)
    epoch_with(chain, range(1))
    books = chain.state.books
    assert (books.stake.bonded[0], books.stake.jailed_until[0]) == (700_000, 0)
    assert len(set(books.weights.weights)) == 1
    # The last four blocks do not count, so all have 10 votes. Validator 1 has proposed a block.
    assert books.reputation.scores[:2] == (550_000 - 200_000, 550_000 + 10_000)
    chain.grow(EPOCH)
    assert chain.state.books.reputation.scores[0] == 350_000 + 50_000


def test_an_offender_counts_once_however_often_it_offends() -> None:
    chain = chain_of(40)
    assert [epoch_with(chain, range(1)) for _ in range(3)] == [0, 0, 0]
    assert [epoch_with(chain, range(count)) for count in (2, 5, 6)] == [1, 1, 2]


@pytest.mark.parametrize(("direct", "last"), [(True, 0), (False, 1)])
def test_the_level_falls_when_offences_leave_the_window(direct: bool, last: int) -> None:
    periods = {"quorum.window": "9 s", "quorum.cooldown": "4 s", "ledger.unbonding": "1 s"}
    chain = chain_of(20, {**periods, "quorum.direct_fall": direct})
    levels = [epoch_with(chain, range(count)) for count in (3, 0, 0, 0, 0)]
    assert levels == [2, 2, 2, 2, last]


def test_low_uptime_costs_the_vote_for_a_while() -> None:
    chain, without_first, votes = chain_of(7, {"ledger.uptime_gain": "25 %"}), 0b1111110, []
    for _ in range(4):
        state = chain.grow(EPOCH, without_first)
        votes.append((state.books.uptimes[0], state.weights.weights[0] > 0))
    assert votes == [(750_000, True), (562_500, False), (671_875, False), (753_907, True)]


def test_a_longer_but_lighter_branch_leaves_the_fork_open() -> None:
    branches = [{"length": 3, "weight": 0.3}, {"length": 2, "weight": 0.7}]
    assert answers.winner(branches) is answers.winner(branches[::-1]) is None


@pytest.mark.integration
@pytest.mark.parametrize(("margin_ppm", "gives_way"), [(100_000, True), (10**12, False)])
def test_a_validator_gives_way_only_beyond_the_margin(margin_ppm: int, gives_way: bool) -> None:
    rule = {"on_safety_violation": "reconcile", "fork_margin_ppm": margin_ppm}
    _, _, healed = split_brain(guilty=2, honest=1, views=(30_000, 60_000), **rule)
    healed.nudge().run(healed.now_ns + 10 * 10**9)
    assert healed.forks("finality")
    assert any(each.depth for each in healed.seen(Reconciled)) == gives_way
    assert not any(core.chain.halted for core in healed.validators.values())


@pytest.mark.parametrize(
    ("settings", "key"),
    [
        ({"quorum": {"window": "1 min"}}, "quorum.window"),
        (
            {"ledger": {"block_time": "1 s", "unbonding": "1 d", "unbonding_epochs": 9}},
            "ledger.unbonding",
        ),
        ({"quorum": {"stability": {}, "missed": ["1 %", "2 %"]}}, "quorum.missed"),
        ({"quorum": {"stability": {"below": ["70 %", "90 %"]}}}, "quorum.stability.below"),
        ({"consensus": {"fork_margin": "10 %"}}, "consensus.fork_margin"),
        ({"ledger": {"max_stake": 999_999}}, "ledger.max_stake"),
        (
            {"validators": {"count": 4, "initial_uptime": "0 %"}, "weights": {"min_uptime": "1 %"}},
            "weights.min_uptime",
        ),
        (
            {
                "ledger": {"max_stake": 1_000_000},
                "adversaries": [{"kind": "silent", "nodes": {"stake": "25 %", "identities": 1}}],
            },
            "adversaries.0.nodes.identities",
        ),
    ],
)
def test_settings_that_cannot_hold_are_refused(settings: dict[str, Any], key: str) -> None:
    _, findings = validate({"name": "x", "duration": "1 s", "validators": {"count": 4}, **settings})
    assert [".".join(map(str, path)) for path, _ in findings] == [key]


@pytest.mark.parametrize("minimum", [100_000, 1_000])
def test_a_price_is_a_number_of_minimum_stakes(minimum: int) -> None:
    design = full_network(CODED.set({"ledger.min_stake": minimum})).baseline
    # k of 150 + k nodes first reach 18 %, 25 % and 34 % at these numbers.
    for goal, identities in (("halt", 33), ("halt unslashed", 50), ("fork", 78)):
        price = identities * minimum / (127_450_000 + identities * minimum)
        assert Market(design).price(GOALS[goal].weight(design)) == pytest.approx(price, rel=1e-3)


def test_the_small_copy_keeps_the_part_that_stake_has_in_raw_scores() -> None:
    full = full_network(CODED.set({"weights.one_vote_each": False}))
    weights = small_network(full, 12).baseline.weights
    scores = 12 * (weights.reputation_ppm / 2 + weights.uptime_ppm)
    assert weights.stake_ppm / (weights.stake_ppm + scores) == pytest.approx(0.4 / 60.4, rel=1e-3)


@pytest.mark.integration
def test_an_operation_that_the_maximum_stake_forbids_is_not_taken_for_censored() -> None:
    calm = small_network(full_network(CODED), 4).baseline
    job = Job(scenario=calm, goal="censor", blocks=2 * EPOCH, epoch_blocks=EPOCH)
    outcome = run_job(replace(job, victim=Market(calm).largest()))
    assert not outcome.reached


@pytest.mark.slow
def test_a_victim_that_is_slashed_without_jail_counts_as_framed(tmp_path: Path) -> None:
    prices = sim.price_attacks(CODED, "frame", small=4, seeds=1, out=tmp_path)
    assert prices["stake"].item() < 0.1


@pytest.mark.integration
def test_the_scenario_under_fire_has_the_faults_of_the_main_one() -> None:
    ours, main = map(
        sim.load_scenario, ("designs/as_coded_under_fire", "million_agents_under_fire")
    )
    for section in ("seed", "agents", "faults", "adversaries"):
        assert getattr(ours, section) == getattr(main, section)


@pytest.mark.slow
def test_the_calm_scenario_is_met() -> None:
    assert shared_run("designs/as_coded").verdict == "met"


@pytest.mark.slow
def test_under_fire_all_is_met_unless_no_late_proposer_gets_a_turn() -> None:
    scenario = sim.load_scenario("designs/as_coded_under_fire")
    run = shared_run("designs/as_coded_under_fire")
    is_of_attacker = pl.col("proposer").is_in([12, 48, 77])
    is_during_attack = pl.col("proposed_ns") >= 2 * 10**9
    late = run.table("blocks").filter(is_of_attacker, is_during_attack).collect()
    assert run.verdict == ("not tested" if late.is_empty() else "met")
    metrics = run.results[0].metrics
    bounds = judge(scenario.expect, violations=(), metrics=metrics, levels=(), complete=True)
    assert bounds.outcome == "met"
