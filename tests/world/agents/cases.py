"""Random agent models, random faults, and one script that both implementations run."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import cycle
from typing import Any

import numpy as np
from hypothesis import strategies as st
from hypothesis.strategies import DrawFn

from sim.world.agents import changes, kinds
from sim.world.agents import directory_settings as d
from sim.world.agents import parameters as p
from sim.world.agents import settings as s
from sim.world.chance import mix
from sim.world.network.jitter import shape_table
from sim.world.network.tables import NetworkTables
from sim.world.routing.parameters import (
    HIERARCHICAL,
    ITERATIVE,
    KADEMLIA,
    RECURSIVE,
    RoutingParameters,
)
from tests.world.agents.attacks import (
    attack_changes,
    attack_script,
    pick,
    random_attacks,
    with_all_attacks,
)

MS = 1_000_000
SECOND = 1_000 * MS
PPM = 1_000_000
IN_TURN = ("best_of_two", "first_found")


def network(regions: int, median_ms: int = 20, spread_ms: int = 4, loss_ppb: int = 0) -> Any:
    """Tables of a few regions: 1 ms inside, further by index outside."""
    index = np.arange(regions)
    distance = np.abs(index[:, None] - index[None, :])
    median = np.where(distance == 0, MS, distance * median_ms * MS).astype(np.int64)
    spread = np.where(distance == 0, 0, spread_ms * MS).astype(np.int64)
    loss = np.full((regions, regions), loss_ppb, dtype=np.int64)
    names = tuple(f"region-{i}" for i in range(regions))
    return NetworkTables(names, median, spread, loss, np.array(shape_table(), dtype=np.int64))


def one_replica(**changed: Any) -> d.Directory:
    """Return a registry without a DHT or re-homing, whose records have one replica."""
    plain = d.Directory(routing=d.OneHop(), replicas=1, writes="one", re_home=False)
    return replace(plain, **{"timeout_ns": 1_000 * MS} | changed)


def basic(**changed: Any) -> p.AgentParameters:
    """A model of 40 agents, four gateways of five nodes, two regions, all kinds of traffic."""
    rate = 2 * 10**9

    def traffic(kind: int, size: int, share: int = 1, **more: Any) -> p.Traffic:
        arrivals = s.Poisson(kind="poisson", rate_nhz=rate // share)
        return p.Traffic(kind=kind, arrivals=arrivals, size_bytes=size, **more)

    values: dict[str, Any] = {
        "placement": (24, 16),
        "deadline_ns": 250 * MS,
        "duration_ns": 2000 * MS,
        "node_region": (0, 0, 1, 1, 1),
        "gateways": (0, 1, 2, 3),
        "traffic": (
            traffic(kinds.MESSAGE, 600, size_spread_bytes=900, ratio_ppm=450_000),
            traffic(kinds.LOOKUP_ID, 120, 2),
            traffic(kinds.LOOKUP_CAPABILITY, 120, 4),
            traffic(kinds.REGISTRATION, 5_000, 8, signature_bytes=4_627),
            traffic(kinds.RENEWAL, 4_900, 4, signature_bytes=4_627),
            traffic(kinds.TRANSACTION, 5_120, 2, signature_bytes=4_627, ratio_ppm=500_000),
        ),
        "access": (s.AccessClass(share_ppm=PPM, delay_ns=5 * MS, spread_ns=2 * MS),),
        "ingress": s.Station(servers=2, service_ns=MS),
        "egress": s.Station(servers=2, service_ns=MS // 2),
        "uplink": p.Link(bits_per_s=10**8),
        "downlink": p.Link(bits_per_s=10**8),
        "directory": one_replica(servers=2, service_ns=MS // 4, query_bytes=0),
        "shards": (0, 2),
        "batch": s.Batch(count=8, size_bytes=8_192, age_ns=20 * MS),
        "dissemination": p.Dissemination(
            batch=s.Batch(count=6, size_bytes=100_000, age_ns=60 * MS),
            uplink_bps=10**9,
            downlink_bps=10**9,
            verify_ns=MS // 2,
            workers=2,
        ),
        "retries": s.Retries(limit=2, timeout_ns=150 * MS, jitter_ns=0, budget=None),
        "store": s.Store(messages_per_agent=2),
        "admission": s.Admission(),
        "sample_ppm": PPM,
    }
    return p.AgentParameters(**(values | changed))


@dataclass(frozen=True)
class Case:
    """A model and what happens to it: (time, change or engine call)."""

    parameters: p.AgentParameters
    network: NetworkTables
    seed: int
    script: tuple[tuple[int, Any], ...]
    until_ns: int


@st.composite
def random_parameters(draw: DrawFn) -> p.AgentParameters:
    """Draw the parameters of a small model, tight enough to overflow and time out."""
    regions = pick(draw, 1, 2, 3)
    nodes = draw(st.integers(3, 6))
    gateways = draw(st.sets(st.integers(0, nodes - 1), min_size=1))
    scale = pick(draw, 1, 8)
    slow = s.AccessClass(
        share_ppm=400_000, delay_ns=12 * MS, spread_ns=5 * MS, loss_ppb=pick(draw, 0, 5 * 10**7)
    )
    fast = s.AccessClass(share_ppm=600_000, delay_ns=pick(draw, 1, 8) * MS, spread_ns=0)
    links = [
        p.Link(bits_per_s=pick(draw, 2 * 10**5, 10**9), queue=pick(draw, 0, 1_000))
        for _ in range(2)
    ]
    directory, shards, dht = _directory(draw, nodes, scale, sorted(gateways), regions)
    recorded = directory.replicas > 1 or directory.re_home
    return basic(
        placement=tuple(draw(st.integers(8, 30)) for _ in range(regions)),
        node_region=tuple(i % regions for i in range(nodes)),
        gateways=tuple(sorted(gateways)),
        traffic=_traffic(draw),
        access=(fast, slow),
        ingress=_station(draw, scale),
        verify_ns=pick(draw, (0,) * 6, (MS, 0, 0, 0, 3 * MS, 3 * MS)),
        egress=_station(draw, scale),
        uplink=links[0],
        downlink=links[1],
        directory=directory,
        shards=shards,
        dht=dht,
        attacks=random_attacks(draw, nodes, regions, recorded=recorded, dht=dht is not None),
        batch=s.Batch(
            count=pick(draw, 1, 3, 50),
            size_bytes=pick(draw, 2_000, 60_000),
            age_ns=pick(draw, 1, 25) * MS,
        ),
        dissemination=_dissemination(draw),
        retries=s.Retries(
            limit=pick(draw, 0, 2, 4),
            timeout_ns=pick(draw, 100, 260) * MS,
            backoff_micro=pick(draw, PPM, 2 * PPM),
            max_ns=pick(draw, 200, 60_000) * MS,
            jitter_ns=pick(draw, 0, 50 * MS),
            budget=pick(draw, None, s.RetryBudget(ratio_ppm=400_000, burst=1)),
            deadline_propagation=pick(draw, False, True),
            commit_timeout_ns=pick(draw, None, 230 * MS),
        ),
        store=s.Store(
            messages_per_agent=pick(draw, 0, 1, 20),
            ttl_ns=pick(draw, 0, 300 * MS),
            release_delay_ns=pick(draw, 100, 170) * MS,
        ),
        sessions=_sessions(draw),
        admission=s.Admission(rate_nhz=pick(draw, 40, 5_000) * 10**9, burst=pick(draw, 3, 1_000)),
        capabilities=pick(draw, 1, 9),
        metered=pick(draw, False, True),
        relay=_relay(draw, scale),
    )


def _relay(draw: DrawFn, scale: int) -> p.RelayParameters | None:
    links = [
        p.Link(bits_per_s=pick(draw, 2 * 10**5, 10**8), queue=pick(draw, 0, 1_000))
        for _ in range(2)
    ]
    relay = p.RelayParameters(station=_station(draw, scale), uplink=links[0], downlink=links[1])
    return pick(draw, None, relay, relay)


def _traffic(draw: DrawFn) -> tuple[p.Traffic, ...]:
    """All kinds; messages in any process to anyone, transactions open or in a closed loop."""
    kept = {t.kind: t for t in basic().traffic}
    bursts = s.Bursts(
        kind="bursts", rate_nhz=10**9, burst_rate_nhz=8 * 10**9, calm_ns=300 * MS, burst_ns=200 * MS
    )
    day = s.Diurnal(kind="diurnal", rate_nhz=3 * 10**9, amplitude_ppm=900_000, period_ns=SECOND)
    kept[kinds.MESSAGE] = p.Traffic(
        kind=kinds.MESSAGE,
        arrivals=pick(draw, kept[kinds.MESSAGE].arrivals, bursts, day),
        size_bytes=700,
        size_spread_bytes=pick(draw, 0, 3_000),
        ratio_ppm=pick(draw, 300_000, PPM),
        destinations=s.Community(
            kind="community",
            locality_ppm=pick(draw, 0, 400_000),
            inside_ppm=pick(draw, 0, 600_000),
            members=pick(draw, 2, 7),
            exponent_micro=pick(draw, 0, 1_200_000),
        ),
    )
    loop = s.ClosedLoop(
        kind="closed_loop", think_ns=pick(draw, 120, 400) * MS, share_ppm=pick(draw, 200_000, PPM)
    )
    kept[kinds.TRANSACTION] = p.Traffic(
        kind=kinds.TRANSACTION,
        arrivals=pick(draw, kept[kinds.TRANSACTION].arrivals, loop),
        size_bytes=5_120,
        signature_bytes=4_627,
    )
    return tuple(kept.values())


def _sessions(draw: DrawFn) -> s.WeibullSessions | None:
    sessions = s.WeibullSessions(
        kind="weibull",
        on_shape_micro=pick(draw, 600_000, 1_500_000),
        on_scale_ns=pick(draw, 300, 2_000) * MS,
        off_shape_micro=pick(draw, 500_000, 1_000_000),
        off_scale_ns=pick(draw, 200, 900) * MS,
        renew_within_ns=pick(draw, 0, 150 * MS),
        renew_size_bytes=5_000,
    )
    return draw(st.sampled_from((None, sessions)))


def _directory(
    draw: DrawFn, nodes: int, scale: int, gateways: list[int], regions: int
) -> tuple[d.Directory, tuple[int, ...], p.Dht | None]:
    """Any shards with one replica, those of gateways with more."""
    replicas = draw(st.integers(1, len(gateways)))
    hosts = st.sampled_from(gateways) if replicas > 1 else st.integers(0, nodes - 1)
    shards = tuple(draw(st.lists(hosts, min_size=1, max_size=3)))
    station = _station(draw, scale)
    dht = _dht(draw, nodes) if pick(draw, True, False) else None
    if dht is not None:
        replicas = pick(draw, 1, 2, 3, 20)
    directory = d.Directory(
        servers=station.servers,
        service_ns=station.service_ns,
        service_per_kib_ns=station.service_per_kib_ns,
        queue=station.queue,
        replicas=replicas,
        reads=pick(draw, "nearest", "quorum", *IN_TURN) if replicas > 1 else "nearest",
        writes="quorum" if replicas > 1 and pick(draw, True, False) else "one",
        replication_lag_ns=pick(draw, 0, 180 * MS),
        registration_limits=_limits(draw),
        re_home=pick(draw, True, False),
        query_bytes=pick(draw, 0, 512),
        cache_slots=pick(draw, 0, 4, 64),
        cache_ttl_ns=pick(draw, 50, 700) * MS,
        timeout_ns=pick(draw, 100, 300) * MS,
        lease_ns=pick(draw, 0, 800 * MS),
        registered_ppm=pick(draw, PPM, 700_000),
        warm_start=pick(draw, True, True, False),
    )
    return directory, shards, dht


def _dht(draw: DrawFn, nodes: int) -> p.Dht:
    """Few contacts and short lives, so that tables are under-filled and stale."""
    routing = RoutingParameters(
        kind=pick(draw, KADEMLIA, HIERARCHICAL),
        style=pick(draw, RECURSIVE, ITERATIVE),
        k=pick(draw, 2, 3, 8),
        b=pick(draw, 1, 2),
        id_bits=pick(draw, 32, 64),
        alpha=pick(draw, 1, 2),
        disjoint_paths=pick(draw, 1, 2),
        proximity=pick(draw, True, False),
        rpc_timeout_ns=pick(draw, 5, 40) * MS,
        refresh_ns=pick(draw, 200, 5_000) * MS,
        deadline_ns=pick(draw, 60, 300) * MS,
    )
    per_region = pick(draw, 0, 1, 2) if routing.kind == HIERARCHICAL else 0
    republish_ns = pick(draw, 1, 2, 3_600) * SECOND
    routing = replace(routing, replicas_per_region=per_region, republish_ns=republish_ns)
    routing = replace(routing, replicate_ns=pick(draw, 1, 3_600) * SECOND)
    zones = tuple(range(nodes)) if pick(draw, True, False) else ()
    who = pick(draw, p.DHT_GATEWAYS, p.DHT_ROUTERS, p.DHT_AGENTS, p.DHT_AGENTS)
    dht = p.Dht(routing=routing, nodes=who, per_region=pick(draw, 1, 3), zones=zones)
    if who == p.DHT_AGENTS and pick(draw, True, False):
        return replace(dht, servers_ppm=500_000, undialable_ppm=pick(draw, 0, 300_000))
    return dht


def _limits(draw: DrawFn) -> d.RegistrationLimits:
    return d.RegistrationLimits(
        gateway_rate_nhz=pick(draw, 0, 3 * 10**9),
        gateway_burst=pick(draw, 1, 2),
        rate_nhz=pick(draw, 0, 9 * 10**9),
        burst=pick(draw, 1, 3),
        reserve_ppm=pick(draw, None, 700_000),
    )


def _dissemination(draw: DrawFn) -> p.Dissemination:
    return p.Dissemination(
        batch=s.Batch(count=pick(draw, 1, 5), size_bytes=100_000, age_ns=pick(draw, 30, 130) * MS),
        uplink_bps=pick(draw, 10**7, 10**9),
        downlink_bps=pick(draw, 10**7, 10**9),
        verify_ns=pick(draw, MS // 10, 4 * MS),
        workers=pick(draw, 1, 3),
        fanout=pick(draw, 0, 1, 2),
        is_in_turn=pick(draw, False, False, True),
    )


def _station(draw: DrawFn, scale: int) -> s.Station:
    return s.Station(
        servers=draw(st.integers(1, 3)),
        service_ns=draw(st.sampled_from((MS // 10, 2 * MS * scale, 9 * MS))),
        service_per_kib_ns=draw(st.sampled_from((0, 77_777))),
        queue=draw(st.sampled_from((1, 6, 10_000))),
    )


def drill(parameters: p.AgentParameters) -> list[tuple[int, Any]]:
    """Everything that can go wrong, once, so that no case set does without it (ms, change)."""
    everyone = tuple(range(len(parameters.node_region)))
    first, last = parameters.gateways[0], parameters.gateways[-1]
    links = {"sources": everyone, "targets": everyone}
    return [
        (200, changes.ServiceRate(node=last, service_ppm=4 * PPM, links_ppm=3 * PPM)),
        (310, changes.LinkChange(**links, extra_delay_ns=3 * MS, extra_loss_ppb=200_000_000)),
        (480, changes.LinkChange(**links, blocked=True)),
        (560, changes.LinkChange(**links)),
        (600, changes.NodeDown(first)),
        (750, changes.NodeUp(first)),
        (760, changes.ServiceRate(node=last)),
        (850, changes.Surge(factor_ppm=3 * PPM)),
        (1_020, changes.Surge(factor_ppm=PPM)),
        (1_050, changes.NodeDown(last)),
        (1_120, changes.NodeUp(last)),
    ]


def directories(busy: p.AgentParameters) -> tuple[p.AgentParameters, ...]:
    """Models of two replicas, one without a quorum, one with, and one whose nodes are agents."""
    copied = basic(
        traffic=(
            replace(basic().traffic[0], arrivals=s.Poisson(kind="poisson", rate_nhz=6 * 10**9)),
            *basic().traffic[1:3],
            replace(basic().traffic[3], arrivals=s.Poisson(kind="poisson", rate_nhz=2 * 10**9)),
            *basic().traffic[4:],
        ),
        directory=replace(
            basic().directory,
            replicas=2,
            replication_lag_ns=180 * MS,
            registration_limits=d.RegistrationLimits(
                gateway_rate_nhz=9 * 10**9, gateway_burst=1, rate_nhz=40 * 10**9, burst=3
            ),
            re_home=True,
            cache_ttl_ns=900 * MS,
            timeout_ns=100 * MS,
            lease_ns=3_000 * MS,
        ),
    )
    sure = replace(copied, directory=replace(copied.directory, reads="quorum", writes="quorum"))
    copied = replace(copied, directory=replace(copied.directory, cache_slots=4))
    routed = replace(
        busy,
        directory=replace(
            busy.directory,
            replicas=2,
            replication_lag_ns=50 * MS,
            re_home=True,
        ),
        dht=p.Dht(
            routing=RoutingParameters(kind=HIERARCHICAL, k=2, rpc_timeout_ns=30 * MS),
            nodes=p.DHT_AGENTS,
        ),
    )
    return copied, sure, routed


def stored_in_dhts() -> list[Case]:
    """Return cases in which records are lost, handed over and republished over thin links."""
    routing = RoutingParameters(
        kind=HIERARCHICAL, k=3, rpc_timeout_ns=20 * MS, refresh_ns=300 * MS, republish_ns=2 * SECOND
    )
    sessions = s.WeibullSessions(kind="weibull", on_scale_ns=900 * MS, off_scale_ns=500 * MS)
    script = (
        (250, changes.NodeDown(0)),
        (450, changes.LinkChange(sources=(1,), targets=(2, 3), blocked=True)),
        (700, changes.NodeDown(1)),
        (1_150, changes.NodeUp(0)),
        (1_300, changes.NodeUp(1)),
        (2_020, changes.LinkChange(sources=(1,), targets=(2, 3))),
    )
    timed = tuple((t * MS, what) for t, what in script)
    found = []
    for nodes, changed, directory in (
        (p.DHT_GATEWAYS, {"replicas_per_region": 1}, {"replication_lag_ns": 180 * MS}),
        (p.DHT_ROUTERS, {}, {"replicas": 3, "reads": "quorum", "writes": "quorum"}),
        (p.DHT_AGENTS, {"replicas_per_region": 2}, {"replicas": 2, "writes": "quorum"}),
        (p.DHT_AGENTS, {"kind": KADEMLIA, "style": ITERATIVE}, {"replicas": 2}),
        (p.DHT_AGENTS, {"republish_ns": 9 * SECOND, "replicate_ns": SECOND}, {"replicas": 1}),
        (p.DHT_ROUTERS, {"expiry_ns": SECOND}, {"service_ns": 2 * MS, "servers": 1}),
        (p.DHT_GATEWAYS, {}, {"service_ns": 20 * MS, "servers": 1}),
    ):
        parameters = basic(
            traffic=basic().traffic[1:5],
            directory=replace(basic().directory, cache_slots=0, lease_ns=4 * SECOND, **directory),
            dht=p.Dht(routing=replace(routing, **changed), nodes=nodes, per_region=4),
            sessions=sessions if nodes == p.DHT_AGENTS else None,
            uplink=p.Link(bits_per_s=400_000),
            capabilities=4,
        )
        found.append(Case(parameters, network(2), 5, timed, 2_250 * MS))
    return found


def relayed() -> p.AgentParameters:
    """Two regions of three gateways whose relays are slow; some is sent on, some refused."""
    return basic(
        traffic=(
            replace(basic().traffic[0], arrivals=s.Poisson(kind="poisson", rate_nhz=16 * 10**9)),
        ),
        node_region=(0, 0, 0, 1, 1, 1),
        gateways=(0, 1, 2, 3, 4, 5),
        directory=replace(basic().directory, timeout_ns=100 * MS),
        relay=p.RelayParameters(
            station=s.Station(servers=1, service_ns=10 * MS, queue=6),
            uplink=p.Link(bits_per_s=60_000, queue=9),
            downlink=p.Link(bits_per_s=20_000, queue=9),
        ),
        metered=True,
    )


def failing_over() -> list[Case]:
    """Return cases in which the first of three regions is lost, and its agents fail over."""
    rules = s.Failover(detection_ns=150 * MS, jitter_ns=120 * MS, timeout_ns=100 * MS)
    plain = basic(
        placement=(14, 8, 4),
        node_region=(0, 0, 1, 1, 2),
        gateways=(0, 1, 2, 3, 4),
        directory=replace(basic().directory, timeout_ns=200 * MS),
        failover=rules,
    )
    limits = d.RegistrationLimits(gateway_rate_nhz=5 * 10**9, gateway_burst=1)
    strained = replace(
        plain,
        directory=replace(
            plain.directory,
            replicas=3,
            replication_lag_ns=180 * MS,
            re_home=True,
            registration_limits=limits,
        ),
        sessions=s.WeibullSessions(kind="weibull", on_scale_ns=900 * MS, off_scale_ns=200 * MS),
        failover=replace(rules, order="random"),
    )
    script = (
        (300, changes.NodeDown(0)),
        (330, changes.NodeDown(1)),
        (500, 2),
        (1_050, changes.NodeDown(2)),
        (1_200, changes.NodeDown(3)),
        (1_700, changes.NodeUp(0)),
        (1_900, 4),
    )
    timed = tuple((t * MS, what) for t, what in script)
    return [Case(each, network(3), 7, timed, 2_050 * MS) for each in (plain, strained)]


def storms() -> list[Case]:
    """Return cases in which queues outlast the agents' timers, with and without the remedies."""
    eager = s.Retries(
        limit=3, timeout_ns=100 * MS, backoff_micro=1_300_000, jitter_ns=30 * MS, budget=None
    )
    budget = s.RetryBudget(ratio_ppm=300_000, burst=2)
    rules = s.Failover(
        detection_ns=100 * MS, jitter_ns=90 * MS, timeout_ns=100 * MS, failback_ns=200 * MS
    )
    plain = basic(
        node_region=(0, 0, 0, 1, 1),
        node_zone=(0, 1, 0, 2, 2),
        node_weight=(3, 1, 1, 2, 2),
        gateways=(0, 1, 2, 3, 4),
        ingress=s.Station(servers=1, service_ns=9 * MS, queue=30),
        egress=s.Station(servers=1, service_ns=12 * MS),
        sessions=s.WeibullSessions(kind="weibull", on_scale_ns=900 * MS, off_scale_ns=200 * MS),
        retries=eager,
        attacks=(p.Lies(nodes=(2,), lie=p.DENY),),
    )
    variants = (
        plain,
        replace(plain, retries=replace(eager, budget=budget, commit_timeout_ns=150 * MS)),
        replace(plain, retries=replace(eager, deadline_propagation=True), failover=rules),
        replace(plain, retries=replace(eager, commit_timeout_ns=450 * MS), failover=rules),
    )
    script = [
        (100, changes.ServiceRate(node=0, service_ppm=5 * PPM)),
        (200, changes.Surge(factor_ppm=3 * PPM)),
        (600, changes.Surge(factor_ppm=PPM)),
        (650, changes.NodeDown(1)),
        (700, changes.LinkChange(sources=(3, 4), targets=(0, 1, 2), blocked=True)),
        (800, changes.NodeUp(1)),
        (900, changes.ServiceRate(node=0)),
        (1_000, changes.Attack(0, True)),
        (1_300, changes.LinkChange(sources=(3, 4), targets=(0, 1, 2))),
        (1_400, changes.Attack(0, False)),
        *((t, t // 170 % 5) for t in range(90, 2_400, 170)),
    ]
    timed = tuple((t * MS, what) for t, what in sorted(script, key=lambda row: row[0]))
    return [Case(each, network(2), seed, timed, 2_450 * MS) for seed, each in enumerate(variants)]


def fixed_cases() -> list[Case]:
    """Models that overflow where random ones rarely do, each through the whole drill."""
    slow = basic(
        uplink=p.Link(bits_per_s=400_000, queue=1),
        downlink=p.Link(bits_per_s=200_000, queue=0),
        dissemination=replace(basic().dissemination, uplink_bps=3 * 10**6, fanout=2),
    )
    busy = basic(
        ingress=s.Station(servers=1, service_ns=6 * MS, queue=3),
        egress=s.Station(servers=1, service_ns=8 * MS, queue=2),
        admission=s.Admission(rate_nhz=60 * 10**9, burst=2),
        directory=replace(
            basic().directory,
            cache_slots=16,
            cache_ttl_ns=200 * MS,
            lease_ns=500 * MS,
            registered_ppm=800_000,
        ),
        sessions=s.WeibullSessions(
            kind="weibull",
            on_shape_micro=700_000,
            on_scale_ns=400 * MS,
            off_shape_micro=700_000,
            off_scale_ns=300 * MS,
            renew_within_ns=100 * MS,
            renew_size_bytes=5_000,
        ),
        store=s.Store(messages_per_agent=1, ttl_ns=200 * MS),
    )
    narrow = basic(egress=s.Station(servers=1, service_ns=25 * MS, queue=1))
    found = []
    lent = replace(slow, metered=True, uplink=p.Link(bits_per_s=400_000, queue=50))
    attacked = [with_all_attacks(each) for each in directories(busy)]
    variants = (basic(), slow, busy, narrow, *directories(busy), lent, *attacked, relayed())
    quota = s.AgentQuota(rate_nhz=2 * 10**9, burst=4, token_size_bytes=2_048, transaction_factor=2)
    limited = replace(busy.admission, per_agent=replace(quota, spare=2))
    large = (replace(busy.traffic[0], size_spread_bytes=80_000), *busy.traffic[1:])
    variants += (
        replace(busy, admission=limited, traffic=large),
        replace(attacked[0], admission=limited),
        *budgeted(replace(busy, admission=limited)),
    )
    variants += (on_unequal_machines(), with_all_attacks(directories(basic())[-1]))
    for seed, parameters in enumerate(variants):
        asks = [(t, t // 130 % 5) for t in range(90, 1_900, 130)]
        away = [(1_300, changes.NodeDown(0)), (1_610, changes.NodeUp(0))]
        struck = attack_script(parameters) if parameters.attacks else drill(parameters)
        script = sorted([*struck, *away, *asks], key=lambda row: row[0])
        timed = tuple((t * MS, what) for t, what in script)
        found.append(Case(parameters, network(2, loss_ppb=10**7), seed, timed, 2_050 * MS))
    others = failing_over() + crowded(found) + storms() + stored_in_dhts()
    return found + others + defended(found)


def defended(found: list[Case]) -> list[Case]:
    """Return the attacked cases with fewer liars, a reserve, and reads that ask in turn."""
    limits = d.RegistrationLimits(
        gateway_rate_nhz=9 * 10**9, gateway_burst=4, rate_nhz=20 * 10**9, burst=8
    )
    limits = replace(limits, reserve_ppm=750_000)
    attacked = [case for case in found if case.parameters.attacks]
    variants = []
    for case, reads in zip(attacked, cycle(IN_TURN)):
        old = case.parameters
        directory = replace(old.directory, reads=reads, replicas=3, registration_limits=limits)
        failover = s.Failover(detection_ns=150 * MS, jitter_ns=120 * MS, timeout_ns=100 * MS)
        attacks = tuple(
            replace(each, nodes=each.nodes[:1]) if isinstance(each, p.Lies) else each
            for each in old.attacks
        )
        new = replace(old, directory=directory, failover=failover, attacks=attacks)
        if old.dht is not None and reads == "best_of_two":
            routing = replace(old.dht.routing, replicas_per_region=2)
            new = replace(new, dht=replace(old.dht, routing=routing))
        cut = changes.LinkChange(sources=(1,), targets=(2, 3), blocked=True)
        script = sorted([*case.script, (1_000 * MS, cut)], key=lambda row: row[0])
        variants.append(replace(case, parameters=new, script=tuple(script)))
    return variants


def on_unequal_machines() -> p.AgentParameters:
    """Return a model whose nodes have cores for different numbers of servers, and large answers."""
    station = s.Station(servers=3, service_ns=9 * MS, service_per_kib_ns=MS)
    directory = replace(basic().directory, servers=3, service_ns=9 * MS, answer_size_bytes=4_000)
    working = tuple((name, (1, 3, 2, 1, 2)) for name in ("ingress", "egress", "shard"))
    return basic(ingress=station, egress=station, directory=directory, working_servers=working)


def budgeted(base: p.AgentParameters) -> list[p.AgentParameters]:
    """Return models whose gateways lack the budget for all transactions, and skip a stranger."""
    budget = s.TransactionBudget(link_share_ppm=10_000, burst_ns=600 * MS, spare_ppm=500_000)
    budget = replace(budget, saved_bytes=8_000)
    lanes = {"uplink_bps": 30_000_000, "strangers": (2,)}
    base = replace(base, gateways=(0, 1, 3, 4), shards=(0, 1, 3, 4))
    plain = replace(base.dissemination, **lanes)
    relayed = replace(plain, fanout=0, relays=s.TransactionRelays())
    both = replace(base.admission, transactions=budget)
    crowded_out = replace(budget, burst_ns=10 * MS, saved_bytes=50_000)
    alone = replace(both, per_agent=None, transactions=crowded_out)
    return [
        replace(base, admission=alone, dissemination=plain),
        replace(base, admission=replace(alone, transactions=budget), dissemination=plain),
        replace(base, admission=both, dissemination=relayed),
    ]


def crowded(plain: list[Case]) -> list[Case]:
    """Some cases again, on machines whose links and cores fall behind now and then."""
    found = []
    for case in (plain[0], plain[2], plain[4], *plain[-5:-1]):
        nodes = range(len(case.parameters.node_region))
        capacity = [[size] * len(nodes) for size in (4_000, 12_000, 12 * MS)]
        backlogs = []
        for step in range(1, case.until_ns // kinds.GRID_NS + 1):
            behind = [
                [mix(part, step, node) % (3 * row[node] // 2) for node in nodes]
                for part, row in enumerate(capacity)
            ]
            change = changes.MachineBacklogs(behind=behind, capacity=capacity)
            backlogs.append((step * kinds.GRID_NS, change))
        script = sorted([*case.script, *backlogs], key=lambda row: row[0])
        found.append(replace(case, script=tuple(script)))
    return found


@st.composite
def cases(draw: DrawFn) -> Case:
    """Draw a model with a script of faults and commits."""
    parameters = draw(random_parameters())
    nodes, regions = len(parameters.node_region), len(parameters.placement)
    until_ms = draw(st.sampled_from((1_300, 2_100)))
    node = st.integers(0, nodes - 1)
    some = st.lists(node, min_size=1, max_size=nodes).map(tuple)
    link = st.builds(
        changes.LinkChange,
        sources=some,
        targets=some,
        blocked=st.booleans(),
        extra_delay_ns=st.sampled_from((0, 7 * MS)),
        extra_loss_ppb=st.sampled_from((0, 300_000_000)),
    )
    ppm = st.sampled_from((500_000, PPM, 3 * PPM))
    fault = st.one_of(
        st.builds(changes.NodeDown, node),
        st.builds(changes.NodeDown, st.sampled_from(parameters.gateways)),
        st.builds(changes.NodeUp, node),
        st.builds(changes.ServiceRate, node=node, service_ppm=ppm, links_ppm=ppm),
        link,
        st.builds(
            changes.Disconnect,
            share_ppm=st.sampled_from((300_000, PPM)),
            # After its own time; see below.
            back_ns=st.integers(1, 700).map(lambda t: t * MS),
            region=st.one_of(st.none(), st.integers(0, regions - 1)),
            spread_ns=st.sampled_from((0, 200 * MS)),
            homes=st.one_of(st.none(), st.just(parameters.gateways[:1])),
            register_bytes=st.sampled_from((0, 7_552)),
        ),
        *attack_changes(parameters),
    )
    # Multiples of 50 ms strike grid and second boundaries, the others do not.
    time_ms = st.one_of(
        st.integers(1, until_ms), st.integers(1, until_ms // 50).map(lambda k: k * 50)
    )
    faults = draw(st.lists(st.tuples(time_ms, fault), min_size=2, max_size=9))
    asks = draw(st.lists(st.tuples(time_ms, node), min_size=3, max_size=12))
    if draw(st.booleans()):
        faults += drill(parameters)
    struck = [
        (t, replace(what, back_ns=what.back_ns + t * MS))
        if isinstance(what, changes.Disconnect)
        else (t, what)
        for t, what in faults
    ]
    script = sorted([*struck, *asks], key=lambda row: row[0])
    loss = draw(st.sampled_from((60_000_000, 0)))
    return Case(
        parameters,
        network(regions, draw(st.sampled_from((3, 25))), draw(st.sampled_from((0, 5))), loss),
        draw(st.integers(0, 10**6)),
        tuple((time * MS, what) for time, what in script),
        until_ms * MS,
    )
