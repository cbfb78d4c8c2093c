"""Derive the agent model's parameters from a scenario.

This module determines the regions, gateways, shards and zones, and how links are divided. The
settings of the section `agents` are passed on, capped to what the gateways allow.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from sim.engine.availability.stated import certificate_costs
from sim.engine.genesis import Census, census_of, validator_regions
from sim.engine.stations.servers import GATEWAY_STATIONS, Servers
from sim.protocol.units import PPM
from sim.scenario import geography
from sim.scenario.hardware import Hardware, hardware_of, lane_bits_per_s
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import longitude_udeg
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.recording import Record
from sim.world.agents import directory_settings, kinds
from sim.world.agents import parameters as model
from sim.world.agents.directory_settings import DEFAULT_ALPHA
from sim.world.agents.kinds import MESSAGE
from sim.world.agents.settings import Agents, AlwaysOn, Direct, Uniform
from sim.world.chance import Chance
from sim.world.crypto.costs import CostModel, load_costs
from sim.world.crypto.suites import SIGNATURE_BYTES
from sim.world.network.regions import known_regions, spread_over_zones
from sim.world.network.tables import NetworkTables
from sim.world.routing.parameters import (
    HIERARCHICAL,
    ITERATIVE,
    KADEMLIA,
    RECURSIVE,
    RoutingParameters,
)

_FAULT_TOLERANT_QUORUM = 3
"""The fewest replicas of which a majority survives a crash."""


def region_names(scenario: Scenario) -> tuple[str, ...]:
    """Return every region that validators or agents live in, in first-seen order."""
    names = validator_regions(scenario)
    if scenario.agents is not None:
        names += scenario.agents.placement.regions
    return tuple(dict.fromkeys(names))


def network_tables(scenario: Scenario) -> NetworkTables:
    """Build the tables of delay and loss between the regions of `region_names`."""
    return geography.network_tables(scenario.network, region_names(scenario))


def agent_parameters(
    scenario: Scenario,
    tables: NetworkTables,
    census: Census,
    costs: CostModel,
    attacks: tuple[model.AttackParameters, ...] = (),
    strangers: tuple[int, ...] = (),
) -> model.AgentParameters | None:
    """Return the agent model's parameters, if any. Only gateways among `strangers` get batches."""
    if (agents := scenario.agents) is None:
        return None
    gateways = _gateway_nodes(scenario, agents, census)
    agents = _fitted_to(agents, gateways, census)
    network = scenario.network
    hardware = hardware_of(network, scenario.validators)
    straight, spread, relay = _lanes(network, agents, hardware)
    certificates = certificate_costs(scenario, costs)
    return model.AgentParameters(
        placement=_agents_by_region(agents, tables),
        node_region=tuple(tables.index(region) for region in census.regions),
        sites=tables.regions,
        node_zone=_node_zones(census),
        node_weight=(*census.weights, *[0] * (len(census.regions) - len(census.weights))),
        gateways=gateways,
        traffic=_traffic(agents),
        access=agents.access,
        ingress=agents.ingress.station(),
        verify_ns=_verify_ns(agents, costs),
        egress=agents.egress,
        working_servers=_servers_by_station(scenario, len(census.regions)),
        uplink=model.Link(bits_per_s=straight),
        downlink=model.Link(bits_per_s=straight),
        relay=relay,
        directory=agents.directory,
        shards=_shards(agents.directory.shards, gateways, census),
        dht=_dht_parameters(agents.directory, gateways, census),
        batch=agents.batch,
        dissemination=model.Dissemination(
            batch=agents.transaction_batch,
            uplink_bps=spread,
            downlink_bps=spread,
            verify_ns=costs.verify_ns,
            workers=_collapse(tuple(each.agent_workers for each in hardware)),
            added_bytes=certificates.per_copy_bytes,
            added_ns=certificates.per_copy_ns,
            fanout=agents.transaction_fanout or 0,
            relays=agents.transaction_relays,
            zones=_node_zones(census) if agents.has_zone_relays else (),
            is_in_turn=network.sending in ("in_turn", "by_stake"),
            strangers=tuple(node for node in strangers if node not in gateways),
        ),
        retries=agents.retries,
        store=agents.store,
        sessions=None if isinstance(agents.sessions, AlwaysOn) else agents.sessions,
        failover=agents.failover,
        failover_regions=_failover_regions(agents, tables),
        registration_bytes=registration_bytes(agents),
        admission=agents.admission,
        capabilities=agents.capabilities,
        deadline_ns=scenario.deadline_ns,
        duration_ns=scenario.duration_ns,
        flow_bits_per_s=network.flow_limit_bits_per_s,
        window_bytes=network.connections.windows_between(tables) if network.connections else (),
        most_bits_per_s=_most_bits_per_s(network, hardware),
        metered=network.lanes == "shared",
        sample_ppm=_sample_ppm(scenario.record),
        attacks=attacks,
        longitudes_udeg=tuple(longitude_udeg(scenario, region) for region in tables.regions),
    )


