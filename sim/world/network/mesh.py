"""Flooding over a fixed graph of peers: when the first copy of a message reaches each node.

Arrival times are computed as shortest paths. Single hops are not simulated as events, because with
175 nodes of 50 peers each, one Tendermint block would need three million of them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeAlias

import numpy as np

from sim.world.chance import I64, begin_array, mix, proceed_array
from sim.world.network.dissemination import gossip_peers
from sim.world.network.links import PPB, LinkRule, LinkVerdict, added_ns, stopped
from sim.world.network.tables import NetworkTables

VerdictOnLink: TypeAlias = Callable[[int, int, int], LinkVerdict | None]
"""Gives the verdict of the rules for a sender, a receiver and the random bits of a message."""
UNREACHED = 1 << 61
_PAUSE_BITS: Final = 16


class PeerGraph:
    """Each of `count` nodes dials `dialled` others; a connection carries both directions."""

    def __init__(self, count: int, dialled: int, pauses_ns: Sequence[int], key: int) -> None:
        linked = np.zeros((count, count), np.bool_)
        for node in range(count):
            linked[node, gossip_peers(range(count), node, dialled, key, 0)] = True
        self._to, self._from = np.nonzero(linked | linked.T)
        self._firsts = np.searchsorted(self._to, np.arange(count))
        self._peers = np.bincount(self._from)
        self._pauses_ns = pauses_ns
        hops = np.arange(len(self._to))
        self._draws = [begin_array(mix(key, use, 1), hops) for use in range(1 + len(pauses_ns))]
        self._rule_draws = begin_array(mix(key, 0, 2), hops)
        self._judged: tuple[list[LinkRule], list[int], I64] | None = None
        """The last rules that needed no draws, the nodes' regions then, and their effect."""

    def hops_ns(
        self, tables: NetworkTables, regions: I64, message: int, copy_ns: I64, flow_ns: int
    ) -> I64:
        """Return the time that a message takes over each edge: pauses, transmission and delay.

        `copy_ns` is the time to send one copy on each node's uplink, which all its peers share.
        `flow_ns` is the time to send one copy at the rate limit of a connection.
        """
        wire, *pauses = (proceed_array(begun, message) for begun in self._draws)
        taken = tables.delay_array(regions[self._from], regions[self._to], wire)
        taken += np.maximum(copy_ns * self._peers, flow_ns)[self._from]
        for bits, most_ns in zip(pauses, self._pauses_ns, strict=True):
            taken += (bits >> np.uint64(64 - _PAUSE_BITS)).astype(np.int64) * most_ns >> _PAUSE_BITS
        return taken

    def sending_ns(self, node: int, copy_ns: I64, flow_ns: int) -> int:
        """Return the part of `hops_ns` for which one node transmits."""
        return max(int(copy_ns[node] * self._peers[node]), flow_ns)

    def ruled_ns(
        self, rules: list[LinkRule], verdict: VerdictOnLink, regions: I64, message: int
    ) -> I64 | None:
        """Return the delay that link rules add to a message on each edge; None if none is in force.

        It is UNREACHED where they drop or corrupt the message, since nobody relays it then.
        """
        sites = regions.tolist()
        if not rules:
            return None
        if self._judged is not None and self._judged[:2] == (rules, sites):
            return self._judged[2]
        draws = proceed_array(self._rule_draws, message).tolist()
        edges = zip(self._from.tolist(), self._to.tolist(), draws, strict=True)
        verdicts = [verdict(source, target, bits) for source, target, bits in edges]
        added = np.array([UNREACHED if stopped(v) else added_ns(v) for v in verdicts], np.int64)
        if all(rule.probability_ppb == PPB and not rule.jitter_ns for rule in rules):
            self._judged = rules, sites, added
        return added

    def hold_back(self, hops_ns: I64, node: int, delays_ns: Mapping[int, int]) -> None:
        """Add a delay to the edges from one node to some of its peers, up to UNREACHED."""
        for edge in np.flatnonzero(self._from == node).tolist():
            delay_ns = delays_ns.get(int(self._to[edge]), 0)
            hops_ns[edge] = min(UNREACHED, int(hops_ns[edge]) + delay_ns)

    def arrivals_ns(self, origin: int, hops_ns: I64, relaying: Sequence[bool]) -> list[int]:
        """Return the time of the fastest path to each node through relaying ones, or UNREACHED."""
        hops_ns = np.where(np.array(relaying)[self._from], hops_ns, UNREACHED)
        best = np.full(len(relaying), UNREACHED, np.int64)
        best[origin] = 0
        while True:
            relayed = np.minimum.reduceat(best[self._from] + hops_ns, self._firsts)
            if not (relayed < best).any():
                return list(best.tolist())
            best = np.minimum(best, relayed)
