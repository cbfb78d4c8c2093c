"""`AgentModelState`, which holds all arrays of the agent model, and its construction."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents import draws, settings
from sim.world.agents.draws import Table as DrawTable
from sim.world.agents.kernels.stations import Stations, idle_stations
from sim.world.agents.kinds import FINAL_REASONS, GATES, KINDS, REASONS
from sim.world.agents.parameters import AgentParameters, Lies, Workers, work_ns
from sim.world.agents.population import Population, session_tables
from sim.world.agents.state import rows
from sim.world.agents.state.codes import RELAY_STAGES, STAGES
from sim.world.agents.state.counts import TrafficCounts, empty_counts
from sim.world.agents.state.links import (
    LastMiles,
    Links,
    LinkUseArrays,
    build_access_links,
    build_links,
    empty_link_use,
    link_rates_bps,
)
from sim.world.agents.state.registry import Registry, build_registry
from sim.world.agents.state.rows import I32, U8, JobBlock, empty_block
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address
from sim.world.kernels.events import Order, Pending, empty_pending, orders
from sim.world.kernels.shared import aligned_rows, records
from sim.world.kernels.slots import Table, empty_table
from sim.world.network.tables import NetworkTables
from sim.world.routing.nodes import DhtArrays

_FIRST_ROWS = 1024
_FIRST_MESSAGES = 1 << 21
"""The initial number of message rows. It is generous, because growing the table costs about as much
as simulating one second, and rows beyond one per agent take no memory until they are used."""


@by_address
class AgentModelState(NamedTuple):
    """The complete state of the agent model, which kernels receive as `model`."""

    constants: Any
    """One row: the settings that kernels read, and what is derived from them."""
    draw: Any
    """One row: the key of each of `draws.PURPOSES`."""
    access: LastMiles
    kinds: Any
    retry_waits_ns: I64
    """The wait before the next retry, indexed by the attempt that failed."""
    final_reason: U8
    session_tables: I64
    """Quantiles of offline and online periods in microseconds; one column if agents never leave."""
    think_table: I64
    registry: Registry
    population: Any
    """Rows of `population.AGENT_ROW`."""
    contacts: Any
    """Rows of `population.CONTACT_ROW`."""
    online: I64
    """The number of online agents in each region."""
    presence: Any
    """A PRESENCE_ROW for each agent."""
    messages: Table
    """The messages in flight. Stored ones are kept apart, so that these stay close in memory."""
    shared: Any
    """A SHARED_ROW for each row of `messages`; empty until the first request is shared."""
    budgets: Any
    """A BUDGET_ROW for each agent; empty if retries have no budget."""
    offline_store: Table
    """The offline store, in rows of STORED_ROW."""
    queries: Table
    batches: Table
    cache: Any
    cache_first: I64
    """The first row of each node's cache, or -1 if the node is not a gateway."""
    links: Links
    link_bps: I64
    """The bandwidth for batches of messages, by [direction + 2 x leg, node]."""
    use: LinkUseArrays
    counts: TrafficCounts
    first_flooded: I32
    """For each time step so far, the index of its first flood arrival; empty without floods."""
    pending: Pending
    thinkers: Pending
    """The closed-loop agents that are thinking, as a single event list."""
    ingress: Stations
    shard: Stations
    uplink: Stations
    downlink: Stations
    egress: Stations
    relay: Stations
    relay_uplink: Stations
    relay_downlink: Stations
    down: U8
    """For each node, 1 while it is crashed."""
    holds: U8
    """By [gate, node], 1 while new messages must wait there."""
    credit_ns: I64
    """The theoretical arrival time (GCRA) of each node's admission token bucket."""
    quota_ns: I64
    """The same by [node, bucket] for the agents' quotas, if any. The last bucket is the spare."""
    budget_ns: I64
    """The same for the agents' shares of the budget for transactions. The last is the whole."""
    budget_bps: I64
    """The rate of each node's budget for transactions. Empty without one."""
    over_quota: I64
    """The number of each agent's attempts that exceeded a quota or a share and were refused."""
    filling: Any
    """Rows of FILLING_ROW, by next hop."""
    sessions: Pending
    """The agents whose session changes before the horizon: SOON (in this second) or LATER."""
    horizon_ns: I64
    marked_ns: I64
    """One element: when the marks last changed."""
    order: Order
    carried: Order
    unpacked: Order
    keys: I64
    """Scratch space for keys: an interval's service completions, and others that need no order."""
    opened: I64
    """Scratch space for a gateway's open batches, oldest first, then for closed batches' keys."""
    members: I64
    """Scratch space for the messages of one batch."""
    block: JobBlock


