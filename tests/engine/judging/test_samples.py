"""A share or a percentile is met only if the run has enough requests to support it."""

import pytest

from sim.engine.judging.samples import tolerance_ppm
from tests.engine.judging.networks import ONE_LOOK, clients, line_of, poisson, probe, small, unmet

P99 = {"metric": "commit_latency_p99", "at_most": "5 s"}
IN_TIME = {"metric": "served_in_time"}


@pytest.mark.parametrize(
    ("check", "ppm"),
    [
        (P99, 10_000),
        (P99 | {"metric": "commit_latency_p50"}, 500_000),
        ({"metric": "commit_latency_p99", "at_least": "1 ms"}, 0),
        (IN_TIME | {"at_least": "99.99 %"}, 100),
        (IN_TIME | {"at_least": "100 %"}, 0),
        ({"metric": "transactions_refused_share", "at_most": "2 %"}, 20_000),
        ({"metric": "blocks_committed", "at_least": 1}, 0),
    ],
)
def test_the_tolerance_is_the_share_of_requests_that_may_fare_badly(check, ppm):
    assert tolerance_ppm(small(clients(1) | {"expect": [check]}).expect[0]) == ppm


@pytest.mark.parametrize(("rate", "outcome"), [(28, "not tested"), (33, "met")])
def test_99_percent_need_299_requests(rate, outcome):
    """0.99 ** 299 is just below 5 %."""
    expect = [IN_TIME | {"at_least": "99 %"}, P99]
    verdict = probe(clients(rate) | ONE_LOOK | {"expect": expect}).verdict
    lines = [*verdict.lines[:2], line_of(verdict, "service.transactions")]
    assert [line.outcome for line in lines] == [outcome] * 3


def test_a_run_with_too_few_requests_is_continued_until_it_has_enough():
    verdict = probe(clients(25) | {"duration": "2 s", "expect": [P99]}).verdict
    assert not unmet(verdict)
    assert 12 * 10**9 <= verdict.terms.further_ns <= 20 * 10**9


@pytest.mark.parametrize(
    "stated",
    [
        {"expect": [IN_TIME | {"at_least": "99.99 %"}], "waive": ["service"]},
        {"service_level": {"transactions": "99.99 %"}},
    ],
)
def test_nine_requests_do_not_show_four_nines_and_no_run_is_wasted_on_them(stated):
    verdict = probe(clients(1) | stated | {"duration": "9 s"}).verdict
    assert [*unmet(verdict).values()] == ["not tested"]
    assert "too few" in verdict.evidence[0]
    assert not verdict.terms.further_ns


def test_a_bound_that_allows_no_failure_describes_the_run_alone():
    refused = {"metric": "transactions_refused_share", "at_most": "0 %"}
    assert not unmet(probe(clients(1) | {"expect": [refused], "waive": ["service"]}).verdict)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("percentile", "outcomes"), [(50, {"met"}), (99, {"not tested", "missed"})]
)
def test_a_latency_allows_for_the_messages_that_are_still_held(percentile, outcomes):
    """One receiver in ten is offline, for 100 s on average."""
    sessions = {"kind": "weibull", "on_shape": 1, "off_shape": 1}
    sessions |= {"on_scale": "900 s", "off_scale": "100 s"}
    changes = {
        "duration": "3 s",
        "agents": {"count": 2_000, "sessions": sessions, "workload": {"messages": poisson(0.22)}},
        "expect": [{"metric": f"delivery_latency_p{percentile}", "at_most": "1 s"}],
    }
    assert probe(changes | ONE_LOOK).verdict.lines[0].outcome in outcomes
