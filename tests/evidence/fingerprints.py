"""Cheap stand-ins for long measurements: the digests of small runs of the same things.

A fingerprint notices a change in what those runs do. It does not notice that the same work has
become slower, or a change that only larger runs reach.
"""

from __future__ import annotations

import hashlib
from functools import cache

import sim
from sim.engine.probe import Probe
from sim.scenario.model import Scenario

_TABLES = ("blocks", "latency", "traffic")
"""Only these count, so that a new table or metric does not make every figure stale."""
_SMALL_AND_TROUBLED = {
    "duration": "8 s",
    "validators.count": 7,
    "agents.count": 300,
    "consensus.timer_base": "600 ms",
    "consensus.epoch_blocks": 8,
    "faults": [{"kind": "crash", "nodes": {"ids": [1]}, "at": "1 s", "until": "4 s"}],
    "adversaries": [{"kind": "equivocate", "nodes": {"ids": [5]}, "start": "2 s"}],
    "operations": [],
    "expect": [],
}
_FEW_REGIONS = {
    "validators.placement": ["aws:us-gov-west-1", "aws:us-gov-east-1", "aws:eu-central-1"]
}


def of_parts(*parts: object) -> str:
    """Return a short digest of texts, integers and collections of them in a fixed order."""
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:12]


def of_settings(scenario: Scenario) -> str:
    """Return the digest of a scenario's settings, which a new title or question does not change."""
    return scenario.set(title="Any", question="Any?").digest


def of_run(scenario: Scenario) -> str:
    """Run a small scenario, and return a digest of its blocks, latencies and traffic."""
    tables = Probe(scenario).run().table_digests
    return of_parts(*(tables[name].digest for name in _TABLES if name in tables))


@cache
def of_design(name: str) -> str:
    """Return the digest of a shipped network of agents, made small, with a crash and an attack."""
    design = sim.load_scenario(name)
    # Personal data is kept in named regions, each of which needs a validator.
    regions = _FEW_REGIONS if design.compliance is None else {}
    return of_run(design.set(_SMALL_AND_TROUBLED | regions))
