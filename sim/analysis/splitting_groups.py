"""Find the groups whose joint loss leaves the least weight connected in a graph of peers.

Without a graph, the worst loss of k groups is that of the k heaviest. With one, a small group may
hold the only bridge, so all combinations are examined, from the single groups upwards. Where they
are too many, a few likely ones are examined instead, and the answer is an upper bound.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property, reduce
from itertools import combinations
from math import comb
from operator import or_
from typing import TypeAlias

from sim.analysis.concentration import Group, Grouping
from sim.analysis.connected_weight import ConnectedWeight, bitmap_of

MOST_GROUPS = 16
"""With up to so many groups, every combination is examined."""
_MOST_COMBINATIONS = 2**MOST_GROUPS
"""With more groups, the smaller combinations are examined for as long as they are so few."""

Ranks: TypeAlias = tuple[int, ...]
"""Some groups of a grouping, each by its rank. The heaviest group has the rank 0."""


class SplittingSearch:
    """The search on one graph of peers, for any grouping of its validators."""

    def __init__(self, graph: ConnectedWeight, quorum: int) -> None:
        self._graph = graph
        self._quorum = quorum

    def examined(self, grouping: Grouping) -> Grouping:
        """Return a grouping with the worst losses on this graph, up to the first that halts."""
        members = [bitmap_of(group.validators) for group in grouping.groups]
        worst: list[Ranks] = [()]
        combinations_seen = 0
        examined_up_to = 0
        while not self._halts(members, worst[-1]) and len(worst[-1]) < len(members):
            count = len(worst)
            heaviest = tuple(range(count))
            combinations_seen += comb(len(members), count)
            if self._halts(members, heaviest):
                worst.append(heaviest)
                continue
            if combinations_seen <= _MOST_COMBINATIONS:
                candidates: Iterator[Ranks] = combinations(range(len(members)), count)
                examined_up_to = count
            else:
                candidates = self._likely(members, worst[-1])
            worst.append(min(candidates, key=lambda ranks: self._weight_left(members, ranks)))
        losses = tuple(tuple(grouping.groups[rank] for rank in ranks) for ranks in worst)
        halting = losses[-1] if self._halts(members, worst[-1]) else ()
        at_least = examined_up_to + 1 if len(halting) > examined_up_to + 1 else None
        found = replace(grouping, halting=halting, worst_losses=losses, at_least=at_least)
        return (
            replace(found, bridges=self._bridges(grouping, members)) if len(halting) == 1 else found
        )

    def _bridges(self, grouping: Grouping, members: list[int]) -> tuple[Group, ...]:
        """Return the groups that are too light to halt the chain, and yet halt it."""
        spare = sum(self._graph.weights) - self._quorum
        light = (rank for rank, group in enumerate(grouping.groups) if group.weight <= spare)
        return tuple(grouping.groups[rank] for rank in light if self._halts(members, (rank,)))

    def _weight_left(self, members: list[int], ranks: Ranks) -> int:
        return self._graph.without(reduce(or_, (members[rank] for rank in ranks), 0))

    def _halts(self, members: list[int], ranks: Ranks) -> bool:
        return self._weight_left(members, ranks) < self._quorum

    def _likely(self, members: list[int], smaller: Ranks) -> Iterator[Ranks]:
        """Yield a few losses that have one group more than the worst `smaller` one."""
        count = len(smaller) + 1
        yield tuple(range(count))
        further = min(set(range(count)).difference(smaller))
        yield tuple(sorted((*smaller, further)))
        of_the_cut = tuple(rank for rank, own in enumerate(members) if own & self._smallest_cut)
        if len(of_the_cut) == count:
            yield of_the_cut

    @cached_property
    def _smallest_cut(self) -> int:
        """The fewest validators that are found to halt the chain, as a bitmap."""
        import networkx as nx

        from sim.analysis.cuts import smallest_cut

        links = nx.empty_graph(len(self._graph.peers))
        links.add_edges_from((a, b) for a, b in self._graph.peers.edges if a != b)
        cut = smallest_cut(links, self._graph.weights, self._quorum, of_nodes=True)
        return 0 if cut is None else bitmap_of(cut.members)
