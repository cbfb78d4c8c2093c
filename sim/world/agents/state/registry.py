"""The registry's state: the hosts of each shard, record versions and registration limits."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.world.agents.parameters import AgentParameters
from sim.world.agents.population import Neighbours, Population
from sim.world.agents.state.codes import EVERYONE
from sim.world.agents.state.rows import I32, U8
from sim.world.chance import I64, Chance
from sim.world.kernels.compiler import by_address
from sim.world.kernels.shared import records
from sim.world.network.tables import NetworkTables
from sim.world.registry import limits, placement
from sim.world.routing import nodes as dht_nodes
from sim.world.routing.parameters import MAX_REPLICAS, RoutingParameters

# The default burst sizes of the limits on registrations.
GATEWAY_BURST = 100
REGISTRY_BURST = 1_000
AGENT_BURST = 4
"""An agent's registrations that may use the reserve at once: a failover that needs three attempts,
and the failback."""
_LEAST_AGENT_RATE_NHZ = 1_000
"""One registration in 11.6 days. A much longer step would overflow."""

RECORD_ROW = np.dtype(
    [
        ("written_ns", np.int64),
        ("before_lease_ns", np.int64),
        ("moving_until_ns", np.int64),
        ("version", np.int32),
        ("coordinator", np.uint16),
        ("missed", np.uint16),
        ("confirmed", np.uint16),
        ("before_home", np.uint16),
        ("before_secondary", np.uint16),
    ],
    align=True,
)
"""The replication state of an agent's record.

- `coordinator`, `written_ns`: which host wrote the newest version, and when. The coordinator is
  EVERYONE if all replicas have that version.
- `missed`: a bitmap of the replicas to which the write could not be sent. In a DHT, it only says
  whether any link was blocked.
- `confirmed`: a bitmap of the replicas that confirmed it before it was acknowledged.
- `before_*`: the contents of the previous version.
- `moving_until_ns`: no further move starts before this time; NEVER during a move.
"""


@by_address
class Registry(NamedTuple):
    """The registry's hosts and records. `records` is empty unless records need versions."""

    hosts: I32
    """Each shard's current hosts in order of preference, padded with -1 if regions are too few."""
    known_down: U8
    """For each node, whether it had been down for the lookup timeout at the last step boundary."""
    nearest: I32
    """A cache of the host that a first attempt asks, by [region, shard]; -1 if not computed."""
    deserted: U8
    """One flag: whether agents can change gateway and some node is known to be down."""
    troubled: U8
    """One flag: whether a fault may have changed any agent's gateways or registration."""
    detour_ns: I64
    """The table `Neighbours.detour_ns`."""
    moved_ns: I64
    """One element: when any agent's gateways last changed. Values read since then are valid."""
    records: Any
    """Rows of RECORD_ROW."""
    near: I32
    """For each region, all gateways in fallback order. The first `own` serve the region."""
    own: I64
    zone: I32
    """The zone of each node."""
    failing: U8
    """For each node, whether agents would leave it at this step boundary."""
    first_gateways: NDArray[np.uint16]
    """Each agent's home and secondary gateway at the start; empty unless agents move back."""
    steps: I64
    """The result of `limits.limit_steps`."""
    gateway_due_ns: I64
    """The state of each node's token bucket for registrations."""
    registry_due_ns: I64
    agent_due_ns: I64
    """The state of each agent's own bucket; empty without a reserve."""
    lies: U8
    """Each node's kind of false answer, or 0 if it is honest."""
    trips: I64
    """Scratch space for the round-trip times of one quorum."""
    asked: I64
    """Scratch space for the hosts that those round trips go to, with -1 for none."""
    unasked: I64
    """Scratch space for the hosts that a gateway may ask in turn, and their access delays."""
    dht: dht_nodes.DhtArrays
    """The DHT, which has the replicas in place of `hosts`. Without one, this is a placeholder."""
    ring_region: I64
    """The region of each node, as the DHT numbers them. The zones of a region share its number."""
    budget_bytes: I64
    """What each node may still send and receive of this second's handovers and republishes."""


