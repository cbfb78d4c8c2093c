"""`worst` begins with the known attacks, counts a halt for other goals, and says what it skips."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from tests.search.worst.test_worst import QUICK, WEST, search, shows

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("without_figure")]

BY_STAKE = {
    "name": "plain",
    "validators": {"count": 4, "placement": [WEST]},
    "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
    "quorum": {"adaptive": False},
    "consensus": QUICK,
}
CLIENTS = {"clients": {"rate": "50 /s"}, "request_deadline": "500 ms"}


def agents(kind: str) -> dict[str, Any]:
    workload = {kind: {"arrivals": {"kind": "poisson", "rate": "2 /s"}}}
    population = {"count": 12, "placement": [WEST], "workload": workload}
    return {"agents": population, "request_deadline": "500 ms"}


def baseline(kind: str) -> dict[str, Any]:
    consensus = {"timer_base": "100 ms", "min_block_interval": "20 ms", "leader": "weighted"}
    return {
        "protocol": {"kind": kind},
        "validators": BY_STAKE["validators"],
        "consensus": consensus,
    }


@pytest.mark.usefixtures("short_budget")
@pytest.mark.parametrize("goal", ["halt", "fork", "censor", "slow"])
def test_a_short_budget_gives_the_price_of_the_known_attacks(goal: str, tmp_path: Path) -> None:
    found = search(BY_STAKE, tmp_path, goal, grant="partition", seeds=1)
    assert not found.is_complete
    assert (
        found.stake <= sim.price_attacks(BY_STAKE, goal, seeds=1, out=tmp_path)["stake"][0] < 0.36
    )
    assert shows(goal, found.scenario_file)
    assert dict(found.scope)["trials"].endswith("because the budget was exhausted.")


@pytest.mark.usefixtures("short_budget")
@pytest.mark.parametrize(
    ("kind", "goal", "limit"),
    [("tendermint", "halt", 1 / 3), ("pbft", "fork", 1 / 3), ("alpenglow", "halt", 0.4)],
)
def test_other_protocols_get_the_limits_of_their_quorums(
    kind: str, goal: str, limit: float, tmp_path: Path
) -> None:
    found = search(baseline(kind), tmp_path, goal, grant="partition", seeds=1)
    assert limit < found.stake < 1.05 * limit
    assert shows(goal, found.scenario_file)


@pytest.mark.slow
@pytest.mark.usefixtures("short_budget")
@pytest.mark.parametrize(
    "scenario",
    [BY_STAKE | CLIENTS, BY_STAKE | agents("transactions"), baseline("pbft") | CLIENTS],
    ids=["clients", "agents", "pbft"],
)
def test_a_halt_denies_transactions(scenario: dict[str, Any], tmp_path: Path) -> None:
    found = search(scenario, tmp_path, "deny", seeds=1)
    assert 0.33 < found.stake < 0.35
    assert dict(found.card().lines)["how"].endswith("It goes silent. The chain halts.")
    assert found.best.aims_at_halt
    assert shows("halt", found.scenario_file)


@pytest.mark.usefixtures("short_budget")
def test_a_halt_that_spares_the_load_is_no_denial(tmp_path: Path) -> None:
    found = search(BY_STAKE | agents("messages"), tmp_path, "deny", seeds=1)
    assert (found.stake, found.tried) == (None, ())
    assert dict(found.scope)["trials"].endswith("the load has no transactions.")


@pytest.mark.slow
@pytest.mark.usefixtures("without_replays")
def test_trials_are_spent_on_halts_if_clients_are_to_be_denied(tmp_path: Path) -> None:
    found = search(BY_STAKE | CLIENTS, tmp_path, "deny", trials=2, seeds=1)
    assert found.is_complete
    assert found.stake <= 0.35
    assert int(dict(found.scope)["tried"].split()[0]) >= 2
    assert "trials" not in dict(found.scope)


@pytest.mark.usefixtures("without_halts", "without_replays")
@pytest.mark.parametrize("goal", ["slow", "deny"])
def test_a_halt_late_in_the_scenario_counts(goal: str, tmp_path: Path) -> None:
    late = {"kind": "silent", "nodes": {"ids": [0, 1]}, "start": "800 ms"}
    scenario = BY_STAKE | CLIENTS | {"duration": "1 s", "adversaries": [late]}
    found = search(scenario, tmp_path, goal, seeds=1)
    assert found.stake == 0.5
    assert shows(goal, found.scenario_file)


@pytest.mark.usefixtures("without_replays")
def test_a_given_stake_that_halts_the_chain_ends_the_search(tmp_path: Path) -> None:
    found = search(BY_STAKE, tmp_path, stake="40 %", seeds=1)
    assert (found.stake, found.is_complete) == (0.4, True)
    assert dict(found.scope)["trials"].endswith("because no attack can do more damage.")


def test_the_known_fork_is_said_to_need_a_partition(tmp_path: Path) -> None:
    found = search(BY_STAKE, tmp_path, "fork", budget="0 s")
    assert "`--grant partition`" in dict(found.scope)["known attacks"]


@pytest.mark.usefixtures("short_budget")
def test_a_price_is_the_share_that_whole_units_of_stake_make(tmp_path: Path) -> None:
    """Beside three validators with one unit each, one unit halts nothing, and two are 40 %."""
    (tmp_path / "one.csv").write_text("name,stake\na,1\nb,1\nc,1\nd,1\n", encoding="utf-8")
    validators = {"file": str(tmp_path / "one.csv"), "unplaced": [WEST]}
    found = search(baseline("tendermint") | {"validators": validators}, tmp_path, "halt", seeds=1)
    assert found.stake == pytest.approx(0.4)


@pytest.mark.slow
def test_no_known_attack_raises_on_a_small_network_with_the_default_rules(tmp_path: Path) -> None:
    consensus = {"timer_base": "100 ms", "min_block_interval": "20 ms", "epoch_blocks": 6}
    small = {"validators": {"count": 7, "placement": [WEST]}, "consensus": consensus}
    assert not sim.worst(small, quick=True, seeds=1, out=tmp_path, workers=0, progress=False).errors
