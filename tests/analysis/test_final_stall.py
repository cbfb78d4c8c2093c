"""A stall at the end of a run leaves its waits open, also after a longer pause."""

from math import inf

import pytest

import sim
from sim.analysis.results import mean_of_metric
from sim.engine.probe import Probe
from sim.settings.quantities import AtLeast, Between, range_of


def run(folder, back, duration="10 s", **more):
    """The quorum is lost from 1 s to 4.5 s, and again from 7.5 s until `back`."""
    crash = {"kind": "crash", "nodes": {"ids": [0, 1]}}
    settings = {
        "duration": duration,
        "request_deadline": "6 s",
        "network": {"delays": {"kind": "constant", "delay": "15 ms"}},
        "validators": {"count": 5, "placement": ["aws:eu-west-1"]},
        "consensus": {"timer_base": "600 ms", "min_block_interval": "200 ms"},
        "clients": {"rate": "100 /s", "spacing": "even"},
        "faults": [crash | {"at": "1 s", "until": "4.5 s"}, crash | {"at": "7.5 s", "until": back}],
        "adversaries": [
            {"kind": "message_rules", "nodes": {"ids": [4]}, "rules": [{"action": "pass"}]}
        ],
        "expect": [{"metric": "commit_latency_p99", "at_most": "6 s"}],
    }
    return sim.run(sim.load_scenario(settings | more), folder, progress=False)


@pytest.fixture(scope="module")
def stalled(tmp_path_factory):
    return run(tmp_path_factory.mktemp("stalled"), back="20 s")


@pytest.mark.integration
def test_the_waits_are_lower_bounds_of_those_in_a_longer_run(stalled, tmp_path):
    (short,) = stalled.results
    (long,) = run(tmp_path, back="20 s", duration="30 s").results
    for name in ("commit_latency_p99_ns", "mean_honest_wait_ns"):
        assert isinstance(short.metrics[name], AtLeast)
        assert short.metrics[name] < long.metrics[name]
    assert long.verdict == "missed"
    assert short.verdict != "met"


@pytest.mark.integration
def test_a_range_decides_the_limits_that_lie_outside_it(tmp_path):
    limits = [{"at_most": "80 %"}, {"at_most": "10 %"}, {"at_least": "10 %"}, {"at_least": "80 %"}]
    expect = [{"metric": "served_in_time", **limit} for limit in limits]
    found = run(tmp_path, back="20 s", request_deadline="1 s", expect=expect)
    assert isinstance(found.results[0].metrics["served_in_time_ppm"], Between)
    assert [line.outcome for line in found.verdict.lines[:4]] == ["met", "missed", "met", "missed"]


@pytest.mark.integration
def test_frames_and_tables_give_both_ends_of_the_share(stalled):
    (result,) = stalled.results
    served_percent = result.metrics["transactions_served"] / 10
    share, latency = stalled.means(["served_in_time", "commit_latency_p99"]).to_dicts()
    assert (share["lower"], share["upper"]) == pytest.approx((served_percent, 100), abs=0.1)
    assert latency["upper"] == inf
    assert " to 100.0" in stalled.frame()["estimates"].item()
    assert f"| {int(served_percent)} to 100 |" in stalled.to_markdown(["served_in_time"])


@pytest.mark.integration
def test_equal_bounds_are_equal_values_only_in_the_same_scenario(stalled, tmp_path):
    metrics = ["longest_commit_gap", "halted_since"]
    assert sim.compare(stalled, stalled, metrics=metrics).equal == 1
    comparison = sim.compare(stalled, run(tmp_path, back="11 s"), metrics=metrics)
    assert [row.change_text() for row in comparison.differences] == ["unknown"]
    assert comparison.caveats == [
        "the chain stalled in 1 run of A and in 1 of B",
        "`halted_since` is left out, because no pair has a value on both sides",
    ]


def cut_short_and_finished(folder, faults):
    """Return the metrics of the same transactions when the load ends at 10 s, and later."""
    load = folder / "load.csv"
    load.write_text("time (s),rate (/s)\n0,100\n10,0\n100,0\n")
    settings = {
        "request_deadline": "1 s",
        "network": {"delays": {"kind": "constant", "delay": "10 ms"}},
        "validators": {"count": 4, "placement": ["aws:eu-west-1"]},
        "protocol": {"kind": "pbft"},
        "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
        "clients": {"arrivals": {"kind": "table", "file": str(load)}, "spacing": "even"},
        "faults": faults,
        "adversaries": [
            {"kind": "message_rules", "nodes": {"ids": [0]}, "rules": [{"action": "pass"}]}
        ],
    }
    scenarios = (sim.load_scenario(settings, {"duration": end}) for end in ("10 s", "16 s"))
    return [Probe(scenario).run().metrics for scenario in scenarios]


@pytest.mark.integration
def test_the_ranges_hold_if_a_stall_ends_just_after_the_run(tmp_path):
    freeze = {"kind": "freeze", "nodes": {"ids": [2, 3]}}
    faults = [freeze | {"at": "1 s", "until": "5 s"}, freeze | {"at": "7 s", "until": "10.01 s"}]
    short, finished = cut_short_and_finished(tmp_path, faults)
    for name in ("commit_latency_p50_ns", "served_in_time_ppm"):
        least, most = range_of(short[name])
        assert least <= finished[name] <= most, name
    # The longer run has further blocks, which are empty and so a little faster.
    block_ns = short["block_latency_p50_ns"]
    assert isinstance(block_ns, AtLeast)
    assert block_ns == pytest.approx(finished["block_latency_p50_ns"], rel=0.01)
    # One transaction in ten is still within its deadline.
    share_ppm = short["served_in_time_ppm"]
    assert share_ppm.most - share_ppm == pytest.approx(100_000, rel=0.1)


@pytest.mark.integration
def test_the_mean_wait_is_open_while_one_gateway_is_cut_off(tmp_path):
    cut = {"kind": "partition", "groups": [{"ids": [3]}], "at": "8 s", "until": "12 s"}
    short, finished = cut_short_and_finished(tmp_path, [cut])
    assert short["stalled_since_ns"] is short["overloaded_since_ns"] is None
    assert isinstance(short["mean_honest_wait_ns"], AtLeast)
    assert not isinstance(finished["mean_honest_wait_ns"], AtLeast)


def test_the_interval_of_a_share_ends_at_none_and_at_all_requests():
    mean = mean_of_metric("served_in_time_ppm", [10**6, Between(100_000, 10**6)])
    assert (mean.lower, mean.estimate, mean.upper) == (0, 550_000, 10**6)
