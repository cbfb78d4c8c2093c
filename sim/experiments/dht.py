"""Measure DHT lookups without the engine or other traffic: cost, depth, rings, churn, attacks.

The nodes are agents. Their homes are 150 hosts, spread in turn over the 14 regions of
`million_agents` with three zones each, and they have that scenario's access delays. All points of a
replicate share ids, sources and keys, so differences between points are paired. Each study returns
one row of integer totals per point and replicate.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

import numpy as np
import polars as pl

from sim.analysis.stats.theory import mean_hops, poisoned_success
from sim.answers.errors import Unworkable
from sim.experiments.base import Starmap
from sim.experiments.bench import main_job, run_isolated
from sim.settings.fields import duration
from sim.settings.quantities import QuantityError
from sim.world.agents.draws import weibull_mean_ns, weibull_residual_table, weibull_table
from sim.world.agents.settings import WeibullSessions
from sim.world.chance import Chance, interpolate_array
from sim.world.kernels.shared import records
from sim.world.memory import peak_memory_bytes
from sim.world.network.tables import NetworkTables, build_tables
from sim.world.routing import parameters as routing
from sim.world.routing.nodes import (
    LOOKUP,
    DhtArrays,
    agents,
    build,
    declare,
    with_behaviours,
    with_records,
    with_states,
)
from sim.world.routing.parameters import RoutingParameters

HOSTS = 150
ZONES = 3
NEAR_ACCESS_NS = 8_000_000
"""The shorter median access delay of `million_agents`."""
FAR_ACCESS_NS = 35_000_000
"""Its longer median access delay."""
FAR_PERMILLE = 150
"""The share of its agents with the longer delay."""
MINUTE_NS = 60 * 10**9
TABLE_UNIT_NS = 1_000
"""Tables of durations hold microseconds."""
NOWHERE = -1

SIZES = (1_000, 10_000, 100_000, 1_000_000, 10_000_000)
CONTACTS = (1, 3, 8, 16, 20)
BITS = tuple(range(10, 21))
PATHS = tuple(range(1, 9))
MALICIOUS_PERCENT = tuple(range(0, 51, 5))
REFRESH_MINUTES = (5, 15, 30, 60, 120, 240, 480)
OWN_REGION_PERCENT = (0, 20, 40, 60, 80, 100)
WAYS = (routing.RECURSIVE, routing.ITERATIVE)
COST_LOOKUPS = {routing.RECURSIVE: 200_000, routing.ITERATIVE: 10_000}
CHURN_REPLICAS = 20
"""The replicas of a record in the study of churn, as in Kademlia. The other studies have one."""
COST_K = {routing.RECURSIVE: 20, routing.ITERATIVE: 16}


KAD = WeibullSessions(kind="weibull")
"""The sessions that were measured in the Kad network."""
USED = {
    "cost": ("k", "alpha", "deadline"),
    "depth": ("k",),
    "hierarchy": ("k", "deadline"),
    "churn": ("k", "alpha", "replicas", "timeout", "deadline", "online", "offline", "shape"),
    "attack": ("k", "alpha", "replicas", "timeout", "deadline"),
}
"""The settings of `measure_dht` that have an effect in each study."""


@dataclass(frozen=True, slots=True)
class StudySize:
    """The size of a study: nodes per network, lookups per point and replicate, and replicates."""

    nodes: int
    lookups: int
    replicates: int
    seed: int = 1
    routing: Mapping[str, int] = field(default_factory=dict)
    """Fields of `RoutingParameters` that replace the study's own values."""
    sessions: WeibullSessions = KAD
    first: int = 0
    """The number of the first replicate to measure. Those before it are left out."""


PLANS = {
    "cost": StudySize(max(SIZES), max(COST_LOOKUPS.values()), 1),
    "depth": StudySize(1 << max(BITS), 100_000, 3),
    "hierarchy": StudySize(100_000, 20_000, 10),
    "churn": StudySize(50_000, 200, 5),
    "attack": StudySize(10_000, 300, 4),
}


