"""All faults and link rules, one class each: what a scenario states, and what it does.

A new fault is a class here and its name in the union `AnyFault` at the end. It comes from
`ValidatorFault`, `LinkFault`, `Outage` or `TimedFault`; `sim.faults.base` says what it may
override.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Annotated, ClassVar, Literal, TypeAlias

from sim.faults.base import (
    AgentTargets,
    Fault,
    Injection,
    OwnFault,
    Span,
    Strikes,
    System,
    TimedFault,
    ValidatorFault,
)
from sim.faults.rollout import Rollout as Rollout
from sim.settings.distributions import Instant
from sim.settings.fields import (
    ByKind,
    Count,
    Flag,
    Text,
    decimal,
    duration,
    probability,
    rate,
    settings,
    share,
)
from sim.settings.selection import (
    MAX_VALIDATORS,
    PROVIDER_NAME,
    REGION_NAME,
    ZONE_NAME,
    End,
    Selection,
)
from sim.world.agents import changes
from sim.world.agents.kinds import (
    LOOKUP_CAPABILITY,
    LOOKUP_ID,
    MESSAGE,
    REGISTRATION,
    RENEWAL,
    TRANSACTION,
)
from sim.world.network.links import (
    CORRUPT,
    DELAY,
    DROP,
    DUPLICATE,
    FOREVER_NS,
    LinkRule,
    NodeGroup,
    partition,
)

if TYPE_CHECKING:
    import numpy as np

_WHOLE = 1_000_000

# -- computers ------------------------------------------------------------------------------------


@settings
class Crash(ValidatorFault):
    """Validators stop, and restart with what they had persisted.

    They keep the last voted view, the high certificate, the last timeout and the blocks, and lose
    what waited, was in service or had not left. Shows in: commits of those validators while they
    are down (none), messages lost as `receiver_down` and `sender_down`; above 1 - q of the weight
    the chain halts.
    """

    kind: Literal["crash"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.crash(node, on=on)


@settings
class AmnesiaCrash(ValidatorFault):
    """Validators stop, and restart without what they had persisted. This can break safety.

    They begin at genesis and can vote again in a view without knowing. Shows in: heights that one
    validator commits twice; enough of them break safety as double voters would.
    """

    kind: Literal["amnesia_crash"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.crash(node, on=on, amnesia=True)


@settings
class SlowNode(ValidatorFault):
    """Every service of the validators' workers takes longer.

    They still answer every health check. Shows in: block latency, and the station `cpu` of those
    validators; timeouts only where one leads too slowly.
    """

    kind: Literal["slow_node"]
    factor_micro: Annotated[int, decimal("1", "1000")]
    """How many times as long."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.slow(node, self.factor_micro, on=on)


@settings
class Throttle(ValidatorFault):
    """The validators' uplinks and downlinks are slower.

    Shows in: block latency (copies of proposals queue on the leader's uplink), the stations
    `uplink` and `downlink` of those validators, waiting times of their gateways.
    """

    kind: Literal["throttle"]
    bandwidth_left_ppm: Annotated[int, share("0.01 %", "100 %")]
    """What remains of the bandwidth."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.throttle(node, self.bandwidth_left_ppm, on=on)


@settings
class ClockSkew(ValidatorFault):
    """The validators' clocks are off. Timers are deadlines on that clock.

    The protocol compares no two clocks: a step acts once, on the timers and the pacing that it
    meets, and only the rate acts for good. Overlapping skews add up. Shows in: timeouts of those
    validators (a fast clock gives up on every view), and the time between blocks that they lead.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["clock_skew"]
    ahead_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """How far the clock jumps forward."""
    behind_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """How far it jumps back instead."""
    rate_micro: Annotated[int, decimal("0.1", "10")] = 1_000_000
    """How fast it runs (a bare number): 1.5 gains half a second a second."""

    def problems(self) -> Iterator[str]:
        if self.ahead_ns and self.behind_ns:
            yield "is both `ahead` and `behind`: state one of them"
        elif not self.ahead_ns and not self.behind_ns and self.rate_micro == _WHOLE:
            yield "leaves the clock right: state `ahead`, `behind` or `rate`"

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.skew(node, self.ahead_ns - self.behind_ns, self.rate_micro - _WHOLE, on=on)


