"""The parameters from which the agent model is built.

Settings that a scenario states directly keep their classes from `settings` and
`directory_settings`. The classes here hold what the engine derives from validators, regions and
attacks.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.inputs.load import LoadTable
from sim.protocol.units import PPM
from sim.world.agents import settings
from sim.world.agents.directory_settings import RECORD_BYTES, Directory
from sim.world.agents.kinds import GRID_NS, KINDS, NEVER
from sim.world.chance import I64, mix_array
from sim.world.routing.parameters import RoutingParameters

Workers: TypeAlias = settings.Station | settings.EntryGateway | Directory
"""Settings with `servers`, their service times and a `queue`."""
PerNode: TypeAlias = int | tuple[int, ...]
"""One value that all nodes share, or one value for each node."""
_ANYBODY = settings.Uniform()


def per_node(value: PerNode, nodes: int) -> tuple[int, ...]:
    """Return one value for each node. Raises ValueError for a tuple of another length."""
    if not isinstance(value, tuple):
        return (value,) * nodes
    if len(value) != nodes:
        raise ValueError(f"got values for {len(value)} nodes, need {nodes}")
    return value


@dataclass(frozen=True, slots=True, kw_only=True)
class Traffic:
    """One kind of workload.

    Sizes are uniform in [size_bytes, size_bytes + size_spread_bytes]. The `signature_bytes` of a
    message are not compressed, and the rest is compressed to `ratio_ppm` of its size.
    """

    kind: int
    arrivals: (
        settings.Poisson | settings.Bursts | settings.Diurnal | LoadTable | settings.ClosedLoop
    )
    size_bytes: int
    size_spread_bytes: int = 0
    signature_bytes: int = 0
    ratio_ppm: int = PPM
    destinations: settings.Uniform | settings.Zipf | settings.Community = _ANYBODY


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """One direction of the bandwidth that a gateway has for agents' messages to other gateways."""

    bits_per_s: PerNode
    queue: int = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class RelayParameters:
    """The workers and bandwidth that a gateway reserves for forwarding within its region."""

    station: Workers
    uplink: Link
    downlink: Link


def work_ns(station: Workers, size_bytes: int) -> int:
    """Return the service time of a request of this size on an unthrottled server."""
    return station.service_ns + station.service_per_kib_ns * size_bytes // 1024


DHT_GATEWAYS, DHT_ROUTERS, DHT_AGENTS = range(3)
"""Which machines are the nodes of the DHT."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Dht:
    """A DHT that replaces one-hop routing. `routing.deadline_ns` is the lookup timeout."""

    routing: RoutingParameters
    nodes: int = DHT_GATEWAYS
    per_region: int = 0
    """The number of routers per region."""
    servers_ppm: int = PPM
    """The share of the agents that are servers. The others are clients."""
    undialable_ppm: int = 0
    """The share of those servers that cannot be dialled."""
    zones: tuple[int, ...] = ()
    """The zone of each validator, numbered across all regions; empty if there are no zones."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Dissemination:
    """How closed transaction batches reach all validators.

    `uplink_bps` and `downlink_bps` are each validator's bandwidth for batches. The gateway sends to
    every validator, unless it uses a relay tree (`fanout`) or one relay per region (`relays`).
    Checking one signature takes `verify_ns`, and all `workers` work on the same batch.
    """

    batch: settings.Batch
    uplink_bps: PerNode
    downlink_bps: PerNode
    verify_ns: int
    workers: PerNode
    header_bytes: int = 64
    added_bytes: int = 0
    """The bytes that an acknowledgement and a certificate add to each copy of a batch."""
    added_ns: int = 0
    """The time on one core that they add to each validator's check of a batch."""
    fanout: int = 0
    relays: settings.TransactionRelays | None = None
    zones: tuple[int, ...] = ()
    """The zone of each validator, numbered across all regions; empty unless zones have relays."""
    is_in_turn: bool = False
    """Whether a validator sends the copies of a batch one after another, and not at once."""
    retain_ns: int = 60_000_000_000
    """Batches committed longer ago than this are dropped from memory and count as held by all."""
    strangers: tuple[int, ...] = ()
    """The nodes that get no batches, since they can never vote. They neither wait for a batch nor
    serve one, and none of them is a gateway."""

    def receivers(self, nodes: int) -> list[int]:
        """Return the nodes that get every batch, in ascending order."""
        return sorted(set(range(nodes)) - set(self.strangers))


