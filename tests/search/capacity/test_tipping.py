"""A network that tips into an overload after many good seconds."""

import pytest

import sim
from sim.search.capacity.search import _CapacitySearch

NETWORK = {
    "duration": "10 s",
    "validators": {"count": 7, "placement": ["aws:us-east-1"]},
    "protocol": {"kind": "autobahn"},
    "signatures": {"kind": "custom", "size": "64 B", "sign": "1 ms", "verify": "12 ms"},
    "clients": {"rate": "29.6 /s"},
}
"""Its backlog is flat for 20 s. Over 75 s, 14 % of its transactions stay behind."""


@pytest.mark.slow
@pytest.mark.replay
def test_a_trial_with_slow_views_is_repeated_until_it_tips(tmp_path, monkeypatch):
    monkeypatch.setattr(_CapacitySearch, "try_upgrades", lambda *_: ())
    monkeypatch.setattr(_CapacitySearch, "add_points", lambda *_: None)
    scenario = sim.load_scenario(NETWORK)
    found = sim.capacity(scenario, precision=100, out=tmp_path, workers=0)
    assert found.bracket.held < found.bracket.failed == 1_000
