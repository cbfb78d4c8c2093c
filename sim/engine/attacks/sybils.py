"""Rewrite a scenario for one replicate, so that its attacks name validators by their numbers.

Identities that an attack brings with it become candidates that register, or take over seats at
genesis. The sides of Twins attacks are settled. The rest of the engine then sees an ordinary
scenario.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from sim.attacks.sybils import Newcomers, Sybils
from sim.attacks.triggers import ByEpochs, Range
from sim.engine.attacks.twins_sides import with_settled_sides
from sim.engine.genesis import stakes
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import OperationSettings
from sim.scenario.sections.validators import ListedStake
from sim.scenario.sybils import evenly, groups_of, seats_taken, stakes_of, with_newcomers
from sim.settings.selection import Ids
from sim.world.chance import Chance

_ONCE_SEATED = ByEpochs(epochs=Range(lowest=2))


def with_numbered_attackers(scenario: Scenario, streams: Chance) -> Scenario:
    """Return the scenario with Sybil identities and Twins sides resolved to validator ids."""
    if groups := groups_of(scenario.adversaries):
        scenario = _with_sybil_validators(scenario, groups, streams)
    return with_settled_sides(scenario, streams)


def _with_sybil_validators(scenario: Scenario, groups: list[Sybils], streams: Chance) -> Scenario:
    """Return the scenario with validator ids, stakes and registrations for its Sybil groups."""
    genesis = stakes(scenario.validators, streams)
    amounts = stakes_of(groups, genesis)
    first = len(scenario.validators.regions())
    seats = seats_taken(genesis, sum(group.identities for group in groups if group.seated))
    numbered: dict[Sybils, Ids] = {}
    operations = list(scenario.operations)
    for group in groups:
        if group.seated:
            taken = evenly(seats, group.identities)
            seats = [seat for seat in seats if seat not in taken]
            numbered[group] = Ids(ids=tuple(sorted(taken)))
            for seat, amount in zip(numbered[group].ids, amounts[group], strict=True):
                genesis[seat] = amount
        else:
            numbered[group] = Newcomers(ids=tuple(range(first, first + group.identities)))
            first += group.identities
            operations += [
                OperationSettings(kind="register", validator=who, amount=amount, at_ns=0)
                for who, amount in zip(numbered[group].ids, amounts[group], strict=True)
            ]

    def with_sybil_ids(attack: Any) -> Any:
        if not isinstance(group := getattr(attack, "nodes", None), Sybils):
            return attack
        # Identities that can get no seat have nothing to wait for, and may never hear of an epoch.
        awaits_seats = not group.seated and min(amounts[group]) >= scenario.ledger.min_stake
        when = attack.when or (_ONCE_SEATED if awaits_seats else None)
        return replace(attack, nodes=numbered[group], when=when)

    validators = with_newcomers(scenario.validators, scenario.adversaries)
    return replace(
        scenario,
        validators=replace(validators, stake=ListedStake(kind="listed", amounts=tuple(genesis))),
        operations=tuple(operations),
        adversaries=tuple(map(with_sybil_ids, scenario.adversaries)),
    )
