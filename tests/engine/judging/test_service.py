"""The checks `service.TYPE`: 99 % of each type of request are served in time, faults included."""

import pytest

import sim
from sim.engine.probe import Probe
from sim.search.capacity.search import CapacityRequest
from tests.engine.judging.networks import (
    ONE_LOOK,
    REGIONS,
    clients,
    crash,
    four_regions,
    gateways,
    line_of,
    partition,
    percent_in,
    poisson,
    probe,
    unmet,
)
from tests.support.shortcuts import measure_capacity

TRANSACTIONS, MESSAGES, REGISTERED = (
    f"service.{each}" for each in ("transactions", "messages", "registered")
)


def verdict_of(scenario):
    return Probe(scenario).run().verdict


@pytest.mark.parametrize(
    ("levels", "lines"),
    [
        ({}, {TRANSACTIONS: "missed"}),
        ({"messages": "50 %"}, {TRANSACTIONS: "missed"}),
        ({"transactions": "90 %"}, {TRANSACTIONS: "missed"}),
        ({"transactions": "70 %"}, {}),
    ],
)
def test_a_pause_counts_against_the_level_of_its_type(levels, lines):
    """The requests of at least 2 s in 16 miss their deadline, and those of at most 4.5 s."""
    changes = {"duration": "16 s", "request_deadline": "1 s", "network.connections": None}
    verdict = probe(clients(50) | partition(1, 4) | changes | {"service_level": levels}).verdict
    assert unmet(verdict) == lines


@pytest.mark.parametrize("expect", [[], [{"metric": "commit_share", "at_least": "10 %"}]])
def test_refusals_count_whatever_is_expected(expect):
    full = clients(1000) | {"duration": "3 s", "clients.mempool": 100, "expect": expect}
    line = line_of(probe(full).verdict, TRANSACTIONS)
    assert line.outcome == "missed"
    assert "`clients.mempool`" in line.found


def test_pauses_do_not_hide_the_transactions_of_a_lost_gateway():
    """A seventh of the clients wait from 2 s on, and those of 8 s are past their deadline."""
    lost = clients(100) | crash([0], 2) | {"validators.count": 7, "duration": "15 s"}
    line = line_of(probe(lost).verdict, TRANSACTIONS)
    assert line.outcome == "missed"
    assert percent_in(line) < 100 * (1 - 8 / 7 / 15)


@pytest.mark.integration
def test_a_late_loss_is_judged_by_the_service_that_follows_it():
    late = clients(50) | crash([0], 5.5) | {"validators.count": 7, "duration": "6 s"}
    late |= {"service_level": {"transactions": "95 %"}}
    assert probe(late | ONE_LOOK).verdict.outcome == "not tested"
    line = line_of(probe(late).verdict, TRANSACTIONS)
    assert line.outcome == "missed"
    assert "from 12 s on" in line.found


def test_transactions_that_wait_at_the_end_count_once_they_are_late():
    stalled = clients(100) | partition(3, 12) | {"duration": "5 s"}
    assert probe(stalled | ONE_LOOK).verdict.outcome == "not tested"
    assert unmet(probe(stalled).verdict)[TRANSACTIONS] == "missed"


@pytest.mark.integration
@pytest.mark.parametrize("expect", [[], [{"safety": "held"}]])
def test_messages_that_the_access_network_loses_are_not_served(expect):
    """Each message crosses two links that lose a fifth."""
    lossy = {"agents.access": [{"delay": "10 ms", "loss": "20 %"}], "agents.retries.limit": 0}
    line = line_of(verdict_of(gateways(lossy | {"expect": expect})), MESSAGES)
    assert (line.outcome, percent_in(line)) == ("missed", pytest.approx(64, abs=8))


@pytest.mark.integration
def test_a_closed_loop_does_not_hide_a_stall():
    """Six requests wait through a third of the run, and hundreds of others are served in time."""
    loop = {"transactions": {"arrivals": {"kind": "closed_loop", "think": "100 ms"}}}
    changes = {"duration": "24 s", "agents": {"count": 6, "workload": loop}}
    changes |= {"agents.retries.timeout": "60 s", "network.connections": None}
    line = line_of(probe(changes | partition(2, 10)).verdict, TRANSACTIONS)
    assert (line.outcome, percent_in(line)) == ("missed", pytest.approx(64, abs=10))
    assert "closed loop" in line.found


