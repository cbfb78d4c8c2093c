"""Build a DHT, and change its nodes' liveness, behaviour and links.

As in Kademlia, each node has a random id, and a record is sent to the live nodes whose ids are
closest to its key by XOR distance. A node knows up to k contacts in each range of distances (a
*bucket*), so a lookup reaches a key in O(log n) hops. Contacts go stale between refreshes.

A *ring* is a set of nodes that route among themselves. A flat DHT uses only the global ring. In a
hierarchical one, a lookup starts in the ring of its zone or region and moves outwards only as far
as it must, which keeps most hops local.

A *member* is a gateway, router or agent in the caller's numbering, and a *node* is a member's rank
in the order of ids. *Clients* only ask, so they are in no ring, and are ranked after all *servers*.
`build` turns members into `DhtArrays`, which lookups read, and whose layout follows the public
functions below. `kernels` has the lookups.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM, SECOND_NS
from sim.world.chance import I64, U64, Chance, mix, mix_array
from sim.world.kernels.compiler import by_address
from sim.world.kernels.shared import LINE_BYTES, aligned_rows, line_dtype, records
from sim.world.network.regions import split_site
from sim.world.network.tables import NetworkTables
from sim.world.routing.parameters import (
    HIERARCHICAL,
    HONEST,
    ITERATIVE,
    MAX_ALPHA,
    MAX_K,
    MAX_REPLICAS,
    REGION,
    WORLD,
    ZONE,
    RoutingParameters,
    check_id_bits,
)

I32 = NDArray[np.int32]


@dataclass(frozen=True, slots=True, eq=False)
class Members:
    """The participants of the DHT. `host[m]` is the validator that hosts member m."""

    host: I32
    access_ns: I64
    agents: bool = False
    is_client: NDArray[np.bool_] | None = None
    """Marks the members that are clients, if there are any."""


def gateways(nodes: Sequence[int]) -> Members:
    """Return one member per gateway. `nodes` are the validators that are gateways."""
    host = np.array(nodes, dtype=np.int32)
    return Members(host, np.zeros(len(host), dtype=np.int64))


def routers(nodes: Sequence[int], host_region: Sequence[int], per_region: int) -> Members:
    """Put `per_region` routers into each region with a gateway, hosted by its gateways in turn."""
    if per_region < 1:
        raise ValueError(f"routers: {per_region} per region; need 1 or more")
    host: list[int] = []
    for region in sorted({host_region[node] for node in nodes}):
        here = [node for node in nodes if host_region[node] == region]
        host += [here[i % len(here)] for i in range(per_region)]
    return gateways(host)


def agents(home: NDArray[Any], access_ns: NDArray[Any]) -> Members:
    """Return all agents as members at their home gateways; `access_ns`: median access delays."""
    return Members(np.asarray(home, np.int32), np.asarray(access_ns, np.int64), agents=True)


def build(
    parameters: RoutingParameters,
    members: Members,
    host_site: Sequence[int] | NDArray[Any],
    network: NetworkTables,
    chance: Chance,
    *,
    host_zone: Sequence[int] | NDArray[Any] | None = None,
    ids: U64 | None = None,
) -> DhtArrays:
    """Build the DHT by sorting its members into rings.

    `host_site` is each validator's row in the network's tables. `host_zone` is each validator's
    zone, numbered across all regions. Without it, the sites serve as zones if they name any, and
    otherwise there are no zone rings. `ids` are left-aligned ids to use instead of random ones.

    Raises ValueError if the ids are too short for this many members, or are not distinct.
    """
    count = len(members.host)
    if not 1 <= count <= NODE_MASK:
        raise ValueError(f"routing: {count} nodes; need 1 to {NODE_MASK}")
    draw = np.array([chance.key(f"routing/{name}") for name in PURPOSES], dtype=np.uint64)
    if ids is None:
        ids = own_ids(parameters, members, chance)
    order, servers = _ranked(members, ids)
    node = aligned_rows(NODE_ROW, count)
    _init_node_rows(node, members, order, ids, np.asarray(host_site), network)
    if count > 1 and (node["ident"][1:] == node["ident"][:-1]).any():
        raise ValueError("routing: two members have the same id")
    phases = mix_array(int(draw[REFRESH_DRAW]), node["ident"]) % np.uint64(parameters.refresh_ns)
    node["phase_ns"] = phases
    zones = 0
    if parameters.kind == HIERARCHICAL:
        zones = _fill_zones(node, host_zone, np.asarray(host_site), network)
    regions = max(site_regions(network)) + 1
    if regions > MAX_REGIONS:
        raise ValueError(f"routing: {regions} regions; at most {MAX_REGIONS}")
    positions, rings, cells = _rings(node[:servers], regions, zones)
    ring_ids = ids[order][positions]
    places = _places(positions, servers)
    unique_bits = _unique_bits(ring_ids, rings)
    by_kind = (unique_bits[row] << 8 * kind for kind, row in enumerate(places))
    node["unique_bits"][:servers] = sum(by_kind)
    node["unique_bits"][servers:] = _NEVER_UNIQUE
    constants = _kernel_constants(parameters, servers, regions, zones, members.agents)
    constants["dropped_slots"] = slots = _dropped_slots(count, servers)
    empty: Any = np.zeros(0, dtype=np.int32)
    return DhtArrays(
        constants=constants,
        draw=draw,
        node=node,
        ids=ring_ids,
        at=positions,
        region=node["region"].astype(np.uint8),
        states=packed_states(node)[positions],
        places=places,
        rings=rings,
        cells=cells,
        node_of=_inverse_permutation(order),
        member_of=order.astype(np.int32),
        record=aligned_rows(RECORD_ROW, 0),
        **dict.fromkeys(("replicas", "by_key", "bad", "planted"), empty),
        aims=np.zeros(0, dtype=np.uint64),
        **_idle_hosts(len(host_site)),
        dropped=np.zeros(count * slots, dtype=np.int64),
        median_ns=_writable(network.median_ns),
        spread_ns=_writable(network.spread_ns),
        shape=_writable(network.shape),
        **_scratch(count, parameters.k, 0),
    )


def _inverse_permutation(order: NDArray[Any]) -> I32:
    ranks = np.empty(len(order), dtype=np.int32)
    ranks[order] = np.arange(len(order), dtype=np.int32)
    return ranks


def for_another_thread(dht: DhtArrays, lookups: int = 0) -> DhtArrays:
    """Return a DHT that shares all tables with the given one, but has its own scratch memory.

    Its `tally` starts at zero, and `failures` has room for those of so many `lookups`. It must be
    made again after `with_behaviours`.
    """
    constants = dht.constants[0]
    failures = lookups * int(constants["disjoint_paths"]) * MAX_FAILURES
    return dht._replace(**_scratch(len(dht.node), int(constants["k"]), failures))


def own_ids(parameters: RoutingParameters, members: Members, chance: Chance) -> U64:
    """Return the members' random ids, left-aligned. Raises ValueError if ids are too short."""
    check_id_bits(parameters.id_bits, len(members.host))
    key = chance.key(f"routing/{PURPOSES[AGENT_KEY if members.agents else NODE_KEY]}")
    return _keyed_ids(key, len(members.host), parameters)


