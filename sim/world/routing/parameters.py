"""The parameters of the DHT, and the codes for its modes, lookup outcomes and misbehaviour."""

from __future__ import annotations

from dataclasses import dataclass

KADEMLIA, HIERARCHICAL = range(2)
KINDS = ("kademlia", "hierarchical")
RECURSIVE, ITERATIVE = range(2)
STYLES = ("recursive", "iterative")

FOUND, NOT_FOUND, TIMED_OUT, POISONED = range(4)
OUTCOMES = ("found", "not_found", "timed_out", "poisoned")

HONEST, DROP, POISON = range(3)
BEHAVIOURS = ("honest", "drop", "poison")
"""How a node treats queries: it answers, stays silent, or names the key's nearest colluders."""
AIMED = 4
"""A flag added to a node's behaviour: it misbehaves only for the targeted keys."""

WORLD, REGION, ZONE = range(3)
"""Kinds of rings, outermost first."""

QUORUM = 1
"""A flag of a lookup's purpose: it needs a quorum, and so ends only at a global replica."""
WRITE = 2
"""A flag of a lookup's purpose: if it is iterative, it goes on to find all the closest nodes."""

SAMPLED_PER_S = 16
"""The most lookups that are run per second to price maintenance. Their sizes vary by about a fifth,
so a second's bytes are within about 5 %."""

MAX_K = 64
MAX_REPLICAS = 64
MAX_B = 8
MAX_ALPHA = 16
MAX_PATHS = 8
MIN_ID_BITS = 8
MAX_ID_BITS = 64
COLLISION_ODDS = 1_000
"""An id length is refused if the odds of any collision exceed 1 in 2 x COLLISION_ODDS."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RoutingParameters:
    """The shape of the routing tables and the way in which lookups proceed.

    The defaults k = 20 and alpha = 3 are from Maymounkov and Mazieres, "Kademlia", IPTPS 2002.
    """

    kind: int = KADEMLIA
    """KADEMLIA has one ring, the world. HIERARCHICAL has rings for zones, regions and the world."""
    style: int = RECURSIVE
    k: int = 20
    """The number of contacts per bucket, and per response."""
    b: int = 1
    """The number of id bits resolved per hop. Each level has 2**b - 1 buckets."""
    id_bits: int = 64
    alpha: int = 3
    """The number of parallel requests of an iterative lookup."""
    disjoint_paths: int = 1
    holders: int = 0
    """The number of a record's replicas in the global ring; 0 means one. A hierarchical DHT keeps
    as many in the ring of the record's home region."""
    replicas_per_region: int = 0
    """If positive, every region's ring of a hierarchical DHT keeps this many replicas instead."""
    replicate_ns: int = 3_600_000_000_000
    """The time after which a replica copies a record to its targets: one hour, as in Kademlia."""
    republish_ns: int = 86_400_000_000_000
    """The time after which the publisher renews a record: one day, as in Kademlia."""
    expiry_ns: int = 0
    """How long replicas keep a record that is not renewed. 0 means twice `republish_ns`."""
    proximity: bool = True
    """Whether a bucket's k contacts are chosen from 2k draws, preferring the node's own region."""
    rpc_timeout_ns: int = 500_000_000
    """How long a lookup waits for a response. A later one is ignored."""
    rpc_bytes: int = 96
    """The size of a request, or of a response without contacts: UDP and IPv6 headers (48 B), a
    message type and a transaction number (8 B), and two 160-bit ids as in Kademlia (40 B)."""
    contact_bytes: int = 26
    """The size of a contact in a response: IPv6 address (16 B), port (2 B) and 64-bit id (8 B)."""
    refresh_ns: int = 3_600_000_000_000
    """The time between two refreshes of a routing table: one hour, as in Kademlia."""
    deadline_ns: int = 0
    """A lookup times out if its query has not reached the owner by then. 0 means no deadline."""

    def __post_init__(self) -> None:
        problems = [text for holds, text in self._requirements() if not holds]
        if problems:
            raise ValueError("routing: " + "; ".join(problems))

    def _requirements(self) -> list[tuple[bool, str]]:
        """Return for each constraint whether it holds, and the error if it does not."""
        return [
            (
                self.kind in range(len(KINDS)),
                f"kind {self.kind}: need 0 (kademlia) or 1 (hierarchical)",
            ),
            (
                self.style in range(len(STYLES)),
                f"style {self.style}: need 0 (recursive) or 1 (iterative)",
            ),
            (1 <= self.k <= MAX_K, f"k {self.k}: need 1 to {MAX_K}"),
            (1 <= self.b <= MAX_B, f"b {self.b}: need 1 to {MAX_B}"),
            (
                MIN_ID_BITS <= self.id_bits <= MAX_ID_BITS,
                f"id_bits {self.id_bits}: need {MIN_ID_BITS} to {MAX_ID_BITS}",
            ),
            (1 <= self.alpha <= MAX_ALPHA, f"alpha {self.alpha}: need 1 to {MAX_ALPHA}"),
            (
                1 <= self.disjoint_paths <= MAX_PATHS,
                f"disjoint_paths {self.disjoint_paths}: need 1 to {MAX_PATHS}",
            ),
            (
                0 <= self.holders <= MAX_REPLICAS,
                f"holders {self.holders}: need 0 to {MAX_REPLICAS}",
            ),
            (
                0 <= self.replicas_per_region <= MAX_REPLICAS * (self.kind == HIERARCHICAL),
                f"replicas_per_region: need 0 to {MAX_REPLICAS}, and a hierarchical DHT",
            ),
            (self.replicate_ns > 0, "replicate must be positive"),
            (self.republish_ns > 0, "republish must be positive"),
            (self.expiry_ns >= 0, "expiry must not be negative"),
            (self.rpc_timeout_ns > 0, "rpc_timeout must be positive"),
            (self.refresh_ns > 0, "refresh must be positive"),
            (self.rpc_bytes > 0 and self.contact_bytes > 0, "message sizes must be positive"),
            (self.deadline_ns >= 0, "deadline must not be negative"),
        ]


def check_id_bits(id_bits: int, nodes: int) -> None:
    """Raise ValueError if 2**id_bits < 1,000 x nodes**2, which makes id collisions too likely."""
    need = (nodes * nodes * COLLISION_ODDS - 1).bit_length()
    if id_bits < need:
        raise ValueError(
            f"id_bits {id_bits} are too few for {nodes:,} nodes: two of them would share an "
            f"id with odds above 1 in {2 * COLLISION_ODDS:,}; need {need} or more, or fewer nodes"
        )
