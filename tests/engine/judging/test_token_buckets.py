"""Token buckets are full when a run starts, and their savings do not decide what is sustained."""

from __future__ import annotations

import pytest

import sim
from sim.engine.judging.checks import load_check
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.search.capacity.resources import upgrade_of
from sim.search.plan.loads import limits_of as plan_limits
from sim.search.plan.loads import scaled_up
from tests.engine.judging.networks import QUIET, REGIONS, gateways, poisson

pytestmark = pytest.mark.integration

LIMITS = "agents.directory.registration_limits"
QUOTA = "agents.admission.per_agent"
REGISTERING = {"agents.workload": {"registrations": poisson(0.1)}}
SHARED_LIMIT = REGISTERING | {LIMITS: {"rate": "10 /s"}}
SLOW_DIRECTORY = {
    "agents.count": 2_000,
    "agents.workload": {"messages": poisson(0.3)},
    "agents.directory": {"servers": 1, "service": "12 ms"},
}


def window_of(changes):
    return Probe(gateways(changes)).run().facts.window


def load_of(changes):
    """Return the outcome of `load` for a run that cannot be continued any further."""
    return load_check(window_of(changes), is_last=True).outcome


def in_four_regions(changes):
    return changes | {"validators.placement": REGIONS, "agents.placement": REGIONS}


# A gateway's 50 agents and its spare earn 350 tokens per second. The messages cost 1.5 on average.
TOKENS = {"messages": poisson(2) | {"size": "4 KiB", "size_spread": "8 KiB"}}
TOKENS |= {"transactions": poisson(0.5)}
COPIES = {"agents.directory.replicas": 3, "agents.directory.writes": "quorum"}


@pytest.mark.parametrize(
    ("changes", "setting", "used"),
    [
        (in_four_regions(SHARED_LIMIT | COPIES), f"{LIMITS}.rate", 20 / 10),
        (REGISTERING | {LIMITS: {"gateway_rate": "3 /s"}}, f"{LIMITS}.gateway_rate", 5 / 3),
        ({"agents.workload": TOKENS, QUOTA: {"burst": 1_000}}, f"{QUOTA}.rate", 400 / 350),
    ],
    ids=["shared", "gateway", "quota"],
)
def test_a_bucket_that_lives_on_its_burst_is_full(changes, setting, used):
    window = window_of(changes)
    assert load_check(window, is_last=False).outcome == "not tested"
    assert load_check(window, is_last=True).outcome == "missed"
    assert not any(counts.unserved.any() for counts in window.services.values())
    limits = window.limits
    full = limits.loads[0]
    assert upgrade_of(limits.account.scenario, full.station, full.lane).setting == setting
    uses = [use.used_ppm / 1e6 for use in limits.account.uses() if use.station == full.station]
    # Three standard errors of 160 registrations, or more of the 3,200 requests under the quota.
    assert sum(uses) / len(uses) == pytest.approx(used, rel=0.12 if QUOTA in changes else 0.24)


def test_the_registrations_of_a_thinned_run_are_scaled_up():
    account = window_of(SHARED_LIMIT).account
    larger = MachineAccount(account.scenario, scaled_up(account.tables, 10, account.scenario))
    thin, whole = (sum(each.series("all registrations", "agents")) for each in (account, larger))
    assert whole == pytest.approx(10 * thin)
    assert thin > 0


def test_a_burst_that_a_bucket_has_paid_for_is_sustained():
    spike = {"kind": "overload_burst", "at": "3 s", "until": "4 s", "factor": 100}
    assert load_of(SHARED_LIMIT | {"agents.count": 20, "faults": [spike]}) == "met"


def test_a_plan_does_not_size_a_bucket_for_a_burst_that_it_has_paid_for():
    spike = {"kind": "overload_burst", "at": "5 s", "until": "6 s", "factor": 100}
    account = window_of(SHARED_LIMIT | {"agents.count": 20, "faults": [spike]}).account
    (used,) = (each.used for each in plan_limits(account, 5) if each.station == "all registrations")
    assert used < 0.5


SPAM = {"kind": "agent_spam", "agents": {"random": 20}, "rate": "20 /s"}
FLOOD = {"adversaries": [SPAM], "agents.workload": {"messages": poisson(0.2)}}
THINKING = {"arrivals": {"kind": "closed_loop", "think": "1 s"}}
CLOSED_LOOP = {"agents.workload": {"transactions": THINKING}}


@pytest.mark.parametrize("load", [FLOOD, CLOSED_LOOP], ids=["flood", "closed"])
@pytest.mark.parametrize(("rate", "outcome"), [("12 /s", "not tested"), ("5000 /s", "met")])
def test_a_bucket_that_pays_for_a_flood_or_a_closed_loop_leaves_a_doubt(load, rate, outcome):
    admission = {"agents.admission": {"rate": rate, "burst": 100_000}}
    assert load_of(load | admission) == outcome


@pytest.mark.parametrize(("quota", "outcome"), [("1 /s", "not tested"), ("100 /s", "met")])
def test_a_throttled_key_service_that_lives_on_its_burst_leaves_a_doubt(quota, outcome):
    throttle = {"kind": "kms_throttle", "at": "0 s", "quota": quota, "burst": 1_000}
    faults = [throttle | {"nodes": {"count": 4}}]
    assert load_of({"faults": faults}) == outcome


@pytest.mark.parametrize(("budget", "outcome"), [({"burst": 1_000}, "missed"), (None, "met")])
def test_retries_that_live_on_their_budget_are_not_sustained(budget, outcome):
    retries = {"timeout": "100 ms", "budget": budget}
    crash = {"kind": "crash", "at": "0 s", "nodes": {"ids": [0]}}
    changes = {"validators.count": 7, "agents.retries": retries, "faults": [crash]}
    changes |= COPIES | {"agents.workload": {"lookups": {"by_id": poisson(1)}}}
    assert load_of(in_four_regions(changes)) == outcome


@pytest.mark.parametrize(("quota", "outcome"), [("2 /s", "not tested"), ("100 /s", "met")])
def test_a_key_service_that_lives_on_its_burst_leaves_a_doubt(quota, outcome):
    keys = {"kind": "service", "quota": quota, "burst": 10_000}
    assert load_of({"clouds": {"custody": {"aws": keys}}}) == outcome


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "least", "most", "station", "most_used"),
    [
        (SHARED_LIMIT, 0.43, 0.55, "all registrations", 1),
        ({"agents.count": 100, QUOTA: {}, "agents.retries.limit": 0}, 8, 9, "quota", 0.13),
        (SLOW_DIRECTORY, 1, 2, "shard", 0.8),
    ],
    ids=["registrations", "quota", "caches"],
)
def test_a_capacity_is_that_of_a_long_run(changes, least, most, station, most_used, tmp_path):
    found = sim.capacity(gateways(changes), out=tmp_path, **QUIET)
    assert least <= found.bracket.held / 1_000 <= most
    assert [load.station for load in found.bottlenecks] == [station]
    assert found.trials[0].loads[0].sustained_ppm / 1e6 <= most_used


@pytest.mark.slow
def test_a_plan_names_the_limit_on_registrations_that_stands_in_its_way(tmp_path):
    asked = {"survive": "none", "keep_validators": True, "replicates": 1}
    plan = sim.plan(gateways(in_four_regions(SHARED_LIMIT)), out=tmp_path, **asked, **QUIET)
    assert plan.best is None
    assert f"{LIMITS}.rate" in " ".join(plan.answer())
