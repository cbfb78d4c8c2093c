"""Computes the mean load that a scenario's agents will offer, for `check` and for warnings.

These values are estimates for people, and no result of a run depends on them.
"""

from __future__ import annotations

import math

from sim.inputs.load import LoadTable
from sim.scenario.geography import region_at
from sim.scenario.model import Scenario
from sim.scenario.spikes import run_factor
from sim.world.agents.settings import Agents, Bursts, ClosedLoop, Diurnal, Poisson, WeibullSessions
from sim.world.load_tables import read_load

_NANO = 1e9
_MICRO = 1e6


def online_share(agents: Agents) -> float:
    """Return the share of the agents that are online in equilibrium.

    It is the mean session divided by the sum of the mean session and the mean absence. The mean of
    a Weibull distribution is scale x gamma(1 + 1 / shape).
    """
    sessions = agents.sessions
    if not isinstance(sessions, WeibullSessions):
        return 1.0
    on = sessions.on_scale_ns * math.gamma(1 + _MICRO / sessions.on_shape_micro)
    off = sessions.off_scale_ns * math.gamma(1 + _MICRO / sessions.off_shape_micro)
    return on / (on + off)


def mean_rate_per_s(
    arrivals: Poisson | Bursts | Diurnal | LoadTable | ClosedLoop, scenario: Scenario
) -> float:
    """Return the mean rate of an online agent over a run; for a closed loop, its upper bound."""
    if isinstance(arrivals, ClosedLoop):
        return arrivals.share_ppm / _MICRO / (arrivals.think_ns / _NANO)
    if isinstance(arrivals, LoadTable):
        assert scenario.agents is not None
        return read_load(arrivals).mean_nhz(0, scenario.duration_ns) / _NANO / scenario.agents.count
    rate = arrivals.rate_nhz / _NANO
    if isinstance(arrivals, Bursts):
        burst = arrivals.burst_ns
        calm = arrivals.calm_ns
        return (rate * calm + arrivals.burst_rate_nhz / _NANO * burst) / (calm + burst)
    if isinstance(arrivals, Diurnal):
        return rate * (1 + arrivals.amplitude_ppm / _MICRO * _mean_swing(arrivals, scenario))
    return rate


def longitude_udeg(scenario: Scenario, region: str) -> int:
    """Return the longitude of a region in microdegrees east, or 0 if it has no coordinates."""
    place = region_at(scenario.network, region)
    return place.longitude_udeg if place else 0


def _mean_swing(arrivals: Diurnal, scenario: Scenario) -> float:
    """Return the mean of the daily cosine, over the run and all agents."""
    assert scenario.agents is not None
    placement = scenario.agents.placement
    count = scenario.agents.count
    turn = 2 * math.pi / arrivals.period_ns
    total = 0.0
    for region, agents in zip(placement.regions, placement.counts(count), strict=True):
        east = longitude_udeg(scenario, region) / _MICRO if arrivals.clock else 0
        start = math.radians(east) - turn * arrivals.peak_ns
        total += agents * (math.sin(start + turn * scenario.duration_ns) - math.sin(start))
    return total / (count * turn * scenario.duration_ns)


def offered_requests(scenario: Scenario) -> dict[str, int]:
    """Return the mean number of messages and of transactions that agents offer in a run.

    The numbers include the scenario's spikes.
    """
    agents = scenario.agents
    if agents is None:
        return {}
    online = agents.count * online_share(agents) * scenario.duration_ns / _NANO
    flows = {"message": agents.workload.messages, "transaction": agents.workload.transactions}
    return {
        f"{kind}s": round(
            online * mean_rate_per_s(flow.arrivals, scenario) * run_factor(scenario, kind)
        )
        for kind, flow in flows.items()
        if flow is not None
    }
