"""Cheap proxies for long measurements: their inputs, and the metrics of scaled-down runs.

A fingerprint does not detect a performance regression, or a change that only larger runs reach.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import cache
from typing import NamedTuple, TypeAlias

import sim
from sim.engine.probe import Probe
from sim.scenario.model import Scenario
from sim.world.cloud.machines import Disk
from sim.world.cloud.settings import DiskBackups

Metrics: TypeAlias = Mapping[str, float | None]
TOLERANCE = 0.005
"""The relative change that is ignored. Rounding to three significant digits can hide as much."""
_METRICS = (
    "blocks_committed",
    "block_latency_p50_ns",
    "longest_commit_gap_ns",
    "timeouts",
    "consensus_bytes",
    "transactions_committed",
    "commit_latency_p50_ns",
    "messages_delivered",
    "delivery_latency_p50_ns",
    "lookup_latency_p50_ns",
    "lookup_latency_p99_ns",
)
_SMALL_WITH_FAULTS = {
    "duration": "8 s",
    "validators.count": 7,
    "agents.count": 300,
    "consensus.timer_base": "600 ms",
    "consensus.epoch_blocks": 8,
    # Sampled leaders depend on block hashes, so one nanosecond would change the whole schedule.
    "consensus.leader": "reshuffled",
    "faults": [{"kind": "crash", "nodes": {"ids": [1]}, "at": "1 s", "until": "4 s"}],
    "adversaries": [{"kind": "equivocate", "nodes": {"ids": [5]}, "start": "2 s"}],
    "operations": [],
    "expect": [],
}
_FEW_REGIONS = {
    "validators.placement": ["aws:us-gov-west-1", "aws:us-gov-east-1", "aws:eu-central-1"]
}


class Fingerprint(NamedTuple):
    """A digest of a measurement's inputs, and the metrics of each of its small runs."""

    inputs: str
    runs: Mapping[str, Metrics]


def of(*inputs: object, runs: Mapping[str, Metrics]) -> Fingerprint:
    """Build a fingerprint. The inputs must have a stable `repr`."""
    return Fingerprint(hashlib.sha256(repr(inputs).encode()).hexdigest()[:12], runs)


def drift(stored: Metrics, current: Metrics) -> list[str]:
    """Describe each stored metric that has moved beyond the tolerance. New metrics are ignored."""
    return [
        f"{name} was {value}, and is now {current.get(name)}"
        for name, value in stored.items()
        if not _is_close(value, current.get(name))
    ]


def _is_close(a: float | None, b: float | None) -> bool:
    return a is b if a is None or b is None else math.isclose(a, b, rel_tol=TOLERANCE)


def by_position(values: Iterable[float]) -> Metrics:
    """Name values by their position."""
    return {f"case {number}": value for number, value in enumerate(values)}


def of_settings(scenario: Scenario, *, shows_cost: bool = False) -> str:
    """Return the digest of a scenario's settings, which a new title or question does not change.

    Retention that outlasts a run changes only its cost, so it counts only with `shows_cost`.
    """
    kept = scenario if shows_cost else _with_default_retention(scenario)
    return kept.set(title="Any", question="Any?").digest


def _with_default_retention(scenario: Scenario) -> Scenario:
    disk, clouds = scenario.validators.disk, scenario.clouds
    # A disk of a stated size can be too small for its retention, which fails a verdict.
    if disk and not disk.size_bytes and (disk.retention_ns or 0) >= scenario.duration_ns:
        disk = replace(disk, retention_ns=None)
    if clouds:
        backups = replace(clouds.backups, keep_ns=DiskBackups().keep_ns)
        clouds = replace(clouds, backups=backups, history=None)
    validators = replace(scenario.validators, disk=None if disk == Disk() else disk)
    return replace(scenario, validators=validators, clouds=clouds)


def of_run(scenario: Scenario) -> Metrics:
    """Run a small scenario, and return its headline metrics."""
    return headline(Probe(scenario).run().metrics)


def headline(metrics: Metrics) -> Metrics:
    """Select the metrics that published figures rest on, if they have a value."""
    return {name: int(value) for name in _METRICS if (value := metrics[name]) is not None}


def of_designs(*names: str) -> dict[str, Metrics]:
    """Run shipped networks of agents, scaled down and with a crash and an attack."""
    return {name: _of_design(name) for name in names}


@cache
def _of_design(name: str) -> Metrics:
    design = sim.load_scenario(name)
    # Personal data is kept in named regions, each of which needs a validator.
    regions = _FEW_REGIONS if design.compliance is None else {}
    # Hash chains allow no rotation, but their leaders do not depend on block hashes either.
    leader = (
        {"consensus.leader": "weighted"} if design.consensus.leader_seed == "hash_chain" else {}
    )
    small = design.set(_SMALL_WITH_FAULTS | regions | leader)
    if small.consensus.leader_seed not in ("vrf", "hash_chain"):
        # The substitutes for failed leaders would depend on block hashes too.
        small = small.set({"consensus.leader_reputation": None})
    return of_run(small)
