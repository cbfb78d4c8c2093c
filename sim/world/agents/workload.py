"""Draw the open-loop arrivals of the agents' workload, one time step at a time.

The draws depend only on the kind of traffic and the step. The number of arrivals comes from a
stream named after both, and everything else is keyed by the arrival's index in the step. Surges and
floods are appended, so they do not change these draws. Arrivals are drawn for all agents; the
kernels later discard those of offline agents.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.inputs.load import LoadTable
from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.changes import Surge
from sim.world.agents.kernels import offered
from sim.world.agents.kinds import GRID_NS, KINDS, MESSAGE
from sim.world.agents.parameters import AgentParameters, Flood, Traffic
from sim.world.agents.population import (
    Affine,
    Population,
    affine,
    registered_count,
    registration_order,
)
from sim.world.agents.service.victims import victims_of
from sim.world.agents.settings import Bursts, ClosedLoop, Community, Diurnal, Uniform
from sim.world.chance import I64, Chance
from sim.world.kernels.precompile import KernelCall
from sim.world.kernels.shared import BLOCK, zeros
from sim.world.load_tables import read_load
from sim.world.registry.placement import shards_of

_NHZ_NS = 1e18
"""The product of a rate in nanohertz and a time in nanoseconds that equals one event."""
_STEPS_AT_A_TIME = 64


class Arrivals(NamedTuple):
    """The arrivals of one time step as columns, grouped by kind, with times in (start, end].

    `target` is an agent, a capability for lookups by capability, or -1 if there is no target.
    """

    time_ns: I64
    kind: NDArray[np.uint8]
    source: NDArray[np.int32]
    target: NDArray[np.int32]
    size_bytes: NDArray[np.int32]


def empty_arrivals(count: int) -> Arrivals:
    """Allocate columns for `count` arrivals."""
    time_ns = np.empty(count, dtype=np.int64)
    kind = np.empty(count, dtype=np.uint8)
    return Arrivals(time_ns, kind, *(np.empty(count, dtype=np.int32) for _ in range(3)))


def part(columns: Arrivals, first: int, last: int) -> Arrivals:
    """Return a view of entries [first, last)."""
    return Arrivals._make(column[first:last] for column in columns)


class Senders(NamedTuple):
    """The attackers and the targets of a flood."""

    flood: Flood
    key: np.uint64
    owned: I64
    to: I64
    """The target agents; empty means any agent."""


class Draft(NamedTuple):
    """A stream of candidate arrivals of one kind, which thinning may reduce."""

    traffic: Traffic
    name: str
    """The name that keys the stream's random draws."""
    factor_ppm: int = PPM
    """The stream's rate as a share of the rate of `traffic`."""
    regions: tuple[int, ...] = ()
    """The regions whose senders are kept; empty means all."""