def regions() -> tuple[str, ...]:
    """Return the regions of `million_agents`."""
    return main_job().validators.placement.regions


def network() -> NetworkTables:
    """Return the delays between the regions of `million_agents`."""
    return build_tables(regions())


def build_dht(count: int, streams: Chance, wires: NetworkTables, **settings: Any) -> DhtArrays:
    """Build a DHT of `count` agents."""
    host = np.arange(HOSTS)
    rounds, site = np.divmod(host, len(regions()))
    zone = site * ZONES + rounds % ZONES
    member = np.arange(count)
    far = member * 7919 % 1000 < FAR_PERMILLE
    members = agents(member % HOSTS, np.where(far, FAR_ACCESS_NS, NEAR_ACCESS_NS))
    return build(RoutingParameters(**settings), members, site, wires, streams, host_zone=zone)


def ask(dht: DhtArrays, sources: Any, keys: Any, homes: Any | None = None, t_ns: int = 0) -> Any:
    """Run one DHT lookup for each key, and return the results as LOOKUP records.

    If the DHT stores records, these must be their keys. Otherwise they count as just published.
    """
    # Kernels compile when they are first imported, which `--help` should not wait for.
    from sim.world.routing.kernels.lookups import route_many

    count = len(sources)
    out = records(np.zeros(count, dtype=LOOKUP))
    if homes is None:
        homes = np.full(count, NOWHERE)
    route_many(
        dht, sources, keys, homes, t_ns, 0, out, stored=np.arange(count) if len(dht.record) else -1
    )
    return out


def publish(dht: DhtArrays, keys: Any) -> DhtArrays:
    """Return the DHT with a record for each key, as hourly republishing has left it."""
    from sim.world.routing.kernels.records import place_records

    dht = with_records(dht, keys, NOWHERE)
    place_records(dht)
    return dht


def counts(out: Any) -> dict[str, int]:
    """Return lookup counts by outcome and summed costs by name; `delay_ns` sums successes only."""
    found = out["outcome"] == routing.FOUND
    names = ("depth", "rounds", "rpcs", "messages", "bytes", "crossings", "timeouts")
    return {
        "lookups": len(out),
        "found": int(found.sum()),
        "not_found": int((out["outcome"] == routing.NOT_FOUND).sum()),
        "timed_out": int((out["outcome"] == routing.TIMED_OUT).sum()),
        "poisoned": int((out["outcome"] == routing.POISONED).sum()),
        "delay_ns": int(out["delay_ns"][found].sum()),
        **{name: int(out[name].sum()) for name in names},
    }


def random_keys(rng: np.random.Generator, count: int) -> Any:
    """Draw random keys, which match no node's id."""
    return rng.integers(0, 1 << 64, count, dtype=np.uint64)


# -- cost ---------------------------------------------------------------------------------------


def cost(plan: StudySize) -> pl.DataFrame:
    """Measure the CPU time and memory of lookups by number of nodes, each in its own process.

    Recursive lookups use k = 20, iterative ones k = 16 and alpha = 3. The CPU time covers the
    lookups alone and is the best of five passes, because a busy machine only adds to it.
    """
    sizes = [size for size in SIZES if size <= plan.nodes]
    return pl.DataFrame([run_isolated(_cost, n, style, plan) for style in WAYS for n in sizes])


