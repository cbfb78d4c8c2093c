"""The keys with which a scenario names or generates a graph."""

from __future__ import annotations

from decimal import Decimal
from typing import Annotated, Any, Literal, TypeAlias

from sim.inputs.source import TableFile
from sim.settings.fields import ByKey, Count, Flag, Text, decimal, settings, share
from sim.world.network.latencies import BANDWIDTH_UNIT, Measures


class _Time(Text):
    """A time as a dynamic graph writes it. A number needs no quotes."""

    def parse(self, value: object) -> str:
        is_number = isinstance(value, int | float | Decimal) and not isinstance(value, bool)
        return super().parse(str(value) if is_number else value)

    def json_schema(self) -> dict[str, Any]:
        return super().json_schema() | {"type": ["string", "number"]}


@settings
class GraphFile(TableFile):
    """A graph in a file, with an optional `latency` (one way) and `bandwidth` for each edge. Its
    nodes and its edges are read as two tables, and `where` selects edges."""

    file: Annotated[str, Text(300, what="the path of a graph")]
    """Path of an edge list, or of a graph in GraphML, GML, GEXF, node-link JSON or the formats of
    SNDlib and Leios. It may be compressed. In Python, it may be a `networkx.Graph` or a data frame
    of edges. The limits are 5,000 nodes, 200,000 edges and 16 MiB of text."""
    unit: Literal["s", "ms", "us", "ns"] | None = None
    """Unit of the latencies whose value and attribute name give none."""
    bandwidth_unit: Annotated[str, BANDWIDTH_UNIT] | None = None
    """Unit of the bandwidths whose value and attribute name give none."""
    measures: Measures | None = None
    """Whether the latencies are round-trip times or one-way delays. Default: one way, unless the
    attribute is called `rtt`, `ping` or the like."""
    directed: Annotated[bool, Flag()] | None = None
    """Whether all edges are one-way (source to target) or two-way. Default: as in the file, but
    peer links are two-way even in a directed graph, except in Leios."""
    snapshot: Annotated[str, _Time(60, what="a number or a date")] | None = None
    """The time at which a dynamic graph in GEXF is read, written as in the file. Default: dynamic
    graphs are rejected."""
    spellings: Literal["merge", "keep"] | None = None
    """Whether near-identical names in an edge list, such as `Oslo` and `OSLO.`, are one node or
    several. Default: they are rejected."""
    derive: Literal["length", "coordinates"] | None = None
    """Derives missing edge latencies from the speed of light in fibre, using the edge's `length` or
    the distance between its endpoints. Default: only for an underlay network that has no latencies
    at all."""
    detour_micro: Annotated[int, decimal("1", "10")] | None = None
    """Ratio of cable length to the distance from which a latency is derived. Default: 1, which
    gives a lower bound."""
    unlocated: Literal["drop", "neighbours"] | None = None
    """How to handle a node without the coordinates needed to derive latencies: drop it with its
    edges, or place it midway between its neighbours. Default: it is rejected."""


@settings
class Underlay(GraphFile):
    """Delays from a graph of the underlying network, such as a Shadow or Topology Zoo graph. Its
    nodes are the validators' locations."""

    kind: Literal["graph"]
    paths: Literal["fastest", "direct"] | None = None
    """With `direct`, a message takes the edge between two nodes, if there is one, even if another
    path is faster. Default: `fastest`, unless a Shadow file specifies otherwise."""


@settings
class GeneratedGraph:
    """A random graph, to whose nodes the validators are assigned at random."""

    generator: Literal["small_world", "scale_free", "regular"]
    """The graph model: Watts-Strogatz, Barabasi-Albert or random regular."""
    degree: Annotated[int, Count(2, 1_000)]
    """Mean number of peers of a validator. It must be even, except in a regular graph."""
    rewired_ppm: Annotated[int, share()] | None = None
    """For `small_world`, the share of ring edges that are rewired to a random node. Default:
    10 %."""
    seed: Annotated[int, Count(0, 2**32 - 1)] = 0
    """Seed of the graph, which is the same in all replicates."""


PeerSource: TypeAlias = Annotated[GraphFile | GeneratedGraph, ByKey("a graph")]
