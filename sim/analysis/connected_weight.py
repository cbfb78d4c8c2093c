"""The voting weight that stays connected in a graph of peers when some validators are lost."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from sim.world.network.graphs import LinkGraph


def bitmap_of(validators: Iterable[int]) -> int:
    """Return a number in which the bit of each of these validators is set."""
    return sum(1 << each for each in validators)


class ConnectedWeight:
    """A graph of peers with the validators' weights. Searches ask it about many losses."""

    def __init__(self, peers: LinkGraph, weights: Sequence[int]) -> None:
        self.peers = peers
        nodes = range(len(peers))
        self.weights = [*weights, *[0] * (len(peers) - len(weights))]
        """Candidates have no weight, but they forward messages."""
        self._everyone = bitmap_of(nodes)
        self._targets = [bitmap_of(peers.successors(node)) for node in nodes]
        self._sources = [bitmap_of(peers.predecessors(node)) for node in nodes]
        self._has_one_way_links = self._targets != self._sources

    def without(self, lost: int) -> int:
        """Return the weight of the heaviest part that is left without a bitmap of validators.

        The validators of a part reach one another both ways, as those of a quorum must.
        """
        left = self._everyone & ~lost
        heaviest = 0
        while left:
            first = left & -left
            part, weight = self._reachable(first, left, self._targets)
            if self._has_one_way_links:
                part, weight = self._reachable(first, part, self._sources)
            heaviest = max(heaviest, weight)
            left &= ~part
        return heaviest

    def _reachable(self, start: int, among: int, links: Sequence[int]) -> tuple[int, int]:
        """Return the validators that `start` reaches by way of those `among`, and their weight."""
        weights = self.weights
        unvisited = among
        reached = start
        weight = 0
        while visiting := reached & unvisited:
            unvisited ^= visiting
            while visiting:
                node = visiting.bit_length() - 1
                visiting ^= 1 << node
                reached |= links[node]
                weight += weights[node]
        return reached & among, weight