def _cost(count: int, style: int, plan: StudySize) -> dict[str, int]:
    """Measure the CPU time and memory of building a DHT of `count` nodes and of its lookups."""
    lookups = min(plan.lookups, COST_LOOKUPS[style])
    begun = time.process_time_ns()
    settings = {"style": style, "k": COST_K[style], "proximity": False, **plan.routing}
    dht = build_dht(count, Chance(plan.seed, 0), network(), **settings)
    built_ns = time.process_time_ns() - begun
    rng = np.random.default_rng(plan.seed)
    sources = rng.integers(0, count, lookups)
    targets = rng.integers(0, count, lookups)
    keys = dht.node["ident"][targets].copy()
    ask(dht, sources[:100], keys[:100])
    cpu_ns = []
    for _ in range(5):
        begun = time.process_time_ns()
        out = ask(dht, sources, keys)
        cpu_ns.append(time.process_time_ns() - begun)
    arrays = [value for value in dht if isinstance(value, np.ndarray)]
    return {
        "nodes": count,
        "style": style,
        "replicate": 0,
        **counts(out),
        "cpu_ns": min(cpu_ns),
        "build_cpu_ns": built_ns,
        "bundle_bytes": sum(array.nbytes for array in arrays),
        "peak_memory_bytes": peak_memory_bytes(),
    }


# -- depth --------------------------------------------------------------------------------------


def depth(plan: StudySize) -> pl.DataFrame:
    """Measure the mean hops of a lookup when every id is taken, beside the exact expectation."""
    rows = []
    wires = build_tables(regions()[:1])
    sizes = [bits for bits in BITS if 1 << bits <= plan.nodes]
    contacts = (plan.routing["k"],) if "k" in plan.routing else CONTACTS
    for replicate, bits, k in product(range(plan.first, plan.replicates), sizes, contacts):
        n = 1 << bits
        ids = np.arange(n, dtype=np.uint64) << np.uint64(64 - bits)
        members = agents(np.zeros(n), np.zeros(n))
        streams = Chance(plan.seed, replicate)
        dht = build(RoutingParameters(k=k), members, [0], wires, streams, ids=ids)
        rng = streams.stream(f"dht/{bits}")
        keys = dht.node["ident"][rng.integers(0, n, plan.lookups)].copy()
        out = ask(dht, rng.integers(0, n, plan.lookups), keys)
        expected = round(mean_hops(bits, k) * 10**6)
        rows.append({"bits": bits, "k": k, "replicate": replicate, **counts(out)})
        rows[-1]["expected_micro"] = expected
    return pl.DataFrame(rows)


# -- rings --------------------------------------------------------------------------------------


def hierarchy(plan: StudySize) -> pl.DataFrame:
    """Look up the same agents in flat and in hierarchical tables.

    `own_percent` of the lookups are drawn for an agent in the source's region. `own_crossings`
    counts the region borders crossed by all lookups whose target is in the source's region.
    """
    rows = []
    wires = network()
    for replicate in range(plan.first, plan.replicates):
        streams = Chance(plan.seed, replicate)
        kinds = (routing.KADEMLIA, routing.HIERARCHICAL)
        dhts = [build_dht(plan.nodes, streams, wires, kind=kind, **plan.routing) for kind in kinds]
        region = dhts[0].node["region"].astype(np.int64)
        for percent in OWN_REGION_PERCENT:
            rng = streams.stream("dht/hierarchy")
            sources = rng.integers(0, plan.nodes, plan.lookups)
            targets = rng.integers(0, plan.nodes, plan.lookups)
            near = rng.random(plan.lookups) * 100 < percent
            targets[near] = _draw_from_same_region(rng, region, sources[near])
            own = region[sources] == region[targets]
            for kind, dht in zip(kinds, dhts, strict=True):
                out = ask(dht, sources, dht.node["ident"][targets].copy(), region[targets])
                rows.append(
                    {
                        "own_percent": percent,
                        "kind": kind,
                        "replicate": replicate,
                        **counts(out),
                        "own_lookups": int(own.sum()),
                        "own_crossings": int(out["crossings"][own].sum()),
                        "own_delay_ns": int(out["delay_ns"][own].sum()),
                    }
                )
    return pl.DataFrame(rows)


