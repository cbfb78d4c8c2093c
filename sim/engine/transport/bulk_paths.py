"""Summarise `NetworkPaths` as mean delays and loss rates, for traffic that is computed in bulk."""

from __future__ import annotations

from itertools import pairwise, product
from typing import NamedTuple

import numpy as np

from sim.engine.transport.edge_use import Edge
from sim.engine.transport.paths import NetworkPaths
from sim.world.chance import I64
from sim.world.network.link_effects import UNCHANGED, LinkEffect, link_effects
from sim.world.network.links import PPB, LinkRule

_BLOCKED = LinkEffect(blocked=True, extra_delay_ns=0, extra_loss_ppb=0)


class LinkMatrices(NamedTuple):
    """The links for one kind of traffic, by [sender, receiver]."""

    regions: I64
    """The region of each validator."""
    round_trip_ns: I64
    loss_ppb: I64
    extra_ns: I64
    """The mean delay that rules add."""


def rules_for(paths: NetworkPaths, kind: str, now_ns: int) -> list[LinkRule]:
    """Return the link rules and the rules of attackers that hold for a kind of traffic now."""
    of_attackers = [] if paths.tampering is None else paths.tampering.link_rules(kind)
    return [*paths.active_rules(now_ns), *of_attackers]


class BulkLinks:
    """The direct links for one kind of traffic. They are computed anew only after a change."""

    def __init__(self, paths: NetworkPaths, kind: str) -> None:
        self._paths = paths
        self._kind = kind
        self._conditions: object = None
        self._matrices: LinkMatrices | None = None

    def matrices(self, now_ns: int) -> LinkMatrices:
        """Return the links as they are now."""
        paths = self._paths
        rules = rules_for(paths, self._kind, now_ns)
        regions = [node.region for node in paths.nodes]
        if self._matrices is None or (rules, regions) != self._conditions:
            self._conditions = (rules, regions)
            self._matrices = self._compute_matrices(rules, np.array(regions, np.int64))
        return self._matrices

    def _compute_matrices(self, rules: list[LinkRule], regions: I64) -> LinkMatrices:
        """Compute the round-trip time, loss rate and extra delay of each pair of validators."""
        tables = self._paths.tables
        median_ns = tables.median_ns[np.ix_(regions, regions)]
        loss_ppb = tables.loss_ppb[np.ix_(regions, regions)]
        extra_ns = np.zeros_like(median_ns)
        for sources, effects in link_effects(rules, self._paths.sites):
            for effect, targets in effects.items():
                pairs = np.ix_(sources, targets)
                added_ppb = PPB if effect.blocked else effect.extra_loss_ppb
                loss_ppb[pairs] += (PPB - loss_ppb[pairs]) * added_ppb // PPB
                extra_ns[pairs] = effect.extra_delay_ns
        return LinkMatrices(regions, median_ns + median_ns.T, loss_ppb, extra_ns)


class OpenRoutes:
    """The fastest open route between each pair of validators in a peer graph, at one time."""

    def __init__(self, paths: NetworkPaths) -> None:
        assert paths.overlay is not None, "only a peer graph has routes"
        self._paths = paths
        self._overlay = paths.overlay
        self.hops = [self._overlay.next_hops(node.id) for node in paths.nodes]
        """For each destination, the next hop of each validator that has a route to it."""

    def edges(self, source: int, to: int) -> list[Edge]:
        """Return the edges from one validator to another; none if it has no route."""
        hops = self.hops[to]
        passed = [source]
        while passed[-1] in hops:
            passed.append(hops[passed[-1]])
        return list(pairwise(passed))

    def effects(self, rules: list[LinkRule]) -> dict[Edge, LinkEffect]:
        """Return how each route differs from the direct link under some rules."""
        ruled: dict[Edge, LinkEffect] = {}
        for sources, effects in link_effects(rules, self._paths.sites):
            for effect, targets in effects.items():
                ruled |= dict.fromkeys(product(sources, targets), effect)
        pairs = product(range(len(self.hops)), repeat=2)
        return {(a, b): UNCHANGED if a == b else self._effect(a, b, ruled) for a, b in pairs}

    def _effect(self, source: int, to: int, ruled: dict[Edge, LinkEffect]) -> LinkEffect:
        """Return how a route differs from the direct link. It is never faster than that."""
        edges = self.edges(source, to)
        effects = [ruled[edge] for edge in edges]
        if not edges or any(effect.blocked for effect in effects):
            return _BLOCKED
        tables = self._paths.tables
        sites = self._paths.sites
        direct_ns = int(tables.median_ns[tables.index(sites[source]), tables.index(sites[to])])
        pause_ns = self._overlay.floods.mean_pause_ns
        route_ns = sum(self._paths.base_delay_ns(*edge) + pause_ns for edge in edges)
        delay_ns = max(0, route_ns - direct_ns) + sum(effect.extra_delay_ns for effect in effects)
        passing_ppb = PPB
        for effect in effects:
            passing_ppb = passing_ppb * (PPB - effect.extra_loss_ppb) // PPB
        return LinkEffect(blocked=False, extra_delay_ns=delay_ns, extra_loss_ppb=PPB - passing_ppb)
