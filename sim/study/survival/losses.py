"""What can be lost, the faults that lose it, and the scenario in which nothing else happens."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from sim.engine.genesis import validator_regions
from sim.faults.kinds import Crash, Partition, ProviderOutage, RegionOutage, ZoneOutage
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import Safety
from sim.scenario.sections.protocols import LIGHT_CLIENTS, is_foreign, may_idle
from sim.settings.selection import Ids, IdsEnd
from sim.world.network.regions import provider_of, spread_over_zones

OUTAGES: dict[str, Any] = {"zone": ZoneOutage, "region": RegionOutage, "provider": ProviderOutage}
"""The fault that loses a place of each scope."""
MACHINE = "machine"
"""The scope of the loss of a single validator."""


@dataclass(frozen=True, slots=True)
class Loss:
    """Validators that are lost together and for good. A place also has a `scope` of `OUTAGES`."""

    name: str
    validators: frozenset[int]
    scope: str = ""

    def faults(self, at_ns: int, *, cut_off: bool = False) -> tuple[Any, ...]:
        """Return the faults that take the validators down, or that cut them off from all others."""
        if self.scope in OUTAGES:
            place = {f"{self.scope}s": (self.name,)}
            outage = OUTAGES[self.scope]
            return (outage(kind=f"{self.scope}_outage", at_ns=at_ns, cut_off=cut_off, **place),)
        ids = tuple(sorted(self.validators))
        if cut_off:
            return (Partition(kind="partition", groups=(IdsEnd(ids=ids),), at_ns=at_ns),)
        return (Crash(kind="crash", nodes=Ids(ids=ids), at_ns=at_ns),)


@dataclass(frozen=True, slots=True)
class GraphSplit(Loss):
    """A cut of a graph. Its `validators` are those outside the heaviest part that is left."""

    down: frozenset[int] = frozenset()
    """The validators at the nodes of the cut."""
    sides: tuple[tuple[int, ...], ...] = ()
    """The groups of validators that can no longer reach one another."""

    def faults(self, at_ns: int, *, cut_off: bool = False) -> tuple[Any, ...]:
        """Return the faults that lose the nodes of the cut, and that part its sides."""
        faults = Loss(self.name, self.down).faults(at_ns, cut_off=cut_off) if self.down else ()
        if groups := tuple(IdsEnd(ids=side) for side in self.sides):
            faults += (Partition(kind="partition", groups=groups, at_ns=at_ns),)
        return faults


def places(scenario: Scenario) -> list[Loss]:
    """Return all zones, regions and providers that hold validators at genesis."""
    regions = validator_regions(scenario)[: scenario.validators.count]
    found: dict[tuple[str, str], list[int]] = {}
    for index, (region, zone) in enumerate(zip(regions, spread_over_zones(regions), strict=True)):
        for key in (("zone", zone), ("region", region), ("provider", provider_of(region))):
            found.setdefault(key, []).append(index)
    return [Loss(name, frozenset(members), scope) for (scope, name), members in found.items()]


def without_events(scenario: Scenario) -> Scenario:
    """Return the scenario's network and load, without its own events and expectations."""
    return replace(
        scenario,
        faults=(),
        adversaries=(),
        operations=(),
        compliance=None,
        expect=(Safety(safety="held"),),
        record=replace(scenario.record, detail="rounds", window=None, step_ns=None),
        sweep=None,
        until=None,
    )


def without_load(scenario: Scenario) -> Scenario:
    """Return the scenario without load. A user's protocol may need clients to commit at all."""
    clients = scenario.clients if is_foreign(scenario.protocol) else None
    if may_idle(scenario.protocol):
        clients = LIGHT_CLIENTS
    return replace(scenario, agents=None, clients=clients)
