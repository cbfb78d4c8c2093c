"""Small networks in four regions, and long runs that say from raw counts whether they serve."""

from __future__ import annotations

import polars as pl

import sim
from sim.engine.probe import Probe
from sim.scenario.demand import busiest_times
from tests.engine.worlds import simple_with

REGIONS = ["aws:eu-west-1", "aws:eu-central-1", "aws:eu-north-1", "aws:eu-west-3"]
QUIET = {"workers": 0, "progress": False}


def poisson(rate):
    return {"arrivals": {"kind": "poisson", "rate": f"{rate:.6f} /s"}}


def four_regions(changes=None):
    """Return eight validators whose chain survives a region, and agents that can fail over."""
    settings = {
        "duration": "10 s",
        "validators": {"count": 8, "placement": REGIONS},
        "quorum": {"adaptive": False},
        "consensus": {
            "timer_base": "1 s",
            "min_block_interval": "500 ms",
            "timer_backoff": 1.1,
            "leader_reputation": {},
        },
        "agents": {
            "count": 800,
            "placement": REGIONS,
            "workload": {"messages": poisson(0.2)},
            "failover": {},
            "directory": {"replicas": 3},
        },
        "expect": [{"safety": "held"}],
    }
    return simple_with(settings, changes or {})


def long_loss(scenario, region, seconds=180):
    """Lose a region at the peak of the load, and return the tables of the run's last third."""
    peak = busiest_times(scenario)[0].scenario
    outage = {"kind": "region_outage", "regions": [region], "at": "3 s"}
    changes = {"duration": f"{seconds} s", "faults": [outage], "expect": [{"safety": "held"}]}
    tables = Probe(sim.load_scenario(peak, changes | {"seed": scenario.seed + 77})).run().tables
    return lambda name: tables(name).filter(pl.col("second") >= seconds * 2 // 3).collect()


def served_share(late):
    """Return the requests that were delivered in some tables, as a share of those offered."""
    traffic = late("traffic").filter(lane="agents")
    offered, delivered = (
        traffic.filter(outcome=outcome)["messages"].sum() for outcome in ("offered", "delivered")
    )
    return delivered / offered
