"""The membership of the agent model's DHT: its nodes, their states, and its records."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import Any

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents.changes import LinkChange
from sim.world.agents.dht_maintenance import Maintenance
from sim.world.agents.directory_settings import server_counts
from sim.world.agents.parameters import (
    DHT_AGENTS,
    DHT_ROUTERS,
    AgentParameters,
    Dht,
    DhtAttack,
    RowSelection,
    work_ns,
)
from sim.world.agents.population import Neighbours, Population, past_sessions
from sim.world.agents.service.victims import victims_of
from sim.world.chance import I64, U64, Chance, mix_array
from sim.world.network.regions import split_site
from sim.world.network.tables import NetworkTables
from sim.world.routing import nodes
from sim.world.routing.nodes import DhtArrays, change_states, with_states
from sim.world.routing.parameters import AIMED, HONEST


class DhtNodes:
    """The DHT's nodes, with their state as of the last step boundary."""

    def __init__(
        self,
        parameters: AgentParameters,
        network: NetworkTables,
        population: Population,
        keys: dict[str, int],
        streams: Chance,
    ) -> None:
        dht = parameters.dht
        assert dht is not None
        self.agents = dht.nodes == DHT_AGENTS
        neighbours = Neighbours(parameters, network.median_ns.tolist())
        members = _dht_members(parameters, dht, population, neighbours)
        site = np.asarray(parameters.node_region)
        region = population.region if self.agents else site[members.host]
        members, undialable = _with_roles(dht, members, population, streams)
        is_dialable = np.ones(len(members.host), np.bool_)
        is_dialable[undialable] = False
        if members.is_client is not None:
            is_dialable &= ~members.is_client
        self._byzantine = ByzantineNodes(
            parameters, dht, members, (region, is_dialable), population, streams
        )
        self.dht_arrays: DhtArrays = nodes.build(
            replace(dht.routing, holders=parameters.directory.replicas),
            members,
            parameters.node_region,
            network,
            streams,
            host_zone=dht.zones or None,
            ids=self._byzantine.ids,
        )
        self._host = members.host
        self._are_gateways = not self.agents and dht.nodes != DHT_ROUTERS
        if self.agents and parameters.sessions is not None:
            online = population.session & 1
            since_ns, before_ns = past_sessions(parameters.sessions, keys, online)
            order = self.dht_arrays.member_of
            self.dht_arrays = with_states(
                self.dht_arrays, online[order], since_ns[order], before_ns[order]
            )
        if len(undialable):
            nodes.make_undialable(self.dht_arrays, self.dht_arrays.node_of[undialable])
        numbers: dict[str, int] = {}
        region_of = [numbers.setdefault(split_site(s)[0], len(numbers)) for s in network.regions]
        served_by = neighbours.served_by
        home = np.array([region_of[region] for region in served_by], dtype=np.int16)
        self.dht_arrays = nodes.with_records(
            self.dht_arrays,
            _record_keys(parameters, self.dht_arrays),
            np.concatenate(
                (home[population.region], np.full(parameters.capabilities, -1, np.int16))
            ),
        )
        self.askers = _own_nodes(parameters, dht, self.dht_arrays)
        """The DHT node of each validator, or -1 if lookups start at the asking agent's node."""
        directory = parameters.directory
        self.maintenance = Maintenance(
            self.dht_arrays,
            parameters.node_region,
            parameters.servers_at("shard", directory),
            work_ns(directory, dht.routing.rpc_bytes),
        )
        self.failures: list[Any] = []
        """Arrays of `nodes.FAILURE`, for the timeouts that had not ended at the last boundary."""

    def attacking_gateways(self, place: int) -> list[int]:
        """Return the validators that are an attack's nodes; none if routers or agents are nodes."""
        hosts = self._host[self._byzantine.members_of(place)]
        return list(hosts.tolist()) if self._are_gateways else []

    def drop_silent_contacts(self, boundary_ns: int) -> None:
        """Make nodes drop the contacts for which they have stopped waiting by a step boundary."""
        if self.failures:
            failures = np.concatenate(self.failures)
            is_over = failures["noticed_ns"] <= boundary_ns
            nodes.drop_contacts(self.dht_arrays, failures[is_over])
            self.failures = [] if is_over.all() else [failures[~is_over]]

    def set_liveness(self, up: NDArray[Any], members: NDArray[Any], boundary_ns: int) -> None:
        """Record at a step boundary whether each of `members` is up (1) or down (0)."""
        change_states(self.dht_arrays, self.dht_arrays.node_of[members], up, boundary_ns)

    def on_link_change(self, change: LinkChange, now_ns: int) -> None:
        """Record which hosts can reach each other, and with what delay. Loss is not recorded."""
        links = self.dht_arrays, change.sources, change.targets
        nodes.cut_off(*links, blocked=change.blocked, at_ns=now_ns)
        nodes.delay_links(*links, change.extra_delay_ns)

    def attack(self, on: Collection[int]) -> None:
        """Make the nodes of the attacks in `on` misbehave, and all other nodes behave honestly."""
        before = self.dht_arrays.bad
        self.dht_arrays = self._byzantine.apply_attacks(self.dht_arrays, on)
        if len(honest_again := np.setdiff1d(before, self.dht_arrays.bad)):
            # Their next messages put them back into the tables that have dropped them.
            dropped = self.dht_arrays.dropped
            dropped[np.isin((dropped & nodes.NODE_MASK) - 1, honest_again)] = 0
            self.failures = [f[~np.isin(f["contact"], honest_again)] for f in self.failures]


