"""Faults of agents and their directory: disconnections, bursts of traffic and lost shards."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated, ClassVar, Literal, TypeAlias

from sim.faults.base import FAULT_NAME, AgentTargets, Fault, Injection, Span, TimedFault
from sim.protocol.units import PPM
from sim.settings.distributions import Instant
from sim.settings.fields import Count, Flag, decimal, duration, settings, share
from sim.settings.selection import MAX_VALIDATORS, REGION_NAME, Selection
from sim.world.agents import changes
from sim.world.agents.kinds import (
    LOOKUP_CAPABILITY,
    LOOKUP_ID,
    MESSAGE,
    REGISTRATION,
    RENEWAL,
    TRANSACTION,
)

if TYPE_CHECKING:
    import numpy as np

_TRAFFIC = {
    "messages": MESSAGE,
    "transactions": TRANSACTION,
    "lookups_by_id": LOOKUP_ID,
    "lookups_by_capability": LOOKUP_CAPABILITY,
    "registrations": REGISTRATION,
    "renewals": RENEWAL,
}
TrafficKind: TypeAlias = Literal[
    "messages",
    "transactions",
    "lookups_by_id",
    "lookups_by_capability",
    "registrations",
    "renewals",
]


@settings
class MassDisconnect(TimedFault):
    """Many agents disconnect at once, and reconnect within a time window after the fault ends.

    Shows in the results as messages stored for offline agents, registrations in the `traffic`
    table, and `limited` in the `registry` table.
    """

    part: ClassVar[str] = "agents"
    must_end: ClassVar[str] = "the agents never reconnect: set `until` or `lasting`"
    kind: Literal["mass_disconnect"]
    within_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """Window over which the reconnections are evenly spread. With `0 s`, all agents reconnect at
    once."""
    share_ppm: Annotated[int, share("0.0001 %", "100 %")] = 1_000_000
    """Share of the online agents that disconnect, chosen at random when the fault starts."""
    region: Annotated[str, REGION_NAME] | None = None
    """Restricts the fault to the agents of this region. Default: all regions."""
    gateways: Selection | None = None
    """Restricts the fault to the agents whose home gateway is one of these validators. Default: all
    gateways."""
    register: Annotated[bool, Flag()] = False
    """Whether the registry forgets the agents, so that each registers again 100 ms after it
    reconnects."""

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> changes.Change | None:
        """Return the disconnection, which includes the reconnection time; None at the end."""
        if not on:
            return None
        assert injection.until_ns is not None, "validation requires an end time"
        return changes.Disconnect(
            share_ppm=self.share_ppm,
            back_ns=injection.until_ns,
            region=None if self.region is None else agents.regions.index(self.region),
            spread_ns=self.within_ns,
            homes=None if self.gateways is None else agents.select(self.gateways),
            register_bytes=agents.registration_bytes if self.register else 0,
        )


@settings
class OverloadBurst(TimedFault):
    """Agents send a multiple of their normal traffic, starting at the next multiple of 100 ms.

    Overlapping bursts add up.

    Shows in the results as offered and refused messages in the `traffic` table, and in `queue_max`
    of the gateways' stations.
    """

    part: ClassVar[str] = "agents"
    kind: Literal["overload_burst"]
    factor_micro: Annotated[int, decimal("1", "1000")]
    """Factor by which the traffic grows."""
    kinds: tuple[TrafficKind, ...] = ()
    """The kinds of traffic that grow. Default: all kinds."""
    regions: tuple[Annotated[str, REGION_NAME], ...] = ()
    """The regions whose agents send more. Default: all regions."""

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> changes.Change | None:
        """Return the change that multiplies the traffic at the start, or resets it at the end."""
        return changes.Surge(
            factor_ppm=self.factor_micro if on else PPM,
            place=agents.rank,
            kinds=tuple(_TRAFFIC[kind] for kind in self.kinds),
            regions=tuple(agents.regions.index(region) for region in self.regions),
        )


@settings
class ShardLoss(Fault):
    """Registry hosts lose their shard replicas and immediately start restoring them from peers.

    Writes that an affected host had not yet replicated are lost. If all hosts of a shard are
    affected, the whole shard is lost and its agents must register again, which violates the
    invariant `no_lost_registration`.

    Shows in the results as `lost_write` and `moved_in` in the `registry` table, and as messages
    lost with the reasons `unknown_target` and `not_registered`.
    """

    part: ClassVar[str] = "registry"
    kind: Literal["shard_loss"]
    name: Annotated[str, FAULT_NAME] | None = None
    """Name of the fault's random stream. A named fault keeps its random targets when other faults
    are added or removed. Default: the fault's position when sorted by `at`."""
    at_ns: Instant
    """Time at which the replicas are lost."""
    hosts: Selection | None = None
    """The validators that lose their replicas. Default: all validators."""
    shards: tuple[Annotated[int, Count(0, MAX_VALIDATORS - 1)], ...] | None = None
    """The shards that are lost. A shard's id is that of its first host. Default: all shards."""

    def spans(self, stream: np.random.Generator, end_ns: int) -> Iterator[Span]:
        yield Span(self.at_ns, None)

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> changes.Change | None:
        """Return the loss of the selected shards on the selected hosts, by default all of them."""
        everyone = range(agents.validators)
        all_shards = range(agents.shards)
        return changes.CopiesLost(
            nodes=tuple(everyone) if self.hosts is None else agents.select(self.hosts),
            shards=tuple(all_shards if self.shards is None else sorted(self.shards)),
        )


AgentFault: TypeAlias = MassDisconnect | OverloadBurst | ShardLoss
"""The faults that affect agents and their directory."""