def base_hosts(p: AgentParameters) -> placement.Placement:
    """Return the hosts of each shard while all nodes are up, first choice first."""
    if p.directory.replicas == 1 or p.dht is not None:
        return tuple((host,) for host in p.shards)
    return placement.place(p.shards, p.gateways, p.node_region, p.directory.replicas)


def build_registry(p: AgentParameters, network: NetworkTables, population: Population) -> Registry:
    """Return the registry at time 0. `with_dht` in `state.model` adds the DHT."""
    d = p.directory
    hosts = base_hosts(p)
    nodes = len(p.node_region)
    neighbours = Neighbours(p, network.median_ns.tolist())
    rows = records(np.zeros(p.agents if p.recorded else 0, dtype=RECORD_ROW))
    rows["coordinator"] = EVERYONE
    buckets = registration_limits(p)
    returning = p.agents if p.failback_ns else 0
    return Registry(
        hosts=placement.hosts_array(hosts, len(hosts[0])),
        known_down=np.zeros(nodes, dtype=np.uint8),
        nearest=np.full((len(network.regions), len(p.shards)), -1, dtype=np.int32),
        deserted=np.zeros(1, dtype=np.uint8),
        troubled=np.zeros(1, dtype=np.uint8),
        detour_ns=np.array(neighbours.detour_ns, dtype=np.int64),
        moved_ns=np.zeros(1, dtype=np.int64),
        records=rows,
        near=np.array(neighbours.order, dtype=np.int32),
        own=np.array(neighbours.own, dtype=np.int64),
        zone=np.array(p.zones, dtype=np.int32),
        failing=np.zeros(nodes, dtype=np.uint8),
        first_gateways=np.column_stack(
            (population.home[:returning], population.secondary[:returning])
        ),
        steps=limits.limit_steps(buckets),
        gateway_due_ns=np.zeros(nodes, dtype=np.int64),
        registry_due_ns=np.zeros(1, dtype=np.int64),
        agent_due_ns=np.zeros(p.agents if buckets.agent else 0, dtype=np.int64),
        lies=np.zeros(nodes, dtype=np.uint8),
        trips=np.zeros(2 * d.replicas, dtype=np.int64),
        asked=np.zeros(d.replicas, dtype=np.int64),
        unasked=np.zeros((2 * MAX_REPLICAS, 2), dtype=np.int64),
        dht=dht_nodes.build(
            RoutingParameters(), dht_nodes.gateways([0]), [0], network, Chance(0, 0)
        ),
        ring_region=np.array(dht_nodes.site_regions(network))[list(p.node_region)],
        budget_bytes=np.zeros((2, nodes), dtype=np.int64),
    )


def registration_limits(p: AgentParameters) -> limits.RegistrationBuckets:
    """Return the token buckets for registrations. A bucket is None if it has no limit."""

    def bucket(rate_nhz: int | None, burst: int) -> limits.TokenBucket | None:
        return limits.TokenBucket(rate_nhz, burst) if rate_nhz else None

    asked = p.directory.registration_limits
    if asked is None:
        return limits.RegistrationBuckets(None, None)
    rates_nhz = (asked.gateway_rate_nhz or 0) * len(p.gateways), asked.rate_nhz
    share_nhz = min(filter(None, rates_nhz), default=0) // p.agents
    return limits.RegistrationBuckets(
        bucket(asked.gateway_rate_nhz, asked.gateway_burst or GATEWAY_BURST),
        bucket(asked.rate_nhz, asked.burst or REGISTRY_BURST),
        asked.reserve_ppm or 0,
        bucket(max(share_nhz, _LEAST_AGENT_RATE_NHZ), AGENT_BURST) if asked.reserve_ppm else None,
    )
