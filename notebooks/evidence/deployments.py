"""Latencies and curves that others have published for real deployments, beside their simulation."""

from __future__ import annotations

from dataclasses import asdict
from functools import partial
from statistics import fmean
from tempfile import TemporaryDirectory

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import IMAGES, Measurement
from sim.experiments import published
from sim.scenario.loading.library import shipped
from sim.scenario.model import Scenario
from sim.search.curve.testbeds import TOLERANCE

FOLDER = shipped() / "published"
_POINTS = FOLDER / "points.csv"
_DRAWN = "batched"
"""The system whose curves the manual shows."""
_COSTS = ("receive", "verify", "delay")
_SOME_COSTS = {"clients.costs": {"receive": "20 us", "verify": "5 us", "delay": "10 ms"}}
_CRASH = {"faults": [{"kind": "crash", "nodes": {"ids": [3]}, "at": "2 s"}]}


def latencies(*names: str) -> pl.DataFrame:
    """Simulate some deployments, or all, and return one row for each published latency."""
    return pl.DataFrame(
        {
            "deployment": row.deployment,
            "latency": row.figure,
            "published_ms": round(fmean(row.runs)),
            "published_least_ms": min(row.runs),
            "published_most_ms": max(row.runs),
            "bare_ms": round(row.steps["before"]),
            "simulated_ms": round(fmean(row.seeds)),
            "simulated_least_ms": round(min(row.seeds)),
            "simulated_most_ms": round(max(row.seeds)),
            "ratio": round(row.ratio, 3),
            "is_within": row.within,
            "is_bare_within": abs(row.steps["before"] / fmean(row.runs) - 1) <= published.TOLERANCE,
            "tolerance": published.TOLERANCE,
        }
        for row in published.compare(published.select(names))
    )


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


def _fit(system: str) -> pl.DataFrame:
    """Fit the costs on the scenario's size, and return every compared value."""
    asked = {"costs": _COSTS, "where": {"system": system}, "replicates": 1, "workers": 0}
    with TemporaryDirectory() as out:
        fit = sim.fit(FOLDER / f"{system}.yaml", _POINTS, out=out, **asked)
    if system == _DRAWN:
        picture = IMAGES / f"fit-{system}.png"
        fit.plot().savefig(picture, dpi=130, facecolor="white", transparent=False)
    is_copy_within = (pl.col("copied") / pl.col("measured") - 1).abs() <= TOLERANCE
    costs = {f"{name}_ns": ns for name, ns in fit.costs_ns.items()}
    return fit.frames()["fit"].with_columns(
        copied_within=is_copy_within, tolerance=TOLERANCE, **costs
    )


def _fit_fingerprint(system: str) -> Fingerprint:
    points = pl.read_csv(_POINTS, infer_schema=False).filter(system=system).rows()
    settings = fingerprints.of_settings(sim.load_scenario(FOLDER / f"{system}.yaml"))
    run = fingerprints.of_run(_small(system).set(_SOME_COSTS | _CRASH))
    return fingerprints.of(_COSTS, points, settings, runs={system: run})


def _fit_measurement(system: str, cost: str) -> Measurement:
    fingerprint = partial(_fit_fingerprint, system)
    return Measurement(f"fit_{system}", partial(_fit, system), fingerprint, cost)


MEASUREMENTS = (
    Measurement("published", latencies, _latencies_fingerprint, "about 2 CPU-minutes"),
    _fit_measurement("batched", "about 1 CPU-minute"),
    _fit_measurement("bullshark", "about 3 CPU-minutes"),
)
