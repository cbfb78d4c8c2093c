"""Determine which validators each attack controls and when, and attach the attacks to them."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from simpy.events import URGENT

from sim.attacks.base import Coalition, OwnAttack, ValidatorAttack
from sim.attacks.triggers import trigger_of
from sim.engine.attacks.attach import AttackedCore, TimedAttack
from sim.engine.faults.injector import attack_row
from sim.engine.faults.resolve import attack_key, ends, members_of, version_of
from sim.engine.faults.rollouts import RolloutState
from sim.engine.genesis import Census
from sim.engine.validators.driver import Driver
from sim.monitor.monitors import Monitors
from sim.protocol.validator import Validator
from sim.record.tables.recorder import Sink
from sim.scenario.model import Scenario
from sim.settings.user_code.own import instance
from sim.world.chance import Chance
from sim.world.network.links import FOREVER_NS

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


def validator_attacks(
    scenario: Scenario, census: Census, chance: Chance, releases: Sequence[RolloutState]
) -> dict[int, list[TimedAttack]]:
    """Return the attacks of each Byzantine validator, in ascending order of validators.

    The members of a coalition share one attack object. `releases` are the rollouts, since an attack
    may belong to a software version.
    """
    courses = {release.index: release.course for release in releases}
    found: dict[int, list[TimedAttack]] = {}
    for index, attack in enumerate(scenario.adversaries):
        if not isinstance(attack, ValidatorAttack):
            continue
        place = version_of(scenario, attack.nodes)
        timed = TimedAttack(
            index,
            instance(attack, ValidatorAttack) if isinstance(attack, OwnAttack) else copy(attack),
            attack.start_ns,
            FOREVER_NS if attack.end_ns is None else attack.end_ns,
            trigger_of(attack.when, chance, attack_key(index)),
            None if place is None else courses[place],
        )
        for member in members_of(scenario, census, index):
            found.setdefault(member, []).append(timed)
    return dict(sorted(found.items()))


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
    cores = {node: driver.nodes[node].validator for node in attacks}
    joined: dict[int, None] = {}
    for node, owners in attacks.items():
        # A baseline's core has all that an attack needs: an id, an epoch and a view.
        core = cast("Validator", cores[node])
        driver.nodes[node].take_over(AttackedCore(core, tuple(owners)))
        for timed in owners:
            if timed.place not in joined:
                joined[timed.place] = None
                members = {member: cores[member] for member in cores if timed in attacks[member]}
                timed.attack.join(_coalition(scenario, timed, members, driver, census, agent_model))
                timed.strikes.listeners.append(partial(_record, scenario, recorder, timed))
            driver.env.at(timed.start_ns, _begin, (driver, node))
            if timed.end_ns <= scenario.duration_ns:
                driver.env.at(timed.end_ns, _end, (timed, node), URGENT)
                driver.env.at(timed.end_ns, monitors.healed, timed.end_ns, URGENT)


def _record(
    scenario: Scenario, recorder: Sink, timed: TimedAttack, node: int, strikes: bool, time_ns: int
) -> None:
    """Record in the table `faults` that an attacker becomes active or inactive."""
    if time_ns > scenario.duration_ns or (strikes and time_ns == scenario.duration_ns):
        return
    rollout = "" if timed.version is None else timed.version.rollout.name or ""
    attack_row(recorder, timed, "begin" if strikes else "end", time_ns, node=node, target=rollout)


def _end(due: tuple[TimedAttack, int]) -> None:
    timed, node = due
    timed.strikes.note(node, False, timed.end_ns)


def _begin(due: tuple[Driver, int]) -> None:
    driver, index = due
    node = driver.nodes[index]
    driver.wake((node, node.life, None))


def _coalition(
    scenario: Scenario,
    timed: TimedAttack,
    cores: dict[int, Any],
    driver: Driver,
    census: Census,
    agent_model: AgentModel | None,
) -> Coalition:
    """Return the coalition of an attack, with the attackers' state machines and signing keys."""

    def second_core(me: int) -> Validator:
        core = cores[me]
        if callable(getattr(core, "twin", None)):
            return cast("Validator", core.twin())
        made = Validator(me, core.parameters, core.ledger)
        driver.nodes[me].copies.append(made)
        return made

    return Coalition(
        cores,
        len(driver.nodes),
        key=census.key(attack_key(timed.place)),
        select=partial(ends, census=census),
        copy=second_core,
        sign=driver.signatures.sign,
        sign_operation=driver.signatures.sign_operation,
        running=None if timed.version is None else timed.version.running,
        transactions=None if agent_model is None else agent_model.transactions,
        weights=census.weights,
        timer_ns=scenario.consensus.timer_base_ns,
        is_relayed=driver.transport.broadcasts.is_relayed,
        is_coded=driver.transport.broadcasts.is_coded,
    )