def with_records(dht: DhtArrays, keys: U64, home_regions: Any) -> DhtArrays:
    """Return a DHT with a record for each key. `kernels.records.place_records` stores them.

    A home region of -1 means none. The result shares its arrays with the given DHT.
    """
    record = aligned_rows(RECORD_ROW, len(keys))
    record["key"] = keys
    record["home_region"] = home_regions
    constants = dht.constants[0]
    for number, timer in enumerate(("replicate_s", "republish_s")):
        phases = mix_array(int(dht.draw[REPUBLISH_DRAW]), np.arange(len(keys)), number)
        record[timer] = 1 + phases % np.uint64(constants[timer])
    record["expires_s"] = record["republish_s"] - constants["republish_s"] + constants["expiry_s"]
    replicas = np.full(len(keys) * int(dht.constants["slots"][0]), -1, dtype=np.int32)
    by_key = np.argsort(keys).astype(np.int32)
    return dht._replace(record=record, replicas=replicas, by_key=by_key)


def with_behaviours(
    dht: DhtArrays,
    behaviour: NDArray[Any],
    *,
    aims: U64 | None = None,
    planted: NDArray[Any] | None = None,
    planted_ppm: int = 0,
) -> DhtArrays:
    """Return a DHT in which each node behaves as `behaviour[node]` says.

    The values are HONEST, DROP or POISON, plus AIMED for a node that misbehaves only for the keys
    in `aims`. `planted` marks the nodes that may replace contacts in other nodes' tables. They
    replace `planted_ppm` of the contacts whose bucket range contains such a node.

    The result shares its arrays with the given DHT, which must not be used afterwards.
    """
    dht.node["behaviour"] = behaviour
    servers = dht.node[: dht.constants["nodes"][0]]
    bad = np.flatnonzero(servers["behaviour"] != HONEST).astype(np.int32)
    dht.constants["malicious"] = int(len(bad) > 0)
    dht.constants["planted_ppm"] = planted_ppm
    where = np.zeros(len(dht.node), dtype=np.bool_) if planted is None else planted
    return dht._replace(
        bad=bad,
        planted=np.flatnonzero(where[dht.at]).astype(np.int32),
        aims=np.unique(np.zeros(0, dtype=np.uint64) if aims is None else aims),
    )