def _draw_from_same_region(rng: np.random.Generator, region: Any, sources: Any) -> Any:
    """Return, for each source node, a uniformly sampled node of its region (possibly itself)."""
    order = np.argsort(region, kind="stable")
    first = np.searchsorted(region[order], region[sources])
    size = np.bincount(region)[region[sources]]
    return order[first + (rng.random(len(sources)) * size).astype(np.int64)]


# -- churn --------------------------------------------------------------------------------------


def churn(plan: StudySize) -> pl.DataFrame:
    """Look up keys while nodes come and go in equilibrium, for several refresh intervals.

    By default, sessions are those of `sessions: {kind: weibull}` (Steiner et al. 2007). A record
    is lost if all its replicas have left since it was last republished, up to an hour ago.
    """
    rows = []
    wires = network()
    for replicate, style, paths in product(range(plan.first, plan.replicates), WAYS, PATHS):
        streams = Chance(plan.seed, replicate)
        settings = {
            "style": style,
            "disjoint_paths": paths,
            "holders": CHURN_REPLICAS,
            **plan.routing,
        }
        dht = equilibrium(build_dht(plan.nodes, streams, wires, **settings), streams, plan.sessions)
        rng = streams.stream("dht/churn")
        alive = np.flatnonzero(dht.node["up"])
        sources = rng.choice(alive, plan.lookups)
        keys = random_keys(rng, plan.lookups)
        dht = publish(dht, keys)
        for refresh_min in REFRESH_MINUTES:
            dht.constants["refresh_ns"] = refresh_min * MINUTE_NS
            dht.tally[:] = 0
            out = ask(dht, sources, keys)
            state = declare(dht)
            rows.append(
                {
                    "style": style,
                    "refresh_min": refresh_min,
                    "paths": paths,
                    "replicas": settings["holders"],
                    "replicate": replicate,
                    **counts(out),
                    "alive": len(alive),
                    "short_ppm": state.short_ppm,
                    "stale_ppm": state.stale_ppm,
                }
            )
    return pl.DataFrame(rows)


def equilibrium(dht: DhtArrays, streams: Chance, sessions: WeibullSessions = KAD) -> DhtArrays:
    """Put all nodes into the steady state of an alternating renewal process.

    A node is up with the probability that the mean lengths give. The age of its state has the
    distribution of the residual life, and the state before it has a full length. Source: Cox,
    "Renewal Theory", 1962, sections 5.1 and 7.4.
    """
    laws = [
        (sessions.off_shape_micro / 1e6, float(sessions.off_scale_ns)),
        (sessions.on_shape_micro / 1e6, float(sessions.on_scale_ns)),
    ]
    off_ns, on_ns = (weibull_mean_ns(*law) for law in laws)
    count = len(dht.node)
    rng = streams.stream("dht/equilibrium")
    up = rng.random(count) < on_ns / (on_ns + off_ns)
    ages = _lengths(rng, up, [weibull_residual_table(*law) for law in laws])
    before = _lengths(rng, ~up, [weibull_table(*law) for law in laws])
    return with_states(dht, up, -ages, -ages - before)


def _lengths(rng: np.random.Generator, up: Any, tables: Sequence[tuple[int, ...]]) -> Any:
    """Draw how long each node stays up or down, from the distribution of its state."""
    bits = rng.integers(0, 1 << 64, len(up), dtype=np.uint64)
    drawn = [interpolate_array(np.array(table, dtype=np.int64), bits) for table in tables]
    return np.where(up, drawn[1], drawn[0]) * TABLE_UNIT_NS


# -- attacks ------------------------------------------------------------------------------------


