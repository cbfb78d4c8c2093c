"""The unequal stakes with which a protocol is searched, and who may be faulty under them."""

from __future__ import annotations

from collections.abc import Sequence
from math import gcd
from typing import TypeAlias

from sim.engine.genesis import stakes
from sim.protocol.rules import FaultModel
from sim.scenario.model import Scenario
from sim.world.chance import Chance

Weights: TypeAlias = tuple[int, ...]
"""The stake of each validator, in the largest common unit. It is empty if all are equal."""


def lopsided(size: int, resilience: int) -> Weights:
    """Return stakes under which more validators may be faulty than a count by heads allows.

    The light validators are one more than that count, and the others just heavy enough for it.
    """
    light = (size - 1) // resilience + 1
    heavy = size - light
    return (((resilience - 1) * light + heavy) // heavy,) * heavy + (1,) * light


def weights_of(scenario: Scenario) -> Weights:
    """Return the stakes of a scenario's first replicate."""
    amounts = stakes(scenario.validators, Chance(scenario.seed, 0))
    unit = gcd(*amounts)
    return tuple(amount // unit for amount in amounts) if len({*amounts}) > 1 else ()


def has_sole_quorum(weights: Weights, model: FaultModel) -> bool:
    """Return whether one validator is a quorum by itself.

    Work takes no time in a search, so that validator could commit for ever within one instant.
    """
    total = sum(weights)
    return max(weights) >= total - model.tolerated(total) - model.crashes(total)


def may_be_faulty(weights: Sequence[int], model: FaultModel) -> tuple[int, list[int]]:
    """Return the most validators that may be faulty at once, and those of which any so many may."""
    faults = model.tolerated(sum(weights))
    lightest = sorted(range(len(weights)), key=weights.__getitem__)
    rising = sorted(weights)
    most = max(count for count in range(len(rising) - 1) if sum(rising[:count]) <= faults)
    ends = range(most, len(rising) + 1)
    return most, sorted(lightest[: max(e for e in ends if sum(rising[e - most : e]) <= faults)])


def ratio_text(weights: Weights) -> str:
    return " : ".join(f"{weight:,}" for weight in weights)