@pytest.mark.integration
@pytest.mark.parametrize(("wave", "downtime", "outcome"), [(1, 1, "met"), (2, 8, "missed")])
def test_a_rollout_is_missed_if_it_loses_the_quorum_and_met_if_it_is_careful(
    wave, downtime, outcome
):
    """The agents of a restarting gateway retry, which does not overdraw their budget for long."""
    strategy = {"kind": "rolling", "wave": wave, "pause": "1 s"}
    rollout = {"kind": "rollout", "nodes": "all", "at": "1 s", "strategy": strategy}
    changes = {
        "duration": "20 s",
        "request_deadline": "6 s",
        "agents": {"count": 200, "workload": {"transactions": poisson(0.2)}},
        "faults": [rollout | {"downtime": f"{downtime} s"}],
    }
    assert probe(changes).verdict.outcome == outcome


OUTAGE = {"kind": "region_outage", "regions": REGIONS[:1], "at": "1 s"}
ONE_COPY = {"faults": [OUTAGE], "agents.directory": {"replicas": 1}, "duration": "50 s"}


@pytest.mark.integration
def test_requests_that_keep_failing_are_missed_although_no_backlog_grows():
    """The lost region held the only replica of a quarter of the records. Caches hide a few."""
    line = line_of(verdict_of(four_regions(ONE_COPY | {"agents.count": 200})), MESSAGES)
    assert line.outcome == "missed"
    assert 55 < percent_in(line) < 88
    assert "`agents.directory.replicas`" in line.found


@pytest.mark.slow
def test_a_capacity_is_no_load_at_which_requests_keep_failing(tmp_path):
    scenario = four_regions(ONE_COPY | {"agents.count": 100})
    request = CapacityRequest(of="load", replicates=1, duration_ns=scenario.duration_ns, reach=1)
    (trial, *_) = measure_capacity(scenario, request, tmp_path, workers=0).trials
    assert (trial.verdict, trial.reason) == ("missed", MESSAGES)


BRIEF = {"kind": "weibull", "on_shape": 1, "off_shape": 1, "on_scale": "3 s", "off_scale": "3 s"}
CHURN = {"duration": "20 s", "agents.sessions": BRIEF, "agents.workload.messages": poisson(4)}


@pytest.mark.integration
@pytest.mark.parametrize(("queue", "lines"), [(1, {MESSAGES: "missed"}), (1000, {})])
def test_held_messages_that_overflow_the_egress_are_not_served(queue, lines):
    changes = {"agents.egress": {"servers": 4, "queue": queue}, "agents.retries.limit": 0}
    assert unmet(verdict_of(gateways(CHURN | changes))) == lines


@pytest.mark.integration
def test_messages_that_wait_out_their_release_delay_are_no_backlog():
    changes = {"agents.store.release_delay": "12 s", "waive": ["service"]}
    assert not unmet(verdict_of(gateways(CHURN | changes)))


@pytest.mark.integration
def test_agents_may_still_have_to_register_when_a_run_starts():
    changes = {
        "duration": "15 s",
        "agents.directory": {"registered": "50 %", "cache_ttl": "1 s"},
        "agents.workload.registrations": poisson(1),
    }
    assert not unmet(verdict_of(gateways(changes)))


FORGOTTEN = {"kind": "mass_disconnect", "share": "50 %", "at": "10 ms", "until": "1 s"}


@pytest.mark.integration
@pytest.mark.parametrize(
    "directory",
    [
        {"registration_limits": {"rate": "1 /s", "burst": 1}},
        {"replication_lag": "10 min", "replicas": 2},
    ],
    ids=["locked out", "lagging replica"],
)
def test_agents_that_stay_unknown_after_they_reconnect_are_not_served(directory):
    changes = {
        "duration": "5 s",
        "agents.count": 200,
        "agents.workload.messages": poisson(1),
        "agents.directory": directory | {"cache_ttl": "1 s"},
        "faults": [FORGOTTEN | {"register": True}],
        "waive": ["load", "service.registrations"],
    }
    verdict = verdict_of(four_regions(changes))
    assert verdict.outcome == "missed"
    assert percent_in(line_of(verdict, REGISTERED)) < 95


@pytest.mark.integration
@pytest.mark.replay
def test_waits_near_the_deadline_need_a_longer_run():
    """For 15 s, every wait stays just below 5 s. Later, about a tenth of them exceed that."""
    places = ["aws:us-east-1", "aws:eu-west-1", "aws:ap-northeast-1"]
    costs = {"verify": "70 us", "execute": "4 ms", "execution_workers": 2}
    network = {
        "duration": "15 s",
        "validators": {"count": 6, "placement": places},
        "protocol": {"kind": "hotstuff"},
        "signatures": {"kind": "bls"},
        "consensus": {"min_block_interval": "200 ms", "timer_base": "2 s"},
        "clients": {"rate": "465 /s", "costs": costs},
    }
    probe = Probe(sim.load_scenario(network)).run()
    assert probe.metrics["transactions_served_in_time_ppm"] > 990_000
    assert probe.verdict.outcome == "missed"
