"""Connect the agents or the clients of a scenario to the queues of whole machines."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from sim.engine.events.row_stream import RowStream
from sim.engine.genesis import validator_regions
from sim.engine.machines.meters import Spread, ValidatorMeter, lane_bytes
from sim.engine.machines.queues import MachineQueues, Users
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import Payload
from sim.engine.payload.execution import Execution
from sim.engine.stations.servers import Servers
from sim.engine.transport.node import Node
from sim.faults.effects import stated_effects, with_own_classes
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.demand import execution_of
from sim.scenario.model import Scenario
from sim.world.agents.changes import MachineBacklogs
from sim.world.agents.kinds import CORES, DOWNLINK, MACHINE_PARTS
from sim.world.chance import I64

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_SMALL_SHARE = 0.1
"""Clients that never take this share of a link are not followed step by step."""


class AgentUsers:
    """The agents' traffic with their gateways, the gateways' servers, and execution."""

    def __init__(
        self,
        agent_model: AgentModel,
        execution: Execution[Any],
        nodes: list[Node],
        workers: list[int],
    ) -> None:
        self._execution = execution
        self._executed_ns = np.zeros(len(nodes), np.int64)
        self._agent_model = agent_model
        self._nodes = nodes
        self._workers = np.array(workers, np.int64)
        self._between = np.zeros((CORES, len(nodes)), np.int64)
        self._spread = Spread()

    def take_step(self, now_ns: int) -> tuple[I64, bool]:
        """Return the step's work by resource and node, and whether the load has been high."""
        self._agent_model.advance(now_ns)
        step = self._agent_model.take_gateway_work()
        self._between += step.between
        before_ns = self._executed_ns
        self._executed_ns = np.array(self._execution.done_ns(now_ns), np.int64)
        step.own[CORES] += self._executed_ns - before_ns
        return step.own, step.is_large

    def take_reserved(self, span_ns: int, is_up: Sequence[bool]) -> I64:
        """Return this step's work for batch copies and gateway traffic, by resource and node."""
        totals = self._agent_model.copy_work()
        totals[:CORES] += self._between
        most = np.array([*(self._lane_bytes(way, span_ns) for way in range(CORES))])
        return self._spread.take(totals, np.vstack((most, self._workers * span_ns)), is_up)

    def _lane_bytes(self, way: int, span_ns: int) -> I64:
        """Return each node's agent-lane capacity in bytes over `span_ns`, with borrowing."""
        links = [node.links[way] for node in self._nodes]
        if links[0].lanes == "shared":
            return np.array([link.bits_per_s * span_ns // (8 * SECOND_NS) for link in links])
        return lane_bytes([link.agents for link in links], span_ns)

    def backlog(self, now_ns: int) -> tuple[I64, I64]:
        """Return the queued work and its waiting time in ns, each by resource and node."""
        work, waits_ns = self._agent_model.held_work()
        held = np.array(self._execution.backlogs(now_ns), np.int64)
        work[CORES] += held[:, 0]
        waits_ns[CORES] = np.maximum(waits_ns[CORES], held[:, 1])
        return work, waits_ns

    def release(self, behind: I64, capacity: I64, now_ns: int) -> None:
        self._agent_model.apply(MachineBacklogs(behind=behind.tolist(), capacity=capacity.tolist()))
        self._execution.release(behind[CORES].tolist(), capacity[CORES].tolist(), now_ns)


class ClientUsers:
    """The clients' transactions on their validators' downlinks, and their execution."""

    def __init__(self, payload: Payload, count: int) -> None:
        self._payload = payload
        self._execution = payload.execution
        self._done = np.zeros((len(MACHINE_PARTS), count), np.int64)
        self._spread = Spread()

    def take_step(self, now_ns: int) -> tuple[I64, bool]:
        """Return the step's downlink bytes and execution ns by resource and node, and True."""
        before = self._done
        self._done = np.zeros_like(before)
        self._done[DOWNLINK] = self._payload.received_bytes(now_ns)
        if self._execution is not None:
            self._done[CORES] = self._execution.done_ns(now_ns)
        return self._done - before, True

    def take_reserved(self, span_ns: int, is_up: Sequence[bool]) -> I64:
        """Return the CPU time of verifying transactions in this step, by resource and node."""
        work = np.zeros_like(self._done)
        if cpus := self._payload.cpus:
            busy_ns = np.array([cpu.busy_ns for cpu in cpus], np.int64)
            workers = np.array([cpu.workers for cpu in cpus], np.int64)
            work[CORES] = self._spread.take(busy_ns, workers * span_ns, is_up)
        return work

    def backlog(self, now_ns: int) -> tuple[I64, I64]:
        """Return the queued work and its waiting time in ns, each by resource and node."""
        found = np.zeros((*self._done.shape, 2), np.int64)
        found[DOWNLINK] = self._payload.link_backlogs(now_ns)
        if self._execution is not None:
            found[CORES] = self._execution.backlogs(now_ns)
        return found[..., 0], found[..., 1]

    def release(self, behind: I64, capacity: I64, now_ns: int) -> None:
        """Pace clients' downlink traffic and execution by each machine's backlog and capacity."""
        self._payload.pace(behind[DOWNLINK].tolist(), capacity[DOWNLINK].tolist(), now_ns)
        if self._execution is not None:
            self._execution.release(behind[CORES].tolist(), capacity[CORES].tolist(), now_ns)


def build_machine_queues(
    resolved: ResolvedNetwork, agent_model: AgentModel | None, payload: Payload, rows: RowStream
) -> MachineQueues | None:
    """Return the queues of the machines, or None if the users cannot fill any part of one."""
    scenario = resolved.scenario
    nodes = resolved.nodes
    hardware = Servers(scenario).hardware
    cores = [own.cores or 0 for own in hardware]
    for node, region in enumerate(validator_regions(scenario)):
        if scenario.agents is not None and scenario.agents.edges_in(region):
            cores[node] = 0  # Ingress and egress run elsewhere, so nothing waits for its cores.
    meter = ValidatorMeter(nodes, cores)
    users: Users
    if agent_model is not None and payload.execution is not None:
        agent_model.meter_gateways(meter.step_capacity())
        workers = [own.agent_workers for own in hardware]
        users = AgentUsers(agent_model, payload.execution, nodes, workers)
    elif _may_wait(scenario, nodes, any(cores)):
        users = ClientUsers(payload, len(nodes))
    else:
        return None
    return MachineQueues(resolved.env, nodes, meter, users, rows)


def _may_wait(scenario: Scenario, nodes: list[Node], has_cores: bool) -> bool:
    """Return whether clients may need a noticeable share of a link, or cores beyond the workers."""
    clients = scenario.clients
    if clients is None:
        return False
    if has_cores and execution_of(scenario).service_ns:
        return True
    effects = map(stated_effects, with_own_classes(scenario.faults))
    left = min((each.bandwidth_left_ppm / PPM for each in effects), default=1)
    slowest_bits_per_s = left * min(node.links[1].bits_per_s for node in nodes)
    per_s = clients.profile().highest_nhz(scenario.duration_ns) / SECOND_NS / len(nodes)
    return 8 * per_s * clients.size_bytes > _SMALL_SHARE * slowest_bits_per_s
