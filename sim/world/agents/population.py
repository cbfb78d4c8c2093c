"""The agents as columns: who they are, where they live, whether they are online.

Owns: one row an agent, structure of arrays, and how rows are drawn at the start.
Must not know: messages, stations, slices.

Rows are ordered by region, inside a region by home gateway.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents.draws import weibull_mean_ns, weibull_residual_table, weibull_table
from sim.world.agents.kinds import NEVER
from sim.world.agents.parameters import PlaneParameters
from sim.world.agents.settings import WeibullSessions
from sim.world.chance import I64, U64, interpolate_array, mix, mix_array
from sim.world.kernels.shared import aligned_rows, line_dtype
from sim.world.network.tables import NetworkTables

ALWAYS_NS = 1 << 61
"""Next toggle of an agent that never leaves."""
FIRST_TOGGLE = 2
"""Draws 0 and 1 of an agent's session key gave its state and residual life."""
_DRAWN_AT_ONCE = 1 << 14
"""Agents whose draws fit a processor's cache: fresh memory for all costs several times more."""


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
    ],
    align=True,
)
"""What few messages need of an agent; the most needed first, in the cache line of its start."""

CONTACT_ROW = line_dtype(
    ("home", np.uint16),
    ("secondary", np.uint16),
    ("access", np.uint8),
    ("region", np.uint8),
    ("marks", np.uint8),
    ("known", np.uint8),
    itemsize=8,
)
"""What every message needs of both its ends, at random: eight agents a cache line, for at a million
agents a miss costs as much as a stage. `known`: what its marks say of it as a receiver: the access
class of one who is online and has a lease, AWAY for one who is offline and has one, else
UNKNOWN."""
UNKNOWN, AWAY = 254, 255

ONLINE, UNSURE, LEASED, WRITTEN = 1, 2, 4, 8
"""Marks. UNSURE: the session toggles before the horizon, so only the agent's row knows; else ONLINE
tells. LEASED: the lease lasts beyond the horizon; else only the row knows. WRITTEN: replicas may
differ about the agent; else all have the newest version of its record."""


class Population(NamedTuple):
    """Columns of N agents, views of the rows. `session` is next_toggle_ns << 1 | online."""

    row: NDArray[Any]
    """AGENT_ROW[N]."""
    contacts: NDArray[Any]
    """CONTACT_ROW[N]; marks are set at the horizon."""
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
    """0: not registered; NEVER: no lease to renew."""
    sequence: NDArray[np.int32]
    """Number of the agent's next closed-loop transaction."""
    stored_head: NDArray[np.int32]
    """Newest message stored for the agent, by slot; -1: none."""
    stored: NDArray[np.int32]


class SessionTables(NamedTuple):
    """Duration tables by whether the agent is online: [0] absence, [1] session."""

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
    """Draw a permutation; the factor is the coprime next above a keyed place."""
    factor = 1 + mix(key, purpose, 0) % modulus
    while math.gcd(factor, modulus) != 1:
        factor += 1
    factor %= modulus
    inverse = pow(factor, -1, modulus) if modulus > 1 else 0
    return Affine(factor, inverse, mix(key, purpose, 1) % modulus, modulus)


@lru_cache(maxsize=16)
def session_tables(sessions: WeibullSessions) -> SessionTables:
    """Tabulate lengths and residual lives; the chance of being online is a ratio of means.

    A plane asks several times, and each takes a tenth of a second.
    """
    on = (sessions.on_shape_micro / PPM, float(sessions.on_scale_ns))
    off = (sessions.off_shape_micro / PPM, float(sessions.off_scale_ns))
    mean_on, mean_off = weibull_mean_ns(*on), weibull_mean_ns(*off)
    return SessionTables(
        np.array([weibull_table(*off), weibull_table(*on)], dtype=np.int64),
        np.array([weibull_residual_table(*off), weibull_residual_table(*on)], dtype=np.int64),
        round(1e9 * mean_on / (mean_on + mean_off)),
    )


def draw_population(
    parameters: PlaneParameters, network: NetworkTables, keys: dict[str, int]
) -> Population:
    """Draw all rows. Same parameters and keys, same columns."""
    count = parameters.agents
    row, contacts = aligned_rows(AGENT_ROW, count), aligned_rows(CONTACT_ROW, count)
    _place(contacts, parameters, network)
    for first in range(0, count, _DRAWN_AT_ONCE):
        end = min(count, first + _DRAWN_AT_ONCE)
        index = np.arange(first, end, dtype=np.int64)
        _draw(row[first:end], contacts[first:end], index, parameters, keys)
    columns = (
        (contacts if name in (CONTACT_ROW.names or ()) else row)[name]
        for name in Population._fields[2:]
    )
    return Population(row, contacts, *columns)


