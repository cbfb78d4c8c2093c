"""Computes how much voting weight is Byzantine or unavailable at genesis, before a run starts.

The results are lower bounds. Where validators are chosen at random, the lightest possible choice
counts, so a scenario is refused only if every replicate would exceed a limit.
"""

from __future__ import annotations

from typing import Any

from sim.attacks.base import ValidatorAttack
from sim.attacks.patience import LevelThenSilence
from sim.attacks.sybils import Sybils
from sim.faults.effects import NOT_RUNNING, NOT_SIGNING, FaultEffect, lasts_for_good, stated_effects
from sim.faults.kinds import Outage
from sim.faults.places import in_place, places_of
from sim.protocol.units import PPM
from sim.scenario.sections.chain import LedgerSettings, Weights
from sim.scenario.sections.validators import DEALT_STAKES, Validators
from sim.scenario.stakes import WeightRules, genesis_stakes, genesis_weights
from sim.settings.labels import ids_with_labels
from sim.settings.selection import (
    ByCount,
    ByStake,
    ByWeight,
    DrawnShare,
    Heaviest,
    Ids,
    Lightest,
    Located,
    Random,
    RunningVersion,
    WithLabel,
    measured_by,
    up_to_share,
)


def byzantine_ppm(
    validators: Validators,
    weights: Weights,
    adversaries: Any,
    faults: Any,
    ledger: LedgerSettings | None = None,
) -> int:
    """Return a lower bound on the share of weight that may sign conflicting messages.

    Validators with amnesia count, since they forget their votes and may vote twice in good faith.
    An attack by a software version does not, since its rollout may be aborted before anyone runs
    it.
    """
    attacks = [item for item in adversaries if isinstance(item, ValidatorAttack)]
    bad = [item.nodes for item in attacks if item.signs_twice and not _by_version(item)]
    for item in attacks:
        if isinstance(item, LevelThenSilence):
            members = ids_of(item.nodes, validators, WeightRules(weights, ledger))
            if members is not None:
                bad.append(Ids(ids=tuple(members[: item.provokers])))
    for fault in faults:
        bad += _struck_by(fault, FaultEffect.DATA_LOST)
    return _least_share(validators, weights, bad, ledger)


def _struck_by(fault: Any, *effects: FaultEffect) -> list[Any]:
    """Return selections of the validators on which a fault has any of `effects`."""
    nodes = stated_effects(fault).nodes_with(*effects)
    if not nodes:
        return []
    if isinstance(fault, Outage):
        return places_of(fault)
    return [Ids(ids=nodes) if isinstance(fault.nodes, Ids) else fault.nodes]


def _by_version(adversary: Any) -> bool:
    """Return whether an attack controls a software version, and so no validator for certain."""
    return isinstance(adversary.nodes, RunningVersion)


def unavailable_ppm(
    validators: Validators,
    weights: Weights,
    adversaries: Any,
    faults: Any,
    ledger: LedgerSettings | None = None,
) -> int:
    """Return a lower bound on the share of weight that stays Byzantine or down until the end."""
    bad = [
        item.nodes
        for item in adversaries
        if isinstance(item, ValidatorAttack)
        and item.end_ns is None
        and not _by_version(item)
        and not item.corrupts
    ]
    for fault in filter(lasts_for_good, faults):
        bad += _struck_by(fault, *NOT_RUNNING, *NOT_SIGNING)
    return _least_share(validators, weights, bad, ledger)


def ids_of(selection: Any, validators: Validators, weight_rules: WeightRules) -> list[int] | None:
    """Return the validators that a selection chooses, or None if a draw or a rollout decides."""
    if isinstance(selection, RunningVersion | Sybils):
        return None
    if isinstance(selection, Ids | Located | WithLabel):
        return _fixed_ids(selection, validators)
    if isinstance(validators.stake, DEALT_STAKES) or not weight_rules.are_known(validators):
        return None
    weights = weight_rules.at_genesis(validators)
    return _select(selection, validators, genesis_stakes(validators), weights)


def _least_share(
    validators: Validators, weights: Weights, selections: list[Any], ledger: LedgerSettings | None
) -> int:
    """Return the smallest share of weight, in ppm, that the selections can hold together."""
    selections = [each for each in selections if not isinstance(each, Sybils)]
    if not selections or not any(genesis_stakes(validators)):
        return 0
    if not WeightRules(weights, ledger).are_known(validators):
        return 0
    stakes = genesis_stakes(validators)
    table = genesis_weights(validators, weights, ledger=ledger)
    settled: dict[int, None] = {}
    listed: set[int] = set()
    least = 0
    for selection in selections:
        chosen = _select(selection, validators, stakes, table.weights)
        if chosen is None:
            if isinstance(selection, Random | ByCount | DrawnShare):
                number = _fewest(selection, stakes, table.weights)
            else:
                # Chance decides the stakes of these validators, but not who they are.
                listed.update(_fixed_ids(selection, validators))
                number = len(listed)
            least = max(least, sum(sorted(table.weights)[:number]))
        else:
            settled.update(dict.fromkeys(chosen))
    owned = sum(table.weights[index] for index in settled)
    return max(owned, least) * PPM // max(1, table.total)


def _fewest(
    selection: Random | ByCount | DrawnShare, stakes: list[int], weights: tuple[int, ...]
) -> int:
    """Return the smallest number of validators that a selection left to chance can choose."""
    if isinstance(selection, DrawnShare):
        return len(up_to_share(*measured_by(selection, stakes, weights), heaviest=True))
    return selection.count if isinstance(selection, ByCount) else selection.random


def _select(
    selection: Any, validators: Validators, stakes: list[int], weights: tuple[int, ...]
) -> list[int] | None:
    """Return the validators that a selection chooses, or None if a random draw decides."""
    if isinstance(selection, ByStake | ByWeight):
        values = stakes if isinstance(selection, ByStake) else list(weights)
        many = selection.by_stake if isinstance(selection, ByStake) else selection.by_weight
        return sorted(range(len(values)), key=lambda index: (-values[index], index))[:many]
    if isinstance(selection, Heaviest):
        return list(up_to_share(weights, selection.heaviest_ppm, heaviest=True))
    if isinstance(selection, Lightest):
        return list(up_to_share(weights, selection.lightest_ppm, heaviest=False))
    if isinstance(selection, Random | ByCount | DrawnShare):
        return None
    if isinstance(validators.stake, DEALT_STAKES):
        return None
    return _fixed_ids(selection, validators)


def _fixed_ids(selection: Ids | Located | WithLabel, validators: Validators) -> list[int]:
    """Return the genesis validators of a selection that does not depend on their stakes."""
    if isinstance(selection, Ids):
        return [index for index in selection.ids if index < validators.count]
    if isinstance(selection, WithLabel):
        return ids_with_labels(selection.label, validators.labels)
    return in_place(selection, validators.placement.each(validators.count))
