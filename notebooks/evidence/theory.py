"""The simulator beside results that are known without it: closed forms, and a fluid model."""

from __future__ import annotations

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.notebook_data import keep_growth
from sim.experiments.validation import components, systems
from tests.world.agents import storms

_TOPICS = ("queues", "delays", "races", "protocols", "shortfalls", "registry")
"""The topic "attacks" is left out, because the measurement `growth` covers it."""


def _theory_rows() -> pl.DataFrame:
    return sim.experiments.validation_table(sim.experiments.measure_validation(_TOPICS))


def _theory_fingerprint() -> Fingerprint:
    small = (components.stations(400), components.races(10), systems.steps(sizes=(4,)))
    found = fingerprints.by_position(value for frame in small for value in frame["found"])
    return fingerprints.of(_TOPICS, runs={"closed forms": found})


def _growth_rows() -> pl.DataFrame:
    return sim.experiments.validation_table(keep_growth())


def _growth_fingerprint() -> Fingerprint:
    short = {
        attack: {"growth": systems.growth(attack, byzantine=2, blocks=40)[0]}
        for attack in systems.BAMBOO
    }
    return fingerprints.of(systems.GROWTH_BLOCKS, systems.BAMBOO, runs=short)


def _storm_rows() -> pl.DataFrame:
    rows = []
    for name, policy in storms.POLICIES.items():
        fluid = storms.fluid_tipping_load(policy)
        simulated = storms.simulated_tipping_load(policy, fluid)
        loads = {"simulated": round(simulated, 3), "fluid": round(fluid, 3)}
        rows.append({"policy": name, **policy._asdict(), **loads})
    return pl.DataFrame(rows)


def _storm_fingerprint() -> Fingerprint:
    policies = [*map(tuple, storms.POLICIES.values())]
    queues = storms.queues(storms.POLICIES["budget"], load=0.6, end_s=20)
    storm = {"longest queue": max(queues.values()), "sum of queues": sum(queues.values())}
    return fingerprints.of(policies, runs={"budget": storm})


MEASUREMENTS = (
    Measurement("theory", _theory_rows, _theory_fingerprint, "about 30 CPU-seconds"),
    Measurement("growth", _growth_rows, _growth_fingerprint, "about 20 CPU-minutes"),
    Measurement("retry_storms", _storm_rows, _storm_fingerprint, "about 15 CPU-seconds"),
)
