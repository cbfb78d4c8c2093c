"""The check `load`: an overload misses it however short the run, and a healthy run meets it."""

from __future__ import annotations

import pytest

from sim.engine.judging.limits import ResourceLimits
from sim.record.metrics.rates import rate_per_s
from tests.engine.judging.networks import (
    ONE_LOOK,
    clients,
    line_of,
    partition,
    poisson,
    probe,
    unmet,
)
from tests.tiers import slow_after

MISSED = {"load": "missed"}
PATIENT = {"request_deadline": "60 s"}
"""No request is late, so only `load` can fail."""


def throughput(run):
    return rate_per_s(run.tables, run.metrics, "transactions_served", run.world.now_ns)


def test_a_growing_backlog_is_missed():
    run = probe(clients(530))
    assert unmet(run.verdict) == MISSED
    assert throughput(run) == pytest.approx(500, rel=0.02)


def test_an_overload_that_a_run_is_too_short_to_show_is_not_met():
    short = clients(530) | {"duration": "3 s"}
    assert unmet(probe(short | ONE_LOOK).verdict) == {"load": "not tested"}
    assert unmet(probe(short).verdict) == MISSED


def test_a_busy_network_is_met_once_a_longer_run_has_shown_that_it_keeps_up():
    busy = clients(475) | {"duration": "3 s"}
    assert unmet(probe(busy | ONE_LOOK).verdict) == {"load": "not tested"}
    line = line_of(probe(busy).verdict, "load")
    assert line.outcome == "met"
    assert "space for transactions in blocks" in line.found
    assert line.found.endswith("(continued to 12 s)")


def test_full_blocks_are_missed_although_the_backlog_hardly_grows():
    consensus = {"min_block_interval": "2 s", "timer_base": "10 s", "max_block_transactions": 1000}
    changes = {"duration": "12 s", "protocol": {"kind": "pbft"}, "consensus": consensus}
    assert unmet(probe(clients(501) | changes).verdict) == MISSED


def test_an_overload_is_not_met_because_its_resource_was_idle_at_first():
    """Execution is asked for three times its capacity, but only once blocks have committed."""
    regions = ["aws:us-east-1", "aws:eu-north-1", "aws:ap-southeast-2", "aws:us-west-1"]
    changes = {
        "duration": "3 s",
        "validators.placement": regions,
        "consensus": {},
        "clients": {"rate": "600 /s", "costs": {"execute": "5 ms"}},
    }
    assert unmet(probe(changes | PATIENT).verdict) == MISSED


@pytest.mark.parametrize(
    "expected",
    [
        {"safety": "held"},
        {"metric": "blocks_committed", "at_least": 5, "at_most": 1000},
        {"metric": "overloaded_since", "at_most": "5 s"},
        {"metric": "commit_share", "at_most": "60 %"},
        {"metric": "commit_latency_p50", "at_least": "500 ms"},
    ],
)
def test_no_expectation_excuses_an_overload(expected):
    overload = clients(1000) | PATIENT | {"duration": "6 s", "expect": [expected]}
    assert unmet(probe(overload).verdict)["load"] == "missed"


@pytest.mark.parametrize(("seconds", "interval"), [(3, 100), (5, 900), (10, 900), (10, 1900)])
def test_slow_blocks_are_no_overload_and_do_not_lower_the_throughput(seconds, interval):
    consensus = {"min_block_interval": f"{interval} ms", "max_block_transactions": 10_000}
    consensus |= {"timer_base": "3 s", "timer_max": "9 s"}
    changes = {"duration": f"{seconds} s", "consensus": consensus, "clients": {"rate": "1000 /s"}}
    run = probe(changes | PATIENT)
    assert not unmet(run.verdict)
    assert throughput(run) == pytest.approx(1000, rel=0.05)


def stalled(rate, at, until):
    return probe(clients(rate) | partition(at, until) | PATIENT | {"duration": "14 s"})


def test_a_late_start_does_not_raise_the_throughput():
    assert throughput(stalled(100, 0, 5)) == pytest.approx(100, rel=0.05)


@pytest.mark.integration
@pytest.mark.parametrize("rate", [100, 380])
def test_a_backlog_that_drains_after_a_stall_is_no_overload(rate):
    assert not unmet(stalled(rate, 4, 8).verdict)


@pytest.mark.integration
def test_a_stall_does_not_hide_an_overload():
    assert unmet(stalled(530, 3, 6).verdict) == MISSED


def test_a_backlog_of_transactions_is_not_blamed_on_the_limit_for_registrations():
    agents = {
        "count": 100,
        "workload": {"transactions": poisson(0.2), "registrations": poisson(0.5)},
        "directory": {"registration_limits": {"rate": "5 /s", "burst": 5}},
    }
    limits = ResourceLimits(probe({"duration": "4 s", "agents": agents}).facts.window.account)
    assert limits.limit.station == "all registrations"
    assert limits.on_path_of("transactions").limit is None


def autobahn(seconds, changes):
    """Return the outcome for seven validators that need 12 ms to verify a signature."""
    settings = {
        "duration": f"{seconds} s",
        "protocol": {"kind": "autobahn"},
        "validators.count": 7,
        "signatures": {"kind": "custom", "size": "64 B", "sign": "50 us", "verify": "12 ms"},
        "consensus": {"timer_base": "5 s"},
        "clients": {"rate": "200 /s", "costs": None},
    }
    return probe(settings | changes).verdict.outcome


@pytest.mark.slow
@pytest.mark.replay
@pytest.mark.parametrize(("seconds", "outcomes"), [(3, ("met", "not tested")), (75, ("met",))])
def test_a_backlog_that_swings_for_some_seconds_is_no_overload(seconds, outcomes):
    """Autobahn keeps a slow verifier over 90 % busy, and still sustains its load."""
    far = {"seed": 2, "validators.placement": ["aws:us-east-1", "aws:us-west-1"]}
    assert autobahn(seconds, far) in outcomes


@pytest.mark.integration
@pytest.mark.parametrize("seconds", slow_after(1, [3, 8]))
def test_a_backlog_behind_a_saturated_consensus_cpu_is_not_met(seconds):
    """Within one region, Autobahn's votes leave too little CPU for its lanes."""
    assert autobahn(seconds, ONE_LOOK) != "met"


@pytest.mark.slow
@pytest.mark.replay
@pytest.mark.parametrize(("rate", "outcome"), [(25, "met"), (29.6, "missed"), (32.2, "missed")])
def test_slow_views_of_busy_consensus_need_a_long_run(rate, outcome):
    """At the higher rates, the backlog is flat for 20 s and then grows without end."""
    changes = {"signatures.sign": "1 ms", "consensus": {}, "clients": {"rate": f"{rate} /s"}}
    assert autobahn(20, changes) == outcome
