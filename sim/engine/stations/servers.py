"""The servers of each validator's queues and the bandwidth of its lanes, given its hardware."""

from __future__ import annotations

from sim.scenario.demand import execution_of
from sim.scenario.hardware import hardware_of, lane_bits_per_s
from sim.scenario.model import Scenario
from sim.scenario.sybils import with_newcomers
from sim.world.agents.settings import EntryGateway

EXECUTION = "execution"
"""The class of the station that executes transactions."""
WHOLE = "whole"
"""The lane under which the whole parts of a machine are listed."""
LEADER = "leader"
"""The lane under which the work of leaders is listed."""
GATEWAY_STATIONS = ("ingress", "egress", "shard", "relay")
"""The queues of a gateway whose servers each need a core."""
_ON_EDGE_GATEWAYS = ("ingress", "egress")


def servers_of(scenario: Scenario) -> dict[tuple[str, str], int]:
    """Return the number of parallel servers of each queue, by (kind of queue, traffic class)."""
    found = {("cpu", "consensus"): scenario.validators.workers.consensus}
    for lane in ("consensus", "agents", "batches"):
        found["uplink", lane] = found["downlink", lane] = 1
    if (execution := execution_of(scenario)).service_ns:
        found[EXECUTION, "agents"] = execution.servers
    if scenario.agents is not None:
        found["cpu", "agents"] = scenario.validators.workers.agents
        found["ingress", "agents"] = scenario.agents.ingress.servers
        found["egress", "agents"] = scenario.agents.egress.servers
        hop = scenario.agents.next_hop
        found["relay", "agents"] = hop.servers if isinstance(hop, EntryGateway) else 1
        found["relay_uplink", "agents"] = found["relay_downlink", "agents"] = 1
        found["shard", "agents"] = scenario.agents.directory.servers
    return found


class Servers:
    """Says how many jobs each station serves in parallel, to turn busy time into utilisation."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._common = servers_of(scenario)
        validators = with_newcomers(scenario.validators, scenario.adversaries)
        self.hardware = hardware_of(scenario.network, validators)
        self._regions = validators.regions()

    def at(self, station: str, lane: str, node: int) -> int:
        """Return the servers of a validator's station; 0 for cores that are not stated."""
        if station != "cpu":
            stated = self._common.get((station, lane), 1)
            is_own = self._runs_on_own_cores(station, node)
            return self.hardware[node].at_once(stated) if is_own else stated
        own = self.hardware[node]
        if lane == WHOLE:
            return own.cores or 0
        return own.agent_workers if lane == "agents" else own.consensus_workers

    def _runs_on_own_cores(self, station: str, node: int) -> bool:
        """Return whether a station's servers take the cores of the validator's own machine."""
        agents = self._scenario.agents
        if station in _ON_EDGE_GATEWAYS and agents is not None:
            return not agents.edges_in(self._regions[node])
        return station in (*GATEWAY_STATIONS, EXECUTION)

    def bits_per_s(self, station: str, lane: str, node: int) -> int:
        """Return the bandwidth that is reserved for a lane of a validator's link."""
        link = self.hardware[node].bandwidth_bits_per_s
        if lane == WHOLE:
            return link
        name = "consensus" if lane == LEADER else lane
        if station.startswith("relay"):
            name = "relay"
        return lane_bits_per_s(self._scenario.network, self._scenario.agents, link)[name]
