"""On drawn networks, `worst` is never dearer than the known attacks, for halt, fork and deny.

`sim.price_attacks` has no goal `deny`, so a denial is compared with its halt. It prices only the
main protocol, so the others are compared with the share that their quorum implies.
"""

from __future__ import annotations

import random
import shutil
from pathlib import Path
from typing import Any

import pytest

import sim
from tests.search.worst.test_known_attacks import BY_STAKE, CLIENTS, agents
from tests.search.worst.test_worst import QUICK, WEST, search

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_figure")]

NETWORKS = 30
OTHERS = ("pbft", "hotstuff", "tendermint", "simplex", "streamlet", "mysticeti")
WEIGHTS = ({}, BY_STAKE["weights"], {"cap": "100 %"}, {"one_vote_each": True})
QUORUMS = ({}, {"adaptive": False}, {"adaptive": False, "initial_level": 1})
STEP = 1.045
"""Neighbouring stakes of a bisection differ by at most this factor."""


def drawn(number: int) -> dict[str, Any]:
    """Return a network with a load. Every fifth has another protocol than the main one."""
    rng = random.Random(number)
    count = rng.randint(4, 6)
    is_equal = rng.random() < 0.3
    amounts = [100_000 * (10 if is_equal else rng.randint(4, 20)) for _ in range(count)]
    stake = {"kind": "listed", "amounts": amounts}
    scenario = {"name": f"drawn{number}", "seed": number}
    scenario["validators"] = {"count": count, "placement": [WEST], "stake": stake}
    if number % 5 == 4:
        protocol = {"kind": OTHERS[number // 5]}
        return scenario | CLIENTS | {"protocol": protocol, "consensus": {"timer_base": "100 ms"}}
    scenario |= {
        "consensus": QUICK | {"timer_max": "200 ms"},
        "weights": rng.choice(WEIGHTS),
        "quorum": rng.choice(QUORUMS),
    }
    scenario["ledger"] = {"min_stake": rng.choice((300_000, 400_000))}
    return scenario | (agents("transactions") if number % 6 == 0 else CLIENTS)


def known_price(scenario: dict[str, Any], goal: str, out: Path) -> float | None:
    """Return the stake that a search must not exceed, or None if no known attack succeeds."""
    if "protocol" not in scenario:
        # Runs are stored by their scenario, so this saves only those that would be repeated.
        (runs,) = out.glob("*/worst-runs-*.jsonl")
        shutil.copy(runs, runs.with_name(runs.name.replace("worst", "price")))
        priced = "halt" if goal == "deny" else goal
        return sim.price_attacks(scenario, priced, seeds=1, out=out)["stake"].item()
    if goal != "fork":
        return STEP / 3
    # Unequal sides need more than a third, since the lighter one must have a quorum too.
    return 0.5


def compare(number: int, goal: str, out: Path, **more: Any) -> None:
    scenario = drawn(number)
    grant = "partition" if goal == "fork" else ()
    found = search(scenario, out, goal, grant=grant, seeds=1, budget="1 min", **more)
    price = known_price(scenario, goal, out)
    print(f"\nnetwork {number}, {goal}: worst {found.stake}, known {price}")
    assert not found.errors
    if price is not None:
        assert found.stake is not None
        assert found.stake <= price


@pytest.mark.usefixtures("short_budget")
@pytest.mark.parametrize("number", range(6))
def test_the_first_step_alone_is_never_dearer(number: int, tmp_path: Path) -> None:
    """Every budget begins with this step, and the later ones can only lower the price."""
    for goal in ("halt", "fork", "deny"):
        compare(number, goal, tmp_path)
