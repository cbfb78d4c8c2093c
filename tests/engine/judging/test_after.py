"""An expectation with `after` leaves out the start of a run, such as a failover."""

import pytest

import sim
from sim.search.capacity.resources import expectations
from tests.engine.judging.networks import REGIONS, four_regions

SERVED = {"metric": "served_in_time", "at_least": "99.9 %"}
QUICK = {"metric": "delivery_latency_p99", "at_most": "1 s", "region": REGIONS[0]}
LATER = {"after": "25 s"}


def outage(at, *expect):
    fault = {"kind": "region_outage", "regions": [REGIONS[0]], "at": at}
    # Messages to an agent's old gateway need a retry until its cached address expires.
    directory = {"agents.directory.routing.kind": "one_hop", "agents.directory.cache_ttl": "5 s"}
    size = {"duration": "40 s", "agents.count": 1_200}  # 99.9 % needs 2,995 requests.
    return four_regions(size | {"faults": [fault], "expect": [*expect]} | directory)


@pytest.mark.integration
@pytest.mark.parametrize(("at", "later"), [("2 s", "met"), ("26 s", "missed")])
def test_a_failover_counts_only_within_the_period(at, later, tmp_path):
    scenario = outage(at, SERVED, QUICK, SERVED | LATER, QUICK | LATER)
    run = sim.run(scenario, tmp_path, progress=False)
    lines = run.stored_result(0, 0).lines[:4]
    assert [outcome for _, outcome, _ in lines] == ["missed", "missed", later, later]
    assert lines[2][0] == "served_in_time after 25 s at least 99.9 %"
    row = run.frame().row(0, named=True)
    assert (row["served_in_time_after_25s_percent"] >= 99.9) == (later == "met")
    assert row["served_in_time_percent"] < 99


@pytest.mark.parametrize(
    ("check", "error"),
    [
        (SERVED | {"after": "40 s"}, "before the end of the run"),
        (SERVED | {"after": "1500 ms"}, "whole number of seconds"),
        ({"metric": "longest_commit_gap", "at_most": "1 s"} | LATER, "shares of requests"),
        ({"metric": "utilisation", "at_most": "70 %"} | LATER, "shares of requests"),
    ],
)
def test_a_period_that_cannot_be_measured_is_refused(check, error):
    with pytest.raises(ValueError, match=error):
        outage("2 s", check)


def test_a_trial_that_ends_before_the_period_sets_the_expectation_aside():
    scenario = outage("2 s", SERVED | LATER, QUICK)
    assert expectations(scenario, 1, 30 * 10**9).checks == scenario.expect
    short = expectations(scenario, 1, 25 * 10**9)
    assert (short.checks, short.set_aside) == (scenario.expect[1:], ("served_in_time after 25 s",))
