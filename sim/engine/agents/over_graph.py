"""Route the traffic between the agents' gateways over a graph of peers.

The agent model knows only a direct link between two gateways. In a graph, that link stands for the
fastest open path: it is blocked if there is none, and has the latency and the link rules of all its
hops. The bytes are then assigned to the edges once per second. They do not wait there.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise, product
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import NDArray

from sim.engine.faults.link_effects import LinkEffect, Nodes, link_effects
from sim.engine.transport.edge_use import Edge
from sim.engine.transport.transport import Transport
from sim.protocol.units import SECOND_NS
from sim.world.agents.tables import DrainedTables
from sim.world.network.links import PPB, LinkRule

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_UNCHANGED = LinkEffect(blocked=False, extra_delay_ns=0, extra_loss_ppb=0)
_BLOCKED = LinkEffect(blocked=True, extra_delay_ns=0, extra_loss_ppb=0)


class GatewayPaths:
    """The open paths between all gateways, as the agent model has last been told of them."""

    def __init__(self, transport: Transport, agent_model: AgentModel, sites: Sequence[str]) -> None:
        assert transport.overlay is not None, "only a graph of peers has paths"
        self._transport = transport
        self._overlay = transport.overlay
        self._agent_model = agent_model
        self._sites = sites
        self._nodes = range(len(sites))
        self._regions = [node.region for node in transport.nodes]
        self._hops: list[dict[int, int]] = []
        """For each destination, the next hop of each validator that has a path to it."""
        self._effects: dict[Edge, LinkEffect] = {}
        self._sealed_bytes = [0] * len(sites)

    def have_changed(self) -> bool:
        """Return whether any path differs from the one that the agent model has."""
        return self._hops != self._open_hops()

    def _open_hops(self) -> list[dict[int, int]]:
        return [self._overlay.next_hops(to) for to in self._nodes]

    def _path(self, source: int, to: int) -> list[Edge]:
        """Return the edges from one validator to another; none if it has no path."""
        hops = self._hops[to]
        passed = [source]
        while passed[-1] in hops:
            passed.append(hops[passed[-1]])
        return list(pairwise(passed))

    def changes(self, rules: list[LinkRule]) -> Iterator[tuple[Nodes, dict[LinkEffect, Nodes]]]:
        """Find the open paths, and yield each sender with its changed links by their effect."""
        self._hops = self._open_hops()
        ruled: dict[Edge, LinkEffect] = {}
        for sources, effects in link_effects(rules, self._sites):
            for effect, targets in effects.items():
                ruled |= dict.fromkeys(product(sources, targets), effect)
        for source in self._nodes:
            changed: defaultdict[LinkEffect, Nodes] = defaultdict(tuple)
            for to in self._nodes:
                effect = _UNCHANGED if to == source else self._effect(source, to, ruled)
                if effect != self._effects.get((source, to), _UNCHANGED):
                    self._effects[source, to] = effect
                    changed[effect] += (to,)
            yield (source,), changed

    def _effect(self, source: int, to: int, ruled: dict[Edge, LinkEffect]) -> LinkEffect:
        """Return how a path differs from the direct link. It is never faster than that."""
        path = self._path(source, to)
        effects = [ruled[edge] for edge in path]
        if not path or any(effect.blocked for effect in effects):
            return _BLOCKED
        direct_ns = int(self._transport.tables.median_ns[self._regions[source], self._regions[to]])
        path_ns = sum(self._overlay.usual_hop_ns(*edge) for edge in path)
        delay_ns = max(0, path_ns - direct_ns) + sum(effect.extra_delay_ns for effect in effects)
        passing_ppb = PPB
        for effect in effects:
            passing_ppb = passing_ppb * (PPB - effect.extra_loss_ppb) // PPB
        return LinkEffect(blocked=False, extra_delay_ns=delay_ns, extra_loss_ppb=PPB - passing_ppb)

    def count_bytes(self, rows: DrainedTables, now_ns: int) -> None:
        """Assign the bytes of the second that ends now to the edges, by the paths that are open."""
        use = self._overlay.edge_use
        if not use.bits_per_s or not self._hops:
            return
        from_ns = (now_ns - 1) // SECOND_NS * SECOND_NS
        lanes = {"gateways": self._message_bytes(rows), "batches": self._batch_bytes()}
        for lane, by_edge in lanes.items():
            for edge, size_bytes in by_edge.items():
                use.count(edge, lane, size_bytes, from_ns, now_ns)

    def _message_bytes(self, rows: DrainedTables) -> Counter[Edge]:
        """Return the bytes of messages and of the directory on each edge."""
        by_edge = Counter[Edge]()
        between = self._bytes_between_gateways(rows)
        for source, to in np.argwhere(between).tolist():
            for edge in self._path(source, to):
                by_edge[edge] += int(between[source, to])
        return by_edge

    def _bytes_between_gateways(self, rows: DrainedTables) -> NDArray[np.float64]:
        """Estimate the bytes by [sender, receiver] from the sums of each gateway and region.

        A gateway divides what it sends among the regions as its whole region does. Within a region,
        the gateways get parts in proportion to all that they receive.
        """
        directory = self._agent_model.parameters.directory
        small = rows.records
        sizes = (
            (rows.batches, rows.batches["bytes"]),
            (rows.lookups, rows.lookups["bytes"]),
            (small, small["records"] * directory.record_bytes),
            (small, small["answers"] * directory.answer_bytes),
        )
        by_regions = np.zeros(self._transport.tables.median_ns.shape)
        for table, size_bytes in sizes:
            np.add.at(by_regions, (table["source_region"], table["destination_region"]), size_bytes)
        machines = rows.machines
        sent = np.bincount(machines["node"], machines["sent_bytes"], len(self._nodes))
        received = np.bincount(machines["node"], machines["received_bytes"], len(self._nodes))
        regions = np.array(self._regions)
        others = received * (1 - np.eye(len(regions)))
        in_region = others @ (regions[:, None] == regions)
        weights = by_regions[np.ix_(regions, regions)] * others / np.maximum(1, in_region)
        shares = weights / np.maximum(1, weights.sum(axis=1, keepdims=True))
        return np.asarray(np.rint(shares * sent[:, None]))

    def _batch_bytes(self) -> Counter[Edge]:
        """Return the bytes of transaction batches on each edge.

        A batch reaches each validator once, by the path on which it takes least time to send.
        """
        import networkx as nx

        transport = self._transport
        now_ns = transport.queue.now_ns
        rates = self._overlay.edge_use.bits_per_s

        def seconds_per_bit(a: int, b: int, _: object) -> float | None:
            if not transport.nodes[b].up or transport.links.severs(a, b, now_ns):
                return None
            return 1 / rates[a, b] if (a, b) in rates else 0

        by_edge = Counter[Edge]()
        before = self._sealed_bytes
        self._sealed_bytes = self._agent_model.sealed_bytes()
        for gateway in self._nodes:
            if size_bytes := self._sealed_bytes[gateway] - before[gateway]:
                paths = nx.single_source_dijkstra_path(
                    self._overlay.graph, gateway, weight=seconds_per_bit
                )
                last_edges = ((path[-2], to) for to, path in paths.items() if to != gateway)
                by_edge.update(dict.fromkeys(last_edges, size_bytes))
        return by_edge
