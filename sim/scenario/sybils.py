"""Computes the stakes, seats and regions of the identities that attacks bring with them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from sim.attacks.sybils import Newcomers, Sybils
from sim.protocol.units import PPM
from sim.scenario.sections.validators import Candidates, Validators
from sim.settings.fields import Placement

T = TypeVar("T")


def groups_of(adversaries: Iterable[Any]) -> list[Sybils]:
    """Return the different groups of identities, in the order in which attacks first name them."""
    stated = (getattr(attack, "nodes", None) for attack in adversaries)
    return list(dict.fromkeys(nodes for nodes in stated if isinstance(nodes, Sybils)))


def count_newcomers(adversaries: Iterable[Any]) -> int:
    """Return how many identities have been numbered for a run, and register in it."""
    stated = (getattr(attack, "nodes", None) for attack in adversaries)
    return len({each for nodes in stated if isinstance(nodes, Newcomers) for each in nodes.ids})


def evenly(items: Sequence[T], count: int) -> list[T]:
    """Return `count` items at equal distances. Items are repeated if there are too few."""
    return [items[(2 * rank + 1) * len(items) // (2 * count)] for rank in range(count)]


def seats_taken(stakes: Sequence[int], count: int) -> list[int]:
    """Return the genesis validators that `count` seated identities replace, by ascending stake."""
    return evenly(sorted(range(len(stakes)), key=stakes.__getitem__), count)


def honest_stake(stakes: Sequence[int], seats: int) -> int:
    """Return the genesis stake that remains when the attacker holds some of the seats."""
    return sum(stakes) - sum(stakes[seat] for seat in seats_taken(stakes, seats))


def stakes_of(groups: Sequence[Sybils], stakes: Sequence[int]) -> dict[Sybils, list[int]]:
    """Return the stake of each identity of each group, given the genesis stakes.

    A group's total is rounded up to a whole unit, so that no attacker is weaker than stated.
    """
    honest = honest_stake(stakes, sum(group.identities for group in groups if group.seated))
    rest_ppm = PPM - sum(group.stake_ppm for group in groups)
    totals = {group: -(-honest * group.stake_ppm // rest_ppm) for group in groups}
    return {group: _divided(total, group.identities) for group, total in totals.items()}


def _divided(total: int, count: int) -> list[int]:
    """Divide a stake as equally as whole units allow. The first parts get the remainder."""
    part, remainder = divmod(total, count)
    return [part + 1] * remainder + [part] * (count - remainder)


def with_newcomers(validators: Validators, adversaries: Iterable[Any]) -> Validators:
    """Return the section with the identities that will register as its last candidates."""
    homes = validators.regions()
    added = list[str]()
    for group in groups_of(adversaries):
        if group.regions:
            added += [group.regions[i % len(group.regions)] for i in range(group.identities)]
        elif not group.seated:
            added += evenly(homes[: validators.count], group.identities)
    if not added:
        return validators
    regions = (*homes[validators.count :], *added)
    return replace(
        validators, candidates=Candidates(placement=Placement(regions, (1,) * len(regions)))
    )
