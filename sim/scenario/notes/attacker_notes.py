"""Warns where attackers get another share than a scenario states, or may fail to cooperate."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any

from sim.attacks.base import ValidatorAttack
from sim.attacks.sybils import Sybils
from sim.attacks.twins import Twins
from sim.faults.places import members
from sim.protocol.units import PPM
from sim.scenario.coalitions import are_allied, differ_only_in_nodes, overlap_in_time
from sim.scenario.model import Scenario
from sim.scenario.notes.exposure import ids_of
from sim.scenario.notes.notable import differs
from sim.scenario.notes.stake_notes import knows_weights
from sim.scenario.sections.validators import DEALT_STAKES
from sim.scenario.stakes import WeightRules, genesis_stakes, voting_weights
from sim.scenario.sybils import groups_of, seats_taken, stakes_of
from sim.settings.quantities import SHARE
from sim.settings.selection import (
    ByCount,
    DrawnShare,
    Heaviest,
    Ids,
    Lightest,
    Random,
    WithLabel,
    fill_share,
    measured_by,
    up_to_share,
)
from sim.world.chance import Chance

_TRIAL_DRAWS = 16
"""The number of orders that are tried to see how little a random selection may hold."""


def attacker_warnings(scenario: Scenario) -> list[str]:
    """Return one sentence for each way in which the attackers differ from what is stated."""
    attacks: dict[str, ValidatorAttack] = {
        f"adversaries.{place}": attack
        for place, attack in enumerate(scenario.adversaries)
        if isinstance(attack, ValidatorAttack)
    }
    found = list(_of_identities(scenario, attacks))
    for key, attack in attacks.items():
        found += [f"{key}.nodes: {text}" for text in _of_selection(scenario, attack.nodes)]
        if isinstance(attack, Twins) and frozenset() in _honest_sides(scenario, attack, attack):
            found.append(f"{key}.sides: one side has only attackers, so the attack cannot work")
    for (earlier, first), (key, second) in combinations(attacks.items(), 2):
        if first.kind == second.kind and are_allied(first, second):
            found += [f"{key}: {text}" for text in _of_pair(scenario, earlier, first, second)]
    return found


def _percent(share_ppm: int) -> str:
    return f"{100 * share_ppm / PPM:.4g} %"


def _share_ppm(amounts: Sequence[int], chosen: Sequence[int]) -> int:
    return sum(amounts[who] for who in chosen) * PPM // sum(amounts)


# -- validators that are selected by a share ------------------------------------------------------


def _of_selection(scenario: Scenario, nodes: Any) -> Iterator[str]:
    """Warn if whole validators cannot fill the share that a selection states."""
    if not isinstance(nodes, Heaviest | Lightest | DrawnShare) or not knows_weights(scenario):
        return
    if scenario.start_from is not None:
        return  # The stakes are those of an earlier run.
    stakes = genesis_stakes(scenario.validators)
    amounts = voting_weights(scenario, stakes)
    if isinstance(nodes, DrawnShare):
        amounts, stated_ppm = measured_by(nodes, stakes, amounts)
        stream = Chance(scenario.seed, 0).stream("trial selections")
        orders = (stream.permutation(len(amounts)).tolist() for _ in range(_TRIAL_DRAWS))
        choices = [fill_share(amounts, stated_ppm, order) for order in orders]
    else:
        stated_ppm = nodes.heaviest_ppm if isinstance(nodes, Heaviest) else nodes.lightest_ppm
        choices = [up_to_share(amounts, stated_ppm, heaviest=isinstance(nodes, Heaviest))]
    shares_ppm = [_share_ppm(amounts, chosen) for chosen in choices]
    if differs(stated_ppm, min(shares_ppm)):
        when = "" if min(shares_ppm) == max(shares_ppm) else " in some samples"
        yield (
            "only whole validators can be selected, so the attackers get "
            f"{_percent(min(shares_ppm))}{when} instead of {SHARE.format(stated_ppm)}; use "
            "`identities` for an exact share of the stake"
        )


# -- identities of the attacker's own -------------------------------------------------------------


def _of_identities(scenario: Scenario, attacks: dict[str, ValidatorAttack]) -> Iterator[str]:
    """Warn of each rule that keeps a group of identities from its share."""
    groups = groups_of(scenario.adversaries)
    if not groups:
        return
    stakes, numbers = _stakes_after_joining(scenario, groups)
    for group in groups:
        key = next(key for key, attack in attacks.items() if attack.nodes == group)
        texts = list(_stake_notes(scenario, group, stakes, numbers[group]))
        if scenario.protocol.has_ledger:
            texts += _min_stake_warnings(scenario, stakes, numbers[group])
            texts += _of_weight(scenario, group, stakes, numbers[group])
        yield from (f"{key}.nodes: {text}" for text in texts)
    yield from _of_seats(scenario, groups)
    newcomers = sum(group.identities for group in groups if not group.seated)
    room = scenario.consensus.max_block_operations * scenario.consensus.epoch_blocks
    if newcomers > room:
        yield (
            f"consensus.max_block_operations: an epoch has room for about {room:,} registrations, "
            f"so the attack may begin before all {newcomers:,} identities have joined"
        )


def _of_seats(scenario: Scenario, groups: list[Sybils]) -> Iterator[str]:
    """Warn of each entry that names a validator whose seat an identity takes."""
    validators = scenario.validators
    seats = sum(group.identities for group in groups if group.seated)
    taken = set(seats_taken(genesis_stakes(validators), seats))
    replaces = "replaces"
    if seats and isinstance(validators.stake, DEALT_STAKES):
        taken = set(range(validators.count))
        replaces = "may, depending on the seed, replace"
    for section, entries in (("faults", scenario.faults), ("adversaries", scenario.adversaries)):
        for place, entry in enumerate(entries if taken else ()):
            if not isinstance(nodes := getattr(entry, "nodes", None), Ids | WithLabel):
                continue
            if common := taken.intersection(
                members(nodes, validators.regions(), validators.labels)
            ):
                yield (
                    f"{section}.{place}.nodes: a seated Sybil identity {replaces} validator "
                    f"{min(common)}, so this entry would affect the attacker instead"
                )


def _stakes_after_joining(
    scenario: Scenario, groups: list[Sybils]
) -> tuple[list[int], dict[Sybils, range]]:
    """Return the stakes of all validators, and the positions of each group among them."""
    genesis = genesis_stakes(scenario.validators)
    taken = seats_taken(genesis, sum(group.identities for group in groups if group.seated))
    stakes = [stake for who, stake in enumerate(genesis) if who not in taken]
    numbers = {}
    for group, amounts in stakes_of(groups, genesis).items():
        numbers[group] = range(len(stakes), len(stakes) + len(amounts))
        stakes += amounts
    return stakes, numbers


def _stake_notes(scenario: Scenario, group: Sybils, stakes: list[int], own: range) -> Iterator[str]:
    """Warn if rounding or later staking gives a Sybil group (`own`) another share of stake."""
    stated = SHARE.format(group.stake_ppm)
    held_ppm = _share_ppm(stakes, own)
    if differs(group.stake_ppm, held_ppm):
        yield (
            f"stakes are rounded up to whole units, so the identities get {_percent(held_ppm)} of "
            f"the stake instead of {stated}; specify the validators' stakes in smaller units"
        )
    added = sum(each.amount for each in scenario.operations if each.kind in ("register", "top_up"))
    diluted_ppm = _share_ppm([*stakes, added], own)
    if differs(held_ppm, diluted_ppm):
        yield (
            f"`operations` add stake, which lowers the identities' share from {stated} to "
            f"{_percent(diluted_ppm)}"
        )


def _min_stake_warnings(scenario: Scenario, stakes: list[int], own: range) -> Iterator[str]:
    """Warn if Sybil identities, at positions `own` in `stakes`, are below the minimum stake."""
    least = scenario.ledger.min_stake
    if small := [stakes[who] for who in own if stakes[who] < least]:
        affordable = sum(stakes[who] for who in own) // least
        advice = f"this stake can fund {affordable:,}" if affordable else "give them more stake"
        yield (
            f"{len(small):,} of {len(own):,} identities get no seat and cannot vote: each has at "
            f"most {max(small):,} stake units, but `ledger.min_stake` is {least:,}; {advice}"
        )


def _of_weight(scenario: Scenario, group: Sybils, stakes: list[int], own: range) -> Iterator[str]:
    """Warn if seat limits, the weight cap or the join limit hold back a Sybil group's weight."""
    if not knows_weights(scenario):
        return
    joined = replace(scenario, validators=replace(scenario.validators, count=len(stakes)))
    weight_ppm = _share_ppm(voting_weights(joined, stakes), own)
    without_limit = {
        "ledger.max_seats": replace(joined, ledger=replace(joined.ledger, max_seats=None)),
        "weights.cap": replace(joined, weights=replace(joined.weights, cap_ppm=PPM)),
    }
    for limit, unlimited in without_limit.items():
        free_ppm = _share_ppm(voting_weights(unlimited, stakes), own)
        if weight_ppm < free_ppm and differs(free_ppm, weight_ppm):
            yield (
                f"`{limit}` limits the identities to {_percent(weight_ppm)} of the voting weight "
                f"instead of {_percent(free_ppm)}; a different number of identities may get more"
            )
    join_ppm = scenario.ledger.max_join_ppm
    if not group.seated and join_ppm is not None and join_ppm < weight_ppm:
        yield (
            f"`ledger.max_join` admits {SHARE.format(join_ppm)} of the voting weight per epoch, so "
            f"the identities reach their full weight in epoch {1 + -(-weight_ppm // join_ppm)} at "
            "the earliest; use `when` to delay the attack"
        )


