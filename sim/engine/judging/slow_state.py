"""Calculate the long-run losses of state that changes too slowly for a run to show it.

The stores of offline agents take `store.ttl` to fill, and leases lapse over many lease periods.
"""

from __future__ import annotations

from math import exp, expm1, gamma, inf

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM, SECOND_NS
from sim.scenario import demand
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import online_share
from sim.world.agents.population import session_tables
from sim.world.agents.settings import Agents, Community, Uniform, WeibullSessions

_POINTS = 256
"""The number of ages of an absence, and of ranks of popularity, over which a mean is taken."""
LEASE_PERIODS = 10
"""Lapses are counted over this many leases, since without re-registration they never level off."""


def held_loss(scenario: Scenario) -> float:
    """Return the share of all messages that expire or find a full store in the steady state."""
    agents = scenario.agents
    if agents is None or not isinstance(agents.sessions, WeibullSessions):
        return 0.0
    from scipy.special import gammainc, gammaincc

    sessions, room = agents.sessions, agents.store.messages_per_agent
    # The age of an absence has the same distribution as its remainder.
    quantiles_us = session_tables(sessions).residual[0]
    ages_ns = 1e3 * np.quantile(quantiles_us, (np.arange(_POINTS) + 0.5) / _POINTS)
    ttl_ns = agents.store.ttl_ns or inf
    shape, scale_ns = sessions.off_shape_micro / PPM, sessions.off_scale_ns
    expires = np.exp((ages_ns / scale_ns) ** shape - ((ages_ns + ttl_ns) / scale_ns) ** shape)
    shares, per_s = _receivers(agents, demand.rates(scenario).get("message", 0))
    arrived = np.outer(per_s, np.minimum(ages_ns, ttl_ns)) / SECOND_NS
    is_full = np.ones_like(arrived)
    if room:
        # A store only fills until its first message expires. Then it is an Erlang loss system.
        fewer, at_most = gammaincc(room, arrived), gammaincc(room + 1, arrived)
        kept = np.divide(fewer, at_most, out=room / arrived.clip(min=room), where=at_most > 0)
        is_full = np.where(ages_ns <= ttl_ns, gammainc(room, arrived), 1 - kept)
    return float((1 - online_share(agents)) * (expires + (1 - expires) * (shares @ is_full)).mean())


def _receivers(agents: Agents, per_s: float) -> tuple[NDArray[np.float64], NDArray[np.float64]]:
    """Return, for each band of popularity, its share of the messages and one agent's rate."""
    to = agents.workload.messages.destinations if agents.workload.messages else Uniform()
    exponent = 0 if isinstance(to, Uniform) else to.exponent_micro / PPM
    inside_ppm = to.inside_ppm if isinstance(to, Community) else 0
    skewed = (1 - to.locality_ppm / PPM) * (1 - inside_ppm / PPM)
    edges = np.unique(np.geomspace(1, agents.count + 1, _POINTS).round())
    sizes = np.diff(edges)
    popularity = np.sqrt(edges[:-1] * (edges[1:] - 1)) ** -exponent
    each = skewed * popularity / (popularity @ sizes) + (1 - skewed) / agents.count
    return each * sizes, each * per_s


def lapse_loss(scenario: Scenario) -> float:
    """Return the share of all requests that lapsed leases cause to be refused in the long run.

    A lease lapses if no renewal comes within its period, or if its agent is away for all of it.
    """
    agents = scenario.agents
    if agents is None or not (lease_s := agents.directory.lease_ns / SECOND_NS):
        return 0.0
    rates = demand.rates(scenario)
    online = online_share(agents)
    again = rates.get("registration", 0) / agents.count * (agents.directory.registered_ppm == PPM)
    renewals = (rates.get("renewal", 0) / agents.count + again) / online * lease_s
    # Poisson renewals at r per lease keep it valid for (e^r - 1) / r leases on average.
    lapses = online * (renewals * exp(-renewals) / -expm1(-renewals) if renewals else 1)
    if isinstance(sessions := agents.sessions, WeibullSessions):
        shape, scale = sessions.off_shape_micro / PPM, sessions.off_scale_ns / SECOND_NS / lease_s
        # The gap between two renewals also has a wait online, before and after the absence.
        fatal = 1 - 2 / renewals if renewals > 2 else 1
        absences = (1 - online) / (scale * gamma(1 + 1 / shape))
        lapses += absences * exp(-((fatal / scale) ** shape))
    changes = lapses + again * lease_s
    lapsed = lapses / changes * -expm1(-changes * LEASE_PERIODS) if lapses else 0.0
    # A message needs its receiver's record too.
    of_two = (rates.get("message", 0) + rates.get("lookup_id", 0)) / (sum(rates.values()) or 1)
    return lapsed + of_two * lapsed * (1 - lapsed)