@settings
class SlowDisk(ValidatorFault):
    """Writes of the validators' own state take time, one after the other.

    What a vote, a timeout or a proposal depends on must be durable before it leaves, so they are
    late by as much. Shows in: block latency; timeouts once leaders and voters are slower than the
    timer.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["slow_disk"]
    write_ns: Annotated[int, duration("1 us", "1 h")]
    """How long each takes."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.disk(node).slow(self.write_ns, on=on)


@settings
class FailingDisk(ValidatorFault):
    """Writes of the validators' own state fail; who cannot persist a vote does not vote.

    Their statements wait until a write succeeds; they follow the chain meanwhile. Shows in:
    refusals for `not_persisted`, attendance and timeouts; a restart finds the last state that was
    written.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["failing_disk"]
    share_ppm: Annotated[int, share("0.01 %", "100 %")] = 1_000_000
    """Share of the writes that fail."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.disk(node).fail(self.share_ppm, on=on)


@settings
class FullDisk(ValidatorFault):
    """Validators can store nothing, neither their own state nor others' blocks.

    They make no statements and no longer follow the chain: proposals and blocks that arrive are
    lost. Shows in: refusals for `not_persisted` and `disk_full`, no commits of those validators
    until there is room again and they have caught up.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["full_disk"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.disk(node).fill(on=on)


@settings
class KmsOutage(ValidatorFault):
    """Validators whose keys lie in a key service cannot sign.

    A vote, timeout or proposal that cannot be signed never leaves; the validators still receive
    and follow the chain. Shows in: refusals for `not_signed`; above 1 - q of the weight the chain
    halts until the service is back. Select by `provider` or `region` for one service's users.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["kms_outage"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.stop_signing(node, on=on)


