"""Find the expectations that a run meets only because it is too short to reach a steady state.

A run begins with empty offline queues and with every lease valid. This module estimates how far
each metric will move once the queues have filled and leases have lapsed. The estimates err on the
high side, and an expectation stands only if it has room for them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from math import ceil, exp, inf
from typing import NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM, SECOND_NS
from sim.scenario import demand
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import online_share
from sim.scenario.sections.checks import (
    HONEST,
    MEANS,
    CountCheck,
    DurationCheck,
    MetricCheck,
    bounds,
    percentile_of,
    subject,
    traits_of,
)
from sim.settings.quantities import DURATION
from sim.world.agents.kinds import GROUPS
from sim.world.agents.population import session_tables
from sim.world.agents.settings import Agents, Community, Uniform, WeibullSessions

Measure: TypeAlias = Callable[[MetricCheck], int | None]
"""Returns the value that a run has for the metric and the region of a check."""
_SETTLING = 10
"""A run lasts long enough after this many holding times or leases. Its start is then a tenth."""
_LONG_ABSENCE = 0.99
"""If messages do not expire sooner, the holding time is this quantile of the absences."""
_RANK_GROUPS = 200
IN_TIME = (
    "served_in_time",
    "messages_served_in_time",
    "agent_availability",
    "worst_region_availability",
)
_LEASES = "leases"
_OF_LEASES = (
    *(f"{group}_refused{share}" for group in GROUPS for share in ("", "_share")),
    *("messages_dropped", "delivery_share", "commit_share"),
)


class _Drift(NamedTuple):
    """A state that has not settled, and the share of requests by which each metric may worsen."""

    what: str
    needed_ns: float
    shares: dict[str, float]

    def __str__(self) -> str:
        unit_ns = 60 * SECOND_NS if self.needed_ns > 120 * SECOND_NS else SECOND_NS
        needed = DURATION.format(ceil(self.needed_ns / unit_ns) * unit_ns)
        return f"{self.what} need a run of {needed} to reach a steady state"


def why_unsettled(scenario: Scenario, ended_ns: int, check: MetricCheck, measure: Measure) -> str:
    """Return why a longer run may miss an expectation that this one meets, or an empty string."""
    for drift, share in _drifts(scenario, ended_ns, check):
        # A count that grows already is bounded for this run's length, and not for a lease's.
        if drift.what == _LEASES and isinstance(check, CountCheck) and measure(check):
            continue
        if not _has_room(check, share, measure):
            return str(drift)
    return ""


def unsettled_warnings(scenario: Scenario) -> Iterator[str]:
    """Yield a warning for each bound on a latency that no run of the scenario's length can meet."""
    for check in scenario.expect:
        if isinstance(check, DurationCheck) and (found := percentile_of(check.metric)):
            for drift, share in _drifts(scenario, scenario.duration_ns, check):
                if found[1] > PPM * (1 - share):
                    yield f"{subject(check)} cannot be tested: {drift}"


def _drifts(
    scenario: Scenario, ended_ns: int, check: MetricCheck
) -> Iterator[tuple[_Drift, float]]:
    """Yield what has not settled and may move a check's metric, with the share that it moves."""
    if (agents := scenario.agents) is None:
        return
    found = percentile_of(check.metric)
    metric = (found[0] if found else MEANS.get(check.metric, check.metric)).removeprefix(HONEST)
    at_most = bounds(check)[1]
    held = _offline_queues(scenario, agents, ended_ns, inf if at_most is None else at_most)
    for drift in filter(None, (held, _leases(scenario, agents))):
        if ended_ns < drift.needed_ns and (share := drift.shares.get(metric)):
            yield drift, share


def _has_room(check: MetricCheck, share: float, measure: Measure) -> bool:
    """Return whether a check is still met if a further `share` of the requests fares badly."""
    at_least, at_most = bounds(check)
    traits = traits_of(check.metric)
    if traits.is_achieved:
        return at_least is None or (measure(check) or 0) - round(share * PPM) >= at_least
    if at_most is None:
        return True
    if check.metric in MEANS:
        return False  # Any share of unbounded waits can raise a mean above its bound.
    if found := percentile_of(check.metric):
        if found[1] > PPM * (1 - share):
            return False
        higher = f"{found[0]}_p{min(PPM, ceil(found[1] / (1 - share))) / 1e4:g}"
        return (measure(replace(check, metric=higher)) or 0) <= at_most
    whole = PPM
    if isinstance(check, CountCheck):
        groups = [traits.subject] if traits.subject in GROUPS else GROUPS
        whole = sum(measure(replace(check, metric=f"{each}_offered")) or 0 for each in groups)
    return (measure(check) or 0) + round(share * whole) <= at_most


