"""The reference model's registry: shard hosts, record versions, queries, and losses in crashes.

Each query is one SimPy process. Its coordinator is the shard host that serves it and waits for a
quorum of the other replicas. An agent's home is the gateway that its record names. The "desk" is
the stage after ingress at which gateways limit registrations and move agents to a new home.
"""

from __future__ import annotations

from copy import copy
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import simpy

from sim.world.agents import kinds, tables
from sim.world.agents.changes import CopiesLost, LinkChange
from sim.world.agents.draws import scaled
from sim.world.agents.kinds import GRID_NS, NEVER, RE_HOME
from sim.world.agents.parameters import DENY, STALE_LIE, work_ns
from sim.world.agents.population import Neighbours
from sim.world.agents.state.registry import base_hosts, registration_limits
from sim.world.chance import mix
from sim.world.registry.limits import ADMITTED, RegistrationMeter
from sim.world.registry.placement import Placement, coordinator, hand_over, repair_placement
from sim.world.registry.quorum import DOWN_NS, quorum_wait_ns
from tests.world.agents.reference.arithmetic import jittered_ns
from tests.world.agents.reference.dht import DhtReference
from tests.world.agents.reference.parts import (
    WRITING,
    Lost,
    Message,
    OrderedStage,
    Query,
    QueuedJob,
    Steps,
)

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference

EVERYONE = -1


@dataclass(eq=False, slots=True)
class RecordVersions:
    """The newest version of an agent's record, and the one before it."""

    coordinator: int = EVERYONE
    """The node that wrote the newest version, or EVERYONE if all replicas have it."""
    written_ns: int = 0
    version: int = 0
    missed: int = 0
    """The hosts that lack this version because a link was blocked. Bit i stands for the shard's
    host number i."""
    confirmed: tuple[int, ...] = ()
    """The positions of the shard's hosts that had this version when it was acknowledged."""
    before: tuple[int, int, int] = (0, 0, 0)
    """The lease, home gateway and secondary gateway in the previous version."""


@dataclass(eq=False, slots=True)
class Write:
    """An acknowledged write that has not taken effect yet."""

    time_ns: int
    query: Query
    node: int
    missed: int
    confirmed: tuple[int, ...]


