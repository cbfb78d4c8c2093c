"""Check by arithmetic that a candidate's machines hold their connections, or add edge gateways.

A provider's limit may depend on the size of a machine, so each candidate is checked on its own. A
small machine with edge gateways then competes in price with a large one without.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace
from itertools import chain

from sim.analysis.cost.lines import edge_lines
from sim.analysis.cost.prices import Prices
from sim.scenario.model import Scenario
from sim.scenario.sizing import edge_hardware, edge_machine
from sim.search.plan.loads import MachineWork
from sim.search.plan.obstacles import EDGES
from sim.search.plan.records import Deployment
from sim.search.plan.sizing import Candidate, provider_of
from sim.search.plan.variants import deployed, with_edges
from sim.world.cloud.limits import most_connections
from sim.world.cloud.machine_types import machine_types

_AMPLE_EDGES = 1_000
_CONNECTION_USE = 0.9
"""A machine gets at most this share of the connections that it may hold."""


def with_ample_edges(scenario: Scenario) -> Scenario:
    """Return the scenario of a pilot in which no limit on connections holds anything back."""
    made = replace(scenario, validators=replace(scenario.validators, max_connections=None))
    return with_edges(made, ((region, _AMPLE_EDGES) for region in made.validators.regions()))


class ConnectionNeeds:
    """The agents at the busiest validator of each region, in the worst of a scenario's pilots."""

    def __init__(
        self,
        scenario: Scenario,
        pilots: Iterable[list[MachineWork]],
        prices: Prices,
        *,
        may_add_edges: bool,
    ) -> None:
        self._scenario = scenario
        self._prices = prices
        self._may_add_edges = may_add_edges
        self._types = machine_types(scenario.validators.machine_types)
        self._peers = len(scenario.validators.regions()) - 1
        self._agents = defaultdict[str, int](int)
        for each in chain.from_iterable(pilots):
            self._agents[each.region] = max(self._agents[each.region], each.agents)

    def fitted(self, candidate: Candidate) -> Candidate:
        """Return a candidate with the edge gateways that it needs, or else with its shortage."""
        own = candidate.deployment
        edges = dict(own.edges)
        held = {}
        for region in self._agents:
            count = edges.get(region, 0)
            while self._may_add_edges and count < _AMPLE_EDGES and self._lacks(own, region, count):
                count += 1
                edges[region] = count
            if not candidate.shortage and self._lacks(own, region, count):
                shortage = f"the machines in {region} support too few connections"
                candidate = replace(candidate, shortage=shortage, obstacle=EDGES)
            held[region] = self._connection_count(own, region, count)
        deployment = replace(own, edges=tuple(edges.items()))
        usd = candidate.usd
        if deployment != own:
            usd += self._edges_usd(deployed(self._scenario, deployment))
            usd -= self._edges_usd(self._scenario)
        return replace(candidate, deployment=deployment, usd=usd, connections=held)

    def _lacks(self, deployment: Deployment, region: str, edges: int) -> bool:
        """Return whether a region with so many `edges` has too few connections for its agents."""
        needed = self._agents[region] + (0 if edges else self._peers)
        return needed > _CONNECTION_USE * self._connection_count(deployment, region, edges)

    def _connection_count(self, deployment: Deployment, region: str, edges: int) -> float:
        """Return the connections that a validator holds, or that its edge gateways do together."""
        own = self._types[dict(deployment.machines)[provider_of(region)]]
        holder = own
        if edges:
            servers = dict(deployment.servers)
            bits_per_s = own.bandwidth_bits_per_s or 0
            needed = edge_hardware(bits_per_s, servers["ingress"] + servers["egress"], edges)
            holder = edge_machine(self._types, region, needed) or own
        most = self._scenario.validators.max_connections or most_connections(region, holder)
        return max(1, edges) * most

    def _edges_usd(self, scenario: Scenario) -> float:
        return sum(line.usd or 0 for line in edge_lines(scenario, self._prices))
