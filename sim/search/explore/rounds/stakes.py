"""The unequal stakes with which a protocol is searched, and who may be faulty under them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from math import gcd
from typing import TypeAlias

from sim.engine.genesis import stakes
from sim.protocol.rules import FaultModel
from sim.scenario.model import Scenario
from sim.world.chance import Chance

Weights: TypeAlias = tuple[int, ...]
"""The stake of each validator, in the largest common unit. It is empty if all are equal."""
Changes: TypeAlias = tuple[tuple[int, Weights], ...]
"""The later validator sets, each with its first height. A validator outside a set has stake 0."""
_CHANGES_KEPT = 3


def lopsided_stakes(size: int, resilience: int) -> Weights:
    """Return stakes under which more validators may be faulty than a count by heads allows.

    The light validators are one more than that count, and the others just heavy enough for it.
    """
    light = (size - 1) // resilience + 1
    heavy = size - light
    # The heavy validators together must outweigh this, so that the light ones may all be faulty.
    to_outweigh = (resilience - 1) * light
    heavy_stake = to_outweigh // heavy + 1
    return (heavy_stake,) * heavy + (1,) * light


def weights_of(scenario: Scenario) -> Weights:
    """Return the stakes of a scenario's first replicate."""
    weights = _normalise(stakes(scenario.validators, Chance(scenario.seed, 0)))
    return weights if len({*weights}) > 1 else ()


def changes_of(scenario: Scenario) -> Changes:
    """Return the first few later sets of a scenario, at heights that a search reaches."""
    sets = scenario.validators.later_sets(stakes(scenario.validators, Chance(scenario.seed, 0)))
    return tuple((2 * at, _normalise(each)) for at, (_, each) in enumerate(sets[:_CHANGES_KEPT], 1))


def _normalise(amounts: Sequence[int]) -> Weights:
    unit = gcd(*amounts)
    return tuple(amount // unit for amount in amounts)


def has_sole_quorum(weights: Weights, model: FaultModel) -> bool:
    """Return whether one validator is a quorum by itself.

    Work takes no time in a search, so that validator could commit for ever within one instant.
    """
    total = sum(weights)
    return max(weights) >= total - model.tolerated(total) - model.crashes(total)


def may_be_faulty(
    weights: Sequence[int], model: FaultModel, *later: Sequence[int]
) -> tuple[int, list[int]]:
    """Return the most validators that may be faulty at once, and those of which any so many may.

    They stay within the fault model under the `later` weights too.
    """
    for most in range(len(weights) - 2, 0, -1):
        fallible = set.intersection(*(_lightest(each, most, model) for each in (weights, *later)))
        if len(fallible) >= most:
            return most, sorted(fallible)
    return 0, list(range(len(weights)))


def first_within(
    limit: Callable[[int], int], candidates: Iterable[int], sets: Sequence[Weights]
) -> list[int]:
    """Take candidates in turn, if they stay within the `limit` for the total of each set."""
    found = list[int]()
    for me in candidates:
        if all(sum(w[each] for each in (*found, me)) <= limit(sum(w)) for w in sets):
            found.append(me)
    return found


def _lightest(weights: Sequence[int], most: int, model: FaultModel) -> set[int]:
    """Return the lightest validators, as far as any `most` of them weigh at most f together."""
    lightest = sorted(range(len(weights)), key=weights.__getitem__)
    rising = sorted(weights)
    faults = model.tolerated(sum(weights))
    for count in range(len(weights), most - 1, -1):
        heaviest_among_them = rising[count - most : count]
        if sum(heaviest_among_them) <= faults:
            return set(lightest[:count])
    return set()


def ratio_text(weights: Weights) -> str:
    return " : ".join(f"{weight:,}" for weight in weights)
