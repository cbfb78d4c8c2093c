"""Name the key of a scenario that stands in the way where no machine can meet a demand."""

from __future__ import annotations

from sim.scenario.model import Scenario
from sim.search.capacity.resources import upgrade_of
from sim.search.plan.records import Limit

WORKLOAD = "agents.workload"
"""What is left if the largest machines are too small."""
ADAPTIVE_QUORUM = "quorum.adaptive"
PLACEMENT = "validators.placement"
STAKE = "validators.stake"
RETENTION = "validators.disk.retention"
STORE = "agents.store"
RETRIES = "agents.retries"
EDGES = "agents.edge_gateways"
CONNECTIONS = (EDGES, "validators.max_connections")
"""The keys that limit the agents of one validator."""


def setting_of(limit: Limit, scenario: Scenario) -> str:
    """Return the key behind a resource that has no room left."""
    if limit.kind == "fixed" and (doubled := upgrade_of(scenario, limit.station, limit.lane)):
        return doubled.setting
    return {"connections": EDGES, "memory": STORE}.get(limit.kind, WORKLOAD)
