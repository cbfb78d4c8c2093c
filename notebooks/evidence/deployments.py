"""Latencies that others have published for real deployments, beside their simulation."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from statistics import fmean
from typing import Any

import polars as pl

import sim
from notebooks.evidence import fingerprints, published
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.published import FOLDER, PublishedDeployment
from sim.scenario.model import Scenario

TOLERANCE = 0.25

_CRASH = {"faults": [{"kind": "crash", "nodes": {"ids": [3]}, "at": "2 s"}]}


def latencies(*names: str) -> pl.DataFrame:
    """Simulate some deployments, or all, and return one row for each published latency."""
    chosen = [each for each in published.deployments() if each.name in names or not names]
    return pl.DataFrame(row for each in chosen for row in _compared(each))


def _compared(deployment: PublishedDeployment) -> Iterator[dict[str, Any]]:
    scenarios = deployment.scenarios()
    runs = [published.measure(each) for each in scenarios]
    bare_runs = [published.measure(deployment.bare(each)) for each in scenarios]
    for latency, real in deployment.ms.items():
        simulated = [run[latency] for run in runs]
        # The authors' way of counting is one of the details that the bare protocol lacks.
        plain = latency if latency == "interval" else f"plain {latency}"
        bare_ms = fmean(run[plain] for run in bare_runs)
        ratio = fmean(simulated) / fmean(real)
        yield {
            "deployment": deployment.name,
            "latency": latency,
            "published_ms": round(fmean(real)),
            "published_least_ms": min(real),
            "published_most_ms": max(real),
            "bare_ms": round(bare_ms),
            "simulated_ms": round(fmean(simulated)),
            "simulated_least_ms": round(min(simulated)),
            "simulated_most_ms": round(max(simulated)),
            "ratio": round(ratio, 3),
            "is_within": abs(ratio - 1) <= TOLERANCE,
            "is_bare_within": abs(bare_ms / fmean(real) - 1) <= TOLERANCE,
            "tolerance": TOLERANCE,
        }


def _small(system: str) -> Scenario:
    small = {"validators.count": 4, "duration": "4 s", "expect": []}
    if system == "cometbft":
        small["consensus.dissemination.fanout"] = 2
    return sim.load_scenario(FOLDER / f"{system}.yaml").set(small)


def _latencies_fingerprint() -> Fingerprint:
    deployments = published.deployments()
    systems = dict.fromkeys(each.system for each in deployments)
    settings = [fingerprints.of_settings(sim.load_scenario(FOLDER / f"{s}.yaml")) for s in systems]
    runs = {system: fingerprints.of_run(_small(system).set(_CRASH)) for system in systems}
    runs["as published"] = published.measure(_small("two_chain"))
    return fingerprints.of([*map(asdict, deployments)], settings, runs=runs)


MEASUREMENTS = (Measurement("published", latencies, _latencies_fingerprint, "about 2 CPU-minutes"),)
