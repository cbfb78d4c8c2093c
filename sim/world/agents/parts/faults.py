"""Apply crashes, throttles, link faults, disconnects and attacks to the agent model."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents import changes
from sim.world.agents.ahead import WorkAhead
from sim.world.agents.draws import scaled_array
from sim.world.agents.failover import FailoverTimers
from sim.world.agents.gateway_work import GatewayMeter, LinkUse
from sim.world.agents.held import HeldMessages
from sim.world.agents.hosts import Hosts
from sim.world.agents.kernels.faults import crash, deregister, note_departures, restart
from sim.world.agents.kernels.lanes import book_running
from sim.world.agents.kernels.replicas import lose_shards, send_missed
from sim.world.agents.kinds import GRID_NS, PPB
from sim.world.agents.outages import Outages
from sim.world.agents.parameters import AgentParameters, DhtAttack
from sim.world.agents.parts.timers import SessionTimers
from sim.world.agents.payload import PayloadBook
from sim.world.agents.population import UNSURE
from sim.world.agents.room import GrowingState
from sim.world.agents.state.model import AgentModelState, with_dht
from sim.world.agents.workload import WorkloadDraws
from sim.world.chance import mix_array
from sim.world.kernels.precompile import KernelCall

if TYPE_CHECKING:
    from sim.world.agents.dht_directory import DhtDirectory


@dataclass(eq=False)
class FaultHandler:
    """Applies each change to the parts that it affects. No step may be running meanwhile."""

    parameters: AgentParameters
    arrays: GrowingState
    workload: WorkloadDraws
    ahead: WorkAhead
    sessions: SessionTimers
    failover: FailoverTimers | None
    payload: PayloadBook
    hosts: Hosts
    dht: DhtDirectory | None
    held: HeldMessages
    outages: Outages
    meter: GatewayMeter
    link_use: LinkUse
    disconnect_key: int

    def __post_init__(self) -> None:
        self._waits_ns = np.zeros_like(self.arrays.state.links.extra_ns)
        """The part of each link's extra delay that is spent waiting for a tunnel."""
        self._attacks: dict[int, None] = {}

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that faults may make."""
        for kernel in (crash, *[book_running] * self.parameters.metered):
            yield kernel, state, 0, 0
        yield restart, state, 0, state.keys, 0
        yield note_departures, state, state.keys, 0
        yield deregister, state, state.keys, state.keys, 0
        yield lose_shards, state, state.down, state.down, 0
        yield send_missed, state

    def apply(self, change: changes.Change, now_ns: int) -> None:
        """Apply a fault or attack to the model, which has been simulated up to `now_ns`."""
        self.arrays.state.marked_ns[0] = now_ns
        if isinstance(
            change, changes.NodeDown | changes.NodeUp | changes.Disconnect | changes.CopiesLost
        ):
            self.arrays.state.registry.troubled[0] = 1
            if self.failover is not None:
                self.failover.forget()
        match change:
            case changes.NodeDown(node):
                self._crash_node(node, now_ns)
            case changes.NodeUp(node):
                self._restart_node(node, now_ns)
            case changes.ServiceRate():
                self._throttle_node(change)
            case changes.LinkRates():
                self._set_link_rates(change)
            case changes.LinkChange():
                self._change_links(change, now_ns)
            case changes.TunnelWaits():
                self._set_tunnel_waits(change)
            case changes.MachineBacklogs():
                self.arrays.make_room_until(now_ns)
                self.held.release(self.arrays.state, change, now_ns)
            case changes.Disconnect():
                self._disconnect_agents(change, now_ns)
            case changes.Surge():
                self.ahead.discard_arrivals()
                self.workload.surge(change)
            case changes.CopiesLost():
                self.hosts.lose_replicas(self.arrays.state, change, now_ns)
            case changes.Attack(place, on):
                self._switch_attack(place, on)

    def _check_node_exists(self, node: int) -> None:
        nodes = len(self.parameters.node_region)
        if not 0 <= node < nodes:
            raise ValueError(f"node {node} does not exist: there are {nodes} nodes")

    def _crash_node(self, node: int, now_ns: int) -> None:
        self._check_node_exists(node)
        self.arrays.make_room_until(now_ns)
        self.hosts.on_crash(self.arrays.state, node, now_ns)
        if self.parameters.metered:
            copies_bits = self.payload.network.queues.used_bits
            self.link_use.crash(self.arrays.state, copies_bits, node, now_ns)
        self.payload.crash(self.arrays.state, node, now_ns)
        self.held.crash(self.arrays.state, node, now_ns)
        crash(self.arrays.state, node, now_ns)

    def _restart_node(self, node: int, now_ns: int) -> None:
        self._check_node_exists(node)
        population = np.asarray(self.arrays.state.population)
        stored = population["stored"]
        receivers = np.flatnonzero((stored > 0) & (population["session"] & 1 == 1))
        self.arrays.make_room(0, int(stored[receivers].sum()))
        restart(self.arrays.state, node, receivers, now_ns)

    def _throttle_node(self, change: changes.ServiceRate) -> None:
        node = change.node
        state = self.arrays.state
        self._check_node_exists(node)
        for stations in (state.ingress, state.shard, state.egress, state.relay):
            stations.state["factor_ppm"][node] = change.service_ppm
        for stations in (state.uplink, state.downlink, state.relay_uplink, state.relay_downlink):
            stations.state["factor_ppm"][node] = change.links_ppm
        self.payload.network.throttle(node, change.service_ppm, change.links_ppm)
        self.meter.throttle(node, change.links_ppm)

    def _set_link_rates(self, change: changes.LinkRates) -> None:
        up = np.array(change.uplink_ppm, dtype=np.int64)
        down = np.array(change.downlink_ppm, dtype=np.int64)
        nodes = len(self.parameters.node_region)
        if up.shape != (nodes,) or down.shape != (nodes,):
            raise ValueError(f"got rates for {len(up)} and {len(down)} nodes, need {nodes}")
        for stations in (self.arrays.state.uplink, self.arrays.state.relay_uplink):
            stations.state["factor_ppm"] = up
        for stations in (self.arrays.state.downlink, self.arrays.state.relay_downlink):
            stations.state["factor_ppm"] = down
        self.payload.network.set_rates(up, down)

    def _change_links(self, change: changes.LinkChange, now_ns: int) -> None:
        """Set the loss, delay and window of some links, and catch up where they reopen."""
        links = self.arrays.state.links
        pairs = np.ix_(np.array(change.sources, np.int64), np.array(change.targets, np.int64))
        region = links.region
        base = links.region_loss_ppb[region[pairs[0]], region[pairs[1]]]
        loss = base + (PPB - base) * change.extra_loss_ppb // PPB
        reopens = not change.blocked and (links.loss_ppb[pairs] > PPB).any()
        links.loss_ppb[pairs] = 2 * PPB if change.blocked else loss
        links.extra_ns[pairs] = change.extra_delay_ns + self._waits_ns[pairs]
        if windows := change.window_bytes or self.parameters.window_bytes:
            links.window_bytes[pairs] = np.array(windows)[region[pairs[0]], region[pairs[1]]]
        restored = changes.LinkChange(sources=change.sources, targets=change.targets)
        links.special[pairs] = change != restored
        self._mark_changed_links()
        self.outages.links_changed(self.arrays.state)
        if self.dht is not None:
            self.dht.on_link_change(change, now_ns)
        elif reopens and len(self.arrays.state.registry.records):
            send_missed(self.arrays.state)

    def _set_tunnel_waits(self, change: changes.TunnelWaits) -> None:
        links = self.arrays.state.links
        waits_ns = np.array(change.waits_ns, np.int64)[np.ix_(links.region, links.region)]
        links.extra_ns[:] += waits_ns - self._waits_ns
        self._waits_ns = waits_ns
        self._mark_changed_links()

    def _mark_changed_links(self) -> None:
        """Mark the links with a wait as changed, and the nodes that have any changed link."""
        links = self.arrays.state.links
        links.special[self._waits_ns > 0] = 1
        links.altered[:] = links.special.any(axis=1)

    def _disconnect_agents(self, change: changes.Disconnect, now_ns: int) -> None:
        population = self.arrays.state.population
        if change.back_ns <= now_ns:
            raise ValueError(f"return at {change.back_ns} ns is not after {now_ns} ns")
        index = np.arange(self.parameters.agents, dtype=np.int64)
        key = self.disconnect_key
        draw = scaled_array(mix_array(key, index, now_ns), PPM)
        affected = (population["session"] & 1 == 1) & (draw < change.share_ppm)
        if change.region is not None:
            affected &= self.arrays.state.contacts["region"] == change.region
        if change.homes is not None:
            affected &= np.isin(self.arrays.state.contacts["home"], change.homes)
        back = np.full(len(index), change.back_ns, dtype=np.int64)
        if change.spread_ns:
            later = mix_array(key, index, now_ns + 1) % np.uint64(change.spread_ns)
            back += later.astype(np.int64)
        gone = np.flatnonzero(affected)
        if change.register_bytes:
            self.arrays.make_room(len(gone), 0)
            deregister(self.arrays.state, gone, back[gone] + GRID_NS, change.register_bytes)
            population = self.arrays.state.population
        online = self.arrays.state.online
        region = self.arrays.state.contacts["region"]
        online -= np.bincount(region[affected], minlength=len(online))
        population["session"][affected] = back[affected] << 1
        note_departures(self.arrays.state, gone, now_ns)
        self.arrays.state.contacts["marks"][affected] |= UNSURE
        self.sessions.horizon_ns = now_ns
        if self.dht is not None:
            self.dht.needs_full_scan = True

    def _switch_attack(self, place: int, on: bool) -> None:
        """Start or stop an attack."""
        self._attacks.pop(place, None)
        if on:
            self._attacks[place] = None
        self.ahead.discard_arrivals()
        self.workload.attack(place, on)
        if self.dht is not None and isinstance(self.parameters.attacks[place], DhtAttack):
            self.dht.attack(self._attacks)
            self.arrays.state = with_dht(self.arrays.state, self.dht.dht_arrays)
        self.arrays.state.registry.lies[:] = self.parameters.lies(self._attacks)
        self.payload.network.withhold(self.parameters.withholding(self._attacks))
