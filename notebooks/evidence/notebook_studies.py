"""Studies that take too long for a notebook's cell. Each is stored as one row per run."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from itertools import product
from typing import Any

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint, Metrics
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.targets import DOCUMENTED, RECOMMENDED, fingerprint

NETWORK = "baselines/three_continents"
_FULL_SIZE = (10, 50, 100, 150)
_SMALL = (10, 50)
_PROTOCOLS = {
    "creto": (_FULL_SIZE, "30 s"),
    "hotstuff": (_FULL_SIZE, "30 s"),
    "pbft": (_FULL_SIZE, "2 s"),
    "tendermint": (_FULL_SIZE, "3 s"),
    "simplex": (_FULL_SIZE, "12 s"),
    "alpenglow": (_SMALL, "2 s"),
    "autobahn": (_FULL_SIZE, "8 s"),
    "bullshark": (_SMALL, "5 s"),
    "mysticeti": (_SMALL, "3 s"),
}
"""The sizes of each protocol, and a duration in which it commits several times at the largest."""
_LONG_TIMER = {"consensus.timer_base": "10 s"}
"""No view of a fault-free run is to time out, so that the timer plays no part in the ranking."""
_VARIANTS: dict[str, dict[str, Any]] = {
    "10 Gbit/s, no slow start": {
        "network.bandwidth": "10 Gbit/s",
        "network.connections": {"slow_start": None},
    },
    "BLS signatures": {"signatures": {"kind": "bls"}},
}
_VARIED = {"creto": "8 s", "hotstuff": "8 s", "pbft": "2 s"}
_REPLICATES = 3
_PROTOCOL_METRICS = (
    "blocks_committed",
    "timeouts",
    "block_latency_p50_s",
    "messages_per_decision",
    "bytes_per_decision",
    "stalled_since_s",
    "halted_since_s",
    "overloaded_since_s",
    "lower_bounds",
)

_AGENTS = (250_000, 1_000_000, 1_500_000, 2_000_000, 3_000_000, 4_000_000, 6_000_000)
_AGENTS_DURATION = "15 s"
_SLO_PERCENT = 99
_AGENT_METRICS = (
    "transactions_served_in_time_percent",
    "commit_latency_p99_s",
    "delivery_latency_p99_s",
    "lookup_latency_p99_s",
    "lower_bounds",
)

_GOALS = ("halt unslashed", "fork")


def small_runs(protocols: tuple[str, ...]) -> dict[str, Metrics]:
    """Run each protocol with a few validators and a crash."""
    small = sim.load_scenario(NETWORK, {"validators.count": 6})
    troubled = small.with_fault("crash", nodes={"ids": [1]}, at="500 ms").set(duration="3 s")
    return {
        kind: fingerprints.of_run(troubled.set({"protocol": {"kind": kind}})) for kind in protocols
    }


def _protocol_runs(
    kind: str, sizes: tuple[int, ...], duration: str, variant: str, changes: Mapping[str, Any]
) -> pl.DataFrame:
    network = sim.load_scenario(NETWORK, _LONG_TIMER | dict(changes)).without("expect")
    axes = {"protocol.kind": [kind], "validators.count": sizes}
    with tempfile.TemporaryDirectory() as out:
        asked = network.set(duration=duration)
        study = sim.sweep(asked, axes, replicates=_REPLICATES, out=out, workers=0, progress=False)
        runs = study.frame(empty=True).select(*axes, "replicate", *_PROTOCOL_METRICS)
    print(f"{kind}, {variant}: {study.cpu_ns / 1e9:.0f} CPU-s", flush=True)
    return runs.with_columns(variant=pl.lit(variant))


def _protocol_sizes() -> pl.DataFrame:
    """Run the protocols at several sizes, and three of them under other assumptions."""
    frames = [_protocol_runs(kind, *plan, "baseline", {}) for kind, plan in _PROTOCOLS.items()]
    frames += [
        _protocol_runs(kind, _FULL_SIZE[-1:], duration, *variant)
        for variant, (kind, duration) in product(_VARIANTS.items(), _VARIED.items())
    ]
    return pl.concat(frames, how="vertical_relaxed").with_columns(pl.col(pl.Float64).round(4))


def _protocol_fingerprint() -> Fingerprint:
    network = fingerprints.of_settings(sim.load_scenario(NETWORK, _LONG_TIMER))
    plan = _PROTOCOLS, _VARIANTS, _VARIED, _REPLICATES
    return fingerprints.of(network, plan, runs=small_runs(tuple(_PROTOCOLS)))


_STATES = {"met": "carried", "missed": "overloaded"}


def _agents_run(design: str, agents: int) -> pl.DataFrame:
    scenario = sim.load_scenario(design, {"agents.count": agents, "duration": _AGENTS_DURATION})
    with tempfile.TemporaryDirectory() as out:
        run = sim.open_run(sim.run(scenario, out, progress=False).path)
        (load,) = (line for line in run.verdict.lines if line.expectation == "load")
        metrics = run.frame(empty=True).select(_AGENT_METRICS)
    print(f"{design}, {agents:,} agents: {load}; {metrics.row(0)}", flush=True)
    return metrics.with_columns(
        design=pl.lit(design),
        agents=agents,
        load=pl.lit(_STATES.get(load.outcome, "unclear")),
        reason=pl.lit(load.found),
    )


def _agent_counts() -> pl.DataFrame:
    """Add agents to each design until its transactions miss the SLO."""
    frames = []
    for design in (DOCUMENTED, RECOMMENDED):
        for agents in _AGENTS:
            frames.append(run := _agents_run(design, agents))
            if run["transactions_served_in_time_percent"].item() < _SLO_PERCENT:
                break
    return pl.concat(frames, how="vertical_relaxed").with_columns(pl.col(pl.Float64).round(4))


def _quorum_prices() -> pl.DataFrame:
    """Price a halt and a fork of the documented design at each fixed quorum, under two weights."""
    documented = sim.load_scenario(DOCUMENTED)
    by_stake = {"weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"}}
    frames = []
    for weights, changes in (("documented", {}), ("stake-only", by_stake)):
        for level, quorum_ppm in enumerate(documented.quorum.levels_ppm):
            fixed = documented.set(
                changes | {"quorum": {"adaptive": False, "initial_level": level}}
            )
            with tempfile.TemporaryDirectory() as out:
                prices = sim.price_attacks(fixed, _GOALS, seeds=1, out=out, progress=True)
            kept = prices.select("goal", "arithmetic", "stake", "identities", "validators")
            labels = {"weights": pl.lit(weights), "quorum_percent": quorum_ppm // 10_000}
            frames.append(kept.with_columns(pl.col(pl.Float64).round(5), **labels))
    return pl.concat(frames)


MEASUREMENTS = (
    Measurement("protocol_sizes", _protocol_sizes, _protocol_fingerprint, "about 3 CPU-minutes"),
    Measurement("agent_counts", _agent_counts, fingerprint, "about 3 CPU-minutes"),
    Measurement("quorum_prices", _quorum_prices, fingerprint, "about 20 CPU-seconds"),
)
