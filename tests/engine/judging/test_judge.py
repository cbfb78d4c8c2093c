"""The judge of a load counts failures and growing backlogs, and sets a disturbance apart."""

from __future__ import annotations

import polars as pl
import pytest

import sim
from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.story.headlines import Headlines
from sim.analysis.story.summary import status_lines
from sim.engine.judging.load.disturbance import after_loss
from sim.engine.judging.load.judge import judge_load
from sim.engine.judging.load.service_levels import missed_levels
from sim.engine.judging.load.trend import growth
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.search.capacity.search import CapacityRequest
from tests.engine.judging.networks import REGIONS, four_regions, poisson
from tests.engine.worlds import simple_with
from tests.support.shortcuts import measure_capacity

SECOND = 10**9
LOSS = {"faults": [{"kind": "region_outage", "regions": REGIONS[:1], "at": "1 s"}]}
ONE_COPY = {"agents.directory": {"replicas": 1}}
BRIEF = {"on_shape": 1, "off_shape": 1, "on_scale": "3 s", "off_scale": "3 s"}
CHURN = {
    "duration": "20 s",
    "agents.count": 200,
    "agents.sessions": {"kind": "weibull"} | BRIEF,
    "agents.workload.messages": poisson(4),
}


def account_of(changes):
    scenario = four_regions(changes)
    return MachineAccount(scenario, Probe(scenario).run().tables)


def test_a_pause_at_the_end_of_a_long_period_is_no_trend():
    waiting = [100] * 80 + list(range(1_000, 11_000, 1_000))
    assert growth(90_000, waiting, calm=True) is None
    assert growth(90_000, waiting, calm=True, is_long=True) == 0
    assert growth(90_000, list(range(0, 1_800, 20)), calm=True, is_long=True) == pytest.approx(0.02)


def test_a_noisy_backlog_with_a_flat_trend_is_steady_only_if_every_resource_has_room():
    waiting = [900, 1_200, 850, 1_150, 1_000] * 4
    assert growth(20_000, waiting, calm=False) is None
    assert growth(20_000, waiting, calm=False, has_room=True) == 0
    rising = [count + 50 * second for second, count in enumerate(waiting)]
    assert growth(20_000, rising, calm=False, has_room=True) == pytest.approx(0.05, abs=0.01)


@pytest.mark.integration
def test_requests_that_keep_failing_are_not_carried_although_no_backlog_grows(tmp_path):
    """The lost region held the only copy of a quarter of the records. Caches hide a few."""
    scenario = four_regions(LOSS | ONE_COPY | {"duration": "50 s"})
    diagnosis = sim.run(scenario, tmp_path, progress=False).diagnosis(test=False)
    assert (diagnosis.load.state, diagnosis.load.reason) == ("overloaded", "failures")
    assert 0.12 < diagnosis.load.findings[0].share < 0.25
    assert diagnosis.load.findings[0].setting == "agents.directory.replicas"
    lines = dict(status_lines(Headlines(diagnosis.run, scenario, diagnosis.result)))
    assert lines["Load"].startswith("not sustained, because of failed requests")


@pytest.mark.slow
def test_messages_to_the_offline_agents_of_a_lost_region_are_no_failures():
    """With so few agents, the share that is offline there differs much from its expectation."""
    changes = {"duration": "45 s", "agents.count": 200, "agents.sessions": {"kind": "weibull"}}
    for region in REGIONS[:2]:
        loss = {"faults": [{"kind": "region_outage", "regions": [region], "at": "1 s"}]}
        account = account_of(loss | changes | {"agents.workload.messages": poisson(1)})
        after = after_loss(account, SECOND, ())
        assert after.failed_share > 0.05
        assert not after.judgement.findings


@pytest.mark.integration
@pytest.mark.parametrize(("queue", "reasons"), [(1, ["failures"]), (1000, [])])
def test_held_messages_that_keep_overflowing_the_egress_are_not_carried(queue, reasons):
    changes = CHURN | {"agents.egress": {"servers": 4, "queue": queue}, "agents.retries.limit": 0}
    judgement = judge_load(RunLimits(account_of(changes)))
    assert [each.reason for each in judgement.findings] == reasons


@pytest.mark.integration
def test_messages_that_wait_out_their_release_delay_are_no_backlog():
    account = account_of(CHURN | {"agents.store.release_delay": "12 s"})
    assert judge_load(RunLimits(account)).state == "carried"