@dataclass(frozen=True, slots=True, kw_only=True)
class RowSelection:
    """A selection of agents or DHT nodes, given by one of the first five fields.

    Random selections use a keyed hash, so a larger share contains every smaller one. `hosts` are
    home gateways for agents, and hosting validators for DHT nodes.
    """

    numbers: tuple[int, ...] | None = None
    """Explicit agent numbers or DHT member numbers."""
    random: int | None = None
    share_ppm: int | None = None
    region: int | None = None
    hosts: tuple[int, ...] | None = None
    near: int | None = None
    """For DHT nodes, with `random`: select that many nodes nearest to this agent's key. `rows`
    ignores this field, so the caller must rank the nodes by distance."""

    def rows(self, region: NDArray[Any], host: NDArray[Any], key: int) -> I64:
        """Return the selected rows in ascending order, given each row's region and host."""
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
    """An attack in which Byzantine agents send additional traffic at their own rate."""

    who: RowSelection
    kind: int
    rate_nhz: int
    """The rate per online attacker, in messages per 10**9 seconds."""
    size_bytes: int
    to: RowSelection | None = None
    """The agents that are addressed or looked up; None means any agent."""
    shard: int | None = None
    """If set, only those selected agents attack whose record is in this shard."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DhtAttack:
    """An attack in which Byzantine DHT nodes drop or poison lookups.

    `behaviour` is one of the codes in `sim.world.routing.parameters`.
    """

    who: RowSelection
    behaviour: int
    victims: RowSelection | None = None
    """If set, the attackers misbehave only for the keys of these agents."""
    adjacent: bool = False
    """Whether the attackers hold the ids next to the victims' keys from the start of the run."""
    planted_ppm: int = 0
    """The share of all routing-table contacts that attackers replace."""


