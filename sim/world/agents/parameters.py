"""What the agent plane is built from: its settings, and what the engine resolved of the scenario.

Owns: `PlaneParameters` and its checks. Parts that a scenario states are its own classes, from
`settings` and `directory_settings`; what stands here depends on validators, regions or attacks.
Must not know: YAML, how slices are solved.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents.directory_settings import Directory
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.settings import (
    AccessClass,
    Admission,
    Batch,
    Bursts,
    ClosedLoop,
    Community,
    Diurnal,
    EntryGateway,
    Poisson,
    Retries,
    Station,
    Store,
    Uniform,
    WeibullSessions,
    Zipf,
)
from sim.world.chance import I64, mix_array
from sim.world.routing.parameters import RoutingParameters

Workers: TypeAlias = Station | EntryGateway | Directory
"""Settings with `servers`, their service times and a `queue`."""
_ANYBODY = Uniform()


@dataclass(frozen=True, slots=True, kw_only=True)
class Traffic:
    """One kind of workload. Sizes are uniform in [size_bytes, size_bytes + size_spread_bytes].

    `signature_bytes` of a message do not compress; the rest is sent at `ratio_ppm` of its length.
    """

    kind: int
    arrivals: Poisson | Bursts | Diurnal | ClosedLoop
    size_bytes: int
    size_spread_bytes: int = 0
    signature_bytes: int = 0
    ratio_ppm: int = PPM
    destinations: Uniform | Zipf | Community = _ANYBODY


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """One direction of a gateway's agents lane for messages between gateways."""

    bits_per_s: int
    queue: int = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayParameters:
    """What a gateway keeps for messages that it passes on inside its region: workers, lanes."""

    station: Workers
    uplink: Link
    downlink: Link


def work_ns(station: Workers, size_bytes: int) -> int:
    """Return how long an unthrottled server takes for a request of this length."""
    return station.service_ns + station.service_per_kib_ns * size_bytes // 1024


DHT_GATEWAYS, DHT_ROUTERS, DHT_AGENTS = range(3)
"""Who is a node of the DHT."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Dht:
    """A DHT in place of one hop; `routing.deadline_ns` is the lookup timeout."""

    routing: RoutingParameters
    nodes: int = DHT_GATEWAYS
    per_region: int = 0
    """Routers a region."""
    zones: tuple[int, ...] = ()
    """Zone of each node, numbered over all regions; empty: none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Dissemination:
    """How closed transaction batches reach all validators.

    `uplink_bps`, `downlink_bps`: the lane of dissemination at every validator. `fanout` 0: star,
    else a relay tree. `verify_ns` for each signature, all `workers` on one batch.
    """

    batch: Batch
    uplink_bps: int
    downlink_bps: int
    verify_ns: int
    workers: int
    header_bytes: int = 64
    fanout: int = 0
    retain_ns: int = 60_000_000_000
    """Committed batches older than this leave memory, and then count as held by everyone."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Chosen:
    """Which agents, or which nodes of a DHT: by one of the first five, drawn by a keyed hash.

    A larger share contains the smaller ones. For agents `hosts` are home gateways, for nodes those
    who serve them.
    """

    numbers: tuple[int, ...] | None = None
    """Rows of agents; members of a DHT."""
    random: int | None = None
    share_ppm: int | None = None
    region: int | None = None
    hosts: tuple[int, ...] | None = None
    near: int | None = None
    """Only with `random`, for nodes: so many that are nearest to this agent's key. `rows` does not
    look at it: who asks ranks rows by distance itself."""

    def rows(self, region: NDArray[Any], host: NDArray[Any], key: int) -> I64:
        """Return the rows that are meant, ascending; `region`, `host`: by row."""
        count = len(region)
        if self.numbers is not None:
            return np.unique(np.array(self.numbers, dtype=np.int64))
        if self.region is not None:
            return np.flatnonzero(region == self.region)
        if self.hosts is not None:
            return np.flatnonzero(np.isin(host, self.hosts))
        wanted = self.random if self.random is not None else count * (self.share_ppm or 0) // PPM
        order = np.argsort(mix_array(key, np.arange(count)), kind="stable")
        return np.sort(order[:wanted])


@dataclass(frozen=True, slots=True, kw_only=True)
class Flood:
    """Owned agents send at a rate of their own while the attack is on."""

    who: Chosen
    kind: int
    rate_nhz: int
    """Messages in 10**9 seconds an owned agent that is online."""
    size_bytes: int
    to: Chosen | None = None
    """To whom, or about whom; None: to anybody."""
    shard: int | None = None
    """Only those of the chosen whose record lies in this shard."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Malice:
    """Owned nodes of the DHT misbehave while the attack is on.

    `malice`: of `sim.world.routing.parameters`.
    """

    who: Chosen
    malice: int
    victims: Chosen | None = None
    """Agents; then owned nodes lie about their keys only."""
    adjacent: bool = False
    """Owned nodes have the ids next to the victims' keys from the start."""
    planted_ppm: int = 0
    """Share of all nodes' contacts that owned nodes replace."""


