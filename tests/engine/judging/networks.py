"""Small networks of known capacity, and long runs that say from raw counts whether they serve."""

from __future__ import annotations

import polars as pl

import sim
from sim.engine.probe import Probe
from sim.monitor.verdict import PASSING
from sim.record.migrations.defaults import with_value
from sim.scenario.demand import busiest_times
from tests.engine.worlds import simple_with

REGIONS = ["aws:eu-west-1", "aws:eu-central-1", "aws:eu-north-1", "aws:eu-west-3"]
ONE_REGION = ["aws:us-east-1"]
QUIET = {"workers": 0, "progress": False}
ONE_LOOK = {"further_runs": False}


def poisson(rate):
    return {"arrivals": {"kind": "poisson", "rate": f"{rate:.6f} /s"}}


def clients(rate):
    return {"clients": {"rate": f"{rate} /s", "spacing": "even", "costs": None}}


def crash(ids, at, until=None):
    period = {"at": f"{at} s"} | ({} if until is None else {"until": f"{until} s"})
    return {"faults": [{"kind": "crash", "nodes": {"ids": ids}, **period}]}


def partition(at, until):
    period = {"at": f"{at} s", "until": f"{until} s"}
    return {"faults": [{"kind": "partition", "groups": [{"ids": [0, 1]}], **period}]}


def small(changes=None):
    """Return four validators whose blocks hold 500 transactions per second."""
    settings = {
        "duration": "10 s",
        "validators": {"count": 4, "placement": ONE_REGION},
        "quorum": {"adaptive": False},
        "consensus": {
            "min_block_interval": "200 ms",
            "max_block_transactions": 100,
            "timer_base": "500 ms",
            "timer_max": "1 s",
        },
    }
    for key, value in (changes or {}).items():
        settings = with_value(settings, key, value)
    if "protocol" in settings:
        del settings["quorum"]
    return sim.load_scenario(settings)


def probe(changes):
    return Probe(small(changes)).run()


def unmet(verdict):
    """Return the outcome of each line of a verdict that does not pass."""
    return {name: outcome for name, outcome, _ in verdict.lines if outcome not in PASSING}


def line_of(verdict, name):
    (line,) = (each for each in verdict.lines if each.expectation == name)
    return line


def percent_in(line):
    """Return the share with which the line of a `service` check begins."""
    return float(line.found.partition(" %")[0])


def gateways(changes):
    """Return four gateways with 200 agents, each of which sends a message per second."""
    settings = {
        "duration": "10 s",
        "validators": {"count": 4, "placement": ONE_REGION},
        "consensus": {"timer_base": "1 s", "min_block_interval": "500 ms"},
        "quorum": {"adaptive": False},
        "agents": {"count": 200, "placement": ONE_REGION, "workload": {"messages": poisson(1)}},
        "waive": [],
    }
    return simple_with(settings, changes)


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
        "waive": [],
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
