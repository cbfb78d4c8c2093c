"""Lend unused capacity between the lanes (traffic classes) of each link, once per time step.

Every 100 simulated ms, before any other event at that time, each lane gets its reserved rate plus
what the other left unused in the last step. That divides a link between consensus and agents, and
then the agents' part between messages and batches.

This has a bias. Use is measured one step late, so a lane that becomes active gets its full reserve
while the loan still runs. The link is then overcommitted by at most that reserve, for one step.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import NDArray
from simpy.events import URGENT

from sim.engine.network import ResolvedNetwork
from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents.kinds import GRID_NS

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_STEPS_PER_S = SECOND_NS // GRID_NS


class Lending:
    """Sets the rates of all lanes. The agent model simulates its own lanes.

    Without agents or clients' batches, the second lane stays idle, so the first loan is final.
    """

    def __init__(self, resolved: ResolvedNetwork, agent_model: AgentModel | None) -> None:
        scenario = resolved.scenario
        nodes = resolved.nodes
        self._env = resolved.env
        has_batches = scenario.clients is not None and scenario.clients.batches is not None
        self._repeats = has_batches or agent_model is not None
        self._agent_model = agent_model
        self._links = [[node.links[way] for node in nodes] for way in range(2)]
        batches = scenario.network.dissemination_share_ppm / PPM
        self._shares = np.array([1 - batches, batches]).reshape(2, 1, 1)
        self._reserved = self._agents_reserves()
        """The rates with which the agent model was built."""
        self._used = self._reserved
        """The rates that messages and batches are taken to use. At first they lend nothing."""
        self._passed_bytes = [[(0, 0) for _ in way] for way in self._links]

    def schedule(self) -> None:
        """Begin to lend at the end of the first time step."""
        self._env.at(GRID_NS, self._lend_capacity, GRID_NS, URGENT)

    def _agents_reserves(self) -> NDArray[np.float64]:
        """Return the rates of messages and of batches before they lend to each other."""
        rates = np.array([[link.agents.bits_per_s for link in way] for way in self._links], float)
        return np.asarray(self._shares * rates, np.float64)

    def _lend_capacity(self, now_ns: int) -> None:
        """Measure what each lane used in the last step, and lend the rest to the other lanes."""
        agents_bits = [[0] * len(way) for way in self._links]
        if self._agent_model is not None:
            self._agent_model.advance(now_ns)
            bits = self._agent_model.take_use()
            self._used = bits.astype(np.float64) * _STEPS_PER_S
            agents_bits = bits.sum(axis=0).tolist()
        for way, links in enumerate(self._links):
            for node, link in enumerate(links):
                before = self._passed_bytes[way][node]
                passed = link.consensus.passed_bytes(now_ns), link.agents.passed_bytes(now_ns)
                self._passed_bytes[way][node] = passed
                consensus_bits = 8 * (passed[0] - before[0])
                other_bits = 8 * (passed[1] - before[1]) + agents_bits[way][node]
                link.lend(consensus_bits * _STEPS_PER_S, other_bits * _STEPS_PER_S)
        self.update_agent_rates()
        if self._repeats:
            self._env.at(now_ns + GRID_NS, self._lend_capacity, now_ns + GRID_NS, URGENT)

    def update_agent_rates(self) -> None:
        """Pass the current lane rates to the agent model, which must have advanced to now."""
        if self._agent_model is None:
            return
        own = self._agents_reserves()
        rates = own + np.maximum(own - self._used, 0)[::-1]
        # Rounded up, so that the agents never exceed the lent rate.
        self._agent_model.lend(np.ceil(self._reserved * PPM / rates).astype(np.int64))
