"""The regions that a scenario may name, the delays between them, and the graph of peers.

A region is built in, defined in `network.regions`, a place of the table of latencies, a node of the
underlying network, or a point that its name locates. Functions here raise TableErrors for a bad
table or graph unless they say otherwise.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache

import numpy as np

from sim.inputs.cache import remembered
from sim.inputs.errors import TableErrors
from sim.scenario.sections.chain import Coordinates, NetworkSettings
from sim.scenario.sections.dissemination import Coded, Dissemination, Mesh
from sim.scenario.sections.protocols import Constant, Normal, Regional
from sim.scenario.sections.validators import Validators
from sim.settings.spellings import folded
from sim.world.network.dissemination import star_order
from sim.world.network.graphs import (
    LinkGraph,
    PeerSource,
    Underlay,
    node_named,
    peer_graph,
    read_graph,
    shortest_paths,
)
from sim.world.network.latencies import LatencyTable, place_name
from sim.world.network.latency_tables import filled_paths, locate_place, read_latencies
from sim.world.network.paths import KINDS, PlaceMatrix, built_in
from sim.world.network.regions import Region, custom_region, known_regions, point_of
from sim.world.network.tables import NetworkTables, tables_of, uniform_tables


def region_names(network: NetworkSettings) -> tuple[str, ...]:
    """Return the table's places, the scenario's own regions and the built-in ones. Never raises."""
    if isinstance(network.delays, Underlay):
        with suppress(TableErrors):
            return tuple(read_graph(network.delays))
    return tuple(dict.fromkeys((*_table_places(network), *network.regions, *known_regions())))


def region_named(network: NetworkSettings, text: str) -> str | None:
    """Return the region that a text names in any spelling, or None. Never raises.

    A city stands for the first built-in commercial region in it. If the table of latencies cannot
    be read, every text is taken for a region, so that only the table's own errors are reported.
    """
    if text in network.regions or text in known_regions() or point_of(text):
        return text
    if isinstance(network.delays, Underlay):
        try:
            nodes = read_graph(network.delays)
        except TableErrors:
            return text
        spelled = (name for name in nodes if folded(name) == folded(place_name(text)))
        return text if node_named(nodes, text) else next(spelled, None)
    if isinstance(network.delays, LatencyTable):
        try:
            table = read_latencies(network.delays)
        except TableErrors:
            return text
        if (row := table.row(text)) >= 0:
            return table.names[row]
    if (name := place_name(text)) in known_regions():
        return name
    own = (name for name in network.regions if folded(name) == folded(text))
    return next(own, None) or _cities().get(folded(text))


def is_stray(network: NetworkSettings, name: str) -> bool:
    """Return whether there is an underlying network, and no node of it has this name or id."""
    delays = network.delays
    return isinstance(delays, Underlay) and node_named(read_graph(delays), name) is None


def region_at(network: NetworkSettings | _Links, name: str) -> Region | None:
    """Return a region with its coordinates, or None if it has none."""
    if known := known_regions().get(name):
        return known
    if own := network.regions.get(name):
        return custom_region(name, own.latitude_microdegrees, own.longitude_microdegrees)
    delays = network.delays
    return point_of(name) or (
        locate_place(delays, name) if isinstance(delays, LatencyTable) else None
    )


def paths_between(network: NetworkSettings, names: Sequence[str]) -> PlaceMatrix:
    """Return the RTTs between regions, if they depend on the regions. Do not change the result."""
    assert isinstance(network.delays, Regional | LatencyTable | Underlay)
    return _paths(_Links(network.delays, network.regions, tuple(names)))


def network_tables(network: NetworkSettings, names: Sequence[str]) -> NetworkTables:
    """Return the delays and losses between regions, in the order given."""
    delays = network.delays
    loss_ppb = network.loss_ppb
    if isinstance(delays, Constant):
        return uniform_tables(names, delay_ns=delays.delay_ns, loss_ppb=loss_ppb)
    if isinstance(delays, Normal):
        mean_ns = delays.mean_ns
        deviation_ns = delays.deviation_ns
        return uniform_tables(names, delay_ns=mean_ns, deviation_ns=deviation_ns, loss_ppb=loss_ppb)
    return tables_of(names, paths_between(network, names), loss_ppb)


def peer_source(how: Dissemination) -> PeerSource | None:
    """Return the file or the generator of the graph of peers, or None if there is no such graph."""
    return how.graph if isinstance(how, Mesh | Coded) else None


def peers_of(how: Dissemination, validators: Validators, newcomers: int = 0) -> LinkGraph | None:
    """Return the graph of peers by the validators' numbers, or None if the scenario has none.

    The last `newcomers` of the validators are identities that an attack has added. Each connects to
    random nodes of the scenario's graph, whose own edges stay as they are.
    """
    if (source := peer_source(how)) is None:
        return None
    count = len(validators.regions()) - newcomers
    peers = peer_graph(source, count, validators.labels.get("name", ()))
    degree = newcomers_degree(peers)
    for newcomer in range(count, count + newcomers):
        peers.add_node(newcomer, name=str(newcomer))
        for peer in sorted(star_order(range(count), 0, newcomer)[:degree]):
            peers.add_edge(newcomer, peer)
            peers.add_edge(peer, newcomer)
    return peers


def parts_of(peers: LinkGraph) -> list[list[int]]:
    """Return the groups of validators that reach one another both ways, the largest first."""
    import networkx as nx

    parts = sorted(map(sorted, nx.strongly_connected_components(peers)))
    return sorted(parts, key=len, reverse=True)


def newcomers_degree(peers: LinkGraph) -> int:
    """Return to how many nodes of a graph a newcomer connects: their mean degree, rounded up."""
    return max(1, -(-peers.number_of_edges() // len(peers)))


def mean_round_trip_ns(network: NetworkSettings, homes: Sequence[str]) -> float:
    """Return the mean RTT between two nodes, given the region of each node."""
    delays = network.delays
    if isinstance(delays, Constant | Normal):
        return 2 * (delays.mean_ns if isinstance(delays, Normal) else delays.delay_ns)
    counts = Counter(homes)
    shares = np.array(list(counts.values())) / len(homes)
    return float(shares @ paths_between(network, list(counts)).p50_ns @ shares)


def longest_round_trip_ns(network: NetworkSettings, homes: Sequence[str]) -> float:
    """Return the longest median RTT between two nodes, given the region of each node."""
    if isinstance(network.delays, Constant | Normal):
        return mean_round_trip_ns(network, homes)
    return float(paths_between(network, list(dict.fromkeys(homes))).p50_ns.max())


def links_by_kind(network: NetworkSettings, homes: Sequence[str]) -> dict[str, float]:
    """Return the share of the links between nodes whose RTT is of each kind, largest first."""
    if isinstance(network.delays, Constant | Normal) or len(homes) < 2:
        return {}
    counts = Counter(homes)
    nodes = np.array(list(counts.values()))
    links = np.outer(nodes, nodes) - np.diag(nodes)
    sums = np.bincount(paths_between(network, list(counts)).kind.ravel(), links.ravel())
    return {KINDS[i]: sums[i] / links.sum() for i in np.argsort(-sums, kind="stable") if sums[i]}


@dataclass(frozen=True, slots=True)
class _Links:
    """The settings on which the paths between some regions depend."""

    delays: Regional | LatencyTable | Underlay
    regions: Mapping[str, Coordinates]
    names: tuple[str, ...]


@remembered
def _paths(links: _Links) -> PlaceMatrix:
    """Return the RTTs between regions from built-in data, an underlay graph or a user's table."""
    if isinstance(links.delays, Regional):
        return built_in([region_at(links, name) for name in links.names], links.delays.edition)
    if isinstance(links.delays, Underlay):
        return shortest_paths(read_graph(links.delays), links.names)
    table = read_latencies(links.delays)
    places = {name: region_at(links, name) for name in (*links.names, *table.names)}
    return filled_paths(table, links.names, places)


def _table_places(network: NetworkSettings) -> tuple[str, ...]:
    """Return the place names in the latency table; none if it is absent or unreadable."""
    if isinstance(network.delays, LatencyTable):
        with suppress(TableErrors):
            return read_latencies(network.delays).names
    return ()


@cache
def _cities() -> Mapping[str, str]:
    """Return the first commercial region of each city, with and without the city's suffix."""
    found: dict[str, str] = {}
    for region in known_regions().values():
        first, _, state = region.city.removesuffix(" am Main").rpartition(" ")
        short = first if state.isupper() else f"{first} {state}"
        for city in () if region.government else (region.city, short):
            found.setdefault(folded(city), region.name)
    return found


def placed_regions(validators: Validators) -> dict[str, int]:
    """Return the number of genesis validators in each region that has any, over all its zones."""
    return Counter(genesis_regions(validators))


def genesis_regions(validators: Validators) -> list[str]:
    """Return the region of each genesis validator, without its zone."""
    return [site.partition("/")[0] for site in validators.placement.each(validators.count)]
