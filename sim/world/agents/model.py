"""`AgentModel`, the interface through which the engine drives the agent model.

It keeps the model's clock, simulates one interval after another, applies faults, and returns table
rows. `sim/engine/reference/README.md` states the rules that it follows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from sim.protocol.types import PayloadRef
from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import draws
from sim.world.agents.ahead import WorkAhead
from sim.world.agents.changes import (
    Attack,
    Change,
    CopiesLost,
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
from sim.world.agents.commits import Commits
from sim.world.agents.failover import FailoverTimers
from sim.world.agents.gateway_work import GatewayMeter, GatewayWork
from sim.world.agents.held import HeldMessages
from sim.world.agents.hosts import Hosts
from sim.world.agents.kernels.attempts import (
    drop_abandoned,
    list_timeouts,
    list_uncommitted,
    retry_expired,
)
from sim.world.agents.kernels.faults import (
    crash,
    end_searches,
    forget,
    note_departures,
    register_elsewhere,
    restart,
)
from sim.world.agents.kernels.lanes import book_running
from sim.world.agents.kernels.offline_store import bring_near, expire
from sim.world.agents.kernels.payload import CLOSED, COLUMNS, COUNT, GATEWAY, HEAD
from sim.world.agents.kernels.replicas import forget_missed, lose_shards, publish_pass, send_missed
from sim.world.agents.kernels.requests import list_unsure, mark
from sim.world.agents.kernels.stages import answer_queries, carry, carry_on, deliver, submit
from sim.world.agents.kernels.sums import count_connected
from sim.world.agents.kinds import GRID_NS, NEVER, PPB, TRANSACTION
from sim.world.agents.outages import Outages
from sim.world.agents.parameters import AgentParameters, DhtAttack
from sim.world.agents.payload import PayloadBook
from sim.world.agents.population import UNSURE, affine, draw_population
from sim.world.agents.room import fitted, slice_adds, with_shared, with_step
from sim.world.agents.service.fine_latencies import FineCounts, SingleLatencies, fine_latencies
from sim.world.agents.service.setbacks import Requests, SetbackJudge, stored_requests
from sim.world.agents.service.victims import (
    VictimOutcomes,
    VictimRequests,
    asked_for,
    is_flooded,
    victim_groups,
)
from sim.world.agents.settings import ClosedLoop
from sim.world.agents.state import (
    CELLS,
    EXPIRING,
    LATER,
    RETURNS,
    AgentModelState,
    build_state,
    bytes_of,
)
from sim.world.agents.tables import SETBACKS, Counters, DrainedTables
from sim.world.agents.traffic_rows import TrafficRows, drained
from sim.world.agents.workload import Arrivals, WorkloadDraws, room_for
from sim.world.chance import I64, Chance, mix_array
from sim.world.kernels.compiler import is_interpreted, patient
from sim.world.kernels.events import empty_pending
from sim.world.kernels.precompile import KernelCall, precompile
from sim.world.kernels.slots import in_use
from sim.world.network.jitter import FIXED_POINT_BITS
from sim.world.network.tables import NetworkTables

if TYPE_CHECKING:
    from sim.world.agents.dht_directory import DhtDirectory

_EXPIRED_AT_ONCE = 1 << 13
"""The number of stored messages expired per call, small enough that no table has to grow."""
_HORIZON_S = 16
"""Seconds between two scans for sessions and leases that change soon. A scan reads every agent."""

_NAMED = 5
"""So many agents are named for exceeding their quota, which bounds the number of alerts."""

_NO_BATCHES = np.zeros((0, len(COLUMNS)), dtype=np.int64)


class Totals(NamedTuple):
    """Totals since the start, excluding commits, and the number of committed rows freed by then."""

    counters: Counters
    freed: int
    lost_writes: I64
    sent_bytes: int
    over_quota: dict[int, int]


class AgentModel:
    """The agent model: simulates the agents' traffic and exchanges batches with the validators.

    `network` has a row for each region of `parameters.placement`. The results do not depend on how
    time is divided among calls of `advance`.
    """

    def __init__(self, parameters: AgentParameters, network: NetworkTables, chance: Chance) -> None:
        self.parameters = parameters
        self._network = network
        self._keys = keys = draws.keys_of(chance)
        population = draw_population(parameters, network, keys)
        self._judge = SetbackJudge(parameters)
        groups = victim_groups(parameters, population, chance)
        self._victims = [VictimRequests(victims, self._judge) for victims in groups]
        sampled = replace(parameters, sample_ppm=PPM) if groups else parameters
        # Build in parallel, since both tasks mostly wait for page faults. The copied context says
        # whether kernels are interpreted.
        with ThreadPoolExecutor(1, "building") as thread:
            world = thread.submit(
                copy_context().run, build_state, sampled, network, population, keys
            )
            self._workload = WorkloadDraws(parameters, population, keys, chance)
        self._world = world.result()
        self._payload = PayloadBook(
            parameters.dissemination, len(parameters.node_region), len(network.regions)
        )
        self._copies = self._payload.network
        self._payload.fit(len(self._world.keys))
        self._ledger = TrafficRows(self._world, self._judge)
        self._use = LinkUse()
        self._held = HeldMessages(parameters)
        self._meter: GatewayMeter | None = None
        self._waits_ns = np.zeros_like(self._world.links.extra_ns)
        """The part of each link's extra delay that is spent waiting for a tunnel."""
        self._now_ns = 0
        self._cell = room_for(0)
        self._cell_number = -1
        self._horizon_ns = 0
        self._drained_ns = -1
        """When all sums were last turned into rows, or -1 if a fault may have added to them
        since."""
        self._hosts = Hosts(parameters)
        self._outages = Outages(parameters)
        self._timers = FailoverTimers(parameters, network, keys) if parameters.failover else None
        self._timeout_ns = 0
        """No agent's timer runs out before this time."""
        self._uncommitted = _NO_BATCHES
        """The batches whose transactions are submitted again in the time step that begins."""
        self._attacks: dict[int, None] = {}
        self._dht: DhtDirectory | None = None
        if parameters.dht is not None:
            from sim.world.agents.dht_directory import DhtDirectory

            self._dht = DhtDirectory(parameters, network, population, keys, chance)
        self._start_loops()
        self._ahead_ns = 0
        """The time up to which the second thread simulates. `_ahead` returns its results step by
        step."""
        self._ahead = WorkAhead(self._workload.cell)
        self._commits = Commits(self._world, self._judge)
        self._totals_ahead: dict[int, Totals] = {}
        """The totals at the end of each second that the thread has passed and the caller has
        not."""
        self._is_precompiled = False
        self.precompile()

    def precompile(self) -> None:
        """Compile every kernel that the model may call, unless kernels are interpreted."""
        if not (self._is_precompiled or is_interpreted()):
            precompile(self._kernel_calls())
            self._is_precompiled = True

    def _kernel_calls(self) -> Iterator[KernelCall]:
        """Yield an example of each call of a kernel, including those that only faults cause."""
        state = self._world
        words = self._world.keys
        flags = self._world.down
        p = self.parameters
        yield submit, state, self._cell, self._payload.open, self._payload.closed, 0, 0
        for kernel in (*self._later_stages(), crash, *[book_running] * p.metered):
            yield kernel, state, 0, 0
        yield slice_adds, state, 0, 0, 0
        yield mark, state.population, state.contacts, state.registry.records, 0, 0
        yield list_unsure, state.contacts, words
        yield bring_near, state, 0
        yield count_connected, state
        yield expire, state, words, 0
        yield restart, state, 0, words, 0
        yield note_departures, state, words, 0
        yield forget, state, words, words, 0
        yield register_elsewhere, state, words, words, words, words, words, 0
        yield end_searches, state, words, 0
        yield list_uncommitted, state, words, words, words
        for kernel in (list_timeouts, retry_expired, drop_abandoned, publish_pass):
            yield kernel, state, 0
        yield lose_shards, state, flags, flags, 0
        yield send_missed, state
        yield forget_missed, state, flags
        yield from self._workload.kernel_calls()
        for part in (self._payload, self._commits, self._ledger, self._outages, self._dht):
            yield from part.kernel_calls(state) if part else ()

    def _later_stages(self) -> tuple[Any, ...]:
        """Return the kernels that follow `submit`, in their order."""
        relays = [carry_on] if self.parameters.relay else []
        return answer_queries, carry, *relays, deliver

    # -- time ---------------------------------------------------------------------------------

    @property
    def now_ns(self) -> int:
        """The time up to which the model has been simulated."""
        return self._now_ns

    def advance(self, now_ns: int, horizon_ns: int | None = None) -> None:
        """Simulate everything up to and including `now_ns`.

        A caller that will not call `apply` before `horizon_ns` can pass that time. The model then
        simulates to the end of the time step at once, and further calls within the step cost
        nothing. The results are the same. Voters ask 150 times per block, so stopping at each call
        would make about 77 times as many intervals as there are steps.
        """
        target_ns = now_ns
        if horizon_ns is not None:
            cell_end_ns = -(-now_ns // GRID_NS) * GRID_NS
            target_ns = max(now_ns, min(cell_end_ns, horizon_ns))
        while self._now_ns < target_ns:
            if self.is_ahead:
                t1 = self._now_ns + GRID_NS
                closed = self._ahead.submitted()
                self._totals_ahead.pop(self._now_ns, None)
            else:
                self._join()
                t1 = min(target_ns, (self._now_ns // GRID_NS + 1) * GRID_NS)
                if self._now_ns % GRID_NS == 0:
                    self._watch_commits()
                with patient():
                    closed = self._submit(self._now_ns, t1)
                    self._deliver(self._now_ns, t1)
                self.precompile()  # Interpreting may just have taken too long.
            if self._now_ns % SECOND_NS == 0:
                self._copies.close_second(self._now_ns // SECOND_NS - 1)
            with patient():
                self._payload.solve(self._world, closed, self._now_ns, t1)
            self.precompile()
            self._now_ns = t1

    def _join(self) -> None:
        """Wait until the second thread has finished its last time step."""
        assert not self.is_ahead, f"the agent model has advanced beyond {self._now_ns} ns"
        self._ahead.join()

    def solve_ahead(self, until_ns: int) -> None:
        """Start simulating up to the last step boundary before `until_ns` in a second thread.

        Until the model has been advanced to that time, the caller may only make the validators'
        calls and, at the end of a second, fetch rows and totals. This does nothing if the model
        needs earlier feedback from the validators: closed-loop think times start at a commit, and
        shared bandwidth is reallocated at every step boundary. It stops where a commit may become
        overdue, since that affects the agents too.
        """
        closed_loop = any(isinstance(t.arrivals, ClosedLoop) for t in self.parameters.traffic)
        dependent = closed_loop or self.parameters.metered
        if dependent or is_interpreted():
            return
        until_ns = min(until_ns, self._commits_due_ns()) // GRID_NS * GRID_NS
        from_ns = max(self._now_ns, self._ahead_ns)
        if until_ns > from_ns:
            self._outages.commit_waits_ns[:] = 0
            self._ahead.solve((self._submit_ahead, self._deliver), from_ns, until_ns)
            self._ahead_ns = until_ns

    def _commits_due_ns(self) -> int:
        """Return a time before which no agent can have waited too long for a commit."""
        p = self.parameters
        has_transactions = any(traffic.kind == TRANSACTION for traffic in p.traffic)
        if p.retries.commit_timeout_ns is None or not has_transactions:
            return NEVER
        batches = self._payload.waiting()
        return int(batches[:, CLOSED].min(initial=self._now_ns)) + p.retries.commit_timeout_ns

    def _watch_commits(self) -> None:
        """At a step boundary, find how long the gateways' batches have waited for their commits."""
        waits_ns = self._outages.commit_waits_ns
        waits_ns[:] = 0
        timeout_ns = self.parameters.retries.commit_timeout_ns
        if timeout_ns is None or not self._payload.awaiting:
            return
        batches = self._payload.waiting()
        ages_ns = self._now_ns - batches[:, CLOSED]
        np.maximum.at(waits_ns, batches[:, GATEWAY], ages_ns)
        self._uncommitted = batches[(timeout_ns <= ages_ns) & (ages_ns < timeout_ns + GRID_NS)]

    def __getstate__(self) -> dict[str, Any]:
        self._join()
        self._ahead.forget()
        return vars(self) | {"_is_precompiled": False}

    @property
    def is_ahead(self) -> bool:
        """Whether the second thread was asked to simulate beyond `now_ns`."""
        return self._now_ns < self._ahead_ns

    def _submit_ahead(self, t0: int, t1: int) -> I64 | None:
        """Call `_submit`, first saving the totals if a second ends at `t0`.

        Decline once the gateways' work is large, since the step then depends on the validators.
        """
        if self._meter is not None and self._meter.is_large:
            return None
        if t0 % SECOND_NS == 0:
            self._totals_ahead[t0] = self._count_totals()
        return self._submit(t0, t1)

    def _submit(self, t0: int, t1: int) -> I64:
        """Run the first stages of (t0, t1], within one time step; return the batches that
        closed."""
        if t0 // GRID_NS != self._cell_number:
            self._begin_step(t0 // GRID_NS)
        if t0 % SECOND_NS == 0 and t0 != self._drained_ns:
            self._close_second(t0 // SECOND_NS - 1)
        self._commits.free(self._world)
        self._prepare_sessions(t0)
        if t0 % GRID_NS == 0:
            self._time_out(t0)
        self._fit(self._cell, t1)
        count = submit(self._world, self._cell, self._payload.open, self._payload.closed, t0, t1)
        return self._payload.closed[0, :count].copy()

    def _time_out(self, boundary_ns: int) -> None:
        """Retry the requests whose timers have run out in the time step that has just ended."""
        retries = self.parameters.retries
        if len(self._uncommitted):
            heads, counts, closed_ns = self._uncommitted.T[[HEAD, COUNT, CLOSED]].copy()
            due_ns = closed_ns + (retries.commit_timeout_ns or 0) + GRID_NS
            self._uncommitted = _NO_BATCHES
            self._make_room(int(counts.sum()), 0)
            list_uncommitted(self._world, heads, counts, due_ns)
        if boundary_ns >= self._timeout_ns:
            self._timeout_ns = list_timeouts(self._world, boundary_ns)
        if expired := int(self._world.pending.size[EXPIRING]):
            self._make_room_to_share(expired)
            retry_expired(self._world, boundary_ns)
        if retries.deadline_propagation:
            drop_abandoned(self._world, boundary_ns + 1)

    def _close_second(self, second: int) -> None:
        if self._meter is not None and second >= 0:
            self._meter.before_reset(self._world)
        if second >= 0:
            for victims in self._victims:
                victims.count_second(self._world)
        self._ledger.close_second(self._world, second)

    def _begin_step(self, step: int) -> None:
        """Take the arrivals of a time step, and note which of them belong to floods."""
        self._cell_number = step
        self._cell = self._ahead.arrivals(step)
        if self.parameters.has_floods:
            self._world = with_step(self._world, step)
            self._world.first_flooded[step] = len(self._cell.time_ns) - self._workload.flooded(step)

    def _deliver(self, t0: int, t1: int) -> None:
        """Run the remaining stages of (t0, t1]."""
        if self._dht is not None:
            self._dht.look_up(self._world)
        for stages in self._later_stages():
            stages(self._world, t0, t1)
        if self.parameters.expires_at(t1):
            self._expire(t1)
        if t1 % GRID_NS == 0:
            self._ledger.demand.end_step(self._world, t1)
            # An agent whose move takes effect at this boundary was cut off until now.
            self._outages.count(self._world, self._held, t1)
            publish_pass(self._world, t1)
            self._update_known_down(t1)
            self._fail_over(t1)
            if self._meter is not None:
                self._meter.end_step(self._world, t1)
        if t1 % SECOND_NS == 0:
            count_connected(self._world)

    def _fail_over(self, boundary_ns: int) -> None:
        """Schedule the registrations with which agents try to move in the next time step."""
        if self._timers is None:
            return
        if due := self._timers.follow(self._world, self._outages.leaving(self._world), boundary_ns):
            self._world.registry.troubled[0] = 1
            self._make_room_to_share(due)
            self._timers.register(self._world, boundary_ns)

    def _expire(self, now_ns: int) -> None:
        offline_store = self._world.offline_store
        old = in_use(offline_store)
        old &= offline_store.row["stored_ns"][: len(old)] < now_ns - self.parameters.store.ttl_ns
        expired = np.flatnonzero(old)
        for first in range(0, len(expired), _EXPIRED_AT_ONCE):
            places = expired[first : first + _EXPIRED_AT_ONCE]
            self._make_room(0, len(places))
            expire(self._world, places, now_ns)

    def _prepare_sessions(self, t0: int) -> None:
        """Renew the agents' cached state flags if needed; list this second's session changes."""
        if t0 >= self._horizon_ns:
            self._mark(t0)
        elif t0 % SECOND_NS:
            return
        bring_near(self._world, (t0 // SECOND_NS + 1) * SECOND_NS)

    def _mark(self, t0: int) -> None:
        """Cache the agents' state as flags up to a new horizon; list session changes before it."""
        state = self._world
        end_ns = (t0 // SECOND_NS + _HORIZON_S) * SECOND_NS
        links = state.links
        jitter_ns = int(links.spread_ns.max()) * int(links.shape.max()) >> FIXED_POINT_BITS
        copied_ns = t0 - self.parameters.directory.replication_lag_ns
        copied_ns -= int(links.median_ns.max()) + jitter_ns
        unsure = mark(state.population, state.contacts, state.registry.records, copied_ns, end_ns)
        near = np.empty(unsure, dtype=np.int64)
        list_unsure(state.contacts, near)
        sessions = empty_pending(2, len(near))
        sessions.due["slot"][LATER] = near
        sessions.due["time_ns"][LATER] = state.population["session"][near] >> 1
        sessions.size[LATER] = len(near)
        state.horizon_ns[0] = end_ns
        state.marked_ns[0] = t0
        self._world = state._replace(sessions=sessions)
        self._horizon_ns = end_ns

    def _fit(self, cell: Arrivals, t1: int) -> None:
        """Grow the tables to hold whatever the interval up to `t1` may add."""
        idle = self._payload.awaiting
        fits, fresh, released = slice_adds(self._world, len(cell.time_ns), idle, t1)
        if not fits:
            self._make_room(fresh, released)

    def _make_room(self, fresh: int, released: int) -> None:
        self._world = fitted(self._world, fresh, self._payload.awaiting, released)
        self._payload.fit(len(self._world.keys))

    def _make_room_to_share(self, attempts: int) -> None:
        """Grow the tables for new attempts, each of which may need a row for its request too."""
        self._make_room(2 * attempts, 0)
        self._world = with_shared(self._world)

    def _update_known_down(self, now_ns: int) -> None:
        """Update which nodes are known to be down, at a step boundary after the registry's
        writes."""
        state = self._world
        self._hosts.look(state, now_ns)
        if self._dht is not None:
            self._dht.look(state, now_ns)

    def _start_loops(self) -> None:
        for traffic in self.parameters.traffic:
            if traffic.kind == TRANSACTION and isinstance(traffic.arrivals, ClosedLoop):
                state = self._world
                key = self._keys["think"]
                order = affine(self._keys["population"], 5, self.parameters.agents)
                loops = self.parameters.agents * traffic.arrivals.share_ppm // PPM
                agents = order.backward(np.arange(loops))
                table = state.think_table.tolist()
                due = state.thinkers.due[0, :loops]
                due["slot"] = agents
                due["time_ns"] = [draws.think_ns(table, key, a, 0) for a in agents.tolist()]
                state.thinkers.size[0] = loops
                state.population["sequence"][agents] = 1

    # -- faults -------------------------------------------------------------------------------

    def apply(self, change: Change) -> None:
        """Apply a fault now, after all other events of this instant.

        Raises ValueError for an unknown node, for link rates that do not cover exactly all nodes,
        and for a disconnect whose return time is not in the future.
        """
        self._join()
        self._drained_ns = -1
        self._world.marked_ns[0] = self._now_ns
        if isinstance(change, NodeDown | NodeUp | Disconnect | CopiesLost):
            self._world.registry.troubled[0] = 1
            if self._timers is not None:
                self._timers.forget()
        match change:
            case NodeDown(node):
                self._check(node)
                self._fit(self._cell, self._now_ns)
                self._hosts.crashed(self._world, node, self._now_ns)
                if self.parameters.metered:
                    self._use.crash(self._world, node, self._now_ns)
                self._payload.crash(self._world, node, self._now_ns)
                self._held.crash(self._world, node, self._now_ns)
                crash(self._world, node, self._now_ns)
            case NodeUp(node):
                self._check(node)
                self._restart(node)
            case ServiceRate():
                self._throttle(change)
            case LinkRates():
                self._set_rates(change)
            case LinkChange():
                self._change_links(change)
            case TunnelWaits():
                self._set_waits(change)
            case MachineBacklogs():
                self._fit(self._cell, self._now_ns)
                self._held.release(self._world, change, self._now_ns)
            case Disconnect():
                self._disconnect(change)
            case Surge():
                self._ahead.forget()
                self._workload.surge(change)
            case CopiesLost():
                self._hosts.lose(self._world, change, self._now_ns)
            case Attack(place, on):
                self._attack(place, on)

    def _check(self, node: int) -> None:
        nodes = len(self.parameters.node_region)
        if not 0 <= node < nodes:
            raise ValueError(f"node {node} does not exist: there are {nodes} nodes")

    def _restart(self, node: int) -> None:
        population = np.asarray(self._world.population)
        stored = population["stored"]
        receivers = np.flatnonzero((stored > 0) & (population["session"] & 1 == 1))
        self._make_room(0, int(stored[receivers].sum()))
        restart(self._world, node, receivers, self._now_ns)

    def _throttle(self, change: ServiceRate) -> None:
        node = change.node
        state = self._world
        self._check(node)
        for stations in (state.ingress, state.shard, state.egress, state.relay):
            stations.state["factor_ppm"][node] = change.service_ppm
        for stations in (state.uplink, state.downlink, state.relay_uplink, state.relay_downlink):
            stations.state["factor_ppm"][node] = change.links_ppm
        self._copies.throttle(node, change.service_ppm, change.links_ppm)
        if self._meter is not None:
            self._meter.throttle(node, change.links_ppm)

    def _set_rates(self, change: LinkRates) -> None:
        up = np.array(change.uplink_ppm, dtype=np.int64)
        down = np.array(change.downlink_ppm, dtype=np.int64)
        nodes = len(self.parameters.node_region)
        if up.shape != (nodes,) or down.shape != (nodes,):
            raise ValueError(f"got rates for {len(up)} and {len(down)} nodes, need {nodes}")
        for stations in (self._world.uplink, self._world.relay_uplink):
            stations.state["factor_ppm"] = up
        for stations in (self._world.downlink, self._world.relay_downlink):
            stations.state["factor_ppm"] = down
        self._copies.set_rates(up, down)

    def _change_links(self, change: LinkChange) -> None:
        links = self._world.links
        pairs = np.ix_(np.array(change.sources, np.int64), np.array(change.targets, np.int64))
        region = links.region
        base = self._network.loss_ppb[region[pairs[0]], region[pairs[1]]]
        loss = base + (PPB - base) * change.extra_loss_ppb // PPB
        reopens = not change.blocked and (links.loss_ppb[pairs] > PPB).any()
        links.loss_ppb[pairs] = 2 * PPB if change.blocked else loss
        links.extra_ns[pairs] = change.extra_delay_ns + self._waits_ns[pairs]
        links.special[pairs] = change != LinkChange(sources=change.sources, targets=change.targets)
        self._mark_waits()
        self._outages.links_changed(self._world)
        if reopens and len(self._world.registry.records):
            send_missed(self._world)
        if self._dht is not None:
            self._dht.cut(change, self._now_ns)

    def _set_waits(self, change: TunnelWaits) -> None:
        links = self._world.links
        waits_ns = np.array(change.waits_ns, np.int64)[np.ix_(links.region, links.region)]
        links.extra_ns[:] += waits_ns - self._waits_ns
        self._waits_ns = waits_ns
        self._mark_waits()

    def _mark_waits(self) -> None:
        """Mark the links with a wait as changed, and the nodes that have any changed link."""
        links = self._world.links
        links.special[self._waits_ns > 0] = 1
        links.altered[:] = links.special.any(axis=1)

    def _disconnect(self, change: Disconnect) -> None:
        now_ns = self._now_ns
        population = self._world.population
        if change.back_ns <= now_ns:
            raise ValueError(f"return at {change.back_ns} ns is not after {now_ns} ns")
        index = np.arange(self.parameters.agents, dtype=np.int64)
        key = self._keys["disconnect"]
        draw = (mix_array(key, index, now_ns) >> np.uint64(32)) * np.uint64(PPM) >> np.uint64(32)
        struck = (population["session"] & 1 == 1) & (draw.astype(np.int64) < change.share_ppm)
        if change.region is not None:
            struck &= self._world.contacts["region"] == change.region
        if change.homes is not None:
            struck &= np.isin(self._world.contacts["home"], change.homes)
        back = np.full(len(index), change.back_ns, dtype=np.int64)
        if change.spread_ns:
            later = mix_array(key, index, now_ns + 1) % np.uint64(change.spread_ns)
            back += later.astype(np.int64)
        gone = np.flatnonzero(struck)
        if change.register_bytes:
            self._make_room(len(gone), 0)
            forget(self._world, gone, back[gone] + GRID_NS, change.register_bytes)
            population = self._world.population
        online = self._world.online
        region = self._world.contacts["region"]
        online -= np.bincount(region[struck], minlength=len(online))
        population["session"][struck] = back[struck] << 1
        note_departures(self._world, gone, now_ns)
        self._world.contacts["marks"][struck] |= UNSURE
        self._horizon_ns = now_ns
        if self._dht is not None:
            self._dht.anyone = True

    def _attack(self, place: int, on: bool) -> None:
        """Start or stop an attack."""
        self._attacks.pop(place, None)
        if on:
            self._attacks[place] = None
        self._ahead.forget()
        self._workload.attack(place, on)
        if self._dht is not None and isinstance(self.parameters.attacks[place], DhtAttack):
            self._dht.attack(self._attacks)
        self._world.registry.lies[:] = self.parameters.lies(self._attacks)
        self._copies.withhold(self.parameters.withholding(self._attacks))

    # -- transactions -------------------------------------------------------------------------

    def made(self, refs: tuple[PayloadRef, ...]) -> tuple[PayloadRef, ...]:
        """Return those of `refs` that a gateway really closed; an attacker may propose others."""
        return self._payload.made(refs)

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        """Return references to batches that `validator` holds and has not yet been given."""
        return self._payload.new_refs(validator, now_ns)

    def uncommitted(self) -> list[PayloadRef]:
        """Return the closed batches that are not yet committed."""
        return self._payload.uncommitted()

    def transactions(self, ref: PayloadRef) -> list[tuple[int, int]]:
        """Return the agent and the sending time of each transaction of an uncommitted batch."""
        return self._payload.transactions(self._world, ref)

    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Return for each validator the time from which it holds all of `refs`, if known yet.

        The time is NEVER if a batch must be pulled, and otherwise UNDER_WAY if one is still in
        transit. An arrival time is known only once it has been simulated, because a copy that is
        sent later can still reach a queue first.
        """
        return self._payload.held_by_all(refs)

    def batch_backlog_ns(self, validator: int) -> int:
        """Return the longest wait so far in a validator's downlink and workers for batches."""
        return self._copies.backlog_ns(validator, self._now_ns)

    def pull(self, validator: int, refs: tuple[PayloadRef, ...], overdue: int = 0) -> None:
        """Request the batches whose copies were lost, at the next step boundary.

        `overdue` counts how often the wait for them has timed out. From 1 on, batches in transit
        are requested too. From 2 on, any holder may be asked, as the nearest may be slow too.
        """
        self._payload.pull(validator, refs, overdue)

    def held_ns(self, refs: Sequence[PayloadRef]) -> I64:
        """Return the times of `held_by_all` for each batch by itself, by [batch, validator]."""
        return self._payload.held_ns(refs)

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        """Have `validators[i]` ask `signers[i]` for `refs[i]`, at the next step boundary."""
        self._payload.fetch(refs, validators, signers)

    def resend(self, closed_by_ns: int) -> None:
        """Have gateways resend the lost copies of the uncommitted batches closed by a time.

        Call this at a step boundary. A copy whose link does not work now is left for a later call.
        """
        self._payload.resend(self._world, closed_by_ns)

    def commit(self, refs: tuple[PayloadRef, ...], now_ns: int) -> None:
        """Commit the transactions of `refs` at `now_ns`. Raises ValueError on a second commit."""
        closed = max(self._commits.second, (self._now_ns - 1) // SECOND_NS)
        if self._now_ns - now_ns > GRID_NS or (now_ns - 1) // SECOND_NS < closed:
            raise ValueError(f"commit at {now_ns} ns, but the agents are at {self._now_ns} ns")
        if refs:
            self._commits.count(self._world, self._payload.commit(refs, now_ns), now_ns)

    def take_use(self) -> I64:
        """Return the bits that agents sent in the time step that ends now, as int64[2, nodes].

        Row 0 is the uplink and row 1 the downlink. If links are metered, call this first at every
        step boundary. Raises ValueError at any other time.
        """
        return self._use.take(self._world, self._now_ns)

    # -- whole machines -----------------------------------------------------------------------

    def meter_gateways(self, capacity: I64) -> None:
        """Begin to measure the gateways' work; see `GatewayMeter`. Call this before `advance`.

        The caller must then call `take_gateway_work` first at every step boundary.
        """
        self._meter = GatewayMeter(capacity)

    def take_gateway_work(self) -> GatewayWork:
        """Return the gateways' work in the step that ends now. If it is large, the thread ends."""
        assert self._meter is not None
        if self.is_ahead and self._ahead.has_declined():
            self._ahead_ns = self._now_ns
        if not self.is_ahead:
            self._join()
        return self._meter.steps.popleft()

    def copy_work(self) -> I64:
        """Return what transaction batches have taken of each [part, node] since the start."""
        return self._copies.work()

    def sealed_bytes(self) -> list[int]:
        """Return the size of all transaction batches that each gateway has closed so far."""
        self._join()
        return list(self._copies.sealed_bytes.tolist())

    def held_work(self) -> tuple[I64, I64]:
        """Return the work that waits at the gates, and its longest wait, each by [part, node]."""
        self._join()
        return self._held.backlog(self._world, self._now_ns)

    # -- results -----------------------------------------------------------------------------------

    def drain(self, final: bool = False) -> DrainedTables:
        """Return the table rows of all completed seconds and, if `final`, of the current one."""
        present = (self._now_ns - 1) // SECOND_NS
        if self.is_ahead:
            self._totals()
        else:
            self._join()
            if final and self._now_ns % SECOND_NS:
                count_connected(self._world)
            if final and self._now_ns % GRID_NS:
                self._ledger.demand.end_step(self._world, self._now_ns)
            if final:
                self._close_second(present)
                self._drained_ns = self._now_ns
        self._commits.close(self._world, present + final)
        if final:
            self._copies.close_second(present)
        seconds = self._ledger.take(present + final) + self._commits.take()
        if self._victims:
            sample = self._keys["sample"], self.parameters.sample_ppm
            for rows in seconds:
                rows["samples"] = asked_for(rows["samples"], *sample)
        return drained(seconds + self._copies.take() + self._outages.take(present + final))

    def fine_latencies(self) -> list[SingleLatencies | FineCounts]:
        """Return the latencies since the start. Call this after the final rows were drained."""
        self._join()
        return [*fine_latencies(self._world.counts), *fine_latencies(self._commits.counts)]

    def unfinished_copies(self, second: int) -> dict[tuple[int, int], int]:
        """Return `BatchNetwork.unfinished` for a second that has just been drained."""
        return self._copies.unfinished.get(second, {})

    def counters(self) -> Counters:
        """Return the totals since the start. Their `conserved()` checks that no message
        vanished."""
        totals = self._totals()
        return self._commits.added_to(totals.counters, totals.freed)

    def over_quota(self) -> dict[int, int]:
        """Return the agents whose attempts a quota has refused most often, with these numbers."""
        return self._totals().over_quota

    def sent_bytes(self) -> int:
        """Return the bytes of agent traffic that all uplinks have sent since the start."""
        return self._totals().sent_bytes + self._copies.sent_bytes()

    def bytes_between_regions(self) -> I64:
        """Return the bytes that nodes have sent each other since the start, by pair of regions."""
        self._join()
        record_bytes = self.parameters.directory.record_bytes
        return self._ledger.bytes_between(self._world, record_bytes) + self._copies.bytes_between()

    def waiting(self) -> I64:
        """Return the kind, source region, flood flag and age of each waiting request, as rows."""
        rows, of_flood = self._waiting_rows()
        ages_ns = self._now_ns - rows["created_ns"]
        return np.array([rows["kind"], rows["source_region"], of_flood, ages_ns], np.int64).T

    def last_setbacks(self) -> dict[str, I64]:
        """Return the columns of `tables.SETBACKS` for the requests that the run leaves open."""
        unfinished = self._unfinished()
        columns = [self._judge.unfinished(self._world, each, self._now_ns) for each in unfinished]
        return dict(zip(SETBACKS, np.hstack(columns), strict=True))

    def victim_outcomes(self) -> list[VictimOutcomes]:
        """Return how the requests to the victims have fared, for each attack that names any."""
        if not self._victims:
            return []
        unfinished = self._unfinished()
        return [each.outcomes(self._world, unfinished, self._now_ns) for each in self._victims]

    def _unfinished(self) -> list[Requests]:
        """Return the honest requests that wait, and the honest messages that are stored."""
        rows, of_flood = self._waiting_rows()
        stored = self._stored_rows()
        honest = stored[~is_flooded(self._world, stored["ident"])]
        return [rows[~of_flood], stored_requests(self._world, honest)]

    def _waiting_rows(self) -> tuple[Any, Any]:
        """Return the row of each waiting request, and whether it belongs to a flood."""
        self._join()
        state = self._world
        self._commits.free(state)
        used = in_use(state.messages)
        used[state.pending.due[RETURNS, : state.pending.size[RETURNS]]["slot"]] = False
        if len(state.shared):
            used &= state.shared["is_uncounted"][: len(used)] == 0
        rows = state.messages.row[np.flatnonzero(used)]
        return np.asarray(rows), is_flooded(state, rows["ident"])

    def _stored_rows(self) -> Any:
        """Return the row of each message that is stored for an offline agent."""
        self._join()
        offline_store = self._world.offline_store
        return np.asarray(offline_store.row)[np.flatnonzero(in_use(offline_store))]

    def expiring(self) -> int:
        """Return how many stored messages will expire before their receivers come back.

        Each offline agent's return time has already been drawn. A gateway that is down is taken to
        stay down, so all its messages count.
        """
        rows = self._stored_rows()
        ttl_ns = self.parameters.store.ttl_ns
        session = self._world.population["session"][rows["target"]]
        is_offline = session & 1 == 0
        returns_too_late = (session >> 1) - rows["stored_ns"] > ttl_ns
        is_stranded = self._world.down[rows["station"]] != 0
        return int(np.count_nonzero(is_offline & returns_too_late | is_stranded)) if ttl_ns else 0

    def lost_writes(self) -> dict[int, int]:
        """Return the acknowledged writes lost since the start, by the node that went down."""
        lost = self._totals().lost_writes
        return {int(node): int(lost[node]) for node in np.flatnonzero(lost)}

    def _totals(self) -> Totals:
        """Return the current totals. If the thread is ahead, wait until it has closed the
        second."""
        if self.is_ahead and self._now_ns % SECOND_NS == 0:
            self._ahead.wait_for_next()
            return self._totals_ahead[self._now_ns]
        self._join()
        return self._count_totals()

    def _count_totals(self) -> Totals:
        state = self._world
        ledger = self._ledger
        lost = ledger.lost_writes(state)
        sent = int(state.counts.sent_bytes.sum())
        refused = np.flatnonzero(state.over_quota)
        most = refused[np.argsort(-state.over_quota[refused], kind="stable")[:_NAMED]]
        named = {int(agent): int(state.over_quota[agent]) for agent in most}
        return Totals(ledger.counters(state), self._commits.freed, lost, sent, named)

    def routing_ppm(self) -> tuple[int, int] | None:
        """Return the shares of short buckets and of stale contacts; None without a DHT."""
        self._join()
        return None if self._dht is None else self._dht.shares_ppm()

    def memory_bytes(self) -> int:
        """Return the size of all arrays that the agent model keeps."""
        dht = 0 if self._dht is None else self._dht.memory_bytes()
        kept = self._payload.memory_bytes() + self._ledger.memory_bytes()
        return bytes_of(self._world) + kept + dht


class LinkUse:
    """The bits sent per time step, for a model whose links are metered."""

    def __init__(self) -> None:
        self._open = 0
        """The first time step whose usage has not been returned."""

    def take(self, state: AgentModelState, now_ns: int) -> I64:
        """Return the bits sent in the time step that ends now, as int64[direction, node].

        This must be called at every step boundary. Raises ValueError at any other time, or if a
        step was skipped.
        """
        if now_ns != (self._open + 1) * GRID_NS:
            raise ValueError(f"use of links is due at {(self._open + 1) * GRID_NS}, not {now_ns}")
        book_running(state, -1, now_ns)
        column = state.use.bits[:, :, self._open % CELLS]
        taken = column.copy()
        column[:] = 0
        self._open += 1
        return taken

    def crash(self, state: AgentModelState, node: int, now_ns: int) -> None:
        """Keep what a crashing node has sent, and cancel what was booked for later time steps."""
        cell = (now_ns - 1) // GRID_NS
        if cell < self._open:
            # The crash came right after a boundary, at which all usage was already returned.
            state.use.bits[:, node, :] = 0
            return
        book_running(state, node, now_ns)
        sent = state.use.bits[:, node, cell % CELLS].copy()
        state.use.bits[:, node, :] = 0
        state.use.bits[:, node, cell % CELLS] = sent
