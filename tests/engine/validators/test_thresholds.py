"""Thresholds save calls of the rules, and change no result of a run."""

from __future__ import annotations

import pytest

from sim.engine.transport.draws import FEW
from sim.protocol.baselines.alpenglow import Alpenglow
from sim.protocol.baselines.autobahn import Autobahn
from tests.engine.validators.test_lanes import counted, probe
from tests.engine.worlds import EAST, EUROPE, WEST, crash


@pytest.mark.parametrize(
    ("rules", "method", "count", "share"),
    [
        (Autobahn, "upon_lanes", 7, 1),
        (Alpenglow, "upon", 11, 0.6),
        pytest.param(Alpenglow, "upon", FEW + 2, 0.5, marks=pytest.mark.integration),
    ],
)
def test_thresholds_change_only_the_calls(tmp_path, monkeypatch, rules, method, count, share):
    sections = {
        "validators": {"count": count, "placement": [WEST, EAST, EUROPE]},
        "network": {},
        "consensus": {"epoch_blocks": None, "timer_base": "150 ms"},
        "faults": [crash([1], "100 ms", "250 ms")],
        "duration": "450 ms",
    }
    calls = counted(monkeypatch, rules, method)
    stated = probe(tmp_path, rules.__name__.lower(), **sections).run()
    fewer = len(calls)
    calls.clear()
    monkeypatch.delattr(rules, "thresholds_of")
    unstated = probe(tmp_path, rules.__name__.lower(), **sections).run()
    assert stated.metrics["blocks_committed"] > 0
    assert stated.table_digests == unstated.table_digests
    assert fewer < share * len(calls)
