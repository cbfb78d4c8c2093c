"""Computes how much voting weight is Byzantine or unavailable at genesis, before a run starts.

The results are lower bounds. Where validators are chosen at random, the lightest possible choice
counts, so a scenario is refused only if every replicate would exceed a limit.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import exp
from statistics import NormalDist
from typing import Any, NamedTuple

from sim.attacks.base import ValidatorAttack
from sim.attacks.patience import LevelThenSilence
from sim.attacks.sybils import Sybils
from sim.faults.effects import NOT_RUNNING, NOT_SIGNING, FaultEffect, lasts_for_good, stated_effects
from sim.faults.kinds import Outage
from sim.faults.places import in_place, places_of
from sim.protocol.membership import seated_stakes
from sim.protocol.types import WeightTable
from sim.protocol.weighted_voting import WeightParameters, weight_table
from sim.scenario.custom_rules import weight_rule
from sim.scenario.sections.chain import LedgerSettings, Weights
from sim.scenario.sections.protocols import Protocol
from sim.scenario.sections.validators import (
    DEALT_STAKES,
    EqualStake,
    ListedStake,
    Validators,
    ZipfStake,
)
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
from sim.settings.user_code.own import is_executed

_WHOLE = 1_000_000


class WeightRules(NamedTuple):
    """The rules that turn stakes into voting weights. Without a ledger, everybody is a member."""

    weights: Weights
    ledger: LedgerSettings | None

    @classmethod
    def of(
        cls, protocol: Protocol | None, weights: Weights, ledger: LedgerSettings | None
    ) -> WeightRules:
        """Return the rules of a protocol. One without a formula counts stake alone."""
        if protocol is None or protocol.has_weight_formula:
            return cls(weights, ledger)
        return cls(Weights(stake_ppm=_WHOLE, reputation_ppm=0, uptime_ppm=0, cap_ppm=_WHOLE), None)

    def are_known(self, validators: Validators) -> bool:
        """Return whether the weights can be computed without executing a user's file.

        Reading a stored run must execute none. Loading reports a rule that fails.
        """
        if self.weights.rule is None:
            return True
        try:
            return is_executed(self.weights.rule.kind) and bool(self.at_genesis(validators))
        except Exception:  # A user's class may raise anything.
            return False

    def at_genesis(self, validators: Validators) -> tuple[int, ...]:
        """Return the weights that belong to `genesis_stakes`."""
        return genesis_weights(validators, self.weights, ledger=self.ledger).weights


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


def genesis_stakes(validators: Validators) -> list[int]:
    """Return the genesis stakes. Zipf and lognormal stakes are sorted, not yet assigned at
    random."""
    rule = validators.stake
    count = validators.count
    if isinstance(rule, EqualStake):
        return [rule.amount] * count
    if isinstance(rule, ListedStake):
        return list(rule.amounts)[:count] + [0] * (count - len(rule.amounts))
    if isinstance(rule, ZipfStake):
        exponent = rule.exponent_micro / _WHOLE
        return [max(1, int(rule.largest / (rank + 1) ** exponent)) for rank in range(count)]
    normal = NormalDist()
    sigma = rule.sigma_micro / _WHOLE
    drawn = (
        max(1, round(rule.median * exp(sigma * normal.inv_cdf((rank + 0.5) / count))))
        for rank in range(count)
    )
    return [min(stake, rule.maximum or stake) for stake in drawn]


def genesis_weights(
    validators: Validators,
    weights: Weights,
    stakes: Sequence[int] | None = None,
    ledger: LedgerSettings | None = None,
) -> WeightTable:
    """Return the voting weights at genesis for `stakes`, which default to `genesis_stakes`.

    With a `ledger`, only validators that have its minimum stake and a seat get weight. A custom
    rule is executed.
    """
    stakes = genesis_stakes(validators) if stakes is None else stakes
    if ledger is not None:
        bonded = [stake if stake >= ledger.min_stake else 0 for stake in stakes]
        stakes = seated_stakes(bonded, [0] * len(bonded), ledger.max_seats)
    return weight_table(
        stakes,
        [validators.initial_reputation_ppm] * len(stakes),
        [validators.initial_uptime_ppm] * len(stakes),
        replace(formula_of(weights), rule=weight_rule(weights.rule)),
    )


def formula_of(weights: Weights) -> WeightParameters:
    """Return the parameters of the built-in formula for weights, without any custom rule.

    If its three shares do not add up to 100 %, which another rule reports, only stake counts.
    """
    parts = (weights.stake_ppm, weights.reputation_ppm, weights.uptime_ppm)
    stake_ppm, reputation_ppm, uptime_ppm = parts if sum(parts) == _WHOLE else (_WHOLE, 0, 0)
    return WeightParameters(
        stake_ppm=stake_ppm,
        reputation_ppm=reputation_ppm,
        uptime_ppm=uptime_ppm,
        cap_ppm=weights.cap_ppm,
        combine=weights.combine,
        one_vote_each=bool(weights.one_vote_each),
    )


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
    return max(owned, least) * _WHOLE // max(1, table.total)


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
