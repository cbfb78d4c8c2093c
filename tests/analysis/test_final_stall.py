"""A stall at the end of a run leaves its waits open, also after a longer pause."""

from math import inf

import pytest

import sim
from sim.record.folder.runs import restored_metrics
from sim.settings.quantities import AtLeast, range_of


def run(folder, back, duration="10 s"):
    """The quorum is lost from 1 s to 4.5 s, and again from 7.5 s until `back`."""
    crash = {"kind": "crash", "nodes": {"ids": [0, 1]}}
    settings = {
        "duration": duration,
        "request_deadline": "6 s",
        "network": {"delays": {"kind": "constant", "delay": "15 ms"}},
        "validators": {"count": 5, "placement": ["aws:eu-west-1"]},
        "consensus": {"timer_base": "600 ms", "min_block_interval": "200 ms"},
        "clients": {"rate": "100 /s"},
        "faults": [crash | {"at": "1 s", "until": "4.5 s"}, crash | {"at": "7.5 s", "until": back}],
        "adversaries": [
            {"kind": "message_rules", "nodes": {"ids": [4]}, "rules": [{"action": "pass"}]}
        ],
        "expect": [{"metric": "commit_latency_p99", "at_most": "6 s"}],
    }
    return sim.run(sim.load_scenario(settings), folder, progress=False)


@pytest.fixture(scope="module")
def stalled(tmp_path_factory):
    return run(tmp_path_factory.mktemp("stalled"), back="20 s")


def test_the_waits_are_lower_bounds_of_those_in_a_longer_run(stalled, tmp_path):
    (short,) = stalled.results
    (long,) = run(tmp_path, back="20 s", duration="30 s").results
    for name in ("commit_latency_p99_ns", "mean_honest_wait_ns"):
        assert isinstance(short.metrics[name], AtLeast)
        assert short.metrics[name] < long.metrics[name]
    assert long.verdict == "missed"
    assert short.verdict not in ("met", "missed")


def test_frames_and_tables_give_both_ends_of_the_share(stalled):
    (result,) = stalled.results
    served_percent = result.metrics["transactions_served"] / 10
    share, latency = stalled.means(["served_in_time", "commit_latency_p99"]).to_dicts()
    assert (share["lower"], share["upper"]) == pytest.approx((served_percent, 100), abs=0.1)
    assert latency["upper"] == inf
    assert " to 100.0" in stalled.frame()["estimates"].item()
    assert f"| {int(served_percent)} to 100 |" in stalled.to_markdown(["served_in_time"])


def test_equal_bounds_are_equal_values_only_in_the_same_scenario(stalled, tmp_path):
    metrics = ["longest_commit_gap", "halted_since"]
    assert sim.compare(stalled, stalled, metrics=metrics).equal == 1
    comparison = sim.compare(stalled, run(tmp_path, back="11 s"), metrics=metrics)
    assert [row.change_text() for row in comparison.differences] == ["unknown"]
    assert comparison.caveats == [
        "the chain stalled in 1 run of A and in 1 of B",
        "`halted_since` is left out, because no pair has a value on both sides",
    ]


def test_a_share_that_an_earlier_release_stored_as_a_bound_ends_at_all_requests():
    stored = {"metrics": {"served_in_time_ppm": 700_000}, "at_least": ["served_in_time_ppm"]}
    assert range_of(restored_metrics(stored)["served_in_time_ppm"]) == (700_000, 10**6)