class ByzantineNodes:
    """The Byzantine nodes and the victims of each attack on the DHT.

    `ids` holds each member's id if an attack has chosen ids for its nodes, and is None otherwise.
    `candidates` has each member's region, and whether it is a server that can be dialled. Attacks
    select among those alone.
    """

    def __init__(
        self,
        p: AgentParameters,
        dht: Dht,
        members: nodes.Members,
        candidates: tuple[NDArray[Any], NDArray[np.bool_]],
        population: Population,
        streams: Chance,
    ) -> None:
        self._found = {
            place: attack for place, attack in enumerate(p.attacks) if isinstance(attack, DhtAttack)
        }
        self._agents = members.agents
        self._shift = np.uint64(64 - dht.routing.id_bits)
        self._key = streams.key(f"routing/{nodes.PURPOSES[nodes.AGENT_KEY]}")
        self.ids: U64 | None = None
        if not self._found:
            return
        ids = nodes.own_ids(dht.routing, members, streams)
        servers = np.flatnonzero(candidates[1])
        where = servers, candidates[0][servers], members.host[servers]
        self._owned = {
            place: self._select_attackers(attack.who, ids, where, streams, place)
            for place, attack in self._found.items()
        }
        self._victims = {
            place: victims_of(attack, place, population, streams)
            for place, attack in self._found.items()
            if attack.victims is not None
        }
        for place, attack in self._found.items():
            if attack.adjacent:
                self.ids = ids = self._move_near_victims(ids, place)
        self._aims = {place: self._keys(who, ids) for place, who in self._victims.items()}

    def members_of(self, place: int) -> I64:
        """Return the members that an attack controls; none if it is no attack on the DHT."""
        return self._owned[place] if place in self._found else np.zeros(0, np.int64)

    def _select_attackers(
        self,
        who: RowSelection,
        ids: U64,
        where: tuple[I64, NDArray[Any], NDArray[Any]],
        streams: Chance,
        place: int,
    ) -> I64:
        """Return the members that an attack controls. `where`: the servers, regions and hosts."""
        servers, region, host = where
        if who.near is None:
            return servers[who.rows(region, host, streams.key(f"agents/assault/{place}"))]
        near = np.array([who.near])
        order = servers[np.argsort(ids[servers] ^ self._keys(near, ids), kind="stable")]
        # When agents are nodes, the victim must not be chosen as one of its own attackers.
        others = order[order != who.near] if self._agents else order
        return np.sort(others[: who.random])

    def _keys(self, agents: I64, ids: U64) -> U64:
        """Return the keys of agents."""
        if self._agents:
            return ids[agents]
        return (mix_array(self._key, agents) >> self._shift) << self._shift

    def _move_near_victims(self, ids: U64, place: int) -> U64:
        """Return the ids after moving the attackers to the free ids next to the victims' keys."""
        victims = self._victims[place]
        taken = np.sort(ids)
        moved = ids.copy()
        given = dict[int, None]()
        if self._agents:
            self._owned[place] = np.setdiff1d(self._owned[place], victims)
        steps = [0] * len(victims)
        keys = self._keys(victims, ids).tolist()
        for turn, member in enumerate(self._owned[place].tolist()):
            victim = turn % len(victims)
            while True:
                steps[victim] += 1
                ident = keys[victim] ^ (steps[victim] << int(self._shift))
                spot = int(np.searchsorted(taken, np.uint64(ident)))
                if ident not in given and (spot == len(taken) or int(taken[spot]) != ident):
                    break
            given[ident] = None
            moved[member] = ident
        return moved

    def apply_attacks(self, dht_arrays: DhtArrays, on: Collection[int]) -> DhtArrays:
        """Return the DHT's arrays with the attacks in `on` active; untargeted ones prevail."""
        behaviour = np.zeros(len(dht_arrays.node), dtype=np.uint8)
        planted = np.zeros(len(dht_arrays.node), dtype=np.bool_)
        aims = [np.zeros(0, dtype=np.uint64)]
        planted_ppm = 0
        for place in sorted(place for place in self._found if place in on):
            attack = self._found[place]
            own = dht_arrays.node_of[self._owned[place]]
            code = attack.behaviour
            if place in self._aims:
                code |= AIMED
                aims.append(self._aims[place])
            before = behaviour[own]
            weaker = (before == HONEST) | ((before >= AIMED) & (code < AIMED))
            behaviour[own[weaker]] = code
            if attack.planted_ppm:
                planted[own] = True
                planted_ppm = max(planted_ppm, attack.planted_ppm)
        return nodes.with_behaviours(
            dht_arrays,
            behaviour,
            aims=np.concatenate(aims),
            planted=planted,
            planted_ppm=planted_ppm,
        )


