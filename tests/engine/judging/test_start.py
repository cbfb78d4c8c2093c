"""Full token buckets and empty caches at the start of a run do not decide what is carried."""

from __future__ import annotations

import pytest

import sim
from sim.analysis.diagnosis.limits import RunLimits
from sim.engine.judging.load.judge import judge_load
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.search.capacity.resources import upgrade_of
from sim.search.plan.loads import limits_of as plan_limits
from sim.search.plan.loads import scaled_up
from tests.engine.judging.networks import QUIET, REGIONS, four_regions, poisson
from tests.engine.worlds import simple_with

pytestmark = pytest.mark.integration

LIMITS = "agents.directory.registration_limits"
QUOTA = "agents.admission.per_agent"
REGISTERING = {"agents.workload": {"registrations": poisson(0.1)}}
SHARED_LIMIT = REGISTERING | {LIMITS: {"rate": "10 /s"}}
NO_CACHES = {"agents.directory.cache_slots": 0}
SLOW_DIRECTORY = {
    "agents.count": 2_000,
    "agents.workload": {"messages": poisson(0.3)},
    "agents.directory": {"servers": 1, "service": "12 ms"},
}


def network(changes):
    """Return four gateways with 200 agents, and a run of 10 s."""
    settings = {
        "duration": "10 s",
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"timer_base": "1 s", "min_block_interval": "500 ms"},
        "quorum": {"adaptive": False},
        "agents": {
            "count": 200,
            "placement": ["aws:us-east-1"],
            "workload": {"messages": poisson(1)},
        },
    }
    return simple_with(settings, changes)


def limits_of(changes):
    scenario = network(changes)
    return RunLimits(MachineAccount(scenario, Probe(scenario).run().tables))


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
    limits = limits_of(changes)
    judgement = judge_load(limits)
    assert judgement.reason == "full"
    assert not judgement.refusals
    full = judgement.resource
    assert upgrade_of(limits.account.scenario, full.station, full.lane).setting == setting
    uses = [use.used_ppm / 1e6 for use in limits.account.uses() if use.station == full.station]
    # Three standard errors of 160 registrations, or more of the 3,200 requests under the quota.
    assert sum(uses) / len(uses) == pytest.approx(used, rel=0.12 if QUOTA in changes else 0.24)


def test_the_registrations_of_a_thinned_run_are_scaled_up():
    account = limits_of(SHARED_LIMIT).account
    larger = MachineAccount(account.scenario, scaled_up(account.tables, 10, account.scenario))
    thin, whole = (sum(each.series("all registrations", "agents")) for each in (account, larger))
    assert whole == pytest.approx(10 * thin)
    assert thin > 0


def test_a_burst_that_a_bucket_has_paid_for_is_carried():
    spike = {"kind": "overload_burst", "at": "3 s", "until": "4 s", "factor": 100}
    limits = limits_of(SHARED_LIMIT | {"agents.count": 20, "faults": [spike]})
    assert limits.loads[0].sustained_ppm == 10**6
    assert judge_load(limits).state == "carried"


def test_a_plan_does_not_size_a_bucket_for_a_burst_that_it_has_paid_for():
    spike = {"kind": "overload_burst", "at": "5 s", "until": "6 s", "factor": 100}
    account = limits_of(SHARED_LIMIT | {"agents.count": 20, "faults": [spike]}).account
    (used,) = (each.used for each in plan_limits(account, 5) if each.station == "all registrations")
    assert used < 0.5


SPAM = {"kind": "agent_spam", "agents": {"random": 20}, "rate": "20 /s"}
FLOOD = {"adversaries": [SPAM], "agents.workload": {"messages": poisson(0.2)}}
THINKING = {"arrivals": {"kind": "closed_loop", "think": "1 s"}}
CLOSED_LOOP = {"agents.workload": {"transactions": THINKING}}


@pytest.mark.parametrize("load", [FLOOD, CLOSED_LOOP], ids=["flood", "closed"])
@pytest.mark.parametrize(("rate", "state"), [("12 /s", "unclear"), ("5000 /s", "carried")])
def test_a_bucket_that_pays_for_a_flood_or_a_closed_loop_leaves_a_doubt(load, rate, state):
    admission = {"agents.admission": {"rate": rate, "burst": 100_000}}
    assert judge_load(limits_of(load | admission)).state == state


@pytest.mark.parametrize(("quota", "state"), [("1 /s", "unclear"), ("100 /s", "carried")])
def test_a_throttled_key_service_that_lives_on_its_burst_leaves_a_doubt(quota, state):
    throttle = {"kind": "kms_throttle", "at": "0 s", "quota": quota, "burst": 1_000}
    faults = [throttle | {"nodes": {"count": 4}}]
    assert judge_load(limits_of({"faults": faults})).state == state


@pytest.mark.parametrize(("budget", "state"), [({"burst": 1_000}, "unclear"), (None, "carried")])
def test_retries_that_live_on_their_budget_leave_a_doubt(budget, state):
    retries = {"timeout": "100 ms", "budget": budget}
    crash = {"kind": "crash", "at": "0 s", "nodes": {"ids": [0]}}
    changes = {"validators.count": 7, "agents.retries": retries, "faults": [crash]}
    changes |= COPIES | {"agents.workload": {"lookups": {"by_id": poisson(1)}}}
    assert judge_load(limits_of(in_four_regions(changes))).state == state