def _fitted_to(agents: Agents, gateways: tuple[int, ...], census: Census) -> Agents:
    """Cap the replicas at the number of hosts. With only one gateway, agents never move."""
    directory = agents.directory
    hosts = len(gateways)
    match getattr(directory.routing, "nodes", None):
        case directory_settings.RouterNodes(per_region=routers):
            hosts = routers * len({census.regions[gateway] for gateway in gateways})
        case directory_settings.AgentNodes():
            hosts = agents.count
    if directory.replicas == 1 or hosts < min(directory.replicas, _FAULT_TOLERANT_QUORUM):
        directory = replace(directory, writes="one")
    directory = replace(directory, replicas=min(directory.replicas, hosts))
    if len(gateways) == 1:
        return replace(agents, directory=replace(directory, re_home=False), failover=None)
    return replace(agents, directory=directory)


def _verify_ns(agents: Agents, costs: CostModel) -> tuple[int, ...]:
    """Return the time that ingress spends on a signature, by kind. A stated time includes it."""
    signed = [kinds.REGISTRATION, kinds.RENEWAL]
    if agents.workload.messages and agents.workload.messages.signature_bytes:
        signed.append(MESSAGE)
    verify_ns = costs.verify_ns if agents.ingress.service_ns is None else 0
    return tuple(verify_ns * (kind in signed) for kind in range(len(kinds.KINDS)))


def _servers_by_station(scenario: Scenario, nodes: int) -> tuple[tuple[str, model.PerNode], ...]:
    """Return (station class, servers per node) pairs for the gateways' agent lane."""
    servers = Servers(scenario)
    return tuple(
        (station, _collapse(tuple(servers.at(station, "agents", node) for node in range(nodes))))
        for station in GATEWAY_STATIONS
    )


def _failover_regions(agents: Agents, tables: NetworkTables) -> tuple[int, ...] | None:
    """Return the indices of the regions that agents fail over to, or None if none are listed."""
    if agents.failover is None or agents.failover.regions is None:
        return None
    return tuple(map(tables.index, agents.failover.regions))


def _agents_by_region(agents: Agents, tables: NetworkTables) -> tuple[int, ...]:
    """Return the number of agents in each region, by region index."""
    by_region = [0] * len(tables.regions)
    amounts = agents.placement.counts(agents.count)
    for region, amount in zip(agents.placement.regions, amounts, strict=True):
        by_region[tables.index(region)] += amount
    return tuple(by_region)


def _gateway_nodes(scenario: Scenario, agents: Agents, census: Census) -> tuple[int, ...]:
    """Return the ids of the validators that serve as gateways: all of them by default."""
    if agents.gateways is None:
        return tuple(range(scenario.validators.count))
    return census.select(agents.gateways, "agents/gateways")


def _node_zones(census: Census) -> tuple[int, ...]:
    zones = spread_over_zones(census.regions)
    return tuple(map(zones.index, zones))


def registration_bytes(agents: Agents) -> int:
    """Return the size of a registration, even if the workload has no registrations."""
    flow = agents.workload.registrations
    return directory_settings.RECORD_BYTES if flow is None else flow.size_bytes


def shard_hosts(scenario: Scenario, census: Census) -> tuple[int, ...]:
    """Return the first host of each shard of the agents' directory."""
    assert scenario.agents is not None
    gateways = _gateway_nodes(scenario, scenario.agents, census)
    return _shards(scenario.agents.directory.shards, gateways, census)


def _sample_ppm(record: Record) -> int:
    """Return the share of messages whose exact times are recorded in any part of the run."""
    window = record.window
    exact = record.detail == "messages" or (window is not None and window.detail == "messages")
    return record.sample_ppm if exact else 0


def _lanes(
    network: NetworkSettings, agents: Agents, hardware: tuple[Hardware, ...]
) -> tuple[model.PerNode, model.PerNode, model.RelayParameters | None]:
    """Divide the agents' share of each link between messages, transaction batches and relays."""
    hop = agents.next_hop
    rates = [lane_bits_per_s(network, agents, each.bandwidth_bits_per_s) for each in hardware]
    lanes = (tuple(own[lane] for own in rates) for lane in ("agents", "batches", "relay"))
    straight, spread, onward = map(_collapse, lanes)
    if isinstance(hop, Direct):
        return straight, spread, None
    link = model.Link(bits_per_s=onward)
    return straight, spread, model.RelayParameters(station=hop, uplink=link, downlink=link)


def _most_bits_per_s(network: NetworkSettings, hardware: tuple[Hardware, ...]) -> int:
    """Return the largest share of any link that agents have, with what they may borrow."""
    share_ppm = PPM if network.lanes == "shared" else PPM - network.consensus_share_ppm
    return max(each.bandwidth_bits_per_s for each in hardware) * share_ppm // PPM


def _collapse(values: tuple[int, ...]) -> model.PerNode:
    """Return the value that all nodes share or, if they differ, the value of each."""
    return values[0] if len(set(values)) == 1 else values


