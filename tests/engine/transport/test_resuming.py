"""Connections that resume after a partition do not make the engine look at all pairs again."""

from __future__ import annotations

from pathlib import Path

import pytest

import sim
from sim.engine.transport.connections.outages import ConnectionOutages

FAR = {"regions": ["aws:eu-west-1"]}
SCENARIO = {
    "duration": "3 s",
    "further_runs": False,
    "validators": {"count": 8, "placement": {"aws:us-east-1": 6, "aws:eu-west-1": 2}},
    "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
    "agents": {"count": 200},
    "faults": [
        {"kind": "partition", "groups": [FAR], "at": "500 ms", "until": "1 s"},
        {"kind": "crash", "nodes": {"ids": [0]}, "at": "600 ms", "until": "800 ms"},
        # This cut begins while the connections wait for the answer to their first attempt.
        {"kind": "partition", "groups": [FAR], "at": "1100 ms", "until": "1500 ms"},
    ],
}


@pytest.mark.integration
@pytest.mark.interpreted
def test_a_look_at_all_pairs_after_each_outage_would_find_nothing_more(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scans = []
    scan = ConnectionOutages.on_links_changed
    monkeypatch.setattr(
        ConnectionOutages, "on_links_changed", lambda self: scans.append(scan(self))
    )
    digest = sim.run(SCENARIO, tmp_path).digest
    few = len(scans)
    monkeypatch.setattr(ConnectionOutages, "review_ended", ConnectionOutages.on_links_changed)
    assert sim.run(SCENARIO, tmp_path).digest == digest
    assert few <= 7  # The start of the run, and the beginning and the end of each fault.
    assert len(scans) - few > 24  # So many connections cross the partition.
