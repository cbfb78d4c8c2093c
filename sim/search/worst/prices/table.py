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
from sim.search.worst.prices.attacks import GOALS, Goal, adapts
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
    """Return the least stake with which a known attack reaches each goal.

    This takes seconds per goal, and suits comparisons of designs. Unlike `sim.worst`, it looks for
    no new attacks and confirms nothing at full size. Each price is an upper bound. Runs are stored,
    so the same call continues where it was stopped.

    Args:
        scenario: A scenario of the main protocol without a sweep. Only its validators run.
        goals: Some of "halt", "halt unslashed", "fork" (with a partition), "censor", "slow",
            "isolate" and "frame". The last gets an honest validator slashed for downtime, with
            `ledger.min_signed: 50 %` unless the scenario has such a rule.
        small: The number of validators of the copy that is attacked.
        seeds: The number of seeds under which an attack must succeed.
        open_registration: With False, the attacker cannot register and buys the smallest members.
            Other members may be cheaper for a goal, or reach one that these do not.
        out: The folder below which the runs are stored.
        workers: A number of worker processes, or a `WorkerPool`. One attack runs at a time.
        progress: Whether to print a line for each goal, or a function that takes these lines.

    Returns:
        One row per goal, with shares as fractions of 1. `stake` is the least stake, or null if
        every attack failed with half of the stake. Few attacks are tried, so null does not mean
        safe. `attack` and `identities` say how the goal was reached, `weight` is the attacker's
        largest voting weight, and `lost` is the share of its stake that was slashed until then.
        `arithmetic` is the stake that buys the weight which the quorum makes necessary, among all
        of the scenario's validators. It asks a custom weight rule, and is null under a custom
        quorum rule. `stake_text` is `stake` as `with_attack`, `sweep` and `worst` take it, such as
        "4.6 %". `left_out` names the graph of peers if the copy lacks it, and is otherwise null.
        Attacks on that graph may cost less.

    Raises:
        ValueError: An argument is wrong, or the scenario cannot be attacked this way.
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
        problems.append("give a scenario of the main protocol without a `sweep`")
    with Work(workers, progress, None, problems) as work:
        full = full_network(loaded)
        rows = []
        folder = user_path(out, folder_name(loaded.name))
        folder.mkdir(parents=True, exist_ok=True)
        runs = AttackRuns(work, folder, "price", loaded)
        for name in names:
            network = small_network(_for_goal(full, GOALS[name]), small)
            bisection = Bisection(network, GOALS[name], runs, seeds, open_registration)
            rows.append({"goal": name, **_row(bisection, Market(full.baseline, open_registration))})
            price = rows[-1].get("stake_text", "no known attack succeeds")
            if loses_graph(full, network):
                rows[-1]["left_out"] = "the graph of peers"
                price += ", without the graph of peers"
            work.say(f"{name}: {price}")
    return pl.DataFrame(rows, schema=_SCHEMA)


def _for_goal(network: BaselineNetwork, goal: Goal) -> BaselineNetwork:
    if not goal.needs_downtime_slashing or network.baseline.ledger.min_signed_ppm:
        return network
    ledger = {**network.plain.get("ledger", {}), "min_signed": MIN_SIGNED}
    return BaselineNetwork.of({**network.plain, "ledger": ledger})


def _row(bisection: Bisection, market: Market) -> dict[str, Any]:
    weight = bisection.goal.weight(market.scenario, is_open=market.is_open)
    if market.scenario.quorum.rule is not None and adapts(market.scenario):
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
