"""The content of a graph, from its extract or its file."""

from __future__ import annotations

from typing import NamedTuple

from sim.inputs.cache import remembered
from sim.inputs.extracts import ExtractForm, Reading, extract_account
from sim.world.network.graph_content import Attributes, GraphContent
from sim.world.network.graph_settings import GraphFile


class _StoredGraph(NamedTuple):
    nodes: dict[str, Attributes]
    ids: dict[str, str]
    links: list[tuple[str, str, Attributes]]
    has_direct_paths: bool


_KEYS = ("unit", "bandwidth_unit", "measures", "directed", "snapshot", "spellings", "derive")
_EXTRACT = ExtractForm(
    "graph", _StoredGraph, ("kind", *_KEYS, "detour_micro", "unlocated", "paths")
)


def graph_reading(source: GraphFile) -> Reading:
    """Return the record of a graph file that is stored with a run's result."""
    found = read_content(source)

    def stored(_: object) -> _StoredGraph:
        links = [(*pair, {k: int(v) for k, v in own.items()}) for pair, own in found.links.items()]
        return _StoredGraph(found.nodes, found.ids, links, found.has_direct_paths)

    return _EXTRACT.reading(source, stored, is_whole=found.is_whole)


@remembered
def read_content(source: GraphFile) -> GraphContent:
    """Read a graph file into nodes and directed links with their attributes. Raises TableErrors."""
    if (stored := _EXTRACT.stored(source)) is not None:
        pairs = {(first, second): own for first, second, own in stored.links}
        account = extract_account(source)
        return GraphContent(stored.nodes, stored.ids, pairs, stored.has_direct_paths, account)
    from sim.world.network.graph_reading import parse_graph

    return parse_graph(source)
