"""The simulator beside results that are known without it: closed forms, and a fluid model."""

from __future__ import annotations

import polars as pl

from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from tests.paper.theory import components, systems
from tests.paper.theory.rows import validation_table
from tests.world.agents import storms

_COMPARISONS = (
    components.stations,
    systems.gateways,
    components.delays,
    components.races,
    systems.steps,
    systems.clique,
    components.registry,
)


def _theory_rows() -> pl.DataFrame:
    return validation_table(pl.concat(compare() for compare in _COMPARISONS))


def _theory_fingerprint() -> Fingerprint:
    small = (components.stations(400), components.races(10), systems.steps(sizes=(4,)))
    found = fingerprints.by_position(value for frame in small for value in frame["found"])
    return fingerprints.of([each.__name__ for each in _COMPARISONS], runs={"closed forms": found})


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
    Measurement("theory", _theory_rows, _theory_fingerprint, "about 1 CPU-minute"),
    Measurement("retry_storms", _storm_rows, _storm_fingerprint, "about 15 CPU-seconds"),
)
