"""Partition the sides of a Twins attack only while it is active, if that varies at run time."""

from __future__ import annotations

from collections.abc import Iterable

from simpy.events import URGENT

from sim.attacks.twins import Twins
from sim.engine.attacks.attach import TimedAttack
from sim.engine.events.loop import Loop
from sim.engine.faults.on_agents import AgentModelFaults
from sim.engine.faults.resolve import attack_key
from sim.engine.transport.paths import Paths
from sim.world.agents.kinds import GRID_NS


def waiting_twins(attacks: Iterable[list[TimedAttack]]) -> list[TimedAttack]:
    """Return each Twins attack whose partition depends on a trigger or on a rollout."""
    found = {
        timed.place: timed
        for of_member in attacks
        for timed in of_member
        if isinstance(timed.attack, Twins)
        and timed.attack.cut
        and (timed.trigger is not None or timed.version is not None)
    }
    return list(found.values())


class TwinsCut:
    """Keeps the link rules of one Twins attack in force while any of its members is active.

    A change affects validators at once. It affects agents from the next time step, because the
    agent model may already have computed the current one.
    """

    def __init__(
        self, timed: TimedAttack, paths: Paths, agent_model: AgentModelFaults | None, env: Loop
    ) -> None:
        self._cause = attack_key(timed.place)
        self._strikes = timed.strikes
        self._paths = paths
        self._agent_model = agent_model
        self._env = env
        self._is_cut = False

    def follow(self) -> None:
        """Lift the partition now, and follow the attack's activity from here on."""
        self._paths.suspend(self._cause, on=True)
        self._strikes.listeners.append(self._changed)

    def _changed(self, member: int, strikes: bool, time_ns: int) -> None:
        if self._is_cut == bool(self._strikes.members):
            return
        self._is_cut = not self._is_cut
        self._paths.suspend(self._cause, on=not self._is_cut)
        if self._agent_model is not None:
            boundary_ns = (self._env.now // GRID_NS + 1) * GRID_NS
            self._env.at(boundary_ns, self._agent_model.rules_changed, boundary_ns, URGENT)
