"""Change the number of a scenario's validators, and renumber the settings that name validators."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields, replace
from typing import Any

from sim.engine.genesis import validator_regions
from sim.scenario.model import Scenario
from sim.scenario.sections.validators import ListedStake
from sim.settings.fields import (
    Count,
    Placement,
    is_settings,
    item_of,
    marker_of,
    members_of,
    yaml_key,
)
from sim.settings.selection import ValidatorIndex

_IDENTITY = marker_of(ValidatorIndex, Count)


def why_fixed(scenario: Scenario) -> str:
    """Return why the number of validators cannot be changed, or "" if it can."""
    if scenario.validators.roster is not None:
        return "`validators.file` lists each validator"
    if isinstance(scenario.validators.stake, ListedStake):
        return "`validators.stake` lists each validator's stake"
    return "`start_from` continues an earlier run's ledger" if scenario.start_from else ""


def with_validator_count(scenario: Scenario, count: int) -> Scenario:
    """Return the scenario with `count` genesis validators, without validating it.

    The regions keep their proportions. A validator that a fault, an attack or an operation names is
    replaced by one of the same region, and candidates stay candidates.
    """
    old = scenario.validators
    if count == old.count:
        return scenario
    new = replace(old, count=count, placement=_spread(old.placement, count))
    made = replace(scenario, validators=new)
    before = validator_regions(scenario)[: old.count]
    after = validator_regions(made)[:count]
    numbers = {}
    for number, region in enumerate(before):
        homes = [index for index, home in enumerate(after) if home == region]
        rank = number - before.index(region)
        numbers[number] = homes[rank % len(homes)] if homes else number * count // old.count
    candidates = range(old.count, len(validator_regions(scenario)))
    numbers |= {number: number - old.count + count for number in candidates}
    renumbered: Scenario = _renumber(made, Scenario, numbers)
    return renumbered


def _spread(placement: Placement, count: int) -> Placement:
    """Scale a placement. While there are enough validators, no region loses its last one."""
    if placement.amounts is None:
        return placement
    counts = list(placement.counts(count))
    for place, amount in enumerate(placement.amounts):
        if amount and not counts[place] and max(counts) > 1:
            counts[counts.index(max(counts))] -= 1
            counts[place] = 1
    return replace(placement, amounts=tuple(counts))


def _renumber(value: Any, annotation: Any, numbers: Mapping[int, int]) -> Any:
    """Return settings with each validator's number replaced; unchanged parts are not copied."""
    if isinstance(value, int) and marker_of(annotation, Count) is _IDENTITY:
        return numbers.get(value, value)
    if isinstance(value, tuple) and value:
        items = [_renumber(each, item_of(annotation, i), numbers) for i, each in enumerate(value)]
        if items == list(value):
            return value
        # Two validators of a list may have become one.
        return tuple(dict.fromkeys(items) if isinstance(value[0], int) else items)
    if not is_settings(type(value)):
        return value
    kind: Any = type(value)
    members = members_of(kind)
    changed = {}
    for item in fields(value):
        old = getattr(value, item.name)
        if (new := _renumber(old, members.get(yaml_key(item.name)), numbers)) != old:
            changed[item.name] = new
    return replace(value, **changed) if changed else value