def _draw(
    row: NDArray[Any], contacts: NDArray[Any], index: I64, p: PlaneParameters, keys: dict[str, int]
) -> None:
    """Fill in what chance decides about the agents `index`."""
    key, lease_ns = keys["population"], p.directory.lease_ns
    shares = np.cumsum([c.share_ppm for c in p.access])
    contacts["access"] = shares.searchsorted(_below(mix_array(key, index, 1), PPM), side="right")
    row["ident"] = mix_array(key, index, 0)
    row["capability"] = _below(mix_array(key, index, 2), p.capabilities)
    row["session"] = _sessions(p.sessions, keys["session"], index)
    row["toggles"], row["lease_until_ns"], row["stored_head"] = FIRST_TOGGLE, NEVER, -1
    if lease_ns:
        row["lease_until_ns"] = 1 + mix_array(key, index, 3) % np.uint64(lease_ns)
    if registered_count(p) < p.agents:
        late = registration_order(p, keys).forward(index) >= registered_count(p)
        row["lease_until_ns"][late] = 0


class Neighbours:
    """Which gateway an agent falls back on: the others of its region in turn, then nearer regions'.

    `median_ns`: by region pair.
    """

    def __init__(self, parameters: PlaneParameters, median_ns: Sequence[Sequence[int]]) -> None:
        by_region: dict[int, list[int]] = {}
        for gateway in parameters.gateways:
            by_region.setdefault(parameters.node_region[gateway], []).append(gateway)
        regions = range(len(parameters.placement))
        near = [
            sorted(by_region, key=lambda r, here=here: (r != here, median_ns[here][r], r))  # type: ignore[misc]
            for here in regions
        ]
        self.served_by = [order[0] for order in near]
        """By region: the region of its gateways."""
        self.own = [len(by_region[order[0]]) for order in near]
        self.order = [[g for r in order for g in by_region[r]] for order in near]
        """By region: all gateways, the `own` first ones in turn."""

    def after(self, region: int, gateway: int, left: int, known_down: Sequence[bool]) -> int:
        """Return the secondary of an agent that moved to `gateway`; `left` where there is none."""
        order, own = self.order[region], self.own[region]
        place = order.index(gateway)
        turn = order[place + 1 : own] + order[: min(place, own)] + order[own:]
        for other in turn:
            if other not in (gateway, left) and not known_down[other]:
                return other
        return left


def registration_order(parameters: PlaneParameters, keys: dict[str, int]) -> Affine:
    """Permute agents: those that map below `registered_count` start registered."""
    return affine(keys["population"], 4, parameters.agents)


def registered_count(parameters: PlaneParameters) -> int:
    return parameters.agents * parameters.directory.registered_ppm // PPM


def _place(contacts: NDArray[Any], parameters: PlaneParameters, network: NetworkTables) -> None:
    """Spread each region's agents evenly over its gateways, in order.

    The secondary is the next gateway of the region, else one of the nearest other region.
    """
    near, first = Neighbours(parameters, network.median_ns.tolist()), 0
    for region, agents in enumerate(parameters.placement):
        here, first = contacts[first : first + agents], first + agents
        order, own = np.array(near.order[region], dtype=np.uint16), near.own[region]
        served = np.diff(-(-np.arange(own + 1) * agents // own))
        here["region"], here["home"] = region, order[:own].repeat(served)
        if own > 1:
            here["secondary"] = np.roll(order[:own], -1).repeat(served)
        else:
            site = np.array(parameters.node_region)[order]
            other = order[site == site[min(1, len(order) - 1)]]
            here["secondary"] = other[np.arange(agents) % len(other)]


def _sessions(sessions: WeibullSessions | None, key: int, index: I64) -> I64:
    if sessions is None:
        return np.full(len(index), (ALWAYS_NS << 1) | 1, dtype=np.int64)
    tables = session_tables(sessions)
    draw = ((mix_array(key, index, 0) >> np.uint64(32)) * np.uint64(10**9)) >> np.uint64(32)
    online = draw.astype(np.int64) < tables.online_ppb
    bits = mix_array(key, index, 1)
    lives = [interpolate_array(table, bits) for table in tables.residual]
    # A residual life may be shorter than the grid: it is the end of a session that is not.
    until = np.maximum(np.where(online, lives[1], lives[0]) * 1_000, 1)
    return np.asarray((until << 1) | online, dtype=np.int64)


def past_sessions(
    sessions: WeibullSessions, keys: dict[str, int], online: NDArray[Any]
) -> tuple[I64, I64]:
    """Draw when each agent's state at the start began, and when the state before that did.

    Ages have the distribution of residual lives (Cox, "Renewal Theory", 1962, section 5.2), drawn
    apart from what is left: the pair's dependence is lost. Negative times.
    """
    tables, key = session_tables(sessions), keys["session_past"]
    index = np.arange(len(online), dtype=np.int64)

    def drawn(pair: I64, state: NDArray[Any], number: int) -> I64:
        bits = mix_array(key, index, number)
        off, on = (interpolate_array(table, bits) for table in pair)
        return np.asarray(np.maximum(np.where(state, on, off) * 1_000, 1), dtype=np.int64)

    since = -drawn(tables.residual, online == 1, 0)
    return since, since - drawn(tables.whole, online == 0, 1)


def _below(bits: U64, bound: int) -> I64:
    return (((bits >> np.uint64(32)) * np.uint64(bound)) >> np.uint64(32)).astype(np.int64)