def _dht_parameters(
    directory: directory_settings.Directory, gateways: tuple[int, ...], census: Census
) -> model.Dht | None:
    """Return the parameters of the directory's DHT, or None for one-hop routing."""
    asked = directory.routing
    if isinstance(asked, directory_settings.OneHop):
        return None
    kind = HIERARCHICAL if isinstance(asked, directory_settings.Hierarchical) else KADEMLIA
    nodes = model.DHT_GATEWAYS
    sizes = {}
    if isinstance(asked.nodes, directory_settings.RouterNodes):
        nodes = model.DHT_ROUTERS
        sizes = {"per_region": asked.nodes.per_region}
    elif isinstance(asked.nodes, directory_settings.AgentNodes):
        nodes = model.DHT_AGENTS
        sizes = {"servers_ppm": asked.nodes.share_ppm, "undialable_ppm": asked.nodes.undialable_ppm}
    routing = RoutingParameters(
        kind=kind,
        style=ITERATIVE if asked.style == "iterative" else RECURSIVE,
        k=asked.k,
        b=asked.b,
        id_bits=asked.id_bits,
        alpha=asked.alpha or DEFAULT_ALPHA,
        disjoint_paths=asked.disjoint_paths,
        proximity=asked.proximity,
        rpc_timeout_ns=asked.rpc_timeout_ns,
        rpc_bytes=asked.rpc_size_bytes,
        contact_bytes=asked.contact_size_bytes,
        refresh_ns=asked.refresh_ns,
        replicate_ns=asked.replicate_ns,
        republish_ns=asked.republish_ns,
        expiry_ns=asked.expiry_ns or 0,
        replicas_per_region=directory.replicas_per_region,
        deadline_ns=directory.timeout_ns,
    )
    zones = _zones(gateways, census) if kind == HIERARCHICAL else ()
    return model.Dht(routing=routing, nodes=nodes, zones=zones, **sizes)


def _zones(gateways: tuple[int, ...], census: Census) -> tuple[int, ...]:
    """Return each node's zone. A region's gateways fill its zones in turn; others use the first.

    Zones are numbered across all regions, in the order of the nodes. A user-defined region has one
    zone.
    """
    known = known_regions()
    turns = dict.fromkeys(census.regions, 0)
    number: dict[tuple[str, int], int] = {}
    zones = []
    for node, name in enumerate(census.regions):
        place = 0
        if node in gateways:
            place = turns[name] % (known[name].zones if name in known else 1)
            turns[name] += 1
        zones.append(number.setdefault((name, place), len(number)))
    return tuple(zones)


def _shards(wanted: int | None, gateways: tuple[int, ...], census: Census) -> tuple[int, ...]:
    """Return the shards' hosts: all gateways, or `wanted` of them from each region in turn."""
    if wanted is None or wanted >= len(gateways):
        return gateways
    by_region: dict[str, list[int]] = {}
    for gateway in gateways:
        by_region.setdefault(census.regions[gateway], []).append(gateway)
    chosen: list[int] = []
    while len(chosen) < wanted:
        for hosts in by_region.values():
            if hosts and len(chosen) < wanted:
                chosen.append(hosts.pop(0))
    return tuple(sorted(chosen))


def _traffic(agents: Agents) -> tuple[model.Traffic, ...]:
    """Return the kinds of the workload in the order in which their arrivals are drawn."""
    load = agents.workload
    compression = agents.compression
    flows: dict[int, Any] = {
        MESSAGE: load.messages,
        kinds.TRANSACTION: load.transactions,
        kinds.LOOKUP_ID: load.lookups.by_id,
        kinds.LOOKUP_CAPABILITY: load.lookups.by_capability,
        kinds.REGISTRATION: load.registrations,
        kinds.RENEWAL: load.renewals,
    }
    ratios = {MESSAGE: compression.messages_ppm, kinds.TRANSACTION: compression.transactions_ppm}
    signatures = {kinds.TRANSACTION: SIGNATURE_BYTES}
    return tuple(
        model.Traffic(
            kind=kind,
            arrivals=flow.arrivals,
            size_bytes=flow.size_bytes,
            size_spread_bytes=getattr(flow, "size_spread_bytes", 0),
            signature_bytes=getattr(flow, "signature_bytes", signatures.get(kind, 0)),
            ratio_ppm=ratios.get(kind, PPM),
            destinations=getattr(flow, "destinations", Uniform()),
        )
        for kind, flow in flows.items()
        if flow is not None
    )


def agent_model_inputs(
    scenario: Scenario, streams: Chance
) -> tuple[model.AgentParameters, NetworkTables]:
    """Return the agent model's parameters and link delays, for use without a complete run."""
    tables = network_tables(scenario)
    census = census_of(scenario, streams)
    costs = load_costs(scenario.crypto.costs, scenario.crypto.suite)
    parameters = agent_parameters(scenario, tables, census, costs)
    assert parameters is not None
    return parameters, tables
