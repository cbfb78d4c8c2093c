"""The `agents.directory` section of a scenario: routing, replication, caching and limits.

The models behind these settings are in `sim.world.routing` and `sim.world.registry`.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Literal, TypeAlias

from sim.protocol.units import PPM
from sim.settings.fields import ByKind, Count, Flag, duration, rate, settings, share, size
from sim.settings.selection import MAX_VALIDATORS

RECORD_BYTES = 7_552
"""The size of a signed registration; see `Directory.record_size_bytes`."""
DEFAULT_ALPHA = 3
"""Concurrent queries of a lookup (Maymounkov and Mazieres, "Kademlia", 2002, section 2.3)."""


@settings
class GatewayNodes:
    """Each gateway is one node of the DHT."""

    kind: Literal["gateways"] = "gateways"


@settings
class RouterNodes:
    """Each region that has a gateway has a fixed number of DHT nodes, spread over its gateways."""

    kind: Literal["routers"]
    per_region: Annotated[int, Count(1, 100_000)] = 4
    """Number of DHT nodes in each region."""


@settings
class AgentNodes:
    """Every agent is a node of the DHT while it is online."""

    kind: Literal["agents"]
    share_ppm: Annotated[int, share("0.0001 %")] = PPM
    """Share of the agents that are servers. The others are clients, as in libp2p: they keep routing
    tables and make lookups, but store no records, and no other node has them as contacts."""
    undialable_ppm: Annotated[int, share()] = 0
    """Share of the servers that accept no connections, as behind a NAT. They enter routing tables,
    but every request to them times out. At least one server stays dialable."""


def server_counts(agents: int, share_ppm: int, undialable_ppm: int) -> tuple[int, int]:
    """Return how many agents are servers that can be dialled, and how many are servers at all."""
    servers = max(1, agents * share_ppm // PPM)
    return max(1, servers - servers * undialable_ppm // PPM), servers


DhtNodes: TypeAlias = Annotated[GatewayNodes | RouterNodes | AgentNodes, ByKind()]


@settings
class OneHop:
    """Every gateway knows the hosts of every shard, and sends each query directly to one of
    them."""

    kind: Literal["one_hop"] = "one_hop"


@settings
class _Dht:
    """The settings that both kinds of DHT share."""

    nodes: DhtNodes = GatewayNodes()
    """Which machines are the nodes of the DHT: gateways, dedicated routers or agents."""
    k: Annotated[int, Count(1, 64)] = 20
    """Number of contacts per bucket (Maymounkov and Mazieres, "Kademlia", 2002, section 2.2)."""
    b: Annotated[int, Count(1, 8)] = 1
    """Number of id bits that one hop resolves. Each level of a routing table has 2^b - 1
    buckets."""
    id_bits: Annotated[int, Count(8, 64)] = 64
    """Length of a node id in bits. 2^id_bits must be at least 1,000 times the square of the number
    of nodes, so that fewer than one run in 2,000 has an id collision."""
    style: Literal["recursive", "iterative"] = "recursive"
    """How a lookup proceeds. `recursive`: each node forwards the query to the next. `iterative`:
    the requester contacts each node itself."""
    alpha: Annotated[int, Count(1, 16)] | None = None
    """Number of parallel requests of an iterative lookup; 3 if omitted. A recursive lookup always
    has one."""
    disjoint_paths: Annotated[int, Count(1, 8)] = 1
    """Number of node-disjoint paths over which each query is looked up. The first response wins."""
    proximity: Annotated[bool, Flag()] = True
    """Whether a node prefers contacts in its own region when a bucket has more candidates than it
    can hold."""
    rpc_timeout_ns: Annotated[int, duration("1 ms", "1 min")] = 500_000_000
    """How long a lookup waits for a contact's response. A later response is ignored, so this must
    exceed the longest round trip between nodes."""
    rpc_size_bytes: Annotated[int, size("1 B", "64 KiB")] = 96
    """Size of a request, and of the header of a response. The default covers IPv6 and UDP headers
    (48 B), a 20-byte target, and a transaction id with the sender's contact (28 B)."""
    contact_size_bytes: Annotated[int, size("0 B", "4 KiB")] = 38
    """Size of one contact in a response: a 20-byte id, an IPv6 address and a port (BEP 32)."""
    refresh_ns: Annotated[int, duration("1 s", "365 d")] = 600_000_000_000
    """Interval between routing table refreshes, each of which costs a lookup per bucket. The
    default is that of go-libp2p-kad-dht."""
    replicate_ns: Annotated[int, duration("1 s", "365 d")] = 3_600_000_000_000
    """Interval at which one replica copies a record to the live nodes closest to its key, which
    replaces replicas that have left. It is rounded up to whole seconds. The default is
    Kademlia's."""
    republish_ns: Annotated[int, duration("1 s", "365 d")] = 86_400_000_000_000
    """Interval at which an agent's gateway renews the agent's record, which also restores one that
    has lost all its replicas. It is rounded up to whole seconds. The default is Kademlia's."""
    expiry_ns: Annotated[int, duration("1 s", "730 d")] | None = None
    """Time after its last write or renewal at which replicas delete a record. If omitted, it is
    twice `republish`, about as in libp2p."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Kademlia(_Dht):
    """A flat Kademlia DHT, with one id space for all regions."""

    kind: Literal["kademlia"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Hierarchical(_Dht):
    """A DHT of nested rings: zone, region and world (Ganesan et al., "Canon in G Major", 2004)."""

    kind: Literal["hierarchical"]
    replicas_per_region: Annotated[int, Count(1, 64)] | None = None
    """Number of replicas of each record in every region's own ring, in addition to the `replicas`
    in the global ring. Lookups then stay in their region. If omitted, only the ring of the agent's
    home region has replicas, as many as the global ring."""


Routing: TypeAlias = Annotated[OneHop | Kademlia | Hierarchical, ByKind()]


@settings
class RegistrationLimits:
    """Token buckets that limit registrations. If a rate is omitted, that limit does not apply."""

    gateway_rate_nhz: Annotated[int, rate("0.001 /s", "1000000 /s")] | None = None
    """Sustained rate of registrations that one gateway accepts; unlimited if omitted."""
    gateway_burst: Annotated[int, Count(1, 10_000_000)] | None = None
    """Number of registrations that one gateway accepts at once after an idle period; 100 if
    omitted."""
    rate_nhz: Annotated[int, rate("0.001 /s", "10000000 /s")] | None = None
    """Sustained rate of registrations that all gateways together accept; unlimited if omitted."""
    burst: Annotated[int, Count(1, 100_000_000)] | None = None
    """Number of registrations that all gateways together accept at once after an idle period; 1,000
    if omitted."""
    reserve_ppm: Annotated[int, share("1 %", "100 %")] | None = None
    """Share of each burst that is reserved for registered agents, so that they can fail over during
    a flood. Each may use it four times at once, and then at its equal share of the rate. Beyond
    that, it competes with new agents for the rest. If omitted, all registrations compete."""


@settings
class Directory:
    """The directory that maps agents to gateways: its shards, their replicas, and the caches."""

    routing: Routing = Hierarchical(kind="hierarchical")
    """How a query reaches the host of the record: in one hop, or through a DHT. CretoAI's design
    specifies a hierarchical DHT; using the gateways as its nodes is our assumption."""
    shards: Annotated[int, Count(1, MAX_VALIDATORS)] | None = None
    """Number of shards. Each shard's first host is a gateway, picked round-robin across regions. If
    omitted, every gateway hosts one. This applies to `one_hop`; in a DHT, each node holds the keys
    nearest to its id."""
    servers: Annotated[int, Count(1, 1_024)] = 2
    """Number of queries that a directory host serves in parallel."""
    service_ns: Annotated[int, duration("1 ns", "10 s")] = 20_000
    """Fixed service time of one query."""
    service_per_kib_ns: Annotated[int, duration("0 s", "1 s")] = 0
    """Additional service time per KiB of a query."""
    queue: Annotated[int, Count(1, 10_000_000)] = 50_000
    """Number of queries that may wait at a directory host. Further queries are refused."""
    query_bytes: Annotated[int, size("0 B", "64 KiB")] = 64
    """Size of a query that a gateway sends to the directory."""
    answer_size_bytes: Annotated[int, size("0 B", "1 MiB")] | None = None
    """Size of the directory's response, from the host to the gateway and on to the agent. Default:
    333 B, a record's entry without its key and signature."""
    replicas: Annotated[int, Count(1, 64)] = 3
    """Number of replicas of each record. It is capped at the number of gateways or DHT nodes. With
    `one_hop`, there are at most 16, on distinct gateways in as many regions as possible. In a DHT,
    they are the nodes of the global ring that are closest to the key, in any region."""
    reads: Literal["nearest", "first_found", "best_of_two", "quorum"] = "nearest"
    """How reads are answered. `nearest`: by the nearest replica alone. `first_found`: after "not
    found", the gateway asks the other replicas in turn. `best_of_two`: it asks until two have
    returned the record, and takes the newer version. `quorum`: with the newest version among a
    majority of the replicas."""
    writes: Literal["one", "quorum"] = "quorum"
    """When a write is acknowledged. `one`: when one replica has it. `quorum`: when a majority of
    the replicas have it. A network too small for its `replicas` uses `one` if only one or two fit,
    since a majority would then survive no crash."""
    replication_lag_ns: Annotated[int, duration("0 s", "1 h")] = 0
    """Delay before an acknowledged write is sent to the replicas that lack it."""
    record_size_bytes: Annotated[int, size("1 B", "1 MiB")] | None = None
    """Size of a record when it is transferred to another host. If omitted, it is 7,552 B, the size
    of a signed registration: an ML-DSA-87 public key (2,592 B), a signature (4,627 B) and a 333 B
    entry."""
    registration_limits: RegistrationLimits | None = None
    """Rate limits on registrations; none if omitted."""
    re_home: Annotated[bool, Flag()] = True
    """Whether an agent whose home gateway is known to be down moves permanently to its secondary
    gateway when one of its retries arrives there. This can happen sooner than a `failover`."""
    cache_slots: Annotated[int, Count(0, 10_000_000)] = 8_192
    """Number of entries in each gateway's cache of directory responses. 0 disables the cache."""
    cache_ttl_ns: Annotated[int, duration("0 s", "1 d")] = 30_000_000_000
    """How long a cached response stays valid, counted from the start of its lookup."""
    timeout_ns: Annotated[int, duration("100 ms", "10 min")] = 2_000_000_000
    """How long a gateway waits for the directory's response. A host that has been down for this
    long is marked as down and avoided. The default lets a lookup get past two silent contacts."""
    lease_ns: Annotated[int, duration("0 s", "365 d")] = 0
    """Lifetime of a registration that is not renewed. `0 s` means that registrations never expire.
    See `workload.registrations` for which agents can register again after their lease expires."""
    registered_ppm: Annotated[int, share()] = 1_000_000
    """Share of the agents that are registered at the start."""
    warm_start: Annotated[bool, Flag()] = True
    """Whether caches and leases start in the steady state of the workload. With `false`, caches
    start empty, as after a restart of all gateways, and remaining lease times are uniform up to
    `lease`, so some leases expire before their first renewal."""

    @property
    def replicas_per_region(self) -> int:
        """The number of replicas in each region's ring; 0 without per-region placement."""
        routing = self.routing
        return (routing.replicas_per_region or 0) if isinstance(routing, Hierarchical) else 0

    @property
    def records_per_read(self) -> int:
        """The number of records for which a gateway asks replicas in turn; 0 if it asks once."""
        return {"first_found": 1, "best_of_two": 2}.get(self.reads, 0)

    def replica_slots(self, regions: int) -> int:
        """Return the most replicas that a record has if gateways are in so many regions."""
        at_home = self.replicas * (isinstance(self.routing, Hierarchical) and regions > 1)
        return self.replicas + (self.replicas_per_region * regions or at_home)

    @property
    def answer_bytes(self) -> int:
        """The size of an answer, with its default."""
        return 333 if self.answer_size_bytes is None else self.answer_size_bytes

    @property
    def record_bytes(self) -> int:
        """The size of a record when it is transferred to another host."""
        return RECORD_BYTES if self.record_size_bytes is None else self.record_size_bytes


DEFAULT_DIRECTORY = Directory()
"""The directory of a scenario that does not configure one."""
