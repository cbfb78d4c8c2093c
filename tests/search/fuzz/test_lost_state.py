"""A validator that stays behind is excused only if faults have left too few to vouch for it."""

from __future__ import annotations

from typing import Any

import pytest

from sim.engine.probe import Probe
from sim.scenario.model import validate
from sim.search.probe import ALL_REJOIN, REJOIN, probe

pytestmark = pytest.mark.integration


def outage(*forgetful: int) -> dict[str, Any]:
    """Under an 82 % quorum, one of seven needs a snapshot just as others lose their disks."""
    return {
        "name": "outage",
        "duration": "3 s",
        "network": {"bandwidth": "1 Gbit/s", "connections": None},
        "validators": {"count": 7, "placement": ["aws:us-east-1"]},
        "consensus": {
            "timer_base": "50 ms",
            "timer_max": "100 ms",
            "min_block_interval": "10 ms",
            "store_blocks": 16,
            "leader": "reshuffled",
        },
        "quorum": {"adaptive": False, "initial_level": 2},
        "faults": [
            {"kind": "crash", "nodes": {"ids": [0]}, "at": "50 ms", "until": "2100 ms"},
            {
                "kind": "amnesia_crash",
                "nodes": {"ids": [*forgetful]},
                "at": "2 s",
                "until": "2.1 s",
            },
        ],
        "expect": [{"liveness": {"commit_within": "800 ms", "after": "2100 ms"}}, ALL_REJOIN],
    }


def test_lost_disks_beyond_the_tolerance_halt_the_chain_but_are_no_bug() -> None:
    scenario = validate(outage(1, 2))[0]
    assert scenario is not None
    assert [each.monitor for each in Probe(scenario).run().violations] == ["liveness"]
    assert probe(outage(1, 2)).breaches == ()


@pytest.mark.interpreted
def test_within_the_tolerance_every_validator_must_rejoin(monkeypatch: pytest.MonkeyPatch) -> None:
    found = probe(outage(1))
    assert (found.refused, found.breaches) == ("", ())
    monkeypatch.setattr("sim.protocol.state_sync.trust.checkpoints", lambda offers, epoch: [])
    assert probe(outage(1)).monitors == ("liveness", REJOIN)
