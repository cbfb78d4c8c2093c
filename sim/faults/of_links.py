"""Link rules, faults of links and partitions, which lose, delay, copy or corrupt messages."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Annotated, ClassVar, Literal, TypeAlias

from sim.faults.base import Injection, TimedFault
from sim.settings.distributions import Instant
from sim.settings.fields import ByKind, Flag, duration, probability, settings
from sim.settings.selection import End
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


class OnLinks:
    """Base of link rules and link faults, which select messages and decide their fate."""

    __slots__ = ()
    between: tuple[End, End] | None
    source: End | None
    target: End | None
    probability_ppb: int

    def delays_ns(self) -> tuple[int, int]:
        """Return the fixed extra delay of a message, and the maximum of its varying extra delay."""
        return 0, 0

    def link_rule(
        self, verdict: str, ends: Sequence[tuple[int, ...]], at_ns: int, until_ns: int | None
    ) -> LinkRule:
        """Return the rule for links between two groups of validators; an empty group means all."""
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
    """The keys of every link rule, which select the links and the period.

    Set either `between` for both directions, or `from` and `to` for one direction. An omitted end
    means all validators. The first rule that matches a message applies, and faults act on top of
    it.
    """

    between: tuple[End, End] | None = None
    """The two ends of the affected links. Both directions are affected."""
    source: End | None = None
    """The senders of the affected messages. Default: all validators."""
    target: End | None = None
    """The receivers of the affected messages. Default: all validators."""
    start_ns: Instant = 0
    """Time from which the rule applies."""
    end_ns: Instant | None = None
    """Time at which the rule ends. Default: the end of the run."""


@settings
class DelayRule(NetworkRule):
    """Messages on the selected links are delayed."""

    kind: Literal["delay"]
    amount_ns: Annotated[int, duration("1 us", "10 min")]
    """Extra delay of each affected message."""
    probability_ppb: Annotated[int, probability()] = 10**9
    """Probability that a message is delayed."""
    within_period: Annotated[bool, Flag()] | None = None
    """Whether the extra delay is cut short at the rule's `end`. Default: false."""

    def delays_ns(self) -> tuple[int, int]:
        return (0, self.amount_ns) if self.within_period else (self.amount_ns, 0)

    def link_rule(
        self, verdict: str, ends: Sequence[tuple[int, ...]], at_ns: int, until_ns: int | None
    ) -> LinkRule:
        rule = OnLinks.link_rule(self, verdict, ends, at_ns, until_ns)
        return replace(rule, holds_until_end=bool(self.within_period))


@settings
class DropRule(NetworkRule):
    """Messages on the selected links are lost."""

    kind: Literal["drop"]
    probability_ppb: Annotated[int, probability()] = 10**9
    """Probability that a message is lost."""


@settings
class DuplicateRule(NetworkRule):
    """Messages on the selected links arrive twice."""

    kind: Literal["duplicate"]
    probability_ppb: Annotated[int, probability()]
    """Probability that a message is duplicated."""


@settings
class CorruptRule(NetworkRule):
    """Messages on the selected links arrive with invalid signatures."""

    kind: Literal["corrupt"]
    probability_ppb: Annotated[int, probability()]
    """Probability that a message is corrupted."""


Rule: TypeAlias = Annotated[DelayRule | DropRule | DuplicateRule | CorruptRule, ByKind()]
"""An entry of `network.rules`, which describes the network itself. Unlike a link fault, it cannot
recur and is not listed in the table `faults`."""


@settings
class LinkFault(OnLinks, TimedFault):
    """The keys of every link fault, which select the links and a share of their messages.

    Set either `between` for both directions, or `from` and `to` for one direction. An omitted end
    means all validators. Faults combine with each other and with `network.rules`, regardless of
    order: a partition always drops its messages, delays add up, and losses compound.
    """

    verdict: ClassVar[str]  # The fate of a message: see `sim.world.network.links`.
    between: tuple[End, End] | None = None
    """The two ends of the affected links. Both directions are affected."""
    source: End | None = None
    """The senders of the affected messages. Default: all validators."""
    target: End | None = None
    """The receivers of the affected messages. Default: all validators."""
    probability_ppb: Annotated[int, probability("1 ppb", "100 %")] = 10**9
    """Probability that the fault affects a message on these links."""

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        ends = injection.groups
        at_ns = injection.at_ns
        until_ns = injection.until_ns
        return (self.link_rule(self.verdict, ends, at_ns, until_ns),)


