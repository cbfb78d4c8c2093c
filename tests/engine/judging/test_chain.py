"""The check `chain`: it still commits at the end, and those who remain will keep a quorum."""

import pytest

from tests.engine.judging.networks import ONE_LOOK, clients, crash, line_of, partition, probe, unmet

MISSED = {"chain": "missed"}


@pytest.mark.parametrize("expect", [[], [{"metric": "halted_since", "at_most": "2 s"}]])
def test_a_halt_is_missed_at_once_even_if_it_is_expected(expect):
    verdict = probe(crash([0, 1], 1) | {"duration": "2 s", "expect": expect}).verdict
    assert unmet(verdict)["chain"] == verdict.outcome == "missed"
    assert not verdict.terms.further_ns


def test_a_block_that_crashes_every_validator_is_missed():
    lasting = {"kind": "fixed", "value": "60 s"}
    fatal = {"kind": "crash", "nodes": "all", "at_height": 3, "lasting": lasting}
    assert unmet(probe({"duration": "2 s", "faults": [fatal]}).verdict) == MISSED


@pytest.mark.parametrize(("until", "lines"), [(4, {}), (60, MISSED)])
def test_a_stall_at_the_end_is_decided_by_whether_it_ends(until, lines):
    stalled = partition(1, until) | {"duration": "3 s", "network.connections": None}
    assert unmet(probe(stalled | ONE_LOOK).verdict)["chain"] == "not tested"
    assert unmet(probe(stalled).verdict) == lines


def test_a_chain_that_commits_only_on_demand_may_be_idle():
    on_demand = {"protocol": {"kind": "pbft", "empty_blocks": False}, "consensus": {}}
    verdict = probe(on_demand | clients(0.2) | {"waive": ["service"]}).verdict
    assert line_of(verdict, "chain").outcome == "met"


def after_crashes(count, crashed, seconds, quorum):
    changes = {
        "duration": f"{seconds} s",
        "validators.count": count,
        "consensus": {"min_block_interval": "50 ms", "timer_base": "150 ms", "epoch_blocks": 20},
        "quorum": {"adaptive": True, "liveness_guard": False} | quorum,
    }
    return probe(changes | crash(list(range(crashed)), 0.5))


@pytest.mark.parametrize(
    ("count", "crashed", "quorum", "halts"),
    [
        (8, 2, {}, True),
        (5, 1, {}, True),
        (10, 2, {}, False),
        (8, 2, {"liveness_guard": True}, False),
        (8, 2, {"adaptive": False}, False),
    ],
)
def test_a_short_run_foresees_the_halt_of_a_long_one(count, crashed, quorum, halts):
    short, long = (after_crashes(count, crashed, seconds, quorum) for seconds in (1, 12))
    assert short.metrics["halted_since_ns"] is None
    assert (long.metrics["halted_since_ns"] is not None) == halts
    assert short.verdict.outcome == long.verdict.outcome == ("missed" if halts else "met")
