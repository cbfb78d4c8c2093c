"""`sim.price_attacks`: price the known attacks on a design, and return one row per goal."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import Any

import polars as pl

from sim.answers.work import SearchProgress, Work, Workers
from sim.paths import user_path
from sim.record.folder.naming import folder_name
from sim.scenario.loading.load import scenario_of
from sim.scenario.model import Scenario
from sim.search.worst.networks import BaselineNetwork, full_network, loses_graph, small_network
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.prices.attacks import GOALS, Goal
from sim.search.worst.prices.bisection import Bisection
from sim.search.worst.request import SMALL
from sim.search.worst.runs import AttackRuns
from sim.settings.quantities import Share
from sim.settings.values import plain_arguments

MIN_SIGNED = "50 %"
"""The rule for downtime under which the goal `frame` is priced if the scenario has none."""
_SCHEMA = {
    "goal": pl.String,
    "stake": pl.Float64,
    "attack": pl.String,
    "identities": pl.Int64,
    "weight": pl.Float64,
    "lost": pl.Float64,
    "validators": pl.Int64,
    "seeds": pl.Int64,
    "arithmetic": pl.Float64,
    "stake_text": pl.String,
    "left_out": pl.String,
}


@plain_arguments
def price_attacks(
    scenario: Scenario | str | os.PathLike[str] | Mapping[str, Any],
    goals: str | Sequence[str] = tuple(GOALS),
    *,
    small: int = SMALL,
    seeds: int = 2,
    open_registration: bool = True,
    out: str | os.PathLike[str] = "results",
    workers: Workers = 0,
    progress: SearchProgress = False,
) -> pl.DataFrame:
    """Return the minimum stake with which a known attack achieves each goal.

    This takes seconds per goal, so it suits design comparisons. Unlike `sim.worst`, it neither
    searches for new attacks nor confirms them at full size. Each stake is an upper bound. Runs are
    stored, so repeating the call resumes after an interruption.

    Args:
        scenario: A main-protocol scenario without a sweep. Only its validators are simulated.
        goals: Any of "halt", "halt unslashed", "fork" (with a partition), "censor", "slow",
            "isolate" and "frame". Framing gets an honest validator slashed for downtime, using
            `ledger.min_signed: 50 %` unless the scenario has its own rule.
        small: The number of validators in the scaled-down network under attack.
        seeds: The number of seeds under which an attack must succeed.
        open_registration: If False, the attacker cannot register and buys the smallest members
            instead. Other members may achieve a goal more cheaply, or one that these cannot.
        out: The parent folder for the runs.
        workers: The number of worker processes, or a `WorkerPool`. Attacks run one at a time.
        progress: Whether to print a line for each goal, or a callback that receives each line.

    Returns:
        One row per goal, with shares as fractions of 1. `stake` is the minimum stake, or null if
        every attack failed with half of the stake. Few attacks are tried, so null does not mean
        safe. `attack` and `identities` describe the attack, `weight` is the attacker's peak voting
        weight, and `lost` is the share of its stake slashed by the time it succeeded. `arithmetic`
        is the analytical stake for the weight that the quorum requires, in the full validator set.
        It respects a custom weight rule, and is null under a custom quorum rule. `stake_text`
        formats `stake` for `with_attack`, `sweep` and `worst`, such as "4.6 %". `left_out` names
        the peer graph if the scaled-down network omits it, and is otherwise null. Attacks on that
        graph may be cheaper.

    Raises:
        ValueError: An argument is invalid, or these attacks do not support the scenario.
    """
    loaded = scenario_of(scenario)
    names = [goals] if isinstance(goals, str) else goals
    known = ", ".join(GOALS)
    problems = [
        f"`{name}` is not a goal; choose from {known}" for name in names if name not in GOALS
    ]
    if small < 4 or seeds < 1:
        problems.append("small must be at least 4, and seeds at least 1")
    if loaded.sweep is not None or loaded.protocol.kind != "creto":
        problems.append("the scenario must use the main protocol and have no `sweep`")
    with Work(workers, progress, None, problems) as work:
        full = full_network(loaded)
        rows = []
        folder = user_path(out, folder_name(loaded.name))
        folder.mkdir(parents=True, exist_ok=True)
        runs = AttackRuns(work, folder, "price", loaded)
        for name in names:
            network = small_network(_network_for_goal(full, GOALS[name]), small)
            bisection = Bisection(network, GOALS[name], runs, seeds, open_registration)
            rows.append({"goal": name, **_row(bisection, Market(full.baseline, open_registration))})
            price = rows[-1].get("stake_text", "no known attack succeeds")
            if loses_graph(full, network):
                rows[-1]["left_out"] = "the graph of peers"
                price += ", ignoring the peer graph"
            work.say(f"{name}: {price}")
    return pl.DataFrame(rows, schema=_SCHEMA)


def _network_for_goal(network: BaselineNetwork, goal: Goal) -> BaselineNetwork:
    """Return the network with downtime slashing enabled if the goal needs it."""
    if not goal.needs_downtime_slashing or network.baseline.ledger.min_signed_ppm:
        return network
    ledger = {**network.plain.get("ledger", {}), "min_signed": MIN_SIGNED}
    return BaselineNetwork.of({**network.plain, "ledger": ledger})


def _row(bisection: Bisection, market: Market) -> dict[str, Any]:
    """Price one goal, and return its row of the table."""
    weight = bisection.goal.weight(market.scenario, is_open=market.is_open)
    if market.scenario.quorum.rule is not None and market.scenario.quorum_adapts:
        weight = None
    row: dict[str, Any] = {
        "validators": bisection.network.count,
        "seeds": bisection.seeds,
        "arithmetic": None if weight is None else market.price(weight),
    }
    if price := bisection.cheapest():
        row |= {
            "stake": price.stake,
            "stake_text": Share(price.stake).text,
            "attack": price.attack.name,
            "identities": price.offer.identities,
            "weight": max(each.weight for each in price.outcomes),
            "lost": max(each.burned for each in price.outcomes),
        }
    return row