@pytest.mark.integration
def test_failures_from_cached_addresses_may_fade_even_without_retries():
    account = account_of(LOSS | {"duration": "25 s", "agents.retries.limit": 0})
    after = after_loss(account, SECOND, ())
    assert (after.judgement.reason, after.may_improve) == ("failures", True)


@pytest.mark.integration
@pytest.mark.parametrize(("disk", "reasons"), [("130 kB", []), ("80 kB", ["full"])])
def test_catching_up_after_a_pause_is_no_lasting_overload(disk, reasons):
    """The chain writes 100 kB/s. The failed leader keeps its turns, and each pauses it for 3 s."""
    changes = {
        "duration": "60 s",
        "agents.count": 20,
        "agents.workload": {"transactions": poisson(1) | {"size": "5 kB"}},
        "validators.disk": {"write_per_second": disk},
        "consensus.timer_base": "3 s",
        "consensus.leader_reputation": None,
        "faults": [{"kind": "crash", "nodes": {"ids": [1]}, "at": "1 s"}],
    }
    account = account_of(changes)
    assert account.overloads
    assert [each.reason for each in after_loss(account, SECOND, ()).judgement.findings] == reasons


def judged_whole(changes):
    network = {"validators": {"count": 4, "placement": REGIONS[:1]}, "duration": "40 s"}
    return judge_load(RunLimits(account_of(network | changes)), margin=0)


@pytest.mark.integration
def test_requests_do_not_keep_failing_once_their_gateways_are_back():
    crash = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "10 s", "until": "30 s"}
    agents = {"count": 200, "placement": REGIONS[:1], "workload": {"transactions": poisson(0.5)}}
    assert not judged_whole({"agents": agents, "faults": [crash]}).findings


@pytest.mark.integration
def test_the_clients_of_a_validator_that_is_lost_in_a_short_run_are_not_carried():
    crash = {"kind": "crash", "nodes": {"ids": [1]}, "at": "10 s"}
    changes = {"agents": None, "clients": {"rate": "200 /s"}, "faults": [crash]}
    found = judged_whole(
        changes | {"consensus": {"timer_base": "1 s", "min_block_interval": "500 ms"}}
    )
    assert (found.state, found.reason) == ("overloaded", "backlog")


@pytest.mark.slow
def test_a_capacity_is_no_load_at_which_requests_keep_failing(tmp_path):
    scenario = four_regions(LOSS | ONE_COPY | {"duration": "50 s", "agents.count": 100})
    request = CapacityRequest(of="load", replicates=1, duration_ns=50 * SECOND, reach=1)
    found = measure_capacity(scenario, request, tmp_path, workers=0)
    assert (found.trials[0].verdict, found.trials[0].reason) == ("missed", "failures")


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
    assert (after.judgement.state, after.has_settled) == ("carried", True)
    assert 33 <= after.first <= 41
    in_whole_run = missed_levels(account, 0, checks)
    assert [each.setting for each in in_whole_run] == ["expect.0", "expect.2"]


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
    assert (after.judgement.state, after.has_settled) == ("carried", True)


@pytest.mark.integration
def test_failed_turns_that_recur_belong_to_the_service():
    changes = {"duration": "32 s", "validators.count": 4, "consensus.leader_reputation.blocks": 1}
    after, timeouts_s = chain_after_loss(changes, "1200 ms")
    assert after.first < timeouts_s.max() < 24
    assert (after.judgement.reason, after.may_improve) == ("expectation", False)


@pytest.mark.integration
def test_first_turns_that_outlast_a_run_count_towards_the_service_which_may_then_improve():
    large = {"duration": "12 s", "validators.count": 32}
    lenient, timeouts_s = chain_after_loss(large, "8 s")
    assert lenient.first < 6 < timeouts_s.max()
    assert lenient.has_settled
    assert not lenient.judgement.findings
    assert not lenient.judgement.is_suspect
    strict, _ = chain_after_loss(large, "1 s")
    assert (strict.judgement.reason, strict.may_improve) == ("expectation", True)


@pytest.mark.integration
def test_a_run_that_ends_within_the_disturbance_cannot_tell():
    after = after_loss(account_of(LOSS), SECOND, ())
    assert (after.judgement.state, after.judgement.reason) == ("unclear", "unsettled")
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
