"""The agents' attributes (region, gateways, session, lease) and how they are drawn at the start.

There is one row per agent. Rows are ordered by region, and within a region by home gateway.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents.draws import (
    scaled,
    scaled_array,
    weibull_mean_ns,
    weibull_residual_table,
    weibull_table,
)
from sim.world.agents.kinds import NEVER
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.settings import WeibullSessions
from sim.world.chance import I64, U64, interpolate_array, mix, mix_array
from sim.world.kernels.shared import aligned_rows, line_dtype
from sim.world.network.regions import split_site
from sim.world.network.tables import NetworkTables

ALWAYS_NS = 1 << 61
"""The time of the next session change of an agent that is always online."""
FIRST_TOGGLE = 2
"""The first session draw. Draws 0 and 1 give the initial state and its remaining time."""
LOTS = 1 << 30
"""Each possible secondary of an agent that moves draws a lot below this, and the lowest wins."""
_DRAWN_AT_ONCE = 1 << 14
"""The number of agents drawn at a time. Temporaries of this size fit the CPU cache, which is
several times faster than allocating them for all agents."""


AGENT_ROW = np.dtype(
    [
        ("session", np.int64),
        ("stored_head", np.int32),
        ("stored", np.int32),
        ("ident", np.uint64),
        ("lease_until_ns", np.int64),
        ("toggles", np.int32),
        ("sequence", np.int32),
        ("capability", np.uint16),
        ("wronged", np.int32),
    ],
    align=True,
)
"""The attributes of an agent that few messages need, with the most frequently used ones first.

`wronged` says since when the agent is wronged, or is 0; see `kernels.blame`.
"""

CONTACT_ROW = line_dtype(
    ("home", np.uint16),
    ("secondary", np.uint16),
    ("access", np.uint8),
    ("region", np.uint8),
    ("marks", np.uint8),
    ("known", np.uint8),
    itemsize=8,
)
"""The attributes that every message needs of its sender and its receiver.

They are accessed at random, and with a million agents a cache miss costs as much as a whole stage,
so eight agents share a cache line. `known` summarises the marks for a receiver that has a lease:
its access class if it is online, and AWAY if it is offline. Otherwise it is UNKNOWN.
"""
UNKNOWN = 254
AWAY = 255

# Marks are flags that summarise an agent's row until the next scan of all agents (the horizon).
ONLINE = 1
"""The agent is online. This is valid only without UNSURE."""
UNSURE = 2
"""The session changes before the horizon, so the agent's row must be read."""
LEASED = 4
"""The lease lasts beyond the horizon. Without this mark the row must be read."""
WRITTEN = 8
"""Replicas may disagree about the agent. Without this mark, all have the newest version."""


class Population(NamedTuple):
    """The agents' rows, and views of their columns. `session` is next_change_ns << 1 | online."""

    row: NDArray[Any]
    """One AGENT_ROW per agent."""
    contacts: NDArray[Any]
    """One CONTACT_ROW per agent. The marks are refreshed at each horizon."""
    ident: U64
    region: NDArray[np.uint8]
    home: NDArray[np.uint16]
    secondary: NDArray[np.uint16]
    access: NDArray[np.uint8]
    capability: NDArray[np.uint16]
    session: I64
    toggles: NDArray[np.int32]
    """Number of the next session draw."""
    lease_until_ns: I64
    """When the lease ends: 0 if the agent is not registered, NEVER if it does not expire."""
    sequence: NDArray[np.int32]
    """Number of the agent's next closed-loop transaction."""
    stored_head: NDArray[np.int32]
    """The slot of the newest message stored for the agent, or -1."""
    stored: NDArray[np.int32]


class SessionTables(NamedTuple):
    """Quantile tables of durations, indexed by state: 0 for offline, 1 for online."""

    whole: I64
    residual: I64
    online_ppb: int


class Affine(NamedTuple):
    """A keyed permutation of 0 .. modulus - 1: x -> (factor x + offset) mod modulus."""

    factor: int
    inverse: int
    offset: int
    modulus: int

    def forward(self, x: NDArray[Any]) -> I64:
        return np.asarray((x.astype(np.int64) * self.factor + self.offset) % self.modulus)

    def backward(self, y: NDArray[Any]) -> I64:
        moved = (y.astype(np.int64) - self.offset) % self.modulus
        return np.asarray(moved * self.inverse % self.modulus)


