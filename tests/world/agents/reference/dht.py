"""The reference model's DHT: it routes each query, and keeps each record on its replicas."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import astuple
from functools import partial
from itertools import chain, islice, pairwise
from typing import TYPE_CHECKING, Any

import numpy as np

from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import kinds, tables
from sim.world.agents.dht_nodes import DhtNodes
from sim.world.agents.draws import scaled
from sim.world.agents.parameters import DENY, per_node
from sim.world.agents.tables import RECEIVED_BYTES, SENT_BYTES
from sim.world.chance import mix
from sim.world.routing import nodes
from sim.world.routing.nodes import HANDOVER, PAST_DRAW, REPLICATE, REPUBLISH, UNDIALABLE_NS
from sim.world.routing.parameters import AIMED, FOUND, ITERATIVE, OUTCOMES, QUORUM, WRITE
from tests.world.agents.reference.parts import WRITING, Lost, Query, Steps, second_of
from tests.world.routing.paths import Lookup, Paths

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference


def _route_all(dht: nodes.DhtArrays, requests: Any) -> Any:
    """Run the lookups that `Maintenance` has sampled."""
    paths = Paths(dht)
    found = [
        astuple(paths.route(source, key, *rest, record=record, purpose=purpose))
        for key, source, *rest, record, purpose in requests.tolist()
    ]
    return np.array(found, dtype=nodes.LOOKUP)


class DhtReference:
    """The nodes of the DHT, and the lookups among them."""

    def __init__(self, model: Reference) -> None:
        self.model = model
        self.p = model.p
        self.env = model.env
        dht = model.p.dht
        assert dht is not None
        self.iterative = dht.routing.style == ITERATIVE
        self.request_bytes = dht.routing.rpc_bytes
        self.nodes = DhtNodes(model.p, model.network, model.population, model.keys, model.streams)
        self.paths = Paths(self.nodes.dht_arrays)
        self.records = ReplicasReference(self)
        self.nodes.maintenance.plan(self.nodes.dht_arrays, 0, _route_all)

    def set_attacks(self, on: Collection[int]) -> None:
        """Make the attackers' nodes misbehave according to the active attacks `on`."""
        self.nodes.attack(on)
        self.paths = Paths(self.nodes.dht_arrays)

    def find(self, query: Query, gateway: int) -> Steps:
        """Look up the host for a query, and carry the query there."""
        model = self.model
        region = self.p.node_region
        found = self._look_up(query, gateway)
        host = found.host if found.outcome == FOUND else -1
        pair = (region[gateway], region[host if host >= 0 else gateway])
        counts = (found.depth, found.rounds, found.rpcs, found.messages, found.bytes)
        sums = (*counts, found.crossings, found.timeouts)
        model.ledgers.count_lookup(query, self.env.now, found.outcome, pair, sums)
        model.ledgers.note(f"dht_{OUTCOMES[found.outcome]}")
        model.ledgers.note("dht_far" if found.depth > 1 else "dht_near")
        self._count_on_links(query, found, gateway, host)
        if self.paths.failures:
            model.ledgers.note("dht_silent")
            self.nodes.failures.append(np.array(self.paths.failures, dtype=nodes.FAILURE))
        if host < 0:
            model.ledgers.note("dht_failed")
            yield self.env.timeout(found.delay_ns)
            raise Lost(kinds.LOOKUP_FAILED)
        model.ledgers.hops[
            second_of(self.env.now), query.kind, min(found.depth, tables.MOST_HOPS)
        ] += 1
        query.host = host
        takes_ns = found.delay_ns
        if host != gateway:
            place = (query.ident, query.attempt)
            bits = mix(model.keys["query_loss"], *place)
            reason = model.links.verdict(gateway, host, bits)
            if reason is not None:
                raise Lost(reason)
            if self.iterative and query.kind in WRITING:
                bits = mix(model.keys["query_delay"], *place)
                takes_ns = found.back_ns + model.links.delay_ns(gateway, host, bits)
        yield self.env.timeout(takes_ns)

    def _count_on_links(self, query: Query, found: Lookup, gateway: int, host: int) -> None:
        """Count a lookup's bytes on the links. One drawn gateway stands for all on its way."""
        arrays = self.nodes.dht_arrays
        bits = mix(self.model.keys["query_loss"], query.ident, query.attempt)
        other = int(arrays.node["host"][bits % int(self.paths.c.nodes)])
        if self.model.down[other]:
            other = gateway
        asked = min(found.bytes, self.request_bytes * (found.rpcs if self.iterative else 1))
        rest = found.bytes - asked
        if self.iterative:
            hops = [(gateway, other, asked), (other, gateway, rest)]
        else:
            hops = [(gateway, other if host < 0 else host, asked), (other, other, rest)]
        for sender, receiver, size in hops:
            if size:
                self.model.ledgers.machine(self.env.now, sender, SENT_BYTES, size)
                self.model.ledgers.machine(self.env.now, receiver, RECEIVED_BYTES, size)

    def _look_up(self, query: Query, gateway: int) -> Lookup:
        source = int(self.nodes.askers[gateway])
        if source < 0:
            source = int(self.nodes.dht_arrays.node_of[query.source])
        if query.kind == kinds.LOOKUP_CAPABILITY:
            key = self.paths.capability_key(query.key - self.p.agents)
        else:
            key = self.paths.agent_key(query.key)
        home = int(self.nodes.dht_arrays.record["home_region"][query.key])
        asked = source, key, home, self.env.now, query.ident, query.attempt
        directory = self.p.directory
        if query.kind in WRITING:
            return self.paths.route(*asked, purpose=WRITE | QUORUM * (directory.writes == "quorum"))
        purpose = QUORUM * (directory.reads == "quorum")
        return self.paths.route(*asked, record=query.key, purpose=purpose)

    def end_step(self, boundary_ns: int) -> None:
        """Update the nodes and their tables at a step boundary, and count their maintenance."""
        if boundary_ns % SECOND_NS == 0:
            self.records.maintain(boundary_ns)
        self._update_liveness(boundary_ns)
        self.nodes.drop_silent_contacts(boundary_ns)
        self._count_maintenance(boundary_ns)
        if boundary_ns % SECOND_NS == 0:
            self.nodes.maintenance.plan(self.nodes.dht_arrays, boundary_ns, _route_all)

    def _count_maintenance(self, now_ns: int) -> None:
        ledgers = self.model.ledgers
        second = second_of(now_ns)
        servers = self.model.stations.shard
        busy_ns = [ledgers.stations.get((second, at.place, at.node), (0, 0))[1] for at in servers]
        load = self.nodes.maintenance.end_step(
            self.nodes.dht_arrays, now_ns, np.array(busy_ns), np.array(self.model.down)
        )
        for at, served, work_ns in zip(servers, load.served, load.busy_ns, strict=True):
            ledgers.count_load(at, served=int(served), busy=int(work_ns))
            ledgers.machine(now_ns, at.node, SENT_BYTES, int(load.link_bytes[at.node, 0]))
            ledgers.machine(now_ns, at.node, RECEIVED_BYTES, int(load.link_bytes[at.node, 1]))
        for source, target in np.argwhere(load.between.any(axis=2)).tolist():
            ledgers.count_maintenance(now_ns, (source, target), *load.between[source, target])
            ledgers.note("dht_maintained")
        if self.nodes.dht_arrays.wait_ns.any():
            ledgers.note("dht_backlog")

    def _update_liveness(self, boundary_ns: int) -> None:
        """Update which nodes are up. A node is down while its host is."""
        rows = self.nodes.dht_arrays.node
        for member, node in enumerate(self.nodes.dht_arrays.node_of.tolist()):
            up = not self.model.down[int(rows["host"][node])]
            up = up and (not self.nodes.agents or self.model.online(member))
            if bool(rows["up"][node]) != up and rows["since_ns"][node] != UNDIALABLE_NS:
                rows["before_ns"][node] = rows["since_ns"][node]
                rows["since_ns"][node] = boundary_ns
                rows["up"][node] = up
                self.nodes.dht_arrays.constants["changed"] = 1
                self.model.ledgers.note("dht_came" if up else "dht_went")