STALE_LIE, DENY = 1, 2
"""How a host of the registry lies: with the version before the newest, or that there is none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Lies:
    """Hosts of the registry answer falsely while the attack is on."""

    nodes: tuple[int, ...]
    lie: int


Assault: TypeAlias = Flood | Malice | Lies


@dataclass(frozen=True, slots=True, kw_only=True)
class PlaneParameters:
    """Everything the plane is, apart from the network tables and chance.

    Nodes are validators; a gateway is a node that serves agents, and `PayloadRef.gateway` is its
    node index. Regions are rows of the network tables.
    """

    placement: tuple[int, ...]
    """Agents by region; their sum is the population."""
    node_region: tuple[int, ...]
    """Region of each validator."""
    gateways: tuple[int, ...]
    """Nodes that serve agents, ascending. A region without one is served by the nearest region
    that has one."""
    traffic: tuple[Traffic, ...]
    """At most one for each kind."""
    access: tuple[AccessClass, ...]
    ingress: Station
    egress: Station
    uplink: Link
    downlink: Link
    directory: Directory
    shards: tuple[int, ...]
    """Node that first hosts each shard; an agent's shard is a keyed hash of it."""
    dht: Dht | None = None
    """How a question finds its host; None: the gateway knows the shard's."""
    batch: Batch
    dissemination: Dissemination
    retries: Retries
    store: Store
    admission: Admission
    sessions: WeibullSessions | None = None
    """None: always online."""
    capabilities: int = 64
    batch_header_bytes: int = 64
    relay: RelayParameters | None = None
    """How messages go on from the gateway at which they enter another region; None: they go
    straight to their receiver's."""
    sample_ppm: int = 0
    """Share of messages whose exact times are kept as rows."""
    metered: bool = False
    """Whether bits on links are booked by grid cell, for lanes that lend each other capacity."""
    assaults: tuple[Assault, ...] = ()
    """What adversaries can do; `changes.Attack` turns each on and off."""
    longitudes_udeg: tuple[int, ...] = ()
    """By region, for arrivals by the local clock."""

    def expires_at(self, now_ns: int) -> bool:
        """Return whether stores drop what has expired now: they do every 16th of their `ttl`."""
        ttl_ns = self.store.ttl_ns
        return 0 < ttl_ns < now_ns and now_ns % (-(-ttl_ns // (16 * GRID_NS)) * GRID_NS) == 0

    @property
    def agents(self) -> int:
        return sum(self.placement)

    @property
    def onward(self) -> RelayParameters:
        """What relays have; where there are none, as many stations stand idle for ever."""
        idle = RelayParameters(station=self.ingress, uplink=self.uplink, downlink=self.downlink)
        return self.relay or idle

    def lies(self, on: Collection[int]) -> list[int]:
        """Return by node how its registry lies while the assaults in `on` are on, 0 where it does
        not: the first decides."""
        lies = [0] * len(self.node_region)
        for place, assault in enumerate(self.assaults):
            if place in on and isinstance(assault, Lies):
                for node in assault.nodes:
                    lies[node] = lies[node] or assault.lie
        return lies

    def __post_init__(self) -> None:
        """Refuse what no range of one setting forbids; those are checked with the scenario."""
        stations: list[Workers] = [self.ingress, self.egress, self.directory]
        if self.relay is not None:
            stations.append(self.relay.station)
        largest = max((t.size_bytes + t.size_spread_bytes for t in self.traffic), default=0)
        demands = {
            "needs a gateway": bool(self.gateways),
            "a gateway is no node": all(0 <= g < len(self.node_region) for g in self.gateways),
            "at most 255 regions": len(self.placement) < 256,
            "work of one request must stay below 2**31 ns": all(
                work_ns(station, largest + 1024) < 1 << 31 for station in stations
            ),
        }
        problems = [text for text, holds in demands.items() if not holds]
        if problems:
            raise ValueError("agent plane: " + "; ".join(problems))
