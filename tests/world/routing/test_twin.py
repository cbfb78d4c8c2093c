"""Compiled lookups against the readable ones: the same paths, counts and nanoseconds."""

from __future__ import annotations

from collections import Counter
from types import SimpleNamespace

import numpy as np
import pytest
from hypothesis import HealthCheck, given, settings

from sim.world.agents.dht_nodes import _record_keys
from sim.world.chance import Chance
from sim.world.kernels.shared import records
from sim.world.routing.kernels import lookups as kernels
from sim.world.routing.nodes import (
    CACHED_NODES,
    LANES,
    REQUEST,
    agents,
    build,
    for_another_thread,
)
from sim.world.routing.parameters import (
    HIERARCHICAL,
    KADEMLIA,
    OUTCOMES,
    POISONED,
    RoutingParameters,
)
from tests.world.routing.paths import Paths
from tests.world.routing.worlds import (
    HOUR,
    Case,
    as_lookup,
    blank,
    cases,
    churned,
    network,
    set_up,
    with_trail,
    world,
)

MUST_OCCUR = (
    *OUTCOMES,
    "timeouts",
    "deep",
    "inner_ring",
    "outer_ring",
    "disjoint",
    "poisoned_path_mended",
    "aimed",
    "aimed_and_poisoned",
    "planted",
    "cut",
    "late",
    "client",
)


def compare(case: Case, seen: Counter[str]) -> None:
    dht = with_trail(for_another_thread(case.dht, 1))
    twin = Paths(dht)
    out = blank(1)
    for source, key, home, t_ns, ident, attempt in case.lookups:
        kernels.route(dht, source, np.uint64(key), home, t_ns, ident, attempt, out[0])
        found, expected = as_lookup(out[0]), twin.route(source, key, home, t_ns, ident, attempt)
        assert found == expected
        assert dht.trail[: dht.running["traced"][0]].tolist() == twin.trail
        dht.running["traced"] = 0
        assert dht.failures[: dht.running["failures"][0]].tolist() == twin.failures
        dht.running["failures"] = 0
        seen["late"] += found.timeouts > len(twin.failures) == 0
        seen["client"] += source >= dht.constants["nodes"][0] and found.depth > 0
        seen[OUTCOMES[found.outcome]] += 1
        seen["timeouts"] += found.timeouts > 0
        seen["deep"] += found.depth >= 3
        seen["inner_ring"] += found.ring == 1
        seen["outer_ring"] += found.ring == 0 and dht.constants["inner"][0] > 0
        seen["disjoint"] += dht.constants["disjoint_paths"][0] > 1
        aimed = bool(dht.running["aimed"][0])
        seen["aimed"] += aimed
        seen["aimed_and_poisoned"] += aimed and found.outcome == POISONED
        seen["planted"] += bool(len(dht.planted) and dht.constants["planted_ppm"][0])
        seen["cut"] += bool(dht.constants["cuts"][0] and found.timeouts)
        malicious = dht.constants["malicious"][0] and found.outcome == 0
        seen["poisoned_path_mended"] += bool(malicious and seen["disjoint"] and found.rpcs > 3)
    compare_with_many_at_once(case)


def compare_with_many_at_once(case: Case) -> None:
    """Lookups that run together, in more than one group, end and count as they do alone."""
    lookups = case.lookups * (LANES // len(case.lookups) + 1)
    alone, together = (for_another_thread(case.dht) for _ in range(2))
    requests, expected, found = np.zeros(len(lookups), REQUEST), *map(blank, [len(lookups)] * 2)
    for i, (source, key, *rest) in enumerate(lookups):
        requests[i] = (key, source, *rest, -1, 0)
        kernels.route(alone, source, np.uint64(key), *rest, expected[i])
    kernels.route_all(together, records(requests), found)
    assert found.tolist() == expected.tolist()
    assert together.tally.tolist() == alone.tally.tolist()


@pytest.mark.integration
@pytest.mark.parametrize(("kind", "k"), [(KADEMLIA, 64), (HIERARCHICAL, 20)])
def test_a_large_dht_equals_its_twin(kind: int, k: int) -> None:
    """Only here is memory prefetched, and do two positions of a bucket share a bit of `seen`."""
    n, rng = 2 * CACHED_NODES, np.random.default_rng(kind)
    dht = churned(world(n, regions=2, zones=2, kind=kind, k=k), rng, 0.7, HOUR)
    lookups = []
    for ident, (source, target) in enumerate(rng.integers(n, size=(3, 2)).tolist()):
        key, home = (int(dht.node[name][target]) for name in ("ident", "region"))
        lookups.append((source, key, home, HOUR // 2, ident, 0))
    compare(Case(dht, lookups), Counter())


@pytest.mark.slow
def test_kernels_equal_their_twin() -> None:
    seen: Counter[str] = Counter()

    @settings(
        max_examples=250,
        derandomize=True,
        deadline=None,
        database=None,
        suppress_health_check=list(HealthCheck),
    )
    @given(cases())
    def check(case: Case) -> None:
        compare(case, seen)

    check()
    assert not [what for what in MUST_OCCUR if not seen[what]]


@pytest.mark.integration
@settings(
    max_examples=60,
    derandomize=True,
    deadline=None,
    database=None,
    suppress_health_check=list(HealthCheck),
)
@given(cases())
def test_nodes_that_come_and_go_change_both_alike(case: Case) -> None:
    dht, n = case.dht, len(case.dht.node)
    rng = np.random.default_rng(n)
    for node in rng.integers(0, n, n // 3 + 1):
        set_up(dht, int(node), int(rng.integers(2)), int(rng.integers(5 * HOUR)))
    compare(case, Counter())


@pytest.mark.integration
@settings(max_examples=60, derandomize=True, deadline=None, database=None)
@given(cases())
def test_the_closest_live_node_is_found(case: Case) -> None:
    dht, twin = case.dht, Paths(case.dht)
    for ring in range(len(dht.rings)):
        for _, key, *_ in case.lookups:
            assert kernels.closest(dht, ring, np.uint64(key)) == twin.closest(ring, key)


def test_keys_are_the_same() -> None:
    for bits in (26, 64):
        dht = world(50, id_bits=bits)
        twin = Paths(dht)
        keys = _record_keys(SimpleNamespace(agents=50, capabilities=50), dht).tolist()
        assert keys == [*map(twin.agent_key, range(50)), *map(twin.capability_key, range(50))]


@pytest.mark.parametrize("ids", [[5], [0, 1, 2**64 - 1], [0, 2**63 - 1, 2**63, 2**63 + 2**53 + 1]])
def test_a_node_knows_how_many_bits_tell_it_from_all_others(ids: list[int]) -> None:
    members = agents(np.zeros(len(ids), np.int64), np.zeros(len(ids), np.int64))
    given = np.array(ids, np.uint64)
    dht = build(RoutingParameters(), members, [0], network(1), Chance(1, 0), ids=given)
    needed = [max((65 - (a ^ b).bit_length() for b in ids if b != a), default=0) for a in ids]
    assert (dht.node["unique_bits"] & 0xFF).tolist() == needed
