"""The reference agent model, with one SimPy process per message: slow, but written to be read.

It implements `sim/world/agents/README.md` a second time, with the interface of
`sim.world.agents.model.AgentModel`. The two share their parameters, workload, population and keyed
draws, but none of the code that simulates them.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import simpy

from sim.protocol.types import PayloadRef
from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import draws, kinds, tables
from sim.world.agents.changes import (
    Attack,
    Change,
    CopiesLost,
    CopyWaits,
    Disconnect,
    LinkChange,
    LinkRates,
    MachineBacklogs,
    NodeDown,
    NodeUp,
    ServiceRate,
    Surge,
    TunnelWaits,
)
from sim.world.agents.draws import scaled
from sim.world.agents.kinds import GRID_NS, MESSAGE
from sim.world.agents.parameters import AgentParameters, Traffic, Workers, work_ns
from sim.world.agents.population import affine, draw_population
from sim.world.agents.settings import QUOTA_BUCKETS, AgentQuota, ClosedLoop, TransactionBudget
from sim.world.agents.state.codes import FOUND
from sim.world.agents.state.links import flow_limits
from sim.world.agents.state.rows import CACHE_ROW
from sim.world.agents.state.warm_start import warm_up
from sim.world.agents.tables import STORED, Counters, DrainedTables
from sim.world.agents.workload import WorkloadDraws
from sim.world.chance import I64, Chance, mix
from sim.world.network.stations import serialisation_ns
from sim.world.network.tables import NetworkTables
from tests.world.agents.reference.arithmetic import below, jittered_ns
from tests.world.agents.reference.attempts import AttemptsReference
from tests.world.agents.reference.failover import FailoverReference
from tests.world.agents.reference.flows import FlowsReference
from tests.world.agents.reference.gates import GatesReference
from tests.world.agents.reference.lanes import MeterReference
from tests.world.agents.reference.parts import (
    HELD,
    Cache,
    Clock,
    Ledgers,
    Lost,
    Message,
    OrderedStage,
    Query,
    QueuedJob,
    ReferenceLinks,
    Request,
    Steps,
    at_priority,
)
from tests.world.agents.reference.payload import PayloadReference
from tests.world.agents.reference.registry import RegistryReference
from tests.world.agents.reference.service import ServiceReference
from tests.world.agents.reference.sessions import SessionsReference
from tests.world.agents.reference.stations import (
    BATCH,
    BATCH_TIMER,
    CACHE,
    DESK,
    FAULTS,
    PAYLOAD,
    PAYLOAD_TIMER,
    REBATCH,
    REBATCH_TIMER,
    STORE,
    StationsReference,
)
from tests.world.agents.reference.transit import TransitReference


def job(m: Message, station: Workers, added_ns: int = 0) -> QueuedJob:
    """Return a message, or the answer to it, as a unit of work for a queue with servers."""
    return QueuedJob(m.ident, m.attempt, work_ns(station, m.carried_bytes) + added_ns, m)


def _asks_secondary(m: Message) -> bool:
    """Return whether an attempt looks for its receiver at the secondary gateway."""
    return m.attempt % 4 in (1, 2)


class Reference:
    """Simulates agents message by message, with the interface and results of `AgentModel`."""

    def __init__(
        self, parameters: AgentParameters, network: NetworkTables, streams: Chance
    ) -> None:
        self.p = parameters
        self.env = Clock()
        self.network = network
        self.streams = streams
        self.keys = keys = draws.keys_of(streams)
        self.population = draw_population(parameters, network, keys)
        self.workload = WorkloadDraws(parameters, self.population, keys, streams)
        nodes = range(len(parameters.node_region))
        self.links = ReferenceLinks(parameters, network)
        limits = flow_limits(parameters, network).tolist()
        self.flows = FlowsReference(limits, parameters.window_bytes, self.links)
        self.ledgers = Ledgers(parameters, self.keys["sample"])
        self.traffic: dict[int, Traffic] = {t.kind: t for t in parameters.traffic}
        self.down = [False for _ in nodes]
        self.meter = MeterReference(len(nodes)) if parameters.metered else None
        self.stations = StationsReference(self.env, self.ledgers, parameters, self.down, self.meter)
        for one in self.stations.ingress:
            one.admit = self._admit
        for one in self.stations.egress:
            one.admit = self._admit_to_egress
        self.gates = GatesReference(self.env, self.ledgers, self.stations)
        self.credit_ns = [0 for _ in nodes]
        self.full_ns: dict[tuple[int, int | None], int] = {}
        self.budget_ns: dict[tuple[int, int | None], int] = {}
        """When each gateway's bucket of an agent is full again. None is the spare bucket."""
        lookups = [OrderedStage(self.env, CACHE, self._resolve_from_cache) for _ in nodes]
        self.caches = list(map(Cache, lookups))
        self._warm_up()
        self.arrivals = OrderedStage(self.env, STORE, self._deliver_or_store)
        self.stored: dict[int, list[tuple[Message, int, int, simpy.Event]]] = {}
        self.service = ServiceReference(self)
        self.attempts = AttemptsReference(self)
        self.registry = RegistryReference(self, DESK)
        self.failover = FailoverReference(self)
        self.transit = TransitReference(self, (BATCH, BATCH_TIMER), second=False)
        self.onward = TransitReference(self, (REBATCH, REBATCH_TIMER), second=True)
        self.payload = PayloadReference(self, (PAYLOAD, PAYLOAD_TIMER))
        self.next_cell = self.counted_ns = 0
        self.sessions = SessionsReference(self)
        self._start_closed_loop_agents()

    def _warm_up(self) -> None:
        """Start with the leases and cache entries that `AgentModel` starts with."""
        slots = self.p.directory.cache_slots
        rows = np.zeros(len(self.p.gateways) * slots, CACHE_ROW)
        rows["key"] = -1
        warm_up(self.p, self.population, rows, self.streams)
        for index in np.flatnonzero(rows["key"] >= 0).tolist():
            asked_ns, _, key, _, state, home, secondary = rows[index].tolist()
            query = Query(key, Message(0, MESSAGE, 0, key, 0, asked_ns), asked_ns)
            query.answered, query.found = True, state == FOUND
            query.home, query.secondary = home, secondary
            self.caches[self.p.gateways[index // slots]].entries[index % slots] = query

    # -- the engine's calls -------------------------------------------------------------------

    def advance(self, now_ns: int, horizon_ns: int | None = None) -> None:
        """Run everything up to and including `now_ns`. This model never runs ahead."""
        while self.next_cell * GRID_NS < now_ns:
            start_ns = self.next_cell * GRID_NS
            self._run_to(start_ns)
            self._end_step(start_ns)
            if start_ns % SECOND_NS == 0:
                self.service.end_second()
            self.payload.replace_relays()
            self.payload.request_wanted()
            at_priority(self.env, 0, 1).callbacks.append(self._begin_step)
            cell = self.workload.draw_arrivals(self.next_cell)
            rows = zip(*(column.tolist() for column in cell), strict=True)
            first = self.next_cell << kinds.ID_INDEX_BITS
            first_flooded = first + len(cell.time_ns) - self.workload.flood_count(self.next_cell)
            for ident, (time_ns, kind, source, target, size) in enumerate(rows, first):
                message = Message(ident, kind, source, target, size, time_ns)
                message.is_flooded = ident >= first_flooded
                self.env.process(self.send_when_due(message))
            self.next_cell += 1
        self._run_to(now_ns)
        if now_ns % GRID_NS == 0:
            self._end_step(now_ns)

    def apply(self, change: Change) -> None:
        """Apply a fault after everything at the present instant."""
        match change:
            case NodeDown(node):
                self._crash(node)
            case NodeUp(node):
                self.down[node] = False
                for agent in filter(self.online, list(self.stored)):
                    self.sessions.release(agent)
            case ServiceRate():
                self.stations.throttle(change.node, change.service_ppm, change.links_ppm)
            case LinkRates():
                self.stations.set_rates(change.uplink_ppm, change.downlink_ppm)
            case LinkChange():
                self.links.change(change)
                self.registry.on_link_change(change)
            case TunnelWaits(waits_ns):
                self.links.waits_ns = waits_ns
            case CopyWaits(waits_ns):
                self.links.copy_waits_ns = waits_ns
            case MachineBacklogs():
                self.gates.release(change)
            case Disconnect():
                self.sessions.disconnect(change)
            case Surge():
                self.workload.surge(change)
            case CopiesLost():
                self.registry.lose_shards(change)
            case Attack(place, on):
                self.workload.attack(place, on)
                self.registry.switch_attack(place, on)
                self.payload.switch_attack(place, on)
        # Resume the processes that lost something, so that they notice the loss.
        self._run_to(self.env.now)

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        return self.payload.new_refs(validator, now_ns)

    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> list[int]:
        return self.payload.held_by_all(refs)

    def pull(self, validator: int, refs: tuple[PayloadRef, ...], overdue: int = 0) -> None:
        self.payload.pull(validator, refs, overdue)

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        self.payload.fetch(refs, validators, signers)

    def resend(self, closed_by_ns: int) -> None:
        self.payload.resend(closed_by_ns)

    def commit(self, refs: tuple[PayloadRef, ...], now_ns: int) -> None:
        for ref in refs:
            for message in self.payload.commit(ref, now_ns):
                if self._conclude(message):
                    self.record_outcome(message, kinds.DELIVERED)

    def take_use(self) -> list[list[int]]:
        assert self.meter is not None
        return self.meter.take(self.env.now)

    def drain(self, final: bool = False) -> DrainedTables:
        if final and self.env.now % SECOND_NS:
            self._count_connected()
        if final:
            self.service.end_step()
            self.service.end_second()
        return self.ledgers.drain(None if final else (self.env.now - 1) // SECOND_NS)

    def counters(self) -> Counters:
        stored = [0] * len(kinds.KINDS)
        for rows in self.stored.values():
            for message, *_ in rows:
                stored[message.kind] += 1
        return self.ledgers.counters(stored)

    # -- time ---------------------------------------------------------------------------------

    def _run_to(self, now_ns: int) -> None:
        """Run to the end of an instant: SimPy's own `until` would stop before it."""
        end = at_priority(self.env, FAULTS, now_ns - self.env.now)
        self.env.run(until=end)

    def _begin_step(self, _: simpy.Event) -> None:
        """Do what is due in the first nanosecond of a time step, before all else."""
        self.failover.watch_commits(self.env.now - 1)
        self.attempts.begin_step(self.env.now - 1)

    def _end_step(self, now_ns: int) -> None:
        """Do what is due at a step boundary. Calling this again at that boundary is harmless."""
        self._expire_stored_messages(now_ns)
        self.service.end_step()
        self.registry.publish(now_ns)
        if now_ns % SECOND_NS == 0 and now_ns > self.counted_ns:
            self.counted_ns = now_ns
            self._count_connected()

    def _count_connected(self) -> None:
        """Count each online agent at the first of its two gateways that is up."""
        for agent in filter(self.online, range(self.p.agents)):
            if up := [gateway for gateway in self._gateways_of(agent) if not self.down[gateway]]:
                self.ledgers.machine(self.env.now, up[0], tables.CONNECTED, 1)

    def count_unqueued(self, source: int, target: int, size: int, *, passes: bool) -> None:
        """Count bytes of the directory on the links of two nodes; `passes` if they get across."""
        if source != target:
            self.ledgers.machine(self.env.now, source, tables.SENT_BYTES, size)
            if passes and not self.down[target]:
                self.ledgers.machine(self.env.now, target, tables.RECEIVED_BYTES, size)

    def _gateways_of(self, agent: int) -> tuple[int, int]:
        return int(self.population.home[agent]), int(self.population.secondary[agent])

    def online(self, agent: int) -> bool:
        return bool(self.population.session[agent] & 1)

    def _take_sequence_number(self, agent: int) -> int:
        number = int(self.population.sequence[agent])
        self.population.sequence[agent] += 1
        return number

    # -- workload -----------------------------------------------------------------------------

    def send_when_due(self, message: Message) -> Steps:
        yield self.env.timeout(message.created_ns - self.env.now)
        if self.online(message.source):
            self.set_regions(message)
            self.attempts.begin(message)

    def _start_closed_loop_agents(self) -> None:
        traffic = self.traffic.get(kinds.TRANSACTION)
        if traffic is None or not isinstance(traffic.arrivals, ClosedLoop):
            return
        self.think_table = list(draws.exponential_table(traffic.arrivals.think_ns))
        order = affine(self.keys["population"], 5, self.p.agents)
        loops = self.p.agents * traffic.arrivals.share_ppm // PPM
        for place in range(loops):
            agent = (place - order.offset) * order.inverse % order.modulus
            self.env.process(self._run_closed_loop(agent, traffic.size_bytes))

    def _run_closed_loop(self, agent: int, size: int) -> Steps:
        """Repeat for ever: think, submit a transaction, and wait for its commit or failure."""
        key = self.keys["think"]
        while True:
            number = self._take_sequence_number(agent)
            yield self.env.timeout(draws.think_ns(self.think_table, key, agent, number))
            if self.online(agent):
                ident = kinds.LOOP_ID_BIT | agent << kinds.ID_INDEX_BITS | number
                message = Message(ident, kinds.TRANSACTION, agent, -1, size, self.env.now)
                message.over = self.env.event()
                self.set_regions(message)
                self.attempts.begin(message)
                yield message.over

    # -- one message --------------------------------------------------------------------------

    def set_regions(self, m: Message) -> None:
        """Fill in the regions under which a message is counted."""
        m.source_region = m.target_region = int(self.population.region[m.source])
        if m.kind in (MESSAGE, kinds.LOOKUP_ID):
            m.target_region = int(self.population.region[m.target])

    def _conclude(self, m: Message) -> bool:
        """End an attempt that has got through. Return whether it is the first of its request."""
        request = m.request
        is_first = request.is_open
        if not is_first:
            self.ledgers.count_duplicate(m, self.env.now)
        request.is_open = False
        request.mark_answered(self.env.now)
        self.attempts.release(request)
        return is_first

    def record_outcome(self, m: Message, outcome: int) -> None:
        self.ledgers.count_outcome(m, self.env.now, outcome)
        if not m.is_flooded:
            is_wrong = self._is_wrongly_refused(m, outcome)
            if is_wrong:
                self.ledgers.count_blame(m, self.env.now, tables.WRONGLY_REFUSED)
            self.service.finish(m, outcome, is_wrongly_refused=is_wrong)
        if m.over is not None:
            m.over.succeed()

    def _is_wrongly_refused(self, m: Message, reason: int) -> bool:
        """Return whether a request is dropped for lack of a record that the network owes."""
        if reason not in (kinds.NOT_REGISTERED, kinds.UNKNOWN_TARGET):
            return False
        agent = m.source if reason == kinds.NOT_REGISTERED else m.target
        is_denied = reason == kinds.UNKNOWN_TARGET and self._is_registered(agent)
        step_began_ns = (self.env.now - 1) // GRID_NS * GRID_NS
        return is_denied or self.registry.wronged_ns.get(agent, kinds.NEVER) <= step_began_ns

    def _choose(self, gateways: tuple[int, int], *, is_secondary: bool) -> int:
        """Return a home or a secondary. Where agents can move, a dead secondary is passed over."""
        home, secondary = gateways
        is_dead = self.p.moves and self.registry.known_down[secondary]
        return secondary if is_secondary and not is_dead else home

    def attempt(self, m: Message) -> Steps:
        """Take an attempt through all stages. Raises Lost."""
        gateway = self._choose(self._gateways_of(m.source), is_secondary=m.attempt % 2 == 1)
        gateway = m.refuge if m.refuge >= 0 else gateway
        yield from self._cross_last_mile(m, "access", m.source, gateway)
        yield self.stations.ingress[gateway].serve(job(m, self.p.ingress, self.p.verify_ns[m.kind]))
        if self.registry.has_desk:
            yield self.registry.desk.submit(m, gateway)
        if m.kind == kinds.TRANSACTION:
            yield self.payload.batcher.submit(m, gateway)
        elif m.kind == MESSAGE:
            host = self._choose(self._gateways_of(m.target), is_secondary=_asks_secondary(m))
            if host != gateway:
                yield from self._locate(gateway, m)
                host = m.host
                if host == gateway:
                    # The answer is stale: the agent was at this gateway, which knows that it moved.
                    raise Lost(kinds.MOVED)
                hop = self.transit.next_hop(gateway, host, m.attempt)
                yield self.transit.join_batch(m, gateway, hop)
                if hop != host:
                    self.ledgers.note("relayed")
                    assert self.p.relay is not None
                    yield self.stations.relay[hop].serve(job(m, self.p.relay.station))
                    yield self.onward.join_batch(m, hop, host)
            elif not self._is_registered(m.target):
                raise Lost(kinds.UNKNOWN_TARGET)
            yield from self._deliver(m, host)
        else:
            yield from self._locate(gateway, m)
            m.answer_bytes = self.p.directory.answer_bytes
            yield self.stations.egress[gateway].serve(job(m, self.p.egress))
            if self.online(m.source) and (turn := self.gates.wait_for_uplink(m, gateway)):
                yield turn
            if not self.online(m.source):
                raise Lost(kinds.REQUESTER_OFFLINE)
            yield from self._cross_last_mile(m, "last", m.source, gateway)
            yield self.arrivals.submit(m, None)

    def _deliver(self, m: Message, host: int) -> Steps:
        while True:
            yield self.stations.egress[host].serve(job(m, self.p.egress))
            if self._meets_receiver(m, host) and (turn := self.gates.wait_for_uplink(m, host)):
                yield turn
            if self._meets_receiver(m, host):
                break
            if not (yield self.arrivals.submit(m, host)):
                return
            yield self.env.timeout(self.p.store.release_delay_ns)
        yield from self._cross_last_mile(m, "last", m.target, host)
        yield self.arrivals.submit(m, None)

    def _meets_receiver(self, m: Message, host: int) -> bool:
        """Return whether a message's receiver is online. Raises Lost if it has moved away."""
        if self.p.moves and host not in self._gateways_of(m.target):
            raise Lost(kinds.MOVED)
        return self.online(m.target)

    def _cross_last_mile(self, m: Message, way: str, agent: int, gateway: int) -> Steps:
        if way == "last":
            self.ledgers.machine(self.env.now, gateway, tables.TO_USERS_BYTES, m.carried_bytes)
        last_mile = self.p.access[int(self.population.access[agent])]
        if below(mix(self.keys[f"{way}_loss"], m.ident, m.attempt), last_mile.loss_ppb):
            raise Lost(kinds.ACCESS_LOSS)
        bits = mix(self.keys[f"{way}_delay"], m.ident, m.attempt)
        median = last_mile.delay_ns
        spread = last_mile.spread_ns
        delay_ns = jittered_ns(median, spread, self.links.access_shape, bits)
        detour_ns = self.registry.neighbours.detour_ns[int(self.population.region[agent])][gateway]
        yield self.env.timeout(delay_ns + detour_ns)

    def wire_bytes(self, m: Message) -> int:
        """Return a message's size inside a batch. Signatures do not compress."""
        t = self.traffic[m.kind]
        body = m.size - t.signature_bytes
        return -(-body * t.ratio_ppm // PPM) + t.signature_bytes

    def _is_registered(self, agent: int) -> bool:
        return self.env.now < int(self.population.lease_until_ns[agent])

    def _admit(self, job: QueuedJob, node: int) -> int | None:
        """Check a message's registration on arrival, its quota, and the gateway's limit (GCRA)."""
        m = job.owner
        if job.passed_gate == kinds.INGRESS_GATE:
            return None
        reason = self._refusal_by_header(m, node) if job.passed_gate is None else None
        is_new = reason is None and job.passed_gate is None
        if is_new and self.gates.hold_if_closed(kinds.DOWNLINK_GATE, node, job):
            return HELD
        self.ledgers.machine(self.env.now, node, tables.FROM_USERS_BYTES, m.size)
        if reason is not None:
            return reason
        step = max(1, 10**18 // self.p.admission.rate_nhz)
        credit = max(self.credit_ns[node], self.env.now)
        if credit - self.env.now > step * (self.p.admission.burst - 1):
            return kinds.RATE_LIMITED
        self.credit_ns[node] = credit + step
        return HELD if self.gates.hold_if_closed(kinds.INGRESS_GATE, node, job) else None

    def _refusal_by_header(self, m: Message, node: int) -> int | None:
        if m.kind != kinds.REGISTRATION and self.env.now >= m.lease_ns:
            return kinds.NOT_REGISTERED
        quota = self.p.admission.per_agent
        budget = self.p.admission.transactions if m.kind == kinds.TRANSACTION else None
        is_paid = quota is None or self._charge_quota(quota, m, node)
        if is_paid and (budget is None or self._spend_budget(budget, m, node)):
            return None
        unread = max(0, m.size - kinds.WINDOW_BYTES)
        self.ledgers.machine(self.env.now, node, tables.FROM_USERS_BYTES, -unread)
        return kinds.RATE_LIMITED

    def _admit_to_egress(self, job: QueuedJob, node: int) -> int | None:
        is_new = job.passed_gate is None
        return HELD if is_new and self.gates.hold_if_closed(kinds.EGRESS_GATE, node, job) else None

    def _charge_quota(self, quota: AgentQuota, m: Message, node: int) -> bool:
        """Charge a request to the first of its sender's bucket and the spare that can pay."""
        tokens = max(1, -(-m.size // quota.token_size_bytes))
        tokens *= quota.transaction_factor if m.kind == kinds.TRANSACTION else 1
        for bucket, size in ((m.source % QUOTA_BUCKETS, 1), (None, quota.spare)):
            owed_ns = max(0, self.full_ns.get((node, bucket), 0) - self.env.now)
            owed_ns += tokens * quota.step_ns // size
            if owed_ns <= quota.burst * quota.step_ns:
                self.full_ns[node, bucket] = self.env.now + owed_ns
                return True
        self.ledgers.note("over_quota")
        return False

    def _spend_budget(self, budget: TransactionBudget, m: Message, node: int) -> bool:
        """Charge a transaction to its sender's share, and if it is admitted to the gateway."""
        now = self.env.now
        bits_per_s = self.p.budgets_bits_per_s()[node]
        cost_ns = serialisation_ns(max(m.size, budget.least_size_bytes), bits_per_s)
        saved_ns = serialisation_ns(budget.saved_bytes, bits_per_s)
        most_ns = min(saved_ns, kinds.LONGEST_COST_NS) * self.p.agents_per_gateway
        own = (node, m.source % QUOTA_BUCKETS)
        owed_ns = max(0, self.budget_ns.get(own, 0) - now)
        owed_ns += min(cost_ns, kinds.LONGEST_COST_NS) * self.p.agents_per_gateway
        self.budget_ns[own] = now + min(owed_ns, most_ns)
        spent_ns = max(0, self.budget_ns.get((node, None), 0) - now)
        left = max(0, most_ns - owed_ns) // (most_ns // kinds.SHARE_STEPS + 1)
        spare_ns = budget.burst_ns * budget.spare_ppm // PPM
        allowed_ns = spare_ns + (budget.burst_ns - spare_ns) * left // kinds.SHARE_STEPS
        is_beyond = owed_ns > most_ns
        if spent_ns + (cost_ns if is_beyond else 0) > allowed_ns:
            self.ledgers.note("beyond_share" if is_beyond else "budget_spent")
            return False
        self.budget_ns[node, None] = now + spent_ns + cost_ns
        return True

    # -- resolve ------------------------------------------------------------------------------

    def _locate(self, gateway: int, m: Message) -> Steps:
        """Wait for the answer of the cache or the registry. Raises Lost for an unknown receiver."""
        query: Query = yield self.caches[gateway].lookups.submit(m, gateway)
        if m.kind == MESSAGE and not query.found:
            raise Lost(kinds.UNKNOWN_TARGET)
        if self._is_false(query, m):
            raise Lost(kinds.FALSE_ANSWER)
        m.host = self._choose((query.home, query.secondary), is_secondary=_asks_secondary(m))

    def _is_false(self, answer: Query, m: Message) -> bool:
        """Return whether the answer to a lookup denies a record, or names a wrong gateway."""
        if m.kind == kinds.LOOKUP_CAPABILITY:
            return not answer.found
        if m.kind != kinds.LOOKUP_ID:
            return False
        if not answer.found:
            return self._is_registered(m.target)
        return answer.home not in self._gateways_of(m.target)

    def _resolve_from_cache(self, m: Message, gateway: int, event: simpy.Event) -> None:
        """Answer a lookup from a gateway's cache, or else query the registry."""
        directory = self.p.directory
        now = self.env.now
        cache = self.caches[gateway]
        cached = m.kind in (MESSAGE, kinds.LOOKUP_ID, kinds.LOOKUP_CAPABILITY)
        key = m.target + (self.p.agents if m.kind == kinds.LOOKUP_CAPABILITY else 0)
        place = -1
        if cached and directory.cache_slots:
            place = scaled(mix(self.keys["cache"], key), directory.cache_slots)
            entry = cache.entries.get(place)
            is_unreachable = m.reason in (kinds.GATEWAY_DOWN, kinds.LINK_BLOCKED)
            suspect = self.p.failover is not None and is_unreachable
            outdated = suspect or m.reason == kinds.MOVED
            if entry is not None and entry.key == key and not outdated:
                if now < min(entry.asked_ns + directory.cache_ttl_ns, entry.failed_ns):
                    if entry.answered:
                        self.ledgers.note("cache_hit")
                        event.succeed(entry)
                    else:
                        self.ledgers.note("cache_joined")
                        entry.waiting.append(event)
                    return
                self.ledgers.note("cache_expired")
        query = Query(key if cached else m.source, m, now)
        query.waiting.append(event)
        cache.live.append(query)
        if place >= 0:
            cache.entries[place] = query
        self.env.process(self.registry.query(query, gateway))

    def crossing_ns(self, a: int, b: int, ident: int, attempt: int, way: str) -> int:
        """Return the delay of a transmission that begins now, or raise Lost.

        `way` is the name of its random draws.
        """
        reason = self.links.verdict(a, b, mix(self.keys[f"{way}_loss"], ident, attempt))
        if reason is not None:
            raise Lost(reason)
        return self.links.delay_ns(a, b, mix(self.keys[f"{way}_delay"], ident, attempt))

    # -- store-and-forward --------------------------------------------------------------------

    def _deliver_or_store(self, m: Message, host: int | None, event: simpy.Event) -> None:
        """Hand an attempt to its receiver, or to the store of a `host`.

        The event's value says whether the message has been stored and released again.
        """
        if host is None or not m.request.is_open:
            if self._conclude(m):
                self.record_outcome(m, kinds.DELIVERED)
            event.succeed(False)
        elif len(self.stored.get(m.target, ())) >= self.p.store.messages_per_agent:
            event.fail(Lost(kinds.STORE_FULL))
        else:
            self._conclude(m)
            # From here on, the stored message alone stands for its request.
            m.request = Request(first=m, is_open=True, latest=m.attempt)
            m.is_acknowledged = True
            m.is_abandoned = False
            self.stored.setdefault(m.target, []).append((m, host, self.env.now, event))
            self.ledgers.count(m, self.env.now, STORED)

    def _expire_stored_messages(self, now_ns: int) -> None:
        if self.p.expires_at(now_ns):
            for rows in self.stored.values():
                while rows and now_ns - rows[0][2] > self.p.store.ttl_ns:
                    rows.pop(0)[3].fail(Lost(kinds.EXPIRED))
            self._run_to(now_ns)

    # -- faults -------------------------------------------------------------------------------

    def _crash(self, node: int) -> None:
        if not self.down[node]:
            self.registry.down_since_ns[node] = self.env.now
        self.down[node] = True
        if self.meter is not None:
            self.meter.crash(node, self.env.now)
        self.stations.crash(node)
        self.gates.crash(node)
        self.caches[node].crash()
        self.transit.crash(node)
        self.onward.crash(node)
        self.payload.crash(node)
        self.registry.crash(node)
