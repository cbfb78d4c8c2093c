"""How far a headline moves when one of our assumptions is replaced by another plausible value.

Only assumptions that no other measurement varies are here. `limits.j2` describes each row.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.targets import DOCUMENTED, RECOMMENDED, SHORT
from sim.analysis.cost.bill import price_usage
from sim.engine.probe import Probe
from sim.protocol.units import PPM
from sim.search.worst.prices.arithmetic import Market
from sim.settings.quantities import AtLeast

_IN_TIME = "transactions_served_in_time_ppm"
_FEW_AGENTS = {"agents.count": 5_000}
_OUTAGE = {"kind": "region_outage", "regions": ["aws:us-gov-east-1"], "at": "2 s"}
_RESTARTS = {"kind": "crash", "nodes": {"ids": [0, 30, 60, 90, 120]}, "at": "1 s", "until": "9 s"}
"""One validator in each region, which the exported disruption budget allows in an upgrade."""


class Variation(NamedTuple):
    """A design, the settings that replace an assumption, and the metric that shows the effect."""

    design: str
    changed: Mapping[str, Any]
    metric: str
    scaled_down: Mapping[str, Any] | None = None
    """Without these settings, the run has full size, and needs no control: the scorecard is one."""


VARIATIONS = {
    # A backlog that grows slowly misses no deadline in a shorter run.
    "execution": Variation(
        RECOMMENDED, {"agents.execution.service": "1 ms", "duration": "60 s"}, _IN_TIME
    ),
    "delay": Variation(
        RECOMMENDED,
        {
            "network.rules": [
                {"kind": "delay", "from": {"providers": ["aws", "az"]}, "amount": "1 ms"}
            ]
        },
        "directory_latency_p99_ns",
        _FEW_AGENTS | {"duration": "5 s"},
    ),
    "restarts": Variation(
        RECOMMENDED,
        {"faults": [_RESTARTS]},
        "directory_latency_p99_ns",
        _FEW_AGENTS | {"duration": "10 s"},
    ),
    "detection": Variation(
        RECOMMENDED,
        {"agents.failover.detection": "30 s"},
        "agent_recovery_time_ns",
        _FEW_AGENTS | {"validators.count": 30, "duration": "90 s", "faults": [_OUTAGE]},
    ),
}
RETENTIONS = {
    "no history": {"clouds.history": None},
    "seven years": {"clouds.history.retention": "2555 d"},
}
_LOW_MINIMUM = {"ledger.min_stake": 1_000}


def _row(limit: str, assumed: float | None, changed: float) -> dict[str, Any]:
    print(limit, assumed, changed, flush=True)
    return {"limit": limit, "assumed": assumed, "changed": changed}


def _metric(variation: Variation, settings: Mapping[str, Any]) -> float:
    size = variation.scaled_down or SHORT
    scenario = sim.load_scenario(variation.design, {**size, **settings})
    value = Probe(scenario).run().metrics[variation.metric]
    if value is None or isinstance(value, AtLeast):
        raise ValueError(f"{variation.metric} is unknown or a lower bound; lengthen {variation}")
    return float(value)


def _runs() -> Iterator[dict[str, Any]]:
    for limit, each in VARIATIONS.items():
        control = _metric(each, {}) if each.scaled_down else None
        yield _row(limit, control, _metric(each, each.changed))


def _bills() -> Iterator[dict[str, Any]]:
    """Price one run of the recommended design again, with other retentions and reservations."""
    scenario = sim.load_scenario(RECOMMENDED, SHORT)
    with tempfile.TemporaryDirectory() as out:
        bill = sim.run(scenario, out, progress=False).cost()
    total_usd = round(bill.total_usd)
    yield _row("reserved", total_usd, round(bill.reserved_usd))
    for limit, changed in RETENTIONS.items():
        yield _row(
            limit, total_usd, round(price_usage(scenario.set(changed), bill.usage).total_usd)
        )


def halting_stakes() -> Iterator[dict[str, Any]]:
    """Calculate the share of the stake that denies the documented design its highest quorum.

    The last row has the lowest quorum instead, as if an attacker could not raise it.
    """
    design = sim.load_scenario(DOCUMENTED)
    at_lowest, *_, at_highest = (1 - level / PPM for level in design.quorum.levels_ppm)
    assumed = Market(design).price(at_highest)
    yield _row("closed", assumed, Market(design, is_open=False).price(at_highest))
    yield _row("low minimum", assumed, Market(design.set(_LOW_MINIMUM)).price(at_highest))
    yield _row("lowest quorum", assumed, Market(design).price(at_lowest))


def _rows() -> pl.DataFrame:
    rows = [*halting_stakes(), *_runs(), *_bills()]
    return pl.DataFrame(rows, {"limit": pl.String, "assumed": pl.Float64, "changed": pl.Float64})


def _fingerprint() -> Fingerprint:
    designs = (DOCUMENTED, RECOMMENDED)
    scenarios = map(sim.load_scenario, designs)
    settings = [fingerprints.of_settings(each, shows_cost=True) for each in scenarios]
    inputs = (settings, VARIATIONS, RETENTIONS, _LOW_MINIMUM)
    return fingerprints.of(*inputs, runs=fingerprints.of_designs(*designs))


MEASUREMENTS = (Measurement("limit_sizes", _rows, _fingerprint, "about 2 CPU-minutes"),)