def cut_off(dht: DhtArrays, sources: Any, targets: Any, *, blocked: bool, at_ns: int = 0) -> None:
    """Block or unblock the links from some hosts to others. A request needs both directions."""
    links = np.ix_(np.asarray(sources, np.int64), np.asarray(targets, np.int64))
    dht.cut_ns[links] = np.where(dht.cut[links] == blocked, dht.cut_ns[links], at_ns)
    dht.cut[links] = blocked
    dht.constants["cuts"] = int(dht.cut.any())


def delay_links(dht: DhtArrays, sources: Any, targets: Any, extra_ns: int) -> None:
    """Set the delay that a fault adds to the links from some hosts to others."""
    dht.extra_ns[np.ix_(np.asarray(sources, np.int64), np.asarray(targets, np.int64))] = extra_ns
    dht.constants["slowed"] |= extra_ns > 0


def drop_contacts(dht: DhtArrays, failures: Any) -> None:
    """Make the asker of each FAILURE drop its contact. The order of the failures does not matter.

    Contacts that share a slot of `dropped` displace each other, and the latest failure prevails.
    """
    slots = dht.constants["dropped_slots"][0]
    places = failures["asker"] * slots + failures["contact"] % slots
    entries = failures["failed_ns"] >> FAILED_SHIFT << NODE_BITS | failures["contact"] + 1
    np.maximum.at(dht.dropped, places, entries)
    dht.node["has_dropped"][failures["asker"]] = 1


def with_states(dht: DhtArrays, up: Any, since_ns: Any, before_ns: Any) -> DhtArrays:
    """Set each node's initial state, its start, and the start of the state before; return `dht`.

    The arguments are arrays by node. Times are negative for states that began before the run.
    """
    dht.node["up"] = up
    dht.node["since_ns"] = since_ns
    dht.node["before_ns"] = before_ns
    dht.states[:] = packed_states(dht.node)[dht.at]
    always = (dht.node["up"] == 1) & (dht.node["since_ns"] == ALWAYS_NS)
    dht.constants["changed"] = int(not always.all())
    servers = dht.node[: dht.constants["nodes"][0]]
    dialable = max(1, int(np.count_nonzero(servers["since_ns"] != UNDIALABLE_NS)))
    dht.constants["online_ppm"] = np.count_nonzero(servers["up"]) * PPM // dialable
    return dht


def make_undialable(dht: DhtArrays, nodes: NDArray[Any]) -> None:
    """Keep servers in routing tables for the whole run, although they answer no request.

    Such a node is down, so it stores no record. Its state begins in the far future, so every table
    counts it as alive when it is filled.
    """
    rows = dht.node
    rows["up"][nodes] = 0
    rows["since_ns"][nodes] = UNDIALABLE_NS
    rows["before_ns"][nodes] = ALWAYS_NS
    with_states(dht, rows["up"], rows["since_ns"], rows["before_ns"])


def change_states(dht: DhtArrays, nodes: NDArray[Any], up: Any, t_ns: int) -> None:
    """Set each of `nodes` up (1) or down (0) at `t_ns`, unless it already is, or is undialable."""
    rows = dht.node
    changed = (rows["up"][nodes] != up) & (rows["since_ns"][nodes] != UNDIALABLE_NS)
    which = nodes[changed]
    if len(which):
        rows["before_ns"][which] = rows["since_ns"][which]
        rows["since_ns"][which] = t_ns
        rows["up"][which] = np.asarray(up)[changed]
        which = which[which < dht.constants["nodes"][0]]
        dht.states[dht.places[:, which]] = packed_states(rows[which])
        dht.constants["changed"] = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class TableState:
    """Statistics of the routing tables as lookups saw them. Every visit to a bucket counts."""

    kind: str
    """`stale` if any contact was dead; otherwise `under_filled` if any bucket had fewer contacts
    than both k and the size of its range; otherwise `converged`."""
    buckets: int
    short_ppm: int
    """Share of the buckets with too few contacts."""
    contacts: int
    stale_ppm: int
    """Share of the contacts that were dead."""


