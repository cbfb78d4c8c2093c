"""Random DHTs for tests: networks of a few regions, nodes, churn, Byzantine nodes."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

import numpy as np
from hypothesis import strategies as st
from hypothesis.strategies import DrawFn

from sim.world.chance import Chance
from sim.world.kernels.shared import records
from sim.world.network.jitter import shape_table
from sim.world.network.tables import NetworkTables
from sim.world.routing.kernels.lookups import route_all
from sim.world.routing.nodes import (
    FAILURE,
    LOOKUP,
    LOOKUP_FIELDS,
    REQUEST,
    TRACED,
    DhtArrays,
    agents,
    build,
    change_states,
    cut_off,
    delay_links,
    drop_contacts,
    make_undialable,
    with_behaviours,
    with_states,
)
from sim.world.routing.parameters import AIMED, HIERARCHICAL, KADEMLIA, RoutingParameters
from tests.world.routing.paths import Lookup

MS = 1_000_000
SECOND = 1_000 * MS
HOUR = 3_600 * SECOND


def network(regions: int, median_ms: int = 20, spread_ms: int = 4) -> NetworkTables:
    """Tables of a few regions: 1 ms inside, further by index outside."""
    index = np.arange(regions)
    distance = np.abs(index[:, None] - index[None, :])
    median = np.where(distance == 0, MS, distance * median_ms * MS).astype(np.int64)
    spread = np.where(distance == 0, MS // 10, spread_ms * MS).astype(np.int64)
    names = tuple(f"region-{i}" for i in range(regions))
    loss = np.zeros_like(median)
    return NetworkTables(names, median, spread, loss, np.array(shape_table(), dtype=np.int64))


def world(
    n: int,
    regions: int = 4,
    zones: int = 0,
    seed: int = 1,
    access_ms: int = 8,
    servers: int | None = None,
    **settings: Any,
) -> DhtArrays:
    """Agents at 12 hosts a region; `zones` in each region. All but `servers` are clients."""
    hosts = 12 * regions
    site = np.arange(hosts) % regions
    zone = site * zones + (np.arange(hosts) // regions) % zones if zones else None
    home = np.arange(n) * 7919 % hosts
    members = agents(home, np.full(n, access_ms * MS))
    if servers is not None:
        members = replace(members, is_client=np.arange(n) >= servers)
    parameters = RoutingParameters(**settings)
    return build(parameters, members, site, network(regions), Chance(seed, 0), host_zone=zone)


def full_space(bits: int, seed: int = 1, **settings: Any) -> DhtArrays:
    """All 2**bits ids taken, one region."""
    n = 1 << bits
    ids = np.arange(n, dtype=np.uint64) << np.uint64(64 - bits)
    members = agents(np.zeros(n, dtype=np.int64), np.zeros(n, dtype=np.int64))
    return build(RoutingParameters(**settings), members, [0], network(1), Chance(seed, 0), ids=ids)


def blank(count: int) -> Any:
    """Rows for results."""
    return records(np.zeros(count, dtype=LOOKUP))


def as_lookup(row: Any) -> Lookup:
    """Turn a row into the twin's value."""
    return Lookup(**{name: int(row[name]) for name in LOOKUP_FIELDS})


def churned(dht: DhtArrays, rng: np.random.Generator, online: float, mean_ns: int) -> DhtArrays:
    """Give nodes exponential ages of their last two states at time 0."""
    n = len(dht.node)
    up = rng.random(n) < online
    since = -rng.exponential(mean_ns, n).astype(np.int64)
    before = since - rng.exponential(mean_ns, n).astype(np.int64)
    return with_states(dht, up, since, before)


@dataclass(frozen=True)
class Case:
    """A world and the lookups asked of it."""

    dht: DhtArrays
    lookups: list[tuple[int, int, int, int, int, int]]


