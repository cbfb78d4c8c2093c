"""The settings in which two scenarios differ, as `compare` and `cost` list them."""

from __future__ import annotations

import sim
from sim.analysis.compare import changed_settings

NETWORK = {"duration": "1 s", "validators": {"count": 4, "placement": ["aws:us-east-1"]}}


def changes(a, b):
    return changed_settings(*(sim.load_scenario(NETWORK, each) for each in (a, b))).splitlines()


def test_the_first_format_has_the_latencies_of_2024():
    newer = {"network.delays": {"kind": "regional", "edition": 2025}}
    assert changes({}, newer) == ["network.delays.edition: 2024 by default in A, 2025 in B"]
    constant = {"network.delays": {"kind": "constant", "delay": "5 ms"}}
    assert "network.delays.edition: not set in A, 2025 in B" in changes(constant, newer)


def test_a_switch_without_a_value_is_off():
    found = changes({}, {"schema": "creto-sim/2"})
    assert any(line.startswith("network.connections: off in A") for line in found)
