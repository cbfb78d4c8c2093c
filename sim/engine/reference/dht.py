"""The reference model's DHT: it routes each query, and keeps each record on its replicas."""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial
from typing import TYPE_CHECKING, Any

from sim.engine.reference.parts import Lost, Query, Steps, second_of
from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import kinds, tables
from sim.world.agents.dht_nodes import DhtNodes
from sim.world.agents.draws import scaled
from sim.world.agents.kinds import WRITING
from sim.world.agents.parameters import DHT_GATEWAYS, per_node
from sim.world.agents.tables import RECEIVED_BYTES, SENT_BYTES
from sim.world.chance import mix
from sim.world.routing.nodes import HANDOVER, PAST_DRAW, REPUBLISH
from sim.world.routing.parameters import AIMED, FOUND, ITERATIVE, OUTCOMES, QUORUM, WRITE
from sim.world.routing.paths import Lookup, Paths

if TYPE_CHECKING:
    from sim.engine.reference.model import Reference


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
        self.gateways_route = dht.nodes == DHT_GATEWAYS
        self.nodes = DhtNodes(model.p, model.network, model.population, model.keys, model.streams)
        self.paths = Paths(self.nodes.dht_arrays)
        self.records = ReplicasReference(self)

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
        if self.gateways_route:
            self._count_on_links(query, found, gateway, host)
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
        member = mix(self.model.keys["query_loss"], query.ident, query.attempt) % len(
            arrays.node_of
        )
        other = int(arrays.node["host"][arrays.node_of[member]])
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

    def update_liveness(self, boundary_ns: int) -> None:
        """Update which nodes are up, at the boundary between two time steps."""
        rows = self.nodes.dht_arrays.node
        nodes = self.nodes
        for member, node in enumerate(nodes.dht_arrays.node_of.tolist()):
            if nodes.agents:
                up = self.model.online(member)
            else:
                up = not self.model.down[int(rows["host"][node])]
            if bool(rows["up"][node]) != up:
                rows["before_ns"][node] = rows["since_ns"][node]
                rows["since_ns"][node] = boundary_ns
                rows["up"][node] = up
                nodes.dht_arrays.constants["changed"] = 1
                self.model.ledgers.note("dht_came" if up else "dht_went")


class ReplicasReference:
    """Which nodes store each record, as writes, handovers and republishes leave it."""

    def __init__(self, dht: DhtReference) -> None:
        self.dht = dht
        self.model = dht.model
        self.rows = dht.nodes.dht_arrays.record
        self.node = dht.nodes.dht_arrays.node
        self.budgets: list[list[int]] = []
        """The bytes that each host may still send, and receive, in this second's maintenance."""
        for record in range(len(self.rows)):
            self._place_at_start(record)

    def _place_at_start(self, record: int) -> None:
        paths = self.dht.paths
        key = int(self.rows["key"][record])
        published_ns = int(self.rows["republish_s"][record] - paths.c.republish_s) * SECOND_NS
        rings = paths.rings_of_record(int(self.rows["home_region"][record]))
        for ring, slots in zip(rings, paths.stored(record), strict=True):
            targets = paths.targets(ring, key, partial(self._was_up, published_ns))
            slots[: len(targets)] = targets
        for slots, targets in self._groups(record) if self._live(record) else ():
            if any(self.node["since_ns"][node] > published_ns for node in targets):
                slots[:] = targets + [-1] * (len(slots) - len(targets))

    def _was_up(self, t_ns: int, node: int) -> bool:
        paths = self.dht.paths
        if t_ns >= self.node["before_ns"][node]:
            return paths.was_up(node, t_ns)
        bits = mix(int(paths.bundle.draw[PAST_DRAW]), paths.ids[node])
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

    def hosts(self, record: int, *, is_global: bool = False) -> list[int]:
        """Return the hosts of all replicas of a record, or of those in the global ring."""
        nodes = self.dht.paths.stored(record)[0] if is_global else self._replicas(record)
        return [int(self.node["host"][node]) for node in nodes if node >= 0]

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
            if rank != own and (not row["malice"] or (row["malice"] >= AIMED and not is_aimed))
        ]

    def write(self, record: int, coordinator: int) -> None:
        """Send a new version to the targets. Other replicas are outdated, and drop the record."""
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
        model.ledgers.records(model.env.now, sender, host, int(sender != host))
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
            if is_periodic := row["republish_s"] <= now_ns // SECOND_NS:
                row["republish_s"] += self.dht.paths.c.republish_s
                row["due"] = REPUBLISH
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

    def _send_due(self, record: int, is_registered: bool, is_periodic: bool) -> int:
        """Hand a record over or republish it, and return the number of copies republished."""
        model = self.model
        due = int(self.rows["due"][record])
        owner = record % model.p.agents
        gateways = (int(model.population.home[owner]), int(model.population.secondary[owner]))
        senders = [gateway for gateway in gateways if due == REPUBLISH and not model.down[gateway]]
        senders += [int(self.node["host"][node]) for node in self._live(record)]
        sent: list[int] = []
        if senders:
            send = partial(self._send, senders[0], sent) if is_registered else lambda _: True
            self._replicate(record, send, due, is_periodic)
        if due == REPUBLISH:
            model.ledgers.note("dht_republished")
            return len(sent)
        for host in sent:
            size = model.p.directory.record_bytes
            model.ledgers.registry(model.env.now, host, tables.MOVED_IN, 1, size)
            model.ledgers.note("dht_handed_over")
        return 0

    def _is_unreachable(self, record: int) -> bool:
        """Return whether the lookups of some region with live nodes can find no live replica."""
        paths = self.dht.paths
        live = self._live(record)
        if any(node in live for node in paths.stored(record)[0]):
            return False
        self.model.ledgers.note("dht_no_global_replica")
        regions = {paths.region[node] for node in range(len(self.node)) if paths.up(node)}
        return not live or regions != {paths.region[node] for node in live}
