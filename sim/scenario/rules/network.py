"""Checks of the network: each pair of regions has a delay, and each validator a node in a mesh."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np

from sim.inputs.cache import table_findings
from sim.scenario.geography import (
    is_stray,
    paths_between,
    peer_source,
    region_at,
    region_named,
    region_names,
)
from sim.scenario.rules.rulebook import Finding, needs
from sim.scenario.sections.chain import Consensus, NetworkSettings
from sim.scenario.sections.dissemination import Mesh
from sim.scenario.sections.validators import Validators
from sim.settings.quantities import plural
from sim.settings.spellings import folded
from sim.settings.walk import inside
from sim.world.agents.settings import Diurnal
from sim.world.network.graphs import (
    GeneratedGraph,
    GraphFile,
    LinkGraph,
    Underlay,
    nodes_named,
    read_graph,
)
from sim.world.network.latencies import LatencyTable
from sim.world.network.latency_tables import read_latencies, read_places
from sim.world.network.paths import KINDS

_DELAYS = ("network", "delays")
_MESH = ("consensus", "dissemination")


def _table_errors(network: NetworkSettings) -> Iterator[Finding]:
    """Yield the errors from reading the latency table, its places, or the underlay graph."""
    if isinstance(delays := network.delays, LatencyTable):
        yield from table_findings(_DELAYS, read_latencies, delays)
        if delays.places is not None:
            yield from table_findings((*_DELAYS, "places"), read_places, delays.places)
    elif isinstance(delays, Underlay):
        yield from table_findings(_DELAYS, read_graph, delays)


needs("network")(_table_errors)


@needs("network", "validators", maybe=("agents",))
def _pairs_have_delays(
    network: NetworkSettings, validators: Validators, agents: Any
) -> Iterator[Finding]:
    """Refuse a table or graph that lacks a node, a delay or coordinates that the run needs."""
    if not isinstance(network.delays, LatencyTable | Underlay) or any(_table_errors(network)):
        return
    names = list(
        dict.fromkeys([*validators.regions(), *(agents.placement.regions if agents else ())])
    )
    if not names or any(region_named(network, name) != name for name in names):
        return
    if strays := [name for name in names if is_stray(network, name)]:
        advice = f"place validators and agents at its nodes, such as `{region_names(network)[0]}`"
        yield (*_DELAYS, "file"), f"the graph has no node `{strays[0]}`; {advice}"
        return
    kinds = paths_between(network, names).kind
    gaps = kinds == KINDS.index("unknown")
    advice = "add it to the table, or set both coordinates in `places` or `network.regions`"
    if isinstance(network.delays, Underlay):
        advice = "the graph needs a path in each direction; keep `placement` within one component"
        if (gaps != gaps.T).any():
            advice = "the graph needs a path in each direction; add edges, or set `directed: false`"
    elif network.delays.missing == "refuse":
        gaps = (kinds > KINDS.index("mirrored")) & ~np.eye(len(names), dtype=np.bool_)
        advice = "add it to the table, or remove `missing: refuse`"
    pairs = np.argwhere(np.triu(gaps | gaps.T))
    if len(pairs):
        a, b = (names[at] for at in pairs[0])
        more = f" (and {plural(len(pairs) - 1, 'more pair')})" if len(pairs) > 1 else ""
        yield (*_DELAYS, "file"), f"no delay is known between `{a}` and `{b}`{more}; {advice}"
    for path, arrivals in inside(("agents",), agents):
        if isinstance(arrivals, Diurnal) and arrivals.clock:
            for name in agents.placement.regions:
                if region_at(network, name) is None:
                    yield (*path, "clock"), f"local time requires coordinates for `{name}`"


def _unmatched_names(graph: LinkGraph, names: Sequence[str]) -> Iterator[Finding]:
    """Yield an error if only some nodes have validators' names, since order would then decide."""
    nodes = set(graph)
    if nodes_named(graph, names) is None and {*map(folded, nodes)} & {*map(folded, names)}:
        strangers = ", ".join(f"`{name}`" for name in sorted(nodes - set(names))[:5])
        absent = ", ".join(f"`{name}`" for name in sorted(set(names) - nodes)[:5])
        text = f"some nodes are named after validators, but not {strangers}"
        yield (*_MESH, "graph", "file"), text + (f"; no node is named {absent}" if absent else "")


@needs("consensus", "validators")
def _graph_of_peers(consensus: Consensus, validators: Validators) -> Iterator[Finding]:
    """Refuse a peer graph that does not fit the validators or the dissemination settings."""
    how = consensus.dissemination
    graph = peer_source(how)
    place = (*_MESH, "graph")
    count = len(validators.regions())
    if isinstance(how, Mesh) and (how.fanout is None) == (graph is None):
        yield _MESH, "a mesh needs either `fanout` or `graph`"
    if graph is not None and consensus.fair_queueing is not None:
        yield ("consensus", "fair_queueing"), "is not supported with a peer `graph`"
    if isinstance(graph, GraphFile):
        errors = list(table_findings(place, read_graph, graph))
        yield from errors
        if not errors and (nodes := len(read_graph(graph))) != count:
            yield (
                (*place, "file"),
                f"has {nodes:,} nodes for {count:,} validators; a peer graph needs one node per "
                "validator, and a graph of the underlying network belongs in `network.delays`",
            )
        elif not errors:
            yield from _unmatched_names(read_graph(graph), validators.labels.get("name", ()))
    elif isinstance(graph, GeneratedGraph):
        if graph.degree >= count:
            yield (*place, "degree"), f"must be less than the number of validators ({count})"
        elif graph.degree % 2 and (count % 2 or graph.generator != "regular"):
            yield (*place, "degree"), "must be even, except in a regular graph of even size"
        if graph.rewired_ppm is not None and graph.generator != "small_world":
            yield (*place, "rewired"), "applies only to `small_world`"