def attack(plan: StudySize) -> pl.DataFrame:
    """Look up keys while a share of the nodes drops requests or answers with accomplices.

    A larger share of malicious nodes contains the smaller ones, and the sources are always honest.
    `expected_ppm` is the success rate of one recursive path under poisoning, predicted from the
    depths of lookups without attackers. With several replicas, it is only a lower bound, because
    the asker gets past a replica that withholds the record.
    """
    rows = []
    replicas = plan.routing.get("holders", 1)
    wires = network()
    for replicate, style, behaviour, paths in product(
        range(plan.first, plan.replicates), WAYS, (routing.DROP, routing.POISON), PATHS
    ):
        streams = Chance(plan.seed, replicate)
        dht = build_dht(
            plan.nodes, streams, wires, style=style, disjoint_paths=paths, **plan.routing
        )
        rng = streams.stream("dht/attack")
        rank = rng.permutation(plan.nodes)
        honest = np.flatnonzero(rank * 100 >= plan.nodes * max(MALICIOUS_PERCENT))
        sources = rng.choice(honest, plan.lookups)
        keys = random_keys(rng, plan.lookups)
        for percent in MALICIOUS_PERCENT:
            bad = rank * 100 < plan.nodes * percent
            dht = with_behaviours(dht, np.where(bad, behaviour, routing.HONEST))
            point = {
                "style": style,
                "malice": behaviour,
                "paths": paths,
                "replicas": replicas,
                "malicious_percent": percent,
            }
            rows.append({**point, "replicate": replicate, **counts(ask(dht, sources, keys))})
            if percent == 0:
                law = np.bincount(ask(dht, sources, keys)["depth"])
            expected = poisoned_success(law / law.sum(), percent / 100)
            rows[-1]["expected_ppm"] = round(expected * 10**6)
    return pl.DataFrame(rows)


STUDIES = {"cost": cost, "depth": depth, "hierarchy": hierarchy, "churn": churn, "attack": attack}


def measure_dht(
    study: str,
    *,
    nodes: int | None = None,
    lookups: int | None = None,
    replicates: int | None = None,
    seed: int = 1,
    k: int | None = None,
    alpha: int | None = None,
    replicas: int | None = None,
    timeout: str | None = None,
    deadline: str | None = None,
    online: str | None = None,
    offline: str | None = None,
    shape: float | None = None,
) -> pl.DataFrame:
    """Measure DHT lookups in isolation from the rest of the network.

    Args:
        study: "cost" (CPU time and memory by size), "depth" (hop counts vs. theory), "hierarchy"
            (flat vs. regional tables), "churn" or "attack".
        nodes: The number of nodes, or the largest size to test. Each study has its own defaults.
        lookups: The number of lookups per point and replicate.
        replicates: The number of independent networks per point.
        seed: The seed for ids, sources, keys and delays.
        k: The number of contacts per bucket. The default is 20, except in "cost" and "depth".
        alpha: The number of parallel requests in an iterative lookup. The default is 3.
        replicas: The number of nodes that store each record, for any lookup style. The default is
            20 in "churn", otherwise 1.
        timeout: How long a lookup waits for one contact, such as "1 s". The default is 500 ms.
        deadline: The time limit for a whole lookup. By default there is none.
        online: The mean session length in "churn", such as "30 min". The default is Kad's.
        offline: The mean time between sessions. The default is Kad's.
        shape: The Weibull shape of both durations (1 is exponential). The default is Kad's.

    Returns:
        One row of totals per point and replicate. Divide by `lookups` for means. The `settings`
        column lists any of the last eight arguments that were given.

    Raises:
        ValueError: An argument is out of range or has no effect in this study.
    """
    stated: dict[str, Any] = {"k": k, "alpha": alpha, "timeout": timeout, "deadline": deadline}
    stated |= {"online": online, "offline": offline, "shape": shape, "replicas": replicas}
    return dht_frame(study, plan_of(study, nodes, lookups, replicates, seed, stated), stated)


