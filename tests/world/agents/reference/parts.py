"""The building blocks of the reference model: stations, caches, links and counters."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Generator
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar, cast

import numpy as np
import simpy

from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import kinds, tables
from sim.world.agents.changes import LinkChange
from sim.world.agents.draws import scaled
from sim.world.agents.kinds import DELIVERED, GATEWAY_DOWN, NEVER, PPB
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.state.codes import CELLS
from sim.world.agents.tables import Counters, DrainedTables
from sim.world.chance import I64, mix
from sim.world.network.jitter import shape_table
from sim.world.network.tables import NetworkTables
from tests.world.agents.reference.arithmetic import below, capped_bucket, jittered_ns
from tests.world.agents.reference.lanes import MeteredTransmission, MeterReference

Steps = Generator[simpy.Event, Any, None]
T = TypeVar("T")
WRITING = (kinds.REGISTRATION, kinds.RENEWAL, kinds.RE_HOME)
"""The kinds of directory query that change a record."""


class Clock(simpy.Environment):
    """A SimPy environment whose time is an integer number of nanoseconds."""

    @property
    def now(self) -> int:
        return int(self._now)


def at_priority(env: Clock, priority: int, delay_ns: int = 0) -> Any:
    """Return an event at this priority of a coming (or the present) instant."""
    event = simpy.Event(env)
    event._ok = True
    event._value = None
    env.schedule(event, priority=cast(Any, priority), delay=delay_ns)
    return event


class Lost(Exception):
    """An attempt has failed. `reason` is one of the reasons in `kinds`."""

    def __init__(self, reason: int) -> None:
        # SimPy copies exceptions by their arguments.
        super().__init__(reason)
        self.reason = reason


@dataclass(eq=False, slots=True)
class Request:
    """What the attempts of one request have in common."""

    first: Message | None = None
    """Its first attempt, once that has been offered."""
    is_open: bool = False
    """Whether it has been offered and has had no outcome yet."""
    attempts: int = 1
    """How many attempts are scheduled or under way. A search for a gateway counts as one."""
    latest: int = 0
    """The number of the latest attempt."""
    reason: int = kinds.TIMED_OUT
    """Why an attempt was last lost."""
    answered_ns: int = NEVER

    def mark_answered(self, now_ns: int) -> None:
        self.answered_ns = min(self.answered_ns, now_ns)


@dataclass(eq=False, slots=True)
class Message:
    """One attempt of a request."""

    ident: int
    kind: int
    source: int
    target: int
    size: int
    created_ns: int
    sent_ns: int = 0
    lease_ns: int = 0
    attempt: int = 0
    reason: int = 0
    """Why the attempt before this one was lost."""
    gateway: int = -1
    host: int = -1
    """The gateway of its receiver, according to the directory."""
    source_region: int = 0
    target_region: int = 0
    refuge: int = -1
    """The gateway at which this registration tries to fail over, or -1 for any other message."""
    is_flooded: bool = False
    """Whether an attack sent it, in addition to the workload."""
    request: Request = field(default_factory=Request)
    is_acknowledged: bool = False
    """Whether a gateway has stopped the sender's timer, by storing it or closing its batch."""
    is_abandoned: bool = False
    """Whether the sender's timer has run out."""
    over: Any = None
    """The event on which a closed-loop agent waits for this message to finish."""
    answer_bytes: int | None = None
    """The size of the directory's answer, once that travels in place of the request."""

    @property
    def carried_bytes(self) -> int:
        """The size of what is under way now."""
        return self.size if self.answer_bytes is None else self.answer_bytes


@dataclass(eq=False, slots=True)
class QueuedJob:
    """A unit of work for a queue with servers. `owner` is a message, a query or a batch."""

    ident: int
    attempt: int
    work_ns: int
    owner: Any
    arrived_ns: int = 0
    done: simpy.Event = None  # type: ignore[assignment]  # set by the station
    passed_gate: int | None = None
    """The last gate of its machine at which it has waited."""
    copies: int = 1
    """How many equal copies share an uplink and leave it together. Each takes `work_ns`."""
    lead_ns: int = 0
    """How long before its arrival a downlink may have begun to serve it."""
    service_ns: int = 0
    """How long it has been served, once it has started."""


