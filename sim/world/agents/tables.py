"""The columns and codes of the tables that the agent model produces. All values are integers."""

from __future__ import annotations

from typing import NamedTuple

from sim.world.chance import I64
from sim.world.latency_buckets import FINE_BITS, SUB_BITS

OUTCOMES = ("offered", "delivered", "stored", "retried", "dropped", "released")
OFFERED, DELIVERED, STORED, RETRIED, DROPPED, RELEASED = range(len(OUTCOMES))

REGIONS = ("source_region", "destination_region")
TRAFFIC = ("second", "kind", *REGIONS, "outcome", "reason", "messages", "bytes")
"""`reason` is 0 if there is none, and `bytes` sums the payload sizes."""
LATENCY = ("second", "kind", *REGIONS, "bucket", "count")
STATION = ("second", "class", "station", "served", "busy_ns", "waited_ns", "queue_max", "dropped")
"""The load of each station, by the second in which a service starts or a job arrives or is lost.

`station` is the node. `busy_ns` sums the service time of all servers. `dropped` counts jobs that
were refused by a full queue or a crashed node, or lost in a crash.
"""
SAMPLES = (
    *("message", "kind", "source", "destination", *REGIONS),
    *("created_ns", "finished_ns", "reason", "attempts", "size_bytes"),
)
"""`reason` is `kinds.DELIVERED` or the drop reason. `destination` is -1 if there is none."""

LOOKUP_SUMS = (
    *("lookups", "depth", "rounds", "rpcs", "messages", "bytes", "crossings", "timeouts"),
)
LOOKUPS = ("second", "kind", *REGIONS, "outcome", *LOOKUP_SUMS)
"""Directory queries, by the second in which they were made.

`kind` indexes `kinds.QUERY_KINDS`. The regions are those of the asking gateway and of the host that
was found. If no host was found, both are the gateway's region.
"""
LOOKUP_OUTCOMES = ("found", "not_found", "timed_out", "poisoned")
ROUTE_FOUND, ROUTE_NOT_FOUND, ROUTE_TIMED_OUT, ROUTE_POISONED = range(len(LOOKUP_OUTCOMES))
LOOKUP_LATENCY = LATENCY
"""The time from a query to its answer's arrival at the gateway, by the second the answer left."""
LOOKUP_HOPS = ("second", "kind", "hops", "count")
"""The DHT lookups that reached a replica, by their `depth`. `MOST_HOPS` stands for any more."""
MOST_HOPS = 63
DHT_RECORD_SUMS = (
    *("records", "replicas", "unreachable", "became_unreachable", "longest_ns", "republished"),
)
REGISTERED, REPLICAS, UNREACHABLE, BECAME_UNREACHABLE, LONGEST, REPUBLISHED = range(6)
DHT_RECORDS = ("second", "source_region", *DHT_RECORD_SUMS)
"""The records of each region's registered agents in the DHT, at the end of each second."""
REGISTRY = ("second", "node", "event", "count", "bytes")
"""Events at a registry host, or at the gateway that queried it."""
REGISTRY_EVENTS = (
    "read",
    "write",
    "stale",
    "no_quorum",
    "limited",
    "lost_write",
    "re_homed",
    "taken_over",
    "moved_in",
    "failed_over",
    "failed_back",
)
"""The events that are counted for each node.

- `read`, `write`: queries that the node served.
- `stale`: reads that it answered without the newest version.
- `no_quorum`: queries that too few replicas could confirm.
- `limited`: registrations that the node refused as a gateway.
- `lost_write`: acknowledged writes that were lost with the node.
- `re_homed`: agents that moved to the node.
- `taken_over`: shards that it took over or got back.
- `moved_in`: records that it received for those shards or in a DHT's handovers, with their bytes.
- `failed_over`: agents that moved to the node because their own gateways did not serve them.
- `failed_back`: agents that moved back to the node, their first home.
"""
READ, WRITE, STALE, FAILED_QUORUM, LIMITED, LOST_WRITE = range(6)
RE_HOMED, TAKEN_OVER, MOVED_IN, FAILED_OVER, FAILED_BACK = range(6, len(REGISTRY_EVENTS))

AVAILABILITY = ("time_ns", "source_region", "online", "cut_off")
"""The online agents of each region, and those of them without a running gateway that is connected
to the network, from the time step that starts at `time_ns`. There are rows when a count changes
during an outage or ends it."""

DEMAND = ("time_ns", "source_region", "online", "requests")
"""The honest requests of each region in the time step that starts at `time_ns`, and the region's
online agents at the end of that step. A step without requests has a row only if those changed."""
SETBACKS = ("second", "kind", "source_region", "offered_ns", "outcome", "until_ns", "count")
"""The requests of `DEMAND` that were not served in time by their first attempt.

`offered_ns` is the start of the time step in which they were offered. `until_ns` is the end of the
last time step in which they are known to have met the failure.
"""
SETBACK_OUTCOMES = (
    *("failed", "late", "recovered", "excused", "retrying", "waiting"),
    *("served_on_return", "missed_on_return", "waiting_on_return", "late_at_departure"),
)
(
    FAILED,
    LATE,
    RECOVERED,
    EXCUSED,
    RETRYING,
    WAITING,
    SERVED_ON_RETURN,
    MISSED_ON_RETURN,
    WAITING_ON_RETURN,
    LATE_AT_DEPARTURE,
) = range(len(SETBACK_OUTCOMES))

