"""Stored records: where lookups end, and what departures and attackers take away."""

from __future__ import annotations

from statistics import mean

import numpy as np
import pytest

from sim.world.routing.kernels.records import place_records
from sim.world.routing.nodes import change_states, with_behaviours, with_records
from sim.world.routing.parameters import (
    DROP,
    FOUND,
    HIERARCHICAL,
    ITERATIVE,
    KADEMLIA,
    POISON,
    QUORUM,
    RECURSIVE,
)
from tests.world.routing import departures
from tests.world.routing.paths import Paths
from tests.world.routing.worlds import SECOND, blank, route_many, world

pytestmark = pytest.mark.integration

KEY = 0x9E3779B97F4A7C15
both_styles = pytest.mark.parametrize("style", [RECURSIVE, ITERATIVE])


def storing_one_record(nodes, **settings):
    dht = with_records(world(nodes, 4, 2, **settings), np.array([KEY], np.uint64), 0)
    place_records(dht)
    return dht


def from_every_node(dht, purpose=0):
    sources = np.flatnonzero(dht.node["up"])
    out = blank(len(sources))
    route_many(dht, sources, KEY, 0, SECOND, 0, out, stored=0, purpose=purpose)
    return sources, out


@pytest.mark.parametrize(("replicas", "departed"), departures.REAL)
def test_a_mass_departure_loses_as_many_records_as_in_a_real_kademlia(replicas, departed):
    found = mean(departures.success(replicas, departed, seed) for seed in range(20))
    assert found == pytest.approx(departures.REAL[replicas, departed], abs=0.05)


@both_styles
@pytest.mark.parametrize(("replicas", "departed"), [(1, 0.3), (2, 0.6), (8, 0.8)])
def test_a_record_survives_if_any_replica_does(replicas, departed, style):
    found = mean(departures.success(replicas, departed, seed, style) for seed in range(12))
    assert found == pytest.approx(1 - departed**replicas, abs=0.05)


@both_styles
def test_a_replica_answers_its_own_lookup_unless_that_needs_a_quorum(style):
    dht = storing_one_record(200, kind=HIERARCHICAL, style=style, holders=3)
    in_world, at_home = (set(group.tolist()) for group in Paths(dht).stored(0))
    assert at_home - in_world
    for purpose, replicas in ((0, in_world | at_home), (QUORUM, in_world)):
        sources, out = from_every_node(dht, purpose)
        assert set(sources[out["rpcs"] == 0].tolist()) == set(out["owner"].tolist()) == replicas


@both_styles
def test_lookups_stay_in_their_region_and_fall_back_to_the_global_ring(style):
    dht = storing_one_record(200, kind=HIERARCHICAL, style=style, replicas_per_region=2)
    _, out = from_every_node(dht)
    assert (out["outcome"] == FOUND).all()
    assert not out["crossings"].any()
    (closest,), *regional = Paths(dht).stored(0)
    region = (dht.node["region"][closest] + 1) % 4
    change_states(dht, regional[region], np.zeros(2), SECOND)
    sources, out = from_every_node(dht)
    assert (out["outcome"] == FOUND).all()
    assert ((out["crossings"] > 0) == (dht.node["region"][sources] == region)).all()


@both_styles
@pytest.mark.parametrize("kind", [KADEMLIA, HIERARCHICAL])
@pytest.mark.parametrize("behaviour", [DROP, POISON])
@pytest.mark.parametrize(("nodes", "replicas"), [(12, 3), (40, 2), (200, 5)])
def test_one_honest_replica_is_enough(nodes, replicas, behaviour, kind, style):
    dht = storing_one_record(nodes, kind=kind, style=style, holders=replicas)
    is_malicious = np.isin(np.arange(nodes), Paths(dht).stored(0)[0][:-1])
    _, out = from_every_node(with_behaviours(dht, behaviour * is_malicious))
    assert (out["outcome"][~is_malicious] == FOUND).all()
    if style == RECURSIVE:
        assert out["timeouts"].max() < replicas