def affine(key: int, purpose: int, modulus: int) -> Affine:
    """Return a random permutation of the form x -> (factor * x + offset) mod `modulus`.

    The factor starts at a random value and is increased until it is coprime to `modulus`.
    """
    factor = 1 + mix(key, purpose, 0) % modulus
    while math.gcd(factor, modulus) != 1:
        factor += 1
    factor %= modulus
    inverse = pow(factor, -1, modulus) if modulus > 1 else 0
    return Affine(factor, inverse, mix(key, purpose, 1) % modulus, modulus)


@lru_cache(maxsize=16)
def session_tables(sessions: WeibullSessions) -> SessionTables:
    """Tabulate session lengths and residual lives, and the probability of being online.

    The result is cached, because it is needed several times and takes a tenth of a second.
    """
    on = (sessions.on_shape_micro / PPM, float(sessions.on_scale_ns))
    off = (sessions.off_shape_micro / PPM, float(sessions.off_scale_ns))
    mean_on = weibull_mean_ns(*on)
    mean_off = weibull_mean_ns(*off)
    return SessionTables(
        np.array([weibull_table(*off), weibull_table(*on)], dtype=np.int64),
        np.array([weibull_residual_table(*off), weibull_residual_table(*on)], dtype=np.int64),
        round(1e9 * mean_on / (mean_on + mean_off)),
    )


def draw_population(
    parameters: AgentParameters, network: NetworkTables, keys: dict[str, int]
) -> Population:
    """Draw all agents. The result depends only on the arguments."""
    count = parameters.agents
    row = aligned_rows(AGENT_ROW, count)
    contacts = aligned_rows(CONTACT_ROW, count)
    _assign_gateways(contacts, parameters, network)
    for first in range(0, count, _DRAWN_AT_ONCE):
        end = min(count, first + _DRAWN_AT_ONCE)
        index = np.arange(first, end, dtype=np.int64)
        _draw_attributes(row[first:end], contacts[first:end], index, parameters, keys)
    columns = (
        (contacts if name in (CONTACT_ROW.names or ()) else row)[name]
        for name in Population._fields[2:]
    )
    return Population(row, contacts, *columns)


def _draw_attributes(
    row: NDArray[Any], contacts: NDArray[Any], index: I64, p: AgentParameters, keys: dict[str, int]
) -> None:
    """Fill in the random attributes of the agents in `index`."""
    key = keys["population"]
    lease_ns = p.directory.lease_ns
    shares = np.cumsum([c.share_ppm for c in p.access])
    contacts["access"] = shares.searchsorted(
        scaled_array(mix_array(key, index, 1), PPM), side="right"
    )
    row["ident"] = mix_array(key, index, 0)
    row["capability"] = scaled_array(mix_array(key, index, 2), p.capabilities)
    row["session"] = _draw_initial_sessions(p.sessions, keys["session"], index)
    row["toggles"] = FIRST_TOGGLE
    row["lease_until_ns"] = NEVER
    row["stored_head"] = -1
    if lease_ns:
        row["lease_until_ns"] = 1 + mix_array(key, index, 3) % np.uint64(lease_ns)
    if registered_count(p) < p.agents:
        late = registration_order(p, keys).forward(index) >= registered_count(p)
        row["lease_until_ns"][late] = 0