DUPLICATES = ("second", "kind", "source_region", "count")
"""The attempts that were completed after another attempt of the same request."""

BATCHES = ("second", "leg", *REGIONS, "batches", "messages", "bytes")
"""Batches between gateways, by the second in which they left. `leg` is 1 for batches that an entry
gateway forwards, and otherwise 0. `bytes` is the size on the wire."""

RECORDS = ("second", *REGIONS, "records", "answers", "maintenance", "maintenance_bytes", "requests")
"""Directory records sent between nodes for a write or a shard's handover, the directory's answers
to gateways, and the messages that maintain a DHT: its lookups, and the records that it copies.
`requests` are those that gateways send to further replicas after a lookup."""
MAINTENANCE = 2
"""The place of `maintenance` among the sums of `RECORDS`. Its bytes follow."""
REQUESTS = 4
"""The place of `requests`, which is the last."""

COPY_KINDS = ("transaction_batch", "pulled_batch", "resent_batch")
SENT, PULLED, RESENT = range(len(COPY_KINDS))
COPIES = TRAFFIC
"""Copies of transaction batches; `kind` indexes `COPY_KINDS`. A copy is offered when it has left
its sender's uplink, and delivered when it has passed its receiver's downlink."""
COPY_STATIONS = STATION
"""The uplinks, downlinks and signature checks of those copies; `queue_max` is `NOT_MEASURED`."""
NOT_MEASURED = -1

MACHINE_SUMS = ("sent_bytes", "received_bytes", "to_users_bytes", "from_users_bytes", "agents")
SENT_BYTES, RECEIVED_BYTES, TO_USERS_BYTES, FROM_USERS_BYTES, CONNECTED = range(len(MACHINE_SUMS))
MACHINES = ("second", "node", *MACHINE_SUMS)
"""What crossed each node's link, by the second in which a transmission ended, and the online agents
that used the node at the end of that second."""
COPY_LINKS = MACHINES
"""The same for the copies of transaction batches, which only have bytes sent and received."""

# The part of `TRAFFIC` and `LATENCY` that comes from the requests of floods.
ATTACK_TRAFFIC = TRAFFIC
ATTACK_LATENCY = LATENCY

BLAME_SUMS = ("held_too_long", "wrongly_refused")
HELD_TOO_LONG, WRONGLY_REFUSED = range(len(BLAME_SUMS))
BLAME = ("second", "kind", "source_region", *BLAME_SUMS)
"""Honest requests that the offline store released after their deadline, and those that were refused
for lack of a registration through the network's fault."""

COLUMNS = (
    *(TRAFFIC, LATENCY, STATION, SAMPLES, LOOKUPS, LOOKUP_LATENCY, REGISTRY, BATCHES),
    *(RECORDS, COPIES, COPY_STATIONS, AVAILABILITY, MACHINES, COPY_LINKS),
    *(ATTACK_TRAFFIC, ATTACK_LATENCY, BLAME, DEMAND, DUPLICATES, SETBACKS),
    *(LOOKUP_HOPS, DHT_RECORDS),
)
"""The columns of each table in the order of `DrainedTables`, as the recorder names them."""

BUCKETS = (45 - SUB_BITS + 1) << SUB_BITS
"""There are 32 buckets per power of two. Latencies above 2**45 ns (ten hours) share the last."""
FINE_BUCKETS = (45 - FINE_BITS + 1) << FINE_BITS
"""The fine buckets that cover the same latencies."""


class DrainedTables(NamedTuple):
    """The tables, each a mapping from the column names in this module to int64 arrays."""

    traffic: dict[str, I64]
    latency: dict[str, I64]
    stations: dict[str, I64]
    samples: dict[str, I64]
    lookups: dict[str, I64]
    lookup_latency: dict[str, I64]
    registry: dict[str, I64]
    batches: dict[str, I64]
    records: dict[str, I64]
    copies: dict[str, I64]
    copy_stations: dict[str, I64]
    availability: dict[str, I64]
    machines: dict[str, I64]
    copy_links: dict[str, I64]
    attack_traffic: dict[str, I64]
    attack_latency: dict[str, I64]
    blame: dict[str, I64]
    demand: dict[str, I64]
    duplicates: dict[str, I64]
    setbacks: dict[str, I64]
    lookup_hops: dict[str, I64]
    dht_records: dict[str, I64]


class Counters(NamedTuple):
    """The number of messages of each kind since the start."""

    offered: tuple[int, ...]
    delivered: tuple[int, ...]
    stored: tuple[int, ...]
    in_flight: tuple[int, ...]
    dropped: tuple[int, ...]
    dropped_by_reason: tuple[int, ...]
    retried: int

    def conserved(self) -> bool:
        """Return whether offered = delivered + stored + in flight + dropped, for every kind."""
        parts = zip(self.delivered, self.stored, self.in_flight, self.dropped, strict=True)
        return all(o == sum(p) for o, p in zip(self.offered, parts, strict=True))