# A query takes 100 ms. A warm gateway has 9 in 10 of the 200 addresses, and a cold one half.
SLOW_QUERIES = {
    "agents.directory": {"servers": 64, "service": "100 ms"},
    "agents.workload": {"messages": poisson(0.4)},
    "expect": [{"metric": "delivery_latency_p50", "at_most": "50 ms"}],
}


@pytest.mark.parametrize(
    ("changes", "state"),
    [({}, "unclear"), ({"duration": "80 s"}, "carried"), (NO_CACHES, "overloaded")],
    ids=["cold", "warm", "none"],
)
def test_a_latency_that_cold_caches_spoil_is_a_doubt(changes, state):
    limits = limits_of(SLOW_QUERIES | {"duration": "6 s"} | changes)
    assert judge_load(limits, checks=limits.account.scenario.expect).state == state


@pytest.mark.slow
def test_searches_judge_a_latency_with_warm_caches(tmp_path):
    scenario = network(SLOW_QUERIES | {"duration": "6 s"})
    assert sim.run(scenario, out=tmp_path, progress=False).verdict == "missed"
    assert sim.capacity(scenario, out=tmp_path, **QUIET).trials[0].held
    asked = {"survive": "none", "keep_validators": True, "replicates": 1}
    assert sim.plan(scenario, out=tmp_path, **asked, **QUIET).best is not None


@pytest.mark.parametrize(("quota", "state"), [("2 /s", "unclear"), ("100 /s", "carried")])
def test_a_key_service_that_lives_on_its_burst_leaves_a_doubt(quota, state):
    keys = {"kind": "service", "quota": quota, "burst": 10_000}
    assert judge_load(limits_of({"clouds": {"custody": {"aws": keys}}})).state == state


@pytest.mark.parametrize(("slots", "state"), [(8_192, "unclear"), (0, "overloaded")])
def test_a_full_directory_is_a_doubt_while_caches_fill(slots, state):
    limits = limits_of(SLOW_DIRECTORY | {"agents.directory.cache_slots": slots})
    assert judge_load(limits).state == state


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
    found = sim.capacity(network(changes), out=tmp_path, **QUIET)
    assert least <= found.bracket.held / 1_000 <= most
    assert [load.station for load in found.bottlenecks] == [station]
    assert found.trials[0].loads[0].sustained_ppm / 1e6 <= most_used


@pytest.mark.slow
def test_a_plan_names_the_limit_on_registrations_that_stands_in_its_way(tmp_path):
    asked = {"survive": "none", "keep_validators": True, "replicates": 1}
    plan = sim.plan(network(in_four_regions(SHARED_LIMIT)), out=tmp_path, **asked, **QUIET)
    assert plan.best is None
    assert f"{LIMITS}.rate" in " ".join(plan.answer())


@pytest.mark.parametrize(("ttl", "reason"), [("30 s", "stale"), ("1 s", None)])
def test_old_gateways_in_the_caches_are_no_overload(ttl, reason):
    changes = {
        "duration": "20 s",
        "agents.count": 200,
        "agents.workload": {"lookups": {"by_id": poisson(1)}},
        "agents.directory.cache_ttl": ttl,
        "faults": [{"kind": "region_outage", "regions": REGIONS[:1], "at": "3 s"}],
    }
    scenario = four_regions(changes)
    tables = Probe(scenario).run().tables
    judgement = judge_load(RunLimits(MachineAccount(scenario, tables), 12))
    assert not judgement.findings
    assert ("`agents.directory.cache_ttl`" in str(judgement)) == (reason == "stale")
    if reason:
        assert judgement.reason == reason
        # The same failures count once the caches must have forgotten the moves.
        forgetful = four_regions(changes | {"agents.directory.cache_ttl": "1 s"})
        assert judge_load(RunLimits(MachineAccount(forgetful, tables), 12)).reason == "failures"


FORGOTTEN = {
    "kind": "mass_disconnect",
    "share": "50 %",
    "at": "10 ms",
    "until": "3 s",
    "register": True,
}
REGISTER_AGAIN = {"faults": [FORGOTTEN]}
NEWCOMERS = {"agents.directory.registered": "50 %", "agents.workload.registrations": poisson(0.3)}


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        (REGISTER_AGAIN, "stale"),
        (REGISTER_AGAIN | {"agents.workload": {"lookups": {"by_id": poisson(1)}}}, "stale"),
        (NEWCOMERS, "stale"),
        (REGISTER_AGAIN | {"agents.directory.cache_ttl": "1 s"}, None),
        (REGISTER_AGAIN | {LIMITS: {"rate": "1 /s", "burst": 1}}, "failures"),
        ({"faults": [FORGOTTEN, {"kind": "shard_loss", "shards": [0], "at": "4 s"}]}, "failures"),
    ],
    ids=["messages", "lookups", "newcomers", "expired", "locked_out", "records_lost"],
)
def test_cached_denials_of_agents_that_have_registered_are_no_overload(changes, reason):
    judgement = judge_load(limits_of({"duration": "15 s"} | changes))
    assert judgement.reason == reason
    assert (judgement.state == "overloaded") == (reason == "failures")


def test_the_denials_of_a_lagging_replica_do_not_expire_with_the_caches():
    lagging = {"agents.directory.replication_lag": "10 min", "agents.directory.replicas": 2}
    load = {"duration": "15 s", "agents.count": 200, "agents.workload": {"messages": poisson(1)}}
    scenario = four_regions(lagging | load | REGISTER_AGAIN)
    judgement = judge_load(RunLimits(MachineAccount(scenario, Probe(scenario).run().tables)))
    assert (judgement.state, judgement.reason) == ("overloaded", "failures")
