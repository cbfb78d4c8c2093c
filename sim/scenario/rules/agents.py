"""Checks of the `agents` section: shares add up, loads are possible, and the directory fits."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from sim.scenario.gateways import _gateway_places, dht_nodes, gateways_and_regions
from sim.scenario.rules.rulebook import Finding, needs
from sim.settings.quantities import DURATION, RATE, SHARE
from sim.world.agents.directory_settings import Directory, OneHop
from sim.world.agents.settings import Bursts, Diurnal, EntryGateway, WeibullSessions

_YEAR_NS = 365 * 86_400 * 10**9
_FARTHEST_TAIL = 30
"""The tables of session lengths end before lengths that are as rare as exp(-30)."""
_SHARD_REPLICAS = 16
COLLISIONS_PER_RUN = 2_000
"""2^id_bits >= n^2 x 1,000 keeps the chance that two of n ids are equal below 1 / 2,000."""
_WHOLE = 1_000_000
_WHERE = ("agents", "directory")


@needs("agents!")
def _shares_add_up(agents: Any) -> Iterator[Finding]:
    """Refuse placement or access shares that do not sum to 100 %, and over 255 access classes."""
    amounts = agents.placement.amounts
    if amounts is not None and sum(amounts) != _WHOLE:
        message = f"the shares add up to {SHARE.format(sum(amounts))}, not 100 %"
        yield ("agents", "placement"), message
    total = sum(each.share_ppm for each in agents.access)
    if total != _WHOLE:
        message = f"the class shares add up to {SHARE.format(total)}, not 100 %"
        yield ("agents", "access"), message
    if len(agents.access) > 255:
        yield ("agents", "access"), f"{len(agents.access)} classes exceed the limit of 255"


@needs("agents!", "validators")
def _fits_the_validators(agents: Any, validators: Any) -> Iterator[Finding]:
    """Refuse shards or a fanout too large for the validators, and a fanout with a relay tree."""
    shards = agents.directory.shards
    fanout = agents.transaction_fanout
    if shards is not None and shards > validators.count:
        message = f"{shards} shards exceed the {validators.count} validators that can host them"
        yield (*_WHERE, "shards"), message
    if fanout is not None and fanout >= validators.count:
        message = f"{fanout} must be less than the number of validators ({validators.count})"
        yield ("agents", "transaction_fanout"), message
    if fanout is not None and agents.transaction_relays is not None:
        message = "cannot combine a relay tree with `transaction_fanout`: remove one of them"
        yield ("agents", "transaction_relays"), message


@needs("agents!", "validators")
def _edge_gateways(agents: Any, validators: Any) -> Iterator[Finding]:
    """Refuse edge gateways in a region without validators."""
    for region in agents.edge_gateways.regions if agents.edge_gateways else ():
        if region not in validators.placement.each(validators.count):
            yield ("agents", "edge_gateways", region), f"there is no validator in {region}"


@needs("agents!", "validators")
def _next_hop(agents: Any, validators: Any) -> Iterator[Finding]:
    """Refuse forwarding through an entry gateway where no message would be forwarded."""
    if not isinstance(agents.next_hop, EntryGateway):
        return
    where = ("agents", "next_hop")
    gateways, regions = gateways_and_regions(agents, validators)
    if regions < 2:
        yield where, "all gateways are in one region, so no message crosses regions: use `direct`"
    elif gateways <= regions:
        yield (
            where,
            f"with {gateways} gateways in {regions} regions, each region has only one, so messages "
            "are never forwarded within a region: use `direct`, or add gateways",
        )
    if agents.workload.messages is None:
        yield where, "there are no messages: add `workload.messages`, or remove this key"


@needs("agents!", "validators")
def _failover(agents: Any, validators: Any) -> Iterator[Finding]:
    """Refuse a failover `max` below its `timeout`, and failover regions without gateways."""
    rules = agents.failover
    where = ("agents", "failover")
    if rules is None:
        return
    if rules.max_ns < rules.timeout_ns:
        message = f"must be at least `timeout` ({DURATION.format(rules.timeout_ns)})"
        yield (*where, "max"), message
    sites = dict.fromkeys(_gateway_places(agents, validators)[1])
    for index, region in enumerate(rules.regions or ()):
        if region not in sites:
            message = f"{region} has no gateway to fail over to; gateways are in {', '.join(sites)}"
            yield (*where, "regions", index), message


@needs("agents")
def _sessions(agents: Any) -> Iterator[Finding]:
    """Refuse Weibull session lengths whose tails are too long for the sampling tables."""
    if agents is None or not isinstance(agents.sessions, WeibullSessions):
        return
    for side in ("on", "off"):
        shape = getattr(agents.sessions, f"{side}_shape_micro") / 1e6
        scale_ns = getattr(agents.sessions, f"{side}_scale_ns")
        if scale_ns * _FARTHEST_TAIL ** (1 / shape) < 2 * _YEAR_NS:
            continue
        # Build the tables only near the limit, since that imports NumPy and takes 0.1 s.
        from sim.world.agents.draws import weibull_residual_table, weibull_table

        try:
            weibull_table(shape, scale_ns)
            weibull_residual_table(shape, scale_ns)
        except ValueError as error:
            yield ("agents", "sessions", f"{side}_scale"), str(error)


@needs("agents", "record")
def _batches(agents: Any, record: Any) -> Iterator[Finding]:
    if record.batches and (agents is None or agents.workload.messages is None):
        yield ("record", "batches"), "there are no messages between gateways: remove this key"


def flows_of(load: Any) -> Mapping[tuple[str, ...], Any]:
    """Return each flow of a workload by its path, with None for flows that are absent."""
    flows: dict[tuple[str, ...], Any] = {}
    flows |= {(key,): getattr(load, key) for key in ("messages", "transactions")}
    flows |= {("lookups", key): getattr(load.lookups, key) for key in ("by_id", "by_capability")}
    return flows | {(key,): getattr(load, key) for key in ("registrations", "renewals")}


@needs("agents!")
def _arrivals(agents: Any) -> Iterator[Finding]:
    """Refuse an empty workload, and inconsistent burst rates, peak times or signature sizes."""
    flows = flows_of(agents.workload)
    if all(flow is None for flow in flows.values()):
        yield ("agents", "workload"), "the agents are idle: add a workload, or remove `agents`"
    for path, flow in flows.items():
        where = ("agents", "workload", *path)
        arrivals = getattr(flow, "arrivals", None)
        if isinstance(arrivals, Bursts) and arrivals.burst_rate_nhz <= arrivals.rate_nhz:
            message = (
                f"the burst rate must be above the normal rate ({RATE.format(arrivals.rate_nhz)})"
            )
            yield (*where, "arrivals", "burst_rate"), message
        if isinstance(arrivals, Diurnal) and arrivals.peak_ns >= arrivals.period_ns:
            message = f"must be less than the period ({DURATION.format(arrivals.period_ns)})"
            yield (*where, "arrivals", "peak"), message
        if getattr(flow, "signature_bytes", 0) > getattr(flow, "size_bytes", 0):
            yield (*where, "signature"), "cannot be larger than the message"


@needs("agents!")
def _waits(agents: Any) -> Iterator[Finding]:
    """Refuse a retry `max` below `timeout`, unrenewed leases and agents that never register."""
    if agents.retries.max_ns < agents.retries.timeout_ns:
        yield ("agents", "retries", "max"), "must be at least `timeout`"
    renewals = agents.workload.renewals is not None
    returns = getattr(agents.sessions, "renew_within_ns", 0) > 0
    if agents.directory.lease_ns and not renewals and not returns:
        yield (
            (*_WHERE, "lease"),
            "leases expire, but no agent renews them: add `workload.renewals` or "
            "`sessions.renew_within`",
        )
    if agents.directory.registered_ppm < _WHOLE and agents.workload.registrations is None:
        message = "unregistered agents would never register: add `workload.registrations`"
        yield (*_WHERE, "registered"), message


# -- directory: replicas that fit a shard, ids that suffice, nothing ignored ----------------------


@needs("agents!")
def _replicas(agents: Any) -> Iterator[Finding]:
    """Refuse too many replicas per shard, and replication settings with a single replica."""
    directory: Directory = agents.directory
    has_dht = not isinstance(directory.routing, OneHop)
    if not has_dht and directory.replicas > _SHARD_REPLICAS:
        message = f"a shard can have at most {_SHARD_REPLICAS} replicas: use fewer, or use a DHT"
        yield (*_WHERE, "replicas"), message
    if directory.replicas == 1:
        moves = directory.record_size_bytes is not None and not has_dht
        is_alone = not directory.replicas_per_region
        lags = directory.replication_lag_ns > 0 and is_alone
        for name, stated, why in (
            ("reads", directory.reads == "quorum", "a quorum has no effect with one replica"),
            ("reads", is_alone and directory.records_per_read, "there is no other replica to ask"),
            ("replication_lag", lags, "there is no other replica to update"),
            ("record_size", moves, "records never move to another host"),
        ):
            if stated:
                yield (*_WHERE, name), f"{why}: set `replicas` to 2 or more, or remove this key"


@needs("agents!", maybe=("faults",))
def _limits(agents: Any, faults: Any) -> Iterator[Finding]:
    """Refuse registration rate limits that are incomplete or would never apply."""
    limits = agents.directory.registration_limits
    where = (*_WHERE, "registration_limits")
    if limits is None:
        return
    if limits.gateway_rate_nhz is None and limits.rate_nhz is None:
        yield where, "sets no limit: add `gateway_rate` or `rate`"
    for rate, burst in (("gateway_rate", "gateway_burst"), ("rate", "burst")):
        if getattr(limits, burst) is not None and getattr(limits, f"{rate}_nhz") is None:
            yield (*where, burst), f"a burst requires a rate limit: add `{rate}`"
    reconnects = any(getattr(fault, "register", False) is True for fault in faults)
    if agents.workload.registrations is None and agents.failover is None and not reconnects:
        yield where, "no agent registers: add `workload.registrations`, or remove the limits"


@needs("agents!", "validators")
def _routing(agents: Any, validators: Any) -> Iterator[Finding]:
    """Refuse DHT settings that contradict each other, or ids too short for the node count."""
    routing = agents.directory.routing
    where = (*_WHERE, "routing")
    if isinstance(routing, OneHop):
        return
    if agents.directory.shards is not None:
        yield (
            (*_WHERE, "shards"),
            f"a `{routing.kind}` directory has no shards, because each host stores the records "
            "closest to its node ids: remove this key, or use `one_hop`",
        )
    if routing.style == "recursive" and routing.alpha is not None:
        yield (
            (*where, "alpha"),
            "a recursive lookup has only one query in flight: use `iterative`, or remove this key",
        )
    if (routing.alpha or 1) > routing.k:
        message = f"{routing.alpha} exceeds k ({routing.k}), the number of contacts in a bucket"
        yield (*where, "alpha"), message
    if routing.disjoint_paths > routing.k:
        yield (
            (*where, "disjoint_paths"),
            f"{routing.disjoint_paths} exceeds k ({routing.k}): each path must start at a "
            "different contact",
        )
    nodes = dht_nodes(agents, validators)
    needed = (nodes * nodes * COLLISIONS_PER_RUN // 2 - 1).bit_length()
    if nodes > 1 and needed > routing.id_bits:
        yield (
            (*where, "id_bits"),
            f"{routing.id_bits} bits are too few for {nodes:,} nodes: 2^id_bits must be at least "
            f"1,000 times the square of the node count, so use {needed} or more",
        )