def _absences_ns(agents: Agents) -> NDArray[np.float64]:
    """Return evenly spaced quantiles of the time until an offline agent returns."""
    if not isinstance(agents.sessions, WeibullSessions):
        return np.zeros(1)
    edges_us = session_tables(agents.sessions).residual[0]
    return np.asarray(1e3 * (edges_us[:-1] + edges_us[1:]) / 2)


def _offline_queues(
    scenario: Scenario, agents: Agents, ended_ns: int, latency_ns: float
) -> _Drift | None:
    """Estimate what a run misses of the messages that are held, such as those above a latency."""
    away = 1 - online_share(agents)
    if not away or agents.workload.messages is None or not agents.store.messages_per_agent:
        return None
    absences_ns = _absences_ns(agents)
    ttl_ns = agents.store.ttl_ns or inf
    holding_ns = min(ttl_ns, float(np.quantile(absences_ns, _LONG_ABSENCE)))
    held_ns = np.minimum(absences_ns, ttl_ns)
    # A message that is held for half of the run is still held at its end half of the time.
    unseen = away * np.minimum(1, held_ns / ended_ns) / len(absences_ns)
    returns = absences_ns <= ttl_ns
    deliverable = 1 - away * (1 - returns.mean())
    overflow = _overflowing_share(scenario, agents, holding_ns)
    expired = unseen[~returns].sum()
    still_held = away * np.maximum(0, held_ns / ended_ns - 1)
    shares = {
        "delivery_latency": unseen[returns & (absences_ns > latency_ns)].sum() / deliverable,
        **dict.fromkeys(IN_TIME, overflow * unseen[returns].sum() / deliverable),
        **dict.fromkeys(("messages_refused", "messages_refused_share"), overflow * unseen.sum()),
        "messages_expired": expired,
        "messages_dropped": expired + overflow * unseen.sum(),
        "messages_held": still_held.mean(),
        "messages_expiring": (still_held * ~returns).mean(),
    }
    return _Drift("the queues of offline agents", _SETTLING * holding_ns, shares)


def _overflowing_share(scenario: Scenario, agents: Agents, holding_ns: float) -> float:
    """Return the share of messages whose receiver gets more in a holding time than is stored."""
    from scipy.special import gammainc

    assert agents.workload.messages is not None
    to = agents.workload.messages.destinations
    exponent = 0 if isinstance(to, Uniform) else to.exponent_micro / PPM
    inside_ppm = to.inside_ppm if isinstance(to, Community) else 0
    skewed = (1 - to.locality_ppm / PPM) * (1 - inside_ppm / PPM)
    edges = np.unique(np.geomspace(1, agents.count + 1, _RANK_GROUPS).round())
    sizes = np.diff(edges)
    popularity = np.sqrt(edges[:-1] * (edges[1:] - 1)) ** -exponent
    each = skewed * popularity / (popularity @ sizes) + (1 - skewed) / agents.count
    arriving = each * demand.rates(scenario)["message"] * holding_ns / SECOND_NS
    return float((each * sizes) @ gammainc(agents.store.messages_per_agent, arriving))


def _leases(scenario: Scenario, agents: Agents) -> _Drift | None:
    """Estimate the requests whose sender or receiver will have let its lease lapse.

    Some miss the rest of their first lease, offline or by chance, and others a whole later one.
    """
    if not (lease_ns := agents.directory.lease_ns):
        return None
    renewals = demand.rates(scenario).get("renewal", 0) / agents.count * lease_ns / SECOND_NS
    lapsed = (1 - online_share(agents)) * np.minimum(1, _absences_ns(agents) / lease_ns).mean()
    lapsed += 1 / max(1, renewals) + _SETTLING * renewals * exp(-renewals)
    share = 1 - max(0, 1 - lapsed) ** 2
    return _Drift(_LEASES, _SETTLING * lease_ns, dict.fromkeys(_OF_LEASES, share))
