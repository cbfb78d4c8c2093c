"""The smallest set of nodes or edges of a graph without which no connected part holds a quorum.

Finding it is NP-hard. Minimum cuts between the two ends of several orders of the nodes give a cut
for any graph. For a small graph, an integer program then looks for a smaller one, and proves a
lower bound. Every cut that is returned has been checked in exact arithmetic.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate
from math import ceil
from typing import Any, TypeAlias

import networkx as nx
import numpy as np
from scipy.optimize import LinearConstraint, milp

Links: TypeAlias = "nx.Graph[int]"

_MOST_EDGES = 250
"""The most edges of a graph for which the integer program is tried."""
_MOST_BRANCHES = 300
"""The most branches that the integer program may take."""


@dataclass(frozen=True, slots=True)
class GraphCut:
    """Nodes or edges whose loss halts the chain. It is the smallest if it has `at_least` many."""

    members: tuple[Any, ...]
    at_least: int
    parts: tuple[set[int], ...]
    """The connected parts that are left, the heaviest first."""


def smallest_cut(
    graph: Links, weights: Sequence[int], quorum: int, *, of_nodes: bool
) -> GraphCut | None:
    """Return the smallest cut that is found in a graph of the nodes 0 to n - 1, or None."""

    def parts(cut: Sequence[Any]) -> list[set[int]]:
        left = graph.copy()
        (left.remove_nodes_from if of_nodes else left.remove_edges_from)(cut)
        return sorted(nx.connected_components(left), key=lambda p: -sum(weights[n] for n in p))

    def halts(cut: Sequence[Any]) -> bool:
        return all(sum(weights[node] for node in part) < quorum for part in parts(cut)[:1])

    spare = sum(weights) - quorum
    everything = list(graph if of_nodes else graph.edges)
    found = [[], everything, *_swept(graph, weights, spare, of_nodes=of_nodes)]
    best = next(filter(halts, sorted(found, key=len)), None)
    at_least = 1
    if best is None:
        return None
    if len(best) > 1 and max(len(graph), graph.size()) <= _MOST_EDGES:
        solved, bound = _solve_cut(graph, weights, quorum, of_nodes=of_nodes)
        best = solved if len(solved) < len(best) and halts(solved) else best
        # Only if a quorum is above two thirds do the parts always form two sides without one.
        at_least = max(1, bound) if 2 * spare < quorum else 1
    return GraphCut(tuple(sorted(best)), min(at_least, len(best)), tuple(parts(best)))


def _swept(graph: Links, weights: Sequence[int], spare: int, *, of_nodes: bool) -> Iterator[Any]:
    """Yield minimum cuts between the first and the last nodes, by weight and by spectral orders."""
    count = len(graph)
    adjacency = nx.to_numpy_array(graph, sorted(graph))
    vectors = np.linalg.eigh(np.diag(adjacency.sum(axis=1)) - adjacency)[1].T[1:4]
    flows: nx.DiGraph[int] = nx.DiGraph()
    # To cut nodes, each is split into an entrance and an exit, with a capacity of 1 between them.
    out = count * of_nodes
    source = -1
    sink = -2
    flows.add_edges_from([(node, node + out) for node in graph if of_nodes], capacity=1)
    arcs = [(a + out, b) for a, b in graph.to_directed().edges]
    flows.add_edges_from(arcs, capacity=count if of_nodes else 1)
    for ranks in (-np.array(weights, np.float64), *vectors.round(9)):
        order = np.argsort(ranks, kind="stable").tolist()
        for limit in (spare, spare // 2):
            first, last = (_until(each, weights, limit) for each in (order, order[::-1]))
            flows.add_nodes_from((source, sink))
            flows.add_edges_from((source, node) for node in first)
            flows.add_edges_from((n + out, sink) for n in last if of_nodes or n not in first)
            side = nx.minimum_cut(flows, source, sink)[1][0]
            flows.remove_nodes_from((source, sink))
            ends = [(node, node + out) for node in graph] if of_nodes else graph.edges
            yield [a if of_nodes else (a, b) for a, b in ends if (a in side) != (b in side)]


def _until(order: list[int], weights: Sequence[int], limit: int) -> list[int]:
    """Return the fewest first nodes of an order that weigh more than `limit`."""
    return order[: 1 + sum(held <= limit for held in accumulate(weights[n] for n in order))]


def _solve_cut(
    graph: Links, weights: Sequence[int], quorum: int, *, of_nodes: bool
) -> tuple[list[Any], int]:
    """Return the best cut into two sides without a quorum that HiGHS finds, and its lower bound."""
    # Rounding down to small numbers keeps the bound valid, and within the solver's tolerance.
    unit = 1 + sum(weights) // 10**7
    edges = list(graph.edges)
    count = len(graph)
    own = np.array([[weight // unit for weight in weights]])
    most = (quorum - 1) // unit
    one = np.eye(count)
    (a, b) = np.eye(count)[np.array(edges).T]
    if of_nodes:  # The variables say whether a node is on the first side, and on the second.
        rows = np.block([[a, b], [b, a], [one, one], [own, 0 * own], [0 * own, own]])
        limits = [1] * (2 * len(edges) + count) + [most, most]
        costs = [-1] * (2 * count)
    else:  # They say whether a node is on the first side, and whether an edge is cut.
        cut = -np.eye(len(edges))
        none = np.zeros((1, len(edges)))
        rows = np.block([[a - b, cut], [b - a, cut], [own, none], [-own, none]])
        limits = [0] * (2 * len(edges)) + [most, most - own.sum()]
        costs = [0] * count + [1] * len(edges)
    highest = np.ones(len(costs))
    highest[own.argmax()] = 0  # The sides are interchangeable.
    found = milp(
        costs,
        integrality=1,
        bounds=(0, highest),
        constraints=LinearConstraint(rows, ub=limits),
        options={"node_limit": _MOST_BRANCHES},
    )
    if found.x is None:
        return [], 0
    chosen = found.x > 0.5
    bound = ceil(found.mip_dual_bound - 1e-4)
    if of_nodes:
        return [n for n in graph if not chosen[n] and not chosen[count + n]], count + bound
    return [(u, v) for u, v in edges if chosen[u] != chosen[v]], bound
