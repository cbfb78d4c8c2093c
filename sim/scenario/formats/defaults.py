"""The defaults of the format `creto-sim/2`, each with its reason and its source.

The defaults of `creto-sim/1` are those of the classes of settings. Loading, `check`, `explain` and
the manual all read the table `DEFAULTS`. A released default never changes, since that would change
the meaning of users' files.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from itertools import accumulate
from typing import Any, Final, TypeAlias

from sim.attacks.on_agents import RegistrationFlood
from sim.faults.kinds import ShardLoss
from sim.protocol.units import SECOND_NS
from sim.scenario.rules.agents import gateways_and_regions
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.connections import Reconnect, Retransmission
from sim.scenario.sections.dissemination import Mesh
from sim.scenario.sections.protocols import (
    BullsharkSettings,
    ClientCosts,
    MysticetiSettings,
    ProgramSettings,
    TuskSettings,
)
from sim.settings.selection import (
    ByCount,
    ByStake,
    ByWeight,
    CountShare,
    Ids,
    InRegion,
    OfProvider,
    Random,
)
from sim.world.agents.directory_settings import (
    AgentNodes,
    Directory,
    Hierarchical,
    Kademlia,
    OneHop,
)
from sim.world.agents.settings import (
    Failover,
    Messages,
    Poisson,
    RetryBudget,
    Transactions,
    Workload,
)

FIRST_FORMAT: Final = "creto-sim/1"
SECOND_FORMAT: Final = "creto-sim/2"

Sections: TypeAlias = Mapping[str, Any]
"""The settings of a scenario by their top-level keys."""

_EDITION = 2025
_STORE_BLOCKS = 100_000
_GIVE_UP_NS = 30 * SECOND_NS
_JITTER_PERCENT = 40
_REPLICAS = 3
_REFRESH_NS = 10 * SECOND_NS
_LOOKUP_TIMEOUT_NS = 2 * SECOND_NS
WORKLOAD = Workload(
    messages=Messages(arrivals=Poisson(kind="poisson", rate_nhz=10**9 // 10)),
    transactions=Transactions(arrivals=Poisson(kind="poisson", rate_nhz=10**9 // 100)),
)
ROUTING = Hierarchical(kind="hierarchical", refresh_ns=_REFRESH_NS)


@dataclass(frozen=True, slots=True)
class FormatDefault:
    """The default of one key in `creto-sim/2`. The texts are for the manual."""

    key: str
    choose: Callable[[Sections], Any]
    """Return the default for a scenario. It may depend on the keys of earlier rows."""
    value: str
    off: str
    """The value that gives the behaviour of `creto-sim/1`."""
    formerly: str
    """That behaviour in a few words, which several rows may share."""
    reason: str
    source: str

    @property
    def steps(self) -> tuple[str, ...]:
        return tuple(self.key.split("."))


def _retransmission(sections: Sections) -> Retransmission | None:
    how = sections["consensus"].dissemination
    is_random_mesh = isinstance(how, Mesh) and how.graph is None
    return None if sections["lockstep"] is not None or is_random_mesh else Retransmission()


def _reconnect(sections: Sections) -> Reconnect | None:
    connections = sections["network"].connections
    if connections is None or connections.retransmission is None:
        return None
    return Reconnect(give_up_after_ns=_GIVE_UP_NS)


def _store_blocks(sections: Sections) -> int:
    exempt = ProgramSettings | MysticetiSettings | BullsharkSettings | TuskSettings
    return Consensus().store_blocks if isinstance(sections["protocol"], exempt) else _STORE_BLOCKS


def _costs(sections: Sections) -> ClientCosts | None:
    if isinstance(sections["protocol"], ProgramSettings) or sections["lockstep"] is not None:
        return None
    return ClientCosts()


def _jitter_ns(sections: Sections) -> int:
    return int(sections["agents"].retries.timeout_ns * _JITTER_PERCENT // 100)


def _has_several_gateways(sections: Sections) -> bool:
    return gateways_and_regions(sections["agents"], sections["validators"])[0] > 1


def _failover(sections: Sections) -> Failover | None:
    return Failover() if _has_several_gateways(sections) else None


def _sure_regions(sections: Sections) -> int:
    """Return a number of regions that have gateways in every replicate."""
    agents, validators = sections["agents"], sections["validators"]
    gateways, regions = gateways_and_regions(agents, validators)
    sizes = Counter(validators.placement.each(validators.count))
    match agents.gateways:
        case None | Ids() | InRegion():
            return regions
        case OfProvider(provider=provider):
            return sum(region.startswith(f"{provider}:") for region in sizes)
        case Random() | ByCount() | CountShare() | ByStake() | ByWeight():
            # At worst, the gateways fill the regions with the most validators.
            filled = accumulate(sorted(sizes.values(), reverse=True))
            return 1 + sum(count < gateways for count in filled)
    return 1


def _replicas(sections: Sections) -> int:
    return max(1, min(_REPLICAS, _sure_regions(sections)))


def _writes(sections: Sections) -> str:
    directory = sections["agents"].directory
    outlives_a_loss = directory.replicas >= _REPLICAS
    return "quorum" if outlives_a_loss and not directory.replication_lag_ns else "one"


def _names_shards(sections: Sections) -> bool:
    return (
        sections["agents"].directory.shards is not None
        or any(isinstance(fault, ShardLoss) for fault in sections["faults"])
        or any(
            isinstance(attack, RegistrationFlood) and attack.shard is not None
            for attack in sections["adversaries"]
        )
    )


def _routing(sections: Sections) -> OneHop | Hierarchical:
    return ROUTING if _has_several_gateways(sections) and not _names_shards(sections) else OneHop()


def _refresh_ns(sections: Sections) -> int:
    if isinstance(sections["agents"].directory.routing.nodes, AgentNodes):
        return Kademlia(kind="kademlia").refresh_ns
    return _REFRESH_NS


def _lookup_timeout_ns(sections: Sections) -> int:
    has_dht = not isinstance(sections["agents"].directory.routing, OneHop)
    return _LOOKUP_TIMEOUT_NS if has_dht else Directory().timeout_ns


DEFAULTS = (
    FormatDefault(
        "network.delays.edition",
        lambda _: _EDITION,
        value="2025",
        off="2024",
        formerly="2024 latencies",
        reason="The 2024 edition has measurements for only a few regions.",
        source="The built-in measurements, listed by `creto-sim regions --edition 2025`.",
    ),
    FormatDefault(
        "network.connections.retransmission",
        _retransmission,
        value="`{}`, except in `lockstep` or a random `mesh` (where it is slow to simulate)",
        off="null",
        formerly="no retransmission",
        reason="A real connection takes time to resume after its link heals.",
        source="Linux TCP timers.",
    ),
    FormatDefault(
        "network.connections.reconnect",
        _reconnect,
        value="`{give_up_after: 30 s}` if `retransmission` is enabled",
        off="null",
        formerly="no retransmission",
        reason="Otherwise a healed link can stay silent for two minutes.",
        source="quic-go's default idle timeout.",
    ),
    FormatDefault(
        "consensus.store_blocks",
        _store_blocks,
        value="100,000, except for external programs and for the built-in DAG protocols (which "
        "would need too much memory)",
        off="1024",
        formerly="a short block history",
        reason="Minutes of history understate disk use and force state sync after short outages.",
        source="An assumption. By default, CometBFT evidence expires once it is both 100,000 "
        "blocks and 48 hours old.",
    ),
    FormatDefault(
        "clients.costs",
        _costs,
        value="`{}`, except for external programs and in `lockstep`",
        off="null",
        formerly="no CPU cost per transaction",
        reason="Ignoring the CPU cost of transactions overstates throughput.",
        source="Our own measurements, described by `creto-sim explain clients.costs`.",
    ),
    FormatDefault(
        "agents.workload",
        lambda _: WORKLOAD,
        value="0.1 messages and 0.01 transactions per agent per second, as Poisson arrivals",
        off="",
        formerly="",
        reason="A minimal scenario then needs only an agent count. An explicit workload replaces "
        "this one entirely.",
        source="An assumption. CretoAI's design specifies no workload.",
    ),
    FormatDefault(
        "agents.retries.jitter",
        _jitter_ns,
        value="40 % of `timeout`",
        off="0 s",
        formerly="no retry jitter or budget",
        reason="Jitter prevents synchronised retries after a shared failure.",
        source="An assumption. gRPC varies each wait by 20 % in either direction, so its jitter "
        "grows with the backoff, whereas ours is fixed.",
    ),
    FormatDefault(
        "agents.retries.budget",
        lambda _: RetryBudget(),
        value="`{}`",
        off="null",
        formerly="no retry jitter or budget",
        reason="Without a budget, retries can sustain an overload after its cause has ended.",
        source="An assumption. Tower's default budget also allows retries for 20 % of "
        "requests, but adds 10 per second, so it would never limit a single agent.",
    ),
    FormatDefault(
        "agents.failover",
        _failover,
        value="`{}` if there are several gateways",
        off="null",
        formerly="no failover",
        reason="Otherwise agents keep waiting for failed gateways.",
        source="An assumption, as are its timers.",
    ),
    FormatDefault(
        "agents.directory.re_home",
        _has_several_gateways,
        value="`true` if there are several gateways",
        off="false",
        formerly="no re-homing",
        reason="An agent whose retry reaches its secondary gateway need not wait for failover.",
        source="An assumption.",
    ),
    FormatDefault(
        "agents.directory.replicas",
        _replicas,
        value="3, capped at the number of regions guaranteed to have a gateway",
        off="1",
        formerly="one replica",
        reason="With one replica, a host failure makes the agents recorded there unreachable.",
        source="Cassandra's production replication factor, as documented by Apigee.",
    ),
    FormatDefault(
        "agents.directory.writes",
        _writes,
        value="`quorum` if there are three or more replicas and no `replication_lag`",
        off="one",
        formerly="single-replica writes",
        reason="A crash then loses no acknowledged registration. With two replicas, a quorum "
        "would need both.",
        source="An assumption.",
    ),
    FormatDefault(
        "agents.directory.routing",
        _routing,
        value="`{kind: hierarchical}` if there are several gateways and no setting uses shards",
        off="{kind: one_hop}",
        formerly="no DHT",
        reason="The design specifies hierarchical routing tables and DHT-based discovery.",
        source="CretoAI's status document. Using the gateways as DHT nodes is our assumption.",
    ),
    FormatDefault(
        "agents.directory.routing.refresh",
        _refresh_ns,
        value="10 s, unless the agents are the DHT nodes",
        off="1 h",
        formerly="an hourly DHT refresh",
        reason="With an hourly refresh, lookups query failed gateways and miss restarted ones.",
        source="An assumption.",
    ),
    FormatDefault(
        "agents.directory.timeout",
        _lookup_timeout_ns,
        value="2 s with a DHT",
        off="1 s",
        formerly="a 1 s lookup timeout",
        reason="1 s is too short for a lookup to get past two contacts in a partitioned region.",
        source="An assumption.",
    ),
)

LEFT_AS_THEY_ARE = {
    "`weights`, `quorum` and `ledger`": "These are CretoAI's documented rules, which the "
    "simulator is meant to evaluate.",
    "`consensus.leader_reputation` and the other defences": "These are mitigations, not part of "
    "the documented design.",
    "`consensus.min_block_interval` and the view timers": "They vary too widely between chains.",
    "Slow start and congestion control": "Operators tune them differently.",
    "`clouds.tunnels` and `validators.machine`": "Purchasing decisions have no typical value.",
    "`clients.costs.execute`": "It depends on the application.",
}
"""The settings that have the same default in both formats, each with the reason."""
