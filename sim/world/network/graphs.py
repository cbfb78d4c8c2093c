"""Graphs that a scenario names or generates, as NetworkX graphs with delays and bandwidths.

A graph of peers says who talks to whom. A graph of the underlying network gives the delay between
any two places. Both are directed, so that the two directions of a link may differ. NetworkX is
imported late, because that is slow and most scenarios do not need it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf, isnan, nan
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

import numpy as np

from sim.inputs.cache import remembered
from sim.world.network.dissemination import star_order
from sim.world.network.graph_content import STAKE_UNITS
from sim.world.network.graph_extracts import read_content
from sim.world.network.graph_settings import GeneratedGraph, GraphFile, PeerSource, Underlay
from sim.world.network.paths import KINDS, PlaceMatrix
from sim.world.network.regions import within_region

if TYPE_CHECKING:
    import networkx as nx

__all__ = [
    "STAKE_UNITS",
    "GeneratedGraph",
    "GraphFile",
    "LinkGraph",
    "PeerSource",
    "Underlay",
    "node_named",
    "nodes_named",
    "peer_graph",
    "read_graph",
    "shortest_paths",
]

LinkGraph: TypeAlias = "nx.DiGraph[Any]"


@remembered
def read_graph(source: GraphFile) -> LinkGraph:
    """Return the graph of a file, with its nodes in their natural order. Raises TableErrors.

    Edges may have `delay_ns`, `is_derived`, `bits_per_s` and `loss_ppb`, and nodes `stake`,
    `host_bits_per_s` and `host_loss_ppb`. The graph itself has `ids`, with the name of each node by
    its id, `has_direct_paths`, and `account`, which says how the file was read.
    """
    import networkx as nx

    content = read_content(source)
    graph: LinkGraph = nx.DiGraph(
        ids=content.ids, has_direct_paths=content.has_direct_paths, account=content.account
    )
    graph.add_nodes_from(content.nodes.items())
    rank = {name: at for at, name in enumerate(content.nodes)}
    pairs = sorted(content.links, key=lambda pair: (rank[pair[0]], rank[pair[1]]))
    graph.add_edges_from((*pair, content.links[pair]) for pair in pairs)
    return graph


def node_named(graph: LinkGraph, text: str) -> str | None:
    """Return the node of a file's graph that has a name, or else that id, or None."""
    return text if text in graph else graph.graph["ids"].get(text)


def nodes_named(graph: LinkGraph, names: Sequence[str]) -> list[str] | None:
    """Return the node for each name, if these are the names of all nodes, or the ids of all."""
    ids: Mapping[str, str] = graph.graph["ids"]
    if sorted(names) == sorted(graph):
        return list(names)
    return [ids[name] for name in names] if sorted(names) == sorted(ids) else None


def peer_graph(source: PeerSource, count: int, names: Sequence[str] = ()) -> LinkGraph:
    """Return the graph of `count` validators by their numbers, each with the attribute `name`.

    Nodes are matched with the validators' `names` if they have those, and otherwise in order.
    """
    import networkx as nx

    if isinstance(source, GraphFile):
        graph = read_graph(source)
        order: list[Any] = nodes_named(graph, names) or list(graph)
    else:
        graph = _generate_graph(source, count)
        order = star_order(range(count), source.seed, 0)
    numbers = {name: number for number, name in enumerate(order)}
    peers: LinkGraph = nx.DiGraph()
    for name, number in numbers.items():
        peers.add_node(number, name=name if isinstance(name, str) else str(number))
    links = ((numbers[a], numbers[b], own) for a, b, own in graph.edges.data() if a != b)
    peers.add_edges_from(sorted(links, key=lambda link: link[:2]))
    return peers


