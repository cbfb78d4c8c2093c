"""The checks after a lasting loss set its disturbance apart."""

from __future__ import annotations

import polars as pl
import pytest

from sim.engine.judging.aftermath import after_loss
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.service_levels import missed_levels
from sim.engine.probe import Probe
from sim.monitor.verdict import worst_outcome
from tests.engine.judging.networks import REGIONS, four_regions, poisson
from tests.engine.worlds import simple_with

SECOND = 10**9
LOSS = {"faults": [{"kind": "region_outage", "regions": REGIONS[:1], "at": "1 s"}]}


def outcome(after):
    return worst_outcome(each.line.outcome for each in after.unmet)


def unmet(after):
    return {each.line.expectation: each.line.outcome for each in after.unmet}


def account_of(changes):
    scenario = four_regions(changes)
    return MachineAccount(scenario, Probe(scenario).run().tables)


@pytest.mark.slow
def test_messages_to_the_offline_agents_of_a_lost_region_are_no_failures():
    """With so few agents, the share that is offline there differs much from its expectation."""
    changes = {"duration": "45 s", "agents.count": 200, "agents.sessions": {"kind": "weibull"}}
    for region in REGIONS[:2]:
        loss = {"faults": [{"kind": "region_outage", "regions": [region], "at": "1 s"}]}
        account = account_of(loss | changes | {"agents.workload.messages": poisson(1)})
        after = after_loss(account, SECOND, ())
        assert after.failed_share > 0.05
        assert "service.messages" not in unmet(after)


@pytest.mark.integration
def test_failures_from_cached_addresses_may_fade_even_without_retries():
    account = account_of(LOSS | {"duration": "25 s", "agents.retries.limit": 0})
    after = after_loss(account, SECOND, ())
    assert (unmet(after), after.may_improve) == ({"service.messages": "missed"}, True)


@pytest.mark.integration
@pytest.mark.parametrize(("disk", "lines"), [("130 kB", {}), ("80 kB", {"load": "missed"})])
def test_catching_up_after_a_pause_is_no_lasting_overload(disk, lines):
    """The chain writes 100 kB/s. The failed leader keeps its turns, and each pauses it for 3 s."""
    changes = {
        "duration": "60 s",
        "agents.count": 20,
        "agents.workload": {"transactions": poisson(1) | {"size": "5 kB"}},
        "request_deadline": "30 s",
        "validators.disk": {"write_per_second": disk},
        "consensus.timer_base": "3 s",
        "consensus.leader_reputation": None,
        "faults": [{"kind": "crash", "nodes": {"ids": [1]}, "at": "1 s"}],
    }
    account = account_of(changes)
    assert account.overloads
    assert unmet(after_loss(account, SECOND, ())) == lines


@pytest.mark.integration
def test_a_level_is_judged_after_the_disturbance_which_lasts_until_caches_expire():
    """Agents have moved after 9 s, and cached addresses of their old gateways last 30 s more."""
    levels = [
        {"metric": "served_in_time", "at_least": "99.9 %"},
        {"metric": "delivery_share", "at_least": "99.9 %"},
        {"metric": "delivery_latency_p99", "at_most": "500 ms"},
    ]
    account = account_of(LOSS | {"duration": "60 s", "agents.count": 2_000, "expect": levels})
    checks = account.scenario.expect
    after = after_loss(account, SECOND, checks)
    assert (outcome(after), after.has_settled) == ("met", True)
    assert 33 <= after.first <= 41
    in_whole_run = missed_levels(account, 0, checks)
    assert [check for check, _ in in_whole_run] == [checks[0], checks[2]]


def chain_after_loss(changes, most_latency):
    """Lose a region without agents. Return the aftermath, and when views timed out."""
    agents = {"count": 100, "placement": REGIONS[1:], "workload": {"transactions": poisson(0.5)}}
    level = {"metric": "commit_latency_p99", "at_most": most_latency}
    quick = {"consensus.timer_base": "500 ms", "consensus.min_block_interval": "200 ms"}
    account = account_of(LOSS | quick | {"agents": agents, "expect": [level]} | changes)
    timeouts = account.tables("certificates").filter(kind="timeout").collect()
    return after_loss(account, SECOND, account.scenario.expect), timeouts["time_ns"] / SECOND


@pytest.mark.fixed_leaders
@pytest.mark.integration
def test_the_disturbance_lasts_until_each_lost_leader_has_failed_its_first_turn():
    after, timeouts_s = chain_after_loss({"duration": "20 s", "validators.count": 12}, "1200 ms")
    assert len(timeouts_s) >= 3
    assert timeouts_s.max() < after.first <= timeouts_s.max() + 3
    assert (outcome(after), after.has_settled) == ("met", True)


@pytest.mark.integration
def test_failed_turns_that_recur_belong_to_the_service():
    changes = {"duration": "32 s", "validators.count": 4, "consensus.leader_reputation.blocks": 1}
    after, timeouts_s = chain_after_loss(changes, "1200 ms")
    assert after.first < timeouts_s.max() < 24
    assert unmet(after) == {"commit_latency_p99 at most 1200 ms": "missed"}


@pytest.mark.integration
def test_first_turns_that_outlast_a_run_count_towards_the_service_which_may_then_improve():
    large = {"duration": "12 s", "validators.count": 32}
    lenient, timeouts_s = chain_after_loss(large, "8 s")
    assert lenient.first < 6 < timeouts_s.max()
    assert lenient.has_settled
    assert outcome(lenient) == "met"
    strict, _ = chain_after_loss(large, "1 s")
    assert (outcome(strict), strict.may_improve) == ("missed", True)


@pytest.mark.integration
def test_a_run_that_ends_within_the_disturbance_cannot_tell():
    after = after_loss(account_of(LOSS), SECOND, ())
    assert (outcome(after), after.has_settled) == ("not tested", False)
    assert after.may_improve


@pytest.mark.integration
def test_an_idle_chain_misses_no_bound_on_its_commits():
    bound = {"liveness": {"commit_within": "1 s"}}
    settings = {
        "duration": "6 s",
        "validators": {"count": 4, "placement": REGIONS[:1]},
        "protocol": {"kind": "pbft", "empty_blocks": False},
        "clients": {"rate": "0.4 /s"},
        "expect": [bound],
    }
    scenario = simple_with(settings)
    tables = Probe(scenario).run().tables
    assert (
        tables("idle").select(pl.col("to_ns") - pl.col("from_ns")).max().collect().item()
    ) > SECOND
    assert not list(missed_levels(MachineAccount(scenario, tables), 1, scenario.expect))
