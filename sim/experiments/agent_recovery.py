"""Estimate how many agents the loss of some validators cuts off, and how long they fail over.

The estimate follows the timers of `agents.failover` and the limit on all registrations. `recovery`
uses it to choose the place whose agents a run follows, and to scale that run to the other places.
"""

from __future__ import annotations

from collections import Counter
from functools import cached_property

import numpy as np

from sim.engine.agents.parameters import agent_model_inputs
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.availability import LEFT_BEHIND
from sim.scenario.model import Scenario
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.population import Neighbours
from sim.world.agents.settings import Failover
from sim.world.agents.state.registry import REGISTRY_BURST
from sim.world.chance import Chance

_SAMPLE = 10_000
"""The number of agents whose timers are drawn."""


class AgentExposure:
    """The gateways on which the agents of a scenario depend at its start."""

    def __init__(self, scenario: Scenario) -> None:
        self._streams = Chance(scenario.seed, 0)
        self._model, network = agent_model_inputs(scenario, self._streams)
        self._neighbours = Neighbours(self._model, network.median_ns.tolist())

    def cut_off(self, lost: frozenset[int]) -> Counter[int]:
        """Return for each region how many agents have both gateways among the validators `lost`."""
        found: Counter[int] = Counter()
        for region, gateways, agents in self._pairs:
            if lost.issuperset(gateways):
                found[region] += agents
        return found

    def serves_agents(self, validators: frozenset[int]) -> bool:
        """Return whether one of some validators is the home gateway of any agent."""
        return any(home in validators for _, (home, _), _ in self._pairs)

    @cached_property
    def _pairs(self) -> list[tuple[int, tuple[int, int], int]]:
        """Each region with a pair of home and secondary gateway, and the agents that have it."""
        found = []
        for region, agents in enumerate(self._model.placement):
            for home, served in self._neighbours.homes(region, agents):
                others = self._neighbours.secondaries(region, home)
                for first in served[: len(others)]:
                    count = len(range(first, served.stop, len(others)))
                    found.append((region, (home, others[first % len(others)]), count))
        return found

    def busiest_gateway(self) -> int:
        """Return the gateway that is the home of the most agents."""
        homes = Counter[int]()
        for _, (home, _), agents in self._pairs:
            homes[home] += agents
        return homes.most_common(1)[0][0]

    def failover_ns(self, lost: frozenset[int]) -> int | None:
        """Return when 99 % of the agents that `lost` cuts off have moved; None if they never do."""
        rules = self._model.failover
        cut_off = self.cut_off(lost)
        if rules is None or not cut_off:
            return None
        stream = self._streams.stream("recovery/agents")
        times = []
        for region, agents in cut_off.items():
            groups = self._neighbours.refuges[region]
            running = [not lost.issuperset(group) for group in groups]
            sample = -(-_SAMPLE * agents // cut_off.total())
            times.append(_moved_ns(rules, running, sample, stream))
        found = np.quantile(np.concatenate(times), float(1 - LEFT_BEHIND), method="higher")
        return max(int(found), self._admitted_ns(cut_off.total())) if np.isfinite(found) else None

    def _admitted_ns(self, agents: int) -> int:
        """Return the time in which the limit on all registrations admits 99 % of some agents."""
        limits = self._model.directory.registration_limits
        if limits is None or limits.rate_nhz is None:
            return 0
        beyond_burst = agents * (1 - LEFT_BEHIND) - (limits.burst or REGISTRY_BURST)
        return int(beyond_burst * SECOND_NS**2 / limits.rate_nhz)


def _moved_ns(
    rules: Failover, running: list[bool], agents: int, stream: np.random.Generator
) -> np.ndarray[tuple[int], np.dtype[np.float64]]:
    """Draw when each of some agents has moved, or infinity.

    `running` says which of the regions that they try in turn have a running gateway. One time step
    passes before the loss is seen, and one before a registration takes effect.
    """
    if not any(running):
        return np.full(agents, np.inf)
    due = GRID_NS + rules.detection_ns + stream.random(agents) * rules.jitter_ns
    wait_ns = min(rules.timeout_ns, rules.max_ns)
    for _ in range(running.index(True)):
        due = due + wait_ns + stream.random(agents) * rules.jitter_ns
        wait_ns = min(wait_ns * rules.backoff_micro // PPM, rules.max_ns)
    return due + GRID_NS
