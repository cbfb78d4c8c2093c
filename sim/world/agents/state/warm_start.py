"""Put the leases and the gateways' caches into their steady state before the first time step.

Both are sampled from closed forms, so the work does not depend on `lease` or `cache_ttl`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.draws import keys_of, scaled_array
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.population import Population, past_sessions, session_tables
from sim.world.agents.settings import Community
from sim.world.agents.state.codes import FOUND, NOT_FOUND
from sim.world.agents.workload import destination_orders, exponent_micro, past_rates
from sim.world.chance import I64, Chance, mix_array

F64: TypeAlias = NDArray[np.float64]
_MOST_RATES = 1 << 22
"""Above this many (gateway, key) pairs, the gateways of a region start with equal caches."""
_HASHED_AT_ONCE = 1 << 14
_LEAST_RATE = 1e-30
"""Stands in for a rate of zero in divisions."""


def warm_up(p: AgentParameters, agents: Population, cache: NDArray[Any], chance: Chance) -> None:
    """Age the leases of `agents`, and fill the empty CACHE_ROWs of all gateways."""
    d = p.directory
    if d.warm_start and d.lease_ns:
        _age_leases(p, agents, chance)
    if d.warm_start and d.cache_slots and d.cache_ttl_ns:
        _fill_caches(p, agents, cache.reshape(-1, d.cache_slots), chance)


def _uniform(key: int, a: I64, b: int) -> F64:
    return (scaled_array(mix_array(key, a, b), 1 << 30) + 0.5) / (1 << 30)


def _age_leases(p: AgentParameters, agents: Population, chance: Chance) -> None:
    """Date each lease from its last renewal. It keeps its uniform age if nothing renews it."""
    lease_ns = p.directory.lease_ns
    rates = past_rates(p, kinds.RENEWAL, lease_ns)
    if p.directory.registered_ppm == PPM:
        rates += past_rates(p, kinds.REGISTRATION, lease_ns)
    waits = -np.log(_uniform(chance.key("agents/warm/leases"), np.arange(p.agents), 0))
    with np.errstate(divide="ignore"):
        age_ns = waits / rates[agents.region]
    if p.sessions is not None:
        # So far the age counts only the time online. The absences since the renewal add to it.
        online = agents.session & 1 == 1
        since, before = past_sessions(p.sessions, keys_of(chance), online)
        session_ns, absence_ns = np.where(
            online, (-since, since - before), (since - before, -since)
        )
        if p.sessions.renew_within_ns:
            age_ns = np.minimum(age_ns, session_ns)
        share = max(1, session_tables(p.sessions).online_ppb) / kinds.PPB
        earlier_ns = np.maximum(age_ns - session_ns, 0) / share
        absence_ns *= ~online | (earlier_ns > 0)
        age_ns = np.minimum(age_ns, session_ns) + absence_ns + earlier_ns
    aged = np.isfinite(age_ns) & (agents.lease_until_ns > 0)
    # The remainder of an exponential age is the exponential truncated to the lease.
    agents.lease_until_ns[aged] = lease_ns - (age_ns[aged] % lease_ns).astype(np.int64)


def _fill_caches(p: AgentParameters, agents: Population, cache: Any, chance: Chance) -> None:
    """Sample the key and the age of each slot's entry; see "The start" in README.md."""
    d = p.directory
    slots = np.empty(p.agents + p.capabilities, np.min_scalar_type(d.cache_slots))
    hashing, draw = keys_of(chance)["cache"], chance.key("agents/warm/caches")
    for low in range(0, len(slots), _HASHED_AT_ONCE):
        part = np.arange(low, min(low + _HASHED_AT_ONCE, len(slots)))
        slots[part] = scaled_array(mix_array(hashing, part), d.cache_slots)
    keys = np.argsort(slots, kind="stable")
    used, starts = np.unique(slots[keys], return_index=True)
    joining = past_rates(p, kinds.REGISTRATION, d.cache_ttl_ns).max()
    unknown_ns = d.cache_ttl_ns / max(1.0, joining * d.cache_ttl_ns)
    for gateways, rates in _request_rates(p, agents, chance):
        ends = rates.take(keys)
        total = np.add.reduceat(ends, starts).clip(min=_LEAST_RATE)
        np.cumsum(ends, out=ends)
        mark = ends[starts] - rates[keys[starts]] + total * _uniform(draw, used, 2 * gateways[0])
        key = keys.take(ends.searchsorted(mark), mode="clip")
        agent = np.minimum(key, p.agents - 1)
        found = (key != agent) | (agents.lease_until_ns[agent] > 0)
        others = (total - rates[key]).clip(min=_LEAST_RATE)
        life_ns = -np.expm1(-others * np.where(found, d.cache_ttl_ns, unknown_ns)) / others
        drawn_ns = _uniform(draw, used, 2 * gateways[0] + 1) * (1 + rates[key] * life_ns) / total
        valid = (drawn_ns < life_ns) & (slots[key] == used)
        rows, at = cache[gateways[0]], used[valid]
        rows["asked_ns"][at] = np.log1p(-(others * drawn_ns)[valid]) / others[valid]
        rows["key"][at], rows["query"][at] = key[valid], -1
        rows["state"][at] = np.where(found[valid], FOUND, NOT_FOUND)
        rows["home"][at] = agents.home[agent[valid]]
        rows["secondary"][at] = agents.secondary[agent[valid]]
        cache.view(np.uint8)[gateways[1:]] = rows.view(np.uint8)


