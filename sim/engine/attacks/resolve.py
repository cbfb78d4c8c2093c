"""Determine which validators each attack controls and when, and attach the attacks to them."""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from simpy.events import URGENT

from sim.attacks.base import OwnAttack, ValidatorAttack
from sim.attacks.sybils import Newcomers
from sim.attacks.triggers import trigger_of
from sim.engine.attacks.attach import AttackedValidator, TimedAttack
from sim.engine.attacks.coalitions import join_coalitions, stream_name
from sim.engine.faults.injector import record_attack
from sim.engine.faults.resolve import members_of, version_of
from sim.engine.genesis import Census
from sim.engine.validators.driver import Driver
from sim.faults.rollout import RolloutProgress
from sim.monitor.monitors import Monitors
from sim.protocol.validator import Validator
from sim.record.tables.recorder import Sink
from sim.scenario.coalitions import differ_only_in_nodes
from sim.scenario.model import Scenario
from sim.settings.selection import Ids
from sim.settings.user_code.own import instance
from sim.world.chance import Chance
from sim.world.network.links import FOREVER_NS

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


def validator_attacks(
    scenario: Scenario,
    unvaried: Scenario,
    census: Census,
    streams: Chance,
    versions: Mapping[int, RolloutProgress],
) -> dict[int, list[TimedAttack]]:
    """Return the attacks of each Byzantine validator, in ascending order of validators.

    `unvaried` is the scenario before a `Variation` has changed the times of some entries, which
    must not change who shares an attack object. `versions` has the rollouts by their index among
    the faults, since an attack may belong to a software version.
    """
    objects = _attack_objects(unvaried, census)
    found: dict[int, list[TimedAttack]] = {}
    for index, attack in enumerate(scenario.adversaries):
        if not isinstance(attack, ValidatorAttack):
            continue
        place = version_of(scenario, attack.nodes)
        timed = TimedAttack(
            index,
            objects[index],
            attack.start_ns,
            FOREVER_NS if attack.end_ns is None else attack.end_ns,
            trigger_of(attack.when, streams, stream_name(scenario, census, index)),
            None if place is None else versions[place],
        )
        for member in members_of(scenario, census, index):
            found.setdefault(member, []).append(timed)
    return dict(sorted(found.items()))


def _attack_objects(scenario: Scenario, census: Census) -> dict[int, ValidatorAttack]:
    """Return the object that carries out each entry. The parts of one attack share an object."""
    objects = {}
    for places in _parts_by_attack(scenario, census):
        attack: Any = scenario.adversaries[places[0]]
        if len(places) > 1:
            ids = sorted(who for place in places for who in members_of(scenario, census, place))
            selection = Newcomers if isinstance(attack.nodes, Newcomers) else Ids
            attack = replace(attack, nodes=selection(ids=tuple(ids)))
        made = instance(attack, ValidatorAttack) if isinstance(attack, OwnAttack) else copy(attack)
        objects.update(dict.fromkeys(places, made))
    return objects


def _parts_by_attack(scenario: Scenario, census: Census) -> list[list[int]]:
    """Group the entries that state the same attack for different validators."""
    adversaries: Any = scenario.adversaries

    def are_same_attack(one: int, other: int) -> bool:
        if not differ_only_in_nodes(adversaries[one], adversaries[other]):
            return False
        first, second = (members_of(scenario, census, place) for place in (one, other))
        return set(first).isdisjoint(second)

    groups: list[list[int]] = []
    for index, attack in enumerate(adversaries):
        if not isinstance(attack, ValidatorAttack):
            continue
        for places in groups:
            if all(are_same_attack(place, index) for place in places):
                places.append(index)
                break
        else:
            groups.append([index])
    return groups


def attach(
    scenario: Scenario,
    attacks: dict[int, list[TimedAttack]],
    driver: Driver,
    recorder: Sink,
    monitors: Monitors,
    census: Census,
    agent_model: AgentModel | None = None,
) -> None:
    """Wrap Byzantine validators in their attacks, and schedule the attacks' starts and ends."""
    join_coalitions(scenario, attacks, driver, census, agent_model)
    recorded: set[int] = set()
    for node, owners in attacks.items():
        # A baseline's replica has all that an attack needs: an id, an epoch and a view.
        validator = cast("Validator", driver.nodes[node].validator)
        driver.nodes[node].take_over(AttackedValidator(validator, tuple(owners)))
        for timed in owners:
            if timed.place not in recorded:
                recorded.add(timed.place)
                timed.strikes.listeners.append(partial(_record_activity, scenario, recorder, timed))
            driver.env.at(timed.start_ns, _wake_attacker, (driver, node))
            if timed.end_ns <= scenario.duration_ns:
                driver.env.at(timed.end_ns, _deactivate_attacker, (timed, node), URGENT)
                driver.env.at(timed.end_ns, monitors.on_healed, timed.end_ns, URGENT)


def _record_activity(
    scenario: Scenario, recorder: Sink, timed: TimedAttack, node: int, strikes: bool, time_ns: int
) -> None:
    """Record in the table `faults` that an attacker becomes active or inactive."""
    if time_ns > scenario.duration_ns or (strikes and time_ns == scenario.duration_ns):
        return
    rollout = "" if timed.version is None else timed.version.rollout.name or ""
    event = "begin" if strikes else "end"
    record_attack(recorder, timed, event, time_ns, node=node, target=rollout)


def _deactivate_attacker(due: tuple[TimedAttack, int]) -> None:
    timed, node = due
    timed.strikes.set_active(node, False, timed.end_ns)


def _wake_attacker(due: tuple[Driver, int]) -> None:
    """Wake the validator in `due`, a (driver, validator id) pair, without a timer."""
    driver, index = due
    node = driver.nodes[index]
    driver.wake((node, node.life, None))
