"""Choose the partition sides of Twins attacks, so that a coalition's entries agree."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from typing import Any

from sim.attacks.twins import Twins
from sim.engine.faults.resolve import ends, members_of
from sim.engine.genesis import Census, census_of, held_by_cap
from sim.scenario.coalitions import simultaneous_twins
from sim.scenario.model import Scenario
from sim.scenario.stakes import voting_weights
from sim.settings.selection import End, IdsEnd
from sim.world.chance import Chance

_SWAPS = 8


def with_settled_sides(scenario: Scenario, streams: Chance) -> Scenario:
    """Return a scenario in which balanced sides are lists, and simultaneous twins share sides."""
    attacks: list[Any] = list(scenario.adversaries)
    places = [place for place, attack in enumerate(attacks) if isinstance(attack, Twins)]
    choosing = [place for place in places if attacks[place].chooses_sides]
    if not choosing:
        return scenario
    census = census_of(scenario, streams)
    for place in choosing:
        attack = attacks[place]
        together = simultaneous_twins(attacks, place)
        sides = attack.sides
        if attack.balanced:
            stated = (scenario.adversaries[each] for each in together)
            sides = next(filter(None, (getattr(each, "sides", None) for each in stated)), None)
            sides = sides or _balanced_sides(scenario, census, together)
        earlier = [attacks[each].sides for each in together if each < place and attacks[each].sides]
        if sides is not None and earlier:
            sides = _align_sides(sides, earlier[0], census)
        attacks[place] = replace(attack, sides=sides)
    for place in places:
        together = simultaneous_twins(attacks, place)
        leading = [attacks[each] for each in together if each in choosing]
        if leading and place not in choosing:
            lead = leading[0]
            attacks[place] = replace(attacks[place], sides=lead.sides, turn_ns=lead.turn_ns)
    return replace(scenario, adversaries=tuple(attacks))


def _align_sides(sides: tuple[End, End], model: tuple[End, End], census: Census) -> tuple[End, End]:
    """Return two sides in the order that agrees best with `model`.

    First copies talk only to first copies, so all of them must serve the same side.
    """
    first, second = (set(ends(side, census)) for side in sides)
    model_first, model_second = (set(ends(side, census)) for side in model)
    as_stated = len(first & model_first) + len(second & model_second)
    swapped = len(first & model_second) + len(second & model_first)
    return (sides[1], sides[0]) if swapped > as_stated else sides


def _balanced_sides(scenario: Scenario, census: Census, places: list[int]) -> tuple[End, End]:
    """Return two sides of nearly equal weight, without the validators of some attacks."""
    owned = {who for place in places for who in members_of(scenario, census, place)}
    weights = [*census.weights, *[0] * (len(census.regions) - len(census.weights))]
    if is_capped := bool(held_by_cap(scenario, census.stakes)):
        weights = _weights_after_joining(scenario, census)
    honest = [i for i in range(len(weights)) if i not in owned]
    first, second = split_by_weight(honest, weights, equal_numbers=not is_capped)
    return IdsEnd(ids=first), IdsEnd(ids=second)


def _weights_after_joining(scenario: Scenario, census: Census) -> list[int]:
    """Return the weights once those who register at the start are members.

    Newcomers take their weight from the validators below the cap, and none from those at it.
    """
    amounts = [*census.stakes, *[0] * (len(census.regions) - len(census.stakes))]
    for operation in scenario.operations:
        if operation.kind == "register" and not operation.at_ns:
            amounts[operation.validator] = operation.amount
    joined = replace(scenario, validators=replace(scenario.validators, count=len(amounts)))
    return list(voting_weights(joined, amounts))


def split_by_weight(
    validators: Sequence[int], weights: Sequence[int], *, equal_numbers: bool = True
) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Split validators into two halves of nearly equal weight.

    They are assigned heaviest first: alternately, or without `equal_numbers` to the lighter side.
    A few greedy swaps then reduce the difference.
    """
    ranked = sorted(validators, key=lambda who: -weights[who])
    first = ranked[::2]
    second = ranked[1::2]
    if not equal_numbers:
        first = []
        second = []
        for who in ranked:
            min(first, second, key=lambda side: sum(weights[each] for each in side)).append(who)
    for _ in range(_SWAPS if second else 0):
        gap = sum(weights[who] for who in first) - sum(weights[who] for who in second)
        left, a, b = min(
            (abs(gap - 2 * (weights[a] - weights[b])), a, b) for a, b in product(first, second)
        )
        if left >= abs(gap):
            break
        first[first.index(a)] = b
        second[second.index(b)] = a
    return tuple(sorted(first)), tuple(sorted(second))