def _request_rates(
    p: AgentParameters, agents: Population, chance: Chance
) -> Iterator[tuple[I64, F64]]:
    """Yield places in `p.gateways`, and how often each of them needs each key, per nanosecond."""
    flows = [t for t in p.traffic if t.kind in (kinds.MESSAGE, kinds.LOOKUP_ID)]
    mates, ranks = destination_orders(chance, p.agents)
    popular = {}
    for exponent in {exponent_micro(flow) for flow in flows} - {0}:
        weights = (ranks.forward(np.arange(p.agents)) + 1.0) ** -(exponent / PPM)
        popular[exponent] = weights / weights.sum()
    gateways = np.array(p.gateways)
    has_communities = any(isinstance(flow.destinations, Community) for flow in flows)
    is_shared = len(gateways) * p.agents > _MOST_RATES and not has_communities
    groups = np.array(p.node_region)[gateways] if is_shared else gateways
    homes = agents.home.copy()
    active = (agents.session & 1 == 1) & (agents.lease_until_ns > 0)
    rates = np.empty(p.agents + p.capabilities)
    for group in np.unique(groups):
        places = np.flatnonzero(groups == group)
        served = np.isin(np.arange(len(p.node_region)), gateways[places]).take(homes)
        senders = np.flatnonzero(served & active)
        region = agents.region[senders]
        counts = np.bincount(region, minlength=len(p.placement)) / len(places)
        rates[:] = 0
        searches = past_rates(p, kinds.LOOKUP_CAPABILITY, p.directory.cache_ttl_ns)
        rates[p.agents :] = (counts * searches).sum() / p.capabilities
        for flow in flows:
            each, to = past_rates(p, flow.kind, p.directory.cache_ttl_ns), flow.destinations
            local = counts * each * to.locality_ppm / PPM
            asked = np.repeat(local / np.maximum(p.placement, 1), p.placement)
            far = 1 - to.locality_ppm / PPM
            if isinstance(to, Community):
                community = mates.forward(np.arange(p.agents)) // to.members
                sizes = np.bincount(community)
                sent = np.bincount(community[senders], each[region], len(sizes))
                asked += (far * to.inside_ppm / PPM * sent / sizes)[community]
                far *= 1 - to.inside_ppm / PPM
            asked += far * (counts * each).sum() * popular.get(exponent_micro(flow), 1 / p.agents)
            if flow.kind == kinds.MESSAGE and len(places) == 1:
                asked[served] = 0
            rates[: p.agents] += asked
        yield places, rates