STALE_LIE = 1
"""A Byzantine registry host answers with the previous version."""
DENY = 2
"""A Byzantine registry host answers that there is no record."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Lies:
    """An attack in which registry hosts give false answers."""

    nodes: tuple[int, ...]
    lie: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Withholding:
    """An attack in which validators pass on no transaction batch of another gateway."""

    nodes: tuple[int, ...]


AttackParameters: TypeAlias = Flood | DhtAttack | Lies | Withholding


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentParameters:
    """Everything that defines the agent model, except the network tables and the random seed.

    Nodes are validators. A gateway is a node that serves agents, and `PayloadRef.gateway` is its
    node index. Regions are rows of the network tables.
    """

    placement: tuple[int, ...]
    """The number of agents in each region."""
    node_region: tuple[int, ...]
    """Region of each validator."""
    sites: tuple[str, ...] = ()
    """The name of each region, which may be a zone of a real one; empty if none is."""
    node_zone: tuple[int, ...] = ()
    """Zone of each validator, numbered across all regions; empty if zones play no part."""
    node_weight: tuple[int, ...] = ()
    """Voting weight of each validator at genesis; empty if all weights are equal."""
    gateways: tuple[int, ...]
    """Nodes that serve agents, ascending. A region without one is served by the nearest region
    that has one."""
    traffic: tuple[Traffic, ...]
    """The workloads, at most one for each kind of traffic."""
    access: tuple[settings.AccessClass, ...]
    ingress: settings.Station
    verify_ns: tuple[int, ...] = (0,) * len(KINDS)
    """By kind of request, the time that `ingress` spends on its signature besides the service."""
    egress: settings.Station
    working_servers: tuple[tuple[str, PerNode], ...] = ()
    """By the name of a station, how many of its servers each node's cores let work at once. At a
    station that is not listed, all do."""
    uplink: Link
    downlink: Link
    directory: Directory
    shards: tuple[int, ...]
    """The initial host of each shard. An agent's shard is a keyed hash of its number."""
    dht: Dht | None = None
    """The DHT that routes queries, or None if gateways know the host of every shard."""
    batch: settings.Batch
    dissemination: Dissemination
    retries: settings.Retries
    store: settings.Store
    admission: settings.Admission
    sessions: settings.WeibullSessions | None = None
    """The session model, or None if agents are always online."""
    failover: settings.Failover | None = None
    """How agents find new gateways, or None if they wait for their own to return."""
    failover_regions: tuple[int, ...] | None = None
    """The indices of `failover.regions`."""
    registration_bytes: int = RECORD_BYTES
    """The size of the registration with which an agent fails over."""
    capabilities: int = 64
    batch_header_bytes: int = 64
    relay: RelayParameters | None = None
    """The resources of entry gateways; None if messages go straight to the receiver's gateway."""
    sample_ppm: int = 0
    """Share of messages whose exact times are kept as rows."""
    deadline_ns: int = NEVER
    """The age beyond which a request is not served in time."""
    duration_ns: int = NEVER
    """The planned end of the run. Messages for agents that return only later are not judged."""
    flow_bits_per_s: int = 10**12
    """The limit of one flow between two nodes, unless the network has one for their regions."""
    window_bytes: tuple[tuple[int, ...], ...] = ()
    """The most unacknowledged data of one flow, by pair of regions; empty if TCP sets no limit."""
    most_bits_per_s: int = 0
    """The highest rate that any lane of the agents can reach."""
    metered: bool = False
    """Whether link usage is recorded per time step, so that traffic classes can lend bandwidth."""
    attacks: tuple[AttackParameters, ...] = ()
    """The attacks of the scenario. `changes.Attack` starts and stops each of them."""
    longitudes_udeg: tuple[int, ...] = ()
    """The longitude of each region in microdegrees, for arrival rates that follow local time."""

    def servers_at(self, name: str, station: Workers) -> tuple[int, ...]:
        """Return for each node how many servers work at the station with this name and settings."""
        working = dict(self.working_servers).get(name, station.servers)
        return per_node(working, len(self.node_region))

    def expires_at(self, now_ns: int) -> bool:
        """Return whether expired stored messages are swept now, which happens every `ttl` / 16."""
        ttl_ns = self.store.ttl_ns
        return 0 < ttl_ns < now_ns and now_ns % (-(-ttl_ns // (16 * GRID_NS)) * GRID_NS) == 0

    @property
    def agents(self) -> int:
        return sum(self.placement)

    @property
    def agents_per_gateway(self) -> int:
        """The number of equal shares into which a gateway divides its budget for transactions."""
        return -(-self.agents // len(self.gateways))

    def budgets_bits_per_s(self) -> list[int]:
        """Return the rate at which each node admits transactions; empty if there is no limit."""
        budget = self.admission.transactions
        if budget is None:
            return []
        nodes = len(self.node_region)
        copies = max(1, len(self.dissemination.receivers(nodes)) - 1)
        uplinks = per_node(self.dissemination.uplink_bps, nodes)
        return [max(1, rate * budget.link_share_ppm // (PPM * copies)) for rate in uplinks]

    @property
    def moves(self) -> bool:
        """Whether agents can change their gateways."""
        return self.directory.re_home or self.failover is not None

    @property
    def has_distant_gateways(self) -> bool:
        """Whether some agents live in a region that cannot give them both of their gateways."""
        sites = [self.node_region[gateway] for gateway in self.gateways]
        inhabited = (region for region, agents in enumerate(self.placement) if agents)
        return any(sites.count(region) < 2 for region in inhabited)

    @property
    def zones(self) -> tuple[int, ...]:
        """The zone of each validator. Without `node_zone`, each has a zone of its own."""
        return self.node_zone or tuple(range(len(self.node_region)))

    @property
    def weights(self) -> tuple[int, ...]:
        """The voting weight of each validator."""
        return self.node_weight or (1,) * len(self.node_region)

    @property
    def failback_ns(self) -> int | None:
        """How long a gateway must have worked before its agents return, or None if they don't."""
        return None if self.failover is None else self.failover.failback_ns

    @property
    def recorded(self) -> bool:
        """Whether records need versions, because replicas can lag or agents can change gateway."""
        return self.replicated or self.moves

    @property
    def replicated(self) -> bool:
        """Whether the scenario asks for more than one replica of a record."""
        per_region = self.dht.routing.replicas_per_region if self.dht else 0
        return self.directory.replicas > 1 or per_region > 0

    @property
    def replica_timeout_ns(self) -> int:
        """How long a gateway that asks replicas in turn waits for each."""
        if self.dht is not None:
            return self.dht.routing.rpc_timeout_ns
        return self.directory.timeout_ns // self.directory.replicas

    @property
    def has_floods(self) -> bool:
        """Whether an attack sends requests of its own."""
        return any(isinstance(attack, Flood) for attack in self.attacks)

    @property
    def onward(self) -> RelayParameters:
        """The relay parameters or, without relays, placeholders for stations that stay idle."""
        idle = RelayParameters(station=self.ingress, uplink=self.uplink, downlink=self.downlink)
        return self.relay or idle

    def lies(self, on: Collection[int]) -> list[int]:
        """Return each node's kind of false answer while the attacks in `on` are active.

        The value is 0 for an honest node. If several attacks control a node, the first one decides.
        """
        lies = [0] * len(self.node_region)
        for place, attack in enumerate(self.attacks):
            if place in on and isinstance(attack, Lies):
                for node in attack.nodes:
                    lies[node] = lies[node] or attack.lie
        return lies

    def withholding(self, on: Collection[int]) -> tuple[int, ...]:
        """Return the nodes that withhold batches while the attacks in `on` are active."""
        active = (attack for place, attack in enumerate(self.attacks) if place in on)
        return tuple(node for one in active if isinstance(one, Withholding) for node in one.nodes)

    def __post_init__(self) -> None:
        """Check constraints between settings. The scenario loader checks each setting's range."""
        stations: list[Workers] = [self.ingress, self.egress, self.directory]
        if self.relay is not None:
            stations.append(self.relay.station)
        sizes = [t.size_bytes + t.size_spread_bytes for t in self.traffic]
        largest = max((self.directory.answer_bytes, *sizes))
        demands = {
            "it needs a gateway": bool(self.gateways),
            "every gateway must be a validator": all(
                0 <= g < len(self.node_region) for g in self.gateways
            ),
            "batches use a relay tree or regional relays, not both": not (
                self.dissemination.fanout and self.dissemination.relays
            ),
            "there may be at most 255 regions": len(self.placement) < 256,
            "the service time of one request must stay below 2**31 ns (2.1 s)": all(
                work_ns(station, largest + 1024) + max(self.verify_ns) < 1 << 31
                for station in stations
            ),
        }
        problems = [text for text, holds in demands.items() if not holds]
        if problems:
            raise ValueError("agent model: " + "; ".join(problems))