def _dht_members(
    p: AgentParameters, dht: Dht, population: Population, neighbours: Neighbours
) -> nodes.Members:
    if dht.nodes == DHT_AGENTS:
        delays = np.array([access.delay_ns for access in p.access], dtype=np.int64)
        detours_ns = np.array(neighbours.detour_ns)[population.region, population.home]
        return nodes.agents(population.home, delays[population.access] + detours_ns)
    if dht.nodes == DHT_ROUTERS:
        return nodes.routers(p.gateways, p.node_region, dht.per_region)
    return nodes.gateways(p.gateways)


def _with_roles(
    dht: Dht, members: nodes.Members, population: Population, streams: Chance
) -> tuple[nodes.Members, I64]:
    """Return the members with their clients marked, and the servers that cannot be dialled.

    Those that are online at the start stand for all undialable nodes in routing tables. The others
    act as clients.
    """
    if dht.servers_ppm == PPM and not dht.undialable_ppm:
        return members, np.zeros(0, np.int64)
    count = len(members.host)
    order = np.argsort(mix_array(streams.key("routing/role"), np.arange(count)), kind="stable")
    dialable, servers = server_counts(count, dht.servers_ppm, dht.undialable_ppm)
    undialable = order[dialable:servers]
    undialable = undialable[population.session[undialable] & 1 == 1]
    is_client = np.ones(count, np.bool_)
    is_client[order[:dialable]] = is_client[undialable] = False
    return replace(members, is_client=is_client), undialable


def _record_keys(p: AgentParameters, dht_arrays: DhtArrays) -> U64:
    """Return the keys of all agents and then of all capabilities, in the order of queries' keys."""
    shift = np.uint64(64 - int(dht_arrays.constants["id_bits"][0]))

    def hashed(purpose: int, count: int) -> U64:
        return (mix_array(int(dht_arrays.draw[purpose]), np.arange(count)) >> shift) << shift

    if dht_arrays.constants["agents"][0]:
        agents = dht_arrays.node["ident"][dht_arrays.node_of]
    else:
        agents = hashed(nodes.AGENT_KEY, p.agents)
    return np.concatenate((agents, hashed(nodes.CAPABILITY_KEY, p.capabilities)))


def _own_nodes(p: AgentParameters, dht: Dht, dht_arrays: DhtArrays) -> NDArray[np.int32]:
    """Return each gateway's node: itself, a router that it hosts, else one of its region's."""
    own = np.full(len(p.node_region), -1, dtype=np.int32)
    if dht.nodes == DHT_AGENTS:
        return own
    if dht.nodes != DHT_ROUTERS:
        own[list(p.gateways)] = dht_arrays.node_of
        return own
    first: dict[int, int] = {}
    place: dict[int, int] = {}
    for region in sorted({p.node_region[gateway] for gateway in p.gateways}):
        first[region] = len(first) * dht.per_region
    for gateway in p.gateways:
        region = p.node_region[gateway]
        turn = place.get(region, 0)
        place[region] = turn + 1
        own[gateway] = dht_arrays.node_of[first[region] + turn % dht.per_region]
    return own