def declare(dht: DhtArrays) -> TableState:
    """Summarise the routing tables that lookups have seen; converged if there were no lookups."""
    buckets = int(dht.tally[BUCKETS])
    contacts = int(dht.tally[CONTACTS])
    short = int(dht.tally[SHORT])
    stale = int(dht.tally[STALE])
    return TableState(
        kind=STALE_TABLES if stale else UNDER_FILLED if short else CONVERGED,
        buckets=buckets,
        short_ppm=short * PPM // max(1, buckets),
        contacts=contacts,
        stale_ppm=stale * PPM // max(1, contacts),
    )


# -- memory layout ---------------------------------------------------------------------------------
# A *position* is an index into `DhtArrays.ids`, which holds all rings one after another: the global
# ring (0), each region r (1 + r) and each zone z (1 + regions + z). Ids ascend within a ring.
# Routing tables are not stored; `kernels.tables` computes them on demand.

PURPOSES = (
    *("node", "agent", "capability", "contact", "refresh", "hop", "planted"),
    *("republish", "past"),
)
NODE_KEY, AGENT_KEY, CAPABILITY_KEY, CONTACT_DRAW, REFRESH_DRAW, HOP_DRAW, PLANTED_DRAW = range(7)
REPUBLISH_DRAW, PAST_DRAW = range(7, len(PURPOSES))

SHORTLIST_FACTOR = 4
"""An iterative lookup remembers the 4k nearest nodes it has heard of."""
TRIES = 16
"""At most TRIES x k positions are drawn for a bucket. After that it stays under-filled."""
SEEN_WORDS = 64
"""The number of 64-bit words in the bitmap of positions already drawn."""
MAX_AVOIDED = 64
"""A recursive query carries up to this many nodes that were silent or withheld the record."""
MAX_FAILURES = 32
"""Of each path's timeouts, up to this many make a node drop its contact."""
MAX_REGIONS = 255
CELL_NODES_BITS = 3
"""A cell of a ring's prefix index covers 4 to 8 nodes on average, under two cache lines of ids."""

# A small ring has at least 16 cells per node, up to 1,024 cells, so its ids are rarely searched.
_FINE_BITS = 4
_SMALL_INDEX_BITS = 10

LANES = 64
"""The number of recursive lookups that are interleaved, so that their cache misses overlap."""
CACHED_NODES = 1 << 13
"""Up to this many nodes, all the data that lookups read fits in the CPU cache."""
SPARE_DRAWS = 4
"""The number of positions drawn at a time beyond the minimum that could fill a bucket."""

ALWAYS_NS = -(1 << 62)
"""The start time of a state that has never changed."""
UNDIALABLE_NS = 1 << 62
"""The start time of the state of an undialable node; see `make_undialable`."""
_NEVER_UNIQUE = 0x404040
"""The `unique_bits` of a client, whose id may share any prefix with a server's."""

# An entry of `dht.dropped` is (time of the failure >> FAILED_SHIFT) << NODE_BITS | contact + 1.
NODE_BITS = 29
NODE_MASK = (1 << NODE_BITS) - 1
FAILED_SHIFT = 22
_DROPPED_ENTRIES = 1 << 22
"""Each node can drop any number of contacts up to 2,048 nodes, and four from a million on."""
_LEAST_DROPPED = 4

# A moment is a 15-bit time in units of 2**28 ns (0.27 s), with the start of the run at 2**14. Times
# outside that range are clamped to the first or last moment.
MOMENT_SHIFT = 28
MOMENT_ZERO = 1 << 14
MOMENT_LAST = (1 << 15) - 1

NODE_ROW = line_dtype(
    ("ident", np.uint64),
    ("since_ns", np.int64),
    ("before_ns", np.int64),
    ("access_ns", np.int64),
    ("phase_ns", np.int64),
    ("host", np.int32),
    ("zone", np.int32),
    ("unique_bits", np.int32),
    ("region", np.int16),
    ("site", np.int16),
    ("up", np.uint8),
    ("behaviour", np.uint8),
    ("has_dropped", np.uint8),
)
"""One node.

- `up`, `since_ns`: its state, and when that began. The previous state began at `before_ns`.
- `behaviour`: the code of its behaviour, which `with_behaviours` sets.
- `has_dropped`: whether it has ever dropped a contact.
- `site`: its row in the network's tables.
- `access_ns`: the delay added to every message to or from it.
- `phase_ns`: it refreshes its table this long before each multiple of the refresh interval.
- `unique_bits`: one byte per kind of ring, with the number of leading bits that distinguish its id
  from all others there. Deeper buckets are empty.
"""

