"""A leader that has lost its disk proposes and commits the first block again. That is no news."""

from __future__ import annotations

import pytest

import sim

pytestmark = pytest.mark.fixed_leaders

FIRST_LEADER = 0


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    """Three validators fail after a hundred blocks, and one of them returns without its disk."""
    network = {
        "duration": "8 s",
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"timer_base": "200 ms", "min_block_interval": "20 ms"},
        "faults": [
            {"kind": "crash", "nodes": {"ids": [1, 2]}, "at": "2 s"},
            {
                "kind": "amnesia_crash",
                "nodes": {"ids": [FIRST_LEADER]},
                "at": "2 s",
                "until": "3 s",
            },
        ],
    }
    run = sim.run(network, tmp_path_factory.mktemp("blocks"))
    assert run.frame("commits").filter(node=FIRST_LEADER, height=1).height == 2
    return run


@pytest.mark.integration
def test_the_block_keeps_its_one_row(run):
    first = run.frame("blocks").filter(height=1)
    assert first.select("proposer", "status").rows() == [(FIRST_LEADER, "committed")]
