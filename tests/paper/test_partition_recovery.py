"""After a partition in which no side had a quorum, a whole network commits within the bound."""

from __future__ import annotations

import pytest

import sim
from sim.engine.probe import Probe
from sim.engine.protocol_parameters import consensus_parameters
from sim.record.tables.recorder import NullRecorder
from sim.study.survival.chain import CommitsAfter
from tests.protocol.healing import healing_ns

MESSAGE_NS = 250_000_000
"""An upper bound on the time to deliver and process a message between the two regions."""
NETWORK = {
    "duration": "10 min",
    # The bound is the pacemaker's, and TCP's own backoff would add to it.
    "network": {"bandwidth": "1 Gbit/s", "connections": None},
    "validators": {"count": 7, "placement": ["aws:us-gov-west-1", "aws:us-gov-east-1"]},
    "consensus": {"timer_base": "2 s", "min_block_interval": "250 ms", "leader": "reshuffled"},
}


@pytest.mark.parametrize("down", [[], [3, 5]])
def test_commits_resume_within_the_bound(down: list[int]) -> None:
    scenario = sim.load_scenario(NETWORK).with_fault(
        "partition", groups=[{"ids": [0, 1, 2]}], at="1 s", until="6 s"
    )
    if down:
        scenario = scenario.with_fault("crash", nodes={"ids": down}, at="1 s")
    probe = Probe(scenario, rows=NullRecorder())
    later = CommitsAfter(probe.world, 6_000_000_000)
    probe.run(later.has_any, every_ns=MESSAGE_NS)
    assert later.first_ns is not None
    assert later.first_ns <= healing_ns(consensus_parameters(scenario), 4 * len(down), MESSAGE_NS)