RECORD_ROW = line_dtype(
    ("key", np.uint64),
    ("replicate_s", np.int32),
    ("republish_s", np.int32),
    ("expires_s", np.int32),
    ("unreachable_s", np.int32),
    ("copies", np.uint16),
    ("home_region", np.int16),
    ("due", np.uint8),
    itemsize=32,
)
"""One record.

- `replicate_s`, `republish_s`: the seconds at which a replica next copies it, and at which its
  publisher next renews it.
- `expires_s`: the second at which its replicas delete it, unless it is renewed or written.
- `unreachable_s`: for how many seconds in a row it has been unreachable.
- `copies`: the number of nodes that store it, whether they are up or not.
- `due`: HANDOVER, REPLICATE or REPUBLISH until that has reached all its targets, and otherwise 0.
"""
HANDOVER, REPLICATE, REPUBLISH = range(1, 4)
PAST_INTERVALS = 24
"""A record's loss before the start is looked for in up to this many intervals between copies."""

RING_ROW = np.dtype(
    [("first", np.int64), ("last", np.int64), ("cells", np.int64), ("bits", np.int64)]
)
"""One ring, at positions [first, last). Its prefix index of `bits` bits starts at `cells`."""

CONSTANTS = (
    *(field.name for field in fields(RoutingParameters)),
    *("nodes", "regions", "inner", "iterative", "agents", "changed", "malicious"),
    *("planted_ppm", "cuts", "slowed", "online_ppm", "regional", "groups", "slots"),
    *("replicate_s", "republish_s", "expiry_s", "dropped_slots"),
)
CONSTANTS_ROW = np.dtype([(name, np.int64) for name in CONSTANTS])
"""The routing parameters, and these derived values:

- `nodes`: the number of servers.
- `inner`: the kind of the innermost ring.
- `agents`: whether the nodes are agents.
- `changed`: whether any node has ever joined or left.
- `malicious`: whether there are malicious nodes.
- `planted_ppm`: the share of contacts that malicious nodes have replaced.
- `cuts`: whether some hosts cannot reach others.
- `slowed`: whether `extra_ns` or `wait_ns` has ever been positive.
- `online_ppm`: the share of the dialable servers that were up at the start.
- `regional`: the size of a record's group of replicas in a region's ring; 0 in a flat DHT.
- `groups`, `slots`: the number of a record's groups, and the sum of their sizes.
- `replicate_s`, `republish_s`, `expiry_s`: the timers of records, rounded up to whole seconds.
- `dropped_slots`: the entries of `dropped` per node, a power of two.
"""
RUNNING = np.dtype([(name, np.int64) for name in ("aimed", "lookups", "failures", "traced")])
"""Whether attackers target the current lookup's key (`aimed`), that lookup's number (`lookups`),
and the rows of `dht.failures` and of `dht.trail` that are in use."""
TRACED = np.dtype([(name, np.int64) for name in ("sender", "receiver", "ring")])
"""One request of a traced lookup. `ring` is the kind of ring that it searches."""
FAILURE = np.dtype([(name, np.int64) for name in ("asker", "contact", "failed_ns", "noticed_ns")])
"""A request to a silent contact: when its lookup began, and when the asker stopped waiting."""

CONVERGED = "converged"
UNDER_FILLED = "under_filled"
STALE_TABLES = "stale"
TALLY = ("buckets", "short", "contacts", "stale")
BUCKETS, SHORT, CONTACTS, STALE = range(len(TALLY))

LOOKUP_FIELDS = (
    "depth",
    "rounds",
    "rpcs",
    "messages",
    "bytes",
    "crossings",
    "timeouts",
    "delay_ns",
    "back_ns",
    "owner",
    "host",
    "outcome",
    "ring",
)
LOOKUP = np.dtype([(name, np.int64) for name in LOOKUP_FIELDS])
"""The result of a lookup. `ring` is the kind of ring in which it ended."""

_ASKED = ("source", "home_region", "t_ns", "ident", "attempt", "record", "purpose")
REQUEST = np.dtype([("key", np.uint64)] + [(name, np.int64) for name in _ASKED])
"""The arguments of one lookup; see `kernels.lookups.route`."""

_PROGRESS = (*_ASKED, "number", "path", "first", "aimed", "avoided")
_BUCKET = ("level", "step", "inner", "contacts", "chosen")
PATH = np.dtype(
    [("key", np.uint64)] + [(name, np.int64) for name in (*LOOKUP_FIELDS, *_PROGRESS, *_BUCKET)]
)
"""One path of a lookup in progress: the LOOKUP and REQUEST fields, and a recursive path's state.

- `owner`: the node that currently has the query, and searches its ring of kind `ring`.
- `number`: the number of the path's first message.
- `first`: the first node that accepted the query.
- `avoided`: the number of nodes in this lane's row of `dht.avoided`.
- `level`, `step`, `inner`: the owner's next bucket, and the innermost kind of ring to take it from.
- `contacts`, `chosen`: the size of the last bucket, and the position of its closest contact.
"""

