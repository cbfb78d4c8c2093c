"""`AgentModel`, the interface through which the engine drives the agent model.

It delegates to `parts`: `clock` chooses the thread, `stepper` simulates an interval, `faults`
applies faults, `results` collects table rows, and `compilation` compiles the kernels.
`sim/world/agents/README.md` states the rules that the model follows.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import numpy as np

from sim.protocol.types import PayloadRef
from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import draws
from sim.world.agents.ahead import WorkAhead
from sim.world.agents.changes import Change, CopyWaits, LinkRates
from sim.world.agents.commits import Commits
from sim.world.agents.failover import FailoverTimers
from sim.world.agents.gateway_work import GatewayMeter, GatewayWork, LinkUse
from sim.world.agents.held import HeldMessages
from sim.world.agents.hosts import Hosts
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.outages import Outages
from sim.world.agents.parameters import AgentParameters, Lies, Withholding
from sim.world.agents.parts.clock import AgentClock
from sim.world.agents.parts.compilation import KernelCompiler
from sim.world.agents.parts.faults import FaultHandler
from sim.world.agents.parts.results import RowCollector, count_expiring
from sim.world.agents.parts.stepper import Stepper, start_closed_loops
from sim.world.agents.parts.timers import RequestTimers, SessionTimers
from sim.world.agents.payload import PayloadBook
from sim.world.agents.population import draw_population
from sim.world.agents.room import GrowingState
from sim.world.agents.service.fine_latencies import FineCounts, SingleLatencies, fine_latencies
from sim.world.agents.service.setbacks import SetbackJudge, merge_rows
from sim.world.agents.service.victims import VictimOutcomes, VictimRequests, victim_groups
from sim.world.agents.state.model import AgentModelState, build_state, bytes_of, with_dht
from sim.world.agents.state.warm_start import warm_up
from sim.world.agents.tables import SETBACKS, Counters, DrainedTables
from sim.world.agents.traffic_rows import TrafficRows
from sim.world.agents.workload import WorkloadDraws
from sim.world.chance import I64, Chance
from sim.world.network.tables import NetworkTables

if TYPE_CHECKING:
    from sim.world.agents.dht_directory import DhtDirectory


class AgentModel:
    """The agent model: simulates the agents' traffic and exchanges batches with the validators.

    `network` has a row for each region of `parameters.placement`. The results do not depend on how
    time is divided among calls of `advance`.
    """

    def __init__(self, parameters: AgentParameters, network: NetworkTables, chance: Chance) -> None:
        self.parameters = parameters
        keys = draws.keys_of(chance)
        population = draw_population(parameters, network, keys)
        self._judge = SetbackJudge(parameters)
        groups = victim_groups(parameters, population, chance)
        sampled = replace(parameters, sample_ppm=PPM) if groups else parameters
        # Build in parallel, since both tasks mostly wait for page faults. The copied context says
        # whether kernels are interpreted.
        with ThreadPoolExecutor(1, "building") as thread:
            building = thread.submit(
                copy_context().run, build_state, sampled, network, population, keys
            )
            workload = WorkloadDraws(parameters, population, keys, chance)
        state = building.result()
        warm_up(parameters, population, state.cache, chance)
        self._payload = payload = PayloadBook(
            parameters.dissemination, len(parameters.node_region), len(network.regions)
        )
        self._copies = payload.network
        payload.fit(len(state.keys))
        self._arrays = arrays = GrowingState(state, payload)
        self._traffic = TrafficRows(state, self._judge)
        self._commits = Commits(state, self._judge)
        self._link_use = LinkUse(parameters, self._traffic)
        self._held = HeldMessages(parameters)
        self._meter = GatewayMeter(len(parameters.node_region))
        self._ahead = ahead = WorkAhead(workload.draw_arrivals)
        self._dht: DhtDirectory | None = None
        if parameters.dht is not None:
            from sim.world.agents.dht_directory import DhtDirectory

            self._dht = DhtDirectory(parameters, network, population, keys, chance)
            arrays.state = with_dht(state, self._dht.dht_arrays)
        start_closed_loops(state, parameters, keys)
        failover = FailoverTimers(parameters, network, keys) if parameters.failover else None
        outages = Outages(parameters)
        victims = [VictimRequests(group, self._judge) for group in groups]
        sampling = keys["sample"], parameters.sample_ppm
        self._rows = RowCollector(
            self._traffic, self._commits, self._copies, outages, self._meter, victims, *sampling
        )

        requests = RequestTimers(parameters, arrays, payload, outages)
        sessions = SessionTimers(arrays, parameters.directory.replication_lag_ns)
        # Steps and faults both act on the agents and on their gateways.
        agents = workload, ahead, sessions, failover
        gateways = payload, Hosts(parameters), self._dht, self._held, outages, self._meter
        simulated = parameters, arrays, *agents, *gateways, self._link_use
        stepper = Stepper(*simulated, requests, self._commits, self._rows)
        self._faults = FaultHandler(*simulated, keys["disconnect"])
        compiler = KernelCompiler([stepper, self._faults, payload, self._commits, self._traffic])
        self._clock = AgentClock(
            parameters, arrays, stepper, ahead, requests, payload, self._meter, self._rows, compiler
        )
        self._compiler = compiler
        self.precompile()
        if self._dht is not None:
            self._dht.start()

    def __getstate__(self) -> dict[str, Any]:
        """Stop the second thread before any part is pickled."""
        self._clock.join()
        self._ahead.discard_arrivals()
        return vars(self)

    def _joined_state(self) -> AgentModelState:
        """Wait until the second thread has finished, and return the state."""
        self._clock.join()
        return self._arrays.state

    def precompile(self) -> None:
        """Compile every kernel that the model may call, unless kernels are interpreted."""
        self._compiler.precompile(self._arrays.state)

    # -- time ---------------------------------------------------------------------------------

    @property
    def now_ns(self) -> int:
        """The time up to which the model has been simulated."""
        return self._clock.now_ns

    @property
    def is_ahead(self) -> bool:
        """Whether the second thread was asked to simulate beyond `now_ns`."""
        return self._clock.is_ahead

    def advance(self, now_ns: int, horizon_ns: int | None = None) -> None:
        """Simulate everything up to and including `now_ns`.

        A caller that will not call `apply` before `horizon_ns` can pass that time. The model then
        simulates to the end of the time step at once, and further calls within the step cost
        nothing. The results are the same. Voters ask 150 times per block, so stopping at each call
        would make about 77 times as many intervals as there are steps.
        """
        target_ns = now_ns
        if horizon_ns is not None:
            step_end_ns = -(-now_ns // GRID_NS) * GRID_NS
            target_ns = max(now_ns, min(step_end_ns, horizon_ns))
        self._clock.advance(target_ns)

    def solve_ahead(self, until_ns: int) -> None:
        """Start simulating up to the last step boundary before `until_ns` in a second thread.

        Until the model has been advanced to that time, the caller may only make the validators'
        calls and, at the end of a second, fetch rows and totals.
        """
        self._clock.solve_ahead(until_ns)

    # -- faults -------------------------------------------------------------------------------

    def apply(self, change: Change) -> None:
        """Apply a fault now, after all other events of this instant.

        Raises ValueError for an unknown node, for link rates that do not cover exactly all nodes,
        and for a disconnect whose return time is not in the future.
        """
        if isinstance(change, CopyWaits):  # The second thread simulates no copies.
            self._copies.queues.waits_ns[:] = change.waits_ns
            return
        self._clock.join()
        self._rows.flushed_ns = -1
        self._faults.apply(change, self.now_ns)

    def attacking_validators(self, place: int) -> Sequence[int]:
        """Return the validators that carry out one of `parameters.attacks`; none if agents do."""
        attack = self.parameters.attacks[place]
        if isinstance(attack, Lies | Withholding):
            return attack.nodes
        return () if self._dht is None else self._dht.attacking_gateways(place)

    # -- transactions -------------------------------------------------------------------------

    def genuine_refs(self, refs: tuple[PayloadRef, ...]) -> tuple[PayloadRef, ...]:
        """Return those of `refs` that a gateway really closed; an attacker may propose others."""
        return self._payload.genuine_refs(refs)

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        """Return references to batches that `validator` holds and has not yet been given."""
        return self._payload.new_refs(validator, now_ns)

    def uncommitted(self) -> list[PayloadRef]:
        """Return the closed batches that are not yet committed."""
        return self._payload.uncommitted()

    def transactions(self, ref: PayloadRef) -> list[tuple[int, int]]:
        """Return the agent and the sending time of each transaction of an uncommitted batch."""
        return self._payload.transactions(self._arrays.state, ref)

    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> I64:
        """Return for each validator the time from which it holds all of `refs`, if known yet.

        The time is NEVER if a batch must be pulled, and otherwise UNDER_WAY if one is still in
        transit. An arrival time is known only once it has been simulated, because a copy that is
        sent later can still reach a queue first.
        """
        return self._payload.held_by_all(refs)

    def batch_backlog_ns(self, validator: int) -> int:
        """Return the longest wait so far in a validator's downlink and workers for batches."""
        return self._copies.backlog_ns(validator, self.now_ns)

    def pull(self, validator: int, refs: tuple[PayloadRef, ...], overdue: int = 0) -> None:
        """Request the batches whose copies were lost, at the next step boundary.

        `overdue` counts how often the wait for them has timed out. From 1 on, batches in transit
        are requested too. From 2 on, any holder may be asked, as the nearest may be slow too.
        """
        self._payload.pull(validator, refs, overdue)

    def held_ns(self, refs: Sequence[PayloadRef]) -> I64:
        """Return when each validator holds each batch, by [batch, validator]."""
        return self._payload.held_ns(refs)

    def fetch(self, refs: Sequence[PayloadRef], validators: I64, signers: I64) -> None:
        """Have `validators[i]` ask `signers[i]` for `refs[i]`, at the next step boundary."""
        self._payload.fetch(refs, validators, signers)

    def resend(self, closed_by_ns: int) -> None:
        """Have gateways resend the lost copies of the uncommitted batches closed by a time.

        Call this at a step boundary. A copy whose link does not work now is left for a later call.
        """
        self._payload.resend(self._arrays.state, closed_by_ns)

    def commit(self, refs: tuple[PayloadRef, ...], now_ns: int) -> None:
        """Commit the transactions of `refs` and answer them at once, as the reference does."""
        self._check_commit_is_recent(now_ns)
        if refs:
            self.order(refs, now_ns)
            self.answer(refs, now_ns)

    def order(self, refs: tuple[PayloadRef, ...], now_ns: int) -> None:
        """Commit batches, whose agents wait for `answer`. Raises ValueError on a second commit."""
        self._payload.commit(refs, now_ns)

    def answer(self, refs: tuple[PayloadRef, ...], now_ns: int) -> None:
        """Count the transactions of one call of `order` as served at `now_ns`."""
        self._check_commit_is_recent(now_ns)
        self._commits.count(self._arrays.state, self._payload.take_executed(refs), now_ns)

    def _check_commit_is_recent(self, now_ns: int) -> None:
        closed = max(self._commits.second, (self.now_ns - 1) // SECOND_NS)
        if self.now_ns - now_ns > GRID_NS or (now_ns - 1) // SECOND_NS < closed:
            raise ValueError(f"commit at {now_ns} ns, but the agents are at {self.now_ns} ns")

    def take_use(self) -> I64:
        """Return the bits sent in the step that ends now, by [messages or copies, way, node].

        Way 0 is the uplink and way 1 the downlink. If links are metered, call this first at every
        step boundary. Raises ValueError at any other time.
        """
        self._clock.wait_for_step()
        return self._link_use.take(self._copies.queues.used_bits, self.now_ns)

    @property
    def may_wait_for_tunnels(self) -> bool:
        """Whether messages are a large flow through a tunnel at this boundary; see `LinkUse`."""
        return self._link_use.queued_ns == self.now_ns

    def lend(self, factors_ppm: I64) -> None:
        """Set the `LinkRates` of the copies of batches, and of messages if their flow is large.

        The factors are indexed like the result of `take_use`.
        """
        if self._link_use.borrows_from_ns <= self.now_ns:
            up, down = map(tuple, factors_ppm[0].tolist())
            self.apply(LinkRates(uplink_ppm=up, downlink_ppm=down))
        self._copies.set_rates(*factors_ppm[1])

    def meter_tunnels(self, step_bytes: I64) -> None:
        """Begin to measure the traffic between regions; see `LinkUse.tunnel_bytes`.

        The caller must then call `take_bytes_between` at every step boundary.
        """
        self._link_use.tunnel_bytes = step_bytes

    def take_bytes_between(self) -> I64:
        """Return the bytes sent since the start, by [messages or copies, source, target region]."""
        self._clock.wait_for_step()
        messages = self._link_use.take_bytes_between(self._arrays.state)
        return np.stack((messages, self._copies.bytes_between()))

    # -- whole machines -----------------------------------------------------------------------

    def meter_gateways(self, capacity: I64) -> None:
        """Begin to measure the gateways' work; see `GatewayMeter`. Call this before `advance`.

        The caller must then call `take_gateway_work` first at every step boundary.
        """
        self._meter.start(capacity)

    def take_gateway_work(self) -> GatewayWork:
        """Return the gateways' work in the step that ends now. If it is large, the thread ends."""
        self._clock.wait_for_step()
        return self._meter.steps.popleft()

    def copy_work(self) -> I64:
        """Return the link bytes and CPU time that batches have used so far, by [part, node]."""
        return self._copies.work()

    def sealed_bytes(self) -> list[int]:
        """Return the size of all transaction batches that each gateway has closed so far."""
        self._clock.join()
        return list(self._copies.sealed_bytes.tolist())

    def held_work(self) -> tuple[I64, I64]:
        """Return the work queued for links and CPUs, and its longest wait, by [part, node]."""
        return self._held.backlog(self._joined_state(), self.now_ns)

    # -- results -----------------------------------------------------------------------------------

    def drain(self, final: bool = False) -> DrainedTables:
        """Return the table rows of all completed seconds and, if `final`, of the current one."""
        if self.is_ahead:
            self._clock.totals()  # This waits until the thread has closed the second.
        else:
            self._clock.join()
            if final:
                self._rows.flush(self._arrays.state, self.now_ns)
        return self._rows.take(self._arrays.state, self.now_ns, final)

    def fine_latencies(self) -> list[SingleLatencies | FineCounts]:
        """Return the latencies since the start. Call this after the final rows were drained."""
        return [*fine_latencies(self._joined_state().counts), *fine_latencies(self._commits.counts)]

    def unfinished_copies(self, second: int) -> dict[tuple[int, int], int]:
        """Return each uplink's batch backlog in ns at the end of a second that was just drained."""
        return self._copies.unfinished.get(second, {})

    def counters(self) -> Counters:
        """Return how many messages of each kind have had each outcome since the start."""
        totals = self._clock.totals()
        return self._commits.add_to_counters(totals.counters, totals.freed)

    def over_quota(self) -> dict[int, int]:
        """Return the agents whose attempts a quota has refused most often, with these numbers."""
        return self._clock.totals().over_quota

    def sent_bytes(self) -> int:
        """Return the bytes of agent traffic that all uplinks have sent since the start."""
        return self._clock.totals().sent_bytes + self._copies.sent_bytes()

    def waiting(self) -> I64:
        """Return the kind, source region, flood flag and age of each waiting request, as rows."""
        rows, of_flood = self._rows.waiting_rows(self._joined_state())
        ages_ns = self.now_ns - rows["created_ns"]
        return np.array([rows["kind"], rows["source_region"], of_flood, ages_ns], np.int64).T

    def last_setbacks(self) -> dict[str, I64]:
        """Return the columns of `tables.SETBACKS` for the requests that the run leaves open."""
        state = self._joined_state()
        unfinished = self._rows.unfinished_requests(state)
        waiting, *stored = (self._judge.unfinished(state, each, self.now_ns) for each in unfinished)
        return dict(zip(SETBACKS, np.hstack([waiting, merge_rows(stored)]), strict=True))

    def victim_outcomes(self) -> list[VictimOutcomes]:
        """Return the outcomes of the requests to victims, for each attack that names any."""
        if not self._rows.victims:
            return []
        return self._rows.victim_outcomes(self._joined_state(), self.now_ns)

    def expiring(self) -> int:
        """Return how many stored messages will expire before their receivers come back."""
        return count_expiring(self._joined_state(), self.parameters.store.ttl_ns)

    def lost_writes(self) -> dict[int, int]:
        """Return the acknowledged writes lost since the start, by the node that went down."""
        lost = self._clock.totals().lost_writes
        return {int(node): int(lost[node]) for node in np.flatnonzero(lost)}

    def routing_ppm(self) -> tuple[int, int] | None:
        """Return the shares of short buckets and of stale contacts; None without a DHT."""
        self._clock.join()
        return None if self._dht is None else self._dht.shares_ppm()

    def memory_bytes(self) -> int:
        """Return the size of all arrays that the agent model keeps."""
        kept = self._payload.memory_bytes() + self._traffic.memory_bytes()
        return bytes_of(self._arrays.state) + kept
