"""The tables that the plane hands out, all integers.

Owns: column names and order, outcome codes, latency buckets.
Must not know: how rows are counted, where they are stored.
"""

from __future__ import annotations

from typing import NamedTuple

from sim.world.chance import I64
from sim.world.latency_buckets import SUB_BITS, bucket_of

OUTCOMES = ("offered", "delivered", "stored", "retried", "dropped", "released")
OFFERED, DELIVERED, STORED, RETRIED, DROPPED, RELEASED = range(len(OUTCOMES))

REGIONS = ("source_region", "destination_region")
TRAFFIC = ("second", "kind", *REGIONS, "outcome", "reason", "messages", "bytes")
"""`reason` 0 where there is none; `bytes`: payload sizes."""
LATENCY = ("second", "kind", *REGIONS, "bucket", "count")
STATION = ("second", "class", "station", "served", "busy_ns", "waited_ns", "queue_max", "dropped")
"""By the second in which a service starts, or a queue is met, or a job is lost. `station`: its
node. `busy_ns`: service given, all servers. `dropped`: refused by a full queue or a node that is
down, or lost in a crash."""
SAMPLES = (
    *("message", "kind", "source", "destination", *REGIONS),
    *("created_ns", "finished_ns", "reason", "attempts", "size_bytes"),
)
"""`reason`: `kinds.DELIVERED` or why it was dropped; `destination` -1 where there is none."""

LOOKUP_SUMS = (
    *("lookups", "depth", "rounds", "rpcs", "messages", "bytes", "crossings", "timeouts"),
)
LOOKUPS = ("second", "kind", *REGIONS, "outcome", *LOOKUP_SUMS)
"""Questions to the directory by the second in which they were asked. `kind`: of `kinds.QUESTIONS`;
regions of the asking gateway and of the host that was found (the asker's own where none was)."""
LOOKUP_OUTCOMES = ("found", "not_found", "timed_out", "poisoned")
ROUTE_FOUND, ROUTE_NOT_FOUND, ROUTE_TIMED_OUT, ROUTE_POISONED = range(len(LOOKUP_OUTCOMES))
LOOKUP_LATENCY = LATENCY
"""From the question to its answer at the gateway, by the second in which the answer left."""
REGISTRY = ("second", "node", "event", "count", "bytes")
"""What happened at a host of the registry, or at the gateway that asked it."""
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
)
"""`read`, `write`: served by the node. `stale`: reads that it answered without the newest version.
`no_quorum`: questions that too few replicas could confirm. `limited`: registrations that the node,
a gateway, did not pass on. `lost_write`: acknowledged writes that went down with the node.
`re_homed`: agents that moved to the node. `taken_over`: shards that it took over or got back.
`moved_in`: records that it was sent for that, with their bytes."""
(READ, WRITE, STALE, FAILED_QUORUM, LIMITED, LOST_WRITE, RE_HOMED, TAKEN_OVER, MOVED_IN) = range(
    len(REGISTRY_EVENTS)
)

BATCHES = ("second", "leg", *REGIONS, "batches", "messages", "bytes")
"""Batches between gateways by the second in which they left. `leg`: 0, or 1 for those that go on
from where messages entered a region; `bytes`: on the wire."""

RECORDS = ("second", *REGIONS, "records")
"""Records of the directory that went from node to node: written, copied or handed over."""

COPY_KINDS = ("transaction_batch", "pulled_batch")
COPIES = TRAFFIC
"""Copies of transaction batches; `kind`: of `COPY_KINDS`. They are offered when they have left
their sender's uplink, and delivered when they are through their receiver's downlink."""
COPY_STATIONS = STATION
"""The uplinks, downlinks and signature checks of those copies; `queue_max` is `NOT_MEASURED`."""
NOT_MEASURED = -1

COLUMNS = (
    *(TRAFFIC, LATENCY, STATION, SAMPLES, LOOKUPS, LOOKUP_LATENCY, REGISTRY, BATCHES),
    *(RECORDS, COPIES, COPY_STATIONS),
)
"""By table, as in `Drained`: named as the recorder names them."""

BUCKETS = (45 - SUB_BITS + 1) << SUB_BITS
"""32 an octave (HdrHistogram's layout); latencies above 2**45 ns (ten hours) share the last."""


class Drained(NamedTuple):
    """Columns by table; each array int64[rows], names as in the constants of this module."""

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


class Counters(NamedTuple):
    """Messages by kind, since the start."""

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


def capped_bucket(value_ns: int) -> int:
    """Return the latency bucket of a value >= 0."""
    return min(bucket_of(value_ns), BUCKETS - 1)
