"""A small network whose runs are long enough for short runs to stand in for them."""

from __future__ import annotations

from sim.scenario.model import Scenario
from tests.support.simple import simple_scenario

REGIONS = ["aws:us-east-1", "aws:us-east-2", "aws:us-west-1", "aws:us-west-2"]
ASKED = {"keep_validators": True, "replicates": 1, "headroom": "0%"}


def busy_cores(**sections: object) -> Scenario:
    """Return a scenario whose transactions keep 1.3 cores busy, and consensus needs another."""
    transactions = {"arrivals": {"kind": "poisson", "rate": "80 /s"}}
    settings = {
        "duration": "40 s",
        "validators": {"count": 4, "placement": REGIONS},
        "consensus": {"timer_base": "300 ms", "min_block_interval": "150 ms"},
        "quorum": {"adaptive": False},
        "agents": {
            "count": 100,
            "placement": REGIONS,
            "workload": {"transactions": transactions},
            "failover": {"detection": "200 ms", "jitter": "100 ms", "timeout": "200 ms"},
            "retries": {"timeout": "200 ms"},
        },
        "expect": [{"safety": "held"}],
        "waive": [],
    }
    return simple_scenario(settings | sections)
