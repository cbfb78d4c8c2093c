"""Carry consensus messages hop by hop over a peer graph.

A broadcast floods the graph, or a random mesh: each validator forwards its first intact copy to all
peers but the one that sent it. A message for one validator follows the fastest path that is open.
Every hop is an ordinary message of the transport, with the same links and the same tables.
The traffic of clients and of agents uses the same peers and paths.
"""

from __future__ import annotations

from typing import NamedTuple, Protocol

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.edge_use import EdgeUse
from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission
from sim.scenario.sections.dissemination import Dissemination, Mesh
from sim.world.chance import mix
from sim.world.network.dissemination import star_order
from sim.world.network.graphs import LinkGraph
from sim.world.network.links import LinkRule

NO_ROUTE = "no_route"
"""The reason for dropping a message to a validator that no open path leads to."""


class Flooding(NamedTuple):
    """A broadcast as one validator forwards it. All copies share the set of those `reached`."""

    peer: int
    reached: set[int]


class FloodPeers:
    """The peers of each validator, and the pauses that a message makes at each hop."""

    def __init__(self, how: Dissemination, peers: list[list[int]], key: int) -> None:
        self._peers = peers
        self._key = key
        pauses_ns = (how.poll_ns, how.flush_ns) if isinstance(how, Mesh) else ()
        self._pauses_ns = [each for each in pauses_ns if each]
        self.mean_pause_ns = sum(self._pauses_ns) // 2

    def peers_of(self, node: int) -> list[int]:
        """Return the peers to which a validator sends its broadcasts."""
        return self._peers[node]

    def pause_ns(self, source: int, to: int, number: int) -> int:
        """Return how long a message pauses on one hop. `number` selects the random lengths."""
        total_ns = 0
        for use, most_ns in enumerate(self._pauses_ns):
            total_ns += mix(self._key + use, source << 32 | to, number) % most_ns
        return total_ns

    def shuffled_peers(self, node: Node, without: int) -> list[int]:
        """Return the peers of `node`, except the peer `without`, in a random order."""
        order = star_order(self._peers[node.id], self._key, node.id << 32 | node.sequence)
        return [peer for peer in order if peer != without]


class _Routes(NamedTuple):
    """The next hops of each validator to one destination, which avoid the `closed` validators."""

    closed: list[int]
    hops: dict[int, list[int]]


def is_under_way(sent: Transmission, node: Node) -> bool:
    """Return whether a message at `node` floods the graph, or is for another validator."""
    return sent.way is not None and sent.way != node.id


class LinkConditions(Protocol):
    """What routing needs to know about the direct links. `NetworkPaths` provides it."""

    nodes: list[Node]

    def active_rules(self, now_ns: int) -> list[LinkRule]: ...

    def is_cut(self, source: int, to: int, now_ns: int) -> bool: ...

    def base_delay_ns(self, source: int, to: int) -> int: ...


class Overlay:
    """The peers of each validator, and the routes between them."""

    def __init__(
        self,
        queue: EventQueue,
        links: LinkConditions,
        how: Dissemination,
        graph: LinkGraph,
        key: int,
        flow_limit_bits_per_s: int,
    ) -> None:
        self._queue = queue
        self._links = links
        self._nodes = links.nodes
        self.graph = graph
        self.edge_use = EdgeUse(graph)
        self.floods = FloodPeers(how, [list(graph[node]) for node in graph], key)
        self._delays_ns = {(a, b): own.get("delay_ns") for a, b, own in graph.edges.data()}
        self._routes: dict[int, _Routes] = {}
        """The routes to each destination."""
        self._conditions: object = None
        """The link rules in force when `_routes` were found."""
        self._doubtful: list[Node] = []
        """The validators that were then down or attacked."""
        self._limit_flows(flow_limit_bits_per_s)

    def invalidate_routes(self) -> None:
        """Discard the cached routes, because a validator has crashed, frozen or moved."""
        self._conditions = None

    def _limit_flows(self, default_bits_per_s: int) -> None:
        """Limit the connection between two peers to the bandwidth of their edge, if it has one."""
        for a, b, own in self.graph.edges.data():
            node = self._nodes[a]
            if "bits_per_s" in own:
                if not node.uplink.flow_limits:
                    node.links[0].limit_flows([0] * len(self.graph), default_bits_per_s)
                node.uplink.flow_limits[b] = own["bits_per_s"]

    def delay_ns(self, source: int, to: int, regional_ns: int, number: int) -> int:
        """Return the delay of a hop: its pauses, and the edge's latency or else `regional_ns`.

        `number` selects the random lengths of the pauses.
        """
        own = self._delays_ns[source, to]
        delay_ns = regional_ns if own is None else max(1, own)
        return delay_ns + self.floods.pause_ns(source, to, number)

    def edge_ns(self, source: int, to: int) -> int | None:
        """Return the latency of an edge, or None if there is no edge or it states none."""
        own = self._delays_ns.get((source, to))
        return None if own is None else int(own)

    def next_hop(self, node: Node, to: int) -> int | None:
        """Return the next validator on the fastest open path to `to`, or None if there is none."""
        hops = self.routes_to(to).get(node.id)
        return hops[0] if hops else None

    def next_hops(self, to: int) -> dict[int, int]:
        """Return the result of `next_hop` for each other validator that has a path to `to`."""
        return {node: hops[0] for node, hops in self.routes_to(to).items() if hops}

    def routes_to(self, to: int) -> dict[int, list[int]]:
        """Return the next hops of each validator that has an open path to `to`, which has none.

        Routes avoid, without delay, validators that forward nothing and links that pass nothing.
        """
        now = self._queue.now_ns
        conditions = self._links.active_rules(now)
        if conditions != self._conditions:
            self._conditions = conditions
            self._routes = {}
            self._doubtful = [n for n in self._nodes if not n.is_running or n.attacked]
        closed = [node.id for node in self._doubtful if not (node.up and node.relays_to([to], now))]
        routes = self._routes.get(to)
        if routes is None or routes.closed != closed:
            routes = self._routes[to] = _Routes(closed, self._fastest_hops(to, set(closed)))
        return routes.hops

    def _fastest_hops(self, to: int, closed: set[int]) -> dict[int, list[int]]:
        """Return each validator's next hops on the fastest paths to `to` that avoid `closed`."""
        import networkx as nx

        now = self._queue.now_ns

        def backwards_ns(later: int, earlier: int, _: object) -> int | None:
            if (later != to and later in closed) or self._links.is_cut(earlier, later, now):
                return None
            return 1 + self._links.base_delay_ns(earlier, later)

        backwards = self.graph.reverse(copy=False)
        hops: dict[int, list[int]]
        hops, _ = nx.dijkstra_predecessor_and_distance(backwards, to, weight=backwards_ns)
        return hops
