"""Trace single lookups through a scenario's DHT, request by request."""

from __future__ import annotations

from typing import Any

import numpy as np
import polars as pl

from sim.answers.errors import Unworkable
from sim.engine.agents.parameters import agent_model_inputs
from sim.scenario.model import Scenario
from sim.world.agents.dht_nodes import DhtNodes
from sim.world.agents.draws import keys_of
from sim.world.agents.population import draw_population
from sim.world.chance import Chance
from sim.world.kernels.compiler import interpreted
from sim.world.kernels.shared import records
from sim.world.routing.kernels.lookups import route
from sim.world.routing.kernels.records import is_replica
from sim.world.routing.nodes import LOOKUP, DhtArrays, with_trail

_RINGS = ("global", "region", "zone")
_COLUMNS = {
    **dict.fromkeys(("lookup", "hop", "node", "sender", "shared_bits", "nodes"), pl.Int64),
    **dict.fromkeys(("region", "ring"), pl.String),
    "is_replica": pl.Boolean,
}


class _FastRow(np.void):  # type: ignore[misc]  # np.record does the same.
    """A row with its fields as attributes, like `np.record`, which looks them up in Python."""

    __getattr__: Any = np.void.__getitem__
    __setattr__: Any = np.void.__setitem__


def _with_fast_rows(dht: DhtArrays) -> DhtArrays:
    """Return a view of a DHT on which interpreted lookups run twice as fast."""
    tables: dict[str, Any] = {
        name: rows.view(np.dtype((_FastRow, rows.dtype)), np.ndarray)
        for name, rows in dht._asdict().items()
        if isinstance(rows, np.recarray)
    }
    return dht._replace(**tables)


def trace_lookups(scenario: Scenario, lookups: int = 20) -> pl.DataFrame:
    """Trace lookups for random agents through a scenario's DHT, without faults or attacks.

    Scenarios that differ only in routing get the same requesters and keys. All records are freshly
    published.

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
    rng = streams.stream("dht/trace")
    rows = []
    # A few lookups take less time than compiling the kernels would.
    with interpreted():
        nodes = DhtNodes(parameters, network, population, keys, streams)
        dht = _with_fast_rows(with_trail(nodes.dht_arrays))
        alive = np.flatnonzero(dht.node["up"])
        found = records(np.zeros(1, dtype=LOOKUP))
        for lookup in range(lookups if len(alive) else 0):
            source = int(rng.choice(alive))
            record = dht.record[rng.integers(parameters.agents)]
            dht.running["traced"] = 0
            route(dht, source, record["key"], record["home_region"], 0, lookup, 0, found[0])
            start = source, source, dht.constants["inner"][0]
            requests = dht.trail[: dht.running["traced"][0]].tolist()
            for hop, (sender, node, ring) in enumerate([start, *requests]):
                shared_bits = 64 - int(dht.node["ident"][node] ^ record["key"]).bit_length()
                numbers = lookup, hop, node, sender, shared_bits, len(dht.node)
                region = network.regions[dht.node["site"][node]]
                rows.append((*numbers, region, _RINGS[ring], is_replica(dht, dht.path[0], node)))
    return pl.DataFrame(rows, schema=_COLUMNS, orient="row")
