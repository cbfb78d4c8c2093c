"""Replication of registry records: which host answers, with which version, and what a crash loses.

Without a DHT, sets of replicas are bitmaps over the positions in a shard's row of `registry.hosts`.
With one, the replicas are the nodes that `registry.dht` lists for the record, and those hosts lack
the newest version whose link from the coordinator has been blocked since the write.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents.kernels.blame import mark_wronged
from sim.world.agents.kernels.requests import clear_lease_flags, fails_over, leased_at
from sim.world.agents.kernels.ways import count_unqueued, link_delay
from sim.world.agents.kinds import GRID_NS, LOOKUP_CAPABILITY, NEVER, PPB, RE_HOME
from sim.world.agents.parameters import DENY, STALE_LIE
from sim.world.agents.population import LOTS, WRITTEN
from sim.world.agents.state import codes
from sim.world.agents.tables import (
    FAILED_BACK,
    FAILED_OVER,
    LOST_WRITE,
    MAINTENANCE,
    MOVED_IN,
    RE_HOMED,
    READ,
    REQUESTS,
    STALE,
)
from sim.world.kernels.events import SLOT, TIME_SHIFT, copy_entry, take_by_station
from sim.world.kernels.shared import (
    compiled,
    inlined,
    jittered64,
    mix64,
    noinline,
    scaled64,
    subroutine,
)
from sim.world.kernels.slots import free_slot
from sim.world.registry.kernels.reads import coordinator_of, quorum_wait
from sim.world.routing.kernels import records as placement
from sim.world.routing.kernels.byzantine import is_aimed
from sim.world.routing.nodes import HANDOVER, REPUBLISH
from sim.world.routing.parameters import AIMED, HONEST

_WRITE = REPUBLISH + 1
"""The last cause for which `replicate` sends a record."""


@inlined
def row_of(model: Any, agent: int) -> int:
    """Return the shard of a key: a row of `registry.hosts`."""
    return int(scaled64(mix64(model.draw[0].shard, agent, 0), len(model.registry.hosts)))


@inlined
def coordinator(model: Any, shard: int, gateway: int, attempt: int) -> int:
    """Return the host that a gateway asks for a key of a shard."""
    registry = model.registry
    if registry.hosts.shape[1] == 1:
        return int(registry.hosts[shard, 0])
    median = model.links.median_ns
    region = model.links.region
    here = region[gateway]
    if attempt == 0 and registry.nearest[here, shard] >= 0:
        return int(registry.nearest[here, shard])
    host = coordinator_of(registry.hosts[shard], median, region, here, registry.known_down, attempt)
    if attempt == 0:
        registry.nearest[here, shard] = host
    return int(host)


@subroutine
def others_of(model: Any, key: int, node: int) -> int:
    """Return a bitmap of the replicas that hold a key besides `node`.

    They are the first (replicas - 1) hosts of the key's shard other than the node. If the node has
    just been replaced, the last host in its region stands for it.
    """
    hosts = model.registry.hosts[row_of(model, key)]
    region = model.links.region
    own = -1
    for rank in range(len(hosts)):
        if hosts[rank] >= 0 and region[hosts[rank]] == region[node]:
            own = rank
            if hosts[rank] == node:
                break
    places = 0
    left = len(hosts) - 1
    for rank in range(len(hosts)):
        if left > 0 and hosts[rank] >= 0 and rank != own:
            places |= 1 << rank
            left -= 1
    return places


@inlined
def is_blocked(links: Any, source: int, target: int) -> bool:
    """Return whether a fault blocks a link now."""
    return links.special[source, target] != 0 and links.loss_ppb[source, target] > PPB


@subroutine
def list_other_hosts(model: Any, query_row: Any) -> int:
    """Write the shard's other hosts to `asked`, and return the number of replicas."""
    registry = model.registry
    hosts = registry.hosts[row_of(model, query_row.key)]
    places = others_of(model, query_row.key, query_row.station)
    for rank in range(len(hosts)):
        registry.asked[rank] = hosts[rank] if (places >> rank) & 1 else -1
        registry.trips[rank] = 0
    return len(hosts)


