"""Caches and leases at the start, against long runs that start cold and against closed forms."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from sim.world.agents import draws, kinds
from sim.world.agents import parameters as p
from sim.world.agents import settings as s
from sim.world.agents.model import AgentModel
from sim.world.agents.population import draw_population
from sim.world.agents.state import warm_start
from sim.world.agents.state.codes import FOUND
from sim.world.agents.state.rows import CACHE_ROW
from sim.world.agents.tables import OFFERED
from sim.world.agents.workload import past_rates
from sim.world.chance import Chance, mix_array
from tests.world.agents.cases import MS, PPM, SECOND, basic, network, one_replica

DAY = 86_400 * SECOND
LEASE = 60 * SECOND
ZIPF = s.Zipf(kind="zipf", locality_ppm=300_000)
CHURN = s.WeibullSessions(kind="weibull", on_scale_ns=DAY, off_scale_ns=DAY // 2)


def flow(kind: int, per_s: float, **more: Any) -> p.Traffic:
    arrivals = s.Poisson(kind="poisson", rate_nhz=round(per_s * 1e9))
    return p.Traffic(kind=kind, arrivals=arrivals, size_bytes=64, **more)


def world(*traffic: p.Traffic, agents: int = 1_000, sessions: Any = None, **directory: Any) -> Any:
    """Return four gateways that are fast enough to need no retries."""
    station = s.Station(servers=2, service_ns=1_000)
    return basic(
        placement=(agents * 3 // 5, agents * 2 // 5),
        traffic=traffic,
        sessions=sessions,
        ingress=station,
        egress=station,
        directory=one_replica(**{"cache_ttl_ns": 4 * SECOND} | directory),
        retries=s.Retries(limit=0),
        sample_ppm=0,
    )


def started(parameters: p.AgentParameters) -> tuple[Any, Any]:
    """Return the agents and the cache rows at time 0."""
    chance = Chance(1, 0)
    agents = draw_population(parameters, network(2), draws.keys_of(chance))
    cache = np.zeros(4 * parameters.directory.cache_slots, CACHE_ROW)
    cache["key"] = -1
    warm_start.warm_up(parameters, agents, cache, chance)
    return agents, cache


def queries_per_request(parameters: p.AgentParameters, seconds: int, *, warm: bool) -> Any:
    """Return that ratio for each second of a run."""
    directory = replace(parameters.directory, warm_start=warm)
    model = AgentModel(replace(parameters, directory=directory), network(2), Chance(1, 0))
    model.advance(seconds * SECOND)
    tables = model.drain(final=True)
    offered = tables.traffic["messages"] * (tables.traffic["outcome"] == OFFERED)
    queries = np.bincount(tables.lookups["second"], tables.lookups["lookups"], seconds)
    return queries / np.bincount(tables.traffic["second"], offered)


COMMUNITY = s.Community(kind="community", members=20, inside_ppm=900_000, exponent_micro=PPM)
WORKLOADS = {
    "uniform": world(flow(kinds.MESSAGE, 4)),
    "crowded": world(flow(kinds.MESSAGE, 4, destinations=ZIPF), cache_slots=400),
    "communities": world(flow(kinds.MESSAGE, 4, destinations=COMMUNITY), cache_slots=1_000),
    "lookups": world(flow(kinds.LOOKUP_ID, 3, destinations=ZIPF), flow(kinds.LOOKUP_CAPABILITY, 1)),
    "half_online": world(flow(kinds.MESSAGE, 8), sessions=CHURN),
    "unregistered": world(flow(kinds.MESSAGE, 5), registered_ppm=700_000),
    "endless_ttl": world(flow(kinds.MESSAGE, 4), cache_slots=1_000, cache_ttl_ns=DAY),
}


@pytest.mark.integration
@pytest.mark.parametrize("name", WORKLOADS)
def test_every_second_of_a_warm_run_has_the_long_run_query_rate(name: str) -> None:
    cold = queries_per_request(WORKLOADS[name], 30, warm=False)
    warm = queries_per_request(WORKLOADS[name], 6, warm=True)
    # A second has about 4,000 requests, so the standard error is below 0.008.
    assert warm == pytest.approx(cold[14:].mean(), abs=0.03)
    assert cold[0] > cold[14:].mean() + 0.03


def test_entries_are_true_unexpired_and_in_their_slots() -> None:
    parameters = world(flow(kinds.MESSAGE, 4), registered_ppm=700_000, cache_slots=500)
    agents, cache = started(parameters)
    (rows,) = np.nonzero(cache["key"] >= 0)
    entries, keys = cache[rows], cache["key"][rows]
    hashed = mix_array(draws.keys_of(Chance(1, 0))["cache"], keys)
    assert len(rows) > 1_000
    assert (draws.scaled_array(hashed, 500) == rows % 500).all()
    assert ((entries["asked_ns"] > -4 * SECOND) & (entries["asked_ns"] <= 0)).all()
    assert ((entries["state"] == FOUND) == (agents.lease_until_ns[keys] > 0)).all()
    assert (entries["home"] == agents.home[keys]).all()
    assert (entries["secondary"] == agents.secondary[keys]).all()
    assert (entries["home"] != rows // 500).all()


def test_a_denial_is_no_older_than_the_wait_for_a_registration() -> None:
    traffic = flow(kinds.MESSAGE, 4), flow(kinds.REGISTRATION, 1)
    _, cache = started(world(*traffic, registered_ppm=500_000, cache_ttl_ns=DAY))
    denials = cache[(cache["key"] >= 0) & (cache["state"] != FOUND)]
    assert -SECOND <= denials["asked_ns"].min() < -900 * MS


@pytest.mark.parametrize(
    "off", [{"warm_start": False}, {"cache_ttl_ns": 0}, {"cache_slots": 0}, {"registered_ppm": 0}]
)
def test_caches_that_cannot_be_warm_start_empty(off: dict[str, Any]) -> None:
    _, cache = started(world(flow(kinds.MESSAGE, 4), **off))
    assert (cache["key"] == -1).all()


def test_gateways_that_share_one_sample_get_as_many_entries(monkeypatch: Any) -> None:
    parameters = world(flow(kinds.LOOKUP_ID, 1, destinations=ZIPF), agents=10_000)
    own = (started(parameters)[1]["key"] >= 0).reshape(4, -1).sum(axis=1)
    monkeypatch.setattr(warm_start, "_MOST_RATES", 0)
    shared = (started(parameters)[1]["key"] >= 0).reshape(4, -1).sum(axis=1)
    assert shared == pytest.approx(own, rel=0.05)


def test_a_diurnal_rate_is_averaged_over_the_past() -> None:
    arrivals = s.Diurnal(kind="diurnal", rate_nhz=10**9)
    parameters = world(replace(flow(kinds.MESSAGE, 1), arrivals=arrivals))
    rates = [past_rates(parameters, kinds.MESSAGE, ns)[0] * SECOND for ns in (1, DAY // 4, DAY)]
    assert rates == pytest.approx([1.5, 1 + 1 / math.pi, 1])


@pytest.mark.parametrize("kind", [kinds.RENEWAL, kinds.REGISTRATION])
def test_leases_last_as_long_as_in_steady_state(kind: int) -> None:
    """With n renewals per lease, n / (e^n - 1) of the leases are not renewed in time."""
    agents, _ = started(world(flow(kind, 3 / 60), agents=20_000, lease_ns=LEASE))
    unrenewed = np.exp(-3 * agents.lease_until_ns / LEASE).mean()
    assert unrenewed == pytest.approx(3 / math.expm1(3), abs=0.005)


@pytest.mark.integration
@pytest.mark.parametrize("renewals", [3, 12])
def test_leases_lapse_at_the_long_run_rate(renewals: int) -> None:
    """Those who lapse in the first period stay out, and are counted when the period ends."""
    parameters = world(flow(kinds.RENEWAL, renewals / 20), agents=4_000, lease_ns=20 * SECOND)
    model = AgentModel(parameters, network(2), Chance(1, 0))
    model.advance(20 * SECOND)
    lapsed = (model._joined_state().population["lease_until_ns"] <= 20 * SECOND).sum()
    expected = 4_000 * renewals / math.expm1(renewals)
    assert lapsed == pytest.approx(expected, abs=4 * math.sqrt(expected) + 1)


@pytest.mark.integration
@pytest.mark.parametrize(("per_s", "within_ns"), [(0.5, 0), (0, MS), (0.2, MS)])
def test_leases_under_churn_are_as_old_as_in_a_long_run(per_s: float, within_ns: int) -> None:
    lengths = {"on_scale_ns": 4 * SECOND, "off_scale_ns": 3 * SECOND}
    shapes = {"on_shape_micro": PPM, "off_shape_micro": PPM}
    sessions = replace(CHURN, renew_within_ns=within_ns, **lengths, **shapes)
    parameters = world(flow(kinds.RENEWAL, per_s), agents=4_000, sessions=sessions, lease_ns=DAY)
    model = AgentModel(parameters, network(2), Chance(1, 0))
    leases = model._joined_state().population["lease_until_ns"]
    at_first = (DAY - leases).mean()
    model.advance(60 * SECOND)
    assert at_first == pytest.approx((DAY + 60 * SECOND - leases).mean(), rel=0.1)


def test_leases_that_nothing_renews_stay_uniform_and_unregistered_agents_get_none() -> None:
    def leases(*traffic: p.Traffic, **more: Any) -> Any:
        parameters = world(*traffic, lease_ns=LEASE, registered_ppm=500_000, **more)
        return started(parameters)[0].lease_until_ns

    cold = leases(flow(kinds.RENEWAL, 1), warm_start=False)
    assert (leases(flow(kinds.REGISTRATION, 1)) == cold).all()
    assert ((leases(flow(kinds.RENEWAL, 1)) == 0) == (cold == 0)).all()
