"""Route directory queries through the DHT, and maintain the records that it stores."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents import tables
from sim.world.agents.kernels.replicas import hands_out, replicate
from sim.world.agents.kernels.requests import leased_at
from sim.world.agents.kernels.resolve import fail, is_cached
from sim.world.agents.kernels.ways import link_delay, lost_on_link
from sim.world.agents.state import codes
from sim.world.agents.tables import MOST_HOPS, RECEIVED_BYTES, SENT_BYTES
from sim.world.kernels.events import schedule
from sim.world.kernels.shared import cold, compiled, inlined, mix64, modulo64, noinline, prefetch
from sim.world.routing.kernels.records import live_replica, regional_slot
from sim.world.routing.nodes import REPLICATE, REPUBLISH
from sim.world.routing.parameters import FOUND, QUORUM, WRITE

_AHEAD = 12
"""The prefetch distance, in queries, for each step of a chain of dependent reads."""


@compiled
def list_requests(model: Any, dht_arrays: Any, askers: Any, first: int, requests: Any) -> None:
    """Fill `requests` with the lookups for this interval's queries, from number `first` on.

    Nothing else is written, so two threads may list different queries at the same time.
    """
    due = model.pending.due[codes.ROUTING]
    constants = model.constants[0]
    end = first + len(requests)
    for i in range(first, end):
        prefetch_for_requests(model, dht_arrays, due, i, end)
        query_row = model.queries.row[due[i].slot]
        request = requests[i - first]
        request.t_ns = due[i].time_ns
        request.ident = query_row.ident
        request.attempt = query_row.attempt
        request.source = askers[query_row.gateway]
        if request.source < 0:
            request.source = dht_arrays.node_of[query_row.following]
        request.key = dht_arrays.record[query_row.key].key
        request.home_region = dht_arrays.record[query_row.key].home_region
        if is_cached(query_row.kind):
            request.record = query_row.key
            request.purpose = QUORUM * constants.quorum_reads
        else:
            request.record = -1
            request.purpose = WRITE | QUORUM * constants.quorum_writes


@inlined
def prefetch_for_requests(model: Any, dht_arrays: Any, due: Any, i: int, end: int) -> None:
    """Prefetch in two steps: the rows of later queries, then their records and askers' nodes."""
    rows = model.queries.row
    if i + 2 * _AHEAD < end:
        prefetch(rows, due[i + 2 * _AHEAD].slot)
        query_row = rows[due[i + _AHEAD].slot]
        prefetch(dht_arrays.record, query_row.key)
        if dht_arrays.constants[0].agents != 0:
            prefetch(dht_arrays.node_of, query_row.following)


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
    other = np.int64(dht_arrays.node[modulo64(bits, dht_arrays.constants[0].nodes)].host)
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
    count_on_links(model, dht_arrays, found, query_row, host)
    if host < 0:
        fail(model, query, t + found.delay_ns)
        return
    model.counts.hops[query_row.kind, min(found.depth, MOST_HOPS), 0] += 1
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
        if dht_arrays.constants[0].iterative and not is_cached(query_row.kind):
            # An iterative write is sent after the lookup ends, whereas a read travels with it.
            bits = mix64(model.draw[0].query_delay, query_row.ident, query_row.attempt)
            arrival = t + found.back_ns + link_delay(links, gateway, host, bits)
    schedule(model.pending, codes.ASKING, arrival, query, host, 0)


