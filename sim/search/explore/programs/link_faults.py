"""The faults of links that the search of a program draws, within what the program assumes of them.

Links that are `ordered`, like TCP connections, may be cut or slow, but neither reorder nor repeat
messages. With `synchrony`, nothing is lost, and all delays together stay within the bound.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from sim.search.draws import Rng, Settings
from sim.search.explore.programs.trials import ProgramUnderTest
from sim.world.network.links import DELAY, DROP, LinkRule, NodeGroup, partition

_US = 1_000
_MS = 1_000_000
_LONGEST_DELAY_NS = 600_000 * _MS
"""The most that a scenario can state."""


class Cut(NamedTuple):
    """A fault that separates validators: as a scenario states it, and as link rules."""

    fault: Settings
    rules: tuple[LinkRule, ...]


def span(at_ns: int, until_ns: int) -> Settings:
    """Return the keys with the times of a fault."""
    return {"at": f"{at_ns} ns", "until": f"{until_ns} ns"}


def disorder(tested: ProgramUnderTest, rng: Rng, size: int, until_ns: int) -> list[Settings]:
    """Draw the faults that delay, reorder or duplicate some messages on all links of a run."""
    faults: list[Settings] = []
    if (delay_us := _delay_ns(tested, rng) // _US) and rng.flip(30):
        if tested.is_ordered or rng.flip(50):
            share = rng.pick(("2 %", "10 %"))
            faults.append({"kind": "link_delay", "amount": f"{delay_us} us", "probability": share})
        else:
            share = rng.pick(("30 %", "100 %"))
            late = {"within": f"{delay_us} us", "probability": share}
            faults.append({"kind": "link_reordering", **late})
    if not tested.is_ordered and rng.flip(35):
        faults.append({"kind": "link_duplication", "probability": rng.pick(("30 %", "100 %"))})
    # A named fault strikes the same messages whatever faults are added or removed.
    everywhere = {"from": {"ids": list(range(size))}, **span(0, until_ns)}
    return [fault | {"name": fault["kind"]} | everywhere for fault in faults]


def _delay_ns(tested: ProgramUnderTest, rng: Rng) -> int:
    """Draw an extra delay, from that of a few messages to that of a few timeouts."""
    delay_ns = _MS * rng.pick((3 * tested.delay_ms, tested.beat_ms // 2, 2 * tested.beat_ms))
    if tested.model.delay_bound_ns is None:
        return delay_ns
    # A message takes at most twice the mean delay by itself, and two faults may delay it.
    spare_ns = tested.model.delay_bound_ns - 2 * tested.delay_ms * _MS
    return max(0, min(delay_ns, spare_ns // 3))


class Cuts:
    """Makes cuts among the `size` validators of a run. Each lasts from now until `heal_ns`."""

    def __init__(
        self, tested: ProgramUnderTest, rng: Rng, size: int, heal_ns: int, now_ns: Callable[[], int]
    ) -> None:
        self._tested = tested
        self._rng = rng
        self._everyone = range(size)
        self._heal_ns = heal_ns
        self._now_ns = now_ns

    def draw_cut(self, node: int, peer: int) -> Cut | None:
        """Draw a cut, most often around `node` or the `peer` to which it has sent a message."""
        rng = self._rng
        everyone = self._everyone
        if self._tested.model.delay_bound_ns is not None or rng.flip(15):
            return self._drawn_delay(rng.pick((node, node, peer)))
        if node != peer and rng.flip(10):
            return self.broken_links([node], [peer])
        some = rng.some(everyone, 1, len(everyone) // 2)
        pair = sorted({node, peer})
        apart = [[each] for each in everyone[1:]]
        groups = rng.pick(([[node]], [[node]], [[peer]], [pair], [some], [some], apart))
        return self.partition(groups, one_way=len(groups) == 1 and rng.flip(15))

    def _drawn_delay(self, node: int) -> Cut | None:
        """Delay the messages from a validator, or those to it, so that they arrive outdated."""
        delay_ns = _delay_ns(self._tested, self._rng)
        if delay_ns < _US:
            return None
        return self.delay(delay_ns, self._rng.pick(("from", "from", "to")), [node])

    def partition(self, groups: list[list[int]], *, one_way: bool = False) -> Cut:
        """Separate some groups from each other and from the remaining validators."""
        fault: Settings = {"kind": "partition", "groups": [{"ids": each} for each in groups]}
        if one_way:
            fault["one_way"] = True
        rest = [each for each in self._everyone if not any(each in group for group in groups)]
        sides = [NodeGroup(nodes=tuple(group)) for group in (*groups, rest)]
        return self._cut(fault, *partition(sides, one_way=one_way))

    def broken_links(self, some: list[int], others: list[int]) -> Cut:
        """Separate two groups, which both still reach the remaining validators."""
        fault = {"kind": "link_loss", "between": [{"ids": some}, {"ids": others}]}
        return self._cut(fault, LinkRule(DROP, NodeGroup(tuple(some)), NodeGroup(tuple(others))))

    def loss(self, receivers: list[int]) -> Cut:
        """Lose all messages to some validators."""
        rule = LinkRule(DROP, destinations=NodeGroup(tuple(receivers)), both_ways=False)
        return self._cut({"kind": "link_loss", "to": {"ids": receivers}}, rule)

    def delay(self, delay_ns: int, end: str, nodes: list[int]) -> Cut:
        """Delay the messages `from` some validators or `to` them, as `end` says."""
        delay_us = min(delay_ns, _LONGEST_DELAY_NS) // _US
        fault = {"kind": "link_delay", end: {"ids": nodes}, "amount": f"{delay_us} us"}
        slow = NodeGroup(nodes=tuple(nodes))
        rule = LinkRule(
            DELAY,
            sources=slow if end == "from" else NodeGroup(),
            destinations=slow if end == "to" else NodeGroup(),
            both_ways=False,
            delay_ns=delay_us * _US,
        )
        return self._cut(fault, rule)

    def _cut(self, fault: Settings, *rules: LinkRule) -> Cut:
        now_ns = self._now_ns()
        timed = tuple(replace(rule, start_ns=now_ns, end_ns=self._heal_ns) for rule in rules)
        return Cut(fault | span(now_ns, self._heal_ns), timed)