class Neighbours:
    """The order in which an agent falls back on other gateways.

    The other gateways of its region come first, then those of other regions by distance.
    `median_ns` holds the median delay of each pair of regions.
    """

    def __init__(self, parameters: AgentParameters, median_ns: Sequence[Sequence[int]]) -> None:
        self._zones = parameters.zones
        self._regions = parameters.node_region
        by_region: dict[int, list[int]] = {}
        for gateway in parameters.gateways:
            by_region.setdefault(parameters.node_region[gateway], []).append(gateway)
        regions = range(len(parameters.placement))
        near = [
            sorted(by_region, key=lambda r, here=here: (r != here, median_ns[here][r], r))  # type: ignore[misc]
            for here in regions
        ]
        self.served_by = [order[0] for order in near]
        """For each region, the region whose gateways serve it."""
        self.own = [len(by_region[order[0]]) for order in near]
        self.order = [[g for r in order for g in by_region[r]] for order in near]
        """For each region, all gateways in fallback order. The first `own` serve the region."""
        allowed = parameters.failover_regions
        self.refuges = [
            [by_region[r] for r in order if allowed is None or r in allowed or r == order[0]]
            for order in near
        ]
        """For each region, the gateways to which its agents may fail over, grouped by region."""
        if parameters.failover is not None and parameters.failover.order == "random":
            self.refuges = [[[g for group in groups for g in group]] for groups in self.refuges]
        whole = [split_site(site)[0] for site in parameters.sites] or regions
        self.detour_ns = [
            [
                0 if whole[there] == whole[here] else median_ns[here][there]
                for there in parameters.node_region
            ]
            for here in regions
        ]
        """What a gateway in another region adds to the delay of an access link, by [agent's region,
        gateway]. The link itself covers the way to any zone of the agent's own region."""

    def after(
        self, region: int, gateway: int, left: int, known_down: Sequence[bool], ident: int
    ) -> int:
        """Return the new secondary of the agent `ident`, which moved from `left` to `gateway`.

        It is drawn from the nearest gateways that are not known to be down, or else it is `left`.
        """
        others = (each for each in self.order[region] if each not in (gateway, left))
        nearest = self._nearest(gateway, [each for each in others if not known_down[each]])
        return min(nearest, key=lambda each: scaled(mix(ident, gateway, each), LOTS), default=left)

    def secondaries(self, region: int, home: int) -> list[int]:
        """Return the gateways over which the agents of one home spread their first secondaries."""
        return self._nearest(home, [each for each in self.order[region] if each != home]) or [home]

    def homes(self, region: int, agents: int) -> Iterator[tuple[int, range]]:
        """Yield each gateway that serves a region, with its share of that region's agents."""
        own = self.own[region]
        for place, home in enumerate(self.order[region][:own]):
            yield home, range(-(-place * agents // own), -(-(place + 1) * agents // own))

    def _nearest(self, gateway: int, others: list[int]) -> list[int]:
        """Return the `others` in the region of the first, outside `gateway`'s zone if any are."""
        nearest = [each for each in others if self._regions[each] == self._regions[others[0]]]
        return [each for each in nearest if self._zones[each] != self._zones[gateway]] or nearest


def registration_order(parameters: AgentParameters, keys: dict[str, int]) -> Affine:
    """Permute agents: those that map below `registered_count` start registered."""
    return affine(keys["population"], 4, parameters.agents)


def registered_count(parameters: AgentParameters) -> int:
    return parameters.agents * parameters.directory.registered_ppm // PPM


def _assign_gateways(
    contacts: NDArray[Any], parameters: AgentParameters, network: NetworkTables
) -> None:
    """Spread each region's agents evenly over its gateways, in order.

    The agents of a gateway take its possible secondaries in turn, so that these share its load.
    """
    near = Neighbours(parameters, network.median_ns.tolist())
    first = 0
    for region, agents in enumerate(parameters.placement):
        here = contacts[first : first + agents]
        first = first + agents
        here["region"] = region
        for home, served in near.homes(region, agents):
            own = here[served.start : served.stop]
            others = np.array(near.secondaries(region, home), dtype=np.uint16)
            own["home"] = home
            own["secondary"] = others[np.arange(served.start, served.stop) % len(others)]


def _draw_initial_sessions(sessions: WeibullSessions | None, key: int, index: I64) -> I64:
    """Return each agent's first session or absence, as (its end in ns << 1) | is online."""
    if sessions is None:
        return np.full(len(index), (ALWAYS_NS << 1) | 1, dtype=np.int64)
    tables = session_tables(sessions)
    online = scaled_array(mix_array(key, index, 0), 10**9) < tables.online_ppb
    bits = mix_array(key, index, 1)
    lives = [interpolate_array(table, bits) for table in tables.residual]
    # Only a residual life may be shorter than a time step, since it is part of a session.
    until = np.maximum(np.where(online, lives[1], lives[0]) * 1_000, 1)
    return np.asarray((until << 1) | online, dtype=np.int64)


def past_sessions(
    sessions: WeibullSessions, keys: dict[str, int], online: NDArray[Any]
) -> tuple[I64, I64]:
    """Draw when each agent's initial state began, and when the state before it began.

    Both times are negative. Ages have the same distribution as residual lives (Cox, "Renewal
    Theory", 1962, section 5.2). They are drawn independently of the residual life, so the
    correlation between the two is not modelled.
    """
    tables = session_tables(sessions)
    key = keys["session_past"]
    index = np.arange(len(online), dtype=np.int64)

    def drawn(pair: I64, state: NDArray[Any], number: int) -> I64:
        bits = mix_array(key, index, number)
        off, on = (interpolate_array(table, bits) for table in pair)
        return np.asarray(np.maximum(np.where(state, on, off) * 1_000, 1), dtype=np.int64)

    since = -drawn(tables.residual, online == 1, 0)
    return since, since - drawn(tables.whole, online == 0, 1)