class ReplicasReference:
    """Which nodes store each record, as writes, handovers and timers leave it."""

    def __init__(self, dht: DhtReference) -> None:
        self.dht = dht
        self.model = dht.model
        self.rows = dht.nodes.dht_arrays.record
        self.node = dht.nodes.dht_arrays.node
        self.budgets: list[list[int]] = []
        """The bytes that each host may still send, and receive, in this second's maintenance."""
        for record in np.flatnonzero(self.rows["expires_s"] > 0).tolist():
            self._place_at_start(record)

    def _place_at_start(self, record: int) -> None:
        paths = self.dht.paths
        key = int(self.rows["key"][record])
        published_ns = self._last_copy_ns(record)
        rings = paths.rings_of_record(int(self.rows["home_region"][record]))
        for ring, slots in zip(rings, paths.stored(record), strict=True):
            targets = paths.targets(ring, key, partial(self._was_up, published_ns))
            slots[: len(targets)] = targets
        for slots, targets in self._groups(record) if self._live(record) else ():
            if any(self.node["since_ns"][node] > published_ns for node in targets):
                slots[:] = targets + [-1] * (len(slots) - len(targets))

    def _last_copy_ns(self, record: int) -> int:
        """Return the last timer's time before the start, or an earlier one whose targets left."""
        paths = self.dht.paths
        row = self.rows[record]
        published_s = int(row["republish_s"] - paths.c.republish_s)
        copied_s = int(row["replicate_s"] - paths.c.replicate_s)
        seconds = chain(range(copied_s, published_s, -int(paths.c.replicate_s)), [published_s])
        times_ns = [each * SECOND_NS for each in islice(seconds, nodes.PAST_INTERVALS + 1)]
        found_ns = times_ns[0]
        for later_ns, earlier_ns in pairwise(times_ns):
            targets = [
                self.node[node]
                for ring in paths.rings_of_record(int(row["home_region"]))
                for node in paths.targets(ring, int(row["key"]), partial(self._was_up, earlier_ns))
            ]
            if targets and all(not each["up"] and each["since_ns"] <= later_ns for each in targets):
                found_ns = earlier_ns
                self.model.ledgers.note("dht_lost_before_the_start")
        return found_ns

    def _was_up(self, t_ns: int, node: int) -> bool:
        paths = self.dht.paths
        if self.node["since_ns"][node] == UNDIALABLE_NS:
            return False
        if t_ns >= self.node["before_ns"][node]:
            return paths.was_up(node, t_ns)
        bits = mix(int(paths.dht.draw[PAST_DRAW]), paths.ids[node])
        return bool(scaled(bits, PPM) < paths.c.online_ppm)

    def _groups(self, record: int) -> list[tuple[Any, list[int]]]:
        """Return a record's slots and its targets in each of its rings, the global one first."""
        paths = self.dht.paths
        rings = paths.rings_of_record(int(self.rows["home_region"][record]))
        targets = [paths.targets(ring, int(self.rows["key"][record])) for ring in rings]
        return list(zip(paths.stored(record), targets, strict=True))

    def _replicas(self, record: int) -> list[int]:
        return [int(node) for slots in self.dht.paths.stored(record) for node in slots if node >= 0]

    def _live(self, record: int) -> list[int]:
        return list(filter(self.dht.paths.up, self._replicas(record)))

    def _handing_out(self, record: int, replicas: list[int]) -> list[int]:
        """Return those of some replicas that are live, and neither silent nor lying."""
        is_aimed = self.rows["key"][record] in self.dht.nodes.dht_arrays.aims
        live = (node for node in replicas if node >= 0 and self.node["up"][node])
        behaviour = self.node["behaviour"]
        return [n for n in live if not behaviour[n] or (behaviour[n] >= AIMED and not is_aimed)]

    def hosts(self, record: int, *, is_global: bool = False) -> list[int]:
        """Return the hosts of all replicas of a record, or of those in the global ring."""
        nodes = self.dht.paths.stored(record)[0] if is_global else self._replicas(record)
        return [int(self.node["host"][node]) for node in nodes if node >= 0]

    def within_reach(self, record: int, gateway: int) -> dict[int, int | None]:
        """Return the hosts of a record's replicas in the global ring and a gateway's region's ring.

        Each has the access delay of its first such node, or None if that withholds the record.
        """
        paths = self.dht.paths
        rings = paths.rings_of_record(int(self.rows["home_region"][record]))
        groups = dict(zip(rings, paths.stored(record), strict=True))
        region = nodes.site_regions(self.model.network)[self.model.p.node_region[gateway]]
        hosts: dict[int, int | None] = {}
        for node in (int(each) for each in (*groups[0], *groups.get(1 + region, ())) if each >= 0):
            row = self.node[node]
            access_ns = int(row["access_ns"]) if self._handing_out(record, [node]) else None
            hosts.setdefault(int(row["host"]), access_ns)
        return hosts

    def is_cut_off(self, source: int, target: int, written_ns: int) -> bool:
        """Return whether the link between two hosts has been blocked since before a write."""
        arrays = self.dht.nodes.dht_arrays
        return bool(arrays.cut[source, target] and arrays.cut_ns[source, target] < written_ns)

    def voters(self, query: Query, host: int) -> list[tuple[int, int, int]]:
        """Return the rank, host and access delay of the other replicas that answer a quorum."""
        slots, targets = self._groups(query.key)[0]
        ranked = enumerate(targets if query.kind in WRITING else slots.tolist())
        live = [(rank, self.node[n]) for rank, n in ranked if n >= 0 and self.node["up"][n]]
        own = next((rank for rank, row in live if row["host"] == host), -1)
        is_aimed = self.rows["key"][query.key] in self.dht.nodes.dht_arrays.aims
        return [
            (rank, int(row["host"]), int(row["access_ns"]))
            for rank, row in live
            if rank != own
            and (not row["behaviour"] or (row["behaviour"] >= AIMED and not is_aimed))
        ]

    def write(self, record: int, coordinator: int) -> None:
        """Send a new version to the targets. Other replicas are outdated, and drop the record."""
        self.rows["expires_s"][record] = self.model.env.now // SECOND_NS + self.dht.paths.c.expiry_s
        for slots, targets in self._groups(record):
            slots[:] = [node if node in targets else -1 for node in slots]
        self._replicate(record, partial(self._send, coordinator, None), REPUBLISH, to_all=True)

    def _replicate(self, record: int, send: Callable[[int], bool], due: int, to_all: bool) -> None:
        """Give a record to its targets with `send`. It stays `due` if any is left without it."""
        self.rows["due"][record] = 0
        groups = self._groups(record)
        for slots, targets in groups:
            for node in targets:
                if to_all:
                    has_copy = slots is not groups[0][0] and node in groups[0][0]
                else:
                    has_copy = node in self._replicas(record)
                has_copy = has_copy or send(int(self.node["host"][node]))
                if node in slots:
                    continue
                spare = [slot for slot, other in enumerate(slots) if other not in targets]
                dead = [slot for slot in spare if slots[slot] not in self._live(record)]
                if has_copy:
                    slots[dead[0] if dead else spare[-1]] = node
                else:
                    self.rows["due"][record] = due
                    self.model.ledgers.note("dht_copy_deferred")

    def _send(self, sender: int, sent: list[int] | None, host: int) -> bool:
        """Try to send a copy. One for maintenance needs bandwidth, and is listed in `sent`."""
        model = self.model
        size = model.p.directory.record_bytes
        if sender != host and model.links.blocked(sender, host):
            return False
        if sent is not None:
            if sender != host:
                if min(self.budgets[0][sender], self.budgets[1][host]) <= 0:
                    model.ledgers.note("dht_out_of_bandwidth")
                    return False
                self.budgets[0][sender] -= size
                self.budgets[1][host] -= size
            sent.append(host)
        if sent is None:
            model.ledgers.records(model.env.now, sender, host, int(sender != host))
        elif sender != host:
            sites = model.p.node_region[sender], model.p.node_region[host]
            model.ledgers.count_maintenance(model.env.now, sites, 1, size)
        model.count_unqueued(sender, host, size, passes=True)
        return True

    def maintain(self, now_ns: int) -> None:
        """At the end of a second, send the records that are due, and count the unreachable ones."""
        p = self.model.p
        rates = (per_node(link.bits_per_s, len(p.node_region)) for link in (p.uplink, p.downlink))
        self.budgets = [[rate // 8 for rate in each] for each in rates]
        joined = [now_ns - SECOND_NS <= since < now_ns for since in self.node["since_ns"]]
        leases = self.model.population.lease_until_ns
        for record, row in enumerate(self.rows):
            if any(joined[node] for _, targets in self._groups(record) for node in targets):
                row["due"] = row["due"] or HANDOVER
            is_periodic = self._run_timers(record, now_ns // SECOND_NS)
            is_registered = record >= p.agents or now_ns < leases[record]
            republished = self._send_due(record, is_registered, is_periodic) if row["due"] else 0
            is_counted = record < p.agents and is_registered
            is_unreachable = is_counted and self._is_unreachable(record)
            row["unreachable_s"] = seconds = (int(row["unreachable_s"]) + 1) * is_unreachable
            if is_counted:
                place = second_of(now_ns), int(self.model.population.region[record])
                sums = self.model.ledgers.dht_records.setdefault(place, [0] * 6)
                copies = len(set(self._replicas(record)))
                for column, amount in enumerate(
                    (1, copies, seconds > 0, seconds == 1, 0, republished)
                ):
                    sums[column] += amount
                sums[tables.LONGEST] = max(sums[tables.LONGEST], seconds * SECOND_NS)

    def _gateways(self, record: int) -> list[int]:
        """Return the running gateways of a record's publisher, its home first."""
        population = self.model.population
        owner = record % self.model.p.agents
        both = (int(population.home[owner]), int(population.secondary[owner]))
        return [gateway for gateway in both if not self.model.down[gateway]]

    def _run_timers(self, record: int, second: int) -> bool:
        """Expire a record, or make it due. Return whether it now goes to all its targets."""
        row = self.rows[record]
        c = self.dht.paths.c
        if row["expires_s"] <= second:
            self.model.ledgers.note("dht_expired")
            for slots in self.dht.paths.stored(record):
                slots[:] = -1
        if is_copied := row["replicate_s"] <= second:
            row["replicate_s"] += c.replicate_s
            row["due"] = max(row["due"], REPLICATE)
        if is_renewed := row["republish_s"] <= second and bool(self._gateways(record)):
            row["republish_s"] = second + c.republish_s
            row["expires_s"] = second + c.expiry_s
            row["due"] = REPUBLISH
        return bool(is_copied or is_renewed)

    def _send_due(self, record: int, is_registered: bool, is_periodic: bool) -> int:
        """Hand a record over, copy it or renew it. Return the copies sent, except handovers."""
        model = self.model
        due = int(self.rows["due"][record])
        is_valid = self.rows["expires_s"][record] > model.env.now // SECOND_NS
        senders = self._gateways(record) if due == REPUBLISH and is_valid else []
        honest = self._handing_out(record, self._replicas(record))
        senders += [int(self.node["host"][node]) for node in honest]
        sent: list[int] = []
        if senders:
            self.dht.nodes.dht_arrays.publishing[senders[0]] += is_periodic and is_registered
            send = partial(self._send, senders[0], sent) if is_registered else lambda _: True
            self._replicate(record, send, due, is_periodic)
        if due != HANDOVER:
            model.ledgers.note("dht_republished" if due == REPUBLISH else "dht_replicated")
            return len(sent)
        for host in sent:
            size = model.p.directory.record_bytes
            model.ledgers.registry(model.env.now, host, tables.MOVED_IN, 1, size)
            model.ledgers.note("dht_handed_over")
        return 0

    def _is_unreachable(self, record: int) -> bool:
        """Return whether the lookups of some region with live nodes can get no replica's answer."""
        paths = self.dht.paths
        rings = paths.rings_of_record(int(self.rows["home_region"][record]))
        groups = dict(zip(rings, paths.stored(record), strict=True))
        if not any(node in self._live(record) for node in groups[0]):
            self.model.ledgers.note("dht_no_global_replica")
        askers = list(filter(paths.up, range(len(self.node))))
        host = self.node["host"]
        is_open = self.dht.nodes.maintenance.answers_in_time(paths.dht)
        for region in dict.fromkeys(paths.region[node] for node in askers):
            replicas = self._handing_out(record, [*groups[0], *groups.get(1 + region, ())])
            if not any(
                paths.region[asker] == region and is_open[host[asker], host[node]]
                for node in replicas
                if self.model.registry.lies[host[node]] != DENY
                for asker in askers
            ):
                return True
        return not askers