HEARD = np.dtype(
    [
        ("distance", np.uint64),
        ("node", np.int64),
        ("status", np.int64),
        ("depth", np.int64),
    ]
)
"""An entry of an iterative lookup's shortlist."""
FLIGHT = np.dtype(
    [
        ("arrive_ns", np.int64),
        ("finish_ns", np.int64),
        ("number", np.int64),
        ("node", np.int64),
        ("depth", np.int64),
        ("wave", np.int64),
        ("alive", np.int64),
    ]
)
"""An iterative lookup's request in flight. `alive` says whether its response comes in time, and
`arrive_ns` is -1 if none comes at all."""


@by_address
class DhtArrays(NamedTuple):
    """All data that lookups use.

    The fields from `tally` on are written during lookups, so each thread needs its own; see
    `for_another_thread`. No node or link may change while any thread runs lookups.
    """

    constants: Any
    """One CONSTANTS_ROW."""
    draw: U64
    """The key of the random draws for each of PURPOSES."""
    node: Any
    """One NODE_ROW per node: the servers in the order of ids, and then the clients."""
    ids: U64
    """The id at each position."""
    at: I32
    """The node at each position."""
    region: NDArray[np.uint8]
    """A compact copy of each node's region, because choosing contacts reads many of them."""
    states: I32
    """A compact copy of the state of the node at each position; see `packed_states`."""
    places: I32
    """The position of each node in each kind of ring, indexed by [kind, node]."""
    rings: Any
    """One RING_ROW per ring."""
    cells: I32
    """The prefix indices: the position of the first id in each cell, followed by the ring's end."""
    node_of: I32
    """The node of each member."""
    member_of: I32
    """The member of each node."""
    record: Any
    """One RECORD_ROW per record; empty unless `with_records` has added some."""
    replicas: I32
    """The nodes that store each record, flat by [record, slot]; -1 in an empty slot. The slots of
    the global ring come first."""
    by_key: I32
    """The records in the order of their keys."""
    bad: I32
    """Malicious nodes, ascending."""
    planted: I32
    """The positions of the nodes that replace honest contacts in routing tables, ascending."""
    aims: U64
    """The keys for which nodes with the flag AIMED misbehave, ascending."""
    cut: NDArray[np.uint8]
    """For each pair of hosts, 1 if the link from the first to the second is blocked."""
    cut_ns: I64
    """For each link, when it was last blocked or opened."""
    extra_ns: I64
    """For each link, the delay that faults add."""
    wait_ns: I64
    """For each host, how long a message waits there behind the backlog of maintenance."""
    publishing: I64
    """For each host, the lookups that it has begun in this second to copy or renew records."""
    dropped: I64
    """The contacts that each node has dropped, flat by [node, contact % `dropped_slots`]."""
    median_ns: I64
    spread_ns: I64
    shape: I64
    """`median_ns`, `spread_ns` and `shape` are the network's tables, copied only if read-only."""
    tally: I64
    """Counts of TALLY over all lookups."""
    running: Any
    """One RUNNING record."""
    failures: Any
    """A FAILURE for each silent contact that lookups have met, while there is room."""
    trail: Any
    """A TRACED for each request, while there is room; only tests give it any."""
    stamp: I64
    """For each node, the lookup and path that last queried it."""
    seen: U64
    found: I64
    """Scratch space for the positions drawn for a bucket."""
    near: I64
    distance: U64
    heard: Any
    known: Any
    liars: Any
    targets: Any
    flights: Any
    path: Any
    """One PATH per interleaved lookup (lane). A lookup that runs alone uses the first."""
    bucket: I32
    """The positions of the contacts in each lane's current bucket, indexed by [lane, k]."""
    avoided: I32
    """The nodes that each lane's query does not try again, indexed by [lane, MAX_AVOIDED]."""
    active: I64
    """The lanes whose paths have not ended."""


def packed_states(node: Any) -> NDArray[np.int32]:
    """Pack each node's state as: previous state's moment << 16 | current moment << 1 | up."""
    before, since = (
        np.clip((node[name] >> MOMENT_SHIFT) + MOMENT_ZERO, 0, MOMENT_LAST).astype(np.int32)
        for name in ("before_ns", "since_ns")
    )
    packed: NDArray[np.int32] = (before << 16) | (since << 1) | node["up"].astype(np.int32)
    return packed


