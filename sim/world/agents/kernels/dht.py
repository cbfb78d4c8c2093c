"""Turn directory queries into DHT lookups, and send each query to the host that was found."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents.kernels.resolve import fail
from sim.world.agents.kernels.ways import link_delay, lost_on_link
from sim.world.agents.kinds import LOOKUP_CAPABILITY, RE_HOME, REGISTRATION, RENEWAL
from sim.world.agents.state import codes
from sim.world.agents.tables import RECEIVED_BYTES, SENT_BYTES
from sim.world.kernels.events import schedule
from sim.world.kernels.shared import compiled, inlined, mix64, modulo64, prefetch
from sim.world.routing.kernels.lookups import agent_key, capability_key
from sim.world.routing.parameters import FOUND

_AHEAD = 12
"""The prefetch distance, in queries, for each step of a chain of dependent reads."""


@compiled
def list_requests(model: Any, dht_arrays: Any, askers: Any, first: int, requests: Any) -> None:
    """Fill `requests` with the lookups for this interval's queries, from number `first` on.

    Nothing else is written, so two threads may list different queries at the same time.
    """
    due = model.pending.due[codes.ROUTING]
    agents = model.constants[0].agents
    end = first + len(requests)
    for i in range(first, end):
        prefetch_for_requests(model, dht_arrays, due, i, end)
        query_row = model.queries.row[due[i].slot]
        request = requests[i - first]
        request.t_ns = due[i].time_ns
        request.ident = query_row.ident
        request.attempt = query_row.attempt
        request.source = askers.node[query_row.gateway]
        if request.source < 0:
            request.source = dht_arrays.node_of[query_row.following]
        if query_row.kind == LOOKUP_CAPABILITY:
            request.key = capability_key(dht_arrays, query_row.key - agents)
            request.home_region = -1
        else:
            request.key = agent_key(dht_arrays, query_row.key)
            request.home_region = askers.home_region[model.contacts[query_row.key].region]


@inlined
def prefetch_for_requests(model: Any, dht_arrays: Any, due: Any, i: int, end: int) -> None:
    """Prefetch in three steps: the rows of later queries, their agents, and those agents' ids."""
    rows = model.queries.row
    agents_are_nodes = dht_arrays.constants[0].agents != 0
    if i + 3 * _AHEAD >= end:
        return
    prefetch(rows, due[i + 3 * _AHEAD].slot)
    query_row = rows[due[i + 2 * _AHEAD].slot]
    prefetch(model.contacts, query_row.key)
    if agents_are_nodes:
        prefetch(dht_arrays.node_of, query_row.following)
        prefetch(dht_arrays.node_of, query_row.key)
        query_row = rows[due[i + _AHEAD].slot]
        if query_row.kind != LOOKUP_CAPABILITY:
            prefetch(dht_arrays.ids, dht_arrays.node_of[query_row.key])


@compiled
def send_queries(model: Any, dht_arrays: Any, results: Any) -> None:
    """Count this interval's DHT lookups and send their queries to the hosts found, in order."""
    due = model.pending.due[codes.ROUTING]
    for i in range(len(results)):
        if i + _AHEAD < len(results):
            prefetch(model.queries.row, due[i + _AHEAD].slot)
        send_query(model, dht_arrays, results[i], due[i].slot, due[i].time_ns)
    model.pending.size[codes.ROUTING] = 0


@inlined
def count_on_links(model: Any, dht_arrays: Any, found: Any, query_row: Any, host: int) -> None:
    """Count a lookup's bytes on the links of gateways. One drawn gateway stands for all on its way.

    `host` is the gateway that it found, or -1.
    """
    machines = model.counts.machines
    gateway = np.int64(query_row.gateway)
    bits = mix64(model.draw[0].query_loss, query_row.ident, query_row.attempt)
    member = modulo64(bits, len(dht_arrays.node_of))
    other = np.int64(dht_arrays.node[dht_arrays.node_of[member]].host)
    if model.down[other]:
        other = gateway
    is_iterative = dht_arrays.constants[0].iterative
    requests = np.int64(found.rpcs) if is_iterative else 1
    asked_bytes = min(np.int64(found.bytes), requests * dht_arrays.constants[0].rpc_bytes)
    rest_bytes = found.bytes - asked_bytes
    machines[gateway, SENT_BYTES] += asked_bytes
    machines[other, SENT_BYTES] += rest_bytes
    machines[other if is_iterative or host < 0 else host, RECEIVED_BYTES] += asked_bytes
    machines[gateway if is_iterative else other, RECEIVED_BYTES] += rest_bytes


@inlined
def send_query(model: Any, dht_arrays: Any, found: Any, query: int, t: int) -> None:
    """Send a query to the host that its lookup found, or fail it if the lookup or link fails."""
    query_row = model.queries.row[query]
    links = model.links
    gateway = query_row.gateway
    host = found.host if found.outcome == FOUND else -1
    here = links.region[gateway]
    there = links.region[host] if host >= 0 else here
    sums = model.counts.lookups[query_row.kind, here, there, found.outcome]
    sums[0] += 1
    sums[1] += found.depth
    sums[2] += found.rounds
    sums[3] += found.rpcs
    sums[4] += found.messages
    sums[5] += found.bytes
    sums[6] += found.crossings
    sums[7] += found.timeouts
    if model.constants[0].gateways_route:
        count_on_links(model, dht_arrays, found, query_row, host)
    if host < 0:
        fail(model, query, t + found.delay_ns)
        return
    arrival = t + found.delay_ns
    if host != gateway:
        if (
            lost_on_link(
                links, gateway, host, model.draw[0].query_loss, query_row.ident, query_row.attempt
            )
            != 0
        ):
            fail(model, query, t)
            return
        if dht_arrays.constants[0].iterative and query_row.kind in (REGISTRATION, RENEWAL, RE_HOME):
            # An iterative write is sent after the lookup ends, whereas a read travels with it.
            bits = mix64(model.draw[0].query_delay, query_row.ident, query_row.attempt)
            arrival = t + found.back_ns + link_delay(links, gateway, host, bits)
    schedule(model.pending, codes.ASKING, arrival, query, host, 0)
