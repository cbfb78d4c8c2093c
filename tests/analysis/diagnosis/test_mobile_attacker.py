"""A stall under an attacker that moves between leaders is not blamed on its latest victim."""

import pytest

import sim

pytestmark = pytest.mark.integration


def test_a_mobile_attacker_is_described_by_all_its_victims(tmp_path):
    attack = {"kind": "adaptive_corruption", "nodes": {"heaviest": "100 %"}, "budget": 1}
    scenario = {
        "duration": "16 s",
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
        "adversaries": [attack | {"start": "2 s"}],
    }
    text = " ".join(str(sim.run(scenario, tmp_path, progress=False).diagnosis()).split())
    assert "4 validators were silenced one after another" in text
    assert "which had" not in text
