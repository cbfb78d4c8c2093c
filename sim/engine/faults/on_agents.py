"""Apply the effects of faults on gateways, links and agents to the agent model.

A gateway is the validator through which an agent sends and receives.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from simpy.events import URGENT

from sim.engine.transport.paths import NetworkPaths
from sim.scenario.model import Scenario
from sim.scenario.sections.connections import PLAIN
from sim.world.agents.changes import Attack, Change, LinkChange, NodeDown, NodeUp
from sim.world.agents.kinds import GRID_NS
from sim.world.network.link_effects import link_effects
from sim.world.network.links import LinkRule

if TYPE_CHECKING:
    from sim.engine.agents.over_graph import GatewayPaths
    from sim.engine.events.loop import Loop
    from sim.engine.machines.lending import Lending
    from sim.world.agents.model import AgentModel


def _next_boundary_ns(time_ns: int) -> int:
    return (time_ns // GRID_NS + 1) * GRID_NS


class AgentModelFaults:
    """Applies faults to the agent model. `now_ns` is always the event loop's current time."""

    def __init__(
        self,
        agent_model: AgentModel,
        paths: NetworkPaths,
        scenario: Scenario,
        lending: Lending | None,
    ) -> None:
        self._agent_model = agent_model
        self._tcp = scenario.network.connections or PLAIN
        self._network = paths
        self._applied: list[LinkRule] = []
        self._review_ns = 0
        self.attackers_rules: list[LinkRule] = []
        """What attackers do to their own links now. It applies to the agent model alone."""
        self.lending = lending
        """Sets the links' rates if consensus and agents may borrow each other's bandwidth."""
        self.paths: GatewayPaths | None = None
        """The paths that stand for the links between gateways, if there is a graph of peers."""

    def follow_links(self, env: Loop) -> None:
        """Follow the changes of links that have no planned time, such as the end of a backoff.

        They apply from the next time step, since the model may have computed the current one.
        """
        self._network.listeners.append(partial(self._schedule_link_review, env))

    def _schedule_link_review(self, env: Loop) -> None:
        """Schedule one application of the changed link rules at the next step boundary."""
        boundary_ns = _next_boundary_ns(env.now)
        if boundary_ns != self._review_ns:
            self._review_ns = boundary_ns
            env.at(boundary_ns, self._apply_changed_rules, boundary_ns, URGENT)

    def next_review_ns(self, now_ns: int, change_ns: int) -> int:
        """Return when the agents' links may next be updated, given no change before `change_ns`."""
        return self._review_ns if self._review_ns > now_ns else _next_boundary_ns(change_ns)

    def _apply_changed_rules(self, now_ns: int) -> None:
        if self._active_link_rules(now_ns) != self._applied:
            self.apply_link_rules(now_ns)

    def _active_link_rules(self, now_ns: int) -> list[LinkRule]:
        return [*self._network.active_rules(now_ns), *self.attackers_rules]

    def follow(self, paths: GatewayPaths, env: Loop, *, is_attacked: bool) -> None:
        """Let the links follow the paths of a graph of peers from the start of the run.

        An attacker can stop forwarding at any time, so the paths of a network that `is_attacked`
        are also reviewed in every time step.
        """
        self.paths = paths
        env.at(0, self.apply_link_rules, 0, URGENT)
        if is_attacked:
            env.at(GRID_NS, self._poll_path_changes, env, URGENT)

    def _poll_path_changes(self, env: Loop) -> None:
        """Apply the link rules if the paths have changed, and schedule the next poll."""
        if self.paths is not None and self.paths.have_changed():
            self.apply_link_rules(env.now)
        env.at(env.now + GRID_NS, self._poll_path_changes, env, URGENT)

    def apply(self, change: Change, now_ns: int) -> None:
        """Advance the agent model to now, and then apply a change."""
        self._agent_model.advance(now_ns)
        self._agent_model.apply(change)
        if self.paths is not None and isinstance(change, NodeDown | NodeUp):
            self.apply_link_rules(now_ns)

    def attacking_validators(self, rank: int) -> Sequence[int]:
        """Return the validators that carry out an attack on agents."""
        return self._agent_model.attacking_validators(rank)

    def switch_attack(self, place: int, on: bool, now_ns: int) -> None:
        """Begin or end the attack with the index `place` in the agent model's parameters."""
        self.apply(Attack(place, on), now_ns)

    def apply_link_rules(self, now_ns: int) -> None:
        """Give every link the joint effect of the rules in force.

        A link goes straight from its old state to its new one. If it were open for an instant in
        between, the registry would send the copies that a partition holds back.
        """
        self._agent_model.advance(now_ns)
        rules = self._applied = self._active_link_rules(now_ns)
        if self.paths is None:
            changes = link_effects(rules, self._network.sites)
        else:
            changes = self.paths.changes(rules)
        for sources, effects in changes:
            for effect, targets in effects.items():
                change = LinkChange(sources=sources, targets=targets, **effect._asdict())
                if effect.extra_loss_ppb:
                    windows = self._tcp.windows_between(self._network.tables, effect.extra_loss_ppb)
                    change = replace(change, window_bytes=windows)
                self._agent_model.apply(change)

    def change_times(self, duration_ns: int) -> list[int]:
        """Return the times within the run at which a rule comes into force or lapses."""
        times: dict[int, None] = {}
        for rule in self._network.rules:
            now = -1
            while (now := rule.next_change_ns(now)) <= duration_ns:
                times[now] = None
        return sorted(times)