def _generate_graph(source: GeneratedGraph, count: int) -> LinkGraph:
    """Return a seeded small-world, scale-free or regular graph, with edges in both directions."""
    import networkx as nx

    graph: nx.Graph[Any]
    if source.generator == "small_world":
        rewired = 0.1 if source.rewired_ppm is None else source.rewired_ppm / 1e6
        graph = nx.watts_strogatz_graph(count, source.degree, rewired, source.seed)
    elif source.generator == "scale_free":
        graph = nx.barabasi_albert_graph(count, source.degree // 2, source.seed)
    else:
        graph = nx.random_regular_graph(source.degree, count, source.seed)
    return graph.to_directed()


class _PathMetrics(NamedTuple):
    """The delay, loss and bandwidth of a path. NaN means that none of its edges states one."""

    delay_ns: int = 0
    loss_ppb: float = nan
    bits_per_s: float = nan
    is_derived: bool = False

    def with_edge(self, edge: Mapping[str, Any]) -> _PathMetrics:
        """Return the path with one more edge."""
        return _PathMetrics(
            self.delay_ns + edge["delay_ns"],
            _combine_loss(self.loss_ppb, edge.get("loss_ppb")),
            np.fmin(self.bits_per_s, edge.get("bits_per_s", nan)),
            self.is_derived or "is_derived" in edge,
        )

    def tie_break_key(self) -> tuple[float, float]:
        """Return a key by which the best of some equally fast paths comes first."""
        narrowness = -inf if isnan(self.bits_per_s) else -self.bits_per_s
        return narrowness, 0 if isnan(self.loss_ppb) else self.loss_ppb


def _combine_loss(loss_ppb: float, more_ppb: int | None) -> float:
    """Return the joint probability of two independent losses. NaN and None mean not stated."""
    if more_ppb is None:
        return loss_ppb
    return more_ppb if isnan(loss_ppb) else loss_ppb + more_ppb - loss_ppb * more_ppb / 1e9


def shortest_paths(graph: LinkGraph, names: Sequence[str]) -> PlaceMatrix:
    """Return the paths between some nodes, with their loss and their lowest bandwidth.

    Delays have no jitter. The delay within a node is that of its loop, or else that within a
    region. A pair without a path has the kind `unknown`.
    """
    nodes = [node_named(graph, name) or name for name in names]
    values = np.full((len(_PathMetrics._fields), len(nodes), len(nodes)), nan)
    for row, start in enumerate(nodes):
        ways = _paths_from(graph, start)
        values[:, row] = np.array([ways.get(end, (nan,) * len(values)) for end in nodes]).T
    delay_ns, loss_ppb, bits_per_s, is_derived = values
    rtt_ns = np.maximum(2 * delay_ns, 2)
    kind = np.where(is_derived == 1, KINDS.index("derived"), KINDS.index("given"))
    kind[np.isnan(rtt_ns)] = KINDS.index("unknown")
    paths = PlaceMatrix(rtt_ns, rtt_ns, rtt_ns * nan, kind.astype(np.uint8), loss_ppb.round())
    return paths if np.isnan(bits_per_s).all() else replace(paths, bits_per_s=bits_per_s)


def _paths_from(graph: LinkGraph, start: str) -> dict[str, _PathMetrics]:
    """Return the metrics of the path to each reachable node, including the two hosts' losses."""
    import networkx as nx

    before, delays = nx.dijkstra_predecessor_and_distance(graph, start, weight="delay_ns")
    ways = {start: _PathMetrics()}
    for end in list(delays)[1:]:
        tied = [ways[last].with_edge(graph[last][end]) for last in before[end] if last in ways]
        ways[end] = min(tied, key=_PathMetrics.tie_break_key) if tied[1:] else tied[0]
    if graph.graph["has_direct_paths"]:
        ways |= {end: _PathMetrics().with_edge(edge) for end, edge in graph[start].items()}
    loop = graph[start].get(start, {"delay_ns": within_region().rtt_p50_ns // 2})
    ways[start] = _PathMetrics().with_edge(loop)
    for end, way in ways.items():
        for host in dict.fromkeys((start, end)):
            if lost_ppb := graph.nodes[host].get("host_loss_ppb"):
                way = way._replace(loss_ppb=_combine_loss(way.loss_ppb, lost_ppb))
        ways[end] = way
    return ways
