"""The range of a deployment's bill if its assumptions are lower or higher than expected.

The traffic of the confirmed deployment is scaled by arithmetic, and disks and tunnels follow it.
The machines stay the same, and nothing is run.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import product

from sim.analysis.cost.bill import price_usage
from sim.analysis.cost.prices import Prices
from sim.analysis.cost.usage import Usage
from sim.scenario.demand import mean_flows
from sim.scenario.loading.load import from_values
from sim.scenario.model import Scenario
from sim.search.plan.costs import scale_usage
from sim.search.plan.records import PlanRequest
from sim.settings.fields import to_plain

PRICES = "assumed_prices"
TOGETHER = "all together"
USUAL_RANGES = {PRICES: "75%..125%"}
"""How far the prices without a source may be off (assumption)."""
_LABELS = {
    PRICES: "unsourced prices",
    "agents.workload.messages.arrivals.rate": "message rate per agent",
    "agents.workload.messages.size": "message size",
    "agents.workload.transactions.arrivals.rate": "transaction rate per agent",
    "agents.workload.transactions.size": "transaction size",
    "validators.disk.retention": "retention period",
}
"""The keys that can have a range, with their names for people."""


def _with_values(scenario: Scenario, values: Mapping[str, str]) -> Scenario:
    keys = {key: value.strip() for key, value in values.items() if key != PRICES}
    return from_values(to_plain(scenario), keys) if keys else scenario


def range_errors(scenario: Scenario, ranges: Mapping[str, str]) -> Iterator[str]:
    """Yield what is wrong with ranges, each of which is a key with `LOW..HIGH`."""
    for key, text in ranges.items():
        if len(ends := str(text).split("..")) != 2:
            yield f"range of {key}: expected KEY=LOW..HIGH, such as {PRICES}=75%..125%"
        elif key == PRICES:
            if not all(re.fullmatch(r"\d{1,4}(\.\d+)? ?%", end.strip()) for end in ends):
                yield f"range of {key}: expected two percentages, such as 75%..125%"
        elif key not in _LABELS:
            yield f"range of {key}: expected one of {', '.join(_LABELS)}"
        else:
            try:
                for end in ends:
                    if mean_flows(_with_values(scenario, {key: end})).keys() - mean_flows(scenario):
                        raise ValueError("the scenario has no such traffic")
            except ValueError as error:
                yield f"range of {key}: {error}"


def bill_ranges(
    scenario: Scenario,
    request: PlanRequest,
    deploy: Callable[[Scenario], Scenario],
    usage: Usage,
    prices: Prices,
) -> tuple[tuple[str, float, float], ...]:
    """Return the lowest and the highest bill of all ranges together, and then of each one.

    `deploy` puts a variant of the scenario on the deployment whose usage is given.
    """

    def usd(values: Mapping[str, str]) -> float:
        variant = _with_values(scenario, values)
        growth = _traffic_growth(scenario, variant)
        grown = scale_usage(usage, growth.get("transaction", 1), growth.get("message", 1))
        bill = price_usage(deploy(variant), replace(grown, peak_factor=usage.peak_factor), prices)
        price_factor = float(values.get(PRICES, "100").rstrip("%")) / 100
        return bill.total_usd + (price_factor - 1) * bill.assumed_usd

    expected = usd({})
    ends_by_key = {key: ends for key, *ends in request.ranges}
    single_ranges = []
    choices = []
    for key, ends in ends_by_key.items():
        settings = [{key: end} for end in ends]
        low, high = sorted(map(usd, settings))
        single_ranges.append((f"{key}: {' to '.join(ends)}", low, high))
        if not low <= expected <= high:
            settings.append({})  # The scenario's own value lies outside its range, and counts too.
        choices.append(settings)
    corners = [usd(_merge_settings(chosen)) for chosen in product(*choices)]
    widest_first = sorted(single_ranges, key=lambda row: row[1] - row[2])
    return (TOGETHER, min(corners), max(corners)), *widest_first


def _traffic_growth(scenario: Scenario, variant: Scenario) -> dict[str, float]:
    """Return the factor by which a variant's bytes per second grow, for each kind of traffic."""
    after = {kind: rate * size for kind, (rate, size) in mean_flows(variant).items()}
    before = {kind: rate * size for kind, (rate, size) in mean_flows(scenario).items()}
    return {kind: after[kind] / before[kind] for kind in before}


def _merge_settings(settings: Iterable[Mapping[str, str]]) -> dict[str, str]:
    return {key: value for each in settings for key, value in each.items()}


def range_label(name: str) -> str:
    """Return the name of a range with plain words in place of its key."""
    key, colon, ends = name.partition(":")
    return f"{_LABELS.get(key, key)}{colon}{ends}"
