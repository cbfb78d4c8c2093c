"""The success rate and cost of lookups among malicious nodes, against theory, and under churn."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest

from sim.world.routing.nodes import DhtArrays, declare, with_behaviours
from sim.world.routing.parameters import DROP, FOUND, HONEST, ITERATIVE, POISON, RECURSIVE
from tests.paper.theory.closed_forms import poisoned_success
from tests.world.routing.worlds import HOUR, SECOND, blank, churned, route_many, world

pytestmark = pytest.mark.integration

NODES = 2_000
LOOKUPS = 750
SIGMAS = 4.5


def look_up(dht: DhtArrays, sources: Any) -> Any:
    """Look up random keys from a sample of these nodes."""
    rng = np.random.default_rng(2)
    keys = rng.integers(0, 1 << 64, LOOKUPS, dtype=np.uint64)
    out = blank(LOOKUPS)
    route_many(dht, rng.choice(sources, LOOKUPS), keys, -1, 0, 0, out)
    return out


def attacked(behaviour: int, share: float, **settings: Any) -> Any:
    """Return the lookups of honest nodes while a share of all nodes misbehaves."""
    rank = np.random.default_rng(1).permutation(NODES)
    behaviours = np.where(rank < share * NODES, behaviour, HONEST)
    dht = with_behaviours(world(NODES, **settings), behaviours)
    return look_up(dht, np.flatnonzero(behaviours == HONEST))


def success(out: Any) -> float:
    return float((out["outcome"] == FOUND).mean())


def near(p: float) -> Any:
    """The error comes from sampling both the lookups and the malicious nodes."""
    return pytest.approx(p, abs=SIGMAS * (p * (1 - p) * (1 / LOOKUPS + 1 / NODES)) ** 0.5)


@pytest.mark.parametrize("share", [0.1, 0.3, 0.5])
def test_a_recursive_lookup_succeeds_if_its_path_meets_no_poisoner(share: float) -> None:
    baseline = attacked(POISON, 0)
    assert success(baseline) == 1
    depths = np.bincount(baseline["depth"]) / LOOKUPS
    assert success(attacked(POISON, share)) == near(poisoned_success(depths, share))


@pytest.mark.parametrize("share", [0.1, 0.3, 0.5])
def test_a_recursive_lookup_routes_around_all_silent_nodes_but_the_replica(share: float) -> None:
    out = attacked(DROP, share)
    assert success(out) == near(1 - share)
    assert out["timeouts"].sum() > 0


@pytest.mark.parametrize("style", [RECURSIVE, ITERATIVE])
def test_disjoint_paths_find_more_and_cost_more(style: int) -> None:
    one, two, eight = (attacked(POISON, 0.5, style=style, disjoint_paths=n) for n in (1, 2, 8))
    assert success(one) < success(two) <= success(eight)
    assert one["rpcs"].sum() < two["rpcs"].sum() < eight["rpcs"].sum()


@pytest.mark.parametrize("style", [RECURSIVE, ITERATIVE])
@pytest.mark.parametrize("replicas", [1, 3])
def test_a_record_is_found_unless_all_its_replicas_are_silent(style: int, replicas: int) -> None:
    out = attacked(DROP, 0.5, style=style, disjoint_paths=8, holders=replicas)
    assert success(out) == near(1 - 0.5**replicas)


def under_churn(**settings: Any) -> tuple[Any, int]:
    """Return the lookups, and the share of dead contacts that they saw, in ppm."""
    dht = churned(world(NODES, **settings), np.random.default_rng(3), 0.75, HOUR)
    return look_up(dht, np.flatnonzero(dht.node["up"])), declare(dht).stale_ppm


def test_older_tables_hold_more_dead_contacts() -> None:
    (fresh, few), (old, many) = (under_churn(refresh_ns=n) for n in (HOUR // 12, 8 * HOUR))
    assert 0 < few < many
    assert fresh["timeouts"].sum() < old["timeouts"].sum()
    assert fresh["delay_ns"].sum() < old["delay_ns"].sum()


def test_serial_requests_wait_for_each_dead_contact() -> None:
    settings = {"style": ITERATIVE, "refresh_ns": HOUR}
    parallel, _ = under_churn(alpha=3, **settings)
    serial, _ = under_churn(alpha=1, **settings)
    patient, _ = under_churn(alpha=1, rpc_timeout_ns=5 * SECOND, **settings)
    assert serial["rounds"].sum() == serial["rpcs"].sum()
    assert parallel["rounds"].sum() < parallel["rpcs"].sum()
    assert parallel["delay_ns"].sum() < serial["delay_ns"].sum() < patient["delay_ns"].sum()
