"""Link rules: what happens to a message between two nodes, as data with verdicts.

Owns: rules, whom they concern, when they hold, and how their effects combine.
Must not know: message contents, delays without rules, the event loop.

A rule concerns a message if its sender, its receiver, the time of sending and the rule's own draw
all match. Every rule that concerns a message acts on it: any of them can drop or corrupt it, delays
add up, and each duplication adds a copy. Order matters only among the rules of one cause, where a
rule may shield a message from those after it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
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
    """Some nodes: by index, by region or by zone ("region/zone"); all of them if nothing is given.

    `outside` turns it round: everyone but those.
    """

    nodes: tuple[int, ...] = ()
    regions: tuple[str, ...] = ()
    outside: bool = False

    def members(self, sites: Sequence[str]) -> tuple[bool, ...]:
        """Return for each node whether it belongs. `sites`: each node's region or zone.

        Raises ValueError for a node or a region that the network doesn't have.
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
    """One rule. Holds from `start_ns` to before `end_ns`, judged at the time of sending.

    `delay`: `delay_ns` more, plus a uniform draw below `jitter_ns` (which reorders). `duplicate`: a
    second copy, that much later. `corrupt`: arrives unreadable, its cost is charged. `pass`:
    does nothing but shield. With `period_ns` the rule flaps: it holds in the first `active_ns` of
    each period from `start_ns` on.

    `cause` names where the rule comes from, such as one occurrence of a fault, and keys its draws.
    With `shields`, a message that the rule concerns is spared the later rules of the same cause.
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
            raise ValueError(f"link rule: active {self.active_ns} ns of no period")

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
    """Return rules that cut every group from every other; one group is cut from everyone else.

    `one_way`: only what an earlier group sends to a later one is lost.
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


class Delivery(NamedTuple):
    """What all rules together do to a message.

    `extra_ns`: the added delay. `copies_ns`: how long after the message each duplicate arrives.
    """

    dropped: bool = False
    corrupted: bool = False
    extra_ns: int = 0
    copies_ns: tuple[int, ...] = ()


DROPPED: Final = Delivery(True)


def stopped(verdict: Delivery | None) -> bool:
    """Return whether a message does not get through, or not as it was."""
    return verdict is not None and (verdict.dropped or verdict.corrupted)


def added_ns(verdict: Delivery | None) -> int:
    """Return how much later than without rules a message comes."""
    return 0 if verdict is None else verdict.extra_ns


def _effect(verdict: str, delay_ns: int) -> Delivery:
    """Return what one rule alone does to a message that it concerns."""
    if verdict == DUPLICATE:
        return Delivery(False, False, 0, (delay_ns,))
    return DROPPED if verdict == DROP else Delivery(False, verdict == CORRUPT, delay_ns, ())


def _combined(one: Delivery, other: Delivery) -> Delivery:
    """Return the joint effect of two verdicts, neither of which drops the message."""
    corrupted, extra_ns = one.corrupted or other.corrupted, one.extra_ns + other.extra_ns
    return Delivery(False, corrupted, extra_ns, one.copies_ns + other.copies_ns)


def _cause_of(rule: LinkRule) -> str:
    return rule.cause


class _PreparedRule:
    """A rule with all that can be worked out before the first message.

    `rank`: its place among the rules of its cause. `after`: the place of the first rule of the next
    cause.
    """

    __slots__ = ("effect", "key", "matches", "place", "resume", "rule")

    def __init__(
        self, rule: LinkRule, sites: Sequence[str], place: int, rank: int, after: int
    ) -> None:
        self.rule = rule
        self.place = place
        self.resume = after if rule.is_final else place + 1
        """The place of the next rule that sees a message which this one concerns."""
        self.key = crc32(rule.cause.encode()) << 20 | rank
        self.effect = _effect(rule.verdict, rule.delay_ns)
        ends = list(zip(rule.sources.members(sites), rule.destinations.members(sites), strict=True))
        both = rule.both_ways
        self.matches = [[(a and y) or (both and b and x) for b, y in ends] for a, x in ends]
        """By sender and receiver: whether the rule concerns what goes between them."""


class LinkRules:
    """Rules compiled for a set of nodes.

    While no rule is in force, `judge` costs one comparison of times; with none at all, a driver
    need not call it (`idle`). Verdicts are drawn from 64 uniform bits of the message, each rule
    from its own hash of them, which does not depend on the rules of other causes.
    """

    __slots__ = ("_from_ns", "_in_force", "_like", "_prepared", "_suspended", "_until_ns", "rules")

    def __init__(self, rules: Iterable[LinkRule], sites: Sequence[str]) -> None:
        self.rules = tuple(sorted(rules, key=_cause_of))
        self._prepared: list[_PreparedRule] = []
        for _, group in groupby(self.rules, _cause_of):
            first, of_cause = len(self._prepared), list(group)
            for rank, rule in enumerate(of_cause):
                after = first + len(of_cause)
                self._prepared.append(_PreparedRule(rule, sites, first + rank, rank, after))
        self._from_ns = self._until_ns = 0
        self._in_force: list[_PreparedRule] = []
        self._suspended: dict[str, bool] = {}
        self._like = list(range(len(sites)))

    @property
    def idle(self) -> bool:
        """Whether there is no rule at all."""
        return not self.rules

    def judge(self, src: int, dst: int, now_ns: int, bits: int) -> Delivery | None:
        """Return the verdict on a message sent now; None if no rule concerns it."""
        if not self._from_ns <= now_ns < self._until_ns:
            self._enter(now_ns)
        like, resume = self._like, 0
        found: Delivery | None = None
        for each in self._in_force:
            if not each.matches[like[src]][like[dst]] or each.place < resume:
                continue
            rule, effect = each.rule, each.effect
            if rule.probability_ppb < PPB or rule.jitter_ns:
                drawn = mix(bits, each.key)
                if (drawn >> 32) * PPB >> 32 >= rule.probability_ppb:
                    continue
                if rule.jitter_ns:
                    jitter_ns = (drawn & 0xFFFFFFFF) * rule.jitter_ns >> 32
                    effect = _effect(rule.verdict, rule.delay_ns + jitter_ns)
            if effect.dropped:
                return effect
            found = effect if found is None else _combined(found, effect)
            resume = each.resume
        return found

    def in_force(self, now_ns: int) -> list[LinkRule]:
        """Return the rules that hold at a time, those of one cause together and in their order."""
        self._enter(now_ns)
        return [each.rule for each in self._in_force]

    def suspend(self, cause: str, *, on: bool) -> None:
        """Take the rules of a cause out of force whatever their times say, or put them back."""
        self._suspended[cause] = on
        self._until_ns = self._from_ns

    def stand_in(self, node: int, other: int) -> None:
        """Judge what `node` sends and receives from now on as if it were `other`; or as itself."""
        self._like[node] = other

    def _enter(self, now_ns: int) -> None:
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
