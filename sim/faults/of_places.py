"""Outages of zones, regions and providers, whose validators crash or are cut off together."""

from __future__ import annotations

from typing import Annotated, Literal

from sim.faults.base import Injection, Strikes, System, TimedFault
from sim.faults.of_links import partition_rules
from sim.settings.fields import Flag, settings
from sim.settings.selection import PROVIDER_NAME, REGION_NAME, ZONE_NAME
from sim.world.network.links import LinkRule, NodeGroup


@settings
class Outage(TimedFault):
    """The keys of every outage of zones, regions or providers."""

    strikes: Strikes = "all"
    """How a recurring outage picks among its locations: `all` fail together, `each` fails at its
    own random times, or a random `one` fails each time."""
    cut_off: Annotated[bool, Flag()] = False
    """Whether the affected validators keep running, partitioned from all others, instead of
    crashing."""

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        if not self.cut_off:
            return ()
        return partition_rules([NodeGroup(nodes=injection.nodes)], injection)

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        """Crash or restart the validators, unless the outage only cuts their links."""
        if self.cut_off:
            return
        for node in injection.nodes:
            system.crash(node, on=on)


@settings
class ZoneOutage(Outage):
    """Availability zones fail. A region's validators are assigned to its zones round-robin.

    Shows in the results as missing commits of the validators in those zones. The chain continues if
    the other zones hold a quorum. Agents whose gateway was in a failed zone retry at another
    gateway.
    """

    kind: Literal["zone_outage"]
    zones: tuple[Annotated[str, ZONE_NAME], ...]
    """The zones that fail. A zone name consists of the region name, `/`, and a number from 1."""


@settings
class RegionOutage(Outage):
    """Entire regions fail.

    Shows in the results as missing commits of their validators, messages lost with the reasons
    `receiver_down` or `link_rule`, and retries by agents whose gateways were there. The chain halts
    if the remaining weight is below the quorum.
    """

    kind: Literal["region_outage"]
    regions: tuple[Annotated[str, REGION_NAME], ...]
    """Names of the regions that fail."""


@settings
class ProviderOutage(Outage):
    """All regions of a cloud provider fail together.

    This models a failure of something that the regions share, such as the control plane, the
    identity service or a bad configuration push.

    Shows in the results like a region outage. The chain halts if the weight at other providers is
    below the quorum.
    """

    kind: Literal["provider_outage"]
    providers: tuple[Annotated[str, PROVIDER_NAME], ...]
    """The providers that fail, named by the prefix of their regions: `aws`, `az` or `gcp`, or
    `custom` for regions that the scenario defines."""
