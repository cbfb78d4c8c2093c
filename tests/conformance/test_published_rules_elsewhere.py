"""Checks, plans and prices under the settings of `designs/as_coded`, against hand arithmetic."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.scenario.model import Scenario, validate
from sim.scenario.notes.warnings import warnings_of
from sim.search.plan import tolerance
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.prices.attacks import GOALS
from sim.study.survival.chain import highest_level
from tests.conformance.test_published_rules import chain_of, epoch_with

NODES = {"one_vote_each": True, "cap": "100 %"}
FOUR_OF_EIGHT = {"count": 8, "stake": {"kind": "listed", "amounts": [10**6] * 4 + [10] * 4}}


def network(count: int, **settings: Any) -> Scenario:
    plain = {"duration": "1 s", "validators": {"count": count}, "weights": NODES}
    return sim.load_scenario(plain | settings)


@pytest.mark.parametrize("ledger", [{}, {"min_stake": 1, "max_seats": 4}])
@pytest.mark.parametrize(("ids", "is_too_many"), [([4, 5, 6, 7], False), ([0, 1], True)])
def test_check_counts_only_members(
    ids: list[int], is_too_many: bool, ledger: dict[str, int]
) -> None:
    plain = {"duration": "5 s", "validators": FOUR_OF_EIGHT, "weights": NODES, "ledger": ledger}
    twins = {"adversaries": [{"kind": "twins", "nodes": {"ids": ids}}]}
    _, findings = validate({"name": "x", **plain, **twins, "expect": [{"safety": "held"}]})
    assert ["hold 50 %" in text for _, text in findings] == [True] * is_too_many
    crash = {"faults": [{"kind": "crash", "nodes": {"ids": ids}, "at": "1 s"}]}
    live = sim.load_scenario({**plain, **crash, "expect": [{"liveness": {"commit_within": "3 s"}}]})
    assert any("hold 50 %" in text for text in warnings_of(live)) == is_too_many


def test_a_plan_gives_no_weight_to_a_region_without_members() -> None:
    placed = {**FOUR_OF_EIGHT, "placement": {"aws:us-east-1": 4, "aws:us-west-2": 4}}
    messages = {"arrivals": {"kind": "poisson", "rate": "1 /s"}}
    agents = {"count": 100, "workload": {"messages": messages}}
    scenario = network(8, validators=placed, agents=agents)
    assert tolerance.places(scenario, "region") == {"aws:us-east-1": 1, "aws:us-west-2": 0}


@pytest.mark.parametrize(("gain", "level"), [("25 %", 2), ("0.2 %", 1)])
def test_uptime_counts_once_below_the_limit_for_a_vote(gain: str, level: int) -> None:
    # At 25 %, an uptime falls to 75 % and then to 56 %. With 3 of 13 away the mean is 89.9 %.
    scenario = network(
        13,
        weights={**NODES, "min_uptime": "75 %"},
        quorum={"stability": {"latency": "500 ms"}},
        ledger={"uptime_gain": gain},
    )
    assert highest_level(scenario, 3) == level
    assert GOALS["halt unslashed"].highest_level(scenario) == level


def test_newcomers_fork_at_the_level_of_a_calm_chain() -> None:
    slow = network(10, quorum={"stability": {"latency": "500 ms"}})
    assert GOALS["fork"].weight(slow) == pytest.approx(0.5)
    assert GOALS["fork"].weight(slow, is_open=False) == pytest.approx(0.34)


@pytest.mark.parametrize(("most", "price"), [(1_000_000, 1), (1_000_001, 3 / 11)])
def test_a_seat_that_costs_more_than_the_maximum_stake_has_no_price(
    most: int, price: float
) -> None:
    full = network(8, ledger={"max_seats": 8, "max_stake": most})
    assert Market(full).price(0.34) == pytest.approx(price, rel=1e-5)


def test_jailing_an_offender_does_not_raise_the_share_of_offenders() -> None:
    # One of 21 is below the threshold of 5 %, and one of the remaining 20 would not be.
    chain = chain_of(21, {"ledger.tombstone": ["double_vote"]})
    assert [epoch_with(chain, range(count)) for count in (1, 0, 0)] == [0, 0, 0]
    assert chain.state.weights.weights[0] == 0


@pytest.mark.integration
@pytest.mark.parametrize(
    ("latency", "when"), [("99 ms", ""), ("100 ms", "missed vote"), ("500 ms", "first epoch")]
)
def test_resilience_says_when_its_quorum_does_not_last(
    latency: str, when: str, tmp_path: Path
) -> None:
    scenario = network(10, quorum={"stability": {"latency": latency}})
    card = sim.resilience(scenario, by="validator", simulate=False, out=tmp_path).card()
    said = [when in text and "more than 25.0 %" in text for _, text in card.warnings]
    assert said == [True] * bool(when)