@compiled
def maintain_records(model: Any, regions: Any, serves: Any, is_troubled: bool, now_ns: int) -> None:
    """Send the records that are due at the end of a second, and count those that are unreachable.

    `regions` are those with nodes that ask, and `serves[i, host]` says whether a host can serve
    region `regions[i]`. Unless `is_troubled`, every live replica can serve all of them.
    """
    dht = model.registry.dht
    c = dht.constants[0]
    agents = model.constants[0].agents
    second = now_ns // SECOND_NS
    for record in range(len(dht.record)):
        row = dht.record[record]
        is_registered = record >= agents or leased_at(model, record, now_ns)
        is_timed = min(row.replicate_s, row.republish_s, row.expires_s) <= second
        sent = send_due(model, record, is_registered, second) if row.due or is_timed else 0
        if record >= agents or not is_registered:
            row.unreachable_s = 0
            continue
        sums = model.counts.dht_records[model.contacts[record].region]
        sums[tables.REGISTERED] += 1
        sums[tables.REPLICAS] += row.copies
        sums[tables.REPUBLISHED] += sent
        is_safe = not is_troubled and live_replica(dht, record * c.slots, c.holders) >= 0
        if not is_safe and lacks(dht, record, regions, serves):
            row.unreachable_s += 1
            sums[tables.UNREACHABLE] += 1
            sums[tables.BECAME_UNREACHABLE] += row.unreachable_s == 1
            unreachable_ns = np.int64(row.unreachable_s) * SECOND_NS
            sums[tables.LONGEST] = max(sums[tables.LONGEST], unreachable_ns)
        elif row.unreachable_s:
            row.unreachable_s = 0


@cold
def send_due(model: Any, record: int, is_registered: bool, second: int) -> int:
    """Run a record's timers, and send it if it is due. Return the copies sent, except handovers.

    The agent's gateways renew it, and an honest replica does the rest. A renewal waits while both
    gateways are down.
    """
    dht = model.registry.dht
    c = dht.constants[0]
    row = dht.record[record]
    owner = model.contacts[record % model.constants[0].agents]
    gateway = np.int64(owner.secondary if model.down[owner.home] else owner.home)
    if row.expires_s <= second:
        for slot in range(record * c.slots, (record + 1) * c.slots):
            dht.replicas[slot] = -1
        row.copies = 0
    is_periodic = row.replicate_s <= second
    if is_periodic:
        row.replicate_s += c.replicate_s
        row.due = max(row.due, REPLICATE)
    if row.republish_s <= second and not model.down[gateway]:
        is_periodic = True
        row.republish_s = second + c.republish_s
        row.expires_s = second + c.expiry_s
        row.due = REPUBLISH
    due = np.int64(row.due)
    is_renewal = due == REPUBLISH and not model.down[gateway] and row.expires_s > second
    sender = gateway if is_renewal else honest_host(dht, record)
    if due == 0 or sender < 0:
        return 0
    dht.publishing[sender] += is_periodic and is_registered
    sent = replicate(model, record, sender, due, is_periodic, is_registered)
    return sent if due >= REPLICATE else 0


@inlined
def honest_host(dht: Any, record: int) -> Any:
    """Return the host of the first replica that hands a record out, or -1."""
    slots = dht.constants[0].slots
    for slot in range(record * slots, (record + 1) * slots):
        if hands_out(dht, record, dht.replicas[slot]):
            return np.int64(dht.node[dht.replicas[slot]].host)
    return np.int64(-1)


@inlined
def is_served(dht: Any, record: int, slot: int, size: int, serves: Any) -> bool:
    """Return whether a group of a record has a replica that hands it out on a host in `serves`."""
    first = record * dht.constants[0].slots + slot
    found = False
    for place in range(first, first + size):
        node = dht.replicas[place]
        found = found or (hands_out(dht, record, node) and serves[dht.node[node].host] != 0)
    return found


@noinline
def lacks(dht: Any, record: int, regions: Any, serves: Any) -> bool:
    """Return whether the lookups of some region find no replica of a record, or nobody asks."""
    c = dht.constants[0]
    for i in range(len(regions)):
        if not is_served(dht, record, 0, c.holders, serves[i]):
            slot = regional_slot(dht, dht.record[record].home_region, regions[i])
            if slot < 0 or not is_served(dht, record, slot, c.regional, serves[i]):
                return True
    return len(regions) == 0