def plan_of(
    study: str,
    nodes: int | None,
    lookups: int | None,
    replicates: int | None,
    seed: int,
    settings: Mapping[str, Any],
) -> StudySize:
    """Return the plan for the arguments of `measure_dht`. Raises Unworkable with all errors."""
    if study not in STUDIES:
        raise Unworkable(f"unknown study {study!r}; choose one of {', '.join(STUDIES)}")
    usual = PLANS[study]
    problems = []
    size = nodes or usual.nodes, lookups or usual.lookups, replicates or usual.replicates
    if size[0] < (least := {"depth": 1 << min(BITS)}.get(study, min(SIZES))):
        problems.append(f"study {study!r} needs at least {least:,} nodes")
    if min(size[1:]) < 1:
        problems.append("lookups and replicates must be at least 1")
    stated = {name: value for name, value in settings.items() if value is not None}
    if unused := ", ".join(name for name in stated if name not in USED[study]):
        takes = ", ".join(USED[study])
        problems.append(f"study {study!r} does not use {unused}; its options are {takes}")
    for name, value in stated.items():
        try:
            _routing({name: value}), _sessions({name: value})
        except ValueError as error:
            problems.append(str(error))
    if problems:
        raise Unworkable(*problems)
    return StudySize(*size, seed, _routing(stated), _sessions(stated))


def dht_frame(
    study: str, plan: StudySize, settings: Mapping[str, Any], starmap: Starmap = itertools.starmap
) -> pl.DataFrame:
    """Return the frame of `measure_dht`, with one job for each replicate.

    "cost" measures this machine, so it runs alone and its results are never used again.
    """
    if study == "cost":
        data = cost(plan)
    else:
        jobs = [(study, replace(plan, first=n, replicates=n + 1)) for n in range(plan.replicates)]
        data = pl.DataFrame([row for rows in starmap(_run_study_rows, jobs) for row in rows or ()])
    text = ", ".join(f"{name} {value}" for name, value in settings.items() if value is not None)
    return data.with_columns(settings=pl.lit(text)) if text and len(data) else data


def _run_study_rows(study: str, plan: StudySize) -> list[dict[str, Any]]:
    return STUDIES[study](plan).to_dicts()


def _routing(stated: Mapping[str, Any]) -> dict[str, int]:
    """Return the fields of `RoutingParameters` that the arguments of `measure_dht` state."""
    found = {name: stated[name] for name in ("k", "alpha") if name in stated}
    if "replicas" in stated:
        found["holders"] = stated["replicas"]
        if not 1 <= stated["replicas"] <= routing.MAX_REPLICAS:
            raise ValueError(f"replicas {stated['replicas']}: must be 1 to {routing.MAX_REPLICAS}")
    for name, key in (("timeout", "rpc_timeout_ns"), ("deadline", "deadline_ns")):
        if name in stated:
            found[key] = _parse_duration_ns(name, stated[name], "1 ms", "1 h")
    RoutingParameters(**found)  # Refuses values that are out of range before anything runs.
    return found


def _sessions(stated: Mapping[str, Any]) -> WeibullSessions:
    """Return Kad's sessions with the stated means and shape. A new shape keeps the means."""
    if not 0.4 <= stated.get("shape", 1) <= 10:
        raise ValueError(f"shape {stated['shape']}: must be 0.4 to 10")
    changes: dict[str, Any] = {}
    for name, state in (("online", "on"), ("offline", "off")):
        if name not in stated and "shape" not in stated:
            continue
        shape = getattr(KAD, f"{state}_shape_micro") / 1e6
        mean_ns = weibull_mean_ns(shape, getattr(KAD, f"{state}_scale_ns"))
        if name in stated:
            mean_ns = _parse_duration_ns(name, stated[name], "10 s", "2 d")
        shape = stated.get("shape", shape)
        changes[f"{state}_shape_micro"] = round(shape * 1e6)
        changes[f"{state}_scale_ns"] = round(mean_ns / weibull_mean_ns(shape, 1.0))
    return replace(KAD, **changes)


def _parse_duration_ns(name: str, text: str, shortest: str, longest: str) -> int:
    """Parse a duration within the given limits, or raise ValueError that names the argument."""
    marker = duration(shortest, longest)
    try:
        return marker.parse(marker.spelled(text))
    except QuantityError as error:
        raise ValueError(f"{name}: {error}") from None