@settings
class LinkLoss(LinkFault):
    """Whole messages are lost, as when connections break.

    For packet loss that the transport repairs by retransmission, use `network.loss` instead.

    Shows in the results as messages lost with the reason `link_rule`, and as timeouts when a leader
    lacks votes.
    """

    verdict: ClassVar[str] = DROP
    kind: Literal["link_loss"]


@settings
class LinkDelay(LinkFault):
    """Messages are delayed by a fixed time, as under congestion or on a detour around a cut cable.

    Shows in the results as higher block latency, and as timeouts once a view takes longer than its
    timer.
    """

    verdict: ClassVar[str] = DELAY
    kind: Literal["link_delay"]
    amount_ns: Annotated[int, duration("1 us", "10 min")]
    """Extra delay of each affected message."""

    def delays_ns(self) -> tuple[int, int]:
        return self.amount_ns, 0


@settings
class LinkDuplication(LinkFault):
    """Messages arrive twice. Gateways drop duplicates of agent traffic.

    Shows in the results as more `consensus_messages`, and as duplicates that vote collectors
    reject.
    """

    verdict: ClassVar[str] = DUPLICATE
    kind: Literal["link_duplication"]


@settings
class LinkReordering(LinkFault):
    """Messages are delayed by random times, so that later ones can overtake earlier ones.

    No message is lost, and safety does not depend on the order.

    Shows in the results as higher and more variable block latency.
    """

    verdict: ClassVar[str] = DELAY
    kind: Literal["link_reordering"]
    within_ns: Annotated[int, duration("1 us", "10 min")]
    """Maximum extra delay. Each message's delay is sampled uniformly up to this value."""

    def delays_ns(self) -> tuple[int, int]:
        return 0, self.within_ns


@settings
class LinkCorruption(LinkFault):
    """Messages arrive with invalid signatures.

    Receivers spend time decoding and verifying them before they reject them. Corrupted batches of
    agent traffic are lost.

    Shows in the results as rejections with the reason `invalid_signature`, and as timeouts caused
    by the missing votes.
    """

    verdict: ClassVar[str] = CORRUPT
    kind: Literal["link_corruption"]


@settings
class Partition(TimedFault):
    """The network is partitioned into groups of validators that cannot reach each other.

    Shows in the results as messages lost with the reason `link_rule`. Only a group that holds a
    quorum continues to commit.
    """

    must_end: ClassVar[str] = "the partition never heals: set `until` or `lasting`"
    kind: Literal["partition"]
    groups: tuple[End, ...]
    """The groups of validators that stay connected internally. Validators that are in no group form
    an additional group."""
    one_way: Annotated[bool, Flag()] = False
    """Whether only messages from an earlier group in the list to a later one are lost."""
    flap_ns: Annotated[int, duration("10 ms", "1 d")] | None = None
    """Makes the partition flap: the network alternates between partitioned and healed at this
    interval until the fault ends. Default: no flapping."""

    def link_rules(self, injection: Injection) -> tuple[LinkRule, ...]:
        sides = [NodeGroup(nodes=group) for group in injection.groups]
        if len(sides) > 1:
            sides.append(NodeGroup(nodes=injection.nodes, outside=True))
        return partition_rules(sides, injection, one_way=self.one_way, flap_ns=self.flap_ns or 0)

    def turns(self, injection: Injection, end_ns: int) -> Iterator[tuple[int, bool]]:
        if self.flap_ns is None:
            yield from TimedFault.turns(self, injection, end_ns)
            return
        at_ns = injection.at_ns
        begins = True
        if injection.until_ns is not None:
            end_ns = injection.until_ns
        while at_ns < end_ns:
            yield at_ns, begins
            at_ns = at_ns + self.flap_ns
            begins = not begins
        if not begins:
            yield end_ns, False


def partition_rules(
    sides: Sequence[NodeGroup], injection: Injection, *, one_way: bool = False, flap_ns: int = 0
) -> tuple[LinkRule, ...]:
    """Return the link rules that partition `sides`, flapping every `flap_ns` if that is not 0."""
    return partition(
        sides,
        start_ns=injection.at_ns,
        end_ns=FOREVER_NS if injection.until_ns is None else injection.until_ns,
        one_way=one_way,
        period_ns=2 * flap_ns,
        active_ns=flap_ns,
    )
