"""The stakes of the genesis validators, and the voting weights that follow from them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import exp
from statistics import NormalDist
from typing import TYPE_CHECKING, NamedTuple

from sim.protocol.membership import seated_stakes
from sim.protocol.types import WeightTable
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import WeightParameters, weight_table
from sim.scenario.custom_rules import weight_rule
from sim.scenario.sections.chain import LedgerSettings, Weights
from sim.scenario.sections.protocols import Protocol
from sim.scenario.sections.validators import EqualStake, ListedStake, Validators, ZipfStake
from sim.settings.user_code.own import is_executed

if TYPE_CHECKING:
    from sim.scenario.model import Scenario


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
        exponent = rule.exponent_micro / PPM
        return [max(1, int(rule.largest / (rank + 1) ** exponent)) for rank in range(count)]
    normal = NormalDist()
    sigma = rule.sigma_micro / PPM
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
    stake_ppm, reputation_ppm, uptime_ppm = parts if sum(parts) == PPM else (PPM, 0, 0)
    return WeightParameters(
        stake_ppm=stake_ppm,
        reputation_ppm=reputation_ppm,
        uptime_ppm=uptime_ppm,
        cap_ppm=weights.cap_ppm,
        combine=weights.combine,
        one_vote_each=bool(weights.one_vote_each),
    )


def voting_weights(scenario: Scenario, stakes: Sequence[int]) -> Sequence[int]:
    """Return the weights that the scenario's protocol gives to these stakes at genesis."""
    if not scenario.protocol.has_weight_formula:
        return stakes
    return genesis_weights(scenario.validators, scenario.weights, stakes, scenario.ledger).weights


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
        return cls(Weights(stake_ppm=PPM, reputation_ppm=0, uptime_ppm=0, cap_ppm=PPM), None)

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