class WorkloadDraws:
    """Draws the arrivals of time steps, which must be requested in ascending order."""

    def __init__(
        self,
        parameters: AgentParameters,
        population: Population,
        keys: dict[str, int],
        streams: Chance,
    ) -> None:
        self._parameters = parameters
        self._longitudes_udeg = parameters.longitudes_udeg
        self._streams = streams
        self._agents = parameters.agents
        self._open = [t for t in parameters.traffic if not isinstance(t.arrivals, ClosedLoop)]
        self._bursts = {
            t.kind: BurstTimeline(t.arrivals, streams, KINDS[t.kind])
            for t in self._open
            if isinstance(t.arrivals, Bursts)
        }
        self._profiles = {
            t.kind: read_load(t.arrivals) for t in self._open if isinstance(t.arrivals, LoadTable)
        }
        exponents = sorted({exponent_micro(traffic) for traffic in self._open} - {0})
        self._population = _population_arrays(parameters, keys, streams, len(exponents))
        self._unfilled = dict(enumerate(exponents))
        """The Zipf exponents of the alias tables that the first draw fills, with a kernel."""
        self._plans = {
            t.kind: _plan(t, _senders(parameters, t.kind)[0], exponents) for t in self._open
        }
        self._surges: dict[int, Surge] = {}
        self._rebuild_drafts()
        self._attacks: dict[int, Senders] = {}
        self._floods = {
            place: _flood_senders(parameters, population, keys["shard"], streams, place, attack)
            for place, attack in enumerate(parameters.attacks)
            if isinstance(attack, Flood)
        }

    def kernel_calls(self) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that the draws may make."""
        key = np.uint64(0)
        columns = empty_arrivals(0)
        int64s = columns.time_ns
        agents = columns.source
        yield (
            offered.draw_step,
            self._population,
            self._arrays,
            int64s,
            np.empty(0, np.bool_),
            0,
            columns,
        )
        yield offered.draw_times, key, 0, int64s
        yield offered.draw_uniform, key, 0, 0, 0, 0, int64s
        yield offered.draw_uniform, key, 0, 0, 0, 0, agents
        yield offered.alias_columns, np.empty(0), int64s, agents, agents, agents

    def surge(self, change: Surge) -> None:
        """Start or stop a surge with the next time step that is drawn."""
        self._surges.pop(change.place, None)
        if change.factor_ppm > PPM:
            self._surges[change.place] = change
        self._rebuild_drafts()

    def _rebuild_drafts(self) -> None:
        """List the streams to draw: one for each kind of traffic, and those that surges add.

        A surge is drawn for all agents, and then restricted to its regions.
        """
        self._drafts = [Draft(traffic, KINDS[traffic.kind]) for traffic in self._open]
        for place, surge in sorted(self._surges.items()):
            self._drafts += [
                Draft(t, f"surge/{place}/{KINDS[t.kind]}", surge.factor_ppm - PPM, surge.regions)
                for t in self._open
                if not surge.kinds or t.kind in surge.kinds
            ]
        self._arrays = self._arrays_for(self._drafts)
        self._thinned = [
            row
            for row, plan in enumerate(self._arrays.plans)
            if len(plan) and plan[offered.THINNED] != offered.ALL_STAY
        ]
        self._counted = -1
        """The current group of time steps."""
        self._counts = np.zeros(0, np.int64)
        """That group's numbers of arrivals by [step, draft]."""

    def attack(self, place: int, on: bool) -> None:
        """Start or stop a flood with the next time step that is drawn. Ignore other attacks."""
        self._attacks.pop(place, None)
        if on and place in self._floods:
            self._attacks[place] = self._floods[place]

    def draw_arrivals(self, step: int) -> Arrivals:
        """Draw the arrivals of time step `step`. Their ids start at number << ID_INDEX_BITS."""
        while self._unfilled:
            row, exponent = self._unfilled.popitem()
            weights = np.arange(1, self._agents + 1, dtype=np.float64) ** -(exponent / PPM)
            self._population.popular[row] = offered.alias_table(weights / weights.sum())
        block, place = divmod(step, _STEPS_AT_A_TIME)
        if block != self._counted:
            self._counts = self._draw_counts(block * _STEPS_AT_A_TIME)
            self._counted = block
        most = self._counts[place]
        floods = [
            (self._draw_flood_count(senders, step, place), senders)
            for place, senders in sorted(self._attacks.items())
        ]
        room = sum(most.tolist() + [count for count, _ in floods])
        if room >= 1 << kinds.ID_INDEX_BITS:
            raise ValueError(
                f"{room} arrivals in one 100 ms time step are too many: lower the rates"
            )
        columns = empty_arrivals(room)
        stays = self._thin(most, step, room)
        size = offered.draw_step(self._population, self._arrays, most, stays, step, columns)
        for count, senders in floods:
            self._draw_flood(senders, step, part(columns, size, size + count))
            size += count
        return columns if size == room else part(columns, 0, size)

    def flood_count(self, step: int) -> int:
        """Return how many of a time step's arrivals, the last ones, belong to floods."""
        return sum(
            self._draw_flood_count(each, step, place) for place, each in self._attacks.items()
        )

    def _draw_counts(self, first: int) -> I64:
        """Draw the number of candidates, at each stream's peak rate, for a group of time steps."""
        steps = range(first, first + _STEPS_AT_A_TIME)
        names = []
        means = []
        for traffic, name, factor_ppm, _ in self._drafts:
            rates = _senders(self._parameters, traffic.kind)[1] * self._highest_nhz(traffic, first)
            names += [f"agents/workload/{name}/{step}" for step in steps]
            means += (rates * GRID_NS / _NHZ_NS * (factor_ppm / PPM)).tolist()
        counts = np.array(self._streams.poissons(names, means), np.int64)
        return counts.reshape(-1, len(steps)).T.copy()

    def _draw_flood_count(self, senders: Senders, step: int, place: int) -> int:
        rng = self._streams.stream(f"agents/assault/{place}/{step}")
        mean = len(senders.owned) * float(senders.flood.rate_nhz) * GRID_NS / _NHZ_NS
        return int(rng.poisson(mean))

    def _draw_flood(self, senders: Senders, step: int, columns: Arrivals) -> None:
        """Draw a flood's arrivals in one time step, with uniform senders and receivers."""
        flood, key, owned, to = senders
        time_ns, kind, source, target, size_bytes = columns
        offered.draw_times(key, step, time_ns)
        offered.draw_uniform(key, step, offered.SOURCE, 0, len(owned), source)
        source.sort()
        source[:] = owned[source]
        target[:] = -1
        if flood.kind in (MESSAGE, kinds.LOOKUP_ID):
            offered.draw_uniform(key, step, offered.PEER, 0, len(to) or self._agents, target)
            if len(to):
                target[:] = to[target]
            target[:] = np.where(target == source, (target + 1) % self._agents, target)
        size_bytes[:] = flood.size_bytes
        kind[:] = flood.kind

    def _arrays_for(self, drafts: list[Draft]) -> offered.Drafts:
        """Return the properties of the arrival streams that are the same in every time step."""
        regions = range(len(self._parameters.placement))
        sending = [[not d.regions or region in d.regions for region in regions] for d in drafts]
        return offered.Drafts(
            keys=np.array(
                [self._streams.key(f"agents/workload/{d.name}") for d in drafts], np.uint64
            ),
            plans=np.array([self._plans[d.traffic.kind] for d in drafts], np.int64, ndmin=2),
            rates=np.empty((len(drafts), len(regions) + 1)),
            regions=np.array(sending, np.bool_, ndmin=2),
        )

    def _thin(self, most: I64, step: int, room: int) -> NDArray[np.bool_]:
        """Set the regions' rates for a step; return which candidates survive thinning by time."""
        stays = np.empty(room, np.bool_)
        for row in self._thinned:
            arrivals = self._drafts[row].traffic.arrivals
            if isinstance(arrivals, Diurnal) and arrivals.clock:
                self._arrays.rates[row] = self._local_rates(arrivals, step)[step % _STEPS_AT_A_TIME]
            else:
                first = most[:row].sum()
                count = int(most[row])
                stays[first : first + count] = self._thin_by_time(row, count, step)
        return stays

    def _highest_nhz(self, traffic: Traffic, first: int) -> NDArray[np.float64]:
        """Return the candidate rate of each step in a group, per sender."""
        if profile := self._profiles.get(traffic.kind):
            edges_ns = range(first * GRID_NS, (first + _STEPS_AT_A_TIME + 1) * GRID_NS, GRID_NS)
            means_nhz = np.array([profile.mean_nhz(*ends) for ends in pairwise(edges_ns)])
            return np.asarray(means_nhz / _senders(self._parameters, traffic.kind)[1])
        if isinstance(traffic.arrivals, Diurnal) and traffic.arrivals.clock:
            return np.asarray(self._local_rates(traffic.arrivals, first)[:, -1])
        return np.full(_STEPS_AT_A_TIME, _peak_nhz(traffic))

    def _local_rates(self, arrivals: Diurnal, step: int) -> Any:
        """Return the regions' rates (nHz) at the middle of each step in the group of `step`."""
        return _local_rates(arrivals, self._longitudes_udeg, step // _STEPS_AT_A_TIME)

    def _thin_by_time(self, row: int, most: int, step: int) -> NDArray[np.bool_]:
        """Thin arrivals by the rate at their times (Lewis and Shedler 1979)."""
        draft = self._drafts[row]
        key = self._arrays.keys[row]
        time_ns, thin = np.empty((2, most), dtype=np.int64)
        offered.draw_times(key, step, time_ns)
        offered.draw_uniform(key, step, offered.THIN, 0, PPM, thin)
        arrivals = draft.traffic.arrivals
        if isinstance(arrivals, Bursts):
            burst = self._bursts[draft.traffic.kind].burst_at(time_ns)
            rates = np.where(burst, float(arrivals.burst_rate_nhz), float(arrivals.rate_nhz))
        else:
            assert isinstance(arrivals, Diurnal)
            rates = _diurnal_rate_nhz(arrivals, time_ns)
        return np.asarray(thin * (_peak_nhz(draft.traffic) / PPM) < rates)


def _senders(p: AgentParameters, kind: int) -> tuple[int, int]:
    """Return the first rank, in registration order, and the number of a kind's senders.

    If some agents start unregistered, only those send registrations.
    """
    late = registered_count(p) if kind == kinds.REGISTRATION else p.agents
    return (late, p.agents - late) if late < p.agents else (0, p.agents)


def exponent_micro(traffic: Traffic) -> int:
    """Return the Zipf exponent of the destinations, or 0 if they are uniform or absent."""
    to = traffic.destinations
    addressed = traffic.kind in (MESSAGE, kinds.LOOKUP_ID)
    return to.exponent_micro if addressed and not isinstance(to, Uniform) else 0


def destination_orders(streams: Chance, agents: int) -> list[Affine]:
    """Return the permutations that divide agents into communities and rank them by popularity."""
    return [affine(streams.key(f"agents/{by}"), 0, agents) for by in ("communities", "popularity")]


def past_rates(p: AgentParameters, kind: int, span_ns: int) -> NDArray[np.float64]:
    """Return by region an online agent's mean arrivals per ns in the `span_ns` before time 0."""
    arrivals = next((t.arrivals for t in p.traffic if t.kind == kind), None)
    assert not isinstance(arrivals, ClosedLoop), "only transactions have closed loops"
    rate_nhz: Any = getattr(arrivals, "rate_nhz", 0)
    if isinstance(arrivals, LoadTable):
        rate_nhz = read_load(arrivals).mean_nhz(0, GRID_NS) / _senders(p, kind)[1]
    elif isinstance(arrivals, Bursts):
        share = arrivals.burst_ns / (arrivals.burst_ns + arrivals.calm_ns)
        rate_nhz += share * (arrivals.burst_rate_nhz - rate_nhz)
    elif isinstance(arrivals, Diurnal):
        ahead_ns = np.array(p.longitudes_udeg if arrivals.clock else 0) / 360e6 * arrivals.period_ns
        swing_nhz = _diurnal_rate_nhz(arrivals, ahead_ns - span_ns / 2) - rate_nhz
        rate_nhz += swing_nhz * np.sinc(span_ns / arrivals.period_ns)
    return np.full(len(p.placement), rate_nhz / _NHZ_NS)


def _population_arrays(
    p: AgentParameters, keys: dict[str, int], streams: Chance, tables: int
) -> offered.PopulationArrays:
    """Return what the kernels need to draw senders and receivers, with `tables` popularities."""
    digit_bits = (p.agents.bit_length() + 1) // 2
    mates, ranks = destination_orders(streams, p.agents)
    return offered.PopulationArrays(
        starts=np.concatenate(([0], np.cumsum(p.placement))).astype(np.int64),
        registration=_permutation_array(registration_order(p, keys)),
        mates=_permutation_array(mates),
        ranks=_permutation_array(ranks),
        popular=zeros((tables, p.agents), np.int64),
        capabilities=p.capabilities,
        digit_bits=digit_bits,
        digits=np.empty(1 << digit_bits, np.int32),
        room=np.empty((5, BLOCK), np.int64),
    )


def _plan(traffic: Traffic, first: int, exponents: list[int]) -> tuple[int, ...]:
    """Return a row of `Drafts.plans`."""
    arrivals = traffic.arrivals
    to = traffic.destinations
    exponent = exponent_micro(traffic)
    thinned = offered.BY_TIME if isinstance(arrivals, Bursts | Diurnal) else offered.ALL_STAY
    if isinstance(arrivals, Diurnal) and arrivals.clock:
        thinned = offered.BY_REGION
    sizes = traffic.size_bytes, traffic.size_spread_bytes + 1
    community = (to.inside_ppm, to.members) if isinstance(to, Community) else (0, 2)
    popularity = exponents.index(exponent) if exponent else -1
    return traffic.kind, first, thinned, *sizes, popularity, to.locality_ppm, *community


@lru_cache(maxsize=2 * len(KINDS))
def _local_rates(arrivals: Diurnal, longitudes_udeg: tuple[int, ...], block: int) -> Any:
    """Return the rates of a group of steps by [step, region], with the maximum as last column."""
    numbers = block * _STEPS_AT_A_TIME + np.arange(_STEPS_AT_A_TIME)[:, None]
    ahead_ns = np.array(longitudes_udeg) / 360e6 * arrivals.period_ns
    rates = _diurnal_rate_nhz(arrivals, (numbers + 0.5) * GRID_NS + ahead_ns)
    return np.column_stack((rates, rates.max(axis=1)))


def _diurnal_rate_nhz(arrivals: Diurnal, time_ns: NDArray[Any]) -> NDArray[np.float64]:
    """Return the diurnal rate (nHz) at the given times."""
    since_peak = (time_ns - arrivals.peak_ns) % arrivals.period_ns
    angle = since_peak * (2.0 * math.pi / arrivals.period_ns)
    swing = 1.0 + arrivals.amplitude_ppm / PPM * np.cos(angle)
    return np.asarray(arrivals.rate_nhz * swing, dtype=np.float64)


def _peak_nhz(traffic: Traffic) -> float:
    """Return a kind's peak arrival rate, at which candidates are drawn before thinning."""
    arrivals = traffic.arrivals
    assert not isinstance(arrivals, ClosedLoop | LoadTable)
    if isinstance(arrivals, Bursts):
        return float(max(arrivals.rate_nhz, arrivals.burst_rate_nhz))
    if isinstance(arrivals, Diurnal):
        return float(arrivals.rate_nhz + arrivals.rate_nhz * arrivals.amplitude_ppm // PPM)
    return float(arrivals.rate_nhz)


def _flood_senders(
    p: AgentParameters,
    population: Population,
    shard_key: int,
    streams: Chance,
    place: int,
    flood: Flood,
) -> Senders:
    """Select the attackers and the targets of the flood at index `place` of the attacks."""
    key = streams.key(f"agents/assault/{place}")
    owned = flood.who.rows(population.region, population.home, key)
    if flood.shard is not None:
        owned = owned[shards_of(shard_key, owned, len(p.shards)) == flood.shard]
    return Senders(flood, np.uint64(key), owned, victims_of(flood, place, population, streams))


def _permutation_array(permutation: Affine) -> I64:
    int64s = (permutation.factor, permutation.inverse, permutation.offset)
    return np.array(int64s, dtype=np.int64)


class BurstTimeline:
    """The switching times of a two-state Markov-modulated Poisson process, drawn on demand."""

    def __init__(self, bursts: Bursts, streams: Chance, name: str) -> None:
        self._rng = streams.stream(f"agents/bursts/{name}")
        whole = bursts.calm_ns + bursts.burst_ns
        self._burst_first = bool(self._rng.random() * whole < bursts.burst_ns)
        means = (bursts.burst_ns, bursts.calm_ns)
        self._means = means if self._burst_first else means[::-1]
        self._switches: list[int] = []

    def burst_at(self, time_ns: I64) -> NDArray[np.bool_]:
        """Return for each time whether a burst is on."""
        latest = int(time_ns.max(initial=0))
        while not self._switches or self._switches[-1] <= latest:
            mean = self._means[len(self._switches) % 2]
            step = max(1, round(float(self._rng.exponential(mean))))
            self._switches.append((self._switches[-1] if self._switches else 0) + step)
        passed = np.searchsorted(np.array(self._switches), time_ns, side="right")
        return np.asarray((passed % 2 == 0) == self._burst_first)