@subroutine
def list_other_nodes(model: Any, query_row: Any) -> int:
    """Write the hosts of the DHT's other global replicas to `asked`; return the number of replicas.

    A write asks the record's targets instead. Malicious nodes do not count towards a quorum. The
    round trip over each node's access link is left in `trips`.
    """
    registry = model.registry
    dht = registry.dht
    c = dht.constants[0]
    key = dht.record[query_row.key].key
    writes = query_row.kind > LOOKUP_CAPABILITY
    targets = placement.list_targets(dht, 0, key, c.holders, placement.NOW) if writes else 0
    has_met_itself = False
    for rank in range(c.holders):
        registry.asked[rank] = -1
        node = -1 if writes else np.int64(dht.replicas[query_row.key * c.slots + rank])
        if rank < targets:
            node = dht.targets[rank].node
        if node < 0 or dht.node[node].up == 0:
            continue
        row = dht.node[node]
        if row.host == query_row.station and not has_met_itself:
            has_met_itself = True
        elif row.behaviour == HONEST or (row.behaviour >= AIMED and not is_aimed(dht, key)):
            registry.asked[rank] = row.host
            registry.trips[rank] = 2 * row.access_ns
    return int(c.holders)


@subroutine
def wait_for_quorum(model: Any, query: int) -> int:
    """Return how long a coordinator waits for its quorum, or -1 if no quorum is reachable.

    The round trip to each host of `registry.asked` is left in `registry.trips`, with -1 for one
    that does not answer.
    """
    registry = model.registry
    links = model.links
    query_row = model.queries.row[query]
    if model.constants[0].dht:
        replicas = list_other_nodes(model, query_row)
    else:
        replicas = list_other_hosts(model, query_row)
    node = query_row.station
    trips = registry.trips
    key = model.draw[0].replica_trip
    for rank in range(replicas):
        access_ns = trips[rank]
        trips[rank] = trips[replicas + rank] = -1
        host = registry.asked[rank]
        if host < 0 or model.down[host]:
            continue
        if is_blocked(links, node, host) or is_blocked(links, host, node):
            continue
        # Widen first: in interpreted mode, a shifted uint8 would stay a uint8 and overflow.
        place = np.int64(query_row.attempt) << 8 | rank << 1
        there = link_delay(links, node, host, mix64(key, query_row.ident, place))
        back = link_delay(links, host, node, mix64(key, query_row.ident, place + 1))
        trip = there + back + access_ns + model.constants[0].query_work_ns
        trips[rank] = trips[replicas + rank] = trip
    return int(quorum_wait(trips[replicas:], replicas, replicas // 2))


@inlined
def consulted(model: Any) -> int:
    """Return how many entries of `registry.asked` the last read has set."""
    if not model.constants[0].quorum_reads:
        return 0
    registry = model.registry
    return int(registry.dht.constants[0].holders if model.constants[0].dht else len(registry.asked))


@inlined
def is_cut_off(dht: Any, source: int, target: int, written_ns: int) -> bool:
    """Return whether the link between two of the DHT's hosts has been blocked since a write."""
    return bool(dht.cut[source, target] != 0 and dht.cut_ns[source, target] < written_ns)


@subroutine
def confirmers(model: Any, wait: int) -> int:
    """Return a bitmap of the replicas that answered the last `wait_for_quorum` within `wait`."""
    places = 0
    for rank in range(model.registry.hosts.shape[1]):
        if 0 <= model.registry.trips[rank] <= wait:
            places |= 1 << rank
    return places


@subroutine
def has_newest(model: Any, agent: int, node: int, t: int) -> bool:
    """Return whether a node has the newest version of a record at `t`."""
    record = model.registry.records[agent]
    links = model.links
    if record.coordinator == codes.EVERYONE or record.coordinator == node:
        return True
    if model.constants[0].dht:
        dht = model.registry.dht
        if is_cut_off(dht, record.coordinator, node, record.written_ns):
            return False
        # A quorum write is sent to all global replicas a round trip before it is acknowledged.
        for rank in range(dht.constants[0].holders * model.constants[0].quorum_writes):
            replica = dht.replicas[agent * dht.constants[0].slots + rank]
            if replica >= 0 and dht.node[replica].host == node:
                return True
    elif record.missed or record.confirmed:
        hosts = model.registry.hosts[row_of(model, agent)]
        for rank in range(len(hosts)):
            if hosts[rank] == node and (record.confirmed >> rank) & 1:
                return True
            if hosts[rank] == node and (record.missed >> rank) & 1:
                return False
    bits = mix64(model.draw[0].replica_copy, agent, (record.version << 16) | node)
    here = links.region[record.coordinator]
    there = links.region[node]
    wire = jittered64(links.median_ns[here, there], links.spread_ns[here, there], links.shape, bits)
    return bool(t >= record.written_ns + model.constants[0].replication_lag_ns + wire)


@inlined
def vouches(model: Any, agent: int, node: int, t: int) -> bool:
    """Return whether a node has the newest version of a record at `t` and answers truthfully."""
    settled = model.contacts[agent].marks & WRITTEN == 0
    return model.registry.lies[node] == 0 and (settled or has_newest(model, agent, node, t))


@inlined
def denies(model: Any, host: int, wait: int) -> bool:
    """Return whether a host denies an entry, and no honest replica contradicts it."""
    registry = model.registry
    if registry.lies[host] != DENY:
        return False
    for rank in range(consulted(model)):
        if 0 <= registry.trips[rank] <= wait and registry.lies[registry.asked[rank]] != DENY:
            return False
    return True


@subroutine
def read(model: Any, query: int, host: int, t: int, wait: int) -> None:
    """Answer a read with the newest version that a host, or a replica that it consults, shows."""
    query_row = model.queries.row[query]
    constants = model.constants[0]
    lies = model.registry.lies
    is_by_id = query_row.kind != LOOKUP_CAPABILITY
    if not (is_by_id and constants.recorded):
        exists = not is_by_id or leased_at(model, query_row.key, t)
        is_denied = exists and denies(model, host, wait)
        model.counts.registry[host, STALE, 0] += is_denied
        query_row.found = exists and not is_denied
        return
    agent = model.contacts[query_row.key]
    newest = vouches(model, query_row.key, host, t)
    for rank in range(consulted(model)):
        if not newest and 0 <= model.registry.trips[rank] <= wait:
            newest = vouches(model, query_row.key, model.registry.asked[rank], t)
    if lies[host] == STALE_LIE and model.registry.records[query_row.key].version == 0:
        newest = True  # There is no older version to show.
    if newest:
        query_row.found = leased_at(model, query_row.key, t)
        query_row.home = agent.home
        query_row.secondary = agent.secondary
        return
    record = model.registry.records[query_row.key]
    model.counts.registry[host, STALE, 0] += 1
    query_row.stale = 1
    query_row.found = lies[host] != DENY and t < record.before_lease_ns
    query_row.home = record.before_home
    query_row.secondary = record.before_secondary


@inlined
def hands_out(dht: Any, record: int, node: int) -> bool:
    """Return whether an entry of `dht.replicas` is a live node that hands the record out."""
    if node < 0 or dht.states[node] & 1 == 0:
        return False
    behaviour = dht.node[node].behaviour
    return bool(
        behaviour == HONEST or (behaviour >= AIMED and not is_aimed(dht, dht.record[record].key))
    )


@subroutine
def add_unasked(model: Any, count: int, first: int, host: int, access_ns: int) -> int:
    """Add a host to the `count` rows of `unasked` unless it is useless; return their new number."""
    rows = model.registry.unasked
    if host == first or model.registry.known_down[host]:
        return count
    for i in range(count):
        if rows[i, 0] == host:
            return count
    rows[count, 0] = host
    rows[count, 1] = access_ns
    return count + 1


@subroutine
def list_unasked(model: Any, query_row: Any) -> int:
    """Write the other replicas that a gateway may ask to `unasked`, and return their number.

    In a DHT, they are those in the gateway's region's ring and in the global ring. Each row has the
    host, and the delay of the node's access link or -1 if the node withholds the record.
    """
    first = np.int64(query_row.station)
    key = np.int64(query_row.key)
    count = np.int64(0)
    if not model.constants[0].dht:
        for host in model.registry.hosts[row_of(model, key)]:
            if host >= 0:
                count = add_unasked(model, count, first, np.int64(host), np.int64(0))
        return int(count)
    dht = model.registry.dht
    c = dht.constants[0]
    region = model.registry.ring_region[query_row.gateway]
    regional = placement.regional_slot(dht, dht.record[key].home_region, region)
    for i in range(c.holders + (c.regional if regional >= 0 else 0)):
        node = dht.replicas[key * c.slots + (i if i < c.holders else regional + i - c.holders)]
        if node >= 0:
            access_ns = dht.node[node].access_ns if hands_out(dht, key, node) else -1
            count = add_unasked(model, count, first, np.int64(dht.node[node].host), access_ns)
    return int(count)


@inlined
def nearest_unasked(model: Any, gateway: int, count: int) -> int:
    """Return the first of the rows of `unasked` whose hosts are nearest to a gateway."""
    rows = model.registry.unasked
    region = model.links.region
    best = 0
    least_ns = NEVER
    for i in range(count):
        if rows[i, 0] >= 0:
            delay_ns = model.links.median_ns[region[gateway], region[rows[i, 0]]]
            if delay_ns < least_ns:
                best = i
                least_ns = delay_ns
    return best


@subroutine
def ask_replica(model: Any, query_row: Any, host: int, access_ns: int, turn: int) -> int:
    """Count a request to a further replica and its response. Return their delay, or NEVER."""
    links = model.links
    constants = model.constants[0]
    gateway = np.int64(query_row.gateway)
    here = links.region[gateway]
    there = links.region[host]
    arrives = host == gateway or not is_blocked(links, gateway, host)
    model.counts.records[here, there, REQUESTS] += host != gateway
    count_unqueued(model, gateway, host, constants.query_bytes, arrives)
    if not arrives or model.down[host] or access_ns < 0:
        return NEVER
    model.counts.registry[host, READ, 0] += 1
    model.shard.state[host].served += 1
    model.shard.state[host].busy_ns += constants.query_work_ns
    returns = host == gateway or not is_blocked(links, host, gateway)
    model.counts.records[there, here, 1] += host != gateway
    count_unqueued(model, host, gateway, constants.answer_bytes, returns)
    if not returns:
        return NEVER
    trip_ns = 2 * access_ns + constants.query_work_ns
    if host != gateway:
        key = model.draw[0].replica_trip
        place = np.int64(query_row.attempt) << 8 | turn << 1
        trip_ns += link_delay(links, gateway, host, mix64(key, query_row.ident, place))
        trip_ns += link_delay(links, host, gateway, mix64(key, query_row.ident, place + 1))
    return int(trip_ns)


@noinline
def read_in_turn(model: Any, query: int, t: int) -> int:
    """Read at the coordinator, and then at other replicas until enough have returned the record.

    Return the time that the others take, or -1 if none had the record and one did not answer.
    """
    query_row = model.queries.row[query]
    constants = model.constants[0]
    read(model, query, np.int64(query_row.station), t, 0)
    missing = constants.records_per_read - np.int64(query_row.found)
    count = list_unasked(model, query_row) if missing > 0 else 0
    unanswered = count
    wait = 0
    for turn in range(count):
        if missing == 0 or t + wait >= query_row.asked_ns + constants.lookup_timeout_ns:
            break
        row = model.registry.unasked[nearest_unasked(model, query_row.gateway, count)]
        host = row[0]
        row[0] = -1
        trip_ns = ask_replica(model, query_row, host, row[1], turn)
        wait += min(trip_ns, constants.replica_timeout_ns)
        if trip_ns > constants.replica_timeout_ns:
            continue
        unanswered -= 1
        before = query_row.found, query_row.stale, query_row.home, query_row.secondary
        query_row.stale = 0
        read(model, query, host, t, 0)
        missing -= np.int64(query_row.found)
        if before[0] and (query_row.stale or not query_row.found):
            query_row.found, query_row.stale, query_row.home, query_row.secondary = before
    return int(wait) if query_row.found or unanswered == 0 else -1


@subroutine
def missed_copies(model: Any, key: int, node: int) -> int:
    """Return a bitmap of the key's other replicas to which the link from `node` is blocked."""
    if model.constants[0].dht:
        return int(model.registry.dht.constants[0].cuts)
    missed = 0
    places = others_of(model, key, node)
    hosts = model.registry.hosts[row_of(model, key)]
    for rank in range(len(hosts)):
        if (places >> rank) & 1 and is_blocked(model.links, node, hosts[rank]):
            missed |= 1 << rank
    return missed


@subroutine
def count_record(model: Any, source: int, target: int) -> None:
    """Count a record that one node sends to another."""
    links = model.links
    size = model.constants[0].record_bytes
    model.counts.records[links.region[source], links.region[target], 0] += source != target
    count_unqueued(model, source, target, size, not is_blocked(links, source, target))


@subroutine
def count_records(model: Any, key: int, gateway: int, node: int) -> None:
    """Count the transfers of a written record: from its gateway to `node`, then to each replica.

    A DHT's replicas get theirs from `replicate`.
    """
    places = others_of(model, key, node)
    hosts = model.registry.hosts[row_of(model, key)]
    count_record(model, gateway, node)
    for rank in range(len(hosts)):
        if (places >> rank) & 1:
            count_record(model, node, hosts[rank])


@noinline
def replicate(
    model: Any, record: int, sender: int, cause: int, to_all: bool, is_registered: bool
) -> int:
    """Send a record of the DHT from a host to its targets, and return the number of copies sent.

    Unless `to_all` is set, only targets that lack it get a copy. Each takes the slot of a replica
    that is no longer a target. The record stays due until all targets have it. An agent that is
    not registered has no record to send, but its lookups still need nodes at which to end.
    """
    dht = model.registry.dht
    c = dht.constants[0]
    row = dht.record[record]
    row.due = 0
    sent = 0
    for group in range(c.groups):
        ring, first, size = placement.group_of(dht, record, group)
        count = placement.list_targets(dht, ring, row.key, size, placement.NOW)
        for slot in range(first, first + size if cause == _WRITE else 0):
            if not placement.is_target(dht, count, dht.replicas[slot]):
                dht.replicas[slot] = -1
        for i in range(count):
            node = dht.targets[i].node
            is_listed = placement.is_listed(dht, first, size, node)
            if to_all:
                has_copy = group > 0 and placement.stores(dht, record, -1, node)
            else:
                slot = placement.regional_slot(dht, row.home_region, np.int64(dht.region[node]))
                has_copy = placement.stores(dht, record, slot, node)
            if is_registered and not has_copy:
                has_copy = send_copy(model, sender, dht.node[node].host, cause)
                sent += has_copy
            if is_listed:
                continue
            if has_copy or not is_registered:
                dht.replicas[placement.spare_slot(dht, first, size, count)] = node
            else:
                row.due = min(cause, REPUBLISH)
    placement.count_copies(dht, record)
    return sent


@subroutine
def send_copy(model: Any, sender: int, host: int, cause: int) -> bool:
    """Send a record, unless the link is blocked or maintenance has used up its bandwidth."""
    budget = model.registry.budget_bytes
    size = model.constants[0].record_bytes
    if sender != host:
        if is_blocked(model.links, sender, host):
            return False
        if cause != _WRITE:
            if budget[codes.UP, sender] <= 0 or budget[codes.DOWN, host] <= 0:
                return False
            budget[codes.UP, sender] -= size
            budget[codes.DOWN, host] -= size
    if cause == _WRITE:
        count_record(model, sender, host)
    elif sender != host:
        sums = model.counts.records[model.links.region[sender], model.links.region[host]]
        sums[MAINTENANCE] += 1
        sums[MAINTENANCE + 1] += size
        count_unqueued(model, sender, host, size, True)
    if cause == HANDOVER:
        model.counts.registry[host, MOVED_IN, 0] += 1
        model.counts.registry[host, MOVED_IN, 1] += size
    return True


@subroutine
def successor(model: Any, agent: int, region: int, gateway: int, left: int) -> int:
    """Return the new secondary of an agent that moves, as `population.Neighbours.after` does."""
    registry = model.registry
    ident = model.population[agent].ident
    chosen = np.int64(left)
    lowest = NEVER
    for other in registry.near[region]:
        if other == gateway or other == left or registry.known_down[other]:
            continue
        if lowest < NEVER and model.links.region[other] != model.links.region[chosen]:
            break
        lot = scaled64(mix64(ident, gateway, other), LOTS)
        if registry.zone[other] == registry.zone[gateway]:
            lot += LOTS
        if lot < lowest:
            chosen = np.int64(other)
            lowest = lot
    return int(chosen)


@subroutine
def move(model: Any, agent: int, gateway: int, boundary_ns: int) -> None:
    """Make the gateway at which an agent has registered its home, unless that fails it too."""
    registry = model.registry
    contact = model.contacts[agent]
    if registry.failing[gateway]:
        return
    registry.moved_ns[0] = boundary_ns
    first = registry.first_gateways
    if len(first) and gateway == first[agent, 0]:
        contact.secondary = first[agent, 1]
        model.counts.registry[gateway, FAILED_BACK, 0] += 1
    else:
        region = model.links.region[gateway]
        contact.secondary = successor(model, agent, region, gateway, contact.home)
        model.counts.registry[gateway, FAILED_OVER, 0] += 1
    contact.home = gateway


@compiled
def publish_pass(model: Any, boundary_ns: int) -> None:
    """Apply, in time order, the writes acknowledged in the time step that ends now."""
    constants = model.constants[0]
    order = model.order
    row = model.queries.row
    start_ns = boundary_ns - GRID_NS
    count = take_by_station(model.pending, codes.WRITES, row, start_ns, boundary_ns, 1, order)
    for i in range(count):
        query = order.keys[i] & SLOT
        t = start_ns + (order.keys[i] >> TIME_SHIFT)
        query_row = row[query]
        agent = model.population[query_row.key]
        contact = model.contacts[query_row.key]
        if constants.recorded:
            record = model.registry.records[query_row.key]
            record.before_lease_ns = agent.lease_until_ns
            record.before_home = contact.home
            record.before_secondary = contact.secondary
            record.written_ns = t
            record.version += 1
            record.missed = query_row.missed
            record.confirmed = query_row.home
            record.coordinator = query_row.station
            contact.marks |= WRITTEN
        if constants.dht:
            dht = model.registry.dht
            dht.record[query_row.key].expires_s = (
                boundary_ns // SECOND_NS + dht.constants[0].expiry_s
            )
            replicate(
                model, np.int64(query_row.key), np.int64(query_row.station), _WRITE, True, True
            )
        if query_row.kind == RE_HOME:
            model.registry.moved_ns[0] = boundary_ns
            left = contact.home
            contact.home = query_row.gateway
            contact.secondary = successor(model, query_row.key, contact.region, contact.home, left)
            model.registry.records[query_row.key].moving_until_ns = 0
            model.counts.registry[query_row.gateway, RE_HOMED, 0] += 1
        else:
            agent.lease_until_ns = t + constants.lease_ns if constants.lease_ns > 0 else NEVER
            agent.wronged = 0
        if fails_over(query_row.ident, query_row.kind):
            move(model, query_row.key, query_row.gateway, boundary_ns)
        if query_row.live == codes.UNPUBLISHED:
            query_row.live = 0
            free_slot(model.queries, query)


@subroutine
def is_only_at(model: Any, key: int, node: int, time_ns: int, missed: int, now_ns: int) -> bool:
    """Return whether a write exists only at `node`, because of replication lag or blocked links."""
    waits = time_ns + model.constants[0].replication_lag_ns > now_ns
    if not model.constants[0].dht:
        others = others_of(model, key, node)
        return bool(others != 0 and (waits or (missed & others) == others))
    dht = model.registry.dht
    slots = dht.constants[0].slots
    has_others = False
    for replica in dht.replicas[key * slots : (key + 1) * slots]:
        if replica >= 0 and dht.node[replica].host != node:
            if not (waits or is_cut_off(dht, node, dht.node[replica].host, time_ns)):
                return False
            has_others = True
    return has_others and not model.constants[0].quorum_writes


@subroutine
def drop_write(model: Any, query: int) -> None:
    """Discard an acknowledged write that has not yet taken effect."""
    query_row = model.queries.row[query]
    if query_row.kind == RE_HOME:
        model.registry.records[query_row.key].moving_until_ns = 0
    if query_row.live == codes.UNPUBLISHED:
        query_row.live = 0
        free_slot(model.queries, query)


@subroutine
def roll_back(model: Any, key: int, now_ns: int) -> None:
    """Roll an agent's record back to its previous version on all replicas."""
    record = model.registry.records[key]
    contact = model.contacts[key]
    record.coordinator = codes.EVERYONE
    record.missed = 0
    if record.before_lease_ns < model.population[key].lease_until_ns:
        mark_wronged(model.population[key], now_ns)
    model.population[key].lease_until_ns = record.before_lease_ns
    clear_lease_flags(contact)
    model.registry.moved_ns[0] = now_ns
    contact.home = record.before_home
    contact.secondary = record.before_secondary


@subroutine
def crash_records(model: Any, node: int, now_ns: int) -> None:
    """Lose the writes that a crashing node has not sent to any other replica."""
    if not model.constants[0].loses_writes:
        return
    pending = model.pending
    lost = 0
    due = pending.due[codes.WRITES]
    kept = 0
    for i in range(pending.size[codes.WRITES]):
        query = due[i].slot
        t = due[i].time_ns
        query_row = model.queries.row[query]
        if query_row.station == node and is_only_at(
            model, query_row.key, node, t, query_row.missed, now_ns
        ):
            lost += 1
            drop_write(model, query)
        else:
            copy_entry(due, i, kept)
            kept += 1
    pending.size[codes.WRITES] = kept
    for key in range(len(model.registry.records)):
        record = model.registry.records[key]
        if record.coordinator == node and is_only_at(
            model, key, node, record.written_ns, record.missed, now_ns
        ):
            roll_back(model, key, now_ns)
            lost += 1
    model.counts.registry[node, LOST_WRITE, 0] += lost


@compiled
def lose_shards(model: Any, struck: Any, nodes: Any, now_ns: int) -> None:
    """Lose replicas of shards, and with them the writes that no other host was sent.

    `struck[shard]` is 2 if all its replicas are lost, 1 if some are, and 0 if none is.
    `nodes[node]` says whether that node lost its replicas.
    """
    due = model.pending.due[codes.WRITES]
    kept = 0
    for i in range(model.pending.size[codes.WRITES]):
        query = due[i].slot
        t = due[i].time_ns
        query_row = model.queries.row[query]
        loss = struck[row_of(model, query_row.key)]
        only_here = loss == 1 and nodes[query_row.station] != 0
        if loss == 2 or (
            only_here
            and is_only_at(model, query_row.key, query_row.station, t, query_row.missed, now_ns)
        ):
            model.counts.registry[query_row.station, LOST_WRITE, 0] += 1
            drop_write(model, query)
        else:
            copy_entry(due, i, kept)
            kept += 1
    model.pending.size[codes.WRITES] = kept
    for key in range(len(model.population)):
        shard = row_of(model, key)
        if struck[shard] == 2:
            lose_record(model, key, model.registry.hosts[shard, 0], now_ns)
        elif struck[shard] == 1:
            record = model.registry.records[key]
            node = record.coordinator
            only_here = node != codes.EVERYONE and nodes[node] != 0
            if only_here and is_only_at(model, key, node, record.written_ns, record.missed, now_ns):
                roll_back(model, key, now_ns)
                model.counts.registry[node, LOST_WRITE, 0] += 1


@subroutine
def lose_record(model: Any, key: int, node: int, now_ns: int) -> None:
    """Lose all versions of a record. If the agent was registered, count a lost write at `node`."""
    agent = model.population[key]
    if agent.lease_until_ns > now_ns:
        model.counts.registry[node, LOST_WRITE, 0] += 1
        mark_wronged(agent, now_ns)
    agent.lease_until_ns = 0
    clear_lease_flags(model.contacts[key])
    if model.constants[0].recorded:
        model.registry.records[key].coordinator = codes.EVERYONE
        model.registry.records[key].missed = 0


@compiled
def send_missed(model: Any) -> None:
    """Replicate the writes that a blocked link held back, if that link is open again."""
    due = model.pending.due[codes.WRITES]
    for i in range(model.pending.size[codes.WRITES]):
        query_row = model.queries.row[due[i].slot]
        if query_row.missed:
            query_row.missed = still_missed(
                model, query_row.key, query_row.station, query_row.missed
            )
    for key in range(len(model.registry.records)):
        record = model.registry.records[key]
        if record.missed:
            record.missed = still_missed(model, key, record.coordinator, record.missed)


@subroutine
def still_missed(model: Any, key: int, node: int, missed: int) -> int:
    """Return those replicas in `missed` to which the link is still blocked."""
    hosts = model.registry.hosts[row_of(model, key)]
    left = 0
    for rank in range(len(hosts)):
        if (missed >> rank) & 1 and hosts[rank] >= 0 and is_blocked(model.links, node, hosts[rank]):
            left |= 1 << rank
    return left


@compiled
def forget_missed(model: Any, changed: Any) -> None:
    """Mark all replicas as up to date for the shards whose hosts have changed."""
    for key in range(len(model.registry.records)):
        if changed[row_of(model, key)]:
            model.registry.records[key].missed = 0
            model.registry.records[key].coordinator = codes.EVERYONE
