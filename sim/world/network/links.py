"""Link rules, which drop, delay, duplicate or corrupt messages between nodes.

A rule applies to a message if the sender, the receiver, the time of sending and the rule's own
random draw all match. Every rule that applies takes effect: any of them can drop or corrupt the
message, delays add up, and each duplication adds a copy. Order matters only among rules with the
same cause, where a rule may shield a message from later ones.

Rules are plain data with times, so that validators and agents can share them. They cannot depend on
the state of the run.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, groupby
from typing import Final, NamedTuple
from zlib import crc32

from sim.world.chance import mix

PPB = 10**9
FOREVER_NS = 1 << 62

PASS = "pass"
DELAY = "delay"
DROP = "drop"
DUPLICATE = "duplicate"
CORRUPT = "corrupt"
VERDICTS = (PASS, DELAY, DROP, DUPLICATE, CORRUPT)


@dataclass(frozen=True, slots=True)
class NodeGroup:
    """A set of nodes, given by index, region or zone ("region/zone"); all nodes if none is given.

    `outside` selects the complement.
    """

    nodes: tuple[int, ...] = ()
    regions: tuple[str, ...] = ()
    outside: bool = False

    def members(self, sites: Sequence[str]) -> tuple[bool, ...]:
        """Return for each node whether it is in the group, given each node's region or zone.

        Raises ValueError for a node or a region that the network does not have.
        """
        for node in self.nodes:
            if not 0 <= node < len(sites):
                raise ValueError(f"link rule: node {node} is not among {len(sites)} nodes")
        regions = dict.fromkeys(site.partition("/")[0] for site in sites)
        known = dict.fromkeys([*sites, *regions])
        for region in self.regions:
            if region not in known:
                raise ValueError(f"link rule: no node is in {region}; nodes are in {list(known)}")
        if not self.nodes and not self.regions:
            return tuple(not self.outside for _ in sites)
        return tuple(
            (node in self.nodes or site in self.regions or site.partition("/")[0] in self.regions)
            != self.outside
            for node, site in enumerate(sites)
        )


EVERYONE = NodeGroup()


@dataclass(frozen=True, slots=True)
class LinkRule:
    """A rule for messages that are sent from `start_ns` until just before `end_ns`.

    The `verdict` is one of:

    - `drop`: the message is lost.
    - `delay`: it takes `delay_ns` longer, plus a uniform draw below `jitter_ns`, which can reorder.
      With `holds_until_end`, the time left until `end_ns` replaces that draw, up to `jitter_ns`.
    - `duplicate`: a second copy arrives that much later.
    - `corrupt`: it arrives unreadable, but still costs bandwidth and processing.
    - `pass`: it is only shielded from later rules.

    With `period_ns` the rule flaps: it holds for the first `active_ns` of each period. `cause`
    names the rule's origin, such as one occurrence of a fault, and keys its random draws. With
    `shields`, a message to which the rule applies skips the later rules of the same cause.
    """

    verdict: str
    sources: NodeGroup = EVERYONE
    destinations: NodeGroup = EVERYONE
    both_ways: bool = True
    start_ns: int = 0
    end_ns: int = FOREVER_NS
    probability_ppb: int = PPB
    delay_ns: int = 0
    jitter_ns: int = 0
    period_ns: int = 0
    active_ns: int = 0
    cause: str = ""
    shields: bool = False
    holds_until_end: bool = False

    @property
    def drops_all(self) -> bool:
        """Whether the rule drops every message to which it applies."""
        return self.verdict == DROP and self.probability_ppb == PPB

    def __post_init__(self) -> None:
        if self.verdict not in VERDICTS:
            raise ValueError(f"link rule: verdict {self.verdict}; need one of {VERDICTS}")
        if not 0 <= self.start_ns < self.end_ns:
            raise ValueError(f"link rule: from {self.start_ns} to {self.end_ns} ns never holds")
        if not 0 < self.probability_ppb <= PPB:
            raise ValueError(f"link rule: probability {self.probability_ppb} ppb; need 1 to {PPB}")
        if self.delay_ns < 0 or self.jitter_ns < 0:
            raise ValueError(f"link rule: delay {self.delay_ns}, jitter {self.jitter_ns} ns < 0")
        slow = self.delay_ns + self.jitter_ns > 0
        if (self.verdict == DELAY) != slow and self.verdict != DUPLICATE:
            raise ValueError(f"link rule: {self.verdict} with a delay of {self.delay_ns} ns")
        if self.period_ns and not 0 < self.active_ns < self.period_ns:
            raise ValueError(
                f"link rule: active {self.active_ns} ns of a period of {self.period_ns} ns"
            )
        if self.active_ns and not self.period_ns:
            raise ValueError(f"link rule: active {self.active_ns} ns needs a period")

    @property
    def is_final(self) -> bool:
        """Whether later rules of the same cause skip a message that this rule concerns."""
        return self.shields or self.verdict == PASS

    def holds(self, now_ns: int) -> bool:
        """Return whether the rule is in force."""
        if not self.start_ns <= now_ns < self.end_ns:
            return False
        if not self.period_ns:
            return True
        return (now_ns - self.start_ns) % self.period_ns < self.active_ns

    def next_change_ns(self, now_ns: int) -> int:
        """Return the first time after `now_ns` at which it may come into force or lapse."""
        if now_ns < self.start_ns:
            return self.start_ns
        if now_ns >= self.end_ns:
            return FOREVER_NS
        if not self.period_ns:
            return self.end_ns
        phase = (now_ns - self.start_ns) % self.period_ns
        turn = self.active_ns if phase < self.active_ns else self.period_ns
        return min(self.end_ns, now_ns - phase + turn)


def partition(
    groups: Sequence[NodeGroup],
    *,
    start_ns: int = 0,
    end_ns: int = FOREVER_NS,
    one_way: bool = False,
    period_ns: int = 0,
    active_ns: int = 0,
) -> tuple[LinkRule, ...]:
    """Return rules that partition the groups from each other, or a single group from all others.

    With `one_way`, only messages from an earlier group to a later one are lost.
    """
    if not groups:
        raise ValueError("partition: no groups")
    sides = list(groups)
    if len(sides) == 1:
        only = sides[0]
        sides.append(NodeGroup(only.nodes, only.regions, not only.outside))
    return tuple(
        LinkRule(
            DROP,
            one,
            other,
            both_ways=not one_way,
            start_ns=start_ns,
            end_ns=end_ns,
            period_ns=period_ns,
            active_ns=active_ns,
        )
        for one, other in combinations(sides, 2)
    )


def drop_rules(links: Iterable[tuple[int, int]]) -> list[LinkRule]:
    """Return few rules that drop everything on some links, each given as (sender, receiver)."""
    receivers: dict[int, list[int]] = {}
    for sender, receiver in sorted(links):
        receivers.setdefault(sender, []).append(receiver)
    senders: dict[tuple[int, ...], list[int]] = {}
    for sender, alike in receivers.items():
        senders.setdefault(tuple(alike), []).append(sender)
    return [
        LinkRule(DROP, NodeGroup(tuple(group)), NodeGroup(to), both_ways=False, cause="backoff")
        for to, group in senders.items()
    ]


class LinkVerdict(NamedTuple):
    """The combined effect of all rules on a message.

    `extra_ns` is the added delay. `copies_ns` says how long after the message each duplicate
    arrives.
    """

    dropped: bool = False
    corrupted: bool = False
    extra_ns: int = 0
    copies_ns: tuple[int, ...] = ()


DROPPED: Final = LinkVerdict(True)


def is_lost(verdict: LinkVerdict | None) -> bool:
    """Return whether a message is dropped or corrupted."""
    return verdict is not None and (verdict.dropped or verdict.corrupted)


def added_ns(verdict: LinkVerdict | None) -> int:
    """Return the delay that rules add to a message."""
    return 0 if verdict is None else verdict.extra_ns


def _effect(verdict: str, delay_ns: int) -> LinkVerdict:
    """Return the effect of a single link rule on a message that matches it."""
    if verdict == DUPLICATE:
        return LinkVerdict(False, False, 0, (delay_ns,))
    return DROPPED if verdict == DROP else LinkVerdict(False, verdict == CORRUPT, delay_ns, ())


def _combine_verdicts(one: LinkVerdict, other: LinkVerdict) -> LinkVerdict:
    """Return the joint effect of two verdicts, neither of which drops the message."""
    corrupted = one.corrupted or other.corrupted
    extra_ns = one.extra_ns + other.extra_ns
    return LinkVerdict(False, corrupted, extra_ns, one.copies_ns + other.copies_ns)


def _cause_of(rule: LinkRule) -> str:
    return rule.cause


class _PreparedRule:
    """A rule with everything precomputed that does not depend on the message.

    `rank` is its index among the rules of its cause. `after` is the index of the next cause's first
    rule.
    """

    __slots__ = ("effect", "has_applied", "key", "matches", "place", "resume", "rule")

    def __init__(
        self, rule: LinkRule, sites: Sequence[str], place: int, rank: int, after: int
    ) -> None:
        self.rule = rule
        self.place = place
        self.has_applied = False
        """Whether the rule has decided about a message, or has closed a link that was wanted."""
        self.resume = after if rule.is_final else place + 1
        """The index of the next rule to consider after this one has applied to a message."""
        self.key = crc32(rule.cause.encode()) << 20 | rank
        self.effect = _effect(rule.verdict, rule.delay_ns)
        ends = list(zip(rule.sources.members(sites), rule.destinations.members(sites), strict=True))
        both = rule.both_ways
        self.matches = [[(a and y) or (both and b and x) for b, y in ends] for a, x in ends]
        """Whether the rule covers each pair, indexed by [sender][receiver]."""


class LinkRules:
    """A set of rules, prepared for a set of nodes.

    While no rule is in force, `judge` only compares times. If there are no rules at all (`idle`), a
    driver need not call it. Each rule draws from its own hash of the message's 64 random bits, so
    its draws do not depend on the rules of other causes.
    """

    __slots__ = (
        "_from_ns",
        "_in_force",
        "_like",
        "_prepared",
        "_sites",
        "_suspended",
        "_until_ns",
        "rules",
    )

    def __init__(self, rules: Iterable[LinkRule], sites: Sequence[str]) -> None:
        self.rules = tuple(sorted(rules, key=_cause_of))
        self._prepared: list[_PreparedRule] = []
        for _, group in groupby(self.rules, _cause_of):
            first = len(self._prepared)
            of_cause = list(group)
            for rank, rule in enumerate(of_cause):
                after = first + len(of_cause)
                self._prepared.append(_PreparedRule(rule, sites, first + rank, rank, after))
        self._from_ns = self._until_ns = 0
        self._in_force: list[_PreparedRule] = []
        self._suspended: dict[str, bool] = {}
        self._sites = sites
        self._like = list(range(len(sites)))

    @property
    def idle(self) -> bool:
        """Whether there is no rule at all."""
        return not self.rules

    def judge(self, src: int, dst: int, now_ns: int, bits: int) -> LinkVerdict | None:
        """Return the verdict on a message sent now; None if no rule concerns it."""
        if not self._from_ns <= now_ns < self._until_ns:
            self._refresh_active_rules(now_ns)
        like = self._like
        resume = 0
        found: LinkVerdict | None = None
        for each in self._in_force:
            if not each.matches[like[src]][like[dst]] or each.place < resume:
                continue
            rule = each.rule
            effect = each.effect
            if rule.probability_ppb < PPB or rule.jitter_ns:
                drawn = mix(bits, each.key)
                if (drawn >> 32) * PPB >> 32 >= rule.probability_ppb:
                    continue
                if rule.jitter_ns:
                    jitter_ns = (drawn & 0xFFFFFFFF) * rule.jitter_ns >> 32
                    if rule.holds_until_end:
                        jitter_ns = min(rule.jitter_ns, rule.end_ns - now_ns)
                    effect = _effect(rule.verdict, rule.delay_ns + jitter_ns)
            each.has_applied = True
            if effect.dropped:
                return effect
            found = effect if found is None else _combine_verdicts(found, effect)
            resume = each.resume
        return found

    def severs(self, src: int, dst: int, now_ns: int) -> bool:
        """Return whether the rules drop or corrupt every message from `src` to `dst` now."""
        return self._is_certain(src, dst, now_ns, (DROP, CORRUPT))

    def blocks(self, src: int, dst: int, now_ns: int) -> bool:
        """Return whether the rules drop every message from `src` to `dst` now."""
        return self._is_certain(src, dst, now_ns, (DROP,))

    def _is_certain(self, src: int, dst: int, now_ns: int, verdicts: tuple[str, ...]) -> bool:
        """Return whether a rule with one of `verdicts` hits all of a link; mark it as applied."""
        if not self._from_ns <= now_ns < self._until_ns:
            self._refresh_active_rules(now_ns)
        like = self._like
        resume = 0
        for each in self._in_force:
            if not each.matches[like[src]][like[dst]] or each.place < resume:
                continue
            if each.rule.verdict not in verdicts:
                # Some messages may be shielded from the later rules of this cause.
                resume = each.resume
            elif each.rule.probability_ppb == PPB:
                each.has_applied = True
                return True
        return False

    def causes_applied(self) -> list[str]:
        """Return the cause of each rule that has applied so far."""
        return [each.rule.cause for each in self._prepared if each.has_applied]

    def on_link(self, src: int, dst: int, now_ns: int) -> list[LinkRule]:
        """Return the rules that hold for one link at a time, in the order of `in_force`."""
        if not self._from_ns <= now_ns < self._until_ns:
            self._refresh_active_rules(now_ns)
        like = self._like
        return [each.rule for each in self._in_force if each.matches[like[src]][like[dst]]]

    def in_force(self, now_ns: int) -> list[LinkRule]:
        """Return the rules that hold at a time, those of one cause together and in their order.

        While a node stands in for another, their ends name the nodes to which they then apply.
        """
        self._refresh_active_rules(now_ns)
        rules = [each.rule for each in self._in_force]
        if all(node == other for node, other in enumerate(self._like)):
            return rules
        ends = [(rule, self._remap(rule.sources), self._remap(rule.destinations)) for rule in rules]
        return [replace(rule, sources=a, destinations=b) for rule, a, b in ends]

    def _remap(self, group: NodeGroup) -> NodeGroup:
        """Return the nodes that are in a group, or stand in for one that is."""
        is_member = group.members(self._sites)
        nodes = tuple([node for node, other in enumerate(self._like) if is_member[other]])
        return NodeGroup(nodes, outside=not nodes)

    def next_change_ns(self, now_ns: int) -> int:
        """Return when a rule next begins or ends, or FOREVER_NS."""
        if not self._from_ns <= now_ns < self._until_ns:
            self._refresh_active_rules(now_ns)
        return self._until_ns

    def suspend(self, cause: str, *, on: bool) -> None:
        """Suspend the rules of a cause regardless of their times, or reinstate them."""
        self._suspended[cause] = on
        self._until_ns = self._from_ns

    def stand_in(self, node: int, other: int) -> None:
        """From now on, apply the rules for `other` to `node`. Passing `node` twice undoes this."""
        self._like[node] = other

    def _refresh_active_rules(self, now_ns: int) -> None:
        """Find the rules in force now and the interval in which they stay so."""
        self._in_force = [
            each
            for each in self._prepared
            if each.rule.holds(now_ns) and not self._suspended.get(each.rule.cause, False)
        ]
        self._from_ns = now_ns
        self._until_ns = min(
            (rule.next_change_ns(now_ns) for rule in self.rules), default=FOREVER_NS
        )
