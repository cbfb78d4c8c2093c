"""Trace single lookups through a scenario's DHT, request by request."""

from __future__ import annotations

import polars as pl

from sim.answers.errors import Unworkable
from sim.engine.agents.parameters import agent_model_inputs
from sim.scenario.model import Scenario
from sim.world.agents.dht_nodes import DhtNodes
from sim.world.agents.draws import keys_of
from sim.world.agents.population import draw_population
from sim.world.chance import Chance
from sim.world.routing.paths import Paths

_RINGS = ("global", "region", "zone")
_COLUMNS = {
    **dict.fromkeys(("lookup", "hop", "node", "sender", "shared_bits", "nodes"), pl.Int64),
    **dict.fromkeys(("region", "ring"), pl.String),
    "is_replica": pl.Boolean,
}


def trace_lookups(scenario: Scenario, lookups: int = 20) -> pl.DataFrame:
    """Trace lookups for random agents through a scenario's DHT, without faults or attacks.

    This uses the slow reference model, so keep the DHT to a few thousand nodes. Scenarios that
    differ only in routing get the same requesters and keys. All records are freshly published.

    Args:
        scenario: A scenario whose `agents.directory.routing` is a DHT.
        lookups: The number of lookups.

    Returns:
        For each `lookup`, one row for the requester (`hop` 0) and one per request. A row has the
        receiving `node` and its `region`, the `sender`, the `ring` being searched, the length of
        the node's common prefix with the key in bits, and whether it `is_replica`. `nodes` is the
        size of the DHT.

    Raises:
        ValueError: The scenario has no DHT.
    """
    if scenario.agents is None or scenario.agents.directory.routing.kind == "one_hop":
        raise Unworkable("the scenario has no DHT in `agents.directory.routing`")
    streams = Chance(scenario.seed, 0)
    parameters, network = agent_model_inputs(scenario, streams)
    keys = keys_of(streams)
    population = draw_population(parameters, network, keys)
    dht = DhtNodes(parameters, network, population, keys, streams).dht_arrays
    paths = Paths(dht)
    alive = list(filter(paths.up, range(len(dht.node))))
    rng = streams.stream("dht/trace")
    rows = []
    for lookup in range(lookups if alive else 0):
        source = int(rng.choice(alive))
        record = dht.record[rng.integers(parameters.agents)]
        key, home = int(record["key"]), int(record["home_region"])
        paths.route(source, key, home, 0, lookup, 0)
        replicas = [n for ring in paths.rings_of_record(home) for n in paths.targets(ring, key)]
        for hop, (sender, node, ring) in enumerate([(source, source, paths.c.inner), *paths.trail]):
            shared_bits = 64 - (paths.ids[node] ^ key).bit_length()
            numbers = lookup, hop, node, sender, shared_bits, len(dht.node)
            region = network.regions[dht.node["site"][node]]
            rows.append((*numbers, region, _RINGS[ring], node in replicas))
    return pl.DataFrame(rows, schema=_COLUMNS, orient="row")