def _ranked(members: Members, ids: U64) -> tuple[I64, int]:
    """Return the member of each node, and the number of servers, which come first."""
    order = np.argsort(ids)
    if members.is_client is None:
        return order, len(order)
    order = order[np.argsort(members.is_client[order], kind="stable")]
    return order, len(order) - int(members.is_client.sum())


def _idle_hosts(hosts: int) -> dict[str, Any]:
    """Return the fields of a DHT that describe hosts and their links, without any fault."""
    return {
        "cut": np.zeros((hosts, hosts), dtype=np.uint8),
        "cut_ns": np.zeros((hosts, hosts), dtype=np.int64),
        "extra_ns": np.zeros((hosts, hosts), dtype=np.int64),
        "wait_ns": np.zeros(hosts, dtype=np.int64),
        "publishing": np.zeros(hosts, dtype=np.int64),
    }


def _scratch(nodes: int, k: int, failures: int) -> dict[str, Any]:
    """Return the fields of a DHT that lookups write."""
    return {
        "tally": _padded_zeros(np.int64, len(TALLY)),
        "running": _padded_zeros(RUNNING, 1),
        "failures": records(np.zeros(failures, dtype=FAILURE)),
        "trail": records(np.zeros(0, dtype=TRACED)),
        "stamp": np.zeros(nodes, dtype=np.int64),
        "seen": _padded_zeros(np.uint64, SEEN_WORDS),
        "found": _padded_zeros(np.int64, 2 * MAX_K),
        "near": _padded_zeros(np.int64, 2 * MAX_K + 2 * SPARE_DRAWS),
        "distance": _padded_zeros(np.uint64, 2 * MAX_K),
        "heard": _padded_zeros(HEARD, SHORTLIST_FACTOR * k + 1),
        "known": _padded_zeros(HEARD, 3 * MAX_K),
        "liars": _padded_zeros(HEARD, MAX_K + 1),
        "targets": _padded_zeros(HEARD, MAX_REPLICAS + 1),
        "flights": _padded_zeros(FLIGHT, MAX_ALPHA),
        "path": _padded_zeros(PATH, LANES),
        "bucket": _padded_zeros(np.int32, LANES * k).reshape(LANES, k),
        "avoided": _padded_zeros(np.int32, LANES * MAX_AVOIDED).reshape(LANES, -1),
        "active": _padded_zeros(np.int64, LANES),
    }