HELD = -1
"""What a station's `admit` returns for a job that a gate of the machine has taken."""


class ReferenceStation:
    """A queue with servers, FIFO by (arrival, id, attempt), that can be throttled or crash."""

    def __init__(
        self,
        env: Clock,
        ledgers: Ledgers,
        *,
        place: int,
        node: int,
        priority: int,
        servers: int,
        limit: int,
        full: int,
        down: list[bool],
    ) -> None:
        self.env = env
        self.ledgers = ledgers
        self.place = place
        self.node = node
        self.priority = priority
        self.servers = servers
        self.limit = limit
        self.full = full
        self.down = down
        self.factor_ppm = self.reserved_ppm = PPM
        """The factors on service times: the current one, and the one at the lane's own rate."""
        self.meter: MeterReference | None = None
        self.way = 0
        self.link_column: int | None = None
        """For an uplink or a downlink, the one of `tables.MACHINE_SUMS` that counts its bytes."""
        self.of_copies = False
        """Whether it serves copies of transaction batches, which have rows of their own."""
        self.workers = 1
        """How many workers each of its jobs keeps busy."""
        self.admit: Callable[[QueuedJob, int], int | None] | None = None
        self.arriving: list[QueuedJob] = []
        self.waiting: deque[QueuedJob] = deque()
        self.serving: list[QueuedJob] = []
        self.is_scheduled = False
        self.free_ns = 0
        """When a downlink has done all the work that it has started."""

    def serve(self, job: QueuedJob) -> simpy.Event:
        """Return an event that succeeds when the job is done, or fails with Lost."""
        job.done = self.env.event()
        self.arrive(job)
        return job.done

    def arrive(self, job: QueuedJob) -> None:
        """Queue a job whose `done` event already exists."""
        job.arrived_ns = self.env.now
        self.arriving.append(job)
        self._schedule_dispatch()

    def _schedule_dispatch(self) -> None:
        if not self.is_scheduled:
            self.is_scheduled = True
            at_priority(self.env, self.priority).callbacks.append(lambda _: self._dispatch_jobs())

    def _dispatch_jobs(self) -> None:
        self.is_scheduled = False
        while self.waiting and len(self.serving) < self.servers:
            self._start_service(self.waiting.popleft())
        arriving = self.arriving
        self.arriving = []
        for job in sorted(arriving, key=lambda j: (j.ident, j.attempt)):
            reason = self._refusal_reason(job)
            if reason == HELD:
                continue
            if reason is not None:
                self.ledgers.count_load(self, dropped=job.copies)
                job.done.fail(Lost(reason))
            elif not self.waiting and len(self.serving) < self.servers:
                self._start_service(job)
            else:
                self.ledgers.count_load(self, queue=len(self.waiting))
                self.waiting.append(job)
        if len(arriving) > 1:
            self.ledgers.note("simultaneous_arrivals")

    def _refusal_reason(self, job: QueuedJob) -> int | None:
        if self.down[self.node]:
            return GATEWAY_DOWN
        reason = self.admit(job, self.node) if self.admit else None
        if reason is not None:
            return reason
        full = len(self.serving) >= self.servers or self.waiting
        if full and len(self.waiting) >= self.limit:
            self.ledgers.count_load(self, queue=len(self.waiting))
            return self.full
        return None

    def _start_service(self, job: QueuedJob) -> None:
        now = self.env.now
        each_ns = max(1, job.work_ns * self.factor_ppm // PPM)
        job.service_ns = service_ns = job.copies * each_ns
        waited_ns = job.copies * (now - job.arrived_ns + service_ns - each_ns)
        self.ledgers.count_load(self, served=job.copies, busy=service_ns, waited=waited_ns)
        start_ns = max(self.free_ns, now - job.lead_ns) if job.lead_ns else now
        self.free_ns = start_ns + service_ns
        end_ns = max(now, self.free_ns)
        if self.factor_ppm != PPM:
            self.ledgers.note("throttled")
        if self.meter is not None:
            self._meter_transmission(self.meter, job, end_ns)
        self.serving.append(job)
        if end_ns == now:
            self._finish_service(job)
        else:
            self.env.timeout(end_ns - now).callbacks.append(lambda _: self._finish_service(job))

    def _meter_transmission(self, meter: MeterReference, job: QueuedJob, end_ns: int) -> None:
        now = self.env.now
        if job.service_ns < job.copies * max(1, job.work_ns * self.reserved_ppm // PPM):
            self.ledgers.note("borrowed")
        bits = job.copies * job.owner.size_bytes * 8
        if self.of_copies:
            # A copy's bits are counted when it starts, up to the last time step that is kept.
            last = (now - 1) // kinds.GRID_NS + CELLS - 2
            sent = MeteredTransmission(self.way, self.node, now, now + job.service_ns, bits, last)
        else:
            sent = MeteredTransmission(self.way, self.node, min(now, end_ns - 1), end_ns, bits)
        meter.add(sent)

    def _finish_service(self, job: QueuedJob) -> None:
        if job in self.serving:
            self.serving.remove(job)
            if self.link_column is not None:
                rows = self.ledgers.copy_links if self.of_copies else self.ledgers.machines
                size_bytes = job.copies * job.owner.size_bytes
                rows[second_of(self.env.now), self.node][self.link_column] += size_bytes
            job.done.succeed(job)
            self._schedule_dispatch()

    def drop_abandoned(self) -> None:
        """Drop the waiting attempts whose senders have given up."""
        for job in [job for job in self.waiting if job.owner.is_abandoned]:
            self.waiting.remove(job)
            self.ledgers.count_load(self, dropped=1)
            self.ledgers.note("abandoned_in_a_queue")
            job.done.fail(Lost(kinds.TIMED_OUT))

    def crash(self) -> None:
        """Drop the jobs that are waiting or in service."""
        if self.waiting:
            self.ledgers.note("crash_with_queue")
            lane = "copy_" if self.of_copies else ""
            self.ledgers.note(f"crash_with_queue_at_{lane}{kinds.STATION_CLASSES[self.place]}")
        for job in [*self.serving, *self.waiting]:
            self.ledgers.count_load(self, dropped=job.copies)
            job.done.fail(Lost(kinds.CRASH))
        self.free_ns = self.env.now
        self.serving = []
        self.waiting = deque()


class Query:
    """A query to the registry, and the messages that wait for its answer."""

    def __init__(self, key: int, leader: Message, asked_ns: int) -> None:
        self.key = key
        self.kind = leader.kind
        self.ident = leader.ident
        self.attempt = leader.attempt
        self.asked_ns = asked_ns
        self.waiting: list[simpy.Event] = []
        self.answered = False
        self.found = True
        self.is_stale = False
        self.failed_ns = NEVER
        self.source = leader.source
        self.fails_over = leader.refuge >= 0
        self.gateway = self.host = self.home = self.secondary = -1
        """The gateway that asks, the host that answers, and the agent's gateways in the answer."""

    def resume_waiters(self, failure: Lost | None) -> None:
        waiting = self.waiting
        self.waiting = []
        self.answered = failure is None
        for event in waiting:
            if failure is None:
                event.succeed(self)
            else:
                event.fail(Lost(failure.reason))


class OrderedStage(Generic[T]):
    """Collects the attempts that reach a stage in one instant, and handles them in id order."""

    def __init__(
        self, env: Clock, priority: int, handle: Callable[[Message, T, simpy.Event], None]
    ) -> None:
        self._env = env
        self._priority = priority
        self._handle = handle
        self._arrivals: list[tuple[Message, T, simpy.Event]] = []

    def submit(self, m: Message, argument: T) -> simpy.Event:
        """Schedule `handle(m, argument, event)` for later in this instant, and return the event."""
        if not self._arrivals:
            at_priority(self._env, self._priority).callbacks.append(self._handle_arrivals)
        event = self._env.event()
        self._arrivals.append((m, argument, event))
        return event

    def _handle_arrivals(self, _: simpy.Event) -> None:
        arrivals = self._arrivals
        self._arrivals = []
        for arrival in sorted(arrivals, key=lambda each: (each[0].ident, each[0].attempt)):
            self._handle(*arrival)


class Cache:
    """A gateway's direct-mapped cache and its live queries."""

    def __init__(self, lookups: OrderedStage[int]) -> None:
        self.lookups = lookups
        self.entries: dict[int, Query] = {}
        self.live: list[Query] = []

    def crash(self) -> None:
        for query in self.live:
            waiting = query.waiting
            query.waiting = []
            for event in waiting:
                event.fail(Lost(kinds.CRASH))
        self.entries = {}
        self.live = []


class OpenBatch:
    """A batch of messages for the same next hop. It has the id of its first message."""

    def __init__(self, first: Message, header_bytes: int) -> None:
        self.first = first
        self.attempt = first.attempt
        self.size_bytes = header_bytes
        self.members: list[simpy.Event] = []

    def add(self, event: simpy.Event, wire_bytes: int) -> None:
        self.members.append(event)
        self.size_bytes += wire_bytes


class ReferenceLinks:
    """The links between nodes: the network tables, and the changes that faults make."""

    def __init__(self, parameters: AgentParameters, network: NetworkTables) -> None:
        self.region = parameters.node_region
        self.median = network.median_ns.tolist()
        self.spread = network.spread_ns.tolist()
        self.loss = network.loss_ppb.tolist()
        self.shape = network.shape.tolist()
        self.access_shape = list(shape_table())
        self.changed: dict[tuple[int, int], LinkChange] = {}
        self.waits_ns = ((0,) * len(self.median),) * len(self.median)
        """The time that transmissions wait for a tunnel, by pair of regions."""
        self.copy_waits_ns = self.waits_ns
        """How much longer the copies of transaction batches wait."""

    def change(self, change: LinkChange) -> None:
        for a in change.sources:
            for b in change.targets:
                self.changed[a, b] = change

    def blocked(self, a: int, b: int) -> bool:
        change = self.changed.get((a, b))
        return change is not None and change.blocked

    def passes(self, a: int, b: int) -> bool:
        """Return whether any transmission can get across a link."""
        change = self.changed.get((a, b))
        if self.loss[self.region[a]][self.region[b]] >= PPB:
            return False
        return change is None or not (change.blocked or change.extra_loss_ppb >= PPB)

    def verdict(self, a: int, b: int, bits: int) -> int | None:
        """Return why a transmission at this time is lost, or None."""
        change = self.changed.get((a, b))
        if change and change.blocked:
            return kinds.LINK_BLOCKED
        loss = self.loss[self.region[a]][self.region[b]]
        loss += (PPB - loss) * (change.extra_loss_ppb if change else 0) // PPB
        return kinds.LINK_LOSS if below(bits, loss) else None

    def delay_ns(self, a: int, b: int, bits: int) -> int:
        """Draw the delay of a transmission that begins now."""
        r = self.region[a]
        s = self.region[b]
        drawn_ns = jittered_ns(self.median[r][s], self.spread[r][s], self.shape, bits)
        return drawn_ns + self.extra_ns(a, b)

    def round_trip_ns(self, a: int, b: int) -> int:
        """Return the median round trip, with what faults and tunnels add to it now."""
        r = self.region[a]
        s = self.region[b]
        return (
            max(1, self.median[r][s] + self.median[s][r])
            + self.extra_ns(a, b)
            + self.extra_ns(b, a)
        )

    def extra_ns(self, a: int, b: int) -> int:
        """Return the delay that faults and tunnels add to a link."""
        change = self.changed.get((a, b))
        wait_ns = self.waits_ns[self.region[a]][self.region[b]]
        return wait_ns + (change.extra_delay_ns if change else 0)


def second_of(time_ns: int) -> int:
    """Return the second in which a time is counted. Second s is the interval (s, s+1]."""
    return (time_ns - 1) // SECOND_NS


def _machine_sums() -> defaultdict[tuple[int, ...], list[int]]:
    """Return a table of `tables.MACHINE_SUMS` by (second, node), in which all sums start at 0."""
    return defaultdict(([0] * len(tables.MACHINE_SUMS)).copy)


@dataclass(eq=False)
class Ledgers:
    """The counts of everything that happened, per second."""

    parameters: AgentParameters
    sample_key: int
    traffic: Counter[tuple[int, ...]] = field(default_factory=Counter)
    latency: Counter[tuple[int, ...]] = field(default_factory=Counter)
    stations: dict[tuple[int, int, int], list[int]] = field(default_factory=dict)
    samples: list[tuple[int, ...]] = field(default_factory=list)
    totals: Counter[tuple[int, int, int]] = field(default_factory=Counter)
    notes: Counter[str] = field(default_factory=Counter)
    lookups: dict[tuple[int, ...], list[int]] = field(default_factory=dict)
    answers: Counter[tuple[int, ...]] = field(default_factory=Counter)
    events: dict[tuple[int, ...], list[int]] = field(default_factory=dict)
    batches: dict[tuple[int, ...], list[int]] = field(default_factory=dict)
    moved: dict[tuple[int, ...], list[int]] = field(default_factory=dict)
    copies: dict[tuple[int, ...], list[int]] = field(default_factory=dict)
    copy_stations: dict[tuple[int, int, int], list[int]] = field(default_factory=dict)
    availability: list[tuple[int, ...]] = field(default_factory=list)
    demand: list[tuple[int, ...]] = field(default_factory=list)
    setbacks: Counter[tuple[int, ...]] = field(default_factory=Counter)
    duplicates: Counter[tuple[int, int, int]] = field(default_factory=Counter)
    machines: dict[tuple[int, ...], list[int]] = field(default_factory=_machine_sums)
    copy_links: dict[tuple[int, ...], list[int]] = field(default_factory=_machine_sums)
    blame: dict[tuple[int, int, int], list[int]] = field(default_factory=dict)
    attack_traffic: dict[tuple[int, ...], list[int]] = field(default_factory=dict)
    attack_latency: Counter[tuple[int, ...]] = field(default_factory=Counter)
    hops: Counter[tuple[int, int, int]] = field(default_factory=Counter)
    dht_records: dict[tuple[int, int], list[int]] = field(default_factory=dict)

    def note(self, what: str) -> None:
        """Count a case, so that tests can check that they have covered it."""
        self.notes[what] += 1

    def offer(self, m: Message, now_ns: int) -> None:
        m.request.first = m
        m.request.is_open = True
        self.count(m, now_ns, tables.OFFERED)

    def count_duplicate(self, m: Message, now_ns: int) -> None:
        """Count an attempt that was completed after another attempt of its request."""
        self.duplicates[second_of(now_ns), m.kind, m.source_region] += 1
        self.note(f"duplicate_{kinds.KINDS[m.kind]}")

    def count(self, m: Message, now_ns: int, outcome: int, reason: int = 0) -> None:
        place = (second_of(now_ns), m.kind, m.source_region, m.target_region, outcome, reason)
        self.traffic[(*place, 0)] += 1
        self.traffic[(*place, 1)] += m.size
        self.totals[m.kind, outcome, reason] += 1
        if m.is_flooded:
            messages, size = self.attack_traffic.get(place, (0, 0))
            self.attack_traffic[place] = [messages + 1, size + m.size]
        if reason:
            self.note(kinds.REASONS[reason - 1])

    def count_outcome(self, m: Message, now_ns: int, outcome: int) -> None:
        if outcome == DELIVERED:
            self.count(m, now_ns, tables.DELIVERED)
            bucket = capped_bucket(now_ns - m.created_ns)
            where = (second_of(now_ns), m.kind, m.source_region, m.target_region)
            self.latency[(*where, bucket)] += 1
            if m.is_flooded:
                self.attack_latency[(*where, bucket)] += 1
                self.note("flood_served")
        else:
            self.count(m, now_ns, tables.DROPPED, outcome)
        if scaled(mix(self.sample_key, m.ident), PPM) < self.parameters.sample_ppm:
            row = (m.ident, m.kind, m.source, m.target, m.source_region, m.target_region)
            self.samples.append((*row, m.created_ns, now_ns, outcome, m.attempt + 1, m.size))

    def count_blame(self, m: Message, now_ns: int, column: int) -> None:
        """Count a request in one of `tables.BLAME_SUMS`, unless an attack sent it."""
        if not m.is_flooded:
            self.blame.setdefault((second_of(now_ns), m.kind, m.source_region), [0, 0])[column] += 1
            self.note(tables.BLAME_SUMS[column])

    def machine(self, now_ns: int, node: int, column: int, amount: int) -> None:
        """Add to one of a node's `tables.MACHINE_SUMS`."""
        if amount:
            self.machines[second_of(now_ns), node][column] += amount

    def count_batch(
        self, batch: OpenBatch, now_ns: int, second: bool, ends: tuple[int, int]
    ) -> None:
        """Count a batch of messages that its uplink has sent."""
        source, target = (self.parameters.node_region[node] for node in ends)
        row = self.batches.setdefault((second_of(now_ns), int(second), source, target), [0, 0, 0])
        row[0] += 1
        row[1] += len(batch.members)
        row[2] += batch.size_bytes

    def records(self, now_ns: int, source: int, target: int, count: int) -> None:
        """Count records of the directory that one node sends to another."""
        if count:
            self._directory_traffic_row(now_ns, source, target)[0] += count

    def count_answer(self, now_ns: int, source: int, target: int) -> None:
        """Count an answer of the directory that one node sends to another."""
        self._directory_traffic_row(now_ns, source, target)[1] += 1

    def count_request(self, now_ns: int, source: int, target: int) -> None:
        """Count a request that a gateway sends to a further replica."""
        self._directory_traffic_row(now_ns, source, target)[tables.REQUESTS] += 1

    def count_maintenance(
        self, now_ns: int, sites: tuple[int, int], messages: int, size_bytes: int
    ) -> None:
        """Count messages that maintain a DHT, from one site to another."""
        row = self.moved.setdefault((second_of(now_ns), *sites), [0] * (tables.REQUESTS + 1))
        row[tables.MAINTENANCE] += messages
        row[tables.MAINTENANCE + 1] += size_bytes

    def _directory_traffic_row(self, now_ns: int, source: int, target: int) -> list[int]:
        region = self.parameters.node_region
        place = second_of(now_ns), region[source], region[target]
        return self.moved.setdefault(place, [0] * (tables.REQUESTS + 1))

    def count_copy(
        self,
        now_ns: int,
        flow: tuple[int, int, int],
        size_bytes: int,
        outcome: int,
        reason: int = 0,
    ) -> None:
        """Count a copy of a transaction batch. `flow`: its kind, its sender and its receiver."""
        kind = flow[0]
        region = self.parameters.node_region
        place = (second_of(now_ns), kind, region[flow[1]], region[flow[2]], outcome, reason)
        row = self.copies.setdefault(place, [0, 0])
        row[0] += 1
        row[1] += size_bytes

    def count_load(
        self,
        at: ReferenceStation,
        *,
        served: int = 0,
        busy: int = 0,
        waited: int = 0,
        queue: int = 0,
        dropped: int = 0,
    ) -> None:
        if not (served or busy or waited or queue or dropped):
            return
        place = (second_of(at.env.now), at.place, at.node)
        rows = self.copy_stations if at.of_copies else self.stations
        row = rows.setdefault(place, [0, 0, 0, 0, 0])
        row[0] += served
        row[1] += busy * at.workers
        row[2] += waited
        row[3] = max(row[3], queue)
        row[4] += dropped

    def count_lookup(
        self, q: Query, now_ns: int, outcome: int, pair: tuple[int, int], sums: tuple[int, ...]
    ) -> None:
        """Count a query by the regions of its gateway and host; `sums` starts at `depth`."""
        row = self.lookups.setdefault((second_of(now_ns), q.kind, *pair, outcome), [0] * 8)
        for i, value in enumerate((1, *sums)):
            row[i] += value

    def count_latency(self, q: Query, left_ns: int, pair: tuple[int, int], took_ns: int) -> None:
        self.answers[(second_of(left_ns), q.kind, *pair, capped_bucket(took_ns))] += 1

    def registry(self, now_ns: int, node: int, event: int, count: int = 1, size: int = 0) -> None:
        """Count what happened at a host, or at a gateway that asks one."""
        if count == 0:
            return
        row = self.events.setdefault((second_of(now_ns), node, event), [0, 0])
        row[0] += count
        row[1] += size
        self.note(tables.REGISTRY_EVENTS[event])

    def counters(self, stored: list[int]) -> Counters:
        def total(kind: int, outcome: int) -> int:
            return sum(n for (k, o, _), n in self.totals.items() if (k, o) == (kind, outcome))

        every = range(len(kinds.KINDS))
        offered = [total(k, tables.OFFERED) for k in every]
        delivered = [total(k, tables.DELIVERED) for k in every]
        dropped = [total(k, tables.DROPPED) for k in every]
        rest = [offered[k] - delivered[k] - dropped[k] - stored[k] for k in every]
        reasons = range(1, len(kinds.REASONS) + 1)
        return Counters(
            tuple(offered),
            tuple(delivered),
            tuple(stored),
            tuple(rest),
            tuple(dropped),
            tuple(sum(self.totals[k, tables.DROPPED, r] for k in every) for r in reasons),
            sum(n for (_, o, _), n in self.totals.items() if o == tables.RETRIED),
        )

    def drain(self, before_second: int | None) -> DrainedTables:
        """Return and remove the rows of the seconds before `before_second`, or all for None."""

        def is_due(second: int) -> bool:
            return before_second is None or second < before_second

        def pop_sums(sums: dict[Any, list[int]]) -> list[tuple[int, ...]]:
            return [(*place, *sums.pop(place)) for place in sorted(sums) if is_due(place[0])]

        def pop_counts(counts: Counter[Any]) -> list[tuple[int, ...]]:
            return [(*place, counts.pop(place)) for place in sorted(counts) if is_due(place[0])]

        def pop_rows(table: list[tuple[int, ...]]) -> list[tuple[int, ...]]:
            rows = [row for row in table if is_due(row[0] // SECOND_NS)]
            del table[: len(rows)]
            return rows

        places = sorted({place[:-1] for place in self.traffic if is_due(place[0])})
        traffic = [(*p, self.traffic.pop((*p, 0)), self.traffic.pop((*p, 1))) for p in places]
        met = sorted(place for place in self.stations if is_due(place[0]))
        loads = [(place, self.stations.pop(place)) for place in met]
        # Leave out rows of zeros, which arise if a job only joined an empty queue.
        stations = [(*place, *load) for place, load in loads if any(load)]
        samples = sorted(row for row in self.samples if is_due(second_of(row[7])))
        self.samples = [row for row in self.samples if not is_due(second_of(row[7]))]
        loads = [(p, self.copy_stations.pop(p)) for p in sorted(self.copy_stations) if is_due(p[0])]
        queues = [
            (*place, served, busy, waited, tables.NOT_MEASURED, dropped)
            for place, (served, busy, waited, _, dropped) in loads
            if served or dropped
        ]
        rows: list[Any] = [traffic, pop_counts(self.latency), stations, samples]
        rows += [pop_sums(self.lookups), pop_counts(self.answers)]
        rows += map(pop_sums, (self.events, self.batches, self.moved, self.copies))
        rows += [queues, pop_rows(self.availability)]
        rows += map(pop_sums, (self.machines, self.copy_links, self.attack_traffic))
        rows += [pop_counts(self.attack_latency), pop_sums(self.blame), pop_rows(self.demand)]
        rows += [pop_counts(self.duplicates), pop_counts(self.setbacks)]
        rows += [pop_counts(self.hops), pop_sums(self.dht_records)]
        return DrainedTables(*map(_columns, tables.COLUMNS, rows))


def _columns(names: tuple[str, ...], rows: list[tuple[int, ...]]) -> dict[str, I64]:
    table = np.array(rows, dtype=np.int64).reshape(len(rows), len(names))
    return {name: table[:, i] for i, name in enumerate(names)}