class RegistryReference:
    """All replicas of all shards."""

    def __init__(self, model: Reference, priority: int) -> None:
        self.model = model
        self.p = model.p
        self.env = model.env
        self.d = model.p.directory
        nodes = len(self.p.node_region)
        self.base: Placement = base_hosts(self.p)
        self.hosts = self.base
        self.known_down = [False] * nodes
        self.down_since_ns = [0] * nodes
        self.viewed_ns = 0
        self.meter = RegistrationMeter(registration_limits(self.p), nodes)
        self.neighbours = Neighbours(self.p, model.links.median)
        self.records = [RecordVersions() for _ in range(self.p.agents if self.p.recorded else 0)]
        self.moving: dict[int, None] = {}
        self.wronged_ns: dict[int, int] = {}
        """When agents lost or failed to get a registration through the network's fault."""
        self.written: list[Write] = []
        self.confirming: list[tuple[int, simpy.Event]] = []
        self.desk = OrderedStage(self.env, priority, self._admit_at_desk)
        self.dht = DhtReference(model) if self.p.dht else None
        self.attacks: dict[int, None] = {}
        self.lies = [0] * nodes

    # -- the desk -----------------------------------------------------------------------------

    @property
    def has_desk(self) -> bool:
        """Whether messages must pass the stage that limits registrations and re-homes agents."""
        return self.d.re_home or self.d.registration_limits is not None

    def _admit_at_desk(self, m: Message, gateway: int, event: simpy.Event) -> None:
        """Re-home the sender if needed; `event` succeeds if `m` passes the registration limits."""
        self._consider_move(m, gateway)
        if m.kind == kinds.REGISTRATION:
            is_registered = self.env.now < int(self.model.population.lease_until_ns[m.source])
            verdict = self.meter.admit(gateway, self.env.now, m.source if is_registered else None)
            if verdict != ADMITTED:
                self.model.ledgers.registry(self.env.now, gateway, tables.LIMITED)
                event.fail(
                    Lost((kinds.GATEWAY_REGISTRATIONS, kinds.ALL_REGISTRATIONS)[verdict - 1])
                )
                return
        event.succeed()

    def _consider_move(self, m: Message, gateway: int) -> None:
        """If the sender's home gateway is known to be down, make `gateway` its new home."""
        population = self.model.population
        agent = m.source
        if not self.d.re_home or agent in self.moving:
            return
        home = int(population.home[agent])
        second = int(population.secondary[agent])
        if not self.known_down[home] or gateway != second or gateway == home:
            return
        if self.env.now < int(population.lease_until_ns[agent]):
            self.moving[agent] = None
            query = Query(agent, m, self.env.now)
            query.kind = RE_HOME
            query.ident = m.ident | kinds.RE_HOME_ID_BIT
            query.fails_over = False
            self.model.caches[gateway].live.append(query)
            self.env.process(self.query(query, gateway))

    # -- one query ----------------------------------------------------------------------------

    def query(self, query: Query, gateway: int) -> Steps:
        """Carry a query to its coordinator, and the answer back."""
        ident = query.ident
        attempt = query.attempt
        model = self.model
        query.gateway = gateway
        asked_ns = self.env.now
        try:
            if self.dht is None:
                yield from self._send_to_coordinator(query, gateway)
            else:
                yield from self.dht.find(query, gateway)
            host = query.host
            yield model.stations.shard[host].serve(
                QueuedJob(ident, attempt, self._query_cpu_ns(), query)
            )
            yield from self._execute(query, host)
            back_ns = 0
            if host != gateway:
                self._count_answer(query, host)
                back_ns = model.crossing_ns(host, gateway, ident, attempt, "answer")
            pair = (self.p.node_region[gateway], self.p.node_region[host])
            model.ledgers.count_latency(
                query, self.env.now, pair, self.env.now + back_ns - asked_ns
            )
            yield self.env.timeout(back_ns)
        except Lost:
            query.failed_ns = max(query.asked_ns + self.d.timeout_ns, self.env.now + GRID_NS)
            yield self.env.timeout(query.failed_ns - self.env.now)
            if query.kind == RE_HOME:
                self.moving.pop(query.key, None)
            query.resume_waiters(Lost(kinds.LOOKUP_FAILED))
        else:
            query.resume_waiters(None)
        if query in model.caches[gateway].live:
            model.caches[gateway].live.remove(query)

    def _send_to_coordinator(self, query: Query, gateway: int) -> Steps:
        """Send a query directly to its coordinator."""
        host = self._coordinator(query.key, gateway, query.attempt)
        if query.fails_over and self.known_down[host]:
            self.model.ledgers.note("record_kept_by_gateway")
            host = gateway
        query.host = host
        region = self.p.node_region
        away = int(host != gateway)
        pair = (region[gateway], region[host])
        sums = (away, away, away, away, away * self.d.query_bytes, pair[0] != pair[1], 0)
        self.model.ledgers.count_lookup(query, self.env.now, tables.ROUTE_FOUND, pair, sums)
        if away:
            bits = mix(self.model.keys["query_loss"], query.ident, query.attempt)
            passes = self.model.links.verdict(gateway, host, bits) is None
            self.model.count_unqueued(gateway, host, self.d.query_bytes, passes=passes)
            place = (query.ident, query.attempt, "query")
            yield self.env.timeout(self.model.crossing_ns(gateway, host, *place))

    def _count_answer(self, query: Query, host: int) -> None:
        """Count the bytes of an answer to another node."""
        bits = mix(self.model.keys["answer_loss"], query.ident, query.attempt)
        passes = self.model.links.verdict(host, query.gateway, bits) is None
        self.model.count_unqueued(host, query.gateway, self.d.answer_bytes, passes=passes)
        self.model.ledgers.count_answer(self.env.now, host, query.gateway)

    def _query_cpu_ns(self) -> int:
        return work_ns(self.d, self.d.query_bytes)

    def shard_of(self, key: int) -> int:
        return scaled(mix(self.model.keys["shard"], key), len(self.hosts))

    def _coordinator(self, key: int, gateway: int, attempt: int) -> int:
        row = self.hosts[self.shard_of(key)]
        links = self.model.links
        here = self.p.node_region[gateway]
        away = [links.median[here][self.p.node_region[host]] for host in row]
        return coordinator(row, away, [self.known_down[host] for host in row], attempt)

    def _execute(self, query: Query, host: int) -> Steps:
        """Perform a query's read or write at its coordinator, and wait for a quorum of replicas."""
        ledgers = self.model.ledgers
        writes = query.kind in WRITING
        ledgers.registry(self.env.now, host, tables.WRITE if writes else tables.READ)
        others = self._other_replicas(query.key, host)
        witnesses = [host]
        wait_ns = 0
        if (self.d.writes if writes else self.d.reads) == "quorum":
            voters = [(rank, node, 0) for rank, node in others]
            replicas = self.d.replicas
            if self.dht is not None:
                voters = self.dht.records.voters(query, host)
                replicas = self.dht.paths.group_size(0)
            trips = [self._round_trip_ns(query, host, *voter) for voter in voters]
            waited = quorum_wait_ns(trips, replicas)
            if waited is None:
                ledgers.registry(self.env.now, host, tables.FAILED_QUORUM)
                raise Lost(kinds.LOOKUP_FAILED)
            wait_ns = waited
            pairs = zip(voters, trips, strict=True)
            witnesses += [node for (_, node, _), t in pairs if t != DOWN_NS and t <= wait_ns]
        confirmed = tuple(rank for rank, node in others if node in witnesses)
        if not writes:
            self._read(query, host, witnesses)
            if self.d.records_per_read:
                wait_ns = self._read_in_turn(query)
        if wait_ns:
            ledgers.note("quorum")
            yield self._await_quorum(host, wait_ns)
        if writes:
            # A takeover may have replaced hosts while the write waited for its quorum.
            links = self.model.links
            others = self._other_replicas(query.key, host)
            missed = [rank for rank, node in others if links.blocked(host, node)]
            held_back = sum(1 << rank for rank in missed)
            for source, target in ((query.gateway, host), *((host, node) for _, node in others)):
                ledgers.records(self.env.now, source, target, int(source != target))
                passes = not self.model.links.blocked(source, target)
                self.model.count_unqueued(source, target, self.d.record_bytes, passes=passes)
            self.written.append(Write(self.env.now, query, host, held_back, confirmed))

    def _read_in_turn(self, query: Query) -> int:
        """Ask other replicas until enough have returned the record; return how long that takes."""
        missing = self.d.records_per_read - query.found
        others = self._unasked_replicas(query) if missing else []
        timeout_ns = self.p.replica_timeout_ns
        wait_ns = answers = 0
        for turn, (host, access_ns) in enumerate(others):
            if not missing or self.env.now + wait_ns >= query.asked_ns + self.d.timeout_ns:
                break
            trip_ns = self._ask_replica(query, host, access_ns, turn)
            wait_ns += min(trip_ns, timeout_ns)
            if trip_ns > timeout_ns:
                self.model.ledgers.note("replica_silent")
                continue
            answers += 1
            other = copy(query)
            self._read(other, host, [host])
            missing -= other.found
            if not query.found or (other.found and not other.is_stale):
                if other.found and (query.is_stale or not query.found):
                    self.model.ledgers.note("corrected" if query.found else "found_elsewhere")
                query.found, query.is_stale = other.found, other.is_stale
                query.home, query.secondary = other.home, other.secondary
        if not query.found and answers < len(others):
            self.model.ledgers.note("denial_unconfirmed")
            raise Lost(kinds.LOOKUP_FAILED)
        return wait_ns

    def _unasked_replicas(self, query: Query) -> list[tuple[int, int | None]]:
        """Return the other hosts that the gateway may ask, nearest first, with their access delays.

        The delay is None if the host's node withholds the record.
        """
        hosts: dict[int, int | None] = dict.fromkeys(self.hosts[self.shard_of(query.key)], 0)
        if self.dht is not None:
            hosts = self.dht.records.within_reach(query.key, query.gateway)
        region = self.p.node_region
        median = self.model.links.median[region[query.gateway]]
        useful = [host for host in hosts if host != query.host and not self.known_down[host]]
        return [(host, hosts[host]) for host in sorted(useful, key=lambda h: median[region[h]])]

    def _ask_replica(self, query: Query, host: int, access_ns: int | None, turn: int) -> int:
        """Count a request to a further replica and its response. Return their delay, or NEVER."""
        model = self.model
        gateway = query.gateway
        arrives = host == gateway or not model.links.blocked(gateway, host)
        returns = not model.links.blocked(host, gateway)
        if host != gateway:
            model.ledgers.count_request(self.env.now, gateway, host)
        model.count_unqueued(gateway, host, self.d.query_bytes, passes=arrives)
        if not arrives or model.down[host] or access_ns is None:
            return NEVER
        model.ledgers.registry(self.env.now, host, tables.READ)
        model.ledgers.count_load(model.stations.shard[host], served=1, busy=self._query_cpu_ns())
        if host == gateway:
            return 2 * access_ns + self._query_cpu_ns()
        model.ledgers.count_answer(self.env.now, host, gateway)
        model.count_unqueued(host, gateway, self.d.answer_bytes, passes=returns)
        return self._round_trip_ns(query, gateway, turn, host, access_ns) if returns else NEVER

    def _other_replicas(self, key: int, node: int) -> list[tuple[int, int]]:
        """Return (position, host) of a shard's replicas besides a node; none in a DHT.

        If the node has just been replaced, the last host in its region stands for it.
        """
        region = self.p.node_region
        row = self.hosts[self.shard_of(key)]
        own = [node] if node in row else [h for h in row if region[h] == region[node]][-1:]
        away = [(rank, host) for rank, host in enumerate(row) if host not in own]
        return [] if self.dht else away[: self.d.replicas - 1]

    def _round_trip_ns(self, query: Query, host: int, rank: int, node: int, access_ns: int) -> int:
        links = self.model.links
        key = self.model.keys["replica_trip"]
        blocked = links.blocked(host, node) or links.blocked(node, host)
        if self.model.down[node] or blocked:
            return DOWN_NS
        ways = ((host, node), (node, host))
        place = query.attempt << 8 | rank << 1
        wire = [
            links.delay_ns(a, b, mix(key, query.ident, place + i)) for i, (a, b) in enumerate(ways)
        ]
        return sum(wire) + 2 * access_ns + self._query_cpu_ns()

    def _await_quorum(self, host: int, wait_ns: int) -> simpy.Event:
        event = self.env.event()
        entry = (host, event)
        self.confirming.append(entry)

        def confirm(_: Any) -> None:
            if entry in self.confirming:
                self.confirming.remove(entry)
                event.succeed()

        self.env.timeout(wait_ns).callbacks.append(confirm)
        return event

    def _read(self, query: Query, host: int, witnesses: list[int]) -> None:
        """Answer with the newest version held by any of the replicas listed in `witnesses`."""
        agent = query.key
        query.is_stale = False
        is_denied = all(self.lies[node] == DENY for node in witnesses)
        if query.kind == kinds.LOOKUP_CAPABILITY:
            query.found = not is_denied
            self.model.ledgers.registry(self.env.now, host, tables.STALE, int(is_denied))
            return
        lease, home, second = self._newest_record(agent)
        lie = self.lies[host]
        if self.p.recorded:
            newest = any(self._serves_newest(agent, node) for node in witnesses)
            # A host cannot give a stale answer if there is no older version.
            if not newest and not (lie == STALE_LIE and self.records[agent].version == 0):
                lease, home, second = self.records[agent].before
                lease = 0 if lie == DENY else lease
                query.is_stale = True
                self.model.ledgers.registry(self.env.now, host, tables.STALE)
                self.model.ledgers.note("lied" if lie else "lagged")
        elif is_denied and self.env.now < lease:
            lease = 0
            self.model.ledgers.registry(self.env.now, host, tables.STALE)
        query.found = self.env.now < lease
        query.home = home
        query.secondary = second

    def _newest_record(self, agent: int) -> tuple[int, int, int]:
        """Return an agent's lease, home gateway and secondary gateway."""
        rows = self.model.population
        return int(rows.lease_until_ns[agent]), int(rows.home[agent]), int(rows.secondary[agent])

    def _serves_newest(self, agent: int, node: int) -> bool:
        return not self.lies[node] and self._has_newest(agent, node)

    def _has_newest(self, agent: int, node: int) -> bool:
        record = self.records[agent]
        model = self.model
        row = self.hosts[self.shard_of(agent)]
        if record.coordinator in (EVERYONE, node):
            return True
        if self.dht is not None:
            replicas = self.dht.records
            if replicas.is_cut_off(record.coordinator, node, record.written_ns):
                return False
            if self.d.writes == "quorum" and node in replicas.hosts(agent, is_global=True):
                return True
        if node in row and row.index(node) in record.confirmed:
            return True
        if node in row and record.missed >> row.index(node) & 1:
            return False
        bits = mix(model.keys["replica_copy"], agent, record.version << 16 | node)
        a, b = self.p.node_region[record.coordinator], self.p.node_region[node]
        links = model.links
        wire = jittered_ns(links.median[a][b], links.spread[a][b], links.shape, bits)
        return self.env.now >= record.written_ns + self.d.replication_lag_ns + wire

    # -- boundaries between time steps --------------------------------------------------------

    def publish(self, boundary_ns: int) -> None:
        """Apply the writes made up to this boundary, and update which nodes are known down."""
        if boundary_ns <= self.viewed_ns:
            return
        self.viewed_ns = boundary_ns
        self.model.failover.check_gateways(boundary_ns)
        writes = self.written
        self.written = []
        for write in sorted(writes, key=lambda w: (w.time_ns, w.query.ident, w.query.attempt)):
            self._apply_write(write)
        self._detect_failures(boundary_ns)
        if self.dht is not None:
            self.dht.end_step(boundary_ns)
        self.model.failover.update_searches(boundary_ns)

    def _apply_write(self, write: Write) -> None:
        query = write.query
        population = self.model.population
        agent = write.query.key
        old = self._newest_record(agent)
        if self.p.recorded:
            record = self.records[agent]
            record.before = old
            record.coordinator = write.node
            record.written_ns = write.time_ns
            record.version = record.version + 1
            record.missed = write.missed
            record.confirmed = write.confirmed
        if self.dht is not None:
            self.dht.records.write(agent, write.node)
        if query.kind == RE_HOME:
            region = int(population.region[agent])
            population.home[agent] = query.gateway
            population.secondary[agent] = self.neighbours.after(
                region, query.gateway, old[1], self.known_down, int(population.ident[agent])
            )
            self.moving.pop(agent, None)
            self.model.ledgers.registry(self.env.now, query.gateway, tables.RE_HOMED)
        else:
            lease = self.d.lease_ns
            population.lease_until_ns[agent] = write.time_ns + lease if lease else NEVER
            self.wronged_ns.pop(agent, None)
        if query.fails_over:
            self.model.failover.move(agent, query.gateway)

    def _detect_failures(self, boundary_ns: int) -> None:
        """Mark the nodes that have been down for the timeout, and reassign their shards."""
        model = self.model
        timeout = self.d.timeout_ns
        before = self.known_down
        self.known_down = [
            down and boundary_ns - since >= timeout
            for down, since in zip(model.down, self.down_since_ns, strict=True)
        ]
        if self.known_down == before or self.d.replicas == 1 or self.dht is not None:
            return
        down = [node for node, known in enumerate(self.known_down) if known]
        p = self.p
        after = repair_placement(self.hosts, self.base, p.gateways, p.node_region, down=down)
        records = [0] * len(after)
        for agent, lease in enumerate(model.population.lease_until_ns.tolist()):
            records[self.shard_of(agent)] += boundary_ns < lease
        for move in hand_over(self.hosts, after, records, self.d.record_bytes, down=down):
            model.ledgers.registry(self.env.now, move.target, tables.TAKEN_OVER)
            model.ledgers.registry(
                self.env.now, move.target, tables.MOVED_IN, move.records, move.size_bytes
            )
            model.ledgers.records(self.env.now, move.source, move.target, move.records)
        changed = [old != new for old, new in zip(self.hosts, after, strict=True)]
        for agent, record in enumerate(self.records):
            if changed[self.shard_of(agent)]:
                record.missed = 0
                record.coordinator = EVERYONE
        self.hosts = after

    # -- faults -------------------------------------------------------------------------------

    def crash(self, node: int) -> None:
        """Fail the queries that wait for a quorum at a node, and lose its unreplicated writes."""
        for entry in [entry for entry in self.confirming if entry[0] == node]:
            self.confirming.remove(entry)
            entry[1].fail(Lost(kinds.CRASH))
        if not self.p.replicated:
            return
        gone = [w for w in self.written if w.node == node and self._is_only_copy(w, w.query.key)]
        for write in gone:
            self._lose_write(write)
        for agent, record in enumerate(self.records):
            if record.coordinator == node and self._is_only_copy(record, agent):
                self._roll_back_record(agent)

    def _lose_write(self, write: Write) -> None:
        self.written.remove(write)
        self.model.ledgers.registry(self.env.now, write.node, tables.LOST_WRITE)
        if write.query.kind == RE_HOME:
            self.moving.pop(write.query.key, None)

    def _is_only_copy(self, written: Write | RecordVersions, agent: int) -> bool:
        """Return whether a write to an agent's record exists only at the node that accepted it.

        That is so if the record has other replicas, but the replication lag has not yet passed or
        blocked links have kept the write from all of them.
        """
        if isinstance(written, Write):
            node = written.node
            time_ns = written.time_ns
        else:
            node = written.coordinator
            time_ns = written.written_ns
        waits = time_ns + self.d.replication_lag_ns > self.env.now
        if self.dht is not None:
            replicas = self.dht.records
            hosts = [host for host in replicas.hosts(agent) if host != node]
            is_alone = waits or all(replicas.is_cut_off(node, host, time_ns) for host in hosts)
            return bool(hosts) and is_alone and self.d.writes != "quorum"
        others = [rank for rank, _ in self._other_replicas(agent, node)]
        return bool(others) and (waits or all(written.missed >> rank & 1 for rank in others))

    def switch_attack(self, place: int, on: bool) -> None:
        """Begin the attack with the index `place` if `on` is True, or else end it."""
        self.attacks.pop(place, None)
        if on:
            self.attacks[place] = None
        if self.dht is not None:
            self.dht.set_attacks(self.attacks)
        self.lies = self.p.lies(self.attacks)

    def lose_shards(self, change: CopiesLost) -> None:
        """Delete copies of shards at their hosts, and restore them from surviving replicas."""
        left = {
            shard: [host for host in self.hosts[shard] if host not in change.nodes]
            for shard in change.shards
            if any(host in change.nodes for host in self.hosts[shard])
        }
        for write in [w for w in self.written if self._lost_with(w, w.query.key, left, change)]:
            self._lose_write(write)
        population = self.model.population
        for agent in range(self.p.agents):
            shard = self.shard_of(agent)
            if left.get(shard) == []:
                if self.env.now < int(population.lease_until_ns[agent]):
                    self.wronged_ns.setdefault(agent, self.env.now)
                    self.model.ledgers.registry(
                        self.env.now, self.hosts[shard][0], tables.LOST_WRITE
                    )
                population.lease_until_ns[agent] = 0
                if self.records:
                    self.records[agent].coordinator = EVERYONE
                    self.records[agent].missed = 0
            elif self.records and self._lost_with(self.records[agent], agent, left, change):
                self._roll_back_record(agent)
        self._restore_replicas(left, change)

    def _lost_with(
        self,
        written: Write | RecordVersions,
        agent: int,
        left: dict[int, list[int]],
        change: CopiesLost,
    ) -> bool:
        """Return whether a write is lost if only the hosts in `left` keep their copies."""
        copies = left.get(self.shard_of(agent))
        if not copies:
            return copies is not None
        node = written.node if isinstance(written, Write) else written.coordinator
        return node in change.nodes and self._is_only_copy(written, agent)

    def _restore_replicas(self, left: dict[int, list[int]], change: CopiesLost) -> None:
        records = [0] * len(self.hosts)
        for agent, lease in enumerate(self.model.population.lease_until_ns.tolist()):
            records[self.shard_of(agent)] += self.env.now < lease
        for shard, copies in left.items():
            for host in self.hosts[shard] if copies else ():
                if host in change.nodes:
                    size = records[shard] * self.d.record_bytes
                    self.model.ledgers.registry(
                        self.env.now, host, tables.MOVED_IN, records[shard], size
                    )
                    self.model.ledgers.records(self.env.now, copies[0], host, records[shard])
                    self.model.ledgers.note("copied_anew")

    def _roll_back_record(self, agent: int) -> None:
        record = self.records[agent]
        population = self.model.population
        self.model.ledgers.registry(self.env.now, record.coordinator, tables.LOST_WRITE)
        record.coordinator = EVERYONE
        record.missed = 0
        lease, home, second = record.before
        if lease < int(population.lease_until_ns[agent]):
            self.wronged_ns.setdefault(agent, self.env.now)
        population.lease_until_ns[agent] = lease
        population.home[agent] = home
        population.secondary[agent] = second

    def on_link_change(self, change: LinkChange) -> None:
        """Replicate the writes that a blocked link has delayed, if that link is open again."""
        if self.dht is not None:
            self.dht.nodes.on_link_change(change, self.env.now)
        for write in self.written:
            write.missed = self._unreachable_replicas(write.missed, write.node, write.query.key)
        for agent, record in enumerate(self.records):
            if record.missed:
                record.missed = self._unreachable_replicas(record.missed, record.coordinator, agent)

    def _unreachable_replicas(self, missed: int, node: int, agent: int) -> int:
        """Return the bitmap `missed` without the replicas that `node` can reach again."""
        for rank, host in enumerate(self.hosts[self.shard_of(agent)]):
            if missed >> rank & 1 and not self.model.links.blocked(node, host):
                missed &= ~(1 << rank)
        return missed
