"""Resolve the peers and roles that the rules of an attack name, in any protocol."""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import Any

from sim.attacks.base import Coalition
from sim.attacks.rule_settings import AnyPeers, DrawnPeers, LeadingPeers, PeersByWeight
from sim.protocol.dag_rules import DagRules
from sim.protocol.units import PPM

View = tuple[int, int]
"""The epoch, or the height in a `Rules` protocol, and the view."""


def leaders_of(validator: Any, view: View, ahead: int = 0) -> Sequence[int]:
    """Return the leaders of a view, or of one that is `ahead` of it, as a validator sees them."""
    height = max(0, view[0])
    number = max(0, view[1] + ahead)
    rules = getattr(validator, "rules", None)
    if rules is None:
        return [validator.leader(number)]
    if isinstance(rules, DagRules):
        return rules.leaders_of(number)
    return [rules.leader(rules.turn(number, height))]


def has_role(validator: Any, role: str, view: View) -> bool:
    """Return whether a validator is a `leader`, a `next_leader` or a `follower` in a view."""
    leads = validator.me in leaders_of(validator, view, ahead=int(role == "next_leader"))
    return leads != (role == "follower")


class PeerSets:
    """The peers that each selection stands for. Those that never change are computed once."""

    def __init__(self, coalition: Coalition) -> None:
        self._coalition = coalition
        self._fixed: dict[tuple[int, AnyPeers], frozenset[int]] = {}

    def of(self, peers: AnyPeers, me: int, view: View) -> Container[int]:
        """Return the validators that attacker `me` selects for a message of a view."""
        coalition = self._coalition
        if isinstance(peers, LeadingPeers):
            leaders = leaders_of(coalition.cores[me], view, ahead=int(peers.leader == "next"))
            return set(range(coalition.identities)).difference(leaders) if peers.others else leaders
        if isinstance(peers, DrawnPeers):
            drawn = coalition.shuffled(coalition.others(), view[0] << 32 | view[1])
            count = len(drawn) * peers.share_ppm // PPM
            return set(drawn[count:] if peers.others else drawn[:count])
        if (me, peers) not in self._fixed:
            if isinstance(peers, PeersByWeight):
                self._fixed[me, peers] = frozenset(self._peers_by_weight(peers, me))
            else:
                self._fixed[me, peers] = frozenset(coalition.select(peers))
        return self._fixed[me, peers]

    def _peers_by_weight(self, peers: PeersByWeight, me: int) -> list[int]:
        """Return a run of honest peers within a weight share or, with `others`, all the rest."""
        coalition = self._coalition
        everybody = range(coalition.identities)
        # Under a rollout, every validator may become an attacker.
        ring = [who for who in everybody if who not in coalition.cores] or list(everybody)
        earlier = sorted(coalition.cores).index(me) if peers.distinct else 0
        for _ in range(earlier):
            count = self._count_within(ring, peers.weight_ppm)
            ring = ring[count:] + ring[:count]
        count = self._count_within(ring, peers.weight_ppm)
        return ring[count:] if peers.others else ring[:count]

    def _count_within(self, validators: list[int], weight_ppm: int) -> int:
        """Return how many of the first validators fit into a share of the weight; at least one."""
        weights = self._coalition.weights
        room = sum(weights) * weight_ppm // PPM
        for count, who in enumerate(validators):
            room -= weights[who] if who < len(weights) else 0
            if room < 0:
                return max(1, count)
        return len(validators)