@settings
class KmsThrottle(ValidatorFault):
    """A key service grants few signatures, or grants them late.

    Requests beyond the quota wait for their turn. A service that the clouds' custody names keeps
    its own quota and latency: whichever is stricter holds. Shows in: block latency; timeouts once a
    vote waits longer than the timer.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["kms_throttle"]
    quota_nhz: Annotated[int, rate("1 /h", "1000000 /s")] | None = None
    """Signatures it grants; more wait for their turn. Left out, no limit."""
    burst: Annotated[int, Count(1, 1_000_000)] = 1
    """How many it grants at once after a rest."""
    per: Literal["validator", "region"] = "validator"
    """Who shares a quota: nobody, or all of them in a region, as in one account."""
    delay_ns: Annotated[int, duration("0 s", "1 h")] = 0
    """How long an answer takes."""

    def problems(self) -> Iterator[str]:
        if self.quota_nhz is None and not self.delay_ns:
            yield "limits nothing: state `quota`, `delay` or both"
        elif self.quota_nhz is None and (self.burst > 1 or self.per != "validator"):
            yield "has no `quota` that `burst` or `per` could be of"

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        accounts: list[tuple[int, ...]] = [(node,) for node in injection.nodes]
        if self.per == "region":
            accounts = system.by_region(injection.nodes)
        for nodes in accounts:
            system.limit_signing(nodes, self.quota_nhz or 0, self.burst, self.delay_ns, on=on)


# -- links ----------------------------------------------------------------------------------------


class OnLinks:
    """Base of link rules and link faults: which messages, and what becomes of them."""

    __slots__ = ()
    between: tuple[End, End] | None
    source: End | None
    target: End | None
    probability_ppb: int

    def delays_ns(self) -> tuple[int, int]:
        """Return how much longer a message takes: all of them, and at most by chance."""
        return 0, 0

    def link_rule(
        self, verdict: str, ends: Sequence[tuple[int, ...]], at_ns: int, until_ns: int | None
    ) -> LinkRule:
        """Return the rule for links between two ends; nobody at an end means everyone."""
        delay_ns, jitter_ns = self.delays_ns()
        sources, destinations = (NodeGroup(nodes=end) for end in ends)
        return LinkRule(
            verdict,
            sources,
            destinations,
            both_ways=self.between is not None,
            start_ns=at_ns,
            end_ns=FOREVER_NS if until_ns is None else until_ns,
            probability_ppb=self.probability_ppb,
            delay_ns=delay_ns,
            jitter_ns=jitter_ns,
        )


@settings
class NetworkRule(OnLinks):
    """Fields of every link rule: which links, and when.

    Either `between` (both directions), or `from` and `to` (one direction; an end left out means
    everyone). Of these rules, the first that matches a message decides; faults act on top of it.
    """

    between: tuple[End, End] | None = None
    """Both directions between two ends."""
    source: End | None = None
    """Senders."""
    target: End | None = None
    """Receivers."""
    start_ns: Instant = 0
    """When the rule begins."""
    end_ns: Instant | None = None
    """When it ends; left out, with the run."""


@settings
class DelayRule(NetworkRule):
    """Messages take longer."""

    kind: Literal["delay"]
    amount_ns: Annotated[int, duration("1 us", "10 min")]
    """Added to the delay of each message."""
    probability_ppb: Annotated[int, probability()] = 10**9
    """Share of the messages concerned."""

    def delays_ns(self) -> tuple[int, int]:
        return self.amount_ns, 0


@settings
class DropRule(NetworkRule):
    """Messages vanish."""

    kind: Literal["drop"]
    probability_ppb: Annotated[int, probability()] = 10**9
    """Share of the messages concerned."""


@settings
class DuplicateRule(NetworkRule):
    """Messages arrive twice."""

    kind: Literal["duplicate"]
    probability_ppb: Annotated[int, probability()]
    """Share of the messages concerned."""


@settings
class CorruptRule(NetworkRule):
    """Messages arrive with signatures that do not verify."""

    kind: Literal["corrupt"]
    probability_ppb: Annotated[int, probability()]
    """Share of the messages concerned."""


Rule: TypeAlias = Annotated[DelayRule | DropRule | DuplicateRule | CorruptRule, ByKind()]
"""A rule of `network.rules`: what the network is like. A fault of links comes, goes and is in the
table `faults`."""


@settings
class LinkFault(OnLinks, TimedFault):
    """Fields of every fault of links: which links, and which share of their messages.

    Either `between` (both directions), or `from` and `to` (one direction; an end left out means
    everyone). Faults combine with one another and with `network.rules`, in any order: a cut always
    cuts, delays add up, and losses compound.
    """

    verdict: ClassVar[str]  # What becomes of a message: see `sim.world.network.links`.
    between: tuple[End, End] | None = None
    """Both directions between two ends."""
    source: End | None = None
    """Senders."""
    target: End | None = None
    """Receivers."""
    probability_ppb: Annotated[int, probability("1 ppb", "100 %")] = 10**9
    """Share of the messages concerned."""

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        ends, at_ns, until_ns = injection.groups, injection.at_ns, injection.until_ns
        return (self.link_rule(self.verdict, ends, at_ns, until_ns),)


@settings
class LinkLoss(LinkFault):
    """Messages vanish.

    Connections break: loss that the transport repairs is `network.loss`. Shows in: messages lost as
    `link_rule`, timeouts where a leader lacks votes.
    """

    verdict: ClassVar[str] = DROP
    kind: Literal["link_loss"]


@settings
class LinkDelay(LinkFault):
    """Messages take longer, all by the same amount.

    Congestion, or a detour after a cable was cut. Shows in: block latency; timeouts once a round
    takes longer than the timer.
    """

    verdict: ClassVar[str] = DELAY
    kind: Literal["link_delay"]
    amount_ns: Annotated[int, duration("1 us", "10 min")]
    """By how much."""

    def delays_ns(self) -> tuple[int, int]:
        return self.amount_ns, 0


@settings
class LinkDuplication(LinkFault):
    """Messages arrive twice.

    Gateways of agents drop second copies. Shows in: messages delivered beyond those offered, and
    duplicates that collectors reject.
    """

    verdict: ClassVar[str] = DUPLICATE
    kind: Literal["link_duplication"]


@settings
class LinkReordering(LinkFault):
    """Messages are held up for times of their own, so that later ones overtake them.

    Shows in: block latency and its spread; no message is lost, and safety does not depend on order.
    """

    verdict: ClassVar[str] = DELAY
    kind: Literal["link_reordering"]
    within_ns: Annotated[int, duration("1 us", "10 min")]
    """Longest hold-up; each is drawn uniformly below it."""

    def delays_ns(self) -> tuple[int, int]:
        return 0, self.within_ns


@settings
class LinkCorruption(LinkFault):
    """Messages arrive with signatures that do not verify.

    Receivers pay for decoding and verification before they reject; batches of agents are lost.
    Shows in: rejections for `invalid_signature`, and the timeouts that missing votes cause.
    """

    verdict: ClassVar[str] = CORRUPT
    kind: Literal["link_corruption"]


@settings
class Partition(TimedFault):
    """Validators are cut into groups that do not reach one another.

    Shows in: messages lost as `link_rule`; no commits on a side without quorum, some on a side with
    one.
    """

    must_end: ClassVar[str] = "never heals: state `until`, or `lasting`"
    kind: Literal["partition"]
    groups: tuple[End, ...]
    """Who stays together; validators in no group are together as one more group."""
    one_way: Annotated[bool, Flag()] = False
    """Only messages from an earlier to a later group are lost."""
    flap_ns: Annotated[int, duration("10 ms", "1 d")] | None = None
    """Split and healed take turns of this length until it heals for good."""

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        sides = [NodeGroup(nodes=group) for group in injection.groups]
        if len(sides) > 1:
            sides.append(NodeGroup(nodes=injection.nodes, outside=True))
        return _cut(sides, injection, one_way=self.one_way, flap_ns=self.flap_ns or 0)

    def turns(self, injection: Injection, end_ns: int) -> Iterator[tuple[int, bool]]:
        if self.flap_ns is None:
            yield from TimedFault.turns(self, injection, end_ns)
            return
        at_ns, begins = injection.at_ns, True
        if injection.until_ns is not None:
            end_ns = injection.until_ns
        while at_ns < end_ns:
            yield at_ns, begins
            at_ns, begins = at_ns + self.flap_ns, not begins
        if not begins:
            yield end_ns, False


def _cut(
    sides: Sequence[NodeGroup], injection: Injection, *, one_way: bool = False, flap_ns: int = 0
) -> tuple[LinkRule, ...]:
    """Return the rules that part `sides`; cut and healed take turns of `flap_ns`, if any."""
    return partition(
        sides,
        start_ns=injection.at_ns,
        end_ns=FOREVER_NS if injection.until_ns is None else injection.until_ns,
        one_way=one_way,
        period_ns=2 * flap_ns,
        active_ns=flap_ns,
    )


# -- places ---------------------------------------------------------------------------------------


@settings
class Outage(TimedFault):
    """Fields of every outage of places."""

    strikes: Strikes = "all"
    """By rates: all places together, each at times of its own, or one of them each time."""
    cut_off: Annotated[bool, Flag()] = False
    """Whether the validators there go on, reached by nobody outside; else they crash."""

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        return _cut([NodeGroup(nodes=injection.nodes)], injection) if self.cut_off else ()

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        for node in injection.nodes if not self.cut_off else ():
            system.crash(node, on=on)


@settings
class ZoneOutage(Outage):
    """Availability zones fail. Validators of a region are spread over its zones in turn.

    Shows in: no commits by those validators; with validators in three zones or more the chain goes
    on, and agents whose gateway was there retry elsewhere.
    """

    kind: Literal["zone_outage"]
    zones: tuple[Annotated[str, ZONE_NAME], ...]
    """Their names: the region's, `/` and a number from 1."""


