"""The union of all kinds of fault, in the order of the reference. Import any kind from here.

Each kind is one class with its scenario keys and its effect, in `of_machines`, `of_links`,
`of_places` or `of_agents`. To add one, subclass `ValidatorFault`, `LinkFault`, `Outage` or
`TimedFault` there and list the class in `AnyFault`. `sim.faults.base` describes the methods to
override.
"""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal, TypeAlias

from sim.faults.base import Fault, OwnFault
from sim.faults.of_agents import AgentFault, MassDisconnect, OverloadBurst, ShardLoss, TrafficKind
from sim.faults.of_links import (
    CorruptRule,
    DelayRule,
    DropRule,
    DuplicateRule,
    LinkCorruption,
    LinkDelay,
    LinkDuplication,
    LinkFault,
    LinkLoss,
    LinkReordering,
    NetworkRule,
    OnLinks,
    Partition,
    Rule,
)
from sim.faults.of_machines import (
    AmnesiaCrash,
    ClockSkew,
    Crash,
    FailingDisk,
    Freeze,
    FullDisk,
    KmsOutage,
    KmsThrottle,
    SlowDisk,
    SlowNode,
    Throttle,
)
from sim.faults.of_places import Outage, ProviderOutage, RegionOutage, ZoneOutage
from sim.faults.rollout import Rollout
from sim.inputs.source import DatedFile
from sim.settings.fields import ByKind, Text, settings

__all__ = [
    "AgentFault",
    "AmnesiaCrash",
    "AnyFault",
    "ClockSkew",
    "CorruptRule",
    "Crash",
    "DelayRule",
    "DropRule",
    "DuplicateRule",
    "FailingDisk",
    "Freeze",
    "FullDisk",
    "Incidents",
    "KmsOutage",
    "KmsThrottle",
    "LinkCorruption",
    "LinkDelay",
    "LinkDuplication",
    "LinkFault",
    "LinkLoss",
    "LinkReordering",
    "MassDisconnect",
    "NetworkRule",
    "OnLinks",
    "Outage",
    "OverloadBurst",
    "Partition",
    "ProviderOutage",
    "RegionOutage",
    "Rollout",
    "Rule",
    "ShardLoss",
    "SlowDisk",
    "SlowNode",
    "Throttle",
    "TrafficKind",
    "ZoneOutage",
]


@settings
class Incidents(DatedFile, Fault):
    """Replays a table of incidents: what failed, `from` when and `until` when, in calendar time.

    Each row names validators, a region, a zone, a provider or a label value. The affected
    validators crash, unless the `effect` column says `cut_off` or `slow`. A log of start and end
    events is also accepted, and so is the result of a Prometheus range query for `up`.

    Shows in the results as the crashes, outages, partitions and slow validators that the rows
    describe.
    """

    kind: Literal["incidents"]
    name: ClassVar[None] = None
    at_ns: ClassVar[int] = 0
    until_ns: ClassVar[None] = None
    names: tuple[Annotated[str, Text(200)], ...] | None = None
    """The table's names for validators 0, 1, 2 and so on. Default: their numbers, or their names in
    `validators.file`."""
    events: dict[str, Literal["start", "end"]] | None = None
    """Whether each word in a log's `event` column starts or ends an incident, such as
    `{stopped: start, started: end}`. Default: only unambiguous words such as `down` are read."""
    unmatched: Literal["refuse", "skip"] | None = None
    """How to handle an incident that affects no validator. Default: `refuse`."""


AnyFault: TypeAlias = Annotated[
    Crash
    | AmnesiaCrash
    | Freeze
    | SlowNode
    | Throttle
    | Partition
    | LinkLoss
    | LinkDelay
    | LinkDuplication
    | LinkReordering
    | LinkCorruption
    | ZoneOutage
    | RegionOutage
    | ProviderOutage
    | ClockSkew
    | SlowDisk
    | FailingDisk
    | FullDisk
    | KmsOutage
    | KmsThrottle
    | Rollout
    | MassDisconnect
    | OverloadBurst
    | ShardLoss
    | Incidents
    | OwnFault,
    ByKind(),
]
