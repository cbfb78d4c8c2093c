"""Switch a scenario's attacks on agents and on their directory on and off."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple, cast

from simpy.events import URGENT

from sim.attacks.on_agents import AgentAttack, AgentContext
from sim.attacks.triggers import Trigger, trigger_of
from sim.engine.agents.parameters import registration_bytes
from sim.engine.faults.injector import record_attack
from sim.engine.faults.on_agents import AgentModelFaults
from sim.engine.faults.resolve import attack_key
from sim.engine.genesis import Census
from sim.engine.validators.driver import Driver
from sim.monitor.base import NOBODY
from sim.monitor.monitors import Monitors
from sim.protocol.validator import Validator
from sim.record.tables.recorder import Sink
from sim.scenario.model import Scenario
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.parameters import AttackParameters
from sim.world.chance import Chance
from sim.world.network.links import FOREVER_NS
from sim.world.network.tables import NetworkTables


class TimedAgentAttack(NamedTuple):
    """An attack on agents, its index in the scenario (`place`), and when it is active."""

    place: int
    attack: AgentAttack
    parameters: AttackParameters
    """The behaviour that the agent model carries out while the attack is active."""
    start_ns: int
    end_ns: int
    trigger: Trigger | None


def agent_attacks(
    scenario: Scenario, tables: NetworkTables, census: Census, streams: Chance
) -> tuple[TimedAgentAttack, ...]:
    """Return the attacks on agents in the scenario's order, which the agent model also uses."""
    found: list[TimedAgentAttack] = []
    for place, attack in enumerate(scenario.adversaries):
        if isinstance(attack, AgentAttack):
            assert scenario.agents is not None
            purpose = attack_key(place)
            context = AgentContext(
                agents=scenario.agents,
                registration_bytes=registration_bytes(scenario.agents),
                tables=tables,
                select=partial(census.select, purpose=purpose),
            )
            timed = TimedAgentAttack(
                place,
                attack,
                attack.parameters(context),
                attack.start_ns,
                FOREVER_NS if attack.end_ns is None else attack.end_ns,
                trigger_of(attack.when, streams, purpose),
            )
            found.append(timed)
    return tuple(found)


def turning_points(attacks: tuple[TimedAgentAttack, ...]) -> list[int]:
    """Return the times at which attacks begin and end. Triggers only act between time steps."""
    return [time for timed in attacks for time in (timed.start_ns, timed.end_ns)]


class AgentAttackSchedule:
    """Switches attacks on agents at their start and end, and by their triggers at each step."""

    def __init__(
        self,
        attacks: tuple[TimedAgentAttack, ...],
        agent_model: AgentModelFaults,
        driver: Driver,
        recorder: Sink,
        monitors: Monitors,
    ) -> None:
        self._env = driver.env
        self._attacks = attacks
        self._agent_model = agent_model
        self._nodes = driver.nodes
        self._validators = [node.validator for node in driver.nodes]
        """The original state machines, which faults and attacks later wrap in the nodes."""
        self._recorder = recorder
        self._monitors = monitors
        self._on = [False] * len(attacks)

    def schedule(self, scenario: Scenario) -> None:
        """Schedule the start and end of each attack, ahead of other events at the same time."""
        for rank, timed in enumerate(self._attacks):
            self._env.at(timed.start_ns, self._begin_attack, rank, URGENT)
            if timed.end_ns <= scenario.duration_ns:
                self._env.at(timed.end_ns, self._end_attack, rank, URGENT)

    def _begin_attack(self, rank: int) -> None:
        """Switch on the attack number `rank`, or start to watch its trigger."""
        if self._attacks[rank].trigger is None:
            self._switch_attack(rank, True)
        else:
            self._check_trigger(rank)

    def _end_attack(self, rank: int) -> None:
        self._switch_attack(rank, False)
        self._monitors.on_healed(self._env.now)

    def _check_trigger(self, rank: int) -> None:
        """Switch an attack on or off by its trigger, now and after each time step."""
        timed = self._attacks[rank]
        now = self._env.now
        if now >= timed.end_ns:
            return
        validator = self._observed_validator()
        assert timed.trigger is not None
        if validator is not None:
            self._switch_attack(rank, timed.trigger(validator, validator.epoch, validator.view))
        self._env.at((now // GRID_NS + 1) * GRID_NS, self._check_trigger, rank, URGENT)

    def _observed_validator(self) -> Validator | None:
        """Return the first running validator, whose state attackers are assumed to know."""
        for node, validator in zip(self._nodes, self._validators, strict=True):
            if node.up:
                return cast("Validator", validator)
        return None

    def _switch_attack(self, rank: int, on: bool) -> None:
        """Turn the attack at index `rank` on or off, and record the change if it is one."""
        if self._on[rank] != on:
            self._on[rank] = on
            self._agent_model.switch_attack(rank, on, self._env.now)
            timed = self._attacks[rank]
            event = "begin" if on else "end"
            target = timed.attack.strikes
            for node in self._agent_model.attacking_validators(rank) or (NOBODY,):
                record_attack(self._recorder, timed, event, self._env.now, node=node, target=target)
