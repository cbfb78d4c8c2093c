"""All measurements. Each module lists its own."""

from __future__ import annotations

from notebooks.evidence import (
    ablation,
    bft_smart,
    bug_searches,
    command_times,
    deployments,
    dht,
    findings,
    headroom,
    hunt,
    incidents,
    leader_rates,
    limit_sizes,
    notebooks,
    real_systems,
    service_attacks,
    speed,
    targets,
    theory,
)

_MODULES = (
    findings,
    hunt,
    leader_rates,
    speed,
    command_times,
    targets,
    ablation,
    service_attacks,
    headroom,
    limit_sizes,
    theory,
    dht,
    real_systems,
    bft_smart,
    deployments,
    incidents,
    bug_searches,
    # The notebooks show the other measurements, so they are renewed last.
    notebooks,
)
MEASUREMENTS = {each.name: each for module in _MODULES for each in module.MEASUREMENTS}