@settings
class RegionOutage(Outage):
    """Whole regions fail.

    Shows in: no commits by their validators, losses as `receiver_down` or `link_rule`, retries of
    agents whose gateways were there; a halt where they hold more than 1 - q of the weight.
    """

    kind: Literal["region_outage"]
    regions: tuple[Annotated[str, REGION_NAME], ...]
    """Their names."""


@settings
class ProviderOutage(Outage):
    """All regions of providers fail.

    A fault of what a provider shares between its regions: control plane, identities, a bad push.
    Shows in: as a region outage; a halt wherever one provider holds more than 1 - q of the weight.
    """

    kind: Literal["provider_outage"]
    providers: tuple[Annotated[str, PROVIDER_NAME], ...]
    """Their names, as regions begin with: `aws`, `az`, `gcp`; `custom` for the scenario's own."""


# -- agents and their directory -------------------------------------------------------------------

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
    """Agents drop all at once, and come back within a window from its end on.

    Shows in: messages stored for who is away, registrations in `traffic`, and `limited` in
    `registry`.
    """

    part: ClassVar[str] = "agents"
    must_end: ClassVar[str] = "nobody comes back: state `until`, or `lasting`"
    kind: Literal["mass_disconnect"]
    within_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """Over how long they come back, evenly; `0 s`: all at once."""
    share_ppm: Annotated[int, share("0.0001 %", "100 %")] = 1_000_000
    """Share of the online agents concerned, drawn by the time."""
    region: Annotated[str, REGION_NAME] | None = None
    """Only those who live there."""
    gateways: Selection | None = None
    """Only those whose home is one of these validators."""
    register: Annotated[bool, Flag()] = False
    """Whether the registry forgets them, so that each registers anew 100 ms after its return."""

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> changes.Change | None:
        if not on:
            return None
        assert injection.until_ns is not None, "a rule demands an end"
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
    """Agents send many times as much, from the next full 100 ms; overlapping bursts add up.

    Shows in: messages offered and refused in `traffic`, and `queue_max` of the gateways' stations.
    """

    part: ClassVar[str] = "agents"
    kind: Literal["overload_burst"]
    factor_micro: Annotated[int, decimal("1", "1000")]
    """How many times as much."""
    kinds: tuple[TrafficKind, ...] = ()
    """Of which kinds of traffic; left out, of all."""
    regions: tuple[Annotated[str, REGION_NAME], ...] = ()
    """From agents of which regions; left out, of all."""

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> changes.Change | None:
        return changes.Surge(
            factor_ppm=self.factor_micro if on else _WHOLE,
            place=injection.index,
            kinds=tuple(_TRAFFIC[kind] for kind in self.kinds),
            regions=tuple(agents.regions.index(region) for region in self.regions),
        )


