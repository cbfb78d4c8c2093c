"""The explanation of a stall names its cause, and not the messages that are merely under way."""

import pytest

import sim
from sim.engine.probe import Probe


def stall_under(*script):
    settings = {
        "protocol": {"kind": "simplex"},
        "duration": "8 s",
        "consensus.timer_backoff": 1,
        "lockstep.script": list(script),
        "expect": [{"liveness": {"commit_within": "1 s"}}],
    }
    return Probe(sim.load_scenario("flaws/no_attack", settings)).run().verdict.evidence[0]


@pytest.mark.integration
def test_blocks_without_votes_are_named_and_timeouts_under_way_are_not():
    late = {"phase": "Skip", "round": {"from": 1, "to": 140}, "does": "delay", "rounds": 6}
    lost = {"phase": "Proposal", "view": {"from": 2}, "round": late["round"], "does": "drop"}
    evidence = stall_under(lost, late)
    assert "since view 2, but no other honest validator has voted for those blocks" in evidence
    assert "Skip of" not in evidence


def test_timeouts_that_never_arrive_are_named():
    evidence = stall_under({"round": {"from": 6, "to": 140}, "does": "drop"})
    assert "but no validator has received more than 1" in evidence
    assert "voted for those blocks" not in evidence
