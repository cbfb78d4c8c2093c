"""Settings that are left out, or that speak of something else, do not tilt a result."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from sim.engine.genesis import stakes
from sim.engine.resolved import resolve
from sim.scenario.notes.exposure import unavailable_ppm
from sim.scenario.sections.chain import Crypto
from sim.world.chance import Chance
from sim.world.crypto.costs import costs_text, load_costs
from sim.world.crypto.suites import available_suites
from tests.engine.worlds import EAST, MS, WEST, ran, scenario

ZIPF = {"kind": "zipf", "largest": 10_000_000}
LOGNORMAL = {"kind": "lognormal", "median": 1_000_000, "sigma": 0.5}


def test_the_default_costs_are_those_of_the_fastest_checked_suite() -> None:
    fastest = min(available_suites(), key=lambda name: load_costs(name).sign_ns(1 << 63))
    assert Crypto().costs == Crypto().suite == fastest


def test_the_only_suite_of_a_cost_file_may_have_any_name(tmp_path: Path) -> None:
    model, file = replace(load_costs("pqcrypto"), suite="my_hsm"), tmp_path / "costs.json"
    file.write_text(costs_text({"my_hsm": model}), encoding="utf-8")
    assert resolve(scenario(tmp_path, crypto={"costs": str(file)}), Chance(1, 0)).costs == model


@pytest.mark.parametrize("stake", [ZIPF, LOGNORMAL], ids=lambda stake: stake["kind"])
def test_no_region_gets_the_rich(stake: dict[str, object], tmp_path: Path) -> None:
    asked = scenario(
        tmp_path,
        validators={"count": 20, "placement": [WEST, EAST], "stake": stake},
        faults=[{"kind": "crash", "nodes": {"region": WEST}, "at": "1 s"}],
        adversaries=[{"kind": "double_vote", "nodes": {"heaviest": "20 %"}}],
    )
    deals = [stakes(asked.validators, Chance(1, replicate)) for replicate in range(400)]
    assert deals[0] == stakes(asked.validators, Chance(1, 0)) != deals[1]
    assert all(sorted(deal) == sorted(deals[0]) for deal in deals)
    in_the_west = sum(sum(deal[:10]) for deal in deals) / sum(map(sum, deals))
    assert in_the_west == pytest.approx(0.5, abs=0.03)  # in order, Zipf gives 0.81
    # Whatever the deal, a region weighs as much as the lightest validators of its number.
    assert 350_000 < unavailable_ppm(asked.validators, asked.weights, (), asked.faults) < 500_000


@pytest.mark.integration
def test_delays_between_nodes_leave_the_last_mile_alone(tmp_path: Path) -> None:
    agents = {
        "count": 500,
        "placement": [WEST],
        "gateways": {"ids": [0]},
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}},
    }
    regional, constant = (
        ran(tmp_path, duration="2 s", agents=agents, network={"delays": delays})
        for delays in ({"kind": "regional"}, {"kind": "constant", "delay": "1 ms"})
    )
    assert constant.rows("latency", kind="message") == regional.rows("latency", kind="message")
    assert 40 * MS < constant.metric("delivery_latency_p99_ns") < 55 * MS