@st.composite
def cases(draw: DrawFn) -> Case:
    """Draw a world of 1 to 250 nodes in any mode, with or without churn and Byzantine nodes."""
    n = draw(st.sampled_from([1, 2, 3, 5, 20, 60, 150, 250]))
    rng = np.random.default_rng(draw(st.integers(0, 2**32)))
    settings: dict[str, Any] = {
        "kind": draw(st.sampled_from([KADEMLIA, HIERARCHICAL])),
        "style": draw(st.integers(0, 1)),
        "k": draw(st.sampled_from([1, 2, 3, 8, 16, 20, 64])),
        "b": draw(st.sampled_from([1, 1, 2, 3, 5, 8])),
        "id_bits": draw(st.sampled_from([26, 31, 32, 48, 63, 64])),
        "alpha": draw(st.sampled_from([1, 2, 3, 16])),
        "disjoint_paths": draw(st.sampled_from([1, 1, 2, 3, 8])),
        "holders": draw(st.sampled_from([0, 1, 3, 16])),
        "proximity": draw(st.booleans()),
        "refresh_ns": draw(st.sampled_from([SECOND, HOUR])),
        "rpc_timeout_ns": draw(st.sampled_from([SECOND, SECOND, 75 * MS])),
        "servers": draw(st.sampled_from([None, None, 1 + n // 4])),
        "deadline_ns": draw(st.sampled_from([0, 0, 60 * MS, SECOND])),
    }
    if settings["kind"] == HIERARCHICAL:
        settings["replicas_per_region"] = draw(st.sampled_from([0, 0, 1, 3]))
    dht = world(
        n,
        regions=draw(st.integers(1, 4)),
        zones=draw(st.sampled_from([0, 1, 3])),
        seed=draw(st.integers(0, 1000)),
        access_ms=draw(st.sampled_from([0, 8])),
        **settings,
    )
    if draw(st.booleans()):
        dht = churned(dht, rng, draw(st.sampled_from([0.1, 0.6, 0.95])), HOUR)
    servers = int(dht.constants["nodes"][0])
    if draw(st.sampled_from([False, False, True])):
        make_undialable(dht, rng.integers(servers, size=servers // 2))
    share = draw(st.sampled_from([0.0, 0.0, 0.1, 0.5, 1.0]))
    if share:
        some = st.sampled_from([[1], [2], [1, 2], [1 | AIMED, 2 | AIMED], [2, 1 | AIMED]])
        behaviour = np.where(rng.random(n) < share, rng.choice(draw(some), n), 0)
        dht = with_behaviours(
            dht,
            behaviour,
            aims=rng.choice(dht.node["ident"], 1 + n // 2),
            planted=(behaviour > 0) & (rng.random(n) < 0.7),
            planted_ppm=draw(st.sampled_from([0, 200_000, 1_000_000])),
        )
    for _ in range(draw(st.sampled_from([0, 0, 1, 3]))):
        some_hosts = [rng.choice(len(dht.cut), len(dht.cut) // 3) for _ in range(2)]
        cut_off(dht, *some_hosts, blocked=True, at_ns=int(rng.integers(3 * HOUR)))
    if draw(st.sampled_from([False, False, True])):
        some_hosts = [rng.choice(len(dht.cut), len(dht.cut) // 2) for _ in range(2)]
        delay_links(dht, *some_hosts, 50 * MS)
        dht.wait_ns[:] = rng.integers(10 * MS, size=len(dht.cut))
    if draw(st.booleans()):
        failures = np.zeros(n * servers // 3, FAILURE)
        for name, end in (("asker", n), ("contact", servers), ("failed_ns", 5 * HOUR)):
            failures[name] = rng.integers(end, size=len(failures))
        drop_contacts(dht, failures)
    lookups = []
    for ident in range(draw(st.integers(1, 8))):
        target = int(rng.integers(n))
        key = int(dht.node["ident"][target]) if ident % 3 else int(rng.integers(2**63)) * 2
        home = int(dht.node["region"][target]) if ident % 4 else -1
        t_ns = int(rng.integers(5 * HOUR))
        lookups.append((int(rng.integers(n)), key, home, t_ns, ident, ident % 3))
    return Case(dht, lookups)


def set_up(dht: DhtArrays, node: int, up: int, t_ns: int) -> None:
    """Set one node up (1) or down (0) at `t_ns`."""
    change_states(dht, np.array([node]), [up], t_ns)


def route_many(
    dht: DhtArrays, sources: Any, keys: Any, homes: Any, t_ns: int, first_ident: int, out: Any,
    *, stored: Any = -1, purpose: int = 0,
) -> None:  # fmt: skip
    """Look up many keys at `t_ns`, and fill one LOOKUP record of `out` for each.

    `stored` are the keys' rows in `dht.record`. Without them, the records count as just published.
    """
    requests = np.zeros(len(sources), dtype=REQUEST)
    requests["source"] = sources
    requests["key"] = keys
    requests["home_region"] = homes
    requests["t_ns"] = t_ns
    requests["ident"] = first_ident + np.arange(len(sources))
    requests["record"] = stored
    requests["purpose"] = purpose
    route_all(dht, records(requests), out)


def with_trail(dht: DhtArrays, requests: int = 1 << 16) -> DhtArrays:
    """Return the DHT with room in `trail` for the next `requests` that its lookups send."""
    return dht._replace(trail=records(np.zeros(requests, dtype=TRACED)))