def bytes_of(*tables: Any) -> int:
    """Sum the bytes of all arrays in nested tuples."""
    total = 0
    for item in tables:
        if isinstance(item, np.ndarray):
            total += item.nbytes
        elif isinstance(item, tuple):
            total += bytes_of(*item)
    return total


def build_state(
    parameters: AgentParameters,
    network: NetworkTables,
    population: Population,
    keys: dict[str, int],
) -> AgentModelState:
    """Return the state of the agent model at time 0."""
    p = parameters
    nodes = len(p.node_region)
    regions = len(network.regions)
    if len(p.placement) != regions or max(p.node_region) >= regions:
        raise ValueError(f"agents live in {len(p.placement)} regions, the network has {regions}")
    tables = session_tables(p.sessions).whole if p.sessions else ((0,), (0,))
    cache, cache_first = _empty_caches(p)
    think, thinkers = _thinkers(p)
    relay = p.onward
    order, carried, unpacked = orders(nodes, _FIRST_ROWS + nodes, 3)
    return AgentModelState(
        constants=_kernel_constants(p),
        draw=_named_row(keys, np.uint64),
        access=build_access_links(p),
        kinds=_rows_by_kind(p),
        retry_waits_ns=np.array(retry_waits(p), dtype=np.int64),
        final_reason=np.isin(range(len(REASONS) + 1), list(FINAL_REASONS)).astype(np.uint8),
        session_tables=np.array(tables, dtype=np.int64),
        think_table=np.array(think, dtype=np.int64),
        registry=build_registry(p, network, population),
        population=population.row,
        contacts=population.contacts,
        online=np.bincount(population.region[population.session & 1 == 1], minlength=regions),
        presence=records(np.zeros(p.agents, dtype=rows.PRESENCE_ROW)),
        messages=empty_table(rows.MESSAGE_ROW, _FIRST_MESSAGES // 8, touched=p.agents // 8),
        shared=records(np.zeros(0, dtype=rows.SHARED_ROW)),
        budgets=records(np.zeros(p.agents if p.retries.budget else 0, dtype=rows.BUDGET_ROW)),
        offline_store=empty_table(rows.STORED_ROW, _FIRST_MESSAGES, touched=p.agents),
        queries=empty_table(rows.QUERY_ROW, _FIRST_MESSAGES // 16),
        batches=empty_table(rows.BATCH_ROW, _FIRST_MESSAGES // 16),
        cache=cache,
        cache_first=cache_first,
        links=build_links(p, network),
        link_bps=link_rates_bps(p),
        use=empty_link_use(nodes if p.metered else 0),
        counts=empty_counts(nodes, regions, floods=p.has_floods),
        first_flooded=np.zeros(int(p.has_floods), dtype=np.int32),
        pending=empty_pending(RELAY_STAGES if p.relay else STAGES, _FIRST_ROWS),
        thinkers=empty_pending(1, thinkers),
        ingress=_idle_worker_stations(p, "ingress", p.ingress),
        shard=_idle_shard_hosts(p),
        uplink=idle_stations(nodes, 1, p.uplink.queue),
        downlink=idle_stations(nodes, 1, p.downlink.queue),
        egress=_idle_worker_stations(p, "egress", p.egress),
        relay=_idle_worker_stations(p, "relay", relay.station),
        relay_uplink=idle_stations(nodes, 1, relay.uplink.queue),
        relay_downlink=idle_stations(nodes, 1, relay.downlink.queue),
        down=np.zeros(nodes, dtype=np.uint8),
        holds=np.zeros((GATES, nodes), dtype=np.uint8),
        **_admission_state(p, nodes),
        filling=records(np.zeros(nodes, dtype=rows.FILLING_ROW)),
        sessions=empty_pending(2, 0),
        horizon_ns=np.zeros(1, dtype=np.int64),
        marked_ns=np.zeros(1, dtype=np.int64),
        order=order,
        carried=carried,
        unpacked=unpacked,
        keys=np.zeros(_FIRST_ROWS + nodes, dtype=np.int64),
        opened=np.zeros(_FIRST_ROWS + nodes, dtype=np.int64),
        members=np.zeros(p.batch.count, dtype=np.int64),
        block=empty_block(),
    )


def with_dht(state: AgentModelState, dht_arrays: DhtArrays) -> AgentModelState:
    """Return the state with the current arrays of its DHT."""
    return state._replace(registry=state.registry._replace(dht=dht_arrays))


def _empty_caches(p: AgentParameters) -> tuple[NDArray[Any], NDArray[np.int64]]:
    """Return the rows of all gateways' caches, and each node's first row, or -1 if it has none."""
    slots = p.directory.cache_slots
    cache = aligned_rows(rows.CACHE_ROW, len(p.gateways) * slots)
    cache["key"] = -1
    first = np.full(len(p.node_region), -1, dtype=np.int64)
    first[list(p.gateways)] = np.arange(len(p.gateways), dtype=np.int64) * slots
    return cache, first


def _idle_worker_stations(p: AgentParameters, name: str, station: Workers) -> Stations:
    varies = station.service_per_kib_ns or (name == "ingress" and any(p.verify_ns))
    same_ns = 0 if varies else station.service_ns
    return idle_stations(len(p.node_region), p.servers_at(name, station), station.queue, same_ns)


def _idle_shard_hosts(p: AgentParameters) -> Stations:
    shard = p.directory
    query_ns = work_ns(shard, shard.query_bytes)
    return idle_stations(len(p.node_region), p.servers_at("shard", shard), shard.queue, query_ns)


def _thinkers(p: AgentParameters) -> tuple[DrawTable, int]:
    """Return the think-time table and the largest number of agents that can be thinking."""
    for traffic in p.traffic:
        if isinstance(traffic.arrivals, settings.ClosedLoop):
            return draws.exponential_table(traffic.arrivals.think_ns), p.agents
    return (0,), 0


def _rows_by_kind(p: AgentParameters) -> NDArray[Any]:
    """Return the KIND_ROW of each kind of message: its signature, compression and CPU time."""
    kinds = records(np.zeros(len(KINDS), dtype=rows.KIND_ROW))
    kinds["ratio_ppm"] = PPM
    for traffic in p.traffic:
        kinds[traffic.kind] = (traffic.signature_bytes, traffic.ratio_ppm, 0)
    kinds["verify_ns"] = p.verify_ns
    return kinds


def _admission_state(p: AgentParameters, nodes: int) -> dict[str, Any]:
    """Return the state fields of the gateways' token buckets, as at the start."""
    admission = p.admission
    return {
        "credit_ns": np.zeros(nodes, dtype=np.int64),
        "quota_ns": np.zeros((nodes, _token_bucket_count(p, admission.per_agent)), dtype=np.int64),
        "budget_ns": np.zeros(
            (nodes, _token_bucket_count(p, admission.transactions)), dtype=np.int64
        ),
        "budget_bps": np.array(p.budgets_bits_per_s(), dtype=np.int64),
        "over_quota": np.zeros(p.agents if admission.limits_agents else 0, dtype=np.int64),
    }


def _token_bucket_count(
    p: AgentParameters, limit: settings.AgentQuota | settings.TransactionBudget | None
) -> int:
    return 0 if limit is None else min(p.agents, settings.QUOTA_BUCKETS) + 1


def _admission_constants(p: AgentParameters) -> dict[str, int]:
    quota = p.admission.per_agent or settings.AgentQuota()
    budget = p.admission.transactions or settings.TransactionBudget()
    step_ns = max(1, 10**18 // p.admission.rate_nhz)
    return {
        "admission_step_ns": step_ns,
        "admission_slack_ns": step_ns * (p.admission.burst - 1),
        "token_ns": quota.step_ns,
        "token_bytes": quota.token_size_bytes,
        "transaction_factor": quota.transaction_factor,
        "quota_burst_ns": quota.step_ns * quota.burst,
        "quota_spare": quota.spare,
        "gateway_burst_ns": budget.burst_ns,
        "gateway_spare_ns": budget.burst_ns * budget.spare_ppm // PPM,
        "saved_bytes": budget.saved_bytes,
        "least_size_bytes": budget.least_size_bytes,
        "agents_per_gateway": p.agents_per_gateway,
    }


def _kernel_constants(p: AgentParameters) -> NDArray[Any]:
    """Return the scalar settings that kernels read, as one record."""
    budget = p.retries.budget or settings.RetryBudget()
    directory = p.directory
    sessions = p.sessions
    loops = [t.size_bytes for t in p.traffic if isinstance(t.arrivals, settings.ClosedLoop)]
    values = {
        "agents": p.agents,
        "ingress_work_ns": p.ingress.service_ns,
        "ingress_per_kib_ns": p.ingress.service_per_kib_ns,
        "egress_work_ns": p.egress.service_ns,
        "egress_per_kib_ns": p.egress.service_per_kib_ns,
        "query_work_ns": work_ns(directory, directory.query_bytes),
        **_admission_constants(p),
        "cache_slots": p.directory.cache_slots,
        "cache_ttl_ns": p.directory.cache_ttl_ns,
        "lookup_timeout_ns": p.directory.timeout_ns,
        "batch_count": p.batch.count,
        "batch_bytes": p.batch.size_bytes,
        "batch_age_ns": p.batch.age_ns,
        "batch_header_bytes": p.batch_header_bytes,
        "attempts": p.retries.limit + 1,
        "retry_jitter_ns": p.retries.jitter_ns,
        "budget_ratio_ppm": budget.ratio_ppm,
        "budget_burst_ppm": budget.burst * PPM,
        "commit_timeout_ns": p.retries.commit_timeout_ns or 0,
        "store_limit": p.store.messages_per_agent,
        "store_ttl_ns": p.store.ttl_ns,
        "release_delay_ns": p.store.release_delay_ns,
        "deadline_ns": p.deadline_ns,
        "renew_within_ns": sessions.renew_within_ns if sessions else 0,
        "renew_bytes": sessions.renew_size_bytes if sessions else 0,
        "loop_bytes": loops[0] if loops else 0,
        "sample_ppm": p.sample_ppm,
        "leases": int(bool(p.directory.lease_ns or p.directory.registered_ppm < PPM)),
        "lease_ns": p.directory.lease_ns,
        "query_bytes": p.directory.query_bytes,
        "answer_bytes": p.directory.answer_bytes,
        "record_bytes": p.directory.record_bytes,
        "recorded": int(p.recorded),
        "quorum_reads": int(p.directory.reads == "quorum"),
        "records_per_read": p.directory.records_per_read,
        "replica_timeout_ns": p.replica_timeout_ns,
        "quorum_writes": int(p.directory.writes == "quorum"),
        "replication_lag_ns": p.directory.replication_lag_ns,
        "re_home": int(p.directory.re_home),
        "failover": int(p.failover is not None),
        "moves": int(p.moves),
        "distant_gateways": int(p.has_distant_gateways),
        "replicated": int(p.directory.replicas > 1 or p.dht is not None),
        "loses_writes": int(p.replicated),
        "dht": int(p.dht is not None),
        "lies": int(any(isinstance(attack, Lies) for attack in p.attacks)),
        "limits": int(p.directory.registration_limits is not None),
        "metered": int(p.metered),
        "relays": int(p.relay is not None),
        "relay_work_ns": p.onward.station.service_ns,
        "relay_per_kib_ns": p.onward.station.service_per_kib_ns,
    }
    return _named_row(values, np.int64)


def _named_row(values: dict[str, int], kind: type[Any]) -> NDArray[Any]:
    """Return named numbers as one row, whose fields kernels read."""
    row = [tuple(values.values())]
    return records(np.array(row, dtype=[(name, kind) for name in values]))


def retry_waits(p: AgentParameters) -> list[int]:
    """Return the wait after each failed attempt, without jitter."""
    waits = []
    wait = p.retries.timeout_ns
    for _ in range(p.retries.limit + 1):
        waits.append(min(wait, p.retries.max_ns))
        wait = min(wait * p.retries.backoff_micro // PPM, p.retries.max_ns)
    return waits
