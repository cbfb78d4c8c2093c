"""How many gateways and DHT nodes a scenario has, before any of them is selected."""

from __future__ import annotations

from typing import Any

from sim.protocol.units import PPM
from sim.settings.selection import ByCount, ByStake, ByWeight, CountShare, Ids, InRegion, Random
from sim.world.agents.directory_settings import AgentNodes, RouterNodes


def gateways_and_regions(agents: Any, validators: Any) -> tuple[int, int]:
    """Return how many gateways there are, and the most regions that they can lie in."""
    most, places = _gateway_places(agents, validators)
    return min(most, len(places)), min(most, len(dict.fromkeys(places)))


def _gateway_places(agents: Any, validators: Any) -> tuple[int, list[str]]:
    """Return the most gateways that are selected, and the region of each possible gateway."""
    places = list(validators.placement.each(validators.count))
    chosen = agents.gateways
    most = validators.count
    match chosen:
        case Ids(ids=ids):
            places = [places[i] for i in ids if i < len(places)]
        case InRegion(region=region):
            places = [place for place in places if place == region]
        case Random(random=most) | ByCount(count=most):
            pass
        case ByStake(by_stake=most) | ByWeight(by_weight=most):
            pass
        case CountShare(share_ppm=share_ppm):
            most = max(1, most * share_ppm // PPM)
    return most, places


def dht_nodes(agents: Any, validators: Any) -> int:
    """Return how many nodes the directory's DHT has, at most."""
    gateways, regions = gateways_and_regions(agents, validators)
    who = agents.directory.routing.nodes
    if isinstance(who, AgentNodes):
        return int(agents.count)
    return regions * who.per_region if isinstance(who, RouterNodes) else gateways