@settings
class ShardLoss(Fault):
    """Hosts of the registry lose their copies. Copies that others hold are made anew at once.

    Lost are writes that had not left a struck host, and all of a shard whose every host is struck:
    its agents must register anew, which breaks `no_lost_registration`. Shows in: `lost_write` and
    `moved_in` in `registry`; messages lost as `unknown_target` and `not_registered`.
    """

    part: ClassVar[str] = "registry"
    kind: Literal["shard_loss"]
    name: Annotated[str, Text(40, r"[a-z][a-z0-9_-]*", "a name of small letters")] | None = None
    """Names its draws, so that other faults may come and go; left out, its rank by `at`."""
    at_ns: Instant
    """When."""
    hosts: Selection | None = None
    """Which validators lose what they hold; left out, all of them."""
    shards: tuple[Annotated[int, Count(0, MAX_VALIDATORS - 1)], ...] | None = None
    """Of which shards, numbered by their first hosts; left out, of all."""

    def spans(self, stream: np.random.Generator, end_ns: int) -> Iterator[Span]:
        yield Span(self.at_ns, None)

    def agent_change(
        self, agents: AgentTargets, injection: Injection, *, on: bool
    ) -> changes.Change | None:
        everyone, all_shards = range(agents.validators), range(agents.shards)
        return changes.CopiesLost(
            nodes=tuple(everyone) if self.hosts is None else agents.select(self.hosts),
            shards=tuple(all_shards if self.shards is None else sorted(self.shards)),
        )


AgentFault: TypeAlias = MassDisconnect | OverloadBurst | ShardLoss
"""Faults that strike agents and their directory."""

AnyFault: TypeAlias = Annotated[
    Crash
    | AmnesiaCrash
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
    | OwnFault,
    ByKind(),
]