# -- two entries of one kind in a coalition -------------------------------------------------------


def _of_pair(scenario: Scenario, earlier: str, first: Any, second: Any) -> Iterator[str]:
    """Warn if two entries do not add up. `earlier` is the key of the first one."""
    if not overlap_in_time(first, second):
        return
    is_drawn = any(
        isinstance(each.nodes, Random | ByCount | DrawnShare) for each in (first, second)
    )
    if differ_only_in_nodes(first, second) and is_drawn:
        yield f"may select the same validators as {earlier}, so their shares may overlap"
    elif isinstance(first.nodes, Sybils) and first == second:
        yield f"shares its identities with {earlier}; set `nodes.name` for a separate group"
    if not isinstance(first, Twins):
        return
    if first.when != second.when:
        yield (
            f"has a different trigger from {earlier}, so twins that are not yet active connect the "
            "two sides, which can prevent a fork; give both the same `when`"
        )
    if first.chooses_sides and second.chooses_sides and not _split_alike(scenario, first, second):
        yield (
            f"splits the network differently from {earlier}, which can prevent a fork; set the "
            "sides in only one of the entries"
        )


def _split_alike(scenario: Scenario, first: Twins, second: Twins) -> bool:
    """Return whether two entries state the same sides, in any order and in any notation."""
    if (first.balanced and second.sides) or (second.balanced and first.sides):
        return True  # A balanced entry takes the sides that the other one states.
    if first.sides is None or second.sides is None:
        same_rule = bool(first.balanced) == bool(second.balanced)
        return same_rule and (first.sides, first.turn_ns) == (second.sides, second.turn_ns)
    return _honest_sides(scenario, first, second) == _honest_sides(scenario, second, first)


def _honest_sides(scenario: Scenario, attack: Twins, other: Twins) -> set[frozenset[int]]:
    """Return the sides that an entry states, without its own twins and those of another."""
    validators = scenario.validators
    rules = WeightRules.of(scenario.protocol, scenario.weights, scenario.ledger)
    twins = {who for each in (attack, other) for who in ids_of(each.nodes, validators, rules) or ()}
    sides = (members(side, validators.regions(), validators.labels) for side in attack.sides or ())
    return {frozenset(side) - twins for side in sides}