def _padded_zeros(dtype: Any, count: int) -> NDArray[Any]:
    """Return zeros that share no cache line with other arrays, which another thread may use."""
    margin = -(-LINE_BYTES // np.dtype(dtype).itemsize)
    array = np.zeros(count + 2 * margin, dtype=dtype)[margin:-margin]
    return records(array) if array.dtype.names else array


def _dropped_slots(nodes: int, servers: int) -> int:
    """Return how many dropped contacts each node remembers."""
    most = max(_LEAST_DROPPED, _DROPPED_ENTRIES >> (nodes - 1).bit_length())
    return min(most, 1 << (servers - 1).bit_length())


def _places(positions: I32, count: int) -> I32:
    """Return the position of each node in each kind of ring."""
    places = np.empty((len(positions) // count, count), dtype=np.int32)
    for kind, row in enumerate(places):
        row[positions[kind * count : (kind + 1) * count]] = np.arange(count) + kind * count
    return places


def _unique_bits(ids: U64, rings: Any) -> I32:
    """Return for each position how many leading bits make its id unique in its ring."""
    differing = ids[1:] ^ ids[:-1]
    # Clear the bit below each set bit, so that rounding to a float cannot change the bit length.
    lengths = np.frexp((differing & ~(differing >> np.uint64(1))).astype(np.float64))[1]
    needed = np.zeros(len(ids) + 1, dtype=np.int32)
    needed[1:-1] = 65 - lengths
    needed[rings["first"]] = 0
    return np.maximum(needed[:-1], needed[1:])


def _writable(array: I64) -> I64:
    """Return a writable C array, since Numba would compile a second version for any other."""
    return np.require(array, requirements=("C", "W"))


def _keyed_ids(key: int, count: int, parameters: RoutingParameters) -> U64:
    """Draw distinct ids. If two collide, the later member's id is drawn again."""
    shift = np.uint64(64 - parameters.id_bits)
    ids = (mix_array(key, np.arange(count)) >> shift) << shift
    if np.diff(np.sort(ids)).all():
        return np.asarray(ids, np.uint64)
    _, first = np.unique(ids, return_index=True)
    double = np.setdiff1d(np.arange(count), first)
    taken = set(ids[first].tolist())
    for member in double.tolist():
        value = int(ids[member])
        again = 0
        while value in taken:
            again += 1
            value = mix(key, member, again) >> int(shift) << int(shift)
        taken.add(value)
        ids[member] = value
    return np.asarray(ids, np.uint64)


def site_regions(network: NetworkTables) -> list[int]:
    """Number regions by first appearance among the sites; a zone belongs to its region."""
    names: dict[str, int] = {}
    return [names.setdefault(split_site(site)[0], len(names)) for site in network.regions]


def _init_node_rows(
    node: Any,
    members: Members,
    order: NDArray[Any],
    ids: U64,
    host_site: NDArray[Any],
    network: NetworkTables,
) -> None:
    node["ident"] = ids[order]
    node["host"] = members.host[order]
    node["access_ns"] = members.access_ns[order]
    site = host_site[node["host"]]
    node["site"] = site
    node["region"] = np.array(site_regions(network), dtype=np.int16)[site]
    node["up"] = 1
    node["since_ns"] = node["before_ns"] = ALWAYS_NS


def _fill_zones(node: Any, host_zone: Any, host_site: NDArray[Any], network: NetworkTables) -> int:
    """Set each node's zone, and return the number of zones, which is 0 without zone rings."""
    if host_zone is None:
        if not any(split_site(site)[1] for site in network.regions):
            return 0
        host_zone = host_site
    zone_of_host = np.asarray(host_zone, dtype=np.int32)
    node["zone"] = zone_of_host[node["host"]]
    zones = int(zone_of_host.max()) + 1
    hosts = np.flatnonzero(np.bincount(node["host"]))
    region = np.array(site_regions(network))[host_site[hosts]]
    for zone in range(zones):
        here = region[zone_of_host[hosts] == zone]
        if len(here) and (here != here[0]).any():
            raise ValueError(f"routing: zone {zone} lies in two regions")
    return zones


def _rings(node: Any, regions: int, zones: int) -> tuple[I32, Any, I32]:
    """Return the node at each position, the rings, and their prefix indices."""
    count = len(node)
    kinds = [np.arange(count, dtype=np.int32)]
    sizes = [count]
    for column, groups in (("region", regions), ("zone", zones)):
        if groups:
            # NumPy sorts narrow integers by radix.
            group = node[column].astype(np.min_scalar_type(groups))
            kinds.append(np.argsort(group, kind="stable").astype(np.int32))
            sizes += np.bincount(group, minlength=groups).tolist()
    positions = np.concatenate(kinds)
    rings = records(np.zeros(len(sizes), dtype=RING_ROW))
    cells = []
    ids = node["ident"].copy()
    start = cell = 0
    for number, size in enumerate(sizes):
        length = size.bit_length()
        bits = max(length - CELL_NODES_BITS, min(length + _FINE_BITS, _SMALL_INDEX_BITS))
        heads = ids[positions[start : start + size]] >> np.uint64(64 - bits)
        bounds = np.searchsorted(heads, np.arange((1 << bits) + 1, dtype=np.uint64))
        cells.append((bounds + start).astype(np.int32))
        rings[number] = (start, start + size, cell, bits)
        start += size
        cell += len(bounds)
    return positions, rings, np.concatenate(cells)


def _kernel_constants(
    p: RoutingParameters, count: int, regions: int, zones: int, are_agents: bool
) -> Any:
    """Return the CONSTANTS_ROW of a DHT with `count` servers."""
    constants = records(np.zeros(1, dtype=CONSTANTS_ROW))
    inner = WORLD
    if p.kind == HIERARCHICAL:
        inner = ZONE if zones else REGION
    known = {"nodes": count, "regions": regions, "inner": inner, "agents": are_agents}
    stated = {field.name: getattr(p, field.name) for field in fields(p)}
    stated["holders"] = holders = min(p.holders or 1, count)
    regional = 0 if inner == WORLD else p.replicas_per_region or holders
    groups = regions if p.replicas_per_region else int(regional > 0)
    known |= {"regional": regional, "groups": 1 + groups, "slots": holders + groups * regional}
    known["replicate_s"] = -(-p.replicate_ns // SECOND_NS)
    known["republish_s"] = -(-p.republish_ns // SECOND_NS)
    known["expiry_s"] = -(-p.expiry_ns // SECOND_NS) or 2 * known["republish_s"]
    for name, value in {**stated, **known, "iterative": p.style == ITERATIVE}.items():
        constants[name] = value
    return constants
