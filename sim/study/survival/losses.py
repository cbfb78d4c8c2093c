"""What can be lost, the faults that lose it, and the scenario in which nothing else happens."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import combinations
from typing import Any

from sim.engine.genesis import validator_regions
from sim.faults.kinds import Crash, LinkLoss, Partition, ProviderOutage, RegionOutage, ZoneOutage
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import Safety
from sim.scenario.sections.protocols import LIGHT_CLIENTS, is_foreign, may_idle
from sim.settings.fields import to_plain
from sim.settings.selection import Ids, IdsEnd, WithLabel
from sim.world.network.regions import provider_of, spread_over_zones

_OUTAGES: dict[str, Any] = {"zone": ZoneOutage, "region": RegionOutage, "provider": ProviderOutage}
"""The fault that loses a place of each scope."""
MACHINE = "machine"
"""The scope of the loss of a single validator."""
EVENTS = ("faults", "adversaries", "operations")
"""The sections of a scenario that a loss replaces."""
_STATED = ("kind", "nodes", "zones", "regions", "providers", "between", "probability")
"""The keys that the faults of a loss set, besides their time."""
_CERTAIN_PPB = 10**9


@dataclass(frozen=True, slots=True)
class Loss:
    """Validators that are lost together and for good. A place also has a `scope` of `_OUTAGES`."""

    name: str
    validators: frozenset[int]
    scope: str = ""
    label: str | None = None
    """The label for which just these validators have the value `name`, if there is one."""

    def faults(self, at_ns: int, *, cut_off: bool = False) -> tuple[Any, ...]:
        """Return the faults that take the validators down, or that cut them off from all others."""
        if self.scope in _OUTAGES:
            return (outage(self.scope, self.name, at_ns, cut_off=cut_off),)
        ids = tuple(sorted(self.validators))
        if cut_off:
            return (Partition(kind="partition", groups=(IdsEnd(ids=ids),), at_ns=at_ns),)
        nodes = WithLabel(label=((self.label, (self.name,)),)) if self.label else Ids(ids=ids)
        return (Crash(kind="crash", nodes=nodes, at_ns=at_ns),)

    def as_written(self) -> list[dict[str, Any]]:
        """Return the `faults` from the start of a run, as they would stand in a scenario file."""
        every = (to_plain(fault).items() for fault in self.faults(0))
        return [{k: v for k, v in keys if k in _STATED} | {"at": "0 s"} for keys in every]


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
        for pair in combinations([IdsEnd(ids=side) for side in self.sides], 2):
            faults += (
                LinkLoss(kind="link_loss", between=pair, probability_ppb=_CERTAIN_PPB, at_ns=at_ns),
            )
        return faults


def outage(scope: str, name: str, at_ns: int, *, cut_off: bool = False) -> Any:
    """Return the fault for a permanent outage of a zone, a region or a provider."""
    place = {f"{scope}s": (name,)}
    return _OUTAGES[scope](kind=f"{scope}_outage", at_ns=at_ns, cut_off=cut_off, **place)


def places(scenario: Scenario, scope: str = "") -> list[Loss]:
    """Return the places that hold validators at genesis: those of one scope, or else all."""
    regions = validator_regions(scenario)[: scenario.validators.count]
    found: dict[tuple[str, str], list[int]] = {}
    for index, (region, zone) in enumerate(zip(regions, spread_over_zones(regions), strict=True)):
        for key in (("zone", zone), ("region", region), ("provider", provider_of(region))):
            found.setdefault(key, []).append(index)
    every = (Loss(name, frozenset(members), kind) for (kind, name), members in found.items())
    return [place for place in every if scope in ("", place.scope)]


def without_events(scenario: Scenario) -> Scenario:
    """Return the scenario's network and load, without its own events and expectations."""
    events: dict[str, Any] = dict.fromkeys(EVENTS, ())
    return replace(
        scenario,
        **events,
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
